/* SPDX-License-Identifier: MIT
 *
 * fuzz_http2.c - events into the server's side of HTTP/2. dialogue.h explains the input.
 *
 * Whatever comes, the output must be complete frames from SETTINGS to GOAWAY. Headers must decode,
 * and each reply must have its parts in order, with a body of the size that it announced.
 */
#include <sys/param.h>

#include <nghttp2/nghttp2.h>

#include "core/encoding/bytes.h"
#include "net/base/scan.h"
#include "net/protocol/http2/http2.h"
#include "tests/fuzz/dialogue.h"

constexpr int HEADER_SIZE = 9;
constexpr int PAYLOAD_SIZE_MAX = 16384;
constexpr int PREFIX_SIZE = 5;

struct frame {
    size_t size;
    uint8_t type, flags;
    uint32_t id;
    const uint8_t *payload;
};

struct reply {
    uint32_t id;
    bool has_status, has_length, is_grpc, has_grpc_status, has_ended;
    uint64_t left; /* of the body, or of a gRPC message */
    uint8_t prefix[PREFIX_SIZE];
    size_t prefix_size;
};

static struct reply replies[DIALOGUE_OUTPUT_SIZE / HEADER_SIZE];
static size_t replies_count;

static struct reply *reply_of(uint32_t id)
{
    for (size_t i = replies_count; i > 0; i--) {
        if (replies[i - 1].id == id) {
            return &replies[i - 1];
        }
    }
    replies[replies_count] = (struct reply){.id = id};
    return &replies[replies_count++];
}

static void check_field(struct reply *reply, const nghttp2_nv *field)
{
    const struct rf_slice name = {field->name, field->namelen};
    struct rf_slice value = {field->value, field->valuelen};
    RF_ASSERT(nghttp2_check_header_name(name.data, name.size));
    RF_ASSERT(nghttp2_check_header_value_rfc9113(value.data, value.size));
    RF_ASSERT(rf_scan_is(name, ":status") == !reply->has_status);
    reply->has_status = true;
    reply->is_grpc |= rf_scan_is(value, "application/grpc");
    reply->has_grpc_status |= rf_scan_is(name, "grpc-status");
    if (rf_scan_is(name, "content-length")) {
        RF_ASSERT(!reply->has_length && rf_scan_number(&value, 10, &reply->left));
        reply->has_length = true;
    }
}

static void check_headers(struct reply *reply, struct frame frame, nghttp2_hd_inflater *table)
{
    RF_ASSERT((frame.flags & NGHTTP2_FLAG_END_HEADERS) != 0);
    for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
        nghttp2_nv field;
        const ssize_t used =
            nghttp2_hd_inflate_hd2(table, &field, &flags, frame.payload, frame.size, 1);
        RF_ASSERT(used >= 0);
        frame.payload += used;
        frame.size -= (size_t)used;
        if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
            check_field(reply, &field);
        }
    }
    RF_ASSERT(nghttp2_hd_inflate_end_headers(table) == 0);
}

static void check_data(struct reply *reply, struct frame frame)
{
    for (size_t at = 0; at < frame.size && (reply->has_length || reply->is_grpc);) {
        const size_t size = MIN(reply->left, frame.size - at);
        reply->left -= size;
        at += size;
        if (size == 0) {
            RF_ASSERT(reply->is_grpc);
            reply->prefix[reply->prefix_size] = frame.payload[at++];
            reply->prefix_size = (reply->prefix_size + 1) % PREFIX_SIZE;
            reply->left = reply->prefix_size == 0 ? rf_load_be32(reply->prefix + 1) : 0;
            RF_ASSERT(reply->prefix[0] == 0);
        }
    }
}

static void check_part(struct frame frame, nghttp2_hd_inflater *table)
{
    struct reply *reply = reply_of(frame.id);
    const bool is_first = !reply->has_status;
    RF_ASSERT(frame.id % 2 == 1 && !reply->has_ended);
    reply->has_ended = (frame.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    if (frame.type == NGHTTP2_HEADERS) {
        RF_ASSERT(is_first || reply->has_ended);
        check_headers(reply, frame, table);
    } else {
        check_data(reply, frame);
    }
    RF_ASSERT(reply->has_status);
    RF_ASSERT(reply->has_grpc_status == (reply->is_grpc && reply->has_ended));
    if (reply->has_ended && !is_first) { /* the reply to HEAD ends with its first frame */
        RF_ASSERT(reply->left == 0 && reply->prefix_size == 0);
    }
}

static void check_frames(struct dialogue dialogue, nghttp2_hd_inflater *table)
{
    uint32_t last_id = UINT32_MAX; /* that a GOAWAY has named */
    const uint8_t *end = dialogue.output + dialogue.output_size;
    for (const uint8_t *at = dialogue.output; at < end;) {
        RF_ASSERT(end - at >= HEADER_SIZE);
        const struct frame frame = {rf_load_be32(at) >> 8, at[3], at[4], rf_load_be32(at + 5),
                                    at + HEADER_SIZE};
        RF_ASSERT(frame.size <= PAYLOAD_SIZE_MAX && frame.size <= (size_t)(end - frame.payload));
        RF_ASSERT(at > dialogue.output || (frame.type == NGHTTP2_SETTINGS && frame.flags == 0));
        at = frame.payload + frame.size;
        if (frame.type == NGHTTP2_HEADERS || frame.type == NGHTTP2_DATA) {
            RF_ASSERT(frame.id <= last_id);
            check_part(frame, table);
        } else if (frame.type == NGHTTP2_RST_STREAM) {
            RF_ASSERT(frame.id != 0 && frame.size == 4);
            reply_of(frame.id)->has_ended = true;
        } else if (frame.type == NGHTTP2_GOAWAY) {
            RF_ASSERT(frame.id == 0 && frame.size >= 8 && rf_load_be32(frame.payload) <= last_id);
            last_id = rf_load_be32(frame.payload);
        } else if (frame.type == NGHTTP2_WINDOW_UPDATE) {
            RF_ASSERT(frame.size == 4 && rf_load_be32(frame.payload) - 1 < INT32_MAX);
        } else if (frame.type == NGHTTP2_PING) {
            RF_ASSERT(frame.id == 0 && frame.size == 8);
        } else {
            RF_ASSERT(frame.type == NGHTTP2_SETTINGS && frame.id == 0 && frame.size % 6 == 0);
        }
    }
    RF_ASSERT(dialogue.is_gone || last_id != UINT32_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t output[DIALOGUE_OUTPUT_SIZE];
    if (size <= DIALOGUE_PLAN_SIZE) {
        return 0;
    }
    nghttp2_hd_inflater *table;
    RF_ASSERT(nghttp2_hd_inflate_new(&table) == 0);
    replies_count = 0;
    check_frames(dialogue_run(&rf_http2_protocol, data, data + DIALOGUE_PLAN_SIZE,
                              size - DIALOGUE_PLAN_SIZE, output),
                 table);
    nghttp2_hd_inflate_del(table);
    return 0;
}
