/* SPDX-License-Identifier: MIT */
#include "tools/registry/process_metrics.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "core/base/clock.h"

constexpr int FD_SCAN_INTERVAL_S = 15; /* the cost of a scan grows with the number of connections */

RF_COUNTERS_INFO(rf_process_counters_info, RF_PROCESS_COUNTERS);

static void sample_clock(clockid_t clock, struct rf_counter *counter_ms)
{
    struct timespec now;
    if (clock_gettime(clock, &now) == 0) {
        rf_counter_set(counter_ms, (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / RF_MS);
    }
}

/* The first two fields of statm are the virtual and the resident size, in pages. */
static void sample_memory(struct rf_process_counters *counters)
{
    const int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    char text[128] = "";
    if (read(fd, text, sizeof(text) - 1) > 0) {
        const uint64_t page_size = (uint64_t)sysconf(_SC_PAGESIZE);
        char *rest;
        rf_counter_set(&counters->process_virtual_memory_bytes,
                       strtoull(text, &rest, 10) * page_size);
        rf_counter_set(&counters->process_resident_memory_bytes,
                       strtoull(rest, nullptr, 10) * page_size);
    }
    (void)close(fd);
}

/* Since Linux 6.2 the size of the directory is the number of descriptors. Before, it is 0. */
static void sample_open_fds(struct rf_process_metrics *metrics)
{
    struct stat status;
    if (stat("/proc/self/fd", &status) == 0 && status.st_size > 0) {
        rf_counter_set(&metrics->counters.process_open_fds, (uint64_t)status.st_size);
        return;
    }
    const uint64_t now_ns = rf_clock_ns();
    DIR *directory = now_ns >= metrics->next_fd_scan_ns ? opendir("/proc/self/fd") : nullptr;
    if (directory == nullptr) {
        return;
    }
    metrics->next_fd_scan_ns = now_ns + FD_SCAN_INTERVAL_S * RF_S;
    uint64_t count = 0;
    for (const struct dirent *entry; (entry = readdir(directory)) != nullptr;) {
        count += entry->d_name[0] != '.' && strtol(entry->d_name, nullptr, 10) != dirfd(directory);
    }
    (void)closedir(directory);
    rf_counter_set(&metrics->counters.process_open_fds, count);
}

void rf_process_metrics_sample(struct rf_process_metrics *metrics)
{
    struct rf_process_counters *counters = &metrics->counters;
    if (rf_counter_get(&counters->process_start_time_ms) == 0) {
        sample_clock(CLOCK_REALTIME, &counters->process_start_time_ms);
    }
    sample_clock(CLOCK_REALTIME, &counters->time_ms);
    sample_clock(CLOCK_PROCESS_CPUTIME_ID, &counters->process_cpu_ms);
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        rf_counter_set(&counters->process_max_fds, limit.rlim_cur);
    }
    sample_memory(counters);
    sample_open_fds(metrics);
}
