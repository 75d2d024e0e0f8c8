/* SPDX-License-Identifier: MIT
 *
 * checker.h - the option -check: a check of tools/common/check, or a command for the shell.
 */
#ifndef RF_TOOLS_REGFAST_SERVICE_CHECKER_H
#define RF_TOOLS_REGFAST_SERVICE_CHECKER_H

#include "tools/common/check/check.h"
#include "tools/regfast/program.h"
#include "tools/regfast/service/family.h"

/* It may be copied until its first step. */
struct cli_checker {
    struct rf_health
        health; /* unhealthy until the first good check; without a check always healthy */
    char reason[RF_CHECK_REASON_SIZE]; /* why the last check failed */
    uint64_t deadline_ns;              /* of the next step */

    enum { CLI_CHECK_NONE, CLI_CHECK_NETWORK, CLI_CHECK_COMMAND } kind;
    struct rf_check network;
    const char *command;
    uint32_t interval_ms;
    bool has_tried; /* see rf_health_wants_try */
    struct cli_family family;
    enum { CLI_COMMAND_COUNTED, CLI_COMMAND_DUE, CLI_COMMAND_STARTED } phase;
};

/* Reads -check and -check-interval. `service` is where "tcp" goes. Resolving a name may block.
 * Errors: -EINVAL; -EHOSTUNREACH a name is unknown; -ELIBACC a URL, and no libcurl. */
RF_NODISCARD int rf_cli_checker_init(struct cli_checker *checker, const struct cli_options *options,
                                     const struct rf_host_port *service, struct rf_error *err);

/* Ends the check that is under way. No more checks follow. */
void rf_cli_checker_stop(struct cli_checker *checker);

/* What to wait for before the next step. */
struct pollfd rf_cli_checker_pollfd(const struct cli_checker *checker);

/* Does what can be done now. */
void rf_cli_checker_step(struct cli_checker *checker, uint64_t now_ns);

#endif
