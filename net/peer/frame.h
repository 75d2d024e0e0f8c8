/* SPDX-License-Identifier: MIT
 *
 * frame.h - the framing and encryption of a peer stream, the TCP connection between two registries.
 *
 *     preface  b7 'R' 'P' | highest version u8 | 16 random bytes      once, from each side
 *     frame    size u32, little-endian | 0 plain or 1 encrypted u8 | `size` bytes
 *
 * A frame holds one message of peer.proto. It is encrypted like a gossip packet, with AES-GCM and
 * the gossip keyring. The additional authenticated data consists of the sender's preface, the
 * receiver's preface, the frame's sequence number and the gossip label. So an encrypted frame
 * cannot be replayed, either in its own stream or in another one.
 *
 * These functions do no I/O, apart from getting random numbers.
 */
#pragma once

#include "core/lease/leases.h"
#include "gossip/envelope/crypt.h"

/* A registry announces its protocol version with this text, in the gossip tag RF_PEER_TAG. */
#define RF_PEER_VERSION_TEXT "3"

constexpr int RF_PEER_VERSION = 3;
constexpr int RF_PEER_PREFACE_SIZE = 20;
constexpr int RF_PEER_HEADER_SIZE = 5;
constexpr int RF_PEER_OVERHEAD = RF_PEER_HEADER_SIZE + RF_CRYPT_OVERHEAD;
constexpr int RF_PEER_FRAME_SIZE_MAX = RF_LEASES_MESSAGE_SIZE_MAX + RF_PEER_OVERHEAD;
/* The first frame has a small size limit, because the sender is not authenticated yet. */
constexpr int RF_PEER_HELLO_SIZE_MAX = 2048;

/* One end of a stream. */
struct rf_peer_framing {
    uint8_t ours[RF_PEER_PREFACE_SIZE]; /* our preface, which must be sent first */
    uint8_t theirs[RF_PEER_PREFACE_SIZE];
    uint64_t sent_count;
    uint64_t received_count;
    struct rf_slice label;
    bool is_plaintext; /* the last frame that was read was not encrypted */
    bool has_preface;  /* `theirs` has arrived, so frames can be sent */
};

/* `label` is the cluster's gossip label, and is borrowed. Errors: -errno of getrandom(2). */
[[nodiscard]] int rf_peer_framing_init(struct rf_peer_framing *framing, struct rf_slice label);

/*
 * Writes `message` to `out` as one frame. `out` must have room for the message plus
 * RF_PEER_OVERHEAD bytes. Returns the size of the frame. `keyring` may be NULL.
 * Errors: -EIO encryption failed.
 */
[[nodiscard]] int rf_peer_frame_write(struct rf_peer_framing *framing, struct rf_keyring *keyring,
                                      struct rf_slice message, uint8_t *out);

/*
 * Reads the preface or frame at the start of `input`. Returns its size, or 0 if it is incomplete.
 * *ret_message points into `input`, or into `plain` if the frame was decrypted. For the preface,
 * the message's `data` is NULL.
 * Errors: RF_EMALFORMED, RF_ELIMIT; RF_EAUTH the two ends have no key in common.
 */
[[nodiscard]] int rf_peer_frame_read(struct rf_peer_framing *framing, struct rf_keyring *keyring,
                                     struct rf_slice input, uint8_t plain[RF_PEER_FRAME_SIZE_MAX],
                                     struct rf_slice *ret_message, struct rf_error *err);
