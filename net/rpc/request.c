/* SPDX-License-Identifier: MIT */
#include "net/rpc/request.h"

#include "core/base/assert.h"
#include "net/base/scan.h"

/* in a body: the keys, and fields that we ignore */
constexpr int VALUES_MAX = RF_WIRE_KEYS_MAX + 64;

bool rf_request_init(struct rf_request *request, struct rf_rpc *call,
                     const struct rf_service_context *context)
{
    const struct rf_slice target = rf_rpc_target(call);
    /* Field by field: zeroing `params` is measurable in a lookup. */
    request->call = call;
    request->context = context;
    request->query = target;
    request->appended_uri = (struct rf_slice){};
    request->params_count = 0;
    request->decoded = nullptr;
    request->memory = (struct rf_writer){.pool = context->pool};
    request->path = rf_scan_until(&request->query, '?');
    if (memchr(target.data, '%', target.size) == nullptr &&
        (request->query.size == 0 ||
         memchr(request->query.data, '+', request->query.size) == nullptr)) {
        return true;
    }
    request->decoded = rf_writer_extend(&request->memory, target.size);
    return request->decoded != nullptr;
}

void rf_request_fini(struct rf_request *request)
{
    rf_writer_clear(&request->memory);
}

void rf_request_detach_uri(struct rf_request *request)
{
    RF_ASSERT(request->params_count >= 2);
    const uint8_t *uri = request->params[--request->params_count].value.data;
    request->path.size = (size_t)(uri - request->path.data);
    request->appended_uri = rf_slice_after(rf_rpc_target(request->call), request->path.size);
    request->query = request->params[--request->params_count].value;
}

/* Percent-decodes a part of the target, and replaces '+' by `plus`. The result is stored at the
 * part's own offset in `decoded`, so a part can be decoded any number of times. */
static bool decode(const struct rf_request *request, struct rf_slice part, char plus,
                   struct rf_slice *ret_decoded)
{
    if (request->decoded == nullptr) {
        *ret_decoded = part;
        return true;
    }
    return rf_scan_unescape(part, plus, request->decoded + (part.data - request->path.data),
                            ret_decoded);
}

/* Like Go's net/url, this rejects a pair that contains a semicolon. */
static bool decode_pair(const struct rf_request *request, struct rf_slice pair,
                        struct rf_slice *ret_name, struct rf_slice *ret_value)
{
    const char plus = request->appended_uri.data != nullptr ? '+' : ' ';
    return memchr(pair.data, ';', pair.size) == nullptr &&
           decode(request, rf_scan_until(&pair, '='), plus, ret_name) &&
           decode(request, pair, plus, ret_value);
}

struct rf_slice rf_request_malformed(const struct rf_request *request)
{
    struct rf_slice name;
    struct rf_slice value;
    for (size_t i = 0; request->decoded != nullptr && i < request->params_count; i++) {
        if (!decode(request, request->params[i].value, '+', &value)) {
            return request->params[i].value;
        }
    }
    for (struct rf_slice rest = request->query; rest.size > 0;) {
        const struct rf_slice pair = rf_scan_until(&rest, '&');
        if (!decode_pair(request, pair, &name, &value)) {
            return pair;
        }
    }
    return rf_slice_text("");
}

struct rf_slice rf_request_param(const struct rf_request *request, const char *name)
{
    const struct rf_slice wanted = rf_slice_text(name);
    size_t i = 0;
    while (i < request->params_count && !rf_slice_equal(request->params[i].name, wanted)) {
        i++;
    }
    RF_ASSERT(i < request->params_count);
    if (request->decoded == nullptr) {
        return request->params[i].value;
    }
    struct rf_slice value = rf_slice_text("");
    (void)decode(request, request->params[i].value, '+', &value); /* see rf_request_malformed */
    return value;
}

