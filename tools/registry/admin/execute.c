/* SPDX-License-Identifier: MIT */
#include "tools/registry/admin/execute.h"

#include <errno.h>
#include <jansson.h>

#include "core/base/text.h"

static int force_leave(struct rf_gossip *gossip, const struct rf_admin_request *request,
                       json_t **ret_result, struct rf_error *err)
{
    struct rf_gossip_force_leave_result member;
    const int code = rf_gossip_force_leave(gossip, request->argument, request->prune, &member, err);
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

/* Text from another node may be invalid UTF-8. */
static json_t *string_of(const char *text)
{
    json_t *string = json_string(text);
    return string != NULL ? string : json_string("?");
}

static json_t *nodes_of(const struct rf_gossip_keys_report *report)
{
    static const char *const states[] = {
        [RF_GOSSIP_KEYS_DONE] = "done",
        [RF_GOSSIP_KEYS_FAILED] = "failed",
        [RF_GOSSIP_KEYS_NO_RESULT] = "no-result",
        [RF_GOSSIP_KEYS_NO_ANSWER] = "no-answer",
    };
    json_t *nodes = json_array();
    for (size_t i = 0; i < report->nodes_count && nodes != NULL; i++) {
        const struct rf_gossip_keys_node *node = &report->nodes[i];
        json_t *item = json_pack("{s:o, s:s, s:o}", "name", string_of(node->name), "state",
                                 states[node->state], "message", string_of(node->message));
        if (json_array_append_new(nodes, item) < 0) {
            json_decref(nodes);
            nodes = NULL;
        }
    }
    return nodes;
}

static json_t *keys_of(const struct rf_gossip_keys_report *report)
{
    json_t *keys = json_array();
    for (size_t i = 0; i < report->keys_count && keys != NULL; i++) {
        const struct rf_gossip_keys_key *key = &report->keys[i];
        json_t *item =
            json_pack("{s:o, s:I, s:I}", "key", string_of(key->text), "nodes",
                      (json_int_t)key->nodes_count, "primary", (json_int_t)key->primary_count);
        if (json_array_append_new(keys, item) < 0) {
            json_decref(keys);
            keys = NULL;
        }
    }
    return keys;
}

static int keyring(struct rf_gossip *gossip, const struct rf_admin_request *request,
                   json_t **ret_result, struct rf_error *err)
{
    static const enum rf_gossip_keys_op ops[] = {
        [RF_ADMIN_KEYRING_LIST] = RF_GOSSIP_KEYS_LIST,
        [RF_ADMIN_KEYRING_INSTALL] = RF_GOSSIP_KEYS_INSTALL,
        [RF_ADMIN_KEYRING_USE] = RF_GOSSIP_KEYS_USE,
        [RF_ADMIN_KEYRING_REMOVE] = RF_GOSSIP_KEYS_REMOVE,
    };
    if (request->relay_factor < 0 || request->relay_factor > RF_GOSSIP_KEYS_RELAYS_MAX) {
        return rf_error_set(err, -EINVAL, "keyring: relay %lld, allowed 0..%d",
                            request->relay_factor, RF_GOSSIP_KEYS_RELAYS_MAX);
    }
    const struct rf_gossip_keys_request query = {
        .op = ops[request->op],
        .key = request->op == RF_ADMIN_KEYRING_LIST ? NULL : request->argument,
        .relay_factor = (uint8_t)request->relay_factor,
    };
    struct rf_gossip_keys_report *report;
    const int code = rf_gossip_keys_query(gossip, &query, &report, err);
    if (code < 0) {
        return code;
    }
    *ret_result = json_pack(
        "{s:I, s:I, s:I, s:o, s:o}", "nodes_count", (json_int_t)report->nodes_count,
        "answers_count", (json_int_t)report->answers_count, "errors_count",
        (json_int_t)report->errors_count, "nodes", nodes_of(report), "keys", keys_of(report));
    rf_gossip_keys_report_free(report);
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

int rf_admin_execute(struct rf_gossip *gossip, struct rf_lease_source *leases,
                     const struct rf_admin_request *request, char **ret_response,
                     struct rf_error *err)
{
    json_t *result = NULL;
    int code;
    if (request->op == RF_ADMIN_FORCE_LEAVE) {
        code = force_leave(gossip, request, &result, err);
    } else if (request->op == RF_ADMIN_CLUSTER_SIZE) {
        code = cluster_size(leases, request, &result, err);
    } else {
        code = keyring(gossip, request, &result, err);
    }
    if (code < 0) {
        return code;
    }
    char *response = result == NULL ? NULL : json_dumps(result, JSON_COMPACT);
    json_decref(result);
    if (response == NULL) {
        return rf_error_set(err, -ENOMEM, "out of memory for the result; repeat the request");
    }
    *ret_response = response;
    return 0;
}
