/* SPDX-License-Identifier: MIT
 *
 * drain.h - decides when a drain ends: after -drain, or once the service has been idle for -idle.
 */
#pragma once

#include "tools/regfast/service/member.h"
#include "tools/regfast/service/port.h"

struct cli_drain {
    const struct cli_member *member;
    const struct cli_port *port;
    uint64_t end_ns;
    uint64_t idle_ns;       /* It is 0 if only -drain ends the drain. */
    uint64_t idle_since_ns; /* It is 0 while the service is not idle. */
    uint64_t deadline_ns;   /* The next step is due at this time. */
    bool has_left_ring;
};

/* Errors: -EINVAL, -idle is not below -drain. */
[[nodiscard]] int rf_cli_drain_check_usage(const struct cli_options *options, struct rf_error *err);

/* The member has stopped its check, and has set its weight to 0 or left. Borrows `member` and
 * `port`. */
struct cli_drain rf_cli_drain_start(const struct cli_member *member, const struct cli_port *port,
                                    const struct cli_options *options);

/* Returns whether the drain continues. If it does not, the reason has been logged. */
bool rf_cli_drain_step(struct cli_drain *drain);
