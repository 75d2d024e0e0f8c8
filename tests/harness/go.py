# SPDX-License-Identifier: MIT
"""Runs the Go tools on the modules in client/go. tools/test --ci installs a Go that is new enough."""

import re

from .cluster import TOP
from .process import MissedTimeLimit, need, run

MODULE = TOP / "client/go"
MODULE_PATH = (MODULE / "go.mod").read_text(encoding="utf-8").split()[1]  # tools/set-home changes it


def go(*arguments, cwd=MODULE, env=None, **options):
    """Runs `go ARGUMENT...`, as harness.run does. The time limits allow for an empty build cache and a busy machine."""
    __tracebackhide__ = True
    need("go")
    environment = {
        "GOFLAGS": "-buildvcs=false -modcacherw -timeout=29m",
        "GO111MODULE": "on",
        "GOWORK": "off",
        "CGO_ENABLED": 1,
        "CC": "gcc",
    } | (env or {})  # only the race detector needs cgo
    return run("go", *arguments, cwd=cwd, env=environment, timeout=1800, **options)


def has_only_timeouts(output):
    """Whether every failure in the output of `go test` is a timeout of registrytest.Until."""
    failed = re.findall(r"(?m)^ *--- FAIL: (\S+)", output)
    innermost = [name for name in failed if not any(other.startswith(f"{name}/") for other in failed)]
    messages = re.findall(r"(?m)^ +\w+\.go:\d+: (.*)", output)
    # After a panic, an error of the compiler or an exit, no line "FAIL" precedes the result of the package.
    is_aborted = re.search(r"(?m)(?<!^FAIL\n)^FAIL\t", output)
    if is_aborted or not failed or len(messages) != len(innermost):
        return False
    return all(message.startswith("timed out waiting until") for message in messages)


def go_test(*arguments, **options):
    """Runs `go test ARGUMENT...`, which must name the packages. It tells a missed time limit from other failures."""
    __tracebackhide__ = True
    result = go("test", "-count=1", *arguments, code=None, **options)
    if has_only_timeouts(result.stdout):
        raise MissedTimeLimit(result.stdout + result.stderr)
    assert result.returncode == 0, result.stdout + result.stderr
