/* SPDX-License-Identifier: MIT */
#include "core/reconcile/drains.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"

/* A member's fields as its source reported them, before the drain mark replaced them. */
struct reported {
    enum rf_member_state state;
    enum rf_member_reason reason;
    uint32_t weight;
    uint64_t since_ms;
    char output[RF_OUTPUT_SIZE_MAX + 1];
};

struct mark {
    struct rf_map_key key;
    struct rf_drain drain;
    struct reported reported;
    char texts[];
};

static struct mark *find(const struct rf_drains *drains, const char *group, const char *id)
{
    return rf_map_find(&drains->by_name, id, group);
}

static void remove_mark(struct rf_drains *drains, struct mark *mark)
{
    rf_map_delete(&drains->by_name, mark);
    drains->is_changed = true;
}

void rf_drains_fini(struct rf_drains *drains)
{
    drains->is_changed |= drains->by_name.table.count > 0;
    rf_map_fini(&drains->by_name);
}

bool rf_drains_put(struct rf_drains *drains, const struct rf_drain *drain)
{
    struct mark *old = find(drains, drain->group, drain->id);
    if (!drain->is_lifted) {
        struct mark *mark = rf_map_add(
            &drains->by_name, sizeof(*mark) + rf_text_size(drain->reason), drain->id, drain->group);
        if (mark == NULL) {
            return false;
        }
        char *at = mark->texts;
        mark->drain.group = mark->key.group;
        mark->drain.id = mark->key.name;
        mark->drain.reason = rf_text_put(&at, drain->reason);
        mark->drain.since_ms = drain->since_ms;
        drains->is_changed = true;
    }
    if (old != NULL) {
        remove_mark(drains, old);
    }
    return true;
}

bool rf_drains_put_group(struct rf_drains *drains, const char *group, const struct rf_drain *marks,
                         size_t count)
{
    RF_MAP_EACH(mark, &drains->by_name, struct mark) {
        if (strcmp(mark->drain.group, group) == 0) {
            remove_mark(drains, mark);
        }
    }
    bool is_complete = true;
    for (size_t i = 0; i < count; i++) {
        is_complete = rf_drains_put(drains, &marks[i]) && is_complete;
    }
    return is_complete;
}

void rf_drains_apply(struct rf_drains *drains, struct rf_member *member)
{
    struct mark *mark = find(drains, member->group, member->id);
    if (mark == NULL || !rf_member_state_is_running(member->state)) {
        return;
    }
    mark->reported = (struct reported){.state = member->state,
                                       .reason = member->reason,
                                       .weight = member->weight,
                                       .since_ms = member->since_ms};
    (void)snprintf(mark->reported.output, sizeof(mark->reported.output), "%s",
                   member->output != NULL ? member->output : "");
    member->state = RF_MEMBER_DRAINING;
    member->reason = RF_REASON_DRAINED;
    member->weight = 0;
    member->in_panic = false;
    member->since_ms = mark->drain.since_ms;
    member->output = mark->drain.reason;
}

void rf_drains_revert(const struct rf_drains *drains, struct rf_member *member,
                      char output[RF_OUTPUT_SIZE_MAX + 1])
{
    const struct mark *mark =
        member->reason == RF_REASON_DRAINED ? find(drains, member->group, member->id) : NULL;
    if (mark == NULL || !rf_member_state_is_running(member->state)) {
        return;
    }
    const struct reported *reported = &mark->reported;
    member->state = reported->state;
    member->reason = reported->reason;
    member->weight = reported->weight;
    member->since_ms = reported->since_ms;
    member->output = reported->output[0] != '\0' ? strcpy(output, reported->output) : NULL;
}

static int compare(const void *left, const void *right)
{
    const struct rf_drain *a = left;
    const struct rf_drain *b = right;
    const int order = strcmp(a->group, b->group);
    return order != 0 ? order : strcmp(a->id, b->id);
}

struct rf_drain *rf_drains_list(struct rf_drains *drains, struct rf_drains *others,
                                size_t *ret_count)
{
    const size_t count = drains->by_name.table.count + others->by_name.table.count;
    struct rf_drain *list = calloc(count + 1, sizeof(*list));
    if (list == NULL) {
        return NULL;
    }
    struct rf_drain *at = list;
    RF_MAP_EACH(mark, &drains->by_name, struct mark) {
        *at++ = mark->drain;
    }
    RF_MAP_EACH(mark, &others->by_name, struct mark) {
        *at++ = mark->drain;
    }
    qsort(list, count, sizeof(*list), compare);
    *ret_count = count;
    return list;
}
