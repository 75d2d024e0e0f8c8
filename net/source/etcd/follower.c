/* SPDX-License-Identifier: MIT
 *
 * follower.c - lists and watches the keys in etcd. A "list" reads all keys under the prefix, in
 * pages. A "proof" shows that the watch is current: the follower makes a linearizable read, and
 * then sends progress requests until etcd reports that the watch has reached the revision of that
 * read. See follower.h.
 */
#include "net/source/etcd/follower.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "core/base/backoff.h"
#include "core/base/clock.h"
#include "core/base/text.h"

/* The initial number of keys per page. It is halved whenever a response is too large. */
constexpr int PAGE_SIZE_MAX = 2000;
constexpr int PAGE_TIMEOUT_MS = 5000;
constexpr int PROOF_INTERVAL_MS = 2000;
/* A progress request is repeated at this interval until the proof is complete. One request is
 * not enough, because etcd 3.5.16 and 3.5.30 drop it while the watch is catching up. Every new
 * watch catches up for up to 100 ms. */
constexpr int PROGRESS_RETRY_MS = 100;
constexpr int BACKOFF_MS_MIN = 50;
constexpr int BACKOFF_MS_MAX = 2000;
constexpr int BOUND_SIZE = RF_ETCD_PREFIX_SIZE_MAX + 2;

/* Returns the prefix with `last` as its last byte. Since '0' follows '/' in ASCII, the keys under
 * the prefix range from "PREFIX/" to just before "PREFIX0". For all keys, both bounds are a NUL. */
static ProtobufCBinaryData bound(const struct rf_etcd_follower *follower, char last,
                                 char buffer[BOUND_SIZE])
{
    const size_t size = strlen(strcpy(buffer, follower->prefix));
    if (size > 0) {
        buffer[size - 1] = last;
    }
    return rf_etcd_bytes(rf_slice(buffer, size > 0 ? size : 1));
}

static void cancel_calls(struct rf_etcd_follower *follower)
{
    rf_etcd_call_cancel(follower->read);
    rf_etcd_call_cancel(follower->watch);
    follower->read = follower->watch = nullptr;
    follower->proven_ns = 0;
    follower->progress_ns = UINT64_MAX;
}

uint64_t rf_etcd_follower_outage_ns(const struct rf_etcd_follower *follower, uint64_t now_ns)
{
    return now_ns >= follower->contact_ns + RF_ETCD_STALE_MS * RF_MS ? now_ns : follower->outage_ns;
}

static void restart(struct rf_etcd_follower *follower, const struct rf_error *failure)
{
    if (rf_etcd_store_revision(follower->config.store) == 0) {
        follower->outage_ns = rf_clock_ns();
    }
    cancel_calls(follower);
    follower->next_ns =
        rf_clock_ns() + rf_backoff_ns(follower->failures_count++, BACKOFF_MS_MIN * RF_MS,
                                      BACKOFF_MS_MAX * RF_MS, &follower->random);
    char text[RF_EXTERNAL_TEXT_SIZE];
    const bool is_denied = failure->code == RF_EDENIED;
    snprintf(text, sizeof(text), "%s%s%s; %s", failure->text, is_denied ? " for " : "",
             is_denied ? RF_QUOTED(follower->prefix) : "",
             rf_etcd_options_remedy(follower->config.options, failure->code));
    rf_mirror_fail(follower->config.mirror, text);
}

void rf_etcd_follower_skip(const struct rf_etcd_follower *follower, struct rf_slice key,
                           const char *reason)
{
    char text[RF_ETCD_KEY_SIZE];
    snprintf(text, sizeof(text), "%.*s", (int)MIN(key.size, sizeof(text)),
             key.size > 0 ? (const char *)key.data : "");
    rf_mirror_skip(follower->config.mirror, follower->prefix, text, reason);
}

/* Restarts with a new list after a failure that the etcd client cannot detect itself. The client is
 * told to move to the next endpoint, where it gets a new authentication token. */
static void give_up(struct rf_etcd_follower *follower, struct rf_error *err)
{
    struct rf_etcd_client *client = follower->config.client;
    const struct rf_error cause = *err;
    (void)rf_error_prefix(err, err->code, "%s", rf_etcd_client_endpoint(client));
    follower->last_put = 0;
    restart(follower, err);
    rf_etcd_client_rotate(client, cause.text);
}

