# SPDX-License-Identifier: MIT
"""The exclusive handover with real processes. `-m "full or not full" --soak runs=10 -s` repeats each test, and prints its figures."""

import concurrent.futures
import contextlib
import itertools
import statistics
import time

import pytest
from harness import Cluster, assert_in_time, refuses, until
from harness.certificates import Certificate
from harness.counters import (
    GROUP,
    KEYS,
    SECRET,
    Counters,
    assert_each_write_counts,
    lost_writes,
    stats,
    unreported_losses,
)
from harness.handover import LONG_LIMIT

# A handover has a time limit.
pytestmark = [pytest.mark.unsanitized, pytest.mark.realtime, pytest.mark.timeout(3600), pytest.mark.data_dirs]
full, serial = pytest.mark.full, pytest.mark.serial

# The languages of the members, and their environment.
GROUPS = {
    "http": (["go"], {}),
    "grpc": (["go"], {"GRPC": 1}),
    "mixed": (["c", "python", "go"], {}),
}
# A JVM that has just started is too slow for the limits on the time of a request.
JAVA_GROUPS = {
    "java_mixed": (["python", "java", "go", "java"], {}),
    "java_grpc": (["java", "go"], {"GRPC": 1}),
    "java_http": (["java", "go"], {}),
}
ALL_GROUPS = GROUPS | JAVA_GROUPS


@pytest.fixture
def repeat(build, engine, commands, settings, tmp_path):
    """repeat(scenario, ...) calls scenario(counters) in a new cluster for each run, and returns the results."""
    runs, numbers = settings(runs=1).runs, itertools.count()

    def run(scenario, registries=1, has_hosts=False, **options):
        directory = tmp_path / str(next(numbers))
        directory.mkdir()
        with Cluster(build, engine, directory) as cluster:
            cluster.has_data_dirs = True
            started = cluster.registries(registries, "-allow-leases", hosts=has_hosts)
            with Counters(cluster, commands, started, has_hosts=has_hosts, **options) as counters:
                return scenario(counters)

    return lambda scenario, **options: [run(scenario, **options) for _ in range(runs)]


def assert_nothing_is_lost(counters):
    """Returns the requests."""
    requests = counters.finish()
    failed = [request for request in requests if request.member == "error"]
    print(
        f"result: {len(requests)} requests, {len(failed)} failed, {sum(lost_writes(requests).values())} writes lost, "
        f"the longest took {max(request.end - request.start for request in requests) * 1000:.0f} ms"
    )
    assert_each_write_counts(requests)
    assert {reset.reason for reset in counters.resets()} <= {"new_group"}
    return requests


def rolling_restart(counters, members):
    for member in members:
        counters.stop(member)
        counters.await_replies(*counters.start(member.id))


def drain_and_undrain(counters, members):
    for member in members:
        assert "holds no keys now" in counters.registries[0].regfast("drain", "-wait", GROUP, member.id).stderr
        counters.registries[0].regfast("undrain", GROUP, member.id)
        counters.await_replies(member)


def ten_start_then_stop(counters, _):
    ten = counters.start(*(f"new-{number}" for number in range(10)))
    counters.await_replies(ten[-1])
    counters.stop(*ten)


def ten_replace_ten(counters, members):
    old = members + counters.start(*(f"old-{number}" for number in range(10 - len(members))))
    counters.await_replies(old[-1])
    new = [counters.launch(f"new-{number}") for number in range(10)]
    counters.await_ring(new[0])  # a group without any owner cannot serve
    counters.stop(*old)
    counters.await_ring(*new)


def restart_under_the_same_id(counters, members):
    for member in members:
        (successor,) = counters.start(member.id)
        counters.stop(member)
        counters.await_replies(successor)


CHANGES = [rolling_restart, drain_and_undrain, ten_start_then_stop, ten_replace_ten, restart_under_the_same_id]


@pytest.mark.ci
@pytest.mark.parametrize(
    "group", [*GROUPS, "java_mixed", pytest.param("java_grpc", marks=full), pytest.param("java_http", marks=full)]
)
def test_each_kind_of_move_once(repeat, group):
    def scenario(counters):
        a, b = counters.start("a", "b")
        counters.send(language="java" if group in ("java_grpc", "java_http") else "go")
        for change, member in (rolling_restart, a), (drain_and_undrain, b), (restart_under_the_same_id, b):
            change(counters, [member])
        assert_nothing_is_lost(counters)

    languages, env = ALL_GROUPS[group]
    repeat(scenario, languages=languages, LIMIT=LONG_LIMIT, **env)


