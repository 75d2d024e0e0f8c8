# SPDX-License-Identifier: MIT
"""Routers and sidecars of regfast-proxy, for the group `rooms`."""

import contextlib
import functools
import http.client
import re
import socket
import ssl
import sys

from .certificates import Certificate
from .cluster import TOP
from .go import MODULE, go
from .handover import SECRET
from .process import TIMEOUT_S, Process, need, until
from .rooms import NODE_ENV, import_websocket

SOURCE = MODULE / "cmd/regfast-proxy"
SERVERS = TOP / "tests/system/sharding/servers"
NOTES = sys.executable, "-IS", SERVERS / "notes.py"
SOCKETS = "env", f"NODE_PATH={NODE_ENV['NODE_PATH']}", "node", SERVERS / "sockets.js"
NEVER_LISTENS = "sh", "-c", 'trap "exit 0" TERM; sleep infinity & wait'


@functools.cache
def build_proxy(directory, *flags):
    program = directory / "".join(("proxy", *flags)) / "regfast-proxy"
    go("build", *flags, "-o", program, cwd=SOURCE)
    return program


def connect(port, host=None):
    connection = host.socket() if host else socket.socket()
    connection.settimeout(TIMEOUT_S)
    try:
        connection.connect(("127.0.0.1", port))
    except OSError:
        connection.close()
        raise
    return connection


def request(port, method, path, body=None, headers=None, host=None, timeout=TIMEOUT_S):
    """One request to a local port. Returns the status and the text of the reply."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
        connection.sock = connect(port, host)
        connection.sock.settimeout(timeout)
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read().decode()


class Proxy(Process):
    """It takes requests at `port`. A sidecar also has `server_port`."""

    def await_start(self, host):
        self.host = host
        self.port = int(self.wait_for(r"listening addr=\S*:(\d+) ")[1])
        self._status_port = int(self.wait_for(r"status_addr=\S*:(\d+)\n")[1])
        return self

    def request(self, *arguments):
        return request(self.port, *arguments, host=self.host)

    def status(self, path="/readyz"):
        return request(self._status_port, "GET", path, host=self.host)[1]

    def await_ready(self):
        until(lambda: self.status() == "ready\n", f"{self.name} is ready")
        return self

    def metric(self, name):
        return float(re.search(rf"(?m)^(?:regfast_proxy_)?{re.escape(name)} (.*)", self.status("/metrics"))[1])


class Proxies:
    """Starts processes that share `options`. A sidecar keeps its ports when it is started again."""

    def __init__(self, cluster, program, registries, *options):
        self.cluster, self.program, self.registries, self.registry = cluster, program, registries, registries[0]
        self.options = (
            "-group",
            "rooms",
            "-key",
            "query=room",
            "-s",
            ",".join(each.addr for each in registries),
            "-status-addr",
            "127.0.0.1:0",
            *options,
        )
        self.secret_file = cluster.dir / "sidecars.secret"
        self.secret_file.write_text(f"{SECRET}\n")
        self.ports = functools.cache(lambda name, host: [cluster.reserve_port(host=host) for _ in range(2)])

    def _start(self, command, *options, name, host=None):
        return self.cluster.start(
            self.program, command, *self.options, *options, name=name, host=host, kind=Proxy, cwd=self.cluster.dir
        ).await_start(host)

    def router(self, *options):
        return self._start("router", "-listen", "127.0.0.1:0", *options, name="router")

    def sidecar(self, name, *options, server=NEVER_LISTENS, host=None):
        """The command `server` gets its port as the last argument.

        The default of -mode is delay, and that of -secret-file is `secret_file`.
        """
        port, server_port = self.ports(name, host)
        sidecar = self._start(
            "sidecar",
            "-id",
            name,
            "-addr",
            f"{'' if host else '127.0.0.1'}:{port}",
            "-port",
            server_port,
            *(() if "-mode" in options else ("-mode", "delay")),
            *(("-secret-file", self.secret_file) if self.secret_file and "-secret-file" not in options else ()),
            *options,
            "--",
            *server,
            server_port,
            name=name,
            host=host,
        )
        sidecar.server_port = server_port
        return sidecar

    def join(self, name, *options, **settings):
        """As `sidecar`, and waits until the member is in the ring and has its keys."""
        sidecar = self.sidecar(name, *options, **settings).await_ready()
        self.registry.await_state("rooms", name, "alive")
        return sidecar


class Chain:
    """A router, and sidecars with the server SOCKETS. TLS applies to both hops or to neither."""

    def __init__(self, proxies, has_tls):
        need("node")
        self.proxies, self.has_tls = proxies, has_tls
        self.outer = Certificate(proxies.cluster, "routers", host="127.0.0.1")
        self._inner = Certificate(proxies.cluster, "sidecars", host="rooms")
        self._client_context = ssl.create_default_context(cafile=self.outer.cert)
        self.node_env = NODE_ENV | {"NODE_EXTRA_CA_CERTS": self.outer.cert}

    def _tls_options(self, certificate):
        return (*certificate.options, "-member-ca", self._inner.cert) if self.has_tls else ()

    def join(self, name, *options):
        return self.proxies.join(name, *self._tls_options(self._inner), *options, server=SOCKETS)

    def start_router(self, *options):
        self.router = self.proxies.router(*self._tls_options(self.outer), *options).await_ready()

    def url(self, scheme, room="k"):
        """`scheme` is that without TLS."""
        return f"{scheme}{'s' if self.has_tls else ''}://127.0.0.1:{self.router.port}/?room={room}"

    def connect(self):
        """Returns a connection to the router."""
        connection = connect(self.router.port)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.has_tls:
            connection = self._client_context.wrap_socket(connection, server_hostname="127.0.0.1")
        return self.proxies.cluster.enter(connection)

    def websocket(self, room="k"):
        return import_websocket().create_connection(self.url("ws", room), TIMEOUT_S, socket=self.connect())
