/* SPDX-License-Identifier: MIT
 *
 * systemd.h - passes on to the program what a service manager has given to regfast run: listening
 * sockets (sd_listen_fds(3)), the notification socket (sd_notify(3)) and the watchdog.
 *
 * Notifications are relayed, because by default systemd accepts them only from the process that it
 * has started. MAINPID is left out: systemd must keep stopping the program through regfast.
 */
#pragma once

#include <sys/socket.h>
#include <sys/un.h>

#include "core/base/error.h"

constexpr int CLI_SYSTEMD_VARIABLE_SIZE = 32;

/* Contains pointers into itself: do not copy. Lives until the process exits. */
struct cli_systemd {
    int sockets_count; /* from descriptor 3 */
    int notify_fd;     /* to poll for rf_cli_systemd_relay; -1: none */

    char **environment; /* of the program */
    char listen_pid[CLI_SYSTEMD_VARIABLE_SIZE];
    char watchdog_pid[CLI_SYSTEMD_VARIABLE_SIZE];
    char notify_socket[CLI_SYSTEMD_VARIABLE_SIZE];
    struct sockaddr_un manager;
    socklen_t manager_size;
};

/*
 * Takes the variables out of this process's environment, and the sockets out of what it passes to
 * other children, such as check commands. Call it before any thread starts.
 * Errors: -EBADF LISTEN_FDS names a closed descriptor; those of socket and bind.
 */
[[nodiscard]] int rf_cli_systemd_init(struct cli_systemd *systemd, struct rf_error *err);

/* Call it in the program's process, before exec. Takes no lock and allocates nothing. */
void rf_cli_systemd_pass_on(struct cli_systemd *systemd);

/* Relays one pending notification of the program, if there is any. */
void rf_cli_systemd_relay(const struct cli_systemd *systemd);
