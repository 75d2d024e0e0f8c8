# SPDX-License-Identifier: MIT
"""Builds release 0.1.0 from the repository's history. RF_FIRST_TREE names a checkout of it with a build/release instead."""
import fcntl
import os
from pathlib import Path

import pytest
from harness import TOP, Build, run

COMMIT = "1a24b119"


@pytest.fixture(scope="session")
def first_tree():
    if "RF_FIRST_TREE" in os.environ:
        return Path(os.environ["RF_FIRST_TREE"])
    if run("git", "-C", TOP, "cat-file", "-e", COMMIT, code=None).returncode != 0:
        pytest.skip(f"this tree has no history with the commit {COMMIT}")
    tree = TOP / "build/0.1.0"
    tree.mkdir(parents=True, exist_ok=True)
    with (tree / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        run("git", "-C", TOP, "archive", "-o", tree / "source.tar", COMMIT)
        run("tar", "-C", tree, "-xf", tree / "source.tar")
        run("cmake", "--preset", "release", cwd=tree)
        run("cmake", "--build", tree / "build/release", "--target", "bin/registry", "bin/regfast", "client/libregfast.so",
            "conformance_driver", timeout=3000)
    return tree


@pytest.fixture(scope="session")
def first(first_tree):
    return Build(first_tree / "build/release")
