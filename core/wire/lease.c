/* SPDX-License-Identifier: MIT */
#include "core/wire/lease.h"

enum {
    FLAG_HOLD = 1,
    FLAG_WEIGHT = 2,
    FLAG_UNHEALTHY = 4,
    FLAGS_ALL = 7,
    NUMBERS_SIZE = 7, /* of REGISTER: flags, weight, ttl and close_grace */
    REPLY_HEAD_SIZE = 11,
};

struct reader {
    struct rf_slice rest;
    char *texts;
    bool has_failed;
};

/* Returns zeros after a failure. `size` is at most 8. */
static const uint8_t *take(struct reader *reader, size_t size)
{
    static const uint8_t zeros[8];
    if (reader->rest.size < size) {
        reader->has_failed = true;
        return zeros;
    }
    const uint8_t *bytes = reader->rest.data;
    reader->rest = rf_slice(bytes + size, reader->rest.size - size);
    return bytes;
}

/* An empty string is NULL. */
static const char *take_text(struct reader *reader, size_t size)
{
    const struct rf_slice rest = reader->rest;
    reader->has_failed |= size > rest.size || (size > 0 && memchr(rest.data, 0, size) != NULL);
    if (reader->has_failed || size == 0) {
        return NULL;
    }
    char *text = memcpy(reader->texts, rest.data, size);
    text[size] = '\0';
    reader->texts += size + 1;
    reader->rest = rf_slice(rest.data + size, rest.size - size);
    return text;
}

static const char *take_name(struct reader *reader)
{
    return take_text(reader, *take(reader, 1));
}

static bool is_put(enum rf_wire_op op)
{
    return op == RF_WIRE_REGISTER || op == RF_WIRE_REGISTER_CHECKED;
}

static void take_check(struct reader *reader, struct rf_lease_request *lease)
{
    lease->check_settings.interval_ms = rf_load_le32(take(reader, 4));
    lease->check_settings.timeout_ms = rf_load_le32(take(reader, 4));
    lease->check_settings.fall = *take(reader, 1);
    lease->check_settings.rise = *take(reader, 1);
    lease->failure = (enum rf_failure) * take(reader, 1);
}

static void take_fields(struct reader *reader, struct rf_wire_lease_request *request)
{
    struct rf_lease_request *lease = &request->lease;
    const uint8_t *numbers = take(reader, NUMBERS_SIZE);
    request->is_held = (numbers[0] & FLAG_HOLD) != 0;
    lease->has_weight = (numbers[0] & FLAG_WEIGHT) != 0;
    lease->is_unhealthy = (numbers[0] & FLAG_UNHEALTHY) != 0;
    lease->weight = rf_load_le16(numbers + 1);
    lease->ttl_s = rf_load_le16(numbers + 3);
    lease->close_grace_s = rf_load_le16(numbers + 5);
    if (request->op == RF_WIRE_REGISTER_CHECKED) {
        take_check(reader, lease);
    }
    lease->check = take_name(reader);
    lease->placement = take_name(reader);
    lease->hash_key = take_name(reader);
    lease->output = take_name(reader);
    reader->has_failed |= numbers[0] > FLAGS_ALL || reader->rest.size >= RF_META_TEXT_SIZE;
    lease->meta = take_text(reader, reader->rest.size);
}

int rf_wire_lease_request_decode(uint8_t op, const uint8_t *payload, size_t size,
                                 struct rf_wire_lease_request *ret, struct rf_error *err)
{
    struct reader reader = {.rest = rf_slice(payload, size), .texts = ret->texts};
    struct rf_lease_request *lease = &ret->lease;
    ret->op = (enum rf_wire_op)op;
    *lease = (struct rf_lease_request){.op = is_put(ret->op) ? RF_LEASE_PUT : RF_LEASE_DELETE,
                                       .has_crashed = op == RF_WIRE_DEREGISTER_CRASHED};
    ret->is_held = false;
    lease->group = take_name(&reader);
    lease->id = take_name(&reader);
    lease->instance = rf_load_le64(take(&reader, 8));
    lease->addr = take_name(&reader);
    if (is_put(ret->op)) {
        take_fields(&reader, ret);
    }
    if (reader.has_failed || reader.rest.size > 0) {
        return rf_error_set(
            err, RF_EMALFORMED,
            "%s of %zu bytes has a wrong size, an unknown flag, or a NUL in a string",
            is_put(ret->op) ? "REGISTER" : "DEREGISTER", size);
    }
    return 0;
}

static uint8_t *put_name(uint8_t *at, const char *text)
{
    const size_t size = text == NULL ? 0 : strlen(text);
    RF_ASSERT(size <= RF_NAME_SIZE_MAX);
    *at++ = (uint8_t)size;
    return size == 0 ? at : mempcpy(at, text, size);
}

