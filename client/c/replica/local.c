/* SPDX-License-Identifier: MIT
 *
 * local.c - lookups in the local copy of a group.
 *
 * A lookup in a large ring is bound by memory latency, and the CPU overlaps as many lookups as fit
 * its reorder window. The path is therefore short and has no fence, and view.c precomputes the
 * results.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/c/replica/options.h"
#include "client/c/replica/own_members.h"
#include "client/c/replica/private.h"
#include "client/c/replica/replica.h"
#include "core/balance/balancer.h"
#include "core/base/clock.h"
#include "core/ring/inline.h"

constexpr int BATCH = 64; /* keys per batch: the prefetch distance of rf_ring_owner_batch */
constexpr int KEY_SIZE_SHORT = 16;   /* up to this size XXH3 takes only a few instructions */
constexpr int KEY_SIZE_MEDIUM = 128; /* up to this size it has no loop */

struct regfast_reader {
    alignas(64) struct rf_replica *replica;
    struct rf_hazard_record *record;
    size_t scans_count; /* not yet added to the replica's */
    struct rf_balancer balancer;
    struct rf_replaced_cache replaced;
};

int rf_replica_reader_new(struct rf_replica *replica, struct regfast_reader **ret_reader)
{
    struct regfast_reader *reader = aligned_alloc(alignof(struct regfast_reader), sizeof(*reader));
    struct rf_hazard_record *record =
        reader == nullptr ? nullptr : rf_hazard_record_acquire(&replica->hazard);
    if (record == nullptr) {
        free(reader);
        return -ENOMEM;
    }
    *reader = (struct regfast_reader){.replica = replica, .record = record};
    *ret_reader = reader;
    return 0;
}

void regfast_reader_free(struct regfast_reader *reader)
{
    if (reader != nullptr) {
        rf_hazard_record_release(reader->record);
        rf_balancer_fini(&reader->balancer);
        free(reader);
    }
}

/* What a forked child sees instead of its parent's copy. */
static const struct rf_view inherited_view = {.kind = RF_VIEW_UNKNOWN};

static inline const struct rf_view *enter(const struct regfast_reader *reader)
{
    if (RF_UNLIKELY(reader->replica->is_inherited)) {
        return &inherited_view;
    }
    return rf_view_of(rf_hazard_enter(&reader->replica->hazard, reader->record));
}

/* The error for lookups in this view, or 0. */
static int code_of(const struct rf_view *view)
{
    return view == &inherited_view         ? REGFAST_EFORKED
           : view->kind == RF_VIEW_UNKNOWN ? REGFAST_ENOTREADY
           : view->kind == RF_VIEW_EMPTY   ? REGFAST_ENOTFOUND
                                           : 0;
}

static inline bool is_bad_key(const void *key, size_t key_size)
{
    return key_size > REGFAST_KEY_SIZE_MAX || (key == nullptr && key_size > 0);
}

/* Counts lookups in a view that has a ring, so that the writer can tell when a table pays. */
static inline void count_scans(struct regfast_reader *reader, const struct rf_view *view,
                               size_t count)
{
    if (!view->has_table && (reader->scans_count += count) >= RF_LOOKUPS_PER_SAMPLE) {
        atomic_fetch_add(&reader->replica->scans_count, reader->scans_count);
        reader->scans_count = 0;
    }
}

/* ---- lookups ---- */

__attribute__((noinline, cold)) static void copy_long(const struct rf_view *view, uint16_t slot,
                                                      struct regfast_owner *ret_owner)
{
    const struct rf_member *member = rf_group_slot(view->group, slot);
    memcpy(ret_owner->id, member->id, strlen(member->id) + 1);
    memcpy(ret_owner->addr, member->addr, strlen(member->addr) + 1);
}

static inline void copy_short(const struct rf_view *view, uint16_t slot,
                              struct regfast_owner *ret_owner)
{
    const struct rf_view_owner *owner = &view->owners[slot];
    ret_owner->version = view->version;
    ret_owner->fencing_token = view->fencing_token;
    memcpy(ret_owner->id, owner->id, sizeof(owner->id));
    memcpy(ret_owner->addr, owner->addr, sizeof(owner->addr));
}

static inline void copy_owner(const struct rf_view *view, uint16_t slot,
                              struct regfast_owner *ret_owner)
{
    copy_short(view, slot, ret_owner);
    if (RF_UNLIKELY(view->owners[slot].addr[RF_VIEW_TEXT_SIZE - 1] != '\0')) {
        copy_long(view, slot, ret_owner);
    }
}

