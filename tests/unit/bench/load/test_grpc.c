/* SPDX-License-Identifier: MIT */
#include "bench/load/grpc.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

constexpr int DATA = 0;
constexpr int HEADERS = 1;
constexpr int RESET = 3;
constexpr int SETTINGS = 4;
constexpr int PING = 6;
constexpr int GOAWAY = 7;
constexpr int END_STREAM = 1;
constexpr int END_HEADERS = 4;
constexpr int MESSAGE_SIZE = 18;
constexpr int DEPTH = 32;

static const struct rf_bench_member members[] = {{.id = "a", .addr = "h:1", .replicas = 100},
                                                 {.id = "b", .addr = "h:2", .replicas = 100}};
static const char *const messages[] = {"\0\0\0\0\15\12\1a\22\3web\32\3h:1",
                                       "\0\0\0\0\15\12\1b\22\3web\32\3h:2"};

static struct rf_bench_workload workload;
static struct rf_bench_oracle *oracle;
static struct rf_bench_grpc *grpc;
static struct rf_bench_totals totals;
static const uint8_t *written;

/* Hands in a frame byte by byte. Returns whether the connection goes on. */
static bool receive(uint8_t type, uint8_t flags, uint32_t stream, const char *payload, uint8_t size)
{
    uint8_t frame[64] = {0, 0, size, type, flags, 0, 0, 0, (uint8_t)stream};
    memcpy(frame + 9, payload, size);
    for (size_t i = 0; i < 9U + size; i++) {
        if (rf_bench_grpc_read(grpc, oracle, frame + i, 1, &totals, nullptr) != 1) {
            return false;
        }
    }
    return true;
}

static void reply(uint32_t position, const char *message, uint8_t size, char status)
{
    const uint32_t stream = 2 * position + 1;
    char trailers[] = "\0\13grpc-status\1?";
    trailers[14] = status;
    assert_true(receive(HEADERS, END_HEADERS, stream, "\x88", 1));
    assert_true(receive(DATA, 0, stream, message, size));
    assert_true(receive(HEADERS, END_HEADERS | END_STREAM, stream, trailers, 15));
}

static const char *right(uint32_t position)
{
    return messages[oracle->slots[position]];
}

/* A connection with DEPTH calls under way. */
static int begin(void **)
{
    const struct rf_bench_workload_config config = {.protocol = RF_BENCH_REGISTRY_GRPC,
                                                    .group = "web",
                                                    .keys_count = 500,
                                                    .keys_per_request = 1};
    assert_int_equal(rf_bench_workload_init(&workload, &config, nullptr), 0);
    assert_int_equal(rf_bench_oracle_build(&workload, RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), 0,
                                           members, 2, &oracle, nullptr),
                     0);
    totals = (struct rf_bench_totals){};
    grpc = rf_bench_grpc_new(&workload, DEPTH);
    assert_true(receive(SETTINGS, 0, 0, "", 0));
    assert_true(rf_bench_grpc_write(grpc, 0, DEPTH, &written, nullptr) > 0);
    return 0;
}

static int end(void **)
{
    rf_bench_grpc_free(grpc);
    rf_bench_oracle_free(oracle);
    rf_bench_workload_fini(&workload);
    return 0;
}

static void replies_in_any_order_are_checked_and_make_room(void **)
{
    for (uint32_t i = DEPTH; i-- > 0;) {
        reply(i, right(i), MESSAGE_SIZE, '0');
    }
    assert_true(rf_bench_grpc_write(grpc, DEPTH, DEPTH, &written, nullptr) > 0);
    reply(DEPTH, right(DEPTH), MESSAGE_SIZE, '0');
    assert_int_equal(totals.answered, DEPTH + 1);
    assert_int_equal(totals.checked, DEPTH + 1);
}

static void any_other_message_is_doubtful(void **)
{
    reply(0, messages[1 - oracle->slots[0]], MESSAGE_SIZE, '0');
    reply(1, right(1), MESSAGE_SIZE - 1, '0');
    reply(2, right(2), MESSAGE_SIZE + 1, '0');
    reply(3, "", 0, '0');
    assert_int_equal(totals.doubtful, 4);
    assert_int_equal(totals.checked, 0);
}

static void a_call_without_status_0_is_refused(void **)
{
    reply(0, right(0), MESSAGE_SIZE, '2');
    assert_true(receive(RESET, 0, 3, "\0\0\0\7", 4));
    assert_true(receive(HEADERS, END_HEADERS, 5, "\x88", 1));
    assert_true(receive(DATA, END_STREAM, 5, right(2), MESSAGE_SIZE));
    assert_int_equal(totals.refused, 3);
    assert_int_equal(totals.checked, 0);
    assert_string_equal(totals.first_error.text, "request 0: refused: gRPC status 2");
}

static void a_ping_is_answered_without_a_call(void **)
{
    assert_int_equal(rf_bench_grpc_write(grpc, 0, 0, &written, nullptr), 0);
    assert_true(receive(PING, 0, 0, "abcdefgh", 8));
    assert_int_equal(rf_bench_grpc_write(grpc, 0, 0, &written, nullptr), 17);
    assert_memory_equal(written, "\0\0\10\6\1\0\0\0\0abcdefgh", 17);
}

static void goaway_ends_the_connection(void **)
{
    assert_false(receive(GOAWAY, 0, 0, "\x7f\xff\xff\xff\0\0\0\0", 8));
}

static void a_reply_without_http_status_ends_the_connection(void **)
{
    assert_true(!receive(HEADERS, END_HEADERS, 1, "\0\1a\1b", 5) ||
                rf_bench_grpc_write(grpc, 0, 0, &written, nullptr) == -EIO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(replies_in_any_order_are_checked_and_make_room, begin, end),
        cmocka_unit_test_setup_teardown(any_other_message_is_doubtful, begin, end),
        cmocka_unit_test_setup_teardown(a_call_without_status_0_is_refused, begin, end),
        cmocka_unit_test_setup_teardown(a_ping_is_answered_without_a_call, begin, end),
        cmocka_unit_test_setup_teardown(goaway_ends_the_connection, begin, end),
        cmocka_unit_test_setup_teardown(a_reply_without_http_status_ends_the_connection, begin,
                                        end),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
