# SPDX-License-Identifier: MIT
"""The time until the keys of a crashed member are served again.

    python3 -m pytest -qs bench/measurements/measure_crash.py

Use a release build.
"""

import pytest
from harness import assert_in_time
from harness.counters import LANGUAGES, language_id
from harness.crashes import crash_among_forty

pytestmark = [pytest.mark.unsanitized, pytest.mark.serial, pytest.mark.timeout(3600)]


@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
@pytest.mark.parametrize(
    "rest_seconds, freezes_bystander, limit",
    [(2, False, 2), (45, False, 1), (45, True, 1)],
    ids=["young", "steady", "frozen"],
)
def test_among_forty(new_group, language, rest_seconds, freezes_bystander, limit):
    seconds = crash_among_forty(new_group, language, rest_seconds, freezes_bystander)
    print(f"result: the keys were served within {seconds:.2f} s")
    assert_in_time(seconds, limit)
