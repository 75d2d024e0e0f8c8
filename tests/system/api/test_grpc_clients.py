# SPDX-License-Identifier: MIT
"""What grpc-go, grpcio, grpc-js and connect-node tell their callers about a registry's replies."""
import subprocess
import time
import unittest
from base64 import b64decode

from google.protobuf.descriptor_pb2 import FileDescriptorProto

import cluster
import scenes
from channels import FILES, HEALTH, V1, Channel, Status, all_clients, encode

ALICE = {"group": "one", "key": "alice"}
OWNER = {"id": "one-1", "addr": "10.0.0.1:80"}
SERVICE = {**OWNER, "group": "one"}
ONE = [("one", "one-1", "10.0.0.1:80")]
WEB = [("web", f"web-{i}", f"10.0.1.{i}:80") for i in range(5)]
BIG = [("big", f"{i:0200}", f"{'h' * 200}:{i}") for i in range(1, 1001)]  # 400 kB in a reply
MESSAGE_MAX = 4 << 20
JOIN_WAIT_S = 2
SERVING = {"status": "SERVING"}
NOT_SERVING = {"status": "NOT_SERVING"}


def for_each_channel(test):
    def run(self):
        for channel in self.channels:
            with self.subTest(channel.name):
                test(self, channel)
    return run


def services(members):
    return [{"group": group, "id": name, "addr": addr} for group, name, addr in members]


def setUpModule():
    global registry, grpc_channels
    registry = cluster.Registry(unittest.addModuleCleanup, *scenes.NO_PROBES, "-placement", "crc32")
    registry.service("emptied", "emptied-1", "10.0.2.1:80").stop()
    cluster.until(lambda: registry.states("emptied") == {"emptied-1": "left"}, "the member has left")
    scenes.announce(registry, ONE + WEB + BIG + [("latin", b"caf\xe9", "10.0.3.1:80")])
    grpc_channels = all_clients(unittest.addModuleCleanup, registry.addr)


class Case(unittest.TestCase):
    def setUp(self):
        self.channels = grpc_channels

    def assert_status(self, result, code, pattern="."):
        self.assertIsInstance(result, Status)
        self.assertEqual(result.code, code, result.text)
        self.assertRegex(result.text, pattern)

    def owner(self, key):
        return registry.get(f"/v1/match/web/{key}")


class GoRegistry(Case):
    """These codes and texts were recorded from the Go registry."""

    @for_each_channel
    def test_match(self, channel):
        for key in "alice", "bob", "carol", "dave":
            self.assertEqual(channel.ask("/R/Match", {"group": "web", "key": key}), {**self.owner(key), "group": "web"})
        self.assertEqual(channel.ask("/R/Match", {"group": "one", "key": ""}), SERVICE)

    @for_each_channel
    def test_a_nul_is_part_of_a_key(self, channel):
        for i in range(20):
            self.assertEqual(channel.ask("/R/Match", {"group": "web", "key": f"a\0{i}"})["id"], self.owner(f"a%00{i}")["id"])

    @for_each_channel
    def test_members(self, channel):
        self.assertCountEqual(channel.ask("/R/Members", {"group": "web"})["services"], services(WEB))
        self.assertEqual(channel.ask("/R/Members", {"group": "registry-group"})["services"],
                         services([("registry-group", "registry-1", registry.addr)]))

    @for_each_channel
    def test_unknown_group(self, channel):
        for path in "/R/Match", "/R/Members":
            for group in "nope", "", "one\0", "g" * 9000:
                self.assertEqual(channel.ask(path, {"group": group}), Status("UNKNOWN", "group not found"))
        self.assertEqual(channel.ask("/R/Match", {"key": "alice"}), Status("UNKNOWN", "group not found"))

    @for_each_channel
    def test_emptied_group(self, channel):
        self.assertEqual(channel.ask("/R/Match", {"group": "emptied", "key": "a"}), Status("UNKNOWN", "no result matched"))
        self.assertEqual(channel.ask("/R/Members", {"group": "emptied"}), {})

    @for_each_channel
    def test_unknown_method_and_service(self, channel):
        self.assertEqual(channel.ask("/R/Nope", ALICE), Status("UNIMPLEMENTED", "unknown method Nope for service R"))
        self.assertEqual(channel.ask("/X/Match", ALICE), Status("UNIMPLEMENTED", "unknown service X"))

    @for_each_channel
    def test_bytes_that_are_no_protobuf(self, channel):
        for path in "/R/Match", "/R/Members":
            self.assert_status(channel.ask(path, b"\x0a\x7fone"), "INTERNAL", "^grpc: error unmarshalling request:")

    @for_each_channel
    def test_unknown_fields_are_ignored_and_the_last_of_two_counts(self, channel):
        request = encode("/R/Match", ALICE)
        self.assertEqual(channel.ask("/R/Match", b"\x18\x01" + request + b"\x7a\x02hi"), SERVICE)
        self.assertEqual(channel.ask("/R/Match", encode("/R/Match", {"group": "web"}) + request), SERVICE)

    @for_each_channel
    def test_a_message_may_have_4_mib(self, channel):
        self.assertEqual(channel.ask("/R/Match", {"key": "k" * MESSAGE_MAX}),
                         Status("RESOURCE_EXHAUSTED", "grpc: received message larger than max (4194309 vs. 4194304)"))
        largest = encode("/R/Match", {"group": "one", "key": "k" * (MESSAGE_MAX - 10)})
        self.assertEqual(len(largest), MESSAGE_MAX)
        self.assertEqual(channel.ask("/R/Match", largest), SERVICE)


