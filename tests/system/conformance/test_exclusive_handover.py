# SPDX-License-Identifier: MIT
"""The rules of docs/reference/exclusive-handover.md, seen from another member. RF_COUNTER is the command of a member to test
instead of ours: see docs/internals/conformance.md."""

import concurrent.futures
import contextlib
import copy
import dataclasses
import hashlib
import http.client
import itertools
import json
import re
import time

import pytest
from harness import TOP, until
from harness.handover import ALL, GROUP, INFINITE, LONG_LIMIT, SECRET, Message, Peer, post, send
from scenarios import COUNTER_LIBRARIES

KEYS = [f"key-{number}" for number in range(40)]
# Of the ranges that "member" gives to "peer". Libraries that disagree by one position would leave it missing.
DIGESTS = {"v2": "dc42c0d6f8feabc3", "crc32": "ca0d0fe1ce8968ff"}


class Group:
    """The member under test, and the peer that the test plays. That peer answers only when the test says so."""

    def __init__(self, cluster, program, placement="v2", limit=LONG_LIMIT, **env):
        self.cluster, self.program, self.placement = cluster, program, placement
        self.env = {"HANDOVER_SECRET": SECRET, "LIMIT": limit} | env
        self.registry = cluster.registry("-allow-leases", "-placement", placement)
        self.addr = f"{cluster.ip}:{cluster.reserve_port()}"
        self.peer = Peer(cluster, self.registry)
        self.answered = 0

    def launch(self, name="member"):
        self.name = name
        self.member = self.cluster.start(*self.program, name, self.addr, self.registry.addr, name=name, env=self.env)
        until(self.listing, "the member is listed")

    def found(self):
        """Starts the member alone, and gives each key the count 1."""
        self.launch()
        self.await_status("0")
        assert [self.add(key) for key in KEYS] == [1] * len(KEYS)
        return self

    def give(self):
        """Has the peer join and take its keys. Returns their ranges, and the keys that have a count."""
        self.peer.register()
        transfer, offer = self.accept()
        self.answer(offer, offer.ranges, transfer=transfer.number)
        return offer.ranges, [key.decode() for key, _ in transfer.entries]

    def listing(self):
        return self.registry.members(GROUP).get(self.name, {})

    def await_status(self, status):
        until(lambda: self.listing()["meta"]["exclusive-handover"] == status, f"the member shows {status}")

    def add(self, key):
        """Returns the new count, or None if the request is refused."""
        response = post(self.addr, f"/{key}")
        if response.status == 421 and response.headers["Regfast-Misdirected"] == "1":
            return None
        assert response.status == 200
        return int(response.text.split()[1])

    def await_count(self, key):
        return until(lambda: self.add(key), f"the member serves {key}")

    def keys_of(self, name):
        return [key for key in KEYS if self.registry.get(f"/v1/match/{GROUP}/{key}")["id"] == name]

    def message(self, kind, number, ranges, *entries, **fields):
        return Message(
            kind,
            (self.peer.name, 1),
            (self.name, self.listing()["instance"]),
            number,
            ranges,
            [(key.encode(), b"%d" % count) for key, count in entries],
            **{"placement": self.placement, "addr": self.peer.addr, "nonce": 77} | fields,
        )

    def send(self, *arguments, **fields):
        return send(self.addr, self.message(*arguments, **fields).encode())

    def await_offer(self, condition=lambda offer: True):
        """Returns the latest offer, once that is unanswered and meets the condition."""

        def latest():
            offers = self.peer.of_kind("offer")
            return offers and offers[-1].number > self.answered and condition(offers[-1]) and offers[-1]

        return until(latest, "the member sends its offer")

    def answer(self, offer, taken=(), **fields):
        reply = self.send("answer", offer.number, taken, **{"echo": offer.nonce, "coverage": 300_000} | fields)
        if reply == "ok":
            self.answered = offer.number
        return reply

    def answer_until(self, condition):
        def answer_latest():
            self.answer(self.peer.of_kind("offer")[-1])
            return condition()

        until(answer_latest, "the answers have their effect")

    def ask(self, number, ranges=(), **fields):
        """Sends an offer, and returns its answer."""
        assert self.send("offer", number, ranges, **fields) == "ok"
        return until(
            lambda: [each for each in self.peer.of_kind("answer") if each.number == number], "the member answers"
        )[0]

    def accept(self):
        """Accepts an offer. Returns its transfer, and the offer that asks for the outcome."""
        self.answer(self.await_offer(lambda offer: offer.ranges and not offer.transfer), flags={"accepted"})
        offer = self.await_offer(lambda offer: "ended" in offer.flags)
        transfer = self.peer.of_kind("transfer")[-1]
        assert (transfer.number, transfer.echo) == (offer.transfer, 77)
        return transfer, offer

    def await_problem(self, cause):
        until(
            lambda: self.listing()["meta"].get("exclusive-problem", "").startswith(cause + ": "),
            f"the member reports {cause}",
        )

    def is_ready(self):
        with contextlib.closing(http.client.HTTPConnection(self.addr)) as connection:
            connection.request("GET", "/ready")
            return {200: True, 503: False}[connection.getresponse().status]

    def offer(self, ranges):
        """Repeats an offer until the member's watch agrees. Returns the answer, whose number is below 10 000."""
        numbers = itertools.count(2)

        def acceptance():
            answer = self.ask(next(numbers), ranges)
            return "accepted" in answer.flags and answer

        return until(acceptance, "the offer is accepted")


