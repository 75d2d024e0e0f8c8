# SPDX-License-Identifier: MIT
"""The program `regfast` against real registries: what it reports, and what then happens."""

import collections
import json
import re
import signal
import socket
import time

import pytest
from harness import TIMEOUT_S, refuses, until

LOCAL = ("-profile", "local")


def register(registry, number, weight):
    return registry.service("web", f"web-{number}", f"10.0.0.{number}:80", "-weight", weight, *LOCAL)


def ask(registry, *arguments, code=0):
    return json.loads(registry.regfast(*arguments, "-json", code=code).stdout)


@pytest.mark.parametrize("placement, engine_option", [("v2", "epoll"), ("crc32", "uring")])
def test_what_if_and_explain_predict_what_moves(cluster, placement, engine_option):
    def owners():
        output = registry.regfast("match", "web", "-", input="".join(f"{key}\n" for key in range(1, 2001))).stdout
        return dict(line.split("\t")[:2] for line in output.splitlines())

    registry = cluster.registry("-placement", placement, "-io", engine_option, *LOCAL)
    services = {f"web-{n}": register(registry, n, weight) for n, weight in enumerate((300, 100, 200, 50), 1)}
    registry.await_alive(*services, group="web")
    before = owners()
    plan = ask(registry, "what-if", "web", "-remove", "web-3")
    explained = ask(registry, "explain", "web", 17)
    services["web-3"].send_signal(signal.SIGTERM)
    registry.await_state("web", "web-3", "left")
    after = owners()

    assert plan["placement"] == placement
    predicted = {(move["from"], move["to"]): move["share"] for move in plan["moves"]}
    moved = collections.Counter((before[key], after[key]) for key in before if before[key] != after[key])
    assert set(moved) <= set(predicted)
    for pair, share in predicted.items():
        assert abs(moved[pair] / len(before) - share) < 0.07  # six standard deviations
    assert before["17"] == explained["owners"][0]["id"]
    assert after["17"] == (explained["takes_over"]["id"] if before["17"] == "web-3" else before["17"])


def test_explain_fails_if_the_registry_disagrees_with_its_ring(build, cluster):
    addr = "127.0.0.1:" + cluster.start(build.dir / "tests/lying_registry").wait_for(r"port=(\d+)\n")[1]
    codes = set()
    for key in range(1, 21):  # it gives every key to "one"
        result = cluster.regfast("-s", addr, "explain", "web", key, "-verbose", code=None)
        codes.add(result.returncode)
        assert re.search(f"(?m)^{key} -> (one|two) ", result.stdout)
        if result.returncode == 0:
            assert "\nowner    one " in result.stdout
        else:
            assert result.stderr == (
                f"regfast: {addr} assigns key '{key}' to 'one' at 10.0.0.1:80, "
                "but its member list assigns it to 'two' at 10.0.0.2:80\n"
            )
    assert codes == {0, 1}
    assert (
        "agrees" in json.loads(cluster.regfast("-s", addr, "explain", "web", 1, "-json", code=None).stdout)["registry"]
    )


def start_pair(cluster, *options_of_b):
    """Registries a and b, on both engines where both are available."""
    a = cluster.registry(*LOCAL, "-io", "epoll", "-addr", f"{cluster.ip}:0", name="a")
    b = cluster.registry(*LOCAL, *options_of_b, name="b", join=a)
    a.await_alive("a", "b")
    b.await_alive("a", "b")
    until(lambda: all(each.get("/v1/status")["cluster_state"] == "current" for each in (a, b)), "both are current")
    return a, b


def test_agreement_succeeds_if_all_agree(cluster):
    _, b = start_pair(cluster)
    register(b, 1, 10)
    result = b.regfast("doctor", "-agreement", "-wait", "50s")
    assert (result.stdout.count("agrees\n"), result.stderr) == (2, "")
    report = ask(b, "doctor", "-agreement", "-wait", "50s")
    assert report["equal"] and (report["agree"], report["differ"], report["unavailable"]) == (2, 0, 0)
    assert [row["id"] for row in report["registries"]] == ["a", "b"] and report["differences"] == []
    assert report["registries"][0]["digest"] == report["registries"][1]["digest"]
    assert all(row["placement"] == "v2" and row["version"] > 0 for row in report["registries"])


def test_agreement_asks_a_named_registry_that_the_others_do_not_list(cluster):
    a, _ = start_pair(cluster)
    apart = cluster.registry(*LOCAL, name="c")
    until(
        lambda: re.search(
            "(?m)^c .* differs$",
            cluster.regfast("-s", f"{a.addr},{apart.addr}", "doctor", "-agreement", "-wait", 0, code=1).stdout,
        )
    )