class OwnService(Case):
    @for_each_channel
    def test_match(self, channel):
        call = channel.start(V1 + "Match", {"group": "web", "key": "alice"})
        self.assertEqual((call.result(), call.stale), (self.owner("alice"), False))

    @for_each_channel
    def test_match_many(self, channel):
        keys = [f"{i:0100}" for i in range(32)]
        self.assertEqual(channel.ask(V1 + "MatchMany", {"group": "web", "keys": keys * 32})["owners"],
                         [self.owner(key) for key in keys] * 32)
        self.assertEqual(channel.ask(V1 + "MatchMany", {"group": "web"}), {})
        self.assert_status(channel.ask(V1 + "MatchMany", {"group": "web", "keys": ["k"] * 1025}), "RESOURCE_EXHAUSTED", "1024")

    @for_each_channel
    def test_owners(self, channel):
        in_line = registry.get("/v1/owners/web/alice?n=5")["owners"]
        self.assertCountEqual([owner["id"] for owner in in_line], [name for _, name, _ in WEB])
        for n, count in (0, 2), (1, 1), (3, 3), (1024, 5):
            self.assertEqual(channel.ask(V1 + "Owners", {"group": "web", "key": "alice", "n": n})["owners"], in_line[:count])
        self.assert_status(channel.ask(V1 + "Owners", {**ALICE, "n": 1025}), "INVALID_ARGUMENT", "1024")

    @for_each_channel
    def test_members(self, channel):
        for group in "web", "emptied":
            reply, expected = channel.ask(V1 + "Members", {"group": group}), registry.get(f"/v1/groups/{group}")
            for member, other in zip(reply["members"], expected["members"], strict=True):
                self.assertAlmostEqual(member.pop("share", 0), other.pop("share"), 5)
            self.assertEqual({**reply, "name": group}, expected)

    @for_each_channel
    def test_the_text_of_an_error_arrives_whole(self, channel):
        for method in "Match", "MatchMany", "Owners", "Members":
            self.assert_status(channel.ask(V1 + method, {"group": '"wéb" 100%'}), "NOT_FOUND", '"wéb" 100%')
        self.assert_status(channel.ask(V1 + "Match", {"group": "emptied"}), "NOT_FOUND", "emptied")

    @for_each_channel
    def test_a_long_name_does_not_spoil_an_error(self, channel):
        """grpcio loses the code if the text is above 8 KiB. connect-node loses it if a character is cut."""
        for group in "é" * 127, "x" + "é" * 127, "é" * 9000, "x" + "é" * 9000:
            self.assert_status(channel.ask(V1 + "Match", {"group": group}), "NOT_FOUND")

    @for_each_channel
    def test_an_id_that_is_not_utf8_does_not_spoil_a_reply(self, channel):
        for path in "/R/Match", V1 + "Match":
            self.assertRegex(channel.ask(path, {"group": "latin"})["id"], "^caf")
        self.assertEqual(len(channel.ask("/R/Members", {"group": "latin"})["services"]), 1)
        self.assertEqual(len(channel.ask(V1 + "Members", {"group": "latin"})["members"]), 1)

    @for_each_channel
    def test_replies_far_above_the_window(self, channel):
        calls = [channel.start(path, {"group": "big"}) for path in ("/R/Members", "/R/Members", V1 + "Members")]
        self.assertEqual(channel.ask("/R/Match", ALICE), SERVICE)
        for call, field in zip(calls, ("services", "services", "members")):
            self.assertTrue(sorted(("big", each["id"], each["addr"]) for each in call.result()[field]) == BIG)

    @for_each_channel
    def test_health_check(self, channel):
        for service in "", "R", "regfast.v1.Registry":
            self.assertEqual(channel.ask(HEALTH + "Check", {"service": service}), SERVING)
        self.assert_status(channel.ask(HEALTH + "Check", {"service": "X"}), "NOT_FOUND")


