/* SPDX-License-Identifier: MIT
 *
 * request.c - decodes and encodes requests, and encodes raw frames.
 */
#include "core/wire/wire.h"

#include <errno.h>
#include <sys/param.h>

constexpr int COUNT_SIZE = 2; /* after the group, in MATCH_MANY and OWNERS */
/* after the group, in MATCH_WITH: the cost, and the size of the zone */
constexpr int OPTIONS_HEAD_SIZE = 3;
constexpr int WATCH_TAIL_SIZE = 16; /* after the group: instance, version */

/* ---- decoding of requests ---- */

int rf_match_options_check(const struct rf_match_options *options, struct rf_error *err)
{
    if (options->cost > RF_COST_MAX) {
        return rf_error_set(err, -EINVAL, "cost %u: allowed 1..%d", options->cost, RF_COST_MAX);
    }
    if (options->cost > 0 && !options->spread) {
        return rf_error_set(err, -EINVAL, "cost %u: it has no effect unless spread is set too",
                            options->cost);
    }
    return options->zone.size > 0 ? rf_zone_check(options->zone, err) : 0;
}

int rf_wire_match_with_request_decode(const uint8_t *payload, size_t size,
                                      struct rf_wire_match_with_request *ret, struct rf_error *err)
{
    struct rf_wire_match_request head;
    const int code = rf_wire_match_request_decode(payload, size, &head, err);
    if (code < 0) {
        return code;
    }
    const struct rf_slice rest = head.key;
    if (rest.size < OPTIONS_HEAD_SIZE || rest.size - OPTIONS_HEAD_SIZE < rest.data[2]) {
        return rf_error_set(err, RF_EMALFORMED, "the cost or the zone is truncated");
    }
    const uint16_t cost = rf_load_le16(rest.data); /* 0: do not spread */
    const struct rf_slice zone = rf_wire_name_at(rest.data + 2);
    *ret = (struct rf_wire_match_with_request){
        head.group, rf_slice_after(rest, OPTIONS_HEAD_SIZE + zone.size), {zone, cost, cost > 0}};
    return rf_zone_check(zone, err) < 0 ? rf_error_prefix(err, RF_EMALFORMED, "match") : 0;
}

/* Decodes a group, a count of `what` and the remaining bytes, which it returns as `key`. */
static int decode_counted(const uint8_t *payload, size_t size, unsigned count_max, const char *what,
                          struct rf_wire_owners_request *ret, struct rf_error *err)
{
    struct rf_wire_match_request head;
    const int code = rf_wire_match_request_decode(payload, size, &head, err);
    if (code < 0) {
        return code;
    }
    if (head.key.size < COUNT_SIZE) {
        return rf_error_set(err, RF_EMALFORMED, "no count of %s", what);
    }
    const uint16_t count = rf_load_le16(head.key.data);
    if (count == 0) {
        return rf_error_set(err, RF_EMALFORMED, "0 %s: allowed 1..%u", what, count_max);
    }
    if (count > count_max) {
        return rf_error_set(err, RF_ELIMIT, "%u %s: allowed 1..%u", count, what, count_max);
    }
    ret->group = head.group;
    ret->key = rf_slice(head.key.data + COUNT_SIZE, head.key.size - COUNT_SIZE);
    ret->count = count;
    return 0;
}

int rf_wire_match_many_head_decode(const uint8_t *payload, size_t size,
                                   struct rf_wire_match_many_request *ret, struct rf_error *err)
{
    struct rf_wire_owners_request head = {};
    const int code = decode_counted(payload, size, RF_WIRE_KEYS_MAX, "keys", &head, err);
    if (code < 0) {
        return code;
    }
    ret->group = head.group;
    ret->count = head.count;
    ret->keys = (struct rf_wire_cursor){head.key.data, head.count};
    ret->keys_end = payload + size;
    return 0;
}

int rf_wire_match_many_request_decode(const uint8_t *payload, size_t size,
                                      struct rf_wire_match_many_request *ret, struct rf_error *err)
{
    struct rf_wire_match_many_request many;
    struct rf_slice key;
    int code = rf_wire_match_many_head_decode(payload, size, &many, err);
    if (code < 0) {
        return code;
    }
    struct rf_wire_cursor keys = many.keys;
    while (keys.left > 0) {
        if (!rf_wire_keys_take(&keys, many.keys_end, &key)) {
            return rf_error_set(err, RF_EMALFORMED, "key %u of %u is truncated",
                                many.count - keys.left, many.count);
        }
    }
    if (keys.at != many.keys_end) {
        return rf_error_set(err, RF_EMALFORMED, "%td bytes after the last key",
                            many.keys_end - keys.at);
    }
    *ret = many;
    return 0;
}

int rf_wire_owners_request_decode(const uint8_t *payload, size_t size,
                                  struct rf_wire_owners_request *ret, struct rf_error *err)
{
    return decode_counted(payload, size, RF_WIRE_OWNERS_MAX, "owners", ret, err);
}

