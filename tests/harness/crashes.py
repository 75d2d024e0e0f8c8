# SPDX-License-Identifier: MIT
"""A crash in a large group of counters."""

import contextlib
import time

from .counters import assert_no_loss, status
from .process import until


def kill_and_await_listing(counters, victim):
    """Returns the last time at which the member was not listed as failed."""
    last_seen_running = time.monotonic()
    victim.kill()

    def has_failed():
        nonlocal last_seen_running
        now = time.monotonic()
        if counters.listing(victim)["state"] == "failed":
            return True
        last_seen_running = now
        return False

    until(has_failed, "the crash is listed")
    return last_seen_running


def crash_among_forty(new_group, language, rest_seconds, freezes_bystander=False):
    """Returns the seconds from the listing of the crash until all its keys are served, except by a frozen member."""
    # Members in Java and Python need much CPU time to start, so only five have that language.
    languages = [language] if language in ("go", "c") else [language, *["go"] * 7]
    counters = new_group(languages=languages, LIMIT=None)
    victim, *others = counters.start_under_load(40)
    keys = counters.keys_of(victim)
    assert keys
    time.sleep(rest_seconds)
    frozen = others[0] if freezes_bystander else None
    with frozen.paused() if frozen else contextlib.nullcontext():
        listed_at = kill_and_await_listing(counters, victim)
        for key in keys:
            if counters.owner(key) is not frozen:
                until(lambda key=key: status(counters.owner(key), "POST", f"/{key}") == 200, f"{key} is served")
        seconds = time.monotonic() - listed_at
    counters.await_rest(*others)
    assert_no_loss([request for request in counters.finish() if request.key not in keys])
    return seconds
