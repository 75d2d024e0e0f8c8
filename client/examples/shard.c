/* SPDX-License-Identifier: MIT
 *
 * shard.c - workers that keep a counter per key in memory, and a router that finds them:
 *
 *   for i in 1 2 3 4 5 6; do shard 127.0.0.1:9800 w$i 127.0.0.1 & done    # the workers
 *   echo alice 5 | shard 127.0.0.1:9800                                   # adds 5 to alice
 *
 * A counter follows its key when a worker joins, drains (SIGTERM) or crashes. The numbered rules
 * are those of regfast_local_replica_set(3). They work for any state, because values are never
 * merged.
 *
 * Shown in regfast_local_replica_set(3).
 */
#include <arpa/inet.h>
#include <err.h>
#include <inttypes.h>
#include <pthread.h>
#include <regfast.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define GROUP "shard"

enum {
    ANSWER_TIMEOUT_S = 5,
    RETRY_S = 30, /* longer than the cluster needs to detect a failed worker */
    PAUSE_MS_MAX = 200,
    LEAVE_TIMEOUT_MS = 12000,
    BUCKETS = 65536,
};

static struct regfast_watch *watch;
static struct regfast_reader *reader;

/* Guards the reader and all state. A thread releases it only while it waits. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* ---- messages: one request line and one reply line per connection ---- */

enum kind {
    ADD = 'A',     /* to the primary: add `value` */
    GET = 'G',     /* from the primary: return your copy */
    PUT = 'P',     /* from the primary: store this copy */
    DONE = 'D',    /* reply: success, with `revision` and `value` */
    REFUSED = 'R', /* reply: nothing has changed, retry */
    UNKNOWN = 'U', /* no reply: the outcome is unknown */
};

struct message {
    char kind;
    char key[64];
    uint64_t digest;   /* of the group, as the sender sees it */
    uint64_t revision; /* of `value`: the higher one is newer */
    uint64_t value;
};

static void send_message(int fd, const struct message *message)
{
    dprintf(fd, "%c %s %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", message->kind, message->key,
            message->digest, message->revision, message->value);
    shutdown(fd, SHUT_WR);
}

static bool receive_message(int fd, struct message *message)
{
    char line[256] = "";
    int taken;
    if (recv(fd, line, sizeof(line) - 1, MSG_WAITALL) <= 0 || strchr(line, '\n') == NULL ||
        sscanf(line, "%c %63s%n", &message->kind, message->key, &taken) != 2) {
        return false;
    }
    char *rest = line + taken;
    message->digest = strtoull(rest, &rest, 10);
    message->revision = strtoull(rest, &rest, 10);
    message->value = strtoull(rest, &rest, 10);
    return true;
}

static void limit_time(int fd)
{
    const struct timeval timeout = {.tv_sec = ANSWER_TIMEOUT_S};
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
}

/* Reads "IPV4" or "IPV4:PORT". */
static bool parse_address(const char *text, struct sockaddr_in *address)
{
    char host[16] = "", port[6] = "";
    sscanf(text, "%15[^:]:%5s", host, port);
    *address = (struct sockaddr_in){.sin_family = AF_INET,
                                    .sin_port = htons((uint16_t)strtoul(port, NULL, 10))};
    return inet_pton(AF_INET, host, &address->sin_addr) == 1;
}

static struct message call_worker(const char *addr, enum kind kind, struct message message)
{
    struct message answer = {.kind = REFUSED};
    struct sockaddr_in address;
    int fd = parse_address(addr, &address) ? socket(AF_INET, SOCK_STREAM, 0) : -1;
    if (fd < 0) {
        return answer;
    }
    pthread_mutex_unlock(&lock);
    limit_time(fd);
    if (connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0) {
        message.kind = (char)kind;
        send_message(fd, &message);
        if (!receive_message(fd, &answer)) {
            answer.kind = UNKNOWN;
        }
    }
    close(fd);
    pthread_mutex_lock(&lock);
    return answer;
}

/* ---- the router ---- */

/* Rule 5: sends ADD to the key's primary, and repeats the lookup after each refusal. */
static struct message route(struct message request, struct regfast_replica_set *replicas)
{
    const time_t deadline = time(NULL) + RETRY_S;
    struct message answer = {.kind = REFUSED};
    for (unsigned pause_ms = 1; time(NULL) < deadline;) {
        if (regfast_local_replica_set(reader, request.key, strlen(request.key), replicas) < 0) {
            break; /* no worker is left */
        }
        request.digest = replicas->digest;
        answer = call_worker(replicas->primary.addr, ADD, request);
        if (answer.kind == DONE || (answer.kind == UNKNOWN && request.value != 0)) {
            break; /* only adding 0 is safe to retry */
        }
        pthread_mutex_unlock(&lock);
        usleep(pause_ms * 1000);
        pthread_mutex_lock(&lock);
        pause_ms = pause_ms * 2 < PAUSE_MS_MAX ? pause_ms * 2 : PAUSE_MS_MAX;
    }
    return answer;
}

