/* SPDX-License-Identifier: MIT
 *
 * keyring_private.h - shared by keyring.c and crypt.c.
 */
#pragma once

#include <openssl/evp.h>

#include "gossip/envelope/keyring.h"

struct rf_keyring_entry {
    EVP_CIPHER_CTX *seal; /* owned; keyed once, so that a packet only sets the nonce */
    EVP_CIPHER_CTX *open;
    uint8_t key[RF_KEY_SIZE_MAX];
    size_t key_size;
};

struct rf_keyring {
    struct rf_keyring_entry entries[RF_KEYS_MAX]; /* primary first */
    size_t count;
    bool verify_incoming;
    bool verify_outgoing;
};
