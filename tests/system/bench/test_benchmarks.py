# SPDX-License-Identifier: MIT
"""regfast bench from outside. No speed is checked.

Tests that put load on a server are `realtime`: a measurement fails if no answer comes within its duration.
"""

import json
import re
import shutil
import sys
from xml.etree import ElementTree

import pytest
from harness import MissedTimeLimit, need, refuses, run, until

pytestmark = pytest.mark.extended

BENCHMARKS = ("load", "client", "ceiling", "compare", "scale", "members", "respond", "ring", "local")
SHORT = ("--warmup", "0.05s", "--duration", "0.3s", "--cpu", "none")
SHORT_OWN_SERVER = (*SHORT, "--server-cpu", "none")
FIGURES = ("requests_per_second", "p50_us", "p99_us", "p999_us", "max_us")

# Arguments: the server's port, and a delay in seconds. Forwards the requests of one connection one by one.
SLOW_PROXY = """
import socket, sys, time
listener = socket.create_server(("127.0.0.1", 0))
print(f"port={listener.getsockname()[1]}", flush=True)
while True:
    client = listener.accept()[0]
    server = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
    while request := client.recv(4096):
        time.sleep(float(sys.argv[2]))
        server.sendall(request)
        client.sendall(server.recv(4096))
"""


@pytest.fixture
def bench(build):
    """Runs `regfast bench ARGUMENT...`, as harness.run does."""

    def bench(*arguments, code=0, **options):
        result = run(build.regfast, "bench", *arguments, code=None, **options)
        if code == 0 and "no request was answered during the measurement" in result.stderr:
            raise MissedTimeLimit(result.stderr)
        assert code in (None, result.returncode), f"{result.stdout}\n{result.stderr}"
        return result

    return bench


@pytest.fixture(scope="module")
def engines(build):
    """Those that this system allows."""
    probe = run(build.regfast, "bench", "ceiling", "--io", "uring", *SHORT_OWN_SERVER, code=None)
    return ("epoll",) if "io_uring" in probe.stderr else ("uring", "epoll")


def results(output):
    return json.loads(output)["results"]


def measured(output, count=1):
    """The results of a JSON report, which has `count` of them, each with checked answers and without errors."""
    found = results(output)
    assert len(found) == count
    for result in found:
        assert {"name", "engine", "connections", "depth", "threads", *FIGURES} <= result.keys()
        assert result["errors"] == 0 and result["checked"] > 0 and result["requests"] > 0, result
    return found


def start_group(cluster, *members):
    registry = cluster.registry("-workers", "2")
    for member in members:
        registry.service("web", member, f"{member}:80", "-weight", "100")
    return registry


def start_rebalanced_group(cluster):
    """The member a has disabled every second point, and a pin has moved the benchmark's first key."""
    registry, key = cluster.registry("-allow-leases"), "key:000000000000"
    for member, fields in ("a", {"disabled_points": "a" * 256}), ("b", {}), ("c", {}):
        assert (
            registry.write(
                "PUT", f"/v1/groups/web/members/{member}", {"addr": f"{member}:80", "ttl": 600} | fields
            ).status
            == 200
        )
    last = registry.get(f"/v1/owners/web/{key}?n=3")["owners"][2]["id"]
    registry.regfast("pin", "web", key, last)
    until(lambda: registry.get(f"/v1/match/web/{key}")["id"] == last, "the pin applies")
    return registry


@pytest.mark.realtime
def test_load_verifies_the_certificate_and_sends_the_token(bench, cluster, engines):
    secure = cluster.secure()
    secure.add("reader", "read:web")
    registry = cluster.registry(*secure.options)
    assert registry.request("PUT", "/v1/groups/web/members/a", {"addr": "10.0.0.1:80", "ttl": 600}).status == 200
    load = ("load", "-s", registry.addr, *SHORT, "-depth", "2000")
    for engine in engines:
        [result] = measured(bench(*load, "-io", engine, "-json", env=secure.variables("reader")).stdout)
        assert result["name"] == "registry-tls"
    load += ("-io", "epoll", "-token-file", secure.token_file())
    assert re.search(r"(?mi)^tls +x25519 TLS_AES_128_GCM_SHA256$", bench(*load, "-ca", secure.ca).stdout)
    for options in ("-ca", cluster.secure(name="other").ca), ("-ca", secure.ca, "-server-name", "other.example"):
        assert "certificate" in bench(*load, *options, code=1).stderr


