/* SPDX-License-Identifier: MIT
 *
 * journal.h - which groups the latest commits have created, changed or removed.
 *
 * Each catalog has a copy of its table's journal. A reader that remembers `count` can therefore
 * find the changes since an earlier catalog without visiting every group.
 */
#pragma once

#include <stdint.h>

#include "core/base/slice.h"

constexpr int RF_JOURNAL_ENTRIES = 128;

struct rf_journal {
    uint64_t count;                      /* entries ever added; the latest ones are kept */
    uint32_t hashes[RF_JOURNAL_ENTRIES]; /* of group names; entry i is at i % RF_JOURNAL_ENTRIES */
};

/* Hashes a group's name with a secret that is the same in the whole process. Threads: any. */
uint32_t rf_journal_hash(struct rf_slice name);

static inline void rf_journal_add(struct rf_journal *journal, struct rf_slice name)
{
    journal->hashes[journal->count++ % RF_JOURNAL_ENTRIES] = rf_journal_hash(name);
}
