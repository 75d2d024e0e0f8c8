/* SPDX-License-Identifier: MIT */
#include "net/service/load/balancers.h"

#include "core/base/clock.h"

constexpr int NEARLY_FULL_SIZE = RF_BALANCERS_SIZE_MAX / 8 * 7;
constexpr int LOOKUPS_PER_ADMISSION = 256; /* a new balancer costs as much as 20 to 50 lookups */
constexpr int SEARCH_WORK_PER_MEMBER = 96; /* four times the cost of indexing a member */

struct entry {
    struct rf_map_key key;
    struct rf_list_link link;
    uint64_t expires_ns;
    struct rf_balancer balancer;
};

static size_t size_of(const struct entry *entry)
{
    return entry != nullptr ? sizeof(*entry) + RF_NAME_SIZE_MAX + entry->balancer.size : 0;
}

void rf_balancers_fini(struct rf_balancers *balancers)
{
    RF_LIST_EACH(entry, &balancers->by_use, struct entry, link) {
        rf_balancer_fini(&entry->balancer);
    }
    rf_map_fini(&balancers->groups);
    *balancers = (struct rf_balancers){};
}

/* `entry` is that of the group, or NULL if it could not be allocated. */
static struct rf_balancer *use_entry(struct rf_balancers *balancers, struct entry *entry,
                                     const struct rf_group *group, uint64_t now_ns)
{
    if (entry == nullptr) {
        return nullptr;
    }
    balancers->size += size_of(RF_LIST_ITEM(balancers->by_use.last, struct entry, link));
    if (rf_list_has(&balancers->by_use, &entry->link)) {
        rf_list_remove(&balancers->by_use, &entry->link);
        balancers->size -= size_of(entry);
    }
    struct entry *oldest;
    while ((oldest = RF_LIST_FIRST(&balancers->by_use, struct entry, link)) != nullptr &&
           (balancers->size > RF_BALANCERS_SIZE_MAX || oldest->expires_ns <= now_ns)) {
        rf_list_remove(&balancers->by_use, &oldest->link);
        balancers->size -= size_of(oldest);
        rf_balancer_fini(&oldest->balancer);
        rf_map_delete(&balancers->groups, oldest);
    }
    rf_list_append(&balancers->by_use, &entry->link);
    entry->expires_ns = now_ns + RF_BALANCERS_IDLE_S * RF_S;
    entry->balancer.work = 0;
    return rf_balancer_use(&entry->balancer, group) == 0 ? &entry->balancer : nullptr;
}

struct rf_balancer *rf_balancers_use(struct rf_balancers *balancers, const struct rf_group *group,
                                     uint64_t now_ns)
{
    struct entry *entry = rf_map_get(&balancers->groups, sizeof(*entry), group->name, nullptr);
    return use_entry(balancers, entry, group, now_ns);
}

/* Without an index, the search for a small or absent zone reads the metadata of many members. The
 * group is therefore admitted with a probability that grows with the cost of that search. */
static bool admits_after_search(struct rf_balancers *balancers, const struct rf_group *group,
                                size_t search_work)
{
    const size_t bound = SEARCH_WORK_PER_MEMBER * rf_ring_members_count(group->ring);
    return rf_random_below(&balancers->random, bound) < search_work;
}

bool rf_balancers_choose(struct rf_balancers *balancers, const struct rf_group *group,
                         uint64_t hash, const struct rf_match_options *options, uint64_t now_ns,
                         struct rf_choice *ret_choice, size_t *work)
{
    const bool may_allocate = balancers->size < NEARLY_FULL_SIZE ||
                              rf_random_below(&balancers->random, LOOKUPS_PER_ADMISSION) == 0;
    struct entry *entry = rf_map_find(&balancers->groups, group->name, nullptr);
    if (entry == nullptr && !may_allocate) {
        size_t search_work = 0;
        *ret_choice =
            rf_choose_without_balancer(group, hash, options->zone, balancers->zone, &search_work);
        *work += search_work;
        if (!admits_after_search(balancers, group, search_work)) {
            return true;
        }
    }
    if (entry == nullptr) {
        entry = rf_map_add(&balancers->groups, sizeof(*entry), group->name, nullptr);
    }
    struct rf_balancer *balancer = use_entry(balancers, entry, group, now_ns);
    if (balancer == nullptr) {
        return false;
    }
    struct rf_match_options allowed = *options;
    if (allowed.spread && !may_allocate) {
        allowed.spread = rf_balancer_has_spreader(balancer, options->zone);
    }
    *ret_choice = rf_balancer_choose(balancer, hash, &allowed, now_ns);
    *work += balancer->work;
    return true;
}
