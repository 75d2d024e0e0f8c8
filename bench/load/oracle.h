/* SPDX-License-Identifier: MIT
 *
 * oracle.h - which answer is right: for each request of a workload the bytes of its reply, made
 * from the ring of the group's members that this process has built itself.
 *
 * A oracle is of one version of the group and never changes; a group that changes gets a new one.
 */
#ifndef RF_BENCH_LOAD_ORACLE_H
#define RF_BENCH_LOAD_ORACLE_H

#include <stddef.h>
#include <stdint.h>

#include "bench/load/workload.h"
#include "client/regfast.h"
#include "core/base/error.h"
#include "core/ring/ring.h"

enum { RF_BENCH_REPLY_SIZE_MIN = 8 }; /* of a right one: what the comparison below loads at once */

/* The body of an HTTP answer. Ids and addresses of the benchmark's own members need no escapes. */
#define RF_BENCH_JSON_ANSWER "{\"id\":\"%s\",\"addr\":\"%s\"}\n"

/* The right reply to a request of one key that the member in a slot has, request id 0. Of many
 * keys: the bytes of its entry. Of gRPC: the message. Of HTTP: the body. */
struct rf_bench_answer {
    const uint8_t *bytes;
    uint32_t size;
};

struct rf_bench_oracle {
    uint64_t version;                /* of the group; 0: replies have none */
    const uint16_t *slots;           /* by draw */
    struct rf_bench_answer *answers; /* by slot */
    uint32_t answers_count;
    uint32_t keys_per_request;
    uint32_t id_mask; /* UINT32_MAX, or 0 where replies do not repeat the request's id */
    void *memory;     /* what the pointers above point into; private */
};

/* The answer to the request at `position`, which has one key. */
static inline const struct rf_bench_answer *
rf_bench_oracle_answer(const struct rf_bench_oracle *oracle, uint32_t position)
{
    return &oracle->answers[oracle->slots[position]];
}

/* Who might answer. Not a copy: the ids and addrs are the caller's. */
struct rf_bench_member {
    const char *id;
    const char *addr;
    uint32_t replicas;
    const char *hash_key; /* NULL: the id */
};

/*
 * Makes the oracle of `members`, all of which are in the ring. For RF_BENCH_CEILING the first
 * member has all keys: its replies do not depend on the request.
 * Ownership: nothing is borrowed; ended by rf_bench_oracle_free.
 * Errors:    of rf_ring_build; -ENOMEM.
 */
RF_NODISCARD int rf_bench_oracle_build(const struct rf_bench_workload *workload,
                                       struct rf_placement_spec spec, uint64_t version,
                                       const struct rf_bench_member *members, size_t members_count,
                                       struct rf_bench_oracle **ret_oracle, struct rf_error *err);

/* Asks the registry for the workload's group and its placement. Errors: those of regfast_members;
 * RF_ENOTFOUND the group has nobody in its ring. */
RF_NODISCARD int rf_bench_oracle_fetch(const struct rf_bench_workload *workload,
                                       struct regfast_client *client,
                                       struct rf_bench_oracle **ret_oracle, struct rf_error *err);

/* NULL is allowed. */
void rf_bench_oracle_free(struct rf_bench_oracle *oracle);

/* ---- the ceiling ---- */

/* Who gives all answers of the ceiling: 27 bytes of id and addr, a reply of 48. */
extern const struct rf_bench_member rf_bench_ceiling_member;

enum { RF_BENCH_CEILING_VERSION = 1 };

/* The reply that the ceiling gives to every request of so many keys, with request id 0. Returns its
 * size, or 0 if it does not fit. */
size_t rf_bench_ceiling_reply(uint8_t *out, size_t out_size, uint32_t keys_per_request);

#endif
