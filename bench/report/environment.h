/* SPDX-License-Identifier: MIT
 *
 * environment.h - describes the host and build of a measurement: CPU, kernel, compiler and load.
 */
#pragma once

#include <jansson.h>
#include <stddef.h>

/*
 * Reads up to `size` - 1 bytes of a file, and appends a NUL. Returns false if it is missing or
 * empty.
 */
bool rf_bench_read_text(const char *path, char *ret_text, size_t size);

/*
 * Copies up to `size` - 1 bytes of `text`, replacing all but printable ASCII by '?', for use in
 * JSON and SVG. Returns `ret_text`.
 */
const char *rf_bench_plain_text(const char *text, char *ret_text, size_t size);

/*
 * A new object with cpu, cpus_online, kernel, compiler, flags, is_optimized, load_average (of one
 * minute; null: unknown) and warnings, an array of strings. Call it before the run, which raises
 * the load average. The caller owns it.
 */
json_t *rf_bench_environment_json(void);
