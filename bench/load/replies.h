/* SPDX-License-Identifier: MIT
 *
 * replies.h - reads what a server answers, in each protocol except gRPC, and compares it with the
 * oracle. Pure: bytes in, counts out.
 *
 * A right answer is found by comparing its bytes: some ten instructions. Only what differs is
 * looked at more closely: another version of the group, an error, a wrong answer, or bytes that
 * are no reply at all.
 */
#ifndef RF_BENCH_LOAD_REPLIES_H
#define RF_BENCH_LOAD_REPLIES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "bench/load/oracle.h"
#include "bench/load/workload.h"
#include "core/base/error.h"

/* What came so far. */
struct rf_bench_tally {
    uint64_t answered; /* replies of any kind */
    uint64_t checked;  /* keys whose answer was compared with the oracle */
    uint64_t skipped;  /* keys whose answer is of another version of the group */
    uint64_t refused;  /* error replies, and redis' and memcached's misses */
    uint64_t wrong;    /* replies with another request id, another answer, another number of them */
    uint64_t newest_version;     /* of the replies that were skipped; 0: none */
    struct rf_error first_error; /* text of the first refused or wrong one */
};

/* Counts an error in `counter`, which is one of the tally's. The first error keeps its text. */
void rf_bench_tally_note(struct rf_bench_tally *tally, uint64_t *counter, uint32_t position,
                         const char *what, const void *text, size_t text_size);

/*
 * Reads the whole replies at the front of `data`, which answer the requests from *position on, at
 * most `in_flight` of them. `oracle` NULL: nothing is compared but request ids.
 *
 * Returns how many bytes these were; the rest is the beginning of a reply. *position has moved.
 * Errors: RF_EMALFORMED these bytes are no reply, or one to a request that was not made; the
 *         connection is of no use any more.
 */
RF_NODISCARD ptrdiff_t rf_bench_replies_read(const struct rf_bench_workload *workload,
                                             const struct rf_bench_oracle *oracle,
                                             uint32_t *position, uint64_t in_flight,
                                             const uint8_t *data, size_t size,
                                             struct rf_bench_tally *tally, struct rf_error *err);

#endif
