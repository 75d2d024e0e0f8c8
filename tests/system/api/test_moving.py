# SPDX-License-Identifier: MIT
"""Our programs beside a Go registry. A Serf agent with its tags stands for it."""
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import cluster
from cluster import until

REGFAST = cluster.BUILD / "bin/regfast"


class GoRegistry(cluster.Process):
    """It writes down the announcements that it hears."""

    def __init__(self, cleanup, seed):
        self.events = tempfile.NamedTemporaryFile()
        cleanup(self.events.close)
        super().__init__(cleanup, "serf", "agent", "-node=go_1", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0",
                         "-tag=group=registry-group", "-tag=addr=127.0.0.1:1", "-tag=replicas=10000",
                         f"-join={seed.gossip}", f"-event-handler=member-join,member-update=cat >>{self.events.name}")
        self.gossip = until(lambda: re.search(r"member_join\w* name='?go_1'? address=(\S+)", seed.log()), "it joins")[1]

    def heard(self, name):
        """The tags of each announcement of that member."""
        lines = (line.split("\t") for line in Path(self.events.name).read_text(encoding="utf-8").split("\n")[:-1])
        return [dict(tag.split("=") for tag in line[3].split(",")) for line in lines if line[0] == name]


def register(name, seed, *options):
    return [REGFAST, "register", "-group", "web", "-id", name, "-addr", "10.0.0.1:80", "-bind", "127.0.0.1:0",
            "-bind-advertise=", "-registries", f",{seed.gossip},", *options]


def ask(registry, *arguments):
    run = subprocess.run([REGFAST, "-s", registry.addr, *arguments], capture_output=True, text=True, check=False)
    return run.stdout


def warnings(registry):
    return re.findall(r"placement_differs (.*)", registry.log())


@unittest.skipUnless(shutil.which("serf"), "serf is not installed")
class Moving(unittest.TestCase):
    def setUp(self):
        self.ours = cluster.Registry(self.addCleanup, "-placement", "crc32", "-registries=", "-advertise=",
                                     name="app_registry_1")
        self.go = GoRegistry(self.addCleanup, self.ours)

    def test_a_service_announces_10000_or_is_never_seen(self):
        for seed in self.go, self.ours:
            run = subprocess.run(register("light", seed, "-weight", "1000"), capture_output=True, text=True,
                                 timeout=60, check=False)
            self.assertEqual((run.returncode, run.stdout, run.stderr), (
                1, "", "regfast: register 'light': weight 1000: only 10000 is allowed while the Go registry 'go_1' "
                "is in the cluster, because it gives a whole group the weight of the first member that it meets\n"))
        cluster.Process(self.addCleanup, *register("web_1", self.go))
        self.assertEqual(until(lambda: self.go.heard("web_1"), "web_1 is heard"),
                         [{"group": "web", "addr": "10.0.0.1:80", "replicas": "10000"}])
        self.assertEqual(until(lambda: ask(self.ours, "members", "web"), "web_1 is listed", 90),
                         "web_1\t10.0.0.1:80\t10000\talive\n")
        self.assertNotIn("light", self.go.log() + self.ours.log())
        self.assertNotIn("EventMemberUpdate", self.go.log())
        self.assertRegex(ask(self.ours, "what-if", "web", "-add", "web_2"), r"web_2\s.*\s10000\s")

    def test_registries_announce_their_placement_and_warn_once_of_another(self):
        self.assertEqual(until(lambda: self.go.heard("app_registry_1"), "ours is heard"), [
            {"group": "registry-group", "addr": self.ours.addr, "replicas": "10000", "default-placement": "crc32"}])
        other = cluster.Registry(self.addCleanup, "-registries", self.ours.gossip, name="other")
        until(lambda: len(warnings(other)) >= 2 and warnings(self.ours), "both warn")
        other.stop()  # "leaving" is a second announcement
        text = 'text="clients get different owners for the same key:'
        same = f'{text} start all registries with the same -placement"'
        self.assertEqual(warnings(self.ours), [f"id='other' theirs='v1' ours=crc32 {same}"])
        self.assertEqual(sorted(warnings(other)), [
            f"id='app_registry_1' theirs='crc32' ours=v1 {same}",
            f"id='go_1' theirs='crc32' ours=v1 {text} beside a Go registry, start this one with -placement crc32\""])


cluster.main()
