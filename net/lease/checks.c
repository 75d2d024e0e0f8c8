/* SPDX-License-Identifier: MIT
 *
 * A "check" is the recurring health check of one member. It is in the list `open` while it has a
 * connection to the member, and otherwise in the list `idle`. The members to check come from the
 * backends, which store the leases (backend.h).
 */
#include "net/lease/checks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/rules.h"

/* The minimum time between two reads of the list of members to check. Each read holds the
 * shared lock for a time proportional to the number of checks. */
constexpr int LIST_INTERVAL_MS = 100;
/* The minimum time between two scans of `idle`. Each scan visits every check in that list. */
constexpr int SCAN_INTERVAL_MS = 10;
/* the longest sleep; the thread must report to the watchdog */
constexpr int IDLE_INTERVAL_MS = 1000;
/* limits the log, since an outage may fail thousands of checks */
constexpr int LINES_PER_MINUTE_MAX = 60;

struct checked {
    struct rf_map_key key;
    struct rf_list_link link; /* in `idle` or `open` */
    struct rf_check check;
    /* A partial copy of the lease. Only the group, id, instance, address and check are set. */
    struct rf_lease lease;
    struct rf_lease_check_result reported; /* the last result reported to the lease's store */
    uint64_t generation;
    struct rf_lease_backend *backend; /* stores the lease */
    bool is_open;
    bool is_open_failing;
    char texts[];
};

/* Moves a check to the end of `open` if it has a connection, or else to the end of `idle`. */
static void requeue(struct rf_checks *checks, struct checked *checked)
{
    rf_list_remove(checked->is_open ? &checks->open : &checks->idle, &checked->link);
    checks->open_count -= checked->is_open;
    checks->failing_count -= checked->is_open_failing;
    checked->is_open = rf_check_pollfd(&checked->check).fd >= 0;
    checked->is_open_failing = checked->is_open && checked->check.health.is_failing;
    checks->open_count += checked->is_open;
    checks->failing_count += checked->is_open_failing;
    rf_list_append(checked->is_open ? &checks->open : &checks->idle, &checked->link);
}

/* ---- which members are checked ---- */

static void remove_old(struct rf_checks *checks)
{
    RF_MAP_EACH(checked, &checks->by_name, struct checked) {
        if (checked->generation != checks->generation) {
            rf_check_fini(&checked->check);
            requeue(checks, checked);
            rf_list_remove(&checks->idle, &checked->link);
            rf_map_delete(&checks->by_name, checked);
        }
    }
}

static bool is_same(const struct checked *checked, const struct rf_lease *lease)
{
    const struct rf_lease *own = &checked->lease;
    return rf_lease_is_same_target(own, lease) && strcmp(own->check, lease->check) == 0 &&
           checked->check.skips_local != lease->allows_local;
}

/* Returns the initial health of a new check. `own` is the result that this registry last reported
 * for the member. If `is_suspect` is set, some registry has seen the member fail its check, and the
 * new check starts with one failure already counted. */
static struct rf_health first_health(const struct rf_lease_check_result *own, bool is_suspect)
{
    return (struct rf_health){.is_failing = own->state == RF_LEASE_CHECK_FAILS,
                              .is_timeout = own->is_timeout,
                              .failures_count = is_suspect,
                              .timeouts_count = is_suspect};
}

/* Returns NULL if out of memory. */
static struct checked *add_member(struct rf_checks *checks, const struct rf_lease *lease,
                                  const struct rf_check_target *target)
{
    const size_t size =
        sizeof(struct checked) + rf_text_size(lease->member.addr) + rf_text_size(lease->check);
    struct checked *checked =
        rf_map_add(&checks->by_name, size, lease->member.id, lease->member.group);
    if (checked == nullptr) {
        return nullptr;
    }
    char *at = checked->texts;
    checked->lease.member.group = checked->key.group;
    checked->lease.member.id = checked->key.name;
    checked->lease.member.addr = rf_text_put(&at, lease->member.addr);
    checked->lease.check = rf_text_put(&at, lease->check);
    checked->lease.member.instance = lease->member.instance;
    checked->backend = checks->visited;
    rf_check_init(&checked->check, target, &lease->check_settings);
    checked->check.skips_local = !lease->allows_local;
    rf_list_append(&checks->idle, &checked->link);
    return checked;
}

static struct checked *find_member(const struct rf_checks *checks, const struct rf_lease *lease)
{
    struct checked *checked = rf_map_find(&checks->by_name, lease->member.id, lease->member.group);
    while (checked != nullptr &&
           (checked->backend != checks->visited || !is_same(checked, lease))) {
        checked = rf_map_find_next(checked);
    }
    return checked;
}

