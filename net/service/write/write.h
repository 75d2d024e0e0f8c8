/* SPDX-License-Identifier: MIT
 *
 * write.h - the write side of the service layer: leases and administration.
 *
 * A handler starts a write, and then polls it with a "step" function: at once, when it is woken,
 * and at the time that the last step has named. A write is first "staged" in its worker. Then
 * rf_worker_submit_writes submits it, once the input that has arrived behind it is processed, and
 * if the client has neither closed nor cancelled.
 *
 * A connection can "hold" a lease that was written on it. If the client then closes the connection,
 * the lease table is told at once (RF_LEASE_CLOSED), instead of waiting for the TTL.
 */
#pragma once

#include "core/security/tokens.h"
#include "core/value/meta.h"
#include "net/service/code.h"
#include "net/service/context.h"
#include "net/service/write/write_queue.h"

/* A lease write fails after this time, which only an overloaded registry reaches. */
constexpr int RF_WRITE_TIMEOUT_MS = 10 * 1000;
constexpr int RF_HELD_LEASES_MAX = 256; /* a connection with so many cannot start to hold another */

/* The writes of one worker. */
struct rf_writes {
    struct rf_write_inbox *inbox; /* where submitted writes return */
    struct rf_list staged;        /* rf_pending_write.link of those that are not submitted yet */
};

/* Who waits for a write. `client_state` and `is_woken` must be valid until rf_service_end_write. */
struct rf_write_caller {
    /* The connection, whose protocol is run when the write is done. */
    struct rf_client_state *client_state;

    bool *is_woken;               /* set to true when the write is done; may be NULL */
    const struct rf_token *token; /* the request's token, or NULL; borrowed only for the start */
    uint32_t timeout_ms; /* the client's deadline, from the arrival of its request; 0: none */
};

/* The result of polling a write. Unless `is_ended`, only `wake_ns` is set. */
struct rf_write_step {
    bool is_ended;    /* `code` is the outcome, and no further step is allowed. */
    bool is_held;     /* the connection holds the lease, and stays open for at least `ttl_s` */
    uint64_t wake_ns; /* unless ended: the latest time for the next step */
    enum rf_code code;

    /* The text of an error. With RF_CODE_OK it is advice for the client, or NULL. It is valid until
     * rf_service_end_write. */
    const char *message;

    uint64_t instance; /* the member's instance in the stored or deleted lease; 0: none */
    uint32_t ttl_s;    /* the TTL of the stored lease; 0: none */
};

static inline bool rf_write_is_stored(const struct rf_write_step *step)
{
    return step->code == RF_CODE_OK || step->code == RF_CODE_UNCONFIRMED;
}

/* ---- for handlers ---- */

/* A request that is being parsed, with the storage for its strings. */
struct rf_lease_draft {
    struct rf_lease_request request;
    size_t texts_size; /* bytes used in `texts` */
    char texts[RF_FIELDS_MAX * (RF_NAME_SIZE_MAX + 1)];
    char meta[RF_META_TEXT_SIZE]; /* storage for the member's metadata */
};

/* Starts a request without fields, and returns its member. */
struct rf_member *rf_lease_draft_init(struct rf_lease_draft *draft, enum rf_lease_op op);

/* Copies `value` into the draft, and points *ret_text to it. Errors: -EINVAL it is too long or
 * contains a NUL. */
[[nodiscard]] int rf_lease_draft_copy(struct rf_lease_draft *draft, const char *name,
                                      struct rf_slice value, const char **ret_text,
                                      struct rf_error *err);

/* Sets a string or an enumeration of rf_lease_fields. Errors: -EINVAL. */
[[nodiscard]] int rf_lease_draft_set(struct rf_lease_draft *draft, const struct rf_field *field,
                                     struct rf_slice value, struct rf_error *err);

/* Answers an unchanged renewal of a lease that the connection holds, if the lease table has
 * delegated it (core/value/renewals.h). False: nothing has happened, so start a write. */
bool rf_service_renew_lease(const struct rf_service_context *context,
                            const struct rf_write_caller *caller,
                            const struct rf_lease_request *request, struct rf_write_step *ret_step);

/*
 * Authorizes, validates, copies and stages a PUT, DELETE or MARK.
 * Ownership: the caller ends *ret_pending with rf_service_end_write.
 * Errors:    those of rf_authorize; -EINVAL; -ENOMEM memory is exhausted, or too many writes
 *            are pending; RF_ELIMIT the connection holds too many leases.
 */
[[nodiscard]] int rf_service_start_lease(const struct rf_service_context *context,
                                         const struct rf_write_caller *caller,
                                         const struct rf_lease_request *request,
                                         struct rf_pending_write **ret_pending,
                                         struct rf_error *err);

/* Polls a lease write. When it ends, this also updates the leases that the connection holds. */
struct rf_write_step rf_service_step_lease(const struct rf_service_context *context,
                                           struct rf_pending_write *pending);

/* Whether a write that has started is still allowed. If not, end it. Errors: those of
 * rf_authorize. */
[[nodiscard]] int rf_service_reauthorize_lease(const struct rf_service_context *context,
                                               const struct rf_token *token,
                                               const struct rf_pending_write *pending,
                                               struct rf_error *err);

/* Whether `token` still allows all leases that the connection holds. */
bool rf_service_may_hold_leases(const struct rf_service_context *context,
                                const struct rf_token *token,
                                const struct rf_client_state *client_state);

/* Starts an admin request, on behalf of the context's principal. After a success the result
 * is in `pending->response`. */
[[nodiscard]] int rf_service_start_admin(const struct rf_service_context *context,
                                         const struct rf_write_caller *caller,
                                         const struct rf_admin_request *request,
                                         struct rf_pending_write **ret_pending,
                                         struct rf_error *err);
struct rf_write_step rf_service_step_admin(const struct rf_service_context *context,
                                           struct rf_pending_write *pending);

/* Releases a write in any phase; NULL is allowed. */
void rf_service_end_write(struct rf_writes *writes, struct rf_pending_write *pending);

/* ---- for the worker ---- */

/* Submits a staged write. */
void rf_writes_submit(struct rf_writes *writes, struct rf_pending_write *pending);

/* Ends a staged write whose client has gone, without executing it. */
void rf_writes_drop(struct rf_writes *writes, struct rf_pending_write *pending);

/* Releases the held leases of a connection that ends. If the client has closed it, RF_LEASE_CLOSED
 * is submitted for each, unless the registry `is_stopping` and has asked the client to go. */
void rf_writes_end_held(struct rf_client_state *client_state, bool is_stopping);

/* Call it before a connection is evicted, or closed for lack of memory. Its held leases then last
 * for another TTL, because a renewal may be lost with it. */
void rf_writes_extend_held(const struct rf_client_state *client_state);

/* The time at which every lease that was written on a connection has gone its TTL without another
 * PUT on that connection. 0: there are none. Cost: O(held leases). */
uint64_t rf_writes_leases_end_ns(const struct rf_client_state *client_state);

/* Takes the writes that have returned, and calls `wake` for the connection of each that is done. */
void rf_writes_collect(struct rf_writes *writes,
                       void (*wake)(void *context, struct rf_client_state *client_state),
                       void *context);
