/* SPDX-License-Identifier: MIT */
#include "gossip/node/node.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/entries.h"
#include "core/base/heap.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "gossip/codec/tags.h"
#include "gossip/node/member_list.h"

/* per epoll_wait: each may be a push/pull, and timers must not starve */
constexpr int EVENTS_MAX = 8;
constexpr int ACCEPTS_MAX = 16; /* likewise */
/* Batches read before timers run: a full receive buffer (4 MiB by the kernel's accounting, at
 * least 768 bytes per packet), such as after a pause. */
constexpr int BATCHES_DUE_MAX = 8192 / RF_RECEIVER_BATCH;

#define DUE_MAX_NS                                                                 \
    UINT64_C(100000000) /* time limit for reading them: a fifth of a probe timeout \
                         */
constexpr uint64_t LOST_EVERY_NS = RF_S; /* reads of the kernel's drop counter */

constexpr uint64_t ADVERTISE_EVERY_NS = RF_S;     /* polls of the host's address: 10 us each */
constexpr uint64_t ACCEPT_PAUSE_NS = 100 * RF_MS; /* back off when out of descriptors */
constexpr uint64_t RESYNC_PAUSE_NS = 100 * RF_MS; /* back off when out of memory */

/* epoll keys, besides those of stream slots. */
#define KEY_UDP UINT64_MAX
#define KEY_TCP (UINT64_MAX - 1)
#define KEY_WAKE (UINT64_MAX - 2)

/* ---- outputs ---- */

/* An IPv6 socket needs IPv4 destinations in mapped form. */
static socklen_t destination(const struct rf_gossip *gossip, const struct rf_address *address,
                             struct sockaddr_storage *ret)
{
    bool is_v6_socket = gossip->bound.ip_size == 16;
    socklen_t size = rf_address_to_sockaddr(address, ret);
    if (!is_v6_socket || ret->ss_family != AF_INET) {
        return size;
    }
    struct sockaddr_in sin;
    memcpy(&sin, ret, sizeof(sin));
    struct sockaddr_in6 mapped = {.sin6_family = AF_INET6, .sin6_port = sin.sin_port};
    mapped.sin6_addr.s6_addr[10] = 0xff;
    mapped.sin6_addr.s6_addr[11] = 0xff;
    memcpy(&mapped.sin6_addr.s6_addr[12], &sin.sin_addr, 4);
    memcpy(ret, &mapped, sizeof(mapped));
    return sizeof(mapped);
}

static void send_failed(struct rf_gossip *gossip, const struct rf_address *address, int code)
{
    char text[RF_ADDRESS_TEXT_SIZE];
    rf_counter_add(&gossip->counters.packet_send_errors, 1);
    rf_driver_log(gossip, RF_TOPIC_SEND_FAILED, RF_LOG_INFO, "send_failed address=%s error=\"%s\"",
                  rf_address_format(address, text), rf_strerror(code));
}

static void packet_send(struct rf_gossip *gossip, const struct rf_output *output)
{
    struct rf_packet_options options = {.compress = true, .crc = output->with_crc};
    int size = rf_packet_seal(&gossip->envelope, &options, &gossip->workspace,
                              rf_slice(output->bytes, output->bytes_size), gossip->sealed,
                              sizeof(gossip->sealed));
    if (size < 0) {
        send_failed(gossip, &output->address, size);
        return;
    }
    struct sockaddr_storage sockaddr;
    socklen_t sockaddr_size = destination(gossip, &output->address, &sockaddr);
    ssize_t sent;
    do {
        sent = sendto(gossip->sockets.udp_fd, gossip->sealed, (size_t)size, 0,
                      (const struct sockaddr *)&sockaddr, sockaddr_size);
    } while (sent < 0 && errno == EINTR);
    if (sent < 0) {
        send_failed(gossip, &output->address, -errno);
        return;
    }
    rf_counter_add(&gossip->counters.packets_sent, 1);
    rf_counter_add(&gossip->counters.packet_bytes_sent, (uint64_t)size);
}

static void exchange_begin(struct rf_gossip *gossip, const struct rf_output *output)
{
    struct rf_stream_result result = rf_streams_connect(gossip->streams, output);
    if (result.type != RF_STREAM_RESULT_NONE) {
        RF_ASSERT(gossip->failed_exchanges_count < RF_SWIM_EXCHANGES_MAX);
        gossip->failed_exchanges[gossip->failed_exchanges_count++] = result;
    }
}

static void event_stamp(const struct rf_gossip *gossip, struct rf_gossip_event *event)
{
    event->isolated_ns = gossip->isolated_ns;
    event->seed_registries_count = gossip->seed_registries_count;
    event->has_exchanged = gossip->has_exchanged;
    event->verified = gossip->verified;
}

