# SPDX-License-Identifier: MIT
"""Are the answers correct while services restart, crash, pause, leave, and are scaled down and up?

Once a second, each registry is asked for the owners of 10000 keys. Then:

- no key is at a service that has been gone for longer than its detection may take (detection_s);
- every service that has been registered for more than NEW_S has keys;
- EQUAL_S after the last change, all registries give the same answers.

A longer run: pytest tests/soak/test_answers.py -s -k correct --soak seconds=600,services=30
"""

import collections
import math
import random
import sched
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import until

pytestmark = [pytest.mark.full, pytest.mark.unsanitized]  # a sanitizer would stretch the times

KEYS = "".join(f"key-{number}\n" for number in range(10000))
REGISTRIES = 3
NEW_S = 2.0
EQUAL_S = 1.0
APART_S = 15.0  # failures that are closer to each other count as simultaneous
STARVED_S = 0.3  # a scheduling delay of this length...
STARVED_NEAR_S = 15.0  # ...makes faults inconclusive for this long


def detection_s(how, is_single, nodes):
    """How long keys may still go to a service that is gone."""
    if how == "left":
        return 2.0
    if how == "killed":  # its host refuses connections
        return 3.0 if is_single else 15.0
    return max(4.0, 4.0 * math.log10(nodes)) + 3.0 if is_single else 45.0  # paused, so silent


class Service:
    def __init__(self, soak, name):
        self.soak, self.name = soak, name
        self.process = None
        self.how = None  # it went; None while it has not
        self.gone_at = 0.0
        self.there_at = None  # when it registered; None while it is not registered

    def start(self):
        def await_join(process):
            until(lambda: process.output() or not process.running(), seconds=math.inf)
            if process.output() and process is self.process:
                self.there_at = time.monotonic()

        self.how = None  # a registry may list it a moment before it prints that it has joined
        seeds = ",".join(registry.gossip for registry in self.soak.registries)
        self.process = self.soak.cluster.service(seeds, "web", self.name, f"{self.name}:80")
        threading.Thread(target=await_join, args=(self.process,), daemon=True).start()

    def note_failure(self, how):
        self.there_at, self.how, self.gone_at = None, how, time.monotonic()
        self.soak.failures.append(self.gone_at)

    def kill(self):
        self.process.kill()
        self.note_failure("killed")

    def leave(self):
        def await_end(process):
            process.wait(None)
            if process is self.process and self.how == "left":
                self.gone_at = time.monotonic()

        self.there_at, self.how, self.gone_at = None, "left", math.inf  # it may have keys until it has ended
        self.process.send_signal(signal.SIGTERM)
        threading.Thread(target=await_end, args=(self.process,), daemon=True).start()

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        self.note_failure("paused")

    def resume(self):
        self.process.send_signal(signal.SIGCONT)
        self.how, self.there_at = None, time.monotonic() + 3.0  # it must learn that it was declared dead, and refute


