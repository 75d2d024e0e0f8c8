# SPDX-License-Identifier: MIT
"""Members that register by HTTP, with real registries, curl and Serf agents."""
import base64
import http.server
import json
import re
import socket
import threading
import time

import pytest
from harness import TOP, need, run, until

CURL = ["curl", "-qsSgN", "--noproxy", "*"]
VERSIONS = ["--http1.1", "--http2-prior-knowledge"]
KEY = base64.b64encode(bytes(range(32))).decode()
OWN_HOST = "127.0.14.1"  # no other test uses it, so a free port stays free
WRITE = ["-allow-leases", "-workers", "1", "-gossip-option", "leave-propagate=1ms"]


def curl(registry, method, name, *arguments, group="web"):
    """Status and JSON."""
    need("curl")
    done = run(*CURL, "-w", "%{stderr}%{http_code}", "-X", method, *arguments, f"{registry.addr}/v1/groups/{group}/members/{name}")
    return int(done.stderr), json.loads(done.stdout)


def put(registry, name, *arguments, group="web", **fields):
    return curl(registry, "PUT", name, "-d", json.dumps({"addr": "10.0.0.1:80", "ttl": 600, **fields}), *arguments, group=group)


def free_port():
    with socket.create_server((OWN_HOST, 0)) as free:
        return free.getsockname()[1]


def await_state(registries, name, state):
    until(lambda: all(registry.states("web").get(name) == state for registry in registries), f"{name} is {state}")


