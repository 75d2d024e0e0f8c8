/* SPDX-License-Identifier: MIT
 *
 * monitor.h - the routes for Prometheus and for health probes.
 */
#ifndef RF_NET_API_MONITOR_H
#define RF_NET_API_MONITOR_H

#include "net/rpc/router.h"

rf_handler rf_monitor_live, rf_monitor_ready;
rf_handler rf_monitor_metrics; /* Prometheus text format 0.0.4 */
rf_handler rf_monitor_targets; /* Prometheus HTTP service discovery */

#endif
