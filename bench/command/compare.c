/* SPDX-License-Identifier: MIT
 *
 * compare.c - measures the ceiling, registries and their peers in interleaved rounds.
 *
 * All servers are started once, and suspended except while measured. Each round measures all of
 * them at one grid point, so that noise affects them alike. The median round is reported.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/command/command.h"
#include "bench/fixture/fake_members.h"
#include "bench/fixture/idle_memory.h"
#include "bench/fixture/peers.h"
#include "bench/fixture/secure.h"
#include "bench/fixture/targets.h"
#include "bench/report/rounds.h"
#include "core/base/assert.h"
#include "tools/common/install_path.h"

enum {
    POINTS_MAX = 16,
    /* With two engines: the ceiling, and three protocols with baselines and TLS. Five peers. */
    SUBJECTS_MAX = 25,
    ROUNDS_MAX = 101,
};

enum family { BINARY, GRPC, HTTP, FAMILIES_COUNT }; /* of -protocols */

struct point {
    uint32_t connections, depth;
};

struct subject {
    enum rf_bench_protocol protocol;
    enum rf_bench_engine engine; /* of the generator, and of the server if it has several */
    bool is_baseline;
    bool is_tls;
    struct bench_idle idle;
    struct rf_bench_target target;
    struct rf_bench_fake_members *fakes;    /* of a registry */
    struct bench_result rounds[ROUNDS_MAX]; /* at the point being measured */
};

struct comparison {
    const struct rf_bench_options *options;
    struct point points[POINTS_MAX];
    size_t points_count;
    bool is_wanted[FAMILIES_COUNT];
    bool has_uring;
    struct rf_bench_secure secure; /* with -tls */
    struct subject subjects[SUBJECTS_MAX];
    size_t subjects_count;
    struct bench_result results[POINTS_MAX * SUBJECTS_MAX];
    size_t results_count;
    struct rf_error first_error;
};

/* ---- what to compare ---- */

/* Parses a number and advances *at. Returns 0 if there is none, or if it exceeds `max`. */
static uint32_t take_number(const char **at, uint32_t max)
{
    uint32_t number = 0;
    for (; **at >= '0' && **at <= '9' && number <= max; (*at)++) {
        number = number * 10 + (uint32_t)(**at - '0');
    }
    return number <= max ? number : 0;
}

static int parse_grid(struct comparison *comparison, struct rf_error *err)
{
    const char *at = comparison->options->grid;
    do {
        const char *start = at;
        uint32_t connections = take_number(&at, RF_BENCH_CONNECTIONS_MAX);
        bool has_x = *at == 'x';
        at += has_x ? 1 : 0;
        uint32_t depth = take_number(&at, RF_BENCH_DEPTH_MAX);
        if (!has_x || connections == 0 || depth == 0 || (*at != ',' && *at != '\0')) {
            return rf_error_set(err, -EINVAL,
                                "option -grid: '%.40s': expected CONNECTIONSxDEPTH separated by "
                                "commas, such as 1x1,8x64",
                                start);
        }
        if (comparison->points_count == POINTS_MAX) {
            return rf_error_set(err, -EINVAL, "option -grid: at most %d points are allowed",
                                POINTS_MAX);
        }
        if (connections < comparison->options->load.threads) {
            return rf_error_set(err, -EINVAL,
                                "option -grid: %u connections are too few for %u threads",
                                connections, comparison->options->load.threads);
        }
        comparison->points[comparison->points_count++] = (struct point){connections, depth};
    } while (*at++ == ',');
    return 0;
}

static int parse_protocols(struct comparison *comparison, struct rf_error *err)
{
    static const char *const names[FAMILIES_COUNT] = {"binary", "grpc", "http"};
    const struct rf_bench_options *options = comparison->options;
    const char *at = options->protocols;
    do {
        const size_t size = strcspn(at, ",");
        size_t i = 0;
        while (i < FAMILIES_COUNT &&
               (strlen(names[i]) != size || memcmp(at, names[i], size) != 0)) {
            i++;
        }
        if (i == FAMILIES_COUNT) {
            return rf_error_set(
                err, -EINVAL,
                "option -protocols: '%.40s': expected binary, grpc or http, separated by commas",
                at);
        }
        if (i != BINARY && options->workload.keys_per_request > 1) {
            return rf_error_set(err, -EINVAL, "option -match-many is only for -protocols binary");
        }
        comparison->is_wanted[i] = true;
        at += size;
    } while (*at++ == ',');
    return 0;
}

