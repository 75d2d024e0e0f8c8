/* SPDX-License-Identifier: MIT
 *
 * replica.h - the local copy of one group, which serves lookups without the network.
 *
 * WATCH pages (docs/reference/binary-protocol.md) are applied in order to the *received* state.
 * When an update is complete and matches the registry's digest, it becomes the *published* state
 * that readers see. An update is refused, leaving the published state in place, if it comes from
 * another registry that has never met a group of gossiping members. It is also refused if a
 * registry that is not current has lost leased members: see rf_replica_wait_for_members.
 *
 * Threads: one writer at a time handles connections and pages. Status, members and readers are
 * thread-safe. Memory is bounded by rf_replica_set_size_max, twice over during an update.
 */
#pragma once

#include <stdint.h>

#include "client/c/regfast.h"
#include "core/base/error.h"
#include "core/catalog/freshness.h"
#include "core/wire/wire.h"

struct rf_replica;

/* `group` has 1..RF_NAME_SIZE_MAX bytes, and is copied. Errors: -ENOMEM. */
[[nodiscard]] int rf_replica_new(const char *group, struct rf_replica **ret_replica,
                                 struct rf_error *err);

/* Limits the bytes of the members, and separately those of the ring. Call it before any page. The
 * default admits every ring that a registry admits with its own default. */
constexpr int RF_REPLICA_SIZE_MAX_DEFAULT = 256 * 1024 * 1024;
void rf_replica_set_size_max(struct rf_replica *replica, uint64_t size_max);

/* All readers must have been freed. NULL is allowed. */
void rf_replica_free(struct rf_replica *replica);

/* Whether the replica was created before this process was forked. Threads: any. */
bool rf_replica_is_inherited(const struct rf_replica *replica);

/*
 * Gives a new replica the published state of an inherited one, as a stale copy.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_replica_copy_inherited(struct rf_replica *replica,
                                            const struct rf_replica *inherited,
                                            struct rf_error *err);

/* Call for each new connection, with the registry's address. Abandons any partial update. */
void rf_replica_connected(struct rf_replica *replica, const char *server);

/* Call when the connection is lost or closed. */
void rf_replica_disconnected(struct rf_replica *replica);

/* The instance and version to send in the WATCH request. */
void rf_replica_resume(const struct rf_replica *replica, uint64_t *ret_instance,
                       uint64_t *ret_version);

/*
 * Applies one page. Returns 1 if it completed an update that is now published, or 0 if more pages
 * follow. On failure the published state is unchanged.
 *
 * Errors: RF_EUNAVAILABLE the update was refused because the registry is missing members; the
 * connection is still usable, but another registry may be better. All other errors make the
 * connection unusable: RF_EMALFORMED a protocol violation or an unknown placement; RF_EDIGEST a
 * digest mismatch, after which a snapshot is requested; RF_ELIMIT the group is too large, and the
 * copy is stale; -ENOMEM.
 */
[[nodiscard]] int rf_replica_page(struct rf_replica *replica,
                                  const struct rf_wire_watch_reply *page, uint64_t now_ns,
                                  struct rf_error *err);

/* Whether the page is a complete delta that follows an accepted update on this connection. */
bool rf_replica_can_defer(const struct rf_replica *replica, const struct rf_wire_watch_reply *page);

/*
 * Like rf_replica_page, for a page that can be deferred. Returns 0 if the delta was applied but not
 * published, so that several share one rebuild of the ring. Call rf_replica_flush before any other
 * kind of page, and before rf_replica_disconnected.
 */
[[nodiscard]] int rf_replica_defer(struct rf_replica *replica,
                                   const struct rf_wire_watch_reply *page, uint64_t now_ns,
                                   struct rf_error *err);

/*
 * Publishes the deferred deltas. Returns 1, or 0 if there are none.
 * Errors: -ENOMEM, which makes the connection unusable.
 */
[[nodiscard]] int rf_replica_flush(struct rf_replica *replica, uint64_t now_ns,
                                   struct rf_error *err);

/*
 * Applies a page from a stale registry, but only if nothing is published yet or the published
 * state came from the same registry. The copy becomes stale either way. Returns as rf_replica_page.
 */
[[nodiscard]] int rf_replica_stale_page(struct rf_replica *replica,
                                        const struct rf_wire_watch_reply *page, uint64_t now_ns,
                                        struct rf_error *err);

/* Without a copy: whether a registry has answered that it does not know the group yet, as in its
 * first 30 seconds. Threads: any. */
bool rf_replica_has_met_unsure(const struct rf_replica *replica);

/* False if `page` continues one that rf_replica_stale_page has skipped. Watch again then. */
bool rf_replica_can_apply(const struct rf_replica *replica, const struct rf_wire_watch_reply *page);

/* Records the registry's state, before the pages that have it. If it is stale, so is the copy. */
void rf_replica_set_state(struct rf_replica *replica, enum rf_cluster_state state);

/*
 * A registry that is not current may lack a leased member, or list it as expired, while the member
 * renews elsewhere or has yet to reach it. Such an update is refused: from a stale registry always,
 * and from one that is alone until it has answered heartbeats for the member's TTL.
 * Call this for each heartbeat, with the time between two. Returns true once, when that wait has
 * ended. The next update is then accepted.
 */
bool rf_replica_wait_for_members(struct rf_replica *replica, uint64_t interval_ns);

/* Sets `error` in the status: a code while the registries refuse the watch, otherwise 0. */
void rf_replica_set_error(struct rf_replica *replica, int code);

/*
 * Once readers have left the old views, frees them, and replaces the ring by a faster one
 * without an overlay. Begins to build a table if that pays. Updates and heartbeats do this too.
 */
void rf_replica_tidy(struct rf_replica *replica, uint64_t now_ns);

/* Whether a table is being built or patched. Any update and rf_replica_tidy may begin that. */
bool rf_replica_is_building(const struct rf_replica *replica);

/* Only while it is building: does a few milliseconds of that work, and publishes a complete table.
 */
void rf_replica_build(struct rf_replica *replica, uint64_t now_ns);

/* Call when a heartbeat is answered, which confirms the copy. */
void rf_replica_heartbeat(struct rf_replica *replica, uint64_t now_ns);

/*
 * Why the last update was refused, with the registry's address, or "". Valid until the next page.
 * Threads: the writer.
 */
const char *rf_replica_refusal(const struct rf_replica *replica);

/*
 * Fills in everything but `size`. The copy is stale if it has not been confirmed for
 * `stale_after_ns`, or if the last update was refused.
 */
void rf_replica_status(struct rf_replica *replica, uint64_t now_ns, uint64_t stale_after_ns,
                       struct regfast_watch_status *ret_status);

/*
 * Lists the published members. Free the list with regfast_member_list_free.
 * Errors: REGFAST_ENOTREADY nothing is published yet; -ENOMEM.
 */
[[nodiscard]] int rf_replica_members(struct rf_replica *replica,
                                     struct regfast_member_list **ret_list, struct rf_error *err);

/* Where the views (view.h) are published, for a reader that keeps one beyond a lookup. */
struct rf_hazard *rf_replica_views(struct rf_replica *replica);

/*
 * Implements regfast_reader_new.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_replica_reader_new(struct rf_replica *replica,
                                        struct regfast_reader **ret_reader);
