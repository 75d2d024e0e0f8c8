/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/methods.h"

#include <inttypes.h>
#include <r.pb-c.h>
#include <regfast.pb-c.h>
#include <stdio.h>

#include "core/lease/field.h"
#include "core/value/handover.h"
#include "core/value/meta.h"
#include "net/api/find.h"
#include "net/api/legacy/find.h"
#include "net/rpc/wait.h"
#include "net/service/member_list.h"
#include "net/service/without.h"
#include "net/service/work.h"

constexpr int DIGEST_TEXT_SIZE = 17;
constexpr int OWNER_WORK_SIZE = 32;

/* A page of a watch ends with the member that passes this size. Clients accept 4 MiB by default. */
constexpr int WATCH_PAGE_SIZE = 1024 * 1024;

/* Field numbers of regfast.proto. */
constexpr int MEMBERS_FIELD = 3; /* in MembersResponse and in WatchResponse */
constexpr int SHARE_FIELD = 5;   /* in Member */

/* Memory for the fields of one member. */
struct names {
    struct rf_protobuf_name id, group, addr;
};

/* ---- r.proto ---- */

static MatchResponse service_of(const struct rf_member *member, struct names *names)
{
    MatchResponse service = MATCH_RESPONSE__INIT;
    service.id = rf_protobuf_name(member->id, &names->id);
    service.group = rf_protobuf_name(member->group, &names->group);
    service.addr = rf_protobuf_name(member->addr, &names->addr);
    return service;
}

void rf_grpc_legacy_match(struct rf_rpc *call, const struct rf_service_context *context,
                          const void *message)
{
    const MatchRequest *request = message;
    const struct rf_group *group =
        rf_legacy_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_OWNER);
    if (group != nullptr) {
        struct names names;
        const MatchResponse response =
            service_of(rf_service_owner(context, group, rf_protobuf_bytes(request->key)), &names);
        rf_protobuf_add(call, &response.base);
    }
}

static void write_service(struct rf_writer *out, const struct rf_member *member)
{
    struct names names;
    MatchResponse service = service_of(member, &names);
    MembersResponse part = MEMBERS_RESPONSE__INIT;
    part.n_services = 1;
    part.services = (MatchResponse *[]){&service};
    rf_protobuf_write(out, &part.base);
}

static void encode_services(struct rf_writer *out, const struct rf_body_view *view)
{
    struct rf_tree_cursor cursor = rf_group_members(view->group, rf_slice_text(""), 0);
    const struct rf_member *member;
    while (!out->has_failed && (member = rf_group_next(&cursor)) != nullptr) {
        if (rf_member_is_in_ring(member)) {
            rf_body_write_member(out, view, member, cursor.value, write_service);
        }
    }
}

/* `group` may be NULL. */
static void reply_list(struct rf_rpc *call, const struct rf_service_context *context,
                       const struct rf_body_format *format, const struct rf_group *group,
                       struct rf_member_filter filter)
{
    if (group != nullptr) {
        struct rf_body_view view = rf_rpc_view(call, context, group);
        view.filter = filter;
        rf_protobuf_reply(call, rf_rpc_attach_body(call, context, format, &view));
    }
}

void rf_grpc_legacy_members(struct rf_rpc *call, const struct rf_service_context *context,
                            const void *message)
{
    static const struct rf_body_format format = {.encode = encode_services};
    const MembersRequest *request = message;
    reply_list(call, context, &format,
               rf_legacy_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_MEMBERS),
               (struct rf_member_filter){});
}

/* ---- regfast.proto ---- */

static Regfast__V1__Owner owner_of(const struct rf_member *member, struct names *names)
{
    Regfast__V1__Owner owner = REGFAST__V1__OWNER__INIT;
    owner.id = rf_protobuf_name(member->id, &names->id);
    owner.addr = rf_protobuf_name(member->addr, &names->addr);
    return owner;
}

/* False: the call has failed. */
static bool read_key(struct rf_rpc *call, ProtobufCBinaryData text, ProtobufCBinaryData bytes,
                     struct rf_slice *ret_key)
{
    if (text.len > 0 && bytes.len > 0) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "key and key_bytes are both set; set only one");
        return false;
    }
    *ret_key = rf_protobuf_bytes(text.len > 0 ? text : bytes);
    return true;
}

