/* SPDX-License-Identifier: MIT
 *
 * cluster.c - tracks the cluster size, the majority, and how current this registry is.
 *
 * A peer is "heard" if its heartbeat arrived in the last 3 s, and "connected" if the heartbeat was
 * not relayed. Each peer's latest heartbeat is stored in the copy of that peer's lease table.
 *
 * This registry's state is decided for each member, using the member's "wait": its TTL, clamped to
 * 3..60 s. The registry is "current" if it has heard a majority for that long. Otherwise it is
 * "alone" if members have been able to reach it for that long, and "stale" if not. leases.h has the
 * details.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lease/private.h"
#include "core/lease/rules.h"

constexpr uint64_t WAIT_MIN_NS = RF_WAIT_S_MIN * RF_S;
constexpr uint64_t WAIT_MAX_NS = RF_WAIT_S_MAX * RF_S;
constexpr uint64_t WARM_UP_NS = RF_LEASES_INCOMPLETE_S * RF_S;

/* Workers rely on a confirmation for at most this long, so they stop soon if the table does. */
constexpr int CONFIRMATION_MS = 500;

static void mark_checked(struct rf_leases *leases)
{
    RF_LIST_EACH(member, &leases->checked, struct rf_lease_member, checked) {
        rf_list_set(&leases->dirty, &member->dirty, true);
    }
}

/* ---- the size ---- */

uint32_t rf_lease_cluster_size(const struct rf_leases *leases)
{
    const struct rf_lease_settings *settings = &leases->settings;
    return settings->size.stamp != 0 ? settings->size.value
                                     : MAX(leases->size_estimate, settings->size_estimate);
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
           leases->time.now_ns - table->direct_heartbeat_ns < RF_LEASES_SILENCE_NS;
}

/* Adopts the newest cluster size that a connected peer reports. A peer that is not connected yet is
 * skipped. It sends its size before its first heartbeat, but counts toward the majority only after
 * that heartbeat. Adopting a larger size in between could cost this registry its majority. */
static void adopt_sizes(struct rf_leases *leases)
{
    struct rf_lease_settings *settings = &leases->settings;
    uint32_t estimate = 0;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (!is_direct(leases, table)) {
            continue;
        }
        estimate = MAX(estimate, table->size_estimate);
        if (table->size.stamp > settings->size.stamp ||
            (table->size.stamp == settings->size.stamp &&
             table->size.value > settings->size.value)) {
            settings->size = table->size;
        }
    }
    settings->size_estimate = estimate != 0 ? estimate : settings->size_estimate;
}

/* Lowers the cluster size by one for each peer that has shut down cleanly, once this registry has
 * heard a majority for 3 s. Several registries see the same shutdown, so `left_runs` records which
 * peers have already been subtracted. */
static void lower_size(struct rf_leases *leases)
{
    struct rf_lease_size *size = &leases->settings.size;
    for (size_t i = 0; leases->majority_ns >= WAIT_MIN_NS && i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (table->has_left && table->was_connected && has_heartbeat(leases, table) &&
            !is_accounted_for(size, table->run)) {
            set_size(leases, MAX(rf_lease_cluster_size(leases) - 1, 1));
            memmove(&size->left_runs[1], &size->left_runs[0],
                    sizeof(size->left_runs) - sizeof(size->left_runs[0]));
            size->left_runs[0] = table->run;
        }
    }
}

/* Raises the cluster size to the number of connected registries. If the size is only an estimate
 * and is greater than 1, it becomes the stored setting once that many registries are connected. */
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
                              !rf_lease_table_is_superseded(leases, table);
        const bool is_responsive = is_heard && (int64_t)leases->time.now_ns - table->heartbeat_ns <
                                                   (int64_t)RF_LEASES_SILENCE_NS / 2;
        is_changed |= is_heard != table->is_heard || is_responsive != table->is_responsive;
        if (is_heard != table->is_heard) { /* the leases of an unheard registry count as late */
            rf_lease_table_set_dirty(leases, table);
        }
        if (table->is_heard && !is_heard) {
            rf_lease_finish_revocation(leases, table);
        }
        table->is_responsive = is_responsive;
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

