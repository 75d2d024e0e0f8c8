/* SPDX-License-Identifier: MIT
 *
 * driver.c - libregfast in the conformance suite: see docs/internals/conformance.md.
 */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <regfast.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "core/base/countof.h"

constexpr int LINE_SIZE = 4096;
constexpr int OWNERS_MAX = 16;
constexpr int KEYS_COUNT = 100;
constexpr int TIMEOUT_MS = 600000;

static const char *registries, *group;
static struct regfast_client *client;
static struct regfast_watch *watch;
static struct regfast_reader *reader;
static struct regfast_tracker *tracker;
static struct regfast_registration *registration;
static unsigned gaps_count;
static char *rest; /* of the command */

static char *word(void)
{
    return strsep(&rest, " \n");
}

static uint32_t number(void)
{
    return (uint32_t)strtoul(word(), nullptr, 10);
}

static struct regfast_key hex_key(void)
{
    char *text = word();
    const size_t size = strlen(text) / 2;
    for (size_t i = 0; i < size; i++) {
        text[i] = (char)strtoul((char[]){text[2 * i], text[2 * i + 1], '\0'}, nullptr, 16);
    }
    return (struct regfast_key){text, size};
}

static int print_owners(const struct regfast_owner *owners, int count)
{
    if (count > 0) {
        printf("%" PRIu64, owners[0].fencing_token);
    }
    for (int i = 0; i < count; i++) {
        printf(" %s=%s", owners[i].id, owners[i].addr);
    }
    return count;
}

static int run_remote(void)
{
    struct regfast_owner owners[OWNERS_MAX];
    const uint32_t count = number();
    const struct regfast_key key = hex_key();
    const int code =
        count == 1 ? regfast_match(client, group, key.data, key.size, owners, nullptr, 0)
                   : regfast_owners(client, group, key.data, key.size, count, owners, nullptr, 0);
    if (code >= 0) {
        printf("%s ", regfast_cluster_state_name(regfast_last_cluster_state(client)));
    }
    return print_owners(owners, code == 0 ? 1 : code);
}

static int run_local(void)
{
    struct regfast_owner owners[OWNERS_MAX];
    const uint32_t count = number();
    const struct regfast_key key = hex_key();
    const int code = count == 1 ? regfast_local_match(reader, key.data, key.size, owners)
                                : regfast_local_owners(reader, key.data, key.size, count, owners);
    return print_owners(owners, code == 0 ? 1 : code);
}

static int run_choose(void)
{
    const bool is_local = strcmp(word(), "local") == 0;
    const uint32_t cost = number();
    const struct regfast_match_options options = {
        .size = sizeof(options), .zone = word(), .spread = cost > 0, .cost = cost};
    const struct regfast_key key = hex_key();
    struct regfast_choice choice;
    const int code =
        is_local
            ? regfast_local_match_with(reader, key.data, key.size, &options, &choice)
            : regfast_match_with(client, group, key.data, key.size, &options, &choice, nullptr, 0);
    if (code == 0) {
        print_owners(&choice.member, 1);
        printf(" %s %s", choice.is_owner ? "owner" : "copy", choice.zone);
    }
    return code;
}

static int run_across(void)
{
    struct regfast_owner owners[OWNERS_MAX];
    const bool is_local = strcmp(word(), "local") == 0;
    const uint32_t count = number();
    const struct regfast_key key = hex_key();
    return print_owners(
        owners, is_local
                    ? regfast_local_owners_across_zones(reader, key.data, key.size, count, owners)
                    : regfast_owners_across_zones(client, group, key.data, key.size, count, owners,
                                                  nullptr, 0));
}

static int run_watch(void)
{
    int code = regfast_watch(client, group, &watch, nullptr, 0);
    if (code < 0) {
        return code;
    }
    code = regfast_watch_wait(watch, 0, TIMEOUT_MS, nullptr, 0);
    if (code < 0) {
        return code;
    }
    return regfast_reader_new(watch, &reader, nullptr, 0);
}

