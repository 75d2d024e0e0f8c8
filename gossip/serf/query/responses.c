/* SPDX-License-Identifier: MIT
 *
 * responses.c - collects and deduplicates the responses to our queries.
 */
#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "gossip/serf/private.h"

constexpr int RESPONDERS_CAPACITY_MIN = 64;
constexpr int QUERY_PENDING = 1;

/* Distinguishes a node's ack from its response. */
constexpr uint64_t ACK_MARK = 0x5bd1e9955bd1e995;

/* ---- the set of responders ---- */

/* Returns the slot that holds `hash`, or the empty slot where it belongs. */
static uint64_t *responders_find(const struct rf_own_query *own_query, uint64_t hash)
{
    RF_ASSERT(own_query->responders_count <
              own_query->responders_capacity); /* guarantees termination */
    size_t i = (size_t)hash & (own_query->responders_capacity - 1);
    while (own_query->responders[i] != 0 && own_query->responders[i] != hash) {
        i = (i + 1) & (own_query->responders_capacity - 1);
    }
    return &own_query->responders[i];
}

static bool responders_grow(struct rf_own_query *own_query)
{
    struct rf_own_query grown = *own_query;
    grown.responders_capacity = own_query->responders_capacity == 0
                                    ? RESPONDERS_CAPACITY_MIN
                                    : 2 * own_query->responders_capacity;
    grown.responders = calloc(grown.responders_capacity, sizeof(grown.responders[0]));
    if (grown.responders == nullptr) {
        return false;
    }
    for (size_t i = 0; i < own_query->responders_capacity; i++) {
        if (own_query->responders[i] != 0) {
            *responders_find(&grown, own_query->responders[i]) = own_query->responders[i];
        }
    }
    free(own_query->responders);
    *own_query = grown;
    return true;
}

/* Returns true for the first response, or the first ack, from that node. */
static bool is_new_responder(struct rf_serf *serf, struct rf_own_query *own_query,
                             struct rf_slice from, bool is_ack)
{
    RF_ASSERT(own_query->id != 0 && own_query->code == QUERY_PENDING);
    uint64_t hash = rf_name_hash(serf->members.seed, from) ^ (is_ack ? ACK_MARK : 0);
    hash += hash == 0;
    /* Allow for churn: an ack and a response from twice as many nodes as the table holds. */
    if (own_query->responders_count >= 4 * serf->config.swim.nodes_max) {
        serf->stats.serf_dropped_limit++;
        return false;
    }
    if (2 * (own_query->responders_count + 1) > own_query->responders_capacity &&
        !responders_grow(own_query)) {
        serf->stats.serf_dropped_memory++;
        return false;
    }
    uint64_t *slot = responders_find(own_query, hash);
    if (*slot != 0) {
        return false;
    }
    *slot = hash;
    own_query->responders_count++;
    return true;
}

/* ---- pending queries ---- */

static struct rf_own_query *find(struct rf_serf *serf, uint64_t ltime, uint32_t query_id)
{
    for (size_t i = 0; i < RF_SERF_OWN_QUERIES_MAX; i++) {
        struct rf_own_query *own_query = &serf->own_queries[i];
        if (own_query->id != 0 && own_query->ltime == ltime && own_query->query_id == query_id) {
            return own_query;
        }
    }
    return nullptr;
}

static struct rf_own_query *find_free(struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_OWN_QUERIES_MAX; i++) {
        if (serf->own_queries[i].id == 0) {
            return &serf->own_queries[i];
        }
    }
    return nullptr;
}

bool rf_serf_can_query(const struct rf_serf *serf)
{
    return find_free((struct rf_serf *)serf) != nullptr;
}

bool rf_serf_expect_responses(struct rf_serf *serf, const struct rf_own_query *own_query)
{
    struct rf_own_query *slot = find_free(serf);
    RF_ASSERT(slot != nullptr && own_query->id == serf->own_query_id + 1);
    struct rf_own_query begun = *own_query;
    begun.code = QUERY_PENDING;
    if (!responders_grow(&begun)) {
        return false;
    }
    serf->own_query_id = own_query->id;
    *slot = begun;
    return true;
}

bool rf_serf_is_own_query(const struct rf_serf *serf, uint64_t ltime, uint32_t query_id)
{
    return find((struct rf_serf *)serf, ltime, query_id) != nullptr;
}

size_t rf_serf_responders_count(const struct rf_serf *serf)
{
    return rf_node_table_live_count(rf_swim_nodes(serf->swim));
}

/* If the output cannot be queued, the next input retries. */
static void end(struct rf_serf *serf, struct rf_own_query *own_query)
{
    RF_ASSERT(own_query->id != 0 && own_query->code != QUERY_PENDING);
    struct rf_output output = {
        .type = RF_OUTPUT_QUERY_DONE, .own_query_id = own_query->id, .code = own_query->code};
    if (rf_output_put(&serf->out, &output)) {
        free(own_query->responders);
        *own_query = (struct rf_own_query){};
    } else {
        own_query->deadline_ns = serf->now_ns + 1;
    }
}

void rf_serf_on_response(struct rf_serf *serf, const struct rf_serf_query_response *response)
{
    struct rf_own_query *own_query = find(serf, response->ltime, response->id);
    if (own_query == nullptr) {
        rf_serf_on_vote(serf, response);
        return;
    }
    const struct rf_node *node = rf_node_table_find(rf_swim_nodes(serf->swim), response->from);
    bool is_ack = (response->flags & RF_SERF_RESPONSE_ACK) != 0;
    if (node == nullptr) { /* unknown nodes were not queried */
        serf->stats.serf_dropped_unknown++;
        return;
    }
    if (own_query->code != QUERY_PENDING ||
        !is_new_responder(serf, own_query, response->from, is_ack)) {
        return;
    }
    struct rf_output output = {.type = RF_OUTPUT_RESPONSE,
                               .own_query_id = own_query->id,
                               .is_ack = is_ack,
                               .name = node->name,
                               .name_size = node->link.name.size,
                               .bytes = response->payload.data,
                               .bytes_size = response->payload.size};
    (void)rf_output_put(&serf->out, &output); /* if lost, it is like a lost packet */
    RF_ASSERT(own_query->answers_count < own_query->expected_count);
    own_query->answers_count += !is_ack;
    if (own_query->answers_count >= own_query->expected_count) {
        own_query->code = 0;
        end(serf, own_query);
    }
}

void rf_serf_own_queries_tick(struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_OWN_QUERIES_MAX; i++) {
        struct rf_own_query *own_query = &serf->own_queries[i];
        if (own_query->id != 0 && serf->now_ns >= own_query->deadline_ns) {
            own_query->code = own_query->code == QUERY_PENDING ? -ETIMEDOUT : own_query->code;
            end(serf, own_query);
        }
    }
}

uint64_t rf_serf_own_queries_deadline_ns(const struct rf_serf *serf)
{
    uint64_t deadline_ns = UINT64_MAX;
    for (size_t i = 0; i < RF_SERF_OWN_QUERIES_MAX; i++) {
        const struct rf_own_query *own_query = &serf->own_queries[i];
        if (own_query->id != 0 && own_query->deadline_ns < deadline_ns) {
            deadline_ns = own_query->deadline_ns;
        }
    }
    return deadline_ns;
}

void rf_serf_own_queries_fini(struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_OWN_QUERIES_MAX; i++) {
        free(serf->own_queries[i].responders);
    }
}
