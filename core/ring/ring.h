/* SPDX-License-Identifier: MIT
 *
 * ring.h - a consistent hash ring, which maps a key to its owner.
 *
 * A ring is immutable: it is built once, published in a catalog, and read by all workers without
 * locks. A membership change creates a new ring, usually with rf_ring_patch. A lookup reads one
 * cache line of the ring's table. In v2 the table is optional: without it, a lookup scans the
 * members, and has the same result.
 *
 * A member is identified by its slot, a small number that stays the same across rf_ring_patch so
 * that versions can share lines. Slots have no order and differ between nodes; ties are broken
 * by id.
 *
 * Method: "Consistent Hashing and Random Trees", STOC 1997, section 4. The memory layout is
 * described in docs/internals/ring.md.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/placement/placement.h"

constexpr int RF_RING_SLOTS_MAX = 65535;             /* members per ring: a slot has 16 bits */
constexpr int RF_RING_POINTS_MAX = 64 * 1024 * 1024; /* points per table: about 800 MB */
constexpr int RF_RING_LAYERS_MAX = 100000; /* layers per v2 ring: bounds a scan to some 20 us */

struct rf_ring;

struct rf_ring_member {
    const char *id;    /* unique in the ring, NUL-terminated, not empty */
    uint32_t replicas; /* points: at least 1, and at most those of the weight RF_REPLICAS_MAX */
    const char
        *hash_key; /* the string hashed for its points, not necessarily unique; NULL: the id */
    /* The exceptions, which only v2 has. Both may be NULL. */
    const char *disabled_points; /* see core/value/disabled.h */
    const char *pins;            /* see core/value/pins.h */
};

static inline const char *rf_ring_member_hash_key(const struct rf_ring_member *member)
{
    return member->hash_key != nullptr ? member->hash_key : member->id;
}

/*
 * Builds a ring with a table from one or more members in any order. Member i gets slot i.
 *
 * Ownership: strings are copied. Free *ret_ring with rf_ring_free; it is unchanged on failure.
 * Errors: -ERANGE too many members or points, or replicas out of range; -EEXIST two members have
 * the same id and hash key; -ENOMEM.
 * Cost: O(points), plus sorting each line.
 */
[[nodiscard]] int rf_ring_build(enum rf_placement placement, const struct rf_ring_member *members,
                                size_t members_count, struct rf_ring **ret_ring,
                                struct rf_error *err);

/*
 * Creates the next version of `ring` and its table, without the members in `removed_slots`, which
 * must be in use, and with those in `added`. At least one member must remain. To change a weight,
 * remove and add the member. ret_slots[i] receives the slot of added[i], and may be NULL if nothing
 * is added. All other members keep their slots.
 *
 * Both versions share their memory, and the new one has the changed lines in an overlay, which
 * makes its lookups a few times slower. When all older versions are freed, patch it again without
 * any change: the result has no overlay.
 *
 * Threads: one at a time patches or frees the versions of a ring; any may read them meanwhile.
 * Errors: -EAGAIN the ring must be rebuilt, and `err` is not set: more than an eighth of its
 * points or more than 262144 change, its placement is haproxy, its spare memory is used up, or
 * rf_ring_can_patch is false. Otherwise as for rf_ring_build. `ret_slots` may have been written.
 * Cost: O(points added and removed), plus copying 8 bytes per slot and 12 per layer.
 */
[[nodiscard]] int rf_ring_patch(const struct rf_ring *ring, const uint16_t *removed_slots,
                                size_t removed_count, const struct rf_ring_member *added,
                                size_t added_count, uint16_t *ret_slots, struct rf_ring **ret_ring,
                                struct rf_error *err);

/* A membership change, as for rf_ring_patch. */
struct rf_ring_change {
    const uint16_t *removed_slots;
    size_t removed_count;
    const struct rf_ring_member *added;
    size_t added_count;
    uint16_t *added_slots; /* receives the slots; may be NULL */
};

/*
 * rf_ring_patch in two steps, with its errors. The first is short, and sets change->added_slots.
 * Its result must not be used for lookups until the second has succeeded; the caller frees it in
 * any case. The second step does not read change->added.
 * Threads: any may take the second step, while `ring` stays allocated and is not patched again.
 */
[[nodiscard]] int rf_ring_patch_begin(const struct rf_ring *ring,
                                      const struct rf_ring_change *change,
                                      struct rf_ring **ret_next, struct rf_error *err);
[[nodiscard]] int rf_ring_patch_finish(const struct rf_ring *ring,
                                       const struct rf_ring_change *change, struct rf_ring *next,
                                       struct rf_error *err);

/* The cost of rf_ring_patch_finish, as the number of points of a build that takes as long. */
uint64_t rf_ring_patch_work(const struct rf_ring *ring, const struct rf_ring_change *change,
                            const struct rf_ring *next);

/*
 * Like rf_ring_patch for any v2 ring, or for NULL as the empty one, but the result has neither a
 * table nor shares. The caller ensures that ids are unique.
 * Errors: -ERANGE too many members or layers, or replicas out of range; -ENOMEM.
 * Cost: O(members changed), plus copying 12 bytes per layer.
 */
[[nodiscard]] int rf_ring_derive(const struct rf_ring *ring, const struct rf_ring_change *change,
                                 struct rf_ring **ret_ring, struct rf_error *err);

/* How many lookups by scan cost as much as building the table of a v2 ring. */
uint64_t rf_ring_break_even(const struct rf_ring *ring);

/* A ring with a table has shares too. Both are false for NULL. */
bool rf_ring_has_table(const struct rf_ring *ring);
bool rf_ring_has_shares(const struct rf_ring *ring);

bool rf_ring_has_overlay(const struct rf_ring *ring);

