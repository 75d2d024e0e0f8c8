/* SPDX-License-Identifier: MIT
 *
 * test_bounds.c - what a header may announce, and what an envelope must hold.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/base/random.h"
#include "gossip/envelope/compress.h"
#include "gossip/envelope/packet.h"
#include "gossip/envelope/stream.h"

static int stream_verdict(const struct rf_envelope *envelope, const uint8_t *data, size_t size,
                          size_t *ret_memory_peak)
{
    struct rf_stream_parser parser;
    rf_stream_parser_init(&parser, envelope, RF_STREAM_REQUEST);
    int code = rf_stream_parser_feed(&parser, data, size);
    *ret_memory_peak = parser.memory_peak;
    rf_stream_parser_fini(&parser);
    return code;
}

static void counts_above_their_limits_are_refused_and_reserve_nothing(void **)
{
    static const struct rf_envelope plain;
    static const struct {
        uint8_t type;
        const char *field;
        uint64_t max;
    } headers[] = {{RF_MESSAGE_PUSH_PULL, "Nodes", RF_PUSH_PULL_NODES_MAX},
                   {RF_MESSAGE_PUSH_PULL, "UserStateLen", RF_USER_STATE_SIZE_MAX},
                   {RF_MESSAGE_USER, "UserMsgLen", RF_USER_STATE_SIZE_MAX}};
    for (size_t i = 0; i < RF_COUNTOF(headers); i++) {
        uint8_t data[64];
        size_t memory_peak;
        struct rf_packer packer = rf_packer(data, sizeof(data));
        rf_pack_byte(&packer, headers[i].type);
        rf_pack_map(&packer, 1);
        rf_pack_raw(&packer, rf_slice_text(headers[i].field));
        rf_pack_uint(&packer, headers[i].max + 1);
        int code = stream_verdict(&plain, data, packer.size, &memory_peak);
        assert_int_equal(code, RF_ELIMIT);
        assert_uint_in_range(memory_peak, 1, 512);
    }
}

/* Sealed with a random key, which only this test has. */
static void an_envelope_holds_a_message(void **)
{
    static struct rf_packet packet;
    const uint64_t key[2] = {rf_random_seed(), rf_random_seed()};
    struct rf_envelope envelope = {};
    assert_int_equal(rf_keyring_new(&envelope.keyring, nullptr), 0);
    assert_int_equal(rf_keyring_add(envelope.keyring, rf_slice(key, sizeof(key)), nullptr), 0);
    for (int version = RF_CRYPT_VERSION_PADDED; version <= RF_CRYPT_VERSION; version++) {
        uint8_t blob[128];
        int size = rf_crypt_seal(envelope.keyring, version, nullptr, rf_slice(nullptr, 0),
                                 (struct rf_crypt_data){}, blob, sizeof(blob));
        assert_true(size > 0);
        assert_int_equal(rf_packet_open(&packet, &envelope, blob, (size_t)size), RF_EMALFORMED);

        size_t blob_size = rf_crypt_sealed_size(version, 0);
        uint8_t frame[5 + 128] = {RF_MESSAGE_ENCRYPT, 0, 0, 0, (uint8_t)blob_size};
        struct rf_crypt_data data = {.first = rf_slice(frame, 5)};
        size = rf_crypt_seal(envelope.keyring, version, nullptr, rf_slice(nullptr, 0), data,
                             frame + 5, sizeof(frame) - 5);
        assert_int_equal(size, blob_size);
        size_t memory_peak;
        assert_int_equal(stream_verdict(&envelope, frame, 5 + blob_size, &memory_peak),
                         RF_EMALFORMED);
    }
    rf_keyring_free(envelope.keyring);
}

static void decompression_gives_at_least_one_byte(void **)
{
    static struct rf_lzw_workspace workspace;
    for (size_t size = 0; size <= 1; size++) {
        uint8_t codes[16];
        int codes_size = rf_lzw_encode(&workspace, rf_slice("x", size), codes, sizeof(codes));
        assert_true(codes_size > 0);
        const struct rf_compress compress = {.algo = RF_COMPRESS_ALGO_LZW,
                                             .buf = rf_slice(codes, (size_t)codes_size)};
        assert_int_equal(rf_compress_inflate(&compress, nullptr, 16),
                         size == 1 ? 1 : RF_EMALFORMED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(counts_above_their_limits_are_refused_and_reserve_nothing),
        cmocka_unit_test(an_envelope_holds_a_message),
        cmocka_unit_test(decompression_gives_at_least_one_byte),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
