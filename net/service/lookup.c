/* SPDX-License-Identifier: MIT */
#include "net/service/lookup.h"

#include <string.h>

#include "core/base/clock.h"

#define STARTING "this registry is starting"

static const char *const messages[] = {
    [RF_CLUSTER_CONNECTED] = NULL,
    [RF_CLUSTER_JOINING] =
        "this registry has not joined the cluster yet; retry on another registry",
    [RF_CLUSTER_ISOLATED] = "this registry is isolated from the cluster; retry on another registry",
    [RF_CLUSTER_UNAVAILABLE] =
        "this registry has been isolated for too long; retry on another registry",
};

static struct rf_result unavailable(const struct rf_catalog *catalog)
{
    return (struct rf_result){.code = RF_CODE_UNAVAILABLE,
                              .message = messages[catalog->cluster_state]};
}

static struct rf_result stale(const struct rf_catalog *catalog, const struct rf_group *group)
{
    return (struct rf_result){
        .is_stale = true, .group = group, .message = messages[catalog->cluster_state]};
}

struct rf_result rf_service_resolve(const struct rf_catalog *catalog, const struct rf_group *group,
                                    enum rf_need need)
{
    const enum rf_cluster_state state = catalog->cluster_state;
    const bool is_found = group != NULL && (need == RF_NEED_MEMBERS || group->ring != NULL);
    if (is_found && state != RF_CLUSTER_UNAVAILABLE) {
        return state == RF_CLUSTER_ISOLATED ? stale(catalog, group)
                                            : (struct rf_result){.group = group};
    }
    if (state != RF_CLUSTER_CONNECTED) { /* other registries may know the group */
        return unavailable(catalog);
    }
    if (catalog->groups_count == 0) { /* the first real catalog lists the registry itself */
        return (struct rf_result){.code = RF_CODE_UNAVAILABLE, .message = STARTING};
    }
    return (struct rf_result){.code = RF_CODE_NOT_FOUND,
                              .is_ring_empty = group != NULL,
                              .message = group == NULL ? "no such group"
                                                       : "no member of the group is in its ring"};
}

struct rf_result rf_service_find(const struct rf_catalog *catalog, struct rf_slice name,
                                 enum rf_need need)
{
    if (name.size == 0) {
        return (struct rf_result){.code = RF_CODE_INVALID_ARGUMENT,
                                  .message = "the group name is empty"};
    }
    return rf_service_resolve(catalog, rf_catalog_group(catalog, name.data, name.size), need);
}

struct rf_result rf_service_list(const struct rf_catalog *catalog)
{
    if (catalog->cluster_state == RF_CLUSTER_UNAVAILABLE) {
        return unavailable(catalog);
    }
    return catalog->cluster_state == RF_CLUSTER_CONNECTED ? (struct rf_result){0}
                                                          : stale(catalog, NULL);
}

const char *rf_service_unready_reason(const struct rf_service_context *context)
{
    const struct rf_catalog *catalog = context->catalog;
    if (context->is_stopping ||
        atomic_load_explicit(&context->info->is_leaving, memory_order_relaxed)) {
        return "this registry is leaving";
    }
    if (catalog->groups_count == 0) {
        return STARTING;
    }
    if (catalog->cluster_state != RF_CLUSTER_JOINING) {
        return messages[catalog->cluster_state];
    }
    const struct rf_group *registries =
        rf_catalog_group(catalog, RF_REGISTRY_GROUP, strlen(RF_REGISTRY_GROUP));
    const bool has_services =
        catalog->in_ring_count > (registries == NULL ? 0 : registries->in_ring_count);
    return has_services && !rf_service_is_starting(context, RF_READY_ALONE_MS * RF_MS)
               ? NULL
               : "this registry has not joined the cluster yet; check -registries";
}

bool rf_service_is_starting(const struct rf_service_context *context, uint64_t wait_ns)
{
    return context->catalog->cluster_state == RF_CLUSTER_JOINING && !context->is_stopping &&
           context->now_ns < context->info->started_ns + wait_ns;
}
