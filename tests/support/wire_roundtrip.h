/* SPDX-License-Identifier: MIT
 *
 * wire_roundtrip.h - decodes a frame of the binary protocol, visits all its fields, and encodes it
 * again.
 *
 * The encoding is canonical, so every accepted frame must be reproduced byte for byte. Tests and
 * fuzzers thus need no second implementation. The exception is a frame with additions of a later
 * release, which a decoder skips: its result is RF_EUNSUPPORTED.
 */
#pragma once

#include <stdlib.h>

#include "core/wire/member.h"

/* Not to be taken for any code of a decoder. */
constexpr int WIRE_ROUNDTRIP_DIFFERS = 1;

static inline bool wire_same(const uint8_t *frame, size_t size, const uint8_t *again,
                             size_t again_size)
{
    return size == again_size && memcmp(frame, again, size) == 0;
}

/* Bytes that the decoder has let through must all be readable. */
static inline unsigned wire_touch(struct rf_slice bytes)
{
    unsigned sum = 0;
    for (size_t i = 0; i < bytes.size; i++) {
        sum += ((const uint8_t *)bytes.data)[i];
    }
    return sum;
}

/* The lease encoders need the space of their largest frame. */
static inline long wire_copy_frame(const uint8_t *frame, size_t size, uint8_t *out, size_t out_size)
{
    if (size > out_size) {
        return 0;
    }
    memcpy(out, frame, size);
    return (long)size;
}

static inline long wire_lease_request_again(const struct rf_wire_header *header,
                                            const uint8_t *payload, uint8_t *out, size_t out_size)
{
    struct rf_wire_lease_request request;
    uint8_t frame[RF_WIRE_LEASE_REQUEST_SIZE_MAX];
    const int code =
        rf_wire_lease_request_decode(header->op, payload, header->payload_size, &request, nullptr);
    if (code < 0) {
        return code;
    }
    const size_t size = rf_wire_lease_request_encode(frame, header->request_id, &request.request);
    return wire_copy_frame(frame, size, out, out_size);
}

static inline long wire_lease_reply_again(const struct rf_wire_header *header,
                                          const uint8_t *payload, uint8_t *out, size_t out_size)
{
    struct rf_wire_lease_reply reply;
    uint8_t frame[RF_WIRE_LEASE_REPLY_SIZE_MAX];
    const int code = rf_wire_lease_reply_decode(payload, header->payload_size, &reply, nullptr);
    if (code < 0) {
        return code;
    }
    const size_t size =
        rf_wire_lease_reply_encode(frame, (enum rf_wire_op)header->op, header->request_id, &reply);
    return wire_copy_frame(frame, size, out, out_size);
}

