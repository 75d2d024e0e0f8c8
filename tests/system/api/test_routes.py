# SPDX-License-Identifier: MIT
"""Every route by curl, over HTTP/1.1 and HTTP/2, with good and bad input. Answers are compared literally."""
import json
import re
import shutil
import subprocess
import tempfile
import time
import unittest
from urllib.parse import quote

import cluster

VERSIONS = ["--http1.1", "--http2-prior-knowledge"]
JSON = "application/json"
GO_JSON = "application/json; charset=utf-8"
ONE, TWO = (f'{{"id":"web-{i}","addr":"10.0.0.{i}:80"}}' for i in (1, 2))
GO_ONE, GO_TWO = (f'{{"id":"web-{i}","group":"web","addr":"10.0.0.{i}:80"}}' for i in (1, 2))
MEMBER_ONE = ONE[:-1] + ',"state":"alive","weight":1000,"share":0.478218}'
MEMBER_TWO = TWO[:-1] + ',"state":"alive","weight":1000,"share":0.521782}'


def ok(body):
    return 200, JSON, body + "\n"


def error(status, code, message):
    return status, JSON, f'{{"code":"{code}","message":{json.dumps(message)}}}\n'


def wrong(message):
    return error(400, "invalid_argument", message)


NO_GROUP = error(404, "not_found", "no group 'wbe'; /v1/groups lists the groups")
NO_OWNER = error(404, "not_found", "no member of the group 'idle' has keys: all have failed, left or drained")
GO_NO_GROUP = 200, GO_JSON, '{"code":1,"msg":"group not found"}'
GO_NO_PAGE = 404, "text/plain", "404 page not found"
GO_ALICE = 200, GO_JSON, f'{{"code":0,"data":{{"service":{GO_ONE}}},"msg":"success"}}'

# A target with more arguments of curl, and its answer. V stands for a version and its digest.
CASES = {
    "/v1/match/web/alice": ok(ONE),
    "/v1/match/%77eb/%62ob?group=idle&other=1": ok(TWO),
    "/v1/match/web/alice?without=web-1": ok(TWO),
    "/v1/match/web/alice?without=web-2": ok(ONE),
    "/v1/match/registry-group/k?without=registry-1":
        error(404, "not_found", "without 'registry-1' no member of the group has keys"),
    "/v1/match/wbe/alice": NO_GROUP,
    "/v1/match/idle/alice": NO_OWNER,
    "/v1/match//alice": wrong("the group's name is empty"),
    "/v1/match/web/100%": wrong("'web/100%' is not percent-encoded: write % as %25, and ; as %3B"),
    "/v1/match/web":
        error(405, "unimplemented", "'/v1/match/web' takes only POST; for one key use GET /v1/match/GROUP/KEY"),
    '/v1/match/web -d {"keys":["bob","alice"]}': ok(f'{{"owners":[{TWO},{ONE}]}}'),
    '/v1/match/web?without=web-2 -d {"keys":["bob"]} -H Expect:100-continue --expect100-timeout 0.1':
        ok(f'{{"owners":[{ONE}]}}'),
    '/v1/match/web -d {"keys":[]}': ok('{"owners":[]}'),
    '/v1/match/wbe -d {"keys":[]}': NO_GROUP,
    '/v1/match/web -d {"keys":["a",7]}': wrong("keys[1] is no string; put it in quotes"),
    '/v1/match/web -d {"key":"a"}': wrong("the body needs 'keys', an array of strings"),
    '/v1/match/web -d ["a"]': wrong('the body must be JSON such as {"keys":["alice","bob"]}: it is an array'),
    '/v1/match/web -d {"keys":[' + '"",' * 1024 + '""]}':
        error(413, "resource_exhausted", "1025 keys, allowed 0..1024 in one request"),
    '/v1/match/web?without=web-2 -d {"keys":["' + r'\",[' * 2000 + '"]}': ok(f'{{"owners":[{ONE}]}}'),
    '/v1/match/web -d {"keys":[' + r'"\\",' * 2000 + '""]}':
        error(413, "resource_exhausted", "the body has too many values; allowed are 1024 keys"),
    "/v1/owners/web/bob": ok(f'{{"owners":[{TWO},{ONE}]}}'),
    "/v1/owners/web/bob?n=1": ok(f'{{"owners":[{TWO}]}}'),
    "/v1/owners/web/bob?n=1024": ok(f'{{"owners":[{TWO},{ONE}]}}'),
    **{f"/v1/owners/web/bob?n={n}": wrong(f"n '{n}': allowed 1..1024") for n in ("0", "1025", "2x", "9" * 30)},
    "/v1/owners/idle/bob": NO_OWNER,
    "/v1/explain/web/alice":
        ok(f'{{"placement":"v1","hash":"4da10dd61a0116b0","position":0.303239,"owner":{MEMBER_ONE},"next":{MEMBER_TWO}}}'),
    "/v1/explain/wbe/alice": NO_GROUP,
    "/v1/groups": ok('{V,"groups":[{"name":"idle","members":1,"in_ring":0,"failed":0,"sick":0,V,"placement":"v1"},'
                     '{"name":"registry-group","members":1,"in_ring":1,"failed":0,"sick":0,V,"placement":"v1"},'
                     '{"name":"web","members":2,"in_ring":2,"failed":0,"sick":0,V,"placement":"v1"}]}'),
    "/v1/groups/web": ok(f'{{"name":"web",V,"placement":"v1","members":[{MEMBER_ONE},{MEMBER_TWO}]}}'),
    "/v1/groups/wbe": NO_GROUP,
    "/v1/groups/web?since=12": wrong("since '12': give the version of an earlier answer, such as 5f0c9a3e71b2d4c7-12"),
    **{f"/v1/groups/web?wait={wait}": wrong(f"wait '{wait}': give a time such as 500ms or 30s, at most 10m")
       for wait in ("30", "11m", "s")},
    "/v1/groups/web -X DELETE": error(405, "unimplemented", "'/v1/groups/web' takes only GET, HEAD; see /openapi.json"),
    "/v1/group": error(404, "not_found", "no route '/v1/group'; try /v1/match/GROUP/KEY, or see /openapi.json"),
    "/v1/sd/prometheus?group=idle":
        ok('[{"targets":["10.0.0.9:80"],"labels":{"__meta_regfast_group":"idle","__meta_regfast_id":"idle-1",'
           '"__meta_regfast_state":"draining","__meta_regfast_weight":"0"}}]'),
    "/v1/sd/prometheus?group=wbe": ok("[]"),
    "/livez": ok('{"status":"ok"}'),
    "/livez -X OPTIONS": ok('{"status":"ok"}'),
    "/readyz -X OPTIONS": ok('{"status":"ok"}'),
    "/readyz -X PUT": error(405, "unimplemented", "'/readyz' takes only GET, HEAD, OPTIONS; see /openapi.json"),
    "/metrics -X OPTIONS": error(405, "unimplemented", "'/metrics' takes only GET, HEAD; see /openapi.json"),
    "/readyz": ok('{"status":"ok"}'),
    "/openapi.json": (200, JSON, (cluster.TOP / "net/api/json/openapi.json").read_text(encoding="utf-8")),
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
    '/R/Match --json {"group":"web","key":"bob"}': (200, JSON, GO_TWO),
    "/R/Match --json {}": error(404, "not_found", "group not found"),
    '/R/Match --json {"key":1}': wrong("'key' is no string; put it in quotes"),
    '/R/Members --json {"group":"web"}': (200, JSON, f'{{"services":[{GO_ONE},{GO_TWO}]}}'),
}


