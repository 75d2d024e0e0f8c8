/* SPDX-License-Identifier: MIT */
#include "tools/registry/admin/execute.h"

#include <errno.h>
#include <jansson.h>

#include "core/base/text.h"
#include "tools/registry/admin/keyring.h"

/* Counts the regfast registries that gossip lists as alive or failed: all of them, or only the one
 * named `name`. Errors: those of rf_gossip_members. */
static int count_registries(struct rf_gossip *gossip, const char *name)
{
    struct rf_gossip_members *nodes;
    const int code = rf_gossip_members(gossip, &nodes);
    if (code < 0) {
        return code;
    }
    int count = 0;
    for (size_t i = 0; i < nodes->count; i++) {
        const struct rf_gossip_member *node = &nodes->items[i];
        count += (node->state == RF_MEMBER_ALIVE || node->state == RF_MEMBER_FAILED) &&
                 rf_gossip_member_tag(node, RF_PEER_TAG) != nullptr &&
                 (name == nullptr || rf_text_is_equal(node->name, name));
    }
    rf_gossip_members_free(nodes);
    return count;
}

/* Lowers the cluster size by one, unless the remaining registries fill it. They do if the removed
 * one has been replaced, or if a peer has already lowered the size for it. */
static void lower_size(struct rf_gossip *gossip, struct rf_lease_source *leases)
{
    struct rf_leases_status status;
    const int count = count_registries(gossip, nullptr);
    if (count > 0 && rf_lease_source_set_size(leases, 0, &status, nullptr) == 0 &&
        status.size > (uint32_t)count) {
        /* This fails only if that many registries are connected, and then the size is right. */
        (void)rf_lease_source_set_size(leases, status.size - 1, &status, nullptr);
    }
}

static int force_leave(struct rf_gossip *gossip, struct rf_lease_source *leases,
                       const struct rf_admin_request *request, json_t **ret_result,
                       struct rf_error *err)
{
    struct rf_gossip_force_leave_result member;
    const bool is_registry = count_registries(gossip, request->argument) > 0;
    const int code = rf_gossip_force_leave(gossip, request->argument, request->prune, &member, err);
    if (is_registry && count_registries(gossip, request->argument) == 0) {
        lower_size(gossip, leases); /* even if the broadcast has timed out */
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "force-leave");
    }
    if (member.is_known && member.state == RF_MEMBER_ALIVE) {
        return rf_error_set(err, -EISCONN,
                            "force-leave: member %s is alive; stop its process instead",
                            RF_QUOTED(request->argument));
    }
    *ret_result = json_pack("{s:s, s:s}", "name", request->argument, "state",
                            member.is_known ? rf_member_state_name(member.state) : "removed");
    return 0;
}

static int cluster_size(struct rf_lease_source *leases, const struct rf_admin_request *request,
                        json_t **ret_result, struct rf_error *err)
{
    struct rf_leases_status status;
    const int code = rf_lease_source_set_size(leases, request->size, &status, err);
    if (code == 0) {
        *ret_result = json_pack("{s:i, s:i, s:i}", "size", (int)status.size, "heard",
                                (int)status.heard_count, "connected", (int)status.connected_count);
    }
    return code;
}

static json_t *panic_threshold(struct rf_lease_source *leases,
                               const struct rf_admin_request *request)
{
    const struct rf_leases_status status =
        rf_lease_source_set_panic_threshold(leases, request->percent);
    return json_pack("{s:i, s:i, s:i}", "percent", (int)status.settings.panic_threshold.percent,
                     "size", (int)status.size, "heard", (int)status.heard_count);
}

int rf_admin_execute(struct rf_gossip *gossip, struct rf_lease_source *leases,
                     const struct rf_admin_request *request, char **ret_response,
                     struct rf_error *err)
{
    json_auto_t *result = nullptr;
    int code = 0;
    if (request->op == RF_ADMIN_FORCE_LEAVE) {
        code = force_leave(gossip, leases, request, &result, err);
    } else if (request->op == RF_ADMIN_CLUSTER_SIZE) {
        code = cluster_size(leases, request, &result, err);
    } else if (request->op == RF_ADMIN_PANIC_THRESHOLD) {
        result = panic_threshold(leases, request);
    } else {
        code = rf_admin_keyring_execute(gossip, request, &result, err);
    }
    if (code < 0) {
        return code;
    }
    char *response = result == nullptr ? nullptr : json_dumps(result, JSON_COMPACT);
    if (response == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for the result; repeat the request");
    }
    *ret_response = response;
    return 0;
}
