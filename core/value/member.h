/* SPDX-License-Identifier: MIT
 *
 * member.h - a member of a group: one service instance.
 *
 * This is the one type for a member in sources, leases, the catalog and a client's copy. To add a
 * field, add it to the struct and to the table below it; see docs/internals/extending.md.
 *
 * A member is "running" unless it has left or failed, and "active" if it is alive or leaving. An
 * active member is "in the ring", and so can own keys, if it is healthy or its group's "panic mode"
 * keeps it there because too few members are healthy. A "placement" is the algorithm that maps keys
 * to members; the members of a group choose it by vote. A "mark" is an operator's setting (mark.h).
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"
#include "core/value/disabled.h"
#include "core/value/field.h"
#include "core/value/source.h"

#define RF_REGISTRY_GROUP "registry-group" /* the group of the registries */
/* A registry advertises its -placement in this tag. The Go registry does not. */
#define RF_PLACEMENT_TAG "default-placement"
/* A registry that speaks the peer protocol advertises its version in this tag. */
#define RF_PEER_TAG "peer-version"
#define RF_REPLICAS_GO_TEXT "10000" /* RF_REPLICAS_GO as a tag */
/* An unhealthy member has the tag check=failed, and one whose program has crashed under
 * `regfast run` has check=exited. Other values are ignored. */
#define RF_CHECK_TAG "check"
#define RF_CHECK_FAILED "failed"
#define RF_CHECK_EXITED "exited"
#define RF_CHECK_FAILURE_TAG "check-failure" /* rf_failure_name; absent: "error" */
#define RF_CHECK_OUTPUT_TAG "check-output"   /* the start of the failed check's output */

/* bytes of an id, group or address: one length byte on the wire */
constexpr int RF_NAME_SIZE_MAX = 255;
constexpr int RF_REPLICAS_MAX = 65535; /* the largest weight of a member: two bytes on the wire */
constexpr int RF_REPLICAS_DEFAULT = 1000; /* the usual default; see rf_default_weight */
constexpr int RF_REPLICAS_GO = 10000;     /* what the Go registry and its services advertise */
constexpr int RF_OUTPUT_SIZE_MAX = 255;   /* bytes of a check's output */
constexpr int RF_LEASE_TTL_S_MAX = 3600;

/* The values are those of the binary protocol. */
enum rf_member_state : uint8_t {
    RF_MEMBER_ALIVE,
    RF_MEMBER_LEAVING,  /* has announced that it will leave, and still serves its keys */
    RF_MEMBER_LEFT,     /* has left gracefully; still listed for a while */
    RF_MEMBER_FAILED,   /* has crashed, or its lease has expired; still listed for a while */
    RF_MEMBER_DRAINING, /* alive or leaving with weight 0: finishes its work */
};

constexpr int RF_MEMBER_STATES_COUNT = RF_MEMBER_DRAINING + 1;

/* JSON numbers are exact up to this value. */
constexpr uint64_t RF_FENCING_TOKEN_MAX = (UINT64_C(1) << 53) - 1;
#define RF_LEASE_INSTANCE_MAX RF_FENCING_TOKEN_MAX
#define RF_LOAD_MAX RF_FENCING_TOKEN_MAX

/* Why a member has its state and health. The values are those of the binary protocol. */
enum rf_member_reason : uint8_t {
    RF_REASON_REGISTERED,
    RF_REASON_REPLACED,     /* it has taken over from another process or source */
    RF_REASON_RECOVERED,    /* its check passes again */
    RF_REASON_DRAINING,     /* its source reports the weight 0; see also rf_member_is_joining */
    RF_REASON_STOPPED,      /* a planned stop */
    RF_REASON_CRASHED,      /* also a gossip member that has failed for any cause */
    RF_REASON_EXPIRED,      /* its lease was not renewed, or was revoked */
    RF_REASON_CHECK_FAILED, /* also if it reports itself unhealthy before its first check */
    RF_REASON_DRAINED,      /* an operator has drained the member: see mark.h */
};

constexpr int RF_MEMBER_REASONS_COUNT = RF_REASON_DRAINED + 1;

/* How the check of an unhealthy member fails, which decides whether panic mode applies to it. The
 * values are those of the binary and the peer protocol. */