def curl(registry, target, *arguments):
    """Status, content type and body."""
    run = subprocess.run(["curl", "-qsSg", "--noproxy", "*", "-m", "60", "-w", "%{stderr}%{http_code} %{content_type}",
                          *arguments, registry.addr + target], capture_output=True, text=True, check=True)
    status, kind = run.stderr.split(" ", 1)
    return int(status), kind, run.stdout


class Answers(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.registry = cluster.Registry(cls.addClassCleanup, "-leave-propagate-ms", "1")
        for i in (1, 2):
            cls.registry.service("web", f"web-{i}", f"10.0.0.{i}:80")
        cls.registry.service("idle", "idle-1", "10.0.0.9:80", "-drain", "600000").process.terminate()
        cluster.until(lambda: cls.registry.states("idle") == {"idle-1": "draining"}, "idle-1 drains")

    @classmethod
    def tearDownClass(cls):
        cls.registry.stop()  # while its members still answer

    def test_each_route_answers_literally(self):
        for version in VERSIONS:
            for request, expected in CASES.items():
                with self.subTest(version=version, request=request[:80]):
                    status, kind, body = curl(self.registry, *request.split(), version)
                    body = re.sub(r'"version":"[0-9a-f]{16}-\d+","digest":"[0-9a-f]{16}"', "V", body)
                    self.assertEqual((status, kind, body), expected)

    def test_curl_may_speak_as_it_likes(self):
        for manner in (["--http1.0"], ["--http2"], ["-H", "Transfer-Encoding: chunked"]):
            self.assertEqual(curl(self.registry, "/R/Match", "-d", '{"group":"web","key":"bob"}', *manner)[2], GO_TWO)

    def test_head_and_etag(self):
        for version in VERSIONS:
            head = curl(self.registry, "/v1/match/web/alice", "-I", version)[2].lower()
            self.assertIn(f"content-length: {len(ONE) + 1}\n", head)
            etag = re.search('etag: (".*")', head)[1]
            self.assertEqual(curl(self.registry, "/v1/groups/web", "-H", f"If-None-Match: {etag}", version), (304, "", ""))

    def test_all_routes_agree_with_the_binary_protocol(self):
        keys = [f"a/b c+{i}%?é" for i in range(100)]
        lines = subprocess.check_output([cluster.BUILD / "bin/regfast", "match", "-s", self.registry.addr, "web", *keys], text=True)
        owners = re.findall(r"web-\d", lines)
        many = json.loads(curl(self.registry, "/v1/match/web", "--json", json.dumps({"keys": keys}))[2])
        self.assertEqual([owner["id"] for owner in many["owners"]], owners)
        self.assertEqual([self.registry.get("/v1/match/web/" + quote(key, "/+"))["id"] for key in keys], owners)
        searches = ["/match?group=web&key=" + quote(key).replace("%20", "+") for key in keys]
        self.assertEqual([self.registry.get(search)["data"]["service"]["id"] for search in searches], owners)

    def test_openapi_has_every_route(self):
        rests = {"NOTHING": "", "GROUP": "{group}", "GROUP_AND_KEY": "{group}/{key}", "GROUP_AND_MEMBER": "{group}/members/{id}"}
        table = re.findall(r'\{"(/[^"]*)", (\w+), (GET|POST|PUT_DELETE)', (cluster.TOP / "net/api/routes.c").read_text(encoding="utf-8"))
        self.assertEqual({path: list(methods) for path, methods in self.registry.get("/openapi.json")["paths"].items()},
                         {path + rests[rest]: method.lower().split("_") for path, rest, method in table})


class Waiting(unittest.TestCase):
    def start_curl(self, target, *arguments):
        return [cluster.Process(self.addCleanup, "curl", "-qsSN", "--noproxy", "*", version, *arguments, target) for version in VERSIONS]

    def test_polls_and_streams_outlast_time_limits_hear_of_a_member_and_end_with_the_registry(self):
        registry = cluster.Registry(self.addCleanup, "-idle-timeout-ms", "1000", "-stall-timeout-ms", "1000")
        absent = registry.get("/v1/groups")["version"][:17] + "0"
        polls = self.start_curl(f"{registry.addr}/v1/match/web/k?since={absent}&wait=5m")
        streams = self.start_curl(f"{registry.addr}/v1/groups/web", "-H", "Accept: text/event-stream")
        cluster.until(lambda: "\nregfast_watches_open 4\n" in curl(registry, "/metrics")[2], "all wait")
        begun = time.monotonic()
        self.assertEqual(curl(registry, f"/v1/groups/wbe?since={absent}&wait=1500ms"), NO_GROUP)
        self.assertGreaterEqual(time.monotonic() - begun, 1.4)
        registry.service("web", "web-1", "10.0.0.1:80")
        self.assertEqual([(poll.process.wait(30), poll.log()) for poll in polls], [(0, ONE + "\n")] * 2)
        cluster.until(lambda: all(ONE[:-1] in stream.log() for stream in streams), "the streams tell of web-1")
        registry.stop()
        self.assertEqual([stream.process.wait(30) for stream in streams], [0, 0])

    def test_the_default_checks_of_haproxy_pass_and_are_no_errors(self):
        registry = cluster.Registry(self.addCleanup)
        folder = self.enterContext(tempfile.TemporaryDirectory())
        with open(f"{folder}/config", "w", encoding="utf-8") as config:
            config.write(f"global\n maxconn 50\nlisten all\n mode http\n bind {folder}/socket\n"
                         " option httpchk /readyz\n option log-health-checks\n timeout check 30s\n"
                         f" server one {registry.addr} check inter 100\n"
                         f" server two {registry.addr} check inter 100 proto h2\n")
        haproxy = cluster.Process(self.addCleanup, shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", config.name)
        cluster.until(lambda: all(f"all/{name} succeeded" in haproxy.log() for name in ("one", "two")), "the checks pass")
        haproxy.kill()
        cluster.until(lambda: "\nregfast_connections_open 1\n" in curl(registry, "/metrics")[2], "their connections end")
        self.assertIn("\nregfast_io_errors_total 0\n", curl(registry, "/metrics")[2])

    def test_a_registry_that_leaves_is_not_ready_and_still_answers(self):
        registry = cluster.Registry(self.addCleanup, "-leave-propagate-ms", "10000")
        registry.service("web", "web-1", "10.0.0.1:80")
        registry.process.terminate()
        cluster.until(lambda: curl(registry, "/readyz") == error(503, "unavailable", "this registry is leaving"), "not ready")
        self.assertEqual(curl(registry, "/readyz", "-X", "OPTIONS")[0], 503)
        self.assertEqual(curl(registry, "/v1/match/web/k"), ok(ONE))
        registry.kill()


cluster.main()
