/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/writes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "tools/registry/source/lease/state/drains.h"
#include "tools/registry/source/lease/state/quota.h"

enum {
    PEERS_WAIT_MS = 100,
    CATALOG_WAIT_MS = 500, /* only the ring of a very large group takes longer to build */
    DRAIN_WAIT_MS = 1000,  /* replaces both: an operator can wait, and wants to be sure */
    WARNING_INTERVAL_S = 10,
};

struct rf_source_member rf_lease_source_member(const struct rf_lease_request *lease,
                                               char weight_text[RF_WEIGHT_TEXT_SIZE])
{
    (void)snprintf(weight_text, RF_WEIGHT_TEXT_SIZE, "%u", lease->weight);
    return (struct rf_source_member){
        .id = lease->id,
        .group = lease->group,
        .addr = lease->addr,
        .replicas = weight_text,
        .weight = lease->has_weight && lease->weight > 0 ? weight_text : NULL,
        .hash_key = lease->hash_key,
        .placement = lease->placement,
        .meta = lease->meta,
        .instance = lease->instance,
        .ttl_s = lease->ttl_s,
        .source = lease->ttl_s != 0 ? RF_MEMBER_LEASE : RF_MEMBER_GOSSIP, /* from the snapshot */
    };
}

static const struct rf_group *find_group(const struct rf_lease_writes *writes, const char *name)
{
    return writes->catalog != NULL ? rf_catalog_group(writes->catalog, name, strlen(name)) : NULL;
}

/* Returns NULL unless lookups in the published catalog know the member, and it is running. */
static const struct rf_member *find_running(const struct rf_lease_writes *writes,
                                            const struct rf_lease_request *lease)
{
    const struct rf_group *group = find_group(writes, lease->group);
    const struct rf_member *member =
        group == NULL
            ? NULL
            : rf_group_member(rf_group_oldest_for_lookups(group), rf_slice_text(lease->id));
    return member != NULL && rf_member_state_is_running(member->state) ? member : NULL;
}

static bool belongs_to_gossip(const struct rf_lease_writes *writes,
                              const struct rf_lease_request *lease)
{
    const struct rf_member *member = find_running(writes, lease);
    return member != NULL && member->source == RF_MEMBER_GOSSIP;
}

static int admit(void *context, struct rf_lease_request *lease, bool is_new, struct rf_error *err)
{
    const struct rf_lease_writes *writes = context;
    if (is_new && belongs_to_gossip(writes, lease)) {
        return rf_error_set(
            err, -EEXIST, "id %s belongs to a process that gossips; stop it, or choose another id",
            RF_QUOTED(lease->id));
    }
    if (is_new && writes->has_go_registry) {
        return rf_error_set(err, -EEXIST,
                            "a Go registry is alive in this cluster, and could not see the leased "
                            "member %s; register by gossip until the last one is replaced",
                            RF_QUOTED(lease->id));
    }
    const bool is_embedded = writes->shared->backend == NULL;
    if (is_embedded && !lease->has_weight &&
        rf_group_has_go_weights(find_group(writes, lease->group), lease->id)) {
        lease->weight = RF_REPLICAS_GO;
    }
    char weight_text[RF_WEIGHT_TEXT_SIZE];
    struct rf_source_member member = rf_lease_source_member(lease, weight_text);
    member.source = is_embedded ? RF_MEMBER_LEASE : RF_MEMBER_ETCD;
    return writes->source->admit(writes->source->admit_context, &member, err);
}

/* Whether the published catalog agrees with the view about the member of a write. */
static bool is_listed(const struct rf_lease_writes *writes, const struct rf_lease_request *request)
{
    struct rf_lease_view view;
    const struct rf_member *member = find_running(writes, request);
    const bool is_running =
        rf_leases_find(writes->shared->leases, request->group, request->id, &view) &&
        view.state == RF_MEMBER_ALIVE;
    if (member == NULL || member->source == RF_MEMBER_GOSSIP) {
        return member != NULL || !is_running;
    }
    const struct rf_lease_request *lease = is_running ? view.lease : NULL;
    return lease != NULL && member->instance == lease->instance && member->ttl_s == lease->ttl_s &&
           (member->reason == RF_REASON_DRAINED ||
            (member->since_ms == view.since_ms &&
             (!lease->has_weight || member->replicas == lease->weight))) &&
           strcmp(member->addr, lease->addr) == 0 && rf_text_is_equal(member->meta, lease->meta);
}

/* The same for a drain or undrain, which the file must have too. */
static bool is_applied(const struct rf_lease_writes *writes, const struct rf_lease_request *request)
{
    const struct rf_member *member = find_running(writes, request);
    return rf_lease_drains_are_saved(writes->drains) &&
           (member == NULL ||
            (member->reason == RF_REASON_DRAINED) == (request->op == RF_LEASE_DRAIN));
}

