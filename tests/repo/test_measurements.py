# SPDX-License-Identifier: MIT
"""No tier runs bench/measurements, so a change to the harness could break those files unnoticed."""

import sys

import pytest
from harness import TOP, run


@pytest.mark.unsanitized  # once is enough
def test_each_measurement_finds_its_imports_and_fixtures(build):
    paths = sorted(TOP.glob("bench/measurements/measure_*.py"))
    assert paths
    command = sys.executable, "-B", "-m", "pytest", "-q", "--setup-plan", f"--build-dir={build.dir}"
    plan = run(*command, *paths, cwd=TOP, timeout=600).stdout
    assert [path.name for path in paths if f"{path.name}::" not in plan] == []
