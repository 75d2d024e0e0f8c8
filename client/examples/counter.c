/* SPDX-License-Identifier: MIT
 *
 * counter.c - counts the requests for each key in memory, and loses none when its members restart:
 *
 *     HANDOVER_SECRET=... counter counter-1 10.0.3.7:8080 10.0.0.1:9800,10.0.0.2:9800
 *
 * It joins the group "counters", and stops on SIGTERM. POST /KEY answers with the member's id and
 * the new count, and GET /ready is for a readiness probe. For brevity it speaks just enough
 * HTTP/1.1, with a thread for each connection. A variable such as LIMIT=60s sets the time limit of
 * a handover, in seconds.
 *
 * Shown in regfast_acquire(3), regfast_message_write(3).
 */
#include <ctype.h>
#include <err.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <regfast.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { BUCKETS = 4096, COUNTERS_MAX = 1 << 20, KEY_SIZE = 64, WAIT_MS = 20000, DRAIN_MS = 2000 };
enum { NAME_SIZE = 2 * 3 * REGFAST_NAME_SIZE }; /* for a group and an id, both percent-encoded */

struct counter {
    struct counter *next;
    unsigned long count;
    char key[KEY_SIZE];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards the next two */
static struct counter *buckets[BUCKETS];
static size_t counters_count;

static struct regfast_registration *registration;
static const char *id;
static char member_name[NAME_SIZE]; /* the value of the header Regfast-Member for this member */

/* ---- the state ---- */

/* Returns the new count, or 0 if there is no room. */
static unsigned long add(const char *key, unsigned long count)
{
    unsigned hash = 0;
    for (const char *at = key; *at != '\0'; at++) {
        hash = hash * 31 + (unsigned char)*at;
    }
    pthread_mutex_lock(&mutex);
    struct counter **link = &buckets[hash % BUCKETS];
    while (*link != NULL && strcmp((*link)->key, key) != 0) {
        link = &(*link)->next;
    }
    if (*link == NULL && counters_count < COUNTERS_MAX &&
        (*link = calloc(1, sizeof(**link))) != NULL) {
        snprintf((*link)->key, KEY_SIZE, "%s", key);
        counters_count++;
    }
    count = *link == NULL ? 0 : ((*link)->count += count);
    pthread_mutex_unlock(&mutex);
    return count;
}

/* Adding an entry may wait for the network, so the lock is released meanwhile. A bucket may then
 * change, so its entries are copied first. */
static int pack(void *context, const struct regfast_keys *keys, struct regfast_message *message)
{
    (void)context;
    int code = 0;
    for (size_t i = 0; i < BUCKETS && code == 0; i++) {
        struct counter *copies = NULL;
        pthread_mutex_lock(&mutex);
        for (const struct counter *counter = buckets[i]; counter != NULL; counter = counter->next) {
            if (!regfast_keys_include(keys, counter->key, strlen(counter->key))) {
                continue;
            }
            struct counter *copy = malloc(sizeof(*copy));
            if (copy == NULL) {
                code = -ENOMEM;
                break;
            }
            *copy = *counter;
            copy->next = copies;
            copies = copy;
        }
        pthread_mutex_unlock(&mutex);
        while (copies != NULL) {
            struct counter *copy = copies;
            char value[24];
            const int size = snprintf(value, sizeof(value), "%lu", copy->count);
            if (code == 0) {
                code =
                    regfast_message_add(message, copy->key, strlen(copy->key), value, (size_t)size);
            }
            copies = copy->next;
            free(copy);
        }
    }
    return code;
}

static int install(void *context, const void *key, size_t key_size, const void *value,
                   size_t value_size)
{
    (void)context;
    char key_text[KEY_SIZE];
    char value_text[24];
    snprintf(key_text, sizeof(key_text), "%.*s", (int)key_size, (const char *)key);
    snprintf(value_text, sizeof(value_text), "%.*s", (int)value_size, (const char *)value);
    const unsigned long count = strtoul(value_text, NULL, 10);
    if (count == 0 || strlen(key_text) != key_size) {
        return -EINVAL; /* the key stays with its sender */
    }
    return add(key_text, count) > 0 ? 0 : -ENOMEM;
}

static void drop(void *context, const struct regfast_keys *keys)
{
    (void)context;
    pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < BUCKETS; i++) {
        for (struct counter **link = &buckets[i], *counter; (counter = *link) != NULL;) {
            if (regfast_keys_include(keys, counter->key, strlen(counter->key))) {
                *link = counter->next;
                counters_count--;
                free(counter);
            } else {
                link = &counter->next;
            }
        }
    }
    pthread_mutex_unlock(&mutex);
}

