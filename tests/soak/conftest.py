# SPDX-License-Identifier: MIT
"""What the soak tests share."""

import threading
import time

import pytest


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
