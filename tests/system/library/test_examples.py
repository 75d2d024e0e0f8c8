# SPDX-License-Identifier: MIT
"""The programs of client/examples, against a registry."""

import contextlib
import http.client
import re
import subprocess

import pytest
from harness import TIMEOUT_S, refuses, run

KEYS = ("alice", "bob", "carol", "dave")


@pytest.mark.threads
def test_the_examples_find_a_service_that_answers_http(build, cluster):
    def example(name, *arguments):
        return run(build.dir / "examples" / name, registry.addr, *arguments).stdout

    registry = cluster.registry()
    services = {
        name: cluster.start(
            build.dir / "examples/service", "web", name, "127.0.0.1:0", registry.gossip, f"{cluster.ip}:0"
        )
        for name in ("web-1", "web-2")
    }
    addresses = {name: service.wait_for(r"serves on (\S+)\n")[1] for name, service in services.items()}
    registry.await_alive(*services, group="web")
    assert len(re.findall("web-.* alive", example("list"))) == 2

    matches = example("match", "web", *KEYS).splitlines()
    assert len(matches) == 4
    for _, name, _, addr in map(str.split, matches):
        assert addr == addresses[name]
        with contextlib.closing(http.client.HTTPConnection(addr, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", "/")
            response = connection.getresponse()
            assert (response.version, response.status, response.read()) == (11, 200, f"{name} of web\n".encode())
    assert sorted(example("event_loop", "web", *KEYS).splitlines()) == sorted(matches)
    copies = r": web-[12] at .* a copy on web-[12] at .*\n"
    assert re.fullmatch(f"alice{copies}bob{copies}", example("owners", "web", "alice", "bob"))
    assert "4 threads got 1000000 answers each" in example("local", "web").splitlines()
    assert re.fullmatch(
        r"(web-[12] owner\n){11}(?=(.*\n)*.* copy)(web-[12] \w+\n){29}", example("spread", "web", "alice")
    )
    watch = cluster.start(build.dir / "examples/watch", registry.addr, "web", 600)
    watch.wait_for("(?m)^127.*: web-1 alive web-2 alive$")
    info = example("info")
    assert "placement: v2" in info.splitlines() and f"\n{registry.addr} answers within " in "\n" + info

    ownership = cluster.start(build.dir / "examples/ownership", registry.addr, "web", "web-2", *KEYS)
    for key, name, _, addr in map(str.split, matches):
        ownership.wait_for(f"(?m)^{key} serve$" if name == "web-2" else f"(?m)^{key} redirect to '{addr}'$")

    services["web-1"].stop()
    ownership.wait_for(r"gained from 'web-1': \d\d\.\d%\n(\w+: serve\n){4}")
    registry.await_state("web", "web-1", "left")
    assert len(re.findall("web-1.* left", example("list"))) == 1
    watch.wait_for("(?m)^127.*: web-1 left web-2 alive$")
    assert example("match", "web", *KEYS).count(": web-2 at ") == 4


@pytest.fixture(scope="module")
def registry(module_cluster):
    return module_cluster.registry(warm=True)


@pytest.mark.parametrize(
    "command, code, text",
    [
        ("match {addr} nobody alice", 1, "no such group"),
        ("match 127.0.0.1:99999 web alice", 1, "127.0.0.1:99999"),
        ("event_loop 127.0.0.1:1 web alice", 1, "cannot connect"),
        ("watch 127.0.0.1:1 web 1", 1, "cannot connect"),
        ("service web web-1 nowhere {gossip}", 1, "HOST:PORT"),
        *(
            (command, 2, "usage")
            for command in (
                "match {addr} web",
                "owners {addr} web",
                "list",
                "event_loop {addr} web",
                "watch {addr} web",
                "local {addr}",
                "ownership {addr} web",
                "spread {addr} web",
                "info",
                "service web",
            )
        ),
    ],
)
def test_an_example_says_what_is_wrong(build, registry, command, code, text):
    name, *arguments = command.format(addr=registry.addr, gossip=registry.gossip).split()
    refuses(code, text, build.dir / "examples" / name, *arguments)


def test_info_says_that_a_failure_is_temporary(build):
    result = run(build.dir / "examples/info", "127.0.0.1:1", code=None)
    assert result.returncode != 0 and "try again later" in result.stderr


@pytest.mark.threads
def test_the_example_that_rebalances_registers_and_leaves(build, cluster):
    registry = cluster.registry("-allow-leases")
    served = cluster.start(build.dir / "examples/served", registry.addr, "web", "a", "h:80", stdin=subprocess.PIPE)
    registry.await_state("web", "a", "alive")
    served.popen.stdin.write(b"alice\nbob\n")
    served.popen.stdin.close()
    assert (served.wait(), served.log()) == (0, "")
    registry.await_state("web", "a", "left")
