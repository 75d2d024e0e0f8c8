/* SPDX-License-Identifier: MIT
 *
 * served_io.h - for tests of clients whose argument, "uring" or "epoll", is the servers' engine.
 */
#pragma once

#include <time.h>

#include "core/base/clock.h"
#include "tests/support/served.h"

constexpr int TIMEOUT_MS = 60 * 1000; /* for what takes milliseconds: only a hang gets here */

static enum rf_io served_io;

/* Exits with 77 if the engine is unavailable. */
static inline void served_choose_io(int argc, char **argv)
{
    static struct served served;
    struct rf_error err;
    if (argc != 2 || !served_parse_io(argv[1], &served_io)) {
        fprintf(stderr, "usage: %s auto|uring|epoll\n", argv[0]);
        exit(2);
    }
    int code = served_start(&served, nullptr, served_io, &err);
    if (code < 0) {
        fprintf(stderr, "%s\n", err.text);
        exit(served_io == RF_IO_URING ? 77 : 1); /* this kernel or container has no io_uring */
    }
    served_stop(&served);
}

/* Starts a registry with the standard members; `addr` NULL: on a free port. */
static inline void served_begin(struct served *served, const char *addr)
{
    struct rf_error err;
    served_check(served_start(served, addr, served_io, &err), &err);
    served_put_standard(served);
    served_publish(served);
}

static inline uint64_t served_now_ms(void)
{
    return rf_clock_ns() / RF_MS;
}

static inline void served_sleep_ms(unsigned ms)
{
    const struct timespec pause = {ms / 1000, (long)(ms % 1000) * 1000000};
    nanosleep(&pause, nullptr);
}

/* The expected answer, from its catalog. */
static inline const char *served_owner(struct served *served, const char *group, const void *key,
                                       size_t key_size)
{
    const struct rf_catalog *catalog = rf_catalog_of(rf_publisher_current(&served->publisher));
    const struct rf_group *found = rf_catalog_group(catalog, group, strlen(group));
    const struct rf_member *owner =
        found == nullptr
            ? nullptr
            : rf_group_owner(found, rf_placement_spec_hash(catalog->default_spec, key, key_size));
    return owner != nullptr ? owner->id : "nobody";
}
