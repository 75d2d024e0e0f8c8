# SPDX-License-Identifier: MIT
"""The configuration file, the variables, and SIGHUP."""

import re
import signal

import pytest
from harness import TOP, run, until
from harness.keys import fingerprint

KEY = "QUJDREVGR0hJSktMTU5PUA=="
OTHER_KEY = "YWJjZGVmZ2hpamtsbW5vcA=="


class TestReading:
    @pytest.fixture(autouse=True)
    def start_up(self, cluster):
        self.cluster = cluster
        self.file = cluster.dir / "r.conf"

    def registry(self, text, *options, **variables):
        self.file.write_text(text, encoding="utf-8")
        done = run(
            self.cluster.build.registry,
            *options,
            cwd=self.cluster.dir,
            code=None,
            env={"REGFAST_CONFIG": "r.conf", **variables},
        )
        assert KEY[:8] not in done.stdout + done.stderr
        return done

    def values(self, text, *options, **variables):
        done = self.registry(text, "--print-config", *options, **variables)
        assert (done.returncode, done.stderr) == (0, "")
        text = re.sub(r"gossip-option = ([\w-]+)=", r"\1 = ", done.stdout)
        return {name: (value, source) for name, value, source in re.findall(r"([\w-]+) = (.*?) *# (.*)", text)}

    def refusal(self, text, *options, **variables):
        done = self.registry(text, "--check-config", *options, **variables)
        assert done.returncode == 2, done.stderr
        return done.stderr

    def test_each_source_overrides_the_one_before(self):
        values = self.values(
            "label = file\nbind = :1\nprofile = wan\ndata-dir = file\n",
            "-profile",
            "local",
            REGFAST_DATA_DIR="variable",
            REGFAST_PROFILE="lan",
            REGFAST_LABEL="",
        )
        assert values["label"] == ("file", "r.conf:1")
        assert values["data-dir"] == ("variable", "REGFAST_DATA_DIR")
        assert values["profile"] == ("local", "command line")
        # These follow from the values that really count.
        assert re.search("-1$", values["id"][0])
        assert values["admin"] == ("variable/admin.sock", "default")
        assert values["probe-timeout"] == ("200ms", "default")

    def test_gossip_options_are_overridden_one_by_one(self):
        values = self.values(
            "gossip-option = gossip-nodes=1, probe-interval=1s\ngossip-option = gossip-interval=1s\n",
            "-gossip-option",
            "gossip-nodes=3",
            REGFAST_GOSSIP_OPTION="gossip-nodes=2,probe-interval=2s",
        )
        assert values["gossip-nodes"] == ("3", "command line")
        assert values["probe-interval"] == ("2s", "REGFAST_GOSSIP_OPTION")
        assert values["gossip-interval"] == ("1s", "r.conf:2")
        assert "already set in line 1" in self.refusal("gossip-option = gossip-nodes=1\n" * 2)

    def test_a_list_grows_within_one_source_and_is_replaced_by_the_next(self):
        assert self.values("registries = a", "-registries", "b", "-s", "c")["registries"] == ("b,c", "command line")

    def test_comments_indentation_and_lists(self):
        values = self.values(f"\ufeffid = a#b # why\r\n# {'long ' * 99}\n\n  registries = a, b\n\tregistries = [::1]:7")
        assert values["id"] == ("a#b", "r.conf:1")
        assert values["registries"] == ("a, b,[::1]:7", "r.conf:5")

    @pytest.mark.parametrize(
        "name", ["keyring-file", "secure-dir", "tls-cert", "tls-key", "tokens-file", "plaintext", "gossip-encryption"]
    )
    def test_an_empty_security_option_is_an_error_in_every_source(self, name):
        variable = "REGFAST_" + name.upper().replace("-", "_")
        assert f"{variable} is set but empty" in self.refusal("", **{variable: ""})
        assert name in self.refusal(f"{name} =")
        assert name in self.refusal("", f"-{name}=")
        assert self.registry("", **{variable: ""}).returncode == 2

    def test_errors_name_the_line_and_the_remedy(self):
        for line, words in {
            "log_level = info": "perhaps log-level",
            "workers = many": "allowed 0..256",
            "addr = 9800": "a port needs a colon",
            "addr = :7370": "need a port each",
            "gossip-option = probe-timeout=5s": "probe-interval=1s",
            "probe-timeout = 5s": "perhaps gossip-option = probe-timeout=VALUE",
            "stall-timeout = 500": "needs a unit",
            "busy-poll = yes": "expected adaptive",
            "id = b": "already set in line 1",
            'label = "a"': "without quotes",
            "allow-leases": "NAME = true",
            "[gossip]": "no sections",
            "version = true": "remove the line",
            "label = a\0b": "not UTF-8 text",
            "# old\rlabel = a": "LF or CRLF",
            "label\u00a0= a": "a no-break space",
            "registries = " + "a," * 40000: "several lines",
            "keyring-file = missing": "create it",
            f"encrypt {KEY}": "NAME = VALUE",
            f"encrypt = {KEY}": "use -keyring-file",
        }.items():
            assert re.search("r.conf:2: .*" + re.escape(words), self.refusal(f"id = a\n{line}\n"))
        assert "cannot read missing: No such file" in self.refusal("", "-config", "missing")
        assert "cannot read .: Is a directory" in self.refusal("", "-config", ".")

    def test_a_value_of_the_file_that_looks_like_another_keeps_its_bytes_and_is_reported(self):
        for value, words in ("\u201ca\u201d", "without quotes"), ("a\u00a0", "an invisible character"):
            done = self.registry(f"id = a\r # appended\nlabel = {value}\n", "-print-config")
            assert done.returncode == 0 and f"label = {value} " in done.stdout
            assert re.search(f"r.conf:2: label: .*{words}", done.stderr)
        self.cluster.registry("-config", self.file).wait_for("doubtful_value .*r.conf:2: label: ")

    def test_a_variable_as_an_env_file_leaves_it_is_refused(self):
        for name, value, words in (
            ("REGISTRIES", '"a,b,c"', "without quotes"),
            ("LABEL", "'a'", "without quotes"),
            ("LABEL", "\u201ca\u201d", "without quotes"),
            ("LABEL", "a ", "'a ' begins or ends with a space"),
            ("LABEL", "a\r", r"'a\x0d'"),
            ("REGISTRIES", "a;b", "with commas"),
            ("REGISTRIES", "a\uff0cb", "with commas"),
            ("REGISTRIES", "a,\u00a0b", r"'\xc2\xa0b'"),
            ("ADVERTISE", "a;b", "expected a host name"),
        ):
            assert re.search(f"REGFAST_{name}: .*{re.escape(words)}", self.refusal("", **{f"REGFAST_{name}": value}))
        assert self.registry("", "-check-config", REGFAST_REGISTRIES=" a,\n\tb,\r\n").returncode == 0
        assert self.registry("", "-check-config", REGFAST_HTTP_HOSTS="a, b, ").returncode == 0
        assert self.values("", "-label", '"a"')["label"] == ('"a"', "command line")

    def test_variables_of_other_programs_are_ignored(self):
        others = "PORT SERVICE_HOST SERVICE_PORT PORT_9800_TCP_ADDR DNS_PORT ADMIN LIBRARY VERSION".split()
        assert self.values("", **{f"REGFAST_{name}": "tcp://10.0.0.1:9800" for name in others}) == self.values(
            "nonsense", "-config", "none"
        )
        done = self.registry("", "-check-config", REGFAST_LOGLEVEL="debug")
        assert done.returncode == 0
        assert "REGFAST_LOGLEVEL is ignored, perhaps REGFAST_LOG_LEVEL" in done.stderr
        assert (
            self.registry("", "-check-config", REGFAST_CA="a", REGFAST_TOKEN_FILE="b", REGFAST_SERVER_NAME="c").stderr
            == ""
        )

    def test_each_line_of_the_example_is_valid(self):
        example = (TOP / "tools/packaging/registry.conf").read_text()
        assert re.search("^r.conf", self.values(re.sub(r"(?m)^#(?=\w)", "", example))["registries"][1])


