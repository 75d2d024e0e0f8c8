/* SPDX-License-Identifier: MIT
 *
 * cache_load.c - both ends of client/examples/cache.c: its clients, and the store behind it.
 *
 *     cache_load REGISTRIES KEYS SEED
 *
 * It prints the store's address. Each line of input is a number of requests for Zipf keys, or 0 for
 * each key once. It sends them to their owners, and prints the counts since its start: requests,
 * hits, requests that reached the store, failed requests, and keys without an owner.
 */
#include <arpa/inet.h>
#include <err.h>
#include <math.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "client/c/regfast.h"
#include "core/base/random.h"

constexpr int BATCH = 2000;
constexpr int CACHES_MAX = 64;
constexpr int KEY_SIZE = 12;

static const double zipf_exponent = 0.9;

struct cache {
    struct regfast_owner owner;
    FILE *stream; /* NULL: not connected */
    char keys[BATCH][KEY_SIZE];
    size_t keys_count;
};

static struct cache caches[CACHES_MAX];
static size_t caches_count;
static size_t requests, hits, failed, unowned;
static atomic_size_t store_requests;

/* ---- the store: answers GET as Redis does, with the value "of KEY" ---- */

static void *run_store(void *argument)
{
    const int listener = *(int *)argument;
    const int epoll = epoll_create1(0);
    struct epoll_event event = {.events = EPOLLIN, .data.fd = listener};
    (void)epoll_ctl(epoll, EPOLL_CTL_ADD, listener, &event);
    for (;;) {
        char request[64] = "";
        char key[KEY_SIZE];
        if (epoll_wait(epoll, &event, 1, -1) != 1) {
            continue;
        }
        if (event.data.fd == listener) {
            event.data.fd = accept(listener, nullptr, nullptr);
            (void)epoll_ctl(epoll, EPOLL_CTL_ADD, event.data.fd, &event);
        } else if (read(event.data.fd, request, sizeof(request) - 1) > 0 &&
                   sscanf(request, "GET %11s", key) == 1) { /* one write, one at a time */
            store_requests++;
            dprintf(event.data.fd, "$%zu\r\nof %s\r\n", strlen(key) + 3, key);
        } else {
            (void)close(event.data.fd);
        }
    }
    return nullptr;
}

static void start_store(void)
{
    static int listener;
    pthread_t thread;
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof(addr);
    listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&addr, size) < 0 || listen(listener, SOMAXCONN) < 0 ||
        getsockname(listener, (struct sockaddr *)&addr, &size) < 0 ||
        pthread_create(&thread, nullptr, run_store, &listener) != 0) {
        err(1, "cannot start the store");
    }
    printf("127.0.0.1:%u\n", ntohs(addr.sin_port));
}

/* ---- the clients ---- */

static void disconnect(struct cache *cache)
{
    if (cache->stream != nullptr) {
        (void)fclose(cache->stream);
        cache->stream = nullptr;
    }
}

static void dial(struct cache *cache)
{
    char ip[INET_ADDRSTRLEN] = "";
    struct sockaddr_in addr = {.sin_family = AF_INET};
    (void)sscanf(cache->owner.addr, "%15[0-9.]", ip);
    (void)inet_pton(AF_INET, ip, &addr.sin_addr);
    addr.sin_port = htons((uint16_t)strtoul(cache->owner.addr + strlen(ip) + 1, nullptr, 10));
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    cache->stream = fdopen(fd, "r");
    if (connect(fd, (struct sockaddr *)&addr, sizeof(addr)) < 0) {
        disconnect(cache);
    }
}

static struct cache *cache_of(const struct regfast_owner *owner)
{
    struct cache *cache = caches;
    while (cache < caches + caches_count && strcmp(cache->owner.id, owner->id) != 0) {
        cache++;
    }
    if (cache == caches + caches_count && ++caches_count > CACHES_MAX) {
        errx(1, "more than %d caches", CACHES_MAX);
    }
    if (strcmp(cache->owner.addr, owner->addr) != 0) {
        disconnect(cache);
        cache->owner = *owner;
    }
    return cache;
}

