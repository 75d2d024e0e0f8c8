# SPDX-License-Identifier: MIT
"""The build of release 0.1.0."""

import pytest
from harness import Build
from harness.releases import first_release_tree


@pytest.fixture(scope="session")
def first():
    return Build(first_release_tree() / "build/release")
