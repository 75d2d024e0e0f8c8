/* SPDX-License-Identifier: MIT */
#include "tools/registry/admin/keyring.h"

#include <errno.h>
#include <string.h>

#include "core/base/text.h"
#include "core/encoding/base64.h"
#include "gossip/envelope/keyring.h"

#define BY_FILE "use regfast keyring rotate FILE"

/* ---- the result ---- */

/* Text from another node may be invalid UTF-8. */
static json_t *string_of(const char *text)
{
    json_t *string = json_string(text);
    return string != nullptr ? string : json_string("?");
}

/* Takes both. Returns `array`, or NULL if out of memory. */
static json_t *append(json_t *array, json_t *item)
{
    if (json_array_append_new(array, item) < 0) {
        json_decref(array);
        return nullptr;
    }
    return array;
}

static json_t *node_of(const struct rf_gossip_keys_node *node)
{
    static const char *const states[] = {
        [RF_GOSSIP_KEYS_DONE] = "done",
        [RF_GOSSIP_KEYS_FAILED] = "failed",
        [RF_GOSSIP_KEYS_NO_RESULT] = "no-result",
        [RF_GOSSIP_KEYS_NO_ANSWER] = "no-answer",
    };
    json_t *keys = json_array();
    for (size_t i = 0; i < node->keys_count; i++) {
        keys = append(keys, json_string(node->fingerprints[i]));
    }
    return json_pack("{s:o, s:s, s:o, s:s, s:o}", "name", string_of(node->name), "state",
                     states[node->state], "message", string_of(node->message), "keyring",
                     rf_key_store_names[node->store], "keys", keys);
}

static json_t *result_of(const struct rf_gossip_keys_report *report)
{
    json_t *nodes = json_array();
    for (size_t i = 0; i < report->nodes_count; i++) {
        nodes = append(nodes, node_of(&report->nodes[i]));
    }
    json_t *keys = json_array();
    for (size_t i = 0; i < report->keys_count; i++) {
        const struct rf_gossip_keys_key *key = &report->keys[i];
        keys = append(keys, json_pack("{s:s, s:I, s:I}", "fingerprint", key->fingerprint, "nodes",
                                      (json_int_t)key->nodes_count, "primary",
                                      (json_int_t)key->primary_count));
    }
    return json_pack("{s:I, s:I, s:I, s:I, s:o, s:o, s:o}", "nodes_count",
                     (json_int_t)report->nodes_count, "answers_count",
                     (json_int_t)report->answers_count, "errors_count",
                     (json_int_t)report->errors_count, "failed_members_count",
                     (json_int_t)report->failed_members_count, "failed_member",
                     string_of(report->failed_member), "nodes", nodes, "keys", keys);
}

/* ---- whether a change is safe ---- */

static const char *store_obstacle(enum rf_key_store store, bool force)
{
    switch (store) {
    case RF_KEY_STORE_READ_ONLY:
        return "has a read-only keyring file: make it and its directory writable, or " BY_FILE;
    case RF_KEY_STORE_MEMORY:
        return force ? nullptr
                     : "has its key only in memory, and would lose the change at a restart: give "
                       "it a keyring file, or add -force";
    case RF_KEY_STORE_LOCKED:
        return "has tokens, and takes keys only from its keyring file: " BY_FILE;
    case RF_KEY_STORE_PLAINTEXT:
        return "still accepts plaintext gossip: first finish with -gossip-encryption require";
    case RF_KEY_STORE_UNKNOWN:
    case RF_KEY_STORE_FILE:
        break;
    }
    return nullptr;
}

/* What speaks against the change on this node, or NULL. */
static const char *obstacle(const struct rf_gossip_keys_node *node,
                            const struct rf_admin_request *request, const char *fingerprint)
{
    if (node->state != RF_GOSSIP_KEYS_DONE) {
        return node->state == RF_GOSSIP_KEYS_FAILED
                   ? "cannot list its keys: see regfast keyring list"
                   : "does not answer: repeat the command, with -relay-factor if packets get lost";
    }
    const char *why = store_obstacle(node->store, request->force);
    size_t at = 0;
    while (at < node->keys_count && strcmp(node->fingerprints[at], fingerprint) != 0) {
        at++;
    }
    const bool has_key = at < node->keys_count;
    if (why == nullptr && request->op == RF_ADMIN_KEYRING_USE && !has_key) {
        return "lacks the key, and would be cut off: install it first";
    }
    if (why == nullptr && request->op == RF_ADMIN_KEYRING_REMOVE && has_key && at == 0) {
        return "encrypts with the key: use another one first";
    }
    return why;
}

static int check_report(const struct rf_gossip_keys_report *report,
                        const struct rf_admin_request *request, const char *fingerprint,
                        struct rf_error *err)
{
    for (size_t i = 0; i < report->nodes_count; i++) {
        const char *why = obstacle(&report->nodes[i], request, fingerprint);
        if (why != nullptr) {
            return rf_error_set(err, -EISCONN, "node %s %s", RF_QUOTED(report->nodes[i].name), why);
        }
    }
    if (report->failed_members_count > 0 && !request->force) {
        return rf_error_set(err, -EISCONN,
                            "member %s has failed (%zu in all), and would miss the change: wait "
                            "for it, remove it with regfast force-leave, or add -force",
                            RF_QUOTED(report->failed_member), report->failed_members_count);
    }
    return 0;
}

