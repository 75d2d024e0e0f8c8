/* SPDX-License-Identifier: MIT
 *
 * detect.h - detects the protocol of a connection from its first bytes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct rf_protocol;

constexpr int RF_DETECT_SIZE_MAX = 8; /* always enough to decide: the binary preface */

/* Returns false if more than `size` bytes are needed, which never happens from RF_DETECT_SIZE_MAX
 * on. Otherwise sets *ret_protocol, to NULL if the protocol is unknown. */
bool rf_detect(const uint8_t *data, size_t size, const struct rf_protocol **ret_protocol);
