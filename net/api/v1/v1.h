/* SPDX-License-Identifier: MIT
 *
 * v1.h - the lookups below /v1. net/api/HTTP.md and openapi.json say what they answer.
 */
#ifndef RF_NET_API_V1_V1_H
#define RF_NET_API_V1_V1_H

#include "net/rpc/request.h"

void rf_v1_match(const struct rf_query *query);
void rf_v1_match_many(const struct rf_query *query);
void rf_v1_owners(const struct rf_query *query);
void rf_v1_explain(const struct rf_query *query);
void rf_v1_groups(const struct rf_query *query);
void rf_v1_group(const struct rf_query *query);
void rf_v1_events(const struct rf_query *query); /* of a group, as server-sent events */
void rf_v1_openapi(const struct rf_query *query);

#endif
