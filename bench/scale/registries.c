/* SPDX-License-Identifier: MIT
 *
 * registries.c - a cluster of registries, driven by the binary protocol.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/scale/cluster.h"
#include "core/base/clock.h"
#include "core/wire/member.h"

constexpr int REQUEST_SIZE_MAX = 128;
constexpr int RETRY_MS = 1;
constexpr int WRITE_ID = 0; /* a renewal has its lease's number */

/* ---- nodes ---- */

static void start_node(struct rf_bench_cluster *cluster, size_t index)
{
    struct rf_bench_node *node = &cluster->nodes[index];
    char id[RF_BENCH_NAME_SIZE], port[16] = "";
    snprintf(id, sizeof(id), "bench-%zu", index);
    char urls[RF_BENCH_NODES * (RF_BENCH_NAME_SIZE + 8)];
    for (size_t i = 0, size = 0; cluster->store != nullptr && i < RF_BENCH_NODES; i++) {
        size += (size_t)snprintf(urls + size, sizeof(urls) - size, "%shttp://%s", i > 0 ? "," : "",
                                 cluster->store->nodes[(index + i) % RF_BENCH_NODES].addr);
    }
    /* clang-format off */
    const char *const options[] = {
        "-id", id, "-addr", "127.0.0.1:0", "-bind", "127.0.0.1:0", "-allow-leases",
        index == 0 ? "-cluster-size" : "-registries", index == 0 ? "3" : cluster->nodes[0].peer_addr,
        cluster->store != nullptr ? "-etcd" : nullptr, urls,
        nullptr,
    };
    /* clang-format on */
    rf_bench_cluster_spawn(cluster, index, options);
    struct rf_error err;
    if (rf_bench_cluster_is_ok(cluster) &&
        (rf_bench_process_wait_value(&node->process, "port", port, sizeof(port), &err) < 0 ||
         rf_bench_process_wait_value(&node->process, "bind", node->peer_addr,
                                     sizeof(node->peer_addr), &err) < 0)) {
        rf_bench_cluster_fail(cluster, err.code, "%s", err.text);
    }
    snprintf(node->addr, sizeof(node->addr), "127.0.0.1:%s", port);
}

static void start(struct rf_bench_cluster *cluster)
{
    (void)setenv("REGFAST_CONFIG", "none", 0); /* ignore an installed configuration file */
    (void)unsetenv("REGFAST_REGISTRIES");      /* never join a real cluster */
    for (size_t i = 0; i < RF_BENCH_NODES; i++) {
        start_node(cluster, i);
    }
}

static void add_node(struct rf_bench_cluster *cluster)
{
    start_node(cluster, RF_BENCH_NODES);
}

/* ---- requests ---- */

static void open_link(struct rf_bench_link *link)
{
    rf_bench_link_send(link, rf_wire_preface, sizeof(rf_wire_preface));
}

static void send_lease(struct rf_bench_link *link, struct rf_bench_lease *member, uint32_t id)
{
    char addr[RF_BENCH_NAME_SIZE];
    const struct rf_lease_request lease = {
        .op = RF_LEASE_PUT,
        .is_held = true,
        .sequence = ++member->sequence,
        .lease.member.group = member->group,
        .lease.member.id = member->id,
        .lease.member.instance = 1,
        .lease.member.addr = rf_bench_lease_addr(member, addr),
        .lease.member.meta = RF_BENCH_META,
        .lease.member.has_weight =
            member->weight != RF_REPLICAS_DEFAULT, /* as most clients send it */
        .lease.member.weight = member->weight,
        .lease.member.ttl_s = RF_LEASE_TTL_S_DEFAULT,
    };
    uint8_t frame[RF_WIRE_LEASE_REQUEST_SIZE_MAX];
    rf_bench_link_send(link, frame, rf_wire_lease_request_encode(frame, id, &lease));
}

static void send_write(struct rf_bench_link *link)
{
    link->is_busy = true;
    send_lease(link, link->member, WRITE_ID);
}

static void send_renewal(struct rf_bench_link *link, struct rf_bench_lease *member)
{
    send_lease(link, member, member->number);
}

static void send_count(struct rf_bench_link *link)
{
    uint8_t frame[REQUEST_SIZE_MAX];
    link->is_busy = true;
    rf_bench_link_send(link, frame, rf_wire_info_request_encode(frame, sizeof(frame), 0));
}

static void send_match(struct rf_bench_link *link, const char *group)
{
    uint8_t frame[REQUEST_SIZE_MAX];
    link->is_busy = true;
    rf_bench_link_send(link, frame,
                       rf_wire_match_request_encode(frame, sizeof(frame), 0, rf_slice_text(group),
                                                    rf_slice_text("key")));
}

static void send_watch(struct rf_bench_link *link, const char *group, uint32_t watcher)
{
    uint8_t frame[REQUEST_SIZE_MAX];
    const struct rf_wire_watch_request request = {.group = rf_slice_text(group)};
    rf_bench_link_send(link, frame,
                       rf_wire_watch_request_encode(frame, sizeof(frame), watcher, &request));
}

/* ---- replies ---- */

static void repeat_write(struct rf_bench_link *link)
{
    rf_clock_sleep(RETRY_MS * RF_MS);
    send_write(link);
}

