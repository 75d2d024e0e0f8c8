# SPDX-License-Identifier: MIT
"""What grpc-go, grpcio, grpc-js and connect-node tell their callers about a registry's replies."""

import contextlib
import functools
import re
import time
from base64 import b64decode
from datetime import datetime
from urllib.parse import quote

import pytest
from channels import CLIENTS, HEALTH, V1, Status
from harness import NO_PROBES, announce, run, until
from harness.cluster import condition
from harness.gossip import depart
from harness.lists import put, write_all

pytestmark = pytest.mark.extended  # it builds and installs four client libraries

ALICE = {"group": "one", "key": "alice"}
OWNER = {"id": "one-1", "addr": "10.0.0.1:80"}
SERVICE = {**OWNER, "group": "one"}
ONE = [("one", "one-1", "10.0.0.1:80")]
WEB = [("web", f"web-{i}", f"10.0.1.{i}:80") for i in range(5)]
BIG = [("big", f"{i:0200}", f"{'h' * 200}:{i}") for i in range(1, 1001)]  # 400 kB in a reply
CHURN = [("churn", f"churn-{i}", "10.0.5.1:80") for i in range(30)]
MESSAGE_MAX = 4 << 20
JOIN_WAIT_S = 2
SERVING = {"status": "SERVING"}
NOT_SERVING = {"status": "NOT_SERVING"}
GRPC = {client: {"client": client} for client in CLIENTS}
CONNECT_PROTO, CONNECT_JSON = (
    {
        f"connect-{codec}-http{version}": {"client": "connect-node", "connect": codec, "http": version}
        for version in ("1.1", "2")
    }
    for codec in ("proto", "json")
)


def over(transports):
    """Runs a test with each of these as its `channel`."""
    return pytest.mark.parametrize("channel", transports.values(), ids=transports.keys(), indirect=True)


def services(members):
    return [{"group": group, "id": name, "addr": addr} for group, name, addr in members]


def unordered(items):
    return sorted(items, key=lambda item: item["id"] if isinstance(item, dict) else item)


def owner(registry, key):
    return registry.get(f"/v1/match/web/{key}")


def assert_status(result, code, pattern="."):
    assert isinstance(result, Status), result
    assert result.code == code, result.text
    assert re.search(pattern, result.text)


@pytest.fixture(scope="module")
def registry(module_cluster):
    registry = module_cluster.registry(*NO_PROBES, "-placement", "crc32", warm=True)
    registry.service("emptied", "emptied-1", "10.0.2.1:80").stop()
    registry.await_state("emptied", "emptied-1", "left")
    announce(registry, [("zoned", "zoned-1", "10.0.4.1:80")], zone="a")
    announce(registry, ONE + WEB + BIG + CHURN + [("latin", b"caf\xe9", "10.0.3.1:80")])
    depart(registry, [name for _, name, _ in CHURN[1:]])
    registry.await_alive("churn-0", group="churn")
    return registry


@pytest.fixture(scope="module")
def shared_channel(clients, module_cluster, registry):
    return functools.cache(
        lambda client, **settings: clients.channel(module_cluster, client, registry.addr, **settings)
    )


@pytest.fixture
def channel(shared_channel, request):
    return shared_channel(**request.param)


