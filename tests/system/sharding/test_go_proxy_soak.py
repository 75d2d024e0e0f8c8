# SPDX-License-Identifier: MIT
"""Joins, drains and restarts of sidecars, with slow handlers and clients that give up. `pytest -s` shows the counts."""

import collections
import itertools
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.proxy import Proxies, build_proxy, request

pytestmark = [pytest.mark.unsanitized, pytest.mark.long]

LISTS = sys.executable, "-IS", Path(__file__).with_name("servers") / "lists.py"
KEYS = [f"room-{number}" for number in range(40)]
LONGEST_HANDLER_S = 15


def write_until(is_over, router, key, seed):
    """Returns the outcome for each item."""
    dice = random.Random(f"{seed} {key}")
    outcomes = {}
    while not is_over.wait(dice.uniform(0, 0.6)):
        item = str(len(outcomes))
        work = dice.uniform(0, LONGEST_HANDLER_S) if dice.random() < 0.1 else 0
        timeout = dice.choice([0.5, 3, 60])
        try:
            outcomes[item] = request(router.port, "POST", f"/?room={key}&item={item}&work={work}", timeout=timeout)[0]
        except TimeoutError:
            outcomes[item] = "gave up"
    return outcomes


@pytest.mark.data_dirs
@pytest.mark.parametrize("mode", ["delay", "move", "carry"])
def test_no_acknowledged_write_is_lost(cluster, tmp_path_factory, settings, mode):
    soak = settings(seconds=600)
    dice = random.Random(soak.seed)
    registry = cluster.registry("-allow-leases", "-workers", 1, "-busy-poll", 0)
    group = Proxies(cluster, build_proxy(tmp_path_factory.getbasetemp(), "-race"), [registry])
    sidecars = {}

    def start(name):
        # The slowest handlers outlast -timeout.
        sidecars[name] = group.join(name, "-mode", mode, "-timeout", "12s", server=(*LISTS, mode))

    def join(_):
        start("d")
        sidecars["d"].stop()

    def drain(name):
        # Without the wait, the move is undone while handlers are still running.
        registry.regfast("drain", "rooms", name, *dice.choice([["-wait"], []]))
        time.sleep(dice.uniform(0, 5))
        registry.regfast("undrain", "rooms", name)

    def restart(name):
        sidecars[name].stop()
        start(name)

    for name in "abc":
        start(name)
    router = group.router().await_ready()
    counts = collections.Counter()
    is_over = threading.Event()
    with ThreadPoolExecutor(len(KEYS)) as pool:
        writers = {key: pool.submit(write_until, is_over, router, key, soak.seed) for key in KEYS}
        deadline = time.monotonic() + soak.seconds
        changes = itertools.cycle([join, drain, restart])
        try:
            while time.monotonic() < deadline:
                change = next(changes)
                change(dice.choice("abc"))
                counts[change.__name__] += 1
        finally:
            is_over.set()
    time.sleep(LONGEST_HANDLER_S)
    for key, writer in writers.items():
        status, text = router.request("POST", f"/?room={key}&item=last&work=0")
        assert status == 200
        stored = text.split()
        counts.update(writer.result().values())
        counts["lost"] += sum(outcome == 200 and item not in stored for item, outcome in writer.result().items())
        counts["repeated"] += len(stored) - len(set(stored))
    print(mode, dict(counts))
    assert counts["lost"] == counts["repeated"] == 0
    assert counts[200] > soak.seconds and counts["gave up"] > 0
