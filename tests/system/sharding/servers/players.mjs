// SPDX-License-Identifier: MIT
// node players.mjs URL... - plays in 20 rooms of games.mjs until SIGTERM, and prints how many acknowledged moves are missing.
import { randomInt } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { io } from "socket.io-client";

const routers = process.argv.slice(2);
const totals = { writes: 0, lost: 0, unanswered: 0, connections: 0, refused: 0, cutHandshakes: 0 };
let isStopping = false;
let lastMove = 0;
process.on("SIGTERM", () => (isStopping = true));

function connect(room, transports) {
  const socket = io(routers[randomInt(routers.length)], { query: { room }, transports, forceNew: true, ackTimeout: 30_000 });
  socket.on("connect", () => totals.connections++);
  socket.on("connect_error", (error) => {
    // A handshake by long polling has several requests. If the room moves between them, its server does not know the session.
    totals[error.context?.responseText?.includes("Session ID unknown") ? "cutHandshakes" : "refused"]++;
    console.error(new Date(), room, transports, error.message, error.description?.message ?? error.description);
  });
  return socket;
}

async function play(room, transports) {
  const acknowledged = [];
  while (!isStopping) {
    const socket = connect(room, transports);
    for (let left = randomInt(10, 40); left > 0 && !isStopping; left--) {
      const move = `${process.pid}-${++lastMove}`;
      await socket.emitWithAck("move", move).then(() => acknowledged.push(move), () => totals.unanswered++);
      await setTimeout(randomInt(400));
    }
    socket.close();
  }
  const kept = new Set(await connect(room, transports).emitWithAck("read"));
  totals.writes += acknowledged.length;
  totals.lost += acknowledged.filter((move) => !kept.has(move)).length;
}

const rooms = Array.from({ length: 20 }, (_, number) => `game/${number}`);
console.error("started");
await Promise.all(rooms.flatMap((room) => [play(room, ["websocket"]), play(room, ["polling", "websocket"])]));
console.log(JSON.stringify(totals));
process.exit();
