# SPDX-License-Identifier: MIT
"""tools/test adds up the results of ctest and pytest, and repeats only tests that have missed a time limit."""

import re
import shutil
import textwrap

import pytest
from harness import TOP, MissedTimeLimit, assert_in_time, need, run
from harness.counters import Counters
from harness.go import MODULE, MODULE_PATH

# What a cmocka program prints if its only failure is a missed time limit.
LATE = "echo 'missed time limit: x [   LINE   ] 1 FAILED TEST(S)'"


@pytest.fixture
def report(tmp_path):
    """Runs a project's tests as tools/test does. Returns the exit code and the lines of the report.

    The project has the CMake commands `cmake` and the pytest file `python`. A test may log its starts in ran/.
    The CMake variable `late` has the command LATE.
    """

    def report(cmake="", python="", script="run_ctest p; run_again"):
        for directory in "ran", "tests":
            (tmp_path / directory).mkdir()
        (tmp_path / "CMakeLists.txt").write_text(
            f'cmake_minimum_required(VERSION 4.4)\nproject(p NONE)\ninclude(CTest)\nset(RF_SANITIZE "" CACHE STRING "")\n'
            f'set(late "{LATE}")\n{cmake}'
        )
        run("cmake", "-G", "Ninja", "-B", "build/p", cwd=tmp_path)
        (tmp_path / "tests/test_p.py").write_text(
            f"import pytest\nfrom pathlib import Path\nfrom harness import *\n{python}"
        )
        for name in "tests/conftest.py", ".pytest.ini":
            shutil.copy(TOP / name, tmp_path / name)
        (tmp_path / "tests/harness").symlink_to(TOP / "tests/harness")
        done = run(
            "bash",
            "-c",
            f"source {TOP}/tools/common.sh; source {TOP}/tools/test-count.sh; {{ {script}; }} >log 2>&1; report",
            cwd=tmp_path,
            code=None,
            timeout=600,
        )
        return done.returncode, done.stdout.splitlines()

    return report


def starts(tmp_path):
    return {file.name: len(file.read_text()) for file in (tmp_path / "ran").iterdir()}


def test_no_test_is_no_success(report):
    assert report(script="true") == (1, ["0 passed, 0 failed"])


@pytest.mark.parametrize("runner", ["run_ctest gone", "run_pytest gone", "run_ctest p", "run_pytest p"])
def test_a_run_without_tests_fails(report, runner):
    code, lines = report(script=runner)
    assert (code, lines[-1]) == (1, "0 passed, 1 failed")


SKIPPING = {
    "cmake": 'add_test(NAME one COMMAND true)\nadd_test(NAME kernel COMMAND sh -c "exit 77")\n'
    "set_tests_properties(kernel PROPERTIES SKIP_RETURN_CODE 77)",
    "python": "def test_one(): pass\ndef test_tool(): pytest.skip('no tool')",
}


def test_skips_are_named(report):
    code, lines = report(**SKIPPING, script="run_ctest p; run_pytest p")
    assert (code, lines[-3:]) == (
        0,
        ["skipped: p: kernel", "skipped: p: tests/test_p.py::test_tool (no tool)", "2 passed, 0 failed, 2 skipped"],
    )


def test_unexpected_skips_fail_the_full_tier(report):
    code, lines = report(**SKIPPING, script="skips_fail=yes; run_ctest p; run_pytest p")
    assert (code, lines[-1]) == (1, "2 passed, 2 failed")


def test_a_late_test_runs_again_alone(report, tmp_path):
    code, lines = report(
        """
        add_test(NAME late.one COMMAND sh -c "echo >>../../ran/one; ${late}; test $(wc -l <../../ran/one) = 2")
        add_test(NAME late_one COMMAND sh -c "echo >>../../ran/other")
        set_tests_properties(late.one late_one PROPERTIES LABELS "programs;realtime")""",
        """
@pytest.mark.realtime
@pytest.mark.parametrize("name", ["a b", "a"])
def test_late(name):
    with open(f"ran/{name}", "a") as file:
        print(file=file)
    until(lambda: name == "a" or Path("ran/a b").stat().st_size == 2, seconds=0)""",
        "run_ctest p; run_pytest p; run_again",
    )
    assert (code, lines[-3:]) == (
        0,
        [
            "passed at the second try: p: late.one",
            "passed at the second try: p: tests/test_p.py::test_late[a b]",
            "4 passed, 0 failed",
        ],
    )
    assert starts(tmp_path) == {"one": 2, "other": 1, "a b": 2, "a": 1}