enum rf_failure : uint8_t {
    RF_FAILURE_ERROR,        /* a refusal, a bad answer, or not stated */
    RF_FAILURE_TIMEOUT,      /* its latest checks have only timed out */
    RF_FAILURE_NEVER_PASSED, /* no check has passed yet, and perhaps none has run */
};

constexpr int RF_FAILURES_COUNT = RF_FAILURE_NEVER_PASSED + 1;

/*
 * A member is named by its group and id. Strings are NUL-terminated and, unless another header
 * describes them, have 1..RF_NAME_SIZE_MAX bytes and no control characters.
 *
 * A catalog resolves some fields for the group's placement (rf_group.members). There, `weight` is
 * what the placement uses, `has_weight` has no meaning, `placement` is NULL, and `replicas_tag` is
 * 0.
 */
struct rf_member {
    /* What the registrant states. `id`, `group` and `addr` are required. */

    /* The member's name, which is unique within its group. It is empty only in an external source's
     * reservation of a group. */
    const char *id;

    /* The name of its group. It is NULL for a gossip node without the tag "group", which is no
     * member, and may be NULL where the enclosing list or report names the group. */
    const char *group;

    /* It is returned to clients verbatim, and must be HOST:PORT in a lease. In a request without
     * `instance`, it also selects the lease (rf_lease_is_named). It may be NULL where the struct
     * only names a member, as in a removal, and in a gossip member that is not validated yet. */
    const char *addr;

    /* The string from which its ring points are derived; NULL stands for `addr`. The placements v2
     * and crc32 ignore it, and hash `id`. In a catalog, it is NULL only for those two. */
    const char *hash_key;

    /* Its vote for its group's placement, as a text for rf_placement_spec_parse. NULL votes for the
     * registry's default. The etcd source replaces NULL with the default in the group's seal
     * (net/source/etcd/seals.h). */
    const char *placement;

    /* Key-value metadata, encoded as in meta.h; NULL if none. It includes the pairs that regfast
     * itself adds or interprets, such as the next weight and the zone. */
    const char *meta;

    /* Why the member is out of service: the output of the failed check, a note that no check has
     * passed yet or how its lease ended, or the operator's reason for a drain. It is printable
     * UTF-8, or NULL if no text was given. A drain replaces any other text, even with NULL. A
     * source may report a text for a healthy running member, which the reconciler drops. */
    const char *output;

    /* The points that the member has taken off the ring to shed load, as a hexadecimal bitmap
     * (disabled.h); NULL if there are none. Their keys go to the next point on the ring. In a
     * catalog, it is NULL unless the group's placement is v2. The mark RF_MARK_REBALANCING_OFF
     * clears it only in running members, so a member that has left or failed may keep it. */
    const char *disabled_points;

    /* The cost that it serves per minute, as it has last reported. 0 means that there is no report,
     * so the client library reports at least 1. A member that has left or failed may keep it. */
    uint64_t load;

    /* The incarnation number of the process that holds the lease; a later process has a greater
     * one. A value of at least 10^12 is also read as the process's start, in Unix milliseconds.
     *
     * If several instances have leases for one id, the greatest is listed and the others are
     * standbys. An instance that has yet to pass its first check ranks below those that are ready,
     * but it still displaces smaller instances at its own address. A displaced instance may need
     * another PUT to become a standby again (rf_lease_supersedes).
     *
     * The field is 0 without a lease, and may be 0 for a key that another program has written to
     * etcd. In a PUT, 0 renews the lease that `addr` selects, or else lets the registry choose the
     * number. */
    uint64_t instance;

    /* The lease's whole TTL, not the time that remains. It is 0 without a lease, and for a key in
     * etcd whose value states no TTL, even if the key has an etcd lease. A PUT must have
     * 1..RF_LEASE_TTL_S_MAX; 0 does not select the default here. */
    uint32_t ttl_s;

    /* In a catalog, it is 1..RF_REPLICAS_MAX if the member is active, and 0 if it is draining. A
     * source may report an active member with 0, which the reconciler makes draining, or with a
     * larger weight, which it caps. A member that has left or failed keeps its last weight without
     * the marks, which may be 0. */
    uint32_t weight;

