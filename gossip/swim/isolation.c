/* SPDX-License-Identifier: MIT
 *
 * isolation.c - detects that this registry is isolated from the cluster. Not in memberlist.
 *
 * A node that loses its network finds all peers silent and would declare them dead one by one. A
 * registry would then route clients away from live members. So before it declares a suspect dead, a
 * registry runs an isolation check: it pings up to 16 nodes at once. It is not isolated if another
 * registry responds, or a quarter of the targets. A refused connection is no response:
 * a firewall may reject all traffic of this node.
 *
 * While the registry is isolated, suspicions do not expire and checks run back to back. Dead
 * messages from other nodes still apply.
 *
 * A registry that hears no majority of registries monitors: it checks once per probe interval, and
 * asks only nodes without RF_PEER_TAG, since the registries that it hears may share its partition.
 * One response is then enough: the registry serves the members that it hears.
 *
 * The pings name no node: any response from the address proves reachability.
 */
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

constexpr int TIMEOUT_MULT = 3; /* length of a check; a lost SYN is retransmitted after 1 s */
/* per check; other targets show whether only registries are gone */
constexpr int REGISTRIES_MAX = 8;

static uint64_t round_ns(const struct rf_swim *swim)
{
    return TIMEOUT_MULT * swim->config.probe_timeout_ns;
}

/* ---- one check ---- */

static bool is_target(const struct rf_node *node, const void *context)
{
    const struct rf_swim *swim = context;
    const struct rf_swim_isolation *isolation = &swim->isolation;
    for (size_t i = 0; i < isolation->targets_count; i++) {
        if (rf_address_equal(&isolation->targets[i].address, rf_node_destination(node))) {
            return false;
        }
    }
    return node != swim->self && rf_node_is_live(node) &&
           !(isolation->mode.is_monitoring && rf_node_is_peer(node));
}

static void add_target(struct rf_swim *swim, const struct rf_node *node)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    RF_ASSERT(isolation->targets_count < RF_SWIM_ISOLATION_TARGETS_MAX);
    RF_ASSERT(node != swim->self);
    isolation->targets[isolation->targets_count++] = (struct rf_swim_isolation_target){
        .address = *rf_node_destination(node), .is_registry = node->is_registry};
    rf_swim_ping_direct(swim, rf_node_destination(node), rf_slice(nullptr, 0), ++swim->seq_no);
    RF_ASSERT(swim->seq_no - isolation->first_seq_no == isolation->targets_count - 1);
}

/* Pings the suspect that expires next, other registries, and random nodes. */
static void round_begin(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    const struct rf_node_table *table = &swim->nodes;
    RF_ASSERT(isolation->targets_count == 0);
    isolation->first_seq_no = swim->seq_no + 1;
    isolation->tcp_pings_at_ns = now_ns + swim->config.probe_timeout_ns;
    isolation->end_ns = now_ns + round_ns(swim);
    isolation->monitor_at_ns = now_ns + swim->config.probe_interval_ns;
    if (swim->suspects.count > 0 && is_target(swim->suspects.list[0], swim)) {
        add_target(swim, swim->suspects.list[0]);
    }
    size_t start = rf_random_below(&swim->random, table->count);
    const size_t count_max = isolation->mode.is_monitoring ? 0 : 1 + REGISTRIES_MAX;
    for (size_t i = 0; i < table->count && isolation->targets_count < count_max; i++) {
        const struct rf_node *node = table->list[(start + i) % table->count];
        if (is_target(node, swim) && node->is_registry) {
            add_target(swim, node);
        }
    }
    struct rf_node *others[RF_SWIM_ISOLATION_TARGETS_MAX];
    size_t others_count =
        rf_node_table_pick(table, &swim->random, is_target, swim, others,
                           RF_SWIM_ISOLATION_TARGETS_MAX - isolation->targets_count);
    for (size_t i = 0; i < others_count; i++) {
        add_target(swim, others[i]);
    }
    swim->stats.isolation_checks += isolation->targets_count > 0;
}

/* Retries silent targets over TCP, since UDP may be blocked. */
static void ping_silent_by_tcp(struct rf_swim *swim)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    RF_ASSERT(isolation->tcp_pings_at_ns != UINT64_MAX); /* once per check */
    isolation->tcp_pings_at_ns = UINT64_MAX;
    for (uint32_t i = 0; i < isolation->targets_count; i++) {
        if (!isolation->targets[i].has_answered) {
            isolation->targets[i].exchange_id = /* 0 if too many streams are open */
                rf_swim_ping_by_tcp(swim, &isolation->targets[i].address, rf_slice(nullptr, 0),
                                    isolation->first_seq_no + i, isolation->end_ns);
        }
    }
}

static void round_end(struct rf_swim *swim)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    for (size_t i = 0; i < isolation->targets_count; i++) {
        (void)rf_swim_exchange_take(swim, isolation->targets[i].exchange_id, nullptr);
    }
    isolation->targets_count = 0;
}

/* ---- results ---- */

/* During isolation suspects could not receive our suspicions, nor we their refutations. Give each
 * at least the minimum suspicion timeout from now. */
static void extend_suspicions(struct rf_swim *swim, uint64_t now_ns)
{
    uint64_t least_ns = 0;
    for (size_t i = 0; i < swim->suspects.count; i++) {
        struct rf_suspicion *suspicion = swim->suspects.list[i]->suspicion;
        suspicion->floor_ns = 0;
        least_ns = MAX(suspicion->params.min_ns, least_ns);
    }
    rf_suspects_shift(&swim->suspects, 0, now_ns + least_ns);
}

