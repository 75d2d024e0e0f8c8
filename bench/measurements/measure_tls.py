# SPDX-License-Identifier: MIT
"""The cost of TLS handshakes, and the memory of idle TLS connections.

    python3 -m pytest -qs bench/measurements/measure_tls.py

Use a release build. The registry has tokens and one worker. nginx has one process and the same certificate.
"""

import contextlib
import os
import resource
import socket
import statistics
import time
from pathlib import Path

import pytest
from harness import lists, need, raw, until
from harness.hostile import OWNER, memory_mib
from harness.raw import request
from harness.secure import SERVER_NAME
from harness.tls import Tls, context_of

pytestmark = pytest.mark.both_engines
CPUS = sorted(os.sched_getaffinity(0))
IDLE_COUNT = 2000


class Server:
    def __init__(self, process, port, secure):
        self.process, self.port, self.token = process, port, secure.token().encode()
        self.authorization = b"Authorization: Bearer " + self.token
        self.context = context_of(secure.ca)
        self.context.set_ecdh_curve("prime256v1")  # Python cannot select X25519
        for task in self.tasks():
            os.sched_setaffinity(int(task.name), CPUS[:1])

    def tasks(self):
        return Path(f"/proc/{self.process.pid}/task").iterdir()

    def cpu_s(self):
        return sum(int((task / "schedstat").read_text().split()[0]) for task in self.tasks()) / 1e9

    def connect(self):
        return self.context.wrap_socket(raw.connect(self.port), server_hostname=SERVER_NAME)

    def ask(self, client, target=raw.LOOKUP):
        client.send(request(self.authorization, target=target))
        assert client.next() == "200", client.body


def start_registry(cluster, secure, *options):
    registry = cluster.registry(*secure.options, "-workers", "1", "-busy-poll", "0", *options)
    for group, member, fields in [
        ("web", "web-1", {}),
        *(("large", f"m{i}", {"meta": {"pad": "x" * 4000}}) for i in range(64)),
    ]:
        registry.put(group, member, "10.0.0.1:80", ttl=3600, **fields)
    return Server(registry, registry.port, secure)


def start_nginx(cluster, secure, tickets=2):
    """Two tickets for each connection are its default."""
    need("nginx")
    port = cluster.reserve_port()
    (cluster.dir / f"{port}.conf").write_text(f"""
        daemon off; master_process off; user root; pid {port}.pid; error_log stderr crit;
        events {{ worker_connections 4096; }}
        http {{
            access_log off; keepalive_requests 1000000; default_type application/json;
            client_body_temp_path a; proxy_temp_path b; fastcgi_temp_path c; uwsgi_temp_path d; scgi_temp_path e;
            ssl_certificate {secure.registry_dir}/cert.pem; ssl_certificate_key {secure.registry_dir}/key.pem;
            ssl_protocols TLSv1.3; ssl_ecdh_curve X25519:P-256; ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256;
            ssl_conf_command NumTickets {tickets};
            server {{ listen 127.0.0.1:{port} ssl backlog=4096; return 200 '{OWNER.decode()}'; }}
        }}""")
    nginx = cluster.start("nginx", "-p", cluster.dir, "-c", f"{port}.conf")
    until(lambda: cluster.enter(socket.socket()).connect_ex(("127.0.0.1", port)) == 0, "nginx listens")
    return Server(nginx, port, secure)


@pytest.fixture
def secure(cluster):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    os.sched_setaffinity(0, CPUS[-1:])
    yield cluster.secure()
    os.sched_setaffinity(0, CPUS)


def connections_per_cpu_second(server, count=50):
    before_s = server.cpu_s()
    for _ in range(count):
        with contextlib.closing(raw.Http1(server.connect())) as client:
            server.ask(client)
    return count / (server.cpu_s() - before_s)


def test_new_connections_beside_nginx(cluster, secure, engine):
    servers = start_registry(cluster, secure), start_nginx(cluster, secure), start_nginx(cluster, secure, tickets=0)
    rounds = [[connections_per_cpu_second(server) for server in servers] for _ in range(31)]
    ratio, bare_ratio = (statistics.median(rates[0] / rates[other] for rates in rounds) for other in (1, 2))
    ours, theirs, _ = map(statistics.median, zip(*rounds))
    print(
        f"\nRESULT {engine}, P-256: {ours:.0f} connections with a lookup per CPU second, nginx {theirs:.0f}; "
        f"ratio {ratio:.2f}, and {bare_ratio:.2f} if nginx issues no tickets"
    )
    assert ratio >= 1


def longest_wait_ms(server):
    """Of lookups on an open connection, from the arrival of 1000 ClientHellos until all have an answer."""
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(contextlib.closing(raw.Http1(server.connect())))
        others = [stack.enter_context(Tls(raw.connect(server.port), server.context)) for _ in range(1000)]
        server.ask(client)
        for other in others:
            other.tcp.sendall(other.hello)
            other.tcp.setblocking(False)
        waits_s = []
        while others:
            began = time.monotonic()
            server.ask(client)
            waits_s.append(time.monotonic() - began)
            with contextlib.suppress(BlockingIOError):
                while others:
                    assert others[-1].tcp.recv(1) == b"\x16"
                    others.pop()
    time.sleep(0.3)
    return max(waits_s) * 1000


def test_wait_of_a_lookup_behind_1000_handshakes(cluster, secure, engine):
    servers = start_registry(cluster, secure), start_nginx(cluster, secure)
    ours, theirs = zip(*([longest_wait_ms(server) for server in servers] for _ in range(5)))
    print(
        f"\nRESULT {engine}: the longest wait of a round is {statistics.median(ours):.1f} ms, at worst {max(ours):.1f}; "
        f"nginx {statistics.median(theirs):.0f} ms"
    )
    assert statistics.median(ours) <= 20


def use_http(server, is_large):
    client = raw.Http1(server.connect())
    server.ask(client, b"/v1/groups/large" if is_large else raw.LOOKUP)
    assert (len(client.body) > 256000) == is_large
    return client.socket


def use_binary(server, is_large):
    client = raw.Connection(server.connect())
    call = (
        lists.binary(lists.MEMBERS, lists.name(b"large") + b"\0")
        if is_large
        else lists.binary(lists.MATCH, b"\3webalice")
    )
    client.send(lists.PREFACE + lists.binary(11, server.token) + call * 4)
    assert [lists.read_frame(client)[0] for _ in range(5)] == [0] * 5
    return client.socket


@pytest.mark.parametrize("use, is_large", [(use_http, False), (use_http, True), (use_binary, True)])
def test_memory_of_an_idle_connection(cluster, secure, engine, use, is_large):
    server = start_registry(cluster, secure)
    server.context = context_of(secure.ca)
    sizes_mib = []
    for count in 300, IDLE_COUNT:  # the first ones fill what does not grow, such as the engine's buffers
        for _ in range(count):
            cluster.enter(use(server, is_large))
        time.sleep(1)
        sizes_mib.append(memory_mib(server.process, "VmRSS"))
    size_kib = (sizes_mib[1] - sizes_mib[0]) * 1024 / IDLE_COUNT
    print(
        f"\nRESULT {engine}, {use.__name__[4:]}, after {'256 KiB' if is_large else 'lookups'}: {size_kib:.1f} KiB each"
    )
    assert size_kib <= 16
