/* SPDX-License-Identifier: MIT
 *
 * grpc.h - the client's side of one gRPC connection: unary calls of /R/Match, by libnghttp2.
 * Pure: bytes in, bytes and counts out.
 *
 * The other protocols need no such state: their requests are slices of the workload, and their
 * replies come in order. Here the workload and the oracle hold only the messages.
 */
#ifndef RF_BENCH_LOAD_GRPC_H
#define RF_BENCH_LOAD_GRPC_H

#include <stddef.h>
#include <stdint.h>

#include "bench/load/replies.h"
#include "core/base/error.h"

struct rf_bench_grpc;

/*
 * Makes a connection that has at most `depth` calls under way. Returns NULL: out of memory.
 * Ownership: `workload` is borrowed. Ended by rf_bench_grpc_free, which allows NULL.
 */
struct rf_bench_grpc *rf_bench_grpc_new(const struct rf_bench_workload *workload, uint32_t depth);
void rf_bench_grpc_free(struct rf_bench_grpc *grpc);

/*
 * Begins the calls of `count` requests from `position` on. Returns the size of all that is to be
 * sent now. Call it after each read, also with a `count` of 0: HTTP/2 has bytes of its own to send.
 * Lifetime: *ret_data is valid until the next call of this function.
 * Errors:   -EIO a reply was malformed, or out of memory: the connection is of no use any more.
 */
RF_NODISCARD ptrdiff_t rf_bench_grpc_write(struct rf_bench_grpc *grpc, uint32_t position,
                                           uint32_t count, const uint8_t **ret_data,
                                           struct rf_error *err);

/*
 * Reads all of `data` and returns `size`. Counts the calls that end, in any order. A call is right
 * if it has the message of the oracle, and status 0. `oracle` NULL: any message is right.
 * Errors: RF_EMALFORMED these bytes are no HTTP/2, or the server ends the connection.
 */
RF_NODISCARD ptrdiff_t rf_bench_grpc_read(struct rf_bench_grpc *grpc,
                                          const struct rf_bench_oracle *oracle, const uint8_t *data,
                                          size_t size, struct rf_bench_tally *tally,
                                          struct rf_error *err);

#endif
