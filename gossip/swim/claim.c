/* SPDX-License-Identifier: MIT
 *
 * claim.c - decides whether a process gets a name that this node already knows.
 *
 * A claim is an alive message that is not accepted on hearsay. It gives a known name another
 * address or, at a registry, brings back a node that has left or failed. The "claimant" is the
 * process at the claimed address, and the "holder" is the live node that has the name, if any. In
 * memberlist a name stays at its address until the node is purged, and then any old message
 * revives it.
 *
 * Each claimed name and address has one claim, which is in one of four states:
 *
 *   CHECK_CLAIMANT  The claimant is pinged by name. Without an answer the claim is closed. With an
 *                   answer it is granted if there is no holder, and else goes to CHECK_HOLDER.
 *   CHECK_HOLDER    The holder is pinged by UDP, TCP and helpers. The claim is granted if its host
 *                   refuses the connection and no ack arrives. A refusal makes it suspect at once.
 *                   After silence the claim goes to HELD.
 *   HELD            The holder is suspect, as after a failed probe, and may refute that. The checks
 *                   are repeated after a probe interval.
 *   CLOSED          The claim is granted or rejected. It is freed, or is checked again if its
 *                   message has been repeated, but at most once per probe interval.
 *
 * In any state, an answer of the holder closes the claim. If the holder is declared dead and the
 * claimant has answered, the claim is granted instead, so that the name is never vacant.
 *
 * Serf sends its claim once and forwards none, so nothing here relies on the claimant. A registry
 * forwards the claim to the other registries. The name is granted with a higher incarnation than
 * it had, which makes all messages about the previous process stale.
 *
 * Serf quits if it sees its name alive at another address. So the holder is listed as suspect while
 * the claim of a joining node is open. If the holder answers, a push/pull tells the claimant.
 */
#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

/* probe timeouts for the claimant; a lost SYN is retransmitted after 1 s */
constexpr int TIMEOUT_MULT = 3;
/* lost pings in a row that a claimant survives once it has answered */
constexpr int MISSES_MAX = 2;
/* a ping without a free stream is retried after 1/n of a probe interval */
constexpr int RETRY_PART = 50;
/* for the claimants of held names, which silent hosts must not delay */
constexpr int RESERVED_STREAMS = 8;

enum state { CHECK_CLAIMANT, CHECK_HOLDER, HELD, CLOSED };

struct rf_swim_claim {
    struct rf_list_link link;   /* in rf_swim.claims */
    struct rf_swim_claim *next; /* an older claim to the same name */
    struct rf_node *node;       /* it is not purged while it has a claim */
    enum state state;
    uint64_t deadline_ns; /* the end of the state; UINT64_MAX: its ping waits for a stream */
    uint64_t exchange_id; /* the TCP ping in flight; 0: none */
    uint32_t holder_seq_no;
    uint32_t claimant_seq_no;
    uint32_t misses;       /* pings that the claimant has missed since its last answer */
    bool has_answered;     /* the claimant has answered a ping */
    bool is_refused;       /* the TCP ping of this check was refused */
    bool is_repeated;      /* the message has arrived again since the checks began */
    bool is_join;          /* it came with a join */
    struct rf_alive alive; /* the newest message; its metadata points into `meta` */
    uint8_t meta[RF_META_SIZE_MAX];
};

/* ---- transitions ---- */

static void end_ping(struct rf_swim *swim, struct rf_swim_claim *claim)
{
    (void)rf_swim_exchange_take(swim, claim->exchange_id, nullptr);
    claim->exchange_id = 0;
    swim->claims_at_ns = swim->last_input_ns; /* another claim may wait for the stream */
}

static void enter(struct rf_swim *swim, struct rf_swim_claim *claim, enum state state,
                  uint64_t deadline_ns)
{
    end_ping(swim, claim);
    claim->state = state;
    claim->deadline_ns = deadline_ns;
    claim->is_refused = false;
}

/* Begins a check. Its TCP ping starts in a tick, after those that have waited longer. */
static void enqueue(struct rf_swim *swim, struct rf_swim_claim *claim, enum state check)
{
    enter(swim, claim, check, UINT64_MAX);
    rf_list_remove(&swim->claims, &claim->link);
    rf_list_append(&swim->claims, &claim->link);
}

static void close_claim(struct rf_swim *swim, struct rf_swim_claim *claim, uint64_t until_ns)
{
    enter(swim, claim, CLOSED, until_ns);
    claim->has_answered = false;
    claim->is_join = false;
}

/* Discards the results so far. The checks begin again at the next tick. */
static void reset(struct rf_swim *swim, struct rf_swim_claim *claim)
{
    claim->is_repeated |= claim->state != CLOSED;
    claim->has_answered = false;
    enter(swim, claim, CLOSED, 0);
}

