# SPDX-License-Identifier: MIT
"""Starts the drivers of docs/internals/conformance.md. RF_DRIVER is the command of one to test instead of ours."""

import os
import shlex
import sys

import pytest
from harness import TOP
from harness.drivers import Driver, driver_command, go_program
from harness.go import MODULE
from harness.java import counters_program

pytest.register_assert_rewrite("scenarios")

from scenarios import COUNTER_LIBRARIES  # noqa: E402

LIBRARIES = [
    "c",
    pytest.param("python", marks=[pytest.mark.unsanitized, pytest.mark.extended]),  # it wraps the C library
    pytest.param("go", marks=pytest.mark.unsanitized),
    pytest.param("java", marks=pytest.mark.unsanitized),
]


@pytest.fixture(scope="session", params=["other"] if "RF_DRIVER" in os.environ else LIBRARIES)
def command(request, build):
    if request.param == "other":
        return shlex.split(os.environ["RF_DRIVER"])
    if request.param == "python":
        request.getfixturevalue("regfast")
    return driver_command(build, request.param)


@pytest.fixture
def start(cluster, command):
    """start(REGISTRY..., group=, env=, host=) returns a new Driver."""
    return lambda *registries, group="web", **options: cluster.start(
        *command, ",".join(registry.addr for registry in registries), group, name="driver", kind=Driver, **options
    )


@pytest.fixture(
    scope="module", params=["other"] if "RF_COUNTER" in os.environ or "RF_DRIVER" in os.environ else COUNTER_LIBRARIES
)
def program(request, build):
    """The command of a member that counts requests with the exclusive handover. RF_COUNTER replaces ours."""
    if request.param == "other":
        assert "RF_COUNTER" in os.environ, "set RF_COUNTER too, or leave these tests out with -k 'not exclusive'"
        return shlex.split(os.environ["RF_COUNTER"])
    if request.param == "python":
        request.getfixturevalue("regfast")
        return [sys.executable, TOP / "client/examples/counter.py"]
    if request.param == "java":
        return counters_program()
    if request.param == "go":
        return go_program(build, "counters", race=False, module=MODULE / "regfastgrpc")
    return [build.dir / "examples/counter"]
