/* SPDX-License-Identifier: MIT */
#include "net/service/status.h"

#include <stdalign.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/sync/publish.h"

struct rf_status_snapshot {
    struct rf_publisher history;
    struct rf_publisher survey;
    atomic_bool has_interest;
};

struct note {
    struct rf_published published;
    unsigned char bytes[];
};

static void note_free(struct rf_published *published)
{
    free(published);
}

static struct note *note_new(size_t size)
{
    struct note *note = calloc(1, sizeof(*note) + size);
    if (note != NULL) {
        note->published.free = note_free;
    }
    return note;
}

static void post_note(struct rf_publisher *publisher, const void *value, size_t size)
{
    struct note *note = note_new(size);
    if (note != NULL) {
        memcpy(note->bytes, value, size);
        rf_publish(publisher, &note->published);
    }
    (void)rf_publisher_reclaim(publisher); /* a later post frees a note that is being read now */
}

/* Reads are rare, so workers keep no reader for them. */
static int read_note(struct rf_publisher *publisher, void *ret_value, size_t size)
{
    struct rf_reader reader;
    int code = rf_reader_init(&reader, publisher);
    if (code < 0) {
        return code;
    }
    const struct note *note = (const struct note *)rf_reader_enter(&reader);
    memcpy(ret_value, note->bytes, size);
    rf_reader_leave(&reader);
    rf_reader_fini(&reader);
    return 0;
}

struct rf_status_snapshot *rf_status_snapshot_new(void)
{
    struct rf_status_snapshot *board =
        aligned_alloc(alignof(struct rf_status_snapshot), sizeof(*board));
    struct note *history = note_new(sizeof(struct rf_history));
    struct note *survey = note_new(sizeof(struct rf_survey));
    if (board == NULL || history == NULL || survey == NULL) {
        free(board);
        free(history);
        free(survey);
        return NULL;
    }
    rf_publisher_init(&board->history, &history->published);
    rf_publisher_init(&board->survey, &survey->published);
    atomic_init(&board->has_interest, false);
    return board;
}

void rf_status_snapshot_free(struct rf_status_snapshot *board)
{
    if (board != NULL) {
        rf_publisher_fini(&board->history);
        rf_publisher_fini(&board->survey);
        free(board);
    }
}

void rf_status_snapshot_post_history(struct rf_status_snapshot *board,
                                     const struct rf_history *history)
{
    post_note(&board->history, history, sizeof(*history));
}

void rf_status_snapshot_post_survey(struct rf_status_snapshot *board,
                                    const struct rf_survey *survey)
{
    post_note(&board->survey, survey, sizeof(*survey));
}

int rf_status_snapshot_read_history(struct rf_status_snapshot *board,
                                    struct rf_history *ret_history)
{
    if (board == NULL) {
        *ret_history = (struct rf_history){0};
        return 0;
    }
    return read_note(&board->history, ret_history, sizeof(*ret_history));
}

int rf_status_snapshot_read_survey(struct rf_status_snapshot *board, struct rf_survey *ret_survey)
{
    if (board == NULL) {
        *ret_survey = (struct rf_survey){0};
        return 0;
    }
    atomic_store(&board->has_interest, true);
    return read_note(&board->survey, ret_survey, sizeof(*ret_survey));
}

bool rf_status_snapshot_take_interest(struct rf_status_snapshot *board)
{
    return atomic_exchange(&board->has_interest, false);
}
