/* SPDX-License-Identifier: MIT */
#include "net/api/marks.h"

#include "core/base/text.h"
#include "core/placement/placement.h"
#include "core/security/tokens.h"
#include "net/base/scan.h"
#include "net/service/authorize.h"

/* ---- requests ---- */

struct rf_mark *rf_api_draft_mark(struct rf_lease_draft *draft, enum rf_mark_kind kind,
                                  bool is_lifted)
{
    (void)rf_lease_draft_init(draft, RF_LEASE_MARK);
    draft->request.mark = (struct rf_mark){.id = "", .is_lifted = is_lifted, .kind = kind};
    return &draft->request.mark;
}

void rf_api_draft_pin_key(struct rf_lease_draft *draft, struct rf_slice key)
{
    struct rf_mark *mark = &draft->request.mark;
    mark->position = rf_placement_spec_hash(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), key.data, key.size);
    const char *text = nullptr;
    if (!mark->is_lifted && key.size > 0 &&
        rf_lease_draft_copy(draft, "key", key, &text, nullptr) == 0 && rf_text_is_printable(text)) {
        mark->key = text;
    }
}

bool rf_api_parse_mark_kind(struct rf_rpc *call, struct rf_slice name, enum rf_mark_kind *ret_kind)
{
    for (int kind = 0; kind < RF_MARK_KINDS_COUNT; kind++) {
        if (rf_slice_equal_text(name, rf_mark_kind_names[kind])) {
            *ret_kind = (enum rf_mark_kind)kind;
            return true;
        }
    }
    rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                "kind %s: expected drain, weight, pin or rebalancing_off", RF_SCAN_QUOTED(name));
    return false;
}

/* ---- lists ---- */

/* `group` may be NULL. `pins_before` counts the group's pins in the same store. */
static const char *state_of(const struct rf_mark_item *item, const struct rf_group *group,
                            size_t pins_before)
{
    const struct rf_mark *mark = &item->mark;
    if (group == nullptr) {
        return "absent";
    }
    if (item->is_fenced != rf_source_kinds[group->source].has_fencing_tokens) {
        return "other_source";
    }
    if (mark->kind == RF_MARK_REBALANCING_OFF) {
        return "active";
    }
    const struct rf_member *member = rf_group_member(group, rf_slice_text(mark->id));
    if (member == nullptr || !rf_member_state_is_running(member->state)) {
        return "absent";
    }
    if (mark->kind == RF_MARK_PIN && group->spec.placement != RF_PLACEMENT_V2) {
        return "other_placement";
    }
    if (mark->kind == RF_MARK_PIN && pins_before >= RF_PINS_MAX) {
        return "over_limit";
    }
    return mark->kind == RF_MARK_DRAIN || rf_member_is_in_ring(member) ? "active" : "not_in_ring";
}

static bool is_selected(struct rf_mark_query query, struct rf_slice readable,
                        const struct rf_mark *mark)
{
    return (!query.has_kind || mark->kind == query.kind) &&
           (query.group.size == 0 || rf_slice_equal_text(query.group, mark->group)) &&
           (readable.data == nullptr || rf_patterns_match(readable, rf_slice_text(mark->group)));
}

/* A mark that was set before its group existed is in both stores. It is listed once. */
static bool is_duplicate(const struct rf_tree *marks, const struct rf_mark_item *item,
                         const struct rf_group *group)
{
    const bool is_group_fenced =
        group != nullptr && rf_source_kinds[group->source].has_fencing_tokens;
    return item->is_fenced != is_group_fenced &&
           rf_marks_find(marks, &item->mark, is_group_fenced) != nullptr;
}

void rf_api_visit_marks(const struct rf_rpc *call, const struct rf_service_context *context,
                        struct rf_mark_query query, rf_api_mark_visitor *visit, void *argument)
{
    const struct rf_catalog *catalog = context->catalog;
    const struct rf_slice readable = rf_readable_groups(context, call->token);
    const char *name = "";
    const struct rf_group *group = nullptr;
    bool shows_keys = false;
    size_t pins_counts[2] = {};
    RF_TREE_EACH(struct rf_mark_item, item, catalog->marks) {
        struct rf_mark mark = item->mark;
        if (!is_selected(query, readable, &mark)) {
            continue;
        }
        if (strcmp(name, mark.group) != 0) {
            name = mark.group;
            group = rf_catalog_group(catalog, name, strlen(name));
            shows_keys = rf_may_operate(context, call->token, name);
            pins_counts[false] = pins_counts[true] = 0;
        }
        mark.key = shows_keys ? mark.key : nullptr;
        if (!is_duplicate(catalog->marks, item, group)) {
            visit(argument, &mark, state_of(item, group, pins_counts[item->is_fenced]));
        }
        pins_counts[item->is_fenced] += mark.kind == RF_MARK_PIN;
    }
}
