/* SPDX-License-Identifier: MIT
 *
 * shard.c - workers that keep a counter per key in Redis and a copy in memory, and their router:
 *
 *   shard 127.0.0.1:9800 w1 127.0.0.1 127.0.0.1:6379 &    # a worker
 *   echo alice 5 | shard 127.0.0.1:9800                   # adds 5 to alice
 *   echo alice | shard 127.0.0.1:9800                     # reads the owner's copy
 *
 * The registries need -etcd, and Redis needs shard.lua. docs/guides/fencing.md explains why no
 * confirmed update is lost or applied twice.
 *
 * A connection has one request, "GET KEY" or "ADD KEY AMOUNT REQUEST_ID", and one reply, "OK VALUE"
 * or "RETRY REASON". Each is a line.
 */
#include <arpa/inet.h>
#include <err.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <regfast.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

#define GROUP "shard"

enum {
    TTL_S = 10,
    TIMEOUT_S = 2,        /* of a call to a worker or to the store */
    RETRY_S = 30,         /* longer than the keys of a dead worker need to move */
    REQUEST_LIFE_S = 600, /* RETRY_S, and room for clocks that differ */
    BACKOFF_MS_MAX = 200,
    THREADS = 8,
    COPIES = 16384,
    KEY_SIZE = 64,
    LINE_SIZE = 256,
};

static const struct timeval timeout = {.tv_sec = TIMEOUT_S};

/* Reads "IPV4" or "IPV4:PORT". */
static bool parse_address(const char *text, struct sockaddr_in *address)
{
    char host[16] = "", port[6] = "";
    sscanf(text, "%15[^:]:%5s", host, port);
    *address = (struct sockaddr_in){.sin_family = AF_INET,
                                    .sin_port = htons((uint16_t)strtoul(port, NULL, 10))};
    return inet_pton(AF_INET, host, &address->sin_addr) == 1;
}

static void limit_time(int fd)
{
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
}

/* Returns false unless a whole line arrives: a truncated number would look valid. */
static bool receive_line(int fd, char line[LINE_SIZE])
{
    char *end = NULL;
    for (size_t size = 0; end == NULL;) {
        const ssize_t count = recv(fd, line + size, LINE_SIZE - size, 0);
        if (count <= 0) {
            return false;
        }
        size += (size_t)count;
        end = memchr(line, '\n', size);
    }
    *end = '\0';
    return true;
}

/* ---- the router ---- */

static void call_worker(const char *addr, const char *request, char reply[LINE_SIZE])
{
    struct sockaddr_in address;
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    limit_time(fd);
    if (!parse_address(addr, &address) ||
        connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
        dprintf(fd, "%s\n", request) < 0 || !receive_line(fd, reply)) {
        snprintf(reply, LINE_SIZE, "RETRY no reply from %.64s", addr);
    }
    close(fd);
}

/* Repeats the same request, with the same id, until the key's owner confirms it. */
static void route(struct regfast_reader *reader, const char *key, const char *request)
{
    char reply[LINE_SIZE] = "RETRY the group has no worker";
    const time_t deadline = time(NULL) + RETRY_S;
    for (unsigned backoff_ms = 1; time(NULL) < deadline;) {
        struct regfast_owner owner;
        if (regfast_local_match(reader, key, strlen(key), &owner) == 0) {
            call_worker(owner.addr, request, reply);
            if (strncmp(reply, "OK ", 3) == 0) {
                printf("%s %s %s\n", key, reply + 3, owner.id);
                return;
            }
        }
        usleep(backoff_ms * 1000);
        backoff_ms = backoff_ms * 2 < BACKOFF_MS_MAX ? backoff_ms * 2 : BACKOFF_MS_MAX;
    }
    printf("%s unknown (%s)\n", key, reply);
}

static struct regfast_reader *new_reader(struct regfast_watch *watch)
{
    struct regfast_reader *reader;
    if (regfast_reader_new(watch, &reader, NULL, 0) < 0) {
        errx(1, "out of memory");
    }
    return reader;
}

