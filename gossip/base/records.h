/* SPDX-License-Identifier: MIT
 *
 * records.h - a list of structs of one type, each kept with copies of the strings that it points
 * to.
 *
 * A machine fills one while it handles an input, and whoever gave the input takes the structs out
 * afterwards, in order. output.h has what the driver takes, gossip/swim/swim.h what the Serf
 * machine takes from the SWIM machine below it. A list of zeroes is empty.
 */
#ifndef RF_GOSSIP_BASE_RECORDS_H
#define RF_GOSSIP_BASE_RECORDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/slice.h"

enum {
    RF_RECORD_STRINGS = 3,            /* of each struct */
    RF_RECORDS_SIZE_MAX = 1 << 30,    /* several changes of every member that may be remembered */
    RF_RECORDS_KEEP_SIZE = 128 << 10, /* memory kept after a clear: what an ordinary input makes */
};

struct rf_records {
    uint8_t *bytes; /* one record behind the other; private */
    size_t size;
    size_t capacity;
    size_t next;  /* where the first lies that was not taken out */
    size_t count; /* of those that were not */
    bool is_lost; /* one did not fit */
};

/* Forgets everything and gives the memory back. */
void rf_records_fini(struct rf_records *records);

/* Forgets everything. Gives memory back after a burst. */
void rf_records_clear(struct rf_records *records);

/* Appends copies of a struct and its strings. What does not fit marks the list as lossy. Returns
 * whether it fitted. */
bool rf_records_put(struct rf_records *records, const void *record, size_t record_size,
                    const struct rf_slice strings[RF_RECORD_STRINGS]);

/*
 * Takes the next struct out; false: there is none. Each string has a NUL behind it, and stays valid
 * until the next put or clear. `record_size` is as it was put.
 */
bool rf_records_next(struct rf_records *records, void *ret_record, size_t record_size,
                     struct rf_slice ret_strings[RF_RECORD_STRINGS]);

/* Whether something was lost since the last call. */
bool rf_records_take_lost(struct rf_records *records);

#endif
