/* SPDX-License-Identifier: MIT
 *
 * Deadlines, with the time passed in. A Unix socket delivers at once, so nothing here waits.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "net/server/dns/tcp.h"
#include "tests/support/sample_catalog.h"

/* Returns the client's socket. */
static int connect_to(struct rf_dns_tcp *tcp, uint64_t now_ns)
{
    const int listener = socket(AF_UNIX, SOCK_STREAM, 0);
    const int client = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
    struct sockaddr address = {.sa_family = AF_UNIX}; /* the kernel chooses a name */
    socklen_t size = sizeof(address);
    assert_int_equal(bind(listener, &address, sizeof(address.sa_family)), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, &address, &size), 0);
    assert_int_equal(connect(client, &address, size), 0);
    assert_true(rf_dns_tcp_accept(tcp, listener, now_ns));
    close(listener);
    return client;
}

static void only_a_whole_query_keeps_a_connection_open(void **)
{
    static struct rf_publisher publisher;
    static struct rf_dns_counters counters;
    struct rf_dns_source source = {.counters = &counters};
    struct rf_dns_tcp tcp = {.source = &source, .epoll = epoll_create1(0), .connections_max = 2};
    rf_publisher_init(&publisher, &sample_catalog()->published);
    assert_int_equal(rf_reader_init(&source.reader, &publisher), 0);

    const int asking = connect_to(&tcp, 0);
    const int slow = connect_to(&tcp, RF_S);
    static const char query[] = "\0\35id\0\0\0\1\0\0\0\0\0\0\3web\7regfast\0\0\1\0\1";
    assert_int_equal(write(asking, query, 31), 31);
    assert_int_equal(write(slow, query, 30), 30);
    rf_dns_tcp_serve(&tcp, 20 * RF_S);

    char reply[512];
    assert_int_equal(read(asking, reply, sizeof(reply)), 31 + 16 * SAMPLE_WEB_COUNT);
    assert_int_equal(rf_dns_tcp_expire(&tcp, 30 * RF_S), 31 * RF_S);
    assert_int_equal(rf_dns_tcp_expire(&tcp, 31 * RF_S), 50 * RF_S);
    assert_int_equal(read(slow, reply, sizeof(reply)), 0);
    assert_int_equal(read(asking, reply, sizeof(reply)), -1);
    assert_int_equal(rf_dns_tcp_expire(&tcp, 50 * RF_S), UINT64_MAX);
    assert_int_equal(read(asking, reply, sizeof(reply)), 0);

    close(asking);
    close(slow);
    close(tcp.epoll);
    rf_dns_cache_fini(&source.cache);
    rf_publisher_fini(&publisher);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_whole_query_keeps_a_connection_open)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
