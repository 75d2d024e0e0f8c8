/* SPDX-License-Identifier: MIT
 *
 * The sockets are real, and the clock is the test's.
 */
#include "net/outbound/check/check.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/countof.h"

constexpr int TIMEOUT_MS = 60000;

struct fixture {
    int fd; /* bound; it refuses until the test lets it listen */
    struct rf_check check;
};

/* The service is at the second of two addresses. */
static struct fixture fixture_begin(enum rf_check_kind kind)
{
    const struct rf_address addresses[] = {{{127, 0, 0, 2}, 4, 0}, {{127, 0, 0, 1}, 4, 0}};
    struct fixture fixture = {.fd = socket(AF_INET, SOCK_STREAM, 0)};
    struct sockaddr_storage name;
    struct rf_address bound;
    socklen_t size = rf_address_to_sockaddr(&addresses[1], &name);
    assert_int_equal(bind(fixture.fd, (struct sockaddr *)&name, size), 0);
    assert_int_equal(getsockname(fixture.fd, (struct sockaddr *)&name, &size), 0);
    rf_address_from_sockaddr((struct sockaddr *)&name, &bound);
    const struct rf_check_target target = {kind, {"192.0.2.1", bound.port}, "/health?a=1", false};
    rf_check_init(&fixture.check, &target, &(struct rf_check_settings){});
    rf_check_set_addresses(&fixture.check, addresses, 2);
    return fixture;
}

static void fixture_end(struct fixture *fixture)
{
    rf_check_fini(&fixture->check);
    close(fixture->fd);
}

/* Steps as long as the check waits for `events`. No time passes. */
static void drive(struct rf_check *check, short events)
{
    for (struct pollfd fd; (fd = rf_check_pollfd(check)).fd >= 0 && fd.events == events;) {
        assert_int_equal(poll(&fd, 1, TIMEOUT_MS), 1);
        (void)rf_check_step(check, check->started_ns);
    }
}

/* Begins an attempt, and connects. Returns when it began, in milliseconds. */
static uint64_t next_try(struct rf_check *check)
{
    assert_int_equal(check->phase, RF_CHECK_IDLE);
    (void)rf_check_step(check, rf_check_deadline_ns(check));
    drive(check, POLLOUT);
    return check->started_ns / RF_MS;
}

static int take_request(struct fixture *fixture)
{
    static const char start[] = "GET /health?a=1 HTTP/1.1\r\nHost: 192.0.2.1:";
    char request[512];
    next_try(&fixture->check);
    const int fd = accept(fixture->fd, nullptr, nullptr);
    assert_true(read(fd, request, sizeof(request)) > 0);
    assert_memory_equal(request, start, strlen(start));
    return fd;
}

/* Results: + passed, - error, t timeout. Health: . healthy, ? no verdict yet, and the failures
 * E error, T timeout, N never passed. */
static void health_follows_fall_and_rise(void **)
{
    static const struct {
        uint32_t fall, rise;
        const char *results, *expected;
    } cases[] = {
        {3, 1, "+--+--+----+-", ".........EE.."}, {3, 1, "--t-+", "??NN."},
        {3, 1, "+ttt-ttt+", "...TEEET."},         {3, 1, "+-ttt", "...ET"},
        {1, 3, "+-++-+++", ".EEEEEE."},           {1, 3, "-+t+t+++", "N.TTTTT."},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        const struct rf_check_settings settings = {.fall = cases[i].fall, .rise = cases[i].rise};
        struct rf_health health = {};
        char seen[16] = "";
        for (size_t k = 0; cases[i].results[k] != '\0'; k++) {
            static const char results[] = "+-t";
            rf_health_count(&health, &settings,
                            (enum rf_check_result)(strchr(results, cases[i].results[k]) - results));
            seen[k] =
                health.is_failing ? "ETN"[rf_health_failure(&health)] : "?."[health.has_passed];
        }
        assert_string_equal(seen, cases[i].expected);
    }
}

static void tcp_follows_the_port(void **)
{
    struct fixture fixture = fixture_begin(RF_CHECK_TCP);
    static const uint64_t starts_ms[] = {0, 500, 1000, 2000};
    for (int i = 0; i < 4; i++) {
        assert_int_equal(next_try(&fixture.check), starts_ms[i]);
        assert_int_equal(fixture.check.health.is_failing, i >= 2);
    }
    assert_string_equal(fixture.check.reason, rf_strerror(-ECONNREFUSED));
    assert_int_equal(listen(fixture.fd, 8), 0);
    next_try(&fixture.check);
    assert_true(fixture.check.health.has_passed && !fixture.check.health.is_failing);
    fixture_end(&fixture);
}

