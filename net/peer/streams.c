/* SPDX-License-Identifier: MIT
 *
 * A "peer" is another registry. A TCP connection to a peer starts with a handshake, in which each
 * side sends a preface (frame.h) and a Hello message. After the handshake, the connection is a
 * "stream", and carries the messages of the lease state machine (core/lease/leases.h). Other
 * connections only test whether a "seed", a configured address for joining the cluster, is
 * reachable.
 */
#include "net/peer/streams.h"

#include <errno.h>
#include <peer.pb-c.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/os/connect.h"
#include "net/peer/frame.h"

constexpr int DIAL_INTERVAL_MS = 300;
/* The interval for dialing a failed registry once the number of connected registries has
 * reached the cluster size. The failed registry has then probably been replaced. This is also
 * the pause before a reachable seed is tested again. */
constexpr int DIAL_INTERVAL_IDLE_MS = 5000;
/* TCP waits 1 s before it retransmits a lost SYN. Dialing again is just as fast, so a longer
 * timeout would gain nothing. */
constexpr int CONNECT_TIMEOUT_MS = 1000;
constexpr int HANDSHAKE_TIMEOUT_MS = 2000;
/* hint_gossip asks gossip to contact the same peer at most once in this interval. */
constexpr int RECONNECT_INTERVAL_MS = 1000;
constexpr int REJECTION_LOG_INTERVAL_S = 10;
/* The most frames sent to one peer in a row, so that a large transfer does not delay the other
 * peers. */
constexpr int FRAMES_PER_TURN = 16;

struct connection {
    int fd;
    /* The stream number from rf_leases_open, or -1 until the peer's Hello message has arrived. */
    int stream;
    bool is_outgoing;
    bool is_connecting;
    bool is_to_seed; /* the connection only tests whether a seed is reachable */
    bool has_more;   /* the last flush may have left output unsent */
    /* The peer's name. For an incoming connection it is empty until the peer's Hello arrives. */
    char name[RF_NAME_SIZE_MAX + 1];
    uint64_t run;
    /* At first, this is the socket's remote address. It is then replaced by the gossip address from
     * the peer's Hello message. */
    struct rf_address address;
    uint64_t opened_ns;
    uint64_t received_ns;
    /* The earliest time at which hint_gossip may ask gossip to contact this peer again. */
    uint64_t reconnect_ns;
    struct rf_peer_framing framing;
    size_t capacity; /* the allocated bytes of each of the buffers `input` and `output` */
    uint8_t *input;
    size_t input_size;
    uint8_t *output; /* holds our preface or one frame */
    size_t output_size;
    size_t output_sent;
};

/* A seed address that has accepted a TCP connection. Gossip may still fail to join through it. */
struct reached_seed {
    struct rf_address address;
    uint64_t until_ns; /* the seed is not dialed again before this time */
};

struct rf_peer_streams {
    struct rf_lease_shared *shared;
    struct rf_gossip *gossip;
    char name[RF_NAME_SIZE_MAX + 1];
    uint64_t run;

    /* Other threads pass new connections and the list of registries to the peer thread through the
     * next four fields, which this mutex guards. */
    pthread_mutex_t inbox_mutex;
    int accepted[RF_PEER_HANDSHAKES_MAX];
    size_t accepted_count;
    struct rf_gossip_registries next_registries;
    bool has_next_registries;

    struct rf_gossip_registries registries;
    uint64_t dial_ns[RF_GOSSIP_REGISTRIES_MAX]; /* when each registry was last dialed */
    uint64_t seeds_dial_ns; /* the earliest time at which dial_seeds dials again */
    struct reached_seed reached[RF_GOSSIP_SILENT_SEEDS_MAX]; /* the most recently reached first */
    struct connection *connections[RF_PEER_FDS_MAX];         /* NULL: the slot is free */
    struct rf_keyring *keyring;
    uint64_t keyring_generation;
    struct rf_leases_status status; /* the state machine's status, as report_status last read it */
    uint64_t checks_version;
    struct rf_log_limit rejection_log;
    bool has_received; /* a message has arrived since the last report_status */
    uint8_t message[RF_PEER_FRAME_SIZE_MAX];
};

