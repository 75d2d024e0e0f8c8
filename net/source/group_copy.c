/* SPDX-License-Identifier: MIT */
#include "net/source/group_copy.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "core/base/container.h"
#include "core/base/grow.h"
#include "core/base/text.h"
#include "core/lease/codec.h"
#include "core/lease/field.h"
#include "net/store/log_file.h"

/* ---- copies ---- */

/* In the same allocation, `members` is followed by the drain marks, and then by all strings. */
struct copy {
    atomic_size_t refs;
    struct rf_source_group group;
    struct rf_member members[];
};

static size_t size_of(const struct rf_source_group *group)
{
    size_t size = sizeof(struct copy) + group->count * sizeof(group->members[0]) +
                  group->drains_count * sizeof(group->drains[0]) + rf_text_size(group->name);
    for (size_t i = 0; i < group->count; i++) {
        struct rf_member member = group->members[i];
        /* Do not count the group's name again: all members point to one copy of it. */
        member.group = NULL;
        size += rf_fields_size(rf_member_fields, &member);
    }
    for (size_t i = 0; i < group->drains_count; i++) {
        size += rf_text_size(group->drains[i].id) + rf_text_size(group->drains[i].reason);
    }
    return size;
}

const struct rf_source_group *rf_group_copy(const struct rf_source_group *group,
                                            enum rf_member_source source)
{
    struct copy *copy = malloc(size_of(group));
    if (copy == NULL) {
        return NULL;
    }
    struct rf_drain *drains = (struct rf_drain *)(copy->members + group->count);
    char *at = (char *)(drains + group->drains_count);
    atomic_init(&copy->refs, 1);
    copy->group = *group;
    copy->group.name = rf_text_put(&at, group->name);
    copy->group.members = copy->members;
    copy->group.drains = drains;
    for (size_t i = 0; i < group->count; i++) {
        struct rf_member *member = &copy->members[i];
        *member = group->members[i];
        member->group = NULL;
        rf_fields_put(rf_member_fields, member, &at);
        member->group = copy->group.name;
        member->source = source;
    }
    for (size_t i = 0; i < group->drains_count; i++) {
        const struct rf_drain *drain = &group->drains[i];
        drains[i] = (struct rf_drain){.group = copy->group.name, .since_ms = drain->since_ms};
        drains[i].id = rf_text_put(&at, drain->id);
        drains[i].reason = rf_text_put(&at, drain->reason);
    }
    return &copy->group;
}

static struct copy *copy_of(const struct rf_source_group *group)
{
    return RF_CONTAINER(group, struct copy, group);
}

const struct rf_source_group *rf_group_copy_retain(const struct rf_source_group *copy)
{
    if (copy != NULL) {
        atomic_fetch_add(&copy_of(copy)->refs, 1);
    }
    return copy;
}

void rf_group_copy_release(const struct rf_source_group *copy)
{
    if (copy != NULL && atomic_fetch_sub(&copy_of(copy)->refs, 1) == 1) {
        free(copy_of(copy));
    }
}

/* ---- encoding ---- */

static void encode_member(const struct rf_member *member, struct rf_log_output *out)
{
    struct rf_lease lease = {.member = *member};
    lease.member.group = NULL;
    RfPeer__Record saved = rf_lease_fields_encode(&lease);
    RfGroups__Entry entry = RF_GROUPS__ENTRY__INIT;
    entry.member = &saved;
    entry.replicas_tag = member->replicas_tag;
    rf_log_file_put(out, &entry.base);
}

