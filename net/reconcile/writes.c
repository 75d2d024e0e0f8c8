/* SPDX-License-Identifier: MIT
 *
 * writes.c - authorizes each write with its access token ("token" in this file). The write then
 * goes to the lease "state machine" (core/lease/leases.h), or to the etcd "backend" (backend.h).
 *
 * A PUT registers, updates or renews an "instance", which is one process of a member. A drain
 * sets a "mark" that takes a member out of its ring, and an undrain "lifts" the mark.
 */
#include "net/reconcile/writes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/drains.h"
#include "core/lease/quota.h"

enum {
    /* A write waits this long for all connected peers, so that each of them lists it. */
    PEERS_WAIT_MS = 100,
    /* It waits this long for a majority, which allows a round trip of 300 ms between registries. A
       longer wait would overlap a library's attempt at the next registry. */
    MAJORITY_WAIT_MS = 500,
    /* How long a drain or undrain waits for the peers and the disk. It is longer because an
       operator prefers a confirmed result to a fast one. */
    DRAIN_WAIT_MS = 1000,
    WARNING_INTERVAL_S = 10,
};

static enum rf_member_source source_of_leases(const struct rf_lease_writes *writes)
{
    return writes->shared->backend != NULL ? writes->shared->backend->source : RF_MEMBER_LEASE;
}

static const struct rf_group *find_group(const struct rf_lease_writes *writes, const char *name)
{
    return writes->catalog != NULL ? rf_catalog_group(writes->catalog, name, strlen(name)) : NULL;
}

/* Returns the lease's member as lookups see it in the published catalog. Returns NULL if the member
 * is missing or not running. */
static const struct rf_member *find_running(const struct rf_lease_writes *writes,
                                            const struct rf_lease *lease)
{
    const struct rf_group *group = find_group(writes, lease->member.group);
    const struct rf_member *member =
        group == NULL
            ? NULL
            : rf_group_member(rf_group_oldest_for_lookups(group), rf_slice_text(lease->member.id));
    return member != NULL && rf_member_state_is_running(member->state) ? member : NULL;
}

static bool belongs_to_gossip(const struct rf_lease_writes *writes, const struct rf_lease *lease)
{
    const struct rf_member *member = find_running(writes, lease);
    return member != NULL && member->source == RF_MEMBER_GOSSIP;
}

static int admit(void *context, struct rf_lease *lease, bool is_new, struct rf_error *err)
{
    const struct rf_lease_writes *writes = context;
    if (is_new && belongs_to_gossip(writes, lease)) {
        return rf_error_set(
            err, -EEXIST, "id %s belongs to a process that gossips; stop it, or choose another id",
            RF_QUOTED(lease->member.id));
    }
    if (is_new && writes->has_go_registry) {
        return rf_error_set(err, -EEXIST,
                            "a Go registry is alive in this cluster, and could not see the leased "
                            "member %s; register by gossip until the last one is replaced",
                            RF_QUOTED(lease->member.id));
    }
    const bool is_embedded = writes->shared->backend == NULL;
    if (is_embedded && !lease->member.has_weight &&
        rf_group_has_go_weights(find_group(writes, lease->member.group), lease->member.id)) {
        lease->member.weight = RF_REPLICAS_GO;
    }
    struct rf_member member = lease->member;
    member.source = source_of_leases(writes);
    /* Check the limits as if the member were healthy. An unhealthy member can enter the ring later,
     * when it recovers or in panic mode, and the limits are not checked again then. */
    member.is_unhealthy = false;
    return writes->source->admit(writes->source->admit_context, &member, err);
}

/* Returns when a write that is executed stops waiting for the peers and the disk. */
static uint64_t wait_end_ns(const struct rf_lease_writes *writes,
                            const struct rf_pending_write *write)
{
    if (rf_lease_op_is_drain(write->request.op)) {
        return write->executed_ns + DRAIN_WAIT_MS * RF_MS;
    }
    const bool is_confirmed =
        rf_leases_confirmation(writes->shared->leases, write->version).is_confirmed;
    return write->executed_ns + (is_confirmed ? PEERS_WAIT_MS : MAJORITY_WAIT_MS) * RF_MS;
}

/* Returns false if the write must keep waiting for the peers or the disk. Otherwise sets the
 * write's final result and returns true. `is_late` means that the wait has timed out. */
