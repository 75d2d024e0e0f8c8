# SPDX-License-Identifier: MIT
"""The shipped configurations in nginx, HAProxy, Caddy, Traefik and Envoy."""

import collections
import contextlib
import http.client
import itertools
import json
import math
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from urllib.parse import quote, quote_plus

import pytest
from harness import TIMEOUT_S, TOP, until
from harness.rooms import CLIENT_IP, ECHO, HUB, NEWEST, PROXIES, ROOMS, Site, Visitors, path_of

pytestmark = pytest.mark.full
each_proxy = pytest.mark.parametrize("kind", PROXIES + NEWEST)

ODD_KEYS = [
    "Alice",
    "alice",
    "a b",
    "a+b",
    "a&b=c",
    "a;b",
    "100%",
    "%41",
    "a/b",
    "..",
    "é😀",
    '"a"',
    "{a}",
    "$a",
    "k" * 2000,
]
ROUTING_HEADERS = (
    "Regfast-Id",
    "Regfast-Addr",
    "Regfast-Next",
    "Regfast-Zone",
    "Regfast-Is-Owner",
    "Regfast-Member",
    "Forwarded",
    "X-Real-IP",
    "X-Forwarded-For",
    "X-Forwarded-Host",
    "X-Forwarded-Port",
    "X-Forwarded-Prefix",
    "X-Forwarded-Proto",
    "X-Forwarded-Uri",
)
TOLERANCE_S = 0.05


@pytest.fixture
def site(cluster):
    site = Site(cluster)
    site.start_members()
    return site


def start_proxy(site, kind, *enabled, **options):
    site.start_proxy(kind, *enabled, **options)
    until(lambda: site.request("/").status == 400, "the proxy reaches a registry")
    if kind == "traefik" and site.members:  # as docs/reference/proxies.md advises; the request has a key in every place
        headers = {"X-Room": "a", "session_id": "a", "Cookie": "room=a"}
        until(lambda: site.request("/rooms/a?room=a", headers=headers).status != 503, "Traefik has polled the members")


@each_proxy
def test_requests_reach_the_owner_unchanged(site, kind):
    start_proxy(site, kind)
    assert site.routes(ROOMS + ODD_KEYS) == site.owners(ROOMS + ODD_KEYS)
    for key, owner in site.owners(ODD_KEYS).items():
        path = f"/a%20b/c?x=1&room={quote_plus(key)}&rooms=2"
        reply = site.request(path)
        assert (reply.member, json.loads(reply.body)["url"]) == (owner, path)
    for path in "/", "/?room=", "/?Room=a", "/?room=a&room=b", "/?room=a#b":
        assert site.request(path).status == 400, path

    # All of these are meant for the member, or claim to come from the proxy.
    room, owner = next((room, owner) for room, owner in site.owners().items() if owner != "m1")
    other = next(room for room, owner in site.owners().items() if owner == "m1")
    for headers in (
        {"Authorization": "Bearer mine"},
        {"Content-Type": "application/grpc"},
        {"Content-Type": "application/proto"},
        {"If-None-Match": "*"},
        {"Origin": "https://example.com"},
        {"Expect": "100-continue"},
        {"Regfast-Id": "m1", "Regfast-Addr": f"{site.host.ip}:8081"},
        {"X-Forwarded-Uri": path_of(other)},
    ):
        for method, size in ("GET", 0), ("POST", 200_000), ("PUT", 5), ("DELETE", 0), ("OPTIONS", 0):
            reply = site.request(path_of(room), method, b"x" * size or None, headers)
            assert (reply.status, reply.member) == (200, owner), (method, headers, reply.body)
            seen = json.loads(reply.body)
            assert (seen["method"], seen["size"], seen["headers"]["host"]) == (method, size, "rooms.example.com")
            for name in "Authorization", "Content-Type":
                assert seen["headers"].get(name.lower()) == headers.get(name)
        assert site.request(path_of(room), "HEAD", headers=headers).member == owner
        reply = site.request("/", headers=headers)
        is_grpc = kind == "envoy" and "application/grpc" in headers.values()  # Envoy translates 400 to INTERNAL
        assert (reply.status, reply.headers["grpc-status"]) == ((200, "13") if is_grpc else (400, None))


