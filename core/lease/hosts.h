/* SPDX-License-Identifier: MIT
 *
 * hosts.h - ends the leases of members whose host has gone silent, before their TTL does.
 *
 * core/probing schedules the probes and weighs their results.
 * This is a part of the state machine in leases.h, and has no socket, thread or clock. It knows
 * no hosts unless struct rf_leases_config has a `host_probe_port`.
 */
#pragma once

#include "core/lease/leases.h"
#include "core/probing/hosts.h"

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