/* Queues an event for the consumer, if there is one. `member` may be NULL. */
static void event_put(struct rf_gossip *gossip, enum rf_gossip_event_kind kind,
                      const struct rf_serf_member_view *member)
{
    if (!gossip->has_consumer) {
        return;
    }
    struct rf_gossip_event *event = rf_member_event_new(kind, member);
    if (event != nullptr) {
        event_stamp(gossip, event);
    }
    rf_events_put(&gossip->events, event);
}

static void member_changed(struct rf_gossip *gossip, uint64_t now_ns,
                           const struct rf_output *output)
{
    rf_driver_log_member(gossip, output);
    rf_driver_snapshot_member(gossip, output);
    if (output->change == RF_MEMBER_CHANGE_LEAVE || output->change == RF_MEMBER_CHANGE_FAILED ||
        output->change == RF_MEMBER_CHANGE_REAP) {
        rf_joiner_gone(&gossip->joiner, now_ns, &output->address);
    } else {
        const struct rf_slice tags = rf_slice(output->bytes, output->bytes_size);
        gossip->has_new_registry |=
            rf_slice_equal_text(rf_tags_value(tags, "group"), RF_REGISTRY_GROUP);
    }
    if (!gossip->has_consumer) {
        return;
    }
    struct rf_serf_member_view member = {
        .name = output->name,
        .name_size = output->name_size,
        .address = output->address,
        .meta = output->bytes,
        .meta_size = output->bytes_size,
        .status = (enum rf_serf_status)output->status,
    };
    rf_joiner_member(&gossip->joiner, &member);
    const bool is_reaped = output->change == RF_MEMBER_CHANGE_REAP;
    event_put(gossip, is_reaped ? RF_GOSSIP_EVENT_REAPED : RF_GOSSIP_EVENT_MEMBER, &member);
}

static void name_lost(struct rf_gossip *gossip, const struct rf_output *output)
{
    char address[RF_ADDRESS_TEXT_SIZE];
    rf_log(&gossip->log, RF_LOG_ERROR,
           "name_lost name=%s other=%s text=\"%s: restart this node with another name\"",
           gossip->name, rf_address_format(&output->address, address), output->text);
    (void)rf_error_set(&gossip->refusal, -ESHUTDOWN,
                       "another process, at %s, has the id %s and keeps it; start this one again "
                       "to wait for the id, or use different ids",
                       address, RF_QUOTED(gossip->name));
    gossip->has_lost_name = true;
    gossip->close_wanted = true;
    event_put(gossip, RF_GOSSIP_EVENT_NAME_LOST, nullptr);
}

static void output_do(struct rf_gossip *gossip, uint64_t now_ns, const struct rf_output *output)
{
    RF_ASSERT(gossip->is_open);
    switch (output->type) {
    case RF_OUTPUT_PACKET:
        packet_send(gossip, output);
        break;
    case RF_OUTPUT_EXCHANGE:
        exchange_begin(gossip, output);
        break;
    case RF_OUTPUT_MEMBER:
        member_changed(gossip, now_ns, output);
        break;
    case RF_OUTPUT_JOIN_RESULT:
        rf_joiner_result(&gossip->joiner, now_ns, output);
        break;
    case RF_OUTPUT_LEFT:
        RF_ASSERT(gossip->is_leaving && !gossip->has_left);
        if (output->code == 0) {
            rf_log(&gossip->log, RF_LOG_INFO, "left name=%s", gossip->name);
        } else {
            rf_log(&gossip->log, RF_LOG_WARN,
                   "leave_unconfirmed name=%s next=\"peers will detect this node as failed\"",
                   gossip->name);
        }
        atomic_store_explicit(&gossip->leave_code, output->code, memory_order_release);
        gossip->has_left = true;
        gossip->close_wanted = true;
        break;
    case RF_OUTPUT_NAME_LOST:
        name_lost(gossip, output);
        break;
    case RF_OUTPUT_NOTICE:
        rf_driver_log_notice(gossip, output);
        if (output->notice == RF_NOTICE_SUSPECT) {
            rf_joiner_suspected(&gossip->joiner, now_ns, &output->address);
        }
        break;
    case RF_OUTPUT_KEY_REQUEST:
        rf_driver_key_request(gossip, now_ns, output);
        break;
    case RF_OUTPUT_RESPONSE:
        rf_driver_key_query_response(gossip, output);
        break;
    case RF_OUTPUT_QUERY_DONE:
        rf_driver_key_query_done(gossip, output);
        break;
    case RF_OUTPUT_RESYNC:
        rf_joiner_lost(&gossip->joiner, now_ns);
        rf_driver_snapshot_lost(gossip);
        if (gossip->has_consumer) {
            rf_events_put(&gossip->events, nullptr);
        }
        break;
    }
}

