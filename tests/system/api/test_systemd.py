# SPDX-License-Identifier: MIT
"""The registry under a service manager: a notify socket that stores descriptors as systemd does."""
import ctypes
import fcntl
import http.client
import os
import re
import signal
import socket
import subprocess
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cluster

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

    def start(self, command, log):
        self.messages = []
        store = dict(reversed(self.store.items()))
        moves = " ".join(f"{3 + index}<&{fd}-" for index, fd in enumerate(store.values()))
        stream = os.fstat(log.fileno())
        variables = {"NOTIFY_SOCKET": self.path, "LISTEN_FDS": str(len(store)), "LISTEN_FDNAMES": ":".join(store),
                     "WATCHDOG_USEC": "5000000", "JOURNAL_STREAM": f"{stream.st_dev}:{stream.st_ino}"}
        return subprocess.Popen(["bash", "-c", f'LISTEN_PID=$$ WATCHDOG_PID=$$ exec "$@" {moves}', "-", *command],
                                pass_fds=list(store.values()), stdin=subprocess.DEVNULL, stderr=log,
                                env={**os.environ, **variables})

    def wait_for(self, message, count=1):
        cluster.until(lambda: self.messages.count(message) >= count, message)


class Service(cluster.Registry):
    """A registry that `manager` starts."""

    def __init__(self, cleanup, manager, *options):
        self.cleanup = cleanup
        self.file = tempfile.NamedTemporaryFile()
        self.process = manager.start([cluster.BUILD / "bin/registry", "-id", "registry-1", "-io", cluster.ENGINE,
                                      "-busy-poll", "0", "-leave-propagate-ms", "200", *options], self.file)
        cleanup(self.file.close)
        cleanup(self.kill)
        started = cluster.until(self.started, "the registry starts")
        cleanup(self.stop)
        manager.wait_for("READY=1")
        self.port, self.addr, self.gossip = int(started[1]), f"127.0.0.1:{started[1]}", started[2]
        self.dns_port = int(re.search(r"dns addr=\S+:(\d+)", self.log())[1])


class Systemd(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.manager = Manager(self.addCleanup, ("@" if cluster.ENGINE == "epoll" else "") + self.folder + "/notify")

    def start(self, *options, workers=2):
        return Service(self.addCleanup, self.manager, "-addr", "127.0.0.1:0", "-bind", "127.0.0.1:0",
                       "-dns", "127.0.0.1:0", "-data-dir", self.folder, "-workers", str(workers), *options)

    def connect(self, addr):
        connection = http.client.HTTPConnection(addr, timeout=60)
        self.addCleanup(connection.close)
        return connection

    def check_answer(self, connection):
        self.assertIn('"web-1"', connection.getresponse().read().decode())

    def ask_dns(self, port, kind):
        client = self.enterContext(socket.socket(type=kind))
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

    def test_the_only_registry_restarts_and_loses_no_lookup(self):
        registry = self.start()
        addr = registry.addr
        registry.service("web", "web-1", "10.0.0.1:80")
        done = threading.Event()
        pool = self.enterContext(ThreadPoolExecutor())
        self.addCleanup(done.set)
        loads = [pool.submit(self.load, addr, done) for _ in range(2)]
        for workers, engine in (4, cluster.ENGINE), (1, "epoll"), (2, cluster.ENGINE):
            registry.stop()
            self.manager.wait_for("STOPPING=1")
            waiting = [self.connect(addr) for _ in range(20)]
            for connection in waiting:
                connection.request("GET", LOOKUP, headers={"Connection": "close"})
            queries = [self.ask_dns(registry.dns_port, kind) for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM)]
            registry = self.start("-io", engine, workers=workers)
            for query in queries:
                self.assertIn(bytes([10, 0, 0, 1]), query.recv(512))
            for connection in waiting:
                self.check_answer(connection)
            self.assertEqual(sorted(self.manager.store), [f"clients-{i}" for i in range(workers)] + ["dns-0", "dns-1"])
        done.set()
        self.assertTrue(all(load.result() for load in loads))

    def test_silent_members_are_unavailable_before_they_are_unknown(self):
        registry = self.start()
        member = registry.service("web", "web-1", "10.0.0.1:80")
        registry.stop()
        member.process.send_signal(signal.SIGSTOP)
        waiting = self.connect(registry.addr)
        waiting.request("GET", LOOKUP)
        began = time.monotonic()
        self.start()
        while (response := waiting.getresponse()).status == 503 and time.monotonic() < began + 60:
            response.read()
            time.sleep(0.1)
            waiting.request("GET", LOOKUP)
        waiting.close()
        self.assertEqual(response.status, 404)
        self.assertGreaterEqual(time.monotonic() - began, 3)

    def test_another_address_replaces_the_stored_sockets(self):
        first = self.start()
        first.kill()
        wider = self.start("-addr", f":{first.port}", "-dns", f":{first.dns_port}")
        self.assertIn("registry-1", wider.states("registry-group"))
        wider.stop()
        self.start("-addr", "127.0.0.2:0", workers=1)
        self.assertEqual(sorted(self.manager.store), ["clients-0", "dns-0", "dns-1"])
        with socket.socket(fileno=os.dup(self.manager.store["clients-0"])) as stored:
            self.assertEqual(stored.getsockname()[0], "127.0.0.2")

    def ptrace(self, request, thread):
        self.assertEqual(ctypes.CDLL(None).ptrace(request, thread, None, None), 0)

    def test_one_stuck_thread_starves_the_watchdog(self):
        registry = self.start("-http-write")
        threads = {(task / "comm").read_text().strip(): int(task.name)
                   for task in Path(f"/proc/{registry.process.pid}/task").iterdir()}
        for name in ("worker", "publisher", "clerk") if cluster.ENGINE == "uring" else ("dns", "gossip"):
            self.manager.wait_for("WATCHDOG=1", self.manager.messages.count("WATCHDOG=1") + 1)
            thread, earlier = threads[f"rf-{name}"], len(registry.log())
            self.ptrace(PTRACE_SEIZE, thread)
            self.ptrace(PTRACE_INTERRUPT, thread)
            os.waitpid(thread, WAIT_FOR_THREAD)
            try:
                cluster.until(lambda: f"<3>thread_stuck thread={name} " in registry.log()[earlier:], f"{name} is missed")
                self.manager.messages = []
                time.sleep(1.2)
                self.assertEqual(self.manager.messages, [])
            finally:
                self.ptrace(PTRACE_DETACH, thread)

    def test_a_refused_reload_shows_in_the_status(self):
        file = Path(self.folder, "r.conf")
        file.touch()
        registry = self.start("-config", file)
        self.assertIn("\n<6>started ", registry.log())
        file.write_text("label = new")
        registry.process.send_signal(signal.SIGHUP)
        self.manager.wait_for("READY=1", 2)
        self.assertRegex(" ".join(self.manager.messages), "RELOADING=1 .* STATUS=Nothing was reloaded: .*r.conf:1")

    def test_the_unit(self):
        unit = Path(self.folder, "regfast.service")
        text = (cluster.TOP / "tools/packaging/systemd/regfast.service").read_text()
        unit.write_text(text.replace("/usr/bin/registry", f'"{cluster.BUILD}/bin/registry"'))
        for check in ["verify", "--man=no", "--recursive-errors=no"], ["security", "--offline=true", "--threshold=15"]:
            done = subprocess.run(["systemd-analyze", *check, unit], capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            self.assertNotIn("regfast.service", done.stderr)


cluster.main()
