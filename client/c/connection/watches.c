/* SPDX-License-Identifier: MIT */
#include "client/c/connection/watches.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/c/replica/tracker.h"
#include "core/base/assert.h"
#include "core/base/backoff.h"
#include "core/base/clock.h"
#include "core/base/text.h"

static struct regfast_watch *first(const struct regfast_client *client)
{
    return RF_LIST_FIRST(&client->watches.list, struct regfast_watch, link);
}

static struct regfast_watch *next(const struct regfast_watch *watch)
{
    return RF_LIST_NEXT(watch, struct regfast_watch, link);
}

/*
 * Counts from the sending of a heartbeat, not from its reply: after a pause of this process, the
 * socket may contain old replies and pages.
 */
static void renew(struct regfast_watch *watch)
{
    const struct rf_session *session = &watch->client->session;
    const uint64_t until_ns = session->confirmed_ns + RF_STALE_HEARTBEATS * session->heartbeat_ns;
    rf_replica_renew(watch->replica, watch->state == RF_CLUSTER_CURRENT ? until_ns : 0);
}

/* Call after anything that may have begun the work on a table. */
static void schedule_build(struct regfast_watch *watch, uint64_t now_ns)
{
    if (watch->client->watches.build_ns == 0 && rf_replica_is_building(watch->replica)) {
        watch->client->watches.build_ns = now_ns;
    }
}

static void schedule_tidy(struct regfast_client *client, uint64_t now_ns)
{
    client->watches.page_ns = now_ns;
    client->watches.tidy_ns = now_ns + RF_TIDY_FIRST_MS * RF_MS;
}

/* ---- coalescing ---- */

static int flush(struct regfast_watch *watch, uint64_t now_ns, struct rf_error *err)
{
    const int code = rf_replica_flush(watch->replica, now_ns, err);
    watch->is_deferred = false;
    watch->client->is_changed |= code != 0;
    schedule_build(watch, now_ns);
    renew(watch);
    return code < 0 ? code : 0;
}

/* The watches that are pausing divide one share of the time among themselves. */
static int flush_and_pause(struct regfast_watch *watch, uint64_t now_ns, struct rf_error *err)
{
    const uint64_t before_ns = rf_clock_thread_ns();
    const int code = flush(watch, now_ns, err);
    const uint64_t cost_ns = rf_clock_thread_ns() - before_ns;
    uint64_t count = 1;
    for (struct regfast_watch *other = first(watch->client); other != nullptr;
         other = next(other)) {
        count += other->ready_ns > now_ns;
    }
    watch->ready_ns = rf_pace_ns(watch->ready_ns, rf_clock_ns(), count * cost_ns);
    return code;
}

int rf_client_watches_publish(struct regfast_client *client, struct rf_error *err)
{
    const uint64_t now_ns = rf_clock_ns();
    if (now_ns < client->watches.publish_ns) {
        return 0;
    }
    uint64_t next_ns = UINT64_MAX;
    int code = 0;
    for (struct regfast_watch *watch = first(client); watch != nullptr && code == 0;
         watch = next(watch)) {
        if (watch->is_deferred && watch->ready_ns <= now_ns) {
            code = flush_and_pause(watch, now_ns, err);
        } else if (watch->is_deferred) {
            next_ns = rf_earlier(next_ns, watch->ready_ns);
        }
    }
    client->watches.publish_ns = next_ns == UINT64_MAX ? 0 : next_ns;
    return code;
}

static int defer(struct regfast_watch *watch, const struct rf_wire_watch_reply *page,
                 uint64_t now_ns, struct rf_error *err)
{
    uint64_t *publish_ns = &watch->client->watches.publish_ns;
    const uint64_t due_ns = MAX(watch->ready_ns, now_ns);
    *publish_ns = *publish_ns == 0 ? due_ns : rf_earlier(*publish_ns, due_ns);
    watch->is_deferred = true;
    return rf_replica_defer(watch->replica, page, now_ns, err);
}

/* ---- refusals ---- */

static void begin_round(struct regfast_watch *watch, uint64_t now_ns)
{
    watch->misses_left = rf_client_round_size(watch->client);
    watch->round_ns = now_ns;
}