static bool settle(struct rf_lease_writes *writes, struct rf_pending_write *write, bool is_late)
{
    const struct rf_lease_confirmation confirmation =
        rf_leases_confirmation(writes->shared->leases, write->version);
    const bool is_unsaved =
        rf_lease_op_is_drain(write->request.op) && !rf_lease_drains_are_saved(writes->drains);
    const bool cannot_save =
        is_unsaved && rf_counter_get(&writes->shared->counters.drains_failing) != 0;
    if ((!confirmation.is_complete || (is_unsaved && !cannot_save)) && !is_late) {
        return false;
    }
    write->lease_result.is_confirmed = confirmation.is_confirmed;
    if (cannot_save) {
        (void)rf_error_set(&write->result, -EIO,
                           "the change is in effect, but this registry cannot write drains.log, so "
                           "a restart may undo it; check the disk of its -data-dir");
    } else if (!confirmation.is_confirmed) {
        /* No majority of the registries has confirmed the write. The result may hold a conflict
         * error (-EEXIST), which may be based on outdated leases, so clear the error. The client
         * sees that the write is unconfirmed, and sends it to another registry too. */
        write->result = (struct rf_error){0};
    } else if (write->result.code == 0 && write->request.op != RF_LEASE_DELETE &&
               !rf_lease_op_is_drain(write->request.op) &&
               belongs_to_gossip(writes, &write->request.lease)) {
        (void)rf_error_set(&write->result, -EEXIST,
                           "member %s is listed as a process that gossips; keep renewing to take "
                           "over when it ends",
                           RF_QUOTED(write->request.lease.member.id));
    }
    return true;
}

/* ---- tokens ---- */

static bool may_write(const struct rf_token *token, enum rf_lease_op op,
                      const struct rf_lease *lease)
{
    const enum rf_grant grant = rf_lease_op_is_drain(op) ? RF_GRANT_OPERATE : RF_GRANT_REGISTER;
    return token != NULL &&
           rf_patterns_match(token->patterns[grant], rf_slice_text(lease->member.group));
}

static uint32_t count_points_in(struct rf_placement_spec spec, const struct rf_group *group,
                                const struct rf_lease *lease)
{
    struct rf_weighted_member member = {.id = lease->member.id, .weight = lease->member.weight};
    if (!lease->member.has_weight) {
        member.weight = !rf_placement_is_by_id(spec.placement)             ? 1
                        : rf_group_has_go_weights(group, lease->member.id) ? RF_REPLICAS_GO
                                                                           : RF_REPLICAS_DEFAULT;
    }
    /* A member may announce in its metadata the weight that it will have next. The ring for that
     * weight takes memory too, so the larger of the two weights counts. */
    const int32_t next_weight = rf_meta_next_weight(lease->member.meta);
    member.weight = next_weight > (int32_t)member.weight ? (uint32_t)next_weight : member.weight;
    if (rf_placement_is_by_id(spec.placement)) {
        return member.weight;
    }
    uint32_t points;
    return rf_placement_spec_count_points(spec, &member, 1, &points, NULL) == 0 ? points
                                                                                : RF_REPLICAS_MAX;
}

/* Returns how many ring points are charged to the quota of the member's token. The number depends
 * on the placement, that is, on the ring's hashing algorithm. The member may ask for a placement
 * other than the one that its group uses now. So the points are counted for both placements, and
 * the larger count is returned. */
static uint32_t count_points(const struct rf_lease_writes *writes, const struct rf_lease *lease)
{
    struct rf_placement_spec vote = {0};
    if ((lease->member.placement == NULL ||
         rf_placement_spec_parse(lease->member.placement, &vote, NULL) < 0) &&
        writes->catalog != NULL) {
        vote = writes->catalog->default_spec;
    }
    const struct rf_group *group = find_group(writes, lease->member.group);
    const uint32_t voted = count_points_in(vote, group, lease);
    const uint32_t present = group != NULL ? count_points_in(group->spec, group, lease) : 0;
    return voted > present ? voted : present;
}

/* Authorizes the write again, and stores the token's name and quota in `order`. The worker has
 * already authorized the write, but the tokens may have been reloaded since. */
