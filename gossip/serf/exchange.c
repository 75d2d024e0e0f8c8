/* SPDX-License-Identifier: MIT
 *
 * exchange.c - streams: push/pulls, joins and TCP pings.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "gossip/serf/private.h"

/* Every node lists itself, so a list with only this node is our own reply. This works only while we
 * know no other node. */
static bool is_own_state(const struct rf_serf *serf, const struct rf_stream_message *reply)
{
    const struct rf_node *self = rf_swim_self(serf->swim);
    struct rf_push_node_state state;
    struct rf_unpacker nodes = rf_unpacker(reply->push_pull.nodes);
    return reply->push_pull.header.nodes_count == 1 &&
           rf_stream_next_node(&nodes, &state, nullptr) &&
           rf_slice_equal(state.name, self->link.name) &&
           rf_address_equal(&state.address, &self->address);
}

/* Merges the nodes first, because Serf's state refers to their members. */
static int merge(struct rf_serf *serf, const struct rf_address *peer, bool is_inbound,
                 const struct rf_stream_message *message, struct rf_error *err)
{
    int code = rf_swim_merge(serf->swim, serf->now_ns, peer, is_inbound, message, err);
    if (code < 0) {
        return code;
    }
    const bool is_first = !serf->has_exchanged;
    serf->has_exchanged |=
        message->push_pull.header.nodes_count > 0 && !is_own_state(serf, message);
    rf_serf_drain(serf);
    rf_serf_merge_state(serf, message->push_pull.user_state);
    /* Later on, a push/pull may overtake the gossip of the latest query. */
    const uint64_t key_time_min = serf->query_time - (is_first ? 0 : 1);
    serf->key_time_min = MAX(key_time_min, serf->key_time_min);
    return 0;
}

/* ---- incoming streams ---- */

static bool set_reply(struct rf_serf *serf, uint8_t *bytes, size_t size, const uint8_t **ret_reply,
                      size_t *ret_reply_size)
{
    RF_ASSERT(serf->reply == nullptr);
    serf->reply = bytes;
    *ret_reply = bytes;
    *ret_reply_size = size;
    return true;
}

static bool accept_push_pull(struct rf_serf *serf, const struct rf_address *from,
                             const struct rf_stream_message *message, const uint8_t **ret_reply,
                             size_t *ret_reply_size)
{
    /* Reply with the state before the merge. The peer merges it, and both end up equal. */
    uint8_t *bytes = nullptr;
    size_t size = 0;
    const bool is_join = message->push_pull.header.join;
    if (is_join) {
        rf_swim_open_claims(serf->swim, serf->now_ns, message);
    }
    int code = rf_serf_make_push_pull(serf, is_join, &bytes, &size);
    struct rf_error err = {};
    if (merge(serf, from, true, message, &err) < 0) {
        rf_text_clean(err.text); /* it contains a node name */
        rf_output_notice(&serf->out, RF_NOTICE_PUSH_PULL_FAIL, rf_slice(nullptr, 0), nullptr,
                         err.text);
    }
    return code == 0 && set_reply(serf, bytes, size, ret_reply, ret_reply_size);
}

/* A ping that carries the sender's age gets ours in the ack: query/conflict.c. */
static bool accept_ping(struct rf_serf *serf, const struct rf_ping *ping, const uint8_t **ret_reply,
                        size_t *ret_reply_size)
{
    constexpr int ACK_SIZE_MAX = 64;
    rf_serf_keep_announcing(serf); /* a registry may be verifying our claim: query/name_wait.c */
    uint8_t *bytes = malloc(ACK_SIZE_MAX);
    if (bytes == nullptr) {
        serf->stats.serf_dropped_memory++;
        return false;
    }
    struct rf_packer packer = rf_packer(bytes, ACK_SIZE_MAX);
    struct rf_message ack = {.type = RF_MESSAGE_ACK, .ack = {.seq_no = ping->seq_no}};
    uint8_t age[16];
    struct rf_packer age_packer = rf_packer(age, sizeof(age));
    uint64_t age_ms = rf_serf_answer_age(serf, ping);
    if (age_ms != 0) {
        rf_pack_uint(&age_packer, age_ms);
        ack.ack.payload = rf_packer_slice(&age_packer);
    }
    int size = rf_message_encode(&ack, &packer);
    RF_ASSERT(size > 0);
    return set_reply(serf, bytes, (size_t)size, ret_reply, ret_reply_size);
}

bool rf_serf_accept(struct rf_serf *serf, uint64_t now_ns, const struct rf_address *from,
                    const struct rf_stream_message *message, const uint8_t **ret_reply,
                    size_t *ret_reply_size)
{
    rf_serf_begin(serf, now_ns);
    bool is_for_us = rf_swim_on_stream(serf->swim, message);
    bool has_reply = false;
    if (message->type == RF_MESSAGE_PUSH_PULL) {
        has_reply = accept_push_pull(serf, from, message, ret_reply, ret_reply_size);
    } else if (message->type == RF_MESSAGE_PING) {
        has_reply = is_for_us && accept_ping(serf, &message->ping, ret_reply, ret_reply_size);
    } else if (message->type == RF_MESSAGE_USER) {
        rf_serf_on_user(serf, message->user);
    } else {
        serf->stats.serf_dropped_unknown++;
    }
    rf_serf_end(serf);
    return has_reply;
}

