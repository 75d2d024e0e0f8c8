# SPDX-License-Identifier: MIT
"""regfast match -servers and regfast import, against recorded answers and against the running programs."""
import json
import os
import random
import re
import shlex
import socket
import socketserver
import subprocess
import threading

import pytest
from harness import TOP, need, until

SAMPLES = TOP / "tests/fuzz/corpus/import"
CHANCE = random.Random(1)
VECTORS = TOP / "tests/vectors/import"
KEYS = ["".join(CHANCE.choices("abcdefgh0123:/{}é€", k=1 + i % 40)) for i in range(int(os.getenv("RF_KEYS", "200")))]


class Case:
    @pytest.fixture(autouse=True)
    def start_up(self, cluster):
        self.cluster, self.directory = cluster, cluster.dir

    def regfast(self, *arguments, text=""):
        return self.cluster.regfast(*arguments, input=text, code=None)

    def write(self, name, text):
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        return path

    def differences(self, rule, servers, keys, owners):
        run = self.regfast("match", "-placement", rule, "-servers", ",".join(servers), "-", text="\n".join(keys))
        assert (run.returncode, run.stderr) == (0, "")
        return sum(line != f"{key}\t{owner}" for line, key, owner in zip(run.stdout.splitlines(), keys, owners, strict=True))

    def read(self, path, problems=(), version="2.6.12"):
        """The pools of a file. `problems` has the line of each problem, and a part of its text."""
        run = self.regfast("import", "-json", *(["-haproxy-version", version] if version else []), path)
        answer = json.loads(run.stdout)
        assert run.stderr.splitlines() == ["regfast: {file}:{line}: {text}".format(**p) for p in answer["problems"]]
        assert [problem["line"] for problem in answer["problems"]] == [line for line, _ in problems], run.stderr
        for problem, (_, text) in zip(answer["problems"], problems):
            assert text in problem["text"]
        assert run.returncode == (1 if problems else 0)
        return answer["pools"]


class TestLists(Case):
    RULES = {
        "hash $http_x_key consistent": "nginx", "ring_hash {}": "ring_hash", "hash-type consistent": "haproxy",
        "hashring": "ketama:npm", "memcached": "ketama:npm", "hash md5": "ketama", "hash fnv1a_64": "ketama:fnv1a_64",
        "MEMCACHED_BEHAVIOR_KETAMA_WEIGHTED": "ketama", "MEMCACHED_BEHAVIOR_KETAMA": "ketama_plain", "{}": "uhashring",
    }

    @staticmethod
    def entry(setting, server, weight, more=""):
        if more == "disabled":
            return f"{server}=0"
        point = f"{server}:11211" if setting == "hashring" else more.removeprefix("id ")
        return f"{server}={weight}" + (f"@{point}" if point else "")

    def test_every_recorded_configuration_has_the_recorded_owners(self):
        sizes = []
        for path in sorted((TOP / "tests/vectors/placements").glob("*.txt")):
            for config in path.read_text(encoding="utf-8").split("\nconfig\t")[1:]:
                (name, setting), *rows = [line.split("\t") for line in config.splitlines() if line]
                servers = [self.entry(setting, *row[1:]) for row in rows if len(row) > 2]
                keys, owners = zip(*(row for row in rows if len(row) == 2))
                sizes.append(len(keys))
                assert self.differences(self.RULES[setting], servers, keys, owners) == 0, f"{path.stem} {name}"
        assert (len(sizes), sum(sizes)) == (16, 4804)

    def test_json_names_the_rule_and_the_server(self):
        run = self.regfast("match", "-json", "-placement", "ketama:md5", "-servers", "a=0, b,", "key")
        assert json.loads(run.stdout) == {"placement": "ketama", "matches": [{"key": "key", "server": "b"}]}

    def test_mistakes_are_named(self):
        for arguments, text in [
            ("-servers a", "needs -placement"), ("-placement nginx web", "needs -servers"),
            ("-placement ketama:sha1 -servers a", "fnv1a_64"), ("-placement nginx -servers a,a", "'a' is listed twice"),
            ("-placement nginx -servers a=410", "0..409"), ("-placement v1 -servers a=0", "all weights are 0"),
            ("-placement ketama_plain -servers a=656", "0..655"),
            ("-placement nginx -servers =2", "1..255"), ("-placement haproxy -servers a@1,b@1", "has the hash key '1'"),
            ("-placement ketama -servers a@b=2", "=WEIGHT before @HASH_KEY"), ("-placement nginx -servers ,", "-servers"),
        ]:
            run = self.regfast("match", *arguments.split(), "key")
            assert (run.returncode, run.stdout) == (2, ""), arguments
            assert text in run.stderr


