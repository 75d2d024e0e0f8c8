/* SPDX-License-Identifier: MIT */
#include "core/balance/balancer.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/container.h"

/* The costs for each member of the group. */
constexpr int INDEX_WORK = 24;
constexpr int SUBSET_WORK = 2;
constexpr int METADATA_WORK = 12;

constexpr int SMALL_SLOTS_MAX = 1024; /* the subset of such a group takes only microseconds */

/* ---- the index ---- */

void rf_balancer_fini(struct rf_balancer *balancer)
{
    RF_MAP_EACH(zone, &balancer->zones, struct rf_zone) {
        free(zone->pool.spreader);
        free(zone->pool.subset);
    }
    rf_map_fini(&balancer->zones);
    free(balancer->all.spreader);
    free(balancer->slots);
    *balancer = (struct rf_balancer){};
}

static void record_mean_loads(struct rf_balancer *balancer)
{
    balancer->all.mean_load = 0;
    RF_MAP_EACH(zone, &balancer->zones, struct rf_zone) {
        zone->pool.mean_load = 0;
    }
    for (size_t i = 0; i < balancer->slots_count; i++) {
        const struct rf_balancer_slot *slot = &balancer->slots[i];
        if (slot->zone != nullptr) {
            struct rf_pool *pool = &slot->zone->pool;
            balancer->all.mean_load +=
                slot->loads[RF_POOL_GROUP] / (float)balancer->all.members_count;
            pool->mean_load += slot->loads[RF_POOL_ZONE] / (float)pool->members_count;
        }
    }
    balancer->work += balancer->slots_count;
}

/* False: out of memory. */
static bool reserve_slots(struct rf_balancer *balancer, size_t count)
{
    const size_t old_count = balancer->slots_capacity;
    if (count <= old_count) {
        return true;
    }
    const size_t capacity = count + count / 8;
    const size_t pages_count = howmany(capacity, RF_GROUP_PAGE_SLOTS);
    struct rf_balancer_slot *slots = calloc(1, capacity * (sizeof(slots[0]) + sizeof(uint16_t)) +
                                                   pages_count * sizeof(uint64_t));
    if (slots == nullptr) {
        return false;
    }
    uint64_t *page_serials = (void *)(slots + capacity);
    uint16_t *round_sizes = (void *)(page_serials + pages_count);
    if (old_count > 0) {
        memcpy(slots, balancer->slots, old_count * sizeof(slots[0]));
        memcpy(page_serials, balancer->page_serials,
               howmany(old_count, RF_GROUP_PAGE_SLOTS) * sizeof(page_serials[0]));
        memcpy(round_sizes, balancer->round_sizes, old_count * sizeof(round_sizes[0]));
    }
    free(balancer->slots);
    balancer->slots = slots;
    balancer->page_serials = page_serials;
    balancer->round_sizes = round_sizes;
    balancer->slots_capacity = capacity;
    return true;
}

static void leave_zone(struct rf_balancer *balancer, struct rf_balancer_slot *slot)
{
    if (slot->zone == nullptr) {
        return;
    }
    struct rf_pool *pool = &slot->zone->pool;
    pool->members_count--;
    balancer->round_sizes[pool->members_count]--;
    balancer->all.members_count--;
    slot->zone = nullptr;
}

/* A new member starts with the mean load, or it would get all requests of the hot keys at first. */
static void join_zone(struct rf_balancer *balancer, struct rf_balancer_slot *slot,
                      struct rf_zone *zone)
{
    balancer->round_sizes[zone->pool.members_count]++;
    zone->pool.members_count++;
    balancer->all.members_count++;
    slot->zone = zone;
    slot->loads[RF_POOL_GROUP] = balancer->all.mean_load;
    slot->loads[RF_POOL_ZONE] = zone->pool.mean_load;
}

/* Loads stay with their slots. If a slot has passed to another member, the error soon decays.
 * `member` is NULL for a free slot. False: out of memory. */
