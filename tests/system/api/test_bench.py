# SPDX-License-Identifier: MIT
"""regfast bench compare by gRPC and HTTP, with the real grpc-go and nginx. No speed is checked."""
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

import cluster

os.environ["GOCACHE"] = str(cluster.BUILD / "go-cache")  # shared with the Go client's tests


def compare(*options, **environment):
    return subprocess.run(
        [cluster.BUILD / "bin/regfast", "bench", "compare", "-rounds", "1", "-warmup", "0", "-duration", "0.5",
         "-grid", "2x8", "-members", "5", "-cpu", "none", "-server-cpu", "none", "-json", *options],
        env=os.environ | environment, capture_output=True, text=True)


class Compare(unittest.TestCase):
    def report(self, run):
        self.assertEqual(run.returncode, 0, run.stderr)
        report = json.loads(run.stdout)
        for result in report["results"]:
            self.assertGreater(result["checked"], 0, result)
        return report

    def test_each_protocol_is_measured_beside_its_peer(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        # This name needs escapes in a path, and two bytes for its length in a message.
        report = self.report(compare("-protocols", "grpc,http", "-idle", "100", "-group", "a/%?" + "b" * 130,
                                     TMPDIR=folder))
        self.assertEqual(os.listdir(folder), [])
        self.assertEqual({(ratio["name"], ratio["over"]) for ratio in report["ratios"]},
                         {("registry-grpc", "grpc-go"), ("registry-http", "nginx")})
        for result in report["results"]:
            self.assertEqual(result["server_busy_poll"], "0" if result["engine"] else None)
            self.assertEqual(result["idle_connections"], 100)
            self.assertGreater(result["idle_kib"], 0)
            if result["name"] == "grpc-go":  # its goroutines alone need more
                self.assertGreater(result["idle_bytes_each"], 4096)
        self.assertTrue(any(ratio["requests_per_cpu_second"] for ratio in report["ratios"]))

    def test_a_missing_peer_is_said_and_the_rest_is_measured(self):
        run = compare("-protocols", "grpc", "-registry-args", "--busy-poll=adaptive", PATH="/nowhere")
        self.assertEqual({(result["name"], result["server_busy_poll"]) for result in self.report(run)["results"]},
                         {("registry-grpc", "adaptive")})
        self.assertIn("without grpc-go: not installed (apt install golang-go golang-google-grpc-dev)\n", run.stderr)

    def test_a_peer_that_does_not_compile_is_an_error(self):
        run = compare("-protocols", "grpc", GOFLAGS="-bogus")
        self.assertEqual(run.returncode, 1)
        self.assertRegex(run.stderr, "grpc-go: go build: .*-bogus")

    def test_connections_that_the_server_closes_give_no_figure(self):
        run = compare("-protocols", "http", "-idle", "20", "-registry-args", "-idle-timeout-ms 100")
        self.assertEqual(run.returncode, 1)
        self.assertRegex(run.stderr, "registry-http: .*idle connection")

    def test_the_baseline_is_the_program_that_is_named(self):
        other = Path(self.enterContext(tempfile.TemporaryDirectory())) / "other"
        other.write_text(f'#!/bin/sh\ntouch "$0.ran"\nexec "{cluster.BUILD}/bin/registry" "$@"\n')
        other.chmod(0o700)
        report = self.report(compare("-baseline", other, "-peers=false"))
        self.assertTrue(other.with_suffix(".ran").exists())
        self.assertIn(("registry", "epoll", "baseline", "epoll"),
                      [(ratio["name"], ratio["engine"], ratio["over"], ratio["over_engine"]) for ratio in report["ratios"]])


cluster.main()
