/* SPDX-License-Identifier: MIT
 *
 * body.h - an encoded reply whose size grows with a group or with the catalog. It is immutable once
 * it is complete, and shared by all calls that ask for the same content in the same format.
 *
 * A body's "subject" is one group, or the list of all groups. Its "key" is the subject, the format,
 * the delta's base, the cluster state and any filter. Bodies with the same key differ only in
 * `version` and `variant`. A member's "share" is the fraction of the ring that it owns.
 */
#pragma once

#include <stdatomic.h>

#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/catalog/catalog.h"
#include "core/value/member_filter.h"
#include "net/base/writer.h"

struct rf_body_piece;
struct rf_body_reuse;

/* All that an encoding may depend on. Lifetime: one epoch section. */
struct rf_body_view {
    const struct rf_catalog *catalog;
    const struct rf_group *group; /* NULL: the body describes all groups */

    /* Without `group`: the patterns of the groups that the client may read (rf_readable_groups).
     * Absent: it may read all. */
    struct rf_slice readable;

    uint64_t instance; /* the random id of this process, which qualifies its versions */
    uint64_t base;     /* Encode only the group's changes after this version. 0: the whole group. */
    struct rf_member_filter filter; /* which members to list; some formats ignore it */
    enum rf_cluster_state state;    /* whether the subject is current, alone or stale */

    /* The client has asked for shares. `group` then has them, and is rf_group_for_shares of the
     * newest version. */
    bool needs_shares;

    struct rf_body_reuse *reuse; /* private: set by rf_body_encode_after */
};

/* Static: its address identifies the format. Threads: both functions run on any. */
struct rf_body_format {
    /* Writes the whole body. Its loops must end once `out->has_failed`. */
    void (*encode)(struct rf_writer *out, const struct rf_body_view *view);
    /* Identifies what shows in the body but can change without a new version, such as the presence
     * of a ring. NULL: nothing does. */
    uint64_t (*variant)(const struct rf_body_view *view);
    bool is_slow;      /* An encoder thread must encode it, even if the body is small. */
    bool is_essential; /* Serve it even when other lists are refused for lack of memory. */
};

enum rf_body_phase {
    RF_BODY_QUEUED,   /* waits for an encoder thread, which will encode the newest version */
    RF_BODY_ENCODING, /* `version` and `variant` are final from this phase on */
    RF_BODY_COMPLETE,
    RF_BODY_OBSOLETE,  /* the group, its ring or its state changed before the encoding began */
    RF_BODY_TOO_LARGE, /* the encoding did not fit into the memory that is left */
};

struct rf_body {
    const struct rf_body_format *format;

    /* Copied from the struct rf_body_view that was requested. */
    uint64_t base;
    struct rf_member_filter filter; /* its `meta` points to the end of `name` */
    enum rf_cluster_state state;
    bool needs_shares;

    uint64_t version;         /* the version of the group or catalog that was encoded */
    uint64_t variant;         /* the result of format->variant; 0 if the format has none */
    struct rf_buffer *buffer; /* the encoded bytes, from malloc; NULL: there are none */
    _Atomic(enum rf_body_phase) phase;

    /* Private to this directory. */
    atomic_size_t refs;

    /* Where `buffer` has each member, in order, so that the next version can copy those bytes. */
    struct rf_body_piece *pieces;
    size_t pieces_count;

    struct rf_encoder *encoder;       /* whose memory limit it counts against; NULL: not cached */
    struct rf_hash_table_link by_key; /* in the encoder's table */
    struct rf_list_link link;         /* in the encoder's queue, LRU list or list to free */
    uint64_t used_ns;                 /* when it was completed, or last given to a call */

    /* `name` has three parts, without separators: the group's name, which is empty for all groups;
     * the view's `readable`; and the filter's `meta`. */
    size_t name_size;     /* bytes of the first part */
    size_t readable_size; /* bytes of the second part; 0: absent */
    size_t key_size;      /* bytes of all three parts */
    char name[];
};

/* The `variant` of a format that shows shares if the group has a ring: 1 if it has. */
uint64_t rf_body_has_shares(const struct rf_body_view *view);

/*
 * Calls `write`, or copies what it wrote into the previous version of the body. So its output must
 * depend only on the member, and a format must always pass the same function. `version` is that of
 * the member's last change, which is the `value` of the cursor that has returned it.
 */
void rf_body_write_member(struct rf_writer *out, const struct rf_body_view *view,
                          const struct rf_member *member, uint64_t version,
                          void (*write)(struct rf_writer *out, const struct rf_member *member));

/* The two steps of rf_body_write_member, for a format that needs the size before the bytes. The
 * first returns the member's bytes in the previous version, or an empty slice. The second records
 * that the last `size` bytes of `out` are the member's. */
struct rf_slice rf_body_find_member(const struct rf_body_view *view, const struct rf_member *member,
                                    uint64_t version);
void rf_body_record_member(const struct rf_writer *out, const struct rf_body_view *view,
                           const struct rf_member *member, size_t size);

/* ---- for the encoder ---- */

/* Creates a queued body with one reference. NULL: out of memory. */
struct rf_body *rf_body_new(const struct rf_body_format *format, const struct rf_body_view *view);
void rf_body_free(struct rf_body *body);

/* The memory that the body takes, in bytes. */
size_t rf_body_memory_size(const struct rf_body *body);

/* The bytes of `buffer` and `pieces`. */
size_t rf_body_encoding_size(const struct rf_body *body);

/* Frees `buffer` and `pieces`. */
void rf_body_discard_encoding(struct rf_body *body);

/* Whether two bodies have the same key, whatever their versions. */
bool rf_body_has_same_key(const struct rf_body *a, const struct rf_body *b);

/* Finds the body's subject in another catalog. False: the body is obsolete. */
bool rf_body_find_view(const struct rf_body *body, const struct rf_catalog *catalog,
                       uint64_t instance, struct rf_body_view *ret_view);

/* Sets the body's `version` and `variant` from `view`. */
void rf_body_stamp(struct rf_body *body, const struct rf_body_view *view);

/* Sets `buffer`. False: the encoding needs much more than `size_max` bytes, or `pool` is full. */
bool rf_body_encode(struct rf_body *body, const struct rf_body_view *view,
                    struct rf_buffer_pool *pool, uint32_t size_max);

/* Like rf_body_encode, but copies the unchanged members from `previous`, and sets `pieces`.
 * `previous` is NULL, or a complete body with the same key whose version is not newer. */
bool rf_body_encode_after(struct rf_body *body, const struct rf_body *previous,
                          const struct rf_body_view *view, struct rf_buffer_pool *pool,
                          uint32_t size_max);
