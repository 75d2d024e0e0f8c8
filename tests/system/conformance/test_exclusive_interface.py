# SPDX-License-Identifier: MIT
"""What an application sees of the exclusive handover is the same in every library: see docs/internals/conformance.md."""

import os
import sys
import time
from pathlib import Path

import pytest
from harness import TIMEOUT_S, until
from harness.drivers import Driver, go_program
from harness.handover import GROUP, post
from harness.java import java_program
from scenarios import CLOSED

pytestmark = pytest.mark.skipif("RF_DRIVER" in os.environ, reason="only our libraries have the member program")

SECRET = "a-secret-without-spaces"
VALUES = 1000
WITH_MAP = "python", "go", "java"
LIBRARIES = "c", *WITH_MAP


def case(library, *arguments):
    return pytest.param(library, *arguments, marks=() if library == "c" else pytest.mark.unsanitized)


def for_libraries(libraries):
    return pytest.mark.parametrize("command", [case(library) for library in libraries], indirect=True)


@pytest.fixture
def command(request, build):
    if request.param == "c":
        return [build.dir / "tests/conformance_member"]
    if request.param == "go":
        return go_program(build, "member", race=False)
    if request.param == "java":
        return java_program("regfast.programs.MemberDriver")
    request.getfixturevalue("regfast")
    return [sys.executable, "-B", Path(__file__).parent / "drivers/member.py"]


class Group:
    """A registry, and members that run one member program."""

    def __init__(self, cluster, command):
        self.cluster = cluster
        self.command = command
        self.registry = cluster.registry("-allow-leases")

    def new_addr(self):
        return f"{self.cluster.ip}:{self.cluster.reserve_port()}"

    def start(self, **env):
        return self.cluster.start(*self.command, self.registry.addr, GROUP, name="member", kind=Driver, env=env)

    def join(self, member, name="a", limit=TIMEOUT_S, secret=SECRET, second_secret=SECRET, parts="map"):
        return member.ask("join", name, self.new_addr(), int(limit), secret, second_secret, parts)

    def listing(self, name):
        return self.registry.members(GROUP).get(name, {})

    def ready_member(self, name, **options):
        member = self.start()
        assert self.join(member, name, **options) == ""
        until(lambda: self.listing(name).get("in_ring"), f"{name} is in the ring")
        member.reaches("", "ready")
        return member


@pytest.fixture
def group(cluster, command):
    return Group(cluster, command)


@pytest.mark.parametrize(
    "command, way",
    [
        *(case(library, "leave") for library in WITH_MAP),
        case("python", "leave-async"),
        case("java", "leave-interrupted"),
        case("java", "leave-in-callback"),
        case("go", "close-client"),
        case("java", "close-client"),
    ],
    indirect=["command"],
)
def test_the_end_of_a_block_loses_no_value(group, way):
    a = group.ready_member("a")
    a.do("add", VALUES)
    b = group.ready_member("b")
    a.do(way)
    a.do("leave-now")  # leaving again is no error
    assert b.ask("sum", VALUES) == str(VALUES)
    group.registry.await_state(GROUP, "a", "left")


@pytest.mark.parametrize(
    "command, way",
    [
        *(case(library, way) for library in LIBRARIES for way in ("leave", "leave-now")),
        case("python", "leave-async"),
        case("go", "close-client"),
        case("java", "close-client"),
    ],
    indirect=["command"],
)
def test_leaving_fails_if_no_member_can_take_the_keys(group, way):
    a = group.ready_member("a", limit=1)
    unreachable = {
        "addr": CLOSED,
        "ttl": 600,
        "instance": 1,
        "meta": {"exclusive-handover": "0", "exclusive-version": "2"},
    }
    group.registry.write("PUT", f"/v1/groups/{GROUP}/members/b", unreachable)
    until(lambda: "exclusive-problem" in group.listing("a")["meta"], "a has tried to reach b")
    assert a.ask(way) == "error state_lost"


@for_libraries(WITH_MAP)
@pytest.mark.realtime
@pytest.mark.parametrize("mistake", ["stop-server", "hold"])
def test_leaving_fails_if_the_application_blocks_the_handover(group, mistake):
    members = [group.ready_member(name, limit=2) for name in "ab"]
    holder = next(member for member in members if member.ask("add", 1) == "")
    holder.do(mistake)
    assert holder.ask("leave") == "error state_lost"