static const char *name_of(const struct subject *subject)
{
    if (!subject->is_baseline) {
        return rf_bench_target_name(subject->protocol, subject->is_tls);
    }
    return subject->protocol == RF_BENCH_REGISTRY_GRPC   ? "baseline-grpc"
           : subject->protocol == RF_BENCH_REGISTRY_HTTP ? "baseline-http"
                                                         : "baseline";
}

static struct subject *add(struct comparison *comparison, enum rf_bench_protocol protocol,
                           enum rf_bench_engine engine)
{
    RF_ASSERT(comparison->subjects_count < SUBJECTS_MAX);
    struct subject *subject = &comparison->subjects[comparison->subjects_count++];
    subject->protocol = protocol;
    subject->engine = engine;
    return subject;
}

static void add_engines(struct comparison *comparison, enum rf_bench_protocol protocol)
{
    enum rf_bench_engine engine = comparison->has_uring ? RF_BENCH_URING : RF_BENCH_EPOLL;
    for (; engine <= RF_BENCH_EPOLL; engine++) {
        (void)add(comparison, protocol, engine);
        if (rf_bench_is_registry(protocol) && comparison->options->baseline != NULL) {
            add(comparison, protocol, engine)->is_baseline = true;
        }
        if (rf_bench_is_registry(protocol) && comparison->options->tls) {
            add(comparison, protocol, engine)->is_tls = true;
        }
    }
}

static void add_peer(struct comparison *comparison, enum rf_bench_protocol protocol)
{
    const struct rf_bench_options *options = comparison->options;
    const struct rf_bench_peer *peer = rf_bench_peer_of(protocol);
    /* Peers have no comparable multi-key requests, and no busy polling. */
    if (!options->peers || options->workload.keys_per_request > 1 || options->load.busy_poll) {
        return;
    }
    if (rf_bench_peer_is_installed(protocol)) {
        const enum rf_bench_engine engine = comparison->has_uring ? RF_BENCH_URING : RF_BENCH_EPOLL;
        (void)add(comparison, protocol, engine);
        if (protocol == RF_BENCH_NGINX && options->tls) {
            add(comparison, protocol, engine)->is_tls = true;
        }
        (void)fprintf(stderr, "regfast bench: %s\n", peer->how);
    } else {
        (void)fprintf(stderr, "regfast bench: without %s: not installed (apt install %s)\n",
                      rf_bench_protocol_name(protocol), peer->packages);
    }
}

static bool has_uring(void)
{
    struct rf_bench_io *io = NULL;
    struct rf_error err = {0};
    int code = rf_bench_io_new(RF_BENCH_URING, 1, false, &io, &err);
    rf_bench_io_free(io);
    if (code < 0) {
        (void)fprintf(stderr, "regfast bench: without io_uring: %s\n", err.text);
    }
    return code == 0;
}

static void choose_subjects(struct comparison *comparison)
{
    comparison->has_uring = has_uring();
    if (comparison->is_wanted[BINARY]) {
        add_engines(comparison, RF_BENCH_CEILING);
        add_engines(comparison, RF_BENCH_REGISTRY);
        add_peer(comparison, RF_BENCH_REDIS);
        add_peer(comparison, RF_BENCH_MEMCACHED);
    }
    if (comparison->is_wanted[GRPC]) {
        add_engines(comparison, RF_BENCH_REGISTRY_GRPC);
        add_peer(comparison, RF_BENCH_GRPC_GO);
    }
    if (comparison->is_wanted[HTTP]) {
        add_engines(comparison, RF_BENCH_REGISTRY_HTTP);
        add_peer(comparison, RF_BENCH_NGINX);
    }
}

/* ---- servers ---- */