__attribute__((noinline)) static uint64_t hash_any(const struct rf_view *view, const void *key,
                                                   size_t key_size)
{
    return rf_placement_spec_hash_inline(view->spec, key, key_size);
}

/* The general path, for any view and key. */
__attribute__((noinline)) static int match_any(struct regfast_reader *reader, const void *key,
                                               size_t key_size, struct regfast_owner *ret_owner)
{
    if (reader == nullptr || ret_owner == nullptr || is_bad_key(key, key_size)) {
        return -EINVAL;
    }
    const struct rf_view *view = enter(reader);
    const int code = code_of(view);
    if (code == 0) {
        count_scans(reader, view, 1);
        copy_owner(view, rf_ring_owner_inline(view->ring, hash_any(view, key, key_size)),
                   ret_owner);
    }
    rf_hazard_leave(reader->record);
    return code;
}

/* Finishes a lookup, inside the open section, if there is no table or its line was ambiguous. */
__attribute__((noinline)) static int match_exact(struct regfast_reader *reader, uint64_t hash,
                                                 struct regfast_owner *ret_owner)
{
    const struct rf_view *view = rf_view_of(rf_hazard_held(reader->record));
    count_scans(reader, view, 1);
    copy_owner(view, rf_ring_owner_scanning(view->ring, hash), ret_owner);
    rf_hazard_leave(reader->record);
    return 0;
}

/*
 * The fast path: a key of 1 to 128 bytes, unfenced readers, a v2 view with short names, and an
 * unambiguous line. Everything else leaves by a tail call, so this path makes no calls. Each caller
 * has the attribute `flatten`, which inlines the part of the hash that its keys need.
 */
static inline int match_fast(struct regfast_reader *reader, const void *key, size_t key_size,
                             struct regfast_owner *ret_owner)
{
    struct rf_hazard_value *value;
    uint16_t slot;
    if (RF_UNLIKELY(reader == nullptr || key == nullptr || ret_owner == nullptr)) {
        return -EINVAL;
    }
    if (!rf_hazard_try_enter(&reader->replica->hazard, reader->record, &value)) {
        rf_hazard_leave(reader->record);
        return match_any(reader, key, key_size, ret_owner);
    }
    const struct rf_view *view = rf_view_of(value);
    const uint64_t hash = XXH3_64bits(key, key_size);
    if (RF_UNLIKELY(!rf_ring_owner_of_line(view->ring, hash, &slot))) {
        return match_exact(reader, hash, ret_owner);
    }
    copy_short(view, slot, ret_owner);
    rf_hazard_leave(reader->record);
    return 0;
}

/* This is a function of its own, so that lookups of short keys need not save registers. */
__attribute__((noinline, flatten)) static int match_medium(struct regfast_reader *reader,
                                                           const void *key, size_t key_size,
                                                           struct regfast_owner *ret_owner)
{
    if (RF_UNLIKELY(key_size <= KEY_SIZE_SHORT || key_size > KEY_SIZE_MEDIUM)) {
        return match_any(reader, key, key_size, ret_owner);
    }
    return match_fast(reader, key, key_size, ret_owner);
}

__attribute__((flatten)) int regfast_local_match(struct regfast_reader *reader, const void *key,
                                                 size_t key_size, struct regfast_owner *ret_owner)
{
    if (RF_UNLIKELY(key_size - 1 >= KEY_SIZE_SHORT)) {
        return match_medium(reader, key, key_size, ret_owner);
    }
    return match_fast(reader, key, key_size, ret_owner);
}

/* Looks up at most BATCH keys. */
__attribute__((flatten)) static int match_batch(const struct rf_view *view,
                                                const struct regfast_key *keys, size_t count,
                                                struct regfast_owner *ret_owners)
{
    uint64_t hashes[BATCH];
    uint16_t slots[BATCH];
    for (size_t i = 0; i < count; i++) {
        const void *key = keys[i].data;
        const size_t key_size = keys[i].size;
        if (RF_LIKELY(view->kind == RF_VIEW_V2 && key != nullptr &&
                      key_size - 1 < KEY_SIZE_SHORT)) {
            hashes[i] = XXH3_64bits(key, key_size);
        } else if (is_bad_key(key, key_size)) {
            return -EINVAL;
        } else {
            hashes[i] = hash_any(view, key, key_size);
        }
    }
    rf_ring_owner_batch(view->ring, hashes, count, slots);
    for (size_t i = 0; i < count; i++) {
        copy_owner(view, slots[i], &ret_owners[i]);
    }
    return 0;
}

