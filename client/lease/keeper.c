/* SPDX-License-Identifier: MIT */
#include "client/lease/keeper.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/connection/registries.h"
#include "client/lease/attempt.h"
#include "core/base/clock.h"
#include "core/base/list.h"
#include "core/base/text.h"
#include "core/base/thread.h"
#include "core/catalog/lease_request.h"

enum {
    RENEWALS_PER_TTL = 3,
    RENEWAL_MS_MAX = 5000,  /* the registry's longest interval between heartbeats */
    LATENESS_MS_MAX = 2000, /* of a heartbeat, before the next registry is tried too */
    STAGGER_MS_MAX = 1000,  /* between the attempts of a round; a reply takes at most 500 ms */
    ATTEMPT_TIMEOUT_MS = 5000,
    RETRY_MS_MIN = 100, /* between rounds that store nothing */
    RETRY_MS_MAX = 2000,
    STANDBY_MS_MAX = 1000, /* between rounds while another instance is listed */
    FLUSH_TIMEOUT_MS = 500,
    NAME_SIZE = RF_NAME_SIZE_MAX + 1,
};

struct rf_lease_keeper {
    struct rf_list_link link; /* in `keepers` */
    pthread_t thread;
    pthread_cond_t has_stepped;
    int wake_fd;
    rf_lease_state_callback *on_state;
    void *context;

    struct rf_lease_request request;
    char addr[NAME_SIZE];
    char output[NAME_SIZE];
    uint16_t own_port;     /* not 0: the host of `addr` is that of `own` */
    struct rf_address own; /* empty before the first connection */

    int state;              /* enum regfast_registration_state */
    struct rf_error status; /* see rf_lease_keeper_status */
    bool has_sent;          /* any request, ever */
    bool is_answered;       /* a registry has stored the newest request, or refused it for now */
    bool is_stopping;

    struct rf_lease_attempt *attempts; /* one for each registry */
    size_t count;
    struct rf_lease_attempt *holder; /* NULL: rounds are running */
    size_t next;                     /* the registry of the next attempt */
    size_t round_left;               /* attempts that this round has not started */
    uint32_t denied;                 /* a bit for each registry whose last reply was a refusal */
    uint64_t next_ns;  /* of the next attempt or round; with a holder: when it is overdue */
    uint64_t round_ns; /* when this round began */
    uint64_t retry_ns;
    bool is_stored; /* in this round */
    char strings[];
};

/* One lock serves all keepers, so that fork(2) finds them between two steps. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct rf_list keepers;

static uint64_t ttl_share_ns(const struct rf_lease_keeper *keeper, uint64_t parts, uint64_t max_ms)
{
    return rf_earlier(keeper->request.ttl_s * RF_S / parts, max_ms * RF_MS);
}

static bool is_leaving(const struct rf_lease_keeper *keeper)
{
    return keeper->request.op == RF_LEASE_DELETE;
}

/* ---- rounds ---- */

static void close_others(struct rf_lease_keeper *keeper, const struct rf_lease_attempt *kept)
{
    for (size_t i = 0; i < keeper->count; i++) {
        if (&keeper->attempts[i] != kept) {
            rf_lease_attempt_close(&keeper->attempts[i], false);
        }
    }
}

static void begin_round(struct rf_lease_keeper *keeper, uint64_t now_ns)
{
    if (keeper->state == REGFAST_REGISTRATION_WAITING && keeper->is_stored) {
        keeper->state = REGFAST_REGISTRATION_JOINED; /* no registry knows a successor any more */
        keeper->status.code = 0;
    }
    keeper->holder = NULL;
    keeper->round_left = keeper->count;
    keeper->round_ns = keeper->next_ns = now_ns;
    keeper->is_stored = false;
}

static void finish(struct rf_lease_keeper *keeper, int code, const char *text)
{
    close_others(keeper, NULL);
    keeper->holder = NULL;
    keeper->state = REGFAST_REGISTRATION_LEFT;
    keeper->status.code = code;
    (void)snprintf(keeper->status.text, sizeof(keeper->status.text), "%s", text);
}

