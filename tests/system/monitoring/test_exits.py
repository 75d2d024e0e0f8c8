# SPDX-License-Identifier: MIT
"""The log and the metrics of every registry tell when a member came, and why it went out of service."""

import re
import resource
import signal
import time

import pytest
from harness import until


def exits(registry, group):
    found = re.findall(rf'(?m)^regfast_member_exits_total{{group="{group}",reason="(\w+)"}} (\d+)$', registry.metrics())
    return {reason: int(count) for reason, count in found}


def test_each_way_out_has_its_own_reason_and_level(cluster):
    first, second = registries = cluster.registries(2, "-allow-leases")
    flag = cluster.dir / "healthy"
    flag.touch()
    killed = first.service("killed", "killed-1", "10.0.0.1:80")
    stopped = first.service("stopped", "stopped-1", "10.0.0.1:80")
    first.service("checked", "checked-1", "10.0.0.1:80", "-check", f"test -e {flag}")
    for group in "expired", "deleted":
        first.put(group, "m")
    expected = {
        "killed": ("crashed", "warn member_crashed", 1),
        "expired": ("expired", "warn member_expired", 1),
        "checked": ("check_failed", "warn member_unhealthy", 0),
        "stopped": ("stopped", "info member_stopped", 0),
        "deleted": ("stopped", "info member_stopped", 0),
    }
    for registry in registries:
        for group in expected:
            until(lambda: registry.alive(group), f"{registry.id} lists {group}")
            assert exits(registry, group)[expected[group][0]] == 0

    stopped.stop()
    killed.kill()
    flag.unlink()
    first.put("expired", "m", ttl=1)
    second.request("DELETE", "/v1/groups/deleted/members/m")
    for registry in registries:
        for group, (reason, event, is_down) in expected.items():
            until(lambda: exits(registry, group)[reason] > 0, f"{registry.id} counts {reason} in {group}")
            assert {name for name, count in exits(registry, group).items() if count} - {"draining"} == {reason}
            registry.wait_for(rf"{event} id='[^']+' group='{group}' addr='10.0.0.1:80'")
            until(lambda: f'\nregfast_group_down{{group="{group}"}} {is_down}\n' in registry.metrics())


@pytest.mark.parametrize("level, gossip_events", [("info", []), ("debug", ["node_dead"])])
def test_a_crash_gives_one_line_about_the_node_and_one_about_the_member(cluster, level, gossip_events):
    registry = cluster.registry("-log-level", level)
    service = registry.service("web", "web-1", "10.0.0.1:80")
    registry.await_state("web", "web-1", "alive")
    service.kill()
    registry.wait_for("member_crashed")
    registry.wait_for("node_failed")
    events = re.findall(r" ((?:node|member)_\w+) (?:name|id)='web-1'", registry.log())
    assert set(events) - {"node_updated"} == {"node_joined", "node_failed", "member_crashed", *gossip_events}


@pytest.mark.data_dirs
def test_a_drained_member_may_fail_its_check(cluster):
    registry = cluster.registry("-allow-leases")
    flag = cluster.dir / "healthy"
    flag.touch()
    registry.service("web", "web-1", "10.0.0.1:80", "-check", f"test -e {flag}")
    registry.await_state("web", "web-1", "alive")
    registry.put("web", "m")
    begin = int(time.time())
    registry.regfast("drain", "web", "web-1", "-reason", "new disk")
    registry.wait_for("info member_drained id='web-1' group='web' addr='10.0.0.1:80' output='new disk'")
    flag.unlink()
    until(lambda: registry.members("web")["web-1"]["health"] == "unhealthy")
    assert {name: count for name, count in exits(registry, "web").items() if count} == {"drained": 1}
    assert '\nregfast_group_unhealthy_members{group="web"} 0\n' in registry.metrics()
    assert begin <= int(re.search(r'drain_timestamp_seconds{group="web"} (\d+)', registry.metrics())[1]) <= time.time()
    registry.regfast("doctor", "-wait", "30s")

    registry.regfast("undrain", "web", "web-1")
    until(lambda: '\nregfast_group_unhealthy_members{group="web"} 1\n' in registry.metrics())
    assert "drain_timestamp_seconds{" not in registry.metrics()


