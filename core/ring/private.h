/* SPDX-License-Identifier: MIT
 *
 * private.h - the memory layout of a ring; see docs/internals/ring.md. Private to core/ring.
 *
 * A "position" is a 64-bit hash on the circle; a 32-bit hash fills its upper half. Each member has
 * "points" there, and a numbered "slot". The "table" divides the circle into equal parts, and
 * stores the points of each part in one "line". A point's "residue" is its 16-bit offset within
 * that part, and its "mark" has 16 more bits, from which the exact position can be recovered. These
 * marks are unrelated to those of operators.
 *
 * Versions of a ring share the "block" that holds the lines. A patched version has its changed
 * lines in an "overlay".
 *
 * In the placement v2, the circle has 1024 "sectors", and a member's points come in "layers" with
 * at most one point per sector (core/placement/v2.h). A "scan" computes the points near a key from
 * the layers, and needs no table. A "pin" assigns one exact position to a member.
 */
#pragma once

#include <errno.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/assert.h"
#include "core/placement/v2.h"
#include "core/ring/ring.h"
#include "core/value/disabled.h"

constexpr int RF_RING_LINE_SIZE = 64;   /* the cache line size of all supported CPUs */
constexpr int RF_RING_LINE_POINTS = 15; /* points that fit in a line */
constexpr int RF_RING_MEAN_POINTS = 8; /* mean points per line after a build; the best of 5 to 12 */
constexpr int RF_RING_PAGE_SLOTS = 64; /* members per page: a change copies about 3 KiB */
constexpr int RF_RING_LANES = 8;       /* layers in the widest vector */

/* Shifts a position to its bit in rf_ring_pins.filter. The filter then has 8 KiB, and with 1000
 * pins, one in 66 of the other keys passes it. */
constexpr int RF_RING_PIN_FILTER_SHIFT = 48;

/*
 * The points in one of lines_count equal parts of the circle, sorted by hash, then by member id.
 * A line with more than fifteen points also has them all in the overflow array.
 */
struct rf_ring_line {
    /* Ascending, padded with UINT16_MAX. */
    alignas(RF_RING_LINE_SIZE) uint16_t residues[RF_RING_LINE_POINTS];
    uint16_t points_count; /* including overflow; saturates at UINT16_MAX */
    /* slots[i] is the member of point i. The remaining entries, at least one, hold the follower:
     * the member of the first point after this line. So slots[0] is also valid for an empty
     * line. */
    uint16_t slots[RF_RING_LINE_POINTS + 1];
};

static_assert((int)RF_V2_LAYER_POINTS == (int)RF_V2_SECTORS, "a point in each sector");
static_assert(sizeof(struct rf_ring_line) == RF_RING_LINE_SIZE, "a line is a cache line");

/* The rest of a line, which lookups rarely need. Its number of points selects the variant. */
union __attribute__((packed, aligned(2))) rf_ring_cold {
    uint32_t next_line;                  /* no points: the next line that has some, wrapping */
    uint16_t marks[RF_RING_LINE_POINTS]; /* all points fit: see rf_ring_mark */
    struct __attribute__((packed)) {
        uint32_t first; /* index in the overflow array */
        uint32_t count;
    } overflow;
};

static_assert(sizeof(union rf_ring_cold) == 2 * RF_RING_LINE_POINTS, "no padding");

/* The stored form of a point. Together with the line number it determines the full hash. */
struct rf_ring_entry {
    uint16_t residue;
    uint16_t slot;
    uint16_t mark; /* see rf_ring_mark */
};

/* The header of the block with the lines, which consecutive versions of a ring share. */
struct rf_ring_block {
    size_t refs; /* the versions that use the block */
    size_t size; /* bytes, including the lines, their cold parts and the overflow array */

    /* Entries in use in the overflow array, which has the points of the lines that are too full.
     * Entries are never rewritten: an update appends. */
    size_t overflow_count;

    size_t overflow_soft_max; /* with more entries in use, rf_ring_wants_rebuild is true */
    size_t overflow_capacity; /* allocated entries */
};

