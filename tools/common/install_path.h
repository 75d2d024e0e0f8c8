/* SPDX-License-Identifier: MIT
 *
 * install_path.h - locates files relative to the running program, so that an installation can be
 * moved.
 */
#pragma once

#include <stddef.h>

/*
 * Resolves `relative` against the directory of the running program, following symbolic links to the
 * program: for /usr/bin/regfast, "../libexec/x" gives /usr/libexec/x. Does not check that the file
 * exists. The result is truncated to `size`. Without /proc, it is `relative` itself.
 */
void rf_install_path(const char *relative, char *ret_path, size_t size);
