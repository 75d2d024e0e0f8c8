/* SPDX-License-Identifier: MIT */
#include "net/peer/frame.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "core/encoding/bytes.h"
#include "gossip/gossip.h"

constexpr int MAGIC_SIZE = 3;
constexpr int PLAIN = 0;
constexpr int ENCRYPTED = 1;
constexpr int POSITION_SIZE = 2 * RF_PEER_PREFACE_SIZE + 8;

static const uint8_t magic[MAGIC_SIZE] = {RF_GOSSIP_PEER_STREAM_BYTE, 'R', 'P'};

int rf_peer_framing_init(struct rf_peer_framing *framing, struct rf_slice label)
{
    *framing = (struct rf_peer_framing){.label = label};
    if (getrandom(framing->ours, sizeof(framing->ours), 0) < 0) {
        return -errno;
    }
    memcpy(framing->ours, magic, MAGIC_SIZE);
    framing->ours[MAGIC_SIZE] = RF_PEER_VERSION;
    return 0;
}

static struct rf_slice position(const uint8_t *sender, const uint8_t *receiver, uint64_t number,
                                uint8_t out[POSITION_SIZE])
{
    memcpy(out, sender, RF_PEER_PREFACE_SIZE);
    memcpy(out + RF_PEER_PREFACE_SIZE, receiver, RF_PEER_PREFACE_SIZE);
    rf_store_le64(out + POSITION_SIZE - 8, number);
    return rf_slice(out, POSITION_SIZE);
}

int rf_peer_frame_write(struct rf_peer_framing *framing, struct rf_keyring *keyring,
                        struct rf_slice message, uint8_t *out)
{
    uint8_t bytes[POSITION_SIZE];
    const struct rf_crypt_data data = {
        position(framing->ours, framing->theirs, framing->sent_count++, bytes), framing->label};
    int size = (int)message.size;
    out[4] = rf_keyring_encrypts_outgoing(keyring) ? ENCRYPTED : PLAIN;
    if (out[4] == ENCRYPTED) {
        size = rf_crypt_seal(keyring, RF_CRYPT_VERSION, nullptr, message, data,
                             out + RF_PEER_HEADER_SIZE, message.size + RF_CRYPT_OVERHEAD);
    } else {
        memcpy(out + RF_PEER_HEADER_SIZE, message.data, message.size);
    }
    rf_store_le32(out, (uint32_t)size);
    return size < 0 ? -EIO : RF_PEER_HEADER_SIZE + size;
}

/* A higher protocol version is accepted, because the newer peer must fall back to our version. */
static int read_preface(struct rf_peer_framing *framing, struct rf_slice input,
                        struct rf_error *err)
{
    if (memcmp(input.data, magic, MIN(input.size, MAGIC_SIZE)) != 0 ||
        (input.size > MAGIC_SIZE && input.data[MAGIC_SIZE] == 0)) {
        return rf_error_set(err, RF_EMALFORMED, "the peer is not a regfast registry");
    }
    if (input.size < RF_PEER_PREFACE_SIZE) {
        return 0;
    }
    memcpy(framing->theirs, input.data, RF_PEER_PREFACE_SIZE);
    framing->has_preface = true;
    return RF_PEER_PREFACE_SIZE;
}

static int decrypt(const struct rf_peer_framing *framing, struct rf_keyring *keyring,
                   uint8_t *plain, struct rf_slice *message, struct rf_error *err)
{
    if (rf_keyring_count(keyring) == 0) {
        return rf_error_set(err, RF_EAUTH,
                            "the peer encrypts, but this registry has no key; set -keyring-file");
    }
    uint8_t bytes[POSITION_SIZE];
    const struct rf_crypt_data data = {
        position(framing->theirs, framing->ours, framing->received_count, bytes), framing->label};
    const int size = rf_crypt_open(keyring, *message, data, plain);
    if (size < 0) {
        return rf_error_set(err, RF_EAUTH,
                            "no key decrypts the stream; give both the same keys and label");
    }
    *message = rf_slice(plain, (size_t)size);
    return 0;
}

int rf_peer_frame_read(struct rf_peer_framing *framing, struct rf_keyring *keyring,
                       struct rf_slice input, uint8_t plain[RF_PEER_FRAME_SIZE_MAX],
                       struct rf_slice *ret_message, struct rf_error *err)
{
    *ret_message = rf_slice(nullptr, 0);
    if (!framing->has_preface) {
        return read_preface(framing, input, err);
    }
    if (input.size < RF_PEER_HEADER_SIZE) {
        return 0;
    }
    const uint32_t size = rf_load_le32(input.data);
    const uint32_t size_max =
        (framing->received_count == 0 ? RF_PEER_HELLO_SIZE_MAX : RF_PEER_FRAME_SIZE_MAX) -
        RF_PEER_HEADER_SIZE;
    if (size > size_max) {
        return rf_error_set(err, RF_ELIMIT, "a frame has %u bytes, allowed %u", size, size_max);
    }
    if (input.data[4] > ENCRYPTED) {
        return rf_error_set(err, RF_EMALFORMED, "a frame has the unknown type %u", input.data[4]);
    }
    if (input.data[4] == PLAIN && rf_keyring_verifies_incoming(keyring)) {
        return rf_error_set(err, RF_EAUTH, "the peer does not encrypt; give it the gossip key");
    }
    if (input.size - RF_PEER_HEADER_SIZE < size) {
        return 0;
    }
    *ret_message = rf_slice(input.data + RF_PEER_HEADER_SIZE, size);
    framing->is_plaintext = input.data[4] == PLAIN;
    const int code = framing->is_plaintext ? 0 : decrypt(framing, keyring, plain, ret_message, err);
    framing->received_count++;
    return code < 0 ? code : (int)(RF_PEER_HEADER_SIZE + size);
}
