/* SPDX-License-Identifier: MIT */
#include "core/metrics/exits.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/search.h"

size_t rf_exits_position(const struct rf_exits *exits, const char *group)
{
    size_t low = 0;
    RF_LOWER_BOUND(low, exits->count, i, strcmp(exits->groups[i].group, group) < 0);
    return low;
}

const struct rf_group_exits *rf_exits_find(const struct rf_exits *exits, const char *group)
{
    if (exits == nullptr) {
        return nullptr;
    }
    const size_t at = rf_exits_position(exits, group);
    return at < exits->count && strcmp(exits->groups[at].group, group) == 0 ? &exits->groups[at]
                                                                            : nullptr;
}

struct rf_exits *rf_exits_copy(const struct rf_exits *exits)
{
    const size_t size = sizeof(*exits) + exits->count * sizeof(exits->groups[0]);
    struct rf_exits *copy = malloc(size);
    if (copy != nullptr) {
        memcpy(copy, exits, size);
        copy->refs = 1;
    }
    return copy;
}

struct rf_exits *rf_exits_retain(struct rf_exits *exits)
{
    if (exits != nullptr) {
        exits->refs++;
    }
    return exits;
}

void rf_exits_release(struct rf_exits *exits)
{
    if (exits != nullptr && --exits->refs == 0) {
        free(exits);
    }
}