static int authorize(const struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_pending_write *write = order->write;
    const bool is_admin = write->client.ip_size == 0;
    if (writes->tokens == NULL || (is_admin && rf_lease_op_is_drain(order->request.op))) {
        return 0;
    }
    const struct rf_token *token = write->has_token
                                       ? rf_tokens_find(writes->tokens, write->token_hash)
                                       : rf_tokens_anonymous(writes->tokens);
    if (!may_write(token, order->request.op, &order->request.lease)) {
        return rf_error_set(&write->result, token == NULL ? RF_EAUTH : -EACCES,
                            "the token or its grant has just been revoked; ask for a new one");
    }
    order->request.lease.token = token->name;
    order->quota = token->quota;
    return 0;
}

/* Logs a successful drain or undrain. Logs other writes only if they used an access token and
 * changed a lease. */
static void log_write(const struct rf_lease_writes *writes, const struct rf_lease_order *order)
{
    const struct rf_pending_write *write = order->write;
    const struct rf_lease_request *request = &write->request;
    const char *token = order->request.lease.token;
    char from[RF_ADDRESS_TEXT_SIZE];
    if (rf_lease_op_is_drain(request->op) && write->result.code == 0) {
        rf_log(&writes->shared->log, RF_LOG_INFO, "%s token=%s from=%s group=%s id=%s",
               request->op == RF_LEASE_DRAIN ? "drain_set" : "drain_lifted",
               token != NULL ? token : "-",
               write->client.ip_size == 0 ? "admin" : rf_address_format(&write->client, from),
               RF_QUOTED(request->lease.member.group), RF_QUOTED(request->lease.member.id));
    } else if (write->lease_result.is_changed && token != NULL) {
        rf_log(&writes->shared->log, RF_LOG_INFO, "%s token=%s from=%s group=%s id=%s addr=%s",
               request->op == RF_LEASE_DELETE ? "lease_deleted" : "lease_written", token,
               rf_address_format(&write->client, from), RF_QUOTED(request->lease.member.group),
               RF_QUOTED(request->lease.member.id),
               request->lease.member.addr != NULL ? RF_QUOTED(request->lease.member.addr) : "-");
    }
}

bool rf_lease_writes_conclude(const struct rf_lease_writes *writes,
                              const struct rf_lease_order *order)
{
    log_write(writes, order);
    struct rf_lease_order again = *order;
    return order->request.op != RF_LEASE_PUT || authorize(writes, &again) == 0;
}

struct reload {
    const struct rf_tokens *before, *after;
    /* The token name and the group of the first revoked lease, escaped for the log. */
    char token[RF_QUOTE_SIZE], group[RF_QUOTE_SIZE];
};

/* Returns whether the new tokens no longer allow the lease. A token that keeps its name but gets a
 * new secret counts as revoked. */
static bool is_revoked(void *context, const struct rf_lease *lease)
{
    struct reload *reload = context;
    const struct rf_token *before = rf_tokens_named(reload->before, lease->token);
    const struct rf_token *after = rf_tokens_named(reload->after, lease->token);
    const bool is_so =
        !may_write(after, RF_LEASE_PUT, lease) ||
        (before != NULL && memcmp(before->hash, after->hash, sizeof(after->hash)) != 0);
    if (is_so && reload->token[0] == '\0') {
        (void)rf_text_quote(lease->token, reload->token);
        (void)rf_text_quote(lease->member.group, reload->group);
    }
    return is_so;
}

void rf_lease_writes_set_tokens(struct rf_lease_writes *writes, const struct rf_tokens *tokens)
{
    struct reload reload = {.before = writes->tokens != NULL ? writes->tokens : tokens,
                            .after = tokens};
    writes->tokens = tokens;
    rf_leases_recall_all(writes->shared->leases);
    if (tokens == NULL) {
        /* This registry no longer requires tokens. Do not treat that as the removal of every token:
         * other registries may still use the tokens, so their leases must stay. */
        return;
    }
    struct rf_lease_backend *backend = writes->shared->backend;
    const size_t count = rf_leases_revoke(writes->shared->leases, is_revoked, &reload) +
                         (backend != NULL ? backend->revoke(backend, is_revoked, &reload) : 0);
    if (count > 0) {
        rf_log(&writes->shared->log, RF_LOG_WARN,
               "leases_revoked count=%zu first_token=%s first_group=%s text=\"the tokens file no "
               "longer allows these leases, so "
               "they have ended\"",
               count, reload.token, reload.group);
    }
}

/* ---- the queue ---- */

