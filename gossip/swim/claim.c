/* SPDX-License-Identifier: MIT
 *
 * claim.c - a known name at another address. Ours, not memberlist's, for which a name stays
 * where it is until its node is dead and forgotten.
 *
 * Whoever is killed and comes back elsewhere, on another port mostly, would wait for that, or would
 * lose the vote about its own name and end. So when somebody claims a name we look: the name moves
 * if its place refuses connections, which only a machine does on which nobody listens there, if no
 * ping sent there is answered either, and if who claims it answers under that name. A living node
 * accepts connections, also one that is stopped or overloaded, so no claim takes its name away.
 * Silence alone moves nothing: it may be our own network's. But once the node has been declared
 * dead its silence is enough: that was looked into.
 *
 * A node whose name is claimed looks likewise. If the other place refuses connections that was its
 * own life before this one, and the votes of those who know only that one do not end it
 * (gossip/serf/query/conflict.c).
 */
#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

enum { TIMEOUT_MULT = 3 }; /* probe timeouts: a lost SYN is sent again after a second */

struct rf_swim_claim {
    bool is_open;      /* else a free place */
    bool is_gone;      /* its former place refuses connections, or its node is declared dead */
    bool has_answered; /* who claims it answers under that name */
    uint32_t seq_no;
    uint64_t settle_ns;       /* not before: an ack may be on its way from where the name was */
    uint64_t deadline_ns;     /* given up then */
    uint64_t old_exchange_id; /* exchange with where the name was */
    uint64_t claimant_id;     /* with who claims it; 0 if the name is ours: we know who we are */
    struct rf_address old_address;
    struct rf_alive alive; /* of the claim; name and metadata are in `bytes` */
    uint8_t bytes[RF_GOSSIP_NAME_SIZE_MAX + RF_META_SIZE_MAX];
};

static void claim_close(struct rf_swim *swim, struct rf_swim_claim *claim)
{
    RF_ASSERT(claim->is_open);
    struct rf_swim_exchange exchange;
    (void)rf_swim_exchange_take(swim, claim->old_exchange_id, &exchange);
    (void)rf_swim_exchange_take(swim, claim->claimant_id, &exchange);
    claim->is_open = false;
}

