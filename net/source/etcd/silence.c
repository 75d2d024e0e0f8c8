/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/silence.h"

#include <stdio.h>
#include <sys/param.h>

#include "core/base/clock.h"

constexpr int CALLS_MAX = 8;
constexpr int CALL_TIMEOUT_MS = 3000;
/* The pause after a round, if an expiry waits for the next one, and otherwise. */
constexpr int PAUSE_MS_MIN = 100;
constexpr int PAUSE_MS_MAX = 500;

/* ---- the sample ---- */

/* Draws the leases at equal distances among the sample's `leases_count`, so that registries with
 * the same keys draw the same sample. `first` is the position of the group's first lease. */
static void draw(struct rf_etcd_sample *sample, const struct rf_etcd_keys *keys, size_t first)
{
    const struct rf_tree *members = keys->trees[RF_ETCD_MEMBER];
    const size_t size = MIN(sample->leases_count, RF_ETCD_SAMPLE_MAX);
    struct rf_tree_cursor cursor = rf_tree_select(members, rf_slice("", 0), 0);
    size_t passed_count = 0;
    while (sample->count < size) {
        const size_t index = sample->count * sample->leases_count / size - first;
        if (index >= keys->ours_count) {
            return;
        }
        const struct rf_etcd_entry *entry = rf_tree_at(members, index);
        /* Only a group that also has keys of services must be searched. */
        while (keys->ours_count < rf_tree_count(members) && passed_count <= index) {
            entry = rf_tree_next(&cursor);
            passed_count += rf_etcd_entry_is_ours(entry);
        }
        struct rf_etcd_sampled *sampled = &sample->leases[sample->count++];
        sampled->lease = entry->lease;
        snprintf(sampled->addr, sizeof(sampled->addr), "%s", entry->value->lease.member.addr);
    }
}

static void add_missing(struct rf_etcd_sample *sample, const struct rf_etcd_hold *hold)
{
    sample->missing_count += hold->leases_count + hold->unknown_count;
    /* The addresses of unknown members are unknown too. If they share a host, a registry that
     * knows them ends the hold with its seal. */
    struct rf_lease_hosts *hosts = &sample->late_hosts;
    hosts->count = MIN(hosts->count + hold->unknown_count, RF_LEASE_SILENT_HOSTS_MIN);
    RF_TREE_EACH(struct rf_etcd_kept, kept, hold->kept) {
        if (kept->lease.member.ttl_s != 0 && rf_lease_hosts_add(hosts, kept->lease.member.addr)) {
            return;
        }
    }
}

static void sample_cluster(struct rf_etcd_silence_detector *detector)
{
    struct rf_etcd_sample *sample = memset(&detector->sample, 0, sizeof(*sample));
    detector->group[0] = '\0';
    for (const struct rf_etcd_hold *hold = rf_etcd_seals_next_hold(detector->seals, "");
         hold != nullptr; hold = rf_etcd_seals_next_hold(detector->seals, hold->group)) {
        add_missing(sample, hold);
    }
    RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(detector->store)) {
        sample->leases_count += group->keys.ours_count;
    }
    size_t first = 0;
    RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(detector->store)) {
        draw(sample, &group->keys, first);
        first += group->keys.ours_count;
    }
}

static void sample_group(struct rf_etcd_silence_detector *detector, const struct rf_etcd_hold *hold)
{
    struct rf_etcd_sample *sample = memset(&detector->sample, 0, sizeof(*sample));
    snprintf(detector->group, sizeof(detector->group), "%s", hold->group);
    add_missing(sample, hold);
    sample->leases_count = hold->keys.ours_count;
    draw(sample, &hold->keys, 0);
}

/* ---- asking etcd ---- */

static void on_answer(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_sample *sample = context;
    const Etcd__TimeToLiveResponse *response = message;
    sample->answered_count++;
    if (failure != nullptr) {
        sample->has_failed = true;
        return;
    }
    /* etcd rounds the remaining time down to seconds. */
    if (response->ttl > 0 && response->ttl >= response->granted_ttl - response->granted_ttl / 2) {
        sample->on_time_count++;
        return;
    }
    for (size_t i = 0; i < sample->count; i++) {
        if (sample->leases[i].lease == response->id) {
            (void)rf_lease_hosts_add(&sample->late_hosts, sample->leases[i].addr);
        }
    }
}

