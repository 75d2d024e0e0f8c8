# SPDX-License-Identifier: MIT
"""A group that keeps 1000 counters with the exclusive handover, and clients that record what was acknowledged.

A member in any language takes the arguments ID HOST:PORT REGISTRIES, the secret in HANDOVER_SECRET, and the time limit
in LIMIT. It answers POST /KEY with "ID COUNT". The members and the clients in Go and Java also follow these variables:

    GRPC, NOT_EXCLUSIVE                turn that on
    SECOND_SECRET, TLS_CERT, TLS_KEY
    TTL, DRAIN_DELAY                   durations of a member, such as "3s"
    PACK_DELAY                         the time for packing one entry
    BALLAST                            the bytes of other entries with which the founder starts
    TIMEOUT                            of the client's requests

The programs in Java follow some more, but their client has no TLS with gRPC:

    CONTEXT_PATH, ZONE
    ACCEPT                             ZONE or SPREAD
    THREADS                            the size of a server's pool
    FAIL_ONCE                          any of pack, install and drop, separated by commas

The program in Go follows ACCEPT too, and these:

    ACTIVE_KEYS                        the client sends only its first and its last request to the keys from this number on
    EXTRA_COUNTERS                     how many other counters the founder starts with; all languages can carry them
    FORMAT                             a prefix of the values in messages; the other languages cannot install "#"
    INSTALL_CRASH                      exit or panic
    NO_ENDPOINT                        the path of the handover gets the status 404
    OVERSIZED_KEY                      its value is too large for a message
    PACK_TIME, RESET_TIME              the time for one call
    PERIOD                             the client's pause between two requests for a key
"""

import collections
import contextlib
import http.client
import itertools
import json
import re
import socket
import time

from .process import TIMEOUT_S, is_only_late, until

GROUP, KEYS, SECRET = "counters", 1000, "a secret of the tests"
LANGUAGES = "go", "c", "python", "java"
# The fixture new_group has this time limit in seconds, and its client keeps writing only the active keys.
LIMIT = 5
ACTIVE_KEYS = [f"key-{number}" for number in range(60)]
IDLE_KEYS = [f"key-{number}" for number in range(len(ACTIVE_KEYS), KEYS)]

Request = collections.namedtuple("Request", "key start end member count")  # after an error, count is its text
Reset = collections.namedtuple("Reset", "time reason keys")


