/* SPDX-License-Identifier: MIT
 *
 * writes.c - authorizes each write with its access token ("token" in this file). The write then
 * goes to the "backend" that stores the leases (net/lease/backend.h).
 *
 * A PUT registers, updates or renews an "instance", which is one process of a member. An
 * operator sets and lifts marks (core/value/mark.h).
 */
#include "net/reconcile/writes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/lease/marks.h"
#include "core/lease/rules.h"
#include "net/lease/marks.h"
#include "net/lease/probes.h"

/* A write waits this long for all connected peers, so that each of them lists it. */
constexpr int PEERS_WAIT_MS = 100;
/* It waits this long for a majority, which allows a round trip of 300 ms between registries. A
   longer wait would overlap a library's attempt at the next registry. */
constexpr int MAJORITY_WAIT_MS = 500;
/* How long a change of a mark waits for the peers and the disk. It is longer because an
   operator prefers a confirmed result to a fast one. */
constexpr int MARK_WAIT_MS = 1000;
/* Without peers only the disk can confirm a mark. This ends before the 3 s of a client. */
constexpr int DISK_WAIT_MS = 2500;
constexpr int WARNING_INTERVAL_S = 10;
constexpr int REFUSAL_INTERVAL_S = 600;
constexpr int WRITES_PER_LOCK_MAX = 64;
/* The pause between two slices of a revocation. A mutex is not fair, so without a pause the
   threads that wait for it would not get it. */
constexpr int SLICE_PAUSE_NS = 100 * 1000;

struct rf_lease_writes {
    struct rf_write_queue queue;
    struct rf_lease_shared *shared;
    struct rf_reconciler *reconciler;
    struct rf_status_snapshot *status;
    const struct rf_tokens *tokens; /* guarded by the lock; NULL: writes need no access token */
    struct rf_list taken;           /* writes taken from the queue, and not executed yet */
    struct rf_list waiting;         /* executed writes that wait for the catalog, peers or disk */
    struct rf_list done;
    struct rf_log_limit address_log; /* limits the rate of the warning lease_address_changed */
    struct rf_log_limit load_log;    /* the same for rebalancing_refused */
    struct rf_log_limit quota_log;   /* the same for quota_exceeded; guarded by the lock */
    uint64_t started_ns;
    bool wakes_streams; /* The next flush wakes the peer thread. */
    bool wakes_checks;  /* The next flush wakes the check thread. */
};

static const struct rf_catalog *published(const struct rf_lease_writes *writes)
{
    return rf_catalog_of(rf_publisher_current(writes->shared->catalogs));
}

static const struct rf_group *find_group(const struct rf_lease_writes *writes, const char *name)
{
    return rf_catalog_group(published(writes), name, strlen(name));
}

/* Returns the lease's member as lookups see it in the published catalog. Returns NULL if the member
 * is missing or not running. */
static const struct rf_member *find_running(const struct rf_lease_writes *writes,
                                            const struct rf_lease *lease)
{
    const struct rf_group *group = find_group(writes, lease->member.group);
    const struct rf_member *member =
        group == nullptr
            ? nullptr
            : rf_group_member(rf_group_oldest_for_lookups(group), rf_slice_text(lease->member.id));
    return member != nullptr && rf_member_state_is_running(member->state) ? member : nullptr;
}

static bool belongs_to_gossip(const struct rf_lease_writes *writes, const struct rf_lease *lease)
{
    const struct rf_member *member = find_running(writes, lease);
    return member != nullptr && member->source == RF_MEMBER_GOSSIP;
}

static struct rf_placement_spec vote_of(const struct rf_lease_writes *writes,
                                        const struct rf_lease *lease)
{
    struct rf_placement_spec vote = {};
    if (lease->member.placement == nullptr ||
        rf_placement_spec_parse(lease->member.placement, &vote, nullptr) < 0) {
        return published(writes)->default_spec;
    }
    return vote;
}

