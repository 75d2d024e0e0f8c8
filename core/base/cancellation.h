/* SPDX-License-Identifier: MIT
 *
 * cancellation.h - keeps pthread_cancel(3) from ending an application's thread within libregfast,
 * where it would leave locks held, and lists that point into its stack.
 */
#pragma once

#include <pthread.h>

/*
 * Disables cancellation until the end of the enclosing block. Such blocks may nest. It begins each
 * public function that can reach a cancellation point, such as a wait, read(2) or close(2). It
 * costs two atomic operations, so a function that rarely makes a system call has it on that path
 * only.
 */
#define RF_DEFER_CANCELLATION()                                                           \
    const int rf_cancel_state __attribute__((cleanup(rf_cancellation_restore), unused)) = \
        rf_cancellation_disable()

/* Returns the previous state. */
static inline int rf_cancellation_disable(void)
{
    int state;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state);
    return state;
}

static inline void rf_cancellation_restore(const int *state)
{
    (void)pthread_setcancelstate(*state, nullptr);
}
