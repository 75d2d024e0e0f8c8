#!/usr/bin/env python3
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
# The generator's own delay is worth a warning if it is half of the latency, and at least this many microseconds.
GENERATOR_DELAYS_US = {"p99": 200, "max": 50_000}
DEPTH_LIMITED_SHARE = 0.01  # so many requests can decide the p99
UNSUSTAINED = "not sustained"  # in a plot, the name of the marks on such points
RATE_TICS = ", ".join(
    f"'{number}{suffix}' {number * unit}"
    for suffix, unit in (("", 1), ("k", 10**3), ("M", 10**6))
    for number in (1, 2, 5, 10, 20, 50, 100, 200, 500)
)
AXES = {
    "linear": "unset logscale; set autoscale; set xtics autofreq",
    "log": "set logscale xy; set autoscale; set xtics autofreq",
    "rates": f"set logscale xy; set autoscale; set xtics ({RATE_TICS})",
    "time": "unset logscale; set autoscale; set xrange [0:*]; set yrange [0:*]; set xtics autofreq",
    "log over time": "unset logscale; set logscale y; set autoscale; set xrange [0:*]; set xtics autofreq",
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
        + (f" in {result['zone']}" if result.get("zone") else "")
        + (" spread" if result.get("spread") else "")
        + (f" at {result['rate']:.0f}/s" if result["rate"] else "")
        + (" spin" if result["busy_poll"] else "")
    )


def server_text(result):
    return f"{result['name']} {result['engine'] or ''}".strip()


def range_percent(result):
    if result.get("rounds", 1) == 1 or not result["requests_per_second"]:
        return None
    return 100 * (result["requests_per_second_max"] - result["requests_per_second_min"]) / result["requests_per_second"]


def print_checked(results):
    print(
        f"checked  {sum(result['checked'] for result in results)} answers; "
        f"{sum(result['skipped'] for result in results)} skipped because the group changed"
    )


def warnings_of(result):
    """Yields the reasons why the latencies of a result are not those of its server at that rate."""
    if result["sustained"] is False:
        yield f"{UNSUSTAINED}: only {result['requests_per_second']:.0f} requests a second were answered"
    if result["depth_limited"] > DEPTH_LIMITED_SHARE * result["requests"]:
        yield (
            f"{result['depth_limited']} requests waited up to {result['send_delay_max_us'] / 1000:.1f} ms to be sent; "
            "raise -depth (in compare: -grid), unless the server is saturated"
        )
    for figure, least_us in GENERATOR_DELAYS_US.items():
        delay_us = result[f"generator_delay_{figure}_us"] or 0
        if delay_us >= max(least_us, result[f"{figure}_us"] / 2):
            yield f"the generator itself was late by {delay_us / 1000:.1f} ms ({figure}); give it idle CPUs, or more -threads"
            return


def print_seconds(results):
    """The seconds of compare would be those of one round among many, so only its JSON and its plot have them."""
    table(
        [
            {**second, "load": result["load"]}
            for result in results
            if "rounds" not in result and len(result["seconds"]) > 1
            for second in result["seconds"]
        ],
        ("load", "load", ""),
        ("second", "end_s", "g"),
        ("requests/s", "requests_per_second", "_.0f"),
        ("p99 us", "p99_us", ".1f"),
        ("max us", "max_us", ".1f"),
    )


def print_load(report):
    results = [{**result, "load": load_text(result), "range": range_percent(result)} for result in report["results"]]
    ratios = [{**ratio, "load": load_text(ratio)} for ratio in report.get("ratios", [])]
    server, load = [("server", "name", ""), ("engine", "engine", "")], ("load", "load", "")
    print_seconds(results)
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
    for result in results:
        for warning in warnings_of(result):
            print(f"warning  {server_text(result)}, {result['load']}: {warning}")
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
        sys.stdout,
        [key for key in results[0] if key not in ("quantiles_us", "seconds")],
        extrasaction="ignore",
        lineterminator="\n",
    )
    writer.writeheader()
    writer.writerows(
        {key: json.dumps(value) if isinstance(value, bool) else value for key, value in result.items()}
        for result in results
    )


# ---- plots ----


