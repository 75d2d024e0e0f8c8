/* SPDX-License-Identifier: MIT
 *
 * callbacks.c - calls the application on two threads, so that the rules never wait for it. One does
 * the cleanups. The other delivers the notifications, which thus arrive even while a cleanup hangs.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/member/exclusive/keys.h"
#include "client/c/member/exclusive/private.h"
#include "core/base/scope.h"

constexpr int LINES_MAX = 4096; /* At most so many lines of the log wait for the application. */
constexpr int WARNING_PERIOD_S = 10;
constexpr int WARNING_SIZE = 512;
constexpr int CLEANUP_RETRY_MS = 1000;

void rf_abort_signal_raise(struct rf_abort_signal *signal)
{
    const bool was_raised = atomic_exchange(&signal->is_raised, true);
    if (!was_raised && signal->notify != nullptr) {
        signal->notify(signal->context);
    }
}

void rf_abort_signal_connect(struct rf_abort_signal *signal, void (*notify)(void *context),
                             void *context)
{
    signal->notify = notify;
    signal->context = context;
    if (atomic_load(&signal->is_raised) && notify != nullptr) {
        notify(context);
    }
}

/* ---- notifications ---- */

struct line {
    struct rf_list_link link;
    void (*log)(void *context, const char *line);
    char text[];
};

void rf_exclusive_queue_line(void *context, enum rf_log_level level, const char *line)
{
    struct rf_exclusive *exclusive = context;
    void (*log)(void *, const char *) =
        level == RF_LOG_INFO ? exclusive->options.log_info : exclusive->options.log;
    if (log == nullptr || exclusive->ends_notifications || exclusive->lines_count == LINES_MAX) {
        return;
    }
    struct line *queued = rf_calloc_waiting(sizeof(*queued) + strlen(line) + 1);
    queued->log = log;
    strcpy(queued->text, line);
    rf_list_append(&exclusive->lines, &queued->link);
    exclusive->lines_count++;
    pthread_cond_signal(&exclusive->has_notifications);
}

