/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/exclusive.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/c/connection/watches.h"
#include "client/c/member/exclusive/gate.h"
#include "client/c/member/exclusive/give.h"
#include "client/c/member/exclusive/holding.h"
#include "client/c/member/exclusive/membership.h"
#include "client/c/member/exclusive/receive.h"
#include "client/c/member/exclusive/sender.h"
#include "client/c/replica/view.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/base/thread.h"

enum {
    SECRET_SIZE_MIN = 16,
    SECRET_SIZE_MAX = 1024,
    WATCH_WAIT_MS = 100, /* bounds the delay of rf_exclusive_stop */
    LOG_LINES_MAX = 5,   /* about messages, in one period */
    LOG_PERIOD_S = 10,
};

/* A view of the replica, which `record` keeps alive, in the form that the rules take. */
struct copy {
    struct rf_hazard_record *record;
    const struct rf_view *source;
    struct rf_holding_view view;
};

struct rf_exclusive {
    struct regfast_exclusive_options options;
    char secrets[2][SECRET_SIZE_MAX + 1];
    struct rf_log log;
    struct regfast_watch *watch;
    struct rf_runner *runner;
    struct rf_gate gate;
    sem_t has_work;
    atomic_bool is_stopping;
    atomic_bool is_moving;
    pthread_t threads[2];
    size_t threads_count;

    pthread_mutex_t mutex; /* guards the fields below */
    struct rf_holding holding;
    struct copy copies[2];
    struct copy *copy; /* the one that the rules have, or NULL */
    struct rf_list senders;
    bool has_gate_changed;
    bool has_reported_placement;
    struct rf_log_limit log_limit;
    struct regfast_exclusive_status status;
};

struct regfast_receiver {
    struct rf_exclusive *exclusive;
    struct rf_parser parser;
    uint64_t arrival;
    enum rf_reply reply; /* if the message ends as it should */
    int code;            /* the parser's error */
    bool is_complete;
};

static void wake(struct rf_exclusive *exclusive)
{
    (void)sem_post(&exclusive->has_work); /* fails only if it has been posted very often */
}

static void write_log(void *context, enum rf_log_level level, const char *line)
{
    (void)level;
    const struct regfast_exclusive_options *options = context;
    options->log(options->context, line);
}

/* The caller holds the mutex. */
static void report_message(struct rf_exclusive *exclusive, const char *event, const char *other,
                           const char *error)
{
    exclusive->status.messages_failed++;
    if (rf_log_admit(&exclusive->log_limit, rf_clock_ns(), LOG_LINES_MAX, LOG_PERIOD_S)) {
        rf_log(&exclusive->log, RF_LOG_WARN, "%s member=%s error='%s'%s", event, RF_QUOTED(other),
               error, exclusive->log_limit.suffix);
    }
}

/* ---- effects: see struct rf_holding_effects ---- */

static bool admit(void *context, const struct regfast_keys *keys)
{
    struct rf_exclusive *exclusive = context;
    const int code = rf_gate_admit(&exclusive->gate, keys);
    exclusive->has_gate_changed |= code != 0;
    exclusive->status.held_share = regfast_keys_share(keys);
    return code >= 0;
}

static void delay(void *context, const struct regfast_keys *keys)
{
    struct rf_exclusive *exclusive = context;
    exclusive->has_gate_changed |= rf_gate_delay(&exclusive->gate, keys) != 0;
}

static bool find_request(void *context, const struct regfast_keys *keys, uint64_t *ret_position)
{
    struct rf_exclusive *exclusive = context;
    return rf_gate_find_request(&exclusive->gate, keys, ret_position);
}

static void forget_changes(void *context)
{
    struct rf_exclusive *exclusive = context;
    rf_gate_clear_changes(&exclusive->gate);
}

static void drop(void *context, const struct regfast_keys *keys)
{
    const struct rf_exclusive *exclusive = context;
    exclusive->options.drop(exclusive->options.context, keys);
}

