/* SPDX-License-Identifier: MIT
 *
 * member.h - a member of a group: one service instance.
 */
#ifndef RF_CORE_VALUE_MEMBER_H
#define RF_CORE_VALUE_MEMBER_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"

#define RF_REGISTRY_GROUP "registry-group" /* the group of the registries */
/* A registry advertises its -placement in this tag. The Go registry does not. */
#define RF_PLACEMENT_TAG "default-placement"
/* A registry that speaks the peer protocol advertises its version in this tag. */
#define RF_PEER_TAG "peer-version"
#define RF_REPLICAS_DEFAULT_TEXT "1000" /* RF_REPLICAS_DEFAULT as a tag */
#define RF_REPLICAS_GO_TEXT "10000"     /* RF_REPLICAS_GO as a tag */
/* An unhealthy member has the tag check=failed, and one whose program has crashed under
 * `regfast run` has check=exited. Other values are ignored. */
#define RF_CHECK_TAG "check"
#define RF_CHECK_FAILED "failed"
#define RF_CHECK_EXITED "exited"
#define RF_CHECK_FAILURE_TAG "check-failure" /* rf_failure_name; absent: "error" */
#define RF_CHECK_OUTPUT_TAG "check-output"   /* the start of the failed check's output */

enum {
    RF_NAME_SIZE_MAX = 255,     /* bytes of an id, group or address: one length byte on the wire */
    RF_REPLICAS_MAX = 65535,    /* points per member; keeps a ring's total within 32 bits */
    RF_REPLICAS_DEFAULT = 1000, /* if the tag is absent */
    RF_REPLICAS_GO = 10000,     /* what the Go registry and its services advertise */
    RF_OUTPUT_SIZE_MAX = 255,   /* bytes of a check's output */
};

/* The values are those of the binary protocol. */
enum rf_member_state {
    RF_MEMBER_ALIVE,
    RF_MEMBER_LEAVING,  /* has announced that it will leave, and still serves its keys */
    RF_MEMBER_LEFT,     /* has left gracefully; still listed for a while */
    RF_MEMBER_FAILED,   /* has crashed, or its lease has expired; still listed for a while */
    RF_MEMBER_DRAINING, /* alive or leaving with weight 0: finishes its work */
};

enum { RF_MEMBER_STATES_COUNT = RF_MEMBER_DRAINING + 1 };

/* How a member has registered. The values are those of the binary protocol. The last two are
 * external sources: a group of theirs has no other members, and the later one takes precedence. */
enum rf_member_source {
    RF_MEMBER_GOSSIP,
    RF_MEMBER_LEASE,
    RF_MEMBER_ETCD, /* by a lease that lives there, or by a key of its own */
    RF_MEMBER_KUBERNETES,
};

enum {
    RF_MEMBER_SOURCES_COUNT = RF_MEMBER_KUBERNETES + 1,
    RF_EXTERNAL_SOURCES_COUNT = RF_MEMBER_SOURCES_COUNT - RF_MEMBER_ETCD,
};

/* JSON numbers are exact up to this value. */
#define RF_FENCING_TOKEN_MAX ((UINT64_C(1) << 53) - 1)

/* Why a member has its state and health. The values are those of the binary protocol. */
enum rf_member_reason {
    RF_REASON_REGISTERED,
    RF_REASON_REPLACED,  /* it took over from another instance */
    RF_REASON_RECOVERED, /* its check passes again */
    RF_REASON_DRAINING,
    RF_REASON_STOPPED, /* a planned stop */
    RF_REASON_CRASHED,
    RF_REASON_EXPIRED, /* its lease was not renewed */
    RF_REASON_CHECK_FAILED,
    RF_REASON_DRAINED, /* by an operator: see drain.h */
};

enum { RF_MEMBER_REASONS_COUNT = RF_REASON_DRAINED + 1 };

/* How the check of an unhealthy member fails, which decides whether panic mode applies to it. The
 * values are those of the binary and the peer protocol. */
enum rf_failure {
    RF_FAILURE_ERROR,        /* a refusal, a bad answer, or not stated */
    RF_FAILURE_TIMEOUT,      /* its latest checks have only timed out */
    RF_FAILURE_NEVER_PASSED, /* it has not passed a check yet, and has perhaps not had one */
};