def labels(ranges, generation=1):
    return [(*each, generation, INFINITE, 1) for each in ranges]


@pytest.fixture
def group(cluster, program):
    return Group(cluster, program).found()


def test_the_codec_of_these_tests_gives_the_vectors():
    for vector in json.loads((TOP / "tests/vectors/handover/messages-2.json").read_text()):
        message = Message.decode(bytes.fromhex(vector["message"]), vector["secret"])
        assert (message.kind, message.number, message.receiver[0]) == (
            vector["kind"],
            vector["number"],
            vector["receiver_id"],
        )
        assert message.encode(vector["secret"]).hex() == vector["message"]


@pytest.mark.parametrize("placement", DIGESTS)
def test_keys_are_served_until_their_offer_is_accepted(cluster, program, placement):
    group = Group(cluster, program, placement).found()
    peer = group.peer
    peer.replies["offer"] = "retry"
    peer.register()
    offer = peer.await_message("offer", 2)
    assert offer.number > peer.messages[0].number
    assert (offer.sender, offer.receiver, offer.placement) == (
        ("member", group.listing()["instance"]),
        ("peer", 1),
        placement,
    )
    assert hashlib.sha256(repr(offer.ranges).encode()).hexdigest()[:16] == DIGESTS[placement]
    share = sum(last - first + 1 for first, last in offer.ranges) / 2**64
    until(
        lambda: 0 <= float(group.listing()["meta"]["exclusive-handover"]) - share < 0.0001, "the member shows its share"
    )
    moving = group.keys_of("peer")
    assert [group.add(key) for key in moving] == [2] * len(moving)

    peer.replies["offer"] = "ok"
    transfer, last_offer = group.accept()
    assert last_offer.ranges == offer.ranges
    assert sorted(transfer.entries) == sorted((key.encode(), b"2") for key in moving)
    assert [group.add(key) for key in KEYS] == [None if key in moving else 2 for key in KEYS]
    group.answer(last_offer, offer.ranges, transfer=transfer.number)
    group.await_status("0")


def test_a_transfer_without_an_outcome_is_never_taken_back(group):
    group.peer.replies["transfer"] = "retry"
    group.peer.register()
    transfer, offer = group.accept()
    key = transfer.entries[0][0].decode()

    # The peer has served the key meanwhile, and returns it before it reports the outcome.
    group.peer.register(weight=0)
    returned = {"labels": labels(offer.ranges), "echo": group.offer(offer.ranges).nonce}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(group.add, key)
        time.sleep(0.1)
        assert group.send("transfer", 10_000, (), (key, 7), **returned) == "ok"
        assert group.ask(10_001, offer.ranges, transfer=10_000, flags={"ended"}).ranges == []
        assert not waiting.done()
        group.answer(offer, offer.ranges, transfer=transfer.number)
        assert group.send("transfer", 10_002, (), (key, 7), **returned) == "ok"
        assert waiting.result() == 8


def test_only_a_complete_transfer_is_installed_and_only_its_own_keys(group):
    ranges, (key, other_key, *_) = group.give()
    own_key = group.keys_of("member")[0]
    assert "accepted" not in group.ask(1, ranges).flags  # The member's watch gives the keys to the peer.
    group.peer.register(weight=0)
    fields = {"labels": labels(ranges), "echo": group.offer(ranges).nonce}
    broken = group.message("transfer", 10_000, (), (key, 3), (other_key, 3), **fields).encode(frame_size=64)[:-1]
    assert send(group.addr, broken) == "retry"
    assert group.send("transfer", 10_001, (), (key, 10), (own_key, 10), **fields) == "ok"
    assert [group.add(key), group.add(other_key), group.add(own_key)] == [11, 1, 2]
    assert group.send("transfer", 10_001, (), (key, 10), **fields) == "gone"
    assert group.send("offer", 1, ranges) == "retry"
    assert group.add(key) == 12


