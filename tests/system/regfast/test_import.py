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
from harness import TOP, need, run, until

CHANCE = random.Random(1)
VECTORS = TOP / "tests/vectors/import"
GUIDE = (TOP / "docs/guides/migration.md").read_text()
PATHS = [f"/{CHANCE.getrandbits(40):x}/{i}.png" for i in range(300)]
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
        return sum(
            line != f"{key}\t{owner}" for line, key, owner in zip(run.stdout.splitlines(), keys, owners, strict=True)
        )

    def sample(self, placement, servers, keys=PATHS):
        """The lines that a proxy with this placement would log."""
        return self.cluster.regfast(
            "match", "-placement", placement, "-servers", servers, "-", input="\n".join(keys)
        ).stdout

    def measure(self, servers, text, *options, code=0):
        """The report of import, with its standard error as "causes"."""
        run = self.cluster.regfast("import", "-json", "-servers", servers, *options, "-", input=text, code=code)
        report = json.loads(run.stdout)
        assert bool(report["commands"]) == (code == 0) == (run.stderr == "")
        return report | {"causes": run.stderr}

    def check_commands(self, servers, path, group="cache"):
        """Imports a log, runs the printed commands in a shell, and compares the group's owners with the log."""
        registry = self.cluster.registry()
        text = self.cluster.regfast("import", "-group", group, "-servers", servers, path).stdout
        commands = re.findall("(?m)^regfast (register .*)", text.replace("HOST:PORT", "10.9.9.9:1"))
        for command in commands:
            assert " -check tcp " in command
            command = command.replace(" -check tcp ", " -check none ")  # a log's servers need not exist
            self.cluster.start("sh", "-c", f"exec {self.cluster.build.regfast} {command} -registries {registry.gossip}")
        for _, _, _, _, name, *_ in map(shlex.split, commands):
            registry.await_state(group, name, "alive")
        keys, owners = zip(
            *(line.split("\t") for line in path.read_text().splitlines() if "\t" in line and line[0] != "#")
        )
        lines = registry.regfast("match", group, "-", input="\n".join(keys)).stdout.splitlines()
        assert [line.split("\t")[1] for line in lines] == list(owners)
        return registry, re.search(r"Best placement: (\S+)\. ", text)[1]


