# SPDX-License-Identifier: MIT
"""regfast history and explain -at."""

import datetime
import json
import random
import re
import signal
import time

import pytest
from harness import until
from harness.terminal import Terminal, plain
from operations import drain, explain, instant, put, text

KEYS = [f"key-{i}" for i in range(4)]


def rows(registry, *arguments):
    return [line.split("\t") for line in registry.regfast("history", *arguments).stdout.splitlines()]


@pytest.fixture
def registry(cluster):
    return cluster.registry("-allow-leases", "-data-dir", cluster.memory_dir())


def test_each_change_has_its_time_and_reason(registry):
    start = text(instant())
    assert put(registry, "other") == 200
    for fields in (
        {},
        {},
        {"meta": {"rack": "a"}},
        {"weight": 5},
        {"weight": 5, "healthy": False, "output": "disk full"},
        {"weight": 5},
    ):
        assert put(registry, "a", **fields) == 200
    assert drain(registry, "a", {"reason": "new disk"})[0] == drain(registry, "a", method="DELETE")[0] == 200
    assert put(registry, "a", weight=0) == registry.request("DELETE", "/v1/groups/web/members/a").status == 200
    assert put(registry, "a", addr="10.0.0.2:80", ttl=1) == 200
    registry.await_state("web", "a", "failed")
    registry.service("web", "g", "10.0.0.3:80").kill()
    registry.await_state("web", "g", "failed")
    assert [row[2:] for row in rows(registry, "web", "a")] == [
        ["a.test:80", "alive", "yes", "registered"],
        ["a.test:80", "alive", "yes", "updated: weight 1000 to 5"],
        ["a.test:80", "alive", "no", "check_failed: disk full"],
        ["a.test:80", "alive", "yes", "recovered"],
        ["a.test:80", "draining", "no", "drained: new disk"],
        ["a.test:80", "alive", "yes", "undrained"],
        ["a.test:80", "draining", "no", "draining"],
        ["a.test:80", "left", "no", "stopped"],
        ["10.0.0.2:80", "alive", "yes", "registered"],
        ["10.0.0.2:80", "failed", "no", "expired"],
    ]
    assert [row[1::4] for row in rows(registry, "web", "-limit", "2")] == [["g", "registered"], ["g", "crashed"]]
    times = [start, *(row[0] for row in rows(registry, "web")), text(instant())]
    assert times == sorted(times)
    assert len(json.loads(registry.regfast("history", "web", "-json").stdout)["changes"]) == 13


def test_reasons_stay_readable_in_80_columns(cluster, registry):
    def shown(command):
        return plain(
            Terminal(cluster, cluster.build.regfast, "-s", registry.addr, command, "web", columns=80).finish()
        ).splitlines()

    assert put(registry, "a") == put(registry, "b", healthy=False, output="no response within 2500 ms") == 200
    assert re.fullmatch(r"b .* unhealthy +no +no respo.*… .*", shown("members")[1])
    lines = shown("history")
    assert (
        lines[0].split() == ["TIME", "MEMBER", "IN", "RING", "REASON"]
        and "" not in lines
        and max(map(len, lines)) <= 80
    )
    assert re.search(r" b +no +check_failed: no response within", lines[2])


def test_mistakes_are_named(cluster):
    registry = cluster.registry("-allow-leases", warm=True)
    assert put(registry, "a") == 200
    assert "did you mean 'web'?" in registry.regfast("history", "wep", code=3).stderr
    assert "has no member 'b'" in registry.regfast("history", "web", "b", code=3).stderr
    assert registry.get("/v1/groups/web/history?limit=1001")["message"] == "limit '1001': allowed 1..1000"
    assert registry.get("/v1/groups//history")["code"] == "invalid_argument"
    for moment in "yesterday", "25:00", "2026-02-30 10:00", "2026-03-01", "10:00 x", "10", "":
        assert "expected a time such as" in explain(registry, "k", moment, code=2).stderr or not moment
    assert "in the future" in explain(registry, "k", instant() + datetime.timedelta(hours=1), code=2).stderr
    assert "only since 20" in explain(registry, "k", "1h", code=4).stderr


def test_times_may_be_local_or_relative(registry):
    assert put(registry, "a") == 200
    moment = instant()
    assert put(registry, "b") == drain(registry, "a")[0] == 200
    local = moment.astimezone(datetime.timezone(datetime.timedelta(hours=-11, minutes=-30)))
    for spelling in (local.isoformat(), local.strftime("%F %T.%f"), local.strftime("%T.%f"), moment.strftime("%T.%fZ")):
        assert (
            explain(registry, "k", spelling, env={"TZ": "XXX+11:30"}).stdout
            == f"k -> a (a.test:80) at {text(moment)}\n"
        )
    time.sleep(0.01)
    assert explain(registry, "k", "5ms").stdout.startswith("k -> b ")


