/* SPDX-License-Identifier: MIT
 *
 * frame.h - the framing and encryption of a peer stream.
 *
 *     preface  b7 'R' 'P' | highest version u8 | 16 random bytes      once, from each side
 *     frame    size u32, little-endian | 0 plain or 1 encrypted u8 | `size` bytes
 *
 * A frame holds one message of peer.proto. It is encrypted like a gossip packet, with AES-GCM and
 * the gossip keyring. The additional data is the sender's preface, the receiver's preface, the
 * number of the frame and the gossip label, so a frame is valid only at its position in its stream.
 *
 * Pure, except for random numbers.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_FRAME_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_FRAME_H

#include "gossip/envelope/crypt.h"
#include "tools/registry/source/lease/state/leases.h"

#define RF_PEER_VERSION_TEXT "2" /* the value of RF_PEER_TAG */

enum {
    RF_PEER_VERSION = 2, /* 2 adds drain marks and the panic threshold */
    RF_PEER_PREFACE_SIZE = 20,
    RF_PEER_HEADER_SIZE = 5,
    RF_PEER_OVERHEAD = RF_PEER_HEADER_SIZE + RF_CRYPT_OVERHEAD,
    RF_PEER_FRAME_SIZE_MAX = RF_LEASES_MESSAGE_SIZE_MAX + RF_PEER_OVERHEAD,
    RF_PEER_HELLO_SIZE_MAX = 2048, /* of the first frame, which may come from anyone */
};

/* One end of a stream. */
struct rf_peer_framing {
    uint8_t ours[RF_PEER_PREFACE_SIZE]; /* send this first */
    uint8_t theirs[RF_PEER_PREFACE_SIZE];
    uint64_t sent_count;
    uint64_t received_count;
    struct rf_slice label;
    bool is_plaintext; /* the frame that was read last */
    bool has_preface;  /* `theirs` has arrived, so frames can be sent */
};

/* `label` is borrowed. Errors: -errno of getrandom(2). */
RF_NODISCARD int rf_peer_framing_init(struct rf_peer_framing *framing, struct rf_slice label);

/*
 * Writes the frame of `message` to `out`, which holds RF_PEER_OVERHEAD bytes more than the message.
 * Returns its size. `keyring` may be NULL.
 * Errors: -EIO.
 */
RF_NODISCARD int rf_peer_frame_write(struct rf_peer_framing *framing, struct rf_keyring *keyring,
                                     struct rf_slice message, uint8_t *out);

/*
 * Reads the preface or frame at the start of `input`. Returns its size, or 0 if it is incomplete.
 * *ret_message points into `input` or `plain`; its data is NULL for the preface.
 * Errors: RF_EMALFORMED, RF_ELIMIT; RF_EAUTH the two ends have no key in common.
 */
RF_NODISCARD int rf_peer_frame_read(struct rf_peer_framing *framing, struct rf_keyring *keyring,
                                    struct rf_slice input, uint8_t plain[RF_PEER_FRAME_SIZE_MAX],
                                    struct rf_slice *ret_message, struct rf_error *err);

#endif
