/* SPDX-License-Identifier: MIT
 *
 * idle_memory.h - how much memory a server needs for connections that have asked once and stay
 * open, in any protocol.
 */
#ifndef RF_BENCH_SCENE_IDLE_MEMORY_H
#define RF_BENCH_SCENE_IDLE_MEMORY_H

#include <stdint.h>

#include "bench/load/result.h"
#include "bench/scene/targets.h"
#include "core/base/error.h"

enum { RF_BENCH_IDLE_MAX = 60 * 1000 };

/*
 * Opens `count` connections one after the other, and checks one answer on each. Reads the server's
 * memory before that and a second after it, then resets the connections. The server should be new:
 * memory that it has freed would hide what it needs.
 * Errors: -EMFILE the limit of open files is too low; -ECONNRESET the server has closed a
 *         connection; those of rf_bench_target_ask.
 */
RF_NODISCARD int rf_bench_idle_memory_measure(const struct rf_bench_target *target, uint32_t count,
                                              struct bench_idle *ret_idle, struct rf_error *err);

#endif
