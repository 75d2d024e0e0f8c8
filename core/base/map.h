/* SPDX-License-Identifier: MIT
 *
 * map.h - a hash map that owns its items. The key is a name, alone or within a group.
 *
 *   struct member {
 *       struct rf_map_key key; // must be the first field
 *       uint32_t weight;
 *       char id[];
 *   };
 *   struct member *member = rf_map_get(&map, offsetof(struct member, id), id, group);
 *
 * A zeroed map is empty. It draws a secret seed against hash flooding, so no output may depend on
 * the order of its items.
 */
#pragma once

#include "core/base/hash_table.h"

/* Read only. The strings are part of the item. */
struct rf_map_key {
    struct rf_hash_table_link link;
    const char *name;
    const char *group; /* NULL in a map without groups */
};

struct rf_map {
    struct rf_hash_table table; /* table.count is the number of items */
    uint64_t seed;
};

/* Frees all items, and leaves the map empty. */
void rf_map_fini(struct rf_map *map);

/* Returns an item with this key, or NULL. `group` is NULL in all calls for one map, or in none. */
void *rf_map_find(const struct rf_map *map, const char *name, const char *group);

/* Returns the next item that has the same key as `item`, or NULL. */
void *rf_map_find_next(const void *item);

/*
 * Adds an item of `size` zeroed bytes, even if another has the same key. The copy of `name` starts
 * at the offset `size`, so it can be a flexible array member. Returns NULL if out of memory.
 */
void *rf_map_add(struct rf_map *map, size_t size, const char *name, const char *group);

/* Finds an item, or else adds it. Returns NULL if out of memory. */
void *rf_map_get(struct rf_map *map, size_t size, const char *name, const char *group);

/* Removes an item of this map, and frees it. */
void rf_map_delete(struct rf_map *map, void *item);

/* Loops over the items, as RF_HASH_TABLE_EACH does. The body may delete the current item. */
#define RF_MAP_EACH(item, map, type) RF_HASH_TABLE_EACH(item, &(map)->table, type, key.link)

/* The hash of a key, for callers that have a seed of their own. `group` may be NULL. */
uint64_t rf_map_hash(uint64_t seed, const char *name, const char *group);