/* Sets the result, unless peers may still confirm the write in time. */
static bool settle(struct rf_lease_writes *writes, struct rf_pending_write *write, bool is_late)
{
    const struct rf_lease_confirmation confirmation =
        rf_leases_confirmation(writes->shared->leases, write->version);
    if (!confirmation.is_complete && !is_late) {
        return false;
    }
    write->lease_result.is_confirmed = confirmation.is_confirmed;
    if (!confirmation.is_confirmed) {
        write->result = (struct rf_error){0}; /* a minority cannot judge a conflict */
    } else if (write->result.code == 0 && write->lease.op != RF_LEASE_DELETE &&
               !rf_lease_op_is_drain(write->lease.op) && belongs_to_gossip(writes, &write->lease)) {
        (void)rf_error_set(&write->result, -EEXIST,
                           "member %s is listed as a process that gossips; keep renewing to take "
                           "over when it ends",
                           RF_QUOTED(write->lease.id));
    }
    return true;
}

static struct rf_pending_write *pop(struct rf_list *list)
{
    struct rf_pending_write *write = RF_LIST_FIRST(list, struct rf_pending_write, link);
    if (write != NULL) {
        rf_list_remove(list, &write->link);
    }
    return write;
}

/* ---- tokens ---- */

static bool stores_lease(const struct rf_lease_request *lease)
{
    return lease->op == RF_LEASE_PUT || lease->op == RF_LEASE_RENEW;
}

static bool may_write(const struct rf_token *token, const struct rf_lease_request *lease)
{
    const enum rf_grant grant =
        rf_lease_op_is_drain(lease->op) ? RF_GRANT_OPERATE : RF_GRANT_REGISTER;
    return token != NULL && rf_patterns_match(token->patterns[grant], rf_slice_text(lease->group));
}

static uint32_t count_points_in(struct rf_placement_spec spec, const struct rf_group *group,
                                const struct rf_lease_request *lease)
{
    struct rf_weighted_member member = {.id = lease->id, .weight = lease->weight};
    if (!lease->has_weight) {
        member.weight = !rf_placement_is_by_id(spec.placement)      ? 1
                        : rf_group_has_go_weights(group, lease->id) ? RF_REPLICAS_GO
                                                                    : RF_REPLICAS_DEFAULT;
    }
    const int32_t next_weight =
        rf_meta_next_weight(lease->meta); /* the next ring takes memory too */
    member.weight = next_weight > (int32_t)member.weight ? (uint32_t)next_weight : member.weight;
    uint32_t points;
    return rf_placement_spec_count_points(spec, &member, 1, &points, NULL) == 0 ? points
                                                                                : RF_REPLICAS_MAX;
}

/* In the placement that the member votes for or in its group's, whichever has more. */
static uint32_t count_points(const struct rf_lease_writes *writes,
                             const struct rf_lease_request *lease)
{
    struct rf_placement_spec vote = {0};
    if ((lease->placement == NULL || rf_placement_spec_parse(lease->placement, &vote, NULL) < 0) &&
        writes->catalog != NULL) {
        vote = writes->catalog->default_spec;
    }
    const struct rf_group *group = find_group(writes, lease->group);
    const uint32_t voted = count_points_in(vote, group, lease);
    const uint32_t present = group != NULL ? count_points_in(group->spec, group, lease) : 0;
    return voted > present ? voted : present;
}

/* The worker has authorized the write, but a reload may have come in between. */
static int authorize(const struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_pending_write *write = order->write;
    const bool is_admin = write->client.ip_size == 0;
    if (writes->tokens == NULL || (is_admin && rf_lease_op_is_drain(order->lease.op))) {
        return 0;
    }
    const struct rf_token *token = write->has_token
                                       ? rf_tokens_find(writes->tokens, write->token_hash)
                                       : rf_tokens_anonymous(writes->tokens);
    if (!may_write(token, &order->lease)) {
        return rf_error_set(&write->result, token == NULL ? RF_EAUTH : -EACCES,
                            "the token or its grant has just been revoked; ask for a new one");
    }
    order->lease.token = token->name;
    order->quota = token->quota;
    return 0;
}

