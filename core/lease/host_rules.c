/* SPDX-License-Identifier: MIT
 *
 * host_rules.c - decides whether the silence of a host ends the instances on it.
 * core/probing/hosts.h defines the terms, and docs/internals/dead-hosts.md explains the rules.
 */
#include <sys/param.h>

#include "core/lease/hosts.h"
#include "core/lease/private.h"

/* Beyond this, the witnesses cannot be probed each second, so all groups have an outage. */
constexpr int OUTAGE_SUSPECTS = RF_HOSTS_ROUTINE_MAX * RF_HOSTS_ROUNDS_PER_S;
/* The renewals of all members are inspected in five rounds, unless there are too many. */
constexpr int INSPECTION_ROUNDS = 5;
constexpr int INSPECTED_MAX = 2048; /* in one round */

constexpr int OVERDUE_MS = 500;
/* A member whose registry has failed has renewed at another within this time. */
constexpr int FAILOVER_MS = 8000;

static bool is_within(const struct rf_leases *leases, uint64_t then_ns, uint64_t age_ms)
{
    return leases->time.now_ns < then_ns + age_ms * RF_MS;
}

/* ---- renewals ---- */

/* The listed lease, unless the member is not running or has no live lease. */
static struct rf_lease_record *live_lease(const struct rf_probed_member *probed)
{
    return probed->is_running && !probed->member->is_kept ? probed->member->listed : nullptr;
}

static uint64_t last_renewal_ns(const struct rf_lease_record *own)
{
    if (own->delegation != nullptr) {
        return rf_delegation_last(own->delegation).time_ns;
    }
    return own->deadline_ns - MIN(own->deadline_ns, rf_lease_ttl_s(&own->value) * RF_S);
}

/* Only the registry that has written a lease sees its renewals. */
static bool is_overdue(const struct rf_leases *leases, const struct rf_probed_member *probed)
{
    const struct rf_lease_record *lease = live_lease(probed);
    if (lease == nullptr) {
        return false;
    }
    if (lease->table == leases->own) {
        const uint64_t interval_ns =
            rf_hosts_expected_interval_ns(probed, rf_lease_ttl_s(&lease->value) * RF_S);
        return !is_within(leases, probed->renewed_ns + interval_ns, OVERDUE_MS);
    }
    const int64_t silence_ns = (int64_t)leases->time.now_ns - lease->table->heartbeat_ns;
    return lease->table->votes.is_probing && silence_ns >= (int64_t)(FAILOVER_MS * RF_MS);
}

/* ---- the network of a group ---- */

/* Members return from an outage one by one, so they get a whole wait. */
static bool is_calm(const struct rf_leases *leases, const struct rf_lease_group *group)
{
    const uint64_t outage_ns = MAX(group->probed.outage_ns, leases->hosts.outage_ns);
    const uint64_t wait_ms = rf_freshness_wait_s(group->ttl_s) * UINT64_C(1000);
    return group->probed.troubled_round != leases->hosts.round &&
           (outage_ns == 0 || !is_within(leases, outage_ns, wait_ms));
}

/* Collects the evidence about a member. `is_suspect` means that its host is being judged. */
static void inspect(struct rf_leases *leases, struct rf_probed_member *probed, bool is_suspect)
{
    struct rf_hosts *hosts = &leases->hosts;
    const struct rf_lease_record *lease = live_lease(probed);
    if (lease != nullptr && lease->table == leases->own) {
        rf_hosts_note_renewal(hosts, probed, lease->value.lease->member.instance,
                              last_renewal_ns(lease));
    }
    if (probed->timeout_s != 0 && is_overdue(leases, probed)) {
        rf_hosts_request_probe(hosts, probed->host);
    }
    if (probed->host->missed_count >= RF_MISSED_NOTABLE) {
        rf_hosts_assess_group(hosts, &probed->member->group->probed, is_suspect,
                              leases->time.now_ns);
    }
    if (rf_host_is_falling_silent(probed->host)) { /* even if it is no witness */
        probed->member->group->probed.troubled_round = hosts->round;
    }
}