/* The holder's connection stays open, because closing it would be taken for a crash. */
static void request_changed(struct rf_lease_keeper *keeper)
{
    struct rf_lease_attempt *holder = keeper->holder;
    close_others(keeper, holder);
    if (holder != NULL) {
        holder->has_request = false;
        keeper->next = (size_t)(holder - keeper->attempts);
    }
    keeper->is_answered = keeper->is_stored = false;
    begin_round(keeper, rf_clock_ns());
    (void)eventfd_write(keeper->wake_fd, 1); /* fails only if it is already signalled */
}

/* Closes an attempt that has not led to a held lease, and lets the round continue at once. */
static void end_attempt(struct rf_lease_keeper *keeper, struct rf_lease_attempt *attempt,
                        uint64_t now_ns)
{
    rf_lease_attempt_close(attempt, true);
    if (keeper->holder == attempt) {
        begin_round(keeper, now_ns);
    } else if (keeper->round_left > 0) {
        keeper->next_ns = now_ns;
    }
}

static void report(struct rf_lease_keeper *keeper, const struct rf_lease_attempt *attempt,
                   const char *text)
{
    char name[RF_HOST_PORT_TEXT_SIZE];
    if (keeper->state == REGFAST_REGISTRATION_JOINING) {
        (void)rf_error_set(&keeper->status, -ETIMEDOUT, "not registered yet: %s: %s",
                           rf_host_port_format(&attempt->host_port, name), text);
    }
}

static void on_failure(struct rf_lease_keeper *keeper, struct rf_lease_attempt *attempt,
                       const char *text, uint64_t now_ns)
{
    if (keeper->denied == 0) { /* a refusal says more */
        report(keeper, attempt, text);
    }
    end_attempt(keeper, attempt, now_ns);
}

static void on_confirmed(struct rf_lease_keeper *keeper, struct rf_lease_attempt *attempt,
                         uint64_t now_ns)
{
    if (is_leaving(keeper)) {
        finish(keeper, 0, "");
        return;
    }
    close_others(keeper, attempt);
    keeper->holder = attempt;
    keeper->next = ((size_t)(attempt - keeper->attempts) + 1) % keeper->count;
    keeper->round_left = 0;
    keeper->retry_ns = 0;
    keeper->next_ns = now_ns + ttl_share_ns(keeper, RENEWALS_PER_TTL, RENEWAL_MS_MAX) +
                      ttl_share_ns(keeper, 2 * (uint64_t)RENEWALS_PER_TTL, LATENESS_MS_MAX);
    attempt->deadline_ns = keeper->next_ns + ATTEMPT_TIMEOUT_MS * RF_MS;
    keeper->state = REGFAST_REGISTRATION_JOINED;
    keeper->status.code = 0;
}

static void on_unconfirmed(struct rf_lease_keeper *keeper, struct rf_lease_attempt *attempt,
                           uint64_t now_ns)
{
    end_attempt(keeper, attempt, now_ns);
    keeper->is_stored = true;
    keeper->retry_ns = 0;
    if (keeper->state == REGFAST_REGISTRATION_JOINING) {
        keeper->state = REGFAST_REGISTRATION_JOINED;
        keeper->status.code = 0;
    }
    if (keeper->round_left == 0) {
        keeper->next_ns = keeper->round_ns + ttl_share_ns(keeper, RENEWALS_PER_TTL, RENEWAL_MS_MAX);
    }
}

/* A standby repeats its request at the same registry, and is listed as soon as the other goes. */
static void on_conflict(struct rf_lease_keeper *keeper, const struct rf_lease_attempt *attempt,
                        const char *text, uint64_t now_ns)
{
    close_others(keeper, NULL);
    keeper->holder = NULL;
    keeper->next = (size_t)(attempt - keeper->attempts);
    keeper->round_left = 0;
    keeper->is_stored = false;
    keeper->next_ns = now_ns + ttl_share_ns(keeper, RENEWALS_PER_TTL, STANDBY_MS_MAX);
    keeper->state = REGFAST_REGISTRATION_WAITING;
    (void)rf_error_set(&keeper->status, -EEXIST, "%s", text);
}

