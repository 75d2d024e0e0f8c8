/* SPDX-License-Identifier: MIT */
#include "bench/scene/idle_clients.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/io/io.h"
#include "bench/load/load.h"
#include "core/base/clock.h"
#include "core/value/address.h"
#include "core/wire/wire.h"

enum {
    DESCRIPTORS_SPARE =
        256,       /* of this process, and of the server's connections that are measured */
    BATCH = 64,    /* readiness events taken at once */
    TICK_MS = 1,   /* trickles are shared out over a second's ticks: no burst of them is long */
    STOP_MS = 100, /* how soon it ends, where nothing trickles */
    TICKS = 1000 / TICK_MS,
    ASKED_SIZE = 4096, /* requests of the deaf, sent over and over */
    REQUEST_SIZE_MAX = 512,
    /* Of their own ends: on another machine that memory would not be the server's, here it would
     * count against what the kernel has for all of TCP. */
    SOCKET_BUFFER_SIZE = 16 * 1024,
    FIRST_HOST = 2, /* 127.0.0.2: the connections that are measured come from 127.0.0.1 */
};

enum kind { KIND_IDLE, KIND_DEAF, KIND_WATCH, KIND_TRICKLE };

struct client {
    int fd;
    enum kind kind;
    size_t at; /* bytes of its requests sent, modulo their size */
};

struct rf_bench_idle_clients {
    struct client *all;
    uint32_t count;
    uint32_t watch_first;   /* those from there on watch */
    uint32_t trickle_first; /* those from there on trickle */
    struct rf_address server;
    struct rf_bench_watch_delay *watch_delay;
    const struct rf_bench_fake_members *fakes;
    uint8_t watch[RF_WIRE_PREFACE_SIZE + REQUEST_SIZE_MAX]; /* what a watcher says */
    size_t watch_size;
    uint8_t asked[ASKED_SIZE]; /* whole requests */
    size_t asked_size;
    int epoll_fd;
    pthread_t thread;
    bool has_thread;
    _Atomic(bool) is_stopping;
    _Atomic(uint64_t) closed_count;
};

/* ---- one connection ---- */

/* Binds those beside a loopback server to an address of their own. */
static int choose_source(const struct rf_bench_idle_clients *clients, uint32_t index, int fd)
{
    struct sockaddr_storage sockaddr;
    (void)rf_address_to_sockaddr(&clients->server, &sockaddr);
    const struct sockaddr_in *server = (const struct sockaddr_in *)&sockaddr;
    if (sockaddr.ss_family != AF_INET || ntohl(server->sin_addr.s_addr) >> 24 != IN_LOOPBACKNET) {
        return 0;
    }
    const int on = 1; /* or the port would be taken from all addresses */
    (void)setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof(on));
    struct sockaddr_in source = {.sin_family = AF_INET};
    source.sin_addr.s_addr =
        htonl(INADDR_LOOPBACK - 1 + FIRST_HOST + index / RF_BENCH_IDLE_CLIENTS_PER_ADDRESS);
    return bind(fd, (const struct sockaddr *)&source, sizeof(source)) < 0 ? -errno : 0;
}

/* Returns 0 or a negative errno. */
static int open_client(struct rf_bench_idle_clients *clients, uint32_t index)
{
    struct client *client = &clients->all[index];
    struct sockaddr_storage sockaddr;
    socklen_t size = rf_address_to_sockaddr(&clients->server, &sockaddr);
    int fd = socket(sockaddr.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    client->fd = fd;
    client->at = 0;
    const int buffer_size = SOCKET_BUFFER_SIZE;
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer_size, sizeof(buffer_size));
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_size, sizeof(buffer_size));
    int code = choose_source(clients, index, fd);
    if (code == 0 && connect(fd, (const struct sockaddr *)&sockaddr, size) < 0) {
        code = -errno;
    }
    bool watches = client->kind == KIND_WATCH;
    if (watches) {
        rf_bench_watch_delay_restart(clients->watch_delay, index - clients->watch_first);
    }
    if (code == 0 &&
        send(fd, clients->watch, watches ? clients->watch_size : (size_t)RF_WIRE_PREFACE_SIZE,
             MSG_NOSIGNAL) < 0) {
        code = -errno;
    }
    struct epoll_event event = {.events = EPOLLRDHUP | EPOLLET, .data.u32 = index};
    event.events |= client->kind == KIND_DEAF ? (uint32_t)EPOLLOUT : (uint32_t)EPOLLIN;
    if (code == 0 && epoll_ctl(clients->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0) {
        code = -errno;
    }
    return code;
}

