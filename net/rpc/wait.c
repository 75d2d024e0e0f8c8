/* SPDX-License-Identifier: MIT */
#include "net/rpc/wait.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/base/scan.h"

struct call_watch {
    struct rf_watch watch; /* first */
    struct rf_rpc *call;
};

void rf_rpcs_wake(struct rf_client_state *client_state, struct rf_watches *watches)
{
    struct rf_watch *watch;
    while ((watch = rf_watch_first_due(client_state)) != nullptr) {
        struct rf_rpc *call = ((struct call_watch *)watch)->call;
        RF_ASSERT(call->watch == watch);
        call->is_woken = true;
        rf_watch_notified(watches, watch, nullptr, false);
    }
}

void rf_rpc_sleep(struct rf_rpc *call, const struct rf_service_context *context, uint64_t wake_ns)
{
    RF_ASSERT(wake_ns > context->now_ns);
    if (context->is_stopping) {
        rf_rpc_fail(call, RF_CODE_UNAVAILABLE,
                    "this registry is shutting down; retry on another registry");
    }
    call->wake_ns = wake_ns;
}

void rf_rpc_continue_reply(struct rf_rpc *call)
{
    call->reply.has_parts = true;
    call->is_behind = true;
    call->wake_ns = UINT64_MAX;
}

void rf_rpc_await_ring(struct rf_rpc *call, const struct rf_service_context *context)
{
    if (call->ring.end_ns == 0) {
        rf_counter_add(&context->counters->ring_misses, 1);
        call->ring.end_ns = context->now_ns + RF_RING_WAIT_MS * RF_MS;
    }
    if (context->now_ns >= call->ring.end_ns) {
        rf_rpc_fail(call, RF_CODE_UNAVAILABLE, "%s", rf_ring_unbuilt);
        return;
    }
    call->ring.is_waiting = true;
    call->ring.wakes_count = context->ring_wakes_count;
    call->wake_ns = call->ring.end_ns;
}

static bool start_watch(struct rf_rpc *call, const struct rf_service_context *context,
                        struct rf_slice name)
{
    if (name.size > RF_NAME_SIZE_MAX) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "the group name has %zu bytes, allowed 1..%d",
                    name.size, RF_NAME_SIZE_MAX);
        return false;
    }
    /* A waiting call holds on to its buffers. */
    struct call_watch *own = rf_buffer_pool_is_low(context->pool) ? nullptr : malloc(sizeof(*own));
    if (own == nullptr || !rf_buffer_pool_charge(context->pool, RF_RPC_WATCH_SIZE)) {
        free(own);
        rf_rpc_fail_memory(call);
        return false;
    }
    struct rf_error err = {};
    const int code = rf_watch_start(call->watches, call->client_state, &own->watch, name, &err);
    if (code < 0) {
        rf_buffer_pool_refund(context->pool, RF_RPC_WATCH_SIZE);
        free(own);
        rf_rpc_fail_error(call, &err);
        return false;
    }
    own->call = call;
    call->watch = &own->watch;
    return true;
}

/* Like rf_rpc_sleep, but also wakes when the group changes. */
static void watch_group(struct rf_rpc *call, const struct rf_service_context *context,
                        struct rf_slice name, uint64_t wake_ns)
{
    if (call->watch != nullptr || start_watch(call, context, name)) {
        const struct rf_group *group = rf_watch_group(call->watch, context->catalog);
        rf_watch_observed(call->watch, group);
        rf_watch_observed_state(call->watch,
                                rf_watched_state(call->watch->group, context->catalog, group));
        rf_rpc_sleep(call, context, wake_ns);
    }
}

/* An empty `since` leaves *version unchanged. False: the call has failed. */
static bool parse_since(struct rf_rpc *call, struct rf_slice since, struct rf_version *version)
{
    if (since.size == 0 || rf_version_parse(since, version)) {
        return true;
    }
    rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                "since %s: expected the version of an earlier reply, such as 5f0c9a3e71b2d4c7-12",
                RF_SCAN_QUOTED(since));
    return false;
}

/* A header with a foreign version is not an error: the client gets the full reply. */
static struct rf_version version_in_header(const struct rf_rpc *call, const char *name)
{
    struct rf_version version = {};
    const struct rf_slice value = rf_rpc_header(call, name);
    if (value.size > 0) {
        (void)rf_version_parse(value, &version);
    }
    return version;
}

enum cached { CACHED_NONE, CACHED_ANY, CACHED_VERSION };

/* Whether a client that has `known` has the answer of `version`, which is that since `oldest`. */
static bool is_up_to_date(struct rf_version known, uint64_t oldest, struct rf_version version)
{
    return known.instance == version.instance && known.number >= oldest &&
           known.number <= version.number;
}

/* Evaluates If-None-Match: "*", or a list of ETags, which are compared weakly (RFC 9110). */
static enum cached find_cached(const struct rf_rpc *call, uint64_t oldest,
                               struct rf_version version)
{
    size_t offset = 0;
    struct rf_slice list;
    while ((list = rf_rpc_next_header(call, "if-none-match", &offset)).data != nullptr) {
        if (rf_scan_is(list, "*")) {
            return CACHED_ANY;
        }
        while (list.size > 0) {
            struct rf_version listed;
            if (rf_version_parse(rf_scan_trim(rf_scan_until(&list, ',')), &listed) &&
                is_up_to_date(listed, oldest, version)) {
                return CACHED_VERSION;
            }
        }
    }
    return CACHED_NONE;
}

