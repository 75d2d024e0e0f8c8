/* SPDX-License-Identifier: MIT */
#include "client/c/member/lifecycle/runner.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/thread.h"

constexpr int LIMIT_MS_DEFAULT = 10000;
constexpr int RETRY_MS = 100;

struct rf_runner {
    pthread_t thread;
    bool has_thread;
    sem_t has_work;

    pthread_mutex_t mutex; /* guards the fields below */
    pthread_cond_t has_stepped;
    struct rf_runner_transport transport;
    struct rf_lifecycle life;
    uint64_t wake_ns;            /* of the thread */
    struct rf_weights published; /* or rejected */
    struct rf_error result;      /* of publishing the last change of the weights */
    int missing_copies_count;    /* when a weight was last taken with copies missing */
};

struct rf_lifecycle *rf_runner_lock(struct rf_runner *runner)
{
    pthread_mutex_lock(&runner->mutex);
    return &runner->life;
}

void rf_runner_unlock(struct rf_runner *runner)
{
    pthread_mutex_unlock(&runner->mutex);
}

void rf_runner_wake(struct rf_runner *runner)
{
    (void)sem_post(&runner->has_work); /* fails only if it has been posted very often */
}

void rf_runner_wait(struct rf_runner *runner, uint64_t deadline_ns)
{
    const struct timespec end = rf_clock_timespec(deadline_ns);
    pthread_cond_timedwait(&runner->has_stepped, &runner->mutex, &end);
}

/* ---- steps ---- */

static void wake_at(struct rf_runner *runner, uint64_t wake_ns)
{
    if (wake_ns < runner->wake_ns) {
        runner->wake_ns = wake_ns;
        rf_runner_wake(runner);
    }
}

/* `parts` are published even if they have not changed. Returns whether weights were rejected. */
static bool step_and_publish(struct rf_runner *runner, unsigned parts)
{
    struct rf_lifecycle *life = &runner->life;
    wake_at(runner, rf_lifecycle_step(life, rf_clock_ns()));
    pthread_cond_broadcast(&runner->has_stepped);
    if (life->phase == RF_PHASE_LEFT) {
        return false;
    }
    const struct rf_weights weights = life->fields.weights;
    if (weights.weight != runner->published.weight ||
        weights.slow_start_percent != runner->published.slow_start_percent) {
        parts |= RF_PUBLISH_WEIGHT;
    }
    if (weights.next_weight != runner->published.next_weight) {
        parts |= RF_PUBLISH_NEXT_WEIGHT;
    }
    const int code =
        runner->transport.publish(runner->transport.context, life, parts, &runner->result);
    if (parts != 0) {
        runner->result.code = code;
    }
    if (code == -ETIMEDOUT) {
        wake_at(runner, rf_clock_ns() + RETRY_MS * RF_MS);
        return false;
    }
    runner->published = weights;
    return code < 0;
}

/* A Go registry allows no slow start or announcement, and full metadata allows no announcement. */
static void skip_to_target(struct rf_runner *runner)
{
    struct rf_lifecycle *life = &runner->life;
    const bool was_unusable = life->group.is_unusable;
    life->group.is_unusable = true;
    rf_lifecycle_set_read(life, (struct rf_lifecycle_read){.peers = RF_READ_NEW});
    (void)step_and_publish(runner, 0);
    life->group.is_unusable = was_unusable;
}

static void read_transport(struct rf_runner *runner)
{
    if (runner->life.phase != RF_PHASE_LEFT) {
        runner->transport.report(runner->transport.context, &runner->life);
    }
}

void rf_runner_step(struct rf_runner *runner)
{
    const struct rf_lifecycle *life = &runner->life;
    const unsigned incomplete_count = life->incomplete_count;
    read_transport(runner);
    if (step_and_publish(runner, 0)) {
        skip_to_target(runner);
    } else if (life->incomplete_count != incomplete_count) {
        /* A copy that has never shown the announcement has no transfers to count. */
        runner->missing_copies_count = MAX(life->transfers.missing_copies_count, 1);
    }
}

static void *run(void *context)
{
    struct rf_runner *runner = context;
    (void)pthread_setname_np(pthread_self(), "rf-member"); /* cosmetic */
    while (rf_runner_lock(runner)->phase != RF_PHASE_LEFT) {
        if (rf_clock_ns() >= runner->wake_ns) {
            runner->wake_ns = UINT64_MAX;
        }
        rf_runner_step(runner);
        const uint64_t wake_ns = runner->wake_ns;
        rf_runner_unlock(runner);
        (void)rf_semaphore_wait(&runner->has_work, wake_ns);
    }
    rf_runner_unlock(runner);
    return nullptr;
}

/* ---- requests ---- */

static struct rf_lifecycle *begin_request(struct rf_runner *runner)
{
    struct rf_lifecycle *life = rf_runner_lock(runner);
    read_transport(runner);
    runner->result.code = runner->missing_copies_count = 0;
    return life;
}

static int get_result(const struct rf_runner *runner, struct rf_error *err)
{
    const struct rf_error *result = &runner->result;
    return result->code < 0 ? rf_error_set(err, result->code, "%s", result->text) : 0;
}

/* Undoes the request if it cannot be published. */
static int publish_request(struct rf_runner *runner, unsigned parts,
                           const struct rf_lifecycle *before, struct rf_error *err)
{
    const struct rf_weights published = runner->published;
    (void)step_and_publish(runner, parts);
    if (runner->result.code == 0) {
        return 0;
    }
    runner->life = *before;
    if (published.slow_start_percent == 0) {
        runner->published = published;
    } else { /* only the next weight may have failed, so the step's weight is published again */
        rf_runner_wake(runner);
    }
    return get_result(runner, err);
}