static void run_router(void)
{
    char line[256];
    while (fgets(line, sizeof(line), stdin) != NULL) {
        struct message request = {0};
        struct regfast_replica_set replicas;
        char amount[19], more;
        if (sscanf(line, "%63s%*[ ]%18[0-9] %c", request.key, amount, &more) != 2) {
            puts("expected KEY AMOUNT: at most 63 bytes and 18 digits");
            continue;
        }
        request.value = strtoull(amount, NULL, 10);
        const struct message answer = route(request, &replicas);
        if (answer.kind == DONE) {
            printf("%s %" PRIu64 " %s\n", request.key, answer.value, replicas.primary.id);
        } else {
            printf("%s %s\n", request.key, answer.kind == UNKNOWN ? "unknown" : "unavailable");
        }
    }
}

/* ---- a worker ---- */

struct entry {
    struct entry *next;
    struct message copy; /* its digest is that of our takeover, or 0 */
    bool is_busy;        /* an ADD is in progress */
};

static struct entry *table[BUCKETS];
static size_t entries_count;
static char own_addr[REGFAST_NAME_SIZE];
static bool is_stopping;
static atomic_bool has_signal;

static struct entry *find(const char *key, bool may_create)
{
    size_t hash = 0;
    for (const char *at = key; *at != '\0'; at++) {
        hash = (hash * 31 + (unsigned char)*at) % BUCKETS;
    }
    struct entry **link = &table[hash];
    while (*link != NULL && strcmp((*link)->copy.key, key) != 0) {
        link = &(*link)->next;
    }
    if (*link == NULL && may_create && (*link = calloc(1, sizeof(**link))) != NULL) {
        strcpy((*link)->copy.key, key);
        entries_count++;
    }
    return *link;
}

/* Rule 2: a change is committed once the backup has it. */
static char store(struct entry *entry, struct message copy,
                  const struct regfast_replica_set *replicas)
{
    char result = DONE;
    copy.digest = replicas->digest;
    if (replicas->backup.id[0] != '\0') {
        result = call_worker(replicas->backup.addr, PUT, copy).kind;
    }
    if (result == DONE) {
        entry->copy = copy;
    } else {
        entry->copy.digest = 0;
    }
    return result;
}

/* Rule 3: queries every running worker, and continues with the newest copy. */
static bool take_over(struct entry *entry, const struct regfast_replica_set *replicas)
{
    struct regfast_member_list *list;
    if (regfast_watch_members(watch, &list, NULL, 0) < 0) {
        return false;
    }
    struct message newest = entry->copy;
    bool all_agree = list->digest == replicas->digest;
    for (size_t i = 0; i < list->count && all_agree; i++) {
        const struct regfast_member *member = &list->members[i];
        if (member->state != REGFAST_MEMBER_LEFT && member->state != REGFAST_MEMBER_FAILED &&
            strcmp(member->addr, own_addr) != 0) {
            newest.digest = replicas->digest;
            const struct message answer = call_worker(member->addr, GET, newest);
            all_agree = answer.kind == DONE;
            newest = answer.revision > newest.revision ? answer : newest;
        }
    }
    regfast_member_list_free(list);
    newest.revision += 2;
    return all_agree && store(entry, newest, replicas) == DONE;
}

static char add(struct entry *entry, uint64_t amount, const struct regfast_replica_set *replicas)
{
    if (entry->copy.digest != replicas->digest && !take_over(entry, replicas)) {
        return REFUSED;
    }
    struct message changed = entry->copy;
    changed.revision++;
    changed.value += amount; /* your own work goes here */
    return store(entry, changed, replicas);
}

/* Returns the kind of the reply, and puts this worker's copy into `message`. */
static char handle(struct message *message)
{
    struct regfast_replica_set replicas;
    if (regfast_local_replica_set(reader, message->key, strlen(message->key), &replicas) < 0 ||
        replicas.digest != message->digest || (is_stopping && message->kind != GET)) {
        return REFUSED; /* rules 1 and 6 */
    }
    struct entry *entry = find(message->key, message->kind != GET);
    if (entry == NULL) {
        message->revision = message->value = 0;
        return message->kind == GET ? DONE : REFUSED;
    }
    if (entry->is_busy) {
        return REFUSED;
    }
    char result = DONE;
    if (message->kind == ADD && strcmp(replicas.primary.addr, own_addr) == 0) {
        entry->is_busy = true;
        result = add(entry, message->value, &replicas);
        entry->is_busy = false;
    } else if (message->kind == PUT && message->revision > entry->copy.revision) {
        entry->copy = *message;
        entry->copy.digest = 0;
    } else if (message->kind == GET) {
        entry->copy.digest = 0;
    } else {
        result = REFUSED;
    }
    *message = entry->copy;
    return result;
}

