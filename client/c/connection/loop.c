/* SPDX-License-Identifier: MIT */
#include "client/c/connection/loop.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "client/c/connection/pending.h"
#include "client/c/connection/watches.h"
#include "core/base/assert.h"
#include "core/base/clock.h"

constexpr int RECEIVES_MAX = 16; /* consecutive reads before deadlines are checked */
/* before a call connects to a registry that has just refused */
constexpr int REFUSAL_PAUSE_MS = 100;

static const uint64_t idle_ns = 1 * RF_MS; /* after this, check for EOF before sending */

/* Invariants that hold between steps. */
static void check(const struct regfast_client *client)
{
    const enum rf_link_state state = client->link.state;
    RF_ASSERT((client->registry == nullptr) == (state == RF_LINK_CLOSED));
    RF_ASSERT((client->up_ns == 0) == (state != RF_LINK_UP));
}

static void disconnect(struct regfast_client *client, int code, struct rf_error *err,
                       uint64_t now_ns)
{
    RF_ASSERT(client->registry != nullptr);
    (void)rf_error_prefix(err, code, "%s", client->registry->text);
    if (client->up_ns != 0 && client->session.has_received) {
        client->registry->has_answered = true;
        /* If this address is not an advertised one, the advertised ones may be unreachable. */
        rf_registries_postpone(&client->registries, !client->registry->is_discovered, now_ns);
    }
    if (client->up_ns != 0 && (!client->session.has_received || rf_is_refusal(code))) {
        rf_link_reject(&client->link);
    }
    client->registry->has_refused = false;
    rf_link_close(&client->link);
    rf_registries_failed(&client->registries, client->registry, client->up_ns, now_ns);
    client->registry = nullptr;
    client->up_ns = 0;
    client->failure = *err;
    client->failure.code = code;
    rf_client_watches_lost(client);
    check(client);
}

/* Switches to another registry in search of better data. Pending calls do not lose an attempt. */
static void switch_registry(struct regfast_client *client, int code, struct rf_error *err)
{
    disconnect(client, code, err, rf_clock_ns());
    RF_LIST_EACH(call, &client->calls.list, struct rf_call, link) {
        call->is_sent = false;
        call->misses = 0;
    }
}

/*
 * Whether the peer is not a registry, in which case it counts as unreachable. If it is the only
 * entry it is retried, because its name may have another address.
 */
static bool is_foreign_peer(const struct regfast_client *client, int code)
{
    return code == RF_EUNAVAILABLE && !client->session.has_received && client->registries.count > 1;
}

/*
 * Whether a registry that used to answer has closed a new connection without a reply. The port of a
 * killed process accepts connections for a moment longer. That counts as unreachable too, so that a
 * call keeps its retry for another registry.
 */
static bool is_dying_peer(const struct regfast_client *client, int code)
{
    return (code == -ECONNRESET || code == -EPIPE) && !client->session.has_received &&
           client->registry->has_answered && client->registries.count > 1;
}

/* Fails the connection or connection attempt with `err`. */
static void fail_connection(struct regfast_client *client, int code, struct rf_error *err)
{
    uint64_t now_ns = rf_clock_ns();
    client->registry->state = RF_CLUSTER_UNAVAILABLE; /* no longer worth returning to */
    if (rf_is_refusal(code) && client->up_ns != 0 && client->session.has_answer) {
        code = -ECONNRESET; /* a revocation: the next connection shows which access remains */
    }
    const bool is_refused = rf_is_refusal(code);
    bool was_reached = client->up_ns != 0 && !is_refused && !is_foreign_peer(client, code) &&
                       !is_dying_peer(client, code);
    if (was_reached && code != -ETIMEDOUT && client->session.has_received) {
        rf_registries_postpone(&client->registries, true, now_ns); /* its host is reachable */
    }
    struct rf_registry *registry = client->registry;
    if (is_refused) {
        rf_credentials_explain(&client->credentials, err);
    }
    disconnect(client, code, err, now_ns);
    registry->has_refused = is_refused;
    rf_client_watches_missed(client, now_ns);
    struct rf_call *next;
    for (struct rf_call *call = rf_calls_first(&client->calls); call != nullptr; call = next) {
        next = rf_calls_next(call);
        if (was_reached) {
            rf_call_lost(client, call, code, now_ns, err);
        } else {
            rf_call_missed(client, call, code, now_ns, err);
        }
    }
}