static void poll_state(struct rf_gossip *gossip)
{
    enum rf_gossip_state state = rf_driver_state(gossip);
    if (gossip->state != state) {
        RF_ASSERT(gossip->state != RF_GOSSIP_GONE);
        gossip->state = state;
        if (gossip->on_state != nullptr) {
            gossip->on_state(gossip->on_state_context, state);
        }
    }
}

static void poll_server(struct rf_gossip *gossip)
{
    const struct rf_server_address *server = &gossip->advertise.server;
    if (gossip->on_server != nullptr && !rf_server_address_equal(server, &gossip->server)) {
        gossip->server = *server;
        gossip->on_server(gossip->on_state_context, server);
    }
}

/* Runs after the outputs, so that the new values apply only to later events. */
static void poll_isolation(struct rf_gossip *gossip)
{
    if (gossip->has_consumer) {
        RF_LOCK(&gossip->shared_mutex);
        gossip->silent_seeds_count = rf_joiner_silent_seeds(&gossip->joiner, gossip->silent_seeds);
    }
    const uint64_t isolated_ns = rf_serf_isolated_ns(gossip->serf);
    const bool has_exchanged = rf_serf_has_exchanged(gossip->serf);
    const struct rf_gossip_verified verified = rf_serf_verified(gossip->serf);
    if (gossip->isolated_ns == isolated_ns && gossip->has_exchanged == has_exchanged &&
        gossip->verified.has_first_service == verified.has_first_service &&
        gossip->verified.absences_count == verified.absences_count &&
        gossip->seed_registries_count == gossip->joiner.registries_count) {
        return;
    }
    if (gossip->isolated_ns == 0 && isolated_ns != 0) {
        rf_log(&gossip->log, RF_LOG_WARN,
               "isolated text=\"few nodes respond: the local network may be down\"");
    } else if (gossip->isolated_ns != 0 && isolated_ns == 0) {
        rf_log(&gossip->log, RF_LOG_INFO, "isolation_ended");
    }
    gossip->isolated_ns = isolated_ns;
    gossip->has_exchanged = has_exchanged;
    gossip->verified = verified;
    gossip->seed_registries_count = gossip->joiner.registries_count;
    event_put(gossip, RF_GOSSIP_EVENT_ISOLATION, nullptr);
}

/* Closes the sockets. The member list stays readable. */
static void node_close(struct rf_gossip *gossip)
{
    RF_ASSERT(gossip->is_open);
    RF_ASSERT(gossip->failed_exchanges_count == 0);
    gossip->close_wanted = false;
    gossip->is_open = false;
    rf_fork_guard_remove(&gossip->fork_guard);
    rf_streams_free(gossip->streams);
    gossip->streams = nullptr;
    rf_gossip_sockets_close(&gossip->sockets);
    gossip->accept_resume_ns = UINT64_MAX;
    rf_driver_keys_close(gossip);
    rf_driver_key_queries_close(gossip);
    sem_post(&gossip->left);
}

/* Executes the state machine's outputs. Call after each input. */
static void outputs_do(struct rf_gossip *gossip, uint64_t now_ns)
{
    struct rf_output output;
    if (!gossip->is_open) {
        return; /* a closed node sends nothing */
    }
    poll_server(gossip);
    for (;;) {
        /* `failures` holds all exchanges that can be in flight at once, but one packet may open
         * more than that in sequence. */
        while (gossip->failed_exchanges_count < RF_SWIM_EXCHANGES_MAX &&
               rf_serf_next(gossip->serf, &output)) {
            output_do(gossip, now_ns, &output);
        }
        if (gossip->failed_exchanges_count == 0) {
            break;
        }
        const struct rf_stream_result failure =
            gossip->failed_exchanges[--gossip->failed_exchanges_count];
        rf_serf_exchange_done(gossip->serf, now_ns, failure.exchange_id, failure.code, failure.text,
                              nullptr);
    }
    poll_isolation(gossip);
    if (gossip->close_wanted) {
        node_close(gossip);
    }
}

/* ---- sockets ---- */

