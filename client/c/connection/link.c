/* SPDX-License-Identifier: MIT */
#include "client/c/connection/link.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"

constexpr int EVENTS_MAX = 2;
constexpr int NAME_POLL_MS = 20; /* a lookup signals only the link that has started it */

/* ---- the epoll set ---- */

/* Opens both descriptors or neither. */
static int open_descriptors(struct rf_link *link, struct rf_error *err)
{
    const int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    const int event_fd = epoll_fd < 0 ? -1 : eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct epoll_event event = {.events = EPOLLIN, .data.fd = event_fd};
    if (event_fd < 0 || epoll_ctl(epoll_fd, EPOLL_CTL_ADD, event_fd, &event) < 0) {
        const int code = -errno;
        if (epoll_fd >= 0) {
            (void)close(epoll_fd);
        }
        if (event_fd >= 0) {
            (void)close(event_fd);
        }
        return rf_error_set(err, code, "no descriptor for a client: %s", rf_strerror(code));
    }
    link->epoll_fd = epoll_fd;
    link->event_fd = event_fd;
    return 0;
}

int rf_link_init(struct rf_link *link, struct rf_credentials *credentials,
                 uint64_t connect_timeout_ns, struct rf_error *err)
{
    *link = (struct rf_link){.epoll_fd = -1,
                             .event_fd = -1,
                             .fd = -1,
                             .connect_timeout_ns = connect_timeout_ns,
                             .credentials = credentials};
    return open_descriptors(link, err);
}

void rf_link_fini(struct rf_link *link)
{
    rf_link_close(link);
    if (link->epoll_fd >= 0) {
        (void)close(link->epoll_fd);
        (void)close(link->event_fd);
        link->epoll_fd = -1;
        link->event_fd = -1;
    }
}

/* Whether link->fd still refers to the connection's socket. */
static bool has_socket(const struct rf_link *link)
{
    uint64_t cookie;
    socklen_t size = sizeof(cookie);
    return link->fd >= 0 && getsockopt(link->fd, SOL_SOCKET, SO_COOKIE, &cookie, &size) == 0 &&
           cookie == link->cookie;
}

/* The other descriptors cannot be identified, so they are left open. */
void rf_link_drop(struct rf_link *link)
{
    if (has_socket(link)) {
        (void)close(link->fd); /* no EPOLL_CTL_DEL: the parent shares the epoll set */
    }
    *link = (struct rf_link){.epoll_fd = -1,
                             .event_fd = -1,
                             .fd = -1,
                             .connect_timeout_ns = link->connect_timeout_ns,
                             .credentials = link->credentials,
                             .tls = link->tls};
}

int rf_link_after_fork(struct rf_link *link, struct rf_error *err)
{
    rf_link_drop(link);
    rf_link_close(link);
    return open_descriptors(link, err);
}

static void identify_socket(struct rf_link *link)
{
    RF_ASSERT(link->fd >= 0 && link->state != RF_LINK_UP);
    RF_ASSERT(!link->is_waiting_to_send);
    socklen_t size = sizeof(link->cookie);
    link->cookie = 0; /* stays 0 if the kernel lacks SO_COOKIE */
    (void)getsockopt(link->fd, SOL_SOCKET, SO_COOKIE, &link->cookie, &size);
}

static void change_socket(struct rf_link *link, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.fd = link->fd};
    int code = epoll_ctl(link->epoll_fd, EPOLL_CTL_MOD, link->fd, &event);
    RF_ASSERT(code == 0); /* the socket is registered, and EPOLL_CTL_MOD does not allocate */
}

static void set_waiting_to_send(struct rf_link *link, bool is_waiting)
{
    if (link->is_waiting_to_send != is_waiting) {
        link->is_waiting_to_send = is_waiting;
        change_socket(link, is_waiting ? EPOLLIN | EPOLLOUT : EPOLLIN);
    }
}

static void consume_wakeup(const struct rf_link *link)
{
    eventfd_t value;
    (void)eventfd_read(link->event_fd, &value); /* it is readable */
}

void rf_link_sleep(const struct rf_link *link, int timeout_ms)
{
    struct epoll_event events[EVENTS_MAX];
    const int count = epoll_wait(link->epoll_fd, events, EVENTS_MAX, timeout_ms);
    for (int i = 0; i < count; i++) {
        if (events[i].data.fd == link->event_fd) {
            consume_wakeup(link);
        }
    }
}

void rf_link_wait(struct rf_link *link, int timeout_ms)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(link->epoll_fd, events, EVENTS_MAX, timeout_ms);
    for (int i = 0; i < count; i++) { /* count is -1 after a signal */
        if (events[i].data.fd == link->event_fd && !link->has_sleeper) {
            consume_wakeup(link);
        } else if (events[i].data.fd == link->fd) {
            link->is_readable = link->is_readable || (events[i].events & ~(uint32_t)EPOLLOUT) != 0;
            if ((events[i].events & EPOLLOUT) != 0) {
                set_waiting_to_send(link, false);
            }
        }
    }
}