static const char *explain_timeout(enum rf_link_state state)
{
    if (state == RF_LINK_RESOLVING) {
        return "name not resolved in time; check the DNS servers, raise the timeout, or use an IP "
               "address";
    }
    return state == RF_LINK_HANDSHAKING ? "no TLS handshake in time" : "no connection in time";
}

/* Fails the connection if a deadline has passed. */
static void expire(struct regfast_client *client, uint64_t now_ns)
{
    struct rf_error err;
    int code = 0;
    if (client->registry == nullptr) {
        return;
    }
    bool is_late = now_ns >= client->calls_deadline_ns && rf_calls_expire(client, now_ns);
    if (client->up_ns != 0) {
        if (is_late) {
            code = rf_error_set(&err, -ETIMEDOUT, "no reply in time");
        } else if (client->watches.is_incomplete) {
            code = rf_error_set(&err, -ECONNRESET, "no more watches on this connection");
        } else {
            code = rf_session_tick(&client->session, now_ns, &err);
        }
    } else if (is_late || (client->calls.count == 0 && now_ns >= client->connect_deadline_ns)) {
        code = rf_error_set(&err, -ETIMEDOUT, "%s", explain_timeout(client->link.state));
    }
    if (code < 0) {
        fail_connection(client, code, &err);
    }
}

/* ---- connecting ---- */

/*
 * When a connection is next needed, or UINT64_MAX. Watches honor the backoff. Calls only pause
 * after a refusal, so that an application that retries at once causes few handshakes.
 */
static uint64_t wanted_ns(const struct regfast_client *client)
{
    if (client->calls.count > 0) {
        const struct rf_registry *next = rf_registries_next_const(&client->registries);
        const uint64_t pause_ns = rf_earlier(REFUSAL_PAUSE_MS * RF_MS, client->call_timeout_ns / 8);
        return next->has_refused ? next->failed_ns + pause_ns : 0;
    }
    return client->watches.count > 0 || client->stays_connected
               ? rf_registries_next_const(&client->registries)->backoff_ns
               : UINT64_MAX;
}

/* Sends calls before watches, so that their replies are not queued behind watch pages. */
static void begin_session(struct regfast_client *client, uint64_t now_ns)
{
    RF_ASSERT(client->link.state == RF_LINK_UP && client->up_ns == 0);
    struct rf_error err;
    client->up_ns = now_ns;
    client->serial++;
    client->watches.is_incomplete = false;
    int code = rf_session_begin(&client->session, now_ns, &err);
    if (code == 0 && client->credentials.token[0] != '\0') {
        code = rf_session_authenticate(&client->session, client->credentials.token, nullptr, &err);
    }
    if (code == 0) {
        struct rf_call *next;
        for (struct rf_call *call = rf_calls_first(&client->calls); call != nullptr; call = next) {
            next = rf_calls_next(call);
            rf_call_send(client, call, now_ns);
        }
        code = rf_client_watches_begin(client, now_ns, &err);
    }
    if (code == 0 && client->discovers && rf_credentials_allow_discovery(&client->credentials)) {
        code = rf_session_discover(&client->session, &err);
    }
    if (code < 0) {
        fail_connection(client, code, &err);
    }
}

