/* SPDX-License-Identifier: MIT */
#include "gossip/io/fork.h"

#include <pthread.h>

#include "core/base/scope.h"

static pthread_mutex_t mutex =
    PTHREAD_MUTEX_INITIALIZER;      /* held across fork, to keep the list consistent */
static struct rf_fork_guard *first; /* guards of this process */
static int handlers_code;           /* result of pthread_atfork */

static void before_fork(void)
{
    pthread_mutex_lock(&mutex);
}

static void after_fork(void)
{
    pthread_mutex_unlock(&mutex);
}

static void after_fork_in_child(void)
{
    for (const struct rf_fork_guard *guard = first; guard != nullptr; guard = guard->next) {
        rf_gossip_sockets_close(guard->sockets);
        rf_streams_close_in_child(guard->streams);
    }
    first = nullptr;
    pthread_mutex_unlock(&mutex);
}

static void handlers_set(void)
{
    handlers_code = -pthread_atfork(before_fork, after_fork, after_fork_in_child);
}

int rf_fork_guard_add(struct rf_fork_guard *guard, struct rf_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, handlers_set); /* cannot fail */
    if (handlers_code < 0) {
        return rf_error_set(err, handlers_code, "no handler for fork: %s",
                            rf_strerror(handlers_code));
    }
    RF_LOCK(&mutex);
    guard->next = first;
    first = guard;
    return 0;
}

void rf_fork_guard_replace(struct rf_fork_guard *guard, const struct rf_gossip_sockets *sockets)
{
    RF_LOCK(&mutex);
    rf_gossip_sockets_close(guard->sockets);
    *guard->sockets = *sockets;
}

void rf_fork_guard_remove(const struct rf_fork_guard *guard)
{
    RF_LOCK(&mutex);
    struct rf_fork_guard **link = &first;
    while (*link != nullptr && *link != guard) {
        link = &(*link)->next;
    }
    if (*link != nullptr) {
        *link = guard->next;
    }
}
