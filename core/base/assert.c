/* SPDX-License-Identifier: MIT */
#include "core/base/assert.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { TIMEOUT_MS = 200 };

_Noreturn void rf_assert_failed(const char *condition, const char *file, int line)
{
    /* Do not block if nothing reads standard error. */
    struct pollfd ready = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&ready, 1, TIMEOUT_MS) > 0) {
        (void)fprintf(stderr, "%s:%d: assertion failed: %s\n", file, line, condition);
    }
    abort();
}
