# SPDX-License-Identifier: MIT
"""A group of the example cache, with its clients and its store, and ways to restart its members."""

import collections
import contextlib
import subprocess

from .process import until

GROUP = "cache"


class Counts(collections.namedtuple("Counts", "requests hits store_requests failed unowned")):
    def __sub__(self, other):
        return Counts(*(a - b for a, b in zip(self, other)))


class Caches:
    """Starts `count` caches, and waits until all own keys. `kinds`, "gossip" or "lease", are given out in turn."""

    def __init__(self, cluster, registries, count, kinds, keys, handover=True, seed=5, env=None):
        self.cluster, self.registries, self.handover, self.env = cluster, registries, handover, env
        self.kinds = {f"cache-{number + 1}": kinds[number % len(kinds)] for number in range(count)}
        self.names = list(self.kinds)
        self.processes, self.addrs = {}, {}
        self.counts = Counts(0, 0, 0, 0, 0)
        self._seeds = ",".join(registry.addr for registry in registries)
        self._load = cluster.start(
            cluster.build.dir / "tests/cache_load",
            self._seeds,
            keys,
            seed,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        )
        cluster.defer(self._load.popen.stdin.close)
        self._replies = cluster.enter(open(self._load.popen.stdout.fileno(), closefd=False, encoding="ascii"))
        self.store = self._replies.readline().strip()
        for name in self.names:
            self.start(name)
        self.await_settled()

    def request(self, count=0):
        """Sends requests for Zipf keys, or with 0 for each key once. Returns their Counts, and adds them to `counts`."""
        self._load.popen.stdin.write(b"%d\n" % count)
        reply = self._replies.readline()
        assert reply, self._load.log()
        before, self.counts = self.counts, Counts(*map(int, reply.split()))
        return self.counts - before

    def start(self, name, *options):
        flags = ["-l"] * (self.kinds[name] == "lease") + ["-n"] * (not self.handover) + list(options)
        self.processes[name] = self.cluster.start(
            self.cluster.build.dir / "examples/cache",
            *flags,
            self._seeds,
            name,
            self.cluster.ip,
            self.store,
            name=name,
            env=self.env,
        )
        self.addrs[name] = self.processes[name].wait_for(r"serves on (\S+)\n")[1]

    def _phase(self, member):
        if member is None or member["addr"] != self.addrs[member["id"]] or member["state"] in ("left", "failed"):
            return "away"
        if "next_weight" in member:
            return "receives" if member["next_weight"] else "hands over"
        return "owns" if member.get("in_ring") else "drains"

    def await_phase(self, name, phase):
        until(lambda: self._phase(self.registries[0].members(GROUP).get(name)) == phase, f"{name} {phase}")

    def await_settled(self):
        """Waits until, on all registries, each cache owns keys and announces nothing."""

        def is_settled(registry):
            members = registry.members(GROUP)
            return all(self._phase(members.get(name)) == "owns" for name in self.names)

        until(lambda: all(map(is_settled, self.registries)), "all caches own keys")
        assert all(process.running() for process in self.processes.values())

    # ---- Ways to restart `name`. `other` is a second cache. Each returns the caches that have ended. ----

    def stop(self, name, other=None):
        self.processes[name].stop()
        return [name]

    def stop_two(self, name, other):
        self.processes[other].terminate()
        self.processes[name].stop()
        assert self.processes[other].wait() == 0
        return [name, other]

    def start_during_stop(self, name, other):
        self.processes[other].stop()
        self.processes[name].terminate()
        self.start(other)
        assert self.processes[name].wait() == 0
        return [name]

    @contextlib.contextmanager
    def _held(self, name, other, phase):
        """A handover takes milliseconds. Pausing the other side keeps `name` in its phase."""
        if phase == "receives":
            self.processes[name].stop()
        with self.processes[other].paused():
            if phase == "receives":
                self.start(name)
            else:
                self.processes[name].terminate()
            self.await_phase(name, phase)
            yield

    def crash_while_handing_over(self, name, other):
        with self._held(name, other, "hands over"):
            self.processes[name].kill()
        return [name]

    def crash_of_receiver(self, name, other):
        with self._held(name, other, "hands over"):
            self.processes[other].kill()
        assert self.processes[name].wait() == 0
        return [name, other]

    def crash_while_draining(self, name, other):
        self.processes[name].terminate()
        until(lambda: self._phase(self.registries[0].members(GROUP)[name]) in ("drains", "away"), f"{name} drains")
        self.processes[name].kill()
        return [name]

    def crash_while_receiving(self, name, other):
        with self._held(name, other, "receives"):
            self.processes[name].kill()
        return [name]

    def crash_of_sender(self, name, other):
        with self._held(name, other, "receives"):
            self.processes[other].kill()
        self.await_phase(name, "owns")
        return [other]

    FAULTS = (
        crash_while_handing_over,
        crash_of_receiver,
        crash_while_draining,
        crash_while_receiving,
        crash_of_sender,
        stop_two,
        start_during_stop,
    )

    def restart(self, way, name, other=None, pause=lambda: None):
        """Restarts in one of the ways above. The group must get over the end of a cache before that comes back."""
        ended = way(self, name, other)
        for name in ended:
            self.await_phase(name, "away")
        pause()
        for name in ended:
            self.start(name)
        self.await_settled()
