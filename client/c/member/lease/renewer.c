/* SPDX-License-Identifier: MIT */
#include "client/c/member/lease/renewer.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client/c/connection/registries.h"
#include "client/c/member/lease/attempt.h"
#include "client/c/member/lease/guess.h"
#include "core/base/backoff.h"
#include "core/base/clock.h"
#include "core/base/list.h"
#include "core/base/scope.h"
#include "core/base/thread.h"
#include "core/lease/request.h"
#include "core/os/file.h"
#include "core/value/meta.h"

constexpr int RENEWALS_PER_TTL = 3;
/* The longest time between renewals, so that a silent registry is noticed soon at any TTL. */
constexpr int RENEWAL_MS_MAX = 5000;

/* The longest time between two attempts of a round. A reply takes up to 500 ms and a round
 * trip. */
constexpr int STAGGER_MS_MAX = 1000;

/* that time after an attempt at an unproven or gone registry */
constexpr int STAGGER_MS_UNLIKELY = 50;
constexpr int ATTEMPT_TIMEOUT_MS = 5000; /* for connecting, and for each reply */
constexpr int RETRY_MS_MIN = 100; /* the first pause between rounds that get no confirmation */
/* the longest such pause, unless a registry has stored the lease */
constexpr int RETRY_MS_MAX = 2000;
constexpr int STANDBY_MS_MAX = 1000; /* between rounds while another instance is listed */
/* how long rf_lease_renewer_free waits for a pending change */
constexpr int FLUSH_TIMEOUT_MS = 500;
constexpr int NAME_SIZE = RF_NAME_SIZE_MAX + 1;

/*
 * renewer.h defines a round and its holder. An "attempt" is the connection to one registry. A
 * registry "stores" a lease by itself, and "confirms" it once a majority has it. It "rejects" a
 * lease that it finds invalid, and "refuses" access because of TLS, the token or a grant.
 */
struct rf_lease_renewer {
    struct rf_list_link link; /* in `renewers` */
    pthread_t thread;
    pthread_cond_t has_stepped; /* broadcast after each step of the thread */
    int wake_fd;                /* an eventfd that wakes the thread */
    rf_lease_state_callback *on_state;
    rf_server_callback *on_server;
    void *context; /* for both callbacks */

    /* The request. */
    struct rf_credentials credentials;
    struct rf_lease_request request;   /* what is sent; its sequence number grows with each send */
    char addr[NAME_SIZE];              /* the member's address, with an empty host filled in */
    struct rf_lifecycle_fields fields; /* the latest ones; `request` borrows their strings */
    const char *user_meta;             /* the application's metadata, or NULL */
    char meta_buffer[RF_META_TEXT_SIZE]; /* for `user_meta` together with the library's pairs */
    struct rf_lease_guess addr_guess;    /* finds the host; port 0: `addr` was given with one */

    /* The status. */
    int state;              /* enum regfast_registration_state */
    struct rf_error status; /* why the member is not joined; code 0: it is, or has left cleanly */
    bool is_answered;       /* a registry has stored the newest request, or reported a conflict */
    bool was_answered;      /* `is_answered` has been true at some time */
    bool has_new_output;    /* only the check's output has changed, and no round carries it yet */
    bool has_fields;        /* the lifecycle has published `fields`; nothing is sent before that */
    bool is_stopping;       /* the thread must end */

    /* Weights that a limit, such as a quota, does not allow. */
    struct rf_weights stored_weights; /* those of the request with `stored_sequence` */
    uint64_t stored_sequence;         /* the latest request that a registry has stored; 0: none */
    struct rf_error weight_error;     /* why a registry has last refused a weight */
    bool has_new_weight_error; /* the weights in `fields` are refused, unknown to the lifecycle */
    bool has_fallback;         /* the lifecycle keeps an earlier weight */

    /* Rounds. Each mask has one bit for each entry of `registries`. */
    struct rf_registries registries;
    bool discovers; /* further registries are learned from the given ones */
    struct rf_lease_attempt attempts[RF_REGISTRIES_MAX]; /* one for each entry of `registries` */
    struct rf_lease_attempt *holder;                     /* NULL while rounds search for one */
    uint64_t outdated_sequence; /* requests up to this sequence number lack the last change */
    struct rf_lease_attempt *last_holder; /* starts the next round; may be NULL */
    uint64_t lease_expiry_ns;             /* one TTL after the last answered request was sent */
    size_t attempts_left;                 /* attempts that this round has not started */
    uint32_t rejected_mask;               /* registries whose last reply has rejected the lease */
    uint32_t failed_mask;  /* registries whose new connection has failed since the last answer */
    uint32_t refused_mask; /* those of `failed_mask` that have refused access */
    struct rf_error last_refusal; /* the latest error that `refused_mask` counts */
    uint64_t next_attempt_ns;     /* when the next attempt starts, or with it the next round */
    unsigned retries_count;       /* rounds since there last was a holder, for the backoff */
    bool is_stored_in_round;      /* a registry has stored the lease in this round, unconfirmed */
    char strings[];               /* the request's constant strings */
};

