/* SPDX-License-Identifier: MIT
 *
 * formats.h - reads the keys that service frameworks write to etcd, for -etcd-import.
 *
 * In each format a key is PREFIX/SERVICE/INSTANCE. tests/vectors/etcd has recorded examples.
 */
#pragma once

#include "net/source/etcd/layout.h"

#define RF_ETCD_FORMAT_NAMES "grpc, go-zero, kratos, kratos-http, kratos-grpc, kitex or go-micro"

struct rf_etcd_import {
    char prefix[RF_ETCD_PREFIX_SIZE_MAX + 2]; /* it is empty, or ends in '/' */
    unsigned formats;                         /* one bit for each format that the keys may have */
};

/* Parses FORMAT:PREFIX. Errors: -EINVAL. */
[[nodiscard]] int rf_etcd_import_parse(const char *text, struct rf_etcd_import *ret_import,
                                       struct rf_error *err);

/* As rf_etcd_key_parse. The `id` is the whole key after the prefix. Errors: -EINVAL. */
[[nodiscard]] int rf_etcd_import_parse_key(const struct rf_etcd_import *import, struct rf_slice key,
                                           struct rf_etcd_name *ret_name, struct rf_error *err);

/* As rf_etcd_value_parse. It also sets the member's id, if that is its address. `id` is from
 * rf_etcd_import_parse_key. */
[[nodiscard]] int rf_etcd_import_parse_value(const struct rf_etcd_import *import, const char *id,
                                             struct rf_slice text, union rf_etcd_value **ret_value,
                                             size_t *ret_size, struct rf_error *err);
