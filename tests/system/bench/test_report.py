# SPDX-License-Identifier: MIT
"""The medians, ratios, tables and plots of bench/scripts, with made-up results."""

import importlib
import json
import subprocess
import sys

import pytest
from harness import TOP, run

pytestmark = pytest.mark.extended

SCRIPTS = TOP / "bench/scripts"
ENVIRONMENT = {
    "cpu": "Some CPU <3 & more",
    "cpus_online": 2,
    "kernel": "Linux 6.1",
    "compiler": "gcc",
    "flags": "-O2",
    "load_average": 0.5,
    "warnings": [],
}


@pytest.fixture
def compare(monkeypatch):
    monkeypatch.syspath_prepend(SCRIPTS)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    return importlib.import_module("compare")


@pytest.fixture
def script(compare):
    return importlib.import_module("report")


def result(name, engine="uring", per_second=1e6, **fields):
    return {
        "name": name,
        "engine": engine,
        "connections": 8,
        "depth": 64,
        "threads": 1,
        "keys_per_request": 1,
        "client_engine": engine or "uring",
        "busy_poll": False,
        "rate": None,
        "requests_per_second": per_second,
        "checked": 900,
        "skipped": 0,
        "errors": 0,
        "p50_us": 10.0,
        "p99_us": 20.0,
        "p999_us": 30.0,
        "max_us": 40.0,
        "requests_per_cpu_second": None,
        "server_cpus": None,
        "idle_kib": None,
        "idle_bytes_each": None,
        "tls": None,
        "quantiles_us": [0, 1.5],
        "requests": 900,
        "sustained": None,
        "depth_limited": 0,
        "generator_delay_p99_us": None,
        "generator_delay_max_us": 0,
        "seconds": [],
        **fields,
    }


def report_of(compare, *results, **environment):
    report = {
        "version": "1.0.0",
        "command": "regfast bench compare > 'a & b'",
        "environment": {**ENVIRONMENT, **environment},
        "results": list(results),
    }
    compare.add_ratios(report)
    return report


def printed(report, form="table"):
    return run(SCRIPTS / "report.py", "load", form, input=json.dumps(report)).stdout


def test_a_registry_is_compared_with_the_ceiling_of_its_engine_and_with_the_peers_of_its_protocol(compare):
    report = report_of(
        compare,
        *(result(name, engine) for name in ("ceiling", "registry") for engine in ("uring", "epoll")),
        result("registry-http"),
        *(result(name, None) for name in ("redis", "nginx", "grpc-go")),
    )
    assert [(ratio["name"], ratio["engine"], ratio["over"], ratio["over_engine"]) for ratio in report["ratios"]] == [
        ("registry", "uring", "ceiling", "uring"),
        ("registry", "uring", "redis", None),
        ("registry", "epoll", "ceiling", "epoll"),
        ("registry-http", "uring", "nginx", None),
    ]
    assert [row["ratio"] for row in report["results"]] == [None, None, 1, 1, 1, None, None, None]


@pytest.mark.parametrize(
    "field, value",
    [
        ("connections", 9),
        ("depth", 1),
        ("threads", 2),
        ("keys_per_request", 2),
        ("client_engine", "epoll"),
        ("busy_poll", True),
        ("rate", 5),
    ],
)
def test_different_loads_are_never_compared(compare, field, value):
    assert report_of(compare, result("ceiling"), result("registry", **{field: value}))["ratios"] == []


def test_ratios_are_of_throughput_quantiles_and_costs(compare):
    costs = {"requests_per_cpu_second": 100, "server_cpus": 1, "idle_kib": 4096, "idle_bytes_each": 1024}
    report = report_of(
        compare,
        result("nginx", None, 200, **costs),
        result(
            "registry-http",
            "uring",
            100,
            p50_us=15,
            p99_us=40,
            p999_us=90,
            **{**costs, "requests_per_cpu_second": 250, "idle_kib": 2048, "idle_bytes_each": 256},
        ),
    )
    assert "uring   nginx  8 x 64        0.50  1.50  2.00   3.00\n" in printed(report)
    assert "uring   nginx  8 x 64            2.50      0.50        0.25\n" in printed(report)


def test_nothing_measured_has_no_ratio(compare):
    [ratio] = report_of(compare, result("ceiling", per_second=0, p50_us=0), result("registry", per_second=0))["ratios"]
    assert ratio["requests_per_second"] is None and ratio["p50"] is None


def test_the_median_round_has_the_totals_and_a_median_of_its_own_for_cpu_time(compare):
    median = compare.median_round(
        [
            result("registry", per_second=rate, requests_per_cpu_second=cost, errors=1, p50_us=rate)
            for rate, cost in ((3, 10), (1, 20), (2, 30))
        ]
    )
    assert {
        "requests_per_second": 2,
        "p50_us": 2,
        "requests_per_cpu_second": 20,
        "requests_per_second_min": 1,
        "requests_per_second_max": 3,
        "errors": 3,
        "checked": 2700,
        "rounds": 3,
    }.items() <= median.items()