/* One lock serves all renewers, so that fork(2) finds them between two steps. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct rf_list renewers;

static uint64_t ttl_share_ns(const struct rf_lease_renewer *renewer, uint64_t parts,
                             uint64_t max_ms)
{
    return rf_earlier(renewer->request.lease.member.ttl_s * RF_S / parts, max_ms * RF_MS);
}

static uint64_t stagger_ns(const struct rf_lease_renewer *renewer)
{
    return ttl_share_ns(renewer, 2 * renewer->registries.count, STAGGER_MS_MAX);
}

static bool is_leaving(const struct rf_lease_renewer *renewer)
{
    return renewer->request.op == RF_LEASE_DELETE;
}

static bool is_registered(const struct rf_lease_renewer *renewer)
{
    return renewer->state == REGFAST_REGISTRATION_JOINED ||
           renewer->state == REGFAST_REGISTRATION_WAITING;
}

/* The application sees such a member as joining, although it keeps its keys. */
static bool is_above_quota(const struct rf_lease_renewer *renewer)
{
    return renewer->state == REGFAST_REGISTRATION_JOINED && renewer->has_fallback;
}

static bool have_all_failed(const struct rf_lease_renewer *renewer)
{
    return (size_t)__builtin_popcount(renewer->failed_mask) >= renewer->registries.count;
}

static bool has_all_configured(const struct rf_lease_renewer *renewer, uint32_t bits)
{
    return (~bits & ((1U << renewer->registries.configured_count) - 1)) == 0;
}

static void wake(const struct rf_lease_renewer *renewer)
{
    (void)eventfd_write(renewer->wake_fd, 1); /* fails only if it is already signalled */
}

/* ---- rounds ---- */

static void close_others(struct rf_lease_renewer *renewer, const struct rf_lease_attempt *kept)
{
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        if (&renewer->attempts[i] != kept) {
            rf_lease_attempt_release(&renewer->attempts[i], &renewer->request);
            rf_lease_attempt_close(&renewer->attempts[i], false);
        }
    }
}

static void begin_round(struct rf_lease_renewer *renewer, uint64_t start_ns)
{
    if (renewer->state == REGFAST_REGISTRATION_WAITING && renewer->is_stored_in_round) {
        renewer->state = REGFAST_REGISTRATION_JOINED; /* no registry knows a successor any more */
        renewer->status.code = 0;
    }
    renewer->holder = nullptr;
    renewer->attempts_left = renewer->registries.count;
    renewer->next_attempt_ns = start_ns;
    renewer->is_stored_in_round = false;
}

static void finish(struct rf_lease_renewer *renewer, int code, const char *text)
{
    close_others(renewer, nullptr);
    renewer->holder = nullptr;
    renewer->state = REGFAST_REGISTRATION_LEFT;
    renewer->status.code = code;
    snprintf(renewer->status.text, sizeof(renewer->status.text), "%s", text);
}

/* A round in progress goes on at its pace, so that frequent changes cannot delay a failover. */
static void request_changed(struct rf_lease_renewer *renewer)
{
    renewer->is_answered = renewer->is_stored_in_round = renewer->has_new_output = false;
    renewer->outdated_sequence = renewer->request.sequence;
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        struct rf_lease_attempt *attempt = &renewer->attempts[i];
        attempt->is_due |= attempt->is_open && attempt->awaits_fallback;
    }
    begin_round(renewer, renewer->attempts_left > 0 ? renewer->next_attempt_ns : 0);
    wake(renewer);
}

/* Lets the round continue at once with the registry after this one. */
static void move_on(struct rf_lease_renewer *renewer, const struct rf_lease_attempt *attempt,
                    uint64_t now_ns)
{
    if (renewer->last_holder == attempt) {
        renewer->last_holder = nullptr;
    }
    if (renewer->holder == attempt) {
        begin_round(renewer, now_ns);
    } else if (renewer->attempts_left > 0) {
        renewer->next_attempt_ns = now_ns;
    }
}

static void end_attempt(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                        uint64_t now_ns)
{
    rf_lease_attempt_close(attempt, true);
    move_on(renewer, attempt, now_ns);
}

static void report(struct rf_lease_renewer *renewer, const struct rf_lease_attempt *attempt,
                   const char *text)
{
    if (!is_registered(renewer)) {
        (void)rf_error_set(&renewer->status, -ETIMEDOUT, "%s: %s: %s",
                           renewer->state == REGFAST_REGISTRATION_LOST ? "the lease is lost"
                                                                       : "not registered yet",
                           attempt->registry->text, text);
    }
}

