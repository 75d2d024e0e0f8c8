/* SPDX-License-Identifier: MIT */
#include "bench/load/oracle.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/container.h"
#include "core/catalog/weighted.h"
#include "core/value/member.h"
#include "core/value/meta.h"
#include "core/wire/wire.h"

const struct rf_bench_member rf_bench_ceiling_member = {
    .id = "instance-000", .addr = "10.20.30.100:80", .replicas = 1};

static struct rf_wire_owner owner_of(const struct rf_bench_member *member)
{
    return (struct rf_wire_owner){.id = rf_slice_text(member->id),
                                  .addr = rf_slice_text(member->addr)};
}

/* Encodes an entry of MATCH_MANY. */
static size_t encode_entry(uint8_t *out, const struct rf_wire_owner *owner)
{
    uint8_t *at = out;
    *at++ = (uint8_t)owner->id.size;
    memcpy(at, owner->id.data, owner->id.size);
    at += owner->id.size;
    *at++ = (uint8_t)owner->addr.size;
    memcpy(at, owner->addr.data, owner->addr.size);
    return (size_t)(at - out) + owner->addr.size;
}

/* Redis and memcached hold for each key what the registry would answer: id and addr. */
static size_t encode_value(uint8_t *out, const char *before, const struct rf_bench_member *member)
{
    char value[2 * RF_NAME_SIZE_MAX + 1];
    int size = snprintf(value, sizeof(value), "%s%s", member->id, member->addr);
    char head[16];
    int head_size = snprintf(head, sizeof(head), "%s%d\r\n", before, size);
    memcpy(out, head, (size_t)head_size);
    memcpy(out + head_size, value, (size_t)size);
    memcpy(out + head_size + size, "\r\n", 2);
    return (size_t)head_size + (size_t)size + 2;
}

/* The answer to a lookup that has a zone, or may be spread. */
static size_t encode_choice(uint8_t out[RF_BENCH_ANSWER_SIZE_MAX], enum rf_bench_protocol protocol,
                            uint64_t version, const struct rf_bench_member *member, bool is_owner)
{
    const char *zone = member->zone != nullptr ? member->zone : "";
    if (protocol == RF_BENCH_REGISTRY) {
        const struct rf_wire_choice choice = {version, owner_of(member), rf_slice_text(zone),
                                              is_owner};
        return rf_wire_choice_encode(out, RF_BENCH_ANSWER_SIZE_MAX, 0, &choice);
    }
    if (protocol == RF_BENCH_REGISTRY_GRPC) {
        const size_t size =
            rf_bench_grpc_message(out, (const char *[]){member->id, member->addr}, 2);
        return rf_bench_grpc_add_options(out, size, zone, is_owner);
    }
    return (size_t)snprintf((char *)out, RF_BENCH_ANSWER_SIZE_MAX,
                            "{\"id\":\"%s\",\"addr\":\"%s\",\"zone\":\"%s\",\"is_owner\":%s}\n",
                            member->id, member->addr, zone, is_owner ? "true" : "false");
}

static size_t encode_answer(uint8_t out[RF_BENCH_ANSWER_SIZE_MAX],
                            const struct rf_bench_workload_config *config, uint64_t version,
                            const struct rf_bench_member *member)
{
    if (rf_bench_has_options(config)) {
        return encode_choice(out, config->protocol, version, member, true);
    }
    struct rf_wire_owner owner = owner_of(member);
    switch (config->protocol) {
    case RF_BENCH_REGISTRY:
    case RF_BENCH_CEILING:
        return config->keys_per_request == 1
                   ? rf_wire_match_reply_encode(out, RF_BENCH_ANSWER_SIZE_MAX, 0, version, &owner)
                   : encode_entry(out, &owner);
    case RF_BENCH_REDIS:
        return encode_value(out, "$", member);
    case RF_BENCH_MEMCACHED:
        return encode_value(out, "VA ", member);
    case RF_BENCH_REGISTRY_GRPC:
    case RF_BENCH_GRPC_GO:
        return rf_bench_grpc_message(out, (const char *[]){member->id, config->group, member->addr},
                                     3);
    case RF_BENCH_REGISTRY_HTTP:
    case RF_BENCH_NGINX:
        return (size_t)snprintf((char *)out, RF_BENCH_ANSWER_SIZE_MAX, RF_BENCH_JSON_ANSWER,
                                member->id, member->addr);
    }
    return 0;
}

