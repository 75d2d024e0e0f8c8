/* SPDX-License-Identifier: MIT
 *
 * tags.h - a member's tags, as Serf stores them in memberlist's Meta: 0xff, then a map of strings.
 *
 * Metadata that does not start with 0xff is the value of the single tag `role` (Serf protocol 2).
 * Other nodes' metadata is forwarded verbatim, and ours is encoded once per change, because a node
 * refutes any metadata about itself that differs by a byte.
 */
#pragma once

#include <stddef.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "gossip/codec/msgpack.h"

struct rf_tag {
    struct rf_slice name;
    struct rf_slice value;
};

/*
 * Appends metadata with the tags in the given order, and returns its size. Names must be distinct.
 * Errors: RF_ELIMIT more than RF_META_SIZE_MAX bytes; -ENOBUFS.
 */
[[nodiscard]] int rf_tags_encode(const struct rf_tag *tags, size_t tags_count,
                                 struct rf_packer *packer);

/* Returns RF_EMALFORMED if `meta` starts with 0xff and the rest is not a map of strings; otherwise
 * 0. */
[[nodiscard]] int rf_tags_check(struct rf_slice meta);

/* Iterates over tags. On malformed metadata it stops at the first error. */
struct rf_tags_cursor {
    struct rf_cursor map;
    struct rf_slice role; /* protocol 2: the entire metadata */
    bool is_role;
};

struct rf_tags_cursor rf_tags_begin(struct rf_slice meta);
bool rf_tags_next(struct rf_tags_cursor *cursor, struct rf_tag *ret_tag);

/* Finds a tag. The last duplicate wins, as in a Go map. */
bool rf_tags_find(struct rf_slice meta, struct rf_slice name, struct rf_slice *ret_value);

/* Returns the value of a tag; empty if it is absent. */
struct rf_slice rf_tags_value(struct rf_slice meta, const char *name);

/* Appends a copy of `meta` in which the tag `name` has this value. An empty value removes the tag.
 * Returns its size. Errors: as rf_tags_encode. */
[[nodiscard]] int rf_tags_replace(struct rf_slice meta, const char *name, struct rf_slice value,
                                  struct rf_packer *packer);
