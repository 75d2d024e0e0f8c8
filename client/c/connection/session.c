/* SPDX-License-Identifier: MIT */
#include "client/c/connection/session.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/security/tokens.h"

constexpr int IN_CAPACITY_FIRST = 16 * 1024; /* several hundred replies */
constexpr int OUT_CAPACITY_FIRST = 4096;
constexpr int OUT_CAPACITY_KEPT = 256 * 1024; /* a larger buffer is freed once it is empty */
constexpr int EXPECTED_CAPACITY_FIRST = 16;

void rf_session_init(struct rf_session *session, uint64_t heartbeat_ns)
{
    RF_ASSERT(heartbeat_ns > 0);
    *session = (struct rf_session){.heartbeat_ns = heartbeat_ns};
}

void rf_session_fini(struct rf_session *session)
{
    free(session->out);
    free(session->in);
    free(session->expected);
    rf_session_init(session, session->heartbeat_ns);
}

/* ---- output ---- */

static int reserve_out(struct rf_session *session, size_t size, struct rf_error *err)
{
    if (session->out_sent > 0 && size > session->out_capacity - session->out_size) {
        session->out_size -= session->out_sent;
        memmove(session->out, session->out + session->out_sent, session->out_size);
        session->out_sent = 0;
    }
    if (size <= session->out_capacity - session->out_size) {
        return 0;
    }
    size_t capacity = session->out_capacity == 0 ? OUT_CAPACITY_FIRST : session->out_capacity;
    while (size > capacity - session->out_size) {
        capacity *= 2;
    }
    uint8_t *out = realloc(session->out, capacity);
    if (out == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a request of %zu bytes", size);
    }
    session->out = out;
    session->out_capacity = capacity;
    return 0;
}

static int reserve_expected(struct rf_session *session, struct rf_error *err)
{
    size_t capacity = session->expected_capacity;
    if (session->expected_count < capacity) {
        return 0;
    }
    size_t larger = capacity == 0 ? EXPECTED_CAPACITY_FIRST : 2 * capacity;
    struct rf_session_expected *expected = malloc(larger * sizeof(expected[0]));
    if (expected == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a request");
    }
    for (size_t i = 0; i < session->expected_count; i++) {
        expected[i] = session->expected[(session->expected_first + i) & (capacity - 1)];
    }
    free(session->expected);
    session->expected = expected;
    session->expected_first = 0;
    session->expected_capacity = larger;
    return 0;
}

int rf_session_begin(struct rf_session *session, uint64_t now_ns, struct rf_error *err)
{
    session->out_sent = 0;
    session->out_size = 0;
    session->in_at = 0;
    session->in_size = 0;
    session->expected_first = 0;
    session->expected_count = 0;
    memset(session->watches, 0, sizeof(session->watches));
    session->watches_begun = 0;
    session->watches_count = 0;
    session->request_id = 0;
    session->has_lease = false;
    session->is_discovering = false;
    session->has_update = false;
    session->is_heartbeat_pending = false;
    session->heartbeat_sent_ns = now_ns;
    session->received_ns = now_ns;
    session->has_received = false;
    session->has_answer = false;
    if (session->in == nullptr) {
        session->in = malloc(IN_CAPACITY_FIRST);
        if (session->in == nullptr) {
            return rf_error_set(err, -ENOMEM, "no memory for replies");
        }
        session->in_capacity = IN_CAPACITY_FIRST;
    }
    int code = reserve_out(session, RF_WIRE_PREFACE_SIZE, err);
    if (code == 0) {
        memcpy(session->out, rf_wire_preface, RF_WIRE_PREFACE_SIZE);
        session->out_size = RF_WIRE_PREFACE_SIZE;
    }
    return code;
}

