/* SPDX-License-Identifier: MIT
 *
 * batch.c - a batch has the comparisons and the writes of all its parts. If a comparison fails,
 * etcd writes nothing, and reads the compared keys instead. Their revisions show which parts have
 * failed, and the others are sent again.
 */
#include "net/source/etcd/lease/batch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"

constexpr int BATCH_SIZE_MAX = 256 << 10; /* bytes; by default, etcd accepts requests of 1.5 MiB */
/* How long a part waits for a running call, which may hang while etcd elects a leader. */
constexpr int LINGER_MS = 25;

struct part {
    struct rf_list_link link;
    Etcd__TxnRequest *request;
    size_t size;
    uint64_t subject;
    uint64_t added_ns;
    /* Only parts with the same count share a call. New parts bring new conflicts, and could make a
     * repeated part fail forever. */
    unsigned repeats_count;
    bool is_alone; /* it must not share a call */
    rf_etcd_callback *callback;
    void *context;
};

static struct part *first(const struct rf_list *parts)
{
    return RF_LIST_FIRST(parts, struct part, link);
}

static void free_part(struct part *part)
{
    etcd__txn_request__free_unpacked(part->request, nullptr);
    free(part);
}

static void finish(struct part *part, const Etcd__TxnResponse *response,
                   const struct rf_error *failure)
{
    part->callback(part->context, response, failure);
    free_part(part);
}

void rf_etcd_batcher_add(struct rf_etcd_batcher *batcher, const Etcd__TxnRequest *request,
                         uint64_t subject, rf_etcd_callback *callback, void *context)
{
    RF_ASSERT(request->n_success <= request->n_compare &&
              request->n_compare <= RF_ETCD_OPERATIONS_MAX);
    const size_t size = etcd__txn_request__get_packed_size(request);
    uint8_t *bytes = rf_alloc(size + 1);
    (void)etcd__txn_request__pack(request, bytes);
    struct part *part = rf_alloc(sizeof(*part));
    *part = (struct part){.request = RF_MUST(etcd__txn_request__unpack(nullptr, size, bytes)),
                          .size = size,
                          .subject = subject,
                          .added_ns = rf_clock_ns(),
                          .callback = callback,
                          .context = context};
    free(bytes);
    for (size_t i = 0; i < request->n_compare; i++) {
        /* has_conflict evaluates only the equality of single keys. */
        part->is_alone |= request->compare[i]->result != ETCD__COMPARE__RESULT__EQUAL ||
                          request->compare[i]->range_end.len > 0;
    }
    rf_list_append(&batcher->waiting, &part->link);
}

/* ---- results ---- */

/* Whether a comparison of the part has failed. The reads of its keys start at `offset`. */
static bool has_conflict(const struct part *part, const Etcd__TxnResponse *response, size_t offset)
{
    if (offset + part->request->n_compare > response->n_responses) {
        return true;
    }
    for (size_t i = 0; i < part->request->n_compare; i++) {
        const Etcd__OperationResult *result = response->responses[offset + i];
        if (result->kind_case != ETCD__OPERATION_RESULT__KIND_RANGE) {
            return true;
        }
        const int64_t revision = result->range->n_kvs > 0 ? result->range->kvs[0]->mod_revision : 0;
        if (revision != part->request->compare[i]->mod_revision) {
            return true;
        }
    }
    return false;
}

/* Whether another part may have caused the failure, and it is safe to repeat this one. It is not
 * safe after a call that may have taken effect: the part would then conflict with its own write. */
static bool may_succeed_alone(const struct part *part, const struct rf_error *failure)
{
    if (failure->code != -ENOSPC) {
        return failure->code == RF_ENOTFOUND || failure->code == RF_EDENIED ||
               failure->code == -EINVAL;
    }
    for (size_t i = 0; i < part->request->n_success; i++) {
        if (part->request->success[i]->kind_case == ETCD__OPERATION__KIND_PUT) {
            return false; /* a full database refuses every put */
        }
    }
    return true;
}

static void on_response(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_batch *batch = context;
    const Etcd__TxnResponse *response = message;
    const bool is_shared = batch->parts.first != batch->parts.last;
    const bool is_too_long =
        failure != nullptr && strstr(failure->text, "too many operations") != nullptr;
    struct rf_list repeated = {};
    size_t offset = 0;
    struct part *part;
    while ((part = RF_LIST_POP(&batch->parts, struct part, link)) != nullptr) {
        bool is_repeated = false;
        if (is_shared && is_too_long) {
            is_repeated = true;
        } else if (is_shared && failure != nullptr) {
            is_repeated = part->is_alone = may_succeed_alone(part, failure);
        } else if (is_shared && !response->succeeded) {
            is_repeated = !has_conflict(part, response, offset);
        }
        offset += part->request->n_compare;
        if (is_repeated) {
            part->repeats_count++;
            rf_list_append(&repeated, &part->link);
        } else {
            finish(part, response, failure);
        }
    }
    if (is_shared && is_too_long && offset / 2 < batch->batcher->operations_max) {
        batch->batcher->operations_max = offset / 2;
    }
    struct rf_list *waiting = &batch->batcher->waiting;
    while ((part = RF_LIST_POP(waiting, struct part, link)) != nullptr) {
        rf_list_append(&repeated, &part->link);
    }
    *waiting = repeated;
}