/*
 * Reports a refusal once no registry takes the lease. At the start all must have refused,
 * so that a service does not give up because the one that would accept it is restarting.
 */
static void report_refusal(struct rf_lease_renewer *renewer)
{
    if (renewer->was_answered ? have_all_failed(renewer)
                              : has_all_configured(renewer, renewer->refused_mask)) {
        renewer->state = REGFAST_REGISTRATION_JOINING;
        renewer->status = renewer->last_refusal;
    } else if (renewer->state == REGFAST_REGISTRATION_JOINING) {
        (void)rf_error_set(&renewer->status, -ETIMEDOUT, "not registered yet: %s",
                           renewer->last_refusal.text);
    }
}

static void on_failure(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                       const struct rf_error *err, uint64_t now_ns)
{
    const uint32_t bit = 1U << (attempt - renewer->attempts);
    /* A held lease is tried again first: the token file may have a new token. */
    const bool is_counted = !attempt->has_reply;
    renewer->failed_mask |= is_counted ? bit : 0;
    if (is_counted && rf_is_refusal(err->code)) {
        renewer->refused_mask |= bit;
        renewer->last_refusal = *err;
        rf_credentials_explain(&renewer->credentials, &renewer->last_refusal);
        (void)rf_error_prefix(&renewer->last_refusal, err->code, "%s", attempt->registry->text);
    }
    if (err->code == RF_ELIMIT && renewer->state == REGFAST_REGISTRATION_JOINED &&
        have_all_failed(renewer)) {
        renewer->state = REGFAST_REGISTRATION_JOINING; /* above a quota, the lease will expire */
    }
    if (renewer->refused_mask != 0) {
        report_refusal(renewer);
    } else if (renewer->rejected_mask == 0) { /* a rejection says more */
        report(renewer, attempt, err->text);
    }
    end_attempt(renewer, attempt, now_ns);
}

/* A refusal without a fallback is an ordinary failure. */
static bool are_weights_refused(const struct rf_lease_renewer *renewer,
                                const struct rf_lease_attempt *attempt, int code)
{
    const struct rf_weights fallback =
        rf_weights_fallback(attempt->weights, renewer->stored_weights);
    return code == RF_ELIMIT && !attempt->is_pending && !is_leaving(renewer) &&
           renewer->stored_sequence != 0 && !rf_weights_equal(attempt->weights, fallback);
}

/* The fallback follows on this connection, because its end would count as a crash. */
static void on_weights_refused(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                               const char *text)
{
    if (renewer->holder != nullptr) {
        return; /* another registry has confirmed the request */
    }
    if (!rf_weights_equal(attempt->weights, renewer->fields.weights)) {
        attempt->is_due = true;
        return;
    }
    attempt->awaits_fallback = renewer->has_new_weight_error = true;
    (void)rf_error_set(&renewer->weight_error, -ETIMEDOUT,
                       "the member keeps its previous weight: %s: %s", attempt->registry->text,
                       text);
    report(renewer, attempt, text);
}

/*
 * Ends the round, and schedules the next one. Closing a held connection can end the lease up to
 * that connection's sequence number. So if a later attempt has begun, the holder first repeats the
 * request with a greater number. The next round leaves that request time for its reply.
 */
static void set_holder(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                       uint64_t interval_ms_max)
{
    uint64_t sent_ns = attempt->sent_ns;
    if (attempt->sequence == renewer->request.sequence) {
        close_others(renewer, attempt);
    } else {
        attempt->is_due = true;
        sent_ns = rf_clock_ns();
    }
    renewer->holder = renewer->last_holder = attempt;
    renewer->attempts_left = 0;
    renewer->retries_count = 0;
    renewer->is_stored_in_round = false;
    renewer->next_attempt_ns = sent_ns + ttl_share_ns(renewer, RENEWALS_PER_TTL, interval_ms_max);
}

/* The connection stays open until a registry confirms, so that this one notices a crash. */
static void on_unconfirmed(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                           uint64_t now_ns)
{
    if (is_leaving(renewer)) {
        rf_lease_attempt_close(attempt, true);
    }
    move_on(renewer, attempt, now_ns);
    renewer->is_stored_in_round = true;
    if (!is_registered(renewer)) {
        renewer->state = REGFAST_REGISTRATION_JOINED;
        renewer->status.code = 0;
    }
}

/* A standby keeps renewing. It is listed when the other instance goes, or, if it is the newer one,
 * when it has passed its check. */
static void on_conflict(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                        const char *text)
{
    set_holder(renewer, attempt, STANDBY_MS_MAX);
    /* Otherwise the conflict may be with a later attempt of this renewer. */
    if (attempt->sequence == renewer->request.sequence) {
        renewer->state = REGFAST_REGISTRATION_WAITING;
        (void)rf_error_set(&renewer->status, -EEXIST, "%s", text);
    }
}