/* False while the ring has an overlay, and shares its memory with another version. */
bool rf_ring_can_patch(const struct rf_ring *ring);

/*
 * Whether patches have left the ring with more than 13 bytes per point, with too many points per
 * line, or with little spare memory.
 */
bool rf_ring_wants_rebuild(const struct rf_ring *ring);

/*
 * Returns the slot that owns `hash`. Cannot fail, allocate or block.
 * Threads: any.
 * Cost: one cache line; two more in about one lookup in 700. Without a table, O(layers).
 */
uint16_t rf_ring_owner(const struct rf_ring *ring, uint64_t hash);

/* Finds the member to which exactly this position is pinned. All lookups begin with it. */
bool rf_ring_find_pin(const struct rf_ring *ring, uint64_t hash, uint16_t *ret_slot);

/* The batch version of rf_ring_owner. It prefetches lines, and is faster from about four hashes. */
void rf_ring_owner_batch(const struct rf_ring *ring, const uint64_t *hashes, size_t count,
                         uint16_t *ret_slots);

/*
 * Finds the first `count` distinct members at or after `hash`, starting with the owner. Returns
 * `count`, or the number of members if that is smaller.
 * Cost: a few points per member if weights are similar. Otherwise O(slots + sqrt(count * points))
 * for a `count` of up to 1024.
 */
size_t rf_ring_owners(const struct rf_ring *ring, uint64_t hash, size_t count, uint16_t *ret_slots);

/* The same, and adds its cost to *work, in units of about 5 ns. */
size_t rf_ring_owners_counted(const struct rf_ring *ring, uint64_t hash, size_t count,
                              uint16_t *ret_slots, size_t *work);

/* Selects members. Embed it in a struct that has its state. */
struct rf_ring_filter {
    /* Called in any order, and repeatedly. A member that it has refused once stays refused. */
    bool (*accepts)(struct rf_ring_filter *filter, uint16_t slot);
    /* Called for each result in turn; may be NULL. */
    void (*take)(struct rf_ring_filter *filter, uint16_t slot);
};

/*
 * Like rf_ring_owners, among the members that `filter` accepts, or all if it is NULL. There must be
 * `count` of them. Returns its cost, in units of about 5 ns.
 */
size_t rf_ring_owners_where(const struct rf_ring *ring, uint64_t hash,
                            struct rf_ring_filter *filter, size_t count, uint16_t *ret_slots);

/* The layers of some members of one version of a v2 ring, which can be scanned on their own. */
struct rf_ring_subset;

/* Whether a subset of this many members finds an owner faster than rf_ring_owners_where does. */
bool rf_ring_subset_pays(const struct rf_ring *ring, size_t members_count);

/*
 * Copies the layers of the members that `filter` accepts, and adds the allocated bytes to *size.
 * Returns NULL if out of memory, or if these members have no point.
 * Ownership: free the result with free(). Cost: O(layers of the ring).
 */
struct rf_ring_subset *rf_ring_subset_new(const struct rf_ring *ring, struct rf_ring_filter *filter,
                                          size_t *size);

/*
 * Returns the slot of the subset's first point at or after `hash`. Pins are ignored. `ring` is the
 * version from which the subset was made. Adds its cost to *work, in units of about 5 ns.
 */
uint16_t rf_ring_subset_owner(const struct rf_ring *ring, const struct rf_ring_subset *subset,
                              uint64_t hash, size_t *work);

enum rf_placement rf_ring_placement(const struct rf_ring *ring);
size_t rf_ring_members_count(const struct rf_ring *ring);
size_t rf_ring_points_count(const struct rf_ring *ring); /* without the disabled ones */
size_t rf_ring_slots_count(const struct rf_ring *ring); /* slots are below this; some may be free */
size_t rf_ring_size(const struct rf_ring *ring);        /* bytes, including shared ones */
uint64_t rf_ring_serial(const struct rf_ring *ring);    /* unique in the process; never 0 */

constexpr int RF_RING_PAGES_MAX = 1024; /* members are stored in pages */

/*
 * Carries lookups over from the ring of the previous call, which `digests` describes; zero it
 * before the first. Where is_known[i] is set, slots[i] owned hashes[i] in that ring. It is cleared
 * unless that is certainly still so. Cost: a small part of `count` scans, as only changed pages are
 * read.
 */
void rf_ring_confirm_owners(const struct rf_ring *ring, uint64_t digests[RF_RING_PAGES_MAX],
                            const uint64_t *hashes, const uint16_t *slots, bool *is_known,
                            size_t count);

/* The member in a slot, or NULL if it is free. Lifetime: the ring's. */
const struct rf_ring_member *rf_ring_member(const struct rf_ring *ring, uint16_t slot);

/* The instruction set of searches and scans. A ring uses the last one that the CPU supports. */
enum rf_ring_form { RF_RING_SCALAR, RF_RING_NEON, RF_RING_SSE2, RF_RING_AVX2 };

/* "scalar", "neon", "sse2", "avx2". */
const char *rf_ring_form_name(enum rf_ring_form form);
enum rf_ring_form rf_ring_form_best(void);
enum rf_ring_form rf_ring_form(const struct rf_ring *ring);

/*
 * Selects a form, for tests and benchmarks. Call it before other threads can see `ring`. Returns
 * false if the CPU or the build does not support the form.
 */
[[nodiscard]] bool rf_ring_force_form(struct rf_ring *ring, enum rf_ring_form form);

/* Frees a version that no thread can see. NULL is allowed. Threads: see rf_ring_patch. */
void rf_ring_free(struct rf_ring *ring);

/* Asserts all invariants of `ring` in O(points). For tests and debug builds. */
void rf_ring_check(const struct rf_ring *ring);