static int admit(void *context, struct rf_lease *lease, bool is_new, struct rf_error *err)
{
    const struct rf_lease_writes *writes = context;
    if (is_new && belongs_to_gossip(writes, lease)) {
        return rf_error_set(
            err, -EEXIST, "id %s belongs to a process that gossips; stop it, or choose another id",
            RF_QUOTED(lease->member.id));
    }
    if (is_new && writes->shared->has_go_registry) {
        return rf_error_set(err, -EEXIST,
                            "a Go registry is alive in this cluster, and could not see the leased "
                            "member %s; register by gossip until the last one is replaced",
                            RF_QUOTED(lease->member.id));
    }
    const enum rf_member_source source = rf_lease_backend(writes->shared)->source;
    if (!lease->member.has_weight) {
        lease->member.weight = RF_REPLICAS_DEFAULT; /* 0 would drain the member */
    }
    struct rf_member member = lease->member;
    member.source = source;
    /* Check the limits as if the member were healthy. An unhealthy member can enter the ring later,
     * when it recovers or in panic mode, and the limits are not checked again then. */
    member.is_unhealthy = false;
    return rf_reconciler_admit(writes->reconciler, &member, err);
}

/* A member that is older than this registry may have been refused by its predecessor, and must not
 * overtake the gossiping members on their way back. */
static bool may_overtake_gossip(const struct rf_lease_writes *writes,
                                const struct rf_member *member)
{
    const uint64_t uptime_ns = rf_clock_ns() - writes->started_ns;
    return uptime_ns < RF_WAIT_S_MIN * RF_S && published(writes)->freshness.awaits_gossip &&
           rf_lease_was_registered_before(&(struct rf_lease_request){.lease.member = *member},
                                          (rf_clock_wall_ns() - uptime_ns) / RF_MS);
}

static int admit_first(void *context, const struct rf_member *member, struct rf_error *err)
{
    const struct rf_lease_writes *writes = context;
    /* The group may have gossiping members. */
    if (published(writes)->freshness.is_unavailable || may_overtake_gossip(writes, member)) {
        return rf_error_set(err, RF_EUNAVAILABLE,
                            "group %s has no lease, and this registry has not joined the cluster "
                            "yet; retry on another registry, or check -registries",
                            RF_QUOTED(member->group));
    }
    return rf_claims_admit_first(&writes->reconciler->claims, writes->reconciler->table, member,
                                 err);
}

static bool has_peers(const struct rf_lease_writes *writes)
{
    return rf_leases_status(writes->shared->leases).size > 1;
}

/* Returns whether the write fails because its group is overdue. A renewal succeeds even if it
 * changes the member, or its client would take the lease for lost. */
static bool is_overdue(const struct rf_lease_writes *writes, const struct rf_pending_write *write)
{
    const struct rf_lease_request *request = &write->request;
    const struct rf_group *group = find_group(writes, rf_lease_request_group(request));
    if (group == nullptr || !group->is_overdue || write->result.code != 0) {
        return false;
    }
    if (request->op == RF_LEASE_MARK) {
        return true;
    }
    /* The write may repeat one that has failed in this way. */
    const bool is_shown = find_running(writes, &request->lease) != nullptr;
    return request->op == RF_LEASE_DELETE ? is_shown : !is_shown && !write->is_renewal;
}

/* Returns whether a PUT is for a member that is listed, even if lookups wait for a job to show it.
 * If memory has run out for the group's ring, they may never show it, so only lookups count. */
static bool is_renewal(const struct rf_lease_writes *writes, const struct rf_member *put)
{
    const struct rf_group *group = find_group(writes, put->group);
    const struct rf_member *listed =
        group == nullptr ? nullptr : rf_group_member(group, rf_slice_text(put->id));
    return listed != nullptr && rf_member_state_is_running(listed->state) &&
           !rf_member_table_has_failed_ring(writes->reconciler->table, put->group);
}

