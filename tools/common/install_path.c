/* SPDX-License-Identifier: MIT */
#include "tools/common/install_path.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Truncates `path` at its last slash. */
static void cut_last(char *path)
{
    char *slash = strrchr(path, '/');
    if (slash != nullptr) {
        *slash = '\0';
    }
}

void rf_install_path(const char *relative, char *ret_path, size_t size)
{
    char directory[PATH_MAX];
    ssize_t length = readlink("/proc/self/exe", directory, sizeof(directory) - 1);
    if (length < 0) {
        snprintf(ret_path, size, "%s", relative);
        return;
    }
    directory[length] = '\0';
    cut_last(directory);
    /* The kernel's path contains no symbolic links, so ".." can be resolved textually. */
    for (; strncmp(relative, "../", 3) == 0; relative += 3) {
        cut_last(directory);
    }
    snprintf(ret_path, size, "%s/%s", directory, relative);
}
