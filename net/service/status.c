/* SPDX-License-Identifier: MIT */
#include "net/service/status.h"

#include <pthread.h>
#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/alloc.h"
#include "core/base/text.h"
#include "core/security/tokens.h"
#include "core/sync/publish.h"

struct rf_status_snapshot {
    struct rf_publisher drains;
    struct rf_history *history;
    pthread_mutex_t lock; /* held only to copy one of the next two */
    struct rf_registry_digests digests;
    struct rf_externals externals;
};

struct drain_list {
    struct rf_published published;
    size_t count;
    struct rf_drain drains[]; /* followed by their strings */
};

static void drain_list_free(struct rf_published *published)
{
    free(published);
}

static struct drain_list *drain_list_new(const struct rf_drain *drains, size_t count)
{
    size_t size = sizeof(struct drain_list) + count * sizeof(*drains);
    for (size_t i = 0; i < count; i++) {
        size += rf_text_size(drains[i].group) + rf_text_size(drains[i].id) +
                rf_text_size(drains[i].reason);
    }
    struct drain_list *list = calloc(1, size);
    if (list == NULL) {
        return NULL;
    }
    list->published.free = drain_list_free;
    list->count = count;
    char *at = (char *)(list->drains + count);
    for (size_t i = 0; i < count; i++) {
        list->drains[i].group = rf_text_put(&at, drains[i].group);
        list->drains[i].id = rf_text_put(&at, drains[i].id);
        list->drains[i].reason = rf_text_put(&at, drains[i].reason);
        list->drains[i].since_ms = drains[i].since_ms;
    }
    return list;
}

struct rf_status_snapshot *rf_status_snapshot_new(void)
{
    struct rf_status_snapshot *status =
        RF_MUST(aligned_alloc(alignof(struct rf_status_snapshot), sizeof(*status)));
    memset(status, 0, sizeof(*status));
    rf_publisher_init(&status->drains, &RF_MUST(drain_list_new(NULL, 0))->published);
    status->history = rf_history_new();
    (void)pthread_mutex_init(&status->lock, NULL); /* cannot fail without attributes */
    return status;
}

void rf_status_snapshot_free(struct rf_status_snapshot *status)
{
    if (status != NULL) {
        rf_history_free(status->history);
        rf_publisher_fini(&status->drains);
        (void)pthread_mutex_destroy(&status->lock);
        free(status);
    }
}

struct rf_history *rf_status_snapshot_history(struct rf_status_snapshot *status)
{
    return status != NULL ? status->history : NULL;
}

bool rf_status_snapshot_set_drains(struct rf_status_snapshot *status, const struct rf_drain *drains,
                                   size_t count)
{
    struct drain_list *list = drain_list_new(drains, count);
    if (list != NULL) {
        rf_publish(&status->drains, &list->published);
        (void)rf_publisher_reclaim(&status->drains); /* or a later call frees the old one */
    }
    return list != NULL;
}

static void copy(struct rf_status_snapshot *status, void *to, const void *from, size_t size)
{
    (void)pthread_mutex_lock(&status->lock);
    memcpy(to, from, size);
    (void)pthread_mutex_unlock(&status->lock);
}

void rf_status_snapshot_set_digests(struct rf_status_snapshot *status,
                                    const struct rf_registry_digests *digests)
{
    copy(status, &status->digests, digests, sizeof(*digests));
}

void rf_status_snapshot_set_externals(struct rf_status_snapshot *status,
                                      const struct rf_externals *externals)
{
    copy(status, &status->externals, externals, sizeof(*externals));
}

int rf_status_snapshot_read_drains(struct rf_status_snapshot *status, struct rf_slice readable,
                                   void (*visit)(void *context, const struct rf_drain *drain),
                                   void *context)
{
    struct rf_reader reader; /* reads are rare, so workers keep none for them */
    const int code = status != NULL ? rf_reader_init(&reader, &status->drains) : 0;
    if (status == NULL || code < 0) {
        return code;
    }
    const struct drain_list *list = (const struct drain_list *)rf_reader_enter(&reader);
    for (size_t i = 0; i < list->count; i++) {
        const struct rf_drain *drain = &list->drains[i];
        if (readable.data == NULL || rf_patterns_match(readable, rf_slice_text(drain->group))) {
            visit(context, drain);
        }
    }
    rf_reader_leave(&reader);
    rf_reader_fini(&reader);
    return 0;
}

void rf_status_snapshot_read_digests(struct rf_status_snapshot *status,
                                     struct rf_registry_digests *ret_digests)
{
    *ret_digests = (struct rf_registry_digests){0};
    if (status != NULL) {
        copy(status, ret_digests, &status->digests, sizeof(*ret_digests));
    }
}

void rf_status_snapshot_read_externals(struct rf_status_snapshot *status,
                                       struct rf_externals *ret_externals)
{
    *ret_externals = (struct rf_externals){0};
    if (status != NULL) {
        copy(status, ret_externals, &status->externals, sizeof(*ret_externals));
    }
}
