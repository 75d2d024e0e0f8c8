/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "client/c/calls/register.h"
#include "client/c/calls/register_gossip.h"
#include "client/c/calls/register_options.h"
#include "client/c/calls/request.h"
#include "client/c/connection/watches.h"
#include "client/c/member/exclusive/exclusive.h"
#include "client/c/member/handover/handover.h"
#include "client/c/member/lease/renewer.h"
#include "client/c/member/reporter.h"
#include "client/c/member/slow_start.h"
#include "client/c/regfast.h"
#include "client/c/replica/member_list.h"
#include "core/base/clock.h"
#include "core/base/error.h"
#include "core/value/member.h"
#include "core/value/meta.h"
#include "gossip/gossip.h"

enum {
    REGISTRIES_TEXT_MAX = 16 * 1024, /* RF_GOSSIP_SEEDS_MAX names of maximum length */
    WAIT_STEP_MS = 10,               /* poll interval while waiting for the join */
    CRASH_GOSSIP_MS = 400,           /* two more rounds, in case the direct packets are lost */
};

/* ---- state ---- */

static int check_handle(const struct regfast_registration *registration, struct rf_error *err)
{
    if (registration == NULL) {
        return rf_error_set(err, -EINVAL, "the registration is NULL");
    }
    return registration->process == getpid() ? 0 : REGFAST_EFORKED;
}

static void state_changed(void *context, int state)
{
    struct regfast_registration *registration = context;
    if (atomic_exchange(&registration->state, state) == state) {
        return;
    }
    (void)eventfd_write(registration->state_fd, 1); /* fails only if it is readable already */
    if (registration->on_state != NULL) {
        registration->on_state(registration->on_state_context, state);
    }
}

static void state_set(void *context, enum rf_gossip_state gossip_state)
{
    static const int states[] = {[RF_GOSSIP_JOINING] = REGFAST_REGISTRATION_JOINING,
                                 [RF_GOSSIP_JOINED] = REGFAST_REGISTRATION_JOINED,
                                 [RF_GOSSIP_WAITING] = REGFAST_REGISTRATION_WAITING,
                                 [RF_GOSSIP_GONE] = REGFAST_REGISTRATION_LEFT};
    state_changed(context, states[gossip_state]);
}

int regfast_registration_state(struct regfast_registration *registration)
{
    const int code = check_handle(registration, NULL);
    if (code < 0) {
        return code;
    }
    eventfd_t count;
    (void)eventfd_read(registration->state_fd,
                       &count); /* first, so that no later change is missed */
    return atomic_load(&registration->state);
}

int regfast_registration_fd(const struct regfast_registration *registration)
{
    const int code = check_handle(registration, NULL);
    return code < 0 ? code : registration->state_fd;
}

/* ---- leases ---- */

static int start_lease(struct regfast_registration *registration,
                       const struct regfast_register_options *options, struct rf_error *err)
{
    char meta[RF_META_TEXT_SIZE];
    struct rf_lease_request request = {
        .op = RF_LEASE_PUT,
        .lease = {.member = rf_member_from_options(options),
                  .close_grace_s = options->lease->close_grace_s},
    };
    struct rf_member *member = &request.lease.member;
    member->ttl_s = options->lease->ttl_s == 0 ? RF_LEASE_TTL_S_DEFAULT : options->lease->ttl_s;
    member->disabled_points = rf_reporter_inherited(registration->reporter);
    if (registration->handover != NULL) {
        member->has_weight = true;
        member->weight = 0;
    }
    int code;
    if ((code = rf_register_read_addr(options->addr, registration->advertised_addr, err)) < 0 ||
        (code = rf_register_check_weight(options->weight, 1, err)) < 0 ||
        (code = rf_register_read_meta(options, meta, &member->meta, err)) < 0) {
        return code;
    }
    const bool awaits_weight = options->slow_start_ms > 0 || registration->exclusive != NULL;
    return rf_lease_renewer_start(&request, awaits_weight, options->registries, options->lease,
                                  state_changed, registration, &registration->lease, err);
}

/* ---- weights ---- */

