/* SPDX-License-Identifier: MIT
 *
 * service.c - a web server that registers itself as a member of a group:
 *
 *   service web web-1 10.0.3.7:8080 10.0.0.1:9800,10.0.0.2:9800
 *
 * It starts serving before it registers, so that clients never reach it too early. Port 0 selects a
 * free port. On SIGTERM or SIGINT it drains, answers the remaining requests, leaves the group and
 * exits.
 *
 * Shown in regfast_register(3).
 */
#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <regfast.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

enum {
    DRAIN_MS = 1500, /* clients see the change within about a second */
    LEAVE_TIMEOUT_MS = 12 * 1000,
    REQUEST_TIMEOUT_S = 2, /* requests are served serially, so a slow client blocks others */
    REQUEST_SIZE_MAX = 8192,
    HOST_SIZE = 200,
};

static int has_ipv6(void)
{
    int fd = socket(AF_INET6, SOCK_STREAM, 0);
    return fd >= 0 && close(fd) == 0;
}

/* Listens on "HOST:PORT". Writes the address with the real port to `ret_addr`: PORT may be 0. */
static int listen_on(const char *text, char *ret_addr, size_t addr_size)
{
    char host[HOST_SIZE];
    char port[NI_MAXSERV];
    const char *colon = strrchr(text, ':');
    if (colon == NULL || colon - text >= HOST_SIZE) {
        fprintf(stderr, "service: '%s': expected HOST:PORT\n", text);
        return -1;
    }
    size_t is_bracketed = text[0] == '[' && colon[-1] == ']'; /* [::1]:80 */
    snprintf(host, sizeof(host), "%.*s", (int)((size_t)(colon - text) - 2 * is_bracketed),
             text + is_bracketed);
    struct addrinfo *found;
    const struct addrinfo hints = {.ai_family =
                                       host[0] == '\0' && has_ipv6() ? AF_INET6 : AF_UNSPEC,
                                   .ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_PASSIVE};
    int code = getaddrinfo(host[0] != '\0' ? host : NULL, colon + 1, &hints, &found);
    if (code != 0) {
        fprintf(stderr, "service: %s: %s\n", text, gai_strerror(code));
        return -1;
    }
    struct sockaddr_storage own;
    socklen_t own_size = sizeof(own);
    const int on = 1;
    const int off = 0;
    int fd = socket(found->ai_family, SOCK_STREAM, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
        (found->ai_family == AF_INET6 &&
         setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)) < 0) ||
        bind(fd, found->ai_addr, found->ai_addrlen) < 0 || listen(fd, SOMAXCONN) < 0 ||
        getsockname(fd, (struct sockaddr *)&own, &own_size) < 0 ||
        getnameinfo((struct sockaddr *)&own, own_size, NULL, 0, port, sizeof(port),
                    NI_NUMERICSERV) != 0) {
        fprintf(stderr, "service: cannot listen on %s: %s\n", text, strerror(errno));
        if (fd >= 0) {
            close(fd);
        }
        fd = -1;
    } else {
        snprintf(ret_addr, addr_size, "%.*s:%s", (int)(colon - text), text, port);
    }
    freeaddrinfo(found);
    return fd;
}

/* Reads a request up to its empty line and answers with `body`. */
static void answer(int fd, const char *body)
{
    char request[REQUEST_SIZE_MAX + 1];
    char reply[512];
    size_t size = 0;
    const struct timeval timeout = {.tv_sec = REQUEST_TIMEOUT_S};
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
    request[0] = '\0';
    while (strstr(request, "\r\n\r\n") == NULL && size < REQUEST_SIZE_MAX) {
        ssize_t got = recv(fd, request + size, REQUEST_SIZE_MAX - size, 0);
        if (got <= 0) {
            return;
        }
        size += (size_t)got;
        request[size] = '\0';
    }
    int length = snprintf(reply, sizeof(reply),
                          "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %zu\r\n"
                          "Connection: close\r\n\r\n%s",
                          strlen(body), body);
    if (send(fd, reply, (size_t)length, MSG_NOSIGNAL) == length) {
        (void)shutdown(fd, SHUT_WR); /* fails if the client is gone, which does not matter */
    }
}

struct service {
    int listener;
    char body[2 * REGFAST_NAME_SIZE];
};

/* The server thread. It runs until main shuts down the listener. */
static void *serve(void *argument)
{
    const struct service *service = argument;
    int fd;
    while ((fd = accept(service->listener, NULL, NULL)) >= 0 || errno != EINVAL) {
        if (fd >= 0) {
            answer(fd, service->body);
            close(fd);
        }
    }
    return NULL;
}

/* Called by the library when the registration's state changes. */
static void print_state(void *context, int state)
{
    const char *id = context;
    if (state == REGFAST_REGISTRATION_JOINED) {
        fprintf(stderr, "service: %s has joined\n", id);
    } else if (state == REGFAST_REGISTRATION_WAITING) {
        fprintf(stderr, "service: another member is called %s: waiting until it is gone\n", id);
    }
}

/* Joins the group, waits for a signal of `set`, and leaves the group. */
static int run_member(const struct regfast_register_options *options, const sigset_t *set)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_registration *registration;
    int signal_number;
    int code = regfast_register(options, &registration, error, sizeof(error));
    if (code < 0) {
        fprintf(stderr, "service: %s\n", error);
        return code;
    }
    printf("%s of %s serves on %s\n", options->id, options->group,
           regfast_registration_addr(registration));
    fflush(stdout);
    sigwait(set, &signal_number);
    code = regfast_drain_and_leave(registration, DRAIN_MS, LEAVE_TIMEOUT_MS, error, sizeof(error));
    if (code < 0) {
        fprintf(stderr, "service: %s\n", error);
    }
    regfast_registration_free(registration);
    return code;
}

int main(int argc, char **argv)
{
    if (argc != 5 && argc != 6) {
        fprintf(stderr, "usage: service GROUP ID HOST:PORT REGISTRIES [BIND]\n");
        return 2;
    }
    /* Block the signals before starting threads, which inherit the mask. */
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    pthread_sigmask(SIG_BLOCK, &set, NULL);

    char addr[REGFAST_NAME_SIZE];
    struct service service;
    pthread_t thread;
    service.listener = listen_on(argv[3], addr, sizeof(addr));
    if (service.listener < 0) {
        return 1;
    }
    snprintf(service.body, sizeof(service.body), "%s of %s\n", argv[2], argv[1]);
    int code = pthread_create(&thread, NULL, serve, &service);
    if (code != 0) {
        fprintf(stderr, "service: cannot start a thread: %s\n", strerror(code));
        return 1;
    }
    const struct regfast_gossip_options gossip = {.size = sizeof(gossip),
                                                  .bind = argc == 6 ? argv[5] : NULL};
    const struct regfast_register_options options = {
        .size = sizeof(options),
        .group = argv[1],
        .id = argv[2],
        .addr = addr,
        .registries = argv[4],
        .gossip = &gossip,
        .on_state = print_state,
        .on_state_context = argv[2],
    };
    code = run_member(&options, &set);
    shutdown(service.listener, SHUT_RD); /* ends the thread */
    pthread_join(thread, NULL);
    close(service.listener);
    return code < 0;
}