static void on_failure(struct rf_etcd_follower *follower, const struct rf_error *failure)
{
    restart(follower, failure);
    const int code = failure->code;
    const bool is_lost = code == RF_EUNAVAILABLE || code == -ETIMEDOUT;
    const bool has_rotated = is_lost || code == RF_ETLS || code == RF_EMALFORMED;
    follower->last_put = is_lost ? follower->last_put : 0;
    /* The etcd client moves to the next endpoint by itself only for the errors in `has_rotated`.
     * Move on after any other error too, because the endpoint may be a gRPC server that is not
     * etcd. A missing permission for an imported prefix must not interrupt the other prefixes. */
    if (!has_rotated && (code != RF_EDENIED || follower->config.import == nullptr)) {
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
        snprintf(reason, sizeof(reason), "%.*s", (int)MIN(size, sizeof(reason)),
                 response->cancel_reason.data);
        rf_text_clean(reason);
    }
    return rf_error_set(err, RF_EUNAVAILABLE, "the watch was canceled: %s", reason);
}

/* Hashes a put event. A resumed watch must repeat the last put of the previous watch, as evidence
 * that etcd was not restored from a backup meanwhile. Returns 0 for a deletion. A repeated deletion
 * is no evidence, because in a restored etcd the same etcd lease can expire again at the same
 * revision. */
static uint64_t hash_put(const Etcd__Event *event)
{
    const Etcd__KeyValue *pair = event->kv;
    if (pair == nullptr || event->type == ETCD__EVENT__TYPE__DELETE) {
        return 0;
    }
    const uint64_t seed = (uint64_t)pair->mod_revision ^ (uint64_t)pair->lease;
    return XXH3_64bits_withSeed(pair->value.data, pair->value.len,
                                XXH3_64bits_withSeed(pair->key.data, pair->key.len, seed));
}

/* Returns true if a resumed watch cannot be used. Its first events must repeat the last put of the
 * previous watch. If they do not, etcd was compacted or restored, and the keys must be listed
 * again. */
static bool is_resumption_refused(struct rf_etcd_follower *follower,
                                  const Etcd__WatchResponse *response)
{
    for (size_t i = 0; follower->awaited_put != 0 && i < response->n_events; i++) {
        if (hash_put(response->events[i]) == follower->awaited_put) {
            follower->awaited_put = 0;
        }
    }
    return follower->awaited_put != 0 && (response->canceled || response->n_events > 0);
}

static void on_watch(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_follower *follower = context;
    const Etcd__WatchResponse *response = message;
    struct rf_error err = {};
    if (failure != nullptr) {
        follower->watch = nullptr;
        on_failure(follower, failure);
    } else if (is_resumption_refused(follower, response)) {
        cancel_calls(follower);
        follower->next_ns = 0; /* the endpoint works, so list again without a backoff */
    } else if ((response->canceled
                    ? describe_cancel(response, &err)
                    : rf_etcd_store_apply_events(follower->config.store, follower->start_revision,
                                                 response, &err)) < 0) {
        give_up(follower, &err);
    } else if (response->created) {
        follower->next_ns = 0;
    } else if (response->n_events > 0) {
        follower->last_put = hash_put(response->events[response->n_events - 1]);
    } else if (follower->awaited_put == 0 && follower->answered.sent_ns != 0 &&
               response->header != nullptr &&
               response->header->revision >= follower->answered.revision) {
        follower->outage_ns = rf_etcd_follower_outage_ns(follower, rf_clock_ns());
        follower->proven_ns = follower->contact_ns = follower->answered.sent_ns;
        follower->progress_ns = UINT64_MAX;
        follower->deadline_ns = rf_clock_ns() + RF_ETCD_STALE_MS * RF_MS;
        follower->failures_count = 0;
    }
}

/* Starts the watch at the revision that the store already has. Starting at the next revision could
 * lose a deletion: if etcd 3.4 was compacted exactly at a watch's start revision, it omits the
 * deletions of that revision. */
static void start_watch(struct rf_etcd_follower *follower)
{
    char first[BOUND_SIZE];
    char end[BOUND_SIZE];
    Etcd__WatchCreate create = ETCD__WATCH_CREATE__INIT;
    create.key = bound(follower, '/', first);
    create.range_end = bound(follower, '0', end);
    create.start_revision = follower->start_revision;
    Etcd__WatchRequest request = ETCD__WATCH_REQUEST__INIT;
    request.kind_case = ETCD__WATCH_REQUEST__KIND_CREATE;
    request.create = &create;
    follower->awaited_put = follower->last_put;
    follower->last_put = 0;
    follower->answered = (struct rf_etcd_read){};
    follower->next_ns = UINT64_MAX; /* no proof starts until etcd has created the watch */
    follower->deadline_ns = rf_clock_ns() + RF_ETCD_STALE_MS * RF_MS;
    follower->watch = rf_etcd_call_start(follower->config.client, RF_ETCD_WATCH, &request.base, 0,
                                         on_watch, follower);
}

/* ---- the proof that the watch is current ---- */

static void on_proof(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_follower *follower = context;
    const Etcd__RangeResponse *response = message;
    follower->read = nullptr;
    if (failure != nullptr) {
        on_failure(follower, failure);
        return;
    }
    const int64_t revision = response->header != nullptr ? response->header->revision : 0;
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
}

