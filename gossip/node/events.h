/* SPDX-License-Identifier: MIT
 *
 * events.h - hands member events from the gossip thread to the consumer thread.
 *
 * There is a bounded queue, and one slot for a full member list. When the queue overflows, the
 * gossip thread stops queueing. The consumer drains the queue and requests the list; the gossip
 * thread stores it in the slot and resumes queueing. The list thus follows all events that it
 * reflects and precedes all others, and neither thread waits for the other.
 */
#pragma once

#include <stdatomic.h>

#include "core/base/error.h"
#include "core/sync/queue.h"
#include "gossip/gossip.h"

struct rf_events {
    struct rf_queue *queue;
    int event_fd; /* readable when the consumer has work */
    /* producer */
    bool needs_wakeup; /* event_fd has not been signaled yet */
    /* consumer */
    bool awaits_list;
    /* both */
    atomic_bool is_overflown; /* set by the producer: nothing is queued until the list is sent */
    atomic_bool list_wanted;  /* set by the consumer */
    _Atomic(struct rf_gossip_event *) list;
};

/* Errors: -ENOMEM, -EMFILE. Call rf_events_fini afterwards, even on failure. */
[[nodiscard]] int rf_events_init(struct rf_events *events, struct rf_error *err);
/* after both threads are done; frees pending events */
void rf_events_fini(struct rf_events *events);

/* ---- producer ---- */

/* Queues `event` and takes ownership. NULL reports a failed allocation and forces a resync. */
void rf_events_put(struct rf_events *events, struct rf_gossip_event *event);

/* Returns true if the consumer has requested the list. */
bool rf_events_wants_list(const struct rf_events *events);

/* Supplies the requested list and takes ownership. Call only if rf_events_wants_list. */
void rf_events_put_list(struct rf_events *events, struct rf_gossip_event *event);

/* Wakes the consumer if needed. Call once per batch, since it makes a system call. */
void rf_events_announce(struct rf_events *events);

/* ---- consumer ---- */

/* Returns the next event, or NULL. Sets *ret_wake if it just requested the list; the caller must
 * then wake the gossip thread. */
struct rf_gossip_event *rf_events_take(struct rf_events *events, bool *ret_wake);
