/* SPDX-License-Identifier: MIT
 *
 * layout.h - the keys that regfast keeps in etcd, and their JSON values.
 *
 * A key is PREFIX/KIND/GROUP/ID, or PREFIX/seals/GROUP. In GROUP, "/" is written "%2F" and "%" is
 * written "%25". ID is the rest of the key, verbatim. docs/internals/etcd.md shows the values.
 *
 * A member can have several "instances", such as its old and its new process during a restart. Each
 * has an instance number. One is listed as the member (core/lease/rules.h). The greatest of the
 * others is the "standby", and further ones are not stored.
 */
#pragma once

#include <jansson.h>

#include "core/placement/placement.h"
#include "core/value/lease.h"

constexpr int RF_ETCD_PREFIX_SIZE_MAX = 255;
/* with the NUL */
constexpr int RF_ETCD_KEY_SIZE = RF_ETCD_PREFIX_SIZE_MAX + 16 + 4 * RF_NAME_SIZE_MAX;
constexpr int RF_ETCD_VALUE_SIZE_MAX = 32 * 1024;
constexpr int RF_ETCD_NUMBERS_MAX = 32;

enum rf_etcd_kind {
    /* These kinds decide which member owns a lookup key. They are "sealed": after a change to
     * them, a registry writes a new "seal", the etcd key that holds the group's fencing token
     * (seals.h). */
    RF_ETCD_MEMBER, /* "members" */
    /* One for each enum rf_mark_kind, in its order. The id of such a key is the mark's subject. */
    RF_ETCD_DRAIN,       /* "drains" */
    RF_ETCD_WEIGHT,      /* "weights" */
    RF_ETCD_PIN,         /* "pins" */
    RF_ETCD_REBALANCING, /* "rebalancing" */
    RF_ETCD_CHECK,       /* "checks": a member's health, as the registries have checked it */
    /* The remaining kinds are not sealed. */
    RF_ETCD_STANDBY,  /* "standbys": the instance that takes over when the member ends */
    RF_ETCD_ENDED,    /* "ended": the tombstones of the member's instances */
    RF_ETCD_SEQUENCE, /* "sequences": the `sequence` of the listed instance */
    RF_ETCD_LOAD,     /* "loads": the `load` of the listed instance */
    RF_ETCD_VOTES,    /* "votes": each registry's result of a member's health check */
    RF_ETCD_REGISTRY, /* "registries": one key for each registry that runs health checks */
    RF_ETCD_SEAL,     /* "seals": one key for each group, with the id "" */
};

constexpr int RF_ETCD_KINDS_COUNT = RF_ETCD_SEAL + 1;

static inline bool rf_etcd_kind_is_sealed(enum rf_etcd_kind kind)
{
    return kind <= RF_ETCD_CHECK;
}

static inline enum rf_etcd_kind rf_etcd_kind_of_mark(enum rf_mark_kind kind)
{
    return (enum rf_etcd_kind)(RF_ETCD_DRAIN + (int)kind);
}

static inline bool rf_etcd_kind_is_mark(enum rf_etcd_kind kind)
{
    return kind >= RF_ETCD_DRAIN && kind <= RF_ETCD_REBALANCING;
}

struct rf_etcd_name {
    enum rf_etcd_kind kind;
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
};

/* Identifies the contents of a group's sealed keys. It is the sum of one
 * hash for each key, or 0 if the group has no such keys. */
typedef unsigned __int128 rf_etcd_digest;

/* Why an instance has ended. */
struct rf_etcd_tombstone {
    uint64_t instance;
    uint64_t sequence; /* of its last write, if a registry has detected a crash; otherwise 0 */
    const char *token; /* the name of the access token whose revocation removes it, or NULL */
    enum rf_member_reason reason; /* stopped or crashed; expired if its token was revoked */
};

/* The values of the kinds. A key with an `instance` is ignored unless that is the listed one. */

/* A member's health. The fields have the meanings of those in struct rf_member. */
struct rf_etcd_verdict {
    uint64_t instance;
    bool is_unhealthy;
    enum rf_failure failure;
    const char *output;
    enum rf_member_reason reason;
    uint64_t since_ms;
};

struct rf_etcd_ended {
    uint32_t ttl_s;                             /* the longest TTL of the ended instances */
    const struct rf_etcd_tombstone *tombstones; /* oldest first */
    size_t count;                               /* at most RF_ETCD_NUMBERS_MAX */
};

struct rf_etcd_sequence {
    uint64_t instance;
    uint64_t number;
};

struct rf_etcd_load {
    uint64_t instance;
    uint64_t load;
};

