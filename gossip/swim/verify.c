/* SPDX-License-Identifier: MIT
 *
 * verify.c - verifies a registry's list of services before the registry vouches for it. Not in
 * memberlist. A "service" is any node that is not a registry.
 *
 * A verification starts when the registry lists its first service. That may be a newcomer, while
 * the services of a previous cluster are still looking for a registry (node/joiner.h). The registry
 * waits for them, and then exchanges state with its peers, which they may have reached instead.
 *
 * Another one starts after each pause or partition, in which services may have come and gone. The
 * registry then also probes each service that it lists, until that has answered or has been
 * removed. Agreement with a peer would not do, because the peer may have been away too. Services
 * that appear after the wait are not probed, so that steady churn cannot prolong a verification.
 */
#include "core/base/clock.h"
#include "gossip/swim/private.h"

constexpr uint64_t WAIT_NS = 2500 * RF_MS;
/* leaves time for the exchanges that follow the wait */
constexpr uint64_t DURATION_MIN_NS = 2900 * RF_MS;
/* a node may refute every suspicion, but answer no probe */
constexpr uint64_t DURATION_MAX_NS = 60 * RF_S;
constexpr uint64_t STEP_NS = 20 * RF_MS;

constexpr int REGISTRIES_MAX = 8; /* partners of one round of exchanges */

static void begin(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_verification *verification = &swim->verification;
    verification->began_ns = verification->step_at_ns = now_ns;
    verification->exchange_at_ns = now_ns + WAIT_NS;
    verification->has_exchanged = false;
    if (!verification->follows_absence) {
        return;
    }
    verification->exchange_at_ns = now_ns;
    /* Messages that have waited in a socket can add nodes that have ended since. */
    verification->doubts_until_ns = now_ns + WAIT_NS;
    for (size_t i = 0; i < swim->nodes.count; i++) {
        swim->nodes.list[i]->is_unverified = true;
    }
}

void rf_swim_verify(struct rf_swim *swim, uint64_t now_ns, uint32_t absences_count)
{
    struct rf_swim_verification *verification = &swim->verification;
    if (verification->goal.absences_count != absences_count) {
        verification->goal.absences_count = absences_count;
        verification->follows_absence = true;
        begin(swim, now_ns);
    }
}

static bool has_first_service(const struct rf_swim *swim)
{
    return swim->has_listed_service && swim->self->is_registry &&
           !swim->verification.goal.has_first_service;
}

static bool push_pull(struct rf_swim *swim, uint64_t now_ns, const struct rf_node *partner)
{
    return rf_swim_push_pull(swim, now_ns, rf_node_destination(partner), partner->link.name,
                             RF_EXCHANGE_PERIODIC, 0) != 0;
}

static void exchange(struct rf_swim *swim, uint64_t now_ns)
{
    size_t count = 0;
    RF_LIST_EACH(node, &swim->nodes.registries, struct rf_node, registry_link) {
        if (count < REGISTRIES_MAX && rf_node_is_alive_other(node, swim->self)) {
            count += push_pull(swim, now_ns, node);
        }
    }
    struct rf_node *any;
    if (swim->verification.follows_absence &&
        rf_node_table_pick(&swim->nodes, &swim->random, rf_node_is_alive_other, swim->self, &any,
                           1) == 1) {
        (void)push_pull(swim, now_ns, any); /* the next round repeats it */
    }
}

void rf_swim_verify_exchanged(struct rf_swim *swim, uint64_t now_ns)
{
    swim->verification.has_exchanged |= now_ns >= swim->verification.began_ns + WAIT_NS;
}

/* Returns true if no service is left to probe. The search resumes where the slots ran out. */
static bool probe_services(struct rf_swim *swim, uint64_t now_ns)
{
    bool is_done = true;
    size_t *next = &swim->verification.next;
    for (size_t i = 0; i < swim->nodes.count; i++, ++*next) {
        struct rf_node *node = swim->nodes.list[*next % swim->nodes.count];
        if (node->is_unverified && !node->is_registry && rf_node_is_live(node)) {
            is_done = false;
            if (!rf_swim_probe_soon(swim, now_ns, node)) {
                break;
            }
        }
    }
    return is_done;
}

void rf_swim_verify_tick(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_verification *verification = &swim->verification;
    if (has_first_service(swim)) {
        verification->goal.has_first_service = true;
        begin(swim, now_ns);
    }
    if (now_ns < verification->step_at_ns) {
        return;
    }
    verification->step_at_ns = UINT64_MAX;
    if (swim->is_leaving) {
        return;
    }
    if (verification->exchange_at_ns <= now_ns && !verification->has_exchanged) {
        exchange(swim, now_ns);
        verification->exchange_at_ns = now_ns + WAIT_NS;
    }
    const bool is_alone = rf_node_table_live_count(&swim->nodes) == 1;
    const bool is_done =
        !verification->follows_absence ||
        (probe_services(swim, now_ns) && (verification->has_exchanged || is_alone));
    if (now_ns - verification->began_ns < (is_done ? DURATION_MIN_NS : DURATION_MAX_NS)) {
        verification->step_at_ns = now_ns + STEP_NS;
        return;
    }
    verification->reached = verification->goal;
    verification->follows_absence = false;
}

uint64_t rf_swim_verify_deadline_ns(const struct rf_swim *swim)
{
    return has_first_service(swim) ? swim->last_input_ns : swim->verification.step_at_ns;
}

struct rf_gossip_verified rf_swim_verified(const struct rf_swim *swim)
{
    return swim->verification.reached;
}
