#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# connect-node 2.1.2 and 2.3.2 (Node 18 and 20): a call can fail although the server stops gracefully.
#
# Expected: a GOAWAY with the last stream 2^31-1 refuses no call. So a server that sends it, and goes on answering,
#           can restart without a failed call.
# Seen:     Node queues a new call, and writes it at the end of its loop. If it reads the GOAWAY in between, it refuses
#           the call itself. The caller gets "[internal] Stream closed with error code NGHTTP2_REFUSED_STREAM". The
#           server never sees the call, and connect-node does not repeat it.
# For you:  repeat calls that fail with this text in an interceptor. That is safe for every method.
#
# Exit code: 0 as seen, 1 it behaves differently now, 2 no package.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
npm install --silent --ignore-scripts --prefix . \
    @connectrpc/connect-node@2.3.2 @connectrpc/connect@2.3.2 @bufbuild/protobuf@2.17.0 || exit 2

node --input-type=module <<'END'
import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { EmptySchema } from '@bufbuild/protobuf/wkt';
import { createGrpcTransport } from '@connectrpc/connect-node';

const SETTINGS = Buffer.from('000000040000000000', 'hex');
const GOAWAY = Buffer.from('0000080700000000007fffffff00000000', 'hex');
const server = createServer({ noDelay: true }).listen(0, '127.0.0.1');
await once(server, 'listening');
const transport = createGrpcTransport({ baseUrl: `http://127.0.0.1:${server.address().port}` });
const method = { name: 'M', parent: { typeName: 'S' }, methodKind: 'unary', input: EmptySchema, output: EmptySchema };
const call = () => transport.unary(method, undefined, 3000, undefined, {}).catch((error) => error.message);

const first = call(); // this server answers no call, so a call that was sent waits for its deadline
const [socket] = await once(server, 'connection');
socket.resume().write(SETTINGS);
await sleep(1000);
socket.write(GOAWAY);
const second = await call();
console.log(`before the GOAWAY: ${await first}\nwith the GOAWAY:   ${second}`);
process.exit(second.endsWith('NGHTTP2_REFUSED_STREAM') ? 0 : 1);
END
