/* SPDX-License-Identifier: MIT */
#include "client/lease/attempt.h"

#include <errno.h>
#include <stdlib.h>

#include "client/connection/session.h"
#include "core/base/clock.h"
#include "core/base/text.h"

enum {
    AUTH_SIZE_MAX = RF_WIRE_HEADER_SIZE + RF_TOKEN_SIZE_MAX,
    OUT_SIZE = AUTH_SIZE_MAX + RF_WIRE_LEASE_REQUEST_SIZE_MAX,
};

int rf_lease_attempt_open(struct rf_lease_attempt *attempt, uint64_t timeout_ns, uint64_t now_ns,
                          struct rf_error *err)
{
    attempt->out = malloc(OUT_SIZE);
    if (attempt->out == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a request");
    }
    int code = rf_link_init(&attempt->link, attempt->credentials, timeout_ns, err);
    if (code == 0) {
        code = rf_link_start(&attempt->link, &attempt->host_port, &attempt->first, err);
    }
    attempt->out_size = attempt->out_sent = attempt->in_size = 0;
    attempt->has_request = attempt->is_token_sent = attempt->lacks_checked = false;
    attempt->probe_id = 0;
    attempt->deadline_ns = now_ns + timeout_ns;
    attempt->is_open = true;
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
    attempt->first = rf_link_resume(&attempt->link);
    rf_link_fini(&attempt->link);
    free(attempt->out);
    attempt->out = NULL;
    attempt->is_open = false;
}

static int flush(struct rf_lease_attempt *attempt, struct rf_error *err)
{
    const size_t size = attempt->out_size - attempt->out_sent;
    const ssize_t sent =
        size == 0 ? 0 : rf_link_send(&attempt->link, attempt->out + attempt->out_sent, size);
    if (sent < 0) {
        return rf_error_set(err, (int)sent, "cannot send: %s", rf_strerror((int)sent));
    }
    attempt->out_sent += (size_t)sent;
    return attempt->out_sent == attempt->out_size;
}

static void queue_auth(struct rf_lease_attempt *attempt, const char *token)
{
    attempt->out_size +=
        rf_wire_frame_encode(attempt->out + attempt->out_size, AUTH_SIZE_MAX, RF_WIRE_AUTH,
                             RF_WIRE_OK, ++attempt->request_id, rf_slice_text(token));
}

uint64_t rf_lease_attempt_next_ns(const struct rf_lease_attempt *attempt)
{
    const struct rf_link *link = &attempt->link;
    const bool has_output = !attempt->has_request && !link->is_waiting_to_send;
    return link->state == RF_LINK_UP && (link->is_readable || has_output)
               ? 0
               : rf_earlier(attempt->deadline_ns, rf_link_deadline_ns(link));
}

int rf_lease_attempt_step(struct rf_lease_attempt *attempt, uint64_t now_ns, struct rf_error *err)
{
    rf_link_wait(&attempt->link, 0);
    const int code = rf_link_step(&attempt->link, now_ns, err);
    if (code == 1 && attempt->out_size == 0) {
        memcpy(attempt->out, rf_wire_preface, RF_WIRE_PREFACE_SIZE);
        attempt->out_size = RF_WIRE_PREFACE_SIZE;
        strcpy(attempt->token, attempt->credentials->token);
    }
    return code == 1 ? flush(attempt, err) : code;
}

int rf_lease_attempt_send(struct rf_lease_attempt *attempt, const struct rf_lease_request *request,
                          struct rf_error *err)
{
    attempt->out_size = attempt->out_sent = 0;
    if (!attempt->is_token_sent && attempt->token[0] != '\0') {
        queue_auth(attempt, attempt->token);
    }
    attempt->is_token_sent = true;
    attempt->lease_id = ++attempt->request_id;
    const enum rf_wire_op op = attempt->lacks_checked && request->op == RF_LEASE_PUT
                                   ? RF_WIRE_REGISTER
                                   : rf_wire_lease_op(request);
    attempt->out_size += rf_wire_lease_request_encode(attempt->out + attempt->out_size, op,
                                                      attempt->lease_id, request, true);
    attempt->has_request = true;
    const int code = flush(attempt, err);
    return code < 0 ? code : 0;
}

