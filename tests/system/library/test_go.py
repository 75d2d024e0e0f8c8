# SPDX-License-Identifier: MIT
"""The modules in client/go: their own tests, which start real registries, the Go tools, and the guide."""

import re
import shutil
import subprocess
import textwrap

import pytest
from harness import TOP, need, run, until
from harness.drivers import Driver
from harness.go import MODULE, MODULE_PATH, go, go_test
from harness.outage import check_recovery, each_outage, keys_by_owner

pytestmark = pytest.mark.unsanitized  # once is enough

GRPC = MODULE / "regfastgrpc"
BENCH = MODULE / "bench"  # it requires the other modules, and staticcheck
RECIPES = MODULE / "recipes"
GUIDE = (TOP / "docs/guides/go.md").read_text()
MIGRATION = (TOP / "docs/guides/migration.md").read_text()
COUNTER = (GRPC / "examples/counter/main.go").read_text()
# The subject of these tests is a limit of a few seconds. If a busy machine misses it, keys move or are lost.
TIMED = "FailoverToLearnedRegistries|StreamsEndAtOnce|RollingRestartOfMembersAndRegistries|TheWholeLimit"


def blocks(page, language):
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", page)


@pytest.mark.parametrize(
    "selection",
    [
        pytest.param(f"-skip={TIMED}", id="untimed", marks=[pytest.mark.ci, pytest.mark.realtime]),
        pytest.param(f"-run={TIMED}", id="timed", marks=pytest.mark.extended),
    ],
)
@pytest.mark.parametrize("module", [MODULE, GRPC], ids=["core", "grpc"])
def test_with_the_race_detector(build, module, selection):
    go_test("-race", "-vet=off", "-parallel=8", selection, "./...", cwd=module, env={"RF_BUILD_DIR": build.dir})


each_module = pytest.mark.parametrize(
    "module", sorted(path.parent for path in MODULE.rglob("go.mod")), ids=lambda path: path.name
)


@each_module
def test_format_and_vet(module):
    assert run("gofmt", "-l", module, TOP / "client/examples").stdout == ""
    go("vet", "./...", cwd=module)


@pytest.mark.extended
@each_module
def test_staticcheck(build, module):
    program = go("tool", "-n", "staticcheck", cwd=BENCH).stdout.strip()
    env = {"STATICCHECK_CACHE": build.dir / "staticcheck-cache", "GOFLAGS": "-buildvcs=false"}
    run(program, "./...", cwd=module, env=env, timeout=1800)


@pytest.mark.extended
@pytest.mark.parametrize("package, target", [(".", "FuzzWatchStream"), ("./internal/exclusive", "FuzzMessage")])
def test_fuzz(package, target):
    go(
        "test",
        "-vet=off",
        "-run=^$",
        f"-fuzz={target}",
        "-fuzztime=10000x",
        "-fuzzminimizetime=10x",
        "-parallel=1",
        package,
    )


@pytest.mark.parametrize("seeds", [10, pytest.param(500, marks=pytest.mark.serial)])
def test_histories_of_the_exclusive_handover(seeds):
    go("test", "-vet=off", "-count=1", "-run=Simulation", "./internal/exclusive", f"-seeds={seeds}")


def test_the_core_module_needs_only_xxh3_and_a_btree_and_no_cgo():
    listed = go("list", "-deps", "-f", "{{if .Module}}{{.Module.Path}} {{.CgoFiles}}{{end}}").stdout
    assert set(listed.splitlines()) <= {
        f"{MODULE_PATH} []",
        "github.com/zeebo/xxh3 []",
        "github.com/tidwall/btree []",
        "golang.org/x/sys []",
    }


@pytest.mark.full
@pytest.mark.parametrize("system, architecture", [("windows", "386"), ("darwin", "arm64")])
def test_it_builds_for_other_systems(system, architecture):
    go("build", env={"GOOS": system, "GOARCH": architecture, "CGO_ENABLED": 0})


@pytest.mark.full
def test_the_benchmarks_run(build):
    assert " ratio" in go("test", "-bench=.", "-benchtime=1x", cwd=BENCH, env={"RF_BUILD_DIR": build.dir}).stdout


@pytest.mark.full
@pytest.mark.realtime
def test_grpc_replaces_a_silent_connection(build):
    go_test("-run=SilentConnection", ".", "-slow", cwd=GRPC, env={"RF_BUILD_DIR": build.dir})


@pytest.mark.full
@pytest.mark.realtime
def test_grpc_stops_dialing(build):
    go_test("-race", "-parallel=8", "-run=AttemptsEnd", ".", "-slow", cwd=GRPC, env={"RF_BUILD_DIR": build.dir})


