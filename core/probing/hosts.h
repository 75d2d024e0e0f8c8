/* SPDX-License-Identifier: MIT
 *
 * hosts.h - tracks the hosts of members, and schedules their probes. It has no socket or clock.
 *
 * A "probe" is a TCP connection to a closed port of a member's host. The kernel refuses it even
 * while the member's process is paused. So probes tell a dead host from a paused process, in the
 * manner of Falcon (Leners and others, 2011). docs/internals/dead-hosts.md has the rules.
 *
 * A host is "proven" once it has answered a probe. It is a "suspect" if it is proven and has not
 * answered its last probe. A "vote" tells the peers how many probes a suspect has missed. The
 * "witnesses" are a sample of a group's members, whose hosts show whether the network works.
 */
#ifndef RF_CORE_PROBING_HOSTS_H
#define RF_CORE_PROBING_HOSTS_H

#include "core/base/list.h"
#include "core/base/map.h"
#include "core/value/hosts.h"

enum {
    RF_HOSTS_ROUND_MS = 100,
    RF_HOSTS_ROUNDS_PER_S = 1000 / RF_HOSTS_ROUND_MS,
    /* The limits on the probes of one round. 1000 probes a second take about 3 % of a core. */
    RF_HOSTS_ROUTINE_MAX = 100,
    RF_HOSTS_PROBES_MAX = 2 * RF_HOSTS_ROUTINE_MAX,
};

struct rf_host_round {
    size_t count;
    struct rf_host_name hosts[RF_HOSTS_PROBES_MAX]; /* to probe now, the most urgent first */
    bool has_news;                                  /* there are messages for the peers */
};

enum {
    RF_SUSPECT_PROBES_PER_S = 5,
    /* Further suspects wait for a place. These take most of the probes that are not routine. */
    RF_SUSPECTS_MAX = 128,
    /* Fewer missed probes are usual with packet loss, or with a long round trip. */
    RF_MISSED_NOTABLE = 3,
    /* A change between two renewals splits an interval, and one more of these is still whole. */
    RF_RENEWAL_INTERVALS = 3,
};

/* The number of probes whose first and last are `seconds` apart. */
static inline uint32_t rf_probes_in(uint32_t seconds)
{
    return RF_SUSPECT_PROBES_PER_S * seconds + 1;
}

struct rf_host {
    struct rf_map_key key;
    struct rf_list members; /* of struct rf_probed_member */
    size_t running_count;
    uint32_t verdict_s; /* the longest silence that a verdict on one of its members may need */
    bool is_proven;
    uint32_t missed_count; /* the probes since the last answer, including those in flight */
    uint64_t answered_ns, first_missed_ns, last_missed_ns;
    uint64_t probed_round;
    uint64_t queued_round; /* when it was appended to `routine` */
    struct rf_list_link routine, requested, suspect, unproven; /* in struct rf_hosts */
    char name[];
};

/* A running or failed member whose host is probed. */
struct rf_probed_member {
    struct rf_lease_member *member; /* The caller sets it, and this directory never reads it. */
    struct rf_host *host;
    struct rf_list_link at_host, link;
    size_t index; /* in struct rf_probed_group */
    bool is_running;
    uint32_t timeout_s; /* the silence that ends its instance; 0: only the TTL does */
    /* The last renewal of the instance at this registry, and its latest intervals, or 0. */
    uint64_t instance;
    uint64_t renewed_ns, intervals_ns[RF_RENEWAL_INTERVALS];
};

struct rf_probed_group {
    struct rf_probed_member **members; /* shuffled, so the first are a random sample */
    size_t count, capacity;
    uint64_t assessed_round;
    uint64_t troubled_round; /* the last round in which the group's network may have been failing */
    uint64_t outage_ns;      /* when most witnesses were last missing; 0: never */
};

/* What a peer has said in its last status message. */
struct rf_host_votes {
    bool is_probing;
    size_t count;
    struct rf_host_vote {
        uint64_t hash; /* of the host in `by_name` */
        uint32_t missed_count;
    } items[RF_SUSPECTS_MAX];
};

struct rf_hosts {
    uint16_t port; /* 0: probing is off */
    uint64_t round;
    struct rf_map by_name;
    struct rf_list routine;   /* all hosts, in the order of their turns */
    struct rf_list requested; /* hosts to probe before their turn */
    struct rf_list suspects;  /* the oldest first */
    struct rf_list unproven;  /* the hosts that are reported to operators */
    size_t suspects_count, unproven_count;
    uint64_t outage_ns;     /* when there were last too many suspects to judge; 0: never */
    struct rf_list members; /* by `link`, in the order in which their renewals are inspected */
    size_t members_count;
    bool had_votes; /* in the last round */
};

/* Adds the member `id` at the host `name`, as not running. Returns NULL if out of memory. */
struct rf_probed_member *rf_hosts_add_member(struct rf_hosts *hosts, struct rf_probed_group *group,
                                             const char *id, const char *name);

/* Frees `probed`, and also its host if that has no other member. */
void rf_hosts_remove_member(struct rf_hosts *hosts, struct rf_probed_group *group,
                            struct rf_probed_member *probed);

void rf_hosts_set_running(struct rf_hosts *hosts, struct rf_probed_member *probed, bool is_running);

/* Records the result of a probe. Unknown hosts are ignored. */
void rf_hosts_report_probe(struct rf_hosts *hosts, const char *name, bool is_answered,
                           uint64_t now_ns);

void rf_hosts_get_status(const struct rf_hosts *hosts, struct rf_hosts_status *ret_status);

/* Has a proven host probed soon, unless it was probed within the last second. */
void rf_hosts_request_probe(struct rf_hosts *hosts, struct rf_host *host);

void rf_hosts_set_unproven(struct rf_hosts *hosts, struct rf_host *host);

void rf_hosts_choose_probes(struct rf_hosts *hosts, size_t probes_max,
                            struct rf_host_round *ret_round);

#endif