@pytest.mark.realtime
def test_compare_measures_tls_beside_plaintext(bench, tmp_path):
    report = json.loads(
        bench(
            "compare",
            *SHORT_OWN_SERVER,
            "-tls",
            "-protocols",
            "binary,grpc",
            "-peers=false",
            "-rounds",
            "1",
            "-grid",
            "2x8",
            "-members",
            "3",
            "-json",
            env={"TMPDIR": tmp_path, "REGFAST_CA": "/missing"},
        ).stdout
    )
    assert all(result["checked"] > 0 for result in report["results"])
    assert {(ratio["name"], ratio["over"]) for ratio in report["ratios"] if ratio["name"].endswith("-tls")} == {
        ("registry-tls", "registry"),
        ("registry-grpc-tls", "registry-grpc"),
    }
    assert not list(tmp_path.iterdir())


@pytest.mark.realtime
def test_compare_registers_several_groups(bench):
    found = results(
        bench(
            "compare",
            *SHORT_OWN_SERVER,
            "-groups",
            "7",
            "-members",
            "3",
            "-protocols",
            "binary,http",
            "-peers=false",
            "-rounds",
            "1",
            "-grid",
            "2x8",
            "-json",
        ).stdout
    )
    assert all(result["checked"] > 0 and result["skipped"] == 0 for result in found)


@pytest.mark.realtime
def test_load_verifies_the_answers_of_each_group(bench, cluster):
    registry = cluster.registry("-allow-leases")
    for number, member in enumerate("aab"):
        registry.hold(f"web-0000{number}", member)
        registry.await_alive(member, group=f"web-0000{number}")
    load = ("load", "-s", registry.addr, *SHORT, "-io", "epoll", "-json")
    for options in (), ("-match-many", "4"), ("-protocol", "registry-http"):
        assert measured(bench(*load, *options, "-groups", "2").stdout)[0]["skipped"] == 0
        assert results(bench(*load, *options, "-groups", "3", code=1).stdout)[0]["errors"] > 0
    assert "raise -keys" in bench(*load, "-groups", "3", "-keys", "2", code=1).stderr


def start_load(cluster, registry, requests, *options):
    """Starts a load in the background, and waits until so many requests were answered."""
    load = cluster.start(
        cluster.build.regfast, "bench", "load", "-s", registry.addr, "--io", "epoll", "--json", *options
    )
    until(lambda: registry.info()["requests_match"] >= requests, "the load has begun")
    return load


def address_of(server):
    return "127.0.0.1:" + server.wait_for(r"port=(\d+)\n")[1]


def texts_of_svg(path):
    root = ElementTree.parse(path).getroot()
    assert root.tag.endswith("}svg")
    return {text.strip() for text in root.itertext()}


# ---- the command line ----


@pytest.mark.parametrize("words", [(), ("help",), ("-h",), ("-help",), ("--help",)])
def test_the_benchmarks_are_listed(bench, words):
    text = bench(*words).stdout
    assert tuple(re.findall(r"^  ([a-z]+) +[a-z]", text, re.MULTILINE)) == BENCHMARKS
    assert "not installed" not in text


@pytest.mark.parametrize("name", BENCHMARKS)
def test_help_and_version(bench, name):
    text = bench(name, "--help").stdout
    assert text.startswith(f"usage: regfast bench {name} ")
    assert bench("help", name).stdout == bench(name, "-h").stdout == text
    assert re.fullmatch(r"regfast bench \d+\.\d+\.\d+\n", bench(name, "-version").stdout)


@pytest.mark.parametrize(
    "arguments",
    [
        "",
        "load -help",
        "load -version",
        "ring -help",
        "ring -version",
        "local -help",
        "ring -quick",
        "ring -quick -json",
    ],
)
def test_output_that_cannot_be_written_is_an_error(bench, arguments):
    with open("/dev/full", "wb") as full:
        error = bench(*arguments.split(), code=1, stdout=full).stderr
    assert error.count("\n") == 1
    assert not arguments or error == "regfast bench: standard output: cannot write\n"


