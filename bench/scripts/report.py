#!/usr/bin/python3 -B
# SPDX-License-Identifier: MIT
"""Prints the JSON report of a benchmark as tables or CSV, and plots it with gnuplot.

    report.py KIND FORMAT [SVG] < REPORT

KIND is load, client, scale, ring or local; chart for ready-made curves; or check, which only tests that SVG can be drawn.
FORMAT is table, csv, json or none.
"""

import csv
import json
import os
import shutil
import subprocess
import sys
from collections import defaultdict

STEADY_RANGE = 0.2  # the rounds on an idle host differ by a few percent
QUANTILES_PER_DECADE = 12  # of quantiles_us, as in bench/report/report.c
AXES = {
    "linear": "unset logscale; set autoscale; set xtics autofreq",
    "log": "set logscale xy; set autoscale; set xtics autofreq",
    "percentiles": "set logscale xy; set autoscale; set xrange [1:1e5]; "
    "set xtics ('0' 1, '50' 2, '90' 10, '99' 100, '99.9' 1e3, '99.99' 1e4, '99.999' 1e5)",
}


def note(message):
    print(f"regfast bench: {message}", file=sys.stderr)


def fail(message, status=1):
    note(message)
    sys.exit(status)


# ---- tables ----


def cell_text(value, spec):
    if value is None:
        return "-"
    return format(value, spec).replace("_", " ") if spec else str(value)


def table(rows, *columns):
    """Each column is (title, key, format). A column without a format holds text, and is aligned to the left."""
    if not rows:
        return
    lines = [[title for title, _, _ in columns]]
    lines += [[cell_text(row.get(key), spec) for _, key, spec in columns] for row in rows]
    widths = [max(map(len, cells)) for cells in zip(*lines)]
    print()
    for line in lines:
        print(
            "  ".join(
                cell.rjust(width) if spec else cell.ljust(width)
                for cell, width, (_, _, spec) in zip(line, widths, columns)
            ).rstrip()
        )


def load_text(result):
    """Connections x depth, and what else distinguishes the load."""
    return (
        f"{result['connections']} x {result['depth']}"
        + (f" x {result['keys_per_request']} keys" if result["keys_per_request"] > 1 else "")
        + (f" at {result['rate']:.0f}/s" if result["rate"] else "")
        + (" spin" if result["busy_poll"] else "")
    )


def range_percent(result):
    if result.get("rounds", 1) == 1 or not result["requests_per_second"]:
        return None
    return 100 * (result["requests_per_second_max"] - result["requests_per_second_min"]) / result["requests_per_second"]


def print_checked(results):
    print(
        f"checked  {sum(result['checked'] for result in results)} answers; "
        f"{sum(result['skipped'] for result in results)} skipped because the group changed"
    )


def print_load(report):
    results = [{**result, "load": load_text(result), "range": range_percent(result)} for result in report["results"]]
    ratios = [{**ratio, "load": load_text(ratio)} for ratio in report.get("ratios", [])]
    server, load = [("server", "name", ""), ("engine", "engine", "")], ("load", "load", "")
    table(
        results,
        *server,
        ("client", "client_engine", ""),
        load,
        ("threads", "threads", "d"),
        ("requests/s", "requests_per_second", "_.0f"),
        ("range %", "range", ".1f"),
        ("p50 us", "p50_us", ".1f"),
        ("p99 us", "p99_us", ".1f"),
        ("p99.9 us", "p999_us", ".1f"),
        ("max us", "max_us", ".1f"),
        ("errors", "errors", "_d"),
        ("of ceiling", "ratio", ".2f"),
    )
    print_checked(results)
    for tls in sorted({result["tls"] for result in results if result["tls"]}):
        print(f"tls      {tls}")
    unsteady = [result["range"] for result in results if (result["range"] or 0) > 100 * STEADY_RANGE]
    if unsteady:
        print(
            f"warning  the rounds of {len(unsteady)} of {len(results)} rows differ by more than 20 %, "
            f"at worst {max(unsteady):.0f} %: the host was noisy"
        )
    table(
        ratios,
        *server,
        ("over", "over", ""),
        load,
        ("requests/s", "requests_per_second", ".2f"),
        ("p50", "p50", ".2f"),
        ("p99", "p99", ".2f"),
        ("p99.9", "p999", ".2f"),
    )
    table(
        [
            {**result, "idle_mib": result["idle_kib"] and result["idle_kib"] / 1024}
            for result in results
            if result["requests_per_cpu_second"]
        ],
        *server,
        ("busy-poll", "server_busy_poll", ""),
        load,
        ("requests/CPU s", "requests_per_cpu_second", "_.0f"),
        ("CPUs busy", "server_cpus", ".2f"),
        ("idle MiB", "idle_mib", ".1f"),
        ("bytes each", "idle_bytes_each", ".0f"),
    )
    table(
        [ratio for ratio in ratios if ratio["requests_per_cpu_second"]],
        *server,
        ("over", "over", ""),
        load,
        ("requests/CPU s", "requests_per_cpu_second", ".2f"),
        ("idle MiB", "idle_kib", ".2f"),
        ("bytes each", "idle_bytes_each", ".2f"),
    )


