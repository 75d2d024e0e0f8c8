/* SPDX-License-Identifier: MIT */
#include "net/service/write/write.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/request.h"
#include "net/base/scan.h"
#include "net/service/authorize.h"
#include "net/service/write/held.h"

struct rf_member *rf_lease_draft_init(struct rf_lease_draft *draft, enum rf_lease_op op)
{
    draft->request = (struct rf_lease_request){.op = op};
    draft->texts_size = 0;
    return &draft->request.lease.member;
}

static int copy_text(struct rf_lease_draft *draft, const char *name, struct rf_slice value,
                     size_t size_max, const char **ret_text, struct rf_error *err)
{
    if (value.size > size_max) {
        return rf_error_set(err, -EINVAL, "%s has %zu bytes, allowed 1..%zu", name, value.size,
                            size_max);
    }
    RF_ASSERT(draft->texts_size + value.size < sizeof(draft->texts));
    char *text = &draft->texts[draft->texts_size];
    draft->texts_size += value.size + 1;
    *(char *)mempcpy(text, value.data, value.size) = '\0';
    if (strlen(text) != value.size) {
        return rf_error_set(err, -EINVAL, "%s has a NUL: only printable characters are allowed",
                            name);
    }
    *ret_text = text;
    return 0;
}

int rf_lease_draft_copy(struct rf_lease_draft *draft, const char *name, struct rf_slice value,
                        const char **ret_text, struct rf_error *err)
{
    return copy_text(draft, name, value, RF_NAME_SIZE_MAX, ret_text, err);
}

int rf_lease_draft_set(struct rf_lease_draft *draft, const struct rf_field *field,
                       struct rf_slice value, struct rf_error *err)
{
    if (field->type == RF_FIELD_TEXT) {
        const char *text = nullptr;
        const int code = copy_text(draft, field->name, value, rf_field_size_max(field), &text, err);
        rf_field_set_text(field, &draft->request.lease, text);
        return code;
    }
    if (rf_field_set_named(field, &draft->request.lease, value)) {
        return 0;
    }
    char names[RF_ERROR_TEXT_SIZE];
    char *at = stpcpy(names, field->names[0]);
    for (uint64_t i = 1; i <= field->max; i++) {
        at = stpcpy(stpcpy(at, i < field->max ? ", " : " or "), field->names[i]);
    }
    return rf_error_set(err, -EINVAL, "%s %s: expected %s", field->name, RF_SCAN_QUOTED(value),
                        names);
}

/* ---- the phases of a write ---- */

static void stage(struct rf_writes *writes, struct rf_pending_write *pending)
{
    pending->origin.phase = RF_WRITE_STAGED;
    pending->origin.has_input_end = false;
    rf_list_append(&writes->staged, &pending->link);
}

static void set_done(struct rf_pending_write *pending)
{
    pending->origin.phase = RF_WRITE_DONE;
    if (pending->origin.is_woken != nullptr) {
        *pending->origin.is_woken = true;
    }
}

void rf_writes_submit(struct rf_writes *writes, struct rf_pending_write *pending)
{
    rf_list_remove(&writes->staged, &pending->link);
    pending->origin.phase = RF_WRITE_SUBMITTED;
    rf_pending_write_submit(pending, writes->inbox);
}

void rf_writes_drop(struct rf_writes *writes, struct rf_pending_write *pending)
{
    rf_list_remove(&writes->staged, &pending->link);
    (void)rf_error_set(&pending->result, -ECANCELED,
                       "not executed, because the client has closed the connection or its deadline "
                       "has passed; keep the connection open until the reply");
    set_done(pending);
}

/* Disposes of a write whose caller has gone, and which the consumer does not have. */
static void dispose(struct rf_pending_write *pending)
{
    if (pending->origin.is_client_closed && pending->request.is_held &&
        pending->lease_result.instance != 0) {
        pending->request.op = RF_LEASE_CLOSED;
        rf_pending_write_submit(pending, nullptr);
    } else {
        rf_pending_write_free(pending);
    }
}

