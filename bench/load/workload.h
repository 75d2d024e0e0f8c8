/* SPDX-License-Identifier: MIT
 *
 * workload.h - the keys, their order and the encoded requests. All are prepared before the run, so
 * that a send is just a slice of `requests`.
 *
 * Request `position` has the keys from draws[position * keys_per_request]. All requests have the
 * same size, since keys are 16 bytes: "key:000000000000" and up. Each connection cycles through the
 * requests from its own starting offset.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client/c/connection/credentials.h"
#include "core/base/error.h"
#include "core/value/member.h"

constexpr int RF_BENCH_KEY_SIZE = 16;
constexpr int RF_BENCH_GROUPS_MAX = 60000;
constexpr int RF_BENCH_KEYS_MAX = 16 * 1000 * 1000; /* distinct keys; needs 0.5 GiB of requests */
constexpr int RF_BENCH_UNIFORM_DRAWS_MIN = 4096;    /* so that connections rarely wrap around */
constexpr int RF_BENCH_ZIPF_DRAWS_MIN = 1 << 16;    /* so that rare keys occur */

/* The server and its protocol. */
enum rf_bench_protocol {
    RF_BENCH_REGISTRY,      /* docs/reference/binary-protocol.md: MATCH or MATCH_MANY */
    RF_BENCH_CEILING,       /* the same requests, with a fixed reply */
    RF_BENCH_REDIS,         /* RESP: GET */
    RF_BENCH_MEMCACHED,     /* meta get: mg KEY v */
    RF_BENCH_REGISTRY_GRPC, /* /R/Match; a request is only the message: see grpc.h */
    RF_BENCH_GRPC_GO,
    RF_BENCH_REGISTRY_HTTP, /* HTTP/1.1: GET /v1/match/GROUP/KEY */
    RF_BENCH_NGINX,
};

/* "registry", "ceiling", "redis" and so on, indexed by protocol. NULL follows the last. */
extern const char *const rf_bench_protocol_names[];

static inline bool rf_bench_is_registry(enum rf_bench_protocol protocol)
{
    return protocol == RF_BENCH_REGISTRY || protocol == RF_BENCH_REGISTRY_GRPC ||
           protocol == RF_BENCH_REGISTRY_HTTP;
}

static inline bool rf_bench_is_grpc(enum rf_bench_protocol protocol)
{
    return protocol == RF_BENCH_REGISTRY_GRPC || protocol == RF_BENCH_GRPC_GO;
}

struct rf_bench_workload_config {
    enum rf_bench_protocol protocol;
    const char *group;         /* 1..RF_NAME_SIZE_MAX bytes; not for redis and memcached */
    uint32_t groups_count;     /* at most keys_count; 0 means 1; see rf_bench_group */
    uint32_t keys_count;       /* distinct keys: 1..RF_BENCH_KEYS_MAX */
    uint32_t keys_per_request; /* 1: MATCH, more: MATCH_MANY; 1 in other protocols */
    double zipf_exponent;      /* above 0: key i is drawn in proportion to 1 / (i + 1)^exponent; 0:
                                  uniform, as repeated random permutations */
    uint64_t seed;
    const char *zone; /* of all lookups: 1..255 bytes, borrowed; NULL: none */
    bool spread;      /* hot keys may go to other members than their owners */
    const struct rf_credentials *credentials; /* borrowed; NULL: plaintext, and no token */
};

/* Whether the lookups have a zone or are spread, which changes their requests and replies. */
static inline bool rf_bench_has_options(const struct rf_bench_workload_config *config)
{
    return config->zone != nullptr || config->spread;
}

/* The value of the header Authorization, or an empty text if there is no token. */
constexpr int RF_BENCH_AUTHORIZATION_SIZE = sizeof("Bearer ") + RF_TOKEN_SIZE_MAX;
const char *rf_bench_authorization(const struct rf_credentials *credentials,
                                   char text[RF_BENCH_AUTHORIZATION_SIZE]);

struct rf_bench_workload {
    struct rf_bench_workload_config config;
    uint32_t requests_count;
    uint32_t request_size; /* in bytes */
    uint8_t *requests;
    uint32_t *draws; /* requests_count * keys_per_request key numbers */
};

/*
 * Ownership: config->group is borrowed. Release with rf_bench_workload_fini.
 * Errors: -EINVAL a count is out of range, or the keys do not fit into a request; -ENOMEM.
 */
[[nodiscard]] int rf_bench_workload_init(struct rf_bench_workload *workload,
                                         const struct rf_bench_workload_config *config,
                                         struct rf_error *err);
void rf_bench_workload_fini(struct rf_bench_workload *workload);

/* The bytes of the requests from `position` on. */
static inline const uint8_t *rf_bench_request(const struct rf_bench_workload *workload,
                                              uint32_t position)
{
    return workload->requests + (size_t)position * workload->request_size;
}

/* Writes a gRPC message whose fields 1 to `count` are these texts, each of at most 255 bytes.
 * Returns its size: at most 5, and for each text 3 more than its length. */
size_t rf_bench_grpc_message(uint8_t *out, const char *const *texts, size_t count);

/* Appends a zone, unless it is NULL or empty, and a flag to such a message of `size` bytes. They
 * are fields 5 and 6 of both MatchRequest and MatchResponse in regfast.proto. Returns the new size.
 */
size_t rf_bench_grpc_add_options(uint8_t *message, size_t size, const char *zone, bool flag);

/* The text of key `number`: RF_BENCH_KEY_SIZE bytes, no NUL. */
void rf_bench_key(uint32_t number, char ret_key[RF_BENCH_KEY_SIZE]);

/*
 * The group in which key `number` is looked up. Several groups are named GROUP-00000 and up, and
 * the keys are dealt to them in turn. Returns `text` or config->group.
 */
const char *rf_bench_group(const struct rf_bench_workload_config *config, uint32_t number,
                           char text[RF_NAME_SIZE_MAX + 1]);

/* ---- distributions ---- */

/*
 * Fills `draws` with Zipf-distributed numbers below `keys_count`, sampled exactly from a table of
 * cumulative weights. Errors: -ENOMEM.
 */
[[nodiscard]] int rf_bench_draw_zipf(uint32_t *draws, size_t draws_count, uint32_t keys_count,
                                     double exponent, uint64_t seed, struct rf_error *err);

/* Fills `draws` with consecutive random permutations of the numbers below `keys_count`. */
void rf_bench_draw_uniform(uint32_t *draws, size_t draws_count, uint32_t keys_count, uint64_t seed);