@each_proxy
def test_lookups_reuse_their_connections(site, kind):
    def count():
        return sum(registry.metric("connections_accepted_total") for registry in site.registries)

    start_proxy(site, kind)
    before = count()
    with Load(site, rate=500) as load:
        load.await_more(1000)
    assert not load.failures() and count() - before < 200


@each_proxy
def test_a_key_in_a_header_a_cookie_or_the_path(site, kind):
    owners = site.owners([f"Key+{i}%41" for i in range(30)])
    for place, request in {
        "header=X-Room": lambda key: site.request("/", headers={"x-room": key}),
        "header=session_id": lambda key: site.request("/", headers={"session_id": key}),
        "cookie=room": lambda key: site.request("/", headers={"Cookie": f'a=1; room="{key}"; b=2'}),
        "segment=2": lambda key: site.request(f"/rooms/{quote(key, safe='+')}/log?a=1"),
    }.items():
        start_proxy(site, kind, key=place)
        assert {key: request(key).member for key in owners} == owners, place
        site.stop_proxy()


@each_proxy
@pytest.mark.parametrize(
    "key, passed", [("query=room", set()), ("header=X-Room", {"x-room"}), ("cookie=room", {"cookie"})]
)
def test_a_lookup_uses_http_1_and_gets_only_the_header_of_the_key(cluster, kind, key, passed):
    site = Site(cluster, secure=True)
    server = cluster.start(
        "node", Path(__file__).with_name("print_lookups.js"), site.secure.registry_dir, 8090, host=site.host
    )
    site.start_proxy(
        kind,
        key=key,
        edit=lambda text: re.sub(
            "|".join(each.addr.replace(":", "(:|, port_value: )") for each in site.registries),
            lambda found: f"127.0.0.1{found[found.lastindex]}8090",
            text,
        ),
    )
    headers = dict.fromkeys(
        ("X-Room", "X-Other", "Accept-Language", "User-Agent", "Authorization", "Origin", "Content-Type"), "visitor"
    )

    def has_lookup():
        site.request("/?room=a", headers=headers | {"Cookie": "room=visitor"})
        return len(server.output().splitlines()) > count

    count = len(server.output().splitlines()) + 1
    until(has_lookup)
    version, seen = json.loads(server.output().splitlines()[-1])
    assert version == "1.1"
    if kind.startswith("caddy"):  # 2.6.2 has no allowlist of headers
        passed = passed | {"x-room", "x-other", "accept-language", "user-agent", "origin"}
    assert {name for name, value in seen.items() if "visitor" in value} == passed


@each_proxy
def test_a_first_visit_without_the_cookie_reaches_any_member(site, kind):
    site.start_proxy(kind, key=re.search(r"`(cookie=room&.*?)`", (TOP / "docs/guides/proxies.md").read_text())[1])
    until(lambda: site.request("/").status == 200, "the proxy reaches a registry")
    for headers in {}, {"Cookie": "a=1; room="}:
        assert {site.request("/", headers=headers).member for _ in range(100)} == set(site.members)
    owners = site.owners([f"k{i}" for i in range(30)])
    assert {key: site.request("/", headers={"Cookie": "room=" + key}).member for key in owners} == owners


def assert_has_only_the_proxys_headers(site, path, more=()):
    """Returns the member that has answered."""
    reply = site.request(path, headers=dict.fromkeys(ROUTING_HEADERS, "192.0.2.1") | dict(more))
    assert reply.status == 200 and b"192.0.2.1" not in reply.body, reply.body
    seen = json.loads(reply.body)["headers"]
    assert [seen["x-forwarded-" + name].split(",")[0] for name in ("for", "host", "proto")] == [
        CLIENT_IP,
        "rooms.example.com",
        "http",
    ]
    return reply.member