int regfast_local_match_many(struct regfast_reader *reader, const struct regfast_key *keys,
                             size_t keys_count, struct regfast_owner *ret_owners)
{
    if (reader == nullptr || (keys_count > 0 && (keys == nullptr || ret_owners == nullptr))) {
        return -EINVAL;
    }
    const struct rf_view *view = enter(reader);
    int code = code_of(view);
    for (size_t done = 0; code == 0 && done < keys_count; done += BATCH) {
        const size_t left = keys_count - done;
        count_scans(reader, view, MIN(left, BATCH));
        code = match_batch(view, keys + done, MIN(left, BATCH), ret_owners + done);
    }
    rf_hazard_leave(reader->record);
    return code;
}

static int find_owners(struct regfast_reader *reader, bool is_across_zones, const void *key,
                       size_t key_size, size_t count, struct regfast_owner *ret_owners)
{
    if (reader == nullptr || ret_owners == nullptr || is_bad_key(key, key_size) || count < 1 ||
        count > REGFAST_OWNERS_MAX) {
        return -EINVAL;
    }
    uint16_t slots[REGFAST_OWNERS_MAX];
    const struct rf_view *view = enter(reader);
    int code = code_of(view);
    if (code == 0 && is_across_zones) {
        code = rf_balancer_use(&reader->balancer, view->group);
    }
    if (code == 0) {
        const uint64_t hash = hash_any(view, key, key_size);
        count_scans(reader, view, count);
        code =
            (int)(is_across_zones ? rf_balancer_across_zones(&reader->balancer, hash, count, slots)
                                  : rf_ring_owners(view->ring, hash, count, slots));
        for (int i = 0; i < code; i++) {
            copy_owner(view, slots[i], &ret_owners[i]);
        }
    }
    rf_hazard_leave(reader->record);
    return code;
}

int regfast_local_owners(struct regfast_reader *reader, const void *key, size_t key_size,
                         size_t count, struct regfast_owner *ret_owners)
{
    return find_owners(reader, false, key, key_size, count, ret_owners);
}

int regfast_local_owners_across_zones(struct regfast_reader *reader, const void *key,
                                      size_t key_size, size_t count,
                                      struct regfast_owner *ret_owners)
{
    return find_owners(reader, true, key, key_size, count, ret_owners);
}

static int match_next(const struct rf_view *view, const void *key, size_t key_size,
                      struct regfast_owner *ret_owner)
{
    const struct rf_ring *ring = nullptr;
    const int code = rf_view_next_ring(view, &ring);
    if (code < 0 || ring == nullptr) {
        return code == -ERANGE ? REGFAST_ELIMIT : code < 0 ? code : REGFAST_ENOTFOUND;
    }
    const char *id = rf_ring_member(ring, rf_ring_owner(ring, hash_any(view, key, key_size)))->id;
    ret_owner->version = view->version;
    ret_owner->fencing_token = 0; /* it covers only the present owners */
    strcpy(ret_owner->id, id);
    strcpy(ret_owner->addr, rf_group_member(view->group, rf_slice_text(id))->addr);
    return 0;
}

int regfast_local_next_owner(struct regfast_reader *reader, const void *key, size_t key_size,
                             struct regfast_owner *ret_owner)
{
    if (reader == nullptr || ret_owner == nullptr || is_bad_key(key, key_size)) {
        return -EINVAL;
    }
    const struct rf_view *view = enter(reader);
    int code = code_of(view);
    if (rf_view_has_next_weights(view)) {
        code = match_next(view, key, key_size, ret_owner);
    } else if (code == 0) {
        copy_owner(view, rf_ring_owner(view->ring, hash_any(view, key, key_size)), ret_owner);
        ret_owner->fencing_token = 0;
    }
    rf_hazard_leave(reader->record);
    return code;
}

/* ---- zones and hot keys ---- */

static inline uint64_t coarse_now_ns(const struct regfast_reader *reader)
{
    return atomic_load_explicit(&reader->replica->coarse_now_ns, memory_order_relaxed);
}

