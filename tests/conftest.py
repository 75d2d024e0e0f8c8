# SPDX-License-Identifier: MIT
"""Options and fixtures of all pytest tests. docs/internals/testing.md shows how to write one."""

import functools
import importlib
import os
import random
import sys
import types
from pathlib import Path

import pytest

# Each worker imports all test files, and compiling them takes longer than the rest of its start. So their bytecode
# is kept, outside the sources.
sys.pycache_prefix = str(Path(__file__).resolve().parents[1] / "build/pycache")
sys.dont_write_bytecode = False
pytest.register_assert_rewrite("harness")

from harness import TOP, Build, Cluster, Stalls, is_only_late  # noqa: E402
from harness.handover import SECRET  # noqa: E402

ENGINES = ("uring", "epoll")
BACKENDS = ("embedded", "etcd")
# The first pattern that matches a file names its library. The conformance suite has the library as a parameter.
LIBRARY_FILES = {
    "go": ("library/test_go*", "sharding/test_go*"),
    "python": ("library/test_python*",),
    "java": ("java/*",),
    "c": ("library/*",),
}
# A test of tools/test --full gets the marker of exactly one part. These parts are chosen by hand, and imply `full`.
MARKED_PARTS = ("serial", "long", "soak", "packages", "systems")
PART_OF_DIRECTORY = {"conformance": "libraries", "java": "libraries", "library": "libraries", "sharding": "sharding"}

# Registries must not read the options of an installed one, nor talk to systemd.
os.environ["REGFAST_CONFIG"] = "none"
for variable in (
    "NOTIFY_SOCKET",
    "WATCHDOG_USEC",
    "REGFAST_ADMIN",
    "REGFAST_ENCRYPT",
    "REGFAST_CA",
    "REGFAST_SERVER_NAME",
    "REGFAST_TOKEN_FILE",
):
    os.environ.pop(variable, None)
os.environ["HANDOVER_SECRET"] = SECRET  # The examples and the test programs read it.
# The virtual environment has python3 and gunicorn, and need not be activated. sbin has nft, nginx and haproxy.
os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}:/usr/sbin:/sbin"


def pytest_addoption(parser):
    parser.addoption("--build-dir", type=Path, default=TOP / "build/release", help="the build to test (build/release)")
    parser.addoption(
        "--engine",
        choices=("auto", *ENGINES),
        default="auto",
        help="of the registries in tests without the marker both_engines (auto)",
    )
    parser.addoption("--library", choices=list(LIBRARY_FILES), help="run only the tests of this client library")
    parser.addoption("--soak", default="", metavar="NAME=NUMBER,...", help="length, size and seed of a long test")
    parser.addoption(
        "--figures",
        type=Path,
        metavar="DIR",
        help="run all simulations of docs/internals/benchmarks.md, and leave their reports in DIR",
    )


def is_bare(config):
    """Whether the command line leaves the choice of tests to us."""
    if os.environ.get("RF_ALL_TESTS") == "1" or any(map(config.getoption, ("markexpr", "keyword", "library"))):
        return False
    return all(Path(argument).resolve() in (TOP, TOP / "tests") for argument in config.args)


def pytest_configure(config):
    if config.getoption("help") or config.getoption("markers") or not is_bare(config):
        return
    directory = config.getoption("--build-dir")
    if not (directory / "tests/regsim").exists():  # tools/demo builds only the programs.
        raise pytest.UsageError(f"{directory} has no build of the tests; run tools/test first")
    config.option.markexpr = "quick and not extended"


def build_of(config):
    directory = config.getoption("--build-dir")
    if not (directory / "CMakeCache.txt").exists():
        raise pytest.UsageError(
            f"--build-dir {directory}: there is no build; run tools/test, or name another directory"
        )
    return Build(directory)


def parameter_of(item, name):
    return item.callspec.params.get(name) if hasattr(item, "callspec") else None


def library_of(item):
    if item.path.parent.name == "conformance":
        return parameter_of(item, "command") or parameter_of(item, "program")
    return next((library for library, patterns in LIBRARY_FILES.items() if any(map(item.path.match, patterns))), None)


def is_extended(item):
    """Whether the marker `extended` is implied."""
    markers = {marker.name for marker in item.iter_markers()}
    if "both_backends" in markers and parameter_of(item, "backend") == "etcd":
        return True
    if markers & {"quick", "ci"}:
        return False
    return "realtime" in markers or "both_engines" in markers and parameter_of(item, "engine") == "epoll"


