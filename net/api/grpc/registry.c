/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/registry.h"

#include <inttypes.h>
#include <r.pb-c.h>
#include <regfast.pb-c.h>
#include <stdio.h>

#include "core/value/meta.h"
#include "net/api/find.h"
#include "net/api/legacy/find.h"
#include "net/rpc/wait.h"

enum { DIGEST_TEXT_SIZE = 17 };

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
    if (group != NULL) {
        struct names names;
        const MatchResponse response =
            service_of(rf_service_owner(context, group, rf_protobuf_bytes(request->key)), &names);
        rf_protobuf_add(call, &response.base);
    }
}

void rf_grpc_legacy_members(struct rf_rpc *call, const struct rf_service_context *context,
                            const void *message)
{
    const MembersRequest *request = message;
    const struct rf_group *group =
        rf_legacy_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_MEMBERS);
    if (group == NULL) {
        return;
    }
    MembersResponse part = MEMBERS_RESPONSE__INIT;
    rf_protobuf_add(call, &part.base); /* the list may stay empty */
    for (size_t i = 0; i < group->members_count; i++) {
        if (rf_member_is_in_ring(&group->members[i])) {
            struct names names;
            MatchResponse service = service_of(&group->members[i], &names);
            part.n_services = 1;
            part.services = (MatchResponse *[]){&service};
            rf_protobuf_add(call, &part.base);
        }
    }
}

/* ---- regfast.proto ---- */

void rf_grpc_match(struct rf_rpc *call, const struct rf_service_context *context,
                   const void *message)
{
    const Regfast__V1__MatchRequest *request = message;
    const struct rf_group *group =
        rf_api_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_OWNER);
    if (group != NULL) {
        const struct rf_member *owner =
            rf_service_owner(context, group, rf_protobuf_bytes(request->key));
        struct names names;
        Regfast__V1__MatchResponse response = REGFAST__V1__MATCH_RESPONSE__INIT;
        response.id = rf_protobuf_name(owner->id, &names.id);
        response.addr = rf_protobuf_name(owner->addr, &names.addr);
        rf_protobuf_add(call, &response.base);
    }
}

static void reply_owners(struct rf_rpc *call, const struct rf_group *group, const uint16_t *slots,
                         size_t count)
{
    Regfast__V1__OwnersResponse part = REGFAST__V1__OWNERS_RESPONSE__INIT;
    rf_protobuf_add(call, &part.base); /* the list may stay empty */
    for (size_t i = 0; i < count; i++) {
        struct names names;
        Regfast__V1__Owner owner = REGFAST__V1__OWNER__INIT;
        owner.id = rf_protobuf_name(group->by_slot[slots[i]]->id, &names.id);
        owner.addr = rf_protobuf_name(group->by_slot[slots[i]]->addr, &names.addr);
        part.n_owners = 1;
        part.owners = (Regfast__V1__Owner *[]){&owner};
        rf_protobuf_add(call, &part.base);
    }
}

void rf_grpc_match_many(struct rf_rpc *call, const struct rf_service_context *context,
                        const void *message)
{
    const Regfast__V1__MatchManyRequest *request = message;
    if (!rf_api_admit_keys(call, request->n_keys)) {
        return;
    }
    const struct rf_group *group =
        rf_api_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_OWNER);
    if (group != NULL) {
        uint16_t slots[RF_WIRE_KEYS_MAX];
        for (size_t i = 0; i < request->n_keys; i++) {
            slots[i] = rf_ring_owner(
                group->ring, rf_service_hash(context, group, rf_protobuf_bytes(request->keys[i])));
        }
        reply_owners(call, group, slots, request->n_keys);
    }
}

void rf_grpc_owners(struct rf_rpc *call, const struct rf_service_context *context,
                    const void *message)
{
    const Regfast__V1__OwnersRequest *request = message;
    if (request->n > RF_WIRE_OWNERS_MAX) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "n %u: allowed 1..%d", request->n,
                    RF_WIRE_OWNERS_MAX);
        return;
    }
    const struct rf_group *group =
        rf_api_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_OWNER);
    if (group != NULL) {
        uint16_t slots[RF_WIRE_OWNERS_MAX];
        const uint64_t hash = rf_service_hash(context, group, rf_protobuf_bytes(request->key));
        const size_t wanted = request->n == 0 ? RF_OWNERS_DEFAULT : request->n;
        reply_owners(call, group, slots, rf_ring_owners(group->ring, hash, wanted, slots));
    }
}

/* MembersResponse and WatchResponse have most fields in common, so these two write both. */
static void add_version(struct rf_rpc *call, const struct rf_service_context *context,
                        const struct rf_group *group)
{
    char version[RF_VERSION_TEXT_SIZE];
    char digest[DIGEST_TEXT_SIZE];
    (void)snprintf(digest, sizeof(digest), "%016" PRIx64, group->digest);
    Regfast__V1__MembersResponse part = REGFAST__V1__MEMBERS_RESPONSE__INIT;
    part.version = rf_protobuf_text(
        rf_version_format((struct rf_version){context->info->instance, group->version}, version));
    part.digest = rf_protobuf_text(digest);
    part.cluster_state = rf_protobuf_text(rf_cluster_state_name(call->reply.state));
    part.panic = group->is_panic;
    part.placement = rf_protobuf_text(group->spec_text);
    rf_protobuf_add(call, &part.base);
}