class TestFiles(Case):
    def check_sample(self, name, rule, servers, problems, share=0):
        pools = self.read(SAMPLES / name, problems)
        assert [(pool["name"], pool["moves_share"]) for pool in pools] == \
            [("cache", share), ("broken", None), ("modulo", 0.375), ("turns", None)]
        assert pools[0]["placement"] == rule
        assert ["{addr} {hash_key} {weight} {state}".format(**server) for server in pools[0]["servers"]] == servers

    def test_nginx_is_read_past_its_mistakes(self):
        self.check_sample(
            "nginx.conf", "nginx",
            ["10.0.0.9:80 10.0.0.9:80 1 backup", "10.0.0.1:80 10.0.0.1 2 up", "[::1]:81 [::1]:81 1 down",
             "unix:/run/a.sock unix:/run/a.sock 1 up"],
            [(16, "variable"), (17, "weight 'x'"), (18, "template"), (19, "'server'"), (19, "'c:80'"), (21, "shuffle")])

    def test_haproxy_is_read_past_its_mistakes(self):
        self.check_sample(
            "haproxy.cfg", "haproxy:djb2:avalanche",
            ["${A}:80 2 2 up", "10.0.0.2:80 1 0 down", "web.example:80 4 2 up", "web.example:80 5 2 up",
             "10.0.0.3:80 6 2 backup"],
            [(16, "sha1"), (17, ".if"), (18, "variable"), (20, "twice")], share=None)

    def test_twemproxy_is_read_past_its_mistakes(self):
        self.check_sample(
            "nutcracker.yml", "ketama:fnv1a_64:tag={}",
            ["10.0.0.1:11211 10.0.0.1:11211 2 up", "10.0.0.2:6379 second 1 up", "/run/a.sock /run/a.sock: 1 up"],
            [(11, "YAML"), (13, "sha1"), (15, "HOST:PORT:WEIGHT"), (16, "template")])

    def test_includes_are_followed_but_not_in_a_circle(self):
        self.write("sites/a.conf", "upstream a { include servers; }\ninclude main;")
        self.write("servers", "server a:1; server b:1;")
        os.mkfifo(self.directory / "pipe")
        path = self.write("main", "include sites/*.conf; include sites/*.none;\n\ninclude gone;\ninclude pipe;\ninclude no/*;")
        [pool] = self.read(path, [(2, "includes itself"), (3, "No such file"), (4, "not a regular file"), (5, "directory")])
        assert (pool["file"], len(pool["servers"])) == (f"{self.directory}/sites/a.conf", 2)

    def test_shared_points_move_only_if_ids_sort_otherwise_than_lines(self):
        path = self.write("ties", """upstream a { hash $uri consistent; server 10.0.0.1; server unix:10.0.0.1; }
                                     upstream b { hash $uri consistent; server unix:10.0.0.1; server 10.0.0.1; }""")
        assert [pool["moves_share"] for pool in self.read(path)] == [0, 1]

    def test_weights_too_great_for_a_member_are_scaled_down(self):
        path = self.write("heavy", "a:\n  servers: ['::1:1:100000', '::2:1:1']\n"
                                   "b:\n  servers: ['a:1:1000001', 'b:1:1000000']")
        pool, _ = self.read(path, [(3, "65535")])
        assert ([server["weight"] for server in pool["servers"]], pool["moves_share"]) == ([50000, 1], 0)

    def test_the_example_of_the_help_is_true(self):
        path = self.write("nginx.conf", "\n" * 11 + """upstream cache {
            hash $request_uri consistent; server 10.0.0.7; server 10.0.0.8:81 weight=2; }""")
        printed = self.regfast("import", path).stdout.replace(str(path), path.name)
        example = re.search(r"(?s)\$ regfast import nginx.conf\n(.*?) \.\.\.\n", self.regfast("help", "import").stdout)[1]
        assert printed.startswith(example) and "regfast register" in example

    def test_what_is_no_configuration_is_refused(self):
        for arguments, code, text in [
            ([self.directory / "gone"], 1, "No such file"), ([self.directory], 1, "Is a directory"), (["/dev/zero"], 1, "16 MiB"),
            (["/dev/null"], 3, "no upstream"), (["-format", "haproxy", SAMPLES / "nginx.conf"], 3, "no backend"),
            (["-haproxy-version", "3", SAMPLES / "haproxy.cfg"], 2, "such as 3.0.11"),
        ]:
            run = self.regfast("import", *arguments)
            assert (run.returncode, run.stdout) == (code, ""), arguments
            assert text in run.stderr