def test_agreement_names_a_registry_that_does_not_answer(cluster):
    def unavailable(*options):  # while updates are in flight, the exit code may be another one
        return until(
            lambda: (
                (result := a.regfast("doctor", "-agreement", "-wait", 0, *options, code=None)).returncode == 4
                and result
            )
        )

    a, b = start_pair(cluster)
    c = cluster.registry(*LOCAL, "-addr", f"{cluster.ip}:0", name="c", join=b)
    a.await_alive("a", "b", "c")
    c.kill()
    result = unavailable()
    assert re.search("(?m)^regfast: doctor: 1 of 3 registries do not answer: 'c': .*Connection refused", result.stderr)
    assert re.search("(?m)^c .* no answer$", result.stdout)
    report = json.loads(unavailable("-json").stdout)
    assert (report["equal"], report["unavailable"], report["registries"][2]["verdict"]) == (False, 1, "no answer")
    assert "Connection refused" in report["registries"][2]["error"]
    cluster.regfast("-s", "127.0.0.1:1", "doctor", "-agreement", "-wait", 0, code=4)


def test_agreement_names_a_registry_with_another_placement(cluster):
    a, _ = start_pair(cluster, "-placement", "crc32")
    result = a.regfast("doctor", "-agreement", "-wait", 0, code=1)
    assert "regfast: doctor: 1 of 2 registries differ from the majority" in result.stderr
    assert re.search("(?m)^b .* crc32 .* differs$", result.stdout)


def test_agreement_names_the_group_that_differs(cluster):
    c = cluster.registry(*LOCAL, name="c")  # a cluster of its own; a and b know it only by a stand-in
    register(c, 1, 10)
    a, b = start_pair(cluster)
    b.service("registry-group", "c", c.addr, "-weight", 1000, *LOCAL)
    register(b, 2, 10)
    for registry in (a, b):
        registry.await_alive("a", "b", "c")
        registry.await_alive("web-2", group="web")
    report = ask(b, "doctor", "-agreement", "-wait", 0, code=1)
    assert report["differ"] == 1 and [row["verdict"] for row in report["registries"]] == ["agrees", "agrees", "differs"]
    assert [(row["registry"], row["group"]) for row in report["differences"]] == [("c", "registry-group"), ("c", "web")]
    assert report["differences"][0]["digest"] != report["differences"][0]["majority_digest"]
    assert re.search(
        "(?m)^c +web +[0-9a-f]{16}  [0-9a-f]{16}$", b.regfast("doctor", "-agreement", "-wait", 0, code=1).stdout
    )


@pytest.mark.parametrize("key", [None, "pUqJrVyVRj5jsiYEkM/tFQ=="], ids=["plain", "encrypted"])
def test_recognizes_a_gossip_address(cluster, key):
    options = cluster.keyring(key) if key else ()
    gossip = cluster.registry(*options).gossip
    assert (
        cluster.regfast("-s", gossip, "members", "web", code=4).stderr
        == f"regfast: {gossip} is a gossip address; clients use port 9800, or the port of the registry's -addr\n"
    )


def watch(cluster, addr, *options):
    return cluster.start(cluster.build.regfast, "-s", addr, "watch", "web", *options)


def await_line(watcher, change, number, weight, state):
    health = r"healthy\tyes" if state == "alive" else r"-\tno"
    reason = {"alive": "registered", "left": "stopped", "failed": "crashed"}[state]
    watcher.wait_for(
        rf"(?m)^\S+\t({change})\tweb-{number}\t10.0.0.{number}:80\t{weight}\t{state}\t{health}\t{reason}\t-$"
    )


@pytest.mark.threads
def test_watch_prints_a_line_for_each_change(cluster):
    registry = cluster.registry(*LOCAL, warm=True)
    watcher = watch(cluster, registry.addr)
    service = register(registry, 1, 10)
    await_line(watcher, "present|new", 1, 10, "alive")
    service.send_signal(signal.SIGTERM)
    await_line(watcher, "changed", 1, 0, "left")
    register(registry, 3, 30)
    service = register(registry, 2, 20)
    await_line(watcher, "new", 2, 20, "alive")
    await_line(watcher, "new", 3, 30, "alive")
    service.kill()
    await_line(watcher, "changed", 2, 20, "failed")
    watcher.stop(signal.SIGINT)
    assert all(re.match(r"\d{4}-\d\d-\d\dT[0-9:]{8}\.\d{3}Z\t", line) for line in watcher.output().splitlines())
    assert watcher.log() == ""

    watcher = watch(cluster, registry.addr)
    await_line(watcher, "present", 1, 0, "left")
    await_line(watcher, "present", 2, 20, "failed")
    watcher.stop()


def test_watch_reports_that_the_last_member_has_failed(cluster):
    registry = cluster.registry(*LOCAL)
    watcher = watch(cluster, registry.addr)
    service = register(registry, 1, 10)
    await_line(watcher, "present|new", 1, 10, "alive")
    service.kill()
    await_line(watcher, "changed", 1, 10, "failed")
    watcher.stop()


