/* SPDX-License-Identifier: MIT */
#include "core/base/random.h"

#include <sys/random.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"

uint64_t rf_random_seed(void)
{
    RF_DEFER_CANCELLATION();
    uint64_t seed;
    if (getrandom(&seed, sizeof(seed), GRND_NONBLOCK) != (ssize_t)sizeof(seed)) {
        /* Early in boot the entropy pool is not ready. Use the clock, ASLR and the pid. */
        seed = rf_clock_boot_ns() ^ (uintptr_t)&seed << 16 ^ (uint64_t)getpid() << 48;
    }
    return seed;
}

struct rf_secret rf_secret_new(void)
{
    struct rf_secret secret;
    const int code = getentropy(secret.bytes, sizeof(secret.bytes));
    RF_ASSERT(code == 0);
    return secret;
}
