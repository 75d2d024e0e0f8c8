/* SPDX-License-Identifier: MIT
 *
 * thread.h - takes member events from gossip, makes catalogs of them, publishes them, and
 * frees the retired ones.
 *
 * Events that wait together go into one catalog. While a catalog is made, more may gather; so under
 * churn the thread makes fewer and larger steps, and never falls behind by more than one catalog
 * and a queue. Large groups do not keep the others: their rings are made by one more thread,
 * one after the other.
 */
#ifndef RF_TOOLS_REGISTRY_RECONCILE_THREAD_H
#define RF_TOOLS_REGISTRY_RECONCILE_THREAD_H

#include <signal.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/metrics/counters.h"
#include "core/ring/ring.h"
#include "core/sync/publish.h"
#include "gossip/gossip.h"
#include "net/service/status.h"

/* Sent to this process when gossip says that the node's name is lost: there will be no more news,
 * so the program should end. Blocked in every thread but the one that waits for it. */
enum { RF_SIGNAL_NAME_LOST = SIGUSR1 };

struct rf_reconciler_thread; /* private */

/*
 * Makes the publisher with the empty catalog; the thread is not running yet. `is_to_join`: there
 * may be other nodes to join, so that to know no group means nothing until
 * RF_GOSSIP_EVENT_JOINED. Ownership: the caller ends *ret_thread with rf_reconciler_thread_free.
 * Errors: -ENOMEM, -EMFILE.
 */
RF_NODISCARD int rf_reconciler_thread_new(struct rf_placement_spec default_spec, bool is_to_join,
                                          const struct rf_log *log,
                                          struct rf_reconciler_thread **ret_thread,
                                          struct rf_error *err);

/* What servers read from. Lifetime: the thread's. */
struct rf_publisher *rf_reconciler_thread_publisher(struct rf_reconciler_thread *thread);

/* Where the thread posts the history of changes. Lifetime: the thread's. */
struct rf_status_snapshot *rf_reconciler_thread_board(struct rf_reconciler_thread *thread);

/* What it counts of members. Threads: any. Lifetime: the thread's. */
struct rf_counters_view rf_reconciler_thread_counters(const struct rf_reconciler_thread *thread);

/* What the gossip thread and its machines count, as of at most a second ago; zeros before the
 * start. Threads: any. Lifetime: the thread's. */
struct rf_counters_view
rf_reconciler_thread_gossip_counters(const struct rf_reconciler_thread *thread);

/*
 * After each publication `notify` is called on the publisher's thread, quickly and without
 * blocking. NULL: no more; it does not run any more when this returns. Threads: any.
 */
void rf_reconciler_thread_set_notify(struct rf_reconciler_thread *thread,
                                     void (*notify)(void *context), void *context);

/*
 * Starts to consume the events of `gossip`, which must outlive it and have a consumer.
 * Errors: -EAGAIN no more threads.
 */
RF_NODISCARD int rf_reconciler_thread_start(struct rf_reconciler_thread *thread,
                                            struct rf_gossip *gossip, struct rf_error *err);

/* Whether gossip has joined, and the members that it found were published. Threads: any. */
bool rf_reconciler_thread_has_members(struct rf_reconciler_thread *thread);

/* When it has last finished a round; it makes at least one a second. Threads: any. */
uint64_t rf_reconciler_thread_moved_ns(struct rf_reconciler_thread *thread);

/* Stops the thread if it runs; `gossip` may be freed then. The last catalog stays readable. */
void rf_reconciler_thread_stop(struct rf_reconciler_thread *thread);

/* Stops and frees; no reader may be in a section. NULL is allowed. While a large group is being
 * made nothing is freed: this is for the end of the process. */
void rf_reconciler_thread_free(struct rf_reconciler_thread *thread);

#endif
