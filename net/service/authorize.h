/* SPDX-License-Identifier: MIT
 *
 * authorize.h - decides who may change the cluster. Reads need no authorization.
 */
#ifndef RF_NET_SERVICE_AUTHORIZE_H
#define RF_NET_SERVICE_AUTHORIZE_H

#include "core/base/slice.h"
#include "net/service/context.h"

/* Writing a lease needs -allow-leases. Errors: -EACCES. */
RF_NODISCARD int rf_authorize_lease(const struct rf_service_context *context, struct rf_error *err);

/*
 * Over HTTP, it must also not come from a web page. A browser sends Origin with
 * every PUT and DELETE. After DNS rebinding, a page reaches this port under its own site's name, so
 * `host`, the value of the Host header, must name this registry.
 *
 * Errors: -EACCES.
 */
RF_NODISCARD int rf_authorize_http_lease(const struct rf_service_context *context, bool has_origin,
                                         struct rf_slice host, struct rf_error *err);

/* Administration needs a connection to the admin socket. Errors: -EACCES. */
RF_NODISCARD int rf_authorize_admin(const struct rf_service_context *context, struct rf_error *err);

#endif
