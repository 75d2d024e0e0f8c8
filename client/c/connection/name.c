/* SPDX-License-Identifier: MIT */
#include "client/c/connection/name.h"

#include <errno.h>

#include "core/base/thread.h"

void rf_name_end_lookup(struct rf_name *name)
{
    rf_lookup_free(name->lookup);
    name->lookup = NULL;
}

/* Returns as rf_lookup_take, or 0 without a lookup. */
static int take_answer(struct rf_name *name, struct rf_error *err)
{
    if (name->lookup == NULL) {
        return 0;
    }
    const int count = rf_lookup_take(name->lookup, name->addresses, err);
    if (count != -EINPROGRESS) {
        rf_name_end_lookup(name);
    }
    if (count > 0) {
        name->addresses_count = count;
    }
    return count;
}

int rf_name_refresh(struct rf_name *name, const struct rf_host_port *host_port, int event_fd,
                    uint64_t slow_ns, struct rf_error *err)
{
    (void)take_answer(name, NULL); /* it may have arrived long ago, so it saves no lookup */
    if (name->process != rf_process_id()) {
        rf_name_end_lookup(name); /* a forked child lacks its thread */
    }
    if (name->is_fixed || name->lookup != NULL) {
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
