# SPDX-License-Identifier: MIT
"""client/go/examples/postgres and its counterpart in Python, with real registries and a real PostgreSQL."""

import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import random
import re
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path

import pytest
from harness import TOP, need, run, until
from harness.go import MODULE, go, go_test
from harness.handover import SECRET

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended, pytest.mark.usefixtures("regfast")]
each_language = pytest.mark.parametrize("language", ["go", "python"], ids="lang_{}".format)

EXAMPLE = MODULE / "examples/postgres"
PYTHON_EXAMPLE = TOP / "client/examples/postgres"
PORT = 8080
KEYS = [f"key-{number}" for number in range(200)]
HOT_KEYS = KEYS[:10]
DELETED_KEYS = KEYS[8:20]
CLIENTS, REQUESTS_PER_SECOND = 20, 100
NEVER = 2**62  # the end of a write whose outcome is unknown


class Postgres:
    """It listens on a Unix socket, which every network namespace reaches."""

    def __init__(self, cluster):
        need("pg_ctlcluster", "unshare")
        self._cluster = cluster
        self._programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
        self._directory = cluster.enter(tempfile.TemporaryDirectory())  # short enough for a socket
        self.env = {"PGHOST": self._directory, "PGUSER": "postgres", "PGDATABASE": "postgres"}
        run(*self._command("initdb"), "--username=postgres", "--auth=trust", "--no-sync", timeout=300)
        self.start()

    def _command(self, name):
        """PostgreSQL refuses to run as root."""
        return "unshare", "--map-user=nobody", self._programs / name, "-D", self._directory

    def start(self):
        self.process = self._cluster.start(
            *self._command("postgres"), "-k", self._directory, "-h", "", "--log_statement=all", name="postgres"
        )
        self._cluster.defer(self.crash)
        self.process.wait_for("ready to accept connections")

    def crash(self):
        if self.process.running():
            self.process.stop(signal.SIGQUIT)

    def statements(self):
        return len(re.findall("LOG:  (?:execute|statement)", self.process.log()))


def request(host, method, path, body=""):
    """Asks a member from its own host, which no partition prevents. The status is 421 if it is down, and 500 if the outcome
    is unknown."""
    with contextlib.closing(http.client.HTTPConnection(host.ip)) as connection:
        connection.sock = host.socket()
        connection.sock.settimeout(3)
        if connection.sock.connect_ex((host.ip, PORT)) != 0:
            return 421, ""
        try:
            connection.request(method, path, body)
            response = connection.getresponse()
            reply = response.read().decode()
            was_canceled = response.status == 503 and "the request was canceled" in reply
            return 500 if was_canceled else response.status, reply
        except OSError, http.client.HTTPException:
            return 500, ""


