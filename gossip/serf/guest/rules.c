/* SPDX-License-Identifier: MIT
 *
 * rules.c - what a node believes of guests, and what time does to them. docs/internals/gossip.md
 * has the rules in words.
 */
#include "core/base/clock.h"
#include "gossip/serf/private.h"

enum {
    REFUTE_PUSH_PULLS = 4, /* intervals in which a living host's refutation surely arrives */
    LOOK_PAUSE_MS = 100,   /* between two looks at all guests */
    RUNNING_LAG_S = 2,     /* the snapshot has whole seconds, and is written once a second */
};

/* An orphan has one time to live, from the moment when this node misses its host. */
static void look_at_host(struct rf_serf *serf, struct rf_leased *guest)
{
    const bool is_orphan = rf_serf_leased_host(serf, guest) == NULL;
    if (guest->state == RF_NODE_ALIVE && !is_orphan) {
        guest->end_ns = UINT64_MAX;
    } else if (guest->state == RF_NODE_ALIVE && !guest->is_orphan) {
        rf_serf_leased_keep(serf, guest, guest->ttl_s);
    } else if (guest->state == RF_NODE_DEAD && guest->is_orphan && !is_orphan &&
               serf->config.is_registry) {
        rf_serf_leased_gossip(serf, guest); /* a host that was only cut off refutes this */
    }
    guest->is_orphan = is_orphan;
}

/* ---- messages ---- */

/* Two hosts may choose the same incarnation. Then all nodes prefer the same tags. */
static bool is_newer(const struct rf_alive *alive, const struct rf_leased *guest)
{
    if (alive->incarnation != guest->incarnation || guest->state != RF_NODE_ALIVE) {
        return alive->incarnation > guest->incarnation;
    }
    return alive->meta.size != guest->meta.size
               ? alive->meta.size > guest->meta.size
               : memcmp(alive->meta.data, guest->meta.data, alive->meta.size) > 0;
}

static bool names_this_host(const struct rf_serf *serf, const struct rf_alive *alive)
{
    return rf_swim_is_self(serf->swim, rf_tags_value(alive->meta, "via")) &&
           rf_address_equal(&alive->address, &rf_swim_self(serf->swim)->address);
}

static void hear_alive(struct rf_serf *serf, struct rf_leased *guest, const struct rf_alive *alive)
{
    if (guest != NULL && !is_newer(alive, guest)) {
        if (guest->state != RF_NODE_ALIVE) {
            rf_serf_leased_gossip(serf, guest); /* the sender has missed its end */
        }
        return;
    }
    const bool is_ours = names_this_host(serf, alive); /* from before a restart */
    if (is_ours && guest != NULL && guest->is_hosted) {
        rf_serf_host_refute(serf, guest, alive->incarnation);
        return;
    }
    const bool is_hosted = is_ours && serf->leased_table->hosted_count < RF_GUESTS_HOSTED_MAX;
    guest = rf_serf_is_node_live(serf, alive->node) ? NULL
                                                    : rf_serf_leased_accept(serf, alive, is_hosted);
    if (guest == NULL) {
        return;
    }
    if (guest->is_hosted) { /* a small step: a registry that has taken it over meanwhile wins */
        rf_serf_leased_keep(serf, guest, guest->ttl_s);
        rf_serf_host_refute(serf, guest, guest->incarnation);
    } else {
        look_at_host(serf, guest);
        rf_serf_leased_gossip(serf, guest);
    }
}

static void hear_left(struct rf_serf *serf, struct rf_leased *guest, uint32_t incarnation)
{
    if (guest->is_hosted && serf->now_ns < guest->new_until_ns) {
        rf_serf_host_refute(serf, guest, incarnation);
        return;
    }
    guest->incarnation = incarnation;
    if (guest->state != RF_NODE_LEFT) {
        rf_serf_leased_end(serf, guest, RF_NODE_LEFT);
        rf_serf_leased_gossip(serf, guest);
    }
}

/* About a living guest of another host. It is passed on once, so that the host can refute it. */
static void hear_accusation(struct rf_serf *serf, struct rf_leased *guest,
                            const struct rf_message *message)
{
    const bool is_death = message->type == RF_MESSAGE_DEAD;
    if (is_death && guest->is_orphan && rf_slice_equal(message->dead.from, guest->via)) {
        rf_serf_leased_end(serf, guest, RF_NODE_DEAD); /* its time is over at another registry */
    } else if (is_death && guest->refute_ns == UINT64_MAX) {
        guest->refute_ns = serf->now_ns + guest->ttl_s * RF_S +
                           REFUTE_PUSH_PULLS * serf->config.swim.push_pull_interval_ns;
        serf->leased_scan_at_ns = rf_earlier(serf->leased_scan_at_ns, guest->refute_ns);
    } else if (guest->is_suspected) {
        return;
    }
    guest->is_suspected = true;
    rf_swim_queue_about(serf->swim, guest->link.name, message);
}

