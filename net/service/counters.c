/* SPDX-License-Identifier: MIT */
#include "net/service/counters.h"

RF_COUNTERS_INFO(rf_server_counters_info, RF_SERVER_COUNTERS);
