/* SPDX-License-Identifier: MIT
 *
 * environment.h - describes the host and build of a measurement: CPU, kernel, compiler and load.
 */
#ifndef RF_BENCH_REPORT_ENVIRONMENT_H
#define RF_BENCH_REPORT_ENVIRONMENT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

struct rf_bench_environment {
    char cpu[128]; /* model */
    unsigned cpus_online;
    char kernel[128];     /* "Linux 6.18.1" */
    const char *compiler; /* "gcc 12.2.0"; static */
    const char *flags;    /* "Release -O2 -fcf-protection"; static */
    bool is_optimized;    /* not a debug or sanitizer build */
    double load_average;  /* one-minute average before the run; negative: unknown */
};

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

/* Call before the run, which raises the load average. Unreadable values stay unknown. */
void rf_bench_environment_read(struct rf_bench_environment *env);

/*
 * Prints the lines "host", "build" and "load", and a "warning" for an unoptimized build. The caller
 * checks the stream for errors.
 */
void rf_bench_environment_print(const struct rf_bench_environment *env, FILE *out);

/* A new object with the fields above (null: unknown) and `warnings`, an array of strings. The
 * caller owns it. NULL: out of memory. */
json_t *rf_bench_environment_json(const struct rf_bench_environment *env);

#endif