#define EACH_CONNECTION(slot, streams)                      \
    for (struct connection **slot = (streams)->connections; \
         (slot) < (streams)->connections + RF_PEER_FDS_MAX; (slot)++)

/* ---- connections ---- */

static void close_connection(struct rf_peer_streams *streams, struct connection **slot)
{
    struct connection *connection = *slot;
    if (connection->stream >= 0) {
        rf_leases_close(rf_lease_lock(streams->shared), connection->stream);
        rf_lease_unlock(streams->shared);
    }
    (void)close(connection->fd); /* unsent changes are sent again on the next stream */
    free(connection->input);
    free(connection->output);
    free(connection);
    *slot = nullptr;
}

/* Returns the stream to the peer `name`, or NULL. If there are several, returns the one that
 * received data most recently. */
static const struct connection *find_stream(struct rf_peer_streams *streams, const char *name)
{
    const struct connection *best = nullptr;
    EACH_CONNECTION(slot, streams)
    {
        if (*slot != nullptr && (*slot)->stream >= 0 && strcmp((*slot)->name, name) == 0 &&
            (best == nullptr || (*slot)->received_ns > best->received_ns)) {
            best = *slot;
        }
    }
    return best;
}

static bool is_rejection(int code)
{
    return code == RF_EAUTH || code == RF_EMALFORMED || code == RF_ELIMIT || code == -EINVAL;
}

static void fail(struct rf_peer_streams *streams, struct connection **slot,
                 const struct rf_error *err)
{
    struct rf_lease_shared *shared = streams->shared;
    const struct connection before = **slot;
    char address[RF_ADDRESS_TEXT_SIZE];
    close_connection(streams, slot);
    if (is_rejection(err->code)) {
        rf_counter_add(&shared->counters.peer_streams_rejected, 1);
        if (rf_log_admit(&streams->rejection_log, rf_clock_ns(), 1, REJECTION_LOG_INTERVAL_S)) {
            rf_log(&shared->log, RF_LOG_WARN, "peer_rejected addr=%s error=\"%s\"",
                   rf_address_format(&before.address, address), err->text);
        }
    }
    if (before.stream >= 0 && find_stream(streams, before.name) == nullptr) {
        rf_counter_add(&shared->counters.peer_streams_lost, 1);
        rf_log(&shared->log, RF_LOG_INFO, "peer_disconnected id=%s reason=\"%s\"",
               RF_QUOTED(before.name), err->text);
    }
}

static bool grow_buffers(struct connection *connection, size_t capacity)
{
    uint8_t *input = realloc(connection->input, capacity);
    connection->input = input != nullptr ? input : connection->input;
    uint8_t *output = input != nullptr ? realloc(connection->output, capacity) : nullptr;
    if (output != nullptr) {
        connection->output = output;
        connection->capacity = capacity;
    }
    return output != nullptr;
}

/* Returns a free slot for a new connection. If too many handshakes in the same direction (incoming
 * or outgoing) are unfinished, it closes the oldest of those connections. So connections that never
 * finish their handshake cannot use up the slots that the peers need. */
static struct connection **find_slot(struct rf_peer_streams *streams, bool is_outgoing)
{
    struct connection **unused = nullptr;
    struct connection **oldest = nullptr;
    size_t count = 0;
    EACH_CONNECTION(slot, streams)
    {
        if (*slot == nullptr) {
            unused = unused != nullptr ? unused : slot;
        } else if ((*slot)->stream < 0 && (*slot)->is_outgoing == is_outgoing) {
            oldest = oldest == nullptr || (*slot)->opened_ns < (*oldest)->opened_ns ? slot : oldest;
            count++;
        }
    }
    if (count < RF_PEER_HANDSHAKES_MAX) {
        return unused;
    }
    close_connection(streams, oldest);
    return oldest;
}