static bool index_slot(struct rf_balancer *balancer, struct rf_balancer_slot *slot,
                       const struct rf_member *member)
{
    if (member == nullptr) {
        leave_zone(balancer, slot);
        return true;
    }
    char name[RF_ZONE_SIZE];
    struct rf_zone *zone =
        rf_map_get(&balancer->zones, sizeof(*zone), rf_meta_zone(member->meta, name), nullptr);
    if (zone == nullptr) {
        return false;
    }
    if (zone != slot->zone) {
        strcpy(zone->name, name);
        leave_zone(balancer, slot);
        join_zone(balancer, slot, zone);
    }
    slot->inverse_weight = 1 / (float)member->weight;
    return true;
}

/* Indexes the pages of slots that have changed. False: out of memory. */
static bool index_pages(struct rf_balancer *balancer, const struct rf_group *group, size_t count)
{
    const size_t end = MAX(count, balancer->slots_count);
    for (size_t first = 0; first < end; first += RF_GROUP_PAGE_SLOTS) {
        const size_t page = first / RF_GROUP_PAGE_SLOTS;
        const uint64_t serial = first < count ? rf_group_page_serial(group, page) : 0;
        balancer->work++;
        if (serial == balancer->page_serials[page]) {
            continue;
        }
        balancer->page_serials[page] = serial;
        for (size_t i = first; i < MIN(first + RF_GROUP_PAGE_SLOTS, end); i++) {
            const struct rf_member *member =
                i < count ? rf_group_slot(group, (uint16_t)i) : nullptr;
            if (!index_slot(balancer, &balancer->slots[i], member)) {
                return false;
            }
            balancer->work += INDEX_WORK;
        }
    }
    return true;
}

/* Drops what belongs to the previous ring. Returns the bytes that the pool takes from now on. */
static size_t reset_pool(struct rf_pool *pool)
{
    free(pool->subset);
    pool->subset = nullptr;
    pool->walk_work = 0;
    if (pool->spreader != nullptr &&
        !rf_spreader_set_members(pool->spreader, pool->members_count)) {
        free(pool->spreader);
        pool->spreader = nullptr;
    }
    return pool->spreader != nullptr ? pool->spreader->size : 0;
}

int rf_balancer_index(struct rf_balancer *balancer, const struct rf_group *group)
{
    if (balancer->has_loads) {
        record_mean_loads(balancer);
    }
    const size_t count = rf_ring_slots_count(group->ring);
    if (!reserve_slots(balancer, count) || !index_pages(balancer, group, count)) {
        rf_balancer_fini(balancer);
        return -ENOMEM;
    }
    balancer->slots_count = count;
    balancer->size =
        balancer->slots_capacity * sizeof(balancer->slots[0]) + reset_pool(&balancer->all);
    RF_MAP_EACH(zone, &balancer->zones, struct rf_zone) {
        balancer->size += sizeof(*zone) + strlen(zone->name) + reset_pool(&zone->pool);
        if (zone->pool.members_count == 0) {
            rf_map_delete(&balancer->zones, zone);
        }
    }
    balancer->ring = group->ring;
    balancer->serial = rf_ring_serial(group->ring);
    balancer->digest = group->digest;
    return 0;
}

/* ---- owners in a zone ---- */

/* The zone's pool. Without a name, or if the zone has no member, it is that of all members. */
static struct rf_pool *find_pool(struct rf_balancer *balancer, struct rf_slice name)
{
    if (name.size == 0) {
        return &balancer->all;
    }
    char text[RF_ZONE_SIZE];
    *(char *)mempcpy(text, name.data, name.size) = '\0';
    struct rf_zone *zone = rf_map_find(&balancer->zones, text, nullptr);
    return zone != nullptr ? &zone->pool : &balancer->all;
}

struct zone_filter {
    struct rf_ring_filter filter;
    const struct rf_balancer_slot *slots;
    const struct rf_pool *pool;
};

static bool is_in_zone(struct rf_ring_filter *filter, uint16_t slot)
{
    const struct zone_filter *self = RF_CONTAINER(filter, struct zone_filter, filter);
    return &self->slots[slot].zone->pool == self->pool;
}

