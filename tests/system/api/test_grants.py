# SPDX-License-Identifier: MIT
"""With each kind of token, every request of every protocol is tried: only what is granted gets through."""

import contextlib
import json
import random
import re
import struct
from concurrent.futures import ThreadPoolExecutor

import protocols
import pytest
from harness import lists, need, raw, run, until
from protocols import Client

# Beside "shop": groups whose names are close to a pattern, in the order of the catalog.
HIDDEN = "aaa-hidden", "sho", "shop.hidden", "shophidden", "zzz-hidden"
GROUPS = *HIDDEN, "shop", "shop-a", "shop-b", "team"
TOKENS = {
    "reader": ("read:shop", "read:team"),
    "prefix": ("read:shop-*",),
    "writer": ("register:shop-*",),
    "operator": ("operate:shop-*",),
    "monitor": ("monitor",),
}
READABLE = {"reader": {"shop", "team"}, "prefix": {"shop-a", "shop-b"}, "root": set(GROUPS)}


def start(cluster, *options, tokens=TOKENS):
    secure = cluster.secure(name=f"secure-{len(cluster.secures)}")
    for name, grants in tokens.items():
        secure.add(name, *grants)
    registry = cluster.registry(
        *secure.options, "-data-dir", cluster.memory_dir(f"{secure.dir.name}-data"), *options, warm=True
    )
    for group in GROUPS:
        for member in "m", "m2":
            body = {"addr": "10.7.7.7:77" if group in HIDDEN else "10.0.0.1:80", "ttl": 3600}
            until(lambda: registry.request("PUT", f"/v1/groups/{group}/members/{member}", body).status == 200)
        assert registry.request("PUT", f"/v1/groups/{group}/members/absent/drain", {"force": True}).status == 200
    return registry


@pytest.fixture(scope="module")
def registry(module_cluster):
    return start(module_cluster, "-dns", f"{module_cluster.ip}:0")


def client_of(registry, name, connect=None):
    token = {"none": None, "wrong": "rft_" + "A" * 43, "empty": ""}.get(name, 0)
    return Client(connect or registry.connect, registry.secure.token(name) if token == 0 else token)


def check(client, attempts, code):
    """Returns the replies."""
    outcomes = [(name, attempt(client)) for name, attempt in attempts]
    assert [(name, outcome) for name, outcome in outcomes if outcome.code != code] == []
    replies = [outcome.data for _, outcome in outcomes]
    assert not client.token or not any(client.token.encode() in data for data in replies)
    return replies


@pytest.mark.parametrize("name", [*TOKENS, "root"])
def test_a_token_reads_only_its_groups(registry, name):
    client = client_of(registry, name)
    for group in "shop", "shop-a", "shophidden":
        is_granted = group in READABLE.get(name, ())
        for data in check(client, protocols.reads(group), "ok" if is_granted else "denied"):
            assert is_granted or b"10.7.7.7" not in data and (not data or b"lacks the grant read" in data)


def test_a_refusal_does_not_tell_whether_a_group_exists(registry):
    client = client_of(registry, "reader")
    assert [data.replace(b"sho", b"shx") for data in check(client, protocols.reads("sho"), "denied")] == check(
        client, protocols.reads("shx"), "denied"
    )


@pytest.mark.parametrize("name", [*TOKENS, "root"])
@pytest.mark.both_backends
def test_a_token_writes_only_its_groups(registry, name):
    client = client_of(registry, name)
    before = registry.members("shop")
    check(client, protocols.writes("shop-new", name), "ok" if name in ("writer", "root") else "denied")
    if name != "root":
        check(client, protocols.writes("shop", "m"), "denied")
        check(client, protocols.writes("registry-group", registry.id), "denied")
    assert registry.members("shop") == before


@pytest.mark.parametrize("name", [*TOKENS, "root"])
@pytest.mark.both_backends
def test_a_token_drains_only_its_groups(registry, name):
    client = client_of(registry, name)
    check(client, protocols.operations("shop-a", "m2"), "ok" if name in ("operator", "root") else "denied")
    if name != "root":
        assert all(
            b"lacks the grant operate" in data for data in check(client, protocols.operations("shop", "m2"), "denied")
        )
    assert registry.states("shop") == registry.states("shop-a") == {"m": "alive", "m2": "alive"}


