/* SPDX-License-Identifier: MIT */
#include "core/base/hash_table.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/heap.h"

constexpr int BUCKETS_MIN = 16;

static struct rf_hash_table_link **bucket_of(const struct rf_hash_table *table, uint64_t hash)
{
    return &table->buckets[hash & (table->buckets_count - 1)];
}

static void push(struct rf_hash_table *table, struct rf_hash_table_link *link)
{
    struct rf_hash_table_link **bucket = bucket_of(table, link->hash);
    link->next = *bucket;
    *bucket = link;
}

/* Leaves the table unchanged if out of memory. */
static void resize(struct rf_hash_table *table, size_t buckets_count)
{
    RF_ASSERT(buckets_count >= BUCKETS_MIN && (buckets_count & (buckets_count - 1)) == 0);
    if (buckets_count * sizeof(table->buckets[0]) > RF_HEAP_LARGE_SIZE) {
        rf_collect_heap(); /* under a lock, any thread may have replaced this one's last buckets */
    }
    struct rf_hash_table resized = {.buckets = calloc(buckets_count, sizeof(resized.buckets[0])),
                                    .buckets_count = buckets_count,
                                    .count = table->count};
    if (resized.buckets == nullptr) {
        return;
    }
    for (size_t i = 0; i < table->buckets_count; i++) {
        struct rf_hash_table_link *next = nullptr;
        for (struct rf_hash_table_link *link = table->buckets[i]; link != nullptr; link = next) {
            next = link->next;
            push(&resized, link);
        }
    }
    free(table->buckets);
    *table = resized;
}

void rf_hash_table_fini(struct rf_hash_table *table)
{
    free(table->buckets);
    *table = (struct rf_hash_table){};
}

bool rf_hash_table_reserve(struct rf_hash_table *table)
{
    if (table->count >= table->buckets_count) {
        resize(table, table->buckets_count == 0 ? BUCKETS_MIN : 2 * table->buckets_count);
    }
    return table->buckets != nullptr;
}

void rf_hash_table_insert(struct rf_hash_table *table, struct rf_hash_table_link *link,
                          uint64_t hash)
{
    RF_ASSERT(table->buckets != nullptr);
    link->hash = hash;
    push(table, link);
    table->count++;
}

void rf_hash_table_remove(struct rf_hash_table *table, struct rf_hash_table_link *link)
{
    RF_ASSERT(table->count > 0);
    struct rf_hash_table_link **at = bucket_of(table, link->hash);
    while (*at != link) {
        RF_ASSERT(*at != nullptr);
        at = &(*at)->next;
    }
    *at = link->next;
    *link = (struct rf_hash_table_link){};
    table->count--;
}

/* The threshold is far below half full, to avoid alternating between growing and shrinking. */
void rf_hash_table_shrink(struct rf_hash_table *table)
{
    if (table->buckets_count > BUCKETS_MIN && table->count < table->buckets_count / 8) {
        resize(table, table->buckets_count / 2);
    }
}

static struct rf_hash_table_link *first_of_hash(struct rf_hash_table_link *link, uint64_t hash)
{
    while (link != nullptr && link->hash != hash) {
        link = link->next;
    }
    return link;
}

struct rf_hash_table_link *rf_hash_table_find(const struct rf_hash_table *table, uint64_t hash)
{
    return table->count == 0 ? nullptr : first_of_hash(*bucket_of(table, hash), hash);
}

struct rf_hash_table_link *rf_hash_table_next(const struct rf_hash_table_link *link)
{
    return first_of_hash(link->next, link->hash);
}

/* When the table grows, no item moves to an earlier bucket. */
size_t rf_hash_table_scan(const struct rf_hash_table *table, size_t cursor, size_t buckets_count,
                          void (*visit)(void *context, struct rf_hash_table_link *link),
                          void *context)
{
    const size_t end = cursor + buckets_count;
    for (size_t i = cursor; i < end && i < table->buckets_count; i++) {
        struct rf_hash_table_link *next = nullptr;
        for (struct rf_hash_table_link *link = table->buckets[i]; link != nullptr; link = next) {
            next = link->next;
            visit(context, link);
        }
    }
    return end < table->buckets_count ? end : 0;
}

void *rf_hash_table_after(const struct rf_hash_table *table, const struct rf_hash_table_link *link,
                          size_t link_offset)
{
    struct rf_hash_table_link *next = link != nullptr ? link->next : nullptr;
    size_t bucket =
        link != nullptr ? (size_t)(bucket_of(table, link->hash) - table->buckets) + 1 : 0;
    /* An emptied table keeps its buckets, which need not be scanned. */
    while (next == nullptr && table->count > 0 && bucket < table->buckets_count) {
        next = table->buckets[bucket++];
    }
    return next != nullptr ? (char *)next - link_offset : nullptr;
}
