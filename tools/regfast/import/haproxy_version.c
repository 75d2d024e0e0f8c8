/* SPDX-License-Identifier: MIT */
#include "tools/regfast/import/haproxy_version.h"

#include <ctype.h>

#include "core/base/text.h"

#define RELEASE(major, minor, patch) (((major)*1000 + (minor)) * 1000 + (patch))

enum { PATCH_MAX = 999 };

/* The changelog of 3.2.7 has the return to the earlier points. The gaps are releases that may have
 * received that change, and those that were not compared. */
static const struct {
    uint32_t first, last;
    enum rf_placement placement;
} ranges[] = {
    {RELEASE(1, 5, 0), RELEASE(2, 9, PATCH_MAX), RF_PLACEMENT_HAPROXY},
    {RELEASE(3, 0, 0), RELEASE(3, 0, 11), RF_PLACEMENT_HAPROXY_3_0},
    {RELEASE(3, 1, 0), RELEASE(3, 1, 8), RF_PLACEMENT_HAPROXY_3_0},
    {RELEASE(3, 2, 0), RELEASE(3, 2, 6), RF_PLACEMENT_HAPROXY_3_0},
    {RELEASE(3, 2, 7), RELEASE(3, 4, PATCH_MAX), RF_PLACEMENT_HAPROXY},
};

/* Gives the releases that `text` may mean: without a patch number, all of that branch. */
static bool parse(const char *text, uint32_t *ret_first, uint32_t *ret_last)
{
    uint32_t parts[3] = {0};
    size_t count = 0;
    for (; count < 3 && (count == 0 || *text == '.'); count++) {
        text += count > 0;
        const size_t size = strspn(text, "0123456789");
        if (size == 0 || size > 3) {
            return false;
        }
        for (; isdigit((unsigned char)*text); text++) {
            parts[count] = parts[count] * 10 + (uint32_t)(*text - '0');
        }
    }
    *ret_first = RELEASE(parts[0], parts[1], parts[2]);
    *ret_last = *ret_first + (count == 2 ? PATCH_MAX : 0);
    return count >= 2 && (*text == '\0' || *text == '-');
}

bool rf_haproxy_is_version(const char *text)
{
    uint32_t first;
    uint32_t last;
    return parse(text, &first, &last);
}

enum rf_placement rf_haproxy_placement_by_id(struct pools *pools)
{
    const char *version = pools->haproxy_version;
    uint32_t first;
    uint32_t last;
    if (version == NULL || !parse(version, &first, &last)) {
        rf_pools_doubt(
            pools, POOL_DOUBT_VERSION,
            "HAProxy's version is not known: releases from 3.0 to 3.2.6 need the placement "
            "haproxy_3.0. Give -haproxy-version as 'haproxy -v' prints it.");
        return RF_PLACEMENT_HAPROXY;
    }
    for (size_t i = 0; i < sizeof(ranges) / sizeof(ranges[0]); i++) {
        if (first >= ranges[i].first && last <= ranges[i].last) {
            return ranges[i].placement;
        }
    }
    rf_pools_doubt(
        pools, POOL_DOUBT_VERSION,
        "It is not known whether HAProxy %s has the placement haproxy or haproxy_3.0. %s",
        RF_QUOTED(version),
        first != last ? "Give all three numbers of its version."
                      : "Compare some keys by 'regfast match -servers'.");
    return RF_PLACEMENT_HAPROXY;
}