static int take_write(struct rf_bench_link *link, struct rf_slice payload, struct rf_error *err)
{
    struct rf_wire_lease_reply reply;
    const int code = rf_wire_lease_reply_decode(payload.data, payload.size, &reply, err);
    if (code < 0) {
        return code;
    }
    if (reply.result == RF_WIRE_LEASE_CONFIRMED) {
        rf_bench_link_finish(link, link->answer + 1);
    } else if (reply.result == RF_WIRE_LEASE_UNCONFIRMED) {
        repeat_write(link);
    } else {
        return rf_error_set(err, -EIO, "%.*s", (int)reply.message.size,
                            (const char *)reply.message.data);
    }
    return 0;
}

/* A renewal that fails is not repeated before its next turn. */
static void take_renewal(struct rf_bench_link *link, const struct rf_wire_header *header,
                         struct rf_slice payload)
{
    struct rf_wire_lease_reply reply;
    const bool is_stored =
        rf_wire_is_answer(header->status) &&
        rf_wire_lease_reply_decode(payload.data, payload.size, &reply, nullptr) == 0 &&
        (reply.result == RF_WIRE_LEASE_CONFIRMED || reply.result == RF_WIRE_LEASE_UNCONFIRMED);
    rf_bench_cluster_renewed(link->cluster, header->request_id, is_stored);
}

static int take_count(struct rf_bench_link *link, struct rf_slice payload, struct rf_error *err)
{
    struct rf_wire_info_reply reply;
    const int code = rf_wire_info_reply_decode(payload.data, payload.size, &reply, err);
    if (code < 0) {
        return code;
    }
    /* The registries are members too. */
    const uint64_t own_count =
        RF_BENCH_NODES + (link->cluster->nodes[RF_BENCH_NODES].process.pid != 0);
    for (struct rf_wire_info entry; rf_wire_info_next(&reply.entries, &entry);) {
        if (rf_slice_equal_text(entry.name, "members") && entry.value.size == sizeof(uint64_t)) {
            const uint64_t count = rf_load_le64(entry.value.data);
            rf_bench_link_finish(link, count > own_count ? count - own_count : 0);
            return 0;
        }
    }
    return rf_error_set(err, RF_EMALFORMED, "INFO has no number of members");
}

static int take_match(struct rf_bench_link *link, struct rf_slice payload, struct rf_error *err)
{
    struct rf_wire_match_reply reply;
    const int code = rf_wire_match_reply_decode(payload.data, payload.size, &reply, err);
    if (code == 0) {
        rf_bench_link_finish(link, reply.version);
    }
    return code;
}

static int take_update(struct rf_bench_link *link, uint32_t watcher, struct rf_slice payload,
                       struct rf_error *err)
{
    struct rf_wire_watch_reply reply;
    const int code = rf_wire_watch_reply_decode(payload.data, payload.size, &reply, err);
    for (struct rf_wire_member change; code == 0 && rf_wire_watch_next(&reply.changes, &change);) {
        if (!change.is_removed) {
            rf_bench_cluster_notify(link->cluster, watcher, rf_slice_text(change.member.addr));
        }
    }
    return code;
}

static int take_reply(struct rf_bench_link *link, const struct rf_wire_header *header,
                      struct rf_slice payload, struct rf_error *err)
{
    if (header->op == RF_WIRE_REGISTER && header->request_id != WRITE_ID) {
        take_renewal(link, header, payload);
        return 0;
    }
    if (header->status == RF_WIRE_UNAVAILABLE && header->op == RF_WIRE_REGISTER) {
        repeat_write(link);
        return 0;
    }
    if (header->status == RF_WIRE_UNAVAILABLE && header->op == RF_WIRE_MATCH) {
        rf_bench_link_finish(link, 0);
        return 0;
    }
    if (!rf_wire_is_answer(header->status)) {
        return rf_error_set(err, -EIO, "%.*s", (int)payload.size, (const char *)payload.data);
    }
    switch (header->op) {
    case RF_WIRE_REGISTER:
        return take_write(link, payload, err);
    case RF_WIRE_INFO:
        return take_count(link, payload, err);
    case RF_WIRE_MATCH:
        return take_match(link, payload, err);
    default:
        return take_update(link, header->request_id, payload, err);
    }
}

static size_t take_frame(struct rf_bench_link *link, struct rf_slice data)
{
    if (data.size < RF_WIRE_HEADER_SIZE) {
        return 0;
    }
    const struct rf_wire_header header = rf_wire_header_load(data.data);
    if (data.size - RF_WIRE_HEADER_SIZE < header.payload_size) {
        return 0;
    }
    struct rf_error err;
    const struct rf_slice payload = rf_slice(data.data + RF_WIRE_HEADER_SIZE, header.payload_size);
    if (take_reply(link, &header, payload, &err) < 0) {
        rf_bench_cluster_fail(link->cluster, err.code, "%s", err.text);
    }
    return RF_WIRE_HEADER_SIZE + payload.size;
}

static void receive(struct rf_bench_link *link, struct rf_slice data)
{
    rf_bench_link_split(link, data, take_frame);
}

const struct rf_bench_system rf_bench_registries = {
    .renewal_ms = 5000,
    .file_thread = "rf-store",
    .start = start,
    .add_node = add_node,
    .open = open_link,
    .receive = receive,
    .write = send_write,
    .renew = send_renewal,
    .count = send_count,
    .match = send_match,
    .watch = send_watch,
};