@each_proxy
def test_a_clients_routing_headers_reach_neither_the_registry_nor_the_member(site, kind):
    start_proxy(site, kind)
    for room, owner in site.owners(ROOMS[:10]).items():
        for more in {}, {"Connection": "Regfast-Addr"}, {"X-Envoy-Original-Dst-Host": f"{site.host.ip}:8081"}:
            assert assert_has_only_the_proxys_headers(site, path_of(room), more) == owner
    for name, key in {"X-Forwarded-For": CLIENT_IP, "X-Forwarded-Host": "rooms.example.com"}.items():
        site.stop_proxy()
        site.start_proxy(kind, key="header=" + name)
        until(lambda: site.request("/").status == 200, "the proxy reaches a registry")
        assert {site.request("/", headers={name: f"192.0.2.{i}"}).member for i in range(20)} == {
            site.owners([key])[key]
        }, name


@each_proxy
def test_a_client_cannot_add_or_change_a_setting(cluster, kind):
    """A registry replies 400 to each of these settings, so none may arrive as one."""
    settings = "query=a&cookie=a&allow=x&missing=x&spread=x&cost=x&zone=&unknown=x"
    paths = ["/", f"/&{settings}", f"/{settings}/uri/", f"/%3F{settings}", f"/v1/route/carts/{settings}/uri/"]
    headers = dict.fromkeys(
        ("X-Forwarded-Uri", "X-Original-Uri", "X-Envoy-Original-Path"), f"/v1/route/carts?{settings}"
    )

    def statuses(query):
        return {site.request(f"{path}?{query}", headers=headers).status for path in paths}

    site = Site(cluster)
    start_proxy(site, kind)
    assert statuses(f"room=a&{settings}") == {503}  # the group is empty, so the proxy also asks with allow=stale
    site.start_members(1)
    assert statuses(f"room=a&{settings}") == statuses(f"{settings}&room=a%26unknown=x") == {200}
    assert statuses("missing=any") == statuses("query=a&a=1") == {400}
    for path in (
        "/../../query=room&missing=any/uri/",
        "/%2e%2e/%2e%2e/query=room&missing=any/uri/",
        "/_regfast/stale?missing=any",
    ):
        assert site.request(path).status in (400, 404), path


@each_proxy
def test_a_registry_on_loopback_accepts_the_host_of_a_lookup(cluster, kind):
    site = Site(cluster)
    local = cluster.registry("-addr", "127.0.0.1:0", "-bind", "127.0.0.1:0", host=site.host)
    local.addr = f"127.0.0.1:{local.port}"
    site.registries = [local] * 3
    start_proxy(site, kind)  # it would refuse the client's Host with 403


@each_proxy
def test_an_empty_group_and_then_odd_members(cluster, kind):
    site = Site(cluster)
    start_proxy(site, kind)
    assert set(site.routes(ROOMS[:10]).values()) == {503}
    assert site.request("/?room=a", headers={"Regfast-Addr": site.registries[0].addr}).status == 503
    names = ["a", "A", "a.b@file", '`a` "b" \\ {{c}}', "é" * 127, "é" * 126 + "e"]
    for port, name in enumerate(names, 8081):
        cluster.start("node", ECHO, quote(name), port, host=site.host)
        until(lambda: f":{port} " in site.host.run("ss", "-Hltn").stdout, "the member listens")
        site.put(name, f"[::1]:{port}" if port % 2 else f"{site.host.ip}:{port}")
    owners = {room: quote(owner) for room, owner in site.owners().items()}
    assert len(set(owners.values())) == len(names)
    assert site.routes() == owners


@pytest.mark.parametrize("kind", ["haproxy", "envoy"])
def test_a_member_with_a_host_name_is_refused(cluster, kind):
    site = Site(cluster)
    site.put("a", "localhost:80")
    start_proxy(site, kind)
    assert site.routes(["a"]) == {"a": 503}


