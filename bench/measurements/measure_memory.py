# SPDX-License-Identifier: MIT
"""The memory of a registry and of Valkey for the same members, with and without a TLS connection for each.

    python3 -m pytest -qs bench/measurements/measure_memory.py

Use a release build. Each server has one worker and the same certificate, requires a secret, and saves nothing. The groups
have 100 members. Valkey stores a member as one key with an expiry, so it has no rings and no history. The figures are
resident memory without the pages of files.
"""

import collections
import contextlib
import resource
import sys
import time

import pytest
from harness import TOP, backlog, need, raw, until
from harness.lists import PREFACE, binary, read_frame
from harness.memory import resident_mib
from harness.secure import SERVER_NAME
from harness.tls import context_of

sys.path.insert(0, str(TOP / "bench/scripts"))
import compare  # noqa: E402

GROUP_SIZE = 100
ADDR = "10.0.0.1:80"  # as in backlog.register
SETTLING_S = 20  # Both servers release the buffers of idle connections and their free pages within this time.

Member = collections.namedtuple("Member", "group id labels")


def create_member(number):
    """Its names, its address and its labels take about 170 bytes."""
    group = f"orders-{number // GROUP_SIZE:04}"
    labels = {
        "app": group,
        "commit": f"{number // GROUP_SIZE:040x}",
        "node": f"node-{number % 997:03}.example.internal",
        "tier": "backend",
        "zone": f"zone-{number % 3}",
    }
    return Member(group, f"{group}-replica-{number:06}", labels)


def label_lines(member):
    return "".join(f"{name}={value}\n" for name, value in member.labels.items())


def connect_with_tls(port, context):
    return raw.Connection(context.wrap_socket(raw.connect(port), server_hostname=SERVER_NAME))


class Registry:
    def __init__(self, cluster, secure):
        secure.add("members", "register:*", "read:*", "members=100000", "points=100000000")
        self.name = "regfast"
        self._context, self._token = context_of(secure.ca), secure.token("members")
        self.process = cluster.registry(*secure.options, "-workers", 1)

    def connect(self):
        client = connect_with_tls(self.process.port, self._context)
        client.send(PREFACE + binary(backlog.AUTH, self._token.encode()))
        assert read_frame(client)[0] == 0
        return client

    def store(self, client, members):
        client.send(b"".join(backlog.register(m.group, m.id, 1000, "v2", meta=label_lines(m)) for m in members))
        for _ in members:
            status, payload = read_frame(client)
            assert status == 0, payload

    def check_connection(self, client, member):
        client.send(backlog.match(member.group))
        status, payload = read_frame(client)
        assert status == 0 and f"{member.group}-replica-".encode() in payload, payload

    def check_group(self, members):
        listed = self.process.members(members[0].group)
        stored = {name: (fields["addr"], fields["meta"], fields["in_ring"]) for name, fields in listed.items()}
        assert stored == {member.id: (ADDR, member.labels, True) for member in members}


class Valkey:
    def __init__(self, cluster, secure):
        program = f"{compare.REDIS}-server"
        need(program)
        self.name = f"{compare.REDIS} {compare.version_of(program)}"
        self._context, self._token, self._port = context_of(secure.ca), secure.token(), cluster.reserve_port()
        self.process = cluster.start(
            program,
            *("--bind", "127.0.0.1", "--port", 0, "--tls-port", self._port, "--tls-auth-clients", "no"),
            *("--tls-cert-file", secure.registry_dir / "cert.pem", "--tls-key-file", secure.registry_dir / "key.pem"),
            *("--requirepass", self._token, "--maxclients", 11000, "--save", ""),
        )
        until(lambda: compare.connect(self._port), f"{program} listens").close()

    @staticmethod
    def _bulk(text):
        return f"${len(text)}\r\n{text}\r\n"

    def _expect(self, client, commands, replies):
        client.send("".join(f"*{len(words)}\r\n" + "".join(map(self._bulk, words)) for words in commands).encode())
        for reply in replies:
            assert client.file.read(len(reply)).decode() == reply

    @staticmethod
    def _entry(member):
        return f"{member.group}/{member.id}", f"{ADDR}\n{label_lines(member)}"

    def _check_entries(self, client, members):
        entries = dict(map(self._entry, members))
        self._expect(client, [("GET", key) for key in entries], map(self._bulk, entries.values()))

    def connect(self):
        client = connect_with_tls(self._port, self._context)
        self._expect(client, [("AUTH", self._token)], ["+OK\r\n"])
        return client

    def store(self, client, members):
        commands = [("SET", *self._entry(member), "EX", "3600") for member in members]
        self._expect(client, commands, ["+OK\r\n"] * len(members))

    def check_connection(self, client, member):
        self._check_entries(client, [member])

    def check_group(self, members):
        with contextlib.closing(self.connect()) as client:
            self._check_entries(client, members)


def groups_of(members):
    return [members[first : first + GROUP_SIZE] for first in range(0, len(members), GROUP_SIZE)]


def settled_mib(server):
    time.sleep(SETTLING_S)
    return resident_mib(server.process)


def with_connections(server, members):
    with contextlib.ExitStack() as stack:
        clients = []
        for member in members:
            clients.append(stack.enter_context(contextlib.closing(server.connect())))
            server.store(clients[-1], [member])
        size_mib = settled_mib(server)
        for client, member in zip(clients, members):
            server.check_connection(client, member)
    return size_mib


def without_connections(server, members):
    with contextlib.closing(server.connect()) as client:
        for group in groups_of(members):
            server.store(client, group)
    return settled_mib(server)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    "measure, count", [(with_connections, 10000), (without_connections, 10000), (without_connections, 100000)]
)
def test_members(cluster, measure, count):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    secure, members = cluster.secure(), [create_member(number) for number in range(count)]
    title = f"{count} members {measure.__name__.replace('_', ' ')}"
    for kind in Registry, Valkey:
        server = kind(cluster, secure)
        empty_mib = resident_mib(server.process)
        size_mib = measure(server, members)
        for group in groups_of(members):
            server.check_group(group)
        server.process.stop()
        print(f"\nRESULT {title}, {server.name}: {size_mib:.1f} MiB, and {empty_mib:.1f} at its start")