static void match_with(struct rf_rpc *call, const struct rf_service_context *context,
                       const struct rf_group *group, struct rf_slice key,
                       const struct rf_match_options *options)
{
    struct rf_choice choice;
    if (rf_api_choose(call, context, group, rf_service_hash(context, group, key), options,
                      &choice)) {
        const struct rf_member *member = rf_group_slot(group, choice.slot);
        struct names names;
        Regfast__V1__MatchResponse response = REGFAST__V1__MATCH_RESPONSE__INIT;
        response.id = rf_protobuf_name(member->id, &names.id);
        response.addr = rf_protobuf_name(member->addr, &names.addr);
        response.zone = rf_protobuf_text(choice.zone);
        response.is_owner = choice.is_owner;
        rf_protobuf_add(call, &response.base);
    }
}

void rf_grpc_match(struct rf_rpc *call, const struct rf_service_context *context,
                   const void *message)
{
    const Regfast__V1__MatchRequest *request = message;
    const struct rf_match_options options = {rf_protobuf_bytes(request->zone), request->cost,
                                             request->spread};
    struct rf_slice key;
    if (!read_key(call, request->key, request->key_bytes, &key) ||
        !rf_api_admit_options(call, &options, request->next_owner)) {
        return;
    }
    const struct rf_group *group =
        rf_api_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_OWNER);
    const struct rf_group *next = nullptr;
    if (group != nullptr && !rf_match_options_are_plain(&options)) {
        match_with(call, context, group, key, &options);
    } else if (group != nullptr &&
               (!request->next_owner || rf_api_find_next(call, context, group, &next))) {
        const struct rf_member *owner = rf_service_owner(context, group, key);
        struct names names, next_names;
        Regfast__V1__Owner next_owner;
        Regfast__V1__MatchResponse response = REGFAST__V1__MATCH_RESPONSE__INIT;
        response.id = rf_protobuf_name(owner->id, &names.id);
        response.addr = rf_protobuf_name(owner->addr, &names.addr);
        response.fencing_token = group->fencing_token;
        if (next != nullptr) {
            next_owner = owner_of(rf_service_next_owner(next, key), &next_names);
            response.next_owner = &next_owner;
        }
        rf_protobuf_add(call, &response.base);
    }
}

static void reply_owners(struct rf_rpc *call, const struct rf_group *group, const uint16_t *slots,
                         size_t count)
{
    Regfast__V1__OwnersResponse part = REGFAST__V1__OWNERS_RESPONSE__INIT;
    part.fencing_token = group->fencing_token;
    rf_protobuf_add(call, &part.base); /* the list may stay empty */
    part.fencing_token = 0;
    call->work += count * OWNER_WORK_SIZE;
    for (size_t i = 0; i < count; i++) {
        struct names names;
        Regfast__V1__Owner owner = owner_of(rf_group_slot(group, slots[i]), &names);
        part.n_owners = 1;
        part.owners = (Regfast__V1__Owner *[]){&owner};
        rf_protobuf_add(call, &part.base);
    }
}

void rf_grpc_match_many(struct rf_rpc *call, const struct rf_service_context *context,
                        const void *message)
{
    const Regfast__V1__MatchManyRequest *request = message;
    if (request->n_keys > 0 && request->n_key_bytes > 0) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                    "keys and key_bytes are both set; set only one");
        return;
    }
    const ProtobufCBinaryData *keys = request->n_keys > 0 ? request->keys : request->key_bytes;
    const size_t count = request->n_keys + request->n_key_bytes;
    if (!rf_api_admit_keys(call, count)) {
        return;
    }
    const struct rf_group *group =
        rf_api_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_OWNER);
    const struct rf_group *next = nullptr;
    if (group == nullptr ||
        (request->next_owner && !rf_api_find_next(call, context, group, &next))) {
        return;
    }
    struct rf_slice texts[RF_WIRE_KEYS_MAX];
    for (size_t i = 0; i < count; i++) {
        texts[i] = rf_protobuf_bytes(keys[i]);
    }
    const struct rf_batch *batches =
        rf_api_match_keys(call, &(struct rf_without){.group = group}, next, texts, count);
    if (batches == nullptr) {
        return;
    }
    rf_api_count_keys(context, group, texts, count);
    reply_owners(call, group, batches[0].slots, count);
    for (size_t i = 0; next != nullptr && i < count; i++) {
        struct names names;
        Regfast__V1__Owner owner = owner_of(rf_group_slot(next, batches[1].slots[i]), &names);
        Regfast__V1__OwnersResponse part = REGFAST__V1__OWNERS_RESPONSE__INIT;
        part.n_next_owners = 1;
        part.next_owners = (Regfast__V1__Owner *[]){&owner};
        rf_protobuf_add(call, &part.base);
        call->work += OWNER_WORK_SIZE;
    }
}

