/* SPDX-License-Identifier: MIT
 *
 * crypt.h - memberlist's encrypted payload: version, nonce, AES-GCM ciphertext, tag.
 *
 * Version 1 encrypts the plaintext as it is. Version 0, of memberlist protocol 1, adds PKCS#7
 * padding: 1 to 16 bytes, each holding that count. We send version 1 and accept both.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "gossip/envelope/keyring.h"

constexpr int RF_NONCE_SIZE = 12;
constexpr int RF_TAG_SIZE = 16;
constexpr int RF_CRYPT_VERSION_PADDED = 0;
constexpr int RF_CRYPT_VERSION = 1;
constexpr int RF_CRYPT_OVERHEAD = 1 + RF_NONCE_SIZE + RF_TAG_SIZE;   /* of version 1 */
constexpr int RF_CRYPT_OVERHEAD_PADDED_MAX = RF_CRYPT_OVERHEAD + 16; /* of version 0 */

/* Additional authenticated data, in up to two consecutive parts. */
struct rf_crypt_data {
    struct rf_slice first;
    struct rf_slice second;
};

/* Returns the encrypted size of `plain_size` bytes. */
size_t rf_crypt_sealed_size(int version, size_t plain_size);

/*
 * Decrypts `blob` into `ret_plain` and returns the plaintext size. `ret_plain` holds blob.size
 * bytes and must not overlap `blob`: an attempt with a wrong key would destroy the ciphertext.
 * Errors: RF_EMALFORMED too short, or invalid padding; RF_EVERSION unknown version; RF_EAUTH no key
 *         decrypts it.
 */
[[nodiscard]] int rf_crypt_open(struct rf_keyring *keyring, struct rf_slice blob,
                                struct rf_crypt_data data, uint8_t *ret_plain);

/*
 * Encrypts with the primary key and returns rf_crypt_sealed_size(). For in-place use, put `plain`
 * at ret_blob + 1 + RF_NONCE_SIZE. `nonce` must be NULL, for a random one, except in tests: reusing
 * a nonce breaks GCM.
 * Errors: -ENOBUFS it exceeds `ret_blob_size_max`; -EIO the random source or the cipher failed.
 */
[[nodiscard]] int rf_crypt_seal(struct rf_keyring *keyring, int version, const uint8_t *nonce,
                                struct rf_slice plain, struct rf_crypt_data data, uint8_t *ret_blob,
                                size_t ret_blob_size_max);
