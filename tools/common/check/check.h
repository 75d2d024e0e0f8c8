/* SPDX-License-Identifier: MIT
 *
 * check.h - periodic health check of one service over TCP, HTTP or HTTPS.
 *
 * No call blocks, and a check waits for at most one descriptor, so one loop can drive many:
 *
 *     struct pollfd fd = rf_check_pollfd(&check);
 *     poll(&fd, 1, ...);                        until rf_check_deadline_ns(&check)
 *     if (rf_check_step(&check, rf_clock_ns()))
 *         check.health.is_unhealthy has changed
 *
 * An attempt times out after half an interval; health.h has the schedule. An attempt for which this
 * process lacks a descriptor or memory does not count.
 *
 * Threads: one at a time.
 */
#ifndef RF_TOOLS_COMMON_CHECK_CHECK_H
#define RF_TOOLS_COMMON_CHECK_CHECK_H

#include <poll.h>

#include "tools/common/check/health.h"
#include "tools/common/http.h"

enum {
    RF_CHECK_INTERVAL_MS = 1000, /* the default */
    RF_CHECK_ADDRESSES_MAX = 4,  /* "localhost" has two, and a service may listen on only one */
    RF_CHECK_REASON_SIZE = 64,
    RF_CHECK_FDS_MAX = 1 + RF_HTTP_FDS_MAX, /* open during an attempt */
};

/*
 * Allocated by the caller, and movable. The caller may read `health` and `reason`, and set
 * `health`.
 */
struct rf_check {
    struct rf_health health;
    char reason[RF_CHECK_REASON_SIZE]; /* why the last attempt failed; empty if it passed */
    const char *no_address_reason;     /* static; the caller may replace it after rf_check_init */

    struct rf_check_target target;
    struct rf_address addresses[RF_CHECK_ADDRESSES_MAX];
    size_t addresses_count;
    size_t address_index; /* the address in use; kept while it accepts connections */
    uint64_t tick_ns;     /* half an interval */
    uint64_t next_ns;
    bool has_tried; /* an attempt began at the last tick */

    /* The current attempt. */
    enum { RF_CHECK_IDLE, RF_CHECK_CONNECTING, RF_CHECK_READING, RF_CHECK_DISCARDING } phase;
    int fd;
    size_t refusals_count;
    short events;
    struct rf_http_request *request; /* NULL for TCP, and until connected */
};

/*
 * The service starts out healthy, and the first attempt is due at `first_ns`. For a URL,
 * rf_http_load must have succeeded.
 *
 * `addresses` are those of the target's host; the caller resolves them, because that may block.
 * Their ports are ignored, and only the first RF_CHECK_ADDRESSES_MAX are used. If one refuses the
 * connection, the attempt continues with the next. With no addresses, every attempt fails.
 */
void rf_check_init(struct rf_check *check, const struct rf_check_target *target,
                   const struct rf_address *addresses, size_t addresses_count, uint64_t interval_ns,
                   uint64_t first_ns);

/* Aborts the current attempt. Accepts a zeroed check. */
void rf_check_fini(struct rf_check *check);

/* What to poll for. `fd` is -1 between attempts. Any step may change it. */
struct pollfd rf_check_pollfd(const struct rf_check *check);

/* When the next step is due, unless the descriptor becomes ready earlier. */
uint64_t rf_check_deadline_ns(const struct rf_check *check);

/* Advances the check; extra calls are harmless. Returns whether `health.is_unhealthy` changed. */
bool rf_check_step(struct rf_check *check, uint64_t now_ns);

#endif