@over(GRPC)
class TestGoRegistry:
    """These codes and texts were recorded from the Go registry."""

    def test_match(self, registry, channel):
        for key in "alice", "bob", "carol", "dave":
            assert channel.ask("/R/Match", {"group": "web", "key": key}) == {**owner(registry, key), "group": "web"}
        assert channel.ask("/R/Match", {"group": "one", "key": ""}) == SERVICE

    def test_a_nul_is_part_of_a_key(self, registry, channel):
        for i in range(20):
            assert (
                channel.ask("/R/Match", {"group": "web", "key": f"a\0{i}"})["id"] == owner(registry, f"a%00{i}")["id"]
            )

    def test_members(self, registry, channel):
        assert unordered(channel.ask("/R/Members", {"group": "web"})["services"]) == unordered(services(WEB))
        assert channel.ask("/R/Members", {"group": "registry-group"})["services"] == services(
            [("registry-group", "registry-1", registry.addr)]
        )

    def test_unknown_group(self, channel):
        for path in "/R/Match", "/R/Members":
            for group in "nope", "", "one\0", "g" * 9000:
                assert channel.ask(path, {"group": group}) == Status("UNKNOWN", "group not found")
        assert channel.ask("/R/Match", {"key": "alice"}) == Status("UNKNOWN", "group not found")

    def test_emptied_group(self, channel):
        assert channel.ask("/R/Match", {"group": "emptied", "key": "a"}) == Status("UNKNOWN", "no result matched")
        assert channel.ask("/R/Members", {"group": "emptied"}) == {}

    def test_unknown_method_and_service(self, channel):
        assert channel.ask("/R/Nope", ALICE) == Status("UNIMPLEMENTED", "unknown method Nope for service R")
        assert channel.ask("/X/Match", ALICE) == Status("UNIMPLEMENTED", "unknown service X")

    def test_bytes_that_are_no_protobuf(self, channel):
        for path in "/R/Match", "/R/Members":
            assert_status(channel.ask(path, b"\x0a\x7fone"), "INTERNAL", "^grpc: error unmarshalling request:")

    def test_unknown_fields_are_ignored_and_the_last_of_two_counts(self, clients, channel):
        request = clients.encode("/R/Match", ALICE)
        assert channel.ask("/R/Match", b"\x18\x01" + request + b"\x7a\x02hi") == SERVICE
        assert channel.ask("/R/Match", clients.encode("/R/Match", {"group": "web"}) + request) == SERVICE

    def test_a_message_may_have_4_mib(self, clients, channel):
        assert channel.ask("/R/Match", {"key": "k" * MESSAGE_MAX}) == Status(
            "RESOURCE_EXHAUSTED", "grpc: received message larger than max (4194309 vs. 4194304)"
        )
        largest = clients.encode("/R/Match", {"group": "one", "key": "k" * (MESSAGE_MAX - 10)})
        assert len(largest) == MESSAGE_MAX
        assert channel.ask("/R/Match", largest) == SERVICE


