/* SPDX-License-Identifier: MIT */
#include "bench/scene/fake_members.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/io/io.h"
#include "bench/load/load.h"
#include "core/base/clock.h"
#include "core/value/address.h"
#include "core/value/member.h"
#include "gossip/codec/message.h"
#include "gossip/codec/msgpack.h"
#include "gossip/codec/tags.h"
#include "gossip/envelope/packet.h"

enum {
    NODE_SIZE_MAX = 1024, /* of a node state: name, meta, numbers */
    SYNC_TIMEOUT_S = 10,  /* of each read and write of the push/pull */
    LONG_AGO = 1,         /* first incarnation */
};

struct fake_member {
    char id[RF_BENCH_MEMBER_TEXT_SIZE], addr[RF_BENCH_MEMBER_TEXT_SIZE];
    uint32_t incarnation;
};

struct rf_bench_fake_members {
    struct fake_member *members;
    uint32_t count;
    uint32_t replicas;
    char group[RF_NAME_SIZE_MAX + 1];
    uint64_t churn_ns;
    uint32_t churn_next; /* who leaves next */
    bool is_one_away;    /* the one before has left, and joins first */
    int fd;              /* UDP: the address of all members */
    int stop_fd;         /* an eventfd that stops the thread */
    struct rf_address address, registry;
    pthread_t thread;
    bool has_thread;
    struct rf_packet packet;
    uint8_t datagram[RF_PACKET_SIZE_MAX];
};

void rf_bench_member_text(uint32_t number, char ret_id[RF_BENCH_MEMBER_TEXT_SIZE],
                          char ret_addr[RF_BENCH_MEMBER_TEXT_SIZE])
{
    (void)snprintf(ret_id, RF_BENCH_MEMBER_TEXT_SIZE, "instance-%03u", number);
    (void)snprintf(ret_addr, RF_BENCH_MEMBER_TEXT_SIZE, "10.20.%u.%u:80", 30 + number / 100,
                   100 + number % 100);
}

/* ---- what the members say ---- */

static struct rf_slice encode_meta(const struct rf_bench_fake_members *fakes, uint32_t number,
                                   uint8_t meta[RF_META_SIZE_MAX])
{
    char replicas[16];
    (void)snprintf(replicas, sizeof(replicas), "%u", fakes->replicas);
    const struct rf_tag tags[] = {
        {rf_slice_text("group"), rf_slice_text(fakes->group)},
        {rf_slice_text("addr"), rf_slice_text(fakes->members[number].addr)},
        {rf_slice_text("replicas"), rf_slice_text(replicas)},
    };
    struct rf_packer packer = rf_packer(meta, RF_META_SIZE_MAX);
    int size = rf_tags_encode(tags, sizeof(tags) / sizeof(tags[0]), &packer);
    return rf_slice(meta, size > 0 ? (size_t)size : 0);
}

static int pack_nodes(const struct rf_bench_fake_members *fakes, struct rf_packer *packer)
{
    const struct rf_push_pull_header header = {.nodes_count = fakes->count, .join = true};
    int code = rf_push_pull_header_encode(&header, packer);
    for (uint32_t i = 0; code >= 0 && i < fakes->count; i++) {
        uint8_t meta[RF_META_SIZE_MAX];
        struct rf_push_node_state state = {
            .name = rf_slice_text(fakes->members[i].id),
            .address = fakes->address,
            .meta = encode_meta(fakes, i, meta),
            .incarnation = fakes->members[i].incarnation,
            .state = RF_NODE_ALIVE,
        };
        memcpy(state.vsn, rf_vsn_ours, sizeof(state.vsn));
        code = rf_push_node_state_encode(&state, packer);
    }
    return code < 0 ? code : 0;
}

static int send_all(int fd, const uint8_t *data, size_t size)
{
    while (size > 0) {
        ssize_t sent = send(fd, data, size, MSG_NOSIGNAL);
        if (sent < 0 && errno != EINTR) {
            return -errno;
        }
        sent = sent < 0 ? 0 : sent; /* a stopped process that goes on is told so */
        data += sent;
        size -= (size_t)sent;
    }
    return 0;
}

