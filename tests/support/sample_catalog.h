/* SPDX-License-Identifier: MIT
 *
 * sample_catalog.h - a sample catalog: a group of three, one whose list needs several pages, and
 * one with no member in the ring.
 */
#pragma once

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/catalog/member_table.h"
#include "core/ring/arcs.h"

constexpr int SAMPLE_WEB_COUNT = 3;
constexpr int SAMPLE_BIG_COUNT = 400; /* with ids and addresses of 200 bytes: 160 KB, three pages */
constexpr int SAMPLE_BIG_NAME_SIZE = 200;

static inline void sample_put(struct rf_member_table *table, const char *group, const char *id,
                              const char *addr, uint32_t replicas, enum rf_member_state state)
{
    struct rf_error err;
    const struct rf_member member = {.id = id,
                                     .group = group,
                                     .addr = addr,
                                     .weight = replicas,
                                     .has_weight = true,
                                     .state = state};
    if (rf_member_table_put(table, &member, &err) < 0) {
        fprintf(stderr, "sample: %s\n", err.text);
        abort();
    }
}

static inline struct rf_member_table *sample_member_table(void)
{
    struct rf_error err;
    struct rf_member_table *table;
    if (rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, &err) < 0) {
        abort();
    }
    for (int i = 1; i <= SAMPLE_WEB_COUNT; i++) {
        char id[32];
        char addr[32];
        snprintf(id, sizeof(id), "web-%d", i);
        snprintf(addr, sizeof(addr), "10.0.0.%d:80", i);
        sample_put(table, "web", id, addr, 100, RF_MEMBER_ALIVE);
    }
    for (int i = 0; i < SAMPLE_BIG_COUNT; i++) {
        char id[SAMPLE_BIG_NAME_SIZE + 1];
        char addr[SAMPLE_BIG_NAME_SIZE + 1];
        snprintf(id, sizeof(id), "big-%03d-%0*d", i, SAMPLE_BIG_NAME_SIZE - 8, i);
        snprintf(addr, sizeof(addr), "%0*d:80", SAMPLE_BIG_NAME_SIZE - 3, i);
        sample_put(table, "big", id, addr, 10, RF_MEMBER_ALIVE);
    }
    sample_put(table, "gone", "gone-1", "10.0.1.1:80", 10, RF_MEMBER_FAILED);
    return table;
}

static inline struct rf_catalog *sample_commit(struct rf_member_table *table)
{
    struct rf_error err;
    struct rf_catalog *catalog;
    if (rf_member_table_commit(table, &catalog, &err) < 0 || catalog == nullptr) {
        fprintf(stderr, "sample: no catalog\n");
        abort();
    }
    RF_CATALOG_EACH(group, catalog) { /* no writer would answer a request for shares */
        if (rf_ring_add_shares((struct rf_ring *)group->ring, nullptr) < 0) {
            abort();
        }
    }
    return catalog;
}

static inline struct rf_catalog *sample_catalog(void)
{
    struct rf_member_table *table = sample_member_table();
    struct rf_catalog *catalog = sample_commit(table);
    rf_member_table_free(table);
    return catalog;
}

static inline void sample_catalog_free(struct rf_catalog *catalog)
{
    catalog->published.free(&catalog->published);
}
