/* SPDX-License-Identifier: MIT
 *
 * time.h - a point in the past, as an operator writes it.
 */
#pragma once

#include <stdint.h>

/*
 * Parses a duration before `now_ms` ("10m"), a date and time ("2026-03-01 14:05",
 * "2026-03-01T13:05:09.250Z"), or the latest occurrence of a time of day ("14:05:09"). Without a
 * zone it is local time. Times are in milliseconds since the Unix epoch.
 */
bool rf_cli_parse_time(const char *text, uint64_t now_ms, uint64_t *ret_ms);
