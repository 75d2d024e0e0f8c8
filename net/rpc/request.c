/* SPDX-License-Identifier: MIT */
#include "net/rpc/request.h"

#include "net/base/scan.h"

enum { VALUES_MAX = RF_WIRE_KEYS_MAX + 64 }; /* of a body: the keys, and fields that we ignore */

/* Percent-decodes `text` to *room, and moves that on. A '+' becomes `plus`. */
static bool decode(struct rf_slice text, char plus, uint8_t **room, struct rf_slice *ret_text)
{
    const char *in = (const char *)text.data;
    if (plus == '+' && memchr(in, '%', text.size) == NULL) { /* most paths */
        *ret_text = text;
        return true;
    }
    size_t size = 0;
    for (size_t i = 0; i < text.size; i++) {
        uint64_t byte = (uint8_t)(in[i] == '+' ? plus : in[i]);
        if (byte == '%') {
            struct rf_slice digits = rf_slice(in + i + 1, 2);
            i += 2;
            if (i >= text.size || !rf_scan_number(&digits, 16, &byte) || digits.size > 0) {
                return false;
            }
        }
        (*room)[size++] = (uint8_t)byte;
    }
    *ret_text = rf_slice(*room, size);
    *room += size;
    return true;
}

static struct rf_slice *find_parameter(struct rf_query *query, struct rf_slice name)
{
    return rf_scan_is(name, "group")     ? &query->group
           : rf_scan_is(name, "key")     ? &query->key
           : rf_scan_is(name, "n")       ? &query->n
           : rf_scan_is(name, "since")   ? &query->since
           : rf_scan_is(name, "wait")    ? &query->wait
           : rf_scan_is(name, "without") ? &query->without
                                         : NULL;
}

static const char missing[] = "";

/* As Go's net/url does it, which also leaves out a pair with a semicolon. */
static void take_pair(struct rf_query *query, struct rf_slice pair, uint8_t **room)
{
    struct rf_slice name;
    struct rf_slice value = pair;
    if (memchr(pair.data, ';', pair.size) != NULL ||
        !decode(rf_scan_until(&value, '='), ' ', room, &name) ||
        !decode(value, ' ', room, &value)) {
        query->wrong = pair;
        return;
    }
    struct rf_slice *parameter = find_parameter(query, name);
    if (parameter != NULL && parameter->data == (const uint8_t *)missing) {
        *parameter = value;
    }
}

bool rf_query_init(struct rf_query *query, struct rf_rpc *call,
                   const struct rf_service_context *context, struct rf_slice path,
                   struct rf_slice search)
{
    const struct rf_slice none = rf_slice(missing, 0);
    *query =
        (struct rf_query){.call = call, .context = context, .decoded = {.pool = context->pool}};
    query->group = query->key = query->n = query->since = query->wait = query->without = none;
    uint8_t *room = rf_writer_extend(&query->decoded, path.size + search.size + 1);
    if (room == NULL) {
        return false;
    }
    struct rf_slice key = path;
    if (path.size > 0 && !(decode(rf_scan_until(&key, '/'), '+', &room, &query->group) &&
                           decode(key, '+', &room, &query->key))) {
        query->wrong = path;
    }
    while (search.size > 0) {
        take_pair(query, rf_scan_until(&search, '&'), &room);
    }
    return true;
}

void rf_query_fini(struct rf_query *query)
{
    rf_writer_clear(&query->decoded);
}

/* jansson takes some 200 bytes and 100 ns for a value, which may have 2 bytes. */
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

json_t *rf_query_body(const struct rf_query *query, const char *example)
{
    const struct rf_writer *body = &query->call->request.body;
    if (has_too_many_values(rf_writer_data(body), rf_writer_size(body))) {
        rf_rpc_fail(query->call, 413, "the body has too many values; allowed are %d keys",
                    RF_WIRE_KEYS_MAX);
        return NULL;
    }
    json_error_t error;
    json_t *json = json_loadb((const char *)rf_writer_data(body), rf_writer_size(body),
                              JSON_ALLOW_NUL, &error);
    if (json_is_object(json)) {
        return json;
    }
    rf_rpc_fail(query->call, 400, "the body must be JSON such as %s: %s", example,
                json == NULL ? error.text : "it is an array");
    json_decref(json);
    return NULL;
}