class Health(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(self.server.status if self.path == "/health" else 404)
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def registry(module_cluster):
    return module_cluster.registry(*WRITE, "-http-hosts", "one.example,two.example")


def refused(answer, status, words):
    assert answer[0] == status, answer
    assert words in answer[1]["message"]


def test_put_drain_delete_and_the_end_of_the_time_to_live(registry):
    assert put(registry, "a%2F1", ttl=None) == (200, {"id": "a/1", "group": "web", "via": "registry-1", "ttl": 30})
    await_state([registry], "a/1", "alive")
    refused(put(registry, "a%2F1", group="db"), 409, "is in the group 'web'")
    put(registry, "a%2F1", weight=0)
    await_state([registry], "a/1", "draining")
    assert curl(registry, "DELETE", "a%2F1")[0] == 200
    await_state([registry], "a/1", "left")
    refused(curl(registry, "DELETE", "a%2F1"), 404, "not registered")
    put(registry, "short", ttl=1)
    await_state([registry], "short", "left")


def test_the_script_of_the_page_joins_drains_and_leaves(cluster, registry):
    page = (TOP / "docs/guides/registration.md").read_text(encoding="utf-8")
    script = re.search(r"```sh\n(.*?)```", page, re.S)[1].replace("-m 5", "-m 60 --noproxy '*'")
    script = script.replace("10.0.0.1:9800 10.0.0.2:9800", f"127.0.0.1:1 {registry.addr}")
    shell = cluster.start("sh", "-c", script.replace("sleep 10", "sleep 1"))
    await_state([registry], "web-1", "alive")
    shell.stop()
    await_state([registry], "web-1", "left")
    weights = {member["id"]: member["weight"] for member in registry.get("/v1/groups/web")["members"]}
    assert weights["web-1"] == 0


def test_wrong_requests(registry):
    for fields, words in [
        ({"addr": None}, "addr is missing"), ({"addr": ":80"}, "is a wildcard address"), ({"addr": "x\0y:1"}, "printable"),
        ({"ttl": 0}, "1..3600"), ({"ttl": "9s"}, "not a number"), ({"weight": 1.5}, "0..65535"), ({"tll": 1}, "unknown field 'tll'"),
        ({"check": "http://169.254.169.254/"}, "must use the host of addr"), ({"check": "touch x"}, "'touch x'"),
        ({"check": "http://10.0.0.1@example.com/"}, "example.com"), ({"placement": "best"}, "'best'"),
        ({"hash_key": "p" * 250, "group": "g" * 160}, "512 bytes"), ({"group": "registry-group"}, "for registries"),
    ]:
        refused(put(registry, "wrong", **fields), 400, words)
    refused(put(registry, "n" * 129), 400, "129 bytes")
    refused(put(registry, "registry-1"), 409, "gossips itself")
    refused(curl(registry, "POST", "wrong"), 405, "PUT, DELETE")


def test_a_member_that_the_catalog_refuses_is_told(registry):
    answers = [put(registry, f"voter-{tag}", group="vote", placement=f"ketama:fnv1a_64:tag={tag}{tag}") for tag in "abcdefghi"]
    assert {status for status, _ in answers[:-1]} == {200}
    refused(answers[-1], 503, "member_refused")
    until(lambda: "member_refused id='voter-i'" in registry.log(), "the log has the reason")


def test_a_registry_that_has_not_joined_sends_the_client_to_the_others(cluster):
    registry = cluster.registry(*WRITE, "-registries", "127.0.0.1:1")
    refused(curl(registry, "DELETE", "elsewhere"), 503, "joined")
    refused(put(registry, "here"), 503, "joined")
    await_state([registry], "here", "alive")


def test_a_web_page_cannot_write(registry):
    for version in VERSIONS:
        for host in ("localhost:1", "[::1]:1", "TWO.example"):
            assert put(registry, "guarded", version, "-H", f"Host: {host}")[0] == 200
        refused(put(registry, "guarded", version, "-H", "Origin: null"), 403, "Origin")
        for host in ("127.0.0.1.evil.example:9800", "localhost" + ".x" * 99):
            refused(curl(registry, "DELETE", "guarded", version, "-H", f"Host: {host}"), 403, "-http-hosts")


@pytest.mark.realtime
def test_an_open_connection_renews_until_it_closes_or_the_member_is_deleted(cluster, registry):
    streams = [cluster.start(*CURL, version, "-X", "PUT", "-H", "Accept: text/event-stream", "-d",
                             '{"addr":"10.0.0.1:80","ttl":6}', f"{registry.addr}/v1/groups/web/members/open-{i}")
               for i, version in enumerate(VERSIONS)]
    until(lambda: all("event: registered" in stream.output() for stream in streams), "both are registered")
    put(registry, "open-1", weight=0, ttl=6)
    until(lambda: all(stream.output().count(":\n\n") > 3 for stream in streams), "more than a time to live has passed")
    await_state([registry], "open-0", "alive")
    await_state([registry], "open-1", "draining")
    streams[0].kill()
    curl(registry, "DELETE", "open-1")
    assert streams[1].wait() == 0
    assert "event: ended" in streams[1].output()
    await_state([registry], "open-0", "left")


def test_the_only_registry_restarts(cluster):
    registry = cluster.registry(*WRITE, "-data-dir", cluster.dir)
    for name in ("kept", "deleted"):
        put(registry, name)
    curl(registry, "DELETE", "deleted")
    registry.stop()
    registry = registry.again()
    until(lambda: registry.states("web") == {"kept": "alive"}, "the member is back")


def test_an_order_that_reaches_a_serf_agent_does_no_harm(cluster):
    port = free_port()
    agent = cluster.serf("agent", f"-bind={OWN_HOST}:{port}")
    udp = cluster.enter(socket.socket(type=socket.SOCK_DGRAM))
    until(lambda: udp.sendto(b"\x08\x67\0\0\1\xa1a\xa1b\xa0", (OWN_HOST, port))
          and agent.output().count("unknown type: 103") > 1, "the agent goes on")


class TestCluster:
    @pytest.fixture(autouse=True)
    def start_up(self, cluster):
        self.cluster = cluster
        self.first = self.cluster.registry(*WRITE, "-encrypt", KEY)
        options = ["-encrypt", KEY, "-registries", self.first.gossip]
        self.second = self.cluster.registry(*WRITE, *options)
        self.reader = self.cluster.registry(*WRITE[1:], *options)
        self.others = [self.second, self.reader]
        until(lambda: all(len(registry.states("registry-group")) == 3 for registry in [self.first, *self.others]), "all have met")
        until(lambda: curl(self.second, "DELETE", "none")[0] == 404, "the second knows that it has joined")

    def is_put_passed_on(self):
        """On a busy machine the host may answer too late. So each try has a new member."""
        name = str(time.monotonic_ns())
        put(self.first, name, group="passed")
        return put(self.second, name, group="passed", weight=5)[1]["via"] == "registry-1"

    @pytest.mark.realtime
    def test_no_key_moves_when_the_host_is_killed(self):
        assert put(self.reader, "early")[0] == 403
        for name in ("early", "late"):
            put(self.first, name)
            await_state(self.others, name, "alive")
        before = [registry.get("/v1/groups/web") for registry in self.others]
        until(self.is_put_passed_on, "a PUT is passed on")
        put(self.first, "orphan", group="db", ttl=6)
        self.first.kill()
        assert put(self.second, "early")[1]["via"] == "registry-2"
        until(lambda: all(registry.states("db") == {"orphan": "failed"} for registry in self.others), "the orphan fails")
        assert put(self.second, "late")[1]["via"] == "registry-2"
        # The version is a part of the answer, so nothing has changed in between either.
        assert [registry.get("/v1/groups/web") for registry in self.others] == before

    def test_a_check_follows_the_member(self):
        service = self.cluster.enter(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Health))
        service.status = 500
        threading.Thread(target=service.serve_forever).start()
        self.cluster.defer(service.shutdown)
        port = service.server_port
        fields = {"addr": f"localhost:{port}", "check": f"http://localhost:{port}/health"}
        put(self.second, "good", addr=f"127.0.0.1:{port}", check="tcp")
        put(self.first, "checked", **fields)
        await_state(self.others, "checked", "unhealthy")
        self.first.stop()
        assert put(self.second, "checked", **fields)[1]["via"] == "registry-2"
        assert self.second.states("web") == {"good": "alive", "checked": "unhealthy"}
        service.status = 200
        await_state(self.others, "checked", "alive")

    @pytest.mark.realtime
    def test_a_serf_agent_sees_it_and_can_list_keys(self):
        rpc = f"-rpc-addr={OWN_HOST}:{free_port()}"
        put(self.first, "seen", weight=7)
        agent = self.cluster.serf("agent", rpc, f"-encrypt={KEY}", f"-join={self.first.gossip}")

        def serf(command, *arguments):
            return run("serf", command, rpc, *arguments, code=None).stdout

        until(lambda: "EventMemberJoin: seen" in agent.output(), "the agent has joined")
        assert json.loads(serf("members", "-format=json", "-name=seen"))["members"][0]["tags"] == \
            {"group": "web", "addr": "10.0.0.1:80", "replicas": "7", "weight": "7", "via": "registry-1",
             "ttl": "600", "registered-by": "http"}
        until(lambda: "[5/5]" in serf("keys", "-list"), "each member answers")
        time.sleep(8)  # two rounds of probes: the agent probes one of its four peers each second
        assert "Suspect seen" not in agent.output()
        curl(self.second, "DELETE", "seen")
        until(lambda: "EventMemberLeave" in agent.output(), "the member has left", 90)


def test_a_write_without_a_host_header_is_refused(cluster):
    with cluster.registry("-allow-leases").connect() as connection, connection.makefile("rb") as reply:
        connection.sendall(b"DELETE /v1/groups/web/members/web-1 HTTP/1.0\r\n\r\n")
        assert reply.readline() == b"HTTP/1.1 403 Forbidden\r\n"
