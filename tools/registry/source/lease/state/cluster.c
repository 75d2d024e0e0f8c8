/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/random.h"
#include "tools/registry/source/lease/state/private.h"

#define WAIT_MIN_NS (RF_WAIT_S_MIN * RF_S)
#define WAIT_MAX_NS (RF_WAIT_S_MAX * RF_S)

static uint32_t greater(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

static void mark_checked(struct rf_leases *leases)
{
    RF_LIST_EACH(member, &leases->checked, struct rf_lease_member, checked.link) {
        rf_lease_link_set(&leases->dirty, &member->dirty, true);
    }
}

/* ---- the size ---- */

uint32_t rf_lease_cluster_size(const struct rf_leases *leases)
{
    const struct rf_lease_settings *settings = &leases->settings;
    return settings->size.stamp != 0 ? settings->size.value
                                     : greater(leases->size_estimate, settings->size_estimate);
}

static void set_size(struct rf_leases *leases, uint32_t size)
{
    leases->settings.size.value = size;
    leases->settings.size.stamp = rf_lease_stamp(leases);
}

static bool is_accounted_for(const struct rf_lease_size *size, uint64_t run)
{
    for (size_t i = 0; i < RF_LEASES_LEFT_RUNS_MAX; i++) {
        if (size->left_runs[i] == run) {
            return true;
        }
    }
    return false;
}

static bool has_heartbeat(const struct rf_leases *leases, const struct rf_lease_table *table)
{
    return (int64_t)leases->time.now_ns - table->heartbeat_ns < (int64_t)RF_LEASES_SILENCE_NS;
}

static bool is_direct(const struct rf_leases *leases, const struct rf_lease_table *table)
{
    return table->streams_count > 0 && table->direct_heartbeat != 0 &&
           leases->time.now_ns - table->direct_ns < RF_LEASES_SILENCE_NS;
}

/* Only from peers that are heard: a larger size must not arrive before the vote that it counts. */
static void adopt_sizes(struct rf_leases *leases)
{
    struct rf_lease_settings *settings = &leases->settings;
    uint32_t estimate = 0;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (!is_direct(leases, table)) {
            continue;
        }
        estimate = greater(estimate, table->size_estimate);
        if (table->size.stamp > settings->size.stamp ||
            (table->size.stamp == settings->size.stamp &&
             table->size.value > settings->size.value)) {
            settings->size = table->size;
        }
    }
    settings->size_estimate = estimate != 0 ? estimate : settings->size_estimate;
}

/* Several registries see the same departure. `left_runs` makes it count once. */
static void lower_size(struct rf_leases *leases)
{
    struct rf_lease_size *size = &leases->settings.size;
    for (size_t i = 0; leases->majority_ns >= WAIT_MIN_NS && i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (table->has_left && table->was_connected && has_heartbeat(leases, table) &&
            !is_accounted_for(size, table->run)) {
            set_size(leases, greater(rf_lease_cluster_size(leases) - 1, 1));
            memmove(&size->left_runs[1], &size->left_runs[0],
                    sizeof(size->left_runs) - sizeof(size->left_runs[0]));
            size->left_runs[0] = table->run;
        }
    }
}

/* An estimate becomes the size once that many registries have been connected. */
static void raise_size(struct rf_leases *leases)
{
    const uint32_t connected = (uint32_t)rf_earlier(leases->connected_count, RF_LEASES_SIZE_MAX);
    const uint32_t size = rf_lease_cluster_size(leases);
    if (connected > size || (connected == size && size > 1 && leases->settings.size.stamp == 0)) {
        set_size(leases, connected);
    }
}

int rf_leases_set_size(struct rf_leases *leases, uint32_t size, struct rf_error *err)
{
    if (size < leases->connected_count || size > RF_LEASES_SIZE_MAX) {
        return rf_error_set(err, -EINVAL,
                            "cluster size %u: allowed are %u (the registries that are connected "
                            "now) to %d",
                            size, leases->connected_count, RF_LEASES_SIZE_MAX);
    }
    set_size(leases, size);
    rf_lease_update(leases);
    return 0;
}

void rf_leases_set_panic_threshold(struct rf_leases *leases, uint32_t percent)
{
    RF_ASSERT(percent <= 100);
    leases->settings.panic_threshold =
        (struct rf_lease_panic_threshold){percent, rf_lease_stamp(leases)};
    for (size_t i = 0; i < RF_LEASES_STREAMS_MAX; i++) {
        leases->streams[i].wants_status = true;
    }
}