void rf_writes_collect(struct rf_writes *writes,
                       void (*wake)(void *context, struct rf_client_state *client_state),
                       void *context)
{
    struct rf_list returned = {};
    rf_write_inbox_take(writes->inbox, &returned);
    for (struct rf_pending_write *pending;
         (pending = rf_pending_write_pop(&returned)) != nullptr;) {
        if (pending->origin.client_state == nullptr) {
            dispose(pending);
        } else if (pending->needs_recheck) {
            stage(writes, pending);
        } else {
            set_done(pending);
            wake(context, pending->origin.client_state);
        }
    }
}

void rf_writes_end_held(struct rf_client_state *client_state, bool is_stopping)
{
    while (client_state->held_leases != nullptr) {
        struct rf_held_lease *held = client_state->held_leases;
        client_state->held_leases = held->next;
        if (client_state->is_closed_by_client && !is_stopping) {
            rf_held_lease_report_close(held);
        }
        rf_held_lease_free(held);
    }
}

static void note_refusal(struct rf_write_queue *queue, const struct rf_lease_request *request)
{
    if (request->op == RF_LEASE_PUT) {
        rf_renewals_refuse(&queue->renewals, &request->lease.member, rf_clock_boot_ns());
    }
}

void rf_writes_extend_held(const struct rf_client_state *client_state)
{
    for (const struct rf_held_lease *held = client_state->held_leases; held != nullptr;
         held = held->next) {
        rf_renewals_refuse(&held->queue->renewals, &held->lease->member, rf_clock_boot_ns());
    }
}

uint64_t rf_writes_leases_end_ns(const struct rf_client_state *client_state)
{
    uint64_t end_ns = client_state->unheld_leases_end_ns;
    for (const struct rf_held_lease *held = client_state->held_leases; held != nullptr;
         held = held->next) {
        end_ns = MAX(end_ns, held->answered_ns + held->lease->member.ttl_s * RF_S);
    }
    return end_ns;
}

void rf_service_end_write(struct rf_writes *writes, struct rf_pending_write *pending)
{
    if (pending == nullptr) {
        return;
    }
    struct rf_write_origin *origin = &pending->origin;
    origin->client_state->writes_count--;
    origin->is_client_closed = origin->client_state->is_closed_by_client;
    origin->client_state = nullptr;
    if (origin->phase == RF_WRITE_SUBMITTED) {
        rf_pending_write_abandon(pending);
        return;
    }
    if (origin->phase == RF_WRITE_STAGED) {
        rf_list_remove(&writes->staged, &pending->link);
    }
    dispose(pending);
}

/* `request` is NULL for an admin request. NULL: -ENOMEM. */
static struct rf_pending_write *start(const struct rf_service_context *context,
                                      const struct rf_write_caller *caller,
                                      const struct rf_lease_request *request, bool is_renewal,
                                      struct rf_error *err)
{
    struct rf_pending_write *pending = rf_pending_write_new(
        request == nullptr ? context->info->admin : context->info->writes, request, is_renewal);
    if (pending == nullptr) {
        rf_counter_add(&context->counters->writes_refused, 1);
        (void)rf_error_set(err, -ENOMEM,
                           "pending writes and connections with leases have reached their limit "
                           "of %d MiB, or memory is exhausted; retry on another registry",
                           RF_PENDING_WRITES_SIZE_MAX >> 20);
        return nullptr;
    }
    pending->origin = (struct rf_write_origin){
        .client_state = caller->client_state,
        .is_woken = caller->is_woken,
        .timeout_ms = caller->timeout_ms,
        .staged_ns = context->now_ns,
    };
    pending->client = context->principal.address;
    pending->has_token = caller->token != nullptr;
    if (pending->has_token) {
        memcpy(pending->token_hash, caller->token->hash, sizeof(pending->token_hash));
    }
    caller->client_state->writes_count++;
    stage(context->writes, pending);
    return pending;
}