def pytest_generate_tests(metafunc):
    if metafunc.definition.get_closest_marker("both_engines"):
        metafunc.parametrize("engine", ENGINES, indirect=True, scope="module")
    if metafunc.definition.get_closest_marker("both_backends") and "backend" in metafunc.fixturenames:
        metafunc.parametrize("backend", BACKENDS, indirect=True, scope="module")
    if metafunc.definition.get_closest_marker("also_probing"):
        metafunc.parametrize(
            "host_probes", ["unprobed", pytest.param("probed", marks=(pytest.mark.full, pytest.mark.embedded_only))]
        )
    if metafunc.definition.get_closest_marker("both_etcds"):
        metafunc.parametrize("etcd_release", ["system", pytest.param("newest", marks=pytest.mark.full)])


@pytest.hookimpl(tryfirst=True)  # before -m selects
def pytest_collection_modifyitems(config, items):
    sanitizers, library = build_of(config).sanitizers, config.getoption("--library")
    left_out = {
        item
        for item in items
        if item.get_closest_marker("unsanitized")
        and sanitizers
        or item.get_closest_marker("asan")
        and "address" not in sanitizers
        or item.get_closest_marker("embedded_only")
        and parameter_of(item, "backend") == "etcd"
        or library
        and library_of(item) != library
    }
    config.hook.pytest_deselected(items=list(left_out))
    items[:] = [item for item in items if item not in left_out]
    for item in items:
        variants = parameter_of(item, "engine"), parameter_of(item, "backend")
        if any(map(item.get_closest_marker, MARKED_PARTS)):
            item.add_marker("full")
        elif (
            item.get_closest_marker("full")
            or any(marker.args[0] in variants for marker in item.iter_markers("full_with"))
            or item.get_closest_marker("full_if_sanitized")
            and sanitizers
        ):
            item.add_marker("full")
            item.add_marker(PART_OF_DIRECTORY.get(item.path.parent.name, "slow"))
        if is_extended(item):
            item.add_marker("extended")
        item.user_properties.append(("id", item.nodeid))  # for tools/test-results


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item, call):
    if call.when == "call" and call.excinfo and item.get_closest_marker("realtime"):
        item.user_properties.append(("late", is_only_late(call.excinfo.value)))  # for tools/test-results


@pytest.fixture(scope="session")
def build(pytestconfig):
    return build_of(pytestconfig)


@pytest.fixture(scope="module")
def engine(request):
    return getattr(request, "param", request.config.getoption("--engine"))


@pytest.fixture(scope="module")
def backend(request):
    return getattr(request, "param", BACKENDS[0])


@pytest.fixture(scope="session")
def shared_etcd(build, tmp_path_factory):
    """One etcd for all tests of this worker that neither stop it nor fill it. Each uses a prefix of its own."""
    with Cluster(build, "auto", tmp_path_factory.mktemp("etcd")) as cluster:
        yield cluster.etcd()


@pytest.fixture(scope="module")
def lease_store(request, backend):
    return request.getfixturevalue("shared_etcd") if backend == "etcd" else None


@pytest.fixture
def etcd_release():
    return "system"


@pytest.fixture
def host_probes():
    return "unprobed"


@pytest.fixture
def cluster(request, build, engine, lease_store, etcd_release, host_probes, tmp_path):
    """Starts programs, and stops them after the test."""
    with Cluster(build, engine, tmp_path, lease_store) as cluster:
        cluster.etcd = functools.partial(cluster.etcd, is_newest=etcd_release == "newest")
        cluster.probes_hosts = host_probes == "probed"
        cluster.has_data_dirs = request.node.get_closest_marker("data_dirs") is not None
        yield cluster


@pytest.fixture(scope="module")
def module_cluster(build, engine, lease_store, tmp_path_factory):
    """As `cluster`, for programs that the tests of a file share."""
    with Cluster(build, engine, tmp_path_factory.mktemp("module"), lease_store) as cluster:
        yield cluster


@pytest.fixture
def settings(pytestconfig):
    """settings(NAME=DEFAULT, ...): whole numbers that `--soak NAME=VALUE,...` overrides. There is always a `seed`."""

    def merge(**defaults):
        values = {"seed": random.randrange(1 << 32), **defaults}
        for pair in filter(None, pytestconfig.getoption("--soak").split(",")):
            name, _, value = pair.partition("=")
            assert name in values and value.isdecimal(), (
                f"--soak {pair}: expected NAME=NUMBER, with a name of {list(values)}"
            )
            values[name] = int(value)
        print(values)
        return types.SimpleNamespace(**values)

    return merge


@pytest.fixture
def stalls():
    with Stalls() as stalls:
        yield stalls


@pytest.fixture(scope="session")
def regfast(build):
    """The Python module, with this build's library. Python has no sanitizer runtime: mark the test `unsanitized`."""
    os.environ["REGFAST_LIBRARY"] = str(build.dir / "client/libregfast.so")
    os.environ["PYTHONPATH"] = str(TOP / "client/python")
    sys.path.insert(0, os.environ["PYTHONPATH"])
    return importlib.import_module("regfast")
