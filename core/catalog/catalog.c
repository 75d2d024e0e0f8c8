/* SPDX-License-Identifier: MIT */
#include "core/catalog/catalog.h"

#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/catalog/digest.h"
#include "core/catalog/private.h"
#include "core/catalog/totals.h"
#include "core/placement/v2.h"

static_assert(offsetof(struct rf_catalog, published) == 0, "rf_catalog_of casts");
static_assert(offsetof(struct rf_group_block, group) == 0, "rf_group_block_of casts");
static_assert(offsetof(struct rf_group, name) == 0 && offsetof(struct rf_member, id) == 0,
              "the keys of trees");

constexpr int TABLE_RETRY_MS = 250;   /* between requests for a table that the budget may refuse */
constexpr int CACHED_GROUPS_MAX = 64; /* so few groups stay in the CPU cache without prefetching */

/* ---- records ---- */

static void retain_record(const void *item)
{
    rf_record_retain(item);
}

static void release_record(const void *item)
{
    rf_record_release(item);
}

const struct rf_tree_owner rf_record_owner = {retain_record, release_record};

/* ---- groups ---- */

void rf_tombstones_release(struct rf_tombstones *tombstones)
{
    if (tombstones != nullptr && --tombstones->refs == 0) {
        free(tombstones);
    }
}

void rf_ring_use_release(struct rf_ring_use *use)
{
    if (use != nullptr && --use->refs == 0 && !atomic_load(&use->is_queued)) {
        free(use);
    }
}

struct rf_group_block *rf_group_block_retain(struct rf_group_block *block)
{
    if (block != nullptr) {
        block->refs++;
    }
    return block;
}

struct rf_group_block *rf_group_block_copy(const struct rf_group_block *block)
{
    struct rf_group_block *copy = malloc(sizeof(*copy) + block->group.name_size + 1);
    if (copy == nullptr) {
        return nullptr;
    }
    *copy = *block;
    copy->refs = 1;
    copy->group.name = memcpy(copy + 1, block->group.name, block->group.name_size + 1);
    (void)rf_tree_retain(copy->group.members);
    (void)rf_group_block_retain(rf_group_block_of(copy->group.previous));
    for (size_t i = 0; i < RF_GROUP_WITHOUT_MAX; i++) {
        (void)rf_group_block_retain(copy->without[i]);
    }
    retain_record(copy->excluded);
    if (copy->tombstones != nullptr) {
        copy->tombstones->refs++;
    }
    if (copy->ring != nullptr) {
        copy->ring->refs++;
    }
    if (copy->use != nullptr) {
        copy->use->refs++;
    }
    return copy;
}

/* NOLINTNEXTLINE(misc-no-recursion): the depth is at most 3 */
void rf_group_block_release(struct rf_group_block *block)
{
    if (block == nullptr || --block->refs > 0) {
        return;
    }
    rf_tree_release(block->group.members, &rf_record_owner);
    rf_group_block_release(rf_group_block_of(block->group.previous));
    for (size_t i = 0; i < RF_GROUP_WITHOUT_MAX; i++) {
        rf_group_block_release(block->without[i]);
    }
    release_record(block->excluded);
    rf_tombstones_release(block->tombstones);
    rf_group_ring_release(block->ring);
    rf_ring_use_release(block->use);
    rf_poison(block, sizeof(*block));
    free(block);
}

void rf_group_block_set_ring(struct rf_group_block *block, struct rf_group_ring *ring,
                             struct rf_group_block *previous)
{
    struct rf_group *group = &block->group;
    rf_group_ring_release(block->ring);
    rf_group_block_release(rf_group_block_of(group->previous));
    block->ring = ring;
    group->previous = previous != nullptr ? &previous->group : nullptr;
    group->ring = ring != nullptr ? ring->ring : nullptr;
    group->owners = ring != nullptr ? ring->owners : nullptr;
    group->slots = ring != nullptr ? ring->slots : nullptr;
}

static void retain_group(const void *item)
{
    (void)rf_group_block_retain(rf_group_block_of(item));
}

