/* SPDX-License-Identifier: MIT
 *
 * entries.h - parses comma-separated option values. Spaces, tabs and line ends around an entry are
 * trimmed. Empty entries are skipped, because generated lists often have an extra comma.
 */
#pragma once

#include <stddef.h>

#include "core/base/error.h"

struct rf_entries {
    const char *list; /* borrowed */
    const char *rest; /* the unparsed remainder */
    size_t count;     /* entries returned so far */
};

/* Returns an iterator over `list`. */
struct rf_entries rf_entries(const char *list);

/*
 * Returns 1 and the next entry, or 0 at the end. *ret_entry points into the list, has *ret_size
 * bytes and is not NUL-terminated.
 * Errors: -EINVAL the list has no entries, as in "" or ",".
 */
[[nodiscard]] int rf_entries_next(struct rf_entries *entries, const char **ret_entry,
                                  size_t *ret_size, struct rf_error *err);

/*
 * Splits `list` in place into at most `max` entries, and returns their number.
 * Errors: -EINVAL no entries; RF_ELIMIT too many. `list` is modified on failure too.
 */
[[nodiscard]] int rf_entries_split(char *list, size_t max, const char **ret_entries,
                                   struct rf_error *err);

/* Whether an entry, or the first entry of a list, is spelled as a loopback address. */
bool rf_entry_is_loopback(const char *entry);