@over(GRPC | CONNECT_PROTO)
class TestOwnService:
    def test_match(self, registry, channel):
        call = channel.start(V1 + "Match", {"group": "web", "key": "alice"})
        assert (call.result(), call.stale) == (owner(registry, "alice"), False)

    def test_key_bytes(self, registry, channel):
        keys = [b"alice", *(b"\xff\0%c" % i for i in range(8))]
        expected = [owner(registry, quote(key)) for key in keys]
        reply = channel.ask(V1 + "MatchMany", {"group": "web", "key_bytes": keys, "next_owner": True})
        assert reply == {"owners": expected, "next_owners": expected}
        for key, member in zip(keys, expected):
            request = {"group": "web", "key_bytes": key}
            assert channel.ask(V1 + "Match", {**request, "next_owner": True}) == {**member, "next_owner": member}
            assert channel.ask(V1 + "Owners", request)["owners"][0] == member
        for method, fields in (
            ("Match", {"key": "a", "key_bytes": b"a"}),
            ("Owners", {"key": "a", "key_bytes": b"a"}),
            ("MatchMany", {"keys": ["a"], "key_bytes": keys}),
        ):
            assert_status(channel.ask(V1 + method, {"group": "web", **fields}), "INVALID_ARGUMENT", "set only one")
        assert_status(
            channel.ask(V1 + "MatchMany", {"group": "web", "key_bytes": [b"k"] * 1025}), "RESOURCE_EXHAUSTED", "1024"
        )

    def test_match_many(self, registry, channel):
        keys = [f"{i:0100}" for i in range(32)]
        assert (
            channel.ask(V1 + "MatchMany", {"group": "web", "keys": keys * 32})["owners"]
            == [owner(registry, key) for key in keys] * 32
        )
        assert channel.ask(V1 + "MatchMany", {"group": "web"}) == {}
        assert_status(
            channel.ask(V1 + "MatchMany", {"group": "web", "keys": ["k"] * 1025}), "RESOURCE_EXHAUSTED", "1024"
        )

    def test_owners(self, registry, channel):
        in_line = registry.get("/v1/owners/web/alice?n=5")["owners"]
        assert unordered([each["id"] for each in in_line]) == unordered([name for _, name, _ in WEB])
        for n, count in (0, 2), (1, 1), (3, 3), (1024, 5):
            assert channel.ask(V1 + "Owners", {"group": "web", "key": "alice", "n": n})["owners"] == in_line[:count]
        assert_status(channel.ask(V1 + "Owners", {**ALICE, "n": 1025}), "INVALID_ARGUMENT", "1024")

    def test_members(self, registry, channel):
        for group in "web", "emptied":
            reply = channel.ask(V1 + "Members", {"group": group, "shares": True})
            expected = registry.get(f"/v1/groups/{group}?shares=true")
            for member, other in zip(reply["members"], expected["members"], strict=True):
                assert member.pop("share") == pytest.approx(other.pop("share"), abs=5e-6)
                member.setdefault("in_ring", False)
                member.setdefault("weight", 0)
                member.setdefault("meta", {})
                assert int(member.pop("since_ms")) == round(
                    datetime.fromisoformat(other.pop("since")).timestamp() * 1000
                )
            assert reply.pop("cluster_state") == "current"
            assert expected.pop("omitted") == {"failed": 0, "left": 0}
            assert {"panic": False, **reply, "name": group} == expected  # proto3 omits defaults

    def test_members_are_filtered_and_few_departed_ones_are_listed(self, registry, channel):
        def ask(group, **fields):
            reply = channel.ask(V1 + "Members", {"group": group, **fields})
            return len(reply.get("members", [])), reply.get("omitted_failed", 0), reply.get("omitted_left", 0)

        assert ask("churn") == (21, 0, 9)
        assert ask("churn", all=True) == (30, 0, 0)
        assert ask("churn", states=["alive", "failed"]) == (1, 0, 0)
        assert ask("churn", meta={"zone": "a"}) == (0, 0, 0)
        assert ask("zoned", meta={"zone": "a"}) == (1, 0, 0)
        assert_status(
            channel.ask(V1 + "Members", {"group": "web", "states": ["up"]}), "INVALID_ARGUMENT", "state 'up': expected"
        )

    def test_one_member(self, channel):
        assert_status(channel.ask(V1 + "GetMember", {"group": "one", "id": "web-1"}), "NOT_FOUND", "no member 'web-1'")
        assert [channel.ask(V1 + "GetMember", {"group": "one", "id": "one-1"})] == channel.ask(
            V1 + "Members", {"group": "one"}
        )["members"]

    def test_the_text_of_an_error_arrives_whole(self, channel):
        for method in "Match", "MatchMany", "Owners", "Members":
            assert_status(
                channel.ask(V1 + method, {"group": '"wéb" 100%'}), "NOT_FOUND", re.escape(r"'\x22wéb\x22 100%'")
            )
        assert_status(channel.ask(V1 + "Match", {"group": "emptied"}), "NOT_FOUND", "emptied")

    def test_a_long_name_does_not_spoil_an_error(self, channel):
        """grpcio loses the code if the text is above 8 KiB. connect-node loses it if a character is cut."""
        for group in "é" * 127, "x" + "é" * 127, "é" * 9000, "x" + "é" * 9000:
            assert_status(channel.ask(V1 + "Match", {"group": group}), "NOT_FOUND")

    def test_an_id_that_is_not_utf8_does_not_spoil_a_reply(self, channel):
        for path in "/R/Match", V1 + "Match":
            assert re.search("^caf", channel.ask(path, {"group": "latin"})["id"])
        assert len(channel.ask("/R/Members", {"group": "latin"})["services"]) == 1
        assert len(channel.ask(V1 + "Members", {"group": "latin"})["members"]) == 1

    def test_replies_far_above_the_window(self, channel, shared_channel):
        if channel.client == "grpc-go":
            # Version 1.33 may reset a stream that it opens while it enlarges its windows: it keeps the old limit for it.
            channel = shared_channel("grpc-go", window=65535)
        calls = [channel.start(path, {"group": "big"}) for path in ("/R/Members", "/R/Members", V1 + "Members")]
        assert channel.ask("/R/Match", ALICE) == SERVICE
        for call, field in zip(calls, ("services", "services", "members")):
            result = call.result()
            assert not isinstance(result, Status), (field, result)
            assert sorted(("big", each["id"], each["addr"]) for each in result[field]) == BIG

    def test_health_check(self, channel):
        for service in "", "R", "regfast.v1.Registry":
            assert channel.ask(HEALTH + "Check", {"service": service}) == SERVING
        assert_status(channel.ask(HEALTH + "Check", {"service": "X"}), "NOT_FOUND")


@over(CONNECT_JSON)
class TestConnectJson:
    def test_replies_and_errors(self, registry, channel):
        assert channel.ask("/R/Match", ALICE) == SERVICE
        assert channel.ask("/R/Match", {"group": "one"}) == SERVICE
        assert channel.ask("/R/Match", {"group": "web", "key": '\0"é'})["id"] == owner(registry, "%00%22%C3%A9")["id"]
        assert unordered(channel.ask("/R/Members", {"group": "web"})["services"]) == unordered(services(WEB))
        assert len(channel.ask("/R/Members", {"group": "big"})["services"]) == len(BIG)
        assert channel.ask("/R/Members", {"group": "emptied"}) == {}
        assert channel.ask("/R/Match", {"group": "nope"}) == Status("NOT_FOUND", "group not found")
        assert channel.ask("/R/Match", {"group": "emptied"}) == Status("NOT_FOUND", "no result matched")


