/* SPDX-License-Identifier: MIT
 *
 * records.h - a FIFO of structs of one type, each stored with copies of its strings.
 *
 * A state machine appends records while it handles an input, and the caller drains them afterwards.
 * It carries the driver's outputs (output.h) and the SWIM layer's events for the Serf layer
 * (gossip/swim/swim.h). A zeroed list is empty.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/slice.h"

constexpr int RF_RECORD_STRINGS = 3;         /* per struct */
constexpr int RF_RECORDS_SIZE_MAX = 1 << 30; /* fits several changes of every possible member */
/* retained after a clear; enough for a typical input */
constexpr int RF_RECORDS_KEEP_SIZE = 128 << 10;

struct rf_records {
    uint8_t *bytes; /* records, back to back; private */
    size_t size;
    size_t capacity;
    size_t next;  /* offset of the first unread record */
    size_t count; /* unread records */
    bool is_lost; /* a record did not fit */
};

/* Discards all records and frees the memory. */
void rf_records_fini(struct rf_records *records);

/* Discards all records. Frees the memory only if it grew beyond RF_RECORDS_KEEP_SIZE. */
void rf_records_clear(struct rf_records *records);

/* Appends copies of a struct and its strings. If they do not fit, sets `is_lost` and returns
 * false. */
bool rf_records_put(struct rf_records *records, const void *record, size_t record_size,
                    const struct rf_slice strings[RF_RECORD_STRINGS]);

/* Pops the next struct, or returns false. Strings are NUL-terminated and valid until the next put
 * or clear. `record_size` must equal the size that was put. */
bool rf_records_next(struct rf_records *records, void *ret_record, size_t record_size,
                     struct rf_slice ret_strings[RF_RECORD_STRINGS]);

/* Returns and clears `is_lost`. */
bool rf_records_take_lost(struct rf_records *records);