void rf_grpc_owners(struct rf_rpc *call, const struct rf_service_context *context,
                    const void *message)
{
    const Regfast__V1__OwnersRequest *request = message;
    struct rf_slice key;
    if (!read_key(call, request->key, request->key_bytes, &key)) {
        return;
    }
    if (request->n > RF_WIRE_OWNERS_MAX) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "n %u: allowed 1..%d", request->n,
                    RF_WIRE_OWNERS_MAX);
        return;
    }
    if (request->n > RF_LIGHT_OWNERS_MAX && rf_rpc_defer(call, context)) {
        return;
    }
    const struct rf_group *group =
        rf_api_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_OWNER);
    if (group != nullptr) {
        uint16_t slots[RF_WIRE_OWNERS_MAX];
        const size_t wanted = request->n == 0 ? RF_OWNERS_DEFAULT : request->n;
        const size_t count =
            rf_api_owners(call, context, group, key, wanted, request->across_zones, slots);
        if (count > 0) {
            reply_owners(call, group, slots, count);
        }
    }
}

/* MembersResponse and WatchResponse have most fields in common, so these two write both. */
static void write_version(struct rf_writer *out, const struct rf_body_view *view)
{
    const struct rf_group *group = view->group;
    char version[RF_VERSION_TEXT_SIZE];
    char digest[DIGEST_TEXT_SIZE];
    snprintf(digest, sizeof(digest), "%016" PRIx64, group->digest);
    Regfast__V1__MembersResponse part = REGFAST__V1__MEMBERS_RESPONSE__INIT;
    part.version = rf_protobuf_text(
        rf_version_format((struct rf_version){view->instance, group->version}, version));
    part.digest = rf_protobuf_text(digest);
    part.cluster_state = rf_protobuf_text(rf_cluster_state_name(view->state));
    part.panic = group->is_panic;
    part.fencing_token = group->fencing_token;
    part.placement = rf_protobuf_text(group->spec_text);
    rf_protobuf_write(out, &part.base);
}

/* A Member message and the memory of its fields. */
struct member_message {
    Regfast__V1__Member item;
    struct names names;
    struct rf_protobuf_name texts[RF_FIELDS_MAX];
    struct rf_meta_strings meta;
    Regfast__V1__Member__MetaEntry entries[RF_META_PAIRS_MAX];
    Regfast__V1__Member__MetaEntry *pointers[RF_META_PAIRS_MAX];
    uint64_t pins[RF_PINS_MAX];
};

static void fill_meta(struct member_message *message, const char *meta)
{
    rf_meta_split(meta, &message->meta);
    for (size_t i = 0; i < message->meta.count; i++) {
        regfast__v1__member__meta_entry__init(&message->entries[i]);
        message->entries[i].key = message->meta.keys[i];
        message->entries[i].value = message->meta.values[i];
        message->pointers[i] = &message->entries[i];
    }
    message->item.n_meta = message->meta.count;
    message->item.meta = message->pointers;
}

static void fill_field(struct member_message *message, const struct rf_member *member,
                       const struct rf_field *field)
{
    const struct rf_field place = rf_message_field(message->item.base.descriptor, field);
    if (field->type == RF_FIELD_TEXT || field->type == RF_FIELD_ENUM) {
        const ProtobufCBinaryData text = rf_protobuf_name(
            rf_field_text(field, member), &message->texts[field - rf_member_fields]);
        memcpy((char *)&message->item + place.offset, &text, sizeof(text));
    } else {
        rf_field_set_number(&place, &message->item, rf_field_number(field, member));
    }
}

