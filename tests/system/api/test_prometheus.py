# SPDX-License-Identifier: MIT
"""promtool has no complaint about /metrics. Prometheus finds registries and services, and scrapes the registries."""
import http.client
import json
import re
import subprocess
import tempfile
import unittest
from contextlib import closing
from pathlib import Path
from urllib.parse import quote

import cluster
import scenes

ODD_GROUP = 'a "wéb" \\n{x}'

# Nothing listens at the addresses of the services. So Prometheus drops them, and lists them as dropped.
CONFIG = """
global:
  scrape_interval: 1s
scrape_configs:
  - job_name: registries
    http_sd_configs:
      - url: http://ADDR/v1/sd/prometheus?group=registry-group
        refresh_interval: 1s
    relabel_configs:
      - {source_labels: [__meta_regfast_id], target_label: id}
  - job_name: all
    http_sd_configs:
      - url: http://ADDR/v1/sd/prometheus
        refresh_interval: 1s
    relabel_configs:
      - {source_labels: [__address__], action: drop}
"""


def get(addr, path):
    with closing(http.client.HTTPConnection(addr, timeout=30)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read()


class Promtool(unittest.TestCase):
    def metrics(self, registry):
        text = get(registry.addr, "/metrics")
        result = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True)
        self.assertEqual((result.returncode, result.stdout, result.stderr), (0, b"", b""))
        return text.decode()

    def test_a_registry_that_has_not_joined(self):
        registry = cluster.Registry(self.addCleanup, "-registries", f"127.0.0.1:{scenes.reserve_port(self.addCleanup)}")
        self.assertIn("\nregfast_ready 0\n", self.metrics(registry))

    def test_many_groups_and_odd_names(self):
        registry = cluster.Registry(self.addCleanup, *scenes.NO_PROBES)
        groups = [ODD_GROUP, b"caf\xe8", b"caf\xe9", *(f"group-{i}" for i in range(1006))]
        scenes.announce(registry, [(group, f"member-{i}", "10.0.0.1:80") for i, group in enumerate(groups)])
        text = self.metrics(registry)
        self.assertIn("\nregfast_groups_omitted 10\n", text)
        self.assertEqual(text.count("\nregfast_group_largest_share_ratio{"), 1000)

        # promtool checks none of the following.
        series = re.findall(r"^(regfast_.*) \S+$", text, re.M)
        self.assertEqual(len(series), len(set(series)))
        buckets = re.findall(r'^regfast_request_duration_seconds_bucket\{le="(.*)"\} (\d+)$', text, re.M)
        for column in zip(*buckets):
            self.assertEqual(list(column), sorted(column, key=float))
        self.assertEqual(buckets[-1][0], "+Inf")
        self.assertIn(f"\nregfast_request_duration_seconds_count {buckets[-1][1]}\n", text)
        self.assertIn("\nregfast_request_duration_seconds_sum ", text)


class Prometheus(unittest.TestCase):
    def start(self, registry):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "config.yml").write_text(CONFIG.replace("ADDR", registry.addr))
        self.addr = f"127.0.0.1:{scenes.reserve_port(self.addCleanup)}"
        prometheus = cluster.Process(self.addCleanup, "prometheus", f"--config.file={folder}/config.yml",
                                     f"--storage.tsdb.path={folder}/data", f"--web.listen-address={self.addr}")
        cluster.until(lambda: "Server is ready" in prometheus.log(), "Prometheus starts", 60)

    def expect(self, query, ids):
        """Waits until the query has a result for exactly these registries."""
        def found():
            results = json.loads(get(self.addr, "/api/v1/query?query=" + quote(query)))["data"]["result"]
            return sorted(result["metric"]["id"] for result in results)
        cluster.until(lambda: found() == ids, f"{query} holds for {ids}", 60)

    def discovered(self, ids):
        """Waits until Prometheus knows exactly these members. Returns their labels by id."""
        def found():
            targets = json.loads(get(self.addr, "/api/v1/targets"))["data"]["droppedTargets"]
            labels = {target["discoveredLabels"]["__meta_regfast_id"]: target["discoveredLabels"] for target in targets}
            return sorted(labels) == ids and labels
        return cluster.until(found, f"Prometheus has discovered {ids}", 60)

    def test_discovery_and_scrapes(self):
        first = cluster.Registry(self.addCleanup)
        second = cluster.Registry(self.addCleanup, "-registries", first.gossip, name="registry-2")
        service = first.service(ODD_GROUP, "web-1", "10.0.0.1:80", "-weight", "7")
        both = ["registry-1", "registry-2"]
        group = "group=" + json.dumps(ODD_GROUP)
        for i in range(100):
            first.get(f"/v1/match/registry-group/key-{i}")
        self.start(first)

        labels = self.discovered([*both, "web-1"])["web-1"]
        self.assertEqual([labels["__address__"], *(labels[f"__meta_regfast_{name}"] for name in ("group", "state", "weight"))],
                         ["10.0.0.1:80", ODD_GROUP, "alive", "7"])
        self.expect("up == 1", both)
        self.expect("regfast_ready == 1", both)
        self.expect(f'regfast_group_members{{{group},state="alive"}} == 1', both)
        self.expect(f"regfast_group_largest_share_ratio{{{group}}} == 1", both)
        self.expect("regfast_keys_matched_total == 100", ["registry-1"])
        self.expect("histogram_quantile(0.5, regfast_request_duration_seconds_bucket) > 0", both)

        service.stop()
        second.stop()
        self.discovered(["registry-1"])
        self.expect("up == 1", ["registry-1"])
        self.expect(f'regfast_group_members{{{group},state="left"}} == 1', ["registry-1"])


cluster.main()
