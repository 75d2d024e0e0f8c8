/* SPDX-License-Identifier: MIT
 *
 * input.h - passes received bytes to the protocol.
 */
#ifndef RF_NET_SERVER_INPUT_H
#define RF_NET_SERVER_INPUT_H

#include "net/server/state.h"

/* Answers new bytes, keeps them until they can be answered, or drops them if it is too late. */
void rf_connection_take_input(struct rf_worker *worker, struct rf_connection *connection,
                              const uint8_t *data, size_t size);

/* Lets the protocol go on without new bytes: there is room again, or its deadline has come. */
void rf_connection_resume(struct rf_worker *worker, struct rf_connection *connection);

#endif
