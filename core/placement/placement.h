/* SPDX-License-Identifier: MIT
 *
 * placement.h - positions of keys and of members' points, and the number of points per member.
 *
 * A placement is an algorithm for positioning points, which is all that a ring needs. A placement
 * spec adds the settings, as written in a member's tag: "nginx", "ketama:fnv1a_64:tag={}". A
 * position has 64 bits; a 32-bit position occupies the upper half. docs/reference/placements.md
 * defines each placement.
 *
 * Threads: any. Only rf_placement_spec_count_points allocates.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/value/member.h"

/* The first point at or after a key owns it, except in HAProxy's placements. */
enum rf_placement {
    RF_PLACEMENT_V2,           /* XXH3; the only placement whose lookups need no table */
    RF_PLACEMENT_CRC32,        /* the Go registry; a position is the complement of its crc */
    RF_PLACEMENT_NGINX,        /* hash KEY consistent */
    RF_PLACEMENT_KETAMA,       /* twemproxy, libmemcached with weights, npm's memcached */
    RF_PLACEMENT_RING_HASH,    /* gRPC */
    RF_PLACEMENT_HAPROXY,      /* hash-type consistent: the nearest point on either side owns */
    RF_PLACEMENT_KETAMA_PLAIN, /* libmemcached without weights */
    RF_PLACEMENT_UHASHRING,    /* Python's uhashring */
    RF_PLACEMENT_HAPROXY_3_0,  /* hash-type consistent, from HAProxy 3.0 to 3.2.6 */
    RF_PLACEMENT_HAPROXY_ADDR, /* with hash-key addr */
    RF_PLACEMENT_HAPROXY_ADDR_PORT, /* with hash-key addr-port */
};

constexpr int RF_PLACEMENTS_COUNT = RF_PLACEMENT_HAPROXY_ADDR_PORT + 1;
constexpr int RF_POSITION_TEXT_SIZE = 17;
/* the longest is "haproxy_addr_port:source:avalanche" */
constexpr int RF_PLACEMENT_SPEC_TEXT_SIZE = 40;
constexpr int RF_V2_LAYER_POINTS = 1024; /* in a full layer, which stands for a weight of 1000 */

/* The points of a weight in v2, and the layers that hold a number of points. */
static inline uint32_t rf_v2_points_count(uint32_t weight)
{
    return (weight * RF_V2_LAYER_POINTS + 500) / 1000;
}

static inline uint32_t rf_v2_layers_count(uint32_t points_count)
{
    return (points_count + RF_V2_LAYER_POINTS - 1) / RF_V2_LAYER_POINTS;
}

/*
 * Convert to and from "v2", "crc32", "nginx", ...
 * Errors: -EINVAL lists the valid names.
 */
const char *rf_placement_name(enum rf_placement placement);
[[nodiscard]] int rf_placement_parse(const char *name, enum rf_placement *ret_placement,
                                     struct rf_error *err);

/*
 * True if points derive from a member's id, and its weight is their number. False if they derive
 * from its hash key (by default its address) and a relative weight.
 */
static inline bool rf_placement_is_by_id(enum rf_placement placement)
{
    return placement == RF_PLACEMENT_V2 || placement == RF_PLACEMENT_CRC32;
}

/* The weight of a member that states none. In crc32 it is that of the Go registry's library, except
 * for the members of external sources. */
static inline uint32_t rf_default_weight(enum rf_placement placement, enum rf_member_source source)
{
    if (placement == RF_PLACEMENT_CRC32 && !rf_source_is_external(source)) {
        return RF_REPLICAS_GO;
    }
    return rf_placement_is_by_id(placement) ? RF_REPLICAS_DEFAULT : 1;
}

/* True for HAProxy's placements, which differ only in the positions of their points. */
static inline bool rf_placement_is_haproxy(enum rf_placement placement)
{
    return placement == RF_PLACEMENT_HAPROXY || placement == RF_PLACEMENT_HAPROXY_3_0 ||
           placement == RF_PLACEMENT_HAPROXY_ADDR || placement == RF_PLACEMENT_HAPROXY_ADDR_PORT;
}

/* The width of a position: 32 or 64. */
unsigned rf_placement_bits(enum rf_placement placement);

/* Formats a position as the placement defines it: 8 or 16 hexadecimal digits. */
void rf_placement_format(enum rf_placement placement, uint64_t position,
                         char ret_text[RF_POSITION_TEXT_SIZE]);

/*
 * Computes points `first` to `first` + `count` - 1 for the hash key `text`, which may be any
 * string. Points may coincide, even within one member. In HAProxy's placements the hash key is the
 * server id, or IP:PORT; other strings get pseudorandom points.
 * Cost: O(count); for nginx O(log first + count).
 */