/* A Member message and the memory of its fields. */
struct member_message {
    Regfast__V1__Member item;
    struct names names;
    struct rf_protobuf_name hash_key, output;
    struct rf_meta_strings meta;
    Regfast__V1__Member__MetaEntry entries[RF_META_PAIRS_MAX];
    Regfast__V1__Member__MetaEntry *pointers[RF_META_PAIRS_MAX];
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

static void fill_member(struct member_message *message, const struct rf_member *member, float share)
{
    Regfast__V1__Member *item = &message->item;
    regfast__v1__member__init(item);
    item->id = rf_protobuf_name(member->id, &message->names.id);
    item->addr = rf_protobuf_name(member->addr, &message->names.addr);
    item->state = rf_protobuf_text(rf_member_state_name(member->state));
    item->health = rf_protobuf_text(rf_member_health_name(member->is_unhealthy));
    item->in_ring = rf_member_is_in_ring(member);
    item->weight = member->replicas;
    item->share = (double)share;
    if (member->hash_key != NULL) {
        item->hash_key = rf_protobuf_name(member->hash_key, &message->hash_key);
    }
    item->source = rf_protobuf_text(rf_member_source_name(member->source));
    item->reason = rf_protobuf_text(rf_member_reason_name(member->reason));
    item->since_ms = member->since_ms;
    if (member->output != NULL) {
        item->output = rf_protobuf_name(member->output, &message->output);
    }
    item->ttl = member->ttl_s;
    item->instance = member->instance;
    fill_meta(message, member->meta);
}

static void add_member(struct rf_rpc *call, const struct rf_member *member, float share)
{
    struct member_message message;
    fill_member(&message, member, share);
    Regfast__V1__MembersResponse part = REGFAST__V1__MEMBERS_RESPONSE__INIT;
    part.n_members = 1;
    part.members = (Regfast__V1__Member *[]){&message.item};
    rf_protobuf_add(call, &part.base);
}

void rf_grpc_get_member(struct rf_rpc *call, const struct rf_service_context *context,
                        const void *message)
{
    const Regfast__V1__GetMemberRequest *request = message;
    const struct rf_group *group;
    const struct rf_member *member = rf_api_find_member(
        call, context, rf_protobuf_bytes(request->group), rf_protobuf_bytes(request->id), &group);
    if (member != NULL) {
        struct member_message response;
        fill_member(&response, member, group->shares[member - group->members]);
        rf_protobuf_add(call, &response.item.base);
    }
}

void rf_grpc_members(struct rf_rpc *call, const struct rf_service_context *context,
                     const void *message)
{
    const Regfast__V1__MembersRequest *request = message;
    const struct rf_group *group =
        rf_api_find(call, context, rf_protobuf_bytes(request->group), RF_NEED_MEMBERS);
    if (group != NULL) {
        add_version(call, context, group);
        for (size_t i = 0; i < group->members_count; i++) {
            add_member(call, &group->members[i], group->shares[i]);
        }
    }
}

static void add_removed(struct rf_rpc *call, const char *id)
{
    struct rf_protobuf_name name;
    Regfast__V1__WatchResponse part = REGFAST__V1__WATCH_RESPONSE__INIT;
    part.n_removed = 1;
    part.removed = (ProtobufCBinaryData[]){rf_protobuf_name(id, &name)};
    rf_protobuf_add(call, &part.base);
}

void rf_grpc_watch(struct rf_rpc *call, const struct rf_service_context *context,
                   const void *message)
{
    const Regfast__V1__WatchRequest *request = message;
    struct rf_update update;
    if (!rf_rpc_follow(call, context, rf_protobuf_bytes(request->group),
                       rf_protobuf_bytes(request->since), &update)) {
        if (!call->reply.is_complete && !call->is_woken) { /* woken by the timer */
            Regfast__V1__WatchResponse heartbeat = REGFAST__V1__WATCH_RESPONSE__INIT;
            heartbeat.heartbeat = true;
            rf_protobuf_add(call, &heartbeat.base);
        }
        return;
    }
    const struct rf_group *group = update.group;
    add_version(call, context, group);
    for (size_t i = 0; i < group->members_count; i++) {
        if (group->changed[i] > update.base) {
            add_member(call, &group->members[i], 0);
        }
    }
    for (size_t i = 0; update.base > 0 && i < group->tombstones_count; i++) {
        if (group->tombstones[i].version > update.base) {
            add_removed(call, group->tombstones[i].id);
        }
    }
    Regfast__V1__WatchResponse flags = REGFAST__V1__WATCH_RESPONSE__INIT;
    flags.snapshot = update.base == 0;
    flags.stale = rf_mark_of(update.state) == RF_MARK_STALE;
    rf_protobuf_add(call, &flags.base);
}
