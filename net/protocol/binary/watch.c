/* SPDX-License-Identifier: MIT */
#include "net/protocol/binary/watch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/countof.h"
#include "net/protocol/binary/lease.h"
#include "net/protocol/binary/status.h"
#include "net/protocol/binary/watch_page.h"
#include "net/service/authorize.h"

constexpr int REGISTRIES_TEXT_SIZE = 8192; /* at least 31 addresses */

struct binary_watch {
    struct rf_watch watch; /* first */
    struct rf_watch_cursor cursor;
    uint32_t request_id;
    uint8_t op;                 /* RF_WIRE_WATCH or RF_WIRE_REGISTRIES */
    enum rf_wire_status status; /* of the last page */
};

/* The last single-page update of a group, with the cursor before and after it. */
struct cached_page {
    struct rf_watch_cursor before, after;
    size_t size;
    uint8_t frame[];
};

int rf_binary_watch_start(struct rf_peer *peer, const struct rf_service_context *context,
                          const struct rf_wire_watch_request *request,
                          const struct rf_wire_header *header, struct rf_error *err)
{
    struct binary_watch *binary = calloc(1, sizeof(*binary));
    if (binary == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for a new watch; retry later");
    }
    binary->request_id = header->request_id;
    binary->op = header->op;
    if (request->instance == context->info->instance) {
        binary->cursor.version = request->version;
    }
    int code =
        rf_watch_start(context->watches, &peer->client_state, &binary->watch, request->group, err);
    if (code < 0) {
        free(binary);
    }
    return code;
}

/* Whether the cached page is the one that this watcher needs. */
static bool fits(const struct cached_page *page, const struct rf_watch_cursor *cursor,
                 const struct rf_group *group)
{
    return !cursor->is_in_progress && group != nullptr && page->after.version == group->version &&
           !page->after.is_absent && page->before.version == cursor->version &&
           page->before.is_absent == cursor->is_absent;
}

static void store_page(void **cache, const struct rf_watch_cursor *before,
                       const struct rf_watch_cursor *after, const uint8_t *frame, size_t size)
{
    struct cached_page *page = realloc(*cache, sizeof(*page) + size);
    if (page == nullptr) { /* later watchers encode their own */
        free(*cache);
    } else {
        page->before = *before;
        page->after = *after;
        page->size = size;
        memcpy(page->frame, frame, size);
    }
    *cache = page;
}

/* Writes the next page of a watch, from the cache if possible. Returns its size; 0: it does not
 * fit. */
static size_t write_page(struct binary_watch *binary, const struct rf_group *group,
                         const struct rf_service_context *context, uint8_t *out, size_t space)
{
    void **cache = rf_watch_cache(&binary->watch);
    const struct cached_page *page = cache == nullptr ? nullptr : *cache;
    if (page != nullptr && fits(page, &binary->cursor, group)) {
        if (space < page->size) {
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
                                       context->info->instance, binary->request_id, out, space);
    if (size > 0 && cache != nullptr && group != nullptr && !before.is_in_progress &&
        !binary->cursor.is_in_progress) {
        store_page(cache, &before, &binary->cursor, out, size);
    }
    return size;
}

/* Writes the addresses of the running regfast registries. Returns the size; 0: it does not fit. */
static size_t write_registries(struct binary_watch *binary, const struct rf_group *group,
                               uint8_t *out, size_t space)
{
    char text[REGISTRIES_TEXT_SIZE];
    char *at = text;
    RF_TREE_EACH(struct rf_member, member, group != nullptr ? group->members : nullptr) {
        if (strlen(member->addr) + 1 >= sizeof(text) - (size_t)(at - text)) {
            break;
        }
        if (rf_member_is_in_ring(member) && !member->is_go_registry) {
            at = stpcpy(stpcpy(at, member->addr), "\n");
        }
    }
    const size_t size =
        rf_wire_frame_encode(out, space, RF_WIRE_REGISTRIES, RF_WIRE_OK, binary->request_id,
                             rf_slice(text, (size_t)(at - text)));
    if (size > 0) {
        binary->cursor = (struct rf_watch_cursor){.has_sent = true,
                                                  .is_absent = group == nullptr,
                                                  .version = group != nullptr ? group->version : 0};
    }
    return size;
}

enum rf_protocol_status rf_binary_notify(struct rf_peer *peer,
                                         const struct rf_service_context *context, uint8_t *out,
                                         size_t out_size, struct rf_protocol_result *ret_result)
{
    struct binary_watch *binary = (struct binary_watch *)rf_watch_first_due(&peer->client_state);
    RF_ASSERT(binary != nullptr);
    const struct rf_group *group = rf_watch_group(&binary->watch, context->catalog);
    *ret_result = (struct rf_protocol_result){
        .deadline_ns = rf_binary_leases_deadline_ns(peer, context->now_ns)};
    /* The client keeps its copy, so a stream is never ended as unavailable. */
    const enum rf_cluster_state state =
        rf_watched_state(binary->watch.group, context->catalog, group);
    const enum rf_wire_status status = rf_binary_status_of(rf_reply_mark_of(state));
    rf_watch_observed_state(&binary->watch, state);
    if (status != binary->status) {
        binary->cursor.has_sent = false; /* forces a page, even an empty one */
    }
    if (rf_watch_is_behind(&binary->cursor, group)) {
        size_t size = binary->op == RF_WIRE_REGISTRIES
                          ? write_registries(binary, group, out, out_size)
                          : write_page(binary, group, context, out, out_size);
        if (size == 0) {
            RF_ASSERT(out_size < RF_WIRE_PAGE_SIZE_MAX);
            ret_result->need = RF_WIRE_PAGE_SIZE_MAX;
            return RF_PROTOCOL_NEED_OUTPUT;
        }
        rf_wire_set_status(out, status);
        binary->status = status;
        rf_counter_add(&context->counters->watch_pages, 1);
        rf_counter_add(&context->counters->watch_bytes, size);
        ret_result->written = size;
    }
    rf_watch_notified(context->watches, &binary->watch, group, binary->cursor.is_in_progress);
    return RF_PROTOCOL_NEED_INPUT;
}

bool rf_binary_watches_are_authorized(const struct rf_peer *peer,
                                      const struct rf_service_context *context)
{
    const struct rf_list *const lists[] = {&peer->client_state.due_watches,
                                           &peer->client_state.other_watches};
    for (size_t i = 0; i < RF_COUNTOF(lists); i++) {
        RF_LIST_EACH(watch, lists[i], struct rf_watch, in_client_state) {
            if (rf_authorize(context, peer->token, RF_ACCESS_READ, rf_watch_name(watch), nullptr) <
                0) {
                return false;
            }
        }
    }
    return true;
}

bool rf_binary_finish(struct rf_peer *peer, bool is_stopping)
{
    const struct rf_watch *watch = is_stopping ? nullptr : rf_watch_first_due(&peer->client_state);
    for (; watch != nullptr; watch = RF_LIST_NEXT(watch, struct rf_watch, in_client_state)) {
        const struct binary_watch *binary = (const struct binary_watch *)watch;
        if (binary->cursor.is_in_progress || !binary->cursor.has_sent) {
            return false;
        }
    }
    return true;
}
