/* SPDX-License-Identifier: MIT */
#include "client/c/calls/register_gossip.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "client/c/calls/find_gossip.h"
#include "client/c/calls/register_options.h"
#include "client/c/connection/registries.h"
#include "client/c/replica/member_list.h"
#include "core/base/entries.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/placement/placement.h"
#include "gossip/base/key.h"

/* Use a free port: a registry or another service may run on the same host. */
#define BIND_DEFAULT ":0"
#define BIND_LOCAL "127.0.0.1:0"
#define BIND_LOCAL_V6 "[::1]:0"

static int check_id(const char *id, struct rf_error *err)
{
    if (id == nullptr) {
        return rf_error_set(err, -EINVAL, "no id: it is required");
    }
    int code = rf_gossip_name_check(id, err);
    return code < 0 ? rf_error_prefix(err, code, "id") : 0;
}

/* Validates and stores the tag values. A registry could not report a rejected tag to the caller. */
static int tags_set(struct regfast_registration *registration,
                    const struct regfast_register_options *options, struct rf_error *err)
{
    if (options->group == nullptr) {
        return rf_error_set(err, -EINVAL, "no group: it is required");
    }
    struct rf_member member = rf_member_from_options(options);
    member.weight = RF_REPLICAS_DEFAULT;
    int code = rf_member_check(&member, err);
    if (code == 0 && options->placement != nullptr) {
        struct rf_placement_spec spec;
        code = rf_placement_spec_parse(options->placement, &spec, err);
    }
    if (code < 0) {
        return code;
    }
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        char *value = registration->values[field - rf_member_fields];
        if (field->tag != nullptr && rf_field_is_set(field, &member) && rf_field_is_string(field)) {
            strcpy(value, rf_field_text(field, &member));
        } else if (field->tag != nullptr && rf_field_is_set(field, &member)) {
            snprintf(value, sizeof(registration->values[0]), "%u",
                     (unsigned)rf_field_number(field, &member));
        }
    }
    if (options->weight > 0) {
        snprintf(registration->weight, RF_WEIGHT_TEXT_SIZE, "%u", options->weight);
    }
    return 0;
}

/* Of the encoded tags, and of what the gossip node may add to them. */
constexpr int HEAD_SIZE = 4;
constexpr int CHECK_SIZE = 13;
constexpr int REPLICAS_SIZE = 14;
constexpr int WEIGHT_TAGS_SIZE = 14;
constexpr int NEXT_WEIGHT_SIZE = 18;
constexpr int HOST_SIZE = 49;

/* An upper bound on the encoded size of tags. */
static size_t tags_size(const struct rf_gossip_tag *tags, size_t count)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        const size_t name_size = strlen(tags[i].name);
        const size_t value_size = strlen(tags[i].value);
        size += name_size + (name_size < 32 ? 1 : 3) + value_size + (value_size < 32 ? 1 : 3);
    }
    return size;
}

/* Appends the tag to `count` others, unless there is no room or the user has it. Returns the new
 * count. */
static size_t add_slow_start_tag(struct regfast_registration *registration, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(registration->tags[i].name, RF_SLOW_START_KEY) == 0) {
            return count;
        }
    }
    char *text = registration->slow_start_text;
    snprintf(text, sizeof(registration->slow_start_text), "%u", registration->slow_start_percent);
    registration->tags[count] = (struct rf_gossip_tag){RF_SLOW_START_KEY, text};
    const size_t size = tags_size(registration->tags, count + 1) + HEAD_SIZE + CHECK_SIZE +
                        (registration->addr[0] == ':' ? HOST_SIZE : 0);
    return size <= RF_GOSSIP_META_SIZE_MAX ? count + 1 : count;
}

/* Fills registration->tags and returns their number. */
static size_t list_tags(struct regfast_registration *registration)
{
    const char *weight = registration->weight;
    size_t count = 0;
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        const char *value = registration->values[field - rf_member_fields];
        if (value[0] != '\0') {
            registration->tags[count++] = (struct rf_gossip_tag){field->tag, value};
        }
    }
    if (weight[0] != '\0') {
        registration->tags[count++] = (struct rf_gossip_tag){"replicas", weight};
        registration->tags[count++] = (struct rf_gossip_tag){"weight", weight};
    }
    const struct rf_meta_strings *meta = &registration->meta;
    for (size_t i = 0; i < meta->count; i++) {
        registration->tags[count++] = (struct rf_gossip_tag){meta->keys[i], meta->values[i]};
    }
    return registration->slow_start_percent > 0 ? add_slow_start_tag(registration, count) : count;
}

