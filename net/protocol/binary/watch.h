/* SPDX-License-Identifier: MIT
 *
 * watch.h - the watches of a client of the binary protocol, and the pages that it is told. When it
 * is due, net/service/watches.h decides.
 */
#ifndef RF_NET_PROTOCOL_BINARY_WATCH_H
#define RF_NET_PROTOCOL_BINARY_WATCH_H

#include "core/wire/wire.h"
#include "net/protocol/protocol.h"

/* Begins what a WATCH asks for. Errors: those of rf_watch_start. */
RF_NODISCARD int rf_binary_watch_start(struct rf_peer *peer,
                                       const struct rf_service_context *context,
                                       const struct rf_wire_watch_request *request,
                                       uint32_t request_id, struct rf_error *err);

/* rf_protocol.tell: an update of one page that many need is encoded once, and copied.
 * RF_WIRE_PAGE_SIZE_MAX is always enough room. */
enum rf_protocol_status rf_binary_tell(struct rf_peer *peer,
                                       const struct rf_service_context *context, uint8_t *out,
                                       size_t out_size, struct rf_protocol_result *ret_result);

/* rf_protocol.finish: the first update is the answer to a WATCH, and one that has begun is told to
 * its end. A server that stops does not wait for either. */
bool rf_binary_finish(struct rf_peer *peer, bool is_stopping);

#endif
