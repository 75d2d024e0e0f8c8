# SPDX-License-Identifier: MIT
"""The upgrade from the previous release, and the downgrade to it."""

import collections
import contextlib
import itertools
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import run, until
from harness.counters import (
    ACTIVE_KEYS,
    GROUP,
    KEYS,
    LANGUAGES,
    SECRET,
    Counters,
    assert_each_write_counts,
    assert_no_failure,
    language_id,
    status,
)
from harness.go import go
from harness.handover import INFINITE, Message, Peer, send
from harness.java import counters_program
from harness.proxy import NOTES, Proxies, build_proxy
from harness.releases import PREVIOUS, previous_build, release_tree
from harness.upgrade import Registries, SerfGroup, undisturbed_services

pytestmark = [pytest.mark.unsanitized, pytest.mark.full, pytest.mark.timeout(3600)]


def old_command(language, directory, version=PREVIOUS):
    """The command of a member of an earlier release."""
    tree = release_tree(version)
    program = directory / f"old-counter-{language}"
    if language == "go":
        go("build", "-o", program, "./internal/testprog/counters", cwd=tree / "client/go/regfastgrpc")
        return [program]
    if language == "java":
        return counters_program(tree / "client/java")
    libraries = release_tree(version, "client/libregfast.so") / "build/release/client"
    if language == "c":
        flags = "-D_GNU_SOURCE", f"-I{tree}/client/c", f"-L{libraries}", f"-Wl,-rpath,{libraries}"
        run("cc", "-o", program, tree / "client/examples/counter.c", *flags, "-lregfast", "-pthread")
        return [program]
    variables = f"PYTHONPATH={tree}/client/python", f"REGFAST_LIBRARY={libraries}/libregfast.so"
    # After a clean stop, uvicorn raises the signal again, for which that release's example has no handler.
    return ["env", "--ignore-signal=TERM", *variables, sys.executable, "-B", tree / "client/examples/counter.py"]


def await_ready(member):
    until(lambda: status(member, "GET", "/ready") == 200, f"{member.name} is ready")


def restart_in_turn(counters, members, order):
    for index, member in enumerate(members):
        if order == "stop_first":
            counters.stop(member)
        (members[index],) = counters.start(member.id)
        if order == "start_first":
            counters.stop(member)
        counters.await_replies(members[index])


def upgrade_and_downgrade(counters, count, old, new, client, order):
    """Restarts `count` members in turn with the commands `new`, and then with `old`. Each write must count."""
    counters.commands = old | {"client": client}
    members = counters.start(*(f"member-{number}" for number in range(count)))
    counters.await_rest(*members)
    counters.send(language="client")
    for release in new, old:
        counters.commands = release
        restart_in_turn(counters, members, order)
    assert_each_write_counts(counters.finish())


@pytest.mark.parametrize("order", ["stop_first", "start_first"])
@pytest.mark.parametrize(
    "languages, env",
    [
        *(pytest.param([language] * 3, {}, id=f"lang_{language}") for language in LANGUAGES),
        *(pytest.param([language] * 3, {"GRPC": 1}, id=f"lang_{language}-grpc") for language in ("go", "java")),
        pytest.param(LANGUAGES, {}, id="lang_all"),
    ],
)
def test_an_upgrade_and_a_downgrade(new_group, commands, tmp_path, languages, env, order):
    """The client touches most keys only before and after the restarts."""
    old = {language: old_command(language, tmp_path) for language in set(languages)}
    new = {language: commands[language] for language in languages}
    counters = new_group(languages=languages, LIMIT=None, **env)
    upgrade_and_downgrade(counters, len(languages), old, new, commands["go"], order)


