# SPDX-License-Identifier: MIT
"""regfast bench scale, with tiny clusters. No speed is checked."""

import json
import signal
from xml.etree import ElementTree

import pytest
from harness import need, refuses, run

pytestmark = pytest.mark.extended

SIZES = "-members 90 -groups 7 -matched-members 10 -watchers 7 -watchers-per-connection 3".split()
TINY = [*SIZES, "-rounds", "1"]
FIGURES = [
    "propagation_p50",
    "propagation_p99",
    "registration_cpu",
    "registration_rate",
    "change_cpu",
    "change_small_cpu",
    "change_growth",
    "memory",
    "memory_per_member",
    "rest_cpu",
    "renewal_rate",
    "disk_steady",
    "disk_burst",
    "join",
    "watchers_cpu",
    "watchers_last",
]
# The others are differences, or counts within a short time, and may be 0 or less in a tiny cluster.
POSITIVE = {
    "propagation_p50",
    "propagation_p99",
    "registration_cpu",
    "registration_rate",
    "memory",
    "join",
    "watchers_last",
}


@pytest.fixture
def data(tmp_path):
    """The directory for the nodes. Neither they nor their files may remain."""
    directory = tmp_path / "data"
    directory.mkdir()
    yield directory
    assert not list(directory.iterdir())
    assert f"{directory}/regfast-bench-" not in run("ps", "-eww", "-o", "args").stdout


@pytest.fixture
def scale(build, data):
    return (build.regfast, "bench", "scale", "-data-dir", data)


@pytest.fixture
def recorded(build, tmp_path):
    """A registry program, and a function that returns the arguments of each of its starts."""
    program, starts = tmp_path / "registry", tmp_path / "starts"
    program.write_text(f'#!/bin/sh\necho "$@" >> {starts}\nexec {build.registry} "$@"\n')
    program.chmod(0o755)
    return program, lambda: starts.read_text().splitlines()


def test_missing_etcd_is_named_with_its_package(scale, data):
    assert "-peers=false" in refuses(1, "etcd-server", *scale, "-json", env={"PATH": data})


def test_a_missing_directory_is_named(build, data):
    error = run(build.regfast, "bench", "scale", "-peers=false", "-data-dir", data / "missing", code=1).stderr
    assert f"{data}/missing" in error and "-data-dir" in error


def test_a_missing_baseline_is_named(scale, data):
    refuses(1, f"-baseline: {data}/missing", *scale, "-peers=false", "-baseline", data / "missing")


def test_a_registry_that_does_not_start_is_an_error(scale):
    result = run(*scale, "-peers=false", "-registry-args", "-bogus", code=1)
    assert result.stdout == "" and "regfast: start: exited" in result.stderr and "bogus" in result.stderr


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_leaves_nothing_behind(scale, cluster, data, number):
    bench = cluster.start("env", "--default-signal", *scale, *TINY, "-peers=false", "-rows", "rest", "-duration", "10m")
    bench.wait_for("round 1/1, regfast: registration")
    assert list(data.iterdir())
    bench.send_signal(number)
    assert bench.wait() == -number and bench.output() == ""


def test_selected_rows_beside_a_baseline(scale, recorded):
    baseline, starts = recorded
    result = run(
        *scale, *SIZES, "-rounds", 2, "-duration", "100ms", "-peers=false", "-rows", "memory", "-baseline", baseline
    )
    header, total, each = result.stdout.split("\n\n")[1].splitlines()
    assert header.lower().split() == ["figure", "unit", "regfast", "baseline", "of", "baseline"]
    assert total.startswith("memory of a node") and each.startswith("memory per member")
    own, other, ratio = map(float, total.split()[-3:])
    assert ratio == pytest.approx(own / other, abs=0.01)
    assert [line for line in result.stderr.splitlines() if line.endswith(": start")] == [
        "round 1/2, regfast: start",
        "round 1/2, baseline: start",
        "round 2/2, baseline: start",
        "round 2/2, regfast: start",
    ]
    assert len(starts()) == 6


@pytest.mark.full
def test_the_leases_outlive_their_ttl(scale):
    """The benchmark fails if a lease lapses. With -etcd-store, both kinds of renewal end in etcd."""
    need("etcd")
    result = run(*scale, *TINY, "-duration", "30s", "-rows", "rest", "-etcd-store", "-json", timeout=200)
    rates = json.loads(result.stdout)["results"][1]["medians"]
    assert rates == pytest.approx({"regfast": (90 + 24) / 5, "etcd": (90 + 24) / 10}, rel=0.2)


@pytest.mark.full
def test_registries_with_etcd_as_their_store(scale, recorded):
    need("etcd")
    registry, starts = recorded
    result = run(
        *scale,
        *TINY,
        "-duration",
        "100ms",
        "-peers=false",
        "-etcd-store",
        "-rows",
        "change",
        "-registry",
        registry,
        "-json",
    )
    assert [arguments.count("http://") for arguments in starts()] == [3, 3, 3]
    report = json.loads(result.stdout)
    assert report["store"] == "etcd" and [figure["name"] for figure in report["results"]] == FIGURES[4:7]


def test_all_rows_beside_etcd(scale, tmp_path):
    need("etcd", "gnuplot")
    result = run(*scale, *TINY, "-duration", "100ms", "-renewal", "1s", "-json", "-plot", tmp_path / "scale.svg")
    report = json.loads(result.stdout)
    assert report["etcd_version"].startswith("3.") and report["members"] == 90
    assert [figure["name"] for figure in report["results"]] == FIGURES
    for figure in report["results"]:
        medians = figure["medians"]
        assert figure["rounds"] == {"regfast": [medians["regfast"]], "etcd": [medians["etcd"]]}
        if figure["name"] in POSITIVE:
            assert figure["ratios"]["etcd"] == pytest.approx(medians["regfast"] / medians["etcd"], rel=1e-3)
            assert figure["ratios"]["etcd"] > 0
        if figure["row"] == "disk":
            assert medians["regfast"] >= 0 and medians["etcd"] is None
        assert f"round 1/1, etcd: {figure['row']}\n" in result.stderr
    texts = {text.strip() for text in ElementTree.parse(tmp_path / "scale.svg").getroot().itertext()}
    assert {"regfast", "etcd", "CPU per registration"} <= texts
