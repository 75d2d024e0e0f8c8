# SPDX-License-Identifier: MIT
"""Lists of large clusters: problems first, filters, and no growth with the members that have departed."""

import json
import re

import pytest
from harness import NO_PROBES, announce, until
from harness.gossip import depart
from harness.lists import delete_all, fleet, put, write_all
from harness.terminal import Terminal, plain

LISTED = 20  # of the members that failed, and of those that left


def rows(registry, *arguments):
    return [line.split("\t") for line in registry.regfast(*arguments).stdout.splitlines()]


def names(registry, *arguments):
    return [row[0] for row in rows(registry, *arguments)]


def ids(reply):
    return [member["id"] for member in reply["members"]]


def terminal(registry, *arguments):
    return Terminal(registry.cluster, registry.cluster.build.regfast, "-s", registry.addr, *arguments)


def screen(registry, *arguments):
    return [" ".join(line.split()) for line in plain(terminal(registry, *arguments).finish()).splitlines()]


class TestDeparted:
    @pytest.mark.parametrize("source", ["lease", "gossip"])
    def test_lists_do_not_grow_with_churn(self, cluster, source):
        registry = cluster.registry("-allow-leases", *NO_PROBES)
        pods = [f"pod-{i}" for i in range(1000)]
        if source == "lease":
            write_all(registry, [put("web", pod) for pod in pods + ["web-1"]])
            delete_all(registry, "web", pods)
        else:
            announce(registry, [("web", pod, "10.0.0.1:80") for pod in pods + ["web-1"]])
            until(lambda: depart(registry, registry.alive("web") - {"web-1"}) or registry.alive("web") == {"web-1"})
        until(lambda: list(registry.states("web").values()).count("left") == len(pods), "all pods have left")
        omitted = {"failed": 0, "left": len(pods) - LISTED}

        reply = registry.request("GET", "/v1/groups/web")
        assert len(reply.body) < 6000
        listed = json.loads(reply.body)
        assert len(ids(listed)) == LISTED + 1 and ids(listed) == sorted(ids(listed)) and listed["omitted"] == omitted
        times = {name: member["since"] for name, member in registry.members("web").items() if name != "web-1"}
        assert sorted(times[name] for name in ids(listed)[:-1]) == sorted(times.values())[-LISTED:]

        printed = registry.regfast("members", "web")
        assert len(printed.stdout.splitlines()) == LISTED + 1 and printed.stdout.startswith("web-1\t")
        assert [row[7] for row in rows(registry, "members", "web")[1:]] == sorted(times.values(), reverse=True)[:LISTED]
        assert "regfast: not shown: 980 left; -all shows them\n" in printed.stderr
        assert json.loads(registry.regfast("members", "web", "-json").stdout)["omitted"] == omitted
        assert names(registry).count("web") == LISTED + 1
        assert len(names(registry, "members", "web", "-all")) == len(pods) + 1
        watch = terminal(registry, "watch", "web")
        watch.wait_for("Not shown: 980 left")
        assert watch.read().count("present") == LISTED + 1

        # Replicas get every member, and the legacy API only owners.
        assert len(registry.get("/v1/groups/web?delta=true")["members"]) == len(pods) + 1
        assert [service["id"] for service in registry.get("/members?group=web")["data"]["services"]] == ["web-1"]

    def test_planned_stops_do_not_hide_failures(self, cluster):
        registry = cluster.registry("-allow-leases")
        pods = [f"pod-{i}" for i in range(30)]
        write_all(
            registry,
            [put("web", pod) for pod in pods]
            + [put("web", f"lost-{i}", ttl=1, meta={"zone": str(i)}) for i in range(25)],
        )
        registry.await_alive(*pods, group="web")
        delete_all(registry, "web", pods)
        assert registry.get("/v1/groups/web")["omitted"] == {"failed": 5, "left": 10}
        assert [row[3] for row in rows(registry, "members", "web")] == ["failed"] * LISTED + ["left"] * LISTED
        for i in 0, 24:  # the limit applies to those that match
            assert ids(registry.get(f"/v1/groups/web?meta=zone={i}")) == [f"lost-{i}"]
            assert names(registry, "members", "web", "-meta", f"zone={i}") == [f"lost-{i}"]
        assert re.fullmatch(r"web 0 0 25 v2 expired \d+[sm]", screen(registry, "groups")[1])


