# SPDX-License-Identifier: MIT
"""Every route by curl, over HTTP/1.1 and HTTP/2, with good and bad input. Answers are compared literally."""

import contextlib
import http.client
import json
import re
import time
from urllib.parse import quote

import pytest
from harness import TOP, need, run, until

pytestmark = [pytest.mark.threads, pytest.mark.both_engines, pytest.mark.full_with("epoll")]

VERSIONS = ["--http1.1", "--http2-prior-knowledge"]
JSON = "application/json"
GO_JSON = "application/json; charset=utf-8"
ONE, TWO = (f'{{"id":"web-{i}","addr":"10.0.0.{i}:80"}}' for i in (1, 2))
GO_ONE, GO_TWO = (f'{{"id":"web-{i}","group":"web","addr":"10.0.0.{i}:80"}}' for i in (1, 2))
DETAILS = '"reason":"registered","since":T,"source":"gossip","meta":{}'
MEMBER_ONE = (
    ONE[:-1] + ',"state":"alive","health":"healthy","in_ring":true,"weight":1000,' + DETAILS + ',"share":0.495735}'
)
MEMBER_TWO = (
    TWO[:-1] + ',"state":"alive","health":"healthy","in_ring":true,"weight":1000,' + DETAILS + ',"share":0.504265}'
)


def ok(body):
    return 200, JSON, body + "\n"


def error(status, code, message):
    return status, JSON, f'{{"code":"{code}","message":{json.dumps(message)}}}\n'


def wrong(message):
    return error(400, "invalid_argument", message)


NO_GROUP = error(404, "not_found", "no group 'wbe'; /v1/groups lists the groups")
NO_OWNER = error(404, "not_found", "no member of the group 'idle' is in its ring: all have failed, left or drained")
GO_NO_GROUP = 200, GO_JSON, '{"code":1,"msg":"group not found"}'
GO_NO_PAGE = 404, "text/plain", "404 page not found"
GO_ALICE = 200, GO_JSON, f'{{"code":0,"data":{{"service":{GO_ONE}}},"msg":"success"}}'

