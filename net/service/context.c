/* SPDX-License-Identifier: MIT */
#include "net/service/context.h"

#include <string.h>

#include "core/base/assert.h"
#include "core/base/clock.h"

bool rf_is_sound(const struct rf_catalog *catalog, const struct rf_group *group)
{
    return catalog->cluster_state == RF_CLUSTER_CONNECTED ||
           (catalog->cluster_state == RF_CLUSTER_JOINING && group != NULL);
}

const char *rf_unavailable_text(const struct rf_catalog *catalog)
{
    static const char *const texts[] = {
        [RF_CLUSTER_JOINING] = "not known here: this registry has joined none of the others yet",
        [RF_CLUSTER_ISOLATED] = "not known here: this registry is cut off from the others",
        [RF_CLUSTER_UNAVAILABLE] = "this registry has been cut off from the others for too long",
    };
    RF_ASSERT(catalog->cluster_state != RF_CLUSTER_CONNECTED);
    return texts[catalog->cluster_state];
}

const char *rf_unready_text(const struct rf_service_context *context)
{
    const struct rf_catalog *catalog = context->catalog;
    if (context->is_stopping ||
        atomic_load_explicit(&context->info->is_leaving, memory_order_relaxed)) {
        return "this registry is leaving";
    }
    if (catalog->groups_count == 0) { /* its first list has at least the registry itself */
        return "this registry is starting";
    }
    if (catalog->cluster_state != RF_CLUSTER_JOINING) {
        return catalog->cluster_state == RF_CLUSTER_CONNECTED
                   ? NULL
                   : "this registry is cut off from the others";
    }
    const struct rf_group *registries =
        rf_catalog_group(catalog, RF_REGISTRY_GROUP, strlen(RF_REGISTRY_GROUP));
    const bool has_services =
        catalog->in_ring_count > (registries == NULL ? 0 : registries->in_ring_count);
    const bool has_waited =
        context->now_ns >= context->info->started_ns + RF_READY_ALONE_MS * RF_MS;
    return has_services && has_waited
               ? NULL
               : "this registry has joined none of the others yet; check -registries";
}
