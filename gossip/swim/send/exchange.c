/* SPDX-License-Identifier: MIT
 *
 * exchange.c - tracks outgoing streams until their replies arrive.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

uint64_t rf_swim_exchange_open(struct rf_swim *swim, const struct rf_swim_exchange *exchange)
{
    RF_ASSERT(exchange->purpose != RF_EXCHANGE_NONE);
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX; i++) {
        struct rf_swim_exchange *slot = &swim->exchanges[i];
        if (slot->purpose == RF_EXCHANGE_NONE) {
            RF_ASSERT(swim->exchanges_count < RF_SWIM_EXCHANGES_MAX);
            *slot = *exchange;
            slot->id = ++swim->exchange_id;
            swim->exchanges_count++;
            return slot->id;
        }
    }
    RF_ASSERT(swim->exchanges_count == RF_SWIM_EXCHANGES_MAX);
    return 0;
}

struct rf_swim_exchange *rf_swim_exchange_find(struct rf_swim *swim, uint64_t exchange_id)
{
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX && exchange_id != 0; i++) {
        struct rf_swim_exchange *slot = &swim->exchanges[i];
        if (slot->purpose != RF_EXCHANGE_NONE && slot->id == exchange_id) {
            return slot;
        }
    }
    return nullptr;
}

bool rf_swim_exchange_take(struct rf_swim *swim, uint64_t exchange_id,
                           struct rf_swim_exchange *ret_exchange)
{
    struct rf_swim_exchange *slot = rf_swim_exchange_find(swim, exchange_id);
    if (slot == nullptr) {
        return false;
    }
    RF_ASSERT(swim->exchanges_count > 0);
    if (ret_exchange != nullptr) {
        *ret_exchange = *slot;
    }
    *slot = (struct rf_swim_exchange){};
    swim->exchanges_count--;
    return true;
}

uint64_t rf_swim_exchanges_deadline_ns(const struct rf_swim *swim)
{
    uint64_t deadline_ns = UINT64_MAX;
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX && swim->exchanges_count > 0; i++) {
        const struct rf_swim_exchange *slot = &swim->exchanges[i];
        if (slot->purpose != RF_EXCHANGE_NONE && slot->deadline_ns < deadline_ns) {
            deadline_ns = slot->deadline_ns;
        }
    }
    return deadline_ns;
}

void rf_swim_exchanges_tick(struct rf_swim *swim, uint64_t now_ns)
{
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX && swim->exchanges_count > 0; i++) {
        const struct rf_swim_exchange *slot = &swim->exchanges[i];
        if (slot->purpose == RF_EXCHANGE_PING && slot->deadline_ns <= now_ns) {
            (void)rf_swim_exchange_take(swim, slot->id, nullptr);
        }
    }
}

void rf_swim_exchanges_shift(struct rf_swim *swim, uint64_t pause_ns)
{
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX; i++) {
        swim->exchanges[i].deadline_ns += pause_ns; /* harmless for an unused slot */
    }
}

uint64_t rf_swim_exchange_expired(const struct rf_swim *swim, uint64_t now_ns)
{
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX && swim->exchanges_count > 0; i++) {
        const struct rf_swim_exchange *slot = &swim->exchanges[i];
        if (slot->purpose != RF_EXCHANGE_NONE && slot->deadline_ns <= now_ns) {
            return slot->id;
        }
    }
    return 0;
}

uint64_t rf_swim_push_pull(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *address,
                           struct rf_slice name, enum rf_exchange_purpose purpose, uint64_t join_id)
{
    RF_ASSERT(purpose != RF_EXCHANGE_PING);
    RF_ASSERT(join_id == 0 || purpose == RF_EXCHANGE_JOIN);
    struct rf_swim_exchange exchange = {.purpose = purpose,
                                        .join_id = join_id,
                                        .is_name_check = name.size > 0,
                                        .address = *address,
                                        .deadline_ns = now_ns + swim->config.tcp_timeout_ns};
    uint64_t exchange_id = rf_swim_exchange_open(swim, &exchange);
    if (exchange_id != 0) {
        const struct rf_swim_event event = {.type = RF_SWIM_EVENT_PUSH_PULL,
                                            .address = *address,
                                            .name = name,
                                            .exchange_id = exchange_id,
                                            .deadline_ns = exchange.deadline_ns,
                                            .is_join = purpose != RF_EXCHANGE_PERIODIC};
        (void)rf_swim_emit(swim, &event); /* if lost, the exchange times out */
    }
    return exchange_id;
}

size_t rf_swim_exchanges_count(const struct rf_swim *swim)
{
    return swim->exchanges_count;
}

uint32_t rf_swim_joins_count(const struct rf_swim *swim, uint64_t join_id)
{
    uint32_t count = 0;
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX; i++) {
        const struct rf_swim_exchange *exchange = &swim->exchanges[i];
        count += exchange->purpose == RF_EXCHANGE_JOIN && exchange->join_id == join_id;
    }
    return count;
}