static inline void copy_choice(const struct rf_view *view, struct rf_choice choice,
                               uint64_t fencing_token, struct regfast_choice *ret_choice)
{
    copy_owner(view, choice.slot, &ret_choice->member);
    ret_choice->member.fencing_token = fencing_token;
    ret_choice->is_owner = choice.is_owner;
    memcpy(ret_choice->zone, choice.zone, RF_VIEW_TEXT_SIZE);
    if (RF_UNLIKELY(choice.zone[RF_VIEW_TEXT_SIZE - 1] != '\0')) {
        strcpy(ret_choice->zone, choice.zone);
    }
}

/* The general path, for any view, key and options. */
__attribute__((noinline)) static int choose_any(struct regfast_reader *reader, const void *key,
                                                size_t key_size,
                                                const struct regfast_match_options *options,
                                                struct regfast_choice *ret_choice)
{
    struct rf_match_options checked;
    if (reader == nullptr || ret_choice == nullptr || is_bad_key(key, key_size) ||
        rf_match_options_read(options, &checked, nullptr) < 0) {
        return -EINVAL;
    }
    const struct rf_view *view = enter(reader);
    int code = code_of(view);
    if (code == 0) {
        code = rf_balancer_use(&reader->balancer, view->group);
    }
    if (code == 0) {
        count_scans(reader, view, 1);
        copy_choice(view,
                    rf_balancer_choose(&reader->balancer, hash_any(view, key, key_size), &checked,
                                       coarse_now_ns(reader)),
                    rf_match_options_are_plain(&checked) ? view->fencing_token : 0, ret_choice);
    }
    rf_hazard_leave(reader->record);
    return code;
}

static inline bool only_spreads(const struct regfast_match_options *options)
{
    return options != nullptr && options->size == sizeof(*options) && options->spread &&
           options->zone == nullptr && options->cost <= RF_COST_MAX;
}

/* Spreading has a fast path, under the same conditions as regfast_local_match. */
__attribute__((flatten)) int regfast_local_match_with(struct regfast_reader *reader,
                                                      const void *key, size_t key_size,
                                                      const struct regfast_match_options *options,
                                                      struct regfast_choice *ret_choice)
{
    if (RF_UNLIKELY(key_size - 1 >= KEY_SIZE_MEDIUM || reader == nullptr || key == nullptr ||
                    ret_choice == nullptr || !only_spreads(options))) {
        return choose_any(reader, key, key_size, options, ret_choice);
    }
    const uint64_t hash = XXH3_64bits(key, key_size);
    struct rf_balancer *balancer = &reader->balancer;
    struct rf_hazard_value *value;
    if (RF_UNLIKELY(!rf_hazard_try_enter(&reader->replica->hazard, reader->record, &value) ||

                    rf_balancer_use(balancer, rf_view_of(value)->group) < 0)) {
        rf_hazard_leave(reader->record);
        return choose_any(reader, key, key_size, options, ret_choice);
    }
    rf_ring_prefetch(rf_view_of(value)->ring, hash); /* it arrives while the key is counted */
    count_scans(reader, rf_view_of(value), 1);
    const float cost = (float)MAX(options->cost, 1);
    copy_choice(rf_view_of(value),
                rf_balancer_spread(balancer, &balancer->all, hash, cost, coarse_now_ns(reader)), 0,
                ret_choice);
    rf_hazard_leave(reader->record);
    return 0;
}

/* ---- ownership ---- */

int regfast_local_ownership(struct regfast_reader *reader, const char *id, const void *key,
                            size_t key_size, struct regfast_ownership *ret_ownership)
{
    if (reader == nullptr || id == nullptr || ret_ownership == nullptr ||
        is_bad_key(key, key_size)) {
        return -EINVAL;
    }
    if (reader->replica->is_inherited) {
        return REGFAST_EFORKED;
    }
    /* The writer extends the time after it has published, and ends it before. Reading it on both
     * sides of the lookup keeps it from being applied to another view. */
    const uint64_t before_ns = atomic_load(&reader->replica->current_until_ns);
    const bool has_owner = regfast_local_match(reader, key, key_size, &ret_ownership->owner) == 0;
    const uint64_t after_ns = atomic_load(&reader->replica->current_until_ns);
    if (!has_owner) {
        ret_ownership->owner = (struct regfast_owner){};
    }
    ret_ownership->is_mine = has_owner && strcmp(ret_ownership->owner.id, id) == 0 &&
                             !rf_is_replaced_cached(&reader->replaced, reader->replica->group, id,
                                                    ret_ownership->owner.addr);
    ret_ownership->is_current = rf_clock_ns() < rf_earlier(before_ns, after_ns);
    return 0;
}
