# SPDX-License-Identifier: MIT
"""The Python package in the conformance suite: see docs/internals/conformance.md."""

import errno
import os
import sys
import threading
import time

import regfast

SAMPLE = [bytes([number]) for number in range(100)]
ERRORS = {
    regfast.NotFoundError: "not_found",
    regfast.UnavailableError: "unavailable",
    regfast.DeniedError: "denied",
    regfast.UnauthenticatedError: "unauthenticated",
    regfast.TLSError: "tls",
}
DISCOVER = "RF_NO_DISCOVERY" not in os.environ


def describe(owners):
    return [owners[0].fencing_token or 0, *(f"{owner.id}={owner.addr}" for owner in owners)]


def send(transfer):
    sys.stderr.write(" ".join(["transfer", transfer.id, *(key.hex() for key in SAMPLE if key in transfer)]) + "\n")


class Driver:
    """Each method is a command, and returns the words of its reply or None."""

    def __init__(self, registries, group):
        self.registries, self.group = registries, group
        self.client = regfast.Client(
            registries,
            in_order="RF_RANDOM_ORDER" not in os.environ,
            discover=DISCOVER,
            max_copy_memory=int(os.environ.get("RF_MAX_COPY_MEMORY", 0)) or None,
            heartbeat=int(os.environ.get("RF_HEARTBEAT_MS", 500)) / 1000,
        )
        self.gaps_count = 0
        self.load_options, self.traffic = {}, None

    def remote(self, count, key):
        key = bytes.fromhex(key)
        owners = (
            [self.client.match(self.group, key)] if count == "1" else self.client.owners(self.group, key, int(count))
        )
        return [self.client.last_cluster_state, *describe(owners)]

    def watch(self):
        self.copy = self.client.watch(self.group)
        self.copy.wait(timeout=600)

    def local(self, count, key):
        key = bytes.fromhex(key)
        return describe([self.copy.match(key)] if count == "1" else self.copy.owners(key, int(count)))

    def _at(self, place, method, *arguments, **options):
        if place == "local":
            return getattr(self.copy, method)(*arguments, **options)
        return getattr(self.client, method)(self.group, *arguments, **options)

    def choose(self, place, cost, zone, key):
        choice = self._at(
            place, "match_with", bytes.fromhex(key), zone=zone, spread=cost != "0", cost=int(cost) or None
        )
        return [0, f"{choice.id}={choice.addr}", "owner" if choice.is_owner else "copy", choice.zone]

    def across(self, place, count, key):
        return describe(self._at(place, "owners", bytes.fromhex(key), int(count), across_zones=True))

    def status(self):
        status = self.copy.status
        if status.is_refused:
            self.copy.wait(status.updates, timeout=0)  # raises the refusal
        return ["current" if status.state is regfast.WatchState.LIVE else status.state]

    def owns(self, member, key):
        ownership = self.copy.ownership(member, bytes.fromhex(key))
        return ["mine" if ownership.is_mine else "other", "current" if ownership.is_current else "unsure"]

    def track(self, member):
        self.tracker = self.copy.track(member)

    def moves(self):
        moves = self.tracker.wait(0)
        self.gaps_count += bool(moves and moves.was_stale)
        return moves and [
            sign + key.hex()
            for sign, find in (("-", moves.lost_to), ("+", moves.gained_from))
            for key in SAMPLE
            if find(key)
        ]

    def gaps(self):
        return [self.gaps_count]

    def register(self, member, addr, ttl, limit, slow_start):
        handover = {"handover": send, "handover_timeout": int(limit)} if limit != "0" else {}
        self.id = member
        self.registration = regfast.register(
            self.group,
            id=member,
            addr=addr,
            registries=self.registries,
            lease=True,
            ttl=int(ttl),
            drain=0.1,
            slow_start=int(slow_start),
            meta={"zone": "home"},
            discover=DISCOVER,
            **handover,
            **self.load_options,
        )

    def rebalance(self, interval_ms, hold_ms):
        self.load_options = {
            "load_interval": int(interval_ms) / 1000,
            "rebalance": hold_ms != "0",
            "rebalance_hold": int(hold_ms) / 1000 or None,
        }

    def serve(self, rate, *keys):
        self.traffic = traffic = [bytes.fromhex(key) for key in keys]

        def run():
            start, count = time.monotonic(), 0
            while self.traffic is traffic:
                while count < (time.monotonic() - start) * int(rate):
                    count += 1
                    for key in traffic:
                        if self.copy.ownership(self.id, key).is_mine:
                            self.registration.served(key)
                time.sleep(0.005)

        threading.Thread(target=run).start()

    def state(self):
        return [self.registration.state]

    def weight(self, weight):
        self.registration.set_weight(int(weight))

    def healthy(self, flag):
        self.registration.set_healthy(flag == "1")

    def received(self, member):
        self.registration.handover_received(member)

    def leave(self):
        self.registration.leave()


driver = Driver(*sys.argv[1:])
for line in sys.stdin:
    name, *arguments = line.removesuffix("\n").split(" ")
    try:
        reply = getattr(driver, name)(*arguments) or []
    except regfast.Error as error:
        reply = ["error", "invalid" if error.code == -errno.EINVAL else ERRORS.get(type(error), error)]
    print(*reply, flush=True)
driver.traffic = None
