/* SPDX-License-Identifier: MIT */
#include "core/security/openssl.h"

#include <openssl/crypto.h>
#include <stdatomic.h>

#include "core/base/clock.h"
#include "core/base/thread.h"

static atomic_int holds_count;
static atomic_bool is_cleaned_up;

#if OPENSSL_VERSION_MAJOR < 4
/* In a program that links the archive, the priority puts this before the program's constructors. */
__attribute__((constructor(101))) static void disable_exit_handler(void)
{
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT,
                              nullptr); /* the first use reports a failure */
}

/* The wait has a limit, because a signal handler may call exit within a hold. */
static void before_cleanup(void)
{
    const uint64_t deadline_ns = rf_clock_ns() + 2 * RF_S;
    atomic_store(&is_cleaned_up, true);
    while (atomic_load(&holds_count) > 0 && rf_clock_ns() < deadline_ns) {
        rf_clock_sleep(RF_MS / 10);
    }
}
#endif

static void after_fork_in_child(void)
{
    atomic_store(&holds_count, 0);
}

/* Nobody could handle a lack of memory here. */
static void add_handlers(void)
{
    rf_fork_init();
    (void)pthread_atfork(nullptr, nullptr, after_fork_in_child);
#if OPENSSL_VERSION_MAJOR < 4
    (void)OPENSSL_atexit(before_cleanup);
#endif
}

bool rf_openssl_hold(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, add_handlers);
    (void)atomic_fetch_add(&holds_count, 1);
    if (atomic_load(&is_cleaned_up)) {
        (void)atomic_fetch_sub(&holds_count, 1);
        return false;
    }
    return true;
}

void rf_openssl_release(const bool *is_held)
{
    if (*is_held) {
        (void)atomic_fetch_sub(&holds_count, 1);
    }
}