class ConnectProto(OwnService):
    @classmethod
    def setUpClass(cls):
        cls.transports = [Channel(cls.addClassCleanup, "connect-node", registry.addr, connect="proto", http=version)
                          for version in ("1.1", "2")]

    def setUp(self):
        self.channels = self.transports


class ConnectJson(Case):
    def setUp(self):
        self.channels = [Channel(self.addCleanup, "connect-node", registry.addr, connect="json", http=version)
                         for version in ("1.1", "2")]

    @for_each_channel
    def test_replies_and_errors(self, channel):
        self.assertEqual(channel.ask("/R/Match", ALICE), SERVICE)
        self.assertEqual(channel.ask("/R/Match", {"group": "one"}), SERVICE)
        self.assertEqual(channel.ask("/R/Match", {"group": "web", "key": '\0"é'})["id"], self.owner("%00%22%C3%A9")["id"])
        self.assertCountEqual(channel.ask("/R/Members", {"group": "web"})["services"], services(WEB))
        self.assertEqual(len(channel.ask("/R/Members", {"group": "big"})["services"]), len(BIG))
        self.assertEqual(channel.ask("/R/Members", {"group": "emptied"}), {})
        self.assertEqual(channel.ask("/R/Match", {"group": "nope"}), Status("NOT_FOUND", "group not found"))
        self.assertEqual(channel.ask("/R/Match", {"group": "emptied"}), Status("NOT_FOUND", "no result matched"))


class Streams(Case):
    @for_each_channel
    def test_watch_starts_with_the_whole_group(self, channel):
        for since in "", "0123456789abcdef-1":
            first = channel.start(V1 + "Watch", {"group": "big", "since": since}).next()
            self.assertEqual((first["whole"], len(first["members"])), (True, len(BIG)))

    @for_each_channel
    def test_health_watch_of_an_unknown_service(self, channel):
        self.assertEqual(channel.start(HEALTH + "Watch", {"service": "X"}).next(), {"status": "SERVICE_UNKNOWN"})

    @for_each_channel
    def test_reflection(self, channel):
        def fields(file):
            return {(message.name, field.name, field.number, field.type, field.label, field.type_name)
                    for message in file.message_type for field in message.field}

        def methods(file):
            return [(method.name, method.input_type, method.output_type, method.client_streaming, method.server_streaming)
                    for method in file.service[0].method]

        def next_file(call):
            return FileDescriptorProto.FromString(b64decode(call.next()["file_descriptor_response"]["file_descriptor_proto"][0]))

        files = {f"{file.package}.{file.service[0].name}".lstrip("."): file for file in FILES}
        for version in "v1", "v1alpha":
            path = f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
            names = [each["name"] for each in channel.ask(path, {"list_services": ""})["list_services_response"]["service"]]
            self.assertLessEqual({"R", "regfast.v1.Registry", "grpc.health.v1.Health"}, set(names))
            symbols = [*names, "Nope", "regfast.v1.Registry.Watch", "regfast.v1.Member"]
            call = channel.start(path, *({"file_containing_symbol": symbol} for symbol in symbols))
            for name in names:
                file = next_file(call)
                self.assertEqual((fields(file), methods(file)), (fields(files[name]), methods(files[name])))
                self.assertEqual(next_file(channel.start(path, {"file_by_filename": file.name})), file)
            self.assertEqual(call.next()["error_response"]["error_code"], 5)
            self.assertEqual([next_file(call).package, next_file(call).package], ["regfast.v1"] * 2)
            self.assertEqual(call.next(), Status("OK"))


