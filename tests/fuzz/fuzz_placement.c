/* SPDX-License-Identifier: MIT
 *
 * fuzz_placement.c - any text may be the placement in a member's tag.
 *
 * Input: a placement, a newline, and a key.
 */
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/placement/placement.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size > 0 ? (const char *)data : "", size);
    RF_ASSERT(text != nullptr);
    char *key = text;
    struct rf_placement_spec spec;
    if (rf_placement_spec_parse(strsep(&key, "\n"), &spec, nullptr) == 0 && key != nullptr) {
        struct rf_placement_spec again = {};
        const int code = rf_placement_spec_parse(RF_PLACEMENT_SPEC_TEXT(spec), &again, nullptr);
        RF_ASSERT(code == 0 && memcmp(&spec, &again, sizeof(spec)) == 0);
        (void)rf_placement_spec_hash(spec, key, strlen(key));
        uint64_t points[8];
        rf_placement_points(spec.placement, key, 0, 8, points);
    }
    free(text);
    return 0;
}
