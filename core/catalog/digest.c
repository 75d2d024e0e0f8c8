/* SPDX-License-Identifier: MIT */
#include "core/catalog/digest.h"

#include <string.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/value/meta.h"

enum {
    FIELD_SIZE_MAX = 1 + RF_NAME_SIZE_MAX,
    MEMBER_SIZE_MAX = 5 * FIELD_SIZE_MAX + 4,
};

/* The length prefix makes the encoding unambiguous. */
static uint8_t *put_text(uint8_t *at, const char *text)
{
    const size_t size = strlen(text);
    RF_ASSERT(size <= RF_NAME_SIZE_MAX);
    *at++ = (uint8_t)size;
    memcpy(at, text, size);
    return at + size;
}

static uint8_t *put_u(uint8_t *at, uint64_t value, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        *at++ = (uint8_t)(value >> (8 * i));
    }
    return at;
}

uint64_t rf_digest_member(const struct rf_member *member)
{
    uint8_t bytes[MEMBER_SIZE_MAX];
    uint8_t *at = put_text(bytes, member->group);
    at = put_text(at, member->id);
    at = put_text(at, member->addr);
    at = put_u(at, member->weight, 4);
    if (member->hash_key != NULL) {
        at = put_text(at, member->hash_key);
    }
    char zone[RF_ZONE_SIZE];
    if (rf_meta_zone(member->meta, zone)[0] != '\0') {
        at = put_text(at, zone);
    }
    return XXH3_64bits(bytes, (size_t)(at - bytes));
}

static uint64_t hash_with_spec(struct rf_placement_spec spec, uint64_t sum)
{
    uint8_t bytes[8 + FIELD_SIZE_MAX];
    uint8_t *at = put_u(bytes, sum, 8);
    at = put_text(at, RF_PLACEMENT_SPEC_TEXT(spec));
    return XXH3_64bits(bytes, (size_t)(at - bytes));
}

uint64_t rf_digest_group(struct rf_placement_spec spec, uint64_t members_sum)
{
    return members_sum == 0 ? 0 : hash_with_spec(spec, members_sum);
}

uint64_t rf_digest_catalog(struct rf_placement_spec spec, uint64_t groups_sum)
{
    return hash_with_spec(spec, groups_sum);
}
