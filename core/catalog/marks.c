/* SPDX-License-Identifier: MIT */
#include "core/catalog/marks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/value/source.h"

enum { KEY_SIZE = 2 * (RF_NAME_SIZE_MAX + 1) + 2 };

/* The names of a mark are printable, so the tab sorts before all of their characters. */
static void format_key(const char *group, const char *id, bool is_fenced, char key[KEY_SIZE])
{
    (void)snprintf(key, KEY_SIZE, "%s\t%s\t%d", group, id, is_fenced);
}

static void retain(const void *item)
{
    ((struct rf_drain_mark *)item)->refs++;
}

static void release(const void *item)
{
    struct rf_drain_mark *mark = (struct rf_drain_mark *)item;
    if (--mark->refs == 0) {
        free(mark);
    }
}

const struct rf_tree_owner rf_drain_mark_owner = {retain, release};

bool rf_drains_put(struct rf_tree **drains, const struct rf_drain *drain, bool is_fenced)
{
    char key[KEY_SIZE];
    format_key(drain->group, drain->id, is_fenced, key);
    if (drain->is_lifted) {
        return rf_tree_remove(drains, &rf_drain_mark_owner, key) == 0;
    }
    struct rf_drain_mark *mark =
        malloc(sizeof(*mark) + rf_text_size(key) + rf_text_size(drain->group) +
               rf_text_size(drain->id) + rf_text_size(drain->reason));
    if (mark == NULL) {
        return false;
    }
    *mark = (struct rf_drain_mark){.drain = *drain, .is_fenced = is_fenced, .refs = 1};
    char *at = mark->texts;
    mark->key = rf_text_put(&at, key);
    mark->drain.group = rf_text_put(&at, drain->group);
    mark->drain.id = rf_text_put(&at, drain->id);
    mark->drain.reason = rf_text_put(&at, drain->reason);
    const int code = rf_tree_put(drains, &rf_drain_mark_owner, mark, 1);
    release(mark);
    return code == 0;
}

bool rf_drains_put_fenced(struct rf_tree **drains, const char *group, const struct rf_tree *marks)
{
    bool is_complete = true;
    struct rf_tree *before = rf_tree_retain(*drains); /* the cursor needs an unchanging tree */
    struct rf_tree_cursor cursor = rf_tree_select(before, rf_slice_text(group), 0);
    const struct rf_drain_mark *mark;
    while ((mark = rf_tree_next(&cursor)) != NULL && strcmp(mark->drain.group, group) == 0) {
        is_complete &=
            !mark->is_fenced || rf_tree_remove(drains, &rf_drain_mark_owner, mark->key) == 0;
    }
    rf_tree_release(before, &rf_drain_mark_owner);
    RF_TREE_EACH(struct rf_drain_mark, added, marks) {
        is_complete &= rf_drains_put(drains, &added->drain, true);
    }
    return is_complete;
}

bool rf_drains_apply(const struct rf_tree *drains, struct rf_member *member)
{
    if (drains == NULL || !rf_member_state_is_running(member->state)) {
        return false;
    }
    char key[KEY_SIZE];
    format_key(member->group, member->id, rf_source_kinds[member->source].has_fencing_tokens, key);
    const struct rf_drain_mark *mark = rf_tree_find(drains, rf_slice_text(key), NULL);
    if (mark != NULL) {
        member->state = RF_MEMBER_DRAINING;
        member->reason = RF_REASON_DRAINED;
        member->weight = 0;
        member->in_panic = false;
        member->since_ms = mark->drain.since_ms;
        member->output = mark->drain.reason;
    }
    return mark != NULL;
}