/* Counts a registry that has refused the watch or could not be reached. */
static void miss(struct regfast_watch *watch, const struct rf_error *why, uint64_t now_ns)
{
    struct regfast_client *client = watch->client;
    if (rf_is_refusal(why->code)) {
        if (watch->refusal.code == 0) {
            begin_round(watch, now_ns);
        }
        watch->refusal = *why;
    }
    if (watch->refusal.code == 0 || (watch->misses_left > 0 && --watch->misses_left > 0)) {
        return;
    }
    rf_replica_set_error(watch->replica, watch->refusal.code);
    renew(watch);
    if (!watch->is_refused) {
        watch->is_refused = watch->is_refusal_new = true;
        if (client->lock != nullptr) {
            rf_lock_notify_change(client->lock);
        }
    }
}

void rf_client_watches_missed(struct regfast_client *client, uint64_t now_ns)
{
    for (struct regfast_watch *watch = first(client); watch != nullptr; watch = next(watch)) {
        miss(watch, &client->failure, now_ns);
    }
}

/* Returns the code of `err` if another registry is to be tried, otherwise 0. */
static int on_denied(struct regfast_watch *watch, uint64_t now_ns, struct rf_error *err)
{
    struct regfast_client *client = watch->client;
    if (rf_credentials_has_new_token(&client->credentials)) {
        return RF_EUNAVAILABLE;
    }
    (void)flush(watch, now_ns, nullptr); /* the next request repeats it */
    rf_replica_disconnected(watch->replica);
    watch->is_denied = true;
    if (watch->is_refused && now_ns - watch->round_ns >= RF_REGISTRY_AVOID_MS * RF_MS) {
        begin_round(watch, now_ns);
    }
    rf_credentials_explain(&client->credentials, err);
    struct rf_error why = *err;
    (void)rf_error_prefix(&why, why.code, "%s", client->registry->text);
    miss(watch, &why, now_ns);
    return watch->misses_left > 0 ? why.code : 0;
}

static void on_accepted(struct regfast_watch *watch)
{
    watch->refusal.code = 0;
    watch->is_denied = watch->is_refused = watch->is_refusal_new = false;
    rf_replica_set_error(watch->replica, 0);
}

/* ---- on a connection ---- */

static int begin(struct regfast_watch *watch, uint64_t now_ns, struct rf_error *err)
{
    struct regfast_client *client = watch->client;
    RF_ASSERT(client->up_ns != 0 && (!watch->is_begun || watch->is_denied));
    struct rf_wire_watch_request request = {.group = rf_slice_text(watch->group)};
    rf_replica_resume(watch->replica, &request.instance, &request.version);
    int code = rf_session_watch(&client->session, now_ns, &request, watch, err);
    if (code < 0) {
        return code;
    }
    watch->is_begun = true;
    watch->is_denied = false;
    watch->retry_ns = 0;
    watch->state = RF_CLUSTER_CURRENT;
    rf_replica_connected(watch->replica, client->registry->text);
    return 0;
}

int rf_client_watches_begin(struct regfast_client *client, uint64_t now_ns, struct rf_error *err)
{
    int code = 0;
    for (struct regfast_watch *watch = first(client); watch != nullptr && code == 0;
         watch = next(watch)) {
        code = begin(watch, now_ns, err);
    }
    return code;
}

void rf_client_watches_lost(struct regfast_client *client)
{
    RF_ASSERT(client->up_ns == 0);
    client->watches.publish_ns = 0;
    for (struct regfast_watch *watch = first(client); watch != nullptr; watch = next(watch)) {
        if (watch->is_begun) {
            (void)flush(watch, rf_clock_ns(), nullptr); /* the next connection repeats it */
            rf_replica_disconnected(watch->replica);
            watch->is_begun = false;
        }
    }
}

/* Errors: RF_EUNAVAILABLE another registry may be in a better state. */
static int on_state(struct regfast_client *client, enum rf_cluster_state state, uint64_t now_ns,
                    struct rf_error *err)
{
    if (state == RF_CLUSTER_CURRENT ||
        !rf_registries_mark_state(&client->registries, client->registry, state, now_ns)) {
        return 0;
    }
    return rf_error_set(err, RF_EUNAVAILABLE, "this registry is %s", rf_cluster_state_name(state));
}

static int apply_page(struct regfast_watch *watch, const struct rf_wire_watch_reply *page,
                      uint64_t now_ns, struct rf_error *err)
{
    if (watch->state == RF_CLUSTER_STALE) {
        return rf_replica_stale_page(watch->replica, page, now_ns, err);
    }
    if (watch->state == RF_CLUSTER_CURRENT && rf_replica_can_defer(watch->replica, page) &&
        !rf_trackers_would_miss(watch->replica, page)) {
        return defer(watch, page, now_ns, err);
    }
    const int code = flush(watch, now_ns, err);
    if (code < 0) {
        return code;
    }
    return rf_replica_page(watch->replica, page, now_ns, err);
}

