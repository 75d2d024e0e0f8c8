/* SPDX-License-Identifier: MIT */
#include "core/base/map.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/random.h"
#include "core/base/text.h"

uint64_t rf_map_hash(uint64_t seed, const char *name, const char *group)
{
    seed = group != nullptr ? XXH3_64bits_withSeed(group, strlen(group), seed) : seed;
    return XXH3_64bits_withSeed(name, strlen(name), seed);
}

void rf_map_fini(struct rf_map *map)
{
    RF_HASH_TABLE_EACH(key, &map->table, struct rf_map_key, link) {
        free(key);
    }
    rf_hash_table_fini(&map->table);
}

static void *first_with_key(struct rf_hash_table_link *link, const char *name, const char *group)
{
    for (; link != nullptr; link = rf_hash_table_next(link)) {
        struct rf_map_key *key = RF_CONTAINER(link, struct rf_map_key, link);
        if (strcmp(key->name, name) == 0 && (group == nullptr || strcmp(key->group, group) == 0)) {
            return key;
        }
    }
    return nullptr;
}

void *rf_map_find(const struct rf_map *map, const char *name, const char *group)
{
    if (map->table.count == 0) {
        return nullptr; /* many maps are usually empty, and then nothing needs to be hashed */
    }
    return first_with_key(rf_hash_table_find(&map->table, rf_map_hash(map->seed, name, group)),
                          name, group);
}

void *rf_map_find_next(const void *item)
{
    const struct rf_map_key *key = item;
    return first_with_key(rf_hash_table_next(&key->link), key->name, key->group);
}

void *rf_map_add(struct rf_map *map, size_t size, const char *name, const char *group)
{
    if (map->table.buckets == nullptr) {
        map->seed = rf_random_seed();
    }
    struct rf_map_key *key = rf_hash_table_reserve(&map->table)
                                 ? calloc(1, size + rf_text_size(name) + rf_text_size(group))
                                 : nullptr;
    if (key != nullptr) {
        char *at = (char *)key + size;
        key->name = rf_text_put(&at, name);
        key->group = rf_text_put(&at, group);
        rf_hash_table_insert(&map->table, &key->link, rf_map_hash(map->seed, name, group));
    }
    return key;
}

void *rf_map_get(struct rf_map *map, size_t size, const char *name, const char *group)
{
    void *item = rf_map_find(map, name, group);
    return item != nullptr ? item : rf_map_add(map, size, name, group);
}

void rf_map_delete(struct rf_map *map, void *item)
{
    rf_hash_table_remove(&map->table, &((struct rf_map_key *)item)->link);
    free(item);
}