def print_client(report):
    table(
        report["results"],
        ("call", "call", ""),
        ("threads", "threads", "d"),
        ("keys in flight", "keys_in_flight", "d"),
        ("lookups/s", "lookups_per_second", "_.0f"),
        ("p50 us", "p50_us", ".2f"),
        ("p99 us", "p99_us", ".2f"),
        ("p99.9 us", "p999_us", ".2f"),
        ("max us", "max_us", ".2f"),
    )
    print_checked(report["results"])


def print_scale(report):
    print(
        "sizes    {members} members in {groups} groups, a matched group of {matched_members}, {watchers} watchers".format(
            **report
        )
    )
    if report["etcd_version"]:
        print(f"etcd     {report['etcd_version']}")
    first = report["results"][0]
    print(f"leases   {report['store']}")
    print(f"rounds   {len(first['rounds']['regfast'])}")
    table(
        [
            {**row, **row["medians"], **{f"of {name}": ratio for name, ratio in row["ratios"].items()}}
            for row in report["results"]
        ],
        ("figure", "title", ""),
        ("unit", "unit", ""),
        *((name, name, ".2f") for name in first["medians"]),
        *((f"of {name}", f"of {name}", ".2f") for name in first["ratios"]),
    )


def print_ring(report):
    print(f"search   of lines by {report['form']}")
    table(
        [{**row, "set": f"{row['members']} x {row['replicas']}"} for row in report["results"]],
        ("members x replicas", "set", ""),
        ("method", "method", ""),
        ("ns/lookup", "ns_single", ".1f"),
        ("ns/batch", "ns_batch", ".1f"),
        ("ns at 99.99 %", "ns_tail", ".0f"),
        ("bytes/point", "bytes_per_point", ".1f"),
        ("build ms", "build_ms", ".2f"),
        ("add one ms", "add_ms", ".3f"),
        ("memcpy ms", "memcpy_ms", ".3f"),
        ("share max/mean", "max_over_mean", ".3f"),
    )


def print_local(report):
    print(f"search   of lines by {report['form']}")
    for result in report["results"]:
        rows = [
            {
                **case,
                "set": f"{result['members']} x {result['replicas']}",
                "million": case["per_second"] / 1e6,
                "updates": result["interval_ms"] if case["has_updates"] else None,
            }
            for case in result["cases"]
        ]
        table(
            rows,
            ("members x replicas", "set", ""),
            ("case", "case", ""),
            ("threads", "threads", "d"),
            ("updates every ms", "updates", "d"),
            ("ns/lookup", "ns", ".1f"),
            ("ratio to bare", "ratio", ".2f"),
            ("million a second", "million", ".1f"),
        )
        one, two = (row["per_second"] for row in rows if row["case"] == "local" and row["has_updates"])
        print(f"{result['updates']} updates, {result['update_ms']:.1f} ms each; two threads to one: {two / one:.2f}")
        print(
            "system calls and allocations are not counted here"
            if result["system_calls"] is None
            else "{system_calls} system calls and {allocations} allocations in {counted_lookups} lookups".format(
                **result
            )
        )


def host_text(report):
    return "{cpu}, {cpus_online} CPUs, {kernel}".format(**report["environment"])


def print_tables(kind, report):
    environment = report["environment"]
    print(f"command  {report['command']}\nhost     {host_text(report)}")
    print(f"build    regfast {report['version']}, {environment['compiler']}, {environment['flags']}")
    if environment["load_average"] is not None:
        print(f"load     {environment['load_average']:.2f} in the minute before")
    for warning in environment["warnings"]:
        print(f"warning  {warning}")
    {"load": print_load, "client": print_client, "scale": print_scale, "ring": print_ring, "local": print_local}[kind](
        report
    )


def print_csv(results):
    writer = csv.DictWriter(
        sys.stdout, [key for key in results[0] if key != "quantiles_us"], extrasaction="ignore", lineterminator="\n"
    )
    writer.writeheader()
    writer.writerows(
        {key: json.dumps(value) if isinstance(value, bool) else value for key, value in result.items()}
        for result in results
    )