@for_libraries(WITH_MAP)
def test_a_map_is_closed_after_leaving(group):
    a = group.ready_member("a")
    a.do("add", 1)
    a.do("leave")
    assert a.ask("sum", 1) == "error closed"
    assert a.ask("add", 1) == "error closed"


@for_libraries(WITH_MAP)
def test_a_map_is_refused_in_a_second_registration(group):
    a = group.ready_member("a")
    assert group.join(a, "beside") == "error invalid"
    a.do("leave")
    assert group.join(a, "afterwards") == "error invalid"


@pytest.mark.parametrize(
    "command, limit, error",
    [case("python", 600, "nested"), case("java", 600, "nested"), case("go", 1, "unavailable")],
    indirect=["command"],
)
def test_a_write_within_the_update_of_its_key_fails(group, limit, error):
    a = group.ready_member("a", limit=limit)
    assert a.ask("nest") == f"error {error}"
    a.do("add", 1)
    assert a.ask("sum", 1) == "1"


@for_libraries(LIBRARIES)
@pytest.mark.parametrize("secrets", [("none", SECRET), (SECRET, "none"), (SECRET, SECRET)], ids="-".join)
def test_a_member_says_whether_it_accepts_the_empty_secret(group, secrets):
    assert group.join(group.start(), secret=secrets[0], second_secret=secrets[1]) == ""
    meta = until(lambda: group.listing("a").get("meta"), "the member is listed")
    assert meta.get("exclusive-secret") == ("none" if "none" in secrets else None)


@for_libraries(LIBRARIES)
def test_a_secret_has_at_most_1024_bytes(group):
    longest = "s" * 1024
    assert group.join(group.start(), secret=longest + "s") == "error invalid"
    assert group.join(group.start(), second_secret=longest + "s") == "error invalid"
    assert group.join(group.start(), secret=longest, second_secret=longest) == ""


@for_libraries(LIBRARIES)
def test_reset_needs_conflict_if_there_are_entries_to_move(group):
    member = group.start()
    assert group.join(member, parts="map,reset") == "error invalid"
    assert group.join(member, parts="map,reset,conflict") == ""
    assert group.join(group.start(), "cache", parts="reset") == ""


@pytest.mark.ci
@pytest.mark.realtime
@pytest.mark.unsanitized
def test_leaving_goes_on_while_keys_are_taken(cluster, program):  # noqa: F811
    limit_s = 2
    drain_s = 2
    count = 100
    group = Group(cluster, go_program(cluster.build, "member", race=False))
    addr = group.new_addr()
    counter = cluster.start(
        *program, "a", addr, group.registry.addr, env={"HANDOVER_SECRET": SECRET, "LIMIT": f"{limit_s}s"}
    )
    until(lambda: group.listing("a").get("in_ring"), "the counter has founded the group")
    slow = group.start(DECODE_DELAY="100ms")
    assert group.join(slow, "b", limit_s) == ""
    slow.reaches("", "ready")
    own_keys = [key for key in range(4 * count) if group.registry.get(f"/v1/match/{GROUP}/{key}")["id"] == "a"]
    for key in own_keys[:count]:
        assert post(addr, f"/{key}").status == 200

    began = time.monotonic()
    counter.terminate()
    counter.wait()
    assert slow.ask("size") == str(count)
    assert time.monotonic() - began > 3 * limit_s + drain_s
    group.registry.await_state(GROUP, "a", "left")


@for_libraries(["go"])
@pytest.mark.extended  # recovery waits for the crashed member
def test_a_full_log_pipe_blocks_neither_recovery_nor_leaving(group, cluster, command):
    a = cluster.start(*command, group.registry.addr, GROUP, name="member", kind=Driver, stderr=cluster.full_pipe())
    assert group.join(a) == ""
    a.reaches("", "ready")
    group.ready_member("b").kill()
    a.reaches("0", "sum", VALUES)
    a.do("add", VALUES)
    c = group.ready_member("c")
    a.do("leave")
    assert c.ask("sum", VALUES) == str(VALUES)
