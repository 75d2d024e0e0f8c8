/* SPDX-License-Identifier: MIT
 *
 * time_limit.h - marks a failure of a cmocka test as a missed time limit. tools/test repeats a
 * program with the label `realtime` if it has no other failure.
 */
#pragma once

#define fail_late(format, ...) fail_msg("missed time limit: " format, __VA_ARGS__)

/* For a condition that a slow machine can make false. */
#define assert_in_time(condition)        \
    do {                                 \
        if (!(condition)) {              \
            fail_late("%s", #condition); \
        }                                \
    } while (0)