/* `group` is NULL for a message without a share. */
static void fill_member(struct member_message *message, const struct rf_member *member,
                        const struct rf_group *group)
{
    Regfast__V1__Member *item = &message->item;
    regfast__v1__member__init(item);
    item->id = rf_protobuf_name(member->id, &message->names.id);
    item->addr = rf_protobuf_name(member->addr, &message->names.addr);
    item->state = rf_protobuf_text(rf_member_state_name(member->state));
    item->health = rf_protobuf_text(rf_member_health_name(member->is_unhealthy));
    item->in_ring = rf_member_is_in_ring(member);
    item->weight = member->weight;
    item->n_pins = rf_pins_count(member->pins);
    item->pins = message->pins;
    for (size_t i = 0; i < item->n_pins; i++) {
        item->pins[i] = rf_pins_at(member->pins, i);
    }
    const int32_t next_weight = rf_member_next_weight(member);
    if (next_weight != RF_NO_NEXT_WEIGHT) {
        item->announced_case = REGFAST__V1__MEMBER__ANNOUNCED_NEXT_WEIGHT;
        item->next_weight = (uint32_t)next_weight;
    }
    if (group != nullptr && rf_api_has_shares(group)) {
        item->known_case = REGFAST__V1__MEMBER__KNOWN_SHARE;
        item->share = (double)rf_group_share(group, member);
    }
    const char *problem = rf_handover_problem_name(rf_member_handover_problem(member));
    if (problem != nullptr) {
        item->handover_problem = rf_protobuf_text(problem);
    }
    RF_FIELD_EACH(field, rf_member_fields, RF_FIELD_LISTED) {
        if (rf_member_shows(member, field)) {
            fill_field(message, member, field);
        }
    }
    fill_meta(message, member->meta);
}

/*
 * Writes an item of `members`. Each change moves all shares, so the share follows the bytes that
 * the next version can reuse. Protobuf allows fields in any order.
 */
static void write_member(struct rf_writer *out, const struct rf_body_view *view,
                         const struct rf_member *member, uint64_t version, bool has_share)
{
    const size_t share_size = has_share ? RF_PROTOBUF_DOUBLE_SIZE : 0;
    const struct rf_slice known = rf_body_find_member(view, member, version);
    size_t size = known.size;
    if (size > 0) {
        rf_protobuf_write_length(out, MEMBERS_FIELD, size + share_size);
        rf_write_bytes(out, known.data, size);
    } else {
        struct member_message message;
        fill_member(&message, member, nullptr);
        size = protobuf_c_message_get_packed_size(&message.item.base);
        rf_protobuf_write_length(out, MEMBERS_FIELD, size + share_size);
        rf_protobuf_write_sized(out, &message.item.base, size);
    }
    rf_body_record_member(out, view, member, size);
    if (has_share) {
        rf_protobuf_write_double(out, SHARE_FIELD, (double)rf_group_share(view->group, member));
    }
}

void rf_grpc_get_member(struct rf_rpc *call, const struct rf_service_context *context,
                        const void *message)
{
    const Regfast__V1__GetMemberRequest *request = message;
    const struct rf_group *group;
    const struct rf_member *member = rf_api_find_member(
        call, context, rf_protobuf_bytes(request->group), rf_protobuf_bytes(request->id), &group);
    member = rf_api_member_with_share(call, context, member, request->shares, &group);
    if (member != nullptr) {
        struct member_message response;
        fill_member(&response, member, group);
        response.item.fencing_token = group->fencing_token;
        rf_protobuf_add(call, &response.item.base);
    }
}

static void encode_members(struct rf_writer *out, const struct rf_body_view *view)
{
    write_version(out, view);
    struct rf_member_list list;
    rf_member_list_init(&list, view->group, &view->filter);
    const bool has_shares = rf_api_has_shares(view->group);
    const struct rf_member *member;
    while (!out->has_failed && (member = rf_member_list_next(&list)) != nullptr) {
        write_member(out, view, member, rf_member_list_version(&list), has_shares);
    }
    Regfast__V1__MembersResponse part = REGFAST__V1__MEMBERS_RESPONSE__INIT;
    part.omitted_failed = (uint32_t)list.failed.omitted_count;
    part.omitted_left = (uint32_t)list.left.omitted_count;
    rf_protobuf_write(out, &part.base);
}

