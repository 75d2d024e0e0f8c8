/* SPDX-License-Identifier: MIT */
#include "bench/scale/cluster.h"

#include <errno.h>
#include <ftw.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/load/load.h"
#include "core/base/clock.h"
#include "core/os/file.h"

constexpr int ARGUMENTS_MAX = 64;
constexpr int EVENTS_MAX = 1024;
constexpr int POLL_MS = 100;
constexpr int STALL_S = 120;
constexpr int OPEN_DIRECTORIES_MAX = 8;

/* ---- errors ---- */

bool rf_bench_cluster_is_ok(struct rf_bench_cluster *cluster)
{
    if (*cluster->signal != 0) {
        (void)rf_error_set(&cluster->err, -EINTR, "interrupted");
    }
    return cluster->err.code == 0;
}

void rf_bench_cluster_fail(struct rf_bench_cluster *cluster, int code, const char *format, ...)
{
    if (rf_bench_cluster_is_ok(cluster)) {
        char text[RF_ERROR_TEXT_SIZE];
        va_list arguments;
        va_start(arguments, format);
        vsnprintf(text, sizeof(text), format, arguments);
        va_end(arguments);
        (void)rf_error_set(&cluster->err, code, "%s", text);
    }
}

/* ---- nodes ---- */

void rf_bench_cluster_start(struct rf_bench_cluster *cluster, const char *parent)
{
    cluster->progress_ns = rf_clock_ns();
    cluster->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    snprintf(cluster->directory, sizeof(cluster->directory), "%s/regfast-bench-XXXXXX", parent);
    if (cluster->epoll_fd < 0 || mkdtemp(cluster->directory) == nullptr) {
        cluster->directory[0] = '\0';
        rf_bench_cluster_fail(cluster, -errno, "a directory in %s: %s; set another with -data-dir",
                              parent, rf_strerror(-errno));
        return;
    }
    cluster->system->start(cluster);
}

void rf_bench_cluster_spawn(struct rf_bench_cluster *cluster, size_t node,
                            const char *const options[])
{
    char directory[PATH_MAX + 16], arguments[512];
    snprintf(directory, sizeof(directory), "%s/%zu", cluster->directory, node);
    snprintf(arguments, sizeof(arguments), "%s",
             cluster->arguments != nullptr ? cluster->arguments : "");
    const char *argv[ARGUMENTS_MAX + 1] = {cluster->program, "--data-dir", directory};
    size_t count = 3;
    for (size_t i = 0; options[i] != nullptr; i++) {
        argv[count++] = options[i];
    }
    char *rest = arguments;
    for (char *word = strsep(&rest, " "); word != nullptr; word = strsep(&rest, " ")) {
        if (*word != '\0' && count < ARGUMENTS_MAX) {
            argv[count++] = word;
        }
    }
    struct rf_error err;
    if (rf_bench_cluster_is_ok(cluster) &&
        rf_bench_process_start(&cluster->nodes[node].process, argv, RF_BENCH_NO_CPU, &err) < 0) {
        rf_bench_cluster_fail(cluster, err.code, "%s", err.text);
    }
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *position)
{
    (void)status, (void)kind, (void)position;
    (void)remove(path); /* go on with the others */
    return 0;
}

void rf_bench_cluster_stop(struct rf_bench_cluster *cluster)
{
    for (size_t i = 0; i <= RF_BENCH_NODES; i++) {
        if (cluster->nodes[i].process.pid != 0) { /* a clean departure would take seconds */
            (void)kill(cluster->nodes[i].process.pid, SIGKILL);
        }
        rf_bench_process_stop(&cluster->nodes[i].process);
    }
    for (size_t i = 0; i < cluster->holders_count; i++) {
        rf_bench_link_close(&cluster->holders[i]);
    }
    free(cluster->holders);
    free(cluster->leases);
    if (cluster->directory[0] != '\0') {
        (void)nftw(cluster->directory, remove_entry, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS);
    }
    rf_close(&cluster->epoll_fd);
}

