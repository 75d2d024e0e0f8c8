/* SPDX-License-Identifier: MIT
 *
 * ui.h - the page at /, and the routes that feed it. net/api/HTTP.md says what they answer.
 */
#ifndef RF_NET_API_UI_UI_H
#define RF_NET_API_UI_UI_H

#include "net/rpc/request.h"

void rf_ui_html(const struct rf_query *query);
void rf_ui_status(const struct rf_query *query);
void rf_ui_ring(const struct rf_query *query);
void rf_ui_changes(const struct rf_query *query);
void rf_ui_registries(const struct rf_query *query);

#endif
