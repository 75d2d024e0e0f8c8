/* SPDX-License-Identifier: MIT */
#include "net/lease/host_prober.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/map.h"
#include "core/lease/hosts.h"
#include "core/os/connect.h"
#include "core/os/file.h"
#include "core/os/resolver.h"

constexpr int OPEN_ROUNDS = RF_HOSTS_ROUNDS_PER_S; /* how long a probe waits for its answer */
constexpr int SOCKETS_MAX = OPEN_ROUNDS * RF_HOSTS_PROBES_MAX;
constexpr int LOOKUPS_MAX = 16; /* each has a thread, and up to two descriptors */
constexpr int RESOLVE_ROUNDS = 30 * RF_HOSTS_ROUNDS_PER_S;
/* a name that is not probed for this long is removed */
constexpr int FORGET_ROUNDS = 10 * RESOLVE_ROUNDS;

/* A host that is known by a DNS name. If a lookup fails, the name keeps its last addresses,
 * because the name of a dead host often disappears with it. */
struct name {
    struct rf_map_key key;
    struct rf_lookup *lookup; /* NULL: none is running */
    uint64_t resolved_round;  /* when the last lookup ended; 0: never */
    uint64_t used_round;
    size_t count;
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    char text[];
};

struct attempt {
    struct rf_host_name host;
    uint64_t round;
    int code; /* as from rf_connect_result */
};

struct rf_host_prober {
    struct rf_lease_shared *shared;
    struct rf_loop loop;
    uint16_t port;
    uint64_t round;
    struct rf_host_round chosen;       /* in the last round */
    bool is_sent[RF_HOSTS_PROBES_MAX]; /* for each of those hosts */

    size_t count, count_max;
    struct attempt attempts[SOCKETS_MAX];
    struct pollfd fds[SOCKETS_MAX]; /* of the attempts */

    struct rf_map names;
    struct name *resolving[LOOKUPS_MAX];
    size_t resolving_count;
};

/* ---- names ---- */

static void start_lookup(struct rf_host_prober *prober, struct name *name)
{
    struct rf_host_port target = {.port = prober->port};
    memcpy(target.host, name->text, strlen(name->text));
    if (prober->resolving_count < LOOKUPS_MAX &&
        rf_lookup_start(&target, -1, &name->lookup, nullptr) == 0) {
        prober->resolving[prober->resolving_count++] = name;
    }
}

static void finish_lookups(struct rf_host_prober *prober)
{
    for (size_t i = prober->resolving_count; i-- > 0;) {
        struct name *name = prober->resolving[i];
        const int count = rf_lookup_take(name->lookup, name->addresses, nullptr);
        if (count == -EINPROGRESS) {
            continue;
        }
        name->count = count > 0 ? (size_t)count : name->count;
        name->resolved_round = prober->round;
        rf_lookup_free(name->lookup);
        name->lookup = nullptr;
        prober->resolving[i] = prober->resolving[--prober->resolving_count];
    }
}

static void forget_unused_names(struct rf_host_prober *prober)
{
    RF_MAP_EACH(name, &prober->names, struct name) {
        if (name->lookup == nullptr && prober->round >= name->used_round + FORGET_ROUNDS) {
            rf_map_delete(&prober->names, name);
        }
    }
}

/* Returns NULL until the first lookup has ended, and if out of memory. */
static const struct name *resolve(struct rf_host_prober *prober, const char *text)
{
    struct name *name = rf_map_get(&prober->names, offsetof(struct name, text), text, nullptr);
    if (name == nullptr) {
        return nullptr;
    }
    name->used_round = prober->round;
    if (name->lookup == nullptr &&
        (name->count == 0 || prober->round >= name->resolved_round + RESOLVE_ROUNDS)) {
        start_lookup(prober, name);
    }
    return name->resolved_round != 0 ? name : nullptr;
}

/* ---- probes ---- */

/* If the port is open after all, a reset leaves no socket in TIME_WAIT. */
static void reset_at_close(int fd)
{
    const struct linger linger = {.l_onoff = 1};
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger));
}

/* Such an error says nothing about the other host. EADDRNOTAVAIL is not among them, because a
 * registry without IPv6 gets it for every IPv6 address. */
static bool is_shortage(int code)
{
    return code == -EMFILE || code == -ENFILE || code == -ENOMEM || code == -ENOBUFS ||
           code == -EAGAIN;
}

/* Returns false if this registry lacks the resources. */
static bool start_attempt(struct rf_host_prober *prober, const struct rf_host_name *host,
                          const struct rf_address *address)
{
    if (prober->count == prober->count_max) {
        return false;
    }
    const int fd = rf_connect_start(address, reset_at_close);
    if (is_shortage(fd)) {
        return false;
    }
    prober->attempts[prober->count] =
        (struct attempt){*host, prober->round, fd < 0 ? fd : -EINPROGRESS};
    prober->fds[prober->count++] = (struct pollfd){.fd = MAX(fd, -1), .events = POLLOUT};
    return true;
}