    /* A second weight for v2 and crc32, or 0 for none. With `has_weight`, both use it instead of
     * a nonzero `weight`. Without, only crc32 does. It is the gossip tag "replicas", or
     * RF_REPLICAS_DEFAULT for a member that has only the tag "weight". The tag replicas=0 also sets
     * `weight` to 0, which drains the member. A member that is imported from the etcd keys of a
     * framework gets its weight, scaled so that the framework's default becomes
     * RF_REPLICAS_DEFAULT. A weight mark resets the field to 0. See also `is_go_registry`. */
    uint32_t replicas_tag;

    enum rf_failure failure; /* how the check fails; meaningful only with `is_unhealthy` */

    /* Whether the member, its source or a mark has fixed the weight. If false, rf_member_resolve
     * chooses it, and `weight` says only whether the member is draining. A PUT without the flag
     * never drains: its `weight` is replaced by RF_REPLICAS_DEFAULT. */
    bool has_weight;

    /* Its health check fails or has not passed yet, according to the member itself, the registries'
     * own checks, or an external source. */
    bool is_unhealthy;

    /* What its source and the reconciler add. */
    bool in_panic; /* unhealthy and active, but kept in the ring by its group's panic mode */

    /* The member stays listed as running although the registry cannot confirm that it is alive. Its
     * group is then stale. The flag is not sent to clients. The source sets it in these cases:
     * - The member's lease has expired, but an outage may be the cause: the registry has not been
     *   in contact for long enough, or the group has a hold (core/catalog/freshness.h).
     * - The member is a gossip member, without a lease, that was restored from disk, and the
     *   registry is still isolated.
     * - The member's group is in etcd and has a hold. Even members with valid leases can then have
     *   the flag. */
    bool is_kept;

    /* The member is a registry of the legacy Go implementation: it gossips in RF_REGISTRY_GROUP
     * with RF_REPLICAS_GO as its `replicas_tag`, and announces no default placement. Clients do
     * not get the flag, and do not discover such a registry. The refusal of leases and marks beside
     * one does not use the flag, but the lack of RF_PEER_TAG. */
    bool is_go_registry;

    enum rf_member_state state;

    /* How the member has registered. While a group has a running gossip member, only the votes of
     * gossip members decide its placement. If a ring would be too large, gossip members are
     * admitted to it before members with leases (rf_group.omitted_count). */
    enum rf_member_source source;

    /* Why it has its state and health. The value does not imply a state: a leaving member can have
     * RF_REASON_STOPPED, and a draining one RF_REASON_CHECK_FAILED. */
    enum rf_member_reason reason;

    /* Unix time at which it got its present state and health, replaced another instance, or was
     * drained by an operator. A registry that has missed the registration may give an estimate. If
     * a source reports 0, as gossip and Kubernetes do, the reconciler sets this field and `reason`
     * when it sees the change, so registries differ. The time can decrease: when a drain is lifted,
     * the source's time applies again. A member concludes from a later time that it has been out of
     * the ring, and has lost its keys. */
    uint64_t since_ms;

    /* What an operator's marks add to a running member. */

    /* The key positions pinned to it (pins.h), or NULL. A catalog has them only in v2. A member
     * with pins and the weight 1 takes no part in rebalancing. */
    const char *pins;

    /* The weight that an operator has set, or 0. It replaces `weight` unless that is 0. During a
     * slow start, `weight` is the present percentage of it. */
    uint32_t marked_weight;

    /* The group has that mark, so `disabled_points` is cleared. The member learns of it from its
     * watch, and stops rebalancing. */
    bool is_rebalancing_off;
};

/* Flags for rf_field.uses: where generic code handles a field of a member or a lease by name. */
/* clients state it in the body of a PUT and in RegisterRequest */
constexpr int RF_FIELD_STATED = 1;
/* leases store it, so a PUT with another value is more than a renewal */
constexpr int RF_FIELD_STORED = 2;
/* member lists show it, in the order of the table: see rf_member_shows */
constexpr int RF_FIELD_LISTED = 4;
constexpr int RF_FIELD_GIVEN = RF_FIELD_STATED | RF_FIELD_STORED;

#define RF_MEMBER_FIELD(name_, field, type_, ...) \
    {.name = (name_),                             \
     .offset = offsetof(struct rf_member, field), \
     .type = RF_FIELD_##type_,                    \
     __VA_ARGS__}