/* The lines in which a version differs from its block. */
struct rf_ring_overlay {
    size_t count;    /* lines in use */
    size_t capacity; /* allocated lines; any number above 0 */
    size_t size;     /* bytes */

    /* A hash table by line number, with open addressing and 2 * capacity buckets. A bucket holds an
     * index into `lines` plus 1, or 0 if it is free. */
    uint32_t *index;

    uint32_t *line_numbers;   /* lines[i] replaces line line_numbers[i] of the block */
    union rf_ring_cold *cold; /* cold[i] belongs to lines[i] */
    struct rf_ring_line lines[];
};

struct rf_ring_slot {
    struct rf_ring_member member; /* id == NULL: free */
    uint64_t seed;                /* the hash of the member's hash key, which seeds its v2 layers */
};

/*
 * The v2 layers of a ring or of a subset, in the order of their slots. `lows` points to three
 * consecutive arrays of uint32_t: the low and the high halves of each layer's random value (struct
 * rf_v2_words), from which its points are computed, and the tags. Each array is aligned for
 * vectors, and padded with zeros to a multiple of RF_RING_LANES.
 *
 * A tag has the layer's slot in its lower half, and its number of points in its upper half. For a
 * layer that may have disabled points, the upper half is instead RF_RING_FIRST_MASK + i, where i is
 * the index of its mask in the page of the slot.
 */
struct rf_ring_layers {
    uint32_t *lows;
    uint64_t mean_gap; /* the mean distance between points, in positions */
    uint32_t count;    /* layers, without the padding */
    bool has_gaps;     /* some layer lacks a point in some sector */
    bool needs_tags;   /* false: there are no gaps, and layer i belongs to slot i */
};

/* The format of a tag: see struct rf_ring_layers. */
constexpr int RF_RING_TAG_SHIFT = 16;
constexpr int RF_RING_FIRST_MASK = RF_V2_SECTORS + 1;

/* The length of each array, including its padding. */
static inline size_t rf_ring_layers_stride(const struct rf_ring_layers *layers)
{
    return ((size_t)layers->count + RF_RING_LANES - 1) / RF_RING_LANES * RF_RING_LANES;
}

static inline uint32_t *rf_ring_highs(const struct rf_ring_layers *layers)
{
    return layers->lows + rf_ring_layers_stride(layers);
}

static inline uint32_t *rf_ring_tags(const struct rf_ring_layers *layers)
{
    return layers->lows + 2 * rf_ring_layers_stride(layers);
}

/* The bytes of all three arrays. */
static inline size_t rf_ring_layers_size(const struct rf_ring_layers *layers)
{
    return 3 * rf_ring_layers_stride(layers) * sizeof(uint32_t);
}

/* A copy of the layers of some members, such as those of one zone. */
struct rf_ring_subset {
    alignas(RF_RING_LINE_SIZE / 2) struct rf_ring_layers layers; /* the arrays follow the struct */
    size_t scan_work; /* the mean cost of a scan, in units of about 5 ns */
};

/* The sectors in which a layer has a point that is not disabled. */
struct rf_ring_mask {
    uint64_t bits[RF_V2_SECTORS / 64];
};

/* Up to RF_RING_PAGE_SLOTS members with their strings, in one allocation. Versions share pages. */
struct rf_ring_page {
    size_t refs;
    uint32_t size;          /* bytes */
    uint16_t slots_count;   /* the length of `slots`, which ends with the last slot in use */
    uint16_t members_count; /* slots in use */
    size_t layers_count;    /* the layers of all its members; 0 unless the placement is v2 */
    struct rf_ring_slot *slots;
    size_t pins_count;           /* the pins of all its members */
    uint64_t digest;             /* a hash of its layers and masks; 0 unless the placement is v2 */
    struct rf_ring_mask masks[]; /* for layers that may have disabled points; a tag selects one */
};

/* A point during a build or update, or a pin. */
struct rf_ring_point {
    uint64_t hash; /* the position */
    uint16_t slot;
    uint16_t mark; /* see rf_ring_mark; 0 in a pin */
};

