# SPDX-License-Identifier: MIT
"""What the conformance suite does not show of the Java library. Its unit tests run in tools/test, before these."""

import contextlib
import os
import re
import shutil
import time

import pytest
from harness import TOP, assert_in_time, run, until
from harness.drivers import Driver, driver_command
from harness.java import JVM, ROOT, class_path, java_program, maven

pytestmark = pytest.mark.unsanitized  # once is enough

CLOSED = "127.0.0.1:1"
OPTIONS = "-allow-leases", "-workers", 1
FUZZ_TARGETS = [
    f"{path.stem}#{name}"
    for path in sorted(ROOT.glob("*/src/test/**/*.java"))
    for name in re.findall(r"void (fuzz\w+)\(", path.read_text(encoding="utf-8"))
]


@pytest.fixture
def registry(cluster):
    return cluster.registry(*OPTIONS)


def scenario(registry, name, *jvm_options):
    return [*java_program("regfast.programs.Scenarios", *jvm_options), registry.addr, name]


def member(cluster, registries, name, ttl, host=None):
    driver = cluster.start(
        *driver_command(cluster.build, "java"),
        ",".join(registry.addr for registry in registries),
        "web",
        name=name,
        kind=Driver,
        host=host,
    )
    driver.do("register", name, CLOSED, ttl, 0, 0)
    driver.reaches("joined", "state")
    return driver


@pytest.mark.realtime  # a JVM that gets no CPU for two seconds loses its lease
@pytest.mark.parametrize("name", ["lookups", "standby", "blocked_callbacks"])
def test_scenario(registry, name):
    run(*scenario(registry, name), timeout=120)


@pytest.mark.extended
@pytest.mark.parametrize("placement", ["v2", "crc32"])
def test_the_map_and_tasks(build, placement):
    env = {
        "REGFAST_TEST_REGISTRY": build.registry,
        "REGFAST_LOG_LEVEL": "error",
    }  # the registry must not inherit the level
    run(*java_program("regfast.programs.MapScenarios"), placement, env=env, timeout=240)


def test_a_store_cannot_close_its_member(registry):
    run(*scenario(registry, "close_in_store"), timeout=120)


def test_a_large_value_moves_and_an_unreadable_key_stays_alone(registry):
    run(*scenario(registry, "large_and_unreadable"), timeout=120)


def run_spring(registry, main_class):
    *jvm, path, _ = java_program(main_class, module="regfast-spring-boot-starter")
    run(
        *jvm,
        re.sub(r":[^:]*spring-cloud-gateway[^:]*", "", path),  # The gateways lack their own dependencies here.
        main_class,
        "--spring.main.web-application-type=none",
        "--spring.application.name=web",
        f"--regfast.registries={registry.addr}",
        f"--regfast.member.address={CLOSED}",
        "--regfast.member.drain-delay=10ms",
        timeout=120,
    )


def test_a_restarted_spring_context_needs_a_new_map(registry):
    run_spring(registry, "regfast.spring.Restarts")


@pytest.mark.extended
def test_a_spring_bean_can_save_the_map_when_it_is_destroyed(registry):
    run_spring(registry, "regfast.spring.Saving")


def test_a_callback_may_close_the_client(registry):
    assert "still runs" not in run(*scenario(registry, "close_in_callback"), timeout=120).stderr
    registry.await_state("web", "a", "left")


@pytest.mark.realtime
def test_the_lease_and_the_watch_survive_a_full_heap(registry):
    run(*scenario(registry, "out_of_memory", "-Xmx24m"), timeout=120)


@pytest.mark.full
def test_a_search_survives_a_full_heap(registry):
    run(*scenario(registry, "out_of_memory_in_a_search", "-Xmx24m"), timeout=120)


def test_an_error_within_a_step_of_the_handover_is_a_crash(registry):
    assert "restart it" in run(*scenario(registry, "error_in_a_handover"), timeout=120).stderr
    until(lambda: registry.members("web")["a"]["reason"] == "crashed")


def test_a_weight_during_shutdown_fails_and_loses_no_key(registry):
    run(*scenario(registry, "weight_during_shutdown"), timeout=120)
    registry.await_state("web", "b", "left")


def test_a_successor_is_registered_before_its_server_runs(registry):
    run(*scenario(registry, "successor_without_server"), timeout=120)


def test_a_shutdown_fails_if_closing_leaves_keys_behind(registry):
    assert "so they will be reset" in run(*scenario(registry, "close_during_shutdown"), timeout=120).stderr
    until(lambda: registry.members("web")["a"]["reason"] == "crashed")


def test_a_member_drains_after_a_lost_lease(cluster, registry):
    program = cluster.start(*scenario(registry, "drain_after_a_lost_lease"))
    program.wait_for("has joined")
    with registry.paused():
        program.wait_for("is leaving")
    assert program.wait() == 0


