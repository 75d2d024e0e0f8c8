# SPDX-License-Identifier: MIT
"""Builds release 0.1.0 from the repository's history. RF_FIRST_TREE names a checkout of it with a build/release instead."""
import os
from pathlib import Path

import pytest
from harness import Build
from harness.releases import release_tree


@pytest.fixture(scope="session")
def first_tree():
    if "RF_FIRST_TREE" in os.environ:
        return Path(os.environ["RF_FIRST_TREE"])
    return release_tree("0.1.0", "bin/registry", "bin/regfast", "client/libregfast.so", "conformance_driver")


@pytest.fixture(scope="session")
def first(first_tree):
    return Build(first_tree / "build/release")
