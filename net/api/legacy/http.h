/* SPDX-License-Identifier: MIT
 *
 * http.h - the Go registry's two questions in JSON.
 */
#ifndef RF_NET_API_LEGACY_HTTP_H
#define RF_NET_API_LEGACY_HTTP_H

#include "net/rpc/request.h"

/* GET /match and /members, as that registry answers them. */
void rf_legacy_match(const struct rf_query *query);
void rf_legacy_members(const struct rf_query *query);

/* POST /R/Match and /R/Members, as clients of the Connect protocol send them. */
void rf_connect_match(const struct rf_query *query);
void rf_connect_members(const struct rf_query *query);

#endif