static void reset(void *context, const struct regfast_keys *keys, enum rf_reset_reason reason)
{
    struct rf_exclusive *exclusive = context;
    if (reason != RF_RESET_NEW_GROUP) {
        exclusive->status.resets++;
        rf_log(&exclusive->log, RF_LOG_WARN, "keys_reset reason=%s share=%.4f",
               rf_reset_reason_name(reason), regfast_keys_share(keys));
    }
    if (exclusive->options.reset != NULL) {
        exclusive->options.reset(exclusive->options.context, keys, rf_reset_reason_name(reason));
    }
}

static bool send_message(void *context, uint64_t attempt, const struct rf_ticket *ticket,
                         const char *addr, uint64_t deadline_ns)
{
    struct rf_exclusive *exclusive = context;
    struct rf_ticket own = *ticket;
    uint8_t bitmap[RF_BITMAP_SIZE];
    if (own.copy != 0) {
        rf_gate_get_changes(&exclusive->gate, bitmap);
        own.keys.bitmap = bitmap;
    }
    const uint32_t timeout_ms = (uint32_t)rf_timeout_ms(deadline_ns, rf_clock_ns()) + 1;
    struct rf_sender *sender =
        rf_sender_start(&exclusive->options, &own, addr, timeout_ms, &exclusive->has_work);
    if (sender == NULL) {
        report_message(exclusive, "message_failed", ticket->receiver.id, "no memory or thread");
        return false;
    }
    sender->attempt = attempt;
    rf_list_append(&exclusive->senders, &sender->link);
    return true;
}

static void cancel(void *context, uint64_t attempt)
{
    struct rf_exclusive *exclusive = context;
    RF_LIST_EACH(sender, &exclusive->senders, struct rf_sender, link) {
        if (sender->attempt == attempt) {
            atomic_store(&sender->is_canceled, true);
        }
    }
}

static void report_transfer(void *context, const char *member, const char *failure)
{
    struct rf_exclusive *exclusive = context;
    if (failure == NULL) {
        exclusive->status.transfers_sent++;
        return;
    }
    exclusive->status.transfers_failed++;
    rf_log(&exclusive->log, RF_LOG_WARN, "transfer_failed member=%s error='%s'", RF_QUOTED(member),
           failure);
}

/* ---- the threads ---- */

static void collect_replies(struct rf_exclusive *exclusive)
{
    struct rf_sender *next = RF_LIST_FIRST(&exclusive->senders, struct rf_sender, link);
    while (next != NULL) {
        struct rf_sender *sender = next;
        next = RF_LIST_NEXT(sender, struct rf_sender, link);
        if (!atomic_load(&sender->is_done)) {
            continue;
        }
        struct regfast_message *message = &sender->message;
        enum rf_reply reply = RF_REPLY_RETRY;
        if (!rf_reply_parse(message->reply, &reply) || reply == RF_REPLY_INVALID) {
            rf_text_clean(message->reply);
            report_message(exclusive, "message_failed", message->id, message->reply);
        } else if (reply == RF_REPLY_DENIED) {
            report_message(exclusive, "message_failed", message->id,
                           "denied; give all members the same secret");
        }
        rf_list_remove(&exclusive->senders, &sender->link);
        rf_give_replied(&exclusive->holding, sender->attempt, reply, rf_clock_ns());
        rf_sender_free(sender);
    }
}

static void release_copy(struct copy *copy)
{
    rf_hazard_leave(copy->record);
    free((void *)copy->view.members);
    *copy = (struct copy){.record = copy->record};
}

/* Returns false if out of memory. */
static bool fill_copy(struct rf_exclusive *exclusive, struct copy *copy)
{
    const struct rf_view *source = copy->source;
    struct rf_holding_view *view = &copy->view;
    view->default_weight = rf_group_default_weight(source->group, exclusive->holding.self.id);
    if (source->group == NULL) {
        return true;
    }
    view->members =
        (const struct rf_member **)calloc(source->group->members_count + 1, sizeof(void *));
    if (view->members == NULL) {
        return false;
    }
    RF_GROUP_EACH(member, source->group) {
        view->members[view->members_count++] = member;
    }
    const bool is_supported = rf_placement_is_by_id(source->spec.placement);
    if (!is_supported && !exclusive->has_reported_placement) {
        rf_log(&exclusive->log, RF_LOG_WARN,
               "handover_suspended placement=%s error='the exclusive handover needs v2 or crc32'",
               RF_PLACEMENT_SPEC_TEXT(source->spec));
    }
    exclusive->has_reported_placement = !is_supported;
    view->ring = is_supported ? source->ring : NULL;
    if (view->ring != NULL && rf_view_has_next_weights(source)) {
        return rf_view_next_ring(source, &view->next_ring) != -ENOMEM; /* too large: no copies */
    }
    return true;
}