void rf_bench_reset(int fd)
{
    const struct linger at_once = {.l_onoff = 1};
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
    (void)close(fd);
}

static void close_client(struct client *client)
{
    if (client->fd >= 0) {
        rf_bench_reset(client->fd);
        client->fd = -1;
    }
}

/* Sends at most `size` bytes of the client's requests. False: the socket's buffer is full. */
static bool send_some(const struct rf_bench_idle_clients *clients, struct client *client,
                      size_t size)
{
    size_t left = clients->asked_size - client->at;
    ssize_t sent = send(client->fd, clients->asked + client->at, size < left ? size : left,
                        MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent > 0) {
        client->at = (client->at + (size_t)sent) % clients->asked_size;
    }
    return sent > 0;
}

/* What a watcher is told is looked at, all else is dropped. */
static void receive(struct rf_bench_idle_clients *clients, uint32_t index)
{
    const struct client *client = &clients->all[index];
    uint8_t data[16 * 1024];
    ssize_t size = sizeof(data);
    while (size == (ssize_t)sizeof(data)) {
        size = recv(client->fd, data, sizeof(data), MSG_DONTWAIT);
        if (size > 0 && client->kind == KIND_WATCH) {
            rf_bench_watch_delay_receive(clients->watch_delay, index - clients->watch_first, data,
                                         (size_t)size, rf_clock_ns(),
                                         rf_bench_fake_members_changed_ns(clients->fakes));
        }
    }
}

/* ---- the thread ---- */

