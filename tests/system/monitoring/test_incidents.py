# SPDX-License-Identifier: MIT
"""For each incident of lab.py: its alert fires, doctor names it first, and the runbook's commands end it.

The rules have their real durations, so all clusters run at once. With -s, it prints a table of the outcomes.
"""

import concurrent.futures
import time

import pytest
from harness import TOP, Cluster, until
from lab import INCIDENTS, OPERATOR, Lab

RUNBOOK = (TOP / "docs/operations/runbook.md").read_text(encoding="utf-8")


def play(lab, incident):
    """Returns the cells of a row."""

    def has_fired():
        for name in lab.firing():
            fired.setdefault(name, time.monotonic() - begin)
        return incident.alert in fired

    fired = {}
    incident.stage(lab)
    begin = time.monotonic()
    until(has_fired, incident.alert, 240)
    findings = lab.doctor()
    assert findings and (findings[0]["check"], findings[0]["runbook"]) == (incident.check, incident.alert), findings
    for ip, command in incident.remedy:
        lab.on(ip, command.replace(" :: ", "; "))
    begin = time.monotonic()
    until(lambda: not lab.doctor() and incident.alert not in lab.firing(), "the incident ends", 120)
    return (
        incident.cause,
        ", ".join(f"{name} {seconds:.0f} s" for name, seconds in fired.items()),
        "<br>".join(f"{finding['severity']}: {finding['problem']}" for finding in findings),
        "<br>".join(
            f"`{'$' if ip == OPERATOR else ip + '#'} {command.replace(' :: ', '; ')}`"
            for ip, command in incident.remedy
        ),
        f"{time.monotonic() - begin:.0f} s",
    )


def test_the_remedies_are_those_of_the_runbook():
    for incident in INCIDENTS:
        for ip, command in incident.remedy:
            assert f"{'$' if ip == OPERATOR else '#'} {command.split(' :: ')[-1]}\n" in RUNBOOK


@pytest.mark.full
@pytest.mark.unsanitized
def test_incidents(build, engine, tmp_path):
    def run_one(number):
        (tmp_path / str(number)).mkdir()
        with Cluster(build, engine, tmp_path / str(number)) as cluster:
            return play(Lab(cluster), INCIDENTS[number])

    with concurrent.futures.ThreadPoolExecutor(len(INCIDENTS)) as pool:
        tasks = [pool.submit(run_one, number) for number in range(len(INCIDENTS))]
    print("\n| Cause | Alerts, and when they fired | doctor | Commands | Ended after |\n" + "| --- " * 5 + "|")
    for incident, task in zip(INCIDENTS, tasks):
        cells = (incident.cause, f"failed: {task.exception()!r}") if task.exception() else task.result()
        print("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    for task in tasks:
        task.result()
