/* SPDX-License-Identifier: MIT
 *
 * monitor.h - the routes for Prometheus and for health checks.
 */
#ifndef RF_NET_API_MONITOR_H
#define RF_NET_API_MONITOR_H

#include "net/rpc/request.h"

/* Groups that have metrics of their own: 7000 series, half a megabyte. */
enum { RF_METRICS_GROUPS_MAX = 1000 };

void rf_monitor_live(const struct rf_query *query);
void rf_monitor_ready(const struct rf_query *query);
void rf_monitor_metrics(const struct rf_query *query); /* text format 0.0.4 */
void rf_monitor_targets(const struct rf_query *query); /* http_sd */

#endif