@pytest.mark.full
@pytest.mark.realtime
@each_outage
def test_grpc_recovers_from_a_long_outage(cluster, tmp_path, outage):
    program = tmp_path / "channel"
    go("build", "-race", "-o", program, "./internal/testprog/channel", cwd=GRPC)
    registry = cluster.registry("-allow-leases", host=cluster.host())
    here, there = cluster.host(), cluster.host()
    caller, servers = (cluster.start(program, registry.addr, host=host, kind=Driver) for host in (here, there))
    addrs = {name: servers.ask("serve", there.ip) for name in "abcdef"}
    for name, addr in addrs.items():
        registry.put("web", name, addr)
    keys = keys_by_owner(registry, "web", addrs)
    check_recovery(here, there, outage, addrs, lambda name: caller.ask("call", keys[name]) == addrs[name])


def test_the_core_module_asks_for_go_1_27():
    """The compiler and go vet then refuse newer features."""
    assert go("list", "-m", "-f", "{{.GoVersion}}").stdout == "1.27.0\n"


@pytest.mark.full
def test_the_recipes_with_the_real_caches(build):
    need("redis-server", "memcached")
    go("test", "-race", "-vet=all", "-count=1", cwd=RECIPES, env={"RF_BUILD_DIR": build.dir})


def test_the_page_of_recipes_shows_their_files():
    page = (TOP / "docs/guides/go-caches.md").read_text()
    files = [(RECIPES / name).read_text() for name in ("redis.go", "memcache.go", "groupcache.go")]
    assert blocks(page, "go") == [text.split("\n)\n\n", 1)[1] for text in files]  # all that follows the imports
    for module, version in re.findall(r"(?m)^\t(github\S+) (\S+)$", (RECIPES / "go.mod").read_text()):
        assert f"`{module}` | {version} |" in page


def test_the_pages_show_code_that_is_run():
    files = "example_test.go", "examples/worker/worker.go", "examples/worker/worker_test.go"
    tested = COUNTER + "".join((MODULE / name).read_text() for name in files)
    for block in blocks(GUIDE, "go")[1:]:
        for paragraph in block.split("\n\n"):
            assert paragraph in tested or textwrap.indent(paragraph, "\t") in tested, paragraph


def test_the_first_program_of_the_guide(cluster, tmp_path):
    """In a module of its own, with the guide's replace lines."""
    registry = cluster.registry()
    registry.service("web", "web-1", "127.0.0.1:8081")
    registry.service("web", "web-2", "127.0.0.1:8082")
    project = tmp_path / "shop"
    (project / "third_party").mkdir(parents=True)
    (project / "third_party/regfast").symlink_to(MODULE)
    (project / "main.go").write_text(blocks(GUIDE, "go")[0].replace("127.0.0.1:9800", registry.addr))
    shutil.copy(MODULE / "go.sum", project)  # so that no checksum database is needed
    outputs = [
        go(*command.split(), cwd=project).stdout for command in re.findall(r"(?m)^\$ go ((?:mod|run) .*)", GUIDE)
    ]
    assert "".join(outputs) == re.search(r"(?s)\$ go run \.\n(.*?)```", GUIDE)[1]


@pytest.mark.realtime
def test_the_registration_of_the_migration_guide(cluster, tmp_path):
    steps = blocks(MIGRATION, "go")[1].replace('"10.0.0.1:9800"', "os.Args[1]")
    imports = "; ".join(f'"{name}"' for name in ("context", "log", "os", "time", MODULE_PATH))
    source = tmp_path / "main.go"
    source.write_text(f"package main\nimport ({imports})\nfunc main() {{\n{steps}\nos.Stdin.Read([]byte{{0}})\n}}\n")
    program = tmp_path / "service"
    go("build", "-o", program, source)

    registry = cluster.registry("-allow-leases", "-placement", "crc32")
    service = cluster.start(program, registry.addr, stdin=subprocess.PIPE)
    registry.await_state("web", "web-1", "alive")
    assert registry.members("web")["web-1"]["weight"] == 10000
    service.popen.stdin.close()
    assert service.wait() == 0
    registry.await_state("web", "web-1", "left")

    for addr, cause in (registry.gossip, "gossip"), (cluster.registry().addr, "-allow-leases"):
        assert cause in run(program, addr, code=1).stderr.splitlines()[-1]


@pytest.mark.realtime  # a handover has a time limit
def test_the_counter_keeps_its_counts_through_a_replacement(cluster, tmp_path):
    program = tmp_path / "counter"
    go("build", "-o", program, "./examples/counter", cwd=GRPC)
    registry = cluster.registry("-allow-leases")
    keys = [f"key-{number}" for number in range(20)]

    def start(name):
        member = cluster.start(program, registry.addr, "serve", name, f"{cluster.ip}:0", name=name)
        registry.await_state("counter", name, "alive")
        return member

    def add():
        return {run(program, registry.addr, "add", key).stdout.strip() for key in keys}

    first = start("c1")
    assert add() == {"c1 1"}
    second = start("c2")
    assert add() == {"c1 2", "c2 2"}
    first.stop()
    assert add() == {"c2 3"}
    second.kill()
    until(lambda: registry.members("counter")["c2"]["reason"] == "crashed", "the held connection shows the crash")