static int watch(const struct rf_gossip *gossip, int fd, uint64_t key)
{
    struct epoll_event event = {.events = EPOLLIN, .data.u64 = key};
    return epoll_ctl(gossip->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0 ? -errno : 0;
}

static int watch_sockets(const struct rf_gossip *gossip, const struct rf_gossip_sockets *sockets)
{
    const int code = watch(gossip, sockets->udp_fd, KEY_UDP);
    if (code < 0) {
        return code;
    }
    return watch(gossip, sockets->tcp_fd, KEY_TCP);
}

static bool gossips_beyond_loopback(const struct rf_push_node_state *node)
{
    return !rf_address_is_loopback(&node->address);
}

/* A registry may gossip on loopback, and still have clients on other hosts. */
static bool opens_cluster(const struct rf_push_node_state *node)
{
    const struct rf_slice addr = rf_tags_value(node->meta, "addr");
    char text[RF_ADDRESS_TEXT_SIZE];
    snprintf(text, sizeof(text), "%.*s", (int)addr.size,
             addr.size > 0 ? (const char *)addr.data : "");
    return gossips_beyond_loopback(node) ||
           (rf_slice_equal_text(rf_tags_value(node->meta, "group"), RF_REGISTRY_GROUP) &&
            !rf_entry_is_loopback(text));
}

/* A previous process with this node's name does not count. */
static bool lists_node(const struct rf_gossip *gossip, const struct rf_stream_message *message,
                       bool (*matches)(const struct rf_push_node_state *node))
{
    if (message == nullptr || message->type != RF_MESSAGE_PUSH_PULL) {
        return false;
    }
    struct rf_push_node_state node;
    struct rf_unpacker nodes = rf_unpacker(message->push_pull.nodes);
    while (rf_stream_next_node(&nodes, &node, nullptr)) {
        if (node.state == RF_NODE_ALIVE && matches(&node) &&
            !rf_slice_equal_text(node.name, gossip->name)) {
            return true;
        }
    }
    return false;
}

/* Rebinds from loopback to all addresses. After a failure, the next push/pull retries. */
static void widen_bind(struct rf_gossip *gossip, uint64_t now_ns)
{
    struct rf_gossip_sockets sockets;
    const struct rf_address any = rf_address_any(0);
    if (rf_gossip_sockets_open(&any, &sockets, nullptr) < 0) {
        return;
    }
    struct rf_advertise advertise = gossip->advertise;
    rf_advertise_auto_gossip(&advertise, sockets.bound.port, any.ip_size == 4, &gossip->log);
    uint8_t meta[RF_META_SIZE_MAX];
    const int size =
        rf_advertise_set_tags(&advertise, rf_slice(gossip->advertise.meta, advertise.meta_size),
                              meta, &gossip->log, nullptr);
    if (size < 0 || watch_sockets(gossip, &sockets) < 0 ||
        rf_serf_move(gossip->serf, now_ns, &advertise.gossip.address, meta, (size_t)size, nullptr) <
            0) {
        rf_gossip_sockets_close(&sockets);
        return;
    }
    rf_fork_guard_replace(&gossip->fork_guard, &sockets);
    gossip->widens_bind = false;
    gossip->advertise = advertise;
    gossip->advertise_at_ns = now_ns;
    gossip->advertised = gossip->joiner.own[0] = advertise.gossip.address;
    gossip->bound = gossip->joiner.own[1] = sockets.bound;
}

static void poll_advertise(struct rf_gossip *gossip, uint64_t now_ns);

/* ---- inputs ---- */

static void packet_handle(struct rf_gossip *gossip, uint64_t now_ns,
                          const struct rf_datagram *datagram)
{
    RF_ASSERT(gossip->is_open);
    const struct rf_address *from = &datagram->from;
    size_t size = datagram->size;
    struct rf_gossip_counters *counters = &gossip->counters;
    rf_counter_add(&counters->packets_received, 1);
    rf_counter_add(&counters->packet_bytes_received, size);
    rf_driver_show_if_due(gossip, now_ns, true);
    if (rf_serf_is_hidden(gossip->serf)) {
        return; /* it is meant for a previous process at this address */
    }
    int code = rf_packet_open(&gossip->packet, &gossip->envelope, datagram->data, size);
    if (code < 0) {
        char text[RF_ADDRESS_TEXT_SIZE];
        rf_counter_add(&counters->packets_rejected, 1);
        rf_driver_log(gossip, RF_TOPIC_PACKET_REJECTED, RF_LOG_WARN,
                      "packet_rejected from=%s size=%zu error=\"%s\"",
                      rf_address_format(from, text), size, rf_strerror(code));
        return;
    }
    if (gossip->packet.is_encrypted &&
        !rf_replay_is_new(&gossip->packets_replay, gossip->packet.nonce)) {
        rf_counter_add(&counters->packets_replayed, 1);
        return;
    }
    rf_counter_add(&counters->plaintext_packets, !gossip->packet.is_encrypted);
    rf_serf_packet_begin(gossip->serf, size);
    struct rf_slice message;
    while (rf_packet_next(&gossip->packet, &message)) {
        rf_serf_receive(gossip->serf, now_ns, from, message.data, message.size);
    }
    rf_counter_add(&counters->packet_parts_rejected, gossip->packet.dropped_count);
    outputs_do(gossip, now_ns);
}

/* Handles one batch, so that streams and timers are not starved. Returns true if more may be
 * pending. */
static bool udp_ready(struct rf_gossip *gossip)
{
    int count = rf_receiver_fetch(gossip->receiver, gossip->sockets.udp_fd);
    if (count < 0) {
        rf_driver_log(gossip, RF_TOPIC_RECEIVE_FAILED, RF_LOG_WARN, "receive_failed error=\"%s\"",
                      rf_strerror(count));
        return false;
    }
    uint64_t now_ns = rf_clock_boot_ns();
    for (int i = 0; i < count && gossip->is_open; i++) {
        struct rf_datagram datagram = rf_receiver_datagram(gossip->receiver, i);
        packet_handle(gossip, now_ns, &datagram);
    }
    return count == RF_RECEIVER_BATCH && gossip->is_open;
}

/* Drains the socket before timers run, so that a buffered ack counts as on time. */
static void udp_catch_up(struct rf_gossip *gossip)
{
    uint64_t end_ns = rf_clock_boot_ns() + DUE_MAX_NS;
    for (int i = 0; i < BATCHES_DUE_MAX; i++) {
        if (!udp_ready(gossip) || rf_clock_boot_ns() >= end_ns) {
            return;
        }
    }
}

static void listener_watch(struct rf_gossip *gossip, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.u64 = KEY_TCP};
    int code = epoll_ctl(gossip->epoll_fd, EPOLL_CTL_MOD, gossip->sockets.tcp_fd, &event);
    RF_ASSERT(code == 0);
}

