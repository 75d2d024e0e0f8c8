# SPDX-License-Identifier: MIT
"""Turning on gossip encryption, and rotating its key, in a cluster that answers lookups."""

import concurrent.futures
import contextlib
import json
import re
import signal
import socket
import struct
import threading
from pathlib import Path

import pytest
from harness import refuses, run, until
from harness.gossip import pack
from harness.keys import fingerprint, key_on_input, write_keyring

OLD, OTHER = "b2xkIGtleSBvZiAzMiBieXRlcyBmb3IgdGhlIHRlc3Q=", "dGhpcmQga2V5IG9mIDE2IQ=="
QUICK = ("-workers", 1, "-gossip-option", "leave-propagate=1ms")


@pytest.fixture(autouse=True)
def short_paths(cluster, monkeypatch):
    monkeypatch.chdir(cluster.dir)


def start(cluster, name, *options, join=None):
    return cluster.registry("-admin", f"{name}.sock", *QUICK, *options, name=name, join=join)


def keyring(registry, *arguments, code=0):
    arguments, key = key_on_input(arguments)
    return registry.cluster.regfast("-admin", f"{registry.id}.sock", "keyring", *arguments, code=code, input=key)


def nodes(registry):
    """{name: (how it keeps its keys, their fingerprints)}"""
    return {
        node["name"]: (node["keyring"], node["keys"])
        for node in json.loads(keyring(registry, "list", "-json").stdout)["nodes"]
    }


def stored(path):
    return json.loads(Path(path).read_text())


def metrics(registry, pattern):
    text = registry.metrics()
    return [int(value) for value in re.findall(rf"(?m)^regfast_{pattern}\S* (\d+)$", text)]


def reload(registry):
    count = registry.log().count("keyring file read")
    registry.send_signal(signal.SIGHUP)
    until(lambda: registry.log().count("keyring file read") > count, f"{registry.id} reloads")


class Lookups:
    """Asks every registry in `serving` all the time. At the end no lookup, member or decryption may have failed."""

    def __init__(self, cluster, *serving):
        self.cluster, self.serving, self.lock, self.ended = cluster, list(serving), threading.Lock(), threading.Event()

    def __enter__(self):
        until(lambda: all(self.answers(registry) for registry in self.serving), "all answer")
        self.task = self.cluster.enter(concurrent.futures.ThreadPoolExecutor(1)).submit(self.loop)
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.task.result()
        for log in self.cluster.dir.glob("*.log"):
            assert not re.search(r"node_failed|_rejected|" + re.escape(OLD), log.read_text()), log

    @staticmethod
    def answers(registry):
        return registry.request("GET", "/v1/match/web/key").status == 200

    def loop(self):
        while not self.ended.wait(0.01):
            with self.lock:
                assert all(self.answers(registry) for registry in self.serving)

    def restart(self, registry, *options):
        with self.lock:
            self.serving.remove(registry)
        registry.stop()
        registry = registry.again(*options)
        until(
            lambda: self.answers(registry) and registry.info()["registries_connected"] == len(self.serving) + 1,
            "it is back",
        )
        with self.lock:
            self.serving.append(registry)
        return registry


# ---- turning on encryption ----