static void take_member(void *context, const struct rf_lease *lease,
                        const struct rf_lease_check_result *own, bool is_suspect)
{
    struct rf_checks *checks = context;
    struct checked *checked = find_member(checks, lease);
    if (checked == nullptr) {
        struct rf_host_port service;
        struct rf_check_target target;
        if (rf_host_port_parse(lease->member.addr, 0, &service, nullptr) < 0 ||
            rf_check_target_parse_untrusted(lease->check, &service, &target, nullptr) < 0) {
            return;
        }
        checked = add_member(checks, lease, &target);
        if (checked == nullptr) {
            checks->is_incomplete = true;
            return;
        }
        checked->check.health = first_health(own, is_suspect);
    }
    checked->generation = checks->generation;
    checked->reported = *own;
    checked->check.health.has_passed = own->has_passed;
    checked->check.settings = rf_check_settings_filled(&lease->check_settings);
    checks->scan_ns = 0;
}

/* Rereads the list of members to check if it has changed. Returns the time for the next call. */
static uint64_t take_list(struct rf_checks *checks, uint64_t now_ns)
{
    if (now_ns < checks->list_ns) {
        return checks->list_ns;
    }
    struct rf_lease_shared *shared = checks->shared;
    (void)rf_lease_lock(shared);
    uint64_t version = 0;
    for (size_t i = 0; i < shared->backends_count; i++) {
        version += shared->backends[i]->checks_version(shared->backends[i]);
    }
    const bool is_changed = checks->version != version || checks->is_incomplete;
    if (is_changed) {
        checks->version = version;
        checks->generation++;
        checks->is_incomplete = false;
        for (size_t i = 0; i < shared->backends_count; i++) {
            checks->visited = shared->backends[i];
            checks->visited->visit_checks(checks->visited, take_member, checks);
        }
    }
    rf_lease_unlock(shared);
    if (is_changed) {
        remove_old(checks);
        checks->list_ns = now_ns + LIST_INTERVAL_MS * RF_MS + 10 * (rf_clock_ns() - now_ns);
    }
    return now_ns + IDLE_INTERVAL_MS * RF_MS;
}

/* ---- checking ---- */

/* Returns whether the check can run. All checks except TCP checks need libcurl, which is loaded
 * here on first use. A registry without -allow-leases does not load libcurl at startup, but may
 * still have to check a member that registered at another registry. */
static bool can_check(struct rf_checks *checks, const struct checked *checked)
{
    if (checked->check.target.kind != RF_CHECK_TCP && checks->http_code == 0) {
        struct rf_error err = {};
        checks->http_code = rf_curl_load(&err) < 0 ? err.code : 1;
        if (checks->http_code < 0) {
            rf_log(&checks->shared->log, RF_LOG_ERROR,
                   "no_http_checks error=\"%s\" text=\"this registry cannot check leased members "
                   "by URL\"",
                   err.text);
        }
    }
    return checked->check.target.kind == RF_CHECK_TCP || checks->http_code > 0;
}

static void report(struct rf_checks *checks, struct checked *checked)
{
    const struct rf_health *health = &checked->check.health;
    char output[RF_CHECK_REASON_SIZE];
    memcpy(output, checked->check.reason, sizeof(output));
    rf_text_clean(output);
    const struct rf_lease_check_result result = {
        .state = health->is_failing           ? RF_LEASE_CHECK_FAILS
                 : health->failures_count > 0 ? RF_LEASE_CHECK_SUSPECT
                                              : RF_LEASE_CHECK_PASSES,
        .is_timeout = health->is_timeout,
        .has_passed = health->has_passed,
        .output = output[0] != '\0' ? output : nullptr,
    };
    struct rf_lease_check_result *reported = &checked->reported;
    if (result.state == reported->state && result.is_timeout == reported->is_timeout &&
        result.has_passed == reported->has_passed) {
        return;
    }
    (void)rf_lease_lock(checks->shared);
    if (checked->backend->report_check(checked->backend, &checked->lease, &result) == 0) {
        *reported = result;
        reported->output = nullptr;
    }
    rf_lease_unlock(checks->shared);
    rf_lease_wake(checks->shared, RF_THREAD_STREAMS);
}

static void log_change(struct rf_checks *checks, const struct checked *checked)
{
    const struct rf_lease *lease = &checked->lease;
    if (checked->check.health.is_failing) {
        rf_log(&checks->shared->log, RF_LOG_WARN, "check_failed id=%s group=%s reason=\"%s\"",
               RF_QUOTED(lease->member.id), RF_QUOTED(lease->member.group), checked->check.reason);
    } else {
        rf_log(&checks->shared->log, RF_LOG_INFO, "check_passed id=%s group=%s",
               RF_QUOTED(lease->member.id), RF_QUOTED(lease->member.group));
    }
}

