/* SPDX-License-Identifier: MIT
 *
 * check_addresses.c - doctor -connect tries the members' own addresses.
 *
 * A member keeps its keys while it reaches the registries, even if no client can reach it. The
 * attempts run on threads, because resolving a name blocks.
 */
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/thread.h"
#include "core/os/connect.h"
#include "core/os/resolver.h"
#include "tools/regfast/cluster/checks.h"

constexpr int TARGETS_MAX = 100000;
constexpr int THREADS_MAX = 256;
constexpr int FDS_PER_THREAD = 4; /* enough for the resolver, and leaves some for the registries */
constexpr int TIMEOUTS_PER_ROUND = 10; /* no attempt starts after this many times -timeout */

/* It owns its strings. Members with the same address share the attempt of the first one. */
struct cli_target {
    char *group;
    char *id;
    char *addr;
    bool was_tried;
    char *failure; /* NULL: none */
    int failure_code;
};

struct attempts {
    struct cli_targets *targets;
    atomic_size_t next;
    int timeout_ms;
    uint64_t end_ns;
};

static struct cli_finding finding_about(const char *group, const char *id)
{
    return (struct cli_finding){
        .severity = CLI_WARNING, .check = CLI_CHECK_UNREACHABLE, .subject = group, .member = id};
}

void rf_cli_targets_add(struct cli_targets *targets, const char *group,
                        const struct regfast_member_list *list, const struct cli_findings *earlier)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        const struct cli_finding finding = finding_about(group, member->id);
        if (!member->in_ring ||
            (earlier != nullptr && !rf_cli_findings_contain(earlier, &finding))) {
            continue;
        }
        if (targets->count == TARGETS_MAX) {
            targets->omitted_count++;
            continue;
        }
        RF_MUST_GROW(targets->items, targets->count, targets->capacity);
        targets->items[targets->count++] = (struct cli_target){.group = rf_strdup(group),
                                                               .id = rf_strdup(member->id),
                                                               .addr = rf_strdup(member->addr)};
    }
}

/* ---- connecting ---- */

static int try_address(const struct rf_address *address, int timeout_ms)
{
    const int fd = rf_connect_start(address, nullptr);
    if (fd < 0) {
        return fd;
    }
    struct pollfd ready = {.fd = fd, .events = POLLOUT};
    const int code = poll(&ready, 1, timeout_ms) > 0 ? rf_connect_result(fd) : -ETIMEDOUT;
    (void)close(fd);
    return code;
}

/* As for a client, it is enough that one address of a name accepts the connection. */
static int try_member(const char *addr, int timeout_ms, struct rf_error *err)
{
    struct rf_host_port host_port;
    int code = rf_host_port_parse(addr, 0, &host_port, err);
    if (code < 0) {
        return code;
    }
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    const int count = rf_host_port_resolve(&host_port, addresses, RF_LOOKUP_ADDRESSES_MAX, err);
    if (count < 0) {
        return count;
    }
    for (int i = 0; i < count; i++) {
        code = try_address(&addresses[i], timeout_ms);
        if (code == 0) {
            return 0;
        }
    }
    return rf_error_set(err, code, "%s", rf_strerror(code));
}

static int compare_addrs(const void *a, const void *b)
{
    return strcmp(((const struct cli_target *)a)->addr, ((const struct cli_target *)b)->addr);
}

static bool repeats_addr(const struct cli_targets *targets, size_t index)
{
    return index > 0 && compare_addrs(&targets->items[index - 1], &targets->items[index]) == 0;
}

static void *run_attempts(void *context)
{
    struct attempts *attempts = context;
    while (rf_clock_ns() < attempts->end_ns) {
        const size_t index = atomic_fetch_add(&attempts->next, 1);
        if (index >= attempts->targets->count) {
            break;
        }
        if (repeats_addr(attempts->targets, index)) {
            continue;
        }
        struct cli_target *target = &attempts->targets->items[index];
        struct rf_error err = {};
        const int code = try_member(target->addr, attempts->timeout_ms, &err);
        target->was_tried = code != -EMFILE && code != -ENFILE;
        target->failure_code = code;
        target->failure = code < 0 ? rf_strdup(err.text) : nullptr;
    }
    return nullptr;
}