/* An announcement that a quota refuses goes on in the background. */
static int await_copies(struct rf_runner *runner, struct rf_error *err)
{
    const int32_t previous = runner->published.weight;
    rf_runner_step(runner);
    while (runner->life.phase == RF_PHASE_ANNOUNCING) {
        if (runner->life.is_refused) {
            return 1;
        }
        rf_runner_wait(runner, UINT64_MAX);
    }
    const int code = get_result(runner, err);
    if (code < 0 && rf_lifecycle_set_weight(&runner->life, previous, false, nullptr) == 0) {
        runner->published.weight = previous;
        rf_runner_step(runner);
    }
    return code < 0 ? code : runner->missing_copies_count;
}

int rf_runner_set_weight(struct rf_runner *runner, uint32_t weight, bool may_announce,
                         struct rf_error *err)
{
    struct rf_lifecycle *life = begin_request(runner);
    const struct rf_lifecycle before = *life;
    int code = rf_lifecycle_set_weight(life, (int32_t)weight, may_announce, err);
    if (code == 0) {
        code = life->phase == RF_PHASE_ANNOUNCING
                   ? await_copies(runner, err)
                   : publish_request(runner, RF_PUBLISH_WEIGHT, &before, err);
    }
    rf_runner_unlock(runner);
    return code;
}

int rf_runner_set_next_weight(struct rf_runner *runner, int32_t next_weight, struct rf_error *err)
{
    struct rf_lifecycle *life = begin_request(runner);
    const struct rf_lifecycle before = *life;
    int code = rf_lifecycle_set_next_weight(life, next_weight, err);
    if (code == 0) {
        code = publish_request(runner, RF_PUBLISH_NEXT_WEIGHT, &before, err);
    }
    rf_runner_unlock(runner);
    return code;
}

int rf_runner_set_health(struct rf_runner *runner, struct rf_own_health health,
                         struct rf_error *err)
{
    struct rf_lifecycle *life = rf_runner_lock(runner);
    rf_lifecycle_set_health(life, health);
    rf_runner_step(runner); /* first, so that a recovered member has the weight of its slow start */
    int code = 0;
    if (life->phase != RF_PHASE_LEFT) {
        code = runner->transport.publish(runner->transport.context, life, RF_PUBLISH_HEALTH, err);
    }
    rf_runner_unlock(runner);
    return code;
}

int rf_runner_leave(struct rf_runner *runner, uint32_t drain_ms)
{
    struct rf_lifecycle *life = begin_request(runner);
    rf_lifecycle_leave(life, drain_ms * RF_MS, 0);
    rf_runner_step(runner);
    while (life->phase != RF_PHASE_LEFT && runner->result.code == 0) {
        rf_runner_wait(runner, UINT64_MAX);
    }
    const int code = life->phase == RF_PHASE_LEFT ? 0 : runner->result.code;
    rf_runner_unlock(runner);
    return code;
}

/* ---- start and end ---- */

struct rf_runner *rf_runner_new(const struct regfast_register_options *options)
{
    struct rf_runner *runner = calloc(1, sizeof(*runner));
    if (runner == nullptr) {
        return nullptr;
    }
    (void)sem_init(&runner->has_work, 0, 0);     /* cannot fail with these arguments */
    pthread_mutex_init(&runner->mutex, nullptr); /* nor this */
    rf_cond_init(&runner->has_stepped);
    const uint32_t limit_ms = options->handover_timeout_ms;
    const struct rf_lifecycle_options own = {
        .weight = options->weight != 0 ? (int32_t)options->weight : RF_WEIGHT_BY_DEFAULT,
        .is_exclusive = options->exclusive != nullptr,
        .has_cache_handover = options->handover_send != nullptr,
        .limit_ns = (limit_ms != 0 ? limit_ms : LIMIT_MS_DEFAULT) * RF_MS,
        .slow_start_ns = options->slow_start_ms * RF_MS,
        .starts_unhealthy = options->starts_unhealthy != 0,
    };
    rf_lifecycle_init(&runner->life, own);
    (void)rf_lifecycle_step(&runner->life, rf_clock_ns());
    runner->published = runner->life.fields.weights; /* a gossip node starts with them */
    return runner;
}

int rf_runner_start(struct rf_runner *runner, struct rf_runner_transport transport,
                    struct rf_error *err)
{
    runner->transport = transport;
    rf_runner_step(runner); /* no other thread uses the lock yet */
    const int code = rf_thread_start(&runner->thread, run, runner);
    runner->has_thread = code == 0;
    return code < 0 ? rf_error_set(err, code, "no thread for a member: %s", rf_strerror(code)) : 0;
}

void rf_runner_close(struct rf_runner *runner)
{
    rf_lifecycle_close(rf_runner_lock(runner));
    (void)step_and_publish(runner, 0);
    rf_runner_unlock(runner);
    rf_runner_wake(runner);
    if (runner->has_thread) {
        runner->has_thread = false;
        (void)pthread_join(runner->thread, nullptr);
    }
}

void rf_runner_free(struct rf_runner *runner)
{
    pthread_cond_destroy(&runner->has_stepped);
    pthread_mutex_destroy(&runner->mutex);
    (void)sem_destroy(&runner->has_work);
    free(runner);
}