static int check_open(const struct regfast_registration *registration, struct rf_error *err)
{
    const int code = check_handle(registration, err);
    if (code == 0 && registration->gossip == NULL && registration->lease == NULL) {
        return rf_error_set(err, -ESHUTDOWN, "the registration has left");
    }
    return code;
}

/*
 * Advertises a new weight, and withdraws the next one. A failure changes nothing, except that after
 * a timeout the gossip thread may still apply the change. `percent` is 100, except in a slow start.
 */
static int announce(struct regfast_registration *registration, uint32_t weight, uint32_t percent,
                    struct rf_error *err)
{
    int code = check_open(registration, err);
    if (code < 0) {
        return code;
    }
    if (registration->lease != NULL) {
        rf_lease_renewer_set_weight(registration->lease, true, weight, percent);
        return 0;
    }
    const uint32_t percent_before = registration->slow_start_percent;
    registration->slow_start_percent = percent % 100;
    char before[RF_WEIGHT_TEXT_SIZE];
    strcpy(before, registration->weight);
    snprintf(registration->weight, sizeof(registration->weight), "%u", weight);
    code = rf_gossip_set_tags(registration->gossip, registration->tags,
                              rf_register_list_tags(registration), err);
    if (code < 0) {
        strcpy(registration->weight, before);
        registration->slow_start_percent = percent_before;
    }
    return code;
}

static int announce_next(void *context, int32_t next_weight, struct rf_error *err)
{
    struct regfast_registration *registration = context;
    const int code = check_open(registration, err);
    if (code < 0) {
        return code;
    }
    return registration->lease != NULL
               ? rf_lease_renewer_set_next_weight(registration->lease, next_weight, err)
               : rf_gossip_set_next_weight(registration->gossip, next_weight, err);
}

static int get_state(void *context)
{
    struct regfast_registration *registration = context;
    return atomic_load(&registration->is_healthy) ? atomic_load(&registration->state)
                                                  : REGFAST_REGISTRATION_JOINING;
}

static int set_default_replicas(struct regfast_registration *registration, const char *replicas)
{
    registration->default_replicas = replicas;
    registration->weight[0] = '\0';
    registration->slow_start_percent = 0;
    return rf_gossip_set_tags(registration->gossip, registration->tags,
                              rf_register_list_tags(registration), NULL);
}

/* A default weight stays a default, which follows the group's placement. */
static int take_weight(void *context, uint32_t weight)
{
    struct regfast_registration *registration = context;
    if (registration->has_weight) {
        return announce(registration, weight, 100, NULL);
    }
    if (registration->lease != NULL) {
        rf_lease_renewer_set_weight(registration->lease, false, 0, 100);
        return 0;
    }
    const int code = weight == RF_REPLICAS_GO
                         ? -EPERM
                         : set_default_replicas(registration, RF_REPLICAS_DEFAULT_TEXT);
    return code == -EPERM ? set_default_replicas(registration, RF_REPLICAS_GO_TEXT) : code;
}

/* ---- slow start: see struct rf_slow_start_member ---- */

static bool is_ready(void *context)
{
    struct regfast_registration *registration = context;
    return get_state(registration) == REGFAST_REGISTRATION_JOINED &&
           (registration->lease == NULL || rf_lease_renewer_is_answered(registration->lease));
}

static bool is_refused(void *context)
{
    struct regfast_registration *registration = context;
    return registration->lease != NULL &&
           atomic_load(&registration->state) == REGFAST_REGISTRATION_JOINING;
}

static int set_step_weight(void *context, uint32_t weight, uint32_t percent)
{
    return percent == 100 ? take_weight(context, weight) : announce(context, weight, percent, NULL);
}

/* ---- load: see struct rf_reporter_member ---- */

static bool is_joined(void *context)
{
    struct regfast_registration *registration = context;
    return atomic_load(&registration->state) == REGFAST_REGISTRATION_JOINED;
}

static bool is_moving(void *context)
{
    const struct regfast_registration *registration = context;
    return rf_exclusive_is_moving(registration->exclusive);
}

