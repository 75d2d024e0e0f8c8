/* SPDX-License-Identifier: MIT
 *
 * group_copy.h - an immutable copy of a source's group, and its encoding in groups.proto.
 */
#ifndef RF_NET_SOURCE_GROUP_COPY_H
#define RF_NET_SOURCE_GROUP_COPY_H

#include <groups.pb-c.h>

#include "core/reconcile/source.h"
#include "net/store/log_file.h"

/* Returns a deep copy of `group`, or NULL if out of memory. In each copied member, the field
 * `group` is set to the group's name, and the field `source` to the argument `source`. */
const struct rf_source_group *rf_group_copy(const struct rf_source_group *group,
                                            enum rf_member_source source);

/* A copy starts with one reference. Both functions accept NULL. Threads: any. */
const struct rf_source_group *rf_group_copy_retain(const struct rf_source_group *copy);
void rf_group_copy_release(const struct rf_source_group *copy);

/* Writes a group to `out`: one entry for each member and each drain mark, and then a closing entry.
 * The closing entry has the group's name, its fencing token, and `highest_token`, which is the
 * highest fencing token that the group has ever had. */
void rf_group_encode(const struct rf_source_group *group, uint64_t highest_token,
                     struct rf_log_output *out);

/* Collects the file entries of one group. Zero the struct before the first entry. */
struct rf_group_decoder {
    struct rf_source_group group;
    bool is_partial; /* a member was skipped, because it has a value unknown to this release */
    struct rf_member *members;
    struct rf_drain *drains;
    size_t members_capacity, drains_capacity;
    char **texts; /* the strings of the members and the drain marks; each is from malloc */
    size_t texts_count, texts_capacity;
};

/* Decodes the next entry of the file. Returns 1 if the entry completes `decoder->group`, 0 if it
 * does not, or -ENOMEM. A completed group borrows its name from `entry`. */
int rf_group_decode(struct rf_group_decoder *decoder, const RfGroups__Entry *entry);

/* Frees the decoder's memory, and zeroes the decoder. */
void rf_group_decoder_fini(struct rf_group_decoder *decoder);

#endif