@contextlib.contextmanager
def restarting_in_turn(registries):
    """Restarts them until the block ends, and each at least once. The test's own requests go to one that is running."""
    is_over = False

    def restart():
        for count in itertools.takewhile(lambda count: not is_over or count < len(registries), itertools.count()):
            registries.append(registries.pop(0))
            time.sleep(0.5 + count % 3 / 10)  # for the test's requests in progress
            registries[-1].stop()
            registries[-1] = registries[-1].again("-registries", ",".join(registry.gossip for registry in registries))
            until(lambda: registries[-1].request("GET", "/readyz").status == 200, "the registry is ready")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        restarts = pool.submit(restart)
        try:
            yield
        finally:
            is_over = True
        restarts.result()


@full
@pytest.mark.parametrize("group", [*GROUPS, *(pytest.param(group, marks=serial) for group in JAVA_GROUPS)])
@pytest.mark.parametrize("registries", ["steady", "restarting"])
@pytest.mark.parametrize("change", CHANGES)
def test_planned_moves_lose_nothing(repeat, change, registries, group):
    def scenario(counters):
        members = counters.start("a", "b", "c")
        counters.send()
        with restarting_in_turn(counters.registries) if registries == "restarting" else contextlib.nullcontext():
            change(counters, members)
        assert_nothing_is_lost(counters)

    languages, env = ALL_GROUPS[group]
    repeat(scenario, registries=3, languages=languages, **env)


def longest_request(counters, change):
    counters.send()
    start = time.time()
    change()
    return max(request.end - request.start for request in assert_nothing_is_lost(counters) if request.start > start)


# A Python member that joins needs about 0.1 s of CPU time for the messages, the entries and the waiting requests. Its limit
# therefore shows only that no request waits for the retry interval of 1 s. Its rules are those of the C library.
@serial
@pytest.mark.parametrize(
    "languages, env, limit",
    [(*GROUPS["http"], 0.1), (*GROUPS["grpc"], 0.1), (["c", "go"], {}, 0.1), (*GROUPS["mixed"], 0.5)],
    ids=["http", "grpc", "c_and_go", "mixed"],
)
def test_time_of_a_rolling_restart(repeat, languages, env, limit):
    def scenario(counters):
        members = counters.start("a", "b", "c")
        return longest_request(counters, lambda: rolling_restart(counters, members))

    times = repeat(scenario, registries=3, languages=languages, **env)
    print(
        f"result: the longest request took {max(times) * 1000:.0f} ms; median of the runs {statistics.median(times) * 1000:.0f} ms"
    )
    assert_in_time(max(times), limit)


@serial
@pytest.mark.parametrize("group", ["http", "grpc"])
def test_a_move_of_50_megabytes(repeat, group):
    def scenario(counters):
        counters.start("a", BALLAST=100_000_000)
        return longest_request(counters, lambda: counters.await_replies(*counters.start("b")))

    longest = statistics.median(repeat(scenario, **GROUPS[group][1]))
    print(f"result: the longest request took {longest * 1000:.0f} ms")


def kill(counters, victim):
    victim.kill()
    until(lambda: counters.listing(victim).get("state") == "failed", "the crash is listed")


def outlast_the_lease(counters, victim):
    until(lambda: counters.listing(victim).get("state") == "failed", "the lease expires")
    time.sleep(2)  # the others serve its keys


def freeze(counters, victim):
    with victim.paused():
        outlast_the_lease(counters, victim)


def partition(counters, victim):
    with counters.cluster.partition(victim.host):
        outlast_the_lease(counters, victim)


@pytest.mark.parametrize(
    "fault, role, group, language",
    [
        pytest.param(*case, marks=() if case == (kill, "sender", "http", "go") else full)
        for case in itertools.product(
            [kill, freeze, partition], ["sender", "receiver"], ["http", "grpc"], ["go", "java"]
        )
    ],
)
def test_a_fault_during_a_transfer_is_reported(repeat, fault, role, group, language):
    def scenario(counters):
        (sender,) = counters.start("a", PACK_DELAY="4ms", BALLAST=1_000_000)
        counters.send()
        if fault is partition:  # it keeps writing on the sender's side
            counters.send(host=sender.host)
        receiver = counters.launch("b")
        sender.wait_for(r"(?s)pack .*pack ")  # the first is the sample
        time.sleep(0.3)  # of more than two seconds
        fault(counters, sender if role == "sender" else receiver)
        alive = [member for member in (sender, receiver) if member.running()]
        counters.await_ring(*alive)

        def has_settled():
            """For three seconds, each key has been served by its owner, and nothing has been reset."""
            start = time.time()
            time.sleep(3)
            recent = {
                (request.key, request.member)
                for request in counters.requests(counters.clients[0])
                if request.start > start
            }
            owners = {
                key: counters.registries[0].get(f"/v1/match/{GROUP}/{key}").get("id") for key, _ in sorted(recent)[:20]
            }
            return (
                len(recent) == len(dict(recent)) == KEYS
                and owners.items() <= recent
                and "error" not in dict(recent).values()
                and all(counters.listing(member)["meta"]["exclusive-handover"] == "0" for member in alive)
                and all(reset.time < start for reset in counters.resets())
            )

        until(has_settled, "the group settles")
        requests, resets = counters.finish(), [reset for reset in counters.resets() if reset.reason != "new_group"]
        lost, unreported = lost_writes(requests), unreported_losses(requests, resets)
        print(
            f"result: {len(lost)} keys lost writes, {len(set().union(*(reset.keys for reset in resets)))} were reset "
            f"({' '.join(sorted({reset.reason for reset in resets}))}), {len(unreported)} losses were not reported"
        )
        assert bool(lost) == (role == "sender") and not unreported

    repeat(
        scenario,
        has_hosts=fault is partition,
        languages=[language],
        TTL="3s",
        LIMIT="6s",
        TIMEOUT="1s",
        **GROUPS[group][1],
    )