/* Out of descriptors or memory. The listener stays readable, so pause it instead of spinning. */
static void accept_failed(struct rf_gossip *gossip, uint64_t now_ns, int error)
{
    rf_counter_add(&gossip->counters.accept_errors, 1);
    rf_driver_log(gossip, RF_TOPIC_ACCEPT_FAILED, RF_LOG_WARN,
                  "accept_failed error=\"%s\" next=\"retrying in 100 ms\"", rf_strerror(-error));
    listener_watch(gossip, 0);
    gossip->accept_resume_ns = now_ns + ACCEPT_PAUSE_NS;
}

static void tcp_ready(struct rf_gossip *gossip, uint64_t now_ns)
{
    RF_ASSERT(gossip->is_open);
    for (int i = 0; i < ACCEPTS_MAX; i++) {
        struct sockaddr_storage sockaddr;
        socklen_t size = sizeof(sockaddr);
        int fd = accept4(gossip->sockets.tcp_fd, (struct sockaddr *)&sockaddr, &size,
                         SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) {
            struct rf_address peer;
            rf_address_from_sockaddr((const struct sockaddr *)&sockaddr, &peer);
            rf_streams_accept(gossip->streams, now_ns, fd, &peer);
            continue;
        }
        if (errno == EAGAIN) {
            return;
        }
        if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS) {
            accept_failed(gossip, now_ns, errno);
            return;
        }
        /* Other errors concern a connection that is already gone. */
    }
}

/* Drops a member list, and has the main loop leave the cluster. */
static void refuse_list(struct rf_gossip *gossip, uint64_t now_ns,
                        const struct rf_stream_result *result)
{
    if (result->type == RF_STREAM_RESULT_DONE) {
        rf_serf_exchange_done(gossip->serf, now_ns, result->exchange_id, -EPERM,
                              "its cluster has another placement", nullptr);
    }
    rf_streams_close(gossip->streams, result->slot);
    atomic_store(&gossip->leave_wanted, true);
    outputs_do(gossip, now_ns);
}

