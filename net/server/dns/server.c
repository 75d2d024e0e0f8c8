/* SPDX-License-Identifier: MIT */
#include "net/server/dns/server.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/os/file.h"
#include "core/os/loop.h"
#include "net/server/dns/tcp.h"
#include "net/server/dns/udp.h"

constexpr int ACCEPT_PAUSE_MS = 100; /* a listener stays readable after a failed accept */
constexpr int SLEEP_MS_MAX = 1000;
constexpr int FIRST_QUERY_AT_STOP_MS = 250;
enum { STOP, DATAGRAMS, CONNECTIONS, LISTENER, POLLED_COUNT };

struct rf_dns_server {
    struct rf_loop loop; /* it is woken only to stop */
    int listener;
    uint64_t accept_again_ns;
    uint64_t accepted_ns;
    uint64_t retry_ns; /* earliest next retry of the queries that wait for rings */
    struct rf_dns_source source;
    struct rf_dns_tcp tcp;
    struct rf_dns_udp udp;
};

static bool has_waiting(const struct rf_dns_server *server)
{
    return server->udp.waiting_count + server->tcp.waiting_count > 0;
}

/* Only the first query in a group waits, so polling once a millisecond is enough. */
static void retry_waiting(struct rf_dns_server *server)
{
    const uint64_t now_ns = server->source.now_ns;
    if (has_waiting(server) && now_ns >= server->retry_ns) {
        server->retry_ns = now_ns + RF_MS;
        rf_dns_udp_retry(&server->udp);
        rf_dns_tcp_retry(&server->tcp, now_ns);
    }
}

static void wait_for_work(struct rf_dns_server *server, struct pollfd polled[POLLED_COUNT])
{
    const uint64_t now_ns = rf_clock_ns();
    const bool is_paused = now_ns < server->accept_again_ns;
    const uint64_t until_ns =
        rf_earlier(rf_dns_tcp_expire(&server->tcp, now_ns),
                   is_paused ? server->accept_again_ns : now_ns + SLEEP_MS_MAX * RF_MS);
    polled[DATAGRAMS] = (struct pollfd){server->udp.fd, POLLIN, 0};
    polled[CONNECTIONS] = (struct pollfd){server->tcp.epoll, POLLIN, 0};
    polled[LISTENER] = (struct pollfd){is_paused ? -1 : server->listener, POLLIN, 0};
    rf_loop_wait(&server->loop, polled, POLLED_COUNT,
                 has_waiting(server) ? now_ns + RF_MS : until_ns);
}

static void end_connections(struct rf_dns_server *server)
{
    const uint64_t end_ns = server->accepted_ns + FIRST_QUERY_AT_STOP_MS * RF_MS;
    uint64_t now_ns;
    while ((now_ns = rf_clock_ns()) < end_ns &&
           rf_dns_tcp_expire(&server->tcp, now_ns) != UINT64_MAX) {
        struct pollfd polled = {server->tcp.epoll, POLLIN, 0};
        (void)poll(&polled, 1, rf_timeout_ms(end_ns, now_ns));
        rf_dns_tcp_serve(&server->tcp, now_ns);
    }
    while (has_waiting(server)) { /* for RF_DNS_RING_WAIT_MS at most */
        rf_clock_sleep(RF_MS);
        server->source.now_ns = rf_clock_ns();
        retry_waiting(server);
    }
    rf_dns_tcp_expire(&server->tcp, UINT64_MAX);
}

static void *run(void *context)
{
    struct rf_dns_server *server = context;
    for (;;) {
        struct pollfd polled[POLLED_COUNT];
        wait_for_work(server, polled);
        const uint64_t now_ns = rf_clock_ns();
        /* This only records progress. Queries from before a stop are answered first. */
        (void)rf_loop_continues(&server->loop);
        rf_reader_await_renewal(&server->source.reader, now_ns);
        server->source.now_ns = now_ns;
        struct rf_security *previous;
        if (rf_security_adopt(&server->source.security, &previous)) {
            rf_security_release(previous);
        }
        retry_waiting(server);
        if (polled[DATAGRAMS].revents != 0) {
            rf_dns_udp_serve(&server->udp);
        }
        if (polled[CONNECTIONS].revents != 0) {
            rf_dns_tcp_serve(&server->tcp, now_ns);
        }
        if (polled[STOP].revents != 0) {
            end_connections(server);
            return nullptr;
        }
        if (polled[LISTENER].revents == 0) {
            continue;
        }
        server->accepted_ns = now_ns;
        if (!rf_dns_tcp_accept(&server->tcp, server->listener, now_ns)) {
            rf_counter_add(&server->source.counters->dns_io_errors, 1);
            server->accept_again_ns = now_ns + ACCEPT_PAUSE_MS * RF_MS;
        }
    }
}

static int init(struct rf_dns_server *server, const struct rf_dns_server_config *config)
{
    server->listener = config->sockets.tcp;
    server->source.counters = config->counters;
    server->source.sampler.hot = config->hot_keys;
    server->source.records_max = config->records_max;
    rf_dns_server_reload(server, config->security);
    server->source.random.state = rf_random_seed();
    server->udp.source = &server->source;
    server->udp.fd = config->sockets.udp;
    server->tcp.source = &server->source;
    server->tcp.connections_max = config->connections_max;
    server->tcp.epoll = epoll_create1(EPOLL_CLOEXEC);
    int code = server->tcp.epoll < 0 ? -errno : rf_loop_open(&server->loop, nullptr);
    if (code < 0) {
        return code;
    }
    code = rf_dns_sockets_prepare(&config->sockets);
    if (code < 0) {
        return code;
    }
    return rf_reader_init(&server->source.reader, config->publisher);
}

void rf_dns_server_free(struct rf_dns_server *server)
{
    if (server == nullptr) {
        return;
    }
    rf_loop_close(&server->loop);
    rf_reader_fini(&server->source.reader);
    rf_security_slot_fini(&server->source.security);
    rf_dns_cache_fini(&server->source.cache);
    rf_close(&server->tcp.epoll);
    free(server);
}

int rf_dns_server_start(const struct rf_dns_server_config *config,
                        struct rf_dns_server **ret_server, struct rf_error *err)
{
    RF_ASSERT(config->connections_max >= 1);
    struct rf_dns_server *server = rf_alloc(sizeof(*server));
    int code = init(server, config);
    if (code >= 0) {
        code = rf_loop_start(&server->loop, "dns", run, server, nullptr);
    }
    if (code < 0) {
        rf_dns_server_free(server);
        return rf_error_set(err, code, "cannot start DNS: %s", rf_strerror(code));
    }
    *ret_server = server;
    return 0;
}

void rf_dns_server_reload(struct rf_dns_server *server, struct rf_security *security)
{
    rf_security_offer(&server->source.security, security);
}