void rf_group_encode(const struct rf_source_group *group, uint64_t highest_token,
                     struct rf_log_output *out)
{
    RfGroups__Group head = RF_GROUPS__GROUP__INIT;
    head.name = rf_to_field(group->name);
    head.is_claimed = group->is_claimed;
    head.fencing_token = group->fencing_token;
    head.can_expire = group->can_expire;
    head.highest_token = highest_token;
    RfGroups__Entry entry = RF_GROUPS__ENTRY__INIT;
    entry.group = &head;
    for (size_t i = 0; i < group->count; i++) {
        encode_member(&group->members[i], out);
    }
    for (size_t i = 0; i < group->drains_count; i++) {
        RfGroups__Drain saved = RF_GROUPS__DRAIN__INIT;
        saved.id = rf_to_field(group->drains[i].id);
        saved.reason = rf_to_field(group->drains[i].reason);
        saved.since_ms = group->drains[i].since_ms;
        RfGroups__Entry mark = RF_GROUPS__ENTRY__INIT;
        mark.drain = &saved;
        rf_log_file_put(out, &mark.base);
    }
    rf_log_file_put(out, &entry.base);
}

/* ---- decoding ---- */

void rf_group_decoder_fini(struct rf_group_decoder *decoder)
{
    for (size_t i = 0; i < decoder->texts_count; i++) {
        free(decoder->texts[i]);
    }
    free((void *)decoder->texts);
    free(decoder->members);
    free(decoder->drains);
    *decoder = (struct rf_group_decoder){0};
}

/* Returns memory for strings, which the decoder owns, or NULL. */
static char *reserve(struct rf_group_decoder *decoder, size_t size)
{
    char *texts = RF_GROW(decoder->texts, decoder->texts_count, decoder->texts_capacity)
                      ? malloc(size)
                      : NULL;
    if (texts != NULL) {
        decoder->texts[decoder->texts_count++] = texts;
    }
    return texts;
}

static bool decode_member(struct rf_group_decoder *decoder, const RfGroups__Entry *entry)
{
    const RfPeer__Record *saved = entry->member;
    if (saved->state >= RF_MEMBER_STATES_COUNT || saved->failure >= RF_FAILURES_COUNT ||
        saved->reason >= RF_MEMBER_REASONS_COUNT) { /* the member was saved by a newer release */
        decoder->is_partial = true;
        return true;
    }
    struct rf_member member = rf_lease_fields_decode(saved).member;
    member.replicas_tag = entry->replicas_tag;
    char *at = reserve(decoder, rf_fields_size(rf_member_fields, &member));
    if (at == NULL || !RF_GROW(decoder->members, decoder->group.count, decoder->members_capacity)) {
        return false;
    }
    rf_fields_put(rf_member_fields, &member, &at);
    decoder->members[decoder->group.count++] = member;
    return true;
}

static bool decode_drain(struct rf_group_decoder *decoder, const RfGroups__Drain *saved)
{
    char *at = reserve(decoder, rf_text_size(saved->id) + rf_text_size(saved->reason));
    if (at == NULL ||
        !RF_GROW(decoder->drains, decoder->group.drains_count, decoder->drains_capacity)) {
        return false;
    }
    struct rf_drain *drain = &decoder->drains[decoder->group.drains_count++];
    *drain = (struct rf_drain){.id = rf_text_put(&at, saved->id), .since_ms = saved->since_ms};
    drain->reason = rf_text_put(&at, rf_from_field(saved->reason));
    return true;
}

int rf_group_decode(struct rf_group_decoder *decoder, const RfGroups__Entry *entry)
{
    struct rf_source_group *group = &decoder->group;
    if (group->name != NULL) {
        rf_group_decoder_fini(decoder);
    }
    if ((entry->member != NULL && !decode_member(decoder, entry)) ||
        (entry->drain != NULL && !decode_drain(decoder, entry->drain))) {
        return -ENOMEM;
    }
    if (entry->group == NULL) {
        return 0;
    }
    group->name = entry->group->name;
    group->is_claimed = entry->group->is_claimed;
    group->fencing_token = decoder->is_partial ? 0 : entry->group->fencing_token;
    group->can_expire = entry->group->can_expire;
    group->members = decoder->members;
    group->drains = decoder->drains;
    return 1;
}
