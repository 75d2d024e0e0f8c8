/* SPDX-License-Identifier: MIT
 *
 * session.h - the protocol state machine of one connection, without sockets or clocks. The protocol
 * is specified in docs/reference/binary-protocol.md.
 *
 * Requests are pipelined and answered in order, interleaved with the replies of watches and of a
 * lease. While a watch is open, the session sends heartbeats.
 *
 * The caller's loop:
 *   rf_session_input_buffer, recv, rf_session_received    when the socket is readable
 *   rf_session_next                                       until it returns 0
 *   rf_session_tick                                       by rf_session_deadline_ns
 *   rf_session_output, send, rf_session_sent              until the output is empty
 *
 * If any of these fails, close the connection and call rf_session_begin for the next one.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/catalog/freshness.h"
#include "core/wire/member.h"
#include "core/wire/wire.h"

/* including closed ones: the registry's limit, less REGISTRIES */
constexpr int RF_SESSION_WATCHES_MAX = 255;

struct rf_session_expected {
    void *token; /* NULL: canceled */
    uint32_t request_id;
    uint8_t op;
};

/* The caller provides the storage; the fields are private. */
struct rf_session {
    uint64_t heartbeat_ns;
    uint8_t *out; /* out_sent..out_size is to be sent */
    size_t out_sent, out_size, out_capacity;
    uint8_t *in; /* in_at..in_size is to be read */
    size_t in_at, in_size, in_capacity;
    struct rf_session_expected *expected; /* ring buffer of requests in flight */
    size_t expected_first, expected_count, expected_capacity;
    void *watches[RF_SESSION_WATCHES_MAX]; /* token by request id; NULL: closed or unused */
    uint32_t watches_begun;                /* the request id of the next watch */
    uint32_t watches_count;                /* open watches */
    uint32_t request_id;                   /* of the next request */
    uint32_t lease_id;                     /* the request id of the last lease request */
    bool has_lease;                        /* a lease request was sent */
    bool is_discovering;                   /* REGISTRIES was sent */
    bool has_update;                       /* a watch has received a reply */
    bool is_heartbeat_pending;             /* a heartbeat or the first WATCH is in flight */
    uint64_t heartbeat_sent_ns;            /* when the last one was sent */
    uint64_t confirmed_ns;                 /* when the last answered one was sent */
    uint64_t received_ns;                  /* when the last frame arrived */
    bool has_received;                     /* at least one frame has arrived */
    bool has_answer;                       /* at least one was not an error */
};

enum rf_session_event_type {
    RF_SESSION_REPLY,      /* reply to a request: token, header, payload */
    RF_SESSION_UPDATE,     /* page of a watch, or reply about the lease: token, header, payload */
    RF_SESSION_HEARTBEAT,  /* reply to a heartbeat: header */
    RF_SESSION_REGISTRIES, /* the list of registries: header, payload */
};

struct rf_session_event {
    enum rf_session_event_type type;
    void *token;
    struct rf_wire_header header;
    const uint8_t *payload; /* borrowed until the next call */
};

void rf_session_init(struct rf_session *session, uint64_t heartbeat_ns);
void rf_session_fini(struct rf_session *session);

/*
 * Resets the session for a new connection.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_session_begin(struct rf_session *session, uint64_t now_ns,
                                   struct rf_error *err);

/*
 * Queues a copy of a request and assigns its request id. `token` (not NULL) is returned with the
 * reply.
 * Errors: -ENOMEM; nothing is queued.
 */
[[nodiscard]] int rf_session_request(struct rf_session *session, const uint8_t *frame,
                                     size_t frame_size, void *token, struct rf_error *err);

/*
 * Queues AUTH with a valid bearer token. If `token` is NULL, its reply is no event, and a refusal
 * fails the session. Otherwise the reply is returned with `token`, whatever its status.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_session_authenticate(struct rf_session *session, const char *bearer_token,
                                          void *token, struct rf_error *err);

/*
 * Queues a valid PUT or DELETE. Its reply is an update without a token. Replies to earlier lease
 * requests are discarded from now on.
 * Errors: -ENOMEM; nothing is queued.
 */
[[nodiscard]] int rf_session_lease(struct rf_session *session,
                                   const struct rf_lease_request *request, struct rf_error *err);

/* Asks for the list of registries, now and after each change. A refusal is ignored.
 * Errors: -ENOMEM. */
[[nodiscard]] int rf_session_discover(struct rf_session *session, struct rf_error *err);

/* Cancels a request: its reply will be discarded. */
void rf_session_cancel(struct rf_session *session, const void *token);

/*
 * Starts a watch, or repeats the request of one that the registry has refused.
 * Errors: RF_ELIMIT this connection has used up its watches; -ENOMEM.
 */
[[nodiscard]] int rf_session_watch(struct rf_session *session, uint64_t now_ns,
                                   const struct rf_wire_watch_request *request, void *token,
                                   struct rf_error *err);

/* Discards further updates of a watch. The protocol cannot cancel one. */
void rf_session_unwatch(struct rf_session *session, const void *token);

/* The buffer for received bytes. Its size is at least 1. */
uint8_t *rf_session_input_buffer(struct rf_session *session, size_t *ret_size);
void rf_session_received(struct rf_session *session, size_t size);

/*
 * Returns 1 and the next event, or 0 if there is none. On failure the event's type is
 * RF_SESSION_HEARTBEAT if a heartbeat failed, otherwise RF_SESSION_REPLY.
 * Errors: RF_EUNAVAILABLE with has_received false: the peer is not a registry; RF_EMALFORMED,
 * RF_ELIMIT a protocol violation; a connection error sent by the registry, such as RF_EVERSION;
 * RF_EAUTH, RF_EDENIED the reply to AUTH, or a revocation; -ENOMEM.
 */
[[nodiscard]] int rf_session_next(struct rf_session *session, uint64_t now_ns,
                                  struct rf_session_event *ret_event, struct rf_error *err);

/* The bytes to send. *ret_size may be 0. */
const uint8_t *rf_session_output(const struct rf_session *session, size_t *ret_size);
void rf_session_sent(struct rf_session *session, size_t size);

/*
 * Sends a heartbeat if one is due.
 * Errors: -ETIMEDOUT the last one was not answered; -ENOMEM.
 */
[[nodiscard]] int rf_session_tick(struct rf_session *session, uint64_t now_ns,
                                  struct rf_error *err);

/* When rf_session_tick is next due, or UINT64_MAX. */
uint64_t rf_session_deadline_ns(const struct rf_session *session);

/* Whether a partial frame has been received. */
bool rf_session_is_within_reply(const struct rf_session *session);

/* Decodes the code and message of an error reply. */
int rf_session_read_error(const struct rf_wire_header *header, const uint8_t *payload,
                          struct rf_error *err);

/* The registry's state, as far as the status of a reply shows it. */
static inline enum rf_cluster_state rf_session_state_of(uint8_t status)
{
    switch (status) {
    case RF_WIRE_ALONE:
    case RF_WIRE_NOT_FOUND_ALONE:
        return RF_CLUSTER_ALONE;
    case RF_WIRE_STALE:
        return RF_CLUSTER_STALE;
    case RF_WIRE_UNAVAILABLE:
        return RF_CLUSTER_UNAVAILABLE;
    default:
        return RF_CLUSTER_CURRENT;
    }
}