/* The connection stays open, so that the client's calls and other watches go on. */
static void on_oversized(struct regfast_watch *watch, uint64_t now_ns)
{
    watch->retry_ns =
        now_ns + rf_backoff_ns(watch->oversized_count++, RF_OVERSIZED_MS_MIN * RF_MS,
                               RF_OVERSIZED_MS_MAX * RF_MS, &watch->client->registries.random);
}

static int on_page(struct regfast_watch *watch, const struct rf_session_event *event,
                   uint64_t now_ns, struct rf_error *err)
{
    struct regfast_client *client = watch->client;
    struct rf_wire_watch_reply page;
    RF_ASSERT(watch->is_begun);
    if (watch->retry_ns != 0) {
        return 0;
    }
    if (!rf_wire_is_answer(event->header.status)) {
        const int code = rf_session_read_error(&event->header, event->payload, err);
        return rf_is_refusal(code) ? on_denied(watch, now_ns, err) : code;
    }
    if (watch->refusal.code != 0) {
        on_accepted(watch);
    }
    /* The copy stays current while the others are tried, as it does if a registry is silent. */
    const enum rf_cluster_state state = rf_session_state_of(event->header.status);
    int code = on_state(client, state, now_ns, err);
    if (code < 0) {
        return code;
    }
    watch->state = state;
    if (watch->state != RF_CLUSTER_CURRENT) {
        renew(watch); /* before readers can see the page */
    }
    if (watch->state != RF_CLUSTER_CURRENT && (code = flush(watch, now_ns, err)) < 0) {
        return code;
    }
    rf_replica_set_state(watch->replica, watch->state);
    code = rf_wire_watch_reply_decode(event->payload, event->header.payload_size, &page, err);
    if (code < 0) {
        return code;
    }
    if (watch->state != RF_CLUSTER_STALE && !rf_replica_can_apply(watch->replica, &page)) {
        return rf_error_set(err, RF_EUNAVAILABLE,
                            "this registry is no longer stale: resynchronizing");
    }
    code = apply_page(watch, &page, now_ns, err);
    if (code == 1) {
        client->is_changed = true;
        watch->oversized_count = 0;
    }
    if (code >= 0) {
        return 0;
    }
    client->is_changed = true;
    if (code == RF_ELIMIT) {
        on_oversized(watch, now_ns);
        return 0;
    }
    if (code == RF_EUNAVAILABLE && watch->state != RF_CLUSTER_CURRENT) {
        return 0; /* on_state has tried the other registries */
    }
    if (code == RF_EUNAVAILABLE) {
        /* This registry is missing members. Try the others before accepting its view. */
        return rf_registries_mark_incomplete(&client->registries, client->registry, now_ns) ? code
                                                                                            : 0;
    }
    return code;
}

/* Pages report each change of state at once. A heartbeat is the time to look for a better one. */
static int on_heartbeat(struct regfast_client *client, uint64_t now_ns, struct rf_error *err)
{
    enum rf_cluster_state worst = RF_CLUSTER_CURRENT;
    bool has_waited = false;
    for (struct regfast_watch *watch = first(client); watch != nullptr; watch = next(watch)) {
        worst = MAX(watch->state, worst);
        rf_replica_heartbeat(watch->replica, now_ns);
        schedule_build(watch, now_ns);
        has_waited |= rf_replica_wait_for_members(watch->replica, client->session.heartbeat_ns / 2);
        renew(watch);
        if (watch->retry_ns != 0 && now_ns >= watch->retry_ns) { /* at the next registry */
            return rf_error_set(err, RF_EUNAVAILABLE, "group %s was too large here",
                                RF_QUOTED(watch->group));
        }
        const int code = watch->is_denied ? begin(watch, now_ns, err) : 0;
        if (code < 0) {
            return code;
        }
    }
    if (has_waited) { /* the others are tried once more before its list is accepted */
        return rf_error_set(err, RF_EUNAVAILABLE, "this registry is alone, and lacks members");
    }
    return on_state(client, worst, now_ns, err);
}

void rf_client_watches_tidy(struct regfast_client *client, uint64_t now_ns)
{
    if (client->watches.tidy_ns == 0 || now_ns < client->watches.tidy_ns) {
        return;
    }
    for (struct regfast_watch *watch = first(client); watch != nullptr; watch = next(watch)) {
        rf_replica_tidy(watch->replica, now_ns);
        schedule_build(watch, now_ns);
    }
    const uint64_t pause_ns = now_ns - client->watches.page_ns;
    client->watches.tidy_ns = pause_ns < client->session.heartbeat_ns / 2 ? now_ns + pause_ns : 0;
}