/* Returns true if enough targets have responded. */
static bool is_answered(const struct rf_swim_isolation *isolation)
{
    size_t answers_count = 0;
    for (size_t i = 0; i < isolation->targets_count; i++) {
        const struct rf_swim_isolation_target *target = &isolation->targets[i];
        if (target->has_answered && (target->is_registry || isolation->mode.is_monitoring)) {
            return true;
        }
        answers_count += target->has_answered;
    }
    return isolation->targets_count > 0 && 4 * answers_count >= isolation->targets_count;
}

static void on_reachable(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    round_end(swim);
    /* Long enough to cover the deadline that triggered this check, and to await the next check. */
    const uint64_t interval_ns = swim->config.probe_interval_ns;
    isolation->reached_until_ns =
        now_ns + round_ns(swim) + (interval_ns > round_ns(swim) ? interval_ns : round_ns(swim));
    if (isolation->since_ns != 0) {
        isolation->since_ns = 0;
        extend_suspicions(swim, now_ns);
        rf_swim_catch_up(swim, now_ns, true);
    }
}

void rf_swim_isolation_exchanged(struct rf_swim *swim, uint64_t now_ns,
                                 const struct rf_address *peer)
{
    const struct rf_node *node = rf_node_table_at(&swim->nodes, peer, nullptr);
    if (swim->isolation.since_ns == 0 || node == nullptr || !node->is_registry) {
        return;
    }
    if (swim->isolation.mode.is_monitoring) {
        round_end(swim); /* the next check starts at once */
    } else {
        on_reachable(swim, now_ns);
    }
}

void rf_swim_set_isolation(struct rf_swim *swim, uint64_t now_ns, struct rf_gossip_isolation mode)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    const struct rf_gossip_isolation old = isolation->mode;
    isolation->mode = mode;
    if (old.holds_failures && !mode.holds_failures && isolation->since_ns != 0) {
        extend_suspicions(swim, now_ns);
    }
    if (old.is_monitoring != mode.is_monitoring) {
        round_end(swim); /* it asked by the other rule */
        isolation->reached_until_ns = 0;
        isolation->monitor_at_ns = now_ns;
    }
    if (!mode.holds_failures && !mode.is_monitoring) {
        on_reachable(swim, now_ns);
        isolation->reached_until_ns = 0;
    }
}

void rf_swim_isolation_acked(struct rf_swim *swim, uint32_t seq_no)
{
    uint32_t index = seq_no - swim->isolation.first_seq_no;
    if (index < swim->isolation.targets_count) {
        swim->isolation.targets[index].has_answered = true;
    }
}

void rf_swim_isolation_tcp_done(struct rf_swim *swim, uint64_t exchange_id, int code)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    for (size_t i = 0; i < isolation->targets_count; i++) {
        if (isolation->targets[i].exchange_id == exchange_id) {
            isolation->targets[i].has_answered |= code == 0;
        }
    }
}

/* ---- timers ---- */

/* Returns when the next check should start, or UINT64_MAX if none is needed. */
static uint64_t due_ns(const struct rf_swim *swim, uint64_t now_ns)
{
    if (swim->isolation.since_ns != 0) {
        return now_ns;
    }
    if (swim->isolation.mode.is_monitoring) {
        return swim->isolation.monitor_at_ns;
    }
    if (swim->isolation.refusal_death_ns > now_ns &&
        !rf_swim_is_reached(swim, swim->isolation.refusal_death_ns)) {
        return now_ns;
    }
    if (swim->suspects.count == 0) {
        return UINT64_MAX;
    }
    uint64_t death_ns = swim->suspects.list[0]->suspicion->deadline_ns;
    if (rf_swim_is_reached(swim, MAX(death_ns, now_ns))) {
        return UINT64_MAX;
    }
    return death_ns > now_ns + round_ns(swim) ? death_ns - round_ns(swim) : now_ns;
}

static void round_tick(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    if (is_answered(isolation)) {
        on_reachable(swim, now_ns);
    } else if (isolation->end_ns <= now_ns) {
        round_end(swim);
        isolation->since_ns = isolation->since_ns == 0 ? now_ns : isolation->since_ns;
    } else if (isolation->tcp_pings_at_ns <= now_ns) {
        ping_silent_by_tcp(swim);
    }
}

void rf_swim_isolation_tick(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    if (isolation->targets_count > 0) {
        round_tick(swim, now_ns);
    }
    if (isolation->targets_count == 0 && due_ns(swim, now_ns) <= now_ns) {
        round_begin(swim, now_ns);
        if (isolation->targets_count == 0) {
            on_reachable(swim, now_ns); /* there is no node to ask */
        }
    }
}

uint64_t rf_swim_isolation_deadline_ns(const struct rf_swim *swim)
{
    const struct rf_swim_isolation *isolation = &swim->isolation;
    if (isolation->targets_count == 0) {
        return due_ns(swim, swim->last_input_ns);
    }
    if (is_answered(isolation)) {
        return swim->last_input_ns;
    }
    return rf_earlier(isolation->tcp_pings_at_ns, isolation->end_ns);
}

void rf_swim_isolation_shift(struct rf_swim *swim, uint64_t pause_ns)
{
    struct rf_swim_isolation *isolation = &swim->isolation;
    isolation->end_ns += pause_ns;
    isolation->tcp_pings_at_ns += isolation->tcp_pings_at_ns == UINT64_MAX ? 0 : pause_ns;
}
