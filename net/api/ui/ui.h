/* SPDX-License-Identifier: MIT
 *
 * ui.h - the page at /, and the routes that feed it. net/api/HTTP.md says what they answer.
 */
#ifndef RF_NET_API_UI_UI_H
#define RF_NET_API_UI_UI_H

#include "net/rpc/request.h"

void rf_page_html(const struct rf_query *query);
void rf_page_status(const struct rf_query *query);
void rf_page_ring(const struct rf_query *query);
void rf_page_changes(const struct rf_query *query);
void rf_page_registries(const struct rf_query *query);

#endif
