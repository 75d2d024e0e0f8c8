/* SPDX-License-Identifier: MIT */
#include "net/transport/handshakes.h"

#include "core/base/clock.h"

constexpr int RETRY_MS = 2;

static struct rf_handshake *oldest_of(const struct rf_list *stage)
{
    return RF_LIST_FIRST(stage, struct rf_handshake, in_stage);
}

void rf_handshakes_add(struct rf_handshakes *handshakes, struct rf_handshake *handshake,
                       struct rf_prefix *prefix, uint64_t now_ns)
{
    *handshake = (struct rf_handshake){.prefix = prefix, .since_ns = now_ns};
    rf_list_append(&handshakes->waiting, &handshake->in_stage);
}

void rf_handshakes_enqueue(struct rf_handshakes *handshakes, struct rf_handshake *handshake)
{
    struct rf_prefix *prefix = handshake->prefix;
    if (handshake->is_queued) {
        return;
    }
    if (prefix->queued.first == nullptr) {
        rf_list_append(&handshakes->turns, &prefix->in_turns);
    }
    rf_list_append(&prefix->queued, &handshake->in_queue);
    handshake->is_queued = true;
}

static void dequeue(struct rf_handshakes *handshakes, struct rf_handshake *handshake)
{
    struct rf_prefix *prefix = handshake->prefix;
    rf_list_remove(&prefix->queued, &handshake->in_queue);
    handshake->is_queued = false;
    if (prefix->queued.first == nullptr) {
        rf_list_remove(&handshakes->turns, &prefix->in_turns);
    }
}

void rf_handshakes_remove(struct rf_handshakes *handshakes, struct rf_handshake *handshake)
{
    if (handshake->is_queued) {
        dequeue(handshakes, handshake);
    }
    if (handshake->is_begun) {
        handshake->prefix->begun_count--;
        handshakes->begun_count--;
        handshakes->retry_ns = 0;
    }
    rf_list_remove(handshake->is_begun ? &handshakes->begun : &handshakes->waiting,
                   &handshake->in_stage);
    *handshake = (struct rf_handshake){};
}

/* The oldest handshake of the prefix with most slots, if `prefix` may take its slot. Otherwise
 * NULL. */
static struct rf_handshake *find_slot(const struct rf_handshakes *handshakes,
                                      const struct rf_prefix *prefix, uint64_t now_ns)
{
    struct rf_handshake *found = oldest_of(&handshakes->begun);
    RF_ASSERT(found != nullptr);
    RF_LIST_EACH(handshake, &handshakes->begun, struct rf_handshake, in_stage) {
        if (handshake->prefix->begun_count > found->prefix->begun_count) {
            found = handshake;
        }
    }
    const bool may_take = found->prefix->begun_count > prefix->begun_count + 1 ||
                          now_ns - found->since_ns >= RF_HANDSHAKE_GRACE_MS * RF_MS;
    return may_take ? found : nullptr;
}

static void give_slot(struct rf_handshakes *handshakes, struct rf_handshake *handshake,
                      uint64_t now_ns)
{
    rf_list_remove(&handshakes->waiting, &handshake->in_stage);
    rf_list_append(&handshakes->begun, &handshake->in_stage);
    handshake->is_begun = true;
    handshake->since_ns = now_ns;
    handshake->prefix->begun_count++;
    handshakes->begun_count++;
}

struct rf_handshake *rf_handshakes_next(struct rf_handshakes *handshakes, uint64_t now_ns,
                                        struct rf_handshake **ret_dropped)
{
    *ret_dropped = nullptr;
    struct rf_prefix *prefix = RF_LIST_FIRST(&handshakes->turns, struct rf_prefix, in_turns);
    if (prefix == nullptr || now_ns < handshakes->retry_ns) {
        return nullptr;
    }
    rf_list_remove(&handshakes->turns, &prefix->in_turns);
    rf_list_append(&handshakes->turns, &prefix->in_turns);
    struct rf_handshake *handshake =
        RF_CONTAINER(prefix->queued.first, struct rf_handshake, in_queue);
    if (!handshake->is_begun) {
        if (handshakes->begun_count == handshakes->slots_count) {
            *ret_dropped = find_slot(handshakes, prefix, now_ns);
            if (*ret_dropped == nullptr) {
                handshakes->retry_ns = now_ns + RETRY_MS * RF_MS;
                return nullptr;
            }
            rf_handshakes_remove(handshakes, *ret_dropped);
        }
        give_slot(handshakes, handshake, now_ns);
    }
    dequeue(handshakes, handshake);
    return handshake;
}

static uint64_t end_ns_of(const struct rf_list *stage)
{
    const struct rf_handshake *oldest = oldest_of(stage);
    return oldest != nullptr ? oldest->since_ns + RF_HANDSHAKE_TIMEOUT_MS * RF_MS : UINT64_MAX;
}

struct rf_handshake *rf_handshakes_expired(const struct rf_handshakes *handshakes, uint64_t now_ns)
{
    if (end_ns_of(&handshakes->waiting) <= now_ns) {
        return oldest_of(&handshakes->waiting);
    }
    return end_ns_of(&handshakes->begun) <= now_ns ? oldest_of(&handshakes->begun) : nullptr;
}

uint64_t rf_handshakes_deadline_ns(const struct rf_handshakes *handshakes)
{
    return rf_earlier(rf_earlier(end_ns_of(&handshakes->waiting), end_ns_of(&handshakes->begun)),
                      handshakes->turns.first != nullptr ? handshakes->retry_ns : UINT64_MAX);
}