class Transport(Case):
    @for_each_channel
    def test_long_deadlines(self, channel):
        # A timer of Node overflows after 25 days. With 24 days connect-node sends ten digits, two too many.
        for timeout_ms in 30_000, (24 if channel.client == "connect-node" else 100) * 86_400_000:
            self.assertEqual(channel.ask("/R/Match", ALICE, timeout_ms=timeout_ms), SERVICE)

    @for_each_channel
    def test_calls_above_the_limit_of_streams_wait_for_their_turn(self, channel):
        self.assertEqual(channel.ask("/R/Match", ALICE), SERVICE)
        with scenes.paused(registry):
            calls = [channel.start("/R/Match", ALICE) for _ in range(600)]
            self.assert_status(channel.ask("/R/Match", ALICE, timeout_ms=100), "DEADLINE_EXCEEDED")
        for call in calls:
            self.assertEqual(call.result(), SERVICE)

    @for_each_channel
    def test_a_thousand_missed_deadlines_do_not_end_a_channel(self, channel):
        """Each one is a RST_STREAM, and the registry reads them all at once."""
        group = f"after-{channel.client}"
        watch = channel.start(V1 + "Watch", {"group": group})
        self.assertTrue(watch.next()["whole"])
        with scenes.paused(registry):
            for _ in range(4):
                for call in [channel.start("/R/Match", ALICE, timeout_ms=300) for _ in range(300)]:
                    self.assert_status(call.result(), "DEADLINE_EXCEEDED")
            patient = channel.start("/R/Match", ALICE)
        self.assertEqual(patient.result(), SERVICE)
        scenes.announce(registry, [(group, group, "10.0.4.1:80")])
        self.assertEqual(watch.next()["members"][0]["id"], group)

    def test_a_tls_client_learns_that_there_is_no_tls(self):
        for channel in all_clients(self.addCleanup, registry.addr, tls=True):
            with self.subTest(channel.name):
                self.assert_status(channel.ask("/R/Match", ALICE),
                                   "INTERNAL" if channel.client == "connect-node" else "UNAVAILABLE",
                                   "wrong version number|first record does not look like a TLS handshake")


