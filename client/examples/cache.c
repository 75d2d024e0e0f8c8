/* SPDX-License-Identifier: MIT
 *
 * cache.c - a read-through cache in front of Redis, which stays warm when its members restart:
 *
 *     cache 10.0.0.1:9800,10.0.0.2:9800 cache-1 10.0.3.7 10.0.0.9:6379
 *
 * It listens on a free port, joins the group "cache", and stops on SIGTERM. With -l it registers by
 * lease, and with -n it does no handover; -s SECONDS then gives it a slow start. For brevity it
 * trusts its clients, uses only IPv4, and treats values as short lines of text. The protocol:
 *
 *     GET KEY...              a line for each key: HIT VALUE, MISS VALUE, or ERROR
 *     PUT KEY EXPIRES VALUE   an entry of a transfer; no reply
 *     END ID                  the end of a transfer from the member ID: OK
 *
 * Shown in regfast_handover(3).
 */
#include <arpa/inet.h>
#include <err.h>
#include <poll.h>
#include <pthread.h>
#include <regfast.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
    TTL_S = 600,
    BUCKETS = 1 << 16,
    ENTRIES_MAX = 1 << 20,
    VALUE_SIZE = 256,
    LINE_SIZE = 32768,
    STORE_TIMEOUT_MS = 10000,
    DRAIN_MS = 1500,
};

struct entry {
    struct entry *next;
    time_t expires; /* Unix time; it moves with the entry, so a handover does not extend it */
    char *value;    /* follows the key */
    char key[];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards the next four */
static struct entry *buckets[BUCKETS];
static size_t entries_count;
static struct regfast_reader *reader;
static struct regfast_registration *registration; /* NULL once it has left */

static const char *id;
static const char *store_addr;

/* ---- the table; the caller holds the mutex ---- */

static struct entry **find(const char *key)
{
    unsigned hash = 0;
    for (const char *at = key; *at != '\0'; at++) {
        hash = hash * 31 + (unsigned char)*at;
    }
    struct entry **link = &buckets[hash % BUCKETS];
    while (*link != NULL && strcmp((*link)->key, key) != 0) {
        link = &(*link)->next;
    }
    return link;
}

static void drop(struct entry **link)
{
    struct entry *entry = *link;
    *link = entry->next;
    entries_count--;
    free(entry);
}

static void put(const char *key, const char *value, time_t expires)
{
    struct entry **link = find(key);
    if (*link != NULL) {
        drop(link);
    }
    const size_t key_size = strlen(key) + 1;
    const size_t value_size = strnlen(value, VALUE_SIZE - 1) + 1;
    struct entry *entry =
        entries_count < ENTRIES_MAX ? malloc(sizeof(*entry) + key_size + value_size) : NULL;
    if (entry != NULL) {
        *entry = (struct entry){*link, expires, entry->key + key_size};
        memcpy(entry->key, key, key_size);
        snprintf(entry->value, value_size, "%s", value);
        *link = entry;
        entries_count++;
    }
}

/* ---- connections ---- */

static struct sockaddr_in parse_addr(const char *text)
{
    char ip[INET_ADDRSTRLEN];
    struct sockaddr_in addr = {0};
    const char *colon = strchr(text, ':');
    if (sscanf(text, "%15[0-9.]", ip) == 1 && inet_pton(AF_INET, ip, &addr.sin_addr) == 1) {
        addr.sin_family = AF_INET;
        addr.sin_port = htons(colon == NULL ? 0 : (uint16_t)strtoul(colon + 1, NULL, 10));
    }
    return addr;
}

/* Returns a stream for reading, or NULL. Write to its descriptor. */
static FILE *dial(const char *text, uint32_t timeout_ms)
{
    const struct sockaddr_in addr = parse_addr(text);
    const struct timeval timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000L};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    FILE *stream = NULL;
    if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) < 0 ||
                    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) < 0 ||
                    connect(fd, (const struct sockaddr *)&addr, sizeof(addr)) < 0 ||
                    (stream = fdopen(fd, "r")) == NULL)) {
        close(fd);
    }
    return stream;
}

static int read_line(FILE *stream, char *line, int size)
{
    const int is_whole = fgets(line, size, stream) != NULL && strchr(line, '\n') != NULL;
    line[is_whole ? strcspn(line, "\r\n") : 0] = '\0';
    return is_whole;
}

/* Asks Redis. A key that it does not have gets the value "". */
static int fetch(FILE **store, const char *key, char value[VALUE_SIZE])
{
    char head[32];
    value[0] = '\0';
    *store = *store != NULL ? *store : dial(store_addr, STORE_TIMEOUT_MS);
    if (*store != NULL &&
        (dprintf(fileno(*store), "GET %s\r\n", key) < 0 || !read_line(*store, head, sizeof(head)) ||
         head[0] != '$' || (head[1] != '-' && !read_line(*store, value, VALUE_SIZE)))) {
        fclose(*store);
        *store = NULL;
    }
    return *store != NULL;
}