/* Logs a drain that has succeeded, or a change that was made with a token. */
static void log_write(const struct rf_lease_writes *writes, const struct rf_lease_order *order)
{
    const struct rf_pending_write *write = order->write;
    const struct rf_lease_request *lease = &write->lease;
    const char *token = order->lease.token;
    char from[RF_ADDRESS_TEXT_SIZE];
    if (rf_lease_op_is_drain(lease->op) && write->result.code == 0) {
        rf_log(&writes->shared->log, RF_LOG_INFO, "%s token=%s from=%s group=%s id=%s",
               lease->op == RF_LEASE_DRAIN ? "drain_set" : "drain_lifted",
               token != NULL ? token : "-",
               write->client.ip_size == 0 ? "admin" : rf_address_format(&write->client, from),
               RF_QUOTED(lease->group), RF_QUOTED(lease->id));
    } else if (write->lease_result.is_changed && token != NULL) {
        rf_log(&writes->shared->log, RF_LOG_INFO, "%s token=%s from=%s group=%s id=%s addr=%s",
               lease->op == RF_LEASE_DELETE ? "lease_deleted" : "lease_written", token,
               rf_address_format(&write->client, from), RF_QUOTED(lease->group),
               RF_QUOTED(lease->id), lease->addr != NULL ? RF_QUOTED(lease->addr) : "-");
    }
}

bool rf_lease_writes_conclude(const struct rf_lease_writes *writes,
                              const struct rf_lease_order *order)
{
    log_write(writes, order);
    struct rf_lease_order again = *order;
    return !stores_lease(&order->lease) || authorize(writes, &again) == 0;
}

struct reload {
    const struct rf_tokens *before, *after;
    char token[RF_QUOTE_SIZE], group[RF_QUOTE_SIZE]; /* of the first revoked lease, quoted */
};

/* A name that has got another hash is another token. */
static bool is_revoked(void *context, const struct rf_lease_request *lease)
{
    struct reload *reload = context;
    const struct rf_token *before = rf_tokens_named(reload->before, lease->token);
    const struct rf_token *after = rf_tokens_named(reload->after, lease->token);
    const bool is_so =
        !may_write(after, lease) ||
        (before != NULL && memcmp(before->hash, after->hash, sizeof(after->hash)) != 0);
    if (is_so && reload->token[0] == '\0') {
        (void)rf_text_quote(lease->token, reload->token);
        (void)rf_text_quote(lease->group, reload->group);
    }
    return is_so;
}

