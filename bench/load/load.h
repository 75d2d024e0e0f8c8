/* SPDX-License-Identifier: MIT
 *
 * load.h - the load generator: sends a workload to a server and measures the replies.
 *
 * Closed loop: every connection always has `depth` requests in flight.
 * Open loop: requests are due at a fixed rate (schedule.h). Those beyond `depth` are queued, and
 * latency counts from the due time.
 *
 * The clock is read twice per round: once for all replies received, and once for all requests sent.
 */
#pragma once

#include "bench/load/channel.h"
#include "bench/load/config.h"

/*
 * Runs the load in its own threads and waits for them. Fills `*ret_result`, except for its name and
 * engine; release it with rf_bench_result_fini. `*ret_first_error` gets the first of
 * the errors counted in the result. An interruption (interrupt.h) shortens the result's duration,
 * to 0 if it comes during the warm-up.
 *
 * Fails without a result if the server is unreachable, a CPU does not exist, or memory runs out.
 */
[[nodiscard]] int rf_bench_load_run(const struct rf_bench_load_config *config,
                                    struct bench_result *ret_result,
                                    struct rf_error *ret_first_error, struct rf_error *err);

void rf_bench_result_fini(struct bench_result *result);

/* The CPU time of all threads of a process, including the kernel's. 0: unknown, or `pid` is 0. */
uint64_t rf_bench_cpu_ns(pid_t pid);
