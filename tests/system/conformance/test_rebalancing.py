# SPDX-License-Identifier: MIT
"""What every client library must do with exceptions and load: see docs/reference/rebalancing.md."""

import pytest
from harness import until
from harness.placements import exceptions
from scenarios import CLOSED, OPTIONS, SAMPLE, joined, keys_of, put, tracking, watching

INTERVAL_MS, ONLY_REPORTS, LONG_HOLD_MS, SHORT_HOLD_MS = 100, 0, 3_600_000, 300
RATE = 20  # a second for each key


@pytest.fixture
def registry(cluster):
    return cluster.registry(*OPTIONS)


def field(registry, name):
    """Of the member "a"."""
    return registry.members("web").get("a", {}).get(name)


def serving(driver, hold_ms):
    watching(driver).do("rebalance", INTERVAL_MS, hold_ms)
    joined(driver).do("serve", RATE, *SAMPLE)
    return driver


def put_idle_peers(registry):
    """Each reports the load of 8 keys, whereas "a" has about 25. The member "silent" reports nothing."""
    for name in "b", "c":
        put(registry, name, load=8 * RATE * 60)
    put(registry, "silent")


def test_vectors_with_exceptions(start, registry):
    drivers = []
    for number, ring in enumerate(exceptions()):
        group = f"ring-{number}"
        put(registry, "a", group, addr=CLOSED)
        drivers.append(watching(start(registry, group=group)))  # it sees the name change
        for member in ring["members"]:
            put(
                registry,
                member["id"],
                group,
                addr=CLOSED,
                **{name: member[name] for name in ("weight", "disabled_points") if name in member},
            )
            for key in member.get("pinned_keys", ()):
                registry.regfast("pin", group, key, member["id"], "-force")
        for key, names in ring["owners"].items():
            expected = " ".join(["0", *(f"{name}={CLOSED}" for name in names)])
            assert drivers[-1].ask("remote", 3, key.encode()) == f"current {expected}"
            drivers[-1].reaches(expected, "local", 3, key.encode())
        until(lambda: drivers[-1].ask("status") == "current")
    registry.kill()  # so the library must compute the answers itself
    for driver, ring in zip(drivers, exceptions()):
        for key, names in ring["owners"].items():
            driver.reaches(f"0 {names[0]}={CLOSED}", "local", 1, key.encode())


@pytest.mark.data_dirs
def test_exceptions_move_only_their_keys(start, cluster):
    def await_moves(expected):
        moves = set()
        until(lambda: moves.update(driver.ask("moves").split()) or moves >= expected, "the moves are reported")
        assert moves == expected

    registry = cluster.registry(*OPTIONS)
    for name in "ab":
        put(registry, name, instance=1)
    driver, plain = tracking(start(registry, env={"RF_HEARTBEAT_MS": 60000})), keys_of(registry, "a")
    pinned = next(key for key in SAMPLE if key.isalpha() and key.hex() in plain)
    registry.regfast("pin", "web", pinned.decode(), "b")
    await_moves({f"-{pinned.hex()}"})
    registry.regfast("unpin", "web", pinned.decode())
    await_moves({f"+{pinned.hex()}"})
    put(registry, "b", instance=1, load=600)
    put(registry, "a", instance=1, disabled_points="a" * 256)
    until(lambda: field(registry, "disabled_points"))
    given = plain - keys_of(registry, "a")
    assert 0 < len(given) < len(plain)
    await_moves({f"-{key}" for key in given})
    assert driver.ask("gaps") == "0"


@pytest.mark.data_dirs
def test_a_pin_counts_only_in_the_zone_of_its_member(start, registry):
    for name, zone in {"a": "east", "b": "east", "c": "west"}.items():
        put(registry, name, meta={"zone": zone})
    driver = watching(start(registry))
    key = next(key for key in SAMPLE if key.isalpha() and key.hex() in keys_of(registry, "a"))
    registry.regfast("pin", "web", key.decode(), "b")
    for place in "local", "remote":
        driver.reaches("0 b=h:80 owner east", "choose", place, 0, "east", key)
        driver.reaches("0 c=h:80 owner west", "choose", place, 0, "west", key)
        driver.reaches("0 b=h:80 c=h:80 a=h:80", "across", place, 3, key)


@pytest.mark.threads
def test_load_is_reported_without_rebalancing(start, registry):
    put_idle_peers(registry)
    driver = serving(start(registry), ONLY_REPORTS)
    expected = len(keys_of(registry, "a")) * RATE * 60
    until(lambda: 0.7 * expected < (field(registry, "load") or 0) < 1.3 * expected, "the load is reported")
    driver.do("serve", RATE)
    until(lambda: field(registry, "load") == 1, "an idle member reports 1")
    assert registry.get("/v1/groups/web")["placement"] == "v2"


def test_the_share_of_the_largest_key_is_published(start, registry):
    driver = serving(start(registry), LONG_HOLD_MS)
    driver.do("serve", 10 * RATE, *SAMPLE[:2])
    until(
        lambda: 40 <= int((field(registry, "meta") or {}).get("largest-key-percent", 0)) <= 65,
        "one key has half of the load",
    )
    assert field(registry, "meta")["rebalancing-state"] == "hold"
    driver.do("serve", RATE)
    until(lambda: "largest-key-percent" not in field(registry, "meta"), "an idle member has no large key")


@pytest.mark.data_dirs
@pytest.mark.threads
def test_an_overloaded_member_gives_keys_away_until_the_mark_undoes_that(start, registry):
    put_idle_peers(registry)
    driver = serving(start(registry), SHORT_HOLD_MS)
    until(lambda: field(registry, "disabled_points"), "a disables points")
    registry.wait_for(r"member_rebalanced id='a'.* it gave away a load of [1-9]\d*, the largest part to '[bc]'")
    until(lambda: field(registry, "meta")["rebalancing-state"] == "active", "its hold ends")
    moved = {name: keys_of(registry, name) for name in ("a", "silent")}

    registry.regfast("rebalancing", "web", "off")
    assert registry.get("/v1/groups/web")["placement"] == "v2"
    assert moved["silent"] == keys_of(registry, "silent") and moved["a"] < keys_of(registry, "a")
    for rate, is_reached in (0, lambda load: load == 1), (RATE, lambda load: load > 1), (0, lambda load: load == 1):
        driver.do("serve", rate, *SAMPLE)
        until(lambda: is_reached(field(registry, "load")), "the reports go on")
    put(registry, "b")  # from now on, nobody else takes part
    put(registry, "c")
    registry.regfast("rebalancing", "web", "on")
    assert field(registry, "disabled_points") is None


def test_slow_start_works_in_a_group_with_exceptions(start, registry):
    put(registry, "b", disabled_points="2")
    joined(start(registry), slow_start=3600)
    until(lambda: field(registry, "weight") == 100, "it has a tenth of its weight")


def test_a_restart_keeps_the_disabled_points(start, registry):
    put(registry, "b")
    put(registry, "a", addr=CLOSED, instance=1, disabled_points="2c")
    assert registry.write("DELETE", "/v1/groups/web/members/a?instance=1").status == 200
    registry.await_state("web", "a", "left")
    serving(start(registry), LONG_HOLD_MS)
    until(lambda: field(registry, "load"), "it reports")
    assert field(registry, "disabled_points") == "2c"
    assert registry.get("/v1/groups/web/history")["changes"][0]["reason"] != "rebalanced"