int rf_session_request(struct rf_session *session, const uint8_t *frame, size_t frame_size,
                       void *token, struct rf_error *err)
{
    RF_ASSERT(frame_size >= RF_WIRE_HEADER_SIZE && token != nullptr);
    int code = reserve_out(session, frame_size, err);
    if (code == 0) {
        code = reserve_expected(session, err);
    }
    if (code < 0) {
        return code;
    }
    struct rf_wire_header header = rf_wire_header_load(frame);
    header.request_id = session->request_id++;
    uint8_t *out = session->out + session->out_size;
    memcpy(out, frame, frame_size);
    rf_wire_header_store(out, (enum rf_wire_op)header.op, RF_WIRE_OK, header.request_id,
                         header.payload_size);
    session->out_size += frame_size;
    size_t last = session->expected_first + session->expected_count;
    session->expected[last & (session->expected_capacity - 1)] =
        (struct rf_session_expected){token, header.request_id, header.op};
    session->expected_count++;
    return 0;
}

int rf_session_authenticate(struct rf_session *session, const char *bearer_token, void *token,
                            struct rf_error *err)
{
    uint8_t frame[RF_WIRE_HEADER_SIZE + RF_TOKEN_SIZE_MAX];
    const size_t size = rf_wire_frame_encode(frame, sizeof(frame), RF_WIRE_AUTH, RF_WIRE_OK, 0,
                                             rf_slice_text(bearer_token));
    return rf_session_request(session, frame, size, token != nullptr ? token : session, err);
}

int rf_session_lease(struct rf_session *session, const struct rf_lease_request *request,
                     struct rf_error *err)
{
    const int code = reserve_out(session, RF_WIRE_LEASE_REQUEST_SIZE_MAX, err);
    if (code == 0) {
        session->has_lease = true;
        session->lease_id = session->request_id++;
        session->out_size += rf_wire_lease_request_encode(session->out + session->out_size,
                                                          session->lease_id, request);
    }
    return code;
}

int rf_session_discover(struct rf_session *session, struct rf_error *err)
{
    const int code = reserve_out(session, RF_WIRE_HEADER_SIZE, err);
    if (code == 0) {
        session->is_discovering = true;
        rf_wire_header_store(session->out + session->out_size, RF_WIRE_REGISTRIES, RF_WIRE_OK, 0,
                             0);
        session->out_size += RF_WIRE_HEADER_SIZE;
    }
    return code;
}

void rf_session_cancel(struct rf_session *session, const void *token)
{
    for (size_t i = 0; i < session->expected_count; i++) {
        size_t at = (session->expected_first + i) & (session->expected_capacity - 1);
        if (session->expected[at].token == token) {
            session->expected[at].token = nullptr;
            return;
        }
    }
}

/* Sends a heartbeat. The session itself is the token, which no caller can use. */
static int send_heartbeat(struct rf_session *session, uint64_t now_ns, struct rf_error *err)
{
    RF_ASSERT(!session->is_heartbeat_pending); /* one at a time */
    uint8_t frame[RF_WIRE_HEADER_SIZE];
    rf_wire_header_store(frame, RF_WIRE_PING, RF_WIRE_OK, 0, 0);
    int code = rf_session_request(session, frame, sizeof(frame), session, err);
    if (code == 0) {
        session->is_heartbeat_pending = true;
        session->heartbeat_sent_ns = now_ns;
    }
    return code;
}

int rf_session_watch(struct rf_session *session, uint64_t now_ns,
                     const struct rf_wire_watch_request *request, void *token, struct rf_error *err)
{
    RF_ASSERT(token != nullptr);
    RF_ASSERT(session->watches_count <= session->watches_begun);
    uint32_t id = 0;
    while (id < session->watches_begun && session->watches[id] != token) {
        id++;
    }
    if (id == RF_SESSION_WATCHES_MAX) {
        return rf_error_set(err, RF_ELIMIT, "a connection can have at most %d watches",
                            RF_SESSION_WATCHES_MAX);
    }
    const size_t size_max = RF_WIRE_HEADER_SIZE + 1 + RF_NAME_SIZE_MAX + 16;
    int code = reserve_out(session, size_max, err);
    if (code < 0) {
        return code;
    }
    size_t size =
        rf_wire_watch_request_encode(session->out + session->out_size, size_max, id, request);
    RF_ASSERT(size > 0);
    session->out_size += size;
    if (session->watches_begun == 0) { /* its reply counts as the first heartbeat */
        session->is_heartbeat_pending = true;
        session->heartbeat_sent_ns = now_ns;
    }
    if (id == session->watches_begun) {
        session->watches[session->watches_begun++] = token;
        session->watches_count++;
    }
    return 0;
}

