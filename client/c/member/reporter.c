/* SPDX-License-Identifier: MIT */
#include "client/c/member/reporter.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/c/connection/watches.h"
#include "client/c/member/largest_key.h"
#include "client/c/replica/view.h"
#include "core/balance/rebalancer.h"
#include "core/base/clock.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "core/base/thread.h"

constexpr int INTERVAL_MS_DEFAULT = 10000;
constexpr int INTERVAL_MS_MIN = 10;
constexpr int INTERVAL_MS_MAX = 3600000;
constexpr int FIRST_COPY_WAIT_MS = 2000;

/* What exists only while there is a thread. About 350 KiB. */
struct rounds {
    struct rf_meter meter;
    struct rf_meter_sample sample;
    struct rf_rebalancer rebalancer;
    pthread_t thread;
};

struct rf_reporter {
    _Atomic(struct rounds *) rounds;
    atomic_int status; /* what regfast_served returns */
    struct rf_largest_key largest_key;

    char id[RF_NAME_SIZE_MAX + 1];
    char inherited[RF_DISABLED_SIZE_MAX + 1];
    uint64_t interval_ns;
    uint32_t hold_rounds;
    pid_t process;
    struct rf_runner *runner;
    struct rf_exclusive *exclusive; /* may be NULL */
    struct regfast_watch *watch;    /* NULL: it only reports */
    struct rf_hazard_record *record;

    pthread_mutex_t mutex; /* guards the start and the end of the thread */
    pthread_cond_t has_stopped;
    bool is_running; /* between rf_reporter_start and rf_reporter_stop */
};

/* ---- the thread ---- */

static const struct rf_group *enter_group(struct rf_reporter *reporter)
{
    struct rf_hazard *views = rf_replica_views(reporter->watch->replica);
    return rf_view_of(rf_hazard_enter(views, reporter->record))->group;
}

static bool has_current_copy(const struct rf_reporter *reporter)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    return regfast_watch_status(reporter->watch, &status) == 0 &&
           status.state == REGFAST_WATCH_LIVE;
}

static void run_round(struct rf_reporter *reporter, struct rounds *rounds, double minutes)
{
    struct rf_round round = {.sample = &rounds->sample, .minutes = minutes};
    rf_meter_take(&rounds->meter, &rounds->sample);
    if (reporter->watch != nullptr) {
        const bool is_joined = rf_runner_lock(reporter->runner)->lease == RF_OWN_LEASE_JOINED;
        rf_runner_unlock(reporter->runner);
        round.is_current = is_joined && has_current_copy(reporter);
        round.is_moving = rf_exclusive_is_moving(reporter->exclusive);
        round.group = enter_group(reporter);
    }
    if (rf_rebalancer_run(&rounds->rebalancer, &round)) {
        rf_meter_set_arcs(&rounds->meter, rounds->rebalancer.arcs);
    }
    if (reporter->watch != nullptr) {
        rf_hazard_leave(reporter->record);
    }
}

static void publish(struct rf_reporter *reporter, const struct rf_rebalancer *rebalancer,
                    double minutes)
{
    const uint32_t percent =
        rf_largest_key_round(&reporter->largest_key, (double)rebalancer->report * minutes);
    struct rf_load_report *report = &rf_runner_lock(reporter->runner)->report;
    report->load = rebalancer->report;
    report->largest_key_percent = percent;
    strcpy(report->disabled, rebalancer->disabled);
    strcpy(report->move, rebalancer->move);
    if (rebalancer->is_off) {
        strcpy(report->state, "off");
    } else if (reporter->watch != nullptr) {
        strcpy(report->state, rebalancer->is_held ? "hold" : "active");
    }
    rf_runner_step(reporter->runner);
    rf_runner_unlock(reporter->runner);
}

/* Returns true at `end_ns`, or false as soon as the reporter is stopped. */
static bool sleep_until(struct rf_reporter *reporter, uint64_t end_ns)
{
    const struct timespec end = rf_clock_timespec(end_ns);
    RF_LOCK(&reporter->mutex);
    while (reporter->is_running &&
           pthread_cond_timedwait(&reporter->has_stopped, &reporter->mutex, &end) == 0) {
    }
    return reporter->is_running;
}

