# SPDX-License-Identifier: MIT
"""What drain, members, doctor and the metrics say about a failing exclusive handover. The tests write the members' leases."""

import json
import re
import time

import pytest
from harness import until
from harness.terminal import Terminal, plain

PATH = "/v1/groups/web/members/holder"
STUCK = "oversized: an entry for 'other' is too large to be sent; make the entry smaller, or pin its key to this member"
LOST = "lost: 'other' has not received the keys"
INSTANCE = int(time.time() * 1000)


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-allow-leases")
    registry.write("PUT", "/v1/groups/web/members/other", {"addr": "other.test:80", "ttl": 3600})
    return registry


def publish(registry, status, instance=INSTANCE, **more):
    meta = {f"exclusive-{name}": value for name, value in ({"handover": status} | more).items()}
    assert (
        registry.write("PUT", PATH, {"addr": "holder.test:80", "ttl": 3600, "instance": instance, "meta": meta}).status
        == 200
    )


def delete(registry, query=""):
    assert registry.write("DELETE", f"{PATH}?instance={INSTANCE}{query}").status == 200


def start_drain(cluster, registry):
    publish(registry, "0.5")
    waiting = cluster.start(cluster.build.regfast, "-s", registry.addr, "drain", "web", "holder", "-wait", "1h")
    waiting.wait_for("has still to hand over")
    return waiting


@pytest.mark.data_dirs
@pytest.mark.parametrize(
    "end, text",
    [
        (lambda registry: publish(registry, "empty", problem=LOST), LOST),
        (lambda registry: delete(registry, "&reason=crashed"), "has failed"),
        (delete, "has left before"),
    ],
    ids=["lost", "crashed", "deleted"],
)
def test_a_drain_fails_at_once_after_a_loss_and_when_it_is_repeated(cluster, registry, end, text):
    waiting = start_drain(cluster, registry)
    end(registry)
    assert waiting.wait() == 1 and text in waiting.log()
    assert text in registry.regfast("drain", "web", "holder", "-wait", "1h", code=1).stderr


@pytest.mark.data_dirs
def test_a_drain_does_not_take_an_empty_replacement_for_success(cluster, registry):
    waiting = start_drain(cluster, registry)
    publish(registry, "joining", instance=INSTANCE + 1)
    assert waiting.wait() == 1 and "was replaced" in waiting.log()


@pytest.mark.data_dirs
@pytest.mark.full  # a restarted registry first waits for its members
def test_a_drain_fails_if_the_member_vanishes(cluster, registry):
    waiting = start_drain(cluster, registry)
    registry.kill()
    registry.again()
    assert waiting.wait() == 1 and "no longer listed" in waiting.log()


@pytest.mark.data_dirs
@pytest.mark.extended
def test_a_drain_names_a_problem_and_succeeds_after_its_repair(cluster, registry):
    waiting = start_drain(cluster, registry)
    publish(registry, "0.5", problem=STUCK)
    waiting.wait_for(STUCK)
    error = registry.regfast("drain", "web", "holder", "-wait", "2s", code=1).stderr.splitlines()[-1]
    assert STUCK in error and "regfast undrain" in error and "regfast pin" in error
    publish(registry, "empty")
    delete(registry)
    assert waiting.wait() == 0 and waiting.log().count(STUCK) == 1


def test_members_shows_the_whole_problem(cluster, registry):
    publish(registry, "0.5", problem=STUCK)
    assert STUCK in registry.regfast("members", "web").stdout
    shown = Terminal(cluster, cluster.build.regfast, "-s", registry.addr, "members", "web", columns=80).finish()
    assert f"HANDOVER PROBLEM holder {STUCK}" in " ".join(plain(shown).split())


