# SPDX-License-Identifier: MIT
"""The program regsim: usage, determinism, and the runs behind the figures of docs/internals/benchmarks.md."""

import json
import re

import pytest
from harness import need, run

# With --figures they take one core for about 45 minutes, and 10 GB of memory.
FIGURES = [
    "crash",
    "refused",
    "update",
    "update --members 10000 --seeds 3",
    "epidemic --members 128",
    "epidemic --members 1000 --seeds 60",
    "bootstrap --members 1000",
    "bootstrap --members 2000 --seeds 1",
    "steady",
    "lossy --seeds 10",
    "cuts",
    "partition",
    "isolated",
    "mass-failure",
    "storm",
    "restart",
    "corrupt",
    "pause",
    "flaky",
    "lossy-few",
    "lifeguard",
    "stopped",
    "slow16",
]
SHORT = [
    "lossy --duration 1800s",
    "pause --members 16 --seeds 2",
    "storm --members 24 --seeds 2",
    "restart --members 24 --seeds 2",
    "corrupt --members 16 --seeds 1 --duration 60s",
    "partition --members 16 --seeds 2",
    "isolated --members 24 --seeds 2",
    "mass-failure --members 64 --seeds 2",
    "slow16 --members 32 --seeds 3",
    "capacity --members 64 --duration 1s",
    "flaky --members 100 --duration 120s",
    "lossy-few --members 100 --duration 120s",
]
SMALL = "--scenario cuts --members 3"


def pytest_generate_tests(metafunc):
    if "figure" in metafunc.fixturenames:
        metafunc.parametrize("figure", FIGURES if metafunc.config.getoption("--figures") else ["cuts"])


@pytest.fixture
def regsim(build):
    return lambda words, *more, timeout=900, **options: run(
        build.dir / "tests/regsim", *words.split(), *more, timeout=timeout, **options
    )


def traces(result):
    """The hashes of everything that happened."""
    found = re.findall("trace [0-9a-f]+", result.stdout)
    assert found
    return found


@pytest.mark.quick
@pytest.mark.parametrize(
    "arguments, code, text",
    [
        ("--help", 0, "usage: regsim"),
        ("--version", 0, "regsim "),
        ("--list", 0, "crash"),
        ("--json", 2, "no --scenario"),
        ("--scenario nothing", 2, "--scenario 'nothing': unknown"),
        ("--scenario crash --members 1", 2, "members"),
        ("--scenario crash --duration 5s", 2, "--duration does not apply to scenario"),
        ("--scenario crash more", 2, "'more': no arguments are taken"),
        (f"{SMALL} --json", 0, '"pass": true'),
        ("--scenario bootstrap --members 200 --seeds 1 --duration 1s", 1, "FAIL"),
    ],
)
def test_usage_and_exit_codes(regsim, arguments, code, text):
    result = regsim(arguments, code=code)
    assert text in result.stdout + result.stderr


@pytest.mark.quick
@pytest.mark.parametrize("option", ["--help", "--version", "--list"])
def test_fails_if_its_output_cannot_be_written(regsim, option):
    with open("/dev/full", "wb") as full:
        assert regsim(option, stdout=full, code=1).stderr == "regsim: standard output: cannot write\n"


def test_plot(regsim, tmp_path):
    need("gnuplot")
    picture = tmp_path / "picture"
    assert "PASS" in regsim(f"{SMALL} --plot", picture).stdout
    assert "</svg>" in picture.read_text()
    assert json.loads(regsim(f"{SMALL} --json --plot", f"{picture}\udcff").stdout)["pass"]
    unwritable = regsim(f"{SMALL} --plot", picture / "none", code=None)
    assert unwritable.returncode != 0 and "PASS" not in unwritable.stdout + unwritable.stderr  # noticed before the run
    empty = regsim("--scenario steady --members 16 --duration 10s --plot", picture, code=1)
    assert "nothing to draw" in empty.stdout + empty.stderr


@pytest.mark.quick
@pytest.mark.full_if_sanitized
@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize(
    "scenario", ["crash --members 32 --seeds 2", "steady --members 40 --duration 60s", "cuts --members 4"]
)
def test_the_seed_determines_the_trace(regsim, scenario, seed):
    first, second, other = (
        traces(regsim(f"--scenario {scenario} --seed {n}", code=None)) for n in (seed, seed, seed + 100)
    )
    assert first == second != other


@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param("stopped --members 32 --seeds 1 --duration 60s", marks=pytest.mark.full),
        pytest.param("lifeguard --members 32 --seeds 1 --duration 60s", marks=pytest.mark.full),
        *(pytest.param(scenario, marks=[pytest.mark.quick, pytest.mark.full_if_sanitized]) for scenario in SHORT),
    ],
)
def test_a_scenario_with_faults_passes_twice_with_the_same_trace(regsim, scenario):
    assert traces(regsim(f"--scenario {scenario}")) == traces(regsim(f"--scenario {scenario}"))


@pytest.fixture(scope="module")
def reports(pytestconfig, tmp_path_factory):
    """The directory for reports. At the end, the file `total` sums them up."""
    directory = pytestconfig.getoption("--figures") or tmp_path_factory.mktemp("figures")
    directory.mkdir(parents=True, exist_ok=True)
    yield directory
    runs = [
        numbers
        for report in directory.glob("*.txt")
        for numbers in re.findall(r"(\S+) virtual s \((\S+) node hours\) in (\S+)", report.read_text())
    ]
    virtual_s, node_hours, cpu_s = (sum(map(float, column)) for column in zip(*runs))
    (directory / "total").write_text(
        f"{virtual_s / 3600:.0f} virtual hours of clusters, {node_hours:.0f} of nodes, "
        f"in {cpu_s:.0f} s of one processor\n"
    )


@pytest.mark.quick
@pytest.mark.full_if_sanitized
def test_figure(regsim, reports, figure):
    result = regsim(f"--scenario {figure}", code=None, timeout=None)
    (reports / (re.sub(" -*", "-", figure) + ".txt")).write_text(f"regsim --scenario {figure}\n{result.stdout}")
    assert result.returncode == 0, result.stdout + result.stderr
