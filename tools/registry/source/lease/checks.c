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
    LOOKUP_INTERVAL_MS = 5000, /* while a check fails: the name may have another address now */
};

struct checked {
    struct rf_hash_table_link by_name;
    struct rf_list_link link; /* in `idle` or `open` */
    struct rf_check check;
    struct rf_check_target target;
    struct rf_lookup *lookup; /* NULL: none is in progress */
    uint64_t lookup_ns;       /* the earliest next lookup */
    uint64_t generation;
    uint64_t instance;
    unsigned reported_count; /* failures that the state machine knows of */
    bool is_resolved;        /* `check` is initialized */
    bool is_open;
    bool allows_local;
    const char *id;
    char group[]; /* followed by the id */
};

/* Moves a check to the end of the list that matches its connection. */
static void requeue(struct rf_checks *checks, struct checked *checked)
{
    rf_list_remove(checked->is_open ? &checks->open : &checks->idle, &checked->link);
    checks->open_count -= checked->is_open;
    checked->is_open = rf_check_pollfd(&checked->check).fd >= 0;
    checks->open_count += checked->is_open;
    rf_list_append(checked->is_open ? &checks->open : &checks->idle, &checked->link);
}

static void end_lookup(struct rf_checks *checks, struct checked *checked)
{
    checks->lookups_count -= checked->lookup != NULL;
    rf_lookup_free(checked->lookup);
    checked->lookup = NULL;
}

/* ---- which members are checked ---- */

static void remove_if_old(struct rf_hash_table_link *link, void *context)
{
    struct rf_checks *checks = context;
    struct checked *checked = RF_CONTAINER(link, struct checked, by_name);
    if (checked->generation != checks->generation) {
        rf_check_fini(&checked->check);
        requeue(checks, checked);
        end_lookup(checks, checked);
        rf_list_remove(&checks->idle, &checked->link);
        rf_hash_table_remove(&checks->by_name, link);
        free(checked);
    }
}

static bool is_same(const struct checked *checked, const struct rf_lease_request *lease,
                    const struct rf_check_target *target)
{
    const struct rf_check_target *own = &checked->target;
    return checked->instance == lease->instance && strcmp(checked->id, lease->id) == 0 &&
           strcmp(checked->group, lease->group) == 0 && own->kind == target->kind &&
           checked->allows_local == lease->allows_local &&
           own->address.port == target->address.port &&
           strcmp(own->address.host, target->address.host) == 0 &&
           strcmp(own->path, target->path) == 0;
}

static void take_member(void *context, const struct rf_lease_request *lease, unsigned failures)
{
    struct rf_checks *checks = context;
    struct rf_host_port service;
    struct rf_check_target target;
    if (rf_host_port_parse(lease->addr, 0, &service, NULL) < 0 ||
        rf_check_target_parse_untrusted(lease->check, &service, &target, NULL) < 0) {
        return;
    }
    const uint64_t hash = XXH3_64bits_withSeed(
        lease->id, strlen(lease->id),
        XXH3_64bits_withSeed(lease->group, strlen(lease->group), checks->hash_seed));
    struct rf_hash_table_link *link = rf_hash_table_find(&checks->by_name, hash);
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct checked *checked = RF_CONTAINER(link, struct checked, by_name);
        if (is_same(checked, lease, &target)) {
            checked->generation = checks->generation;
            checked->reported_count = failures;
            return;
        }
    }
    const size_t size =
        sizeof(struct checked) + rf_text_size(lease->group) + rf_text_size(lease->id);
    struct checked *checked = rf_hash_table_reserve(&checks->by_name) ? calloc(1, size) : NULL;
    if (checked == NULL) {
        checks->is_incomplete = true;
        return;
    }
    char *at = checked->group;
    (void)rf_text_put(&at, lease->group);
    checked->id = rf_text_put(&at, lease->id);
    checked->target = target;
    checked->allows_local = lease->allows_local;
    checked->instance = lease->instance;
    checked->generation = checks->generation;
    checked->reported_count = failures;
    checked->check.health =
        (struct rf_health){failures == RF_HEALTH_FAILURES_MAX, (uint8_t)failures};
    rf_hash_table_insert(&checks->by_name, &checked->by_name, hash);
    rf_list_append(&checks->idle, &checked->link);
    checks->scan_ns = 0;
}

