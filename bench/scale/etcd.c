/* SPDX-License-Identifier: MIT
 *
 * etcd.c - a cluster of etcd nodes, driven by gRPC. A member is a lease and the key /GROUP/ID. The
 * watches of a connection share one stream, as in etcd's own client, and so do its renewals.
 */
#include <errno.h>
#include <etcd.pb-c.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "bench/scale/cluster.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/encoding/bytes.h"

constexpr int FIRST_PORT = 23790; /* below the ephemeral ports */
constexpr int PREFIX_SIZE = 5;    /* of a gRPC message */
constexpr int TEXT_SIZE = 256;
constexpr int WINDOW_SIZE = 1 << 30;
constexpr int RETRY_MS = 10;

constexpr int GRPC_OK = 0;
constexpr int GRPC_EXHAUSTED = 8;
constexpr int GRPC_PRECONDITION = 9;
constexpr int GRPC_UNAVAILABLE = 14;

enum method { GRANT, KEEP_ALIVE, PUT, RANGE, WATCH, STATUS, MEMBER_ADD };

static const char *const paths[] = {
    [GRANT] = "/etcdserverpb.Lease/LeaseGrant",
    [KEEP_ALIVE] = "/etcdserverpb.Lease/LeaseKeepAlive",
    [PUT] = "/etcdserverpb.KV/Put",
    [RANGE] = "/etcdserverpb.KV/Range",
    [WATCH] = "/etcdserverpb.Watch/Watch",
    [STATUS] = "/etcdserverpb.Maintenance/Status",
    [MEMBER_ADD] = "/etcdserverpb.Cluster/MemberAdd",
};

/* Answers of STATUS. */
enum { NO_LEADER, FOLLOWER, LEADER };

struct call {
    enum method method;
    int32_t stream;             /* 0: none yet */
    uint8_t request[TEXT_SIZE]; /* the last message, with its prefix */
    size_t request_size, sent_size;
};

/* A connection, its stream of renewals, and its only other call. */
struct session {
    nghttp2_session *http2;
    struct call call, renewals;
    enum method received; /* the method of the stream whose data is being processed */
    uint64_t answer;
    long status; /* -1: none yet */
    char message[TEXT_SIZE];
};

static bool is_stream(const struct call *call)
{
    return call->method == WATCH || call->method == KEEP_ALIVE;
}

/* ---- requests ---- */

/* One system call for all frames, as a gRPC library would make. */
static void flush(struct rf_bench_link *link)
{
    const struct session *session = link->session;
    uint8_t out[4 * TEXT_SIZE];
    size_t out_size = 0;
    const uint8_t *frame;
    ssize_t size;
    while ((size = nghttp2_session_mem_send(session->http2, &frame)) > 0) {
        if ((size_t)size > sizeof(out) - out_size) {
            rf_bench_link_send(link, out, out_size);
            rf_bench_link_send(link, frame, (size_t)size);
            out_size = 0;
        } else {
            memcpy(out + out_size, frame, (size_t)size);
            out_size += (size_t)size;
        }
    }
    if (size < 0) {
        rf_bench_cluster_fail(link->cluster, -EIO, "HTTP/2: %s", nghttp2_strerror((int)size));
    } else if (out_size > 0) {
        rf_bench_link_send(link, out, out_size);
    }
}

