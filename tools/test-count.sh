# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# test-count.sh - sourced by tools/test, after common.sh: runs ctest and pytest for several
# builds, and adds up the results.
#
# ctest's own summary counts a skipped test as passed, and its JUnit file does not distinguish a crash from a
# failure. So Test.xml is read, in which a test's output is escaped and cannot pass for a result.

top=$(realpath "${BASH_SOURCE[0]%/*}/..")
passed=0
failed=0
skipped=0
failures=() # this and the next three: "PRESET: NAME"
skips=()
late=()       # they missed a time limit, and get a second run
second_try=() # they passed in it
resumed=()    # steps that have passed in an earlier run
messages=()   # "PRESET: NAME: MESSAGE", for readers who get only the end of a long log
times=()      # "SECONDS PRESET: NAME"

step_times=build/step-times # "WALL USER SYSTEM NAME" for each step, also from jobs in the background
export RF_ALL_TESTS=1 # Otherwise ctest and pytest would default to their quick tests.
pytest_path=tests
declare -A engine_of=() # by preset; the default is auto
skips_fail= # yes: a skip is a failure, unless tests/expected_skips has it
late_max=10 # more failures than this cannot be blamed on timing

# Old thread and address sanitizer runtimes cannot place their shadow under a kernel with much
# address randomisation; some containers do not allow disabling it, and then run with it.
fixed_addresses=()
if setarch -R true 2>/dev/null; then
    fixed_addresses=(setarch -R)
fi

count_pass()
{
    passed=$((passed + 1))
}

# count_failure NAME
count_failure()
{
    failed=$((failed + 1))
    failures+=("$1")
}

# timed NAME COMMAND...: records its times. The CPU time is that of all children of this shell that end meanwhile.
timed()
{
    local TIMEFORMAT="%0R %0U %0S $1"
    { time "${@:2}" 2>&3 3>&-; } 3>&2 2>>"$step_times"
}

# count_command NAME COMMAND...: counts it as one test. Returns whether it succeeded.
count_command()
{
    if "${@:2}"; then
        count_pass
    else
        count_failure "$1"
        return 1
    fi
}

# count_step NAME COMMAND...: a step that is not a test, such as a build. Returns whether it succeeded.
count_step()
{
    count_command "$1" timed "$@"
}

