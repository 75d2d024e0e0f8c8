/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>
#include <jansson.h>
#include <openssl/crypto.h>

#include "client/c/member/exclusive/message.h"
#include "core/base/assert.h"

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
    RF_ASSERT(data != NULL);
    return rf_slice(data, (size_t)size);
}

static void assert_bytes(struct rf_slice actual, const char *hex)
{
    const struct rf_slice expected = bytes_of(hex);
    assert_true(rf_slice_equal(actual, expected));
    OPENSSL_free((void *)expected.data);
}

static void assert_ticket(const struct rf_ticket *ticket, const json_t *vector)
{
    static const char *const kinds[] = {"", "offer", "transfer", "copy"};
    assert_string_equal(kinds[ticket->kind], text_of(vector, "kind"));
    assert_string_equal(rf_placement_name(ticket->keys.placement), text_of(vector, "placement"));
    assert_string_equal(ticket->group, text_of(vector, "group"));
    assert_true(rf_process_is(&ticket->sender, text_of(vector, "sender_id"),
                              number_of(vector, "sender_instance")));
    assert_true(rf_process_is(&ticket->receiver, text_of(vector, "receiver_id"),
                              number_of(vector, "receiver_instance")));
    assert_int_equal(ticket->number, number_of(vector, "number"));
    assert_int_equal(ticket->copy, number_of(vector, "copy"));
    assert_int_equal(ticket->keys.count, json_array_size(json_object_get(vector, "ranges")));
    for (size_t i = 0; i < ticket->keys.count; i++) {
        assert_int_equal(ticket->keys.ranges[i].first,
                         strtoull(item_of(vector, "ranges", i, 0), NULL, 16));
        assert_int_equal(ticket->keys.ranges[i].last,
                         strtoull(item_of(vector, "ranges", i, 1), NULL, 16));
    }
    uint8_t bitmap[RF_BITMAP_SIZE] = {0};
    const json_t *bits = json_object_get(vector, "bits");
    for (size_t i = 0; i < json_array_size(bits); i++) {
        rf_bitmap_set(bitmap, (uint64_t)json_integer_value(json_array_get(bits, i)) << 32);
    }
    assert_true(ticket->copy == 0 ? ticket->keys.bitmap == NULL
                                  : memcmp(ticket->keys.bitmap, bitmap, sizeof(bitmap)) == 0);
}

/* Returns the last event or the error. With a vector, it compares everything with that. */
static int parse(struct rf_parser *parser, struct rf_slice message, size_t piece_size,
                 const json_t *vector)
{
    int last = RF_PARSED_NOTHING;
    size_t count = 0;
    while (message.size > 0 && last >= 0) {
        struct rf_slice piece =
            rf_slice(message.data, message.size < piece_size ? message.size : piece_size);
        message = rf_slice_after(message, piece.size);
        for (int event;
             last >= 0 && (event = rf_parser_next(parser, &piece)) != RF_PARSED_NOTHING;) {
            if (vector != NULL && event == RF_PARSED_ENTRY) {
                assert_bytes(parser->key, item_of(vector, "entries", count, 0));
                assert_bytes(parser->value, item_of(vector, "entries", count++, 1));
            }
            last = event;
        }
    }
    if (vector != NULL) {
        assert_ticket(&parser->ticket, vector);
        assert_int_equal(count, json_array_size(json_object_get(vector, "entries")));
    }
    return last;
}

static int parse_whole(struct rf_slice message, const char *secret, const char *second_secret)
{
    struct rf_parser parser = {.secrets = {secret, second_secret}};
    const int last = parse(&parser, message, SIZE_MAX, NULL);
    rf_parser_fini(&parser);
    return last;
}

static void the_vectors_are_parsed_in_any_pieces_and_encoded(void **state)
{
    (void)state;
    assert_int_equal(json_array_size(vectors), 5);
    for (size_t i = 0; i < json_array_size(vectors); i++) {
        const json_t *vector = json_array_get(vectors, i);
        const struct rf_slice message = bytes_of(text_of(vector, "message"));
        for (size_t piece_size = 1; piece_size < 20000; piece_size = piece_size * 3 / 2 + 1) {
            struct rf_parser parser = {.secrets = {text_of(vector, "secret")}};
            assert_int_equal(parse(&parser, message, piece_size, vector), RF_PARSED_END);
            size_t size = 0;
            uint8_t *encoded = rf_ticket_encode(&parser.ticket, parser.secrets[0], &size);
            assert_memory_equal(encoded, message.data, size);
            free(encoded);
            rf_parser_fini(&parser);
        }
        OPENSSL_free((void *)message.data);
    }
}

static void a_proof_covers_each_byte_of_the_ticket(void **state)
{
    (void)state;
    const json_t *vector = json_array_get(vectors, 0);
    const char *secret = text_of(vector, "secret");
    const struct rf_slice message = bytes_of(text_of(vector, "message"));
    assert_int_equal(parse_whole(message, "", NULL), RF_EDENIED);
    assert_int_equal(parse_whole(message, "new", "newer"), RF_EDENIED);
    assert_int_equal(parse_whole(message, "new", secret), RF_PARSED_END);
    uint8_t *bytes = (uint8_t *)message.data;
    for (size_t i = 4; i < message.size - RF_ENTRY_HEAD_SIZE; i++) {
        bytes[i] ^= 1;
        assert_int_equal(parse_whole(message, secret, NULL), RF_EDENIED);
        bytes[i] ^= 1;
    }
    OPENSSL_free(bytes);
}

static void a_message_that_is_cut_or_miscounted_has_no_end(void **state)
{
    (void)state;
    const json_t *vector = json_array_get(vectors, 1);
    const char *secret = text_of(vector, "secret");
    const struct rf_slice message = bytes_of(text_of(vector, "message"));
    for (size_t size = 0; size < message.size; size++) {
        assert_int_not_equal(parse_whole(rf_slice(message.data, size), secret, NULL),
                             RF_PARSED_END);
    }
    uint8_t *bytes = (uint8_t *)message.data;
    bytes[message.size - 4]++;
    assert_int_equal(parse_whole(message, secret, NULL), RF_EMALFORMED);
    bytes[message.size - 5] = 1; /* a key that is too long */
    assert_int_equal(parse_whole(message, secret, NULL), RF_EMALFORMED);
    bytes[3] = 1; /* a ticket of 16 MiB */
    assert_int_equal(parse_whole(message, secret, NULL), RF_EMALFORMED);
    OPENSSL_free(bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_vectors_are_parsed_in_any_pieces_and_encoded),
        cmocka_unit_test(a_proof_covers_each_byte_of_the_ticket),
        cmocka_unit_test(a_message_that_is_cut_or_miscounted_has_no_end),
    };
    vectors = json_load_file(RF_TESTS_DIR "/vectors/handover/messages.json", 0, NULL);
    const int failures_count = cmocka_run_group_tests(tests, NULL, NULL);
    json_decref(vectors);
    return failures_count;
}
