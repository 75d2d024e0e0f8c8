/* SPDX-License-Identifier: MIT
 *
 * packet.h - the envelope of a UDP packet: label, encryption and CRC, around a message that may be
 * compressed, compound, or both.
 *
 * Pure and allocation-free: the caller supplies the buffers. Use one struct per thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "gossip/codec/message.h"
#include "gossip/envelope/crypt.h"
#include "gossip/envelope/keyring.h"
#include "gossip/envelope/lzw.h"

constexpr int RF_PACKET_SIZE_MAX = 65535; /* the limit of UDP's length field */
/* Total decompressed size per packet. A legitimate one needs a quarter of this at most. */
constexpr int RF_PACKET_PLAIN_MAX = 256 * 1024;
/* Any compress message may expand to this size; the largest user event has 9216 bytes. */
constexpr int RF_PACKET_RATIO_FREE_SIZE = 16 * 1024;
constexpr int RF_PACKET_RATIO_MAX = 64; /* expansion limit beyond that size */
constexpr int RF_PACKET_DEPTH_MAX = 4;  /* nesting of compress and compound; peers use 2 */
/* memberlist's UDPBufferSize: the size filled with broadcasts */
constexpr int RF_PACKET_BUDGET = 1400;
constexpr int RF_LABEL_SIZE_MAX = 255; /* the length is one byte */
constexpr int RF_LABEL_OVERHEAD = 2;   /* type and length of the label header */
constexpr int RF_CRC_HEADER_SIZE = 5;

/* Cluster-wide envelope settings, for both packets and streams. */
struct rf_envelope {
    struct rf_keyring *keyring; /* borrowed; NULL or empty: not encrypted */
    struct rf_slice label;      /* borrowed; at most RF_LABEL_SIZE_MAX; empty: none */
    /* A proxy has checked and stripped the label. None may be present, but `label` is still
     * authenticated. */
    bool skip_label_check;
};

/* ---- opening ---- */

struct rf_packet {
    /* Properties of the envelope, for counters, traces and tests. */
    struct rf_slice label; /* from the header; borrowed from the datagram */
    bool is_encrypted;
    bool has_crc;
    uint8_t crypt_version;
    uint8_t nonce[RF_NONCE_SIZE];
    size_t plain_size; /* after decryption */
    uint32_t crc;
    struct rf_slice message; /* the payload */

    /* Parts that rf_packet_next skipped, and the last reason. */
    uint32_t dropped_count;
    int dropped_code;

    /* private */
    struct rf_compound open[RF_PACKET_DEPTH_MAX + 1];
    int open_count; /* open compound messages, innermost last */
    int levels[RF_PACKET_DEPTH_MAX + 1];
    bool has_message; /* `message` has not been delivered yet */
    size_t inflated_size;
    uint8_t plain[RF_PACKET_SIZE_MAX];
    uint8_t inflated[RF_PACKET_PLAIN_MAX];
};

/*
 * Opens the envelope of one datagram. `packet` borrows `data`, and the results of rf_packet_next
 * are valid until the next open. Drop the datagram on any error.
 * Errors: RF_EMALFORMED empty, truncated label, invalid padding or CRC; RF_EAUTH wrong label or
 *         key, or missing encryption; RF_EVERSION unknown encryption version.
 */
[[nodiscard]] int rf_packet_open(struct rf_packet *packet, const struct rf_envelope *envelope,
                                 const uint8_t *data, size_t size);

/* Returns the next message (type byte and body), with compound and compress unwrapped, or false at
 * the end. Skips and counts parts that are malformed, nested deeper than RF_PACKET_DEPTH_MAX, or of
 * a type that is invalid inside a packet. */
bool rf_packet_next(struct rf_packet *packet, struct rf_slice *ret_message);

/* ---- sealing ---- */

struct rf_packet_options {
    bool compress;        /* only if the result is shorter */
    bool crc;             /* for receivers with PMax >= 5, which includes all known peers */
    bool use_version_0;   /* encryption version 0, for tests */
    const uint8_t *nonce; /* for tests; NULL: random */
};

/* Returns the bytes that label and encryption take from RF_PACKET_BUDGET. As in memberlist, the CRC
 * header is not counted. */
size_t rf_packet_overhead(const struct rf_envelope *envelope);

/*
 * Wraps a message in its envelope, and returns the datagram's size. `ret_data` must not overlap
 * `message`.
 * Errors: -ENOBUFS it exceeds `ret_size_max`; -EIO encryption failed.
 */
[[nodiscard]] int rf_packet_seal(const struct rf_envelope *envelope,
                                 const struct rf_packet_options *options,
                                 struct rf_lzw_workspace *workspace, struct rf_slice message,
                                 uint8_t *ret_data, size_t ret_size_max);