static void on_denied(struct rf_lease_keeper *keeper, struct rf_lease_attempt *attempt,
                      const char *text, uint64_t now_ns)
{
    keeper->denied |= 1U << (attempt - keeper->attempts);
    if (keeper->state == REGFAST_REGISTRATION_JOINING &&
        keeper->denied == (1U << keeper->count) - 1) {
        finish(keeper, is_leaving(keeper) ? 0 : -EACCES, text);
    } else {
        report(keeper, attempt, text);
        end_attempt(keeper, attempt, now_ns);
    }
}

static void on_reply(struct rf_lease_keeper *keeper, struct rf_lease_attempt *attempt,
                     enum rf_wire_lease_result result, const char *text, uint64_t now_ns)
{
    if (result == RF_WIRE_LEASE_DENIED || result == RF_WIRE_LEASE_INVALID) {
        on_denied(keeper, attempt, text, now_ns);
        return;
    }
    keeper->denied &= ~(1U << (attempt - keeper->attempts));
    keeper->is_answered = true;
    if (result == RF_WIRE_LEASE_UNCONFIRMED) {
        on_unconfirmed(keeper, attempt, now_ns);
    } else if (result == RF_WIRE_LEASE_CONFIRMED || result == RF_WIRE_LEASE_RENEWED ||
               is_leaving(keeper)) {
        on_confirmed(keeper, attempt, now_ns);
    } else if (result == RF_WIRE_LEASE_DELETED) {
        finish(keeper, -EIDRM,
               "the member was deleted at a registry; restart it to register again");
    } else {
        on_conflict(keeper, attempt, text, now_ns);
    }
}

/* Whether the host still has this address. */
static bool is_own(const struct rf_address *address)
{
    struct sockaddr_storage storage;
    struct rf_address any_port = *address;
    any_port.port = 0;
    const socklen_t size = rf_address_to_sockaddr(&any_port, &storage);
    const int fd = socket(storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return true;
    }
    const bool is_bound = bind(fd, (struct sockaddr *)&storage, size) == 0;
    (void)close(fd);
    return is_bound;
}

/* Fills in an empty host with the source address of a connection, and keeps it while it exists. */
static void update_addr(struct rf_lease_keeper *keeper, int fd)
{
    struct sockaddr_storage storage;
    socklen_t size = sizeof(storage);
    if (keeper->own_port != 0 && (keeper->own.ip_size == 0 || !is_own(&keeper->own)) &&
        getsockname(fd, (struct sockaddr *)&storage, &size) == 0) {
        rf_address_from_sockaddr((struct sockaddr *)&storage, &keeper->own);
        keeper->own.port = keeper->own_port;
        (void)rf_address_format(&keeper->own, keeper->addr);
    }
}

static void step_attempt(struct rf_lease_keeper *keeper, struct rf_lease_attempt *attempt,
                         uint64_t now_ns)
{
    struct rf_error err = {0};
    enum rf_wire_lease_result result = RF_WIRE_LEASE_INVALID;
    int code = rf_lease_attempt_step(attempt, now_ns, &err);
    if (code == 1 && !attempt->has_request) {
        update_addr(keeper, attempt->link.fd);
        keeper->has_sent = true;
        attempt->deadline_ns = now_ns + ATTEMPT_TIMEOUT_MS * RF_MS;
        code = rf_lease_attempt_send(attempt, &keeper->request, &err);
    }
    if (code >= 0) {
        code = rf_lease_attempt_receive(attempt, &result, &err);
    }
    if (code == 1) {
        on_reply(keeper, attempt, result, err.text, now_ns);
    } else if (code < 0 || now_ns >= attempt->deadline_ns) {
        on_failure(keeper, attempt, code < 0 ? err.text : "no reply in time", now_ns);
    }
}

/* A round that has stored the lease is repeated as a renewal. Others back off. */
static uint64_t round_pause_ns(struct rf_lease_keeper *keeper)
{
    const uint64_t retry_max_ns = ttl_share_ns(keeper, RENEWALS_PER_TTL, RETRY_MS_MAX);
    keeper->retry_ns = rf_earlier(
        keeper->retry_ns == 0 ? RETRY_MS_MIN * RF_MS : 2 * keeper->retry_ns, retry_max_ns);
    return keeper->is_stored ? ttl_share_ns(keeper, RENEWALS_PER_TTL, RENEWAL_MS_MAX)
                             : keeper->retry_ns;
}