/* Takes ownership of `fd`. Returns NULL if out of memory. */
static struct connection *add_connection(struct rf_peer_streams *streams, int fd, bool is_outgoing)
{
    struct connection **slot = find_slot(streams, is_outgoing);
    RF_ASSERT(slot != nullptr);
    struct connection *connection = *slot = calloc(1, sizeof(*connection));
    if (connection == nullptr) {
        (void)close(fd);
        return nullptr;
    }
    connection->fd = fd;
    connection->stream = -1;
    connection->is_outgoing = connection->is_connecting = is_outgoing;
    connection->opened_ns = rf_clock_ns();
    if (!grow_buffers(connection, RF_PEER_PREFACE_SIZE + RF_PEER_HELLO_SIZE_MAX) ||
        rf_peer_framing_init(&connection->framing, rf_gossip_label(streams->gossip)) < 0) {
        close_connection(streams, slot);
        return nullptr;
    }
    rf_socket_no_delay(fd);
    memcpy(connection->output, connection->framing.ours, RF_PEER_PREFACE_SIZE);
    connection->output_size = RF_PEER_PREFACE_SIZE;
    return connection;
}

/* ---- the handshake ---- */

static const struct rf_gossip_registry *find_registry(const struct rf_peer_streams *streams,
                                                      const char *name)
{
    for (size_t i = 0; i < streams->registries.count; i++) {
        if (strcmp(streams->registries.items[i].name, name) == 0) {
            return &streams->registries.items[i];
        }
    }
    return nullptr;
}

static size_t write_hello(struct rf_peer_streams *streams, struct connection *connection)
{
    const struct rf_gossip_registry *own = find_registry(streams, streams->name);
    struct rf_address address = own != nullptr ? own->address : (struct rf_address){};
    const struct rf_slice label = connection->framing.label;
    uint8_t label_bytes[UINT8_MAX];
    RF_ASSERT(label.size <= sizeof(label_bytes));
    if (label.size > 0) {
        memcpy(label_bytes, label.data, label.size);
    }
    RfPeer__Hello hello = RF_PEER__HELLO__INIT;
    hello.from = streams->name;
    hello.to = connection->name;
    hello.run = streams->run;
    hello.label = (ProtobufCBinaryData){label.size, label_bytes};
    hello.ip = (ProtobufCBinaryData){address.ip_size, address.ip};
    hello.port = address.port;
    RfPeer__Message message = RF_PEER__MESSAGE__INIT;
    message.hello = &hello;
    return rf_peer__message__pack(&message, streams->message);
}

/* Validates the peer's Hello message. The Hello must name this registry as its recipient. On an
 * outgoing connection, its sender must be the registry that was dialed. Without these checks, a
 * registry of another cluster that has taken over a peer's address could link the two clusters. */
static int check_hello(const struct rf_peer_streams *streams, const struct connection *connection,
                       const RfPeer__Hello *hello, struct rf_error *err)
{
    if (hello == nullptr) {
        return rf_error_set(err, RF_EMALFORMED, "the stream does not start with a Hello");
    }
    if (!rf_slice_equal(rf_slice(hello->label.data, hello->label.len), connection->framing.label)) {
        return rf_error_set(err, RF_EAUTH, "%s has another gossip label", RF_QUOTED(hello->from));
    }
    if (strcmp(hello->to, streams->name) != 0 ||
        (connection->is_outgoing && strcmp(hello->from, connection->name) != 0)) {
        return rf_error_set(err, -EHOSTDOWN, "the address belongs to another registry now");
    }
    return 0;
}

static void close_duplicates(struct rf_peer_streams *streams, const struct connection *newest)
{
    EACH_CONNECTION(slot, streams)
    {
        const struct connection *other = *slot;
        if (other != nullptr && other != newest && strcmp(other->name, newest->name) == 0 &&
            (other->is_connecting ||
             (other->stream >= 0 && other->run == newest->run && streams->run < newest->run))) {
            close_connection(streams, slot);
        }
    }
}

