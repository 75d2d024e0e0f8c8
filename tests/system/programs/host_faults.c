/* SPDX-License-Identifier: MIT
 *
 * host_faults.c - for LD_PRELOAD: makes calls fail or wait in chosen threads, or shifts the wall
 * clock. The file that HOST_FAULT names holds a struct fault, which tests/harness/host_faults.py
 * changes.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

/* Defines `next`, the function that this library hides. */
#define FIND_NEXT(name)                            \
    static typeof(name) *next;                     \
    if (next == nullptr) {                         \
        *(void **)&next = dlsym(RTLD_NEXT, #name); \
    }

enum kind { NONE, ALLOCATE, CONNECT, EPOLL_WAIT, CLOCK, SLOW_TABLE, FULL_DISK, STALLED_DISK };

constexpr int TABLE_SIZE_MIN = 100 * 1000; /* bytes; a smaller table is not delayed */

static const struct fault {
    /* The smallest size that fails, an errno, a shift in s, a delay in ms, or the size to which a
     * file can grow. */
    int64_t number;
    char thread[16]; /* a prefix of its name */
    volatile int64_t kind;
} *fault;

__attribute__((constructor)) static void open_fault(void)
{
    const char *path = getenv("HOST_FAULT");
    const int fd = path != nullptr ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    fault = mmap(nullptr, sizeof(*fault), PROT_READ, MAP_SHARED, fd, 0);
    if (fault == MAP_FAILED) {
        abort();
    }
    (void)close(fd);
}

static bool applies(enum kind kind)
{
    if (fault == nullptr || fault->kind != kind) {
        return false;
    }
    char name[16] = "";
    (void)prctl(PR_GET_NAME, name);
    return strncmp(name, fault->thread, strlen(fault->thread)) == 0;
}

static bool lacks(size_t size)
{
    if (!applies(ALLOCATE) || size < (size_t)fault->number) {
        return false;
    }
    errno = ENOMEM;
    return true;
}

static int fail(void)
{
    errno = (int)fault->number;
    return -1;
}

EXPORT void *malloc(size_t size)
{
    FIND_NEXT(malloc);
    return lacks(size) ? nullptr : next(size);
}

EXPORT void *calloc(size_t count, size_t size)
{
    FIND_NEXT(calloc);
    return lacks(count * size) ? nullptr : next(count, size);
}

EXPORT void *realloc(void *old, size_t size)
{
    FIND_NEXT(realloc);
    return lacks(size) ? nullptr : next(old, size);
}

EXPORT void *aligned_alloc(size_t alignment, size_t size)
{
    FIND_NEXT(aligned_alloc);
    return lacks(size) ? nullptr : next(alignment, size);
}

/* The registry uses this function for the tables of rings. */
EXPORT int posix_memalign(void **ret_memory, size_t alignment, size_t size)
{
    FIND_NEXT(posix_memalign);
    if (size >= TABLE_SIZE_MIN && applies(SLOW_TABLE)) {
        (void)poll(nullptr, 0, (int)fault->number);
    }
    return next(ret_memory, alignment, size);
}

EXPORT int connect(int fd, const struct sockaddr *address, socklen_t size)
{
    FIND_NEXT(connect);
    return applies(CONNECT) ? fail() : next(fd, address, size);
}

EXPORT int epoll_wait(int fd, struct epoll_event *events, int count, int timeout_ms)
{
    FIND_NEXT(epoll_wait);
    return applies(EPOLL_WAIT) ? fail() : next(fd, events, count, timeout_ms);
}

EXPORT ssize_t write(int fd, const void *bytes, size_t size)
{
    FIND_NEXT(write);
    struct stat status;
    if (!(applies(FULL_DISK) || applies(STALLED_DISK)) || fstat(fd, &status) < 0 ||
        !S_ISREG(status.st_mode)) {
        return next(fd, bytes, size);
    }
    const int64_t room = fault->number - status.st_size;
    if (room > 0) {
        return next(fd, bytes, MIN(size, (size_t)room));
    }
    if (applies(FULL_DISK)) {
        errno = ENOSPC;
        return -1;
    }
    while (applies(STALLED_DISK)) {
        (void)poll(nullptr, 0, 10);
    }
    return next(fd, bytes, size);
}

EXPORT int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    FIND_NEXT(clock_gettime);
    const int code = next(clock, ret_time);
    if (clock == CLOCK_REALTIME && applies(CLOCK)) {
        ret_time->tv_sec += fault->number;
    }
    return code;
}