/* One allocation holds the answers, slots and bytes. */
static struct rf_bench_oracle *allocate(size_t answers_count, size_t draws_count)
{
    struct rf_bench_oracle *oracle = calloc(1, sizeof(*oracle));
    size_t answers_size = answers_count * sizeof(struct rf_bench_answer);
    size_t slots_size = draws_count * sizeof(uint16_t);
    char *memory = malloc(answers_size + slots_size + answers_count * RF_BENCH_ANSWER_SIZE_MAX);
    if (oracle == nullptr || memory == nullptr) {
        free(oracle);
        free(memory);
        return nullptr;
    }
    oracle->memory = memory;
    oracle->answers = (void *)memory;
    oracle->slots = (void *)(memory + answers_size);
    return oracle;
}

/* Every member is in the zone NULL. */
static bool is_in_zone(const struct rf_bench_member *member, const char *zone)
{
    return zone == nullptr || (member->zone != nullptr && strcmp(member->zone, zone) == 0);
}

struct zone_filter {
    struct rf_ring_filter filter;
    const struct rf_weighted_ring *ring;
    const struct rf_bench_member *members;
    const char *zone;
};

static bool accepts_slot(struct rf_ring_filter *filter, uint16_t slot)
{
    const struct zone_filter *self = RF_CONTAINER(filter, struct zone_filter, filter);
    return is_in_zone(&self->members[self->ring->indexes[slot]], self->zone);
}

static bool accepts_any(struct zone_filter *in_zone)
{
    for (size_t slot = 0; slot < rf_ring_slots_count(in_zone->ring->ring); slot++) {
        if (accepts_slot(&in_zone->filter, (uint16_t)slot)) {
            return true;
        }
    }
    return false;
}

/* Sets *zone to NULL if it has no member, because lookups then choose among all members. */
static int find_slots(const struct rf_bench_workload *workload, struct rf_placement_spec spec,
                      const struct rf_bench_member *members, size_t members_count,
                      const char **zone, uint16_t *slots, struct rf_error *err)
{
    size_t draws_count = (size_t)workload->requests_count * workload->config.keys_per_request;
    if (workload->config.protocol == RF_BENCH_CEILING) {
        memset(slots, 0, draws_count * sizeof(*slots));
        return 0;
    }
    struct rf_weighted_member *ring_members = calloc(members_count, sizeof(*ring_members));
    if (ring_members == nullptr) {
        return rf_error_set(err, -ENOMEM, "%zu members: out of memory", members_count);
    }
    for (size_t i = 0; i < members_count; i++) {
        ring_members[i] =
            (struct rf_weighted_member){members[i].id, members[i].hash_key, members[i].replicas,
                                        members[i].disabled_points, members[i].pins};
    }
    struct rf_weighted_ring ring;
    int code = rf_weighted_ring_init(spec, ring_members, members_count, &ring, err);
    free(ring_members);
    if (code < 0) {
        return code;
    }
    struct zone_filter in_zone = {{.accepts = accepts_slot}, &ring, members, *zone};
    if (!accepts_any(&in_zone)) {
        *zone = nullptr;
    }
    for (size_t i = 0; i < draws_count; i++) {
        char key[RF_BENCH_KEY_SIZE];
        rf_bench_key(workload->draws[i], key);
        const uint64_t hash = rf_placement_spec_hash(spec, key, sizeof(key));
        uint16_t slot;
        if (*zone == nullptr) {
            slot = rf_ring_owner(ring.ring, hash);
        } else {
            (void)rf_ring_owners_where(ring.ring, hash, &in_zone.filter, 1, &slot);
        }
        slots[i] = (uint16_t)ring.indexes[slot];
    }
    rf_weighted_ring_fini(&ring);
    return 0;
}

static void fill_answers(struct rf_bench_oracle *oracle, const struct rf_bench_workload *workload,
                         const struct rf_bench_member *members, size_t members_count,
                         uint8_t *bytes)
{
    for (size_t i = 0; i < members_count; i++) {
        size_t size = encode_answer(bytes, &workload->config, oracle->version, &members[i]);
        RF_ASSERT(size > 0 && size <= RF_BENCH_ANSWER_SIZE_MAX);
        oracle->answers[i] = (struct rf_bench_answer){bytes, (uint32_t)size};
        bytes += size;
    }
}

static int compare_answers(const void *left, const void *right)
{
    const struct rf_bench_answer *a = left;
    const struct rf_bench_answer *b = right;
    if (a->size != b->size) {
        return a->size < b->size ? -1 : 1;
    }
    return memcmp(a->bytes, b->bytes, a->size);
}

