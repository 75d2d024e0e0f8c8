// SPDX-License-Identifier: MIT
// node server.mjs PORT - a Hocuspocus server for regfast-proxy. See docs/guides/existing-servers.md.
import { Server } from "@hocuspocus/server";
import * as Y from "yjs";
import { sharding } from "./sharding.mjs";
import { load, save } from "./store.mjs";

await new Server({
  address: "127.0.0.1",
  port: Number(process.argv[2]),
  quiet: true,
  extensions: [sharding],
  onLoadDocument: async ({ documentName }) => load(documentName),
  onStoreDocument: async ({ documentName, document }) => save(documentName, Y.encodeStateAsUpdate(document), "snapshot"),
}).listen();