void rf_placement_points(enum rf_placement placement, const char *text, uint32_t first,
                         size_t count, uint64_t *ret_points);

/* The position of a key without settings. For a group's keys use rf_placement_spec_hash. */
uint64_t rf_placement_hash(enum rf_placement placement, const void *key, size_t key_size);

/* ---- placement specs ---- */

/* {.placement = P} is P with default settings, and {0} is v2. Only spec.c sets other fields. */
struct rf_placement_spec {
    enum rf_placement placement;
    uint8_t function; /* key hash function: an index into the table in spec.c; 0: the default */
    bool is_npm;      /* ketama: points are counted in double precision */
    char hash_tag[2]; /* ketama: only the part of a key between these is hashed; or zeros */
};

/* A placement without settings. */
#define RF_PLACEMENT_SPEC(kind) ((struct rf_placement_spec){.placement = (kind)})

/*
 * Parses PLACEMENT, ketama[:FUNCTION][:npm][:tag=XY], nginx:binary_addr, or one of HAProxy's
 * placements with [:FUNCTION[:avalanche]]. `text` may be untrusted.
 * Errors: -EINVAL lists the valid values.
 */
[[nodiscard]] int rf_placement_spec_parse(const char *text, struct rf_placement_spec *ret_spec,
                                          struct rf_error *err);

/* A v2 group has this name while a member in its ring has disabled points or pins, so that clients
 * that know neither do not compute owners. It is the same placement, and no spec has this name. */
#define RF_V2_EXCEPTIONS_NAME "v2_exceptions"

/* rf_placement_spec_parse for the placement that a registry lists for a group. */
[[nodiscard]] int rf_placement_listed_parse(const char *text, struct rf_placement_spec *ret_spec,
                                            struct rf_error *err);

/* The name under which a group is listed. Returns `ret_text`. */
const char *rf_placement_listed_format(struct rf_placement_spec spec, bool has_exceptions,
                                       char ret_text[RF_PLACEMENT_SPEC_TEXT_SIZE]);

/* Formats the canonical form, without defaults: "ketama:md5" gives "ketama". Returns `ret_text`. */
const char *rf_placement_spec_format(struct rf_placement_spec spec,
                                     char ret_text[RF_PLACEMENT_SPEC_TEXT_SIZE]);

/* The canonical form in a buffer that lives until the end of the enclosing block. */
#define RF_PLACEMENT_SPEC_TEXT(spec) \
    rf_placement_spec_format((spec), (char[RF_PLACEMENT_SPEC_TEXT_SIZE]){""})

/*
 * Advances *spec to the next placement or key hash function, and returns false after the last one.
 * From {0} it visits all, each default before its variants. Of ketama's other settings, it visits
 * only "ketama:npm". The result has no hash tag.
 */
bool rf_placement_spec_next(struct rf_placement_spec *spec);

/* Replaces the hash tag. `tag` is empty, or for ketama it may have two visible characters. */
struct rf_placement_spec rf_placement_spec_with_tag(struct rf_placement_spec spec, const char *tag);

/* Orders specs by their canonical form, like strcmp. Comparing equal specs is fast. */
int rf_placement_spec_compare(struct rf_placement_spec a, struct rf_placement_spec b);

/* The position of a key. Cannot fail or block. core/ring/inline.h has an inline version. */
uint64_t rf_placement_spec_hash(struct rf_placement_spec spec, const void *key, size_t key_size);

struct rf_weighted_member {
    const char *id;
    const char *hash_key;               /* NULL: the id */
    uint32_t weight;                    /* any value */
    const char *disabled_points, *pins; /* as in struct rf_ring_member */
};

/* Whether a member's number of points depends on the other members: ketama and ring_hash. */
static inline bool rf_placement_counts_by_group(enum rf_placement placement)
{
    return placement == RF_PLACEMENT_KETAMA || placement == RF_PLACEMENT_RING_HASH;
}

/*
 * Computes each member's number of points, capped at RF_REPLICAS_MAX (in v2 the weight is). The
 * order of `members` is irrelevant, and members of weight 0 are ignored. A light member among heavy
 * ones may get 0 points, but if any member has a weight, at least one has points. Errors: -ENOMEM,
 * for ring_hash only.
 */
[[nodiscard]] int rf_placement_spec_count_points(struct rf_placement_spec spec,
                                                 const struct rf_weighted_member *members,
                                                 size_t members_count, uint32_t *ret_counts,
                                                 struct rf_error *err);
