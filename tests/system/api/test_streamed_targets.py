# SPDX-License-Identifier: MIT
"""The list of all targets is sent in parts. It is whole, or visibly broken."""

import collections
import contextlib
import http.client
import json
import re
import socket
import threading

import pytest
from harness import backlog, need, raw, until
from harness.memory import resident_mib
from harness.prometheus import get
from harness.secure import SERVER_NAME

pytestmark = [pytest.mark.threads, pytest.mark.both_engines]

PATH = "/v1/sd/prometheus"
PAD = "pad=" + "x" * 4000 + "\n"
# They make a list of 2.5 MB, which is far more than the buffers of a connection hold.
MEMBERS = {(f"group-{group:02}", f"member-{number:02}") for group in range(20) for number in range(30)}
GRANTS = "read:group-* read:new-*"


def register(registry, members):
    backlog.write(registry, [backlog.register(*member, 10, "v2", meta=PAD) for member in members], "root")


def start(cluster, count=1):
    """Returns registries whose token `reader` may list MEMBERS."""
    secure = cluster.secure()
    secure.add("reader", *GRANTS.split())
    registries = []
    for number in range(count):
        options = "-workers", 1, "-stall-timeout", "300s", "-data-dir", cluster.dir / f"data-{number}"
        first = registries[0] if registries else None
        registries.append(cluster.registry(*secure.options, *options, join=first, warm=True))
    registries[0].await_alive(*(registry.id for registry in registries))
    register(registries[0], MEMBERS)
    until(lambda: is_listed(registries[0], MEMBERS), "all members are listed")
    return registries


def members_in(text):
    """How often a list has each member, apart from the registries."""
    labels = [target["labels"] for target in json.loads(text)]
    members = [(each["__meta_regfast_group"], each["__meta_regfast_id"]) for each in labels]
    return collections.Counter(member for member in members if member[0] != "registry-group")


def is_listed(registry, members):
    reply = registry.request("GET", PATH)
    return reply.status == 200 and members_in(reply.body).keys() == members


def replace_line(registry, name, grants):
    """Gives a token other grants, or revokes it if that is None."""
    path = registry.secure.tokens
    new = rf"\1 {grants}" if grants else ""
    path.write_text(re.sub(rf"(?m)^({name} +\S+) .*$", new, path.read_text()))
    assert "reloaded" in registry.reload()


class Http1Reader:
    """Reads the beginning of the list. `finish` returns all of it, or None if the reply broke."""

    def __init__(self, registry):
        self.connection = http.client.HTTPConnection(registry.addr)
        self.connection.sock = registry.connect()
        self.connection.request("GET", PATH, headers=registry.secure.header("reader"))
        self.response = self.connection.getresponse()
        assert self.response.status == 200

    def finish(self):
        try:
            return self.response.read()
        except http.client.IncompleteRead as error:
            assert not error.partial.endswith(b"]\n")
            return None

    def is_reusable(self):
        self.connection.request("GET", "/livez")
        return self.connection.getresponse().status == 200


class Http2Reader:
    """The same over HTTP/2, where the first window of the stream stops the list."""

    def __init__(self, registry):
        preface = raw.MAGIC + raw.frame(raw.SETTINGS, 0, 0) + raw.frame(raw.WINDOW_UPDATE, 0, 0, raw.u32(2**30))
        self.connection = raw.Http2(registry.connect("h2"), preface)
        token = raw.field(b"authorization", registry.secure.header("reader")["Authorization"].encode())
        self.connection.send(raw.headers(raw.block(PATH.encode()) + token))
        self.connection.read_until(lambda: len(self.connection.received(1)) == raw.WINDOW_FIRST)

    def finish(self):
        self.connection.send(raw.frame(raw.WINDOW_UPDATE, 0, 1, raw.u32(2**30)))
        while (event := self.connection.next()) == "goaway NO_ERROR":
            pass
        assert event in ("200", "reset INTERNAL_ERROR", "closed")
        return self.connection.body if event == "200" else None

    def is_reusable(self):
        self.connection.send(raw.headers(raw.block(b"/livez"), 3))
        return self.connection.next() == "200"


@pytest.fixture(params=[Http1Reader, Http2Reader])
def begin_reading(request, cluster):
    """Makes readers. They are closed before the cluster stops, which would wait for them."""
    with contextlib.ExitStack() as readers:

        def begin(registry):
            reader = request.param(registry)
            readers.callback(reader.connection.close)
            return reader

        yield begin


def test_changes_during_the_reply_neither_hide_nor_repeat_a_member(cluster, begin_reading):
    [registry] = start(cluster)
    reader = begin_reading(registry)
    # Wherever the reply has stopped, members vanish and appear before and after that place.
    departed = {(group, member) for group, member in MEMBERS if member[-1] in "013" or group[-1] in "05"}
    joined = {(group, member + "b") for group, member in MEMBERS if member[-1] in "24"} | {("new-group", "member")}
    backlog.write(registry, [backlog.deregister(*member) for member in departed], "root")
    register(registry, joined)
    until(lambda: is_listed(registry, MEMBERS - departed | joined), "the changes are published")
    assert "reloaded" in registry.reload()  # the grants stay the same

    listed = members_in(reader.finish())
    assert set(listed.values()) == {1}
    assert MEMBERS - departed <= listed.keys() <= MEMBERS | joined
    assert min(departed) in listed and ("new-group", "member") in listed, "the parts are from different catalogs"
    assert reader.is_reusable()


