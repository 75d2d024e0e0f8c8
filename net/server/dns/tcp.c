/* SPDX-License-Identifier: MIT */
#include "net/server/dns/tcp.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/encoding/bytes.h"

constexpr int PREFIX_SIZE = 2;           /* each message has a length prefix */
constexpr int TURN_CONNECTIONS_MAX = 16; /* then UDP has its turn */

struct connection {
    struct rf_list_link link;
    int fd;
    uint32_t awaited;     /* EPOLLIN, or EPOLLOUT while a reply waits, or 0 while the query does */
    uint64_t wait_end_ns; /* until when that query may wait for a ring */
    uint64_t deadline_ns;
    size_t in_size;
    size_t out_size;
    size_t sent_size;
    uint8_t in[PREFIX_SIZE + RF_DNS_QUERY_SIZE_MAX];
    uint8_t out[]; /* PREFIX_SIZE + RF_DNS_REPLY_SIZE_MAX; most of it is never touched */
};

static struct connection *oldest(const struct rf_dns_tcp *tcp)
{
    return RF_LIST_FIRST(&tcp->connections, struct connection, link);
}

static void make_newest(struct rf_dns_tcp *tcp, struct connection *connection, uint64_t now_ns)
{
    connection->deadline_ns = now_ns + RF_DNS_IDLE_MS * RF_MS;
    rf_list_append(&tcp->connections, &connection->link);
}

static bool await(struct rf_dns_tcp *tcp, struct connection *connection, int operation,
                  uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = connection};
    tcp->waiting_count = tcp->waiting_count + (events == 0) - (connection->awaited == 0);
    connection->awaited = events;
    return epoll_ctl(tcp->epoll, operation, connection->fd, &event) == 0;
}

static void end(struct rf_dns_tcp *tcp, struct connection *connection)
{
    /* `close` alone would leave it there while a child process has a copy. */
    (void)epoll_ctl(tcp->epoll, EPOLL_CTL_DEL, connection->fd, nullptr);
    (void)close(connection->fd);
    tcp->waiting_count -= connection->awaited == 0;
    rf_list_remove(&tcp->connections, &connection->link);
    free(connection);
    rf_counter_set(&tcp->source->counters->dns_connections_open, --tcp->connections_count);
}

bool rf_dns_tcp_accept(struct rf_dns_tcp *tcp, int listener, uint64_t now_ns)
{
    const int fd = accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
        return errno == EAGAIN || errno == ECONNABORTED;
    }
    struct connection *connection =
        malloc(sizeof(*connection) + PREFIX_SIZE + RF_DNS_REPLY_SIZE_MAX);
    if (connection != nullptr) {
        *connection = (struct connection){.fd = fd, .awaited = EPOLLIN};
    }
    if (connection == nullptr || !await(tcp, connection, EPOLL_CTL_ADD, EPOLLIN)) {
        free(connection);
        (void)close(fd);
        return false;
    }
    make_newest(tcp, connection, now_ns);
    if (tcp->connections_count == tcp->connections_max) {
        rf_counter_add(&tcp->source->counters->dns_connections_evicted, 1);
        end(tcp, oldest(tcp));
    }
    rf_counter_set(&tcp->source->counters->dns_connections_open, ++tcp->connections_count);
    return true;
}

/* False: the connection must be closed. */
static bool send_reply(struct rf_dns_tcp *tcp, struct connection *connection)
{
    const ssize_t size = send(connection->fd, connection->out + connection->sent_size,
                              connection->out_size - connection->sent_size, MSG_NOSIGNAL);
    if (size < 0 && errno != EAGAIN) {
        return false;
    }
    connection->sent_size += size < 0 ? 0 : (size_t)size;
    const uint32_t events = connection->sent_size < connection->out_size ? EPOLLOUT : EPOLLIN;
    return events == connection->awaited || await(tcp, connection, EPOLL_CTL_MOD, events);
}

/* False: the connection must be closed. */
static bool answer(struct rf_dns_tcp *tcp, struct connection *connection, uint64_t now_ns)
{
    const size_t size = rf_dns_source_answer(
        tcp->source, RF_DNS_TCP, connection->in + PREFIX_SIZE, connection->in_size - PREFIX_SIZE,
        connection->out + PREFIX_SIZE, connection->wait_end_ns);
    if (size == RF_DNS_WAITING) {
        return connection->awaited == 0 || await(tcp, connection, EPOLL_CTL_MOD, 0);
    }
    rf_store_be16(connection->out, (uint16_t)size);
    connection->in_size = 0;
    connection->out_size = PREFIX_SIZE + size;
    connection->sent_size = 0;
    rf_list_remove(&tcp->connections, &connection->link);
    make_newest(tcp, connection, now_ns);
    return size > 0 && send_reply(tcp, connection);
}

/* False: the connection must be closed. */
static bool receive_query(struct rf_dns_tcp *tcp, struct connection *connection, uint64_t now_ns)
{
    for (;;) {
        const size_t have = connection->in_size;
        const size_t need = PREFIX_SIZE + (have < PREFIX_SIZE ? 0U : rf_load_be16(connection->in));
        if (need > sizeof(connection->in)) {
            rf_requests_count(&tcp->source->counters->requests, RF_VIA_DNS, RF_METHOD_UNKNOWN,
                              RF_CODE_INVALID_ARGUMENT, 1);
            return false;
        }
        if (have == need) {
            connection->wait_end_ns = now_ns + RF_DNS_RING_WAIT_MS * RF_MS;
            return answer(tcp, connection, now_ns);
        }
        const ssize_t size = recv(connection->fd, connection->in + have, need - have, 0);
        if (size <= 0) {
            return size < 0 && errno == EAGAIN;
        }
        connection->in_size += (size_t)size;
    }
}

void rf_dns_tcp_serve(struct rf_dns_tcp *tcp, uint64_t now_ns)
{
    struct epoll_event events[TURN_CONNECTIONS_MAX];
    const int count = epoll_wait(tcp->epoll, events, TURN_CONNECTIONS_MAX, 0);
    for (int i = 0; i < count; i++) {
        struct connection *connection = events[i].data.ptr;
        const bool is_progressing =
            connection->awaited == EPOLLOUT
                ? send_reply(tcp, connection)
                : connection->awaited == EPOLLIN && receive_query(tcp, connection, now_ns);
        if (!is_progressing) {
            end(tcp, connection);
        }
    }
}

void rf_dns_tcp_retry(struct rf_dns_tcp *tcp, uint64_t now_ns)
{
    struct connection *next = oldest(tcp);
    while (next != nullptr && tcp->waiting_count > 0) {
        struct connection *connection = next;
        next = RF_LIST_NEXT(connection, struct connection, link);
        if (connection->awaited == 0 && !answer(tcp, connection, now_ns)) {
            end(tcp, connection);
        }
    }
}

uint64_t rf_dns_tcp_expire(struct rf_dns_tcp *tcp, uint64_t now_ns)
{
    struct connection *connection = oldest(tcp);
    while (connection != nullptr && connection->deadline_ns <= now_ns) {
        struct connection *next = RF_LIST_NEXT(connection, struct connection, link);
        end(tcp, connection);
        connection = next;
    }
    return connection == nullptr ? UINT64_MAX : connection->deadline_ns;
}
