/* SPDX-License-Identifier: MIT
 *
 * claim.c - verifies a claim to a known name from another address.
 *
 * Deviation from memberlist, where a name stays at its address until the node is dead and purged. A
 * process that is killed and restarted on another port would have to wait for that, or lose the
 * vote on its own name and exit.
 *
 * Here both addresses are probed. The name moves if the old address refuses TCP connections and
 * ignores a UDP ping, and the claimant acknowledges a ping for that name. The host of a running
 * process accepts connections even if the process is stopped or overloaded, so a claim cannot take
 * a live node's name. Silence alone is not enough, since the local network may be at fault, unless
 * the node has already been declared dead.
 *
 * Many nodes may restart at once. Their claims wait in a queue for streams, which refusals free
 * within a round trip.
 *
 * A node whose own name is claimed probes the other address too. If that refuses connections, it
 * was a previous run of this node, and votes for it are ignored (gossip/serf/query/conflict.c).
 *
 * A restarted node raises its incarnation above that of its previous run. The registries must have
 * the higher one when the name moves, or a late dead message about that run would apply to the new
 * process. Nobody forwards a claim before verifying it, so the node sends it to them directly.
 */
#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

enum { TIMEOUT_MULT = 3 }; /* a lost SYN is retransmitted after 1 s */

struct rf_swim_claim {
    bool is_started;        /* false: it waits for free streams */
    uint32_t streams_count; /* in flight */
    bool is_gone;           /* the old address refuses connections, or the node is dead */
    bool has_answered;      /* the claimant acknowledged a ping for that name */
    uint32_t seq_no;
    uint64_t settle_ns; /* wait until then for an ack from the old address */
    uint64_t deadline_ns;
    uint64_t old_exchange_id; /* exchange with the old address */
    uint64_t claimant_id;     /* exchange with the claimant; 0 if the name is ours */
    struct rf_address old_address;
    struct rf_alive alive; /* the claim; its name and metadata point into `bytes` */
    uint8_t bytes[RF_GOSSIP_NAME_SIZE_MAX + RF_META_SIZE_MAX];
};

/* Frees the claim at `index`. Later ones move down. */
static void claim_close(struct rf_swim *swim, size_t index)
{
    struct rf_swim_claim *claim = swim->claims[index];
    (void)rf_swim_exchange_take(swim, claim->old_exchange_id, NULL);
    (void)rf_swim_exchange_take(swim, claim->claimant_id, NULL);
    free(claim);
    swim->claims_count--;
    for (size_t i = index; i < swim->claims_count; i++) {
        swim->claims[i] = swim->claims[i + 1];
    }
}

static void copy_alive(struct rf_swim_claim *claim, const struct rf_alive *alive)
{
    RF_ASSERT(alive->node.size + alive->meta.size <= sizeof(claim->bytes));
    claim->alive = *alive;
    uint8_t *meta = claim->bytes + alive->node.size;
    memcpy(claim->bytes, alive->node.data, alive->node.size);
    if (alive->meta.size > 0) {
        memcpy(meta, alive->meta.data, alive->meta.size);
    }
    claim->alive.node = rf_slice(claim->bytes, alive->node.size);
    claim->alive.meta = rf_slice(meta, alive->meta.size);
}

/* Probes both addresses. Returns false if the claim is obsolete, or too many streams are open. */
static bool claim_start(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim)
{
    const struct rf_slice name = claim->alive.node;
    const struct rf_node *node = rf_node_table_find(&swim->nodes, name);
    if (node == NULL || swim->is_leaving ||
        rf_address_equal(&node->address, &claim->alive.address)) {
        return false;
    }
    const bool is_self = node == swim->self;
    swim->stats.name_checks++;
    claim->is_started = true;
    claim->streams_count = is_self ? 1 : 2;
    claim->is_gone = node->state == RF_NODE_DEAD;
    claim->has_answered = is_self;
    claim->seq_no = ++swim->seq_no;
    claim->settle_ns = now_ns + (is_self ? 0 : swim->config.probe_timeout_ns);
    claim->deadline_ns = now_ns + TIMEOUT_MULT * swim->config.probe_timeout_ns;
    claim->old_address = is_self ? claim->alive.address : node->address;
    claim->old_exchange_id =
        rf_swim_ping_by_tcp(swim, &claim->old_address, name, claim->seq_no,
                            claim->is_gone ? claim->settle_ns : claim->deadline_ns);
    if (!is_self) {
        claim->claimant_id = rf_swim_ping_by_tcp(swim, &claim->alive.address, name, claim->seq_no,
                                                 claim->deadline_ns);
        rf_swim_ping_direct(swim, &claim->old_address, name, claim->seq_no);
    }
    return claim->old_exchange_id != 0 && (is_self || claim->claimant_id != 0);
}

/* Starts the oldest queued claims, as far as streams are free. The started ones come first. */
static void start_queued(struct rf_swim *swim, uint64_t now_ns)
{
    uint32_t streams_count = 0;
    for (size_t i = 0; i < swim->claims_count && streams_count + 2 <= RF_SWIM_CLAIM_STREAMS_MAX;) {
        if (swim->claims[i]->is_started || claim_start(swim, now_ns, swim->claims[i])) {
            streams_count += swim->claims[i++]->streams_count;
        } else {
            claim_close(swim, i);
        }
    }
}

