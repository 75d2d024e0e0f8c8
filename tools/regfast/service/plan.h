/* SPDX-License-Identifier: MIT
 *
 * plan.h - the command line of regfast run, checked, and completed by its defaults.
 */
#ifndef RF_TOOLS_REGFAST_SERVICE_PLAN_H
#define RF_TOOLS_REGFAST_SERVICE_PLAN_H

#include <limits.h>

#include "tools/regfast/service/checker.h"
#include "tools/regfast/service/port.h"

/* It points into itself: do not copy it. */
struct cli_plan {
    struct cli_options options; /* `arguments` end with NULL */
    struct cli_checker checker; /* before its first step */
    struct cli_port port;       /* where the program has to answer */
    bool may_announce_loopback; /* if the program answers only there */
    char id[HOST_NAME_MAX + sizeof("-65535")];
    char addr[sizeof(":65535")];
};

/* Errors: -EINVAL wrong usage; those of rf_cli_checker_init. */
RF_NODISCARD int rf_cli_plan_init(struct cli_plan *plan, const struct cli_options *options,
                                  struct rf_error *err);

/* Sets `port`. Call it before each start: the machine may have got another address.
 * Errors: -EHOSTUNREACH a name is unknown. */
RF_NODISCARD int rf_cli_plan_find_port(struct cli_plan *plan, struct rf_error *err);

#endif
