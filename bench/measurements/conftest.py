# SPDX-License-Identifier: MIT
"""Gives the measurements the options, hooks and fixtures of the system tests."""

import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path[:0] = str(TOP), str(TOP / "tests")

from tests.conftest import *  # noqa: E402, F403
from tests.system.sharding.conftest import commands, new_group  # noqa: E402, F401
