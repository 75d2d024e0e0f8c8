# SPDX-License-Identifier: MIT
"""Registries, services and Serf agents, on loopback or on hosts in network namespaces."""

import contextlib
import fcntl
import functools
import http.client
import itertools
import json
import os
import re
import signal
import socket
import subprocess
import tempfile
from pathlib import Path
from urllib.parse import quote

import pytest

from .etcd import Etcd
from .keys import write_keyring
from .network import Network
from .process import TIMEOUT_S, Process, need, run, until, until_equal
from .secure import Secure

TOP = Path(__file__).resolve().parents[2]
MEMBER_ADDR = "10.0.0.1:80"
QUICK_STOP = "-gossip-option", "leave-propagate=1ms"  # otherwise each test would end with a second of waiting


def override(defaults, options):
    """Joins two lists of options, and keeps only the last of each name: the programs reject repetitions."""
    groups = []
    for argument in (*defaults, *options):
        if not groups or re.match("--?[a-z]", str(argument)):
            groups.append([])
        groups[-1].append(argument)

    def name(group):
        words = re.split("[= ]", " ".join(map(str, group)).lstrip("-"))
        return tuple(words[:2] if words[0] in ("gossip-option", "meta", "etcd-import") else words[:1])

    return [argument for group in {name(group): group for group in groups}.values() for argument in group]


class Build:
    """A build directory: `dir`, the programs `registry` and `regfast`, and CMake's variables in `cache`."""

    def __init__(self, directory):
        self.dir = directory.resolve()
        self.registry = self.dir / "bin/registry"
        self.regfast = self.dir / "bin/regfast"
        self.cache = dict(re.findall(r"^(\w+):\w+=(.*)$", (self.dir / "CMakeCache.txt").read_text(), re.MULTILINE))
        self.sanitizers = self.cache["RF_SANITIZE"]
        # A program that links the archives of the preset coverage needs the runtime of gcov.
        self.coverage_flags = ["--coverage"] if "--coverage" in self.cache.get("CMAKE_C_FLAGS", "") else []


def condition(member):
    """A member's state; but "unhealthy" if its health keeps it out of the ring, and "panic" if it is in it anyway."""
    if member["health"] == "unhealthy" and member["state"] in ("alive", "leaving"):
        return "panic" if member.get("in_ring") else "unhealthy"
    assert bool(member.get("in_ring")) == (member["state"] in ("alive", "leaving")), member
    return member["state"]


