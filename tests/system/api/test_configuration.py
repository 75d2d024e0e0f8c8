# SPDX-License-Identifier: MIT
"""The configuration file, the variables, and SIGHUP."""
import os
import re
import signal
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

import cluster

KEY = "QUJDREVGR0hJSktMTU5PUA=="
OTHER_KEY = "YWJjZGVmZ2hpamtsbW5vcA=="


class WithFile(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.folder / "r.conf"


class Reading(WithFile):
    def registry(self, text, *options, **variables):
        self.file.write_text(text, encoding="utf-8")
        done = subprocess.run([cluster.BUILD / "bin/registry", *options], cwd=self.folder, capture_output=True,
                              text=True, timeout=60, env={**os.environ, "REGFAST_CONFIG": "r.conf", **variables})
        self.assertNotIn(KEY[:8], done.stdout + done.stderr)
        return done

    def values(self, text, *options, **variables):
        done = self.registry(text, "--print-config", *options, **variables)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return {name: (value, source) for name, value, source in re.findall(r"([\w-]+) = (.*?) *# (.*)", done.stdout)}

    def refusal(self, text, *options, **variables):
        done = self.registry(text, "--check-config", *options, **variables)
        self.assertEqual(done.returncode, 2, done.stderr)
        return done.stderr

    def test_each_source_overrides_the_one_before(self):
        values = self.values("label = file\nbind = :1\nprofile = wan\ndata-dir = file\n", "-profile", "local",
                             REGFAST_DATA_DIR="variable", REGFAST_PROFILE="lan", REGFAST_LABEL="", REGFAST_ENCRYPT=KEY)
        self.assertEqual(values["label"], ("file", "r.conf:1"))
        self.assertEqual(values["data-dir"], ("variable", "REGFAST_DATA_DIR"))
        self.assertEqual(values["profile"], ("local", "command line"))
        self.assertEqual(values["encrypt"], ("(secret)", "REGFAST_ENCRYPT"))
        # These follow from the values that really count.
        self.assertRegex(values["id"][0], "-1$")
        self.assertEqual(values["admin"], ("variable/admin.sock", "default"))
        self.assertEqual(values["probe-timeout-ms"], ("200", "default"))

    def test_comments_indentation_and_lists(self):
        values = self.values(f"\ufeffid = a#b # why\r\n# {'long ' * 99}\n\n  registries = a, b\n\tregistries = [::1]:7")
        self.assertEqual(values["id"], ("a#b", "r.conf:1"))
        self.assertEqual(values["registries"], ("a, b,[::1]:7", "r.conf:5"))

    def test_errors_name_the_line_and_the_remedy(self):
        for line, words in {
            "log_level = info": "perhaps log-level",
            "workers = many": "allowed 0..256",
            "addr = 9800": "a port needs a colon",
            "addr = :7370": "need a port each",
            "probe-timeout-ms = 5000": "probe-interval-ms",
            "busy-poll = yes": "allowed are adaptive",
            "id = b": "already set in line 1",
            'label = "a"': "without quotes",
            "insecure-gossip": "NAME = true",
            "[gossip]": "no sections",
            "version = true": "remove the line",
            "label = a\0b": "plain text",
            "registries = " + "a," * 40000: "several lines",
            "keyring-file = missing": "create it",
            f"encrypt {KEY}": "NAME = VALUE",
            f"encrypt = {KEY}x": "16, 24 or 32",
        }.items():
            with self.subTest(line[:40]):
                self.assertRegex(self.refusal(f"id = a\n{line}\n"), "r.conf:2: .*" + re.escape(words))
        self.assertIn("REGFAST_ENCRYPT: ", self.refusal("", REGFAST_ENCRYPT=KEY + "\n"))
        self.assertIn("cannot read missing: No such file", self.refusal("", "-config", "missing"))
        self.assertIn("cannot read .: Is a directory", self.refusal("", "-config", "."))

    def test_variables_of_other_programs_are_ignored(self):
        others = "PORT SERVICE_HOST SERVICE_PORT PORT_9800_TCP_ADDR DNS_PORT ADMIN LIBRARY VERSION".split()
        self.assertEqual(self.values("", **{f"REGFAST_{name}": "tcp://10.0.0.1:9800" for name in others}),
                         self.values("nonsense", "-config", "none"))
        done = self.registry("", "-check-config", REGFAST_LOGLEVEL="debug")
        self.assertEqual(done.returncode, 0)
        self.assertIn("REGFAST_LOGLEVEL is ignored, perhaps REGFAST_LOG_LEVEL", done.stderr)

    def test_each_line_of_the_example_is_valid(self):
        example = (cluster.TOP / "tools/packaging/registry.conf").read_text()
        self.assertRegex(self.values(re.sub(r"(?m)^#(?=\w)", "", example))["registries"][1], "^r.conf")


class Reloading(WithFile):
    def write(self, text, keys):
        keyring = self.folder / "keys"
        keyring.touch(0o600)
        keyring.write_text(keys)
        self.file.write_text(f"keyring-file = {keyring}\n{text}")

    def reload(self, text, keys, words):
        self.write(text, keys)
        self.registry.process.send_signal(signal.SIGHUP)
        cluster.until(lambda: words in self.registry.log(), words)

    def regfast(self, *arguments):
        return subprocess.check_output([cluster.BUILD / "bin/regfast", *arguments], text=True)

    def info(self, name):
        return int(re.search(rf"(?m)^{name}\s+(\d+)", self.regfast("-s", self.registry.addr, "info"))[1])

    def keys(self):
        return self.regfast("-admin", self.folder / "admin.sock", "keys", "list")

    def test_all_or_nothing(self):
        self.write("connections = 9\nbusy-poll = 0", f'["{KEY}"]')
        self.registry = cluster.Registry(self.addCleanup, "-config", self.file, "-data-dir", self.folder, "-workers", "1")
        change, keys = "connections = 3\nbusy-poll = 20000\nlog-level = debug\n", f'["{OTHER_KEY}"]'
        self.reload(change + "io = fast", keys, "r.conf:5: -io 'fast'")
        self.reload(change + "label = new", keys, "r.conf:5: option -label has changed: restart")
        self.reload(change, "[]", "no key in it")
        self.assertEqual((self.info("connections_max"), self.info("waits_spun")), (9, 0))
        self.assertIn(KEY, self.keys())
        self.assertNotIn(" debug ", self.registry.log())

        self.reload(change, keys, "reloaded file=")
        self.assertIn(OTHER_KEY, self.keys())
        cluster.until(lambda: self.info("waits_spun"), "the worker polls")
        for _ in range(4):
            self.enterContext(socket.create_connection(("127.0.0.1", self.registry.port)))
        cluster.until(lambda: "3 clients are connected, the limit" in self.registry.log(), "a client is refused")
        cluster.Registry(self.addCleanup, "-encrypt", OTHER_KEY, "-registries", self.registry.gossip, name="other")
        cluster.until(lambda: " debug catalog " in self.registry.log(), "the publisher logs at the new level")


cluster.main()