struct rf_etcd_votes {
    uint64_t instance;
    const uint64_t *numbers; /* one check result for each registry, encoded as in lease/votes.c */
    size_t count;            /* at most RF_ETCD_NUMBERS_MAX */
};

struct rf_etcd_seal {
    uint64_t token;        /* the fencing token, 1..RF_FENCING_TOKEN_MAX */
    rf_etcd_digest digest; /* the contents to which `token` is bound */

    /* The members that registries have written, that have a TTL, and that are ready, which means
     * that they have passed their check once or have none. */
    uint32_t leases_count;

    uint32_t ttl_s;                     /* the longest TTL of those leases */
    struct rf_placement_spec placement; /* the default, for members that request no placement */
};

/* The value of an imported key. */
struct rf_etcd_service {
    struct rf_lease lease;
    bool is_grpc; /* the address was chosen from a list of URLs, and is a gRPC endpoint */
};

/* The value of an RF_ETCD_STANDBY key. */
struct rf_etcd_standby {
    struct rf_lease lease;

    /* The sequence number of the standby's last stored write. The listed instance stores its number
     * in an RF_ETCD_SEQUENCE key instead. */
    uint64_t sequence;
};

/* The key's kind selects the field. RF_ETCD_REGISTRY has none. */
union rf_etcd_value {
    /* RF_ETCD_MEMBER and RF_ETCD_STANDBY. Only a standby stores `awaits_check`. If a
     * service wrote the key, `instance` and `ttl_s` are 0, and there is no `check`. */
    struct rf_lease lease;
    struct rf_etcd_standby standby; /* RF_ETCD_STANDBY; it begins with `lease` */
    struct rf_etcd_service service; /* RF_ETCD_MEMBER under a prefix of -etcd-import */
    struct rf_mark mark;            /* a mark, without the fields in its key: see rf_etcd_mark_of */
    struct rf_etcd_verdict verdict; /* RF_ETCD_CHECK */
    struct rf_etcd_ended ended;
    struct rf_etcd_sequence sequence;
    struct rf_etcd_load load;
    struct rf_etcd_votes votes;
    struct rf_etcd_seal seal;
};

static inline bool rf_etcd_kind_is_lease(enum rf_etcd_kind kind)
{
    return kind == RF_ETCD_MEMBER || kind == RF_ETCD_STANDBY;
}

/* Returns the tombstone of an instance, or NULL. `ended` may be NULL. */
const struct rf_etcd_tombstone *rf_etcd_tombstone_find(const struct rf_etcd_ended *ended,
                                                       uint64_t instance);

/* Returns the text after the last '/', or all of `path` if it has none. */
static inline const char *rf_etcd_last_segment(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != nullptr ? slash + 1 : path;
}

/* Formats a key in `buffer`, and returns it as a slice. `id` is ignored for RF_ETCD_SEAL. */
struct rf_slice rf_etcd_key_format(const char *prefix, enum rf_etcd_kind kind, const char *group,
                                   const char *id, char buffer[RF_ETCD_KEY_SIZE]);

/* Splits a key into its kind, group and id. Errors: -ENOENT if the key is not under `prefix`, or
 * its kind is unknown; -EINVAL if the group or id is invalid. */
[[nodiscard]] int rf_etcd_key_parse(const char *prefix, struct rf_slice key,
                                    struct rf_etcd_name *ret_name, struct rf_error *err);

/* Encodes a value as JSON. Equal values give equal texts. The caller frees the text. Returns NULL
 * if out of memory. */
char *rf_etcd_value_format(enum rf_etcd_kind kind, const union rf_etcd_value *value);

/*
 * Parses and validates a value. The result depends on nothing but `kind` and `text`.
 * Ownership: the caller frees *ret_value. It is a single allocation of *ret_size bytes, which
 * includes the strings. Errors: -EINVAL, -ENOMEM.
 */
[[nodiscard]] int rf_etcd_value_parse(enum rf_etcd_kind kind, struct rf_slice text,
                                      union rf_etcd_value **ret_value, size_t *ret_size,
                                      struct rf_error *err);

/* The same for a member whose value has this "Addr" and this "Metadata", which may be NULL. */
[[nodiscard]] int rf_etcd_member_new(struct rf_slice addr, json_t *metadata,
                                     union rf_etcd_value **ret_value, size_t *ret_size);

/* Parses a JSON object. The caller releases *ret_root, also after an error. Errors: -EINVAL;
 * -ENOMEM, after which the key must not be skipped, because other registries list its member. */
[[nodiscard]] int rf_etcd_json_load(struct rf_slice text, json_t **ret_root, struct rf_error *err);

/* Looks up a field as Go's JSON decoder does: case is ignored, and the last match wins. */
json_t *rf_etcd_json_get(json_t *object, const char *name);
