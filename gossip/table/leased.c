/* SPDX-License-Identifier: MIT */
#include "gossip/table/leased.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/grow.h"
#include "gossip/codec/tags.h"

/* 0: there is no valid one. */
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

bool rf_guest_is_meta(struct rf_slice meta)
{
    if (!rf_slice_equal_text(rf_tags_value(meta, RF_GUEST_MARK_TAG), RF_GUEST_MARK)) {
        return false;
    }
    const size_t via_size = rf_tags_value(meta, "via").size;
    return via_size > 0 && via_size <= RF_NAME_SIZE_MAX && ttl_of(meta) > 0;
}

bool rf_guest_set_meta(struct rf_guest *guest, struct rf_slice meta)
{
    RF_ASSERT(meta.size > 0 && meta.size <= RF_META_SIZE_MAX);
    uint8_t *copy = malloc(meta.size);
    if (copy == NULL) {
        return false;
    }
    memcpy(copy, meta.data, meta.size);
    free((void *)guest->meta.data);
    guest->meta = (struct rf_slice){.data = copy, .size = meta.size};
    guest->via = rf_tags_value(guest->meta, "via");
    guest->ttl_s = ttl_of(guest->meta);
    return true;
}

struct rf_guest *rf_guests_find(const struct rf_guests *guests, struct rf_slice name)
{
    return guests->count == 0 ? NULL : (struct rf_guest *)rf_name_table_find(&guests->names, name);
}

struct rf_guest *rf_guests_find_hosted(const struct rf_guests *guests, struct rf_slice name)
{
    struct rf_guest *guest = rf_guests_find(guests, name);
    return guest != NULL && guest->is_hosted ? guest : NULL;
}

static void guest_free(struct rf_guest *guest)
{
    free((void *)guest->meta.data);
    free(guest);
}

struct rf_guest *rf_guests_add(struct rf_guests *guests, struct rf_slice name, struct rf_slice meta)
{
    RF_ASSERT(guests->count < RF_GUESTS_MAX);
    struct rf_guest *guest = calloc(1, sizeof(*guest) + name.size + 1);
    if (guest == NULL) {
        return NULL;
    }
    memcpy(guest->name, name.data, name.size);
    guest->link.name = rf_slice(guest->name, name.size);
    if (!rf_guest_set_meta(guest, meta) ||
        !RF_GROW(guests->list, guests->count, guests->capacity) ||
        !rf_name_table_insert(&guests->names, &guest->link)) {
        guest_free(guest);
        return NULL;
    }
    guest->state = RF_NODE_DEAD;
    guest->list_index = guests->count;
    guests->list[guests->count++] = guest;
    return guest;
}

void rf_guests_remove(struct rf_guests *guests, struct rf_guest *guest)
{
    if (guest == NULL) {
        return;
    }
    rf_guests_set_hosted(guests, guest, false);
    guests->list[guest->list_index] = guests->list[--guests->count];
    guests->list[guest->list_index]->list_index = guest->list_index;
    rf_name_table_remove(&guests->names, &guest->link);
    guest_free(guest);
}

void rf_guests_set_hosted(struct rf_guests *guests, struct rf_guest *guest, bool is_hosted)
{
    guests->hosted_count = guests->hosted_count + is_hosted - guest->is_hosted;
    guest->is_hosted = is_hosted;
}

void rf_guests_fini(struct rf_guests *guests)
{
    for (size_t i = 0; i < guests->count; i++) {
        guest_free(guests->list[i]);
    }
    free(guests->list);
    rf_name_table_fini(&guests->names);
}
