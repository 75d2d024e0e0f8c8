# SPDX-License-Identifier: MIT
"""A host without a port, and the wrong one of a registry's two ports, in the programs and the libraries."""

import re
import socket
import sys

import pytest
from harness import TIMEOUT_S, until

KEY = "MDEyMzQ1Njc4OWFiY2RlZg=="
QUICK = "-workers", 1, "-gossip-option", "leave-propagate=1ms"
PYTHON_MEMBER = """
import regfast, signal, sys
member = regfast.register(group="web", id=sys.argv[1], addr="h:1", registries=sys.argv[2], keyring_file=sys.argv[3] or None)
signal.pause()
"""


@pytest.mark.unsanitized
@pytest.mark.parametrize("is_secured", [False, True], ids=["plain", "secured"])
@pytest.mark.parametrize(
    "ports, suffix",
    [
        ((7370, 9800), ""),
        ((7370, 9800), ":7370"),
        ((7370, 9800), ":9800"),
        ((7371, 9800), ""),
        ((7370, 9801), ""),
        ((9800, 7370), ":7370"),
        ((9800, 7370), ":9800"),
    ],
    ids=str,
)
def test_whatever_gossips_joins_by_the_host_or_either_port(cluster, regfast, is_secured, ports, suffix):
    host = cluster.host()
    secure = cluster.secure() if is_secured else None
    options = *QUICK, *(secure.options if secure else ())
    first = cluster.registry(*options, "-bind", f"{host.ip}:{ports[0]}", "-addr", f"{host.ip}:{ports[1]}", host=host)
    seed = host.ip + suffix
    second = cluster.registry(*options, "-registries", seed, host=host)
    cluster.service(seed, "web", "command", "h:1", *(("-keyring-file", secure.keyring) if secure else ()), host=host)
    cluster.start(sys.executable, "-Bc", PYTHON_MEMBER, "library", seed, secure.keyring if secure else "", host=host)
    for registry in first, second:
        registry.await_alive("command", "library", group="web")
        until(lambda: registry.info()["registries_connected"] == 2)
        assert registry.info()["cluster_size"] == 2


def test_a_host_with_neither_default_port_gets_the_remedy(cluster):
    host = cluster.host()
    for node in (
        cluster.registry(*QUICK, "-registries", host.ip, host=host),
        cluster.service(host.ip, "web", "a", "h:1", host=host),
    ):
        node.wait_for("by default a registry has 7370 for gossip and 9800 for clients")


@pytest.mark.realtime  # a client that times out cannot tell why
@pytest.mark.unsanitized
@pytest.mark.parametrize("kind", ["plain", "encrypted", "labelled", "secured"])
def test_a_client_that_gets_the_gossip_port_names_the_client_port(cluster, regfast, monkeypatch, kind):
    secure = cluster.secure()
    options = {
        "plain": (),
        "encrypted": cluster.keyring(KEY),
        "labelled": ("-label", "blue"),
        "secured": secure.options,
    }
    gossip = cluster.registry(*QUICK, *options[kind]).gossip
    for name, value in secure.variables().items() if kind == "secured" else ():
        monkeypatch.setenv(name, value)
    remedy = r"\b9800\b"
    for command in "", "match web k", "members web", "doctor -wait 0", "history web", "hot web", "drain web a", "ping":
        result = cluster.regfast("-s", gossip, *command.split(), code=None)
        assert result.returncode != 0 and re.search(remedy, result.stderr), (command, result.stderr)
    for command in "watch web", "register -lease -group web -id a -addr h:1 -check none":
        cluster.start(cluster.build.regfast, "-s", gossip, *command.split()).wait_for(remedy)
    with regfast.Client(gossip) as client, pytest.raises(regfast.Error, match=remedy):
        client.match("web", "k")


@pytest.mark.realtime
def test_a_watch_keeps_the_cause_while_its_next_connection_has_no_answer(cluster):
    listener = cluster.enter(socket.create_server((cluster.ip, 0)))
    listener.settimeout(TIMEOUT_S)
    watch = cluster.start(cluster.build.regfast, "-s", f"{cluster.ip}:{listener.getsockname()[1]}", "watch", "web")
    listener.accept()[0].close()
    assert "the last failure" in watch.wait_for("no update in time.*\n")[0]


def test_the_command_line_of_the_go_registry(cluster):
    def start(line):
        return cluster.start(cluster.build.registry, *line.split(), host=host)

    host = cluster.host()
    start("-id=app_registry_1 -bind=:7370 -bind-advertise= -registries= -addr=:9800 -advertise=").wait_for("started")
    start(
        f"-id app_registry_2 -bind :7371 -bind-advertise {host.ip}:7371 -registries {host.ip}:7370,, "
        f"-addr :9801 -advertise {host.ip}:9801"
    )
    until(
        lambda: (
            f"app_registry_2\t{host.ip}:9801"
            in cluster.regfast("members", "registry-group", host=host, code=None).stdout
        )
    )
