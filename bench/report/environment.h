/* SPDX-License-Identifier: MIT
 *
 * environment.h - where figures were measured: CPU, kernel, build and load.
 */
#ifndef RF_BENCH_REPORT_ENVIRONMENT_H
#define RF_BENCH_REPORT_ENVIRONMENT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

struct rf_bench_environment {
    char cpu[128];        /* model */
    unsigned cpus_online; /* of the machine */
    char kernel[128];     /* "Linux 6.18.1" */
    const char *compiler; /* "gcc 12.2.0"; static */
    const char *flags;    /* "Release -O2 -fcf-protection"; static */
    bool is_optimized;    /* not a debug or sanitizer build */
    double load_average;  /* of the last minute, before the run; below 0: unknown */
};

/* Reads the start of a file, up to `size` - 1 bytes and a NUL. False: it is not there, or empty. */
bool rf_bench_read_text(const char *path, char *ret_text, size_t size);

/* Copies `text`, cut to `size` - 1 bytes, with '?' for all but printable ASCII: for texts that go
 * where not every byte may (JSON, SVG). Returns `ret_text`. */
const char *rf_bench_plain_text(const char *text, char *ret_text, size_t size);

/* Call it before the run, which raises the load. What cannot be read stays unknown. */
void rf_bench_environment_read(struct rf_bench_environment *env);

/* Prints the lines "machine", "build" and "load", and a "warning" for an unoptimized build. The
 * caller checks the stream's error state. */
void rf_bench_environment_print(const struct rf_bench_environment *env, FILE *out);

/* A new object with the fields above (null: unknown) and `warnings`, an array of strings. The
 * caller owns it. NULL: out of memory. */
json_t *rf_bench_environment_json(const struct rf_bench_environment *env);

#endif
