/* SPDX-License-Identifier: MIT */
#include "net/source/gossip.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/container.h"
#include "core/base/text.h"
#include "core/value/record.h"

/* Events lack a node's previous values, so they are kept here. */
struct known_node {
    struct rf_map_key key;
    uint64_t generation;
    struct rf_list_link in_registries;
    struct rf_address address;
    enum rf_node_kind kind;
    enum rf_member_state state;
    char group[];
};

static struct rf_gossip_source *self_of(const struct rf_source *source)
{
    return RF_CONTAINER(source, struct rf_gossip_source, source);
}

/* Only the tag `weight` states a weight, because the Go registry's library always sends `replicas`.
 * A registry counts as stating the weight 1, so that it keeps its `replicas` in v2. Otherwise the
 * catalogs of two releases would differ in the group of the registries. */
static void read_weight(const struct rf_gossip_member *node, struct rf_member *member,
                        struct rf_tag_notes *notes)
{
    const char *replicas = rf_gossip_member_tag(node, "replicas");
    const char *weight = rf_gossip_member_tag(node, "weight");
    member->weight = RF_REPLICAS_DEFAULT;
    if (replicas != nullptr && !rf_member_parse_number(replicas, &member->replicas_tag)) {
        notes->invalid_replicas = replicas;
    } else if (replicas != nullptr && member->replicas_tag == 0) {
        member->weight = 0;
        return;
    }
    uint32_t number = 1;
    if (weight != nullptr && (!rf_member_parse_number(weight, &number) || number == 0)) {
        notes->invalid_weight = weight;
    } else if (weight != nullptr || rf_text_is_equal(member->group, RF_REGISTRY_GROUP)) {
        member->has_weight = true;
        member->weight = number;
        member->replicas_tag = replicas != nullptr ? member->replicas_tag : RF_REPLICAS_DEFAULT;
    }
}

struct rf_member rf_gossip_source_member(const struct rf_gossip_member *node,
                                         struct rf_tag_notes *ret_notes)
{
    const char *check = rf_gossip_member_tag(node, RF_CHECK_TAG);
    const bool has_crashed = /* `regfast force-leave` turns it into a planned stop */
        node->state == RF_MEMBER_ALIVE && rf_text_is_equal(check, RF_CHECK_EXITED);
    struct rf_member member = {
        .id = node->name,
        .state = has_crashed ? RF_MEMBER_FAILED : node->state,
        .is_unhealthy = rf_text_is_equal(check, RF_CHECK_FAILED),
        .failure = RF_FAILURE_ERROR, /* also for a value of a later release */
        .output = rf_gossip_member_tag(node, RF_CHECK_OUTPUT_TAG),
        .source = RF_MEMBER_GOSSIP,
    };
    (void)rf_failure_parse(rf_slice_text(rf_gossip_member_tag(node, RF_CHECK_FAILURE_TAG)),
                           &member.failure);
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        const char *text = field->tag != nullptr ? rf_gossip_member_tag(node, field->tag) : nullptr;
        uint32_t number;
        if (text != nullptr && rf_field_is_string(field)) {
            rf_field_set_text(field, &member, text);
        } else if (text != nullptr && rf_member_parse_number(text, &number)) {
            rf_field_set_number(field, &member, number);
        }
    }
    *ret_notes =
        (struct rf_tag_notes){.default_placement = rf_gossip_member_tag(node, RF_PLACEMENT_TAG)};
    read_weight(node, &member, ret_notes);
    member.is_go_registry = rf_text_is_equal(member.group, RF_REGISTRY_GROUP) &&
                            ret_notes->default_placement == nullptr &&
                            member.replicas_tag == RF_REPLICAS_GO;
    return member;
}

const char *rf_gossip_source_meta(const struct rf_gossip_member *node,
                                  char buffer[RF_META_TEXT_SIZE])
{
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < node->tags_count && count < RF_META_PAIRS_MAX; i++) {
        const struct rf_gossip_tag *tag = &node->tags[i];
        const struct rf_meta_pair pair = {rf_slice_text(tag->name), rf_slice_text(tag->value)};
        if (!rf_member_tag_is_reserved(pair.key) && rf_meta_pair_check(pair, nullptr) == 0 &&
            rf_gossip_member_tag(node, tag->name) == tag->value) { /* of duplicates, only one */
            pairs[count++] = pair;
        }
    }
    const char *meta = nullptr;
    return rf_meta_build(pairs, count, buffer, &meta, nullptr) == 0 ? meta : nullptr;
}