/* Sends the push/pull and reads the registry's, which tells that ours was taken, to its end. */
static int synchronize(const struct rf_bench_fake_members *fakes, const char *registry,
                       struct rf_error *err)
{
    size_t size_max = (size_t)fakes->count * NODE_SIZE_MAX + NODE_SIZE_MAX;
    uint8_t *bytes = malloc(size_max);
    if (bytes == NULL) {
        return rf_error_set(err, -ENOMEM, "%u members: out of memory", fakes->count);
    }
    struct rf_packer packer = rf_packer(bytes, size_max);
    int code = pack_nodes(fakes, &packer);
    if (code < 0) {
        free(bytes);
        return rf_error_set(err, code, "members do not fit a message: %s", rf_strerror(code));
    }
    int fd = rf_bench_connect(registry, err);
    if (fd < 0) {
        free(bytes);
        return rf_error_prefix(err, fd, "registry's gossip");
    }
    const struct timeval timeout = {.tv_sec = SYNC_TIMEOUT_S};
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)); /* cannot fail */
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
    code = send_all(fd, bytes, packer.size);
    size_t received = 0;
    while (code == 0) {
        ssize_t size = recv(fd, bytes, size_max, 0);
        if (size == 0) {
            break;
        }
        code = size < 0 && errno != EINTR ? -errno : 0;
        received += size > 0 ? (size_t)size : 0;
    }
    (void)close(fd);
    free(bytes);
    if (code == 0 && received == 0) {
        code = -ECONNRESET;
    }
    return code < 0
               ? rf_error_set(err, code, "registry's gossip at %s: %s", registry, rf_strerror(code))
               : 0;
}

/* ---- the thread ---- */

static void send_message(const struct rf_bench_fake_members *fakes,
                         const struct rf_message *message, const struct rf_address *to)
{
    uint8_t bytes[NODE_SIZE_MAX];
    struct sockaddr_storage sockaddr;
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    if (rf_message_encode(message, &packer) > 0) {
        socklen_t size = rf_address_to_sockaddr(to, &sockaddr);
        /* A lost datagram is asked for again, or the next change comes. */
        (void)sendto(fakes->fd, bytes, packer.size, MSG_DONTWAIT,
                     (const struct sockaddr *)&sockaddr, size);
    }
}

static void answer(struct rf_bench_fake_members *fakes)
{
    static const struct rf_envelope plain;
    struct sockaddr_storage sockaddr;
    socklen_t sockaddr_size = sizeof(sockaddr);
    ssize_t size = recvfrom(fakes->fd, fakes->datagram, sizeof(fakes->datagram), MSG_DONTWAIT,
                            (struct sockaddr *)&sockaddr, &sockaddr_size);
    if (size <= 0 || rf_packet_open(&fakes->packet, &plain, fakes->datagram, (size_t)size) < 0) {
        return;
    }
    struct rf_address from;
    rf_address_from_sockaddr((const struct sockaddr *)&sockaddr, &from);
    struct rf_slice bytes;
    while (rf_packet_next(&fakes->packet, &bytes)) {
        struct rf_message message;
        if (rf_message_decode(bytes, &message) == 0 && message.type == RF_MESSAGE_PING) {
            const struct rf_message ack = {.type = RF_MESSAGE_ACK,
                                           .ack = {.seq_no = message.ping.seq_no}};
            bool has_source = message.ping.source.ip_size > 0 && message.ping.source.port > 0;
            send_message(fakes, &ack, has_source ? &message.ping.source : &from);
        }
    }
}

/* One leaves, or the one that left joins: in turn. */
static void change(struct rf_bench_fake_members *fakes)
{
    struct fake_member *member = &fakes->members[fakes->churn_next];
    struct rf_slice name = rf_slice_text(member->id);
    if (!fakes->is_one_away) {
        const struct rf_message dead = {
            .type = RF_MESSAGE_DEAD,
            .dead = {.incarnation = member->incarnation, .node = name, .from = name},
        };
        send_message(fakes, &dead, &fakes->registry);
    } else {
        uint8_t meta[RF_META_SIZE_MAX];
        member->incarnation++;
        struct rf_message alive = {
            .type = RF_MESSAGE_ALIVE,
            .alive = {.incarnation = member->incarnation,
                      .node = name,
                      .address = fakes->address,
                      .meta = encode_meta(fakes, fakes->churn_next, meta)},
        };
        memcpy(alive.alive.vsn, rf_vsn_ours, sizeof(alive.alive.vsn));
        send_message(fakes, &alive, &fakes->registry);
        fakes->churn_next = fakes->churn_next + 1 == fakes->count ? 0 : fakes->churn_next + 1;
    }
    fakes->is_one_away = !fakes->is_one_away;
}

static void *run(void *argument)
{
    struct rf_bench_fake_members *fakes = argument;
    struct pollfd fds[] = {{.fd = fakes->fd, .events = POLLIN},
                           {.fd = fakes->stop_fd, .events = POLLIN}};
    const bool has_churn = fakes->churn_ns > 0;
    uint64_t change_ns = rf_clock_ns() + fakes->churn_ns;
    while (fds[1].revents == 0) {
        const uint64_t now_ns = rf_clock_ns();
        if (has_churn && now_ns >= change_ns) {
            change(fakes);
            change_ns += fakes->churn_ns;
        }
        const struct timespec timeout =
            rf_clock_timespec(change_ns > now_ns ? change_ns - now_ns : 0);
        if (ppoll(fds, 2, has_churn ? &timeout : NULL, NULL) > 0 &&
            (fds[0].revents & POLLIN) != 0) {
            answer(fakes);
        }
    }
    return NULL;
}