/* ---- who is heard ---- */

/* A registry that has just restarted has two tables with recent heartbeats, but one vote. */
static bool is_superseded(const struct rf_leases *leases, const struct rf_lease_table *table)
{
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *other = leases->tables[i];
        const bool is_later = other->heartbeat_ns != table->heartbeat_ns
                                  ? other->heartbeat_ns > table->heartbeat_ns
                                  : other->run > table->run;
        if ((is_later || other == leases->own) && strcmp(other->name, table->name) == 0) {
            return true;
        }
    }
    return false;
}

static void count_registries(struct rf_leases *leases)
{
    bool is_changed = false;
    leases->heard_count = leases->connected_count = 1;
    for (size_t i = 0; i < leases->tables_count; i++) {
        struct rf_lease_table *table = leases->tables[i];
        if (table == leases->own) {
            continue;
        }
        const bool is_heard = has_heartbeat(leases, table) && !table->has_left &&
                              !is_accounted_for(&leases->settings.size, table->run) &&
                              !is_superseded(leases, table);
        const bool is_prompt = is_heard && (int64_t)leases->time.now_ns - table->heartbeat_ns <
                                               (int64_t)RF_LEASES_SILENCE_NS / 2;
        is_changed |= is_heard != table->is_heard || is_prompt != table->is_prompt;
        table->is_prompt = is_prompt;
        table->is_heard = is_heard;
        table->is_connected = is_heard && is_direct(leases, table);
        table->was_connected |= table->is_connected;
        leases->heard_count += is_heard;
        leases->connected_count += table->is_connected;
    }
    if (is_changed) {
        mark_checked(leases);
    }
}

/* ---- current, alone, stale ---- */

static bool holds_renewed_lease(const struct rf_leases *leases)
{
    return leases->own_leases_count > 0 && leases->has_renewal;
}

static bool holds_failures(const struct rf_leases *leases)
{
    const bool is_alone_by_leases =
        !leases->has_majority && leases->alone_ns >= WAIT_MIN_NS && holds_renewed_lease(leases);
    return (rf_lease_cluster_size(leases) > 1 || leases->gossip.has_go_registry) &&
           leases->gossip.services_count > 0 && !is_alone_by_leases;
}

/* Whether members can reach this registry, or it has none to lose. */
static bool hears_members(const struct rf_leases *leases)
{
    const struct rf_leases_gossip *gossip = &leases->gossip;
    if (holds_renewed_lease(leases) || (gossip->services_count > 0 && !gossip->is_isolated)) {
        return true;
    }
    return (gossip->has_exchanged || rf_lease_cluster_size(leases) == 1) &&
           gossip->services_count == 0 && leases->running_count == 0;
}

static void reset_waits(struct rf_leases *leases)
{
    leases->majority_ns = leases->alone_ns = 0;
    leases->has_majority = leases->has_renewal = false;
}

static void update_majority(struct rf_leases *leases)
{
    const uint32_t size = rf_lease_cluster_size(leases);
    /* Go registries have no vote, but a registry beside them can be cut off too. */
    const bool is_isolated = size == 1 && leases->gossip.is_isolated &&
                             leases->gossip.has_go_registry && leases->gossip.services_count > 0;
    /* The seeds of a survivor may never answer. */
    const bool has_joined = leases->gossip.has_exchanged || (size == 1 && leases->was_alone);
    const bool has_majority = 2 * leases->heard_count > size && has_joined && !is_isolated;
    if (!has_majority && leases->has_majority) {
        reset_waits(leases);
    }
    if (has_majority && !leases->had_majority && size == 1 && !leases->has_snapshot) {
        leases->majority_ns = WAIT_MAX_NS;
    }
    for (size_t i = 0; has_majority && !leases->has_majority && i < RF_LEASES_STREAMS_MAX; i++) {
        leases->own->cursors[i].heartbeat = 0; /* send one now: the reply has the peer's time */
    }
    leases->has_majority = has_majority;
    leases->had_majority |= has_majority;
    if (!hears_members(leases)) {
        leases->alone_ns = 0;
    }
}

/* Whether some running member has a wait that is above `low_s` and at most `high_s`. */
static bool has_wait(const struct rf_leases *leases, uint32_t low_s, uint32_t high_s)
{
    for (uint32_t wait_s = low_s + 1; wait_s <= high_s; wait_s++) {
        if (leases->waits[wait_s] > 0) {
            return true;
        }
    }
    return false;
}

