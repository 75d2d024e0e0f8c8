/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/codec/frames.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/thread.h"
#include "core/encoding/bytes.h"
#include "core/security/openssl.h"

static int compute_mac(struct rf_slice key, struct rf_slice data, uint8_t ret_mac[RF_MAC_SIZE])
{
    RF_HOLD_OPENSSL(has_openssl);
    if (!has_openssl) {
        return -ENOMEM;
    }
    rf_fork_block();
    const uint8_t *mac =
        HMAC(EVP_sha256(), key.data, (int)key.size, data.data, data.size, ret_mac, nullptr);
    rf_fork_unblock();
    return mac != nullptr ? 0 : -ENOMEM;
}

/* Checks the MAC that follows `data`. Errors: RF_EDENIED; -ENOMEM. */
static int check_mac(struct rf_slice key, struct rf_slice data)
{
    uint8_t mac[RF_MAC_SIZE];
    const int code = compute_mac(key, data, mac);
    if (code < 0) {
        return code;
    }
    return CRYPTO_memcmp(mac, data.data + data.size, sizeof(mac)) == 0 ? 0 : RF_EDENIED;
}

int rf_frame_key(const char *secret, uint8_t ret_key[RF_MAC_SIZE])
{
    const char *key = strcmp(secret, RF_NO_SECRET) == 0 ? "" : secret;
    return compute_mac(rf_slice_text(key), rf_slice_text("regfast handover 2"), ret_key);
}

int rf_frame_seal(const uint8_t key[RF_MAC_SIZE], uint8_t *prefix, size_t size)
{
    rf_store_le32(prefix + RF_MAC_SIZE, (uint32_t)size);
    const struct rf_slice covered = rf_slice(prefix, RF_FRAME_PREFIX_SIZE + size);
    return compute_mac(rf_slice(key, RF_MAC_SIZE), covered, prefix + covered.size);
}

int rf_collect(struct rf_collector *part, size_t size, struct rf_slice *input)
{
    if (part->size >= size || input->size == 0) {
        return part->size >= size;
    }
    const size_t added_size = MIN(input->size, size - part->size);
    if (part->size + added_size > part->capacity) {
        const size_t capacity = MIN(2 * (part->size + added_size), size);
        uint8_t *bytes = realloc(part->bytes, capacity);
        if (bytes == nullptr) {
            return -ENOMEM;
        }
        part->bytes = bytes;
        part->capacity = capacity;
    }
    memcpy(part->bytes + part->size, input->data, added_size);
    part->size += added_size;
    *input = rf_slice_after(*input, added_size);
    return part->size == size;
}

/* The first frame decides which secret the message has. */
static int check_frame(struct rf_frame_reader *reader, const char *const secrets[2])
{
    const struct rf_slice key = rf_slice(reader->key, RF_MAC_SIZE);
    const struct rf_slice covered = rf_slice(reader->frame.bytes, reader->frame.size - RF_MAC_SIZE);
    if (reader->has_key) {
        return check_mac(key, covered);
    }
    int code = RF_EDENIED;
    for (size_t i = 0; i < 2 && secrets[i] != nullptr && code == RF_EDENIED; i++) {
        code = rf_frame_key(secrets[i], reader->key);
        if (code == 0) {
            code = check_mac(key, covered);
        }
    }
    reader->has_key = code == 0;
    return code;
}

int rf_frame_read(struct rf_frame_reader *reader, const char *const secrets[2],
                  struct rf_slice *input)
{
    struct rf_collector *frame = &reader->frame;
    struct rf_slice previous = rf_slice(reader->mac, RF_MAC_SIZE);
    int code = rf_collect(frame, RF_MAC_SIZE, &previous);
    if (code <= 0) {
        return code;
    }
    code = rf_collect(frame, RF_FRAME_PREFIX_SIZE, input);
    if (code <= 0) {
        return code;
    }
    const size_t size = rf_load_le32(frame->bytes + RF_MAC_SIZE);
    if (size == 0 || size > (reader->has_key ? RF_FRAME_DATA_SIZE_MAX : RF_FIRST_FRAME_SIZE_MAX)) {
        return RF_EMALFORMED;
    }
    reader->data_size = size;
    code = rf_collect(frame, RF_FRAME_PREFIX_SIZE + size + RF_MAC_SIZE, input);
    if (code <= 0) {
        return code;
    }
    code = check_frame(reader, secrets);
    if (code < 0) {
        return code;
    }
    reader->data = rf_slice(frame->bytes + RF_FRAME_PREFIX_SIZE, size);
    memcpy(reader->mac, reader->data.data + size, RF_MAC_SIZE);
    frame->size = 0;
    reader->data_size = 0;
    return 1;
}

size_t rf_frame_missing_size(const struct rf_frame_reader *reader)
{
    const size_t size = RF_FRAME_PREFIX_SIZE + reader->data_size + RF_MAC_SIZE;
    return size - MAX(reader->frame.size, RF_MAC_SIZE);
}