static uint8_t *put_check(uint8_t *at, const struct rf_lease_request *lease)
{
    rf_store_le32(at, lease->check_settings.interval_ms);
    rf_store_le32(at + 4, lease->check_settings.timeout_ms);
    at[8] = (uint8_t)lease->check_settings.fall;
    at[9] = (uint8_t)lease->check_settings.rise;
    at[10] = (uint8_t)lease->failure;
    return at + RF_WIRE_LEASE_CHECK_SIZE;
}

static uint8_t *put_fields(uint8_t *at, enum rf_wire_op op, const struct rf_lease_request *lease,
                           bool is_held)
{
    at[0] = (uint8_t)((is_held ? FLAG_HOLD : 0) | (lease->has_weight ? FLAG_WEIGHT : 0) |
                      (lease->is_unhealthy ? FLAG_UNHEALTHY : 0));
    rf_store_le16(at + 1, (uint16_t)lease->weight);
    rf_store_le16(at + 3, (uint16_t)lease->ttl_s);
    rf_store_le16(at + 5, (uint16_t)lease->close_grace_s);
    at += NUMBERS_SIZE;
    at = put_name(op == RF_WIRE_REGISTER_CHECKED ? put_check(at, lease) : at, lease->check);
    at = put_name(at, lease->placement);
    at = put_name(at, lease->hash_key);
    at = put_name(at, lease->output);
    const size_t meta_size = lease->meta == NULL ? 0 : strlen(lease->meta);
    RF_ASSERT(meta_size < RF_META_TEXT_SIZE);
    return meta_size == 0 ? at : mempcpy(at, lease->meta, meta_size);
}

enum rf_wire_op rf_wire_lease_op(const struct rf_lease_request *lease)
{
    if (lease->op == RF_LEASE_DELETE) {
        return lease->has_crashed ? RF_WIRE_DEREGISTER_CRASHED : RF_WIRE_DEREGISTER;
    }
    return rf_check_settings_are_set(&lease->check_settings) || lease->failure != RF_FAILURE_ERROR
               ? RF_WIRE_REGISTER_CHECKED
               : RF_WIRE_REGISTER;
}

size_t rf_wire_lease_request_encode(uint8_t out[RF_WIRE_LEASE_REQUEST_SIZE_MAX], enum rf_wire_op op,
                                    uint32_t request_id, const struct rf_lease_request *lease,
                                    bool is_held)
{
    uint8_t *at = put_name(put_name(out + RF_WIRE_HEADER_SIZE, lease->group), lease->id);
    rf_store_le64(at, lease->instance);
    at = put_name(at + 8, lease->addr);
    if (is_put(op)) {
        at = put_fields(at, op, lease, is_held);
    }
    const size_t size = (size_t)(at - out);
    rf_wire_header_store(out, op, RF_WIRE_OK, request_id, size - RF_WIRE_HEADER_SIZE);
    return size;
}

size_t rf_wire_lease_reply_encode(uint8_t out[RF_WIRE_LEASE_REPLY_SIZE_MAX], enum rf_wire_op op,
                                  uint32_t request_id, const struct rf_wire_lease_reply *reply)
{
    RF_ASSERT(reply->message.size <= RF_WIRE_ERROR_TEXT_SIZE_MAX);
    const size_t size = REPLY_HEAD_SIZE + reply->message.size;
    uint8_t *payload = out + RF_WIRE_HEADER_SIZE;
    rf_wire_header_store(out, op, RF_WIRE_OK, request_id, size);
    payload[0] = (uint8_t)reply->result;
    rf_store_le64(payload + 1, reply->instance);
    rf_store_le16(payload + 9, reply->ttl_s);
    if (reply->message.size > 0) {
        memcpy(payload + REPLY_HEAD_SIZE, reply->message.data, reply->message.size);
    }
    return RF_WIRE_HEADER_SIZE + size;
}

int rf_wire_lease_reply_decode(const uint8_t *payload, size_t size, struct rf_wire_lease_reply *ret,
                               struct rf_error *err)
{
    if (size < REPLY_HEAD_SIZE || size > REPLY_HEAD_SIZE + RF_WIRE_ERROR_TEXT_SIZE_MAX ||
        payload[0] > RF_WIRE_LEASE_INVALID) {
        return rf_error_set(err, RF_EMALFORMED,
                            "lease reply of %zu bytes has a wrong size or an unknown result", size);
    }
    *ret = (struct rf_wire_lease_reply){
        .result = (enum rf_wire_lease_result)payload[0],
        .instance = rf_load_le64(payload + 1),
        .ttl_s = rf_load_le16(payload + 9),
        .message = rf_slice(payload + REPLY_HEAD_SIZE, size - REPLY_HEAD_SIZE),
    };
    return 0;
}