/* ---- known nodes ---- */

static void forget(struct rf_gossip_source *self, struct known_node *known)
{
    if (known != nullptr) {
        self->summary.counts[known->kind] -= rf_member_state_is_running(known->state);
        if (known->kind == RF_NODE_REGISTRY) {
            rf_list_remove(&self->registries, &known->in_registries);
            self->summary.registries_version++;
        }
        rf_map_delete(&self->nodes, known);
    }
}

static void classify(struct rf_gossip_source *self, const struct rf_gossip_member *node,
                     struct known_node *known)
{
    known->state = node->state;
    if (strcmp(known->group, RF_REGISTRY_GROUP) != 0) {
        known->kind = RF_NODE_SERVICE;
    } else if (rf_gossip_member_tag(node, RF_PEER_TAG) == nullptr) {
        known->kind = RF_NODE_GO_REGISTRY;
    } else {
        known->kind = RF_NODE_REGISTRY;
        rf_list_append(&self->registries, &known->in_registries);
        self->summary.registries_version++;
    }
    self->summary.counts[known->kind] += rf_member_state_is_running(known->state);
}

static void list_registries(const struct rf_gossip_source *source, bool are_running,
                            struct rf_gossip_registries *registries)
{
    const struct rf_list_link *link = source->registries.last;
    for (; link != nullptr && registries->count < RF_GOSSIP_REGISTRIES_MAX; link = link->previous) {
        const struct known_node *known = RF_CONTAINER(link, struct known_node, in_registries);
        if (rf_member_state_is_running(known->state) == are_running) {
            struct rf_gossip_registry *registry = &registries->items[registries->count++];
            snprintf(registry->name, sizeof(registry->name), "%s", known->key.name);
            registry->address = known->address;
            registry->state = known->state;
        }
    }
}

void rf_gossip_source_registries(const struct rf_gossip_source *source,
                                 struct rf_gossip_registries *ret_registries)
{
    ret_registries->count = 0;
    list_registries(source, true, ret_registries);
    list_registries(source, false, ret_registries);
}

/* Records a node that has a group, and notes a replacement in its member. Returns 0 or -ENOMEM. */
static int remember(struct rf_gossip_source *self, const struct rf_gossip_member *node,
                    struct rf_member *member)
{
    struct known_node *before = rf_map_find(&self->nodes, node->name, nullptr);
    struct known_node *known =
        rf_map_add(&self->nodes, sizeof(*known) + rf_text_size(member->group), node->name, nullptr);
    if (known == nullptr) {
        return -ENOMEM;
    }
    if (before != nullptr && !rf_address_equal(&before->address, &node->address)) {
        member->reason = RF_REASON_REPLACED;
    }
    forget(self, before);
    known->generation = self->generation;
    known->address = node->address;
    memcpy(known->group, member->group, rf_text_size(member->group));
    classify(self, node, known);
    return 0;
}

/* ---- events ---- */

static void release_event(struct rf_gossip_source *self)
{
    while (self->members_count > 0) {
        rf_record_release(self->members[--self->members_count]);
    }
    free((void *)self->members);
    rf_gossip_event_free(self->event);
    rf_gossip_members_free(self->list);
    self->members = nullptr;
    self->event = nullptr;
    self->list = nullptr;
    self->is_event_pending = false;
}

/* Returns 0 or -ENOMEM. */
static int convert(struct rf_gossip_source *self, enum rf_source_event_kind kind,
                   const struct rf_gossip_members *nodes, struct rf_source_event *ret_event)
{
    self->members = calloc(nodes->count + 1, sizeof(const void *) + sizeof(struct rf_tag_notes));
    if (self->members == nullptr) {
        return -ENOMEM;
    }
    struct rf_tag_notes *notes = (struct rf_tag_notes *)(self->members + nodes->count);
    self->summary.version++;
    self->generation += kind == RF_SOURCE_SNAPSHOT;
    for (size_t i = 0; i < nodes->count; i++) {
        char meta[RF_META_TEXT_SIZE];
        struct rf_member member = rf_gossip_source_member(&nodes->items[i], &notes[i]);
        member.meta = rf_gossip_source_meta(&nodes->items[i], meta);
        if (kind == RF_SOURCE_REMOVE || member.group == nullptr) {
            forget(self, rf_map_find(&self->nodes, nodes->items[i].name, nullptr));
        } else if (remember(self, &nodes->items[i], &member) < 0) {
            return -ENOMEM;
        }
        self->members[self->members_count++] = rf_record_new(&member);
        if (self->members[i] == nullptr) {
            return -ENOMEM;
        }
    }
    if (kind == RF_SOURCE_SNAPSHOT) {
        RF_MAP_EACH(known, &self->nodes, struct known_node) {
            if (known->generation != self->generation) {
                forget(self, known);
            }
        }
    }
    *ret_event = (struct rf_source_event){
        .kind = kind, .members = self->members, .notes = notes, .count = nodes->count};
    return 0;
}

