# SPDX-License-Identifier: MIT
"""Groups with the placement of another program, beside that program."""

import json
import re
import socket

import pytest
from harness import need, run, until

URLS = [f"/images/{i * 7919}.png?size={i % 7}" for i in range(10000)]
WEIGHTS = {"a": 1, "b": 2, "c": 1}


def listens(family, address):
    with socket.socket(family) as probe:
        return probe.connect_ex(address) == 0


class TestPlacements:
    @pytest.fixture(autouse=True)
    def start_up(self, cluster):
        self.cluster = cluster
        self.directory = self.cluster.dir
        self.front = f"{self.directory}/front.sock"
        self.registry = cluster.registry()

    def regfast(self, *arguments, text=None, code=0):
        done = self.registry.regfast(*arguments, input=text, code=code)
        return done.stderr if code else done.stdout

    def owners(self, keys):
        return [line.split()[1] for line in self.regfast("match", "web", "-", text="\n".join(keys)).splitlines()]

    def owners_alone(self, rule, servers, keys):
        done = self.cluster.regfast("match", "-placement", rule, "-servers", ",".join(servers), *keys)
        return [line.split()[1] for line in done.stdout.splitlines()]

    def request(self, method, path, body):
        response = self.registry.request(method, path, body, {"Content-Type": "application/json"})
        return response.status, json.loads(response.body)

    def owners_by_http(self, keys, query=""):
        return [owner["id"] for owner in self.request("POST", "/v1/match/web" + query, {"keys": keys})[1]["owners"]]

    def owners_by_proxy(self):
        owners = []
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.front)
            connection.settimeout(60)
            for first in range(0, len(URLS), 100):
                connection.sendall(
                    "".join(f"GET {url} HTTP/1.1\r\nHost: x\r\n\r\n" for url in URLS[first : first + 100]).encode()
                )
                text = ""
                while len(names := re.findall(r"<(\w)>", text)) < 100:
                    more = connection.recv(65536).decode()
                    assert more, text
                    text += more
                owners += names
        return owners

    def assert_as_proxy(self, names):
        theirs = self.owners_by_proxy()
        assert set(theirs) == set(names)
        assert sum(a != b for a, b in zip(theirs, self.owners(URLS), strict=True)) == 0
        assert "".join(self.owners_by_http(URLS[:500])) == "".join(theirs[:500])

    def nginx(self, name, http):
        paths = "".join(
            f"{kind}_temp_path {self.directory};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        )
        config = self.directory / f"{name}.conf"
        config.write_text(
            f"daemon off; master_process off; pid {self.directory}/{name}.pid; events {{}}"
            f"http {{ access_log off; keepalive_requests 100000; {paths} {http} }}"
        )
        need("nginx")
        return self.cluster.start("nginx", "-e", "stderr", "-c", config)

    def upstream(self, name):
        """A web server that answers with its name. The port stays ours after its end."""
        port = self.cluster.reserve_port()
        addr = f"127.0.0.1:{port}"
        server = self.nginx(name, f"server {{ listen {addr}; return 200 '<{name}>'; }}")
        server.addr = addr
        until(lambda: listens(socket.AF_INET, ("127.0.0.1", port)), f"{name} listens")
        return server

    def member(self, name, addr, placement, *options):
        weight = ["-weight", str(WEIGHTS[name])] if WEIGHTS[name] > 1 else []
        return self.registry.service("web", name, addr, "-placement", placement, *weight, *options)

    def leave(self, name, member):
        member.terminate()
        until(lambda: self.registry.states("web")[name] in ("left", "failed"), f"{name} is gone")

    def shares(self):
        return {member["id"]: member["share"] for member in self.registry.get("/v1/groups/web?shares=true")["members"]}

    def assert_shares(self, what_if, shares):
        for member in json.loads(what_if)["members"]:
            assert (member["after"] or {"share": 0})["share"] == pytest.approx(shares[member["id"]], abs=5e-6)

    def leave_as_foretold(self, name, member):
        keys = URLS[:500]
        own = [key for key, owner in zip(keys, self.owners(keys)) if owner == name][:4]
        heirs = [json.loads(self.regfast("explain", "-json", "web", key))["takes_over"]["id"] for key in own]
        without = self.owners_by_http(keys, f"?without={name}")
        what_if = self.regfast("what-if", "-json", "web", "-remove", name)
        self.leave(name, member)
        assert "".join(self.owners(keys)) == "".join(without)
        assert self.owners(own) == heirs
        self.assert_shares(what_if, self.shares())

    @pytest.mark.full
    def test_nginx_has_the_same_owners_also_after_one_is_down(self):
        servers = {name: self.upstream(name) for name in WEIGHTS}
        lines = "".join(f"server {servers[name].addr} weight={WEIGHTS[name]};" for name in WEIGHTS)
        self.nginx(
            "front",
            f"""upstream web {{ hash $request_uri consistent; {lines} keepalive 8; }}
            server {{ listen unix:{self.front};
                      location / {{ proxy_pass http://web; proxy_http_version 1.1; proxy_set_header Connection ""; }} }}""",
        )
        members = {name: self.member(name, servers[name].addr, "nginx") for name in WEIGHTS}
        until(lambda: listens(socket.AF_UNIX, self.front), "nginx listens")
        self.assert_as_proxy("abc")
        servers["c"].kill()
        self.leave_as_foretold("c", members["c"])
        self.assert_as_proxy("ab")

    @pytest.mark.full
    def test_haproxy_has_the_same_owners_also_after_one_is_down(self):
        servers = {name: self.upstream(name) for name in WEIGHTS}
        config = self.directory / "haproxy.cfg"
        config.write_text(
            "\n".join(
                [
                    "global",
                    "nbthread 1",
                    "maxconn 50",
                    "listen web",
                    "mode http",
                    f"bind {self.front}",
                    *(f"timeout {kind} 60s" for kind in ("connect", "client", "server", "check")),
                    "balance uri whole",
                    "hash-type consistent",
                    *(
                        f"server {name} {servers[name].addr} weight {WEIGHTS[name]} check inter 1s fall 2"
                        for name in WEIGHTS
                    ),
                    "",
                ]
            )
        )
        need("haproxy")
        proxy = self.cluster.start("haproxy", "-db", "-f", config)
        members = {
            name: self.member(name, servers[name].addr, "haproxy", "-hash-key", str(number))
            for number, name in enumerate(WEIGHTS, 1)
        }
        until(lambda: listens(socket.AF_UNIX, self.front), "HAProxy listens")
        self.assert_as_proxy("abc")
        servers["c"].kill()
        self.leave_as_foretold("c", members["c"])
        until(lambda: "web/c is DOWN" in proxy.log() + proxy.output(), "HAProxy gives up c")
        self.assert_as_proxy("ab")

    def test_what_if_counts_the_points_of_all_again(self):
        rule = "ketama:fnv1a_64:tag={}"
        self.member("a", "10.0.0.1:11211", rule, "-hash-key", "alpha")
        self.member("c", "10.0.0.3:11211", rule)
        assert "write -add b@HASH_KEY" in self.regfast("what-if", "web", "-add", "b", code=2)
        what_if = self.regfast("what-if", "-json", "web", "-add", "b:2@10.0.0.2:11211")
        heavy = self.member("b", "10.0.0.2:11211", rule)
        self.assert_shares(what_if, self.shares())
        assert self.owners([f"x{{{url}}}" for url in URLS[:50]]) == self.owners(URLS[:50])
        for group in self.registry.get("/v1/groups/web"), json.loads(self.regfast("members", "-json", "web")):
            assert group["placement"] == rule
            assert [(member["weight"], member["hash_key"]) for member in group["members"]] == [
                (1, "alpha"),
                (2, "10.0.0.2:11211"),
                (1, "10.0.0.3:11211"),
            ]
        self.leave_as_foretold("b", heavy)

    def test_without_works_in_a_large_ring(self):
        self.registry = self.cluster.registry("-placement", "haproxy", "-allow-leases")

        def put(name, weight):
            self.request("PUT", f"/v1/groups/web/members/{name}", {"addr": f"{name}:80", "weight": weight, "ttl": 600})

        def ask(members_count, without):
            until(lambda: len(self.registry.states("web")) == members_count, "all are listed")
            return self.request("POST", f"/v1/match/web?without={without}", {"keys": URLS[:20]})

        for i in range(16):
            put(f"m{i}", 256)  # 4096 points
        assert ask(16, "m0")[0] == 200
        put("more", 1)
        put("drained", 0)
        status, reply = ask(18, "m0")
        assert status == 200 and "m0" not in {owner["id"] for owner in reply["owners"]}
        for name in "drained", "unknown":
            assert self.owners_by_http(URLS[:20], f"?without={name}") == self.owners(URLS[:20])

    def test_every_api_follows_the_hash_and_the_tag_of_the_group(self):
        rule = "ketama:fnv1a_64:tag=-_"  # DNS allows no braces
        self.registry = self.cluster.registry("-dns", "127.0.0.1:0")
        servers = [f"10.0.0.{i}:80" for i in (1, 2, 3)]
        for addr in servers:
            self.registry.service("web", addr, addr, "-placement", rule)
        tags = [f"{i * 7919}user" for i in range(12)]
        keys = [f"x-{tag}_y" for tag in tags]
        wanted = self.owners_alone("ketama:fnv1a_64", servers, tags)
        assert set(wanted) == set(servers)
        assert self.owners(keys) == wanted
        assert self.owners_by_http(keys) == wanted

        def rpc(method, *asked):
            """Field 1 of each request is the group, and field 2 a key. An owner's id is its address too."""
            body = b"\x0a\x03web" + b"".join(b"\x12%c%s" % (len(key), key.encode()) for key in asked)
            response = self.registry.request(
                "POST", f"/regfast.v1.Registry/{method}", body, {"Content-Type": "application/proto"}
            )
            return re.findall(r"10\.0\.0\.\d:80", response.body.decode())[::2]

        assert rpc("MatchMany", *keys) == wanted
        for method in "Match", "Owners":
            assert [rpc(method, key)[0] for key in keys] == wanted, method
        for api, ask in {
            "match": lambda key: self.registry.get(f"/v1/match/web/{key}"),
            "owners": lambda key: self.registry.get(f"/v1/owners/web/{key}")["owners"][0],
            "explain": lambda key: self.registry.get(f"/v1/explain/web/{key}")["owner"],
            "Go's Match": lambda key: self.request("POST", "/R/Match", {"group": "web", "key": key})[1],
            "regfast owners": lambda key: json.loads(self.regfast("owners", "-json", "web", key, "1"))["owners"][0],
        }.items():
            assert [ask(key)["id"] for key in keys] == wanted, api
        port = re.search(r"dns addr=\S+:(\d+)", self.registry.log())[1]
        need("dig")
        hosts = run(
            "dig", "@127.0.0.1", "-p", port, "+short", "+time=30", *(f"{key}.web.regfast" for key in keys)
        ).stdout
        assert [f"{host}:80" for host in hosts.split()] == wanted

    def test_members_without_the_tag_follow_the_registry(self):
        self.registry = self.cluster.registry("-placement", "ketama:murmur")
        for addr in "a:80", "b:80":
            self.registry.service("web", addr, addr)
        assert self.owners(URLS[:50]) == self.owners_alone("ketama:murmur", ["a:80", "b:80"], URLS[:50])

    def test_members_that_disagree_give_one_warning(self):
        def placements():
            return [line.split("\t")[5] for line in self.regfast("groups").splitlines()]

        self.registry.service("web", "a", "10.0.0.1:80", "-weight", "10000")
        self.registry.service("web", "b", "10.0.0.2:80", "-placement", "nginx")
        assert placements() == ["v2", "nginx"]
        assert self.registry.get("/v1/groups/web")["members"][1]["weight"] == 1
        self.registry.service("web", "c", "10.0.0.3:80")
        assert placements() == ["v2", "v2"]
        assert self.registry.get("/v1/groups/web")["members"][1]["weight"] == 1000
        until(lambda: "placement_changed group='web' from=nginx to=v2" in self.registry.log(), "the change is logged")
        assert self.registry.log().count("placement_disputed group='web'") == 1