class TestVerdicts(Case):
    SERVERS = "server a 10.0.0.1:80\nserver b 10.0.0.2:80\n"

    def backend(self, lines, version="2.6.12"):
        [pool] = self.read(self.write("file", f"backend b\nbalance uri\nhash-type consistent\n{lines}\n"), version=version)
        return pool

    def upstream(self, lines):
        [pool] = self.read(self.write("file", f"upstream u {{ {lines} }}"))
        return pool

    @staticmethod
    def assert_doubt(pool, text):
        assert pool["moves_share"] is None and pool["verdict"].startswith("Keys may move") and text in pool["verdict"], pool

    def test_the_version_of_haproxy_decides(self):
        for versions, placement in ("1.8 2.9.15 3.2.7 3.3 3.4.0", "haproxy"), ("3.0.0 3.0.11-1+deb13u4 3.1.8 3.2.6", "haproxy_3.0"):
            for version in versions.split():
                pool = self.backend(self.SERVERS, version)
                assert (pool["placement"], pool["moves_share"]) == (placement, 0), version
        for version, text in (None, "-haproxy-version"), ("3.2", "three numbers"), ("3.0.20", "Compare"), ("4.0.1", "Compare"):
            self.assert_doubt(self.backend(self.SERVERS, version), text)
        for lines in "server a 10.0.0.1:80", "default-server hash-key addr\n" + self.SERVERS:
            assert self.backend(lines, None)["moves_share"] == 0

    def test_haproxy_settings_that_are_not_understood_are_named(self):
        for lines, text in {
            "balance hdr(Host) use_domain_only": "use_domain_only", "balance hash src": "hash src",
            "balance hash path,sha1": "sha1", "server c web.example:80": "several addresses",
            "server c web.example:80 resolvers r": "DNS supplies", "server-template t 3 _web._tcp.example": "DNS supplies",
            "server c 10.0.0.3": "port of '10.0.0.3'", "server c *:80": "'*:80'", 'server c "${C}:80"': "${C}",
            "server c 10.0.0.3:80 agent-check": "agent of 'c'", "load-server-state-from-file global": "state file",
            "hash-balance-factor 150": "busy", "hash-preserve-affinity maxconn": "busy", "stick on src": "sessions",
            "balance roundrobin\ncookie S insert": "sessions", "server c 10.0.0.3:80 hash-key addr": "differ",
            "default-server hash-key other": "'other'", "default-server hash-key addr\nserver c /run/c": "no IP address",
            "default-server hash-key addr\nserver c 10.0.0.1:81": "'c' and 'a' share", "server c 10.0.0.3:80 id 1048578": "share",
            "default-server backup": "only backup", "http-request set-path /a": "line 4",
            "balance hdr(Key)\nhttp-request set-header key a": "line 5",
        }.items():
            self.assert_doubt(self.backend(f"{lines}\n{self.SERVERS}"), text)
        self.assert_doubt(self.backend(self.SERVERS + "frontend f\nhttp-request normalize-uri path-merge-slashes"), "line 7")
        assert self.backend(self.SERVERS + "http-request set-header Key a")["moves_share"] == 0
        assert "no fixed server" in self.backend("mode tcp\n" + self.SERVERS)["verdict"]
        assert self.backend(self.SERVERS + "server c web.example:80 backup\nserver d other:80 disabled")["moves_share"] == 0

    def test_nginx_settings_that_are_not_understood_are_named(self):
        servers = "server 10.0.0.1; server 10.0.0.2;"
        for lines, text in {
            "hash $shard consistent;": "'$shard'", "hash $host$binary_remote_addr consistent;": "'$binary_remote_addr'",
            "hash $uri consistent; server web.example resolve;": "several addresses",
            "hash $uri consistent; server 10.0.0.3 max_conns=9;": "busy", "sticky cookie s;": "sticky",
        }.items():
            self.assert_doubt(self.upstream(lines + servers), text)
        self.assert_doubt(self.read(VECTORS / "one-name.conf")[0], "'multi.test:8080'")
        pool = self.upstream(f"hash ${{host}}:$arg_id consistent; {servers} server 10.0.0.3 weight=50 down;")
        assert 0.2 < pool["moves_share"] < 0.7 and "after 20 points" in pool["verdict"]


