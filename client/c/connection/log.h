/* SPDX-License-Identifier: MIT
 *
 * log.h - passes lines to the function of regfast_set_log. Threads: any.
 */
#pragma once

#include "core/base/error.h"

void rf_application_log_set(void (*log)(const char *line));
bool rf_application_log_is_set(void);

/* Never waits for the application. It starts a thread, so it is only for rare events. The line is
 * lost if that fails. */
void rf_application_log(const char *format, ...) RF_PRINTF(1, 2);