static ssize_t on_request_wanted(nghttp2_session *http2, int32_t stream, uint8_t *out, size_t size,
                                 uint32_t *flags, nghttp2_data_source *source, void *user)
{
    (void)http2, (void)stream, (void)user;
    struct call *call = source->ptr;
    const size_t left = call->request_size - call->sent_size;
    if (left == 0 && is_stream(call)) {
        return NGHTTP2_ERR_DEFERRED;
    }
    size = MIN(size, left);
    memcpy(out, call->request + call->sent_size, size);
    call->sent_size += size;
    if (size == left && !is_stream(call)) {
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    return (ssize_t)size;
}

static nghttp2_nv field(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

/* Opens a stream for call->request. */
static void submit(struct rf_bench_link *link, struct call *call)
{
    struct session *session = link->session;
    const nghttp2_nv fields[] = {
        field(":method", "POST"),
        field(":scheme", "http"),
        field(":path", paths[call->method]),
        field(":authority", "localhost"),
        field("content-type", "application/grpc"),
        field("te", "trailers"),
    };
    const nghttp2_data_provider body = {{.ptr = call}, on_request_wanted};
    call->sent_size = 0;
    session->status = -1;
    session->message[0] = '\0';
    call->stream =
        nghttp2_submit_request(session->http2, nullptr, fields, RF_COUNTOF(fields), &body, nullptr);
    if (call->stream < 0) {
        rf_bench_cluster_fail(link->cluster, -EIO, "HTTP/2: %s", nghttp2_strerror(call->stream));
    }
}

/* `message` is NULL for an empty one. Names are short enough that each message fits. */
static void prepare(struct call *call, enum method method, const ProtobufCMessage *message)
{
    const size_t size =
        message != nullptr ? protobuf_c_message_pack(message, call->request + PREFIX_SIZE) : 0;
    rf_store_be32(call->request + 1, (uint32_t)size);
    call->request_size = PREFIX_SIZE + size;
    call->sent_size = 0;
    call->method = method;
}

static void call(struct rf_bench_link *link, enum method method, const ProtobufCMessage *message)
{
    if (rf_bench_cluster_is_ok(link->cluster)) {
        struct session *session = link->session;
        link->is_busy = true;
        prepare(&session->call, method, message);
        submit(link, &session->call);
    }
}

static void call_put(struct rf_bench_link *link)
{
    const struct rf_bench_lease *member = link->member;
    char key[2 * RF_BENCH_NAME_SIZE + 2], value[2 * RF_BENCH_NAME_SIZE], addr[RF_BENCH_NAME_SIZE];
    snprintf(key, sizeof(key), "/%s/%s", member->group, member->id);
    snprintf(value, sizeof(value), "%s %u " RF_BENCH_META, rf_bench_lease_addr(member, addr),
             member->weight);
    Etcd__Put put = ETCD__PUT__INIT;
    put.key = key;
    put.value = value;
    put.lease = member->number;
    call(link, PUT, &put.base);
}

static void flush_if_ok(struct rf_bench_link *link)
{
    if (rf_bench_cluster_is_ok(link->cluster)) {
        flush(link);
    }
}

static void send_write(struct rf_bench_link *link)
{
    if (link->member->stored_ns == 0) {
        Etcd__Grant grant = ETCD__GRANT__INIT;
        grant.ttl = RF_LEASE_TTL_S_DEFAULT;
        grant.id = link->member->number;
        call(link, GRANT, &grant.base);
    } else {
        call_put(link);
    }
    flush_if_ok(link);
}

static void send_count(struct rf_bench_link *link)
{
    char first[] = "/", end[] = "0";
    Etcd__Range range = ETCD__RANGE__INIT;
    range.key = first;
    range.range_end = end;
    range.serializable = true; /* from this node's own copy */
    range.count_only = true;
    call(link, RANGE, &range.base);
    flush_if_ok(link);
}

/* The unanswered messages of a stream fit its flow control window, so each is sent at once. */
static void send_message(struct rf_bench_link *link, struct call *stream, enum method method,
                         const ProtobufCMessage *message)
{
    const struct session *session = link->session;
    prepare(stream, method, message);
    if (stream->stream == 0) {
        submit(link, stream);
    } else {
        (void)nghttp2_session_resume_data(session->http2, stream->stream); /* it is deferred */
    }
    flush_if_ok(link);
}

static void send_renewal(struct rf_bench_link *link, struct rf_bench_lease *member)
{
    struct session *session = link->session;
    Etcd__KeepAlive keep_alive = ETCD__KEEP_ALIVE__INIT;
    keep_alive.id = member->number;
    send_message(link, &session->renewals, KEEP_ALIVE, &keep_alive.base);
}

static void send_watch(struct rf_bench_link *link, const char *group, uint32_t watcher)
{
    char first[RF_BENCH_NAME_SIZE + 2], end[RF_BENCH_NAME_SIZE + 2];
    snprintf(first, sizeof(first), "/%s/", group);
    snprintf(end, sizeof(end), "/%s0", group);
    Etcd__Create create = ETCD__CREATE__INIT;
    create.key = first;
    create.range_end = end;
    create.watch_id = (int64_t)watcher + 1;
    Etcd__Watch watch = ETCD__WATCH__INIT;
    watch.create = &create;
    if (rf_bench_cluster_is_ok(link->cluster)) {
        struct session *session = link->session;
        send_message(link, &session->call, WATCH, &watch.base);
    }
}

/* ---- replies ---- */

static void take_events(struct rf_bench_link *link, const Etcd__WatchReply *reply)
{
    const uint64_t watcher = (uint64_t)reply->watch_id - 1;
    if (reply->canceled) {
        rf_bench_cluster_fail(link->cluster, -EIO, "a watch was cancelled");
    }
    rf_bench_cluster_notify(link->cluster, watcher, rf_slice("", 0));
    for (size_t i = 0; i < reply->n_events; i++) {
        const Etcd__Pair *pair = reply->events[i]->pair;
        if (pair != nullptr) {
            rf_bench_cluster_notify(link->cluster, watcher, rf_slice_text(pair->value));
        }
    }
}

static uint64_t take_status(struct rf_bench_cluster *cluster, const Etcd__StatusReply *reply)
{
    snprintf(cluster->version, sizeof(cluster->version), "%s", reply->version);
    if (reply->header == nullptr || reply->leader == 0) {
        return NO_LEADER;
    }
    return reply->leader == reply->header->member_id ? LEADER : FOLLOWER;
}

static void take_reply(struct rf_bench_link *link, enum method method, struct rf_slice data)
{
    static const ProtobufCMessageDescriptor *const types[MEMBER_ADD + 1] = {
        [KEEP_ALIVE] = &etcd__keep_alive_reply__descriptor,
        [RANGE] = &etcd__range_reply__descriptor,
        [WATCH] = &etcd__watch_reply__descriptor,
        [STATUS] = &etcd__status_reply__descriptor,
    };
    struct session *session = link->session;
    if (types[method] == nullptr) {
        session->answer = link->answer + 1;
        return;
    }
    void *reply = protobuf_c_message_unpack(types[method], nullptr, data.size, data.data);
    if (reply == nullptr) {
        rf_bench_cluster_fail(link->cluster, RF_EMALFORMED, "%s: a malformed reply", paths[method]);
        return;
    }
    if (method == WATCH) {
        take_events(link, reply);
    } else if (method == KEEP_ALIVE) {
        const Etcd__KeepAliveReply *renewal = reply;
        rf_bench_cluster_renewed(link->cluster, (uint64_t)renewal->id, renewal->ttl > 0);
    } else if (method == STATUS) {
        session->answer = take_status(link->cluster, reply);
    } else {
        session->answer = (uint64_t)((const Etcd__RangeReply *)reply)->count;
    }
    protobuf_c_message_free_unpacked(reply, nullptr);
}

static size_t take_message(struct rf_bench_link *link, struct rf_slice data)
{
    if (data.size < PREFIX_SIZE || data.size - PREFIX_SIZE < rf_load_be32(data.data + 1)) {
        return 0;
    }
    const size_t size = rf_load_be32(data.data + 1);
    const struct session *session = link->session;
    take_reply(link, session->received, rf_slice(data.data + PREFIX_SIZE, size));
    return PREFIX_SIZE + size;
}

static int on_data(nghttp2_session *http2, uint8_t flags, int32_t stream, const uint8_t *data,
                   size_t size, void *link)
{
    (void)http2, (void)flags;
    /* The streams can share the input buffer: only watches have replies longer than a frame. */
    struct session *session = ((struct rf_bench_link *)link)->session;
    session->received = stream == session->renewals.stream ? KEEP_ALIVE : session->call.method;
    rf_bench_link_split(link, rf_slice(data, size), take_message);
    return 0;
}

static int on_header(nghttp2_session *http2, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                     void *link)
{
    (void)http2, (void)frame, (void)name_size, (void)value_size, (void)flags; /* NULs follow */
    struct session *session = ((struct rf_bench_link *)link)->session;
    if (strcmp((const char *)name, "grpc-status") == 0) {
        session->status = strtol((const char *)value, nullptr, 10);
    } else if (strcmp((const char *)name, "grpc-message") == 0) {
        snprintf(session->message, sizeof(session->message), "%s", (const char *)value);
    }
    return 0;
}

static int on_close(nghttp2_session *http2, int32_t stream, uint32_t error, void *user)
{
    (void)http2, (void)error; /* a call that was reset has no status */
    struct rf_bench_link *link = user;
    struct session *session = link->session;
    struct call *call = stream == session->renewals.stream ? &session->renewals : &session->call;
    /* A repeated call finds that its first attempt has succeeded after all. */
    const bool is_done = session->status == GRPC_OK || session->status == GRPC_PRECONDITION;
    const bool is_transient =
        session->status == GRPC_UNAVAILABLE || session->status == GRPC_EXHAUSTED;
    if (is_stream(call) || !(is_done || is_transient)) {
        rf_bench_cluster_fail(link->cluster, -EIO, "%s: gRPC status %ld: %s", paths[call->method],
                              session->status, session->message);
    } else if (is_transient) {
        rf_clock_sleep(RETRY_MS * RF_MS);
        submit(link, call);
    } else if (call->method == GRANT) {
        call_put(link);
    } else {
        rf_bench_link_finish(link, session->answer);
    }
    return 0;
}

static void receive(struct rf_bench_link *link, struct rf_slice data)
{
    const struct session *session = link->session;
    const ssize_t used = nghttp2_session_mem_recv(session->http2, data.data, data.size);
    if (used < 0) {
        rf_bench_cluster_fail(link->cluster, -EIO, "HTTP/2: %s", nghttp2_strerror((int)used));
    }
    flush_if_ok(link);
}

/* ---- connections ---- */

static void open_link(struct rf_bench_link *link)
{
    static const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE,
                                                  WINDOW_SIZE};
    struct session *session = calloc(1, sizeof(*session));
    nghttp2_session_callbacks *callbacks = nullptr;
    bool is_open = session != nullptr && nghttp2_session_callbacks_new(&callbacks) == 0;
    link->session = session;
    if (is_open) {
        nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
        is_open = nghttp2_session_client_new(&session->http2, callbacks, link) == 0 &&
                  nghttp2_submit_settings(session->http2, 0, &window, 1) == 0 &&
                  nghttp2_session_set_local_window_size(session->http2, 0, 0, WINDOW_SIZE) == 0;
        nghttp2_session_callbacks_del(callbacks);
    }
    if (!is_open) {
        rf_bench_cluster_fail(link->cluster, -ENOMEM, "a connection: out of memory");
    }
    flush_if_ok(link);
}

static void close_link(struct rf_bench_link *link)
{
    struct session *session = link->session;
    nghttp2_session_del(session->http2);
    free(session);
}

/* ---- nodes ---- */

/*
 * The nodes must know each other's ports before they start. A loopback address that derives from
 * our process id has all of its ports free.
 */
static void format_url(char ret_url[RF_BENCH_NAME_SIZE], size_t node, bool is_peer)
{
    const unsigned pid = (unsigned)getpid();
    snprintf(ret_url, RF_BENCH_NAME_SIZE, "http://127.%u.%u.%u:%zu", 128 + (pid >> 16 & 63),
             pid >> 8 & 255, pid & 255, FIRST_PORT + 2 * node + is_peer);
}

static void spawn_node(struct rf_bench_cluster *cluster, size_t node)
{
    const bool is_added = node == RF_BENCH_NODES;
    char name[24], url[RF_BENCH_NAME_SIZE], peer_url[RF_BENCH_NAME_SIZE], peers[2 * TEXT_SIZE];
    size_t size = 0;
    for (size_t i = 0; i < (size_t)RF_BENCH_NODES + is_added; i++) {
        format_url(url, i, true);
        size += (size_t)snprintf(peers + size, sizeof(peers) - size, "%sn%zu=%s", i > 0 ? "," : "",
                                 i, url);
    }
    snprintf(name, sizeof(name), "n%zu", node);
    format_url(url, node, false);
    format_url(peer_url, node, true);
    /* clang-format off */
    const char *const options[] = {
        "--name", name, "--logger", "zap", "--log-level", "error",
        "--listen-client-urls", url, "--advertise-client-urls", url,
        "--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url,
        "--initial-cluster", peers, "--initial-cluster-state", is_added ? "existing" : "new",
        "--strict-reconfig-check=false", /* it would refuse a node in the first seconds */
        nullptr,
    };
    /* clang-format on */
    rf_bench_cluster_spawn(cluster, node, options);
    snprintf(cluster->nodes[node].addr, RF_BENCH_NAME_SIZE, "%s", url + strlen("http://"));
}

static void await_node(struct rf_bench_cluster *cluster, size_t index)
{
    struct rf_bench_node *node = &cluster->nodes[index];
    struct rf_error err;
    if (rf_bench_cluster_is_ok(cluster) &&
        rf_bench_process_wait_server(&node->process, node->addr, &err) < 0) {
        rf_bench_cluster_fail(cluster, err.code, "%s", err.text);
    }
}

static uint64_t ask(struct rf_bench_cluster *cluster, size_t node, enum method method,
                    const ProtobufCMessage *message)
{
    struct rf_bench_link link;
    rf_bench_link_open(&link, cluster, node);
    call(&link, method, message);
    flush_if_ok(&link);
    const uint64_t answer = rf_bench_link_await(&link);
    rf_bench_link_close(&link);
    return answer;
}

static void start(struct rf_bench_cluster *cluster)
{
    for (size_t i = 0; i < RF_BENCH_NODES; i++) {
        spawn_node(cluster, i);
    }
    for (size_t i = 0; i < RF_BENCH_NODES; i++) {
        await_node(cluster, i);
    }
    size_t leader = 0;
    while (ask(cluster, leader, STATUS, nullptr) != LEADER && rf_bench_cluster_is_ok(cluster)) {
        leader = (leader + 1) % RF_BENCH_NODES;
        rf_clock_sleep(RETRY_MS * RF_MS);
    }
    const struct rf_bench_node first = cluster->nodes[0];
    cluster->nodes[0] = cluster->nodes[leader];
    cluster->nodes[leader] = first;
}

static void add_node(struct rf_bench_cluster *cluster)
{
    char url[RF_BENCH_NAME_SIZE];
    char *urls[] = {url};
    format_url(url, RF_BENCH_NODES, true);
    Etcd__MemberAdd add = ETCD__MEMBER_ADD__INIT;
    add.n_peer_urls = 1;
    add.peer_urls = urls;
    (void)ask(cluster, 0, MEMBER_ADD, &add.base);
    /*
     * The new node exits if the peer that it asks does not list it yet. A linearizable read returns
     * once a node has applied all earlier changes.
     */
    Etcd__Range range = ETCD__RANGE__INIT;
    range.key = url;
    for (size_t i = 1; i < RF_BENCH_NODES; i++) {
        (void)ask(cluster, i, RANGE, &range.base);
    }
    spawn_node(cluster, RF_BENCH_NODES);
    await_node(cluster, RF_BENCH_NODES);
}

const struct rf_bench_system rf_bench_etcd = {
    .renewal_ms = RF_LEASE_TTL_S_DEFAULT * 1000 / 3,
    .start = start,
    .add_node = add_node,
    .open = open_link,
    .close = close_link,
    .receive = receive,
    .write = send_write,
    .renew = send_renewal,
    .count = send_count,
    .watch = send_watch,
};
