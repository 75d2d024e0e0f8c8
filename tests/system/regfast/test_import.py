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
FRESH = [f"{CHANCE.getrandbits(40):x}" for _ in range(1000)]
NO_TAG = "-hash-tag", "none"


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

    def check_commands(self, servers, path, *options, group="cache", fresh=""):
        """Imports a log, runs the printed commands in a shell, and compares the group's owners with the log.

        `fresh` has more lines to compare, which import does not see.
        """
        registry = self.cluster.registry()
        text = self.cluster.regfast("import", "-group", group, "-servers", servers, *options, path).stdout
        commands = re.findall("(?m)^regfast (register .*)", text.replace("HOST:PORT", "10.9.9.9:1"))
        for command in commands:
            assert " -check tcp " in command
            command = command.replace(" -check tcp ", " -check none ")  # a log's servers need not exist
            self.cluster.start("sh", "-c", f"exec {self.cluster.build.regfast} {command} -registries {registry.gossip}")
        for _, _, _, _, name, *_ in map(shlex.split, commands):
            registry.await_state(group, name, "alive")
        logged = (path.read_text() + fresh).splitlines()
        keys, owners = zip(*(line.split("\t")[:2] for line in logged if "\t" in line and line[0] != "#"))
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
        assert self.check_commands(listed, self.write("log", log), *NO_TAG)[1] == "ketama"
        assert "ketama" not in self.measure(listed, log, *NO_TAG)["ties"]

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
            ("with commas", ["'a:80','b:80'", "[a:80,b:80]", "\u201ca:80\u201d", "\ufeffa:80,b:80", "a:80\u3000b:80"]),
            ("several addresses", ["127.0.0.1:80@localhost,[::1]:80@localhost"]),
        ],
    )
    def test_text_from_a_configuration_does_not_become_a_name(self, cause, lists):
        for servers in lists:
            for command in "match", "import":
                run = self.regfast(command, "-placement", "ketama", "-servers", servers, "-", text="key")
                assert (run.returncode, run.stdout) == (2, "") and cause in run.stderr, servers

    @pytest.mark.parametrize("tag", ["{}", "::", "$$"])
    def test_the_keys_of_the_guide_reveal_a_wrong_weight(self, tag):
        """FNV gives short numbers neighboring positions, which few points of the ring separate."""
        [form] = set(re.findall(r"et (import:\S*%d\S*probe)", GUIDE))
        keys = [form % number for number in range(1, 2001)]
        for net in range(10):
            servers = ",".join(f"10.0.{net}.{11 + i}:6379=%d" for i in range(3))
            log = self.sample(f"ketama:fnv1a_64:tag={tag}", servers % (1, 2, 1), keys)
            self.measure(servers % (1, 2, 1), log, "-hash-tag", tag)
            self.measure(servers % (1, 3, 1), log, "-hash-tag", tag, code=1)

    def test_names_with_several_colons_stay_valid(self):
        for placement, servers in [
            ("ketama", "a:11211:11211 a:1@b:6379:2 a/10.0.0.1:6379:11211 /run/a: /run/a:0 ::1:6379 ::1:80 [::1]:80"),
            ("haproxy", "::1:80 2001:db8::1:80 2001:db8::1:1234:80 1:2:3:4:5:6:7:8:80"),
            ("nginx", "unix:/run/a:1"),
        ]:
            for server in servers.split():
                assert self.sample(placement, server, ["key"]) == f"key\t{server.split('@')[0]}\n"
        servers = "::1:80,2001:db8::1:1234:80"
        assert self.measure(servers, self.sample("haproxy", servers))["placement"] == "haproxy"