static void log_shortage(struct rf_checks *checks, int code)
{
    if (rf_log_admit(&checks->shortage_log, rf_clock_ns(), 1, 60)) {
        rf_log(&checks->shared->log, RF_LOG_WARN,
               "checks_skipped error=\"%s\"%s text=\"dead members may keep their keys; give this "
               "registry more memory or descriptors, or stop it\"",
               strerror(-code), checks->shortage_log.suffix);
    }
}

static void step(struct rf_checks *checks, struct checked *checked)
{
    const bool was_failing = checked->check.health.is_failing;
    if (rf_check_step(&checked->check, rf_clock_ns())) {
        if (checked->check.health.is_failing != was_failing &&
            rf_log_admit(&checks->log_limit, rf_clock_ns(), LINES_PER_MINUTE_MAX, 60)) {
            log_change(checks, checked);
        }
        report(checks, checked);
    }
    if (checked->check.shortage < 0) {
        log_shortage(checks, checked->check.shortage);
    }
    requeue(checks, checked);
    if (!checked->is_open) {
        checks->scan_ns = rf_earlier(checks->scan_ns, rf_check_deadline_ns(&checked->check));
    }
}

/* Returns whether a connection is available for the check. A member that hangs occupies its
 * connection until the timeout. So failing members may use only half of the connections, which
 * leaves the other half for healthy members. */
static bool has_room(const struct rf_checks *checks, const struct checked *checked)
{
    return checks->open_count < RF_CHECKS_OPEN_MAX &&
           (!checked->check.health.is_failing || checks->failing_count < RF_CHECKS_FAILING_MAX);
}

/* Starts the checks that are due. A check for which no connection is available keeps its place in
 * `idle`, and so has priority in the next scan. */
static void scan_idle(struct rf_checks *checks, uint64_t now_ns)
{
    uint64_t next_ns = UINT64_MAX;
    struct checked *next = RF_LIST_FIRST(&checks->idle, struct checked, link);
    for (size_t left = checks->by_name.table.count - checks->open_count;
         left > 0 && next != nullptr; left--) {
        struct checked *checked = next;
        next = RF_LIST_NEXT(checked, struct checked, link);
        if (!can_check(checks, checked)) {
            continue;
        }
        if (rf_check_deadline_ns(&checked->check) <= now_ns && has_room(checks, checked)) {
            step(checks, checked);
        }
        next_ns = rf_earlier(next_ns, rf_check_deadline_ns(&checked->check));
    }
    const uint64_t earliest_ns = now_ns + SCAN_INTERVAL_MS * RF_MS;
    checks->scan_ns = MAX(next_ns, earliest_ns);
}

static void iterate(struct rf_checks *checks)
{
    struct pollfd fds[1 + RF_CHECKS_OPEN_MAX + RF_PROBES_MAX];
    struct checked *open[RF_CHECKS_OPEN_MAX];
    const uint64_t now_ns = rf_clock_ns();
    uint64_t deadline_ns = take_list(checks, now_ns);
    if (now_ns >= checks->scan_ns) {
        scan_idle(checks, now_ns);
    }
    size_t open_count = 0;
    RF_LIST_EACH(checked, &checks->open, struct checked, link) {
        RF_ASSERT(open_count < RF_CHECKS_OPEN_MAX);
        open[open_count] = checked;
        fds[1 + open_count++] = rf_check_pollfd(&checked->check);
        deadline_ns = rf_earlier(deadline_ns, rf_check_deadline_ns(&checked->check));
    }
    const size_t probes_count = rf_probes_run(&checks->probes, fds + 1 + open_count, &deadline_ns);
    rf_loop_wait(&checks->shared->loops[RF_THREAD_CHECKS], fds, 1 + open_count + probes_count,
                 rf_earlier(deadline_ns, checks->scan_ns));
    for (size_t i = 0; i < open_count; i++) {
        if (fds[1 + i].revents != 0 || rf_check_deadline_ns(&open[i]->check) <= rf_clock_ns()) {
            step(checks, open[i]);
        }
    }
}

static void *run(void *context)
{
    struct rf_checks *checks = context;
    while (rf_loop_continues(&checks->shared->loops[RF_THREAD_CHECKS])) {
        iterate(checks);
    }
    return nullptr;
}

int rf_checks_start(struct rf_checks *checks, struct rf_lease_shared *shared, struct rf_error *err)
{
    checks->shared = checks->probes.shared = shared;
    return rf_loop_start(&shared->loops[RF_THREAD_CHECKS], "checks", run, checks, err);
}

void rf_checks_fini(struct rf_checks *checks)
{
    checks->generation++;
    remove_old(checks);
    rf_map_fini(&checks->by_name);
    rf_probes_fini(&checks->probes);
}
