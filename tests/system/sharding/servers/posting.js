// SPDX-License-Identifier: MIT
// node posting.js URL KEY - sends JSON bodies to sockets.js at once, in each size and style, and verifies the replies.
// With https, it does so by HTTP/1.1 and by HTTP/2. It first prints the number of requests.
const assert = require("node:assert/strict");
const { randomBytes } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const http2 = require("node:http2");
const https = require("node:https");
const { text } = require("node:stream/consumers");

const [url, room] = process.argv.slice(2);
const SIZES = [30, 1024, 4095, 4096, 4097, 70_000];
const STYLES = [
  (size) => ({ "content-length": size }),
  (size) => ({ "content-length": size, expect: "100-continue" }),
  () => ({}),
  () => ({ trailer: "sum" }),
];

async function byHTTP1(headers, body) {
  const request = (url.startsWith("https") ? https : http).request(url, { method: "POST", headers, agent: false });
  if (headers.expect) await once(request, "continue");
  if (headers.trailer) request.addTrailers({ sum: "1" });
  request.write(body);
  const [reply] = await once(request.end(), "response");
  return { status: reply.statusCode, echo: await text(reply), trailer: reply.trailers.size };
}

async function byHTTP2(headers, body) {
  const session = http2.connect(url);
  const request = session.request({ ":method": "POST", ...headers }, { waitForTrailers: Boolean(headers.trailer) });
  let trailer;
  request.on("trailers", (trailers) => (trailer = trailers.size));
  request.on("wantTrailers", () => request.sendTrailers({ sum: "1" }));
  if (headers.expect) await once(request, "continue");
  const [reply] = await once(request.end(body), "response");
  const echo = await text(request);
  session.close();
  return { status: reply[":status"], echo, trailer };
}

async function post(send, headers, size) {
  const padding = size - JSON.stringify({ room, text: "" }).length;
  const body = JSON.stringify({ room, text: randomBytes(padding).toString("hex").slice(padding) });
  const expected = { status: 200, echo: body, trailer: `${size}` };
  assert.deepEqual({ by: send.name, headers, ...(await send(headers, body)) }, { by: send.name, headers, ...expected });
}

const senders = url.startsWith("https") ? [byHTTP1, byHTTP2] : [byHTTP1];
const posts = senders.flatMap((send) => SIZES.flatMap((size) => STYLES.map((style) => post(send, style(size), size))));
console.log(`${posts.length} requests`);
