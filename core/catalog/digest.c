/* SPDX-License-Identifier: MIT */
#include "core/catalog/digest.h"

#include <string.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/value/meta.h"
#include "core/value/pins.h"

constexpr int FIELD_SIZE_MAX = 1 + RF_NAME_SIZE_MAX;
constexpr int MEMBER_SIZE_MAX = 5 * FIELD_SIZE_MAX + 4;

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

static uint64_t digest_exceptions(const struct rf_member *member)
{
    if (!rf_member_has_exceptions(member)) {
        return 0;
    }
    uint8_t bytes[FIELD_SIZE_MAX + 1 + RF_DISABLED_SIZE_MAX];
    uint8_t *kind = put_text(bytes, member->id);
    uint64_t sum = 0;
    if (member->disabled_points != nullptr) {
        const size_t size = strlen(member->disabled_points);
        RF_ASSERT(size <= RF_DISABLED_SIZE_MAX);
        *kind = 'd';
        const uint8_t *end = mempcpy(kind + 1, member->disabled_points, size);
        sum += XXH3_64bits(bytes, (size_t)(end - bytes));
    }
    *kind = 'p';
    for (size_t i = 0, count = rf_pins_count(member->pins); i < count; i++) {
        const uint8_t *end = put_u(kind + 1, rf_pins_at(member->pins, i), 8);
        sum += XXH3_64bits(bytes, (size_t)(end - bytes));
    }
    return sum;
}

uint64_t rf_digest_member(const struct rf_member *member)
{
    uint8_t bytes[MEMBER_SIZE_MAX];
    uint8_t *at = put_text(bytes, member->group);
    at = put_text(at, member->id);
    at = put_text(at, member->addr);
    at = put_u(at, member->weight, 4);
    if (member->hash_key != nullptr) {
        at = put_text(at, member->hash_key);
    }
    char zone[RF_ZONE_SIZE];
    if (rf_meta_zone(member->meta, zone)[0] != '\0') {
        at = put_text(at, zone);
    }
    return XXH3_64bits(bytes, (size_t)(at - bytes)) + digest_exceptions(member);
}

static uint64_t seal(const char *placement, uint64_t sum)
{
    uint8_t bytes[8 + FIELD_SIZE_MAX];
    uint8_t *at = put_u(bytes, sum, 8);
    at = put_text(at, placement);
    return XXH3_64bits(bytes, (size_t)(at - bytes));
}

uint64_t rf_digest_group(const char *placement, uint64_t members_digest_sum)
{
    return members_digest_sum == 0 ? 0 : seal(placement, members_digest_sum);
}

uint64_t rf_digest_catalog(struct rf_placement_spec spec, uint64_t groups_digest_sum)
{
    return seal(RF_PLACEMENT_SPEC_TEXT(spec), groups_digest_sum);
}