@pytest.mark.parametrize("kind", ["caddy", "caddy-newest"])
def test_caddy_repeats_a_lookup_that_another_server_has_answered(site, kind):
    """Caddy can send a lookup to a member (docs/reference/proxies.md). Here a web server replaces the first registry."""
    for status in 200, 302, 404:
        server = f":8090 {{\n respond /livez 200\n respond {status}\n}}\n"
        site.start_proxy(kind, edit=lambda text: text.replace(site.registries[0].addr, "127.0.0.1:8090") + server)
        time.sleep(1.5)  # the first health check can come before the web server listens
        assert site.routes() == site.owners(), status
        site.stop_proxy()


def test_nginx_can_fail_over_to_the_successor(site):
    site.put("dead", f"{site.host.ip}:1")
    start_proxy(site, "nginx", "failover")
    assert "dead" in site.owners().values()
    routes = site.routes()
    assert_has_only_the_proxys_headers(
        site, path_of(next(room for room, owner in site.owners().items() if owner == "dead"))
    )
    for registry in site.registries:
        registry.request("DELETE", "/v1/groups/rooms/members/dead")
    assert routes == site.owners()


@pytest.mark.parametrize("middlewares", ["[pause, reply-510]", "[reply-510]"], ids=["shipped", "without-pause"])
def test_traefik_confirms_no_request_that_has_reached_no_member(cluster, middlewares):
    """Traefik stalls again and again, as on a busy host. Without the pause, refusals also overtake the requests' bodies."""

    def edit(text):  # no router ever comes
        return text.replace("?group=rooms", "?group=other").replace("[pause, reply-510]", middlewares)

    site = Site(cluster)
    site.put("a", f"{site.host.ip}:8081")
    start_proxy(site, "traefik", edit=edit)
    with ThreadPoolExecutor(16) as pool:
        replies = [pool.submit(site.request, "/?room=a", "POST", b"x" * size) for size in [0, 1, 5000, 300_000] * 8]
        while wait(replies, timeout=0.03).not_done:
            with site.proxy.paused():
                time.sleep(0.11)  # longer than Traefik's default flushInterval
    assert collections.Counter(reply.result().status for reply in replies) == {503: 32}


def test_traefik_does_not_delay_a_stream_from_a_new_member(cluster):
    site = Site(cluster)
    start_proxy(site, "traefik")

    def stream_from_a_new_address():
        """Returns whether the request had to wait for a poll."""
        with (
            site.host.socket() as listener,
            contextlib.closing(http.client.HTTPConnection("rooms.example.com")) as visitor,
        ):
            listener.settimeout(TIMEOUT_S)
            listener.bind((site.host.ip, 0))
            listener.listen()
            site.put("a", f"{site.host.ip}:{listener.getsockname()[1]}")
            visitor.sock = site.connect()
            visitor.request("GET", "/?room=a")
            with listener.accept()[0] as member:
                request = member.recv(65536)
                member.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n")
                assert visitor.getresponse().read(5) == b"first"
        return b"Regfast-Again: 1" in request

    until(stream_from_a_new_address, "a request arrives before its router")


def test_traefik_serves_two_groups(site):
    site.cluster.start("node", ECHO, "cart", 8099, host=site.host)
    for registry in site.registries:
        registry.request("PUT", "/v1/groups/carts/members/m1", {"addr": f"{site.host.ip}:8099"})
    router = "    carts: {entryPoints: [web], rule: 'PathPrefix(`/carts`)', middlewares: [carts-owner]}\n"
    middleware = (
        "    carts-owner:\n      forwardAuth: {address: 'http://127.0.0.1:9797/v1/route/carts?segment=2', "
        "authResponseHeaders: [Regfast-Addr]}\n"
    )
    start_proxy(
        site,
        "traefik",
        edit=lambda text: (
            text.replace("?group=rooms", "")
            .replace("[rooms, ", "[rooms, carts, ")
            .replace("\n  routers:\n", "\n  routers:\n" + router)
            .replace("\n  middlewares:\n", "\n  middlewares:\n" + middleware)
        ),
    )
    until(lambda: site.request("/carts/1").member == "cart")
    assert site.routes() == site.owners()


