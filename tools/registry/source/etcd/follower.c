/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/etcd/follower.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/base/clock.h"
#include "core/base/text.h"

enum {
    PAGE_SIZE_MAX = 2000, /* keys; a page that is too large for the client is halved */
    PAGE_TIMEOUT_MS = 5000,
    PROOF_INTERVAL_MS = 2000,
    /* etcd 3.5.16 and 3.5.30 drop a progress request while the watch catches up, as each new one
     * does for up to 100 ms. */
    PROGRESS_RETRY_MS = 100,
    BACKOFF_MS_MIN = 50,
    BACKOFF_MS_MAX = 2000,
    BOUND_SIZE = RF_ETCD_PREFIX_SIZE_MAX + 2,
};

/* The keys under the prefix range from PREFIX/ to before PREFIX0. */
static ProtobufCBinaryData bound(const struct rf_etcd_follower *follower, char last,
                                 char buffer[BOUND_SIZE])
{
    (void)snprintf(buffer, BOUND_SIZE, "%s%c", follower->config.prefix, last);
    return rf_etcd_bytes(rf_slice_text(buffer));
}

static void restart(struct rf_etcd_follower *follower, const struct rf_error *failure)
{
    rf_etcd_call_cancel(follower->read);
    rf_etcd_call_cancel(follower->watch);
    follower->read = follower->watch = NULL;
    follower->proven_ns = 0;
    follower->progress_ns = UINT64_MAX;
    const uint64_t half_ns = follower->backoff_ms * RF_MS / 2;
    follower->next_ns = rf_clock_ns() + half_ns + rf_random_below(&follower->random, half_ns);
    follower->backoff_ms =
        follower->backoff_ms < BACKOFF_MS_MAX / 2 ? 2 * follower->backoff_ms : BACKOFF_MS_MAX;
    follower->config.failed(follower->config.context, failure);
}

/* For a failure that the client has not seen. The next endpoint also gets a new auth token. */
static void give_up(struct rf_etcd_follower *follower, struct rf_error *err)
{
    struct rf_etcd_client *client = follower->config.client;
    (void)rf_error_prefix(err, err->code, "%s", rf_etcd_client_endpoint(client));
    restart(follower, err);
    rf_etcd_client_rotate(client, "the watch of the registry has failed");
}

static void on_failure(struct rf_etcd_follower *follower, const struct rf_error *failure)
{
    restart(follower, failure);
    const int code = failure->code;
    const bool has_rotated =
        code == RF_EUNAVAILABLE || code == RF_ETLS || code == RF_EMALFORMED || code == -ETIMEDOUT;
    if (!has_rotated) { /* such as after a status from a server that is not etcd */
        rf_etcd_client_rotate(follower->config.client, "the watch of the registry has failed");
    }
}

static void fail_memory(struct rf_etcd_follower *follower)
{
    restart(follower, &(struct rf_error){-ENOMEM, "out of memory"});
}

/* ---- the watch ---- */

static int describe_cancel(const Etcd__WatchResponse *response, struct rf_error *err)
{
    char reason[RF_ERROR_TEXT_SIZE / 2] = "its revision is compacted";
    if (response->cancel_reason.len > 0) {
        const size_t size = response->cancel_reason.len;
        (void)snprintf(reason, sizeof(reason), "%.*s",
                       (int)(size < sizeof(reason) ? size : sizeof(reason)),
                       response->cancel_reason.data);
        rf_text_clean(reason);
    }
    return rf_error_set(err, RF_EUNAVAILABLE, "the watch was canceled: %s", reason);
}