/* UDP needs no stream, so it settles most claims of a burst. The claimant of a held name gets no
 * UDP ping, which would tell it that it has the name (gossip/serf/query/name_wait.c). */
static void begin_checks(struct rf_swim *swim, struct rf_swim_claim *claim)
{
    const struct rf_node *node = claim->node;
    swim->stats.name_checks++;
    enqueue(swim, claim, CHECK_CLAIMANT);
    claim->is_repeated = false;
    claim->holder_seq_no = ++swim->seq_no;
    claim->claimant_seq_no = ++swim->seq_no;
    if (rf_node_is_live(node)) {
        rf_swim_ping_direct(swim, rf_node_destination(node), node->link.name, claim->holder_seq_no);
    } else {
        rf_swim_ping_direct(swim, &claim->alive.address, node->link.name, claim->claimant_seq_no);
    }
}

static void tell_registries(struct rf_swim *swim, struct rf_message message)
{
    if (swim->self->is_registry) {
        rf_swim_send_to_registries(swim, &message, 1);
    }
}

static void grant(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim)
{
    struct rf_node *node = claim->node;
    struct rf_message message = {.type = RF_MESSAGE_ALIVE, .alive = claim->alive};
    /* The claimant would ignore an incarnation beyond the trusted range. */
    if (claim->alive.incarnation <= node->incarnation &&
        node->incarnation < RF_SWIM_INCARNATION_TRUSTED - 1) {
        message.alive.incarnation = node->incarnation + 1;
        /* The claimant's own messages are stale until it has seen this incarnation. */
        rf_swim_send_direct(swim, &claim->alive.address, &message);
    }
    const bool is_moved = !rf_address_equal(&node->address, &claim->alive.address);
    node->returned_ns = is_moved ? 0 : now_ns;
    rf_swim_probe_abandon(swim, node);
    rf_swim_accept(swim, now_ns, node, &message.alive);
    tell_registries(swim, message);
    if (is_moved) {
        swim->stats.address_changes++;
        rf_swim_notice(swim, RF_NOTICE_MOVED, node, nullptr);
    }
    close_claim(swim, claim, now_ns);
    for (struct rf_swim_claim *any = node->claims; any != nullptr; any = any->next) {
        reset(swim, any); /* the name has another holder */
    }
}

/* The suspicion gets the shortest timeout at once. Confirmations may never come, because nodes that
 * have joined since, or have moved the name, do not probe the holder. */
static void suspect_holder(struct rf_swim *swim, uint64_t now_ns, struct rf_node *holder)
{
    const struct rf_message message = rf_swim_accusation(swim, holder);
    rf_swim_apply_suspicion(swim, now_ns, holder, &message.suspect);
    rf_swim_shorten_suspicion(swim, holder);
}

static void on_refusal(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim)
{
    claim->is_refused = true;
    if (claim->state == CHECK_HOLDER) {
        suspect_holder(swim, now_ns, claim->node); /* so that no node lists it to the claimant */
    } else {
        claim->has_answered = false;
    }
}

static void on_claimant_answer(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim)
{
    claim->has_answered = true;
    claim->misses = 0;
    if (!rf_node_is_live(claim->node)) {
        grant(swim, now_ns, claim);
        return;
    }
    tell_registries(swim, (struct rf_message){.type = RF_MESSAGE_ALIVE, .alive = claim->alive});
    enqueue(swim, claim, CHECK_HOLDER);
}

static void on_claimant_silence(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim)
{
    claim->misses++;
    if (claim->has_answered && claim->misses <= MISSES_MAX) {
        begin_checks(swim, claim);
        return;
    }
    close_claim(swim, claim, now_ns);
    /* A node that was away still lists the name. Confirmations shorten its suspicion. */
    const struct rf_node *node = claim->node;
    if (!rf_node_is_live(node) && claim->alive.incarnation <= node->incarnation) {
        const struct rf_message message = rf_swim_accusation(swim, node);
        rf_swim_queue_broadcast(swim, node, &message, RF_BROADCAST_QUIET);
    }
}

static void on_holder_answer(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim)
{
    if (claim->is_join) { /* if all streams are busy, the claimant's own push/pull tells it */
        (void)rf_swim_push_pull(swim, now_ns, &claim->alive.address, claim->node->link.name,
                                RF_EXCHANGE_PERIODIC, 0);
    } else if (swim->self->is_registry) { /* both may be listed, as after a partition */
        const struct rf_message holder = rf_swim_alive_message(claim->node);
        rf_swim_send_direct(swim, &claim->alive.address, &holder);
    }
    close_claim(swim, claim, now_ns + swim->config.probe_interval_ns); /* limits the rate */
}

/* ---- inputs ---- */

static bool is_live_at(const struct rf_node *node, const struct rf_address *address)
{
    return rf_node_is_live(node) && rf_address_is_same(&node->address, address);
}

