# SPDX-License-Identifier: MIT
"""promtool has no complaint about /metrics. Prometheus finds registries and services, and scrapes the registries."""

import json
import re
from urllib.parse import quote

from harness import NO_PROBES, TOP, announce, need, run, until
from harness.prometheus import get

ODD_GROUP = 'a "wéb" \\n{x}'

# Nothing listens at the addresses of the services. So Prometheus drops them, and lists them as dropped.
CONFIG = """
global:
  scrape_interval: 1s
scrape_configs:
  - job_name: registries
    params: {shares: ["true"]}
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


def metrics(registry, query=""):
    need("promtool")
    text = registry.request("GET", "/metrics" + query).body
    result = run("promtool", "check", "metrics", input=text, text=False)
    assert (result.returncode, result.stdout, result.stderr) == (0, b"", b"")
    return text.decode()


def test_the_queries_of_the_manual_are_valid(cluster):
    need("promtool")
    page = (TOP / "docs/operations/monitoring.md").read_text(encoding="utf-8")
    known = set(re.findall(r"(?m)^regfast_\w+", run(cluster.build.registry, "-list-metrics").stdout))
    assert set(re.findall(r"[(` ](regfast_\w+)", page.replace("_bucket", ""))) <= known
    queries = re.findall(r"(?m)^\| .* \| `(.*)` \|$", page)
    assert queries
    rules = [{"record": f"query_{number}", "expr": query} for number, query in enumerate(queries)]
    (cluster.dir / "rules.yml").write_text(json.dumps({"groups": [{"name": "manual", "rules": rules}]}))
    run("promtool", "check", "rules", cluster.dir / "rules.yml")


def test_a_registry_that_has_not_joined(cluster):
    registry = cluster.registry("-registries", f"127.0.0.1:{cluster.reserve_port()}")
    assert "\nregfast_ready 0\n" in metrics(registry)


def test_many_groups_and_odd_names(cluster):
    registry = cluster.registry(*NO_PROBES)
    groups = [ODD_GROUP, b"caf\xe8", b"caf\xe9", *(f"group-{i}" for i in range(1006))]
    announce(registry, [(group, f"member-{i}", "10.0.0.1:80") for i, group in enumerate(groups)])
    text = metrics(registry, "?shares=true")
    assert "\nregfast_groups 1010\n" in text
    assert text.count("\nregfast_group_largest_share_ratio{") == 1000

    # promtool checks none of the following.
    series = re.findall(r"^(regfast_.*) \S+$", text, re.M)
    assert len(series) == len(set(series))
    buckets = re.findall(r'^regfast_request_duration_seconds_bucket\{le="(.*)"\} (\d+)$', text, re.M)
    for column in zip(*buckets):
        assert list(column) == sorted(column, key=float)
    assert buckets[-1][0] == "+Inf"
    assert f"\nregfast_request_duration_seconds_count {buckets[-1][1]}\n" in text
    assert "\nregfast_request_duration_seconds_sum " in text


class Prometheus:
    def __init__(self, cluster, registry):
        need("prometheus")
        directory = cluster.dir
        (directory / "config.yml").write_text(CONFIG.replace("ADDR", registry.addr))
        self.addr = f"127.0.0.1:{cluster.reserve_port()}"
        prometheus = cluster.start(
            "prometheus",
            f"--config.file={directory}/config.yml",
            f"--storage.tsdb.path={directory}/prometheus",
            f"--web.listen-address={self.addr}",
        )
        prometheus.wait_for("Server is ready")

    def expect(self, query, ids):
        """Waits until the query has a result for exactly these registries."""

        def found():
            results = json.loads(get(self.addr, "/api/v1/query?query=" + quote(query)))["data"]["result"]
            return sorted(result["metric"]["id"] for result in results)

        until(lambda: found() == ids, f"{query} holds for {ids}")

    def discovered(self, ids):
        """Waits until Prometheus knows exactly these members. Returns their labels by id."""

        def found():
            targets = json.loads(get(self.addr, "/api/v1/targets"))["data"]["droppedTargets"]
            labels = {target["discoveredLabels"]["__meta_regfast_id"]: target["discoveredLabels"] for target in targets}
            return sorted(labels) == ids and labels

        return until(found, f"Prometheus has discovered {ids}")


def test_discovery_and_scrapes(cluster):
    first = cluster.registry("-data-dir", cluster.dir / "data", warm=True)
    second = cluster.registry(join=first)
    service = first.service(ODD_GROUP, "web-1", "10.0.0.1:80", "-weight", "7")
    both = ["registry-1", "registry-2"]
    group = "group=" + json.dumps(ODD_GROUP)
    for i in range(100):
        first.get(f"/v1/match/registry-group/key-{i}")
    prometheus = Prometheus(cluster, first)

    labels = prometheus.discovered([*both, "web-1"])["web-1"]
    assert [labels["__address__"], *(labels[f"__meta_regfast_{name}"] for name in ("group", "state", "weight"))] == [
        "10.0.0.1:80",
        ODD_GROUP,
        "alive",
        "7",
    ]
    prometheus.expect("up == 1", both)
    prometheus.expect("regfast_ready == 1", both)
    prometheus.expect(f'regfast_group_members{{{group},state="alive"}} == 1', both)
    prometheus.expect(f"regfast_group_largest_share_ratio{{{group}}} == 1", both)
    prometheus.expect("regfast_keys_matched_total == 100", ["registry-1"])
    prometheus.expect("histogram_quantile(0.5, regfast_request_duration_seconds_bucket) > 0", both)

    service.stop()
    second.stop()
    prometheus.discovered(["registry-1"])
    prometheus.expect("up == 1", ["registry-1"])
    prometheus.expect(f'regfast_group_members{{{group},state="left"}} == 1', ["registry-1"])