static void send_keys(struct cache *cache)
{
    char line[BATCH * KEY_SIZE + 8];
    char *end = stpcpy(line, "GET");
    for (size_t i = 0; i < cache->keys_count; i++) {
        end = stpcpy(stpcpy(end, " "), cache->keys[i]);
    }
    *end++ = '\n';
    if (cache->stream == nullptr) {
        dial(cache);
    }
    if (cache->stream != nullptr &&
        write(fileno(cache->stream), line, (size_t)(end - line)) != end - line) {
        disconnect(cache);
    }
}

static void read_values(struct cache *cache)
{
    for (size_t i = 0; i < cache->keys_count; i++) {
        char line[64];
        if (cache->stream == nullptr || fgets(line, sizeof(line), cache->stream) == nullptr ||
            strchr(line, '\n') == nullptr) {
            disconnect(cache);
            failed++;
            continue;
        }
        *strchr(line, '\n') = '\0';
        const char *value = strstr(line, " of ");
        if (value == nullptr || strcmp(value + 4, cache->keys[i]) != 0) {
            errx(1, "%s answers '%s' for %s", cache->owner.id, line, cache->keys[i]);
        }
        hits += line[0] == 'H';
    }
    cache->keys_count = 0;
}

static void queue(struct regfast_reader *reader, size_t number)
{
    char key[KEY_SIZE];
    struct regfast_owner owner;
    const int size = snprintf(key, sizeof(key), "k%u", (unsigned)number);
    requests++;
    if (regfast_local_match(reader, key, (size_t)size, &owner) < 0) {
        unowned++;
        return;
    }
    struct cache *cache = cache_of(&owner);
    memcpy(cache->keys[cache->keys_count++], key, sizeof(key));
}

static void exchange(void)
{
    for (size_t i = 0; i < caches_count; i++) {
        if (caches[i].keys_count > 0) {
            send_keys(&caches[i]);
        }
    }
    for (size_t i = 0; i < caches_count; i++) {
        read_values(&caches[i]);
    }
}

/* `sums` has the cumulative weights of the keys. */
static size_t pick_key(const double *sums, size_t keys_count, struct rf_random *random)
{
    const double point = (double)(rf_random_next(random) >> 11) * 0x1p-53 * sums[keys_count - 1];
    size_t low = 0;
    for (size_t high = keys_count - 1; low < high;) {
        const size_t middle = (low + high) / 2;
        low = sums[middle] < point ? middle + 1 : low;
        high = sums[middle] < point ? high : middle;
    }
    return low;
}

int main(int argc, char **argv)
{
    char error[REGFAST_ERROR_SIZE] = "out of memory";
    char line[32];
    struct regfast_client *client;
    struct regfast_watch *watch;
    struct regfast_reader *reader;
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    const size_t keys_count = argc == 4 ? strtoul(argv[2], nullptr, 10) : 0;
    if (keys_count == 0) {
        errx(2, "usage: cache_load REGISTRIES KEYS SEED");
    }
    struct rf_random random = {.state = strtoull(argv[3], nullptr, 10)};
    double *sums = malloc(keys_count * sizeof(sums[0]));
    if (sums == nullptr || regfast_open(argv[1], &options, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, "cache", &watch, error, sizeof(error)) < 0 ||
        regfast_reader_new(watch, &reader, nullptr, 0) < 0) {
        errx(1, "%s", error);
    }
    for (size_t i = 0; i < keys_count; i++) {
        sums[i] = (i > 0 ? sums[i - 1] : 0) + pow((double)i + 1, -zipf_exponent);
    }
    (void)signal(SIGPIPE, SIG_IGN);
    start_store();
    while (fflush(stdout) == 0 && fgets(line, sizeof(line), stdin) != nullptr) {
        const size_t random_count = strtoul(line, nullptr, 10);
        const size_t count = random_count > 0 ? random_count : keys_count;
        for (size_t i = 0; i < count; i++) {
            queue(reader, random_count > 0 ? pick_key(sums, keys_count, &random) : i);
            if ((i + 1) % BATCH == 0 || i + 1 == count) {
                exchange();
            }
        }
        printf("%zu %zu %zu %zu %zu\n", requests, hits, atomic_load(&store_requests), failed,
               unowned);
    }
    _exit(0); /* the store still runs */
}
