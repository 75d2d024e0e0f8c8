/* SPDX-License-Identifier: MIT */
#include "bench/scale/rows.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "bench/ring/microbench.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/value/member.h"

constexpr int WRITES_MAX = 100; /* in flight */
constexpr int FIRST_PORT = 8080;
constexpr int WATCHED_MEMBERS = 24;
constexpr int CHANGE_INTERVAL_MS = 50; /* of the rows propagation and disk */
constexpr int BROADCASTS = 3;          /* changes that all watchers get */
constexpr int SMALL_MEMBERS_MAX = 100; /* in the group with which the matched one is compared */
constexpr int MATCHED_CHANGES_MAX = 200;
constexpr int DISK_DURATIONS = 8;
constexpr int CONNECT_BATCH = 256; /* stays below the listen backlog */
constexpr int COUNT_INTERVAL_MS = 10;
constexpr int PROGRESS_INTERVAL_MS = 250;
constexpr int WATCHER_NODE = 1; /* the watched member that changes is at node 0 */

const char *const rf_bench_row_names[RF_BENCH_ROWS] = {
    "registration", "rest", "memory", "propagation", "watchers", "disk", "join", "change",
};

static const char watched[] = "watched", matched[] = "matched", small[] = "small";

struct run {
    const struct rf_bench_scale_config *config;
    const char *title, *step;
    uint64_t shown_ns;
    struct rf_bench_cluster cluster;
    uint32_t members_count; /* registered so far, which is also the last number */
    uint64_t empty_size;    /* the resident memory of the nodes with only the watched group */
    double *figures;
};

static bool is_ok(struct run *run)
{
    return rf_bench_cluster_is_ok(&run->cluster);
}

static void begin_step(struct run *run, const char *step)
{
    if (is_ok(run)) {
        run->step = step;
        fprintf(stderr, isatty(STDERR_FILENO) ? "\r\033[K%s: %s" : "%s: %s\n", run->title, step);
    }
}

static void show_progress(struct run *run, size_t done, size_t all)
{
    if (rf_clock_ns() - run->shown_ns > PROGRESS_INTERVAL_MS * RF_MS) {
        run->shown_ns = rf_clock_ns();
        rf_bench_micro_progress(run->title, run->step, done, all);
    }
}

/* Idles for `percent` of the duration. */
static void pause_for(struct run *run, uint64_t percent)
{
    rf_bench_cluster_idle(&run->cluster,
                          rf_clock_ns() + run->config->duration_ms * RF_MS * percent / 100, false);
    run->cluster.progress_ns = rf_clock_ns();
}

/* The CPUs that the nodes use for renewals alone, over `percent` of the duration. */
static double cpus_at_rest(struct run *run, uint64_t percent)
{
    const uint64_t start_ns = rf_clock_ns();
    const uint64_t before_ns = rf_bench_cluster_cpu_ns(&run->cluster);
    pause_for(run, percent);
    const uint64_t used_ns = rf_bench_cluster_cpu_ns(&run->cluster) - before_ns;
    return (double)used_ns / (double)(rf_clock_ns() - start_ns);
}

/* A clock of the nodes' CPU time that stands still while they use `rest_cpus`. */
static double extra_cpu_ns(struct run *run, double rest_cpus)
{
    return (double)rf_bench_cluster_cpu_ns(&run->cluster) - rest_cpus * (double)rf_clock_ns();
}

static void *allocate(struct run *run, size_t count, size_t size)
{
    void *memory = calloc(count, size);
    if (memory == nullptr) {
        rf_bench_cluster_fail(&run->cluster, -ENOMEM, "%zu bytes: out of memory", count * size);
    }
    return memory;
}

/* ---- members ---- */

/* Starts a write as soon as fewer than WRITES_MAX are in flight. */
static void start_write(struct run *run, struct rf_bench_lease *member)
{
    while (run->cluster.writes_count >= WRITES_MAX && is_ok(run)) {
        rf_bench_cluster_poll(&run->cluster);
    }
    rf_bench_cluster_write(&run->cluster, member);
}

static void await_writes(struct run *run)
{
    while (run->cluster.writes_count > 0 && is_ok(run)) {
        rf_bench_cluster_poll(&run->cluster);
    }
}

