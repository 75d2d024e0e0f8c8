# SPDX-License-Identifier: MIT
"""The registry under a service manager: a notify socket that stores descriptors as systemd does."""

import ctypes
import fcntl
import http.client
import os
import re
import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import TOP, need, run, until

pytestmark = pytest.mark.both_engines

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_FOR_THREAD = 0x40000000  # __WALL
LOOKUP = "/v1/match/web/alice"
QUERY = b"id\0\0\0\1" + bytes(6) + b"\3web\7regfast\0\0\1\0\1"  # DNS: the addresses of web.regfast


class Manager:
    """`store` has descriptors by name; `messages` has the lines that the latest process has sent."""

    def __init__(self, cleanup, path):
        self.path, self.store, self.messages = path, {}, []
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(re.sub("^@", "\0", path))
        thread = threading.Thread(target=self.listen)
        thread.start()
        cleanup(thread.join)
        cleanup(self.socket.shutdown, socket.SHUT_RDWR)

    def listen(self):
        while (received := socket.recv_fds(self.socket, 4096, 1))[0]:
            lines = received[0].decode().splitlines()
            name = dict(line.split("=", 1) for line in lines).get("FDNAME")
            if "FDSTOREREMOVE=1" in lines:
                os.close(self.store.pop(name))
            if "FDSTORE=1" in lines:
                assert name not in self.store
                self.store[name] = fcntl.fcntl(received[1][0], fcntl.F_DUPFD, 100)
                os.close(received[1][0])
            self.messages += lines
        self.socket.close()
        for fd in self.store.values():
            os.close(fd)

    def start(self, cluster, *options, host=None):
        """Starts a registry with the stored descriptors, and waits until it is ready."""
        self.messages = []
        store = dict(reversed(self.store.items()))
        moves = " ".join(f"{3 + index}<&{fd}-" for index, fd in enumerate(store.values()))
        script = f'JOURNAL_STREAM=$(stat -Lc %d:%i /proc/$$/fd/2) LISTEN_PID=$$ WATCHDOG_PID=$$ exec "$@" {moves}'
        variables = {
            "NOTIFY_SOCKET": self.path,
            "LISTEN_FDS": len(store),
            "LISTEN_FDNAMES": ":".join(store),
            "WATCHDOG_USEC": 5000000,
        }
        registry = cluster.registry(
            "-busy-poll",
            "0",
            "-gossip-option",
            "leave-propagate=200ms",
            *options,
            name="registry-1",
            wrapper=["bash", "-c", script, "-"],
            pass_fds=list(store.values()),
            env=variables,
            host=host,
        )
        self.wait_for("READY=1")
        registry.dns_port = int(registry.wait_for(r"dns addr=\S+:(\d+)")[1])
        return registry

    def wait_for(self, message, count=1):
        until(lambda: self.messages.count(message) >= count, message)


