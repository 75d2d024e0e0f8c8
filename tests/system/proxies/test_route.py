# SPDX-License-Identifier: MIT
"""/v1/route and /v1/sd/traefik as a proxy uses them, over HTTP/1.1 and HTTP/2."""

import json
import re
from urllib.parse import quote, unquote

import pytest
from harness import need, run, until

pytestmark = [pytest.mark.both_engines, pytest.mark.full_with("epoll")]
each_version = pytest.mark.parametrize("version", ["--http1.1", "--http2-prior-knowledge"])

STALE_S = 180  # a registry that was starved of CPU is stale for up to a minute
URI = "X-Forwarded-Uri: "
LONG = "k" * 20000
LONGEST_ID = "é" * 127 + "%"
LONGEST_ADDR = ".".join(["a" * 61] * 4) + "b:65535"

KEYS = [
    ("query=room", [URI + "/?room=Alice"], b"Alice"),
    ("query=room", [URI + "/room=x?a=1&rooms=2&xroom=3&a[room]=4&room=alice&b"], b"alice"),
    ("query=room", [URI + "/?room=a+b%2Bc%2fd%2541=?"], b"a b+c/d%41=?"),
    ("query=room", [URI + "/?room=%00%FF%0D%0A"], b"\0\xff\r\n"),
    ("query=room", [URI + "/?room=é"], "é".encode()),
    ("query=room", [URI + "/%?a=%&%=1&b=;&r%6Fom=x"], b"x"),
    ("query=a%5B%5D", [URI + "/?a[]=x"], b"x"),
    ("query=room", [URI + "/?room=" + LONG], LONG.encode()),
    (
        "query=room",
        [
            URI + "/?room=x&without=m1&wait=1m",
            "If-None-Match: *",
            "Regfast-Id: m1",
            "Regfast-Addr: a:1",
            "Authorization: Basic YTpi",
            "Accept: text/event-stream",
        ],
        b"x",
    ),
    ("query=room", [URI + "/query=a/uri/?room=x&query=a&a=y&cookie=a&allow=x&missing=x&spread=x&cost=x&zone=%"], b"x"),
    ("query=room&missing=any", [URI + "/?room=x"], b"x"),
    ("segment=1", [URI + "/a?b/c"], b"a"),
    ("segment=2", [URI + "/rooms/A+b%3Bc%20/log%2Fa;b"], b"A+b;c "),
    ("segment=3", [URI + "/%/a/x//b"], b"x"),
    ("query=room", [URI + "/?room=a&fields=x;y"], b"a"),
    ("query=a_1", [URI + "/?a_2=b&a1=b&ab1=b&a__1=b&a_1=x"], b"x"),
    ("header=X-Room", ["XRoom: a", "X-Rooms: a", "X-Room: x"], b"x"),
    ("segment=2", [URI + "/.a/.../..b?c=/../"], b"..."),
    ("query=room", [URI + "/../?room=%23.."], b"#.."),
    ("header=X-Room", ["x-rOOm:  A+b, %41 "], b"A+b, %41"),
    ("header=x-forwarded-host", ["X-Forwarded-Host: localhost:1"], b"localhost:1"),
    ("cookie=room", ["Cookie: rooms=1; xroom=2; b; a=room=3;room=A+b%41==; c=4"], b"A+b%41=="),
    ("cookie=room", ['Cookie: room="a b"'], b"a b"),
    ("cookie=room", ['Cookie: room="'], b'"'),
    ("cookie=room", ["Cookie: a=1", "Cookie: room=x", "Cookie: b=y"], b"x"),
]

