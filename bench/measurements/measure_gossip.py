# SPDX-License-Identifier: MIT
"""The time and the cost of a gossiping member's departure.

    python3 -m pytest -qs bench/measurements/measure_gossip.py

Run it on a quiet machine, with a release build.
"""

import itertools
import signal
import statistics
import sys
import threading
import time
from pathlib import Path

import pytest
from harness import until
from harness.gossip import announce, depart

SERVER = "import socket, sys, time; server = socket.create_server((sys.argv[1], int(sys.argv[2]))); time.sleep(600)"


def report(text):
    print(f"\nRESULT {text}")


def keep_gossip_busy(cluster, registry):
    """Two members join each second, and leave again."""

    def loop():
        for number in itertools.count():
            service = cluster.service(registry.gossip, "other", f"other-{number}", "h:1")
            if ended.wait(0.5):
                return
            service.send_signal(signal.SIGTERM)

    ended = threading.Event()
    thread = threading.Thread(target=loop)
    thread.start()
    cluster.defer(ended.set)
    return lambda: (ended.set(), thread.join())


@pytest.mark.parametrize("is_busy", [False, True])
@pytest.mark.parametrize("command", ["register -check none", "register -check none -drain 1s", "run"])
def test_from_sigterm_until_no_registry_gives_it_keys(cluster, command, is_busy):
    registries = cluster.registries(3, "-workers", "1")
    for number in range(8):
        registries[0].service("web", f"stays-{number}", "h:1")
    stop = keep_gossip_busy(cluster, registries[0]) if is_busy else lambda: None
    times_ms = []
    for number in range(9):
        name, port = f"m{number}", 8000 + number
        program = ("--", sys.executable, "-c", SERVER, cluster.ip, port) if command == "run" else ()
        member = cluster.start(
            cluster.build.regfast,
            *command.split(),
            "-group",
            "web",
            "-id",
            name,
            "-addr",
            f"{cluster.ip}:{port}",
            "-bind",
            f"{cluster.ip}:0",
            "-registries",
            registries[0].gossip,
            *program,
        )
        for registry in registries:
            registry.await_state("web", name, "alive")
        time.sleep(0.1 * number)
        began = time.monotonic()
        member.send_signal(signal.SIGTERM)
        for registry in registries:
            while registry.members("web")[name].get("in_ring"):
                time.sleep(0.001)
        times_ms.append(1000 * (time.monotonic() - began))
    stop()
    report(
        f"SIGTERM of {command}, {'busy' if is_busy else 'quiet'} gossip: median {statistics.median(times_ms):.0f} ms, "
        f"worst {max(times_ms):.0f} ms"
    )
    assert statistics.median(times_ms) <= 65


def gossip_cpu_ms(registry):
    return (
        sum(
            int((task / "schedstat").read_text().split()[0])
            for task in Path(f"/proc/{registry.pid}/task").iterdir()
            if "gossip" in (task / "comm").read_text()
        )
        / 1e6
    )


@pytest.mark.parametrize("departed_count", [0, 3600])
def test_cost_of_departed_members(cluster, departed_count):
    """Departed members count as old after 5 minutes."""
    options = "gossip-interval=20ms", "gossip-nodes=32"
    registry = cluster.registry("-workers", "1", *(word for option in options for word in ("-gossip-option", option)))
    names = [f"web-5d8f7c9b64-{number:05}" for number in range(departed_count)]
    announce(registry, [("web", name, "h:1") for name in names + [f"sink-{number}" for number in range(32)]])
    depart(registry, names)
    time.sleep(5)
    depart(registry, [f"sink-{number}" for number in range(32)])
    registry.service("web", "stays", "h:1")
    time.sleep(330 if departed_count else 60)
    before_ms = gossip_cpu_ms(registry)
    time.sleep(10)
    rest_ms = gossip_cpu_ms(registry) - before_ms
    before_ms = gossip_cpu_ms(registry)
    for number in range(20):
        service = cluster.service(registry.gossip, "web", f"m{number}", "h:1")
        until(lambda: "joined" in service.output())
        time.sleep(0.5)
        service.send_signal(signal.SIGTERM)
    service.wait()
    report(
        f"{departed_count} departed: the gossip thread takes {(gossip_cpu_ms(registry) - before_ms) / 20:.1f} ms for a "
        f"join and a leave, and {rest_ms / 10:.2f} ms per second at rest"
    )