/* The rows of rf_member_fields, with which rf_lease_fields begins too. */
/* clang-format off */
#define RF_MEMBER_FIELDS                                                                           \
    RF_MEMBER_FIELD("id", id, TEXT, .uses = 0),                                                    \
    RF_MEMBER_FIELD("group", group, TEXT, .tag = "group"),                                         \
    RF_MEMBER_FIELD("addr", addr, TEXT, .uses = RF_FIELD_GIVEN, .tag = "addr"),                    \
    RF_MEMBER_FIELD("weight", weight, U32, .uses = RF_FIELD_GIVEN, .max = RF_REPLICAS_MAX),        \
    RF_MEMBER_FIELD("has_weight", has_weight, FLAG, .uses = RF_FIELD_STORED),                      \
    RF_MEMBER_FIELD("replicas_tag", replicas_tag, U32, .uses = 0),                                 \
    RF_MEMBER_FIELD("placement", placement, TEXT, .uses = RF_FIELD_GIVEN, .tag = "placement"),     \
    RF_MEMBER_FIELD("hash_key", hash_key, TEXT, .uses = RF_FIELD_GIVEN | RF_FIELD_LISTED,          \
                    .tag = "hash-key"),                                                            \
    RF_MEMBER_FIELD("meta", meta, META, .uses = RF_FIELD_STORED),                                  \
    RF_MEMBER_FIELD("unhealthy", is_unhealthy, FLAG, .uses = RF_FIELD_STORED),                     \
    RF_MEMBER_FIELD("in_panic", in_panic, FLAG, .uses = 0),                                        \
    RF_MEMBER_FIELD("is_kept", is_kept, FLAG, .uses = 0),                                          \
    RF_MEMBER_FIELD("go_registry", is_go_registry, FLAG, .uses = 0),                               \
    RF_MEMBER_FIELD("pins", pins, PINS, .uses = 0),                                                \
    RF_MEMBER_FIELD("marked_weight", marked_weight, U32, .uses = RF_FIELD_LISTED),                               \
    RF_MEMBER_FIELD("rebalancing_off", is_rebalancing_off, FLAG, .uses = 0),                       \
    RF_MEMBER_FIELD("state", state, ENUM, .max = RF_MEMBER_STATES_COUNT - 1,                       \
                    .names = rf_member_state_names),                                               \
    RF_MEMBER_FIELD("reason", reason, ENUM, .uses = RF_FIELD_LISTED,                               \
                    .max = RF_MEMBER_REASONS_COUNT - 1, .names = rf_member_reason_names),          \
    RF_MEMBER_FIELD("since_ms", since_ms, TIME, .uses = RF_FIELD_LISTED),                          \
    RF_MEMBER_FIELD("failure", failure, ENUM, .uses = RF_FIELD_GIVEN | RF_FIELD_LISTED,            \
                    .max = RF_FAILURES_COUNT - 1, .names = rf_failure_names),                      \
    RF_MEMBER_FIELD("output", output, TEXT, .uses = RF_FIELD_GIVEN | RF_FIELD_LISTED),             \
    RF_MEMBER_FIELD("source", source, ENUM, .uses = RF_FIELD_LISTED,                               \
                    .max = RF_MEMBER_SOURCES_COUNT - 1, .names = rf_member_source_names),          \
    RF_MEMBER_FIELD("ttl", ttl_s, U32, .uses = RF_FIELD_GIVEN | RF_FIELD_LISTED, .min = 1,         \
                    .max = RF_LEASE_TTL_S_MAX),                                                    \
    RF_MEMBER_FIELD("instance", instance, U64, .uses = RF_FIELD_GIVEN | RF_FIELD_LISTED, .min = 1, \
                    .max = RF_LEASE_INSTANCE_MAX),                                                 \
    RF_MEMBER_FIELD("load", load, U64, .uses = RF_FIELD_GIVEN | RF_FIELD_LISTED,                   \
                    .max = RF_LOAD_MAX),                                                           \
    RF_MEMBER_FIELD("disabled_points", disabled_points, TEXT,                                      \
                    .uses = RF_FIELD_GIVEN | RF_FIELD_LISTED, .max = RF_DISABLED_SIZE_MAX)