/* An attempt that is still open from before counts as this round's. */
static void start_next(struct rf_lease_keeper *keeper, uint64_t now_ns)
{
    if (keeper->round_left == 0) {
        begin_round(keeper, now_ns);
    }
    struct rf_lease_attempt *attempt = &keeper->attempts[keeper->next];
    keeper->next = (keeper->next + 1) % keeper->count;
    keeper->next_ns = now_ns + ttl_share_ns(keeper, 2 * keeper->count, STAGGER_MS_MAX);
    if (--keeper->round_left == 0) {
        keeper->next_ns = is_leaving(keeper) ? UINT64_MAX : now_ns + round_pause_ns(keeper);
    }
    struct rf_error err = {0};
    if (attempt->is_open ||
        rf_lease_attempt_open(attempt, ATTEMPT_TIMEOUT_MS * RF_MS, now_ns, &err) == 0) {
        step_attempt(keeper, attempt, now_ns);
    } else {
        on_failure(keeper, attempt, err.text, now_ns);
    }
}

/* Does what is due. Fills `fds` and returns their number. */
static size_t step(struct rf_lease_keeper *keeper, struct pollfd *fds, uint64_t *ret_deadline_ns)
{
    const uint64_t now_ns = rf_clock_ns();
    for (size_t i = 0; i < keeper->count; i++) {
        if (keeper->attempts[i].is_open) {
            step_attempt(keeper, &keeper->attempts[i], now_ns);
        }
    }
    const bool is_leave_sent = is_leaving(keeper) && keeper->round_left == 0;
    if (keeper->state != REGFAST_REGISTRATION_LEFT && !is_leave_sent && now_ns >= keeper->next_ns) {
        start_next(keeper, now_ns);
    }
    const bool is_last_round = is_leaving(keeper) && keeper->round_left == 0;
    *ret_deadline_ns = is_last_round ? UINT64_MAX : keeper->next_ns;
    size_t count = 0;
    fds[count++] = (struct pollfd){.fd = keeper->wake_fd, .events = POLLIN};
    for (size_t i = 0; i < keeper->count; i++) {
        const struct rf_lease_attempt *attempt = &keeper->attempts[i];
        if (attempt->is_open) {
            fds[count++] = (struct pollfd){.fd = attempt->link.epoll_fd, .events = POLLIN};
            *ret_deadline_ns =
                rf_earlier(*ret_deadline_ns,
                           rf_earlier(attempt->deadline_ns, rf_link_deadline_ns(&attempt->link)));
        }
    }
    if (count == 1 && is_last_round && keeper->state != REGFAST_REGISTRATION_LEFT) {
        finish(keeper, keeper->is_answered ? 0 : -EHOSTUNREACH, "");
    }
    return count;
}

static void *run(void *context)
{
    struct rf_lease_keeper *keeper = context;
    (void)pthread_setname_np(pthread_self(), "rf-lease"); /* cosmetic */
    for (;;) {
        struct pollfd fds[1 + RF_REGISTRIES_CONFIGURED_MAX];
        uint64_t deadline_ns = 0;
        eventfd_t wakes;
        (void)eventfd_read(keeper->wake_fd, &wakes); /* fails if there is none */
        (void)pthread_mutex_lock(&lock);
        const size_t count = keeper->is_stopping ? 0 : step(keeper, fds, &deadline_ns);
        const int state = keeper->state;
        (void)pthread_cond_broadcast(&keeper->has_stepped);
        (void)pthread_mutex_unlock(&lock);
        keeper->on_state(keeper->context, state);
        if (count == 0 || state == REGFAST_REGISTRATION_LEFT) {
            return NULL;
        }
        const uint64_t now_ns = rf_clock_ns();
        const struct timespec timeout = rf_clock_timespec(
            deadline_ns > now_ns ? rf_earlier(deadline_ns - now_ns, 60 * RF_S) : 0);
        (void)ppoll(fds, count, &timeout, NULL); /* after a failure the loop just runs again */
    }
}

