# SPDX-License-Identifier: MIT
"""Runs the Go tools on the modules in client/go. tools/test --ci installs a Go that is new enough."""
from .cluster import TOP
from .process import need, run

MODULE = TOP / "client/go"
MODULE_PATH = (MODULE / "go.mod").read_text(encoding="utf-8").split()[1]  # tools/set-home changes it


def go(*arguments, cwd=MODULE, env=None, **options):
    """Runs `go ARGUMENT...`, as harness.run does. The time limits allow for an empty build cache and a busy machine."""
    __tracebackhide__ = True
    need("go")
    environment = {"GOFLAGS": "-buildvcs=false -modcacherw -timeout=29m", "GO111MODULE": "on", "GOWORK": "off",
                   "CGO_ENABLED": 1, "CC": "gcc"} | (env or {})  # only the race detector needs cgo
    return run("go", *arguments, cwd=cwd, env=environment, timeout=1800, **options)
