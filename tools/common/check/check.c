/* SPDX-License-Identifier: MIT */
#include "tools/common/check/check.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "core/base/clock.h"

void rf_check_init(struct rf_check *check, const struct rf_check_target *target,
                   const struct rf_address *addresses, size_t addresses_count, uint64_t interval_ns,
                   uint64_t first_ns)
{
    *check = (struct rf_check){.target = *target, .tick_ns = interval_ns / 2, .next_ns = first_ns};
    check->no_address_reason = "the host has no address";
    for (size_t i = 0; i < addresses_count && i < RF_CHECK_ADDRESSES_MAX; i++) {
        check->addresses[i] = rf_address_unmapped(&addresses[i]);
        check->addresses[i].port = check->target.address.port;
        check->addresses_count++;
    }
}

static void disconnect(struct rf_check *check)
{
    if (check->phase != RF_CHECK_IDLE) {
        rf_http_request_free(check->request);
        check->request = NULL;
        (void)close(check->fd);
        check->phase = RF_CHECK_IDLE;
    }
}

void rf_check_fini(struct rf_check *check)
{
    disconnect(check);
}

struct pollfd rf_check_pollfd(const struct rf_check *check)
{
    return (struct pollfd){.fd = check->phase == RF_CHECK_IDLE ? -1 : check->fd,
                           .events = check->events};
}

uint64_t rf_check_deadline_ns(const struct rf_check *check)
{
    return check->next_ns;
}

/* ---- results ---- */

static void pass(struct rf_check *check)
{
    check->reason[0] = '\0';
    (void)rf_health_count(&check->health, true);
}

RF_PRINTF(2, 3) static void fail(struct rf_check *check, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(check->reason, sizeof(check->reason), format, arguments);
    va_end(arguments);
    (void)rf_health_count(&check->health, false);
}

/* ---- connecting ---- */

/* Returns 0 or -errno. */
static int dial(struct rf_check *check)
{
    struct sockaddr_storage to;
    const socklen_t size = rf_address_to_sockaddr(&check->addresses[check->address_index], &to);
    check->fd = socket(to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (check->fd < 0) {
        return -errno;
    }
    check->phase = RF_CHECK_CONNECTING;
    check->events = POLLOUT;
    return connect(check->fd, (struct sockaddr *)&to, size) == 0 || errno == EINPROGRESS ? 0
                                                                                         : -errno;
}

static void next_address(struct rf_check *check)
{
    check->address_index = (check->address_index + 1) % check->addresses_count;
}

/* If `code` is an error, tries the remaining addresses. */
static void redial(struct rf_check *check, int code)
{
    for (; code < 0; code = dial(check)) {
        disconnect(check);
        if (code == -EMFILE || code == -ENFILE || code == -ENOMEM || code == -ENOBUFS) {
            return;
        }
        next_address(check);
        if (++check->refusals_count == check->addresses_count) {
            fail(check, "%s", rf_strerror(code));
            return;
        }
    }
}

/* Returns 0 or -errno, for a socket that has become writable. */
static int connection_error(const struct rf_check *check)
{
    int error = 0;
    socklen_t error_size = sizeof(error);
    struct sockaddr_storage name = {0};
    socklen_t name_size = sizeof(name);
    struct rf_address own;
    if (getsockopt(check->fd, SOL_SOCKET, SO_ERROR, &error, &error_size) < 0 ||
        getsockname(check->fd, (struct sockaddr *)&name, &name_size) < 0) {
        return -errno;
    }
    /* Detect a TCP self-connect: the kernel may pick a dead service's port as our source port. */
    rf_address_from_sockaddr((struct sockaddr *)&name, &own);
    return rf_address_equal(&own, &check->addresses[check->address_index]) ? -ECONNREFUSED : -error;
}

static void step_request(struct rf_check *check)
{
    const struct rf_http_progress progress = rf_http_request_step(check->request);
    if (check->phase == RF_CHECK_READING && (progress.status != 0 || progress.events == 0)) {
        check->phase = RF_CHECK_DISCARDING;
        if (progress.status == 0) {
            fail(check, "%s", progress.error);
        } else if (progress.status >= 400) {
            fail(check, "status %d", progress.status);
        } else {
            pass(check);
        }
    }
    check->events = progress.events;
    if (progress.events == 0) {
        disconnect(check);
    }
}

static void start_request(struct rf_check *check)
{
    check->request = rf_http_request_new(&check->target, check->fd);
    if (check->request == NULL) { /* a local shortage: the attempt does not count */
        disconnect(check);
        return;
    }
    check->phase = RF_CHECK_READING;
    step_request(check);
}

static void finish_connecting(struct rf_check *check)
{
    struct pollfd fd = rf_check_pollfd(check);
    if (poll(&fd, 1, 0) <= 0) {
        return;
    }
    const int code = connection_error(check);
    if (code < 0) {
        redial(check, code);
    } else if (check->target.kind != RF_CHECK_TCP) {
        start_request(check);
    } else {
        pass(check);
        disconnect(check);
    }
}

/* ---- attempts ---- */

static void end_attempt(struct rf_check *check)
{
    if (check->phase == RF_CHECK_CONNECTING) {
        fail(check, "no connection within %" PRIu64 " ms", check->tick_ns / RF_MS);
        next_address(check);
    } else if (check->phase == RF_CHECK_READING) {
        fail(check, "no response within %" PRIu64 " ms", check->tick_ns / RF_MS);
    }
    disconnect(check);
}

static void begin_attempt(struct rf_check *check)
{
    check->refusals_count = 0;
    if (check->addresses_count == 0) {
        fail(check, "%s", check->no_address_reason);
    } else {
        redial(check, dial(check));
    }
}

bool rf_check_step(struct rf_check *check, uint64_t now_ns)
{
    const bool was_unhealthy = check->health.is_unhealthy;
    /*
     * Read the socket before checking the deadline, so that a late caller does not cause a failure.
     */
    if (check->phase == RF_CHECK_CONNECTING) {
        finish_connecting(check);
    } else if (check->phase != RF_CHECK_IDLE) {
        step_request(check);
    }
    if (now_ns >= check->next_ns) {
        end_attempt(check);
        check->next_ns = now_ns + check->tick_ns;
        check->has_tried = rf_health_wants_attempt(&check->health, check->has_tried);
        if (check->has_tried) {
            begin_attempt(check);
        }
    }
    return check->health.is_unhealthy != was_unhealthy;
}