static bool parse_wait(struct rf_rpc *call, struct rf_slice wait, uint64_t *ret_wait_ns)
{
    struct rf_slice unit = wait;
    uint64_t count = UINT64_MAX;
    (void)rf_scan_number(&unit, 10, &count); /* without a number, count stays out of range */
    const uint64_t unit_ms = rf_scan_is(unit, "ms")  ? 1
                             : rf_scan_is(unit, "s") ? 1000
                             : rf_scan_is(unit, "m") ? 60 * 1000
                                                     : 0;
    if (unit_ms == 0 || count > RF_WAIT_MS_MAX / unit_ms) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                    "wait %s: expected a duration such as 500ms or 30s, at most %dm",
                    RF_SCAN_QUOTED(wait), RF_WAIT_MS_MAX / 60000);
        return false;
    }
    *ret_wait_ns = count * unit_ms * RF_MS;
    return true;
}

bool rf_rpc_long_poll(struct rf_rpc *call, const struct rf_service_context *context,
                      struct rf_slice name, struct rf_slice since, struct rf_slice wait,
                      bool for_owners)
{
    const struct rf_version version = {context->info->instance,
                                       rf_watched_version(context->catalog, name)};
    const struct rf_group *group =
        for_owners ? rf_catalog_group(context->catalog, name.data, name.size) : nullptr;
    const uint64_t oldest = group != nullptr ? group->owners_version : version.number;
    const enum cached cached = find_cached(call, oldest, version);
    struct rf_version known = cached == CACHED_VERSION ? version : (struct rf_version){};
    uint64_t wait_ns = 0;
    if (!parse_since(call, since, &known) || (wait.size > 0 && !parse_wait(call, wait, &wait_ns))) {
        return false;
    }
    const uint64_t end_ns = call->request.started_ns + wait_ns;
    if (context->now_ns < end_ns && !context->is_stopping &&
        (is_up_to_date(known, oldest, version) || rf_service_is_awaited(context->catalog, name))) {
        watch_group(call, context, name, end_ns);
        return false;
    }
    call->reply.version = version;
    call->reply.is_cached = cached != CACHED_NONE;
    return true;
}

/* What the client of one stream has received. Zeroed except for `version`: nothing yet. */
struct cursor {
    struct rf_version version; /* initially the version that the client resumes from, or zero */
    bool has_sent;
    enum rf_cluster_state state;
};

/* Attaches a delta or a snapshot if the client is behind. */
static const struct rf_body *attach_update(struct rf_rpc *call,
                                           const struct rf_service_context *context,
                                           const struct rf_group *group,
                                           const struct rf_body_format *format)
{
    struct cursor *cursor = call->state;
    const struct rf_version version = {context->info->instance, group->version};
    if (cursor->has_sent && cursor->state == call->reply.state &&
        rf_version_is(cursor->version, version)) {
        return nullptr;
    }
    struct rf_body_view view = rf_rpc_view(call, context, group);
    view.base = rf_service_delta_base(context, group, cursor->version);
    const struct rf_body *body = rf_rpc_attach_body(call, context, format, &view);
    if (body != nullptr) {
        *cursor = (struct cursor){{view.instance, body->version}, true, view.state};
        call->is_behind = body->version != group->version;
        rf_counter_add(&context->counters->watch_pages, 1);
    }
    return body;
}

const struct rf_body *rf_rpc_follow(struct rf_rpc *call, const struct rf_service_context *context,
                                    struct rf_slice name, struct rf_slice since,
                                    const struct rf_body_format *format)
{
    struct cursor *cursor = rf_rpc_state(call, sizeof(*cursor), nullptr);
    if (cursor == nullptr) {
        return nullptr;
    }
    if (!cursor->has_sent) { /* EventSource reconnects with the old URL and a newer header */
        cursor->version = version_in_header(call, "last-event-id");
    }
    if (cursor->version.instance == 0 && !parse_since(call, since, &cursor->version)) {
        return nullptr;
    }
    /* If the group has vanished, heartbeats would confirm the members that the client has. */
    const bool has_members = cursor->has_sent && cursor->version.number != 0;
    if (!has_members && rf_service_is_awaited(context->catalog, name)) {
        watch_group(call, context, name, context->now_ns + RF_STREAM_POLL_MS * RF_MS);
        return nullptr;
    }
    const struct rf_result found = rf_service_find(context->catalog, name, RF_NEED_MEMBERS);
    if (found.code != RF_CODE_OK && found.code != RF_CODE_NOT_FOUND) {
        rf_rpc_fail(call, found.code, "%s", found.message);
        return nullptr;
    }
    call->reply.state = found.state;
    watch_group(call, context, name, context->now_ns + RF_STREAM_POLL_MS * RF_MS);
    static const struct rf_group empty; /* stands for a group that does not exist yet */
    const struct rf_group *group = found.group != nullptr ? found.group : &empty;
    return call->reply.is_complete ? nullptr : attach_update(call, context, group, format);
}