ONE_PLACE = "exactly one of query=NAME"
REFUSALS = [
    ("", [URI + "/?room=a"], ONE_PLACE),
    ("query=", [URI + "/?=a"], ONE_PLACE),
    ("query=room&cookie=room", [URI + "/?room=a"], ONE_PLACE),
    ("query=room&query=a", [URI + "/?room=a"], "the parameter 'query' is repeated"),
    ("query=room&allow=&%61llow=stale", [URI + "/?room=a"], "the parameter 'allow' is repeated"),
    *(
        (f"query=room&{name}=secret", [URI + "/?room=a"], f"the parameter '{name}' is unknown")
        for name in ("room", "wait", "Allow", "")
    ),
    ("query=room&missing=all", [URI + "/?room=a"], "expected any"),
    ("query=room&missing=any", [URI + "/?room=secret&room=b"], "'room' is repeated"),
    ("query=room&missing=any", [], "X-Forwarded-Uri is missing"),
    ("query=room", [URI + "/&missing=any/uri/?missing=any", "Missing: any"], "is missing or empty"),
    *((f"segment={number}", [URI + "/a"], "the first segment is 1") for number in ("0", "-1", "1a", "9" * 30)),
    ("header=authorization", ["Authorization: secret"], "it has the proxy's token"),
    ("header=Host", [], "it names the registry"),
    ("header=a%00", ["a: secret"], "expected a header's name"),
    ("header=" + "a" * 256, [], "expected a header's name"),
    ("query=room", [], "X-Forwarded-Uri is missing"),
    ("segment=1", [URI + "http://a/secret"], "does not begin with /"),
    ("query=room", [URI + "/?room=secret"] * 2, "the header 'X-Forwarded-Uri' is repeated"),
    *(
        ("query=room", [URI + uri], "the query parameter 'room' is missing or empty")
        for uri in ("/", "/?room", "/?room=&a=secret")
    ),
    *(
        ("query=room", [URI + "/?" + query], "'room' is repeated")
        for query in ("room=secret&room=b", "room&r%6fom=secret")
    ),
    *(("query=room", [URI + "/?room=secret" + end], "is not percent-encoded") for end in ("%", "%4", "%4g", ";a=1")),
    *(
        ("segment=2&missing=any", [URI + uri], "an encoded slash")
        for uri in ("/a/secret%2Fb", "/a%2fb/secret", "/a%2Fsecret", "/%a%2Fb/secret")
    ),
    *(("segment=2", [URI + uri], "write it as %3B") for uri in ("/a/secret;b", "/a;b/secret")),
    ("segment=1", [URI + "/secret%"], "is not percent-encoded"),
    *(
        (place, [URI + uri], "write # as %23")
        for place in ("query=room", "segment=1")
        for uri in ("/a?room=secret#b", "/a#?room=secret")
    ),
    *(
        ("segment=2", [URI + uri], "send it normalized")
        for uri in ("/./secret", "/a/..", "/a/secret/../b", "/a/secret/%2E%2e/b")
    ),
    *(
        ("segment=2", [URI + uri], "the segment '2' is missing or empty")
        for uri in ("/a", "/a/", "/a//", "//", "/a?/secret")
    ),
    (f"segment={2**64 - 1}", [URI + "/a"], "is missing or empty"),
    ("header=X-Room", ["X-Room;"], "the header 'X-Room' is missing or empty"),
    ("header=X-Room", ["X-Room: secret", "X-Room: b"], "the header 'X-Room' is repeated"),
    *(
        ("cookie=room", ["Cookie: " + cookies], "the cookie 'room' is missing or empty")
        for cookies in ("a=secret", 'room=""', "room")
    ),
    *(
        ("cookie=room&missing=any", ["Cookie: " + cookies for cookies in headers], "the cookie 'room' is repeated")
        for headers in (["room=secret; room=b"], ['room=""; room=b'], ["room; room=b"], ["room=secret", "room=b"])
    ),
    *(
        ("query=a_b&missing=any", [f"{URI}/?{exact}{name}=secret"], "another spelling of the query parameter 'a_b'")
        for name in ("A_b", "a.b", "a+b", "a%2Db", "a%b", "+%20a_b", "a_b[]", "A-b%5Bsecret", "a_b[%")
        for exact in ("", "a_b=x&")
    ),
    *(
        ("cookie=a_b&missing=any", [f"Cookie: {exact}{name}=secret"], "another spelling of the cookie 'a_b'")
        for name in ("A_b", "a.b", "a_b[secret]")
        for exact in ("", "a_b=x; ")
    ),
    *(
        ("header=X-Room&missing=any", [*exact, f"{name}: secret"], "another spelling of the header 'X-Room'")
        for name in ("X_Room", "x.room")
        for exact in ([], ["X-Room: x"])
    ),
    *(
        ("segment=2&missing=any", [URI + uri], "the path has an empty segment")
        for uri in ("//secret", "///a/secret", "/a//secret")
    ),
]


def route(registry, target, headers=("a: key",), *options):
    """The status, the headers with their names in lower case, and the body."""
    need("curl")

    def attempt():
        output = run(
            "curl",
            "-qsSgi",
            "--noproxy",
            "*",
            *(word for header in headers for word in ("-H", header)),
            *options,
            f"{registry.addr}/v1/route/{target}",
        ).stdout
        head, _, body = output.partition("\n\n")
        status, fields = (
            int(head.split()[1]),
            {name.lower(): value for name, value in re.findall(r"(?m)^(\S+): (.*)$", head)},
        )
        is_stale = fields.pop("regfast-stale", None) is not None
        return not (is_stale and status == 503) and (status, fields, body)

    return until(attempt, "the registry is current", STALE_S)


