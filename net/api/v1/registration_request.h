/* SPDX-License-Identifier: MIT
 *
 * registration_request.h - parses and validates the PUT or DELETE of a member.
 */
#ifndef RF_NET_API_V1_REGISTRATION_REQUEST_H
#define RF_NET_API_V1_REGISTRATION_REQUEST_H

#include "core/value/guest.h"
#include "net/rpc/request.h"

/* Fills in a zeroed `lease`. False: the call has failed. */
bool rf_registration_parse(const struct rf_request *request, struct rf_guest_order *lease);

#endif
