# SPDX-License-Identifier: MIT
"""The rules of docs/reference/exclusive-handover.md, seen from another member. RF_COUNTER is the command of a member to test
instead of ours: see docs/internals/conformance.md."""

import concurrent.futures
import contextlib
import dataclasses
import hashlib
import http.client
import json
import os
import shlex
import sys
import time

import pytest
from harness import TOP, until
from harness.go import MODULE, go
from harness.handover import ALL, GROUP, INFINITE, LONG_LIMIT, SECRET, Message, Peer, post, send
from harness.java import counters_program

KEYS = [f"key-{number}" for number in range(40)]
LIBRARIES = [
    pytest.param("c", marks=pytest.mark.threads),
    pytest.param("python", marks=[pytest.mark.unsanitized, pytest.mark.extended]),
    pytest.param("go", marks=pytest.mark.unsanitized),
    pytest.param("java", marks=pytest.mark.unsanitized),
]
# Of the ranges that "member" gives to "peer". Libraries that disagree by one position would leave it missing.
DIGESTS = {"v2": "dc42c0d6f8feabc3", "crc32": "4a8c6018a7ddadc4"}


@pytest.fixture(
    scope="module", params=["other"] if "RF_COUNTER" in os.environ or "RF_DRIVER" in os.environ else LIBRARIES
)
def program(request, build, tmp_path_factory):
    if request.param == "other":
        assert "RF_COUNTER" in os.environ, "set RF_COUNTER too, or leave these tests out with -k 'not exclusive'"
        return shlex.split(os.environ["RF_COUNTER"])
    if request.param == "python":
        request.getfixturevalue("regfast")
        return [sys.executable, TOP / "client/examples/counter.py"]
    if request.param == "java":
        return counters_program()
    if request.param == "go":
        path = tmp_path_factory.mktemp("go") / "counters"
        go("build", "-o", path, "./internal/testprog/counters", cwd=MODULE / "regfastgrpc")
        return [path]
    return [build.dir / "examples/counter"]


class Group:
    """The member under test, and the peer of version 1 that the test plays."""

    def __init__(self, cluster, program, placement="v2", limit=LONG_LIMIT, **env):
        self.cluster, self.program, self.placement = cluster, program, placement
        self.env = {"HANDOVER_SECRET": SECRET, "LIMIT": limit} | env
        self.registry = cluster.registry("-allow-leases", "-placement", placement)
        self.addr = f"{cluster.ip}:{cluster.reserve_port(cluster.ip)}"
        self.peer = Peer(cluster, self.registry)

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
        """Has the peer join. Returns the transfer, and one of its keys."""
        self.peer.register()
        transfer = self.peer.await_message("transfer")
        return transfer, transfer.entries[0][0].decode()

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
            ("peer", 1),
            (self.name, self.listing()["instance"]),
            number,
            ranges,
            [(key.encode(), b"%d" % count) for key, count in entries],
            **{"placement": self.placement} | fields,
        )

    def send(self, *arguments, **fields):
        return send(self.addr, self.message(*arguments, **fields).encode())

    def offer(self, number, ranges):
        """Repeats an offer until the member's watch agrees."""
        until(lambda: self.send("offer", number, ranges) == "ok", "the offer is accepted")

    def transfer(self, *arguments, **fields):
        """Repeats a transfer as a sender does: it gets `retry` while old entries of its keys wait to be dropped."""

        def final_reply():
            reply = self.send("transfer", *arguments, **fields)
            return reply != "retry" and reply

        assert until(final_reply, "the transfer is answered") == "ok"


@pytest.fixture
def group(cluster, program):
    return Group(cluster, program).found()


@pytest.mark.parametrize("name", ["messages.json", "messages-2.json"])
def test_the_codec_of_these_tests_gives_the_vectors(name):
    for vector in json.loads((TOP / "tests/vectors/handover" / name).read_text()):
        message = Message.decode(bytes.fromhex(vector["message"]), vector["secret"])
        assert (message.kind, message.number, message.receiver[0]) == (
            vector["kind"],
            vector["number"],
            vector["receiver_id"],
        )
        assert message.encode(vector["secret"]).hex() == vector["message"]


# ---- with a member of version 1 ----


