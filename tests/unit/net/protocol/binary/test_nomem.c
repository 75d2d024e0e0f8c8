/* SPDX-License-Identifier: MIT
 *
 * Without memory a WATCH is refused, and the connection goes on.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "net/protocol/binary/binary.h"
#include "tests/support/failing_alloc.h"
#include "tests/support/sample_catalog.h"

static const char why[] = "out of memory for a new watch; retry later";

static size_t make_requests(uint8_t *out, size_t room)
{
    const struct rf_wire_watch_request watch = {.group = RF_SLICE("web")};
    memcpy(out, rf_wire_preface, RF_WIRE_PREFACE_SIZE);
    size_t size = RF_WIRE_PREFACE_SIZE;
    size += rf_wire_watch_request_encode(out + size, room - size, 1, &watch);
    return size + rf_wire_frame_encode(out + size, room - size, RF_WIRE_PING, RF_WIRE_OK, 2,
                                       rf_slice("", 0));
}

/* Returns whether the allocation with that number was asked for, and failed. */
static bool watch_with_failing(const struct rf_catalog *catalog, size_t number)
{
    struct rf_server_counters counters = {};
    const struct rf_info_source info = {};
    struct rf_watches watches;
    rf_watches_init(&watches, &counters);
    const struct rf_service_context context = {
        .catalog = catalog, .info = &info, .counters = &counters, .watches = &watches};
    struct rf_peer peer = {};
    struct rf_protocol_result result;
    uint8_t in[256];
    uint8_t out[4096];
    const size_t size = make_requests(in, sizeof(in));
    failing_alloc_in = number;
    assert_int_equal(rf_binary_protocol.feed(&peer, &context, in, size, out, sizeof(out), &result),
                     RF_PROTOCOL_NEED_INPUT);
    const bool has_failed = failing_alloc_in == 0;
    failing_alloc_in = 0;
    assert_int_equal(result.answered, 2);
    assert_int_equal(watches.count, has_failed ? 0 : 1);
    const struct rf_wire_header header = rf_wire_header_load(out);
    if (has_failed) {
        assert_int_equal(header.op, RF_WIRE_WATCH);
        assert_int_equal(header.status, RF_WIRE_UNAVAILABLE);
        assert_int_equal(header.payload_size, strlen(why));
        assert_memory_equal(out + RF_WIRE_HEADER_SIZE, why, strlen(why));
    } else {
        assert_int_equal(header.op, RF_WIRE_PING);
    }
    rf_watches_end(&watches, &peer.client_state);
    rf_watches_fini(&watches);
    return has_failed;
}

static void binary_watch_without_memory_is_refused_and_the_connection_goes_on(void **)
{
    struct rf_catalog *catalog = sample_catalog();
    size_t failed_count = 0;
    while (watch_with_failing(catalog, failed_count + 1)) {
        failed_count++;
    }
    assert_uint_in_range(failed_count, 3, 10); /* the watch, its group, the table of groups */
    sample_catalog_free(catalog);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(binary_watch_without_memory_is_refused_and_the_connection_goes_on),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