static void stream_result(struct rf_gossip *gossip, uint64_t now_ns,
                          const struct rf_stream_result *result)
{
    RF_ASSERT(gossip->is_open);
    char text[RF_ADDRESS_TEXT_SIZE];
    const uint8_t *reply = nullptr;
    size_t reply_size = 0;
    if (gossip->advertise.is_cluster_on_loopback &&
        lists_node(gossip, result->message, opens_cluster)) {
        gossip->advertise.is_cluster_on_loopback = false;
        if (gossip->advertise.clients.is_auto && !gossip->is_leaving) {
            gossip->advertise_at_ns = now_ns; /* before this node announces itself */
            poll_advertise(gossip, now_ns);
        }
    }
    if (gossip->widens_bind && lists_node(gossip, result->message, gossips_beyond_loopback)) {
        widen_bind(gossip, now_ns);
    }
    if (rf_driver_check_placement(gossip, now_ns, result) < 0) {
        refuse_list(gossip, now_ns, result);
        return;
    }
    if (result->message != nullptr &&
        rf_driver_settle_weight(gossip, now_ns, result->message, &gossip->refusal) < 0) {
        node_close(gossip);
        return;
    }
    switch (result->type) {
    case RF_STREAM_RESULT_NONE:
        return;
    case RF_STREAM_RESULT_MESSAGE:
        if (rf_serf_accept(gossip->serf, now_ns, &result->peer, result->message, &reply,
                           &reply_size)) {
            rf_streams_reply(gossip->streams, result->slot, reply, reply_size);
        } else {
            rf_streams_close(gossip->streams, result->slot);
        }
        break;
    case RF_STREAM_RESULT_DONE:
        rf_serf_exchange_done(gossip->serf, now_ns, result->exchange_id, result->code, result->text,
                              result->message);
        rf_streams_close(gossip->streams, result->slot);
        break;
    case RF_STREAM_RESULT_REJECT:
        rf_driver_log(gossip, RF_TOPIC_STREAM_REJECTED, RF_LOG_WARN,
                      "stream_rejected from=%s error=\"%s\"",
                      rf_address_format(&result->peer, text), result->text);
        return;
    }
    outputs_do(gossip, now_ns);
}

static void event_handle(struct rf_gossip *gossip, const struct epoll_event *event)
{
    if (event->data.u64 == KEY_WAKE) {
        uint64_t count;
        (void)eventfd_read(gossip->wake_fd, &count); /* the main loop checks for work anyway */
        return;
    }
    if (!gossip->is_open) {
        return; /* closed by an earlier event in this batch */
    }
    uint64_t now_ns = rf_clock_boot_ns();
    if (event->data.u64 == KEY_UDP) {
        (void)udp_ready(gossip); /* level-triggered: the rest is reported again */
    } else if (event->data.u64 == KEY_TCP) {
        tcp_ready(gossip, now_ns);
    } else {
        struct rf_stream_result result =
            rf_streams_ready(gossip->streams, event->data.u64, event->events);
        stream_result(gossip, now_ns, &result);
    }
}

/* ---- timers ---- */

static int timeout_ms(const struct rf_gossip *gossip)
{
    uint64_t deadline_ns = gossip->resync_retry_ns;
    if (gossip->is_open) {
        deadline_ns = rf_earlier(deadline_ns, rf_serf_deadline_ns(gossip->serf));
        deadline_ns = rf_earlier(deadline_ns, rf_streams_deadline_ns(gossip->streams));
        deadline_ns = rf_earlier(deadline_ns, gossip->accept_resume_ns);
        if (!gossip->is_leaving) {
            deadline_ns = rf_earlier(deadline_ns, gossip->advertise_at_ns);
            deadline_ns = rf_earlier(deadline_ns, rf_joiner_deadline_ns(&gossip->joiner));
        }
    }
    deadline_ns = rf_earlier(deadline_ns, rf_driver_snapshot_deadline_ns(gossip));
    const int wait_ms = rf_timeout_ms(deadline_ns, rf_clock_boot_ns());
    return MIN(wait_ms, 60000);
}

static void leave_begin(struct rf_gossip *gossip, uint64_t now_ns)
{
    RF_ASSERT(gossip->is_open && !gossip->is_leaving);
    gossip->is_leaving = true;
    rf_log(&gossip->log, RF_LOG_INFO, "leaving name=%s", gossip->name);
    /* It is not a member, and peers would apply its leave to the node that has its name. */
    if (rf_serf_is_waiting(gossip->serf) || rf_serf_is_hidden(gossip->serf)) {
        gossip->has_left = true;
        node_close(gossip);
        return;
    }
    rf_driver_give_up_keys(gossip, now_ns);
    struct rf_error err = {};
    int code = rf_serf_leave(gossip->serf, now_ns, &err);
    RF_ASSERT(code == 0); /* this is the only call, and it runs once */
    outputs_do(gossip, now_ns);
}