@each_proxy
def test_tokens(cluster, kind):
    site = Site(cluster, secure=True)
    site.start_members(2)
    start_proxy(site, kind)
    assert site.routes() == site.owners()
    for headers in {}, {"Authorization": "Bearer mine"}:
        reply = site.request("/?room=a", headers=headers)
        assert json.loads(reply.body)["headers"].get("authorization") == headers.get("Authorization")
        assert site.secure.token("proxy").encode() not in reply.body + bytes(reply.headers)
    site.stop_proxy()

    # The client's token does not replace the proxy's.
    site.secure.add("other", "read:carts")
    for registry in site.registries:
        registry.reload()
    site.start_proxy(kind, token="other")
    refusal = 503 if kind.startswith(("nginx", "haproxy")) else 403
    until(lambda: site.request("/?room=a", headers=site.secure.header()).status == refusal, "the lookup is refused")
    site.stop_proxy()

    site.start_proxy(kind, edit=lambda text: text.replace("registry-group.regfast", "other.regfast"))
    assert site.request("/?room=a").status >= 500


class Load:
    """Requests for all rooms, at `rate` a second, on eight persistent connections. `done` has a Done for each."""

    Done = collections.namedtuple("Done", "room sent received status member")

    def __init__(self, site, rate):
        self.done, self._ended = [], threading.Event()
        self._pool = ThreadPoolExecutor(8)
        self._runs = [self._pool.submit(self._run, site, ROOMS[i::8], 8 / rate) for i in range(8)]

    def _run(self, site, rooms, interval_s):
        with contextlib.closing(http.client.HTTPConnection("rooms.example.com")) as connection:
            for room in itertools.cycle(rooms):
                connection.sock = connection.sock or site.connect()
                sent = time.monotonic()
                connection.request(
                    "POST" if len(self.done) % 2 else "GET", path_of(room), b"x" if len(self.done) % 4 == 1 else None
                )
                reply = connection.getresponse()
                reply.read()
                self.done.append(self.Done(room, sent, time.monotonic(), reply.status, reply.headers["Member"]))
                if self._ended.wait(sent + interval_s - time.monotonic()):
                    return

    def await_more(self, count):
        goal = len(self.done) + count
        until(lambda: len(self.done) >= goal or any(run.done() for run in self._runs), "requests are answered")

    def failures(self):
        return collections.Counter(each.status for each in self.done if each.status != 200)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._ended.set()
        for run in self._runs:
            run.result()


class Timeline:
    """When each ring was first published by any registry, and who owns the rooms in it."""

    def __init__(self, site):
        self._site, self._rings = site, [[] for _ in site.registries]
        self._owners = [site.owners()]
        for registry, rings in zip(site.registries, self._rings):
            threading.Thread(target=self._follow, args=(registry, rings), daemon=True).start()
        until(lambda: all(self._rings))

    @staticmethod
    def _follow(registry, rings):
        since = ""
        with contextlib.suppress(OSError, http.client.HTTPException, KeyError):  # the registry ends with the test
            while True:
                group = registry.get(f"/v1/groups/rooms?since={since}&wait=30s")
                since, ring = group["version"], {member["id"] for member in group["members"] if member["in_ring"]}
                if not rings or rings[-1][1] != ring:
                    rings.append((time.monotonic(), ring))

    def record_owners(self):
        """Call it once after each change."""
        self._owners.append(self._site.owners())

    def misrouted(self, requests, stalled=lambda begin, end: 0):
        """The requests whose member did not own the room, nor has within the tolerance and the seconds `stalled`."""
        assert {len(rings) for rings in self._rings} == {len(self._owners)}
        changes = [min(when for when, _ in seen) for seen in zip(*self._rings)][1:]
        margins = [TOLERANCE_S + stalled(change - 0.5, change + 0.5) for change in changes]
        begins = [-math.inf, *(change - margin for change, margin in zip(changes, margins))]
        ends = [*(change + margin for change, margin in zip(changes, margins)), math.inf]
        return [
            each
            for each in requests
            if each.status == 200
            and not any(
                owners[each.room] == each.member and begin <= each.received and each.sent <= end
                for owners, begin, end in zip(self._owners, begins, ends)
            )
        ]