/* The execute* functions return this value if the backend will complete the write. */
enum { HANDED_OVER = 1 };

/*
 * Executes a drain or undrain. There are two stores for drain marks: the backend and the state
 * machine. If the group's members come from the backend, the mark goes to the backend. If they come
 * from another source, it goes to the state machine. If the group does not exist yet, it goes to
 * both stores. An undrain lifts the mark in both stores, because the group's source may have
 * changed since the drain.
 */
static int execute_drain(struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_lease_request *request = &order->request;
    struct rf_pending_write *write = order->write;
    struct rf_lease_backend *backend = writes->shared->backend;
    const struct rf_group *group = find_group(writes, request->lease.member.group);
    const bool is_in_backend = backend != NULL && group != NULL && group->source == backend->source;
    const bool is_undrain = request->op == RF_LEASE_UNDRAIN;
    const struct rf_drain *mark = rf_leases_find_drain(
        writes->shared->leases, request->lease.member.group, request->lease.member.id);
    int code = RF_ENOTFOUND;
    if (!is_in_backend || (is_undrain && mark != NULL && !mark->is_lifted)) {
        code = rf_lease_drains_execute(writes->drains, writes->catalog, request, &write->version,
                                       &write->result);
        writes->wakes_streams = true;
    }
    if (backend == NULL || (code != 0 && code != RF_ENOTFOUND)) {
        return code;
    }
    request->is_forced |= code == 0;
    if (group == NULL || is_in_backend) {
        backend->submit(backend, order);
        return HANDED_OVER;
    }
    if (is_undrain) {
        backend->submit(backend, &(struct rf_lease_order){.request = *request});
    }
    return code;
}

/* Warns if a PUT changes a member's address but not its instance number. Two hosts may then be
 * using the same id and instance, and overwriting each other's address with each renewal. Hosts
 * with different instances need no warning, because the older instance gets a conflict error. */
static void warn_of_new_address(struct rf_lease_writes *writes,
                                const struct rf_lease_request *request)
{
    const struct rf_member *member =
        request->op == RF_LEASE_PUT ? find_running(writes, &request->lease) : NULL;
    if (member != NULL && request->lease.member.instance != 0 &&
        member->instance == request->lease.member.instance &&
        strcmp(member->addr, request->lease.member.addr) != 0 &&
        rf_log_admit(&writes->address_log, rf_clock_ns(), 1, WARNING_INTERVAL_S)) {
        rf_log(&writes->shared->log, RF_LOG_WARN,
               "lease_address_changed group=%s id=%s from=%s to=%s text=\"if two processes share "
               "this id and instance, give each its own id\"",
               RF_QUOTED(request->lease.member.group), RF_QUOTED(request->lease.member.id),
               RF_QUOTED(member->addr), RF_QUOTED(request->lease.member.addr));
    }
}

static int execute_lease(struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_lease_request *request = &order->request;
    struct rf_pending_write *write = order->write;
    struct rf_lease_backend *backend = writes->shared->backend;
    if (request->op == RF_LEASE_PUT &&
        writes->source->admit_group(writes->source->admit_context, request->lease.member.group,
                                    source_of_leases(writes), &write->result) < 0) {
        return write->result.code;
    }
    const bool is_charged = request->op == RF_LEASE_PUT && request->lease.token != NULL;
    request->lease.points = is_charged ? count_points(writes, &request->lease) : 0;
    if (backend != NULL) {
        if (request->op == RF_LEASE_PUT) {
            const struct rf_member *member = find_running(writes, &request->lease);
            request->lease.member.weight = request->lease.member.has_weight
                                               ? request->lease.member.weight
                                               : RF_REPLICAS_DEFAULT;
            order->refusal.code =
                admit(writes, &request->lease, member == NULL || member->source != backend->source,
                      &order->refusal);
        }
        warn_of_new_address(writes, request);
        backend->submit(backend, order);
        return HANDED_OVER;
    }
    if (is_charged) {
        const struct rf_lease_usage usage = rf_leases_usage(writes->shared->leases, request);
        if (rf_lease_check_quota(&usage, request->lease.token, order->quota, &write->result) < 0) {
            return RF_ELIMIT;
        }
    }
    const int code = rf_leases_write(writes->shared->leases, request, admit, writes,
                                     &write->lease_result, &write->version, &write->result);
    if (write->lease_result.is_changed) {
        warn_of_new_address(writes, request);
    }
    if (code == 0 && request->op == RF_LEASE_PUT && request->is_held) {
        write->delegation = rf_leases_delegate(writes->shared->leases, &request->lease);
    }
    return code;
}