def test_snapshots_and_deltas_above_4_mib_come_in_pages(cluster, clients):
    registry = cluster.registry("-allow-leases")
    write_all(registry, [put("web", "first")])
    old = registry.get("/v1/groups/web")["version"]
    added = [f"web-{i:04}" for i in range(1200)]
    write_all(registry, [put("web", name, meta={f"key{i}": "v" * 240 for i in range(16)}) for name in added])
    group = until(lambda: len((group := registry.get("/v1/groups/web"))["members"]) > len(added) and group)
    watches = []
    for client in CLIENTS:
        # The fixed window is for grpc-go, as in test_replies_far_above_the_window.
        channel = clients.channel(cluster, client, registry.addr, window=65535)
        if client != "connect-node":  # which has no such limit
            assert_status(channel.ask(V1 + "Members", {"group": "web"}), "RESOURCE_EXHAUSTED")
        for since, expected in ("", ["first", *added]), (old, added):
            watches.append(channel.start(V1 + "Watch", {"group": "web", "since": since}))
            pages = [watches[-1].next()]
            while pages[-1].get("more"):
                pages.append(watches[-1].next())
            assert pages[0].pop("snapshot", False) == (since == "")
            assert [member["id"] for page in pages for member in page.pop("members")] == expected
            assert pages.pop() == {field: group[field] for field in ("version", "digest", "placement")} | {
                "cluster_state": "current"
            }
            assert pages == [{"more": True}] * 4
    write_all(registry, [put("web", "last")])
    for watch in watches:
        assert [member["id"] for member in watch.next()["members"]] == ["last"]


@over(GRPC)
class TestStreams:
    def test_watch_starts_with_the_whole_group(self, channel):
        for since in "", "0123456789abcdef-1":
            first = channel.start(V1 + "Watch", {"group": "big", "since": since}).next()
            assert (first["snapshot"], len(first["members"])) == (True, len(BIG))

    def test_health_watch_of_an_unknown_service(self, channel):
        assert channel.start(HEALTH + "Watch", {"service": "X"}).next() == {"status": "SERVICE_UNKNOWN"}

    def test_reflection(self, clients, channel):
        def fields(file):
            return {
                (message.name, field.name, field.number, field.type, field.label, field.type_name)
                for message in file.message_type
                for field in message.field
            }

        def methods(file):
            return [
                (method.name, method.input_type, method.output_type, method.client_streaming, method.server_streaming)
                for method in file.service[0].method
            ]

        def next_file(call):
            data = b64decode(call.next()["file_descriptor_response"]["file_descriptor_proto"][0])
            return type(clients.files[0]).FromString(data)

        files = {f"{file.package}.{file.service[0].name}".lstrip("."): file for file in clients.files}
        for version in "v1", "v1alpha":
            path = f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
            names = [
                each["name"] for each in channel.ask(path, {"list_services": ""})["list_services_response"]["service"]
            ]
            assert {"R", "regfast.v1.Registry", "grpc.health.v1.Health"} <= set(names)
            symbols = [*names, "Nope", "regfast.v1.Registry.Watch", "regfast.v1.Member"]
            call = channel.start(path, *({"file_containing_symbol": symbol} for symbol in symbols))
            for name in names:
                file = next_file(call)
                assert (fields(file), methods(file)) == (fields(files[name]), methods(files[name]))
                assert next_file(channel.start(path, {"file_by_filename": file.name})) == file
            assert call.next()["error_response"]["error_code"] == 5
            assert [next_file(call).package, next_file(call).package] == ["regfast.v1"] * 2
            assert call.next() == Status("OK")


def await_current(registry):
    """A long pause makes a registry stale, and the next test shares it."""
    until(lambda: registry.get("/v1/status")["cluster_state"] == "current", "the registry is current")