class Registry(Process):
    """Cluster.registry makes one. `addr` and `port` are for clients, `gossip` is for members.

    `secure` is the Secure whose files it has, or None. With one, the methods use TLS and the token "root".
    """

    def await_start(self, cluster, name, host, options):
        self.cluster, self.id, self.host, self._options = cluster, name, host, options
        until(lambda: re.search(r"\bstarted ", self.log()) or not self.running(), f"{self.name} starts")
        if not self.running() and "io_uring is not available" in self.log():
            pytest.skip(self.log())
        self.started = dict(re.findall(r"(\w+)=(\S*)", self.wait_for(r"\bstarted (.*)\n")[1]))
        self.ip = cluster.ip if self.started["addr"].startswith(cluster.ip + ":") else host and host.ip or "127.0.0.1"
        self.port = int(self.started["port"])
        self.addr = f"{self.ip}:{self.port}"
        self.gossip = self.started["bind"]
        self.secure = next(
            (
                secure
                for secure in cluster.secures
                if any(f"{secure.dir}/" in str(option) for option in options) and self.started.get("tls") == "on"
            ),
            None,
        )
        if not host and self.started["addr"].startswith("127.0.0.1:"):
            self._reserve_port()

    def _reserve_port(self):
        """All tests share 127.0.0.1, so the kernel could give the port to another test while this registry is down."""
        reservation = self.cluster.enter(socket.socket())
        for option in socket.SO_REUSEADDR, socket.SO_REUSEPORT:
            reservation.setsockopt(socket.SOL_SOCKET, option, 1)
        with contextlib.suppress(OSError):  # a registry of another user does not share its port
            reservation.bind((self.ip, self.port))

    def again(self, *options, **process_options):
        """After it has ended: a new Registry with the same id, addresses and options, and these in addition."""
        options = override(override(self._options, ("-addr", self.addr, "-bind", self.gossip)), options)
        return self.cluster.registry(*options, name=self.id, host=self.host, **process_options)

    def reload(self):
        """Sends SIGHUP to a registry with TLS or tokens, and waits for the outcome. Returns that line of the log."""
        outcome = r"signal=SIGHUP: (reloaded tls=.*|the \w+ (?:is|are) unchanged.*)"
        count = len(re.findall(outcome, self.log()))
        self.send_signal(signal.SIGHUP)
        return until(lambda: re.findall(outcome, self.log())[count:], f"{self.id} reloads")[0]

    def connect(self, *alpn):
        """A connection to the client port, with TLS if the registry has a `secure`. The caller closes it."""
        return self.secure.wrap(self.connect_tcp(), *alpn) if self.secure else self.connect_tcp()

    def connect_tcp(self, source=None):
        """A TCP connection to the client port, from the registry's own host, and optionally from the IP `source`."""
        connection = self.host.socket() if self.host else socket.socket()
        connection.settimeout(TIMEOUT_S)
        try:
            if source:
                connection.bind((source, 0))
            connection.connect((self.ip, self.port))
        except OSError:
            connection.close()
            raise
        return connection

    def request(self, method, path, body=None, headers=None):
        """One HTTP/1.1 request. Returns the http.client.HTTPResponse, with the bytes in `body`. A dict is sent as JSON.

        A header with the value None is left out, such as the default Authorization.
        """
        headers = (self.secure.header() if self.secure else {}) | (headers or {})
        headers = {name: value for name, value in headers.items() if value is not None}
        with contextlib.closing(http.client.HTTPConnection(self.addr)) as connection:
            connection.sock = self.connect()
            connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body, headers)
            response = connection.getresponse()
            response.body = response.read()
            return response

    def write(self, *request):
        """As `request`, but repeats an unconfirmed write. A registry waits only 500 ms for its peers."""
        return until(
            lambda: (reply := self.request(*request)).status != 202 and reply, "the write is confirmed or refused"
        )

    def try_put(self, group, name, addr=MEMBER_ADDR, *, ttl=600, headers=None, **fields):
        """Sends one PUT of a leased member, and returns the response, whatever its status. It URL-encodes the names."""
        path = f"/v1/groups/{quote(group, safe='')}/members/{quote(str(name), safe='')}"
        return self.request("PUT", path, {"addr": addr, "ttl": ttl, **fields}, headers)

    def put(self, group, name, addr=MEMBER_ADDR, **fields):
        """As `try_put`, but repeats an unconfirmed write, or one before the registry has joined, and requires the status 200."""
        __tracebackhide__ = True

        def settled():
            reply = self.try_put(group, name, addr, **fields)
            return reply.status != 202 and b"has not joined" not in reply.body and reply

        reply = until(settled, f"{self.id} confirms or refuses the write of {name}")
        assert reply.status == 200, reply.body

    def hold(self, group, name, status=200, **fields):
        """Registers a lease on a connection that holds it. Returns the http.client.HTTPConnection."""
        connection = self.cluster.enter(contextlib.closing(http.client.HTTPConnection(self.addr)))
        connection.sock = self.connect()
        body = json.dumps({"addr": "127.0.0.1:1", "ttl": 600, "instance": 1, "sequence": 1, "hold": True} | fields)

        def is_confirmed():
            connection.request(
                "PUT", f"/v1/groups/{group}/members/{name}", body, self.secure.header() if self.secure else {}
            )
            reply = connection.getresponse()
            text = reply.read()
            assert reply.status in (status, 202), text
            return reply.status == status

        until(is_confirmed, "the write is confirmed")
        return connection

    def get(self, path):
        """The JSON of an answer, whatever its status."""
        return json.loads(self.request("GET", path).body)

    def metrics(self):
        """The text of /metrics."""
        reply = self.request("GET", "/metrics")
        assert reply.status == 200, reply.body
        return reply.body.decode()

    def metric(self, series, default=None):
        """The value of a series such as 'ring_memory_bytes{kind="used"}'. The prefix regfast_ is optional.

        A missing series fails the test, unless there is a `default`.
        """
        __tracebackhide__ = True
        found = re.search(rf"(?m)^(?:regfast_)?{re.escape(series)} (.*)", self.metrics())
        assert found or default is not None, f"{self.id} does not export {series}"
        return float(found[1]) if found else default

    def members(self, group):
        """{id: member as JSON} of a group, without `share`, which comes and goes with the group's ring."""
        members = self.get("/v1/groups/" + quote(group, safe="") + "?all=true").get("members", [])
        return {member["id"]: {key: value for key, value in member.items() if key != "share"} for member in members}

    def states(self, group):
        """{id: condition} of a group's members."""
        return {name: condition(member) for name, member in self.members(group).items()}

    def alive(self, group="registry-group"):
        """The ids of a group's members that are alive, as a set."""
        return {name for name, state in self.states(group).items() if state == "alive"}

    def await_alive(self, *members, group="registry-group"):
        """Waits until exactly these members are alive."""
        __tracebackhide__ = True
        until_equal(lambda: self.alive(group), set(members), f"the alive members of {group} at {self.id}")

    def await_state(self, group, member, state, seconds=TIMEOUT_S):
        __tracebackhide__ = True
        until_equal(lambda: self.states(group).get(member), state, f"the state of {member} at {self.id}", seconds)

    def regfast(self, *arguments, **options):
        """Runs `regfast -s ADDR ARGUMENT...` on the registry's host, as harness.run does."""
        __tracebackhide__ = True
        if self.secure:
            options["env"] = self.secure.variables() | (options.get("env") or {})
        return self.cluster.regfast("-s", self.addr, *arguments, host=self.host, **options)

    def info(self):
        """What `regfast info` reports: settings and counters."""
        return json.loads(self.regfast("info", "-json").stdout)

    def service(self, group, name, addr, *options, host=None):
        """Starts `regfast register` with this registry as seed, and waits until the member is listed."""
        service = self.cluster.service(self.gossip, group, name, addr, *options, host=host or self.host)
        until(
            lambda: self.states(group).get(name) not in (None, "failed", "left") or not service.running(),
            f"{self.id} lists {name}",
        )
        assert service.running(), service.log()
        return service

    def failing_service(self, group, name):
        """As `service`, with a check that passes only once. Waits until the member is unhealthy."""
        flag = self.cluster.dir / f"{group}-{name}.passed"
        service = self.service(
            group, name, "127.0.0.1:1", "-check", f"mkdir {flag}", "-check-timeout", "1m", "-check-fall", "1"
        )
        until(lambda: self.members(group)[name]["health"] == "unhealthy", f"{self.id} lists {name} as unhealthy")
        return service