static void on_watch(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_follower *follower = context;
    const Etcd__WatchResponse *response = message;
    struct rf_error err = {0};
    if (failure != NULL) {
        follower->watch = NULL;
        on_failure(follower, failure);
    } else if ((response->canceled
                    ? describe_cancel(response, &err)
                    : rf_etcd_store_apply_events(follower->config.store, follower->list_revision,
                                                 response, &err)) < 0) {
        give_up(follower, &err);
    } else if (response->created) {
        follower->next_ns = 0;
    } else if (response->n_events == 0 && follower->answered.sent_ns != 0 &&
               response->header != NULL &&
               response->header->revision >= follower->answered.revision) {
        follower->proven_ns = follower->answered.sent_ns;
        follower->progress_ns = UINT64_MAX;
        follower->deadline_ns = rf_clock_ns() + RF_ETCD_STALE_MS * RF_MS;
        follower->backoff_ms = BACKOFF_MS_MIN;
    }
}

/* It starts at the list's revision, not after it: etcd 3.4 drops a deletion from a watch that
 * starts exactly at a compaction, and only this way is that deletion already in the list. */
static void start_watch(struct rf_etcd_follower *follower)
{
    char first[BOUND_SIZE];
    char end[BOUND_SIZE];
    Etcd__WatchCreate create = ETCD__WATCH_CREATE__INIT;
    create.key = bound(follower, '/', first);
    create.range_end = bound(follower, '0', end);
    create.start_revision = follower->list_revision;
    Etcd__WatchRequest request = ETCD__WATCH_REQUEST__INIT;
    request.kind_case = ETCD__WATCH_REQUEST__KIND_CREATE;
    request.create = &create;
    follower->answered = (struct rf_etcd_read){0};
    follower->next_ns = UINT64_MAX; /* until it is created */
    follower->deadline_ns = rf_clock_ns() + RF_ETCD_STALE_MS * RF_MS;
    follower->watch = rf_etcd_call_start(follower->config.client, RF_ETCD_WATCH, &request.base, 0,
                                         on_watch, follower);
    if (follower->watch == NULL) {
        fail_memory(follower);
    }
}

/* ---- the proof: a linearizable read, and then the watch's progress up to its revision ---- */

static void on_proof(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_follower *follower = context;
    const Etcd__RangeResponse *response = message;
    follower->read = NULL;
    if (failure != NULL) {
        on_failure(follower, failure);
        return;
    }
    const int64_t revision = response->header != NULL ? response->header->revision : 0;
    if (revision < follower->pending.revision) {
        struct rf_error err;
        (void)rf_error_set(&err, RF_EUNAVAILABLE, "the revision fell from %" PRId64 " to %" PRId64,
                           follower->pending.revision, revision);
        give_up(follower, &err);
        return;
    }
    follower->answered = (struct rf_etcd_read){follower->pending.sent_ns, revision};
    follower->progress_ns = 0;
}

static void request_progress(struct rf_etcd_follower *follower, uint64_t now_ns)
{
    Etcd__WatchProgress progress = ETCD__WATCH_PROGRESS__INIT;
    Etcd__WatchRequest request = ETCD__WATCH_REQUEST__INIT;
    request.kind_case = ETCD__WATCH_REQUEST__KIND_PROGRESS;
    request.progress = &progress;
    rf_etcd_call_send(follower->watch, &request.base);
    follower->progress_ns = now_ns + PROGRESS_RETRY_MS * RF_MS;
}

static void start_proof(struct rf_etcd_follower *follower, uint64_t now_ns)
{
    char first[BOUND_SIZE];
    Etcd__RangeRequest request = ETCD__RANGE_REQUEST__INIT;
    request.key = bound(follower, '/', first);
    request.count_only = true;
    follower->pending =
        (struct rf_etcd_read){now_ns, rf_etcd_store_revision(follower->config.store)};
    follower->next_ns = now_ns + PROOF_INTERVAL_MS * RF_MS;
    follower->read = rf_etcd_call_start(follower->config.client, RF_ETCD_RANGE, &request.base,
                                        RF_ETCD_STALE_MS, on_proof, follower);
    if (follower->read == NULL) {
        fail_memory(follower);
    }
}

/* ---- the list ---- */

static rf_etcd_callback on_page;

