/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/gossip.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "core/base/container.h"
#include "core/base/random.h"
#include "core/base/text.h"

/* Events lack a node's previous values, so they are kept here. */
struct known_node {
    struct rf_hash_table_link by_name;
    uint64_t generation;
    struct rf_list_link in_registries;
    struct rf_address address;
    enum rf_node_kind kind;
    bool is_older; /* it counts in `older_count` */
    enum rf_member_state state;
    const char *group;
    const char *meta;
    char name[]; /* followed by the two strings above */
};

static struct rf_gossip_source *self_of(const struct rf_source *source)
{
    return RF_CONTAINER(source, struct rf_gossip_source, source);
}

struct rf_source_member rf_gossip_source_member(const struct rf_gossip_member *node)
{
    const char *check = rf_gossip_member_tag(node, RF_CHECK_TAG);
    enum rf_failure failure = RF_FAILURE_ERROR; /* also for a value of a later release */
    (void)rf_failure_parse(rf_slice_text(rf_gossip_member_tag(node, RF_CHECK_FAILURE_TAG)),
                           &failure);
    const bool has_crashed = /* `regfast force-leave` turns it into a planned stop */
        node->state == RF_MEMBER_ALIVE && rf_text_is_equal(check, RF_CHECK_EXITED);
    return (struct rf_source_member){
        .id = node->name,
        .state = has_crashed ? RF_MEMBER_FAILED : node->state,
        .is_unhealthy = rf_text_is_equal(check, RF_CHECK_FAILED),
        .failure = failure,
        .group = rf_gossip_member_tag(node, "group"),
        .addr = rf_gossip_member_tag(node, "addr"),
        .replicas = rf_gossip_member_tag(node, "replicas"),
        .weight = rf_gossip_member_tag(node, "weight"),
        .hash_key = rf_gossip_member_tag(node, "hash-key"),
        .placement = rf_gossip_member_tag(node, "placement"),
        .default_placement = rf_gossip_member_tag(node, RF_PLACEMENT_TAG),
        .output = rf_gossip_member_tag(node, RF_CHECK_OUTPUT_TAG),
        .source = RF_MEMBER_GOSSIP,
    };
}

const char *rf_gossip_source_meta(const struct rf_gossip_member *node,
                                  char buffer[RF_META_TEXT_SIZE])
{
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < node->tags_count && count < RF_META_PAIRS_MAX; i++) {
        const struct rf_gossip_tag *tag = &node->tags[i];
        const struct rf_meta_pair pair = {rf_slice_text(tag->name), rf_slice_text(tag->value)};
        if (!rf_member_tag_is_reserved(pair.key) && rf_meta_pair_check(pair, NULL) == 0 &&
            rf_gossip_member_tag(node, tag->name) == tag->value) { /* of duplicates, only one */
            pairs[count++] = pair;
        }
    }
    const char *meta = NULL;
    return rf_meta_build(pairs, count, buffer, &meta, NULL) == 0 ? meta : NULL;
}

/* ---- known nodes ---- */

static uint64_t hash_of(const struct rf_gossip_source *self, const char *name)
{
    return XXH3_64bits_withSeed(name, strlen(name), self->hash_seed);
}

static struct known_node *find_known(const struct rf_gossip_source *self, const char *name)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&self->nodes, hash_of(self, name));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct known_node *known = RF_CONTAINER(link, struct known_node, by_name);
        if (strcmp(known->name, name) == 0) {
            return known;
        }
    }
    return NULL;
}

static void forget(struct rf_gossip_source *self, struct known_node *known)
{
    if (known != NULL) {
        rf_hash_table_remove(&self->nodes, &known->by_name);
        self->summary.counts[known->kind] -= rf_member_state_is_running(known->state);
        self->summary.older_count -= known->is_older;
        if (known->kind == RF_NODE_REGISTRY) {
            rf_list_remove(&self->registries, &known->in_registries);
            self->summary.registries_version++;
        }
        free(known);
    }
}

static void forget_if_old(struct rf_hash_table_link *link, void *context)
{
    struct rf_gossip_source *self = context;
    struct known_node *known = RF_CONTAINER(link, struct known_node, by_name);
    if (known->generation != self->generation) {
        forget(self, known);
    }
}

static void classify(struct rf_gossip_source *self, const struct rf_gossip_member *node,
                     struct known_node *known)
{
    known->state = node->state;
    if (strcmp(known->group, RF_REGISTRY_GROUP) != 0) {
        known->kind = RF_NODE_SERVICE;
    } else if (rf_gossip_member_tag(node, RF_PEER_TAG) == NULL) {
        known->kind = RF_NODE_GO_REGISTRY;
    } else {
        known->kind = RF_NODE_REGISTRY;
        rf_list_append(&self->registries, &known->in_registries);
        self->summary.registries_version++;
    }
    known->is_older = known->kind == RF_NODE_REGISTRY && rf_member_state_is_running(known->state) &&
                      strcmp(rf_gossip_member_tag(node, RF_PEER_TAG), "1") == 0;
    self->summary.older_count += known->is_older;
    self->summary.counts[known->kind] += rf_member_state_is_running(known->state);
}