static int execute(struct rf_lease_writes *writes, struct rf_pending_write *write)
{
    struct rf_lease_order order = {.write = write, .request = write->request};
    int code = authorize(writes, &order);
    if (code == 0) {
        code = rf_lease_op_is_drain(write->request.op) ? execute_drain(writes, &order)
                                                       : execute_lease(writes, &order);
    }
    if (code != HANDED_OVER) {
        write->result.code = code;
        log_write(writes, &order);
    }
    return code;
}

bool rf_lease_writes_execute(struct rf_lease_writes *writes)
{
    writes->unreported = NULL;
    if (writes->taken.first == NULL) {
        rf_write_queue_take(&writes->queue, &writes->taken);
    }
    struct rf_pending_write *write = rf_pending_write_pop(&writes->taken);
    if (write == NULL) {
        return false;
    }
    /* A held connection can outlive its token. execute() then refuses the write. */
    struct rf_lease_order closed = {.write = write, .request = write->request};
    if (write->request.op == RF_LEASE_CLOSED && authorize(writes, &closed) == 0) {
        rf_probes_add(writes->probes, write);
        writes->wakes_checks = true;
        return true;
    }
    struct rf_leases *leases = writes->shared->leases;
    write->version = 0;
    const bool is_drain = rf_lease_op_is_drain(write->request.op);
    if (!rf_pending_write_is_abandoned(write) && execute(writes, write) == HANDED_OVER) {
        return true;
    }
    struct rf_lease_view view;
    if (write->version == 0 ||
        (!is_drain && !rf_leases_peek_change(leases, &view) && settle(writes, write, false))) {
        rf_list_append(&writes->done, &write->link);
        return true;
    }
    write->executed_ns = rf_clock_ns();
    write->ring_wait = (struct rf_ring_wait){0};
    rf_list_append(&writes->waiting, &write->link);
    writes->unreported = write;
    atomic_store(&writes->shared->has_waiting_writes, true);
    writes->wakes_streams = true;
    return true;
}

uint64_t rf_lease_writes_review(struct rf_lease_writes *writes)
{
    const uint64_t now_ns = rf_clock_ns();
    uint64_t next_ns = UINT64_MAX;
    struct rf_list before = writes->waiting;
    writes->waiting = (struct rf_list){0};
    for (struct rf_pending_write *write; (write = rf_pending_write_pop(&before)) != NULL;) {
        const bool is_shown = write != writes->unreported &&
                              rf_catalog_shows(writes->catalog, write->request.lease.member.group,
                                               &write->ring_wait, now_ns);
        const uint64_t end_ns = wait_end_ns(writes, write);
        if (is_shown && settle(writes, write, now_ns >= end_ns)) {
            rf_list_append(&writes->done, &write->link);
        } else {
            rf_list_append(&writes->waiting, &write->link);
            next_ns = rf_earlier(next_ns, is_shown ? end_ns : write->ring_wait.end_ns);
        }
    }
    atomic_store(&writes->shared->has_waiting_writes, next_ns != UINT64_MAX);
    return writes->taken.first != NULL ? now_ns : next_ns;
}

void rf_lease_writes_flush(struct rf_lease_writes *writes)
{
    if (writes->wakes_streams) {
        rf_lease_wake(writes->shared, RF_THREAD_STREAMS);
    }
    if (writes->wakes_checks) {
        rf_lease_wake(writes->shared, RF_THREAD_CHECKS);
    }
    writes->wakes_streams = writes->wakes_checks = false;
    for (struct rf_pending_write *write; (write = rf_pending_write_pop(&writes->done)) != NULL;) {
        rf_pending_write_complete(write);
    }
}

void rf_lease_writes_fini(struct rf_lease_writes *writes)
{
    rf_write_queue_take(&writes->queue, &writes->taken);
    struct rf_list *const lists[] = {&writes->taken, &writes->waiting};
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        for (struct rf_pending_write *write; (write = rf_pending_write_pop(lists[i])) != NULL;) {
            (void)rf_error_set(&write->result, -ESHUTDOWN, "this registry is shutting down");
            rf_pending_write_complete(write);
        }
    }
}