static void ask(struct rf_etcd_silence_detector *detector)
{
    struct rf_etcd_sample *sample = &detector->sample;
    for (int i = 0; i < CALLS_MAX && sample->sent_count < sample->count; i++) {
        Etcd__TimeToLiveRequest request = ETCD__TIME_TO_LIVE_REQUEST__INIT;
        request.id = sample->leases[sample->sent_count++].lease;
        (void)rf_etcd_call_start(detector->client, RF_ETCD_TIME_TO_LIVE, &request.base,
                                 CALL_TIMEOUT_MS, on_answer, sample);
    }
}

/* Whether the sample shows silence, if all leases that have not been asked about are late. So the
 * questions can stop as soon as this is false. */
static bool may_be_silent(const struct rf_etcd_silence_detector *detector)
{
    const struct rf_etcd_sample *sample = &detector->sample;
    const size_t count = (sample->missing_count + sample->leases_count) * MAX(sample->count, 1);
    const struct rf_lease_lateness lateness = {
        .count = count, .late_count = count - sample->leases_count * sample->on_time_count};
    if (detector->group[0] != '\0') {
        return rf_lease_is_silent_group(lateness);
    }
    struct rf_lease_hosts hosts = sample->late_hosts;
    hosts.count = MIN(hosts.count + sample->count - sample->sent_count, RF_LEASE_SILENT_HOSTS_MIN);
    return rf_lease_is_silent_cluster(lateness, &hosts);
}

/* ---- a round ---- */

/* Applies the result of the finished sample, and starts the next one. Returns false if the round
 * is complete. */
static bool conclude(struct rf_etcd_silence_detector *detector, uint64_t now_ns)
{
    const bool is_cluster = detector->group[0] == '\0';
    enum rf_etcd_silence silence = may_be_silent(detector) ? RF_ETCD_SILENT : RF_ETCD_NOT_SILENT;
    silence = detector->sample.has_failed ? RF_ETCD_SILENCE_UNKNOWN : silence;
    struct rf_etcd_hold *hold =
        is_cluster ? nullptr : rf_etcd_seals_hold(detector->seals, detector->group);
    if (hold != nullptr) {
        rf_etcd_hold_judge(hold, silence, now_ns);
    }
    hold = rf_etcd_seals_next_hold(detector->seals, detector->group);
    const bool applies_to_all =
        silence == RF_ETCD_SILENCE_UNKNOWN || (is_cluster && silence == RF_ETCD_NOT_SILENT);
    for (; applies_to_all && hold != nullptr;
         hold = rf_etcd_seals_next_hold(detector->seals, hold->group)) {
        rf_etcd_hold_judge(hold, silence, now_ns);
    }
    if (hold != nullptr) {
        sample_group(detector, hold);
    }
    return hold != nullptr;
}

uint64_t rf_etcd_silence_detector_run(struct rf_etcd_silence_detector *detector, uint64_t now_ns)
{
    if (!detector->is_running) {
        const struct rf_etcd_seals_status status = rf_etcd_seals_status(detector->seals);
        if (status.held_count + status.unjudged_count == 0) {
            return UINT64_MAX;
        }
        const uint64_t start_ns =
            detector->ended_ns + (status.unjudged_count > 0 ? PAUSE_MS_MIN : PAUSE_MS_MAX) * RF_MS;
        if (now_ns < start_ns) {
            return start_ns;
        }
        detector->is_running = true;
        sample_cluster(detector);
    }
    const struct rf_etcd_sample *sample = &detector->sample;
    while (sample->answered_count == sample->sent_count) {
        if (!sample->has_failed && sample->sent_count < sample->count && may_be_silent(detector)) {
            ask(detector);
        } else if (!conclude(detector, now_ns)) {
            detector->is_running = false;
            detector->ended_ns = now_ns;
            return now_ns; /* the results may allow a seal */
        }
    }
    return UINT64_MAX;
}
