/* SPDX-License-Identifier: MIT
 *
 * attempt.h - a connection to one registry, with one lease request at a time. Nothing blocks.
 */
#pragma once

#include "client/c/connection/link.h"
#include "client/c/member/lifecycle/lifecycle.h"

/* The caller sets the first three fields, which are borrowed, and zeroes the rest. */
struct rf_lease_attempt {
    struct rf_registry *registry;     /* the registry to connect to */
    struct rf_registries *registries; /* gets the ones that it lists; NULL: no discovery */
    struct rf_credentials *credentials;

    /* The connection. */
    bool is_open;        /* it is connecting or connected */
    bool is_due;         /* a request is to be sent, once none is pending */
    bool is_pending;     /* a request awaits its reply */
    bool has_reply;      /* a lease request has had a result on this connection */
    bool is_unconfirmed; /* the last such result: the lease is stored, but not by a majority */

    /* The last request that was sent. */
    bool may_hold;             /* it had `is_held`, so the registry may take a close for a crash */
    uint64_t sequence;         /* its sequence number */
    uint64_t sent_ns;          /* when it was sent */
    uint64_t deadline_ns;      /* when its reply, or else connecting, times out; UINT64_MAX: idle */
    struct rf_weights weights; /* the weights that it had */
    bool awaits_fallback; /* a quota has refused `weights`, so the next change is sent here too */

    struct rf_link link; /* the socket, with TLS; valid while `is_open` */

    /* The rest is private. */
    struct rf_session session;         /* the protocol's state; valid while `is_open` */
    bool is_up;                        /* the link is connected, and the session has begun */
    char token[RF_TOKEN_SIZE_MAX + 1]; /* the token that this connection uses, or empty */
};

/* Starts connecting. `timeout_ns` also limits how long the kernel retransmits a request.
 * Errors: -EMFILE, -ENOMEM and others; the attempt stays closed. */
[[nodiscard]] int rf_lease_attempt_open(struct rf_lease_attempt *attempt, uint64_t timeout_ns,
                                        uint64_t now_ns, struct rf_error *err);

/* Closes the connection if it is open. With `has_failed`, the next connection starts with the next
 * address of the registry's host name. */
void rf_lease_attempt_close(struct rf_lease_attempt *attempt, bool has_failed);

/* Connects, sends and reads. Returns 1 if it is connected and has nothing left to send, otherwise
 * 0. Errors: all are final. */
[[nodiscard]] int rf_lease_attempt_step(struct rf_lease_attempt *attempt, uint64_t now_ns,
                                        struct rf_error *err);

/* When the next step is due without an event. */
uint64_t rf_lease_attempt_next_ns(const struct rf_lease_attempt *attempt);

/* Sends a request, after a step has returned 1. */
[[nodiscard]] int rf_lease_attempt_send(struct rf_lease_attempt *attempt,
                                        const struct rf_lease_request *request,
                                        struct rf_error *err);

/* Tells the registry that the close which follows is not a crash. It does not wait for a reply. */
void rf_lease_attempt_release(struct rf_lease_attempt *attempt,
                              const struct rf_lease_request *request);

/*
 * Reads the token file. A new token is tried on this connection; if the registry knows it,
 * `is_due` becomes true. Revoking the old token then does not end the held lease.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_lease_attempt_follow_token(struct rf_lease_attempt *attempt,
                                                struct rf_error *err);

/* Returns 1 and the next reply, whose message is in `err`; or 0 if there is none yet. Call it
 * after each step, until it returns 0.
 * Errors: an error reply, or a protocol violation. */
[[nodiscard]] int rf_lease_attempt_receive(struct rf_lease_attempt *attempt,
                                           enum rf_wire_lease_result *ret_result,
                                           struct rf_error *err);