def restart_under_load(site, stalls):
    """The statuses of the failed requests, and the requests at a non-owner."""
    timeline = Timeline(site)
    with Load(site, rate=250) as load:
        load.await_more(200)
        site.rolling_restart(lambda: (timeline.record_owners(), load.await_more(350)))
        load.await_more(5000 - len(load.done))
    misrouted = timeline.misrouted(load.done, stalls.between)
    print(
        f"{len(load.done)} requests: {load.failures().total()} failed, {len(misrouted)} at a non-owner "
        f"({len(timeline.misrouted(load.done))} if stalls of the test are not discounted)"
    )
    assert len(load.done) >= 5000
    return load.failures(), misrouted


@each_proxy
def test_a_rolling_restart_fails_and_misroutes_no_request(site, stalls, kind):
    start_proxy(site, kind)
    assert restart_under_load(site, stalls) == ({}, [])


def test_control_a_proxy_that_caches_lookups_misroutes(site, stalls):
    cache = (
        "proxy_cache owners; proxy_cache_key $request_uri; proxy_cache_valid 1s; proxy_ignore_headers Cache-Control;"
    )
    start_proxy(
        site,
        "nginx",
        edit=lambda text: text.replace("internal;", "internal;" + cache).replace(
            "upstream regfast {", "proxy_cache_path owners keys_zone=owners:1m; upstream regfast {"
        ),
    )
    assert restart_under_load(site, stalls)[1]


@each_proxy
def test_no_request_fails_while_a_registry_is_stopped_killed_or_frozen(site, kind):
    start_proxy(site, kind)
    owners = site.owners()
    with Load(site, rate=100) as load:
        load.await_more(100)
        for index, end in enumerate(("stop", "kill")):
            getattr(site.registries[index], end)()
            load.await_more(200)
            site.registries[index] = site.registries[index].again("-registries", site.registries[2].gossip)
            until(lambda: site.registries[index].request("GET", "/readyz").status == 200)
            load.await_more(200)
        with site.registries[2].paused():
            load.await_more(300)
        load.await_more(200)
    assert not load.failures()
    assert [each for each in load.done if each.member != owners[each.room]] == []
    for registry in site.registries:
        registry.kill()
    assert 500 <= site.request("/?room=a").status <= 504


@each_proxy
def test_a_stale_registry_is_avoided(site, kind):
    start_proxy(site, kind)
    cut_off = site.registries.pop(0)
    with site.cluster.partition(cut_off.host):
        until(lambda: cut_off.request("GET", "/readyz").status == 503, "the registry is stale")
        site.start_member("m5", 8085)
        # Only the proxy reaches it again.
        cut_off.host.filter(f"ip saddr {site.host.ip} tcp dport {cut_off.port} accept", "iifname eth0 drop")
        for _ in range(5):
            assert site.routes() == site.owners()
            time.sleep(0.5)
        assert cut_off.request("GET", "/v1/match/rooms/a").headers["regfast-stale"] == "1"


@each_proxy
def test_a_registry_that_is_alone_is_used_only_if_no_other_is_left(site, kind):
    start_proxy(site, kind)
    alone = site.registries.pop(0)
    alone.host.filter(f"ip saddr {site.host.ip} tcp dport {alone.port} accept", "iifname eth0 drop")
    for registry in site.registries:
        registry.host.filter(f"ip saddr {alone.host.ip} drop")

    def has_only_its_own_member():
        alone.request("PUT", "/v1/groups/rooms/members/only", {"addr": f"{site.host.ip}:8081", "ttl": 600})
        return [name for name, member in alone.members("rooms").items() if member["in_ring"]] == ["only"]

    # Without replies, a registry probes only one node every 8 s, in random order. The last one can take over 2 minutes.
    until(has_only_its_own_member, "the registry gives up the members that it cannot hear", seconds=240)
    assert alone.request("GET", "/readyz").status == 200
    assert site.routes() == site.owners()
    for registry in site.registries:
        registry.kill()
    assert set(site.routes().values()) == {"m1"}
    assert site.request("/").status == 400