/* The host's addresses may appear late at boot, and may change. */
static void poll_advertise(struct rf_gossip *gossip, uint64_t now_ns)
{
    RF_ASSERT(gossip->is_open && !gossip->is_leaving);
    uint8_t meta[RF_META_SIZE_MAX];
    size_t meta_size = 0;
    /* Also poll before each join attempt, so that the peer gets a routable address. */
    if (now_ns < gossip->advertise_at_ns && (gossip->advertise_at_ns == UINT64_MAX ||
                                             now_ns < rf_joiner_deadline_ns(&gossip->joiner))) {
        return;
    }
    gossip->advertise_at_ns = now_ns + ADVERTISE_EVERY_NS;
    const struct rf_advertise before = gossip->advertise;
    if (!rf_advertise_poll(&gossip->advertise, &gossip->joiner.first, meta, &meta_size,
                           &gossip->log)) {
        return;
    }
    const struct rf_address *advertised =
        gossip->advertise.gossip.is_auto ? &gossip->advertise.gossip.address : &gossip->advertised;
    struct rf_error err = {};
    if (rf_serf_move(gossip->serf, now_ns, advertised, meta, meta_size, &err) < 0) {
        rf_log(&gossip->log, RF_LOG_ERROR,
               "address_not_changed error=\"%s\" next=\"retrying in 1 s\"", err.text);
        gossip->advertise = before;
        return;
    }
    gossip->advertised = *advertised;
    gossip->joiner.own[0] = *advertised;
}

static void time_passed(struct rf_gossip *gossip)
{
    uint64_t now_ns = rf_clock_boot_ns();
    if (now_ns >= gossip->accept_resume_ns) {
        gossip->accept_resume_ns = UINT64_MAX;
        listener_watch(gossip, EPOLLIN);
    }
    if (now_ns >= rf_serf_deadline_ns(gossip->serf)) {
        udp_catch_up(gossip);
    }
    now_ns = rf_clock_boot_ns();
    if (gossip->is_open && now_ns >= rf_serf_deadline_ns(gossip->serf)) {
        rf_serf_tick(gossip->serf, now_ns);
        outputs_do(gossip, now_ns);
    }
    while (gossip->is_open) {
        struct rf_stream_result result = rf_streams_expire(gossip->streams, now_ns);
        if (result.type == RF_STREAM_RESULT_NONE) {
            break;
        }
        stream_result(gossip, now_ns, &result);
    }
    if (gossip->is_open && !gossip->is_leaving) {
        poll_advertise(gossip, now_ns);
        rf_driver_review_weight(gossip, now_ns);
        rf_joiner_tick(&gossip->joiner, now_ns);
        rf_driver_show_if_due(gossip, now_ns, false);
        outputs_do(gossip, now_ns);
    }
}

/* ---- other threads ---- */

/* Completes the call after executing its outputs, so that its packets have been sent. */
static void call_serve(struct rf_gossip *gossip, uint64_t now_ns)
{
    struct rf_call *call = rf_driver_call_run(gossip, now_ns);
    outputs_do(gossip, now_ns);
    if (call != nullptr) {
        poll_state(gossip); /* on_state must not lag behind a status that the caller reads */
        rf_driver_call_answer(call);
    }
}

void rf_gossip_set_isolation(struct rf_gossip *gossip, struct rf_gossip_isolation isolation)
{
    pthread_mutex_lock(&gossip->shared_mutex);
    const bool is_changed = gossip->isolation_wanted.holds_failures != isolation.holds_failures ||
                            gossip->isolation_wanted.is_monitoring != isolation.is_monitoring ||
                            gossip->isolation_wanted.absences_count != isolation.absences_count;
    gossip->isolation_wanted = isolation;
    pthread_mutex_unlock(&gossip->shared_mutex);
    if (is_changed) {
        atomic_store(&gossip->has_hints, true);
        rf_driver_wake(gossip);
    }
}

void rf_gossip_reconnect(struct rf_gossip *gossip, const struct rf_address *address)
{
    pthread_mutex_lock(&gossip->shared_mutex);
    size_t i = 0;
    while (i < gossip->heard_count && !rf_address_equal(&gossip->heard[i], address)) {
        i++;
    }
    if (i == gossip->heard_count && i < RF_JOIN_HEARD_MAX) {
        gossip->heard[gossip->heard_count++] = *address;
    }
    pthread_mutex_unlock(&gossip->shared_mutex);
    atomic_store(&gossip->has_hints, true);
    rf_driver_wake(gossip);
}

size_t rf_gossip_silent_seeds(struct rf_gossip *gossip,
                              struct rf_address ret_addresses[RF_GOSSIP_SILENT_SEEDS_MAX])
{
    RF_LOCK(&gossip->shared_mutex);
    const size_t count = gossip->silent_seeds_count;
    memcpy(ret_addresses, gossip->silent_seeds, count * sizeof(ret_addresses[0]));
    return count;
}