@pytest.mark.parametrize("is_exclusive", [True, False], ids=["exclusive", "shared"])
@pytest.mark.parametrize("release", ["old", "new"], ids=["old_client", "new_client"])
@pytest.mark.parametrize("language", ["go", "java"], ids=language_id)
def test_grpc_calls_follow_planned_moves_beside_0_7_0(new_group, commands, tmp_path, language, release, is_exclusive):
    """Members of 0.7.0 are restarted, and then upgraded."""
    languages = ["go", "java"]
    releases = {"old": {name: old_command(name, tmp_path, "0.7.0") for name in languages}, "new": commands}
    counters = new_group(languages=languages, LIMIT=None, GRPC=1, NOT_EXCLUSIVE=None if is_exclusive else 1)
    counters.commands = releases["old"] | {"client": releases[release][language]}
    members = counters.start("member-0", "member-1")
    counters.send(language="client")
    for members_release in releases.values():
        counters.commands = members_release
        restart_in_turn(counters, members, "stop_first")
    (assert_each_write_counts if is_exclusive else assert_no_failure)(counters.finish())


@pytest.mark.parametrize("is_exclusive", [True, False], ids=["exclusive", "shared"])
@pytest.mark.parametrize("language", ["go", "java"], ids=language_id)
def test_the_grpc_refusals_of_0_7_0_are_repeated(new_group, commands, tmp_path, language, is_exclusive):
    """The clients' registry gives the keys to a member that does not own them, or to a dead one at its address."""
    env = {"GRPC": 1, "NOT_EXCLUSIVE": None if is_exclusive else 1}
    own, other = new_group(languages=[language], **env), new_group(**env)
    own.commands = {language: old_command(language, tmp_path, "0.7.0")}
    member, _ = own.start("alive", "owner")
    for name in "alive", "dead":
        other.registries[0].put(GROUP, name, member.addr)

    def failures(client):
        return [request for request in other.requests(client) if request.member == "error"]

    def has_both_refusals(client):
        return {"names another member" in request.count for request in failures(client)} == {True, False}

    for name in "go", "java":
        client = own.cluster.start(*commands[name], other.seeds, name="client", env=other.env)
        until(lambda: has_both_refusals(client), "calls have failed")
        client.kill()
        # The pauses between five attempts add up to at least 1.9 seconds.
        assert [request for request in failures(client) if request.end - request.start < 1.9] == []


def test_a_rolling_restart_adds_and_removes_the_saving_module(new_group, commands, tmp_path):
    """The members of the previous release do not have the directory."""
    directory = tmp_path / "counts"
    old = {"python": old_command("python", tmp_path)}
    new = {"python": ["sh", "-c", f'exec "$@" {directory}', "sh", *commands["python"]]}
    upgrade_and_downgrade(new_group(languages=["python"], LIMIT=None), 3, old, new, commands["go"], "stop_first")
    assert (directory / "lock").exists(), "the members have not used the directory"
    assert not list(directory.glob("*/*")), "a later upgrade would restore these outdated values"


# The secret and the second secret in each of the rolling restarts by which a group gets its first secret.
STEPS_TO_A_SECRET = ("none", SECRET), (SECRET, "none"), (SECRET,)


def unprotected_members(registry, group):
    members = registry.members(group).values()
    return sum(member["state"] == "alive" and member["meta"].get("exclusive-secret") == "none" for member in members)


@pytest.mark.parametrize(
    "languages, order, saves",
    [
        *(pytest.param([language] * 2, "stop_first", False, id=f"lang_{language}") for language in LANGUAGES),
        pytest.param(["python"] * 2, "stop_first", True, id="lang_python-saving"),
        pytest.param(LANGUAGES, "start_first", False, id="lang_all"),
    ],
)
def test_a_group_without_a_secret_is_upgraded_and_gets_one(new_group, commands, tmp_path, languages, order, saves):
    def with_directory(command):
        return ["sh", "-c", f'exec "$@" {tmp_path}/counts', "sh", *command] if saves else command

    counters = new_group(languages=languages, LIMIT=None, HANDOVER_SECRET=None)
    counters.commands = {name: with_directory(old_command(name, tmp_path, "0.7.0")) for name in set(languages)}
    members = counters.start(*(f"member-{number}" for number in range(len(languages))))
    counters.await_rest(*members)
    counters.commands = {name: with_directory(commands[name]) for name in languages} | {"client": commands["go"]}
    counters.send(language="client")
    for secrets in STEPS_TO_A_SECRET:
        counters.env |= dict(itertools.zip_longest(("HANDOVER_SECRET", "SECOND_SECRET"), secrets))
        restart_in_turn(counters, members, order)
        assert unprotected_members(counters.registries[0], GROUP) == len(members) * ("none" in secrets)
    assert_each_write_counts(counters.finish())


