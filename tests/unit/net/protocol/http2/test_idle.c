/* SPDX-License-Identifier: MIT
 *
 * Idle watches and long polls on one HTTP/2 connection, on a virtual clock.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/encoding/bytes.h"
#include "net/protocol/http2/http2.h"
#include "net/rpc/wait.h"
#include "tests/support/sample_catalog.h"

constexpr int DATA = 0;
constexpr int HEADERS = 1;
constexpr int RESET = 3;
constexpr int SETTINGS = 4;
constexpr int PING = 6;
constexpr int END_STREAM = 1;
constexpr int END_HEADERS = 4;
constexpr int WATCHES = 50;

static struct rf_member_table *table;
static struct rf_server_counters counters;
static struct rf_watches watches;
static struct rf_buffer_pool pool;
static const struct rf_info_source info = {.instance = 1};
static struct rf_service_context context;
static struct rf_peer peer;
static struct rf_protocol_result result;
static uint32_t next_id;

/* Returns the number of DATA frames that the server writes. */
static size_t feed(const void *data, size_t size)
{
    static uint8_t out[RF_BUFFER_LARGE_SIZE];
    size_t consumed = 0;
    size_t count = 0;
    enum rf_protocol_status status;
    do {
        status = rf_http2_protocol.feed(&peer, &context, (const uint8_t *)data + consumed,
                                        size - consumed, out, sizeof(out), &result);
        consumed += result.consumed;
        for (size_t at = 0; at < result.written; at += 9 + (rf_load_be32(out + at) >> 8)) {
            count += out[at + 3] == DATA;
        }
    } while (status == RF_PROTOCOL_NEED_OUTPUT);
    return count;
}

static void send_frame(uint8_t type, uint8_t flags, uint32_t id, const void *payload, size_t size)
{
    uint8_t frame[256] = {0, 0, (uint8_t)size, type, flags};
    rf_store_be32(frame + 5, id);
    memcpy(frame + 9, payload, size);
    feed(frame, 9 + size);
}

/* Lets time pass, and calls the protocol only where a worker would. Returns as `feed` does. */
static size_t after_ms(uint64_t ms)
{
    size_t count = 0;
    context.now_ns += ms * RF_MS;
    do {
        rf_watches_scan(&watches, context.catalog, context.now_ns);
        if (rf_watches_take(&watches) != nullptr) {
            rf_http2_protocol.notify(&peer, &context, nullptr, 0, &result);
        }
        if (result.deadline_ns != 0 && result.deadline_ns <= context.now_ns) {
            count += feed("", 0);
        }
    } while (rf_watches_deadline_ns(&watches) <= context.now_ns);
    return count;
}

/* The header blocks use the static table of HPACK. */
static void start_watches(size_t count)
{
    static const char block[] = "\x83\x86\4\32/regfast.v1.Registry/Watch\17\20\20application/grpc";
    for (size_t i = 0; i < count; i++) {
        send_frame(HEADERS, END_HEADERS, next_id, block, sizeof(block) - 1);
        send_frame(DATA, END_STREAM, next_id, "\0\0\0\0\5\12\3web", 10);
        next_id += 2;
    }
    after_ms(0);
}

static void start_poll_of_2_s(void)
{
    static const char block[] = "\x82\x86\4\57/v1/groups/web?wait=2s&since=0000000000000001-1";
    send_frame(HEADERS, END_HEADERS | END_STREAM, next_id, block, sizeof(block) - 1);
    next_id += 2;
    after_ms(0);
}

static void publish(void)
{
    rf_catalog_free((struct rf_catalog *)context.catalog);
    context.catalog = sample_commit(table);
    rf_watches_published(&watches);
}

static int set_up(void **)
{
    table = sample_member_table();
    rf_watches_init(&watches, &counters);
    pool = (struct rf_buffer_pool){.size_max = 8 << 20};
    context = (struct rf_service_context){.info = &info,
                                          .counters = &counters,
                                          .watches = &watches,
                                          .pool = &pool,
                                          .now_ns = 100 * RF_S,
                                          .timeout_ns = 10 * RF_S};
    next_id = 1;
    publish();
    feed("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24);
    send_frame(SETTINGS, 0, 0, "", 0);
    return 0;
}

static int tear_down(void **)
{
    rf_http2_protocol.end(&peer);
    rf_watches_fini(&watches);
    rf_buffer_pool_fini(&pool);
    rf_catalog_free((struct rf_catalog *)context.catalog);
    rf_member_table_free(table);
    return 0;
}

static size_t work_of_a_ping(void)
{
    send_frame(PING, 0, 0, "12345678", 8);
    return result.work;
}

static void idle_streams_add_no_work_to_a_read(void **)
{
    const size_t alone_size = work_of_a_ping();
    start_watches(WATCHES);
    start_poll_of_2_s();
    assert_int_equal(watches.count, WATCHES + 1);
    assert_int_equal(work_of_a_ping(), alone_size);
}

static void idle_streams_keep_their_deadlines(void **)
{
    start_watches(WATCHES);
    start_poll_of_2_s();
    assert_int_equal(after_ms(1999), 0);
    work_of_a_ping();
    assert_int_equal(after_ms(1), 1);
    assert_int_equal(watches.count, WATCHES);
    assert_int_equal(after_ms(RF_STREAM_POLL_MS - 2001), 0);
    assert_int_equal(after_ms(1), WATCHES);
    assert_int_equal(after_ms(RF_STREAM_POLL_MS), WATCHES);
}

static void idle_watches_learn_of_members_and_of_freshness(void **)
{
    start_watches(WATCHES);
    sample_put(table, "web", "new", "h:1", 10, RF_MEMBER_ALIVE);
    publish();
    assert_int_equal(after_ms(100), WATCHES);
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_STALE)));
    publish();
    assert_int_equal(after_ms(100), WATCHES);
}

/* Each run of a handler authorizes its call again. */
static void idle_watches_run_after_a_reload(void **)
{
    start_watches(WATCHES);
    context.now_ns += RF_S;
    assert_true(rf_http2_protocol.reauthorize(&peer, &context));
    feed("", 0);
    assert_int_equal(result.deadline_ns, context.now_ns + RF_STREAM_POLL_MS * RF_MS);
}

static void idle_streams_end_at_a_reset_and_at_a_stop(void **)
{
    start_watches(WATCHES);
    start_poll_of_2_s();
    send_frame(RESET, 0, 3, "\0\0\0\10", 4);
    assert_int_equal(watches.count, WATCHES);
    context.is_stopping = true;
    feed("", 0);
    assert_int_equal(watches.count, 0);
    assert_int_equal(pool.size, 0);
}

static void a_watch_counts_its_whole_stream_but_no_spare_buffer_space(void **)
{
    start_watches(1);
    assert_uint_in_range(pool.size, 1536, 1700);
    pool.size_max = 256 * 1024;
    start_watches(200);
    assert_uint_in_range(watches.count, 60, pool.size_max / 2 / 1536);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(idle_streams_add_no_work_to_a_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(idle_streams_keep_their_deadlines, set_up, tear_down),
        cmocka_unit_test_setup_teardown(idle_watches_learn_of_members_and_of_freshness, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(idle_watches_run_after_a_reload, set_up, tear_down),
        cmocka_unit_test_setup_teardown(idle_streams_end_at_a_reset_and_at_a_stop, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_watch_counts_its_whole_stream_but_no_spare_buffer_space,
                                        set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
