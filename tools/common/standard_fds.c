/* SPDX-License-Identifier: MIT */
#include "tools/common/standard_fds.h"

#include <fcntl.h>
#include <unistd.h>

void rf_standard_fds_hold(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) < 0) {
            /*
             * open returns the lowest free descriptor, which is `fd`. The access mode is reversed
             * so that I/O on it fails. If /dev/null is missing, nothing changes.
             */
            (void)open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY);
        }
    }
}