enum { RF_FAILURES_COUNT = RF_FAILURE_NEVER_PASSED + 1 };

/*
 * A member is named by its group and id. Strings are NUL-terminated and, except for `meta`, have
 * 1..RF_NAME_SIZE_MAX bytes and no control characters.
 */
struct rf_member {
    const char *id;
    const char *group;
    const char *addr;  /* returned to clients verbatim; usually HOST:PORT */
    uint32_t replicas; /* the weight in v1 and crc32, 1..RF_REPLICAS_MAX; may be 0 unless active */
    enum rf_member_state state;
    bool is_unhealthy; /* its health check fails, as last reported */
    bool in_panic;     /* unhealthy and active, but kept in the ring by its group's panic mode */
    enum rf_failure failure; /* if unhealthy. Only registries know it; replicas have 0. */

    /* Tags for the placements of other programs. 0 or NULL if absent. */
    uint32_t weight;       /* replaces `replicas`; up to RF_REPLICAS_MAX */
    const char *hash_key;  /* hashed instead of `addr` */
    const char *placement; /* the member's vote for its group's placement */

    /* Rings and digests do not depend on the fields below, except that `source` ranks the vote. */
    const char *meta;   /* see meta.h; NULL if none */
    const char *output; /* of the failed check, or why it was drained: printable UTF-8; optional */
    uint64_t since_ms;  /* Unix time at which it got its present state and health */
    uint64_t instance;  /* of its lease, otherwise 0 */
    uint32_t ttl_s;     /* of its lease, otherwise 0 */
    enum rf_member_source source;
    enum rf_member_reason reason;
};

/* "alive", "leaving", "left", "failed" or "draining". */
const char *rf_member_state_name(enum rf_member_state state);

/* "gossip", "lease", "etcd" or "kubernetes". */
const char *rf_member_source_name(enum rf_member_source source);

static inline bool rf_source_is_external(enum rf_member_source source)
{
    return source >= RF_MEMBER_ETCD;
}

/* The index of an external source in an array of RF_EXTERNAL_SOURCES_COUNT, and the inverse. */
static inline int rf_external_index(enum rf_member_source source)
{
    return (int)source - RF_MEMBER_ETCD;
}

static inline enum rf_member_source rf_external_source(int index)
{
    return (enum rf_member_source)(RF_MEMBER_ETCD + index);
}

/* "registered", "replaced", "recovered", "draining", "stopped", "crashed", "expired",
 * "check_failed" or "drained". */
const char *rf_member_reason_name(enum rf_member_reason reason);

/* "error", "timeout" or "never_passed". */
const char *rf_failure_name(enum rf_failure failure);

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

/*
 * The weight that a member has announced it will take, 0..RF_REPLICAS_MAX, or RF_NO_NEXT_WEIGHT
 * (meta.h). An announcement does not count once the member has ended, or while an operator drains
 * it.
 */
int32_t rf_member_next_weight(const struct rf_member *member);

/*
 * Creates a member from gossip tags. `group`, `addr` and `replicas` are tag values, or NULL if
 * absent. `replicas` defaults to RF_REPLICAS_DEFAULT and is capped at RF_REPLICAS_MAX, which sets
 * *ret_capped (may be NULL). An alive or leaving member with `replicas` 0 becomes
 * RF_MEMBER_DRAINING.
 *
 * Ownership: *ret_member borrows the strings.
 * Errors: -ENOENT no group, which is normal for a node that offers no service; -EINVAL the id,
 * group or addr is missing, empty, too long or has control characters, or `replicas` is not a
 * decimal number.
 */
RF_NODISCARD int rf_member_from_tags(const char *id, const char *group, const char *addr,
                                     const char *replicas, enum rf_member_state state,
                                     struct rf_member *ret_member, bool *ret_capped,
                                     struct rf_error *err);

/*
 * Parses the `weight` tag, capped at RF_REPLICAS_MAX. Returns false if it is not a decimal number.
 */
bool rf_member_parse_weight(const char *text, uint32_t *ret_weight);

/* Compares all fields, including the contents of strings. */
bool rf_member_is_equal(const struct rf_member *a, const struct rf_member *b);

/*
 * Validates a member.
 * Errors: -EINVAL names the first invalid field.
 */
RF_NODISCARD int rf_member_check(const struct rf_member *member, struct rf_error *err);

#endif
