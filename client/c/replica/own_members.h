/* SPDX-License-Identifier: MIT
 *
 * own_members.h - the members that this process has registered, with their advertised addresses.
 *
 * A group lists one member for each id. Only the address tells whether that is this process, or
 * another one that has taken over the id.
 * Threads: any. A forked child starts without members.
 */
#pragma once

#include <stdint.h>

#include "core/base/list.h"
#include "core/value/member.h"

/* Starts zeroed. */
struct rf_own_member {
    struct rf_list_link link;
    bool is_listed;
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
    char addr[RF_NAME_SIZE_MAX + 1];
};

/* The strings are copied, and NULL counts as empty. Errors: -ENOMEM. */
[[nodiscard]] int rf_own_member_add(struct rf_own_member *member, const char *group, const char *id,
                                    const char *addr);

/* Call it before a registry can list the new address. */
void rf_own_member_set_addr(struct rf_own_member *member, const char *addr);

/* Accepts a member that was not added. */
void rf_own_member_remove(struct rf_own_member *member);

/* The last answer of regfast_is_replaced for one group. Starts zeroed, and serves one thread. */
struct rf_replaced_cache {
    uint64_t changes_count; /* of the own members, at the time of the answer */
    bool is_replaced;
    char id[RF_NAME_SIZE_MAX + 1];
    char addr[RF_NAME_SIZE_MAX + 1];
};

/* Like regfast_is_replaced, but takes no lock while the arguments and the members stay the same. */
bool rf_is_replaced_cached(struct rf_replaced_cache *cache, const char *group, const char *id,
                           const char *addr);