def test_forged_absent_killed_and_hanging_programs_fail(report):
    code, lines = report(r"""
        add_test(NAME forger COMMAND sh -c "printf '\\t\\t<Test Status=\"passed\">\\n\\t\\t\\t<Name>x</Name>\\n'; false")
        add_test(NAME absent COMMAND ${CMAKE_BINARY_DIR}/not-built)
        add_test(NAME killed COMMAND sh -c "kill -SEGV $$")
        add_test(NAME hanging COMMAND sleep 20)
        set_tests_properties(hanging PROPERTIES TIMEOUT 1)
        add_test(NAME fine COMMAND true)""")
    assert (code, lines[-1]) == (1, "1 passed, 4 failed")
    assert {"failed: p: killed (SEGFAULT)", "failed: p: absent (Unable to find executable)"} <= set(lines)


def test_a_fault_of_the_product_gets_no_second_run(report, tmp_path):
    code, lines = report(
        r"""
        function(failing name)
            add_test(NAME ${name} COMMAND sh -c "echo >>../../ran/${name}; ${late}; ${ARGN}")
            set_tests_properties(${name} PROPERTIES LABELS realtime)
        endfunction()
        failing(twice "exit 1")
        failing(slow "exec sleep 20")
        failing(reported "yes | head -c 400000; echo '==7==ERROR: AddressSanitizer: heap-use-after-free'; exit 1")
        failing(undefined "echo 'a.c:1:2: runtime error: signed integer overflow'; exit 1")
        failing(asserted "echo 'core/ring/ring.c:7: assertion failed: size > 0'; exit 1")
        failing(crashed "kill -SEGV $$")
        failing(caught "echo 'Test failed with exception: Segmentation fault(11)'; exit 1")
        failing(child "bash -c 'sh -c \"kill -ABRT \\$$\"; exit 1'")
        failing(python "python3 -c 'import subprocess; subprocess.run([\"sh\", \"-c\", \"kill -SEGV $$\"], check=True)'")
        failing(unlabelled "exit 1")
        set_tests_properties(slow PROPERTIES TIMEOUT 3)
        set_tests_properties(unlabelled PROPERTIES LABELS programs)""",
        """
@pytest.mark.realtime
def test_foreground(): run("sh", "-c", "echo >>ran/foreground; kill -SEGV $$")
@pytest.mark.realtime
def test_background(cluster): cluster.start("sh", "-c", "echo >>ran/background; kill -SEGV $$").wait()
def test_unmarked(): run("sh", "-c", "echo >>ran/unmarked"); assert_in_time(2, 1)""",
        "run_ctest p; run_pytest p; run_again",
    )
    assert (code, lines[-1]) == (1, "0 passed, 13 failed")
    assert {line.removeprefix("failed: p: ") for line in lines if line.startswith("failed")} == {
        "twice (failed twice)",
        "slow (Timeout)",
        "reported (a sanitizer's report)",
        "undefined (a sanitizer's report)",
        "asserted (a failed assertion)",
        "crashed (SEGFAULT)",
        "caught (a crash)",
        "child (a crash)",
        "python (a crash)",
        "unlabelled",
        "tests/test_p.py::test_foreground (a crash)",
        "tests/test_p.py::test_background (error)",
        "tests/test_p.py::test_unmarked",
    }
    assert {name: count for name, count in starts(tmp_path).items() if count != 1} == {"twice": 2}
    for name in "foreground", "background":
        start = f"message: p: tests/test_p.py::test_{name}: "
        assert any(line.startswith(start) and "sh crashed with code -11" in line for line in lines)


def assert_verdict(result, tmp_path, is_repeated):
    """The project has one test, which logs its starts in ran/test, and fails only in its first run."""
    code, lines = result
    expected = (0, "1 passed, 0 failed", {"test": 2}) if is_repeated else (1, "0 passed, 1 failed", {"test": 1})
    assert (code, lines[-1], starts(tmp_path)) == expected, (tmp_path / "log").read_text()


def in_the_first_run(statements):
    return f"""
@pytest.mark.realtime
def test_it(cluster):
    run("sh", "-c", "echo >>ran/test")
    if Path("ran/test").stat().st_size == 1:
{textwrap.indent(textwrap.dedent(statements), 8 * " ")}
"""


