/* SPDX-License-Identifier: MIT
 *
 * isolation.c - whether this node itself is cut off from the others. Ours, not memberlist's.
 *
 * A node whose network is gone finds everybody else silent, and would declare them dead one after
 * the other. A registry would send its clients away from members that live. So before a registry
 * declares a silent member dead it calls up to 16 nodes at once: a call round. It is not cut off if
 * another registry answers, or a quarter of those called. A refused connection is an answer: only a
 * machine that can be reached refuses. While the registry is cut off no suspect dies, and one call
 * round follows the other. What others say of the dead is believed as ever.
 *
 * Pings of a call round name no node: any answer from that address shows that it can be reached.
 */
#include <errno.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

enum {
    PATIENCE = 3,       /* probe timeouts that a round takes: a lost SYN is sent again after 1 s */
    REGISTRIES_MAX = 8, /* called in a round; others tell whether only registries are gone */
};

static uint64_t round_ns(const struct rf_swim *swim)
{
    return PATIENCE * swim->config.probe_timeout_ns;
}

/* ---- a round ---- */

static bool is_callable(const struct rf_node *node, const void *context)
{
    const struct rf_swim *swim = context;
    const struct rf_swim_cutoff *cutoff = &swim->cutoff;
    for (size_t i = 0; i < cutoff->calls_count; i++) {
        if (rf_address_equal(&cutoff->calls[i].address, rf_node_place(node))) {
            return false;
        }
    }
    return node != swim->self && rf_node_is_there(node);
}

static void call(struct rf_swim *swim, const struct rf_node *node)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    RF_ASSERT(cutoff->calls_count < RF_SWIM_CALLS_MAX);
    RF_ASSERT(node != swim->self);
    cutoff->calls[cutoff->calls_count++] = (struct rf_swim_call){
        .address = *rf_node_place(node), .is_registry = rf_swim_is_registry(swim, node)};
    rf_swim_ping_alone(swim, rf_node_place(node), rf_slice(NULL, 0), ++swim->seq_no);
    RF_ASSERT(swim->seq_no - cutoff->first_seq_no == cutoff->calls_count - 1);
}

/* The member whose time ends next, other registries, and any others. */
static void round_begin(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    const struct rf_node_table *table = &swim->nodes;
    RF_ASSERT(cutoff->calls_count == 0);
    cutoff->first_seq_no = swim->seq_no + 1;
    cutoff->streams_at_ns = now_ns + swim->config.probe_timeout_ns;
    cutoff->end_ns = now_ns + round_ns(swim);
    if (swim->suspects.count > 0) {
        call(swim, swim->suspects.list[0]);
    }
    size_t start = rf_random_below(&swim->random, table->count);
    for (size_t i = 0; i < table->count && cutoff->calls_count < 1 + REGISTRIES_MAX; i++) {
        const struct rf_node *node = table->list[(start + i) % table->count];
        if (is_callable(node, swim) && rf_swim_is_registry(swim, node)) {
            call(swim, node);
        }
    }
    struct rf_node *others[RF_SWIM_CALLS_MAX];
    size_t others_count = rf_node_table_pick(table, &swim->random, is_callable, swim, others,
                                             RF_SWIM_CALLS_MAX - cutoff->calls_count);
    for (size_t i = 0; i < others_count; i++) {
        call(swim, others[i]);
    }
    swim->stats.isolation_checks += cutoff->calls_count > 0;
}

/* Those that are silent by UDP: the connection is refused where only the process is gone. */
static void call_by_tcp(struct rf_swim *swim)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    RF_ASSERT(cutoff->streams_at_ns != UINT64_MAX); /* once in a round */
    cutoff->streams_at_ns = UINT64_MAX;
    for (uint32_t i = 0; i < cutoff->calls_count; i++) {
        if (!cutoff->calls[i].has_answered) {
            cutoff->calls[i].exchange_id = /* 0: too many streams, this call goes without */
                rf_swim_ping_by_tcp(swim, &cutoff->calls[i].address, rf_slice(NULL, 0),
                                    cutoff->first_seq_no + i, cutoff->end_ns);
        }
    }
}

static void round_end(struct rf_swim *swim)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    RF_ASSERT(cutoff->calls_count > 0);
    for (size_t i = 0; i < cutoff->calls_count; i++) {
        struct rf_swim_exchange exchange;
        (void)rf_swim_exchange_take(swim, cutoff->calls[i].exchange_id, &exchange);
    }
    cutoff->calls_count = 0;
}

/* ---- what it tells ---- */

/* Nobody could hear what the suspects are accused of, nor we their answer: they get as much time as
 * a new suspicion gives at least, whatever they had before. */