static void inspect_next_members(struct rf_leases *leases)
{
    struct rf_hosts *hosts = &leases->hosts;
    const size_t count = MIN(howmany(hosts->members_count, INSPECTION_ROUNDS), INSPECTED_MAX);
    for (size_t i = 0; i < count; i++) {
        struct rf_list_link *link = rf_list_pop(&hosts->members);
        rf_list_append(&hosts->members, link);
        inspect(leases, RF_CONTAINER(link, struct rf_probed_member, link), false);
    }
}

/* ---- votes ---- */

static uint32_t missed_at_peer(const struct rf_leases *leases, const struct rf_lease_table *peer,
                               const struct rf_host *host)
{
    /* The votes came with this acknowledgement, so a delayed message shows its age. */
    if (!is_within(leases, peer->acked_heartbeat * RF_MS, RF_HOST_VOTE_MS)) {
        return 0;
    }
    for (size_t i = 0; i < peer->votes.count; i++) {
        if (peer->votes.items[i].hash == host->key.link.hash) {
            return peer->votes.items[i].missed_count;
        }
    }
    return 0;
}

/* The number of probes that the host has missed at each of the heard registries. */
static uint32_t missed_at_all(const struct rf_leases *leases, const struct rf_host *host)
{
    uint32_t count = host->is_proven ? host->missed_count : 0;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (table != leases->own && table->is_heard) {
            count = (uint32_t)rf_earlier(count, missed_at_peer(leases, table, host));
        }
    }
    return count;
}

/* A registry that does not probe prevents verdicts even while it is not heard. */
static bool may_judge(const struct rf_leases *leases)
{
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (table->was_connected && !table->votes.is_probing && !table->has_left &&
            !rf_lease_table_is_superseded(leases, table)) {
            return false;
        }
    }
    return leases->majority_ns >= RF_WAIT_S_MIN * RF_S && !leases->own->has_left;
}

/* ---- verdicts ---- */

static bool is_dead(const struct rf_leases *leases, const struct rf_probed_member *probed,
                    uint32_t missed_count)
{
    return probed->timeout_s != 0 && missed_count >= rf_probes_in(probed->timeout_s) &&
           is_overdue(leases, probed) && is_calm(leases, probed->member->group);
}

static void judge(struct rf_leases *leases, const struct rf_host *host)
{
    const uint32_t missed_count = missed_at_all(leases, host);
    RF_LIST_EACH(probed, &host->members, struct rf_probed_member, at_host) {
        if (!is_dead(leases, probed, missed_count)) {
            continue;
        }
        rf_lease_member_recall(leases, probed->member); /* which may find one more renewal */
        inspect(leases, probed, true);
        if (!host->is_proven) {
            return;
        }
        rf_lease_put_crash(leases, probed->member->listed, true);
    }
}

void rf_leases_probe_hosts(struct rf_leases *leases, size_t probes_max,
                           struct rf_host_round *ret_round)
{
    struct rf_hosts *hosts = &leases->hosts;
    hosts->round++;
    if (hosts->suspects_count > OUTAGE_SUSPECTS) {
        hosts->outage_ns = leases->time.now_ns;
    }
    struct rf_host *suspects[RF_SUSPECTS_MAX];
    const size_t count = rf_hosts_own_votes(hosts, leases->time.now_ns, suspects);
    for (size_t i = 0; i < count; i++) {
        RF_LIST_EACH(probed, &suspects[i]->members, struct rf_probed_member, at_host) {
            inspect(leases, probed, true);
        }
    }
    inspect_next_members(leases);
    if (may_judge(leases)) {
        for (size_t i = 0; i < count; i++) {
            judge(leases, suspects[i]);
        }
        rf_lease_merge(leases);
    }
    ret_round->has_news = count > 0 || hosts->had_votes;
    hosts->had_votes = count > 0;
    for (size_t i = 0; ret_round->has_news && i < RF_LEASES_STREAMS_MAX; i++) {
        leases->streams[i].wants_status = true;
    }
    rf_hosts_choose_probes(hosts, probes_max, ret_round);
}