/* ---- calls ---- */

/* Returns the oldest part that does not fit into one batch with those before it, or NULL. */
static const struct part *find_end(const struct rf_etcd_batcher *batcher)
{
    const struct rf_list *waiting = &batcher->waiting;
    size_t count = 0;
    size_t size = 0;
    RF_LIST_EACH(part, waiting, struct part, link) {
        count += part->request->n_compare;
        size += part->size;
        for (const struct part *other = first(waiting); other != part;
             other = RF_LIST_NEXT(other, struct part, link)) {
            if (count > batcher->operations_max || size > BATCH_SIZE_MAX || part->is_alone ||
                other->is_alone || other->subject == part->subject ||
                other->repeats_count != part->repeats_count) {
                return part;
            }
        }
    }
    return nullptr;
}

static void send_batch(struct rf_etcd_batch *batch, uint64_t timeout_ms)
{
    Etcd__Compare *compares[RF_ETCD_OPERATIONS_MAX];
    Etcd__Operation *writes[RF_ETCD_OPERATIONS_MAX];
    Etcd__Operation *reads[RF_ETCD_OPERATIONS_MAX];
    Etcd__Operation operations[RF_ETCD_OPERATIONS_MAX];
    Etcd__RangeRequest ranges[RF_ETCD_OPERATIONS_MAX];
    Etcd__TxnRequest request = ETCD__TXN_REQUEST__INIT;
    request.compare = compares;
    request.success = writes;
    request.failure = reads;
    RF_LIST_EACH(part, &batch->parts, struct part, link) {
        for (size_t i = 0; i < part->request->n_compare; i++) {
            compares[request.n_compare++] = part->request->compare[i];
        }
        for (size_t i = 0; i < part->request->n_success; i++) {
            writes[request.n_success++] = part->request->success[i];
        }
    }
    request.n_failure = batch->parts.first != batch->parts.last ? request.n_compare : 0;
    for (size_t i = 0; i < request.n_failure; i++) {
        ranges[i] = (Etcd__RangeRequest)ETCD__RANGE_REQUEST__INIT;
        ranges[i].key = compares[i]->key;
        ranges[i].keys_only = true;
        operations[i] = (Etcd__Operation)ETCD__OPERATION__INIT;
        operations[i].kind_case = ETCD__OPERATION__KIND_RANGE;
        operations[i].range = &ranges[i];
        reads[i] = &operations[i];
    }
    (void)rf_etcd_call_start(batch->batcher->client, RF_ETCD_TXN, &request.base, timeout_ms,
                             on_response, batch);
}

/* Returns a batch without a call, or NULL. Sets *ret_is_idle if no batch has a call. */
static struct rf_etcd_batch *find_unused(struct rf_etcd_batcher *batcher, bool *ret_is_idle)
{
    struct rf_etcd_batch *unused = nullptr;
    *ret_is_idle = true;
    for (size_t i = 0; i < RF_ETCD_BATCH_CALLS_MAX; i++) {
        if (batcher->batches[i].parts.first == nullptr) {
            unused = &batcher->batches[i];
        } else {
            *ret_is_idle = false;
        }
    }
    return unused;
}

uint64_t rf_etcd_batcher_run(struct rf_etcd_batcher *batcher, uint64_t now_ns)
{
    uint64_t next_ns = UINT64_MAX;
    for (struct part *oldest; (oldest = first(&batcher->waiting)) != nullptr;) {
        const uint64_t waited_ms = (now_ns - rf_earlier(now_ns, oldest->added_ns)) / RF_MS;
        if (waited_ms >= batcher->timeout_ms / 2) {
            /* A call with less time could time out although its endpoint works. */
            rf_list_remove(&batcher->waiting, &oldest->link);
            finish(oldest, nullptr, &(struct rf_error){-ETIMEDOUT, "earlier writes take too long"});
            next_ns = now_ns; /* the callback may have left work for the caller */
            continue;
        }
        bool is_idle;
        struct rf_etcd_batch *batch = find_unused(batcher, &is_idle);
        if (batch == nullptr) {
            return rf_earlier(next_ns, oldest->added_ns + batcher->timeout_ms / 2 * RF_MS);
        }
        const struct part *end = find_end(batcher);
        if (!is_idle && end == nullptr && !oldest->is_alone && waited_ms < LINGER_MS) {
            return rf_earlier(next_ns, oldest->added_ns + LINGER_MS * RF_MS);
        }
        for (struct part *part; (part = first(&batcher->waiting)) != nullptr && part != end;) {
            rf_list_remove(&batcher->waiting, &part->link);
            rf_list_append(&batch->parts, &part->link);
        }
        batch->batcher = batcher;
        send_batch(batch, batcher->timeout_ms - waited_ms);
    }
    return next_ns;
}

static void free_parts(struct rf_list *parts)
{
    for (struct part *part; (part = RF_LIST_POP(parts, struct part, link)) != nullptr;) {
        free_part(part);
    }
}

void rf_etcd_batcher_fini(struct rf_etcd_batcher *batcher)
{
    free_parts(&batcher->waiting);
    for (size_t i = 0; i < RF_ETCD_BATCH_CALLS_MAX; i++) {
        free_parts(&batcher->batches[i].parts);
    }
}
