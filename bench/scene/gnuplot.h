/* SPDX-License-Identifier: MIT
 *
 * gnuplot.h - runs gnuplot on a script of bench/report/chart.h.
 */
#ifndef RF_BENCH_SCENE_GNUPLOT_H
#define RF_BENCH_SCENE_GNUPLOT_H

#include "core/base/error.h"

/*
 * Checks that gnuplot is in PATH, and creates the file `path` if it is missing. Call it before a
 * measurement, which may take minutes.
 * Errors: -ENOENT gnuplot is not installed; those of open.
 */
RF_NODISCARD int rf_bench_gnuplot_check(const char *path, struct rf_error *err);

/* Draws into the file `path`. Errors: -ECHILD gnuplot has failed; those of open and write. */
RF_NODISCARD int rf_bench_gnuplot_draw(const char *script, const char *path, struct rf_error *err);

#endif