uint64_t rf_bench_cluster_cpu_ns(struct rf_bench_cluster *cluster)
{
    uint64_t sum_ns = 0;
    for (size_t i = 0; i < RF_BENCH_NODES; i++) {
        const uint64_t used_ns = rf_bench_cpu_ns(cluster->nodes[i].process.pid);
        if (used_ns == 0) {
            rf_bench_cluster_fail(cluster, -EIO, "cannot read the CPU time of node %zu", i);
        }
        sum_ns += used_ns;
    }
    return sum_ns;
}

uint64_t rf_bench_cluster_resident_size(struct rf_bench_cluster *cluster)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < RF_BENCH_NODES; i++) {
        struct rf_error err;
        uint64_t size = 0;
        if (rf_bench_process_resident_size(cluster->nodes[i].process.pid, &size, &err) < 0) {
            rf_bench_cluster_fail(cluster, err.code, "%s", err.text);
        }
        sum += size;
    }
    return sum;
}

uint64_t rf_bench_cluster_written_size(struct rf_bench_cluster *cluster)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < RF_BENCH_NODES; i++) {
        struct rf_error err;
        uint64_t size = 0;
        if (rf_bench_process_written_size(cluster->nodes[i].process.pid,
                                          cluster->system->file_thread, &size, &err) < 0) {
            rf_bench_cluster_fail(cluster, err.code, "%s", err.text);
        }
        sum += size;
    }
    return sum;
}

/* ---- leases ---- */

void rf_bench_cluster_add_leases(struct rf_bench_cluster *cluster, uint32_t count,
                                 uint32_t per_connection, uint32_t renewal_ms)
{
    const uint32_t per_node = (count - 1) / (per_connection * RF_BENCH_NODES) + 1;
    const uint32_t holders_count = per_node * RF_BENCH_NODES;
    cluster->leases = calloc(count, sizeof(cluster->leases[0]));
    cluster->holders = calloc(holders_count, sizeof(cluster->holders[0]));
    if (cluster->leases == nullptr || cluster->holders == nullptr) {
        rf_bench_cluster_fail(cluster, -ENOMEM, "%u leases: out of memory", count);
        return;
    }
    cluster->leases_count = count;
    cluster->holders_count = holders_count;
    cluster->renewal_step_ns =
        (renewal_ms != 0 ? renewal_ms : cluster->system->renewal_ms) * RF_MS / count;
    cluster->next_renewal_ns = rf_clock_ns();
}

const char *rf_bench_lease_addr(const struct rf_bench_lease *member,
                                char ret_addr[RF_BENCH_NAME_SIZE])
{
    snprintf(ret_addr, RF_BENCH_NAME_SIZE, "10.%u.%u.%u:%u", member->number >> 16 & 255,
             member->number >> 8 & 255, member->number & 255, member->port);
    return ret_addr;
}

struct rf_bench_link *rf_bench_cluster_holder(struct rf_bench_cluster *cluster,
                                              const struct rf_bench_lease *member)
{
    return &cluster->holders[(member->number - 1) % cluster->holders_count];
}

void rf_bench_cluster_write(struct rf_bench_cluster *cluster, struct rf_bench_lease *member)
{
    struct rf_bench_link *link = rf_bench_cluster_holder(cluster, member);
    if (link->cluster == nullptr) {
        rf_bench_link_open(link, cluster, (member->number - 1) % RF_BENCH_NODES);
    }
    (void)rf_bench_link_await(link);
    link->member = member;
    cluster->writes_count++;
    cluster->system->write(link);
}

void rf_bench_cluster_renewed(struct rf_bench_cluster *cluster, uint64_t number, bool is_stored)
{
    if (number == 0 || number > cluster->leases_count) {
        rf_bench_cluster_fail(cluster, RF_EMALFORMED, "a renewal of an unknown lease");
        return;
    }
    cluster->leases[number - 1].is_renewing = false;
    if (is_stored) {
        cluster->leases[number - 1].stored_ns = rf_clock_ns();
        cluster->renewals_count++;
    }
}

