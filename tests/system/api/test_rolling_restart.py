# SPDX-License-Identifier: MIT
"""Three registries restart one after the other, and no call fails."""

import collections
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import need, until
from reconnects import WITH_LIST, sockets, wait_for_return

REQUEST = {"group": "web", "key": "alice"}
SERVICE = {"id": "web-1", "group": "web", "addr": "10.0.0.1:80"}
CALLS_AT_ONCE = 4  # on each channel
PAUSE_S = 0.01  # between two bursts of a channel; other tests need the processors, too

# Without health checks: the balancer only takes the next registry if one refuses the connection.
BALANCER = """
global
    maxconn 100
listen registries
    bind 127.0.0.1:{port}
    mode tcp
    balance roundrobin
    retries 3
    option redispatch 1
    timeout connect 30s
    timeout client 10m
    timeout server 10m
"""


def start_registry(cluster, index, port, seeds):
    registry = cluster.registry(
        "-workers",
        "2",
        "-addr",
        f"127.0.0.1:{port}",
        *(["-registries", ",".join(seed.gossip for seed in seeds)] if seeds else []),
        name=f"registry-{index}",
    )
    if not seeds:
        registry.service("web", SERVICE["id"], SERVICE["addr"])
    until(lambda: registry.states("web"), "the registry has joined")
    return registry


def start_balancer(cluster, addrs):
    need("haproxy")
    port = cluster.reserve_port()
    config = cluster.dir / "haproxy.cfg"
    config.write_text(BALANCER.format(port=port) + "".join(f"    server s{i} {addr}\n" for i, addr in enumerate(addrs)))
    cluster.start("haproxy", "-db", "-f", config)
    until(lambda: sockets("state", "listening", "src", f"127.0.0.1:{port}"), "haproxy listens")
    return f"127.0.0.1:{port}"


@pytest.mark.both_engines
@pytest.mark.parametrize(
    "with_balancer", [False, pytest.param(True, marks=pytest.mark.full)], ids=["direct", "haproxy"]
)
def test_no_call_fails(clients, cluster, with_balancer):
    ports = [cluster.reserve_port() for _ in range(3)]
    registries = []
    for index, port in enumerate(ports):
        registries.append(start_registry(cluster, index, port, registries))
    addrs = [registry.addr for registry in registries]
    spreading = [clients.channel(cluster, client, *addrs, policy="round_robin") for client in WITH_LIST]
    channels = [*spreading, *(clients.channel(cluster, client, *addrs) for client in WITH_LIST)]
    if with_balancer:  # connect-node takes one address
        channels.append(clients.channel(cluster, "connect-node", start_balancer(cluster, addrs)))
    calls = {channel.name: 0 for channel in channels}
    failures = collections.Counter()
    done = threading.Event()

    def load(channel):
        while not done.wait(PAUSE_S):
            for call in [channel.start("/R/Match", REQUEST, timeout_ms=30_000) for _ in range(CALLS_AT_ONCE)]:
                if (result := call.result()) != SERVICE:
                    failures[f"{channel.name}: {result}"] += 1
                calls[channel.name] += 1

    def wait_for_calls():
        for name, count in dict(calls).items():
            until(lambda: calls[name] > count + 20, f"{name} makes calls")

    with ThreadPoolExecutor(len(channels)) as pool:
        loads = [pool.submit(load, channel) for channel in channels]
        try:
            wait_for_calls()
            for index, port in enumerate(ports):
                registries.pop(0).stop()
                registries.append(start_registry(cluster, index, port, registries))
                wait_for_return(registries[-1], spreading)
                wait_for_calls()
        finally:
            done.set()
    for each in loads:
        each.result()
    print(sum(calls.values()), "calls:", calls)
    assert not failures
