/* SPDX-License-Identifier: MIT
 *
 * registration_request.h - reads a PUT or DELETE of a member.
 */
#ifndef RF_NET_API_V1_REGISTRATION_REQUEST_H
#define RF_NET_API_V1_REGISTRATION_REQUEST_H

#include "core/value/guest.h"
#include "net/rpc/request.h"

/* Fills a zeroed order. False: the call has failed. */
bool rf_order_read(const struct rf_query *query, struct rf_guest_order *order);

#endif