static int run_status(void)
{
    static const char *const names[] = {"empty", "current", "stale", "alone"};
    struct regfast_watch_status status = {.size = sizeof(status)};
    const int code = regfast_watch_status(watch, &status);
    if (code == 0 && status.error == 0) {
        printf("%s", names[status.state]);
    }
    return code < 0 ? code : status.error;
}

static int run_owns(void)
{
    struct regfast_ownership ownership;
    const char *id = word();
    const struct regfast_key key = hex_key();
    const int code = regfast_local_ownership(reader, id, key.data, key.size, &ownership);
    if (code == 0) {
        printf("%s %s", ownership.is_mine ? "mine" : "other",
               ownership.is_current ? "current" : "unsure");
    }
    return code;
}

static int run_track(void)
{
    return regfast_tracker_new(watch, word(), &tracker, nullptr, 0);
}

static int run_moves(void)
{
    struct regfast_moves *moves = nullptr;
    const int code = regfast_tracker_next(tracker, &moves);
    for (uint8_t key = 0; code == 1 && key < KEYS_COUNT; key++) {
        if (regfast_moves_lost(moves, &key, 1) != nullptr) {
            printf(" -%02x", key);
        }
        if (regfast_moves_gained(moves, &key, 1) != nullptr) {
            printf(" +%02x", key);
        }
    }
    gaps_count += code == 1 && moves->was_stale;
    regfast_moves_free(moves);
    return code;
}

static int run_gaps(void)
{
    return printf("%u", gaps_count);
}

static int send_transfer(void *, const struct regfast_transfer *transfer)
{
    char keys[LINE_SIZE] = "";
    for (uint8_t key = 0; key < (uint8_t)KEYS_COUNT; key++) {
        if (regfast_transfer_includes(transfer, &key, 1) == 1) {
            snprintf(strchr(keys, '\0'), sizeof(" 00"), " %02x", key);
        }
    }
    fprintf(stderr, "transfer %s%s\n", transfer->id, keys);
    return 0;
}

/* ---- load ---- */

static uint32_t load_interval_ms, rebalance_hold_ms;
static char own_id[REGFAST_NAME_SIZE];

static struct {
    pthread_t thread;
    atomic_bool is_running;
    uint32_t rate;
    uint8_t keys[KEYS_COUNT];
    size_t keys_count;
} traffic;

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void *serve(void *context)
{
    struct regfast_reader *own_reader;
    if (regfast_reader_new(watch, &own_reader, nullptr, 0) < 0) {
        abort();
    }
    const double start_s = now_s();
    for (uint64_t count = 0; atomic_load(&traffic.is_running);) {
        if ((double)count >= (now_s() - start_s) * traffic.rate) {
            nanosleep(&(struct timespec){.tv_nsec = 5000000}, nullptr);
            continue;
        }
        count++;
        for (const uint8_t *key = traffic.keys; key < traffic.keys + traffic.keys_count; key++) {
            struct regfast_ownership ownership;
            if (regfast_local_ownership(own_reader, own_id, key, 1, &ownership) == 0 &&
                ownership.is_mine) {
                (void)regfast_served(registration, key, 1, 1);
            }
        }
    }
    regfast_reader_free(own_reader);
    return context;
}

static void stop_traffic(void)
{
    if (atomic_exchange(&traffic.is_running, false)) {
        pthread_join(traffic.thread, nullptr);
    }
}

static int run_serve(void)
{
    stop_traffic();
    traffic.rate = number();
    for (traffic.keys_count = 0;
         rest != nullptr && rest[0] != '\0' && traffic.keys_count < KEYS_COUNT;) {
        traffic.keys[traffic.keys_count++] = *(const uint8_t *)hex_key().data;
    }
    atomic_store(&traffic.is_running, true);
    return -pthread_create(&traffic.thread, nullptr, serve, nullptr);
}

static int run_rebalance(void)
{
    load_interval_ms = number();
    rebalance_hold_ms = number();
    return 0;
}

/* ---- the registration ---- */

