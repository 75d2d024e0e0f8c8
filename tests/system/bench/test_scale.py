# SPDX-License-Identifier: MIT
"""regfast bench scale, with tiny clusters. No speed is checked."""
import json
import signal
from xml.etree import ElementTree

import pytest
from harness import need, refuses, run

TINY = "-members 90 -groups 7 -matched-members 10 -watchers 7 -watchers-per-connection 3 -rounds 1".split()
FIGURES = ["propagation_p50", "propagation_p99", "registration_cpu", "change_cpu", "memory", "rest_cpu", "join",
           "watchers_cpu", "watchers_last"]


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


def test_missing_etcd_is_named_with_its_package(scale, data):
    assert "-peers=false" in refuses(1, "etcd-server", *scale, env={"PATH": data})


def test_a_missing_directory_is_named(build, data):
    error = run(build.regfast, "bench", "scale", "-peers=false", "-data-dir", data / "missing", code=1).stderr
    assert f"{data}/missing" in error and "-data-dir" in error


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


def test_selected_rows_without_etcd(scale):
    table = run(*scale, *TINY, "-duration", "100ms", "-peers=false", "-rows", "memory").stdout
    header, row = table.split("\n\n")[1].splitlines()
    assert header.lower().split() == ["figure", "unit", "regfast", "etcd", "ratio", "target", "met"]
    assert row.startswith("memory of a node") and row.split()[-4:] == ["-", "-", "0.40", "-"]


def test_all_rows_beside_etcd(scale, tmp_path):
    need("etcd", "gnuplot")
    result = run(*scale, *TINY, "-duration", "200ms", "-json", "-plot", tmp_path / "scale.svg")
    report = json.loads(result.stdout)
    assert report["etcd_version"].startswith("3.") and report["members"] == 90
    assert [figure["name"] for figure in report["results"]] == FIGURES
    for figure in report["results"]:
        assert figure["regfast_rounds"] == [figure["regfast"]] and figure["etcd_rounds"] == [figure["etcd"]]
        if figure["name"] != "rest_cpu":  # which may be 0 in so short a time
            assert figure["ratio"] == pytest.approx(figure["regfast"] / figure["etcd"], rel=1e-3) and figure["ratio"] > 0
            assert figure["met"] in (True, False)
        assert f"round 1/1, etcd: {figure['row']}\n" in result.stderr
    texts = {text.strip() for text in ElementTree.parse(tmp_path / "scale.svg").getroot().itertext()}
    assert {"regfast", "etcd", "CPU per registration"} <= texts