static void run_router(struct regfast_watch *watch)
{
    char error[REGFAST_ERROR_SIZE];
    if (regfast_watch_wait(watch, 0, RETRY_S * 1000, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    struct regfast_reader *reader = new_reader(watch);
    char *line = NULL;
    for (size_t size = 0; getline(&line, &size, stdin) > 0;) {
        char key[KEY_SIZE], amount[19], more, request[LINE_SIZE];
        uint64_t random;
        if (sscanf(line, "%63s %c", key, &more) == 1) {
            snprintf(request, sizeof(request), "GET %s", key);
        } else if (sscanf(line, "%63s%*[ ]%18[0-9] %c", key, amount, &more) != 2) {
            puts("expected KEY or KEY AMOUNT: at most 63 bytes and 18 digits");
            continue;
        } else if (getrandom(&random, sizeof(random), 0) == sizeof(random)) {
            snprintf(request, sizeof(request), "ADD %s %s %lld-%016" PRIx64, key, amount,
                     (long long)time(NULL) + REQUEST_LIFE_S, random);
        } else {
            err(1, "getrandom");
        }
        route(reader, key, request);
    }
    free(line);
    regfast_reader_free(reader);
}

/* ---- a worker ---- */

/* Keys with the same hash displace each other, which costs only another claim. */
static struct copy {
    pthread_mutex_t lock; /* held while the store is called */
    char key[KEY_SIZE];
    uint64_t token; /* under which the key was claimed; 0: there is no copy */
    uint64_t claim;
    uint64_t value;
} copies[COPIES];

static struct {
    const char *id;
    char addr[REGFAST_NAME_SIZE];
    int listener;
    char store_host[REGFAST_NAME_SIZE];
    int store_port;
} worker;

struct thread {
    pthread_t handle;
    struct regfast_reader *reader;
    redisContext *store;    /* NULL: not connected */
    char reason[LINE_SIZE]; /* of the last refusal */
};

__attribute__((format(printf, 2, 3))) static bool refuse(struct thread *self, const char *format,
                                                         ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(self->reason, sizeof(self->reason) - sizeof("RETRY "), format, arguments);
    va_end(arguments);
    return false;
}

static void disconnect(struct thread *self)
{
    redisFree(self->store);
    self->store = NULL;
}

/* Frees a reply that is not two strings, and returns whether it is. */
static bool check_pair(struct thread *self, redisReply *reply)
{
    if (reply == NULL) {
        refuse(self, "store: %s", self->store->errstr);
        disconnect(self);
        return false;
    }
    if (reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
        reply->element[0]->str != NULL && reply->element[1]->str != NULL) {
        return true;
    }
    refuse(self, "store: %s", reply->str != NULL ? reply->str : "unexpected reply");
    freeReplyObject(reply);
    return false;
}

static bool has_setting(struct thread *self, const char *name, const char *wanted)
{
    redisReply *reply = redisCommand(self->store, "CONFIG GET %s", name);
    if (!check_pair(self, reply)) {
        return false;
    }
    const char *value = reply->element[1]->str;
    const bool is_set = strcmp(value, wanted) == 0 ||
                        refuse(self, "store: %s is %s; set it to %s", name, value, wanted);
    freeReplyObject(reply);
    return is_set;
}

/* With other settings, Redis may forget an update that it has confirmed. */
static bool connect_store(struct thread *self)
{
    if (self->store != NULL) {
        return true;
    }
    self->store = redisConnectWithTimeout(worker.store_host, worker.store_port, timeout);
    if (self->store == NULL || self->store->err || redisSetTimeout(self->store, timeout) < 0) {
        refuse(self, "store: %s", self->store != NULL ? self->store->errstr : "out of memory");
    } else if (has_setting(self, "appendonly", "yes") &&
               has_setting(self, "appendfsync", "always") &&
               has_setting(self, "maxmemory-policy", "noeviction")) {
        return true;
    }
    disconnect(self);
    return false;
}

/* Calls a function of shard.lua, each of which returns a number and the key's value. */
static bool call_store(struct thread *self, uint64_t *ret_number, uint64_t *ret_value,
                       const char *format, ...)
{
    if (!connect_store(self)) {
        return false;
    }
    va_list arguments;
    va_start(arguments, format);
    redisReply *reply = redisvCommand(self->store, format, arguments);
    va_end(arguments);
    if (!check_pair(self, reply)) {
        return false;
    }
    *ret_number = strtoull(reply->element[0]->str, NULL, 10);
    *ret_value = strtoull(reply->element[1]->str, NULL, 10);
    freeReplyObject(reply);
    return true;
}

/* Makes sure that this worker owns the key, and has claimed it under the present token. */
static bool load(struct thread *self, struct copy *copy, const char *key)
{
    struct regfast_ownership ownership = {0};
    regfast_local_ownership(self->reader, worker.id, key, strlen(key), &ownership);
    const uint64_t token = ownership.owner.fencing_token;
    /* The address tells this process from another one with the same id. */
    if (!ownership.is_mine || strcmp(ownership.owner.addr, worker.addr) != 0) {
        return refuse(self, "not the owner");
    }
    if (token == 0) {
        return refuse(self, "the group has no fencing token; its members must be in etcd");
    }
    /* Under another token the key may have been away, even if this worker never saw that. Without a
     * current registry, only the store can tell whether another worker has claimed it. */
    if (ownership.is_current && copy->token == token && strcmp(copy->key, key) == 0) {
        return true;
    }
    const bool is_claimed = call_store(self, &copy->claim, &copy->value,
                                       "FCALL claim 1 counter:%s %" PRIu64, key, token);
    snprintf(copy->key, sizeof(copy->key), "%s", key);
    copy->token = is_claimed ? token : 0;
    return is_claimed;
}

static bool add(struct thread *self, struct copy *copy, uint64_t amount, const char *request_id,
                uint64_t *ret_result)
{
    const uint64_t value = copy->value + amount; /* your own work goes here */
    if (call_store(self, ret_result, &copy->value,
                   "FCALL write 2 counter:%s request:%s %" PRIu64 " %" PRIu64, copy->key,
                   request_id, copy->claim, value)) {
        return true;
    }
    copy->token = 0; /* the write may have happened, or may still: the next claim settles that */
    return false;
}

static struct copy *copy_of(const char *key)
{
    size_t hash = 0;
    for (const char *at = key; *at != '\0'; at++) {
        hash = (hash * 31 + (unsigned char)*at) % COPIES;
    }
    return &copies[hash];
}

static bool handle(struct thread *self, const char *request, uint64_t *ret_result)
{
    char key[KEY_SIZE], amount[19], id[41], more;
    const bool is_add =
        sscanf(request, "ADD %63s%*[ ]%18[0-9]%*[ ]%40s %c", key, amount, id, &more) == 3;
    if (!is_add && sscanf(request, "GET %63s %c", key, &more) != 1) {
        return refuse(self, "expected GET KEY or ADD KEY AMOUNT REQUEST_ID");
    }
    struct copy *copy = copy_of(key);
    pthread_mutex_lock(&copy->lock);
    bool is_done = load(self, copy, key);
    *ret_result = copy->value;
    if (is_done && is_add) {
        is_done = add(self, copy, strtoull(amount, NULL, 10), id, ret_result);
    }
    pthread_mutex_unlock(&copy->lock);
    return is_done;
}

static bool is_listening(void)
{
    struct pollfd listener = {.fd = worker.listener};
    return poll(&listener, 1, 0) <= 0;
}

static void *serve(void *argument)
{
    struct thread *self = argument;
    while (is_listening()) {
        char request[LINE_SIZE];
        uint64_t result = 0;
        const int fd = accept(worker.listener, NULL, NULL);
        if (fd < 0) {
            continue;
        }
        limit_time(fd);
        if (receive_line(fd, request)) {
            if (handle(self, request, &result)) {
                dprintf(fd, "OK %" PRIu64 "\n", result);
            } else {
                dprintf(fd, "RETRY %s\n", self->reason);
            }
        }
        close(fd);
    }
    disconnect(self);
    regfast_reader_free(self->reader);
    return NULL;
}

static void listen_on(const char *host)
{
    struct sockaddr_in address;
    socklen_t size = sizeof(address);
    if (!parse_address(host, &address) || address.sin_port != 0) {
        errx(2, "'%s': expected an IPv4 address of this host, without a port", host);
    }
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&address, size) < 0 || listen(fd, SOMAXCONN) < 0 ||
        getsockname(fd, (struct sockaddr *)&address, &size) < 0) {
        err(1, "cannot listen on %s", host);
    }
    snprintf(worker.addr, sizeof(worker.addr), "%s:%d", host, ntohs(address.sin_port));
    worker.listener = fd;
}

