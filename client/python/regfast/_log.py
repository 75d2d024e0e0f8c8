# SPDX-License-Identifier: MIT
"""Passes the library's lines about the CA file and the token file to the logger "regfast": regfast_set_log(3)."""

import atexit
import logging
import threading
import time

from . import _library
from ._library import lib, text_of

REPETITION_S = 3.0  # A member and its clients report the same change within one interval of their checks.
EXIT_TIMEOUT_S = 1.0

_threads: set[int] = set()  # those that are in the callback
_last_line, _last_at = b"", 0.0


def _log(line: bytes) -> None:
    global _last_line, _last_at
    _threads.add(threading.get_ident())
    try:
        now = time.monotonic()
        if line != _last_line or now > _last_at + REPETITION_S:
            _last_line, _last_at = line, now
            logging.getLogger("regfast").warning("%s", text_of(line))
    finally:
        _threads.discard(threading.get_ident())


@atexit.register
def _end() -> None:
    """The library's threads must not be in an interpreter that is shutting down."""
    lib.regfast_set_log(_library.LogLine(0))
    deadline = time.monotonic() + EXIT_TIMEOUT_S
    while _threads and time.monotonic() < deadline:
        time.sleep(0.01)


_callback = _library.LogLine(_log)  # The library keeps only its address.
lib.regfast_set_log(_callback)
