/* SPDX-License-Identifier: MIT
 *
 * async_log.h - writes lines to standard error or output in a thread of its own, so that no other
 * thread ever waits for the program that reads them.
 *
 * Up to 256 KiB of lines wait for a slow reader. Further lines are left out, and a line of the log
 * tells how many as soon as the reader goes on. The order is kept.
 */
#ifndef RF_TOOLS_COMMON_ASYNC_LOG_H
#define RF_TOOLS_COMMON_ASYNC_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"

struct rf_async_log; /* private to lines.c */

/*
 * Starts the thread for `fd`, which stays the caller's. There is no way to stop it, since it may be
 * waiting for the reader: it ends with the process. Errors: -EAGAIN, -ENOMEM.
 */
RF_NODISCARD int rf_async_log_start(int fd, struct rf_async_log **ret_lines, struct rf_error *err);

/* Writes `text` as one line, soon. Never waits for the reader. What a terminal would obey becomes
 * \xNN. */
void rf_async_log_put(struct rf_async_log *lines, const char *text);

/* What a line that is written to `fd` begins with to have this level in the journal. "" if `fd` is
 * not the journal. */
const char *rf_async_log_priority(int fd, enum rf_log_level level);

/* A log that writes "<RFC 3339 time> <level> <line>" there. For systemd's journal, which has its
 * own clock, a line begins with its priority instead: "<4>" for a warning. */
struct rf_log rf_async_log_sink(struct rf_async_log *lines, enum rf_log_level level_max);

/*
 * Waits until all lines so far are written, for as long as the reader takes one at least every
 * `timeout_ms`. Returns whether they are. A program calls it before it ends. A signal handler may
 * call it.
 */
bool rf_async_log_flush(struct rf_async_log *lines, uint32_t timeout_ms);

/*
 * From now on a crash of any thread (an assertion, a segmentation fault) first gives the lines that
 * wait a moment to get out. For one `lines` of a program.
 */
void rf_async_log_flush_at_crash(struct rf_async_log *lines);

#endif