/* ---- the list ---- */

static rf_etcd_callback on_page;

/* Requests the page of keys that begins at `first`. The first page of a list is a linearizable
 * read. The later pages are read at the revision of the first page. */
static void start_page(struct rf_etcd_follower *follower, ProtobufCBinaryData first)
{
    char end[BOUND_SIZE];
    Etcd__RangeRequest request = ETCD__RANGE_REQUEST__INIT;
    request.key = first;
    request.range_end = bound(follower, '0', end);
    request.limit = follower->page_size;
    request.revision = follower->start_revision;
    follower->read = rf_etcd_call_start(follower->config.client, RF_ETCD_RANGE, &request.base,
                                        PAGE_TIMEOUT_MS, on_page, follower);
}

static void start_page_after(struct rf_etcd_follower *follower, ProtobufCBinaryData last)
{
    uint8_t *next = calloc(last.len + 1, 1);
    if (next == nullptr) {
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
    if (page->header == nullptr || page->header->revision <= 0 ||
        (page->more && (page->n_kvs == 0 || page->kvs[page->n_kvs - 1]->key.len == 0))) {
        return rf_error_set(err, RF_EMALFORMED, "a page of the list is incomplete");
    }
    if (follower->start_revision == 0) {
        follower->start_revision = page->header->revision;
        follower->listed_ns = rf_clock_ns();
        rf_etcd_store_begin_list(follower->config.store);
    }
    int code = 0;
    for (size_t i = 0; code == 0 && i < page->n_kvs; i++) {
        code = rf_etcd_store_apply(follower->config.store, page->kvs[i], false, err);
    }
    if (code == 0 && !page->more) {
        if (follower->config.begin_commit != nullptr) {
            follower->config.begin_commit(follower->config.context);
        }
        code = rf_etcd_store_commit(follower->config.store, follower->start_revision, err);
    }
    return code;
}

static void on_page(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_follower *follower = context;
    const Etcd__RangeResponse *page = message;
    struct rf_error err = {};
    follower->read = nullptr;
    if (failure != nullptr) {
        follower->page_size -= failure->code == RF_ELIMIT ? follower->page_size / 2 : 0;
        on_failure(follower, failure);
    } else if (apply_page(follower, page, &err) < 0) {
        give_up(follower, &err);
    } else if (page->more) {
        start_page_after(follower, page->kvs[page->n_kvs - 1]->key);
    } else {
        if (follower->config.end_commit != nullptr) {
            follower->config.end_commit(follower->config.context);
        }
        rf_mirror_sweep_skipped(follower->config.mirror, follower->prefix, follower->listed_ns);
        start_watch(follower);
    }
}

void rf_etcd_follower_init(struct rf_etcd_follower *follower,
                           const struct rf_etcd_follower_config *config)
{
    *follower = (struct rf_etcd_follower){
        .config = *config,
        .contact_ns = rf_clock_ns(),
        .page_size = PAGE_SIZE_MAX,
        .progress_ns = UINT64_MAX,
        .random = {rf_random_seed()},
    };
    snprintf(follower->prefix, sizeof(follower->prefix), config->import != nullptr ? "%s" : "%s/",
             config->import != nullptr ? config->import->prefix : config->options->prefix);
}

uint64_t rf_etcd_follower_run(struct rf_etcd_follower *follower, uint64_t now_ns)
{
    if (follower->watch != nullptr && now_ns >= follower->deadline_ns) {
        struct rf_error err;
        if (follower->proven_ns == 0 && follower->awaited_put == 0 &&
            follower->answered.sent_ns + 2 * RF_MS * PROOF_INTERVAL_MS > now_ns) {
            (void)rf_error_set(&err, -ENOTSUP,
                               "it answers reads, but not the progress requests of a watch");
        } else {
            (void)rf_error_set(&err, -ETIMEDOUT, "no response within %d ms", RF_ETCD_STALE_MS);
        }
        give_up(follower, &err);
    }
    if (now_ns >= follower->progress_ns) {
        request_progress(follower, now_ns);
    }
    if (follower->read == nullptr && now_ns >= follower->next_ns) {
        if (follower->watch != nullptr) {
            start_proof(follower, now_ns);
        } else if (follower->last_put != 0) {
            follower->start_revision = rf_etcd_store_revision(follower->config.store);
            start_watch(follower);
        } else {
            char first[BOUND_SIZE];
            follower->start_revision = 0;
            start_page(follower, bound(follower, '/', first));
        }
    }
    return rf_earlier(follower->watch != nullptr
                          ? rf_earlier(follower->deadline_ns, follower->progress_ns)
                          : UINT64_MAX,
                      follower->read == nullptr ? follower->next_ns : UINT64_MAX);
}
