/* SPDX-License-Identifier: MIT
 *
 * async_log.h - writes lines to standard error or output from a background thread, so that a slow
 * reader never blocks the program.
 *
 * Up to 256 KiB are buffered, in order. Further lines are dropped, and a warning reports their
 * number when the reader resumes.
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"

struct rf_async_log;

/*
 * Starts the thread for `fd`, which is borrowed. The thread runs until the process exits; it cannot
 * be stopped, because it may be blocked in write. Errors: -EAGAIN, -ENOMEM.
 */
[[nodiscard]] int rf_async_log_start(int fd, struct rf_async_log **ret_log, struct rf_error *err);

/* Queues `text` as one line, with control characters as \xNN. Never waits for the reader. */
void rf_async_log_put(struct rf_async_log *log, const char *text);

/* The journald priority prefix for `level`, or "" if `fd` is not connected to the journal. */
const char *rf_async_log_priority(int fd, enum rf_log_level level);

/*
 * A log that writes "<RFC 3339 time> <level> <line>". For the systemd journal, which adds its own
 * timestamps, the prefix is the priority instead: "<4>" for a warning.
 */
struct rf_log rf_async_log_sink(struct rf_async_log *log, enum rf_log_level level_max);

/*
 * Waits until all queued lines are written. Returns false if the reader makes no progress for
 * `timeout_ms`. Call it before exiting. Async-signal-safe.
 */
bool rf_async_log_flush(struct rf_async_log *log, uint32_t timeout_ms);

/* Installs handlers that briefly flush the log when any thread crashes. One log per process. */
void rf_async_log_flush_at_crash(struct rf_async_log *log);
