/* SPDX-License-Identifier: MIT
 *
 * tracker.h - the trackers of a replica, and the time until which its copy counts as current.
 *
 * The writer records moves before it publishes a view. A tracker's descriptor is a timerfd, so it
 * reports the end of that time even if the writer does not run.
 */
#pragma once

#include "client/c/regfast.h"
#include "client/c/replica/view.h"
#include "core/wire/wire.h"

struct rf_replica;

/* Implements regfast_tracker_new. Threads: any. Errors: -ENOMEM, -EMFILE. */
[[nodiscard]] int rf_tracker_new(struct rf_replica *replica, const char *id,
                                 struct regfast_tracker **ret_tracker);

/* Records what moves when `next` replaces the published view. The caller holds the mutex. */
void rf_trackers_record(struct rf_replica *replica, const struct rf_view *next);

/*
 * Whether deferring the page could hide from a tracker that a key went away and came back: it
 * changes a member that already has a deferred change.
 */
bool rf_trackers_would_miss(struct rf_replica *replica, const struct rf_wire_watch_reply *page);

/*
 * Call after each page, flush, heartbeat and error. The copy is current until `until_ns` if it has
 * all that the registry has sent; 0 ends that time now. Wakes the trackers that have news.
 */
void rf_replica_renew(struct rf_replica *replica, uint64_t until_ns);
