/* SPDX-License-Identifier: MIT
 *
 * standard_fds.h - reserves descriptors 0, 1 and 2 if the program was started with them closed.
 */
#pragma once

/*
 * Opens any of the three that are closed, so that no file or socket gets such a number and receives
 * stray output. Reading and writing them still fails with EBADF.
 * Threads: call before starting any thread or opening anything.
 */
void rf_standard_fds_hold(void);
