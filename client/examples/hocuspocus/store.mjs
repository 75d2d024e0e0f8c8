// SPDX-License-Identifier: MIT
// A SQLite file stands in for the database that all servers share. A document is the sum of its rows.
import { DatabaseSync } from "node:sqlite";
import * as Y from "yjs";

const database = new DatabaseSync("documents.db", { timeout: 30_000 });
database.exec("CREATE TABLE IF NOT EXISTS updates (document TEXT, id TEXT, bytes BLOB, UNIQUE (document, id))");

export function load(name) {
  const document = new Y.Doc();
  for (const row of database.prepare("SELECT bytes FROM updates WHERE document = ?").all(name)) {
    Y.applyUpdate(document, row.bytes);
  }
  return document;
}

// Replaces the row with this id, or adds a row.
export function save(name, update, id = crypto.randomUUID()) {
  Y.decodeUpdate(update); // throws for an update that could not be loaded again
  database.prepare("INSERT OR REPLACE INTO updates VALUES (?, ?, ?)").run(name, id, update);
}
