# SPDX-License-Identifier: MIT
"""The aims of rolling_restart. tests/system/library/test_cache.py is its small form."""

from pathlib import Path

import pytest
from harness import run


@pytest.mark.full
@pytest.mark.realtime
@pytest.mark.unsanitized
def test_caches_stay_warm(build):
    print(run(Path(__file__).with_name("rolling_restart"), "--build-dir", build.dir, timeout=3000).stdout)