@pytest.mark.parametrize(
    "second_count, ending, is_repeated",
    [
        (2, "assert_in_time(2, 1)", True),
        (1, "assert_in_time(2, 1)", False),
        (1, "assert_each_write_counts(counters.requests(client))", False),
    ],
    ids=["late", "late_and_lost", "lost"],
)
def test_a_lost_write_is_final(report, tmp_path, second_count, ending, is_repeated):
    python = in_the_first_run(f"""
        from harness.counters import Counters, assert_each_write_counts
        with Counters(cluster, None, []) as counters:
            client = cluster.start("printf", "key-0 0 0 a %d\\n", 1, {second_count})
            client.wait()
            counters.clients.append(client)
            {ending}""")
    script = "run_pytest p -n 1; run_again"
    assert_verdict(report(python=python, script=script), tmp_path, is_repeated)
    assert ("writes are lost: {'key-0': 1}" in (tmp_path / "log").read_text()) != is_repeated


@pytest.mark.parametrize(
    "records, verdict",
    [
        # For each client, the start, the end and the count of its writes to one key.
        pytest.param([["0 1 1", "4 5 3"], ["2 3 2"]], None, id="in_turn"),
        pytest.param([["0 3 2"], ["1 2 1"]], None, id="overtaken"),
        pytest.param([["0 1 1", "4 5 3"], []], None, id="a_reply_is_not_recorded"),
        pytest.param([["0 3 1"], ["1 2 1"]], "are lost", id="one_count_twice"),
        pytest.param([["0 1 2", "2 3 1"], []], "are lost", id="a_count_falls"),
        pytest.param([["0 1 3", "4 5 1"], ["0 6 2"]], "are lost", id="a_count_falls_during_a_long_request"),
        pytest.param([["0 1 1", "4 5 4"], []], "executed twice", id="two_counts_are_skipped"),
        pytest.param([["0 1 1", "4 5 3"]], "executed twice", id="a_sole_client_skips_a_count"),
    ],
)
def test_after_a_missed_limit_the_writes_of_all_clients_are_judged_together(cluster, records, verdict):
    counters = Counters(cluster, None, [])
    for writes in records:
        lines = "".join("key-0 {} {} a {}\n".format(*write.split()) for write in writes)
        counters.clients.append(cluster.start("sh", "-c", 'echo "$0 ready"; exec sleep 600', lines))
        counters.clients[-1].wait_for("ready")
    with pytest.raises(AssertionError if verdict else MissedTimeLimit, match=verdict), counters:
        assert_in_time(2, 1)


@pytest.mark.parametrize("cleanup", ["pass", "assert_in_time(2, 1)"], ids=["alone", "before_a_late_cleanup"])
def test_a_wrong_answer_is_final(report, tmp_path, cleanup):
    python = in_the_first_run(f"try: assert 'web-1' == 'web-2'\nfinally: {cleanup}")
    assert_verdict(report(python=python, script="run_pytest p; run_again"), tmp_path, is_repeated=False)


GO_TESTS = """package p
import ("testing"; "testing/synctest"; "MODULE/internal/registrytest")
func TestLate(t *testing.T) {
    t.Run("inner", func(t *testing.T) { // on a virtual clock
        synctest.Test(t, func(t *testing.T) { registrytest.Until(t, "never", func() bool { return false }) })
    })
}
func TestRace(t *testing.T) {
    count, done := 0, make(chan bool)
    go func() { count++; done <- true }()
    count++
    <-done
}
func TestWrong(t *testing.T) { t.Error("a wrong owner") }
func TestSilent(t *testing.T) { t.Fail() }
func TestPanic(t *testing.T) { go panic("broken"); select {} }
"""


@pytest.mark.extended
@pytest.mark.unsanitized  # once is enough
@pytest.mark.parametrize("tests", ["Late", "Race", "Late|Race", "Late|Wrong", "Late|Silent", "Late|Panic"])
def test_go_tests_run_again_only_after_timeouts(report, tmp_path, tests):
    need("go")
    (tmp_path / "go.mod").write_text(f"module {MODULE_PATH}/p\ngo 1.27.0\n")
    (tmp_path / "go.work").write_text(f"go 1.27.0\nuse .\nuse {MODULE}\n")
    (tmp_path / "p_test.go").write_text(GO_TESTS.replace("MODULE", MODULE_PATH))
    python = in_the_first_run(f"""
        from harness.go import go_test
        go_test("-race", "-vet=off", "-run={tests}", ".", cwd=".", env=dict(GOWORK=None))""")
    result = report(python=python, script="run_pytest p; run_again")
    assert_verdict(result, tmp_path, is_repeated=tests == "Late")
    assert ("failed: p: tests/test_p.py::test_it (a data race)" in result[1]) == ("Race" in tests)


