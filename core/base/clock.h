/* SPDX-License-Identifier: MIT
 *
 * clock.h - clocks and time units. All times are uint64_t nanoseconds: 5 * RF_S is five seconds.
 *
 * Never compare readings of different clocks. State machines take the time as an argument instead
 * of reading a clock.
 *
 * Threads: any. No function fails.
 */
#pragma once

#include <stdint.h>
#include <sys/param.h>
#include <time.h>

constexpr uint64_t RF_MS = 1'000'000;
constexpr uint64_t RF_S = 1'000'000'000;

/* CLOCK_MONOTONIC, the default clock. It stops while the host is suspended. */
uint64_t rf_clock_ns(void);

/* CLOCK_BOOTTIME. It keeps running during a suspend, which therefore shows up as a pause. */
uint64_t rf_clock_boot_ns(void);

/* CLOCK_REALTIME, since the Unix epoch. It may be wrong and may jump. */
uint64_t rf_clock_wall_ns(void);

/* The processor time that the calling thread has used. Cost: a system call. */
uint64_t rf_clock_thread_ns(void);

constexpr int RF_PACE_PERIOD = 5;    /* paced work takes one part in this many of the time */
constexpr int RF_PACE_BURST_MS = 25; /* idle time that is credited to later work */
constexpr int RF_PACE_PAUSE_MS_MAX = 1000;

/*
 * Paces repeated work by its cost, with the generic cell rate algorithm. `ready_ns` is the previous
 * result, or 0, and work has just taken `cost_ns`. Returns when the next work may begin, which is
 * in the past as long as the work is within its share.
 */
uint64_t rf_pace_ns(uint64_t ready_ns, uint64_t now_ns, uint64_t cost_ns);

/* The earlier of two readings of the same clock. */
static inline uint64_t rf_earlier(uint64_t a_ns, uint64_t b_ns)
{
    return MIN(a_ns, b_ns);
}

/* The timeout for poll(2) that ends at `deadline_ns`, rounded up; -1 if that is UINT64_MAX. */
int rf_timeout_ms(uint64_t deadline_ns, uint64_t now_ns);

struct timespec rf_clock_timespec(uint64_t ns);

constexpr int RF_TIME_TEXT_SIZE = 32;

/* Formats a Unix time in milliseconds as in RFC 3339: "2026-01-31T23:59:59.123Z". Times after the
 * year 9999 are clamped. Returns `text`. */
const char *rf_clock_format(uint64_t unix_ms, char text[RF_TIME_TEXT_SIZE]);

/* Sleeps for `ns`, or until a signal arrives. */
void rf_clock_sleep(uint64_t ns);
