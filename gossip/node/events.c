/* SPDX-License-Identifier: MIT */
#include "gossip/node/events.h"

#include <errno.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/assert.h"

int rf_events_init(struct rf_events *events, struct rf_error *err)
{
    *events = (struct rf_events){.event_fd = -1};
    int code = rf_queue_new(RF_GOSSIP_EVENTS_MAX, &events->queue, err);
    if (code < 0) {
        return code;
    }
    events->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (events->event_fd < 0) {
        code = -errno;
        return rf_error_set(err, code, "gossip: no descriptor for events: %s", rf_strerror(code));
    }
    return 0;
}

void rf_events_fini(struct rf_events *events)
{
    if (events->queue != nullptr) {
        struct rf_gossip_event *event;
        while ((event = rf_queue_pop(events->queue)) != nullptr) {
            rf_gossip_event_free(event);
        }
        rf_queue_free(events->queue);
        events->queue = nullptr;
    }
    rf_gossip_event_free(atomic_exchange(&events->list, nullptr));
    if (events->event_fd >= 0) {
        close(events->event_fd);
        events->event_fd = -1;
    }
}

void rf_events_put(struct rf_events *events, struct rf_gossip_event *event)
{
    events->needs_wakeup = true;
    if (event != nullptr && !atomic_load_explicit(&events->is_overflown, memory_order_relaxed) &&
        rf_queue_push(events->queue, event)) {
        return;
    }
    rf_gossip_event_free(event);
    /* Release: a consumer that sees the flag also sees everything queued before it. */
    atomic_store_explicit(&events->is_overflown, true, memory_order_release);
}

bool rf_events_wants_list(const struct rf_events *events)
{
    return atomic_load_explicit(&events->list_wanted, memory_order_acquire);
}

void rf_events_put_list(struct rf_events *events, struct rf_gossip_event *event)
{
    RF_ASSERT(rf_events_wants_list(events));
    atomic_store_explicit(&events->list_wanted, false, memory_order_relaxed);
    atomic_store_explicit(&events->is_overflown, false, memory_order_relaxed);
    struct rf_gossip_event *before =
        atomic_exchange_explicit(&events->list, event, memory_order_acq_rel);
    RF_ASSERT(before == nullptr);
    events->needs_wakeup = true;
}

void rf_events_announce(struct rf_events *events)
{
    if (events->needs_wakeup) {
        events->needs_wakeup = false;
        (void)eventfd_write(events->event_fd, 1); /* fails only if already readable */
    }
}

static struct rf_gossip_event *take(struct rf_events *events, bool *ret_wake)
{
    if (events->awaits_list) {
        /* Events queued meanwhile are newer than the list, so the list goes first. */
        struct rf_gossip_event *list =
            atomic_exchange_explicit(&events->list, nullptr, memory_order_acquire);
        events->awaits_list = list == nullptr;
        return list;
    }
    /* Read before popping: an overflowed queue gets no more items, so empty stays empty. */
    bool is_overflown = atomic_load_explicit(&events->is_overflown, memory_order_acquire);
    struct rf_gossip_event *event = rf_queue_pop(events->queue);
    if (event == nullptr && is_overflown) {
        events->awaits_list = true;
        atomic_store_explicit(&events->list_wanted, true, memory_order_release);
        *ret_wake = true;
    }
    return event;
}

struct rf_gossip_event *rf_events_take(struct rf_events *events, bool *ret_wake)
{
    struct rf_gossip_event *event = take(events, ret_wake);
    if (event == nullptr) {
        /* Clear the descriptor, then check again for an event that arrived in between. */
        uint64_t count;
        (void)eventfd_read(events->event_fd, &count); /* fails only if already clear */
        event = take(events, ret_wake);
    }
    return event;
}
