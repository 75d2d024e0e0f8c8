/* SPDX-License-Identifier: MIT
 *
 * scope.h - resources that are released at the end of the enclosing block.
 *
 * No goto or case label may jump past such a declaration. Clang refuses that, but GCC does not.
 */
#pragma once

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* Locks a pthread mutex until the end of the block. A returned value is computed under the lock. */
#define RF_LOCK(mutex)                                                                 \
    [[gnu::cleanup(rf_scope_unlock), maybe_unused]] pthread_mutex_t *const rf_locked = \
        rf_scope_lock(mutex)

/* Precedes the declaration of a pointer from malloc, which must have an initializer. */
#define RF_AUTO_FREE [[gnu::cleanup(rf_scope_free)]]

static inline pthread_mutex_t *rf_scope_lock(pthread_mutex_t *mutex)
{
    pthread_mutex_lock(mutex);
    return mutex;
}

static inline void rf_scope_unlock(pthread_mutex_t *const *mutex)
{
    pthread_mutex_unlock(*mutex);
}

static inline void rf_scope_free(const void *variable)
{
    void *memory;
    memcpy(&memory, variable, sizeof(memory)); /* the variable may have any pointer type */
    free(memory);
}
