/* SPDX-License-Identifier: MIT
 *
 * countof.h - the length of an array.
 */
#pragma once

/* The number of elements. The compilers warn if the argument is a pointer. */
#define RF_COUNTOF(array) (sizeof(array) / sizeof((array)[0]))