/* The kernel completes the handshake if this process stalls for 200 ms, so a few may be seen. */
static void a_service_never_sees_a_tcp_check(void **)
{
    struct fixture fixture = fixture_begin(RF_CHECK_TCP);
    assert_int_equal(listen(fixture.fd, 8), 0);
    int seen_count = 0;
    for (int i = 0; i < 100; i++) {
        next_try(&fixture.check);
        assert_string_equal(fixture.check.reason, "");
        if (poll(&(struct pollfd){.fd = fixture.fd, .events = POLLIN}, 1, 0) > 0) {
            close(accept(fixture.fd, nullptr, nullptr));
            seen_count++;
        }
    }
    assert_uint_in_range(seen_count, 0, 5);
    fixture_end(&fixture);
}

/* A full accept queue drops a SYN, as a network might. */
static void a_lost_handshake_is_repeated_within_the_attempt(void **)
{
    struct fixture fixture = fixture_begin(RF_CHECK_TCP);
    struct sockaddr_storage name;
    socklen_t size = sizeof(name);
    const int filler = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(listen(fixture.fd, 0), 0);
    assert_int_equal(getsockname(fixture.fd, (struct sockaddr *)&name, &size), 0);
    assert_int_equal(connect(filler, (struct sockaddr *)&name, size), 0);
    assert_int_equal(poll(&(struct pollfd){.fd = fixture.fd, .events = POLLIN}, 1, TIMEOUT_MS), 1);
    rf_check_set_addresses(&fixture.check, &(struct rf_address){{127, 0, 0, 1}, 4, 0}, 1);
    assert_false(rf_check_step(&fixture.check, 0));
    assert_int_equal(rf_check_deadline_ns(&fixture.check), 100 * RF_MS);
    close(accept(fixture.fd, nullptr, nullptr));
    (void)rf_check_step(&fixture.check, 100 * RF_MS);
    drive(&fixture.check, POLLOUT);
    assert_true(fixture.check.health.has_passed);
    close(filler);
    fixture_end(&fixture);
}

static void http_judges_answers_that_come_byte_by_byte(void **)
{
    const char *const cases[][2] = {
        {"HTTP/1.1 503 Busy\r\n\r\n", "status 503"},
        {"HTTP/1.1 200 OK\r\n\r\nfine", ""},
        {"HTTP/1.1 404 Not Found\r\n\r\n", "status 404"},
        {"HTTP/1.0 302\r\n\r\n", ""},
        {"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n", ""},
        {"http/1.1 503 Busy\r\n\r\n", "the response is not HTTP"},
        {"HTTP/one\r\n\r\n", "the response is not HTTP"},
        {"HTTP/1.1 204\r\n\r\n", ""},
        {"SSH-2.0- 200\r\n", "the response is not HTTP"},
        {"HTTP/1.1 20", "closed without a response"},
        {"HTTP/1.1 2\x1b[m\r\n\r\n", "the response is not HTTP"},
    };
    struct fixture fixture = fixture_begin(RF_CHECK_HTTP);
    assert_int_equal(listen(fixture.fd, 8), 0);
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        const int fd = take_request(&fixture);
        for (const char *c = cases[i][0]; *c != '\0'; c++) {
            if (rf_check_pollfd(&fixture.check).fd < 0) {
                break; /* it has seen enough */
            }
            assert_int_equal(send(fd, c, 1, MSG_NOSIGNAL), 1);
            rf_check_step(&fixture.check, 0);
        }
        close(fd);
        drive(&fixture.check, POLLIN);
        assert_string_equal(fixture.check.reason, cases[i][1]);
    }
    assert_true(fixture.check.health.is_failing);
    fixture_end(&fixture);
}

static void answer(struct fixture *fixture, int fd)
{
    assert_int_equal(write(fd, "HTTP/1.1 200\r\n\r\n", 16), 16);
    close(fd);
    drive(&fixture->check, POLLIN);
}

/* Lets the attempt time out. Returns that time in milliseconds. */
static uint64_t time_out(struct rf_check *check)
{
    const uint64_t at_ns = rf_check_deadline_ns(check);
    assert_true(rf_check_step(check, at_ns));
    assert_string_equal(check->reason, "no response within 2500 ms");
    return at_ns / RF_MS;
}

static void a_hang_just_after_a_good_try_is_a_timeout_within_ten_seconds(void **)
{
    struct fixture fixture = fixture_begin(RF_CHECK_HTTP);
    assert_int_equal(listen(fixture.fd, 8), 0);
    answer(&fixture, take_request(&fixture));
    for (uint64_t ms = 1000; ms < 8500; ms += 2500) {
        assert_false(fixture.check.health.is_failing);
        assert_true(rf_check_deadline_ns(&fixture.check) <= ms * RF_MS);
        (void)rf_check_step(&fixture.check, ms * RF_MS);
        drive(&fixture.check, POLLOUT);
        assert_int_equal(time_out(&fixture.check), ms + 2500);
    }
    assert_true(fixture.check.health.is_failing);
    assert_int_equal(rf_health_failure(&fixture.check.health), RF_FAILURE_TIMEOUT);
    fixture_end(&fixture);
}