static void fill_spread_answers(struct rf_bench_oracle *oracle, enum rf_bench_protocol protocol,
                                const struct rf_bench_member *members, const char *zone,
                                uint8_t *bytes)
{
    const size_t head_size = protocol == RF_BENCH_REGISTRY ? RF_WIRE_HEADER_SIZE + 8 : 0;
    oracle->spread_answers = oracle->answers + oracle->answers_count;
    for (size_t i = 0; i < oracle->answers_count; i++) {
        if (is_in_zone(&members[i], zone)) {
            const size_t size = encode_choice(bytes, protocol, oracle->version, &members[i], false);
            oracle->spread_answers[oracle->spread_answers_count++] =
                (struct rf_bench_answer){bytes + head_size, (uint32_t)(size - head_size)};
            bytes += size;
        }
    }
    qsort(oracle->spread_answers, oracle->spread_answers_count, sizeof(struct rf_bench_answer),
          compare_answers);
}

bool rf_bench_oracle_allows_spread(const struct rf_bench_oracle *oracle, struct rf_slice answer)
{
    const struct rf_bench_answer key = {answer.data, (uint32_t)answer.size};
    return oracle->spread_answers_count > 0 &&
           bsearch(&key, oracle->spread_answers, oracle->spread_answers_count, sizeof(key),
                   compare_answers) != nullptr;
}

int rf_bench_oracle_build(const struct rf_bench_workload *workload, struct rf_placement_spec spec,
                          uint64_t version, const struct rf_bench_member *members,
                          size_t members_count, struct rf_bench_oracle **ret_oracle,
                          struct rf_error *err)
{
    const struct rf_bench_workload_config *config = &workload->config;
    size_t draws_count = (size_t)workload->requests_count * config->keys_per_request;
    const size_t answers_count = config->spread ? 2 * members_count : members_count;
    struct rf_bench_oracle *oracle = allocate(answers_count, draws_count);
    if (oracle == nullptr) {
        return rf_error_set(err, -ENOMEM, "answers of %zu members: out of memory", members_count);
    }
    oracle->version = version;
    oracle->ignores_version = config->groups_count > 1;
    oracle->keys_per_request = config->keys_per_request;
    oracle->answers_count = (uint32_t)members_count;
    oracle->id_mask = config->protocol == RF_BENCH_REGISTRY ? UINT32_MAX : 0;
    uint16_t *slots = (void *)(oracle->answers + answers_count);
    const char *zone = config->zone;
    int code = find_slots(workload, spec, members, members_count, &zone, slots, err);
    if (code < 0) {
        rf_bench_oracle_free(oracle);
        return code;
    }
    uint8_t *bytes = (uint8_t *)(slots + draws_count);
    fill_answers(oracle, workload, members, members_count, bytes);
    if (config->spread) {
        fill_spread_answers(oracle, config->protocol, members, zone,
                            bytes + members_count * RF_BENCH_ANSWER_SIZE_MAX);
    }
    *ret_oracle = oracle;
    return 0;
}

void rf_bench_oracle_free(struct rf_bench_oracle *oracle)
{
    if (oracle != nullptr) {
        free(oracle->memory);
        free(oracle);
    }
}

static bool is_name(const char name[REGFAST_NAME_SIZE], const uint8_t *bytes, size_t size)
{
    return memcmp(name, bytes, size) == 0 && name[size] == '\0';
}

bool rf_bench_oracle_has_owner(const struct rf_bench_oracle *oracle, uint32_t position,
                               const struct regfast_owner *owner)
{
    constexpr int ID_SIZE_OFFSET = RF_WIRE_HEADER_SIZE + 8;
    constexpr int ID_OFFSET = ID_SIZE_OFFSET + 1;
    const struct rf_bench_answer *reply = rf_bench_oracle_answer(oracle, position);
    const size_t id_size = reply->bytes[ID_SIZE_OFFSET];
    const size_t addr_offset = ID_OFFSET + id_size;
    return is_name(owner->id, reply->bytes + ID_OFFSET, id_size) &&
           is_name(owner->addr, reply->bytes + addr_offset, reply->size - addr_offset);
}

/* ---- from a registry ---- */

static const char *zone_of(const struct regfast_member *member)
{
    for (size_t i = 0; i < member->meta_count; i++) {
        const struct regfast_meta *pair = &member->meta[i];
        if (strcmp(pair->key, RF_ZONE_KEY) == 0 && strlen(pair->value) < RF_ZONE_SIZE) {
            return pair->value;
        }
    }
    return nullptr;
}

