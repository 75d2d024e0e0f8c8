/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/drain.h"

#include <errno.h>

#include "client/c/calls/register.h"
#include "core/base/clock.h"
#include "core/base/duration.h"
#include "tools/regfast/service/connections.h"

constexpr int SAMPLE_INTERVAL_MS = 100;

int rf_cli_drain_check_usage(const struct cli_options *options, struct rf_error *err)
{
    if (options->idle_ms == 0 || options->idle_ms < options->drain_ms) {
        return 0;
    }
    return rf_error_set(
        err, -EINVAL,
        "-idle %s must be below -drain %s, which limits the whole drain; raise -drain",
        RF_DURATION_TEXT(options->idle_ms * RF_MS), RF_DURATION_TEXT(options->drain_ms * RF_MS));
}

static void ignore_idle(struct cli_drain *drain, const struct rf_error *err)
{
    rf_cli_log(drain->member->console, "ignoring -idle, and waiting for all of -drain: %s",
               err->text);
    drain->idle_ns = 0;
}

struct cli_drain rf_cli_drain_start(const struct cli_member *member, const struct cli_port *port,
                                    const struct cli_options *options)
{
    struct cli_drain drain = {.member = member,
                              .port = port,
                              .end_ns = rf_clock_ns() + options->drain_ms * RF_MS,
                              .idle_ns = options->idle_ms * RF_MS};
    if (drain.idle_ns == 0) {
        rf_cli_log(member->console, "draining for %u ms", options->drain_ms);
        return drain;
    }
    rf_cli_log(member->console,
               "draining until port %u has had no connection for %s, but for at most %s",
               port->endpoint.port, RF_DURATION_TEXT(drain.idle_ns),
               RF_DURATION_TEXT(options->drain_ms * RF_MS));
    struct rf_error err;
    if (rf_cli_connections_check(port, &err) < 0) {
        ignore_idle(&drain, &err);
    }
    return drain;
}

/* Takes a sample. Returns whether the service has now been idle for long enough. */
static bool update_idle_time(struct cli_drain *drain)
{
    struct regfast_registration *registration = drain->member->registration;
    drain->has_left_ring |= registration == nullptr || rf_registration_is_published(registration);
    if (!drain->has_left_ring) {
        return false;
    }
    struct rf_error err;
    const int code = rf_cli_connections_exist(drain->port, &err);
    if (code < 0) {
        ignore_idle(drain, &err);
    }
    if (code != 0) {
        drain->idle_since_ns = 0;
        return false;
    }
    const uint64_t now_ns = rf_clock_ns();
    if (drain->idle_since_ns == 0) {
        drain->idle_since_ns = now_ns;
    }
    return now_ns - drain->idle_since_ns >= drain->idle_ns;
}

static const char *unmet_condition(const struct cli_drain *drain)
{
    if (drain->idle_ns == 0) {
        return "";
    }
    return drain->has_left_ring ? " before the service was idle"
                                : " before a registry took the member out of the ring";
}

bool rf_cli_drain_step(struct cli_drain *drain)
{
    const struct cli_console *console = drain->member->console;
    const bool is_idle = drain->idle_ns > 0 && update_idle_time(drain);
    if (is_idle) {
        rf_cli_log(console, "the drain has ended: port %u had no connection for %s",
                   drain->port->endpoint.port, RF_DURATION_TEXT(drain->idle_ns));
        return false;
    }
    const uint64_t now_ns = rf_clock_ns();
    if (now_ns >= drain->end_ns) {
        rf_cli_log(console, "the drain has ended: the time of -drain has passed%s",
                   unmet_condition(drain));
        return false;
    }
    drain->deadline_ns = drain->end_ns;
    if (drain->idle_ns > 0) {
        drain->deadline_ns = rf_earlier(drain->end_ns, now_ns + SAMPLE_INTERVAL_MS * RF_MS);
    }
    return true;
}