@pytest.mark.parametrize("stalled", range(5))
def test_the_median_round_of_an_open_loop_is_chosen_by_its_p99(compare, stalled):
    rounds = [result("registry", rate=100, per_second=100 + n, p99_us=5e5 if n == stalled else 20) for n in range(5)]
    median = compare.median_round(rounds)
    assert (median["p99_us"], median["requests_per_second_min"], median["requests_per_second_max"]) == (20, 100, 104)


@pytest.mark.parametrize(
    "fields, text",
    [
        ({"sustained": False}, "not sustained"),
        ({"depth_limited": 10, "send_delay_max_us": 5000}, "waited up to 5.0 ms to be sent; raise -depth"),
        ({"generator_delay_p99_us": 900, "p99_us": 1000}, "generator itself was late by 0.9 ms"),
        ({"generator_delay_p99_us": 900, "p99_us": 9000, "depth_limited": 1, "sustained": True}, None),
    ],
)
def test_delays_that_are_not_the_servers_have_a_warning(script, fields, text):
    warnings = list(script.warnings_of(result("registry", rate=100, **fields)))
    assert [text in warning for warning in warnings] == ([True] if text else [])


def test_several_rates_are_drawn_as_a_curve_for_each_server(compare, script):
    rows = [
        result(name, None, min(rate, most), rate=rate, sustained=rate <= most)
        for rate in (300, 100)
        for name, most in (("registry", 500), ("valkey", 200))
    ]
    panels = {key[0]: curves for key, curves in script.panels_of("load", report_of(compare, *rows)).items()}
    assert list(panels) == ["p50: 8 x 64", "p99: 8 x 64", "p99.9: 8 x 64"]
    assert panels["p99: 8 x 64"] == {
        "registry": [(100, 20), (300, 20)],
        "valkey": [(100, 20), (200, 20)],
        "not sustained": [(200, 20)],
    }


def test_the_table_names_the_host_and_aligns_its_rows(compare):
    text = printed(
        report_of(compare, result("ceiling", per_second=13900123.25), result("redis", None, 5, errors=10**12))
    )
    assert text.startswith(
        "command  regfast bench compare > 'a & b'\nhost     Some CPU <3 & more, 2 CPUs, Linux 6.1\n"
        "build    regfast 1.0.0, gcc, -O2\nload     0.50 in the minute before\n\n"
    )
    *lines, checked = text.split("\n\n")[1].splitlines()
    assert len(set(map(len, lines))) == 1 and " 13 900 123        -    10.0" in lines[1]  # one round has no range
    assert checked == "checked  1800 answers; 0 skipped because the group changed"


def test_warnings_of_the_build_and_of_a_noisy_host(compare):
    for slowest, is_noisy in (95, False), (50, True):
        row = compare.median_round([result("ceiling", per_second=rate) for rate in (slowest, 100, 105)])
        text = printed(report_of(compare, row, load_average=None, warnings=["slow build"]))
        assert "-O2\nwarning  slow build\n" in text
        assert ("1 of 1 rows differ by more than 20 %, at worst 55 %: the host was noisy" in text) == is_noisy


def test_a_load_is_named_by_all_that_is_unusual(script):
    assert script.load_text(result("a")) == "8 x 64"
    assert (
        script.load_text(result("a", keys_per_request=32, rate=2e5, busy_poll=True))
        == "8 x 64 x 32 keys at 200000/s spin"
    )


def test_csv_has_one_line_of_names_and_one_for_each_result(compare):
    names, first, second = printed(
        report_of(compare, result("registry", per_second=13900123.25), result("redis", None)), "csv"
    ).splitlines()
    assert names.startswith("name,engine,connections,depth,threads,") and names.count(",") == first.count(",")
    assert first.startswith("registry,uring,8,64,1,1,uring,false,,13900123.25,") and second.startswith("redis,,8,64,")


def test_throughput_is_sorted_by_depth_and_each_load_has_a_latency_panel(compare, script):
    panels = script.panels_of(
        "load",
        report_of(
            compare,
            *(result("registry", per_second=depth, depth=depth) for depth in (64, 4)),
            result("registry", rate=5),
            result("redis", None, 0, quantiles_us=[]),
        ),
    )
    assert [key[0] for key in panels] == [
        "Throughput: 8 connections",
        "Latency: 8 x 64",
        "Latency: 8 x 4",
        "Latency: 8 x 64 at 5/s",
    ]
    throughput, latency, *_ = panels.values()
    assert throughput == {"registry uring": [(4, 4), (64, 64)]}
    assert latency["registry uring"][0] == (1, 0.001)  # a logarithmic axis has no 0


def test_texts_are_quoted_for_gnuplot(script):
    assert script.quoted("it's `a`\n\xe9") == "'it''s ?a???'"


def test_a_killed_generator_is_reported_in_place_of_the_progress_line(compare, monkeypatch, capsys):
    monkeypatch.setattr(compare, "options", dict.fromkeys((*compare.LOAD_OPTIONS, "server-cpu")))
    monkeypatch.setattr(compare, "run", lambda *command: subprocess.CompletedProcess(command, -9, "", ""))
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    with pytest.raises(SystemExit, match="^1$"):
        compare.measure(compare.Subject("ceiling", "epoll"), None, 8, 64)
    assert (
        capsys.readouterr().err == "\r\033[Kregfast bench: ceiling: 8 x 64: the load generator was killed by signal 9\n"
    )