static bool holds_failures(const struct rf_leases *leases)
{
    const bool is_alone_by_leases = !leases->has_majority && leases->alone_ns >= WAIT_MIN_NS &&
                                    rf_lease_holds_renewed_lease(leases);
    return (rf_lease_cluster_size(leases) > 1 || leases->gossip.has_go_registry) &&
           leases->gossip.services_count > 0 && !is_alone_by_leases;
}

/* Whether lease renewals or gossip show that members can reach this registry. Also returns true if
 * the cluster is known to have no running members. */
static bool hears_members(const struct rf_leases *leases)
{
    const struct rf_leases_gossip *gossip = &leases->gossip;
    if (rf_lease_holds_renewed_lease(leases) ||
        (gossip->services_count > 0 && !gossip->is_isolated)) {
        return true;
    }
    return (gossip->has_exchanged || rf_lease_cluster_size(leases) == 1) &&
           gossip->services_count == 0 && leases->running_count == 0;
}

static void reset_waits(struct rf_leases *leases)
{
    leases->majority_ns = leases->alone_ns = 0;
    leases->has_majority = leases->has_renewal = false;
    leases->visitors = (struct rf_lease_visitors){.since_ns = leases->time.now_ns};
    leases->holds.was_away = true;
}

static void begin_absence(struct rf_leases *leases)
{
    leases->absences_count++;
    reset_waits(leases);
}

/* Whether a peer has been unable to deliver its data for 3 s. On a path that loses large packets,
 * each new stream still delivers a heartbeat before it stalls. */
static bool is_stalled(const struct rf_leases *leases, const struct rf_lease_table *peer)
{
    return peer->behind_since_ns != 0 &&
           peer->status_received_ns - peer->behind_since_ns >= RF_LEASES_SILENCE_NS &&
           leases->time.now_ns - peer->status_received_ns < RF_LEASES_BACKLOG_NS;
}

/* Whether a peer's data is late. This registry then knows that it lacks members, and is not alone.
 */
static bool awaits_data(const struct rf_leases *leases)
{
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *peer = leases->tables[i];
        const bool is_late =
            peer->streams_count > 0 && peer->behind_since_ns != 0 &&
            leases->time.now_ns - peer->behind_since_ns >= RF_LEASES_SILENCE_NS / 2;
        if (is_late || is_stalled(leases, peer)) {
            return true;
        }
    }
    return false;
}

/* Whether a majority is heard even without the peers that have yet to deliver their data. */
static bool has_data_of_majority(const struct rf_leases *leases)
{
    uint32_t count = leases->heard_count;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        count -= table->is_connected && !table->is_caught_up && table->behind_since_ns != 0;
    }
    return 2 * count > rf_lease_cluster_size(leases);
}

static void update_majority(struct rf_leases *leases)
{
    const uint32_t size = rf_lease_cluster_size(leases);
    /* Registries of the legacy Go implementation are not counted in the cluster size. So only
     * gossip can show that this registry is cut off from them. */
    const bool is_isolated = size == 1 && leases->gossip.is_isolated &&
                             leases->gossip.has_go_registry && leases->gossip.services_count > 0;
    /* A majority also requires that this registry has joined the cluster. Normally that means that
     * gossip has exchanged state with another node, which never happens if all other registries are
     * permanently gone. So with a cluster size of 1, the registry also counts as joined once
     * members have been able to reach it for 3 s. */
    const bool has_joined = leases->gossip.has_exchanged || (size == 1 && leases->was_alone);
    uint32_t count = leases->heard_count;
    for (size_t i = 0; i < leases->tables_count; i++) {
        count -= leases->tables[i]->is_heard && is_stalled(leases, leases->tables[i]);
    }
    const bool has_majority = 2 * count > size && has_joined && !is_isolated;
    if (!has_majority && leases->has_majority) {
        begin_absence(leases);
    }
    if (has_majority && !leases->had_majority && size == 1) {
        leases->has_skipped_wait = !leases->has_snapshot;
        leases->majority_ns = leases->has_skipped_wait ? WAIT_MAX_NS : 0;
        leases->resumable_waits = UINT64_MAX;
    }
    for (size_t i = 0; has_majority && !leases->has_majority && i < RF_LEASES_STREAMS_MAX; i++) {
        /* This registry has just gained a majority. Resetting the cursor sends the peer a heartbeat
         * at once. The reply says how long the peer has heard a majority. This registry adopts that
         * time if it exceeds its own, and so becomes current sooner. */
        leases->own->cursors[i].heartbeat = 0;
    }
    leases->has_majority = has_majority;
    leases->had_majority |= has_majority;
    if (!hears_members(leases) || (leases->majority_ns < WAIT_MIN_NS && awaits_data(leases))) {
        leases->alone_ns = 0;
    }
    rf_lease_update_visitors(leases);
}

