/* SPDX-License-Identifier: MIT */
#include "core/wire/member.h"

/* The status byte of a record. */
constexpr int STATUS_STATE = 0x0f;
constexpr int STATUS_UNHEALTHY = 0x10;
constexpr int STATUS_IN_PANIC = 0x20;
constexpr int STATUS_REBALANCING_OFF = 0x40;

/* The flags of REGISTER. */
constexpr int FLAG_HOLD = 1;
constexpr int FLAG_WEIGHT = 2;
constexpr int FLAG_UNHEALTHY = 4;
constexpr int FLAG_HOLD_UNCONFIRMED = 8;
constexpr int FLAG_LOAD = 16;
constexpr int FLAGS_ALL = 31;

constexpr int REPLY_HEAD_SIZE = 11;

/* ---- fields ---- */

struct reader {
    struct rf_slice rest;
    char *texts;
    bool has_failed;
};

/* Reads a little-endian number of 1..8 bytes. Returns 0 after a failure. */
static uint64_t take_number(struct reader *reader, size_t size)
{
    uint8_t bytes[8] = {};
    reader->has_failed |= reader->rest.size < size;
    if (!reader->has_failed) {
        memcpy(bytes, reader->rest.data, size);
        reader->rest = rf_slice_after(reader->rest, size);
    }
    return rf_load_le64(bytes);
}

/* An empty string is NULL. */
static const char *take_text(struct reader *reader, size_t size)
{
    const struct rf_slice rest = reader->rest;
    reader->has_failed |= size > rest.size || (size > 0 && memchr(rest.data, 0, size) != nullptr);
    if (reader->has_failed || size == 0) {
        return nullptr;
    }
    char *text = memcpy(reader->texts, rest.data, size);
    text[size] = '\0';
    reader->texts += size + 1;
    reader->rest = rf_slice(rest.data + size, rest.size - size);
    return text;
}

static const char *take_name(struct reader *reader)
{
    return take_text(reader, take_number(reader, 1));
}

static const char *take_meta(struct reader *reader, size_t size)
{
    reader->has_failed |= size >= RF_META_TEXT_SIZE;
    return take_text(reader, size);
}

static uint8_t *put_number(uint8_t *at, uint64_t number, size_t size)
{
    uint8_t bytes[8];
    rf_store_le64(bytes, number);
    return mempcpy(at, bytes, size);
}

/* Writes a string after its length, which has `length_size` bytes. NULL is empty. */
static uint8_t *put_text(uint8_t *at, const char *text, size_t length_size)
{
    const size_t size = text == nullptr ? 0 : strlen(text);
    RF_ASSERT(size <= (length_size == 1 ? RF_NAME_SIZE_MAX : RF_META_TEXT_SIZE - 1));
    at = put_number(at, size, length_size);
    return size == 0 ? at : mempcpy(at, text, size);
}

/* ---- the member record ---- */

static bool has_load_fields(const struct rf_member *member)
{
    return member->load != 0 || member->disabled_points != nullptr;
}

/* These two are the same in REGISTER. */
static uint8_t *put_load_fields(uint8_t *at, const struct rf_member *member)
{
    return put_text(put_number(at, member->load, 8), member->disabled_points, 2);
}

static void take_load_fields(struct reader *reader, struct rf_member *member)
{
    member->load = take_number(reader, 8);
    const size_t size = take_number(reader, 2);
    reader->has_failed |= size > RF_DISABLED_SIZE_MAX;
    member->disabled_points = take_text(reader, size);
    reader->has_failed |= !rf_disabled_is_valid(member->disabled_points);
}

static uint8_t *put_marks(uint8_t *at, const struct rf_member *member)
{
    const size_t count = rf_pins_count(member->pins);
    RF_ASSERT(count <= RF_PINS_MAX);
    at = put_number(at, member->marked_weight, 2);
    at = put_number(at, count, 2);
    for (size_t i = 0; i < count; i++) {
        at = put_number(at, rf_pins_at(member->pins, i), 8);
    }
    return at;
}

static void take_marks(struct reader *reader, struct rf_wire_member *ret)
{
    ret->member.marked_weight = (uint32_t)take_number(reader, 2);
    const size_t count = take_number(reader, 2);
    reader->has_failed |= count > RF_PINS_MAX;
    uint64_t previous = 0;
    for (size_t i = 0; i < count && !reader->has_failed; i++) {
        const uint64_t position = take_number(reader, 8);
        reader->has_failed |= i > 0 && position <= previous;
        ret->member.pins = rf_pins_set_last(ret->pins, i, position);
        previous = position;
    }
}

