/* SPDX-License-Identifier: MIT
 *
 * memory.c - the block that a ring lies in: its layout, and where it comes from.
 */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "core/base/assert.h"
#include "core/base/sanitizer.h"
#include "core/ring/private.h"
#include "core/sync/publish.h"
#include "core/value/member.h"

enum {
    HUGE_PAGE_SIZE = 2 * 1024 * 1024, /* of x86-64 and AArch64; elsewhere only an alignment */
    HUGE_SIZE_MIN = 2 * HUGE_PAGE_SIZE,
    UNUSED_SHARE_MAX = 16, /* as a divisor: what may be unused at the end of a large block */
};

/*
 * What rings that were made from one another share. To fill fresh memory costs twice the time that
 * it takes to copy a large ring: the kernel clears it first. So the block of the last one that was
 * freed is kept for the next. One thread may make a ring while another frees older ones.
 */
struct rf_ring_family {
    pthread_mutex_t mutex; /* guards the rest */
    size_t rings_count;
    char *spare; /* NULL: none */
    size_t spare_size;
};

static struct rf_ring_family *family_new(void)
{
    struct rf_ring_family *family = calloc(1, sizeof(*family));
    if (family != NULL) {
        pthread_mutex_init(&family->mutex, NULL);
    }
    return family;
}

static void family_free(struct rf_ring_family *family)
{
    if (family != NULL) {
        pthread_mutex_destroy(&family->mutex);
        free(family);
    }
}

/* ---- layout ---- */

/* Where the arrays of a ring lie in its block, in bytes from its start. */
struct layout {
    size_t lines, hashes, offsets, members, slots, ids, size;
};

/* Reserves `count` items at the end of the layout; false if that overflows. */
static bool layout_add(struct layout *layout, size_t count, size_t item_size, size_t *ret_offset)
{
    size_t bytes;
    size_t aligned = (layout->size + 7) & ~(size_t)7;
    if (aligned < layout->size || __builtin_mul_overflow(count, item_size, &bytes) ||
        __builtin_add_overflow(aligned, bytes, &layout->size)) {
        return false;
    }
    *ret_offset = aligned;
    return true;
}

static bool layout_make(struct layout *layout, uint64_t lines_count, size_t points_count,
                        size_t slots_count, size_t ids_size)
{
    static_assert(sizeof(struct rf_ring) <= 2 * RF_RING_LINE_SIZE, "lines start there");
    *layout = (struct layout){.size = (size_t)2 * RF_RING_LINE_SIZE};
    return layout_add(layout, lines_count, sizeof(struct rf_ring_line), &layout->lines) &&
           layout_add(layout, points_count, sizeof(uint64_t), &layout->hashes) &&
           layout_add(layout, lines_count + 1, sizeof(uint32_t), &layout->offsets) &&
           layout_add(layout, slots_count, sizeof(struct rf_ring_member), &layout->members) &&
           layout_add(layout, points_count, sizeof(uint16_t), &layout->slots) &&
           layout_add(layout, ids_size, 1, &layout->ids);
}

/* ---- blocks ---- */

/* Large blocks have sizes that lie 1/32 to 1/16 apart, up to 2 MiB: so the spare one fits although
 * a ring is a little larger than the last, and most end with a whole huge page instead of some
 * hundred small ones. */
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

/* Large rings lie in huge pages if the system has any to give: a lookup then rarely misses the
 * TLB, and a new ring costs a page fault for each 2 MiB. */
static char *block_new(size_t size)
{
    const bool is_huge = size >= HUGE_SIZE_MIN;
    void *block = NULL;
    if (posix_memalign(&block, is_huge ? HUGE_PAGE_SIZE : RF_RING_LINE_SIZE, size) != 0) {
        return NULL;
    }
    if (is_huge) {
        (void)madvise(block, size, MADV_HUGEPAGE); /* it is as right without */
    }
    return block;
}

static void drop_spare(struct rf_ring_family *family)
{
    if (family->spare != NULL) {
        RF_ASAN_ALLOW(family->spare, family->spare_size);
        free(family->spare);
        family->spare = NULL;
    }
}

/* The spare one, if it is large enough for *size and not too large, which then is its size. */
static char *take_spare(struct rf_ring_family *family, size_t *size)
{
    pthread_mutex_lock(&family->mutex);
    char *block = family->spare;
    if (block == NULL || family->spare_size < *size ||
        family->spare_size - *size > *size / UNUSED_SHARE_MAX) {
        drop_spare(family);
        block = NULL;
    } else {
        *size = family->spare_size;
        RF_ASAN_ALLOW(block, *size);
        family->spare = NULL;
    }
    pthread_mutex_unlock(&family->mutex);
    return block;
}

static void keep_spare(struct rf_ring_family *family, char *block, size_t size)
{
    drop_spare(family);
    family->spare = block;
    family->spare_size = size;
    RF_ASAN_FORBID(block, size); /* as if it were freed */
}

/* ---- rings ---- */

