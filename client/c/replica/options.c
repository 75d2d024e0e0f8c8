/* SPDX-License-Identifier: MIT */
#include "client/c/replica/options.h"

#include <errno.h>
#include <sys/param.h>

int rf_client_read_options(const char *name, const void *options, size_t size_min, void *known,
                           size_t known_size, struct rf_error *err)
{
    memset(known, 0, known_size);
    if (options == nullptr) {
        return 0;
    }
    const size_t size = *(const size_t *)options;
    if (size < size_min) {
        return rf_error_set(err, -EINVAL, "%s of size %zu: expected at least %zu; was `size` set?",
                            name, size, size_min);
    }
    const uint8_t *bytes = options;
    for (size_t i = known_size; i < size; i++) {
        if (bytes[i] != 0) {
            return rf_error_set(err, -EINVAL,
                                "%s of %zu bytes, of which this library knows %zu, and the others "
                                "are not 0: is the library older than the program?",
                                name, size, known_size);
        }
    }
    memcpy(known, options, MIN(size, known_size));
    return 0;
}

int rf_match_options_read(const struct regfast_match_options *options,
                          struct rf_match_options *ret_options, struct rf_error *err)
{
    struct regfast_match_options known;
    const int code = rf_client_read_options("match options", options, RF_MATCH_OPTIONS_SIZE_MIN,
                                            &known, sizeof(known), err);
    *ret_options = (struct rf_match_options){rf_slice_text(known.zone != nullptr ? known.zone : ""),
                                             known.cost, known.spread != 0};
    if (code < 0) {
        return code;
    }
    return rf_match_options_check(ret_options, err);
}
