/* SPDX-License-Identifier: MIT
 *
 * hosts.h - ends the leases of members whose host has gone silent, before their TTL does.
 *
 * A "probe" is a TCP connection to a closed port of a member's host. The kernel refuses it even
 * while the member's process is paused. So probes tell a dead host from a paused process, in the
 * manner of Falcon (Leners and others, 2011). docs/internals/dead-hosts.md has the rules.
 *
 * This is a part of the state machine in leases.h, and has no socket, thread or clock. It knows
 * no hosts unless struct rf_leases_config has a `host_probe_port`.
 */
#ifndef RF_CORE_LEASE_HOSTS_H
#define RF_CORE_LEASE_HOSTS_H

#include "core/lease/leases.h"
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

/*
 * Ends the instances whose host is silent, and chooses at most `probes_max` hosts to probe. Calls
 * must be at least RF_HOSTS_ROUND_MS apart. Silence is counted in probes, so a slow registry
 * judges later, never sooner.
 * Cost: bounded, except for a visit to each member whose host has just stopped answering.
 */
void rf_leases_probe_hosts(struct rf_leases *leases, size_t probes_max,
                           struct rf_host_round *ret_round);

/*
 * Call it directly before each round: first as unanswered for the probes of the last round, and
 * then for the answers to any probes of the last second. A probe that could not be sent for lack of
 * resources must not be reported. Unknown hosts are ignored.
 */
void rf_leases_report_probe(struct rf_leases *leases, const char *host, bool is_answered);

void rf_leases_hosts_status(const struct rf_leases *leases, struct rf_hosts_status *ret_status);

#endif