static void be_fair(struct rf_swim *swim, uint64_t now_ns)
{
    uint64_t least_ns = 0;
    for (size_t i = 0; i < swim->suspects.count; i++) {
        struct rf_suspicion *suspicion = swim->suspects.list[i]->suspicion;
        suspicion->floor_ns = 0;
        least_ns = suspicion->params.min_ns > least_ns ? suspicion->params.min_ns : least_ns;
    }
    rf_suspects_shift(&swim->suspects, 0, now_ns + least_ns);
}

/* Whether as many have answered as it takes. */
static bool is_answered(const struct rf_swim_cutoff *cutoff)
{
    size_t answers_count = 0;
    for (size_t i = 0; i < cutoff->calls_count; i++) {
        const struct rf_swim_call *call = &cutoff->calls[i];
        if (call->has_answered && call->is_registry) {
            return true;
        }
        answers_count += call->has_answered;
    }
    return cutoff->calls_count > 0 && 4 * answers_count >= cutoff->calls_count;
}

static void be_reached(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    round_end(swim);
    /* Longer than a round lasts, so that what it was begun for is covered. */
    cutoff->reached_until_ns = now_ns + 2 * round_ns(swim);
    if (cutoff->since_ns != 0) {
        cutoff->since_ns = 0;
        be_fair(swim, now_ns);
        rf_swim_catch_up(swim, now_ns, true);
    }
}

void rf_swim_cutoff_acked(struct rf_swim *swim, uint32_t seq_no)
{
    uint32_t index = seq_no - swim->cutoff.first_seq_no;
    if (index < swim->cutoff.calls_count) {
        swim->cutoff.calls[index].has_answered = true;
    }
}

void rf_swim_cutoff_heard(struct rf_swim *swim, uint64_t exchange_id, int code)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    for (size_t i = 0; i < cutoff->calls_count; i++) {
        if (cutoff->calls[i].exchange_id == exchange_id) {
            cutoff->calls[i].has_answered |= code == 0 || code == -ECONNREFUSED;
        }
    }
}

/* ---- timers ---- */

/* When a round is to begin, if none is under way; UINT64_MAX: none is needed. */
static uint64_t due_ns(const struct rf_swim *swim, uint64_t now_ns)
{
    if (swim->cutoff.since_ns != 0) {
        return now_ns;
    }
    if (swim->suspects.count == 0) {
        return UINT64_MAX;
    }
    uint64_t death_ns = swim->suspects.list[0]->suspicion->deadline_ns;
    if (rf_swim_is_reached(swim, death_ns > now_ns ? death_ns : now_ns)) {
        return UINT64_MAX;
    }
    return death_ns > now_ns + round_ns(swim) ? death_ns - round_ns(swim) : now_ns;
}

static void round_tick(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    if (is_answered(cutoff)) {
        be_reached(swim, now_ns);
    } else if (cutoff->end_ns <= now_ns) {
        round_end(swim);
        cutoff->since_ns = cutoff->since_ns == 0 ? now_ns : cutoff->since_ns;
    } else if (cutoff->streams_at_ns <= now_ns) {
        call_by_tcp(swim);
    }
}

void rf_swim_cutoff_tick(struct rf_swim *swim, uint64_t now_ns)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    if (swim->config.is_registry == NULL) {
        return;
    }
    if (cutoff->calls_count > 0) {
        round_tick(swim, now_ns);
    }
    if (cutoff->calls_count == 0 && due_ns(swim, now_ns) <= now_ns) {
        round_begin(swim, now_ns);
        if (cutoff->calls_count == 0) {
            cutoff->since_ns = 0; /* others left, or died by the word of others: none is missed */
        }
    }
}

uint64_t rf_swim_cutoff_deadline_ns(const struct rf_swim *swim)
{
    const struct rf_swim_cutoff *cutoff = &swim->cutoff;
    if (swim->config.is_registry == NULL) {
        return UINT64_MAX;
    }
    if (cutoff->calls_count == 0) {
        return due_ns(swim, swim->seen_ns);
    }
    if (is_answered(cutoff)) {
        return swim->seen_ns;
    }
    return rf_earlier(cutoff->streams_at_ns, cutoff->end_ns);
}

void rf_swim_cutoff_shift(struct rf_swim *swim, uint64_t late_ns)
{
    struct rf_swim_cutoff *cutoff = &swim->cutoff;
    cutoff->end_ns += late_ns;
    cutoff->streams_at_ns += cutoff->streams_at_ns == UINT64_MAX ? 0 : late_ns;
}