static struct rf_write_step waiting(uint64_t wake_ns)
{
    return (struct rf_write_step){.wake_ns = wake_ns};
}

static struct rf_write_step ended(enum rf_code code, const char *message)
{
    return (struct rf_write_step){.is_ended = true, .code = code, .message = message};
}

/* ---- leases ---- */

/* The result of a check tells the writer whether a port is open. Host names are judged by the
 * registry that resolves them. */
static int check_target(const struct rf_lease_request *request, struct rf_error *err)
{
    struct rf_host_port service;
    if (request->op == RF_LEASE_DELETE || request->lease.check == nullptr ||
        request->lease.allows_local ||
        rf_host_port_parse(request->lease.member.addr, 0, &service, nullptr) < 0 ||
        !rf_host_is_local_ip(service.host)) {
        return 0;
    }
    return rf_error_set(
        err, -EINVAL,
        "addr %s is a loopback or link-local address, for which a remote client cannot request "
        "health checks; use another, or start the registry with -allow-local-checks",
        RF_QUOTED(request->lease.member.addr));
}

static enum rf_access access_of(const struct rf_lease_request *request)
{
    return request->op == RF_LEASE_MARK ? RF_ACCESS_OPERATE : RF_ACCESS_REGISTER;
}

/* Returns the link to the member's held lease, or else the end of the connection's list. *ret_index
 * is its position. */
static struct rf_held_lease **find_held(struct rf_client_state *client_state,
                                        const struct rf_member *member, size_t *ret_index)
{
    struct rf_held_lease **link = &client_state->held_leases;
    for (*ret_index = 0; *link != nullptr; link = &(*link)->next, ++*ret_index) {
        const struct rf_member *held = &(*link)->lease->member;
        if (strcmp(held->id, member->id) == 0 && strcmp(held->group, member->group) == 0) {
            break;
        }
    }
    return link;
}

/* Lets a write that ends with `code` replace the member's held lease, and returns whether the write
 * is held now. A standby is held too, so that it cannot take over after it has crashed. */
static bool update_held(struct rf_pending_write *pending, enum rf_code code, uint64_t now_ns)
{
    const struct rf_lease *lease = &pending->request.lease;
    size_t index;
    struct rf_held_lease **link = find_held(pending->origin.client_state, &lease->member, &index);
    struct rf_held_lease *held = *link;
    if (held != nullptr) {
        if (pending->request.op == RF_LEASE_PUT &&
            held->lease->member.instance == lease->member.instance &&
            held->sequence > pending->request.sequence) {
            return false; /* pipelined writes may end in any order */
        }
        *link = held->next;
        rf_held_lease_free(held);
    }
    /* A client that has not asked for it closes the connection after an unconfirmed write. */
    const bool is_kept = code == RF_CODE_OK || code == RF_CODE_SUPERSEDED ||
                         (code == RF_CODE_UNCONFIRMED && pending->request.holds_unconfirmed);
    held = pending->request.is_held && is_kept ? rf_held_lease_new(pending, now_ns) : nullptr;
    if (held == nullptr) {
        return false;
    }
    held->next = *link;
    *link = held;
    pending->request.is_held = false; /* so that only `held` reports a close */
    return true;
}

static bool may_hold(const struct rf_service_context *context, const struct rf_token *token,
                     const struct rf_held_lease *held)
{
    return rf_authorize(context, token, RF_ACCESS_REGISTER,
                        rf_slice_text(held->lease->member.group), nullptr) == 0;
}

bool rf_service_may_hold_leases(const struct rf_service_context *context,
                                const struct rf_token *token,
                                const struct rf_client_state *client_state)
{
    for (const struct rf_held_lease *held = client_state->held_leases; held != nullptr;
         held = held->next) {
        if (!may_hold(context, token, held)) {
            return false;
        }
    }
    return true;
}

