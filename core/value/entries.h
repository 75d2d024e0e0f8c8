/* SPDX-License-Identifier: MIT
 *
 * entries.h - the entries of "A,B,C", as options have them. Spaces around one are not of it.
 * Empty entries are skipped: scripts that build a list often leave a comma too many.
 */
#ifndef RF_CORE_VALUE_ENTRIES_H
#define RF_CORE_VALUE_ENTRIES_H

#include <stdbool.h>
#include <stddef.h>

#include "core/base/error.h"

struct rf_entries {
    const char *list; /* borrowed */
    const char *rest; /* behind the entry that was taken last */
    size_t count;     /* that were taken */
};

/* Starts before the first entry of `list`. */
struct rf_entries rf_entries(const char *list);

/*
 * Takes the next one: *ret_entry points into the list and has *ret_size bytes, without a NUL.
 * Returns 1, or 0: none is left.
 *
 * Errors: -EINVAL the list has no entry at all: "" or ",".
 */
RF_NODISCARD int rf_entries_next(struct rf_entries *entries, const char **ret_entry,
                                 size_t *ret_size, struct rf_error *err);

/*
 * Cuts `list` into its entries, at most `max`: ret_entries[0..] point into it.
 * Returns how many there are.
 *
 * Errors: as above; RF_ELIMIT there are more. The list is cut all the same.
 */
RF_NODISCARD int rf_entries_split(char *list, size_t max, const char **ret_entries,
                                  struct rf_error *err);

/* Whether an entry, or the first one of a list, is written as a loopback address. */
bool rf_entry_is_loopback(const char *entry);

#endif