static void list_registries(const struct rf_gossip_source *source, bool are_running,
                            struct rf_gossip_registries *registries)
{
    const struct rf_list_link *link = source->registries.last;
    for (; link != NULL && registries->count < RF_GOSSIP_REGISTRIES_MAX; link = link->previous) {
        const struct known_node *known = RF_CONTAINER(link, struct known_node, in_registries);
        if (rf_member_state_is_running(known->state) == are_running) {
            struct rf_gossip_registry *registry = &registries->items[registries->count++];
            (void)snprintf(registry->name, sizeof(registry->name), "%s", known->name);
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

/* Records a node that has a group, and completes its member. Returns 0 or -ENOMEM. */
static int remember(struct rf_gossip_source *self, const struct rf_gossip_member *node,
                    struct rf_source_member *member)
{
    char buffer[RF_META_TEXT_SIZE];
    const char *meta = rf_gossip_source_meta(node, buffer);
    struct known_node *known = malloc(sizeof(*known) + rf_text_size(node->name) +
                                      rf_text_size(member->group) + rf_text_size(meta));
    if (known == NULL || !rf_hash_table_reserve(&self->nodes)) {
        free(known);
        return -ENOMEM;
    }
    struct known_node *before = find_known(self, node->name);
    if (before != NULL && !rf_address_equal(&before->address, &node->address)) {
        member->reason = RF_REASON_REPLACED;
    }
    forget(self, before);
    known->generation = self->generation;
    known->address = node->address;
    char *at = known->name;
    (void)rf_text_put(&at, node->name);
    known->group = rf_text_put(&at, member->group);
    known->meta = rf_text_put(&at, meta);
    rf_hash_table_insert(&self->nodes, &known->by_name, hash_of(self, node->name));
    classify(self, node, known);
    member->meta = known->meta;
    return 0;
}

/* ---- events ---- */

static void release_event(struct rf_gossip_source *self)
{
    if (self->members != &self->single) {
        free(self->members);
    }
    rf_gossip_event_free(self->event);
    rf_gossip_members_free(self->list);
    self->members = NULL;
    self->event = NULL;
    self->list = NULL;
    self->is_event_pending = false;
}

/* Returns 0 or -ENOMEM. */
static int convert(struct rf_gossip_source *self, enum rf_source_event_kind kind,
                   const struct rf_gossip_members *nodes, struct rf_source_event *ret_event)
{
    self->members =
        nodes->count <= 1 ? &self->single : calloc(nodes->count, sizeof(self->members[0]));
    if (self->members == NULL) {
        return -ENOMEM;
    }
    self->summary.version++;
    self->generation += kind == RF_SOURCE_SNAPSHOT;
    for (size_t i = 0; i < nodes->count; i++) {
        self->members[i] = rf_gossip_source_member(&nodes->items[i]);
        if (kind == RF_SOURCE_REMOVE || self->members[i].group == NULL) {
            forget(self, find_known(self, nodes->items[i].name));
        } else if (remember(self, &nodes->items[i], &self->members[i]) < 0) {
            return -ENOMEM;
        }
    }
    if (kind == RF_SOURCE_SNAPSHOT) {
        rf_hash_table_visit(&self->nodes, forget_if_old, self);
    }
    *ret_event =
        (struct rf_source_event){.kind = kind, .members = self->members, .count = nodes->count};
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
    const struct known_node *known = find_known(self, node->name);
    if (known == NULL || rf_text_is_equal(known->group, rf_gossip_member_tag(node, "group"))) {
        return false;
    }
    self->single = (struct rf_source_member){.id = known->name, .group = known->group};
    *ret_event =
        (struct rf_source_event){.kind = RF_SOURCE_REMOVE, .members = &self->single, .count = 1};
    return true;
}

static int next(struct rf_source *source, struct rf_source_event *ret_event)
{
    struct rf_gossip_source *self = self_of(source);
    if (!self->is_event_pending) {
        release_event(self);
        self->event = rf_gossip_event_next(self->gossip);
        if (self->event == NULL) {
            return 0;
        }
    }
    self->is_event_pending = !self->is_event_pending && leaves_group(self, ret_event);
    if (self->is_event_pending) {
        return 1;
    }
    self->summary.is_isolated = self->event->isolated_ns != 0;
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
    return code < 0 ? code : convert(self, RF_SOURCE_SNAPSHOT, self->list, ret_event);
}

static void tick(struct rf_source *source)
{
    struct rf_gossip_source *self = self_of(source);
    rf_gossip_metrics_copy(&self->metrics, self->gossip);
}

void rf_gossip_source_init(struct rf_gossip_source *source)
{
    memset(source, 0, sizeof(*source));
    source->hash_seed = rf_random_seed();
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
    source->generation++;
    rf_hash_table_visit(&source->nodes, forget_if_old, source);
    rf_hash_table_fini(&source->nodes);
}
