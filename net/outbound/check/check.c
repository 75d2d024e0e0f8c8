/* SPDX-License-Identifier: MIT */
#include "net/outbound/check/check.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/os/connect.h"
#include "core/os/resolver.h"

constexpr int REDIAL_MS_MIN = 100;
constexpr int LOOKUP_POLL_MS = 10;
/* The age at which a name is resolved again. */
constexpr int LOOKUP_PASSING_S = 30;
constexpr int LOOKUP_SUSPECT_S = 1;
constexpr int LOOKUP_FAILING_S = 5;

static size_t lookups_count;

void rf_check_init(struct rf_check *check, const struct rf_check_target *target,
                   const struct rf_check_settings *settings)
{
    *check = (struct rf_check){.target = *target, .settings = rf_check_settings_filled(settings)};
}

static void disconnect(struct rf_check *check)
{
    if (check->phase == RF_CHECK_READING) {
        /* After a plain close, the request would look like one that still awaits its reply. */
        const struct linger reset = {.l_onoff = 1};
        (void)setsockopt(check->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
    }
    if (check->phase != RF_CHECK_IDLE) {
        rf_http_request_free(check->request);
        check->request = nullptr;
        (void)close(check->fd);
        check->phase = RF_CHECK_IDLE;
    }
}

static void end_lookup(struct rf_check *check)
{
    lookups_count -= check->lookup != nullptr;
    rf_lookup_free(check->lookup);
    check->lookup = nullptr;
}

void rf_check_fini(struct rf_check *check)
{
    disconnect(check);
    end_lookup(check);
}

struct pollfd rf_check_pollfd(const struct rf_check *check)
{
    return (struct pollfd){.fd = check->phase == RF_CHECK_IDLE ? -1 : check->fd,
                           .events = check->events};
}

/* `reason` is empty for a pass. */
static void count(struct rf_check *check, enum rf_check_result result, const char *reason)
{
    snprintf(check->reason, sizeof(check->reason), "%s", reason);
    rf_health_count(&check->health, &check->settings, result);
    check->has_counted = true;
}

/* ---- addresses ---- */

void rf_check_set_addresses(struct rf_check *check, const struct rf_address *addresses,
                            size_t count)
{
    const struct rf_address in_use = check->addresses[check->address_index];
    check->addresses_count = check->address_index = 0;
    for (size_t i = 0; i < count && check->addresses_count < RF_CHECK_ADDRESSES_MAX; i++) {
        struct rf_address address = rf_address_unmapped(&addresses[i]);
        address.port = check->target.address.port;
        if (check->skips_local && rf_address_is_local(&address)) {
            continue;
        }
        if (rf_address_equal(&address, &in_use)) {
            check->address_index = check->addresses_count;
        }
        check->addresses[check->addresses_count++] = address;
    }
    check->no_address_reason =
        count > 0 ? "a local address needs -allow-local-checks" : "the host has no address";
}

static bool is_resolved(const struct rf_check *check)
{
    return check->no_address_reason != nullptr;
}

static bool is_lookup_due(const struct rf_check *check, uint64_t now_ns)
{
    const char *host = check->target.address.host;
    const uint64_t age_s = check->reason[0] == '\0'   ? LOOKUP_PASSING_S
                           : check->health.is_failing ? LOOKUP_FAILING_S
                                                      : LOOKUP_SUSPECT_S;
    const bool is_old = !is_resolved(check) || now_ns >= check->resolved_ns + age_s * RF_S;
    if (!is_old || host[0] == '\0') {
        return false;
    }
    return rf_host_is_ip(host) ? !is_resolved(check) : lookups_count < RF_CHECK_LOOKUPS_MAX;
}

/* Runs between attempts only, because it changes the addresses. */
static void resolve(struct rf_check *check, uint64_t now_ns)
{
    if (check->lookup == nullptr && is_lookup_due(check, now_ns)) {
        lookups_count += rf_lookup_start(&check->target.address, -1, &check->lookup, nullptr) == 0;
    }
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    const int found =
        check->lookup == nullptr ? -EINPROGRESS : rf_lookup_take(check->lookup, addresses, nullptr);
    if (found == -EINPROGRESS) {
        return;
    }
    end_lookup(check);
    check->resolved_ns = now_ns;
    if (found > 0 || !is_resolved(check)) { /* a failing name server takes no address away */
        rf_check_set_addresses(check, addresses, found > 0 ? (size_t)found : 0);
    }
}

static void next_address(struct rf_check *check)
{
    check->address_index = (check->address_index + 1) % check->addresses_count;
}

/* ---- connecting ---- */

static uint64_t timeout_ns(const struct rf_check *check)
{
    return check->settings.timeout_ms * RF_MS;
}

/*
 * The kernel repeats a lost SYN only after a second, so under packet loss most timeouts would come
 * from the handshake. A new connection is tried much sooner. The last one gets half of the timeout,
 * in case the path has become slow.
 */
static uint64_t next_redial_ns(const struct rf_check *check)
{
    const uint64_t at_ns = check->stepped_ns + REDIAL_MS_MIN * RF_MS + 2 * check->rtt_ns;
    const bool is_early = at_ns <= check->started_ns + timeout_ns(check) / 2;
    return is_early && !check->health.is_failing ? at_ns : UINT64_MAX;
}

/*
 * Holds back the last ACK of the handshake, and makes close(2) send a reset instead. The service
 * then never sees the connection. Databases log a client that says nothing, and in time block its
 * host.
 */
static void stay_half_open(int fd)
{
    const int off = 0;
    const struct linger reset = {.l_onoff = 1};
    /* Without these the check still works. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &off, sizeof(off));
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
}

/* Returns 0 or -errno. */
static int dial(struct rf_check *check)
{
    check->fd = rf_connect_start(&check->addresses[check->address_index],
                                 check->target.kind == RF_CHECK_TCP ? stay_half_open : nullptr);
    if (check->fd < 0) {
        return check->fd;
    }
    check->phase = RF_CHECK_CONNECTING;
    check->events = POLLOUT;
    check->redial_ns = next_redial_ns(check);
    return 0;
}

/* If `code` is an error, tries the remaining addresses. */
static void try_others(struct rf_check *check, int code)
{
    for (; code < 0; code = dial(check)) {
        disconnect(check);
        if (code == -EMFILE || code == -ENFILE || code == -ENOMEM || code == -ENOBUFS) {
            check->shortage = code;
            return;
        }
        next_address(check);
        if (++check->refusals_count == check->addresses_count) {
            count(check, RF_CHECK_ERROR, rf_strerror(code));
            return;
        }
    }
}

static void step_request(struct rf_check *check)
{
    const struct rf_http_progress progress = rf_http_request_step(check->request);
    if (check->phase == RF_CHECK_READING && progress.verdict != nullptr) {
        check->phase = RF_CHECK_DISCARDING;
        count(check, progress.verdict[0] == '\0' ? RF_CHECK_PASSED : RF_CHECK_ERROR,
              progress.verdict);
    }
    check->events = progress.events;
    if (progress.events == 0) {
        disconnect(check);
    }
}

static void start_request(struct rf_check *check)
{
    check->request = rf_http_request_new(&check->target, check->fd);
    if (check->request == nullptr) { /* a local shortage: the attempt does not count */
        check->shortage = -ENOMEM;
        disconnect(check);
        return;
    }
    check->phase = RF_CHECK_READING;
    step_request(check);
}

static void measure_rtt(struct rf_check *check)
{
    struct tcp_info info = {};
    socklen_t size = sizeof(info);
    (void)getsockopt(check->fd, IPPROTO_TCP, TCP_INFO, &info, &size); /* or it stays 0 */
    check->rtt_ns = info.tcpi_rtt * (RF_MS / 1000);
}

/* A handshake on this host is complete as soon as it has begun. */
static void finish_connecting(struct rf_check *check)
{
    int code;
    while (check->phase == RF_CHECK_CONNECTING &&
           (code = rf_connect_result(check->fd)) != -EINPROGRESS) {
        if (code < 0) {
            try_others(check, code);
            continue;
        }
        measure_rtt(check);
        if (check->target.kind != RF_CHECK_TCP) {
            start_request(check);
        } else {
            disconnect(check);
            count(check, RF_CHECK_PASSED, "");
        }
    }
}

static void connect_now(struct rf_check *check)
{
    disconnect(check);
    try_others(check, dial(check));
    finish_connecting(check);
}

/* ---- attempts ---- */

static uint64_t next_attempt_ns(const struct rf_check *check)
{
    return check->has_started
               ? check->started_ns + rf_health_period_ns(&check->health, &check->settings)
               : 0;
}

/* When the current attempt is given up. */
static uint64_t end_ns(const struct rf_check *check)
{
    const uint64_t at_ns = check->started_ns + timeout_ns(check);
    return check->phase == RF_CHECK_DISCARDING ? rf_earlier(at_ns, next_attempt_ns(check)) : at_ns;
}

uint64_t rf_check_deadline_ns(const struct rf_check *check)
{
    if (check->phase != RF_CHECK_IDLE) {
        return rf_earlier(end_ns(check),
                          check->phase == RF_CHECK_CONNECTING ? check->redial_ns : UINT64_MAX);
    }
    const uint64_t poll_ns = check->stepped_ns + LOOKUP_POLL_MS * RF_MS;
    if (!is_resolved(check)) {
        return poll_ns;
    }
    return rf_earlier(next_attempt_ns(check), check->lookup != nullptr ? poll_ns : UINT64_MAX);
}

static void end_attempt(struct rf_check *check)
{
    const bool is_connecting = check->phase == RF_CHECK_CONNECTING;
    if (check->phase != RF_CHECK_DISCARDING) {
        char reason[RF_CHECK_REASON_SIZE];
        snprintf(reason, sizeof(reason), "no %s within %u ms",
                 is_connecting ? "connection" : "response", check->settings.timeout_ms);
        count(check, RF_CHECK_TIMED_OUT, reason);
    }
    if (is_connecting) {
        next_address(check);
    }
    disconnect(check);
}

static void begin_attempt(struct rf_check *check, uint64_t now_ns)
{
    check->has_started = true;
    check->started_ns = now_ns;
    check->refusals_count = 0;
    if (check->addresses_count == 0) {
        count(check, RF_CHECK_ERROR, check->no_address_reason);
    } else {
        connect_now(check);
    }
}

/* Reads the socket before it looks at the time, so that a late caller does not cause a failure. */
static void continue_attempt(struct rf_check *check, uint64_t now_ns)
{
    if (check->phase == RF_CHECK_CONNECTING) {
        finish_connecting(check);
    } else {
        step_request(check);
    }
    if (check->phase != RF_CHECK_IDLE && now_ns >= end_ns(check)) {
        end_attempt(check);
    } else if (check->phase == RF_CHECK_CONNECTING && now_ns >= check->redial_ns) {
        connect_now(check);
    }
}

bool rf_check_step(struct rf_check *check, uint64_t now_ns)
{
    check->has_counted = false;
    check->shortage = 0;
    check->stepped_ns = now_ns;
    if (check->phase != RF_CHECK_IDLE) {
        continue_attempt(check, now_ns);
    } else {
        resolve(check, now_ns);
        if (is_resolved(check) && now_ns >= next_attempt_ns(check)) {
            begin_attempt(check, now_ns);
        }
    }
    if (check->has_counted && check->phase == RF_CHECK_IDLE) {
        resolve(check, now_ns); /* in time for the next attempt */
    }
    return check->has_counted;
}
