/* SPDX-License-Identifier: MIT */
#include "gossip/table/weight_stats.h"

#include <errno.h>
#include <stdio.h>

#include "core/base/text.h"
#include "core/value/member.h"
#include "gossip/codec/tags.h"

struct rf_weight_stats rf_weight_stats(struct rf_slice meta)
{
    return (struct rf_weight_stats){.placement = rf_tags_value(meta, "placement"),
                                    .replicas = rf_tags_value(meta, "replicas")};
}

void rf_weight_stats_add(struct rf_weight_stats *weights, struct rf_slice name,
                         struct rf_slice meta)
{
    if (!rf_slice_equal_text(rf_tags_value(meta, "group"), RF_REGISTRY_GROUP)) {
        return;
    }
    const struct rf_slice placement = rf_tags_value(meta, RF_PLACEMENT_TAG);
    weights->is_crc32_default |= rf_slice_equal_text(placement, "crc32");
    if (placement.size == 0 &&
        rf_slice_equal_text(rf_tags_value(meta, "replicas"), RF_REPLICAS_GO_TEXT)) {
        weights->go_registry = name;
    }
}

bool rf_weight_stats_wants_go_weight(const struct rf_weight_stats *weights)
{
    const bool is_crc32 = weights->placement.size > 0
                              ? rf_slice_equal_text(weights->placement, "crc32")
                              : weights->is_crc32_default;
    return weights->replicas.size == 0 && (weights->go_registry.size > 0 || is_crc32);
}

int rf_weight_stats_check(const struct rf_weight_stats *weights, struct rf_error *err)
{
    if (weights->go_registry.size == 0 || weights->replicas.size == 0 ||
        rf_slice_equal_text(weights->replicas, RF_REPLICAS_GO_TEXT)) {
        return 0;
    }
    char name[RF_QUOTE_SIZE];
    snprintf(name, sizeof(name), "%.*s", (int)weights->go_registry.size,
             (const char *)weights->go_registry.data); /* may truncate */
    return rf_error_set(err, -EPERM,
                        "weight %.*s: only %d is allowed while the Go registry %s is in the "
                        "cluster, because it applies the weight of the first member that it sees "
                        "to the entire group",
                        (int)weights->replicas.size, (const char *)weights->replicas.data,
                        RF_REPLICAS_GO, RF_QUOTED(name));
}