class TestFleet:
    @pytest.fixture(scope="class")
    def registry(self, module_cluster):
        registry = module_cluster.registry("-allow-leases", "-data-dir", module_cluster.memory_dir())
        registry.unhealthy = fleet(registry)
        assert registry.request("PUT", "/v1/groups/web/members/web-50/drain", {"reason": "new disk"}).status == 200
        write_all(registry, [put("web", "web-60", weight=0)])
        return registry

    def test_unhealthy_members_come_first(self, registry):
        first = [*registry.unhealthy, "web-50", "web-60"]
        assert names(registry, "members", "web") == first + [
            f"web-{i}" for i in range(1, 1001) if f"web-{i}" not in first
        ]
        shown = screen(registry, "members", "web")
        assert re.fullmatch(
            r"web-17 \S+ 10 alive unhealthy no check_failed: connection refused \d+[sm] lease rack=17,zone=eu-2",
            shown[1],
        )
        assert len(shown) == 33 and shown[-2:] == [
            "In total: 7 unhealthy, 2 draining, 991 alive.",
            "Not shown: 971 alive; -all shows them.",
        ]
        assert len(screen(registry, "members", "web", "-all")) == 1001
        listed = ids(json.loads(registry.regfast("members", "web", "-json").stdout))
        assert listed == ids(registry.get("/v1/groups/web")) == sorted(f"web-{i}" for i in range(1, 1001))

    def test_unhealthy_groups_come_first(self, registry):
        groups = rows(registry, "groups")
        assert [row[0] for row in groups] == [
            "web",
            "auth",
            "cache",
            "db",
            "registry-group",
            *(f"shard-{i}" for i in range(1, 47)),
        ]
        assert (
            groups[0][6:8] == ["7", "0"]
            and groups[0][8].startswith("check_failed: ")
            and groups[1][6:] == ["0", "0", "-", "-"]
        )
        assert re.fullmatch(r"web 991 7 0 v2 check_failed: .* \d+[sm]", screen(registry, "groups")[1])
        overview = screen(registry)
        assert overview[1].startswith("web web-17 ") and len(overview) == 13
        assert overview[-1] == "Not shown: 1090 alive; -all shows them."

    @pytest.mark.parametrize(
        "filters, expected",
        [
            (["state=unhealthy"], [17, 204, 333, 512, 640, 871, 998]),
            (["state=drained"], [50]),
            (["state=draining,failed"], [50, 60]),
            (["state=left", "state=drained"], [50]),
            (["state=unhealthy", "meta=zone=eu-0"], [204, 333]),
            (["state=healthy", "meta=zone=eu-0", "meta=rack=4"], [i for i in range(24, 1000, 60) if i != 204]),
            (["meta=zone=eu"], []),
            (["meta=zon=eu-0"], []),
        ],
    )
    def test_filters(self, registry, filters, expected):
        expected = [f"web-{i}" for i in expected]
        query, options = "&".join(filters), ["-" + text for text in filters]
        assert ids(registry.get(f"/v1/groups/web?{query}")) == sorted(expected)
        assert names(registry, "members", "web", *options) == expected
        assert [row[1] for row in rows(registry, *options)] == expected
        groups = ["web"] if expected else []
        assert [group["name"] for group in registry.get(f"/v1/groups?{query}")["groups"]] == groups
        assert names(registry, "groups", *options) == groups

    def test_a_wrong_filter_is_refused(self, registry):
        for text, message in [
            ("state=up", "state 'up': expected alive, leaving"),
            ("state=left,", "state '': expected"),
            ("meta=zone", "meta 'zone': expected KEY=VALUE"),
        ]:
            for path in "/v1/groups", "/v1/groups/web":
                reply = registry.request("GET", f"{path}?{text}")
                assert reply.status == 400 and message in json.loads(reply.body)["message"]
            assert message in registry.regfast("members", "web", "-" + text, code=2).stderr
        assert "given twice" in registry.get("/v1/groups/web?meta=a=1&meta=a=2")["message"]
        assert "allowed 256" in registry.get("/v1/groups/web?" + "&".join(f"meta={i}=" for i in range(300)))["message"]
        assert "do not apply to a delta" in registry.get("/v1/groups/web?state=left&delta=true")["message"]
        assert (
            registry.request("GET", "/v1/groups/web?state=left", headers={"Accept": "text/event-stream"}).status == 400
        )

    def test_explain_and_what_if_print_their_answer(self, registry):
        explained = registry.get("/v1/explain/web/alice")
        lines = screen(registry, "explain", "web", "alice")
        assert {line.split()[0] for line in lines[3:-1]} == {explained["owner"]["id"], explained["next"]["id"]}
        assert lines[-1] == "989 more in the ring; -all shows them"
        assert [line.split()[0] for line in screen(registry, "explain", "web", "alice", "-all")[3:]] == names(
            registry, "members", "web"
        )[9:]
        lines = screen(registry, "what-if", "web", "-add", "new:1000")
        assert len(lines) == 27 and lines[16].startswith("new - - 1000 ")
        assert len(screen(registry, "what-if", "web", "-add", "new:1000", "-all")) > 1000


def test_a_filtered_watch_shows_members_that_enter_and_leave_the_filter(cluster):
    registry = cluster.registry("-allow-leases")
    write_all(registry, [put("web", "web-1", healthy=False), put("web", "web-2"), put("web", "web-3")])
    watch = terminal(registry, "watch", "web", "-state", "unhealthy")
    watch.wait_for("web-1")
    for write in put("web", "web-3", weight=5), put("web", "web-1"), put("web", "web-2", healthy=False):
        write_all(registry, [write])
    watch.wait_for("web-2")
    assert re.findall(r"(present|changed) +(\S+).*?(\w*healthy)", plain(watch.read())) == [
        ("present", "web-1", "unhealthy"),
        ("changed", "web-1", "healthy"),
        ("changed", "web-2", "unhealthy"),
    ]
