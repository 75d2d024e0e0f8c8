/* SPDX-License-Identifier: MIT
 *
 * check.h - periodic health check of one service over TCP, HTTP or gRPC.
 *
 * No call blocks, and a check waits for at most one descriptor, so one loop can drive many:
 *
 *     struct pollfd fd = rf_check_pollfd(&check);
 *     poll(&fd, 1, ...);                        until rf_check_deadline_ns(&check)
 *     if (rf_check_step(&check, rf_clock_ns()))
 *         check.health has counted a result
 *
 * health.h has the schedule. An attempt for which this process lacks a descriptor or memory does
 * not count. A host name is resolved again from time to time, and sooner after a failure.
 *
 * Threads: one at a time, for all checks of a process.
 */
#pragma once

#include <poll.h>

#include "net/outbound/check/health.h"
#include "net/outbound/http.h"

/* "localhost" has two, and a service may listen on only one */
constexpr int RF_CHECK_ADDRESSES_MAX = 4;
constexpr int RF_CHECK_REASON_SIZE = 64;
constexpr int RF_CHECK_FDS_MAX = 1 + RF_HTTP_FDS_MAX; /* open during an attempt */
constexpr int RF_CHECK_LOOKUPS_MAX = 8; /* of host names at a time in a process: each is a thread */

/* Allocated by the caller, and movable. The caller may read and set the first five fields. */
struct rf_check {
    struct rf_health health;
    char reason[RF_CHECK_REASON_SIZE]; /* why the last attempt failed; empty if it passed */
    struct rf_check_settings settings; /* with the defaults filled in */
    int shortage; /* -errno if the last step dropped an attempt for a local shortage, otherwise 0 */
    bool skips_local; /* see rf_address_is_local */

    struct rf_check_target target;
    struct rf_address addresses[RF_CHECK_ADDRESSES_MAX];
    size_t addresses_count;
    size_t address_index;          /* the address in use; kept while it accepts connections */
    const char *no_address_reason; /* NULL until the first lookup has ended */
    struct rf_lookup *lookup;      /* NULL: none is in progress */
    uint64_t resolved_ns;          /* when the last one ended */
    uint64_t stepped_ns;
    uint64_t rtt_ns; /* of the last connection */

    /* The current attempt, or the last one. */
    enum { RF_CHECK_IDLE, RF_CHECK_CONNECTING, RF_CHECK_READING, RF_CHECK_DISCARDING } phase;
    bool has_started;
    bool has_counted; /* in this step */
    uint64_t started_ns;
    uint64_t redial_ns;
    int fd;
    size_t refusals_count;
    short events;
    struct rf_http_request *request; /* NULL for TCP, and until connected */
};

/* The first attempt is due at once. For a URL, rf_curl_load must have succeeded. */
void rf_check_init(struct rf_check *check, const struct rf_check_target *target,
                   const struct rf_check_settings *settings);

/*
 * Takes the place of the first lookup; a target with an empty host needs it. Ports are ignored, and
 * only the first RF_CHECK_ADDRESSES_MAX are used. If one refuses the connection, an attempt
 * continues with the next.
 */
void rf_check_set_addresses(struct rf_check *check, const struct rf_address *addresses,
                            size_t count);

/* Aborts the current attempt and lookup. Accepts a zeroed check. */
void rf_check_fini(struct rf_check *check);

/* What to poll for. `fd` is -1 between attempts. Any step may change it. */
struct pollfd rf_check_pollfd(const struct rf_check *check);

/* When the next step is due, unless the descriptor becomes ready earlier. */
uint64_t rf_check_deadline_ns(const struct rf_check *check);

/*
 * Advances the check; extra calls are harmless. Returns whether an attempt has had its result. The
 * step that ends an attempt never begins the next, so a caller can let checks take turns.
 */
bool rf_check_step(struct rf_check *check, uint64_t now_ns);
