/* SPDX-License-Identifier: MIT
 *
 * order.h - reads a PUT or DELETE of a member.
 */
#ifndef RF_NET_API_WRITE_ORDER_H
#define RF_NET_API_WRITE_ORDER_H

#include "core/value/guest.h"
#include "net/api/query.h"

/* Fills a zeroed order. False: the call has failed. */
bool rf_order_read(const struct rf_query *query, struct rf_guest_order *order);

#endif