class TestLists(Case):
    RULES = {
        "hash $http_x_key consistent": "nginx",
        "ring_hash {}": "ring_hash",
        "hash-type consistent": "haproxy",
        "hashring": "ketama:npm",
        "memcached": "ketama:npm",
        "hash md5": "ketama",
        "hash fnv1a_64": "ketama:fnv1a_64",
        "MEMCACHED_BEHAVIOR_KETAMA_WEIGHTED": "ketama",
        "MEMCACHED_BEHAVIOR_KETAMA": "ketama_plain",
        "{}": "uhashring",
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

    @pytest.mark.parametrize(
        "listed, hashed",
        [
            pytest.param("a:11211,b:11211", "a:11211@a:11211:11211,b:11211@b:11211:11211", id="unnamed"),
            pytest.param("a:1@x:11211,b:1@y:11211", "a:1@x:11211:11211,b:1@y:11211:11211", id="named"),
            pytest.param("a:11211,b:1@y:11211", "a:11211,b:1@y:11211:11211", id="named_beside_unnamed"),
            pytest.param("a:11211,b:1@y:11211", "a:11211@a:11211:11211,b:1@y:11211", id="unnamed_beside_named"),
            pytest.param("a:11211,b:1@y:11211", "a:11211@a:11211:11211,b:1@y:11211:11211", id="both"),
            pytest.param("a:1@x:11211:11211,b:1@y", "a:1@x:11211:11211,b:1@y", id="already_doubled"),
        ],
    )
    def test_import_finds_a_ketama_ring_that_hashes_the_default_port(self, listed, hashed):
        log = self.sample("ketama", hashed)
        assert self.check_commands(listed, self.write("log", log))[1] == "ketama"
        assert "ketama" not in self.measure(listed, log)["ties"]

    def test_json_names_the_rule_and_the_server(self):
        run = self.regfast("match", "-json", "-placement", "ketama:md5", "-servers", "a=0, b,", "key")
        assert json.loads(run.stdout) == {"placement": "ketama", "matches": [{"key": "key", "server": "b"}]}

    def test_mistakes_are_named(self):
        for arguments, text in [
            ("-servers a", "needs -placement"),
            ("-placement nginx web", "needs -servers"),
            ("-placement ketama:sha1 -servers a", "fnv1a_64"),
            ("-placement nginx -servers a,a", "'a' is listed twice"),
            ("-placement nginx -servers a=410", "0..409"),
            ("-placement v2 -servers a=0", "all weights are 0"),
            ("-placement ketama_plain -servers a=656", "0..655"),
            ("-placement nginx -servers =2", "1..255"),
            ("-placement haproxy -servers a@1,b@1", "has the hash key '1'"),
            ("-placement ketama -servers a@b=2", "=WEIGHT before @HASH_KEY"),
            ("-placement nginx -servers ,", "-servers"),
        ]:
            run = self.regfast("match", *arguments.split(), "key")
            assert (run.returncode, run.stdout) == (2, ""), arguments
            assert text in run.stderr

    @pytest.mark.parametrize(
        "cause, lists",
        [
            (
                "HOST:PORT=WEIGHT@NAME",
                ["a:6379:2", "a:6379:2 one", "a:11211:1@one", "[::1]:6379:2", "::1:6379:2", "/run/a.sock:2"],
            ),
            ("a space; write each as", ["a:80 b:80", "a:80=1 b:80=2", "a:80@x b:80", "a:80 weight=2"]),
            ("with commas", ["a:80;b:80", "a:80@app1;", '"a:80,b:80"', "a:80,\u00a0b:80", "a:80\uff0cb:80"]),
            ("several addresses", ["127.0.0.1:80@localhost,[::1]:80@localhost"]),
        ],
    )
    def test_text_from_a_configuration_does_not_become_a_name(self, cause, lists):
        for servers in lists:
            for command in "match", "import":
                run = self.regfast(command, "-placement", "ketama", "-servers", servers, "-", text="key")
                assert (run.returncode, run.stdout) == (2, "") and cause in run.stderr, servers

    def test_names_with_several_colons_stay_valid(self):
        for placement, servers in [
            ("ketama", "a:11211:11211 a:1@b:6379:2 a/10.0.0.1:6379:11211 /run/a: /run/a:0 ::1:6379 ::1:80 [::1]:80"),
            ("haproxy", "::1:80 2001:db8::1:80 2001:db8::1:1234:80 1:2:3:4:5:6:7:8:80"),
            ("nginx", "unix:/run/a:1"),
        ]:
            for server in servers.split():
                assert self.sample(placement, server, ["key"]) == f"key\t{server.split('@')[0]}\n"


class TestSamples(Case):
    THREE = "a:80,b:80=2,c:80"

    def test_the_example_of_the_help_is_true(self):
        self.write("keys.log", self.sample("nginx", "a:80,b:80=2") * 3)
        command, printed = re.search(
            r"(?s)\$ regfast (import .*?) keys.log\n(.*-weight 2)", self.regfast("help", "import").stdout
        ).groups()
        assert self.regfast(*command.split(), self.directory / "keys.log").stdout.split() == printed.split()

    @pytest.mark.parametrize(
        "placement",
        [
            "v2",
            "crc32",
            "nginx",
            "ketama",
            "ketama:one_at_a_time",
            "ketama:fnv1a_64:tag={}",
            "ketama:npm",
            "ketama_plain",
            "ring_hash",
            "uhashring",
            "haproxy",
            "haproxy:djb2",
            "haproxy_3.0:wt6:avalanche",
            "haproxy_addr",
            "haproxy_addr_port:crc32",
        ],
    )
    def test_each_placement_is_found(self, placement):
        servers = ",".join(f"10.0.0.{i}:80" for i in range(1, 8))  # npm rounds differently for seven
        keys = [f"{path}{{{i * 7919}}}{path}" for i, path in enumerate(PATHS * 8)]
        report = self.measure(servers, self.sample(placement, servers, keys))
        assert (report["placement"], report["keys"], report["agree"]) == (placement, 2400, 2400)

    def test_placements_that_the_sample_cannot_tell_apart_are_named(self):
        text = self.sample("ketama", self.THREE)
        assert self.measure(self.THREE, text)["ties"] == ["ketama:tag={}", "ketama:npm"]
        report = self.measure(self.THREE, text, "-placement", "ketama:npm")
        assert report["ties"] == [] and "-placement ketama:npm " in report["commands"][0]

    def test_a_wrong_list_does_not_agree(self):
        text = self.sample("haproxy", self.THREE)
        for servers, cause in [
            ("a:80,b:80,c:80", "weight"),
            ("c:80,b:80=2,a:80", "order"),
            ("a:80,b:80=2", "'c:80' of line"),
            (self.THREE + ",d:80", "'d:80' has 0 keys"),
            ("a:80,b:80=500,c:80", "nginx was not tried"),
        ]:
            report = self.measure(servers, text, code=1)
            assert report["agree"] < report["keys"] == 300 and cause in report["causes"], servers

    def test_a_key_with_two_servers_does_not_agree(self):
        text = self.sample("nginx", self.THREE)
        report = self.measure(self.THREE, "/x\ta:80\n/x\tb:80\n/x\ta:80\n" + text, code=1)
        assert (report["placement"], report["agree"], report["keys"]) == ("nginx", 300, 301)
        assert "'/x' went to both 'a:80' and 'b:80'" in report["causes"]

    @pytest.mark.parametrize("earlier", ["a:1,b:1", "a:1,b:1,removed:1"])
    def test_a_server_whose_keys_all_have_older_copies_is_not_called_empty(self, earlier):
        text = self.sample("ketama", earlier) + self.sample("ketama", "a:1,b:1,c:1")
        causes = self.measure("a:1,b:1,c:1", text, code=1)["causes"]
        assert "was added" in causes and "'c:1' has" not in causes
        assert "'d:1' has 0 keys" in self.measure("a:1,b:1,c:1,d:1", text, code=1)["causes"]

    def test_too_few_keys_prove_nothing(self):
        for servers, keys, cause in [
            (self.THREE, PATHS[:49] * 9, "49 distinct keys"),
            ("a:80,b:80=0", PATHS, "Only one server"),
            ("a:80=400,b:80", PATHS, "each needs at least 5"),
        ]:
            report = self.measure(servers, self.sample("nginx", servers, keys), code=1)
            assert report["agree"] == report["keys"] and cause in report["causes"]
        report = self.measure(self.THREE, "/x a:80\n", code=1)
        assert "a tab" in report["causes"] and (report["placement"], report["ties"]) == (None, [])

    def test_retries_count_for_the_first_server_and_lines_without_one_are_skipped(self):
        text = self.sample("nginx", self.THREE).replace("a:80\n", "a:80, c:80\n").replace("b:80\n", "b:80\r\n")
        report = self.measure(
            self.THREE, "# key\tserver\n/a\t-\n/b\t\n/c\t-:-\n/d\t<NOSRV>\n-\ta:80\n\ta:80\nStarted.\n" + text.strip()
        )
        assert (report["lines"], report["skipped"], report["agree"]) == (308, 8, 300)

    def test_only_the_beginning_of_a_huge_file_is_read_and_claimed(self):
        path = self.write("log", self.sample("nginx", self.THREE, map(str, range(100_000))) + "/x\td:80\n")
        printed = self.cluster.regfast("import", "-placement", "nginx", "-servers", self.THREE, path).stdout
        assert "Lines read: 100000, the beginning of the file." in printed and "100000 of 100000 keys" in printed

    def test_mistakes_are_named(self):
        for arguments, code, text in [
            ("-servers a /gone", 1, "No such file"),
            ("-servers a /", 1, "Is a directory"),
            ("-servers a /dev/zero", 1, "KEY<TAB>SERVER"),
            ("/dev/null", 2, "-servers is missing"),
            ("-servers a,a /dev/null", 2, "twice"),
            ("-servers a -placement x -", 2, "nginx"),
            (f"-servers a -group {'g' * 256} -", 2, "255"),
        ]:
            run = self.regfast("import", *arguments.split())
            assert (run.returncode, run.stdout) == (code, ""), arguments
            assert text in run.stderr


class TestCommands(Case):
    FOUR = "s1,s2,s3,s4"
    RECORDED = {  # the list that describes the configuration, the placement, and what the proxy cuts from a key
        "addr-port": (
            "s1@10.0.0.1:80,s2=3@10.0.0.1:81,s3=2@[2001:db8::3]:80,s4@[2001:DB8:0::3]:81",
            "haproxy_addr_port:djb2:avalanche",
        ),
        "binary-address": ("10.0.0.1:80,10.0.0.2:80,10.0.0.3:80", "nginx:binary_addr"),
        "domain-only": (FOUR, "haproxy", r"www\.|\.example"),
        "haproxy-3.0": (FOUR, "haproxy_3.0"),
        "haproxy-3.2": ("s1=256,s2=100@70000,s3=200", "haproxy"),
        "hash-key": ("s1@10.0.0.1:80,s2@10.0.0.2:80,s3@10.0.0.3:80,s4@10.0.0.4:80", "haproxy_addr"),
        "header-comma": (FOUR, "haproxy", ",[^\t]*"),
        "source": (FOUR, "haproxy:source:avalanche"),
        "source-ipv6": ("s1@10.0.0.1:80,s2=2@[2001:db8::2]:80,s3@[2001:db8::3]:80", "haproxy_addr:source"),
        "track": ("s1,s2=0,s3,s4", "haproxy"),
    }

    @pytest.mark.parametrize("name", RECORDED)
    def test_the_group_has_the_recorded_owners(self, name):
        servers, placement, *unhashed = self.RECORDED[name]
        text = re.sub("".join(unhashed), "", (VECTORS / f"{name}.tsv").read_text())
        assert self.check_commands(servers, self.write("log", text))[1] == placement

    @pytest.mark.parametrize("name", ["domain-only", "hash-src", "header-comma", "track"])
    def test_no_commands_are_printed_if_the_key_or_the_servers_are_not_what_they_seem(self, name):
        report = self.measure(self.FOUR, (VECTORS / f"{name}.tsv").read_text(), code=1)
        assert report["agree"] < report["keys"] == 60 and "balance hash src" in report["causes"]

    @pytest.mark.parametrize("weights, count", [([1] * 10, 10000), ([1, 1], 60), ([20, 1, 1], 1000)])
    def test_a_placement_that_agrees_by_chance_is_not_named(self, build, weights, count):
        names = [f"10.0.0.{number}:11211" for number in range(1, len(weights) + 1)]
        servers = ",".join(f"{name}={weight}" for name, weight in zip(names, weights))
        owners = random.Random(1).choices(names, weights, k=count)
        log = "".join(f"key-{number}\t{owner}\n" for number, owner in enumerate(owners))
        report = self.measure(servers, log, code=1)
        assert (report["placement"], report["ties"]) == (None, [])
        assert re.search(r"a ring that regfast does not implement.*placements\.md\.$", report["causes"])
        text = run(build.regfast, "import", "-servers", servers, "-", input=log, code=1).stdout
        assert "No placement fits" in text and "Best placement" not in text

    def test_a_placement_that_agrees_with_most_keys_is_named(self):
        log = self.sample("nginx", "a:1,b:1,c:1", PATHS)
        assert self.measure("a:1,b:1,c:1,down:1", log, code=1)["placement"] == "nginx"

    def test_names_are_quoted_and_only_servers_with_a_weight_are_registered(self):
        servers = "10.0.0.1:1=2@it's&*,[::1]:2,$(x)`y`,down:1=0"
        keys = [f"{path}{{{i * 7919}}}" for i, path in enumerate(PATHS)]
        registry, placement = self.check_commands(
            servers, self.write("log", self.sample("ketama:murmur:tag={}", servers, keys)), "a;b"
        )
        assert {(name, m["addr"], m["hash_key"], m["weight"]) for name, m in registry.members("a;b").items()} == {
            ("10.0.0.1:1", "10.0.0.1:1", "it's&*", 2),
            ("[::1]:2", "[::1]:2", "[::1]:2", 1),
            ("$(x)`y`", "10.9.9.9:1", "$(x)`y`", 1),
        }
        assert placement == "ketama:murmur:tag={}"


class Cache(socketserver.StreamRequestHandler):
    """Stands behind twemproxy, and has its own address as the value of every key."""

    def handle(self):
        for line in self.rfile:
            self.wfile.write(
                b"VALUE %s 0 %d\r\n%s\r\nEND\r\n" % (line.split()[1], len(self.server.addr), self.server.addr)
            )


@pytest.mark.full
class TestPrograms(Case):
    """Each program runs, and import must find a placement that gives its owners."""

    def start(self, program, *arguments):
        need(program)
        self.program = self.cluster.start(program, *arguments)

    def ask(self, pool, request, end, pattern, keys=KEYS):
        """Sends a request for each key to the pool's socket, and returns what `pattern` finds in the replies."""
        with socket.socket(socket.AF_UNIX) as peer, peer.makefile("rb") as replies:
            until(
                lambda: peer.connect_ex(f"{self.directory}/{pool}") == 0 or not self.program.running(),
                "the program listens",
            )
            assert self.program.running(), self.program.log()
            peer.settimeout(60)
            lines = []
            for key in keys:
                peer.sendall((request % key).encode())
                while (line := replies.readline()) not in (end, b""):
                    lines.append(line.decode().strip())
        return re.findall(pattern, "\n".join(lines), re.M)

    def ask_http(self, pool):
        return self.ask(pool, "HEAD / HTTP/1.1\r\nHost: a\r\nKey: %s\r\n\r\n", b"\r\n", "^owner: (.*)")

    def check(self, placement, servers, owners):
        assert self.differences(placement, servers.split(","), KEYS, owners) == 0, placement
        text = "".join(f"{key}\t{owner}\n" for key, owner in zip(KEYS, owners))
        if "tag=::" not in placement:
            report = json.loads(self.regfast("import", "-json", "-servers", servers, "-", text=text).stdout)
            assert placement in (report["placement"], *report["ties"]) and report["agree"] == len(set(KEYS))

    def request_paths(self, pool, query=""):
        self.ask(pool, f"HEAD %s{query} HTTP/1.1\r\nHost: a\r\n\r\n", b"\r\n", "", PATHS)

    @staticmethod
    def recipe(language):
        return re.findall(rf"(?s)```{language}\n(.*?)```", GUIDE)

    def nginx(self, http):
        paths = " ".join(
            f"{kind}_temp_path {self.directory};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        )
        path = self.write(
            "file",
            f"""
            daemon off; master_process off; pid {self.directory}/pid; events {{}}
            http {{
                keepalive_requests 1000000; {paths} {http}
            }}""",
        )
        self.start("nginx", "-e", "stderr", "-g", "error_log stderr emerg;", "-c", path)

    def test_nginx(self):
        self.nginx(f"""
            access_log off;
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
            }}""")
        self.check(
            "nginx", "127.0.0.1:1=2,127.0.0.2:80=3@127.0.0.2,127.0.0.3:1=0,unix:/nonexistent:1", self.ask_http("pool")
        )

    def test_nginx_with_the_log_format_of_the_guide(self):
        log = self.directory / "keys.log"
        self.nginx(
            self.recipe("nginx")[0].replace("/var/log/nginx/keys.log", str(log))
            + f"""
            upstream pool {{  # no server answers, so nginx tries and logs them all
                hash $request_uri consistent;
                server 127.0.0.1:1 max_fails=0; server 127.0.0.2:1 max_fails=0 weight=2; server [::1]:1 max_fails=0;
                server 127.0.0.3:1 down;
            }}
            server {{ listen unix:{self.directory}/pool; location / {{ proxy_pass http://pool; }} }}"""
        )
        self.request_paths("pool", '?q="é\\')
        until(lambda: log.read_text().count("\n") == len(PATHS), "all requests are logged")
        servers = "127.0.0.1:1,127.0.0.2:1=2,[::1]:1,127.0.0.3:1=0"
        assert log.read_text().count(", ") == 2 * len(PATHS) and self.measure(servers, log.read_text())["agree"] == len(
            PATHS
        )
        assert self.check_commands(servers, self.write("first", re.sub(", .*", "", log.read_text())))[1] == "nginx"

    @pytest.mark.parametrize("balance, key", [("uri", "%HP"), ("uri whole", "%HU"), ("hdr(Key)", "%[var(txn.key)]")])
    def test_haproxy_with_the_log_format_of_the_guide(self, balance, key):
        assert key in GUIDE
        log = self.directory / "keys.log"
        path = self.write(
            "file",
            f"""
            global
                maxconn 100
            listen pool
                mode http
                bind {self.directory}/pool
                retries 0
                balance {balance}
                hash-type consistent
                http-request set-var(txn.key) req.hdr(Key,1)
                {self.recipe("haproxy")[0].replace("%HP", key)}
                server a 127.0.0.1:1
                server b 127.0.0.2:1 backup
                server c 127.0.0.3:1 weight 2 id 7
                server d 127.0.0.4:1 disabled
                server e 127.0.0.5:1\n""",
        )
        need("haproxy")
        self.start("sh", "-c", f"exec haproxy -db -f {path} > {log}")
        for name in PATHS:  # no server answers, so HAProxy closes each connection
            self.ask("pool", f"HEAD %s?q=1 HTTP/1.1\r\nHost: a\r\nKey: {name}, b\r\n\r\n", b"\r\n", "", [name])
        until(lambda: log.read_text().count("\t") == len(PATHS), "all requests are logged")
        self.check_commands("127.0.0.1:1,127.0.0.2:1=0,127.0.0.3:1=2@7,127.0.0.4:1=0,127.0.0.5:1", log)

    def test_haproxy_with_each_hash(self):
        hashes = ["", *(name + more for name in ("sdbm", "djb2", "wt6", "crc32") for more in ("", " avalanche"))]
        end = self.directory / "end"
        path = self.write(
            "file",
            f"""
            global
                maxconn 100
            defaults
                mode http
                balance hdr(Key)
                default-server weight 2
            frontend end
                bind {end}
                http-request return status 204\n"""
            + "".join(
                f"""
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
                server f {end}\n"""
                for i, name in enumerate(hashes)
            ),
        )
        self.start("haproxy", "-db", "-f", path)
        version = re.search(r"version (\S+)", subprocess.getoutput("haproxy -v"))[1]
        is_3_0 = (3, 0) <= tuple(map(int, re.findall(r"\d+", version)[:3])) < (3, 2, 7)
        for i, name in enumerate(hashes):
            placement = ":".join(["haproxy_3.0" if is_3_0 else "haproxy", *name.replace("sdbm avalanche", "").split()])
            self.check(placement, "a=2,b=0,t2,t3,t4,c=5@3,d=0,e=2@2000000000,f=2", self.ask_http(f"pool{i}"))

    def cache(self, path=None):
        server = (
            socketserver.ThreadingUnixStreamServer(path, Cache)
            if path
            else socketserver.ThreadingTCPServer(("127.0.0.1", 0), Cache)
        )
        server.addr = (path or "%s:%d" % server.server_address).encode()
        threading.Thread(target=self.cluster.enter(server).serve_forever, args=[0.05]).start()
        self.cluster.defer(server.shutdown)
        return server.addr.decode()

    def test_twemproxy_with_each_hash(self):
        hashes = "md5 fnv1a_64 fnv1_64 fnv1a_32 fnv1_32 murmur crc32a crc32 crc16 hsieh jenkins one_at_a_time".split()
        settings = [f"hash: {name}" for name in hashes] + ['hash_tag: "{}"', 'hash_tag: "::"']
        a, b, c, d, unix = *(self.cache() for _ in range(4)), self.cache(f"{self.directory}/cache")
        servers = [f"{a}:1", f"{b}:3 named", f"{c}:2 old:11211", f"{d}:1 /odd", f"{unix}:2"]
        path = self.write(
            "file",
            "".join(
                f"pool{i}:\n  listen: {self.directory}/pool{i}\n  {setting}\n  servers:\n"
                + "".join(f"   - {server}\n" for server in servers)
                for i, setting in enumerate(settings)
            ),
        )
        # Its statistics need a port. A cache holds this one on 127.0.0.1, so it is free on another address.
        self.start("nutcracker", "-c", path, "-a", "127.0.9.9", "-s", servers[0].split(":")[1])
        placements = [f"ketama:{name}".removesuffix(":md5") for name in hashes] + [
            "ketama:fnv1a_64:tag={}",
            "ketama:fnv1a_64:tag=::",
        ]
        for i, placement in enumerate(placements):
            self.check(
                placement,
                f"{a},{b}=3@named,{c}=2@old:11211:11211,{d}@/odd:11211,{unix}=2@{unix}:",
                self.ask(f"pool{i}", "get %s\r\n", b"END\r\n", "^VALUE .*\n(.*)"),
            )

    @pytest.mark.parametrize("tag", ["", "{}"], ids=["plain", "hash_tag"])
    @pytest.mark.parametrize("program", ["memcached", "redis-server"])
    def test_twemproxy_with_the_key_lists_of_the_guide(self, program, tag):
        """The pool has grown, so its first server has old copies. The second one's name ends in the default port."""
        need(program, "nutcracker", "nc")
        host, is_redis = self.cluster.host(), program == "redis-server"
        port = 6379 if is_redis else 11211
        first, second = (f"10.0.0.{number}:{port}" for number in (11, 12))
        for ip in "10.0.0.11", "10.0.0.12":
            host.run("ip", "address", "add", ip, "dev", "lo")
            options = ("--save", "", "--protected-mode", "no", "--bind") if is_redis else ("-u", "root", "-l")
            self.cluster.start(program, *options, ip, host=host, cwd=self.directory)
            until(lambda ip=ip: host.run("nc", "-z", ip, port, code=None).returncode == 0, f"{program} listens")
        old_keys = "".join(f"set old-{n} 1\r\n" if is_redis else f"set old-{n} 0 0 1\r\n1\r\n" for n in range(500))
        host.run("nc", "-N", "10.0.0.11", port, input=old_keys)
        pool = f"""pool:
            listen: 127.0.0.1:22121
            redis: {str(is_redis).lower()}
            {tag and f'hash_tag: "{tag}"'}
            servers:
              - {first}:1
              - {second}:2 cache1:11211\n"""
        self.cluster.start("nutcracker", "-c", self.write("file", pool), "-o", "/dev/stderr", host=host)
        until(lambda: host.run("nc", "-z", "127.0.0.1", 22121, code=None).returncode == 0, "twemproxy listens")

        log = self.directory / "keys.log"
        host.run("sh", "-ec", f"cd {self.directory}\n" + self.recipe("sh")[is_redis])
        assert log.read_text().count("\n") == 2000
        placement = self.check_commands(f"{first},{second}=2@cache1:11211", log)[1]
        assert placement == "ketama:fnv1a_64" + (tag and f":tag={tag}")
