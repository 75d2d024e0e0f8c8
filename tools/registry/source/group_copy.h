/* SPDX-License-Identifier: MIT
 *
 * group_copy.h - an immutable copy of a source's group, and its encoding in groups.proto.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_GROUP_COPY_H
#define RF_TOOLS_REGISTRY_SOURCE_GROUP_COPY_H

#include <groups.pb-c.h>
#include <stdio.h>

#include "tools/registry/source/source.h"

/* Copies `group`, and sets `group` and `source` in its members. NULL: out of memory. */
const struct rf_source_group *rf_group_copy(const struct rf_source_group *group,
                                            enum rf_member_source source);

/* A copy starts with one reference. Both accept NULL. Threads: any. */
const struct rf_source_group *rf_group_copy_retain(const struct rf_source_group *copy);
void rf_group_copy_release(const struct rf_source_group *copy);

/* Writes the entries of a group with rf_log_file_put. */
void rf_group_encode(const struct rf_source_group *group, uint64_t highest_token, FILE *out);

/* Collects the entries of one group. All zero: none has begun. */
struct rf_group_decoder {
    struct rf_source_group group;
    bool is_partial; /* a member could not be read */
    struct rf_source_member *members;
    struct rf_drain *drains;
    size_t members_capacity, drains_capacity;
    char **texts; /* from malloc */
    size_t texts_count, texts_capacity;
};

/* Takes the next entry of the file. Returns 1 if `decoder->group` is now complete, and then it
 * borrows its name from `entry`; otherwise 0, or -ENOMEM. */
int rf_group_decode(struct rf_group_decoder *decoder, const RfGroups__Entry *entry);

/* Leaves it all zero. */
void rf_group_decoder_fini(struct rf_group_decoder *decoder);

#endif
