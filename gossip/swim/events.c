/* SPDX-License-Identifier: MIT
 *
 * events.c - the event queue for the Serf layer.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

bool rf_swim_emit(struct rf_swim *swim, const struct rf_swim_event *event)
{
    RF_ASSERT(event->type != RF_SWIM_EVENT_LOST);
    const struct rf_slice strings[RF_RECORD_STRINGS] = {event->name, event->bytes,
                                                        rf_slice_text(event->text)};
    return rf_records_put(&swim->events, event, sizeof(*event), strings);
}

void rf_swim_emit_node(struct rf_swim *swim, enum rf_swim_event_type type,
                       const struct rf_node *node)
{
    const struct rf_swim_event event = {.type = type, .name = node->link.name};
    if (!rf_swim_emit(swim, &event)) {
        swim->stats.dropped_memory++; /* RF_SWIM_EVENT_LOST follows */
    }
}

void rf_swim_notice(struct rf_swim *swim, enum rf_notice notice, const struct rf_node *node,
                    const char *text)
{
    const struct rf_swim_event event = {.type = RF_SWIM_EVENT_NOTICE,
                                        .notice = notice,
                                        .name = node->link.name,
                                        .address = node->address,
                                        .text = text};
    (void)rf_swim_emit(swim, &event); /* only logged */
}

bool rf_swim_next(struct rf_swim *swim, struct rf_swim_event *ret_event)
{
    struct rf_slice strings[RF_RECORD_STRINGS];
    if (rf_records_next(&swim->events, ret_event, sizeof(*ret_event), strings)) {
        ret_event->name = strings[0];
        ret_event->bytes = strings[1];
        ret_event->text = ret_event->text == nullptr ? nullptr : (const char *)strings[2].data;
        return true;
    }
    *ret_event = (struct rf_swim_event){.type = RF_SWIM_EVENT_LOST};
    bool is_lost = rf_records_take_lost(&swim->events);
    if (!is_lost) {
        rf_records_clear(&swim->events);
    }
    return is_lost;
}