/* The lease table does not learn when another source takes a member's name or group. */
static bool is_listed(const struct rf_catalog *catalog, const struct rf_member *named)
{
    const struct rf_group *group = rf_catalog_group(catalog, named->group, strlen(named->group));
    const struct rf_member *member =
        group != nullptr ? rf_group_member(group, rf_slice_text(named->id)) : nullptr;
    return member != nullptr && member->source == RF_MEMBER_LEASE &&
           rf_member_state_is_running(member->state);
}

bool rf_service_renew_lease(const struct rf_service_context *context,
                            const struct rf_write_caller *caller,
                            const struct rf_lease_request *request, struct rf_write_step *ret_step)
{
    const struct rf_member *member = &request->lease.member;
    if (request->op != RF_LEASE_PUT || member->group == nullptr || member->id == nullptr ||
        context->is_stopping) {
        return false;
    }
    size_t index;
    struct rf_held_lease *held = *find_held(caller->client_state, member, &index);
    /* A request that equals a valid one needs no validation. */
    if (held == nullptr || held->delegation == nullptr ||
        !rf_held_lease_is_renewal(held, caller->token, request) ||
        !may_hold(context, caller->token, held) || !is_listed(context->catalog, member)) {
        return false;
    }
    const struct rf_renewal renewal = {request->sequence, rf_clock_boot_ns()};
    if (!rf_delegation_renew(held->delegation, &held->queue->renewals, renewal)) {
        return false;
    }
    held->sequence = renewal.sequence; /* for RF_LEASE_CLOSED */
    held->answered_ns = context->now_ns;
    rf_counter_add(&context->counters->renewals_delegated, 1);
    *ret_step = (struct rf_write_step){
        .is_ended = true, .is_held = true, .instance = member->instance, .ttl_s = member->ttl_s};
    return true;
}

int rf_service_start_lease(const struct rf_service_context *context,
                           const struct rf_write_caller *caller,
                           const struct rf_lease_request *request,
                           struct rf_pending_write **ret_pending, struct rf_error *err)
{
    const char *group = rf_lease_request_group(request);
    const int code = rf_authorize(context, caller->token, access_of(request),
                                  rf_slice_text(group != nullptr ? group : ""), err);
    if (code < 0) {
        return code;
    }
    if (rf_lease_request_check(request, err) < 0) {
        return -EINVAL;
    }
    if (request->op == RF_LEASE_MARK) {
        *ret_pending = start(context, caller, request, false, err);
        return *ret_pending != nullptr ? 0 : -ENOMEM;
    }
    struct rf_lease_request lease = *request;
    lease.lease.allows_local = context->info->writes->allows_local || context->principal.is_admin ||
                               rf_address_is_loopback(&context->principal.address);
    if (check_target(&lease, err) < 0) {
        return -EINVAL;
    }
    size_t count;
    struct rf_held_lease *held = *find_held(caller->client_state, &lease.lease.member, &count);
    if (lease.is_held && held == nullptr && count >= RF_HELD_LEASES_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "this connection holds %zu leases, the limit; use another connection",
                            count);
    }
    *ret_pending = start(context, caller, &lease, held != nullptr, err);
    if (*ret_pending == nullptr) {
        note_refusal(context->info->writes, &lease);
        return -ENOMEM;
    }
    if (held != nullptr) { /* no later renewal may overtake this write */
        rf_delegation_release(held->delegation);
        held->delegation = nullptr;
    }
    if (lease.op == RF_LEASE_PUT && !lease.is_held) {
        /* Stop holding the member's earlier lease now. The client may close without waiting for the
         * reply, and that must not be reported as a crash. */
        (void)update_held(*ret_pending, RF_CODE_CANCELLED, context->now_ns);
    }
    return 0;
}

