/* SPDX-License-Identifier: MIT
 *
 * outage.c - decides whether missing renewals are evidence that members have died.
 *
 * They are not if nearly all members are silent, because their path to the registries has then
 * probably failed. Nor are they if this registry has lost its majority, and its members have moved
 * to other registries. rules.h defines the terms "late", "silent" and "hold".
 */
#include <sys/param.h>

#include "core/lease/private.h"

/* A client that finds no majority elsewhere comes back with its next renewal. A second PUT within
 * this time may still belong to its first search. */
constexpr uint64_t STAY_NS = 2 * RF_S;

/* ---- counting ---- */

static bool is_visitor(const struct rf_leases *leases, const struct rf_lease_member *member)
{
    return member->visited_ns > leases->visitors.since_ns;
}

/* Returns true once there are enough hosts for silence. */
static bool add_late_host(struct rf_lease_late_hosts *late, const struct rf_lease_member *member)
{
    if (late->hosts.count == RF_LEASE_SILENT_HOSTS_MIN) {
        return true;
    }
    late->members[late->hosts.count] = member; /* it counts only if its host is new */
    return rf_lease_hosts_add(&late->hosts, member->listed->value.lease->member.addr);
}

static void count_late_host(struct rf_lease_late_hosts *late, const struct rf_lease_member *member,
                            int step)
{
    if (!late->is_valid || !member->is_late) {
        return;
    }
    if (step > 0) {
        (void)add_late_host(late, member);
        return;
    }
    for (size_t i = 0; i < late->hosts.count; i++) {
        late->is_valid &= late->members[i] != member;
    }
}

void rf_lease_count_member(struct rf_leases *leases, struct rf_lease_member *member, int step)
{
    if (!rf_lease_member_is_running(member)) {
        return;
    }
    const size_t one = (size_t)step;
    const uint32_t ttl_s = member->listed->value.lease->member.ttl_s;
    leases->running_count += one;
    leases->wait_counts[rf_freshness_wait_s(ttl_s)] += one;
    if (ttl_s == 0) { /* a gossiping member that was restored from disk */
        return;
    }
    const size_t late = member->is_late ? one : 0;
    leases->lateness.count += one;
    leases->lateness.late_count += late;
    member->group->lateness.count += one;
    member->group->lateness.late_count += late;
    count_late_host(&leases->late_hosts, member, step);
    if (is_visitor(leases, member)) {
        leases->visitors.count += one;
        leases->visitors.expired_count += member->is_expired ? one : 0;
        leases->visitors.stayed_count += member->has_stayed ? one : 0;
    }
}

/* ---- members that stay ---- */

void rf_lease_note_visit(struct rf_leases *leases, struct rf_lease_member *member)
{
    rf_lease_count_member(leases, member, -1);
    if (is_visitor(leases, member)) {
        member->has_stayed |= leases->time.now_ns - member->visited_ns >= STAY_NS;
    } else {
        member->visited_ns = leases->time.now_ns;
        member->has_stayed = false;
    }
    rf_lease_count_member(leases, member, +1);
}

void rf_lease_update_visitors(struct rf_leases *leases)
{
    struct rf_lease_visitors *visitors = &leases->visitors;
    const bool are_renewing =
        rf_lease_holds_renewed_lease(leases) &&
        (visitors->is_decided || 2 * visitors->expired_count <= visitors->count);
    if (leases->alone_ns == 0 || (leases->lateness.count > 0 && !are_renewing)) {
        visitors->renewing_ns = 0;
        visitors->is_decided = false;
    }
}

uint64_t rf_lease_leases_alone_ns(const struct rf_leases *leases)
{
    const struct rf_lease_visitors *visitors = &leases->visitors;
    const bool have_stayed =
        visitors->stayed_count > 0 && 2 * visitors->stayed_count >= visitors->count;
    return have_stayed || visitors->is_decided || leases->lateness.count == 0
               ? visitors->renewing_ns
               : 0;
}

/* ---- holds ---- */

/* Without a majority, the members of other registries are late even if they are well. They are no
 * longer listed once this registry is alone. */
static bool can_judge_silence(const struct rf_leases *leases)
{
    return leases->has_majority || leases->visitors.is_decided;
}

static void find_late_hosts(struct rf_leases *leases)
{
    leases->late_hosts = (struct rf_lease_late_hosts){.is_valid = true};
    RF_LEASE_MEMBER_EACH(member, leases)
    {
        if (rf_lease_member_is_running(member) && member->is_late &&
            rf_lease_ttl_s(&member->listed->value) != 0 &&
            add_late_host(&leases->late_hosts, member)) {
            return;
        }
    }
}

static bool is_cluster_silent(struct rf_leases *leases)
{
    if (!can_judge_silence(leases) || 2 * leases->lateness.late_count <= leases->lateness.count) {
        return false;
    }
    if (!leases->late_hosts.is_valid) {
        find_late_hosts(leases);
    }
    return rf_lease_is_silent_cluster(leases->lateness, &leases->late_hosts.hosts);
}

static bool is_silent(const struct rf_leases *leases, const struct rf_lease_group *group)
{
    return leases->holds.is_cluster_silent && rf_lease_is_silent_group(group->lateness);
}

/* For how long the expiry of `member` holds its group. Members return from an outage one by one, so
 * an expiry shortly after the silence counts too. */
