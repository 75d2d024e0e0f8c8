// SPDX-License-Identifier: MIT
// node echo.js ID PORT: a member that replies with its id and the request.
const [id, port] = process.argv.slice(2);
const server = require("node:http").createServer({ keepAliveTimeout: 600000 }, async (request, reply) => {
  let size = 0;
  for await (const chunk of request) size += chunk.length;
  reply.setHeader("Member", id);
  reply.end(JSON.stringify({ method: request.method, url: request.url, headers: request.headers, size }));
});
server.listen(Number(port));
