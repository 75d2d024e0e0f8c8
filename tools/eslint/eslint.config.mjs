// SPDX-License-Identifier: MIT
import js from "@eslint/js";
import { defineConfig, globalIgnores } from "eslint/config";
import globals from "globals";

// These files are older than the linter. Add no file to the list.
const EXEMPT = [
  "client/examples/hocuspocus/edit.mjs",
  "client/examples/hocuspocus/server.mjs",
  "client/examples/hocuspocus/sharding.mjs",
  "client/examples/hocuspocus/store.mjs",
  "client/examples/hub.js",
  "net/api/ui/marks.js",
  "net/api/ui/ui.js",
  "tests/system/api/clients/connect_node.mjs",
  "tests/system/api/clients/grpc_js.mjs",
  "tests/system/api/flaws.js",
  "tests/system/proxies/echo.js",
  "tests/system/proxies/print_lookups.js",
  "tests/system/sharding/servers/authors.mjs",
  "tests/system/sharding/servers/compressing.js",
  "tests/system/sharding/servers/documents.mjs",
  "tests/system/sharding/servers/games.mjs",
  "tests/system/sharding/servers/players.mjs",
  "tests/system/sharding/servers/posting.js",
  "tests/system/sharding/servers/sockets.js",
];
const BROWSER = ["net/api/ui/**/*.js"];

export default defineConfig(
  globalIgnores(["build/", "client/java/**/target/", ...EXEMPT]),
  js.configs.recommended,
  { ignores: BROWSER, languageOptions: { globals: globals.node } },
  { files: BROWSER, languageOptions: { globals: globals.browser, sourceType: "script" } },
);