@pytest.mark.parametrize("placement", DIGESTS)
def test_keys_are_served_until_their_offer_is_accepted(cluster, program, placement):
    group = Group(cluster, program, placement).found()
    peer = group.peer
    peer.replies["offer"] = "retry"
    peer.register()
    offer = peer.await_message("offer", 2)
    assert offer.number > peer.messages[0].number and offer.suffix == b"\2"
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
    transfer = peer.await_message("transfer")
    assert (transfer.number, transfer.ranges) == (peer.of_kind("offer")[-1].number, offer.ranges)
    assert sorted(transfer.entries) == sorted((key.encode(), b"2") for key in moving)
    assert [group.add(key) for key in KEYS] == [None if key in moving else 2 for key in KEYS]
    group.await_status("0")


def test_an_unanswered_transfer_is_repeated_and_never_taken_back(group):
    group.peer.replies["transfer"] = "retry"
    transfer, key = group.give()
    repeated = group.peer.await_message("transfer", 2)
    assert (repeated.number, sorted(repeated.entries)) == (transfer.number, sorted(transfer.entries))

    # The peer has served the key meanwhile, and returns it before it answers.
    group.peer.register(weight=0)
    group.offer(1, transfer.ranges)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(group.add, key)
        time.sleep(0.1)
        assert group.send("transfer", 1, transfer.ranges, (key, 7)) == "retry" and not waiting.done()
        group.peer.replies["transfer"] = "ok"
        group.transfer(1, transfer.ranges, (key, 7))
        assert waiting.result() == 8


def test_a_transfer_is_installed_once_and_whole(group):
    transfer, key = group.give()
    other_key, own_key = transfer.entries[1][0].decode(), group.keys_of("member")[0]
    assert group.send("offer", 1, transfer.ranges) == "retry"  # its watch gives them to the peer
    group.peer.register(weight=0)
    group.offer(5, transfer.ranges)
    assert [group.send("transfer", number, transfer.ranges) for number in (4, 6)] == ["gone", "gone"]
    assert (
        send(group.addr, group.message("transfer", 5, transfer.ranges, (key, 3), (other_key, 3)).encode()[:-8])
        == "retry"
    )
    group.transfer(5, transfer.ranges, (key, 10), (own_key, 10))
    assert [group.add(key), group.add(other_key), group.add(own_key)] == [11, 1, 2]
    assert group.send("transfer", 5, transfer.ranges, (key, 10)) == "ok"
    assert group.send("offer", 5, transfer.ranges) == "retry"
    assert group.add(key) == 12


def test_of_two_holders_the_one_that_has_used_a_key_keeps_it(group):
    group.offer(1, ALL)
    group.transfer(1, ALL, (KEYS[0], 50), ("unused", 50))
    assert [group.add(key) for key in (KEYS[0], KEYS[1], "unused")] == [2, 2, 51]
    group.member.wait_for("may lack writes")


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
        ({"suffix": b"\2"}, "invalid"),
        ({"ranges": [(0, 5), (6, 9)]}, "invalid"),
    ]:
        assert send(group.addr, dataclasses.replace(offer, **fields).encode()) == reply, fields
    assert [send(group.addr, data) for data in (offer.encode()[:-8], offer.encode())] == ["retry", "ok"]
    assert send(group.addr, group.message("transfer", 1, ALL).encode("another secret of enough bytes")) == "denied"
    assert group.add(KEYS[0]) == 2


def test_the_keys_of_a_crashed_member_are_reset_at_once(group):
    _, key = group.give()
    group.member.wait_for("keys have been handed over")
    group.peer.crash()
    assert group.await_count(key) == 1  # long before the limit


@pytest.mark.full
@pytest.mark.realtime
def test_keys_that_nobody_sends_are_reset_after_the_limit(cluster, program):
    group = Group(cluster, program, limit=None).found()
    _, key = group.give()
    start = time.monotonic()
    group.peer.register(weight=0)
    assert group.await_count(key) == 1
    assert time.monotonic() - start >= 10


def test_a_member_that_is_not_exclusive_gets_and_sends_nothing(group):
    group.peer.register(status=None)
    key = group.keys_of("peer")[0]
    until(lambda: group.add(key) is None, "the key is refused")
    group.peer.register(status=None, weight=0)
    assert group.await_count(key) == 1  # long before the limit
    assert not group.peer.messages


