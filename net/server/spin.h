/* SPDX-License-Identifier: MIT
 *
 * spin.h - decides how long a worker busy-polls before it blocks.
 *
 * A wake-up costs tens of microseconds and a poll less than one, but polling occupies a core. The
 * adaptive mode polls only while the mean wait for a request is shorter than about two wake-ups.
 * This module does no I/O: the worker reports its waiting times.
 */
#pragma once

#include <stdint.h>

/* As `busy_poll_us`: poll only while requests arrive frequently. */
#define RF_BUSY_POLL_ADAPTIVE UINT32_MAX

/* The longest adaptive poll, and the mean wait below which polling is on. It is about twice a
 * blocking round trip between two processes (57 us). So one client that sends requests back to
 * back keeps a worker polling. */
constexpr int RF_SPIN_ADAPTIVE_NS = 100 * 1000;
/* Longer waits are clamped to this. One of them turns polling off, and about ten short ones
 * turn it on again. */
constexpr int RF_SPIN_GAP_NS_MAX = 1000 * 1000;
constexpr int RF_SPIN_WEIGHT = 8; /* the moving average covers about this many waits */

struct rf_spin {
    bool is_adaptive;
    uint64_t limit_ns; /* 0: never */
    uint64_t gap_ns;   /* adaptive: the mean wait */
};

/* `busy_poll_us`: as in struct rf_server_config. */
void rf_spin_init(struct rf_spin *spin, uint32_t busy_poll_us);

/* How long after the last request to poll for the next one; 0: block at once. */
static inline uint64_t rf_spin_ns(const struct rf_spin *spin)
{
    return spin->gap_ns <= RF_SPIN_ADAPTIVE_NS ? spin->limit_ns : 0;
}

/* Records that requests arrived `gap_ns` after the previous ones were answered. */
void rf_spin_waited(struct rf_spin *spin, uint64_t gap_ns);

/* A spin-wait hint, which frees resources for the core's other hardware thread. */
static inline void rf_spin_pause(void)
{
#if defined(__x86_64__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("isb" : : : "memory"); /* `yield` is a no-op on most cores */
#endif
}
