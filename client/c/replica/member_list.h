/* SPDX-License-Identifier: MIT
 *
 * member_list.h - builds a struct regfast_member_list in one allocation, in two passes: measure
 * every member, allocate, and add the same members.
 */
#pragma once

#include "client/c/regfast.h"
#include "core/value/member.h"

/* Zero it first. */
struct rf_member_list_builder {
    size_t members_count;
    size_t pairs_count;
    size_t strings_size;
    struct regfast_member_list *list;
    struct regfast_member *next_member;
    const struct regfast_member **pointers;
    struct regfast_meta *next_pair;
    char *next_string;
};

void rf_member_list_measure(struct rf_member_list_builder *builder, const struct rf_member *member);

/* Returns an empty list for regfast_member_list_free, or NULL if out of memory. */
struct regfast_member_list *rf_member_list_allocate(struct rf_member_list_builder *builder,
                                                    uint64_t version, uint64_t digest,
                                                    const char *placement);

void rf_member_list_add(struct rf_member_list_builder *builder, const struct rf_member *member);

/* These two borrow the strings, and leave out the metadata. */
struct rf_member rf_member_from_public(const struct regfast_member *member);
struct rf_member rf_member_from_options(const struct regfast_register_options *options);

/* rf_default_weight for a new member of the listed group. It is 1 in an unknown placement. */
uint32_t rf_public_default_weight(const struct regfast_member_list *list);

/* The zone in valid metadata, borrowed from it, or "". */
const char *rf_public_meta_zone(const struct regfast_meta *meta, size_t count);
