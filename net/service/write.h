/* SPDX-License-Identifier: MIT
 *
 * write.h - the write side of the service layer: registration and administration.
 *
 * A write is created, submitted, and then polled until it has an outcome.
 */
#ifndef RF_NET_SERVICE_WRITE_H
#define RF_NET_SERVICE_WRITE_H

#include "net/service/code.h"
#include "net/service/context.h"
#include "net/service/write_queue.h"

struct rf_write_outcome {
    uint64_t poll_ns; /* not 0: there is no outcome yet; poll again at this time */
    enum rf_code code;
    const char *message; /* of an error; valid until the write is submitted again or released */
};

/* The caller fills in *ret_pending, and ends it with rf_pending_write_release.
 * Errors: -ENOMEM memory or buffers are low, or too many writes are pending. */
RF_NODISCARD int rf_service_new_write(const struct rf_service_context *context,
                                      struct rf_write_queue *queue,
                                      struct rf_pending_write **ret_pending, struct rf_error *err);

/* Submits `pending->order`. A write that is done may be submitted again, as a renewal. */
void rf_service_submit_registration(const struct rf_service_context *context,
                                    struct rf_pending_write *pending);

/* Reports success only when this registry's catalog shows the change, so that a client reads its
 * own write. */
struct rf_write_outcome rf_service_poll_registration(const struct rf_service_context *context,
                                                     const struct rf_pending_write *pending);

/* Submits `pending->admin` on behalf of the context's principal. */
void rf_service_submit_admin(const struct rf_service_context *context,
                             struct rf_pending_write *pending);

/* On success the result is in `pending->response`. */
struct rf_write_outcome rf_service_poll_admin(const struct rf_service_context *context,
                                              const struct rf_pending_write *pending);

#endif
