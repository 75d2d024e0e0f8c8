/* SPDX-License-Identifier: MIT
 *
 * find.h - translates the service layer's results into HTTP and gRPC replies.
 *
 * Each function marks the reply if the result is stale or alone. NULL or false: the call has
 * failed, or, where noted, is suspended. Either way, the handler must return. It runs again when a
 * suspended call is due (net/rpc/call.h).
 */
#pragma once

#include "core/value/meta.h"
#include "net/rpc/body.h"
#include "net/rpc/request.h"
#include "net/service/batch.h"

/* Finds a group with rf_service_use. Suspends the call until a ring that it needs is built. */
const struct rf_group *rf_api_find(struct rf_rpc *call, const struct rf_service_context *context,
                                   struct rf_slice name, enum rf_need need);

/* Sets *ret_next to the group as it will be with its announced weights, or to NULL if that ring is
 * empty (rf_service_next_group). Returns false if `group` is NULL. May suspend the call. */
bool rf_api_find_next(struct rf_rpc *call, const struct rf_service_context *context,
                      const struct rf_group *group, const struct rf_group **ret_next);

/* Corrects the ETag of a reply that comes from an earlier version of its group. */
void rf_api_set_version(struct rf_rpc *call, const struct rf_group *group);

/* rf_api_find for the `{group}` of a GET, with ETag and long poll. May suspend the call. */
const struct rf_group *rf_api_get_group(const struct rf_request *request, enum rf_need need);

/* Builds the ring of a group that was found, if the client wants shares and a member can own keys.
 * Returns the group, or a version with a ring that is not older than the request. May suspend the
 * call. */
const struct rf_group *rf_api_with_shares(struct rf_rpc *call,
                                          const struct rf_service_context *context,
                                          const struct rf_group *group, bool wants_shares);

/* rf_api_with_shares for a member of *group. If the shares are from an earlier version that has the
 * member, it returns that record and replaces *group. Returns NULL if `member` is NULL. */
const struct rf_member *rf_api_member_with_share(struct rf_rpc *call,
                                                 const struct rf_service_context *context,
                                                 const struct rf_member *member, bool wants_shares,
                                                 const struct rf_group **group);

/* Whether replies show the shares of a group. Without an owner they are all 0. */
static inline bool rf_api_has_shares(const struct rf_group *group)
{
    return rf_ring_has_shares(group->ring) || group->in_ring_count == 0;
}

/* Reads a query parameter that is `word`, "false" or absent. False: the call has failed. */
bool rf_api_get_flag(const struct rf_request *request, const char *name, const char *word,
                     bool *ret_is_set);

/* Reads a query parameter of 1..`max`. If it is absent, *count stays. */
bool rf_api_get_count(const struct rf_request *request, const char *name, uint32_t max,
                      uint32_t *count);

/* Reads the query parameters `state`, `meta` and `all`. The filter borrows `buffer`. */
bool rf_api_get_filter(const struct rf_request *request, char buffer[RF_META_TEXT_SIZE],
                       struct rf_member_filter *ret_filter);

/* rf_service_find_member. Sets *ret_group if it finds the member. */
const struct rf_member *rf_api_find_member(struct rf_rpc *call,
                                           const struct rf_service_context *context,
                                           struct rf_slice name, struct rf_slice id,
                                           const struct rf_group **ret_group);

/* Whether the list of all groups may be served (rf_service_list). */
bool rf_api_admit_list(struct rf_rpc *call, const struct rf_service_context *context);

/* rf_api_admit_list for a GET, with ETag and long poll. May suspend the call. */
bool rf_api_get_list(const struct rf_request *request);

/* The view of all groups that the call may read. A filtered list has no ETag, because the filter
 * can change without a new version. */
struct rf_body_view rf_api_list_view(const struct rf_request *request);

/* Finds a group for service discovery, or checks the list of all groups if `name` is empty. A
 * consumer such as Prometheus keeps its old targets after an error. So an unknown group succeeds,
 * with ret_result->group NULL, and a list that may be incomplete fails. */
bool rf_api_admit_discovery(const struct rf_request *request, struct rf_slice name,
                            struct rf_result *ret_result);

/* Replies with the group of the parameter `group`, or with all readable groups, as JSON, if
 * rf_api_admit_discovery allows it. An unknown group gets the text `empty`. */
void rf_api_reply_discovery(const struct rf_request *request, const struct rf_body_format *format,
                            const char *empty);

/* Checks the options of a lookup. `is_hypothetical`: it also has `next_owner` or `without`. */
bool rf_api_admit_options(struct rf_rpc *call, const struct rf_match_options *options,
                          bool is_hypothetical);

/* Reads and checks the query parameters `zone`, `spread` and `cost`. */
bool rf_api_get_options(const struct rf_request *request, bool is_hypothetical,
                        struct rf_match_options *ret_options);

/* rf_service_choose and rf_service_owners. False or 0: the call has failed. */
bool rf_api_choose(struct rf_rpc *call, const struct rf_service_context *context,
                   const struct rf_group *group, uint64_t hash,
                   const struct rf_match_options *options, struct rf_choice *ret_choice);
size_t rf_api_owners(struct rf_rpc *call, const struct rf_service_context *context,
                     const struct rf_group *group, struct rf_slice key, size_t count,
                     bool is_across_zones, uint16_t *ret_slots);

/* Finds a group with a ring, and lists its hot keys. Only the admin socket gets their texts. */
const struct rf_group *rf_api_find_hot_keys(struct rf_rpc *call,
                                            const struct rf_service_context *context,
                                            struct rf_slice name, struct rf_hot_list *ret_list);

/* Whether one request may contain `count` keys. */
bool rf_api_admit_keys(struct rf_rpc *call, size_t count);

/* Counts answered lookups in the metrics and among the hot keys. */
void rf_api_count_keys(const struct rf_service_context *context, const struct rf_group *group,
                       const struct rf_slice *keys, size_t count);

/* Looks up keys that rf_api_admit_keys has allowed. Returns an array of two batches: the owners in
 * `without`, and those in `next` unless that is NULL. It uses the call's state.
 * NULL: the call has failed, or its handler runs again in the next turn. */
const struct rf_batch *rf_api_match_keys(struct rf_rpc *call, const struct rf_without *without,
                                         const struct rf_group *next, const struct rf_slice *keys,
                                         size_t count);
