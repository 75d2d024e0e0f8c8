/* SPDX-License-Identifier: MIT
 *
 * key.h - parses gossip encryption keys from base64.
 */
#ifndef RF_GOSSIP_BASE_KEY_H
#define RF_GOSSIP_BASE_KEY_H

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"

enum { RF_KEY_SIZE_MAX = 32 /* AES-256; keys of 16 and 24 bytes are valid too */ };

/*
 * Decodes base64 of 16, 24 or 32 bytes into `ret_key`, which holds RF_KEY_SIZE_MAX bytes. Returns
 * the key size.
 * Errors: -EINVAL; the text never includes the key.
 */
RF_NODISCARD int rf_key_parse(const char *text, size_t text_size, uint8_t *ret_key,
                              struct rf_error *err);

#endif
