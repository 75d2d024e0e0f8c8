/* SPDX-License-Identifier: MIT */
#include "tools/registry/cpu_quota.h"

#include <limits.h>
#include <stdint.h>
#include <sys/param.h>

#include "core/base/alloc.h"

#define MOUNT_V1 "/sys/fs/cgroup/cpu"
#define MOUNT_V2 "/sys/fs/cgroup"

/* Reads the number at `index` in a file's first line. Returns 0 for "max" or a missing file. */
static int64_t read_number(const char *mount, const char *cgroup, const char *name, int index)
{
    char *path = rf_asprintf("%s%s/%s", mount, cgroup, name);
    FILE *file = fopen(path, "re");
    free(path);
    if (file == nullptr) {
        return 0;
    }
    char line[64];
    char *rest = fgets(line, sizeof(line), file);
    (void)fclose(file);
    int64_t number = 0;
    for (int i = 0; rest != nullptr && i <= index; i++) {
        number = strtoll(rest, &rest, 10);
    }
    return number;
}

/* Returns UINT_MAX if this cgroup has no quota of its own. */
static unsigned quota_of(const char *cgroup, bool is_v2)
{
    const int64_t quota_us = is_v2 ? read_number(MOUNT_V2, cgroup, "cpu.max", 0)
                                   : read_number(MOUNT_V1, cgroup, "cpu.cfs_quota_us", 0);
    const int64_t period_us = is_v2 ? read_number(MOUNT_V2, cgroup, "cpu.max", 1)
                                    : read_number(MOUNT_V1, cgroup, "cpu.cfs_period_us", 0);
    if (quota_us <= 0 || period_us <= 0) {
        return UINT_MAX;
    }
    return (unsigned)MIN((quota_us - 1) / period_us + 1, UINT_MAX);
}

/* Shortens `cgroup` up to the root, which in a container is the container's own cgroup. */
static unsigned lowest_quota(char *cgroup, bool is_v2)
{
    unsigned lowest = quota_of(cgroup, is_v2);
    for (char *slash; (slash = strrchr(cgroup, '/')) != nullptr;) {
        *slash = '\0';
        const unsigned quota = quota_of(cgroup, is_v2);
        lowest = MIN(lowest, quota);
    }
    return lowest;
}

static bool has_cpu(char *controllers)
{
    for (const char *name; (name = strsep(&controllers, ",")) != nullptr;) {
        if (strcmp(name, "cpu") == 0) {
            return true;
        }
    }
    return false;
}

unsigned rf_cpu_quota(void)
{
    FILE *file = fopen("/proc/self/cgroup", "re");
    if (file == nullptr) {
        return 0;
    }
    unsigned lowest = UINT_MAX;
    char line[PATH_MAX];
    while (fgets(line, sizeof(line), file) != nullptr) { /* NUMBER:CONTROLLERS:CGROUP */
        char *rest = line;
        (void)strsep(&rest, ":");
        char *controllers = strsep(&rest, ":");
        char *cgroup = strsep(&rest, "\n");
        if (cgroup == nullptr) {
            continue;
        }
        const bool is_v2 = controllers[0] == '\0';
        if (is_v2 || has_cpu(controllers)) {
            const unsigned quota = lowest_quota(cgroup, is_v2);
            lowest = MIN(lowest, quota);
        }
    }
    (void)fclose(file);
    return lowest == UINT_MAX ? 0 : lowest;
}
