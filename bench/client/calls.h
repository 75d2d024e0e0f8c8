/* SPDX-License-Identifier: MIT
 *
 * calls.h - measures one kind of lookup through the public API of libregfast.
 */
#pragma once

#include "bench/fixture/targets.h"
#include "core/metrics/histogram.h"

enum rf_bench_call {
    RF_BENCH_CALL_MATCH,
    RF_BENCH_CALL_SUBMIT_MATCH,
    RF_BENCH_CALL_MATCH_MANY,
    RF_BENCH_CALL_LOCAL_MATCH,
};

struct rf_bench_calls_config {
    enum rf_bench_call call;
    uint32_t threads; /* they share one client; above 1 only for RF_BENCH_CALL_MATCH */
    uint32_t depth;   /* keys in flight on each thread: submitted calls, or the keys of a batch */
    uint64_t warmup_ns, duration_ns;
};

/* Of the lookups that ended after the warmup and within the duration. The latencies also have the
 * calls that were under way at its end. */
struct rf_bench_calls_result {
    struct rf_histogram latencies; /* of whole calls; local lookups are sampled */
    uint64_t duration_ns;          /* less than configured after an interruption (interrupt.h) */
    uint64_t lookups;
    uint64_t checked; /* answers that agree with the oracle */
    uint64_t skipped; /* answers that differ from it, and are from another version of the group */
};

/*
 * Opens a client for the target, whose workload must have the binary protocol and one key in each
 * request, and looks up its keys. The first failed call or wrong answer ends the measurement.
 * Errors: those of libregfast; RF_EMALFORMED a wrong answer; -EAGAIN a thread could not be started;
 * -EIO no call ended within the whole duration.
 */
[[nodiscard]] int rf_bench_calls_run(const struct rf_bench_target *target,
                                     const struct rf_bench_calls_config *config,
                                     struct rf_bench_calls_result *ret_result,
                                     struct rf_error *err);
