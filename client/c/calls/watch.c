/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "client/c/calls/request.h"
#include "client/c/connection/watches.h"
#include "client/c/replica/tracker.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"
#include "core/base/text.h"

static int start_watch(struct regfast_client *client, const char *group,
                       const struct regfast_watch *inherited, struct regfast_watch **ret_watch,
                       char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {};
    struct rf_request request = {
        .op = RF_WIRE_WATCH, .client = client, .ret = ret_watch, .group = group};
    int code = rf_request_enter(&request, &err);
    if (code == 0) {
        code = rf_client_watch_new(client, group, inherited, ret_watch, &err);
        rf_client_leave(client);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_watch(struct regfast_client *client, const char *group,
                  struct regfast_watch **ret_watch, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    return start_watch(client, group, nullptr, ret_watch, errbuf, errbuf_size);
}

int regfast_watch_after_fork(struct regfast_client *client, const struct regfast_watch *inherited,
                             struct regfast_watch **ret_watch, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    if (inherited == nullptr || !rf_replica_is_inherited(inherited->replica)) {
        struct rf_error err;
        const int code = rf_error_set(
            &err, -EINVAL, "the watch is NULL or not from a parent process: use regfast_watch");
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    return start_watch(client, inherited->group, inherited, ret_watch, errbuf, errbuf_size);
}

void regfast_watch_close(struct regfast_watch *watch)
{
    RF_DEFER_CANCELLATION();
    if (watch == nullptr) {
        return;
    }
    struct regfast_client *client = watch->client;
    if (rf_client_enter(client, UINT64_MAX, nullptr) < 0) {
        return; /* a background client is unusable in a forked child */
    }
    rf_client_watch_end(watch);
    rf_client_leave(client);
    rf_client_watch_free(watch);
}

/* ---- queries ---- */

static void get_status(struct regfast_watch *watch, struct regfast_watch_status *ret_status)
{
    rf_replica_status(watch->replica, rf_clock_ns(),
                      RF_STALE_HEARTBEATS * watch->client->session.heartbeat_ns, ret_status);
}

/* Call before taking the replica's mutex, which may be locked for ever in a forked child. */
static int check_watch(const struct regfast_watch *watch, const void *ret, struct rf_error *err)
{
    if (watch == nullptr || ret == nullptr) {
        return rf_error_set(err, -EINVAL, "%s is NULL",
                            watch == nullptr ? "the watch" : "the pointer to the result");
    }
    return rf_replica_is_inherited(watch->replica) ? REGFAST_EFORKED : 0;
}

int regfast_watch_status(struct regfast_watch *watch, struct regfast_watch_status *ret_status)
{
    const int code = check_watch(watch, ret_status, nullptr);
    if (code < 0 || ret_status->size < RF_WATCH_STATUS_SIZE_MIN) {
        return code < 0 ? code : -EINVAL;
    }
    struct regfast_watch_status status = {.size = ret_status->size};
    get_status(watch, &status);
    memset(ret_status, 0, status.size);
    memcpy(ret_status, &status, MIN(status.size, sizeof(status)));
    return 0;
}

int regfast_watch_members(struct regfast_watch *watch, struct regfast_member_list **ret_list,
                          char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {};
    int code = check_watch(watch, ret_list, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = rf_replica_members(watch->replica, ret_list, &err);
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_reader_new(struct regfast_watch *watch, struct regfast_reader **ret_reader,
                       char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {};
    int code = check_watch(watch, ret_reader, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = rf_replica_reader_new(watch->replica, ret_reader);
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_tracker_new(struct regfast_watch *watch, const char *id,
                        struct regfast_tracker **ret_tracker, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    const size_t id_size = id == nullptr ? 0 : strlen(id);
    int code = id_size < 1 || id_size > RF_NAME_SIZE_MAX
                   ? rf_error_set(&err, -EINVAL, "id of %zu bytes: allowed 1..%d", id_size,
                                  RF_NAME_SIZE_MAX)
                   : check_watch(watch, ret_tracker, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = rf_tracker_new(watch->replica, id, ret_tracker);
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

static uint64_t count_updates(struct regfast_watch *watch)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    get_status(watch, &status);
    return status.updates;
}

/* The caller holds the client's lock. */
static int report_no_update(struct regfast_watch *watch, struct rf_error *err)
{
    if (watch->is_refused) {
        watch->is_refusal_new = false;
        return rf_error_set(err, watch->refusal.code, "%s", watch->refusal.text);
    }
    const struct rf_error *failure = &watch->client->failure;
    const char *why = rf_replica_refusal(watch->replica);
    const char *what = "; not applied: ";
    char quoted[RF_QUOTE_SIZE];
    if (why[0] == '\0') {
        why = failure->code < 0 ? failure->text : "";
        what = failure->code < 0 ? "; the last failure: " : "";
    }
    return rf_error_set(err, -ETIMEDOUT, "watch of group %s: no update in time%s%s",
                        rf_text_quote(watch->group, quoted), what, why);
}

static int wait_for_update(struct regfast_watch *watch, uint64_t updates_seen, uint64_t deadline_ns,
                           struct rf_error *err)
{
    struct regfast_client *client = watch->client;
    int code = rf_client_enter(client, deadline_ns, err);
    bool is_late = false;
    while (code == 0 && count_updates(watch) == updates_seen && !is_late &&
           !watch->is_refusal_new) {
        code = rf_client_wait_change(client, deadline_ns, err);
        is_late = rf_clock_ns() >= deadline_ns;
    }
    const bool is_changed = count_updates(watch) != updates_seen;
    if (code == 0) {
        code = is_changed ? 0 : report_no_update(watch, err);
        rf_client_leave(client);
    } else if (code == -ETIMEDOUT && is_changed) {
        code = 0; /* reading the status needs no lock */
    }
    return code;
}

/* Holds a reference, because the watch is also read while another thread has the lock. */
static int wait_in_use(struct regfast_watch *watch, uint64_t updates_seen, uint64_t deadline_ns,
                       struct rf_error *err)
{
    struct regfast_client *client = watch->client;
    int code = rf_client_ref(client, err);
    if (code == 0) {
        code = wait_for_update(watch, updates_seen, deadline_ns, err);
        rf_client_unref(client);
    }
    return code;
}

int regfast_watch_wait(struct regfast_watch *watch, uint64_t updates_seen, uint32_t timeout_ms,
                       char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    int code = check_watch(watch, &err, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = wait_in_use(watch, updates_seen, rf_clock_ns() + timeout_ms * RF_MS, &err);
    return rf_client_report(code, &err, errbuf, errbuf_size);
}
