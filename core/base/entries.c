/* SPDX-License-Identifier: MIT */
#include "core/base/entries.h"

#include <errno.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/countof.h"
#include "core/base/text.h"

#define WHITE_SPACE " \t\r\n"

struct rf_entries rf_entries(const char *list)
{
    return (struct rf_entries){.list = list, .rest = list};
}

int rf_entries_next(struct rf_entries *entries, const char **ret_entry, size_t *ret_size,
                    struct rf_error *err)
{
    const char *entry = entries->rest + strspn(entries->rest, "," WHITE_SPACE);
    size_t size = strcspn(entry, ",");
    if (size == 0) {
        return entries->count > 0
                   ? 0
                   : rf_error_set(err, -EINVAL, "the list %s is empty", RF_QUOTED(entries->list));
    }
    entries->rest = entry + size;
    entries->count++;
    while (strchr(WHITE_SPACE, entry[size - 1]) != nullptr) {
        size--;
    }
    *ret_entry = entry;
    *ret_size = size;
    return 1;
}

int rf_entries_split(char *list, size_t max, const char **ret_entries, struct rf_error *err)
{
    struct rf_entries entries = rf_entries(list);
    char *end = nullptr; /* of the previous entry; terminated once the parser has passed it */
    const char *entry;
    size_t size;
    int code;
    while ((code = rf_entries_next(&entries, &entry, &size, err)) == 1) {
        if (entries.count > max) {
            return rf_error_set(err, RF_ELIMIT, "more than %zu entries", max);
        }
        if (end != nullptr) {
            *end = '\0';
        }
        end = list + (entry - list) + size;
        ret_entries[entries.count - 1] = entry;
    }
    if (code < 0) {
        return code;
    }
    RF_ASSERT(end != nullptr); /* an empty list is an error */
    *end = '\0';
    return (int)entries.count;
}

bool rf_entry_is_loopback(const char *entry)
{
    static const char *const starts[] = {"127.", "localhost", "[::1]"};
    for (size_t i = 0; i < RF_COUNTOF(starts); i++) {
        if (strncmp(entry, starts[i], strlen(starts[i])) == 0) {
            return true;
        }
    }
    return false;
}