static int start_ceiling(struct comparison *comparison, struct subject *subject,
                         const struct point *point, struct rf_error *err)
{
    const struct rf_bench_options *options = comparison->options;
    int code =
        rf_bench_target_start_ceiling(&subject->target, subject->engine, point->connections,
                                      options->load.busy_poll, options->server_cpu_number, err);
    rf_bench_process_freeze(&subject->target.process);
    return code;
}

static int start_server(struct comparison *comparison, struct subject *subject,
                        uint32_t connections, struct rf_error *err)
{
    const struct rf_bench_options *options = comparison->options;
    struct rf_bench_workload_config config = options->workload;
    config.protocol = subject->protocol;
    if (subject->is_tls) {
        config.credentials = &comparison->secure.credentials;
        subject->target.access = comparison->secure.access;
    }
    int code = rf_bench_workload_init(&subject->target.workload, &config, err);
    if (code < 0) {
        return code;
    }
    if (subject->protocol == RF_BENCH_CEILING) {
        return rf_bench_target_prepare(&subject->target, true, err);
    }
    if (!rf_bench_is_registry(subject->protocol)) {
        return rf_bench_peer_start(&subject->target, &options->registry, connections, err);
    }
    struct rf_bench_registry_config registry = options->registry;
    registry.engine = subject->engine;
    registry.program = subject->is_baseline ? options->baseline : registry.program;
    return rf_bench_peer_start_registry(&subject->target, &registry, &subject->fakes, err);
}

/* A registry keeps running: it is nearly idle, and after a pause its answers would be stale. */
static void freeze(const struct subject *subject)
{
    if (!rf_bench_is_registry(subject->protocol)) {
        rf_bench_process_freeze(&subject->target.process);
    }
}

static void stop_server(struct subject *subject)
{
    rf_bench_target_fini(&subject->target);
    rf_bench_fake_members_free(subject->fakes);
    subject->fakes = NULL;
}

/* Uses a separate process, because a grown heap would change the speed, especially Go's. */
static int hold_idle(struct comparison *comparison, struct subject *subject, uint32_t count,
                     struct bench_idle *ret_idle, struct rf_error *err)
{
    int code = start_server(comparison, subject, count, err);
    if (code == 0) {
        code = rf_bench_idle_memory_measure(&subject->target, count, ret_idle, err);
        code = code < 0 ? rf_error_prefix(err, code, "%s", name_of(subject)) : 0;
    }
    stop_server(subject);
    return code;
}

static int measure_idle(struct comparison *comparison, struct subject *subject,
                        struct rf_error *err)
{
    const uint32_t count = comparison->options->idle;
    if (count == 0 || subject->protocol == RF_BENCH_CEILING) {
        return 0;
    }
    int code = hold_idle(comparison, subject, count, &subject->idle, err);
    if (code == 0 && subject->protocol == RF_BENCH_NGINX) {
        /*
         * nginx preallocates half of each connection's memory, so the baseline needs an instance
         * that is not sized for the connections.
         */
        struct bench_idle bare = {0};
        code = hold_idle(comparison, subject, 0, &bare, err);
        subject->idle.before_size = bare.before_size;
    }
    return code;
}

static int start_servers(struct comparison *comparison, struct rf_error *err)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < comparison->subjects_count; i++) {
        code = measure_idle(comparison, &comparison->subjects[i], err);
    }
    for (size_t i = 0; code == 0 && i < comparison->subjects_count; i++) {
        code = start_server(comparison, &comparison->subjects[i], RF_BENCH_CONNECTIONS_MAX, err);
        freeze(&comparison->subjects[i]);
    }
    return code;
}

/* ---- measuring ---- */

static int measure(struct comparison *comparison, struct subject *subject,
                   const struct point *point, size_t round, struct rf_error *err)
{
    struct rf_bench_load_config config = comparison->options->load;
    config.engine = subject->engine;
    config.connections = point->connections;
    config.depth = point->depth;
    if (config.progress != NULL) {
        (void)fprintf(config.progress, "\r\033[K%u x %u, round %zu of %u: %s %s",
                      point->connections, point->depth, round + 1, comparison->options->rounds,
                      name_of(subject), rf_bench_engine_name(subject->engine));
        (void)fflush(config.progress);
        config.progress = NULL;
    }
    rf_bench_process_thaw(&subject->target.process);
    int code = rf_bench_target_measure(&subject->target, &config, comparison->options->check,
                                       &subject->rounds[round], &comparison->first_error, err);
    freeze(subject);
    return code < 0 ? rf_error_prefix(err, code, "%s, %u x %u", name_of(subject),
                                      point->connections, point->depth)
                    : 0;
}