static void *run(void *context)
{
    struct rf_reporter *reporter = context;
    (void)pthread_setname_np(pthread_self(), "rf-load"); /* cosmetic */
    uint64_t start_ns = rf_clock_ns();
    while (sleep_until(reporter, start_ns + reporter->interval_ns)) {
        struct rounds *rounds = atomic_load(&reporter->rounds);
        const uint64_t now_ns = rf_clock_ns();
        const double minutes = (double)(now_ns - start_ns) / (double)(60 * RF_S);
        run_round(reporter, rounds, minutes);
        start_ns = now_ns;
        publish(reporter, &rounds->rebalancer, minutes);
    }
    return nullptr;
}

/* The caller holds the mutex. Errors: -EAGAIN, -ENOMEM. */
static int start_thread(struct rf_reporter *reporter)
{
    struct rounds *rounds = malloc(sizeof(*rounds));
    if (rounds == nullptr) {
        return -ENOMEM;
    }
    rf_meter_init(&rounds->meter, reporter->id);
    rf_rebalancer_init(&rounds->rebalancer, reporter->id,
                       reporter->inherited[0] != '\0' ? reporter->inherited : nullptr,
                       reporter->hold_rounds, rf_random_seed());
    const int code = rf_thread_start(&rounds->thread, run, reporter);
    if (code < 0) {
        free(rounds);
        return code;
    }
    atomic_store(&reporter->rounds, rounds);
    return 0;
}

/* ---- for the application ---- */

static int start_on_demand(struct rf_reporter *reporter)
{
    if (reporter->process != getpid()) {
        return REGFAST_EFORKED;
    }
    RF_LOCK(&reporter->mutex);
    if (!reporter->is_running) {
        return -ESHUTDOWN;
    }
    return atomic_load(&reporter->rounds) == nullptr ? start_thread(reporter) : 0;
}

int rf_reporter_served(struct rf_reporter *reporter, const void *key, size_t key_size,
                       uint32_t cost)
{
    if (RF_UNLIKELY(atomic_load(&reporter->rounds) == nullptr)) {
        const int code = start_on_demand(reporter);
        if (code < 0) {
            return code;
        }
    }
    if (cost > 0) {
        const uint64_t position =
            rf_placement_spec_hash(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), key, key_size);
        cost = MIN(cost, (uint32_t)RF_METER_COST_MAX);
        const uint64_t serial =
            rf_meter_add(&atomic_load(&reporter->rounds)->meter, position, cost);
        rf_largest_key_add(&reporter->largest_key, rf_slice(key, key_size), position, cost, serial);
    }
    return atomic_load_explicit(&reporter->status, memory_order_relaxed);
}

int rf_reporter_largest_key(struct rf_reporter *reporter, char *ret_key, size_t *ret_size)
{
    if (reporter->process != getpid()) {
        return REGFAST_EFORKED;
    }
    return rf_largest_key_get(&reporter->largest_key, ret_key, ret_size);
}

/* ---- for the registration ---- */

static int check_rebalancing(const struct regfast_register_options *options, struct rf_error *err)
{
    if (options->placement != nullptr && strcmp(options->placement, "v2") != 0) {
        return rf_error_set(err, -EINVAL, "placement %s: rebalancing needs v2",
                            RF_QUOTED(options->placement));
    }
    if (options->weight > RF_DISABLED_WEIGHT_MAX) {
        return rf_error_set(err, -EINVAL,
                            "weight %u: rebalancing allows 1..%d; scale the group's weights down",
                            options->weight, RF_DISABLED_WEIGHT_MAX);
    }
    return rf_watch_check_background(options->rebalance_watch, "rebalance_watch", options->group,
                                     err);
}

static int check_options(const struct regfast_register_options *options, struct rf_error *err)
{
    const uint32_t interval_ms = options->load_interval_ms;
    if (options->lease == nullptr && (options->rebalance_watch != nullptr || interval_ms != 0)) {
        return rf_error_set(err, -EINVAL,
                            "a member that gossips cannot report its load or rebalance; register "
                            "by lease");
    }
    if (interval_ms != 0 && (interval_ms < INTERVAL_MS_MIN || interval_ms > INTERVAL_MS_MAX)) {
        return rf_error_set(err, -EINVAL, "load_interval_ms %u: allowed %d..%d", interval_ms,
                            INTERVAL_MS_MIN, INTERVAL_MS_MAX);
    }
    if (options->rebalance_watch != nullptr) {
        return check_rebalancing(options, err);
    }
    if (options->rebalance_hold_ms != 0) {
        return rf_error_set(err, -EINVAL, "rebalance_hold_ms needs rebalance_watch");
    }
    return 0;
}