/* Decides which groups need not wait again after a gap. A majority of runs that this registry knew
 * before the gap has every confirmed lease, whereas a new run may have lost some. The gap must be
 * too short for a lease to begin and expire unseen, including the 3 s that it took to notice it. A
 * single registry misses no write in a gap, so its length does not matter. */
static void update_resumption(struct rf_leases *leases)
{
    const uint32_t size = rf_lease_cluster_size(leases);
    const uint64_t gap_ns = size > 1 ? leases->time.now_ns - leases->synchronized_ns : 0;
    leases->resumable_waits &= ~rf_freshness_waits_up_to((gap_ns + RF_LEASES_SILENCE_NS) / RF_S);
    uint32_t known_count = 1;
    for (size_t i = 0; i < leases->tables_count; i++) {
        struct rf_lease_table *table = leases->tables[i];
        table->is_caught_up &= table->is_heard && leases->has_majority;
        known_count += table->is_known && table->is_caught_up;
    }
    leases->is_synchronized = leases->has_majority && 2 * known_count > size;
    if (!leases->is_synchronized) {
        if (leases->majority_ns < WAIT_MIN_NS) {
            return;
        }
        leases->resumable_waits = 0; /* this majority has new runs, so every wait starts over */
    }
    leases->resumable_waits |= rf_freshness_waits_up_to(leases->majority_ns / RF_S);
    leases->synchronized_ns = leases->time.now_ns;
    for (size_t i = 0; i < leases->tables_count; i++) {
        leases->tables[i]->is_known |= leases->tables[i]->is_heard;
    }
}

/* Whether any running member has a wait above `low_s` and at most `high_s`. A member's wait is its
 * TTL, clamped to RF_WAIT_S_MIN..RF_WAIT_S_MAX. */
static bool has_wait(const struct rf_leases *leases, uint32_t low_s, uint32_t high_s)
{
    for (uint32_t wait_s = low_s + 1; wait_s <= high_s; wait_s++) {
        if (leases->wait_counts[wait_s] > 0) {
            return true;
        }
    }
    return false;
}

static void update_trust(struct rf_leases *leases)
{
    const bool is_alone = leases->alone_ns >= WAIT_MIN_NS;
    const bool is_cut_off = !leases->has_majority && !is_alone;
    const uint64_t trusted_ns = MAX(leases->majority_ns, rf_lease_leases_alone_ns(leases));
    /* The members of a peer's hold may be on their way back, so they get a whole wait. */
    const uint64_t awaited_ns = leases->holds.awaits_peer
                                    ? leases->time.now_ns - leases->holds.awaited_since_ns
                                    : UINT64_MAX;
    const uint32_t trusted_s = (uint32_t)(MIN(trusted_ns, awaited_ns) / RF_S);
    if (is_cut_off != leases->is_cut_off) {
        mark_checked(leases);
    }
    if (has_wait(leases, leases->trusted_s, trusted_s) || is_cut_off != leases->is_cut_off ||
        leases->holds.is_ending) {
        RF_LIST_EACH(member, &leases->kept, struct rf_lease_member, kept) {
            rf_list_set(&leases->dirty, &member->dirty, true);
        }
    }
    leases->trusted_s = trusted_s;
    leases->is_cut_off = is_cut_off;
    leases->was_alone |= is_alone;
}

void rf_lease_detect_restart(struct rf_leases *leases, const struct rf_lease_request *request)
{
    const uint64_t uptime_ns = leases->time.now_ns - leases->started_ns;
    const uint64_t started_ms = leases->time.wall_us / 1000 - uptime_ns / RF_MS;
    if (!leases->has_skipped_wait || uptime_ns >= WAIT_MAX_NS ||
        rf_lease_cluster_size(leases) > 1 || !rf_lease_was_registered_before(request, started_ms)) {
        return;
    }
    leases->has_skipped_wait = false;
    leases->majority_ns = MIN(leases->majority_ns, uptime_ns);
    leases->resumable_waits = 0;
    update_trust(leases);
}