static void begin_connecting(struct regfast_client *client, uint64_t now_ns)
{
    RF_ASSERT(client->registry == nullptr && client->up_ns == 0);
    struct rf_error err;
    client->registry = rf_registries_next(&client->registries);
    client->connect_deadline_ns = now_ns + client->call_timeout_ns;
    client->link.is_only_registry = client->registries.count == 1;
    RF_LIST_EACH(call, &client->calls.list, struct rf_call, link) {
        rf_call_wait(client, call, now_ns);
    }
    int code = rf_link_start(&client->link, client->registry, client->call_timeout_ns, &err);
    if (code < 0) {
        fail_connection(client, code, &err);
    }
}

/*
 * Tries registries until one connects or an attempt would block. It terminates because each failure
 * counts against every call and starts the registry's backoff.
 */
static void connect_registry(struct regfast_client *client)
{
    struct rf_error err;
    while (client->up_ns == 0) {
        uint64_t now_ns = rf_clock_ns();
        if (client->registry == nullptr) {
            if (wanted_ns(client) > now_ns) {
                return;
            }
            begin_connecting(client, now_ns);
            continue;
        }
        int code = rf_link_step(&client->link, now_ns, &err);
        if (code < 0) {
            fail_connection(client, code, &err);
        } else if (code == 0) {
            return;
        } else {
            begin_session(client, now_ns);
        }
    }
}

void rf_client_reset_link(struct regfast_client *client)
{
    RF_ASSERT(client->link.state == RF_LINK_CLOSED);
    client->registry = nullptr;
    client->up_ns = 0;
    rf_client_watches_lost(client);
    RF_LIST_EACH(call, &client->calls.list, struct rf_call, link) {
        call->is_sent = false;
    }
}

int rf_client_adopt(struct regfast_client *client, int fd, struct rf_error *err)
{
    int code = rf_link_adopt(&client->link, fd, err);
    if (code == 0) {
        client->registry = rf_registries_next(&client->registries);
        begin_session(client, rf_clock_ns());
    }
    return code;
}

/* ---- sending and receiving ---- */

static void fail_transfer(struct regfast_client *client, int code)
{
    struct rf_error err;
    const char *reason = rf_strerror(code);
    /* The gossip port closes a connection that speaks another protocol. */
    const char *hint = client->session.has_received
                           ? ""
                           : "; check that this is a registry's client "
                             "port (9800 by default), not its gossip port, and that it is not at "
                             "its connection limit";
    if (rf_session_is_within_reply(&client->session)) {
        (void)rf_error_set(&err, code, "connection lost within a reply: %s%s", reason, hint);
    } else if (client->calls.count > 0) {
        (void)rf_error_set(&err, code, "connection lost before the reply: %s%s", reason, hint);
    } else {
        (void)rf_error_set(&err, code, "connection lost: %s%s", reason, hint);
    }
    fail_connection(client, code, &err);
}

static void flush(struct regfast_client *client)
{
    struct rf_error err;
    if (client->up_ns != 0 && rf_link_flush(&client->link, &client->session, &err) < 0) {
        fail_transfer(client, err.code);
    }
}

/* Completes a call with a result or "not found", unless another registry may have a better answer.
 */
static void take_answer(struct regfast_client *client, struct rf_call *call, int code,
                        enum rf_cluster_state state)
{
    struct rf_error err;
    call->has_answer = true;
    call->answer_code = code;
    call->answer_state = state;
    client->registry->state = state;
    if (state == RF_CLUSTER_CURRENT ||
        !rf_registries_mark_state(&client->registries, client->registry, state, rf_clock_ns())) {
        rf_call_finish(client, call, code, &call->err);
        return;
    }
    (void)rf_error_set(&err, RF_EUNAVAILABLE, "this registry is %s", rf_cluster_state_name(state));
    switch_registry(client, RF_EUNAVAILABLE, &err);
}