# A target with more arguments of curl, and its answer. V stands for a version and its digest, and T for a time.
CASES = {
    "/v1/match/web/alice": ok(ONE),
    "/v1/match/%77eb/%62ob?next_owner=false": ok(TWO),
    "/v1/match/web/alice?without=web-1": ok(TWO),
    "/v1/match/web/alice?without=web-2": ok(ONE),
    "/v1/match/registry-group/k?without=registry-1": error(
        404, "not_found", "without 'registry-1', no member of the group is in its ring"
    ),
    "/v1/match/wbe/alice": NO_GROUP,
    "/v1/match/idle/alice": NO_OWNER,
    "/v1/match//alice": wrong("the group name is empty"),
    "/v1/match/web/100%": wrong("'100%' is not percent-encoded: write % as %25, and ; as %3B"),
    "/v1/match/web": error(
        405, "unimplemented", "'/v1/match/web' allows only POST; for one key use GET /v1/match/GROUP/KEY"
    ),
    '/v1/match/web -d {"keys":["bob","alice"]}': ok(f'{{"owners":[{TWO},{ONE}]}}'),
    '/v1/match/web?without=web-2 -d {"keys":["bob"]} -H Expect:100-continue --expect100-timeout 0.1': ok(
        f'{{"owners":[{ONE}]}}'
    ),
    '/v1/match/web -d {"keys":[]}': ok('{"owners":[]}'),
    '/v1/match/wbe -d {"keys":[]}': NO_GROUP,
    '/v1/match/web -d {"keys":["a",7]}': wrong("keys[1] is not a string; put it in quotes"),
    '/v1/match/web -d {"key":"a"}': wrong("the body needs 'keys', an array of strings"),
    '/v1/match/web -d ["a"]': wrong('the body must be JSON such as {"keys":["alice","bob"]}: it is an array'),
    '/v1/match/web -d {"keys":[' + '"",' * 1024 + '""]}': error(
        413, "resource_exhausted", "1025 keys, allowed 0..1024 in one request"
    ),
    '/v1/match/web?without=web-2 -d {"keys":["' + r"\",[" * 2000 + '"]}': ok(f'{{"owners":[{ONE}]}}'),
    '/v1/match/web -d {"keys":[' + r'"\\",' * 2000 + '""]}': error(
        413, "resource_exhausted", "the body has too many values; the limit is 1024 keys"
    ),
    "/v1/owners/web/bob": ok(f'{{"owners":[{TWO},{ONE}]}}'),
    "/v1/owners/web/bob?n=1": ok(f'{{"owners":[{TWO}]}}'),
    "/v1/owners/web/bob?n=1024": ok(f'{{"owners":[{TWO},{ONE}]}}'),
    **{f"/v1/owners/web/bob?n={n}": wrong(f"n '{n}': allowed 1..1024") for n in ("0", "1025", "2x", "9" * 30)},
    "/v1/owners/idle/bob": NO_OWNER,
    "/v1/explain/web/alice": ok(
        f'{{"placement":"v2","hash":"4da10dd61a0116b0","position":0.303239,"owner":{MEMBER_ONE},"next":{MEMBER_TWO}}}'
    ),
    "/v1/explain/wbe/alice": NO_GROUP,
    "/v1/groups": ok(
        '{V,"cluster_state":"current","groups":[{"name":"idle","members":1,"in_ring":0,"failed":0,"unhealthy":0,V,"placement":"v2","panic":false,"cluster_state":"current"},'
        '{"name":"registry-group","members":1,"in_ring":1,"failed":0,"unhealthy":0,V,"placement":"v2","panic":false,"cluster_state":"current"},'
        '{"name":"web","members":2,"in_ring":2,"failed":0,"unhealthy":0,V,"placement":"v2","panic":false,"cluster_state":"current"}]}'
    ),
    "/v1/groups/web?shares=1": wrong("shares '1': expected true or false"),
    "/v1/groups/web?shares=true": ok(
        f'{{"name":"web",V,"placement":"v2","panic":false,"omitted":{{"failed":0,"left":0}},"members":[{MEMBER_ONE},{MEMBER_TWO}]}}'
    ),
    "/v1/groups/wbe": NO_GROUP,
    "/v1/groups/web/members/web-2?shares=true": ok(MEMBER_TWO),
    "/v1/groups/web/members/web-3": error(
        404, "not_found", "no member 'web-3' in the group 'web'; /v1/groups/GROUP lists the members"
    ),
    "/v1/groups/wbe/members/web-2": NO_GROUP,
    "/v1/groups/web?since=12": wrong(
        "since '12': expected the version of an earlier reply, such as 5f0c9a3e71b2d4c7-12"
    ),
    **{
        f"/v1/groups/web?wait={wait}": wrong(f"wait '{wait}': expected a duration such as 500ms or 30s, at most 10m")
        for wait in ("30", "11m", "s")
    },
    "/v1/groups/web -X DELETE": error(
        405, "unimplemented", "'/v1/groups/web' allows only GET, HEAD; see /openapi.json"
    ),
    "/v1/group": error(404, "not_found", "no route '/v1/group'; try /v1/match/GROUP/KEY, or see /openapi.json"),
    "/v1/sd/prometheus?group=idle": ok(
        '[{"targets":["10.0.0.9:80"],"labels":{"__meta_regfast_group":"idle","__meta_regfast_id":"idle-1",'
        '"__meta_regfast_state":"draining","__meta_regfast_health":"healthy","__meta_regfast_in_ring":"false",'
        '"__meta_regfast_source":"gossip","__meta_regfast_weight":"0"}}]'
    ),
    "/v1/sd/prometheus?group=wbe": ok("[]"),
    "/livez": ok('{"status":"ok"}'),
    "/livez -X OPTIONS": ok('{"status":"ok"}'),
    "/readyz -X OPTIONS": ok('{"status":"ok"}'),
    "/readyz -X PUT": error(405, "unimplemented", "'/readyz' allows only GET, HEAD, OPTIONS; see /openapi.json"),
    "/metrics -X OPTIONS": error(405, "unimplemented", "'/metrics' allows only GET, HEAD; see /openapi.json"),
    "/readyz": ok('{"status":"ok"}'),
    "/openapi.json": (200, JSON, (TOP / "net/api/v1/openapi.json").read_text(encoding="utf-8")),
    "/match?group=web&key=alice": GO_ALICE,
    "/match/?group=web&key=alice": GO_ALICE,
    "/match?key=%zz&key=alice&key=bob&group=web": GO_ALICE,
    "/match?group=idle": (200, GO_JSON, '{"code":2,"msg":"no result matched"}'),
    "/match": GO_NO_GROUP,
    "/match -d x": GO_NO_PAGE,
    "/members?group=web": (200, GO_JSON, f'{{"code":0,"data":{{"services":[{GO_ONE},{GO_TWO}]}},"msg":"success"}}'),
    "/members?group=idle": (200, GO_JSON, '{"code":0,"data":{"services":[]},"msg":"success"}'),
    "/members?group=wbe": GO_NO_GROUP,
    "/nothing": GO_NO_PAGE,
    "/health": error(404, "not_found", "no route '/health'; use /readyz for readiness, or /livez for liveness"),
    "/healthz": error(404, "not_found", "no route '/healthz'; use /readyz for readiness, or /livez for liveness"),
    '/R/Match --json {"group":"web","key":"bob"}': (200, JSON, GO_TWO),
    "/R/Match --json {}": error(404, "not_found", "group not found"),
    '/R/Match --json {"key":1}': wrong("'key' is not a string; put it in quotes"),
    '/R/Members --json {"group":"web"}': (200, JSON, f'{{"services":[{GO_ONE},{GO_TWO}]}}'),
}


