# SPDX-License-Identifier: MIT
"""The alert rules, the dashboard and the runbook fit one another, and what a real registry exports."""

import json
import re

from harness import TOP, need, run, until
from harness.prometheus import MONITORING, Prometheus

RULES = (MONITORING / "alerts.yml").read_text(encoding="utf-8")
ALERTS = dict(re.findall(r"(?s)- alert: (\w+)\n(.*?runbook: \S+)", RULES))


def test_the_rules_pass_their_tests():
    need("promtool")
    run("promtool", "check", "rules", "--lint-fatal", MONITORING / "alerts.yml")
    run("promtool", "test", "rules", MONITORING / "alerts_test.yml", timeout=300)
    assert set(re.findall(r'alertname="(\w+)"', (MONITORING / "alerts_test.yml").read_text())) == set(ALERTS)


def test_each_alert_has_a_section_in_the_runbook():
    page = (TOP / "docs/operations/runbook.md").read_text(encoding="utf-8")
    sections = dict(re.findall(r"(?ms)^### (\w+)\n(.*?)(?=^##|\Z)", page))
    assert len(ALERTS) == RULES.count("- alert:") and set(sections) == set(ALERTS)
    for name, rule in ALERTS.items():
        assert rule.endswith(f"runbook: docs/operations/runbook.md#{name.lower()}")
        assert re.search(r"(?m)^[$#] ", sections[name]), name
    named_by_doctor = re.findall(r'"(Regfast\w+)"', (TOP / "tools/regfast/cluster/findings.h").read_text())
    assert named_by_doctor and set(named_by_doctor) <= set(ALERTS)


def critical_checks(source):
    """The constants of the checks that a source file of doctor can report as critical."""
    checks = set()
    for statement in re.findall(r"(?<![=!]= )\bCLI_CRITICAL\b[^;}]*", source.read_text()):
        named = re.findall(r"CLI_CHECK_(\w+)", statement)
        assert named, f"{source.name} must name the check right after its severity: {statement}"
        has_conditional_severity = statement.startswith("CLI_CRITICAL :")
        checks.update(named[:1] if has_conditional_severity else named)
    return checks


def test_whatever_doctor_calls_critical_has_an_alert():
    directory = TOP / "tools/regfast/cluster"
    alert_of = dict(re.findall(r'X\((\w+), "\w+", "(\w+)"', (directory / "findings.h").read_text()))
    by_file = {source.name: critical_checks(source) for source in directory.glob("*.c") if source.name != "findings.c"}
    about_registries = by_file.pop("check_registries.c")
    about_members = {"HOLDS"}.union(*by_file.values())
    assert about_members >= {"AGREEMENT", "GROUP_DOWN", "PANIC", "KEYS_LOST", "STUCK_MOVE"}
    assert about_registries | about_members <= set(alert_of)
    for check in about_members:
        assert "severity: critical" in ALERTS[alert_of[check]], check


def test_a_real_prometheus_runs_the_dashboard_and_the_rules(cluster):
    secure = cluster.secure()
    registry = cluster.registry(*secure.options, "-etcd", cluster.etcd().urls)
    prometheus = Prometheus(cluster, [registry.addr], secure)
    member, lease = "/v1/groups/web/members/web-1", {"addr": "10.0.0.1:80", "ttl": 600}
    until(lambda: registry.request("PUT", member, lease).status == 200)
    until(lambda: registry.request("GET", "/v1/match/web/alice").status == 200)

    until(lambda: registry.request("PUT", "/v1/groups/db/members/db-1", lease | {"weight": 0}).status == 200)

    def expand(query):
        return query.replace("$job", "regfast").replace("$group", ".*").replace("$__rate_interval", "5m")

    dashboard = json.loads((MONITORING / "dashboard.json").read_text(encoding="utf-8"))
    queries = [
        expand(target["expr"]) for panel in dashboard["panels"] if panel["type"] != "row" for target in panel["targets"]
    ]
    assert len(queries) > 20
    for query in queries:
        until(lambda: prometheus.query(query), query)
    job = dashboard["templating"]["list"][1]  # test_target_labels.py has the variable for groups
    series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", job["query"]).groups()
    assert prometheus.get(f"label/{label}/values", **{"match[]": series})

    # A rule with a misspelled name or label would pass its tests, and never fire.
    for selector in set(re.findall(r"\b(?:regfast|process)_\w+(?:\{[^}]*\})?", RULES.replace("exported_", ""))):
        until(lambda: prometheus.query(selector), selector)

    # The group's first event, which is also its last member's.
    until(lambda: prometheus.query('regfast_member_exits_total{group="web",reason="expired"} == 0'))
    registry.request("PUT", member, lease | {"ttl": 1})
    until(
        lambda: (
            {
                ("RegfastMemberCrashed", "A member of web has expired."),
                ("RegfastGroupDown", "No member of web owns keys, so its lookups fail."),
            }
            <= {
                (alert["labels"]["alertname"], alert["annotations"]["summary"])
                for alert in prometheus.alerts("pending", "firing")
            }
        )
    )
    assert [
        rule for group in prometheus.get("rules")["groups"] for rule in group["rules"] if rule["health"] == "err"
    ] == []
