/* SPDX-License-Identifier: MIT */
#include "client/c/connection/pending.h"

#include <errno.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"

constexpr int ATTEMPTS_MAX = 2; /* requests sent; unreachable registries do not count */

/* After this idle time a firewall or load balancer may have dropped the connection. */
static const uint64_t idle_timeout_ns = 1000 * RF_MS;

/* The group of a request, or "". */
static const char *group_of(const struct rf_call *call, char group[RF_NAME_SIZE_MAX + 1])
{
    const uint8_t op = rf_wire_header_load(call->frame).op;
    size_t size = 0;
    if (op == RF_WIRE_MATCH || op == RF_WIRE_MATCH_MANY || op == RF_WIRE_OWNERS ||
        op == RF_WIRE_MEMBERS || op == RF_WIRE_MATCH_WITH || op == RF_WIRE_OWNERS_ACROSS_ZONES) {
        size = call->frame[RF_WIRE_HEADER_SIZE];
        memcpy(group, call->frame + RF_WIRE_HEADER_SIZE + 1, size);
    }
    group[size] = '\0';
    return group;
}

/* ---- refusals ---- */

/* A free entry for the call's group, or NULL if there is none or the group has one. */
static struct rf_denial *new_denial(struct regfast_client *client, const struct rf_call *call,
                                    uint64_t now_ns)
{
    char group[RF_NAME_SIZE_MAX + 1];
    struct rf_denial *unused = nullptr;
    (void)group_of(call, group);
    for (size_t i = 0; i < RF_DENIALS_MAX; i++) {
        struct rf_denial *denial = &client->denials[i];
        if (denial->until_ns <= now_ns) {
            unused = denial;
        } else if (strcmp(denial->group, group) == 0) {
            return nullptr;
        }
    }
    return unused;
}

static void remember_denial(struct regfast_client *client, const struct rf_call *call,
                            uint64_t now_ns)
{
    struct rf_denial *denial = new_denial(client, call, now_ns);
    if (denial != nullptr) {
        denial->until_ns = now_ns + RF_REGISTRY_BACKOFF_MS_MAX * RF_MS;
        (void)group_of(call, denial->group);
    }
}

static size_t misses_max(const struct regfast_client *client, const struct rf_call *call)
{
    return call->refusal_misses_max > 0 ? call->refusal_misses_max : client->registries.count;
}

bool rf_call_may_try_others(struct regfast_client *client, const struct rf_call *call,
                            uint64_t now_ns)
{
    const size_t max =
        call->refusal_misses_max > 0 ? call->refusal_misses_max : rf_client_round_size(client);
    return call->misses + 1 < max && new_denial(client, call, now_ns) != nullptr;
}

/* ---- completion ---- */

/* Prefixes a "not found" message with the group's name. */
static void name_group(const struct rf_call *call, struct rf_error *err)
{
    char group[RF_NAME_SIZE_MAX + 1];
    if (group_of(call, group)[0] != '\0') {
        (void)rf_error_prefix(err, RF_ENOTFOUND, "group %s", RF_QUOTED(group));
    }
}

void rf_call_finish(struct regfast_client *client, struct rf_call *call, int code,
                    const struct rf_error *err)
{
    RF_ASSERT(!call->is_done);
    rf_calls_remove(&client->calls, call);
    const bool is_unanswered = code == RF_EUNAVAILABLE || code == -ETIMEDOUT;
    atomic_store_explicit(&client->server_state,
                          call->has_answer ? (int)call->answer_state : RF_CLUSTER_UNAVAILABLE,
                          memory_order_relaxed);
    call->code = code;
    if (call->has_answer && (is_unanswered || rf_is_refusal(code))) {
        call->code = call->answer_code; /* no registry had a better answer */
    } else if (call->refusal_misses_max > 0 && is_unanswered) {
        call->code = call->err.code;
    } else if (code < 0) {
        RF_ASSERT(err != nullptr);
        call->err = *err;
        call->err.code = code;
    }
    if (call->code == RF_ENOTFOUND) {
        name_group(call, &call->err);
    } else if (call->is_denied && rf_is_refusal(call->code)) {
        remember_denial(client, call, rf_clock_ns());
    }
    call->is_done = true;
    if (call->waiter != nullptr) {
        rf_calls_append(&client->to_wake, call);
    } else if (call->is_submitted) {
        rf_calls_append(&client->done, call);
    }
}

/* Whether the error means that the registry is gone or shutting down, so a retry may succeed. */
static bool is_lost(int code)
{
    return code == RF_EUNAVAILABLE ||
           (code > RF_EMALFORMED && code != -EREMOTEIO && !rf_dial_is_local(code));
}

