/* SPDX-License-Identifier: MIT
 *
 * view.h - what a replica's readers see: an immutable state of one group, with precomputed results.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/catalog/weighted.h"
#include "core/sync/hazard.h"

constexpr int RF_VIEW_TEXT_SIZE = 32;

/* A precomputed result, copied with two fixed-size moves and no branch on lengths. */
struct rf_view_owner {
    alignas(64) char id[RF_VIEW_TEXT_SIZE]; /* NUL-padded */
    char addr[RF_VIEW_TEXT_SIZE]; /* NUL-padded; if [31] is not NUL, a name is too long: use the
                                     group's slot */
};

static_assert(sizeof(struct rf_view_owner) == 64, "an answer is a cache line");

enum rf_view_kind {
    RF_VIEW_UNKNOWN, /* no update has been published yet */
    RF_VIEW_EMPTY,   /* the ring is empty */
    RF_VIEW_V2,      /* a ring with placement v2 */
    RF_VIEW_OTHER,   /* a ring with another placement */
};

struct rf_shared_catalog; /* private to view.c */

/* The fast path reads only the first cache line. It requires a v2 ring and short names. */
struct rf_view {
    alignas(64) struct rf_hazard_value hazard;
    const struct rf_ring *ring;         /* NULL: empty */
    const struct rf_view_owner *owners; /* by slot */
    uint64_t version;                   /* of the group, on the registry that sent it */
    uint64_t fencing_token;
    enum rf_view_kind kind;
    struct rf_placement_spec spec;

    bool has_table;
    const struct rf_group *group; /* NULL: no members */
    uint64_t instance;
    struct rf_shared_catalog *shared;
    _Atomic(struct rf_weighted_ring *) next; /* see rf_view_next_ring */
    uint64_t ring_size_max;                  /* bytes of the next ring */
    size_t size;                             /* of the allocation */
};

/* Casts a published value to its view. */
static inline struct rf_view *rf_view_of(struct rf_hazard_value *value)
{
    return (void *)value;
}

static inline uint64_t rf_view_wire_version(const struct rf_view *view)
{
    return rf_wire_version(view->version, view->fencing_token);
}

static inline bool rf_view_has_next_weights(const struct rf_view *view)
{
    return view->group != nullptr && view->group->next_weights_count > 0;
}

/*
 * The next ring of a view that has next weights; NULL if it is empty. The first call builds it, so
 * a client that never asks pays nothing.
 * Lifetime: the view's. Threads: any. Errors: -ENOMEM; -ERANGE it is too large.
 */
[[nodiscard]] int rf_view_next_ring(const struct rf_view *view, const struct rf_ring **ret_ring);

/* The initial view, before any update. Returns NULL if out of memory. */
struct rf_view *rf_view_new_unknown(void);

/* The inputs of a view. */
struct rf_view_source {
    uint64_t ring_size_max;
    const char *group;
    uint64_t instance;
    uint64_t version; /* as on the wire */
    /* A newly committed catalog, or NULL to share that of `before`. */
    struct rf_catalog *catalog;
    const struct rf_view *before;
};

/*
 * On success, takes ownership of source->catalog.
 * Errors: -ENOMEM; nothing has changed.
 */
[[nodiscard]] int rf_view_new(const struct rf_view_source *source, struct rf_view **ret_view);