/* As in the libraries, a renewal is left out while the member's last request is unanswered. */
static void renew(struct rf_bench_cluster *cluster, struct rf_bench_lease *member, uint64_t now_ns)
{
    struct rf_bench_link *link = rf_bench_cluster_holder(cluster, member);
    if (now_ns > member->stored_ns + RF_LEASE_TTL_S_DEFAULT * RF_S) {
        rf_bench_cluster_fail(
            cluster, -EIO,
            "the lease of %s was not renewed within its TTL, because this host is "
            "overloaded; lower -members, or raise -renewal",
            member->id);
    } else if (!member->is_renewing && link->member != member) {
        member->is_renewing = true;
        cluster->system->renew(link, member);
    }
}

/* Sends the renewals that are due. Returns the time of the next one. */
static uint64_t renew_due(struct rf_bench_cluster *cluster, uint64_t now_ns)
{
    if (cluster->leases_count == 0) {
        return UINT64_MAX;
    }
    while (cluster->next_renewal_ns <= now_ns && rf_bench_cluster_is_ok(cluster)) {
        struct rf_bench_lease *member = &cluster->leases[cluster->next_renewed];
        if (member->stored_ns != 0) {
            renew(cluster, member, now_ns);
        }
        cluster->next_renewed = (cluster->next_renewed + 1) % cluster->leases_count;
        cluster->next_renewal_ns += cluster->renewal_step_ns;
    }
    return cluster->next_renewal_ns;
}

/* ---- input ---- */

static void receive(struct rf_bench_link *link)
{
    static uint8_t data[64 * 1024];
    const ssize_t size = recv(link->fd, data, sizeof(data), MSG_DONTWAIT);
    if (size > 0) {
        link->cluster->system->receive(link, rf_slice(data, (size_t)size));
    } else if (size == 0 || errno != EAGAIN) {
        rf_bench_cluster_fail(link->cluster, -ECONNRESET, "a node has closed a connection");
    }
}

static bool process_input(struct rf_bench_cluster *cluster, uint64_t until_ns)
{
    const uint64_t now_ns = rf_clock_ns();
    until_ns = rf_earlier(until_ns, renew_due(cluster, now_ns));
    const uint64_t left_ms = until_ns > now_ns ? (until_ns - now_ns - 1) / RF_MS + 1 : 0;
    const int timeout_ms = left_ms < POLL_MS ? (int)left_ms : POLL_MS;
    struct epoll_event events[EVENTS_MAX];
    const int count = epoll_wait(cluster->epoll_fd, events, EVENTS_MAX, timeout_ms);
    for (int i = 0; i < count && rf_bench_cluster_is_ok(cluster); i++) {
        receive(events[i].data.ptr);
    }
    return count > 0;
}

static void check_progress(struct rf_bench_cluster *cluster)
{
    if (rf_clock_ns() - cluster->progress_ns > STALL_S * RF_S) {
        rf_bench_cluster_fail(cluster, -ETIMEDOUT, "no progress in %d s", STALL_S);
    }
}

void rf_bench_cluster_poll(struct rf_bench_cluster *cluster)
{
    (void)process_input(cluster, UINT64_MAX);
    check_progress(cluster);
}

void rf_bench_cluster_idle(struct rf_bench_cluster *cluster, uint64_t until_ns, bool once)
{
    while (rf_clock_ns() < until_ns && rf_bench_cluster_is_ok(cluster)) {
        if (process_input(cluster, until_ns) && once) {
            break;
        }
    }
}

