/* SPDX-License-Identifier: MIT
 *
 * A node that joins the cluster at the port for clients: it is recognised by what real nodes have
 * sent, and the answer is one that they read.
 */
#include "net/protocol/gossip/gossip.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "gossip/codec/message.h"
#include "net/protocol/detect.h"
#include "tests/support/vectors.h"

static void gossip_that_joins_is_known_by_its_first_bytes(void **)
{
    static const struct {
        const char *name;
        enum rf_gossip_first kind;
    } cases[] = {
        {"live-stream-join-request-serf094", RF_GOSSIP_FIRST_PLAIN},
        {"live-stream-join-request-serf0102", RF_GOSSIP_FIRST_PLAIN},
        {"stream-pushpull-compressed", RF_GOSSIP_FIRST_PLAIN},
        {"live-stream-enc-join-request", RF_GOSSIP_FIRST_ENCRYPTED},
        {"live-stream-enc-v0-join-request", RF_GOSSIP_FIRST_ENCRYPTED},
        {"live-stream-label-join-request", RF_GOSSIP_FIRST_ENCRYPTED},
        {"live-stream-label-enc-join-request", RF_GOSSIP_FIRST_ENCRYPTED},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        const struct vector *vector = vectors_find(cases[i].name);
        assert_int_equal(rf_gossip_first(vector->data, 1), RF_GOSSIP_FIRST_MORE);
        assert_int_equal(rf_gossip_first(vector->data, RF_GOSSIP_FIRST_SIZE_MAX), cases[i].kind);
        const struct rf_protocol *protocol = nullptr;
        assert_false(rf_detect(vector->data, 1, &protocol));
        assert_null(protocol);
        assert_true(rf_detect(vector->data, RF_DETECT_SIZE_MAX, &protocol));
        assert_ptr_equal(protocol, &rf_gossip_protocol);
    }
    vectors_free();
}

static void gossip_is_not_what_other_protocols_begin_with(void **)
{
    static const char *const others[] = {
        "GET / HTTP/1.1", "PRI * HTTP/2.0", "\x16\x03\x01\x02\x01\x01",
        "\nquit\n\n\n\n", "\x06\x01",
    };
    for (size_t i = 0; i < RF_COUNTOF(others); i++) {
        const uint8_t *data = (const uint8_t *)others[i];
        assert_int_equal(rf_gossip_first(data, strlen(others[i])), RF_GOSSIP_FIRST_OTHER);
    }
}

static void assert_refused(const char *address, const char *expected)
{
    uint8_t out[RF_GOSSIP_REFUSAL_SIZE_MAX];
    size_t size = rf_gossip_refusal_encode(out, address);
    struct rf_message message;
    assert_int_equal(rf_message_decode((struct rf_slice){out, size}, &message), 0);
    assert_int_equal(message.type, RF_MESSAGE_ERR);
    assert_int_equal(message.err.error.size, strlen(expected));
    assert_memory_equal(message.err.error.data, expected, strlen(expected));
}

static void gossip_is_answered_with_the_right_address(void **)
{
    assert_refused("10.0.0.1:7370",
                   "this is the address for clients of a registry; its gossip address is "
                   "10.0.0.1:7370");
    assert_refused(nullptr, "this is the address for clients of a registry; its gossip address is "
                            "that of its option -bind");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(gossip_that_joins_is_known_by_its_first_bytes),
        cmocka_unit_test(gossip_is_not_what_other_protocols_begin_with),
        cmocka_unit_test(gossip_is_answered_with_the_right_address),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