# ---- plots ----


def panels_of(kind, report):
    """Maps (title, x title, y title, key of AXES) to curves, and the name of each curve to its points."""
    panels = defaultdict(lambda: defaultdict(list))
    if kind == "chart":
        for curve in report["curves"]:
            panels[curve["panel"], curve["x_title"], curve["y_title"], curve["axes"]][curve["name"]] += curve["points"]
    elif kind == "scale":
        for row in report["results"]:
            for system, values in row["rounds"].items():
                for number, value in enumerate(values, 1):
                    if value is not None:
                        panels[row["title"], "round", row["unit"], "linear"][system].append((number, value))
    else:
        named = [(f"{result['name']} {result['engine'] or ''}", result) for result in report["results"]]
        for name, result in sorted(named, key=lambda pair: pair[1]["depth"]):
            if not result["rate"] and result["requests_per_second"] >= 1:  # an open loop's throughput is its rate
                title = f"Throughput: {result['connections']} connection{'s' if result['connections'] > 1 else ''}"
                panels[title, "depth: requests in flight on each connection", "requests a second", "log"][name].append(
                    (result["depth"], result["requests_per_second"])
                )
        for name, result in named:
            for step, us in enumerate(result["quantiles_us"]):
                panels[f"Latency: {load_text(result)}", "percentile of requests", "latency, us", "percentiles"][
                    name
                ].append((10 ** (step / QUANTILES_PER_DECADE), max(us, 0.001)))
    return panels


def quoted(text):
    """gnuplot expands nothing in single quotes, where a quote is doubled. 130 characters fit the image."""
    return "'" + "".join(c if " " <= c <= "~" and c != "`" else "?" for c in text[:130]).replace("'", "''") + "'"


def gnuplot_script(title, subtitle, panels):
    styles = list(dict.fromkeys(name for curves in panels.values() for name in curves))
    lines = [
        f"set terminal svg size 900,{60 + 320 * len(panels)} noenhanced font 'sans-serif,12' background 'white'",
        "set grid; set key outside Left reverse; set lmargin 12; set rmargin 32; set format y '%.10g'",
        f'set multiplot layout {len(panels)},1 title {quoted(title)} . "\\n" . {quoted(subtitle)}',
    ]
    for (panel, x_title, y_title, axes), curves in panels.items():
        lines += [f"set title {quoted(panel)}; set xlabel {quoted(x_title)}; set ylabel {quoted(y_title)}", AXES[axes]]
        # gnuplot has eight colours. About six markers on each curve tell further ones apart, also in grey.
        lines.append(
            "plot "
            + ", ".join(
                f"'-' with linespoints linetype {styles.index(name) + 1} "
                f"pointinterval {1 + (len(points) - 1) // 6} title {quoted(name)}"
                for name, points in curves.items()
            )
        )
        for points in curves.values():
            lines += [*(f"{x:g} {y:g}" for x, y in points), "e"]
    return "\n".join([*lines, "unset multiplot\n"])


def write_image(path, image, mode):
    try:
        with open(path, mode) as file:
            file.write(image)
    except OSError as error:
        fail(f"-plot {path}: {error.strerror}")


def plot(kind, report, path):
    panels = panels_of(kind, report)
    if not panels:
        fail("-plot: there is nothing to draw")
    subtitle = report["subtitle"] if kind == "chart" else f"regfast {report['version']}; {host_text(report)}"
    drawn = subprocess.run(
        ["gnuplot", "--default-settings"],
        capture_output=True,
        check=False,
        input=gnuplot_script(report["command"], subtitle, panels).encode(),
    )
    if drawn.returncode != 0:
        fail(f"-plot: gnuplot: {drawn.stderr.decode(errors='replace').strip()}")
    write_image(path, drawn.stdout, "wb")


def show(kind, report, form, path=None):
    try:
        if form == "table":
            print_tables(kind, report)
        elif form == "csv":
            print_csv(report["results"])
        elif form == "json":
            print(json.dumps(report, indent=2))
        sys.stdout.flush()
    except OSError:
        note("standard output: cannot write")
        os._exit(1)  # a normal exit would flush again, and print a second message
    if path:
        plot(kind, report, path)


def main(kind, form, path=None):
    if kind != "check":
        show(kind, json.load(sys.stdin), form, path)
    elif path and not shutil.which("gnuplot"):
        fail("-plot needs gnuplot, which is not in PATH: install it (apt install gnuplot-nox)")
    elif path:
        write_image(path, b"", "ab")


if __name__ == "__main__":
    main(*sys.argv[1:])
