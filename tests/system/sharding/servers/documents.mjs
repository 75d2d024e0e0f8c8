// SPDX-License-Identifier: MIT
// node documents.mjs SAVE_MS snapshots|edits PORT - the example's server with a slow store. It logs what it has in memory.
import { appendFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Server } from "@hocuspocus/server";
import * as Y from "yjs";
import { sharding } from "./sharding.mjs";
import * as store from "./store.mjs";

const [saveMs, saves, port] = process.argv.slice(2);
const log = (event, name) => appendFileSync("memory.log", `${process.pid} ${event} ${name}\n`);
const save = (...row) => setTimeout(Number(saveMs)).then(() => store.save(...row));

const eachEdit = {
  beforeSync: async (edit) => edit.type !== 0 && !edit.connection.readOnly && save(edit.documentName, edit.payload),
};

await new Server({
  address: "127.0.0.1",
  port: Number(port),
  extensions: saves === "edits" ? [sharding, eachEdit] : [sharding],
  async onLoadDocument({ documentName }) {
    log("loads", documentName);
    return store.load(documentName);
  },
  onStoreDocument: ({ documentName, document }) => save(documentName, Y.encodeStateAsUpdate(document), "snapshot"),
  afterUnloadDocument: async ({ documentName }) => log("unloads", documentName),
}).listen();
