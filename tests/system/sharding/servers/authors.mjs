// SPDX-License-Identifier: MIT
// node authors.mjs PORT - edits 40 documents until SIGTERM, and prints how many confirmed edits the store lacks.
//
// Each visit starts with an empty copy, and most are short, because a client that reconnects repairs a loss.
import { randomInt, randomUUID } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { HocuspocusProvider } from "@hocuspocus/provider";
import { load } from "./store.mjs";

const confirmed = new Map(Array.from({ length: 40 }, (_, number) => [`document-${number}`, []]));
let isStopping = false;
process.on("SIGTERM", () => (isStopping = true));

async function visit(name, edits) {
  const provider = new HocuspocusProvider({ name, url: `ws://127.0.0.1:${process.argv[2]}/?room=${name}` });
  const settle = async () => {
    do await setTimeout(randomInt(200, 600));
    while (!provider.synced || provider.hasUnsyncedChanges);
  };
  await settle();
  for (let count = 0; count < edits && !isStopping; count++) {
    const edit = randomUUID();
    provider.document.getMap().set(edit, true);
    await settle();
    confirmed.get(name).push(edit);
  }
  provider.destroy();
  provider.document.destroy();
}

async function author(name, maxEdits) {
  while (!isStopping) {
    await setTimeout(randomInt(2000));
    await visit(name, randomInt(1, maxEdits));
  }
}

function countLost() {
  let count = 0;
  for (const [name, edits] of confirmed) {
    const stored = load(name).getMap();
    count += edits.filter((edit) => !stored.has(edit)).length;
  }
  return count;
}

const names = [...confirmed.keys()];
console.error("started");
await Promise.all([...names.map((name) => author(name, 5)), ...names.slice(20).map((name) => author(name, 80))]);
for (let seconds = 0; seconds < 20 && countLost() > 0; seconds++) await setTimeout(1000); // for the last saves
console.log(JSON.stringify({ writes: [...confirmed.values()].flat().length, lost: countLost() }));
process.exit();
