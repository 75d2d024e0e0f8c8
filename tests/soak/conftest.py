# SPDX-License-Identifier: MIT
"""What the soak tests share."""
import random
import threading
import time
import types

import pytest


@pytest.fixture
def settings(pytestconfig):
    """settings(NAME=DEFAULT, ...): whole numbers that `--soak NAME=VALUE,...` overrides. There is always a `seed`."""
    def merge(**defaults):
        values = {"seed": random.randrange(1 << 32), **defaults}
        for pair in filter(None, pytestconfig.getoption("--soak").split(",")):
            name, _, value = pair.partition("=")
            assert name in values and value.isdecimal(), f"--soak {pair}: expected NAME=NUMBER, with a name of {list(values)}"
            values[name] = int(value)
        print(values)
        return types.SimpleNamespace(**values)
    return merge


@pytest.fixture
def delay():
    """delay(since, until): the longest time in seconds that this process waited for a CPU between two time.time().

    The programs under test waited as long, so a fault close to a long delay proves nothing.
    """
    delays, ended = [], threading.Event()

    def measure():
        before = time.monotonic()
        while not ended.wait(0.05):
            now = time.monotonic()
            if now - before > 0.15:
                delays.append((time.time(), now - before - 0.05))
            before = now

    thread = threading.Thread(target=measure)
    thread.start()
    yield lambda since, until: max((late for when, late in delays if since <= when <= until), default=0)
    ended.set()
    thread.join()
