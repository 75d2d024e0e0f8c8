/* SPDX-License-Identifier: MIT
 *
 * settings.h - the table of tunable gossip settings.
 *
 * The profiles, the valid ranges, the values of -gossip-option with their help, and the state
 * machines' configuration all derive from it.
 *
 * The profiles are memberlist's DefaultLANConfig, DefaultWANConfig and DefaultLocalConfig, with
 * Serf's DefaultConfig. Their values that are not tunable are in swim.c and serf.c.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/clock.h"
#include "core/base/duration.h"
#include "core/base/error.h"

/* How a registry detects its isolation (swim/isolation.c). With both flags false it never is
 * isolated. */
struct rf_gossip_isolation {
    /* Run an isolation check before declaring a node failed, and declare none while isolated. */
    bool holds_failures;
    /* Check once per probe interval, also without suspects. Nodes with RF_PEER_TAG are not asked:
     * one of the other sampled nodes must respond, if there are any. */
    bool is_monitoring;
    /* The registry's pauses and partitions so far. A new value starts a verification of the member
     * list (swim/verify.c), as soon as `is_monitoring` is false. */
    uint32_t absences_count;
};

/* The events after which a registry has verified its member list (swim/verify.c). */
struct rf_gossip_verified {
    bool has_first_service;  /* it has listed a node that is not a registry */
    uint32_t absences_count; /* as given in struct rf_gossip_isolation */
};

/* memberlist's timing presets. */
enum rf_gossip_profile {
    RF_GOSSIP_LAN,   /* one site */
    RF_GOSSIP_WAN,   /* across sites: longer timeouts */
    RF_GOSSIP_LOCAL, /* one host: shorter timeouts */
};
constexpr int RF_GOSSIP_PROFILES_COUNT = RF_GOSSIP_LOCAL + 1;

/*
 * X(kind, name, option, lan, wan, local, min, max, help).
 *
 * An NS row is a duration: it is given in milliseconds here, and becomes the configuration field
 * name_ns. A NUMBER row becomes the field `name`. `max` keeps sums of durations far from overflow.
 */
#define RF_SWIM_SETTINGS(X)                                                                      \
    X(NS, probe_interval, "probe-interval", 1000, 5000, 1000, 10, 3600000,                       \
      "Interval between failure detection probes. Must be longer than probe-timeout.")           \
    X(NS, probe_timeout, "probe-timeout", 500, 3000, 200, 1, 3600000,                            \
      "Time to wait for the ack of a probe before probing indirectly. Should be well above the " \
      "round-trip time.")                                                                        \
    X(NS, gossip_interval, "gossip-interval", 200, 500, 100, 10, 60000,                          \
      "Interval between rounds of gossip.")                                                      \
    X(NUMBER, gossip_nodes, "gossip-nodes", 3, 4, 3, 1, 32,                                      \
      "Number of members that receive each round of gossip.")                                    \
    X(NS, push_pull_interval, "push-pull-interval", 30000, 60000, 15000, 100, 86400000,          \
      "Interval between full state exchanges with one member, over TCP. Scaled up in clusters "  \
      "of more than 32 members.")                                                                \
    X(NUMBER, suspicion_mult, "suspicion-mult", 4, 6, 3, 1, 1000,                                \
      "Multiplier for the suspicion timeout, which is this value times probe-interval times "    \
      "log10 of the cluster size.")

#define RF_SERF_SETTINGS(X)                                                                      \
    X(NS, reconnect_interval, "reconnect-interval", 30000, 30000, 30000, 10, 86400000,           \
      "Interval between attempts to reconnect to a failed member.")                              \
    X(NS, reconnect_timeout, "reconnect-timeout", 86400000, 86400000, 86400000, 10, 31536000000, \
      "Time after which a failed member is removed. Must be at least reconnect-interval.")       \
    X(NS, tombstone_timeout, "tombstone-timeout", 86400000, 86400000, 86400000, 10, 31536000000, \
      "Time after which a member that left is removed.")                                         \
    X(NS, broadcast_timeout, "broadcast-timeout", 5000, 5000, 5000, 10, 60000,                   \
      "Timeout for each of the two broadcasts that announce a graceful leave.")                  \
    X(NS, leave_propagate, "leave-propagate", 1000, 1000, 1000, 0, 60000,                        \
      "How long this node keeps answering after it has announced its leave.")

