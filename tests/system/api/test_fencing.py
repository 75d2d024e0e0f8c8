# SPDX-License-Identifier: MIT
"""The fencing token of a group in etcd, in each API and library."""

import json
import re
import struct

import pytest
from harness import TIMEOUT_S, until
from protocols import Client, reads

pytestmark = pytest.mark.both_etcds

# The Go registry's API, hypothetical owners, answers for proxies, and those that name no owner.
WITHOUT_TOKEN = re.compile(
    r"/R/| /match| /members|without=|/ring/|[hH]istory|/sd/|/route/|HEAD|zone=|/hot|HotKeys|binary 15"
)


class Group:
    """The group `web` in etcd, at a registry."""

    def __init__(self, cluster):
        self.etcd = cluster.etcd()
        self.registry = cluster.registry("-etcd", self.etcd.urls)
        self.ids = set()
        self.add("m")
        self.add("m2")
        until(lambda: self.registry.get("/v1/groups")["cluster_state"] == "current")

    def add(self, name):
        """Sets `token` to the one that is published with the new member."""
        self.ids.add(name)
        self.etcd.put(f"regfast/members/web/{name}", {"Addr": "10.0.0.1:80"})

        def token():
            group = self.registry.get("/v1/groups/web")
            return {member["id"] for member in group.get("members", [])} == self.ids and group.get("fencing_token")

        self.token = until(token, f"{name} is sealed")


@pytest.fixture
def web(cluster):
    return Group(cluster)


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def test_each_answer_about_the_group_has_its_token(web):
    client = Client(web.registry.connect, None)
    forms = b'"fencing_token":%d' % web.token, varint(web.token), struct.pack("<Q", web.token | 1 << 63)
    for name, read in reads("web"):
        answer = read(client)
        assert answer.code == "ok", name
        assert any(form in answer.data for form in forms) != bool(WITHOUT_TOKEN.search(name)), name
    tokens = {group["name"]: group.get("fencing_token") for group in web.registry.get("/v1/groups")["groups"]}
    assert tokens == {"web": web.token, "registry-group": None}
    assert "fencing_token" not in web.registry.get("/v1/match/registry-group/k")


def test_a_new_token_for_the_same_members_ends_a_long_poll_and_a_cached_reply(web):
    before = web.registry.request("GET", "/v1/groups/web")
    web.etcd.put_all({"regfast/members/web/m": None})
    web.add("m")
    after = web.registry.request(
        "GET",
        f"/v1/match/web/k?since={json.loads(before.body)['version']}&wait=20s",
        headers={"If-None-Match": before.getheader("ETag")},
    )
    assert after.status == 200 and json.loads(after.body)["fencing_token"] > json.loads(before.body)["fencing_token"]


def test_the_command_line_prints_it(web):
    def printed(*arguments):
        return web.registry.regfast(arguments[0], "-json", *arguments[1:]).stdout

    for command in (
        ("match", "web", "k"),
        ("owners", "web", "k", 2),
        ("members", "web"),
        ("groups",),
        ("explain", "web", "k"),
    ):
        assert re.findall(r'"fencing_token": ?(\d+)', printed(*command)) == [str(web.token)], command
    assert "fencing_token" not in printed("members", "registry-group")


@pytest.mark.unsanitized
def test_the_libraries_return_it_with_each_owner(regfast, web):
    with regfast.Client(web.registry.addr, call_timeout=20, background=True) as client, client.watch("web") as watch:
        for name in "abc":
            web.add(name)
            until(lambda: watch.status.fencing_token == web.token, "the copy has the token")
            answers = [
                client.match("web", "k"),
                *client.match_many("web", ["k", "l"]),
                *client.owners("web", "k", 2),
                client.members("web"),
                next(group for group in client.groups() if group.name == "web"),
                watch.match("k"),
                *watch.match_many(["k"]),
                *watch.owners("k", 2),
                watch.members(),
                watch.status,
            ]
            assert {(answer.fencing_token, answer.version) for answer in answers} == {(web.token, web.token)}
        assert watch.status.resyncs == 0
        assert client.match("registry-group", "k").fencing_token is None


@pytest.mark.unsanitized
def test_a_watch_follows_a_token_at_a_new_registry_although_most_members_are_new(regfast, web):
    with regfast.Client(web.registry.addr, call_timeout=20, background=True) as client, client.watch("web") as watch:
        watch.wait(timeout=TIMEOUT_S)
        web.registry.kill()
        web.etcd.delete("regfast/members/web/", prefix=True)
        web.registry, web.ids = web.registry.again(), set()
        web.add("new")
        until(lambda: watch.status.fencing_token == web.token, "the copy has the token")
        assert watch.match("k").id == "new"
