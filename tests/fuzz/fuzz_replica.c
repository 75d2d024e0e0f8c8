/* SPDX-License-Identifier: MIT
 *
 * fuzz_replica.c - any pages, well or badly made, on connections that come and go: what is
 * published is always of one update that was complete and had its digest, or what it was before.
 *
 * Input: steps of one byte that says what to do and a size in one or two more. A page is the bytes
 * of a WATCH payload; of one that decodes, the digest may be made right, which no input would
 * guess.
 */
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/c/replica/private.h"
#include "client/c/replica/replica.h"
#include "core/base/assert.h"
#include "core/catalog/digest.h"

constexpr int KEYS_TRIED = 4;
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

/* What the replica has received, as if this page were the last one: so that its digest is right. */
static uint64_t digest_with(const struct rf_replica *replica, struct rf_wire_cursor changes,
                            const struct rf_wire_watch_head *head)
{
    struct rf_member_table *table = nullptr;
    struct rf_wire_member change;
    struct rf_placement_spec spec;
    char placement[RF_NAME_SIZE_MAX + 1] = {};
    memcpy(placement, head->placement.data, head->placement.size);
    if (rf_placement_spec_parse(placement, &spec, nullptr) < 0) {
        return 0;
    }
    int code = rf_member_table_new(spec, &table, nullptr);
    RF_ASSERT(code == 0);
    const struct rf_view *view = rf_replica_view(replica);
    for (size_t i = 0;
         !head->is_snapshot && view->group != nullptr && i < view->group->members_count; i++) {
        code = rf_member_table_put(table, rf_group_member_at(view->group, i), nullptr);
        RF_ASSERT(code >= 0);
    }
    while (rf_wire_watch_next(&changes, &change)) {
        if (change.is_removed) {
            (void)rf_member_table_remove(table, "web", change.member.id);
            continue;
        }
        struct rf_member member = change.member;
        member.group = "web";
        code = rf_member_table_put(table, &member, nullptr);
        RF_ASSERT(code >= 0 || code == -EINVAL || code == RF_ELIMIT);
    }
    const uint64_t digest = rf_member_table_sums(table, "web").digest;
    rf_member_table_free(table);
    return digest;
}

static void check_view(struct rf_replica *replica, struct regfast_reader *reader)
{
    const struct rf_view *view = rf_replica_view(replica);
    struct regfast_watch_status status = {.size = sizeof(status)};
    rf_replica_status(replica, 1, 1, &status);
    RF_ASSERT((status.state == REGFAST_WATCH_EMPTY) == (view->kind == RF_VIEW_UNKNOWN));
    RF_ASSERT(status.version == view->version);
    if (view->group != nullptr) {
        rf_group_check(view->group);
        RF_ASSERT(status.digest == view->group->digest);
    }
    for (uint64_t key = 0; key < KEYS_TRIED; key++) {
        struct regfast_owner owner;
        struct regfast_choice choice;
        int code = regfast_local_match(reader, &key, sizeof(key), &owner);
        RF_ASSERT((code == 0) == (view->ring != nullptr));
        if (code == 0 && view->group != nullptr) { /* it is: a ring is a group's */
            const uint64_t hash = rf_placement_spec_hash(view->group->spec, &key, sizeof(key));
            const struct rf_member *wanted = rf_group_owner(view->group, hash);
            RF_ASSERT(wanted != nullptr && strcmp(owner.id, wanted->id) == 0);
            RF_ASSERT(strcmp(owner.addr, wanted->addr) == 0);
            code = regfast_local_match_with(
                reader, &key, sizeof(key),
                &(struct regfast_match_options){.size = sizeof(struct regfast_match_options),
                                                .spread = 1},
                &choice);
            RF_ASSERT(code == 0);
        }
    }
}

/* Very large weights add no coverage and are slow. */
static bool is_light(struct rf_wire_cursor changes)
{
    struct rf_wire_member change;
    while (rf_wire_watch_next(&changes, &change)) {
        if (!change.is_removed && change.member.weight > REPLICAS_MAX) {
            return false;
        }
    }
    return true;
}

static void take_page(struct rf_replica *replica, struct input *input, bool is_made_right)
{
    struct rf_wire_watch_reply page;
    size_t size = (size_t)next_byte(input) << 8;
    size |= next_byte(input);
    const size_t left = (size_t)(input->end - input->at);
    size = MIN(size, left);
    /* In a block of its own, for the sanitizer. */
    uint8_t *payload = malloc(size + 1);
    RF_ASSERT(payload != nullptr);
    memcpy(payload, input->at, size);
    input->at += size;
    if (rf_wire_watch_reply_decode(payload, size, &page, nullptr) == 0 && is_light(page.changes)) {
        if (is_made_right) {
            page.head.digest = digest_with(replica, page.changes, &page.head);
            page.head.instance = page.head.is_snapshot || replica->instance == 0
                                     ? page.head.instance | 1
                                     : replica->instance;
            page.head.version |= replica->version;
        }
        const uint64_t refused = replica->status.refused;
        const int code = rf_replica_page(replica, &page, 1, nullptr);
        RF_ASSERT(code == 0 || code == 1 || code == RF_EMALFORMED || code == RF_EDIGEST ||
                  code == RF_ELIMIT || code == RF_EUNAVAILABLE);
        RF_ASSERT((code == RF_EUNAVAILABLE) == (replica->status.refused > refused));
    }
    free(payload);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct input input = {data, data + size};
    struct rf_replica *replica = nullptr;
    struct regfast_reader *reader = nullptr;
    uint64_t instance;
    uint64_t version;
    int code = rf_replica_new("web", &replica, nullptr);
    RF_ASSERT(code == 0);
    code = rf_replica_reader_new(replica, &reader);
    RF_ASSERT(code == 0);
    while (input.at < input.end) {
        const uint8_t what = next_byte(&input);
        switch (what % 8) {
        case 0:
            rf_replica_disconnected(replica);
            break;
        case 1:
            rf_replica_connected(replica, "r");
            break;
        case 2:
            rf_replica_heartbeat(replica, what);
            break;
        case 3:
            take_page(replica, &input, false);
            break;
        default:
            if (replica->is_disconnected) {
                rf_replica_connected(replica, "r");
            }
            take_page(replica, &input, true);
            break;
        }
        rf_replica_resume(replica, &instance, &version);
        check_view(replica, reader);
    }
    regfast_reader_free(reader);
    rf_replica_free(replica);
    return 0;
}
