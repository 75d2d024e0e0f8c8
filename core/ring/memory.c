/* SPDX-License-Identifier: MIT
 *
 * memory.c - layout and allocation of a ring's memory block.
 */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/sanitizer.h"
#include "core/ring/private.h"
#include "core/ring/v1.h"
#include "core/sync/publish.h"
#include "core/value/member.h"

enum {
    HUGE_PAGE_SIZE = 2 * 1024 * 1024, /* on x86-64 and AArch64; elsewhere only an alignment */
    HUGE_SIZE_MIN = HUGE_PAGE_SIZE,
    DISCARD_SIZE_MIN = 256 * 1024, /* a system call is cheap beside building such a ring */
    UNUSED_SHARE_MAX = 32,         /* at most 1/32 of a large block may be unused */
};

/*
 * Shared by all versions of a ring. Fresh memory costs twice as much as copying a large ring,
 * because the kernel clears it first, so the last freed block is kept for the next version. One
 * thread may build a version while another frees older ones.
 */
struct rf_ring_pool {
    pthread_mutex_t mutex; /* guards the rest */
    size_t rings_count;
    size_t newest_size; /* of the last ring that was created */
    char *spare;        /* NULL: none */
    size_t spare_size;
};

static struct rf_ring_pool *pool_new(void)
{
    struct rf_ring_pool *pool = calloc(1, sizeof(*pool));
    if (pool != NULL) {
        pthread_mutex_init(&pool->mutex, NULL);
    }
    return pool;
}

static void pool_free(struct rf_ring_pool *pool)
{
    if (pool != NULL) {
        pthread_mutex_destroy(&pool->mutex);
        free(pool);
    }
}

/* ---- layout ---- */

/* Byte offsets of a ring's arrays in its block. */
struct layout {
    size_t lines, offsets, cold, seeds, shares, members, texts, size;
};

/* Appends an array. The ring limits rule out overflow. */
static size_t layout_add(struct layout *layout, size_t size)
{
    const size_t offset = (layout->size + 7) & ~(size_t)7;
    layout->size = offset + size;
    return offset;
}

static size_t text_size(const char *text)
{
    return text != NULL ? strlen(text) + 1 : 0;
}

static struct layout layout_of(const struct rf_ring_plan *plan, uint64_t lines_count,
                               size_t cold_count)
{
    static_assert(sizeof(struct rf_ring) <= 2 * RF_RING_LINE_SIZE, "lines start there");
    struct layout layout = {.size = (size_t)2 * RF_RING_LINE_SIZE};
    size_t texts_size = 0;
    for (size_t slot = 0; slot < plan->slots_count; slot++) {
        texts_size += text_size(plan->members[slot].id) + text_size(plan->members[slot].hash_key);
    }
    const bool had_more_slots =
        plan->previous_ring != NULL && plan->previous_ring->slots_count > plan->slots_count;
    const size_t shares_count =
        had_more_slots ? plan->previous_ring->slots_count : plan->slots_count;
    layout.lines = layout_add(&layout, lines_count * sizeof(struct rf_ring_line));
    layout.offsets = layout_add(&layout, (lines_count + 1) * sizeof(uint32_t));
    layout.cold = layout_add(&layout, cold_count * sizeof(uint16_t));
    layout.seeds = layout_add(&layout, plan->slots_count * sizeof(uint64_t));
    layout.shares = layout_add(&layout, shares_count * sizeof(uint64_t));
    layout.members = layout_add(&layout, plan->slots_count * sizeof(struct rf_ring_member));
    layout.texts = layout_add(&layout, texts_size);
    return layout;
}

/* ---- blocks ---- */

/*
 * Rounds large sizes up by 1/64 to 1/32, in steps of at most 2 MiB. The spare block then fits a
 * slightly larger ring, and most blocks end on a huge page boundary.
 */