/* Returns the time of the next step. */
static uint64_t step(struct rf_exclusive *exclusive)
{
    /* The status comes first: a view that is older than the status could seem current. */
    struct regfast_watch_status status = {.size = sizeof(status)};
    (void)regfast_watch_status(exclusive->watch, &status); /* the arguments are valid */
    bool is_current = status.state == REGFAST_WATCH_LIVE;
    struct copy *old = exclusive->copy;
    struct copy *spare = &exclusive->copies[old == &exclusive->copies[0]];
    spare->source =
        rf_view_of(rf_hazard_enter(rf_replica_views(exclusive->watch->replica), spare->record));
    if (spare->source->kind != RF_VIEW_UNKNOWN && (old == NULL || spare->source != old->source)) {
        const bool is_filled = fill_copy(exclusive, spare);
        exclusive->copy = is_filled ? spare : old;
        is_current &= is_filled;
    }
    static const struct rf_holding_view guess = {.is_guess = true};
    const struct rf_holding_view *view = NULL;
    if (exclusive->copy != NULL) {
        view = &exclusive->copy->view;
    } else if (rf_replica_has_met_unsure(exclusive->watch->replica)) {
        view = &guess;
    }
    const uint64_t wake_ns = rf_holding_step(&exclusive->holding, view, is_current, rf_clock_ns());
    for (size_t i = 0; i < 2; i++) {
        if (&exclusive->copies[i] != exclusive->copy) {
            release_copy(&exclusive->copies[i]);
        }
    }
    return wake_ns;
}

static void *run_steps(void *context)
{
    struct rf_exclusive *exclusive = context;
    (void)pthread_setname_np(pthread_self(), "rf-exclusive"); /* cosmetic */
    for (;;) {
        const bool is_stopping = atomic_load(&exclusive->is_stopping);
        (void)pthread_mutex_lock(&exclusive->mutex);
        collect_replies(exclusive);
        if (is_stopping) {
            rf_membership_end(&exclusive->holding);
        }
        const uint64_t wake_ns = step(exclusive);
        rf_membership_report(&exclusive->holding, rf_runner_lock(exclusive->runner));
        rf_runner_step(exclusive->runner);
        rf_runner_unlock(exclusive->runner);
        atomic_store(&exclusive->is_moving, rf_holding_is_moving(&exclusive->holding));
        const bool has_gate_changed = exclusive->has_gate_changed;
        exclusive->has_gate_changed = false;
        (void)pthread_mutex_unlock(&exclusive->mutex);
        if (has_gate_changed && exclusive->options.on_change != NULL) {
            exclusive->options.on_change(exclusive->options.context);
        }
        if (is_stopping) {
            return NULL;
        }
        (void)rf_semaphore_wait(&exclusive->has_work, wake_ns);
        while (sem_trywait(&exclusive->has_work) == 0) {
        }
    }
}

static void *follow_watch(void *context)
{
    struct rf_exclusive *exclusive = context;
    (void)pthread_setname_np(pthread_self(), "rf-exclusive"); /* cosmetic */
    struct regfast_watch_status status = {.size = sizeof(status)};
    while (!atomic_load(&exclusive->is_stopping)) {
        const int code =
            regfast_watch_wait(exclusive->watch, status.updates, WATCH_WAIT_MS, NULL, 0);
        if (code == 0) {
            (void)regfast_watch_status(exclusive->watch, &status); /* the arguments are valid */
            wake(exclusive);
        } else if (code != -ETIMEDOUT) {
            rf_clock_sleep(WATCH_WAIT_MS * RF_MS); /* it may not have waited */
        }
    }
    return NULL;
}

/* ---- receiving ---- */