/* The sum of the ids with their NULs; false if that overflows. */
static bool sum_ids(const struct rf_ring_member *members, size_t slots_count, size_t *ret_size)
{
    size_t size = 0;
    for (size_t slot = 0; slot < slots_count; slot++) {
        size_t point_size = members[slot].point != NULL ? strlen(members[slot].point) + 1 : 0;
        if (members[slot].id != NULL &&
            __builtin_add_overflow(size, strlen(members[slot].id) + 1 + point_size, &size)) {
            return false;
        }
    }
    *ret_size = size;
    return true;
}

static void copy_members(struct rf_ring *ring, const struct rf_ring_member *members, char *ids)
{
    struct rf_ring_member *copies = (struct rf_ring_member *)ring->members;
    for (size_t slot = 0; slot < ring->slots_count; slot++) {
        copies[slot] = (struct rf_ring_member){0};
        if (members[slot].id != NULL) {
            copies[slot] = (struct rf_ring_member){.id = ids, .replicas = members[slot].replicas};
            ids = stpcpy(ids, members[slot].id) + 1;
            if (members[slot].point != NULL) {
                copies[slot].point = ids;
                ids = stpcpy(ids, members[slot].point) + 1;
            }
            ring->members_count++;
        }
    }
}

int rf_ring_count_points(const struct rf_ring_member *members, size_t slots_count,
                         size_t *ret_points_count, struct rf_error *err)
{
    if (slots_count > RF_RING_SLOTS_MAX) {
        return rf_error_set(err, -ERANGE, "ring of %zu members: allowed are 1..%d", slots_count,
                            RF_RING_SLOTS_MAX);
    }
    size_t points_count = 0;
    for (size_t slot = 0; slot < slots_count; slot++) {
        const struct rf_ring_member *member = &members[slot];
        if (member->id == NULL) {
            continue;
        }
        RF_ASSERT(member->id[0] != '\0');
        if (member->replicas < 1 || member->replicas > RF_REPLICAS_MAX) {
            return rf_error_set(err, -ERANGE, "member '%s': %u replicas, allowed are 1..%d",
                                member->id, member->replicas, RF_REPLICAS_MAX);
        }
        points_count += member->replicas; /* below 2^32: see the limits */
    }
    if (points_count > RF_RING_POINTS_MAX) {
        return rf_error_set(err, -ERANGE, "ring of %zu points: allowed are 1..%d", points_count,
                            RF_RING_POINTS_MAX);
    }
    *ret_points_count = points_count;
    return 0;
}

int rf_ring_new(enum rf_placement placement, const struct rf_ring_member *members,
                size_t slots_count, uint64_t lines_count, const struct rf_ring *kin,
                struct rf_ring **ret_ring, struct rf_error *err)
{
    size_t points_count = 0;
    int code = rf_ring_count_points(members, slots_count, &points_count, err);
    if (code < 0) {
        return code;
    }
    RF_ASSERT(points_count >= 1);
    struct layout layout;
    size_t ids_size;
    size_t size = 0;
    char *block = NULL;
    struct rf_ring_family *family = kin != NULL ? kin->family : family_new();
    if (family != NULL && sum_ids(members, slots_count, &ids_size) &&
        layout_make(&layout, lines_count, points_count, slots_count, ids_size)) {
        size = block_size(layout.size);
        block = take_spare(family, &size);
        block = block == NULL ? block_new(size) : block;
    }
    if (block == NULL) {
        if (kin == NULL) {
            family_free(family);
        }
        return rf_error_set(err, -ENOMEM, "ring of %zu points: out of memory", points_count);
    }
    struct rf_ring *ring = (struct rf_ring *)(void *)block;
    *ring = (struct rf_ring){
        .lines = (void *)(block + layout.lines),
        .lines_count = lines_count,
        .form = rf_ring_form_best(),
        .placement = placement,
        .offsets = (void *)(block + layout.offsets),
        .hashes = (void *)(block + layout.hashes),
        .slots = (void *)(block + layout.slots),
        .points_count = points_count,
        .members = (void *)(block + layout.members),
        .slots_count = slots_count,
        .family = family,
        .size = size,
    };
    pthread_mutex_lock(&family->mutex);
    family->rings_count++;
    pthread_mutex_unlock(&family->mutex);
    copy_members(ring, members, block + layout.ids);
    *ret_ring = ring;
    return 0;
}

void rf_ring_free(struct rf_ring *ring)
{
    if (ring == NULL) {
        return;
    }
    struct rf_ring_family *family = ring->family;
    const size_t size = ring->size;
    rf_poison(ring, size); /* readers of a catalog see it until the grace period ends */
    pthread_mutex_lock(&family->mutex);
    RF_ASSERT(family->rings_count > 0);
    if (size >= HUGE_SIZE_MIN && family->rings_count > 1) {
        keep_spare(family, (char *)ring, size);
    } else {
        free(ring);
    }
    const bool is_last = --family->rings_count == 0;
    if (is_last) {
        drop_spare(family);
    }
    pthread_mutex_unlock(&family->mutex);
    if (is_last) {
        family_free(family);
    }
}

void rf_ring_trim(const struct rf_ring *ring)
{
    pthread_mutex_lock(&ring->family->mutex);
    drop_spare(ring->family);
    pthread_mutex_unlock(&ring->family->mutex);
}