/* Returns whether the write, or an earlier one that it may repeat, waits for a later round. A
 * renewal does not wait for the changes of other members, which may take longer than its TTL. */
static bool is_deferred(const struct rf_lease_writes *writes, const struct rf_pending_write *write)
{
    const char *group = rf_lease_request_group(&write->request);
    if (!rf_group_is_deferred(find_group(writes, group))) {
        return false;
    }
    return write->request.op == RF_LEASE_MARK ||
           rf_member_table_is_pending(writes->reconciler->table, group,
                                      write->request.lease.member.id);
}

/* Returns when a write that is executed stops waiting for the peers and the disk. */
static uint64_t wait_end_ns(const struct rf_lease_writes *writes,
                            const struct rf_pending_write *write)
{
    if (write->request.op == RF_LEASE_MARK) {
        return write->executed_ns + (has_peers(writes) ? MARK_WAIT_MS : DISK_WAIT_MS) * RF_MS;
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
    const bool is_mark = write->request.op == RF_LEASE_MARK;
    const bool is_unsaved =
        is_mark && !rf_lease_marks_are_saved(writes->shared->marks, write->marks_version);
    const bool cannot_save =
        is_unsaved && rf_counter_get(&writes->shared->counters.drains_failing) != 0;
    if ((!confirmation.is_complete || (is_unsaved && !cannot_save)) && !is_late) {
        return false;
    }
    write->lease_result.is_confirmed = confirmation.is_confirmed;
    if (cannot_save || (is_unsaved && !has_peers(writes))) {
        (void)rf_error_set(&write->result, -EIO,
                           "the change is in effect, but this registry cannot write drains.log, so "
                           "a restart may undo it; check the disk of its -data-dir");
    } else if (is_overdue(writes, write)) {
        (void)rf_error_set(&write->result, -EIO,
                           "the change is stored, but lookups do not show it yet, because this "
                           "registry lacks the memory or the CPU time for the group's ring; run "
                           "regfast doctor");
    } else if (!confirmation.is_confirmed) {
        /* No majority of the registries has confirmed the write. The result may hold a conflict
         * error (-EEXIST), which may be based on outdated leases, so clear the error. The client
         * sees that the write is unconfirmed, and sends it to another registry too. */
        write->result = (struct rf_error){};
    } else if (write->result.code == 0 && write->request.op != RF_LEASE_DELETE && !is_mark &&
               belongs_to_gossip(writes, &write->request.lease)) {
        (void)rf_error_set(&write->result, -EEXIST,
                           "member %s is listed as a process that gossips; keep renewing to take "
                           "over when it ends",
                           RF_QUOTED(write->request.lease.member.id));
    }
    return true;
}

/* ---- tokens ---- */

static bool may_write(const struct rf_token *token, enum rf_lease_op op, const char *group)
{
    const enum rf_grant grant = op == RF_LEASE_MARK ? RF_GRANT_OPERATE : RF_GRANT_REGISTER;
    return token != nullptr && rf_patterns_match(token->patterns[grant], rf_slice_text(group));
}

static uint32_t count_points_in(struct rf_placement_spec spec, enum rf_member_source source,
                                const struct rf_lease *lease)
{
    struct rf_weighted_member member = {.id = lease->member.id, .weight = lease->member.weight};
    if (!lease->member.has_weight) {
        member.weight = rf_default_weight(spec.placement, source);
    }
    /* A member may announce in its metadata the weight that it will have next. The ring for that
     * weight takes memory too, so the larger of the two weights counts. */
    const int32_t next_weight = rf_meta_next_weight(lease->member.meta);
    member.weight = next_weight > (int32_t)member.weight ? (uint32_t)next_weight : member.weight;
    if (rf_placement_is_by_id(spec.placement)) {
        return member.weight;
    }
    uint32_t points;
    return rf_placement_spec_count_points(spec, &member, 1, &points, nullptr) == 0
               ? points
               : RF_REPLICAS_MAX;
}

/* Returns how many ring points are charged to the quota of the member's token. The number depends
 * on the placement, that is, on the ring's hashing algorithm. The member may ask for a placement
 * other than the one that its group uses now. So the points are counted for both placements, and
 * the larger count is returned. */
static uint32_t count_points(const struct rf_lease_writes *writes, const struct rf_lease *lease)
{
    const enum rf_member_source source = rf_lease_backend(writes->shared)->source;
    const struct rf_group *group = find_group(writes, lease->member.group);
    const uint32_t voted = count_points_in(vote_of(writes, lease), source, lease);
    const uint32_t present = group != nullptr ? count_points_in(group->spec, source, lease) : 0;
    return MAX(voted, present);
}

/* Authorizes the write again, and stores the token's name and quota in `order`. The worker has
 * already authorized the write, but the tokens may have been reloaded since. */
static int authorize(const struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_pending_write *write = order->write;
    const bool is_admin = write->client.ip_size == 0;
    if (writes->tokens == nullptr || (is_admin && order->request.op == RF_LEASE_MARK)) {
        return 0;
    }
    const struct rf_token *token = write->has_token
                                       ? rf_tokens_find(writes->tokens, write->token_hash)
                                       : rf_tokens_anonymous(writes->tokens);
    if (!may_write(token, order->request.op, rf_lease_request_group(&order->request))) {
        return rf_error_set(&write->result, token == nullptr ? RF_EAUTH : -EACCES,
                            "the token or its grant has just been revoked; ask for a new one");
    }
    order->token = token->name;
    order->quota = token->quota;
    return 0;
}

/* A key may be a secret, so the line has only its position. */
static void log_mark(const struct rf_log *log, const struct rf_mark *mark, const char *token,
                     const char *from)
{
    char detail[sizeof(" position=") + RF_PIN_DIGITS] = "";
    if (mark->kind == RF_MARK_PIN) {
        snprintf(detail, sizeof(detail), " position=%016" PRIx64, mark->position);
    } else if (mark->weight != 0) {
        snprintf(detail, sizeof(detail), " weight=%u", mark->weight);
    }
    const bool has_id = mark->id[0] != '\0';
    rf_log(log, RF_LOG_INFO, "%s_%s token=%s from=%s group=%s%s%s%s",
           rf_mark_kind_names[mark->kind], mark->is_lifted ? "lifted" : "set",
           token != nullptr ? token : "-", from, RF_QUOTED(mark->group), has_id ? " id=" : "",
           has_id ? RF_QUOTED(mark->id) : "", detail);
}

static void report_over_quota(struct rf_lease_writes *writes, const struct rf_pending_write *write)
{
    const struct rf_quota_refusal refusal = {.at_ns = rf_clock_ns(), .error = write->result};
    rf_counter_add(&writes->reconciler->counters.members_over_quota, 1);
    rf_status_snapshot_set_refusal(writes->status, &refusal);
    if (rf_log_admit(&writes->quota_log, refusal.at_ns, 1, WARNING_INTERVAL_S)) {
        const struct rf_member *member = &write->request.lease.member;
        rf_log(&writes->shared->log, RF_LOG_WARN, "quota_exceeded group=%s id=%s%s text=\"%s\"",
               RF_QUOTED(member->group), RF_QUOTED(member->id), writes->quota_log.suffix,
               refusal.error.text);
    }
}

/* Logs a refusal by a quota, and a successful change of a mark. Logs other writes only if they used
 * an access token and changed a lease. */
static void log_write(struct rf_lease_writes *writes, const struct rf_lease_order *order)
{
    const struct rf_pending_write *write = order->write;
    const struct rf_lease_request *request = &write->request;
    const char *token = order->token;
    char from[RF_ADDRESS_TEXT_SIZE];
    if (write->lease_result.is_over_quota) {
        report_over_quota(writes, write);
    } else if (request->op == RF_LEASE_MARK && write->result.code == 0) {
        log_mark(&writes->shared->log, &request->mark, token,
                 write->client.ip_size == 0 ? "admin" : rf_address_format(&write->client, from));
    } else if (write->lease_result.is_changed && token != nullptr) {
        rf_log(&writes->shared->log, RF_LOG_INFO, "%s token=%s from=%s group=%s id=%s addr=%s",
               request->op == RF_LEASE_DELETE ? "lease_deleted" : "lease_written", token,
               rf_address_format(&write->client, from), RF_QUOTED(request->lease.member.group),
               RF_QUOTED(request->lease.member.id),
               request->lease.member.addr != nullptr ? RF_QUOTED(request->lease.member.addr) : "-");
    }
}

static bool conclude(const struct rf_lease_order *order)
{
    struct rf_lease_writes *writes = order->context;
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
static bool is_revoked(void *context, const char *token, const char *group)
{
    struct reload *reload = context;
    if (reload->after == nullptr) {
        /* This registry no longer requires tokens. Do not treat that as the removal of every token:
         * other registries may still use the tokens, so their leases must stay. */
        return false;
    }
    const struct rf_token *before = rf_tokens_named(reload->before, token);
    const struct rf_token *after = rf_tokens_named(reload->after, token);
    const bool is_so =
        !may_write(after, RF_LEASE_PUT, group) ||
        (before != nullptr && memcmp(before->hash, after->hash, sizeof(after->hash)) != 0);
    if (is_so && reload->token[0] == '\0') {
        (void)rf_text_quote(token, reload->token);
        (void)rf_text_quote(group, reload->group);
    }
    return is_so;
}

/* Returns the number of members that have lost a lease. The caller holds the lock, which is
 * released between the slices. */
static size_t revoke_in_slices(struct rf_lease_backend *backend, struct reload *reload)
{
    size_t cursor = 0;
    size_t count = backend->revoke(backend, &cursor, is_revoked, reload);
    while (cursor != 0) {
        rf_lease_unlock(backend->shared);
        if (count > 0) { /* one catalog with all ended leases would take long */
            rf_lease_wake(backend->shared, RF_THREAD_RECONCILER);
        }
        rf_clock_sleep(SLICE_PAUSE_NS);
        (void)rf_lease_lock(backend->shared);
        count += backend->revoke(backend, &cursor, is_revoked, reload);
    }
    return count;
}

/* Visits the leases even if no token has changed. A registry that is gone may have left leases of a
 * token that this one has never allowed. */
static void set_tokens(struct rf_lease_writes *writes, const struct rf_tokens *tokens)
{
    struct reload reload = {.before = writes->tokens != nullptr ? writes->tokens : tokens,
                            .after = tokens};
    writes->tokens = tokens;
    size_t count = 0;
    for (size_t i = 0; i < writes->shared->backends_count; i++) {
        count += revoke_in_slices(writes->shared->backends[i], &reload);
    }
    if (count > 0) {
        rf_log(&writes->shared->log, RF_LOG_WARN,
               "leases_revoked count=%zu first_token=%s first_group=%s text=\"the tokens file no "
               "longer allows these leases, so they have ended\"",
               count, reload.token, reload.group);
    }
}

void rf_lease_writes_set_tokens(struct rf_lease_writes *writes, const struct rf_tokens *tokens)
{
    (void)rf_lease_lock(writes->shared);
    set_tokens(writes, tokens);
    rf_lease_unlock(writes->shared);
    rf_lease_wake(writes->shared, RF_THREAD_RECONCILER);
    rf_lease_wake(writes->shared, RF_THREAD_STREAMS);
}

/* ---- the queue ---- */

/* The execute* functions return true if the backend will complete the write. Otherwise they have
 * set its result. */

/* Checks what -force cannot override, for a mark that is to be set in either store. */
static int admit_mark(const struct rf_lease_writes *writes, const struct rf_group *group,
                      const struct rf_mark *mark, struct rf_error *err)
{
    if (mark->is_lifted || mark->kind == RF_MARK_DRAIN) {
        return 0;
    }
    if (writes->shared->has_go_registry) {
        return rf_error_set(err, -EISCONN,
                            "weights, pins and rebalancing need regfast on every registry, but a "
                            "Go registry is alive; replace it first");
    }
    if (mark->kind == RF_MARK_PIN && group != nullptr && group->spec.placement != RF_PLACEMENT_V2) {
        return rf_error_set(err, -EISCONN,
                            "group %s has the placement %s, but only v2 has pins; use regfast "
                            "weight, or change the placement",
                            RF_QUOTED(mark->group), group->spec_text);
    }
    const struct rf_member_table *table = writes->reconciler->table;
    const struct rf_member *present = rf_member_table_find(table, mark->group, mark->id);
    if (mark->kind != RF_MARK_WEIGHT || present == nullptr) {
        return 0;
    }
    struct rf_member member =
        *present; /* as it will be in the ring, which must not get too large */
    member.state = RF_MEMBER_ALIVE;
    member.is_unhealthy = member.in_panic = false;
    member.weight = mark->weight;
    member.has_weight = true;
    member.replicas_tag = 0;
    return rf_member_table_check_put(table, &member, err);
}

/*
 * Sets or lifts a mark. The registries store the marks themselves, except for the groups of an
 * external backend. If the group does not exist yet, the mark goes to both stores. A mark is lifted
 * in both stores, because the group's source may have changed since it was set.
 */
static bool execute_mark(struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_lease_request *request = &order->request;
    struct rf_pending_write *write = order->write;
    struct rf_lease_backend *backend = rf_lease_backend(writes->shared);
    const bool is_external = rf_source_is_external(backend->source);
    const struct rf_mark *mark = &request->mark;
    const struct rf_group *group = find_group(writes, mark->group);
    const bool is_in_backend = is_external && group != nullptr && group->source == backend->source;
    if (admit_mark(writes, group, mark, &write->result) < 0) {
        return false;
    }
    const struct rf_mark *own = rf_leases_find_mark(writes->shared->leases, mark);
    int code = RF_ENOTFOUND;
    if (!is_in_backend || (mark->is_lifted && own != nullptr && !own->is_lifted)) {
        code = rf_lease_marks_execute(writes->shared->marks, published(writes), request,
                                      &write->version, &write->result);
        write->marks_version = rf_leases_marks_version(writes->shared->leases);
        writes->wakes_streams = true;
    }
    if (is_external && (code == 0 || code == RF_ENOTFOUND)) {
        request->is_forced |= code == 0;
        if (group == nullptr || is_in_backend) {
            return backend->submit(backend, order);
        }
        if (mark->is_lifted) {
            (void)backend->submit(backend, &(struct rf_lease_order){.request = *request});
        }
    }
    write->result.code = code;
    return false;
}

/* Warns if a PUT changes a member's address but not its instance number. Two hosts may then be
 * using the same id and instance, and overwriting each other's address with each renewal. Hosts
 * with different instances need no warning, because the older instance gets a conflict error. */
static void warn_of_new_address(struct rf_lease_writes *writes,
                                const struct rf_lease_request *request)
{
    const struct rf_member *member = find_running(writes, &request->lease);
    if (member != nullptr && request->lease.member.instance != 0 &&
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

/* Returns the listed instance if a PUT at the same address has another weight, and otherwise 0. A
 * library's next process may do that on purpose, but it holds its connection. */
static uint64_t find_reweighted(const struct rf_lease_writes *writes,
                                const struct rf_lease_request *request)
{
    const struct rf_member *put = &request->lease.member;
    if (request->is_held || !put->has_weight) {
        return 0;
    }
    const struct rf_member *listed =
        rf_member_table_find(writes->reconciler->table, put->group, put->id);
    const bool is_so = listed != nullptr && rf_member_state_is_active(listed->state) &&
                       listed->weight != put->weight && strcmp(listed->addr, put->addr) == 0;
    return is_so ? listed->instance : 0;
}

/* A Go registry would compute other owners. The lease itself must not fail for that. */
static void refuse_load_fields(struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_member *member = &order->request.lease.member;
    if (!writes->shared->has_go_registry ||
        (member->load == 0 && member->disabled_points == nullptr)) {
        return;
    }
    member->load = 0;
    member->disabled_points = nullptr;
    order->is_reduced = true;
    if (rf_log_admit(&writes->load_log, rf_clock_ns(), 1, REFUSAL_INTERVAL_S)) {
        rf_log(
            &writes->shared->log, RF_LOG_WARN,
            "rebalancing_refused group=%s id=%s text=\"load reports and rebalancing need regfast "
            "on every registry, but a Go registry is alive; replace it first\"",
            RF_QUOTED(member->group), RF_QUOTED(member->id));
    }
}

/* Passes a PUT or DELETE to the backend. The embedded one (`submit` in net/lease/embedded.c)
 * executes it at once, and so returns false even after a success. */
static bool execute_lease(struct rf_lease_writes *writes, struct rf_lease_order *order)
{
    struct rf_lease *lease = &order->request.lease;
    struct rf_lease_backend *backend = rf_lease_backend(writes->shared);
    lease->token = order->token;
    if (order->request.op == RF_LEASE_PUT) {
        if (rf_claims_admit(&writes->reconciler->claims, lease->member.group, backend->source,
                            &order->write->result) < 0) {
            return false;
        }
        lease->points = lease->token != nullptr ? count_points(writes, lease) : 0;
        order->group = find_group(writes, lease->member.group);
        order->admit = admit;
        order->admit_first = admit_first;
        refuse_load_fields(writes, order);
        warn_of_new_address(writes, &order->request);
        order->write->reweighted_instance = find_reweighted(writes, &order->request);
        order->write->is_renewal = is_renewal(writes, &lease->member);
    }
    return backend->submit(backend, order);
}

/* Returns true if a backend or a probe has taken the write. */
static bool execute(struct rf_lease_writes *writes, struct rf_pending_write *write)
{
    struct rf_lease_order order = {
        .write = write, .request = write->request, .conclude = conclude, .context = writes};
    /* This also refuses RF_LEASE_CLOSED if the held connection has outlived its token. */
    if (rf_pending_write_is_abandoned(write) || authorize(writes, &order) < 0) {
        return false;
    }
    if (write->request.op == RF_LEASE_CLOSED) {
        rf_probes_add(writes->shared->probes, write);
        writes->wakes_checks = true;
        return true;
    }
    const bool is_mark = write->request.op == RF_LEASE_MARK;
    if (is_mark ? execute_mark(writes, &order) : execute_lease(writes, &order)) {
        return true;
    }
    log_write(writes, &order);
    return false;
}

/* Returns true if the reconciler must take the write's changes before the next write. */
static bool process(struct rf_lease_writes *writes, struct rf_pending_write *write)
{
    if (execute(writes, write)) {
        return false;
    }
    struct rf_lease_view view;
    const bool has_changes =
        write->request.op == RF_LEASE_MARK || rf_leases_peek_change(writes->shared->leases, &view);
    const bool is_shown = !has_changes && !is_deferred(writes, write);
    /* Version 0 leaves the peers nothing to acknowledge, as after a refusal. Any other write that
     * is not shown and settled yet waits for rf_lease_writes_review. */
    if (write->version == 0 || (is_shown && settle(writes, write, false))) {
        rf_list_append(&writes->done, &write->link);
        return has_changes;
    }
    write->executed_ns = rf_clock_ns();
    write->ring_wait = (struct rf_ring_wait){};
    rf_list_append(&writes->waiting, &write->link);
    atomic_store(&writes->shared->has_waiting_writes, true);
    writes->wakes_streams = true;
    return has_changes;
}

bool rf_lease_writes_execute(struct rf_lease_writes *writes)
{
    if (writes->taken.first == nullptr) {
        rf_write_queue_take(&writes->queue, &writes->taken);
    }
    if (writes->taken.first == nullptr) {
        return false;
    }
    (void)rf_lease_lock(writes->shared);
    for (int i = 0; i < WRITES_PER_LOCK_MAX; i++) {
        struct rf_pending_write *write = rf_pending_write_pop(&writes->taken);
        if (write == nullptr || process(writes, write)) {
            break;
        }
    }
    rf_lease_unlock(writes->shared);
    return true;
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
    for (struct rf_pending_write *write;
         (write = rf_pending_write_pop(&writes->done)) != nullptr;) {
        rf_pending_write_complete(write);
    }
}

uint64_t rf_lease_writes_review(struct rf_lease_writes *writes)
{
    if (writes->waiting.first == nullptr) {
        return UINT64_MAX;
    }
    (void)rf_lease_lock(writes->shared);
    const uint64_t now_ns = rf_clock_ns();
    uint64_t next_ns = UINT64_MAX;
    struct rf_list before = writes->waiting;
    writes->waiting = (struct rf_list){};
    for (struct rf_pending_write *write; (write = rf_pending_write_pop(&before)) != nullptr;) {
        if (write->ring_wait.version == 0) {
            write->ring_wait.is_committed = !is_deferred(writes, write);
        }
        const bool is_shown = rf_catalog_shows(
            published(writes), rf_lease_request_group(&write->request), &write->ring_wait, now_ns);
        const uint64_t end_ns = wait_end_ns(writes, write);
        if (is_shown && settle(writes, write, now_ns >= end_ns)) {
            rf_list_append(&writes->done, &write->link);
        } else {
            rf_list_append(&writes->waiting, &write->link);
            next_ns = rf_earlier(next_ns, is_shown ? end_ns : write->ring_wait.end_ns);
        }
    }
    atomic_store(&writes->shared->has_waiting_writes, writes->waiting.first != nullptr);
    rf_lease_unlock(writes->shared);
    rf_lease_writes_flush(writes);
    return next_ns;
}

/* ---- start and end ---- */

struct rf_lease_writes *rf_lease_writes_new(const struct rf_lease_writes_config *config,
                                            struct rf_reconciler *reconciler, int wake_fd)
{
    struct rf_lease_writes *writes = rf_alloc(sizeof(*writes));
    writes->started_ns = rf_clock_ns();
    writes->queue.wake_fd = wake_fd;
    writes->queue.allows_local = config->allows_local;
    writes->queue.is_admin_only = !config->allows_leases;
    writes->shared = config->shared;
    writes->reconciler = reconciler;
    writes->status = config->status;
    writes->tokens = config->tokens;
    rf_leases_share_renewals(rf_lease_lock(writes->shared), &writes->queue.renewals);
    rf_lease_unlock(writes->shared);
    return writes;
}

struct rf_write_queue *rf_lease_writes_queue(struct rf_lease_writes *writes)
{
    return &writes->queue;
}

void rf_lease_writes_free(struct rf_lease_writes *writes)
{
    if (writes == nullptr) {
        return;
    }
    rf_write_queue_take(&writes->queue, &writes->taken);
    struct rf_list *const lists[] = {&writes->taken, &writes->waiting};
    for (size_t i = 0; i < RF_COUNTOF(lists); i++) {
        for (struct rf_pending_write *write; (write = rf_pending_write_pop(lists[i])) != nullptr;) {
            (void)rf_error_set(&write->result, -ESHUTDOWN, "this registry is shutting down");
            rf_pending_write_complete(write);
        }
    }
    free(writes);
}
