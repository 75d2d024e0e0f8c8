/* SPDX-License-Identifier: MIT
 *
 * metrics.h - `registry -list-metrics`.
 */
#pragma once

#include <stdio.h>

/*
 * Prints one tab-separated line per metric family: name, type, label names, HELP text. An indented
 * line follows for each counter in the family: its name in `regfast info`, and its label values.
 * The caller checks the stream for errors.
 */
void rf_registry_print_metrics(FILE *stream);