/* ---- outgoing streams ---- */

/* A join may complete after the leave has started. A join intent would then cancel the leave, so
 * repeat the leave instead: the peer may have missed it, or may hold a later Lamport time for
 * us. */
static void announce(struct rf_serf *serf)
{
    if (serf->leave_step == RF_LEAVE_NOT) {
        rf_serf_announce_join(serf);
    } else {
        rf_serf_announce_leave(serf);
    }
}

/* Returns the name of the regfast registry that sent this push/pull; empty for any other sender. */
static struct rf_slice sending_registry(const struct rf_stream_message *reply)
{
    struct rf_serf_message state;
    const struct rf_slice bytes = reply->push_pull.user_state;
    return bytes.size > 0 && rf_serf_message_decode(bytes, &state) == 0 &&
                   state.type == RF_SERF_PUSH_PULL &&
                   state.push_pull.registry.size <= RF_GOSSIP_NAME_SIZE_MAX
               ? state.push_pull.registry
               : rf_slice(nullptr, 0);
}

/* `reply` is read only if `code` is 0. */
static void push_pull_done(struct rf_serf *serf, const struct rf_swim_exchange *exchange, int code,
                           const char *text, const struct rf_stream_message *reply)
{
    RF_ASSERT(exchange->purpose != RF_EXCHANGE_NONE && exchange->purpose != RF_EXCHANGE_PING);
    rf_swim_push_pull_done(serf->swim, serf->now_ns, exchange, code);
    if (exchange->purpose == RF_EXCHANGE_JOIN) {
        struct rf_slice registry = rf_slice(nullptr, 0);
        if (code == 0) {
            announce(serf);
            registry = sending_registry(reply);
        }
        const struct rf_output output = {.type = RF_OUTPUT_JOIN_RESULT,
                                         .address = exchange->address,
                                         .name = (const char *)registry.data,
                                         .name_size = registry.size,
                                         .text = text,
                                         .join_id = exchange->join_id,
                                         .code = code,
                                         .pending_count =
                                             rf_swim_joins_count(serf->swim, exchange->join_id)};
        (void)rf_output_put(&serf->out, &output); /* if lost, a resync follows */
    } else if (code < 0) {
        const bool is_reused = exchange->is_name_check && code == -ECONNRESET;
        rf_output_notice(&serf->out,
                         is_reused ? RF_NOTICE_ADDRESS_REUSED : RF_NOTICE_PUSH_PULL_FAIL,
                         rf_slice(nullptr, 0), &exchange->address, text);
    }
}

/* Continues an exchange that has just ended with the push/pull proper. */
static void push_pull_after(struct rf_serf *serf, const struct rf_swim_exchange *ended)
{
    const uint64_t id = rf_swim_push_pull(serf->swim, serf->now_ns, &ended->address,
                                          rf_slice(nullptr, 0), ended->purpose, ended->join_id);
    if (id == 0) {
        push_pull_done(serf, ended, RF_ELIMIT, "too many streams", nullptr);
        return;
    }
    rf_swim_exchange_find(serf->swim, id)->follows_preview = ended->is_preview;
}

/* The peer replied to our empty list, and does not know this node yet. */
static void preview_done(struct rf_serf *serf, const struct rf_swim_exchange *preview)
{
    if (serf->is_hidden) {
        push_pull_done(serf, preview, RF_EMALFORMED, "the reply lists no members", nullptr);
        return;
    }
    push_pull_after(serf, preview);
}

