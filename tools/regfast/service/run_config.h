/* SPDX-License-Identifier: MIT
 *
 * run_config.h - the validated options of regfast run, with their defaults applied.
 */
#pragma once

#include <limits.h>

#include "tools/regfast/service/checker.h"
#include "tools/regfast/service/port.h"

/* Contains pointers into itself: do not copy. */
struct cli_run_config {
    struct cli_options options; /* `arguments` is NULL-terminated */
    struct cli_checker checker; /* before its first step */
    struct cli_port port;       /* where the program must listen */
    int stop_signal;            /* -stop-signal; 0: not given */
    char id[HOST_NAME_MAX + sizeof("-65535")];
    char addr[sizeof(":65535")];
};

/* Errors: -EINVAL, a usage error; those of rf_cli_checker_init. */
[[nodiscard]] int rf_cli_run_config_init(struct cli_run_config *config,
                                         const struct cli_options *options, struct rf_error *err);

/*
 * Sets `port`. Call before each start, because the host's address may have changed.
 * Errors: -EHOSTUNREACH, unknown host.
 */
[[nodiscard]] int rf_cli_run_config_find_port(struct cli_run_config *config, struct rf_error *err);
