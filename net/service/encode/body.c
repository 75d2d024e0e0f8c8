/* SPDX-License-Identifier: MIT */
#include "net/service/encode/body.h"

#include <stdlib.h>

#include "core/base/grow.h"
#include "core/base/text.h"
#include "net/service/lookup.h"

constexpr int PREFETCH_DISTANCE = 16; /* in members */

/* Where a body has the bytes of one member. */
struct rf_body_piece {
    uintptr_t record; /* the address of the member, which may have been freed since */
    uint32_t offset, size;
};

/* The state of one call of rf_body_encode_after. */
struct rf_body_reuse {
    const struct rf_body *previous; /* may be NULL */
    size_t next;                    /* the first of its pieces that has not been passed */
    struct rf_body_piece *pieces;   /* of the new body */
    size_t pieces_count, pieces_capacity;
};

uint64_t rf_body_has_shares(const struct rf_body_view *view)
{
    return rf_ring_has_shares(view->group->ring);
}

/* A record that is not newer than the previous body existed when that was encoded, so no other
 * record had its address. Both bodies have the same order, so one pass finds all pieces. */
struct rf_slice rf_body_find_member(const struct rf_body_view *view, const struct rf_member *member,
                                    uint64_t version)
{
    struct rf_body_reuse *reuse = view->reuse;
    if (reuse == nullptr || reuse->previous == nullptr || version > reuse->previous->version) {
        return (struct rf_slice){};
    }
    /* The previous body may have omitted a departed member. A search would then pass all pieces. */
    if (!rf_member_state_is_running(member->state)) {
        return (struct rf_slice){};
    }
    const struct rf_body *previous = reuse->previous;
    while (reuse->next < previous->pieces_count) {
        const struct rf_body_piece *piece = &previous->pieces[reuse->next];
        /* Formats read these fields of each record, and few records are in the CPU's cache. */
        if (reuse->next + PREFETCH_DISTANCE < previous->pieces_count) {
            const uintptr_t ahead = piece[PREFETCH_DISTANCE].record;
            __builtin_prefetch((const void *)(ahead + offsetof(struct rf_member, state)));
            if (view->filter.meta != nullptr) {
                __builtin_prefetch((const void *)(ahead + offsetof(struct rf_member, meta)));
            }
        }
        reuse->next++;
        if (piece->record == (uintptr_t)member) {
            return rf_slice(previous->buffer->data + piece->offset, piece->size);
        }
    }
    return (struct rf_slice){};
}

void rf_body_record_member(const struct rf_writer *out, const struct rf_body_view *view,
                           const struct rf_member *member, size_t size)
{
    struct rf_body_reuse *reuse = view->reuse;
    /* Without memory for the piece, the next version only takes longer to encode. */
    if (reuse == nullptr || out->has_failed ||
        !RF_GROW(reuse->pieces, reuse->pieces_count, reuse->pieces_capacity)) {
        return;
    }
    const size_t offset = rf_writer_size(out) - size;
    reuse->pieces[reuse->pieces_count++] =
        (struct rf_body_piece){(uintptr_t)member, (uint32_t)offset, (uint32_t)size};
}

void rf_body_write_member(struct rf_writer *out, const struct rf_body_view *view,
                          const struct rf_member *member, uint64_t version,
                          void (*write)(struct rf_writer *out, const struct rf_member *member))
{
    const size_t start = rf_writer_size(out);
    const struct rf_slice known = rf_body_find_member(view, member, version);
    if (known.size > 0) {
        rf_write_bytes(out, known.data, known.size);
    } else {
        write(out, member);
    }
    rf_body_record_member(out, view, member, rf_writer_size(out) - start);
}

struct rf_body *rf_body_new(const struct rf_body_format *format, const struct rf_body_view *view)
{
    const size_t name_size = view->group == nullptr ? 0 : view->group->name_size;
    const size_t key_size = name_size + view->readable.size + rf_text_size(view->filter.meta);
    struct rf_body *body = malloc(sizeof(*body) + key_size);
    if (body == nullptr) {
        return nullptr;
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
    rf_body_discard_encoding(body);
    free(body);
}

size_t rf_body_memory_size(const struct rf_body *body)
{
    return sizeof(*body) + body->key_size + rf_body_encoding_size(body);
}

size_t rf_body_encoding_size(const struct rf_body *body)
{
    return rf_buffer_used(body->buffer) + body->pieces_count * sizeof(struct rf_body_piece);
}

void rf_body_discard_encoding(struct rf_body *body)
{
    free(body->buffer);
    free(body->pieces);
    body->buffer = nullptr;
    body->pieces = nullptr;
    body->pieces_count = 0;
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
            rf_slice(body->readable_size > 0 ? body->name : nullptr, body->readable_size);
        return rf_service_list(catalog).state == body->state;
    }
    const struct rf_group *group = rf_catalog_group(catalog, body->name, body->name_size);
    if (group == nullptr) {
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
    body->version = view->group == nullptr ? view->catalog->version : view->group->version;
    body->variant = body->format->variant == nullptr ? 0 : body->format->variant(view);
}

static bool encode(struct rf_body *body, const struct rf_body_view *view, struct rf_writer *out)
{
    body->format->encode(out, view);
    if (out->has_failed) {
        rf_writer_clear(out);
        return false;
    }
    body->buffer = out->buffer == nullptr ? nullptr : rf_buffer_detach(out->pool, out->buffer);
    return true;
}

bool rf_body_encode(struct rf_body *body, const struct rf_body_view *view,
                    struct rf_buffer_pool *pool, uint32_t size_max)
{
    struct rf_writer out = {.pool = pool, .size_max = size_max};
    return encode(body, view, &out);
}

bool rf_body_encode_after(struct rf_body *body, const struct rf_body *previous,
                          const struct rf_body_view *view, struct rf_buffer_pool *pool,
                          uint32_t size_max)
{
    struct rf_writer out = {.pool = pool, .size_max = size_max};
    if (previous != nullptr) {
        /* A buffer that grows in steps is copied several times. If this fails, it does so. */
        const size_t size = rf_buffer_used(previous->buffer);
        (void)rf_writer_grow(&out, size + size / 64 + 1);
        out.has_failed = false;
    }
    struct rf_body_reuse reuse = {.previous = previous};
    struct rf_body_view reusing = *view;
    reusing.reuse = &reuse;
    const bool is_encoded = encode(body, &reusing, &out);
    if (!is_encoded || reuse.pieces_count == 0) {
        free(reuse.pieces);
        return is_encoded;
    }
    struct rf_body_piece *trimmed = realloc(reuse.pieces, reuse.pieces_count * sizeof(*trimmed));
    body->pieces = trimmed != nullptr ? trimmed : reuse.pieces;
    body->pieces_count = reuse.pieces_count;
    return true;
}
