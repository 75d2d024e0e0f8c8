/* SPDX-License-Identifier: MIT
 *
 * host_rules.c - decides whether the silence of a host ends the instances on it. hosts_private.h
 * defines the terms, and docs/internals/dead-hosts.md explains the rules.
 */
#include <string.h>
#include <sys/param.h>

#include "core/lease/private.h"

enum {
    WITNESSES_MAX = 32,
    /* Beyond this, the witnesses cannot be probed each second, so all groups have an outage. */
    OUTAGE_SUSPECTS = RF_HOSTS_ROUTINE_MAX * RF_HOSTS_ROUNDS_PER_S,
    /* The renewals of all members are inspected in five rounds, unless there are too many. */
    INSPECTION_ROUNDS = 5,
    INSPECTED_MAX = 2048, /* in one round */

    LIBRARY_INTERVAL_MS = 5000, /* the libraries renew at least this often */
    OVERDUE_MS = 500,
    IN_FLIGHT_MS = 1000, /* a renewal can arrive this long after its host has failed */
    /* A member whose registry has failed has renewed at another within this time. */
    FAILOVER_MS = 8000,
    VOTE_MS = 1500,    /* older probes and votes decide nothing */
    WITNESS_MS = 2000, /* this recent an answer, or this long a silence, counts for a witness */
};

static bool is_within(const struct rf_leases *leases, uint64_t then_ns, uint64_t age_ms)
{
    return leases->time.now_ns < then_ns + age_ms * RF_MS;
}

/* ---- renewals ---- */

/* The listed lease, unless the member is not running or has no live lease. */
static struct rf_lease_record *live_lease(const struct rf_probed_member *probed)
{
    return probed->is_running && !probed->member->is_kept ? probed->member->listed : NULL;
}

static uint64_t last_renewal_ns(const struct rf_lease_record *own)
{
    if (own->delegation != NULL) {
        return rf_delegation_last(own->delegation).time_ns;
    }
    return own->deadline_ns - MIN(own->deadline_ns, rf_lease_ttl_s(&own->value) * RF_S);
}

static void note_renewal(struct rf_hosts *hosts, struct rf_probed_member *probed,
                         const struct rf_lease_record *own)
{
    const uint64_t instance = own->value.lease->member.instance;
    const uint64_t renewed_ns = last_renewal_ns(own);
    uint64_t *intervals_ns = probed->intervals_ns;
    if (probed->instance != instance) {
        probed->instance = instance;
        memset(intervals_ns, 0, sizeof(probed->intervals_ns));
    } else if (renewed_ns > probed->renewed_ns) {
        memmove(&intervals_ns[1], intervals_ns, (RF_RENEWAL_INTERVALS - 1) * sizeof(*intervals_ns));
        intervals_ns[0] = renewed_ns - probed->renewed_ns;
    }
    probed->renewed_ns = MAX(probed->renewed_ns, renewed_ns);

    struct rf_host *host = probed->host;
    if (host->missed_count > 0 && renewed_ns > host->first_missed_ns + IN_FLIGHT_MS * RF_MS) {
        rf_hosts_set_unproven(hosts, host); /* it runs, so something drops the probes */
    }
}

static uint64_t expected_interval_ns(const struct rf_probed_member *probed, uint64_t ttl_ns)
{
    if (probed->intervals_ns[0] == 0) {
        return ttl_ns / 3; /* as the manual advises */
    }
    uint64_t longest_ns = MIN(ttl_ns / 3, LIBRARY_INTERVAL_MS * RF_MS);
    for (size_t i = 0; i < RF_RENEWAL_INTERVALS; i++) {
        longest_ns = MAX(longest_ns, probed->intervals_ns[i]);
    }
    return MIN(longest_ns, ttl_ns / 2);
}