void rf_session_unwatch(struct rf_session *session, const void *token)
{
    for (uint32_t i = 0; i < session->watches_begun; i++) {
        if (session->watches[i] == token) {
            RF_ASSERT(session->watches_count > 0);
            session->watches[i] = nullptr;
            session->watches_count--;
            return;
        }
    }
}

const uint8_t *rf_session_output(const struct rf_session *session, size_t *ret_size)
{
    *ret_size = session->out_size - session->out_sent;
    return *ret_size > 0 ? session->out + session->out_sent : nullptr;
}

void rf_session_sent(struct rf_session *session, size_t size)
{
    RF_ASSERT(size <= session->out_size - session->out_sent);
    session->out_sent += size;
    if (session->out_sent < session->out_size) {
        return;
    }
    session->out_sent = 0;
    session->out_size = 0;
    if (session->out_capacity > OUT_CAPACITY_KEPT) {
        free(session->out);
        session->out = nullptr;
        session->out_capacity = 0;
    }
}

/* ---- input ---- */

uint8_t *rf_session_input_buffer(struct rf_session *session, size_t *ret_size)
{
    if (session->in_at > 0) {
        session->in_size -= session->in_at;
        memmove(session->in, session->in + session->in_at, session->in_size);
        session->in_at = 0;
    }
    RF_ASSERT(session->in_size < session->in_capacity); /* guaranteed by take_frame */
    *ret_size = session->in_capacity - session->in_size;
    return session->in + session->in_size;
}

void rf_session_received(struct rf_session *session, size_t size)
{
    RF_ASSERT(size <= session->in_capacity - session->in_size);
    session->in_size += size;
}

bool rf_session_is_within_reply(const struct rf_session *session)
{
    return session->in_at < session->in_size;
}

int rf_session_read_error(const struct rf_wire_header *header, const uint8_t *payload,
                          struct rf_error *err)
{
    char text[RF_WIRE_ERROR_TEXT_SIZE_MAX + 1];
    size_t size = header->payload_size < sizeof(text) ? header->payload_size : sizeof(text) - 1;
    int code = rf_wire_code_of(header->status);
    for (size_t i = 0; i < size; i++) { /* the message ends up in terminals and logs */
        text[i] = (char)(payload[i] < 0x20 || payload[i] == 0x7f ? '?' : payload[i]);
    }
    text[size] = '\0';
    if (header->op == RF_WIRE_NONE && code == RF_EUNSUPPORTED) {
        code = RF_EVERSION;
    } else if (header->status == RF_WIRE_DENIED) {
        code = RF_EDENIED;
    }
    return rf_error_set(err, code, "%s", size > 0 ? text : rf_wire_status_name(header->status));
}

/* Reports that the peer speaks another protocol, quoting its first bytes if they are text. */
static int reject_foreign_peer(const uint8_t *frame, struct rf_error *err)
{
    char first[RF_WIRE_HEADER_SIZE + 1] = "";
    char quoted[RF_QUOTE_SIZE];
    memcpy(first, frame, RF_WIRE_HEADER_SIZE);
    const bool is_text = first[0] >= ' ';
    return rf_error_set(err, RF_EUNAVAILABLE,
                        "the peer is not a regfast registry%s%s; use a registry's client address, "
                        "usually port 9800",
                        is_text ? ": it sent " : "", is_text ? rf_text_quote(first, quoted) : "");
}

/* Whether the frame answers REGISTRIES or a lease request, which may overtake other requests. A
 * connection with a lease carries only these and AUTH. */
