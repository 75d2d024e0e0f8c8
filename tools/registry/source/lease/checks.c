/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/checks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/base/text.h"
#include "core/base/thread.h"

enum {
    LIST_INTERVAL_MS = 100,    /* reading the list holds the lock, and takes O(checked members) */
    SCAN_INTERVAL_MS = 10,     /* a scan takes O(checks) */
    IDLE_INTERVAL_MS = 1000,   /* for the watchdog */
    LINES_PER_MINUTE_MAX = 60, /* an outage may fail thousands of checks */
};

struct checked {
    struct rf_hash_table_link by_name;
    struct rf_list_link link; /* in `idle` or `open` */
    struct rf_check check;
    struct rf_lease_request lease;         /* only what names the member's instance and address */
    struct rf_lease_check_result reported; /* what the state machine knows */
    uint64_t generation;
    struct rf_lease_backend *backend; /* that has its lease; NULL: that is embedded */
    bool is_open;
    bool is_open_failing;
    char texts[];
};

/* Moves a check to the end of the list that matches its connection. */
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

static void remove_if_old(struct rf_hash_table_link *link, void *context)
{
    struct rf_checks *checks = context;
    struct checked *checked = RF_CONTAINER(link, struct checked, by_name);
    if (checked->generation != checks->generation) {
        rf_check_fini(&checked->check);
        requeue(checks, checked);
        rf_list_remove(&checks->idle, &checked->link);
        rf_hash_table_remove(&checks->by_name, link);
        free(checked);
    }
}

static bool is_same(const struct checked *checked, const struct rf_lease_request *lease)
{
    const struct rf_lease_request *own = &checked->lease;
    return own->instance == lease->instance && strcmp(own->id, lease->id) == 0 &&
           strcmp(own->group, lease->group) == 0 && strcmp(own->addr, lease->addr) == 0 &&
           strcmp(own->check, lease->check) == 0 &&
           checked->check.skips_local != lease->allows_local;
}

/* A registry that joins in to confirm a failure counts that one as its first. */
static struct rf_health first_health(const struct rf_lease_check_result *own, bool is_suspect)
{
    return (struct rf_health){.is_failing = own->state == RF_LEASE_CHECK_FAILS,
                              .is_timeout = own->is_timeout,
                              .failures_count = is_suspect,
                              .timeouts_count = is_suspect};
}

/* Returns NULL if out of memory. */
static struct checked *add_member(struct rf_checks *checks, const struct rf_lease_request *lease,
                                  const struct rf_check_target *target, uint64_t hash)
{
    const size_t size = sizeof(struct checked) + rf_text_size(lease->group) +
                        rf_text_size(lease->id) + rf_text_size(lease->addr) +
                        rf_text_size(lease->check);
    struct checked *checked = rf_hash_table_reserve(&checks->by_name) ? calloc(1, size) : NULL;
    if (checked == NULL) {
        return NULL;
    }
    char *at = checked->texts;
    checked->lease.group = rf_text_put(&at, lease->group);
    checked->lease.id = rf_text_put(&at, lease->id);
    checked->lease.addr = rf_text_put(&at, lease->addr);
    checked->lease.check = rf_text_put(&at, lease->check);
    checked->lease.instance = lease->instance;
    checked->backend = checks->visited;
    rf_check_init(&checked->check, target, &lease->check_settings);
    checked->check.skips_local = !lease->allows_local;
    rf_hash_table_insert(&checks->by_name, &checked->by_name, hash);
    rf_list_append(&checks->idle, &checked->link);
    return checked;
}

static struct checked *find_member(const struct rf_checks *checks,
                                   const struct rf_lease_request *lease, uint64_t hash)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&checks->by_name, hash);
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct checked *checked = RF_CONTAINER(link, struct checked, by_name);
        if (checked->backend == checks->visited && is_same(checked, lease)) {
            return checked;
        }
    }
    return NULL;
}