def route_like_envoy(registry, settings, headers, *options):
    """The same lookup in the group rooms, with the URI in the path. X-Forwarded-Uri is then the client's own."""
    uri = next((header.removeprefix(URI) for header in headers if header.startswith(URI)), "/%?%")
    headers = [URI + "/a/b/c?room=forged", *(header for header in headers if not header.startswith(URI))]
    return route(registry, "", headers, "--request-target", f"/v1/route/rooms/{settings}/uri{uri}", *options)


@pytest.fixture(scope="module")
def registry(module_cluster):
    registry = module_cluster.registry("-allow-leases", "-data-dir", module_cluster.dir / "data", warm=True)
    for i in range(50):  # with so many, a wrong key hardly has the same owner and successor
        registry.put("rooms", f"m{i}", f"10.0.0.{i}:80", weight=20)
    registry.put("idle", "a", "[2001:db8::1]:80", weight=0)
    return registry


@each_version
def test_the_key_is_found(registry, version):
    for query, headers, key in KEYS:
        owner, successor = registry.get("/v1/owners/rooms/" + quote(key, safe=""))["owners"]
        assert (
            route(registry, "rooms?" + query, headers, version)
            == route_like_envoy(registry, query, headers, version)
            == (
                200,
                {
                    "regfast-id": owner["id"],
                    "regfast-addr": owner["addr"],
                    "regfast-next": successor["addr"],
                    "regfast-next-id": successor["id"],
                    "regfast-member": "rooms/" + owner["id"],
                    "content-type": "text/plain",
                    "content-length": "0",
                    "cache-control": "no-store",
                },
                "",
            )
        ), (query, headers)


@each_version
def test_a_request_without_one_clear_key_is_refused(registry, version):
    for query, headers, message in REFUSALS:
        status, fields, body = route(registry, "rooms?" + query, headers, version)
        assert status == 400 and message in json.loads(body)["message"], (query, headers, body)
        assert "regfast-addr" not in fields and "secret" not in body
        if "X-Forwarded-Uri" not in body:
            assert route_like_envoy(registry, query, headers, version) == (status, fields, body), (query, headers)


def test_no_appended_text_changes_the_settings(registry):
    for uri in "", "*", "&missing=any/uri/", "?missing=any":
        status, _, body = route_like_envoy(registry, "query=room", [URI + uri])
        assert status == 400 and "the text after /uri is missing or does not begin with /" in body
    for uri in "/", "/%41", "/?+":
        assert route_like_envoy(registry, "cookie=a+b", [URI + uri, "Cookie: a+b=x"])[0] == 200


@pytest.mark.parametrize("placement", ["v2", "nginx"])
def test_a_request_without_its_key_can_go_to_any_member_in_the_ring(registry, placement):
    for port, (name, fields) in enumerate(
        {"a": {}, "b": {}, "c": {}, "idle": {"weight": 0}, "failing": {"healthy": False}}.items(), 1
    ):
        registry.put(placement, name, f"10.0.0.1:{port}", placement=placement, **fields)
    for place in "query=room", "header=room", "cookie=room", "segment=1":
        path = f"/v1/route/{placement}?{place}&missing=any&allow=stale"
        assert {
            registry.request("GET", path, headers={"X-Forwarded-Uri": "/"}).headers["Regfast-Id"] for _ in range(100)
        } == set("abc")
    assert route(registry, "idle?cookie=room&missing=any")[0] == 503


@each_version
def test_methods(registry, version):
    assert route(registry, "rooms?header=a", ["a: key"], version, "-I") == route(
        registry, "rooms?header=a", ["a: key"], version
    )
    for method in "POST", "OPTIONS":
        status, fields, _ = route(registry, "rooms?header=a", ["a: key"], version, "-X", method)
        assert (status, fields["allow"]) == (405, "GET, HEAD")
    for method in "POST", "PUT", "DELETE", "OPTIONS", "PATCH", "PROPFIND":
        assert route_like_envoy(registry, "header=a", ["a: key"], version, "-X", method) == route(
            registry, "rooms?header=a"
        )


def test_without_an_owner_the_status_is_503(registry):
    for group in "idle", "unknown":
        status, fields, body = route(registry, group + "?header=a")
        assert (
            status == 503 and f"the group '{group}' has no member in its ring" in body and "regfast-addr" not in fields
        )
    assert route(registry, "?header=a")[0] == 400


