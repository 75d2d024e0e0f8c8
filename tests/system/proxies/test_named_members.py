# SPDX-License-Identifier: MIT
"""The shipped configurations name the member that they have chosen, so that no other process serves its requests."""

import json
from urllib.parse import quote

import pytest
from harness import until
from harness.cluster import Build
from harness.proxy import NOTES, Proxies, build_proxy, request
from harness.releases import release_tree
from harness.rooms import NEWEST, PROXIES, ROOMS, Site, path_of
from scene import ATTEMPTS, REFUSAL, Member, Scene

pytestmark = pytest.mark.full
each_proxy = pytest.mark.parametrize("kind", PROXIES + NEWEST)

NAME = "Regfast-Member"
WEBSOCKET = {"Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "A" * 22 + "=="}
VISITORS = (
    {},
    {NAME: "billing/a"},
    {NAME: "billing/a", "Connection": NAME},
    {NAME: "billing/a", "Connection": "Upgrade"} | WEBSOCKET,
    {NAME: "billing/a", "Connection": f"Upgrade, {NAME}"} | WEBSOCKET,
)


def assert_names(site, path, member, expected):
    """No visitor may change the values of the header that the member gets."""
    until(lambda: site.request(path).status == 200, "the proxy reaches the member")
    for headers in VISITORS:
        member.names.clear()
        assert (site.request(path, headers=headers).status, len(member.names)) == (200, 1), headers
        assert [name for name in member.names[0] or () if name] == expected, headers


@each_proxy
def test_a_visitor_can_neither_set_nor_remove_the_name(cluster, kind):
    scene = Scene(cluster, kind)
    assert_names(scene.site, scene.path, scene.a, ["rooms/a"])


@each_proxy
def test_an_answer_that_may_be_stale_names_the_member_too(cluster, kind):
    site = Site(cluster)
    member = Member(site, "a")
    for registry in site.registries[1:]:
        registry.kill()
    until(lambda: site.registries[0].request("GET", "/v1/route/rooms?header=a", headers={"a": "b"}).status == 503)
    site.start_proxy(kind)
    assert_names(site, "/?room=a", member, ["rooms/a"])


@each_proxy
def test_the_longest_names(cluster, kind):
    """The lookup's reply has the group, two ids and a zone, in which every byte is escaped."""
    site, longest = Site(cluster), "é" * 127 + "!"
    escaped, member = quote(longest), Member(site, longest, group=longest)
    for registry in site.registries:
        registry.put(longest, longest, registry.members(longest)[longest]["addr"], meta={"zone": longest})

    def edit(text):  # Caddy 2.6 escapes the path itself
        for place in "/v1/route/", "regfast_route ", "?group=":
            text = text.replace(place + "rooms", place + (longest if kind == "caddy" else escaped))
        return text

    site.start_proxy(kind, key=f"query=room&zone={escaped}", edit=edit)
    assert_names(site, "/?room=a", member, [f"{escaped}/{escaped}"])


@each_proxy
def test_a_registry_of_0_7_0_gives_no_name(cluster, kind):
    cluster.build = Build(release_tree("0.7.0", "bin/registry") / "build/release")
    site = Site(cluster, warm=False)
    member = Member(site, "a")
    site.start_proxy(kind, "failover")
    assert_names(site, "/?room=a", member, [])


@pytest.mark.data_dirs
@pytest.mark.parametrize("kind", ATTEMPTS)
def test_a_repeated_request_names_the_new_owner(cluster, kind):
    scene = Scene(cluster, kind)

    class MoveBeforeRefusing(list):
        def pop(self, _):
            scene.site.registries[0].regfast("drain", "rooms", "a")
            scene.site.await_ring("a", False)
            return REFUSAL

    scene.a.replies, scene.b.names = MoveBeforeRefusing([REFUSAL]), []
    assert scene.site.request(scene.path, "POST", b"body").member == "b"
    assert (scene.a.names[-1], scene.b.names) == (["rooms/a"], [["rooms/b"]])


@pytest.mark.parametrize("kind", ["nginx", "nginx-newest"])
@pytest.mark.parametrize("release", [None, "0.7.0"])
def test_a_failover_names_the_successor(cluster, kind, release):
    if release:
        cluster.build = Build(release_tree(release, "bin/registry") / "build/release")
    site = Site(cluster, warm=not release)
    successor = Member(site, "b é")
    site.put("dead", f"{site.host.ip}:1")
    site.start_proxy(kind, "failover")
    room = next(room for room, owner in site.owners().items() if owner == "dead")
    assert_names(site, "/a%20b" + path_of(room)[1:], successor, [] if release else ["rooms/b%20%C3%A9"])


@pytest.mark.unsanitized
@each_proxy
def test_a_sidecar_of_another_group_runs_no_request(cluster, tmp_path_factory, kind):
    """It has the address and the id of a member that is dead but still listed, and it owns all keys of its group."""
    site = Site(cluster)
    sidecars = Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp()), site.registries, "-drain", "200ms")
    unrelated = sidecars.sidecar("a", "-group", "billing", "-mode", "carry", server=NOTES, host=site.host).await_ready()
    assert unrelated.request("POST", "/notes?room=invoice", "secret")[0] == 200
    site.put("a", f"{site.host.ip}:{unrelated.port}")
    site.start_proxy(kind)

    def is_refused():
        assert site.request("/notes" + path_of(ROOMS[0])[1:], "POST", b"x").status >= 500
        return 'code="421"' in unrelated.status("/metrics") and unrelated.metric('response_seconds_count{code="421"}')

    until(is_refused, "the proxy reaches the other service")
    for headers in {}, {NAME: "billing/a"}, {"Connection": "Upgrade"} | WEBSOCKET:
        reply = site.request("/notes?room=invoice", headers=headers)
        assert (reply.status, b"secret" in reply.body) == (503, False), headers
    assert json.loads(request(unrelated.server_port, "GET", "/", host=site.host)[1])["notes"] == {"invoice": "secret"}
