/* SPDX-License-Identifier: MIT */
#include "net/source/group_file.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/grow.h"
#include "core/base/text.h"
#include "core/lease/codec.h"
#include "core/lease/field.h"

/* ---- encoding ---- */

static void put(RfGroups__Entry *entry, bool is_difference, struct rf_log_output *out)
{
    RfGroups__Entry wrapper = RF_GROUPS__ENTRY__INIT;
    wrapper.difference = entry;
    rf_log_file_put(out, is_difference ? &wrapper.base : &entry->base);
}

static void encode_member(const struct rf_tree_diff *diff, bool is_difference,
                          struct rf_log_output *out)
{
    RfGroups__Entry entry = RF_GROUPS__ENTRY__INIT;
    if (diff->after == nullptr) {
        entry.removed_id = rf_to_field(((const struct rf_member *)diff->before)->id);
        put(&entry, is_difference, out);
        return;
    }
    struct rf_lease lease = {.member = *(const struct rf_member *)diff->after};
    lease.member.group = nullptr;
    RfPeer__Record saved = rf_lease_fields_encode(&lease);
    entry.member = &saved;
    entry.replicas_tag = lease.member.replicas_tag;
    put(&entry, is_difference, out);
}

static void encode_mark(const struct rf_tree_diff *diff, bool is_difference,
                        struct rf_log_output *out)
{
    const struct rf_mark_item *item = diff->after != nullptr ? diff->after : diff->before;
    struct rf_mark_record record = {.mark = item->mark};
    record.mark.group = nullptr;
    record.mark.is_lifted = diff->after == nullptr;
    RfPeer__Drain other = rf_mark_record_encode(&record);
    RfGroups__Drain drain = RF_GROUPS__DRAIN__INIT;
    drain.id = other.id;
    drain.reason = other.reason;
    drain.since_ms = other.since_ms;
    drain.is_lifted = other.is_lifted;
    RfGroups__Entry entry = RF_GROUPS__ENTRY__INIT;
    if (record.mark.kind == RF_MARK_DRAIN) {
        entry.drain = &drain;
    } else {
        entry.mark = &other;
    }
    put(&entry, is_difference, out);
}

void rf_group_encode(const char *name, const struct rf_group_state *before,
                     const struct rf_group_state *after, uint64_t highest_token,
                     struct rf_log_output *out)
{
    const bool is_difference = before != nullptr;
    struct rf_tree_diff diff =
        rf_tree_compare(is_difference ? before->members : nullptr, after->members);
    while (rf_tree_diff_next(&diff)) {
        encode_member(&diff, is_difference, out);
    }
    diff = rf_tree_compare(is_difference ? before->marks : nullptr, after->marks);
    while (rf_tree_diff_next(&diff)) {
        encode_mark(&diff, is_difference, out);
    }
    RfGroups__Group saved = RF_GROUPS__GROUP__INIT;
    saved.name = rf_to_field(name);
    saved.is_claimed = after->is_claimed;
    saved.fencing_token = after->fencing_token;
    saved.can_expire = after->can_expire;
    saved.highest_token = highest_token;
    RfGroups__Entry entry = RF_GROUPS__ENTRY__INIT;
    entry.group = &saved;
    put(&entry, is_difference, out);
}

/* ---- decoding ---- */

void rf_group_decoder_fini(struct rf_group_decoder *decoder)
{
    for (size_t i = 0; i < decoder->texts_count; i++) {
        free(decoder->texts[i]);
    }
    free((void *)decoder->texts);
    rf_group_builder_fini(&decoder->report);
    *decoder = (struct rf_group_decoder){.was_partial = decoder->was_partial};
}

/* Returns memory for strings, which the decoder owns, or NULL. */
static char *reserve(struct rf_group_decoder *decoder, size_t size)
{
    char *texts = RF_GROW(decoder->texts, decoder->texts_count, decoder->texts_capacity)
                      ? malloc(size)
                      : nullptr;
    if (texts != nullptr) {
        decoder->texts[decoder->texts_count++] = texts;
    }
    return texts;
}