@pytest.mark.parametrize(
    "text, arguments",
    [
        ("did you mean 'load'?", ["laod"]),
        ("regfast bench lists them", ["frobnicate"]),
        ("regfast bench ring -json", ["-json", "ring"]),
        ("--help", ["load", "reload"]),
        ("bogus", ["load", "-bogus"]),
        ("grid", ["load", "--grid", "1x1"]),
        ("quick", ["load", "--quick"]),
        *(("zipf", ["load", "--distribution", value]) for value in ("zipf:x", "pareto", "zipf: 1")),
        *(("duration", ["load", "--duration", value]) for value in ("0", "1", " 1s", "0x1s")),
        *(("rate", ["load", "--rate", value]) for value in ("1,x", "1,", ",".join("1" * 65))),
        ("-zone", ["load", "--zone", "eu", "--protocol", "redis"]),
        ("-spread", ["load", "--spread", "--match-many", "2"]),
        ("cpu", ["load", "--cpu", "1,x"]),
        ("connections", ["load", "--connections", "0"]),
        ("-pid", ["load", "--idle", "5"]),
        ("no process 5000000", ["load", "--pid", "5000000"]),  # above the largest pid_max
        ("csv", ["load", "--csv", "--json"]),
        ("callers", ["load", "--callers", "2"]),
        *(
            (name, ["client", f"--{name}", value])
            for name, value in (("callers", "1"), ("in-flight", "4097"), ("batch", "1025"), ("plot", "client.svg"))
        ),
        ("'memor'", ["scale", "--rows", "rest,memor"]),
        ("members", ["scale", "--members", "0"]),
        ("grid", ["scale", "--grid", "1x1"]),
        ("8by8", ["compare", "--grid", "1x1,8by8"]),
        ("'htt'", ["compare", "--protocols", "grpc,htt"]),
        ("match-many", ["compare", "--protocols", "grpc", "--match-many", "2"]),
        ("threads", ["compare", "--grid", "1x1", "--threads", "2"]),
        *((word, [name, word]) for name in ("ring", "local") for word in ("-no-such-option", "surplus", "-csv")),
    ],
)
def test_wrong_usage(build, text, arguments):
    refuses(2, text, build.regfast, "bench", *arguments)


def test_options_before_the_command_are_wrong_usage(build):
    refuses(2, "regfast bench ring -json", build.regfast, "-json", "bench", "ring")


def test_what_is_missing_is_named(build, cluster):
    command = (build.regfast, "bench")
    refuses(4, "127.0.0.1:1", *command, "load", "-s", "127.0.0.1:1")
    refuses(1, "nothing-here", *command, "compare", "--registry", cluster.dir / "nothing-here")
    refuses(1, "threads", *command, "ceiling", "--connections", "1", "--threads", "2")
    refuses(1, "web", *command, "load", "-s", cluster.registry(warm=True).addr)
    refuses(
        1, "io_uring", build.dir / "tests/without_uring", *command, "ceiling", "--io", "uring", "--server-cpu", "none"
    )
    assert (
        "ulimit -n"
        in run(
            "sh",
            "-c",
            'ulimit -n 300 && exec "$@"',
            "sh",
            *command,
            "compare",
            "--idle",
            "1000",
            "--peers=false",
            *SHORT_OWN_SERVER,
            code=1,
        ).stderr
    )


@pytest.mark.realtime
def test_a_moved_installation_finds_its_programs(build, engines, tmp_path):
    for component in ("Unspecified", "bench"):
        run(
            build.cache["CMAKE_COMMAND"],
            "--install",
            build.dir,
            "--prefix",
            tmp_path / "prefix",
            "--component",
            component,
            env={"DESTDIR": None},
        )
    moved = (tmp_path / "prefix").rename(tmp_path / "moved here")
    linked = tmp_path / "linked"
    linked.symlink_to(moved / "bin/regfast")
    assert {path.name for path in (moved / "libexec/regfast").iterdir()} == {
        "bench",
        "compare.py",
        "report.py",
        "grpc_peer.go",
    }
    measured(
        run(
            linked,
            "bench",
            "compare",
            *SHORT_OWN_SERVER,
            "--rounds",
            "1",
            "--grid",
            "1x1",
            "--members",
            "5",
            "--peers=false",
            "--json",
        ).stdout,
        2 * len(engines),
    )

    for benchmark in ("compare", "-json"), ("ring", "-quick"):
        refuses(1, "apt install python3", linked, "bench", *benchmark, env={"PATH": "/nowhere"})

    shutil.rmtree(moved / "libexec")
    assert run(linked, "bench").stdout.endswith("\nThe benchmarks are not installed.\n")
    refuses(1, moved / "libexec/regfast/bench", linked, "bench", "ring")


# ---- load, ceiling and members ----