@pytest.mark.parametrize("name", [*TOKENS, "root"])
def test_lists_show_only_readable_groups(registry, name):
    client = client_of(registry, name)
    readable = READABLE.get(name, set())
    for data in check(client, protocols.lists(), "ok"):
        assert (b"hidden" in data) == (name == "root")
        assert (b"team" in data) == ("team" in readable)
    listed = {group["name"] for group in json.loads(client.http1("GET", "/v1/groups").data)["groups"]}
    assert listed - {"shop-new"} == readable | {"registry-group"}
    assert client.http1("GET", "/v1/groups/registry-group").code == "ok"


@pytest.mark.parametrize("name", [*TOKENS, "root"])
def test_monitoring_needs_its_grant_and_administration_its_socket(registry, name):
    client = client_of(registry, name)
    check(client, protocols.monitoring(), "ok" if name in ("monitor", "root") else "denied")
    check(client, protocols.administration(), "denied")


@pytest.mark.parametrize("name", ["none", "wrong", "empty"])
def test_without_a_valid_token_only_public_requests_work(registry, name):
    client = client_of(registry, name)
    for attempts in (
        protocols.reads("shop"),
        protocols.reads("registry-group"),
        protocols.writes("shop", "m"),
        protocols.operations("shop", "m"),
        protocols.lists(),
        protocols.monitoring(),
    ):
        for data in check(client, attempts, "unauthenticated"):
            assert not data or (b"Authorization: Bearer" if name == "none" else b"regfast secure token") in data
    check(client, [*protocols.public(), *protocols.health()], "ok")
    assert (
        registry.request("GET", "/v1/groups", headers={"Authorization": None})
        .headers["WWW-Authenticate"]
        .startswith("Bearer")
    )


@pytest.mark.parametrize("name", ["none", "root"])
def test_plaintext_gets_only_health_checks(registry, name):
    client = client_of(registry, name, registry.connect_tcp)
    public = list(protocols.public())
    page = [attempt for attempt in public if attempt[0].endswith("GET /")]
    assert set(check(client, page, "307")) == {b"this registry requires TLS; use https://\n"}
    for attempts in (
        protocols.reads("shop"),
        protocols.writes("shop", "m"),
        protocols.lists(),
        protocols.monitoring(),
        protocols.operations("shop", "m"),
        [attempt for attempt in public if attempt not in page],
    ):
        assert all(not data or b"requires TLS" in data for data in check(client, attempts, "denied"))
    check(client, protocols.health(), "ok")


def test_a_parameter_cannot_replace_the_group_in_the_path(registry):
    client = client_of(registry, "reader")
    assert client.http1("GET", "/v1/groups/shophidden?group=shop").code == "denied"
    assert client.http1("GET", "/v1/groups/shop?group=shophidden").code == "400"


def test_a_hash_or_a_name_from_the_file_is_not_a_token(registry):
    line = re.search(r"^root sha256:(\w+)", registry.secure.tokens.read_text(), re.MULTILINE)
    for text in line[1], "sha256:" + line[1], "root", "anonymous", registry.secure.token()[:-1], "x" * 300:
        assert Client(registry.connect, text).http1("GET", "/v1/groups").code == "unauthenticated"
    assert (
        Client(registry.connect, None).http1("GET", f"/v1/groups?access_token={registry.secure.token()}").code != "ok"
    )


@pytest.mark.parametrize("scheme, status", [("bearer  ", 200), ("", 200), ("Basic ", 401), ("Bearer", 401)])
def test_the_scheme_is_bearer_or_absent(registry, scheme, status):
    assert (
        registry.request("GET", "/v1/groups", headers={"Authorization": scheme + registry.secure.token()}).status
        == status
    )


def test_a_token_lasts_for_one_http_request_and_until_the_next_auth(registry):
    root = client_of(registry, "root")
    with contextlib.closing(root.start_http1("GET", "/v1/groups/sho")) as connection:
        assert connection.next() == "200"
        connection.send(raw.request(target=b"/v1/groups/sho"))
        assert connection.next() == "401"
    with contextlib.closing(root.start_http2("GET", "/v1/groups/sho")) as connection:
        assert connection.next() == "200" and connection.look_up() == "401"
    with contextlib.closing(root.start_binary()) as connection:
        assert connection.ask(protocols.AUTH, b"wrong").code == "unauthenticated"
        assert connection.ask(protocols.MATCH, protocols.name("sho")).code == "unauthenticated"


