/* SPDX-License-Identifier: MIT
 *
 * load.h - the load generator: sends a workload to a server and measures the replies.
 *
 * Closed loop: every connection has `depth` requests in flight, always. Open loop: requests are due
 * at a fixed rate (schedule.h), at most `depth` are in flight on a connection, the others wait, and
 * latencies are from when they were due.
 *
 * Replies that a round of the generator received were answered when the round began; what it sends
 * was sent when its sends began. So a batch costs two looks at the clock.
 */
#ifndef RF_BENCH_LOAD_LOAD_H
#define RF_BENCH_LOAD_LOAD_H

#include "bench/load/config.h"

/*
 * Runs it, in threads of its own, and waits. `*ret_result` gets what is measured and how; its name
 * and engine are the caller's to set. ret_result->latencies is to be freed.
 *
 * `*ret_first_error` (may be NULL) has the text of the first error of those that were counted.
 * Errors: no server, no such CPU, out of memory: nothing was measured.
 */
RF_NODISCARD int rf_bench_load_run(const struct rf_bench_load_config *config,
                                   struct bench_result *ret_result,
                                   struct rf_error *ret_first_error, struct rf_error *err);

/* Frees what it owns. */
void rf_bench_result_fini(struct bench_result *result);

/* The first address of "HOST:PORT". Errors: those of rf_host_port_resolve, the text is none. */
RF_NODISCARD int rf_bench_resolve(const char *server, struct rf_address *ret_address,
                                  struct rf_error *err);

/* Connects to "HOST:PORT" with TCP_NODELAY. Returns the descriptor. Errors: those of connect. */
RF_NODISCARD int rf_bench_connect(const char *server, struct rf_error *err);

/* Connects, and sends the preface if the server is a registry that is asked in binary. */
RF_NODISCARD int rf_bench_connect_and_greet(const char *server, enum rf_bench_protocol protocol,
                                            struct rf_error *err);

#endif