void rf_serf_on_leased(struct rf_serf *serf, struct rf_slice name, struct rf_slice bytes)
{
    struct rf_message message;
    if (rf_message_decode(bytes, &message) < 0) {
        serf->stats.serf_dropped_malformed++;
        return;
    }
    struct rf_leased *guest = rf_leased_table_find(serf->leased_table, name);
    if (message.type == RF_MESSAGE_ALIVE) {
        hear_alive(serf, guest, &message.alive);
        return;
    }
    const bool is_death = message.type == RF_MESSAGE_DEAD;
    const uint32_t incarnation = is_death ? message.dead.incarnation : message.suspect.incarnation;
    if (guest == NULL || incarnation < guest->incarnation) {
        return;
    }
    if (is_death && rf_slice_equal(message.dead.from, name)) {
        hear_left(serf, guest, incarnation);
    } else if (guest->is_hosted) {
        rf_serf_host_refute(serf, guest, incarnation);
    } else if (guest->state == RF_NODE_ALIVE) {
        hear_accusation(serf, guest, &message);
    }
}

/* The snapshot counts as old gossip, so all that has happened since overrules it. */
void rf_serf_leased_restore(struct rf_serf *serf, const struct rf_snapshot *snapshot)
{
    const uint64_t now_s = serf->config.swim.wall_ns / RF_S;
    const uint64_t away_s =
        now_s > snapshot->running_s ? now_s - snapshot->running_s : snapshot->running_s - now_s;
    for (size_t i = 0; i < snapshot->leased_table.count; i++) {
        const struct rf_leased *saved = snapshot->leased_table.list[i];
        const struct rf_alive alive = {.incarnation = saved->incarnation,
                                       .node = saved->link.name,
                                       .address = rf_swim_self(serf->swim)->address,
                                       .meta = saved->meta};
        if (away_s <= saved->ttl_s + RUNNING_LAG_S && names_this_host(serf, &alive)) {
            hear_alive(serf, NULL, &alive);
        }
    }
}

/* ---- time ---- */

static void look_at_own(struct rf_serf *serf, struct rf_leased *guest)
{
    if (guest->end_ns <= serf->now_ns) {
        serf->stats.leases_expired++;
        rf_serf_host_delete(serf, guest);
    } else if (!rf_address_equal(&guest->address, &rf_swim_self(serf->swim)->address)) {
        rf_serf_host_refute(serf, guest, guest->incarnation); /* this node has moved */
    }
}

static void look_at_other(struct rf_serf *serf, struct rf_leased *guest)
{
    look_at_host(serf, guest);
    if (rf_earlier(guest->end_ns, guest->refute_ns) <= serf->now_ns) {
        rf_serf_leased_end(serf, guest, RF_NODE_DEAD);
        if (serf->config.is_registry) { /* a service does not notice when it is cut off itself */
            rf_serf_leased_gossip(serf, guest);
        }
    }
}

void rf_serf_leased_tick(struct rf_serf *serf)
{
    if (serf->now_ns < serf->leased_scan_at_ns) {
        return;
    }
    /* Guests may be renewing beyond a cut. They have their whole time to live when it heals. */
    const bool is_holding =
        rf_swim_may_be_isolated(serf->swim, serf->now_ns) && serf->leased_table->hosted_count > 0;
    uint64_t next_ns = is_holding ? serf->now_ns : UINT64_MAX;
    /* A node that leaves takes no renewals any more, so it must not end a guest. */
    for (size_t i = serf->leased_table->count; i-- > 0 && serf->leave_step == RF_LEAVE_NOT;) {
        struct rf_leased *guest = serf->leased_table->list[i];
        if (guest->state != RF_NODE_ALIVE && guest->end_ns <= serf->now_ns) {
            rf_serf_leased_reap(serf, guest);
            continue;
        }
        if (is_holding && guest->is_hosted) {
            rf_serf_leased_keep(serf, guest, guest->ttl_s);
        } else if (serf->are_leases_frozen && guest->is_hosted) {
            rf_serf_leased_announce(serf, guest); /* the others may have missed a takeover */
        }
        (guest->is_hosted ? look_at_own : look_at_other)(serf, guest);
        next_ns = rf_earlier(next_ns, rf_earlier(guest->end_ns, guest->refute_ns));
    }
    serf->are_leases_frozen = is_holding;
    const uint64_t soon_ns = serf->now_ns + LOOK_PAUSE_MS * RF_MS;
    serf->leased_scan_at_ns = next_ns > soon_ns ? next_ns : soon_ns;
}

void rf_serf_leased_scan_soon(struct rf_serf *serf)
{
    if (serf->leased_table->count > 0) {
        serf->leased_scan_at_ns =
            rf_earlier(serf->leased_scan_at_ns, serf->now_ns + LOOK_PAUSE_MS * RF_MS);
    }
}

void rf_serf_leased_shift(struct rf_serf *serf, uint64_t late_ns)
{
    for (size_t i = 0; i < serf->leased_table->count && late_ns > 0; i++) {
        struct rf_leased *guest = serf->leased_table->list[i];
        guest->end_ns += guest->end_ns == UINT64_MAX ? 0 : late_ns;
        guest->refute_ns += guest->refute_ns == UINT64_MAX ? 0 : late_ns;
    }
}
