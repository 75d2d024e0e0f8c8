# SPDX-License-Identifier: MIT
"""client/examples/shard: each way to lose an update, or to apply it twice, staged once."""

import contextlib
import itertools
import queue
import selectors
import socket
import socketserver
import threading
import time

import pytest
from harness import TIMEOUT_S, refuses, until
from shard_history import Operation, check
from shard_lab import FENCE, Router, Store, ask, await_ring, program, request_id, start_worker

pytestmark = [pytest.mark.extended, pytest.mark.unsanitized]  # it runs an example with etcd and Redis


class Network(socketserver.ThreadingTCPServer):
    """Lies between the workers and the store. It can take a call out, and break its connection."""

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, cluster, store):
        super().__init__((cluster.ip, 0), None)
        self.store, self.addr = store, f"{cluster.ip}:{self.server_address[1]}"
        self.wanted, self.taken = None, queue.Queue()
        threading.Thread(target=self.serve_forever, args=(0.05,)).start()
        cluster.defer(self.server_close)
        cluster.defer(self.shutdown)

    def connect(self):
        return socket.create_connection((self.store.ip, self.store.port), TIMEOUT_S)

    def finish_request(self, request, client_address):
        with contextlib.suppress(OSError), self.connect() as store, selectors.DefaultSelector() as selector:
            selector.register(request, selectors.EVENT_READ, store)
            selector.register(store, selectors.EVENT_READ, request)
            while data := (ready := selector.select()[0][0]).fileobj.recv(65536):
                if (wanted := self.wanted) and wanted in data:
                    self.taken.put(data)
                    return
                ready.data.sendall(data)

    def take(self, function, provoke):
        """Calls `provoke` until a worker has called this function of the store. Returns that call."""
        self.wanted, self.taken = f"\r\n{function}\r\n".encode(), queue.Queue()
        until(lambda: provoke().startswith("RETRY ") and not self.taken.empty(), f"a worker calls {function}")
        self.wanted = None
        return self.taken.get()

    def deliver(self, call):
        with self.connect() as store:
            store.sendall(call)
            return store.recv(65536).decode()


class Lab:
    """A registry, a store and the worker w1. `key` is one that w2 takes from w1."""

    def __init__(self, cluster, etcd):
        self.cluster, self.store = cluster, Store(cluster)
        self.network = Network(cluster, self.store)
        self.registry = cluster.registry(
            "-allow-leases", *(("-etcd", etcd.urls, "-etcd-prefix", cluster.ip) if etcd else ())
        )
        self.w1 = self.start("w1")
        for name in "w1", "w2":
            assert (
                self.registry.request("PUT", f"/v1/groups/model/members/{name}", {"addr": "10.0.0.1:1"}).status == 200
            )
        self.registry.await_alive("w1", "w2", group="model")
        self.key = next(f"k{n}" for n in itertools.count() if self.registry.get(f"/v1/match/model/k{n}")["id"] == "w2")

    def start(self, name):
        """Returns a Process with an `addr`, once it is listed."""

        def addr():
            return self.registry.members("shard").get(name, {}).get("addr")

        before = self.registry.states("shard").get(name) == "alive" and addr()
        worker = start_worker(self.cluster, self.registry.addr, name, self.network.addr)
        until(lambda: self.registry.states("shard").get(name) == "alive" and addr() != before, f"{name} is listed")
        worker.addr = addr()
        return worker

    def adding(self, amount):
        return f"ADD {self.key} {amount} {request_id()}"


def confirm(worker, request):
    """Repeats the request until the worker confirms it. Returns the value."""
    __tracebackhide__ = True
    return int(until(lambda: (reply := ask(worker.addr, request)).startswith("OK ") and reply, request)[3:])


def await_refusal(worker, request, reason, host=None):
    __tracebackhide__ = True
    until(lambda: reason in ask(worker.addr, request, host), f"{request} is refused: {reason}")


@pytest.fixture
def lab(cluster, shared_etcd):
    return Lab(cluster, shared_etcd)


def test_a_counter_follows_its_key_and_comes_back(cluster, lab):
    router, key = Router(cluster, lab.registry.addr), lab.key
    assert router.ask(f"{key} 5") == router.ask(key) == f"{key} 5 w1"
    for end, value in (("stop", 6), ("kill", 7)):
        w2 = lab.start("w2")
        await_refusal(lab.w1, f"GET {key}", "not the owner")
        assert router.ask(f"{key} 1") == f"{key} {value} w2"
        getattr(w2, end)()
        assert router.ask(key) == f"{key} {value} w1"
    for line in "", f"{key} -1", f"{key} 1 2", f"{key} {10**18}", "k" * 64:
        assert router.ask(line).startswith("expected KEY or KEY AMOUNT")
    for request in "", f"ADD {key} 1", f"ADD {key} x {request_id()}", "GET " + "k" * 64:
        await_refusal(lab.w1, request, "RETRY expected GET KEY or")
    router.process.popen.stdin.close()
    assert router.process.wait() == 0
    lab.w1.stop()
    assert lab.store.value(key) == 7


