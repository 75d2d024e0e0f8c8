/* SPDX-License-Identifier: MIT */
#include "bench/scene/idle_memory.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/report/environment.h"
#include "core/base/clock.h"

enum {
    SETTLE_MS = 1000,        /* for the server to give back its buffers */
    DESCRIPTORS_SPARE = 256, /* for all else that this process and the server have open */
};

struct connections {
    struct pollfd *all;
    uint32_t count;
};

static int check_descriptors(uint32_t count, struct rf_error *err)
{
    struct rlimit limit = {0};
    (void)getrlimit(RLIMIT_NOFILE, &limit); /* cannot fail with this one */
    if (limit.rlim_cur < count + DESCRIPTORS_SPARE) {
        return rf_error_set(err, -EMFILE,
                            "%u connections more need a limit of %u open files, it is %llu: raise "
                            "it (ulimit -n), here and for the server",
                            count, count + DESCRIPTORS_SPARE, (unsigned long long)limit.rlim_cur);
    }
    return 0;
}

/* A reset leaves no port in TIME_WAIT. */
static void close_by_reset(int fd)
{
    const struct linger at_once = {.l_onoff = 1};
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
    (void)close(fd);
}

static int read_resident_size(pid_t pid, uint64_t *ret_size, struct rf_error *err)
{
    char path[48];
    char text[1024];
    (void)snprintf(path, sizeof(path), "/proc/%d/smaps_rollup", (int)pid);
    const char *line = rf_bench_read_text(path, text, sizeof(text)) ? strstr(text, "\nRss:") : NULL;
    if (line == NULL) {
        return rf_error_set(err, -EIO, "%s: cannot read the server's memory", path);
    }
    *ret_size = strtoull(line + strlen("\nRss:"), NULL, 10) * 1024;
    return 0;
}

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
    uint64_t before = 0;
    uint64_t after = 0;
    /* One more comes first: what a server sets up for its first request is no connection's. */
    int code = open_until(open, target, 1, err);
    if (code == 0) {
        code = read_resident_size(target->process.pid, &before, err);
    }
    if (code == 0) {
        code = open_until(open, target, count + 1, err);
    }
    if (code == 0) {
        rf_clock_sleep(SETTLE_MS * RF_MS);
        code = read_resident_size(target->process.pid, &after, err);
    }
    if (code != 0) {
        return code;
    }
    const int closed_count = poll(open->all + 1, count, 0);
    if (closed_count > 0) {
        return rf_error_set(err, -ECONNRESET, "the server has closed %d of %u idle connections",
                            closed_count, count);
    }
    *ret_idle = (struct bench_idle){count, before, after};
    return 0;
}

int rf_bench_idle_memory_measure(const struct rf_bench_target *target, uint32_t count,
                                 struct bench_idle *ret_idle, struct rf_error *err)
{
    int code = check_descriptors(count, err);
    if (code < 0) {
        return code;
    }
    struct connections open = {.all = calloc(count + 1, sizeof(*open.all))};
    if (open.all == NULL) {
        return rf_error_set(err, -ENOMEM, "%u connections: out of memory", count);
    }
    code = measure(&open, target, count, ret_idle, err);
    for (uint32_t i = 0; i < open.count; i++) {
        close_by_reset(open.all[i].fd);
    }
    free(open.all);
    return code;
}