/* It does not check the process, which would take a system call. */
int regfast_served(struct regfast_registration *registration, const void *key, size_t key_size,
                   uint32_t cost)
{
    if (registration == NULL || registration->reporter == NULL || key_size > REGFAST_KEY_SIZE_MAX ||
        (key == NULL && key_size > 0)) {
        return -EINVAL;
    }
    return rf_reporter_served(registration->reporter, key, key_size, cost);
}

/* ---- the exclusive handover ---- */

static int exclusive_new(struct regfast_registration *registration,
                         const struct regfast_register_options *options, struct rf_error *err)
{
    if (options->handover_watch == NULL) {
        return rf_error_set(err, -EINVAL,
                            "handover_watch is NULL: the exclusive handover needs a watch");
    }
    struct regfast_exclusive_options known;
    char buffer[RF_META_TEXT_SIZE];
    const char *meta;
    int code;
    if ((code = rf_client_read_options("exclusive options", options->exclusive,
                                       RF_EXCLUSIVE_OPTIONS_SIZE_MIN, &known, sizeof(known), err)) <
            0 ||
        (code = rf_watch_check_background(options->handover_watch, "handover_watch", options->group,
                                          err)) < 0 ||
        (code = rf_register_read_meta(options, buffer, &meta, err)) < 0 ||
        (code = rf_meta_add_handover(meta, RF_REPLICAS_MAX, RF_HANDOVER_JOINING, buffer, &meta,
                                     err)) < 0) {
        return code;
    }
    return rf_exclusive_new(options, &known, &registration->exclusive, err);
}

static int check_exclusive(const struct regfast_registration *registration, const void *ret)
{
    const int code = check_handle(registration, NULL);
    return code == 0 && (registration->exclusive == NULL || ret == NULL) ? -EINVAL : code;
}

int regfast_acquire(struct regfast_registration *registration, const void *key, size_t key_size,
                    uint32_t timeout_ms, struct regfast_permit **ret_permit)
{
    if (key_size > REGFAST_KEY_SIZE_MAX || (key == NULL && key_size > 0)) {
        return -EINVAL;
    }
    const int code = check_exclusive(registration, ret_permit);
    return code < 0 ? code
                    : rf_exclusive_acquire(registration->exclusive, key, key_size, timeout_ms,
                                           ret_permit);
}

int regfast_receiver_new(struct regfast_registration *registration,
                         struct regfast_receiver **ret_receiver)
{
    const int code = check_exclusive(registration, ret_receiver);
    return code < 0 ? code : rf_exclusive_receiver_new(registration->exclusive, ret_receiver);
}

int regfast_exclusive_status(struct regfast_registration *registration,
                             struct regfast_exclusive_status *ret_status)
{
    const int code = check_exclusive(registration, ret_status);
    if (code < 0 || ret_status->size < RF_EXCLUSIVE_STATUS_SIZE_MIN) {
        return code < 0 ? code : -EINVAL;
    }
    struct regfast_exclusive_status status;
    rf_exclusive_get_status(registration->exclusive, &status);
    status.size = ret_status->size;
    memset(ret_status, 0, status.size);
    memcpy(ret_status, &status, status.size < sizeof(status) ? status.size : sizeof(status));
    return 0;
}

/* ---- registrations ---- */