@pytest.mark.realtime
def test_wrong_answers_are_errors(build, bench, cluster):
    load = ("load", "-s", address_of(cluster.start(build.dir / "tests/lying_registry")), *SHORT, "--json")
    checked = bench(*load, code=1)
    assert "not the member that the local ring gives" in checked.stderr
    [result] = results(checked.stdout)
    assert result["errors"] > 0 and result["checked"] > 0
    bench(*load, "--check=false")


@pytest.mark.realtime
def test_the_ceiling_spins_and_blocks(bench, engines):
    for engine in engines:
        ceiling = ("ceiling", "--io", engine, *SHORT_OWN_SERVER, "--json")
        for spin in (False, True):
            [result] = measured(
                bench(
                    *ceiling, f"--busy-poll={json.dumps(spin)}", "--connections", "3", "--depth", "5", "--threads", "2"
                ).stdout
            )
            assert result["busy_poll"] is spin
        measured(bench(*ceiling, "--match-many", "64", "--depth", "300").stdout)


@pytest.mark.realtime
@pytest.mark.both_engines
def test_answers_of_each_kind_are_checked(bench, cluster, engines):
    registry = start_group(cluster, "a", "b", "c")
    for client_engine in engines:
        for options in (
            "--threads 2",
            "--match-many 100 --depth 3",
            "--rate 2000 --busy-poll",
            "--connections 1 --depth 2000 --distribution zipf:1.1 --keys 77",
        ):
            [result] = measured(
                bench("load", "-s", registry.addr, "--io", client_engine, *SHORT, "--json", *options.split()).stdout
            )
            assert (result["engine"], result["client_engine"]) == (cluster.engine, client_engine)


@pytest.mark.data_dirs
@pytest.mark.realtime
@pytest.mark.parametrize("options", ["", "-match-many 8", "-protocol registry-grpc", "-protocol registry-http"])
def test_load_checks_a_group_with_pins_and_disabled_points(bench, cluster, options):
    registry = start_rebalanced_group(cluster)
    [result] = measured(
        bench("load", "-s", registry.addr, *SHORT, "-io", "epoll", "-keys", "64", "-json", *options.split()).stdout
    )
    assert result["skipped"] == 0


@pytest.mark.realtime
def test_the_load_follows_a_group_that_changes(cluster):
    """Answers of the new version are skipped until its ring is built, and are then checked again."""
    registry = start_group(cluster, "a", "b")
    load = start_load(cluster, registry, 1000, "--duration", "8s", "--depth", "4")
    registry.service("web", "c", "c:80", "-weight", "100")
    assert load.wait() == 0
    assert measured(load.output())[0]["skipped"] > 0


@pytest.mark.parametrize(
    "requests, options", [(1000, ""), (1, "--rate 1 --connections 1 --warmup 0")], ids=["busy", "idle"]
)
def test_a_lost_connection_is_an_error(cluster, requests, options):
    registry = start_group(cluster, "a")
    load = start_load(cluster, registry, requests, "--duration", "600s", *options.split())
    registry.kill()
    assert load.wait() == 1
    assert "connection lost" in load.log()


@pytest.mark.realtime
def test_late_answers_count_for_the_latency_only(build, bench, cluster):
    """A hundred requests a second, of which each takes 20 ms."""
    server = cluster.start(build.regfast, "bench", "respond", "--io", "epoll", "--connections", "1")
    proxy = cluster.start(sys.executable, "-c", SLOW_PROXY, address_of(server).split(":")[1], "0.02")
    [result] = results(
        bench(
            "load",
            "-s",
            address_of(proxy),
            "--protocol",
            "ceiling",
            "--io",
            "epoll",
            "--connections",
            "1",
            "--depth",
            "1",
            "--rate",
            "100",
            "--warmup",
            "0",
            "--duration",
            "0.5s",
            "--cpu",
            "none",
            "--json",
        ).stdout
    )
    assert (result["requests"], result["errors"]) == (50, 0)
    assert 0 < result["requests_per_second"] < 60
    assert result["max_us"] >= 450_000  # the last one was due half a second before


@pytest.mark.realtime
def test_an_open_loop_measures_exactly_the_requests_that_are_due(bench):
    """The threads come late to the beginning and the end: one round of theirs takes longer than the measurement."""
    for _ in range(5):
        [result] = results(
            bench(
                "ceiling",
                "--io",
                "epoll",
                "--rate",
                "5000000",
                "--warmup",
                "0.002s",
                "--duration",
                "0.002s",
                "--connections",
                "500",
                "--threads",
                "2",
                "--cpu",
                "none",
                "--server-cpu",
                "none",
                "--json",
            ).stdout
        )
        assert (result["requests"], result["errors"]) == (10_000, 0)


