/* SPDX-License-Identifier: MIT */
#include "net/service/member_list.h"

/* NULL: the member is running. */
static struct rf_departed *departed_of(struct rf_member_list *list, const struct rf_member *member)
{
    if (rf_member_state_is_running(member->state)) {
        return nullptr;
    }
    return member->state == RF_MEMBER_FAILED ? &list->failed : &list->left;
}

/* Members arrive in the order of ids, so of equally old ones the first stay. */
static void add(struct rf_departed *departed, const struct rf_member *member)
{
    size_t at = departed->count;
    if (at == RF_DEPARTED_LISTED_MAX) {
        departed->omitted_count++;
        if (member->since_ms <= departed->newest[--at]->since_ms) {
            return;
        }
    } else {
        departed->count++;
    }
    for (; at > 0 && departed->newest[at - 1]->since_ms < member->since_ms; at--) {
        departed->newest[at] = departed->newest[at - 1];
    }
    departed->newest[at] = member;
}

static bool is_omitted(const struct rf_departed *departed, const struct rf_member *member)
{
    if (departed == nullptr || departed->omitted_count == 0) {
        return false;
    }
    const struct rf_member *last = departed->newest[RF_DEPARTED_LISTED_MAX - 1];
    return member->since_ms != last->since_ms ? member->since_ms < last->since_ms
                                              : strcmp(member->id, last->id) > 0;
}

void rf_member_list_init(struct rf_member_list *list, const struct rf_group *group,
                         const struct rf_member_filter *filter)
{
    *list = (struct rf_member_list){.filter = *filter,
                                    .cursor = rf_group_members(group, rf_slice_text(""), 0)};
    if (filter->wants_all || (group->state_counts[RF_MEMBER_FAILED] <= RF_DEPARTED_LISTED_MAX &&
                              group->state_counts[RF_MEMBER_LEFT] <= RF_DEPARTED_LISTED_MAX)) {
        return;
    }
    RF_GROUP_EACH(member, group) {
        struct rf_departed *departed = departed_of(list, member);
        if (departed != nullptr && rf_member_filter_matches(filter, member)) {
            add(departed, member);
        }
    }
}

static bool is_listed(struct rf_member_list *list, const struct rf_member *member)
{
    if (is_omitted(departed_of(list, member), member)) {
        return false;
    }
    /* Most lists have no filter, and need not fetch the metadata from memory. */
    return !rf_member_filter_is_set(&list->filter) ||
           rf_member_filter_matches(&list->filter, member);
}

const struct rf_member *rf_member_list_next(struct rf_member_list *list)
{
    const struct rf_member *member;
    do {
        member = rf_group_next(&list->cursor);
    } while (member != nullptr && !is_listed(list, member));
    return member;
}

bool rf_group_has_match(const struct rf_group *group, const struct rf_member_filter *filter)
{
    RF_GROUP_EACH(member, group) {
        if (rf_member_filter_matches(filter, member)) {
            return true;
        }
    }
    return false;
}
