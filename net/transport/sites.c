/* SPDX-License-Identifier: MIT */
#include "net/transport/sites.h"

#include <stdlib.h>
#include <xxhash.h>

static uint64_t hash_of(const struct rf_sites *sites, const struct rf_address *site)
{
    return XXH3_64bits_withSeed(site->ip, site->ip_size, sites->seed);
}

void rf_sites_fini(struct rf_sites *sites)
{
    rf_alarms_fini(&sites->ranks);
    rf_hash_table_fini(&sites->table);
}

struct rf_site *rf_sites_find(const struct rf_sites *sites, const struct rf_address *address)
{
    const struct rf_address key = rf_address_site(address);
    for (struct rf_hash_table_link *link = rf_hash_table_find(&sites->table, hash_of(sites, &key));
         link != NULL; link = rf_hash_table_next(link)) {
        struct rf_site *site = RF_CONTAINER(link, struct rf_site, in_table);
        if (rf_address_equal(&site->address, &key)) {
            return site;
        }
    }
    return NULL;
}

struct rf_site *rf_sites_largest(const struct rf_sites *sites)
{
    struct rf_alarm *first = rf_alarms_first(&sites->ranks);
    return first != NULL ? RF_CONTAINER(first, struct rf_site, rank) : NULL;
}

static void set_count(struct rf_sites *sites, struct rf_site *site, uint32_t count)
{
    site->count = count;
    rf_alarm_set(&sites->ranks, &site->rank, count > 0 ? UINT64_MAX - count : 0);
    const struct rf_site *largest = rf_sites_largest(sites);
    atomic_store_explicit(&sites->largest,
                          largest != NULL ? largest->in_table.hash << 32 | largest->count : 0,
                          memory_order_relaxed);
}

bool rf_sites_add(struct rf_sites *sites, const struct rf_address *address,
                  struct rf_list_link *connection)
{
    struct rf_site *site = rf_sites_find(sites, address);
    if (site == NULL) {
        const bool has_room = rf_alarms_reserve(&sites->ranks, sites->table.count) &&
                              rf_hash_table_reserve(&sites->table);
        site = has_room ? calloc(1, sizeof(*site)) : NULL;
        if (site == NULL) {
            return false;
        }
        site->address = rf_address_site(address);
        rf_hash_table_insert(&sites->table, &site->in_table, hash_of(sites, &site->address));
    }
    rf_list_append(&site->connections, connection);
    set_count(sites, site, site->count + 1);
    return true;
}

void rf_sites_remove(struct rf_sites *sites, const struct rf_address *address,
                     struct rf_list_link *connection)
{
    struct rf_site *site = rf_sites_find(sites, address);
    RF_ASSERT(site != NULL);
    rf_list_remove(&site->connections, connection);
    set_count(sites, site, site->count - 1);
    if (site->count == 0) {
        RF_ASSERT(site->begun_count == 0 && site->queued.first == NULL);
        rf_hash_table_remove(&sites->table, &site->in_table);
        free(site);
    }
}

struct rf_site_load rf_sites_load(const struct rf_sites *sites, const struct rf_address *address)
{
    const struct rf_address key = rf_address_site(address);
    const struct rf_site *site = rf_sites_find(sites, address);
    return (struct rf_site_load){(uint32_t)hash_of(sites, &key), site != NULL ? site->count : 0};
}

struct rf_site_load rf_sites_largest_load(const struct rf_sites *sites)
{
    const uint64_t largest = atomic_load_explicit(&sites->largest, memory_order_relaxed);
    return (struct rf_site_load){(uint32_t)(largest >> 32), (uint32_t)largest};
}
