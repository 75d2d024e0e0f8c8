# SPDX-License-Identifier: MIT
"""The routes that feed the page: /v1/status, /v1/ring, /v1/changes and /v1/registries."""
import select
import socket
import unittest

import cluster
from cluster import Registry, until


class Routes(unittest.TestCase):
    def setUp(self):
        self.registry = Registry(self.addCleanup, "-workers", "2")

    def survey(self):
        return self.registry.get("/v1/registries")["registries"]

    def test_status_counts_lookups_and_their_latency(self):
        until(lambda: self.registry.states("registry-group"), "the registry lists itself")
        for key in range(20):
            self.registry.get(f"/v1/match/registry-group/{key}")
        until(lambda: sum(count for _, count in self.registry.get("/v1/status")["latency_ns"]) >= 20, "latencies")
        status = self.registry.get("/v1/status")
        expected = {"id": "registry-1", "gossip": self.registry.gossip, "contact": "good", "placement": "v1",
                    "lookups": 20, "version": self.registry.get("/v1/groups")["version"]}
        self.assertEqual({name: status[name] for name in expected}, expected)

    def test_ring_and_changes_follow_the_members(self):
        self.assertEqual(self.registry.get("/v1/ring/web")["code"], "not_found")
        self.registry.service("web", "web-1", "10.0.0.1:80", "-weight", "1")
        self.assertEqual(self.registry.get("/v1/ring/web"), {"places": [["web-1"]] * 180})
        self.registry.service("web", "web-2", "10.0.0.2:80", "-weight", "1")
        places = self.registry.get("/v1/ring/web")["places"]
        for key in range(50):  # The ring has two arcs, so a key has the owners of a place beside it.
            answer = self.registry.get(f"/v1/explain/web/{key}")
            index = int(answer["position"] * 180)
            self.assertIn([answer["owner"]["id"], answer["next"]["id"]], (places * 2)[index:index + 2])

        changes = self.registry.get("/v1/changes")["changes"]
        self.assertLessEqual(changes[0].pop("age_ms"), changes[-1]["age_ms"])
        self.assertEqual(changes[0], {"group": "web", "id": "web-2", "before": None,
                                      "after": {"state": "alive", "weight": 1}, "more": 0})

    def test_registries_are_asked_for_their_digests_until_they_leave(self):
        self.assertEqual(self.registry.get("/v1/registries"), {"age_ms": None, "registries": [], "omitted": 0})
        other = Registry(self.addCleanup, "-registries", self.registry.gossip, name="other")
        until(lambda: len(other.states("registry-group")) == 2, "the registries meet")
        digest = other.get("/v1/groups")["digest"]
        until(lambda: self.survey() == [{"id": "registry-1", "addr": self.registry.addr, "digest": digest},
                                        {"id": "other", "addr": other.addr, "digest": digest}], "both agree")
        other.stop()
        until(lambda: len(self.survey()) == 1, "the other one is not listed")

    def test_an_address_of_another_registry_is_no_agreement(self):
        Registry(self.addCleanup, "-registries", self.registry.gossip, "-advertise", self.registry.addr, name="other")
        error = f"{self.registry.addr} leads to the registry 'registry-1'; check -advertise"
        until(lambda: self.survey()[1:] == [{"id": "other", "addr": self.registry.addr, "error": error}], "the error")

    def test_one_request_causes_one_survey_and_a_registry_stops_during_a_survey(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        other = Registry(self.addCleanup, "-registries", self.registry.gossip,
                         "-advertise", f"127.0.0.1:{silent.getsockname()[1]}", name="other")
        until(lambda: "other" in self.registry.states("registry-group"), "the registries meet")
        other.kill()

        def is_called(seconds):
            return select.select([silent], [], [], seconds)[0] and self.enterContext(silent.accept()[0])

        self.survey()
        self.assertTrue(is_called(30))
        self.assertFalse(is_called(3.5))
        until(lambda: ["error" in answer for answer in self.survey()] == [False, True], "the time-out")
        until(lambda: self.survey() and is_called(0), "the next survey")
        self.registry.stop()


cluster.main()