void rf_client_watches_build(struct regfast_client *client, uint64_t now_ns)
{
    if (client->watches.build_ns == 0 || now_ns < client->watches.build_ns) {
        return;
    }
    struct regfast_watch *watch = first(client);
    while (watch != nullptr && !rf_replica_is_building(watch->replica)) {
        watch = next(watch);
    }
    if (watch == nullptr) {
        client->watches.build_ns = 0;
        return;
    }
    rf_replica_build(watch->replica, now_ns);
    rf_list_remove(&client->watches.list, &watch->link); /* the watches take turns */
    rf_list_append(&client->watches.list, &watch->link);
    if (!rf_replica_is_building(watch->replica)) {
        schedule_tidy(client, now_ns);
    }
    client->watches.build_ns = rf_clock_ns() + RF_BUILD_PAUSE_MS * RF_MS;
}

int rf_client_watches_event(struct regfast_client *client, const struct rf_session_event *event,
                            uint64_t now_ns, struct rf_error *err)
{
    RF_ASSERT(client->up_ns != 0);
    RF_ASSERT(event->type != RF_SESSION_REPLY);
    if (event->type == RF_SESSION_HEARTBEAT) {
        return on_heartbeat(client, now_ns, err);
    }
    struct regfast_watch *watch = event->token;
    schedule_tidy(client, now_ns);
    const int code = on_page(watch, event, now_ns, err);
    schedule_build(watch, now_ns);
    renew(watch);
    return code < 0 ? rf_error_prefix(err, code, "watch of group %s", RF_QUOTED(watch->group))
                    : code;
}

/* ---- opening and closing ---- */

int rf_client_watch_new(struct regfast_client *client, const char *group,
                        const struct regfast_watch *inherited, struct regfast_watch **ret_watch,
                        struct rf_error *err)
{
    if (client->watches.count == REGFAST_WATCHES_MAX) {
        return rf_error_set(err, RF_ELIMIT, "a client can watch at most %d groups",
                            REGFAST_WATCHES_MAX);
    }
    struct regfast_watch *watch = calloc(1, sizeof(*watch));
    if (watch == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a watch");
    }
    int code = rf_replica_new(group, &watch->replica, err);
    if (code == 0) {
        rf_replica_set_size_max(watch->replica, client->max_copy_memory);
    }
    if (code == 0 && inherited != nullptr) {
        code = rf_replica_copy_inherited(watch->replica, inherited->replica, err);
    }
    if (code < 0) {
        rf_client_watch_free(watch);
        return code;
    }
    watch->client = client;
    strcpy(watch->group, group);
    rf_list_append(&client->watches.list, &watch->link);
    client->watches.count++;
    if (client->up_ns != 0) {
        struct rf_error unused;
        uint64_t now_ns = rf_clock_ns();
        if (begin(watch, now_ns, &unused) < 0) {
            client->watches.is_incomplete = true; /* forces a reconnect */
        }
    }
    *ret_watch = watch;
    return 0;
}

int rf_watch_check_background(const struct regfast_watch *watch, const char *option,
                              const char *group, struct rf_error *err)
{
    if (rf_replica_is_inherited(watch->replica)) {
        return rf_error_set(err, REGFAST_EFORKED,
                            "%s belongs to the parent process: create another one", option);
    }
    if (watch->client->lock == nullptr) {
        return rf_error_set(err, -EINVAL, "%s: open its client with the option background", option);
    }
    if (group != nullptr && strcmp(watch->group, group) != 0) {
        return rf_error_set(err, -EINVAL, "%s follows the group %s, expected %s", option,
                            RF_QUOTED(watch->group), RF_QUOTED(group));
    }
    return 0;
}

void rf_client_watch_end(struct regfast_watch *watch)
{
    struct regfast_client *client = watch->client;
    rf_list_remove(&client->watches.list, &watch->link);
    RF_ASSERT(client->watches.count > 0);
    client->watches.count--;
    if (watch->is_begun) {
        rf_session_unwatch(&client->session, watch);
    }
}

void rf_client_watch_free(struct regfast_watch *watch)
{
    rf_replica_free(watch->replica);
    free(watch);
}

void rf_client_watches_free(struct regfast_client *client)
{
    struct regfast_watch *watch;
    while ((watch = first(client)) != nullptr) {
        rf_list_remove(&client->watches.list, &watch->link);
        rf_client_watch_free(watch);
    }
    client->watches = (struct rf_client_watches){};
}
