// SPDX-License-Identifier: MIT
// Usage: node print_lookups.js SECURE_DIR PORT
// Stands in for a secured registry. It offers HTTP/2, prints the version and headers of each lookup, and refuses it.
const fs = require("fs");
const [directory, port] = process.argv.slice(2);
const options = { allowHTTP1: true, cert: fs.readFileSync(`${directory}/cert.pem`), key: fs.readFileSync(`${directory}/key.pem`) };

require("http2").createSecureServer(options, (request, reply) => {
  if (request.url.startsWith("/v1/route/")) {
    console.log(JSON.stringify([request.httpVersion, request.headers]));
    reply.statusCode = 400;
  }
  reply.end();
}).listen(port);