C_TESTS = """
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "tests/support/time_limit.h"
static void late(void **state) { assert_in_time(2 < 1); }
static void wrong(void **state) { assert_string_equal("web-1", "web-2"); }
int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(late), cmocka_unit_test(SECOND)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
"""


@pytest.mark.parametrize("second", ["late", "wrong"])
def test_c_tests_run_again_only_if_all_failures_are_late(report, tmp_path, second):
    run("gcc", "-x", "c", "-", f"-I{TOP}", f"-DSECOND={second}", "-lcmocka", "-o", tmp_path / "program", input=C_TESTS)
    result = report("""
        add_test(NAME it COMMAND sh -c "cd ../..; echo >>ran/test; test $(wc -l <ran/test) = 2 || ./program")
        set_tests_properties(it PROPERTIES LABELS realtime)""")
    assert_verdict(result, tmp_path, is_repeated=second == "late")


FAILS_AT_FIRST = """
@pytest.mark.realtime
def test_late():
    if not Path("ran/late").exists():
        Path("ran/late").touch()
        assert_in_time(2, 1)
"""


@pytest.mark.parametrize(
    "rest, failure",
    [
        ("    pytest.skip()", "failed: p: tests/test_p.py::test_late (failed, then skipped)"),
        ("def test_next(): raise KeyboardInterrupt", "failed: p: python3, exit code 2"),
    ],
    ids=["skipped", "interrupted"],
)
def test_a_second_run_hides_nothing(report, rest, failure):
    code, lines = report(python=FAILS_AT_FIRST + rest, script="run_pytest p; run_again")
    assert code == 1 and failure in lines


def test_many_failures_get_no_second_run(report, tmp_path):
    code, lines = report("""
        foreach(i RANGE 1 11)
            add_test(NAME many.${i} COMMAND sh -c "echo >>../../ran/many; ${late}; exit 1")
            set_tests_properties(many.${i} PROPERTIES LABELS realtime)
        endforeach()""")
    assert (code, lines[-1], starts(tmp_path)) == (1, "0 passed, 11 failed", {"many": 11})


def test_a_sanitizer_report_that_the_test_ignores_is_a_failure(report, tmp_path):
    code, lines = report(r"""add_test(NAME asking COMMAND
                             sh -c "echo '==7==ERROR: AddressSanitizer: SEGV' >\${ASAN_OPTIONS#log_path=}.7")""")
    assert (code, lines[-2:]) == (1, ["failed: p: a sanitizer's report, which is above", "1 passed, 1 failed"])
    assert "AddressSanitizer: SEGV" in (tmp_path / "log").read_text()


@pytest.mark.parametrize(
    "rest, failed", [("", 0), ("==7==ERROR: LeakSanitizer: detected memory leaks\n", 1)], ids=["alone", "leak"]
)
def test_a_kill_during_the_leak_check_is_no_failure_and_hides_none(report, tmp_path, rest, failed):
    (tmp_path / "reports").mkdir()
    (tmp_path / "reports/report.7").write_text("==8==Unable to get registers from thread 7.\n" + rest)
    _, lines = report(script=f"count_reports p {tmp_path}/reports")
    assert lines[-1] == f"0 passed, {failed} failed"


def test_the_ten_slowest_tests_are_named(report):
    _, lines = report(script="times=('9.5 a: second' '1e-05 a: last' '123 a: first' '122 a: first' '2 a: '{1..12})")
    slowest = [line for line in lines if re.match(r" *[\d.]+ s  ", line)]
    assert len(slowest) == 10 and slowest[:2] == ["  123.0 s  a: first", "    9.5 s  a: second"]


def test_the_times_of_each_file_are_added_up(report):
    _, lines = report(script="times=('4 a: x.py::one' '5 a: y.py::one[a b]' '3 b: x.py::A::two' '9 a: unit')")
    assert lines[lines.index("the slowest files, in all builds:") + 1 : -1] == ["    7.0 s  x.py", "    5.0 s  y.py"]


def test_each_step_has_its_wall_and_cpu_time(report):
    code, lines = report(script="count_step idle sleep 2; count_step busy sh -c 'ulimit -t 2; while :; do :; done'")
    times = {name: (int(wall), int(cpu)) for wall, cpu, name in map(str.split, lines[1:3])}
    assert times["idle"][0] >= 2 and times["idle"][1] == 0 and times["busy"][1] in (1, 2)
    assert (code, lines[3:]) == (1, ["failed: busy", "1 passed, 1 failed"])