@pytest.mark.realtime
@pytest.mark.parametrize("churn_ms", [0, 200])
def test_fake_members(build, bench, cluster, churn_ms):
    registry = cluster.registry()
    cluster.start(
        build.regfast,
        "bench",
        "members",
        "--gossip",
        registry.gossip,
        "--members",
        "30",
        "--weight",
        "50",
        "--churn",
        f"{churn_ms}ms",
    )
    for count in (29, 30) if churn_ms else (30,):
        until(lambda: len(registry.alive("web")) == count, f"{count} are alive")
    assert len(registry.members("web")) == 30
    output = bench("load", "-s", registry.addr, *SHORT, "--json").stdout
    assert (results if churn_ms else measured)(output)[0]["errors"] == 0


# ---- client ----

CLIENT = (
    "client",
    "-warmup",
    "0.05s",
    "-duration",
    "0.3s",
    "-callers",
    "3",
    "-in-flight",
    "5",
    "-batch",
    "7",
    "-keys",
    "64",
)
CLIENT_ROWS = [
    ("regfast_match", 1, 1),
    ("regfast_match", 3, 3),
    ("regfast_submit_match", 1, 5),
    ("regfast_match_many", 1, 7),
    ("regfast_local_match", 1, 1),
]


@pytest.mark.data_dirs
@pytest.mark.realtime
def test_client_checks_every_answer_of_each_call(bench, cluster):
    found = results(bench(*CLIENT, "-json", env={"REGFAST_REGISTRIES": start_rebalanced_group(cluster).addr}).stdout)
    assert [(row["call"], row["threads"], row["keys_in_flight"]) for row in found] == CLIENT_ROWS
    for row in found:
        assert row["checked"] == row["lookups"] == pytest.approx(0.3 * row["lookups_per_second"])
        assert 0 < row["p50_us"] <= row["p99_us"] <= row["p999_us"] <= row["max_us"]


@pytest.mark.realtime
def test_client_prints_a_table_for_a_secured_registry(bench, cluster):
    secure = cluster.secure()
    secure.add("reader", "read:web")
    registry = cluster.registry(*secure.options)
    registry.hold("web", "a")
    client = *CLIENT, "-s", registry.addr, "-ca", secure.ca
    table = bench(*client, env={"REGFAST_TOKEN_FILE": secure.token_file("reader")}).stdout
    assert re.findall(r"\n(regfast_\w+) +(\d+) +(\d+) +\d", table) == [tuple(map(str, row)) for row in CLIENT_ROWS]
    assert "token" in bench(*client, code=1).stderr
    assert (
        "certificate"
        in bench(*client, "-token-file", secure.token_file(), "-server-name", "other.example", code=1).stderr
    )


def test_client_names_what_is_wrong(build, cluster):
    client = build.regfast, "bench", "client", "-duration", "600s", "-s"
    refuses(4, "127.0.0.1:1", *client, "127.0.0.1:1")
    refuses(1, "select one with -group", *client, cluster.registry(warm=True).addr)
    refuses(
        1,
        "not the member that the local ring gives",
        *client,
        address_of(cluster.start(build.dir / "tests/lying_registry")),
    )


@pytest.mark.data_dirs
@pytest.mark.realtime
def test_client_outlasts_a_change_of_the_group_but_not_its_registry(build, cluster):
    def await_lookups():
        goal = registry.info()["requests_match"] + 100
        until(lambda: registry.info()["requests_match"] >= goal or not client.running(), "keys are looked up")

    registry = start_rebalanced_group(cluster)
    client = cluster.start(build.regfast, "bench", "client", "-duration", "600s", "-s", registry.addr)
    await_lookups()
    registry.hold("web", "d")
    await_lookups()
    registry.kill()
    assert client.wait() == 4
    assert client.log().startswith("regfast bench: regfast_match: ") and client.output() == ""


# ---- reports ----


