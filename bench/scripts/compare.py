#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""regfast bench compare: starts the servers, and runs regfast bench load against them in interleaved rounds.

Each round measures all servers at one point of the grid, so that noise affects them alike. The median round is reported.
The arguments come from bench/command/compare.c: the head of the report as JSON, then NAME=VALUE for each option. All
options are validated already, except for -grid and -protocols.
"""

import contextlib
import ctypes
import dataclasses
import http.client
import itertools
import json
import os
import re
import resource
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from urllib.parse import quote

from report import fail, note, show

HERE = Path(__file__).resolve().parent
BENCH = HERE / "bench"
GO_PATH = "/usr/share/gocode"  # where Debian's packages have the source of Go libraries: nothing is downloaded
# In the directory of such a Go module, its version of grpc-go is measured instead of Debian's.
IS_IN_GRPC_MODULE = os.access("go.mod", os.R_OK) and b"google.golang.org/grpc " in Path("go.mod").read_bytes()
NGINX = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")  # the PATH of most users lacks sbin
REDIS = "valkey" if shutil.which("valkey-server") else "redis"  # the peer that speaks the Redis protocol
ID, ADDR = "instance-000", "10.20.30.100:80"  # the answer of every peer: rf_bench_ceiling_member
CONNECTIONS_MAX = DEPTH_MAX = 65536
START_S = 30
CLOSED_LOOP_GRID = "1x1,8x1,8x16,8x64,64x64,8x256"
OPEN_LOOP_GRID = "8x1024"  # so deep that requests rarely wait in the generator
WRITERS, WRITE_DEPTH = 128, 16  # connections that register leases, and requests in flight on each
PR_SET_PDEATHSIG = 1
FLAGS = "busy-poll check peers tls json csv".split()
LOAD_OPTIONS = "threads group groups keys distribution match-many warmup duration busy-poll cpu check seed".split()

# For each value of -protocols, the registry's name for regfast bench load -protocol, and its peers.
PROTOCOLS = {
    "binary": ("registry", "redis", "memcached"),
    "grpc": ("registry-grpc", "grpc-go"),
    "http": ("registry-http", "nginx"),
}
# Whether each peer is installed, its Debian packages, and how it is measured.
PEERS = {
    "redis": (
        shutil.which(f"{REDIS}-server"),
        "redis-server",
        f"{REDIS}-server --save '' --appendonly no: GET of 16-byte keys, RESP2, one thread",
    ),
    "memcached": (
        shutil.which("memcached"),
        "memcached",
        "memcached -t 1 -U 0 -R 1000: meta get, mg KEY v, of 16-byte keys, text protocol, one thread",
    ),
    "grpc-go": (
        shutil.which("go") and (IS_IN_GRPC_MODULE or os.path.exists(f"{GO_PATH}/src/google.golang.org/grpc")),
        "golang-go golang-google-grpc-dev",
        "grpc-go, compiled now: /R/Match with a fixed answer, GOMAXPROCS=1",
    ),
    "nginx": (NGINX, "nginx", "nginx: return 200 with a fixed answer, no access log, one process"),
}
# The rows that each row is compared with, if their load and the generator's engine are the same.
COMPARED = {
    "registry": ("ceiling", "baseline", "valkey", "redis", "memcached"),
    "registry-grpc": ("baseline-grpc", "grpc-go"),
    "registry-http": ("baseline-http", "nginx"),
    "registry-tls": ("registry", "baseline-tls"),
    "registry-grpc-tls": ("registry-grpc", "baseline-grpc-tls"),
    "registry-http-tls": ("registry-http", "baseline-http-tls", "nginx-tls"),
}
LOAD_FIELDS = "connections depth threads keys_per_request client_engine busy_poll rate".split()
RATIO_FIELDS = "requests_per_second p50_us p99_us p999_us requests_per_cpu_second idle_kib idle_bytes_each".split()

options = {}  # by name: texts, and booleans for FLAGS


@dataclasses.dataclass
class Subject:
    protocol: str
    engine: str  # of the generator, and of the server if it has several
    is_baseline: bool = False
    is_tls: bool = False
    server: subprocess.Popen = None  # the ceiling has none: regfast bench ceiling starts its own
    port: int = 0
    facts: dict = dataclasses.field(default_factory=dict)  # added to its results

    @property
    def name(self):
        if self.protocol == "redis":
            return REDIS
        return (
            self.protocol.replace("registry", "baseline") if self.is_baseline else self.protocol
        ) + "-tls" * self.is_tls


# ---- processes ----


def end_with_parent():
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def run(*command, **environment):
    return subprocess.run(
        command,
        capture_output=True,
        text=True,
        errors="replace",
        check=False,
        env={**os.environ, **environment},
        preexec_fn=end_with_parent,
    )


def last_line(text):
    return text.strip().rpartition("\n")[2].removeprefix("regfast bench: ")


def run_or_fail(what, *command, **environment):
    if (done := run(*command, **environment)).returncode != 0:
        fail(f"{what}: {last_line(done.stderr)}")


def start(cleanup, *command, cpu="none", **environment):
    """Starts a process that ends when the ExitStack `cleanup` is closed."""

    def prepare():
        end_with_parent()
        if cpu != "none":
            os.sched_setaffinity(0, {int(cpu)})

    if cpu != "none" and int(cpu) not in os.sched_getaffinity(0):
        fail(f"CPU {cpu} is not available to this process")
    log = cleanup.enter_context(tempfile.TemporaryFile("a+", errors="replace"))
    process = cleanup.enter_context(
        subprocess.Popen(command, stdout=log, stderr=log, env={**os.environ, **environment}, preexec_fn=prepare)
    )
    cleanup.callback(process.kill)
    process.output = lambda: os.pread(log.fileno(), 16384, 0).decode(errors="replace")
    return process


def wait_until(process, what, probe):
    deadline = time.monotonic() + START_S
    while not (value := probe()):
        if process.poll() is not None:
            fail(f"{process.args[0]}: exited: {last_line(process.output())}")
        if time.monotonic() > deadline:
            fail(
                f"{process.args[0]}: waited {START_S} s for {what}; its last line is: {last_line(process.output())}", 4
            )
        time.sleep(0.005)
    return value


def printed(process, name):
    """Waits for the word name=VALUE in the output, and returns the value."""
    return wait_until(process, f"its {name}", lambda: re.search(rf"(?<!\S){name}=(\S+)\s", process.output()))[1]


def connect(port):
    with contextlib.suppress(ConnectionError):
        return socket.create_connection(("127.0.0.1", port), START_S)
    return None


# ---- servers ----


def register_leases(port, groups, members, weight=1000, headers=None, context=None):
    """Gives each group the same members, with leases of an hour. `context` is an ssl.SSLContext, for TLS."""
    fields = "".join(f"{name}: {value}\r\n" for name, value in {"Host": "localhost", **(headers or {})}.items())
    bodies = [
        json.dumps(
            {"addr": f"10.{20 + n // 10000}.{30 + n // 100 % 100}.{100 + n % 100}:80", "weight": weight, "ttl": 3600}
        )
        for n in range(members)
    ]
    requests = (
        f"PUT /v1/groups/{group}/members/instance-{n:03} HTTP/1.1\r\n{fields}Content-Length: {len(body)}\r\n\r\n{body}"
        for group in (quote(group, safe="") for group in groups)
        for n, body in enumerate(bodies)
    )
    with contextlib.ExitStack() as cleanup:
        links = []  # a registry executes one write of each connection at a time
        for _ in range(min(WRITERS, len(groups) * members)):
            link = socket.create_connection(("127.0.0.1", port), START_S)
            link = cleanup.enter_context(context.wrap_socket(link, server_hostname="127.0.0.1") if context else link)
            links.append((link, cleanup.enter_context(link.makefile("rb"))))
        while batch := list(itertools.islice(requests, WRITERS * WRITE_DEPTH)):
            for n, (link, _) in enumerate(links):
                link.sendall("".join(batch[n::WRITERS]).encode())
            for n in range(len(batch)):
                replies = links[n % WRITERS][1]
                status = replies.readline()
                while replies.readline().strip():  # the header fields; the body is one line
                    pass
                body = replies.readline()
                if not status.startswith(b"HTTP/1.1 200"):
                    fail(f"registering members: {body.decode().strip() or 'the registry closed the connection'}")
            show_progress(f"registering {batch[-1].split()[1]}")


def start_registry(cleanup, subject, directory):
    uses_leases = subject.is_tls or int(options["groups"]) > 1  # fake members have one group, and no gossip key
    extra = options.get("registry-args", "").split()
    given = dict(re.findall(r"(?<!\S)--?([\w-]+)(?=[= ](\S*)|$)", " ".join(extra)))
    settings = {
        "addr": "127.0.0.1:0",
        "bind": "127.0.0.1:0",
        "workers": "1",
        "id": f"bench-{subject.engine}",
        "io": subject.engine,
        "busy-poll": "1ms" if options["busy-poll"] else "0",
        **(
            {"secure-dir": directory / "secure/registry"}
            if subject.is_tls
            else {"allow-leases": "true"}
            if uses_leases
            else {}
        ),
    }
    subject.facts["server_busy_poll"] = {**settings, **given}["busy-poll"]
    subject.server = start(
        cleanup,
        options["baseline" if subject.is_baseline else "registry"],
        *extra,
        *(f"-{name}={value}" for name, value in settings.items() if name not in given),
        cpu=options["server-cpu"],
        REGFAST_CONFIG=os.environ.get("REGFAST_CONFIG", "none"),
    )
    subject.port = int(printed(subject.server, "port"))
    count, members = int(options["groups"]), int(options["members"])
    groups = [f"{options['group']}-{n:05}" for n in range(count)] if count > 1 else [options["group"]]
    api, headers, context = http.client.HTTPConnection("127.0.0.1", subject.port), {}, None
    if subject.is_tls:
        context = ssl.create_default_context(cafile=directory / "secure/ca.pem")
        api = http.client.HTTPSConnection("127.0.0.1", subject.port, context=context)
        headers["Authorization"] = "Bearer " + (directory / "secure/bench.token").read_text().strip()

    def has_all_members():
        api.request("GET", "/v1/groups", None, headers)
        reply = api.getresponse()
        if reply.status != 200:
            fail(f"{subject.name}: GET /v1/groups: {reply.read().decode().strip()}")
        return set(groups) <= {entry["name"] for entry in json.load(reply)["groups"] if entry["in_ring"] == members}

    if uses_leases:
        register_leases(subject.port, groups, members, int(options["weight"]), headers, context)
    else:
        printed(
            start(
                cleanup,
                BENCH,
                "members",
                "-gossip",
                printed(subject.server, "bind"),
                *(f"-{name}={options[name]}" for name in ("group", "members", "weight")),
            ),
            "members",
        )
    wait_until(subject.server, "all members", has_all_members)
    api.close()


def nginx_config(subject, directory, connections):
    # nginx closes idle connections when less than 1/16 of its slots are free. It preallocates all slots, so a larger
    # margin would inflate its memory.
    tls = f"""ssl_certificate '{directory}/secure/registry/cert.pem'; ssl_certificate_key '{directory}/secure/registry/key.pem';
              ssl_protocols TLSv1.3; ssl_ecdh_curve X25519:P-256; ssl_session_tickets off;
              ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256;"""
    # A single process keeps its user, but nginx still looks up its default group, which may not exist.
    return f"""daemon off; master_process off; user root; pid pid; error_log stderr;
        events {{ worker_connections {connections + connections // 14 + 64}; }}
        http {{
            access_log off; keepalive_requests 2000000000; keepalive_timeout 1h; default_type application/json;
            client_body_temp_path a; proxy_temp_path b; fastcgi_temp_path c; uwsgi_temp_path d; scgi_temp_path e;
            server {{ listen 127.0.0.1:{subject.port}{" ssl" * subject.is_tls}; return 200 '{{"id":"{ID}","addr":"{ADDR}"}}\n'; }}
            {tls * subject.is_tls}
        }}"""


def fill_store(subject, connection):
    value, count = ID + ADDR, int(options["keys"])
    command, confirmed = (
        (f"SET key:%012d {value}\r\n", b"+OK\r\n")
        if subject.protocol == "redis"
        else (f"ms key:%012d {len(value)}\r\n{value}\r\n", b"HD\r\n")
    )
    replies = connection.makefile("rb")
    for first in range(0, count, 256):
        keys = range(first, min(first + 256, count))
        connection.sendall("".join(command % key for key in keys).encode())
        if replies.read(len(confirmed) * len(keys)) != confirmed * len(keys):
            fail(f"{subject.name}: storing keys: unexpected reply")


def version_of(program, option="--version"):
    done = run(program, option)
    match = re.search(r"\d+(\.\d+)+", done.stdout + done.stderr)
    return match[0] if match else "unknown"


def start_server(cleanup, subject, directory, connections):
    if subject.protocol.startswith("registry"):
        start_registry(cleanup, subject, directory)
        return
    if subject.protocol == "grpc-go":
        sources = {} if IS_IN_GRPC_MODULE else {"GO111MODULE": "off", "GOPATH": GO_PATH}
        run_or_fail("grpc-go: go build", "go", "build", "-o", directory / "grpc_peer", HERE / "grpc_peer.go", **sources)
        subject.server = start(cleanup, directory / "grpc_peer", ID, ADDR, cpu=options["server-cpu"], GOMAXPROCS="1")
        subject.port = int(printed(subject.server, "addr").rpartition(":")[2])
        subject.facts["peer_version"] = printed(subject.server, "version")
        return
    with socket.create_server(("127.0.0.1", 0)) as free:
        subject.port = free.getsockname()[1]
    # memcached refuses to start with more connections than the open file limit allows.
    most = str(max(128, min(CONNECTIONS_MAX, resource.getrlimit(resource.RLIMIT_NOFILE)[0] - 128)))
    if subject.protocol == "nginx":
        (directory / f"{subject.name}.conf").write_text(nginx_config(subject, directory, connections))
        command = NGINX, "-p", directory, "-c", f"{subject.name}.conf"
    elif subject.protocol == "redis":
        command = (
            f"{REDIS}-server",
            "--port",
            str(subject.port),
            "--bind",
            "127.0.0.1",
            "--save",
            "",
            "--appendonly",
            "no",
            "--maxclients",
            most,
        )
    else:
        # By default, memcached interrupts a pipeline after 20 requests. -R raises that limit.
        command = (
            *"memcached -l 127.0.0.1 -t 1 -U 0 -R 1000 -m 1024 -u root".split(),
            "-p",
            str(subject.port),
            "-c",
            most,
        )
    subject.facts["peer_version"] = version_of(command[0], "-v" if subject.protocol == "nginx" else "--version")
    subject.server = start(cleanup, *command, cpu=options["server-cpu"])
    with wait_until(subject.server, "its port", lambda: connect(subject.port)) as connection:
        if subject.protocol != "nginx":
            fill_store(subject, connection)


def choose_subjects(protocols):
    probe = run(BENCH, "ceiling", "-io=uring", "-warmup=0", "-duration=1ms", "-cpu=none", "-server-cpu=none", "-json")
    engines = ["epoll"] if "io_uring" in probe.stderr else ["uring", "epoll"]
    if "uring" not in engines:
        note(f"without io_uring: {last_line(probe.stderr)}")
    # Peers have no comparable multi-key requests, and no busy polling.
    wants_peers = options["peers"] and int(options["match-many"]) == 1 and not options["busy-poll"]
    tls_choices = (False, True) if options["tls"] else (False,)
    subjects = [Subject("ceiling", engine) for engine in engines if "binary" in protocols]
    for registry, *peers in (servers for protocol, servers in PROTOCOLS.items() if protocol in protocols):
        subjects += [
            Subject(registry, engine, is_baseline, is_tls)
            for engine in engines
            for is_tls in tls_choices
            for is_baseline in ((False, True) if "baseline" in options else (False,))
        ]
        for peer in peers if wants_peers else ():
            is_installed, packages, how = PEERS[peer]
            note(how if is_installed else f"without {peer}: not installed (apt install {packages})")
            if is_installed:
                subjects += [
                    Subject(peer, engines[0], is_tls=is_tls) for is_tls in tls_choices if peer == "nginx" or not is_tls
                ]
    return subjects


# ---- measuring ----


def suspend(subject):
    """A registry keeps running: it is nearly idle, and after a pause its answers would be stale."""
    if subject.protocol in PEERS:
        subject.server.send_signal(signal.SIGSTOP)


def measure(subject, directory, connections, depth, **overrides):
    """Returns the result of one round, and its error message or an empty text."""
    arguments = {
        **{name: options[name] for name in LOAD_OPTIONS},
        "io": subject.engine,
        "connections": connections,
        "depth": depth,
        "json": True,
        **overrides,
    }
    if subject.server:
        subject.server.send_signal(signal.SIGCONT)
        arguments.update({"s": f"127.0.0.1:{subject.port}", "protocol": subject.protocol, "pid": subject.server.pid})
    else:
        arguments["server-cpu"] = options["server-cpu"]
    if subject.is_tls:
        arguments.update({"ca": directory / "secure/ca.pem", "token-file": directory / "secure/bench.token"})
    done = run(
        BENCH,
        "load" if subject.server else "ceiling",
        *(f"-{name}={json.dumps(value) if isinstance(value, bool) else value}" for name, value in arguments.items()),
    )
    suspend(subject)
    is_killed = done.returncode < 0
    reason = f"the load generator was killed by signal {-done.returncode}" if is_killed else last_line(done.stderr)
    message = f"{subject.name}: {connections} x {depth}: {reason}"
    if is_killed or not done.stdout:
        show_progress("")
        fail(message, max(done.returncode, 1))
    [result] = json.loads(done.stdout)["results"]
    result.update({"name": subject.name, "server_busy_poll": None, "peer_version": None, **subject.facts})
    return result, message if result["errors"] else ""


def measure_idle(subject, directory):
    """Uses a server of its own, because a grown heap would change the speed, especially Go's."""

    def hold(count):
        with contextlib.ExitStack() as cleanup:
            start_server(cleanup, subject, directory, count)
            return measure(subject, directory, 1, 1, idle=count, threads=1, rate=0, warmup=0, duration="10ms")[0]

    count = int(options["idle"])
    held = hold(count)
    # nginx preallocates half of each connection's memory, so it is compared with an instance that is not sized for them.
    before_kib = (hold(1) if subject.protocol == "nginx" else held)["idle_before_kib"]
    subject.facts.update(
        idle_connections=count,
        idle_before_kib=before_kib,
        idle_kib=held["idle_kib"],
        idle_bytes_each=(held["idle_kib"] - before_kib) * 1024 / count,
    )


def median_round(rounds):
    """The median round, with the range and the totals of all. CPU time has a separate median.

    The rounds of an open loop have about the same throughput, so their p99 decides.
    """
    figure = "p99_us" if rounds[0]["rate"] else "requests_per_second"
    rounds = sorted(rounds, key=lambda result: result[figure])
    throughputs = [result["requests_per_second"] for result in rounds]
    costs = sorted(result["requests_per_cpu_second"] or 0 for result in rounds)
    return {
        **rounds[len(rounds) // 2],
        "rounds": len(rounds),
        "requests_per_cpu_second": costs[len(rounds) // 2] or None,
        "requests_per_second_min": min(throughputs),
        "requests_per_second_max": max(throughputs),
        **{name: sum(result[name] for result in rounds) for name in ("checked", "skipped", "errors")},
    }


def quotient(result, other, field):
    return result[field] / other[field] if (result[field] or 0) > 0 and (other[field] or 0) > 0 else None


def add_ratios(report):
    """Gives each result its `ratio` to the ceiling, and the report its `ratios`."""
    report["ratios"] = []
    for result in report["results"]:
        result["ratio"] = None
        for other in report["results"]:
            if any(result[field] != other[field] for field in LOAD_FIELDS):
                continue
            if other["name"] == "ceiling" != result["name"] and result["engine"] == other["engine"]:
                result["ratio"] = quotient(result, other, "requests_per_second")
            if other["name"] in COMPARED.get(result["name"], ()):
                report["ratios"].append(
                    {
                        **{field: result[field] for field in ("name", "engine", *LOAD_FIELDS)},
                        "over": other["name"],
                        "over_engine": other["engine"],
                        **{field.removesuffix("_us"): quotient(result, other, field) for field in RATIO_FIELDS},
                    }
                )


def show_progress(text):
    if sys.stderr.isatty():
        print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)


def measure_all(cleanup, points, protocols):
    """Yields a key for the row of the report, the result and the error message of each round."""
    directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="regfast-bench-")))
    if options["tls"]:
        secure = options["regfast"], "secure"
        run_or_fail("regfast secure", *secure, "init", directory / "secure", "-hosts", "127.0.0.1")
        run_or_fail(
            "regfast secure",
            *secure,
            "token",
            directory / "secure",
            "bench",
            "read:*",
            "register:*",
            "monitor",
            "members=1000000",
            "points=1000000000",
        )
    subjects = choose_subjects(protocols)
    servers = [subject for subject in subjects if subject.protocol != "ceiling"]
    if int(options["idle"]) > 0:
        for subject in servers:
            measure_idle(subject, directory)
    for subject in servers:
        start_server(cleanup, subject, directory, CONNECTIONS_MAX)
        if subject.protocol in PEERS:
            note(f"{subject.name}: version {subject.facts['peer_version']}")
        suspend(subject)
    cleanup.callback(show_progress, "")
    for point, ((connections, depth), rate) in enumerate(points):
        load = f"{connections} x {depth}" + (f" at {rate}/s" if rate else "")
        for number in range(int(options["rounds"])):
            for index, subject in enumerate(subjects):
                show_progress(f"{load}, round {number + 1} of {options['rounds']}: {subject.name} {subject.engine}")
                yield (point, index), *measure(subject, directory, connections, depth, rate=rate)


def parse_point(text):
    match = re.fullmatch(r"([0-9]{1,6})x([0-9]{1,6})", text)
    if not match or not 0 < int(match[1]) <= CONNECTIONS_MAX or not 0 < int(match[2]) <= DEPTH_MAX:
        fail(f"option -grid: '{text:.40}': expected CONNECTIONSxDEPTH separated by commas, such as 1x1,8x64", 2)
    if int(match[1]) < int(options["threads"]):
        fail(f"option -grid: {match[1]} connections are too few for {options['threads']} threads", 2)
    return int(match[1]), int(match[2])


def finish(report, rounds, first_error):
    """Prints the report. `rounds` has the results of each of its rows."""
    report["results"] = list(map(median_round, rounds.values()))
    add_ratios(report)
    requests, errors = (sum(result[name] for result in report["results"]) for name in ("requests", "errors"))
    show(
        "load",
        report,
        "json" if options["json"] else "csv" if options["csv"] else "table",
        requests and options.get("plot"),
    )
    if errors:
        fail(f"{errors} errors; the first round with errors was {first_error}")
    if not requests:
        fail("no request was answered during the measurement; use a longer -duration or a less busy host")


def main():
    report = json.loads(sys.argv[1])
    options.update(argument.split("=", 1) for argument in sys.argv[2:])
    options.update({name: options.get(name) == "true" for name in FLAGS})
    rates = list(map(int, options["rate"].split(",")))
    grid = options.get("grid", OPEN_LOOP_GRID if any(rates) else CLOSED_LOOP_GRID)
    points = list(itertools.product(map(parse_point, grid.split(",")), rates))
    protocols = options["protocols"].split(",")
    for protocol in protocols:
        if protocol not in PROTOCOLS:
            fail(f"option -protocols: '{protocol:.40}': expected binary, grpc or http, separated by commas", 2)
        if protocol != "binary" and int(options["match-many"]) > 1:
            fail("option -match-many is only for -protocols binary", 2)
        if protocol == "grpc" and int(options["groups"]) > 1:
            fail("option -groups is only for -protocols binary and http", 2)
    os.environ.pop("REGFAST_REGISTRIES", None)  # never join a real cluster
    for number in signal.SIGTERM, signal.SIGHUP:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda number, _: sys.exit(128 + number))  # so that the servers and files are removed
    rounds, first_error = {}, ""
    try:
        with contextlib.ExitStack() as cleanup:
            for row, result, error in measure_all(cleanup, points, protocols):
                rounds.setdefault(row, []).append(result)
                first_error = first_error or error
    except KeyboardInterrupt:
        if rounds:
            finish(report, rounds, first_error)
        raise
    finish(report, rounds, first_error)


if __name__ == "__main__":
    try:
        main()
    except (OSError, http.client.HTTPException) as error:
        fail(error)
    except KeyboardInterrupt:
        fail("interrupted", 128 + signal.SIGINT)
