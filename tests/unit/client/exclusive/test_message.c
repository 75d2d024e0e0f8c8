/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/param.h>

#include <cmocka.h>
#include <jansson.h>
#include <openssl/crypto.h>

#include "client/c/member/exclusive/codec/message.h"
#include "client/c/regfast.h"
#include "core/base/assert.h"

constexpr int VECTORS_COUNT = 7;
constexpr int TRANSFER_VECTOR = 4;

static json_t *vectors;

static const char *text_of(const json_t *vector, const char *name)
{
    return json_string_value(json_object_get(vector, name));
}

static uint64_t number_of(const json_t *vector, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(vector, name));
}

static const char *item_of(const json_t *vector, const char *name, size_t index, size_t part)
{
    return json_string_value(
        json_array_get(json_array_get(json_object_get(vector, name), index), part));
}

/* Free `data` with OPENSSL_free. */
static struct rf_slice bytes_of(const char *hex)
{
    long size = 0;
    const uint8_t *data = hex[0] == '\0' ? OPENSSL_malloc(1) : OPENSSL_hexstr2buf(hex, &size);
    RF_ASSERT(data != nullptr);
    return rf_slice(data, (size_t)size);
}

static void assert_bytes(struct rf_slice actual, const char *hex)
{
    const struct rf_slice expected = bytes_of(hex);
    assert_true(rf_slice_equal(actual, expected));
    OPENSSL_free((void *)expected.data);
}

static uint64_t hex_of(const json_t *vector, const char *name, size_t index, size_t part)
{
    return strtoull(item_of(vector, name, index, part), nullptr, 16);
}

static void assert_set(const struct rf_set *set, const json_t *vector, const char *name)
{
    assert_int_equal(rf_set_count(set), json_array_size(json_object_get(vector, name)));
    for (size_t i = 0; i < rf_set_count(set); i++) {
        assert_int_equal(set->ranges[i].first, hex_of(vector, name, i, 0));
        assert_int_equal(set->ranges[i].last, hex_of(vector, name, i, 1));
    }
}

static void assert_exchange_fields(const struct rf_handover_envelope *envelope,
                                   const json_t *vector)
{
    assert_string_equal(envelope->sender_addr, text_of(vector, "addr"));
    assert_int_equal(envelope->nonce, number_of(vector, "nonce"));
    assert_int_equal(envelope->echoed_nonce, number_of(vector, "echo"));
    assert_int_equal(envelope->timestamp, number_of(vector, "time"));
    assert_int_equal(envelope->transfer_number, number_of(vector, "transfer"));
    assert_int_equal(envelope->arriving_number, number_of(vector, "arriving"));
    assert_int_equal(envelope->coverage_ms, number_of(vector, "coverage"));
    assert_int_equal(envelope->is_leaving | envelope->has_message_ended << 1 |
                         envelope->is_fallback << 2 | envelope->wants_sample << 3 |
                         envelope->is_accepted << 4 | envelope->is_standby << 5 |
                         envelope->allows_large_values << 6,
                     number_of(vector, "flags"));
    assert_set(envelope->asked_keys, vector, "asked");
    assert_set(envelope->claimed_keys, vector, "claimed");
    assert_set(envelope->awaited_keys, vector, "awaited");
    assert_int_equal(rf_labels_count(envelope->labels),
                     json_array_size(json_object_get(vector, "labels")));
    for (size_t i = 0; i < rf_labels_count(envelope->labels); i++) {
        const struct rf_span span = envelope->labels->spans[i];
        const uint64_t parts[] = {span.range.first, span.range.last, span.label.generation,
                                  span.label.unused_since, span.label.is_authoritative};
        for (size_t part = 0; part < 5; part++) {
            assert_int_equal(parts[part], hex_of(vector, "labels", i, part));
        }
    }
}

static void assert_envelope(const struct rf_handover_envelope *envelope, const json_t *vector)
{
    static const char *const kinds[] = {"", "offer", "transfer", "reserved", "answer", "sample"};
    assert_string_equal(kinds[envelope->kind], text_of(vector, "kind"));
    assert_string_equal(rf_placement_name(envelope->keys.placement), text_of(vector, "placement"));
    assert_string_equal(envelope->group, text_of(vector, "group"));
    assert_string_equal(envelope->sender.id, text_of(vector, "sender_id"));
    assert_int_equal(envelope->sender.instance, number_of(vector, "sender_instance"));
    assert_string_equal(envelope->receiver.id, text_of(vector, "receiver_id"));
    assert_int_equal(envelope->receiver.instance, number_of(vector, "receiver_instance"));
    assert_int_equal(envelope->number, number_of(vector, "number"));
    if (envelope->labels == nullptr) {
        assert_set(envelope->keys.ranges, vector, "ranges");
    }
    assert_exchange_fields(envelope, vector);
}

