/* SPDX-License-Identifier: MIT
 *
 * authorize.h - keeps web pages from writing.
 *
 * A browser sends the header Origin with each PUT and DELETE. After DNS rebinding, a page reaches
 * this port under its own site's name, which is then in the header Host.
 */
#ifndef RF_NET_SERVICE_AUTHORIZE_H
#define RF_NET_SERVICE_AUTHORIZE_H

#include "net/rpc/call.h"
#include "net/service/write_queue.h"

/* Whether the call may write. If not, it has failed. `desk` is NULL without -http-write. */
bool rf_guard_admit(struct rf_rpc *call, const struct rf_write_queue *desk);

#endif
