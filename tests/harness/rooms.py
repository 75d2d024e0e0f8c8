# SPDX-License-Identifier: MIT
"""The group rooms, its registries, and the shipped configurations in real proxies."""

import contextlib
import http.client
import json
import re
import shutil
import threading
import time
from urllib.parse import quote

import pytest

from .cluster import TOP
from .process import TIMEOUT_S, need, run, until

SHIPPED = TOP / "tools/packaging/proxies"
ECHO = TOP / "tests/system/proxies/echo.js"
HUB = TOP / "client/examples/hub.js"
NODE_ENV = {"NODE_PATH": "/usr/share/nodejs"}  # Debian's package ws, also for another build of Node
PROXIES = ("nginx", "haproxy", "caddy", "traefik", "envoy")
NEWEST = ("nginx-newest", "caddy-newest")  # tools/test --full installs them under these names, beside Debian's versions
CLIENT_IP = "127.0.0.7"
ROOMS = [f"Room {i}/é" for i in range(100)]

NGINX = """daemon off; user root; pid nginx.pid; error_log stderr; events { worker_connections 4096; }
http { access_log off; %s include nginx.conf; }
""" % "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))


def path_of(room):
    return "/?room=" + quote(room, safe="")


class Site:
    """Three registries on hosts of their own. The members and the proxy share a fourth, `host`."""

    def __init__(self, cluster, secure=False, warm=True):
        need("node")
        self.cluster = cluster
        self.secure = cluster.secure() if secure else None
        if secure:
            self.secure.add("proxy", "read:rooms")
        options = self.secure.options if secure else ("-allow-leases",)
        self.registries = []
        for i in range(3):
            self.registries.append(
                cluster.registry(
                    "-workers",
                    "1",
                    "-data-dir",
                    cluster.dir / f"data{i}",
                    *options,
                    join=self.registries[0] if i else None,
                    host=cluster.host(),
                    warm=warm,
                )
            )
        for registry in self.registries:
            registry.await_alive(*(each.id for each in self.registries))
        self.host = cluster.host()
        self.members = {}

    def start_member(self, name, port, *options, hub=None, leased=False):
        """Runs echo.js, or the script `hub`, under `regfast run`, and waits until it has keys."""
        scheme = "https" if self.secure else "http"
        program = (
            (hub, "rooms", name, port, *(f"{scheme}://{each.addr}" for each in self.registries))
            if hub
            else (ECHO, name, port)
        )
        seeds = ",".join(each.addr if self.secure or leased else each.gossip for each in self.registries)
        options += ("-lease",) * leased
        env = NODE_ENV | (self.secure.variables() if self.secure else {})
        self.members[name] = self.cluster.start(
            self.cluster.build.regfast,
            "run",
            "-group",
            "rooms",
            "-id",
            name,
            "-port",
            port,
            "-registries",
            seeds,
            *options,
            "--",
            "node",
            *program,
            name=name,
            host=self.host,
            env=env,
        )
        self.await_ring(name, True)

    def start_members(self, count=4, **options):
        for i in range(1, count + 1):
            self.start_member(f"m{i}", 8080 + i, **options)

    def stop_member(self, name):
        member = self.members.pop(name)
        member.terminate()
        member.wait()
        self.await_ring(name, False)

    def await_ring(self, name, is_in_ring):
        for registry in self.registries:
            until(
                lambda: registry.members("rooms").get(name, {}).get("in_ring", False) == is_in_ring,
                f"{name} in the ring",
            )

    def put(self, name, addr, group="rooms"):
        for registry in self.registries:
            registry.put(group, name, addr)

    def owners(self, keys=ROOMS):
        """{key: id}, as the last registry says."""
        reply = self.registries[-1].request("POST", "/v1/match/rooms", {"keys": list(keys)})
        return dict(zip(keys, (owner["id"] for owner in json.loads(reply.body)["owners"])))

    def rolling_restart(self, after_step=lambda: None, **options):
        """Two members return as they were, one with another port, and one with another id and port."""
        for old, new, port in ("m1", "m1", 8081), ("m2", "m2", 8082), ("m3", "m3", 8093), ("m4", "m5", 8095):
            self.stop_member(old)
            after_step()
            self.start_member(new, port, **options)
            after_step()

    def start_proxy(self, kind, *enabled, key="query=room", token="proxy", edit=str):
        """Runs the shipped files, changed only as the guide says. `enabled` are the optional lines, such as "secure"."""
        need(kind)
        directory = self.cluster.dir / kind
        shutil.copytree(SHIPPED, directory, dirs_exist_ok=True)
        enabled += ("secure",) * bool(self.secure)
        if kind == "traefik":
            enabled += ("certificate",)
            run(
                *re.search(r"(?m)^openssl .*", (TOP / "docs/reference/proxies.md").read_text())[0].split(),
                cwd=directory,
            )
        for path in directory.iterdir():
            if (SHIPPED / path.name).exists():
                path.write_text(edit(self._adapt(path.read_text(), directory, enabled, key)))
        token = self.secure and self.secure.token(token)
        (directory / "nginx-token.conf").write_text(f'set $regfast_authorization "Bearer {token}";\n')
        (directory / "main.conf").write_text(NGINX)
        arguments = {
            "nginx": ("-e", "stderr", "-p", directory, "-c", "main.conf"),
            "haproxy": ("-db", "-f", directory / "haproxy.cfg"),
            "caddy": ("run", "--config", directory / "Caddyfile"),
            "traefik": (f"--configFile={directory}/traefik.yml",),
            "envoy": ("--disable-hot-restart", "--concurrency", 2, "-l", "warn", "-c", directory / "envoy.yaml"),
        }[kind.removesuffix("-newest")]
        self.proxy = self.cluster.start(
            kind, *arguments, host=self.host, env={"REGFAST_TOKEN": token, "HOME": directory}
        )
        until(lambda: not self.proxy.running() or self._is_proxy_up(), f"{kind} answers")
        assert self.proxy.running(), self.proxy.log() + self.proxy.output()

    def stop_proxy(self):
        self.proxy.terminate()
        self.proxy.wait()

    def _adapt(self, text, directory, enabled, key):
        place, name = key.split("&")[0].split("=")
        if place in ("header", "cookie") and not name.startswith("X-Forwarded-"):  # the proxy itself sets those
            enabled += (place,)
            text = text.replace("X-Room", name).replace("x_room", name.lower().replace("-", "_"))
        if place == "cookie":
            text = text.replace("header_up -Cookie", "")
        for word in enabled:
            text = text.replace(f"#{word} ", "")
        if self.secure:
            text = text.replace("url: http://10.", "url: https://10.").replace(
                "/etc/regfast/ca.pem", str(self.secure.ca)
            )
        text = text.replace("query=room", key)
        text = re.sub(
            r"10\.0\.0\.(\d)(:|, port_value: )9800",
            lambda found: self.registries[int(found[1]) - 1].addr.replace(":", found[2]),
            text,
        )
        return re.sub("/etc/regfast|/etc/traefik|/usr/share/regfast/proxies", str(directory), text)

    def _is_proxy_up(self):
        with contextlib.suppress(ConnectionError):
            return self.request("/").status != 404
        return False

    def connect(self, port=80):
        connection = self.host.socket()
        try:
            connection.settimeout(TIMEOUT_S)
            connection.bind((CLIENT_IP, 0))
            connection.connect(("127.0.0.1", port))
        except OSError:
            connection.close()
            raise
        return connection

    def request(self, path, method="GET", body=None, headers=None):
        """One request through the proxy. The reply has `body`, and `member`, the id of the member that has answered."""
        with contextlib.closing(http.client.HTTPConnection("rooms.example.com")) as connection:
            connection.sock = self.connect()
            connection.request(method, path, body, headers or {})
            reply = connection.getresponse()
            reply.body, reply.member = reply.read(), reply.headers["Member"]
            return reply

    def routes(self, rooms=ROOMS):
        """{room: the member that answers, or the status of the failure}"""
        return {room: (reply := self.request(path_of(room))).member or reply.status for room in rooms}


