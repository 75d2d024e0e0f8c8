# SPDX-License-Identifier: MIT
"""Our programs beside a Go registry. A Serf agent with its tags stands for it."""

import re

import pytest
from harness import until


class GoRegistry:
    """It records the announcements that it hears."""

    def __init__(self, cluster, seed):
        self.events = cluster.dir / "events"
        self.events.touch()
        self.agent = cluster.serf(
            "go_1",
            "-tag=group=registry-group",
            "-tag=addr=127.0.0.1:1",
            "-tag=replicas=10000",
            f"-join={seed.gossip}",
            f"-event-handler=member-join,member-update=cat >>{self.events}",
        )
        self.gossip = seed.wait_for(r"node_joined name='go_1' address=(\S+)")[1]

    def heard(self, name):
        """The tags of each announcement of that member."""
        lines = (line.split("\t") for line in self.events.read_text(encoding="utf-8").split("\n")[:-1])
        return [dict(tag.split("=") for tag in line[3].split(",")) for line in lines if line[0] == name]


def register(name, seed, *options):
    return [
        "register",
        "-check",
        "none",
        "-group",
        "web",
        "-id",
        name,
        "-addr",
        "10.0.0.1:80",
        "-bind",
        "127.0.0.1:0",
        "-bind-advertise=",
        "-registries",
        f",{seed.gossip},",
        *options,
    ]


def ask(registry, *arguments):
    return registry.regfast(*arguments, code=None).stdout


def warnings(registry):
    return re.findall(r"placement_differs (.*)", registry.log())


@pytest.fixture
def ours(cluster):
    return cluster.registry("-placement", "crc32", "-registries=", "-advertise=", name="app_registry_1")


@pytest.fixture
def go(cluster, ours):
    return GoRegistry(cluster, ours)


def test_a_service_announces_10000_or_is_never_seen(cluster, ours, go):
    for seed in go, ours:
        done = cluster.regfast(*register("light", seed, "-weight", "1000"), code=None)
        assert (done.returncode, done.stdout, done.stderr) == (
            1,
            "",
            "regfast: register 'light': weight 1000: only 10000 is allowed while the Go registry 'go_1' "
            "is in the cluster, because it applies the weight of the first member that it sees to the entire group\n",
        )
    cluster.start(cluster.build.regfast, *register("web_1", go))
    assert until(lambda: go.heard("web_1"), "web_1 is heard") == [
        {"group": "web", "addr": "10.0.0.1:80", "replicas": "10000"}
    ]
    assert re.fullmatch(
        r"web_1\t10.0.0.1:80\t10000\talive\thealthy\tyes\tregistered\t\S+\tgossip\t-\n",
        until(lambda: ask(ours, "members", "web"), "web_1 is listed", 90),
    )
    assert "light" not in go.agent.output() + ours.log()
    assert "EventMemberUpdate" not in go.agent.output()
    assert re.search(r"web_2\s.*\s10000\s", ask(ours, "what-if", "web", "-add", "web_2"))


def test_registries_announce_their_placement_and_warn_once_of_another(cluster, ours, go):
    assert until(lambda: go.heard("app_registry_1"), "ours is heard") == [
        {
            "group": "registry-group",
            "addr": ours.addr,
            "replicas": "10000",
            "default-placement": "crc32",
            "peer-version": "3",
        }
    ]
    other = cluster.registry("-placement", "v2", join=ours, name="other")
    until(lambda: len(warnings(other)) >= 2 and warnings(ours), "both warn")
    other.stop()  # "leaving" is a second announcement
    text = 'text="clients get different owners for the same key:'
    same = f'{text} start all registries with the same -placement"'
    assert warnings(ours) == [f"id='other' theirs='v2' ours=crc32 {same}"]
    assert sorted(warnings(other)) == [
        f"id='app_registry_1' theirs='crc32' ours=v2 {same}",
        f"id='go_1' theirs='crc32' ours=v2 {text} in a cluster with a Go registry, start this registry with -placement crc32\"",
    ]