/* ---- queries ---- */

static int ask(struct rf_gossip *gossip, const struct rf_admin_request *request,
               enum rf_gossip_keys_op op, const char *key,
               struct rf_gossip_keys_report **ret_report, struct rf_error *err)
{
    const struct rf_gossip_keys_request query = {
        .op = op, .key = key, .relay_factor = (uint8_t)request->relay_factor};
    return rf_gossip_keys_query(gossip, &query, ret_report, err);
}

static int check_change(struct rf_gossip *gossip, const struct rf_admin_request *request,
                        const char *fingerprint, struct rf_error *err)
{
    struct rf_gossip_keys_report *report = nullptr;
    int code = ask(gossip, request, RF_GOSSIP_KEYS_FINGERPRINTS, nullptr, &report, err);
    if (code >= 0) {
        code = check_report(report, request, fingerprint, err);
    }
    rf_gossip_keys_report_free(report);
    return code;
}

/* Serf's queries need the key itself, which this registry may not have. */
static int find_key(struct rf_gossip *gossip, const struct rf_admin_request *request,
                    char key[RF_GOSSIP_KEY_TEXT_SIZE], struct rf_error *err)
{
    struct rf_gossip_keys_report *report;
    int code = ask(gossip, request, RF_GOSSIP_KEYS_LIST, nullptr, &report, err);
    if (code < 0) {
        return code;
    }
    code = RF_ENOTFOUND;
    for (size_t i = 0; i < report->keys_count; i++) {
        if (strcmp(report->keys[i].fingerprint, request->argument) == 0) {
            memcpy(key, report->keys[i].text, RF_GOSSIP_KEY_TEXT_SIZE);
            code = 0;
        }
    }
    rf_gossip_keys_report_free(report);
    return code == 0 ? 0
                     : rf_error_set(err, code, "no node has the key %s; see regfast keyring list",
                                    request->argument);
}

/* Sets `key` to the base64 of the key to send. */
static int prepare_change(struct rf_gossip *gossip, const struct rf_admin_request *request,
                          char key[RF_GOSSIP_KEY_TEXT_SIZE], struct rf_error *err)
{
    if (rf_gossip_locks_keys(gossip)) {
        return rf_error_set(err, -EACCES, "this registry %s",
                            store_obstacle(RF_KEY_STORE_LOCKED, false));
    }
    const char *argument = request->argument;
    const size_t length = strlen(argument);
    if (length == RF_KEY_FINGERPRINT_SIZE - 1 && strspn(argument, "0123456789abcdef") == length) {
        const int code = check_change(gossip, request, argument, err);
        if (code < 0) {
            return code;
        }
        return find_key(gossip, request, key, err);
    }
    uint8_t bytes[RF_KEY_SIZE_MAX];
    const int size = rf_key_parse(argument, length, bytes, err);
    if (size < 0) {
        return size;
    }
    char fingerprint[RF_KEY_FINGERPRINT_SIZE];
    rf_key_fingerprint(rf_slice(bytes, (size_t)size), fingerprint);
    rf_base64_encode(bytes, (size_t)size, key);
    explicit_bzero(bytes, sizeof(bytes));
    return check_change(gossip, request, fingerprint, err);
}

static int change(struct rf_gossip *gossip, const struct rf_admin_request *request,
                  struct rf_gossip_keys_report **ret_report, struct rf_error *err)
{
    static const enum rf_gossip_keys_op ops[] = {
        [RF_ADMIN_KEYRING_INSTALL] = RF_GOSSIP_KEYS_INSTALL,
        [RF_ADMIN_KEYRING_USE] = RF_GOSSIP_KEYS_USE,
        [RF_ADMIN_KEYRING_REMOVE] = RF_GOSSIP_KEYS_REMOVE,
    };
    char key[RF_GOSSIP_KEY_TEXT_SIZE];
    int code = prepare_change(gossip, request, key, err);
    if (code < 0) {
        code = rf_error_prefix(err, code, "keyring %s refused", rf_admin_op_name(request->op));
    } else {
        code = ask(gossip, request, ops[request->op], key, ret_report, err);
    }
    explicit_bzero(key, sizeof(key));
    return code;
}

int rf_admin_keyring_execute(struct rf_gossip *gossip, const struct rf_admin_request *request,
                             json_t **ret_result, struct rf_error *err)
{
    if (request->relay_factor < 0 || request->relay_factor > RF_GOSSIP_KEYS_RELAYS_MAX) {
        return rf_error_set(err, -EINVAL, "keyring: relay %lld, allowed 0..%d",
                            request->relay_factor, RF_GOSSIP_KEYS_RELAYS_MAX);
    }
    struct rf_gossip_keys_report *report = nullptr;
    const int code = request->op == RF_ADMIN_KEYRING_LIST
                         ? ask(gossip, request, RF_GOSSIP_KEYS_FINGERPRINTS, nullptr, &report, err)
                         : change(gossip, request, &report, err);
    if (report != nullptr) {
        *ret_result = result_of(report);
        rf_gossip_keys_report_free(report);
    }
    return code;
}
