/* SPDX-License-Identifier: MIT */
#include "net/api/find.h"

#include "core/base/assert.h"
#include "net/base/scan.h"

enum rf_found rf_find(struct rf_rpc *call, const struct rf_service_context *context,
                      struct rf_slice name, enum rf_want want, const struct rf_group **ret_group)
{
    const struct rf_catalog *catalog = context->catalog;
    const struct rf_group *group = catalog->cluster_state == RF_CLUSTER_UNAVAILABLE
                                       ? NULL
                                       : rf_catalog_group(catalog, name.data, name.size);
    const bool is_found = group != NULL && (want == RF_WANT_LIST || group->ring != NULL);
    call->reply.is_stale = is_found && !rf_is_sound(catalog, group);
    if (is_found) {
        *ret_group = group;
        return RF_FOUND_IT;
    }
    if (catalog->cluster_state != RF_CLUSTER_CONNECTED) {
        return RF_FOUND_UNAVAILABLE;
    }
    return group == NULL ? RF_FOUND_NO_GROUP : RF_FOUND_NO_OWNER;
}

void rf_find_fail(struct rf_rpc *call, const struct rf_service_context *context,
                  struct rf_slice name, enum rf_found found)
{
    RF_ASSERT(found != RF_FOUND_IT);
    if (name.size == 0) {
        rf_rpc_fail(call, 400, "the group's name is empty");
    } else if (found == RF_FOUND_NO_GROUP) {
        rf_rpc_fail(call, 404, "no group %s; /v1/groups lists the groups", RF_SCAN_QUOTED(name));
    } else if (found == RF_FOUND_NO_OWNER) {
        rf_rpc_fail(call, 404,
                    "no member of the group %s has keys: all have failed, left or drained",
                    RF_SCAN_QUOTED(name));
    } else {
        rf_rpc_fail(call, 503, "%s", rf_unavailable_text(context->catalog));
    }
}

const struct rf_group *rf_find_or_fail(struct rf_rpc *call,
                                       const struct rf_service_context *context,
                                       struct rf_slice name, enum rf_want want)
{
    const struct rf_group *group = NULL;
    const enum rf_found found = rf_find(call, context, name, want, &group);
    if (found != RF_FOUND_IT) {
        rf_find_fail(call, context, name, found);
    }
    return group;
}

const char *rf_find_original_text(const struct rf_service_context *context, enum rf_found found)
{
    return found == RF_FOUND_NO_GROUP   ? "group not found"
           : found == RF_FOUND_NO_OWNER ? "no result matched"
                                        : rf_unavailable_text(context->catalog);
}

const struct rf_group *rf_find_as_original(struct rf_rpc *call,
                                           const struct rf_service_context *context,
                                           struct rf_slice name, enum rf_want want)
{
    const struct rf_group *group = NULL;
    const enum rf_found found = rf_find(call, context, name, want, &group);
    if (found == RF_FOUND_UNAVAILABLE) {
        rf_rpc_fail(call, 503, "%s", rf_find_original_text(context, found));
    } else if (found != RF_FOUND_IT) {
        rf_rpc_fail(call, 404, "%s", rf_find_original_text(context, found));
        call->reply.grpc_code = RF_GRPC_UNKNOWN;
    }
    return group;
}

bool rf_find_admit_keys(struct rf_rpc *call, size_t count)
{
    if (count > RF_WIRE_KEYS_MAX) {
        rf_rpc_fail(call, 413, "%zu keys, allowed 0..%d in one request", count, RF_WIRE_KEYS_MAX);
    }
    return count <= RF_WIRE_KEYS_MAX;
}
