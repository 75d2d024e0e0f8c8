/* SPDX-License-Identifier: MIT */
#include "core/value/hosts.h"

#include <sys/param.h>

#include "core/value/meta.h"

uint32_t rf_host_timeout_s(const char *meta)
{
    if (rf_meta_value(meta, RF_HOST_TIMEOUT_KEY).size == 0) {
        const bool is_exclusive = rf_meta_handover_status(meta).size > 0;
        return is_exclusive ? RF_HOST_TIMEOUT_S_EXCLUSIVE : RF_HOST_TIMEOUT_S_MIN;
    }
    const int32_t seconds = rf_meta_number(meta, RF_HOST_TIMEOUT_KEY);
    return seconds > 0 ? (uint32_t)MAX(seconds, RF_HOST_TIMEOUT_S_MIN) : 0;
}