def curl(registry, target, *arguments):
    """Status, content type and body."""
    need("curl")
    result = run(
        "curl",
        "-qsSg",
        "--noproxy",
        "*",
        "-w",
        "%{stderr}%{http_code} %{content_type}",
        *arguments,
        registry.addr + target,
    )
    status, kind = result.stderr.split(" ", 1)
    return int(status), kind, result.stdout


@pytest.fixture(scope="module")
def registry(module_cluster):
    registry = module_cluster.registry("-data-dir", module_cluster.memory_dir(), warm=True)
    for i in (1, 2):
        registry.service("web", f"web-{i}", f"10.0.0.{i}:80")
    registry.service("idle", "idle-1", "10.0.0.9:80", "-drain", "600s").popen.terminate()
    registry.await_state("idle", "idle-1", "draining")
    return registry


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("arguments", CASES, ids=lambda arguments: arguments[:60])
def test_each_route_answers_literally(registry, arguments, version):
    status, kind, body = curl(registry, *arguments.split(), version)
    body = re.sub(r'"version":"[0-9a-f]{16}-\d+","digest":"[0-9a-f]{16}"', "V", body)
    body = re.sub(r'(?<="since":)"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z"', "T", body)
    assert (status, kind, body) == CASES[arguments]


@pytest.mark.parametrize("version", VERSIONS)
def test_curl_gets_the_refusal_of_a_body_that_it_is_still_sending(registry, tmp_path, version):
    (tmp_path / "body").write_bytes(b" " * 20_000_000)
    assert curl(registry, "/v1/match/web", "--data-binary", f"@{tmp_path}/body", version)[0] == 413


def test_curl_may_speak_as_it_likes(registry):
    for manner in (["--http1.0"], ["--http2"], ["-H", "Transfer-Encoding: chunked"]):
        assert curl(registry, "/R/Match", "-d", '{"group":"web","key":"bob"}', *manner)[2] == GO_TWO


def test_head_and_etag(registry):
    for version in VERSIONS:
        head = curl(registry, "/v1/match/web/alice", "-I", version)[2].lower()
        assert f"content-length: {len(ONE) + 1}\n" in head
        etag = re.search('etag: (".*")', head)[1]
        assert curl(registry, "/v1/groups/web", "-H", f"If-None-Match: {etag}", version) == (304, "", "")


def test_all_routes_agree_with_the_binary_protocol(registry):
    keys = [f"a/b c+{i}%?é" for i in range(100)]
    lines = registry.regfast("match", "web", *keys).stdout
    owners = re.findall(r"web-\d", lines)
    many = json.loads(curl(registry, "/v1/match/web", "--json", json.dumps({"keys": keys}))[2])
    assert [owner["id"] for owner in many["owners"]] == owners
    assert [registry.get("/v1/match/web/" + quote(key, "/+"))["id"] for key in keys] == owners
    searches = ["/match?group=web&key=" + quote(key).replace("%20", "+") for key in keys]
    assert [registry.get(search)["data"]["service"]["id"] for search in searches] == owners


def test_openapi_has_every_route(registry):
    source = (TOP / "net/api/routes.c").read_text(encoding="utf-8")
    source = source.replace("{MEMBER,", "{" + re.search(r"#define MEMBER (.*)", source)[1] + ",")
    routes = {}
    for path, method in re.findall(r'\{"(/[^"]*)", (?:RF_)?ALLOW_(?:ONLY_)?([A-Z]+)', source):
        if path not in ("/match/", "/members/"):
            routes.setdefault(path.replace("...", ""), set()).add(re.sub("PROBES|ANY", "GET", method).lower())
    assert {path: set(methods) for path, methods in registry.get("/openapi.json")["paths"].items()} == routes