static size_t block_size(size_t size)
{
    size_t step = HUGE_PAGE_SIZE;
    if (size < HUGE_SIZE_MIN) {
        return size;
    }
    while (step > size / UNUSED_SHARE_MAX) {
        step /= 2;
    }
    return (size + step - 1) / step * step;
}

/*
 * Large rings use transparent huge pages if available, which avoids TLB misses in lookups and most
 * page faults in builds.
 */
static char *block_new(size_t size)
{
    const bool is_huge = size >= HUGE_SIZE_MIN;
    void *block = NULL;
    if (posix_memalign(&block, is_huge ? HUGE_PAGE_SIZE : RF_RING_LINE_SIZE, size) != 0) {
        return NULL;
    }
    if (is_huge) {
        (void)madvise(block, size, MADV_HUGEPAGE); /* only a hint */
    }
    return block;
}

/*
 * For a block that the next version of its ring will not reuse. mimalloc 2.0 keeps freed pages
 * resident while any small object, such as the record of a departed member, remains in their 32 MiB
 * segment.
 */
static void discard_pages(char *block, size_t size)
{
    const size_t page_size = (size_t)sysconf(_SC_PAGESIZE);
    const size_t skipped = (page_size - (uintptr_t)block % page_size) % page_size;
    (void)madvise(block + skipped, (size - skipped) / page_size * page_size,
                  MADV_DONTNEED); /* only a hint */
}

static void drop_spare(struct rf_ring_pool *pool)
{
    if (pool->spare != NULL) {
        RF_ASAN_ALLOW(pool->spare, pool->spare_size);
        free(pool->spare);
        pool->spare = NULL;
    }
}

/* Returns the spare block if its size is suitable, otherwise frees it and returns NULL. */
static char *take_spare(struct rf_ring_pool *pool, size_t size, size_t *ret_size)
{
    pthread_mutex_lock(&pool->mutex);
    char *block = pool->spare;
    if (block == NULL || pool->spare_size < size ||
        pool->spare_size - size > size / UNUSED_SHARE_MAX) {
        drop_spare(pool);
        block = NULL;
    } else {
        *ret_size = pool->spare_size;
        RF_ASAN_ALLOW(block, *ret_size);
        pool->spare = NULL;
    }
    pthread_mutex_unlock(&pool->mutex);
    return block;
}

static void keep_spare(struct rf_ring_pool *pool, char *block, size_t size)
{
    drop_spare(pool);
    pool->spare = block;
    pool->spare_size = size;
    RF_ASAN_FORBID(block, size); /* as if it were freed */
}

/* ---- rings ---- */

static void copy_members(struct rf_ring *ring, const struct rf_ring_member *members, char *texts)
{
    for (size_t slot = 0; slot < ring->slots_count; slot++) {
        struct rf_ring_member *copy = &ring->members[slot];
        *copy = members[slot];
        if (copy->id == NULL) {
            continue;
        }
        ring->members_count++;
        ring->seeds[slot] = rf_placement_v1_seed(rf_ring_member_hash_key(copy));
        copy->id = texts;
        texts = stpcpy(texts, members[slot].id) + 1;
        if (copy->hash_key != NULL) {
            copy->hash_key = texts;
            texts = stpcpy(texts, members[slot].hash_key) + 1;
        }
    }
}

int rf_ring_plan_count(struct rf_ring_plan *plan, struct rf_error *err)
{
    const size_t slots_count = plan->slots_count;
    if (slots_count > RF_RING_SLOTS_MAX) {
        return rf_error_set(err, -ERANGE, "ring of %zu members: allowed are 1..%d", slots_count,
                            RF_RING_SLOTS_MAX);
    }
    size_t points_count = 0;
    for (size_t slot = 0; slot < slots_count; slot++) {
        const struct rf_ring_member *member = &plan->members[slot];
        if (member->id == NULL) {
            continue;
        }
        RF_ASSERT(member->id[0] != '\0');
        if (member->replicas < 1 || member->replicas > RF_REPLICAS_MAX) {
            return rf_error_set(err, -ERANGE, "member '%s': %u replicas, allowed are 1..%d",
                                member->id, member->replicas, RF_REPLICAS_MAX);
        }
        points_count += member->replicas; /* the limits keep it below 2^32 */
    }
    if (points_count > RF_RING_POINTS_MAX) {
        return rf_error_set(err, -ERANGE, "ring of %zu points: allowed are 1..%d", points_count,
                            RF_RING_POINTS_MAX);
    }
    plan->points_count = points_count;
    return 0;
}