/* Adds the metadata to the tags. It must leave room for the tags that may be set later. */
static int meta_tags_set(struct regfast_registration *registration,
                         const struct regfast_register_options *options, struct rf_error *err)
{
    char buffer[RF_META_TEXT_SIZE];
    const char *meta = nullptr;
    const int code = rf_register_read_meta(options, buffer, &meta, err);
    if (code < 0 || meta == nullptr) {
        return code;
    }
    const size_t own_count = list_tags(registration);
    const size_t used = tags_size(registration->tags, own_count) + HEAD_SIZE + CHECK_SIZE +
                        (options->weight == 0 ? REPLICAS_SIZE : 0) + WEIGHT_TAGS_SIZE +
                        (registration->handover != nullptr ? NEXT_WEIGHT_SIZE : 0) +
                        (registration->addr[0] == ':' ? HOST_SIZE : 0);
    rf_meta_split(meta, &registration->meta);
    for (size_t i = 0; i < registration->meta.count; i++) {
        if (rf_member_tag_is_reserved(rf_slice_text(registration->meta.keys[i]))) {
            return rf_error_set(err, -EINVAL,
                                "meta: key %s is a reserved gossip tag; choose another key",
                                RF_QUOTED(registration->meta.keys[i]));
        }
    }
    const size_t size =
        tags_size(registration->tags + own_count, list_tags(registration) - own_count);
    if (used + size > RF_GOSSIP_META_SIZE_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "meta needs %zu bytes of gossip tags, but only %zu of %d are free; "
                            "shorten it, or register by lease",
                            size,
                            used < RF_GOSSIP_META_SIZE_MAX ? RF_GOSSIP_META_SIZE_MAX - used : 0,
                            RF_GOSSIP_META_SIZE_MAX);
    }
    return 0;
}

int rf_register_gossip_status(struct regfast_registration *registration,
                              struct rf_gossip_status *ret_status)
{
    int code = rf_gossip_get_status(registration->gossip, ret_status);
    if (code == 0 && ret_status->addr.ip_size > 0) {
        (void)rf_address_format(&ret_status->addr, registration->advertised_addr);
    }
    return code;
}

/* Fills in everything but the seeds and the key. */
static int configure(struct regfast_registration *registration,
                     const struct regfast_register_options *options,
                     struct rf_gossip_config *ret_config, struct rf_error *err)
{
    int code;
    if ((code = check_id(options->id, err)) < 0 ||
        (code = rf_register_read_addr(options->addr, registration->addr, err)) < 0 ||
        (code = rf_register_check_weight(options->weight, 1, err)) < 0 ||
        (code = tags_set(registration, options, err)) < 0 ||
        (code = meta_tags_set(registration, options, err)) < 0) {
        return code;
    }
    *ret_config = (struct rf_gossip_config){
        .profile = RF_GOSSIP_LAN,
        .keyring_file = options->gossip->keyring_file,
        .label = options->gossip->label,
        .name = options->id,
        .bind = options->gossip->bind == nullptr ? BIND_DEFAULT : options->gossip->bind,
        .advertise = options->gossip->bind_advertise,
        .tags = registration->tags,
        .tags_count = list_tags(registration),
        .find_gossip = rf_client_find_gossip,
        .finds_server = true,
        .waits_for_name = true,
        .checks_weight = true,
        .starts_draining = registration->handover != nullptr || options->slow_start_ms > 0,
        .starts_unhealthy = options->starts_unhealthy != 0,
        .on_state_context = registration,
    };
    if (options->gossip->encryption != nullptr &&
        rf_encryption_parse(options->gossip->encryption, &ret_config->encryption, err) < 0) {
        return -EINVAL;
    }
    return options->gossip->profile == nullptr
               ? 0
               : rf_gossip_profile_parse(options->gossip->profile, &ret_config->profile, err);
}

static bool are_local(const char *const *seeds, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!rf_entry_is_loopback(seeds[i])) {
            return false;
        }
    }
    return true;
}

