# SPDX-License-Identifier: MIT
"""Members that use regfast.saving with separate directories, separate locks, or the directory of another group."""

import signal
import time

import pytest
from harness import need, until
from harness.reminders import LONG_S, VALUES, put, ready, request, served, stop

pytestmark = pytest.mark.unsanitized


def assert_waits_for(member, ids):
    causes = "they have another directory, or the file system does not share the locks"
    member.wait_for(f"WARNING.*waiting for the leases of {ids} to expire; if those members are running, {causes}")
    assert request(member, "GET", "/") is None


@pytest.fixture
def mounts(group):
    """Two mounts of the directory by sshfs. Each reports success for its own locks, and does not see the other's."""
    need("sshfs")
    ssh = group.cluster.dir / "ssh"
    ssh.write_text("#!/bin/sh\nexec /usr/lib/openssh/sftp-server\n")
    ssh.chmod(0o755)
    paths = [group.cluster.dir / name for name in ("host-1", "host-2")]
    for path in paths:
        path.mkdir()
        sshfs = group.cluster.start("sshfs", "-f", "-o", f"ssh_command={ssh}", f"server:{group.directory}", path)
        group.cluster.defer(sshfs.wait)
        group.cluster.defer(sshfs.terminate)  # This unmounts the directory.
        until(path.is_mount)
    return paths


# ---- a member without saved values ----


def test_a_member_does_not_join_beside_one_with_another_directory(group):
    ready(group.start("a"))
    b = group.start("b", group.cluster.dir / "other")
    assert_waits_for(b, "a")
    assert set(group.registry.members("reminders")) == {"a"}
    stop(b)


@pytest.mark.full
def test_a_member_does_not_join_if_locks_are_local(group, mounts):
    a = ready(group.start("a", mounts[0]))
    values = put([a], VALUES)
    b = group.start("b", mounts[1])
    assert_waits_for(b, "a")
    stop(a)
    assert b.wait() == 1 and "may have saved values" in b.log()
    assert served([group.start(name, mounts[0]) for name in "ab"], values) == values
    assert not (group.directory / "unshared").exists()


@pytest.mark.extended
@pytest.mark.parametrize("is_reboot", [False, True], ids=["waiting", "reboot"])
def test_a_member_with_another_directory_serves_no_key_that_the_others_have_saved(group, is_reboot):
    other = group.cluster.dir / "other"
    a = ready(group.start("a"))
    values = put([a], VALUES)
    b = group.start("b", other)
    b.wait_for("waiting for the leases of a")
    if is_reboot:
        stop(b)
    stop(a)
    if not is_reboot:
        assert b.wait() == 1
    assert f"to start without those values, delete {other}/unshared" in group.refused_start(directory=other)
    a = ready(group.start("a"))
    assert served([a], values) == values

    stop(a)
    (other / "unshared").unlink()
    assert served([group.start("b", other)], values) == dict.fromkeys(values)


@pytest.mark.extended
def test_a_dead_member_with_another_directory_only_delays_the_start(group):
    a = ready(group.start("a", group.cluster.dir / "other"))
    b = group.start("b")
    b.wait_for("waiting for the leases of a")
    a.kill()
    ready(b)
    assert not (group.directory / "unshared").exists()


@pytest.mark.extended
@pytest.mark.parametrize("keeps_data", [True, False], ids=["with_data", "without_data"])
def test_a_restart_of_the_registry_does_not_end_the_wait(group, keeps_data):
    a = ready(group.start("a"))
    b = group.start("b", group.cluster.dir / "other")
    b.wait_for("waiting for the leases of a")
    with a.paused():
        group.registry.kill()
        time.sleep(1)
        group.registry = group.registry.again(*(() if keeps_data else ("-data-dir", group.cluster.dir / "empty")))
        time.sleep(4)  # A list that fails takes up to 3 s.
    group.registry.await_state("reminders", "a", "alive")
    assert set(group.registry.members("reminders")) == {"a"} and "nothing to restore" not in b.log()


@pytest.mark.full
@pytest.mark.parametrize("cause", ["directories", "locks"])
def test_any_later_start_shows_what_a_start_without_a_registry_has_missed(group, request, cause):
    """The later member is not the first of its directory."""
    directories = group.directory, group.cluster.dir / "other"
    one, other = request.getfixturevalue("mounts") if cause == "locks" else directories
    group.registry.stop()
    members = group.start("a", one), group.start("b", other)
    for member in members:
        member.wait_for("waiting for a registry")
    group.registry = group.registry.again()
    for member in members:
        ready(member)
    assert_waits_for(group.start("c", one), "b")