@each_version
def test_ids_are_escaped_and_a_sole_member_is_its_own_successor(registry, version):
    for number, (name, addr) in enumerate(
        [(' a/b+%"`', "[2001:db8::1]:80"), (LONGEST_ID, LONGEST_ADDR), ("Az09-._~", "a_b.:1")]
    ):
        registry.put(f"sole{number}", name, addr)
        status, fields, _ = route(registry, f"sole{number}?header=a", ["a: key"], version)
        assert (status, fields["regfast-id"], fields["regfast-addr"], fields["regfast-next"]) == (
            200,
            quote(name, safe=""),
            addr,
            addr,
        )


@each_version
def test_the_longest_names_fit_into_a_reply(registry, version):
    escaped = quote(LONGEST_ID, safe="")
    registry.put(LONGEST_ID, LONGEST_ID, LONGEST_ADDR, meta={"zone": LONGEST_ID})
    status, fields, _ = route(registry, f"{escaped}?header=a&zone={escaped}", ["a: key"], version)
    assert (status, fields["regfast-member"]) == (200, f"{escaped}/{escaped}")
    assert fields["regfast-id"] == fields["regfast-next-id"] == fields["regfast-zone"] == escaped


def test_a_proxy_gets_no_address_but_host_and_port(cluster):
    registry = cluster.registry()
    registry.service("rooms", "good", "10.0.0.1:80")
    agents = [
        cluster.serf(f"odd{i}", "-join", registry.gossip, "-tag", "group=rooms", "-tag", f"addr={addr}")
        for i, addr in enumerate(("http://a/", "a", "a`b:80", ":80"))
    ]
    until(lambda: len(registry.alive("rooms")) == 1 + len(agents), "the agents have joined")
    keys = {registry.get(f"/v1/match/rooms/{key}")["id"]: key for key in range(100)}
    assert len(keys) == 1 + len(agents)
    for owner, key in keys.items():
        status, fields, body = route(registry, "rooms?header=a", [f"a: {key}"])
        if owner == "good":
            assert (status, fields["regfast-next"]) == (200, "10.0.0.1:80")
        else:
            assert status == 503 and f"the owner '{owner}' has the address" in body and "regfast-addr" not in fields
    assert list(registry.get("/v1/sd/traefik?group=rooms")["http"]["routers"]) == ["rooms:good"]


def test_lookups_are_counted(registry):
    def counts():
        text = registry.metrics()
        found = dict(re.findall(r'"http",method="route",code="(\w+)"\} (\d+)', text))
        return [int(found.get(code, 0)) for code in ("ok", "invalid_argument", "unavailable")]

    before = counts()
    for target in "rooms?header=a", "rooms?header=b", "idle?header=a":
        route(registry, target)
    until(lambda: all(now > then for now, then in zip(counts(), before)), "each is counted")


def test_traefik_gets_a_router_also_for_a_member_without_keys(registry):
    assert registry.request("GET", "/v1/sd/traefik?group=idle").body.decode() == (
        '{"http":{"routers":{"idle:a":{"rule":"Header(`Regfast-Addr`,`[2001:db8::1]:80`)","service":"idle:a",'
        '"parentRefs":["regfast@file"]}},"services":{"idle:a":{"loadBalancer":{"servers":[{"url":"http://[2001:db8::1]:80"}]}}}}}\n'
    )
    until(lambda: registry.get("/v1/sd/traefik?group=unknown") == {}, seconds=STALE_S)


def test_traefik_gets_a_distinct_and_plain_name_for_each_member(registry):
    members = [
        ("a:b", "c"),
        ("a", "b:c"),
        ("a", "b@file"),
        (LONGEST_ID, LONGEST_ID),
        (LONGEST_ID, LONGEST_ID[:-1] + "x"),
    ]
    for group, name in members:
        registry.put(group, name, LONGEST_ADDR)
    config = until(lambda: registry.get("/v1/sd/traefik").get("http"), seconds=STALE_S)
    groups = registry.get("/v1/groups")["groups"]
    assert len(config["routers"]) == sum(group["members"] for group in groups if group["name"] != "registry-group")
    assert [router["service"] for router in config["routers"].values()] == list(config["services"])
    assert all(re.fullmatch(r"[\w%:+.~-]{1,230}", name, re.ASCII) for name in config["routers"])
    assert set(members[:3]) <= {tuple(map(unquote, name.split(":"))) for name in config["routers"]}
