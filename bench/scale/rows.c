/* SPDX-License-Identifier: MIT */
#include "bench/scale/rows.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/ring/microbench.h"
#include "core/base/clock.h"
#include "core/value/member.h"

enum {
    WRITERS = 64, /* connections, each with one registration in flight */
    FIRST_PORT = 8080,
    WATCHED_MEMBERS = 24,
    CHANGE_INTERVAL_MS = 50, /* of the propagation row */
    BROADCASTS = 3,          /* changes that all watchers get */
    MATCHED_CHANGES_MAX = 400,
    CONNECT_BATCH = 256, /* stays below the listen backlog */
    COUNT_INTERVAL_MS = 10,
    PROGRESS_INTERVAL_MS = 250,
    WRITER_NODE = 0,
    WATCHER_NODE = 1,
};

const char *const rf_bench_row_names[RF_BENCH_ROWS] = {
    "registration", "rest", "memory", "propagation", "watchers", "join", "change",
};

static const char watched[] = "watched", matched[] = "matched";

struct run {
    const struct rf_bench_scale_config *config;
    const char *title, *step;
    uint64_t shown_ns;
    struct rf_bench_cluster cluster;
    uint32_t members_count; /* registered so far, which is also the last number */
    uint32_t port;          /* of the watched member that changes */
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
        (void)fprintf(stderr, isatty(STDERR_FILENO) ? "\r\033[K%s: %s" : "%s: %s\n", run->title,
                      step);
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
}

static void *allocate(struct run *run, size_t count, size_t size)
{
    void *memory = calloc(count, size);
    if (memory == NULL) {
        rf_bench_cluster_fail(&run->cluster, -ENOMEM, "%zu bytes: out of memory", count * size);
    }
    return memory;
}

/* ---- members ---- */

static struct rf_bench_lease member_of(const char *group, uint32_t number, uint32_t port)
{
    struct rf_bench_lease member = {.number = number, .weight = RF_REPLICAS_DEFAULT};
    (void)snprintf(member.group, sizeof(member.group), "%s", group);
    (void)snprintf(member.id, sizeof(member.id), "member-%07u", number);
    (void)snprintf(member.addr, sizeof(member.addr), "10.%u.%u.%u:%u", number >> 16 & 255,
                   number >> 8 & 255, number & 255, port);
    return member;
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
        rf_clock_sleep(COUNT_INTERVAL_MS * RF_MS);
    }
    rf_bench_link_close(&link);
}

static const char *group_of(const struct run *run, uint32_t number, char name[RF_BENCH_NAME_SIZE])
{
    (void)snprintf(name, RF_BENCH_NAME_SIZE, "group-%05u", number % run->config->groups);
    return name;
}

static void register_next(struct run *run, struct rf_bench_link *link, const char *group)
{
    const uint32_t number = ++run->members_count;
    char name[RF_BENCH_NAME_SIZE];
    link->member =
        member_of(group != NULL ? group : group_of(run, number, name), number, FIRST_PORT);
    link->member.is_new = true;
    run->cluster.system->write(link);
}

/*
 * Registers members through all nodes, and waits until each node has them. Without a `group`, they
 * are spread over all groups.
 */
static void register_members(struct run *run, const char *group, uint32_t count)
{
    struct rf_bench_link links[WRITERS];
    const uint32_t last = run->members_count + count;
    for (size_t i = 0; i < WRITERS; i++) {
        rf_bench_link_open(&links[i], &run->cluster, i % RF_BENCH_NODES);
    }
    while (run->members_count < last && is_ok(run)) {
        for (size_t i = 0; i < WRITERS && run->members_count < last; i++) {
            if (!links[i].is_busy) {
                register_next(run, &links[i], group);
            }
        }
        show_progress(run, count - (last - run->members_count), count);
        rf_bench_cluster_poll(&run->cluster);
    }
    for (size_t i = 0; i < WRITERS; i++) {
        (void)rf_bench_link_await(&links[i]);
        rf_bench_link_close(&links[i]);
    }
    for (size_t node = 0; node < RF_BENCH_NODES; node++) {
        await_members(run, node);
    }
}