static void update_trust(struct rf_leases *leases)
{
    const bool is_alone = leases->alone_ns >= WAIT_MIN_NS;
    const bool is_cut_off = !leases->has_majority && !is_alone;
    const uint32_t trusted_s =
        greater((uint32_t)(leases->majority_ns / RF_S), (uint32_t)(leases->alone_ns / RF_S));
    if (is_cut_off != leases->is_cut_off) {
        mark_checked(leases);
    }
    if (has_wait(leases, leases->trusted_s, trusted_s) || is_cut_off != leases->is_cut_off) {
        RF_LIST_EACH(member, &leases->kept, struct rf_lease_member, kept.link) {
            rf_lease_link_set(&leases->dirty, &member->dirty, true);
        }
    }
    leases->trusted_s = trusted_s;
    leases->is_cut_off = is_cut_off;
    leases->was_alone |= is_alone;
}

void rf_lease_update(struct rf_leases *leases)
{
    rf_lease_tables_age(leases);
    if (!leases->own->has_left) { /* what it saves must not count its own departure */
        adopt_sizes(leases);
        lower_size(leases);
    }
    count_registries(leases);
    if (!leases->own->has_left) {
        raise_size(leases);
    }
    update_majority(leases);
    update_trust(leases);
    rf_lease_merge(leases);
}

void rf_leases_tick(struct rf_leases *leases, struct rf_lease_time time)
{
    RF_ASSERT(time.now_ns >= leases->time.now_ns);
    const uint64_t elapsed_ns = time.now_ns - leases->time.now_ns;
    leases->time = time;
    leases->incomplete_ns -= rf_earlier(leases->incomplete_ns, elapsed_ns);
    if (elapsed_ns >= RF_LEASES_SILENCE_NS) { /* this process was paused */
        reset_waits(leases);
    } else {
        leases->alone_ns = rf_earlier(leases->alone_ns + elapsed_ns, WAIT_MAX_NS);
        leases->majority_ns =
            leases->has_majority ? rf_earlier(leases->majority_ns + elapsed_ns, WAIT_MAX_NS) : 0;
    }
    rf_lease_timers_run(leases);
    rf_lease_update(leases);
}

void rf_leases_set_gossip(struct rf_leases *leases, const struct rf_leases_gossip *gossip)
{
    leases->gossip = *gossip;
    leases->has_gossip = true;
    const uint32_t estimate = (uint32_t)rf_earlier(
        1 + (uint64_t)greater(gossip->seeds_count, gossip->peers_count), RF_LEASES_SIZE_MAX);
    if (!leases->had_majority) {
        leases->size_estimate = estimate;
    } else if (estimate < leases->size_estimate && gossip->seeds_count >= gossip->peers_count) {
        leases->size_estimate = estimate; /* a seed turned out not to be a regfast registry */
    }
    rf_lease_update(leases);
}

/* Rounds a time up to just below the next wait that some group needs. */
static uint8_t round_wait(const struct rf_leases *leases, uint64_t elapsed_ns)
{
    uint32_t wait_s = (uint32_t)(elapsed_ns / RF_S);
    if (wait_s < RF_WAIT_S_MIN) {
        return 0;
    }
    while (wait_s < RF_WAIT_S_MAX && leases->waits[wait_s + 1] == 0) {
        wait_s++;
    }
    return (uint8_t)wait_s;
}

static uint32_t count_differing(const struct rf_leases *leases)
{
    uint32_t count = 0;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        count += table->is_connected &&
                 leases->time.now_ns - table->agreed_ns > RF_LEASES_DIFFERING_S * RF_S;
    }
    return count;
}

struct rf_leases_status rf_leases_status(const struct rf_leases *leases)
{
    const uint8_t current_s = round_wait(leases, leases->majority_ns);
    const uint8_t alone_s = round_wait(leases, leases->alone_ns);
    return (struct rf_leases_status){
        .freshness =
            {
                .current_s = current_s,
                .alone_s = alone_s > current_s ? alone_s : 0,
                .is_unavailable = !leases->has_snapshot && !leases->had_majority &&
                                  !leases->was_alone && leases->connected_count == 1,
                .may_lack_groups = leases->allows_leases && leases->incomplete_ns > 0,
                .is_warming_up = leases->incomplete_ns > 0,
            },
        .has_majority = leases->has_majority,
        .holds_failures = holds_failures(leases),
        .size = rf_lease_cluster_size(leases),
        .heard_count = leases->heard_count,
        .connected_count = leases->connected_count,
        .differing_count = count_differing(leases),
        .own_count = leases->own_leases_count,
        .tables_count = leases->tables_count,
        .drains_version = leases->drains.version,
        .settings = leases->settings,
    };
}