static void exchange_done(struct rf_serf *serf, uint64_t exchange_id, int code, const char *text,
                          const struct rf_stream_message *reply)
{
    struct rf_swim_exchange exchange;
    bool is_ack = code == 0 && reply != nullptr && reply->type == RF_MESSAGE_ACK;
    const struct rf_ack *ack = is_ack ? &reply->ack : nullptr;
    bool is_push_pull =
        rf_swim_exchange_done(serf->swim, serf->now_ns, exchange_id, code, ack, &exchange);
    rf_serf_on_age_reply(serf, exchange_id, ack);
    if (!is_push_pull) {
        return;
    }
    if (exchange.is_name_check && is_ack) {
        push_pull_after(serf, &exchange);
        return;
    }
    struct rf_error err = {};
    if (exchange.is_name_check && (code == 0 || code == -ECONNRESET)) {
        /* The right node also closes the stream without an ack if its port is full. */
        code = rf_error_set(&err, -ECONNRESET,
                            "the node there has another name, label or key, or too many "
                            "connections");
    } else if (code == 0 && reply != nullptr && reply->type == RF_MESSAGE_PUSH_PULL &&
               is_own_state(serf, reply)) {
        code = rf_error_set(&err, -ELOOP, "the address is this node's own");
    } else if (code == 0 && reply != nullptr && reply->type == RF_MESSAGE_PUSH_PULL) {
        if (exchange.is_preview) {
            preview_done(serf, &exchange);
            return;
        }
        code = merge(serf, &exchange.address, false, reply, &err);
    } else if (code == 0 && reply != nullptr && reply->type == RF_MESSAGE_ERR) {
        code =
            rf_error_set(&err, RF_EUNAVAILABLE, "the peer replied with an error: %.*s",
                         (int)MIN(reply->err.error.size, 200), (const char *)reply->err.error.data);
    } else if (code == 0) {
        code = rf_error_set(&err, RF_EMALFORMED, "the reply is not a push/pull");
    } else {
        (void)rf_error_set(&err, code, "%s", text != nullptr ? text : rf_strerror(code));
    }
    rf_text_clean(err.text); /* it may contain text from the peer */
    push_pull_done(serf, &exchange, code, code == 0 ? nullptr : err.text, reply);
}

void rf_serf_exchange_done(struct rf_serf *serf, uint64_t now_ns, uint64_t exchange_id, int code,
                           const char *text, const struct rf_stream_message *reply)
{
    rf_serf_begin(serf, now_ns);
    exchange_done(serf, exchange_id, code, text, reply);
    rf_serf_end(serf);
}

void rf_serf_exchanges_tick(struct rf_serf *serf)
{
    for (;;) {
        uint64_t exchange_id = rf_swim_exchange_expired(serf->swim, serf->now_ns);
        if (exchange_id == 0) {
            return;
        }
        exchange_done(serf, exchange_id, -ETIMEDOUT, "no reply in time", nullptr);
    }
}

int rf_serf_join(struct rf_serf *serf, uint64_t now_ns, const struct rf_address *addresses,
                 size_t addresses_count, uint64_t *ret_join_id, struct rf_error *err)
{
    return rf_serf_rejoin(serf, now_ns, addresses, nullptr, addresses_count, ret_join_id, err);
}

int rf_serf_rejoin(struct rf_serf *serf, uint64_t now_ns, const struct rf_address *addresses,
                   const struct rf_slice *names, size_t addresses_count, uint64_t *ret_join_id,
                   struct rf_error *err)
{
    if (addresses_count == 0) {
        return rf_error_set(err, -EINVAL, "join: no address");
    }
    if (addresses_count > RF_SERF_JOIN_ADDRESSES_MAX) {
        return rf_error_set(err, RF_ELIMIT, "join: %zu addresses at once, allowed %d",
                            addresses_count, RF_SERF_JOIN_ADDRESSES_MAX);
    }
    for (size_t i = 0; i < addresses_count; i++) {
        if (addresses[i].ip_size == 0 || addresses[i].port == 0) {
            char text[RF_ADDRESS_TEXT_SIZE];
            return rf_error_set(err, -EINVAL, "join: address %s has no ip or no port",
                                rf_address_format(&addresses[i], text));
        }
    }
    if (serf->leave_step != RF_LEAVE_NOT) {
        return rf_error_set(err, -ESHUTDOWN, "join: this node is leaving");
    }
    /* Reserve two slots for a TCP ping and a periodic push/pull. */
    size_t exchanges_count = rf_swim_exchanges_count(serf->swim);
    if (exchanges_count + addresses_count + 2 > RF_SWIM_EXCHANGES_MAX) {
        return rf_error_set(err, RF_ELIMIT, "join: %zu streams are open, allowed %d",
                            exchanges_count, RF_SWIM_EXCHANGES_MAX - 2);
    }
    rf_serf_begin(serf, now_ns);
    serf->join_id++;
    for (size_t i = 0; i < addresses_count; i++) {
        uint64_t exchange_id = rf_swim_push_pull(serf->swim, now_ns, &addresses[i],
                                                 names != nullptr ? names[i] : rf_slice(nullptr, 0),
                                                 RF_EXCHANGE_JOIN, serf->join_id);
        RF_ASSERT(exchange_id != 0);
    }
    rf_serf_end(serf);
    *ret_join_id = serf->join_id;
    return 0;
}

bool rf_serf_has_exchanged(const struct rf_serf *serf)
{
    return serf->has_exchanged;
}

size_t rf_serf_exchanges_count(const struct rf_serf *serf)
{
    return rf_swim_exchanges_count(serf->swim);
}

bool rf_serf_is_hidden(const struct rf_serf *serf)
{
    return serf->is_hidden;
}

void rf_serf_show(struct rf_serf *serf)
{
    serf->is_hidden = false;
}

void rf_serf_preview_joins(struct rf_serf *serf, bool is_on)
{
    serf->previews_joins = is_on;
}
