/* SPDX-License-Identifier: MIT */
#include "tools/common/async_log.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/sanitizer.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "core/base/thread.h"

constexpr int BUFFER_SIZE = 256 * 1024;
constexpr int LOG_LINE_SIZE = 1024 + 64; /* the longest rf_log line, plus its prefix */
constexpr int CRASH_TIMEOUT_MS = 200;

struct buffer {
    size_t used; /* bytes */
    char text[BUFFER_SIZE];
};

struct rf_async_log {
    int fd;
    bool is_journal;
    pthread_mutex_t mutex; /* guards `filling`, its contents, and `dropped_count` */
    pthread_cond_t filled;
    struct buffer buffers[2];
    struct buffer *filling; /* receives new lines while the thread writes the other buffer */
    uint64_t dropped_count; /* lines that arrived while `filling` was full */
    /* Also read by signal handlers. */
    atomic_uint_least64_t put_count;   /* lines submitted, including dropped ones */
    atomic_uint_least64_t done_count;  /* lines written, or reported as dropped */
    atomic_uint_least64_t write_count; /* advances while the reader makes progress */
};

/* ---- the journal ---- */

static const char *const priorities[] = {
    [RF_LOG_ERROR] = "<3>", [RF_LOG_WARN] = "<4>", [RF_LOG_INFO] = "<6>", [RF_LOG_DEBUG] = "<7>"};

/* Compares the descriptor, because a child with redirected output also inherits the variable. */
static bool is_journal(int fd)
{
    const char *stream = getenv("JOURNAL_STREAM");
    struct stat status;
    char own[48];
    if (stream == nullptr || fstat(fd, &status) < 0) {
        return false;
    }
    snprintf(own, sizeof(own), "%ju:%ju", (uintmax_t)status.st_dev, (uintmax_t)status.st_ino);
    return strcmp(own, stream) == 0;
}

const char *rf_async_log_priority(int fd, enum rf_log_level level)
{
    return is_journal(fd) ? priorities[level] : "";
}

/* ---- the thread ---- */

/* Blocks until the reader accepts the text. Returns false on an error, such as a full disk. */
static bool write_fully(struct rf_async_log *log, const char *text, size_t size)
{
    while (size > 0) {
        ssize_t written = write(log->fd, text, size);
        if (written >= 0) {
            text += written;
            size -= (size_t)written;
        } else if (errno ==
                   EAGAIN) { /* another process made the shared file description non-blocking */
            struct pollfd ready = {.fd = log->fd, .events = POLLOUT};
            (void)poll(&ready, 1, -1); /* on failure, the next write reports the error */
        } else if (errno != EINTR) {
            return false;
        }
    }
    atomic_fetch_add(&log->write_count, 1);
    return true;
}

/* "<time> <level> <line>"; returns its size. */
static size_t format(const struct rf_async_log *log, enum rf_log_level level, const char *line,
                     char text[LOG_LINE_SIZE])
{
    if (log->is_journal) {
        return (size_t)snprintf(text, LOG_LINE_SIZE, "%s%s", priorities[level], line);
    }
    char time[RF_TIME_TEXT_SIZE];
    return (size_t)snprintf(text, LOG_LINE_SIZE, "%s %s %s",
                            rf_clock_format(rf_clock_wall_ns() / RF_MS, time),
                            rf_log_level_name(level), line);
}

static bool report_dropped(struct rf_async_log *log, uint64_t count)
{
    char line[200];
    char text[LOG_LINE_SIZE];
    snprintf(line, sizeof(line),
             "log_lines_dropped count=%llu text=\"the log reader was too slow, or writing failed\"",
             (unsigned long long)count);
    size_t size = format(log, RF_LOG_WARN, line, text);
    text[size] = '\n';
    return write_fully(log, text, size + 1);
}

/* Waits for lines, then swaps the buffers. */
static struct buffer *take(struct rf_async_log *log, uint64_t *dropped_count, uint64_t *ret_count)
{
    RF_LOCK(&log->mutex);
    while (log->filling->used == 0) {
        pthread_cond_wait(&log->filled, &log->mutex);
    }
    struct buffer *taken = log->filling;
    log->filling = &log->buffers[taken == &log->buffers[0]];
    RF_ASSERT(log->filling->used == 0);
    *dropped_count += log->dropped_count;
    log->dropped_count = 0;
    *ret_count = atomic_load(&log->put_count);
    return taken;
}