/* The calling thread takes part, so the attempts are made even if no other can be started. */
static void run_in_parallel(struct attempts *attempts)
{
    size_t wanted_count = MIN(attempts->targets->count, THREADS_MAX);
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        wanted_count = MIN(wanted_count, limit.rlim_cur / FDS_PER_THREAD);
    }
    pthread_t threads[THREADS_MAX];
    size_t count = 0;
    while (count + 1 < wanted_count &&
           rf_thread_start(&threads[count], run_attempts, attempts) == 0) {
        count++;
    }
    (void)run_attempts(attempts);
    for (size_t i = 0; i < count; i++) {
        (void)pthread_join(threads[i], nullptr); /* cannot fail for a joinable thread */
    }
}

/* ---- reporting ---- */

static const char *remedy_for(int failure_code)
{
    switch (failure_code) {
    case -ECONNREFUSED:
        return "Check that it listens on that address and port";
    case -ETIMEDOUT:
    case -EHOSTUNREACH:
    case -EACCES:
    case -EPERM:
        return "Check that its host has that address, and that no firewall blocks it";
    default:
        return "Check that its address is right, and that this host can resolve and route it";
    }
}

/* `tried` is the target with the same address for which the attempt was made. */
static void report_unreachable(const struct cli_target *target, const struct cli_target *tried,
                               struct cli_findings *findings)
{
    struct cli_finding finding = finding_about(target->group, target->id);
    finding.problem =
        CLI_TEXT("Group '%s' gives keys to '%s' at %s, which this host cannot reach: %s.",
                 target->group, target->id, target->addr, tried->failure);
    finding.advice = CLI_TEXT("%s. If its clients cannot reach it either, drain it meanwhile.",
                              remedy_for(tried->failure_code));
    finding.command =
        CLI_TEXT("regfast drain -- %s %s", CLI_WORD(target->group), CLI_WORD(target->id));
    rf_cli_findings_add(findings, finding);
}

/* Returns whether all targets were tried. */
static bool report(const struct cli_targets *targets, struct cli_findings *findings)
{
    size_t untried_count = targets->omitted_count;
    const struct cli_target *first = targets->items; /* with the current address */
    for (size_t i = 0; i < targets->count; i++) {
        if (!repeats_addr(targets, i)) {
            first = &targets->items[i];
        }
        if (!first->was_tried) {
            untried_count++;
        } else if (first->failure != nullptr) {
            report_unreachable(&targets->items[i], first, findings);
        }
    }
    if (untried_count == 0) {
        return true;
    }
    rf_cli_findings_add(
        findings,
        (struct cli_finding){
            .severity = CLI_WARNING,
            .check = CLI_CHECK_COVERAGE,
            .subject = "connect",
            .problem = CLI_TEXT("The addresses of %zu members were not tried, because there are "
                                "too many, or too many do not answer.",
                                untried_count),
            .advice =
                "Repair the unreachable members first, or use a token that may read fewer groups.",
            .command = "regfast doctor -connect"});
    return false;
}

bool rf_cli_check_addresses(struct cli_targets *targets, uint64_t timeout_ms,
                            struct cli_findings *findings)
{
    if (targets->count == 0) {
        return true;
    }
    qsort(targets->items, targets->count, sizeof(targets->items[0]), compare_addrs);
    struct attempts attempts = {.targets = targets,
                                .timeout_ms = (int)timeout_ms,
                                .end_ns = rf_clock_ns() + TIMEOUTS_PER_ROUND * timeout_ms * RF_MS};
    run_in_parallel(&attempts);
    const bool has_tried_all = report(targets, findings);
    for (size_t i = 0; i < targets->count; i++) {
        free(targets->items[i].group);
        free(targets->items[i].id);
        free(targets->items[i].addr);
        free(targets->items[i].failure);
    }
    free(targets->items);
    *targets = (struct cli_targets){};
    return has_tried_all;
}