/* Applies rf_gossip_set_isolation and rf_gossip_reconnect. */
static void hints_serve(struct rf_gossip *gossip, uint64_t now_ns)
{
    if (!gossip->is_open || !atomic_exchange(&gossip->has_hints, false)) {
        return;
    }
    struct rf_address heard[RF_JOIN_HEARD_MAX];
    pthread_mutex_lock(&gossip->shared_mutex);
    const struct rf_gossip_isolation isolation = gossip->isolation_wanted;
    const size_t heard_count = gossip->heard_count;
    memcpy(heard, gossip->heard, sizeof(heard));
    gossip->heard_count = 0;
    pthread_mutex_unlock(&gossip->shared_mutex);
    if (heard_count > 0 && !gossip->is_leaving && gossip->advertise_at_ns != UINT64_MAX) {
        gossip->advertise_at_ns = now_ns; /* as before any other join attempt */
        poll_advertise(gossip, now_ns);
    }
    for (size_t i = 0; i < heard_count; i++) {
        rf_joiner_heard(&gossip->joiner, now_ns, &heard[i]);
    }
    rf_serf_set_isolation(gossip->serf, now_ns, isolation);
}

static void consumer_serve(struct rf_gossip *gossip)
{
    uint64_t now_ns = rf_clock_boot_ns();
    if (rf_events_wants_list(&gossip->events) &&
        (gossip->resync_retry_ns == UINT64_MAX || now_ns >= gossip->resync_retry_ns)) {
        struct rf_gossip_event *list = rf_member_event_resync_new(gossip->serf);
        gossip->resync_retry_ns = list == nullptr ? now_ns + RESYNC_PAUSE_NS : UINT64_MAX;
        if (list != nullptr) {
            rf_counter_add(&gossip->counters.resyncs, 1);
            rf_driver_log(gossip, RF_TOPIC_RESYNC, RF_LOG_INFO, "resync members=%zu",
                          list->members.count);
            event_stamp(gossip, list);
            rf_events_put_list(&gossip->events, list);
            /* the event may have been lost; a list does not imply it */
            gossip->has_sent_joined = false;
            if (gossip->has_lost_name) { /* likewise */
                event_put(gossip, RF_GOSSIP_EVENT_NAME_LOST, nullptr);
            }
        }
    }
    if (gossip->joiner.has_joined && !gossip->has_sent_joined) {
        gossip->has_sent_joined = true;
        event_put(gossip, RF_GOSSIP_EVENT_JOINED, nullptr);
    }
    rf_events_announce(&gossip->events);
}

/* ---- the thread ---- */

int rf_driver_listen(const struct rf_gossip *gossip)
{
    const int code = watch_sockets(gossip, &gossip->sockets);
    if (code < 0) {
        return code;
    }
    return watch(gossip, gossip->wake_fd, KEY_WAKE);
}

static void gauges_set(struct rf_gossip *gossip)
{
    uint64_t now_ns = rf_clock_boot_ns();
    if (gossip->is_open && now_ns >= gossip->drop_counter_at_ns) {
        gossip->drop_counter_at_ns = now_ns + LOST_EVERY_NS;
        rf_counter_set(&gossip->counters.packets_lost,
                       rf_receiver_lost_count(gossip->sockets.udp_fd));
    }
    rf_counter_set(&gossip->counters.members_alive, rf_serf_alive_count(gossip->serf));
}

void *rf_driver_run(void *context)
{
    struct rf_gossip *gossip = context;
    (void)pthread_setname_np(pthread_self(), "rf-gossip"); /* cosmetic */
    outputs_do(gossip, rf_clock_boot_ns());
    uint64_t collect_at_ns = 0;
    while (!atomic_load_explicit(&gossip->stop_wanted, memory_order_acquire)) {
        if (gossip->is_open) {
            time_passed(gossip);
        }
        uint64_t now_ns = rf_clock_boot_ns();
        rf_driver_keys_poll(gossip, now_ns);
        hints_serve(gossip, now_ns);
        outputs_do(gossip, now_ns);
        call_serve(gossip, now_ns);
        if (gossip->is_open && !gossip->is_leaving &&
            (atomic_load_explicit(&gossip->leave_wanted, memory_order_acquire) ||
             rf_serf_should_hand_over(gossip->serf))) {
            leave_begin(gossip, now_ns);
        }
        if (gossip->has_consumer) {
            consumer_serve(gossip);
        }
        rf_driver_snapshot_tick(gossip, rf_clock_boot_ns());
        gauges_set(gossip);
        rf_collect_heap_if_due(&collect_at_ns, now_ns); /* others free its lists and snapshots */
        poll_state(gossip);
        struct epoll_event events[EVENTS_MAX];
        int count = epoll_wait(gossip->epoll_fd, events, EVENTS_MAX, timeout_ms(gossip));
        RF_ASSERT(count >= 0 || errno == EINTR);
        for (int i = 0; i < count; i++) {
            event_handle(gossip, &events[i]);
        }
    }
    return nullptr;
}