/* Larger state would be freed here. Safety does not depend on it: load() compares the tokens. */
static void drop_lost(const struct regfast_moves *moves)
{
    size_t count = 0;
    for (struct copy *copy = copies; copy < copies + COPIES; copy++) {
        pthread_mutex_lock(&copy->lock);
        if (copy->token != 0 && regfast_moves_lost(moves, copy->key, strlen(copy->key)) != NULL) {
            copy->token = 0;
            count++;
        }
        pthread_mutex_unlock(&copy->lock);
    }
    if (count > 0) {
        printf("%s dropped %zu copies\n", worker.id, count);
    }
}

/* Follows the changes of the group until one of the signals arrives. */
static void follow(struct regfast_watch *watch, const sigset_t *signals)
{
    struct regfast_tracker *tracker;
    const int signal_fd = signalfd(-1, signals, 0);
    if (signal_fd < 0 || regfast_tracker_new(watch, worker.id, &tracker, NULL, 0) < 0) {
        errx(1, "out of memory or file descriptors");
    }
    struct pollfd fds[] = {{signal_fd, POLLIN, 0}, {regfast_tracker_fd(tracker), POLLIN, 0}};
    while (fds[0].revents == 0) {
        struct regfast_moves *moves;
        while (regfast_tracker_next(tracker, &moves) > 0) {
            drop_lost(moves);
            regfast_moves_free(moves);
        }
        poll(fds, 2, -1);
    }
    regfast_tracker_free(tracker);
    close(signal_fd);
}

