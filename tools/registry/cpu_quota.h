/* SPDX-License-Identifier: MIT
 *
 * cpu_quota.h - the CPU bandwidth limit of this process, from cgroup v1 or v2.
 */
#pragma once

/*
 * Returns the lowest quota of the process's cgroup and its visible ancestors, in CPUs, rounded up.
 * Returns 0 if there is none, or if the hierarchy is not mounted at /sys/fs/cgroup.
 */
unsigned rf_cpu_quota(void);
