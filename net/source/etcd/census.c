/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/census.h"

#include <stdio.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "net/source/etcd/lease/plan.h"

enum {
    CALLS_MAX = 8,
    CALL_TIMEOUT_MS = 3000,
    /* The pause after a census, if an expiry waits for the next one, and otherwise. */
    PAUSE_MS_MIN = 100,
    PAUSE_MS_MAX = 500,
};

/* ---- the sample ---- */

/* Counts the leases of a group in `*index`, and draws those at equal distances among the
 * survey's `leases_count`. Registries with the same keys therefore draw the same sample. */
static void draw(struct rf_etcd_survey *survey, const struct rf_etcd_keys *keys, size_t *index)
{
    const size_t size = MIN(survey->leases_count, RF_ETCD_SAMPLE_MAX);
    RF_TREE_EACH(struct rf_etcd_entry, entry, keys->trees[RF_ETCD_MEMBER]) {
        if (!rf_etcd_entry_is_ours(entry)) {
            continue;
        }
        if (survey->count < size && *index == survey->count * survey->leases_count / size) {
            struct rf_etcd_sampled *sampled = &survey->sample[survey->count++];
            sampled->lease = entry->lease;
            (void)snprintf(sampled->addr, sizeof(sampled->addr), "%s",
                           entry->value->fields.member.addr);
        }
        ++*index;
    }
}

static void add_missing(struct rf_etcd_survey *survey, const struct rf_etcd_hold *hold)
{
    survey->missing_count += hold->leases_count + hold->unknown_count;
    /* The addresses of unknown members are unknown too. If they share a host, a registry that
     * knows them ends the hold with its seal. */
    struct rf_lease_hosts *hosts = &survey->late_hosts;
    hosts->count = MIN(hosts->count + hold->unknown_count, RF_LEASE_SILENT_HOSTS_MIN);
    RF_TREE_EACH(struct rf_etcd_kept, kept, hold->kept) {
        if (kept->lease.member.ttl_s != 0 && rf_lease_hosts_add(hosts, kept->lease.member.addr)) {
            return;
        }
    }
}

static void survey_cluster(struct rf_etcd_census *census)
{
    struct rf_etcd_survey *survey = memset(&census->survey, 0, sizeof(*survey));
    census->group[0] = '\0';
    for (const struct rf_etcd_hold *hold = rf_etcd_seals_next_hold(census->seals, ""); hold != NULL;
         hold = rf_etcd_seals_next_hold(census->seals, hold->group)) {
        add_missing(survey, hold);
    }
    for (int pass = 0; pass < 2; pass++) { /* the first pass only counts */
        size_t index = 0;
        RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(census->store)) {
            draw(survey, &group->keys, &index);
        }
        survey->leases_count = index;
    }
}

static void survey_group(struct rf_etcd_census *census, const struct rf_etcd_hold *hold)
{
    struct rf_etcd_survey *survey = memset(&census->survey, 0, sizeof(*survey));
    (void)snprintf(census->group, sizeof(census->group), "%s", hold->group);
    add_missing(survey, hold);
    for (int pass = 0; pass < 2; pass++) {
        size_t index = 0;
        draw(survey, &hold->keys, &index);
        survey->leases_count = index;
    }
}

/* ---- asking etcd ---- */

static void on_answer(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_survey *survey = context;
    const Etcd__TimeToLiveResponse *response = message;
    survey->answered_count++;
    if (failure != NULL) {
        survey->has_failed = true;
        return;
    }
    /* etcd rounds the remaining time down to seconds. */
    if (response->ttl > 0 && response->ttl >= response->granted_ttl - response->granted_ttl / 2) {
        survey->on_time_count++;
        return;
    }
    for (size_t i = 0; i < survey->count; i++) {
        if (survey->sample[i].lease == response->id) {
            (void)rf_lease_hosts_add(&survey->late_hosts, survey->sample[i].addr);
        }
    }
}

static void ask(struct rf_etcd_census *census)
{
    struct rf_etcd_survey *survey = &census->survey;
    for (int i = 0; i < CALLS_MAX && survey->sent_count < survey->count; i++) {
        Etcd__TimeToLiveRequest request = ETCD__TIME_TO_LIVE_REQUEST__INIT;
        request.id = survey->sample[survey->sent_count++].lease;
        (void)rf_etcd_call_start(census->client, RF_ETCD_TIME_TO_LIVE, &request.base,
                                 CALL_TIMEOUT_MS, on_answer, survey);
    }
}

/* Whether the survey shows silence, if all leases that have not been asked about are late. So the
 * survey can stop as soon as this is false. */
static bool may_be_silent(const struct rf_etcd_census *census)
{
    const struct rf_etcd_survey *survey = &census->survey;
    const size_t count = (survey->missing_count + survey->leases_count) * MAX(survey->count, 1);
    const struct rf_lease_lateness lateness = {
        .count = count, .late_count = count - survey->leases_count * survey->on_time_count};
    if (census->group[0] != '\0') {
        return rf_lease_is_silent_group(lateness);
    }
    struct rf_lease_hosts hosts = survey->late_hosts;
    hosts.count = MIN(hosts.count + survey->count - survey->sent_count, RF_LEASE_SILENT_HOSTS_MIN);
    return rf_lease_is_silent_cluster(lateness, &hosts);
}

/* ---- the census ---- */

/* Applies the result of the finished survey, and starts the next one. Returns false if the census
 * is complete. */
static bool conclude(struct rf_etcd_census *census, uint64_t now_ns)
{
    const bool is_cluster = census->group[0] == '\0';
    enum rf_etcd_silence silence = may_be_silent(census) ? RF_ETCD_SILENT : RF_ETCD_NOT_SILENT;
    silence = census->survey.has_failed ? RF_ETCD_SILENCE_UNKNOWN : silence;
    struct rf_etcd_hold *hold =
        is_cluster ? NULL : rf_etcd_seals_hold(census->seals, census->group);
    if (hold != NULL) {
        rf_etcd_hold_judge(hold, silence, now_ns);
    }
    hold = rf_etcd_seals_next_hold(census->seals, census->group);
    const bool applies_to_all =
        silence == RF_ETCD_SILENCE_UNKNOWN || (is_cluster && silence == RF_ETCD_NOT_SILENT);
    for (; applies_to_all && hold != NULL;
         hold = rf_etcd_seals_next_hold(census->seals, hold->group)) {
        rf_etcd_hold_judge(hold, silence, now_ns);
    }
    if (hold != NULL) {
        survey_group(census, hold);
    }
    return hold != NULL;
}

uint64_t rf_etcd_census_run(struct rf_etcd_census *census, uint64_t now_ns)
{
    if (!census->is_running) {
        const struct rf_etcd_seals_status status = rf_etcd_seals_status(census->seals);
        if (status.held_count + status.unjudged_count == 0) {
            return UINT64_MAX;
        }
        const uint64_t start_ns =
            census->ended_ns + (status.unjudged_count > 0 ? PAUSE_MS_MIN : PAUSE_MS_MAX) * RF_MS;
        if (now_ns < start_ns) {
            return start_ns;
        }
        census->is_running = true;
        survey_cluster(census);
    }
    const struct rf_etcd_survey *survey = &census->survey;
    while (survey->answered_count == survey->sent_count) {
        if (!survey->has_failed && survey->sent_count < survey->count && may_be_silent(census)) {
            ask(census);
        } else if (!conclude(census, now_ns)) {
            census->is_running = false;
            census->ended_ns = now_ns;
            return now_ns; /* the results may allow a seal */
        }
    }
    return UINT64_MAX;
}