static int open_stream(struct rf_peer_streams *streams, struct connection *connection,
                       const RfPeer__Hello *hello, struct rf_error *err)
{
    const bool is_first = find_stream(streams, hello->from) == nullptr;
    const int stream = rf_leases_open(rf_lease_lock(streams->shared), hello->from, hello->run, err);
    rf_lease_unlock(streams->shared);
    if (stream < 0) {
        return stream;
    }
    connection->stream = stream;
    connection->run = hello->run;
    snprintf(connection->name, sizeof(connection->name), "%s", hello->from);
    connection->address = (struct rf_address){.port = (uint16_t)hello->port};
    if (hello->ip.len == 4 || hello->ip.len == 16) {
        connection->address.ip_size = (uint8_t)hello->ip.len;
        memcpy(connection->address.ip, hello->ip.data, hello->ip.len);
        rf_gossip_reconnect(streams->gossip, &connection->address);
    }
    close_duplicates(streams, connection);
    if (is_first) {
        rf_counter_add(&streams->shared->counters.peer_streams_opened, 1);
        rf_log(&streams->shared->log, RF_LOG_INFO, "peer_connected id=%s",
               RF_QUOTED(connection->name));
    }
    return 0;
}

/* ---- input and output ---- */

static int handle_message(struct rf_peer_streams *streams, struct connection *connection,
                          struct rf_slice bytes, struct rf_error *err)
{
    if (connection->stream >= 0) {
        rf_counter_add(&streams->shared->counters.plaintext_peer_frames,
                       connection->framing.is_plaintext);
        const int code =
            rf_leases_receive(rf_lease_lock(streams->shared), connection->stream, bytes, err);
        rf_lease_unlock(streams->shared);
        streams->has_received = true;
        return code;
    }
    RfPeer__Message *message = rf_peer__message__unpack(nullptr, bytes.size, bytes.data);
    const RfPeer__Hello *hello = message != nullptr ? message->hello : nullptr;
    int code = check_hello(streams, connection, hello, err);
    if (code == 0 && hello != nullptr) {
        code = open_stream(streams, connection, hello, err);
    }
    rf_peer__message__free_unpacked(message, nullptr);
    return code;
}

static int receive(struct rf_peer_streams *streams, struct connection *connection,
                   struct rf_error *err)
{
    const ssize_t size = recv(connection->fd, connection->input + connection->input_size,
                              connection->capacity - connection->input_size, 0);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
        return 0;
    }
    if (size <= 0) {
        return rf_error_set(err, -ECONNRESET, "%s", size == 0 ? "closed" : strerror(errno));
    }
    connection->input_size += (size_t)size;
    connection->received_ns = rf_clock_ns();
    size_t at = 0;
    int used;
    do {
        struct rf_slice message;
        used = rf_peer_frame_read(&connection->framing, streams->keyring,
                                  rf_slice(connection->input + at, connection->input_size - at),
                                  streams->message, &message, err);
        const int code = used > 0 && message.data != nullptr
                             ? handle_message(streams, connection, message, err)
                             : used;
        if (code < 0) {
            return code;
        }
        at += (size_t)used;
    } while (used > 0);
    connection->input_size -= at;
    memmove(connection->input, connection->input + at, connection->input_size);
    if (connection->stream >= 0 && connection->capacity < RF_PEER_FRAME_SIZE_MAX &&
        !grow_buffers(connection, RF_PEER_FRAME_SIZE_MAX)) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    return 0;
}

/* Writes the next message to send into streams->message. Returns its size, or 0 if there is nothing
 * to send. */
static size_t next_message(struct rf_peer_streams *streams, struct connection *connection)
{
    if (!connection->framing.has_preface || (connection->stream < 0 && !connection->is_outgoing)) {
        /* On an incoming connection, our Hello is sent only after a valid Hello has arrived. */
        return 0;
    }
    if (connection->framing.sent_count == 0) {
        return write_hello(streams, connection);
    }
    if (connection->stream < 0) {
        return 0;
    }
    const size_t size =
        rf_leases_send(rf_lease_lock(streams->shared), connection->stream, streams->message);
    rf_lease_unlock(streams->shared);
    return size;
}

