/* SPDX-License-Identifier: MIT */
#include "core/base/clock.h"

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

struct timespec rf_clock_timespec(uint64_t ns)
{
    return (struct timespec){.tv_sec = (time_t)(ns / RF_S), .tv_nsec = (long)(ns % RF_S)};
}

void rf_clock_sleep(uint64_t ns)
{
    const struct timespec time = rf_clock_timespec(ns);
    (void)nanosleep(&time, NULL);
}