void rf_lease_detect_replacement(struct rf_leases *leases, const struct rf_lease_member *member,
                                 const struct rf_lease_request *request)
{
    /* A registry that has no majority yet may still learn that its peers are older. */
    if (leases->has_snapshot || leases->warm_up_left_ns == 0 ||
        leases->majority_ns <= WAIT_MIN_NS) {
        return;
    }
    /* The registries share the warm-up of the oldest one, so it shows the age of the cluster. */
    const uint64_t age_ms = (WARM_UP_NS - leases->warm_up_left_ns) / RF_MS;
    const uint64_t started_ms = leases->time.wall_us / 1000 - age_ms;
    if (member->group->has_returned || !rf_lease_was_registered_before(request, started_ms)) {
        return;
    }
    member->group->has_returned = true;
    /* A shorter time would make the registry unready, and so keep the other members away. */
    leases->majority_ns = WAIT_MIN_NS;
    leases->visitors.renewing_ns = MIN(leases->visitors.renewing_ns, WAIT_MIN_NS);
    leases->resumable_waits = 0;
    leases->returned_ns = leases->time.now_ns;
    update_trust(leases);
}

void rf_lease_adopt_majority(struct rf_leases *leases, uint64_t peer_ns)
{
    if (leases->returned_ns != 0) { /* the peer may not have seen that member yet */
        peer_ns = MIN(peer_ns, WAIT_MIN_NS + leases->time.now_ns - leases->returned_ns);
    }
    leases->majority_ns = MAX(leases->majority_ns, peer_ns);
}

/* What rf_leases_confirmation will return at `time_ns`, if no more messages arrive. */
static struct rf_lease_confirmation confirmation_at(const struct rf_leases *leases,
                                                    uint64_t version, uint64_t time_ns)
{
    bool is_complete = true;
    uint32_t count = 1;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        const bool has_it = table->acked_version >= version;
        is_complete &= has_it || !table->is_connected;
        count += has_it && table->is_heard &&
                 table->acked_heartbeat + RF_LEASES_SILENCE_MS > time_ns / RF_MS;
    }
    return (struct rf_lease_confirmation){is_complete, 2 * count > rf_lease_cluster_size(leases)};
}

/* Tells the workers which of their leases a majority confirms. */
static void publish_confirmation(struct rf_leases *leases)
{
    if (leases->renewals == nullptr) {
        return;
    }
    const uint64_t now_ns = leases->time.now_ns;
    const uint64_t until_ns =
        now_ns - now_ns % (RF_LEASES_TICK_MS * RF_MS) + CONFIRMATION_MS * RF_MS;
    /* After a pause or the loss of the majority, the table must see a PUT itself. */
    const bool is_allowed = leases->has_majority && leases->has_renewal && !leases->own->has_left;
    uint64_t greatest = 0;
    for (size_t i = 0; is_allowed && i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        const uint64_t version = table == leases->own ? table->version : table->acked_version;
        if (table->is_heard && version > greatest &&
            confirmation_at(leases, version, until_ns).is_confirmed) {
            greatest = version;
        }
    }
    rf_renewals_confirm(leases->renewals, greatest, until_ns);
}

void rf_lease_update(struct rf_leases *leases)
{
    rf_lease_tables_age(leases);
    /* A registry that is shutting down does not change the cluster size. It saves the size for its
     * next start, and that size must still count this registry. */
    if (!leases->own->has_left) {
        adopt_sizes(leases);
        lower_size(leases);
    }
    count_registries(leases);
    if (!leases->own->has_left) {
        raise_size(leases);
    }
    update_majority(leases);
    publish_confirmation(leases);
    update_resumption(leases);
    rf_lease_update_holds(leases);
    update_trust(leases);
    rf_lease_merge(leases);
    const uint32_t alone_s = (uint32_t)(rf_lease_leases_alone_ns(leases) / RF_S);
    leases->visitors.is_decided |=
        alone_s >= RF_WAIT_S_MIN && !has_wait(leases, alone_s, RF_WAIT_S_MAX);
}