/* A vector has at most one mark. Returns 0 without one. */
static uint64_t oversized_of(const json_t *vector)
{
    const char *hex = json_string_value(json_array_get(json_object_get(vector, "oversized"), 0));
    return hex != nullptr ? strtoull(hex, nullptr, 16) : 0;
}

/* Returns the last event or the error. With a vector, it compares everything with that. */
static int parse(struct rf_parser *parser, struct rf_slice message, size_t piece_size,
                 const json_t *vector)
{
    int last = RF_PARSED_NOTHING;
    size_t count = 0;
    while (message.size > 0 && last >= 0) {
        struct rf_slice piece = rf_slice(message.data, MIN(message.size, piece_size));
        message = rf_slice_after(message, piece.size);
        for (int event;
             last >= 0 && (event = rf_parser_next(parser, &piece)) != RF_PARSED_NOTHING;) {
            if (vector != nullptr && event == RF_PARSED_ENTRY) {
                assert_bytes(parser->key, item_of(vector, "entries", count, 0));
                assert_bytes(parser->value, item_of(vector, "entries", count++, 1));
            }
            if (vector != nullptr && event == RF_PARSED_OVERSIZED) {
                assert_int_equal(parser->position, oversized_of(vector));
            }
            last = event;
        }
    }
    if (vector != nullptr) {
        assert_envelope(&parser->envelope, vector);
        assert_int_equal(count, json_array_size(json_object_get(vector, "entries")));
    }
    return last;
}

static int parse_whole(struct rf_slice message, const char *secret, const char *second_secret)
{
    struct rf_parser parser = {.secrets = {secret, second_secret}};
    const int last = parse(&parser, message, SIZE_MAX, nullptr);
    rf_parser_fini(&parser);
    return last;
}

static struct rf_message_writer writer;

static int collect(void *output, const void *data, size_t size)
{
    assert_uint_in_range(size, 1, RF_MESSAGE_PIECE_SIZE);
    struct rf_slice piece = rf_slice(data, size);
    return rf_collect(output, SIZE_MAX, &piece);
}

static void assert_encoding(const struct rf_handover_envelope *envelope, const json_t *vector)
{
    struct rf_collector output = {};
    assert_int_equal(
        rf_message_begin(&writer, envelope, text_of(vector, "secret"), collect, &output), 0);
    for (size_t i = 0; i < json_array_size(json_object_get(vector, "entries")); i++) {
        const struct rf_slice key = bytes_of(item_of(vector, "entries", i, 0));
        const struct rf_slice value = bytes_of(item_of(vector, "entries", i, 1));
        assert_int_equal(rf_message_add(&writer, key, value), 0);
        OPENSSL_free((void *)key.data);
        OPENSSL_free((void *)value.data);
    }
    if (oversized_of(vector) != 0) {
        assert_int_equal(rf_message_mark_oversized(&writer, oversized_of(vector)), 0);
    }
    assert_int_equal(rf_message_end(&writer), 0);
    assert_bytes(rf_slice(output.bytes, output.size), text_of(vector, "message"));
    free(output.bytes);
}

static void the_vectors_are_parsed_in_any_pieces_and_encoded(void **)
{
    assert_int_equal(json_array_size(vectors), VECTORS_COUNT);
    for (size_t i = 0; i < VECTORS_COUNT; i++) {
        const json_t *vector = json_array_get(vectors, i);
        const struct rf_slice message = bytes_of(text_of(vector, "message"));
        for (size_t piece_size = 1; piece_size < 20000; piece_size = piece_size * 3 / 2 + 1) {
            struct rf_parser parser = {.secrets = {text_of(vector, "secret")}};
            assert_int_equal(parse(&parser, message, piece_size, vector), RF_PARSED_END);
            assert_encoding(&parser.envelope, vector);
            rf_parser_fini(&parser);
        }
        OPENSSL_free((void *)message.data);
    }
}