@pytest.mark.threads
def test_three_rolling_steps_turn_on_encryption(cluster):
    keys, files = write_keyring(Path("keys"), [OLD]), {"a": Path("a.conf"), "b": Path("b.conf")}
    for file in files.values():
        file.write_text("# no key yet\n")
    a = start(cluster, "a", "-allow-leases", "-config", files["a"])
    b = start(cluster, "b", "-allow-leases", "-config", files["b"], join=a)
    members = [a.service("web", "plain", "10.0.0.1:80")]
    numbers = iter(range(100))

    def configure(registry, step):
        files[registry.id].write_text(f"keyring-file = {keys}\ngossip-encryption = {step}\n")

    def check_links():
        """A lease crosses the peer stream in each direction, and each registry gets gossip."""
        for writer, reader in (a, b), (b, a):
            path = f"/v1/groups/leased/members/{(name := next(numbers))}"
            until(
                lambda: writer.request("PUT", path, {"addr": "10.0.0.2:80", "ttl": 600}).status == 200,
                "it is confirmed",
            )
            reader.await_state("leased", str(name), "alive")
            before = metrics(reader, 'gossip_messages_received_total{layer="swim",type="ack"')
            until(
                lambda: metrics(reader, 'gossip_messages_received_total{layer="swim",type="ack"') > before,
                "an ack arrives",
            )

    def replace_member(step):
        members.append(b.service("web", step, "10.0.0.1:80", "-keyring-file", keys, "-gossip-encryption", step))
        a.await_state("web", step, "alive")
        members[-2].terminate()

    def plaintext():
        return [metrics(registry, 'gossip_events_total{event="plaintext_') for registry in (a, b)]

    with Lookups(cluster, a, b) as lookups:
        configure(b, "accept")
        b = lookups.restart(b)
        check_links()
        configure(a, "accept")
        a = lookups.restart(a, "-registries", b.gossip)
        replace_member("accept")
        assert members[0].wait() == 0
        a.await_state("web", "plain", "left")
        assert nodes(a) == dict.fromkeys(("a", "b", "accept"), ("plaintext", [fingerprint(OLD)]))
        assert "still accepts plaintext" in keyring(a, "rotate", code=1).stderr
        assert "insecure_gossip gossip_encryption=accept" in a.log()
        assert all(len(counts) == 3 and all(counts) for counts in plaintext())
        for step in "send", "require":
            configure(a, step)
            reload(a)
            replace_member(step)
            check_links()
            configure(b, step)
            reload(b)
            assert members[-2].wait() == 0
            until(lambda: plaintext() == (check_links() or plaintext()), "no plaintext remains")
    assert a.log().count("insecure_gossip") == 2
    cluster.service(a.gossip, "web", "late", "10.0.0.1:80").wait_for("the peer encrypts, and this node has no key")


def test_a_step_needs_a_key_and_excludes_tokens(build, cluster):
    secure = cluster.secure()
    for step in "accept", "send":
        refuses(2, f"-gossip-encryption {step} needs a key", *cluster.registry_command("-gossip-encryption", step))
        refuses(2, "despite the tokens", *cluster.registry_command("-gossip-encryption", step, *secure.options))
        refuses(
            2,
            f"encryption '{step}' needs a key",
            build.regfast,
            "register",
            "-check",
            "none",
            "-group",
            "web",
            "-id",
            "a",
            "-addr",
            "10.0.0.1:80",
            "-registries",
            "127.0.0.1:1",
            "-gossip-encryption",
            step,
        )
    Path("r.conf").write_text("gossip-encryption = require\n")
    registry = start(cluster, "a", "-config", "r.conf", *secure.options)
    Path("r.conf").write_text("gossip-encryption = send\n")
    assert "despite the tokens" in registry.reload()


def test_a_key_query_in_plaintext_is_neither_obeyed_nor_passed_on(cluster):
    a = start(cluster, "a", "-keyring-file", write_keyring(Path("a.keys"), [OLD]), "-gossip-encryption", "send")
    b = start(cluster, "b", "-keyring-file", write_keyring(Path("b.keys"), [OLD]), join=a)
    a.await_alive("a", "b")
    host, port = a.gossip.split(":")
    query = {
        "LTime": 100,
        "ID": 1,
        "Addr": socket.inet_aton(host),
        "Port": 1,
        "SourceNode": "x",
        "Flags": 0,
        "Name": "_serf_install-key",
        "Payload": b"\x07" + pack({"Key": b"0123456789abcdef"}),
    }
    cluster.enter(socket.socket(type=socket.SOCK_DGRAM)).sendto(b"\x08\x04" + pack(query), (host, int(port)))
    until(lambda: metrics(a, 'gossip_events_total{event="query"') == [1], "the query has arrived")
    for _ in range(2):
        assert [keys for _, keys in nodes(a).values()] == [[fingerprint(OLD)]] * 2
    assert stored("a.keys") == stored("b.keys") == [OLD] and "keys_changed" not in b.log()


# ---- rotation by gossip ----