/* ---- fork ---- */

static void before_fork(void)
{
    (void)pthread_mutex_lock(&lock);
}

static void after_fork(void)
{
    (void)pthread_mutex_unlock(&lock);
}

/* A child that kept the connection open would keep the lease of a dead parent alive. */
static void after_fork_in_child(void)
{
    RF_LIST_EACH(keeper, &keepers, struct rf_lease_keeper, link) {
        for (size_t i = 0; i < keeper->count; i++) {
            struct rf_link *link = &keeper->attempts[i].link;
            if (keeper->attempts[i].is_open) {
                rf_dial_drop(&link->dial);
                rf_link_drop(link);
            }
        }
    }
    keepers = (struct rf_list){0};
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

static int set_request(struct rf_lease_keeper *keeper, const struct rf_lease_request *request,
                       struct rf_error *err)
{
    struct rf_lease_request *own = &keeper->request;
    char *at = keeper->strings;
    *own = *request;
    own->group = rf_text_put(&at, request->group);
    own->id = rf_text_put(&at, request->id);
    own->placement = rf_text_put(&at, request->placement);
    own->hash_key = rf_text_put(&at, request->hash_key);
    own->meta = rf_text_put(&at, request->meta);
    struct rf_host_port service;
    if (rf_host_port_parse(request->addr, 0, &service, NULL) == 0 && service.host[0] == '\0') {
        keeper->own_port = service.port;
        own->addr = "localhost:1"; /* only for the check */
    }
    const int code = rf_lease_request_check(own, err);
    (void)snprintf(keeper->addr, sizeof(keeper->addr), "%s", request->addr);
    own->addr = keeper->addr;
    return code;
}

static int set_registries(struct rf_lease_keeper *keeper, const char *text, struct rf_error *err)
{
    struct rf_registries *registries = malloc(sizeof(*registries));
    if (registries == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    int code = rf_registries_init(registries, text, true, 0, err);
    if (code == 0) {
        keeper->attempts = calloc(registries->count, sizeof(keeper->attempts[0]));
        code = keeper->attempts == NULL ? rf_error_set(err, -ENOMEM, "no memory for a registration")
                                        : 0;
    }
    for (; keeper->attempts != NULL && keeper->count < registries->count; keeper->count++) {
        keeper->attempts[keeper->count].host_port = registries->entries[keeper->count].host_port;
    }
    free(registries);
    return code;
}

static int start_thread(struct rf_lease_keeper *keeper, struct rf_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, add_fork_handlers);
    keeper->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int code = keeper->wake_fd < 0 ? -errno : handlers_code;
    (void)pthread_mutex_lock(&lock);
    keeper->request.instance = new_instance();
    code = code < 0 ? code : rf_thread_start(&keeper->thread, run, keeper);
    if (code == 0) {
        rf_list_append(&keepers, &keeper->link);
    }
    (void)pthread_mutex_unlock(&lock);
    return code < 0 ? rf_error_set(err, code, "no thread for a lease: %s", rf_strerror(code)) : 0;
}

static void destroy(struct rf_lease_keeper *keeper)
{
    if (keeper->wake_fd >= 0) {
        (void)close(keeper->wake_fd);
    }
    (void)pthread_cond_destroy(&keeper->has_stepped);
    free(keeper->attempts);
    free(keeper);
}

int rf_lease_keeper_start(const struct rf_lease_request *request, const char *registries,
                          rf_lease_state_callback *on_state, void *context,
                          struct rf_lease_keeper **ret_keeper, struct rf_error *err)
{
    struct rf_lease_keeper *keeper =
        calloc(1, sizeof(*keeper) + rf_text_size(request->group) + rf_text_size(request->id) +
                      rf_text_size(request->placement) + rf_text_size(request->hash_key) +
                      rf_text_size(request->meta));
    if (keeper == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    pthread_condattr_t attributes; /* none of these calls can fail on Linux */
    (void)pthread_condattr_init(&attributes);
    (void)pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    (void)pthread_cond_init(&keeper->has_stepped, &attributes);
    (void)pthread_condattr_destroy(&attributes);
    keeper->wake_fd = -1;
    keeper->on_state = on_state;
    keeper->context = context;
    (void)rf_error_set(&keeper->status, -ETIMEDOUT, "not registered yet: no registry has replied");
    int code;
    if ((code = set_request(keeper, request, err)) < 0 ||
        (code = set_registries(keeper, registries, err)) < 0 ||
        (code = start_thread(keeper, err)) < 0) {
        destroy(keeper);
        return code;
    }
    *ret_keeper = keeper;
    return 0;
}

/* Waits, with the lock held, until the keeper has ended or `*is_done`. */
static void await(struct rf_lease_keeper *keeper, const bool *is_done, uint32_t timeout_ms)
{
    const struct timespec end = rf_clock_timespec(rf_clock_ns() + timeout_ms * RF_MS);
    while (keeper->state != REGFAST_REGISTRATION_LEFT && !*is_done &&
           pthread_cond_timedwait(&keeper->has_stepped, &lock, &end) == 0) {
    }
}

void rf_lease_keeper_free(struct rf_lease_keeper *keeper)
{
    if (keeper == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&lock);
    if (keeper->has_sent && !is_leaving(keeper)) {
        await(keeper, &keeper->is_answered, FLUSH_TIMEOUT_MS);
    }
    keeper->is_stopping = true;
    close_others(keeper, NULL);
    rf_list_remove(&keepers, &keeper->link);
    (void)pthread_mutex_unlock(&lock);
    (void)eventfd_write(keeper->wake_fd, 1); /* fails only if it is already signalled */
    (void)pthread_join(keeper->thread, NULL);
    destroy(keeper);
}

int rf_lease_keeper_leave(struct rf_lease_keeper *keeper, uint32_t timeout_ms)
{
    int code = 0;
    (void)pthread_mutex_lock(&lock);
    if (keeper->has_sent && keeper->state != REGFAST_REGISTRATION_LEFT) {
        keeper->request.op = RF_LEASE_DELETE;
        request_changed(keeper);
        await(keeper, &keeper->is_stopping, timeout_ms);
        code = keeper->state == REGFAST_REGISTRATION_LEFT ? keeper->status.code
               : keeper->is_answered                      ? 0
                                                          : -ETIMEDOUT;
    }
    keeper->is_stopping = true;
    (void)pthread_mutex_unlock(&lock);
    return code;
}

/* ---- status and changes ---- */

int rf_lease_keeper_status(struct rf_lease_keeper *keeper, char addr[RF_NAME_SIZE_MAX + 1],
                           struct rf_error *err)
{
    (void)pthread_mutex_lock(&lock);
    memcpy(addr, keeper->addr, sizeof(keeper->addr));
    const struct rf_error status = keeper->status;
    (void)pthread_mutex_unlock(&lock);
    return status.code == 0 ? 0 : rf_error_set(err, status.code, "%s", status.text);
}

void rf_lease_keeper_set_weight(struct rf_lease_keeper *keeper, uint32_t weight)
{
    struct rf_lease_request *request = &keeper->request;
    (void)pthread_mutex_lock(&lock);
    if (!request->has_weight || request->weight != weight) {
        request->has_weight = true;
        request->weight = weight;
        request_changed(keeper);
    }
    (void)pthread_mutex_unlock(&lock);
}

void rf_lease_keeper_set_health(struct rf_lease_keeper *keeper, bool is_unhealthy,
                                const char *output)
{
    struct rf_lease_request *request = &keeper->request;
    char text[NAME_SIZE];
    (void)snprintf(text, sizeof(text), "%s", is_unhealthy && output != NULL ? output : "");
    rf_text_clean(text);
    (void)pthread_mutex_lock(&lock);
    if (request->is_unhealthy != is_unhealthy || (request->output == NULL && text[0] != '\0')) {
        request->is_unhealthy = is_unhealthy;
        request->output = text[0] == '\0' ? NULL : strcpy(keeper->output, text);
        request_changed(keeper);
    }
    (void)pthread_mutex_unlock(&lock);
}
