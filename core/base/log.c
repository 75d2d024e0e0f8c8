/* SPDX-License-Identifier: MIT */
#include "core/base/log.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "core/base/text.h"

enum { LINE_SIZE = 1024 }; /* longer lines are truncated; a 255-byte name and address fit */

static const char *const level_names[] = {"error", "warn", "info", "debug"};

bool rf_log_wants(const struct rf_log *log, enum rf_log_level level)
{
    return log->write != NULL &&
           level <= (log->level_now != NULL ? *log->level_now : log->level_max);
}

void rf_log(const struct rf_log *log, enum rf_log_level level, const char *format, ...)
{
    if (!rf_log_wants(log, level)) {
        return;
    }
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof(line), format, args); /* truncation is acceptable */
    va_end(args);
    rf_text_clean(line); /* prevents log injection by untrusted strings */
    log->write(log->context, level, line);
}

const char *rf_log_level_name(enum rf_log_level level)
{
    return level_names[level];
}

int rf_log_level_parse(const char *name, enum rf_log_level *ret_level, struct rf_error *err)
{
    for (size_t i = 0; i < sizeof(level_names) / sizeof(level_names[0]); i++) {
        if (strcmp(name, level_names[i]) == 0) {
            *ret_level = (enum rf_log_level)i;
            return 0;
        }
    }
    return rf_error_set(err, -EINVAL, "log level '%s': allowed are error, warn, info, debug", name);
}
