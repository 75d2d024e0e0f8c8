# SPDX-License-Identifier: MIT
"""Encrypted clusters: regfast keyring, SIGHUP, options, regfast register."""

import json
import re
import resource
import signal
import stat
from pathlib import Path

import pytest
from harness import refuses, run, until
from harness.keys import fingerprint, key_on_input
from harness.keys import write_keyring as write

A = "b2xkIGtleSBvZiAzMiBieXRlcyBmb3IgdGhlIHRlc3Q="  # 32 bytes
B = "bmV3IGtleSBvZiAyNCBieXRlcyBsb25n"  # 24
C = "dGhpcmQga2V5IG9mIDE2IQ=="  # 16


@pytest.fixture(autouse=True)
def no_log_has_a_key(cluster, monkeypatch):
    monkeypatch.chdir(cluster.dir)  # messages shorten long paths
    yield
    for log in cluster.dir.glob("*.log"):
        assert not any(key in log.read_text(errors="replace") for key in (A, B, C)), log


def encrypted(cluster, name, initial, *options, **keywords):
    """A registry with a keyring file and an admin socket."""
    keyring = write(Path(f"{name}.keys"), initial)
    registry = cluster.registry("-keyring-file", keyring, "-admin", f"{name}.sock", *options, name=name, **keywords)
    registry.keyring = keyring
    return registry


def keys(registry, *arguments, code=0):
    arguments, key = key_on_input(arguments)
    result = registry.cluster.regfast("-admin", f"{registry.id}.sock", "keyring", *arguments, code=code, input=key)
    assert not any(key in result.stdout + result.stderr for key in (A, B, C))
    assert code != 0 or result.stderr == ""
    return result


def listed(registry):
    """[(key, nodes that have it, nodes that use it)], in the order A, B, C."""
    rows = (line.split("\t") for line in keys(registry, "list").stdout.splitlines())
    counts = {name: (int(nodes), int(primary)) for name, nodes, primary in rows}
    found = [(key, *counts.pop(fingerprint(key))) for key in (A, B, C) if fingerprint(key) in counts]
    assert not counts
    return found


def stored(registry):
    assert stat.S_IMODE(registry.keyring.stat().st_mode) == 0o600
    return json.loads(registry.keyring.read_text())


def reload(registry, outcome="signal=SIGHUP: keyring file read"):
    registry.send_signal(signal.SIGHUP)
    registry.wait_for(re.escape(outcome))


@pytest.fixture
def pair(cluster):
    a = encrypted(cluster, "a", [A])
    b = encrypted(cluster, "b", [A], join=a)
    a.await_alive("a", "b")
    b.await_alive("a", "b")
    return a, b


@pytest.mark.threads
def test_rotation_reaches_every_registry_and_outlives_a_restart(cluster, pair):
    a, b, c = registries = *pair, encrypted(cluster, "c", [A], join=pair[0])
    for registry in registries:
        registry.await_alive("a", "b", "c")
    assert listed(a) == [(A, 3, 3)]
    assert keys(b, "install", B).stdout == ""
    assert listed(c) == [(A, 3, 3), (B, 3, 0)]
    assert keys(c, "use", fingerprint(B)).stdout == ""
    assert listed(a) == [(A, 3, 0), (B, 3, 3)]
    assert [stored(registry) for registry in registries] == [[B, A]] * 3
    assert keys(a, "remove", A).stdout == ""
    [line] = keys(b, "list", "--json").stdout.splitlines()
    result = json.loads(line)
    assert (result["nodes_count"], result["answers_count"], result["errors_count"]) == (3, 3, 0)
    assert {"name": "c", "state": "done", "message": "", "keyring": "file", "keys": [fingerprint(B)]} in result["nodes"]
    assert result["keys"] == [{"fingerprint": fingerprint(B), "nodes": 3, "primary": 3}]
    assert [stored(registry) for registry in registries] == [[B]] * 3

    c.stop()
    c = c.again("-addr", "127.0.0.1:0")
    c.await_alive("a", "b", "c")
    assert listed(c) == [(B, 3, 3)]


