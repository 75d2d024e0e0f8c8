/* SPDX-License-Identifier: MIT
 *
 * replica.h - a copy of one group in this process, from which lookups are answered.
 *
 * The pages of WATCH (core/wire/WIRE.md) come in order and build up the *told* state. When an
 * update is complete and has the registry's digest, it becomes the *published* state, which readers
 * see. An update that looks wrong is refused, and the published state stays: one without any member
 * with keys from a registry that does not know what became of them, and for a minute one from a
 * registry that has just started and does not know most members yet.
 *
 * Threads: one thread at a time writes: rf_replica_connected and the functions for pages. Status,
 *          members and readers: any.
 * Memory:  the limits of a member table (core/catalog/catalog.h), twice while an update is
 * published.
 */
#ifndef RF_CLIENT_REPLICA_REPLICA_H
#define RF_CLIENT_REPLICA_REPLICA_H

#include <stdbool.h>
#include <stdint.h>

#include "client/regfast.h"
#include "core/base/error.h"
#include "core/wire/wire.h"

struct rf_replica;

/* `group` has 1..RF_NAME_SIZE_MAX bytes, and is copied. Errors: -ENOMEM. */
RF_NODISCARD int rf_replica_new(const char *group, struct rf_replica **ret_replica,
                                struct rf_error *err);

/* No reader is left. NULL is allowed. */
void rf_replica_free(struct rf_replica *replica);

/* A new connection is up, to a registry that is called `server`. What was half told is void. */
void rf_replica_connected(struct rf_replica *replica, const char *server);

/* It is lost, or given up. */
void rf_replica_disconnected(struct rf_replica *replica);

/* What to ask WATCH for, once connected. */
void rf_replica_resume(const struct rf_replica *replica, uint64_t *ret_instance,
                       uint64_t *ret_version);

/*
 * One page. Returns 1 if an update is complete, and what is published is what the registry knows; 0
 * if more pages follow.
 *
 * Errors: RF_EUNAVAILABLE a complete update is refused, because the registry knows none of the
 *         members in the ring, or for a minute hardly any. The connection is good, but another
 *         registry may know more. After all other errors the connection is of no use, and its pages
 *         are refused: RF_EMALFORMED, also for an unknown placement; RF_EDIGEST the members give
 *         another digest, and all are asked for again; RF_ELIMIT more than a member table holds;
 * -ENOMEM. What is published stays.
 */
RF_NODISCARD int rf_replica_page(struct rf_replica *replica, const struct rf_wire_watch_reply *page,
                                 uint64_t now_ns, struct rf_error *err);

/*
 * One page of a registry that does not hear the others. It counts only where there is nothing
 * better: nothing is published yet, or what is published came from this registry. Either way the
 * copy is stale then. Returns and errors: as rf_replica_page.
 */
RF_NODISCARD int rf_replica_stale_page(struct rf_replica *replica,
                                       const struct rf_wire_watch_reply *page, uint64_t now_ns,
                                       struct rf_error *err);

/* The registry does not hear the others any more: the copy is stale until the next page. */
void rf_replica_mark_stale(struct rf_replica *replica);

/* The registry has replied to a PING on this connection: what it told is current. Also frees what
 * waited for readers. Returns whether an update was published that had been refused. */
bool rf_replica_heartbeat(struct rf_replica *replica, uint64_t now_ns);

/* Why the last update was refused, and whose it was; "": it was not. Threads: the writer. Borrowed
 * until the next page. */
const char *rf_replica_refusal(const struct rf_replica *replica);

/* All but `size` of the status. It is stale if nothing was proved for `stale_after_ns`, or while
 * the last update was refused. */
void rf_replica_status(struct rf_replica *replica, uint64_t now_ns, uint64_t stale_after_ns,
                       struct regfast_watch_status *ret_status);

/* What is published, for regfast_member_list_free. Errors: -EAGAIN nothing yet; -ENOMEM. */
RF_NODISCARD int rf_replica_members(struct rf_replica *replica,
                                    struct regfast_member_list **ret_list, struct rf_error *err);

/* regfast_reader_new. Errors: -ENOMEM. */
RF_NODISCARD int rf_replica_reader_new(struct rf_replica *replica,
                                       struct regfast_reader **ret_reader);

#endif
