/* SPDX-License-Identifier: MIT
 *
 * failing_disk.h - replaces write() for regular files. Link the test with --wrap=write, and include
 * this file once, after cmocka.h.
 */
#pragma once

#include <errno.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/clock.h"

static struct {
    atomic_size_t full_size;  /* unless it is 0, writes beyond this size fail with ENOSPC */
    atomic_bool stays_full;   /* otherwise the disk has room again after one failure */
    atomic_size_t stall_size; /* unless it is 0, writes to a file of at least this size wait */
    atomic_bool has_stalled;
    atomic_uint delay_ms; /* of each write of over 1 KiB */
    atomic_size_t largest_write_size;
} failing_disk;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
ssize_t __real_write(int fd, const void *bytes, size_t size);
ssize_t __wrap_write(int fd, const void *bytes, size_t size);

ssize_t __wrap_write(int fd, const void *bytes, size_t size)
{
    struct stat status;
    if (fstat(fd, &status) < 0 || !S_ISREG(status.st_mode)) {
        return __real_write(fd, bytes, size);
    }
    const size_t file_size = (size_t)status.st_size;
    failing_disk.largest_write_size = MAX(failing_disk.largest_write_size, size);
    rf_clock_sleep(size > 1024 ? failing_disk.delay_ms * RF_MS : 0);
    for (size_t limit; (limit = failing_disk.stall_size) != 0 && file_size >= limit;) {
        failing_disk.has_stalled = true;
        rf_clock_sleep(RF_MS);
    }
    const size_t full_size = failing_disk.full_size;
    if (full_size != 0 && file_size >= full_size) {
        failing_disk.full_size = failing_disk.stays_full ? full_size : 0;
        errno = ENOSPC;
        return -1;
    }
    return __real_write(fd, bytes, full_size != 0 ? MIN(size, full_size - file_size) : size);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Waits a minute at most for another thread to make `condition` true. */
#define AWAIT(condition)                                                     \
    for (const uint64_t end_ns = rf_clock_ns() + 60 * RF_S; !(condition);) { \
        assert_true(rf_clock_ns() < end_ns);                                 \
        rf_clock_sleep(RF_MS);                                               \
    }
