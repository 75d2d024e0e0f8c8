/* SPDX-License-Identifier: MIT
 *
 * placement.h - where keys and the points of members lie, and how many points a member has.
 *
 * A placement is a kind of points; that is all a ring knows. A rule is a placement with its
 * settings, as a tag writes it: "nginx", "ketama:fnv1a_64:tag={}". A position has 64 bits. One of
 * 32 bits stands in the upper half, and the lower half is zero.
 * Definitions: core/ring/RING.md for v1 and crc32, core/ring/PLACEMENTS.md for the others.
 *
 * Threads: any. Only rf_placement_spec_count_points allocates.
 */
#ifndef RF_CORE_RING_PLACEMENT_H
#define RF_CORE_RING_PLACEMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"

/* The first point at or after a key owns it, except in haproxy. */
enum rf_placement {
    RF_PLACEMENT_V1,           /* XXH3 */
    RF_PLACEMENT_CRC32,        /* the Go registry; a position is the complement of its crc */
    RF_PLACEMENT_NGINX,        /* hash KEY consistent */
    RF_PLACEMENT_KETAMA,       /* twemproxy, libmemcached with weights, npm's memcached */
    RF_PLACEMENT_RING_HASH,    /* gRPC */
    RF_PLACEMENT_HAPROXY,      /* hash-type consistent: the nearest point on either side owns */
    RF_PLACEMENT_KETAMA_PLAIN, /* libmemcached without weights */
    RF_PLACEMENT_UHASHRING,    /* Python's uhashring */
};

enum {
    RF_PLACEMENTS_COUNT = RF_PLACEMENT_UHASHRING + 1,
    RF_POSITION_TEXT_SIZE = 17,
    RF_PLACEMENT_SPEC_TEXT_SIZE = 32, /* the longest is "ketama:one_at_a_time:npm:tag={}" */
};

/* "v1", "crc32", "nginx" ...; parse: -EINVAL names what is allowed. */
const char *rf_placement_name(enum rf_placement placement);
RF_NODISCARD int rf_placement_parse(const char *name, enum rf_placement *ret_placement,
                                    struct rf_error *err);

/* True: points come from a member's id and its tag `replicas`. False: they come from its tag
 * `point`, or its address, and its tag `weight`. */
static inline bool rf_placement_is_by_id(enum rf_placement placement)
{
    return placement == RF_PLACEMENT_V1 || placement == RF_PLACEMENT_CRC32;
}

/* The width of a position: 32 or 64. */
unsigned rf_placement_bits(enum rf_placement placement);

/* A position as the placement's definition writes it: 8 or 16 hexadecimal digits. */
void rf_placement_format(enum rf_placement placement, uint64_t position,
                         char ret_text[RF_POSITION_TEXT_SIZE]);

/*
 * The points `first`..`first` + `count` - 1 of the member with this text. Every text has points.
 * Two points may be equal, also of one member. For haproxy the text is the server's number; any
 * other text gets the upper halves of its v1 points.
 * Cost: O(count); for nginx O(log first + count).
 */
void rf_placement_points(enum rf_placement placement, const char *text, uint32_t first,
                         size_t count, uint64_t *ret_points);

/* The position of a key under a placement without settings. A group's keys need
 * rf_placement_spec_hash. */
uint64_t rf_placement_hash(enum rf_placement placement, const void *key, size_t key_size);

/* ---- rules ---- */

/* {.placement = P} is P without settings, so {0} is v1. Only rf_placement_spec_parse sets other
 * fields. */
struct rf_placement_spec {
    enum rf_placement placement;
    uint8_t function; /* that hashes keys: a row of rule.c; 0: the placement's own */
    bool is_npm;      /* ketama: points are counted in double precision */
    char hash_tag[2]; /* ketama: only the part of a key between these is hashed; or zeros */
};

/* A placement without settings. */
#define RF_PLACEMENT_SPEC(kind) ((struct rf_placement_spec){.placement = (kind)})

/*
 * Reads PLACEMENT, ketama[:FUNCTION][:npm][:tag=XY] or haproxy[:FUNCTION[:avalanche]].
 * Errors: -EINVAL names what is allowed. `text` need not be trusted.
 */
RF_NODISCARD int rf_placement_spec_parse(const char *text, struct rf_placement_spec *ret_spec,
                                         struct rf_error *err);

/* The one text of a rule, without defaults: "ketama:md5" gives "ketama". Returns `ret_text`. */
const char *rf_placement_spec_format(struct rf_placement_spec spec,
                                     char ret_text[RF_PLACEMENT_SPEC_TEXT_SIZE]);

/* That text in memory of its own, which lasts until the end of the block around it. */
#define RF_PLACEMENT_SPEC_TEXT(spec) \
    rf_placement_spec_format((spec), (char[RF_PLACEMENT_SPEC_TEXT_SIZE]){""})

/* Orders rules as strcmp orders their texts. Equal rules are compared fast. */
int rf_placement_spec_compare(struct rf_placement_spec a, struct rf_placement_spec b);

/* The position of a key. Cannot fail or block. core/ring/inline.h has it inline. */
uint64_t rf_placement_spec_hash(struct rf_placement_spec spec, const void *key, size_t key_size);

struct rf_weighted_member {
    const char *id;
    const char *hash_key; /* the text of its points; NULL: the id */
    uint32_t weight;      /* any number; for a placement by id: the replicas */
};

/* Whether a member's number of points depends on the other members: ketama and ring_hash. */
static inline bool rf_placement_counts_by_group(enum rf_placement placement)
{
    return placement == RF_PLACEMENT_KETAMA || placement == RF_PLACEMENT_RING_HASH;
}

/*
 * How many points each member of a group has: 0..RF_REPLICAS_MAX; a greater number is cut. The
 * order of `members` has no effect. A member of weight 0 counts as absent. A light member among
 * heavy ones may get 0 points, but if any member has a weight, some member has points.
 * Errors: -ENOMEM, for ring_hash only.
 */
RF_NODISCARD int rf_placement_spec_count_points(struct rf_placement_spec spec,
                                                const struct rf_weighted_member *members,
                                                size_t members_count, uint32_t *ret_counts,
                                                struct rf_error *err);

#endif