class Counters:
    """`commands` has the command of each language; members take `languages` in turn. `env` is for all programs."""

    def __init__(self, cluster, commands, registries, languages=("go",), has_hosts=False, **env):
        self.cluster, self.commands, self.registries, self.has_hosts = cluster, commands, registries, has_hosts
        self.languages, self.env = itertools.cycle(languages), {"HANDOVER_SECRET": SECRET} | env
        self.seeds = ",".join(registry.addr for registry in registries)
        self.members, self.clients = [], []

    def __enter__(self):
        return self

    def __exit__(self, _, error, __):
        """A missed time limit gets a second run, so it must not hide what the clients have seen until then."""
        if not is_only_late(error):
            return
        for client in self.clients:  # Otherwise one client's record would be newer than another's.
            client.kill()
        requests = [request for client in self.clients for request in self.requests(client)]
        assert_each_concurrent_write_counts(requests, len(self.clients))

    def launch(self, name, language=None, host=None, **env):
        """Starts a member, which gets the attributes `id`, `addr` and `host`."""
        host = host or (self.cluster.host() if self.has_hosts else None)
        addr = f"{host.ip}:8080" if host else f"{self.cluster.ip}:{self.cluster.reserve_port()}"
        command = self.commands[language or next(self.languages)]
        member = self.cluster.start(*command, name, addr, self.seeds, name=name, host=host, env=self.env | env)
        member.id, member.addr, member.host = name, addr, host
        self.members.append(member)
        return member

    def listing(self, member):
        """The member as the first registry lists it, or {}."""
        listed = self.registries[0].members(GROUP).get(member.id, {})
        return listed if listed.get("addr") == member.addr else {}

    def await_ring(self, *members):
        for member in members:
            until(lambda member=member: self.listing(member).get("in_ring"), f"{member.name} is in the ring")

    def start(self, *names, **env):
        """Starts members at once, and waits until they are in the ring."""
        members = [self.launch(name, **env) for name in names]
        self.await_ring(*members)
        return members

    def await_progress(self, member, value):
        until(
            lambda: self.listing(member).get("meta", {}).get("exclusive-handover") == value,
            f"{member.name} shows {value}",
        )

    def await_failed(self, *members):
        until(
            lambda: all(self.listing(member).get("state") == "failed" for member in members),
            "the members are listed as failed",
        )

    def await_rest(self, *members):
        """Waits until a current ring has exactly these members, and none of them has had keys to hand over for a while."""

        def is_at_rest():
            time.sleep(0.6)  # a member publishes its progress once a second
            response = self.registries[0].request("GET", f"/v1/groups/{GROUP}")
            ring = {
                listed["addr"]: listed["meta"]["exclusive-handover"]
                for listed in json.loads(response.body).get("members", [])
                if listed.get("in_ring")
            }
            return not response.getheader("Regfast-Stale") and ring == {member.addr: "0" for member in members}

        until(
            lambda: all(is_at_rest() for _ in range(3)),
            f"{[member.name for member in members]} are at rest",
            2 * TIMEOUT_S,
        )

    def start_under_load(self, count, **env):
        """Starts members, and then a client. Returns the members when each key has a count."""
        members = self.start(*(f"member-{number}" for number in range(count)), **env)
        self.await_rest(*members)
        assert_each_write_counts(self.requests(self.send()))
        return members

    def owner(self, key):
        """The latest member with the id that the first registry names."""
        name = self.registries[0].get(f"/v1/match/{GROUP}/{key}")["id"]
        return next(member for member in reversed(self.members) if member.id == name)

    def keys_of(self, member):
        """The keys that a member has served for the first client."""
        return {request.key for request in self.requests(self.clients[0]) if request.member == member.id}

    def cut_between(self, side, others):
        """As Cluster.cut, between two lists of hosts."""
        return self.cluster.cut(
            lambda source, target: source in side and target in others or source in others and target in side
        )

    @contextlib.contextmanager
    def outage(self):
        """Kills all registries, and restarts them after the block."""
        for registry in self.registries:
            registry.kill()
        yield
        peers = ",".join(registry.gossip for registry in self.registries)
        self.registries = [registry.again("-registries", peers) for registry in self.registries]
        until(
            lambda: all(registry.request("GET", "/readyz").status == 200 for registry in self.registries),
            "the registries are ready",
        )

    @staticmethod
    def stop(*members):
        """Stops members at once."""
        for member in members:
            member.terminate()
        assert [member.wait() for member in members] == [0] * len(members)

    def send(self, host=None, language="go", **env):
        """Starts a client, and waits until it has reached all keys."""
        host = host or (self.cluster.host() if self.has_hosts else None)
        client = self.cluster.start(*self.commands[language], self.seeds, name="client", host=host, env=self.env | env)
        self.clients.append(client)
        until(lambda: len({request.key for request in self.requests(client)}) == KEYS, "all keys have had a request")
        return client

    def await_replies(self, member):
        """Waits until a member has served a request from now on."""
        start = time.time()
        until(
            lambda: any(
                request.member == member.id and request.start > start
                for request in self.requests(self.clients[0], 20_000)
            ),
            f"{member.name} serves",
        )

    @staticmethod
    def requests(client, tail=0):
        """The requests of a client, or those in the last bytes of its output."""
        lines = re.findall(r"(?m)^(key-\d+) (\S+) (\S+) (\S+) (.*)\n", client.output()[-tail:])
        return [
            Request(key, float(start), float(end), member, count if member == "error" else int(count))
            for key, start, end, member, count in lines
        ]

    def finish(self):
        """Stops the clients, the first one last. Each makes a last request for every key. Returns all requests."""
        for client in reversed(self.clients):
            client.stop()
        return [request for client in reversed(self.clients) for request in self.requests(client)]

    def resets(self):
        """What the members in Go and Java have been told."""
        return [
            Reset(float(at), reason, set(keys.split()))
            for member in self.members
            for at, reason, keys in re.findall(r"(?m)^reset (\S+) (\S+) (.*)\n", member.output())
        ]


