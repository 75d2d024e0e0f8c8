/* SPDX-License-Identifier: MIT
 *
 * layout.h - the keys that regfast keeps in etcd, and their JSON values.
 *
 * A key is PREFIX/KIND/GROUP/ID, or PREFIX/seals/GROUP. In GROUP, "/" is written "%2F" and "%" is
 * written "%25". ID is the rest of the key, verbatim. docs/internals/etcd.md shows the values.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_LAYOUT_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_LAYOUT_H

#include "core/ring/placement.h"
#include "core/value/lease.h"

enum {
    RF_ETCD_PREFIX_SIZE_MAX = 255,
    RF_ETCD_KEY_SIZE = RF_ETCD_PREFIX_SIZE_MAX + 16 + 4 * RF_NAME_SIZE_MAX, /* with the NUL */
    RF_ETCD_VALUE_SIZE_MAX = 32 * 1024,
    RF_ETCD_NUMBERS_MAX = 32,
};

enum rf_etcd_kind {
    /* The seal covers these. */
    RF_ETCD_MEMBER, /* "members" */
    RF_ETCD_DRAIN,  /* "drains" */
    RF_ETCD_CHECK,  /* "checks": the result of the registries' check of a member */
    /* These have no effect on owners. */
    RF_ETCD_STANDBY,  /* "standbys": the instance that takes over when the member ends */
    RF_ETCD_ENDED,    /* "ended": how the member has ended, and which instances were deleted */
    RF_ETCD_VOTES,    /* "votes": each registry's result of a check */
    RF_ETCD_REGISTRY, /* "registries": those that run checks */
    RF_ETCD_SEAL,     /* "seals"; its id is "" */
};

enum { RF_ETCD_KINDS_COUNT = RF_ETCD_SEAL + 1 };

static inline bool rf_etcd_kind_is_sealed(enum rf_etcd_kind kind)
{
    return kind <= RF_ETCD_CHECK;
}

struct rf_etcd_name {
    enum rf_etcd_kind kind;
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
};

/* Identifies the sealed keys of a group. 0: it has none. */
typedef unsigned __int128 rf_etcd_digest;

/* Any value. A kind uses the fields that name it, and the others are 0. */
struct rf_etcd_value {
    /*
     * RF_ETCD_MEMBER: all that a PUT stores, without `group` and `id`. A service that has
     *   registered itself has `instance` and `ttl_s` 0, and no `check`.
     * RF_ETCD_DRAIN: `output`, the reason.
     * RF_ETCD_CHECK: `is_unhealthy`, `failure`, `output`; `instance`, which must be the member's.
     * RF_ETCD_STANDBY: as RF_ETCD_MEMBER.
     * RF_ETCD_ENDED: `instance`, or 0 if `reason` is void; `ttl_s`, the longest of those deleted.
     * RF_ETCD_VOTES: `instance`.
     */
    struct rf_lease_request fields;
    uint64_t since_ms;            /* members, standbys, drains and checks: Unix time; 0: unknown */
    enum rf_member_reason reason; /* members, standbys and checks, with since_ms; RF_ETCD_ENDED */
    bool is_numbered;             /* members and standbys: the client has chosen `instance` */

    /* RF_ETCD_ENDED: the deleted instances, oldest first. RF_ETCD_VOTES: see lease/votes.c. */
    const uint64_t *numbers;
    size_t numbers_count; /* at most RF_ETCD_NUMBERS_MAX */

    /* RF_ETCD_SEAL */
    uint64_t token; /* 1..RF_FENCING_TOKEN_MAX */
    rf_etcd_digest digest;
    struct rf_placement_spec placement; /* of the members that name none */
};

/* Writes a key, and returns it as a slice of `buffer`. `id` is ignored for RF_ETCD_SEAL. */
struct rf_slice rf_etcd_key_format(const char *prefix, enum rf_etcd_kind kind, const char *group,
                                   const char *id, char buffer[RF_ETCD_KEY_SIZE]);

/* Errors: -ENOENT not a kind of key that this version knows; -EINVAL an invalid group or id. */
RF_NODISCARD int rf_etcd_key_parse(const char *prefix, struct rf_slice key,
                                   struct rf_etcd_name *ret_name, struct rf_error *err);

/* Equal values give equal texts. The caller frees the text. Returns NULL if out of memory. */
char *rf_etcd_value_format(enum rf_etcd_kind kind, const struct rf_etcd_value *value);

/*
 * Parses and validates a value. The result depends on nothing but `kind` and `text`.
 * Ownership: *ret_value is one allocation, with its strings, of *ret_size bytes; the caller frees
 * it. Errors: -EINVAL, -ENOMEM.
 */
RF_NODISCARD int rf_etcd_value_parse(enum rf_etcd_kind kind, struct rf_slice text,
                                     struct rf_etcd_value **ret_value, size_t *ret_size,
                                     struct rf_error *err);

#endif
