/* SPDX-License-Identifier: MIT
 *
 * checks.h - checks the guests of this registry, and tells gossip which of them are unhealthy.
 *
 * Gossip knows which guests these are, and their tags say what to check. So a check follows its
 * guest to another registry.
 */
#ifndef RF_TOOLS_REGISTRY_GUEST_CHECKS_H
#define RF_TOOLS_REGISTRY_GUEST_CHECKS_H

#include "gossip/gossip.h"

enum {
    RF_CHECKS_OPEN_MAX = 256,  /* connections at a time; further checks take turns */
    RF_CHECKS_LOOKUPS_MAX = 8, /* of host names at a time: each is a thread */
};

/* The caller's storage, zeroed but for the first three. Threads: one. */
struct rf_checks {
    struct rf_gossip *gossip;
    struct rf_log log;
    int wake_fd; /* an eventfd, which the caller reads */

    struct rf_checked *list[RF_GUESTS_HOSTED_MAX]; /* sorted by id */
    size_t count;
    size_t turn;       /* the place in the list that gets the next free connection */
    size_t open_count; /* connections */
    size_t lookups_count;
    uint64_t list_at_ns; /* when gossip is asked again */
};

/* Does what is due. Then waits until a check has news, `wake_fd` is readable, or the deadline of
 * rf_clock_ns has come. */
void rf_checks_run(struct rf_checks *checks, uint64_t deadline_ns);
void rf_checks_fini(struct rf_checks *checks);

#endif