@pytest.mark.parametrize("grants", [None, "read:group-0*", "read:*"], ids=["revoked", "narrowed", "widened"])
def test_a_change_of_the_token_breaks_the_reply(cluster, begin_reading, grants):
    [registry] = start(cluster)
    reader = begin_reading(registry)
    replace_line(registry, "reader", grants)
    registry.request("GET", "/livez")  # the only worker has the new tokens once it has served this
    assert reader.finish() is None
    assert isinstance(reader, Http1Reader) or reader.is_reusable()


def test_a_list_that_turns_stale_breaks(cluster, begin_reading):
    registry, peer = start(cluster, 2)
    reader = begin_reading(registry)
    with peer.paused():
        until(lambda: registry.get("/v1/groups")["cluster_state"] != "current", "the registry misses its peer")
        assert reader.finish() is None


def test_a_stop_breaks_the_reply(cluster, begin_reading):
    [registry] = start(cluster)
    reader = begin_reading(registry)
    registry.terminate()

    def refuses_connections():
        try:
            registry.connect_tcp().close()
        except ConnectionError:
            return True

    until(refuses_connections)
    assert reader.finish() is None


@pytest.mark.unsanitized
def test_stalled_readers_hold_little_memory_and_no_catalog(cluster, begin_reading):
    [registry] = start(cluster)
    readers, before = [], resident_mib(registry)
    for number in range(20):  # each reader begins with other records, which take 2.4 MB
        readers.append(begin_reading(registry))
        meta = f"{PAD}round={number}\n"
        backlog.write(registry, [backlog.register(*member, 10, "v2", meta=meta) for member in MEMBERS], "root")
    until(lambda: resident_mib(registry) < before + 25, "the old records are freed")
    assert all(members_in(reader.finish()) == collections.Counter(MEMBERS) for reader in readers)


def test_head_pipelining_and_http_10(cluster):
    [registry] = start(cluster)
    token = registry.secure.header()["Authorization"].encode()
    with contextlib.closing(raw.Http2(registry.connect("h2"))) as client:
        client.send(raw.headers(raw.block(PATH.encode(), b"HEAD") + raw.field(b"authorization", token)))
        assert client.next() == "200" and not client.body and "content-length" not in client.fields

    request = raw.request(b"Authorization: " + token, target=PATH.encode())
    with contextlib.closing(raw.Http1(registry.connect())) as client:
        client.send(request.replace(b"GET", b"HEAD") + request.replace(b"HTTP/1.1", b"HTTP/1.0"))
        assert client.next() == "200" and "content-length" not in client.fields
        assert client.next() == "200" and client.fields["connection"] == "close"
        assert members_in(client.file.read()) == collections.Counter(MEMBERS)


class SlowLink:
    """Relays TCP to a registry. After `hold`, each reply stops at 200 KB, until `release`."""

    def __init__(self, cluster, registry):
        self._registry, self._sockets = registry, []
        self._listener = cluster.enter(socket.create_server((cluster.ip, 0)))
        self.addr = "%s:%d" % self._listener.getsockname()
        self.is_holding, self._is_released = threading.Event(), threading.Event()
        self.release()
        cluster.defer(self._disconnect)
        cluster.defer(self.release)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                pair = self._listener.accept()[0], raw.connect(self._registry.port, 4096)
                self._sockets += pair
                for source, target in pair, pair[::-1]:
                    threading.Thread(target=self._copy, args=(source, target), daemon=True).start()

    def _copy(self, source, target):
        size = 0
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
                size += len(data)
                if size > 200_000 and not self._is_released.is_set():
                    self.is_holding.set()
                    self._is_released.wait()
            target.shutdown(socket.SHUT_WR)

    def _disconnect(self):
        while self._sockets:
            with contextlib.suppress(OSError), self._sockets.pop() as each:
                each.shutdown(socket.SHUT_RDWR)

    def hold(self):
        self._disconnect()
        self._is_released.clear()

    def release(self):
        self._is_released.set()


@pytest.mark.extended
@pytest.mark.parametrize("uses_http2, error", [(False, "unexpected EOF"), (True, "INTERNAL_ERROR")])
def test_prometheus_keeps_its_targets_after_a_broken_list(cluster, uses_http2, error):
    need("prometheus")
    [registry] = start(cluster)
    link, secure = SlowLink(cluster, registry), registry.secure
    discovery = {
        "url": f"https://{link.addr}{PATH}",
        "refresh_interval": "15s",  # which is also its time limit
        "enable_http2": uses_http2,
        "tls_config": {"ca_file": str(secure.ca), "server_name": SERVER_NAME},
        "authorization": {"credentials_file": str(secure.token_file("reader"))},
    }
    # Nothing listens at the members' address. So Prometheus drops them, and lists them as dropped.
    drop = {"source_labels": ["__address__"], "action": "drop"}
    job = {"job_name": "all", "http_sd_configs": [discovery], "relabel_configs": [drop]}
    config, addr = cluster.dir / "prometheus.yml", f"127.0.0.1:{cluster.reserve_port()}"
    config.write_text(json.dumps({"scrape_configs": [job]}))
    options = f"--config.file={config}", f"--storage.tsdb.path={cluster.dir}/tsdb", f"--web.listen-address={addr}"
    prometheus = cluster.start("prometheus", *options)
    prometheus.wait_for("Server is ready")

    def targets_count():
        return len(json.loads(get(addr, "/api/v1/targets"))["data"]["droppedTargets"])

    until(lambda: targets_count() == len(MEMBERS) + 1, "Prometheus knows the members and the registry")
    link.hold()
    until(link.is_holding.is_set, "Prometheus reads the list again")
    replace_line(registry, "reader", None)
    link.release()
    prometheus.wait_for(f"Unable to refresh target groups.*{error}")
    prometheus.wait_for("Unable to refresh target groups.*401")  # one interval later
    assert targets_count() == len(MEMBERS) + 1
