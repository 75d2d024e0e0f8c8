# SPDX-License-Identifier: MIT
"""Counts and logs the failures of the application's tasks and timers, and spaces their retries."""

import logging
import math
import threading
import time

LONGEST_RETRY_S = 60.0


def retry_delay(first_delay: float, retries: int) -> float:
    """Doubles the first delay for each retry."""
    return min(first_delay * (1 << min(retries, 16)), LONGEST_RETRY_S)


class Failures:
    """Counts all exceptions, and logs at most one in `log_interval` seconds. Any thread may use it."""

    def __init__(self, log_interval: float = 0) -> None:
        self.count = 0
        self._lock = threading.Lock()
        self._log_interval = log_interval
        self._next_log_at = -math.inf

    def report_many(self, count: int, message: str) -> None:
        """Counts failures that have no exception, and always logs their message."""
        with self._lock:
            self.count += count
        logging.getLogger("regfast").warning("%s", message)

    def report(self, message: str) -> None:
        """Call it while the exception is being handled."""
        with self._lock:
            self.count += 1
            now = time.monotonic()
            if now < self._next_log_at:
                return
            self._next_log_at = now + self._log_interval
        logging.getLogger("regfast").exception("%s", message)