/* Encodes the request at `frame` again; returns the size, 0 if it differs in size, or a code. */
static inline long wire_request_again(const struct rf_wire_header *header, const uint8_t *payload,
                                      uint8_t *out, size_t out_size)
{
    struct rf_error err;
    size_t size = header->payload_size;
    uint32_t id = header->request_id;
    int code;
    switch (header->op) {
    case RF_WIRE_MATCH: {
        struct rf_wire_match_request request;
        code = rf_wire_match_request_decode(payload, size, &request, &err);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_match_request_encode(out, out_size, id, request.group, request.key);
    }
    case RF_WIRE_MATCH_MANY: {
        struct rf_wire_match_many_request request;
        struct rf_slice keys[RF_WIRE_KEYS_MAX];
        code = rf_wire_match_many_request_decode(payload, size, &request, &err);
        if (code < 0) {
            return code;
        }
        size_t count = 0;
        while (rf_wire_keys_next(&request.keys, &keys[count])) {
            (void)wire_touch(keys[count++]);
        }
        return (long)rf_wire_match_many_request_encode(out, out_size, id, request.group, keys,
                                                       count);
    }
    case RF_WIRE_MATCH_WITH: {
        struct rf_wire_match_with_request request;
        code = rf_wire_match_with_request_decode(payload, size, &request, &err);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_match_with_request_encode(out, out_size, id, &request);
    }
    case RF_WIRE_OWNERS_ACROSS_ZONES:
    case RF_WIRE_OWNERS: {
        struct rf_wire_owners_request request;
        code = rf_wire_owners_request_decode(payload, size, &request, &err);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_owners_request_encode(out, out_size, (enum rf_wire_op)header->op, id,
                                                   request.group, request.key, request.count);
    }
    case RF_WIRE_MEMBERS: {
        struct rf_wire_members_request request;
        code = rf_wire_members_request_decode(payload, size, &request, &err);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_members_request_encode(out, out_size, id, request.group,
                                                    request.after);
    }
    case RF_WIRE_GROUPS: {
        struct rf_slice after;
        code = rf_wire_groups_request_decode(payload, size, &after, &err);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_groups_request_encode(out, out_size, id, after);
    }
    case RF_WIRE_INFO:
        code = rf_wire_info_request_decode(size, &err);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_info_request_encode(out, out_size, id);
    case RF_WIRE_PING:
        code = rf_wire_ping_request_decode(size, &err);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_frame_encode(out, out_size, RF_WIRE_PING, RF_WIRE_OK, id,
                                          rf_slice(payload, size));
    case RF_WIRE_AUTH:
        return (long)rf_wire_frame_encode(out, out_size, RF_WIRE_AUTH, RF_WIRE_OK, id,
                                          rf_slice(payload, size));
    case RF_WIRE_WATCH: {
        struct rf_wire_watch_request request;
        code = rf_wire_watch_request_decode(payload, size, &request, &err);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_watch_request_encode(out, out_size, id, &request);
    }
    case RF_WIRE_REGISTER:
    case RF_WIRE_DEREGISTER:
    case RF_WIRE_DEREGISTER_CRASHED:
        return wire_lease_request_again(header, payload, out, out_size);
    default:
        return RF_EUNSUPPORTED;
    }
}

static inline long wire_owners_again(const struct rf_wire_header *header, const uint8_t *payload,
                                     uint8_t *out, size_t out_size)
{
    struct rf_wire_owners_reply reply;
    struct rf_wire_list list;
    struct rf_wire_owner owner;
    int code = rf_wire_owners_reply_decode(payload, header->payload_size, &reply, nullptr);
    if (code == 0) {
        code = rf_wire_owners_reply_begin(&list, out, out_size, (enum rf_wire_op)header->op,
                                          header->request_id, reply.version);
    }
    while (code == 0 && rf_wire_owners_next(&reply.owners, &owner)) {
        code = rf_wire_owners_reply_add(&list, &owner);
    }
    if (code < 0) {
        return code;
    }
    return (long)rf_wire_list_end(&list, false);
}

/* Whether the valid member record from `at` to `end` has anything that only a later release writes.
 */
static inline bool wire_member_is_later(const uint8_t *at, const uint8_t *end)
{
    at += RF_WIRE_MEMBER_HEAD_SIZE;
    at += 1 + *at;     /* id */
    at += 1 + *at + 2; /* address, weight */
    const uint8_t status = *at++;
    at += 1 + *at + 22;         /* hash key, numbers */
    at += 1 + *at;              /* output */
    at += 2 + rf_load_le16(at); /* metadata */
    if (status > 0x7f || (status & 0x0f) >= RF_MEMBER_STATES_COUNT || *at++ >= RF_FAILURES_COUNT) {
        return true;
    }
    if (at == end) {
        return false;
    }
    const bool has_marks = rf_load_le32(at) != 0; /* this release leaves out empty ones */
    at += 4 + 8 * (size_t)rf_load_le16(at + 2);
    if (at == end) {
        return !has_marks;
    }
    const bool has_load = rf_load_le64(at) != 0 || rf_load_le16(at + 8) != 0;
    return !has_load || at + 10 + rf_load_le16(at + 8) != end;
}

