/* SPDX-License-Identifier: MIT */
#include "client/c/replica/member_list.h"

#include <stdlib.h>

#include "core/base/text.h"
#include "core/placement/placement.h"
#include "core/value/meta.h"
#include "core/wire/wire.h"

void rf_member_list_measure(struct rf_member_list_builder *builder, const struct rf_member *member)
{
    struct rf_meta_pair pair;
    for (const char *at = member->meta; rf_meta_next(&at, &pair);) {
        builder->pairs_count++;
    }
    builder->members_count++;
    builder->strings_size += rf_fields_size(rf_member_fields, member);
}

struct regfast_member_list *rf_member_list_allocate(struct rf_member_list_builder *builder,
                                                    uint64_t version, uint64_t digest,
                                                    const char *placement)
{
    struct regfast_member_list *list = malloc(
        sizeof(*list) + builder->members_count * (sizeof(struct regfast_member) + sizeof(void *)) +
        builder->pairs_count * sizeof(struct regfast_meta) + builder->strings_size +
        rf_text_size(placement));
    if (list == nullptr) {
        return nullptr;
    }
    builder->list = list;
    builder->next_member = (struct regfast_member *)(list + 1);
    builder->pointers = (void *)(builder->next_member + builder->members_count);
    builder->next_pair = (struct regfast_meta *)(builder->pointers + builder->members_count);
    builder->next_string = (char *)(builder->next_pair + builder->pairs_count);
    *list = (struct regfast_member_list){.version = rf_wire_version_number(version),
                                         .fencing_token = rf_wire_fencing_token(version),
                                         .digest = digest,
                                         .members = builder->pointers};
    list->placement = rf_text_put(&builder->next_string, placement);
    return list;
}

void rf_member_list_add(struct rf_member_list_builder *builder, const struct rf_member *member)
{
    struct rf_meta_strings meta;
    rf_meta_split(member->meta, &meta);
    struct regfast_member *out = builder->next_member++;
    *out = (struct regfast_member){
        .weight = member->weight,
        .state = (enum regfast_member_state)member->state,
        .health = member->is_unhealthy ? REGFAST_UNHEALTHY : REGFAST_HEALTHY,
        .in_ring = rf_member_is_in_ring(member),
        .meta = builder->next_pair,
        .meta_count = meta.count,
        .source = (enum regfast_source)member->source,
        .reason = (enum regfast_reason)member->reason,
        .since_ms = member->since_ms,
        .instance = member->instance,
        .ttl_s = member->ttl_s,
        .next_weight = rf_member_next_weight(member),
        .failure = (enum regfast_failure)member->failure,
        .load = member->load,
        .marked_weight = member->marked_weight,
    };
    char **strings = &builder->next_string;
    out->id = rf_text_put(strings, member->id);
    out->addr = rf_text_put(strings, member->addr);
    out->hash_key = rf_text_put(strings, member->hash_key);
    out->output = rf_text_put(strings, member->output);
    out->disabled_points = rf_text_put(strings, member->disabled_points);
    out->pins = rf_text_put(strings, member->pins);
    for (size_t i = 0; i < meta.count; i++, builder->next_pair++) {
        builder->next_pair->key = rf_text_put(strings, meta.keys[i]);
        builder->next_pair->value = rf_text_put(strings, meta.values[i]);
    }
    builder->list->panic |= member->in_panic;
    builder->pointers[builder->list->count++] = out;
}

struct rf_member rf_member_from_public(const struct regfast_member *member)
{
    return (struct rf_member){
        .id = member->id,
        .addr = member->addr,
        .hash_key = member->hash_key,
        .output = member->output,
        .disabled_points = member->disabled_points,
        .pins = member->pins,
        .marked_weight = member->marked_weight,
        .load = member->load,
        .instance = member->instance,
        .ttl_s = member->ttl_s,
        .weight = member->weight,
        .is_unhealthy = member->health == REGFAST_UNHEALTHY,
        .failure = (enum rf_failure)member->failure,
        .in_panic = member->health == REGFAST_UNHEALTHY && member->in_ring,
        .state = (enum rf_member_state)member->state,
        .source = (enum rf_member_source)member->source,
        .reason = (enum rf_member_reason)member->reason,
        .since_ms = member->since_ms,
    };
}

uint32_t rf_public_default_weight(const struct regfast_member_list *list)
{
    struct rf_placement_spec spec;
    if (rf_placement_listed_parse(list->placement, &spec, nullptr) < 0) {
        return 1;
    }
    const unsigned source = list->count > 0 ? list->members[0]->source : RF_MEMBER_LEASE;
    return rf_default_weight(spec.placement, (enum rf_member_source)source);
}

struct rf_member rf_member_from_options(const struct regfast_register_options *options)
{
    return (struct rf_member){
        .id = options->id,
        .group = options->group,
        .addr = options->addr,
        .hash_key = options->hash_key,
        .placement = options->placement,
        .weight = options->weight,
        .has_weight = options->weight > 0,
        .is_unhealthy = options->starts_unhealthy != 0,
        .failure = options->starts_unhealthy != 0 ? RF_FAILURE_NEVER_PASSED : RF_FAILURE_ERROR,
    };
}

void regfast_member_list_free(struct regfast_member_list *list)
{
    free(list);
}

const char *regfast_failure_name(enum regfast_failure failure)
{
    return rf_failure_name(failure);
}

const char *regfast_source_name(enum regfast_source source)
{
    return rf_member_source_name(source);
}

const char *regfast_reason_name(enum regfast_reason reason)
{
    return rf_member_reason_name(reason);
}

const char *rf_public_meta_zone(const struct regfast_meta *meta, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(meta[i].key, RF_ZONE_KEY) == 0 && meta[i].value != nullptr) {
            return meta[i].value;
        }
    }
    return "";
}
