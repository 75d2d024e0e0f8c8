/* SPDX-License-Identifier: MIT
 *
 * grpc.h - the client side of one gRPC connection: unary calls of /R/Match through libnghttp2, or
 * of Match in regfast.proto for a zone or spreading. It does no I/O.
 *
 * The other protocols need no such state: their requests are slices of the workload, and their
 * replies arrive in order. For gRPC, the workload and the oracle hold only the messages.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "bench/load/replies.h"
#include "core/base/error.h"

struct rf_bench_grpc;

/*
 * Creates a connection with at most `depth` concurrent calls. Returns NULL if out of memory.
 * Ownership: `workload` is borrowed. Free with rf_bench_grpc_free, which accepts NULL.
 */
struct rf_bench_grpc *rf_bench_grpc_new(const struct rf_bench_workload *workload, uint32_t depth);
void rf_bench_grpc_free(struct rf_bench_grpc *grpc);

/*
 * Starts calls for `count` requests from `position`. Returns the number of bytes to send. Call it
 * after every read, even with a `count` of 0, to flush HTTP/2 control frames.
 * Lifetime: *ret_data is valid until the next call of this function.
 * Errors: -EIO after a malformed reply or if out of memory; the connection is then unusable.
 */
[[nodiscard]] ptrdiff_t rf_bench_grpc_write(struct rf_bench_grpc *grpc, uint32_t position,
                                            uint32_t count, const uint8_t **ret_data,
                                            struct rf_error *err);

/*
 * Consumes all of `data` and returns `size`. Counts completed calls, in any order. A call is
 * correct if it has status 0 and the oracle's message; without an oracle, any message.
 * Errors: RF_EMALFORMED the data is not HTTP/2, or the server is closing the connection.
 */
[[nodiscard]] ptrdiff_t rf_bench_grpc_read(struct rf_bench_grpc *grpc,
                                           const struct rf_bench_oracle *oracle,
                                           const uint8_t *data, size_t size,
                                           struct rf_bench_totals *totals, struct rf_error *err);
