/* SPDX-License-Identifier: MIT
 *
 * old_uring.c - for LD_PRELOAD: hides the feature NO_IOWAIT of io_uring, which came with Linux
 * 6.15. A registry's workers then wait as they do on the kernels of Debian 12 and 13.
 */
#include <dlfcn.h>
#include <liburing.h>

constexpr int FEATURE_NO_IOWAIT = 1 << 17;

__attribute__((visibility("default"))) int
io_uring_queue_init_params(unsigned entries, struct io_uring *ring, struct io_uring_params *p)
{
    typeof(io_uring_queue_init_params) *next;
    *(void **)&next = dlsym(RTLD_NEXT, "io_uring_queue_init_params");
    const int code = next(entries, ring, p);
    if (code == 0) {
        ring->features &= ~(unsigned)FEATURE_NO_IOWAIT;
    }
    return code;
}