def add_throughput(panels, results):
    for result in sorted(results, key=lambda result: result["depth"]):
        if not result["rate"] and result["requests_per_second"] >= 1:  # an open loop's throughput is its rate
            title = f"Throughput: {result['connections']} connection{'s' if result['connections'] > 1 else ''}"
            curves = panels[title, "depth: requests in flight on each connection", "requests a second", "log"]
            curves[server_text(result)].append((result["depth"], result["requests_per_second"]))


def add_percentiles(panels, results):
    for result in results:
        for step, us in enumerate(result["quantiles_us"]):
            curves = panels[f"Latency: {load_text(result)}", "percentile of requests", "latency, us", "percentiles"]
            curves[server_text(result)].append((10 ** (step / QUANTILES_PER_DECADE), max(us, 0.001)))


def add_curves(panels, results):
    """Latency over the achieved rate."""
    for result in sorted(results, key=lambda result: result["rate"]):
        if not result["requests_per_second"]:  # a logarithmic axis has no 0
            continue
        load = load_text({**result, "rate": None})
        for title, field in ("p50", "p50_us"), ("p99", "p99_us"), ("p99.9", "p999_us"):
            curves = panels[f"{title}: {load}", "achieved requests a second", "latency, us", "rates"]
            point = result["requests_per_second"], max(result[field], 0.001)
            curves[server_text(result)].append(point)
            if result["sustained"] is False:
                curves[UNSUSTAINED].append(point)


def add_seconds(panels, results):
    """Draws a curve for each server, or for each rate of one server. There is no room for both."""
    has_one_load = len(set(map(load_text, results))) == 1
    if not has_one_load and len(set(map(server_text, results))) > 1:
        return
    for result in results:
        if len(result["seconds"]) < 2:
            continue
        name = server_text(result) if has_one_load else load_text(result)
        for title, field, unit, axes in (
            ("Rate", "requests_per_second", "requests a second", "time"),
            ("p99", "p99_us", "latency, us", "log over time"),
            ("Maximum", "max_us", "latency, us", "log over time"),
        ):
            points = [(second["end_s"], second[field]) for second in result["seconds"] if second[field] is not None]
            if points:
                panels[f"{title} of each second", "seconds since the warm-up", unit, axes][name] = points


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
        results = report["results"]
        has_curves = len({result["rate"] for result in results if result["rate"]}) > 1
        add_throughput(panels, results)
        add_curves(panels, [result for result in results if has_curves and result["rate"]])
        add_percentiles(panels, [result for result in results if not (has_curves and result["rate"])])
        add_seconds(panels, results)
    return panels


def quoted(text):
    """gnuplot expands nothing in single quotes, where a quote is doubled. 130 characters fit the image."""
    return "'" + "".join(c if " " <= c <= "~" and c != "`" else "?" for c in text[:130]).replace("'", "''") + "'"


def curve_style(name, number, points, axes):
    if name == UNSUSTAINED:
        return "points pointtype 6 pointsize 2.2 linecolor 'red'"
    # gnuplot has eight colours. About six markers on each curve tell further ones apart, also in grey.
    interval = 1 if axes == "rates" else 1 + (len(points) - 1) // 6
    return f"linespoints linetype {number} pointinterval {interval}"


def gnuplot_script(title, subtitle, panels):
    styles = list(dict.fromkeys(name for curves in panels.values() for name in curves))
    lines = [
        f"set terminal svg size 900,{60 + 320 * len(panels)} noenhanced font 'sans-serif,12' background 'white'",
        "set grid; set key outside Left reverse; set lmargin 12; set rmargin 32; set format y '%.10g'",
        "set linetype 5 linecolor 'brown'",  # its yellow is hard to see
        f'set multiplot layout {len(panels)},1 title {quoted(title)} . "\\n" . {quoted(subtitle)}',
    ]
    for (panel, x_title, y_title, axes), curves in panels.items():
        lines += [f"set title {quoted(panel)}; set xlabel {quoted(x_title)}; set ylabel {quoted(y_title)}", AXES[axes]]
        lines.append(
            "plot "
            + ", ".join(
                f"'-' with {curve_style(name, styles.index(name) + 1, points, axes)} title {quoted(name)}"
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
