/* SPDX-License-Identifier: MIT */
#include "client/c/calls/request.h"
#include "core/base/assert.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* of any request: its lengths, counts and numeric options */
constexpr int FIXED_FIELDS_SIZE_MAX = 16;
constexpr int STACK_FRAME_SIZE = 1024; /* a larger request is allocated */

static int check_group(const char *group, struct rf_error *err)
{
    size_t size = group == nullptr ? 0 : strnlen(group, RF_NAME_SIZE_MAX + 1);
    if (size < 1 || size > RF_NAME_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "group name %s: allowed 1..%d bytes",
                            group == nullptr ? "NULL"
                            : size == 0      ? "of 0 bytes"
                                             : "is too long",
                            RF_NAME_SIZE_MAX);
    }
    return 0;
}

static int check_key(const void *key, size_t key_size, struct rf_error *err)
{
    if (key == nullptr && key_size > 0) {
        return rf_error_set(err, -EINVAL, "the key is NULL, its size is %zu", key_size);
    }
    if (key_size > REGFAST_KEY_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "key of %zu bytes: allowed 0..%d", key_size,
                            REGFAST_KEY_SIZE_MAX);
    }
    return 0;
}

static int check_keys(const struct regfast_key *keys, size_t count, struct rf_error *err)
{
    if (keys == nullptr && count > 0) {
        return rf_error_set(err, -EINVAL, "the keys are NULL, their count is %zu", count);
    }
    for (size_t i = 0; i < count; i++) {
        int code = check_key(keys[i].data, keys[i].size, err);
        if (code < 0) {
            return rf_error_prefix(err, code, "keys[%zu]", i);
        }
    }
    return 0;
}

static int check_options(struct rf_request *request, struct rf_error *err)
{
    const int code = rf_match_options_read(request->options, &request->checked_options, err);
    const size_t size_max = REGFAST_KEY_SIZE_MAX - request->checked_options.zone.size;
    if (code == 0 && request->key.size > size_max) {
        return rf_error_set(err, -EINVAL, "key of %zu bytes: allowed 0..%zu with this zone",
                            request->key.size, size_max);
    }
    return code;
}

static int check(struct rf_request *request, struct rf_error *err)
{
    const enum rf_wire_op op = request->op;
    if (request->client == nullptr) {
        return rf_error_set(err, -EINVAL, "the client is NULL");
    }
    request->deadline_ns = rf_client_deadline_ns(request->client);
    /* An empty batch needs no result array: an empty vector may have a NULL pointer. */
    if (request->ret == nullptr && !(op == RF_WIRE_MATCH_MANY && request->count == 0)) {
        return rf_error_set(err, -EINVAL, "the pointer to the result is NULL");
    }
    if (op == RF_WIRE_NONE || op == RF_WIRE_PING || op == RF_WIRE_INFO || op == RF_WIRE_GROUPS ||
        op == RF_WIRE_GOSSIP) {
        return 0;
    }
    int code = check_group(request->group, err);
    if (code == 0) {
        code = op == RF_WIRE_MATCH_MANY ? check_keys(request->keys, request->count, err)
                                        : check_key(request->key.data, request->key.size, err);
    }
    if (code == 0 && op == RF_WIRE_MATCH_WITH) {
        code = check_options(request, err);
    }
    if (code == 0 && (op == RF_WIRE_OWNERS || op == RF_WIRE_OWNERS_ACROSS_ZONES) &&
        (request->count < 1 || request->count > RF_WIRE_OWNERS_MAX)) {
        code = rf_error_set(err, -EINVAL, "%zu owners: allowed 1..%d", request->count,
                            RF_WIRE_OWNERS_MAX);
    }
    return code;
}

int rf_request_enter(struct rf_request *request, struct rf_error *err)
{
    const int code = check(request, err);
    return code < 0 ? code : rf_client_enter(request->client, request->deadline_ns, err);
}

int rf_request_begin(struct rf_request *request, struct rf_error *err)
{
    const int code = check(request, err);
    return code < 0 ? code : rf_client_ref(request->client, err);
}

size_t rf_request_fit(const struct rf_request *request)
{
    size_t size = RF_WIRE_HEADER_SIZE + 1 + strlen(request->group) + 2;
    size_t count = 0;
    while (count < request->count && count < RF_WIRE_KEYS_MAX &&
           size + 2 + request->keys[count].size <= RF_WIRE_REQUEST_SIZE_MAX) {
        size += 2 + request->keys[count].size;
        count++;
    }
    return count;
}

static struct rf_slice group_of(const struct rf_request *request)
{
    return rf_slice(request->group, request->group == nullptr ? 0 : strlen(request->group));
}