def test_a_message_needs_the_secret_and_its_receiver(group):
    offer = group.message("offer", 1, ALL)
    assert [send(group.addr, offer.encode(secret)) for secret in ("", "another secret of enough bytes")] == [
        "denied"
    ] * 2
    for fields, reply in [
        ({"receiver": ("member", 1)}, "gone"),
        ({"placement": "crc32"}, "retry"),
        ({"group": "other"}, "invalid"),
        ({"number": 0}, "invalid"),
        ({"version": 1}, "invalid"),
        ({"version": 3}, "invalid"),
        ({"kind": "reserved"}, "invalid"),
        ({"kind": "transfer", "reserved": 1}, "invalid"),
        ({"ranges": [(0, 5), (6, 9)]}, "invalid"),
    ]:
        assert send(group.addr, dataclasses.replace(offer, **fields).encode()) == reply, fields
    assert send(group.addr, b"RFH3" + offer.encode()[4:]) == "invalid"
    assert [send(group.addr, data) for data in (offer.encode()[:-8], offer.encode())] == ["retry", "ok"]
    assert send(group.addr, group.message("transfer", 1, ALL).encode("another secret of enough bytes")) == "denied"
    # A member that has just started stops the keys that it is offered, until the offer is withdrawn.
    assert send(group.addr, group.message("offer", 2, ()).encode()) == "ok"
    assert group.add(KEYS[0]) == 2


@pytest.mark.extended
def test_only_a_clock_that_leaps_ahead_is_logged(group):
    """A delayed message proves no skew, and nor does one that is only a little ahead of the time that the member knows."""
    now = time.time()
    for number, seconds in enumerate([-3600, 4, 8, 12, 5500], start=1):
        assert group.send("offer", number, (), time=int((now + seconds) * 1e6)) == "ok"
    first_warning = group.member.wait_for(r".*clock is ahead.*\n")[0]
    assert "peer" in first_warning and re.search(r"(seconds=|by )5\d{3}\b", first_warning)


def test_the_keys_of_a_crashed_member_are_reset_at_once(group):
    _, (key, *_) = group.give()
    group.member.wait_for("keys have been handed over")
    group.peer.crash()
    assert group.await_count(key) == 1  # long before the limit


@pytest.mark.full
@pytest.mark.realtime
def test_keys_that_nobody_sends_are_reset_after_the_limit(cluster, program):
    group = Group(cluster, program, limit=None).found()
    _, (key, *_) = group.give()
    start = time.monotonic()
    group.peer.register(weight=0)
    group.await_offer(lambda offer: offer.asked)
    group.answer_until(lambda: "timeout" in group.member.log())
    assert group.await_count(key) == 1
    assert time.monotonic() - start >= 10


def test_the_keys_for_a_member_that_is_not_exclusive_keep_their_entries(group):
    group.peer.register(status=None)
    group.await_problem("not_exclusive")
    keys = group.keys_of("peer")
    assert keys and [group.add(key) for key in keys] == [None] * len(keys)
    group.peer.register(status=None, weight=0)
    assert [group.await_count(key) for key in keys] == [2] * len(keys)  # long before the limit
    group.member.wait_for("may lack writes")
    assert not group.peer.messages


def test_only_a_transfer_that_allows_large_values_may_have_one(group):
    def transfer(number, **fields):
        message = group.message("transfer", number, (), labels=labels([(0, 0)]), **fields)
        message.entries = [(b"outside the ranges", bytes((16 << 20) + 1))]
        return message.encode()

    nonce = group.ask(1, ALL).nonce
    assert send(group.addr, transfer(2, echo=nonce ^ 1, flags={"large"})) == "gone"
    assert send(group.addr, transfer(3, echo=nonce, flags={"large"})) == "ok"
    with contextlib.suppress(ConnectionError):  # The member may stop reading.
        assert send(group.addr, transfer(4, echo=nonce)) == "invalid"
    group.member.wait_for("malformed")


