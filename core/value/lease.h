/* SPDX-License-Identifier: MIT
 *
 * lease.h - a lease, a request that changes a lease or a mark (mark.h), and the result.
 *
 * The APIs create requests, and the lease table executes them. docs/internals/leases.md has the
 * rules.
 *
 * An "instance" is one process of a member, identified by a number. A client can "hold" the
 * connection of its PUT: it keeps the connection open, so that the registry notices a crash when it
 * closes. A "token" is an access token.
 */
#pragma once

#include "core/value/check_target.h"
#include "core/value/mark.h"
#include "core/value/member.h"

constexpr int RF_LEASE_TTL_S_DEFAULT = 30;
/* the TTL ends a longer one anyway */
constexpr int RF_LEASE_CLOSE_GRACE_S_MAX = RF_LEASE_TTL_S_MAX;
/* All members share the connections with which a registry checks. */
constexpr int RF_LEASE_CHECK_INTERVAL_MS_MIN = 500;
constexpr int RF_LEASE_CHECK_TIMEOUT_MS_MAX = 10 * 1000;

/* The `output` of a member that has no check result yet, and of one whose lease was revoked. */
#define RF_LEASE_UNCHECKED_TEXT "waiting for the first check"
#define RF_LEASE_REVOKED_TEXT "its token was revoked"

enum rf_lease_op {
    RF_LEASE_PUT,    /* register, update or renew */
    RF_LEASE_DELETE, /* deregister */
    /* The client has closed a held connection. This repeats its last PUT, and ends the instance if
     * `addr` refuses a connection. */
    RF_LEASE_CLOSED,
    RF_LEASE_MARK, /* an operator sets or lifts a mark, for members of any source */
};

/* A lease, as a client asks for it and a registry stores it. The strings are borrowed. */
struct rf_lease {
    /* Only what a registrant states. In a request `instance` may be 0, and the registry then
     * chooses it. The health is the result of the client's own check. A stored lease also has
     * `reason` and `since_ms`. */
    struct rf_member member;

    /* The health check that the registries run (core/value/check_target.h), or NULL. */
    const char *check;

    struct rf_check_settings check_settings;

    /* How long the lease lasts after its held connection has closed and `addr` has refused a
     * connection. The TTL still applies. */
    uint32_t close_grace_s;

    /* The registry that gets the write sets these, never the client. `is_numbered` and
     * `awaits_check` are set only when the lease is stored. */
    uint32_t points;   /* the ring points that count against the quota of `token` */
    const char *token; /* the name of the writer's token; NULL without tokens */
    bool allows_local; /* registries may check and probe `addr` even if rf_address_is_local */
    bool is_numbered;  /* the client chose `instance` */
    bool awaits_check; /* `check` has not passed yet for this instance at this address */
};

/* The fields of the member, and then those of the lease. */
extern const struct rf_field rf_lease_fields[];

struct rf_lease_request {
    enum rf_lease_op op;
    union {
        /* For RF_LEASE_PUT, RF_LEASE_DELETE and RF_LEASE_CLOSED. RF_LEASE_DELETE uses only `token`
         * and the member's `group`, `id`, `instance` and `addr`. Without `instance`, it deletes
         * only the leases without `is_numbered`: those at `addr`, or all if that is NULL. */
        struct rf_lease lease;
        /* For RF_LEASE_MARK: the mark to set, or with `is_lifted` to lift. `since_ms` is ignored.
         */
        struct rf_mark mark;
    };
    /* Orders the PUTs of an instance, and requires `instance`. The client starts at 1, and
     * increments it for each attempt, including renewals and retries. Any number but 1 also says
     * that the instance may have registered before. RF_LEASE_CLOSED, and a PUT that only releases a
     * held connection, repeat that connection's last number.
     *
     * 0 means that it is not given: the registries' clocks order the writes, and the host timeout
     * (hosts.h) is off. After any other number, 0 is outdated. The field is no part of the lease,
     * because writes with different numbers share one stored lease. */
    uint64_t sequence;
    bool has_crashed; /* for RF_LEASE_DELETE: list the member as failed instead of left */

    /* For RF_LEASE_MARK: set the mark even for an unknown member, without a majority, or if it
     * drains the last member of the ring. The registry also sets the flag when it passes to etcd a
     * change that its own store has accepted. A lift needs no majority, even without the flag. */
    bool is_forced;

    /* For RF_LEASE_PUT: RF_LEASE_CLOSED follows if the client disconnects. It requires `instance`
     * and `sequence`. A PUT without the flag releases the connection's hold for the member. The
     * flag stays set in RF_LEASE_CLOSED, and is cleared in a write whose connection now holds it.
     */
    bool is_held;

    /* With `is_held`: the connection counts as held even if no majority has confirmed the PUT. */
    bool holds_unconfirmed;
};

static inline const char *rf_lease_request_group(const struct rf_lease_request *request)
{
    return request->op == RF_LEASE_MARK ? request->mark.group : request->lease.member.group;
}

/* For a deep copy of a request, like rf_fields_size and rf_fields_put. */
size_t rf_lease_request_texts_size(const struct rf_lease_request *request);
void rf_lease_request_put(struct rf_lease_request *request, char **at);

/*
 * A request ends with 0 or one of these errors:
 *   -EEXIST    another instance or a gossiping successor is listed, and this lease is stored as
 *              its standby; or nothing is stored, because `sequence` is outdated, the name or the
 *              group belongs to another source, or a Go registry is alive
 *   -EIDRM     the instance was deleted
 *   RF_EAUTH, -EACCES  a reload has revoked the token or its grant
 *   RF_ELIMIT  a limit or quota, which the text names; nothing is stored
 *   RF_EUNAVAILABLE  etcd has not taken the write, or has not said so
 *   -ENOMEM, -ESHUTDOWN
 * A request about a mark can also end with:
 *   RF_ENOTFOUND  the member, the group or the pin is unknown
 *   -EISCONN   a drain would empty the ring, the placement has no pins, or some registry could not
 *              see the mark
 *   -EAGAIN    this registry has no majority
 *   -EIO       the change is in effect, but could not be saved
 */
struct rf_lease_result {
    uint64_t instance; /* the instance number of the stored lease; 0: none was stored */
    uint32_t ttl_s;    /* the TTL of the stored lease */
    /* For a request that ends with 0: false if the write is stored, but no majority of the
     * registries has confirmed it. The client must then send it to the next registry too. This
     * takes precedence over -EEXIST. */
    bool is_confirmed;
    bool is_over_quota; /* with RF_ELIMIT: the limit is the quota of the writer's token */
    bool is_changed;    /* the write was more than a renewal */
};