static void a_pause_of_three_seconds_is_one_failure_at_most(void **)
{
    struct fixture fixture = fixture_begin(RF_CHECK_HTTP);
    assert_int_equal(listen(fixture.fd, 8), 0);
    const int fd = take_request(&fixture);
    const uint64_t failed_ms = time_out(&fixture.check);
    close(fd);
    (void)rf_check_step(&fixture.check, failed_ms * RF_MS);
    drive(&fixture.check, POLLOUT);
    assert_false(rf_check_step(&fixture.check, 3 * RF_S));
    const int second = accept(fixture.fd, nullptr, nullptr);
    assert_true(read(second, (char[512]){}, 512) > 0);
    answer(&fixture, second);
    assert_true(fixture.check.health.has_passed && fixture.check.health.failures_count == 0);
    fixture_end(&fixture);
}

static void an_endless_response_is_truncated(void **)
{
    static const char bytes[4096] = "HTTP/1.1 200 OK\r\n\r\n";
    struct fixture fixture = fixture_begin(RF_CHECK_HTTP);
    assert_int_equal(listen(fixture.fd, 8), 0);
    const int fd = take_request(&fixture);
    for (int i = 0; rf_check_pollfd(&fixture.check).fd >= 0; i++) {
        struct pollfd ready = rf_check_pollfd(&fixture.check);
        assert_true(i < 1000 && send(fd, bytes, sizeof(bytes), MSG_NOSIGNAL) > 0);
        assert_int_equal(poll(&ready, 1, TIMEOUT_MS), 1);
        rf_check_step(&fixture.check, 0);
    }
    assert_int_equal(fixture.check.health.failures_count, 0);
    close(fd);
    fixture_end(&fixture);
}

static void our_lack_of_descriptors_does_not_count(void **)
{
    struct fixture fixture = fixture_begin(RF_CHECK_TCP);
    struct rlimit before;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}), 0);
    next_try(&fixture.check);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(fixture.check.health.failures_count, 0);
    fixture_end(&fixture);
}

static void targets_are_read_or_refused(void **)
{
    const struct rf_host_port service = {"10.0.0.1", 81};
    const char *const good[][2] = {{"tcp", "10.0.0.1 81 "},
                                   {"http://web", "web 80 /"},
                                   {"https://web", "web 443 /"},
                                   {"grpc://web", "web 81 /"},
                                   {"grpcs://:82/a.B", "10.0.0.1 82 /a.B"},
                                   {"http://:82?a#b", "10.0.0.1 82 /?a"},
                                   {"http://[::1]:83/a/b", "::1 83 /a/b"}};
    char text[600];
    struct rf_check_target target;
    for (size_t i = 0; i < RF_COUNTOF(good); i++) {
        assert_int_equal(rf_check_target_parse(good[i][0], &service, &target, nullptr), 0);
        snprintf(text, sizeof(text), "%s %u %s", target.address.host, target.address.port,
                 target.path);
        assert_string_equal(text, good[i][1]);
    }
    snprintf(text, sizeof(text), "http://a/%0*d", RF_CHECK_PATH_SIZE_MAX, 0);
    const char *const bad[] = {"",
                               "true",
                               "ftp://a/",
                               "https://",
                               "http://",
                               "http://a:0/",
                               "http://a@b/",
                               "http://a/b c",
                               "http://a/\r\nX:1",
                               text};
    for (size_t i = 0; i < RF_COUNTOF(bad); i++) {
        assert_int_equal(rf_check_target_parse(bad[i], &service, &target, nullptr), -EINVAL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(health_follows_fall_and_rise),
        cmocka_unit_test(a_service_never_sees_a_tcp_check),
        cmocka_unit_test(a_lost_handshake_is_repeated_within_the_attempt),
        cmocka_unit_test(a_pause_of_three_seconds_is_one_failure_at_most),
        cmocka_unit_test(tcp_follows_the_port),
        cmocka_unit_test(http_judges_answers_that_come_byte_by_byte),
        cmocka_unit_test(a_hang_just_after_a_good_try_is_a_timeout_within_ten_seconds),
        cmocka_unit_test(an_endless_response_is_truncated),
        cmocka_unit_test(our_lack_of_descriptors_does_not_count),
        cmocka_unit_test(targets_are_read_or_refused),
    };
    assert_int_equal(rf_curl_load(nullptr), 0);
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
