/* SPDX-License-Identifier: MIT
 *
 * command.h - the commands that main.c runs.
 */
#pragma once

#include "bench/command/context.h"

/* Each command prints its report and returns an exit code. */
int rf_bench_command_load(struct rf_bench_context *context);
int rf_bench_command_client(struct rf_bench_context *context);
int rf_bench_command_ceiling(struct rf_bench_context *context);
int rf_bench_command_compare(struct rf_bench_context *context);
int rf_bench_command_scale(struct rf_bench_context *context);
int rf_bench_command_members(struct rf_bench_context *context);
int rf_bench_command_respond(struct rf_bench_context *context);