static void run_worker(struct regfast_watch *watch, const char *registries)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    for (size_t i = 0; i < COPIES; i++) {
        pthread_mutex_init(&copies[i].lock, NULL);
    }
    struct thread threads[THREADS] = {0};
    for (struct thread *thread = threads; thread < threads + THREADS; thread++) {
        thread->reader = new_reader(watch);
        if (pthread_create(&thread->handle, NULL, serve, thread) != 0) {
            errx(1, "cannot start a thread");
        }
    }

    char error[REGFAST_ERROR_SIZE];
    struct regfast_registration *registration;
    const struct regfast_lease_options lease = {.size = sizeof(lease), .ttl_s = TTL_S};
    const struct regfast_register_options options = {.size = sizeof(options),
                                                     .group = GROUP,
                                                     .id = worker.id,
                                                     .addr = worker.addr,
                                                     .registries = registries,
                                                     .lease = &lease};
    if (regfast_register(&options, &registration, error, sizeof(error)) < 0 ||
        regfast_registration_wait(registration, RETRY_S * 1000, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    follow(watch, &signals);

    /* There is nothing to hand over: the store has every confirmed update. */
    regfast_leave(registration, TTL_S * 1000, NULL, 0);
    regfast_registration_free(registration);
    shutdown(worker.listener, SHUT_RDWR);
    for (size_t i = 0; i < THREADS; i++) {
        pthread_join(threads[i].handle, NULL);
    }
}

static void set_store(const char *addr)
{
    const char *colon = strrchr(addr, ':');
    const unsigned long port = colon != NULL ? strtoul(colon + 1, NULL, 10) : 0;
    if (port < 1 || port > UINT16_MAX) {
        errx(2, "'%s': expected HOST:PORT of Redis", addr);
    }
    snprintf(worker.store_host, sizeof(worker.store_host), "%.*s", (int)(colon - addr), addr);
    worker.store_port = (int)port;
}

int main(int argc, char **argv)
{
    if (argc == 5) {
        worker.id = argv[2];
        listen_on(argv[3]);
        set_store(argv[4]);
    } else if (argc != 2) {
        errx(2, "usage: shard REGISTRIES (a router), shard REGISTRIES ID HOST REDIS (a worker)");
    }
    signal(SIGPIPE, SIG_IGN);
    setlinebuf(stdout);

    char error[REGFAST_ERROR_SIZE];
    struct regfast_client *client;
    struct regfast_watch *watch;
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    if (regfast_open(argv[1], &options, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, GROUP, &watch, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    if (argc == 5) {
        run_worker(watch, argv[1]);
    } else {
        run_router(watch);
    }
    regfast_close(client);
    return 0;
}