static int run_register(void)
{
    struct regfast_lease_options lease = {.size = sizeof(lease),
                                          .no_discovery = getenv("RF_NO_DISCOVERY") != nullptr};
    struct regfast_register_options options = {
        .size = sizeof(options), .group = group, .registries = registries, .lease = &lease};
    options.id = word();
    options.addr = word();
    options.meta = &(const struct regfast_meta){"zone", "home"};
    options.meta_count = 1;
    lease.ttl_s = number();
    options.handover_timeout_ms = number() * 1000;
    options.slow_start_ms = number() * 1000;
    if (options.handover_timeout_ms > 0) {
        options.handover_send = send_transfer;
        options.handover_watch = watch;
    }
    options.load_interval_ms = load_interval_ms;
    options.rebalance_hold_ms = rebalance_hold_ms;
    options.rebalance_watch = rebalance_hold_ms > 0 ? watch : nullptr;
    stop_traffic();
    snprintf(own_id, sizeof(own_id), "%s", options.id);
    regfast_registration_free(registration);
    return regfast_register(&options, &registration, nullptr, 0);
}

static int run_state(void)
{
    static const char *const names[] = {"joining", "joined", "waiting", "left", "lost"};
    return printf("%s", names[regfast_registration_state(registration)]);
}

static int run_weight(void)
{
    return regfast_set_weight(registration, number(), nullptr, 0);
}

static int run_healthy(void)
{
    return regfast_set_healthy(registration, (int)number(), nullptr, 0);
}

static int run_received(void)
{
    regfast_handover_received(registration, word());
    return 0;
}

static int run_leave(void)
{
    return regfast_drain_and_leave(registration, 100, TIMEOUT_MS, nullptr, 0);
}

static int run(const char *name)
{
    static const struct {
        const char *name;
        int (*run)(void);
    } commands[] = {
        {"remote", run_remote}, {"watch", run_watch},         {"local", run_local},
        {"status", run_status}, {"owns", run_owns},           {"track", run_track},
        {"moves", run_moves},   {"register", run_register},   {"state", run_state},
        {"weight", run_weight}, {"healthy", run_healthy},     {"received", run_received},
        {"leave", run_leave},   {"choose", run_choose},       {"across", run_across},
        {"gaps", run_gaps},     {"rebalance", run_rebalance}, {"serve", run_serve},
    };
    for (size_t i = 0; i < RF_COUNTOF(commands); i++) {
        if (strcmp(commands[i].name, name) == 0) {
            return commands[i].run();
        }
    }
    return -EINVAL;
}

static const char *error_name(int code)
{
    switch (code) {
    case REGFAST_ENOTFOUND:
        return "not_found";
    case REGFAST_EUNAVAILABLE:
    case -ETIMEDOUT:
        return "unavailable";
    case REGFAST_EUNAUTHENTICATED:
        return "unauthenticated";
    case REGFAST_EDENIED:
        return "denied";
    case -EINVAL:
        return "invalid";
    case REGFAST_ETLS:
        return "tls";
    default:
        return regfast_strerror(code);
    }
}

static void log_line(const char *line)
{
    fprintf(stderr, "%s\n", line);
}

int main(int argc, char **argv)
{
    regfast_set_log(log_line);
    const char *heartbeat = getenv("RF_HEARTBEAT_MS");
    const char *memory = getenv("RF_MAX_COPY_MEMORY");
    const struct regfast_options options = {
        .size = sizeof(options),
        .background = 1,
        .in_order = getenv("RF_RANDOM_ORDER") == nullptr,
        .max_copy_memory = memory != nullptr ? strtoull(memory, nullptr, 10) : 0,
        .no_discovery = getenv("RF_NO_DISCOVERY") != nullptr,
        .heartbeat_ms = heartbeat != nullptr ? (uint32_t)strtoul(heartbeat, nullptr, 10) : 500};
    if (argc != 3 || regfast_open(argv[1], &options, &client, nullptr, 0) < 0) {
        return 2;
    }
    registries = argv[1];
    group = argv[2];
    char line[LINE_SIZE];
    while ((rest = fgets(line, sizeof(line), stdin)) != nullptr) {
        const int code = run(word());
        if (code < 0) {
            printf("error %s", error_name(code));
        }
        printf("\n");
        fflush(stdout);
    }
    stop_traffic();
    regfast_registration_free(registration);
    regfast_tracker_free(tracker);
    regfast_reader_free(reader);
    regfast_close(client);
    return 0;
}