def test_reads_come_from_the_copy_until_the_key_is_lost(lab):
    await_ring(lab.registry, "w1")
    assert confirm(lab.w1, lab.adding(5)) == 5
    with lab.store.process.paused():
        assert confirm(lab.w1, f"GET {lab.key}") == 5
    lab.start("w2")
    lab.w1.wait_for("w1 dropped 1 copies")


def test_a_copy_is_not_used_after_a_change_that_left_the_owner_the_same(lab):
    """That is all that a worker sees of a key that left and came back while it was paused."""
    assert confirm(lab.w1, lab.adding(5)) == 5
    lab.store.cli("hset", f"counter:{lab.key}", "value", 6)
    assert (
        lab.registry.request("PUT", "/v1/groups/shard/members/idle", {"addr": "10.0.0.1:1", "weight": 0}).status == 200
    )
    until(lambda: ask(lab.w1.addr, f"GET {lab.key}") == "OK 6", "w1 reads the store again")


def test_without_a_token_nothing_is_written(cluster):
    lab = Lab(cluster, etcd=None)
    await_refusal(lab.w1, lab.adding(1), "the group has no fencing token")
    assert lab.store.cli("dbsize") == "0"


@pytest.mark.parametrize("without, violations", [((), set()), (FENCE, {"lost"})], ids=["fenced", "control"])
def test_a_late_write_of_the_former_owner(lab, without, violations):
    def confirmed(worker, request):
        began = time.monotonic()
        return Operation(lab.key, int(request.split()[2]), confirm(worker, request), began, time.monotonic())

    lab.store.load(without)
    history = [confirmed(lab.w1, lab.adding(1))]
    request = lab.adding(10)
    late = lab.network.take("write", lambda: ask(lab.w1.addr, request))
    history += [Operation(lab.key, 10, None, 0, 0), confirmed(lab.start("w2"), lab.adding(100))]
    lab.network.deliver(late)
    assert check(history, {lab.key: lab.store.value(lab.key)}).keys() == violations


def test_a_late_claim_of_the_former_owner_is_refused(lab):
    late = lab.network.take("claim", lambda: ask(lab.w1.addr, lab.adding(1)))
    assert confirm(lab.start("w2"), lab.adding(100)) == 100
    assert lab.network.deliver(late).startswith("-FENCED token")


def test_a_request_whose_reply_was_lost_counts_once(lab):
    request = lab.adding(10)
    lab.network.deliver(lab.network.take("write", lambda: ask(lab.w1.addr, request)))
    assert confirm(lab.w1, f"GET {lab.key}") == lab.store.value(lab.key)
    assert confirm(lab.w1, request) == 10
    assert confirm(lab.w1, lab.adding(1)) == 11
    w2 = lab.start("w2")
    assert confirm(w2, request) == 10
    assert confirm(w2, f"GET {lab.key}") == 11
    assert 0 < int(lab.store.cli("ttl", "request:" + request.split()[3])) <= 600
    await_refusal(w2, f"ADD {lab.key} 1 {request_id(life_s=-1)}", "EXPIRED")
    assert lab.store.value(lab.key) == 11


def test_a_router_repeats_a_request_with_its_id(lab):
    router, write = Router(lab.cluster, lab.registry.addr), b"\r\nwrite\r\n"
    lab.network.wanted = write
    router.send(f"{lab.key} 10")
    calls = [lab.network.taken.get(timeout=TIMEOUT_S) for _ in range(2)]
    assert calls[0].split()[10] == calls[1].split()[10] and calls[0].split()[10].startswith(b"request:")
    lab.network.wanted = None
    assert router.receive() == f"{lab.key} 10 w1"


def test_two_processes_with_one_token_or_one_id(lab):
    assert confirm(lab.w1, lab.adding(1)) == 1
    counter = f"counter:{lab.key}"
    claim = lab.store.cli("fcall", "claim", 1, counter, lab.store.cli("hget", counter, "token")).split()[0]
    assert lab.store.cli("fcall", "write", 2, counter, f"request:{request_id()}", claim, 11).split() == ["11", "11"]
    assert confirm(lab.w1, lab.adding(100)) == 111

    twin = lab.start("w1")
    assert confirm(twin, lab.adding(1000)) == 1111
    await_refusal(lab.w1, f"GET {lab.key}", "not the owner")
    twin.stop()
    assert confirm(lab.w1, f"GET {lab.key}") == 1111