/* If the event's node has changed or dropped its group, returns its removal from the old one. */
static bool leaves_group(struct rf_gossip_source *self, struct rf_source_event *ret_event)
{
    if (self->event->kind != RF_GOSSIP_EVENT_MEMBER &&
        self->event->kind != RF_GOSSIP_EVENT_REAPED) {
        return false;
    }
    const struct rf_gossip_member *node = &self->event->members.items[0];
    const struct known_node *known = rf_map_find(&self->nodes, node->name, nullptr);
    if (known == nullptr || rf_text_is_equal(known->group, rf_gossip_member_tag(node, "group"))) {
        return false;
    }
    self->removed = (struct rf_member){.id = known->key.name, .group = known->group};
    self->removed_pointer = &self->removed;
    *ret_event = (struct rf_source_event){
        .kind = RF_SOURCE_REMOVE, .members = &self->removed_pointer, .count = 1};
    return true;
}

static int next(struct rf_source *source, struct rf_source_event *ret_event)
{
    struct rf_gossip_source *self = self_of(source);
    if (!self->is_event_pending) {
        release_event(self);
        self->event = rf_gossip_event_next(self->gossip);
        if (self->event == nullptr) {
            return 0;
        }
    }
    self->is_event_pending = !self->is_event_pending && leaves_group(self, ret_event);
    if (self->is_event_pending) {
        return 1;
    }
    self->summary.is_isolated = self->event->isolated_ns != 0;
    self->summary.verified = self->event->verified;
    self->summary.seeds_count = self->event->seed_registries_count;

    /* An event without members becomes an empty upsert. */
    enum rf_source_event_kind kind = RF_SOURCE_UPSERT;
    switch (self->event->kind) {
    case RF_GOSSIP_EVENT_REAPED:
        kind = RF_SOURCE_REMOVE;
        break;
    case RF_GOSSIP_EVENT_RESYNC:
        kind = RF_SOURCE_SNAPSHOT;
        self->summary.has_exchanged |= self->event->has_exchanged;
        break;
    case RF_GOSSIP_EVENT_JOINED:
        self->summary.has_exchanged = true;
        break;
    case RF_GOSSIP_EVENT_NAME_LOST:
        (void)kill(getpid(), RF_SIGNAL_NAME_LOST); /* a process may always signal itself */
        break;
    case RF_GOSSIP_EVENT_ISOLATION: /* it follows the members of the exchange */
        self->summary.has_exchanged |= self->event->has_exchanged;
        break;
    case RF_GOSSIP_EVENT_MEMBER:
        break;
    }
    const int code = convert(self, kind, &self->event->members, ret_event);
    return code < 0 ? code : 1;
}

static int snapshot(struct rf_source *source, struct rf_source_event *ret_event)
{
    struct rf_gossip_source *self = self_of(source);
    release_event(self);
    const int code = rf_gossip_members(self->gossip, &self->list);
    if (code < 0) {
        return code;
    }
    return convert(self, RF_SOURCE_SNAPSHOT, self->list, ret_event);
}

static void tick(struct rf_source *source)
{
    struct rf_gossip_source *self = self_of(source);
    rf_gossip_metrics_copy(&self->metrics, self->gossip);
}

void rf_gossip_source_init(struct rf_gossip_source *source)
{
    memset(source, 0, sizeof(*source));
    rf_gossip_metrics_init(&source->metrics);
}

struct rf_source *rf_gossip_source_attach(struct rf_gossip_source *source, struct rf_gossip *gossip)
{
    source->gossip = gossip;
    source->source = (struct rf_source){
        .fd = rf_gossip_event_fd(gossip),
        .next = next,
        .snapshot = snapshot,
        .tick = tick,
    };
    return &source->source;
}

void rf_gossip_source_fini(struct rf_gossip_source *source)
{
    release_event(source);
    rf_map_fini(&source->nodes);
    source->registries = (struct rf_list){};
}