void rf_link_wake(const struct rf_link *link)
{
    RF_DEFER_CANCELLATION();
    (void)eventfd_write(link->event_fd, 1); /* fails only if it is readable already */
}

/* ---- connecting ---- */

/*
 * A forked child may share the socket. close() alone would then leave it connected and in the epoll
 * set.
 */
static void close_socket(struct rf_link *link)
{
    if (link->tls != nullptr && link->fd >= 0) {
        rf_tls_client_shutdown(link->tls);
    }
    rf_tls_client_free(link->tls);
    link->tls = nullptr;
    if (link->fd >= 0) {
        (void)epoll_ctl(link->epoll_fd, EPOLL_CTL_DEL, link->fd,
                        nullptr);            /* it may not be registered */
        (void)shutdown(link->fd, SHUT_RDWR); /* it may not be connected */
        (void)close(link->fd);
        link->fd = -1;
    }
}

void rf_link_close(struct rf_link *link)
{
    rf_dial_stop(&link->dial);
    if (link->registry != nullptr && link->dial.addresses_count > 0) {
        link->registry->first = *rf_dial_resume(&link->dial);
    }
    link->registry = nullptr;
    close_socket(link);
    link->state = RF_LINK_CLOSED;
    link->is_readable = false;
    link->is_waiting_to_send = false;
}

int rf_link_start(struct rf_link *link, struct rf_registry *registry, uint64_t timeout_ns,
                  struct rf_error *err)
{
    RF_ASSERT(link->state == RF_LINK_CLOSED);
    RF_ASSERT(link->fd < 0);
    link->registry = registry;
    link->dial = (struct rf_dial){};
    link->name_poll_ns = rf_clock_ns();
    const uint64_t slow_ns =
        link->name_poll_ns + rf_earlier(RF_NAME_WAIT_MS * RF_MS, timeout_ns / 4);
    const int code =
        rf_name_refresh(&registry->name, &registry->host_port, link->event_fd, slow_ns, err);
    if (code == 0) {
        link->state = RF_LINK_RESOLVING;
    }
    return code;
}

/* A name such as localhost proves nothing, so this takes the address of the socket. */
static struct rf_address peer_of(const struct rf_link *link)
{
    struct sockaddr_storage storage;
    socklen_t size = sizeof(storage);
    struct rf_address peer = *rf_dial_resume(&link->dial);
    if (getpeername(link->fd, (struct sockaddr *)&storage, &size) == 0) { /* fails after a reset */
        rf_address_from_sockaddr((struct sockaddr *)&storage, &peer);
    }
    return peer;
}

static int begin_handshake(struct rf_link *link, uint64_t now_ns, struct rf_error *err)
{
    struct rf_credentials *credentials = link->credentials;
    rf_credentials_refresh(credentials);
    link->state = RF_LINK_HANDSHAKING;
    const bool is_only = link->is_only_registry && link->dial.addresses_count == 1;
    link->handshake_deadline_ns = is_only ? UINT64_MAX : now_ns + link->connect_timeout_ns;
    if (credentials->tls != nullptr) {
        const char *name = credentials->server_name;
        const char *host = link->registry->trusted_host;
        return rf_tls_client_new(credentials->tls, name[0] != '\0' ? name : host,
                                 name[0] != '\0' && credentials->accepts_host ? host : nullptr,
                                 link->fd, &link->tls, err);
    }
    const struct rf_address peer = peer_of(link);
    return rf_credentials_check_plaintext(credentials, &peer, err);
}

static int step_handshake(struct rf_link *link, uint64_t now_ns, struct rf_error *err)
{
    bool wants_to_send = false;
    const int code =
        link->tls == nullptr ? 1 : rf_tls_client_handshake(link->tls, &wants_to_send, err);
    set_waiting_to_send(link, wants_to_send);
    if (code == 1) {
        link->state = RF_LINK_UP;
        link->is_readable = link->tls != nullptr && rf_tls_client_has_input(link->tls);
    } else if (code == 0 && now_ns >= link->handshake_deadline_ns) {
        return rf_error_set(err, -ETIMEDOUT, "no TLS handshake in time");
    }
    return code;
}

/* Passes on a result of the handshake. Any gossiping node can advertise an address, so a bad
 * certificate there says nothing about the client's settings. */
static int close_on_failure(struct rf_link *link, int code)
{
    if (code < 0) {
        code = code == RF_ETLS && rf_registry_is_unproven(link->registry) ? -EHOSTUNREACH : code;
        rf_link_reject(link);
        rf_link_close(link);
    }
    return code;
}

static int step_connecting(struct rf_link *link, uint64_t now_ns, struct rf_error *err)
{
    RF_ASSERT(link->fd < 0);
    int code = rf_dial_step(&link->dial, now_ns, &link->fd);
    if (code == 1) {
        link->registry->first = *rf_dial_resume(&link->dial);
        change_socket(link, EPOLLIN);
        identify_socket(link);
        code = begin_handshake(link, now_ns, err);
        if (code < 0) {
            return close_on_failure(link, code);
        }
        return close_on_failure(link, step_handshake(link, now_ns, err));
    }
    if (code < 0) {
        rf_link_close(link);
        return code == -ETIMEDOUT
                   ? rf_error_set(err, code, "no connection in time")
                   : rf_error_set(err, code, "cannot connect: %s", rf_strerror(code));
    }
    return code;
}