def test_a_crash_of_the_store_keeps_values_claims_and_request_ids(lab):
    request = lab.adding(1)
    assert confirm(lab.w1, request) == 1
    late = lab.network.take("write", lambda: ask(lab.w1.addr, lab.adding(10)))
    assert confirm(lab.w1, lab.adding(100)) == 101
    lab.store.process.kill()
    await_refusal(lab.w1, lab.adding(1000), "store: ")
    lab.store.start()
    assert lab.network.deliver(late).startswith("-FENCED claim")
    assert confirm(lab.w1, request) == 1
    assert confirm(lab.w1, lab.adding(0)) == 101


def test_a_store_that_may_forget_is_not_used(lab):
    for name, value in ("appendonly", "no"), ("appendfsync", "everysec"), ("maxmemory-policy", "volatile-lru"):
        lab.store.process.kill()
        lab.store.start(f"--{name}", value)
        await_refusal(lab.w1, lab.adding(1), f"store: {name} is {value}; set it to ")
        assert lab.store.cli("dbsize") == "0"


def test_etcd_is_restored_from_a_backup(cluster):
    """The backup has only w1, and a token below the one with which w2 has claimed the key."""
    etcd = cluster.etcd()
    lab = Lab(cluster, etcd)
    assert confirm(lab.w1, lab.adding(1)) == 1
    backup = etcd.save()
    w2 = lab.start("w2")
    assert confirm(w2, lab.adding(10)) == 11
    w2.kill()
    etcd.restore(backup)
    assert confirm(lab.w1, lab.adding(100)) == 111


def test_only_one_side_of_a_partition_confirms(cluster):
    """A key's owner, its successor and a router lose the registry and the other worker. All still reach the store."""
    etcd, store = cluster.etcd(hosts=True), Store(cluster, cluster.host())
    registry = cluster.registry("-allow-leases", "-etcd", etcd.urls, host=cluster.host())
    hosts = {name: cluster.host() for name in ("w1", "w2", "w3")}
    workers = {name: start_worker(cluster, registry.addr, name, store.addr, host) for name, host in hosts.items()}
    await_ring(registry, *workers)
    owner, successor, other = registry.get("/v1/owners/shard/alice?n=3")["owners"]
    inside, outside = (Router(cluster, registry.addr, hosts[member["id"]]) for member in (successor, other))
    assert inside.ask("alice 1") == outside.ask("alice") == f"alice 1 {owner['id']}"
    side = hosts[owner["id"]], inside.host
    with cluster.cut(lambda *ends: store.host not in ends and (ends[0] in side) != (ends[1] in side)):
        await_ring(registry, other["id"])
        assert (
            ask(owner["addr"], f"ADD alice 1000 {request_id()}", inside.host) == "OK 1001"
        )  # nobody else has claimed it
        assert outside.ask("alice 100") == f"alice 1101 {other['id']}"
        until(lambda: "FENCED" in ask(owner["addr"], "GET alice", inside.host), "it does not answer from its copy")
        assert "FENCED" in ask(owner["addr"], f"ADD alice 10 {request_id()}", inside.host)
        inside.send("alice 10")
    assert inside.receive().startswith("alice 1111 ")


def test_wrong_usage(cluster):
    command, options = program(cluster)
    refuses(1, "usage: ", *command, **options)


def update(amount, result, began=0, ended=9):
    return Operation("k", amount, result, began, ended)


@pytest.mark.parametrize(
    "history, final, violations",
    [
        (
            [
                update(1, 1),
                update(10, None),
                update(100, None),
                update(1000, 1111),
                update(10000, None),
                update(None, 101),
            ],
            1111,
            [],
        ),
        ([update(1, 1), update(10, 11), update(100, 101)], 101, ["lost"]),
        ([update(1, 1), update(10, 11)], 1, ["lost"]),
        ([update(1, 1), update(10, 21)], 21, ["applied twice"]),
        ([update(1, 1), update(10, 11)], 21, ["applied twice"]),
        ([update(10, None), update(1, 11)], 21, ["applied twice"]),
        ([update(1, 1), update(10, None)], 21, ["unexplained"]),
        ([update(1, 1, 2, 3), update(10, 11, 0, 1)], 11, ["out of order"]),
        ([update(1, 1), update(10, None), update(None, 11)], 1, ["never stored"]),
    ],
)
def test_the_checker(history, final, violations):
    assert list(check(history, {"k": final})) == violations