class TestCommands(Case):
    """The printed commands run in a shell, and the group that they form is asked."""

    def register(self, *arguments):
        registry = self.cluster.registry()
        text = self.cluster.regfast("import", *arguments).stdout
        commands = re.findall("(?m)^regfast (register .*)", text)
        for command in commands:
            self.cluster.start("sh", "-c", f"exec {self.cluster.build.regfast} {command} -registries {registry.gossip}")
        for _, _, group, _, name, *_ in map(shlex.split, commands):
            registry.await_state(group, name, "alive")
        return registry, " ".join(text.split())

    @pytest.mark.parametrize("name", sorted(path.stem for path in VECTORS.glob("*.tsv")))
    def test_the_group_has_the_recorded_owners(self, name):
        head, *rows = [line.split("\t") for line in (VECTORS / f"{name}.tsv").read_text().splitlines()]
        [path] = VECTORS.glob(f"{name}.c*")
        registry, text = self.register(*(["-haproxy-version", head[1].split()[-1]] if "HAProxy" in head[1] else []), path)
        assert "No key moves" in text
        keys = [key.split(",")[0] if "up to its first comma" in text else key for key, _ in rows]
        lines = registry.regfast("match", text.split()[1], "-", input="\n".join(keys)).stdout.splitlines()
        assert [line.split("\t")[1] for line in lines] == [owner for _, owner in rows]

    def test_names_are_quoted_and_ids_are_unique(self):
        registry, _ = self.register("-format", "twemproxy", self.write("file", """a:
          hash_tag: "{}"
          servers: ["10.0.0.1:1:2 it's;*", "::1:2:1"]\nb:
          servers: ["10.0.0.1:3:1 it's;*"]"""))
        assert {(name, m["addr"], m["hash_key"], m["weight"]) for group in "ab" for name, m in registry.members(group).items()} == {
            ("a-it's;*", "10.0.0.1:1", "it's;*", 2), ("a-::1:2", "[::1]:2", "::1:2", 1), ("b-it's;*", "10.0.0.1:3", "it's;*", 1)}
        assert registry.get("/v1/groups/a")["placement"] == "ketama:fnv1a_64:tag={}"

    def test_only_servers_that_get_keys_have_a_command(self):
        [pool] = self.read(self.write("file", "upstream u { server 10.0.0.1 down; server 10.0.0.2 backup; server unix:/a; }"))
        assert [server["command"] for server in pool["servers"]] == \
            [None, None, "regfast register -group u -id unix:/a -addr HOST:PORT -placement nginx -hash-key unix:/a -weight 1"]
        assert "Where a command has HOST:PORT" in pool["notes"][-1]


class Cache(socketserver.StreamRequestHandler):
    """Stands behind twemproxy, and has its own address as the value of every key."""

    def handle(self):
        for line in self.rfile:
            self.wfile.write(b"VALUE %s 0 %d\r\n%s\r\nEND\r\n" % (line.split()[1], len(self.server.addr), self.server.addr))


