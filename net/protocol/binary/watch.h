/* SPDX-License-Identifier: MIT
 *
 * watch.h - WATCH in the binary protocol. net/service/watches.h decides when a watch is due.
 */
#pragma once

#include "core/wire/wire.h"
#include "net/protocol/protocol.h"

/* Starts a watch. Errors: those of rf_watch_start. */
[[nodiscard]] int rf_binary_watch_start(struct rf_peer *peer,
                                        const struct rf_service_context *context,
                                        const struct rf_wire_watch_request *request,
                                        const struct rf_wire_header *header, struct rf_error *err);

/* Implements rf_protocol.notify. A single-page update that several watchers need is encoded once.
 * RF_WIRE_PAGE_SIZE_MAX bytes of output are always enough. */
enum rf_protocol_status rf_binary_notify(struct rf_peer *peer,
                                         const struct rf_service_context *context, uint8_t *out,
                                         size_t out_size, struct rf_protocol_result *ret_result);

/* Whether the connection's token still allows all its watches. */
bool rf_binary_watches_are_authorized(const struct rf_peer *peer,
                                      const struct rf_service_context *context);

/* Implements rf_protocol.finish. Unless the server is stopping, the connection stays open for the
 * first update of each watch, and for any update in progress. */
bool rf_binary_finish(struct rf_peer *peer, bool is_stopping);
