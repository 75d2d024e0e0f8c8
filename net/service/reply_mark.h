/* SPDX-License-Identifier: MIT
 *
 * reply_mark.h - how a reply is marked in each cluster state. An API only encodes the mark.
 */
#pragma once

#include "core/catalog/freshness.h"

enum rf_reply_mark {
    RF_REPLY_MARK_NONE,
    RF_REPLY_MARK_ALONE,
    RF_REPLY_MARK_STALE, /* also for what an unavailable registry still answers, such as a ping */
};

static inline enum rf_reply_mark rf_reply_mark_of(enum rf_cluster_state state)
{
    if (state == RF_CLUSTER_CURRENT) {
        return RF_REPLY_MARK_NONE;
    }
    return state == RF_CLUSTER_ALONE ? RF_REPLY_MARK_ALONE : RF_REPLY_MARK_STALE;
}

/* The mark of a lookup's reply. An unavailable registry refuses lookups, which needs no mark. */
static inline enum rf_reply_mark rf_reply_mark_of_lookup(enum rf_cluster_state state)
{
    return state == RF_CLUSTER_UNAVAILABLE ? RF_REPLY_MARK_NONE : rf_reply_mark_of(state);
}
