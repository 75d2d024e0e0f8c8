/* SPDX-License-Identifier: MIT */
#include "client/c/replica/view.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/catalog/totals.h"

static_assert(offsetof(struct rf_view, hazard) == 0, "a view is what is published");
static_assert(offsetof(struct rf_view, kind) + sizeof(enum rf_view_kind) <= 64,
              "a lookup reads one line of a view");

/*
 * Views from different registries can share one catalog under different versions. Only the writer
 * creates and frees views, so the count is not atomic.
 */
struct rf_shared_catalog {
    struct rf_catalog *catalog;
    size_t refs;
};

static void shared_unref(struct rf_shared_catalog *shared)
{
    RF_ASSERT(shared == nullptr || shared->refs > 0);
    if (shared != nullptr && --shared->refs == 0) {
        rf_catalog_free(shared->catalog);
        free(shared);
    }
}

static void free_next(struct rf_weighted_ring *next)
{
    if (next != nullptr) {
        rf_weighted_ring_fini(next);
        free(next);
    }
}

static bool fits(const struct rf_view *view, const struct rf_weighted_member *members, size_t count)
{
    uint64_t points_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct rf_member member = {.weight = members[i].weight, .has_weight = true};
        points_count += rf_member_points(view->spec.placement, &member);
    }
    return rf_group_ring_size_bound(points_count, count) <= view->ring_size_max;
}

/* Threads that race each build a ring, and one is kept. A lock would not survive a fork. */
int rf_view_next_ring(const struct rf_view *view, const struct rf_ring **ret_ring)
{
    _Atomic(struct rf_weighted_ring *) *shared = &((struct rf_view *)view)->next;
    struct rf_weighted_ring *next = atomic_load(shared);
    if (next == nullptr) {
        struct rf_weighted_member *members = nullptr;
        size_t count = 0;
        struct rf_weighted_ring *built = calloc(1, sizeof(*built));
        int code =
            built == nullptr ? -ENOMEM : rf_group_next_members(view->group, &members, &count);
        if (code == 0 && !fits(view, members, count)) {
            code = -ERANGE;
        }
        if (code == 0) {
            code = rf_weighted_ring_init(view->spec, members, count, built, nullptr);
        }
        free(members);
        if (code == 0 && atomic_compare_exchange_strong(shared, &next, built)) {
            next = built;
        } else {
            free_next(built);
        }
        if (code < 0) {
            return code;
        }
    }
    *ret_ring = next->ring;
    return 0;
}

static void free_view(struct rf_hazard_value *value)
{
    struct rf_view *view = rf_view_of(value);
    free_next(atomic_load(&view->next));
    shared_unref(view->shared);
    rf_poison(view, view->size);
    free(view);
}

static struct rf_view *allocate(size_t slots_count)
{
    const size_t line_size = alignof(struct rf_view);
    const size_t size = sizeof(struct rf_view) + slots_count * sizeof(struct rf_view_owner);
    struct rf_view *view = aligned_alloc(line_size, size);
    if (view != nullptr) {
        struct rf_view_owner *owners = (struct rf_view_owner *)(view + 1);
        *view = (struct rf_view){
            .hazard = {.free = free_view},
            .owners = owners,
            .size = size,
        };
    }
    return view;
}

struct rf_view *rf_view_new_unknown(void)
{
    struct rf_view *view = allocate(0); /* RF_VIEW_UNKNOWN is 0 */
    if (view != nullptr) {
        view->hazard.needs_slow_path = true;
    }
    return view;
}

/* Returns false if the id or address is too long. */
static bool fill_owner(struct rf_view_owner *owner, const struct rf_member *member)
{
    const size_t id_size = strlen(member->id);
    const size_t addr_size = strlen(member->addr);
    memset(owner, 0, sizeof(*owner));
    if (id_size < RF_VIEW_TEXT_SIZE && addr_size < RF_VIEW_TEXT_SIZE) {
        memcpy(owner->id, member->id, id_size);
        memcpy(owner->addr, member->addr, addr_size);
        return true;
    }
    owner->addr[RF_VIEW_TEXT_SIZE - 1] = 1;
    return false;
}

static struct rf_shared_catalog *share(const struct rf_view_source *source)
{
    struct rf_shared_catalog *shared = source->before->shared;
    if (source->catalog != nullptr) {
        shared = malloc(sizeof(*shared));
        if (shared == nullptr) {
            return nullptr;
        }
        *shared = (struct rf_shared_catalog){.catalog = source->catalog};
    }
    RF_ASSERT(shared != nullptr); /* the first commit always creates a catalog */
    shared->refs++;
    return shared;
}

/* Undoes share(), returning the catalog to the caller. */
static void unshare(const struct rf_view_source *source, struct rf_shared_catalog *shared)
{
    if (shared != nullptr && source->catalog != nullptr) {
        free(shared);
    } else {
        shared_unref(shared);
    }
}

int rf_view_new(const struct rf_view_source *source, struct rf_view **ret_view)
{
    struct rf_shared_catalog *shared = share(source);
    if (shared == nullptr) {
        return -ENOMEM;
    }
    const struct rf_catalog *catalog = shared->catalog;
    const struct rf_group *group = rf_catalog_group(catalog, source->group, strlen(source->group));
    const struct rf_ring *ring = group == nullptr ? nullptr : group->ring;
    const size_t slots_count = ring == nullptr ? 0 : rf_ring_slots_count(ring);
    struct rf_view *view = allocate(slots_count);
    if (view == nullptr) {
        unshare(source, shared);
        return -ENOMEM;
    }
    bool is_short = true;
    for (size_t slot = 0; slot < slots_count; slot++) {
        struct rf_view_owner *owner = (struct rf_view_owner *)&view->owners[slot];
        if (rf_group_slot(group, (uint16_t)slot) != nullptr) {
            is_short &= fill_owner(owner, rf_group_slot(group, (uint16_t)slot));
        } else {
            memset(owner, 0, sizeof(*owner)); /* a free slot */
        }
    }
    view->ring = ring;
    view->has_table = rf_ring_has_table(ring);
    view->spec = catalog->default_spec; /* the placement of the only group */
    view->version = rf_wire_version_number(source->version);
    view->fencing_token = rf_wire_fencing_token(source->version);
    view->kind = ring == nullptr                              ? RF_VIEW_EMPTY
                 : rf_ring_placement(ring) == RF_PLACEMENT_V2 ? RF_VIEW_V2
                                                              : RF_VIEW_OTHER;
    view->hazard.needs_slow_path = view->kind != RF_VIEW_V2 || !is_short;
    view->group = group;
    view->instance = source->instance;
    view->shared = shared;
    view->ring_size_max = source->ring_size_max;
    *ret_view = view;
    return 0;
}
