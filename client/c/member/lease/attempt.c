/* SPDX-License-Identifier: MIT */
#include "client/c/member/lease/attempt.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"

int rf_lease_attempt_open(struct rf_lease_attempt *attempt, uint64_t timeout_ns, uint64_t now_ns,
                          struct rf_error *err)
{
    rf_session_init(&attempt->session, timeout_ns); /* without a watch, it sends no heartbeats */
    int code = rf_link_init(&attempt->link, attempt->credentials, timeout_ns, err);
    if (code == 0) {
        code = rf_link_start(&attempt->link, attempt->registry, timeout_ns, err);
    }
    attempt->is_pending = attempt->has_reply = attempt->is_up = false;
    attempt->may_hold = attempt->is_unconfirmed = false;
    attempt->is_due = true;
    attempt->deadline_ns = now_ns + timeout_ns;
    attempt->is_open = attempt->registry->is_in_use = true;
    if (code < 0) {
        rf_lease_attempt_close(attempt, false);
    }
    return code;
}

void rf_lease_attempt_close(struct rf_lease_attempt *attempt, bool has_failed)
{
    if (!attempt->is_open) {
        return;
    }
    if (has_failed && attempt->link.state == RF_LINK_UP) {
        rf_link_reject(&attempt->link);
    }
    rf_link_fini(&attempt->link);
    rf_session_fini(&attempt->session);
    attempt->is_open = attempt->registry->is_in_use = false;
}

uint64_t rf_lease_attempt_next_ns(const struct rf_lease_attempt *attempt)
{
    const struct rf_link *link = &attempt->link;
    const bool may_send = attempt->is_due && !attempt->is_pending && !link->is_waiting_to_send;
    return attempt->is_up && (may_send || rf_link_is_ready(link, &attempt->session))
               ? 0
               : rf_earlier(attempt->deadline_ns, rf_link_deadline_ns(link));
}

/* Makes the current token of the credentials that of this connection. */
static int authenticate(struct rf_lease_attempt *attempt, struct rf_error *err)
{
    strcpy(attempt->token, attempt->credentials->token);
    return attempt->token[0] != '\0'
               ? rf_session_authenticate(&attempt->session, attempt->token, nullptr, err)
               : 0;
}

/* The kernel retransmits a request even if the process is dead or frozen. Without a time limit, an
 * old renewal would arrive when a partition ends, and give the member keys for another TTL. */