void rf_lease_attempt_follow_token(struct rf_lease_attempt *attempt)
{
    rf_credentials_refresh(attempt->credentials);
    if (attempt->out_sent == attempt->out_size &&
        strcmp(attempt->token, attempt->credentials->token) != 0) {
        attempt->out_size = attempt->out_sent = 0;
        queue_auth(attempt, attempt->credentials->token);
        attempt->probe_id = attempt->request_id;
        queue_auth(attempt, attempt->token); /* a failed AUTH must not be the last one */
        (void)flush(attempt, NULL);          /* the next step reports a failure */
    }
}

/* Reads until `size` bytes are buffered, and returns 1 then. */
static int fill(struct rf_lease_attempt *attempt, size_t size, struct rf_error *err)
{
    if (attempt->in_size >= size) {
        return 1;
    }
    const ssize_t count =
        rf_link_receive(&attempt->link, attempt->in + attempt->in_size, size - attempt->in_size);
    if (count < 0) {
        return rf_error_set(err, (int)count,
                            "the connection was closed; a lease needs a registry's client "
                            "address, usually port 9800");
    }
    attempt->in_size += (size_t)count;
    return attempt->in_size == size;
}

static int read_frame(struct rf_lease_attempt *attempt, struct rf_wire_header *ret_header,
                      struct rf_error *err)
{
    const int code = fill(attempt, RF_WIRE_HEADER_SIZE, err);
    if (code <= 0) {
        return code;
    }
    *ret_header = rf_wire_header_load(attempt->in);
    if (ret_header->reserved != 0 ||
        ret_header->payload_size > sizeof(attempt->in) - RF_WIRE_HEADER_SIZE) {
        return rf_error_set(err, RF_EMALFORMED,
                            "the peer is not a regfast registry; use a registry's client address, "
                            "usually port 9800");
    }
    return fill(attempt, RF_WIRE_HEADER_SIZE + ret_header->payload_size, err);
}

int rf_lease_attempt_receive(struct rf_lease_attempt *attempt,
                             enum rf_wire_lease_result *ret_result, struct rf_error *err)
{
    struct rf_wire_header header = {0};
    const int code = attempt->link.state == RF_LINK_UP ? read_frame(attempt, &header, err) : 0;
    if (code <= 0) {
        return code;
    }
    attempt->in_size = 0;
    if (header.op == RF_WIRE_AUTH && header.request_id == attempt->probe_id) {
        if (rf_session_is_authenticated(header.status)) {
            strcpy(attempt->token, attempt->credentials->token);
            attempt->has_request = attempt->is_token_sent = false;
        }
        return 0;
    }
    const bool is_current = attempt->has_request && header.request_id == attempt->lease_id;
    if (header.op == RF_WIRE_AUTH ? rf_session_is_authenticated(header.status)
                                  : header.op != RF_WIRE_NONE && !is_current) {
        return 0; /* if more has arrived, the socket is still readable */
    }
    if (header.op == RF_WIRE_REGISTER_CHECKED && header.status == RF_WIRE_UNSUPPORTED) {
        attempt->lacks_checked = true;
        attempt->has_request = false;
        return 0;
    }
    const uint8_t *payload = attempt->in + RF_WIRE_HEADER_SIZE;
    if (!rf_wire_is_answer(header.status)) {
        return rf_session_read_error(&header, payload, err);
    }
    struct rf_wire_lease_reply reply;
    if (rf_wire_lease_reply_decode(payload, header.payload_size, &reply, err) < 0) {
        return RF_EMALFORMED;
    }
    *(char *)mempcpy(err->text, reply.message.data, reply.message.size) = '\0';
    rf_text_clean(err->text);
    *ret_result = reply.result;
    return 1;
}