static void on_event(struct rf_bench_idle_clients *clients, const struct epoll_event *event)
{
    struct client *client = &clients->all[event->data.u32];
    if ((event->events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) {
        atomic_fetch_add(&clients->closed_count, 1);
        close_client(client);
        if (open_client(clients, event->data.u32) < 0) {
            close_client(client); /* one less */
        }
        return;
    }
    if ((event->events & EPOLLIN) != 0) {
        receive(clients, event->data.u32);
    }
    if ((event->events & EPOLLOUT) != 0) {
        while (send_some(clients, client, ASKED_SIZE)) {
        }
    }
}

/* One byte for each trickle whose turn it is. */
static void trickle(struct rf_bench_idle_clients *clients, uint32_t tick)
{
    for (uint32_t i = clients->trickle_first + tick % TICKS; i < clients->count; i += TICKS) {
        if (clients->all[i].fd >= 0) {
            (void)send_some(clients, &clients->all[i], 1);
        }
    }
}

static void *run(void *argument)
{
    struct rf_bench_idle_clients *clients = argument;
    struct epoll_event events[BATCH];
    uint64_t tick_ns = rf_clock_ns();
    uint32_t tick = 0;
    const int timeout_ms = clients->trickle_first < clients->count ? TICK_MS : STOP_MS;
    while (!atomic_load(&clients->is_stopping)) {
        int count = epoll_wait(clients->epoll_fd, events, BATCH, timeout_ms);
        for (int i = 0; i < count; i++) {
            on_event(clients, &events[i]);
        }
        if (rf_clock_ns() >= tick_ns) {
            tick_ns += (uint64_t)TICK_MS * RF_MS;
            trickle(clients, tick++);
        }
    }
    return NULL;
}

/* ---- begin and end ---- */

int rf_bench_check_descriptors(uint32_t count, struct rf_error *err)
{
    struct rlimit limit = {0};
    (void)getrlimit(RLIMIT_NOFILE, &limit); /* cannot fail with this one */
    if (limit.rlim_cur < count + DESCRIPTORS_SPARE) {
        return rf_error_set(err, -EMFILE,
                            "%u connections more need a limit of %u open files, it is %llu: raise "
                            "it (ulimit -n), here and for the server",
                            count, count + DESCRIPTORS_SPARE, (unsigned long long)limit.rlim_cur);
    }
    return 0;
}

static void fill_asked(struct rf_bench_idle_clients *clients, const char *group)
{
    uint8_t request[REQUEST_SIZE_MAX];
    size_t size = rf_wire_members_request_encode(request, sizeof(request), 1,
                                                 (struct rf_wire_bytes){group, strlen(group)},
                                                 (struct rf_wire_bytes){"", 0});
    while (size > 0 && clients->asked_size + size <= ASKED_SIZE) {
        memcpy(clients->asked + clients->asked_size, request, size);
        clients->asked_size += size;
    }
}

static void fill_watch(struct rf_bench_idle_clients *clients, const char *group)
{
    const struct rf_wire_watch_request request = {.group = {group, strlen(group)}};
    memcpy(clients->watch, rf_wire_preface, RF_WIRE_PREFACE_SIZE);
    clients->watch_size =
        RF_WIRE_PREFACE_SIZE + rf_wire_watch_request_encode(clients->watch + RF_WIRE_PREFACE_SIZE,
                                                            REQUEST_SIZE_MAX, 1, &request);
}

static int connect_all(struct rf_bench_idle_clients *clients,
                       const struct rf_bench_idle_clients_config *config, struct rf_error *err)
{
    for (uint32_t i = 0; i < clients->count; i++) {
        clients->all[i].kind = i < config->idle             ? KIND_IDLE
                               : i < clients->watch_first   ? KIND_DEAF
                               : i < clients->trickle_first ? KIND_WATCH
                                                            : KIND_TRICKLE;
        int code = open_client(clients, i);
        if (code < 0) {
            return rf_error_set(err, code, "%s: connection %u of %u: %s", config->server, i + 1,
                                clients->count, rf_strerror(code));
        }
    }
    return 0;
}

static int set_up(struct rf_bench_idle_clients *clients,
                  const struct rf_bench_idle_clients_config *config, struct rf_error *err)
{
    int code = rf_bench_check_descriptors(clients->count, err);
    if (code == 0) {
        code = rf_bench_resolve(config->server, &clients->server, err);
    }
    if (code < 0) {
        return code;
    }
    fill_asked(clients, config->group);
    fill_watch(clients, config->group);
    clients->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (clients->epoll_fd < 0) {
        return rf_error_set(err, -errno, "epoll_create1: %s", rf_strerror(-errno));
    }
    code = connect_all(clients, config, err);
    if (code == 0) {
        code = -pthread_create(&clients->thread, NULL, run, clients);
        clients->has_thread = code == 0;
        code =
            code < 0 ? rf_error_set(err, code, "idle clients' thread: %s", rf_strerror(code)) : 0;
    }
    return code;
}

int rf_bench_idle_clients_new(const struct rf_bench_idle_clients_config *config,
                              struct rf_bench_idle_clients **ret_clients, struct rf_error *err)
{
    const uint32_t watchers_count =
        config->watch_delay != NULL ? config->watch_delay->watchers_count : 0;
    uint32_t count = config->idle + config->deaf + watchers_count + config->trickle;
    struct rf_bench_idle_clients *clients = calloc(1, sizeof(*clients));
    struct client *all = calloc(count + 1, sizeof(*all));
    if (clients == NULL || all == NULL) {
        free(clients);
        free(all);
        return rf_error_set(err, -ENOMEM, "%u connections: out of memory", count);
    }
    clients->epoll_fd = -1;
    clients->all = all;
    clients->count = count;
    clients->watch_first = config->idle + config->deaf;
    clients->trickle_first = clients->watch_first + watchers_count;
    clients->watch_delay = config->watch_delay;
    clients->fakes = config->fakes;
    for (uint32_t i = 0; i < count; i++) {
        all[i].fd = -1;
    }
    int code = set_up(clients, config, err);
    if (code < 0) {
        rf_bench_idle_clients_free(clients);
        return code;
    }
    *ret_clients = clients;
    return 0;
}

uint64_t rf_bench_idle_clients_closed(const struct rf_bench_idle_clients *clients)
{
    return atomic_load(&clients->closed_count);
}

void rf_bench_idle_clients_free(struct rf_bench_idle_clients *clients)
{
    if (clients == NULL) {
        return;
    }
    if (clients->has_thread) {
        atomic_store(&clients->is_stopping, true);
        (void)pthread_join(clients->thread, NULL);
    }
    for (uint32_t i = 0; i < clients->count; i++) {
        close_client(&clients->all[i]);
    }
    if (clients->epoll_fd >= 0) {
        (void)close(clients->epoll_fd);
    }
    free(clients->all);
    free(clients);
}
