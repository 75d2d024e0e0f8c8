# SPDX-License-Identifier: MIT
"""regfast doctor -connect names the members that own keys and accept no connection."""

import json
import re
import socket
import time

import pytest
from harness import TIMEOUT_S, assert_in_time
from harness.doctor import FAST, doctor

PATIENT = "-connect", "-timeout", "20s"


@pytest.fixture
def registry(cluster):
    return cluster.registry(*FAST, "-allow-leases")


def unreachable(findings):
    return {(one["subject"], one["member"]): one["problem"] for one in findings if one["check"] == "unreachable_member"}


@pytest.mark.data_dirs
def test_each_member_that_refuses_is_named_until_it_is_drained(cluster, registry):
    listener = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    port, closed = listener.getsockname()[1], f"127.0.0.1:{cluster.reserve_port()}"
    for name, addr in {"a": f"127.0.0.1:{port}", "twin": f"127.0.0.1:{port}", "-b": closed, "c": closed}.items():
        registry.put("web", name, addr=addr)
    registry.put("web", "keyless", addr=closed, weight=0)
    assert doctor(registry, "-timeout", "20s") == []
    findings = doctor(registry, *PATIENT)
    assert unreachable(findings).keys() == {("web", "-b"), ("web", "c")}
    assert "listens" in findings[0]["advice"] and "firewall" not in findings[0]["advice"]

    listener.setblocking(False)
    assert cluster.enter(listener.accept()[0]).recv(1) == b""
    with pytest.raises(BlockingIOError):  # the twins share one attempt
        listener.accept()

    text = registry.regfast("doctor", *PATIENT, "-wait", "100ms", code=1).stdout
    assert f"Group 'web' gives keys to 'c' at {closed}, which this host cannot reach: Connection refused." in text
    for finding in findings:
        registry.regfast(*finding["command"].split()[1:])
    assert doctor(registry, *PATIENT) == []
    assert "leave it out" in registry.regfast("doctor", "-connect", "-agreement", code=2).stderr


def test_a_member_that_listens_within_the_wait_is_not_named(cluster, registry):
    early = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    port = cluster.reserve_port()
    registry.put("web", "early", addr="%s:%d" % early.getsockname())
    registry.put("web", "late", addr=f"127.0.0.1:{port}")
    process = cluster.start(cluster.build.regfast, "doctor", "-s", registry.addr, *PATIENT, "-wait", "1m")
    early.settimeout(TIMEOUT_S)
    early.accept()[0].close()
    time.sleep(0.2)
    cluster.enter(socket.create_server(("127.0.0.1", port)))
    assert process.wait() == 0


@pytest.mark.extended
def test_ipv6_addresses_and_names(cluster):
    host = cluster.host()
    registry = cluster.registry(*FAST, "-allow-leases", "-addr", ":0", host=host)
    for name, addr in {
        "ipv6": f"[::1]:{registry.port}",
        "name": f"localhost:{registry.port}",
        "closed-ipv6": "[::1]:1",
        "closed-name": "localhost:1",
        "unknown": "member.invalid:80",
    }.items():
        registry.put("web", name, addr=addr)
    assert {name for _, name in unreachable(doctor(registry, *PATIENT))} == {"closed-ipv6", "closed-name", "unknown"}


@pytest.mark.realtime
def test_silent_members_are_tried_together_and_for_a_limited_time(cluster):
    count, host, silent = 3000, cluster.host(), cluster.host()
    registry = cluster.registry(*FAST, "-allow-leases", host=host)
    for number in range(count):
        registry.put(f"group-{number % 30}", f"m{number}", addr=f"{silent.ip}:{1000 + number}", weight=100)
    with cluster.partition(silent):
        start = time.monotonic()
        result = registry.regfast("doctor", "-connect", "-json", "-wait", "0", "-timeout", "1s", code=1)
        elapsed = time.monotonic() - start
    findings = json.loads(result.stdout)["findings"]
    named = unreachable(findings)
    assert len(named) >= 256 and all("timed out" in problem for problem in named.values())
    assert all("firewall" in one["advice"] for one in findings if one["check"] == "unreachable_member")
    assert len(named) + int(re.search(r"(\d+) members were not tried", result.stdout)[1]) == count
    assert_in_time(elapsed, 20)