def test_each_file_that_cannot_be_written_shows(cluster):
    data = cluster.dir / "data"
    registry = cluster.registry("-allow-leases", "-data-dir", data)

    def failing():
        return set(re.findall(r'(?m)^regfast_data_dir_failing{file="(\w+)"} 1$', registry.metrics()))

    limits = resource.prlimit(registry.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(registry.pid, resource.RLIMIT_FSIZE, (1, limits[1]))
    registry.service("web", "web-1", "10.0.0.1:80")
    until(lambda: registry.regfast("drain", "web", "web-1", "-force", code=None).returncode == 4)
    until(lambda: failing() == {"members", "registry", "drains", "history"})
    resource.prlimit(registry.pid, resource.RLIMIT_FSIZE, limits)
    until(lambda: not failing())


@pytest.mark.full
def test_a_group_stays_down_after_it_is_removed(cluster):
    registry = cluster.registry("-allow-leases")
    registry.put("web", "m", ttl=1)
    until(lambda: registry.request("GET", "/v1/groups/web").status == 404, seconds=120)
    assert '\nregfast_group_down{group="web"} 1\n' in registry.metrics() and exits(registry, "web")["expired"] == 1
    assert "critical  Group 'web' is down" in registry.regfast("doctor", "-wait", "0", code=1).stdout
    assert "expired" in registry.regfast("history", "web").stdout
    registry.put("web", "m")
    assert re.findall(r'regfast_group_down{group="web"} (\d)', registry.metrics()) == ["0"]
    registry.regfast("doctor", "-wait", "30s")


def test_a_group_with_the_name_of_the_other_groups_repeats_no_series(cluster):
    registry = cluster.registry("-allow-leases")
    registry.put("(other)", "m", ttl=1)
    until(lambda: exits(registry, r"\(other\)")["expired"] == 1)
    assert registry.metrics().count('{group="(other)",reason="expired"}') == 1


def test_a_failed_reload_shows_until_one_succeeds(cluster):
    config = cluster.dir / "registry.conf"
    config.touch()
    registry = cluster.registry("-config", config)
    assert "\nregfast_last_reload_failed 0\n" in registry.metrics()
    for text, value in ("log-level = loud\n", 1), ("log-level = info\n", 0):
        config.write_text(text)
        registry.send_signal(signal.SIGHUP)
        until(lambda: f"\nregfast_last_reload_failed {value}\n" in registry.metrics())


def test_a_rolling_restart_counts_as_no_failure(cluster):
    options = ("-allow-leases", "-workers", 1)
    registries = []
    for name in "abc":
        registries.append(
            cluster.registry(*options, "-data-dir", cluster.dir / name, join=registries[0] if registries else None)
        )
    registries[0].service("gossips", "gossips-1", "10.0.0.1:80")
    registries[0].put("leased", "m")
    registries[0].put("ends", "m")
    for number in range(3):
        for registry in registries:
            registry.await_alive("registry-1", "registry-2", "registry-3")
            until(
                lambda: (
                    registry.info()["registries_connected"] == 3
                    and registry.alive("leased")
                    and registry.alive("gossips")
                )
            )
        registries[number].put("leased", "m")
        registries[number].stop()
        registries[number - 1].request("DELETE", "/v1/groups/ends/members/m")
        registries[number] = registries[number].again()
    until(lambda: registries[2].regfast("doctor", code=None).returncode == 0)
    for log in cluster.dir.glob("*registry.log"):
        assert not re.search("member_(crashed|expired|unhealthy) .* group='(leased|gossips|ends)'", log.read_text()), (
            log
        )


def registered(registry):
    return re.findall(r"info member_registered id='([^']+)' group='web' addr='10.0.0.1:80'", registry.log())


@pytest.mark.both_backends
def test_each_registration_is_logged_once_and_a_restored_one_is_not(cluster):
    first = cluster.registry("-allow-leases", "-data-dir", cluster.dir / "data")
    for instance, weight in (1, 1000), (1, 2000), (2, 2000):
        first.put("web", "old", instance=instance, weight=weight)
        until(lambda: first.members("web")["old"]["instance"] == instance)
    assert registered(first) == ["old", "old"]

    first.stop()
    restarted = first.again()
    restarted.await_state("web", "old", "alive")
    restarted.put("web", "old", instance=2, weight=2000)
    copier = cluster.registry("-allow-leases", join=restarted)
    copier.await_state("web", "old", "alive")
    restarted.put("web", "new")
    for registry in restarted, copier:
        registry.await_state("web", "new", "alive")
        registry.wait_for("member_registered id='new'")
        assert registered(registry) == ["new"]


def test_a_member_that_outlives_a_registry_without_files_is_not_logged_again(cluster):
    first = cluster.registry("-allow-leases")
    cluster.leased_service([first], "web", "old", "10.0.0.1:80", "-ttl", "3s")
    first.wait_for("member_registered id='old'")
    first.kill()
    restarted = first.again()
    restarted.await_state("web", "old", "alive")
    restarted.put("web", "new")
    restarted.wait_for("member_registered id='new'")
    assert registered(restarted) == ["new"]


def test_a_burst_of_registrations_hides_no_other_line(cluster):
    registry = cluster.registry("-allow-leases")
    began = time.monotonic()
    for number in range(2000):
        registry.put("web", f"web-{number}", weight=1)
        if number == 1000:
            registry.put("web", "web-0", weight=1, ttl=1)
            registry.request("DELETE", "/v1/groups/web/members/web-1")
    registry.wait_for("warn member_expired id='web-0'")
    registry.wait_for("info member_stopped id='web-1'")
    minutes = (time.monotonic() - began) // 60 + 1
    assert 200 <= len(registered(registry)) <= 200 * minutes
