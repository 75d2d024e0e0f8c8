/* SPDX-License-Identifier: MIT
 *
 * container.h - container_of, for intrusive lists and hash tables.
 */
#pragma once

#include <stddef.h>

/* Returns the `type` whose field `member` is at `link`. `link` must not be NULL. */
#define RF_CONTAINER(link, type, member) ((type *)(void *)((char *)(link) - offsetof(type, member)))