/* ---- serving ---- */

static void get(const char *key, FILE **store, FILE *out)
{
    char value[VALUE_SIZE];
    struct regfast_ownership ownership;
    pthread_mutex_lock(&mutex);
    const struct entry *entry = *find(key);
    const int is_hit = entry != NULL && time(NULL) < entry->expires;
    if (is_hit) {
        memcpy(value, entry->value, strlen(entry->value) + 1);
    }
    pthread_mutex_unlock(&mutex);
    /* The second attempt uses a new connection. The first fails if Redis has closed the old one, or
     * if this process was paused during the read. */
    int has_value = is_hit;
    for (int attempt = 0; attempt < 2 && !has_value; attempt++) {
        has_value = fetch(store, key, value);
    }
    if (!has_value) {
        fputs("ERROR\n", out);
        return;
    }
    if (!is_hit) { /* a client with another view gets an answer too, but leaves no entry */
        pthread_mutex_lock(&mutex);
        if (regfast_local_ownership(reader, id, key, strlen(key), &ownership) == 0 &&
            ownership.is_mine) {
            put(key, value, time(NULL) + TTL_S);
        }
        pthread_mutex_unlock(&mutex);
    }
    fprintf(out, "%s %s\n", is_hit ? "HIT" : "MISS", value);
}

static void *serve(void *stream)
{
    char line[LINE_SIZE];
    FILE *store = NULL;
    FILE *out = fdopen(dup(fileno(stream)), "w");
    while (out != NULL && fflush(out) == 0 && read_line(stream, line, sizeof(line))) {
        char *rest = line;
        const char *command = strsep(&rest, " ");
        if (strcmp(command, "GET") == 0) {
            while (rest != NULL) {
                get(strsep(&rest, " "), &store, out);
            }
        } else if (strcmp(command, "PUT") == 0 && rest != NULL) {
            const char *key = strsep(&rest, " ");
            const char *expires = strsep(&rest, " ");
            pthread_mutex_lock(&mutex);
            if (rest != NULL) {
                put(key, rest, strtoll(expires, NULL, 10));
            }
            pthread_mutex_unlock(&mutex);
        } else if (strcmp(command, "END") == 0 && rest != NULL) {
            pthread_mutex_lock(&mutex);
            regfast_handover_received(registration, rest);
            pthread_mutex_unlock(&mutex);
            fputs("OK\n", out);
        } else {
            fputs("ERROR\n", out);
        }
    }
    FILE *streams[] = {stream, out, store};
    for (int i = 0; i < 3; i++) {
        if (streams[i] != NULL) {
            fclose(streams[i]);
        }
    }
    return NULL;
}

static int start_thread(void *(*run)(void *), void *argument)
{
    pthread_t thread;
    return pthread_create(&thread, NULL, run, argument) == 0 && pthread_detach(thread) == 0;
}

static void *accept_all(void *listener)
{
    for (;;) {
        FILE *stream = fdopen(accept(*(int *)listener, NULL, NULL), "r");
        if (stream == NULL) {
            poll(NULL, 0, 100); /* out of descriptors or memory */
        } else if (!start_thread(serve, stream)) {
            fclose(stream);
        }
    }
    return NULL;
}

/* ---- following the keys ---- */

/* The library calls this for each member that is about to get keys from this one. */
static int send_entries(void *context, const struct regfast_transfer *transfer)
{
    (void)context;
    char reply[8];
    char *text = NULL;
    size_t size = 0;
    FILE *entries = open_memstream(&text, &size); /* a slow receiver must not hold the mutex */
    if (entries == NULL) {
        return -1;
    }
    int code = 0;
    pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < BUCKETS; i++) {
        for (struct entry *entry = buckets[i]; entry != NULL && code >= 0; entry = entry->next) {
            code = regfast_transfer_includes(transfer, entry->key, strlen(entry->key));
            if (code == 1) {
                code = fprintf(entries, "PUT %s %lld %s\n", entry->key, (long long)entry->expires,
                               entry->value);
            }
        }
    }
    pthread_mutex_unlock(&mutex);
    if (code >= 0) { /* only the result of a write shows that a memory stream could not grow */
        code = fprintf(entries, "END %s\n", id);
    }
    FILE *peer =
        fclose(entries) == 0 && code >= 0 ? dial(transfer->addr, transfer->timeout_ms) : NULL;
    const int is_sent = peer != NULL && write(fileno(peer), text, size) == (ssize_t)size &&
                        read_line(peer, reply, sizeof(reply));
    if (peer != NULL) {
        fclose(peer);
    }
    free(text);
    return is_sent ? 0 : -1;
}