class TestHashTags(Case):
    SERVERS = "a:1,b:1=2,c:1"

    def log(self, tag, pattern, count=300, placement="ketama:fnv1a_64"):
        keys = [pattern.replace("N", str(number * 7919)) for number in range(count)]
        return self.sample(placement + (tag and f":tag={tag}"), self.SERVERS, keys)

    @pytest.mark.parametrize("options", [(), ("-placement", "ketama:fnv1a_64")], ids=["search", "placement"])
    @pytest.mark.parametrize("tag, pattern", [("", "N"), ("{}", "N"), ("::", "a:{N}"), ("[]", "a:${N}$:b")])
    def test_a_sample_that_cannot_show_the_tag_is_not_approved(self, tag, pattern, options):
        report = self.measure(self.SERVERS, self.log(tag, pattern), *options, code=1)
        assert report["agree"] == 300 and "-hash-tag none" in report["causes"]

    @pytest.mark.parametrize("placement", ["ketama:fnv1a_64", "ketama:npm"])
    @pytest.mark.parametrize("tag", ["{}", "::", "$$"])
    def test_a_sample_proves_a_usual_tag(self, tag, placement):
        log = self.log(tag, "a:${N}$:b", placement=placement)
        for options in (), ("-placement", placement):
            report = self.measure(self.SERVERS, log, *options)
            assert f"{placement}:tag={tag}" in (report["placement"], *report["ties"])

    def test_a_few_keys_prove_no_tag(self):
        log = self.log("{}", "N") + self.log("{}", "a{N}", 49)
        assert "-hash-tag none" in self.measure(self.SERVERS, log, code=1)["causes"]

    def test_two_tags_around_the_same_text_need_a_choice(self):
        log = self.log("::", "{N}:N:")
        assert "also agrees with ketama:fnv1a_64:tag=::" in self.measure(self.SERVERS, log, code=1)["causes"]
        assert self.measure(self.SERVERS, log, "-hash-tag", "::")["placement"] == "ketama:fnv1a_64:tag=::"

    @pytest.mark.parametrize("tag", ["::", "$$", "''", '""', "\\`", "--", ",="])
    def test_a_stated_tag_reaches_the_group_although_the_sample_lacks_it(self, tag):
        path, fresh = self.write("log", self.log(tag, "N")), self.log(tag, f"a{tag[0]}N{tag[1]}b")
        assert self.check_commands(self.SERVERS, path, "-hash-tag", tag, fresh=fresh)[1] == f"ketama:fnv1a_64:tag={tag}"
        printed = self.regfast("import", "-servers", self.SERVERS, "-placement", f"ketama:fnv1a_64:tag={tag}", path)
        assert printed.returncode == 0 and f"Too few keys have the hash tag {tag} to confirm it" in printed.stdout

    @pytest.mark.parametrize(
        "tag, stated, remedy", [("::", "none", "::"), ("$$", "{}", "'$$'"), ("", "::", "none"), ("{}", "[]", "'{}'")]
    )
    def test_a_stated_tag_that_the_sample_contradicts_is_refused(self, tag, stated, remedy):
        causes = self.measure(self.SERVERS, self.log(tag, "a:${N}$:b"), "-hash-tag", stated, code=1)["causes"]
        assert "contradicts" in causes and causes.endswith(f"write -hash-tag {remedy}\n")

    def test_another_tag_is_asked_for(self):
        log = self.log("[]", "a[N]")
        assert "-hash-tag" in self.measure(self.SERVERS, log, code=1)["causes"]
        assert self.measure(self.SERVERS, log, "-hash-tag", "[]")["ties"] == []

    def test_keys_that_share_the_text_of_their_tag_count_once(self):
        log = "".join(self.log("::", f"a:N:{suffix}", 20) for suffix in range(50))
        assert "only 20 distinct texts" in self.measure(self.SERVERS, log, "-hash-tag", "::", code=1)["causes"]

    def test_mistakes_are_named(self):
        for options, text in [
            ("-hash-tag :", "two visible ASCII characters"),
            ("-hash-tag 12345", "single quotes"),
            ("-hash-tag §", "two visible ASCII characters"),
            ("-hash-tag :: -placement nginx", "contradicts"),
            ("-hash-tag :: -placement ketama:tag={}", "contradicts"),
            ("-hash-tag none -placement ketama:tag={}", "contradicts"),
        ]:
            run = self.regfast("import", "-servers", self.SERVERS, *options.split(), "-")
            assert (run.returncode, run.stdout) == (2, "") and text in run.stderr, options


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
        report = self.measure(servers, self.sample(placement, servers, keys), *() if "tag=" in placement else NO_TAG)
        assert (report["placement"], report["keys"], report["agree"]) == (placement, 2400, 2400)

    def test_placements_that_the_sample_cannot_tell_apart_are_named(self):
        text = self.sample("ketama", self.THREE)
        assert self.measure(self.THREE, text, *NO_TAG)["ties"] == ["ketama:npm"]
        report = self.measure(self.THREE, text, "-placement", "ketama:npm", *NO_TAG)
        assert report["ties"] == [] and "-placement ketama:npm " in report["commands"][0]

    def test_a_tie_between_different_rings_needs_a_choice(self):
        servers = ",".join(f"10.0.0.{i}:80" for i in range(1, 8))  # npm rounds differently for seven
        other = set(self.sample("ketama", servers).splitlines())
        log = "\n".join(line for line in self.sample("ketama:npm", servers).splitlines() if line in other)
        assert "also agrees with ketama:npm" in self.measure(servers, log, *NO_TAG, code=1)["causes"]
        self.measure(servers, log, "-placement", "ketama:npm", *NO_TAG)

    def test_the_ports_of_the_server_lines_of_nginx_are_found(self):
        actual = "a:80@a,b:80@app2:80,c:3000@app3:3000,d:3000,e:80=0"
        log = self.write("log", self.sample("nginx", actual))
        listed = "a:80,b:80@app2,c:3000@app3,d:3000,e:80=0"
        self.check_commands(listed, log, fresh=self.sample("nginx", actual, FRESH))
        assert "of c:3000 has the address app3:3000," in self.regfast("import", "-servers", listed, log).stdout
        log = self.sample("nginx", "a:80@a,b:80")
        assert "exactly as in its server line" in self.measure("a:80,b:80", log, code=1)["causes"]

    def test_a_second_address_is_told_from_another_upstream(self):
        log = self.sample("nginx", self.THREE)
        causes = self.measure(self.THREE, log.replace("\tb:80", "\tx:80", 60), code=1)["causes"]
        assert "'x:80' of line" in causes and "Replace it with 'b:80' in the log" in causes and "weight" not in causes
        causes = self.measure(self.THREE, log + self.sample("nginx", "x:80,y:80", FRESH), code=1)["causes"]
        assert "another upstream or backend, log only" in causes and "Replace" not in causes

    def test_a_log_of_raw_addresses_is_refused(self):
        keys = ["\x7f\x01" + chr(32 + number // 20) + chr(32 + number % 20) for number in range(300)]
        raw = self.sample("nginx", self.THREE, keys).replace("\\x7f\\x01", "\x7f\x01")
        assert self.measure(self.THREE, raw, code=1)["agree"] == 300
        for log in raw, raw.replace("\x7f\x01", r"\x7F\x01"), raw.replace("\x01", "\0"), raw.replace("\x01", "\r"):
            run = self.regfast("import", "-servers", self.THREE, "-", text=log)
            assert run.returncode == 1 and "log $remote_addr instead" in run.stderr

    def test_a_log_is_read_as_windows_saves_it(self):
        log, path = self.sample("nginx", self.THREE).replace("\n", "\r\n"), self.directory / "log"
        assert self.measure(self.THREE, "\ufeff" + log)["agree"] == 300
        path.write_bytes(log.encode("utf-16"))
        run = self.regfast("import", "-servers", self.THREE, path)
        assert run.returncode == 1 and f"{path}:1: not UTF-8 text" in run.stderr

    def test_a_log_in_another_layout_is_refused_with_the_cause(self):
        log = self.sample("nginx", self.THREE)
        for layout, cause in [
            (r"\2\t\1", "the server in its first column"),
            (r'"\1"\t"\2"', "without quotes"),
            (r'"\1"\t\2', "quotes and spaces count"),
            (r"\1,\2", "a KEY, a tab and a SERVER"),
        ]:
            assert cause in self.measure(self.THREE, re.sub("(.*)\t(.*)", layout, log), code=1)["causes"]
        assert self.measure(self.THREE, re.sub("(.*)\t(.*)", r"\1\t \2 ", log))["agree"] == 300

    def test_the_first_key_that_disagrees_is_named(self):
        lines = self.sample("nginx", self.THREE).splitlines()
        lines[6] = f"{PATHS[6]}\t{'b:80' if lines[6].endswith('a:80') else 'a:80'}"
        assert f"is '{PATHS[6]}' in line 7." in self.measure(self.THREE, "\n".join(lines), code=1)["causes"]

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
        text = self.sample("nginx", self.THREE).replace("a:80\n", "a:80, c:80\n").replace("b:80\n", "b:80 : x:80\n")
        report = self.measure(
            self.THREE, "# key\tserver\n/a\t-\n/b\t\n/c\t-:-\n/d\t<NOSRV>\n-\ta:80\n\ta:80\nStarted.\n" + text.strip()
        )
        assert (report["lines"], report["skipped"], report["agree"]) == (308, 8, 300)

    def test_a_long_log_is_checked_to_its_end(self):
        log = self.sample("nginx", self.THREE, map(str, range(150_000)))
        assert self.measure(self.THREE, log)["agree"] == 150_000
        assert "'d:80' of line 150001" in self.measure(self.THREE, log + "/x\td:80\n", code=1)["causes"]

    def test_mistakes_are_named(self):
        for arguments, code, text in [
            ("-servers a /gone", 1, "No such file"),
            ("-servers a /", 1, "Is a directory"),
            ("-servers a /dev/zero", 1, "NUL byte"),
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
            servers, self.write("log", self.sample("ketama:murmur:tag={}", servers, keys)), group="a;b"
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

    def start(self, program, *arguments, host=None):
        need(program)
        self.program = self.cluster.start(program, *arguments, host=host)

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
        tag = placement.partition("tag=")[2] or "none"
        report = json.loads(
            self.regfast("import", "-json", "-hash-tag", tag, "-servers", servers, "-", text=text).stdout
        )
        assert placement in (report["placement"], *report["ties"]) and report["agree"] == len(set(KEYS))

    def request_paths(self, pool, query=""):
        self.ask(pool, f"HEAD %s{query} HTTP/1.1\r\nHost: a\r\n\r\n", b"\r\n", "", PATHS)

    @staticmethod
    def recipe(language):
        return re.findall(rf"(?s)```{language}\n(.*?)```", GUIDE)

    def nginx(self, http, hosts=None):
        """With `hosts`, nginx has a network of its own, and this text as /etc/hosts."""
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
        if hosts is None:
            self.start("nginx", "-e", "stderr", "-g", "error_log stderr emerg;", "-c", path)
        else:
            need("nginx")
            script = f"mount --bind {self.write('hosts', hosts)} /etc/hosts && exec nginx -e stderr -c {path} -g "
            script += "'error_log stderr emerg; user root;'"
            self.start("unshare", "--mount", "sh", "-c", script, host=self.cluster.host())

    def collect(self, log, request, keys):
        """Sends a request for each key, and returns the lines that the proxy adds to its log."""
        start = log.stat().st_size if log.exists() else 0
        for key in keys:  # no server answers, so the proxy may close each connection
            self.ask("pool", f"HEAD {request}\r\n\r\n", b"\r\n", "", [key])
        until(lambda: log.read_bytes()[start:].count(b"\t") >= len(keys), "all requests are logged")
        return log.read_bytes()[start:].decode("latin-1")

    def nginx_pool(self, lines, key="$request_uri", logged="$request_uri"):
        """Starts nginx with the guide's log format and two upstreams. Returns the path of the log."""
        log = self.directory / "keys.log"
        recipe = self.recipe("nginx")[0].replace("/var/log/nginx/keys.log", str(log)).replace("$request_uri", logged)
        log_format, access_log = recipe.splitlines()
        self.nginx(
            f"""{log_format} access_log {self.directory}/all.log keys;
            upstream pool {{ hash {key} consistent; {"".join(f"server {line} max_fails=0;" for line in lines)} }}
            upstream other {{ server 127.0.0.8:1 max_fails=0; }}
            server {{
                listen unix:{self.directory}/pool;
                set_real_ip_from unix:; real_ip_header Client; proxy_next_upstream off;
                location / {{ proxy_pass http://pool; access_log {self.directory}/all.log keys; {access_log} }}
                location /other {{ proxy_pass http://other; }}
            }}""",
            hosts="127.0.0.11 app1\n127.0.0.12 app2\n127.0.0.1 localhost\n::1 localhost\n",
        )
        return log

    def nginx_keys(self, log, keys):
        return self.collect(log, "/%s HTTP/1.1\r\nHost: a", keys)

    @pytest.mark.parametrize("line", ["10.0.0.11:3000 weight=2", "app1:3000 weight=2", "app1", "10.0.0.11"])
    def test_nginx_with_the_server_lines_of_the_guide(self, line):
        entry = re.search(rf"\| `server {line};` \| `(.*)` \|", GUIDE)[1]
        lines, entries = (
            [text, text.replace("app1", "app2").replace(".11", ".12")]
            for text in (line.replace("10.", "127."), entry.replace("10.", "127."))
        )
        log = self.nginx_pool(lines)
        sample = self.write("sample", self.nginx_keys(log, range(300)))
        self.check_commands(",".join(entries), sample, fresh=self.nginx_keys(log, FRESH))
        # Without the port of a name, or with only the address of the log, import finds the same hash keys.
        careless = re.sub(r"(@app.):3000|@127[\d.]+", r"\1", ",".join(entries))
        expected = self.measure(",".join(entries), sample.read_text())["commands"]
        assert self.measure(careless, sample.read_text())["commands"] == expected

    def test_nginx_with_a_name_that_has_two_addresses(self):
        servers = "127.0.0.1:8082@localhost:8082,127.0.0.1:8083@localhost:8083"
        log = self.nginx_pool(["localhost:8082", "localhost:8083"])
        sample, fresh = self.nginx_keys(log, range(300)), self.nginx_keys(log, FRESH)
        causes = self.measure(servers, sample, code=1)["causes"]
        assert re.search(r"'\[::1\]:(808.)' of line .* second address .* Replace it with '127.0.0.1:\1'", causes)
        path = self.write("sample", sample)
        run("sh", "-c", re.search("(?m)^sed .*", GUIDE)[0].replace("keys.log", str(path)))
        self.check_commands(servers, path, fresh=fresh.replace("[::1]", "127.0.0.1"))

    def test_nginx_with_two_upstreams(self):
        servers = "127.0.0.11:1,127.0.0.12:1"
        log = self.nginx_pool(servers.split(","))
        both = self.nginx_keys(self.directory / "all.log", [*(f"other/{n}" for n in range(300)), *range(300)])
        assert "another upstream or backend, log only" in self.measure(servers, both, code=1)["causes"]
        until(lambda: log.read_text().count("\n") == 300, "all requests are logged")
        self.check_commands(servers, self.write("sample", log.read_text()), fresh=self.nginx_keys(log, FRESH))

    @pytest.mark.parametrize(
        "logged, byte_min", [("$remote_addr", 0), ("$binary_remote_addr", 0), ("$binary_remote_addr", 14)]
    )
    def test_nginx_with_binary_addresses(self, logged, byte_min):
        """Bytes from 14 on include no NUL, tab or line end, so the log is well-formed."""
        servers, chance = "127.0.0.11:1,127.0.0.12:1", random.Random(1)
        log = self.nginx_pool(servers.split(","), "$binary_remote_addr", logged)
        clients = [".".join(str(chance.randrange(byte_min, 224)) for _ in range(4)) for _ in range(1300)]
        request = "/ HTTP/1.1\r\nHost: a\r\nClient: %s"
        sample = self.collect(log, request, clients[:300])
        if logged == "$remote_addr":
            fresh = self.collect(log, request, clients[300:])
            assert self.check_commands(servers, self.write("sample", sample), fresh=fresh)[1] == "nginx:binary_addr"
        else:
            refusal = self.cluster.regfast("import", "-servers", servers, log, code=1)
            assert "log $remote_addr instead" in refusal.stderr and "regfast register" not in refusal.stdout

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

    def haproxy_pool(self, balance, key, fetch="path", columns=""):
        """Starts HAProxy with the guide's log format and two backends. Returns the log's path, and -servers."""
        log = self.write("keys.log", "")
        path = self.write(
            "file",
            f"""
            global
                maxconn 100
                nbthread 1  # a thread drops its line if another one is writing to the log
            defaults
                mode http
                retries 0
            frontend front
                bind {self.directory}/pool
                http-request set-src req.hdr_ip(Client)
                http-request set-var(txn.key) {fetch}
                {self.recipe("haproxy")[0].replace("%HP", key).replace("%sp", "%sp" + columns)}
                use_backend other if {{ path_beg /other }}
                default_backend pool
            backend other
                server x 127.0.0.8:1
            backend pool
                balance {balance}
                hash-type consistent
                server a 127.0.0.1:1
                server b 127.0.0.2:1 backup
                server c 127.0.0.3:1 weight 2 id 7
                server d 127.0.0.4:1 disabled
                server e [::1]:80\n""",
        )
        need("haproxy")
        self.start("sh", "-c", f"exec haproxy -db -f {path} > {log}", host=self.cluster.host())
        return log, "127.0.0.1:1,127.0.0.2:1=0,127.0.0.3:1=2@7,127.0.0.4:1=0,::1:80"

    def haproxy_keys(self, log, names):
        request = "/%s/b/%s?NAME=%s HTTP/1.1\r\nHost: a\r\nNAME: %s, b\r\nClient: %s"
        keys = [(name, name * 2, name, name, socket.inet_ntoa(CHANCE.randbytes(4))) for name in names]
        return self.collect(log, request, keys)

    @pytest.mark.parametrize(
        "balance, key, fetch",
        [
            ("uri", "%HP", "path"),
            ("uri whole", "%HU", "path"),
            ("uri path-only", "%HPO", "path"),
            ("source", "%ci", "path"),
            ("hdr(NAME)", "%[var(txn.key)]", "req.hdr(NAME,1)"),
            ("url_param NAME", "%[var(txn.key)]", "urlp(NAME)"),
            ("uri len 20", "%[var(txn.key)]", "url,field(1,?),bytes(0,20)"),
            ("uri path-only depth 2", "%[var(txn.key)]", "path,field(1,/,3)"),
        ],
    )
    def test_haproxy_with_the_log_format_of_the_guide(self, balance, key, fetch):
        assert all(f"{text}`" in GUIDE for text in (balance, key, fetch) if text != "path")
        log, servers = self.haproxy_pool(balance, key, fetch)
        sample = self.write("sample", self.haproxy_keys(log, [f"{n * 7919:x}" for n in range(300)]))
        self.check_commands(servers, sample, fresh=self.haproxy_keys(log, FRESH))

    def test_haproxy_with_two_backends(self):
        assert r"`\t%b`" in GUIDE
        log, servers = self.haproxy_pool("uri", "%HP", columns=r"\t%b")
        self.haproxy_keys(log, [*(f"other{n}" for n in range(300)), *(str(n) for n in range(300)), *FRESH])
        until(lambda: log.read_text().count("\n") == 1600, "all requests are logged")
        assert "another upstream or backend, log only" in self.measure(servers, log.read_text(), code=1)["causes"]
        lines = re.findall(".*\tpool\n", log.read_text())
        self.check_commands(servers, self.write("sample", "".join(lines[:300])), fresh="".join(lines[300:]))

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

    @pytest.mark.parametrize("tag", ["", "{}", "::", "$$", "[]"])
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
        servers = f"{first}=1,{second}=2@cache1:11211"
        unstated = self.measure(servers, log.read_text(), code=1 if tag in ("", "[]") else 0)
        assert "-hash-tag none" in unstated["causes"] or unstated["placement"].endswith(f":tag={tag}")
        for mistake, cause in (f"{first}:1,{second}:2", "HOST:PORT=WEIGHT"), (f"{first} {second}=2", "with commas"):
            for command in ["import"], ["match", "-placement", "ketama:fnv1a_64"]:
                assert cause in self.cluster.regfast(*command, "-servers", mistake, log, code=2).stderr

        forms = "user:N:cart", "user{N}", "user$N$", "user[N]", "a::N{}$$[]"
        keys = [forms[number % 5].replace("N", name) for number, name in enumerate(FRESH)]
        sets = "".join(
            f"*3\r\n$3\r\nset\r\n${len(key)}\r\n{key}\r\n$1\r\n1\r\n" if is_redis else f"set {key} 0 0 1\r\n1\r\n"
            for key in keys
        )
        host.run("nc", "-N", "127.0.0.1", 22121, input=sets)
        gets = "keys *\r\n" if is_redis else "".join(f"get {key}\r\n" for key in keys)
        held = {
            server: set(host.run("nc", "-N", *server.split(":"), input=gets).stdout.split())
            for server in (first, second)
        }
        fresh = "".join(f"{key}\t{server}\n" for key in keys for server in held if key in held[server])
        assert fresh.count("\n") == 1000
        placement = self.check_commands(servers, log, "-hash-tag", tag or "none", fresh=fresh)[1]
        assert placement == "ketama:fnv1a_64" + (tag and f":tag={tag}")
