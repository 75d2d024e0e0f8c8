/* SPDX-License-Identifier: MIT
 *
 * count.h - counts the system calls and allocations of one thread.
 *
 * Allocations are counted by interposing malloc and related functions, also for shared libraries. A
 * seccomp filter turns each system call of the thread into a signal, so the count is exact, and a
 * loop without system calls is not slowed down. vDSO calls do not count.
 */
#pragma once

#include <stdint.h>

struct local_counts {
    bool is_counted; /* needs seccomp, and a build without sanitizers */
    uint64_t system_calls;
    uint64_t allocations;
};

/*
 * Calls `run(user)` in a new thread, and returns the counts. First verifies the counters with a
 * deliberate system call and allocation, and aborts if either is missed.
 */
struct local_counts local_count(void (*run)(void *user), void *user);