static int flush(struct rf_peer_streams *streams, struct connection *connection,
                 struct rf_error *err)
{
    connection->has_more = true;
    for (int i = 0; i < FRAMES_PER_TURN; i++) {
        if (connection->output_sent == connection->output_size) {
            const size_t size = next_message(streams, connection);
            if (size == 0) {
                connection->has_more = false;
                return 0;
            }
            const int frame_size =
                rf_peer_frame_write(&connection->framing, streams->keyring,
                                    rf_slice(streams->message, size), connection->output);
            if (frame_size < 0) {
                return rf_error_set(err, frame_size, "encryption failed");
            }
            connection->output_size = (size_t)frame_size;
            connection->output_sent = 0;
        }
        const ssize_t sent = send(connection->fd, connection->output + connection->output_sent,
                                  connection->output_size - connection->output_sent, MSG_NOSIGNAL);
        if (sent < 0) {
            return errno == EAGAIN || errno == EINTR
                       ? 0
                       : rf_error_set(err, -ECONNRESET, "%s", strerror(errno));
        }
        connection->output_sent += (size_t)sent;
    }
    return 0;
}

static int check_timeout(struct rf_peer_streams *streams, const struct connection *connection,
                         struct rf_error *err)
{
    bool is_timed_out;
    if (connection->stream >= 0) {
        is_timed_out = rf_leases_is_timed_out(rf_lease_lock(streams->shared), connection->stream);
        rf_lease_unlock(streams->shared);
    } else {
        is_timed_out =
            rf_clock_ns() - connection->opened_ns >=
            (connection->is_connecting ? CONNECT_TIMEOUT_MS : HANDSHAKE_TIMEOUT_MS) * RF_MS;
    }
    return is_timed_out
               ? rf_error_set(err, -ETIMEDOUT, "no heartbeat for %d ms", RF_LEASES_SILENCE_MS)
               : 0;
}

/* ---- dialing ---- */

static bool needs_dial(struct rf_peer_streams *streams, size_t index, uint64_t now_ns)
{
    const struct rf_gossip_registry *registry = &streams->registries.items[index];
    const bool is_wanted = rf_member_state_is_running(registry->state) ||
                           streams->status.connected_count < streams->status.size;
    if ((!is_wanted && registry->state == RF_MEMBER_LEFT) ||
        strcmp(registry->name, streams->name) == 0 ||
        now_ns < streams->dial_ns[index] +
                     (is_wanted ? DIAL_INTERVAL_MS : DIAL_INTERVAL_IDLE_MS) * RF_MS) {
        return false;
    }
    EACH_CONNECTION(slot, streams)
    {
        const struct connection *connection = *slot;
        if (connection != nullptr && !connection->is_connecting &&
            strcmp(connection->name, registry->name) == 0 &&
            (connection->stream < 0 ||
             now_ns < connection->received_ns + RF_LEASES_OVERDUE_MS * RF_MS)) {
            return false;
        }
    }
    return true;
}

/* Starts an outgoing connection, or returns NULL. A failure is not logged, because gossip already
 * reports unreachable registries. The address is dialed again soon. */
static struct connection *dial(struct rf_peer_streams *streams, const struct rf_address *target)
{
    const int fd = rf_connect_start(target, nullptr);
    struct connection *connection = fd >= 0 ? add_connection(streams, fd, true) : nullptr;
    if (connection != nullptr) {
        connection->address = *target;
    }
    return connection;
}

static bool was_reached(const struct rf_peer_streams *streams, const struct rf_address *address)
{
    for (size_t i = 0; i < RF_GOSSIP_SILENT_SEEDS_MAX; i++) {
        if (rf_address_equal(&streams->reached[i].address, address)) {
            return rf_clock_ns() < streams->reached[i].until_ns;
        }
    }
    return false;
}