/* Decodes a pagination cursor, which must end the payload. */
static int decode_after(const uint8_t *payload, size_t size, struct rf_slice *ret_after,
                        struct rf_error *err)
{
    if (size == 0) {
        return rf_error_set(err, RF_EMALFORMED, "no cursor");
    }
    if (size != (size_t)payload[0] + 1) {
        return rf_error_set(err, RF_EMALFORMED, "cursor of %u bytes, but %zu remain", payload[0],
                            size - 1);
    }
    *ret_after = rf_slice(payload + 1, payload[0]);
    return 0;
}

int rf_wire_members_request_decode(const uint8_t *payload, size_t size,
                                   struct rf_wire_members_request *ret, struct rf_error *err)
{
    struct rf_wire_match_request head;
    struct rf_slice after;
    int code = rf_wire_match_request_decode(payload, size, &head, err);
    if (code == 0) {
        code = decode_after(head.key.data, head.key.size, &after, err);
    }
    if (code == 0) {
        ret->group = head.group;
        ret->after = after;
    }
    return code;
}

int rf_wire_groups_request_decode(const uint8_t *payload, size_t size, struct rf_slice *ret_after,
                                  struct rf_error *err)
{
    return decode_after(payload, size, ret_after, err);
}

int rf_wire_info_request_decode(size_t size, struct rf_error *err)
{
    if (size != 0) {
        return rf_error_set(err, RF_EMALFORMED, "%zu bytes of payload: info has none", size);
    }
    return 0;
}

int rf_wire_ping_request_decode(size_t size, struct rf_error *err)
{
    if (size > RF_WIRE_PING_SIZE_MAX) {
        return rf_error_set(err, RF_ELIMIT, "ping of %zu bytes: allowed 0..%d", size,
                            RF_WIRE_PING_SIZE_MAX);
    }
    return 0;
}

int rf_wire_watch_request_decode(const uint8_t *payload, size_t size,
                                 struct rf_wire_watch_request *ret, struct rf_error *err)
{
    struct rf_wire_match_request head;
    int code = rf_wire_match_request_decode(payload, size, &head, err);
    if (code < 0) {
        return code;
    }
    if (head.key.size != WATCH_TAIL_SIZE) {
        return rf_error_set(err, RF_EMALFORMED, "%zu bytes after the group: must be %d",
                            head.key.size, WATCH_TAIL_SIZE);
    }
    const uint8_t *tail = head.key.data;
    *ret = (struct rf_wire_watch_request){
        .group = head.group, .instance = rf_load_le64(tail), .version = rf_load_le64(tail + 8)};
    return 0;
}

/* ---- encoding of requests ---- */

/* Writes the header. Returns the payload's address, or NULL if the frame is too large. */
static uint8_t *begin(uint8_t *out, size_t out_size, size_t frame_size_max, enum rf_wire_op op,
                      uint32_t request_id, size_t payload_size)
{
    size_t size_max = MIN(out_size, frame_size_max);
    if (size_max < RF_WIRE_HEADER_SIZE || payload_size > size_max - RF_WIRE_HEADER_SIZE) {
        return nullptr;
    }
    rf_wire_header_store(out, op, RF_WIRE_OK, request_id, payload_size);
    return out + RF_WIRE_HEADER_SIZE;
}

static uint8_t *put(uint8_t *at, struct rf_slice bytes)
{
    if (bytes.size > 0) { /* data may be NULL then */
        memcpy(at, bytes.data, bytes.size);
    }
    return at + bytes.size;
}

static uint8_t *put_name(uint8_t *at, struct rf_slice name)
{
    *at = (uint8_t)name.size;
    return put(at + 1, name);
}

static void assert_group(struct rf_slice group)
{
    RF_ASSERT(group.size >= 1 && group.size <= RF_NAME_SIZE_MAX);
}

size_t rf_wire_match_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                    struct rf_slice group, struct rf_slice key)
{
    assert_group(group);
    if (key.size > RF_WIRE_REQUEST_SIZE_MAX) {
        return 0;
    }
    uint8_t *at = begin(out, out_size, RF_WIRE_REQUEST_SIZE_MAX, RF_WIRE_MATCH, request_id,
                        1 + group.size + key.size);
    if (at == nullptr) {
        return 0;
    }
    at = put(put_name(at, group), key);
    return (size_t)(at - out);
}

size_t rf_wire_match_with_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                         const struct rf_wire_match_with_request *request)
{
    const struct rf_match_options *options = &request->options;
    assert_group(request->group);
    uint8_t *at =
        begin(out, out_size, RF_WIRE_REQUEST_SIZE_MAX, RF_WIRE_MATCH_WITH, request_id,
              1 + request->group.size + OPTIONS_HEAD_SIZE + options->zone.size + request->key.size);
    if (at == nullptr) {
        return 0;
    }
    at = put_name(at, request->group);
    rf_store_le16(at, (uint16_t)(options->cost > 0 ? options->cost : options->spread));
    at = put(put_name(at + 2, options->zone), request->key);
    return (size_t)(at - out);
}

