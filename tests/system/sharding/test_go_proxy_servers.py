# SPDX-License-Identifier: MIT
"""regfast-proxy before Hocuspocus and Socket.IO, with their real clients. `pytest -s` shows the counts."""

import collections
import contextlib
import json
import os
import re
import shutil
import signal
import sqlite3
import time

import pytest
from harness import TOP, need, run
from harness.certificates import Certificate
from harness.proxy import SERVERS, Proxies, build_proxy
from harness.shell import Shell, commands_of

pytestmark = pytest.mark.unsanitized

EXAMPLE = TOP / "client/examples/hocuspocus"
GUIDE = (TOP / "docs/guides/existing-servers.md").read_text()
PAUSE_S = 3  # of traffic between two changes


@pytest.fixture
def program(cluster, monkeypatch, tmp_path_factory):
    """Also puts it into the PATH, and the scripts and their packages into the cluster's directory."""
    program = build_proxy(tmp_path_factory.getbasetemp())
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    need("node", "npm")
    for directory in EXAMPLE, SERVERS:
        shutil.copytree(directory, cluster.dir, dirs_exist_ok=True)
    run("npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit", cwd=cluster.dir, timeout=600)
    with contextlib.closing(sqlite3.connect(cluster.dir / "documents.db")) as database:
        database.execute("PRAGMA journal_mode=WAL")
    return program


class Servers:
    """Three sidecars with their servers, and the changes that they go through."""

    def __init__(self, group, script, *options):
        self.group, self._script, self._options, self.sidecars = group, script, options, {}
        for name in "abc":
            self.start(name)

    def start(self, name):
        self.sidecars[name] = self.group.join(name, *self._options, server=("node", *self._script))
        time.sleep(PAUSE_S)

    def change_as_planned(self):
        for drained in "abc":
            self.start("d")
            self.group.registry.regfast("drain", "rooms", drained, "-wait")
            time.sleep(PAUSE_S)
            self.group.registry.regfast("undrain", "rooms", drained)
            for name in "abc":
                self.sidecars[name].stop()
                self.start(name)
            self.sidecars["d"].stop()


@contextlib.contextmanager
def no_write_is_lost(cluster, *script, **options):
    """Runs clients during the block, and then fills the dictionary that it yields with their counts."""
    clients, counts = cluster.start("node", *script, cwd=cluster.dir, **options), {}
    clients.wait_for("started")
    time.sleep(PAUSE_S)
    yield counts
    clients.stop()
    counts |= json.loads(clients.output())
    print("counts:", counts)
    assert counts["lost"] == 0 and counts["writes"] > 500


def split_documents(cluster):
    holders, split = collections.defaultdict(set), set()
    for server, event, name in map(str.split, (cluster.dir / "memory.log").read_text().splitlines()):
        if event == "loads":
            holders[name].add(server)
        else:
            holders[name].discard(server)
        if len(holders[name]) > 1:
            split.add(name)
    return split


@pytest.fixture
def group(cluster, program):
    return Proxies(cluster, program, [cluster.registry("-allow-leases", "-busy-poll", 0)])


@pytest.mark.data_dirs
@pytest.mark.full
@pytest.mark.parametrize("save_ms", [100, 1500])
def test_hocuspocus_through_planned_changes(cluster, group, save_ms):
    servers = Servers(group, ("documents.mjs", save_ms, "snapshots"), "-mode", "move")
    with no_write_is_lost(cluster, "authors.mjs", group.router().port):
        servers.change_as_planned()
    assert not split_documents(cluster)


@pytest.mark.data_dirs
@pytest.mark.full
def test_a_delay_that_is_shorter_than_a_save_splits_documents(cluster, group):
    servers = Servers(group, ("documents.mjs", 3000, "snapshots"), "-delay", "1ms")
    cluster.start("node", "authors.mjs", group.router().port, cwd=cluster.dir).wait_for("started")
    for name in "de":
        servers.start(name)
    assert split_documents(cluster)


@pytest.mark.data_dirs
@pytest.mark.full
@pytest.mark.parametrize("victim", ["server", "sidecar"])
def test_hocuspocus_that_saves_each_edit_through_kills(cluster, group, victim):
    servers = Servers(group, ("documents.mjs", 100, "edits"), "-mode", "move")
    with no_write_is_lost(cluster, "authors.mjs", group.router().port):
        for name in "abcab":
            sidecar = servers.sidecars[name]
            server = int(run("pgrep", "-P", sidecar.pid, "-f", "^node").stdout)
            os.kill(server if victim == "server" else sidecar.pid, signal.SIGKILL)
            assert sidecar.wait() != 0
            time.sleep(PAUSE_S)
            servers.start(name)


@pytest.mark.data_dirs
@pytest.mark.full
def test_socket_io_through_planned_changes(cluster, group):
    servers = Servers(group, ["games.mjs"], "-mode", "carry")
    with no_write_is_lost(cluster, "players.mjs", f"http://127.0.0.1:{group.router().port}"):
        servers.change_as_planned()


@pytest.mark.full
def test_socket_io_in_a_secured_cluster_and_without_registries(cluster, program):
    secure, secret = cluster.secure(), cluster.dir / "secret"
    secure.add("router", "read:rooms")
    secure.add("sidecar", "read:rooms", "register:rooms")
    secret.write_text(os.urandom(16).hex())
    public, inner = Certificate(cluster, "routers", host="127.0.0.1"), Certificate(cluster, "sidecars", host="rooms")
    group = Proxies(
        cluster,
        program,
        cluster.registries(3, *secure.options, "-busy-poll", 0),
        "-ca",
        secure.ca,
        "-member-ca",
        inner.cert,
    )
    servers = Servers(
        group,
        ["games.mjs"],
        "-mode",
        "carry",
        "-token-file",
        secure.token_file("sidecar"),
        "-secret-file",
        secret,
        *inner.options,
    )
    routers = [
        group.router("-token-file", secure.token_file("router"), *public.options).await_ready() for _ in range(2)
    ]

    def players():
        return no_write_is_lost(
            cluster,
            "players.mjs",
            *(f"https://127.0.0.1:{router.port}" for router in routers),
            env={"NODE_EXTRA_CA_CERTS": public.cert},
        )

    with players() as counts:
        servers.change_as_planned()
    assert counts["refused"] == 0
    with players() as counts:
        for registry in group.registries:
            registry.kill()
        time.sleep(30)
    assert counts["refused"] == counts["cutHandshakes"] == counts["unanswered"] == 0


@pytest.mark.full
def test_the_guide(cluster, build, program):
    """The shell has no network, so the first command runs outside it."""
    (install, _), *others = commands_of(GUIDE.split("\n## ")[1])
    assert len(others) == 5
    shell = Shell(cluster, build)
    run("bash", "-ec", install.replace("/usr/share/doc/regfast", str(TOP)), cwd=cluster.dir / "home", timeout=600)
    shell.follow(GUIDE.replace(install, "cd hocuspocus"))
    assert shell.run("kill %2 && wait %2") == 0
    shell.run("kill $(jobs -p); wait")


def test_the_guide_shows_code_that_is_run():
    sources = "".join(path.read_text() for directory in (EXAMPLE, SERVERS) for path in directory.glob("*.mjs"))
    glue, *others = re.findall(r"(?ms)^```js\n(.*?)^```", GUIDE)
    assert glue == (EXAMPLE / "sharding.mjs").read_text().partition("\n")[2]
    assert others and all(block in sources for block in others)