@pytest.mark.realtime  # nothing shows when the member has dropped its keys
@pytest.mark.parametrize("bitmap, count", [(b"\0" * 8192, 6), (b"\xff" * 8192, 1)], ids=["unchanged", "deleted"])
def test_a_transfer_builds_on_an_intact_copy(group, bitmap, count):
    transfer, key = group.give()
    until(lambda: group.listing()["meta"]["exclusive-handover"] == "0" and group.add(key) is None)
    time.sleep(2)  # the member reads the reply, and drops the keys
    assert group.send("copy", 2, transfer.ranges, (key, 5)) == "ok"
    assert group.add(key) is None
    group.peer.register(weight=0)
    group.offer(3, transfer.ranges)
    assert group.send("transfer", 3, transfer.ranges, copy=1, bitmap=bitmap) == "retry"
    assert group.send("transfer", 3, transfer.ranges, copy=2, bitmap=bitmap) == "ok"
    assert group.add(key) == count


@pytest.mark.extended
@pytest.mark.parametrize("program", LIBRARIES[:2], indirect=True)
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
    group.offer(1, ALL)
    assert group.send("transfer", 1, ALL, (KEYS[0], 4)) == "ok"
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
    group.member.wait()
    assert group.listing()["state"] == "left"
    assert {key.decode() for transfer in peer.of_kind("transfer") for key, _ in transfer.entries} == set(KEYS)


# ---- with a member of version 2 ----


