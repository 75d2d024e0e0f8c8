/* SPDX-License-Identifier: MIT */
#include "core/probing/evidence.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"

constexpr int WITNESSES_MAX = 32;
constexpr int LIBRARY_INTERVAL_MS = 5000; /* the libraries renew at least this often */
constexpr int IN_FLIGHT_MS = 1000; /* a renewal can arrive this long after its host has failed */

/* A witness counts as answering if its last answer is more recent than this, and as missing
 * once it has been silent for this long. */
constexpr int WITNESS_MS = 2000;

static bool is_within(uint64_t now_ns, uint64_t then_ns, uint64_t age_ms)
{
    return now_ns < then_ns + age_ms * RF_MS;
}

/* ---- renewals ---- */

void rf_hosts_note_renewal(struct rf_hosts *hosts, struct rf_probed_member *probed,
                           uint64_t instance, uint64_t renewed_ns)
{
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
        rf_hosts_set_unproven(hosts, host); /* the host runs, so something drops the probes */
    }
}

uint64_t rf_hosts_expected_interval_ns(const struct rf_probed_member *probed, uint64_t ttl_ns)
{
    if (probed->intervals_ns[0] == 0) {
        return ttl_ns / 3; /* no interval is known yet, so assume the one that the manual advises */
    }
    /* PUTs with changes can make all recent intervals short, so expect no less than the interval of
     * the libraries. After half of the TTL a lease is late, whatever its earlier intervals were. */
    uint64_t longest_ns = MIN(ttl_ns / 3, LIBRARY_INTERVAL_MS * RF_MS);
    for (size_t i = 0; i < RF_RENEWAL_INTERVALS; i++) {
        longest_ns = MAX(longest_ns, probed->intervals_ns[i]);
    }
    return MIN(longest_ns, ttl_ns / 2);
}

/* ---- the network of a group ---- */

/* Such a host may be the next victim of an outage that is spreading, so its group gets no verdict
 * until the host answers or has been silent for the shortest timeout. */
bool rf_host_is_falling_silent(const struct rf_host *host)
{
    return host->is_proven && host->missed_count >= RF_MISSED_NOTABLE &&
           host->missed_count < rf_probes_in(RF_HOST_TIMEOUT_S_MIN);
}

/* Requires both a count and a time, because suspects miss their first probes in quick
 * succession. */
static bool is_missing(uint64_t now_ns, const struct rf_host *host)
{
    return host->missed_count >= RF_MISSED_NOTABLE &&
           !is_within(now_ns, host->first_missed_ns, WITNESS_MS);
}

void rf_hosts_assess_group(struct rf_hosts *hosts, struct rf_probed_group *probed, bool has_suspect,
                           uint64_t now_ns)
{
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
        /* Failed members at silent hosts still count as witnesses. Otherwise each verdict would
         * raise the share of answering hosts, and an outage could remove a group piece by piece. */
        if (!probed->members[i]->is_running && !is_missing(now_ns, host)) {
            continue;
        }
        count++;
        answering_count += host->is_proven && is_within(now_ns, host->answered_ns, WITNESS_MS);
        missing_count += is_missing(now_ns, host);
        is_spreading |= rf_host_is_falling_silent(host);
        if (has_suspect) {
            rf_hosts_request_probe(hosts, host);
        }
    }
    /* A silent host is evidence of a death only while at least half of the group answers. Otherwise
     * the network is the more probable cause. */
    if (is_spreading || answering_count == 0 || 2 * answering_count < count) {
        probed->troubled_round = hosts->round;
    }
    /* An outage is remembered beyond this round, because the hosts return from it one by one. */
    if (2 * missing_count > count) {
        probed->outage_ns = now_ns;
    }
}

/* ---- votes ---- */

size_t rf_hosts_own_votes(const struct rf_hosts *hosts, uint64_t now_ns,
                          struct rf_host *ret[RF_SUSPECTS_MAX])
{
    size_t count = 0;
    size_t suspects_count = 0;
    RF_LIST_EACH(host, &hosts->suspects, struct rf_host, suspect) {
        if (suspects_count++ == RF_SUSPECTS_MAX) { /* later ones are not probed as suspects yet */
            break;
        }
        if (host->missed_count >= RF_MISSED_NOTABLE &&
            is_within(now_ns, host->last_missed_ns, RF_HOST_VOTE_MS)) {
            ret[count++] = host;
        }
    }
    return count;
}

void rf_hosts_add_vote(struct rf_hosts *hosts, struct rf_host_votes *votes, const char *name,
                       uint32_t missed_count)
{
    struct rf_host *host = rf_map_find(&hosts->by_name, name, nullptr);
    if (host != nullptr && votes->count < RF_SUSPECTS_MAX) {
        votes->items[votes->count++] = (struct rf_host_vote){host->key.link.hash, missed_count};
        /* A verdict needs the votes of all heard registries, and the routine probe may be late. */
        rf_hosts_request_probe(hosts, host);
    }
}
