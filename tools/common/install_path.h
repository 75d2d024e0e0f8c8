/* SPDX-License-Identifier: MIT
 *
 * install_path.h - finds the programs that are installed with this one, wherever all of them were
 * moved.
 */
#ifndef RF_TOOLS_COMMON_INSTALL_PATH_H
#define RF_TOOLS_COMMON_INSTALL_PATH_H

#include <stddef.h>

/*
 * Writes the path of `relative`, as seen from the folder that holds the running program:
 * "../libexec/x" of /usr/bin/regfast is /usr/libexec/x. Whether such a file exists is not checked.
 * Links to the program are followed. A path longer than `size` is cut. Where the kernel does not
 * tell (no /proc), the path is `relative` itself.
 */
void rf_install_path(const char *relative, char *ret_path, size_t size);

#endif