class NewGroup(Group):
    """Its peer answers only when the test says so."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.peer.version, self.answered = 2, 0

    def message(self, *arguments, **fields):
        return super().message(*arguments, **{"version": 2, "addr": self.peer.addr, "nonce": 77} | fields)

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
        self.answer(self.await_offer(lambda offer: offer.ranges), flags={"accepted"})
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


@pytest.fixture
def new(cluster, program):
    return NewGroup(cluster, program).found()


def labels(ranges, born=1):
    return [(*each, born, INFINITE, 1) for each in ranges]


def test_only_the_outcome_drops_keys(new):
    new.peer.register()
    offer, moving = new.await_offer(), new.keys_of("peer")
    for forged in {"echo": offer.nonce ^ 1}, {"addr": "elsewhere:1"}:
        assert new.answer(offer, flags={"accepted"}, **forged) == "gone"
    assert new.add(moving[0]) == 2 and not new.peer.of_kind("transfer")

    transfer, offer = new.accept()
    assert len(transfer.entries) == len(moving) and new.add(moving[0]) is None
    assert [(first == last, born > 0) for first, last, born, cut, _ in transfer.labels if cut == INFINITE] == [
        (True, True)
    ] * len(moving)
    new.answer(offer, transfer=transfer.number)  # nothing was taken, although the reply was ok
    assert new.await_count(moving[0]) == 3

    transfer, offer = new.accept()
    assert (moving[0].encode(), b"3") in transfer.entries
    new.answer(offer, offer.ranges, transfer=transfer.number)
    new.await_status("0")
    assert new.ask(1, asked=ALL).claimed == ALL  # it has only just given them away


def test_the_spares_of_a_crashed_receiver_keep_their_entries(new):
    new.peer.register()
    transfer, _ = new.accept()
    new.peer.crash()
    assert new.await_count(transfer.entries[0][0].decode()) == 2
    new.member.wait_for("may lack writes")


def test_a_transfer_needs_the_nonce_and_begins_only_once(new):
    def transfer(number, count, **fields):
        return new.message(
            "transfer",
            number,
            (),
            ("unused", count),
            (KEYS[0], count),
            **{"labels": labels(ALL), "echo": nonce} | fields,
        )

    answer = new.ask(1, ALL)
    nonce = answer.nonce
    assert (answer.flags, answer.echo, answer.addr) == ({"accepted"}, 77, new.addr)
    assert send(new.addr, transfer(2, 10, echo=nonce ^ 1).encode()) == "gone"
    answer = new.ask(3, ALL, transfer=2, flags={"ended"})
    assert (answer.transfer, answer.ranges, send(new.addr, transfer(2, 10).encode())) == (2, [], "gone")
    assert send(new.addr, transfer(4, 20).encode().replace(b"unused20", b"unused21")) == "denied"
    assert send(new.addr, transfer(5, 20).encode(frame_size=7)[:-1]) == "retry"
    assert new.add(KEYS[1]) == 2 and "may lack writes" not in new.member.log()  # its ticket may have been outdated
    assert [send(new.addr, transfer(6, 30).encode(frame_size=7)) for _ in range(2)] == ["ok", "gone"]
    new.member.wait_for("may lack writes")
    assert new.ask(7, ALL, transfer=6, flags={"ended"}).ranges == ALL
    assert [new.add("unused"), new.add(KEYS[0])] == [31, 2]  # the greater label wins
    assert new.send("offer", 8, ALL, version=1) == "invalid"


def test_a_newcomer_passes_its_trial_and_takes_each_key_separately(cluster, program):
    new = NewGroup(cluster, program, REFUSE_VERSION_1=1)
    new.peer.register()
    new.launch()
    offer = new.await_offer(lambda offer: "sample" in offer.flags)
    new.await_problem("unanswered")
    assert (new.listing()["health"], new.listing()["in_ring"], new.is_ready()) == ("unhealthy", False, False)
    assert (
        send(new.addr, dataclasses.replace(new.message("offer", 1, ALL, version=1), sender=("old", 1)).encode())
        == "invalid"
    )
    assert new.send("sample", 1, ALL, (KEYS[0], 9), echo=offer.nonce) == "ok"
    until(lambda: new.listing()["in_ring"], "the member takes its weight")
    assert "accepted" in new.ask(2, ALL, flags={"heir"}).flags and not new.is_ready()

    transfer = new.message("transfer", 3, (), (KEYS[1], 5), labels=labels(ALL), echo=offer.nonce)
    transfer.entries.insert(0, (None, 1000))
    assert send(new.addr, transfer.encode()) == "ok"
    assert new.ask(4, ALL, transfer=3, flags={"ended", "heir"}).ranges == [(0, 999), (1001, INFINITE)]
    assert [new.add(KEYS[0]), new.add(KEYS[1])] == [1, 6]
    assert new.send("transfer", 5, (), labels=labels([(1000, 1000)]), echo=offer.nonce) == "ok"
    until(new.is_ready, "the member is ready")


def crash_a_third_member(new, cluster):
    """Returns the transfer with its keys, about which the member now asks the peer."""
    new.peer.register(status="empty", weight=0)
    victim = Peer(cluster, new.registry, "victim")
    victim.register()
    transfer = victim.await_message("transfer")
    new.member.wait_for("keys have been handed over")
    victim.crash()
    return transfer


@pytest.mark.realtime
def test_a_question_is_repeated_late_in_its_window(new, cluster):
    def pauses():
        times = [offer.time / 1e6 for offer in new.peer.of_kind("offer") if offer.asked]
        return [later - earlier for earlier, later in zip(times, times[1:])]

    crash_a_third_member(new, cluster)
    until(lambda: any(1.4 < pause < 2 for pause in pauses()), "a question is repeated after one and a half intervals")


def test_the_keys_of_a_crashed_member_wait_while_another_claims_them(new, cluster):
    transfer = crash_a_third_member(new, cluster)
    for fields in [{"claimed": transfer.ranges}, {"coverage": 0}] * 2:
        offer = new.await_offer(lambda offer: offer.asked)
        assert offer.asked == transfer.ranges and "crash" not in new.member.log()
        new.answer(offer, **fields)
    new.answer_until(lambda: "crash" in new.member.log())
    assert new.await_count(transfer.entries[0][0].decode()) == 1


def test_a_joiner_gets_a_sample_and_a_first_copy(new):
    peer = new.peer
    peer.register(status="joining", weight=0)
    new.ask(1, flags={"sample"})
    offer = new.await_offer()
    assert not peer.of_kind("sample")
    new.answer(offer)
    assert len(peer.await_message("sample").entries) == 16

    peer.register(status="joining", weight=0, next_weight=1000)
    new.answer_until(lambda: peer.of_kind("copy"))
    copy = peer.await_message("copy")
    key = copy.entries[0][0]
    assert new.add(key.decode()) == 2
    time.sleep(0.5)  # the member reads the reply
    peer.register()
    partial, offer = new.accept()
    new.answer(offer, transfer=partial.number)
    complete, _ = new.accept()
    assert sorted(copy.entries) == sorted((each.encode(), b"1") for each in new.keys_of("peer"))
    assert (partial.copy, offer.ranges, partial.entries) == (copy.number, copy.ranges, [(key, b"2")])
    assert sum(byte.bit_count() for byte in partial.bitmap) >= 1
    assert complete.copy == 0 and dict(complete.entries) == dict(copy.entries) | {key: b"2"}


def test_the_last_owner_leaves_its_keys_to_a_member_outside_the_ring(new):
    new.peer.register(status="empty", weight=0)
    new.member.terminate()
    transfer, offer = new.accept()
    assert offer.flags == {"leaving", "heir", "ended"} and len(transfer.entries) == len(KEYS)
    new.answer(offer, ALL, transfer=transfer.number)
    assert new.member.wait() == 0
