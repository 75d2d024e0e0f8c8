/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/state.h"

#include <stdio.h>
#include <stdlib.h>

bool rf_holding_is_due(struct rf_holding *holding, uint64_t deadline_ns)
{
    if (deadline_ns > holding->now_ns) {
        holding->wake_ns = rf_earlier(holding->wake_ns, deadline_ns);
        return false;
    }
    return deadline_ns != 0;
}

static int compare_id(const void *id, const void *member)
{
    return strcmp(id, (*(const struct rf_member *const *)member)->id);
}

const struct rf_member *rf_holding_member(const struct rf_holding_view *view, const char *id)
{
    if (view == NULL || view->members_count == 0) {
        return NULL;
    }
    const struct rf_member *const *found = (const void *)bsearch(
        id, (const void *)view->members, view->members_count, sizeof(void *), compare_id);
    return found == NULL ? NULL : *found;
}

const struct rf_member *rf_holding_listed(const struct rf_holding_view *view,
                                          const struct rf_process *process)
{
    const struct rf_member *member = rf_holding_member(view, process->id);
    return member != NULL && member->instance == process->instance ? member : NULL;
}

bool rf_holding_has_ended(const struct rf_holding *holding, const struct rf_counterpart *other)
{
    const struct rf_member *member = rf_holding_listed(holding->view, &other->process);
    return member != NULL && !rf_member_state_is_running(member->state);
}

struct rf_counterpart *rf_holding_counterpart(struct rf_holding *holding, const char *id,
                                              uint64_t instance)
{
    size_t count = 0;
    RF_COUNTERPARTS_EACH(other, holding) {
        if (rf_process_is(&other->process, id, instance)) {
            other->seen_ns = holding->now_ns;
            return other;
        }
        count++;
    }
    struct rf_counterpart *other = count < RF_RING_SLOTS_MAX ? calloc(1, sizeof(*other)) : NULL;
    if (other != NULL) {
        (void)snprintf(other->process.id, sizeof(other->process.id), "%s", id);
        other->process.instance = instance;
        other->seen_ns = holding->now_ns;
        rf_list_append(&holding->counterparts, &other->link);
    }
    return other;
}

struct regfast_keys rf_holding_selected(struct rf_holding *holding)
{
    return rf_segments_selected(&holding->segments, holding->placement);
}

bool rf_holding_is_busy(struct rf_holding *holding)
{
    const struct regfast_keys keys = rf_holding_selected(holding);
    uint64_t position;
    return keys.count > 0 &&
           holding->effects.find_request(holding->effects.context, &keys, &position);
}

void rf_holding_drop(struct rf_holding *holding)
{
    const struct regfast_keys keys = rf_holding_selected(holding);
    if (keys.count == 0) {
        return;
    }
    holding->effects.drop(holding->effects.context, &keys);
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->is_selected) {
            rf_holding_set(holding, segment, RF_SEGMENT_EMPTY, NULL);
        }
    }
}

void rf_holding_set(struct rf_holding *holding, struct rf_segment *segment,
                    enum rf_segment_state state, struct rf_counterpart *other)
{
    segment->state = state;
    segment->other = other;
    segment->copied_to = NULL;
    if (state == RF_SEGMENT_HELD) {
        segment->missing_ns = 0;
        segment->reason = RF_RESET_NONE;
        holding->is_outdated = true;
    }
}