void rf_lease_writes_set_tokens(struct rf_lease_writes *writes, const struct rf_tokens *tokens)
{
    struct reload reload = {.before = writes->tokens != NULL ? writes->tokens : tokens,
                            .after = tokens};
    writes->tokens = tokens;
    if (tokens == NULL) {
        return; /* other registries may have tokens, and this one cannot judge their leases */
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

/* What the execute functions return if the backend has taken over the write. */
enum { HANDED_OVER = 1 };

/*
 * A mark is kept where its group is. A group that does not exist yet may turn out to be of either
 * kind, and an undrain also lifts a mark from the time when the group was of the other kind.
 */
static int execute_drain(struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_lease_request *request = &order->lease;
    struct rf_pending_write *write = order->write;
    struct rf_lease_backend *backend = writes->shared->backend;
    const struct rf_group *group = find_group(writes, request->group);
    const bool is_in_backend = group != NULL && group->source == RF_MEMBER_ETCD;
    const bool is_undrain = request->op == RF_LEASE_UNDRAIN;
    const struct rf_drain *mark =
        rf_leases_find_drain(writes->shared->leases, request->group, request->id);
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
        backend->submit(backend, &(struct rf_lease_order){.lease = *request});
    }
    return code;
}

/* Two hosts with one id and one instance would take the member from each other with each renewal.
 * With different instances the older one gets a conflict. */
static void warn_of_new_address(struct rf_lease_writes *writes,
                                const struct rf_lease_request *lease)
{
    const struct rf_member *member = lease->op == RF_LEASE_PUT ? find_running(writes, lease) : NULL;
    if (member != NULL && lease->instance != 0 && member->instance == lease->instance &&
        strcmp(member->addr, lease->addr) != 0 && rf_clock_ns() >= writes->warn_at_ns) {
        writes->warn_at_ns = rf_clock_ns() + WARNING_INTERVAL_S * RF_S;
        rf_log(&writes->shared->log, RF_LOG_WARN,
               "lease_address_changed group=%s id=%s from=%s to=%s text=\"if two processes share "
               "this id and instance, give each its own id\"",
               RF_QUOTED(lease->group), RF_QUOTED(lease->id), RF_QUOTED(member->addr),
               RF_QUOTED(lease->addr));
    }
}

static int execute_lease(struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_lease_request *lease = &order->lease;
    struct rf_pending_write *write = order->write;
    struct rf_lease_backend *backend = writes->shared->backend;
    if (stores_lease(lease) &&
        writes->source->admit_group(writes->source->admit_context, lease->group,
                                    backend != NULL ? RF_MEMBER_ETCD : RF_MEMBER_LEASE,
                                    &write->result) < 0) {
        return write->result.code;
    }
    const bool is_charged = stores_lease(lease) && lease->token != NULL;
    lease->points = is_charged ? count_points(writes, lease) : 0;
    if (backend != NULL) {
        if (stores_lease(lease)) {
            const struct rf_member *member = find_running(writes, lease);
            lease->weight = lease->has_weight ? lease->weight : RF_REPLICAS_DEFAULT;
            order->refusal.code = admit(
                writes, lease, member == NULL || member->source != RF_MEMBER_ETCD, &order->refusal);
        }
        warn_of_new_address(writes, lease);
        backend->submit(backend, order);
        return HANDED_OVER;
    }
    if (is_charged) {
        const struct rf_lease_usage usage = rf_leases_usage(writes->shared->leases, lease);
        if (rf_lease_check_quota(&usage, lease->token, order->quota, &write->result) < 0) {
            return RF_ELIMIT;
        }
    }
    const int code = rf_leases_write(writes->shared->leases, lease, admit, writes,
                                     &write->lease_result, &write->version, &write->result);
    if (write->lease_result.is_changed) {
        warn_of_new_address(writes, lease);
    }
    return code;
}

static int execute(struct rf_lease_writes *writes, struct rf_pending_write *write)
{
    struct rf_lease_order order = {.write = write, .lease = write->lease};
    int code = authorize(writes, &order);
    if (code == 0) {
        code = rf_lease_op_is_drain(write->lease.op) ? execute_drain(writes, &order)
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
    if (writes->taken.first == NULL) {
        rf_write_queue_take(&writes->queue, &writes->taken);
    }
    struct rf_pending_write *write = pop(&writes->taken);
    if (write == NULL) {
        return false;
    }
    if (write->lease.op == RF_LEASE_CLOSED) {
        rf_probes_add(writes->probes, write);
        writes->wakes_checks = true;
        return true;
    }
    struct rf_leases *leases = writes->shared->leases;
    write->version = 0;
    const bool is_drain = rf_lease_op_is_drain(write->lease.op);
    if (!rf_pending_write_is_abandoned(write) && execute(writes, write) == HANDED_OVER) {
        return true;
    }
    struct rf_lease_view view;
    if (write->version == 0 ||
        (!is_drain && !rf_leases_peek_change(leases, &view) && settle(writes, write, false))) {
        rf_list_append(&writes->done, &write->link);
        return true;
    }
    write->deadline_ns = rf_clock_ns(); /* both waits count from here */
    rf_list_append(&writes->unlisted, &write->link);
    atomic_store(&writes->shared->has_waiting_writes, true);
    writes->wakes_streams = true;
    return true;
}

uint64_t rf_lease_writes_review(struct rf_lease_writes *writes)
{
    const uint64_t now_ns = rf_clock_ns();
    uint64_t next_ns = UINT64_MAX;
    struct rf_list before = writes->unlisted;
    writes->unlisted = (struct rf_list){0};
    for (struct rf_pending_write *write; (write = pop(&before)) != NULL;) {
        const struct rf_lease_request *request = &write->lease;
        const bool is_drain = rf_lease_op_is_drain(request->op);
        const uint64_t end_ns =
            write->deadline_ns + (is_drain ? DRAIN_WAIT_MS : CATALOG_WAIT_MS) * RF_MS;
        const bool is_over = now_ns >= end_ns ||
                             (is_drain ? is_applied(writes, request) : is_listed(writes, request));
        rf_list_append(is_over ? &writes->unconfirmed : &writes->unlisted, &write->link);
        next_ns = is_over ? next_ns : rf_earlier(next_ns, end_ns);
    }
    before = writes->unconfirmed;
    writes->unconfirmed = (struct rf_list){0};
    for (struct rf_pending_write *write; (write = pop(&before)) != NULL;) {
        const uint64_t end_ns =
            write->deadline_ns +
            (rf_lease_op_is_drain(write->lease.op) ? DRAIN_WAIT_MS : PEERS_WAIT_MS) * RF_MS;
        const bool is_over = settle(writes, write, now_ns >= end_ns);
        rf_list_append(is_over ? &writes->done : &writes->unconfirmed, &write->link);
        next_ns = is_over ? next_ns : rf_earlier(next_ns, end_ns);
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
    for (struct rf_pending_write *write; (write = pop(&writes->done)) != NULL;) {
        rf_pending_write_complete(write);
    }
}

void rf_lease_writes_fini(struct rf_lease_writes *writes)
{
    rf_write_queue_take(&writes->queue, &writes->taken);
    struct rf_list *const lists[] = {&writes->taken, &writes->unlisted, &writes->unconfirmed};
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        for (struct rf_pending_write *write; (write = pop(lists[i])) != NULL;) {
            (void)rf_error_set(&write->result, -ESHUTDOWN, "this registry is shutting down");
            rf_pending_write_complete(write);
        }
    }
}