int rf_exclusive_receiver_new(struct rf_exclusive *exclusive,
                              struct regfast_receiver **ret_receiver)
{
    struct regfast_receiver *receiver = malloc(sizeof(*receiver));
    if (receiver == NULL) {
        return -ENOMEM;
    }
    *receiver = (struct regfast_receiver){
        .exclusive = exclusive,
        .parser = {.secrets = {exclusive->options.secret, exclusive->options.second_secret}}};
    *ret_receiver = receiver;
    return 0;
}

/*
 * Any thread may take the step in which the lifecycle leaves. So that must either have happened
 * before a message is accepted, or wait for the next report. The caller holds the mutex.
 */
static void begin_message(struct regfast_receiver *receiver)
{
    struct rf_exclusive *exclusive = receiver->exclusive;
    struct rf_lifecycle *life = rf_runner_lock(exclusive->runner);
    life->transfers.has_keys = true;
    const bool has_left = life->phase == RF_PHASE_LEFT;
    rf_runner_unlock(exclusive->runner);
    if (has_left) {
        rf_membership_end(&exclusive->holding);
    }
    receiver->reply = rf_receive_begin(&exclusive->holding, &receiver->parser.ticket, rf_clock_ns(),
                                       &receiver->arrival);
    wake(exclusive);
}

/* The caller holds the mutex. */
static void install(struct regfast_receiver *receiver)
{
    struct rf_exclusive *exclusive = receiver->exclusive;
    const struct rf_parser *parser = &receiver->parser;
    const struct rf_slice key = parser->key;
    const uint64_t position = rf_placement_hash(parser->ticket.keys.placement, key.data, key.size);
    if (exclusive->holding.has_left ||
        !rf_receive_wants(&exclusive->holding, receiver->arrival, position)) {
        return;
    }
    const int code = exclusive->options.install(exclusive->options.context, key.data, key.size,
                                                parser->value.data, parser->value.size);
    if (code != 0) {
        report_message(exclusive, "install_failed", parser->ticket.sender.id,
                       regfast_strerror(code));
        receiver->reply =
            rf_receive_end(&exclusive->holding, receiver->arrival, false, rf_clock_ns());
        receiver->arrival = 0;
    }
}

int regfast_receiver_write(struct regfast_receiver *receiver, const void *data, size_t size)
{
    if (receiver == NULL || (data == NULL && size > 0)) {
        return -EINVAL;
    }
    struct rf_exclusive *exclusive = receiver->exclusive;
    struct rf_slice input = rf_slice(data, size);
    while (receiver->code == 0) {
        const int event = rf_parser_next(&receiver->parser, &input);
        if (event <= RF_PARSED_NOTHING) {
            receiver->code = event;
            break;
        }
        (void)pthread_mutex_lock(&exclusive->mutex);
        if (event == RF_PARSED_TICKET) {
            begin_message(receiver);
        } else if (event == RF_PARSED_ENTRY && receiver->arrival != 0) {
            install(receiver);
        }
        (void)pthread_mutex_unlock(&exclusive->mutex);
        receiver->is_complete = event == RF_PARSED_END;
    }
    return receiver->code;
}

int regfast_receiver_finish(struct regfast_receiver *receiver, const char **ret_reply)
{
    if (receiver == NULL || ret_reply == NULL) {
        return -EINVAL;
    }
    struct rf_exclusive *exclusive = receiver->exclusive;
    const bool is_complete = receiver->is_complete && receiver->code == 0;
    enum rf_reply reply = is_complete ? receiver->reply : RF_REPLY_RETRY;
    (void)pthread_mutex_lock(&exclusive->mutex);
    if (receiver->arrival != 0) {
        reply = rf_receive_end(&exclusive->holding, receiver->arrival, is_complete, rf_clock_ns());
        exclusive->status.transfers_received +=
            reply == RF_REPLY_OK && receiver->parser.ticket.kind == RF_MESSAGE_TRANSFER;
        wake(exclusive);
    }
    if (receiver->code == RF_EDENIED) {
        reply = RF_REPLY_DENIED;
        report_message(exclusive, "message_refused", "",
                       "a wrong proof; give all members the same secret");
    } else if (receiver->code == RF_EMALFORMED || reply == RF_REPLY_INVALID) {
        reply = RF_REPLY_INVALID;
        report_message(exclusive, "message_refused", "", "it is malformed, or for another group");
    }
    (void)pthread_mutex_unlock(&exclusive->mutex);
    rf_parser_fini(&receiver->parser);
    free(receiver);
    *ret_reply = rf_reply_word(reply);
    return rf_reply_http_status(reply);
}