/* `count` is at most the number of members in the pool. */
static void find_owners(struct rf_balancer *balancer, const struct rf_pool *pool, uint64_t hash,
                        size_t count, uint16_t *ret_slots)
{
    struct zone_filter zone = {{.accepts = is_in_zone}, balancer->slots, pool};
    balancer->work += rf_ring_owners_where(
        balancer->ring, hash, pool == &balancer->all ? nullptr : &zone.filter, count, ret_slots);
}

/* A large group gets a subset only when the lookups without one have cost as much. */
static bool is_subset_due(const struct rf_balancer *balancer, const struct rf_pool *pool)
{
    return (balancer->slots_count <= SMALL_SLOTS_MAX ||
            pool->walk_work >= SUBSET_WORK * balancer->slots_count) &&
           rf_ring_subset_pays(balancer->ring, pool->members_count);
}

uint16_t rf_balancer_zone_owner(struct rf_balancer *balancer, struct rf_pool *pool, uint64_t hash)
{
    const struct rf_ring *ring = balancer->ring;
    if (pool->subset == nullptr && is_subset_due(balancer, pool)) {
        struct zone_filter zone = {{.accepts = is_in_zone}, balancer->slots, pool};
        pool->subset = rf_ring_subset_new(ring, &zone.filter, &balancer->size);
        balancer->work += SUBSET_WORK * balancer->slots_count;
    }
    if (pool->subset != nullptr && !rf_ring_may_be_pinned(ring, hash)) {
        return rf_ring_subset_owner(ring, pool->subset, hash, &balancer->work);
    }
    uint16_t owner;
    const size_t work_before = balancer->work;
    find_owners(balancer, pool, hash, 1, &owner);
    pool->walk_work += balancer->work - work_before;
    return owner;
}

struct metadata_filter {
    struct rf_ring_filter filter;
    const struct rf_group *group;
    struct rf_slice zone;
    size_t work;
};

static bool has_zone_in_metadata(struct rf_ring_filter *filter, uint16_t slot)
{
    struct metadata_filter *self = RF_CONTAINER(filter, struct metadata_filter, filter);
    const struct rf_member *member = rf_group_slot(self->group, slot);
    char name[RF_ZONE_SIZE];
    self->work += METADATA_WORK;
    return member != nullptr && rf_slice_equal_text(self->zone, rf_meta_zone(member->meta, name));
}

struct rf_choice rf_choose_without_balancer(const struct rf_group *group, uint64_t hash,
                                            struct rf_slice zone, char ret_zone[RF_ZONE_SIZE],
                                            size_t *work)
{
    struct metadata_filter in_zone = {{.accepts = has_zone_in_metadata}, group, zone, 0};
    bool has_zone = false;
    for (size_t i = 0; zone.size > 0 && !has_zone && i < rf_ring_slots_count(group->ring); i++) {
        has_zone = has_zone_in_metadata(&in_zone.filter, (uint16_t)i);
    }
    uint16_t slot;
    if (has_zone) {
        *work += rf_ring_owners_where(group->ring, hash, &in_zone.filter, 1, &slot);
    } else {
        slot = rf_ring_owner(group->ring, hash);
    }
    *work += in_zone.work;
    return (struct rf_choice){rf_meta_zone(rf_group_slot(group, slot)->meta, ret_zone), slot, true};
}

/* ---- owners across zones ---- */

/* Every zone gives `rounds_count` members, if it has them, and the first `extra_count` zones that
 * offer one more give that too. So a single walk finds the members of all rounds. */
struct quota_filter {
    struct rf_ring_filter filter;
    const struct rf_balancer_slot *slots;
    size_t rounds_count;
    size_t extra_count;
    uint16_t next_index[RF_WIRE_OWNERS_MAX]; /* in `result`, for each round */
    uint16_t *result;
};

static bool has_quota(struct rf_ring_filter *filter, uint16_t slot)
{
    const struct quota_filter *self = RF_CONTAINER(filter, struct quota_filter, filter);
    return self->slots[slot].zone->taken_count < self->rounds_count + (self->extra_count > 0);
}

static void use_quota(struct rf_ring_filter *filter, uint16_t slot)
{
    struct quota_filter *self = RF_CONTAINER(filter, struct quota_filter, filter);
    const size_t round = self->slots[slot].zone->taken_count++;
    self->extra_count -= round == self->rounds_count;
    self->result[self->next_index[round]++] = slot;
}

