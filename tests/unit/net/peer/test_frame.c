/* SPDX-License-Identifier: MIT
 *
 * test_frame.c - the framing and encryption of peer streams.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "net/peer/frame.h"

static uint8_t plain[RF_PEER_FRAME_SIZE_MAX];
static struct rf_peer_framing sender, receiver;
static uint8_t frame[64];
static struct rf_slice message;
static struct rf_error err;

static struct rf_keyring *keyring_of(const char *key)
{
    struct rf_keyring *keyring = nullptr;
    assert_int_equal(rf_keyring_new(&keyring, nullptr), 0);
    assert_int_equal(rf_keyring_add(keyring, rf_slice_text(key), nullptr), 0);
    return keyring;
}

static int receive(struct rf_peer_framing *framing, struct rf_keyring *keyring,
                   const uint8_t *bytes, int size)
{
    return rf_peer_frame_read(framing, keyring, rf_slice(bytes, (size_t)size), plain, &message,
                              &err);
}

static void connect_ends(const char *receiver_label)
{
    assert_int_equal(rf_peer_framing_init(&sender, rf_slice_text("blue")), 0);
    assert_int_equal(rf_peer_framing_init(&receiver, rf_slice_text(receiver_label)), 0);
    assert_int_equal(receive(&receiver, nullptr, sender.ours, RF_PEER_PREFACE_SIZE - 1), 0);
    assert_int_equal(receive(&receiver, nullptr, sender.ours, RF_PEER_PREFACE_SIZE),
                     RF_PEER_PREFACE_SIZE);
    assert_int_equal(receive(&sender, nullptr, receiver.ours, RF_PEER_PREFACE_SIZE),
                     RF_PEER_PREFACE_SIZE);
}

static int send_secret(struct rf_keyring *keyring)
{
    return rf_peer_frame_write(&sender, keyring, rf_slice_text("secret"), frame);
}

static void an_encrypted_frame_is_valid_once_at_its_position(void **)
{
    struct rf_keyring *keyring = keyring_of("0123456789abcdef");
    connect_ends("blue");
    const int size = send_secret(keyring);
    assert_null(memmem(frame, (size_t)size, "secret", 6));
    for (int part = 0; part < size; part++) {
        assert_int_equal(receive(&receiver, keyring, frame, part), 0);
    }
    assert_int_equal(receive(&receiver, keyring, frame, size), size);
    assert_true(rf_slice_equal_text(message, "secret"));
    assert_int_equal(receive(&receiver, keyring, frame, size), RF_EAUTH); /* repeated */
    assert_int_equal(receive(&sender, keyring, frame, size), RF_EAUTH);   /* reflected */
    connect_ends("blue");
    assert_int_equal(receive(&receiver, keyring, frame, size), RF_EAUTH); /* in another stream */
    connect_ends("green");
    assert_int_equal(receive(&receiver, keyring, frame, send_secret(keyring)), RF_EAUTH);
    rf_keyring_free(keyring);
}

static void different_keys_are_named_as_the_cause(void **)
{
    struct rf_keyring *one = keyring_of("0123456789abcdef");
    struct rf_keyring *other = keyring_of("fedcba9876543210");
    const struct {
        struct rf_keyring *sender, *receiver;
        const char *text;
    } cases[] = {{one, other, "no key decrypts"},
                 {one, nullptr, "has no key"},
                 {nullptr, one, "does not encrypt"}};
    for (size_t i = 0; i < 3; i++) {
        connect_ends("blue");
        assert_int_equal(receive(&receiver, cases[i].receiver, frame, send_secret(cases[i].sender)),
                         RF_EAUTH);
        assert_non_null(strstr(err.text, cases[i].text));
    }
    rf_keyring_set_verify(one, false, true); /* while encryption is being turned on */
    connect_ends("blue");
    assert_true(receive(&receiver, one, frame, send_secret(nullptr)) > 0);
    rf_keyring_free(one);
    rf_keyring_free(other);
}

static void the_first_frame_is_small_and_a_newer_version_is_accepted(void **)
{
    connect_ends("blue");
    assert_int_equal(receive(&receiver, nullptr, (const uint8_t[]){0, 16, 0, 0, 0}, 5), RF_ELIMIT);
    sender.ours[3] = RF_PEER_VERSION + 1;
    assert_int_equal(rf_peer_framing_init(&receiver, rf_slice_text("")), 0);
    assert_int_equal(receive(&receiver, nullptr, (const uint8_t *)"GET", 3), RF_EMALFORMED);
    assert_int_equal(receive(&receiver, nullptr, sender.ours, RF_PEER_PREFACE_SIZE),
                     RF_PEER_PREFACE_SIZE);
}

/* These bytes were computed from the description in frame.h. */
static void a_stream_with_known_bytes_is_read(void **)
{
    static const uint8_t preface[] = "\xb7RP\x02ssssssssssssssss";
    static const uint8_t sealed[] =
        "\x23\0\0\0\x01\x01nnnnnnnnnnnn"
        "\x4f\x38\xd9\x4b\x19\xa2\xe4\xe3\xd1\x5f\x19\x63\x38\x5e\xec\x4a\xa7\x14\xd7\xf5\xd9\x9d";
    struct rf_keyring *keyring = keyring_of("0123456789abcdef");
    assert_int_equal(rf_peer_framing_init(&receiver, rf_slice_text("blue")), 0);
    memcpy(receiver.ours, "\xb7RP\x02rrrrrrrrrrrrrrrr", RF_PEER_PREFACE_SIZE);
    assert_int_equal(receive(&receiver, keyring, preface, sizeof(preface) - 1),
                     sizeof(preface) - 1);
    assert_int_equal(receive(&receiver, keyring, sealed, sizeof(sealed) - 1), sizeof(sealed) - 1);
    assert_true(rf_slice_equal_text(message, "secret"));
    rf_keyring_free(keyring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_encrypted_frame_is_valid_once_at_its_position),
        cmocka_unit_test(different_keys_are_named_as_the_cause),
        cmocka_unit_test(the_first_frame_is_small_and_a_newer_version_is_accepted),
        cmocka_unit_test(a_stream_with_known_bytes_is_read),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