static void await_members(struct run *run, size_t node)
{
    struct rf_bench_link link;
    rf_bench_link_open(&link, &run->cluster, node);
    while (is_ok(run)) {
        run->cluster.system->count(&link);
        if (rf_bench_link_await(&link) >= run->members_count) {
            break;
        }
        show_progress(run, link.answer, run->members_count);
        rf_bench_cluster_idle(&run->cluster, rf_clock_ns() + COUNT_INTERVAL_MS * RF_MS, false);
    }
    rf_bench_link_close(&link);
}

static const char *group_of(const struct run *run, uint32_t number, char name[RF_BENCH_NAME_SIZE])
{
    snprintf(name, RF_BENCH_NAME_SIZE, "group-%05u", number % run->config->groups);
    return name;
}

static void register_next(struct run *run, const char *group)
{
    struct rf_bench_lease *member = &run->cluster.leases[run->members_count];
    const uint32_t number = ++run->members_count;
    char name[RF_BENCH_NAME_SIZE];
    *member = (struct rf_bench_lease){
        .number = number, .port = FIRST_PORT, .weight = RF_REPLICAS_DEFAULT};
    snprintf(member->group, sizeof(member->group), "%s",
             group != nullptr ? group : group_of(run, number, name));
    /* As long as the name of a pod in Kubernetes. */
    snprintf(member->id, sizeof(member->id), "member-5c6f7b8d94-%08u", number);
    start_write(run, member);
}

/*
 * Registers members through all nodes, and waits until each node has them. Without a `group`, they
 * are spread over all groups.
 */
static void register_members(struct run *run, const char *group, uint32_t count)
{
    for (uint32_t i = 0; i < count && is_ok(run); i++) {
        show_progress(run, i, count);
        register_next(run, group);
    }
    await_writes(run);
    for (size_t node = 0; node < RF_BENCH_NODES; node++) {
        await_members(run, node);
    }
}

static void measure_registration(struct run *run)
{
    const uint64_t before_ns = rf_bench_cluster_cpu_ns(&run->cluster);
    const uint64_t start_ns = rf_clock_ns();
    register_members(run, nullptr, run->config->members);
    run->figures[RF_BENCH_REGISTRATIONS_PER_S] =
        run->config->members * 1e9 / (double)(rf_clock_ns() - start_ns);
    run->figures[RF_BENCH_REGISTRATION_CPU_US] =
        (double)(rf_bench_cluster_cpu_ns(&run->cluster) - before_ns) / 1e3 / run->config->members;
    pause_for(run, 25); /* the next row must not see the aftermath */
}

static void measure_rest(struct run *run)
{
    const uint64_t start_ns = rf_clock_ns();
    const uint64_t before = run->cluster.renewals_count;
    run->figures[RF_BENCH_REST_CPU_PERCENT] = 100 * cpus_at_rest(run, 100);
    run->figures[RF_BENCH_RENEWALS_PER_S] =
        (double)(run->cluster.renewals_count - before) * 1e9 / (double)(rf_clock_ns() - start_ns);
}

static void match_all_groups(struct run *run, size_t node)
{
    struct rf_bench_link link;
    rf_bench_link_open(&link, &run->cluster, node);
    for (uint32_t i = 0; i < run->config->groups && is_ok(run); i++) {
        char name[RF_BENCH_NAME_SIZE];
        show_progress(run, i, run->config->groups);
        run->cluster.system->match(&link, group_of(run, i, name));
        (void)rf_bench_link_await(&link);
    }
    rf_bench_link_close(&link);
}

static void measure_memory(struct run *run)
{
    for (size_t node = 0; node < RF_BENCH_NODES && run->cluster.system->match != nullptr; node++) {
        match_all_groups(run, node);
    }
    const double size = (double)rf_bench_cluster_resident_size(&run->cluster);
    run->figures[RF_BENCH_MEMORY_MIB] = size / RF_BENCH_NODES / (1024 * 1024);
    run->figures[RF_BENCH_MEMBER_BYTES] =
        (size - (double)run->empty_size) / RF_BENCH_NODES / run->config->members;
}