size_t rf_balancer_across_zones(struct rf_balancer *balancer, uint64_t hash, size_t count,
                                uint16_t *ret_slots)
{
    count = MIN(count, balancer->all.members_count);
    struct quota_filter quota = {{has_quota, use_quota}, balancer->slots, .extra_count = count};
    quota.result = ret_slots;
    while (balancer->round_sizes[quota.rounds_count] < quota.extra_count) {
        quota.extra_count -= balancer->round_sizes[quota.rounds_count++];
        quota.next_index[quota.rounds_count] = (uint16_t)(count - quota.extra_count);
    }
    uint16_t found[RF_WIRE_OWNERS_MAX];
    balancer->work += rf_ring_owners_where(balancer->ring, hash, &quota.filter, count, found);
    for (size_t i = 0; i < count; i++) {
        balancer->slots[found[i]].zone->taken_count = 0;
    }
    return count;
}

uint16_t rf_balancer_backup(struct rf_balancer *balancer, uint64_t hash, uint16_t slot,
                            struct rf_slice zone, bool is_across)
{
    uint16_t first[2] = {slot, slot};
    if (is_across && balancer->zones.table.count > 1) {
        (void)rf_balancer_across_zones(balancer, hash, 2, first);
        return first[balancer->slots[first[0]].zone == balancer->slots[slot].zone];
    }
    if (balancer->all.members_count > 1) {
        const struct rf_pool *pool = find_pool(balancer, zone);
        find_owners(balancer, pool->members_count > 1 ? pool : &balancer->all, hash, 2, first);
    }
    return first[first[0] == slot];
}

/* ---- hot keys ---- */

bool rf_balancer_has_spreader(struct rf_balancer *balancer, struct rf_slice zone)
{
    return find_pool(balancer, zone)->spreader != nullptr;
}

/* Creates the pool's spreader, or lets its counts decay. False: out of memory. */
bool rf_balancer_renew(struct rf_balancer *balancer, struct rf_pool *pool, enum rf_pool_level level,
                       uint64_t now_ns)
{
    float factor = 0;
    if (pool->spreader != nullptr) {
        factor = rf_spreader_decay(pool->spreader, now_ns);
    } else if ((pool->spreader = rf_spreader_new(pool->members_count, now_ns)) != nullptr) {
        balancer->size += pool->spreader->size;
        balancer->has_loads = true;
    } else {
        return false;
    }
    for (size_t i = 0; i < balancer->slots_count; i++) {
        struct rf_balancer_slot *slot = &balancer->slots[i];
        if (slot->zone != nullptr && (level == RF_POOL_GROUP || &slot->zone->pool == pool)) {
            slot->loads[level] *= factor;
        }
    }
    balancer->work += balancer->slots_count + pool->spreader->sets_count;
    return true;
}

/* Finds more owners than the key needs now, because its number of copies varies. */
struct rf_hot_owners *rf_balancer_cache_owners(struct rf_balancer *balancer, struct rf_pool *pool,
                                               uint64_t hash, size_t copies, uint32_t *cached_at)
{
    const size_t count = MIN(2 * copies, MIN(pool->members_count, (size_t)RF_COPIES_MAX));
    struct rf_hot_owners *owners = rf_spreader_add_owners(pool->spreader, hash, count, cached_at);
    find_owners(balancer, pool, hash, count, owners->slots);
    return owners;
}

struct rf_choice rf_balancer_choose(struct rf_balancer *balancer, uint64_t hash,
                                    const struct rf_match_options *options, uint64_t now_ns)
{
    struct rf_pool *pool = find_pool(balancer, options->zone);
    if (options->spread) {
        return rf_balancer_spread(balancer, pool, hash, (float)MAX(options->cost, 1), now_ns);
    }
    const uint16_t owner = rf_balancer_owner(balancer, pool, hash);
    const struct rf_zone *zone = pool == &balancer->all ? balancer->slots[owner].zone
                                                        : RF_CONTAINER(pool, struct rf_zone, pool);
    return (struct rf_choice){zone->name, owner, true};
}
