# SPDX-License-Identifier: MIT
"""A rolling restart from the libraries of 0.2.0, which have version 1 of the handover, to the present ones and back."""
import sys

import pytest
from counters import LANGUAGES, assert_each_write_counts
from harness.go import go
from harness.java import counters_program
from harness.releases import release_tree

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
    return ["env", f"PYTHONPATH={tree}/client/python", f"REGFAST_LIBRARY={build}/client/libregfast.so.0",
            sys.executable, "-B", tree / "client/examples/counter.py"]


@pytest.mark.parametrize("order", ["stop_first", "start_first"])
@pytest.mark.parametrize("languages, env", [
    *(pytest.param([language] * 3, {}, id=f"lang_{language}") for language in LANGUAGES),
    *(pytest.param([language] * 3, {"GRPC": 1}, id=f"lang_{language}-grpc") for language in ("go", "java")),
    pytest.param(LANGUAGES, {}, id="lang_all")])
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
            members[index], = counters.start(member.id)
            if order == "start_first":
                counters.stop(member)
            counters.await_replies(members[index])
        versions.append({counters.listing(member)["meta"].get("exclusive-version") for member in members})
    assert_each_write_counts(counters.finish())
    assert versions == [{"2"}, {None}]