static void take_member(void *context, const struct rf_lease_request *lease,
                        const struct rf_lease_check_result *own, bool is_suspect)
{
    struct rf_checks *checks = context;
    const uint64_t hash = XXH3_64bits_withSeed(
        lease->id, strlen(lease->id),
        XXH3_64bits_withSeed(lease->group, strlen(lease->group), checks->hash_seed));
    struct checked *checked = find_member(checks, lease, hash);
    if (checked == NULL) {
        struct rf_host_port service;
        struct rf_check_target target;
        if (rf_host_port_parse(lease->addr, 0, &service, NULL) < 0 ||
            rf_check_target_parse_untrusted(lease->check, &service, &target, NULL) < 0) {
            return;
        }
        checked = add_member(checks, lease, &target, hash);
        if (checked == NULL) {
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

/* Returns when to call again, unless the thread is woken. */
static uint64_t take_list(struct rf_checks *checks, uint64_t now_ns)
{
    if (now_ns < checks->list_ns) {
        return checks->list_ns;
    }
    const struct rf_leases *leases = rf_lease_lock(checks->shared);
    struct rf_lease_backend *backend = checks->shared->backend;
    const uint64_t version =
        rf_leases_checks_version(leases) + (backend != NULL ? backend->checks_version : 0);
    const bool is_changed = checks->version != version || checks->is_incomplete;
    if (is_changed) {
        checks->version = version;
        checks->generation++;
        checks->is_incomplete = false;
        checks->visited = NULL;
        rf_leases_visit_checks(leases, take_member, checks);
        checks->visited = backend;
        if (backend != NULL) {
            backend->visit_checks(backend, take_member, checks);
        }
    }
    rf_lease_unlock(checks->shared);
    if (is_changed) {
        rf_hash_table_visit(&checks->by_name, remove_if_old, checks);
        checks->list_ns = now_ns + LIST_INTERVAL_MS * RF_MS + 10 * (rf_clock_ns() - now_ns);
    }
    return now_ns + IDLE_INTERVAL_MS * RF_MS;
}

/* ---- checking ---- */

/* A registry without -allow-leases needs libcurl only when a peer's member has a URL. */
static bool can_check(struct rf_checks *checks, const struct checked *checked)
{
    if (checked->check.target.kind != RF_CHECK_TCP && checks->http_code == 0) {
        struct rf_error err = {0};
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
        .output = output[0] != '\0' ? output : NULL,
    };
    struct rf_lease_check_result *reported = &checked->reported;
    if (result.state == reported->state && result.is_timeout == reported->is_timeout &&
        result.has_passed == reported->has_passed) {
        return;
    }
    struct rf_leases *leases = rf_lease_lock(checks->shared);
    struct rf_lease_backend *backend = checked->backend;
    if ((backend != NULL ? backend->report_check(backend, &checked->lease, &result)
                         : rf_leases_report_check(leases, &checked->lease, &result)) == 0) {
        *reported = result;
        reported->output = NULL;
    }
    rf_lease_unlock(checks->shared);
    rf_lease_wake(checks->shared, RF_THREAD_STREAMS);
}

static bool may_log(struct rf_checks *checks)
{
    const uint64_t minute = rf_clock_ns() / (60 * RF_S);
    checks->lines_count = minute == checks->log_minute ? checks->lines_count + 1 : 1;
    checks->log_minute = minute;
    return checks->lines_count <= LINES_PER_MINUTE_MAX;
}

static void log_change(struct rf_checks *checks, const struct checked *checked)
{
    const struct rf_lease_request *lease = &checked->lease;
    if (checked->check.health.is_failing) {
        rf_log(&checks->shared->log, RF_LOG_WARN, "check_failed id=%s group=%s reason=\"%s\"",
               RF_QUOTED(lease->id), RF_QUOTED(lease->group), checked->check.reason);
    } else {
        rf_log(&checks->shared->log, RF_LOG_INFO, "check_passed id=%s group=%s",
               RF_QUOTED(lease->id), RF_QUOTED(lease->group));
    }
}

static void step(struct rf_checks *checks, struct checked *checked)
{
    const bool was_failing = checked->check.health.is_failing;
    if (rf_check_step(&checked->check, rf_clock_ns())) {
        if (checked->check.health.is_failing != was_failing && may_log(checks)) {
            log_change(checks, checked);
        }
        report(checks, checked);
    }
    requeue(checks, checked);
    if (!checked->is_open) {
        checks->scan_ns = rf_earlier(checks->scan_ns, rf_check_deadline_ns(&checked->check));
    }
}

/* Members that hang hold a connection for entire timeouts, and must leave some for the others. */
static bool has_room(const struct rf_checks *checks, const struct checked *checked)
{
    return checks->open_count < RF_CHECKS_OPEN_MAX &&
           (!checked->check.health.is_failing || checks->failing_count < RF_CHECKS_FAILING_MAX);
}

/* Starts the attempts that are due. Those that find no free connection come first next time. */
static void scan_idle(struct rf_checks *checks, uint64_t now_ns)
{
    uint64_t next_ns = UINT64_MAX;
    struct checked *next = RF_LIST_FIRST(&checks->idle, struct checked, link);
    for (size_t left = checks->by_name.count - checks->open_count; left > 0 && next != NULL;
         left--) {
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
    checks->scan_ns = next_ns > earliest_ns ? next_ns : earliest_ns;
}

static void iterate(struct rf_checks *checks)
{
    struct pollfd fds[RF_CHECKS_OPEN_MAX + RF_PROBES_MAX + 1];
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
        fds[open_count++] = rf_check_pollfd(&checked->check);
        deadline_ns = rf_earlier(deadline_ns, rf_check_deadline_ns(&checked->check));
    }
    size_t count = open_count + rf_probes_run(&checks->probes, fds + open_count, &deadline_ns);
    fds[count++] =
        (struct pollfd){.fd = checks->shared->wake_fds[RF_THREAD_CHECKS], .events = POLLIN};
    const int ready =
        poll(fds, count, rf_lease_timeout_ms(rf_earlier(deadline_ns, checks->scan_ns)));
    rf_lease_clear_wake(checks->shared, RF_THREAD_CHECKS);
    for (size_t i = 0; i < open_count; i++) {
        if ((ready > 0 && fds[i].revents != 0) ||
            rf_check_deadline_ns(&open[i]->check) <= rf_clock_ns()) {
            step(checks, open[i]);
        }
    }
}

static void *run(void *context)
{
    struct rf_checks *checks = context;
    while (!atomic_load(&checks->shared->is_stopping)) {
        atomic_store(&checks->moved_ns, rf_clock_ns());
        iterate(checks);
    }
    return NULL;
}

int rf_checks_start(struct rf_checks *checks, struct rf_lease_shared *shared)
{
    checks->shared = checks->probes.shared = shared;
    checks->hash_seed = rf_random_seed();
    const int code = rf_thread_start(&checks->thread, run, checks);
    if (code < 0) {
        checks->shared = NULL;
        return code;
    }
    (void)pthread_setname_np(checks->thread, "rf-checks"); /* cosmetic */
    return 0;
}

void rf_checks_fini(struct rf_checks *checks)
{
    if (checks->shared != NULL) {
        rf_lease_wake(checks->shared, RF_THREAD_CHECKS);
        const int code = pthread_join(checks->thread, NULL);
        RF_ASSERT(code == 0);
    }
    checks->generation++;
    rf_hash_table_visit(&checks->by_name, remove_if_old, checks);
    rf_hash_table_fini(&checks->by_name);
    rf_probes_fini(&checks->probes);
}
