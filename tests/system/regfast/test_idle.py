# SPDX-License-Identifier: MIT
"""-idle ends a drain once the service has no connections. The test holds both ends of each connection."""

import contextlib
import socket
import subprocess
import time
from resource import RLIMIT_NOFILE, prlimit

import pytest
from harness import override, until

pytestmark = pytest.mark.extended

PORT = 8080
ENDED = "the drain has ended: "
each_command = pytest.mark.parametrize("command", ["run", "register"])


class Service:
    def __init__(self, cluster):
        self.cluster = cluster
        self.host = cluster.host()
        self.registry = cluster.registry("-allow-leases", host=self.host)

    def socket(self, ip):
        end = self.cluster.enter(self.host.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET))
        end.settimeout(60)
        return end

    def listen(self, ip, port=PORT):
        listener = self.socket(ip)
        listener.bind((ip, port))
        listener.listen(1000)
        return listener

    def launch(self, *options, command="run", ip="::", way=("-lease",)):
        defaults = f"-group web -id it -addr :{PORT} -registries {self.registry.addr} -drain 1h -idle 1s".split()
        defaults += ["-check", "none"] if command == "register" else []
        program = ("--", "sh", "-c", "echo started; exec sleep 3600") if command == "run" else ()
        self.member = self.cluster.start(
            self.cluster.build.regfast,
            command,
            *way,
            *override(defaults, options),
            *program,
            host=self.host,
            stderr=subprocess.STDOUT,
        )
        if program:
            self.member.wait_for("started")
        self.listener = self.listen(ip)

    def start(self, *options, **settings):
        self.launch(*options, **settings)
        self.member.wait_for("joined group")

    def connect(self, request=b"request", ip="127.0.0.1"):
        client = self.socket(ip)
        client.connect((ip, PORT))
        client.sendall(request)
        return client

    def accept(self, client):
        """Skips the connections of health checks."""
        while True:
            server, peer = self.listener.accept()
            if peer[1] == client.getsockname()[1]:
                return self.cluster.enter(server)
            server.close()

    def stop(self):
        self.member.terminate()
        self.member.wait_for("draining until")

    def assert_waits(self):
        time.sleep(2)
        assert self.member.running() and ENDED not in self.member.output()

    def await_end(self, reason=f"port {PORT} had no connection for 1s"):
        assert self.member.wait() in (0, 143)
        assert ENDED + reason + "\n" in self.member.output()


@pytest.fixture
def service(cluster):
    return Service(cluster)


@each_command
@pytest.mark.parametrize("server_ip, client_ip", [("0.0.0.0", "127.0.0.1"), ("::", "::1"), ("::", "127.0.0.1")])
def test_a_half_closed_client_gets_its_reply(service, command, server_ip, client_ip):
    service.start(command=command, ip=server_ip)
    client = service.connect(ip=client_ip)
    server = service.accept(client)
    service.stop()
    service.registry.await_state("web", "it", "draining")
    service.assert_waits()
    client.shutdown(socket.SHUT_WR)
    service.assert_waits()
    closed_at = time.monotonic()
    server.close()
    service.await_end()
    assert time.monotonic() - closed_at >= 1
    service.registry.await_state("web", "it", "left")


def test_a_reply_that_is_still_in_the_kernel_counts(service):
    service.start(way=("-bind", f"{service.host.ip}:0"))
    client = service.connect(b"")
    with service.accept(client) as server:
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.sendall(bytes(32 << 20))
    service.stop()
    service.assert_waits()
    while client.recv(1 << 20):
        pass
    service.await_end()


def test_probes_do_not_count_and_hide_no_request(service):
    service.start()
    client = service.connect()
    server = service.accept(client)
    for _ in range(500):  # They stay in the accept queue, and fill several replies of the kernel.
        service.connect(b"").close()
    service.stop()
    service.assert_waits()
    server.close()

    def probe():
        with service.connect(b""):
            time.sleep(0.15)
        return not service.member.running()

    until(probe, "the drain ends")
    service.await_end()


def test_an_unanswered_health_check_does_not_count(service):
    service.launch("-check", f"http://:{PORT}/health", "-check-timeout", "10s")

    def next_check():
        server = service.cluster.enter(service.listener.accept()[0])
        with contextlib.suppress(ConnectionResetError):
            return server.recv(4096) and server

    with until(next_check) as server:
        server.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
    service.member.wait_for("joined group")
    until(next_check)
    service.stop()
    service.await_end()


def test_another_service_with_the_same_port_does_not_count(service):
    service.start("-addr", f"{service.host.ip}:{PORT}", ip=service.host.ip)
    service.listen("127.0.0.1")
    service.connect()
    service.stop()
    service.await_end()


@each_command
def test_a_silent_connection_lasts_until_the_limit(service, command):
    service.start(
        "-drain", "3s", "-addr", f"{service.host.ip}:{PORT}", command=command, way=("-bind", f"{service.host.ip}:0")
    )
    service.connect(b"", service.host.ip)
    service.stop()
    service.await_end("the time of -drain has passed before the service was idle")


@each_command
def test_a_second_signal_ends_the_drain(service, command):
    service.start(command=command)
    service.connect()
    service.stop()
    service.assert_waits()
    service.member.terminate()
    service.await_end("another signal has arrived")


def test_the_idle_time_begins_when_the_member_has_left_the_ring(service):
    service.start()
    with service.registry.paused():
        service.stop()
        service.assert_waits()
        resumed_at = time.monotonic()
    service.await_end()
    assert time.monotonic() - resumed_at >= 1


@pytest.mark.parametrize("cause", ["no listener", "another host", "NAT"])
def test_a_service_that_cannot_be_seen_is_not_idle(service, cause):
    ip = "192.0.2.1" if cause == "another host" else service.host.ip
    service.start("-drain", "2s", "-addr", f"{ip}:{PORT}", command="register")
    if cause == "no listener":
        service.listener.close()
    if cause == "NAT":
        service.listen("0.0.0.0", 9090)
        rule = f"type nat hook output priority 0; tcp dport {PORT} dnat to {ip}:9090;"
        service.host.run("nft", f"table ip test {{ chain output {{ {rule} }}; }}")
    service.stop()
    service.await_end("the time of -drain has passed")
    assert f"port {PORT} is not served in this network namespace" in service.member.output()


def test_a_failure_to_list_sockets_is_not_idleness(service):
    service.start()
    client = service.connect()
    server = service.accept(client)
    service.stop()
    service.registry.await_state("web", "it", "draining")
    limits = prlimit(service.member.pid, RLIMIT_NOFILE)
    prlimit(service.member.pid, RLIMIT_NOFILE, (4, limits[1]))
    service.member.wait_for("ignoring -idle.*cannot list the connections")
    prlimit(service.member.pid, RLIMIT_NOFILE, limits)
    server.close()
    service.assert_waits()
    service.member.terminate()
    service.await_end("another signal has arrived")
