/* SPDX-License-Identifier: MIT
 *
 * duration.h - durations as text: "500ms", "1.5s", "1m30s".
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"

constexpr int RF_DURATION_TEXT_SIZE = 24;

/*
 * Parses one or more decimal numbers, each followed by a unit: us, ms, s, m or h. Only "0" needs no
 * unit. Fractions of a nanosecond are dropped; a duration above 64 bits yields UINT64_MAX.
 * Errors: -EINVAL; the message gives the remedy, and the caller prefixes the option and its value.
 */
[[nodiscard]] int rf_duration_parse(const char *text, uint64_t *ret_ns, struct rf_error *err);

/* Formats in the largest unit that is exact, down to whole microseconds. Returns `ret_text`. */
const char *rf_duration_format(uint64_t ns, char ret_text[RF_DURATION_TEXT_SIZE]);

/* For use as an argument: the text lives until the end of the enclosing block. */
#define RF_DURATION_TEXT(ns) rf_duration_format(ns, (char[RF_DURATION_TEXT_SIZE]){})
