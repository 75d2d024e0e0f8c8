/* SPDX-License-Identifier: MIT
 *
 * group_file.h - the groups of an external source as entries of its file (groups.proto).
 */
#pragma once

#include <groups.pb-c.h>

#include "net/source/group.h"
#include "net/store/log_file.h"

/* Writes what differs between two versions of a group, or all of `after` if `before` is NULL. A
 * closing entry follows. `highest_token` is the highest fencing token that the group has had. */
void rf_group_encode(const char *name, const struct rf_group_state *before,
                     const struct rf_group_state *after, uint64_t highest_token,
                     struct rf_log_output *out);

/* Collects the file entries of one report. Zero the struct before the first entry. */
struct rf_group_decoder {
    struct rf_group_builder report;
    uint64_t highest_token;

    /* A member was skipped, because it has a value unknown to this release. The first flag is about
     * this report, and the second about all so far. */
    bool is_partial, was_partial;
    char **texts; /* the strings of the report; each is from malloc */
    size_t texts_count, texts_capacity;
};

/* Decodes the next entry of the file. Returns 1 if the entry completes `decoder->report`, 0 if it
 * does not, or -ENOMEM. A completed report borrows its name from `entry`. */
int rf_group_decode(struct rf_group_decoder *decoder, const RfGroups__Entry *entry);

/* Converts a member of the file's first format. The result borrows its strings. */
RfPeer__Record rf_group_convert_member(const RfGroups__FirstMember *saved);

/* Frees the decoder's memory. */
void rf_group_decoder_fini(struct rf_group_decoder *decoder);
