/* SPDX-License-Identifier: MIT
 *
 * old_kernel.c - runs a program as on Linux 4.18, the oldest kernel that we support: all later
 * system calls give ENOSYS.
 */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/base/countof.h"

constexpr int FIRST_NEWER_CALL = SYS_pidfd_send_signal;

int main(int argc, char **argv)
{
    if (argc < 2) {
        fprintf(stderr, "usage: old_kernel PROGRAM [ARGUMENT]...\n");
        return 2;
    }
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, FIRST_NEWER_CALL, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {.len = RF_COUNTOF(filter), .filter = filter};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 ||
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) < 0) {
        fprintf(stderr, "old_kernel: seccomp: %s\n", strerror(errno));
        return 2;
    }
    (void)execv(argv[1], argv + 1); /* returns only if it fails */
    fprintf(stderr, "old_kernel: %s: %s\n", argv[1], strerror(errno));
    return 2;
}