@pytest.mark.realtime
def test_a_report_as_json_csv_and_table(bench):
    ceiling = ("ceiling", "--io", "epoll", "--connections", "2", "--depth", "4", *SHORT_OWN_SERVER)
    output = bench(*ceiling, "--json").stdout
    [result] = measured(output)
    expected = {
        "name": "ceiling",
        "engine": "epoll",
        "client_engine": "epoll",
        "connections": 2,
        "depth": 4,
        "threads": 1,
    }
    assert expected.items() <= result.items()
    assert all(result[name] > 0 for name in FIGURES)
    assert json.loads(output)["command"] == " ".join(("regfast bench", *ceiling, "--json"))
    assert json.loads(output)["environment"]["cpus_online"] > 0

    assert re.fullmatch(r"name,engine,connections,.*\nceiling,epoll,2,4,1,.*\n", bench(*ceiling, "--csv").stdout)
    assert re.search(
        r"(?s)\nhost     .*\nbuild    .*\nload     .*\nceiling +epoll +epoll +2 x 4 +1 +[0-9 ]+ +- ",
        bench(*ceiling).stdout,
    )


@pytest.mark.realtime
def test_compare_in_rounds_and_with_peers(bench, engines):
    compare = ("compare", *SHORT_OWN_SERVER, "--grid", "2x2")
    found = measured(
        bench(*compare, "--rounds", "3", "--members", "5", "--match-many", "8", "--rate", "500", "--json").stdout,
        2 * len(engines),
    )
    assert {result["rounds"] for result in found} == {3}
    assert bench(*compare, "--rounds", "1", "--csv").stdout.count("\n") >= 1 + 2 * len(engines)


@pytest.mark.realtime
def test_compare_draws_a_picture(bench, engines, tmp_path):
    need("gnuplot")
    picture = tmp_path / "it's <a & b>.svg"
    measured(
        bench(
            "compare",
            *SHORT_OWN_SERVER,
            "--rounds",
            "1",
            "--grid",
            "1x1,3x4",
            "--members",
            "20",
            "--peers=false",
            "--json",
            "--plot",
            picture,
        ).stdout,
        4 * len(engines),
    )
    assert texts_of_svg(picture) >= {
        "Throughput: 1 connection",
        "Throughput: 3 connections",
        "Latency: 1 x 1",
        "Latency: 3 x 4",
        "registry epoll",
        "ceiling epoll",
        "99.9",
    }


@pytest.mark.realtime
def test_a_picture_that_cannot_be_written_is_an_error(build, bench, tmp_path):
    need("gnuplot")
    refuses(
        1, "missing", build.regfast, "bench", "ceiling", "--duration", "600s", "--plot", tmp_path / "missing/plot.svg"
    )
    assert (
        "-plot /dev/full: "
        in bench("ceiling", "--io", "epoll", *SHORT_OWN_SERVER, "--plot", "/dev/full", code=1).stderr
    )


def test_missing_gnuplot_is_reported_before_the_measurement(build, tmp_path):
    (tmp_path / "python3").symlink_to(sys.executable)
    refuses(
        1,
        "apt install gnuplot-nox",
        build.regfast,
        "bench",
        "ceiling",
        "--duration",
        "600s",
        "--plot",
        tmp_path / "plot.svg",
        env={"PATH": tmp_path},
    )


# ---- ring and local, which exit with 1 if their methods disagree on an owner ----


def test_ring(bench):
    methods = ("hash", "binary", "index", "line", "except")
    sets = ((100, 100), (1000, 1000))
    table = bench("ring", "-quick").stdout
    assert re.findall(r"\n(\d+) x (\d+) +(\w+) +\d", table) == [
        (str(m), str(r), method) for m, r in sets for method in methods
    ]

    report = json.loads(bench("ring", "--quick", "--json").stdout)
    assert report["environment"]["cpu"]
    rows = [(result.pop("members"), result.pop("replicas"), result.pop("method")) for result in report["results"]]
    assert rows == [(*size, method) for size in sets for method in methods]
    searched = {"ns_single", "bytes_per_point", "max_over_mean"}
    known = {
        "hash": {"ns_single"},
        "except": {"ns_single"},
        "binary": searched,
        "index": searched,
        "line": searched | {"ns_batch", "ns_tail", "build_ms", "add_ms", "memcpy_ms"},
    }
    for (_, _, method), result in zip(rows, report["results"]):
        assert result.keys() == known["line"]
        assert {name for name, value in result.items() if value is not None} == known[method]


@pytest.mark.realtime
def test_local(bench):
    table = bench("local", "--quick").stdout
    for row in ("call +1", "bare +1", "local +1", "bare batch +1", "local many +1", "local +2 +20"):
        assert re.search(rf"\n100 x 100 +{row} ", table)

    [result] = results(bench("local", "--quick", "--json").stdout)
    assert len(result["cases"]) == 9 and result["updates"] > 0
    assert result["system_calls"] in (0, None) and result["allocations"] in (0, None)  # None: this build cannot count
