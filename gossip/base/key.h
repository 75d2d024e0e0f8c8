/* SPDX-License-Identifier: MIT
 *
 * key.h - gossip encryption keys in base64, and the steps of turning encryption on.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"

constexpr int RF_KEY_SIZE_MAX = 32; /* AES-256; keys of 16 and 24 bytes are valid too */
/* hexadecimal digits and a NUL; no key has that length */
constexpr int RF_KEY_FINGERPRINT_SIZE = 16 + 1;

/*
 * Decodes base64 of 16, 24 or 32 bytes into `ret_key`, which holds RF_KEY_SIZE_MAX bytes. Returns
 * the key size.
 * Errors: -EINVAL; the text never includes the key.
 */
[[nodiscard]] int rf_key_parse(const char *text, size_t text_size, uint8_t *ret_key,
                               struct rf_error *err);

/* What a node with keys does. Nodes of adjacent steps interoperate, and so do a node without keys
 * and one with RF_ENCRYPTION_ACCEPT. These are memberlist's GossipVerifyIncoming and
 * GossipVerifyOutgoing. */
enum rf_encryption {
    RF_ENCRYPTION_REQUIRE, /* sends and accepts only encrypted messages */
    RF_ENCRYPTION_SEND,    /* sends encrypted messages, and accepts both */
    RF_ENCRYPTION_ACCEPT,  /* sends plaintext, and accepts both */
};

/* "require", "send", "accept", NULL. */
extern const char *const rf_encryption_names[];

/* Errors: -EINVAL, with the allowed names. */
[[nodiscard]] int rf_encryption_parse(const char *name, enum rf_encryption *ret_encryption,
                                      struct rf_error *err);

/* How a node keeps its keys, and so whether a query can change them. */
enum rf_key_store {
    RF_KEY_STORE_UNKNOWN,   /* a Serf agent does not say */
    RF_KEY_STORE_FILE,      /* it rewrites its keyring file */
    RF_KEY_STORE_READ_ONLY, /* it cannot replace its keyring file */
    RF_KEY_STORE_MEMORY,    /* it has no keyring file, and forgets changes at a restart */
    RF_KEY_STORE_LOCKED,    /* it takes keys only from its keyring file */
    RF_KEY_STORE_PLAINTEXT, /* it still accepts plaintext, so it trusts no query */
};

/* "unknown", "file", "read-only", "memory", "locked", "plaintext", NULL. Nodes send these. */
extern const char *const rf_key_store_names[];
