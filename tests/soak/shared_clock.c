/* SPDX-License-Identifier: MIT
 *
 * shared_clock.c - for LD_PRELOAD: time() returns the number in the file that SHARED_CLOCK names.
 * It lets rolling_restart fast-forward the expiry of cache entries. libregfast uses other clocks.
 */
#include <err.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static _Atomic(time_t) *seconds;

__attribute__((constructor)) static void map_clock(void)
{
    const char *path = getenv("SHARED_CLOCK");
    const int fd = path == nullptr ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    seconds = mmap(nullptr, sizeof(*seconds), PROT_READ, MAP_SHARED, fd, 0);
    if (seconds == MAP_FAILED) {
        errx(1, "SHARED_CLOCK must name a readable file");
    }
    (void)close(fd);
}

__attribute__((visibility("default"))) time_t time(time_t *timer)
{
    const time_t now = atomic_load(seconds);
    if (timer != nullptr) {
        *timer = now;
    }
    return now;
}