# run_counted PRESET STEP RESULTS COMMAND...: runs a test runner that writes the XML file RESULTS (a pattern).
run_counted()
{
    local preset=$1 results counted_before=$((failed + ${#late[@]})) code reports report
    say "$preset: $2"
    compgen -G "$3" | xargs -r rm
    reports=$(mktemp -d)
    report=log_path=$reports/report # to which each process adds its id
    ( # which has no other children
        export ASAN_OPTIONS=$report UBSAN_OPTIONS=$report TSAN_OPTIONS=$report
        timed "$preset: $2" "${fixed_addresses[@]}" "${@:4}" </dev/null
    )
    code=$?
    count_reports "$preset" "$reports"
    rm -rf "$reports"
    if results=$(compgen -G "$3"); then
        count_results "$preset" "$results"
    fi
    # A failed test explains one exit code only. Any other means that the run was aborted.
    local -A failed_code=([ctest]=8 [python3]=1)
    if ((code != 0 && (code != ${failed_code[$4]} || failed + ${#late[@]} == counted_before))); then
        count_failure "$preset: $4, exit code $code"
    fi
}

# run_ctest PRESET OPTION...: runs and counts the test programs of build/PRESET that the options select.
run_ctest()
{
    # With ctest's own limit the end of a long output is lost.
    run_counted "$1" "ctest ${*:2}" "build/$1/Testing/[0-9]*/Test.xml" ctest --test-dir "build/$1" -T Test \
        --no-tests=error --output-on-failure --test-output-size-failed 100000000 --no-compress-output "${@:2}"
}

# run_pytest PRESET OPTION...: the same for the system tests.
run_pytest()
{
    run_counted "$1" "pytest ${*:2}" "build/$1/pytest.xml" python3 -B -m pytest "$pytest_path" --build-dir="build/$1" \
        --engine="${engine_of[$1]:-auto}" --junit-xml="build/$1/pytest.xml" "${@:2}"
}

# count_reports PRESET DIRECTORY: a sanitizer report is a failure even if the test passed. A test may
# miss it, for example in a program that it polls until the answer is right, or kills at the end.
# If a test kills a program during its leak check, LeakSanitizer logs that it has lost a thread. That is no finding.
count_reports()
{
    local report
    for report in "$2"/*; do
        if grep -qsvxE '==[0-9]+==Unable to get registers from thread [0-9]+\.' "$report"; then
            cat "$report"
            count_failure "$1: a sanitizer's report, which is above"
        fi
    done
}

# count_results PRESET XML_FILE
count_results()
{
    local outcome seconds name why
    while IFS=$'\t' read -r outcome seconds name why; do
        name="$1: $name"
        times+=("$seconds $name")
        case $outcome in
        passed) count_pass ;;
        failed) count_failure "$name${why:+ ($why)}" ;;
        message) messages+=("$name: $why") ;;
        late) late+=("$name") ;;
        skipped)
            if [[ -n $skips_fail ]] && ! grep -qxEf "$top/tests/expected_skips" <<<"$name"; then
                count_failure "$name (skipped: $why)"
            else
                skipped=$((skipped + 1))
                skips+=("$name${why:+ ($why)}")
            fi
            ;;
        esac
    done < <("$top/tools/test-results" "$2")
    wait $! || count_failure "$1: the results in $2"
}

# run_again: gives each late test its second run, alone. That run decides.
run_again()
{
    local tests=("${late[@]}") test name passed_before failed_before
    late=()
    if ((${#tests[@]} + ${#second_try[@]} > late_max)); then
        say "${#tests[@]} tests missed a time limit: too many for a second run"
        for test in "${tests[@]}"; do
            count_failure "$test"
        done
        return
    fi
    for test in "${tests[@]}"; do
        say "$test missed a time limit; it runs once more, alone"
        name=${test#*: }
        passed_before=$passed failed_before=$((failed + ${#late[@]}))
        if [[ $name == *::* ]]; then
            pytest_path=$name run_pytest "${test%%: *}"
        else
            run_ctest "${test%%: *}" --tests-regex "^${name//./\\.}\$"
        fi
        if ((passed > passed_before)); then
            second_try+=("$test")
        elif ((failed + ${#late[@]} == failed_before)); then
            count_failure "$test (failed, then skipped)"
        fi
    done
    for test in "${late[@]}"; do
        count_failure "$test (failed twice)"
    done
    late=()
}

# ---- resuming a run ----

progress=        # a file with the line "COMMIT<tab>STEP<tab>PASSED SKIPPED" for each step that has passed
progress_commit= # the commit that was checked out when the part began to build

# Prints nothing outside of git, or if any file differs from the commit.
clean_commit()
{
    local changes
    changes=$(git status --porcelain 2>/dev/null) && [[ -z $changes ]] && git rev-parse HEAD
}

# resumable COMMAND...: runs a step that counts its tests, unless it has passed on this commit. In that case
# the tests of that run are counted. Returns whether the step has passed.
resumable()
{
    local key=$progress_commit$'\t'$*$'\t' counts
    local passed_before=$passed failed_before=$failed skipped_before=$skipped
    if [[ -n $progress_commit ]] && read -ra counts < <(grep -sF "$key" "$progress" | cut -f 3); then
        passed=$((passed + counts[0]))
        skipped=$((skipped + counts[1]))
        resumed+=("$*")
        say "passed in an earlier run: $*"
        return 0
    fi
    "$@"
    run_again
    ((failed == failed_before)) || return 1
    if [[ -n $progress_commit && $(clean_commit) == "$progress_commit" ]]; then
        echo "$key$((passed - passed_before)) $((skipped - skipped_before))" >>"$progress"
    fi
}

# run_parts NAME...: calls each function part_NAME. Their progress is kept until all of them have passed.
run_parts()
{
    local part
    # pytest handles SIGINT, so bash would otherwise go on with the next step.
    trap 'exit 130' INT
    mkdir -p build/progress
    for part; do
        say "part $part"
        progress=build/progress/$part
        progress_commit=$(clean_commit)
        [[ -n $progress_commit ]] || say "this part cannot be resumed, because the files are not those of a commit"
        "part_$part"
    done
    if ((failed == 0)); then
        rm -f "${@/#/build/progress/}"
    fi
}

# Lists the steps and the slowest, failed, skipped and retried tests, and prints the totals. Returns 0 if at
# least one test ran and none failed.
report()
{
    local name
    if [[ -s $step_times ]]; then
        echo " wall s   CPU s  step"
        awk '/^[0-9]/ { printf "%7d %7d  ", $1, $2 + $3; sub(/^[0-9 ]+/, ""); print }' "$step_times"
    fi
    if ((${#times[@]} > 0)); then
        echo "the slowest tests:"
        printf '%s\n' "${times[@]}" | sort -rg |
            awk '!seen[$2 $3]++ { printf "%7.1f s  %s %s\n", $1, $2, $3 }' | head -n 10
        printf '%s\n' "${times[@]}" |
            awk 'sub(/::.*/, "") { sum[$3] += $1 } END { for (file in sum) print sum[file], file }' | sort -rg |
            awk 'NR == 1 { print "the slowest files, in all builds:" } NR <= 10 { printf "%7.1f s  %s\n", $1, $2 }'
    fi
    for name in "${messages[@]}"; do
        echo "message: $name"
    done
    for name in "${resumed[@]}"; do
        echo "passed in an earlier run: $name"
    done
    for name in "${skips[@]}"; do
        echo "skipped: $name"
    done
    for name in "${second_try[@]}"; do
        echo "passed at the second try: $name"
    done
    for name in "${failures[@]}"; do
        echo "failed: $name"
    done
    if ((skipped > 0)); then
        echo "$passed passed, $failed failed, $skipped skipped"
    else
        echo "$passed passed, $failed failed"
    fi
    ((failed == 0 && passed > 0))
}