/* While this registry cannot reach a majority of the registries, opens test connections to the
 * seeds that have never answered gossip. A registry that started during a partition knows the other
 * registries only as seeds, and gossip retries seeds with a growing delay. When a test connection
 * succeeds, finish_seed makes gossip retry that seed at once. */
static void dial_seeds(struct rf_peer_streams *streams, uint64_t now_ns)
{
    if (streams->status.has_majority || now_ns < streams->seeds_dial_ns) {
        return;
    }
    struct rf_address seeds[RF_GOSSIP_SILENT_SEEDS_MAX];
    /* Dial no seed on the first call, because gossip has just started and is contacting the seeds
     * itself. */
    const bool is_first = streams->seeds_dial_ns == 0;
    const size_t count = is_first ? 0 : rf_gossip_silent_seeds(streams->gossip, seeds);
    streams->seeds_dial_ns = now_ns + DIAL_INTERVAL_MS * RF_MS;
    for (size_t i = 0; i < count; i++) {
        struct connection *connection =
            was_reached(streams, &seeds[i]) ? nullptr : dial(streams, &seeds[i]);
        if (connection != nullptr) {
            connection->is_to_seed = true;
        }
    }
}

static void finish_seed(struct rf_peer_streams *streams, struct connection **slot, bool is_reached)
{
    if (is_reached) {
        memmove(&streams->reached[1], &streams->reached[0],
                sizeof(streams->reached) - sizeof(streams->reached[0]));
        streams->reached[0] =
            (struct reached_seed){(*slot)->address, rf_clock_ns() + DIAL_INTERVAL_IDLE_MS * RF_MS};
        rf_gossip_reconnect(streams->gossip, &(*slot)->address);
    }
    close_connection(streams, slot);
}

static void dial_all(struct rf_peer_streams *streams)
{
    const uint64_t now_ns = rf_clock_ns();
    for (size_t i = 0; i < streams->registries.count; i++) {
        if (needs_dial(streams, i, now_ns)) {
            streams->dial_ns[i] = now_ns;
            const struct rf_gossip_registry *registry = &streams->registries.items[i];
            struct connection *connection = dial(streams, &registry->address);
            if (connection != nullptr) {
                snprintf(connection->name, sizeof(connection->name), "%s", registry->name);
            }
        }
    }
    dial_seeds(streams, now_ns);
}

/* Tells gossip to contact a connected peer that gossip considers failed or does not know. After a
 * partition, gossip would otherwise take half a minute to try again. */
static void hint_gossip(struct rf_peer_streams *streams, struct connection *connection)
{
    if (connection->stream < 0 || connection->address.ip_size == 0 ||
        connection->received_ns < connection->reconnect_ns) {
        return;
    }
    connection->reconnect_ns = connection->received_ns + RECONNECT_INTERVAL_MS * RF_MS;
    const struct rf_gossip_registry *registry = find_registry(streams, connection->name);
    if (registry == nullptr || registry->state == RF_MEMBER_FAILED) {
        rf_gossip_reconnect(streams->gossip, &connection->address);
    }
}

/* ---- the thread ---- */

static void take_inbox(struct rf_peer_streams *streams)
{
    int accepted[RF_PEER_HANDSHAKES_MAX];
    pthread_mutex_lock(&streams->inbox_mutex);
    const size_t count = streams->accepted_count;
    memcpy(accepted, streams->accepted, count * sizeof(accepted[0]));
    streams->accepted_count = 0;
    if (streams->has_next_registries) {
        streams->has_next_registries = false;
        streams->registries = streams->next_registries;
        memset(streams->dial_ns, 0, sizeof(streams->dial_ns));
    }
    pthread_mutex_unlock(&streams->inbox_mutex);
    for (size_t i = 0; i < count; i++) {
        struct connection *connection = add_connection(streams, accepted[i], false);
        struct sockaddr_storage peer = {};
        socklen_t size = sizeof(peer);
        if (connection != nullptr &&
            getpeername(accepted[i], (struct sockaddr *)&peer, &size) == 0) {
            rf_address_from_sockaddr((const struct sockaddr *)&peer, &connection->address);
        }
    }
}

