/* SPDX-License-Identifier: MIT
 *
 * The sockets are real, and the clock is the test's.
 */
#include "tools/common/check/check.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"

enum { TIMEOUT_MS = 60000 };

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
    const struct rf_check_target target = {kind, {"web.example", bound.port}, "/health?a=1"};
    rf_check_init(&fixture.check, &target, addresses, 2, RF_S, RF_S);
    return fixture;
}

static void fixture_end(struct fixture *fixture)
{
    rf_check_fini(&fixture->check);
    close(fixture->fd);
}

/* Steps as long as the check waits for `events`. No time passes. Returns whether health changed. */
static bool drive(struct rf_check *check, short events)
{
    bool is_changed = false;
    for (struct pollfd fd; (fd = rf_check_pollfd(check)).fd >= 0 && fd.events == events;) {
        assert_int_equal(poll(&fd, 1, TIMEOUT_MS), 1);
        is_changed |= rf_check_step(check, 0);
    }
    return is_changed;
}

static bool next_try(struct rf_check *check)
{
    bool is_changed = false;
    do {
        is_changed |= rf_check_step(check, rf_check_deadline_ns(check));
    } while (!check->has_tried);
    return drive(check, POLLOUT) || is_changed;
}

static int take_request(struct fixture *fixture)
{
    static const char start[] = "GET /health?a=1 HTTP/1.1\r\nHost: web.example:";
    char request[512];
    next_try(&fixture->check);
    const int fd = accept(fixture->fd, NULL, NULL);
    assert_true(read(fd, request, sizeof(request)) > 0);
    assert_memory_equal(request, start, strlen(start));
    return fd;
}

static void only_three_failures_in_a_row_make_unhealthy(void **state)
{
    (void)state;
    const char *results = "--+--+----+-";
    const char *expected = "........SS..";
    struct rf_health health = {0};
    for (size_t i = 0; results[i] != '\0'; i++) {
        assert_int_equal(rf_health_count(&health, results[i] == '+'), i == 8 || i == 10);
        assert_int_equal(health.is_unhealthy, expected[i] == 'S');
    }
}

static void tcp_follows_the_port(void **state)
{
    (void)state;
    struct fixture fixture = fixture_begin(RF_CHECK_TCP);
    for (int i = 1; i <= 4; i++) {
        assert_int_equal(next_try(&fixture.check), i == 3);
    }
    assert_string_equal(fixture.check.reason, rf_strerror(-ECONNREFUSED));
    assert_int_equal(listen(fixture.fd, 8), 0);
    assert_true(next_try(&fixture.check));
    assert_false(fixture.check.health.is_unhealthy);
    fixture_end(&fixture);
}

static void http_judges_answers_that_come_byte_by_byte(void **state)
{
    (void)state;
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
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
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
    assert_true(fixture.check.health.is_unhealthy);
    fixture_end(&fixture);
}

static void a_hang_just_after_a_good_try_makes_unhealthy_within_three_intervals(void **state)
{
    (void)state;
    struct fixture fixture = fixture_begin(RF_CHECK_HTTP);
    assert_int_equal(listen(fixture.fd, 8), 0);
    const int fd = take_request(&fixture); /* at 1 s */
    assert_int_equal(write(fd, "HTTP/1.1 200\r\n\r\n", 16), 16);
    close(fd);
    drive(&fixture.check, POLLIN);
    for (uint64_t ms = 1000; ms <= 3500; ms += 100) {
        assert_int_equal(rf_check_step(&fixture.check, ms * RF_MS), ms == 3500);
        drive(&fixture.check, POLLOUT);
    }
    assert_string_equal(fixture.check.reason, "no response within 500 ms");
    fixture_end(&fixture);
}

static void an_endless_response_is_truncated(void **state)
{
    (void)state;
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

static void our_lack_of_descriptors_does_not_count(void **state)
{
    (void)state;
    struct fixture fixture = fixture_begin(RF_CHECK_TCP);
    struct rlimit before;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}), 0);
    next_try(&fixture.check);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(fixture.check.health.failures_count, 0);
    fixture_end(&fixture);
}

static void targets_are_read_or_refused(void **state)
{
    (void)state;
    const struct rf_host_port service = {"10.0.0.1", 81};
    const char *const good[][2] = {{"tcp", "10.0.0.1 81 "},
                                   {"http://web", "web 80 /"},
                                   {"https://web", "web 443 /"},
                                   {"http://:82?a#b", "10.0.0.1 82 /?a"},
                                   {"http://[::1]:83/a/b", "::1 83 /a/b"}};
    char text[600];
    struct rf_check_target target;
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        assert_int_equal(rf_check_target_parse(good[i][0], &service, &target, NULL), 0);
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
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_int_equal(rf_check_target_parse(bad[i], &service, &target, NULL), -EINVAL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_three_failures_in_a_row_make_unhealthy),
        cmocka_unit_test(tcp_follows_the_port),
        cmocka_unit_test(http_judges_answers_that_come_byte_by_byte),
        cmocka_unit_test(a_hang_just_after_a_good_try_makes_unhealthy_within_three_intervals),
        cmocka_unit_test(an_endless_response_is_truncated),
        cmocka_unit_test(our_lack_of_descriptors_does_not_count),
        cmocka_unit_test(targets_are_read_or_refused),
    };
    assert_int_equal(rf_http_load(NULL), 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
