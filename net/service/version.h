/* SPDX-License-Identifier: MIT
 *
 * version.h - the version of a group as clients see it: INSTANCE-VERSION, "5f0c9a3e71b2d4c7-12".
 *
 * Each start of a registry counts from 1 again, so a number means nothing without its instance.
 */
#pragma once

#include "core/encoding/digits.h"
#include "net/base/writer.h"

constexpr int RF_VERSION_TEXT_SIZE = 16 + 1 + RF_DECIMAL_SIZE;

struct rf_version {
    uint64_t instance; /* 0: there is no version */
    uint64_t number;   /* 0: there is no such group */
};

static inline bool rf_version_is(struct rf_version a, struct rf_version b)
{
    return a.instance == b.instance && a.number == b.number;
}

/* Returns `text`. */
const char *rf_version_format(struct rf_version version, char text[RF_VERSION_TEXT_SIZE]);

/* Also accepts a strong or weak ETag, and the suffix of a compressing proxy, such as "-gzip".
 * False: `text` is not a version. */
bool rf_version_parse(struct rf_slice text, struct rf_version *ret_version);