class Load:
    """Clients that try the members in random order, so that they use both holders of a key in a partition."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.history = {key: [] for key in KEYS}
        self.results = []  # of (method, status)
        self._items = itertools.count()

    def send(self, method, key):
        item = f"item-{next(self._items)}" if method == "POST" else ""
        for host in random.sample(self.hosts, len(self.hosts)) * 3:
            begin = time.monotonic_ns()
            status, reply = request(host, method, f"/carts/{key}", item)
            if status not in (421, 503):
                break
        if status == 200 or status == 500 and method != "GET":
            end = time.monotonic_ns() if status == 200 else NEVER
            self.history[key].append({"method": method, "text": item or reply, "begin": begin, "end": end})
        self.results.append((method, status))
        return status == 200

    def _run_client(self, has_ended):
        while not has_ended.wait(random.expovariate(REQUESTS_PER_SECOND / CLIENTS)):
            key = random.choice(random.choice([HOT_KEYS, KEYS]))
            write = "DELETE" if key in DELETED_KEYS and random.random() < 0.2 else "POST"
            self.send(write if random.random() < 0.2 else "GET", key)

    @contextlib.contextmanager
    def running(self):
        has_ended = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(self._run_client, has_ended) for _ in range(CLIENTS)]
            try:
                yield
            finally:
                has_ended.set()
        for client in clients:
            client.result()

    def read_all(self):
        for key in KEYS:
            until(lambda: self.send("GET", key), f"{key} is served")

    def lost_items(self):
        """Call it after read_all."""
        return [
            entry["text"]
            for key, entries in self.history.items()
            if key not in DELETED_KEYS
            for entry in entries
            if entry["method"] == "POST" and entry["end"] != NEVER and entry["text"] not in entries[-1]["text"].split()
        ]


def not_linearizable(programs, history):
    """Omits unacknowledged items that nobody has read. They constrain nothing, and each would double the search."""

    def relevant(entries):
        seen = {item for entry in entries if entry["method"] == "GET" for item in entry["text"].split()}
        return [
            entry for entry in entries if entry["method"] != "POST" or entry["end"] != NEVER or entry["text"] in seen
        ]

    text = json.dumps({key: relevant(entries) for key, entries in history.items()})
    return run(programs / "linearizable", input=text, timeout=600).stdout.splitlines()


def member_command(programs, language, name, addr, registries):
    if language == "python":
        return sys.executable, "-B", PYTHON_EXAMPLE / "carts.py", name, addr, registries
    return programs / "postgres", registries, "serve", name, addr


class Service:
    """Three hosts, each with a registry and a member. The methods from rolling_restart on are the faults."""

    def __init__(self, cluster, programs, language):
        self.cluster, self.programs, self.language = cluster, programs, language
        self.database = Postgres(cluster)
        self.registries = cluster.registries(3, "-allow-leases", "-workers", 1, "-busy-poll", 0, hosts=True)
        self.hosts = [registry.host for registry in self.registries]
        self.members = {}
        for number in range(3):
            self.start(number)
        self.load = Load(self.hosts)
        self.load.read_all()

    def start(self, number):
        host, registries = self.hosts[number], ",".join(registry.addr for registry in self.registries)
        self.members[number] = self.cluster.start(
            *member_command(self.programs, self.language, f"c{number}", f"{host.ip}:{PORT}", registries),
            host=host,
            name=f"c{number}",
            env=self.database.env | {"HANDOVER_SECRET": SECRET},
        )
        until(lambda: request(host, "GET", "/ready")[0] == 200, f"c{number} is ready")

    def rolling_restart(self):
        for number in range(3):
            self.members[number].stop()
            self.start(number)

    def kill(self):
        self.members[0].kill()
        time.sleep(3)
        self.start(0)

    def freeze(self):
        with self.members[0].paused():
            self.registries[1].await_state("carts", "c0", "failed")
            time.sleep(10)

    def partition(self):
        with self.cluster.partition(self.hosts[0]):
            self.registries[1].await_state("carts", "c0", "failed")
            time.sleep(15)

    def registry_outage(self):
        with contextlib.ExitStack() as stack:
            for registry in self.registries:
                stack.enter_context(registry.paused())
            time.sleep(20)
            self.load.read_all()

    def database_crash(self):
        self.database.crash()
        self.database.start()


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    directory = tmp_path_factory.mktemp("go")
    go("build", "-o", directory, "./...", cwd=EXAMPLE)
    return directory


@pytest.mark.realtime
def test_its_own_tests(build, cluster):
    go_test(
        "-race", "-vet=all", ".", cwd=EXAMPLE, env=Postgres(cluster).env | {"REGFAST_TEST_REGISTRY": build.registry}
    )


def test_its_own_tests_in_lang_python(cluster):
    run(sys.executable, "-B", PYTHON_EXAMPLE / "test_stored_map.py", env=Postgres(cluster).env, timeout=300)


@pytest.mark.realtime
@each_language
def test_without_claims_reads_write_nothing_and_two_holders_lose_no_write(cluster, programs, language):
    """Each member has a registry of its own, so both hold all keys."""
    database = Postgres(cluster)
    hosts = [cluster.host(), cluster.host()]
    for host in hosts:
        registry = cluster.registry("-allow-leases", host=host)
        command = member_command(programs, language, "c1", f"{host.ip}:{PORT}", registry.addr)
        cluster.start(*command, host=host, env=database.env | {"CLAIMS": "off"})
    for host in hosts:
        until(lambda: request(host, "GET", "/carts/alice") == (200, ""), "the member serves")
    assert "INSERT" not in database.process.log()
    for host, item in zip(hosts * 2, "abcd"):
        assert request(host, "POST", "/carts/alice", item) == (200, "")
    assert request(hosts[1], "POST", "/carts/alice", "x" * 16380)[0] == 413
    assert request(hosts[1], "POST", "/carts/a%20b", "x")[0] == 400
    assert request(hosts[1], "GET", "/carts/alice") == (200, "a\nb\nc\nd\n")


@pytest.mark.realtime
@each_language
def test_the_commands_of_the_guide(cluster, programs, language):
    """The first member and the client are always in Go."""
    registry, database = cluster.registry("-allow-leases"), Postgres(cluster)
    members = {}
    for name, member_language in ("c1", "go"), ("c2", language):
        addr = f"{cluster.ip}:{cluster.reserve_port()}"
        command = member_command(programs, member_language, name, addr, registry.addr)
        members[name] = cluster.start(*command, env=database.env)
        registry.await_state("carts", name, "alive")
    steps = re.findall(r"(?m)^\$ (kill -9|\./carts) \S+ (.*)\n([^$`]*)", (TOP / "docs/guides/fencing.md").read_text())
    assert len(steps) == 5
    for command, arguments, output in steps:
        if command == "kill -9":
            members["c1"].kill()
            registry.await_state("carts", "c1", "failed")
        else:
            assert run(programs / "postgres", registry.addr, *arguments.split()).stdout == output


def test_the_checker_finds_an_outdated_read(programs):
    write = {"method": "POST", "text": "book", "begin": 1, "end": 2}
    read = {"method": "GET", "text": "", "begin": 3, "end": 4}
    assert not_linearizable(programs, {"late": [write, read], "concurrent": [write, read | {"begin": 0}]}) == [
        "late Illegal"
    ]


@pytest.mark.realtime
@pytest.mark.parametrize(
    "fault",
    [
        "rolling_restart",
        "kill",
        "partition",
        *(pytest.param(name, marks=pytest.mark.full) for name in ("freeze", "registry_outage", "database_crash")),
    ],
)
@each_language
def test_no_write_is_lost_and_no_read_is_outdated(cluster, programs, language, fault):
    service = Service(cluster, programs, language)
    load = service.load
    with load.running():
        time.sleep(2)
        getattr(service, fault)()
        service.registries[1].await_state("carts", "c0", "alive")
        time.sleep(10)
    load.read_all()
    print(f"results of {fault}:", dict(collections.Counter(load.results)))
    assert load.results.count(("POST", 200)) > 50
    assert load.lost_items() == []
    assert not_linearizable(programs, load.history) == []


@pytest.mark.full
@pytest.mark.realtime
@each_language
def test_a_steady_load_needs_few_statements(cluster, programs, language):
    """A stateless service needs at least one statement for a read, and two for a write."""
    service = Service(cluster, programs, language)
    service.load.results.clear()
    before = service.database.statements()
    with service.load.running():
        time.sleep(70)  # every copy expires once
    statements = service.database.statements() - before
    writes = sum(method != "GET" for method, _ in service.load.results)
    stateless = len(service.load.results) + writes
    print(f"results: {statements} statements, {statements / stateless:.3f} of a stateless service's")
    assert {status for _, status in service.load.results} == {200}
    assert writes <= statements < stateless / 4