def give_labels(counters, member, count):
    """Transfers the lowest positions to a member in one message, with recent labels of which no two can merge."""

    def encode(kind, number, **fields):
        receiver = member.id, counters.listing(member)["instance"]
        return Message(kind, (peer.name, 1), receiver, number, addr=peer.addr, **fields).encode()

    def post(body):
        assert send(member.addr, body) == "ok"

    peer = Peer(counters.cluster, counters.registries[0])
    ranges = [(0, count - 1)]
    now = time.time_ns() // 1000
    labels = [(position, position, now + position % 2, INFINITE, 1) for position in range(count)]
    post(encode("offer", 1, ranges=ranges))
    transfer = encode("transfer", 3, labels=labels, echo=peer.await_message("answer").nonce)
    post(encode("offer", 2, ranges=ranges))  # The first offer may have expired during the encoding.
    post(transfer)
    post(encode("offer", 4, transfer=3, flags={"ended"}))
    until(lambda: peer.await_message("answer").ranges == ranges, "the member has taken the positions")
    post(encode("offer", 5))


@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_the_greatest_number_of_labels_moves_between_the_releases(new_group, commands, tmp_path, language):
    """A member keeps up to 262144 labels, so each release must accept as many. Each counter needs two of them."""
    old = {language: old_command(language, tmp_path)}
    counters = new_group(languages=[language], LIMIT=None, ACTIVE_KEYS=0)
    (holder,) = counters.start_under_load(1)
    for release in old, commands:
        give_labels(counters, holder, 262144 - 2 * KEYS - 1)
        counters.commands = release
        (successor,) = counters.start(holder.id)
        counters.stop(holder)
        await_ready(successor)
        holder = successor
    assert_each_write_counts(counters.finish())


class Rooms:
    """Three sidecars in the mode carry and two routers, each of either release, and a client that checks each reply."""

    KEYS = [f"room-{number}" for number in range(200)]

    def __init__(self, proxies):
        self._group = proxies
        self._sidecars = {name: self._start_sidecar(name) for name in "abc"}
        self._routers = [self._group.router().await_ready() for _ in range(2)]
        # The client holds this lock during each request, so that it has none at a router that is out of service.
        self._routers_lock = threading.Lock()
        self._writes = collections.Counter()

    def _start_sidecar(self, name):
        return self._group.sidecar(name, "-mode", "carry", server=NOTES).await_ready()

    def restart_sidecars(self, program):
        self._group.program = program
        for name, sidecar in self._sidecars.items():
            sidecar.stop()
            self._sidecars[name] = self._start_sidecar(name)

    def restart_routers(self, program):
        self._group.program = program
        for router in list(self._routers):
            with self._routers_lock:
                self._routers.remove(router)
            router.stop()
            self._routers.append(self._group.router().await_ready())

    def _write(self, key):
        with self._routers_lock:
            reply = random.choice(self._routers).request("POST", f"/notes?room={key}", "x")
        self._writes[key] += 1
        assert reply == (200, "x" * self._writes[key]), f"write {self._writes[key]} of {key}"

    @contextlib.contextmanager
    def under_load(self):
        """Most keys get a write only before and after the block."""

        def write_active_keys():
            while not has_ended.wait(0.01):
                self._write(random.choice(self.KEYS[:50]))

        for key in self.KEYS:
            self._write(key)
        has_ended = threading.Event()
        with ThreadPoolExecutor() as pool:
            client = pool.submit(write_active_keys)
            try:
                yield
            finally:
                has_ended.set()
                client.result()
        for key in self.KEYS:
            self._write(key)
        print(f"{self._writes.total()} writes through routers, of which none failed or was lost")