def test_watch_keeps_the_members_that_a_new_registry_does_not_know(cluster):
    registry = cluster.registry(*LOCAL, "-addr", cluster.ip)
    watcher = watch(cluster, registry.addr)
    service = register(registry, 1, 10)
    await_line(watcher, "present|new", 1, 10, "alive")
    registry.kill()
    service.kill()
    registry = cluster.registry(*LOCAL, "-addr", cluster.ip)
    watcher.wait_for("regfast: watch 'web': refused: the registry lacks known members; keeping the previous list")
    register(registry, 1, 10)
    register(registry, 2, 20)
    await_line(watcher, "new", 2, 20, "alive")
    assert watcher.log().count("refused: the registry") == 1
    watcher.stop()


@pytest.mark.threads
def test_watch_goes_on_over_restarts_of_registries(cluster):
    a, b = start_pair(cluster)
    watcher = watch(cluster, f"{a.addr},{b.addr}", "-json")
    register(b, 1, 10)
    watcher.wait_for('"change":"(present|new)".*"id":"web-1"')
    a.kill()
    register(b, 2, 20)
    watcher.wait_for(f'"server":"{b.addr}".*"id":"web-2"')
    a2 = cluster.registry(*LOCAL, "-addr", a.addr, join=b)
    a2.await_alive("web-1", "web-2", group="web")
    b.kill()
    register(a2, 3, 30)
    watcher.wait_for(f'"server":"{a.addr}".*"id":"web-3"')
    watcher.stop()
    changes = [line for line in map(json.loads, watcher.output().splitlines()) if "member" in line]
    assert [line["member"]["id"] for line in changes] == ["web-1", "web-2", "web-3"]
    assert all(line["group"] == "web" and line["version"] > 0 and line["was"] is None for line in changes)


def test_watch_waits_for_a_registry(cluster):
    addr = f"{cluster.ip}:9800"
    watcher = watch(cluster, addr, "-timeout", "500ms")
    watcher.wait_for(f"regfast: watch 'web': stale: .*{addr}: cannot connect: Connection refused")
    registry = cluster.registry(*LOCAL, "-addr", addr)
    watcher.wait_for(f"regfast: watch 'web': live: {addr}")
    register(registry, 1, 10)
    await_line(watcher, "new", 1, 10, "alive")
    watcher.stop()
    assert watcher.log().count("\n") == 2


def test_waits_while_the_backlog_of_the_admin_socket_is_full(build, cluster):
    path = str(cluster.dir / "admin")
    with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as first:
        listener.settimeout(TIMEOUT_S)
        listener.bind(path)
        listener.listen(0)
        first.connect(path)  # Linux queues one more than the backlog
        refuses(4, "no reply within 300 ms", build.regfast, "-admin", path, "-timeout", "300ms", "force-leave", "x")
        waiting = cluster.start(build.regfast, "-admin", path, "-timeout", "60s", "force-leave", "x")
        time.sleep(0.3)
        listener.accept()[0].close()
        with listener.accept()[0] as client, client.makefile() as requests:
            assert requests.readline() == "POST /v1/admin/force-leave HTTP/1.1\n"
            client.sendall(b'HTTP/1.1 200 OK\r\nContent-Length: 27\r\n\r\n{"name":"x","state":"left"}')
            assert waiting.wait() == 0


def test_register_leaves_while_nobody_reads_its_output(cluster):
    registry = cluster.registry(*LOCAL)
    pipe = cluster.full_pipe()
    service = cluster.service(registry.gossip, "web", "web-1", "10.0.0.1:80", *LOCAL, stdout=pipe, stderr=pipe)
    registry.await_state("web", "web-1", "alive")
    time.sleep(0.3)  # it checks ten times a second whether it has joined
    service.stop()
    registry.await_state("web", "web-1", "left")


def test_terminal_controls_in_names_are_escaped(cluster):
    name = "web\u009b2J\u202egnp"  # a control sequence introducer and a right-to-left override
    registry = cluster.registry(*LOCAL)
    service = registry.service(name, "a", f"{name}:80")
    assert r"web\xc2\x9b2J\xe2\x80\xaegnp" in registry.regfast("groups").stdout
    for command in (
        "groups",
        f"members {name}",
        f"match {name} k",
        f"match nope{name} k",
        f"explain {name} k",
        f"explain {name} k -verbose",
        f"what-if {name} -remove a",
        f"owners {name} k 1",
        "doctor -agreement",
    ):
        for form in ((), ("-json",)):
            result = registry.regfast(*command.split(" "), *form, code=None)
            assert (result.stdout + result.stderr).isascii(), result
    service.wait_for("(?m)^joined")
    assert (registry.log() + service.output()).isascii()
