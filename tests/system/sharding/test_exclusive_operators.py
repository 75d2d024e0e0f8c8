# SPDX-License-Identifier: MIT
"""What operators see of the exclusive handover between real members."""

import json
import time

import pytest
from harness import TIMEOUT_S, until
from harness.counters import GROUP, IDLE_KEYS, assert_no_loss
from harness.prometheus import Prometheus

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended, pytest.mark.timeout(3600)]

ALERT_DELAY_S = 60  # as in the shipped rule


@pytest.mark.data_dirs
def test_a_stuck_move_fires_an_alert_until_its_repair(cluster, new_group):
    def alerts(*states):
        return [(alert["labels"]["alertname"], alert["labels"].get("group")) for alert in prometheus.alerts(*states)]

    counters = new_group(OVERSIZED_KEY=IDLE_KEYS[0], ACTIVE_KEYS=5)
    (registry,) = counters.registries
    prometheus = Prometheus(cluster, [registry.addr])
    members = counters.start_under_load(2)
    holder = counters.owner(IDLE_KEYS[0])
    until(lambda: prometheus.query("up == 1") and not alerts("pending", "firing"), "the cluster is healthy")

    registry.regfast("drain", GROUP, holder.id)
    drained_at = time.monotonic()
    firing = until(lambda: alerts("firing"), "an alert fires", ALERT_DELAY_S + TIMEOUT_S)
    print(f"results: {firing} fired {time.monotonic() - drained_at:.0f} s after the drain")
    assert firing == [("RegfastMoveStuck", GROUP)]
    finding = json.loads(registry.regfast("doctor", "-json", "-wait", "0", code=1).stdout)["findings"][0]
    assert (finding["severity"], finding["runbook"]) == ("critical", "RegfastMoveStuck")

    registry.regfast("undrain", GROUP, holder.id)
    repaired_at = time.monotonic()
    until(lambda: not alerts("pending", "firing"), "the alert ends")
    print(f"results: it ended {time.monotonic() - repaired_at:.0f} s after the repair")
    counters.await_rest(*members)
    assert_no_loss(counters.finish())


def test_new_members_are_joining_and_then_registered(new_group):
    counters = new_group()
    (registry,) = counters.registries
    members = counters.start("founder") + counters.start("second")
    counters.await_rest(*members)
    for member in members:
        rows = [line.split("\t") for line in registry.regfast("history", GROUP, member.id).stdout.splitlines()]
        *earlier, last = [(row[3], row[5].split(":")[0]) for row in rows if row[1] == member.id]
        assert set(earlier) == {("joining", "joining")} and last == ("alive", "registered")
    assert "member_draining" not in registry.log() and "member_unhealthy" not in registry.log()