/* Drops the keys that this member has lost, and every ten seconds those that have expired. */
static void *sweep(void *tracker)
{
    for (;;) {
        struct regfast_moves *moves = NULL;
        poll(&(struct pollfd){.fd = regfast_tracker_fd(tracker), .events = POLLIN}, 1, 10000);
        regfast_tracker_next(tracker, &moves);
        const time_t now = time(NULL);
        pthread_mutex_lock(&mutex);
        for (size_t i = 0; i < BUCKETS; i++) {
            for (struct entry **link = &buckets[i]; *link != NULL;) {
                const char *key = (*link)->key;
                if ((*link)->expires <= now || regfast_moves_lost(moves, key, strlen(key))) {
                    drop(link);
                } else {
                    link = &(*link)->next;
                }
            }
        }
        pthread_mutex_unlock(&mutex);
        regfast_moves_free(moves);
    }
    return NULL;
}

static int listen_on(const char *ip, char ret_addr[REGFAST_NAME_SIZE])
{
    struct sockaddr_in addr = parse_addr(ip);
    socklen_t size = sizeof(addr);
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || addr.sin_family != AF_INET || bind(fd, (struct sockaddr *)&addr, size) < 0 ||
        listen(fd, SOMAXCONN) < 0 || getsockname(fd, (struct sockaddr *)&addr, &size) < 0) {
        errx(1, "cannot listen on '%s': expected an IPv4 address of this host", ip);
    }
    snprintf(ret_addr, REGFAST_NAME_SIZE, "%s:%u", ip, ntohs(addr.sin_port));
    return fd;
}

/* Hands over, drains and leaves. */
static int stop(void)
{
    struct regfast_registration *ending = registration;
    const int code = regfast_drain_and_leave(ending, DRAIN_MS, 12000, NULL, 0);
    if (code < 0) {
        warnx("leaving: %s", regfast_strerror(code));
    }
    pthread_mutex_lock(&mutex);
    registration = NULL;
    pthread_mutex_unlock(&mutex);
    regfast_registration_free(ending);
    return code;
}

int main(int argc, char **argv)
{
    char error[REGFAST_ERROR_SIZE];
    char addr[REGFAST_NAME_SIZE];
    char gossip_addr[REGFAST_NAME_SIZE];
    const struct regfast_gossip_options gossip = {.size = sizeof(gossip), .bind = gossip_addr};
    const struct regfast_lease_options lease = {.size = sizeof(lease)};
    struct regfast_register_options options = {
        .size = sizeof(options), .group = "cache", .addr = addr, .gossip = &gossip};
    int option;
    int is_cold = 0;
    while ((option = getopt(argc, argv, ":lns:")) == 'l' || option == 'n' || option == 's') {
        if (option == 'l') {
            options.gossip = NULL;
            options.lease = &lease;
        } else if (option == 's') {
            options.slow_start_ms = 1000 * (uint32_t)strtoul(optarg, NULL, 10);
        }
        is_cold |= option == 'n';
    }
    if (option != -1 || argc - optind != 4) {
        errx(2, "usage: cache [-l] [-n] [-s SECONDS] REGISTRIES ID IP REDIS_IP:PORT");
    }
    options.registries = argv[optind];
    options.id = id = argv[optind + 1];
    store_addr = argv[optind + 3];
    int listener = listen_on(argv[optind + 2], addr);
    snprintf(gossip_addr, sizeof(gossip_addr), "%s:0", argv[optind + 2]);

    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &signals, NULL); /* before any thread starts */
    signal(SIGPIPE, SIG_IGN);

    struct regfast_client *client;
    struct regfast_watch *watch;
    struct regfast_tracker *tracker;
    const struct regfast_options background = {.size = sizeof(background), .background = 1};
    if (regfast_open(options.registries, &background, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, options.group, &watch, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    options.handover_send = is_cold ? NULL : send_entries;
    options.handover_watch = is_cold ? NULL : watch;
    if (regfast_register(&options, &registration, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    if (regfast_reader_new(watch, &reader, NULL, 0) < 0 ||
        regfast_tracker_new(watch, id, &tracker, NULL, 0) < 0 || !start_thread(sweep, tracker) ||
        !start_thread(accept_all, &listener)) {
        errx(1, "out of memory, descriptors or threads");
    }
    printf("%s serves on %s\n", id, addr);
    fflush(stdout);

    sigwait(&signals, &option);
    _exit(stop() < 0); /* other threads still serve */
}