def language_id(value):
    """Names a test's parameter. With the prefix, `-k lang_c` selects a language."""
    return f"lang_{value}" if value in LANGUAGES else None


def connect(member):
    """A connection to a member, from its own host. The caller closes it."""
    connection = member.host.socket() if member.host else socket.socket()
    connection.settimeout(TIMEOUT_S)
    ip, port = member.addr.split(":")
    try:
        connection.connect((ip, int(port)))
    except OSError:
        connection.close()
        raise
    return connection


def status(member, method, path):
    """The status of a member's response, or None if the connection fails."""
    with (
        contextlib.closing(http.client.HTTPConnection(member.addr)) as connection,
        contextlib.suppress(ConnectionError),
    ):
        connection.sock = connect(member)
        connection.request(method, path)
        return connection.getresponse().status
    return None


def acknowledged(requests):
    """{key: its successful requests}"""
    by_key = collections.defaultdict(list)
    for request in requests:
        if request.member != "error":
            by_key[request.key].append(request)
    return by_key


def lost_writes(requests):
    """{key: how many acknowledged writes its last count lacks}, for the keys that lack any."""
    return {key: lost for key, writes in acknowledged(requests).items() if (lost := len(writes) - writes[-1].count) > 0}


def assert_no_failure(requests):
    failed = [request for request in requests if request.member == "error"]
    assert not failed, f"{len(failed)} requests have failed: {failed[:10]}"


def assert_each_write_counts(requests):
    """No write is lost, has failed, or was executed twice."""
    lost = lost_writes(requests)
    assert not lost, f"acknowledged writes are lost: {lost}"
    assert_no_failure(requests)
    for writes in acknowledged(requests).values():
        assert [write.count for write in writes] == list(range(1, len(writes) + 1)), writes


def counts_that_fell(writes):
    """How many writes of one key got a count that another one has too, or that is below that of an earlier one."""
    by_count = sorted(writes, key=lambda write: write.count)
    latest_starts = itertools.accumulate((write.start for write in by_count), max)
    return sum(
        higher.count == lower.count or higher.end < latest_start
        for (lower, higher), latest_start in zip(itertools.pairwise(by_count), latest_starts)
    )


def assert_each_concurrent_write_counts(requests, clients_count):
    """As assert_each_write_counts, for clients that wrote at the same time until they were killed."""
    by_key = acknowledged(requests)
    lost = {key: count for key, writes in by_key.items() if (count := counts_that_fell(writes))}
    assert not lost, f"acknowledged writes are lost: {lost}"
    assert_no_failure(requests)
    for writes in by_key.values():
        # The highest count can include one write of each other client, whose reply was not recorded.
        unrecorded = max(write.count for write in writes) - len(writes)
        assert unrecorded < clients_count, f"a request was executed twice: {writes}"


def keys_with_losses(requests):
    """The keys whose count did not rise with each acknowledgment. It may skip numbers, since a failed request may have run."""
    return {
        key
        for key, writes in acknowledged(requests).items()
        if any(later.count <= earlier.count for earlier, later in itertools.pairwise(writes))
    }


def assert_no_loss(requests, excused=()):
    """Requests may have failed, but not the last one of a key. Only excused keys have lost an acknowledged write."""
    lost = keys_with_losses(requests).difference(excused)
    assert not lost, f"{len(lost)} keys have lost acknowledged writes"
    attempts = collections.Counter(request.key for request in requests)
    for last in {request.key: request for request in requests}.values():
        assert last.member != "error", f"a key is still unavailable: {last}"
        assert last.count <= attempts[last.key], f"a request was executed twice: {last}"


def unreported_losses(requests, resets):
    """The keys whose last count lacks a write that began after their last reset."""
    told = {key: reset.time for reset in sorted(resets, key=lambda reset: reset.time) for key in reset.keys}
    return {
        key
        for key, writes in acknowledged(requests).items()
        if writes[-1].count < sum(write.start > told.get(key, 0) for write in writes)
    }


def stats(member):
    """The counters that a member in Go or Java has printed at its end."""
    return {name: int(value) for name, value in re.findall(r"(\w+):(\d+)", member.wait_for(r"stats (.*)\n")[1])}