static struct rf_swim_claim *find(const struct rf_node *node, const struct rf_address *address)
{
    struct rf_swim_claim *claim = node->claims;
    while (claim != nullptr && !rf_address_equal(&claim->alive.address, address)) {
        claim = claim->next;
    }
    return claim;
}

static struct rf_swim_claim *add(struct rf_swim *swim, struct rf_node *node)
{
    struct rf_swim_claim *claim =
        swim->claims_count < RF_SWIM_CLAIMS_MAX ? calloc(1, sizeof(*claim)) : nullptr;
    if (claim == nullptr) {
        swim->stats.name_checks_dropped++;
        return nullptr;
    }
    claim->node = node;
    claim->next = node->claims;
    node->claims = claim;
    rf_list_append(&swim->claims, &claim->link);
    swim->claims_count++;
    return claim;
}

static void copy_alive(struct rf_swim_claim *claim, const struct rf_alive *alive)
{
    RF_ASSERT(alive->meta.size <= sizeof(claim->meta));
    if (alive->meta.size > 0) {
        memcpy(claim->meta, alive->meta.data, alive->meta.size);
    }
    claim->alive = *alive;
    claim->alive.node = claim->node->link.name;
    claim->alive.meta = rf_slice(claim->meta, alive->meta.size);
}

void rf_swim_claim(struct rf_swim *swim, struct rf_node *node, const struct rf_alive *alive)
{
    RF_ASSERT(node != swim->self && rf_slice_equal(node->link.name, alive->node));
    if (is_live_at(node, &alive->address)) {
        return; /* the same address in its other form, IPv4 or IPv6 */
    }
    struct rf_swim_claim *claim = find(node, &alive->address);
    if (claim != nullptr) {
        claim->is_repeated = true;
        if (alive->incarnation > claim->alive.incarnation) {
            copy_alive(claim, alive);
        }
        return;
    }
    claim = add(swim, node);
    if (claim != nullptr) {
        copy_alive(claim, alive);
        begin_checks(swim, claim);
    }
}

void rf_swim_claim_by_join(const struct rf_node *node, const struct rf_address *address)
{
    struct rf_swim_claim *claim = find(node, address);
    if (claim != nullptr) {
        claim->is_join = true;
    }
}

bool rf_node_is_disputed(const struct rf_node *node)
{
    for (const struct rf_swim_claim *claim = node->claims; claim != nullptr; claim = claim->next) {
        if (claim->is_join) {
            return node->state == RF_NODE_ALIVE;
        }
    }
    return false;
}

bool rf_swim_claims_on_dead(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                            const struct rf_dead *dead)
{
    for (struct rf_swim_claim *claim = node->claims; claim != nullptr; claim = claim->next) {
        if (claim->has_answered) {
            node->incarnation = dead->incarnation;
            tell_registries(swim, rf_swim_dead_message(node, dead->from));
            grant(swim, now_ns, claim);
            return node->state == RF_NODE_ALIVE; /* unless memory ran out */
        }
    }
    return false;
}

void rf_swim_claims_on_leave(struct rf_swim *swim, const struct rf_node *node, uint32_t incarnation)
{
    for (struct rf_swim_claim *claim = node->claims; claim != nullptr; claim = claim->next) {
        reset(swim, claim);
        /* The leave may be that of the claimant, which still answers pings for a while. */
        claim->is_repeated &= claim->alive.incarnation > incarnation;
    }
}

void rf_swim_claims_acked(struct rf_swim *swim, uint64_t now_ns, uint32_t seq_no)
{
    RF_LIST_EACH(claim, &swim->claims, struct rf_swim_claim, link) {
        if (claim->state != CLOSED && claim->holder_seq_no == seq_no) {
            on_holder_answer(swim, now_ns, claim);
            return;
        }
        if (claim->state == CHECK_CLAIMANT && claim->claimant_seq_no == seq_no) {
            on_claimant_answer(swim, now_ns, claim);
            return;
        }
    }
}

void rf_swim_claims_tcp_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code)
{
    RF_LIST_EACH(claim, &swim->claims, struct rf_swim_claim, link) {
        if (claim->exchange_id != exchange_id || exchange_id == 0) {
            continue;
        }
        if (code < 0) { /* until the deadline, an ack may still arrive by UDP */
            end_ping(swim, claim);
            if (code == -ECONNREFUSED) {
                on_refusal(swim, now_ns, claim);
            }
        } else if (claim->state == CHECK_CLAIMANT) {
            on_claimant_answer(swim, now_ns, claim);
        } else {
            on_holder_answer(swim, now_ns, claim);
        }
        return;
    }
}

/* ---- timers ---- */

static void remove_claim(struct rf_swim *swim, struct rf_swim_claim *claim)
{
    struct rf_swim_claim **place = &claim->node->claims;
    while (*place != claim) {
        place = &(*place)->next;
    }
    *place = claim->next;
    end_ping(swim, claim);
    rf_list_remove(&swim->claims, &claim->link);
    swim->claims_count--;
    free(claim);
}

