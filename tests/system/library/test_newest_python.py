# SPDX-License-Identifier: MIT
"""Repeats the tests of the Python package with a current Python and current servers. Debian's are years older."""

import os

import pytest
from harness import TOP, need, run

VERSION = "3.15.1"
REQUIREMENTS = TOP / "tests/system/library/requirements.txt"


@pytest.mark.serial
@pytest.mark.unsanitized
def test_the_package_with_the_newest_python(build, tmp_path):
    root = TOP / f"build/python-{VERSION}"
    python = root / "bin/python3"
    if not python.exists():
        need("micromamba")
        run("micromamba", "create", "-qy", "-p", root, "-c", "conda-forge", f"python={VERSION}", "pip", timeout=1800)
    run(python, "-m", "pip", "install", "-q", "-r", REQUIREMENTS, timeout=1800)
    tests = *TOP.glob("tests/system/library/test_python*.py"), "-m", "not full"
    options = "-q", "-rsf", "-n4", "--timeout=900", f"--build-dir={build.dir}", f"--basetemp={tmp_path}"
    path = f"{root}/bin:{os.environ['PATH']}"
    output = run(python, "-B", "-m", "pytest", *tests, *options, env={"PATH": path}, timeout=3600).stdout
    print(output)
    assert "SKIPPED" not in output
