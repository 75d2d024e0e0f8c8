# SPDX-License-Identifier: MIT
"""Drain marks and the panic threshold, while registries restart, pause and are cut off."""

import signal
import sys

import pytest
from harness import until
from leasing import await_current, during, listen, renew, ring, start, state

NAMES = ["a", "b", "c"]


@pytest.fixture
def three(cluster, request):
    registries = start(cluster, has_data=getattr(request, "param", True))
    renew(cluster, registries, NAMES)
    await_current(registries, NAMES)
    return registries


@pytest.mark.parametrize("three", [False, True], indirect=True)
def test_a_drain_outlasts_the_crash_of_each_registry(three):
    three[0].regfast("drain", "web", "a", "-reason", "new disk")
    assert ring(three[0]) == {"b", "c"}
    for index, registry in enumerate(three):
        registry.kill()
        if index == 0:  # a peer acknowledges the mark shortly before it publishes it
            until(lambda: ring(three[1]) == ring(three[2]) == {"b", "c"})
        three[index] = registry = registry.again()
        until(lambda: "a" in ring(registry) or state(registry) == "current" and ring(registry) == {"b", "c"})
        assert all("a" not in ring(registry) for registry in three)
        until(lambda: all(other.info()["registries_connected"] == 3 for other in three))
    until(lambda: {registry.members("web").get("a", {}).get("output") for registry in three} == {"new disk"})


def test_a_drain_outlasts_a_power_failure_of_all(cluster, three):
    three[0].regfast("drain", "web", "a", "-reason", "new disk")
    until(lambda: all(b"new disk" in (cluster.dir / registry.ip / "drains.log").read_bytes() for registry in three))
    for registry in three:
        registry.kill()
    three[:] = [registry.again() for registry in three]
    await_current(three, {"b", "c"})
    until(lambda: all(registry.states("web").get("a") == "draining" for registry in three))


@pytest.mark.parametrize("fault", ["down", "paused"])
def test_a_registry_that_has_missed_an_undrain_does_not_revive_the_mark(cluster, three, fault):
    three[0].regfast("drain", "web", "a", "-reason", "new disk")
    until(lambda: b"new disk" in (cluster.dir / three[2].ip / "drains.log").read_bytes())
    three[2].kill() if fault == "down" else three[2].send_signal(signal.SIGSTOP)
    three[1].regfast("undrain", "web", "a")
    three[0].regfast("drain", "web", "b")
    if fault == "down":
        three[2] = three[2].again()
    else:
        three[2].send_signal(signal.SIGCONT)
    await_current(three, {"a", "c"})
    for _ in during(1):
        assert all([mark["id"] for mark in registry.get("/v1/drains")["drains"]] == ["b"] for registry in three)


def test_both_sides_of_a_partition_converge_on_the_latest_command(cluster, three):
    alone = three[2]
    with cluster.partition(alone.host):
        until(lambda: state(alone, "registry-group") != "current")
        assert "cannot reach a majority" in alone.regfast("drain", "web", "a", code=4).stderr
        three[0].regfast("drain", "web", "a")
        three[0].regfast("drain", "web", "b")
        for command in ("undrain", "web", "a"), ("drain", "web", "c", "-force"):
            assert "no majority of the registries has confirmed this" in alone.regfast(*command, code=4).stderr
        assert ring(three[1]) == {"c"}
    await_current(three, {"a"})


def test_a_mark_reaches_a_registry_that_is_connected_only_indirectly(cluster, three):
    with cluster.cut(lambda source, target: {source, target} == {three[0].host, three[2].host}):
        three[0].regfast("drain", "web", "a")
        until(lambda: ring(three[2]) == {"b", "c"})


def test_the_panic_threshold_reaches_all_registries_and_outlasts_them(cluster):
    def threshold(registry, *arguments):
        return cluster.regfast("panic-threshold", *arguments, "-admin", cluster.dir / registry.ip / "admin.sock").stdout

    three = start(cluster, has_data=True)
    host = cluster.host()
    slow = cluster.start(sys.executable, "-m", "http.server", "-b", host.ip, "81", host=host)
    good, _ = listen(cluster, host)
    renew(cluster, three, ["good"], addr=good)
    renew(
        cluster,
        three,
        ["slow-1", "slow-2"],
        addr=f"{host.ip}:81",
        check=f"http://{host.ip}:81/",
        check_timeout_ms=500,
        check_fall=1,
    )
    await_current(three, {"good", "slow-1", "slow-2"})
    slow.send_signal(signal.SIGSTOP)
    await_current(three, {"good"})
    assert (threshold(three[0]), threshold(three[0], "50%")) == ("off\n", "50 %\n")
    await_current(three, {"good", "slow-1", "slow-2"})
    assert "allowed 1..100" in cluster.regfast("panic-threshold", "101", code=2).stderr
    for registry in three:
        registry.stop()
    three[:] = [registry.again() for registry in three]
    assert [threshold(registry) for registry in three] == ["50 %\n"] * 3
    until(lambda: all(state(registry, "registry-group") == "current" for registry in three))
    assert threshold(three[2], "0") == "off\n"
    until(lambda: {threshold(registry) for registry in three} == {"off\n"})
    await_current(three, {"good"})