static void on_denied(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                      const char *text, uint64_t now_ns)
{
    renewer->rejected_mask |= 1U << (attempt - renewer->attempts);
    if (renewer->state == REGFAST_REGISTRATION_JOINING && !renewer->was_answered &&
        has_all_configured(renewer, renewer->rejected_mask)) {
        finish(renewer, is_leaving(renewer) ? 0 : -EACCES, text);
    } else {
        report(renewer, attempt, text);
        end_attempt(renewer, attempt, now_ns);
    }
}

static void on_reply(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                     enum rf_wire_lease_result result, const char *text, uint64_t now_ns)
{
    const uint64_t expiry_ns = attempt->sent_ns + renewer->request.lease.member.ttl_s * RF_S;
    if (result != RF_WIRE_LEASE_INVALID && expiry_ns > renewer->lease_expiry_ns) {
        renewer->lease_expiry_ns = expiry_ns;
    }
    if (result != RF_WIRE_LEASE_INVALID && attempt->sequence > renewer->stored_sequence) {
        renewer->stored_weights = attempt->weights;
        renewer->stored_sequence = attempt->sequence;
    }
    if (renewer->holder != nullptr && renewer->holder != attempt) {
        return; /* the holder's next reply closes it */
    }
    if (attempt->sequence <= renewer->outdated_sequence) {
        attempt->is_due = true;
        if (result == RF_WIRE_LEASE_CONFIRMED) {
            renewer->next_attempt_ns = now_ns + stagger_ns(renewer);
        }
        return;
    }
    if (result == RF_WIRE_LEASE_INVALID) {
        on_denied(renewer, attempt, text, now_ns);
        return;
    }
    renewer->rejected_mask &= ~(1U << (attempt - renewer->attempts));
    renewer->is_answered = renewer->was_answered = true;
    renewer->failed_mask = renewer->refused_mask = 0;
    if (result == RF_WIRE_LEASE_UNCONFIRMED) {
        on_unconfirmed(renewer, attempt, now_ns);
    } else if (is_leaving(renewer)) {
        finish(renewer, 0, "");
    } else if (result == RF_WIRE_LEASE_CONFIRMED) {
        set_holder(renewer, attempt, RENEWAL_MS_MAX);
        renewer->state = REGFAST_REGISTRATION_JOINED;
        renewer->status.code = 0;
    } else if (result == RF_WIRE_LEASE_DELETED) {
        finish(renewer, -EIDRM,
               "the member was deleted at a registry; restart it to register again");
    } else {
        on_conflict(renewer, attempt, text);
    }
}

/* Fills in an empty host. Returns whether the address has changed. */
static bool update_addr(struct rf_lease_renewer *renewer, uint64_t now_ns)
{
    if (is_leaving(renewer) ||
        !rf_lease_guess_update(&renewer->addr_guess, &renewer->registries, now_ns)) {
        return false;
    }
    (void)rf_address_format(&renewer->addr_guess.server.address, renewer->addr);
    renewer->on_server(renewer->context, &renewer->addr_guess.server);
    return true;
}

static void step_attempt(struct rf_lease_renewer *renewer, struct rf_lease_attempt *attempt,
                         uint64_t now_ns)
{
    struct rf_error err = {};
    enum rf_wire_lease_result result = RF_WIRE_LEASE_INVALID;
    int code = rf_lease_attempt_step(attempt, now_ns, &err);
    if (code == 1 && attempt->is_due && !attempt->is_pending) {
        if (renewer->addr_guess.port != 0) {
            rf_lease_guess_note(&renewer->addr_guess, attempt->link.fd);
            (void)update_addr(renewer, now_ns);
        }
        renewer->request.sequence++;
        attempt->weights = renewer->fields.weights;
        attempt->awaits_fallback = false;
        attempt->sent_ns = now_ns;
        attempt->deadline_ns = now_ns + ATTEMPT_TIMEOUT_MS * RF_MS;
        code = rf_lease_attempt_send(attempt, &renewer->request, &err);
    }
    while (code >= 0 && (code = rf_lease_attempt_receive(attempt, &result, &err)) == 1) {
        on_reply(renewer, attempt, result, err.text, now_ns);
        if (!attempt->is_open) {
            return;
        }
        code = rf_lease_attempt_follow_token(attempt, &err);
    }
    if (code == 0 && now_ns >= attempt->deadline_ns) {
        rf_lease_attempt_release(attempt, &renewer->request);
        const bool is_resolving = attempt->link.state == RF_LINK_RESOLVING;
        code = rf_error_set(&err, -ETIMEDOUT,
                            is_resolving ? "name not resolved in time; check the DNS servers"
                                         : "no reply in time");
    }
    if (are_weights_refused(renewer, attempt, code)) {
        on_weights_refused(renewer, attempt, err.text);
    } else if (code < 0) {
        err.code = code;
        on_failure(renewer, attempt, &err, now_ns);
    }
}

