#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Spring Cloud Gateway 5.1.0 for WebFlux (Spring Boot 4.2.0, Reactor Netty 1.4.0): on a busy host, a caller that closes
# its connection after a complete response can make another request fail with the status 500.
#
# Expected: a healthy server behind the gateway answers every request, whether or not the callers keep their connections.
# Seen:     with a pool of three connections and busy processors, about one request in a thousand fails if each has a new
#           connection, and none otherwise. The log says "Connection prematurely closed BEFORE response". The gateway's
#           NettyWriteResponseFilter closes the server's connection from another thread, while that returns to the pool.
#           It is much rarer with the default pool.
# For you:  let the callers or the load balancer in front of the gateway keep their connections.
#
# Needs a JDK and Maven, and installs the packages in a temporary folder. It takes a few minutes.
# Exit code: 0 as seen, 1 it behaves differently now, 2 no package.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat >pom.xml <<'END'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-dependencies</artifactId>
    <version>4.2.0</version>
  </parent>
  <artifactId>gateway</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.springframework.cloud</groupId>
      <artifactId>spring-cloud-starter-gateway-server-webflux</artifactId>
      <version>5.1.0</version>
    </dependency>
  </dependencies>
</project>
END
cat >Gateway.java <<'END'
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;

@EnableAutoConfiguration
public class Gateway {
    public static void main(String[] args) {
        SpringApplication.run(Gateway.class, args);
    }
}
END
mvn --batch-mode --quiet -Dmaven.repo.local=repository dependency:copy-dependencies -DoutputDirectory=jars || exit 2
javac -proc:none -cp 'jars/*' Gateway.java || exit 2

/usr/bin/python3 - <<'END'
import collections
import contextlib
import http.client
import http.server
import os
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

CALLERS, REQUESTS_EACH = 6, 5000


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")


class Server(http.server.ThreadingHTTPServer):
    def handle_error(self, request, client_address):
        """The gateway resets the connections that it closes by mistake."""


def start(processes, *command, **options):
    process = processes.enter_context(subprocess.Popen(command, **options))
    processes.callback(process.kill)
    return process


def start_gateway(processes, server_port):
    """Returns its port."""
    settings = {
        "routes[0].id": "all",
        "routes[0].uri": f"http://127.0.0.1:{server_port}",
        "routes[0].predicates[0]": "Path=/**",
        "httpclient.pool.type": "fixed",
        "httpclient.pool.max-connections": 3,
    }
    options = [f"--spring.cloud.gateway.server.webflux.{name}={value}" for name, value in settings.items()]
    options += ["--server.address=127.0.0.1", "--server.port=0"]
    log = processes.enter_context(open("log", "w"))
    gateway = start(processes, "java", "-cp", ".:jars/*", "Gateway", *options, stdout=log, stderr=log)
    while not (started := re.search(r"started on port (\d+) ", Path("log").read_text())):
        if gateway.poll() is not None:
            sys.exit(Path("log").read_text())
        time.sleep(0.5)
    return int(started[1])


def call(port, keeps_connection):
    statuses = collections.Counter()
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        for _ in range(REQUESTS_EACH):
            connection.request("GET", "/")
            response = connection.getresponse()
            response.read()
            statuses[response.status] += 1
            if not keeps_connection:
                connection.close()
    return statuses


def call_in_parallel(port, keeps_connection):
    with ThreadPoolExecutor(CALLERS) as pool:
        calls = [pool.submit(call, port, keeps_connection) for _ in range(CALLERS)]
    return sum((each.result() for each in calls), collections.Counter())


server = Server(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
with contextlib.ExitStack() as processes:
    port = start_gateway(processes, server.server_port)
    for _ in range(os.cpu_count()):
        start(processes, "sh", "-c", "while :; do :; done")
    kept, closed = call_in_parallel(port, True), call_in_parallel(port, False)
is_logged = "prematurely closed BEFORE response" in Path("log").read_text()
print("statuses with kept connections:", dict(kept), "- with new ones:", dict(closed), "- logged:", is_logged)
sys.exit((set(kept), set(closed), is_logged) != ({200}, {200, 500}, True))
END
