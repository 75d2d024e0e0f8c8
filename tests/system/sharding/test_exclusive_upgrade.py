# SPDX-License-Identifier: MIT
"""The upgrade from release 0.2.0, whose libraries have version 1 of the handover, and the downgrade to it."""

import sys

import pytest
from counters import ACTIVE_KEYS, GROUP, LANGUAGES, Counters, assert_each_write_counts, status
from harness import Build, until
from harness.go import go
from harness.java import counters_program
from harness.releases import release_tree
from harness.upgrade import Registries, undisturbed_services

pytestmark = [pytest.mark.unsanitized, pytest.mark.full, pytest.mark.timeout(3600)]


def old_command(language, directory):
    tree = release_tree("0.2.0")
    if language == "go":
        go("build", "-o", directory / "old-counters", "./internal/counters", cwd=tree / "client/go/regfastgrpc")
        return [directory / "old-counters"]
    if language == "java":
        return counters_program(tree / "client/java")
    build = release_tree("0.2.0", "example_counter") / "build/release"
    if language == "c":
        return [build / "examples/counter"]
    return [
        "env",
        f"PYTHONPATH={tree}/client/python",
        f"REGFAST_LIBRARY={build}/client/libregfast.so.0",
        sys.executable,
        "-B",
        tree / "client/examples/counter.py",
    ]


def handover_versions(counters, members):
    return {counters.listing(member)["meta"].get("exclusive-version") for member in members}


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
    old = {language: old_command(language, tmp_path) for language in set(languages)}
    new = {language: commands[language] for language in languages}
    counters = new_group(languages=languages, LIMIT=None, **env)
    counters.commands = old | {"client": commands["go"]}
    members = counters.start(*(f"member-{number}" for number in range(len(languages))))
    counters.await_rest(*members)
    counters.send(language="client")
    versions = []
    for release in new, old:
        counters.commands = release
        for index, member in enumerate(members):
            if order == "stop_first":
                counters.stop(member)
            (members[index],) = counters.start(member.id)
            if order == "start_first":
                counters.stop(member)
            counters.await_replies(members[index])
        versions.append(handover_versions(counters, members))
    assert_each_write_counts(counters.finish())
    assert versions == [{"2"}, {None}]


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
            if release is commands:
                until(lambda: status(members[index], "GET", "/ready") == 200, f"{language} is ready")
            else:
                counters.await_replies(members[index])
        assert handover_versions(counters, members) == {"2" if release is commands else None}

    def owners_at(registry):
        return [registry.get(f"/v1/match/{GROUP}/{key}")["id"] for key in ACTIVE_KEYS]

    old_build = Build(release_tree("0.2.0", "bin/registry", "bin/regfast") / "build/release")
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
        counters.send()  # this client stays on 0.2.0

        replace_registries(cluster.build)
        restart_members(commands)
        restart_members(commands, REFUSE_VERSION_1=1)
        if not cluster.lease_store:  # etcd excludes this new option
            replace_registries(cluster.build, probes_hosts=True)

        restart_members(commands)
        restart_members(old)
        replace_registries(old_build)
        requests = counters.finish()
    assert_each_write_counts(requests)
    print(f"{len(requests)} writes, of which none failed or was lost")