static void measure_registration(struct run *run)
{
    const uint64_t before_ns = rf_bench_cluster_cpu_ns(&run->cluster);
    register_members(run, NULL, run->config->members);
    run->figures[RF_BENCH_REGISTRATION_CPU_US] =
        (double)(rf_bench_cluster_cpu_ns(&run->cluster) - before_ns) / 1e3 / run->config->members;
    pause_for(run, 25); /* the next row must not see the aftermath */
}

static void measure_rest(struct run *run)
{
    const uint64_t start_ns = rf_clock_ns();
    const uint64_t before_ns = rf_bench_cluster_cpu_ns(&run->cluster);
    pause_for(run, 100);
    const uint64_t used_ns = rf_bench_cluster_cpu_ns(&run->cluster) - before_ns;
    run->figures[RF_BENCH_REST_CPU_PERCENT] =
        100 * (double)used_ns / (double)(rf_clock_ns() - start_ns);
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
    for (size_t node = 0; node < RF_BENCH_NODES && run->cluster.system->match != NULL; node++) {
        match_all_groups(run, node);
    }
    run->figures[RF_BENCH_MEMORY_MIB] =
        (double)rf_bench_cluster_resident_size(&run->cluster) / RF_BENCH_NODES / (1024 * 1024);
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
    struct rf_bench_link writer;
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
    rf_bench_link_open(&watchers->writer, cluster, WRITER_NODE);
    for (uint32_t i = 0; i < count && watchers->links != NULL && is_ok(run); i++) {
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
    (void)rf_bench_link_await(&watchers->writer);
    rf_bench_link_close(&watchers->writer);
    for (size_t i = 0; i < watchers->links_count; i++) {
        rf_bench_link_close(&watchers->links[i]);
    }
    free(watchers->links);
    free(run->cluster.ports);
    run->cluster.ports = NULL;
    run->cluster.watchers_count = 0;
}

/* Moves the first watched member to the next port, so that an update tells which change it has. */
static void change_port(struct run *run, struct rf_bench_link *writer)
{
    writer->member = member_of(watched, 1, ++run->port);
    run->cluster.awaited_port = run->port;
    run->cluster.reached_count = 0;
    run->cluster.system->write(writer);
}

/* A change has arrived once the watcher has it or a later one. */
static void time_changes(struct run *run, struct rf_bench_link *writer, double *times_ms,
                         size_t count)
{
    const uint32_t first_port = run->port + 1;
    const uint64_t start_ns = rf_clock_ns();
    size_t sent = 0, arrived = 0;
    while (arrived < count && is_ok(run)) {
        const uint64_t due_ns = start_ns + sent * CHANGE_INTERVAL_MS * RF_MS;
        if (sent == count || writer->is_busy) {
            rf_bench_cluster_poll(&run->cluster);
        } else if (rf_clock_ns() < due_ns) {
            rf_bench_cluster_idle(&run->cluster, due_ns, true);
        } else {
            show_progress(run, sent, count);
            times_ms[sent++] = (double)(rf_clock_ns() - start_ns) / 1e6;
            change_port(run, writer);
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
    if (times_ms != NULL) {
        time_changes(run, &watchers.writer, times_ms, count);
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
    uint64_t used_ns = 0, longest_ns = 0;
    for (size_t i = 0; i < BROADCASTS && is_ok(run); i++) {
        pause_for(run, 12);
        const uint64_t before_ns = rf_bench_cluster_cpu_ns(&run->cluster);
        const uint64_t start_ns = rf_clock_ns();
        change_port(run, &watchers.writer);
        await_watchers(run, run->config->watchers);
        const uint64_t took_ns = rf_clock_ns() - start_ns;
        longest_ns = took_ns > longest_ns ? took_ns : longest_ns;
        (void)rf_bench_link_await(&watchers.writer);
        used_ns += rf_bench_cluster_cpu_ns(&run->cluster) - before_ns;
    }
    run->figures[RF_BENCH_WATCHERS_CPU_MS] = (double)used_ns / 1e6 / BROADCASTS;
    run->figures[RF_BENCH_WATCHERS_LAST_MS] = (double)longest_ns / 1e6;
    close_watchers(run, &watchers);
}

/* ---- a matched group ---- */

/*
 * Looks up a key on each registry until the answer comes from a new version of the group. So each
 * applies each change separately.
 */
static void match_everywhere(struct run *run, struct rf_bench_link links[RF_BENCH_NODES])
{
    for (size_t node = 0; node < RF_BENCH_NODES && run->cluster.system->match != NULL; node++) {
        const uint64_t known = links[node].answer;
        while (is_ok(run)) {
            run->cluster.system->match(&links[node], matched);
            if (rf_bench_link_await(&links[node]) > known) {
                break;
            }
            rf_clock_sleep(RF_MS);
        }
    }
}

/* Members drain and return, one change after the other. */
static void measure_change(struct run *run)
{
    const uint32_t members = run->config->matched_members;
    const uint32_t count = members < MATCHED_CHANGES_MAX ? members : MATCHED_CHANGES_MAX;
    const uint32_t first = run->members_count + 1;
    struct rf_bench_link writer, readers[RF_BENCH_NODES];
    register_members(run, matched, members);
    rf_bench_link_open(&writer, &run->cluster, WRITER_NODE);
    for (size_t node = 0; node < RF_BENCH_NODES; node++) {
        rf_bench_link_open(&readers[node], &run->cluster, node);
    }
    match_everywhere(run, readers);
    pause_for(run, 12);
    const uint64_t before_ns = rf_bench_cluster_cpu_ns(&run->cluster);
    for (uint32_t i = 0; i < count && is_ok(run); i++) {
        show_progress(run, i, count);
        writer.member = member_of(matched, first + i / 2 * (members / count), FIRST_PORT);
        writer.member.weight = i % 2 == 0 ? 0 : RF_REPLICAS_DEFAULT;
        run->cluster.system->write(&writer);
        (void)rf_bench_link_await(&writer);
        match_everywhere(run, readers);
    }
    run->figures[RF_BENCH_CHANGE_CPU_US] =
        (double)(rf_bench_cluster_cpu_ns(&run->cluster) - before_ns) / 1e3 / count;
    rf_bench_link_close(&writer);
    for (size_t node = 0; node < RF_BENCH_NODES; node++) {
        rf_bench_link_close(&readers[node]);
    }
}

/* ---- a round ---- */

static void measure_rows(struct run *run, uint32_t rows)
{
    static void (*const measure[RF_BENCH_ROWS])(struct run *) = {
        measure_registration, measure_rest, measure_memory, measure_propagation,
        measure_watchers,     measure_join, measure_change,
    };
    begin_step(run, "start");
    rf_bench_cluster_start(&run->cluster, run->config->data_dir);
    register_members(run, watched, WATCHED_MEMBERS); /* also waits for the cluster to form */
    for (size_t row = 0; row < RF_BENCH_ROWS && is_ok(run); row++) {
        if ((rows & 1U << row) != 0) {
            begin_step(run, rf_bench_row_names[row]);
            measure[row](run);
        }
    }
    rf_bench_cluster_stop(&run->cluster);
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
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (parts[i] == 0) {
            continue;
        }
        struct run run = {config, title, "start", .cluster = *model, .port = FIRST_PORT};
        run.figures = ret_figures;
        measure_rows(&run, parts[i]);
        if (!is_ok(&run)) {
            return rf_error_set(err, run.cluster.err.code, "%s: %s: %s", model->system->name,
                                run.step, run.cluster.err.text);
        }
        memcpy(model->version, run.cluster.version, sizeof(model->version));
    }
    return 0;
}