static bool is_unordered(const struct rf_session *session, const struct rf_wire_header *header)
{
    return header->op == RF_WIRE_REGISTRIES ? session->is_discovering
                                            : session->has_lease && header->op != RF_WIRE_AUTH;
}

/* Checks that a frame with this header is expected. */
static int check_header(const struct rf_session *session, const uint8_t *frame,
                        const struct rf_wire_header *header, struct rf_error *err)
{
    int code = rf_wire_reply_header_check(header, err);
    if (code < 0 && !session->has_received) {
        return reject_foreign_peer(frame, err);
    }
    if (code < 0 || is_unordered(session, header) ||
        (header->op == RF_WIRE_NONE && !rf_wire_is_answer(header->status))) {
        return code;
    }
    if (header->op == RF_WIRE_WATCH && session->watches_begun > 0) {
        if (header->request_id >= session->watches_begun) {
            return rf_error_set(err, RF_EMALFORMED, "update of watch %u, but there are only %u",
                                header->request_id, session->watches_begun);
        }
        return 0;
    }
    if (session->expected_count == 0) {
        return rf_error_set(err, RF_EMALFORMED, "reply of operation %u without a request",
                            header->op);
    }
    const struct rf_session_expected *expected = &session->expected[session->expected_first];
    if (header->op != expected->op) {
        return rf_error_set(err, RF_EMALFORMED,
                            "reply of operation %u to a request of operation %u", header->op,
                            expected->op);
    }
    if (header->request_id != expected->request_id) {
        return rf_error_set(err, RF_EMALFORMED, "reply with id %u to request %u",
                            header->request_id, expected->request_id);
    }
    return 0;
}

static int reserve_in(struct rf_session *session, size_t frame_size, struct rf_error *err)
{
    if (frame_size <= session->in_capacity) {
        return 0;
    }
    uint8_t *in = realloc(session->in, frame_size);
    if (in == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a reply of %zu bytes", frame_size);
    }
    session->in = in;
    session->in_capacity = frame_size;
    return 0;
}

/* Consumes a complete frame and returns 1, or returns 0 if more input is needed. */
static int take_frame(struct rf_session *session, struct rf_wire_header *ret_header,
                      const uint8_t **ret_payload, struct rf_error *err)
{
    size_t left = session->in_size - session->in_at;
    if (left < RF_WIRE_HEADER_SIZE) {
        return 0;
    }
    const uint8_t *frame = session->in + session->in_at;
    struct rf_wire_header header = rf_wire_header_load(frame);
    int code = check_header(session, frame, &header, err);
    if (code < 0) {
        return code;
    }
    size_t size = RF_WIRE_HEADER_SIZE + (size_t)header.payload_size;
    if (left < size) {
        return reserve_in(session, size, err);
    }
    session->in_at += size;
    *ret_header = header;
    *ret_payload = frame + RF_WIRE_HEADER_SIZE;
    return 1;
}

static void note_answer(struct rf_session *session)
{
    RF_ASSERT(session->is_heartbeat_pending);
    session->is_heartbeat_pending = false;
    session->confirmed_ns = session->heartbeat_sent_ns;
}

/* Handles the reply to a heartbeat. */
static int take_heartbeat(struct rf_session *session, struct rf_session_event *event,
                          struct rf_error *err)
{
    note_answer(session);
    event->token = nullptr;
    event->type = RF_SESSION_HEARTBEAT;
    return rf_wire_is_answer(event->header.status)
               ? 1
               : rf_session_read_error(&event->header, event->payload, err);
}

/* Handles a watch page. Returns false if the watch has been closed. */
static bool take_update(struct rf_session *session, struct rf_session_event *event)
{
    if (!session->has_update) {
        session->has_update = true;
        note_answer(session);
    }
    event->type = RF_SESSION_UPDATE;
    event->token = session->watches[event->header.request_id];
    return event->token != nullptr;
}