static void conflict(void *context, const struct regfast_keys *keys, const char *reason)
{
    (void)context;
    warnx("%s: %.2g%% of the counts may be too low", reason, 100 * regfast_keys_share(keys));
}

static void write_log(void *context, const char *line)
{
    (void)context;
    fprintf(stderr, "%s\n", line); /* one call, so that the lines of threads do not mix */
}

/* ---- HTTP ---- */

/* Returns a connected or a listening socket, or -1. The timeout is only for connecting. */
static int open_socket(const char *addr, int is_listener, uint32_t timeout_ms)
{
    char host[REGFAST_NAME_SIZE];
    const char *colon = strrchr(addr, ':');
    struct addrinfo *found;
    if (colon == NULL) {
        return -1;
    }
    const int brackets = addr[0] == '[';
    snprintf(host, sizeof(host), "%.*s", (int)(colon - addr) - 2 * brackets, addr + brackets);
    if (getaddrinfo(host, colon + 1, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found) != 0) {
        return -1;
    }
    const struct timeval timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000L};
    int fd = socket(found->ai_family, SOCK_STREAM, 0);
    if (fd >= 0 &&
        (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) < 0 ||
         setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) < 0 ||
         setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0 ||
         (is_listener ? bind(fd, found->ai_addr, found->ai_addrlen) < 0 || listen(fd, SOMAXCONN) < 0
                      : connect(fd, found->ai_addr, found->ai_addrlen) < 0) ||
         setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &(struct timeval){0}, sizeof(timeout)) < 0)) {
        close(fd);
        fd = -1;
    }
    freeaddrinfo(found);
    return fd;
}

/* Appends a group or an id to the member's name. */
static void append_escaped(const char *part)
{
    char *end = member_name + strlen(member_name);
    for (const unsigned char *at = (const unsigned char *)part; *at != '\0'; at++) {
        const int is_plain = isalnum(*at) || strchr("-._~", *at) != NULL;
        end += sprintf(end, is_plain ? "%c" : "%%%02X", *at);
    }
}

/* Takes the value of the header Regfast-Member. Another process may have got the address of a
 * member that is dead but still listed, and must not serve that member's requests. */
static int names_another_member(char *value)
{
    value += strspn(value, " \t");
    value[strcspn(value, "\r\n")] = '\0';
    return value[0] != '\0' && strcmp(value, member_name) != 0;
}

/* Skips the rest of a line that is too long, which must not pass for another header. */
static int read_line(FILE *stream, char *line, int size)
{
    if (fgets(line, size, stream) == NULL) {
        return 0;
    }
    int last = strchr(line, '\n') != NULL ? '\n' : 0;
    while (last != '\n' && last != EOF) {
        last = getc(stream);
    }
    return 1;
}

/* Reads the header lines. Returns the size of the body, or -1 if it is chunked. */
static long read_headers(FILE *stream, int *is_for_another)
{
    long size = 0;
    *is_for_another = 0;
    for (char line[2 * NAME_SIZE]; read_line(stream, line, sizeof(line)) && line[0] != '\r';) {
        if (strncasecmp(line, "Content-Length:", 15) == 0) {
            size = labs(strtol(line + 15, NULL, 10));
        } else if (strncasecmp(line, "Transfer-Encoding:", 18) == 0) {
            size = -1;
        } else if (strncasecmp(line, "Regfast-Member:", 15) == 0) {
            *is_for_another = names_another_member(line + 15);
        }
    }
    return size;
}

/* Passes `size` bytes to the receiver, or skips them if that is NULL. Returns whether all went
 * well. */
static int read_bytes(FILE *stream, size_t size, struct regfast_receiver *receiver)
{
    for (char buffer[16384]; size > 0;) {
        const size_t count =
            fread(buffer, 1, size < sizeof(buffer) ? size : sizeof(buffer), stream);
        if (count == 0 ||
            (receiver != NULL && regfast_receiver_write(receiver, buffer, count) < 0)) {
            return 0;
        }
        size -= count;
    }
    return 1;
}

