// SPDX-License-Identifier: MIT
// One transport of connect-node. ../channels.py describes the input and the output.
import { AsyncLocalStorage } from 'node:async_hooks';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { create, createFileRegistry, fromBinary, toBinary } from '@bufbuild/protobuf';
import { EmptySchema, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { ConnectError } from '@connectrpc/connect';
import { createConnectTransport, createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';

// Node queues a new call, and writes it at the end of its loop. If it reads any GOAWAY in between, it fails the call
// itself: see findings/connect-node-goaway.sh. Only these calls are repeated. A call that the server has seen is not.
const attempts = new AsyncLocalStorage();
class SessionManager extends Http2SessionManager {
  async request(...args) {
    const attempt = attempts.getStore();
    const stream = await super.request(...args);
    const HEADERS = 1;
    return stream.on('frameError', (type) => (attempt.isUnsent = type === HEADERS));
  }
}

const settings = JSON.parse(process.argv[2]);
const baseUrl = `${settings.tls ? 'https' : 'http'}://${settings.addrs[0]}`;
const transport = settings.connect
  ? createConnectTransport({ baseUrl, httpVersion: settings.http, useBinaryFormat: settings.connect === 'proto' })
  : createGrpcTransport({ baseUrl, sessionManager: new SessionManager(baseUrl) });
const services = createFileRegistry(
  fromBinary(FileDescriptorSetSchema, readFileSync(new URL('services.desc', import.meta.url))),
);

function findMethod(path) {
  const [, typeName, name] = path.split('/');
  const known = services.getService(typeName)?.methods.find((method) => method.name === name);
  return known ?? { name, parent: { typeName }, methodKind: 'unary', input: EmptySchema, output: EmptySchema };
}

// The library writes an unknown field as it is. So any bytes reach the server, also ones that are no protobuf.
function toMessage(schema, text) {
  const bytes = Buffer.from(text, 'base64');
  if (settings.connect === 'json' || bytes.length === 0) return fromBinary(schema, bytes);
  return { ...create(schema), $unknown: [{ no: bytes[0] >> 3, wireType: bytes[0] & 7, data: bytes.subarray(1) }] };
}

async function* each(messages) {
  yield* messages;
}

async function run(call) {
  const { id, method: path, requests, stream, timeout_ms } = call;
  const write = (fields) => console.log(JSON.stringify({ id, ...fields }));
  const method = findMethod(path);
  const messages = requests.map((text) => toMessage(method.input, text));
  try {
    const response = stream
      ? await transport.stream(method, undefined, timeout_ms, undefined, each(messages))
      : await transport.unary(method, undefined, timeout_ms, undefined, messages[0]);
    for await (const reply of stream ? response.message : [response.message]) {
      write({ reply: Buffer.from(toBinary(method.output, reply)).toString('base64') });
    }
    write({ code: 0, text: '', stale: response.header.has('regfast-stale') });
  } catch (error) {
    const { code, rawMessage } = ConnectError.from(error);
    if (attempts.getStore().isUnsent && rawMessage.endsWith('NGHTTP2_REFUSED_STREAM')) {
      console.error('connect-node: a call was never sent, and is repeated');
      attempts.run({}, run, call);
    } else {
      write({ code, text: rawMessage, stale: false });
    }
  }
}

for await (const line of createInterface({ input: process.stdin })) attempts.run({}, run, JSON.parse(line));
process.exit();
