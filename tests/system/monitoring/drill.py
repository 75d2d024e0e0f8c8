#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Stages one incident without telling its cause, for an operator to solve with the manual. Runs until it is interrupted."""

import argparse
import contextlib
import os
import random
import signal
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
os.environ["PATH"] += ":/usr/sbin:/sbin"

from harness import TOP, Build, Cluster, until  # noqa: E402
from lab import INCIDENTS, REGISTRIES, SERVICES, Lab  # noqa: E402


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    numbers = range(1, len(INCIDENTS) + 1)
    parser.add_argument(
        "number", type=int, nargs="?", choices=numbers, default=random.choice(numbers), help="default: any"
    )
    parser.add_argument("--build-dir", type=Path, default=TOP / "build/release")
    arguments = parser.parse_args()
    incident = INCIDENTS[arguments.number - 1]
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"Process {os.getpid()} is starting a cluster. The alert comes within four minutes.", flush=True)
    with (
        tempfile.TemporaryDirectory(prefix="drill-") as directory,
        open(os.devnull, "w") as logs,
        contextlib.redirect_stdout(logs),
        contextlib.suppress(KeyboardInterrupt),
        Cluster(Build(arguments.build_dir), "auto", Path(directory)) as cluster,
    ):
        lab = Lab(cluster)
        incident.stage(lab)
        until(lambda: incident.alert in lab.firing(), "an alert fires", 240)
        print(
            f"An alert is firing. Your shell: {lab.shell} [-c COMMAND]\n"
            f"In it, ssh reaches the registries {', '.join(REGISTRIES)}, and the services' host {SERVICES}.\n"
            f"Prometheus: curl -s {lab.prometheus.addr}/api/v1/alerts",
            file=sys.__stdout__,
            flush=True,
        )
        until(lambda: not lab.doctor() and incident.alert not in lab.firing(), "the incident ends", 24 * 3600)
        print(f"Solved. The cause: {incident.cause}.", file=sys.__stdout__, flush=True)
        signal.pause()


if __name__ == "__main__":
    main()