void rf_leases_tick(struct rf_leases *leases, struct rf_lease_time time)
{
    RF_ASSERT(time.now_ns >= leases->time.now_ns);
    const uint64_t elapsed_ns = time.now_ns - leases->time.now_ns;
    leases->time = time;
    if (elapsed_ns >= RF_LEASES_SILENCE_NS) { /* this process was paused */
        begin_absence(leases);
    } else {
        leases->alone_ns = rf_earlier(leases->alone_ns + elapsed_ns, WAIT_MAX_NS);
        leases->visitors.renewing_ns =
            rf_earlier(leases->visitors.renewing_ns + elapsed_ns, WAIT_MAX_NS);
        if (leases->has_majority) {
            /* Without a majority, a load balancer may keep the members away. */
            leases->warm_up_left_ns -= rf_earlier(leases->warm_up_left_ns, elapsed_ns);
            /* Time alone does not make this registry current before it has the data. */
            const bool may_be_current =
                leases->majority_ns >= WAIT_MIN_NS || has_data_of_majority(leases);
            leases->majority_ns = rf_earlier(leases->majority_ns + elapsed_ns,
                                             may_be_current ? WAIT_MAX_NS : WAIT_MIN_NS - 1);
        }
    }
    rf_lease_timers_run(leases);
    rf_lease_update(leases);
}

void rf_leases_set_gossip(struct rf_leases *leases, const struct rf_leases_gossip *gossip)
{
    leases->gossip = *gossip;
    leases->has_gossip = true;
    const uint32_t estimate = (uint32_t)rf_earlier(
        1 + (uint64_t)MAX(gossip->seeds_count, gossip->peers_count), RF_LEASES_SIZE_MAX);
    if (!leases->had_majority) {
        leases->size_estimate = estimate;
    } else if (estimate < leases->size_estimate && gossip->seeds_count >= gossip->peers_count) {
        /* Once this registry has had a majority, the estimate may only drop. It drops when the
         * -registries option turns out to name fewer regfast registries than first assumed. */
        leases->size_estimate = estimate;
    }
    rf_lease_update(leases);
}

/* Rounds `elapsed_ns` to seconds, so that the status changes only when the time reaches a running
 * member's wait. The result is 1 s less than the shortest wait that is not reached yet, or
 * RF_WAIT_S_MAX if all are reached. For example, with waits of 10 s and 30 s, any time from 10 s to
 * 29 s gives 29. A time below RF_WAIT_S_MIN gives 0. */
static uint8_t round_wait(const struct rf_leases *leases, uint64_t elapsed_ns)
{
    uint32_t wait_s = (uint32_t)(elapsed_ns / RF_S);
    if (wait_s < RF_WAIT_S_MIN) {
        return 0;
    }
    while (wait_s < RF_WAIT_S_MAX && leases->wait_counts[wait_s + 1] == 0) {
        wait_s++;
    }
    return (uint8_t)wait_s;
}

/* The timers restart at 3 s for a returning member, which leaves a short TTL no wait at all. */
static bool has_member_just_returned(const struct rf_leases *leases)
{
    return leases->returned_ns != 0 && leases->time.now_ns - leases->returned_ns < WAIT_MIN_NS;
}

/* A registry that stays alone must deny unknown groups at some time too. */
static bool is_warming_up(const struct rf_leases *leases)
{
    return leases->warm_up_left_ns > 0 && (leases->has_majority || leases->alone_ns < WARM_UP_NS);
}

/* A registry that is alone does not claim to be up to date, so its absence needs no verification. A
 * peer that ends the warm-up early has also supplied the members. */
