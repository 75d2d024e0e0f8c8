/* SPDX-License-Identifier: MIT */
#include "bench/load/interrupt.h"

#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>

static atomic_bool is_interrupted;

static void on_interrupt(int)
{
    is_interrupted = true;
}

void rf_bench_catch_interrupt(void)
{
    const struct sigaction action = {.sa_handler = on_interrupt,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
    struct sigaction before;
    if (sigaction(SIGINT, nullptr, &before) == 0 && before.sa_handler != SIG_IGN) {
        (void)sigaction(SIGINT, &action, nullptr);
    }
}

bool rf_bench_is_interrupted(void)
{
    return is_interrupted;
}
