/* SPDX-License-Identifier: MIT */
#include "core/catalog/marks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/value/meta.h"
#include "core/value/source.h"

constexpr int KEY_SIZE = 2 * (RF_NAME_SIZE_MAX + 1) + 4;

/* The names of a mark are printable, so the tab sorts before all of their characters. */
static void format_key(const struct rf_mark *mark, bool is_fenced, char key[KEY_SIZE])
{
    char buffer[RF_PIN_DIGITS + 1];
    snprintf(key, KEY_SIZE, "%s\t%c\t%s\t%d", mark->group, '0' + mark->kind,
             rf_mark_subject(mark, buffer), is_fenced);
}

static void retain(const void *item)
{
    ((struct rf_mark_item *)item)->refs++;
}

static void release(const void *item)
{
    struct rf_mark_item *mark = (struct rf_mark_item *)item;
    if (--mark->refs == 0) {
        free(mark);
    }
}

const struct rf_tree_owner rf_mark_owner = {retain, release};

bool rf_marks_put(struct rf_tree **marks, const struct rf_mark *mark, bool is_fenced)
{
    char key[KEY_SIZE];
    format_key(mark, is_fenced, key);
    if (mark->is_lifted) {
        return rf_tree_remove(marks, &rf_mark_owner, key) == 0;
    }
    struct rf_mark_item *item =
        malloc(sizeof(*item) + rf_text_size(key) + rf_mark_texts_size(mark));
    if (item == nullptr) {
        return false;
    }
    *item = (struct rf_mark_item){.is_fenced = is_fenced, .refs = 1};
    char *at = item->texts;
    item->key = rf_text_put(&at, key);
    item->mark = rf_mark_put(&at, mark);
    const int code = rf_tree_put(marks, &rf_mark_owner, item, 1);
    release(item);
    return code == 0;
}

bool rf_marks_put_fenced(struct rf_tree **marks, const char *group, const struct rf_tree *fenced)
{
    bool is_complete = true;
    struct rf_tree *before = rf_tree_retain(*marks); /* the cursor needs an unchanging tree */
    struct rf_tree_cursor cursor = rf_tree_select(before, rf_slice_text(group), 0);
    const struct rf_mark_item *item;
    while ((item = rf_tree_next(&cursor)) != nullptr && strcmp(item->mark.group, group) == 0) {
        is_complete &= !item->is_fenced || rf_tree_remove(marks, &rf_mark_owner, item->key) == 0;
    }
    rf_tree_release(before, &rf_mark_owner);
    RF_TREE_EACH(struct rf_mark_item, added, fenced) {
        is_complete &= rf_marks_put(marks, &added->mark, true);
    }
    return is_complete;
}

const struct rf_mark *rf_marks_find(const struct rf_tree *marks, const struct rf_mark *named,
                                    bool is_fenced)
{
    if (marks == nullptr) {
        return nullptr;
    }
    char key[KEY_SIZE];
    format_key(named, is_fenced, key);
    const struct rf_mark_item *item = rf_tree_find(marks, rf_slice_text(key), nullptr);
    return item != nullptr ? &item->mark : nullptr;
}

/* ---- pins ---- */

static struct rf_tree_cursor select_pins(const struct rf_tree *marks, const char *group)
{
    char start[KEY_SIZE];
    snprintf(start, sizeof(start), "%s\t%c", group, '0' + RF_MARK_PIN);
    return rf_tree_select(marks, rf_slice_text(start), 0);
}

/* Returns the group's pins by ascending position, and then NULL. */
static const struct rf_mark *next_pin(struct rf_tree_cursor *cursor, const char *group,
                                      bool is_fenced)
{
    const struct rf_mark_item *item;
    while ((item = rf_tree_next(cursor)) != nullptr && item->mark.kind == RF_MARK_PIN &&
           strcmp(item->mark.group, group) == 0) {
        if (item->is_fenced == is_fenced) {
            return &item->mark;
        }
    }
    return nullptr;
}

size_t rf_marks_count_pins(const struct rf_tree *marks, const char *group, bool is_fenced)
{
    struct rf_tree_cursor cursor = select_pins(marks, group);
    size_t count = 0;
    while (next_pin(&cursor, group, is_fenced) != nullptr) {
        count++;
    }
    return count;
}

/* Returns `pins`, or NULL if the member has none. */
static const char *collect_pins(const struct rf_tree *marks, const struct rf_member *member,
                                bool is_fenced, char pins[RF_PINS_TEXT_SIZE])
{
    struct rf_tree_cursor cursor = select_pins(marks, member->group);
    const struct rf_mark *pin;
    size_t count = 0;
    for (size_t i = 0;
         i < RF_PINS_MAX && (pin = next_pin(&cursor, member->group, is_fenced)) != nullptr; i++) {
        if (strcmp(pin->id, member->id) == 0) {
            (void)rf_pins_set_last(pins, count++, pin->position);
        }
    }
    return count > 0 ? pins : nullptr;
}

/* ---- the effect on a member ---- */

static void apply_weight(const struct rf_mark *mark, struct rf_member *member)
{
    member->marked_weight = mark->weight;
    if (member->weight > 0) { /* otherwise the member could never leave */
        member->weight = (mark->weight * rf_meta_slow_start_percent(member->meta) + 99) / 100;
        member->has_weight = true;
        member->replicas_tag = 0;
    }
}

static void apply_drain(const struct rf_mark *mark, struct rf_member *member)
{
    member->state = RF_MEMBER_DRAINING;
    member->reason = RF_REASON_DRAINED;
    member->weight = 0;
    member->in_panic = false;
    member->since_ms = mark->since_ms;
    member->output = mark->reason;
}

static bool has_marks(const struct rf_tree *marks, const char *group)
{
    struct rf_tree_cursor cursor = rf_tree_select(marks, rf_slice_text(group), 0);
    const struct rf_mark_item *first = rf_tree_next(&cursor);
    return first != nullptr && strcmp(first->mark.group, group) == 0;
}

bool rf_marks_apply(const struct rf_tree *marks, struct rf_member *member,
                    char pins[RF_PINS_TEXT_SIZE])
{
    if (marks == nullptr || !rf_member_state_is_running(member->state) ||
        !has_marks(marks, member->group)) {
        return false;
    }
    const bool is_fenced = rf_source_kinds[member->source].has_fencing_tokens;
    struct rf_mark named = {.group = member->group, .id = member->id, .kind = RF_MARK_WEIGHT};
    const struct rf_mark *weight = rf_marks_find(marks, &named, is_fenced);
    if (weight != nullptr) {
        apply_weight(weight, member);
    }
    named.kind = RF_MARK_DRAIN;
    const struct rf_mark *drain = rf_marks_find(marks, &named, is_fenced);
    if (drain != nullptr) {
        apply_drain(drain, member);
    }
    named.kind = RF_MARK_REBALANCING_OFF;
    member->is_rebalancing_off = rf_marks_find(marks, &named, is_fenced) != nullptr;
    if (member->is_rebalancing_off) {
        member->disabled_points = nullptr;
    }
    member->pins = collect_pins(marks, member, is_fenced, pins);
    return weight != nullptr || drain != nullptr || member->is_rebalancing_off ||
           member->pins != nullptr;
}