/* The first page is linearizable, and the others are read at its revision. */
static void start_page(struct rf_etcd_follower *follower, ProtobufCBinaryData first)
{
    char end[BOUND_SIZE];
    Etcd__RangeRequest request = ETCD__RANGE_REQUEST__INIT;
    request.key = first;
    request.range_end = bound(follower, '0', end);
    request.limit = follower->page_size;
    request.revision = follower->list_revision;
    follower->read = rf_etcd_call_start(follower->config.client, RF_ETCD_RANGE, &request.base,
                                        PAGE_TIMEOUT_MS, on_page, follower);
    if (follower->read == NULL) {
        fail_memory(follower);
    }
}

static void start_page_after(struct rf_etcd_follower *follower, ProtobufCBinaryData last)
{
    uint8_t *next = calloc(last.len + 1, 1);
    if (next == NULL) {
        fail_memory(follower);
        return;
    }
    memcpy(next, last.data, last.len);
    start_page(follower, (ProtobufCBinaryData){.len = last.len + 1, .data = next});
    free(next);
}

static int apply_page(struct rf_etcd_follower *follower, const Etcd__RangeResponse *page,
                      struct rf_error *err)
{
    if (page->header == NULL || page->header->revision <= 0 ||
        (page->more && (page->n_kvs == 0 || page->kvs[page->n_kvs - 1]->key.len == 0))) {
        return rf_error_set(err, RF_EMALFORMED, "a page of the list is incomplete");
    }
    if (follower->list_revision == 0) {
        follower->list_revision = page->header->revision;
        rf_etcd_store_begin_list(follower->config.store);
    }
    int code = 0;
    for (size_t i = 0; code == 0 && i < page->n_kvs; i++) {
        code = rf_etcd_store_apply(follower->config.store, page->kvs[i], false, err);
    }
    if (code == 0 && !page->more) {
        follower->config.begin_commit(follower->config.context);
        code = rf_etcd_store_commit(follower->config.store, follower->list_revision, err);
    }
    return code;
}

static void on_page(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_follower *follower = context;
    const Etcd__RangeResponse *page = message;
    struct rf_error err = {0};
    follower->read = NULL;
    if (failure != NULL) {
        follower->page_size -= failure->code == RF_ELIMIT ? follower->page_size / 2 : 0;
        on_failure(follower, failure);
    } else if (apply_page(follower, page, &err) < 0) {
        give_up(follower, &err);
    } else if (page->more) {
        start_page_after(follower, page->kvs[page->n_kvs - 1]->key);
    } else {
        follower->config.end_commit(follower->config.context);
        start_watch(follower);
    }
}

void rf_etcd_follower_init(struct rf_etcd_follower *follower,
                           const struct rf_etcd_follower_config *config)
{
    *follower = (struct rf_etcd_follower){
        .config = *config,
        .page_size = PAGE_SIZE_MAX,
        .progress_ns = UINT64_MAX,
        .backoff_ms = BACKOFF_MS_MIN,
        .random = {rf_random_seed()},
    };
}

uint64_t rf_etcd_follower_run(struct rf_etcd_follower *follower, uint64_t now_ns)
{
    if (follower->watch != NULL && now_ns >= follower->deadline_ns) {
        struct rf_error err;
        (void)rf_error_set(&err, -ETIMEDOUT, "no response within %d ms", RF_ETCD_STALE_MS);
        give_up(follower, &err);
    }
    if (now_ns >= follower->progress_ns) {
        request_progress(follower, now_ns);
    }
    if (follower->read == NULL && now_ns >= follower->next_ns) {
        if (follower->watch != NULL) {
            start_proof(follower, now_ns);
        } else {
            char first[BOUND_SIZE];
            follower->list_revision = 0;
            start_page(follower, bound(follower, '/', first));
        }
    }
    return rf_earlier(follower->watch != NULL
                          ? rf_earlier(follower->deadline_ns, follower->progress_ns)
                          : UINT64_MAX,
                      follower->read == NULL ? follower->next_ns : UINT64_MAX);
}