size_t rf_wire_member_encode(uint8_t out[RF_WIRE_MEMBER_SIZE_MAX], const struct rf_member *member)
{
    const unsigned status = member->state | (member->is_unhealthy ? STATUS_UNHEALTHY : 0) |
                            (member->in_panic ? STATUS_IN_PANIC : 0) |
                            (member->is_rebalancing_off ? STATUS_REBALANCING_OFF : 0);
    uint8_t *at = put_text(out + RF_WIRE_MEMBER_HEAD_SIZE, member->id, 1);
    at = put_text(at, member->addr, 1);
    at = put_number(at, member->weight, 2);
    at = put_number(at, status, 1);
    at = put_text(at, member->hash_key, 1);
    at = put_number(at, member->source, 1);
    at = put_number(at, member->reason, 1);
    at = put_number(at, member->ttl_s, 4);
    at = put_number(at, member->since_ms, 8);
    at = put_number(at, member->instance, 8);
    at = put_text(at, member->output, 1);
    at = put_text(at, member->meta, 2);
    at = put_number(at, member->failure, 1);
    if (member->marked_weight != 0 || member->pins != nullptr || has_load_fields(member)) {
        at = put_marks(at, member);
    }
    if (has_load_fields(member)) {
        at = put_load_fields(at, member);
    }
    rf_store_le16(out, (uint16_t)(at - out - RF_WIRE_MEMBER_HEAD_SIZE));
    return (size_t)(at - out);
}

size_t rf_wire_member_decode(struct rf_slice bytes, struct rf_wire_member *ret)
{
    struct reader reader = {.rest = bytes, .texts = ret->texts};
    struct rf_member *member = &ret->member;
    *member = (struct rf_member){.has_weight = true};
    ret->is_removed = false;
    const size_t size = take_number(&reader, RF_WIRE_MEMBER_HEAD_SIZE);
    if (size > reader.rest.size) {
        return 0;
    }
    reader.rest.size = size;
    member->id = take_name(&reader);
    member->addr = take_name(&reader);
    member->weight = (uint32_t)take_number(&reader, 2);
    const uint64_t status = take_number(&reader, 1);
    const bool is_known = (status & STATUS_STATE) < RF_MEMBER_STATES_COUNT;
    member->state = is_known ? (enum rf_member_state)(status & STATUS_STATE) : RF_MEMBER_DRAINING;
    member->is_unhealthy = (status & STATUS_UNHEALTHY) != 0;
    member->in_panic = is_known && (status & STATUS_IN_PANIC) != 0;
    member->is_rebalancing_off = (status & STATUS_REBALANCING_OFF) != 0;
    member->hash_key = take_name(&reader);
    member->source = (enum rf_member_source)take_number(&reader, 1);
    member->reason = (enum rf_member_reason)take_number(&reader, 1);
    member->ttl_s = (uint32_t)take_number(&reader, 4);
    member->since_ms = take_number(&reader, 8);
    member->instance = take_number(&reader, 8);
    member->output = take_name(&reader);
    member->meta = take_meta(&reader, take_number(&reader, 2));
    const uint64_t failure = take_number(&reader, 1);
    member->failure = failure < RF_FAILURES_COUNT ? (enum rf_failure)failure : RF_FAILURE_ERROR;
    if (reader.rest.size > 0) {
        take_marks(&reader, ret);
    }
    if (reader.rest.size > 0) {
        take_load_fields(&reader, member);
    }
    return reader.has_failed ? 0 : RF_WIRE_MEMBER_HEAD_SIZE + size;
}

/* ---- REGISTER and DEREGISTER ---- */

static void take_fields(struct reader *reader, struct rf_wire_lease_request *ret)
{
    struct rf_lease *lease = &ret->request.lease;
    struct rf_member *member = &lease->member;
    ret->request.sequence = take_number(reader, 8);
    const uint64_t flags = take_number(reader, 1);
    reader->has_failed |= flags > FLAGS_ALL;
    ret->request.is_held = (flags & FLAG_HOLD) != 0;
    ret->request.holds_unconfirmed = (flags & FLAG_HOLD_UNCONFIRMED) != 0;
    member->has_weight = (flags & FLAG_WEIGHT) != 0;
    member->is_unhealthy = (flags & FLAG_UNHEALTHY) != 0;
    member->weight = (uint32_t)take_number(reader, 2);
    member->ttl_s = (uint32_t)take_number(reader, 2);
    lease->close_grace_s = (uint32_t)take_number(reader, 2);
    lease->check_settings.interval_ms = (uint32_t)take_number(reader, 4);
    lease->check_settings.timeout_ms = (uint32_t)take_number(reader, 4);
    lease->check_settings.fall = (uint32_t)take_number(reader, 1);
    lease->check_settings.rise = (uint32_t)take_number(reader, 1);
    member->failure = (enum rf_failure)take_number(reader, 1);
    lease->check = take_name(reader);
    member->placement = take_name(reader);
    member->hash_key = take_name(reader);
    member->output = take_name(reader);
    if ((flags & FLAG_LOAD) != 0) {
        take_load_fields(reader, member);
        reader->has_failed |= !has_load_fields(member);
    }
    member->meta = take_meta(reader, reader->rest.size);
}