def import_websocket():
    """The library websocket-client."""
    return pytest.importorskip("websocket")


class Visitors:
    """A WebSocket for each room, which reconnects when it is closed. `connect(room)` returns a TCP connection.

    `hubs` has the hub of each socket that has been admitted, `codes` all close codes, and `inbox` all other messages.
    """

    def __init__(self, cluster, connect, rooms=ROOMS):
        self._websocket = import_websocket()
        self._connect, self._ended = connect, threading.Event()
        self.sockets, self.hubs, self.codes, self.inbox = {}, {}, [], {room: [] for room in rooms}
        self._threads = [threading.Thread(target=self._visit, args=(room,), daemon=True) for room in rooms]
        cluster.defer(self.end)
        for thread in self._threads:
            thread.start()

    def end(self):
        self._ended.set()
        for socket in list(self.sockets.values()):
            with contextlib.suppress(OSError, AttributeError):
                socket.abort()

    def _visit(self, room):
        while not self._ended.is_set():
            with contextlib.suppress(OSError, self._websocket.WebSocketException), self._connect(room) as connection:
                self.sockets[room] = self._websocket.create_connection(
                    "ws://rooms.example.com" + path_of(room), socket=connection
                )
                self._listen(room, self.sockets[room])
            self.hubs.pop(room, None)
            time.sleep(0.1)

    def _listen(self, room, socket):
        while (frame := socket.recv_data())[0] != self._websocket.ABNF.OPCODE_CLOSE:
            message = json.loads(frame[1])
            if "hub" in message:
                self.hubs[room] = message["hub"]
            else:
                self.inbox[room].append(message)
        self.codes.append(int.from_bytes(frame[1][:2], "big"))

    def misplaced(self, owners):
        """The rooms whose socket is at a non-owner."""
        return [room for room, hub in dict(self.hubs).items() if hub != owners[room]]
