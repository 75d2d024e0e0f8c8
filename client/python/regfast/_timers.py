# SPDX-License-Identifier: MIT
"""Fires the timers of a Map.

One thread sleeps until a timer is due, and then starts workers, which end when none is due any more. A worker whose
firing is slow is replaced, so that it delays no other key.
"""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ._failures import Failures, retry_delay
from ._gate import Gate, Permit
from ._store import Schedule, Store, Timer

FIRST_RETRY_S = 0.1
LONGEST_SLEEP_S = 60.0  # The timers notice a step of the wall clock within this time.
LOG_INTERVAL_S = 10.0
# Up to FIRINGS_MAX timers run at once. One that takes longer than SLOW_FIRING_S no longer counts.
FIRINGS_MAX = 16
SLOW_FIRING_S = 0.01
# This bound includes the slow firings, so that they cannot use up the threads that the handover needs.
WORKERS_MAX = 1000


def retry_schedule(due: float, retries: int) -> Schedule:
    return Schedule(time.time() + retry_delay(FIRST_RETRY_S, retries), due, retries + 1)


class AbandonedError(Exception):
    """The member no longer waits for this firing, so its result is discarded."""


class Timers:
    """Calls `fire` for each timer of a store whose time has come, while its key is admitted."""

    def __init__(self, store: Store, fire: Callable[[Gate, Timer], None]) -> None:
        self.failures = Failures(LOG_INTERVAL_S)
        self._store = store
        self._fire = fire
        self._has_gate_changed = False
        # Each worker is listed with the time at which its present firing began.
        self._workers: dict[threading.Thread, float] = {}
        self._permits: dict[threading.Thread, Permit] = {}
        self.is_stopped = False
        self._abandon_at = 0.0
        # These firings are within `on_due`. The worker and `_abandon` both try to remove one, and the first decides.
        self._abandonable: dict[Permit, Callable[[], None]] = {}

    def start(self, gate: Gate) -> None:
        threading.Thread(target=self._run, args=[gate], name="regfast.timers", daemon=True).start()

    def notify(self) -> None:
        """Call it when the served keys have changed, and when the member has left."""
        self._has_gate_changed = True
        self._store.wakeup.set()

    def stop(self, timeout: float) -> None:
        """Starts no further timer, and abandons those that still run after `timeout` seconds."""
        self._abandon_at = time.monotonic() + timeout
        self.is_stopped = True
        self._store.wakeup.set()

    @contextmanager
    def abandonable(self, release: Callable[[], None]) -> Iterator[None]:
        """Lets a worker's firing be abandoned during the block. Another thread then calls `release`, and the end of the
        block raises AbandonedError."""
        permit = self._permits[threading.current_thread()]
        self._abandonable[permit] = release
        if self.is_stopped:  # The others may have been abandoned already.
            self._store.wakeup.set()
        try:
            yield
        finally:
            unused_release = self._abandonable.pop(permit, None)
            if unused_release is None:
                raise AbandonedError

    def report_failure(self, key: bytes) -> None:
        self.failures.report(
            f"the map's `due` or `on_due` has failed for the key {key[:64]!r}, so the value stays, and is tried again"
        )

    def _run(self, gate: Gate) -> None:
        self._start_firings(gate)
        while not gate.has_left():
            delay = self._abandon_at - time.monotonic()
            if delay <= 0:
                self._abandon(gate)
            self._sleep(delay if delay > 0 else LONGEST_SLEEP_S)

    def _start_firings(self, gate: Gate) -> None:
        while not self.is_stopped and not gate.has_left():
            if self._has_gate_changed:
                self._unpark(gate)
            delay = self._store.next_fire_at() - time.time()
            if delay > 0:
                self._sleep(delay)
            elif self._has_room():
                self._start_worker(gate)
            else:
                time.sleep(SLOW_FIRING_S)

    def _sleep(self, seconds: float) -> None:
        self._store.wakeup.wait(min(seconds, LONGEST_SLEEP_S))
        self._store.wakeup.clear()

    def _abandon(self, gate: Gate) -> None:
        keys = []
        for permit in self._abandonable.copy():
            release = self._abandonable.pop(permit, None)
            if release is not None:
                release()
                gate.release(permit)
                keys.append(permit._key)
        if keys:
            self.failures.report_many(
                len(keys),
                f"the member is leaving, and has abandoned {len(keys)} calls of `on_due` after `handover_timeout`, such "
                f"as that for the key {keys[0][:64]!r}; they will fire again, so give `on_due` a shorter time limit",
            )

    def _unpark(self, gate: Gate) -> None:
        self._has_gate_changed = False
        for timer in self._store.parked_timers():
            if gate.serves(timer.key):
                self._store.reschedule(timer, timer.schedule)

    def _has_room(self) -> bool:
        now = time.monotonic()
        quick_count = sum(now - began_at < SLOW_FIRING_S for began_at in self._workers.copy().values())
        return quick_count < FIRINGS_MAX and len(self._workers) < WORKERS_MAX

    def _start_worker(self, gate: Gate) -> None:
        worker = threading.Thread(target=self._work, args=[gate], name="regfast.timer", daemon=True)
        self._workers[worker] = time.monotonic()
        try:
            worker.start()
        except RuntimeError:
            del self._workers[worker]
            self.failures.report("the map's timers wait, because no thread can be started; raise the process's limits")
            time.sleep(FIRST_RETRY_S)

    def _work(self, gate: Gate) -> None:
        worker = threading.current_thread()
        is_replaced = False
        try:
            while not is_replaced and not self.is_stopped:
                timer = self._store.pop_timer(time.time())
                if timer is None:
                    return
                self._workers[worker] = time.monotonic()
                self._admit_and_fire(gate, timer)
                is_replaced = time.monotonic() - self._workers[worker] >= SLOW_FIRING_S
        finally:
            del self._workers[worker]

    def _admit_and_fire(self, gate: Gate, timer: Timer) -> None:
        """Admits a timer like a request, so that its key cannot move before the result is stored."""
        permit = Permit(gate, timer.key, 0)
        # An attempt for a key that is not served would ask for that key to be sent first.
        if gate.serves(timer.key):
            gate.acquire(permit)
        if not permit._handle:
            self._park(gate, timer)
            return
        self._permits[threading.current_thread()] = permit
        try:
            self._fire(gate, timer)
        except AbandonedError:
            pass
        except BaseException:  # Even SystemExit would end only this thread, and the timer with it.
            if not gate.has_left():
                self._store.reschedule(timer, retry_schedule(timer.schedule.due, timer.schedule.retries))
                self.report_failure(timer.key)
        finally:
            del self._permits[threading.current_thread()]
            gate.release(permit)

    def _park(self, gate: Gate, timer: Timer) -> None:
        self._store.park(timer)
        if gate.serves(timer.key):  # The key's arrival may have been handled before the timer was parked.
            self.notify()
