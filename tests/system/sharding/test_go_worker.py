# SPDX-License-Identifier: MIT
"""client/go/examples/worker, with real registries."""

import contextlib
import http.client
import http.server
import itertools
import json
import re
import threading
import time

import pytest
from harness import TIMEOUT_S, refuses, until
from harness.go import MODULE, go
from harness.handover import SECRET, post

pytestmark = pytest.mark.extended  # it builds and runs an example

SOURCE = MODULE / "examples/worker/worker.go"
KEYS = [f"key-{number}" for number in range(30)]
REFUSAL = 421, "regfast: this member does not own the key; retry at its owner"


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    directory = tmp_path_factory.mktemp("go")
    go("build", "-o", directory / "worker", SOURCE)
    return directory / "worker"


@pytest.fixture
def start(cluster, program):
    def start(name, *registries):
        addr = f"{cluster.ip}:{cluster.reserve_port()}"
        worker = cluster.start(
            program,
            name,
            addr,
            ",".join(registry.addr for registry in registries),
            name=name,
            env={"HANDOVER_SECRET": SECRET},
        )
        worker.addr = addr
        registries[0].await_state("workers", name, "alive")
        return worker

    return start


def get(worker, key, **headers):
    """Returns the status and the words of the reply."""
    with contextlib.closing(http.client.HTTPConnection(worker.addr, timeout=TIMEOUT_S)) as connection:
        try:
            connection.request("GET", f"/{key}", headers=headers)
        except ConnectionRefusedError:
            return 0, ""
        response = connection.getresponse()
        return response.status, response.read().decode().strip()


def count(worker, key):
    """Returns "OWNER COUNT". A refused request is not counted, and is repeated."""
    return until(lambda: (reply := get(worker, key))[0] == 200 and reply[1], f"{key} is counted")


def keeps_counting(worker, is_noticed):
    """Checks that no request fails and no count is lost, until a second after an outage is noticed. Returns the count."""
    counts = itertools.count(int(count(worker, "alice").split()[1]) + 1)

    def add():
        assert get(worker, "alice") == (200, f"w1 {(number := next(counts))}")
        return number

    until(lambda: add() and is_noticed(), "the outage is noticed")
    time.sleep(1)
    return add()


def owner(registry, key):
    return registry.get(f"/v1/match/workers/{key}")["id"]


def test_it_explains_its_usage(program):
    refuses(1, "usage: ", program)


@pytest.mark.realtime  # a worker that gets no CPU for its TTL loses its keys
def test_keys_are_counted_at_their_owner_and_keep_their_counts_when_they_move(cluster, start):
    registry = cluster.registry("-allow-leases")
    w1 = start("w1", registry)
    assert [count(w1, key) for key in KEYS] == ["w1 1"] * len(KEYS)
    assert get(w1, "a/b")[0] == 404

    w2 = start("w2", registry)
    probe, *moved = (key for key in KEYS if owner(registry, key) == "w2")
    kept = [key for key in KEYS if owner(registry, key) == "w1"]
    until(lambda: count(w1, probe).startswith("w2 "), "w1 forwards")
    assert {(count(w1, key), count(w2, key)) for key in moved} == {("w2 2", "w2 3")}
    assert {(count(w1, key), count(w2, key)) for key in kept} == {("w1 2", "w1 3")}
    assert get(w1, probe, **{"Worker-Hop": "w2"}) == REFUSAL
    assert get(w1, kept[0], **{"Regfast-Member": "billing/w1"})[0] == 421

    w2.stop()
    assert registry.states("workers")["w2"] == "left"
    assert {count(w1, key) for key in moved + kept} == {"w1 4"}