def test_each_lookup_of_a_pipeline_is_authorized(registry):
    groups = ["shop", "shop", "sho", "shop", "shophidden", "shop-a", "team"] * 20
    with contextlib.closing(client_of(registry, "reader").start_binary()) as connection:
        connection.send(
            b"".join(
                struct.pack("<IBBHI", len(group) + 4, protocols.MATCH, 0, 0, 1) + protocols.name(group) + b"key"
                for group in groups
            )
        )
        assert [connection.next().code for _ in groups] == [
            "ok" if group in READABLE["reader"] else "denied" for group in groups
        ]


@pytest.mark.threads
def test_a_pipeline_mixes_allowed_forbidden_and_unknown_groups_while_they_change(cluster):
    registry = start(cluster)
    not_found = "1"
    codes = {"shop-a": "ok", "shop-b": "ok", "sho": "denied", "shx": "denied", "shop-unknown": not_found}
    lookups = [
        (protocols.MATCH, b""),
        (protocols.OWNERS, b"\3\0"),
        (protocols.OWNERS_ACROSS_ZONES, b"\2\0"),
        (protocols.MATCH_WITH, b"\0\0\2z1"),  # in a zone
        (protocols.MATCH_WITH, b"\1\0\0"),  # with spreading
    ]
    generator = random.Random(1)

    def change_groups():
        for number in range(120):
            group = ("shop-a", "shop-b", "sho")[number % 3]
            body = {
                "addr": "10.7.7.7:77" if group in HIDDEN else "10.0.0.1:80",
                "ttl": 3600,
                "weight": number % 4 * 500,
                "meta": {"zone": f"z{number % 2}"},
            }
            assert registry.request("PUT", f"/v1/groups/{group}/members/n{number % 7}", body).status == 200

    def check_pipeline(connection):
        groups = generator.choices(list(codes), k=200)
        frames = [
            lists.binary(op, protocols.name(group) + options + generator.randbytes(8))
            for group, (op, options) in zip(groups, generator.choices(lookups, k=len(groups)))
        ]
        connection.send(b"".join(frames))
        replies = [connection.next() for _ in groups]
        assert [reply.code for reply in replies] == [codes[group] for group in groups]
        assert not any(b"10.7.7.7" in reply.data for reply in replies)

    with contextlib.closing(client_of(registry, "prefix").start_binary()) as connection, ThreadPoolExecutor() as pool:
        changes = pool.submit(change_groups)
        while not changes.done():
            check_pipeline(connection)
        changes.result()
        check_pipeline(connection)


def test_a_filtered_list_is_never_answered_from_the_cache_of_another_token(registry):
    tag = registry.request("GET", "/v1/groups").headers["ETag"]
    reply = registry.request("GET", "/v1/groups", headers=registry.secure.header("reader") | {"If-None-Match": tag})
    assert reply.status == 200 and "ETag" not in reply.headers and b"hidden" not in reply.body


def test_a_large_list_is_filtered_too(cluster):
    """The encoder thread writes it, and clients with equal grants share it."""
    registry = start(cluster)
    with contextlib.closing(client_of(registry, "root").start_binary()) as connection:
        for number in range(600):
            assert (
                connection.ask(
                    protocols.REGISTER, protocols.binary_put(f"{('shop-', 'hidden')[number % 2]}{number}", "m")
                ).code
                == "ok"
            )
    for name, count in ("root", 600 + len(GROUPS)), ("prefix", 302), ("reader", 2), ("prefix", 302):
        client = client_of(registry, name)
        assert len(json.loads(client.http1("GET", "/v1/groups").data)["groups"]) == count + 1
        for path in "/v1/sd/prometheus", "/v1/sd/traefik":
            assert (b"hidden" in client.http2("GET", path).data) == (name == "root")