def test_a_reload_applies_each_file_wholly_or_not_at_all(cluster):
    file, keyring = cluster.dir / "r.conf", cluster.dir / "keys"
    keyring.touch(0o600)

    def write(text, keys):
        keyring.write_text(keys)
        file.write_text(f"keyring-file = {keyring}\n{text}")

    def reload(text, keys, words):
        write(text, keys)
        registry.send_signal(signal.SIGHUP)
        registry.wait_for(re.escape(words))

    def info(name):
        return int(re.search(rf"(?m)^{name}\s+(\d+)", registry.regfast("info").stdout)[1])

    def installed_keys():
        return cluster.regfast("-admin", cluster.dir / "admin.sock", "keyring", "list").stdout

    write("max-connections = 9\nbusy-poll = 0", f'["{KEY}"]')
    registry = cluster.registry("-config", file, "-data-dir", cluster.dir, "-workers", "1")
    change, keys = "max-connections = 3\nbusy-poll = 20ms\nlog-level = debug\n", f'["{OTHER_KEY}"]'
    reload(change + "io = fast", keys, "r.conf:5: -io 'fast'")
    reload(change + "label = new", keys, "r.conf:5: option -label has changed: restart")
    assert (info("connections_max"), info("waits_spun")) == (9, 0)
    assert fingerprint(OTHER_KEY) in installed_keys()
    assert " debug " not in registry.log()

    reload(change, "[]", "the array is empty")
    registry.wait_for("reloaded file=")
    assert fingerprint(OTHER_KEY) in installed_keys()
    until(lambda: info("waits_spun"), "the worker polls")
    for _ in range(4):
        cluster.enter(registry.connect())
    until(lambda: "3 clients are connected, the limit" in registry.log(), "a client is refused")
    cluster.registry(*cluster.keyring(OTHER_KEY), join=registry, name="other")
    until(lambda: " debug catalog " in registry.log(), "the publisher logs at the new level")
