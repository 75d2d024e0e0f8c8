/* SPDX-License-Identifier: MIT
 *
 * check.h - checks one service again and again, by TCP, HTTP or HTTPS.
 *
 * No call blocks, and a check waits for at most one descriptor. So one loop can drive many:
 *
 *   struct pollfd fd = rf_check_pollfd(&check);
 *   poll(&fd, 1, ...);                           until rf_check_deadline_ns(&check)
 *   if (rf_check_step(&check, rf_clock_ns()))    check.health.is_unhealthy has changed
 *
 * A try has half an interval for its answer, and health.h says when it begins. A try for which this
 * process has no descriptor or no memory does not count: it tells nothing of the service.
 *
 * Threads: one at a time.
 */
#ifndef RF_TOOLS_COMMON_CHECK_CHECK_H
#define RF_TOOLS_COMMON_CHECK_CHECK_H

#include <poll.h>

#include "tools/common/check/health.h"
#include "tools/common/http.h"

enum {
    RF_CHECK_INTERVAL_MS = 1000, /* the usual one */
    RF_CHECK_ADDRESSES_MAX = 4,  /* "localhost" has two, and a service may listen on only one */
    RF_CHECK_REASON_SIZE = 64,
    RF_CHECK_FDS_MAX = 1 + RF_HTTP_FDS_MAX, /* open during a try */
};

/* The caller's storage; it may be moved. The caller may read the first two fields, and may set
 * `health`. */
struct rf_check {
    struct rf_health health;
    char reason[RF_CHECK_REASON_SIZE]; /* why the last try failed; empty: it did not */

    struct rf_check_target target;
    struct rf_address addresses[RF_CHECK_ADDRESSES_MAX];
    size_t addresses_count;
    size_t address_index; /* in use: it stays as long as it takes connections */
    uint64_t tick_ns;     /* half an interval */
    uint64_t next_ns;
    bool has_tried; /* at the last tick */

    /* The try that is under way. */
    enum { RF_CHECK_IDLE, RF_CHECK_CONNECTING, RF_CHECK_READING, RF_CHECK_DISCARDING } phase;
    int fd;
    size_t refusals_count;
    short events;
    struct rf_http_request *request; /* NULL: TCP, or not connected yet */
};

/*
 * The service is healthy at first, and the first try is due at `first_ns`. For a URL, rf_http_load
 * must have succeeded.
 *
 * `addresses` are those of the target's host: the caller resolves it, because that may block. Their
 * ports are ignored, and only the first RF_CHECK_ADDRESSES_MAX are used. If one refuses, the same
 * try goes on with the next. Without an address every try fails.
 */
void rf_check_init(struct rf_check *check, const struct rf_check_target *target,
                   const struct rf_address *addresses, size_t addresses_count, uint64_t interval_ns,
                   uint64_t first_ns);

/* Ends the try that is under way. A zeroed check is allowed. */
void rf_check_fini(struct rf_check *check);

/* What to wait for. `fd` is -1 between two tries. Each step may change it. */
struct pollfd rf_check_pollfd(const struct rf_check *check);

/* When the next step is due, if the descriptor is not ready before. */
uint64_t rf_check_deadline_ns(const struct rf_check *check);

/* Does what can be done now; a call too many does no harm. Returns whether `health.is_unhealthy`
 * has changed. */
bool rf_check_step(struct rf_check *check, uint64_t now_ns);

#endif
