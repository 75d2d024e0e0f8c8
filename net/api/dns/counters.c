/* SPDX-License-Identifier: MIT */
#include "net/api/dns/counters.h"

RF_COUNTERS_INFO(rf_dns_counters_info, RF_DNS_COUNTERS);