@pytest.mark.parametrize(
    "name, path, code",
    [("none", "/v1/match/shop", "401"), ("reader", "/v1/match/sho", "403"), ("root", "/nothing", "404")],
)
def test_a_request_is_refused_before_its_body_is_sent(registry, name, path, code):
    client = client_of(registry, name)
    with contextlib.closing(raw.Http1(registry.connect())) as connection:
        connection.send(
            raw.request(
                *(b"%s: %s" % pair for pair in client.bearer),
                b"Content-Length: 100000",
                b"Expect: 100-continue",
                target=path.encode(),
                method=b"POST",
            )
        )
        assert connection.next() == code
    with contextlib.closing(raw.Http2(registry.connect())) as connection:
        fields = raw.block(path.encode(), b"POST") + b"".join(raw.field(*pair) for pair in client.bearer)
        connection.send(raw.headers(fields, flags=0))
        assert connection.next() == code


def test_a_request_that_needs_no_token_has_a_small_body(registry):
    with contextlib.closing(raw.Http2(registry.connect())) as connection:
        connection.send(raw.headers(raw.grpc_block(b"/grpc.health.v1.Health/Check"), flags=0))
        connection.upload(1, raw.message(bytes(40000)))
        assert connection.next() == "grpc 8"


@pytest.mark.parametrize(
    "path, message",
    [("/grpc.health.v1.Health/Watch", b""), ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", b"\x3a\0")],
)
def test_streams_that_need_no_token_leave_room_for_the_others(cluster, path, message):
    registry = start(cluster, "-workers", "1", "-max-buffer-memory", "8MiB", tokens={})
    for padding in 15000, 0:  # small streams take what the large ones leave
        block = b"".join(
            raw.field(*pair)
            for pair in (
                (b":method", b"POST"),
                (b":scheme", b"http"),
                (b":authority", b"a"),
                (b":path", path.encode()),
                (b"content-type", b"application/grpc"),
                (b"te", b"trailers"),
                (b"padding", b"x" * padding),
            )
        )
        connection = raw.Http2(registry.connect())
        cluster.defer(connection.close)
        for stream in range(1, 1024, 2):
            connection.send(
                raw.headers(block, stream, 0)
                + raw.frame(raw.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1000))
                + raw.frame(raw.DATA, 0 if message else raw.END_STREAM, stream, raw.message(message))
            )
            connection.read_until(lambda: connection.events or connection.received(stream))
            if connection.events:
                break
        assert connection.events == ["grpc 14"]
    client = client_of(registry, "root")
    assert client.http1("GET", "/v1/groups/shop", b"", protocols.EVENTS).code == "ok"
    assert client.grpc(path, message, is_stream=True).code == "ok"
    assert client_of(registry, "none").grpc("/grpc.health.v1.Health/Check", b"").code == "ok"


def test_a_malformed_header_does_not_echo_the_token(registry):
    token = registry.secure.token().encode()
    for line in b"Authorization: Bearer %s\r" % token, b"Authorization Bearer " + token, b" " + token, token:
        with contextlib.closing(raw.Http1(registry.connect())) as connection:
            connection.send(raw.request(line))
            assert connection.next() == "400" and token[:24] not in connection.body
    assert token.decode() not in registry.log()


def dig(registry, name, pattern=r"status: (\w+)"):
    need("dig")
    host, port = re.search(r"\bdns addr=(\S+):(\d+)", registry.log()).groups()
    return re.search(pattern, run("dig", f"@{host}", "-p", port, name).stdout)[1]


def test_dns_without_a_line_serves_no_group(registry):
    assert {
        dig(registry, f"{name}.regfast") for name in ("shop", "k.shop", "_shop._tcp", "nothing", "registry-group")
    } == {"REFUSED"}


def test_dns_has_the_grants_of_its_line_or_else_of_anonymous(cluster):
    registry = start(cluster, "-dns", f"{cluster.ip}:0", tokens={"anonymous": ("read:team",)})
    assert [dig(registry, f"{name}.regfast") for name in ("team", "shop", "nothing")] == [
        "NOERROR",
        "REFUSED",
        "REFUSED",
    ]
    registry.secure.add("dns", "read:shop-*")
    registry.reload()
    assert [dig(registry, f"{name}.regfast") for name in ("team", "k.shop-a")] == ["REFUSED", "NOERROR"]
    assert (
        dig(registry, "shop-hidden.regfast") == dig(registry, "shop-nothing.regfast") != "NOERROR"
    )  # shop.hidden has that label