void rf_call_lost(struct regfast_client *client, struct rf_call *call, int code, uint64_t now_ns,
                  const struct rf_error *err)
{
    RF_ASSERT(client->up_ns == 0);
    RF_ASSERT(!call->is_done && call->attempts < ATTEMPTS_MAX);
    call->is_sent = false;
    call->attempts++;
    call->misses = 0;
    if (!is_lost(code)) {
        rf_call_finish(client, call, code, err);
    } else if (call->attempts == ATTEMPTS_MAX || now_ns >= call->deadline_ns) {
        /* The timeout may be another call's, while this one has time left. */
        bool is_late = code == -ETIMEDOUT && now_ns >= call->deadline_ns;
        rf_call_finish(client, call, is_late ? code : RF_EUNAVAILABLE, err);
    }
}

void rf_call_missed(struct regfast_client *client, struct rf_call *call, int code, uint64_t now_ns,
                    const struct rf_error *err)
{
    RF_ASSERT(client->up_ns == 0 && !call->is_done);
    struct rf_error all = *err;
    call->is_sent = false;
    call->misses++;
    if (rf_dial_is_local(code)) {
        rf_call_finish(client, call, code, err);
        return;
    }
    if (rf_is_refusal(code) && call->refusal_misses_max < rf_client_round_size(client)) {
        call->refusal_misses_max = rf_client_round_size(client);
    }
    if (rf_is_refusal(code) && !call->has_answer) {
        call->err = *err;
    }
    if (now_ns < call->deadline_ns && call->misses < misses_max(client, call)) {
        return;
    }
    code = now_ns >= call->deadline_ns ? -ETIMEDOUT : RF_EUNAVAILABLE;
    if (client->registries.count > 1) {
        (void)rf_error_prefix(&all, code, "no registry answers; last error");
    }
    rf_call_finish(client, call, code, &all);
}

void rf_client_end_calls(struct regfast_client *client, const struct rf_error *err)
{
    struct rf_call *call;
    while ((call = rf_calls_first(&client->calls)) != nullptr) {
        if (call->is_sent) {
            rf_session_cancel(&client->session, call);
        }
        rf_call_finish(client, call, err->code, err);
    }
    RF_ASSERT(client->calls.count == 0);
}

/* ---- attempt deadlines ---- */

static void set_attempt_deadline(struct regfast_client *client, struct rf_call *call,
                                 bool has_another, uint64_t now_ns)
{
    call->attempt_deadline_ns = call->deadline_ns;
    if (has_another && now_ns < call->deadline_ns) {
        call->attempt_deadline_ns = now_ns + (call->deadline_ns - now_ns) / 2;
    }
    client->calls_deadline_ns = rf_earlier(client->calls_deadline_ns, call->attempt_deadline_ns);
}

void rf_call_wait(struct regfast_client *client, struct rf_call *call, uint64_t now_ns)
{
    RF_ASSERT(client->up_ns == 0 && !call->is_sent);
    set_attempt_deadline(client, call, call->misses + 1 < misses_max(client, call), now_ns);
}

void rf_call_send(struct regfast_client *client, struct rf_call *call, uint64_t now_ns)
{
    struct rf_error err;
    RF_ASSERT(client->up_ns != 0 && !call->is_sent);
    int code = rf_session_request(&client->session, call->frame, call->frame_size, call, &err);
    if (code < 0) {
        rf_call_finish(client, call, code, &err);
        return;
    }
    call->is_sent = true;
    call->sent_ns = now_ns;
    const bool has_another =
        client->registries.count > 1 || now_ns >= client->session.received_ns + idle_timeout_ns;
    set_attempt_deadline(client, call, call->attempts + 1 < ATTEMPTS_MAX && has_another, now_ns);
}

/* Returns the first call whose attempt has expired. If there is none, updates the next deadline. */
static struct rf_call *find_expired(struct regfast_client *client, uint64_t now_ns)
{
    uint64_t attempt_deadline_ns = UINT64_MAX;
    RF_LIST_EACH(call, &client->calls.list, struct rf_call, link) {
        if (call->attempt_deadline_ns <= now_ns) {
            return call;
        }
        attempt_deadline_ns = rf_earlier(attempt_deadline_ns, call->attempt_deadline_ns);
    }
    client->calls_deadline_ns = attempt_deadline_ns;
    return nullptr;
}

/*
 * Times out expired retries without closing the connection. A retry has only what was left of its
 * time, so its expiry says little about the registry. If each one closed the connection, a single
 * pause of a registry would fail all pending calls in a cascade.
 */
bool rf_calls_expire(struct regfast_client *client, uint64_t now_ns)
{
    struct rf_call *late = find_expired(client, now_ns);
    while (client->up_ns != 0 && client->calls.count > 1 && late != nullptr && late->attempts > 0 &&
           now_ns >= late->deadline_ns) {
        struct rf_error err;
        (void)rf_error_set(&err, -ETIMEDOUT, "%s: no reply in time", client->registry->text);
        rf_session_cancel(&client->session, late);
        rf_call_finish(client, late, -ETIMEDOUT, &err);
        late = find_expired(client, now_ns);
    }
    return late != nullptr;
}