@pytest.mark.threads
def test_rotate_replaces_the_key_of_nodes_that_share_a_file(cluster):
    options = ("-keyring-file", write_keyring(Path("keys"), [OLD]))
    a = start(cluster, "a", *options)
    b = start(cluster, "b", *options, join=a)
    a.await_alive("a", "b")
    names = [f"web-{number}" for number in range(4)]
    for name in names:
        a.service("web", name, "10.0.0.1:80", *options)
    b.await_alive(*names, group="web")
    seen = {OLD, OTHER}
    with Lookups(cluster, a, b):
        for interrupted in [], [("install", OTHER)], [("install", OTHER), ("use", OTHER)]:
            for step in interrupted:
                keyring(a, *step, "-relay-factor", 2)
            output = keyring(b, "rotate", "-relay-factor", 2).stdout
            [key] = stored("keys")
            assert key not in seen and key not in output and f"6 nodes encrypt with {fingerprint(key)}" in output
            assert nodes(a) == dict.fromkeys(("a", "b", *names), ("file", [fingerprint(key)]))
            seen.add(key)
    assert not list(Path().glob("keys.*"))


def test_rotate_includes_serf_agents(cluster):
    a = start(cluster, "a", "-keyring-file", write_keyring(Path("a.keys"), [OLD]))
    cluster.serf("agent", "-keyring-file", write_keyring(Path("agent.keys"), [OLD]), "-join", a.gossip)
    until(lambda: "agent" in nodes(a), "the agent has joined")
    keyring(a, "rotate")
    assert stored("agent.keys") == stored("a.keys") != [OLD]
    assert "node 'agent' is a Serf agent, and reveals its keys" in keyring(a, "rotate", "a.keys").stderr


def test_nothing_changes_if_a_node_cannot_keep_the_key(cluster):
    a = start(cluster, "a", "-keyring-file", write_keyring(Path("a.keys"), [OLD]))
    b = start(cluster, "b", "-keyring-file", write_keyring(Path("b.keys"), [OLD], 0o400), join=a)
    a.await_alive("a", "b")
    for arguments in ["rotate"], ["rotate", "-force"], ["install", OTHER]:
        assert "node 'b' has a read-only keyring file" in keyring(a, *arguments, code=1).stderr
    assert stored("a.keys") == stored("b.keys") == [OLD] and "keys_changed" not in a.log() + b.log()


@pytest.mark.unsanitized
def test_only_force_changes_a_key_that_a_library_has_in_memory(cluster, regfast):
    a = start(cluster, "a", "-keyring-file", write_keyring(Path("a.keys"), [OLD]))
    cluster.enter(
        regfast.register(
            group="web",
            id="library",
            addr="10.0.0.1:80",
            registries=a.gossip,
            bind=f"{cluster.ip}:0",
            encrypt=OLD,
            drain=0,
        )
    )
    a.await_alive("library", group="web")
    for arguments in ["rotate"], ["rotate", "a.keys"], ["install", OTHER]:
        assert "node 'library' has its key only in memory" in keyring(a, *arguments, code=1).stderr
    assert stored("a.keys") == [OLD] and "keys_changed" not in a.log()
    keyring(a, "rotate", "-force")
    assert nodes(a)["library"] == ("memory", [fingerprint(*stored("a.keys"))])


def test_nothing_changes_while_a_member_is_paused(cluster):
    options = ("-keyring-file", write_keyring(Path("keys"), [OLD]))
    a = start(cluster, "a", *options)
    a.service("web", "runs", "10.0.0.1:80", *options)
    member = a.service("web", "paused", "10.0.0.1:80", *options)
    with member.paused():
        assert "'paused'" in keyring(a, "install", OTHER, code=1).stderr
        a.await_state("web", "paused", "failed")
        for arguments in ["rotate"], ["rotate", "keys"], ["remove", OTHER]:
            assert "member 'paused' has failed (1 in all)" in keyring(a, *arguments, code=1).stderr
        assert stored("keys") == [OLD]
    a.await_state("web", "paused", "alive")
    member.kill()
    a.await_state("web", "paused", "failed")
    keyring(a, "rotate", "-force")
    assert OLD not in stored("keys")


# ---- rotation by file ----


def start_secure(cluster, secure, name, join=None):
    """With its own copy of the keyring, as on another host."""
    write_keyring(Path(f"{name}.keys"), stored(secure.keyring))
    return start(cluster, name, *secure.options, "-keyring-file", f"{name}.keys", "-plaintext", "allow", join=join)


