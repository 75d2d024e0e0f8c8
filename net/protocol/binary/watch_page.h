/* SPDX-License-Identifier: MIT
 *
 * watch_page.h - encodes the pages of a WATCH update (docs/reference/binary-protocol.md). No I/O.
 *
 * Each page is computed from the watcher's cursor and the current group, so nothing is queued for a
 * slow reader. The group may change between two pages of an update. The remaining members are then
 * sent in their newer state, followed by everything that has changed since the first page. So an
 * update always ends, however often the group changes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/catalog/catalog.h"
#include "core/wire/wire.h"

struct rf_watch_cursor { /* zeroed: nothing sent, no known version */
    uint64_t version;    /* the group's version that the watcher has; 0: none */
    bool is_absent;      /* the watcher knows that the group does not exist */
    bool has_sent;       /* at least one page has been sent */
    bool is_in_progress; /* an update has begun; the next fields describe it */
    uint64_t base;       /* changes after this version are sent; 0: a snapshot */
    uint64_t target;     /* the group's version when the pass began */
    uint8_t after_size;  /* size of `after`, the last id sent in this pass; 0: none yet */
    char after[RF_NAME_SIZE_MAX];
};

/* Whether there is a page to send. A new watch always gets one. `group` is NULL if it does not
 * exist. */
static inline bool rf_watch_is_behind(const struct rf_watch_cursor *cursor,
                                      const struct rf_group *group)
{
    if (cursor->is_in_progress || !cursor->has_sent) {
        return true;
    }
    return group == nullptr ? !cursor->is_absent
                            : cursor->is_absent || cursor->version != group->version;
}

/* Encodes the next page for a watcher that is behind. Returns the size of the frame, at most
 * RF_WIRE_PAGE_SIZE_MAX, or 0 if `out_size` is too small; the cursor is then unchanged. Afterwards
 * `is_in_progress` shows whether more pages follow. */
size_t rf_watch_page_encode(struct rf_watch_cursor *cursor, const struct rf_group *group,
                            const struct rf_catalog *catalog, uint64_t instance,
                            uint32_t request_id, uint8_t *out, size_t out_size);
