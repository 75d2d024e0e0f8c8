/* SPDX-License-Identifier: MIT */
#include "bench/load/oracle.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/catalog/weighted.h"
#include "core/value/member.h"
#include "core/wire/wire.h"

enum { ANSWER_SIZE_MAX = 3 * RF_NAME_SIZE_MAX + 32 }; /* the longest is gRPC's: id, group, addr */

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

static size_t encode_answer(uint8_t out[ANSWER_SIZE_MAX],
                            const struct rf_bench_workload_config *config, uint64_t version,
                            const struct rf_bench_member *member)
{
    struct rf_wire_owner owner = owner_of(member);
    switch (config->protocol) {
    case RF_BENCH_REGISTRY:
    case RF_BENCH_CEILING:
        return config->keys_per_request == 1
                   ? rf_wire_match_reply_encode(out, ANSWER_SIZE_MAX, 0, version, &owner)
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
        return (size_t)snprintf((char *)out, ANSWER_SIZE_MAX, RF_BENCH_JSON_ANSWER, member->id,
                                member->addr);
    }
    return 0;
}

/* One allocation holds the answers, slots and bytes. */
static struct rf_bench_oracle *allocate(size_t members_count, size_t draws_count)
{
    struct rf_bench_oracle *oracle = calloc(1, sizeof(*oracle));
    size_t answers_size = members_count * sizeof(struct rf_bench_answer);
    size_t slots_size = draws_count * sizeof(uint16_t);
    char *memory = malloc(answers_size + slots_size + members_count * ANSWER_SIZE_MAX);
    if (oracle == NULL || memory == NULL) {
        free(oracle);
        free(memory);
        return NULL;
    }
    oracle->memory = memory;
    oracle->answers = (void *)memory;
    oracle->slots = (void *)(memory + answers_size);
    return oracle;
}

static int find_slots(const struct rf_bench_workload *workload, struct rf_placement_spec spec,
                      const struct rf_bench_member *members, size_t members_count, uint16_t *slots,
                      struct rf_error *err)
{
    size_t draws_count = (size_t)workload->requests_count * workload->config.keys_per_request;
    if (workload->config.protocol == RF_BENCH_CEILING) {
        memset(slots, 0, draws_count * sizeof(*slots));
        return 0;
    }
    struct rf_weighted_member *ring_members = calloc(members_count, sizeof(*ring_members));
    if (ring_members == NULL) {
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
    for (size_t i = 0; i < draws_count; i++) {
        char key[RF_BENCH_KEY_SIZE];
        rf_bench_key(workload->draws[i], key);
        const uint64_t hash = rf_placement_spec_hash(spec, key, sizeof(key));
        slots[i] = (uint16_t)ring.indexes[rf_ring_owner(ring.ring, hash)];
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
        RF_ASSERT(size > 0 && size <= ANSWER_SIZE_MAX);
        oracle->answers[i] = (struct rf_bench_answer){bytes, (uint32_t)size};
        bytes += size;
    }
}

int rf_bench_oracle_build(const struct rf_bench_workload *workload, struct rf_placement_spec spec,
                          uint64_t version, const struct rf_bench_member *members,
                          size_t members_count, struct rf_bench_oracle **ret_oracle,
                          struct rf_error *err)
{
    const struct rf_bench_workload_config *config = &workload->config;
    size_t draws_count = (size_t)workload->requests_count * config->keys_per_request;
    struct rf_bench_oracle *oracle = allocate(members_count, draws_count);
    if (oracle == NULL) {
        return rf_error_set(err, -ENOMEM, "answers of %zu members: out of memory", members_count);
    }
    oracle->version = version;
    oracle->ignores_version = config->groups_count > 1;
    oracle->keys_per_request = config->keys_per_request;
    oracle->answers_count = (uint32_t)members_count;
    oracle->id_mask = config->protocol == RF_BENCH_REGISTRY ? UINT32_MAX : 0;
    uint16_t *slots = (uint16_t *)(void *)((char *)oracle->memory +
                                           members_count * sizeof(struct rf_bench_answer));
    int code = find_slots(workload, spec, members, members_count, slots, err);
    if (code < 0) {
        rf_bench_oracle_free(oracle);
        return code;
    }
    fill_answers(oracle, workload, members, members_count, (uint8_t *)(slots + draws_count));
    *ret_oracle = oracle;
    return 0;
}

void rf_bench_oracle_free(struct rf_bench_oracle *oracle)
{
    if (oracle != NULL) {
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
    enum { ID_SIZE_OFFSET = RF_WIRE_HEADER_SIZE + 8, ID_OFFSET = ID_SIZE_OFFSET + 1 };
    const struct rf_bench_answer *reply = rf_bench_oracle_answer(oracle, position);
    const size_t id_size = reply->bytes[ID_SIZE_OFFSET];
    const size_t addr_offset = ID_OFFSET + id_size;
    return is_name(owner->id, reply->bytes + ID_OFFSET, id_size) &&
           is_name(owner->addr, reply->bytes + addr_offset, reply->size - addr_offset);
}

/* ---- from a registry ---- */

static int build_from_list(const struct rf_bench_workload *workload, struct rf_placement_spec spec,
                           const struct regfast_member_list *list,
                           struct rf_bench_oracle **ret_oracle, struct rf_error *err)
{
    struct rf_bench_member *members = calloc(list->count + 1, sizeof(*members));
    if (members == NULL) {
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
                                                        member->pins};
        }
    }
    int code = count == 0 ? rf_error_set(err, RF_ENOTFOUND, "group '%s' has no member in its ring",
                                         workload->config.group)
                          : rf_bench_oracle_build(workload, spec, list->version, members, count,
                                                  ret_oracle, err);
    free(members);
    return code;
}

int rf_bench_oracle_fetch(const struct rf_bench_workload *workload, struct regfast_client *client,
                          struct rf_bench_oracle **ret_oracle, struct rf_error *err)
{
    char text[REGFAST_ERROR_SIZE], group[RF_NAME_SIZE_MAX + 1];
    struct regfast_member_list *list;
    int code = regfast_members(client, rf_bench_group(&workload->config, 0, group), &list, text,
                               sizeof(text));
    if (code < 0) {
        return rf_error_set(err, code, "%s", text);
    }
    struct rf_placement_spec spec;
    code = rf_placement_listed_parse(list->placement, &spec, err);
    if (code >= 0) {
        code = build_from_list(workload, spec, list, ret_oracle, err);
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
