/* SPDX-License-Identifier: MIT
 *
 * view.h - what the watch of an exclusive member shows, in the form that the rules take.
 */
#pragma once

#include <string.h>

#include "client/c/member/exclusive/values/set.h"
#include "core/value/member.h"

/* This name identifies one process of a group. */
struct rf_process {
    uint64_t instance;
    char id[RF_NAME_SIZE_MAX + 1];
};

static inline bool rf_process_equal(const struct rf_process *a, const struct rf_process *b)
{
    return a->instance == b->instance && strcmp(a->id, b->id) == 0;
}

/* RF_UNLISTED includes an instance whose id another one has taken. */
enum rf_listed_state { RF_UNLISTED, RF_LISTED_RUNNING, RF_LISTED_LEFT, RF_LISTED_FAILED };

/* A member whose metadata states no version gets no messages, so its keys wait. */
enum rf_handover_version { RF_NO_HANDOVER, RF_HANDOVER_UNKNOWN, RF_HANDOVER_V2 };

/* This is a process as a watch lists it. */
struct rf_listed {
    enum rf_listed_state state;
    enum rf_handover_version version;
    bool is_joining, is_healthy;
    /* The member's metadata shows nothing to hand over. */
    bool is_at_rest;
    /* The digest is 0 outside the ring. Otherwise it is any hash of the member's weight, disabled
     * points and pins. */
    uint64_t points_digest;
    struct rf_process name;
    char addr[RF_NAME_SIZE_MAX + 1];
};

struct rf_owned_arc {
    struct rf_range range;
    size_t slot;
};

/* A ring gives every position an owner. The owners never change. */
struct rf_ownership {
    enum rf_placement placement;
    const struct rf_listed **members; /* The index is the slot. A free slot has NULL. */
    size_t slots_count;
    const void *source;
    /* Returns an arc that begins at `first`. */
    struct rf_owned_arc (*find_arc)(const void *source, uint64_t first);
    const struct rf_set *(*find_keys)(const void *source, size_t slot, struct rf_heap *heap);

    /* The next step usually needs the arcs of the last split again. They start zeroed. */
    struct rf_owned_arc *arcs;
    size_t arcs_count;
};

/* Frees `members` and `arcs`. */
void rf_ownership_fini(struct rf_ownership *ring);

struct rf_owned_keys {
    const struct rf_listed *owner;
    const struct rf_set *keys;
};

/* Divides keys among their owners, of which a NULL ring has none. The array belongs to the heap of
 * `keys`, and ends with an element without an owner. */
const struct rf_owned_keys *rf_ownership_split_by_owner(struct rf_ownership *ring,
                                                        const struct rf_set *keys);

const struct rf_set *rf_ownership_keys_of(const struct rf_ownership *ring,
                                          const struct rf_process *name, struct rf_heap *heap);

/* A view is one version of a watch's copy. */
struct rf_group_view {
    bool is_current;
    /* This member has registered this address. It is empty if that is not known yet. */
    char own_addr[RF_NAME_SIZE_MAX + 1];
    /* The members are sorted by id. */
    const struct rf_listed *members;
    size_t members_count;
    /* The ring is NULL if it is empty, or has another placement than v2 and crc32. */
    struct rf_ownership *ring;
};

/* These return a zeroed member if there is none. */
const struct rf_listed *rf_group_view_find_id(const struct rf_group_view *view, const char *id);
const struct rf_listed *rf_group_view_find(const struct rf_group_view *view,
                                           const struct rf_process *name);
