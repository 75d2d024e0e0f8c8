/* SPDX-License-Identifier: MIT */
#include "net/service/status.h"

#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/security/tokens.h"
#include "core/sync/publish.h"

struct rf_status_snapshot {
    struct rf_publisher drains;
    struct rf_publisher survey;
    struct rf_publisher externals;
    struct rf_history *history;
};

struct drain_list {
    struct rf_published published;
    size_t count;
    struct rf_drain drains[]; /* followed by their strings */
};

struct blob {
    struct rf_published published;
    unsigned char bytes[];
};

static void blob_free(struct rf_published *published)
{
    free(published);
}

static struct blob *blob_new(size_t size)
{
    struct blob *blob = calloc(1, sizeof(*blob) + size);
    if (blob != NULL) {
        blob->published.free = blob_free;
    }
    return blob;
}

static void publish_blob(struct rf_publisher *publisher, const void *value, size_t size)
{
    struct blob *blob = blob_new(size);
    if (blob != NULL) {
        memcpy(blob->bytes, value, size);
        rf_publish(publisher, &blob->published);
    }
    (void)rf_publisher_reclaim(publisher); /* a value that is being read is freed by a later call */
}

/* Reads are rare, so workers keep no reader for them. */
static int read_blob(struct rf_publisher *publisher, void *ret_value, size_t size)
{
    struct rf_reader reader;
    int code = rf_reader_init(&reader, publisher);
    if (code < 0) {
        return code;
    }
    const struct blob *blob = (const struct blob *)rf_reader_enter(&reader);
    memcpy(ret_value, blob->bytes, size);
    rf_reader_leave(&reader);
    rf_reader_fini(&reader);
    return 0;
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
    list->published.free = blob_free;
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
        aligned_alloc(alignof(struct rf_status_snapshot), sizeof(*status));
    struct rf_history *history = rf_history_new();
    struct drain_list *drains = drain_list_new(NULL, 0);
    struct blob *survey = blob_new(sizeof(struct rf_survey));
    struct blob *externals = blob_new(sizeof(struct rf_externals));
    if (status == NULL || history == NULL || drains == NULL || survey == NULL ||
        externals == NULL) {
        free(status);
        rf_history_free(history);
        free(drains);
        free(survey);
        free(externals);
        return NULL;
    }
    status->history = history;
    rf_publisher_init(&status->drains, &drains->published);
    rf_publisher_init(&status->survey, &survey->published);
    rf_publisher_init(&status->externals, &externals->published);
    return status;
}

void rf_status_snapshot_free(struct rf_status_snapshot *status)
{
    if (status != NULL) {
        rf_history_free(status->history);
        rf_publisher_fini(&status->drains);
        rf_publisher_fini(&status->survey);
        rf_publisher_fini(&status->externals);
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

void rf_status_snapshot_set_survey(struct rf_status_snapshot *status,
                                   const struct rf_survey *survey)
{
    publish_blob(&status->survey, survey, sizeof(*survey));
}

void rf_status_snapshot_set_externals(struct rf_status_snapshot *status,
                                      const struct rf_externals *externals)
{
    publish_blob(&status->externals, externals, sizeof(*externals));
}

int rf_status_snapshot_read_drains(struct rf_status_snapshot *status, struct rf_slice readable,
                                   void (*visit)(void *context, const struct rf_drain *drain),
                                   void *context)
{
    struct rf_reader reader;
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

int rf_status_snapshot_read_survey(struct rf_status_snapshot *status, struct rf_survey *ret_survey)
{
    if (status == NULL) {
        *ret_survey = (struct rf_survey){0};
        return 0;
    }
    return read_blob(&status->survey, ret_survey, sizeof(*ret_survey));
}

int rf_status_snapshot_read_externals(struct rf_status_snapshot *status,
                                      struct rf_externals *ret_externals)
{
    *ret_externals = (struct rf_externals){0};
    return status != NULL ? read_blob(&status->externals, ret_externals, sizeof(*ret_externals))
                          : 0;
}
