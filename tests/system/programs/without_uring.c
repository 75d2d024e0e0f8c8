/* SPDX-License-Identifier: MIT
 *
 * without_uring.c - runs a program as on a system that forbids io_uring, as containers commonly do:
 * its system calls give EPERM.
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

int main(int argc, char **argv)
{
    if (argc < 2) {
        fprintf(stderr, "usage: without_uring PROGRAM [ARGUMENT]...\n");
        return 2;
    }
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, SYS_io_uring_setup, 0, 2),
        BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, SYS_io_uring_register, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {.len = RF_COUNTOF(filter), .filter = filter};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 ||
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) < 0) {
        fprintf(stderr, "without_uring: seccomp: %s\n", strerror(errno));
        return 2;
    }
    (void)execv(argv[1], argv + 1); /* returns only if it fails */
    fprintf(stderr, "without_uring: %s: %s\n", argv[1], strerror(errno));
    return 2;
}