struct rf_lease_confirmation rf_leases_confirmation(const struct rf_leases *leases,
                                                    uint64_t version)
{
    bool is_complete = true;
    uint32_t count = 1;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        const bool has_it = table->acked_version >= version;
        is_complete &= has_it || !table->is_connected;
        count += has_it && table->is_heard &&
                 table->acked_heartbeat + RF_LEASES_SILENCE_MS > leases->time.now_ns / RF_MS;
    }
    return (struct rf_lease_confirmation){is_complete, 2 * count > rf_lease_cluster_size(leases)};
}

void rf_leases_set_digest(struct rf_leases *leases, uint64_t digest)
{
    leases->digest = digest;
}

bool rf_leases_peer_digest(const struct rf_leases *leases, const char *name, uint64_t *ret_digest)
{
    for (size_t i = 0; i < leases->tables_count; i++) {
        if (leases->tables[i]->is_connected && strcmp(leases->tables[i]->name, name) == 0) {
            *ret_digest = leases->tables[i]->digest;
            return true;
        }
    }
    return false;
}

/* ---- start and end ---- */

struct rf_leases *rf_leases_new(const struct rf_leases_config *config, struct rf_lease_time time)
{
    struct rf_leases *leases = calloc(1, sizeof(*leases));
    if (leases == NULL) {
        return NULL;
    }
    leases->time = time;
    struct rf_lease_table *own = leases->own = rf_lease_table_get(leases, config->run);
    if (own == NULL) {
        free(leases);
        return NULL;
    }
    (void)snprintf(own->name, sizeof(own->name), "%s", config->name);
    own->is_complete = own->is_heard = true;
    leases->timers_step = time.now_ns / (RF_LEASES_TICK_MS * RF_MS);
    leases->hash_seed = rf_random_seed(); /* no output depends on it */
    leases->accounts.hash_seed = leases->hash_seed;
    leases->settings = config->settings;
    leases->stamp = config->settings.size.stamp > config->settings.panic_threshold.stamp
                        ? config->settings.size.stamp
                        : config->settings.panic_threshold.stamp;
    leases->size_estimate = RF_LEASES_SIZE_MAX; /* no majority before gossip has reported */
    leases->allows_leases = config->allows_leases;
    leases->incomplete_ns = config->is_first_start ? 0 : RF_LEASES_INCOMPLETE_S * RF_S;
    rf_lease_update(leases);
    return leases;
}

int rf_leases_restore(struct rf_leases *leases, const struct rf_lease_request *member,
                      enum rf_member_reason reason, uint64_t since_ms)
{
    leases->has_snapshot = true;
    const struct rf_lease_value value = {.fields = *member, .reason = reason, .since_ms = since_ms};
    struct rf_lease_member *kept = rf_lease_member_get(leases, member->group, member->id);
    struct rf_lease_record *record = kept != NULL ? rf_lease_record_new(kept, &value) : NULL;
    if (record == NULL) {
        return -ENOMEM;
    }
    rf_lease_keep(leases, record);
    return 0;
}

uint64_t rf_leases_leave(struct rf_leases *leases)
{
    leases->own->has_left = true;
    return ++leases->own->version;
}

static void free_member(struct rf_hash_table_link *link, void *context)
{
    struct rf_lease_member *member = RF_CONTAINER(link, struct rf_lease_member, by_name);
    rf_lease_record_unref(member->listed);
    rf_lease_record_unref(member->failed);
    member->listed = NULL;
    rf_lease_charge_set(&((struct rf_leases *)context)->accounts, &member->charge, NULL, 0, false);
    member->dirty.is_linked = member->changed.is_linked = false;
    rf_lease_member_free_if_unused(context, member);
}

void rf_leases_free(struct rf_leases *leases)
{
    if (leases == NULL) {
        return;
    }
    leases->own = NULL;
    while (leases->tables_count > 0) {
        rf_lease_table_drop(leases, 0);
    }
    rf_hash_table_visit(&leases->members, free_member, leases);
    rf_hash_table_fini(&leases->members);
    rf_hash_table_fini(&leases->groups);
    rf_hash_table_fini(&leases->accounts.by_token);
    rf_drain_map_fini(&leases->drains);
    free(leases);
}