static void report_status(struct rf_peer_streams *streams)
{
    struct rf_lease_shared *shared = streams->shared;
    const struct rf_leases *leases = rf_lease_lock(shared);
    struct rf_lease_view view;
    const bool has_changes = rf_leases_peek_change(leases, &view);
    const struct rf_leases_status status = rf_leases_status(leases);
    const uint64_t checks_version = rf_leases_checks_version(leases);
    rf_lease_unlock(shared);
    const struct rf_leases_status *before = &streams->status;
    const uint32_t threshold = status.settings.panic_threshold.percent;
    const bool is_new_threshold = threshold != before->settings.panic_threshold.percent;
    if (is_new_threshold) {
        rf_log(&shared->log, RF_LOG_INFO, "panic_threshold percent=%u", threshold);
    }
    if (has_changes || is_new_threshold || status.drains_version != before->drains_version ||
        !rf_freshness_is_equal(status.freshness, before->freshness) ||
        (streams->has_received && atomic_load(&shared->has_waiting_writes))) {
        rf_lease_wake(shared, RF_THREAD_RECONCILER);
    }
    if (checks_version != streams->checks_version) {
        rf_lease_wake(shared, RF_THREAD_CHECKS);
    }
    if (before->size == 0 || status.holds_failures != before->holds_failures ||
        status.has_majority != before->has_majority ||
        status.absences_count != before->absences_count) {
        rf_gossip_set_isolation(
            streams->gossip, (struct rf_gossip_isolation){.holds_failures = status.holds_failures,
                                                          .is_monitoring = !status.has_majority,
                                                          .absences_count = status.absences_count});
    }
    if (status.settings.size.stamp != 0 &&
        (status.size != before->size || before->settings.size.stamp == 0)) {
        rf_log(&shared->log, RF_LOG_INFO, "cluster_size size=%u", status.size);
    }
    rf_counter_set(&shared->counters.cluster_size, status.size);
    const uint32_t majority = status.size / 2 + 1;
    rf_counter_set(&shared->counters.failure_tolerance,
                   status.heard_count > majority ? status.heard_count - majority : 0);
    rf_counter_set(&shared->counters.registries_heard, status.heard_count);
    rf_counter_set(&shared->counters.registries_connected, status.connected_count);
    rf_counter_set(&shared->counters.registries_differing, status.differing_count);
    if (shared->backends_count == 1) { /* otherwise etcd reports these */
        rf_counter_set(&shared->counters.leases_held, status.own_count);
        rf_lease_report_holds(shared, status.holds_count);
    }
    streams->status = status;
    streams->checks_version = checks_version;
    streams->has_received = false;
}

static void wait_and_receive(struct rf_peer_streams *streams)
{
    struct pollfd fds[1 + RF_PEER_FDS_MAX];
    struct connection **slots[1 + RF_PEER_FDS_MAX];
    nfds_t count = 1;
    EACH_CONNECTION(slot, streams)
    {
        if (*slot != nullptr) {
            const bool has_output = (*slot)->has_more || (*slot)->is_connecting;
            slots[count] = slot;
            fds[count++] = (struct pollfd){.fd = (*slot)->fd,
                                           .events = has_output ? POLLIN | POLLOUT : POLLIN};
        }
    }
    rf_loop_wait(&streams->shared->loops[RF_THREAD_STREAMS], fds, count,
                 rf_clock_ns() + RF_LEASES_TICK_MS * RF_MS);
    /* If memory is short, the old encryption keys stay in use until the next iteration. */
    const int code =
        rf_gossip_keyring_update(streams->gossip, &streams->keyring_generation, &streams->keyring);
    (void)code;
    for (nfds_t i = 1; i < count; i++) {
        struct rf_error err = {};
        /* close_duplicates may have emptied the slot earlier in this loop. */
        if (fds[i].revents == 0 || *slots[i] == nullptr) {
            continue;
        }
        if ((*slots[i])->is_to_seed) {
            finish_seed(streams, slots[i], (fds[i].revents & POLLERR) == 0);
            continue;
        }
        (*slots[i])->is_connecting = false; /* if the connect failed, receive() reports it */
        if (fds[i].revents != POLLOUT && receive(streams, *slots[i], &err) < 0) {
            fail(streams, slots[i], &err);
        }
    }
}