static int registration_new(const struct regfast_register_options *options,
                            struct regfast_registration **ret_registration, struct rf_error *err)
{
    struct regfast_registration *registration = calloc(1, sizeof(*registration));
    if (registration == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    registration->state_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (registration->state_fd < 0) {
        const int code = -errno;
        free(registration);
        return rf_error_set(err, code, "no descriptor for a registration: %s", rf_strerror(code));
    }
    registration->process = getpid();
    registration->on_state = options->on_state;
    registration->on_state_context = options->on_state_context;
    registration->default_replicas = RF_REPLICAS_DEFAULT_TEXT;
    registration->has_weight = options->weight > 0;
    registration->was_healthy = options->starts_unhealthy == 0;
    atomic_init(&registration->is_healthy, registration->was_healthy);
    *ret_registration = registration;
    const struct rf_reporter_member reported = {registration, is_joined, is_moving};
    const int code = rf_reporter_new(options, reported, &registration->reporter, err);
    if (code < 0) {
        return code;
    }
    if (options->exclusive != NULL) {
        return exclusive_new(registration, options, err);
    }
    const struct rf_handover_member member = {registration, get_state, announce_next, take_weight};
    return rf_handover_new(options, member, &registration->handover, err);
}

void regfast_registration_free(struct regfast_registration *registration)
{
    if (check_handle(registration, NULL) == 0) {
        rf_reporter_free(registration->reporter);
        rf_slow_start_free(registration->slow_start);
        rf_handover_free(registration->handover);
        rf_exclusive_free(registration->exclusive);
        rf_gossip_free(registration->gossip);
        rf_lease_renewer_free(registration->lease);
        (void)close(registration->state_fd);
        free(registration);
    }
}

/* Copies the options. Either `gossip` or `lease` of *ret_known then points to its copy. */
static int read_options(const struct regfast_register_options *options,
                        struct regfast_register_options *ret_known,
                        struct regfast_gossip_options *ret_gossip,
                        struct regfast_lease_options *ret_lease, struct rf_error *err)
{
    if (options == NULL) {
        return rf_error_set(err, -EINVAL, "the options are NULL");
    }
    int code;
    if ((code = rf_client_read_options("options", options, RF_REGISTER_OPTIONS_SIZE_MIN, ret_known,
                                       sizeof(*ret_known), err)) < 0 ||
        (code =
             rf_client_read_options("gossip options", options->gossip, RF_GOSSIP_OPTIONS_SIZE_MIN,
                                    ret_gossip, sizeof(*ret_gossip), err)) < 0 ||
        (code = rf_client_read_options("lease options", options->lease, RF_LEASE_OPTIONS_SIZE_MIN,
                                       ret_lease, sizeof(*ret_lease), err)) < 0) {
        return code;
    }
    if (options->gossip != NULL && options->lease != NULL) {
        return rf_error_set(err, -EINVAL, "both `gossip` and `lease` are set: choose one method");
    }
    if (ret_lease->no_discovery > 1) {
        return rf_error_set(err, -EINVAL, "lease option no_discovery %llu: allowed 0, 1",
                            (unsigned long long)ret_lease->no_discovery);
    }
    ret_known->gossip = options->lease == NULL ? ret_gossip : NULL;
    ret_known->lease = options->lease == NULL ? NULL : ret_lease;
    const char *registries = ret_known->registries;
    if (registries == NULL || registries[0] == '\0' || strlen(registries) > REGISTRIES_TEXT_MAX) {
        return rf_error_set(err, -EINVAL, "registries: expected HOST:PORT,... of 1..%d bytes",
                            REGISTRIES_TEXT_MAX);
    }
    return rf_slow_start_check(ret_known, err);
}

int regfast_register(const struct regfast_register_options *options,
                     struct regfast_registration **ret_registration, char *errbuf,
                     size_t errbuf_size)
{
    struct rf_error err = {0};
    struct regfast_register_options known = {0};
    struct regfast_gossip_options gossip;
    struct regfast_lease_options lease;
    struct regfast_registration *registration = NULL;
    int code = ret_registration == NULL ? rf_error_set(&err, -EINVAL, "ret_registration is NULL")
                                        : read_options(options, &known, &gossip, &lease, &err);
    if (code == 0) {
        code = registration_new(&known, &registration, &err);
    }
    if (code == 0 && known.lease != NULL) {
        code = start_lease(registration, &known, &err);
    } else if (code == 0) {
        char *registries = strdup(known.registries);
        code = registries == NULL
                   ? rf_error_set(&err, -ENOMEM, "no memory for a registration")
                   : rf_register_start_gossip(registration, &known, registries, state_set, &err);
        free(registries);
    }
    if (code == 0 && registration->exclusive != NULL) {
        code = rf_exclusive_start(registration->exclusive, registration->lease, &err);
    } else if (code == 0 && registration->handover != NULL) {
        code = rf_handover_start(registration->handover, &err);
    } else if (code == 0 && known.slow_start_ms > 0) {
        const struct rf_slow_start_member member = {registration, is_ready, is_refused,
                                                    set_step_weight, rf_register_find_registries};
        code = rf_slow_start_new(&known, member, &registration->slow_start, &err);
    }
    if (code == 0 && registration->reporter != NULL) {
        code = rf_reporter_start(registration->reporter, registration->lease, &err);
    }
    if (code < 0) {
        regfast_registration_free(registration);
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    *ret_registration = registration;
    return 0;
}

const char *regfast_registration_addr(const struct regfast_registration *registration)
{
    return registration != NULL ? registration->advertised_addr : "";
}

/* Returns 0 if joined, otherwise a negative code with the reason in `err`. */
static int check_joined(struct regfast_registration *registration, struct rf_error *err)
{
    int code = check_open(registration, err);
    if (code < 0) {
        return code;
    }
    if (registration->lease != NULL) {
        return rf_lease_renewer_status(registration->lease, registration->advertised_addr, err);
    }
    struct rf_gossip_status status;
    code = rf_register_gossip_status(registration, &status);
    if (code < 0) {
        return rf_error_set(err, code, "the gossip thread does not respond: %s", rf_strerror(code));
    }
    if (status.refusal.code < 0) {
        return rf_error_set(err, status.refusal.code, "%s", status.refusal.text);
    }
    if (status.state == RF_GOSSIP_WAITING) {
        return rf_error_set(
            err, -EEXIST,
            "another member has this id: waiting until it is gone; to run both, use different ids");
    }
    if (status.alive_count > 1) {
        return 0;
    }
    return rf_error_set(err, -ETIMEDOUT, "not joined yet%s%s",
                        status.join_error[0] != '\0' ? ": " : "", status.join_error);
}

/* With handover a member joins with weight 0, so its real weight may still be rejected. */
static int check_started(struct regfast_registration *registration, struct rf_error *err)
{
    int code = check_joined(registration, err);
    if (code == -ETIMEDOUT && registration->exclusive != NULL) {
        const int watch_code =
            rf_handover_watch_refusal(rf_exclusive_watch(registration->exclusive), err);
        return watch_code < 0 ? watch_code : code;
    }
    if (code == 0 || (code == -ETIMEDOUT && registration->lease != NULL)) {
        const int ramp_code = rf_slow_start_status(registration->slow_start, err);
        code = ramp_code < 0 ? ramp_code : code;
    }
    if (code < 0 || registration->handover == NULL || registration->is_weight_accepted ||
        !atomic_load(&registration->is_healthy)) {
        return code;
    }
    code = rf_handover_status(registration->handover, err);
    if (code == 0 && registration->lease != NULL &&
        !rf_lease_renewer_is_answered(registration->lease)) {
        code = rf_error_set(err, -ETIMEDOUT, "not registered yet: no registry has the weight");
    }
    registration->is_weight_accepted = code == 0;
    return code;
}

int regfast_registration_wait(struct regfast_registration *registration, uint32_t timeout_ms,
                              char *errbuf, size_t errbuf_size)
{
    const uint64_t deadline_ns = rf_clock_ns() + timeout_ms * RF_MS;
    struct rf_error err = {0};
    int code;
    while (((code = check_started(registration, &err)) == -ETIMEDOUT || code == -EEXIST) &&
           rf_clock_ns() < deadline_ns) {
        rf_clock_sleep(WAIT_STEP_MS * RF_MS); /* a signal only makes it poll earlier */
    }
    return code < 0 ? rf_client_report(code, &err, errbuf, errbuf_size) : 0;
}

int regfast_set_weight(struct regfast_registration *registration, uint32_t weight, char *errbuf,
                       size_t errbuf_size)
{
    struct rf_error err = {0};
    int code = rf_register_check_weight(weight, 0, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = check_open(registration, &err);
    if (code == 0 && registration->exclusive != NULL) {
        rf_exclusive_set_weight(registration->exclusive, weight, false);
    } else if (code == 0) {
        rf_handover_end_join(registration->handover);
        rf_slow_start_end(registration->slow_start, false);
        code = announce(registration, weight, 100, &err);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_set_next_weight(struct regfast_registration *registration, int32_t next_weight,
                            char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {0};
    int code = next_weight < RF_NO_NEXT_WEIGHT || next_weight > RF_REPLICAS_MAX
                   ? rf_error_set(&err, -EINVAL, "next weight %d, allowed 0..%d, or -1 for none",
                                  next_weight, RF_REPLICAS_MAX)
                   : check_open(registration, &err);
    if (code == 0 && registration->exclusive != NULL) {
        code =
            rf_error_set(&err, -EINVAL,
                         "an exclusive member announces its weights itself: call regfast_handover");
    } else if (code == 0) {
        rf_handover_end_join(registration->handover);
        rf_slow_start_end(registration->slow_start, true);
        code = announce_next(registration, next_weight, &err);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_handover(struct regfast_registration *registration, uint32_t weight, char *errbuf,
                     size_t errbuf_size)
{
    struct rf_error err = {0};
    int code = rf_register_check_weight(weight, 0, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = check_open(registration, &err);
    if (code == 0 && registration->exclusive != NULL) {
        rf_exclusive_set_weight(registration->exclusive, weight, true);
        return 0;
    }
    if (code == 0 && registration->handover == NULL) {
        code = rf_error_set(&err, -EINVAL,
                            "handover is off: register with handover_send and handover_watch");
    }
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    const int incomplete_count = rf_handover_run(registration->handover, weight);
    code = announce(registration, weight, 100, &err);
    return code < 0 ? rf_client_report(code, &err, errbuf, errbuf_size) : incomplete_count;
}

void regfast_handover_received(struct regfast_registration *registration, const char *id)
{
    rf_handover_received(check_handle(registration, NULL) == 0 ? registration->handover : NULL, id);
}

static int set_health(struct regfast_registration *registration, struct rf_gossip_health health,
                      const char *output, char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {0};
    int code = check_open(registration, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    rf_slow_start_set_health(registration->slow_start, !health.is_unhealthy);
    atomic_store(&registration->is_healthy, !health.is_unhealthy);
    registration->was_healthy |= !health.is_unhealthy;
    health.failure = registration->was_healthy ? health.failure : RF_FAILURE_NEVER_PASSED;
    if (registration->lease != NULL) {
        rf_lease_renewer_set_health(registration->lease, health.is_unhealthy, health.failure,
                                    output);
    } else {
        (void)snprintf(health.output, sizeof(health.output), "%s", output != NULL ? output : "");
        code = rf_gossip_set_health(registration->gossip, &health, &err);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_set_healthy(struct regfast_registration *registration, int is_healthy, char *errbuf,
                        size_t errbuf_size)
{
    const struct rf_gossip_health health = {.is_unhealthy = is_healthy == 0};
    return set_health(registration, health, NULL, errbuf, errbuf_size);
}

int rf_registration_set_failure(struct regfast_registration *registration, enum rf_failure failure,
                                const char *output, char *errbuf, size_t errbuf_size)
{
    const struct rf_gossip_health health = {.is_unhealthy = true, .failure = failure};
    return set_health(registration, health, output, errbuf, errbuf_size);
}

int regfast_set_unhealthy(struct regfast_registration *registration, const char *output,
                          char *errbuf, size_t errbuf_size)
{
    return rf_registration_set_failure(registration, RF_FAILURE_ERROR, output, errbuf, errbuf_size);
}

static int leave(struct regfast_registration *registration, uint32_t timeout_ms)
{
    rf_slow_start_end(registration->slow_start, false);
    rf_handover_stop(registration->handover);
    rf_reporter_stop(registration->reporter);
    if (registration->lease != NULL) {
        const bool has_lost_keys = rf_exclusive_stop(registration->exclusive);
        const int code = rf_lease_renewer_leave(registration->lease, has_lost_keys, timeout_ms);
        rf_lease_renewer_free(registration->lease);
        registration->lease = NULL;
        state_changed(registration, REGFAST_REGISTRATION_LEFT);
        return code;
    }
    if (registration->gossip == NULL) {
        return 0;
    }
    (void)announce_next(registration, RF_NO_NEXT_WEIGHT, NULL); /* the leave ends it anyway */
    struct rf_gossip_status status;
    bool is_alone =
        rf_gossip_get_status(registration->gossip, &status) == 0 && status.members_count == 1;
    int code = is_alone ? 0 : rf_gossip_leave(registration->gossip, timeout_ms);
    rf_gossip_free(registration->gossip);
    registration->gossip = NULL;
    state_set(registration, RF_GOSSIP_GONE);
    return code;
}

/* Sleeps without being interrupted by signals. */
static void wait_ms(uint32_t time_ms)
{
    const struct timespec end = rf_clock_timespec(rf_clock_ns() + time_ms * RF_MS);
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR) {
    }
}

int rf_registration_report_crash(struct regfast_registration *registration, uint32_t timeout_ms)
{
    rf_slow_start_end(registration->slow_start, false);
    rf_handover_stop(registration->handover);
    rf_reporter_stop(registration->reporter);
    if (registration->lease != NULL) {
        return rf_lease_renewer_leave(registration->lease, true, timeout_ms);
    }
    const struct rf_gossip_health exited = {.has_exited = true};
    int code = check_open(registration, NULL);
    if (code >= 0) {
        code = rf_gossip_set_health(registration->gossip, &exited, NULL);
    }
    /* A Go registry ignores the health tag. While one is in the cluster, weight 0 is refused, and
     * only a leave moves the keys. */
    if (announce(registration, 0, 100, NULL) == -EPERM) {
        return leave(registration, timeout_ms);
    }
    wait_ms(timeout_ms < CRASH_GOSSIP_MS ? timeout_ms : CRASH_GOSSIP_MS);
    return code;
}

static int drain_and_leave(struct regfast_registration *registration, uint32_t drain_ms,
                           uint32_t leave_timeout_ms)
{
    if (registration->exclusive != NULL) {
        rf_exclusive_leave(registration->exclusive, drain_ms); /* it may hold keys in any state */
        return leave(registration, leave_timeout_ms);
    }
    const int status = check_joined(registration, NULL);
    if (status == -ESHUTDOWN || status == -EPERM || status == -EACCES || status == -EIDRM ||
        rf_is_refusal(status)) {
        return leave(registration, leave_timeout_ms); /* it has no keys */
    }
    rf_slow_start_end(registration->slow_start, false);
    (void)rf_handover_run(registration->handover, 0); /* what is not sent in time is lost */
    int code = announce(registration, 0, 100, NULL);
    if (code == -EPERM) {
        /* The Go registry does not support weight 0, so only leaving moves the keys. */
        code = leave(registration, leave_timeout_ms);
        wait_ms(drain_ms);
        return code;
    }
    if (code == 0) {
        wait_ms(drain_ms);
    }
    int leave_code = leave(registration, leave_timeout_ms);
    return code < 0 ? code : leave_code;
}

static int report_leave(int code, char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {0};
    if (code < 0) {
        (void)rf_error_set(&err, code, "the cluster may not know that this member has left: %s",
                           regfast_strerror(code));
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_leave(struct regfast_registration *registration, uint32_t timeout_ms, char *errbuf,
                  size_t errbuf_size)
{
    struct rf_error err = {0};
    const int code = check_handle(registration, &err);
    return code < 0 ? rf_client_report(code, &err, errbuf, errbuf_size)
                    : report_leave(leave(registration, timeout_ms), errbuf, errbuf_size);
}

int regfast_drain_and_leave(struct regfast_registration *registration, uint32_t drain_ms,
                            uint32_t leave_timeout_ms, char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {0};
    const int code = check_handle(registration, &err);
    return code < 0 ? rf_client_report(code, &err, errbuf, errbuf_size)
                    : report_leave(drain_and_leave(registration, drain_ms, leave_timeout_ms),
                                   errbuf, errbuf_size);
}
