/* SPDX-License-Identifier: MIT */
#include "net/service/status.h"

#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

#include "core/sync/publish.h"

struct rf_status_snapshot {
    struct rf_publisher history;
    struct rf_publisher survey;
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

struct rf_status_snapshot *rf_status_snapshot_new(void)
{
    struct rf_status_snapshot *status =
        aligned_alloc(alignof(struct rf_status_snapshot), sizeof(*status));
    struct blob *history = blob_new(sizeof(struct rf_history));
    struct blob *survey = blob_new(sizeof(struct rf_survey));
    if (status == NULL || history == NULL || survey == NULL) {
        free(status);
        free(history);
        free(survey);
        return NULL;
    }
    rf_publisher_init(&status->history, &history->published);
    rf_publisher_init(&status->survey, &survey->published);
    return status;
}

void rf_status_snapshot_free(struct rf_status_snapshot *status)
{
    if (status != NULL) {
        rf_publisher_fini(&status->history);
        rf_publisher_fini(&status->survey);
        free(status);
    }
}

void rf_status_snapshot_set_history(struct rf_status_snapshot *status,
                                    const struct rf_history *history)
{
    publish_blob(&status->history, history, sizeof(*history));
}

void rf_status_snapshot_set_survey(struct rf_status_snapshot *status,
                                   const struct rf_survey *survey)
{
    publish_blob(&status->survey, survey, sizeof(*survey));
}

int rf_status_snapshot_read_history(struct rf_status_snapshot *status,
                                    struct rf_history *ret_history)
{
    if (status == NULL) {
        *ret_history = (struct rf_history){0};
        return 0;
    }
    return read_blob(&status->history, ret_history, sizeof(*ret_history));
}

int rf_status_snapshot_read_survey(struct rf_status_snapshot *status, struct rf_survey *ret_survey)
{
    if (status == NULL) {
        *ret_survey = (struct rf_survey){0};
        return 0;
    }
    return read_blob(&status->survey, ret_survey, sizeof(*ret_survey));
}