RfPeer__Record rf_group_convert_member(const RfGroups__FirstMember *saved)
{
    RfPeer__Record record = RF_PEER__RECORD__INIT;
    record.id = saved->id;
    record.addr = saved->addr;
    record.has_weight = saved->weight[0] != '\0';
    if (!rf_member_parse_number(saved->replicas, &record.weight)) {
        record.weight = RF_REPLICAS_DEFAULT;
    }
    record.hash_key = saved->hash_key;
    record.placement = saved->placement;
    record.meta = saved->meta;
    record.output = saved->output;
    record.state = saved->state;
    record.unhealthy = saved->unhealthy;
    record.failure = saved->failure;
    record.reason = saved->reason;
    record.since_ms = saved->since_ms;
    record.instance = saved->instance;
    record.ttl = saved->ttl;
    return record;
}

static bool decode_member(struct rf_group_decoder *decoder, const RfGroups__Entry *entry)
{
    const RfPeer__Record *saved = entry->member;
    if (saved->state >= RF_MEMBER_STATES_COUNT || saved->failure >= RF_FAILURES_COUNT ||
        saved->reason >= RF_MEMBER_REASONS_COUNT) { /* the member was saved by a newer release */
        decoder->is_partial = decoder->was_partial = true;
        return true;
    }
    struct rf_member member = rf_lease_fields_decode(saved).member;
    member.id = member.id != nullptr ? member.id : ""; /* the reconciler refuses it */
    member.replicas_tag = entry->replicas_tag;
    char *at = reserve(decoder, rf_fields_size(rf_member_fields, &member));
    if (at == nullptr) {
        return false;
    }
    rf_fields_put(rf_member_fields, &member, &at);
    rf_group_builder_put(&decoder->report, &member);
    return true;
}

static bool add_mark(struct rf_group_decoder *decoder, const struct rf_mark *mark)
{
    char *at = reserve(decoder, rf_mark_texts_size(mark));
    if (at == nullptr) {
        return false;
    }
    const struct rf_mark copy = rf_mark_put(&at, mark);
    rf_group_builder_mark(&decoder->report, &copy);
    return true;
}

static bool decode_drain(struct rf_group_decoder *decoder, const RfGroups__Drain *saved)
{
    return add_mark(decoder, &(struct rf_mark){.id = saved->id,
                                               .reason = rf_from_field(saved->reason),
                                               .since_ms = saved->since_ms,
                                               .is_lifted = saved->is_lifted});
}

static bool decode_mark(struct rf_group_decoder *decoder, const RfPeer__Drain *saved)
{
    struct rf_mark mark = rf_mark_record_decode(saved).mark;
    mark.group = "-";               /* the report has the name */
    if (!rf_mark_is_valid(&mark)) { /* it was saved by a newer release */
        decoder->is_partial = decoder->was_partial = true;
        return true;
    }
    return add_mark(decoder, &mark);
}

static bool decode_removal(struct rf_group_decoder *decoder, const char *id)
{
    char *at = reserve(decoder, rf_text_size(id));
    if (at == nullptr) {
        return false;
    }
    rf_group_builder_remove(&decoder->report, rf_text_put(&at, id));
    return true;
}

int rf_group_decode(struct rf_group_decoder *decoder, const RfGroups__Entry *entry)
{
    struct rf_source_group *group = &decoder->report.group;
    if (group->name != nullptr) {
        rf_group_decoder_fini(decoder);
    }
    group->is_difference = entry->difference != nullptr;
    entry = group->is_difference ? entry->difference : entry;
    if ((entry->member != nullptr && !decode_member(decoder, entry)) ||
        (entry->drain != nullptr && !decode_drain(decoder, entry->drain)) ||
        (entry->mark != nullptr && !decode_mark(decoder, entry->mark)) ||
        (entry->removed_id[0] != '\0' && !decode_removal(decoder, entry->removed_id)) ||
        decoder->report.has_failed) {
        return -ENOMEM;
    }
    if (entry->group == nullptr) {
        return 0;
    }
    const bool may_lack_members = group->is_difference ? decoder->was_partial : decoder->is_partial;
    group->name = entry->group->name;
    group->is_claimed = entry->group->is_claimed;
    group->fencing_token =
        may_lack_members ? 0 : MAX(entry->group->fencing_token, entry->group->marked_fencing_token);
    group->can_expire = entry->group->can_expire;
    decoder->highest_token = entry->group->highest_token;
    return 1;
}