static void release_group(const void *item)
{
    rf_group_block_release(rf_group_block_of(item));
}

static const struct rf_tree_owner group_owner = {retain_group, release_group};

uint32_t rf_group_default_weight(const struct rf_group *group)
{
    if (group == nullptr || group->members_count == 0) {
        return RF_REPLICAS_DEFAULT;
    }
    return rf_default_weight(group->spec.placement, rf_group_member_at(group, 0)->source);
}

const struct rf_group *rf_group_without(const struct rf_group *group, struct rf_slice id)
{
    const struct rf_group_block *block = rf_group_block_of(group);
    for (size_t i = 0; i < RF_GROUP_WITHOUT_MAX; i++) {
        const struct rf_group_block *without = block->without[i];
        if (without != nullptr && rf_slice_equal_text(id, rf_record_id(without->excluded))) {
            return &without->group;
        }
    }
    return nullptr;
}

const struct rf_group *rf_group_oldest_for_lookups(const struct rf_group *group)
{
    const struct rf_ring_use *use = rf_group_block_of(group)->use;
    const struct rf_group *found = rf_group_for_lookups(group);
    return found->ring == nullptr && use != nullptr && use->building != nullptr ? use->building
                                                                                : found;
}

uint64_t rf_member_hash(uint64_t seed, const char *group, struct rf_slice id)
{
    const uint64_t hash =
        XXH3_64bits_withSeed(id.data, id.size, XXH3_64bits_withSeed(group, strlen(group), seed));
    return hash != 0 ? hash : 1;
}

static void push_request(struct rf_ring_use *use)
{
    if (atomic_exchange(&use->is_queued, true)) {
        return;
    }
    struct rf_ring_requests *requests = use->requests;
    struct rf_ring_use *top = atomic_load(&requests->top);
    do {
        use->next = top;
    } while (!atomic_compare_exchange_weak(&requests->top, &top, use));
    (void)eventfd_write(requests->wake_fd, 1); /* fails only if it is readable anyway */
}

void rf_group_request(const struct rf_group *group)
{
    struct rf_ring_use *use = rf_group_block_of(group)->use;
    if (use != nullptr) {
        atomic_store(&use->is_ring_wanted, true);
        push_request(use);
    }
}

uint64_t rf_ring_use_lookups(const struct rf_ring_use *use, uint64_t now_ns)
{
    const uint64_t then_s = atomic_load(&use->lookups_s);
    const uint64_t age_s = now_ns / RF_S > then_s ? now_ns / RF_S - then_s : 0;
    return age_s < 64 ? atomic_load(&use->lookups) >> age_s : 0;
}

void rf_group_add_sample(const struct rf_group *group, uint64_t now_ns)
{
    struct rf_ring_use *use = group != nullptr ? rf_group_block_of(group)->use : nullptr;
    if (use == nullptr || use->requests == nullptr) { /* not cached, or from rf_group_without */
        return;
    }
    const uint64_t count = rf_ring_use_lookups(use, now_ns) + RF_LOOKUPS_PER_SAMPLE;
    atomic_store(&use->lookups, count); /* a race only loses a sample */
    atomic_store(&use->lookups_s, now_ns / RF_S);
    if (!rf_ring_has_table(group->ring) && count >= rf_ring_break_even(group->ring) &&
        now_ns >= atomic_load(&use->table_retry_ns)) {
        atomic_store(&use->table_retry_ns, now_ns + TABLE_RETRY_MS * RF_MS);
        atomic_store(&use->is_table_wanted, true);
        push_request(use);
    }
}

void rf_group_request_without(const struct rf_catalog *catalog, const struct rf_group *group,
                              struct rf_slice id, uint64_t since_ns)
{
    struct rf_ring_use *use = rf_group_block_of(group)->use;
    if (use == nullptr) {
        return;
    }
    /* A race only changes whose turn it is. */
    if (atomic_load(&use->wanted_without_hash) == 0 ||
        since_ns < atomic_load(&use->wanted_since_ns)) {
        atomic_store(&use->wanted_since_ns, since_ns);
        atomic_store(&use->wanted_without_hash,
                     rf_member_hash(catalog->hash_seed, group->name, id));
    }
    push_request(use);
}

