/* SPDX-License-Identifier: MIT
 *
 * replies.h - parses the replies of every protocol except gRPC, and compares them with the oracle.
 * It does no I/O.
 *
 * A correct reply is recognized by a byte comparison of about ten instructions. Only a mismatch is
 * parsed and classified: another group version, an error, a wrong answer, or malformed data.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "bench/load/oracle.h"
#include "bench/load/workload.h"
#include "core/base/error.h"

/* Running totals of the replies. */
struct rf_bench_totals {
    uint64_t answered;           /* replies of any kind */
    uint64_t checked;            /* keys whose answer was compared with the oracle */
    uint64_t skipped;            /* keys answered from another version of the group */
    uint64_t refused;            /* error replies, and misses of Redis and memcached */
    uint64_t wrong;              /* replies with a wrong request id, answer or count */
    uint64_t newest_version;     /* among the skipped replies; 0: none */
    struct rf_error first_error; /* describes the first refused or wrong reply */
    /* Replies that differ from the oracle, and have no version to compare with it. They are wrong
     * unless the group has changed. */
    uint64_t doubtful;
    struct rf_error first_doubt; /* describes the first of them */
};

/* Increments `counter`, a field of `totals`. Only the first error's message is kept. */
void rf_bench_totals_note(struct rf_bench_totals *totals, uint64_t *counter, uint32_t position,
                          const char *what, const void *text, size_t text_size);

/* Counts an HTTP body or a gRPC message as checked or as doubtful. */
void rf_bench_totals_check(struct rf_bench_totals *totals, const struct rf_bench_oracle *oracle,
                           uint32_t position, struct rf_slice answer);

/* Counts the last `count` doubtful replies as skipped instead, because the group has changed. */
void rf_bench_totals_excuse(struct rf_bench_totals *totals, const struct rf_bench_oracle *oracle,
                            uint64_t count);

/*
 * Parses the complete replies at the start of `data`, at most `in_flight`, for the requests from
 * *position, which is advanced. Without an oracle, only request ids are compared.
 *
 * Returns the number of bytes consumed; the rest is a partial reply.
 * Errors: RF_EMALFORMED for a malformed or unsolicited reply; the connection is then unusable.
 */
[[nodiscard]] ptrdiff_t rf_bench_replies_read(const struct rf_bench_workload *workload,
                                              const struct rf_bench_oracle *oracle,
                                              uint32_t *position, uint64_t in_flight,
                                              const uint8_t *data, size_t size,
                                              struct rf_bench_totals *totals, struct rf_error *err);