@over(GRPC)
class TestTransport:
    def test_long_deadlines(self, channel):
        # A timer of Node overflows after 25 days. With 24 days connect-node sends ten digits, two too many.
        for timeout_ms in 30_000, (24 if channel.client == "connect-node" else 100) * 86_400_000:
            assert channel.ask("/R/Match", ALICE, timeout_ms=timeout_ms) == SERVICE

    def test_calls_above_the_limit_of_streams_wait_for_their_turn(self, registry, channel):
        assert channel.ask("/R/Match", ALICE) == SERVICE
        with registry.paused():
            calls = [channel.start("/R/Match", ALICE) for _ in range(600)]
            assert_status(channel.ask("/R/Match", ALICE, timeout_ms=100), "DEADLINE_EXCEEDED")
        for call in calls:
            assert call.result() == SERVICE
        await_current(registry)

    def test_a_thousand_missed_deadlines_do_not_end_a_channel(self, registry, channel):
        """Each one is a RST_STREAM, and the registry reads them all at once."""
        group = f"after-{channel.client}"
        announce(
            registry, [(group, f"before-{channel.client}", "10.0.4.2:80")]
        )  # a long pause ends watches of unknown groups
        watch = channel.start(V1 + "Watch", {"group": group})
        assert watch.next()["snapshot"]
        # grpcio 1.51.1 violates HTTP/2 if a deadline passes before it has sent the call's headers (grpc/grpc#38758).
        timeout_ms = 5000 if channel.client == "grpcio" else 300
        with registry.paused():
            for _ in range(3):
                for call in [channel.start("/R/Match", ALICE, timeout_ms=timeout_ms) for _ in range(400)]:
                    assert_status(call.result(), "DEADLINE_EXCEEDED")
            patient = channel.start("/R/Match", ALICE)
        assert patient.result() == SERVICE
        announce(registry, [(group, group, "10.0.4.1:80")])
        assert until(lambda: watch.next().get("members"), "a change other than of the state")[0]["id"] == group
        await_current(registry)


@pytest.mark.parametrize("client", CLIENTS)
def test_a_tls_client_learns_that_there_is_no_tls(clients, cluster, registry, client):
    # With Node 26, grpc-js 1.14.7 begins no TLS handshake with an IP address unless it has a server name.
    settings = {"name": "registry.test"} if client == "grpc-js" else {}
    assert_status(
        clients.channel(cluster, client, registry.addr, tls=True, **settings).ask("/R/Match", ALICE),
        "INTERNAL" if client == "connect-node" else "UNAVAILABLE",
        "wrong version number|WRONG_VERSION_NUMBER|first record does not look like a TLS handshake",
    )