/* Rule 4: adds 0 to each local key, which refreshes the copies on its primary and backup. */
static bool hand_over(void)
{
    for (size_t i = 0; i < BUCKETS; i++) {
        for (struct entry **link = &table[i], *entry; (entry = *link) != NULL;) {
            struct regfast_replica_set replicas;
            struct message before = entry->copy;
            before.value = 0;
            if (route(before, &replicas).kind != DONE) {
                return false;
            }
            if (entry->copy.revision == before.revision && !entry->is_busy) {
                *link = entry->next;
                free(entry);
                entries_count--;
            } else {
                link = &entry->next;
            }
        }
    }
    return true;
}

static void *serve_one(void *argument)
{
    const int fd = (int)(intptr_t)argument;
    struct message message;
    limit_time(fd);
    if (receive_message(fd, &message)) {
        pthread_mutex_lock(&lock);
        const char result = handle(&message);
        pthread_mutex_unlock(&lock);
        message.kind = result;
        send_message(fd, &message);
    }
    close(fd);
    return NULL;
}

static void start_thread(void *(*run)(void *), int fd)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, run, (void *)(intptr_t)fd) == 0) {
        pthread_detach(thread);
    } else {
        close(fd);
    }
}

static void *serve(void *listener)
{
    for (;;) {
        const int fd = accept((int)(intptr_t)listener, NULL, NULL);
        if (fd >= 0) {
            start_thread(serve_one, fd);
        }
    }
    return NULL;
}

/* Rule 7: a new port changes the digest, so the other workers notice the restart. */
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
    snprintf(own_addr, sizeof(own_addr), "%s:%d", host, ntohs(address.sin_port));
    start_thread(serve, fd);
}

static void stop(int signal_number)
{
    has_signal = true;
    signal(signal_number, SIG_DFL);
}

/* Hands over after each change of the group, until a signal comes. */
static void follow(const char *id)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    uint64_t updates_done = 0;
    while (!has_signal) {
        pthread_mutex_unlock(&lock);
        regfast_watch_wait(watch, status.updates, PAUSE_MS_MAX, NULL, 0);
        pthread_mutex_lock(&lock);
        regfast_watch_status(watch, &status);
        if (status.updates != updates_done && hand_over()) {
            updates_done = status.updates;
            printf("%s has %zu copies, digest %016" PRIx64 "\n", id, entries_count, status.digest);
        }
    }
}

static void run_worker(const char *registries, const char *id, const char *host)
{
    char error[REGFAST_ERROR_SIZE], gossip[REGFAST_NAME_SIZE];
    struct regfast_registration *registration;
    signal(SIGTERM, stop);
    signal(SIGINT, stop);
    listen_on(host);
    snprintf(gossip, sizeof(gossip), "%s:0", host);
    const struct regfast_register_options options = {.size = sizeof(options),
                                                     .group = GROUP,
                                                     .id = id,
                                                     .addr = own_addr,
                                                     .bind = gossip,
                                                     .registries = registries};
    if (regfast_register(&options, &registration, error, sizeof(error)) < 0 ||
        regfast_registration_wait(registration, RETRY_S * 1000, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    follow(id);

    /* Rule 6: give up the keys, hand over the state, then leave. */
    is_stopping = true;
    if (regfast_set_weight(registration, 0, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    while (entries_count > 0 && hand_over()) {
    }
    printf("%s leaves with %zu copies\n", id, entries_count);
    pthread_mutex_unlock(&lock);
    regfast_leave(registration, LEAVE_TIMEOUT_MS);
    regfast_registration_free(registration);
    pthread_mutex_lock(&lock);
}

int main(int argc, char **argv)
{
    char error[REGFAST_ERROR_SIZE] = "out of memory";
    struct regfast_client *client;
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    if (argc != 2 && argc != 4) {
        errx(2, "usage: shard REGISTRIES (the router), shard REGISTRIES ID HOST (a worker)");
    }
    signal(SIGPIPE, SIG_IGN);
    setlinebuf(stdout);
    if (regfast_open(argv[1], &options, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, GROUP, &watch, error, sizeof(error)) < 0 ||
        regfast_watch_wait(watch, 0, RETRY_S * 1000, error, sizeof(error)) < 0 ||
        regfast_reader_new(watch, &reader) < 0) {
        errx(1, "%s", error);
    }
    pthread_mutex_lock(&lock); /* held at the end too: no thread uses the reader after that */
    if (argc == 2) {
        run_router();
    } else {
        run_worker(argv[1], argv[2], argv[3]);
    }
    regfast_reader_free(reader);
    regfast_close(client);
    return 0;
}
