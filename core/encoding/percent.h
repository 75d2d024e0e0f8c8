/* SPDX-License-Identifier: MIT
 *
 * percent.h - percent-encoding for URLs (RFC 3986, section 2.1).
 */
#pragma once

#include "core/base/slice.h"

/*
 * Encodes each byte of `text` except ASCII letters, digits and the characters of `kept`. `ret_text`
 * needs three bytes for each, and one for the NUL. Returns a pointer to that NUL.
 */
char *rf_percent_encode(char *ret_text, struct rf_slice text, const char *kept);