static uint64_t hold_time_ns(const struct rf_leases *leases, const struct rf_lease_member *member)
{
    const struct rf_lease_group *group = member->group;
    if (is_silent(leases, group)) {
        return rf_freshness_wait_s(group->ttl_s) * RF_S;
    }
    if (member->is_kept || leases->time.now_ns >= group->grace_end_ns) {
        return 0;
    }
    return group->grace_end_ns - leases->time.now_ns;
}

static void remember_silence(const struct rf_leases *leases)
{
    RF_MAP_EACH(group, &leases->groups, struct rf_lease_group) {
        if (is_silent(leases, group)) {
            group->grace_end_ns = leases->time.now_ns + rf_freshness_wait_s(group->ttl_s) * RF_S;
        }
    }
}

bool rf_lease_hold(struct rf_leases *leases, const struct rf_lease_member *member)
{
    struct rf_lease_holds *holds = &leases->holds;
    struct rf_lease_group *group = member->group;
    const bool has_hold = rf_list_has(&holds->groups, &group->held);
    const uint64_t left_ns = hold_time_ns(leases, member);
    if (holds->is_ending || left_ns == 0 || (has_hold && member->is_kept)) {
        return has_hold;
    }
    if (!has_hold) {
        group->hold_limit_ns = leases->time.now_ns + RF_LEASE_HOLD_S_MAX * RF_S;
        rf_list_append(&holds->groups, &group->held);
        holds->count++;
        group->hold_left_ns = 0;
    }
    /* Each new expiry restarts the wait, or a network that comes and goes would use it up. */
    group->hold_left_ns = MAX(group->hold_left_ns, left_ns);
    holds->left_ns = MAX(holds->left_ns, group->hold_left_ns);
    return true;
}

void rf_lease_end_hold(struct rf_leases *leases, struct rf_lease_group *group)
{
    leases->holds.count -= rf_list_has(&leases->holds.groups, &group->held);
    rf_list_set(&leases->holds.groups, &group->held, false);
}

/* Returns whether a hold has ended. */
static bool count_down(struct rf_leases *leases, uint64_t elapsed_ns)
{
    struct rf_lease_holds *holds = &leases->holds;
    const size_t count = holds->count;
    holds->left_ns = 0;
    struct rf_lease_group *next = RF_LIST_FIRST(&holds->groups, struct rf_lease_group, held);
    while (next != nullptr) {
        struct rf_lease_group *group = next;
        next = RF_LIST_NEXT(group, struct rf_lease_group, held);
        if (can_judge_silence(leases) && !is_silent(leases, group)) {
            group->hold_left_ns -= MIN(group->hold_left_ns, elapsed_ns);
        }
        if (group->hold_left_ns == 0 || leases->time.now_ns >= group->hold_limit_ns) {
            rf_lease_end_hold(leases, group);
        } else {
            holds->left_ns = MAX(holds->left_ns, group->hold_left_ns);
        }
    }
    return holds->count < count;
}

static bool must_await(const struct rf_leases *leases, const struct rf_lease_table *peer)
{
    /* After a restart of all registries, a peer with saved members starts its hold only after its
     * wait. */
    if (peer->keeps_restored && peer->is_heard && !leases->has_snapshot) {
        return true;
    }
    /* The hold of a peer that fails lasts for the rest of its time. */
    const int64_t end_ns =
        peer->heartbeat_ns + (int64_t)(RF_LEASES_SILENCE_NS + peer->hold_left_ns);
    return peer->hold_left_ns > 0 && (int64_t)leases->time.now_ns < end_ns;
}

/* A registry that was away cannot know which members its peers keep, so its leased groups are stale
 * until their holds have ended. Returns whether the last such peer has reported the end of its
 * hold. */
static bool follow_peers(struct rf_leases *leases)
{
    struct rf_lease_holds *holds = &leases->holds;
    const bool was_peer_heard = holds->is_peer_heard;
    if (!holds->awaits_peer) {
        holds->awaited_since_ns = leases->time.now_ns;
    }
    holds->awaits_peer = holds->is_peer_heard = false;
    for (size_t i = 0; holds->was_away && i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (must_await(leases, table)) {
            holds->awaits_peer = true;
            holds->is_peer_heard |= table->is_heard;
        }
    }
    holds->was_away &= holds->awaits_peer || leases->majority_ns < RF_WAIT_S_MIN * RF_S;
    return was_peer_heard && !holds->awaits_peer;
}

void rf_lease_update_holds(struct rf_leases *leases)
{
    struct rf_lease_holds *holds = &leases->holds;
    holds->is_ending = follow_peers(leases);
    /* The holds of this registry end with those of its peers, which began earlier. */
    struct rf_lease_group *group;
    while (holds->is_ending &&
           (group = RF_LIST_FIRST(&holds->groups, struct rf_lease_group, held)) != nullptr) {
        rf_lease_end_hold(leases, group);
    }
    /* The rest can visit every member, which is too slow to do for each write. */
    const uint64_t elapsed_ns = leases->time.now_ns - holds->updated_ns;
    if (elapsed_ns < RF_LEASES_TICK_MS * RF_MS) {
        return;
    }
    holds->updated_ns = leases->time.now_ns;
    holds->is_cluster_silent = is_cluster_silent(leases);
    if (holds->is_cluster_silent) {
        remember_silence(leases);
    }
    holds->is_ending |= count_down(leases, elapsed_ns);
}