@pytest.mark.parametrize("group", ["http", "grpc"])
@pytest.mark.parametrize("languages", [["go"], pytest.param(["go", "java"], marks=full)], ids="_".join)
def test_tls_and_a_change_of_the_secret(repeat, languages, group):
    def scenario(counters):
        certificate = Certificate(counters.cluster, "members", host=GROUP)
        counters.env |= {"TLS_CERT": certificate.cert, "TLS_KEY": certificate.key}
        (old,) = counters.start("a", SECOND_SECRET=SECRET.upper())
        counters.send(language=languages[-1] if group == "http" else "go")
        (new,) = counters.start("b", HANDOVER_SECRET=SECRET.upper(), SECOND_SECRET=SECRET)
        counters.await_replies(new)
        counters.stop(new)
        assert_nothing_is_lost(counters)
        counters.stop(old)
        assert stats(old)["Sent"] == stats(new)["Received"] > 0 and stats(new)["Sent"] == stats(old)["Received"] > 0
        assert not any(
            stats(member)[name] for member in (old, new) for name in ("Failed", "Resets", "Refused", "Conflicts")
        )

    repeat(scenario, languages=languages, LIMIT=LONG_LIMIT, **GROUPS[group][1])


@pytest.mark.parametrize("group, secret", [("http", "another secret, as long"), ("grpc", "none")])
@pytest.mark.parametrize("language", ["go", pytest.param("java", marks=full)])
def test_members_with_different_secrets_take_nothing_from_each_other(repeat, language, group, secret):
    def scenario(counters):
        (a,) = counters.start("a", LIMIT="2s")
        b = counters.launch("b", HANDOVER_SECRET=secret)
        b.wait_for("denied: a does not accept")
        a.wait_for("refused.* no proof of the group's secret")
        a.terminate()
        assert a.wait() == 1 and "without handing over all keys" in a.log()
        until(lambda: counters.listing(a)["reason"] == "crashed", "it is listed as crashed")
        counters.stop(b)
        assert stats(a)["Refused"] > 0 and stats(a)["Failed"] == 1
        assert (stats(a)["Resets"], stats(a)["Received"], stats(b)["Received"]) == (0, 0, 0)

    repeat(scenario, languages=[language], DRAIN_DELAY="100ms", **GROUPS[group][1])


def test_a_member_with_a_token_needs_a_secret(cluster, commands, tmp_path):
    (tmp_path / "token").write_text("rft_x")
    refuses(
        1,
        'a secret is "none", but the cluster is secured',
        *commands["go"],
        "a",
        f"{cluster.ip}:8080",
        cluster.ip,
        env={"REGFAST_TOKEN_FILE": tmp_path / "token", "SECOND_SECRET": "none"},
    )


@pytest.mark.parametrize("language", ["go", pytest.param("java", marks=full)])
def test_keys_that_visit_a_member_without_the_handover_keep_their_earlier_writes(repeat, language):
    def scenario(counters):
        (a,) = counters.start("a")
        counters.send()
        counters.await_replies(a)
        (plain,) = counters.start("plain", NOT_EXCLUSIVE=1)
        counters.await_replies(plain)
        a.wait_for("has no exclusive handover")
        counters.stop(plain)
        requests = counters.finish()
        _, reset = counters.resets()
        assert reset.reason == "conflict" and set(lost_writes(requests)) <= reset.keys
        by_holder = [request for request in requests if request.member == "a"]
        assert_each_write_counts(by_holder)  # Only the writes at the plain member are lost.
        assert 0 < len(reset.keys) < KEYS and all(request.member != "error" for request in requests)

    repeat(scenario, languages=[language])