/* Only the registry that has written a lease sees its renewals. */
static bool is_overdue(const struct rf_leases *leases, const struct rf_probed_member *probed)
{
    const struct rf_lease_record *lease = live_lease(probed);
    if (lease == NULL) {
        return false;
    }
    if (lease->table == leases->own) {
        const uint64_t interval_ns =
            expected_interval_ns(probed, rf_lease_ttl_s(&lease->value) * RF_S);
        return !is_within(leases, probed->renewed_ns + interval_ns, OVERDUE_MS);
    }
    const int64_t silence_ns = (int64_t)leases->time.now_ns - lease->table->heartbeat_ns;
    return lease->table->votes.is_probing && silence_ns >= (int64_t)(FAILOVER_MS * RF_MS);
}

/* ---- the network of a group ---- */

static bool is_falling_silent(const struct rf_host *host)
{
    return host->is_proven && host->missed_count >= RF_MISSED_NOTABLE &&
           host->missed_count < rf_probes_in(RF_HOST_TIMEOUT_S_MIN);
}

static bool is_missing(const struct rf_leases *leases, const struct rf_host *host)
{
    return host->missed_count >= RF_MISSED_NOTABLE &&
           !is_within(leases, host->first_missed_ns, WITNESS_MS);
}

static void assess(struct rf_leases *leases, struct rf_lease_group *group, bool has_suspect)
{
    struct rf_hosts *hosts = &leases->hosts;
    struct rf_probed_group *probed = &group->probed;
    if (probed->assessed_round == hosts->round) {
        return;
    }
    probed->assessed_round = hosts->round;
    size_t count = 0;
    size_t answering_count = 0;
    size_t missing_count = 0;
    bool is_spreading = false;
    for (size_t i = 0; i < MIN(probed->count, WITNESSES_MAX); i++) {
        struct rf_host *host = probed->members[i]->host;
        /* Failed members at silent hosts count, or an outage could remove a group piece by piece.
         */
        if (!probed->members[i]->is_running && !is_missing(leases, host)) {
            continue;
        }
        count++;
        answering_count += host->is_proven && is_within(leases, host->answered_ns, WITNESS_MS);
        missing_count += is_missing(leases, host);
        is_spreading |= is_falling_silent(host);
        if (has_suspect) {
            rf_hosts_request_probe(hosts, host);
        }
    }
    if (is_spreading || answering_count == 0 || 2 * answering_count < count) {
        probed->troubled_round = hosts->round;
    }
    if (2 * missing_count > count) {
        probed->outage_ns = leases->time.now_ns;
    }
}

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
    if (lease != NULL && lease->table == leases->own) {
        note_renewal(hosts, probed, lease);
    }
    if (probed->timeout_s != 0 && is_overdue(leases, probed)) {
        rf_hosts_request_probe(hosts, probed->host);
    }
    if (probed->host->missed_count >= RF_MISSED_NOTABLE) {
        assess(leases, probed->member->group, is_suspect);
    }
    if (is_falling_silent(probed->host)) { /* even if it is no witness */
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

size_t rf_hosts_own_votes(const struct rf_leases *leases, struct rf_host *ret[RF_SUSPECTS_MAX])
{
    size_t count = 0;
    size_t suspects_count = 0;
    RF_LIST_EACH(host, &leases->hosts.suspects, struct rf_host, suspect) {
        if (suspects_count++ == RF_SUSPECTS_MAX) {
            break;
        }
        if (host->missed_count >= RF_MISSED_NOTABLE &&
            is_within(leases, host->last_missed_ns, VOTE_MS)) {
            ret[count++] = host;
        }
    }
    return count;
}

void rf_hosts_add_vote(struct rf_hosts *hosts, struct rf_host_votes *votes, const char *name,
                       uint32_t missed_count)
{
    struct rf_host *host = rf_map_find(&hosts->by_name, name, NULL);
    if (host != NULL && votes->count < RF_SUSPECTS_MAX) {
        votes->items[votes->count++] = (struct rf_host_vote){host->key.link.hash, missed_count};
        rf_hosts_request_probe(hosts, host);
    }
}

static uint32_t missed_at_peer(const struct rf_leases *leases, const struct rf_lease_table *peer,
                               const struct rf_host *host)
{
    /* The votes came with this acknowledgement, so a delayed message shows its age. */
    if (!is_within(leases, peer->acked_heartbeat * RF_MS, VOTE_MS)) {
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
    const size_t count = rf_hosts_own_votes(leases, suspects);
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
