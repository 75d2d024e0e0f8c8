/* SPDX-License-Identifier: MIT */
#include "gossip/base/key.h"

#include <errno.h>
#include <string.h>

#include "core/encoding/base64.h"

const char *const rf_encryption_names[] = {"require", "send", "accept", nullptr};
const char *const rf_key_store_names[] = {"unknown", "file",      "read-only", "memory",
                                          "locked",  "plaintext", nullptr};

int rf_key_parse(const char *text, size_t text_size, uint8_t *ret_key, struct rf_error *err)
{
    uint8_t key[RF_BASE64_SIZE(RF_KEY_SIZE_MAX) / 4 * 3];
    int size = rf_base64_decode(text, text_size, key, sizeof(key));
    if (size == -EINVAL) {
        return rf_error_set(
            err, -EINVAL,
            "key of %zu characters that is not base64, expected base64 of 16, 24 or "
            "32 bytes",
            text_size);
    }
    if (size < 0 || (size != 16 && size != 24 && size != 32)) {
        explicit_bzero(key, sizeof(key));
        return rf_error_set(err, -EINVAL,
                            "key of %zu characters, expected base64 of 16, 24 or 32 bytes: 24, 32 "
                            "or 44 characters",
                            text_size);
    }
    memcpy(ret_key, key, (size_t)size);
    explicit_bzero(key, sizeof(key));
    return size;
}

int rf_encryption_parse(const char *name, enum rf_encryption *ret_encryption, struct rf_error *err)
{
    for (int i = 0; rf_encryption_names[i] != nullptr; i++) {
        if (strcmp(name, rf_encryption_names[i]) == 0) {
            *ret_encryption = (enum rf_encryption)i;
            return 0;
        }
    }
    /* The value is not shown: it may be a key that was meant for another option. */
    return rf_error_set(err, -EINVAL, "gossip_encryption: expected accept, send or require");
}
