/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client/c/member/lifecycle/runner.h"
#include "core/base/clock.h"

constexpr int LIMIT_MS = 10;

/* A handover that makes progress until a time. */
struct handover {
    struct rf_runner *runner;
    uint64_t end_ns;
};

static void report(void *context, struct rf_lifecycle *life)
{
    const struct handover *handover = context;
    life->transfers.has_keys = life->transfers.is_trying = rf_clock_ns() < handover->end_ns;
    if (life->phase == RF_PHASE_LEAVING) {
        rf_runner_wake(handover->runner);
    }
}

static int publish(void *, const struct rf_lifecycle *, unsigned, struct rf_error *)
{
    return 0;
}

/* Returns the outcome. */
static int leave(uint64_t end_ns)
{
    const struct regfast_exclusive_options exclusive = {};
    const struct regfast_register_options options = {.exclusive = &exclusive,
                                                     .handover_timeout_ms = LIMIT_MS};
    struct handover handover = {rf_runner_new(&options), end_ns};
    const struct rf_runner_transport transport = {&handover, report, publish};
    assert_int_equal(rf_runner_start(handover.runner, transport, nullptr), 0);
    assert_int_equal(rf_runner_leave(handover.runner, 0), 0);
    rf_runner_close(handover.runner);
    const int outcome = rf_runner_lock(handover.runner)->outcome;
    rf_runner_unlock(handover.runner);
    rf_runner_free(handover.runner);
    return outcome;
}

static void leaving_goes_on_while_keys_are_taken(void **)
{
    assert_int_equal(leave(rf_clock_ns() + 10 * LIMIT_MS * RF_MS), RF_LEFT_CLEAN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(leaving_goes_on_while_keys_are_taken),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