/* Copies `alive` into the pending claims that it supersedes. */
static void update_pending(struct rf_swim *swim, const struct rf_alive *alive)
{
    for (size_t i = 0; i < swim->claims_count; i++) {
        const struct rf_alive *pending = &swim->claims[i]->alive;
        if (alive->incarnation > pending->incarnation &&
            rf_address_equal(&alive->address, &pending->address) &&
            rf_slice_equal(alive->node, pending->node)) {
            copy_alive(swim->claims[i], alive);
        }
    }
}

void rf_swim_claim(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                   const struct rf_alive *alive)
{
    RF_ASSERT(rf_slice_equal(node->link.name, alive->node));
    update_pending(swim, alive);
    if (swim->is_leaving || rf_address_is_same(&node->address, &alive->address) ||
        node->claim_at_ns > now_ns) {
        return;
    }
    struct rf_swim_claim *claim =
        swim->claims_count < RF_SWIM_CLAIMS_MAX ? calloc(1, sizeof(*claim)) : NULL;
    if (claim == NULL) {
        swim->stats.name_checks_dropped++;
        return; /* the claim will be repeated */
    }
    node->claim_at_ns = now_ns + swim->config.probe_interval_ns;
    claim->deadline_ns = now_ns + TIMEOUT_MULT * swim->config.probe_timeout_ns;
    copy_alive(claim, alive);
    swim->claims[swim->claims_count++] = claim;
    start_queued(swim, now_ns);
}

/* Applies the claim and returns true, once all conditions are met. */
static bool settle(struct rf_swim *swim, uint64_t now_ns, const struct rf_swim_claim *claim)
{
    if (!claim->is_gone || !claim->has_answered || now_ns < claim->settle_ns) {
        return false;
    }
    struct rf_node *node = rf_node_table_find(&swim->nodes, claim->alive.node);
    if (node == NULL || swim->is_leaving) {
        return true;
    }
    if (node == swim->self) {
        swim->rival_gone_ns = now_ns;
        if (claim->alive.incarnation >= swim->incarnation) {
            rf_swim_raise_incarnation(swim, claim->alive.incarnation);
            rf_swim_send_alive_to_registries(swim);
        }
    } else if (rf_address_equal(&node->address, &claim->old_address)) {
        swim->stats.address_changes++;
        rf_swim_probe_abandon(swim, node);
        rf_swim_accept(swim, now_ns, node, &claim->alive);
        rf_swim_notice(swim, RF_NOTICE_MOVED, node, NULL);
    }
    return true;
}

void rf_swim_claims_acked(struct rf_swim *swim, uint32_t seq_no)
{
    for (size_t i = 0; i < swim->claims_count; i++) {
        if (swim->claims[i]->is_started && swim->claims[i]->seq_no == seq_no) {
            claim_close(swim, i); /* the node is still at its old address */
            start_queued(swim, swim->last_input_ns);
            return;
        }
    }
}

void rf_swim_claims_tcp_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code)
{
    for (size_t i = 0; i < swim->claims_count && exchange_id != 0; i++) {
        struct rf_swim_claim *claim = swim->claims[i];
        const bool is_old = claim->old_exchange_id == exchange_id;
        if (!is_old && claim->claimant_id != exchange_id) {
            continue;
        }
        const bool is_confirmed =
            is_old ? code == -ECONNREFUSED || (claim->is_gone && code < 0) : code == 0;
        claim->streams_count -= claim->streams_count > 0;
        claim->is_gone |= is_confirmed && is_old;
        claim->has_answered |= is_confirmed && !is_old;
        if (!is_confirmed || settle(swim, now_ns, claim)) {
            claim_close(swim, i);
        }
        start_queued(swim, now_ns);
        return;
    }
}

void rf_swim_claims_tick(struct rf_swim *swim, uint64_t now_ns)
{
    for (size_t i = 0; i < swim->claims_count;) {
        const struct rf_swim_claim *claim = swim->claims[i];
        if (settle(swim, now_ns, claim) || claim->deadline_ns <= now_ns) {
            swim->stats.name_checks_dropped += !claim->is_started;
            claim_close(swim, i);
        } else {
            i++;
        }
    }
    start_queued(swim, now_ns);
}

uint64_t rf_swim_claims_deadline_ns(const struct rf_swim *swim)
{
    uint64_t deadline_ns = UINT64_MAX;
    for (size_t i = 0; i < swim->claims_count; i++) {
        const struct rf_swim_claim *claim = swim->claims[i];
        bool is_seen = claim->is_gone && claim->has_answered;
        deadline_ns = rf_earlier(deadline_ns, is_seen ? claim->settle_ns : claim->deadline_ns);
    }
    return deadline_ns;
}

void rf_swim_claims_shift(struct rf_swim *swim, uint64_t pause_ns)
{
    for (size_t i = 0; i < swim->claims_count; i++) {
        swim->claims[i]->settle_ns += pause_ns;
        swim->claims[i]->deadline_ns += pause_ns;
    }
}