@pytest.mark.realtime  # a refusal is repeated for some seconds
def test_a_refused_post_is_repeated_with_its_body(cluster, start):
    bodies = []

    class RefuseOnce(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(421 if len(bodies) == 1 else 201)
            self.send_header("Regfast-Misdirected", "1")
            self.end_headers()

    other = cluster.enter(http.server.HTTPServer((cluster.ip, 0), RefuseOnce))
    threading.Thread(target=other.serve_forever, daemon=True).start()
    cluster.defer(other.shutdown)
    registry = cluster.registry("-allow-leases")
    registry.write("PUT", "/v1/groups/workers/members/other", {"addr": f"{cluster.ip}:{other.server_port}", "ttl": 600})
    worker = start("w1", registry)
    key = next(key for key in KEYS if owner(registry, key) == "other")
    assert (post(worker.addr, f"/{key}", b"body").status, bodies) == (201, [b"body"] * 2)
    assert post(worker.addr, f"/{key}", bytes(2**20 + 1)).status == 400


def test_it_passes_its_probe_with_the_arguments_and_variables_of_the_manifest(cluster, program):
    secure = cluster.secure()
    secure.add("workers", "register:workers", "read:workers")
    registry, port = cluster.registry(*secure.options), cluster.reserve_port()
    values = {
        "$(POD_NAME)": "w1",
        "$(POD_IP)": cluster.ip,
        "8080": port,
        "regfast.default:9800": registry.addr,
        "/etc/regfast/ca.pem": secure.ca,
        "/etc/regfast/token": secure.token_file("workers"),
    }
    manifest = SOURCE.with_name("kubernetes.yaml").read_text()
    manifest = re.sub("|".join(map(re.escape, values)), lambda found: str(values[found[0]]), manifest)
    env = dict(re.findall(r"{name: (\w+), value: (.*)}", manifest))
    env[re.search(r"(\w+), valueFrom: {secretKeyRef", manifest)[1]] = SECRET
    worker = cluster.start(program, *json.loads(re.search("args: (.*)", manifest)[1]), env=env)
    probe = re.search(r"httpGet: {path: /(\w+), port: (\d+)}", manifest)
    worker.addr = f"{cluster.ip}:{probe[2]}"
    until(lambda: get(worker, probe[1])[0] == 200, "the probe passes")
    assert until(lambda: get(worker, "alice")[0] == 200)

    addr = f"{cluster.ip}:{cluster.reserve_port()}"
    canary = cluster.start(program, "w2", addr, registry.addr, env=env | {"HANDOVER_SECRET": SECRET.upper()})
    canary.addr = addr
    canary.wait_for("denied: w1")
    assert (get(canary, probe[1])[0], count(worker, "alice")) == (503, "w1 2")


@pytest.mark.data_dirs
def test_workers_that_disagree_forward_once(cluster, start):
    """Each has a registry that names only the other one."""
    registries = [cluster.registry("-allow-leases") for _ in range(2)]
    workers = {name: start(name, registry) for name, registry in zip(("w1", "w2"), registries)}
    for registry, name, other in zip(registries, workers, reversed(workers)):
        registry.put("workers", other, workers[other].addr, ttl=600)
        assert registry.request("PUT", f"/v1/groups/workers/members/{name}/drain").status == 200
        registry.await_alive(other, group="workers")
    until(lambda: get(workers["w1"], "alice") == (503, REFUSAL[1]), "the second worker refuses")


@pytest.mark.realtime  # the pause must end before the lease in etcd does
def test_it_fails_over_and_keeps_counting_while_it_is_cut_off(cluster, start, shared_etcd):
    first, second = (
        cluster.registry("-allow-leases", "-etcd", shared_etcd.urls, "-etcd-prefix", cluster.ip) for _ in range(2)
    )
    worker = start("w1", first, second)
    count(worker, "alice")
    second.await_state("workers", "w1", "alive")
    first.kill()
    assert count(worker, "bob") == "w1 1"
    other = start("w2", second)
    moved = next(key for key in KEYS if owner(second, key) == "w2")
    until(lambda: count(worker, moved).startswith("w2 "), "it follows the second registry")
    other.stop()
    until(lambda: count(worker, "alice").startswith("w1 "), "it has all keys again")
    with second.paused():
        last = keeps_counting(worker, lambda: "cannot watch the group" in worker.log())
    second.await_state("workers", "w1", "alive")
    assert count(worker, "alice") == f"w1 {last + 1}"


def test_it_keeps_counting_while_its_registry_is_stale(cluster, start):
    etcd = cluster.etcd()
    registry = cluster.registry("-allow-leases", "-etcd", etcd.urls)
    worker = start("w1", registry)
    count(worker, "alice")
    etcd.kill()
    keeps_counting(worker, lambda: registry.request("GET", "/v1/groups/workers").getheader("regfast-stale"))


def test_many_long_keys(cluster, start):
    registry = cluster.registry("-allow-leases")
    w1 = start("w1", registry)
    keys = [f"{number:048}" for number in range(1100)]
    for key in keys:
        count(w1, key)
    start("w2", registry)
    moved = next(key for key in reversed(keys) if owner(registry, key) == "w2")
    until(lambda: count(w1, moved).startswith("w2 "), "w1 forwards")
    assert "WARN" not in w1.log()
