# SPDX-License-Identifier: MIT
"""Registries on hosts of their own, and members that register there by lease."""

import concurrent.futures
import contextlib
import http.client
import threading
import time

import pytest
from harness import until

TTL = 5
KEY = "/v1/match/web/alice"
each_verdict = pytest.mark.parametrize("verdict", ["drop", "reject"])


def start(cluster, count=3, has_data=False, seed_port=7370, hosts=None, options=()):
    """Registries that all name one another, on new hosts or on `hosts`. Returns when each confirms writes."""
    hosts = hosts or [cluster.host() for _ in range(count)]
    registries = [
        cluster.registry(
            "-allow-leases",
            "-workers",
            1,
            *options,
            "-addr",
            f"{host.ip}:9800",
            "-bind",
            f"{host.ip}:7370",
            "-registries",
            ",".join(f"{other.ip}:{seed_port}" for other in hosts),
            *(("-data-dir", cluster.dir / host.ip) if has_data else ()),
            host=host,
        )
        for host in hosts
    ]
    until(
        lambda: all(registry.info()["registries_connected"] == len(hosts) for registry in registries),
        "all have their streams",
    )
    until(lambda: all(state(registry, "registry-group") == "current" for registry in registries), "all are current")
    return registries


def register(cluster, host, registries, name, *options, group="web", port=80, ttl=TTL):
    """Starts `regfast register` on a host, with a held lease. Nothing listens at the member's address."""
    return cluster.leased_service(
        registries, group, name, f"{(host or cluster).ip}:{port}", "-ttl", f"{ttl}s", *options, host=host
    )


def put(registry, name, addr="127.0.0.1:1", ttl=TTL, **fields):
    """Returns the status of a single attempt."""
    return registry.try_put("web", name, addr, ttl=ttl, **fields).status


def delete(registry, name, query=""):
    return registry.request("DELETE", f"/v1/groups/web/members/{name}?{query}").status


def state(registry, group="web"):
    response = registry.request("GET", f"/v1/groups/{group}")
    if response.status == 503:
        return "unavailable"
    return {None: "current", "alone": "alone", "1": "stale"}[response.getheader("regfast-stale")]


def ring(registry):
    return {name for name, member in registry.members("web").items() if member.get("in_ring")}


def await_current(registries, names):
    __tracebackhide__ = True
    until(
        lambda: all(ring(registry) == set(names) and state(registry) == "current" for registry in registries),
        f"all are current and list {names}",
    )


def renew(cluster, registries, names, **fields):
    """Until the test ends, renews each member that is still in the list `names`, at one registry after the other until 200."""

    def loop():
        while not ended.wait(0.5):
            for name in list(names):
                with contextlib.suppress(OSError, http.client.HTTPException):  # the registries stop first
                    any(put(registry, name, **fields) == 200 for registry in registries)

    ended = threading.Event()
    task = cluster.enter(concurrent.futures.ThreadPoolExecutor(1)).submit(loop)
    cluster.defer(task.result)
    cluster.defer(ended.set)


def listen(cluster, host):
    """The address of a service that passes TCP checks, and its socket."""
    server = cluster.enter(host.socket())
    server.bind((host.ip, 80))
    server.listen(4096)
    return f"{host.ip}:80", server


def during(seconds):
    """Yields ten times a second."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield
        time.sleep(0.1)


def measure(stalls, condition, begin=None):
    """Waits for a condition. Returns for how long it has certainly been false, less the test's own stalls."""

    def check():
        nonlocal seconds
        elapsed = stalls.since(begin)
        if condition():
            return True
        seconds = elapsed
        return False

    begin, seconds = begin or time.monotonic(), 0
    until(check, condition)
    return seconds