void rf_exclusive_warn(struct rf_exclusive *exclusive, enum rf_warning warning, const char *format,
                       ...)
{
    struct rf_log_limit *limit = &exclusive->log_limits[warning];
    const bool may_log = rf_log_admit(limit, rf_clock_ns(), 1, WARNING_PERIOD_S);
    if (!may_log) {
        return;
    }
    char text[WARNING_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    rf_log(&exclusive->log, RF_LOG_WARN, "%s%s", text, limit->suffix);
}

static bool is_padded(const char *secret)
{
    const size_t size = strlen(secret);
    return size > 0 && ((uint8_t)secret[0] <= ' ' || (uint8_t)secret[size - 1] <= ' ' ||
                        strncmp(secret, "\xef\xbb\xbf", 3) == 0);
}

const char *rf_exclusive_secret_advice(const struct rf_exclusive *exclusive)
{
    return is_padded(exclusive->secrets[0]) || is_padded(exclusive->secrets[1])
               ? "a secret of this member begins or ends with a space, a line end or a byte order "
                 "mark, which is part of it; give all members the same bytes"
               : "give all members the same secret, and check the other member for a space or a "
                 "byte order mark in it";
}

void rf_exclusive_notify_change(struct rf_exclusive *exclusive)
{
    if (exclusive->options.on_change != nullptr) {
        exclusive->has_gate_changed = true;
        pthread_cond_signal(&exclusive->has_notifications);
    }
}

/* Releases the mutex while it calls the application. Returns false if there is no notification. */
static bool deliver_notifications(struct rf_exclusive *exclusive)
{
    const bool has_gate_changed = exclusive->has_gate_changed;
    struct line *line = RF_LIST_POP(&exclusive->lines, struct line, link);
    if (line == nullptr && !has_gate_changed) {
        return false;
    }
    exclusive->has_gate_changed = false;
    if (line != nullptr) {
        exclusive->lines_count--;
    }
    pthread_mutex_unlock(&exclusive->mutex);
    if (has_gate_changed) {
        exclusive->options.on_change(exclusive->options.context);
    }
    if (line != nullptr) {
        line->log(exclusive->options.context, line->text);
        free(line);
    }
    pthread_mutex_lock(&exclusive->mutex);
    return true;
}

void *rf_exclusive_run_notifications(void *context)
{
    struct rf_exclusive *exclusive = context;
    (void)pthread_setname_np(pthread_self(), "rf-notify");
    RF_LOCK(&exclusive->mutex);
    for (;;) {
        const bool has_delivered = deliver_notifications(exclusive);
        if (has_delivered) {
            continue;
        }
        if (exclusive->ends_notifications) {
            break;
        }
        pthread_cond_wait(&exclusive->has_notifications, &exclusive->mutex);
    }
    return nullptr;
}

/* ---- cleanups ---- */

struct task {
    struct rf_list_link link;
    struct rf_cleanup *cleanup;
    uint64_t due_ns;
};

void rf_exclusive_clear(void *context, struct rf_cleanup *cleanup)
{
    struct rf_exclusive *exclusive = context;
    const double share = rf_set_share(cleanup->keys.ranges);
    if (cleanup->reason == RF_RESET_CONFLICT) {
        rf_log(&exclusive->log, RF_LOG_WARN,
               "keys_in_conflict reason=conflict share=%.3g message='keys may lack writes, because "
               "another member may have served them too'",
               share);
    } else if (cleanup->reason != RF_RESET_NONE) {
        rf_log(&exclusive->log, cleanup->reason == RF_RESET_NEW_GROUP ? RF_LOG_INFO : RF_LOG_WARN,
               "keys_reset reason=%s share=%.3g message='keys start without their state'",
               rf_reset_reason_name(cleanup->reason), share);
    }
    struct task *task = rf_calloc_waiting(sizeof(*task));
    task->cleanup = cleanup;
    rf_list_append(&exclusive->cleanups, &task->link);
    pthread_cond_signal(&exclusive->has_cleanups);
}

/* Calls the application's functions for a cleanup, and returns whether they have succeeded. */
static bool clean(const struct regfast_exclusive_options *options, const struct rf_cleanup *cleanup)
{
    bool has_failed = false;
    const struct regfast_keys keys = {.keys = cleanup->keys, .has_failed = &has_failed};
    void (*notify)(void *, const struct regfast_keys *, const char *) = options->reset;
    const bool is_conflict = cleanup->reason == RF_RESET_CONFLICT;
    if (is_conflict && options->conflict != nullptr) {
        notify = options->conflict;
    }
    /* A conflict drops only the entries of a cache, which are never the only copy. */
    const bool must_drop = !is_conflict || options->pack == nullptr;
    if (must_drop && options->drop != nullptr) {
        options->drop(options->context, &keys);
    }
    if (!has_failed && cleanup->reason != RF_RESET_NONE && notify != nullptr) {
        notify(options->context, &keys, rf_reset_reason_name(cleanup->reason));
    }
    return !has_failed;
}

/* Releases the mutex while it calls the application. */
static void run_task(struct rf_exclusive *exclusive, struct task *task)
{
    pthread_mutex_unlock(&exclusive->mutex);
    pthread_mutex_lock(&exclusive->calling);
    const bool is_done = clean(&exclusive->options, task->cleanup);
    pthread_mutex_unlock(&exclusive->calling);
    pthread_mutex_lock(&exclusive->mutex);
    if (is_done) {
        rf_machine_cleared(&exclusive->machine, task->cleanup);
        rf_exclusive_wake(exclusive);
    } else {
        rf_exclusive_warn(
            exclusive, RF_WARN_CLEANUP_FAILED,
            "cleanup_failed error='drop, reset or conflict has failed, so its keys wait'");
        task->due_ns = rf_clock_ns() + CLEANUP_RETRY_MS * RF_MS;
    }
    if (is_done || exclusive->ends_cleanups) {
        rf_list_remove(&exclusive->cleanups, &task->link);
        free(task);
    }
}

static struct task *earliest_task(const struct rf_exclusive *exclusive)
{
    struct task *earliest = nullptr;
    RF_LIST_EACH(task, &exclusive->cleanups, struct task, link) {
        if (earliest == nullptr || task->due_ns < earliest->due_ns) {
            earliest = task;
        }
    }
    return earliest;
}

void *rf_exclusive_run_cleanups(void *context)
{
    struct rf_exclusive *exclusive = context;
    (void)pthread_setname_np(pthread_self(), "rf-cleanup");
    RF_LOCK(&exclusive->mutex);
    while (exclusive->cleanups.first != nullptr || !exclusive->ends_cleanups) {
        struct task *task = earliest_task(exclusive);
        if (task != nullptr && (task->due_ns <= rf_clock_ns() || exclusive->ends_cleanups)) {
            run_task(exclusive, task);
            continue;
        }
        const struct timespec end = rf_clock_timespec(task != nullptr ? task->due_ns : UINT64_MAX);
        pthread_cond_timedwait(&exclusive->has_cleanups, &exclusive->mutex, &end);
    }
    return nullptr;
}
