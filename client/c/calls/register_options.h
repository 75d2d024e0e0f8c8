/* SPDX-License-Identifier: MIT
 *
 * register_options.h - validates the options of a registration. Errors: -EINVAL.
 */
#pragma once

#include "client/c/regfast.h"
#include "core/base/error.h"
#include "core/value/meta.h"

/* Copies a valid `addr` verbatim. `ret_addr` has RF_NAME_SIZE_MAX + 1 bytes. */
int rf_register_read_addr(const char *addr, char *ret_addr, struct rf_error *err);

/* `min` is only for the message. */
int rf_register_check_weight(uint32_t weight, uint32_t min, struct rf_error *err);

/* *ret_meta is the canonical string in `buffer`, or NULL. */
int rf_register_read_meta(const struct regfast_register_options *options,
                          char buffer[RF_META_TEXT_SIZE], const char **ret_meta,
                          struct rf_error *err);