/* Rounds without a confirmation back off, with jitter. */
static uint64_t round_pause_ns(struct rf_lease_renewer *renewer)
{
    const uint64_t max_ms = renewer->is_stored_in_round ? RENEWAL_MS_MAX : RETRY_MS_MAX;
    return rf_backoff_ns(renewer->retries_count++, RETRY_MS_MIN * RF_MS,
                         ttl_share_ns(renewer, RENEWALS_PER_TTL, max_ms),
                         &renewer->registries.random);
}

/* A request that is still pending from before counts as this round's. */
static void start_next(struct rf_lease_renewer *renewer, uint64_t now_ns)
{
    if (renewer->attempts_left == 0) {
        begin_round(renewer, now_ns);
    }
    const struct rf_lease_attempt *last = renewer->last_holder;
    struct rf_registry *registry = last != nullptr && last->is_open
                                       ? last->registry
                                       : rf_registries_next(&renewer->registries);
    registry->failed_ns = now_ns; /* so that all others come before it is tried again */
    renewer->last_holder = nullptr;
    struct rf_lease_attempt *attempt = &renewer->attempts[registry - renewer->registries.entries];
    attempt->registry = registry;
    attempt->registries = renewer->discovers ? &renewer->registries : nullptr;
    attempt->credentials = &renewer->credentials;
    if (attempt->is_unconfirmed && !attempt->is_pending && !registry->is_discovered) {
        /* This may be a load balancer, behind which another registry has a majority. */
        rf_lease_attempt_release(attempt, &renewer->request);
        rf_lease_attempt_close(attempt, true);
    }
    attempt->is_due |= !attempt->is_pending;
    const bool is_unlikely = registry->is_gone || rf_registry_is_unproven(registry);
    renewer->next_attempt_ns =
        now_ns + (is_unlikely ? STAGGER_MS_UNLIKELY * RF_MS : stagger_ns(renewer));
    if (--renewer->attempts_left == 0) {
        renewer->next_attempt_ns =
            is_leaving(renewer) ? UINT64_MAX : now_ns + round_pause_ns(renewer);
    }
    struct rf_error err = {};
    if (attempt->is_open ||
        rf_lease_attempt_open(attempt, ATTEMPT_TIMEOUT_MS * RF_MS, now_ns, &err) == 0) {
        step_attempt(renewer, attempt, now_ns);
    } else {
        on_failure(renewer, attempt, &err, now_ns);
    }
}

static uint64_t guess_due_ns(const struct rf_lease_renewer *renewer)
{
    return renewer->addr_guess.due_ns == 0 || is_leaving(renewer) ? UINT64_MAX
                                                                  : renewer->addr_guess.due_ns;
}

/* Does what is due. Fills `fds` and returns their number. */
static size_t step(struct rf_lease_renewer *renewer, struct pollfd *fds, uint64_t *ret_deadline_ns)
{
    const uint64_t now_ns = rf_clock_ns();
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        if (renewer->attempts[i].is_open) {
            step_attempt(renewer, &renewer->attempts[i], now_ns);
        }
    }
    /* An output that changes all the time must not keep restarting the search for a holder. */
    if (renewer->has_new_output && renewer->holder != nullptr) {
        request_changed(renewer);
    }
    if (now_ns >= guess_due_ns(renewer) && update_addr(renewer, now_ns)) {
        request_changed(renewer);
    }
    const bool is_leave_sent = is_leaving(renewer) && renewer->attempts_left == 0;
    if (renewer->state != REGFAST_REGISTRATION_LEFT && !is_leave_sent && renewer->has_fields &&
        now_ns >= renewer->next_attempt_ns) {
        start_next(renewer, now_ns);
    }
    const bool is_last_round = is_leaving(renewer) && renewer->attempts_left == 0;
    *ret_deadline_ns =
        is_last_round || !renewer->has_fields ? UINT64_MAX : renewer->next_attempt_ns;
    *ret_deadline_ns = rf_earlier(*ret_deadline_ns, guess_due_ns(renewer));
    if (is_registered(renewer) && now_ns >= renewer->lease_expiry_ns) {
        renewer->state = REGFAST_REGISTRATION_LOST;
        (void)rf_error_set(&renewer->status, -ETIMEDOUT,
                           "the lease is lost: no registry has replied");
    } else if (is_registered(renewer)) {
        *ret_deadline_ns = rf_earlier(*ret_deadline_ns, renewer->lease_expiry_ns);
    }
    size_t count = 0;
    fds[count++] = (struct pollfd){.fd = renewer->wake_fd, .events = POLLIN};
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        const struct rf_lease_attempt *attempt = &renewer->attempts[i];
        if (attempt->is_open) {
            fds[count++] = (struct pollfd){.fd = attempt->link.epoll_fd, .events = POLLIN};
            *ret_deadline_ns = rf_earlier(*ret_deadline_ns, rf_lease_attempt_next_ns(attempt));
        }
    }
    if (count == 1 && is_last_round && renewer->state != REGFAST_REGISTRATION_LEFT) {
        const int code = renewer->refused_mask != 0 ? renewer->last_refusal.code : -EHOSTUNREACH;
        finish(renewer, renewer->is_answered ? 0 : code, "");
    }
    return count;
}