struct rf_ring *rf_ring_new(const struct rf_ring_plan *plan, uint64_t lines_count,
                            size_t cold_count)
{
    RF_ASSERT(plan->points_count >= 1 && cold_count >= plan->points_count);
    struct rf_ring_pool *pool =
        plan->previous_ring != NULL ? plan->previous_ring->pool : pool_new();
    if (pool == NULL) {
        return NULL;
    }
    const struct layout layout = layout_of(plan, lines_count, cold_count);
    size_t size;
    char *block = take_spare(pool, layout.size, &size);
    if (block == NULL) {
        size = block_size(layout.size);
        block = block_new(size);
    }
    if (block == NULL) {
        pool_free(plan->previous_ring == NULL ? pool : NULL);
        return NULL;
    }
    struct rf_ring *ring = (struct rf_ring *)(void *)block;
    *ring = (struct rf_ring){
        .lines = (void *)(block + layout.lines),
        .lines_count = lines_count,
        .form = plan->previous_ring != NULL ? plan->previous_ring->form : rf_ring_form_best(),
        .placement = plan->placement,
        .position_bits = rf_placement_bits(plan->placement),
        .offsets = (void *)(block + layout.offsets),
        .cold = (void *)(block + layout.cold),
        .seeds = (void *)(block + layout.seeds),
        .shares = (void *)(block + layout.shares),
        .members = (void *)(block + layout.members),
        .points_count = plan->points_count,
        .slots_count = plan->slots_count,
        .pool = pool,
        .size = size,
    };
    pthread_mutex_lock(&pool->mutex);
    pool->rings_count++;
    pool->newest_size = size;
    pthread_mutex_unlock(&pool->mutex);
    ring->offsets[0] = 0;
    ring->offsets[lines_count] = (uint32_t)cold_count;
    memset(ring->shares, 0, layout.members - layout.shares);
    copy_members(ring, plan->members, block + layout.texts);
    return ring;
}

void rf_ring_free(struct rf_ring *ring)
{
    if (ring == NULL) {
        return;
    }
    struct rf_ring_pool *pool = ring->pool;
    const size_t size = ring->size;
    rf_poison(ring, size); /* exposes readers that outlive the grace period */
    pthread_mutex_lock(&pool->mutex);
    RF_ASSERT(pool->rings_count > 0);
    if (size >= HUGE_SIZE_MIN && pool->rings_count > 1) {
        keep_spare(pool, (char *)ring, size);
    } else {
        const bool is_reusable = pool->rings_count > 1 && pool->newest_size > size - size / 8 &&
                                 pool->newest_size < size + size / 8;
        if (!is_reusable && size >= DISCARD_SIZE_MIN) {
            discard_pages((char *)ring, size);
        }
        free(ring);
    }
    const bool is_last = --pool->rings_count == 0;
    if (is_last) {
        drop_spare(pool);
    }
    pthread_mutex_unlock(&pool->mutex);
    if (is_last) {
        pool_free(pool);
    }
}

void rf_ring_trim(const struct rf_ring *ring)
{
    pthread_mutex_lock(&ring->pool->mutex);
    drop_spare(ring->pool);
    pthread_mutex_unlock(&ring->pool->mutex);
}

bool rf_ring_has_other_versions(const struct rf_ring *ring)
{
    pthread_mutex_lock(&ring->pool->mutex);
    const bool has_others = ring->pool->rings_count > 1;
    pthread_mutex_unlock(&ring->pool->mutex);
    return has_others;
}
