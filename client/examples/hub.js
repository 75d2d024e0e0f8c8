// SPDX-License-Identifier: MIT
//
// hub.js - a WebSocket hub that keeps each room at its owner. See docs/guides/proxies.md.
//
//     regfast run -group rooms -id hub-1 -port 8081 -- node hub.js rooms hub-1 8081 http://10.0.0.1:9800 ...
//
// A client connects to /?room=NAME, and its messages go to everyone in that room. It needs Node 26 and the package ws.
// For a secured cluster, use https:// and set REGFAST_TOKEN_FILE and NODE_EXTRA_CA_CERTS.
const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { WebSocketServer } = require("ws");

const POLL_MS = 2000;
const TIMEOUT_MS = 1000; // of a request to a registry, in addition to its wait
const HEARTBEAT_MS = 5000;
const ROOM_LENGTH_MAX = 64;
const BATCH_SIZE = 256; // so many rooms always fit into one request
const BACKLOG_SIZE_MAX = 1 << 20; // bytes that a client has not read
const [INVALID, MOVED, TRY_LATER] = [1008, 1012, 1013]; // close codes

const [group, id, port, ...registries] = process.argv.slice(2);
if (registries.length === 0) {
  console.error("usage: node hub.js GROUP ID PORT REGISTRY_URL...");
  process.exit(2);
}
const groupPath = encodeURIComponent(group);
const rooms = new Map(); // name: Set of sockets
const newcomers = []; // sockets that wait for their check
const escape = (text) => encodeURIComponent(text).replace(/[!'()*]/g, (c) => `%${c.charCodeAt().toString(16).toUpperCase()}`);
const ownName = `${escape(group)}/${escape(id)}`;
let registry = registries[0];

// Status 404 is an answer too: the group is unknown, or nobody owns its keys.
async function ask(url, { wait = 0, body } = {}) {
  const tokenFile = process.env.REGFAST_TOKEN_FILE;
  const headers = tokenFile ? { authorization: `Bearer ${readFileSync(tokenFile, "utf8").trim()}` } : {};
  const signal = AbortSignal.timeout(wait + TIMEOUT_MS);
  const reply = await fetch(url, { method: body ? "POST" : "GET", headers, body, signal });
  const json = await reply.json();
  if (!reply.ok && reply.status !== 404) throw new Error(`${url}: ${json.message}`);
  const mark = reply.headers.get("regfast-stale");
  // As in /v1/route, a stale answer counts unless the registry itself is cut off.
  if (mark === "1" && !(await fetch(new URL("/readyz", url), { method: "HEAD", signal })).ok) {
    throw new Error(`${url}: the registry is stale`);
  }
  return { json, version: reply.headers.get("etag"), isCurrent: mark === null, isStale: mark === "1" };
}

// The first registry that is current, or else the first that answers.
function chooseRegistry() {
  const asked = registries.map(async (url) => ({ url, ...(await ask(`${url}/v1/match/${groupPath}/-`)) }));
  const current = asked.map(async (answer) => ((await answer).isCurrent ? answer : Promise.reject()));
  return Promise.any(current).catch(() => Promise.any(asked));
}

function close(socket, code) {
  socket.close(code);
  socket.resume(); // to read the client's reply
}

// Closes those of the sockets whose room is not ours.
async function closeForeign(sockets) {
  const names = [...new Set(sockets.map((socket) => socket.room))];
  const ours = new Set();
  for (let i = 0; i < names.length; i += BATCH_SIZE) {
    const keys = names.slice(i, i + BATCH_SIZE);
    const { json } = await ask(`${registry}/v1/match/${groupPath}`, { body: JSON.stringify({ keys }) });
    json.owners?.forEach((owner, k) => owner.id === id && ours.add(keys[k]));
  }
  for (const socket of sockets) if (!ours.has(socket.room)) close(socket, MOVED);
}

// Each registry has its own versions, so all sockets are also checked after a move to another registry.
// A stale list, or none at all, does not show that a room has moved. So the rooms stay open then.
async function followGroup() {
  for (let since = "", mustChoose = true, wasStale = false; ; ) {
    try {
      if (mustChoose) registry = (await chooseRegistry()).url;
      const query = new URLSearchParams({ since, wait: `${POLL_MS}ms`, delta: true });
      const { version, isCurrent, isStale } = await ask(`${registry}/v1/groups/${groupPath}?${query}`, { wait: POLL_MS });
      if (!isStale && (version !== since || wasStale)) await closeForeign([...server.clients]);
      [since, mustChoose, wasStale] = [version, !isCurrent, isStale];
    } catch (error) {
      for (const each of error.errors ?? [error]) console.error(`no answer: ${each.cause ?? each.message}`);
      if (mustChoose) await sleep(500);
      mustChoose = true;
    }
  }
}

function send(socket, message) {
  if (socket.bufferedAmount > BACKLOG_SIZE_MAX) socket.terminate();
  else socket.send(JSON.stringify(message));
}

function enter(socket) {
  const sockets = rooms.get(socket.room) ?? new Set();
  rooms.set(socket.room, sockets.add(socket));
  socket.on("close", () => sockets.delete(socket) && sockets.size === 0 && rooms.delete(socket.room));
  socket.on("message", (text) => sockets.forEach((each) => send(each, { text: String(text) })));
  send(socket, { hub: id });
  socket.resume();
}

// One request checks all sockets that have arrived meanwhile, so a wave of reconnections does not flood the registry.
async function admitNewcomers() {
  while (newcomers.length > 0) {
    const sockets = newcomers.slice(0, BATCH_SIZE);
    // Without an answer, only the rooms that are open already are known to be ours.
    await closeForeign(sockets).catch(() => sockets.forEach((each) => rooms.has(each.room) || close(each, TRY_LATER)));
    newcomers.splice(0, sockets.length);
    for (const socket of sockets) if (socket.readyState === socket.OPEN) enter(socket);
  }
}

// This hub may have got the address of a dead member of another group, which the proxy then names.
function verifyClient({ req }, done) {
  const name = req.headers["regfast-member"];
  done(!name || name === ownName, 421, undefined, { "Regfast-Misdirected": "1" });
}

const server = new WebSocketServer({ port: Number(port), maxPayload: 64 * 1024, verifyClient });

// The owner may have changed since the proxy chose it. The socket is in server.clients before it is checked here, so
// followGroup sees it in any later change.
server.on("connection", (socket, request) => {
  socket.on("error", () => socket.terminate());
  socket.on("pong", () => (socket.isSilent = false));
  socket.room = new URLSearchParams(request.url.replace(/^[^?]*/, "")).get("room") ?? "";
  // U+FFFD replaces bytes that are not UTF-8: the proxy has routed another key.
  if (!socket.room || socket.room.length > ROOM_LENGTH_MAX || socket.room.includes("\ufffd")) {
    return close(socket, INVALID);
  }
  socket.pause();
  if (newcomers.push(socket) === 1) admitNewcomers();
});

// A ping finds dead clients. Browsers do not show pings, so a message lets clients find a dead hub.
setInterval(() => {
  for (const socket of [...rooms.values()].flatMap((sockets) => [...sockets])) {
    if (socket.isSilent) socket.terminate();
    socket.isSilent = true;
    socket.ping();
    send(socket, { heartbeat: true });
  }
}, HEARTBEAT_MS);

followGroup();
