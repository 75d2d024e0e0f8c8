#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Traefik 3.7.1: the middleware retry can answer 200 to a POST that every server has refused.
#
# Expected: with `status: ["503"]` and a server that always replies 503, the client gets 503 after the last attempt.
# Seen:     if the server replies without waiting for the request's body, as one that drains may, some clients get
#           200 with the body of the 503. Requests without a body always get 503.
# For you:  do not retry requests with a body by status, unless the server reads the body before it refuses.
#
# Installs the package in a temporary folder. Exit code: 0 as seen, 1 it behaves differently now, 2 no package.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create -q -y -p "$work/env" -c conda-forge traefik=3.7.1 >/dev/null || exit 2

python3 - <<'END'
import collections, http.client, socket, subprocess, sys, time
from concurrent.futures import ThreadPoolExecutor

with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
    front, back = first.getsockname()[1], second.getsockname()[1]
with open("routes.yml", "w") as file:  # the server is a second entry point, whose service has no server left
    file.write("""http:
  routers:
    front: {entryPoints: [front], rule: "Path(`/`)", middlewares: [retry], service: back}
    back: {entryPoints: [back], rule: "Path(`/`)", service: empty}
  middlewares:
    retry: {retry: {attempts: 10, initialInterval: 10ms, status: ["503"], retryNonIdempotentMethod: true}}
  services:
    back: {loadBalancer: {servers: [{url: "http://127.0.0.1:%d"}]}}
    empty: {loadBalancer: {servers: []}}
""" % back)


def post(body):
    connection = http.client.HTTPConnection("127.0.0.1", front, timeout=30)
    try:
        connection.request("POST", "/", body)
        return connection.getresponse().status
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
finally:
    traefik.kill()
    traefik.wait()
print("statuses without a body:", dict(without), "- with a body:", dict(with_body))
sys.exit(set(without) != {503} or with_body[200] == 0)
END