@pytest.mark.parametrize("status", ["0", None], ids=["exclusive", "plain"])
def test_a_member_with_another_placement_does_not_join(cluster, program, status):
    group = Group(cluster, program)
    group.peer.register(status, placement="crc32")
    member = cluster.start(*program, "member", group.addr, group.registry.addr, name="member", env=group.env)
    member.wait_for("has the placement crc32, but this exclusive member votes for v2.* a stop of the whole group")
    time.sleep(1)  # Beside a plain member, it passes its trial at once, and asks for its weight.
    assert list(group.registry.members(GROUP)) == ["peer"]


def test_the_keys_for_a_member_with_an_unknown_version_wait_at_their_holder(cluster, group):
    other = Peer(cluster, group.registry, "other", states_version=False)
    other.register()
    group.await_problem("version")
    assert "other states no version" in " ".join(group.registry.regfast("doctor", code=None).stdout.split())
    for kind in "offer", "transfer":
        message = Message(kind, ("other", 1), ("member", group.listing()["instance"]), 1, ALL, version=1)
        assert send(group.addr, message.encode()) == "invalid"
    other.crash()
    group.await_status("0")
    assert [group.add(key) for key in KEYS] == [2] * len(KEYS)
    assert not other.messages


@pytest.mark.extended
@pytest.mark.parametrize("program", COUNTER_LIBRARIES[:2], indirect=True)
def test_an_example_counts_the_whole_decoded_path(cluster, program):
    group = Group(cluster, program).found()
    assert [group.add(path) for path in ("%C3%A9a", "%c3%a9%61", "%C3%A9a?query")] == [1, 2, 3]
    post(group.addr, "/" + "k" * 64)
    assert group.add("k" * 63) == 1


def test_the_least_id_founds_a_group(cluster, program):
    group = Group(cluster, program)
    group.peer.register(status="joining", weight=0)
    group.launch("zed")
    time.sleep(3.5)
    assert (group.listing()["meta"], group.listing()["in_ring"]) == (
        {"exclusive-handover": "joining", "exclusive-version": "2"},
        False,
    )
    group.peer.register(weight=0)
    nonce = group.offer(ALL).nonce
    assert group.send("transfer", 10_000, (), (KEYS[0], 4), labels=labels(ALL), echo=nonce) == "ok"
    assert group.add(KEYS[0]) == 5


def test_a_member_leaves_only_when_its_transfers_are_answered(group):
    group.give()
    peer = group.peer
    peer.replies["offer"] = "retry"
    group.member.terminate()
    until(lambda: not group.listing()["in_ring"], "the member drains")
    time.sleep(2.5)  # beyond the drain delay
    assert group.member.running() and group.listing()["state"] == "draining"
    peer.replies["offer"] = "ok"
    transfer, offer = group.accept()
    group.answer(offer, offer.ranges, transfer=transfer.number)
    group.member.wait()
    assert group.listing()["state"] == "left"
    assert {key.decode() for transfer in peer.of_kind("transfer") for key, _ in transfer.entries} == set(KEYS)


def test_only_the_outcome_drops_keys(group):
    group.peer.register()
    offer, moving = group.await_offer(), group.keys_of("peer")
    for forged in {"echo": offer.nonce ^ 1}, {"addr": "elsewhere:1"}:
        assert group.answer(offer, flags={"accepted"}, **forged) == "gone"
    assert group.add(moving[0]) == 2 and not group.peer.of_kind("transfer")

    transfer, offer = group.accept()
    assert len(transfer.entries) == len(moving) and group.add(moving[0]) is None
    assert [
        (first == last, generation > 0)
        for first, last, generation, unused_since, _ in transfer.labels
        if unused_since == INFINITE
    ] == [(True, True)] * len(moving)
    group.answer(offer, transfer=transfer.number)  # nothing was taken, although the reply was ok
    assert group.await_count(moving[0]) == 3

    transfer, offer = group.accept()
    assert (moving[0].encode(), b"3") in transfer.entries
    group.answer(offer, offer.ranges, transfer=transfer.number)
    group.await_status("0")
    assert group.ask(1, asked=ALL).claimed == ALL  # it has only just given them away


def test_keys_in_doubt_after_a_crash_of_their_receiver_keep_their_entries(group):
    group.peer.register()
    transfer, _ = group.accept()
    group.peer.crash()
    assert group.await_count(transfer.entries[0][0].decode()) == 2
    group.member.wait_for("may lack writes")