size_t rf_wire_match_many_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                         struct rf_slice group, const struct rf_slice *keys,
                                         size_t keys_count)
{
    assert_group(group);
    RF_ASSERT(keys_count >= 1 && keys_count <= RF_WIRE_KEYS_MAX);
    size_t payload_size = 1 + group.size + COUNT_SIZE;
    for (size_t i = 0; i < keys_count; i++) {
        if (keys[i].size > UINT16_MAX) {
            return 0;
        }
        payload_size += 2 + keys[i].size;
    }
    uint8_t *at = begin(out, out_size, RF_WIRE_REQUEST_SIZE_MAX, RF_WIRE_MATCH_MANY, request_id,
                        payload_size);
    if (at == nullptr) {
        return 0;
    }
    at = put_name(at, group);
    rf_store_le16(at, (uint16_t)keys_count);
    at += COUNT_SIZE;
    for (size_t i = 0; i < keys_count; i++) {
        rf_store_le16(at, (uint16_t)keys[i].size);
        at = put(at + 2, keys[i]);
    }
    return (size_t)(at - out);
}

size_t rf_wire_owners_request_encode(uint8_t *out, size_t out_size, enum rf_wire_op op,
                                     uint32_t request_id, struct rf_slice group,
                                     struct rf_slice key, size_t count)
{
    assert_group(group);
    RF_ASSERT(count >= 1 && count <= RF_WIRE_OWNERS_MAX);
    if (key.size > RF_WIRE_REQUEST_SIZE_MAX) {
        return 0;
    }
    uint8_t *at = begin(out, out_size, RF_WIRE_REQUEST_SIZE_MAX, op, request_id,
                        1 + group.size + COUNT_SIZE + key.size);
    if (at == nullptr) {
        return 0;
    }
    at = put_name(at, group);
    rf_store_le16(at, (uint16_t)count);
    at = put(at + COUNT_SIZE, key);
    return (size_t)(at - out);
}

size_t rf_wire_members_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                      struct rf_slice group, struct rf_slice after)
{
    assert_group(group);
    RF_ASSERT(after.size <= RF_NAME_SIZE_MAX);
    uint8_t *at = begin(out, out_size, RF_WIRE_REQUEST_SIZE_MAX, RF_WIRE_MEMBERS, request_id,
                        2 + group.size + after.size);
    if (at == nullptr) {
        return 0;
    }
    at = put_name(put_name(at, group), after);
    return (size_t)(at - out);
}

size_t rf_wire_groups_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                     struct rf_slice after)
{
    RF_ASSERT(after.size <= RF_NAME_SIZE_MAX);
    uint8_t *at =
        begin(out, out_size, RF_WIRE_REQUEST_SIZE_MAX, RF_WIRE_GROUPS, request_id, 1 + after.size);
    if (at == nullptr) {
        return 0;
    }
    at = put_name(at, after);
    return (size_t)(at - out);
}

size_t rf_wire_info_request_encode(uint8_t *out, size_t out_size, uint32_t request_id)
{
    uint8_t *at = begin(out, out_size, RF_WIRE_REQUEST_SIZE_MAX, RF_WIRE_INFO, request_id, 0);
    return at == nullptr ? 0 : RF_WIRE_HEADER_SIZE;
}

size_t rf_wire_watch_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                    const struct rf_wire_watch_request *request)
{
    assert_group(request->group);
    uint8_t *at = begin(out, out_size, RF_WIRE_REQUEST_SIZE_MAX, RF_WIRE_WATCH, request_id,
                        1 + request->group.size + WATCH_TAIL_SIZE);
    if (at == nullptr) {
        return 0;
    }
    at = put_name(at, request->group);
    rf_store_le64(at, request->instance);
    rf_store_le64(at + 8, request->version);
    return (size_t)(at + WATCH_TAIL_SIZE - out);
}

size_t rf_wire_frame_encode(uint8_t *out, size_t out_size, enum rf_wire_op op,
                            enum rf_wire_status status, uint32_t request_id,
                            struct rf_slice payload)
{
    uint8_t *at = begin(out, out_size, RF_WIRE_REPLY_SIZE_MAX, op, request_id, payload.size);
    if (at == nullptr) {
        return 0;
    }
    rf_wire_header_store(out, op, status, request_id, payload.size);
    at = put(at, payload);
    return (size_t)(at - out);
}

size_t rf_wire_error_encode(uint8_t *out, size_t out_size, uint8_t op, enum rf_wire_status status,
                            uint32_t request_id, const char *text)
{
    RF_ASSERT(status != RF_WIRE_OK);
    struct rf_slice payload = rf_slice(text, strnlen(text, RF_WIRE_ERROR_TEXT_SIZE_MAX));
    return rf_wire_frame_encode(out, out_size, (enum rf_wire_op)op, status, request_id, payload);
}
