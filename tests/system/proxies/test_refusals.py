# SPDX-License-Identifier: MIT
"""What the shipped configurations do with a member's refusal, and with the endpoint of the handover."""

import contextlib
import http.client
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import until
from harness.proxy import NOTES, Proxies, build_proxy
from harness.rooms import NEWEST, PROXIES, ROOMS, Site, path_of
from scene import ATTEMPTS, HANG_UP, HEADER, REFUSAL, Scene

pytestmark = pytest.mark.full


@pytest.mark.parametrize("kind", PROXIES + NEWEST)
def test_the_endpoint_of_the_handover_is_not_passed_on(cluster, kind):
    scene = Scene(cluster, kind)
    for path in "/.regfast/handover", "/app/.regfast/handover", "/regfast.v1.Handover/Transfer":
        reply, count = scene.post(path=path + scene.path[1:])
        assert (reply.status, count) == (404, 0), path
    assert scene.post(path=scene.path + "&next=/.regfast/handover")[0].member == "a"


@pytest.mark.parametrize("kind", PROXIES + NEWEST)
def test_only_a_refusal_is_repeated_and_no_visitor_sees_one(cluster, kind):
    scene = Scene(cluster, kind)
    reply, count = scene.post(*[REFUSAL] * 30)
    assert (reply.status, reply.headers[HEADER], count) == (503, None, ATTEMPTS.get(kind, 1))
    assert reply.headers["Retry-After"] == (None if kind == "traefik" else "1")
    reply, count = scene.post((421, {}))
    assert (reply.status, count) == (503 if kind == "traefik" else 421, 1)
    for status in 200, 401, 403, 500, 502, 503:
        reply, count = scene.post((status, {HEADER: "1"}))
        assert (reply.status, reply.member, count) == (status, "a", 1)
    for method in "POST", "PUT":
        reply, count = scene.post(HANG_UP, method=method)
        assert (reply.status in (502, 503), count) == (True, 1)
    if kind in ATTEMPTS:
        for status in 201, 421, 500:
            reply, count = scene.post(REFUSAL, (status, {}))
            assert (reply.status, count) == (status, 2)


@pytest.mark.data_dirs
@pytest.mark.parametrize("kind", ATTEMPTS)
def test_an_upload_follows_a_key_that_moves_meanwhile(cluster, kind):
    def lookups():
        texts = (registry.metrics() for registry in site.registries)
        return [
            line
            for text in texts
            for line in text.splitlines()
            if line.startswith("regfast_requests_total") and "route" in line
        ]

    scene = Scene(cluster, kind)
    site, body = scene.site, bytes(range(256)) * 1000
    scene.a.replies = [REFUSAL]
    with contextlib.closing(http.client.HTTPConnection("rooms.example.com")) as upload:
        before = lookups()
        upload.sock = site.connect()
        upload.request("POST", scene.path, body[:1], {"Content-Length": len(body)})
        until(lambda: lookups() != before, "the proxy has looked the key up")
        site.registries[0].regfast("drain", "rooms", "a")
        site.await_ring("a", False)
        upload.send(body[1:])
        assert upload.getresponse().status == 200
    assert (scene.a.replies, scene.b.requests) == ([], [(scene.path, body)])


@pytest.mark.unsanitized
@pytest.mark.parametrize("kind", ATTEMPTS)
def test_sidecars_carry_state_behind_the_proxy(cluster, tmp_path_factory, kind):
    def rolling_restart():
        for name, sidecar in sidecars.items():
            sidecar.stop()
            join(name)

    def join(name):
        return group.join(name, "-mode", "carry", server=NOTES, host=site.host)

    def append(room):
        """Returns whether the write was accepted. The reply must have all accepted writes, and no others."""
        reply = site.request("/notes" + path_of(room)[1:], "POST", b"x")
        if reply.status == 503:
            return False
        notes[room] += b"x"
        assert (reply.status, reply.body) == (200, notes[room])
        return True

    def append_to_all():
        for room in ROOMS:
            until(lambda: append(room), f"{room} is served")

    site, notes = Site(cluster), dict.fromkeys(ROOMS, b"")
    group = Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp()), site.registries)
    sidecars = {name: join(name) for name in "ab"}
    site.start_proxy(kind)
    append_to_all()
    with ThreadPoolExecutor() as pool:
        restart = pool.submit(rolling_restart)
        while not restart.done():
            append_to_all()
        restart.result()
    append_to_all()


@pytest.mark.parametrize("kind", ["nginx", "nginx-newest"])
def test_nginx_does_not_fail_over_after_the_owner_has_got_the_request(cluster, kind):
    scene = Scene(cluster, kind, "failover")
    for replies in [(502, {})], [HANG_UP], [REFUSAL, HANG_UP]:
        reply, count = scene.post(*replies)
        assert (reply.status, count, scene.b.requests) == (502, len(replies), [])
