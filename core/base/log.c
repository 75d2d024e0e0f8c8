/* SPDX-License-Identifier: MIT */
#include "core/base/log.h"

#include <stdarg.h>
#include <stdio.h>

#include "core/base/clock.h"
#include "core/base/text.h"

constexpr int LINE_SIZE = 1024; /* longer lines are truncated; a 255-byte name and address fit */

static const char *const level_names[] = {"error", "warn", "info", "debug"};

bool rf_log_wants(const struct rf_log *log, enum rf_log_level level)
{
    return log->write != nullptr &&
           level <= (log->level_now != nullptr ? *log->level_now : log->level_max);
}

void rf_log(const struct rf_log *log, enum rf_log_level level, const char *format, ...)
{
    if (!rf_log_wants(log, level)) {
        return;
    }
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args); /* truncation is acceptable */
    va_end(args);
    rf_text_clean(line); /* prevents log injection by untrusted strings */
    log->write(log->context, level, line);
}

bool rf_log_admit(struct rf_log_limit *limit, uint64_t now_ns, uint32_t lines_max,
                  uint32_t period_s)
{
    if (now_ns >= limit->end_ns) {
        limit->end_ns = now_ns + period_s * RF_S;
        limit->lines_count = 0;
    }
    if (limit->lines_count >= lines_max) {
        limit->suppressed_count++;
        return false;
    }
    limit->lines_count++;
    limit->suffix[0] = '\0';
    if (limit->suppressed_count > 0) {
        snprintf(limit->suffix, sizeof(limit->suffix), " suppressed=%u", limit->suppressed_count);
        limit->suppressed_count = 0;
    }
    return true;
}

const char *rf_log_level_name(enum rf_log_level level)
{
    return level_names[level];
}
