# SPDX-License-Identifier: MIT
"""Fixtures for the groups of tests/harness/counters.py, proxy.py and reminders.py."""

import sys
import tempfile

import pytest
from harness import TOP
from harness.counters import ACTIVE_KEYS, LIMIT, Counters
from harness.drivers import go_program
from harness.go import MODULE
from harness.java import counters_program
from harness.proxy import Proxies, build_proxy
from harness.reminders import Group


class Commands(dict):
    def __missing__(self, language):
        """Only the tests with Java need its tools."""
        assert language == "java"
        self[language] = counters_program()
        return self[language]


@pytest.fixture(scope="session")
def commands(build, regfast):
    return Commands(
        go=go_program(build, "counters", race=False, module=MODULE / "regfastgrpc"),
        c=[build.dir / "examples/counter"],
        python=[sys.executable, TOP / "client/examples/counter.py"],
    )


@pytest.fixture
def new_group(cluster, commands):
    """new_group(...) starts registries, and returns Counters with a short time limit and a client that sends few requests."""

    def start(registries=1, has_hosts=False, **options):
        started = []
        for _ in range(registries):
            started.append(
                cluster.registry(
                    "-allow-leases",
                    "-workers",
                    1,
                    "-busy-poll",
                    0,
                    "-data-dir",
                    tempfile.mkdtemp(dir=cluster.dir),
                    join=started[0] if started else None,
                    host=cluster.host() if has_hosts else None,
                    warm=True,
                )
            )
        for registry in started:
            registry.await_alive(*(other.id for other in started))
        defaults = {"LIMIT": f"{LIMIT}s", "ACTIVE_KEYS": len(ACTIVE_KEYS)}
        return Counters(cluster, commands, started, has_hosts=has_hosts, **defaults | options)

    return start


@pytest.fixture
def group(cluster, regfast):
    pytest.importorskip("uvicorn")
    pytest.importorskip("sortedcontainers")
    return Group(cluster)


@pytest.fixture
def proxy_program(request, tmp_path_factory):
    """The first stage of CI saves the time for a build with the race detector."""
    return build_proxy(
        tmp_path_factory.getbasetemp(), *(["-race"] if request.node.get_closest_marker("extended") else [])
    )


@pytest.fixture
def proxies(cluster, proxy_program):
    registry = cluster.registry(
        "-allow-leases", "-workers", 1, "-busy-poll", 0, "-data-dir", cluster.memory_dir(), warm=True
    )
    return Proxies(cluster, proxy_program, [registry], "-drain", "200ms")
