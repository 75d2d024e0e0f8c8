/* SPDX-License-Identifier: MIT */
#include "core/metrics/families.h"

#define TYPE_COUNTER "counter"
#define TYPE_GAUGE "gauge"
#define TYPE_HISTOGRAM "histogram"
#define FAMILY(type, name, labels, help) {#name, TYPE_##type, labels, help},

const struct rf_metric_family rf_metric_families[RF_METRIC_FAMILIES_COUNT] = {
    RF_METRIC_FAMILIES(FAMILY)};
