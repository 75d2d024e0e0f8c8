/* SPDX-License-Identifier: MIT
 *
 * body.h - replies that grow with a group or with the catalog, and are shared (encoder.h).
 */
#pragma once

#include "net/rpc/call.h"

/* The view of a group, or of all groups if it is NULL, in the state that marks the reply. */
static inline struct rf_body_view rf_rpc_view(const struct rf_rpc *call,
                                              const struct rf_service_context *context,
                                              const struct rf_group *group)
{
    return (struct rf_body_view){.catalog = context->catalog,
                                 .group = group,
                                 .instance = context->info->instance,
                                 .state = call->reply.state,
                                 .needs_shares = call->needs_shares};
}

/*
 * Makes a body the end of the reply, after whatever the handler writes in this run. The handler
 * then begins the reply. NULL: the call has failed, or is suspended until the body is encoded.
 *
 * After such a wait the body can be older than `view`, but not older than the view of the run that
 * began to wait. The ETag, if there is one, is the body's.
 */
const struct rf_body *rf_rpc_attach_body(struct rf_rpc *call,
                                         const struct rf_service_context *context,
                                         const struct rf_body_format *format,
                                         const struct rf_body_view *view);

/* Replies with such a body of the media type `type`, or with 304 and no encoding. */
void rf_rpc_reply_body(struct rf_rpc *call, const struct rf_service_context *context,
                       const char *type, const struct rf_body_format *format,
                       const struct rf_body_view *view);