static int read_body(FILE *stream, long size, struct regfast_receiver *receiver)
{
    if (size >= 0) {
        return read_bytes(stream, (size_t)size, receiver);
    }
    for (char line[32]; fgets(line, sizeof(line), stream) != NULL;) {
        const size_t chunk_size = strtoul(line, NULL, 16);
        if (!read_bytes(stream, chunk_size, receiver) || !read_bytes(stream, 2, NULL)) {
            return 0;
        }
        if (chunk_size == 0) {
            return 1;
        }
    }
    return 0;
}

static int write_chunk(void *context, const void *data, size_t size)
{
    const int fd = *(int *)context;
    const int is_sent = dprintf(fd, "%zx\r\n", size) > 0 &&
                        write(fd, data, size) == (ssize_t)size && dprintf(fd, "\r\n") > 0;
    return is_sent ? 0 : -EIO;
}

/* The library calls this when a message has stalled, or is no longer wanted. */
static void abort_sending(void *fd)
{
    shutdown(*(int *)fd, SHUT_RDWR);
}

static void send_message(void *context, struct regfast_message *message)
{
    (void)context;
    int fd = open_socket(message->addr, 0, message->timeout_ms);
    FILE *stream = fd < 0 ? NULL : fdopen(fd, "r");
    if (stream == NULL) {
        snprintf(message->reply, sizeof(message->reply), "cannot connect to %s", message->addr);
        close(fd);
        return;
    }
    regfast_message_on_abort(message, abort_sending, &fd);
    dprintf(fd,
            "POST /.regfast/handover HTTP/1.1\r\nHost: %s\r\nContent-Type: "
            "application/octet-stream\r\nTransfer-Encoding: chunked\r\n\r\n",
            message->addr);
    const int code = regfast_message_write(message, write_chunk, &fd);
    dprintf(fd, "0\r\n\r\n"); /* after an error, the message lacks its end mark */
    const long size = read_headers(stream, &(int){0});
    if (size <= 0 || size >= (long)sizeof(message->reply) ||
        fread(message->reply, (size_t)size, 1, stream) != 1) {
        snprintf(message->reply, sizeof(message->reply), "%s",
                 code < 0 ? regfast_strerror(code) : "no reply");
    }
    regfast_message_on_abort(message, NULL, NULL);
    fclose(stream);
}

static void respond(FILE *stream, int status, const char *body)
{
    dprintf(fileno(stream), "HTTP/1.1 %d \r\n%sContent-Length: %zu\r\n\r\n%s", status,
            status == 421 ? "Regfast-Misdirected: 1\r\n" : "", strlen(body), body);
}

static void abort_receiving(void *fd)
{
    shutdown(*(int *)fd, SHUT_RD);
}

/* Returns whether the connection can go on. */
static int receive_message(FILE *stream, long size)
{
    struct regfast_receiver *receiver;
    if (regfast_receiver_new(registration, &receiver) < 0) {
        return 0;
    }
    int fd = fileno(stream);
    regfast_receiver_on_abort(receiver, abort_receiving, &fd);
    const int is_read = read_body(stream, size, receiver);
    const char *reply = "";
    const int status = regfast_receiver_finish(receiver, &reply);
    respond(stream, status, reply);
    return is_read;
}

/* Decodes the first segment of a path, which is the key that the client has looked up. Returns
 * whether the key is valid. */
static int decode_key(const char *path, char key[KEY_SIZE])
{
    size_t size = 0;
    for (; *path != '\0' && *path != '?' && *path != '/'; path++) {
        char byte = *path;
        if (byte == '%' && isxdigit((unsigned char)path[1]) && isxdigit((unsigned char)path[2])) {
            byte = (char)strtoul((char[]){path[1], path[2], '\0'}, NULL, 16);
            path += 2;
        }
        if (byte == '\0' || size == KEY_SIZE - 1) {
            return 0;
        }
        key[size++] = byte;
    }
    key[size] = '\0';
    return 1;
}

