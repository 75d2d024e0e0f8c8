/* SPDX-License-Identifier: MIT
 *
 * body.h - an encoded reply whose size grows with a group or with the catalog. It is immutable once
 * it is complete, and shared by all calls that ask for the same content in the same format.
 */
#ifndef RF_NET_SERVICE_ENCODE_BODY_H
#define RF_NET_SERVICE_ENCODE_BODY_H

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
    const struct rf_group *group;   /* NULL: the body describes all groups */
    struct rf_slice readable;       /* of all groups, only these (rf_readable_groups) */
    uint64_t instance;              /* of this process */
    uint64_t base;                  /* only the group's changes after this version; 0: all of it */
    struct rf_member_filter filter; /* for the formats that have one */
    enum rf_cluster_state state;    /* of the group, or of the list of groups */
    bool needs_shares; /* `group` has shares, and is rf_group_for_shares of the newest version */
    struct rf_body_reuse *reuse; /* private: set by rf_body_encode_after */
};

/* Static: its address identifies the format. Threads: both functions run on any. */
struct rf_body_format {
    /* Its loops must end once `out->has_failed`. */
    void (*encode)(struct rf_writer *out, const struct rf_body_view *view);
    /* Identifies what shows in the body but can change without a new version, such as the presence
     * of a ring. NULL: nothing does. */
    uint64_t (*variant)(const struct rf_body_view *view);
    bool is_slow;      /* too slow for a worker, even if the body is small */
    bool is_essential; /* it is served even when other lists are refused for lack of memory */
};

enum rf_body_phase {
    RF_BODY_QUEUED,
    RF_BODY_ENCODING, /* from here on, `version` and `variant` are set */
    RF_BODY_COMPLETE,
    RF_BODY_OBSOLETE,  /* the group, its ring or its state changed before the encoding began */
    RF_BODY_TOO_LARGE, /* for the memory that is left */
};

struct rf_body {
    const struct rf_body_format *format;
    uint64_t base;
    struct rf_member_filter filter; /* its `meta` is the end of `name` */
    enum rf_cluster_state state;
    bool needs_shares;
    uint64_t version; /* of the group or catalog that was encoded */
    uint64_t variant;
    struct rf_buffer *buffer; /* from malloc; NULL: empty */
    _Atomic(enum rf_body_phase) phase;

    /* private to this directory */
    atomic_size_t refs;
    struct rf_body_piece *pieces; /* where `buffer` has each member, in its order */
    size_t pieces_count;
    struct rf_encoder *encoder; /* whose limit it counts against; may be NULL */
    struct rf_hash_table_link by_key;
    struct rf_list_link link;
    uint64_t used_ns;
    size_t name_size;
    size_t readable_size; /* 0: absent */
    size_t key_size;      /* of all that is in `name` */
    char
        name[]; /* of the group, or empty for all groups; then `readable` and the filter's `meta` */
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

/* The memory that it takes, in bytes. */
size_t rf_body_memory_size(const struct rf_body *body);

/* The part of that memory that the encoding has added, and a function that frees this part. */
size_t rf_body_encoding_size(const struct rf_body *body);
void rf_body_discard_encoding(struct rf_body *body);

/* Whether both have the same format and subject, whatever their versions. */
bool rf_body_has_same_key(const struct rf_body *a, const struct rf_body *b);

/* Finds the body's subject in another catalog. False: the body is obsolete. */
bool rf_body_find_view(const struct rf_body *body, const struct rf_catalog *catalog,
                       uint64_t instance, struct rf_body_view *ret_view);

/* Sets `version` and `variant`. */
void rf_body_stamp(struct rf_body *body, const struct rf_body_view *view);

/* Sets `buffer`. False: the encoding needs much more than `size_max` bytes, or `pool` is full. */
bool rf_body_encode(struct rf_body *body, const struct rf_body_view *view,
                    struct rf_buffer_pool *pool, uint32_t size_max);

/* The same, but it copies the unchanged members from `previous`, and lets the next version do so.
 * `previous` is NULL, or a complete body with the same key whose version is not newer. */
bool rf_body_encode_after(struct rf_body *body, const struct rf_body *previous,
                          const struct rf_body_view *view, struct rf_buffer_pool *pool,
                          uint32_t size_max);

#endif