struct rf_ring_pins {
    /* A bitmap, indexed by the top bits of a position. A clear bit means that no such position is
     * pinned. */
    uint64_t filter[1 << (64 - RF_RING_PIN_FILTER_SHIFT - 6)];

    uint64_t digest; /* a hash of the positions and slots in `list` */
    size_t count;
    struct rf_ring_point list[]; /* by position, ascending, without duplicates */
};

/*
 * One version of a ring. The arrays of `layers` and `pages` follow it in the same allocation. A
 * lookup of one owner usually reads only the first cache line of the struct.
 */
struct rf_ring {
    /* The lines that the fast path of a lookup reads, normally `lines`. With an overlay or without
     * a table, it is one line that sends every lookup to the slow path, so that the fast path needs
     * no test for those cases. */
    alignas(RF_RING_LINE_SIZE) const struct rf_ring_line *hot_lines;

    uint64_t hot_lines_count;     /* `lines_count`, or 0 with an overlay or without a table */
    struct rf_ring_pins *pins;    /* NULL: none */
    struct rf_ring_block *block;  /* NULL: no table */
    struct rf_ring_layers layers; /* empty unless the placement is v2 */
    enum rf_ring_form form;       /* the instruction set of searches and scans */
    uint32_t scan_work; /* the mean cost of a scan, in units of about 5 ns; 0 except in v2 */

    uint64_t serial; /* identifies this version in the process; never 0 */
    size_t members_count;
    size_t slots_count;          /* all slots in use are below it; some lower ones may be free */
    size_t points_count;         /* without the disabled points */
    struct rf_ring_page **pages; /* the members: slot i is in page i / RF_RING_PAGE_SLOTS */
    size_t pages_count;
    enum rf_placement placement;
    unsigned position_bits; /* the width of the placement's hashes: 32 or 64 */

    /* ---- the table, if any; its three arrays are in `block` ---- */
    uint64_t lines_count;
    struct rf_ring_line *lines;
    union rf_ring_cold *cold;        /* cold[i] belongs to lines[i] */
    struct rf_ring_entry *overflow;  /* all points of the lines that are too full */
    struct rf_ring_overlay *overlay; /* NULL: none */

    /* For each slot, the number of positions that it owns, modulo 2^64. NULL if they have not been
     * computed. */
    uint64_t *shares;

    /* The bytes of this allocation, the pages, the pins, and the shares that come with a table. The
     * block and the overlay have their own sizes. */
    size_t size;
};

static_assert(offsetof(struct rf_ring, serial) <= RF_RING_LINE_SIZE, "a lookup reads one line");

/* The number of lines that a build gives a ring. */
static inline uint64_t rf_ring_lines_for(size_t points_count)
{
    const uint64_t count = (points_count + RF_RING_MEAN_POINTS / 2) / RF_RING_MEAN_POINTS;
    return count > 0 ? count : 1;
}

/* Returns the entry of `slot`, which must be in use. */
static inline const struct rf_ring_slot *rf_ring_slot(const struct rf_ring *ring, uint16_t slot)
{
    return &ring->pages[slot / RF_RING_PAGE_SLOTS]->slots[slot % RF_RING_PAGE_SLOTS];
}

/* The points that a member has on the ring. */
static inline uint32_t rf_ring_enabled_count(const struct rf_ring_member *member)
{
    return member->replicas - rf_disabled_count(member->disabled_points, member->replicas);
}

/* False for nearly all positions that are not pinned. */
static inline bool rf_ring_may_be_pinned(const struct rf_ring *ring, uint64_t hash)
{
    const uint64_t bit = hash >> RF_RING_PIN_FILTER_SHIFT;
    return RF_UNLIKELY(ring->pins != nullptr) &&
           RF_UNLIKELY((ring->pins->filter[bit / 64] >> bit % 64 & 1) != 0);
}