/* Completes a call that the registry has refused, unless another token or registry may do. */
static void take_refusal(struct regfast_client *client, struct rf_call *call, int code,
                         struct rf_error *err)
{
    const uint64_t now_ns = rf_clock_ns();
    if (now_ns < call->deadline_ns && rf_credentials_has_new_token(&client->credentials)) {
        switch_registry(client, RF_EUNAVAILABLE, err);
        return;
    }
    rf_credentials_explain(&client->credentials, err);
    if (rf_call_may_try_others(client, call, now_ns)) {
        const size_t misses = call->misses;
        switch_registry(client, code, err);
        call->misses = misses;
        call->is_denied = true;
        rf_call_missed(client, call, code, now_ns, err);
    } else {
        (void)rf_error_prefix(err, code, "%s", client->server);
        rf_call_finish(client, call, code, err);
    }
}

static void take_reply(struct regfast_client *client, const struct rf_session_event *event)
{
    struct rf_call *call = event->token;
    struct rf_error err;
    RF_ASSERT(call->is_sent && !call->is_done);
    const enum rf_cluster_state state = rf_session_state_of(event->header.status);
    memcpy(client->server, client->registry->text, sizeof(client->server));
    if (rf_wire_is_answer(event->header.status)) {
        int code = call->take(call, event->payload, event->header.payload_size, &err);
        if (code >= 0) {
            take_answer(client, call, code, state);
        } else if (code == RF_ELIMIT || rf_dial_is_local(code)) {
            (void)rf_error_prefix(&err, code, "%s", client->server);
            rf_call_finish(client, call, code, &err);
        } else {
            fail_connection(client, code, &err); /* the stream can no longer be trusted */
        }
        return;
    }
    int code = rf_session_read_error(&event->header, event->payload, &err);
    if (code == RF_EUNAVAILABLE &&
        rf_registries_mark_state(&client->registries, client->registry, RF_CLUSTER_UNAVAILABLE,
                                 rf_clock_ns())) {
        switch_registry(client, code, &err);
        return;
    }
    if (rf_is_refusal(code)) {
        take_refusal(client, call, code, &err);
        return;
    }
    struct rf_error own = err;
    (void)rf_error_prefix(&own, code, "%s", client->server);
    if (code == RF_ENOTFOUND) {
        call->err = own;
        take_answer(client, call, code, state);
        return;
    }
    rf_call_finish(client, call, code, &own);
    if (code == RF_EMALFORMED) { /* the registry will close; other calls are retried */
        fail_connection(client, -ECONNRESET, &err);
    }
}

/* Dispatches all events of the session. */
static void take_events(struct regfast_client *client)
{
    uint64_t now_ns = rf_clock_ns();
    while (client->up_ns != 0) {
        struct rf_session_event event;
        struct rf_error err;
        int code = rf_session_next(&client->session, now_ns, &event, &err);
        if (code == 0) {
            return;
        }
        if (code < 0) {
            fail_connection(client, event.type == RF_SESSION_REPLY ? code : -ECONNRESET, &err);
            return;
        }
        switch (event.type) {
        case RF_SESSION_REPLY:
            take_reply(client, &event);
            break;
        case RF_SESSION_REGISTRIES:
            rf_registries_discover(&client->registries, client->registry,
                                   rf_slice(event.payload, event.header.payload_size),
                                   event.header.status == RF_WIRE_OK);
            client->stays_connected = client->lock != nullptr;
            break;
        case RF_SESSION_UPDATE:
        case RF_SESSION_HEARTBEAT:
            code = rf_client_watches_event(client, &event, now_ns, &err);
            if (code == RF_EUNAVAILABLE || rf_is_refusal(code)) {
                switch_registry(client, code, &err);
            } else if (code < 0) {
                fail_connection(client, -ECONNRESET,
                                &err); /* calls are retried on another registry */
            }
            break;
        }
    }
}