@each_proxy
def test_no_request_fails_or_is_misrouted_in_restarts_and_short_partitions(cluster, kind):
    site = Site(cluster)
    for i in range(1, 5):
        site.start_member(f"m{i}", 8080 + i, leased=True)
    start_proxy(site, kind)
    owners = site.owners()
    seeds = ",".join(each.gossip for each in site.registries)
    with Load(site, rate=200) as load:
        for end, index in itertools.product(("stop", "kill"), range(3)):
            load.await_more(100)
            getattr(site.registries[index], end)()
            site.registries[index] = site.registries[index].again("-registries", seeds)
            until(lambda: site.registries[index].request("GET", "/readyz").status == 200)
        from_peers = [f"iifname eth0 ip saddr {each.host.ip} drop" for each in site.registries]
        for count, rules in (1, ["iifname eth0 drop"]), (1, from_peers), (3, from_peers):
            load.await_more(400)
            for registry in site.registries[:count]:
                registry.host.filter(*rules)
            time.sleep(4)
            for registry in site.registries[:count]:
                registry.host.filter()
        load.await_more(800)
    misrouted = [each for each in load.done if each.member != owners[each.room]]
    print(f"{len(load.done)} requests: {load.failures().total()} failed, {len(misrouted)} not at the owner")
    assert (load.failures(), misrouted) == ({}, [])


def restart_hubs(cluster, kind, hub):
    """The visitors, the owners, and how many sockets are at a non-owner 1 s after a rolling restart."""
    site = Site(cluster)
    site.start_members(hub=hub)
    start_proxy(site, kind)
    visitors = Visitors(cluster, lambda room: site.connect())
    until(lambda: visitors.hubs == site.owners(), "all sockets are at their owners")
    site.rolling_restart(hub=hub)
    owners = site.owners()
    time.sleep(1)
    count = len(visitors.misplaced(owners))
    print(
        f"{count} of {len(visitors.hubs)} sockets at a non-owner; close codes:",
        dict(collections.Counter(visitors.codes)),
    )
    return visitors, owners, count


@each_proxy
def test_no_websocket_stays_at_a_non_owner(cluster, kind):
    visitors, owners, misplaced_count = restart_hubs(cluster, kind, HUB)
    assert misplaced_count == 0
    until(lambda: visitors.hubs == owners, "all sockets are back")
    assert visitors.codes.count(1012) < 3 * len(ROOMS)  # two for each, since only the rooms that move are closed


def test_control_websockets_stay_at_a_hub_that_ignores_changes(cluster):
    hub = cluster.dir / "hub.js"
    hub.write_text(HUB.read_text().replace("(version !== since || wasStale)", "false"))
    assert restart_hubs(cluster, "nginx", hub)[2] >= 20


def test_a_hub_that_reaches_only_a_stale_registry_keeps_its_rooms_and_opens_no_others(cluster):
    site = Site(cluster)
    site.start_member("m1", 8081, hub=HUB)
    visitors = Visitors(cluster, lambda room: site.connect(8081), ["a"])
    until(lambda: visitors.hubs)
    stale, *others = site.registries
    stale.host.filter(f"ip saddr {site.host.ip} tcp dport {stale.port} accept", "iifname eth0 drop")
    for other in others:
        other.host.filter(f"ip saddr {site.host.ip} drop")
    site.members["m1"].wait_for("the registry is stale")
    late = Visitors(cluster, lambda room: site.connect(8081), ["a", "b"])
    until(lambda: "a" in late.hubs and late.codes.count(1013) >= 3, "only the open room admits sockets")
    assert visitors.hubs and not visitors.codes and "b" not in late.hubs
    for registry in site.registries:
        registry.host.filter()
    until(lambda: "b" in late.hubs, "a new room is opened")
