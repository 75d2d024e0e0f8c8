/* SPDX-License-Identifier: MIT */
#include "client/c/connection/name.h"

#include <errno.h>

#include "core/base/random.h"
#include "core/base/thread.h"
#include "core/os/own_address.h"

void rf_name_end_lookup(struct rf_name *name)
{
    rf_lookup_free(name->lookup);
    name->lookup = nullptr;
}

/* The source address toward the first address that has a route, or an empty address. */
static struct rf_address preferred_source(const struct rf_name *name)
{
    struct rf_address source = {};
    for (int i = 0; i < name->addresses_count && source.ip_size == 0; i++) {
        source = rf_source_toward(&name->addresses[i]);
    }
    return source;
}

void rf_name_shuffle(struct rf_name *name)
{
    if (name->shuffle_seed == 0 || name->addresses_count < 2) {
        return;
    }
    const struct rf_address preferred = preferred_source(name);
    struct rf_random random = {name->shuffle_seed};
    struct rf_address *places[RF_LOOKUP_ADDRESSES_MAX];
    struct rf_address fallbacks[RF_LOOKUP_ADDRESSES_MAX];
    size_t shuffled_count = 0;
    size_t fallbacks_count = 0;
    for (int i = 0; i < name->addresses_count; i++) {
        const struct rf_address address = name->addresses[i];
        if (address.ip_size != preferred.ip_size) {
            continue;
        }
        places[shuffled_count + fallbacks_count] = &name->addresses[i];
        const struct rf_address source = rf_source_toward(&address);
        if (!rf_address_equal(&source, &preferred)) {
            fallbacks[fallbacks_count++] = address;
            continue;
        }
        struct rf_address *other = places[rf_random_below(&random, shuffled_count + 1)];
        *places[shuffled_count] = *other;
        *other = address;
        shuffled_count++;
    }
    for (size_t i = 0; i < fallbacks_count; i++) {
        *places[shuffled_count + i] = fallbacks[i];
    }
}

/* Returns as rf_lookup_take, or 0 without a lookup. */
static int take_answer(struct rf_name *name, struct rf_error *err)
{
    if (name->lookup == nullptr) {
        return 0;
    }
    const int count = rf_lookup_take(name->lookup, name->addresses, err);
    if (count != -EINPROGRESS) {
        rf_name_end_lookup(name);
    }
    if (count > 0) {
        name->addresses_count = count;
        rf_name_shuffle(name);
    }
    return count;
}

int rf_name_refresh(struct rf_name *name, const struct rf_host_port *host_port, int event_fd,
                    uint64_t slow_ns, struct rf_error *err)
{
    (void)take_answer(name, nullptr); /* it may have arrived long ago, so it saves no lookup */
    if (name->process != rf_process_id()) {
        rf_name_end_lookup(name); /* a forked child lacks its thread */
    }
    if (name->is_fixed || name->lookup != nullptr) {
        return 0;
    }
    name->process = rf_process_id();
    name->slow_ns = slow_ns;
    const int code = rf_lookup_start(host_port, event_fd, &name->lookup, err);
    return name->addresses_count > 0 ? 0 : code;
}

int rf_name_poll(struct rf_name *name, uint64_t now_ns, struct rf_error *err)
{
    const int code = take_answer(name, err);
    if (code == -EINPROGRESS) {
        return name->addresses_count > 0 && now_ns >= name->slow_ns;
    }
    return name->addresses_count > 0 ? 1 : code;
}
