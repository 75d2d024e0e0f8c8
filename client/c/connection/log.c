/* SPDX-License-Identifier: MIT
 *
 * Each line has a thread of its own, because the application's function may block, as Python's does
 * while another thread holds the interpreter's lock. That must delay no renewal and no lookup.
 */
#include "client/c/connection/log.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/base/thread.h"

struct line {
    sem_t is_delivered;
    pid_t process; /* a forked child must not wait for a thread of its parent */
    char text[2 * RF_ERROR_TEXT_SIZE];
};

static void (*_Atomic application_log)(const char *line);
static struct line *_Atomic last_line; /* the thread of the next line waits for it, and frees it */

void rf_application_log_set(void (*log)(const char *line))
{
    atomic_store(&application_log, log);
}

bool rf_application_log_is_set(void)
{
    return atomic_load(&application_log) != nullptr;
}

static void *deliver(void *context)
{
    struct line *line = context;
    struct line *previous = atomic_exchange(&last_line, line);
    if (previous != nullptr && previous->process == line->process) {
        (void)rf_semaphore_wait(&previous->is_delivered, UINT64_MAX);
    }
    free(previous);
    void (*log)(const char *) = atomic_load(&application_log);
    if (log != nullptr) {
        log(line->text);
    }
    (void)sem_post(&line->is_delivered);
    return nullptr;
}

void rf_application_log(const char *format, ...)
{
    struct line *line = rf_application_log_is_set() ? malloc(sizeof(*line)) : nullptr;
    if (line == nullptr) {
        return;
    }
    (void)sem_init(&line->is_delivered, 0, 0);
    line->process = rf_process_id();
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line->text, sizeof(line->text), format, arguments);
    va_end(arguments);
    pthread_t thread;
    if (rf_thread_start(&thread, deliver, line) == 0) {
        (void)pthread_detach(thread);
    } else {
        free(line);
    }
}
