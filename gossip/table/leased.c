/* SPDX-License-Identifier: MIT */
#include "gossip/table/leased.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/grow.h"
#include "gossip/codec/tags.h"

/* Returns 0 if the tag is missing or invalid. */
static uint32_t ttl_of(struct rf_slice meta)
{
    const struct rf_slice text = rf_tags_value(meta, "ttl");
    uint32_t ttl_s = 0;
    for (size_t i = 0; i < text.size; i++) {
        const uint32_t digit = text.data[i] - (uint32_t)'0';
        if (digit > 9 || 10 * ttl_s + digit > RF_GUEST_TTL_S_MAX) {
            return 0;
        }
        ttl_s = 10 * ttl_s + digit;
    }
    return ttl_s;
}

bool rf_leased_is_meta(struct rf_slice meta)
{
    if (!rf_slice_equal_text(rf_tags_value(meta, RF_LEASED_MARK_TAG), RF_LEASED_MARK)) {
        return false;
    }
    const size_t via_size = rf_tags_value(meta, "via").size;
    return via_size > 0 && via_size <= RF_NAME_SIZE_MAX && ttl_of(meta) > 0;
}

bool rf_leased_set_meta(struct rf_leased *leased, struct rf_slice meta)
{
    RF_ASSERT(meta.size > 0 && meta.size <= RF_META_SIZE_MAX);
    uint8_t *copy = malloc(meta.size);
    if (copy == NULL) {
        return false;
    }
    memcpy(copy, meta.data, meta.size);
    free((void *)leased->meta.data);
    leased->meta = (struct rf_slice){.data = copy, .size = meta.size};
    leased->via = rf_tags_value(leased->meta, "via");
    leased->ttl_s = ttl_of(leased->meta);
    return true;
}

struct rf_leased *rf_leased_table_find(const struct rf_leased_table *leased_table,
                                       struct rf_slice name)
{
    return leased_table->count == 0
               ? NULL
               : (struct rf_leased *)rf_name_table_find(&leased_table->names, name);
}

struct rf_leased *rf_leased_table_find_hosted(const struct rf_leased_table *leased_table,
                                              struct rf_slice name)
{
    struct rf_leased *leased = rf_leased_table_find(leased_table, name);
    return leased != NULL && leased->is_hosted ? leased : NULL;
}

static void leased_free(struct rf_leased *leased)
{
    free((void *)leased->meta.data);
    free(leased);
}

struct rf_leased *rf_leased_table_add(struct rf_leased_table *leased_table, struct rf_slice name,
                                      struct rf_slice meta)
{
    RF_ASSERT(leased_table->count < RF_GUESTS_MAX);
    struct rf_leased *leased = calloc(1, sizeof(*leased) + name.size + 1);
    if (leased == NULL) {
        return NULL;
    }
    memcpy(leased->name, name.data, name.size);
    leased->link.name = rf_slice(leased->name, name.size);
    if (!rf_leased_set_meta(leased, meta) ||
        !RF_GROW(leased_table->list, leased_table->count, leased_table->capacity) ||
        !rf_name_table_insert(&leased_table->names, &leased->link)) {
        leased_free(leased);
        return NULL;
    }
    leased->state = RF_NODE_DEAD;
    leased->list_index = leased_table->count;
    leased_table->list[leased_table->count++] = leased;
    return leased;
}

void rf_leased_table_remove(struct rf_leased_table *leased_table, struct rf_leased *leased)
{
    if (leased == NULL) {
        return;
    }
    rf_leased_table_set_hosted(leased_table, leased, false);
    leased_table->list[leased->list_index] = leased_table->list[--leased_table->count];
    leased_table->list[leased->list_index]->list_index = leased->list_index;
    rf_name_table_remove(&leased_table->names, &leased->link);
    leased_free(leased);
}

void rf_leased_table_set_hosted(struct rf_leased_table *leased_table, struct rf_leased *leased,
                                bool is_hosted)
{
    leased_table->hosted_count = leased_table->hosted_count + is_hosted - leased->is_hosted;
    leased->is_hosted = is_hosted;
}

void rf_leased_table_fini(struct rf_leased_table *leased_table)
{
    for (size_t i = 0; i < leased_table->count; i++) {
        leased_free(leased_table->list[i]);
    }
    free(leased_table->list);
    rf_name_table_fini(&leased_table->names);
}
