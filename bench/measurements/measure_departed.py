# SPDX-License-Identifier: MIT
"""The cost of a change beside departed members.

    python3 -m pytest -qs bench/measurements/measure_departed.py

Use a release build. Each change drains a member of a matched group of 24, or brings it back.
"""

import statistics
from contextlib import closing
from pathlib import Path

from harness import raw
from harness.lists import delete_all, put, write_all

DEPARTED = {"none": 0, "some": 3600, "many": 50000}
CHANGES = 500


def test_cpu_per_change(cluster):
    registry = cluster.registry("-allow-leases", "-workers", "1", "-busy-poll", "0")
    for group, count in DEPARTED.items():
        write_all(registry, [put(group, f"m{i}", weight=1000 if i < 24 else 1) for i in range(24 + count)])
        delete_all(registry, group, [f"m{i}" for i in range(24, 24 + count)])
        assert "id" in registry.get(f"/v1/match/{group}/alice")

    def cpu_ns():
        return sum(int(path.read_text().split()[0]) for path in Path(f"/proc/{registry.pid}/task").glob("*/schedstat"))

    costs_us = {group: [] for group in DEPARTED}
    with closing(raw.Http1(registry.port)) as client:
        for group in list(DEPARTED) * 7:
            before = cpu_ns()
            for i in range(CHANGES):
                client.send(put(group, "m0", weight=i % 2 * 1000))
                assert client.next() == "200"
            costs_us[group].append((cpu_ns() - before) / 1000 / CHANGES)
    assert [len(registry.members(group)) - 24 for group in DEPARTED] == list(DEPARTED.values())
    medians = [statistics.median(costs) for costs in costs_us.values()]
    print("\nRESULT", ", ".join(f"{count} departed: {us:.0f} us" for count, us in zip(DEPARTED.values(), medians)))
    assert max(medians) < 1.25 * medians[0]
