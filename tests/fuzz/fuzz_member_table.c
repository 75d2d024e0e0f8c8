/* SPDX-License-Identifier: MIT
 *
 * fuzz_member_table.c - any sequence of changes, resyncs and commits: every catalog is consistent,
 * also the older ones while they are held, and the last one equals that of a member table which was
 * given the same members at once.
 *
 * Input: one byte says what to do, up to five more say with whom; texts end with a NUL.
 */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/catalog/member_table.h"

constexpr int HELD_COUNT = 3;
constexpr int TEXT_SIZE = 300;
constexpr int REPLICAS_MAX = 64;

struct input {
    const uint8_t *at;
    const uint8_t *end;
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t next_byte(struct input *input)
{
    return input->at < input->end ? *input->at++ : 0;
}

static void next_text(struct input *input, char text[TEXT_SIZE])
{
    size_t used = 0;
    uint8_t byte;
    while (used < TEXT_SIZE - 1 && (byte = next_byte(input)) != '\0') {
        text[used++] = (char)byte;
    }
    text[used] = '\0';
}

/* A few names, so that members meet. */
static void put_known(struct rf_member_table *table, struct input *input)
{
    const uint8_t who = next_byte(input);
    const char id[] = {'i', (char)('a' + who % 16), '\0'};
    const char group[] = {'g', (char)('a' + who / 16 % 4), '\0'};
    const char addr[] = {'h', ':', (char)('1' + who / 64), '\0'};
    struct rf_member member = {
        .id = id,
        .group = group,
        .addr = addr,
        .weight = next_byte(input) % REPLICAS_MAX + 1U,
        .has_weight = true,
        .state = (enum rf_member_state)(next_byte(input) % 5),
    };
    if (member.state > RF_MEMBER_FAILED) {
        member.state = RF_MEMBER_DRAINING;
        member.weight = 0;
    }
    const int code = rf_member_table_put(table, &member, nullptr);
    RF_ASSERT(code == 0 || code == 1);
}

/* Whatever a node may gossip. Very large weights add no coverage and are slow. */
static void put_gossiped(struct rf_member_table *table, struct input *input)
{
    char texts[4][TEXT_SIZE];
    struct rf_member member;
    for (int i = 0; i < 4; i++) {
        next_text(input, texts[i]);
    }
    member = (struct rf_member){.id = texts[0], .group = texts[1], .addr = texts[2]};
    if (!rf_member_parse_number(texts[3], &member.weight)) {
        return;
    }
    member.state = member.weight == 0 ? RF_MEMBER_DRAINING : RF_MEMBER_ALIVE;
    if (rf_member_check(&member, nullptr) == 0) {
        if (member.weight > REPLICAS_MAX) {
            member.weight = REPLICAS_MAX;
        }
        const int code = rf_member_table_put(table, &member, nullptr);
        RF_ASSERT(code == 0 || code == 1);
    }
}

static struct rf_catalog *commit(struct rf_member_table *table)
{
    struct rf_catalog *catalog = nullptr;
    const int code = rf_member_table_commit(table, &catalog, nullptr);
    RF_ASSERT(code == 0);
    if (catalog != nullptr) {
        rf_catalog_check(catalog);
    }
    return catalog;
}

static void check_resent(const struct rf_catalog *received)
{
    struct rf_member_table *table = nullptr;
    const int code = rf_member_table_new(received->default_spec, &table, nullptr);
    RF_ASSERT(code == 0);
    for (size_t i = 0; i < received->groups_count; i++) {
        const struct rf_group *group = rf_catalog_group_at(received, i);
        for (size_t j = group->members_count; j-- > 0;) {
            const int put_code = rf_member_table_put(table, rf_group_member_at(group, j), nullptr);
            RF_ASSERT(put_code == 1);
        }
    }
    struct rf_catalog *resent = commit(table);
    RF_ASSERT(resent != nullptr && resent->digest == received->digest);
    RF_ASSERT(resent->groups_count == received->groups_count);
    for (size_t i = 0; i < received->groups_count; i++) {
        for (uint64_t key = 0; key < 4; key++) {
            const uint64_t hash = key << 62;
            const struct rf_member *a = rf_group_owner(rf_catalog_group_at(received, i), hash);
            const struct rf_member *b = rf_group_owner(rf_catalog_group_at(resent, i), hash);
            RF_ASSERT((a == nullptr) == (b == nullptr));
            RF_ASSERT(a == nullptr || strcmp(a->id, b->id) == 0);
        }
    }
    rf_catalog_free(resent);
    rf_member_table_free(table);
}

static void step(struct rf_member_table *table, struct input *input, struct rf_catalog **held)
{
    char id[TEXT_SIZE];
    switch (next_byte(input) % 8) {
    case 0: {
        const char group[] = {'g', (char)('a' + next_byte(input) % 4), '\0'};
        next_text(input, id);
        (void)rf_member_table_remove(table, group, id); /* it may be unknown */
        break;
    }
    case 1:
        rf_member_table_mark(table);
        break;
    case 2:
        (void)rf_member_table_sweep(table);
        break;
    case 3: {
        struct rf_catalog *catalog = commit(table);
        struct rf_catalog **slot = &held[next_byte(input) % HELD_COUNT];
        if (catalog != nullptr) {
            if (*slot != nullptr) {
                rf_catalog_check(*slot);
            }
            rf_catalog_free(*slot);
            *slot = catalog;
        }
        break;
    }
    case 4:
        put_gossiped(table, input);
        break;
    default:
        put_known(table, input);
        break;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct input input = {data, data + size};
    struct rf_catalog *held[HELD_COUNT] = {nullptr};
    struct rf_member_table *table = nullptr;
    const enum rf_placement placement =
        next_byte(&input) % 2 == 0 ? RF_PLACEMENT_V2 : RF_PLACEMENT_CRC32;
    const int code = rf_member_table_new(RF_PLACEMENT_SPEC(placement), &table, nullptr);
    RF_ASSERT(code == 0);
    while (input.at < input.end) {
        step(table, &input, held);
    }
    const struct rf_member last = {.id = "last",
                                   .group = "last",
                                   .addr = "h:1",
                                   .weight = 1,
                                   .has_weight = true,
                                   .state = RF_MEMBER_FAILED};
    const int put_code = rf_member_table_put(table, &last, nullptr);
    RF_ASSERT(put_code >= 0);
    struct rf_catalog *catalog = commit(table);
    rf_member_table_free(table);
    if (catalog != nullptr) {
        check_resent(catalog);
    }
    for (size_t i = 0; i < HELD_COUNT; i++) {
        rf_catalog_free(held[i]);
    }
    rf_catalog_free(catalog);
    return 0;
}