static void *run(void *context)
{
    struct rf_lease_renewer *renewer = context;
    (void)pthread_setname_np(pthread_self(), "rf-lease"); /* cosmetic */
    for (;;) {
        struct pollfd fds[1 + RF_REGISTRIES_MAX];
        uint64_t deadline_ns = 0;
        eventfd_t wakes;
        (void)eventfd_read(renewer->wake_fd, &wakes); /* fails if there is none */
        pthread_mutex_lock(&lock);
        const size_t count = renewer->is_stopping ? 0 : step(renewer, fds, &deadline_ns);
        const int state = is_above_quota(renewer) ? REGFAST_REGISTRATION_JOINING : renewer->state;
        deadline_ns =
            rf_earlier(deadline_ns, rf_credentials_poll(&renewer->credentials, rf_clock_ns()));
        pthread_cond_broadcast(&renewer->has_stepped);
        pthread_mutex_unlock(&lock);
        renewer->on_state(renewer->context, state);
        if (count == 0 || state == REGFAST_REGISTRATION_LEFT) {
            return nullptr;
        }
        const uint64_t now_ns = rf_clock_ns();
        const struct timespec timeout = rf_clock_timespec(
            deadline_ns > now_ns ? rf_earlier(deadline_ns - now_ns, 60 * RF_S) : 0);
        (void)ppoll(fds, count, &timeout, nullptr); /* after a failure the loop just runs again */
    }
}

/* ---- fork ---- */

static void before_fork(void)
{
    pthread_mutex_lock(&lock);
}

static void after_fork(void)
{
    pthread_mutex_unlock(&lock);
}

/* A child that kept the connection open would hide the crash of its parent. */
static void after_fork_in_child(void)
{
    RF_LIST_EACH(renewer, &renewers, struct rf_lease_renewer, link) {
        for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
            struct rf_link *link = &renewer->attempts[i].link;
            if (renewer->attempts[i].is_open) {
                rf_dial_drop(&link->dial);
                rf_link_drop(link);
            }
        }
    }
    renewers = (struct rf_list){};
    after_fork();
}

static int handlers_code;

static void add_fork_handlers(void)
{
    handlers_code = -pthread_atfork(before_fork, after_fork, after_fork_in_child);
}

/* ---- start and end ---- */

/* Increases within a process, since a deleted instance cannot be used again. */
static uint64_t new_instance(void)
{
    static uint64_t last;
    const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
    last = now_ms > last ? now_ms : last + 1;
    return last;
}

static int set_request(struct rf_lease_renewer *renewer, const struct rf_lease_request *request,
                       struct rf_error *err)
{
    struct rf_lease_request *own = &renewer->request;
    char *at = renewer->strings;
    *own = *request;
    rf_fields_put(rf_lease_fields, &own->lease, &at);
    renewer->user_meta = own->lease.member.meta;
    struct rf_host_port service;
    if (rf_host_port_parse(request->lease.member.addr, 0, &service, nullptr) == 0 &&
        service.host[0] == '\0') {
        renewer->addr_guess.port = service.port;
        own->lease.member.addr = "localhost:1"; /* only for the check */
    }
    const int code = rf_lease_request_check(own, err);
    snprintf(renewer->addr, sizeof(renewer->addr), "%s", request->lease.member.addr);
    own->lease.member.addr = renewer->addr;
    own->is_held = true;
    return code;
}

static int start_thread(struct rf_lease_renewer *renewer, struct rf_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, add_fork_handlers);
    renewer->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int code = renewer->wake_fd < 0 ? -errno : handlers_code;
    pthread_mutex_lock(&lock);
    renewer->request.lease.member.instance = new_instance();
    if (code == 0) {
        code = rf_thread_start(&renewer->thread, run, renewer);
    }
    if (code == 0) {
        rf_list_append(&renewers, &renewer->link);
    }
    pthread_mutex_unlock(&lock);
    return code < 0 ? rf_error_set(err, code, "no thread for a lease: %s", rf_strerror(code)) : 0;
}

static void destroy(struct rf_lease_renewer *renewer)
{
    rf_close(&renewer->wake_fd);
    pthread_cond_destroy(&renewer->has_stepped);
    rf_registries_fini(&renewer->registries);
    rf_credentials_fini(&renewer->credentials);
    free(renewer);
}

