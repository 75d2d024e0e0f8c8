// SPDX-License-Identifier: MIT
// node games.mjs PORT - Socket.IO rooms whose moves exist only in memory, with the hooks for -mode carry.
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { Server } from "socket.io";

const rooms = new Map();

async function hooks(request, response) {
  const { pathname, searchParams } = new URL(request.url, "http://localhost");
  const key = searchParams.get("key");
  switch (`${request.method} ${pathname}`) {
    case "GET /.regfast/keys":
      return response.end(JSON.stringify([...rooms.keys()]));
    case "GET /.regfast/state":
      return response.writeHead(rooms.has(key) ? 200 : 404).end(JSON.stringify(rooms.get(key)));
    case "PUT /.regfast/state":
      rooms.set(key, await json(request));
      return response.writeHead(204).end();
    case "DELETE /.regfast/state":
      rooms.delete(key);
      return response.writeHead(204).end();
  }
  response.writeHead(404).end();
}

const server = createServer((request, response) => hooks(request, response).catch(() => response.writeHead(500).end()));

new Server(server).on("connection", (socket) => {
  const { room } = socket.handshake.query;
  socket.join(room);
  socket.on("read", (reply) => reply(rooms.get(room) ?? []));
  socket.on("move", (move, acknowledge) => {
    rooms.set(room, [...(rooms.get(room) ?? []), move]);
    socket.to(room).emit("moved", move);
    acknowledge();
  });
});
server.listen(Number(process.argv[2]), "127.0.0.1");
process.on("SIGTERM", () => process.exit());
