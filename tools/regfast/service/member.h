/* SPDX-License-Identifier: MIT
 *
 * member.h - registers a service and keeps its health up to date.
 *
 * The member joins after its first passed check, or as unhealthy after `fall` failed ones. It logs
 * the join, the reason for a slow join, and each change of health.
 */
#pragma once

#include <stdatomic.h>

#include "tools/regfast/service/checker.h"
#include "tools/regfast/service/console.h"

/* The caller sets the first five fields, and zeroes the others. */
struct cli_member {
    const struct cli_console *console;
    struct regfast_register_options options;
    bool prints_json;
    bool follows_crash; /* its predecessor may hold the id until gossip has declared it failed */
    struct cli_checker checker;

    struct regfast_registration
        *registration;    /* NULL until registered; the caller leaves and frees it */
    uint64_t deadline_ns; /* of the next step, unless the checker's descriptor is ready earlier */
    atomic_bool has_lost_lease; /* and that is not logged yet */
    bool has_joined;
    bool was_accepted;   /* it has joined, or waited for its id */
    bool is_on_loopback; /* the server listens only there, unlike the cluster */
    bool was_unhealthy;  /* the health last announced */
    enum rf_failure failure;
    char output[RF_CHECK_REASON_SIZE]; /* of the check that made it unhealthy */
    struct cli_reminder reminder;
};

/* Advances the check and the registration. Errors: those of libregfast; they are final. */
[[nodiscard]] int rf_cli_member_step(struct cli_member *member, char error[REGFAST_ERROR_SIZE]);
