/* SPDX-License-Identifier: MIT
 *
 * member_list.h - builds the member lists and events of gossip.h.
 *
 * Each is a single allocation, so that any thread can free it with one call. A list is the field
 * `members` of an event.
 */
#pragma once

#include "gossip/gossip.h"
#include "gossip/serf/serf.h"

/* Maps a Serf status to the public member state. */
enum rf_member_state rf_member_state_of(enum rf_serf_status status);

/* An event about one member, or about none for NULL. NULL if out of memory. */
struct rf_gossip_event *rf_member_event_new(enum rf_gossip_event_kind kind,
                                            const struct rf_serf_member_view *member);

/* An RF_GOSSIP_EVENT_RESYNC with all members. NULL if out of memory. */
struct rf_gossip_event *rf_member_event_resync_new(const struct rf_serf *serf);
