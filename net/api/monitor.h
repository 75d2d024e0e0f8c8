/* SPDX-License-Identifier: MIT
 *
 * monitor.h - the routes for Prometheus and for health probes.
 */
#pragma once

#include "net/rpc/router.h"

rf_handler rf_monitor_live, rf_monitor_ready;
rf_handler rf_monitor_metrics; /* Prometheus text format 0.0.4 */
rf_handler rf_monitor_targets; /* Prometheus HTTP service discovery */
