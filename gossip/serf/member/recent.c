/* SPDX-License-Identifier: MIT
 *
 * recent.c - buffers intents for unknown members, since an intent may arrive before the alive
 * message.
 */
#include <stdlib.h>

#include "core/base/assert.h"
#include "gossip/serf/private.h"

static struct rf_intent *find(const struct rf_serf *serf, struct rf_slice name)
{
    return (struct rf_intent *)rf_name_table_find(&serf->intents, name);
}

static struct rf_intent *add(struct rf_serf *serf, struct rf_slice name)
{
    if (serf->intents.table.count >= serf->config.intents_max) {
        serf->stats.serf_dropped_limit++;
        return nullptr;
    }
    struct rf_intent *intent = calloc(1, sizeof(*intent) + name.size + 1);
    if (intent == nullptr) {
        serf->stats.serf_dropped_memory++;
        return nullptr;
    }
    memcpy(intent->name, name.data, name.size);
    intent->link.name = rf_slice(intent->name, name.size);
    if (!rf_name_table_insert(&serf->intents, &intent->link)) {
        serf->stats.serf_dropped_memory++;
        free(intent);
        return nullptr;
    }
    return intent;
}

bool rf_serf_recent_put(struct rf_serf *serf, struct rf_slice name, bool is_leave, uint64_t ltime)
{
    RF_ASSERT(rf_name_table_find(&serf->members, name) == nullptr);
    struct rf_intent *intent = find(serf, name);
    if (intent != nullptr && ltime <= intent->ltime) {
        return false;
    }
    if (intent == nullptr) {
        intent = add(serf, name);
    }
    if (intent == nullptr) {
        return false;
    }
    intent->is_leave = is_leave;
    intent->ltime = ltime;
    intent->received_ns = serf->now_ns;
    return true;
}

bool rf_serf_recent_take(struct rf_serf *serf, struct rf_slice name, bool *ret_is_leave,
                         uint64_t *ret_ltime)
{
    struct rf_intent *intent = find(serf, name);
    if (intent == nullptr) {
        return false;
    }
    *ret_is_leave = intent->is_leave;
    *ret_ltime = intent->ltime;
    rf_name_table_remove(&serf->intents, &intent->link);
    free(intent);
    return true;
}

void rf_serf_recent_expire(struct rf_serf *serf)
{
    RF_HASH_TABLE_EACH(intent, &serf->intents.table, struct rf_intent, link.link) {
        RF_ASSERT(intent->received_ns <= serf->now_ns);
        if (serf->now_ns - intent->received_ns > serf->config.recent_intent_ns) {
            rf_name_table_remove(&serf->intents, &intent->link);
            free(intent);
        }
    }
}

void rf_serf_recent_fini(struct rf_serf *serf)
{
    RF_HASH_TABLE_EACH(intent, &serf->intents.table, struct rf_intent, link.link) {
        free(intent);
    }
    rf_name_table_fini(&serf->intents);
}