def test_doctor_names_the_cause_and_the_way_out(registry):
    def findings(wait):
        output = until(lambda: registry.regfast("doctor", "-json", "-wait", wait, code=None).stdout)
        return [finding for finding in json.loads(output)["findings"] if finding["subject"] == "web"]

    for status, meta, check, way_out in (
        ("0.5", {"problem": STUCK}, "stuck_move", "undrain"),
        ("joining", {"problem": "novel: a new cause"}, "cannot_receive", "stop this member"),
        ("empty", {"problem": LOST}, "keys_lost", "restore"),
        ("0", {"secret": "none"}, "handover_secret", "three rolling restarts"),
    ):
        publish(registry, status, **meta)
        (finding,) = findings("100ms")  # it must last through a second round
        assert finding["check"] == check and way_out in finding["advice"]
        assert (
            "'holder'" in finding["problem"] and meta.get("problem", "without a handover secret") in finding["problem"]
        )
    publish(registry, "0")
    assert not findings("0")
    publish(registry, "0.5", problem=STUCK, secret="none")
    delete(registry)
    assert not findings("0")


KINDS = {"stuck_move": ("0.5", STUCK), "cannot_receive": ("joining", STUCK), "keys_lost": ("joining", LOST)}


def test_the_gauge_counts_the_problems_of_running_members(registry):
    def gauge():
        text = registry.metrics()
        return dict(re.findall(r'regfast_group_handover_problems{group="web",kind="(\w+)"} (\d+)', text))

    zeros = dict.fromkeys(KINDS, "0")
    assert gauge() == zeros
    for kind, (status, problem) in KINDS.items():
        publish(registry, status, problem=problem)
        until(lambda: gauge() == zeros | {kind: "1"}, kind)
    delete(registry)
    until(lambda: gauge() == zeros, "a member that has left does not count")


def test_lists_name_the_kind_of_a_problem(registry):
    for kind, (status, problem) in KINDS.items():
        publish(registry, status, problem=problem)
        group = registry.get("/v1/groups")["groups"][-1]
        assert {name: group[name] for name in KINDS if name in group} == {kind: 1}
        for listing in registry.get("/v1/groups/web"), json.loads(registry.regfast("members", "web", "-json").stdout):
            assert [member.get("handover_problem") for member in listing["members"]] == [kind, None]


def test_a_new_member_is_shown_as_joining_and_then_as_registered(registry):
    def state_and_reason():
        cells = registry.regfast("members", "web").stdout.splitlines()[0].split("\t")
        return cells[3], cells[6]

    on_trial = {"weight": 0, "healthy": False, "failure": "never_passed", "meta": {"exclusive-handover": "joining"}}
    registry.write("PUT", PATH, {"addr": "holder.test:80", "ttl": 3600, "instance": INSTANCE} | on_trial)
    assert state_and_reason() == ("joining", "joining")
    assert registry.get(PATH)["state"] == "draining"
    assert json.loads(registry.regfast("members", "web", "-json").stdout)["members"][0]["state"] == "draining"
    publish(registry, "0")
    assert state_and_reason() == ("alive", "registered")


@pytest.mark.data_dirs
def test_the_everyday_commands_show_a_stuck_move(registry):
    commands = [], ["groups"], ["history", "web"], ["explain", "web", "key"]
    publish(registry, "0.5")
    for command in commands:
        assert "handover" not in registry.regfast(*command).stderr
    publish(registry, "0.5", problem=STUCK)
    for command in commands:
        assert registry.regfast(*command).stderr.count(STUCK) == 1
    groups = json.loads(registry.regfast("groups", "-json").stdout)["groups"]
    assert [group.get("handover_problem") for group in groups] == [None, STUCK]
    assert "has only begun" in registry.regfast("drain", "web", "holder").stderr


def test_only_scripts_get_the_internal_labels(cluster, registry):
    publish(registry, "0", version="2")
    assert "exclusive-version=2" in registry.regfast("members", "web").stdout
    text = Terminal(cluster, cluster.build.regfast, "-s", registry.addr, "members", "web").finish()
    assert "holder" in text and "exclusive" not in text and "META" not in text