class Cluster:
    """Owns what a test starts. Files go to `dir`.

    `ip` is a loopback address of this cluster alone. Its members gossip there, so that they cannot reach another test's
    member that has got the port of a dead one. Fixed ports are free there too.

    With `lease_store`, an Etcd, all registries keep their leases there. Those that join one another share a prefix.

    At the end, running registries must stop gracefully, and everything else is killed. A crash or a sanitizer's
    report of any program fails the test.
    """

    def __init__(self, build, engine, directory, lease_store=None):
        self.build, self.engine, self.dir, self.lease_store = build, engine, directory, lease_store
        self.ip = "127." + ".".join(str(1 + byte % 254) for byte in os.urandom(3))
        self._cleanup = contextlib.ExitStack()
        self._numbers = itertools.count(1)
        self._registries = []
        self.secures = []
        self.probes_hosts = False  # whether new registries get -host-probe-port
        self.has_data_dirs = False  # whether each start without -data-dir gets an empty one

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self._cleanup:
            running = [registry for registry in self._registries if registry.running()]
            for registry in running:
                if registry.is_paused:
                    registry.send_signal(signal.SIGCONT)
                if not registry.is_stopping:  # a second signal would abort the graceful stop
                    registry.terminate()
            for registry in running:
                code = registry.wait()
                assert code in (0, -signal.SIGKILL), f"{registry.name} ended with code {code}"

    def defer(self, function, *arguments, **options):
        """Calls the function at the end, before the cleanup of what was started earlier."""
        self._cleanup.callback(function, *arguments, **options)

    def enter(self, context):
        """Enters a context manager, such as a socket, and leaves it at the end."""
        return self._cleanup.enter_context(context)

    def start(self, *command, name=None, host=None, kind=Process, **options):
        """Starts any program in the background. `name` is for its log files; `options` go to Process."""
        prefix = self.dir / f"{next(self._numbers)}-{name or Path(command[0]).name}"
        process = kind([*(host.prefix if host else []), *command], prefix, **options)
        self.defer(process.close)
        return process

    def regfast(self, *arguments, host=None, **options):
        """Runs `regfast ARGUMENT...`, as harness.run does."""
        __tracebackhide__ = True
        return (host.run if host else run)(self.build.regfast, *arguments, **options)

    def _gossip_port(self, host):
        return f"{host and host.ip or self.ip}:0"

    def registry_command(self, *options, name="a", host=None, free_ports=True, warm=False):
        """The command line of Cluster.registry, for a registry that is not expected to start as usual."""
        ports = ("-addr", ":9800")
        if free_ports:
            ports = ("-addr", f"{host and host.ip or '127.0.0.1'}:0", "-bind", self._gossip_port(host))
        program = self.build.dir / "tests/warm_registry" if warm else self.build.registry
        return [program, *override(("-id", name, *ports, "-io", self.engine), options)]

    def registry(
        self,
        *options,
        name=None,
        join=None,
        host=None,
        wrapper=(),
        free_ports=True,
        awaits_etcd=True,
        warm=False,
        **process_options,
    ):
        """Starts a registry on free ports, and waits until it serves.

        `options` override the defaults. `name` is its id: registry-1, registry-2 and so on. `join` is a Registry to use
        as seed. `wrapper` is a command that executes the registry. Without `free_ports` it has the default ports, on all addresses.
        With a `lease_store` and `awaits_etcd`, it also waits until the registry has read etcd.
        With `warm`, it skips the 30 s in which a new registry denies no group, its first gossiping members are stale,
        and a group with the exclusive handover starts more slowly. `again` starts an ordinary registry.
        """
        name = name or f"registry-{len(self._registries) + 1}"
        options = override((*QUICK_STOP, *(("-registries", join.gossip) if join else ())), options)
        if self.probes_hosts:
            options = override(("-host-probe-port", 9), options)
        if self.lease_store:
            prefix = join.etcd_prefix if join else f"{self.ip}-{name}"
            store = self.lease_store_of_hosts if host else self.lease_store
            options = override(("-etcd", store.urls, "-etcd-prefix", prefix), options)
        data_dir = ("-data-dir", self.memory_dir(f"{next(self._numbers)}-data")) if self.has_data_dirs else ()
        registry = self.start(
            *wrapper,
            *self.registry_command(*data_dir, *options, name=name, host=host, free_ports=free_ports, warm=warm),
            name="registry",
            host=host,
            kind=Registry,
            **process_options,
        )
        self._registries.append(registry)
        registry.await_start(self, name, host, options)
        if self.lease_store:
            registry.etcd_prefix = options[options.index("-etcd-prefix") + 1]
            if awaits_etcd:
                registry.wait_for("source_state=current source=etcd")
        return registry

    def registries(self, count, *options, hosts=False):
        """Starts registries, each on a host of its own if `hosts`, and waits until they all list one another."""
        started = []
        for _ in range(count):
            started.append(
                self.registry(*options, join=started[0] if started else None, host=self.host() if hosts else None)
            )
        for registry, other in itertools.product(started, started):
            registry.await_state("registry-group", other.id, "alive")
        return started

    def service(self, seeds, group, name, addr, *options, host=None, **process_options):
        """Starts `regfast register` on a free port. Unlike Registry.service, it does not wait."""
        identity = "-group", group, "-id", name, "-addr", addr
        defaults = *identity, "-check", "none", "-bind", self._gossip_port(host), "-registries", seeds
        return self.start(
            self.build.regfast, "register", *override(defaults, options), name="service", host=host, **process_options
        )

    def leased_service(self, registries, group, name, addr, *options, **process_options):
        """Starts `regfast register -lease`, and does not wait. Each of `registries` is a Registry or a client address."""
        addrs = ",".join(getattr(registry, "addr", registry) for registry in registries)
        identity = "-registries", addrs, "-group", group, "-id", name, "-addr", addr
        options = override(("-check", "none"), options)
        return self.start(self.build.regfast, "register", "-lease", *identity, *options, name=name, **process_options)

    def secure(self, *hosts, name="secure"):
        """Runs `regfast secure init`, and returns a Secure. The certificate has `ip`, loopback and `hosts`."""
        self.secures.append(Secure(self, name, hosts))
        return self.secures[-1]

    def keyring(self, *keys):
        """Writes a new keyring file, and returns the option that names it."""
        return "-keyring-file", write_keyring(self.dir / f"{next(self._numbers)}.keys", keys)

    def serf(self, name, *options, host=None):
        """Starts a real Serf agent on free ports, unless `options` name others. All its output is in output()."""
        need("serf")
        return self.start(
            "serf",
            "agent",
            "-node",
            name,
            "-bind",
            self._gossip_port(host),
            "-rpc-addr",
            "127.0.0.1:0",
            *options,
            host=host,
            stderr=subprocess.STDOUT,
        )

    def etcd(self, count=1, *options, **settings):
        """Starts a real etcd cluster, waits until it serves, and returns an Etcd."""
        return Etcd(self, count, options, **settings)

    def reserve_port(self, reuse=socket.SO_REUSEADDR, host=None):
        """A TCP port for a server that starts later, or twice. The kernel gives it to no other test.

        It is reserved on every IPv4 address, because many servers listen on all of them.
        """
        reservation = self.enter(host.socket() if host else socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, reuse, 1)
        reservation.bind(("", 0))
        return reservation.getsockname()[1]

    def memory_dir(self, name="data"):
        """Links `name` in the cluster's directory to a new directory in memory, and returns the link.

        Use it for a single registry whose marks must succeed: they get 503 while the machine's disk stalls.
        """
        path = self.dir / name
        path.symlink_to(self.enter(tempfile.TemporaryDirectory(dir="/dev/shm")))
        return path

    def full_pipe(self):
        """The writing end of a pipe that is full and that nobody reads."""
        reader, writer = os.pipe()
        self.defer(os.close, reader)
        self.defer(os.close, writer)
        os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 4096)))
        return writer

    def stuck_disk(self):
        """A `wrapper` under which fsync never returns. Skips the test where the kernel cannot do that."""
        wrapper = self.build.dir / "tests/stuck_disk"
        if run(wrapper, "/bin/true", code=None).returncode != 0:
            pytest.skip("the kernel has no seccomp listeners")
        return [wrapper]

    @functools.cached_property
    def lease_store_of_hosts(self):
        return self.etcd(hosts=True)

    @functools.cached_property
    def _network(self):
        return Network(self)

    def host(self, configured=True):
        """A new Host on the cluster's bridge. Unless `configured`, its eth0 is down and has no address.

        Skips the test where namespaces are not allowed.
        """
        return self._network.add_host(configured)

    def sites(self, *sizes, round_trip):
        """For each size, a list of that many new hosts. A round trip between two lists takes `round_trip` seconds."""
        sites = [[self.host() for _ in range(size)] for size in sizes]
        self._network.separate(sites, round_trip)
        return sites

    def slow_host(self, rate):
        """A new Host whose link has a rate such as "2mbit" in each direction."""
        host = self.host()
        self._network.throttle(host, rate)
        return host

    @contextlib.contextmanager
    def unplugged(self, host):
        """Takes a host off the bridge in one step. Its own link stays up."""
        self._network.set_plugged(host, False)
        try:
            yield
        finally:
            self._network.set_plugged(host, True)

    def partition(self, *side, verdict="drop", between=None):
        """As `cut`, between these hosts and all others, in both directions."""
        return self.cut(lambda source, target: (source in side) != (target in side), verdict, between)

    @contextlib.contextmanager
    def cut(self, is_cut, verdict="drop", between=None):
        """Blocks packets where is_cut(source host, target host). The verdict "reject" refuses them as a firewall does.

        The hosts get and lose their rules one after another, which takes seconds on a busy machine. `between` is a pair of
        Unix times in whole seconds, outside of which the kernel does not apply the rules.
        """
        period = f"meta time >= {between[0]} meta time < {between[1]} " if between else ""
        hosts = [host for host in self._network.hosts if host.ip]
        refusals = ("ip protocol icmp accept", "tcp flags & rst == rst accept") if verdict == "reject" else ()
        actions = ("meta l4proto tcp reject with tcp reset", "reject") if verdict == "reject" else (verdict,)
        rules = {
            host: [
                f"{period}ip saddr {source.ip} {action}"
                for source in hosts
                for action in actions
                if source is not host and is_cut(source, host)
            ]
            for host in hosts
        }
        targets = [host for host in hosts if rules[host]]
        for host in targets:
            host.filter(*refusals, *rules[host])
        try:
            yield
        finally:
            for host in targets:
                host.filter()
