# SPDX-License-Identifier: MIT
"""A sanitizer's report reaches tools/test, whatever a test does with the output and the exit code."""

import subprocess

import pytest

pytestmark = pytest.mark.asan


def output_of(*command, **env):
    done = subprocess.run(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


@pytest.mark.parametrize("fault", ["signed integer overflow", "heap-buffer-overflow", "memory leaks"])
def test_each_sanitizer_writes_to_log_path(build, tmp_path, fault):
    options = f"log_path={tmp_path}/report"
    output_of(build.dir / "tests/faulty", fault, ASAN_OPTIONS=options, UBSAN_OPTIONS=options)
    assert any(fault in report.read_text() for report in tmp_path.iterdir())


def test_a_leak_is_reported(build):
    code, output = output_of(build.dir / "tests/leaky")
    assert code != 0 and "100 byte(s) leaked" in output


def test_the_leak_of_a_failed_test_is_not_reported(build):
    """With a sanitizer's report the test would get no second run."""
    code, output = output_of(build.dir / "tests/leaky", "fail")
    assert code == 1 and " != " in output and "Sanitizer" not in output