/* Returns the line of a position. The residue is the next 16 bits: the offset within the line. */
static inline uint64_t rf_ring_line_of(const struct rf_ring *ring, uint64_t hash,
                                       uint16_t *ret_residue)
{
    unsigned __int128 product = (unsigned __int128)hash * ring->lines_count;
    *ret_residue = (uint16_t)((uint64_t)product >> 48);
    return (uint64_t)(product >> 64);
}

/* Like rf_ring_line_of, for the fast path of a lookup. */
static inline const struct rf_ring_line *rf_ring_hot_line(const struct rf_ring *ring, uint64_t hash,
                                                          uint16_t *ret_residue)
{
    unsigned __int128 product = (unsigned __int128)hash * ring->hot_lines_count;
    *ret_residue = (uint16_t)((uint64_t)product >> 48);
    return &ring->hot_lines[(uint64_t)(product >> 64)];
}

/*
 * The extra 16 bits needed to recover a point's hash. In a placement with 32-bit hashes they are
 * the lower half of that hash, so bits 32..47 of the position. Otherwise the position is recomputed
 * from them: in v2 they hold the layer and the lower 9 bits of the sector, and in the other
 * placements the point's number within its member.
 */
static inline uint16_t rf_ring_mark(const struct rf_ring *ring, uint64_t hash, uint32_t number)
{
    if (ring->placement == RF_PLACEMENT_V2) {
        return (uint16_t)(number / RF_V2_SECTORS << 9 | (hash >> RF_V2_SECTOR_SHIFT & 511));
    }
    return (uint16_t)(ring->position_bits == 32 ? hash >> 32 : number);
}

/*
 * The slow path: see rf_ring_needs_slow_path. It is declared pure so that calling loops keep the
 * ring's fields in registers.
 */
__attribute__((pure, cold)) uint16_t rf_ring_owner_exact(const struct rf_ring *ring, uint64_t hash);

/* ---- scan.c ---- */

/* The slot of the first point of `layers` at or after `hash`. Pins are ignored. */
uint16_t rf_ring_scan_owner(const struct rf_ring *ring, const struct rf_ring_layers *layers,
                            uint64_t hash);

/* The costs of scans with AVX2, in units of about 5 ns. */
constexpr int RF_RING_SCAN_WORK = 4; /* the fixed cost of a scan */
/* The layers that one unit pays for when a scan selects all points in a range of positions
 * (scan.c). */
constexpr int RF_RING_LAYERS_PER_WORK = 24;
/* The same when it finds only the nearest point (minimum.h), among layers without gaps. */
constexpr int RF_RING_MINIMUM_LAYERS_PER_WORK = 32;

/* ---- pins.c ---- */

/* Lists the pins of a new version's pages. False: out of memory. */
[[nodiscard]] bool rf_ring_add_pins(struct rf_ring *ring);

/* The first pin at or after `hash`, without wrapping, or NULL. `ring` may be NULL. */
const struct rf_ring_point *rf_ring_next_pin(const struct rf_ring *ring, uint64_t hash);

/* ---- memory.c ---- */

/*
 * Creates a version that has the members of `previous` after the change, for a table that is still
 * to be made. An empty `previous` needs only `placement` and `form`. The shares are those of
 * `previous`, including its removed slots. Errors: -ERANGE too many members or points, or replicas
 * out of range; -ENOMEM.
 */
[[nodiscard]] int rf_ring_new(const struct rf_ring *previous, const struct rf_ring_change *change,
                              struct rf_ring **ret_ring, struct rf_error *err);

/* Gives a new version a block of its own, with uninitialized lines. False: out of memory. */
[[nodiscard]] bool rf_ring_add_block(struct rf_ring *ring, uint64_t lines_count,
                                     size_t overflow_count);

/*
 * Gives a new version the block of `previous`, and an empty overlay for `capacity` lines
 * unless that is 0. False: out of memory.
 */
[[nodiscard]] bool rf_ring_share_block(struct rf_ring *ring, const struct rf_ring *previous,
                                       size_t capacity);

/* Reports that the ring could not be allocated. Returns -ENOMEM. */
#define rf_ring_fail(points_count, err) \
    rf_error_set(err, -ENOMEM, "ring of %zu points: out of memory", points_count)