/* ---- the name index ---- */

static uint64_t hash_of_name(const struct rf_catalog *catalog, const void *name, size_t name_size)
{
    return XXH3_64bits_withSeed(name, name_size, catalog->hash_seed);
}

static size_t shard_of(uint64_t hash)
{
    return (size_t)(hash / (UINT64_MAX / RF_CATALOG_SHARDS + 1));
}

/* Comparing words is faster than memcmp, which may also read the cache line after the name. */
static inline bool has_name(const struct rf_group *group, struct rf_slice name)
{
    if (group->name_size != name.size) {
        return false;
    }
    return name.size < 8 ? memcmp(group->name, name.data, name.size) == 0
                         : rf_words_equal((const uint8_t *)group->name, name.data, name.size);
}

/* The slot with this name, or the free one where it belongs. */
static inline size_t find_slot(const struct rf_catalog_shard *shard, uint64_t hash,
                               const void *name, size_t name_size)
{
    for (size_t at = hash & shard->mask;; at = (at + 1) & shard->mask) {
        const struct rf_group *group = shard->slots[at].group;
        if (group == nullptr ||
            (shard->slots[at].hash == hash && has_name(group, rf_slice(name, name_size)))) {
            return at;
        }
    }
}

const struct rf_group *rf_catalog_group(const struct rf_catalog *catalog, const void *name,
                                        size_t name_size)
{
    const uint64_t hash = hash_of_name(catalog, name, name_size);
    const struct rf_catalog_shard *shard = catalog->shards[shard_of(hash)];
    return shard == nullptr ? nullptr : shard->slots[find_slot(shard, hash, name, name_size)].group;
}

/* Compares only the hash, because reading the name would wait for memory. */
static const struct rf_group *guess_group(const struct rf_catalog *catalog, uint64_t hash)
{
    const struct rf_catalog_shard *shard = catalog->shards[shard_of(hash)];
    for (size_t at = hash; shard != nullptr; at++) {
        const struct rf_catalog_slot slot = shard->slots[at & shard->mask];
        if (slot.group == nullptr || slot.hash == hash) {
            return slot.group;
        }
    }
    return nullptr;
}

/*
 * A prefetch that misses the TLB stalls until its page walk ends. The first prefetch of each object
 * is therefore in a short loop, where the walks overlap.
 */
