/* SPDX-License-Identifier: MIT
 *
 * member_list.h - makes the member lists and events of gossip.h from the machine's members.
 *
 * Each is one allocation, so that it is freed as one, on whatever thread.
 */
#ifndef RF_GOSSIP_NODE_MEMBER_LIST_H
#define RF_GOSSIP_NODE_MEMBER_LIST_H

#include "gossip/gossip.h"
#include "gossip/serf/serf.h"

/* Serf's status as others know it. */
enum rf_member_state rf_member_state_of(enum rf_serf_status status);

/* All members, or only the guests that this node has to check. NULL: no memory. */
struct rf_gossip_members *rf_member_list_new(const struct rf_serf *serf, bool only_checked);

/* An event about one member. NULL: no memory. */
struct rf_gossip_event *rf_member_event_new(enum rf_gossip_event_kind kind,
                                            const struct rf_serf_member_view *member);

/* RF_GOSSIP_EVENT_RESYNC with all members. NULL: no memory. */
struct rf_gossip_event *rf_member_event_resync_new(const struct rf_serf *serf);

/* An event without members. NULL: no memory. */
struct rf_gossip_event *rf_member_event_bare_new(enum rf_gossip_event_kind kind);

#endif
