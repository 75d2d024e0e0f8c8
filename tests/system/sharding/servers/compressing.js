// SPDX-License-Identifier: MIT
// node compressing.js URL SIZE... - sends compressed messages of these sizes to sockets.js, and verifies their echoes.
const assert = require("node:assert/strict");
const { randomBytes } = require("node:crypto");
const { once } = require("node:events");
const { WebSocket } = require("ws");

async function main(url, ...sizes) {
  const socket = new WebSocket(url, { perMessageDeflate: { threshold: 0 } });
  await once(socket, "open");
  assert.equal(socket.extensions, "permessage-deflate");
  for (const size of sizes.map(Number)) {
    // Hexadecimal digits shrink to about half their size.
    const message = Buffer.from(randomBytes(size).toString("hex").slice(size));
    socket.send(message);
    const [echo] = await once(socket, "message");
    assert.ok(echo.equals(message), `a message of ${size} bytes has changed`);
  }
  socket.close(1000);
  const [code] = await once(socket, "close");
  assert.equal(code, 1000);
}

main(...process.argv.slice(2));