#define RF_GOSSIP_SETTINGS(X) RF_SWIM_SETTINGS(X) RF_SERF_SETTINGS(X)

/* RF_SETTING_probe_interval and so on. */
enum rf_gossip_setting {
#define RF_SETTING_ID(kind, name, option, lan, wan, local, min, max, help) RF_SETTING_##name,
    RF_GOSSIP_SETTINGS(RF_SETTING_ID)
#undef RF_SETTING_ID
        RF_GOSSIP_SETTINGS_COUNT
};

struct rf_gossip_setting_info {
    const char *option; /* "probe-interval" */
    const char *help;
    uint64_t defaults[RF_GOSSIP_PROFILES_COUNT];
    uint64_t min; /* inclusive range */
    uint64_t max;
    bool is_duration; /* the numbers above are milliseconds */
};

/* Indexed by enum rf_gossip_setting. */
extern const struct rf_gossip_setting_info rf_gossip_settings_info[RF_GOSSIP_SETTINGS_COUNT];

/* Overrides of a profile. A zeroed struct has none. */
struct rf_gossip_settings {
    uint64_t values[RF_GOSSIP_SETTINGS_COUNT];
    bool is_set[RF_GOSSIP_SETTINGS_COUNT];
};

/* "lan", "wan", "local", NULL. Errors: -EINVAL, the text lists the valid names. */
extern const char *const rf_gossip_profile_names[RF_GOSSIP_PROFILES_COUNT + 1];
[[nodiscard]] int rf_gossip_profile_parse(const char *name, enum rf_gossip_profile *ret_profile,
                                          struct rf_error *err);

/* ---- macros for the state machines' configuration ---- */

/* The factor from a table value to its field's unit, and the field's name. */
constexpr uint64_t RF_SETTING_UNIT_NS = RF_MS;
constexpr uint64_t RF_SETTING_UNIT_NUMBER = 1;
#define RF_SETTING_FIELD_NS(name) name##_ns
#define RF_SETTING_FIELD_NUMBER(name) name

/* Designated initializers of a profile: RF_SWIM_SETTINGS(RF_SETTING_LAN). */
#define RF_SETTING_LAN(kind, name, option, lan, wan, local, min, max, help) \
    .RF_SETTING_FIELD_##kind(name) = (lan) * RF_SETTING_UNIT_##kind,
#define RF_SETTING_WAN(kind, name, option, lan, wan, local, min, max, help) \
    .RF_SETTING_FIELD_##kind(name) = (wan) * RF_SETTING_UNIT_##kind,
#define RF_SETTING_LOCAL(kind, name, option, lan, wan, local, min, max, help) \
    .RF_SETTING_FIELD_##kind(name) = (local) * RF_SETTING_UNIT_##kind,

/* Expands to the struct rf_setting_range of a field of `config`. */
#define RF_SETTING_RANGE(kind, name, option, lan, wan, local, min, max, help)       \
    {option, config->RF_SETTING_FIELD_##kind(name), (min) * RF_SETTING_UNIT_##kind, \
     (max) * RF_SETTING_UNIT_##kind, RF_SETTING_UNIT_##kind != 1},

struct rf_setting_range {
    const char *option;
    uint64_t value; /* in the field's unit, as are the next two */
    uint64_t min;
    uint64_t max;
    bool is_duration; /* in nanoseconds */
};

/* Errors: -EINVAL, "gossip option probe-timeout=0: allowed 1ms..1h". */
[[nodiscard]] int rf_settings_check(const struct rf_setting_range *ranges, size_t count,
                                    struct rf_error *err);

/* Formats a value in the table's units as an option would give it. Returns `ret_text`. */
const char *rf_setting_format(const struct rf_gossip_setting_info *info, uint64_t value,
                              char ret_text[RF_DURATION_TEXT_SIZE]);
