// SPDX-License-Identifier: MIT
// One channel of grpc-js. ../channels.py describes the input and the output.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import grpc from '@grpc/grpc-js';

const settings = JSON.parse(process.argv[2]);
const client = new grpc.Client(
  `ipv4:${settings.addrs.join(',')}`,
  settings.tls || settings.ca_file ? grpc.credentials.createSsl(settings.ca_file && readFileSync(settings.ca_file)) : grpc.credentials.createInsecure(),
  {
    'grpc.default_authority': 'registry',
    ...settings.name && { 'grpc.ssl_target_name_override': settings.name },
    'grpc.enable_http_proxy': 0,
    'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ [settings.policy]: {} }] }),
  },
);

const metadata = new grpc.Metadata();
if (settings.token_file) metadata.set('authorization', `Bearer ${readFileSync(settings.token_file, 'ascii').trim()}`);

function run({ id, method, requests, stream, timeout_ms }) {
  const coded = [method, (text) => Buffer.from(text, 'base64'), (bytes) => bytes.toString('base64')];
  const options = { deadline: Date.now() + timeout_ms };
  let stale = false;
  const write = (fields) => console.log(JSON.stringify({ id, ...fields }));
  const end = (error) => write({ code: error?.code ?? 0, text: error?.details ?? '', stale });

  if (stream) {
    const call = client.makeBidiStreamRequest(...coded, metadata, options);
    let failure;
    call.on('data', (reply) => write({ reply }));
    call.on('error', (error) => (failure = error));
    call.on('end', () => end(failure));
    requests.forEach((request) => call.write(request));
    call.end();
  } else {
    const call = client.makeUnaryRequest(...coded, requests[0], metadata, options, (error, reply) => {
      if (!error) write({ reply });
      end(error);
    });
    call.on('metadata', (headers) => (stale = headers.get('regfast-stale').length > 0));
  }
}

for await (const line of createInterface({ input: process.stdin })) run(JSON.parse(line));
process.exit();