@pytest.mark.parametrize("placements", [[None], ["ketama"], [None, "nginx", "haproxy"]])
def test_explain_at_repeats_the_answers_of_the_past_after_a_restart(registry, placements):
    choose = random.Random(1).choice
    answers = []
    for _ in range(30):
        name = choose("abcde")
        fields = {
            "weight": choose([1, 2, 3, 0]),
            "healthy": choose([True, True, False]),
            "placement": choose(placements),
            "instance": len(answers) + 1,
            "addr": f"10.0.{choose([1, 2])}.{ord(name)}:80",
        }
        choose(
            [lambda: put(registry, name, **fields)] * 4
            + [lambda: drain(registry, name), lambda: drain(registry, name, method="DELETE")]
        )()
        key = choose(KEYS)
        answers.append((instant(), key, registry.get(f"/v1/match/web/{key}")))
    assert len({answer.get("id") for _, _, answer in answers}) > 2
    before = rows(registry, "web")
    registry.stop()
    registry = registry.again()
    assert [row for row in rows(registry, "web") if row[1] != "-"][: len(before)] == [
        row for row in before if row[1] != "-"
    ]
    until(lambda: registry.request("GET", "/v1/groups/web").status == 200)
    for moment, key, answer in answers:
        if "id" in answer:
            assert (
                explain(registry, key, moment).stdout
                == f"{key} -> {answer['id']} ({answer['addr']}) at {text(moment)}\n"
            )
        else:
            assert "had no member in its ring" in explain(registry, key, moment, code=3).stderr


def test_a_history_with_a_hole_gives_no_owner(cluster, registry):
    assert put(registry, "a") == put(registry, "b") == 200
    moment = instant()
    registry.stop()
    (cluster.dir / "data/registry.snapshot").unlink()
    registry = registry.again()
    until(lambda: put(registry, "c") == 200)
    later = instant()
    assert "registry_restarted" in [row[5] for row in rows(registry, "web")]
    assert "has lost changes of group 'web'" in explain(registry, "k", moment, code=4).stderr
    assert explain(registry, "k", later).stdout.startswith("k -> c ")


def test_a_registry_that_was_paused_refers_to_another(cluster):
    paused, other, _ = cluster.registries(3, "-allow-leases")
    until(lambda: all(each.request("GET", "/readyz").status == 200 for each in (paused, other)))
    until(lambda: put(other, "a") == 200 and paused.alive("web") == {"a"})
    paused.send_signal(signal.SIGSTOP)
    until(lambda: put(other, "b") == 200 and drain(other, "a")[0] == 200)
    moment = instant()
    time.sleep(3)  # the shortest gap
    paused.send_signal(signal.SIGCONT)
    paused.await_state("web", "a", "draining")
    done = explain(paused, "k", moment)
    assert done.stdout.startswith("k -> a ") and "was down or cut off at that time" in done.stderr
    assert any(row[5].startswith("gap: ") for row in rows(paused, "web"))
    done = cluster.regfast("-s", f"{paused.addr},{other.addr}", "explain", "web", "k", "-at", text(moment), "-json")
    assert json.loads(done.stdout)["owner"] == {"id": "b", "addr": "b.test:80"}


def test_the_history_and_its_file_are_bounded(cluster, registry):
    assert put(registry, "a", "quiet") == 200
    start = instant()
    for weight in range(1, 1201):
        assert (
            put(registry, "a", weight=weight, hash_key="x" * 255, addr="y" * 60 + ".test:80", placement="nginx") == 200
        )
    registry.stop()
    file = cluster.dir / "data/history.log"
    with file.open("ab") as damaged:  # as after a power failure
        damaged.write(b"\x40\0\0\0half a message")
    registry = registry.again()
    assert "load_failed" not in registry.log()
    changes = registry.get("/v1/groups/web/history?limit=1000")["changes"]
    assert [change["after"]["weight"] for change in changes] == list(range(1200, 200, -1))
    assert [row[1] for row in rows(registry, "quiet") if row[1] != "-"] == ["a"]
    assert "only since " + changes[-1]["time"] in explain(registry, "k", start, code=4).stderr
    until(lambda: file.stat().st_size < 1000 * 800, "the file is compacted")


def test_a_restart_of_the_registry_replaces_no_member(registry):
    assert put(registry, "a") == put(registry, "b") == put(registry, "c", instance=1) == drain(registry, "b")[0] == 200
    registry.stop()
    registry = registry.again()
    assert put(registry, "a") == put(registry, "b") == put(registry, "c", instance=2) == 200
    assert [row[1] for row in rows(registry, "web") if row[5] == "replaced"] == ["c"]
