/* SPDX-License-Identifier: MIT
 *
 * find.h - finds groups and owners for a call, whatever form its reply has.
 *
 * Lifetime of all results: the epoch section's.
 */
#ifndef RF_NET_API_FIND_H
#define RF_NET_API_FIND_H

#include "net/rpc/call.h"

enum { RF_OWNERS_DEFAULT = 2 }; /* the owner and the next in line */

enum rf_want { RF_WANT_LIST, RF_WANT_OWNER };

enum rf_found {
    RF_FOUND_IT,
    RF_FOUND_NO_GROUP,
    RF_FOUND_NO_OWNER,    /* an owner is wanted, and no member has keys */
    RF_FOUND_UNAVAILABLE, /* this registry cannot know */
};

/* Finds a group, and marks the reply if it is stale. *ret_group is set only if it is found. */
enum rf_found rf_find(struct rf_rpc *call, const struct rf_service_context *context,
                      struct rf_slice name, enum rf_want want, const struct rf_group **ret_group);

/* Fails the call for a group that was not found. */
void rf_find_fail(struct rf_rpc *call, const struct rf_service_context *context,
                  struct rf_slice name, enum rf_found found);

/* Both in one. NULL: the call has failed. */
const struct rf_group *rf_find_or_fail(struct rf_rpc *call,
                                       const struct rf_service_context *context,
                                       struct rf_slice name, enum rf_want want);

/* Why a group was not found, in the Go registry's words. */
const char *rf_find_original_text(const struct rf_service_context *context, enum rf_found found);

/* rf_find_or_fail with the Go registry's words and gRPC status. */
const struct rf_group *rf_find_as_original(struct rf_rpc *call,
                                           const struct rf_service_context *context,
                                           struct rf_slice name, enum rf_want want);

/* Whether one request may have so many keys. If not, the call has failed. */
bool rf_find_admit_keys(struct rf_rpc *call, size_t count);

/* The hash of a key, which counts as looked up. */
static inline uint64_t rf_find_hash(const struct rf_service_context *context,
                                    const struct rf_group *group, struct rf_slice key)
{
    rf_counter_add(&context->counters->keys_matched, 1);
    return rf_placement_spec_hash(group->spec, key.data, key.size);
}

/* The owner of a key, in a group that was found with RF_WANT_OWNER. */
static inline const struct rf_member *rf_find_owner(const struct rf_service_context *context,
                                                    const struct rf_group *group,
                                                    struct rf_slice key)
{
    return group->by_slot[rf_ring_owner(group->ring, rf_find_hash(context, group, key))];
}

#endif