void rf_bench_cluster_notify(struct rf_bench_cluster *cluster, uint64_t watcher,
                             struct rf_slice addr)
{
    if (watcher >= cluster->watchers_count) {
        rf_bench_cluster_fail(cluster, RF_EMALFORMED, "an update for an unknown watch");
        return;
    }
    char text[RF_BENCH_NAME_SIZE];
    snprintf(text, sizeof(text), "%.*s", (int)addr.size, (const char *)addr.data);
    const char *colon = strchr(text, ':');
    const uint32_t port = colon != nullptr ? (uint32_t)strtoul(colon + 1, nullptr, 10) : 1;
    uint32_t *known = &cluster->ports[watcher];
    if (port > *known) {
        cluster->reached_count += *known < cluster->awaited_port && port >= cluster->awaited_port;
        cluster->progress_ns = rf_clock_ns();
        *known = port;
    }
}

/* ---- links ---- */

void rf_bench_link_open(struct rf_bench_link *link, struct rf_bench_cluster *cluster, size_t node)
{
    struct rf_error err;
    *link = (struct rf_bench_link){.cluster = cluster, .fd = -1};
    if (!rf_bench_cluster_is_ok(cluster)) {
        return;
    }
    link->fd = rf_bench_connect(cluster->nodes[node].addr, &err);
    if (link->fd < 0) {
        rf_bench_cluster_fail(cluster, err.code, "%s%s", err.text,
                              err.code == -EMFILE
                                  ? "; raise -members-per-connection or -watchers-per-connection"
                                  : "");
        return;
    }
    /* Close by a reset: thousands of ports in TIME_WAIT would slow down the next round. */
    const struct linger reset = {.l_onoff = 1};
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = link};
    if (setsockopt(link->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)) < 0 ||
        epoll_ctl(cluster->epoll_fd, EPOLL_CTL_ADD, link->fd, &event) < 0) {
        rf_bench_cluster_fail(cluster, -errno, "a connection: %s", rf_strerror(-errno));
    }
    cluster->system->open(link);
}

void rf_bench_link_close(struct rf_bench_link *link)
{
    if (link->cluster != nullptr && link->fd >= 0) {
        /* A child that has not called exec yet may still share the socket. */
        (void)epoll_ctl(link->cluster->epoll_fd, EPOLL_CTL_DEL, link->fd, nullptr);
        (void)close(link->fd);
    }
    if (link->cluster != nullptr && link->session != nullptr) {
        link->cluster->system->close(link);
    }
    free(link->input);
    *link = (struct rf_bench_link){};
}

void rf_bench_link_send(struct rf_bench_link *link, const void *data, size_t size)
{
    if (rf_bench_cluster_is_ok(link->cluster) &&
        send(link->fd, data, size, MSG_NOSIGNAL) != (ssize_t)size) {
        rf_bench_cluster_fail(link->cluster, -ECONNRESET, "a node has closed a connection");
    }
}

void rf_bench_link_split(struct rf_bench_link *link, struct rf_slice data,
                         rf_bench_take_message *take)
{
    const size_t size = link->input_size + data.size;
    uint8_t *input = realloc(link->input, size + 1);
    if (input == nullptr) {
        rf_bench_cluster_fail(link->cluster, -ENOMEM, "%zu bytes of input: out of memory", size);
        return;
    }
    link->input = input;
    memcpy(input + link->input_size, data.data, data.size);
    size_t used = 0;
    for (size_t taken = 1; taken > 0; used += taken) {
        taken = take(link, rf_slice(input + used, size - used));
    }
    link->input_size = size - used;
    memmove(input, input + used, link->input_size);
}

void rf_bench_link_finish(struct rf_bench_link *link, uint64_t answer)
{
    if (answer != link->answer) { /* polling for a value that stays the same is no progress */
        link->cluster->progress_ns = rf_clock_ns();
    }
    if (link->member != nullptr) {
        link->member->stored_ns = rf_clock_ns();
        link->member = nullptr;
        link->cluster->writes_count--;
    }
    link->is_busy = false;
    link->answer = answer;
}

uint64_t rf_bench_link_await(struct rf_bench_link *link)
{
    while (link->is_busy && rf_bench_cluster_is_ok(link->cluster)) {
        rf_bench_cluster_poll(link->cluster);
    }
    return link->answer;
}
