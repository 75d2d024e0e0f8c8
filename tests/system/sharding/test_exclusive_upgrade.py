# SPDX-License-Identifier: MIT
"""The upgrade from release 0.3.0, the downgrade to it, and a member of 0.2.0 that joins by mistake."""

import sys

import pytest
from counters import ACTIVE_KEYS, GROUP, LANGUAGES, Counters, assert_each_write_counts, language_id, stats, status
from harness import Build, run, until
from harness.go import go
from harness.java import counters_program
from harness.releases import release_tree
from harness.upgrade import Registries, undisturbed_services

pytestmark = [pytest.mark.unsanitized, pytest.mark.full, pytest.mark.timeout(3600)]


def old_command(language, directory):
    """The command of a member of 0.3.0. It sends first copies if FIRST_COPY is set."""
    tree = release_tree("0.3.0")
    program = directory / f"old-counter-{language}"
    if language == "go":
        go("build", "-o", program, "./internal/testprog/counters", cwd=tree / "client/go/regfastgrpc")
        return [program]
    if language == "java":
        return counters_program(tree / "client/java")
    libraries = release_tree("0.3.0", "client/libregfast.so") / "build/release/client"
    if language == "c":
        source = with_option(
            tree / "client/examples/counter.c", ".refuse_version_1 =", '.first_copy = getenv("FIRST_COPY") != NULL'
        )
        flags = "-D_GNU_SOURCE", f"-I{tree}/client/c", f"-L{libraries}", f"-Wl,-rpath,{libraries}"
        run("cc", "-o", program, "-xc", "-", *flags, "-lregfast", "-pthread", input=source)
        return [program]
    source = with_option(
        tree / "client/examples/counter.py", "refuse_version_1=", 'first_copy="FIRST_COPY" in os.environ'
    )
    program.write_text(source)
    variables = f"PYTHONPATH={tree}/client/python", f"REGFAST_LIBRARY={libraries}/libregfast.so.0"
    return ["env", *variables, sys.executable, "-B", program]


def with_option(example, next_option, option):
    """The source of an example, with a further option of the exclusive handover."""
    before, after = example.read_text().split(next_option)
    return f"{before}{option}, {next_option}{after}"


def await_ready(member):
    until(lambda: status(member, "GET", "/ready") == 200, f"{member.name} is ready")


@pytest.mark.parametrize("order", ["stop_first", "start_first"])
@pytest.mark.parametrize(
    "languages, env",
    [
        *(pytest.param([language] * 3, {}, id=f"lang_{language}") for language in LANGUAGES),
        *(pytest.param([language] * 3, {"GRPC": 1}, id=f"lang_{language}-grpc") for language in ("go", "java")),
        pytest.param(LANGUAGES, {}, id="lang_all"),
        *(pytest.param([language] * 3, {"FIRST_COPY": 1}, id=f"lang_{language}-copies") for language in LANGUAGES),
        pytest.param(LANGUAGES, {"FIRST_COPY": 1}, id="lang_all-copies"),
    ],
)
def test_an_upgrade_and_a_downgrade(new_group, commands, tmp_path, languages, env, order):
    """The client touches most keys only before and after the restarts."""
    old = {language: old_command(language, tmp_path) for language in set(languages)}
    new = {language: commands[language] for language in languages}
    counters = new_group(languages=languages, LIMIT=None, **env)
    counters.commands = old | {"client": commands["go"]}
    members = counters.start(*(f"member-{number}" for number in range(len(languages))))
    counters.await_rest(*members)
    counters.send(language="client")
    for release in new, old:
        counters.commands = release
        for index, member in enumerate(members):
            if order == "stop_first":
                counters.stop(member)
            (members[index],) = counters.start(member.id)
            if order == "start_first":
                counters.stop(member)
            counters.await_replies(members[index])
    assert_each_write_counts(counters.finish())


@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_a_member_of_0_2_gets_no_state(new_group, commands, tmp_path, language):
    program = tmp_path / "old-counter"
    go("build", "-o", program, "./internal/counters", cwd=release_tree("0.2.0") / "client/go/regfastgrpc")
    counters = new_group(languages=[language], ACTIVE_KEYS=0)
    members = counters.start_under_load(2)
    counters.commands = {"old": [program]}
    (old,) = counters.start("old", language="old")

    def diagnosis():
        return " ".join(counters.registries[0].regfast("doctor", code=None).stdout.split())

    until(lambda: "old runs regfast 0.2" in diagnosis(), "doctor names the old member")
    old.wait_for(r"reset \S+ timeout")
    old.terminate()
    assert stats(old)["Received"] == 0
    counters.await_rest(*members)
    assert_each_write_counts(counters.finish())


@pytest.mark.both_backends
def test_secured_registries_and_members_follow_the_manual(cluster, commands, tmp_path):
    """The steps are those of docs/compatibility.md."""

    def replace_registries(build, probes_hosts=False):
        cluster.probes_hosts = probes_hosts
        for number in range(3):
            registries.replace(number, build)
        await_services()
        for registry in registries.all:
            assert owners_at(registry) == owners, "the pin and the weight must remain"

    def restart_members(release, **env):
        counters.commands = release
        for index, language in enumerate(LANGUAGES):
            counters.stop(members[index])
            (members[index],) = counters.start(language, language=language, **env)
            await_ready(members[index])

    def owners_at(registry):
        return [registry.get(f"/v1/match/{GROUP}/{key}")["id"] for key in ACTIVE_KEYS]

    old_build = Build(release_tree("0.3.0", "bin/registry", "bin/regfast") / "build/release")
    old = {language: old_command(language, tmp_path) for language in LANGUAGES}
    registries = Registries(cluster, cluster.secure(), old_build)
    counters = Counters(cluster, old, registries.all, languages=LANGUAGES, **registries.secure.variables())
    with undisturbed_services(cluster, registries) as await_services:
        members = counters.start(*LANGUAGES)
        counters.await_rest(*members)
        registries.all[0].regfast("weight", GROUP, "go", 2 * counters.listing(members[0])["weight"])
        pinned = next(key for key in ACTIVE_KEYS if counters.owner(key).id == "c")
        registries.all[0].regfast("pin", GROUP, pinned, "java")
        counters.await_rest(*members)
        owners = owners_at(registries.all[0])
        counters.send()  # this client stays on 0.3.0

        replace_registries(cluster.build)
        restart_members(commands)
        if not cluster.lease_store:  # etcd excludes this option
            replace_registries(cluster.build, probes_hosts=True)

        restart_members(old, REFUSE_VERSION_1=1)
        replace_registries(old_build)
        requests = counters.finish()
    assert_each_write_counts(requests)
    print(f"{len(requests)} writes, of which none failed or was lost")
