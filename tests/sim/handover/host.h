/* SPDX-License-Identifier: MIT
 *
 * host.h - the host of a replayed member. It answers the machine's questions from the recording,
 * and writes the machine's effects in the format of the recording.
 */
#pragma once

#include "client/c/member/exclusive/rules/machine.h"
#include "tests/sim/handover/words.h"

/* A table numbers the messages, the cleanups or the arrivals in the order of their creation. */
struct table {
    void **objects; /* An element is NULL once its object has ended. */
    size_t count;
    size_t capacity;
};

void table_add(struct table *table, void *object);

/* These end the program if no object has the number. The second also removes the object. */
void *table_get(const struct table *table, size_t number);
void *table_take(struct table *table, size_t number);

/* All that the machine can ask its host during one call. */
struct answers {
    uint64_t clock;
    const struct rf_set *busy;
    const struct rf_set *awaited;
    const struct rf_set *used;
    bool is_size_known;
    struct rf_entries_size size;
};

struct host {
    struct rf_machine machine;
    struct rf_group_view view; /* The host owns the members and the ring of this view. */
    struct table messages;
    struct table cleanups;
    struct table arrivals;

    /* These fields belong to the call in progress. */
    uint64_t now_ns;
    struct answers answers;
    struct writer results;

    /* Like the real gate, the host borrows these sets, so ASan checks their lifetime. */
    struct rf_keys served;
    const struct rf_set *delayed;
    const struct rf_set *tracked;

    /* The heap owns the inputs of a call, and the copies of the sets that were last written. */
    struct rf_heap heap;
    struct rf_keys written_served;
    const struct rf_set *written_tracked;
};

/* The context of these functions is a struct host. */
extern const struct rf_machine_host host_functions;

void host_init(struct host *host);
void host_fini(struct host *host);

/* Reads the time and the answers with which each call starts, and empties the results. */
void host_begin_call(struct host *host, struct reader *in);

/* Writes the served and the tracked keys if they have changed, and frees the call's inputs. */
void host_end_call(struct host *host);

/* Takes ownership of a view, and frees what only the previous view has used. */
void host_set_view(struct host *host, const struct rf_group_view *view);