/* Connects to all addresses of a host. Returns whether the lack of an answer would count. */
static bool send_probe(struct rf_host_prober *prober, const struct rf_host_name *host)
{
    uint32_t words[4];
    const size_t size = rf_ip_parse(host->text, strlen(host->text), words);
    if (size != 0) {
        struct rf_address address = {.ip_size = (uint8_t)size, .port = prober->port};
        memcpy(address.ip, words, size);
        return start_attempt(prober, host, &address);
    }
    const struct name *name = resolve(prober, host->text);
    bool is_sent = name != nullptr;
    for (size_t i = 0; name != nullptr && i < name->count; i++) {
        is_sent &= !rf_address_is_local(&name->addresses[i]) &&
                   start_attempt(prober, host, &name->addresses[i]);
    }
    return is_sent;
}

/* Returns false if the results could not be read. */
static bool read_results(struct rf_host_prober *prober)
{
    if (poll(prober->fds, prober->count, 0) < 0) {
        return false;
    }
    for (size_t i = 0; i < prober->count; i++) {
        struct attempt *attempt = &prober->attempts[i];
        if (prober->fds[i].revents != 0) {
            attempt->code = rf_connect_result(prober->fds[i].fd);
        }
        if (attempt->code != -EINPROGRESS || prober->round >= attempt->round + OPEN_ROUNDS) {
            rf_close(&prober->fds[i].fd);
        }
    }
    return true;
}

/* "Host unreachable" comes from a router, and is no answer. */
static bool is_answer(int code)
{
    return code == 0 || code == -ECONNREFUSED || code == -ECONNRESET || code == -EPIPE;
}

/* Also removes the attempts that have ended. */
static void report_results(struct rf_host_prober *prober, struct rf_leases *leases)
{
    for (size_t i = 0; i < prober->chosen.count; i++) {
        if (prober->is_sent[i]) {
            rf_leases_report_probe(leases, prober->chosen.hosts[i].text, false);
        }
    }
    for (size_t i = prober->count; i-- > 0;) {
        if (is_answer(prober->attempts[i].code)) {
            rf_leases_report_probe(leases, prober->attempts[i].host.text, true);
        }
        if (prober->fds[i].fd < 0) {
            prober->attempts[i] = prober->attempts[--prober->count];
            prober->fds[i] = prober->fds[prober->count];
        }
    }
}

static void run_round(struct rf_host_prober *prober)
{
    prober->round++;
    finish_lookups(prober);
    if (prober->round % RESOLVE_ROUNDS == 0) {
        forget_unused_names(prober);
    }
    if (!read_results(prober)) {
        return;
    }
    struct rf_leases *leases = rf_lease_lock(prober->shared);
    report_results(prober, leases);
    rf_leases_probe_hosts(leases, prober->count_max - prober->count, &prober->chosen);
    rf_lease_unlock(prober->shared);
    if (prober->chosen.has_news) { /* the peer thread wakes the reconciler in turn */
        rf_lease_wake(prober->shared, RF_THREAD_STREAMS);
    }
    for (size_t i = 0; i < prober->chosen.count; i++) {
        prober->is_sent[i] = send_probe(prober, &prober->chosen.hosts[i]);
    }
}

static void *run(void *context)
{
    struct rf_host_prober *prober = context;
    uint64_t next_ns = 0;
    while (rf_loop_continues(&prober->loop)) {
        if (rf_clock_ns() >= next_ns) {
            run_round(prober);
            next_ns = rf_clock_ns() + RF_HOSTS_ROUND_MS * RF_MS;
        }
        struct pollfd wake;
        rf_loop_wait(&prober->loop, &wake, 1, next_ns);
    }
    return nullptr;
}

/* ---- start and end ---- */

static size_t limit_sockets(void)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) < 0 ? SOCKETS_MAX
                                                : MIN(limit.rlim_cur / 8, SOCKETS_MAX);
}

size_t rf_host_prober_fds_max(void)
{
    return limit_sockets() + (size_t)2 * LOOKUPS_MAX + 1;
}

int rf_host_prober_start(struct rf_lease_shared *shared, uint16_t port,
                         struct rf_host_prober **ret_prober, struct rf_error *err)
{
    struct rf_host_prober *prober = rf_alloc(sizeof(*prober));
    prober->shared = shared;
    prober->port = port;
    prober->count_max = limit_sockets();
    int code = rf_loop_open(&prober->loop, err);
    if (code == 0) {
        code = rf_loop_start(&prober->loop, "hosts", run, prober, err);
    }
    if (code < 0) {
        rf_host_prober_free(prober);
        return code;
    }
    *ret_prober = prober;
    return 0;
}

void rf_host_prober_free(struct rf_host_prober *prober)
{
    if (prober == nullptr) {
        return;
    }
    rf_loop_close(&prober->loop);
    for (size_t i = 0; i < prober->count; i++) {
        rf_close(&prober->fds[i].fd);
    }
    for (size_t i = 0; i < prober->resolving_count; i++) {
        rf_lookup_free(prober->resolving[i]->lookup);
    }
    rf_map_fini(&prober->names);
    free(prober);
}
