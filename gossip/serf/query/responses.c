/* SPDX-License-Identifier: MIT
 *
 * responses.c - the answers to queries of our own: who was heard, and when to stop waiting.
 */
#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "gossip/serf/private.h"

enum { HEARD_CAPACITY_MIN = 64, ASK_GOES_ON = 1 };

/* Told apart from the answer of the same name by this. */
#define ACK_MARK UINT64_C(0x5bd1e9955bd1e995)

/* ---- who was heard ---- */

/* The place of a hash in the set, or the free one where it belongs. */
static uint64_t *heard_find(const struct rf_ask *ask, uint64_t hash)
{
    RF_ASSERT(ask->heard_count < ask->heard_capacity); /* so the search ends */
    size_t i = (size_t)hash & (ask->heard_capacity - 1);
    while (ask->heard[i] != 0 && ask->heard[i] != hash) {
        i = (i + 1) & (ask->heard_capacity - 1);
    }
    return &ask->heard[i];
}

static bool heard_grow(struct rf_ask *ask)
{
    struct rf_ask grown = *ask;
    grown.heard_capacity = ask->heard_capacity == 0 ? HEARD_CAPACITY_MIN : 2 * ask->heard_capacity;
    grown.heard = calloc(grown.heard_capacity, sizeof(grown.heard[0]));
    if (grown.heard == NULL) {
        return false;
    }
    for (size_t i = 0; i < ask->heard_capacity; i++) {
        if (ask->heard[i] != 0) {
            *heard_find(&grown, ask->heard[i]) = ask->heard[i];
        }
    }
    free(ask->heard);
    *ask = grown;
    return true;
}

/* Whether this is the first answer, or acknowledgement, of that name. */
static bool is_news(struct rf_serf *serf, struct rf_ask *ask, struct rf_slice from, bool is_ack)
{
    RF_ASSERT(ask->id != 0 && ask->code == ASK_GOES_ON);
    uint64_t hash = rf_name_hash(serf->members.seed, from) ^ (is_ack ? ACK_MARK : 0);
    hash += hash == 0;
    /* Names come and go in the table while we wait; twice as many as it holds is enough for all. */
    if (ask->heard_count >= 4 * serf->config.swim.nodes_max) {
        serf->stats.serf_dropped_limit++;
        return false;
    }
    if (2 * (ask->heard_count + 1) > ask->heard_capacity && !heard_grow(ask)) {
        serf->stats.serf_dropped_memory++;
        return false;
    }
    uint64_t *place = heard_find(ask, hash);
    if (*place != 0) {
        return false;
    }
    *place = hash;
    ask->heard_count++;
    return true;
}

/* ---- waiting for answers ---- */

static struct rf_ask *find(struct rf_serf *serf, uint64_t ltime, uint32_t query_id)
{
    for (size_t i = 0; i < RF_SERF_ASKS_MAX; i++) {
        struct rf_ask *ask = &serf->asks[i];
        if (ask->id != 0 && ask->ltime == ltime && ask->query_id == query_id) {
            return ask;
        }
    }
    return NULL;
}

static struct rf_ask *find_free(struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_ASKS_MAX; i++) {
        if (serf->asks[i].id == 0) {
            return &serf->asks[i];
        }
    }
    return NULL;
}

bool rf_serf_can_ask(const struct rf_serf *serf)
{
    return find_free((struct rf_serf *)serf) != NULL;
}

bool rf_serf_expect_answers(struct rf_serf *serf, const struct rf_ask *ask)
{
    struct rf_ask *place = find_free(serf);
    RF_ASSERT(place != NULL && ask->id == serf->ask_id + 1);
    struct rf_ask begun = *ask;
    begun.code = ASK_GOES_ON;
    if (!heard_grow(&begun)) {
        return false;
    }
    serf->ask_id = ask->id;
    *place = begun;
    return true;
}

bool rf_serf_is_asking(const struct rf_serf *serf, uint64_t ltime, uint32_t query_id)
{
    return find((struct rf_serf *)serf, ltime, query_id) != NULL;
}

size_t rf_serf_askable_count(const struct rf_serf *serf)
{
    return rf_node_table_there_count(rf_swim_nodes(serf->swim));
}

/* Its end may find no memory, and is tried again with the next input. */
static void end(struct rf_serf *serf, struct rf_ask *ask)
{
    RF_ASSERT(ask->id != 0 && ask->code != ASK_GOES_ON);
    struct rf_output output = {.type = RF_OUTPUT_ASK_DONE, .ask_id = ask->id, .code = ask->code};
    if (rf_output_put(&serf->out, &output)) {
        free(ask->heard);
        *ask = (struct rf_ask){0};
    } else {
        ask->deadline_ns = serf->now_ns + 1;
    }
}

void rf_serf_on_response(struct rf_serf *serf, const struct rf_serf_query_response *response)
{
    struct rf_ask *ask = find(serf, response->ltime, response->id);
    if (ask == NULL) {
        rf_serf_on_vote(serf, response);
        return;
    }
    const struct rf_node *node = rf_node_table_find(rf_swim_nodes(serf->swim), response->from);
    bool is_ack = (response->flags & RF_SERF_RESPONSE_ACK) != 0;
    if (node == NULL) { /* whom nobody has told us of, nobody has asked */
        serf->stats.serf_dropped_unknown++;
        return;
    }
    if (ask->code != ASK_GOES_ON || !is_news(serf, ask, response->from, is_ack)) {
        return;
    }
    struct rf_output output = {.type = RF_OUTPUT_ANSWER,
                               .ask_id = ask->id,
                               .is_ack = is_ack,
                               .name = node->name,
                               .name_size = node->link.name.size,
                               .bytes = response->payload.data,
                               .bytes_size = response->payload.size};
    (void)rf_output_put(&serf->out, &output); /* lost: as if on the way */
    RF_ASSERT(ask->answers_count < ask->expected_count);
    ask->answers_count += !is_ack;
    if (ask->answers_count >= ask->expected_count) {
        ask->code = 0;
        end(serf, ask);
    }
}

void rf_serf_asks_tick(struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_ASKS_MAX; i++) {
        struct rf_ask *ask = &serf->asks[i];
        if (ask->id != 0 && serf->now_ns >= ask->deadline_ns) {
            ask->code = ask->code == ASK_GOES_ON ? -ETIMEDOUT : ask->code;
            end(serf, ask);
        }
    }
}

uint64_t rf_serf_asks_deadline_ns(const struct rf_serf *serf)
{
    uint64_t deadline_ns = UINT64_MAX;
    for (size_t i = 0; i < RF_SERF_ASKS_MAX; i++) {
        const struct rf_ask *ask = &serf->asks[i];
        if (ask->id != 0 && ask->deadline_ns < deadline_ns) {
            deadline_ns = ask->deadline_ns;
        }
    }
    return deadline_ns;
}

void rf_serf_asks_fini(struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_ASKS_MAX; i++) {
        free(serf->asks[i].heard);
    }
}

void rf_serf_asks_check(const struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_ASKS_MAX; i++) {
        const struct rf_ask *ask = &serf->asks[i];
        RF_ASSERT((ask->heard != NULL) == (ask->id != 0));
        RF_ASSERT(ask->id <= serf->ask_id);
        RF_ASSERT(2 * ask->heard_count <= ask->heard_capacity);
        RF_ASSERT(ask->answers_count <= ask->heard_count);
    }
}