static inline long wire_members_again(const struct rf_wire_header *header, const uint8_t *payload,
                                      uint8_t *out, size_t out_size)
{
    struct rf_wire_members_reply reply;
    struct rf_wire_list list;
    struct rf_wire_member member;
    int code = rf_wire_members_reply_decode(payload, header->payload_size, &reply, nullptr);
    if (code == 0) {
        code = rf_wire_members_reply_begin(&list, out, out_size, header->request_id, reply.version,
                                           reply.digest, reply.placement);
    }
    while (code == 0 && reply.members.left > 0) {
        const uint8_t *record = reply.members.at;
        (void)rf_wire_members_next(&reply.members, &member);
        code = wire_member_is_later(record, reply.members.at)
                   ? RF_EUNSUPPORTED
                   : rf_wire_members_reply_add(&list, &member.member);
    }
    if (code < 0) {
        return code;
    }
    return (long)rf_wire_list_end(&list, reply.more);
}

static inline long wire_groups_again(const struct rf_wire_header *header, const uint8_t *payload,
                                     uint8_t *out, size_t out_size)
{
    struct rf_wire_groups_reply reply;
    struct rf_wire_list list;
    struct rf_wire_group group;
    int code = rf_wire_groups_reply_decode(payload, header->payload_size, &reply, nullptr);
    if (code == 0) {
        code = rf_wire_groups_reply_begin(&list, out, out_size, header->request_id, reply.version,
                                          reply.digest);
    }
    while (code == 0 && rf_wire_groups_next(&reply.groups, &group)) {
        const uint16_t flags = rf_load_le16(group.name.data + group.name.size + 6);
        code = flags > 7 ? RF_EUNSUPPORTED : rf_wire_groups_reply_add(&list, &group);
    }
    if (code < 0) {
        return code;
    }
    return (long)rf_wire_list_end(&list, reply.more);
}

/* The writer takes C strings, which the reader's views are not. */
static inline const char *wire_text(struct rf_slice bytes, char *text)
{
    if (bytes.size > 0) {
        memcpy(text, bytes.data, bytes.size);
    }
    text[bytes.size] = '\0';
    return text;
}

static inline long wire_info_again(const struct rf_wire_header *header, const uint8_t *payload,
                                   uint8_t *out, size_t out_size)
{
    struct rf_wire_info_reply reply;
    struct rf_wire_list list;
    struct rf_wire_info info;
    int code = rf_wire_info_reply_decode(payload, header->payload_size, &reply, nullptr);
    if (code == 0) {
        code = rf_wire_info_reply_begin(&list, out, out_size, header->request_id);
    }
    while (code == 0 && rf_wire_info_next(&reply.entries, &info)) {
        char name[RF_NAME_SIZE_MAX + 1];
        char text[RF_WIRE_INFO_TEXT_SIZE_MAX + 1];
        (void)wire_touch(info.value);
        if (info.type == RF_WIRE_INFO_TEXT) {
            code = rf_wire_info_reply_add_text(&list, wire_text(info.name, name),
                                               wire_text(info.value, text));
        } else if (info.type == RF_WIRE_INFO_U64) {
            code = rf_wire_info_reply_add_u64(&list, wire_text(info.name, name),
                                              rf_load_le64(info.value.data));
        } else {
            return RF_EUNSUPPORTED; /* taken, but ours to skip: no encoder writes it */
        }
    }
    if (code < 0) {
        return code;
    }
    return (long)rf_wire_list_end(&list, false);
}

static inline long wire_watch_again(const struct rf_wire_header *header, const uint8_t *payload,
                                    uint8_t *out, size_t out_size)
{
    struct rf_wire_watch_reply reply;
    struct rf_wire_list list;
    struct rf_wire_member change;
    int code = rf_wire_watch_reply_decode(payload, header->payload_size, &reply, nullptr);
    if (code == 0) {
        code = rf_wire_watch_reply_begin(&list, out, out_size, header->request_id, &reply.head);
    }
    while (code == 0 && reply.changes.left > 0) {
        const uint8_t *record = reply.changes.at + 1;
        (void)rf_wire_watch_next(&reply.changes, &change);
        if (!change.is_removed && wire_member_is_later(record, reply.changes.at)) {
            return RF_EUNSUPPORTED;
        }
        code = change.is_removed
                   ? rf_wire_watch_reply_add_removed(&list, rf_slice_text(change.member.id))
                   : rf_wire_watch_reply_add_member(&list, &change.member);
    }
    if (code < 0) {
        return code;
    }
    return (long)rf_wire_list_end(&list, reply.more);
}