def test_a_failure_on_one_node_is_reported_and_can_be_retried(cluster, pair):
    a, b = pair
    limits = resource.prlimit(b.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(b.pid, resource.RLIMIT_FSIZE, (0, limits[1]))  # as a full disk
    result = keys(a, "install", B, code=1)
    assert f"node 'b': failed: keyring file '{b.keyring}': not written" in result.stderr
    assert "keyring install: 2 of 2 nodes responded, 1 with an error" in result.stderr
    assert result.stdout == ""
    result = json.loads(keys(a, "install", B, "--json", code=1).stdout)
    assert (result["nodes_count"], result["answers_count"], result["errors_count"]) == (2, 2, 1)
    assert listed(a) == [(A, 2, 2), (B, 1, 0)]
    assert stored(b) == [A]
    assert "node 'b' lacks the key, and would be cut off" in keys(a, "use", B, "-force", code=1).stderr
    assert listed(a) == [(A, 2, 2), (B, 1, 0)]
    resource.prlimit(b.pid, resource.RLIMIT_FSIZE, limits)
    assert keys(a, "install", B).stdout == ""
    assert listed(b) == [(A, 2, 2), (B, 2, 0)]

    assert "node 'a' encrypts with the key: use another one first" in keys(b, "remove", A, code=1).stderr
    assert "node 'a' lacks the key" in keys(b, "use", C, code=1).stderr
    assert f"no node has the key {fingerprint(C)}" in keys(b, "remove", fingerprint(C), code=3).stderr

    with b.paused():
        result = keys(a, "list", code=1)
    assert "node 'b': no-answer" in result.stderr
    assert "keyring list: 1 of 2 nodes responded, 0 with an error" in result.stderr
    assert set(result.stdout.splitlines()) == {f"{fingerprint(A)}\t1\t1", f"{fingerprint(B)}\t1\t0"}


def test_wrong_usage_ends_with_2_and_a_missing_socket_with_4(build, cluster):
    a = encrypted(cluster, "a", [A])
    command = (build.regfast, "-admin", "a.sock", "keyring")
    for arguments, text in (
        ("", "keyring"),
        ("install", "install, use or remove and a KEY"),
        (f"list {A}", "install, use or remove and a KEY"),
        (f"burn {A}", "allowed list, install, use, remove"),
        *((f"{step} {B}", "- with the key on standard input") for step in ("install", "use", "remove")),
        ("list -relay-factor 6", "0..5"),
    ):
        assert B not in refuses(2, text, *command, *arguments.split())
    for key in "short", "Zm9vYmFy":
        refuses(2, "base64 of 16, 24 or 32 bytes", *command, "install", "-", input=key)
    refuses(2, "REGFAST_ADMIN", build.regfast, "keyring", "list")
    refuses(4, "none.sock", build.regfast, "-admin", "none.sock", "keyring", "list")
    cluster.regfast("keyring", "list", env={"REGFAST_ADMIN": "a.sock"})
    a.kill()
    refuses(4, "no registry serves it", *command, "list")


def test_a_key_in_place_of_its_file_is_not_shown(build):
    result = run(build.registry, "-check-config", env={"REGFAST_KEYRING_FILE": A}, code=2)
    assert "expected a path, not a key" in result.stderr and A not in result.stderr


def test_a_registry_without_keys_lists_and_reloads_none(cluster):
    plain = cluster.registry("-admin", "plain.sock", name="plain")
    assert "node 'plain': failed" in keys(plain, "list", code=1).stderr
    reload(plain, "nothing to reload")


@pytest.mark.threads
def test_sighup_reloads_the_file(pair):
    a, b = pair
    write(a.keyring, [A, B])
    write(b.keyring, [B, A])
    assert listed(a) == [(A, 2, 2)]
    reload(a)
    reload(b)
    assert listed(a) == [(A, 2, 1), (B, 2, 1)]
    assert a.alive() == {"a", "b"}


def test_the_keys_stay_if_sighup_finds_a_bad_file(cluster):
    a = encrypted(cluster, "a", [B, A])
    for spoil, reason in (
        (lambda: write(a.keyring, f'["{C}"'), "line 1: entry 1: unexpected end of file after the key"),
        (lambda: write(a.keyring, f'["{C}",\n "not a key"]'), "line 2: entry 2: key of 9 characters"),
        (lambda: write(a.keyring, []), "line 1: the array is empty"),
        (lambda: write(a.keyring, [C], 0o644), "mode 0644"),
        (a.keyring.unlink, "No such file"),
    ):
        spoil()
        reload(a, f"the keyring is unchanged: keyring file '{a.keyring}': {reason}")
        assert listed(a) == [(A, 1, 0), (B, 1, 1)]
    write(a.keyring, [C])
    reload(a)
    assert listed(a) == [(C, 1, 1)]


def test_unencrypted_gossip_on_an_open_address_is_warned_of(cluster):
    log = cluster.registry("-bind", "0.0.0.0:0").log()
    assert re.search(
        r"insecure_ports .*-bind 0.0.0.0:\d+ can join, read and change the cluster; use regfast secure init", log
    )
    for options in cluster.keyring(A), ("-bind", "127.0.0.1:0"):
        assert "insecure" not in cluster.registry("-bind", "0.0.0.0:0", *options).log()


def test_one_warning_names_each_open_port_and_what_it_allows(cluster):
    def exposures(*options):
        log = cluster.registry("-addr", "0.0.0.0:0", "-bind", "0.0.0.0:0", "-dns", "0.0.0.0:0", *options).log()
        assert log.count("insecure_ports") <= 1
        return dict(re.findall(r"reaches -(\w+) 0.0.0.0:\d+ can ([^;]+);", log))

    assert exposures() == {
        "addr": "read all groups",
        "bind": "join, read and change the cluster",
        "dns": "resolve all groups",
    }
    assert exposures(*cluster.keyring(A), "-allow-leases") == {
        "addr": "read all groups, and add, change and remove leased members",
        "dns": "resolve all groups",
    }
    secure = cluster.secure()
    assert exposures(*secure.options) == {}
    secure.add("anonymous", "read:web")
    assert exposures(*secure.options) == {
        "addr": "use the grants of anonymous",
        "dns": "resolve the groups that DNS may read",
    }


def test_bad_keys_and_labels_are_refused_at_the_start(cluster):
    keyring = write(Path("a.keys"), [A])
    refuses(1, "label of 256 bytes, allowed 0..255", *cluster.registry_command("-label", "l" * 256))
    for spoil, text in (
        (lambda: keyring.chmod(0o640), "mode 0640 lets other users read it, expected 0600"),
        (lambda: write(keyring, ["Zm9vYmFy"]), "line 1: entry 1: key of 8 characters"),
        (lambda: write(keyring, ["!not base64 !!!!"]), "key of 16 characters that is not base64"),
        (lambda: write(keyring, {"keys": []}), "expected a JSON array of keys"),
        (lambda: write(keyring, ""), "the file is empty"),
        (keyring.unlink, "create it, mode 0600"),
        (keyring.mkdir, "not a regular file"),
    ):
        spoil()
        assert f"keyring file '{keyring}'" in refuses(1, text, *cluster.registry_command("-keyring-file", keyring))


def test_key_and_label_admit_a_service_or_keep_it_out(cluster):
    def register(registry, name, *options):
        return cluster.service(registry.gossip, "web", name, "10.0.0.1:80", *options)

    a, plain = encrypted(cluster, "a", [A, B], "-label", "blue"), cluster.registry()
    keyring = write(Path("service.keys"), [A, C])
    admitted = {
        "by-key": register(a, "by-key", *cluster.keyring(A), "-label", "blue"),
        "by-file": register(a, "by-file", "-keyring-file", keyring, "-label", "blue"),
    }
    silent = (
        "the peer closed the connection without a reply: check that the labels match"
        " (is the port right? by default a registry has 7370 for gossip and 9800 for clients)"
    )
    kept_out = [
        (
            register(registry, name, *options),
            f"register '{name}': not joined yet: {registry.gossip}: {why}; still trying",
        )
        for registry, name, options, why in (
            (
                a,
                "wrong-key",
                (*cluster.keyring(C), "-label", "blue"),
                "the peer encrypts with another key: give both the cluster's key",
            ),
            (
                a,
                "no-key",
                ("-label", "blue"),
                "the peer encrypts, and this node has no key: give it the cluster's key; a service of a secured cluster needs only a token",
            ),
            (a, "wrong-label", (*cluster.keyring(A), "-label", "red"), silent),
            (a, "no-label", cluster.keyring(A), silent),
            (
                plain,
                "needless-key",
                cluster.keyring(A),
                "the peer does not encrypt, and this node has keys: give the peer the cluster's key",
            ),
        )
    ]
    for name, service in admitted.items():
        service.wait_for(f"(?m)^joined group 'web' as '{name}'")
    for service, message in kept_out:
        service.wait_for(re.escape(message))
        assert service.output() == ""
    a.await_alive(*admitted, group="web")
    admitted["by-key"].stop()
    kept_out[0][0].stop()


def test_a_key_in_an_argument_or_a_variable_is_refused_and_not_shown(build, cluster):
    member = "-group", "web", "-id", "a", "-addr", "127.0.0.1:80"
    for command, end in (
        (cluster.registry_command(), ()),
        ((build.regfast, "register", "-check", "none", *member), ()),
        ((build.regfast, "run", *member), ("--", "true")),
    ):
        for options, variables in (f"-encrypt {A}", {}), (f"--encrypt={A}", {}), ("", {"REGFAST_ENCRYPT": A}):
            assert A[:8] not in refuses(2, "use -keyring-file", *command, *options.split(), *end, env=variables)


def test_a_stuck_disk_delays_neither_sighup_nor_the_end(build, cluster):
    a = encrypted(cluster, "a", [A], "-profile", "local", wrapper=cluster.stuck_disk())
    with write(Path("new.key"), B).open() as key:
        cluster.start(build.regfast, "-admin", "a.sock", "keyring", "install", "-", stdin=key)
    until(lambda: list(Path().glob("a.keys.??????")))
    reload(a, "signal=SIGHUP: the keyring is unchanged until its file can be read")
    a.stop()