class TestSystemd:
    @pytest.fixture(autouse=True)
    def start_up(self, cluster):
        self.cluster = cluster
        self.directory = self.cluster.dir
        self.manager = Manager(
            self.cluster.defer, ("@" if self.cluster.engine == "epoll" else "") + f"{self.directory}/notify"
        )

    def start(self, *options, workers=2, host=None):
        return self.manager.start(
            self.cluster,
            "-dns",
            "127.0.0.1:0",
            "-data-dir",
            self.directory,
            "-workers",
            str(workers),
            *options,
            host=host,
        )

    def connect(self, addr):
        connection = http.client.HTTPConnection(addr, timeout=60)
        self.cluster.defer(connection.close)
        return connection

    def check_answer(self, connection):
        assert '"web-1"' in connection.getresponse().read().decode()

    def ask_dns(self, port, kind):
        client = self.cluster.enter(socket.socket(type=kind))
        client.settimeout(60)
        client.connect(("127.0.0.1", port))
        client.send(QUERY if kind == socket.SOCK_DGRAM else len(QUERY).to_bytes(2, "big") + QUERY)
        return client

    def load(self, addr, done):
        """Each lookup has a new connection, and is not tried again."""
        connection, count = self.connect(addr), 0
        while not done.wait(0.005):
            began = time.monotonic()
            connection.request("GET", LOOKUP)
            if time.monotonic() - began < 0.2:  # a stopping registry waits 250 ms for the first bytes
                self.check_answer(connection)
                count += 1
            connection.close()
        return count

    @pytest.mark.realtime
    def test_the_only_registry_restarts_and_loses_no_lookup(self):
        registry = self.start()
        addr = registry.addr
        registry.service("web", "web-1", "10.0.0.1:80")
        done = threading.Event()
        pool = self.cluster.enter(ThreadPoolExecutor())
        self.cluster.defer(done.set)
        loads = [pool.submit(self.load, addr, done) for _ in range(2)]
        for workers, engine in (4, self.cluster.engine), (1, "epoll"), (2, self.cluster.engine):
            registry.stop()
            self.manager.wait_for("STOPPING=1")
            waiting = [self.connect(addr) for _ in range(20)]
            for connection in waiting:
                connection.request("GET", LOOKUP, headers={"Connection": "close"})
            queries = [self.ask_dns(registry.dns_port, kind) for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM)]
            registry = self.start("-io", engine, workers=workers)
            for query in queries:
                assert bytes([10, 0, 0, 1]) in query.recv(512)
            for connection in waiting:
                self.check_answer(connection)
            assert sorted(self.manager.store) == [f"clients-{i}" for i in range(workers)] + ["dns-0", "dns-1"]
        done.set()
        assert all(load.result() for load in loads)

    def test_silent_members_are_stale_before_they_are_unknown(self):
        registry = self.start()
        member = registry.service("web", "web-1", "10.0.0.1:80")
        registry.stop()
        member.send_signal(signal.SIGSTOP)
        waiting = self.connect(registry.addr)
        waiting.request("GET", LOOKUP)
        began = time.monotonic()
        self.start()
        while (response := waiting.getresponse()).status != 404 and time.monotonic() < began + 60:
            assert response.status == 503 or response.getheader("regfast-stale") == "1"
            response.read()
            time.sleep(0.1)
            waiting.request("GET", LOOKUP)
        waiting.close()
        assert response.status == 404
        assert time.monotonic() - began >= 3

    def test_another_address_replaces_the_stored_sockets(self):
        host = self.cluster.host()  # elsewhere, another test may have the same port on another address
        self.manager = Manager(
            self.cluster.defer, f"{self.directory}/notify-host"
        )  # an abstract socket is not visible there
        first = self.start(host=host)
        first.kill()
        wider = self.start("-addr", f":{first.port}", "-dns", f":{first.dns_port}", host=host)
        assert "registry-1" in wider.states("registry-group")
        wider.stop()
        self.start("-addr", "127.0.0.2:0", workers=1, host=host)
        assert sorted(self.manager.store) == ["clients-0", "dns-0", "dns-1"]
        with socket.socket(fileno=os.dup(self.manager.store["clients-0"])) as stored:
            assert stored.getsockname()[0] == "127.0.0.2"

    def ptrace(self, request, thread):
        assert ctypes.CDLL(None).ptrace(request, thread, None, None) == 0

    @pytest.mark.realtime
    def test_one_stuck_thread_starves_the_watchdog(self):
        registry = self.start("-allow-leases")
        threads = {
            (task / "comm").read_text().strip(): int(task.name) for task in Path(f"/proc/{registry.pid}/task").iterdir()
        }
        for name in (
            ("worker", "reconciler", "peers") if self.cluster.engine == "uring" else ("dns", "gossip", "checks")
        ):
            self.manager.wait_for("WATCHDOG=1", self.manager.messages.count("WATCHDOG=1") + 1)
            thread, earlier = threads[f"rf-{name}"], len(registry.log())
            self.ptrace(PTRACE_SEIZE, thread)
            self.ptrace(PTRACE_INTERRUPT, thread)
            os.waitpid(thread, WAIT_FOR_THREAD)
            try:
                until(lambda: f"<3>thread_stuck thread={name} " in registry.log()[earlier:], f"{name} is missed")
                self.manager.messages = []
                time.sleep(1.2)
                assert self.manager.messages == []
            finally:
                self.ptrace(PTRACE_DETACH, thread)

    def test_a_refused_reload_shows_in_the_status(self):
        file = Path(self.directory, "r.conf")
        file.touch()
        registry = self.start("-config", file)
        assert "\n<6>started " in registry.log()
        file.write_text("label = new")
        registry.send_signal(signal.SIGHUP)
        self.manager.wait_for("READY=1", 2)
        assert re.search("RELOADING=1 .* STATUS=The reload is incomplete: .*r.conf:1", " ".join(self.manager.messages))

    def test_the_unit(self):
        need("systemd-analyze")
        unit = Path(self.directory, "regfast.service")
        text = (TOP / "tools/packaging/systemd/regfast.service").read_text()
        unit.write_text(text.replace("/usr/bin/registry", f'"{self.cluster.build.registry}"'))
        for check in ["verify", "--man=no", "--recursive-errors=no"], ["security", "--offline=true", "--threshold=15"]:
            done = run("systemd-analyze", *check, unit)
            assert "regfast.service" not in done.stderr