/* Returns when to call again, unless the thread is woken. */
static uint64_t take_list(struct rf_checks *checks, uint64_t now_ns)
{
    if (now_ns < checks->list_ns) {
        return checks->list_ns;
    }
    const struct rf_leases *leases = rf_lease_lock(checks->shared);
    const bool is_changed =
        checks->version != rf_leases_checks_version(leases) || checks->is_incomplete;
    if (is_changed) {
        checks->version = rf_leases_checks_version(leases);
        checks->generation++;
        checks->is_incomplete = false;
        rf_leases_visit_checks(leases, take_member, checks);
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
    if (checked->target.kind != RF_CHECK_TCP && checks->http_code == 0) {
        struct rf_error err = {0};
        checks->http_code = rf_http_load(&err) < 0 ? err.code : 1;
        if (checks->http_code < 0) {
            rf_log(&checks->shared->log, RF_LOG_ERROR,
                   "no_http_checks error=\"%s\" text=\"this registry cannot check leased members "
                   "by URL\"",
                   err.text);
        }
    }
    return checked->target.kind == RF_CHECK_TCP || checks->http_code > 0;
}

static void resolve(struct rf_checks *checks, struct checked *checked, uint64_t now_ns)
{
    const bool is_ip = rf_host_is_ip(checked->target.address.host);
    if (checked->lookup == NULL && (is_ip || checks->lookups_count < RF_CHECKS_LOOKUPS_MAX)) {
        checked->lookup_ns = now_ns + LOOKUP_INTERVAL_MS * RF_MS;
        checks->lookups_count +=
            rf_lookup_start(&checked->target.address, checks->shared->wake_fds[RF_THREAD_CHECKS],
                            &checked->lookup, NULL) == 0;
    }
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    const int count =
        checked->lookup == NULL ? -EINPROGRESS : rf_lookup_take(checked->lookup, addresses, NULL);
    if (count == -EINPROGRESS) {
        return;
    }
    end_lookup(checks, checked);
    checked->lookup_ns = is_ip ? UINT64_MAX : now_ns + LOOKUP_INTERVAL_MS * RF_MS;
    if (count > 0 || !checked->is_resolved) { /* a failing name server takes no address away */
        const struct rf_health health = checked->check.health;
        size_t allowed_count = 0;
        for (int i = 0; i < count; i++) {
            if (checked->allows_local || !rf_address_is_local(&addresses[i])) {
                addresses[allowed_count++] = addresses[i];
            }
        }
        rf_check_init(&checked->check, &checked->target, addresses, allowed_count,
                      RF_CHECK_INTERVAL_MS * RF_MS, rf_check_deadline_ns(&checked->check));
        if (count > 0) {
            checked->check.no_address_reason = "a local address needs -allow-local-checks";
        }
        checked->check.health = health;
        checked->is_resolved = true;
    }
}

static void report(struct rf_checks *checks, struct checked *checked)
{
    const unsigned failures = checked->check.health.failures_count;
    char output[RF_CHECK_REASON_SIZE];
    memcpy(output, checked->check.reason, sizeof(output));
    rf_text_clean(output);
    const int code =
        rf_leases_report_check(rf_lease_lock(checks->shared), checked->group, checked->id,
                               checked->instance, failures, output[0] != '\0' ? output : NULL);
    rf_lease_unlock(checks->shared);
    rf_lease_wake(checks->shared, RF_THREAD_STREAMS);
    checked->reported_count = code == 0 ? failures : checked->reported_count;
}

static bool may_log(struct rf_checks *checks)
{
    const uint64_t minute = rf_clock_ns() / (60 * RF_S);
    checks->lines_count = minute == checks->log_minute ? checks->lines_count + 1 : 1;
    checks->log_minute = minute;
    return checks->lines_count <= LINES_PER_MINUTE_MAX;
}

static void step(struct rf_checks *checks, struct checked *checked)
{
    const bool was_open = checked->is_open;
    const uint64_t deadline_ns = rf_check_deadline_ns(&checked->check);
    if (rf_check_step(&checked->check, rf_clock_ns()) && may_log(checks)) {
        if (checked->check.health.is_unhealthy) {
            rf_log(&checks->shared->log, RF_LOG_WARN, "check_failed id=%s group=%s reason=\"%s\"",
                   RF_QUOTED(checked->id), RF_QUOTED(checked->group), checked->check.reason);
        } else {
            rf_log(&checks->shared->log, RF_LOG_INFO, "check_passed id=%s group=%s",
                   RF_QUOTED(checked->id), RF_QUOTED(checked->group));
        }
    }
    /* A hung service would keep its connection forever. If none is free, it misses an attempt. */
    if (was_open && checks->open_count == RF_CHECKS_OPEN_MAX &&
        deadline_ns != rf_check_deadline_ns(&checked->check)) {
        rf_check_fini(&checked->check);
    }
    requeue(checks, checked);
    if (!checked->is_open) {
        checks->scan_ns = rf_earlier(checks->scan_ns, rf_check_deadline_ns(&checked->check));
    }
    if (checked->check.health.failures_count != checked->reported_count) {
        report(checks, checked);
    }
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
        if (checked->lookup != NULL ||
            (now_ns >= checked->lookup_ns &&
             (!checked->is_resolved || checked->check.reason[0] != '\0'))) {
            resolve(checks, checked, now_ns);
        }
        if (checked->is_resolved && rf_check_deadline_ns(&checked->check) <= now_ns &&
            checks->open_count < RF_CHECKS_OPEN_MAX) {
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
