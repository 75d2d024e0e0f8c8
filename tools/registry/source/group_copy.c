/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/group_copy.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/container.h"
#include "core/base/grow.h"
#include "core/base/text.h"
#include "tools/registry/store/field.h"
#include "tools/registry/store/log_file.h"

enum { TEXTS_COUNT = 8 };

struct texts {
    const char **at[TEXTS_COUNT];
};

static struct texts texts_of(struct rf_source_member *member)
{
    return (struct texts){{&member->id, &member->addr, &member->replicas, &member->weight,
                           &member->hash_key, &member->placement, &member->meta, &member->output}};
}

/* ---- copies ---- */

/* Followed by the drain marks, and then by all strings. */
struct copy {
    atomic_size_t refs;
    struct rf_source_group group;
    struct rf_source_member members[];
};

static size_t size_of(const struct rf_source_group *group)
{
    size_t size = sizeof(struct copy) + group->count * sizeof(group->members[0]) +
                  group->drains_count * sizeof(group->drains[0]) + rf_text_size(group->name);
    for (size_t i = 0; i < group->count; i++) {
        struct rf_source_member member = group->members[i];
        const struct texts texts = texts_of(&member);
        for (size_t text = 0; text < TEXTS_COUNT; text++) {
            size += rf_text_size(*texts.at[text]);
        }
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
        struct rf_source_member *member = &copy->members[i];
        *member = group->members[i];
        member->group = copy->group.name;
        member->source = source;
        member->default_placement = NULL;
        const struct texts texts = texts_of(member);
        for (size_t text = 0; text < TEXTS_COUNT; text++) {
            *texts.at[text] = rf_text_put(&at, *texts.at[text]);
        }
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

static void encode_member(const struct rf_source_member *member, FILE *out)
{
    RfGroups__Member saved = RF_GROUPS__MEMBER__INIT;
    saved.id = rf_to_field(member->id);
    saved.addr = rf_to_field(member->addr);
    saved.replicas = rf_to_field(member->replicas);
    saved.weight = rf_to_field(member->weight);
    saved.hash_key = rf_to_field(member->hash_key);
    saved.placement = rf_to_field(member->placement);
    saved.meta = rf_to_field(member->meta);
    saved.output = rf_to_field(member->output);
    saved.state = member->state;
    saved.is_unhealthy = member->is_unhealthy;
    saved.failure = member->failure;
    saved.reason = member->reason;
    saved.since_ms = member->since_ms;
    saved.instance = member->instance;
    saved.ttl_s = member->ttl_s;
    RfGroups__Entry entry = RF_GROUPS__ENTRY__INIT;
    entry.member = &saved;
    rf_log_file_put(out, &entry.base);
}

void rf_group_encode(const struct rf_source_group *group, uint64_t highest_token, FILE *out)
{
    RfGroups__Group head = RF_GROUPS__GROUP__INIT;
    head.name = rf_to_field(group->name);
    head.is_claimed = group->is_claimed;
    head.fencing_token = group->fencing_token;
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

/* Replaces *text, unless it is NULL, by a copy that the decoder owns. False: out of memory. */
static bool keep(struct rf_group_decoder *decoder, const char **text)
{
    if (*text == NULL) {
        return true;
    }
    char *copy = RF_GROW(decoder->texts, decoder->texts_count, decoder->texts_capacity)
                     ? strdup(*text)
                     : NULL;
    if (copy != NULL) {
        *text = decoder->texts[decoder->texts_count++] = copy;
    }
    return copy != NULL;
}

static bool decode_member(struct rf_group_decoder *decoder, const RfGroups__Member *saved)
{
    if (saved->state >= RF_MEMBER_STATES_COUNT || saved->failure >= RF_FAILURES_COUNT ||
        saved->reason >= RF_MEMBER_REASONS_COUNT) { /* of a newer release */
        decoder->is_partial = true;
        return true;
    }
    struct rf_source_member member = {.id = saved->id,
                                      .addr = rf_from_field(saved->addr),
                                      .replicas = rf_from_field(saved->replicas),
                                      .weight = rf_from_field(saved->weight),
                                      .hash_key = rf_from_field(saved->hash_key),
                                      .placement = rf_from_field(saved->placement),
                                      .meta = rf_from_field(saved->meta),
                                      .output = rf_from_field(saved->output),
                                      .state = (enum rf_member_state)saved->state,
                                      .is_unhealthy = saved->is_unhealthy,
                                      .failure = (enum rf_failure)saved->failure,
                                      .reason = (enum rf_member_reason)saved->reason,
                                      .since_ms = saved->since_ms,
                                      .instance = saved->instance,
                                      .ttl_s = saved->ttl_s};
    const struct texts texts = texts_of(&member);
    bool is_kept = RF_GROW(decoder->members, decoder->group.count, decoder->members_capacity);
    for (size_t i = 0; is_kept && i < TEXTS_COUNT; i++) {
        is_kept = keep(decoder, texts.at[i]);
    }
    if (is_kept) {
        decoder->members[decoder->group.count++] = member;
    }
    return is_kept;
}

static bool decode_drain(struct rf_group_decoder *decoder, const RfGroups__Drain *saved)
{
    struct rf_drain drain = {
        .id = saved->id, .reason = rf_from_field(saved->reason), .since_ms = saved->since_ms};
    if (!RF_GROW(decoder->drains, decoder->group.drains_count, decoder->drains_capacity) ||
        !keep(decoder, &drain.id) || !keep(decoder, &drain.reason)) {
        return false;
    }
    decoder->drains[decoder->group.drains_count++] = drain;
    return true;
}

int rf_group_decode(struct rf_group_decoder *decoder, const RfGroups__Entry *entry)
{
    struct rf_source_group *group = &decoder->group;
    if (group->name != NULL) {
        rf_group_decoder_fini(decoder);
    }
    if ((entry->member != NULL && !decode_member(decoder, entry->member)) ||
        (entry->drain != NULL && !decode_drain(decoder, entry->drain))) {
        return -ENOMEM;
    }
    if (entry->group == NULL) {
        return 0;
    }
    group->name = entry->group->name;
    group->is_claimed = entry->group->is_claimed;
    group->fencing_token = decoder->is_partial ? 0 : entry->group->fencing_token;
    group->members = decoder->members;
    group->drains = decoder->drains;
    return 1;
}
