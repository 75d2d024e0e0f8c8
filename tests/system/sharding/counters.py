# SPDX-License-Identifier: MIT
"""A group that keeps 1000 counters with the exclusive handover, and clients that record what was acknowledged.

A member in any language takes the arguments ID HOST:PORT REGISTRIES, the secret in HANDOVER_SECRET, and the time limit
in LIMIT. It answers POST /KEY with "ID COUNT". The members and the clients in Go and Java also follow these variables:

    GRPC, FIRST_COPY, NOT_EXCLUSIVE    turn that on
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
"""
import collections
import itertools
import re
import time

from harness import is_only_late, until

GROUP, KEYS, SECRET = "counters", 1000, "a secret of the tests"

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
        if is_only_late(error):
            assert_each_write_counts([request for client in self.clients for request in self.requests(client)])

    def launch(self, name, **env):
        """Starts a member, which gets the attributes `id`, `addr` and `host`."""
        host = self.cluster.host() if self.has_hosts else None
        addr = f"{host.ip}:8080" if host else f"{self.cluster.ip}:{self.cluster.reserve_port(self.cluster.ip)}"
        command = self.commands[next(self.languages)]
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
        until(lambda: self.listing(member).get("meta", {}).get("exclusive-handover") == value, f"{member.name} shows {value}")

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
        until(lambda: any(request.member == member.id and request.start > start for request in self.requests(self.clients[0], 20_000)),
              f"{member.name} serves")

    @staticmethod
    def requests(client, tail=0):
        """The requests of a client, or those in the last bytes of its output."""
        lines = re.findall(r"(?m)^(key-\d+) (\S+) (\S+) (\S+) (.*)\n", client.output()[-tail:])
        return [Request(key, float(start), float(end), member, count if member == "error" else int(count))
                for key, start, end, member, count in lines]

    def finish(self):
        """Stops the clients, the first one last. Each makes a last request for every key. Returns all requests."""
        for client in reversed(self.clients):
            client.stop()
        return [request for client in reversed(self.clients) for request in self.requests(client)]

    def resets(self):
        """What the members in Go and Java have been told."""
        return [Reset(float(at), reason, set(keys.split())) for member in self.members
                for at, reason, keys in re.findall(r"(?m)^reset (\S+) (\S+) (.*)\n", member.output())]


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


def assert_each_write_counts(requests):
    """No write is lost, has failed, or was executed twice."""
    lost, failed = lost_writes(requests), [request for request in requests if request.member == "error"]
    assert not lost, f"acknowledged writes are lost: {lost}"
    assert not failed, f"{len(failed)} requests have failed: {failed[:10]}"
    for writes in acknowledged(requests).values():
        assert [write.count for write in writes] == list(range(1, len(writes) + 1)), writes


def unreported_losses(requests, resets):
    """The keys whose last count lacks a write that began after their last reset."""
    told = {key: reset.time for reset in sorted(resets, key=lambda reset: reset.time) for key in reset.keys}
    return {key for key, writes in acknowledged(requests).items()
            if writes[-1].count < sum(write.start > told.get(key, 0) for write in writes)}


def stats(member):
    """The counters that a member in Go or Java has printed at its end."""
    return {name: int(value) for name, value in re.findall(r"(\w+):(\d+)", member.wait_for(r"stats (.*)\n")[1])}