void rf_client_receive(struct regfast_client *client)
{
    for (int i = 0; i < RECEIVES_MAX && client->up_ns != 0 && client->link.is_readable; i++) {
        const int code = rf_link_receive(&client->link, &client->session);
        if (code < 0) {
            fail_transfer(client, code);
            break;
        }
        take_events(client);
        if (client->up_ns != 0 && client->session.has_received) {
            client->failure.code = 0; /* not earlier: the wrong port accepts connections too */
        }
    }
    struct rf_error err;
    if (client->watches.publish_ns != 0 && rf_client_watches_publish(client, &err) < 0) {
        fail_connection(client, -ECONNRESET, &err);
    }
    if (client->is_changed && client->lock != nullptr) {
        client->is_changed = false;
        rf_lock_notify_change(client->lock);
    }
}

/* ---- the loop ---- */

/* Whether a deadline has passed. The reply may have arrived unread, so the caller reads first. */
static bool is_overdue(const struct regfast_client *client, uint64_t now_ns)
{
    return client->registry != nullptr &&
           ((client->calls.count > 0 && now_ns >= client->calls_deadline_ns) ||
            now_ns >= (client->up_ns != 0 ? rf_session_deadline_ns(&client->session)
                                          : client->connect_deadline_ns));
}

void rf_client_step(struct regfast_client *client)
{
    uint64_t now_ns = rf_clock_ns();
    if (is_overdue(client, now_ns)) {
        connect_registry(client);
        rf_link_wait(&client->link, 0);
        rf_client_receive(client);
    }
    expire(client, now_ns);
    connect_registry(client);
    flush(client);
    rf_client_watches_tidy(client, now_ns);
    rf_client_watches_build(client, now_ns);
    check(client);
    (void)rf_credentials_poll(&client->credentials, now_ns);
}

void rf_client_process(struct regfast_client *client)
{
    rf_client_step(client);
    rf_link_wait(&client->link, 0);
    rf_client_receive(client);
    rf_client_step(client);
}

static uint64_t connection_next_ns(const struct regfast_client *client)
{
    if (client->registry == nullptr) {
        return wanted_ns(client);
    }
    if (client->up_ns != 0 &&
        (client->watches.is_incomplete || rf_link_is_ready(&client->link, &client->session))) {
        return 0;
    }
    uint64_t next_ns = client->calls.count > 0 ? client->calls_deadline_ns : UINT64_MAX;
    uint64_t other_ns = rf_link_deadline_ns(&client->link);
    if (client->up_ns != 0) {
        const uint64_t publish_ns = client->watches.publish_ns;
        other_ns = rf_earlier(rf_session_deadline_ns(&client->session),
                              publish_ns != 0 ? publish_ns : UINT64_MAX);
        other_ns =
            client->watches.tidy_ns != 0 ? rf_earlier(other_ns, client->watches.tidy_ns) : other_ns;
    } else if (client->calls.count == 0) {
        next_ns = client->connect_deadline_ns;
    }
    return MIN(other_ns, next_ns);
}

uint64_t rf_client_next_ns(const struct regfast_client *client)
{
    const uint64_t build_ns = client->watches.build_ns;
    return rf_earlier(connection_next_ns(client), build_ns != 0 ? build_ns : UINT64_MAX);
}

void rf_client_wait(struct regfast_client *client, uint64_t until_ns)
{
    uint64_t next_ns = rf_client_next_ns(client);
    rf_link_wait(&client->link, rf_timeout_ms(rf_earlier(next_ns, until_ns), rf_clock_ns()));
}

void rf_client_start(struct regfast_client *client, struct rf_call *call, uint64_t now_ns)
{
    rf_calls_append(&client->calls, call);
    if (client->up_ns != 0) {
        rf_call_send(client, call, now_ns);
    } else {
        rf_call_wait(client, call, now_ns);
    }
}

void rf_client_send(struct regfast_client *client, struct rf_call *call)
{
    const uint64_t now_ns = rf_clock_ns();
    /* An EOF that has already arrived must not cost an attempt. */
    if (client->up_ns != 0 && now_ns - client->session.received_ns > idle_ns) {
        rf_link_wait(&client->link, 0);
        rf_client_receive(client);
    }
    rf_client_start(client, call, now_ns);
    rf_client_step(client);
}
