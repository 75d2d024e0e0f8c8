/* SPDX-License-Identifier: MIT
 *
 * history_file.h - keeps the history of changes in "history.log" in the data directory.
 */
#pragma once

#include "net/service/history.h"
#include "net/store/log_file.h"

/* Restores an empty `history`, which is borrowed until rf_log_file_close. See rf_log_file_open. */
[[nodiscard]] int rf_history_file_open(int dir_fd, struct rf_history *history,
                                       const struct rf_log *log, struct rf_counter *failing,
                                       struct rf_log_file **ret_file, struct rf_error *err);
