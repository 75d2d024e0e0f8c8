/* SPDX-License-Identifier: MIT
 *
 * settings.h - every timer and number of the gossip that may be set: one table from which the
 * profiles, the ranges, the programs' options with their --help, and the fields of struct
 * rf_gossip_config come. The manual is held to it by a test.
 *
 * Pure. The values of the profiles are memberlist's DefaultLANConfig, DefaultWANConfig and
 * DefaultLocalConfig, and serf's DefaultConfig; pause_threshold is ours: half the time
 * that an ack may take; less needs no care, since what waits in the sockets is read first.
 */
#ifndef RF_GOSSIP_BASE_SETTINGS_H
#define RF_GOSSIP_BASE_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/value/duration.h"

/* memberlist's timing presets. */
enum rf_gossip_profile {
    RF_GOSSIP_LAN,   /* one site */
    RF_GOSSIP_WAN,   /* across sites: slower, more patient */
    RF_GOSSIP_LOCAL, /* one machine: faster */
};
enum { RF_GOSSIP_PROFILES_COUNT = RF_GOSSIP_LOCAL + 1 };

/*
 * kind, name, option, lan, wan, local, least, most, meaning.
 *
 * NS rows are fields name_ns of the machine's configuration, and options in milliseconds, as are
 * all numbers here. NUMBER rows are fields `name`, and what they say. A value may be up to `most`,
 * which keeps sums of times far from 64 bits.
 */
#define RF_SWIM_SETTINGS(X)                                                                       \
    X(NS, probe_interval, "probe-interval", 1000, 5000, 1000, 10, 3600000,                        \
      "Interval between failure detection probes. Must be longer than probe-timeout.")            \
    X(NS, probe_timeout, "probe-timeout", 500, 3000, 200, 1, 3600000,                             \
      "Time to wait for the ack of a probe before probing indirectly. Should be well above the "  \
      "round-trip time.")                                                                         \
    X(NS, gossip_interval, "gossip-interval", 200, 500, 100, 10, 60000,                           \
      "Interval between rounds of gossip.")                                                       \
    X(NUMBER, gossip_nodes, "gossip-nodes", 3, 4, 3, 1, 32,                                       \
      "Number of members that receive each round of gossip.")                                     \
    X(NS, gossip_to_the_dead, "gossip-to-the-dead", 30000, 60000, 15000, 1, 86400000,             \
      "How long a failed member still receives gossip, so that it can refute its failure.")       \
    X(NS, push_pull_interval, "push-pull-interval", 30000, 60000, 15000, 100, 86400000,           \
      "Interval between full state exchanges with one member, over TCP. Scaled up in clusters "   \
      "of more than 32 members.")                                                                 \
    X(NUMBER, indirect_checks, "indirect-checks", 3, 3, 1, 0, 32,                                 \
      "Number of members that are asked to probe a member that did not answer.")                  \
    X(NUMBER, retransmit_mult, "retransmit-mult", 4, 4, 2, 1, 1000,                               \
      "Multiplier for the number of transmissions of a broadcast, which grows with log10 of the " \
      "cluster size.")                                                                            \
    X(NUMBER, suspicion_mult, "suspicion-mult", 4, 6, 3, 1, 1000,                                 \
      "Multiplier for the suspicion timeout, which is this value times probe-interval times "     \
      "log10 of the cluster size.")                                                               \
    X(NUMBER, suspicion_max_timeout_mult, "suspicion-max-timeout-mult", 6, 6, 6, 1, 1000,         \
      "Multiplier for the suspicion timeout while a suspicion is unconfirmed.")                   \
    X(NUMBER, awareness_max, "awareness-max-mult", 8, 8, 8, 1, 1000,                              \
      "Largest factor by which this node slows down its probes while its own health is "          \
      "degraded.")                                                                                \
    X(NS, tcp_timeout, "tcp-timeout", 10000, 30000, 1000, 10, 3600000,                            \
      "Timeout for one exchange over TCP.")                                                       \
    X(NS, pause_threshold, "pause-threshold", 250, 1500, 100, 0, 3600000,                         \
      "If a timer fires this late, the node assumes that it was paused, and extends its "         \
      "timeouts before it declares any member failed. 0 disables this.")                          \
    X(NS, dead_node_reclaim, "dead-node-reclaim", 0, 0, 0, 0, 604800000,                          \
      "How long a member must have been failed before its name may move to another address. 0 "   \
      "means gossip-to-the-dead, which is also the upper bound.")

