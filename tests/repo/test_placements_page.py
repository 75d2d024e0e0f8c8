# SPDX-License-Identifier: MIT
"""Runs the definition of v2 exactly as docs/reference/placements.md prints it."""

import doctest
import re
import statistics

import pytest
from harness.placements import PAGE, block, exceptions, vectors


@pytest.fixture
def program():
    pytest.importorskip("xxhash")
    names = {}
    exec(block("python"), names)
    return names


def test_it_gives_the_vectors(program):
    rings = vectors("v2")
    assert sum(len(answers) for _, answers in rings) == 233
    for weights, answers in rings:
        for key, expected in answers.items():
            found = program["owners"](
                {member.encode(): weight for member, weight in weights.items()}, key.encode(), len(expected)
            )
            assert [member.decode() for member in found] == expected, (weights, key)
    assert program["owners"]({b"drained": 0}, b"key") == []


def test_its_extension_gives_the_vectors_with_exceptions(program):
    exec(block("py"), program)
    for ring in exceptions():
        members = {member["id"].encode(): member for member in ring["members"]}
        weights = {name: member["weight"] for name, member in members.items()}
        disabled = {name: member.get("disabled_points", "") for name, member in members.items()}
        pins = {name: [int(pin, 16) for pin in member.get("pins", ())] for name, member in members.items()}
        for key, expected in ring["owners"].items():
            found = program["owners_with_exceptions"](weights, disabled, pins, key.encode(), 3)
            assert [member.decode() for member in found] == expected, (ring["name"], key)


def test_it_gives_the_intermediate_results(program):
    example = doctest.DocTestParser().get_doctest(block("pycon"), program, PAGE.name, None, 0)
    assert doctest.DocTestRunner().run(example) == (0, 5)


def test_it_has_the_stated_bias_beside_one_member(program):
    def share(weight, number):
        weights = {b"a%d" % number: weight, b"b%d" % number: 1000}
        ring = sorted(
            (sector << 32 | offset, member)
            for sector in range(1024)
            for offset, member in program["points"](weights, sector)
        )
        return (
            sum((position - ring[i - 1][0]) % 2**42 for i, (position, member) in enumerate(ring) if member < b"b")
            / 2**42
        )

    rows = re.findall(r"(?m)^\| (\d+) \| (0\.\d+) \|", PAGE.read_text(encoding="utf-8"))
    assert len(rows) == 3
    for weight, stated in [(int(weight), float(stated)) for weight, stated in rows] + [(2000, 1)]:
        mean = statistics.mean(share(weight, number) for number in range(30))
        assert mean * (weight + 1000) / weight == pytest.approx(stated, abs=0.02)