@pytest.mark.full
class TestPrograms(Case):
    """Each program runs with a file. What import makes of that file must give the program's owners."""

    def start(self, program, *arguments):
        need(program)
        self.program = self.cluster.start(program, *arguments)

    def ask(self, pool, request, end, pattern):
        """Sends a request for each key to the pool's socket, and returns what `pattern` finds in the replies."""
        with socket.socket(socket.AF_UNIX) as peer, peer.makefile("rb") as replies:
            until(lambda: peer.connect_ex(f"{self.directory}/{pool['name']}") == 0 or not self.program.running(),
                  "the program listens")
            assert self.program.running(), self.program.log()
            peer.settimeout(60)
            lines = []
            for key in KEYS:
                peer.sendall((request % key).encode())
                while (line := replies.readline()) not in (end, b""):
                    lines.append(line.decode().strip())
        return re.findall(pattern, "\n".join(lines), re.M)

    def ask_http(self, pool):
        return self.ask(pool, "HEAD / HTTP/1.1\r\nHost: a\r\nKey: %s\r\n\r\n", b"\r\n", "^owner: (.*)")

    def check(self, pool, field, owners):
        servers = [f"{s[field]}={s['weight']}@{s['hash_key']}" for s in pool["servers"] if s["state"] == "up"]
        assert pool["moves_share"] == 0
        assert self.differences(pool["placement"], servers, KEYS, owners) == 0, pool["placement"]

    def test_nginx(self):
        paths = " ".join(f"{kind}_temp_path {self.directory};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        path = self.write("file", f"""
            daemon off; master_process off; pid {self.directory}/pid; events {{}}
            http {{
                access_log off; keepalive_requests 1000000; {paths}
                upstream pool {{  # the servers need not answer: nginx says which one it tried
                    server 127.0.0.9:1 backup;
                    hash $http_key consistent;
                    server 127.0.0.1:1 max_fails=0;
                    server 127.0.0.1:1 max_fails=0 weight=2;
                    server 127.0.0.2 max_fails=0 weight=3;
                    server 127.0.0.3:1 down;
                    server unix:/nonexistent:1 max_fails=0;
                }}
                server {{
                    listen unix:{self.directory}/pool;
                    location / {{ proxy_pass http://pool; proxy_next_upstream off; add_header owner $upstream_addr always; }}
                }}
            }}""")
        self.start("nginx", "-e", "stderr", "-g", "error_log stderr emerg;", "-c", path)
        [pool] = self.read(path)
        self.check(pool, "addr", self.ask_http(pool))

    def test_haproxy_with_each_hash(self):
        hashes = ["", *(name + more for name in ("sdbm", "djb2", "wt6", "crc32") for more in ("", " avalanche"))]
        end = self.directory / "end"
        path = self.write("file", f"""
            global
                maxconn 100
            defaults
                mode http
                balance hdr(Key)
                default-server weight 2
            frontend end
                bind {end}
                http-request return status 204\n""" + "".join(f"""
            listen pool{i}
                bind {self.directory}/pool{i}
                hash-type consistent {name}
                http-response set-header owner %s
                server a {end}
                server b {end} backup
                server-template t 2-4 {end} weight 1
                server c {end} id 3 weight 5
                server d {end} disabled
                server e {end} id 2000000000
                server f {end}\n""" for i, name in enumerate(hashes)))
        self.start("haproxy", "-db", "-f", path)
        version = re.search(r"version (\S+)", subprocess.getoutput("haproxy -v"))[1]
        for pool, _ in zip(self.read(path, version=version), hashes, strict=True):
            self.check(pool, "name", self.ask_http(pool))

    def cache(self, path=None):
        server = (socketserver.ThreadingUnixStreamServer(path, Cache) if path else
                  socketserver.ThreadingTCPServer(("127.0.0.1", 0), Cache))
        server.addr = (path or "%s:%d" % server.server_address).encode()
        threading.Thread(target=self.cluster.enter(server).serve_forever, args=[0.05]).start()
        self.cluster.defer(server.shutdown)
        return server.addr.decode()

    def test_twemproxy_with_each_hash(self):
        hashes = "md5 fnv1a_64 fnv1_64 fnv1a_32 fnv1_32 murmur crc32a crc32 crc16 hsieh jenkins one_at_a_time".split()
        settings = [f"hash: {name}" for name in hashes] + ['hash_tag: "{}"', 'hash_tag: "::"']
        servers = [f"{self.cache()}:1", f"{self.cache()}:3 named", f"{self.cache()}:2 old:11211", f"{self.cache()}:1 /odd",
                   self.cache(f"{self.directory}/cache") + ":2"]
        path = self.write("file", "".join(f"pool{i}:\n  listen: {self.directory}/pool{i}\n  {setting}\n  servers:\n" +
                                          "".join(f"   - {server}\n" for server in servers) for i, setting in enumerate(settings)))
        # Its statistics need a port. A cache holds this one on 127.0.0.1, so it is free on another address.
        self.start("nutcracker", "-c", path, "-a", "127.0.9.9", "-s", servers[0].split(":")[1])
        for pool, _ in zip(self.read(path), settings, strict=True):
            self.check(pool, "addr", self.ask(pool, "get %s\r\n", b"END\r\n", "^VALUE .*\n(.*)"))