/* The bytes that a node writes for each of `count` changes of address, one every `interval_ms`. */
static double written_per_change(struct run *run, uint32_t count, uint64_t interval_ms)
{
    const uint64_t before = rf_bench_cluster_written_size(&run->cluster);
    const uint64_t start_ns = rf_clock_ns();
    for (uint32_t i = 0; i < count && is_ok(run); i++) {
        struct rf_bench_lease *member =
            &run->cluster.leases[WATCHED_MEMBERS + i % run->config->members];
        show_progress(run, i, count);
        (void)rf_bench_link_await(rf_bench_cluster_holder(&run->cluster, member));
        member->port ^= 1;
        start_write(run, member);
        rf_bench_cluster_idle(&run->cluster, start_ns + (i + 1) * interval_ms * RF_MS, false);
    }
    await_writes(run);
    pause_for(run, 25); /* the files follow with a delay */
    return (double)(rf_bench_cluster_written_size(&run->cluster) - before) / RF_BENCH_NODES / count;
}

/*
 * Single changes show what is written for each batch or on a timer, but rarely see a compaction.
 * The burst changes each member twice, so a file that is compacted at twice its size cannot avoid
 * one.
 */
static void measure_disk(struct run *run)
{
    run->figures[RF_BENCH_DISK_STEADY_BYTES] = (double)NAN;
    run->figures[RF_BENCH_DISK_BURST_BYTES] = (double)NAN;
    if (run->cluster.system->file_thread != nullptr) {
        const uint32_t count = DISK_DURATIONS * run->config->duration_ms / CHANGE_INTERVAL_MS + 1;
        run->figures[RF_BENCH_DISK_STEADY_BYTES] =
            written_per_change(run, count, CHANGE_INTERVAL_MS);
        run->figures[RF_BENCH_DISK_BURST_BYTES] =
            written_per_change(run, 2 * run->config->members, 0);
    }
}

static void measure_join(struct run *run)
{
    const uint64_t start_ns = rf_clock_ns();
    run->cluster.system->add_node(&run->cluster);
    await_members(run, RF_BENCH_NODES);
    run->figures[RF_BENCH_JOIN_MS] = (double)(rf_clock_ns() - start_ns) / 1e6;
}

/* ---- watches ---- */

struct watchers {
    struct rf_bench_link *links;
    size_t links_count;
};

static void await_watchers(struct run *run, uint32_t count)
{
    while (run->cluster.reached_count < count && is_ok(run)) {
        rf_bench_cluster_poll(&run->cluster);
    }
}

static void open_watchers(struct run *run, struct watchers *watchers, uint32_t count)
{
    struct rf_bench_cluster *cluster = &run->cluster;
    const uint32_t shared = run->config->watchers_per_connection;
    *watchers = (struct watchers){.links = allocate(run, count, sizeof(watchers->links[0]))};
    cluster->ports = allocate(run, count, sizeof(cluster->ports[0]));
    cluster->watchers_count = count;
    cluster->awaited_port = 1;
    cluster->reached_count = 0;
    for (uint32_t i = 0; i < count && watchers->links != nullptr && is_ok(run); i++) {
        if (i % shared == 0) {
            rf_bench_link_open(&watchers->links[watchers->links_count++], cluster, WATCHER_NODE);
        }
        cluster->system->watch(&watchers->links[i / shared], watched, i);
        if ((i + 1) % CONNECT_BATCH == 0 || i + 1 == count) {
            show_progress(run, i + 1, count);
            await_watchers(run, i + 1);
        }
    }
}

static void close_watchers(struct run *run, struct watchers *watchers)
{
    await_writes(run);
    for (size_t i = 0; i < watchers->links_count; i++) {
        rf_bench_link_close(&watchers->links[i]);
    }
    free(watchers->links);
    free(run->cluster.ports);
    run->cluster.ports = nullptr;
    run->cluster.watchers_count = 0;
}

/* Moves the first watched member to the next port, so that an update tells which change it has. */
static void change_port(struct run *run)
{
    struct rf_bench_lease *member = &run->cluster.leases[0];
    run->cluster.awaited_port = ++member->port;
    run->cluster.reached_count = 0;
    start_write(run, member);
}

