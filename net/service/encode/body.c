/* SPDX-License-Identifier: MIT */
#include "net/service/encode/body.h"

#include <stdlib.h>

#include "core/base/text.h"
#include "net/service/lookup.h"

uint64_t rf_body_has_shares(const struct rf_body_view *view)
{
    return rf_ring_has_shares(view->group->ring);
}

struct rf_body *rf_body_new(const struct rf_body_format *format, const struct rf_body_view *view)
{
    const size_t name_size = view->group == NULL ? 0 : view->group->name_size;
    const size_t key_size = name_size + view->readable.size + rf_text_size(view->filter.meta);
    struct rf_body *body = malloc(sizeof(*body) + key_size);
    if (body == NULL) {
        return NULL;
    }
    *body = (struct rf_body){.format = format,
                             .base = view->base,
                             .filter = view->filter,
                             .state = view->state,
                             .needs_shares = view->needs_shares,
                             .name_size = name_size,
                             .readable_size = view->readable.size,
                             .key_size = key_size};
    atomic_init(&body->refs, 1);
    if (name_size > 0) {
        memcpy(body->name, view->group->name, name_size);
    }
    if (view->readable.size > 0) {
        memcpy(body->name + name_size, view->readable.data, view->readable.size);
    }
    char *meta = body->name + name_size + view->readable.size;
    body->filter.meta = rf_text_put(&meta, view->filter.meta);
    return body;
}

void rf_body_free(struct rf_body *body)
{
    free(body->buffer);
    free(body);
}

size_t rf_body_memory_size(const struct rf_body *body)
{
    return sizeof(*body) + body->key_size + rf_buffer_used(body->buffer);
}

bool rf_body_has_same_key(const struct rf_body *a, const struct rf_body *b)
{
    return a->format == b->format && a->base == b->base && a->state == b->state &&
           a->name_size == b->name_size && a->readable_size == b->readable_size &&
           a->filter.states == b->filter.states && a->filter.wants_all == b->filter.wants_all &&
           a->key_size == b->key_size && memcmp(a->name, b->name, a->key_size) == 0;
}

bool rf_body_find_view(const struct rf_body *body, const struct rf_catalog *catalog,
                       uint64_t instance, struct rf_body_view *ret_view)
{
    *ret_view = (struct rf_body_view){
        .catalog = catalog, .instance = instance, .filter = body->filter, .state = body->state};
    if (body->name_size == 0) {
        ret_view->readable =
            rf_slice(body->readable_size > 0 ? body->name : NULL, body->readable_size);
        return rf_service_list(catalog).state == body->state;
    }
    const struct rf_group *group = rf_catalog_group(catalog, body->name, body->name_size);
    if (group == NULL) {
        return false;
    }
    ret_view->group = body->needs_shares ? rf_group_for_shares(group) : group;
    ret_view->needs_shares = body->needs_shares;
    ret_view->base = rf_group_has_delta_since(ret_view->group, body->base) ? body->base : 0;
    return rf_catalog_state(catalog, group) == body->state &&
           (!body->needs_shares || rf_ring_has_shares(ret_view->group->ring));
}

void rf_body_stamp(struct rf_body *body, const struct rf_body_view *view)
{
    body->version = view->group == NULL ? view->catalog->version : view->group->version;
    body->variant = body->format->variant == NULL ? 0 : body->format->variant(view);
}

bool rf_body_encode(struct rf_body *body, const struct rf_body_view *view,
                    struct rf_buffer_pool *pool, uint32_t size_max)
{
    struct rf_writer out = {.pool = pool, .size_max = size_max};
    body->format->encode(&out, view);
    if (out.has_failed) {
        rf_writer_clear(&out);
        return false;
    }
    body->buffer = out.buffer == NULL ? NULL : rf_buffer_detach(pool, out.buffer);
    return true;
}
