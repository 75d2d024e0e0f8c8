# SPDX-License-Identifier: MIT
"""Members that register by lease, when registries fail and requests come late."""

import contextlib
import json
import time

import pytest
from harness import assert_in_time, until
from leasing import KEY, TTL, await_current, delete, during, each_verdict, listen, measure, put, renew, ring, start


@pytest.mark.realtime
@pytest.mark.parametrize("victim, verdict", [(0, "drop"), (1, "reject"), (2, None)])
def test_orphan_is_not_checked(cluster, stalls, victim, verdict):
    """Checked members die together with the registry that holds their leases. Each registry checks some of them."""
    others = start(cluster)
    registry = others.pop(victim)
    addr, server = listen(cluster, registry.host)
    names = {f"m{number}" for number in range(12)}
    assert all(put(registry, name, addr=addr, check="tcp", ttl=600) in (200, 202) for name in names)
    put(others[0], "healthy", ttl=600)
    until(lambda: all(ring(other) == names | {"healthy"} for other in others))
    with cluster.partition(registry.host, verdict=verdict) if verdict else contextlib.nullcontext():
        registry.kill()
        server.close()
        assert_in_time(measure(stalls, lambda: all(ring(other) == {"healthy"} for other in others)), 10)


@pytest.mark.realtime
@each_verdict
def test_missed_takeover(cluster, verdict):
    """During a short partition one renewal goes elsewhere. The end of that lease must not end the member."""
    first, second, third = registries = start(cluster)
    names = [f"m{number}" for number in range(5)]
    renew(cluster, [first], names)
    await_current(registries, names)
    with cluster.partition(first.host, verdict=verdict):
        assert all(put(second, name) in (200, 202) for name in names)
        for _ in during(2.5):
            assert ring(third) == set(names)
    for _ in during(TTL + 1):
        assert [ring(registry) for registry in registries] == [set(names)] * 3
    assert [registry.info()["leases_held"] for registry in registries] == [5, 0, 0]


@pytest.mark.parametrize("fields, client", [({}, "closes"), ({"instance": 7}, "closes"), ({"instance": 7}, "waits")])
def test_late_put_revives(cluster, fields, client):
    """A renewal waits at a paused registry while the member is deleted at another."""
    paused, second, _ = registries = start(cluster)
    names = {f"m{number}" for number in range(5)}
    for name in *names, "stays":
        put(paused, name, ttl=600, **fields)
    until(lambda: all(ring(registry) == names | {"stays"} for registry in registries))
    body = json.dumps({"addr": "127.0.0.1:1", "ttl": 600, **fields})
    with paused.paused():
        for name in names:
            connection = cluster.enter(paused.connect())
            connection.sendall(
                f"PUT /v1/groups/web/members/{name} HTTP/1.1\r\nHost: {paused.addr}\r\n"
                f"Content-Length: {len(body)}\r\n\r\n{body}".encode()
            )
            if client == "closes":
                connection.close()
            put(second, name, ttl=600, **fields)
            assert delete(second, name, "instance=7" if fields else "") in (200, 202)
    put(paused, "later", ttl=600)
    until(lambda: all(ring(registry) == {"stays", "later"} for registry in registries))
    for _ in during(1):
        assert all(ring(registry) == {"stays", "later"} for registry in registries)


@pytest.mark.parametrize("has_numbers", [True, False])
@pytest.mark.parametrize("count", [1, 3])
def test_old_instance_deletes_new(cluster, count, has_numbers):
    """A deployment with a stable id: the new instance registers, and then the old one drains and leaves."""

    def owners():
        return {registry.get(KEY).get("addr") for registry in registries}

    registries = start(cluster, count)
    old, new = (
        {"addr": f"host{number}:80", "ttl": 600} | ({"instance": number} if has_numbers else {}) for number in (1, 2)
    )
    put(registries[0], "web-1", **old)
    until(lambda: owners() == {old["addr"]})
    time.sleep(0.01)  # without a number, the instance is the registry's clock in milliseconds
    put(registries[-1], "web-1", **new)
    until(lambda: owners() == {new["addr"]})
    assert until(lambda: (status := put(registries[0], "web-1", weight=0, **old)) != 202 and status) == 409
    assert owners() == {new["addr"]}
    until(lambda: delete(registries[0], "web-1", "instance=1" if has_numbers else "addr=" + old["addr"]) == 200)
    for _ in during(1):
        assert owners() == {new["addr"]}