static void *run(void *context)
{
    struct rf_async_log *log = context;
    uint64_t dropped_count = 0;
    for (;;) {
        uint64_t count;
        struct buffer *taken = take(log, &dropped_count, &count);
        RF_ASSERT(taken->text[taken->used - 1] == '\n');
        /* One write per line, because other processes may share the file. */
        for (size_t at = 0; at < taken->used;) {
            const char *line = taken->text + at;
            size_t size = (size_t)((char *)memchr(line, '\n', taken->used - at) - line) + 1;
            dropped_count += write_fully(log, line, size) ? 0 : 1;
            at += size;
        }
        taken->used = 0;
        if (dropped_count > 0 && report_dropped(log, dropped_count)) {
            dropped_count = 0;
        }
        atomic_store(&log->done_count, count);
    }
    return nullptr;
}

int rf_async_log_start(int fd, struct rf_async_log **ret_log, struct rf_error *err)
{
    struct rf_async_log *log = rf_alloc(sizeof(*log));
    log->fd = fd;
    log->is_journal = is_journal(fd);
    log->filling = &log->buffers[0];
    pthread_mutex_init(&log->mutex, nullptr);
    pthread_cond_init(&log->filled, nullptr);
    pthread_t thread;
    int code = rf_thread_start(&thread, run, log);
    if (code < 0) {
        free(log);
        return rf_error_set(err, code, "cannot start the thread for the log: %s",
                            rf_strerror(code));
    }
    (void)pthread_setname_np(thread, "rf-log");
    (void)pthread_detach(thread);
    *ret_log = log;
    return 0;
}

/* ---- other threads ---- */

static void put(struct rf_async_log *log, const char *text, size_t size)
{
    RF_LOCK(&log->mutex);
    struct buffer *buffer = log->filling;
    atomic_fetch_add(&log->put_count, 1);
    /* Once a line is dropped, drop the following ones too, to keep the order. */
    if (log->dropped_count > 0 || size >= BUFFER_SIZE - buffer->used) {
        log->dropped_count++;
    } else {
        memcpy(buffer->text + buffer->used, text, size);
        buffer->text[buffer->used + size] = '\n';
        buffer->used += size + 1;
        pthread_cond_signal(&log->filled);
    }
}

void rf_async_log_put(struct rf_async_log *log, const char *text)
{
    char *escaped = rf_text_escape(text, "");
    const char *line = escaped != nullptr ? escaped : "(out of memory)";
    put(log, line, strlen(line));
    free(escaped);
}

static void put_log(void *context, enum rf_log_level level, const char *line)
{
    char text[LOG_LINE_SIZE];
    put(context, text, format(context, level, line, text));
}

struct rf_log rf_async_log_sink(struct rf_async_log *log, enum rf_log_level level_max)
{
    return (struct rf_log){.level_max = level_max, .write = put_log, .context = log};
}

bool rf_async_log_flush(struct rf_async_log *log, uint32_t timeout_ms)
{
    const uint64_t wanted = atomic_load(&log->put_count);
    uint64_t seen = atomic_load(&log->write_count);
    uint32_t waited_ms = 0;
    while (atomic_load(&log->done_count) < wanted) {
        if (waited_ms >= timeout_ms) {
            return false;
        }
        (void)poll(nullptr, 0, 1); /* async-signal-safe, unlike pthread_cond_wait */
        waited_ms++;
        uint64_t now = atomic_load(&log->write_count);
        if (now != seen) {
            seen = now;
            waited_ms = 0;
        }
    }
    return true;
}

static struct rf_async_log *crash_log; /* set before the handler is installed */

static void flush_and_crash(int signal_number)
{
    (void)rf_async_log_flush(crash_log, CRASH_TIMEOUT_MS); /* a crash must not wait for a reader */
    (void)raise(signal_number); /* the handler has been reset to the default action */
}

void rf_async_log_flush_at_crash(struct rf_async_log *log)
{
    static const int signals[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL};
    if (RF_HAS_ASAN || RF_HAS_TSAN) {
        return; /* the sanitizers' own handlers report more */
    }
    crash_log = log;
    const struct sigaction action = {.sa_handler = flush_and_crash, .sa_flags = (int)SA_RESETHAND};
    for (size_t i = 0; i < RF_COUNTOF(signals); i++) {
        (void)sigaction(signals[i], &action, nullptr); /* cannot fail for a valid signal */
    }
}
