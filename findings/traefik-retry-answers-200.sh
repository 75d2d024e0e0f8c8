#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Traefik 3.7.1: the middleware retry can answer 200 to a POST that every server has refused.
#
# Expected: with `status: ["503"]` and a server that always replies 503, the client gets 503 after the last attempt.
# Seen:     if the server replies without waiting for the request's body, as one that drains may, some clients get
#           200 with the body of the 503. That does not happen without a body, or with `disableRetryOnNetworkError`.
#           But even then, a client gets 200 if the body of a 503 arrives later than the service's `flushInterval`.
# For you:  retry by status only with that option and a long `flushInterval`, and only if refusals have a Content-Length.
#
# Installs the package in a temporary folder. Exit code: 0 as seen, 1 it behaves differently now, 2 no package.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create -q -y -p "$work/env" -c conda-forge traefik=3.7.1 >/dev/null || exit 2

python3 - <<'END'
import collections, http.client, http.server, socket, subprocess, sys, threading, time
from concurrent.futures import ThreadPoolExecutor


class SlowRefusal(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.wfile.write(b"HTTP/1.0 503 Service Unavailable\r\nContent-Length: 4\r\n\r\n")
        time.sleep(0.3)
        self.wfile.write(b"busy")


slow = http.server.HTTPServer(("127.0.0.1", 0), SlowRefusal)
threading.Thread(target=slow.serve_forever, daemon=True).start()
with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
    front, back = first.getsockname()[1], second.getsockname()[1]
with open("routes.yml", "w") as file:  # the server is a second entry point, whose service has no server left
    file.write("""http:
  routers:
    front: {entryPoints: [front], rule: "Path(`/`)", middlewares: [retry], service: back}
    option: {entryPoints: [front], rule: "Path(`/option`)", middlewares: [by-status], service: back}
    slow: {entryPoints: [front], rule: "Path(`/slow`)", middlewares: [by-status], service: slow}
    unflushed: {entryPoints: [front], rule: "Path(`/unflushed`)", middlewares: [by-status], service: unflushed}
    back: {entryPoints: [back], rule: "PathPrefix(`/`)", service: empty}
  middlewares:
    retry: {retry: {attempts: 10, initialInterval: 10ms, status: ["503"], retryNonIdempotentMethod: true}}
    by-status: {retry: {attempts: 10, initialInterval: 10ms, status: ["503"], retryNonIdempotentMethod: true,
                        disableRetryOnNetworkError: true}}
  services:
    back: {loadBalancer: {servers: [{url: "http://127.0.0.1:%d"}]}}
    empty: {loadBalancer: {servers: []}}
    slow: {loadBalancer: {servers: &slow [{url: "http://127.0.0.1:%d"}]}}
    unflushed: {loadBalancer: {servers: *slow, responseForwarding: {flushInterval: 1h}}}
""" % (back, slow.server_port))


def post(body, path="/"):
    connection = http.client.HTTPConnection("127.0.0.1", front, timeout=30)
    try:
        connection.request("POST", path, body)
        reply = connection.getresponse()
        reply.read()
        return reply.status
    except ConnectionRefusedError:
        return None
    finally:
        connection.close()


traefik = subprocess.Popen(["env/bin/traefik", "--providers.file.filename=routes.yml", "--global.checkNewVersion=false",
                            f"--entryPoints.front.address=127.0.0.1:{front}", f"--entryPoints.back.address=127.0.0.1:{back}"],
                           stdout=subprocess.DEVNULL)
try:
    for _ in range(300):
        if post(b"") == 503:
            break
        time.sleep(0.1)
    with ThreadPoolExecutor(8) as pool:
        without, with_body = (collections.Counter(pool.map(post, [body] * 300)) for body in (b"", b"x"))
        with_option = collections.Counter(pool.map(post, [b"x"] * 300, ["/option"] * 300))
    flushed, unflushed = post(b"", "/slow"), post(b"", "/unflushed")
finally:
    traefik.kill()
    traefik.wait()
print("statuses without a body:", dict(without), "- with a body:", dict(with_body), "- with the option:", dict(with_option))
print("after a slow refusal:", flushed, "- with a long flushInterval:", unflushed)
sys.exit(set(without + with_option) != {503} or with_body[200] == 0 or (flushed, unflushed) != (200, 503))
END