int rf_link_step(struct rf_link *link, uint64_t now_ns, struct rf_error *err)
{
    if (link->state == RF_LINK_RESOLVING) {
        struct rf_name *name = &link->registry->name;
        const int code = rf_name_poll(name, now_ns, err);
        if (code == 0) {
            link->name_poll_ns = now_ns + NAME_POLL_MS * RF_MS;
            return 0;
        }
        if (code < 0) {
            rf_link_close(link);
            return code;
        }
        const uint64_t max_ns =
            rf_registry_is_unproven(link->registry) ? RF_DIAL_DELAY_MS * RF_MS : UINT64_MAX;
        rf_dial_start(&link->dial, link->epoll_fd, rf_earlier(link->connect_timeout_ns, max_ns),
                      name->addresses, name->addresses_count, &link->registry->first, now_ns);
        link->state = RF_LINK_CONNECTING;
    }
    if (link->state == RF_LINK_HANDSHAKING) {
        return close_on_failure(link, step_handshake(link, now_ns, err));
    }
    return link->state == RF_LINK_CONNECTING ? step_connecting(link, now_ns, err)
                                             : link->state == RF_LINK_UP;
}

uint64_t rf_link_deadline_ns(const struct rf_link *link)
{
    if (link->state == RF_LINK_RESOLVING) {
        return link->name_poll_ns;
    }
    if (link->state == RF_LINK_HANDSHAKING) {
        return link->handshake_deadline_ns;
    }
    return link->state == RF_LINK_CONNECTING ? rf_dial_deadline_ns(&link->dial) : UINT64_MAX;
}

void rf_link_reject(struct rf_link *link)
{
    if (link->dial.addresses_count > 0) { /* 0 for an adopted socket */
        rf_dial_reject(&link->dial);
    }
}

int rf_link_adopt(struct rf_link *link, int fd, struct rf_error *err)
{
    RF_ASSERT(link->state == RF_LINK_CLOSED);
    int flags = fcntl(fd, F_GETFL);
    RF_ASSERT(flags >= 0);
    int code = fcntl(fd, F_SETFL, flags | O_NONBLOCK);
    RF_ASSERT(code == 0);
    link->fd = fd;
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    if (epoll_ctl(link->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0) {
        code = -errno;
        rf_link_close(link);
        return rf_error_set(err, code, "epoll: %s", rf_strerror(code));
    }
    identify_socket(link);
    link->state = RF_LINK_UP;
    return 0;
}

/* ---- I/O ---- */

static ssize_t receive_some(struct rf_link *link, uint8_t *data, size_t size)
{
    RF_ASSERT(link->state == RF_LINK_UP);
    if (link->tls != nullptr) {
        const ssize_t count = rf_tls_client_receive(link->tls, data, size);
        link->is_readable = count > 0 && rf_tls_client_has_input(link->tls);
        return count;
    }
    ssize_t count = recv(link->fd, data, size, MSG_DONTWAIT);
    if (count == 0) {
        return -ECONNRESET;
    }
    if (count < 0 && errno != EAGAIN && errno != EINTR) {
        return -errno;
    }
    link->is_readable = count == (ssize_t)size; /* a short read drained the socket */
    return MAX(0, count);
}

static ssize_t send_some(struct rf_link *link, const uint8_t *data, size_t size)
{
    RF_ASSERT(link->state == RF_LINK_UP);
    if (link->is_waiting_to_send) {
        return 0;
    }
    if (link->tls != nullptr) {
        const ssize_t count = rf_tls_client_send(link->tls, data, size);
        set_waiting_to_send(link, count == 0);
        return count;
    }
    ssize_t count = send(link->fd, data, size, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (count < 0 && errno != EAGAIN && errno != EINTR) {
        return -errno;
    }
    set_waiting_to_send(link, count < (ssize_t)size);
    return MAX(0, count);
}

int rf_link_receive(struct rf_link *link, struct rf_session *session)
{
    size_t size;
    uint8_t *buffer = rf_session_input_buffer(session, &size);
    const ssize_t count = receive_some(link, buffer, size);
    if (count < 0) {
        return (int)count;
    }
    rf_session_received(session, (size_t)count);
    return 0;
}

int rf_link_flush(struct rf_link *link, struct rf_session *session, struct rf_error *err)
{
    size_t size;
    const uint8_t *data;
    while ((data = rf_session_output(session, &size)) != nullptr) {
        const ssize_t sent = send_some(link, data, size);
        if (sent <= 0) {
            return sent == 0
                       ? 0
                       : rf_error_set(err, (int)sent, "cannot send: %s", rf_strerror((int)sent));
        }
        rf_session_sent(session, (size_t)sent);
    }
    return 1;
}

bool rf_link_is_ready(const struct rf_link *link, const struct rf_session *session)
{
    size_t size;
    return link->is_readable ||
           (rf_session_output(session, &size) != nullptr && !link->is_waiting_to_send);
}
