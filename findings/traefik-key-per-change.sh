#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Traefik 3.7.1: each change from service discovery generates a certificate, even if nothing uses TLS.
#
# Expected: a Traefik that serves only plain HTTP applies a new router without any cryptography.
# Seen:     20 changes from the HTTP provider generated 20 self-signed certificates, and each change took 200 ms of
#           CPU time. With a default certificate none was generated, and a change took 6 ms.
# For you:  set `tls.stores.default.defaultCertificate` if your servers change often. Any certificate will do.
#
# Installs the packages in a temporary folder. Exit code: 0 as seen, 1 it behaves differently now, 2 no package.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create -q -y -p "$work/env" -c conda-forge traefik=3.7.1 >/dev/null || exit 2
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=example.org -keyout key.pem -out cert.pem 2>/dev/null || exit 2

python3 - <<'END'
import contextlib, http.client, http.server, json, os, socket, subprocess, sys, threading, time
from pathlib import Path

CHANGES = 20


class Discovery(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(self.server.configuration).encode())


def await_route(port, path):
    for _ in range(600):
        with contextlib.suppress(ConnectionError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
            connection.request("GET", path)
            if connection.getresponse().status != 404:
                return
        time.sleep(0.2)
    sys.exit(f"the router for {path} has not appeared")


def cpu_ms(pid):
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15])) * 1000 / os.sysconf("SC_CLK_TCK")


def count_certificates(label, settings):
    def change(path):
        discovery.configuration = settings | {"http": {"routers": {"a": {"rule": f"Path(`{path}`)", "service": "noop@internal"}}}}
        await_route(port, path)

    def generated():
        return log.read_text().count("internal generated certificate")

    discovery = http.server.HTTPServer(("127.0.0.1", 0), Discovery)
    discovery.configuration = settings
    threading.Thread(target=discovery.serve_forever, daemon=True).start()
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    log = Path(f"{label}.log")
    traefik = subprocess.Popen(["env/bin/traefik", "--global.checkNewVersion=false", "--log.level=DEBUG", f"--log.filePath={log}",
                                f"--entryPoints.web.address=127.0.0.1:{port}", "--providers.providersThrottleDuration=100ms",
                                f"--providers.http.endpoint=http://127.0.0.1:{discovery.server_port}",
                                "--providers.http.pollInterval=200ms"])
    try:
        change("/first")
        count_before, cpu_before = generated(), cpu_ms(traefik.pid)
        for number in range(CHANGES):
            change(f"/{number}")
        count, cpu = generated() - count_before, cpu_ms(traefik.pid) - cpu_before
    finally:
        traefik.kill()
        traefik.wait()
    print(f"{label} a default certificate: {count} generated in {CHANGES} changes, {cpu / CHANGES:.0f} ms of CPU for each change")
    return count


store = {"defaultCertificate": {"certFile": "cert.pem", "keyFile": "key.pem"}}
counts = count_certificates("without", {}), count_certificates("with", {"tls": {"stores": {"default": store}}})
sys.exit(counts != (CHANGES, 0))
END
