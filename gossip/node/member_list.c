/* SPDX-License-Identifier: MIT */
#include "gossip/node/member_list.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/container.h"
#include "gossip/codec/tags.h"

/* Sizes of the sections of a block, which are: event, members, tags, text. */
struct measure {
    size_t members_count;
    size_t tags_count;
    size_t text_size;
};

/* Write positions in each section. */
struct writer {
    struct rf_gossip_member *members;
    struct rf_gossip_tag *tags;
    char *text;
};

static_assert(sizeof(struct rf_gossip_event) % alignof(struct rf_gossip_member) == 0, "aligned");
static_assert(sizeof(struct rf_gossip_member) % alignof(struct rf_gossip_tag) == 0, "aligned");

static struct rf_slice meta_of(const struct rf_serf_member_view *member)
{
    return rf_slice(member->meta, member->meta_size);
}

static void measure_member(struct measure *measure, const struct rf_serf_member_view *member)
{
    measure->members_count++;
    measure->text_size += member->name_size + 1;
    struct rf_tags_cursor cursor = rf_tags_begin(meta_of(member));
    struct rf_tag tag;
    while (rf_tags_next(&cursor, &tag)) {
        measure->tags_count++;
        measure->text_size += tag.name.size + 1 + tag.value.size + 1;
    }
}

/* An embedded NUL becomes byte 1, so that validation rejects it and the string is not truncated. */
static const char *write_text(struct writer *writer, struct rf_slice text)
{
    char *start = writer->text;
    for (size_t i = 0; i < text.size; i++) {
        start[i] = text.data[i] == 0 ? '\1' : (char)text.data[i];
    }
    start[text.size] = '\0';
    writer->text += text.size + 1;
    return start;
}

enum rf_member_state rf_member_state_of(enum rf_serf_status status)
{
    switch (status) {
    case RF_SERF_ALIVE:
        return RF_MEMBER_ALIVE;
    case RF_SERF_LEAVING:
        return RF_MEMBER_LEAVING;
    case RF_SERF_LEFT:
        return RF_MEMBER_LEFT;
    case RF_SERF_NONE: /* never seen alive */
    case RF_SERF_FAILED:
        return RF_MEMBER_FAILED;
    }
    return RF_MEMBER_FAILED;
}

static void write_member(struct writer *writer, const struct rf_serf_member_view *member)
{
    struct rf_gossip_tag *tags = writer->tags;
    size_t tags_count = 0;
    struct rf_tags_cursor cursor = rf_tags_begin(meta_of(member));
    struct rf_tag tag;
    while (rf_tags_next(&cursor, &tag)) {
        tags[tags_count].name = write_text(writer, tag.name);
        tags[tags_count].value = write_text(writer, tag.value);
        tags_count++;
    }
    writer->tags += tags_count;
    *writer->members++ = (struct rf_gossip_member){
        .name = write_text(writer, rf_slice(member->name, member->name_size)),
        .address = member->address,
        .state = rf_member_state_of(member->status),
        .tags = tags,
        .tags_count = tags_count,
    };
}

/* Allocates an event for the measured members, and points `ret_writer` at its sections. */
static struct rf_gossip_event *event_new(enum rf_gossip_event_kind kind,
                                         const struct measure *measure, struct writer *ret_writer)
{
    size_t members_size = measure->members_count * sizeof(struct rf_gossip_member);
    size_t tags_size = measure->tags_count * sizeof(struct rf_gossip_tag);
    struct rf_gossip_event *event =
        malloc(sizeof(*event) + members_size + tags_size + measure->text_size);
    if (event != nullptr) {
        char *at = (char *)(event + 1);
        ret_writer->members = (void *)at;
        ret_writer->tags = (void *)(at + members_size);
        ret_writer->text = at + members_size + tags_size;
        *event = (struct rf_gossip_event){.kind = kind,
                                          .members = {measure->members_count, ret_writer->members}};
    }
    return event;
}

struct rf_gossip_event *rf_member_event_resync_new(const struct rf_serf *serf)
{
    struct measure measure = {};
    struct rf_serf_member_view member;
    size_t cursor = 0;
    while (rf_serf_member_next(serf, &cursor, &member)) {
        measure_member(&measure, &member);
    }
    struct writer writer = {};
    struct rf_gossip_event *event = event_new(RF_GOSSIP_EVENT_RESYNC, &measure, &writer);
    if (event == nullptr) {
        return nullptr;
    }
    cursor = 0;
    while (rf_serf_member_next(serf, &cursor, &member)) {
        write_member(&writer, &member);
    }
    RF_ASSERT(writer.members == event->members.items + event->members.count);
    return event;
}

struct rf_gossip_event *rf_member_event_new(enum rf_gossip_event_kind kind,
                                            const struct rf_serf_member_view *member)
{
    struct measure measure = {};
    if (member != nullptr) {
        measure_member(&measure, member);
    }
    struct writer writer = {};
    struct rf_gossip_event *event = event_new(kind, &measure, &writer);
    if (event != nullptr && member != nullptr) {
        write_member(&writer, member);
    }
    return event;
}

const char *rf_gossip_member_tag(const struct rf_gossip_member *member, const char *name)
{
    /* The last duplicate wins, as in the map that Go peers build. */
    for (size_t i = member->tags_count; i > 0; i--) {
        if (strcmp(member->tags[i - 1].name, name) == 0) {
            return member->tags[i - 1].value;
        }
    }
    return nullptr;
}

void rf_gossip_members_free(struct rf_gossip_members *members)
{
    if (members != nullptr) {
        free(RF_CONTAINER(members, struct rf_gossip_event, members));
    }
}

void rf_gossip_event_free(struct rf_gossip_event *event)
{
    free(event);
}
