/* SPDX-License-Identifier: MIT
 *
 * writes.h - submits a worker's writes.
 */
#pragma once

#include "net/server/state.h"

/* Submits the staged writes whose clients are still connected. Call it once per round, after the
 * protocols have run. Cost: one system call per write. */
void rf_worker_submit_writes(struct rf_worker *worker);