int rf_register_start_gossip(struct regfast_registration *registration,
                             const struct regfast_register_options *options, char *registries,
                             void (*on_state)(void *context, enum rf_gossip_state state),
                             rf_server_callback *on_server, struct rf_error *err)
{
    const char *seeds[RF_GOSSIP_SEEDS_MAX];
    uint8_t key_bytes[RF_KEY_SIZE_MAX];
    struct rf_gossip_key key = {.bytes = key_bytes};
    struct rf_gossip_config config;
    int seeds_count = rf_entries_split(registries, RF_GOSSIP_SEEDS_MAX, seeds, err);
    if (seeds_count < 0) {
        return rf_error_prefix(err, seeds_count, "registries: expected HOST:PORT,...");
    }
    int code = configure(registration, options, &config, err);
    if (code < 0) {
        return code;
    }
    config.on_state = on_state;
    config.on_server = on_server;
    config.seeds = seeds;
    config.seeds_count = (size_t)seeds_count;
    if (options->gossip->bind == nullptr && options->gossip->bind_advertise == nullptr &&
        are_local(seeds, config.seeds_count)) {
        config.bind = seeds_count > 0 && seeds[0][0] == '[' ? BIND_LOCAL_V6 : BIND_LOCAL;
        config.widens_bind = true;
    }
    if (options->gossip->encrypt != nullptr) {
        code = rf_key_parse(options->gossip->encrypt, strlen(options->gossip->encrypt), key_bytes,
                            err);
        if (code < 0) {
            return rf_error_prefix(err, code, "encrypt");
        }
        key.size = (size_t)code;
        config.keys = &key;
        config.keys_count = 1;
    }
    code = rf_gossip_start(&config, &registration->gossip, err);
    if (code == 0) {
        struct rf_gossip_status status;
        strcpy(registration->advertised_addr, registration->addr);
        /* After a failure, a later call updates the address. */
        (void)rf_register_gossip_status(registration, &status);
    }
    return code;
}

int rf_register_find_registries(void *context, char *text, size_t size)
{
    struct regfast_registration *registration = context;
    struct rf_gossip_members *nodes = nullptr;
    if (atomic_load(&registration->state) == REGFAST_REGISTRATION_JOINING ||
        rf_gossip_members(registration->gossip, &nodes) < 0) {
        return -EAGAIN;
    }
    size_t count = 0;
    size_t used = 0;
    bool has_go_registry = false;
    for (size_t i = 0; i < nodes->count; i++) {
        const struct rf_gossip_member *node = &nodes->items[i];
        const char *addr = rf_gossip_member_tag(node, "addr");
        if (node->state != RF_MEMBER_ALIVE || addr == nullptr ||
            !rf_text_is_equal(rf_gossip_member_tag(node, "group"), RF_REGISTRY_GROUP)) {
            continue;
        }
        has_go_registry |= rf_gossip_member_tag(node, RF_PLACEMENT_TAG) == nullptr;
        if (count < RF_REGISTRIES_CONFIGURED_MAX && used + 1 + strlen(addr) < size) {
            used +=
                (size_t)snprintf(text + used, size - used, "%s%s", count++ > 0 ? "," : "", addr);
        }
    }
    rf_gossip_members_free(nodes);
    return has_go_registry ? -EPERM : count > 0 ? 0 : REGFAST_EUNAVAILABLE;
}

/* ---- the transport of the lifecycle ---- */

static void report_state(void *context, struct rf_lifecycle *life)
{
    struct regfast_registration *registration = context;
    const int state = atomic_load(&registration->state);
    if (state == REGFAST_REGISTRATION_JOINED || state == REGFAST_REGISTRATION_WAITING) {
        rf_lifecycle_stored(life, life->fields.weights, state == REGFAST_REGISTRATION_WAITING);
    } else {
        rf_lifecycle_lost(life);
    }
}

/* It also withdraws the next weight. */
static int send_weight(struct regfast_registration *registration, const struct rf_lifecycle *life,
                       struct rf_error *err)
{
    const struct rf_weights weights = life->fields.weights;
    registration->slow_start_percent = weights.slow_start_percent;
    registration->weight[0] = '\0';
    if (weights.weight != RF_WEIGHT_BY_DEFAULT) {
        snprintf(registration->weight, sizeof(registration->weight), "%d", weights.weight);
    }
    return rf_gossip_set_tags(registration->gossip, registration->tags, list_tags(registration),
                              err);
}

static int publish(void *context, const struct rf_lifecycle *life, unsigned parts,
                   struct rf_error *err)
{
    struct regfast_registration *registration = context;
    int code = 0;
    if ((parts & RF_PUBLISH_WEIGHT) != 0 && (code = send_weight(registration, life, err)) == 0) {
        rf_runner_wake(registration->runner); /* so that it learns that the weight is stored */
    }
    if (code == 0 && (parts & RF_PUBLISH_NEXT_WEIGHT) != 0) {
        code =
            rf_gossip_set_next_weight(registration->gossip, life->fields.weights.next_weight, err);
    }
    if (code == 0 && (parts & RF_PUBLISH_HEALTH) != 0) {
        /* A node is listed in RF_PHASE_READING too, in which the lifecycle has no fields. */
        struct rf_gossip_health health = {.is_unhealthy = life->health.is_unhealthy,
                                          .failure = life->health.failure};
        memcpy(health.output, life->health.output, sizeof(health.output) - 1);
        code = rf_gossip_set_health(registration->gossip, &health, err);
    }
    return code;
}

struct rf_runner_transport rf_register_gossip_transport(struct regfast_registration *registration)
{
    return (struct rf_runner_transport){registration, report_state, publish};
}
