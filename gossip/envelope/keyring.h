/* SPDX-License-Identifier: MIT
 *
 * keyring.h - the ordered keys of an encrypted cluster.
 *
 * The first, or primary, key encrypts. Any key may decrypt, which allows rotation while the cluster
 * runs.
 *
 * Not thread-safe. That includes crypt.h, which uses the cipher contexts stored here.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "gossip/base/key.h"

constexpr int RF_KEYS_MAX = 16; /* bounds the work for a message that no key decrypts */

struct rf_keyring;

/* Creates an empty keyring, with both verify flags set. Errors: -ENOMEM. */
[[nodiscard]] int rf_keyring_new(struct rf_keyring **ret_keyring, struct rf_error *err);
void rf_keyring_free(struct rf_keyring *keyring); /* wipes the keys; accepts NULL */

/*
 * Appends a copy of the key, unless it is present. The first key becomes the primary.
 * Errors: -EINVAL not 16, 24 or 32 bytes; RF_ELIMIT the keyring is full; -ENOMEM.
 */
[[nodiscard]] int rf_keyring_add(struct rf_keyring *keyring, struct rf_slice key,
                                 struct rf_error *err);

/* Makes an installed key the primary. Errors: -ENOENT it is not installed. */
[[nodiscard]] int rf_keyring_use(struct rf_keyring *keyring, struct rf_slice key,
                                 struct rf_error *err);

/* Removes a key, if present. Errors: -EBUSY it is the primary key. */
[[nodiscard]] int rf_keyring_remove(struct rf_keyring *keyring, struct rf_slice key,
                                    struct rf_error *err);

/* Copies the keys and flags. Errors: -ENOMEM. */
[[nodiscard]] int rf_keyring_copy(const struct rf_keyring *keyring, struct rf_keyring **ret_copy,
                                  struct rf_error *err);

/* Swaps the contents, so that a change prepared in a copy takes effect for all users at once. */
void rf_keyring_swap(struct rf_keyring *a, struct rf_keyring *b);

/* Returns 0 for NULL. */
size_t rf_keyring_count(const struct rf_keyring *keyring);

/* Returns the key at `index` < count; 0 is the primary. Valid until the keyring changes. */
struct rf_slice rf_keyring_key(const struct rf_keyring *keyring, size_t index);

/* Writes the first 8 bytes of the key's SHA-256 in hexadecimal, and returns `text`. */
const char *rf_key_fingerprint(struct rf_slice key, char text[RF_KEY_FINGERPRINT_SIZE]);

/* memberlist's GossipVerifyIncoming and GossipVerifyOutgoing, for enabling encryption in a running
 * cluster. Without `incoming`, plaintext is accepted too. Without `outgoing`, plaintext is sent. */
void rf_keyring_set_verify(struct rf_keyring *keyring, bool incoming, bool outgoing);

/* Whether incoming messages must be encrypted, and whether outgoing ones are. False for NULL. */
bool rf_keyring_verifies_incoming(const struct rf_keyring *keyring);
bool rf_keyring_encrypts_outgoing(const struct rf_keyring *keyring);