#define RF_SERF_SETTINGS(X)                                                                      \
    X(NS, reap_interval, "reap-interval", 15000, 15000, 15000, 10, 86400000,                     \
      "Interval between removals of expired members.")                                           \
    X(NS, reconnect_interval, "reconnect-interval", 30000, 30000, 30000, 10, 86400000,           \
      "Interval between attempts to reconnect to a failed member.")                              \
    X(NS, reconnect_timeout, "reconnect-timeout", 86400000, 86400000, 86400000, 10, 31536000000, \
      "Time after which a failed member is removed. Must be at least reconnect-interval.")       \
    X(NS, tombstone_timeout, "tombstone-timeout", 86400000, 86400000, 86400000, 10, 31536000000, \
      "Time after which a member that left is removed.")                                         \
    X(NS, recent_intent, "recent-intent-timeout", 300000, 300000, 300000, 1000, 86400000,        \
      "How long a join or leave intent for an unknown member is kept.")                          \
    X(NS, broadcast_timeout, "broadcast-timeout", 5000, 5000, 5000, 10, 60000,                   \
      "Timeout for each of the two broadcasts that announce a graceful leave.")                  \
    X(NS, leave_propagate, "leave-propagate", 1000, 1000, 1000, 0, 60000,                        \
      "How long this node keeps answering after it has announced its leave.")

#define RF_GOSSIP_SETTINGS(X) RF_SWIM_SETTINGS(X) RF_SERF_SETTINGS(X)

/* RF_SETTING_probe_interval and so on. */
enum rf_gossip_setting {
#define RF_SETTING_ID(kind, name, option, lan, wan, local, least, most, meaning) RF_SETTING_##name,
    RF_GOSSIP_SETTINGS(RF_SETTING_ID)
#undef RF_SETTING_ID
        RF_GOSSIP_SETTINGS_COUNT
};

struct rf_gossip_setting_info {
    const char *option; /* "probe-interval" */
    const char *meaning;
    uint64_t defaults[RF_GOSSIP_PROFILES_COUNT];
    uint64_t least; /* of what is allowed, both inclusive */
    uint64_t most;
    bool is_duration; /* the numbers above are milliseconds */
};

/* By enum rf_gossip_setting. Static. */
extern const struct rf_gossip_setting_info rf_gossip_settings_info[RF_GOSSIP_SETTINGS_COUNT];

/* What differs from the profile; zeroed: nothing. */
struct rf_gossip_settings {
    uint64_t values[RF_GOSSIP_SETTINGS_COUNT];
    bool is_set[RF_GOSSIP_SETTINGS_COUNT];
};

static inline void rf_gossip_set(struct rf_gossip_settings *settings,
                                 enum rf_gossip_setting setting, uint64_t value)
{
    settings->values[setting] = value;
    settings->is_set[setting] = true;
}

/* "lan", "wan", "local"; the names end with NULL. Errors: -EINVAL, the text says what is allowed.
 */
extern const char *const rf_gossip_profile_names[RF_GOSSIP_PROFILES_COUNT + 1];
RF_NODISCARD int rf_gossip_profile_parse(const char *name, enum rf_gossip_profile *ret_profile,
                                         struct rf_error *err);

/* ---- what the machines' configurations are made of ---- */

/* A number of the table in the unit of the field, and the field's name. */
#define RF_SETTING_UNIT_NS UINT64_C(1000000)
#define RF_SETTING_UNIT_NUMBER UINT64_C(1)
#define RF_SETTING_FIELD_NS(name) name##_ns
#define RF_SETTING_FIELD_NUMBER(name) name

/* As an initializer, for a profile of a struct that has the fields: RF_SWIM_SETTINGS(...). */
#define RF_SETTING_LAN(kind, name, option, lan, wan, local, least, most, meaning) \
    .RF_SETTING_FIELD_##kind(name) = (lan)*RF_SETTING_UNIT_##kind,
#define RF_SETTING_WAN(kind, name, option, lan, wan, local, least, most, meaning) \
    .RF_SETTING_FIELD_##kind(name) = (wan)*RF_SETTING_UNIT_##kind,
#define RF_SETTING_LOCAL(kind, name, option, lan, wan, local, least, most, meaning) \
    .RF_SETTING_FIELD_##kind(name) = (local)*RF_SETTING_UNIT_##kind,

/* As a struct rf_setting_range of `config`. */
#define RF_SETTING_RANGE(kind, name, option, lan, wan, local, least, most, meaning) \
    {option, config->RF_SETTING_FIELD_##kind(name), (least)*RF_SETTING_UNIT_##kind, \
     (most)*RF_SETTING_UNIT_##kind, RF_SETTING_UNIT_##kind != 1},

struct rf_setting_range {
    const char *option;
    uint64_t value; /* in the units of the field, as the following two */
    uint64_t least;
    uint64_t most;
    bool is_duration; /* in nanoseconds */
};

/* Errors: -EINVAL, "gossip option probe-timeout=0: allowed 1ms..1h". */
RF_NODISCARD int rf_settings_check(const struct rf_setting_range *ranges, size_t count,
                                   struct rf_error *err);

/* Formats a value in the table's units as an option would give it. Returns `ret_text`. */
const char *rf_setting_format(const struct rf_gossip_setting_info *info, uint64_t value,
                              char ret_text[RF_DURATION_TEXT_SIZE]);

#endif
