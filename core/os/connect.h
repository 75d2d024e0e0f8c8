/* SPDX-License-Identifier: MIT
 *
 * connect.h - outgoing TCP connections, without blocking.
 */
#pragma once

#include "core/encoding/address.h"

/*
 * Starts to connect, and returns a non-blocking socket, which the caller closes. It becomes
 * writable when the attempt has ended. `prepare` may set socket options before the handshake, or be
 * NULL. Errors: -EAFNOSUPPORT the address is empty; those of socket(2) and connect(2).
 */
[[nodiscard]] int rf_connect_start(const struct rf_address *address, void (*prepare)(int fd));

/*
 * Returns 0 if the socket is connected. Only the first call after a failure reports that failure.
 * Errors: -EINPROGRESS the attempt has not ended; those of connect(2).
 */
[[nodiscard]] int rf_connect_result(int fd);

/* Turns Nagle's algorithm off. A failure only adds latency, and is ignored. */
void rf_socket_no_delay(int fd);
