// SPDX-License-Identifier: MIT
// node sockets.js PORT - a server for regfast-proxy with the library ws. It counts the messages and POSTs of each key.
//
// A WebSocket echoes binary messages, and takes a text message for one of `commands`. A POST gets its body back, and a
// trailer. GET /events is a stream with one event. Any other GET returns the counts.
const { createServer } = require("node:http");
const { buffer } = require("node:stream/consumers");
const { WebSocketServer } = require("ws");

const counts = new Map();
const keyOf = (request) => decodeURIComponent(request.headers["regfast-proxy-key"]);
const count = (key) => counts.set(key, (counts.get(key) ?? 0) + 1);

const commands = {
  ping: (socket) => socket.once("pong", (data) => socket.send(data)).ping("from the server"),
  // Each message is filled with its key's count, modulo 256.
  flood(socket, key) {
    count(key);
    socket.send(Buffer.alloc(100_000, counts.get(key)), (error) => error || setImmediate(commands.flood, socket, key));
  },
};

const server = createServer(async (request, reply) => {
  const { pathname, searchParams } = new URL(request.url, "http://rooms");
  const body = await buffer(request);
  switch (`${request.method} ${pathname}`) {
    case "GET /.regfast/keys":
      return reply.end(JSON.stringify([...counts.keys()]));
    case "GET /.regfast/state":
      return reply.end(`${counts.get(searchParams.get("key"))}`);
    case "PUT /.regfast/state":
      counts.set(searchParams.get("key"), Number(body));
      return reply.writeHead(204).end();
    case "DELETE /.regfast/state":
      counts.delete(searchParams.get("key"));
      return reply.writeHead(204).end();
    case "GET /events":
      return reply.writeHead(200, { "Content-Type": "text/event-stream" }).write("data: hello\n\n");
    case "POST /":
      count(keyOf(request));
      reply.writeHead(200, { Trailer: "Size" }).addTrailers({ Size: body.length });
      return reply.end(body);
    default:
      return reply.end(JSON.stringify(Object.fromEntries(counts)));
  }
});

new WebSocketServer({ server, perMessageDeflate: true }).on("connection", (socket, request) => {
  socket.on("error", () => socket.terminate());
  socket.on("message", (data, isBinary) => {
    if (!isBinary) return commands[data](socket, keyOf(request));
    count(keyOf(request));
    socket.send(data);
  });
});
server.listen(Number(process.argv[2]), "127.0.0.1");
