/* SPDX-License-Identifier: MIT */
#include "bench/local/count.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/countof.h"

#ifdef BENCH_IS_SANITIZED

struct local_counts local_count(void (*run)(void *user), void *user)
{
    run(user);
    return (struct local_counts){};
}

#else

static thread_local volatile uint64_t allocations;
static thread_local volatile uint64_t system_calls;

/* glibc's implementations of the functions that we interpose. */
void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *pointer, size_t size);
void *__libc_memalign(size_t alignment, size_t size);

void *malloc(size_t size)
{
    allocations++;
    return __libc_malloc(size);
}

void *calloc(size_t count, size_t size)
{
    allocations++;
    return __libc_calloc(count, size);
}

void *realloc(void *pointer, size_t size)
{
    allocations++;
    return __libc_realloc(pointer, size);
}

void *aligned_alloc(size_t alignment, size_t size)
{
    allocations++;
    return __libc_memalign(alignment, size);
}

int posix_memalign(void **ret, size_t alignment, size_t size)
{
    allocations++;
    *ret = __libc_memalign(alignment, size);
    return *ret == nullptr ? ENOMEM : 0;
}

struct task {
    void (*run)(void *user);
    void *user;
    struct local_counts counts;
};

/* The trapped call is not executed, and fails. */
static void on_system_call(int, siginfo_t *, void *context)
{
    ucontext_t *interrupted = context;
    system_calls++;
#if defined(__x86_64__)
    interrupted->uc_mcontext.gregs[REG_RAX] = -ENOSYS;
#elif defined(__aarch64__)
    interrupted->uc_mcontext.regs[0] = (unsigned long long)-ENOSYS;
#else
    (void)interrupted;
#endif
}

/* The filter is permanent, and allows only the thread's exit. */
static bool trap_system_calls(void)
{
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_exit, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_rt_sigreturn, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {.len = RF_COUNTOF(filter), .filter = filter};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

static void *run_task(void *argument)
{
    struct task *task = argument;
    void *volatile block = malloc(1); /* a thread's first malloc makes system calls */
    free(block);
    if (!trap_system_calls()) {
        task->run(task->user);
        return nullptr;
    }
    system_calls = 0;
    allocations = 0;
    (void)syscall(SYS_getppid); /* self-test of the counters */
    block = malloc(1);
    free(block);
    RF_ASSERT(system_calls >= 1 && allocations == 1);
    system_calls = 0;
    allocations = 0;
    task->run(task->user);
    task->counts = (struct local_counts){
        .is_counted = true, .system_calls = system_calls, .allocations = allocations};
    (void)syscall(SYS_exit, 0); /* returning would make other system calls */
    return nullptr;
}

struct local_counts local_count(void (*run)(void *user), void *user)
{
    struct task task = {.run = run, .user = user};
    struct sigaction action = {.sa_sigaction = on_system_call, .sa_flags = SA_SIGINFO};
    pthread_t thread;
    (void)sigaction(SIGSYS, &action, nullptr); /* cannot fail for a signal that can be caught */
    if (pthread_create(&thread, nullptr, run_task, &task) != 0) {
        return (struct local_counts){};
    }
    (void)pthread_join(thread, nullptr);
    return task.counts;
}

#endif