@pytest.mark.extended
def test_members_that_do_not_save_delay_no_start(group):
    a = ready(group.start("a", PLAIN=1))
    values = put([a], VALUES)
    b = ready(group.start("b"))
    stop(a)
    stop(b)
    assert group.saved() == values


@pytest.mark.extended
def test_successors_do_not_wait_for_the_leases_that_a_power_cut_has_left(group):
    members = [ready(group.start(name, TTL=10 * LONG_S)) for name in "abc"]
    group.registry.stop()  # Unlike a kill, this is certain to have saved the members.
    for member in members:
        member.kill()
    group.registry = group.registry.again()
    assert set(group.registry.members("reminders")) == set("abc")
    put(group.start_together(), VALUES)


@pytest.mark.extended
def test_the_deletion_of_a_dead_member_ends_the_wait(group):
    ready(group.start("a", TTL=300, GRACE=300)).kill()
    b = group.start("b")
    assert_waits_for(b, "a")
    group.delete("a")
    ready(b)


# ---- two groups ----


@pytest.mark.parametrize("is_running", [True, pytest.param(False, marks=pytest.mark.extended)])
def test_a_second_group_refuses_the_directory(group, is_running):
    b = ready(group.start("b"))
    values = put([b], VALUES)
    if not is_running:
        stop(b)
    before = group.contents()
    assert f"{group.directory} belongs to the group 'reminders', not to 'alarms'" in group.refused_start(GROUP="alarms")
    assert group.contents() == before
    if not is_running:
        (group.directory / "group").unlink()
        assert served([group.start("a", GROUP="renamed")], values) == values


@pytest.mark.extended
def test_a_group_with_the_same_name_at_other_registries_does_not_join(group):
    ready(group.start("a"))
    group.registry = group.cluster.registry("-allow-leases", "-workers", 1, "-busy-poll", 0, warm=True)
    b = group.start("b")
    b.wait_for("WARNING.*it belongs to another group or to other registries")
    assert request(b, "GET", "/") is None


def test_a_directory_without_its_parent_is_named(group):
    directory = group.directory / "missing/new"
    assert f"the member cannot use {directory}: " in group.refused_start(directory=directory)


# ---- a first member with saved values ----


@pytest.mark.extended
def test_values_are_not_restored_beside_other_members_or_after_them(group):
    group.write("1.map", VALUES)
    b = ready(group.start("b", group.cluster.dir / "other"))
    newer = put([b], VALUES)
    group.assert_blocked("members that do not share this directory")
    assert served([b], VALUES) == newer
    stop(b)
    group.assert_blocked("the group has run without it")
    group.command("accept")
    assert group.saved() == VALUES


@pytest.mark.extended
def test_values_are_in_doubt_if_another_member_joins_while_they_are_restored(group):
    group.write("1.map", VALUES)
    a = group.start("a", HOLD_AT="restore:10")
    a.wait_for("holding")
    b = ready(group.start("b", PLAIN=1))
    group.resume()
    assert a.wait() == 1
    stop(b)
    group.assert_blocked("the group has run without it")


@pytest.mark.extended
def test_a_member_that_sends_no_keys_counts_too(group):
    group.write("1.map", VALUES)
    group.cluster.leased_service([group.registry], "reminders", "other", "127.0.0.1:1", "-ttl", "300s")
    group.registry.await_state("reminders", "other", "alive")
    group.assert_blocked("members that do not share this directory")


@pytest.mark.extended
def test_a_paused_member_with_another_directory_counts_too(group):
    group.write("1.map", VALUES)
    b = ready(group.start("b", group.cluster.dir / "other"))
    put([b], VALUES)
    with b.paused():
        group.assert_blocked("members that do not share this directory")


@pytest.mark.extended
def test_a_killed_member_with_the_same_directory_only_delays_restoring(group):
    group.write("1.map", VALUES)
    assert group.start("a", KILL_AT="restore:10", TTL=300, GRACE=300).wait() == -signal.SIGKILL
    b = group.start("b")
    b.wait_for("waiting for the leases of a")
    group.delete("a")
    assert served([ready(b)], VALUES) == VALUES
