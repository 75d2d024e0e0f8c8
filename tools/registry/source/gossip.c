/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/gossip.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/container.h"

static struct rf_gossip_source *self_of(const struct rf_source *source)
{
    return RF_CONTAINER(source, struct rf_gossip_source, source);
}

struct rf_source_member rf_gossip_source_member(const struct rf_gossip_member *node)
{
    const char *check = rf_gossip_member_tag(node, RF_CHECK_TAG);
    return (struct rf_source_member){
        .id = node->name,
        .state = node->state,
        .is_unhealthy = check != NULL && strcmp(check, RF_CHECK_FAILED) == 0,
        .group = rf_gossip_member_tag(node, "group"),
        .addr = rf_gossip_member_tag(node, "addr"),
        .replicas = rf_gossip_member_tag(node, "replicas"),
        .weight = rf_gossip_member_tag(node, "weight"),
        .hash_key = rf_gossip_member_tag(node, "hash-key"),
        .placement = rf_gossip_member_tag(node, "placement"),
        .default_placement = rf_gossip_member_tag(node, RF_PLACEMENT_TAG),
    };
}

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
    for (size_t i = 0; i < nodes->count; i++) {
        self->members[i] = rf_gossip_source_member(&nodes->items[i]);
    }
    *ret_event = (struct rf_source_event){kind, self->members, nodes->count};
    return 0;
}

static int next(struct rf_source *source, struct rf_source_event *ret_event)
{
    struct rf_gossip_source *self = self_of(source);
    release_event(self);
    self->event = rf_gossip_event_next(self->gossip);
    if (self->event == NULL) {
        return 0;
    }
    self->freshness.stale_since_ns = self->event->isolated_ns;

    /* An event without members becomes an empty upsert. */
    enum rf_source_event_kind kind = RF_SOURCE_UPSERT;
    switch (self->event->kind) {
    case RF_GOSSIP_EVENT_REAPED:
        kind = RF_SOURCE_REMOVE;
        break;
    case RF_GOSSIP_EVENT_RESYNC:
        kind = RF_SOURCE_SNAPSHOT;
        break;
    case RF_GOSSIP_EVENT_JOINED:
        self->freshness.is_synced = true;
        break;
    case RF_GOSSIP_EVENT_NAME_LOST:
        (void)kill(getpid(), RF_SIGNAL_NAME_LOST); /* a process may always signal itself */
        break;
    case RF_GOSSIP_EVENT_MEMBER:
    case RF_GOSSIP_EVENT_ISOLATION:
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

static struct rf_source_freshness freshness(const struct rf_source *source)
{
    return self_of(source)->freshness;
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
        .freshness = freshness,
        .tick = tick,
    };
    return &source->source;
}

void rf_gossip_source_fini(struct rf_gossip_source *source)
{
    release_event(source);
}