/* A change has arrived once the watcher has it or a later one. */
static void time_changes(struct run *run, double *times_ms, size_t count)
{
    const uint32_t first_port = run->cluster.leases[0].port + 1;
    const uint64_t start_ns = rf_clock_ns();
    size_t sent = 0, arrived = 0;
    while (arrived < count && is_ok(run)) {
        const uint64_t due_ns = start_ns + sent * CHANGE_INTERVAL_MS * RF_MS;
        if (sent == count || run->cluster.writes_count > 0) {
            rf_bench_cluster_poll(&run->cluster);
        } else if (rf_clock_ns() < due_ns) {
            rf_bench_cluster_idle(&run->cluster, due_ns, true);
        } else {
            show_progress(run, sent, count);
            times_ms[sent++] = (double)(rf_clock_ns() - start_ns) / 1e6;
            change_port(run);
        }
        for (; arrived < sent && first_port + arrived <= run->cluster.ports[0]; arrived++) {
            times_ms[arrived] = (double)(rf_clock_ns() - start_ns) / 1e6 - times_ms[arrived];
        }
    }
}

static void measure_propagation(struct run *run)
{
    const size_t count = run->config->duration_ms / CHANGE_INTERVAL_MS | 1;
    double *times_ms = allocate(run, count, sizeof(times_ms[0]));
    struct watchers watchers;
    open_watchers(run, &watchers, 1);
    if (times_ms != nullptr) {
        time_changes(run, times_ms, count);
        run->figures[RF_BENCH_PROPAGATION_P50_MS] = rf_bench_micro_median(times_ms, count);
        run->figures[RF_BENCH_PROPAGATION_P99_MS] = times_ms[count * 99 / 100];
    }
    close_watchers(run, &watchers);
    free(times_ms);
}

static void measure_watchers(struct run *run)
{
    struct watchers watchers;
    open_watchers(run, &watchers, run->config->watchers);
    pause_for(run, 12);
    double used_ns = 0;
    uint64_t longest_ns = 0;
    for (size_t i = 0; i < BROADCASTS && is_ok(run); i++) {
        const double rest_cpus = cpus_at_rest(run, 12);
        const double before_ns = extra_cpu_ns(run, rest_cpus);
        const uint64_t start_ns = rf_clock_ns();
        change_port(run);
        await_watchers(run, run->config->watchers);
        const uint64_t took_ns = rf_clock_ns() - start_ns;
        longest_ns = MAX(took_ns, longest_ns);
        await_writes(run);
        used_ns += extra_cpu_ns(run, rest_cpus) - before_ns;
    }
    run->figures[RF_BENCH_WATCHERS_CPU_MS] = used_ns / 1e6 / BROADCASTS;
    run->figures[RF_BENCH_WATCHERS_LAST_MS] = (double)longest_ns / 1e6;
    close_watchers(run, &watchers);
}

/* ---- a matched group ---- */

/*
 * Looks up a key on each registry until the answer comes from a new version of the group. So each
 * applies each change separately.
 */
static void match_everywhere(struct run *run, const char *group,
                             struct rf_bench_link links[RF_BENCH_NODES])
{
    for (size_t node = 0; node < RF_BENCH_NODES && run->cluster.system->match != nullptr; node++) {
        const uint64_t known = links[node].answer;
        while (is_ok(run)) {
            run->cluster.system->match(&links[node], group);
            if (rf_bench_link_await(&links[node]) > known) {
                break;
            }
            rf_clock_sleep(RF_MS);
        }
    }
}

/* The CPU time of a change in us, while `members` drain and return, one after the other. */
static double cpu_per_change(struct run *run, struct rf_bench_lease *members,
                             uint32_t members_count)
{
    const uint32_t pairs = (uint32_t)rf_earlier(members_count, MATCHED_CHANGES_MAX / 2);
    struct rf_bench_link readers[RF_BENCH_NODES];
    for (size_t node = 0; node < RF_BENCH_NODES; node++) {
        rf_bench_link_open(&readers[node], &run->cluster, node);
    }
    match_everywhere(run, members->group, readers);
    pause_for(run, 12);
    const double rest_cpus = cpus_at_rest(run, 12);
    const double before_ns = extra_cpu_ns(run, rest_cpus);
    for (uint32_t i = 0; i < 2 * pairs && is_ok(run); i++) {
        struct rf_bench_lease *member = &members[(size_t)(i / 2) * (members_count / pairs)];
        show_progress(run, i / 2, pairs);
        member->weight = i % 2 == 0 ? 0 : RF_REPLICAS_DEFAULT;
        start_write(run, member);
        await_writes(run);
        match_everywhere(run, member->group, readers);
    }
    const double used_ns = extra_cpu_ns(run, rest_cpus) - before_ns;
    for (size_t node = 0; node < RF_BENCH_NODES; node++) {
        rf_bench_link_close(&readers[node]);
    }
    return used_ns / 1e3 / (2 * pairs);
}

