/* SPDX-License-Identifier: MIT
 *
 * member.h - the registration of a service, kept true by its check.
 *
 * The member joins after its first good check, or as unhealthy after three failed ones. It says
 * when it has joined, why it has not when that takes long, and when its health changes.
 */
#ifndef RF_TOOLS_REGFAST_SERVICE_MEMBER_H
#define RF_TOOLS_REGFAST_SERVICE_MEMBER_H

#include "tools/regfast/service/checker.h"
#include "tools/regfast/service/console.h"

/* The caller sets the first four fields, and zeroes the others. */
struct cli_member {
    const struct cli_console *console;
    struct regfast_register_options options;
    bool prints_json;
    struct cli_checker checker;

    struct regfast_registration *registration; /* NULL: none yet; the caller leaves and frees it */
    uint64_t deadline_ns; /* of the next step, unless the checker's descriptor is ready before */
    bool has_joined;
    bool is_told_unhealthy; /* what the cluster was told last */
    struct cli_timeout timeout;
};

/* Does what can be done now. Errors: of libregfast, if this service cannot be a member. */
RF_NODISCARD int rf_cli_member_step(struct cli_member *member, char error[REGFAST_ERROR_SIZE]);

#endif
