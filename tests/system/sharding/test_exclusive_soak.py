# SPDX-License-Identifier: MIT
"""Random planned moves and bad canaries, during cuts between members and outages of the registries, lose no write.

No holder crashes, loses its lease, or is stopped or replaced while it is cut off. `--soak seconds=300,java=0 -s` runs for
five minutes without Java, and prints each step.
"""

import contextlib
import random
import time

import pytest
from harness import until
from harness.counters import GROUP, LANGUAGES, assert_no_loss, keys_with_losses

pytestmark = [pytest.mark.unsanitized, pytest.mark.long, pytest.mark.timeout(0)]

MIN_MEMBERS, MAX_MEMBERS = 4, 6
CANARIES = [
    {"HANDOVER_SECRET": "another secret, as long"},
    {"language": "go", "FORMAT": "#"},
    {"language": "go", "NO_ENDPOINT": 1},
    {"language": "go", "INSTALL_CRASH": "panic"},
]


class Soak:
    """A move is a generator. It begins the move, yields while a fault lasts, and then waits for the move's end."""

    def __init__(self, counters, seed):
        self.counters, self.random = counters, random.Random(seed)
        self.members = counters.start_under_load(MIN_MEMBERS)
        self.hosts = [member.host for member in self.members]
        self.hosts += [counters.cluster.host() for _ in range(MAX_MEMBERS + 1 - MIN_MEMBERS)]

    def launch(self, name=None, **options):
        host = self.random.choice(
            [host for host in self.hosts if all(member.host is not host for member in self.members)]
        )
        member = self.counters.launch(name or f"member-{len(self.counters.members)}", host=host, **options)
        until(
            lambda: self.counters.listing(member).get("state") not in (None, "left", "failed"),
            f"{member.name} is listed",
        )
        return member

    def operate(self, command, member, *arguments):
        self.counters.registries[0].regfast(command, GROUP, member.id, *arguments)

    def join(self, _):
        self.members.append(self.launch())
        yield

    def leave(self, member):
        member.terminate()
        yield
        member.wait()  # during an outage it cannot deregister, so its exit code says nothing about the keys
        self.members.remove(member)

    def restart(self, member):
        yield from self.leave(member)
        self.members.append(self.launch(member.id))

    def replace(self, member):
        self.members.append(self.launch(member.id))
        yield from self.leave(member)

    def drain(self, member):
        self.operate("drain", member)
        yield
        self.operate("undrain", member)

    def reweigh(self, member):
        self.operate("weight", member, self.random.randint(500, 2000))
        yield

    def canary(self, _):
        canary = self.launch(**self.random.choice(CANARIES))
        yield
        canary.terminate()
        canary.wait()

    def cut(self, member):
        """Cuts a member off from the other members, in one direction or in both."""
        outgoing, incoming = {(member.host, host) for host in self.hosts}, {(host, member.host) for host in self.hosts}
        links = self.random.choice([outgoing, incoming, outgoing | incoming])
        return self.counters.cluster.cut(lambda *link: link in links, self.random.choice(["drop", "reject"]))

    def step(self):
        moves = [self.restart, self.replace, self.drain, self.reweigh, self.canary]
        if len(self.members) < MAX_MEMBERS:
            moves.append(self.join)
        if len(self.members) > MIN_MEMBERS:
            moves.append(self.leave)
        move, (member, other) = self.random.choice(moves), self.random.sample(self.members, 2)
        (fault,) = self.random.choices(["none", "cut", "outage"], [5, 4, 1])
        seconds = self.random.uniform(0, 2 if fault == "none" and move != self.canary else 25)
        needs_registry = move not in (self.leave, self.restart)
        is_fault_first = self.random.random() < 0.5 and not (fault == "outage" and needs_registry)
        cut_off = self.random.choice([member, other]) if move in (self.drain, self.reweigh) else other
        print(
            time.strftime("%X"),
            f"move={move.__name__} member={member.name} {fault=} {is_fault_first=} {seconds=:.0f}",
            f"cut_off={cut_off.name}" if fault == "cut" else "",
        )

        faults = {"none": contextlib.nullcontext, "cut": lambda: self.cut(cut_off), "outage": self.counters.outage}
        phases = move(member)
        if not is_fault_first:
            next(phases)
        with faults[fault]():
            if is_fault_first:
                next(phases)
            time.sleep(seconds)
        next(phases, None)
        assert all(holder.running() for holder in self.members), "a holder has crashed"
        self.counters.await_rest(*self.members)


def test_random_moves_and_faults(new_group, settings):
    options = settings(seconds=1200, **dict.fromkeys(LANGUAGES, 1))
    languages = [language for language in LANGUAGES if getattr(options, language)]
    counters = new_group(registries=3, has_hosts=True, languages=languages, LIMIT=None, TIMEOUT="15s")
    soak, steps = Soak(counters, options.seed), 0
    end = time.monotonic() + options.seconds
    while time.monotonic() < end:
        soak.step()
        steps += 1
        assert not keys_with_losses(counters.requests(counters.clients[0]))
    requests = counters.finish()
    print(
        f"result: {steps} steps, {len(requests)} requests, {sum(request.member == 'error' for request in requests)} failed"
    )
    assert_no_loss(requests)