static void count(FILE *stream, const char *path)
{
    char key[KEY_SIZE];
    if (!decode_key(path, key)) {
        respond(stream, 400, "a key may have at most 63 bytes, and no NUL");
        return;
    }
    struct regfast_permit *permit;
    const int code = regfast_acquire(registration, key, strlen(key), WAIT_MS, &permit);
    if (code < 0) {
        respond(stream, code == REGFAST_EMISDIRECTED ? 421 : 503, regfast_strerror(code));
        return;
    }
    const unsigned long value = add(key, 1); /* your own work goes here */
    regfast_release(permit);
    char body[REGFAST_NAME_SIZE + 24];
    snprintf(body, sizeof(body), "%s %lu\n", id, value);
    respond(stream, value > 0 ? 200 : 507, body);
}

static void report_readiness(FILE *stream)
{
    char error[REGFAST_ERROR_SIZE];
    const int is_ready = regfast_exclusive_ready(registration, error, sizeof(error)) == 0;
    respond(stream, is_ready ? 200 : 503, is_ready ? "ready" : error);
}

/* Returns whether the connection can go on. */
static int serve_request(FILE *stream, const char *method, const char *path)
{
    int is_for_another;
    const long size = read_headers(stream, &is_for_another);
    if (strcmp(path, ".regfast/handover") == 0) {
        return receive_message(stream, size);
    }
    if (!read_body(stream, size, NULL)) {
        return 0;
    }
    if (is_for_another) {
        respond(stream, 421, "the header Regfast-Member names another member");
    } else if (strcmp(method, "POST") == 0) {
        count(stream, path);
    } else if (strcmp(path, "ready") == 0) {
        report_readiness(stream);
    } else {
        respond(stream, 404, "not found");
    }
    return 1;
}

static void *serve(void *stream)
{
    char line[256];
    char method[8];
    char path[sizeof(line)];
    while (read_line(stream, line, sizeof(line))) {
        if (sscanf(line, "%7s /%255s", method, path) != 2 || !serve_request(stream, method, path)) {
            break;
        }
    }
    fclose(stream);
    return NULL;
}

static void *accept_all(void *listener)
{
    for (;;) {
        pthread_t thread;
        const int fd = accept(*(int *)listener, NULL, NULL);
        FILE *stream = fd < 0 ? NULL : fdopen(fd, "r");
        if (stream != NULL && pthread_create(&thread, NULL, serve, stream) == 0) {
            pthread_detach(thread);
        } else if (stream != NULL) {
            fclose(stream);
        } else {
            close(fd);
        }
    }
    return NULL;
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        errx(2, "usage: counter ID HOST:PORT REGISTRIES");
    }
    id = argv[1];
    int listener = open_socket(argv[2], 1, 0);
    if (listener < 0) {
        errx(1, "cannot listen on %s", argv[2]);
    }
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &signals, NULL); /* before any thread starts */
    signal(SIGPIPE, SIG_IGN);

    const struct regfast_options background = {.size = sizeof(background), .background = 1};
    const struct regfast_lease_options lease = {.size = sizeof(lease)};
    const struct regfast_exclusive_options exclusive = {
        .size = sizeof(exclusive),
        .pack = pack,
        .install = install,
        .drop = drop,
        .conflict = conflict,
        .send = send_message,
        .log = write_log,
        .log_info = write_log,
        .secret = getenv("HANDOVER_SECRET"),
        .second_secret = getenv("SECOND_SECRET"), /* set only while the secret is being changed */
    };
    struct regfast_register_options options = {.size = sizeof(options),
                                               .group = "counters",
                                               .id = id,
                                               .addr = argv[2],
                                               .registries = argv[3],
                                               .lease = &lease,
                                               .exclusive = &exclusive};
    const char *limit = getenv("LIMIT");
    if (limit != NULL) {
        options.handover_timeout_ms = 1000 * (uint32_t)strtoul(limit, NULL, 10);
    }
    char error[REGFAST_ERROR_SIZE];
    struct regfast_client *client;
    if (regfast_open(options.registries, &background, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, options.group, &options.handover_watch, error, sizeof(error)) < 0 ||
        regfast_register(&options, &registration, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    append_escaped(options.group); /* the registration has checked both lengths */
    strcat(member_name, "/");
    append_escaped(id);
    pthread_t thread;
    if (pthread_create(&thread, NULL, accept_all, &listener) != 0) {
        errx(1, "cannot start a thread");
    }

    int signal_number;
    sigwait(&signals, &signal_number);
    const int code = regfast_drain_and_leave(registration, DRAIN_MS, 12000, error, sizeof(error));
    if (code < 0) {
        warnx("%s", error);
    }
    _exit(code < 0); /* other threads still serve */
}