def test_groups_are_listed_across_pages(registry):
    groups = [f"{number:03}{'g' * 250}" for number in range(300)]
    for group in groups:
        registry.write("PUT", f"/v1/groups/{group}/members/a", {"addr": CLOSED, "ttl": 600})
    until(lambda: registry.members(groups[-1]))
    assert run(*scenario(registry, "groups"), timeout=120).stdout.split() == [*groups, "registry-group"]


def test_only_a_failure_ends_requests(cluster, registry):
    leaving, crashing = (member(cluster, [registry], name, 600) for name in ("leaving", "crashing"))
    registry.await_alive("leaving", "crashing", group="web")
    observer = cluster.start(*scenario(registry, "failure"))
    observer.wait_for("waiting")
    leaving.do("leave")
    crashing.kill()
    assert observer.wait() == 0
    assert observer.output() == f"MEMBER_FAILED member 'crashing' of 'web' at {CLOSED} has failed\n"


@pytest.mark.realtime
def test_a_killed_jvm_is_out_within_a_second(cluster):
    registries = cluster.registries(3, *OPTIONS)
    driver = member(cluster, registries, "a", 3600)
    for registry in registries:
        registry.await_state("web", "a", "alive")
    driver.do("weight", 7)  # a confirmed write, which the registries need not have had at first
    killed = time.monotonic()
    driver.kill()
    for registry in registries:
        registry.await_state("web", "a", "failed")
    seconds = time.monotonic() - killed
    print(f"out of the ring at all three registries after {seconds:.3f} s")
    assert_in_time(seconds, 1)


@pytest.mark.realtime  # the freeze must come while a renewal is unacknowledged
@pytest.mark.parametrize("is_partitioned", [False, True], ids=["frozen", "frozen_in_a_partition"])
def test_a_frozen_jvm_is_back_only_when_it_runs(cluster, is_partitioned):
    """Java cannot set TCP_USER_TIMEOUT, so the kernel delivers the last renewal when the partition ends."""

    def unacknowledged():
        return re.findall(r"(?m)^ESTAB +\d+ +[1-9]", host.run("ss", "-tnH").stdout)

    ttl, host, registry = 3, cluster.host(), cluster.registry(*OPTIONS, host=cluster.host())
    driver = member(cluster, [registry], "a", ttl, host)
    member(cluster, [registry], "other", 600, cluster.host())  # a registry keeps a group whose members are all silent
    time.sleep(ttl / 3)
    with contextlib.ExitStack() as pause:
        with cluster.partition(host) if is_partitioned else contextlib.nullcontext():
            until(lambda: unacknowledged() or not is_partitioned, "a renewal is on its way")
            pause.enter_context(driver.paused())
            registry.await_state("web", "a", "failed")
            time.sleep(1)
        expired = registry.members("web")["a"]
        until(lambda: not unacknowledged(), "the renewal is delivered or refused")
        time.sleep(1)
        assert registry.members("web")["a"] == expired
    registry.await_state("web", "a", "alive")


@pytest.mark.realtime  # the member drains for only two seconds
def test_the_programs_of_the_guide(cluster, registry):
    """They run on the module path, with only the library and hash4j."""

    def source(name, text):
        (cluster.dir / name).write_text(text.replace("127.0.0.1:9800", registry.addr))
        return cluster.dir / name

    lookup, registration, *_ = re.findall(r"(?ms)^```java\n(.*?)^```", (TOP / "docs/guides/java.md").read_text())
    modules = [entry for entry in class_path("regfast").split(":") if re.search("/hash4j/|target/classes", entry)]
    command = *JVM, "--module-path", ":".join(modules), "--add-modules", "regfast"
    registry.service("web", "web-1", "127.0.0.1:8081")
    assert run(*command, source("Lookup.java", lookup), timeout=120).stdout == "web-1 is at 127.0.0.1:8081\n"

    service = cluster.start(
        *command,
        source(
            "Carts.java",
            f"""import regfast.*;
        class Carts {{ public static void main(String[] arguments) throws Exception {{
            Client client = Client.builder("127.0.0.1:9800").build();
            {registration}
            System.err.println("registered");
            Thread.sleep(Long.MAX_VALUE);
        }} }}""",
        ),
    )
    service.wait_for("registered")
    service.terminate()
    for state in "draining", "left":
        registry.await_state("carts", "carts-1", state)
    service.wait()


@pytest.mark.full
@pytest.mark.parametrize("target", FUZZ_TARGETS)
def test_fuzz(tmp_path, target):
    copy = shutil.copytree(ROOT, tmp_path / "java", ignore=shutil.ignore_patterns("target"))
    seconds = os.environ.get("RF_FUZZ_SECONDS", "30")
    result = maven(
        "test",
        f"-Dtest={target}",
        "-Dsurefire.failIfNoSpecifiedTests=false",
        f"-Djazzer.max_duration={seconds}s",
        f"-Dregfast.root={TOP}",
        cwd=copy,
        env={"JAZZER_FUZZ": 1},
    )
    print(re.search(r"Done \d+ runs in \d+ second", result.stdout + result.stderr)[0])