int rf_service_reauthorize_lease(const struct rf_service_context *context,
                                 const struct rf_token *token,
                                 const struct rf_pending_write *pending, struct rf_error *err)
{
    return rf_authorize(context, token, access_of(&pending->request),
                        rf_slice_text(rf_lease_request_group(&pending->request)), err);
}

static struct rf_write_step result_of(const struct rf_pending_write *pending)
{
    const struct rf_lease_result *result = &pending->lease_result;
    const int error = pending->result.code;
    struct rf_write_step step = ended(RF_CODE_OK, nullptr);
    if (error == -EEXIST && result->instance != 0) {
        step = ended(RF_CODE_SUPERSEDED, pending->result.text);
    } else if (error < 0) {
        step = ended(rf_code_of_error(error), pending->result.text);
    } else if (!result->is_confirmed) {
        step = ended(RF_CODE_UNCONFIRMED, "stored, but not confirmed by a majority of the "
                                          "registries; send it to the next registry too");
    } else if (pending->reweighted_instance != 0 &&
               pending->reweighted_instance != result->instance) {
        step.message = "this has replaced the running instance at the same address, and needs its "
                       "own renewals; to change only the weight, use regfast weight";
    }
    const bool is_delete = pending->request.op == RF_LEASE_DELETE;
    step.instance = is_delete ? pending->request.lease.member.instance : result->instance;
    step.ttl_s = is_delete ? 0 : result->ttl_s;
    return step;
}

struct rf_write_step rf_service_step_lease(const struct rf_service_context *context,
                                           struct rf_pending_write *pending)
{
    const uint64_t deadline_ns = pending->origin.staged_ns + RF_WRITE_TIMEOUT_MS * RF_MS;
    struct rf_write_step step;
    if (pending->origin.phase == RF_WRITE_DONE) {
        step = result_of(pending);
    } else if (context->is_stopping) {
        step =
            ended(RF_CODE_UNAVAILABLE, "this registry is shutting down; retry on another registry");
    } else if (context->now_ns >= deadline_ns) {
        step = ended(RF_CODE_UNAVAILABLE, "this registry is overloaded; retry on another registry");
        note_refusal(pending->queue, &pending->request);
    } else {
        return waiting(deadline_ns);
    }
    /* A renewal is cancelled when its client crashes, which the held lease must still report. */
    if (step.code != RF_CODE_CANCELLED && pending->request.op != RF_LEASE_MARK) {
        step.is_held = update_held(pending, step.code, context->now_ns);
    }
    if (pending->request.op == RF_LEASE_PUT) {
        struct rf_client_state *client_state = pending->origin.client_state;
        client_state->has_new_lease = true;
        if (!step.is_held) {
            client_state->unheld_leases_end_ns =
                MAX(client_state->unheld_leases_end_ns,
                    context->now_ns + pending->request.lease.member.ttl_s * RF_S);
        }
    }
    return step;
}

/* ---- administration ---- */

int rf_service_start_admin(const struct rf_service_context *context,
                           const struct rf_write_caller *caller,
                           const struct rf_admin_request *request,
                           struct rf_pending_write **ret_pending, struct rf_error *err)
{
    struct rf_pending_write *pending = start(context, caller, nullptr, false, err);
    if (pending == nullptr) {
        return -ENOMEM;
    }
    pending->admin = *request;
    pending->admin.uid = context->principal.uid;
    pending->admin.pid = context->principal.pid;
    *ret_pending = pending;
    return 0;
}

/* No timeout is needed here: every admin operation has its own. */
struct rf_write_step rf_service_step_admin(const struct rf_service_context *context,
                                           struct rf_pending_write *pending)
{
    if (pending->origin.phase != RF_WRITE_DONE) {
        return waiting(context->now_ns + RF_WRITE_TIMEOUT_MS * RF_MS);
    }
    const int code = pending->result.code;
    return code < 0 ? ended(rf_code_of_error(code), pending->result.text)
                    : ended(RF_CODE_OK, nullptr);
}