static void on_deadline(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim)
{
    switch (claim->state) {
    case CHECK_CLAIMANT:
        on_claimant_silence(swim, now_ns, claim);
        break;
    case CHECK_HOLDER:
        if (claim->is_refused) {
            grant(swim, now_ns, claim);
        } else {
            suspect_holder(swim, now_ns, claim->node);
            enter(swim, claim, HELD, now_ns + swim->config.probe_interval_ns);
        }
        break;
    case HELD:
        begin_checks(swim, claim);
        break;
    case CLOSED:
        if (claim->is_repeated) {
            begin_checks(swim, claim);
        } else {
            remove_claim(swim, claim);
        }
        break;
    }
}

/* As in a probe, helpers ping the address too, because a firewall may block only this node. */
static void ask_helpers(struct rf_swim *swim, uint64_t now_ns, const struct rf_node *node,
                        const struct rf_address *address, uint32_t seq_no)
{
    struct rf_node *helpers[RF_SWIM_GOSSIP_NODES_MAX + 1];
    uint32_t recent_count;
    const size_t count = rf_swim_choose_helpers(swim, now_ns, node, helpers, &recent_count);
    for (size_t i = 0; i < count; i++) {
        rf_swim_ping_indirect(swim, helpers[i], address, node->link.name, seq_no, false);
    }
}

/* Opens the TCP ping of the current check, if a stream is free. The claimant of a held name gets
 * only that ping, and all others a full probe. */
static void start_ping(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_claim *claim,
                       size_t streams_count)
{
    const struct rf_node *node = claim->node;
    const bool is_holder = claim->state == CHECK_HOLDER;
    const bool is_full_probe = is_holder || !rf_node_is_live(node);
    if (streams_count + (is_full_probe ? RESERVED_STREAMS : 0) >= RF_SWIM_CLAIM_STREAMS_MAX) {
        return;
    }
    const struct rf_address *address =
        is_holder ? rf_node_destination(node) : &claim->alive.address;
    const uint32_t seq_no = is_holder ? claim->holder_seq_no : claim->claimant_seq_no;
    const uint64_t end_ns = now_ns + (is_holder ? 1 : TIMEOUT_MULT) * swim->config.probe_timeout_ns;
    claim->exchange_id = rf_swim_ping_by_tcp(swim, address, node->link.name, seq_no, end_ns);
    if (claim->exchange_id == 0) {
        return;
    }
    claim->deadline_ns = end_ns;
    if (is_full_probe) {
        ask_helpers(swim, now_ns, node, address, seq_no);
    }
}

void rf_swim_claims_tick(struct rf_swim *swim, uint64_t now_ns)
{
    if (now_ns < swim->claims_at_ns) {
        return;
    }
    size_t streams_count = 0;
    struct rf_swim_claim *next = RF_LIST_FIRST(&swim->claims, struct rf_swim_claim, link);
    while (next != nullptr) {
        struct rf_swim_claim *claim = next;
        next = RF_LIST_NEXT(claim, struct rf_swim_claim, link);
        if (is_live_at(claim->node, &claim->alive.address)) {
            remove_claim(swim, claim);
        } else if (claim->deadline_ns <= now_ns) {
            on_deadline(swim, now_ns, claim);
        } else {
            streams_count += claim->exchange_id != 0;
        }
    }
    swim->claims_at_ns = UINT64_MAX;
    const uint64_t retry_ns = now_ns + swim->config.probe_interval_ns / RETRY_PART;
    RF_LIST_EACH(claim, &swim->claims, struct rf_swim_claim, link) {
        if (claim->deadline_ns == UINT64_MAX) {
            start_ping(swim, now_ns, claim, streams_count);
            streams_count += claim->exchange_id != 0;
        }
        const uint64_t due_ns = claim->deadline_ns == UINT64_MAX ? retry_ns : claim->deadline_ns;
        swim->claims_at_ns = rf_earlier(swim->claims_at_ns, due_ns);
    }
}

void rf_swim_claims_shift(struct rf_swim *swim, uint64_t pause_ns)
{
    const bool is_long = pause_ns > swim->config.probe_interval_ns;
    RF_LIST_EACH(claim, &swim->claims, struct rf_swim_claim, link) {
        if (is_long) {
            reset(swim, claim); /* a claimant that has answered may have ended since */
        } else if (claim->deadline_ns != UINT64_MAX) {
            claim->deadline_ns += pause_ns;
        }
    }
}

void rf_swim_claims_fini(struct rf_swim *swim)
{
    while (swim->claims.first != nullptr) {
        free(RF_LIST_POP(&swim->claims, struct rf_swim_claim, link));
    }
}