bool rf_request_next_query(const struct rf_request *request, const char *name, size_t *at,
                           struct rf_slice *ret_value)
{
    const struct rf_slice query = request->query;
    while (*at < query.size) {
        struct rf_slice rest = rf_slice_after(query, *at);
        const struct rf_slice pair = rf_scan_until(&rest, '&');
        *at = query.size - rest.size;
        struct rf_slice found;
        if (decode_pair(request, pair, &found, ret_value) && rf_scan_is(found, name)) {
            return true;
        }
    }
    return false;
}

struct rf_slice rf_request_query(const struct rf_request *request, const char *name)
{
    struct rf_slice value;
    return rf_request_next_query(request, name, &(size_t){}, &value) ? value : rf_slice_text("");
}

bool rf_request_has_query(const struct rf_request *request, const char *name)
{
    return rf_request_next_query(request, name, &(size_t){}, &(struct rf_slice){});
}

/* Finds `name` in a list such as "a, b...". Sets *ret_bit to a bit for its position, or to 0 if it
 * may be repeated. */
static bool find_in_list(struct rf_slice list, struct rf_slice name, uint64_t *ret_bit)
{
    for (uint64_t bit = 1; list.size > 0; bit <<= 1) {
        struct rf_slice dots = rf_scan_trim(rf_scan_until(&list, ','));
        if (rf_slice_equal(rf_scan_until(&dots, '.'), name)) {
            *ret_bit = dots.size > 0 ? 0 : bit;
            return true;
        }
    }
    return false;
}

bool rf_request_check_query(const struct rf_request *request, const char *names)
{
    uint64_t seen = 0;
    for (struct rf_slice rest = request->query; rest.size > 0;) {
        const struct rf_slice pair = rf_scan_until(&rest, '&');
        struct rf_slice name;
        if (pair.size == 0 || !decode_pair(request, pair, &name, &(struct rf_slice){})) {
            continue;
        }
        uint64_t bit = 0;
        if (!find_in_list(rf_slice_text(names), name, &bit)) {
            rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT,
                        "the parameter %s is unknown; %s%s", RF_SCAN_QUOTED(name),
                        names[0] != '\0' ? "use only these: " : "this request has none", names);
            return false;
        }
        if ((seen & bit) != 0) {
            rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT,
                        "the parameter %s is repeated; give it once", RF_SCAN_QUOTED(name));
            return false;
        }
        seen |= bit;
    }
    return true;
}

/* jansson needs about 200 bytes and 100 ns per value, and a value can be as short as 2 bytes. */
static bool has_too_many_values(const uint8_t *json, size_t size)
{
    size_t count = 0;
    bool is_in_string = false;
    for (size_t i = 0; i < size && count <= VALUES_MAX; i++) {
        is_in_string ^= json[i] == '"';
        count += !is_in_string && (json[i] == ',' || json[i] == '[' || json[i] == '{');
        i += json[i] == '\\';
    }
    return count > VALUES_MAX;
}

json_t *rf_request_json(const struct rf_request *request, size_t flags, const char *example)
{
    const struct rf_writer *body = &request->call->request.body;
    if (has_too_many_values(rf_writer_data(body), rf_writer_size(body))) {
        rf_rpc_fail(request->call, RF_CODE_TOO_LARGE,
                    "the body has too many values; the limit is %d keys", RF_WIRE_KEYS_MAX);
        return nullptr;
    }
    json_error_t error;
    json_t *json =
        json_loadb((const char *)rf_writer_data(body), rf_writer_size(body), flags, &error);
    if (json_is_object(json)) {
        return json;
    }
    char *excerpt = json == nullptr ? strstr(error.text, " near '") : nullptr;
    if (excerpt != nullptr && request->context->principal.is_admin) { /* it may be a gossip key */
        *excerpt = '\0';
    }
    rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT, "the body must be JSON such as %s: %s",
                example, json == nullptr ? error.text : "it is an array");
    json_decref(json);
    return nullptr;
}
