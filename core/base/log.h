/* SPDX-License-Identifier: MIT
 *
 * log.h - structured logging: one line with an event name followed by key=value pairs.
 *
 * Only I/O drivers and programs log; other modules return errors. The caller supplies the sink. A
 * sink without `write` discards everything, which keeps libregfast silent.
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"

enum rf_log_level { RF_LOG_ERROR, RF_LOG_WARN, RF_LOG_INFO, RF_LOG_DEBUG };

struct rf_log {
    enum rf_log_level level_max; /* lines above this level are not formatted */
    /* Called from any thread with one complete line, without a newline. NULL disables logging. */
    void (*write)(void *context, enum rf_log_level level, const char *line);
    void *context;
    /* If not NULL, overrides `level_max`, so that the level can change while threads log. */
    const _Atomic(enum rf_log_level) *level_now;
};

/* Whether a line of this level would be written. */
bool rf_log_wants(const struct rf_log *log, enum rf_log_level level);

/* Formats and writes one line: rf_log(log, RF_LOG_INFO, "joined seed=%s members=%zu", ...). */
void rf_log(const struct rf_log *log, enum rf_log_level level, const char *format, ...)
    RF_PRINTF(3, 4);

/* Limits the rate of one kind of line. It starts zeroed. Threads: one at a time. */
struct rf_log_limit {
    char suffix[24]; /* for the line just admitted: " suppressed=N" if N were refused before it */
    uint64_t end_ns; /* of the period */
    uint32_t lines_count;
    uint32_t suppressed_count;
};

/* Whether a line may be written now. A period begins with its first line, and has `lines_max`. */
bool rf_log_admit(struct rf_log_limit *limit, uint64_t now_ns, uint32_t lines_max,
                  uint32_t period_s);

/* "error", "warn", "info", "debug". */
const char *rf_log_level_name(enum rf_log_level level);
