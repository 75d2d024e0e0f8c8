# SPDX-License-Identifier: MIT
"""The rules of docs/reference/exclusive-handover.md, seen from another member. RF_COUNTER is the command of a member to test
instead of ours: see docs/internals/conformance.md."""
import concurrent.futures
import dataclasses
import hashlib
import json
import os
import shlex
import sys
import time

import pytest
from harness import TOP, until
from harness.go import MODULE, go
from harness.handover import ALL, GROUP, LONG_LIMIT, SECRET, Message, Peer, post, send
from harness.java import counters_program

KEYS = [f"key-{number}" for number in range(40)]
LIBRARIES = [pytest.param("c", marks=pytest.mark.threads), pytest.param("python", marks=[pytest.mark.unsanitized, pytest.mark.extended]),
             pytest.param("go", marks=pytest.mark.unsanitized), pytest.param("java", marks=pytest.mark.unsanitized)]
# Of the ranges that "member" gives to "peer". Libraries that disagree by one position would leave it missing.
DIGESTS = {"v2": "dc42c0d6f8feabc3", "crc32": "4a8c6018a7ddadc4"}


@pytest.fixture(scope="module", params=["other"] if "RF_COUNTER" in os.environ or "RF_DRIVER" in os.environ else LIBRARIES)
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
    """The member under test, and the peer that the test plays."""

    def __init__(self, cluster, program, placement="v2", limit=LONG_LIMIT):
        self.cluster, self.program, self.placement = cluster, program, placement
        self.env = {"HANDOVER_SECRET": SECRET, "LIMIT": limit}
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
        return Message(kind, ("peer", 1), (self.name, self.listing()["instance"]), number, ranges,
                       [(key.encode(), b"%d" % count) for key, count in entries], **{"placement": self.placement} | fields)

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


def test_the_codec_of_these_tests_gives_the_vectors():
    for vector in json.loads((TOP / "tests/vectors/handover/messages.json").read_text()):
        message = Message.decode(bytes.fromhex(vector["message"]), vector["secret"])
        assert (message.kind, message.number, message.receiver[0]) == (vector["kind"], vector["number"], vector["receiver_id"])


@pytest.mark.parametrize("placement", DIGESTS)
def test_keys_are_served_until_their_offer_is_accepted(cluster, program, placement):
    group = Group(cluster, program, placement).found()
    peer = group.peer
    peer.replies["offer"] = "retry"
    peer.register()
    offer = peer.await_message("offer", 2)
    assert offer.number > peer.messages[0].number
    assert (offer.sender, offer.receiver, offer.placement) == (("member", group.listing()["instance"]), ("peer", 1), placement)
    assert hashlib.sha256(repr(offer.ranges).encode()).hexdigest()[:16] == DIGESTS[placement]
    share = sum(last - first + 1 for first, last in offer.ranges) / 2**64
    until(lambda: 0 <= float(group.listing()["meta"]["exclusive-handover"]) - share < 0.0001, "the member shows its share")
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
        assert group.send("transfer", 1, transfer.ranges, (key, 7)) == "ok"
        assert waiting.result() == 8
    attempts = len(group.peer.of_kind("transfer"))
    group.peer.replies["transfer"] = "ok"
    group.peer.await_message("transfer", attempts + 1)
    time.sleep(0.1)
    assert group.add(key) == 9


def test_a_transfer_is_installed_once_and_whole(group):
    transfer, key = group.give()
    other_key, own_key = transfer.entries[1][0].decode(), group.keys_of("member")[0]
    assert group.send("offer", 1, transfer.ranges) == "retry"  # its watch gives them to the peer
    group.peer.register(weight=0)
    group.offer(5, transfer.ranges)
    assert [group.send("transfer", number, transfer.ranges) for number in (4, 6)] == ["gone", "gone"]
    assert send(group.addr, group.message("transfer", 5, transfer.ranges, (key, 3), (other_key, 3)).encode()[:-8]) == "retry"
    group.transfer(5, transfer.ranges, (key, 10), (own_key, 10))
    assert [group.add(key), group.add(other_key), group.add(own_key)] == [11, 1, 2]
    assert group.send("transfer", 5, transfer.ranges, (key, 10)) == "ok"
    assert group.send("offer", 5, transfer.ranges) == "retry"
    assert group.add(key) == 12


def test_keys_that_two_members_have_held_are_reset(group):
    group.offer(1, ALL)
    assert group.send("transfer", 1, ALL, (KEYS[0], 50)) == "ok"
    until(lambda: group.add(KEYS[1]) == 1, "the keys are reset")
    assert group.add(KEYS[0]) == 1


def test_a_message_needs_the_secret_and_its_receiver(group):
    offer = group.message("offer", 1, ALL)
    assert [send(group.addr, offer.encode(secret)) for secret in ("", "another secret of enough bytes")] == ["denied"] * 2
    for fields, reply in [({"receiver": ("member", 1)}, "gone"), ({"placement": "crc32"}, "retry"), ({"group": "other"}, "invalid"),
                          ({"number": 0}, "invalid"), ({"ranges": [(0, 5), (6, 9)]}, "invalid")]:
        assert send(group.addr, dataclasses.replace(offer, **fields).encode()) == reply, fields
    group.offer(1, ALL)
    assert send(group.addr, group.message("transfer", 1, ALL).encode("another secret of enough bytes")) == "denied"
    assert group.add(KEYS[0]) == 2


def test_the_keys_of_a_crashed_member_are_reset_at_once(group):
    _, key = group.give()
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


def test_an_announcement_gets_a_first_copy(group):
    peer = group.peer
    peer.register(status="joining", weight=0, next_weight=1000)
    copy = peer.await_message("copy")
    key = copy.entries[0][0]
    assert group.add(key.decode()) == 2
    time.sleep(0.5)  # the member reads the reply
    peer.replies["transfer"] = "retry"
    peer.register()
    complete = peer.await_message("transfer", 2)
    partial = peer.of_kind("transfer")[0]
    assert sorted(copy.entries) == sorted((each.encode(), b"1") for each in group.keys_of("peer"))
    assert (partial.copy, partial.ranges, partial.entries) == (copy.number, copy.ranges, [(key, b"2")])
    assert sum(byte.bit_count() for byte in partial.bitmap) >= 1
    assert complete.copy == 0 and dict(complete.entries) == dict(copy.entries) | {key: b"2"}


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


def test_the_least_id_founds_a_group(cluster, program):
    group = Group(cluster, program)
    group.peer.register(status="joining", weight=0)
    group.launch("zed")
    time.sleep(3.5)
    assert (group.listing()["meta"], group.listing()["in_ring"]) == ({"exclusive-handover": "joining"}, False)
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