int rf_lease_renewer_start(const struct rf_lease_request *request, const char *registries,
                           const struct regfast_lease_options *options,
                           rf_lease_state_callback *on_state, rf_server_callback *on_server,
                           void *context, struct rf_lease_renewer **ret_renewer,
                           struct rf_error *err)
{
    struct rf_lease_renewer *renewer =
        calloc(1, sizeof(*renewer) + rf_fields_size(rf_lease_fields, &request->lease));
    if (renewer == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    rf_cond_init(&renewer->has_stepped);
    renewer->wake_fd = -1;
    renewer->discovers = options->no_discovery == 0;
    renewer->on_state = on_state;
    renewer->on_server = on_server;
    renewer->context = context;
    (void)rf_error_set(&renewer->status, -ETIMEDOUT, "not registered yet: no registry has replied");
    const struct rf_credentials_options credentials = RF_CREDENTIALS_OPTIONS(options);
    int code;
    if ((code = set_request(renewer, request, err)) < 0 ||
        (code = rf_registries_init(&renewer->registries, registries, false, rf_random_seed(),
                                   err)) < 0 ||
        (code = rf_credentials_init(&renewer->credentials, &credentials, err)) < 0 ||
        (code = start_thread(renewer, err)) < 0) {
        destroy(renewer);
        return code;
    }
    *ret_renewer = renewer;
    return 0;
}

/* Waits, with the lock held, until the renewer has ended or `*is_done`. */
static void await(struct rf_lease_renewer *renewer, const bool *is_done, uint32_t timeout_ms)
{
    const struct timespec end = rf_clock_timespec(rf_clock_ns() + timeout_ms * RF_MS);
    while (renewer->state != REGFAST_REGISTRATION_LEFT && !*is_done &&
           pthread_cond_timedwait(&renewer->has_stepped, &lock, &end) == 0) {
    }
}

void rf_lease_renewer_free(struct rf_lease_renewer *renewer)
{
    if (renewer == nullptr) {
        return;
    }
    pthread_mutex_lock(&lock);
    if (renewer->request.sequence > 0 && !is_leaving(renewer)) {
        await(renewer, &renewer->is_answered, FLUSH_TIMEOUT_MS);
    }
    renewer->is_stopping = true;
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        rf_lease_attempt_close(&renewer->attempts[i], false); /* as in a crash */
    }
    rf_list_remove(&renewers, &renewer->link);
    pthread_mutex_unlock(&lock);
    wake(renewer);
    (void)pthread_join(renewer->thread, nullptr);
    destroy(renewer);
}

int rf_lease_renewer_leave(struct rf_lease_renewer *renewer, bool has_crashed, uint32_t timeout_ms)
{
    int code = 0;
    RF_LOCK(&lock);
    const bool is_unknown = !renewer->was_answered && rf_is_refusal(renewer->status.code);
    if (renewer->request.sequence > 0 && !is_unknown &&
        renewer->state != REGFAST_REGISTRATION_LEFT) {
        renewer->request.op = RF_LEASE_DELETE;
        renewer->request.has_crashed = has_crashed;
        request_changed(renewer);
        await(renewer, &renewer->is_stopping, timeout_ms);
        code = renewer->state == REGFAST_REGISTRATION_LEFT ? renewer->status.code
               : renewer->is_answered                      ? 0
                                                           : -ETIMEDOUT;
    }
    renewer->is_stopping = true;
    return code;
}

/* ---- status ---- */

int rf_lease_renewer_status(struct rf_lease_renewer *renewer, char addr[RF_NAME_SIZE_MAX + 1],
                            struct rf_error *err)
{
    pthread_mutex_lock(&lock);
    memcpy(addr, renewer->addr, sizeof(renewer->addr));
    const struct rf_error status =
        is_above_quota(renewer) ? renewer->weight_error : renewer->status;
    pthread_mutex_unlock(&lock);
    return status.code == 0 ? 0 : rf_error_set(err, status.code, "%s", status.text);
}

bool rf_lease_renewer_is_answered(struct rf_lease_renewer *renewer)
{
    RF_LOCK(&lock);
    return renewer->is_answered && !renewer->has_fallback;
}

uint64_t rf_lease_renewer_ttl_ns(const struct rf_lease_renewer *renewer)
{
    return renewer->request.lease.member.ttl_s * RF_S;
}

uint64_t rf_lease_renewer_instance(const struct rf_lease_renewer *renewer)
{
    return renewer->request.lease.member.instance;
}

bool rf_lease_renewer_is_secured(struct rf_lease_renewer *renewer)
{
    RF_LOCK(&lock);
    return renewer->credentials.tls != nullptr || renewer->credentials.token[0] != '\0';
}

/* ---- the transport of a lifecycle ---- */