def test_a_transfer_needs_the_nonce_and_begins_only_once(group):
    def transfer(number, count, **fields):
        return group.message(
            "transfer",
            number,
            (),
            ("unused", count),
            (KEYS[0], count),
            **{"labels": labels(ALL), "echo": nonce} | fields,
        )

    answer = group.ask(1, ALL)
    nonce = answer.nonce
    assert (answer.flags, answer.echo, answer.addr) == ({"accepted", "large"}, 77, group.addr)
    assert send(group.addr, transfer(2, 10, echo=nonce ^ 1).encode()) == "gone"
    answer = group.ask(3, ALL, transfer=2, flags={"ended"})
    assert (answer.transfer, answer.ranges, send(group.addr, transfer(2, 10).encode())) == (2, [], "gone")
    assert send(group.addr, transfer(4, 20).encode().replace(b"unused20", b"unused21")) == "denied"
    assert send(group.addr, transfer(5, 20).encode(frame_size=7)[:-1]) == "retry"
    assert (
        group.add(KEYS[1]) == 2 and "may lack writes" not in group.member.log()
    )  # its envelope may have been outdated
    assert [send(group.addr, transfer(6, 30).encode(frame_size=7)) for _ in range(2)] == ["ok", "gone"]
    group.member.wait_for("may lack writes")
    assert group.ask(7, ALL, transfer=6, flags={"ended"}).ranges == ALL
    assert [group.add("unused"), group.add(KEYS[0])] == [31, 2]  # the greater label wins


def test_a_newcomer_passes_its_trial_and_takes_each_key_separately(cluster, program):
    group = Group(cluster, program)
    group.peer.register()
    group.launch()
    offer = group.await_offer(lambda offer: "sample" in offer.flags)
    group.await_problem("unanswered")
    assert (group.listing()["health"], group.listing()["in_ring"], group.is_ready()) == ("unhealthy", False, False)
    assert group.send("sample", 1, ALL, (KEYS[0], 9), echo=offer.nonce) == "ok"
    until(lambda: group.listing()["in_ring"], "the member takes its weight")
    assert "accepted" in group.ask(2, ALL, flags={"fallback"}).flags and not group.is_ready()

    transfer = group.message("transfer", 3, (), (KEYS[1], 5), labels=labels(ALL), echo=offer.nonce)
    transfer.entries.insert(0, (None, 1000))
    assert send(group.addr, transfer.encode()) == "ok"
    assert group.ask(4, ALL, transfer=3, flags={"ended", "fallback"}).ranges == [(0, 999), (1001, INFINITE)]
    assert [group.add(KEYS[0]), group.add(KEYS[1])] == [1, 6]
    assert group.send("transfer", 5, (), labels=labels([(1000, 1000)]), echo=offer.nonce) == "ok"
    until(group.is_ready, "the member is ready")


def crash_a_third_member(group, cluster):
    """Returns its ranges and its keys, about which the member now asks the peer."""
    group.peer.register(status="empty", weight=0)
    with_victim = copy.copy(group)
    with_victim.peer = Peer(cluster, group.registry, "victim")
    ranges, keys = with_victim.give()
    with_victim.peer.crash()
    return ranges, keys


@pytest.mark.realtime
def test_a_question_is_repeated_late_in_its_window(group, cluster):
    def pauses():
        times = [offer.time / 1e6 for offer in group.peer.of_kind("offer") if offer.asked]
        return [later - earlier for earlier, later in zip(times, times[1:])]

    crash_a_third_member(group, cluster)
    until(lambda: any(1.4 < pause < 2 for pause in pauses()), "a question is repeated after one and a half intervals")


def test_the_keys_of_a_crashed_member_wait_while_another_claims_them(group, cluster):
    ranges, keys = crash_a_third_member(group, cluster)
    for fields in [{"claimed": ranges}, {"coverage": 0}] * 2:
        offer = group.await_offer(lambda offer: offer.asked)
        assert offer.asked == ranges and "crash" not in group.member.log()
        group.answer(offer, **fields)
    group.answer_until(lambda: "crash" in group.member.log())
    assert group.await_count(keys[0]) == 1


def test_a_joiner_gets_a_sample(group):
    peer = group.peer
    peer.register(status="joining", weight=0)
    group.ask(1, flags={"sample"})
    offer = group.await_offer()
    assert not peer.of_kind("sample")
    group.answer(offer)
    assert len(peer.await_message("sample").entries) == 16


def test_the_last_owner_leaves_its_keys_to_a_member_outside_the_ring(group):
    group.peer.register(status="empty", weight=0)
    group.member.terminate()
    transfer, offer = group.accept()
    assert offer.flags == {"leaving", "fallback", "ended"} and len(transfer.entries) == len(KEYS)
    group.answer(offer, ALL, transfer=transfer.number)
    assert group.member.wait() == 0
