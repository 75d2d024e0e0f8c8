/* SPDX-License-Identifier: MIT
 *
 * oracle.h - the expected reply to each request of a workload, computed from a ring that the
 * benchmark builds itself.
 *
 * An oracle is immutable, and describes one version of the group. If the workload has several
 * groups, all must have the members of the first.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "bench/load/workload.h"
#include "client/c/regfast.h"
#include "core/base/error.h"
#include "core/ring/ring.h"

/* The body of an HTTP answer. Ids and addresses of the benchmark's own members need no escapes. */
#define RF_BENCH_JSON_ANSWER "{\"id\":\"%s\",\"addr\":\"%s\"}\n"

/* three names, and their framing */
constexpr int RF_BENCH_ANSWER_SIZE_MAX = 3 * RF_NAME_SIZE_MAX + 64;

/*
 * The expected bytes when a given member is the owner: the reply to MATCH with request id 0, an
 * entry of MATCH_MANY, a gRPC message, or an HTTP body.
 */
struct rf_bench_answer {
    const uint8_t *bytes;
    uint32_t size;
};

struct rf_bench_oracle {
    uint64_t version;                /* of the group; 0 if replies carry no version */
    bool ignores_version;            /* each of several groups has its own */
    const uint16_t *slots;           /* indexed by draw */
    struct rf_bench_answer *answers; /* indexed by slot */
    uint32_t answers_count;
    /* What each member that may get a spread key would answer, in a private order. For the binary
     * protocol, these are only the bytes after the version. */
    struct rf_bench_answer *spread_answers;
    uint32_t spread_answers_count;
    uint64_t versions_sum; /* of all groups, if there are several; private */
    uint32_t keys_per_request;
    uint32_t id_mask; /* UINT32_MAX, or 0 if replies do not echo the request id */
    void *memory;     /* backs the pointers above; private */
};

/* The expected answer to the single-key request at `position`. */
static inline const struct rf_bench_answer *
rf_bench_oracle_answer(const struct rf_bench_oracle *oracle, uint32_t position)
{
    return &oracle->answers[oracle->slots[position]];
}

/* Whether the oracle applies to a reply with this group version. */
static inline bool rf_bench_oracle_covers(const struct rf_bench_oracle *oracle, uint64_t version)
{
    return version == oracle->version || oracle->ignores_version;
}

/* Whether `owner` is the expected answer at `position`. The workload's requests must be MATCH. */
bool rf_bench_oracle_has_owner(const struct rf_bench_oracle *oracle, uint32_t position,
                               const struct regfast_owner *owner);

/* Whether `answer` is one of `spread_answers`. Which member gets a hot key depends on the load that
 * the registry's worker has seen, so the benchmark cannot tell. */
bool rf_bench_oracle_allows_spread(const struct rf_bench_oracle *oracle, struct rf_slice answer);

/* A possible owner. The strings are borrowed. */
struct rf_bench_member {
    const char *id;
    const char *addr;
    uint32_t replicas;
    const char *hash_key;               /* NULL: the id */
    const char *disabled_points, *pins; /* as in struct regfast_member */
    const char *zone;                   /* at most 255 bytes; NULL: none */
};

/*
 * Builds the oracle for `members`, which are all in the ring. For RF_BENCH_CEILING the first member
 * owns all keys.
 * Ownership: nothing is borrowed. Free with rf_bench_oracle_free.
 * Errors: those of rf_ring_build; -ENOMEM.
 */
[[nodiscard]] int rf_bench_oracle_build(const struct rf_bench_workload *workload,
                                        struct rf_placement_spec spec, uint64_t version,
                                        const struct rf_bench_member *members, size_t members_count,
                                        struct rf_bench_oracle **ret_oracle, struct rf_error *err);

/*
 * Builds the oracle from the registry's member list and placement for the workload's group.
 * Errors: those of regfast_members; RF_ENOTFOUND the group's ring is empty.
 */
[[nodiscard]] int rf_bench_oracle_fetch(const struct rf_bench_workload *workload,
                                        struct regfast_client *client,
                                        struct rf_bench_oracle **ret_oracle, struct rf_error *err);

/* Asks the registry whether the workload's groups are unchanged since `oracle` was fetched. Also
 * returns false if the registry does not answer. */
bool rf_bench_oracle_is_current(const struct rf_bench_workload *workload,
                                struct regfast_client *client,
                                const struct rf_bench_oracle *oracle);

/* Accepts NULL. */
void rf_bench_oracle_free(struct rf_bench_oracle *oracle);

/* ---- the ceiling ---- */

/* The owner in all replies of the ceiling: 27 bytes of id and addr, for a reply of 48. */
extern const struct rf_bench_member rf_bench_ceiling_member;

constexpr int RF_BENCH_CEILING_VERSION = 1;

/*
 * Encodes the ceiling's fixed reply for this number of keys, with request id 0. Returns its size,
 * or 0 if it does not fit.
 */
size_t rf_bench_ceiling_reply(uint8_t *out, size_t out_size, uint32_t keys_per_request);
