/* SPDX-License-Identifier: MIT */
#include "gossip/envelope/keyring.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/encoding/digits.h"
#include "core/security/openssl.h"
#include "gossip/envelope/keyring_private.h"

int rf_keyring_new(struct rf_keyring **ret_keyring, struct rf_error *err)
{
    struct rf_keyring *keyring = calloc(1, sizeof(*keyring));
    if (keyring == nullptr) {
        return rf_error_set(err, -ENOMEM, "keyring: out of memory");
    }
    keyring->verify_incoming = true;
    keyring->verify_outgoing = true;
    *ret_keyring = keyring;
    return 0;
}

static void entry_fini(struct rf_keyring_entry *entry)
{
    RF_HOLD_OPENSSL(has_openssl);
    if (has_openssl) {
        EVP_CIPHER_CTX_free(entry->seal);
        EVP_CIPHER_CTX_free(entry->open);
    }
    OPENSSL_cleanse(entry, sizeof(*entry));
}

void rf_keyring_free(struct rf_keyring *keyring)
{
    if (keyring == nullptr) {
        return;
    }
    for (size_t i = 0; i < keyring->count; i++) {
        entry_fini(&keyring->entries[i]);
    }
    free(keyring);
}

/* Returns the position of a key, or the number of keys. */
static size_t find(const struct rf_keyring *keyring, struct rf_slice key)
{
    size_t i = 0;
    while (i < keyring->count && !rf_slice_equal(rf_keyring_key(keyring, i), key)) {
        i++;
    }
    return i;
}

static const EVP_CIPHER *cipher_for(size_t key_size)
{
    switch (key_size) {
    case 16:
        return EVP_aes_128_gcm();
    case 24:
        return EVP_aes_192_gcm();
    case 32:
        return EVP_aes_256_gcm();
    default:
        return nullptr;
    }
}

/* GCM's default nonce size is memberlist's 12 bytes. */
static int entry_init(struct rf_keyring_entry *entry, struct rf_slice key)
{
    RF_HOLD_OPENSSL(has_openssl);
    if (!has_openssl) {
        return -ENOMEM;
    }
    const EVP_CIPHER *cipher = cipher_for(key.size);
    *entry = (struct rf_keyring_entry){
        .seal = EVP_CIPHER_CTX_new(), .open = EVP_CIPHER_CTX_new(), .key_size = key.size};
    memcpy(entry->key, key.data, key.size);
    if (entry->seal == nullptr || entry->open == nullptr ||
        EVP_EncryptInit_ex(entry->seal, cipher, nullptr, entry->key, nullptr) != 1 ||
        EVP_DecryptInit_ex(entry->open, cipher, nullptr, entry->key, nullptr) != 1) {
        entry_fini(entry);
        return -ENOMEM;
    }
    return 0;
}

int rf_keyring_add(struct rf_keyring *keyring, struct rf_slice key, struct rf_error *err)
{
    if (cipher_for(key.size) == nullptr) {
        return rf_error_set(err, -EINVAL, "key of %zu bytes, allowed 16, 24 or 32", key.size);
    }
    if (find(keyring, key) < keyring->count) {
        return 0;
    }
    if (keyring->count == RF_KEYS_MAX) {
        return rf_error_set(err, RF_ELIMIT, "the keyring is full (%d keys): remove a key first",
                            RF_KEYS_MAX);
    }
    if (entry_init(&keyring->entries[keyring->count], key) < 0) {
        return rf_error_set(err, -ENOMEM, "AES context of a key of %zu bytes", key.size);
    }
    keyring->count++;
    return 0;
}

int rf_keyring_use(struct rf_keyring *keyring, struct rf_slice key, struct rf_error *err)
{
    size_t at = find(keyring, key);
    if (at == keyring->count) {
        return rf_error_set(err, -ENOENT,
                            "the key is not among the %zu installed keys: install it first",
                            keyring->count);
    }
    struct rf_keyring_entry entry = keyring->entries[at];
    memmove(&keyring->entries[1], &keyring->entries[0], at * sizeof(entry));
    keyring->entries[0] = entry;
    OPENSSL_cleanse(&entry, sizeof(entry));
    return 0;
}

int rf_keyring_remove(struct rf_keyring *keyring, struct rf_slice key, struct rf_error *err)
{
    size_t at = find(keyring, key);
    if (at == keyring->count) {
        return 0;
    }
    if (at == 0) {
        return rf_error_set(err, -EBUSY,
                            "the primary key cannot be removed: make another key primary first");
    }
    entry_fini(&keyring->entries[at]);
    keyring->count--;
    memmove(&keyring->entries[at], &keyring->entries[at + 1],
            (keyring->count - at) * sizeof(keyring->entries[0]));
    OPENSSL_cleanse(&keyring->entries[keyring->count], sizeof(keyring->entries[0]));
    return 0;
}

int rf_keyring_copy(const struct rf_keyring *keyring, struct rf_keyring **ret_copy,
                    struct rf_error *err)
{
    struct rf_keyring *copy;
    int code = rf_keyring_new(&copy, err);
    if (code < 0) {
        return code;
    }
    for (size_t i = 0; code == 0 && i < keyring->count; i++) {
        code = rf_keyring_add(copy, rf_keyring_key(keyring, i), err);
    }
    if (code < 0) {
        rf_keyring_free(copy);
        return code;
    }
    copy->verify_incoming = keyring->verify_incoming;
    copy->verify_outgoing = keyring->verify_outgoing;
    *ret_copy = copy;
    return 0;
}

void rf_keyring_swap(struct rf_keyring *a, struct rf_keyring *b)
{
    struct rf_keyring kept = *a;
    *a = *b;
    *b = kept;
    OPENSSL_cleanse(&kept, sizeof(kept));
}

size_t rf_keyring_count(const struct rf_keyring *keyring)
{
    return keyring == nullptr ? 0 : keyring->count;
}

struct rf_slice rf_keyring_key(const struct rf_keyring *keyring, size_t index)
{
    RF_ASSERT(index < keyring->count);
    return rf_slice(keyring->entries[index].key, keyring->entries[index].key_size);
}

const char *rf_key_fingerprint(struct rf_slice key, char text[RF_KEY_FINGERPRINT_SIZE])
{
    uint8_t digest[SHA256_DIGEST_LENGTH] = {};
    RF_HOLD_OPENSSL(has_openssl);
    if (has_openssl) {
        (void)SHA256(key.data, key.size, digest); /* without memory, the result matches no key */
    }
    rf_hex_bytes(text, digest, RF_KEY_FINGERPRINT_SIZE / 2);
    return text;
}

void rf_keyring_set_verify(struct rf_keyring *keyring, bool incoming, bool outgoing)
{
    keyring->verify_incoming = incoming;
    keyring->verify_outgoing = outgoing;
}

bool rf_keyring_verifies_incoming(const struct rf_keyring *keyring)
{
    return rf_keyring_count(keyring) > 0 && keyring->verify_incoming;
}

bool rf_keyring_encrypts_outgoing(const struct rf_keyring *keyring)
{
    return rf_keyring_count(keyring) > 0 && keyring->verify_outgoing;
}
