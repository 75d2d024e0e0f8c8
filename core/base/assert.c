/* SPDX-License-Identifier: MIT */
#include "core/base/assert.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int TIMEOUT_MS = 200;

[[noreturn]] void rf_assert_failed(const char *condition, const char *file, int line)
{
    /* Do not block if nothing reads standard error. */
    struct pollfd ready = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&ready, 1, TIMEOUT_MS) > 0) {
        fprintf(stderr, "%s:%d: assertion failed: %s\n", file, line, condition);
    }
    abort();
}

void rf_poison(void *memory, size_t size)
{
#ifdef RF_DEBUG
    constexpr int POISON = 0xdb;
    memset(memory, POISON, size);
    /* Keeps the compiler from removing the stores as dead before free(). */
    __asm__ volatile("" : : "r"(memory) : "memory");
#else
    (void)memory;
    (void)size;
#endif
}