def test_v1_refuses_exactly_the_parameters_that_openapi_lacks(registry):
    schema = registry.get("/openapi.json")

    def names_of(*objects):
        listed = (one for item in objects for one in item.get("parameters", []))
        resolved = (
            schema["components"]["parameters"][one["$ref"].rpartition("/")[2]] if "$ref" in one else one
            for one in listed
        )
        return {one["name"] for one in resolved if one["in"] == "query"}

    for pattern, methods in schema["paths"].items():
        if not pattern.startswith("/v1/") or pattern.startswith("/v1/admin/") or "{uri}" in pattern:
            continue
        path = re.sub(r"\{\w+\}", "nobody", pattern)
        for method in set(methods) & {"get", "post"}:
            for name in names_of(methods, methods[method]) | {"status"}:
                reply = registry.request(method.upper(), f"{path}?{name}=", {"keys": []} if method == "post" else None)
                assert (b"is unknown; " in reply.body and reply.status == 400) == (name == "status"), (
                    method,
                    path,
                    name,
                )


@pytest.mark.parametrize(
    "accept, is_stream",
    [
        ("application/json, text/event-stream;q=0", False),
        ("text/event-stream; Q=0.000", False),
        ("text/event-stream;q=0.5, application/json", False),
        ("text/event-stream;q=0.45, application/json;q=0.5", False),
        ("application/json;q=0.9, text/event-stream;q=1.0", True),
        ("text/event-stream;charset=utf-8;q=0.001", True),
        ("application/json, text/event-stream", True),
    ],
)
def test_the_weights_in_accept_choose_between_a_list_and_a_stream(registry, accept, is_stream):
    with contextlib.closing(http.client.HTTPConnection(registry.ip, registry.port)) as connection:
        connection.request("GET", "/v1/groups/web", headers={"Accept": accept})
        assert connection.getresponse().headers.get_content_type() == (
            "text/event-stream" if is_stream else "application/json"
        )


def start_curl(cluster, target, *arguments):
    need("curl")
    return [cluster.start("curl", "-qsSN", "--noproxy", "*", version, *arguments, target) for version in VERSIONS]


def test_polls_and_streams_outlast_time_limits_hear_of_a_member_and_end_with_the_registry(cluster):
    registry = cluster.registry("-stall-timeout", "1s", warm=True)
    absent = registry.get("/v1/groups")["version"][:17] + "0"
    polls = start_curl(cluster, f"{registry.addr}/v1/match/web/k?since={absent}&wait=5m")
    streams = start_curl(cluster, f"{registry.addr}/v1/groups/web", "-H", "Accept: text/event-stream")
    until(lambda: "\nregfast_watches_open 4\n" in curl(registry, "/metrics")[2], "all wait")
    begun = time.monotonic()
    assert curl(registry, f"/v1/groups/wbe?since={absent}&wait=1500ms") == NO_GROUP
    assert time.monotonic() - begun >= 1.4
    registry.service("web", "web-1", "10.0.0.1:80")
    assert [(poll.wait(), poll.output()) for poll in polls] == [(0, ONE + "\n")] * 2
    until(lambda: all(ONE[:-1] in stream.output() for stream in streams), "the streams tell of web-1")
    registry.stop()
    assert [stream.wait() for stream in streams] == [0, 0]


@pytest.mark.full
def test_the_default_checks_of_haproxy_pass_and_are_no_errors(cluster):
    need("haproxy")
    registry = cluster.registry()
    config = cluster.dir / "haproxy.cfg"
    config.write_text(
        "global\n maxconn 50\nlisten all\n mode http\n"
        f" bind 127.0.0.1:{cluster.reserve_port()}\n"
        " option httpchk /readyz\n option log-health-checks\n timeout check 30s\n"
        f" server one {registry.addr} check inter 100\n"
        f" server two {registry.addr} check inter 100 proto h2\n"
    )
    haproxy = cluster.start("haproxy", "-db", "-f", config)
    for name in "one", "two":
        haproxy.wait_for(f"all/{name} succeeded")
    haproxy.kill()
    until(lambda: "\nregfast_connections_open 1\n" in curl(registry, "/metrics")[2], "their connections end")
    assert '\nregfast_io_errors_total{operation="transfer"} 0\n' in curl(registry, "/metrics")[2]


def test_a_registry_that_leaves_is_not_ready_and_still_answers(cluster):
    registry = cluster.registry("-gossip-option", "leave-propagate=10s")
    registry.service("web", "web-1", "10.0.0.1:80")
    registry.popen.terminate()
    until(lambda: curl(registry, "/readyz") == error(503, "unavailable", "this registry is leaving"), "not ready")
    assert curl(registry, "/readyz", "-X", "OPTIONS")[0] == 503
    assert curl(registry, "/v1/match/web/k") == ok(ONE)
    registry.kill()
