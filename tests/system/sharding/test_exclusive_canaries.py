# SPDX-License-Identifier: MIT
"""A newcomer that cannot receive keys, or receives them slowly, costs the group nothing."""

import contextlib
import time

import pytest
from harness import until
from harness.counters import LANGUAGES, LIMIT, assert_each_write_counts, assert_no_loss, language_id, status

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended, pytest.mark.timeout(3600)]
full = pytest.mark.full

# The languages of the holders and of the newcomer. One side is in Go, because that program has the faults.
PAIRS = [
    pytest.param("go", "go", id="lang_go"),
    *(pytest.param(language, "go", id=f"lang_{language}-holder", marks=full) for language in LANGUAGES[1:]),
    *(pytest.param("go", language, id=f"lang_{language}-newcomer", marks=full) for language in LANGUAGES[1:]),
]
# The environment of the side in Go, and the causes that the canary may name.
FAULTS = {
    "format": ({"FORMAT": "#"}, {"install"}),
    "secret": ({"HANDOVER_SECRET": "another secret, as long"}, {"denied"}),
    "path": ({"NO_ENDPOINT": 1}, {"unanswered", "unreachable"}),
    "firewall": ({}, {"unanswered", "unreachable"}),
}


def readiness_during(seconds, *members):
    """The set of statuses with which the members answer GET /ready."""
    statuses, end = set(), time.monotonic() + seconds
    while time.monotonic() < end:
        statuses |= {status(member, "GET", "/ready") for member in members}
        time.sleep(0.2)
    return statuses


def await_ready(*members):
    until(lambda: all(status(member, "GET", "/ready") == 200 for member in members), "the members are ready")


def assert_canary_is_harmless(counters, holders, canary, causes):
    until(lambda: counters.listing(canary), "the canary is listed")
    readiness = readiness_during(2.5 * LIMIT, canary)
    listing = counters.listing(canary)
    canary.terminate()
    code = canary.wait()
    counters.await_rest(*holders)
    assert_each_write_counts(counters.finish())
    assert readiness - {None} == {503}  # a member may register before it listens
    assert (listing["meta"]["exclusive-handover"], listing["health"], code) == ("joining", "unhealthy", 0)
    cause, sentence = listing["meta"]["exclusive-problem"].split(": ", 1)
    assert cause in causes and cause in canary.log()
    assert any(holder.id in sentence or holder.addr in sentence for holder in holders), sentence


@pytest.mark.parametrize(
    "fault", ["format", "secret", pytest.param("path", marks=full), pytest.param("firewall", marks=full)]
)
@pytest.mark.parametrize("old, new", PAIRS)
def test_a_bad_canary(new_group, old, new, fault):
    env, causes = FAULTS[fault]
    old_env, new_env = ({}, env) if new == "go" else (env, {})
    counters = new_group(has_hosts=True)
    holders = counters.start_under_load(1 if "NO_ENDPOINT" in old_env else 2, language=old, **old_env)
    host = counters.cluster.host()
    with (
        counters.cut_between([host], [holder.host for holder in holders])
        if fault == "firewall"
        else contextlib.nullcontext()
    ):
        assert_canary_is_harmless(counters, holders, counters.launch("canary", new, host, **new_env), causes)


@full
def test_a_canary_that_panics(new_group):
    counters = new_group()
    holders = counters.start_under_load(2)
    assert_canary_is_harmless(counters, holders, counters.launch("canary", INSTALL_CRASH="panic"), {"install"})


def test_a_crash_loop(new_group):
    counters = new_group()
    holders = counters.start_under_load(3)
    for number in range(5):
        assert counters.launch(f"canary-{number}", INSTALL_CRASH="exit").wait() == 3
    counters.await_rest(*holders)
    assert_each_write_counts(counters.finish())


@full
@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_the_repair_of_a_firewall(new_group, language):
    counters = new_group(has_hosts=True, languages=[language])
    holders = counters.start_under_load(2)
    host = counters.cluster.host()
    with counters.cut_between([host], [holder.host for holder in holders]):
        late = counters.launch("late", host=host)
        until(lambda: counters.listing(late), "it is listed")
        time.sleep(2 * LIMIT)
    counters.await_rest(*holders, late)
    assert_each_write_counts(counters.finish())
    await_ready(late)
    until(lambda: "exclusive-problem" not in counters.listing(late)["meta"], "the problem is withdrawn")


def join_over_a_slow_link(counters, old, new):
    (founder,) = counters.start("founder", EXTRA_COUNTERS=120_000)  # a third of their 8 MB needs 11 s on the link
    holders = counters.start("a", "b", language=old)
    counters.await_rest(founder, *holders)
    counters.stop(founder)
    counters.send()
    host = counters.cluster.slow_host("2mbit")
    (slow,) = counters.start("slow", language=new, host=host)
    counters.await_rest(*holders, slow)
    assert_no_loss(counters.finish())
    await_ready(slow)
    received = int(host.run("grep", "eth0", "/proc/net/dev").stdout.split()[1])
    assert received * 8 / 2e6 > 1.5 * LIMIT, "the state is too small for this test"


@full
@pytest.mark.parametrize("old, new", PAIRS)
def test_a_slow_link(new_group, old, new):
    join_over_a_slow_link(new_group(has_hosts=True), old, new)


@full
@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_readiness_outlasts_an_outage(new_group, language):
    counters = new_group(languages=[language])
    members = counters.start_under_load(2)
    await_ready(*members)
    with counters.outage():
        assert readiness_during(35, *members) == {200}  # longer than the TTL
    assert readiness_during(2 * LIMIT, *members) == {200}
    assert_each_write_counts(counters.finish())
