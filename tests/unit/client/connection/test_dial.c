/* SPDX-License-Identifier: MIT
 *
 * test_dial.c - names with addresses that are silent, refuse or answer. An address is silent here
 * if the queue of its listener is full: the kernel then drops what comes.
 */
#include "client/c/connection/dial.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "tests/support/listener.h"
#include "tests/support/time_limit.h"

constexpr int QUEUE_MAX = 16;
constexpr int CONNECT_MS = 200;
constexpr int TIMEOUT_MS = 60 * 1000; /* of one address: only a hang gets here */
constexpr int ADDRESSES_COUNT = 4;

static int good, silent, epoll_fd;
static uint16_t good_port, silent_port;
static int queued[QUEUE_MAX];
static size_t queued_count;

static struct rf_address loopback(uint16_t port)
{
    return (struct rf_address){.ip = {127, 0, 0, 1}, .ip_size = 4, .port = port};
}

/* On all addresses of this host, which are all of 127.0.0.0/8. */
static void begin_silence(void)
{
    struct sockaddr_in peer = {.sin_family = AF_INET};
    socklen_t size = sizeof(peer);
    silent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(silent, (struct sockaddr *)&peer, size), 0);
    assert_int_equal(listen(silent, 0), 0);
    assert_int_equal(getsockname(silent, (struct sockaddr *)&peer, &size), 0);
    silent_port = ntohs(peer.sin_port);
    peer.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    for (bool is_full = false; !is_full;) {
        assert_true(queued_count < QUEUE_MAX);
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        struct pollfd entry = {.fd = fd, .events = POLLOUT};
        (void)connect(fd, (struct sockaddr *)&peer, size);
        is_full = poll(&entry, 1, CONNECT_MS) == 0;
        queued[queued_count++] = fd;
    }
}

static int begin(void **)
{
    epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    good = listen_on_loopback(&good_port);
    begin_silence();
    return 0;
}

static int end(void **)
{
    while (queued_count > 0) {
        (void)close(queued[--queued_count]);
    }
    (void)close(silent);
    (void)close(good);
    (void)close(epoll_fd);
    return 0;
}

/* Dials for at most that time. Returns the code, and how long it took. */
static int dial_for(struct rf_dial *dial, uint64_t limit_ms, uint64_t *ret_time_ms)
{
    uint64_t begin_ns = rf_clock_ns();
    uint64_t end_ns = begin_ns + limit_ms * RF_MS;
    int fd = -1;
    int code = rf_dial_step(dial, begin_ns, &fd);
    for (uint64_t now_ns = begin_ns; code == 0 && now_ns < end_ns;) {
        struct epoll_event event;
        uint64_t next_ns = rf_dial_deadline_ns(dial) < end_ns ? rf_dial_deadline_ns(dial) : end_ns;
        int timeout_ms = next_ns <= now_ns ? 0 : (int)((next_ns - now_ns) / RF_MS) + 1;
        (void)epoll_wait(epoll_fd, &event, 1, timeout_ms);
        now_ns = rf_clock_ns();
        code = rf_dial_step(dial, now_ns, &fd);
    }
    if (code == 1) {
        struct sockaddr_in peer;
        socklen_t size = sizeof(peer);
        assert_int_equal(getpeername(fd, (struct sockaddr *)&peer, &size), 0);
        assert_int_equal(ntohs(peer.sin_port), good_port);
        (void)close(fd);
    }
    rf_dial_stop(dial);
    *ret_time_ms = (rf_clock_ns() - begin_ns) / RF_MS;
    return code;
}

static void start(struct rf_dial *dial, const struct rf_address *addresses,
                  const struct rf_address *first)
{
    rf_dial_start(dial, epoll_fd, TIMEOUT_MS * RF_MS, addresses, ADDRESSES_COUNT, first,
                  rf_clock_ns());
}

/* Silent addresses that differ, and the good one at the end. */
static void make_addresses(struct rf_address addresses[ADDRESSES_COUNT])
{
    for (int i = 0; i < ADDRESSES_COUNT - 1; i++) {
        addresses[i] = loopback(silent_port);
        addresses[i].ip[3] = (uint8_t)(2 + i);
    }
    addresses[ADDRESSES_COUNT - 1] = loopback(good_port);
}

static void dial_passes_silent_addresses_and_begins_with_the_good_one_next_time(void **)
{
    struct rf_address addresses[ADDRESSES_COUNT];
    struct rf_dial dial;
    uint64_t first_ms;
    uint64_t second_ms;
    make_addresses(addresses);
    start(&dial, addresses, &(struct rf_address){});
    assert_int_equal(dial_for(&dial, TIMEOUT_MS, &first_ms), 1);
    assert_uint_in_range(first_ms, 3 * RF_DIAL_DELAY_MS - 1, TIMEOUT_MS / 2);
    const struct rf_address first = *rf_dial_resume(&dial);
    start(&dial, addresses, &first);
    assert_int_equal(dial_for(&dial, TIMEOUT_MS, &second_ms), 1);
    assert_in_time(second_ms < first_ms);
    assert_int_equal(dial.attempts_count, 1);
}

static void dial_goes_on_at_once_after_a_refusal(void **)
{
    struct rf_address addresses[ADDRESSES_COUNT];
    struct rf_dial dial;
    uint64_t time_ms;
    make_addresses(addresses);
    for (int i = 0; i < ADDRESSES_COUNT - 1; i++) {
        addresses[i].port = 1; /* nobody listens there */
    }
    start(&dial, addresses, &(struct rf_address){});
    uint64_t begin_ns = dial.next_ns;
    assert_int_equal(dial_for(&dial, TIMEOUT_MS, &time_ms), 1);
    assert_int_equal(dial.attempts_count, ADDRESSES_COUNT);
    assert_true(dial.attempts[ADDRESSES_COUNT - 1].deadline_ns - begin_ns <
                (TIMEOUT_MS + 3 * RF_DIAL_DELAY_MS) * RF_MS); /* it did not wait each time */
    addresses[ADDRESSES_COUNT - 1].port = 1;
    start(&dial, addresses, &(struct rf_address){});
    assert_int_equal(dial_for(&dial, TIMEOUT_MS, &time_ms), -ECONNREFUSED);
}

/* Each call is too short for all addresses, or even for a second one. */
static void dial_reaches_every_address_though_each_time_is_short(void **)
{
    static const uint64_t limits_ms[] = {RF_DIAL_DELAY_MS / 2, RF_DIAL_DELAY_MS * 3 / 2};
    for (size_t i = 0; i < RF_COUNTOF(limits_ms); i++) {
        struct rf_address addresses[ADDRESSES_COUNT];
        struct rf_address first = {};
        struct rf_dial dial;
        uint64_t unused_ms;
        int code = 0;
        make_addresses(addresses);
        for (int calls = 0; code == 0; calls++) {
            assert_true(calls < 2 * ADDRESSES_COUNT);
            start(&dial, addresses, &first);
            code = dial_for(&dial, limits_ms[i], &unused_ms);
            first = *rf_dial_resume(&dial);
        }
        assert_int_equal(code, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dial_passes_silent_addresses_and_begins_with_the_good_one_next_time),
        cmocka_unit_test(dial_goes_on_at_once_after_a_refusal),
        cmocka_unit_test(dial_reaches_every_address_though_each_time_is_short),
    };
    return cmocka_run_group_tests(tests, begin, end);
}
