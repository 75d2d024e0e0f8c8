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
 *
 * A "verdict" ends the instances on a dead host (core/lease/host_rules.c). Probes are chosen in
 * "rounds" of RF_HOSTS_ROUND_MS. Each host gets a "routine" probe once a second; suspects and
 * requested hosts get further ones.
 */
#pragma once

#include "core/base/list.h"
#include "core/base/map.h"
#include "core/value/hosts.h"

constexpr int RF_HOSTS_ROUND_MS = 100;
constexpr int RF_HOSTS_ROUNDS_PER_S = 1000 / RF_HOSTS_ROUND_MS;
/* The most routine probes in one round, and the most probes of all kinds. 1000 probes a second
 * take about 3 % of a core. */
constexpr int RF_HOSTS_ROUTINE_MAX = 100;
constexpr int RF_HOSTS_PROBES_MAX = 2 * RF_HOSTS_ROUTINE_MAX;

struct rf_host_round {
    size_t count;
    struct rf_host_name hosts[RF_HOSTS_PROBES_MAX]; /* to probe now, the most urgent first */
    bool has_news;                                  /* the votes must be sent to the peers */
};

constexpr int RF_SUSPECT_PROBES_PER_S = 5;

/* Only this many suspects are probed faster and voted on; further ones wait for a place. They
 * take most of the probes that are not routine. */
constexpr int RF_SUSPECTS_MAX = 128;

/* From this many missed probes on, a suspect gets a vote. Fewer are usual with packet loss, or
 * with a long round trip. */
constexpr int RF_MISSED_NOTABLE = 3;

/* How many intervals between a member's renewals are remembered. A PUT with a change splits one
 * interval in two, and the third is then still whole. */
constexpr int RF_RENEWAL_INTERVALS = 3;

/* How many probes a suspect gets in `seconds`, counting those at both ends. */
static inline uint32_t rf_probes_in(uint32_t seconds)
{
    return RF_SUSPECT_PROBES_PER_S * seconds + 1;
}

struct rf_host {
    struct rf_map_key key;
    struct rf_list members; /* of struct rf_probed_member */
    size_t running_count;   /* members that have `is_running` */

    /* The longest silence that a verdict on one of its members may need. A host that stays silent
     * for 5 s more becomes unproven. */
    uint32_t verdict_s;

    bool is_proven;
    uint32_t missed_count; /* the probes since the last answer, including those in flight */
    uint64_t answered_ns;  /* when it last answered a probe */
    uint64_t first_missed_ns, last_missed_ns; /* when `missed_count` became 1, and last rose */
    uint64_t probed_round;                    /* the last round in which it was probed */
    uint64_t queued_round; /* the round in which it was appended to rf_hosts.routine */
    struct rf_list_link routine, requested, suspect, unproven; /* in the lists of rf_hosts */
    char name[];
};

/* A running or failed member whose host is probed. */
struct rf_probed_member {
    struct rf_lease_member *member; /* set by the caller, and never read in this directory */
    struct rf_host *host;
    struct rf_list_link at_host, link; /* in rf_host.members, and in rf_hosts.members */
    size_t index;                      /* its position in rf_probed_group.members */
    bool is_running;
    uint32_t timeout_s;  /* this much silence of the host ends the instance; 0: only the TTL does */
    uint64_t instance;   /* the instance whose renewals are tracked below; 0: none */
    uint64_t renewed_ns; /* its last renewal at this registry */
    uint64_t intervals_ns[RF_RENEWAL_INTERVALS]; /* between renewals, newest first; 0: unknown */
};

struct rf_probed_group {
    struct rf_probed_member **members; /* shuffled, so the first can serve as witnesses */
    size_t count, capacity;
    uint64_t assessed_round; /* the last round in which the witnesses were evaluated */

    /* The last round in which the group's network may have been failing. The group gets no verdict
     * in that round. */
    uint64_t troubled_round;

    /* When the hosts of most witnesses were last silent, or 0 if never. The group gets no verdict
     * for its waiting time (core/catalog/freshness.h) after that. */
    uint64_t outage_ns;
};

/* What a peer has said in its last status message. */
struct rf_host_votes {
    bool is_probing; /* the peer probes hosts; one that does not prevents all verdicts */
    size_t count;
    struct rf_host_vote {
        uint64_t hash; /* identifies the host: the hash of its key in rf_hosts.by_name */
        uint32_t missed_count;
    } items[RF_SUSPECTS_MAX];
};

struct rf_hosts {
    uint16_t port;            /* the closed port to which probes connect; 0: probing is off */
    uint64_t round;           /* the number of the current round */
    struct rf_map by_name;    /* all hosts */
    struct rf_list routine;   /* all hosts, in the order of their turns */
    struct rf_list requested; /* hosts to probe before their turn */
    struct rf_list suspects;  /* the oldest first */

    /* Unproven hosts that have running members and keep missing probes. They are reported to
     * operators. */
    struct rf_list unproven;

    size_t suspects_count, unproven_count;
    uint64_t outage_ns;     /* when there were last too many suspects to judge; 0: never */
    struct rf_list members; /* by `link`, in the order in which their renewals are inspected */
    size_t members_count;
    bool had_votes; /* this registry voted in the last round, so peers must get the next votes */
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

/* Schedules a probe of a proven host ahead of its turn, unless it was probed within the last
 * second. */
void rf_hosts_request_probe(struct rf_hosts *hosts, struct rf_host *host);

/* Makes a host unproven until its next answer, so that its silence ends no instance. */
void rf_hosts_set_unproven(struct rf_hosts *hosts, struct rf_host *host);

/* Chooses up to `probes_max` hosts to probe in this round. Suspects and requested hosts come first,
 * and take at most half of the probes. Does not set `has_news`. */
void rf_hosts_choose_probes(struct rf_hosts *hosts, size_t probes_max,
                            struct rf_host_round *ret_round);
