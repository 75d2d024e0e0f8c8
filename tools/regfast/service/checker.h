/* SPDX-License-Identifier: MIT
 *
 * checker.h - runs the health check of -check: a network check (net/outbound/check) or a shell
 * command.
 */
#pragma once

#include "net/outbound/check/check.h"
#include "tools/regfast/program.h"
#include "tools/regfast/service/port.h"
#include "tools/regfast/service/process_tree.h"

/* May be copied before its first step. */
struct cli_checker {
    struct rf_health health;           /* always healthy without a check */
    char reason[RF_CHECK_REASON_SIZE]; /* why the last check failed */
    uint64_t deadline_ns;              /* of the next step */

    enum { CLI_CHECK_NONE, CLI_CHECK_NETWORK, CLI_CHECK_COMMAND } kind;
    struct rf_check network;
    struct cli_port candidates; /* for the address that the library chooses; none: it is given */
    const char *command;
    struct rf_check_settings settings;
    uint64_t started_ns; /* of the command's last attempt */
    struct cli_process_tree tree;
    enum { CLI_COMMAND_COUNTED, CLI_COMMAND_DUE, CLI_COMMAND_STARTED } phase;
};

/*
 * Applies -check and its settings. `service` is the target of "tcp". May block to resolve a
 * name.
 * Errors: -EINVAL; -EHOSTUNREACH, unknown host; -ELIBACC, a URL without libcurl.
 */
[[nodiscard]] int rf_cli_checker_init(struct cli_checker *checker,
                                      const struct cli_options *options,
                                      const struct rf_host_port *service, struct rf_error *err);

/*
 * Aims a check that has `candidates` at the advertised `addr`. While it fails, it also tries the
 * others: if the server has moved, the library finds it when the member becomes healthy.
 */
void rf_cli_checker_follow(struct cli_checker *checker, const char *addr);

/* Aborts the current check and disables further ones. */
void rf_cli_checker_stop(struct cli_checker *checker);

/* What to wait for before the next step. */
struct pollfd rf_cli_checker_pollfd(const struct cli_checker *checker);

/* Advances the check without blocking. */
void rf_cli_checker_step(struct cli_checker *checker, uint64_t now_ns);