class Soak:
    def __init__(self, cluster, delay, settings):
        self.cluster, self.delay, self.seconds = cluster, delay, settings.seconds
        self.random = random.Random(settings.seed)
        self.timers = sched.scheduler()
        self.failures = collections.deque(maxlen=1000)  # their times
        self.answers = {}  # the last one of each registry
        self.changed_at = 0.0  # of any answer
        self.faults, self.inconclusive = [], []
        self.counts = collections.Counter()
        self.slowest = collections.Counter()  # how long after its end a service still had keys
        self.registries = cluster.registries(REGISTRIES, "-workers", 1)
        self.services = [Service(self, f"s-{number}") for number in range(settings.services)]
        for service in self.services:
            service.start()
        until(lambda: len(self.registered()) == len(self.services), "all services are registered")
        time.sleep(NEW_S)

    def registered(self):
        return [service for service in self.services if service.there_at is not None]

    def disturb(self, service):
        name, action, seconds, remedy = self.random.choice(
            [
                ("restart", service.kill, 0, service.start),
                ("crash", service.kill, 8, service.start),
                ("pause", service.pause, 15, service.resume),
                ("leave", service.leave, 6, service.start),
            ]
        )
        self.counts[name] += 1
        action()
        self.timers.enter(seconds, 0, remedy)

    def scale_down(self):
        """By a third, as a script does that does not wait."""
        there = self.registered()
        action = self.random.choice([Service.kill, Service.leave])
        self.counts[f"scale-down by {action.__name__}"] += 1
        for service in self.random.sample(there, min(len(there), len(self.services) // 3)):
            action(service)
            self.timers.enter(20, 0, service.start)

    def fault(self, text):
        is_starved = self.delay(time.time() - STARVED_NEAR_S, time.time()) > STARVED_S
        (self.inconclusive if is_starved else self.faults).append(text)

    def check_service(self, registry, service, keys, asked_at):
        if service.how is not None and keys > 0 and service.gone_at < asked_at:
            is_single = sum(abs(when - service.gone_at) < APART_S for when in self.failures) < 2
            after_s = asked_at - service.gone_at
            kind = service.how + (" alone" if is_single else " with others")
            self.slowest[kind] = max(self.slowest[kind], round(after_s, 1))
            if after_s > detection_s(service.how, is_single, REGISTRIES + len(self.services)):
                self.fault(f"{registry.id} gives {keys} keys to {service.name}, {kind}, gone for {after_s:.1f} s")
        there_at = service.there_at
        if there_at is not None and keys == 0 and asked_at - there_at > NEW_S:
            self.fault(f"{registry.id} gives no key to {service.name}, registered for {asked_at - there_at:.1f} s")

    def check(self):
        """Returns whether all registries give the same answers."""

        def ask(registry):
            return time.monotonic(), registry.regfast("match", "web", "-", input=KEYS, code=None), time.monotonic()

        before = [(service, service.how, service.there_at) for service in self.services]
        with ThreadPoolExecutor(REGISTRIES) as pool:
            results = list(pool.map(ask, self.registries))
        for registry, (asked_at, result, answered_at) in zip(self.registries, results):
            if not result.stdout:
                self.fault(f"{registry.id} does not answer: {result.stderr}")
                return True
            if self.answers.get(registry) != result.stdout:
                self.answers[registry], self.changed_at = result.stdout, answered_at
            keys = collections.Counter(line.split("\t")[1] for line in result.stdout.splitlines())
            for service, how, there_at in before:
                if (service.how, service.there_at) == (how, there_at):  # else it changed during the request
                    self.check_service(registry, service, keys[service.name], asked_at)
        is_equal = len(set(self.answers.values())) == 1
        if not is_equal and min(asked_at for asked_at, _, _ in results) - self.changed_at > EQUAL_S:
            self.fault("registries differ, a second after the last change")
            return True
        return is_equal

    def run(self, hide_a_kill=False):
        begin = time.monotonic()
        disturb_at, scale_at = begin, begin + 25
        while (now := time.monotonic()) < begin + self.seconds:
            if now >= scale_at:
                self.scale_down()
                scale_at = now + 60
            elif now >= disturb_at and self.registered():
                self.disturb(self.random.choice(self.registered()))
                disturb_at = now + self.random.uniform(2, 6)
            self.timers.run(blocking=False)
            if hide_a_kill and now > begin + 5:
                self.random.choice(self.registered()).process.kill()
                hide_a_kill, disturb_at = False, math.inf  # another disturbance might hit the same service
            while not self.check():
                time.sleep(0.2)
            time.sleep(max(0.0, now + 1 - time.monotonic()))
        print(f"done: {dict(self.counts)}; seconds until the last key was gone: {dict(self.slowest)}")


def test_answers_are_correct(cluster, delay, settings):
    soak = Soak(cluster, delay, settings(seconds=60, services=30))
    soak.run()
    assert soak.faults == []
    assert soak.inconclusive == [], "the machine was overloaded: repeat the run"


def test_the_check_notices_a_hidden_kill(cluster, delay, settings):
    soak = Soak(cluster, delay, settings(seconds=15, services=30))
    soak.run(hide_a_kill=True)
    assert any("gives no key to" in fault for fault in soak.faults)
