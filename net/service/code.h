/* SPDX-License-Identifier: MIT
 *
 * code.h - protocol-neutral result codes, and the count of requests by protocol, method and code.
 *
 * The codes follow gRPC's canonical status codes. Each API maps them to its own statuses: see
 * docs/reference/http-grpc.md.
 */
#pragma once

#include "core/metrics/counters.h"

/* X(constant, name in metrics) */
#define RF_CODES(X)                                                                          \
    X(OK, "ok")                                                                              \
    X(CANCELLED, "cancelled") /* the client went away before the reply */                    \
    X(INVALID_ARGUMENT, "invalid_argument")                                                  \
    X(DEADLINE_EXCEEDED, "deadline_exceeded")                                                \
    X(NOT_FOUND, "not_found")                                                                \
    X(ALREADY_EXISTS, "already_exists")                                                      \
    X(UNAUTHENTICATED, "unauthenticated")                                                    \
    X(PERMISSION_DENIED, "permission_denied")                                                \
    X(UNCONFIRMED, "unconfirmed") /* a write is stored, but no majority has it */            \
    X(SUPERSEDED, "superseded")   /* a lease is stored as the standby of another instance */ \
    X(DELETED, "deleted")         /* the lease's instance was deleted */                     \
    X(TOO_LARGE, "too_large")     /* this request exceeds a limit; a retry will not help */  \
    X(RESOURCE_EXHAUSTED, "resource_exhausted")                                              \
    X(FAILED_PRECONDITION, "failed_precondition")                                            \
    X(UNIMPLEMENTED, "unimplemented")                                                        \
    X(UNAVAILABLE, "unavailable") /* retry on another registry */

/* An operation has the same name in every protocol. */
#define RF_METHODS(X)                                                              \
    X(UNKNOWN, "unknown") /* not routed: malformed, or no such route */            \
    X(MATCH, "match")                                                              \
    X(MATCH_MANY, "match_many")                                                    \
    X(OWNERS, "owners")                                                            \
    X(EXPLAIN, "explain")                                                          \
    X(ROUTE, "route")                                                              \
    X(MEMBERS, "members")                                                          \
    X(GROUPS, "groups")                                                            \
    X(WATCH, "watch")                                                              \
    X(REGISTER, "register")                                                        \
    X(DEREGISTER, "deregister")                                                    \
    X(DRAIN, "drain") /* also undrain, and the list of drains */                   \
    X(MARK, "mark")   /* the other marks, and the list of all */                   \
    X(HISTORY, "history")                                                          \
    X(HOT_KEYS, "hot_keys")                                                        \
    X(FORCE_LEAVE, "force_leave")                                                  \
    X(CLUSTER_SIZE, "cluster_size")                                                \
    X(PANIC_THRESHOLD, "panic_threshold")                                          \
    X(KEYRING, "keyring")                                                          \
    X(INFO, "info")                                                                \
    X(AUTH, "auth")                                                                \
    X(GOSSIP, "gossip")                                                            \
    X(PING, "ping")                                                                \
    X(HEALTH, "health")                                                            \
    X(METRICS, "metrics")                                                          \
    X(SCHEMA, "schema") /* OpenAPI, gRPC reflection, the DNS zone's own records */ \
    X(UI, "ui")

#define RF_CODE_CONSTANT(constant, name) RF_CODE_##constant,
#define RF_METHOD_CONSTANT(constant, name) RF_METHOD_##constant,
#define RF_PLUS_ONE(constant, name) +1

enum rf_code { RF_CODES(RF_CODE_CONSTANT) };
enum rf_method { RF_METHODS(RF_METHOD_CONSTANT) };
enum rf_via { RF_VIA_BINARY, RF_VIA_HTTP, RF_VIA_GRPC, RF_VIA_DNS }; /* the request's protocol */

constexpr int RF_CODES_COUNT = 0 RF_CODES(RF_PLUS_ONE);
constexpr int RF_METHODS_COUNT = 0 RF_METHODS(RF_PLUS_ONE);
constexpr int RF_VIAS_COUNT = RF_VIA_DNS + 1;

/* Static strings: the label values of regfast_requests_total. */
const char *rf_code_name(enum rf_code code);
const char *rf_method_name(enum rf_method method);
const char *rf_via_name(enum rf_via via);

/* Maps a negative error code. An error that the client did not cause is RF_CODE_UNAVAILABLE. */
enum rf_code rf_code_of_error(int error);

/* Completed requests. Threads: one writer; any may read. */
struct rf_request_counters {
    struct rf_counter counts[RF_VIAS_COUNT][RF_METHODS_COUNT][RF_CODES_COUNT];
};

static inline void rf_requests_count(struct rf_request_counters *counters, enum rf_via via,
                                     enum rf_method method, enum rf_code code, uint64_t count)
{
    rf_counter_add(&counters->counts[via][method][code], count);
}
