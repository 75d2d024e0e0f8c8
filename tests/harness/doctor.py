# SPDX-License-Identifier: MIT
"""Runs `regfast doctor`, and checks the form of its report."""

import json
import re

from .process import run

FAST = ("-profile", "local", "-workers", 1, "-gossip-option", "leave-propagate=1ms")


def all_findings(registry, *options, **run_options):
    """The findings of one round. The exit status and the order must fit them."""
    result = registry.regfast("doctor", "-json", "-wait", "0", *options, code=None, **run_options)
    if result.returncode == 4:
        return None
    report = json.loads(result.stdout)
    severities = [finding["severity"] for finding in report["findings"]]
    assert severities == sorted(severities, key=["critical", "warning", "notice"].index)
    assert (result.returncode == 0) == (report["status"] == "ok") == (set(severities) <= {"notice"})
    for finding in report["findings"]:
        run("sh", "-n", "-c", finding["command"])
    return report["findings"]


def doctor(registry, *options, **run_options):
    """As all_findings, without the notice of the warm-up, which lasts for up to a minute after each outage."""
    findings = all_findings(registry, *options, **run_options)
    return findings and [finding for finding in findings if finding["check"] != "warm_up"]


def problems(registry):
    """{check: problem} of the findings of one round."""
    return {finding["check"]: finding["problem"] for finding in all_findings(registry) or []}


def down_groups(registry):
    """The groups whose regfast_group_down is 1."""
    return set(re.findall(r'(?m)^regfast_group_down{group="(.*)"} 1$', registry.metrics()))


def failures_count(registry):
    """The exits that RegfastMemberCrashed counts, in all groups."""
    pattern = r'(?m)^regfast_member_exits_total{.*reason="(?:crashed|expired)"} (\d+)$'
    return sum(map(int, re.findall(pattern, registry.metrics())))
