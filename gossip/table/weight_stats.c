/* SPDX-License-Identifier: MIT */
#include "gossip/table/weight_stats.h"

#include <errno.h>
#include <stdio.h>

#include "core/base/text.h"
#include "core/value/member.h"
#include "gossip/codec/tags.h"

struct rf_census rf_census(struct rf_slice meta)
{
    return (struct rf_census){.group = rf_tags_value(meta, "group"),
                              .replicas = rf_tags_value(meta, "replicas")};
}

void rf_census_add(struct rf_census *census, struct rf_slice name, struct rf_slice meta)
{
    const struct rf_slice group = rf_tags_value(meta, "group");
    const struct rf_slice replicas = rf_tags_value(meta, "replicas");
    const bool has_go_weight = rf_slice_equal_text(replicas, RF_REPLICAS_GO_TEXT);
    if (has_go_weight && rf_slice_equal_text(group, RF_REGISTRY_GROUP) &&
        rf_tags_value(meta, RF_PLACEMENT_TAG).size == 0) {
        census->go_registry = name;
    }
    if (rf_slice_equal(group, census->group) && !rf_slice_equal_text(replicas, "0")) {
        census->members_count++;
        census->go_weights_count += has_go_weight;
    }
}

bool rf_census_wants_go_weight(const struct rf_census *census)
{
    return census->go_registry.size > 0 || 2 * census->go_weights_count > census->members_count;
}

int rf_census_check(const struct rf_census *census, struct rf_error *err)
{
    if (census->go_registry.size == 0 ||
        rf_slice_equal_text(census->replicas, RF_REPLICAS_GO_TEXT)) {
        return 0;
    }
    char name[RF_QUOTE_SIZE];
    (void)snprintf(name, sizeof(name), "%.*s", (int)census->go_registry.size,
                   (const char *)census->go_registry.data); /* a long name is cut */
    return rf_error_set(err, -EPERM,
                        "weight %.*s: only %d is allowed while the Go registry %s is in the "
                        "cluster, because it gives a whole group the weight of the first member "
                        "that it meets",
                        (int)census->replicas.size, (const char *)census->replicas.data,
                        RF_REPLICAS_GO, RF_QUOTED(name));
}