/* clang-format on */

constexpr int RF_FIELDS_MAX = 48; /* rows of rf_member_fields or rf_lease_fields */

extern const struct rf_field rf_member_fields[];
extern const char *const rf_member_state_names[RF_MEMBER_STATES_COUNT];
extern const char *const rf_member_reason_names[RF_MEMBER_REASONS_COUNT];
extern const char *const rf_failure_names[RF_FAILURES_COUNT];

/* Whether lists show this RF_FIELD_LISTED field. They leave out a string or number that is not
 * set, and the failure of a healthy member. */
bool rf_member_shows(const struct rf_member *member, const struct rf_field *field);

/* "alive", "leaving", "left", "failed" or "draining". */
const char *rf_member_state_name(unsigned state);

/* "registered", "replaced", "recovered", "draining", "stopped", "crashed", "expired",
 * "check_failed" or "drained". */
const char *rf_member_reason_name(unsigned reason);

/* "error", "timeout" or "never_passed". */
const char *rf_failure_name(unsigned failure);

/* The inverse of rf_failure_name. Returns false for another text. */
bool rf_failure_parse(struct rf_slice name, enum rf_failure *ret_failure);

/* Whether regfast interprets the gossip tag with this name. The other tags are metadata. */
bool rf_member_tag_is_reserved(struct rf_slice name);

/* "healthy" or "unhealthy". */
static inline const char *rf_member_health_name(bool is_unhealthy)
{
    return is_unhealthy ? "unhealthy" : "healthy";
}

/* Whether a member in this state has neither left nor failed. */
static inline bool rf_member_state_is_running(enum rf_member_state state)
{
    return state != RF_MEMBER_LEFT && state != RF_MEMBER_FAILED;
}

/* Whether a member in this state is in the ring as long as it is healthy. */
static inline bool rf_member_state_is_active(enum rf_member_state state)
{
    return state == RF_MEMBER_ALIVE || state == RF_MEMBER_LEAVING;
}

/* Whether a member is unhealthy only because its first check has no verdict yet. That is a normal
 * part of registering, and no failure. */
static inline bool rf_member_awaits_check(const struct rf_member *member)
{
    return member->is_unhealthy && member->failure == RF_FAILURE_NEVER_PASSED &&
           member->reason != RF_REASON_CHECK_FAILED;
}

/* Whether the member can own keys. */
static inline bool rf_member_is_in_ring(const struct rf_member *member)
{
    return rf_member_state_is_active(member->state) && (!member->is_unhealthy || member->in_panic);
}

/* Whether the member has "exceptions", which make its ring differ from the plain placement. */
static inline bool rf_member_has_exceptions(const struct rf_member *member)
{
    return member->disabled_points != nullptr || member->pins != nullptr;
}

/*
 * The weight that a member has announced it will take, 0..RF_REPLICAS_MAX, or RF_NO_NEXT_WEIGHT
 * (meta.h). An announcement does not count once the member has ended, or while an operator drains
 * it.
 */
int32_t rf_member_next_weight(const struct rf_member *member);

/* The weight that results from a next weight. A weight mark replaces any but 0. */
static inline int32_t rf_next_weight_with_mark(int32_t next_weight, uint32_t marked_weight)
{
    return next_weight > 0 && marked_weight != 0 ? (int32_t)marked_weight : next_weight;
}

/* Parses a tag or label, which must have decimal digits only. Larger numbers become UINT32_MAX. */
bool rf_member_parse_number(const char *text, uint32_t *ret_number);

/* Compares all fields, including the contents of strings. */
bool rf_member_is_equal(const struct rf_member *a, const struct rf_member *b);

/* Whether `after` has another load, and is otherwise equal. Either may be NULL. */
bool rf_member_is_report(const struct rf_member *before, const struct rf_member *after);

/* Validates a set of disabled points, or NULL. Errors: -EINVAL. */
[[nodiscard]] int rf_member_check_disabled(const char *disabled_points, struct rf_error *err);

/*
 * Validates a member.
 * Errors: -EINVAL names the first invalid field.
 */
[[nodiscard]] int rf_member_check(const struct rf_member *member, struct rf_error *err);