static bool awaits_gossip(const struct rf_leases *leases)
{
    const struct rf_leases_gossip *gossip = &leases->gossip;
    return (is_warming_up(leases) && !gossip->has_verified_start) ||
           (leases->has_majority && gossip->verified_absences_count != leases->absences_count);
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
    const uint8_t leases_alone_s = round_wait(leases, rf_lease_leases_alone_ns(leases));
    const uint8_t alone_s =
        leases_alone_s == 0 && leases->alone_ns >= WAIT_MIN_NS ? RF_WAIT_S_MIN : leases_alone_s;
    return (struct rf_leases_status){
        .freshness =
            {
                .current_s = current_s,
                .alone_s = alone_s > current_s ? alone_s : 0,
                .resumed_waits = rf_freshness_waits_up_to(current_s) |
                                 (leases->is_synchronized ? leases->resumable_waits : 0),
                .is_unavailable = !leases->has_snapshot && !leases->had_majority &&
                                  !leases->was_alone && leases->connected_count == 1,
                .awaits_gossip = awaits_gossip(leases),
                .is_warming_up = is_warming_up(leases),
                .awaits_hold = leases->holds.awaits_peer || has_member_just_returned(leases),
            },
        .has_majority = leases->has_majority,
        .majority_s = (uint32_t)(leases->majority_ns / RF_S),
        .holds_failures = holds_failures(leases),
        .absences_count = leases->absences_count,
        .size = rf_lease_cluster_size(leases),
        .heard_count = leases->heard_count,
        .connected_count = leases->connected_count,
        .differing_count = count_differing(leases),
        .own_count = leases->own_leases_count,
        .holds_count = leases->holds.count,
        .tables_count = leases->tables_count,
        .drains_version = leases->marks.version,
        .settings = leases->settings,
    };
}

struct rf_lease_confirmation rf_leases_confirmation(const struct rf_leases *leases,
                                                    uint64_t version)
{
    return confirmation_at(leases, version, leases->time.now_ns);
}

void rf_leases_set_digest(struct rf_leases *leases, uint64_t digest)
{
    leases->digest = digest;
}

struct rf_secret rf_leases_secret(const struct rf_leases *leases)
{
    return leases->secret;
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
    if (leases == nullptr) {
        return nullptr;
    }
    leases->time = time;
    leases->started_ns = time.now_ns;
    leases->members_seed = rf_random_seed();
    struct rf_lease_table *own = leases->own = rf_lease_table_get(leases, config->run);
    if (own == nullptr) {
        free(leases);
        return nullptr;
    }
    snprintf(own->name, sizeof(own->name), "%s", config->name);
    own->is_complete = own->is_heard = true;
    leases->timers_step = time.now_ns / (RF_LEASES_TICK_MS * RF_MS);
    leases->settings = config->settings;
    leases->stamp = MAX(config->settings.size.stamp, config->settings.panic_threshold.stamp);
    /* Assume the largest cluster until gossip reports, so that no majority is assumed too early. */
    leases->size_estimate = RF_LEASES_SIZE_MAX;
    leases->saved_ms = config->saved_ms;
    leases->secret = config->secret;
    leases->hosts.port = config->host_probe_port;
    leases->warm_up_left_ns = WARM_UP_NS;
    reset_waits(leases);
    rf_lease_update(leases);
    return leases;
}

int rf_leases_restore(struct rf_leases *leases, const struct rf_lease *member)
{
    leases->has_snapshot = true;
    const struct rf_lease_value value = {.lease = member};
    struct rf_lease_member *kept =
        rf_lease_member_get(leases, member->member.group, member->member.id);
    struct rf_lease_record *record = kept != nullptr ? rf_lease_record_new(kept, &value) : nullptr;
    if (record == nullptr) {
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

void rf_leases_free(struct rf_leases *leases)
{
    if (leases == nullptr) {
        return;
    }
    leases->own = nullptr;
    while (leases->tables_count > 0) {
        rf_lease_table_drop(leases, 0);
    }
    RF_LEASE_MEMBER_EACH(member, leases)
    {
        rf_lease_stop_probing(leases, member);
        rf_lease_record_unref(member->listed);
        rf_lease_record_unref(member->failed_check);
        rf_lease_charge_clear(&leases->accounts, &member->charges);
        rf_hash_table_remove(&leases->members, &member->link);
        free(member);
    }
    rf_hash_table_fini(&leases->members);
    RF_MAP_EACH(group, &leases->groups, struct rf_lease_group) {
        free((void *)group->probed.members);
    }
    rf_map_fini(&leases->groups);
    rf_map_fini(&leases->hosts.by_name);
    rf_map_fini(&leases->accounts.by_token);
    rf_map_fini(&leases->marks.by_name);
    free(leases);
}
