/* SPDX-License-Identifier: MIT */
#include "bench/scene/idle_memory.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include "bench/report/usage.h"
#include "bench/scene/idle_clients.h"
#include "core/base/clock.h"

enum { SETTLE_MS = 1000 }; /* for the server to give back its buffers */

struct connections {
    struct pollfd *all;
    uint32_t count;
};

static int open_until(struct connections *open, const struct rf_bench_target *target,
                      uint32_t count, struct rf_error *err)
{
    for (; open->count < count; open->count++) {
        int fd = rf_bench_target_ask(target, open->count % target->workload.requests_count, err);
        if (fd < 0) {
            return rf_error_prefix(err, fd, "idle connection %u", open->count + 1);
        }
        open->all[open->count] = (struct pollfd){.fd = fd, .events = POLLRDHUP};
    }
    return 0;
}

static int measure(struct connections *open, const struct rf_bench_target *target, uint32_t count,
                   struct bench_idle *ret_idle, struct rf_error *err)
{
    struct bench_usage before;
    struct bench_usage after;
    /* One more comes first: what a server sets up for its first request is no connection's. */
    int code = open_until(open, target, 1, err);
    if (code == 0) {
        code = rf_bench_usage_read(target->process.pid, &before, err);
    }
    if (code == 0) {
        code = open_until(open, target, count + 1, err);
    }
    if (code == 0) {
        rf_clock_sleep(SETTLE_MS * RF_MS);
        code = rf_bench_usage_read(target->process.pid, &after, err);
    }
    if (code != 0) {
        return code;
    }
    const int closed_count = poll(open->all + 1, count, 0);
    if (closed_count > 0) {
        return rf_error_set(err, -ECONNRESET, "the server has closed %d of %u idle connections",
                            closed_count, count);
    }
    *ret_idle = (struct bench_idle){count, before.resident_size, after.resident_size};
    return 0;
}

int rf_bench_idle_memory_measure(const struct rf_bench_target *target, uint32_t count,
                                 struct bench_idle *ret_idle, struct rf_error *err)
{
    int code = rf_bench_check_descriptors(count, err);
    if (code < 0) {
        return code;
    }
    struct connections open = {.all = calloc(count + 1, sizeof(*open.all))};
    if (open.all == NULL) {
        return rf_error_set(err, -ENOMEM, "%u connections: out of memory", count);
    }
    code = measure(&open, target, count, ret_idle, err);
    for (uint32_t i = 0; i < open.count; i++) {
        rf_bench_reset(open.all[i].fd);
    }
    free(open.all);
    return code;
}