static void limit_retransmission(const struct rf_link *link)
{
    const int timeout_ms = (int)(link->connect_timeout_ns / RF_MS);
    (void)setsockopt(link->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
}

int rf_lease_attempt_step(struct rf_lease_attempt *attempt, uint64_t now_ns, struct rf_error *err)
{
    rf_link_wait(&attempt->link, 0);
    int code = rf_link_step(&attempt->link, now_ns, err);
    if (code <= 0) {
        return code;
    }
    if (!attempt->is_up) { /* the preface and AUTH go out together with the first request */
        attempt->is_up = true;
        limit_retransmission(&attempt->link);
        code = rf_session_begin(&attempt->session, now_ns, err);
        if (code < 0) {
            return code;
        }
        code = authenticate(attempt, err);
        if (code == 0 && attempt->registries != nullptr &&
            rf_credentials_allow_discovery(attempt->credentials)) {
            code = rf_session_discover(&attempt->session, err);
        }
        return code < 0 ? code : 1;
    }
    code = rf_link_receive(&attempt->link, &attempt->session);
    if (code == -ETIMEDOUT || code == -EHOSTUNREACH) { /* from limit_retransmission */
        return rf_error_set(err, code, "no reply in time");
    }
    if (code < 0) {
        return rf_error_set(err, code,
                            "the connection was closed; a lease needs a registry's client "
                            "address, usually port 9800");
    }
    return rf_link_flush(&attempt->link, &attempt->session, err);
}

int rf_lease_attempt_send(struct rf_lease_attempt *attempt, const struct rf_lease_request *request,
                          struct rf_error *err)
{
    attempt->is_due = false;
    attempt->is_pending = true;
    attempt->sequence = request->sequence;
    attempt->may_hold = request->is_held;
    struct rf_lease_request sent = *request;
    sent.holds_unconfirmed = request->is_held;
    int code = rf_session_lease(&attempt->session, &sent, err);
    if (code == 0) {
        code = rf_link_flush(&attempt->link, &attempt->session, err);
    }
    return code < 0 ? code : 0;
}

/* It repeats the connection's last sequence number, because a greater one would make the registries
 * ignore a crash on the connection that holds the lease now. */
void rf_lease_attempt_release(struct rf_lease_attempt *attempt,
                              const struct rf_lease_request *request)
{
    if (!attempt->is_open || !attempt->may_hold || attempt->link.is_waiting_to_send) {
        return;
    }
    struct rf_lease_request release = *request;
    release.is_held = false;
    release.sequence = attempt->sequence;
    struct rf_error err;
    if (rf_lease_attempt_send(attempt, &release, &err) < 0) {
        attempt->may_hold = false; /* the connection has ended already */
    }
}

int rf_lease_attempt_follow_token(struct rf_lease_attempt *attempt, struct rf_error *err)
{
    struct rf_session *session = &attempt->session;
    rf_credentials_refresh(attempt->credentials);
    if (strcmp(attempt->token, attempt->credentials->token) == 0) {
        rf_credentials_note_answer(attempt->credentials, true);
        return 0;
    }
    if (attempt->link.is_waiting_to_send) {
        return 0;
    }
    /* The old token follows the new one, because a failed AUTH must not be the last one. */
    const int code = rf_session_authenticate(session, attempt->credentials->token, attempt, err);
    if (code < 0) {
        return code;
    }
    return rf_session_authenticate(session, attempt->token, nullptr, err);
}

int rf_lease_attempt_receive(struct rf_lease_attempt *attempt,
                             enum rf_wire_lease_result *ret_result, struct rf_error *err)
{
    struct rf_session_event event;
    do {
        int code = rf_session_next(&attempt->session, rf_clock_ns(), &event, err);
        if (code <= 0) {
            return code;
        }
        if (event.type == RF_SESSION_REPLY && rf_wire_is_answer(event.header.status)) {
            attempt->is_due = true; /* the registry knows the new token */
            if ((code = authenticate(attempt, err)) < 0) {
                return code;
            }
        }
        if (event.type == RF_SESSION_REPLY && !rf_wire_is_answer(event.header.status)) {
            rf_credentials_note_answer(attempt->credentials, false);
        }
        if (event.type == RF_SESSION_REGISTRIES && attempt->registries != nullptr) {
            rf_registries_discover(attempt->registries, attempt->registry,
                                   rf_slice(event.payload, event.header.payload_size),
                                   event.header.status == RF_WIRE_OK);
        }
    } while (event.type != RF_SESSION_UPDATE);
    attempt->is_pending = false;
    attempt->deadline_ns = UINT64_MAX;
    if (event.header.status == RF_WIRE_MALFORMED) {
        const int code = rf_session_read_error(&event.header, event.payload, err);
        return rf_error_prefix(err, code,
                               "the request was not understood; upgrade the registry if it is "
                               "older than this library");
    }
    if (!rf_wire_is_answer(event.header.status)) {
        return rf_session_read_error(&event.header, event.payload, err);
    }
    struct rf_wire_lease_reply reply;
    if (rf_wire_lease_reply_decode(event.payload, event.header.payload_size, &reply, err) < 0) {
        return RF_EMALFORMED;
    }
    *(char *)mempcpy(err->text, reply.message.data, reply.message.size) = '\0';
    rf_text_clean(err->text);
    attempt->has_reply = true;
    attempt->is_unconfirmed = reply.result == RF_WIRE_LEASE_UNCONFIRMED;
    *ret_result = reply.result;
    return 1;
}
