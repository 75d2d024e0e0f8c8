# SPDX-License-Identifier: MIT
"""The cluster fixture notices a crash that its test did not look at."""
import pytest
from harness import Cluster


def test_a_crash_in_the_background_fails_and_shows_the_log(build, tmp_path, capsys):
    with pytest.raises(AssertionError, match="crashed with code -11"), Cluster(build, "auto", tmp_path) as cluster:
        cluster.start("sh", "-c", "echo last words >&2; kill -SEGV $$").wait()
    assert "last words" in capsys.readouterr().out


def test_a_program_that_still_runs_is_killed(build, tmp_path):
    with Cluster(build, "auto", tmp_path) as cluster:
        program = cluster.start("sleep", "600")
    assert not program.running()