static uint32_t small_members(const struct rf_bench_scale_config *config)
{
    return (uint32_t)rf_earlier(config->matched_members, SMALL_MEMBERS_MAX);
}

static void measure_change(struct run *run)
{
    const uint32_t small_count = small_members(run->config);
    struct rf_bench_lease *members = &run->cluster.leases[run->members_count];
    register_members(run, small, small_count);
    register_members(run, matched, run->config->matched_members);
    const double small_us = cpu_per_change(run, members, small_count);
    const double large_us =
        cpu_per_change(run, members + small_count, run->config->matched_members);
    run->figures[RF_BENCH_CHANGE_CPU_US] = large_us;
    run->figures[RF_BENCH_CHANGE_SMALL_CPU_US] = small_us;
    run->figures[RF_BENCH_CHANGE_GROWTH] = small_us > 0 ? large_us / small_us : (double)NAN;
}

/* ---- a round ---- */

static void measure_rows(struct run *run, uint32_t rows, uint32_t members_count)
{
    static void (*const measure[RF_BENCH_ROWS])(struct run *) = {
        measure_registration, measure_rest, measure_memory, measure_propagation,
        measure_watchers,     measure_disk, measure_join,   measure_change,
    };
    const struct rf_bench_scale_config *config = run->config;
    struct rf_bench_cluster store = {"etcd", &rf_bench_etcd, "etcd", .signal = run->cluster.signal,
                                     .epoll_fd = -1};
    begin_step(run, "start");
    if (config->has_store && run->cluster.system == &rf_bench_registries) {
        rf_bench_cluster_start(&store, config->data_dir);
        run->cluster.store = &store;
        run->cluster.err = store.err;
    }
    rf_bench_cluster_start(&run->cluster, config->data_dir);
    rf_bench_cluster_add_leases(&run->cluster, WATCHED_MEMBERS + members_count,
                                config->members_per_connection, config->renewal_ms);
    register_members(run, watched, WATCHED_MEMBERS); /* also waits for the cluster to form */
    run->empty_size = rf_bench_cluster_resident_size(&run->cluster);
    for (size_t row = 0; row < RF_BENCH_ROWS && is_ok(run); row++) {
        if ((rows & 1U << row) != 0) {
            begin_step(run, rf_bench_row_names[row]);
            measure[row](run);
        }
    }
    rf_bench_cluster_stop(&run->cluster);
    rf_bench_cluster_stop(&store);
    run->cluster.store = nullptr;
    rf_bench_micro_progress_end();
}

int rf_bench_scale_round(const struct rf_bench_scale_config *config, struct rf_bench_cluster *model,
                         const char *title, double ret_figures[RF_BENCH_FIGURES],
                         struct rf_error *err)
{
    /* The matched group has a cluster of its own. All other rows need the members. */
    const uint32_t change = config->rows & 1U << RF_BENCH_CHANGE;
    const uint32_t others = config->rows & ~change;
    const uint32_t parts[] = {others != 0 ? others | 1U << RF_BENCH_REGISTRATION : 0, change};
    const uint32_t counts[] = {config->members, small_members(config) + config->matched_members};
    for (size_t i = 0; i < RF_COUNTOF(parts); i++) {
        if (parts[i] == 0) {
            continue;
        }
        struct run run = {config, title, "start", .cluster = *model};
        run.figures = ret_figures;
        measure_rows(&run, parts[i], counts[i]);
        if (!is_ok(&run)) {
            return rf_error_set(err, run.cluster.err.code, "%s: %s: %s", model->name, run.step,
                                run.cluster.err.text);
        }
        memcpy(model->version, run.cluster.version, sizeof(model->version));
    }
    return 0;
}