/* The filter borrows `buffer`. Errors: -EINVAL. */
static int read_filter(const Regfast__V1__MembersRequest *request, char buffer[RF_META_TEXT_SIZE],
                       struct rf_member_filter *ret_filter, struct rf_error *err)
{
    *ret_filter = (struct rf_member_filter){.wants_all = request->all};
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX + 1]; /* rf_meta_build refuses the last */
    size_t count = 0;
    for (; count < request->n_meta && count <= RF_META_PAIRS_MAX; count++) {
        pairs[count] = (struct rf_meta_pair){rf_protobuf_bytes(request->meta[count]->key),
                                             rf_protobuf_bytes(request->meta[count]->value)};
    }
    int code = rf_meta_build(pairs, count, buffer, &ret_filter->meta, err);
    for (size_t i = 0; code == 0 && i < request->n_states; i++) {
        code = rf_member_filter_add_states(ret_filter, rf_protobuf_bytes(request->states[i]), err);
    }
    return code;
}

void rf_grpc_members(struct rf_rpc *call, const struct rf_service_context *context,
                     const void *message)
{
    static const struct rf_body_format format = {.encode = encode_members,
                                                 .variant = rf_body_has_shares};
    const Regfast__V1__MembersRequest *request = message;
    char meta[RF_META_TEXT_SIZE];
    struct rf_member_filter filter;
    struct rf_error err;
    if (read_filter(request, meta, &filter, &err) < 0) {
        rf_rpc_fail_error(call, &err);
        return;
    }
    const struct rf_group *group =
        rf_api_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_MEMBERS);
    reply_list(call, context, &format, rf_api_with_shares(call, context, group, request->shares),
               filter);
}

static void write_removed(struct rf_writer *out, const char *id)
{
    struct rf_protobuf_name name;
    Regfast__V1__WatchResponse part = REGFAST__V1__WATCH_RESPONSE__INIT;
    part.n_removed = 1;
    part.removed = (ProtobufCBinaryData[]){rf_protobuf_name(id, &name)};
    rf_protobuf_write(out, &part.base);
}

static void end_page(struct rf_writer *out, const struct rf_body_view *view, size_t start,
                     bool more)
{
    Regfast__V1__WatchResponse flags = REGFAST__V1__WATCH_RESPONSE__INIT;
    flags.snapshot = start == 0 && view->base == 0;
    flags.stale = !more && rf_reply_mark_of(view->state) == RF_REPLY_MARK_STALE;
    flags.more = more;
    rf_protobuf_write(out, &flags.base);
    rf_protobuf_end(out, start);
}

/* Only the last page has the version, so that no client can resume from a part of an update. */
static void encode_update(struct rf_writer *out, const struct rf_body_view *view)
{
    const struct rf_group *group = view->group;
    size_t start = rf_protobuf_begin(out);
    for (size_t i = 0; view->base > 0 && i < group->tombstones_count; i++) {
        if (group->tombstones[i].version > view->base) {
            write_removed(out, group->tombstones[i].id);
        }
    }
    struct rf_tree_cursor cursor = rf_group_members(group, rf_slice_text(""), view->base);
    const struct rf_member *member;
    while (!out->has_failed && (member = rf_group_next(&cursor)) != nullptr) {
        if (rf_writer_size(out) - start > WATCH_PAGE_SIZE) {
            end_page(out, view, start, true);
            start = rf_protobuf_begin(out);
        }
        write_member(out, view, member, cursor.value, false);
    }
    write_version(out, view);
    end_page(out, view, start, false);
}

void rf_grpc_watch(struct rf_rpc *call, const struct rf_service_context *context,
                   const void *message)
{
    static const struct rf_body_format format = {.encode = encode_update};
    const Regfast__V1__WatchRequest *request = message;
    const struct rf_body *body = rf_rpc_follow(call, context, rf_protobuf_bytes(request->group),
                                               rf_protobuf_bytes(request->since), &format);
    if (body != nullptr) {
        (void)rf_rpc_reply(call, 200, "application/grpc"); /* the body has its own prefixes */
    } else if (rf_rpc_needs_heartbeat(call)) {
        Regfast__V1__WatchResponse heartbeat = REGFAST__V1__WATCH_RESPONSE__INIT;
        heartbeat.heartbeat = true;
        rf_protobuf_add(call, &heartbeat.base);
    }
}
