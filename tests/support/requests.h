/* SPDX-License-Identifier: MIT
 *
 * requests.h - sums of the request counters.
 */
#pragma once

#include "net/service/code.h"

/* Over all protocols and codes. */
static inline uint64_t requests_of_method(const struct rf_request_counters *requests,
                                          enum rf_method method)
{
    uint64_t sum = 0;
    for (int via = 0; via < RF_VIAS_COUNT; via++) {
        for (int code = 0; code < RF_CODES_COUNT; code++) {
            sum += rf_counter_get(&requests->counts[via][method][code]);
        }
    }
    return sum;
}

/* Over all protocols and methods. */
static inline uint64_t requests_with_code(const struct rf_request_counters *requests,
                                          enum rf_code code)
{
    uint64_t sum = 0;
    for (int via = 0; via < RF_VIAS_COUNT; via++) {
        for (int method = 0; method < RF_METHODS_COUNT; method++) {
            sum += rf_counter_get(&requests->counts[via][method][code]);
        }
    }
    return sum;
}