/* ---- begin and end ---- */

static int open_sockets(struct rf_bench_fake_members *fakes, const char *registry,
                        struct rf_error *err)
{
    int code = rf_bench_resolve(registry, &fakes->registry, err);
    if (code < 0) {
        return code;
    }
    /* Its own address is the one from which the registry is reached. */
    struct sockaddr_storage sockaddr;
    socklen_t size = rf_address_to_sockaddr(&fakes->registry, &sockaddr);
    const struct sockaddr *any = (const struct sockaddr *)&sockaddr;
    int probe = socket(sockaddr.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    fakes->fd = socket(sockaddr.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    fakes->stop_fd = eventfd(0, EFD_CLOEXEC);
    bool is_open = probe >= 0 && fakes->fd >= 0 && fakes->stop_fd >= 0 &&
                   connect(probe, any, size) == 0 &&
                   getsockname(probe, (struct sockaddr *)&sockaddr, &size) == 0;
    if (is_open) {
        rf_address_from_sockaddr(any, &fakes->address);
        fakes->address.port = 0;
        size = rf_address_to_sockaddr(&fakes->address, &sockaddr);
        is_open = bind(fakes->fd, any, size) == 0 &&
                  getsockname(fakes->fd, (struct sockaddr *)&sockaddr, &size) == 0;
        rf_address_from_sockaddr(any, &fakes->address);
    }
    code = is_open ? 0 : rf_error_set(err, -errno, "members' address: %s", rf_strerror(-errno));
    if (probe >= 0) {
        (void)close(probe);
    }
    return code;
}

static int make_members(struct rf_bench_fake_members *fakes, struct rf_error *err)
{
    fakes->members = calloc(fakes->count, sizeof(*fakes->members));
    if (fakes->members == NULL) {
        return rf_error_set(err, -ENOMEM, "%u members: out of memory", fakes->count);
    }
    for (uint32_t i = 0; i < fakes->count; i++) {
        struct fake_member *member = &fakes->members[i];
        rf_bench_member_text(i, member->id, member->addr);
        member->incarnation = LONG_AGO;
    }
    return 0;
}

static int check(const struct rf_bench_fake_members_config *config, struct rf_error *err)
{
    if (config->members_count < 1 || config->members_count > RF_BENCH_MEMBERS_MAX) {
        return rf_error_set(err, -EINVAL, "%u members, allowed 1..%d", config->members_count,
                            RF_BENCH_MEMBERS_MAX);
    }
    if (config->replicas < 1 || config->replicas > RF_REPLICAS_MAX) {
        return rf_error_set(err, -EINVAL, "%u replicas, allowed 1..%d", config->replicas,
                            RF_REPLICAS_MAX);
    }
    return 0;
}

int rf_bench_fake_members_new(const struct rf_bench_fake_members_config *config,
                              struct rf_bench_fake_members **ret_fakes, struct rf_error *err)
{
    int code = check(config, err);
    if (code < 0) {
        return code;
    }
    struct rf_bench_fake_members *fakes = calloc(1, sizeof(*fakes));
    if (fakes == NULL) {
        return rf_error_set(err, -ENOMEM, "members: out of memory");
    }
    fakes->fd = fakes->stop_fd = -1;
    fakes->count = config->members_count;
    fakes->replicas = config->replicas;
    fakes->churn_ns = config->churn_ns;
    (void)snprintf(fakes->group, sizeof(fakes->group), "%s", config->group);
    code = make_members(fakes, err);
    if (code == 0) {
        code = open_sockets(fakes, config->registry, err);
    }
    if (code == 0) {
        code = -pthread_create(&fakes->thread, NULL, run, fakes);
        fakes->has_thread = code == 0;
        if (code < 0) {
            (void)rf_error_set(err, code, "members' thread: %s", rf_strerror(code));
        }
    }
    if (code == 0) {
        code = synchronize(fakes, config->registry, err);
    }
    if (code < 0) {
        rf_bench_fake_members_free(fakes);
        return code;
    }
    *ret_fakes = fakes;
    return 0;
}

void rf_bench_fake_members_free(struct rf_bench_fake_members *fakes)
{
    if (fakes == NULL) {
        return;
    }
    if (fakes->has_thread) {
        (void)eventfd_write(fakes->stop_fd, 1); /* cannot overflow */
        (void)pthread_join(fakes->thread, NULL);
    }
    if (fakes->fd >= 0) {
        (void)close(fakes->fd);
    }
    if (fakes->stop_fd >= 0) {
        (void)close(fakes->stop_fd);
    }
    free(fakes->members);
    free(fakes);
}
