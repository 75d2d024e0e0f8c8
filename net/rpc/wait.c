/* SPDX-License-Identifier: MIT */
#include "net/rpc/wait.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/api/find.h"
#include "net/base/scan.h"

enum { TOLD_NOTHING, TOLD_CURRENT, TOLD_STALE };

struct call_watch {
    struct rf_watch watch; /* first */
    struct rf_rpc *call;
};

void rf_rpcs_wake(struct rf_watcher *watcher, struct rf_watches *watches)
{
    struct rf_watch *watch;
    while ((watch = rf_watcher_first(watcher)) != NULL) {
        struct rf_rpc *call = ((struct call_watch *)watch)->call;
        RF_ASSERT(call->watch == watch);
        call->is_woken = true;
        rf_watch_told(watches, watch, NULL, false);
    }
}

void rf_rpc_sleep(struct rf_rpc *call, const struct rf_service_context *context, uint64_t wake_ns)
{
    RF_ASSERT(wake_ns > context->now_ns);
    if (context->is_stopping) {
        rf_rpc_fail(call, 503, "this registry stops; ask another one");
    }
    call->wake_ns = wake_ns;
}

static bool start_watch(struct rf_rpc *call, const struct rf_service_context *context,
                        struct rf_slice name)
{
    if (name.size > RF_NAME_SIZE_MAX) {
        rf_rpc_fail(call, 400, "the group's name has %zu bytes, allowed 1..%d", name.size,
                    RF_NAME_SIZE_MAX);
        return false;
    }
    /* A call keeps its request's buffers while it waits. */
    struct call_watch *own = rf_buffer_pool_is_scarce(context->pool) ? NULL : malloc(sizeof(*own));
    if (own == NULL) {
        rf_rpc_lack_memory(call);
        return false;
    }
    struct rf_error err = {0};
    const int code = rf_watch_start(call->watches, call->watcher, &own->watch, name, &err);
    if (code < 0) {
        free(own);
        rf_rpc_fail(call, code == RF_ELIMIT ? 429 : 503, "%s", err.text);
        return false;
    }
    own->call = call;
    call->watch = &own->watch;
    rf_counter_add(&call->counters->requests_watch, 1);
    return true;
}

void rf_rpc_watch(struct rf_rpc *call, const struct rf_service_context *context,
                  struct rf_slice name, uint64_t wake_ns)
{
    if (call->watch != NULL || start_watch(call, context, name)) {
        rf_watch_knows(call->watch, rf_watch_group(call->watch, context->catalog));
        rf_rpc_sleep(call, context, wake_ns);
    }
}

bool rf_rpc_parse_since(struct rf_rpc *call, struct rf_slice since, struct rf_version *ret_version)
{
    if (rf_version_parse(since, ret_version)) {
        return true;
    }
    rf_rpc_fail(call, 400,
                "since %s: give the version of an earlier answer, such as 5f0c9a3e71b2d4c7-12",
                RF_SCAN_QUOTED(since));
    return false;
}

bool rf_rpc_follow(struct rf_rpc *call, const struct rf_service_context *context,
                   struct rf_slice name, struct rf_slice since, struct rf_update *ret_update)
{
    static const struct rf_group absent;
    struct rf_version *known = &call->request.since;
    if (known->instance == 0 && since.size > 0 && !rf_rpc_parse_since(call, since, known)) {
        return false;
    }
    const struct rf_group *group = &absent;
    const enum rf_found found = rf_find(call, context, name, RF_WANT_LIST, &group);
    if (found == RF_FOUND_UNAVAILABLE || name.size == 0) {
        rf_find_fail(call, context, name, found);
        return false;
    }
    rf_rpc_watch(call, context, name, context->now_ns + RF_STREAM_LOOK_MS * RF_MS);
    const struct rf_version version = {context->info->instance, group->version};
    const unsigned told = call->reply.is_stale ? TOLD_STALE : TOLD_CURRENT;
    if (call->reply.is_complete || (call->told == told && rf_version_is(*known, version))) {
        return false;
    }
    const bool has_base =
        known->instance == version.instance && rf_group_has_delta_since(group, known->number);
    *ret_update = (struct rf_update){.group = group, .base = has_base ? known->number : 0};
    (void)rf_version_format(version, ret_update->version);
    *known = version;
    call->told = told;
    rf_counter_add(&call->counters->watch_pages, 1);
    return true;
}