@pytest.mark.threads
def test_a_secure_cluster_rotates_by_file(cluster):
    secure = cluster.secure()
    secure.add("anonymous", "read:*", "register:*", "monitor")
    [old] = stored(secure.keyring)
    a = start_secure(cluster, secure, "a")
    b = start_secure(cluster, secure, "b", a)
    a.await_alive("a", "b")
    until(
        lambda: a.request("PUT", "/v1/groups/web/members/a", {"addr": "10.0.0.1:80", "ttl": 600}).status == 200,
        "a lease",
    )
    for arguments in ["rotate"], ["install", OTHER], ["use", old], ["remove", OTHER]:
        assert "regfast keyring rotate FILE" in keyring(a, *arguments, "-force", code=1).stderr
    files, output = [], ""
    with Lookups(cluster, a, b):
        for step in 1, 2, 3:
            output += keyring(a, "rotate", secure.keyring).stdout
            assert f"step {step} of 3" in output
            files.append(stored(secure.keyring))
            for registry in b, a:
                assert f"node '{registry.id}' has other keys" in keyring(a, "rotate", secure.keyring, code=1).stderr
                assert stored(secure.keyring) == files[-1]
                write_keyring(Path(f"{registry.id}.keys"), files[-1])
                reload(registry)
        result = json.loads(keyring(b, "rotate", secure.keyring, "-json").stdout)
    [new] = files[-1]
    assert files == [[old, new], [new, old], [new]] and new not in output
    assert result == {"fingerprint": fingerprint(new), "step": 4, "done": True}
    assert not list(secure.registry_dir.glob("keyring.json.*"))
    assert nodes(a) == dict.fromkeys("ab", ("locked", [fingerprint(new)]))


def test_a_secure_registry_refuses_the_key_queries_of_a_key_holder(cluster):
    secure = cluster.secure()
    a = start_secure(cluster, secure, "a")
    [old] = stored("a.keys")
    write_keyring(Path("a.keys"), [old, OTHER])
    reload(a)
    rpc = f"{cluster.ip}:{cluster.reserve_port()}"
    cluster.serf(
        "agent", "-keyring-file", write_keyring(Path("agent.keys"), [old]), "-join", a.gossip, "-rpc-addr", rpc
    )
    until(
        lambda: "agent" in nodes(a) and run("serf", "members", "-rpc-addr", rpc, code=None).returncode == 0,
        "it has joined",
    )
    for query in "-list", f"-use={OTHER}", f"-remove={OTHER}", f"-install={OLD}":
        done = run("serf", "keys", "-rpc-addr", rpc, query, code=1)
        assert (
            "takes keys only from its keyring file" in done.stdout + done.stderr
            and OTHER not in done.stdout + done.stderr
        )
    assert nodes(a)["a"] == ("locked", [fingerprint(old), fingerprint(OTHER)]) and stored("a.keys") == [old, OTHER]


# ---- recorded traffic ----


def test_recorded_key_changes_do_nothing_after_a_restart(cluster):
    host = cluster.host()
    capture = cluster.enter(host.socket(socket.AF_PACKET, socket.SOCK_DGRAM))
    capture.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
    capture.bind(("lo", 0x0800))
    capture.setblocking(False)
    a = cluster.registry(
        "-admin", "a.sock", *QUICK, "-keyring-file", write_keyring(Path("a.keys"), [OLD]), name="a", host=host
    )
    b = cluster.registry(*QUICK, "-keyring-file", write_keyring(Path("b.keys"), [OLD]), name="b", host=host, join=a)
    a.await_alive("a", "b")
    keyring(a, "install", OTHER)
    recorded, port = [], int(b.gossip.split(":")[1])
    with contextlib.suppress(BlockingIOError):
        while packet := capture.recv(65536):
            if packet[9] == socket.IPPROTO_UDP and struct.unpack_from(">H", packet, 22)[0] == port:
                recorded.append(packet[28:])
    keyring(a, "remove", OTHER)
    until(
        lambda: (
            metrics(a, 'gossip_events_total{event="query"') == [4]
            and metrics(a, 'gossip_queue_messages{queue="query"') == [0]
        ),
        "the queries are no longer gossiped",
    )
    b.kill()
    b = b.again()
    b.await_alive("a", "b")
    sender = cluster.enter(host.socket(kind=socket.SOCK_DGRAM))
    for packet in recorded:
        sender.sendto(packet, (host.ip, port))
    until(lambda: metrics(b, 'gossip_events_total{event="query"') >= [2], "the recorded queries have arrived")
    assert nodes(a)["b"] == ("file", [fingerprint(OLD)])