/* Parses an authentic message with one entry, whose end mark has the given count. */
static int parse_one_entry(size_t key_size, uint32_t entries_count)
{
    static const uint8_t key[REGFAST_KEY_SIZE_MAX + 1];
    const struct rf_handover_envelope envelope = {.kind = RF_MESSAGE_SAMPLE, .number = 1};
    struct rf_collector output = {};
    (void)rf_message_begin(&writer, &envelope, "", collect, &output);
    (void)rf_message_add(&writer, rf_slice(key, key_size), rf_slice_text("value"));
    writer.entries_count = entries_count;
    assert_int_equal(rf_message_end(&writer), 0);
    const int last = parse_whole(rf_slice(output.bytes, output.size), "", nullptr);
    free(output.bytes);
    return last;
}

static void a_wrong_count_or_a_long_key_is_malformed(void **)
{
    assert_int_equal(parse_one_entry(REGFAST_KEY_SIZE_MAX, 1), RF_PARSED_END);
    assert_int_equal(parse_one_entry(REGFAST_KEY_SIZE_MAX, 2), RF_EMALFORMED);
    assert_int_equal(parse_one_entry(REGFAST_KEY_SIZE_MAX + 1, 1), RF_EMALFORMED);
}

static void frames_cover_each_byte_of_the_message(void **)
{
    const json_t *vector = json_array_get(vectors, TRANSFER_VECTOR);
    const char *secret = text_of(vector, "secret");
    const struct rf_slice message = bytes_of(text_of(vector, "message"));
    assert_int_equal(parse_whole(message, "new", "newer"), RF_EDENIED);
    assert_int_equal(parse_whole(message, "new", secret), RF_PARSED_END);
    uint8_t *bytes = (uint8_t *)message.data;
    for (size_t i = 0; i < message.size; i++) {
        assert_int_equal(parse_whole(rf_slice(bytes, i), secret, nullptr), RF_PARSED_NOTHING);
        bytes[i] ^= 1;
        assert_true(parse_whole(message, secret, nullptr) <= RF_PARSED_NOTHING);
        bytes[i] ^= 1;
    }
    OPENSSL_free(bytes);
}

static void a_large_value_spans_frames_and_follows_the_proof(void **)
{
    static uint8_t value[3 * RF_FRAME_DATA_SIZE_MAX];
    for (size_t i = 0; i < sizeof(value); i++) {
        value[i] = (uint8_t)(i % 251);
    }
    const struct rf_handover_envelope envelope = {.kind = RF_MESSAGE_SAMPLE, .number = 1};
    struct rf_collector output = {};
    (void)rf_message_begin(&writer, &envelope, "", collect, &output);
    (void)rf_message_add(&writer, rf_slice_text("key"), rf_slice(value, sizeof(value)));
    assert_int_equal(rf_message_end(&writer), 0);

    struct rf_parser parser = {.secrets = {""}};
    struct rf_slice input = rf_slice(output.bytes, output.size);
    for (size_t size; (size = rf_parser_unauthenticated_size(&parser)) > 0;) {
        assert_int_equal(parse(&parser, rf_slice(input.data, size), size, nullptr),
                         RF_PARSED_NOTHING);
        input = rf_slice_after(input, size);
    }
    assert_int_equal(output.size - input.size,
                     8 + rf_envelope_encode_header(&envelope, nullptr) + RF_MAC_SIZE);
    assert_int_equal(rf_parser_next(&parser, &input), RF_PARSED_ENVELOPE);
    assert_int_equal(rf_parser_next(&parser, &input), RF_PARSED_ENTRY);
    assert_true(rf_slice_equal(parser.value, rf_slice(value, sizeof(value))));
    assert_int_equal(rf_parser_next(&parser, &input), RF_PARSED_END);
    rf_parser_fini(&parser);
    free(output.bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_vectors_are_parsed_in_any_pieces_and_encoded),
        cmocka_unit_test(a_wrong_count_or_a_long_key_is_malformed),
        cmocka_unit_test(frames_cover_each_byte_of_the_message),
        cmocka_unit_test(a_large_value_spans_frames_and_follows_the_proof),
    };
    vectors = json_load_file(RF_TESTS_DIR "/vectors/handover/messages-2.json", 0, nullptr);
    const int failures_count = cmocka_run_group_tests(tests, nullptr, nullptr);
    json_decref(vectors);
    return failures_count;
}
