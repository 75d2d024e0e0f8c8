/* SPDX-License-Identifier: MIT */
#include "tools/common/suggest.h"

#include <string.h>
#include <sys/param.h>

constexpr int NAME_SIZE_MAX = 64; /* longer input is not a typo */

/* Optimal string alignment distance. Both strings have at most NAME_SIZE_MAX bytes. */
static size_t distance(const char *a, const char *b)
{
    size_t a_size = strlen(a);
    size_t b_size = strlen(b);
    size_t rows[3][NAME_SIZE_MAX + 1]; /* rows i, i - 1 and i - 2 of the matrix, rotating */
    for (size_t j = 0; j <= b_size; j++) {
        rows[0][j] = j;
    }
    for (size_t i = 1; i <= a_size; i++) {
        size_t *row = rows[i % 3];
        const size_t *above = rows[(i - 1) % 3];
        row[0] = i;
        for (size_t j = 1; j <= b_size; j++) {
            size_t best = above[j - 1] + (a[i - 1] != b[j - 1] ? 1 : 0);
            best = MIN(best, 1 + MIN(above[j], row[j - 1]));
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
                best = MIN(best, 1 + rows[(i - 2) % 3][j - 2]);
            }
            row[j] = best;
        }
    }
    return rows[a_size % 3][b_size];
}

const char *rf_suggest(const char *wanted, const void *items, size_t count, size_t size)
{
    const char *found = nullptr;
    size_t least = strlen(wanted) <= 4 ? 2 : 3; /* exclusive limit on the distance */
    for (size_t i = 0; i < count && strlen(wanted) <= NAME_SIZE_MAX; i++) {
        const char *name;
        memcpy(&name, (const char *)items + i * size, sizeof(name));
        size_t edits = strlen(name) <= NAME_SIZE_MAX ? distance(wanted, name) : least;
        if (edits < least && edits < strlen(name)) {
            found = name;
            least = edits;
        }
    }
    return found;
}