def test_a_group_that_dns_may_not_read_changes_no_answer(cluster):
    registry = start(cluster, "-dns", f"{cluster.ip}:0", tokens={"dns": ("read:shop-*", "read:team.*")})

    def register(*groups, addr):
        for group in groups:
            assert registry.request("PUT", f"/v1/groups/{group}/members/m", {"addr": addr, "ttl": 3600}).status == 200

    register("shop-x.y", "team.api", addr="10.0.0.1:80")
    register("shop.x-y", "team-api", "Shop-hidden", addr="10.7.7.7:77")
    assert [dig(registry, f"{name}.regfast", r"\tA\t(\S+)|$") for name in ("shop-x-y", "team-api")] == ["10.0.0.1"] * 2
    assert dig(registry, "shop-hidden.regfast", "EDE: (.*)") == dig(registry, "shop-nothing.regfast", "EDE: (.*)")


def insecure_counts(registry):
    return dict(
        re.findall(
            r'^regfast_insecure_requests_total\{kind="(\w+)"\} (\d+)',
            registry.metrics(),
            re.MULTILINE,
        )
    )


def test_anonymous_and_plaintext_clients_are_allowed_counted_and_logged(cluster):
    registry = start(cluster, "-plaintext", "allow", tokens={"anonymous": ("read:shop", "register:shop-new")})
    client = client_of(registry, "none", lambda: registry.connect_tcp("127.0.0.77"))
    check(client, protocols.health(), "ok")
    assert insecure_counts(registry) == {"plaintext": "0", "anonymous": "0"}
    count = len(check(client, [*protocols.reads("shop"), *protocols.writes("shop-new", "m")], "ok"))
    assert insecure_counts(registry) == {"plaintext": str(count), "anonymous": str(count)}
    registry.wait_for(r"plaintext_client from=127\.0\.0\.77:")
    registry.wait_for(r"anonymous_client from=127\.0\.0\.77:")
    registry.wait_for(r"lease_written token=anonymous from=127\.0\.0\.77:\d+ group='shop-new' id='m'")
    check(client, [*protocols.reads("team"), *protocols.monitoring()], "unauthenticated")
    check(client_of(registry, "wrong"), protocols.reads("shop"), "unauthenticated")
    assert registry.log().count("plaintext_client") < 10


def test_a_token_in_plaintext_is_accepted_only_from_loopback(cluster):
    host = cluster.host()
    secure = cluster.secure()
    secure.add("anonymous", "read:*")
    registry = cluster.registry(*secure.options, "-plaintext", "allow", "-addr", "0.0.0.0:0", host=host)
    client = client_of(registry, "root", registry.connect_tcp)
    for data in check(client, [*protocols.lists(), *protocols.writes("web", "m")], "denied"):
        assert b"only over TLS or from loopback" in data
    assert client_of(registry, "root", lambda: registry.connect_tcp("127.0.0.1")).http1("GET", "/metrics").code == "ok"


@pytest.mark.parametrize(
    "host, status",
    [
        ("site.example", 403),
        ("site.example.:9800", 403),
        ("localhost:1", 200),
        ("[::1]", 200),
        ("10.0.0.1:9800", 200),
        ("upstream", 200),
        ("Registry.Example", 200),
    ],
)
def test_on_loopback_a_page_of_another_site_cannot_read(cluster, host, status):
    registry = cluster.registry("-http-hosts", "registry.example", warm=True)
    for path in "/v1/groups", "/", "/metrics", "/members?group=web":
        assert registry.request("GET", path, headers={"Host": host}).status == status
    assert registry.request("GET", "/livez", headers={"Host": host}).status == 200


def test_the_host_of_a_read_is_not_checked_off_loopback_or_with_tls_or_http2(cluster, registry):
    for other in registry, cluster.registry("-addr", "0.0.0.0:0"):
        assert other.request("GET", "/v1/groups", headers={"Host": "site.example"}).status == 200
    with contextlib.closing(raw.Http2(cluster.registry().port)) as connection:  # as from HAProxy
        connection.send(raw.headers(raw.block(b"/v1/groups").replace(raw.string(b"a"), raw.string(b"site.example"))))
        assert connection.next() == "200"
