# SPDX-License-Identifier: MIT
"""Starts the drivers of docs/internals/conformance.md. RF_DRIVER is the command of one to test instead of ours."""

import os
import shlex

import pytest
from harness.drivers import Driver, driver_command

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
