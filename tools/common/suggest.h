/* SPDX-License-Identifier: MIT
 *
 * suggest.h - "did you mean" suggestions for mistyped names.
 */
#pragma once

#include <stddef.h>

/*
 * `items` is an array of `count` structs of `size` bytes, each starting with its name as a const
 * char *. Returns the name with the smallest edit distance to `wanted`, or NULL if none is close.
 */
const char *rf_suggest(const char *wanted, const void *items, size_t count, size_t size);