__attribute__((flatten)) void rf_catalog_group_batch(const struct rf_catalog *catalog,
                                                     const struct rf_slice *names, size_t count,
                                                     const struct rf_group **ret_groups)
{
    if (catalog->groups_count <= CACHED_GROUPS_MAX) {
        for (size_t i = 0; i < count; i++) {
            ret_groups[i] = rf_catalog_group(catalog, names[i].data, names[i].size);
        }
        return;
    }
    uint64_t hashes[RF_CATALOG_BATCH_MAX];
    for (size_t i = 0; i < count; i++) {
        hashes[i] = hash_of_name(catalog, names[i].data, names[i].size);
    }
    for (size_t i = 0; i < count; i++) {
        const struct rf_catalog_shard *shard = catalog->shards[shard_of(hashes[i])];
        if (shard != nullptr) {
            __builtin_prefetch(&shard->slots[hashes[i] & shard->mask]);
        }
    }
    for (size_t i = 0; i < count; i++) {
        const struct rf_group *group = guess_group(catalog, hashes[i]);
        ret_groups[i] = group;
        if (group != nullptr) {
            const char *name = (const char *)(rf_group_block_of(group) + 1);
            __builtin_prefetch(group);
            __builtin_prefetch(&group->used_ns);
            __builtin_prefetch(name);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (ret_groups[i] != nullptr) {
            __builtin_prefetch(ret_groups[i]->ring);
            __builtin_prefetch(ret_groups[i]->owners);
        }
    }
    for (size_t i = 0; i < count; i++) {
        const struct rf_group *group = ret_groups[i];
        if (group != nullptr && RF_UNLIKELY(!has_name(group, names[i]))) {
            ret_groups[i] = rf_catalog_group(catalog, names[i].data, names[i].size);
        }
    }
}

static void release_shard(struct rf_catalog_shard *shard)
{
    if (shard != nullptr && --shard->refs == 0) {
        rf_poison(shard, sizeof(*shard) + (shard->mask + 1) * sizeof(shard->slots[0]));
        free(shard);
    }
}

/* Adds an entry whose name is not in the shard. */
static void insert_slot(struct rf_catalog_shard *shard, struct rf_catalog_slot slot)
{
    size_t at = slot.hash & shard->mask;
    while (shard->slots[at].group != nullptr) {
        at = (at + 1) & shard->mask;
    }
    shard->slots[at] = slot;
}

/* Makes *ref a shard that is not shared, with room for one more name. False: out of memory. */
static bool unshare_shard(struct rf_catalog_shard **ref)
{
    struct rf_catalog_shard *old = *ref;
    const size_t count = old == nullptr ? 0 : old->count;
    if (old != nullptr && old->refs == 1 && 2 * (count + 1) <= old->mask + 1) {
        return true;
    }
    size_t slots_count = 2;
    while (slots_count < 2 * (count + 1)) {
        slots_count *= 2;
    }
    struct rf_catalog_shard *shard =
        calloc(1, sizeof(*shard) + slots_count * sizeof(shard->slots[0]));
    if (shard == nullptr) {
        return false;
    }
    *shard = (struct rf_catalog_shard){.refs = 1, .count = count, .mask = slots_count - 1};
    if (old != nullptr && old->mask == shard->mask) {
        memcpy(shard->slots, old->slots, slots_count * sizeof(shard->slots[0]));
    }
    for (size_t i = 0; old != nullptr && old->mask != shard->mask && i <= old->mask; i++) {
        if (old->slots[i].group != nullptr) {
            insert_slot(shard, old->slots[i]);
        }
    }
    release_shard(old);
    *ref = shard;
    return true;
}

bool rf_catalog_replace(struct rf_catalog *catalog, const struct rf_group *before,
                        const struct rf_group *after)
{
    const struct rf_group *named = after != nullptr ? after : before;
    if (named == nullptr) {
        return true;
    }
    const uint64_t hash = hash_of_name(catalog, named->name, named->name_size);
    struct rf_catalog_shard **ref = &catalog->shards[shard_of(hash)];
    if (!unshare_shard(ref) ||
        (after != nullptr ? rf_tree_put(&catalog->groups, &group_owner, after, after->version)
                          : rf_tree_remove(&catalog->groups, &group_owner, named->name)) < 0) {
        return false;
    }
    struct rf_catalog_shard *shard = *ref;
    size_t at = find_slot(shard, hash, named->name, named->name_size);
    RF_ASSERT(shard->slots[at].group == before);
    shard->slots[at] = (struct rf_catalog_slot){hash, after};
    shard->count = shard->count + (after != nullptr) - (before != nullptr);
    /* After a removal, the entries that follow may belong in the gap. */
    for (at = (at + 1) & shard->mask; after == nullptr && shard->slots[at].group != nullptr;
         at = (at + 1) & shard->mask) {
        const struct rf_catalog_slot moved = shard->slots[at];
        shard->slots[at].group = nullptr;
        insert_slot(shard, moved);
    }
    catalog->groups_count = rf_tree_count(catalog->groups);
    return true;
}

/* ---- catalogs ---- */

bool rf_catalog_has_metrics_for(const struct rf_catalog *catalog, const char *name)
{
    return catalog->groups_count < RF_METRICS_GROUPS_MAX ||
           strcmp(name, rf_catalog_group_at(catalog, RF_METRICS_GROUPS_MAX - 1)->name) <= 0;
}

bool rf_group_is_down(const struct rf_group *group)
{
    if (group->in_ring_count > 0) {
        return false;
    }
    RF_GROUP_EACH(member, group) {
        if (member->state != RF_MEMBER_LEFT &&
            (member->state != RF_MEMBER_DRAINING || member->reason != RF_REASON_STOPPED)) {
            return true;
        }
    }
    return false;
}

static void free_published(struct rf_published *published)
{
    rf_catalog_free((struct rf_catalog *)published);
}

struct rf_catalog *rf_catalog_copy(const struct rf_catalog *catalog)
{
    struct rf_catalog *copy = malloc(sizeof(*copy));
    if (copy == nullptr) {
        return nullptr;
    }
    *copy = *catalog;
    copy->published = (struct rf_published){.free = free_published};
    (void)rf_tree_retain(copy->groups);
    (void)rf_tree_retain(copy->marks);
    (void)rf_exits_retain(copy->exits);
    for (size_t i = 0; i < RF_CATALOG_SHARDS; i++) {
        if (copy->shards[i] != nullptr) {
            copy->shards[i]->refs++;
        }
    }
    return copy;
}

void rf_catalog_free(struct rf_catalog *catalog)
{
    if (catalog == nullptr) {
        return;
    }
    rf_tree_release(catalog->groups, &group_owner);
    rf_tree_release(catalog->marks, &rf_mark_owner);
    rf_exits_release(catalog->exits);
    for (size_t i = 0; i < RF_CATALOG_SHARDS; i++) {
        release_shard(catalog->shards[i]);
    }
    rf_poison(catalog, sizeof(*catalog));
    free(catalog);
}

bool rf_group_is_deferred(const struct rf_group *group)
{
    const struct rf_ring_use *use = group != nullptr ? rf_group_block_of(group)->use : nullptr;
    return use != nullptr && use->is_deferred;
}

bool rf_catalog_shows(const struct rf_catalog *catalog, const char *name, struct rf_ring_wait *wait,
                      uint64_t now_ns)
{
    const struct rf_group *group = rf_catalog_group(catalog, name, strlen(name));
    if (group == nullptr) {
        return true;
    }
    if (wait->version == 0) {
        const bool is_deferred = !wait->is_committed && rf_group_is_deferred(group);
        wait->version = is_deferred ? group->version + 1 : group->version;
        wait->end_ns = UINT64_MAX;
    }
    if (group->version >= wait->version || group->is_overdue) {
        wait->end_ns = rf_earlier(wait->end_ns, now_ns + RF_SHOW_WAIT_MS * RF_MS);
    }
    return rf_group_oldest_for_lookups(group)->version >= wait->version || now_ns >= wait->end_ns;
}

/* ---- invariants ---- */

static void check_slots(const struct rf_group *group)
{
    size_t used_count = 0;
    for (size_t i = 0; i < rf_ring_slots_count(group->ring); i++) {
        const uint16_t slot = (uint16_t)i;
        const struct rf_ring_member *in_ring = rf_ring_member(group->ring, slot);
        const struct rf_member *member = rf_group_slot(group, slot);
        struct rf_wire_owner_short owner = {};
        RF_ASSERT((in_ring == nullptr) == (member == nullptr));
        if (member == nullptr) {
            continue;
        }
        uint16_t found = 0;
        RF_ASSERT(member == rf_group_member(group, rf_slice_text(in_ring->id)));
        RF_ASSERT(rf_group_find_slot(group, member->id, &found) && found == slot);
        const uint32_t points_count = group->spec.placement == RF_PLACEMENT_V2
                                          ? rf_v2_points_count(member->weight)
                                          : member->weight;
        RF_ASSERT(member->hash_key == nullptr
                      ? points_count == in_ring->replicas
                      : strcmp(member->hash_key, rf_ring_member_hash_key(in_ring)) == 0);
        RF_ASSERT(rf_member_is_in_ring(member));
        RF_ASSERT(rf_text_is_equal(member->disabled_points, in_ring->disabled_points) &&
                  rf_text_is_equal(member->pins, in_ring->pins));
        if (!rf_group_block_of(group)->omits_owners) {
            rf_wire_owner_short_init(&owner, member->id, member->addr);
        }
        RF_ASSERT(memcmp(&owner, rf_wire_short_at(group->owners, slot), sizeof(owner)) == 0);
        used_count++;
    }
    RF_ASSERT(used_count == group->in_ring_count ||
              rf_placement_counts_by_group(group->spec.placement));
    RF_ASSERT(rf_ring_members_count(group->ring) == used_count);
    RF_ASSERT(rf_tree_count(rf_group_block_of(group)->ring->in_ring) == group->in_ring_count);
}

/* Checks the data that deltas are built from (see rf_group.since). */
static void check_changes(const struct rf_group *group)
{
    struct rf_tree_cursor newer = rf_group_members(group, rf_slice("", 0), group->version);
    RF_ASSERT(rf_group_next(&newer) == nullptr);
    RF_ASSERT(group->since >= 1 && group->since <= group->version);
    RF_ASSERT(group->tombstones_count <= RF_TOMBSTONES_MAX);
    for (size_t i = 0; i < group->tombstones_count; i++) {
        RF_ASSERT(i == 0 || group->tombstones[i - 1].version <= group->tombstones[i].version);
        RF_ASSERT(group->tombstones[i].version <= group->version);
    }
}

void rf_group_check(const struct rf_group *group)
{
    check_changes(group);
    rf_tree_check(group->members);
    uint64_t digest = 0;
    size_t in_ring_count = 0;
    uint32_t state_counts[RF_MEMBER_STATES_COUNT] = {};
    RF_ASSERT(group->members_count >= 1 && group->members_count == rf_tree_count(group->members));
    RF_ASSERT(strlen(group->name) == group->name_size);
    RF_GROUP_EACH(member, group) {
        RF_ASSERT(rf_member_check(member, nullptr) == 0);
        RF_ASSERT(strcmp(member->group, group->name) == 0);
        RF_ASSERT((member->hash_key == nullptr) == rf_placement_is_by_id(group->spec.placement));
        state_counts[member->state]++;
        if (rf_member_is_in_ring(member)) {
            digest += rf_digest_member(member);
            in_ring_count++;
        }
    }
    RF_ASSERT(rf_digest_group(group->spec_text, digest) == group->digest);
    RF_ASSERT(in_ring_count == group->in_ring_count);
    RF_ASSERT(memcmp(state_counts, group->state_counts, sizeof(state_counts)) == 0);
    RF_ASSERT((group->used_ns != nullptr && group->spec.placement != RF_PLACEMENT_V2) ||
              (group->ring == nullptr) == (in_ring_count == 0));
    RF_ASSERT(group->previous == nullptr ||
              (!rf_ring_has_shares(group->ring) && rf_ring_has_shares(group->previous->ring)));
    if (group->ring != nullptr) {
        RF_ASSERT(rf_ring_placement(group->ring) == group->spec.placement);
        check_slots(group);
    }
}

void rf_catalog_check(const struct rf_catalog *catalog)
{
    uint64_t groups_digest_sum = 0;
    size_t members_count = 0;
    size_t in_ring_count = 0;
    uint8_t wait_s = RF_WAIT_S_MIN;
    RF_ASSERT(catalog->version >= 1);
    rf_tree_check(catalog->groups);
    RF_CATALOG_EACH(group, catalog) {
        RF_ASSERT(group->version >= 1 && group->version <= catalog->version);
        RF_ASSERT(rf_catalog_group(catalog, group->name, group->name_size) == group);
        rf_group_check(group);
        groups_digest_sum += group->digest;
        members_count += group->members_count;
        in_ring_count += group->in_ring_count;
        const bool may_resume = catalog->kept_count == 0 &&
                                (catalog->freshness.resumed_waits >> group->wait_s & 1) != 0;
        wait_s = group->wait_s > wait_s && !may_resume ? group->wait_s : wait_s;
    }
    RF_ASSERT(rf_digest_catalog(catalog->default_spec, groups_digest_sum) == catalog->digest);
    RF_ASSERT(members_count == catalog->members_count);
    RF_ASSERT(in_ring_count == catalog->in_ring_count);
    RF_ASSERT(wait_s == catalog->wait_s);
}