def test_sidecars_without_a_secret_are_upgraded_and_get_one(proxies, tmp_path):
    new_proxy, proxies.program, proxies.secret_file = proxies.program, tmp_path / "old-proxy", None
    go("build", "-o", proxies.program, cwd=release_tree("0.7.0") / "client/go/cmd/regfast-proxy")
    rooms = Rooms(proxies)
    proxies.secret_file = tmp_path / "secret"
    with rooms.under_load():
        for secrets in STEPS_TO_A_SECRET:
            proxies.secret_file.write_text("\n".join(secrets))
            rooms.restart_sidecars(new_proxy)
            assert unprotected_members(proxies.registry, "rooms") == 3 * ("none" in secrets)


@pytest.mark.serial
@pytest.mark.both_backends
def test_secured_registries_members_and_proxies_follow_the_manual(cluster, commands, tmp_path, tmp_path_factory):
    """The steps are those of docs/compatibility.md."""

    def replace_registries(build, probes_hosts=False, backs_up=False):
        cluster.probes_hosts = probes_hosts
        for number in range(3):
            registries.replace(number, build, backs_up)
        await_services()
        for registry in registries.all:
            assert marks_at(registry) == marks
            assert owners_at(registry) == owners, "the pins and the weights must remain in effect"

    def add_marks(source, target):
        """Sets a mark of each kind, and returns all marks and the resulting owners."""
        first = registries.all[0]
        count = len(marks_at(first))
        first.regfast("weight", GROUP, target, 2 * first.members(GROUP)[target]["weight"])
        first.regfast("drain", GROUP, f"spare-{target}", "-force")
        counters.await_rest(*members)
        pinned = next(key for key in ACTIVE_KEYS if counters.owner(key).id == source)
        first.regfast("pin", GROUP, pinned, target)
        counters.await_rest(*members)
        assert (len(marks_at(first)), counters.owner(pinned).id) == (count + 3, target)
        return marks_at(first), owners_at(first)

    def restart_members(release):
        counters.commands = release
        for index, language in enumerate(LANGUAGES):
            counters.stop(members[index])
            (members[index],) = counters.start(language, language=language)
            await_ready(members[index])

    def marks_at(registry):
        return registry.get("/v1/marks")["marks"]

    def owners_at(registry):
        return [registry.get(f"/v1/match/{GROUP}/{key}")["id"] for key in ACTIVE_KEYS]

    old_build = previous_build()
    old = {language: old_command(language, tmp_path) for language in LANGUAGES}
    old_proxy = tmp_path / "old-proxy"
    go("build", "-o", old_proxy, cwd=release_tree(PREVIOUS) / "client/go/cmd/regfast-proxy")
    new_proxy = build_proxy(tmp_path_factory.getbasetemp())
    registries = Registries(cluster, cluster.secure(), old_build)
    counters = Counters(cluster, old, registries.all, languages=LANGUAGES, **registries.secure.variables())
    credentials = "-ca", registries.secure.ca, "-token-file", registries.secure.token_file()
    rooms = Rooms(Proxies(cluster, old_proxy, registries.all, *credentials))
    with (
        undisturbed_services(cluster, registries) as await_services,
        rooms.under_load(),
        SerfGroup(registries, "agents").under_load(),
    ):
        members = counters.start(*LANGUAGES)
        counters.await_rest(*members)
        marks, owners = add_marks("c", "java")
        counters.send()  # this client stays on the previous release

        replace_registries(old_build, backs_up=True)
        replace_registries(cluster.build)
        restart_members(commands)
        rooms.restart_sidecars(new_proxy)
        rooms.restart_routers(new_proxy)
        if not cluster.lease_store:  # etcd excludes this option
            replace_registries(cluster.build, probes_hosts=True)
        marks, owners = add_marks("python", "go")  # the previous release must also keep what this one has written

        rooms.restart_sidecars(old_proxy)
        rooms.restart_routers(old_proxy)
        restart_members(old)
        replace_registries(old_build)
        requests = counters.finish()
    assert_each_write_counts(requests)
    print(
        f"{len(requests)} writes, of which none failed or was lost; the engine was {registries.all[0].started['engine']}"
    )