/* When no reply is due, only a revocation may follow. Errors: RF_EMALFORMED. */
static int check_rest(const struct rf_session *session, struct rf_error *err)
{
    const size_t left = session->in_size - session->in_at;
    if (left == 0 || session->expected_count > 0 || session->watches_begun > 0 ||
        session->has_lease || (session->is_discovering && left < RF_WIRE_HEADER_SIZE)) {
        return 0;
    }
    if (left >= RF_WIRE_HEADER_SIZE) {
        const struct rf_wire_header next = rf_wire_header_load(session->in + session->in_at);
        if (is_unordered(session, &next) ||
            (next.op == RF_WIRE_NONE &&
             (next.status == RF_WIRE_UNAUTHENTICATED || next.status == RF_WIRE_DENIED))) {
            return 0;
        }
    }
    return rf_error_set(err, RF_EMALFORMED, "%zu bytes after the reply", left);
}

int rf_session_next(struct rf_session *session, uint64_t now_ns, struct rf_session_event *ret_event,
                    struct rf_error *err)
{
    ret_event->type = RF_SESSION_REPLY;
    for (;;) {
        struct rf_session_event event = {.type = RF_SESSION_REPLY};
        int code = take_frame(session, &event.header, &event.payload, err);
        if (code <= 0) {
            return code;
        }
        session->received_ns = now_ns;
        session->has_received = true;
        session->has_answer |= rf_wire_is_answer(event.header.status);
        if (event.header.op == RF_WIRE_NONE) {
            return rf_session_read_error(&event.header, event.payload, err);
        }
        if (is_unordered(session, &event.header)) {
            const bool is_list = event.header.op == RF_WIRE_REGISTRIES;
            if (is_list ? !rf_wire_is_answer(event.header.status)
                        : event.header.request_id != session->lease_id) {
                continue;
            }
            event.type = is_list ? RF_SESSION_REGISTRIES : RF_SESSION_UPDATE;
            *ret_event = event;
            return 1;
        }
        if (event.header.op == RF_WIRE_WATCH && session->watches_begun > 0) {
            if (!take_update(session, &event)) {
                continue;
            }
            *ret_event = event;
            return 1;
        }
        RF_ASSERT(session->expected_count > 0); /* guaranteed by check_header */
        event.token = session->expected[session->expected_first].token;
        session->expected_first = (session->expected_first + 1) & (session->expected_capacity - 1);
        session->expected_count--;
        code = check_rest(session, err);
        if (code < 0) {
            return code;
        }
        const bool is_own_auth = event.header.op == RF_WIRE_AUTH && event.token == session;
        if (is_own_auth && !rf_wire_is_answer(event.header.status)) {
            return rf_session_read_error(&event.header, event.payload, err);
        }
        if (event.token == nullptr || is_own_auth) {
            continue;
        }
        if (event.token == session) {
            code = take_heartbeat(session, &event, err);
            if (code < 0) {
                ret_event->type = event.type;
                return code;
            }
        }
        *ret_event = event;
        return 1;
    }
}

/* ---- heartbeats ---- */

/* A copy expires two intervals after the last answered heartbeat was sent. The next heartbeat
 * follows after half an interval and has one for its reply, which leaves half for a failover. */
uint64_t rf_session_deadline_ns(const struct rf_session *session)
{
    if (session->watches_count == 0) {
        return UINT64_MAX;
    }
    if (!session->is_heartbeat_pending) {
        return session->heartbeat_sent_ns + session->heartbeat_ns / 2;
    }
    uint64_t last_ns = MAX(session->received_ns, session->heartbeat_sent_ns);
    return last_ns + session->heartbeat_ns;
}

int rf_session_tick(struct rf_session *session, uint64_t now_ns, struct rf_error *err)
{
    if (now_ns < rf_session_deadline_ns(session)) {
        return 0;
    }
    if (session->is_heartbeat_pending) {
        return rf_error_set(err, -ETIMEDOUT, "no answer to a heartbeat in time");
    }
    return send_heartbeat(session, now_ns, err);
}