/* The new lease replaces the previous instance's listing, so the set must be read before. */
static void inherit(struct rf_reporter *reporter)
{
    (void)regfast_watch_wait(reporter->watch, 0, FIRST_COPY_WAIT_MS, nullptr,
                             0); /* or start anew */
    const struct rf_group *group = enter_group(reporter);
    const struct rf_member *previous =
        group != nullptr ? rf_group_member(group, rf_slice_text(reporter->id)) : nullptr;
    if (previous != nullptr && previous->disabled_points != nullptr) {
        strcpy(reporter->inherited, previous->disabled_points);
        strcpy(rf_runner_lock(reporter->runner)->report.disabled, reporter->inherited);
        rf_runner_unlock(reporter->runner);
    }
    rf_hazard_leave(reporter->record);
}

int rf_reporter_new(const struct regfast_register_options *options, struct rf_runner *runner,
                    struct rf_reporter **ret_reporter, struct rf_error *err)
{
    *ret_reporter = nullptr;
    if (check_options(options, err) < 0) {
        return -EINVAL;
    }
    if (options->lease == nullptr) {
        return 0;
    }
    struct rf_reporter *reporter = malloc(sizeof(*reporter));
    if (reporter == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    const uint64_t interval_ms =
        options->load_interval_ms != 0 ? options->load_interval_ms : INTERVAL_MS_DEFAULT;
    const uint32_t hold_rounds =
        (uint32_t)((options->rebalance_hold_ms + interval_ms - 1) / interval_ms);
    *reporter = (struct rf_reporter){
        .interval_ns = interval_ms * RF_MS,
        .hold_rounds = hold_rounds != 0 ? hold_rounds : RF_REBALANCE_HOLD_ROUNDS_DEFAULT,
        .process = getpid(),
        .runner = runner,
        .watch = options->rebalance_watch,
    };
    snprintf(reporter->id, sizeof(reporter->id), "%s", options->id != nullptr ? options->id : "");
    pthread_mutex_init(&reporter->mutex, nullptr); /* cannot fail without attributes */
    rf_largest_key_init(&reporter->largest_key);
    rf_cond_init(&reporter->has_stopped);
    if (reporter->watch != nullptr) {
        reporter->record = rf_hazard_record_acquire(rf_replica_views(reporter->watch->replica));
        if (reporter->record == nullptr) {
            rf_reporter_free(reporter);
            return rf_error_set(err, -ENOMEM, "no memory for a registration");
        }
        inherit(reporter);
    }
    *ret_reporter = reporter;
    return 0;
}

int rf_reporter_start(struct rf_reporter *reporter, struct rf_exclusive *exclusive,
                      struct rf_error *err)
{
    pthread_mutex_lock(&reporter->mutex);
    reporter->is_running = true;
    reporter->exclusive = exclusive;
    const int code = reporter->watch != nullptr ? start_thread(reporter) : 0;
    pthread_mutex_unlock(&reporter->mutex);
    return code < 0 ? rf_error_set(err, code, "no thread for rebalancing: %s", rf_strerror(code))
                    : 0;
}

void rf_reporter_stop(struct rf_reporter *reporter)
{
    if (reporter == nullptr) {
        return;
    }
    pthread_mutex_lock(&reporter->mutex);
    const struct rounds *rounds = reporter->is_running ? atomic_load(&reporter->rounds) : nullptr;
    reporter->is_running = false;
    pthread_cond_signal(&reporter->has_stopped);
    pthread_mutex_unlock(&reporter->mutex);
    if (rounds != nullptr) {
        (void)pthread_join(rounds->thread, nullptr);
    }
    atomic_store(&reporter->status, -ESHUTDOWN);
}

void rf_reporter_free(struct rf_reporter *reporter)
{
    if (reporter == nullptr) {
        return;
    }
    rf_reporter_stop(reporter);
    if (reporter->record != nullptr) {
        rf_hazard_record_release(reporter->record);
    }
    rf_largest_key_fini(&reporter->largest_key);
    pthread_cond_destroy(&reporter->has_stopped);
    pthread_mutex_destroy(&reporter->mutex);
    free(atomic_load(&reporter->rounds));
    free(reporter);
}