static int build_from_list(const struct rf_bench_workload *workload, struct rf_placement_spec spec,
                           const struct regfast_member_list *list,
                           struct rf_bench_oracle **ret_oracle, struct rf_error *err)
{
    struct rf_bench_member *members = calloc(list->count + 1, sizeof(*members));
    if (members == nullptr) {
        return rf_error_set(err, -ENOMEM, "%zu members: out of memory", list->count);
    }
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (member->in_ring) {
            members[count++] = (struct rf_bench_member){member->id,
                                                        member->addr,
                                                        member->weight,
                                                        member->hash_key,
                                                        member->disabled_points,
                                                        member->pins,
                                                        zone_of(member)};
        }
    }
    int code = count == 0 ? rf_error_set(err, RF_ENOTFOUND, "group '%s' has no member in its ring",
                                         workload->config.group)
                          : rf_bench_oracle_build(workload, spec, list->version, members, count,
                                                  ret_oracle, err);
    free(members);
    return code;
}

static bool is_group_of(const struct rf_bench_workload_config *config, const char *name)
{
    char text[RF_NAME_SIZE_MAX + 1];
    const char *suffix = strrchr(name, '-');
    const uint32_t number = suffix == nullptr ? 0 : (uint32_t)strtoul(suffix + 1, nullptr, 10);
    return strcmp(name, rf_bench_group(config, number, text)) == 0;
}

/* Versions only grow, so their sum changes with each of the workload's groups. */
static int sum_versions(const struct rf_bench_workload *workload, struct regfast_client *client,
                        uint64_t *ret_sum, struct rf_error *err)
{
    char text[REGFAST_ERROR_SIZE];
    struct regfast_group_list *list;
    *ret_sum = 0;
    const int code = regfast_groups(client, &list, text, sizeof(text));
    if (code < 0) {
        return rf_error_set(err, code, "%s", text);
    }
    for (size_t i = 0; i < list->count; i++) {
        if (is_group_of(&workload->config, list->groups[i]->name)) {
            *ret_sum += list->groups[i]->version;
        }
    }
    regfast_group_list_free(list);
    return 0;
}

bool rf_bench_oracle_is_current(const struct rf_bench_workload *workload,
                                struct regfast_client *client, const struct rf_bench_oracle *oracle)
{
    if (oracle->ignores_version) {
        uint64_t sum;
        return sum_versions(workload, client, &sum, nullptr) == 0 && sum == oracle->versions_sum;
    }
    /* While a large ring is rebuilt, lookups have an older version than the list of members. */
    struct regfast_owner owner;
    return regfast_match(client, workload->config.group, "", 0, &owner, nullptr, 0) == 0 &&
           owner.version == oracle->version;
}

int rf_bench_oracle_fetch(const struct rf_bench_workload *workload, struct regfast_client *client,
                          struct rf_bench_oracle **ret_oracle, struct rf_error *err)
{
    char text[REGFAST_ERROR_SIZE], group[RF_NAME_SIZE_MAX + 1];
    uint64_t versions_sum = 0;
    int code =
        workload->config.groups_count > 1 ? sum_versions(workload, client, &versions_sum, err) : 0;
    if (code < 0) {
        return code;
    }
    struct regfast_member_list *list;
    code = regfast_members(client, rf_bench_group(&workload->config, 0, group), &list, text,
                           sizeof(text));
    if (code < 0) {
        return rf_error_set(err, code, "%s", text);
    }
    struct rf_placement_spec spec;
    code = rf_placement_listed_parse(list->placement, &spec, err);
    if (code >= 0) {
        code = build_from_list(workload, spec, list, ret_oracle, err);
    }
    if (code >= 0) {
        (*ret_oracle)->versions_sum = versions_sum;
    }
    regfast_member_list_free(list);
    return code;
}

/* ---- the ceiling ---- */

size_t rf_bench_ceiling_reply(uint8_t *out, size_t out_size, uint32_t keys_per_request)
{
    struct rf_wire_owner owner = owner_of(&rf_bench_ceiling_member);
    if (keys_per_request == 1) {
        return rf_wire_match_reply_encode(out, out_size, 0, RF_BENCH_CEILING_VERSION, &owner);
    }
    struct rf_wire_list list;
    int code = rf_wire_owners_reply_begin(&list, out, out_size, RF_WIRE_MATCH_MANY, 0,
                                          RF_BENCH_CEILING_VERSION);
    for (uint32_t i = 0; code == 0 && i < keys_per_request; i++) {
        code = rf_wire_owners_reply_add(&list, &owner);
    }
    return code == 0 ? rf_wire_list_end(&list, false) : 0;
}