/* ---- options ---- */

static int check_secret(const char *name, const char *secret, struct rf_error *err)
{
    const size_t size = secret == NULL ? SECRET_SIZE_MIN : strlen(secret);
    if (size < SECRET_SIZE_MIN || size > SECRET_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "exclusive: %s of %zu bytes, allowed %d..%d", name, size,
                            SECRET_SIZE_MIN, SECRET_SIZE_MAX);
    }
    return 0;
}

static int check_options(const struct regfast_register_options *options,
                         const struct regfast_exclusive_options *exclusive, struct rf_error *err)
{
    struct rf_placement_spec spec = {0};
    if (exclusive->pack == NULL || exclusive->install == NULL || exclusive->drop == NULL ||
        exclusive->send == NULL) {
        return rf_error_set(err, -EINVAL,
                            "exclusive: `pack`, `install`, `drop` and `send` are required");
    }
    if (options->lease == NULL) {
        return rf_error_set(err, -EINVAL, "exclusive: it needs a lease; set the option `lease`");
    }
    if (options->handover_send != NULL || options->slow_start_ms > 0) {
        return rf_error_set(err, -EINVAL, "exclusive with %s: choose one of them",
                            options->slow_start_ms > 0 ? "slow start" : "the best-effort handover");
    }
    if (options->placement != NULL &&
        rf_placement_spec_parse(options->placement, &spec, NULL) == 0 &&
        !rf_placement_is_by_id(spec.placement)) {
        return rf_error_set(err, -EINVAL, "exclusive: placement %s, allowed v2, crc32",
                            RF_QUOTED(options->placement));
    }
    if (exclusive->first_copy > 1) {
        return rf_error_set(err, -EINVAL, "exclusive: first_copy %llu, allowed 0, 1",
                            (unsigned long long)exclusive->first_copy);
    }
    const int code = check_secret("secret", exclusive->secret, err);
    return code < 0 ? code : check_secret("second_secret", exclusive->second_secret, err);
}

/* ---- for the registration ---- */

static void copy_options(struct rf_exclusive *exclusive,
                         const struct regfast_exclusive_options *options)
{
    exclusive->options = *options;
    exclusive->options.secret =
        strcpy(exclusive->secrets[0], options->secret != NULL ? options->secret : "");
    if (options->second_secret != NULL) {
        exclusive->options.second_secret = strcpy(exclusive->secrets[1], options->second_secret);
    }
    exclusive->log = (struct rf_log){.level_max = RF_LOG_WARN,
                                     .write = options->log != NULL ? write_log : NULL,
                                     .context = &exclusive->options};
}

