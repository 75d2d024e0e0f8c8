/* SPDX-License-Identifier: MIT */
#include "client/c/calls/register_options.h"

#include <errno.h>
#include <string.h>

#include "core/encoding/address.h"
#include "core/value/member.h"

int rf_register_read_addr(const char *addr, char *ret_addr, struct rf_error *err)
{
    struct rf_host_port host_port;
    int code = addr == nullptr ? rf_error_set(err, -EINVAL, "it is required: HOST:PORT")
                               : rf_host_port_parse(addr, 0, &host_port, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "addr");
    }
    if (strlen(addr) > RF_NAME_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "addr of %zu bytes, allowed 1..%d", strlen(addr),
                            RF_NAME_SIZE_MAX);
    }
    strcpy(ret_addr, addr);
    return 0;
}

int rf_register_check_weight(uint32_t weight, uint32_t min, struct rf_error *err)
{
    if (weight > RF_REPLICAS_MAX) {
        return rf_error_set(err, -EINVAL, "weight %u, allowed %u..%d", weight, min,
                            RF_REPLICAS_MAX);
    }
    return 0;
}

int rf_register_read_meta(const struct regfast_register_options *options,
                          char buffer[RF_META_TEXT_SIZE], const char **ret_meta,
                          struct rf_error *err)
{
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX];
    if (options->meta_count > RF_META_PAIRS_MAX) {
        return rf_error_set(err, -EINVAL, "meta: %zu pairs, allowed %d", options->meta_count,
                            RF_META_PAIRS_MAX);
    }
    if (options->meta_count > 0 && options->meta == nullptr) {
        return rf_error_set(err, -EINVAL, "meta is NULL, but meta_count is %zu",
                            options->meta_count);
    }
    for (size_t i = 0; i < options->meta_count; i++) {
        pairs[i] = (struct rf_meta_pair){rf_slice_text(options->meta[i].key),
                                         rf_slice_text(options->meta[i].value)};
    }
    const int code = rf_meta_build(pairs, options->meta_count, buffer, ret_meta, err);
    if (code < 0) {
        return code;
    }
    return rf_meta_add_next_weight(*ret_meta, RF_NO_NEXT_WEIGHT, buffer, ret_meta, err);
}
