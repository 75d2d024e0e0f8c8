/* SPDX-License-Identifier: MIT
 *
 * evidence.h - what renewals, witnesses and votes say about a silent host. hosts.h defines the
 * terms.
 */
#pragma once

#include "core/probing/hosts.h"

/* Probes and votes that are older than this decide nothing. */
constexpr int RF_HOST_VOTE_MS = 1500;

/* Records a member's latest renewal. A host that renews while it misses probes becomes unproven. */
void rf_hosts_note_renewal(struct rf_hosts *hosts, struct rf_probed_member *probed,
                           uint64_t instance, uint64_t renewed_ns);

/* Returns the time after a member's renewal by which its next one should arrive. */
uint64_t rf_hosts_expected_interval_ns(const struct rf_probed_member *probed, uint64_t ttl_ns);

/* Whether a proven host has missed several probes, but too few for any verdict. */
bool rf_host_is_falling_silent(const struct rf_host *host);

/* Sets the group's `troubled_round` and `outage_ns` from its witnesses, at most once in a round.
 * With `has_suspect`, it also has the witnesses probed soon. */
void rf_hosts_assess_group(struct rf_hosts *hosts, struct rf_probed_group *probed, bool has_suspect,
                           uint64_t now_ns);

/* Gets the suspects for which this registry votes. Returns their number. */
size_t rf_hosts_own_votes(const struct rf_hosts *hosts, uint64_t now_ns,
                          struct rf_host *ret[RF_SUSPECTS_MAX]);

/* Adds a peer's vote to `votes`, unless the host is unknown or they are full. */
void rf_hosts_add_vote(struct rf_hosts *hosts, struct rf_host_votes *votes, const char *name,
                       uint32_t missed_count);