class Life(Case):
    """Each test has a registry of its own."""

    def follow(self, watch, known, expected):
        """Applies changes to `known`, the states by id, until they are as expected. Returns the last change."""
        while True:
            change = watch.next()
            self.assertIsInstance(change, dict)
            for name in list(known) if change.get("whole") else change.get("removed", []):
                del known[name]
            known.update({member["id"]: member["state"] for member in change.get("members", [])})
            if known == expected:
                return change

    def test_watch_from_before_a_group_exists_until_the_registry_stops(self):
        own = cluster.Registry(self.addCleanup, "-idle-timeout-ms", "1000", "-tombstone-timeout-ms", "500",
                               "-reap-interval-ms", "100")
        channels = all_clients(self.addCleanup, own.addr)
        cluster.until(lambda: own.states("registry-group"), "the registry lists itself")
        healths = [channel.start(HEALTH + "Watch", {}) for channel in channels]
        watches = [(channel.start(V1 + "Watch", {"group": "db"}), {}) for channel in channels]

        def all_see(expected):
            return [self.follow(watch, known, expected) for watch, known in watches]

        all_see({})
        first = own.service("db", "db-1", "10.0.0.1:80")
        version = all_see({"db-1": "alive"})[0]["version"]
        watches += [(channel.start(V1 + "Watch", {"group": "db", "since": version}), {"db-1": "alive"}) for channel in channels]
        second = own.service("db", "db-2", "10.0.0.2:80", "-weight", "7")
        group = own.get("/v1/groups/db")
        for change in all_see({"db-1": "alive", "db-2": "alive"}):
            self.assertEqual(change, {"version": group["version"], "digest": group["digest"], "placement": "v1",
                                      "members": [{"id": "db-2", "addr": "10.0.0.2:80", "state": "alive", "weight": 7}]})
        first.stop()
        all_see({"db-2": "alive"})
        scenes.sick_service(own, "db", "db-3")
        all_see({"db-2": "alive", "db-3": "sick"})
        for channel in channels:
            self.assertEqual([member["id"] for member in channel.ask("/R/Members", {"group": "db"})["services"]], ["db-2"])
        second.stop()
        all_see({"db-3": "all-sick"})

        own.stop()
        for watch, _ in watches:
            self.assert_status(watch.end(), "UNAVAILABLE", "registry")
        for health in healths:
            self.assertEqual([health.next(), health.next()], [SERVING, NOT_SERVING])
            self.assert_status(health.end(), "UNAVAILABLE", "registry")

    def test_an_idle_channel_survives_the_idle_timeout_and_a_restart(self):
        """grpcio does not read an idle connection. After a close without GOAWAY its next call fails."""
        port = scenes.reserve_port(self.addCleanup)

        def start():
            own = cluster.Registry(self.addCleanup, *scenes.NO_PROBES, "-idle-timeout-ms", "1000", port=port)
            scenes.announce(own, ONE)
            return own

        def ask():
            for channel in channels:
                self.assertEqual(channel.ask("/R/Match", ALICE), SERVICE, channel.name)

        def connections():
            table = subprocess.check_output(["ss", "-Htn", "state", "established", "dst", f"127.0.0.1:{port}"], text=True)
            return sorted(line.split()[2] for line in table.splitlines())

        own = start()
        channels = all_clients(self.addCleanup, own.addr)
        ask()
        before = connections()
        time.sleep(2.5)
        ask()
        self.assertEqual((len(before), connections()), (len(channels), before))
        # This version of grpc-go connects again at once, and fails its calls until the next try.
        channels = [channel for channel in channels if channel.client != "grpc-go"]
        own.stop()
        start()
        ask()

    def test_a_call_waits_for_a_registry_that_is_about_to_join(self):
        seed = cluster.Registry(self.addCleanup, *scenes.NO_PROBES, name="seed")
        scenes.announce(seed, ONE)
        with scenes.paused(seed):
            started = time.monotonic()
            own = cluster.Registry(self.addCleanup, *scenes.NO_PROBES, "-registries", seed.gossip)
            call = Channel(self.addCleanup, "grpc-go", own.addr).start("/R/Match", ALICE)
            time.sleep(0.5)
        if (result := call.result()) != SERVICE:  # allowed only on a machine that is too busy to join in time
            self.assertGreater(time.monotonic() - started, JOIN_WAIT_S, result)

    def test_a_registry_that_has_not_joined_is_unavailable(self):
        seed = cluster.Registry(self.addCleanup, *scenes.NO_PROBES, name="seed")
        scenes.announce(seed, ONE)
        with scenes.paused(seed):
            own = cluster.Registry(self.addCleanup, *scenes.NO_PROBES, "-registries", seed.gossip)
            channels = all_clients(self.addCleanup, own.addr)
            by_json = Channel(self.addCleanup, "connect-node", own.addr, connect="json", http="1.1")
            healths = [channel.start(HEALTH + "Watch", {}) for channel in channels]
            for channel, health in zip(channels, healths):
                for path in "/R/Match", "/R/Members", V1 + "Match", V1 + "MatchMany", V1 + "Owners", V1 + "Members", V1 + "Watch":
                    with self.subTest(channel.name, path=path):
                        self.assert_status(channel.start(path, {"group": "one"}).next(), "UNAVAILABLE", "joined")
                self.assertEqual([channel.ask(HEALTH + "Check", {}), health.next()], [NOT_SERVING] * 2)
            self.assert_status(by_json.ask("/R/Match", ALICE), "UNAVAILABLE", "joined")
        for channel, health in zip(channels, healths):
            self.assertEqual(health.next(), SERVING)
            self.assertEqual(channel.ask("/R/Match", ALICE), SERVICE)
            self.assertEqual(channel.ask("/R/Match", {"group": "nope"}), Status("UNKNOWN", "group not found"))

    def test_a_registry_that_is_cut_off_marks_its_answers(self):
        own = cluster.Registry(self.addCleanup, "-probe-interval-ms", "200", "-probe-timeout-ms", "100",
                               "-tcp-timeout-ms", "1000", "-leave-propagate-ms", "1")
        for service in [own.service(*member) for member in ONE + WEB[:2]]:
            self.enterContext(scenes.paused(service))
        for channel in all_clients(self.addCleanup, own.addr):
            watch = channel.start(V1 + "Watch", {"group": "one"})
            cluster.until(lambda: watch.next().get("stale"), "the watch is stale", 60)
            for path, expected in ("/R/Match", SERVICE), (V1 + "Match", OWNER):
                call = channel.start(path, ALICE)
                self.assertEqual((call.result(), call.stale), (expected, True), channel.name)


cluster.main()
