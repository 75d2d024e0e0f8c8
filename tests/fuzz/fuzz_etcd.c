/* SPDX-License-Identifier: MIT
 *
 * fuzz_etcd.c - the input as the bytes of a watch of etcd, applied to a store and published; and as
 * a key and as each kind of value, which must survive being written and read again.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/source/etcd/frames.h"
#include "net/source/etcd/seals.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct rf_etcd_seals *seals;
static uint64_t highest; /* of the group "web" */

/* The reconciler must take each member as it is, and never apply a local default. */
static bool publish(void *, const struct rf_source_group *group)
{
    RF_ASSERT(strcmp(group->name, RF_REGISTRY_GROUP) != 0);
    RF_ASSERT(group->fencing_token <= RF_FENCING_TOKEN_MAX);
    if (strcmp(group->name, "web") == 0 && group->fencing_token != 0 && !group->keeps_token) {
        RF_ASSERT(group->fencing_token >= highest);
        highest = group->fencing_token;
    }
    for (size_t i = 0; i < group->count; i++) {
        const struct rf_member *reported = &group->members[i];
        struct rf_member member = *reported;
        struct rf_placement_spec spec;
        member.group = group->name;
        member.state = member.weight == 0 ? RF_MEMBER_DRAINING : member.state;
        RF_ASSERT(rf_placement_spec_parse(reported->placement, &spec, nullptr) == 0);
        RF_ASSERT(rf_member_check(&member, nullptr) == 0);
        for (size_t j = 0; j < i; j++) {
            RF_ASSERT(strcmp(group->members[j].id, reported->id) != 0 ||
                      rf_member_is_equal(&group->members[j], reported));
        }
    }
    return true;
}

static uint64_t highest_token(void *, const char *group)
{
    return strcmp(group, "web") == 0 ? highest : 0;
}

static void on_changed(void *, const struct rf_etcd_entry *before,
                       const struct rf_etcd_entry *after)
{
    RF_ASSERT(before != after);
}

static int on_committed(void *, const struct rf_etcd_group *group, int64_t revision)
{
    return rf_etcd_seals_update(seals, group, revision);
}

static void on_skipped(void *, struct rf_slice, const char *reason)
{
    RF_ASSERT(reason == nullptr || reason[0] != '\0');
}

static void watch(struct rf_slice bytes)
{
    highest = 0;
    seals = rf_etcd_seals_new(
        &(struct rf_etcd_seals_config){.publish = publish, .highest_token = highest_token});
    struct rf_etcd_store *store = rf_etcd_store_new(&(struct rf_etcd_store_config){
        "regfast", 16384, nullptr, on_changed, on_committed, .skipped = on_skipped});
    struct rf_etcd_frames frames = {};
    struct rf_etcd_time now = {RF_S, 1};
    const size_t part_max = 1 + bytes.size % 97;
    int code = RF_EMORE;
    while (bytes.size > 0 && code == RF_EMORE) {
        const size_t size = MIN(bytes.size, part_max);
        RF_ASSERT(rf_etcd_frames_add_bytes(&frames, rf_slice(bytes.data, size)) == 0);
        bytes = rf_slice_after(bytes, size);
        ProtobufCMessage *message;
        for (code = 0;
             code == 0 && (code = rf_etcd_frames_next(&frames, &etcd__watch_response__descriptor,
                                                      4096, &message)) == 0;) {
            code = rf_etcd_store_apply_events(store, 1, (Etcd__WatchResponse *)message, nullptr);
            protobuf_c_message_free_unpacked(message, nullptr);
            for (int turn = 0; turn < 2; turn++) {
                struct rf_etcd_proposal proposal;
                now.ns += 11 * RF_S;
                RF_ASSERT(rf_etcd_seals_run(seals, now) > now.ns);
                RF_ASSERT(!rf_etcd_seals_propose(seals, now, &proposal) ||
                          proposal.seal.token <= RF_FENCING_TOKEN_MAX);
            }
        }
    }
    rf_etcd_frames_free(&frames);
    rf_etcd_seals_free(seals);
    rf_etcd_store_free(store);
}

/* Returns NULL if the value is malformed. */
static char *rewrite(enum rf_etcd_kind kind, struct rf_slice text)
{
    union rf_etcd_value *value;
    size_t size;
    if (rf_etcd_value_parse(kind, text, &value, &size, nullptr) < 0) {
        return nullptr;
    }
    char *written = rf_etcd_value_format(kind, value);
    RF_ASSERT(written != nullptr);
    free(value);
    return written;
}

static void import(struct rf_slice input)
{
    const struct rf_etcd_import any = {.prefix = "a/", .formats = ~0U};
    struct rf_etcd_name name;
    if (rf_etcd_import_parse_key(&any, input, &name, nullptr) == 0) {
        RF_ASSERT(name.group[0] != '\0' && rf_etcd_last_segment(name.id)[0] != '\0');
    }
    union rf_etcd_value *value;
    size_t size;
    if (rf_etcd_import_parse_value(&any, "id", input, &value, &size, nullptr) == 0) {
        RF_ASSERT(strchr(value->lease.member.addr, ':') != nullptr);
        free(value);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct rf_slice input = rf_slice(data, size);
    watch(input);
    import(input);
    struct rf_etcd_name name;
    char key[RF_ETCD_KEY_SIZE];
    if (rf_etcd_key_parse("regfast", input, &name, nullptr) == 0) {
        RF_ASSERT(rf_slice_equal(
            input, rf_etcd_key_format("regfast", name.kind, name.group, name.id, key)));
    }
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        char *once = rewrite((enum rf_etcd_kind)kind, input);
        char *twice =
            once != nullptr ? rewrite((enum rf_etcd_kind)kind, rf_slice_text(once)) : nullptr;
        RF_ASSERT(once == nullptr || (twice != nullptr && strcmp(once, twice) == 0));
        free(once);
        free(twice);
    }
    return 0;
}
