# SPDX-License-Identifier: MIT
import pytest

pytest.register_assert_rewrite("probes")

from channels import Clients  # noqa: E402


@pytest.fixture(scope="session")
def clients(build):
    """The real gRPC clients. They are built once, in the build directory."""
    return Clients(build)
