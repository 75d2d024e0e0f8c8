/* SPDX-License-Identifier: MIT */
#include "net/service/load/balancers.h"

#include "core/base/clock.h"

struct entry {
    struct rf_map_key key;
    struct rf_list_link link;
    uint64_t expires_ns;
    struct rf_balancer balancer;
};

static size_t size_of(const struct entry *entry)
{
    return entry != NULL ? sizeof(*entry) + RF_NAME_SIZE_MAX + entry->balancer.size : 0;
}

void rf_balancers_fini(struct rf_balancers *balancers)
{
    RF_LIST_EACH(entry, &balancers->by_use, struct entry, link) {
        rf_balancer_fini(&entry->balancer);
    }
    rf_map_fini(&balancers->groups);
    *balancers = (struct rf_balancers){0};
}

struct rf_balancer *rf_balancers_use(struct rf_balancers *balancers, const struct rf_group *group,
                                     uint64_t now_ns)
{
    struct entry *entry = rf_map_get(&balancers->groups, sizeof(*entry), group->name, NULL);
    if (entry == NULL) {
        return NULL;
    }
    balancers->size += size_of(RF_LIST_ITEM(balancers->by_use.last, struct entry, link));
    if (rf_list_has(&balancers->by_use, &entry->link)) {
        rf_list_remove(&balancers->by_use, &entry->link);
        balancers->size -= size_of(entry);
    }
    struct entry *oldest;
    while ((oldest = RF_LIST_FIRST(&balancers->by_use, struct entry, link)) != NULL &&
           (balancers->size > RF_BALANCERS_SIZE_MAX || oldest->expires_ns <= now_ns)) {
        rf_list_remove(&balancers->by_use, &oldest->link);
        balancers->size -= size_of(oldest);
        rf_balancer_fini(&oldest->balancer);
        rf_map_delete(&balancers->groups, oldest);
    }
    rf_list_append(&balancers->by_use, &entry->link);
    entry->expires_ns = now_ns + RF_BALANCERS_IDLE_S * RF_S;
    entry->balancer.work = 0;
    return rf_balancer_use(&entry->balancer, group) == 0 ? &entry->balancer : NULL;
}