int rf_exclusive_new(const struct regfast_register_options *options, struct rf_runner *runner,
                     struct rf_exclusive **ret_exclusive, struct rf_error *err)
{
    if (check_options(options, options->exclusive, err) < 0) {
        return -EINVAL;
    }
    struct rf_exclusive *exclusive = calloc(1, sizeof(*exclusive));
    if (exclusive == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    copy_options(exclusive, options->exclusive);
    exclusive->watch = options->handover_watch;
    (void)sem_init(&exclusive->has_work, 0, 0);        /* cannot fail with these arguments */
    (void)pthread_mutex_init(&exclusive->mutex, NULL); /* nor this */
    rf_gate_init(&exclusive->gate, &exclusive->has_work);
    exclusive->runner = runner;
    const uint64_t limit_ns = rf_runner_lock(runner)->options.limit_ns;
    rf_runner_unlock(runner);
    struct rf_holding *holding = &exclusive->holding;
    *holding =
        (struct rf_holding){.limit_ns = limit_ns,
                            .effects = {exclusive, admit, delay, find_request, forget_changes, drop,
                                        reset, send_message, cancel, report_transfer}};
    (void)snprintf(holding->group, sizeof(holding->group), "%s", exclusive->watch->group);
    (void)snprintf(holding->self.id, sizeof(holding->self.id), "%s",
                   options->id != NULL ? options->id : "");
    bool has_memory = rf_holding_init(holding);
    for (size_t i = 0; i < 2; i++) {
        exclusive->copies[i].record =
            rf_hazard_record_acquire(rf_replica_views(exclusive->watch->replica));
        has_memory &= exclusive->copies[i].record != NULL;
    }
    if (!has_memory) {
        rf_exclusive_free(exclusive);
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    *ret_exclusive = exclusive;
    return 0;
}

int rf_exclusive_start(struct rf_exclusive *exclusive, struct rf_lease_renewer *lease,
                       struct rf_error *err)
{
    if (exclusive->options.secret[0] == '\0' && rf_lease_renewer_is_secured(lease)) {
        return rf_error_set(err, -EINVAL,
                            "exclusive: no secret, but this member uses a token or TLS; give all "
                            "members of the group one secret of at least %d bytes",
                            SECRET_SIZE_MIN);
    }
    exclusive->holding.self.instance = rf_lease_renewer_instance(lease);
    void *(*const functions[])(void *) = {follow_watch, run_steps};
    for (; exclusive->threads_count < 2; exclusive->threads_count++) {
        const size_t i = exclusive->threads_count;
        const int code = rf_thread_start(&exclusive->threads[i], functions[i], exclusive);
        if (code < 0) {
            return rf_error_set(err, code, "no thread for handover: %s", rf_strerror(code));
        }
    }
    return 0;
}

struct regfast_watch *rf_exclusive_watch(const struct rf_exclusive *exclusive)
{
    return exclusive->watch;
}

int rf_exclusive_acquire(struct rf_exclusive *exclusive, const void *key, size_t key_size,
                         uint32_t timeout_ms, struct regfast_permit **ret_permit)
{
    return rf_gate_acquire(&exclusive->gate, key, key_size, timeout_ms, ret_permit);
}

void rf_exclusive_get_status(struct rf_exclusive *exclusive,
                             struct regfast_exclusive_status *ret_status)
{
    (void)pthread_mutex_lock(&exclusive->mutex);
    *ret_status = exclusive->status;
    ret_status->pending_share = rf_membership_pending_share(&exclusive->holding);
    (void)pthread_mutex_unlock(&exclusive->mutex);
}

bool rf_exclusive_is_moving(struct rf_exclusive *exclusive)
{
    return exclusive != NULL && atomic_load(&exclusive->is_moving);
}

bool rf_exclusive_stop(struct rf_exclusive *exclusive)
{
    if (exclusive == NULL) {
        return false;
    }
    atomic_store(&exclusive->is_stopping, true);
    wake(exclusive);
    while (exclusive->threads_count > 0) {
        (void)pthread_join(exclusive->threads[--exclusive->threads_count], NULL);
    }
    (void)pthread_mutex_lock(&exclusive->mutex);
    RF_LIST_EACH(sender, &exclusive->senders, struct rf_sender, link) {
        atomic_store(&sender->is_canceled, true);
    }
    const bool has_lost_keys = exclusive->holding.has_lost_keys;
    (void)pthread_mutex_unlock(&exclusive->mutex);
    return has_lost_keys;
}

void rf_exclusive_free(struct rf_exclusive *exclusive)
{
    if (exclusive == NULL) {
        return;
    }
    (void)rf_exclusive_stop(exclusive);
    for (struct rf_sender *sender;
         (sender = RF_LIST_POP(&exclusive->senders, struct rf_sender, link)) != NULL;) {
        rf_sender_free(sender);
    }
    for (size_t i = 0; i < 2; i++) {
        if (exclusive->copies[i].record != NULL) {
            release_copy(&exclusive->copies[i]);
            rf_hazard_record_release(exclusive->copies[i].record);
        }
    }
    rf_holding_fini(&exclusive->holding);
    rf_gate_fini(&exclusive->gate);
    (void)pthread_mutex_destroy(&exclusive->mutex);
    (void)sem_destroy(&exclusive->has_work);
    explicit_bzero(exclusive->secrets, sizeof(exclusive->secrets));
    free(exclusive);
}