static void report_lease(void *context, struct rf_lifecycle *life)
{
    struct rf_lease_renewer *renewer = context;
    RF_LOCK(&lock);
    if (renewer->stored_sequence != 0) {
        rf_lifecycle_stored(life, renewer->stored_weights,
                            renewer->state == REGFAST_REGISTRATION_WAITING);
    }
    if (renewer->status.code == -EIDRM) {
        rf_lifecycle_deleted(life);
    } else if (!is_registered(renewer)) {
        rf_lifecycle_lost(life);
    }
    if (renewer->has_new_weight_error) {
        renewer->has_new_weight_error = false;
        rf_lifecycle_refused(life, renewer->fields.weights);
    }
}

static bool are_reports_equal(const struct rf_load_report *a, const struct rf_load_report *b)
{
    return a->load == b->load && strcmp(a->disabled, b->disabled) == 0 &&
           a->largest_key_percent == b->largest_key_percent && strcmp(a->state, b->state) == 0 &&
           strcmp(a->move, b->move) == 0;
}

/* It ignores the output of the check. */
static bool are_fields_equal(const struct rf_lifecycle_fields *a,
                             const struct rf_lifecycle_fields *b)
{
    return rf_weights_equal(a->weights, b->weights) && strcmp(a->status, b->status) == 0 &&
           strcmp(a->problem, b->problem) == 0 &&
           a->health.is_unhealthy == b->health.is_unhealthy &&
           a->health.failure == b->health.failure && are_reports_equal(&a->report, &b->report);
}

static const char *null_if_empty(const char *text)
{
    return text[0] != '\0' ? text : nullptr;
}

/* An application may use all the room, so these pairs may be left out. */
static const char *add_optional_pairs(const char *meta, const struct rf_lifecycle_fields *fields,
                                      char buffer[RF_META_TEXT_SIZE])
{
    meta = rf_meta_add_percent(meta, RF_SLOW_START_KEY, fields->weights.slow_start_percent, buffer);
    meta =
        rf_meta_add_percent(meta, RF_LARGEST_KEY_KEY, fields->report.largest_key_percent, buffer);
    meta = rf_meta_add_optional(meta, RF_REBALANCING_STATE_KEY, fields->report.state, buffer);
    return rf_meta_add_optional(meta, RF_REBALANCING_MOVE_KEY, fields->report.move, buffer);
}

static int set_fields(struct rf_lease_renewer *renewer, const struct rf_lifecycle_fields *fields,
                      struct rf_error *err)
{
    const bool has_changed = !renewer->has_fields || !are_fields_equal(&renewer->fields, fields);
    if (!has_changed && strcmp(renewer->fields.health.output, fields->health.output) == 0) {
        return 0;
    }
    struct rf_member *member = &renewer->request.lease.member;
    const struct rf_weights weights = fields->weights;
    const int code = rf_meta_add_handover(
        renewer->user_meta, weights.next_weight, null_if_empty(fields->status),
        null_if_empty(fields->problem), renewer->meta_buffer, &member->meta, err);
    if (code < 0) {
        return code;
    }
    member->meta = add_optional_pairs(member->meta, fields, renewer->meta_buffer);
    if (member->is_unhealthy && !fields->health.is_unhealthy) {
        /* A server that has restarted may listen elsewhere. */
        renewer->addr_guess.server.is_open = false;
    }
    renewer->has_new_weight_error &= rf_weights_equal(renewer->fields.weights, weights);
    renewer->fields = *fields;
    renewer->has_fields = true;
    member->has_weight = weights.weight != RF_WEIGHT_BY_DEFAULT;
    member->weight = member->has_weight ? (uint32_t)weights.weight : 0;
    member->is_unhealthy = fields->health.is_unhealthy;
    member->failure = fields->health.failure;
    member->output = null_if_empty(renewer->fields.health.output);
    member->load = fields->report.load;
    member->disabled_points = null_if_empty(renewer->fields.report.disabled);
    if (has_changed) {
        request_changed(renewer);
    } else {
        renewer->has_new_output = true;
        wake(renewer);
    }
    return 0;
}

static int publish(void *context, const struct rf_lifecycle *life, unsigned parts,
                   struct rf_error *err)
{
    (void)parts; /* each request has all fields */
    struct rf_lease_renewer *renewer = context;
    if (life->phase == RF_PHASE_READING) {
        return 0;
    }
    RF_LOCK(&lock);
    const int code = set_fields(renewer, &life->fields, err);
    if (renewer->has_fallback != life->is_refused) {
        renewer->has_fallback = life->is_refused;
        wake(renewer);
    }
    return code;
}

struct rf_runner_transport rf_lease_renewer_transport(struct rf_lease_renewer *renewer)
{
    return (struct rf_runner_transport){renewer, report_lease, publish};
}
