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

enum rf_member_state {
    RF_MEMBER_ALIVE,   /* in the ring */
    RF_MEMBER_LEAVING, /* has announced that it leaves, and still answers: in the ring */
    RF_MEMBER_LEFT,    /* left gracefully: remembered, not in the ring */
    RF_MEMBER_FAILED,  /* declared dead by gossip: remembered, not in the ring */
    /* The values are those of the binary protocol, in which 4 and 5 are unused. */
    /* What its tags say of a member that is alive or leaving: it has no weight any more. */
    RF_MEMBER_DRAINING = 6, /* answers what it has been given, and is given nothing new */
    /* Alive or leaving, with a weight, and its check fails: see rf_member_table_settle_sick. */
    RF_MEMBER_SICK,     /* not in the ring */
    RF_MEMBER_ALL_SICK, /* in the ring, because its group has no healthy member for the keys */
};

enum { RF_MEMBER_STATES_COUNT = RF_MEMBER_ALL_SICK + 1 };

/* Strings are NUL-terminated, 1..RF_NAME_SIZE_MAX bytes, free of control characters. */
struct rf_member {
    const char *id;
    const char *group;
    const char *addr;  /* what clients are given, verbatim: usually HOST:PORT */
    uint32_t replicas; /* the weight in v1 and crc32, 1..RF_REPLICAS_MAX; out of the ring also 0 */
    enum rf_member_state state;
    /* The tags for the placements of other programs. 0 and NULL: absent. */
    uint32_t weight;       /* counts there in place of `replicas`: up to RF_REPLICAS_MAX */
    const char *hash_key;  /* is hashed there in place of `addr` */
    const char *placement; /* the one that the member wants for its group */
};

/* "alive", "leaving", "left", "failed", "draining", "sick", "all-sick". */
const char *rf_member_state_name(enum rf_member_state state);

/* Whether keys may be given to a member in this state. */
static inline bool rf_member_is_in_ring(enum rf_member_state state)
{
    return state == RF_MEMBER_ALIVE || state == RF_MEMBER_LEAVING || state == RF_MEMBER_ALL_SICK;
}

/* Whether this state says that the member's check fails. */
static inline bool rf_member_is_sick(enum rf_member_state state)
{
    return state == RF_MEMBER_SICK || state == RF_MEMBER_ALL_SICK;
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
