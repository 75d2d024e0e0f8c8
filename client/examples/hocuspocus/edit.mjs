// SPDX-License-Identifier: MIT
// node edit.mjs DOCUMENT TEXT - appends to a document through the router, and prints the whole text.
import { setTimeout } from "node:timers/promises";
import { HocuspocusProvider } from "@hocuspocus/provider";

const [name, addition] = process.argv.slice(2);
const provider = new HocuspocusProvider({ name, url: `ws://127.0.0.1:8000/?room=${encodeURIComponent(name)}` });
const text = provider.document.getText();

while (!provider.synced) await setTimeout(20);
text.insert(text.length, addition);
while (provider.hasUnsyncedChanges) await setTimeout(20);
console.log(text.toString());
process.exit();
