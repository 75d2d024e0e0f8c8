# SPDX-License-Identifier: MIT
"""The build of the previous release."""

import pytest
from harness.releases import previous_build


@pytest.fixture(scope="session")
def previous():
    return previous_build()
