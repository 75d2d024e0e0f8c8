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
    for (int i = 0; i < RF_CLIENT_CLASSES_COUNT; i++) {
        rf_alarms_fini(&sites->classes[i].ranks);
    }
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

struct rf_site_share *rf_sites_largest(const struct rf_sites *sites,
                                       enum rf_client_class client_class)
{
    struct rf_alarm *first = rf_alarms_first(&sites->classes[client_class].ranks);
    return first != NULL ? RF_CONTAINER(first, struct rf_site_share, rank) : NULL;
}

static void change_count(struct rf_sites *sites, struct rf_site *site,
                         enum rf_client_class client_class, int change)
{
    struct rf_site_share *share = &site->shares[client_class];
    site->count += (uint32_t)change;
    share->count += (uint32_t)change;
    const uint64_t rank = (uint64_t)(UINT32_MAX - share->count) << 32 | sites->changes_count++;
    rf_alarm_set(&sites->classes[client_class].ranks, &share->rank, share->count > 0 ? rank : 0);
    const struct rf_site_share *largest = rf_sites_largest(sites, client_class);
    atomic_store_explicit(&sites->classes[client_class].largest,
                          largest != NULL ? (uint64_t)largest->id << 32 | largest->count : 0,
                          memory_order_relaxed);
    atomic_fetch_add_explicit(&sites->classes[client_class].count, (uint32_t)change,
                              memory_order_relaxed);
}

/* Returns NULL if out of memory. */
static struct rf_site *add_site(struct rf_sites *sites, const struct rf_address *address)
{
    for (int i = 0; i < RF_CLIENT_CLASSES_COUNT; i++) {
        if (!rf_alarms_reserve(&sites->classes[i].ranks, sites->table.count)) {
            return NULL;
        }
    }
    struct rf_site *site = rf_hash_table_reserve(&sites->table) ? calloc(1, sizeof(*site)) : NULL;
    if (site == NULL) {
        return NULL;
    }
    site->address = rf_address_site(address);
    const uint64_t hash = hash_of(sites, &site->address);
    rf_hash_table_insert(&sites->table, &site->in_table, hash);
    for (int i = 0; i < RF_CLIENT_CLASSES_COUNT; i++) {
        site->shares[i].id = (uint32_t)hash;
    }
    return site;
}

bool rf_sites_add(struct rf_sites *sites, const struct rf_address *address,
                  enum rf_client_class client_class, struct rf_list_link *connection)
{
    struct rf_site *site = rf_sites_find(sites, address);
    if (site == NULL) {
        site = add_site(sites, address);
    }
    if (site == NULL) {
        return false;
    }
    rf_list_append(&site->shares[client_class].connections, connection);
    change_count(sites, site, client_class, 1);
    return true;
}

void rf_sites_remove(struct rf_sites *sites, const struct rf_address *address,
                     enum rf_client_class client_class, struct rf_list_link *connection)
{
    struct rf_site *site = rf_sites_find(sites, address);
    RF_ASSERT(site != NULL);
    rf_list_remove(&site->shares[client_class].connections, connection);
    change_count(sites, site, client_class, -1);
    if (site->count == 0) {
        RF_ASSERT(site->begun_count == 0 && site->queued.first == NULL);
        rf_hash_table_remove(&sites->table, &site->in_table);
        free(site);
    }
}

void rf_sites_move(struct rf_sites *sites, const struct rf_address *address,
                   enum rf_client_class from, enum rf_client_class to,
                   struct rf_list_link *connection)
{
    struct rf_site *site = rf_sites_find(sites, address);
    RF_ASSERT(site != NULL);
    rf_list_remove(&site->shares[from].connections, connection);
    rf_list_append(&site->shares[to].connections, connection);
    change_count(sites, site, to, 1);
    change_count(sites, site, from, -1);
}

struct rf_site_load rf_sites_load(const struct rf_sites *sites, const struct rf_address *address,
                                  enum rf_client_class client_class)
{
    const struct rf_address key = rf_address_site(address);
    const struct rf_site *site = rf_sites_find(sites, address);
    return (struct rf_site_load){(uint32_t)hash_of(sites, &key),
                                 site != NULL ? site->shares[client_class].count : 0};
}

struct rf_site_load rf_sites_largest_load(const struct rf_sites *sites,
                                          enum rf_client_class client_class)
{
    const uint64_t largest =
        atomic_load_explicit(&sites->classes[client_class].largest, memory_order_relaxed);
    return (struct rf_site_load){(uint32_t)(largest >> 32), (uint32_t)largest};
}

uint32_t rf_sites_count(const struct rf_sites *sites, enum rf_client_class client_class)
{
    return atomic_load_explicit(&sites->classes[client_class].count, memory_order_relaxed);
}
