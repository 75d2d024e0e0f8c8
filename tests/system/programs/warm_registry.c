/* SPDX-License-Identifier: MIT
 *
 * warm_registry.c - turns the program `registry` into one whose warm-up has already ended.
 *
 * Each test of what a registry says about unknown groups would otherwise have to wait for 30 s.
 */
#include "core/lease/private.h"

struct rf_leases *__real_rf_leases_new(const struct rf_leases_config *config,
                                       struct rf_lease_time time);
struct rf_leases *__wrap_rf_leases_new(const struct rf_leases_config *config,
                                       struct rf_lease_time time);

struct rf_leases *__wrap_rf_leases_new(const struct rf_leases_config *config,
                                       struct rf_lease_time time)
{
    struct rf_leases *leases = __real_rf_leases_new(config, time);
    if (leases != nullptr) {
        leases->warm_up_left_ns = 0;
    }
    return leases;
}