int rf_wire_lease_request_decode(uint8_t op, const uint8_t *payload, size_t size,
                                 struct rf_wire_lease_request *ret, struct rf_error *err)
{
    struct reader reader = {.rest = rf_slice(payload, size), .texts = ret->texts};
    struct rf_member *member = &ret->request.lease.member;
    const bool is_put = op == RF_WIRE_REGISTER;
    ret->request = (struct rf_lease_request){.op = is_put ? RF_LEASE_PUT : RF_LEASE_DELETE,
                                             .has_crashed = op == RF_WIRE_DEREGISTER_CRASHED};
    member->group = take_name(&reader);
    member->id = take_name(&reader);
    member->instance = take_number(&reader, 8);
    member->addr = take_name(&reader);
    if (is_put) {
        take_fields(&reader, ret);
    }
    if (reader.has_failed || reader.rest.size > 0) {
        return rf_error_set(
            err, RF_EMALFORMED,
            "%s of %zu bytes has a wrong size, an unknown flag, or a NUL in a string",
            is_put ? "REGISTER" : "DEREGISTER", size);
    }
    return 0;
}

static uint8_t *put_fields(uint8_t *at, const struct rf_lease_request *request)
{
    const struct rf_lease *lease = &request->lease;
    const struct rf_member *member = &lease->member;
    const unsigned flags = (request->is_held ? FLAG_HOLD : 0) |
                           (request->holds_unconfirmed ? FLAG_HOLD_UNCONFIRMED : 0) |
                           (has_load_fields(member) ? FLAG_LOAD : 0) |
                           (member->has_weight ? FLAG_WEIGHT : 0) |
                           (member->is_unhealthy ? FLAG_UNHEALTHY : 0);
    at = put_number(at, request->sequence, 8);
    at = put_number(at, flags, 1);
    at = put_number(at, member->weight, 2);
    at = put_number(at, member->ttl_s, 2);
    at = put_number(at, lease->close_grace_s, 2);
    at = put_number(at, lease->check_settings.interval_ms, 4);
    at = put_number(at, lease->check_settings.timeout_ms, 4);
    at = put_number(at, lease->check_settings.fall, 1);
    at = put_number(at, lease->check_settings.rise, 1);
    at = put_number(at, member->failure, 1);
    at = put_text(at, lease->check, 1);
    at = put_text(at, member->placement, 1);
    at = put_text(at, member->hash_key, 1);
    at = put_text(at, member->output, 1);
    if (has_load_fields(member)) {
        at = put_load_fields(at, member);
    }
    return put_text(at, member->meta, 0); /* it ends with the payload */
}

enum rf_wire_op rf_wire_lease_op(const struct rf_lease_request *request)
{
    if (request->op == RF_LEASE_DELETE) {
        return request->has_crashed ? RF_WIRE_DEREGISTER_CRASHED : RF_WIRE_DEREGISTER;
    }
    return RF_WIRE_REGISTER;
}

size_t rf_wire_lease_request_encode(uint8_t out[RF_WIRE_LEASE_REQUEST_SIZE_MAX],
                                    uint32_t request_id, const struct rf_lease_request *request)
{
    const struct rf_member *member = &request->lease.member;
    uint8_t *at = put_text(out + RF_WIRE_HEADER_SIZE, member->group, 1);
    at = put_text(at, member->id, 1);
    at = put_number(at, member->instance, 8);
    at = put_text(at, member->addr, 1);
    if (request->op == RF_LEASE_PUT) {
        at = put_fields(at, request);
    }
    const size_t size = (size_t)(at - out);
    rf_wire_header_store(out, rf_wire_lease_op(request), RF_WIRE_OK, request_id,
                         size - RF_WIRE_HEADER_SIZE);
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
