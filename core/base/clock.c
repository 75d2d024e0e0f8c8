/* SPDX-License-Identifier: MIT */
#include "core/base/clock.h"

#include <string.h>

static uint64_t read_clock(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now); /* cannot fail for these clocks */
    return (uint64_t)now.tv_sec * RF_S + (uint64_t)now.tv_nsec;
}

uint64_t rf_clock_ns(void)
{
    return read_clock(CLOCK_MONOTONIC);
}

uint64_t rf_clock_boot_ns(void)
{
    return read_clock(CLOCK_BOOTTIME);
}

uint64_t rf_clock_wall_ns(void)
{
    return read_clock(CLOCK_REALTIME);
}

uint64_t rf_clock_thread_ns(void)
{
    return read_clock(CLOCK_THREAD_CPUTIME_ID);
}

uint64_t rf_pace_ns(uint64_t ready_ns, uint64_t now_ns, uint64_t cost_ns)
{
    const uint64_t credit_ns = cost_ns + RF_PACE_BURST_MS * RF_MS;
    const uint64_t from_ns = ready_ns + credit_ns < now_ns ? now_ns - credit_ns : ready_ns;
    return rf_earlier(from_ns + RF_PACE_PERIOD * cost_ns, now_ns + RF_PACE_PAUSE_MS_MAX * RF_MS);
}

int rf_timeout_ms(uint64_t deadline_ns, uint64_t now_ns)
{
    if (deadline_ns == UINT64_MAX) {
        return -1;
    }
    return deadline_ns > now_ns ? (int)rf_earlier((deadline_ns - now_ns - 1) / RF_MS + 1, INT32_MAX)
                                : 0;
}

struct timespec rf_clock_timespec(uint64_t ns)
{
    return (struct timespec){.tv_sec = (time_t)(ns / RF_S), .tv_nsec = (long)(ns % RF_S)};
}

void rf_clock_sleep(uint64_t ns)
{
    const struct timespec time = rf_clock_timespec(ns);
    (void)nanosleep(&time, nullptr);
}

static void put_digits(char *at, size_t size, uint64_t number)
{
    for (; size > 0; number /= 10) {
        at[--size] = (char)('0' + number % 10);
    }
}

static bool is_leap(uint64_t year)
{
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
}

static uint64_t days_before(uint64_t year) /* since 1970 */
{
    return (year - 1970) * 365 + (year - 1969) / 4 - (year - 1901) / 100 + (year - 1601) / 400;
}

/* Without gmtime_r, which takes a process-wide lock. */
const char *rf_clock_format(uint64_t unix_ms, char text[RF_TIME_TEXT_SIZE])
{
    const uint64_t day_ms = 86400000;
    const uint64_t ms = rf_earlier(unix_ms, days_before(10000) * day_ms - 1);
    uint64_t year = 1970 + ms / day_ms / 366;
    while (days_before(year + 1) <= ms / day_ms) {
        year++;
    }
    const uint8_t lengths[] = {31, is_leap(year) ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    uint64_t day = ms / day_ms - days_before(year);
    size_t month = 0;
    for (; month < 11 && day >= lengths[month]; month++) {
        day -= lengths[month];
    }
    strcpy(text, "0000-00-00T00:00:00.000Z");
    put_digits(text, 4, year);
    put_digits(text + 5, 2, month + 1);
    put_digits(text + 8, 2, day + 1);
    put_digits(text + 11, 2, ms / 3600000 % 24);
    put_digits(text + 14, 2, ms / 60000 % 60);
    put_digits(text + 17, 2, ms / 1000 % 60);
    put_digits(text + 20, 3, ms);
    return text;
}
