# SPDX-License-Identifier: MIT
"""The example cache through restarts and crashes. tests/soak/rolling_restart measures the same under load."""

import socket

import pytest
from harness import TIMEOUT_S, need, refuses, until
from harness.caches import Caches

KEYS = 1000
KINDS = ("gossip", "lease")


def warm_caches(cluster, kinds, handover=True):
    caches = Caches(cluster, [cluster.registry("-allow-leases")], 3, kinds, KEYS, handover)
    until(lambda: caches.request().hits == KEYS, "all keys are cached")
    return caches


def ask(addr, *lines):
    """Sends the lines, and returns all replies."""
    ip, port = addr.split(":")
    with socket.create_connection((ip, port), TIMEOUT_S) as connection, connection.makefile() as replies:
        connection.sendall("".join(f"{line}\n" for line in lines).encode())
        connection.shutdown(socket.SHUT_WR)
        return replies.read().splitlines()


def owners(registry):
    return [registry.get(f"/v1/match/cache/k{number}")["id"] for number in range(100)]


@pytest.mark.threads
@pytest.mark.parametrize("handover", (True, False))
def test_a_restart_keeps_all_entries_only_with_handover(cluster, handover):
    caches = warm_caches(cluster, KINDS, handover)
    for name in caches.names[:2]:
        caches.restart(Caches.stop, name)
    for number, owner in enumerate(owners(caches.registries[0])):
        is_hit = handover or owner == caches.names[2]
        assert ask(caches.addrs[owner], f"GET k{number}") == [f"{'HIT' if is_hit else 'MISS'} of k{number}"]
        for other in set(caches.names) - {owner}:
            until(lambda: ask(caches.addrs[other], f"GET k{number}") == [f"MISS of k{number}"], "a lost key is dropped")


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("fault", Caches.FAULTS, ids=lambda fault: fault.__name__)
def test_a_fault_ends_by_itself_and_leaves_no_key_without_an_owner(cluster, kind, fault):
    caches = warm_caches(cluster, [kind])
    unowned = caches.counts.unowned
    caches.restart(fault, *caches.names[:2], lambda: until(lambda: not caches.request().failed, "the others answer"))
    until(lambda: caches.request().hits == KEYS, "all keys are cached again")
    assert caches.counts.unowned == unowned


def test_a_member_in_another_language_takes_the_steps_over_http(cluster):
    caches = warm_caches(cluster, KINDS)
    registry, keys = caches.registries[0], [f"k{number}" for number in range(KEYS)]
    listener = cluster.enter(socket.create_server((cluster.ip, 0)))
    listener.settimeout(TIMEOUT_S)

    def put(**weights):
        body = {"addr": f"{cluster.ip}:{listener.getsockname()[1]}", "ttl": 3600, **weights}
        assert registry.request("PUT", "/v1/groups/cache/members/other", body).status == 200

    put(weight=0, next_weight=1000)
    entries, senders = {}, set()
    while senders != set(caches.names):
        with listener.accept()[0] as connection, connection.makefile() as lines:
            while (words := next(lines).split())[0] == "PUT":
                entries[words[1]] = words[2]
            senders.add(words[1])
            connection.sendall(b"OK\n")
    put(weight=1000)
    until(lambda: {key for key in keys if registry.get(f"/v1/match/cache/{key}")["id"] == "other"} == set(entries))

    put(weight=1000, next_weight=0)
    until(lambda: "next_weight" in registry.members("cache")["other"])
    next_owners = {key: registry.get(f"/v1/match/cache/{key}?next_owner=true")["next_owner"]["addr"] for key in entries}
    for key, addr in next_owners.items():
        until(lambda: ask(addr, f"GET {key}") == [f"MISS of {key}"], "the previous owner has dropped the key")
        assert ask(addr, f"PUT {key} {entries[key]} of {key}", "END other") == ["OK"]
    assert entries
    put(weight=0)
    until(lambda: not registry.members("cache")["other"].get("in_ring"))
    assert all(ask(addr, f"GET {key}") == [f"HIT of {key}"] for key, addr in next_owners.items())


def test_redis_is_the_store_and_entries_expire(cluster):
    need("redis-server")
    store = f"{cluster.ip}:6379"
    redis = cluster.start("redis-server", "--bind", cluster.ip, "--save", "", "--protected-mode", "no")
    redis.wait_for("Ready to accept")
    assert ask(store, "SET a 'one two'") == ["+OK"]
    cache = cluster.start(cluster.build.dir / "examples/cache", cluster.registry().addr, "c", cluster.ip, store)
    addr = cache.wait_for(r"serves on (\S+)\n")[1]
    until(lambda: ask(addr, "GET a") == ["HIT one two"])
    assert ask(addr, "GET b b", "PUT a 1 old", "PUT c", "GET a", "what") == ["MISS ", "HIT ", "MISS one two", "ERROR"]

    ip, port = addr.split(":")
    with socket.create_connection((ip, port), TIMEOUT_S) as connection, connection.makefile() as replies:
        for key in b"before", b"after":  # the cache loses its connection to Redis in between
            connection.sendall(b"GET %s\n" % key)
            assert replies.readline() == "MISS \n"
            assert ask(store, "CLIENT KILL TYPE normal") != [":0"]
    redis.kill()
    assert ask(addr, "GET a d") == ["HIT one two", "ERROR"]


def test_wrong_arguments(build):
    refuses(2, "usage", build.dir / "examples/cache", "-x", "r", "c", "127.0.0.1", "s")
    refuses(1, "expected an IPv4 address", build.dir / "examples/cache", "r", "c", "nowhere", "s")
