/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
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
#include "core/base/cancellation.h"
#include "core/base/clock.h"
#include "core/base/error.h"
#include "core/base/text.h"
#include "core/os/file.h"
#include "core/value/member.h"
#include "core/value/meta.h"
#include "gossip/gossip.h"

constexpr int REGISTRIES_TEXT_MAX = 16 * 1024; /* RF_GOSSIP_SEEDS_MAX names of maximum length */
constexpr int WAIT_STEP_MS = 10;               /* poll interval while waiting for the join */
constexpr int CRASH_GOSSIP_MS = 400; /* two more rounds, in case the direct packets are lost */

/* ---- state ---- */

static int check_handle(const struct regfast_registration *registration, struct rf_error *err)
{
    if (registration == nullptr) {
        return rf_error_set(err, -EINVAL, "the registration is NULL");
    }
    return registration->process == getpid() ? 0 : REGFAST_EFORKED;
}

static int check_open(const struct regfast_registration *registration, struct rf_error *err)
{
    const int code = check_handle(registration, err);
    if (code == 0 && registration->gossip == nullptr && registration->lease == nullptr) {
        return rf_error_set(err, -ESHUTDOWN, "the registration has left");
    }
    return code;
}

static void state_changed(void *context, int state)
{
    struct regfast_registration *registration = context;
    const int before = atomic_exchange(&registration->state, state);
    rf_runner_wake(registration->runner);
    if (before == state) {
        return;
    }
    (void)eventfd_write(registration->state_fd, 1); /* fails only if it is readable already */
    if (registration->on_state != nullptr) {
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

static void server_changed(void *context, const struct rf_server_address *server)
{
    struct regfast_registration *registration = context;
    char addr[RF_ADDRESS_TEXT_SIZE];
    rf_own_member_set_addr(&registration->own, rf_address_format(&server->address, addr));
    atomic_store(&registration->loopback_host, server->loopback_host);
}

int regfast_registration_state(struct regfast_registration *registration)
{
    RF_DEFER_CANCELLATION();
    const int code = check_handle(registration, nullptr);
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
    const int code = check_handle(registration, nullptr);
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
    int code;
    if ((code = rf_register_read_addr(options->addr, registration->advertised_addr, err)) < 0 ||
        (code = rf_register_check_weight(options->weight, 1, err)) < 0 ||
        (code = rf_register_read_meta(options, meta, &member->meta, err)) < 0) {
        return code;
    }
    if (options->exclusive != nullptr &&
        rf_meta_add_exclusive(member->meta, !rf_exclusive_is_unprotected(options->exclusive), meta,
                              &member->meta, err) < 0) {
        return -EINVAL;
    }
    return rf_lease_renewer_start(&request, options->registries, options->lease, state_changed,
                                  server_changed, registration, &registration->lease, err);
}

/* It does not check the process, which would take a system call. */
int regfast_served(struct regfast_registration *registration, const void *key, size_t key_size,
                   uint32_t cost)
{
    if (registration == nullptr || registration->reporter == nullptr ||
        key_size > REGFAST_KEY_SIZE_MAX || (key == nullptr && key_size > 0)) {
        return -EINVAL;
    }
    return rf_reporter_served(registration->reporter, key, key_size, cost);
}

int regfast_largest_key(struct regfast_registration *registration, char *ret_key, size_t *ret_size)
{
    if (registration == nullptr || registration->reporter == nullptr || ret_key == nullptr ||
        ret_size == nullptr) {
        return -EINVAL;
    }
    return rf_reporter_largest_key(registration->reporter, ret_key, ret_size);
}

/* ---- the exclusive handover ---- */

static int exclusive_new(struct regfast_registration *registration,
                         const struct regfast_register_options *options, struct rf_error *err)
{
    if (options->handover_watch == nullptr) {
        return rf_error_set(err, -EINVAL,
                            "handover_watch is NULL: the exclusive handover needs a watch");
    }
    const int code =
        rf_watch_check_background(options->handover_watch, "handover_watch", options->group, err);
    if (code < 0) {
        return code;
    }
    return rf_exclusive_new(options, registration->runner, &registration->exclusive, err);
}

static int check_exclusive(const struct regfast_registration *registration, const void *ret)
{
    const int code = check_handle(registration, nullptr);
    return code == 0 && (registration->exclusive == nullptr || ret == nullptr) ? -EINVAL : code;
}

static bool is_key(const void *key, size_t key_size)
{
    return key_size <= REGFAST_KEY_SIZE_MAX && (key != nullptr || key_size == 0);
}

int regfast_acquire(struct regfast_registration *registration, const void *key, size_t key_size,
                    uint32_t timeout_ms, struct regfast_permit **ret_permit)
{
    RF_DEFER_CANCELLATION();
    if (!is_key(key, key_size)) {
        return -EINVAL;
    }
    const int code = check_exclusive(registration, ret_permit);
    return code < 0 ? code
                    : rf_exclusive_acquire(registration->exclusive, key, key_size, timeout_ms,
                                           ret_permit);
}

int regfast_exclusive_serves(struct regfast_registration *registration, const void *key,
                             size_t key_size)
{
    if (!is_key(key, key_size)) {
        return -EINVAL;
    }
    const int code = check_exclusive(registration, registration);
    return code < 0 ? code : rf_exclusive_serves(registration->exclusive, key, key_size);
}

int regfast_receiver_new(struct regfast_registration *registration,
                         struct regfast_receiver **ret_receiver)
{
    RF_DEFER_CANCELLATION();
    const int code = check_exclusive(registration, ret_receiver);
    return code < 0 ? code : rf_exclusive_receiver_new(registration->exclusive, ret_receiver);
}

int regfast_exclusive_ready(struct regfast_registration *registration, char *errbuf,
                            size_t errbuf_size)
{
    struct rf_error err = {};
    int code = check_handle(registration, &err);
    if (code == 0 && registration->exclusive == nullptr) {
        code = rf_error_set(&err, -EINVAL,
                            "the member is not exclusive: call regfast_registration_wait instead");
    }
    if (code == 0) {
        code = rf_exclusive_ready(registration->exclusive, &err);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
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
    memcpy(ret_status, &status, MIN(status.size, sizeof(status)));
    return 0;
}

int regfast_exclusive_remaining(struct regfast_registration *registration,
                                struct regfast_keys **ret_keys, struct regfast_keys **ret_in_doubt)
{
    RF_DEFER_CANCELLATION();
    if (ret_in_doubt == nullptr) {
        return -EINVAL;
    }
    const int code = check_exclusive(registration, ret_keys);
    return code < 0 ? code
                    : rf_exclusive_remaining(registration->exclusive, ret_keys, ret_in_doubt);
}

/* ---- registrations ---- */

static int registration_new(const struct regfast_register_options *options,
                            struct regfast_registration **ret_registration, struct rf_error *err)
{
    struct regfast_registration *registration = calloc(1, sizeof(*registration));
    if (registration == nullptr || (registration->runner = rf_runner_new(options)) == nullptr) {
        free(registration);
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    registration->process = getpid();
    registration->on_state = options->on_state;
    registration->on_state_context = options->on_state_context;
    *ret_registration = registration;
    registration->state_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (registration->state_fd < 0) {
        const int code = -errno;
        return rf_error_set(err, code, "no descriptor for a registration: %s", rf_strerror(code));
    }
    if (rf_own_member_add(&registration->own, options->group, options->id, options->addr) < 0) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    const int code = rf_reporter_new(options, registration->runner, &registration->reporter, err);
    if (code < 0) {
        return code;
    }
    if (options->exclusive != nullptr) {
        return exclusive_new(registration, options, err);
    }
    return rf_handover_new(options, registration->runner, &registration->handover, err);
}

void regfast_registration_free(struct regfast_registration *registration)
{
    RF_DEFER_CANCELLATION();
    if (check_handle(registration, nullptr) == 0) {
        rf_runner_close(registration->runner);
        rf_reporter_free(registration->reporter);
        rf_slow_start_free(registration->slow_start);
        rf_handover_free(registration->handover);
        rf_exclusive_free(registration->exclusive);
        rf_gossip_free(registration->gossip);
        rf_lease_renewer_free(registration->lease);
        rf_runner_free(registration->runner);
        rf_own_member_remove(&registration->own);
        rf_close(&registration->state_fd);
        free(registration);
    }
}

/* Copies the options. *ret_known then points to the copies, and has either `gossip` or `lease`. */
static int read_options(const struct regfast_register_options *options,
                        struct regfast_register_options *ret_known,
                        struct regfast_gossip_options *ret_gossip,
                        struct regfast_lease_options *ret_lease,
                        struct regfast_exclusive_options *ret_exclusive, struct rf_error *err)
{
    if (options == nullptr) {
        return rf_error_set(err, -EINVAL, "the options are NULL");
    }
    int code;
    if ((code = rf_client_read_options("options", options, RF_REGISTER_OPTIONS_SIZE_MIN, ret_known,
                                       sizeof(*ret_known), err)) < 0 ||
        (code =
             rf_client_read_options("gossip options", options->gossip, RF_GOSSIP_OPTIONS_SIZE_MIN,
                                    ret_gossip, sizeof(*ret_gossip), err)) < 0 ||
        (code = rf_client_read_options("lease options", options->lease, RF_LEASE_OPTIONS_SIZE_MIN,
                                       ret_lease, sizeof(*ret_lease), err)) < 0 ||
        (code = rf_client_read_options("exclusive options", ret_known->exclusive,
                                       RF_EXCLUSIVE_OPTIONS_SIZE_MIN, ret_exclusive,
                                       sizeof(*ret_exclusive), err)) < 0) {
        return code;
    }
    if (options->gossip != nullptr && options->lease != nullptr) {
        return rf_error_set(err, -EINVAL, "both `gossip` and `lease` are set: choose one method");
    }
    if (ret_lease->no_discovery > 1) {
        return rf_error_set(err, -EINVAL, "lease option no_discovery %llu: allowed 0, 1",
                            (unsigned long long)ret_lease->no_discovery);
    }
    ret_known->gossip = options->lease == nullptr ? ret_gossip : nullptr;
    ret_known->lease = options->lease == nullptr ? nullptr : ret_lease;
    ret_known->exclusive = ret_known->exclusive == nullptr ? nullptr : ret_exclusive;
    const char *registries = ret_known->registries;
    if (registries == nullptr || registries[0] == '\0' ||
        strlen(registries) > REGISTRIES_TEXT_MAX) {
        return rf_error_set(err, -EINVAL, "registries: expected HOST:PORT,... of 1..%d bytes",
                            REGISTRIES_TEXT_MAX);
    }
    return rf_slow_start_check(ret_known, err);
}

static int start_threads(struct regfast_registration *registration,
                         const struct regfast_register_options *options, struct rf_error *err)
{
    const struct rf_runner_transport transport =
        registration->lease != nullptr ? rf_lease_renewer_transport(registration->lease)
                                       : rf_register_gossip_transport(registration);
    int code = rf_runner_start(registration->runner, transport, err);
    if (code < 0) {
        return code;
    }
    if (registration->exclusive != nullptr) {
        code = rf_exclusive_start(registration->exclusive, registration->lease, err);
    } else if (registration->handover != nullptr) {
        code = rf_handover_start(registration->handover, err);
    } else if (options->slow_start_ms > 0) {
        code = rf_slow_start_new(options, registration->runner, rf_register_find_registries,
                                 registration, &registration->slow_start, err);
    }
    if (code < 0 || registration->reporter == nullptr) {
        return code;
    }
    return rf_reporter_start(registration->reporter, registration->exclusive, err);
}

int regfast_register(const struct regfast_register_options *options,
                     struct regfast_registration **ret_registration, char *errbuf,
                     size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    struct regfast_register_options known = {};
    struct regfast_gossip_options gossip;
    struct regfast_lease_options lease;
    struct regfast_exclusive_options exclusive;
    struct regfast_registration *registration = nullptr;
    int code = ret_registration == nullptr
                   ? rf_error_set(&err, -EINVAL, "ret_registration is NULL")
                   : read_options(options, &known, &gossip, &lease, &exclusive, &err);
    if (code == 0) {
        code = registration_new(&known, &registration, &err);
    }
    if (code == 0 && known.lease != nullptr) {
        code = start_lease(registration, &known, &err);
    } else if (code == 0) {
        char *registries = strdup(known.registries);
        code = registries == nullptr ? rf_error_set(&err, -ENOMEM, "no memory for a registration")
                                     : rf_register_start_gossip(registration, &known, registries,
                                                                state_set, server_changed, &err);
        free(registries);
    }
    if (code == 0) {
        code = start_threads(registration, &known, &err);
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
    return registration != nullptr ? registration->advertised_addr : "";
}

/* Returns 0 if joined, otherwise a negative code with the reason in `err`. */
static int check_joined(struct regfast_registration *registration, struct rf_error *err)
{
    int code = check_open(registration, err);
    if (code < 0) {
        return code;
    }
    if (registration->lease != nullptr) {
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

static bool is_unhealthy(struct regfast_registration *registration)
{
    const bool result = rf_runner_lock(registration->runner)->health.is_unhealthy;
    rf_runner_unlock(registration->runner);
    return result;
}

/* A successor is a standby until its trial has passed, for which its server must be running. */
static bool waits_only_for_trial(struct regfast_registration *registration)
{
    const struct rf_lifecycle *life = rf_runner_lock(registration->runner);
    const bool result =
        life->transfers.is_on_trial && !life->health.is_unhealthy && life->group.has_other_instance;
    rf_runner_unlock(registration->runner);
    return result;
}

/* An exclusive member reads its group before it sends its lease. Until then, only its watch knows
 * why no registry has replied. */
static int explain_exclusive_timeout(struct regfast_registration *registration,
                                     struct rf_error *err)
{
    struct regfast_watch *watch = rf_exclusive_watch(registration->exclusive);
    char reason[REGFAST_ERROR_SIZE];
    const int wait_code = regfast_watch_wait(watch, 0, 0, reason, sizeof(reason));
    /* This check comes second, so that it also sees a refusal that has only just arrived. */
    const int refusal = rf_handover_watch_refusal(watch, err);
    if (refusal < 0) {
        return refusal;
    }
    const struct rf_lifecycle *life = rf_runner_lock(registration->runner);
    const bool has_sent_lease = life->phase >= RF_PHASE_JOINING;
    rf_runner_unlock(registration->runner);
    if (has_sent_lease || wait_code >= 0) {
        return -ETIMEDOUT;
    }
    return rf_error_set(err, -ETIMEDOUT, "not registered yet: %s", reason);
}

/* With handover a member joins with weight 0, so its real weight may still be rejected. */
static int check_started(struct regfast_registration *registration, struct rf_error *err)
{
    int code = check_joined(registration, err);
    if (code == -EEXIST && waits_only_for_trial(registration)) {
        return 0;
    }
    if (code == -ETIMEDOUT && registration->exclusive != nullptr) {
        return explain_exclusive_timeout(registration, err);
    }
    if (code == 0 || (code == -ETIMEDOUT && registration->lease != nullptr)) {
        const int ramp_code = rf_slow_start_status(registration->slow_start, err);
        code = ramp_code < 0 ? ramp_code : code;
    }
    if (code < 0 || registration->handover == nullptr || registration->is_weight_accepted ||
        is_unhealthy(registration)) {
        return code;
    }
    code = rf_handover_status(registration->handover, err);
    if (code == 0 && registration->lease != nullptr &&
        !rf_lease_renewer_is_answered(registration->lease)) {
        code = rf_error_set(err, -ETIMEDOUT, "not registered yet: no registry has the weight");
    }
    registration->is_weight_accepted = code == 0;
    return code;
}

int regfast_registration_wait(struct regfast_registration *registration, uint32_t timeout_ms,
                              char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    const uint64_t deadline_ns = rf_clock_ns() + timeout_ms * RF_MS;
    struct rf_error err = {};
    int code;
    while (((code = check_started(registration, &err)) == -ETIMEDOUT || code == -EEXIST) &&
           rf_clock_ns() < deadline_ns) {
        rf_clock_sleep(WAIT_STEP_MS * RF_MS); /* a signal only makes it poll earlier */
    }
    const char *loopback_host = code == 0 ? atomic_load(&registration->loopback_host) : nullptr;
    if (loopback_host != nullptr) {
        code = rf_server_loopback_error(loopback_host, registration->advertised_addr, &err);
    }
    return code < 0 ? rf_client_report(code, &err, errbuf, errbuf_size) : 0;
}

int regfast_set_weight(struct regfast_registration *registration, uint32_t weight, char *errbuf,
                       size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    int code = rf_register_check_weight(weight, 0, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = check_open(registration, &err);
    if (code == 0) {
        code = rf_runner_set_weight(registration->runner, weight, false, &err);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

bool rf_registration_is_published(struct regfast_registration *registration)
{
    if (registration->lease == nullptr) {
        return true;
    }
    return rf_lease_renewer_is_answered(registration->lease);
}

int regfast_set_next_weight(struct regfast_registration *registration, int32_t next_weight,
                            char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    int code = next_weight < RF_NO_NEXT_WEIGHT || next_weight > RF_REPLICAS_MAX
                   ? rf_error_set(&err, -EINVAL, "next weight %d, allowed 0..%d, or -1 for none",
                                  next_weight, RF_REPLICAS_MAX)
                   : check_open(registration, &err);
    if (code == 0) {
        code = rf_runner_set_next_weight(registration->runner, next_weight, &err);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_handover(struct regfast_registration *registration, uint32_t weight, char *errbuf,
                     size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    int code = rf_register_check_weight(weight, 0, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = check_open(registration, &err);
    if (code == 0 && registration->handover == nullptr && registration->exclusive == nullptr) {
        code = rf_error_set(&err, -EINVAL,
                            "handover is off: register with handover_send and handover_watch");
    }
    if (code == 0) {
        code = rf_runner_set_weight(registration->runner, weight, true, &err);
    }
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    return code;
}

void regfast_handover_received(struct regfast_registration *registration, const char *id)
{
    RF_DEFER_CANCELLATION();
    rf_handover_received(
        check_handle(registration, nullptr) == 0 ? registration->handover : nullptr, id);
}

static int set_health(struct regfast_registration *registration, struct rf_own_health health,
                      const char *output, char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {};
    int code = check_open(registration, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    snprintf(health.output, sizeof(health.output), "%s", output != nullptr ? output : "");
    rf_text_clean(health.output);
    code = rf_runner_set_health(registration->runner, health, &err);
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_set_healthy(struct regfast_registration *registration, int is_healthy, char *errbuf,
                        size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    const struct rf_own_health health = {.is_unhealthy = is_healthy == 0};
    return set_health(registration, health, nullptr, errbuf, errbuf_size);
}

int rf_registration_set_failure(struct regfast_registration *registration, enum rf_failure failure,
                                const char *output, char *errbuf, size_t errbuf_size)
{
    const struct rf_own_health health = {.is_unhealthy = true, .failure = failure};
    return set_health(registration, health, output, errbuf, errbuf_size);
}

int regfast_set_unhealthy(struct regfast_registration *registration, const char *output,
                          char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    return rf_registration_set_failure(registration, RF_FAILURE_ERROR, output, errbuf, errbuf_size);
}

static void stop(struct regfast_registration *registration)
{
    rf_runner_close(registration->runner);
    rf_handover_stop(registration->handover);
    rf_reporter_stop(registration->reporter);
}

static int leave(struct regfast_registration *registration, uint32_t timeout_ms)
{
    stop(registration);
    if (registration->lease != nullptr) {
        const bool has_keys = rf_exclusive_stop(registration->exclusive);
        const int code = rf_lease_renewer_leave(registration->lease, has_keys, timeout_ms);
        rf_lease_renewer_free(registration->lease);
        registration->lease = nullptr;
        state_changed(registration, REGFAST_REGISTRATION_LEFT);
        return code;
    }
    if (registration->gossip == nullptr) {
        return 0;
    }
    const int withdrawal =
        rf_gossip_set_next_weight(registration->gossip, RF_NO_NEXT_WEIGHT, nullptr);
    (void)withdrawal; /* the leave ends the announcement anyway */
    struct rf_gossip_status status;
    bool is_alone =
        rf_gossip_get_status(registration->gossip, &status) == 0 && status.members_count == 1;
    int code = is_alone ? 0 : rf_gossip_leave(registration->gossip, timeout_ms);
    rf_gossip_free(registration->gossip);
    registration->gossip = nullptr;
    state_set(registration, RF_GOSSIP_GONE);
    return code;
}

/* Sleeps without being interrupted by signals. */
static void wait_ms(uint32_t time_ms)
{
    const struct timespec end = rf_clock_timespec(rf_clock_ns() + time_ms * RF_MS);
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, nullptr) == EINTR) {
    }
}

int rf_registration_report_crash(struct regfast_registration *registration, uint32_t timeout_ms)
{
    if (registration->lease != nullptr) {
        stop(registration);
        return rf_lease_renewer_leave(registration->lease, true, timeout_ms);
    }
    const struct rf_gossip_health exited = {.has_exited = true};
    int code = check_open(registration, nullptr);
    if (code >= 0) {
        code = rf_gossip_set_health(registration->gossip, &exited, nullptr);
    }
    /* A Go registry ignores the health tag. While one is in the cluster, weight 0 is refused, and
     * only a leave moves the keys. */
    if (rf_runner_set_weight(registration->runner, 0, false, nullptr) == -EPERM) {
        return leave(registration, timeout_ms);
    }
    wait_ms(MIN(timeout_ms, CRASH_GOSSIP_MS));
    return code;
}

static int drain_and_leave(struct regfast_registration *registration, uint32_t drain_ms,
                           uint32_t leave_timeout_ms)
{
    const int code = rf_runner_leave(registration->runner, drain_ms);
    const int leave_code = leave(registration, leave_timeout_ms);
    if (code == -EPERM) {
        /* The Go registry does not support weight 0, so only leaving has moved the keys. */
        wait_ms(drain_ms);
        return leave_code;
    }
    return code < 0 ? code : leave_code;
}

static int report_leave(const struct regfast_registration *registration, int code, char *errbuf,
                        size_t errbuf_size)
{
    struct rf_error err = {};
    if (rf_exclusive_check_loss(registration->exclusive, &err) < 0) {
        code = REGFAST_ESTATELOST;
    } else if (code < 0) {
        (void)rf_error_set(&err, code, "the cluster may not know that this member has left: %s",
                           regfast_strerror(code));
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_leave(struct regfast_registration *registration, uint32_t timeout_ms, char *errbuf,
                  size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    const int code = check_handle(registration, &err);
    return code < 0
               ? rf_client_report(code, &err, errbuf, errbuf_size)
               : report_leave(registration, leave(registration, timeout_ms), errbuf, errbuf_size);
}

int regfast_drain_and_leave(struct regfast_registration *registration, uint32_t drain_ms,
                            uint32_t leave_timeout_ms, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    const int code = check_handle(registration, &err);
    return code < 0 ? rf_client_report(code, &err, errbuf, errbuf_size)
                    : report_leave(registration,
                                   drain_and_leave(registration, drain_ms, leave_timeout_ms),
                                   errbuf, errbuf_size);
}