class TestLife:
    """Each test has a registry of its own."""

    def follow(self, watch, known, expected):
        """Applies changes to `known`, the states by id, until they are as expected. Returns the last change."""
        while True:
            change = watch.next()
            assert isinstance(change, dict), change
            for name in list(known) if change.get("snapshot") else change.get("removed", []):
                del known[name]
            known.update({member["id"]: condition(member) for member in change.get("members", [])})
            if known == expected:
                return change

    def test_watch_from_before_a_group_exists_until_the_registry_stops(self, clients, cluster):
        own = cluster.registry("-gossip-option", "tombstone-timeout=500ms")
        channels = clients.all_channels(cluster, own.addr)
        until(lambda: own.states("registry-group"), "the registry lists itself")
        healths = [channel.start(HEALTH + "Watch", {}) for channel in channels]
        watches = [(channel.start(V1 + "Watch", {"group": "db"}), {}) for channel in channels]

        def all_see(expected):
            return [self.follow(watch, known, expected) for watch, known in watches]

        all_see({})
        first = own.service("db", "db-1", "10.0.0.1:80")
        version = all_see({"db-1": "alive"})[0]["version"]
        watches += [
            (channel.start(V1 + "Watch", {"group": "db", "since": version}), {"db-1": "alive"}) for channel in channels
        ]
        second = own.service("db", "db-2", "10.0.0.2:80", "-weight", "7", "-meta", "zone=b")
        group = own.get("/v1/groups/db")
        for change in all_see({"db-1": "alive", "db-2": "alive"}):
            assert int(change["members"][0].pop("since_ms")) > 0
            assert change == {
                "version": group["version"],
                "digest": group["digest"],
                "placement": "v2",
                "cluster_state": "current",
                "members": [
                    {
                        "id": "db-2",
                        "addr": "10.0.0.2:80",
                        "state": "alive",
                        "health": "healthy",
                        "in_ring": True,
                        "weight": 7,
                        "source": "gossip",
                        "reason": "registered",
                        "meta": {"zone": "b"},
                    }
                ],
            }
        first.stop()
        all_see({"db-2": "alive"})
        own.failing_service("db", "db-3")
        all_see({"db-2": "alive", "db-3": "unhealthy"})
        for channel in channels:
            assert [member["id"] for member in channel.ask("/R/Members", {"group": "db"})["services"]] == ["db-2"]
        second.stop()
        all_see({"db-3": "panic"})

        own.stop()
        for watch, _ in watches:
            assert_status(watch.end(), "UNAVAILABLE", "registry")
        for health in healths:
            assert [health.next(), health.next()] == [SERVING, NOT_SERVING]
            assert_status(health.end(), "UNAVAILABLE", "registry")

    def test_an_idle_channel_survives_the_stall_timeout_and_a_restart(self, clients, cluster):
        """grpcio does not read an idle connection. After a close without GOAWAY its next call fails."""
        port = cluster.reserve_port()

        def start():
            own = cluster.registry(*NO_PROBES, "-stall-timeout", "1s", "-addr", f"127.0.0.1:{port}")
            announce(own, ONE)
            return own

        def ask():
            for channel in channels:
                assert channel.ask("/R/Match", ALICE) == SERVICE, channel.name

        def connections():
            table = run("ss", "-Htn", "state", "established", "dst", f"127.0.0.1:{port}").stdout
            return sorted(line.split()[2] for line in table.splitlines())

        own = start()
        channels = clients.all_channels(cluster, own.addr)
        ask()
        before = connections()
        time.sleep(2.5)
        ask()
        assert (len(before), connections()) == (len(channels), before)
        # This version of grpc-go connects again at once, and fails its calls until the next try.
        channels = [channel for channel in channels if channel.client != "grpc-go"]
        own.stop()
        start()
        ask()

    def test_a_call_waits_for_a_registry_that_is_about_to_join(self, clients, cluster):
        seed = cluster.registry(*NO_PROBES, name="seed")
        announce(seed, ONE)
        with seed.paused():
            started = time.monotonic()
            own = cluster.registry(*NO_PROBES, join=seed)
            call = clients.channel(cluster, "grpc-go", own.addr).start("/R/Match", ALICE)
            time.sleep(0.5)
        if (result := call.result()) != SERVICE:  # allowed only on a machine that is too busy to join in time
            assert time.monotonic() - started > JOIN_WAIT_S, result

    def test_a_registry_that_has_not_joined_is_unavailable(self, clients, cluster):
        seed = cluster.registry(*NO_PROBES, name="seed", warm=True)
        announce(seed, ONE)
        with seed.paused():
            own = cluster.registry(*NO_PROBES, join=seed, warm=True)
            channels = clients.all_channels(cluster, own.addr)
            by_json = clients.channel(cluster, "connect-node", own.addr, connect="json", http="1.1")
            healths = [channel.start(HEALTH + "Watch", {}) for channel in channels]
            for channel, health in zip(channels, healths):
                for path in (
                    "/R/Match",
                    "/R/Members",
                    V1 + "Match",
                    V1 + "MatchMany",
                    V1 + "Owners",
                    V1 + "Members",
                    V1 + "Watch",
                ):
                    assert_status(channel.start(path, {"group": "one"}).next(), "UNAVAILABLE", "joined")
                assert [channel.ask(HEALTH + "Check", {}), health.next()] == [NOT_SERVING] * 2
            assert_status(by_json.ask("/R/Match", ALICE), "UNAVAILABLE", "joined")
        for channel, health in zip(channels, healths):
            assert health.next() == SERVING
            assert channel.ask("/R/Match", ALICE) == SERVICE
            assert channel.ask("/R/Match", {"group": "nope"}) == Status("UNKNOWN", "group not found")

    def test_a_registry_that_is_cut_off_marks_its_answers(self, clients, cluster):
        own = cluster.registry(
            "-gossip-option", "probe-interval=200ms", "-gossip-option", "probe-timeout=100ms", "-profile", "local"
        )
        peer = cluster.registry(join=own)
        until(lambda: own.info()["registries_connected"] == 2, "the registries meet")
        with contextlib.ExitStack() as pauses:
            for service in [own.service(*member) for member in ONE + WEB[:2]] + [peer]:
                pauses.enter_context(service.paused())
            for channel in clients.all_channels(cluster, own.addr):
                watch = channel.start(V1 + "Watch", {"group": "one"})
                until(lambda: watch.next().get("stale"), "the watch is stale")
                for path, expected in ("/R/Match", SERVICE), (V1 + "Match", OWNER):
                    call = channel.start(path, ALICE)
                    assert (call.result(), call.stale) == (expected, True), channel.name
