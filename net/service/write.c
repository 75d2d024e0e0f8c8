/* SPDX-License-Identifier: MIT */
#include "net/service/write.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "net/service/lookup.h"

enum {
    TIMEOUT_MS = 10 * 1000, /* forwarding to a dead registry takes 1 s, or 5 s with -profile wan */
    CATALOG_WAIT_MS = 500,  /* only the ring of a very large group takes longer to publish */
    REFUSAL_WAIT_MS = 5000, /* a member that is not listed by then was refused */
};

static struct rf_write_outcome failure(enum rf_code code, const char *message)
{
    return (struct rf_write_outcome){.code = code, .message = message};
}

static struct rf_write_outcome poll_later(const struct rf_service_context *context,
                                          const struct rf_pending_write *pending)
{
    return (struct rf_write_outcome){.poll_ns =
                                         rf_pending_write_next_poll_ns(pending, context->now_ns)};
}

int rf_service_new_write(const struct rf_service_context *context, struct rf_write_queue *queue,
                         struct rf_pending_write **ret_pending, struct rf_error *err)
{
    if (rf_buffer_pool_is_low(context->pool)) { /* a waiting call holds on to its buffers */
        return rf_error_set(err, -ENOMEM, RF_LOW_BUFFERS_TEXT);
    }
    struct rf_pending_write *pending = rf_pending_write_new(queue);
    if (pending == NULL) {
        return rf_error_set(err, -ENOMEM, "too many pending writes (limit %d); retry later",
                            RF_PENDING_WRITES_MAX);
    }
    *ret_pending = pending;
    return 0;
}

/* ---- registration ---- */

void rf_service_submit_registration(const struct rf_service_context *context,
                                    struct rf_pending_write *pending)
{
    pending->order.forward = (struct rf_guest_forward){0};
    rf_pending_write_submit(pending, context->now_ns);
}

static int compare_id(const void *id, const void *member)
{
    return strcmp(id, ((const struct rf_member *)member)->id);
}

static const struct rf_member *find_member(const struct rf_catalog *catalog,
                                           const struct rf_guest_order *request)
{
    const struct rf_group *group =
        rf_catalog_group(catalog, request->group, strlen(request->group));
    return group == NULL ? NULL
                         : bsearch(request->id, group->members, group->members_count,
                                   sizeof(group->members[0]), compare_id);
}

static bool is_applied(const struct rf_member *member, const struct rf_guest_order *request)
{
    if (member == NULL || member->state == RF_MEMBER_LEFT || member->state == RF_MEMBER_FAILED) {
        return request->op == RF_GUEST_DELETE;
    }
    return request->op == RF_GUEST_RENEW ||
           (request->op == RF_GUEST_PUT && strcmp(member->addr, request->addr) == 0 &&
            (request->has_weight ? member->replicas == request->weight : member->replicas > 0));
}

/* Waits for the catalog to show a registration that gossip has accepted. */
static struct rf_write_outcome confirm(const struct rf_service_context *context,
                                       const struct rf_pending_write *pending, uint64_t waited_ms)
{
    const struct rf_member *member = find_member(context->catalog, &pending->order);
    const bool is_missing = member == NULL && pending->order.op == RF_GUEST_PUT;
    const uint64_t wait_ms =
        is_missing && !context->is_stopping ? REFUSAL_WAIT_MS : CATALOG_WAIT_MS;
    if (!is_applied(member, &pending->order) && waited_ms < wait_ms) {
        return poll_later(context, pending);
    }
    if (is_missing) {
        return failure(RF_CODE_UNAVAILABLE,
                       "the member is not listed; its group may have too many points or "
                       "placements: see member_refused in the registry's log");
    }
    return (struct rf_write_outcome){0};
}

struct rf_write_outcome rf_service_poll_registration(const struct rf_service_context *context,
                                                     const struct rf_pending_write *pending)
{
    const uint64_t waited_ms = (context->now_ns - pending->submitted_ns) / RF_MS;
    if (!rf_pending_write_is_done(pending)) {
        return context->is_stopping || waited_ms >= TIMEOUT_MS
                   ? failure(RF_CODE_UNAVAILABLE, "this registry is shutting down or overloaded; "
                                                  "retry on another registry")
                   : poll_later(context, pending);
    }
    /* Such a registry applies the write, because it may be the last one. But no other registry
     * learns of it, so the client must try the others too. */
    if (rf_catalog_state(context->catalog, NULL) == RF_CLUSTER_UNAVAILABLE) {
        return failure(RF_CODE_UNAVAILABLE, rf_service_list(context->catalog).message);
    }
    if (pending->result.code < 0) {
        return failure(rf_code_of_error(pending->result.code), pending->result.text);
    }
    return confirm(context, pending, waited_ms);
}

/* ---- administration ---- */

void rf_service_submit_admin(const struct rf_service_context *context,
                             struct rf_pending_write *pending)
{
    pending->admin.uid = context->principal.uid;
    pending->admin.pid = context->principal.pid;
    rf_pending_write_submit(pending, context->now_ns);
}

/* No timeout is needed here: every admin operation has its own. */
struct rf_write_outcome rf_service_poll_admin(const struct rf_service_context *context,
                                              const struct rf_pending_write *pending)
{
    if (!rf_pending_write_is_done(pending)) {
        return poll_later(context, pending);
    }
    const int code = pending->result.code;
    return code < 0 ? failure(rf_code_of_error(code), pending->result.text)
                    : (struct rf_write_outcome){0};
}