static inline long wire_reply_again(const struct rf_wire_header *header, const uint8_t *payload,
                                    uint8_t *out, size_t out_size)
{
    struct rf_slice bytes = {payload, header->payload_size};
    if (header->status != RF_WIRE_OK || header->op == RF_WIRE_PING ||
        header->op == RF_WIRE_GOSSIP || header->op == RF_WIRE_REGISTRIES) {
        (void)wire_touch(bytes);
        return (long)rf_wire_frame_encode(out, out_size, (enum rf_wire_op)header->op,
                                          (enum rf_wire_status)header->status, header->request_id,
                                          bytes);
    }
    switch (header->op) {
    case RF_WIRE_MATCH: {
        struct rf_wire_match_reply reply;
        int code = rf_wire_match_reply_decode(payload, header->payload_size, &reply, nullptr);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_match_reply_encode(out, out_size, header->request_id, reply.version,
                                                &reply.owner);
    }
    case RF_WIRE_MATCH_WITH: {
        struct rf_wire_choice reply;
        int code = rf_wire_choice_decode(payload, header->payload_size, &reply, nullptr);
        if (code < 0) {
            return code;
        }
        return (long)rf_wire_choice_encode(out, out_size, header->request_id, &reply);
    }
    case RF_WIRE_OWNERS_ACROSS_ZONES:
    case RF_WIRE_MATCH_MANY:
    case RF_WIRE_OWNERS:
        return wire_owners_again(header, payload, out, out_size);
    case RF_WIRE_MEMBERS:
        return wire_members_again(header, payload, out, out_size);
    case RF_WIRE_GROUPS:
        return wire_groups_again(header, payload, out, out_size);
    case RF_WIRE_INFO:
        return wire_info_again(header, payload, out, out_size);
    case RF_WIRE_WATCH:
        return wire_watch_again(header, payload, out, out_size);
    case RF_WIRE_REGISTER:
    case RF_WIRE_DEREGISTER:
    case RF_WIRE_DEREGISTER_CRASHED:
        return wire_lease_reply_again(header, payload, out, out_size);
    default:
        return RF_EUNSUPPORTED;
    }
}

/* Returns 0 if `frame` is one complete frame that round-trips; the decoder's negative code if it is
 * rejected (RF_EMORE: truncated); or WIRE_ROUNDTRIP_DIFFERS. */
static inline int wire_roundtrip(const uint8_t *frame, size_t size, bool is_reply)
{
    if (size < RF_WIRE_HEADER_SIZE) {
        return RF_EMORE;
    }
    struct rf_error err;
    struct rf_wire_header header = rf_wire_header_load(frame);
    int code = is_reply ? rf_wire_reply_header_check(&header, &err)
                        : rf_wire_request_header_check(&header, &err);
    if (code < 0) {
        return code;
    }
    if (size - RF_WIRE_HEADER_SIZE < header.payload_size) {
        return RF_EMORE;
    }
    if (size - RF_WIRE_HEADER_SIZE > header.payload_size) {
        return RF_EMALFORMED; /* the next frame begins in what should be this one */
    }
    uint8_t *out = malloc(size);
    if (out == nullptr) {
        abort();
    }
    const uint8_t *payload = frame + RF_WIRE_HEADER_SIZE;
    long again = is_reply ? wire_reply_again(&header, payload, out, size)
                          : wire_request_again(&header, payload, out, size);
    if (again < 0) {
        code = (int)again;
    } else {
        code = wire_same(frame, size, out, (size_t)again) ? 0 : WIRE_ROUNDTRIP_DIFFERS;
    }
    free(out);
    return code;
}
