/* SPDX-License-Identifier: MIT
 *
 * member.h - a member of a group: one service instance.
 */
#ifndef RF_CORE_VALUE_MEMBER_H
#define RF_CORE_VALUE_MEMBER_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/error.h"

#define RF_REGISTRY_GROUP "registry-group" /* whose members are the registries */
/* Our registries announce their -placement in this tag. A Go registry does not have it. */
#define RF_PLACEMENT_TAG "default-placement"
#define RF_REPLICAS_DEFAULT_TEXT "1000" /* RF_REPLICAS_DEFAULT as a tag */
#define RF_REPLICAS_GO_TEXT "10000"     /* RF_REPLICAS_GO as a tag */
/* A member whose check fails has the tag check=failed. Other values mean nothing. */
#define RF_CHECK_TAG "check"
#define RF_CHECK_FAILED "failed"

enum {
    RF_NAME_SIZE_MAX = 255,     /* bytes of an id, group or address: one length byte on the wire */
    RF_REPLICAS_MAX = 65535,    /* points of a member: a ring of 65535 members counts in 32 bits */
    RF_REPLICAS_DEFAULT = 1000, /* the tag is absent */
    RF_REPLICAS_GO = 10000,     /* what the Go registry and all its services announce */
};

/* The values are those of the binary protocol. */
enum rf_member_state {
    RF_MEMBER_ALIVE,
    RF_MEMBER_LEAVING,  /* has announced that it will leave, and still serves its keys */
    RF_MEMBER_LEFT,     /* has left gracefully; still listed for a while */
    RF_MEMBER_FAILED,   /* declared dead by gossip; still listed for a while */
    RF_MEMBER_DRAINING, /* alive or leaving with weight 0: finishes its work */
};

enum { RF_MEMBER_STATES_COUNT = RF_MEMBER_DRAINING + 1 };

/* Strings are NUL-terminated, 1..RF_NAME_SIZE_MAX bytes, free of control characters. */
struct rf_member {
    const char *id;
    const char *group;
    const char *addr;  /* what clients are given, verbatim: usually HOST:PORT */
    uint32_t replicas; /* the weight in v1 and crc32, 1..RF_REPLICAS_MAX; out of the ring also 0 */
    enum rf_member_state state;
    bool is_unhealthy; /* its health check fails, as last reported */
    bool in_panic;     /* unhealthy and active, but kept in the ring by its group's panic mode */

    /* The tags for the placements of other programs. 0 and NULL: absent. */
    uint32_t weight;       /* counts there in place of `replicas`: up to RF_REPLICAS_MAX */
    const char *hash_key;  /* is hashed there in place of `addr` */
    const char *placement; /* the one that the member wants for its group */
};

/* "alive", "leaving", "left", "failed" or "draining". */
const char *rf_member_state_name(enum rf_member_state state);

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

/* Whether the member can own keys. */
static inline bool rf_member_is_in_ring(const struct rf_member *member)
{
    return rf_member_state_is_active(member->state) && (!member->is_unhealthy || member->in_panic);
}

/*
 * Makes a member of the tags that a node gossips. `group`, `addr`, `replicas` are tag values or
 * NULL where the tag is absent. An absent `replicas` is RF_REPLICAS_DEFAULT, one above
 * RF_REPLICAS_MAX is capped; *ret_capped (may be NULL) says so. Who is alive or leaving with a
 * `replicas` of 0 is RF_MEMBER_DRAINING.
 *
 * Ownership: *ret_member borrows the strings.
 * Errors:    -ENOENT no group: an ordinary gossip member that offers no service, no fault;
 *            -EINVAL an id, group or addr that is absent, empty, too long or has control
 *            characters; a replicas that is no decimal number.
 */
RF_NODISCARD int rf_member_from_tags(const char *id, const char *group, const char *addr,
                                     const char *replicas, enum rf_member_state state,
                                     struct rf_member *ret_member, bool *ret_capped,
                                     struct rf_error *err);

/* Reads the tag `weight`, and caps it at RF_REPLICAS_MAX. False: it is no decimal number. */
bool rf_member_parse_weight(const char *text, uint32_t *ret_weight);

/* Whether all fields are equal, texts by their content. */
bool rf_member_is_equal(const struct rf_member *a, const struct rf_member *b);

/* Whether `member` is as the struct says. Errors: -EINVAL names the first field that is not. */
RF_NODISCARD int rf_member_check(const struct rf_member *member, struct rf_error *err);

#endif