static void *run(void *context)
{
    struct rf_peer_streams *streams = context;
    while (rf_loop_continues(&streams->shared->loops[RF_THREAD_STREAMS])) {
        take_inbox(streams);
        EACH_CONNECTION(slot, streams)
        {
            struct rf_error err = {};
            if (*slot == nullptr) {
                continue;
            }
            hint_gossip(streams, *slot);
            if (check_timeout(streams, *slot, &err) < 0 ||
                (!(*slot)->is_connecting && flush(streams, *slot, &err) < 0)) {
                fail(streams, slot, &err);
            }
        }
        report_status(streams);
        dial_all(streams);
        const uint64_t now_ns = rf_clock_ns();
        if (now_ns < atomic_load(&streams->shared->catalogs->expires_ns)) {
            /* Lookups detect a pause of the process by finding the catalog expired. The catalog has
             * not expired here, so there was no long pause. This thread extends the expiry time,
             * because the reconciler thread may be too busy to do so in time. */
            rf_lease_renew_catalog(streams->shared, now_ns);
        } else {
            rf_lease_wake(streams->shared, RF_THREAD_RECONCILER);
        }
        wait_and_receive(streams);
    }
    return nullptr;
}

struct rf_peer_streams *rf_peer_streams_new(struct rf_lease_shared *shared, const char *name,
                                            uint64_t run)
{
    struct rf_peer_streams *streams = calloc(1, sizeof(*streams));
    if (streams != nullptr) {
        streams->shared = shared;
        snprintf(streams->name, sizeof(streams->name), "%s", name);
        streams->run = run;
        pthread_mutex_init(&streams->inbox_mutex, nullptr); /* cannot fail with no attributes */
    }
    return streams;
}

void rf_peer_streams_accept(struct rf_peer_streams *streams, int fd)
{
    pthread_mutex_lock(&streams->inbox_mutex);
    if (streams->accepted_count < RF_PEER_HANDSHAKES_MAX) {
        streams->accepted[streams->accepted_count++] = fd;
    } else {
        (void)close(fd); /* the peer will dial again */
    }
    pthread_mutex_unlock(&streams->inbox_mutex);
    rf_lease_wake(streams->shared, RF_THREAD_STREAMS);
}

void rf_peer_streams_set_registries(struct rf_peer_streams *streams,
                                    const struct rf_gossip_registries *registries)
{
    pthread_mutex_lock(&streams->inbox_mutex);
    streams->next_registries = *registries;
    streams->has_next_registries = true;
    pthread_mutex_unlock(&streams->inbox_mutex);
    rf_lease_wake(streams->shared, RF_THREAD_STREAMS);
}

int rf_peer_streams_start(struct rf_peer_streams *streams, struct rf_gossip *gossip,
                          struct rf_error *err)
{
    streams->gossip = gossip;
    return rf_loop_start(&streams->shared->loops[RF_THREAD_STREAMS], "peers", run, streams, err);
}

void rf_peer_streams_free(struct rf_peer_streams *streams)
{
    if (streams == nullptr) {
        return;
    }
    EACH_CONNECTION(slot, streams)
    {
        if (*slot != nullptr) {
            close_connection(streams, slot);
        }
    }
    while (streams->accepted_count > 0) {
        (void)close(streams->accepted[--streams->accepted_count]);
    }
    rf_keyring_free(streams->keyring);
    pthread_mutex_destroy(&streams->inbox_mutex);
    free(streams);
}