static struct rf_swim_claim *free_slot(struct rf_swim *swim)
{
    if (swim->claims == NULL) {
        swim->claims = calloc(RF_SWIM_CLAIMS_MAX, sizeof(swim->claims[0]));
    }
    for (size_t i = 0; i < RF_SWIM_CLAIMS_MAX && swim->claims != NULL; i++) {
        if (!swim->claims[i].is_open) {
            return &swim->claims[i];
        }
    }
    return NULL;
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

void rf_swim_claim(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                   const struct rf_alive *alive)
{
    RF_ASSERT(rf_slice_equal(node->link.name, alive->node));
    struct rf_address addresses[2] = {rf_address_unmapped(&node->address),
                                      rf_address_unmapped(&alive->address)};
    bool is_same_address =
        rf_address_equal(&addresses[0], &addresses[1]); /* told in another form */
    if (swim->is_leaving || is_same_address || node->claim_at_ns > now_ns) {
        return;
    }
    struct rf_swim_claim *claim = free_slot(swim);
    if (claim == NULL) {
        swim->stats.name_checks_dropped++;
        return; /* it will be claimed again */
    }
    node->claim_at_ns = now_ns + swim->config.probe_interval_ns;
    swim->stats.name_checks++;
    bool is_self = node == swim->self;
    *claim = (struct rf_swim_claim){
        .is_open = true,
        .is_gone = node->state == RF_NODE_DEAD,
        .has_answered = is_self,
        .seq_no = ++swim->seq_no,
        .settle_ns = now_ns + (is_self ? 0 : swim->config.probe_timeout_ns),
        .deadline_ns = now_ns + TIMEOUT_MULT * swim->config.probe_timeout_ns,
        .old_address = is_self ? alive->address : node->address,
    };
    copy_alive(claim, alive);
    claim->old_exchange_id = rf_swim_ping_by_tcp(swim, &claim->old_address, node->link.name,
                                                 claim->seq_no, claim->deadline_ns);
    if (!is_self) {
        claim->claimant_id = rf_swim_ping_by_tcp(swim, &alive->address, node->link.name,
                                                 claim->seq_no, claim->deadline_ns);
        rf_swim_ping_direct(swim, &claim->old_address, node->link.name, claim->seq_no);
    }
    if (claim->old_exchange_id == 0 || (!is_self && claim->claimant_id == 0)) {
        claim_close(swim, claim); /* too many streams */
    }
}

/* Acts on what was seen, if all of it was. */
static void settle(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim)
{
    RF_ASSERT(claim->is_open);
    if (!claim->is_gone || !claim->has_answered || now_ns < claim->settle_ns) {
        return;
    }
    claim_close(swim, claim);
    struct rf_node *node = rf_node_table_find(&swim->nodes, claim->alive.node);
    if (node == NULL || swim->is_leaving) {
        return;
    }
    if (node == swim->self) {
        swim->rival_gone_ns = now_ns;
        if (claim->alive.incarnation >= swim->incarnation) {
            rf_swim_raise_incarnation(swim, claim->alive.incarnation);
        }
    } else if (rf_address_equal(&node->address, &claim->old_address)) {
        swim->stats.address_changes++;
        rf_swim_probe_abandon(swim, node);
        rf_swim_accept(swim, now_ns, node, &claim->alive);
        rf_swim_notice(swim, RF_NOTICE_MOVED, node, NULL);
    }
}

void rf_swim_claims_acked(struct rf_swim *swim, uint32_t seq_no)
{
    for (size_t i = 0; i < RF_SWIM_CLAIMS_MAX && swim->claims != NULL; i++) {
        struct rf_swim_claim *claim = &swim->claims[i];
        if (claim->is_open && claim->seq_no == seq_no) {
            claim_close(swim, claim); /* it is where it was */
        }
    }
}

void rf_swim_claims_tcp_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code)
{
    for (size_t i = 0; i < RF_SWIM_CLAIMS_MAX && swim->claims != NULL; i++) {
        struct rf_swim_claim *claim = &swim->claims[i];
        if (!claim->is_open) {
            continue;
        }
        if (claim->old_exchange_id == exchange_id &&
            (code == -ECONNREFUSED || (claim->is_gone && code < 0))) {
            claim->is_gone = true;
        } else if (claim->claimant_id == exchange_id && code == 0) {
            claim->has_answered = true;
        } else if (claim->old_exchange_id == exchange_id || claim->claimant_id == exchange_id) {
            claim_close(swim, claim);
            continue;
        }
        settle(swim, now_ns, claim);
    }
}

void rf_swim_claims_tick(struct rf_swim *swim, uint64_t now_ns)
{
    for (size_t i = 0; i < RF_SWIM_CLAIMS_MAX && swim->claims != NULL; i++) {
        struct rf_swim_claim *claim = &swim->claims[i];
        if (claim->is_open) {
            settle(swim, now_ns, claim);
        }
        if (claim->is_open && claim->deadline_ns <= now_ns) {
            claim_close(swim, claim);
        }
    }
}

uint64_t rf_swim_claims_deadline_ns(const struct rf_swim *swim)
{
    uint64_t deadline_ns = UINT64_MAX;
    for (size_t i = 0; i < RF_SWIM_CLAIMS_MAX && swim->claims != NULL; i++) {
        const struct rf_swim_claim *claim = &swim->claims[i];
        if (claim->is_open) {
            bool is_seen = claim->is_gone && claim->has_answered;
            uint64_t next_ns = is_seen ? claim->settle_ns : claim->deadline_ns;
            deadline_ns = rf_earlier(deadline_ns, next_ns);
        }
    }
    return deadline_ns;
}

void rf_swim_claims_shift(struct rf_swim *swim, uint64_t pause_ns)
{
    for (size_t i = 0; i < RF_SWIM_CLAIMS_MAX && swim->claims != NULL; i++) {
        swim->claims[i].settle_ns += pause_ns;
        swim->claims[i].deadline_ns += pause_ns;
    }
}