size_t rf_request_size_max(const struct rf_request *request)
{
    size_t size = RF_WIRE_HEADER_SIZE + FIXED_FIELDS_SIZE_MAX + group_of(request).size +
                  request->key.size + request->checked_options.zone.size;
    for (size_t i = 0; request->op == RF_WIRE_MATCH_MANY && i < request->count; i++) {
        size += 2 + request->keys[i].size;
    }
    return size;
}

static size_t encode_keys(const struct rf_request *request, uint8_t *out, size_t out_size)
{
    struct rf_slice keys[RF_WIRE_KEYS_MAX];
    RF_ASSERT(request->count <= RF_WIRE_KEYS_MAX);
    for (size_t i = 0; i < request->count; i++) {
        keys[i] = rf_slice(request->keys[i].data, request->keys[i].size);
    }
    return rf_wire_match_many_request_encode(out, out_size, 0, group_of(request), keys,
                                             request->count);
}

size_t rf_request_encode(const struct rf_request *request, uint8_t *out, size_t out_size)
{
    const struct rf_slice group = group_of(request);
    switch (request->op) {
    case RF_WIRE_MATCH:
        return rf_wire_match_request_encode(out, out_size, 0, group, request->key);
    case RF_WIRE_MATCH_MANY:
        return encode_keys(request, out, out_size);
    case RF_WIRE_MATCH_WITH:
        return rf_wire_match_with_request_encode(
            out, out_size, 0,
            &(struct rf_wire_match_with_request){group, request->key, request->checked_options});
    case RF_WIRE_OWNERS:
    case RF_WIRE_OWNERS_ACROSS_ZONES:
        return rf_wire_owners_request_encode(out, out_size, request->op, 0, group, request->key,
                                             request->count);
    case RF_WIRE_MEMBERS:
        return rf_wire_members_request_encode(out, out_size, 0, group, request->key);
    case RF_WIRE_GROUPS:
        return rf_wire_groups_request_encode(out, out_size, 0, request->key);
    case RF_WIRE_INFO:
        return rf_wire_info_request_encode(out, out_size, 0);
    case RF_WIRE_PING:
    case RF_WIRE_GOSSIP:
        return rf_wire_frame_encode(out, out_size, request->op, RF_WIRE_OK, 0, request->key);
    case RF_WIRE_NONE:
    case RF_WIRE_WATCH:
    case RF_WIRE_REGISTER:
    case RF_WIRE_DEREGISTER:
    case RF_WIRE_DEREGISTER_CRASHED:
    case RF_WIRE_REGISTRIES:
    case RF_WIRE_AUTH:
        break;
    }
    RF_ASSERT(!"a request that is sent here");
    return 0;
}

int rf_request_send(const struct rf_request *request, struct rf_call *call, struct rf_error *err)
{
    uint8_t small[STACK_FRAME_SIZE];
    const size_t size = rf_request_size_max(request);
    uint8_t *frame = size <= sizeof(small) ? small : malloc(size);
    if (frame == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a request of %zu bytes", size);
    }
    call->frame = frame;
    call->frame_size = rf_request_encode(request, frame, size);
    call->deadline_ns = request->deadline_ns;
    const int code = rf_client_call(request->client, call, err);
    call->frame = nullptr;
    if (frame != small) {
        free(frame);
    }
    return code;
}

int rf_request_do(struct rf_request *request, struct rf_call *call, char *errbuf,
                  size_t errbuf_size)
{
    struct rf_error err = {};
    int code = rf_request_begin(request, &err);
    if (code == 0) {
        code = rf_request_send(request, call, &err);
        rf_client_unref(request->client);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

const char *regfast_strerror(int code)
{
    switch (code) {
    case REGFAST_ENOTREADY:
        return "the watch has no copy of its group yet, or the member is not ready";
    case REGFAST_EQUEUEFULL:
        return "too many outstanding requests";
    case REGFAST_ERETRY:
        return "reading the list was interrupted repeatedly: retry";
    case REGFAST_EFORKED:
        return "the handle belongs to the parent process: create another one after the fork";
    case REGFAST_EMISDIRECTED:
        return "another member should serve the key: retry at its owner";
    case REGFAST_ESTATELOST:
        return "the member has left without handing over all keys";
    default:
        return rf_strerror(code);
    }
}

int rf_client_report(int code, const struct rf_error *err, char *errbuf, size_t errbuf_size)
{
    if (code < 0 && errbuf != nullptr && errbuf_size > 0) {
        snprintf(errbuf, errbuf_size, "%s",
                 err->text[0] != '\0' ? err->text : regfast_strerror(code));
    }
    return code;
}