static void set_ratios(struct bench_result *results, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        for (size_t j = 0; j < count && results[i].engine != NULL; j++) {
            if (strcmp(results[j].name, "ceiling") == 0 &&
                strcmp(results[i].name, "ceiling") != 0 &&
                strcmp(results[i].engine, results[j].engine) == 0 &&
                results[j].requests_per_second > 0) {
                results[i].ratio = results[i].requests_per_second / results[j].requests_per_second;
            }
        }
    }
}

static int measure_rounds(struct comparison *comparison, const struct point *point,
                          size_t *ret_done, struct rf_error *err)
{
    size_t count = comparison->subjects_count;
    for (size_t i = 0; i < comparison->options->rounds * count; i++, (*ret_done)++) {
        int code = measure(comparison, &comparison->subjects[i % count], point, i / count, err);
        if (code < 0) {
            return code;
        }
    }
    return 0;
}

static int measure_point(struct comparison *comparison, const struct point *point,
                         struct rf_error *err)
{
    size_t count = comparison->subjects_count;
    int code = 0;
    for (size_t i = 0; code == 0 && i < count; i++) {
        if (comparison->subjects[i].protocol == RF_BENCH_CEILING) {
            code = start_ceiling(comparison, &comparison->subjects[i], point, err);
        }
    }
    size_t done = 0;
    if (code == 0) {
        code = measure_rounds(comparison, point, &done, err);
    }
    struct bench_result *results = comparison->results + comparison->results_count;
    for (size_t i = 0; i < count; i++) {
        struct subject *subject = &comparison->subjects[i];
        if (code == 0) {
            results[i] = rf_bench_rounds_median(subject->rounds, comparison->options->rounds);
            results[i].name = name_of(subject);
            results[i].idle = subject->idle;
        }
        for (size_t round = 0; code < 0 && round * count + i < done; round++) {
            rf_bench_result_fini(&subject->rounds[round]);
        }
        if (subject->protocol == RF_BENCH_CEILING) {
            rf_bench_process_stop(&subject->target.process);
        }
    }
    if (code == 0) {
        set_ratios(results, count);
        comparison->results_count += count;
    }
    return code;
}

static int run(struct comparison *comparison, struct rf_error *err)
{
    int code = start_servers(comparison, err);
    for (size_t i = 0; code == 0 && i < comparison->points_count; i++) {
        code = measure_point(comparison, &comparison->points[i], err);
    }
    if (isatty(STDERR_FILENO)) {
        (void)fputs("\r\033[K", stderr);
    }
    for (size_t i = 0; i < comparison->subjects_count; i++) {
        stop_server(&comparison->subjects[i]);
    }
    return code;
}

int rf_bench_command_compare(struct rf_bench_context *context)
{
    static struct comparison comparison; /* too large for the stack */
    struct rf_error err = {0};
    comparison.options = &context->options;
    if (parse_grid(&comparison, &err) < 0 || parse_protocols(&comparison, &err) < 0) {
        (void)rf_bench_fail(&err);
        return RF_BENCH_USAGE;
    }
    int code = rf_bench_find_registry(&context->options, &err);
    if (code == 0 && context->options.tls) {
        char regfast[PATH_MAX];
        rf_install_path(BENCH_REGFAST, regfast, sizeof(regfast));
        code = rf_bench_secure_init(&comparison.secure, regfast, &err);
        context->options.registry.secure_dir = comparison.secure.registry_dir;
    }
    if (code == 0) {
        choose_subjects(&comparison);
        code = run(&comparison, &err);
    }
    rf_bench_secure_fini(&comparison.secure);
    code = code < 0 ? rf_bench_fail(&err)
                    : rf_bench_print(context, comparison.results, comparison.results_count,
                                     &comparison.first_error);
    for (size_t i = 0; i < comparison.results_count; i++) {
        rf_bench_result_fini(&comparison.results[i]);
    }
    return code;
}
