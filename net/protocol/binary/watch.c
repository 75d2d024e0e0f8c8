/* SPDX-License-Identifier: MIT */
#include "net/protocol/binary/watch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "net/protocol/binary/watch_page.h"
#include "net/service/lookup.h"

struct binary_watch {
    struct rf_watch watch; /* first */
    struct rf_watch_cursor cursor;
    uint32_t request_id;
};

/* The last update of a group that fit one page, to be copied: what it began and ended with. */
struct kept_page {
    struct rf_watch_cursor before, after;
    size_t size;
    uint8_t frame[];
};

int rf_binary_watch_start(struct rf_peer *peer, const struct rf_service_context *context,
                          const struct rf_wire_watch_request *request, uint32_t request_id,
                          struct rf_error *err)
{
    struct binary_watch *binary = calloc(1, sizeof(*binary));
    if (binary == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for one more watch");
    }
    binary->request_id = request_id;
    if (request->instance == context->info->instance) {
        binary->cursor.version = request->version;
    }
    int code =
        rf_watch_start(context->watches, &peer->watcher, &binary->watch, request->group, err);
    if (code < 0) {
        free(binary);
    }
    return code;
}

/* Whether the page that was kept is what this watcher needs, too. */
static bool fits(const struct kept_page *page, const struct rf_watch_cursor *cursor,
                 const struct rf_group *group)
{
    return !cursor->is_under_way && group != NULL && page->after.version == group->version &&
           !page->after.is_absent && page->before.version == cursor->version &&
           page->before.is_absent == cursor->is_absent;
}

static void keep(void **kept, const struct rf_watch_cursor *before,
                 const struct rf_watch_cursor *after, const uint8_t *frame, size_t size)
{
    struct kept_page *page = realloc(*kept, sizeof(*page) + size);
    if (page == NULL) { /* it is encoded again, then */
        free(*kept);
    } else {
        page->before = *before;
        page->after = *after;
        page->size = size;
        memcpy(page->frame, frame, size);
    }
    *kept = page;
}

/* Writes the next page of a watch, or the same one as for others. Returns its size, 0: no room. */
static size_t write_page(struct binary_watch *binary, const struct rf_group *group,
                         const struct rf_service_context *context, uint8_t *out, size_t room)
{
    void **kept = rf_watch_kept(&binary->watch);
    const struct kept_page *page = kept == NULL ? NULL : *kept;
    if (page != NULL && fits(page, &binary->cursor, group)) {
        if (room < page->size) {
            return 0;
        }
        memcpy(out, page->frame, page->size);
        rf_store_le32(out + 8, binary->request_id);
        binary->cursor = page->after;
        rf_counter_add(&context->counters->watch_pages_copied, 1);
        return page->size;
    }
    const struct rf_watch_cursor before = binary->cursor;
    size_t size = rf_watch_page_encode(&binary->cursor, group, context->catalog,
                                       context->info->instance, binary->request_id, out, room);
    if (size > 0 && kept != NULL && group != NULL && !before.is_under_way &&
        !binary->cursor.is_under_way) {
        keep(kept, &before, &binary->cursor, out, size);
    }
    return size;
}

enum rf_protocol_status rf_binary_tell(struct rf_peer *peer,
                                       const struct rf_service_context *context, uint8_t *out,
                                       size_t out_size, struct rf_protocol_result *ret_result)
{
    struct binary_watch *binary = (struct binary_watch *)rf_watcher_first(&peer->watcher);
    RF_ASSERT(binary != NULL);
    const struct rf_group *group = rf_watch_group(&binary->watch, context->catalog);
    *ret_result = (struct rf_protocol_result){0};
    if (rf_watch_is_behind(&binary->cursor, group)) {
        size_t size = write_page(binary, group, context, out, out_size);
        if (size == 0) {
            RF_ASSERT(out_size < RF_WIRE_PAGE_SIZE_MAX);
            ret_result->need = RF_WIRE_PAGE_SIZE_MAX;
            return RF_PROTOCOL_ROOM;
        }
        /* The client keeps its copy, so a stream is never ended as unavailable. */
        const struct rf_result found = rf_service_resolve(context->catalog, group, RF_NEED_MEMBERS);
        if (found.is_stale || found.code == RF_CODE_UNAVAILABLE) {
            rf_wire_set_status(out, RF_WIRE_STALE);
        }
        rf_counter_add(&context->counters->watch_pages, 1);
        rf_counter_add(&context->counters->watch_bytes, size);
        ret_result->written = size;
    }
    rf_watch_told(context->watches, &binary->watch, group, binary->cursor.is_under_way);
    return RF_PROTOCOL_MORE;
}

bool rf_binary_finish(struct rf_peer *peer, bool is_stopping)
{
    const struct rf_watch *watch = is_stopping ? NULL : rf_watcher_first(&peer->watcher);
    for (; watch != NULL; watch = RF_LIST_NEXT(watch, struct rf_watch, in_watcher)) {
        const struct binary_watch *binary = (const struct binary_watch *)watch;
        if (binary->cursor.is_under_way || !binary->cursor.is_told) {
            return false;
        }
    }
    return true;
}
