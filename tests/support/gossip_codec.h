/* SPDX-License-Identifier: MIT
 *
 * gossip_codec.h - names of gossip message types for traces, and an encoder of compound messages.
 */
#pragma once

#include "core/base/assert.h"
#include "core/base/countof.h"
#include "gossip/codec/serf_message.h"

/* Returns "ping", "indirectPing" and so on, or NULL for an unknown type. */
static inline const char *rf_message_type_name(uint8_t type)
{
    static const char *const type_names[] = {
        [RF_MESSAGE_PING] = "ping",
        [RF_MESSAGE_INDIRECT_PING] = "indirectPing",
        [RF_MESSAGE_ACK] = "ack",
        [RF_MESSAGE_SUSPECT] = "suspect",
        [RF_MESSAGE_ALIVE] = "alive",
        [RF_MESSAGE_DEAD] = "dead",
        [RF_MESSAGE_PUSH_PULL] = "pushPull",
        [RF_MESSAGE_COMPOUND] = "compound",
        [RF_MESSAGE_USER] = "user",
        [RF_MESSAGE_COMPRESS] = "compress",
        [RF_MESSAGE_ENCRYPT] = "encrypt",
        [RF_MESSAGE_NACK] = "nack",
        [RF_MESSAGE_HAS_CRC] = "hasCrc",
        [RF_MESSAGE_ERR] = "err",
    };
    if (type == RF_MESSAGE_HAS_LABEL) {
        return "hasLabel";
    }
    return type < RF_COUNTOF(type_names) ? type_names[type] : nullptr;
}

/* Returns "leave", "join" and so on, or NULL for an unknown type. */
static inline const char *rf_serf_type_name(uint8_t type)
{
    static const char *const type_names[] = {
        [RF_SERF_LEAVE] = "leave",
        [RF_SERF_JOIN] = "join",
        [RF_SERF_PUSH_PULL] = "pushPull",
        [RF_SERF_USER_EVENT] = "userEvent",
        [RF_SERF_QUERY] = "query",
        [RF_SERF_QUERY_RESPONSE] = "queryResponse",
        [RF_SERF_CONFLICT_RESPONSE] = "conflictResponse",
        [RF_SERF_KEY_REQUEST] = "keyRequest",
        [RF_SERF_KEY_RESPONSE] = "keyResponse",
        [RF_SERF_RELAY] = "relay",
    };
    return type < RF_COUNTOF(type_names) ? type_names[type] : nullptr;
}

static inline void pack_u16(struct rf_packer *packer, size_t value)
{
    RF_ASSERT(value <= UINT16_MAX);
    uint8_t bytes[2] = {(uint8_t)(value >> 8), (uint8_t)value};
    rf_pack_bytes(packer, rf_slice(bytes, sizeof(bytes)));
}

/*
 * Appends a compound of `count` messages, 1..RF_COMPOUND_PARTS_MAX, each of at most 65535 bytes.
 * Returns its size, which is 2 + 2 * count + the parts. Errors: -ENOBUFS.
 */
static inline int rf_compound_encode(const struct rf_slice *parts, size_t count,
                                     struct rf_packer *packer)
{
    RF_ASSERT(count >= 1 && count <= RF_COMPOUND_PARTS_MAX);
    size_t start = packer->size;
    rf_pack_byte(packer, RF_MESSAGE_COMPOUND);
    rf_pack_byte(packer, (uint8_t)count);
    for (size_t i = 0; i < count; i++) {
        pack_u16(packer, parts[i].size);
    }
    for (size_t i = 0; i < count; i++) {
        rf_pack_bytes(packer, parts[i]);
    }
    return rf_packer_end(packer, start);
}
