/* SPDX-License-Identifier: MIT */
#include "net/api/v1/registration.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/clock.h"
#include "net/api/v1/registration_request.h"
#include "net/rpc/wait.h"
#include "net/service/authorize.h"

enum {
    TIMEOUT_MS = 10 * 1000, /* a silent host takes 1 s, and 5 s with -profile wan */
    CATALOG_WAIT_MS = 500,  /* only the ring of a very large group takes longer */
    REFUSAL_WAIT_MS = 5000, /* a member that is not listed by then was refused */
    RENEWALS_PER_TTL = 3,
};

/* In `told` of the call. */
enum { NEW, ORDERED, HOLDING };

static unsigned status_of(int code)
{
    return code == -EINVAL                     ? 400
           : code == RF_ENOTFOUND              ? 404
           : code == -EEXIST || code == -EPERM ? 409
           : code == RF_ELIMIT                 ? 429
                                               : 503;
}

static void fail(struct rf_rpc *call, unsigned status, const char *text)
{
    if (call->reply.status != 0) {
        rf_write_json(&call->reply.body, "event: ended\ndata: {\"message\":", text);
        rf_write(&call->reply.body, "}\n\n");
    }
    rf_rpc_fail(call, status, "%s", text);
}

static bool begin(const struct rf_query *query)
{
    struct rf_rpc *call = query->call;
    struct rf_write_queue *desk = query->context->info->writes;
    if (!rf_guard_admit(call, desk)) {
        return false;
    }
    if (rf_buffer_pool_is_scarce(
            query->context->pool)) { /* a call keeps its buffers while it waits */
        rf_rpc_lack_memory(call);
        return false;
    }
    call->ticket = rf_pending_write_new(desk);
    if (call->ticket == NULL) {
        rf_rpc_fail(call, 503, "no room for one more write, %d may be open; try again",
                    RF_PENDING_WRITES_MAX);
        return false;
    }
    return rf_order_read(query, &call->ticket->order);
}

static int compare_id(const void *id, const void *member)
{
    return strcmp(id, ((const struct rf_member *)member)->id);
}

static const struct rf_member *find_member(const struct rf_catalog *catalog,
                                           const struct rf_guest_order *order)
{
    const struct rf_group *group = rf_catalog_group(catalog, order->group, strlen(order->group));
    return group == NULL ? NULL
                         : bsearch(order->id, group->members, group->members_count,
                                   sizeof(group->members[0]), compare_id);
}

/* A client that has its answer shall find the result in its next lookup here. */
static bool shows_result(const struct rf_member *member, const struct rf_guest_order *order)
{
    if (member == NULL || member->state == RF_MEMBER_LEFT || member->state == RF_MEMBER_FAILED) {
        return order->op == RF_GUEST_DELETE;
    }
    return order->op == RF_GUEST_RENEW ||
           (order->op == RF_GUEST_PUT && strcmp(member->addr, order->addr) == 0 &&
            (order->has_weight ? member->replicas == order->weight : member->replicas > 0));
}

static void write_result(struct rf_writer *out, const struct rf_guest_order *order)
{
    rf_write_json(out, "{\"id\":", order->id);
    rf_write_json(out, ",\"group\":", order->group);
    rf_write_json(out, ",\"via\":", order->via);
    rf_write_format(out, ",\"ttl\":%u}\n", order->op == RF_GUEST_DELETE ? 0 : order->ttl_s);
}

/* Each renewal sends bytes. If the client's machine does not acknowledge them, it is gone. */
static void hold(const struct rf_query *query, struct rf_guest_order *order)
{
    struct rf_rpc *call = query->call;
    struct rf_writer *out = rf_rpc_reply(call, 200, "text/event-stream");
    if (order->op == RF_GUEST_PUT) {
        call->reply.field = (struct rf_rpc_field){"X-Accel-Buffering", "no"};
        call->watcher->silence_max_s = (uint16_t)order->ttl_s;
        rf_write(out, "event: registered\ndata: ");
        write_result(out, order);
        rf_write(out, "\n");
    } else {
        rf_write(out, ":\n\n");
    }
    order->op = RF_GUEST_RENEW;
    call->told = HOLDING;
    const uint64_t pause_ns =
        rf_earlier(order->ttl_s * RF_S / RENEWALS_PER_TTL, RF_STREAM_LOOK_MS * RF_MS);
    rf_rpc_sleep(call, query->context, query->context->now_ns + pause_ns);
}

/* For an order that gossip has carried out. False: the catalog needs more time. */
static bool confirm(const struct rf_query *query, uint64_t waited_ms)
{
    struct rf_rpc *call = query->call;
    struct rf_guest_order *order = &call->ticket->order;
    const struct rf_member *member = find_member(query->context->catalog, order);
    const bool is_missing = member == NULL && order->op == RF_GUEST_PUT;
    if (!shows_result(member, order) &&
        waited_ms <
            (is_missing && !query->context->is_stopping ? REFUSAL_WAIT_MS : CATALOG_WAIT_MS)) {
        return false;
    }
    if (is_missing) {
        fail(call, 503,
             "the member is not listed, and has no keys; its group may have too many points or "
             "placements: see member_refused in the registry's log");
    } else if (call->request.wants_events && order->op != RF_GUEST_DELETE) {
        hold(query, order);
    } else {
        write_result(rf_rpc_reply(call, 200, "application/json"), order);
    }
    return true;
}

/* Such a registry carries orders out, since it may be the last one. But it does not know the
 * members of the others, and they do not hear of its own. So the client has to ask them too. */
static bool is_isolated(const struct rf_catalog *catalog)
{
    return catalog->cluster_state == RF_CLUSTER_JOINING ||
           catalog->cluster_state == RF_CLUSTER_UNAVAILABLE;
}

static void look_at_ticket(const struct rf_query *query)
{
    struct rf_rpc *call = query->call;
    const struct rf_pending_write *ticket = call->ticket;
    const struct rf_service_context *context = query->context;
    const uint64_t waited_ms = (context->now_ns - ticket->submitted_ns) / RF_MS;
    const bool is_done = rf_pending_write_is_done(ticket);
    if (is_done && is_isolated(context->catalog)) {
        fail(call, 503, rf_unavailable_text(context->catalog));
    } else if (is_done && ticket->result.code < 0) {
        fail(call, status_of(ticket->result.code), ticket->result.text);
    } else if (!is_done && (context->is_stopping || waited_ms >= TIMEOUT_MS)) {
        fail(call, 503, "this registry stops, or is too busy; ask another one");
    } else if (!is_done || !confirm(query, waited_ms)) {
        rf_rpc_sleep(call, context, rf_pending_write_next_poll_ns(ticket, context->now_ns));
    }
}

void rf_v1_member(const struct rf_query *query)
{
    struct rf_rpc *call = query->call;
    if (call->told == NEW && !begin(query)) {
        return;
    }
    if (call->told != ORDERED) {
        call->told = ORDERED;
        rf_pending_write_submit(call->ticket, query->context->now_ns);
    }
    look_at_ticket(query);
}
