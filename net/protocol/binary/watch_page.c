/* SPDX-License-Identifier: MIT */
#include "net/protocol/binary/watch_page.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"

/* All tombstones fit in the first page. */
constexpr int TOMBSTONES_SIZE_MAX = RF_TOMBSTONES_MAX * (2 + RF_NAME_SIZE_MAX);
static_assert(RF_WIRE_HEADER_SIZE + 28 + RF_PLACEMENT_SPEC_TEXT_SIZE + TOMBSTONES_SIZE_MAX + 1 +
                      RF_WIRE_MEMBER_SIZE_MAX <=
                  RF_WIRE_PAGE_SIZE_MAX,
              "a page holds all tombstones and a member");

/* Begins a pass over the members that have changed since `base`. */
static void begin_list(struct rf_watch_cursor *cursor, const struct rf_group *group, uint64_t base)
{
    cursor->is_in_progress = true;
    cursor->is_absent = false;
    cursor->base = base;
    cursor->target = group->version;
    cursor->after_size = 0;
}

/* Decides how the next page begins. Returns whether it begins a snapshot. */
static bool choose_list(struct rf_watch_cursor *cursor, const struct rf_group *group)
{
    if (cursor->is_in_progress && rf_group_has_delta_since(group, cursor->target)) {
        return false;
    }
    /* If the delta since the first page is no longer available, an update in progress cannot be
     * completed, and the watcher needs a snapshot. */
    bool is_snapshot = cursor->is_in_progress || cursor->is_absent ||
                       !rf_group_has_delta_since(group, cursor->version);
    begin_list(cursor, group, is_snapshot ? 0 : cursor->version);
    return is_snapshot;
}

static int add_tombstones(struct rf_wire_list *list, const struct rf_group *group, uint64_t base)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < group->tombstones_count; i++) {
        if (group->tombstones[i].version > base) {
            code = rf_wire_watch_reply_add_removed(list, rf_slice_text(group->tombstones[i].id));
        }
    }
    return code;
}

/* Adds members until the pass is complete (0) or the page is full (-ENOBUFS). */
static int add_members(struct rf_watch_cursor *cursor, struct rf_wire_list *list,
                       const struct rf_group *group)
{
    int code = 0;
    struct rf_tree_cursor members =
        rf_group_members(group, rf_slice(cursor->after, cursor->after_size), cursor->base);
    for (const struct rf_member *member; (member = rf_group_next(&members)) != nullptr;) {
        code = rf_wire_watch_reply_add_member(list, member);
        if (code < 0) {
            break;
        }
        cursor->after_size = (uint8_t)strlen(member->id);
        memcpy(cursor->after, member->id, cursor->after_size);
    }
    return code;
}

/* Continues the current pass, and then adds what has changed since it began. */
static int add_changes(struct rf_watch_cursor *cursor, struct rf_wire_list *list,
                       const struct rf_group *group)
{
    for (;;) {
        int code = 0;
        if (cursor->base > 0 && cursor->after_size == 0) {
            code = add_tombstones(list, group, cursor->base);
        }
        if (code == 0) {
            code = add_members(cursor, list, group);
        }
        if (code < 0) {
            return code;
        }
        if (cursor->target == group->version) {
            cursor->is_in_progress = false;
            cursor->version = cursor->target;
            return 0;
        }
        begin_list(cursor, group, cursor->target);
    }
}

static size_t encode_absent(struct rf_watch_cursor *cursor, const struct rf_catalog *catalog,
                            uint64_t instance, uint32_t request_id, uint8_t *out, size_t out_size)
{
    struct rf_wire_list list;
    const struct rf_wire_watch_head head = {
        .instance = instance,
        .version = catalog->version,
        .is_snapshot = true,
        .placement = rf_slice_text(RF_PLACEMENT_SPEC_TEXT(catalog->default_spec))};
    if (rf_wire_watch_reply_begin(&list, out, out_size, request_id, &head) < 0) {
        return 0;
    }
    *cursor =
        (struct rf_watch_cursor){.version = catalog->version, .is_absent = true, .has_sent = true};
    return rf_wire_list_end(&list, false);
}

size_t rf_watch_page_encode(struct rf_watch_cursor *cursor, const struct rf_group *group,
                            const struct rf_catalog *catalog, uint64_t instance,
                            uint32_t request_id, uint8_t *out, size_t out_size)
{
    RF_ASSERT(rf_watch_is_behind(cursor, group));
    const size_t space = MIN(out_size, RF_WIRE_PAGE_SIZE_MAX);
    if (group == nullptr) {
        return encode_absent(cursor, catalog, instance, request_id, out, space);
    }
    const struct rf_watch_cursor before = *cursor;
    const struct rf_wire_watch_head head = {.instance = instance,
                                            .version = rf_group_wire_version(group),
                                            .digest = group->digest,
                                            .is_snapshot = choose_list(cursor, group),
                                            .placement = rf_slice_text(group->spec_text)};
    struct rf_wire_list list;
    int code = rf_wire_watch_reply_begin(&list, out, space, request_id, &head);
    if (code == 0) {
        code = add_changes(cursor, &list, group);
    }
    if (code < 0 && space < RF_WIRE_PAGE_SIZE_MAX) { /* only a full page may be split */
        *cursor = before;
        return 0;
    }
    cursor->has_sent = true;
    return rf_wire_list_end(&list, cursor->is_in_progress);
}
