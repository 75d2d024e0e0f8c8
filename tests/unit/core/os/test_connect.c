/* SPDX-License-Identifier: MIT */
#include "core/os/connect.h"

#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

static struct rf_address target;

/* Binds the socket to the target. If its port is 0, the target gets a free one. */
static void bind_target(int fd)
{
    struct sockaddr_storage name;
    target.ip_size = 4;
    socklen_t size = rf_address_to_sockaddr(&target, &name);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&name, size), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&name, &size), 0);
    rf_address_from_sockaddr((struct sockaddr *)&name, &target);
}

static int connect_to_target(void (*prepare)(int fd))
{
    const int fd = rf_connect_start(&target, prepare);
    if (fd < 0) {
        return fd;
    }
    assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, 10000), 1);
    const int code = rf_connect_result(fd);
    (void)close(fd);
    return code;
}

static void only_a_listener_counts_as_connected(void **)
{
    assert_int_equal(connect_to_target(nullptr), -EAFNOSUPPORT);
    target = (struct rf_address){.ip = {127, 0, 0, 1}};
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    bind_target(listener);
    assert_int_equal(connect_to_target(nullptr), -ECONNREFUSED);
    assert_int_equal(connect_to_target(bind_target), -ECONNREFUSED); /* connected to itself */
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(connect_to_target(rf_socket_no_delay), 0);
    (void)close(listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_listener_counts_as_connected),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
