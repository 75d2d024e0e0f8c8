/* SPDX-License-Identifier: MIT */
#include "client/c/calls/first_update.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/replica/member_list.h"
#include "core/base/clock.h"
#include "core/base/grow.h"

constexpr int CLOSE_CHECK_MS = 50; /* how soon regfast_close in another thread is noticed */

/* One entry of a page. */
struct change {
    size_t number;          /* in the order of arrival */
    const uint8_t *encoded; /* in the same allocation */
    char id[];
};

struct reader {
    const struct rf_request *request;
    struct rf_registry registry;
    struct rf_credentials credentials;
    struct rf_link link;
    struct rf_session session;
    struct change **changes;
    size_t changes_count;
    size_t changes_capacity;
    size_t changes_size;              /* bytes */
    struct regfast_member_list *list; /* NULL until the update is complete */
};

/* ---- from changes to a list ---- */

static void drop_changes(struct reader *reader)
{
    for (size_t i = 0; i < reader->changes_count; i++) {
        free(reader->changes[i]);
    }
    reader->changes_count = 0;
    reader->changes_size = 0;
}

static int add_change(struct reader *reader, const char *id, struct rf_slice encoded,
                      struct rf_error *err)
{
    const uint64_t size_max = reader->request->client->max_copy_memory;
    const size_t size = sizeof(struct change) + strlen(id) + 1 + encoded.size;
    reader->changes_size += size;
    if (reader->changes_size > size_max) {
        return rf_error_set(
            err, RF_ELIMIT,
            "the list of members takes at least %zu bytes, allowed %llu; raise max_copy_memory",
            reader->changes_size, (unsigned long long)size_max);
    }
    struct change *change = malloc(size);
    if (change == nullptr ||
        !RF_GROW(reader->changes, reader->changes_count, reader->changes_capacity)) {
        free(change);
        return rf_error_set(err, -ENOMEM, "no memory for a list of %zu bytes",
                            reader->changes_size);
    }
    char *after_id = stpcpy(change->id, id) + 1;
    change->number = reader->changes_count;
    change->encoded = memcpy(after_id, encoded.data, encoded.size);
    reader->changes[reader->changes_count++] = change;
    return 0;
}

/* Orders by id, and puts the last change of a member first. */
static int compare_changes(const void *left, const void *right)
{
    const struct change *a = *(const struct change *const *)left;
    const struct change *b = *(const struct change *const *)right;
    const int order = strcmp(a->id, b->id);
    return order != 0 ? order : (a->number < b->number) - (a->number > b->number);
}

/* The changes are sorted. */
static void visit_members(const struct reader *reader, struct rf_member_list_builder *builder,
                          void (*visit)(struct rf_member_list_builder *builder,
                                        const struct rf_member *member))
{
    for (size_t i = 0; i < reader->changes_count; i++) {
        const struct change *change = reader->changes[i];
        if (i > 0 && strcmp(change->id, reader->changes[i - 1]->id) == 0) {
            continue;
        }
        struct rf_wire_cursor cursor = {change->encoded, 1};
        struct rf_wire_member entry;
        if (rf_wire_watch_next(&cursor, &entry) && !entry.is_removed) {
            visit(builder, &entry.member);
        }
    }
}

static int make_list(struct reader *reader, const struct rf_wire_watch_head *head,
                     struct rf_error *err)
{
    if (reader->changes_count == 0) {
        return rf_error_set(err, RF_ENOTFOUND, "the group has ended");
    }
    char placement[RF_NAME_SIZE_MAX + 1] = "";
    memcpy(placement, head->placement.data, head->placement.size);
    qsort(reader->changes, reader->changes_count, sizeof(reader->changes[0]), compare_changes);
    struct rf_member_list_builder builder = {};
    visit_members(reader, &builder, rf_member_list_measure);
    reader->list = rf_member_list_allocate(&builder, head->version, head->digest, placement);
    if (reader->list == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for %zu members", builder.members_count);
    }
    visit_members(reader, &builder, rf_member_list_add);
    return 0;
}

static int take_page(struct reader *reader, const struct rf_session_event *event,
                     struct rf_error *err)
{
    if (!rf_wire_is_answer(event->header.status)) {
        return rf_session_read_error(&event->header, event->payload, err);
    }
    struct rf_wire_watch_reply page;
    int code = rf_wire_watch_reply_decode(event->payload, event->header.payload_size, &page, err);
    if (code < 0) {
        return code;
    }
    if (page.head.is_snapshot) {
        drop_changes(reader);
    }
    struct rf_wire_member entry;
    const uint8_t *at = page.changes.at;
    while (code == 0 && rf_wire_watch_next(&page.changes, &entry)) {
        code =
            add_change(reader, entry.member.id, rf_slice(at, (size_t)(page.changes.at - at)), err);
        at = page.changes.at;
    }
    if (code < 0 || page.more) {
        return code;
    }
    atomic_store(&reader->request->client->server_state,
                 (int)rf_session_state_of(event->header.status));
    return make_list(reader, &page.head, err);
}

/* ---- the connection ---- */

/* Takes the address and the credentials of the client's own connection. */
static int copy_connection(struct reader *reader, struct rf_error *err)
{
    struct regfast_client *client = reader->request->client;
    const int code = rf_client_enter(client, reader->request->deadline_ns, err);
    if (code < 0) {
        return code;
    }
    if (client->up_ns != 0) {
        reader->registry = *client->registry;
        reader->registry.has_answered = true;
        reader->registry.name = (struct rf_name){
            .addresses = {client->registry->first}, .addresses_count = 1, .is_fixed = true};
        rf_credentials_copy(&reader->credentials, &client->credentials);
    }
    rf_client_leave(client);
    return reader->registry.first.ip_size > 0 ? 0
                                              : rf_error_set(err, -ECONNRESET, "connection lost");
}

/* The session keeps its output until the link is up. */
static int begin(struct reader *reader, struct rf_error *err)
{
    const struct rf_wire_watch_request watch = {.group = rf_slice_text(reader->request->group)};
    const uint64_t now_ns = rf_clock_ns();
    int code = copy_connection(reader, err);
    if (code == 0) {
        code = rf_session_begin(&reader->session, now_ns, err);
    }
    if (code == 0 && reader->credentials.token[0] != '\0') {
        code = rf_session_authenticate(&reader->session, reader->credentials.token, nullptr, err);
    }
    if (code == 0) {
        code = rf_session_watch(&reader->session, now_ns, &watch, reader, err);
    }
    return code < 0 ? code : rf_link_start(&reader->link, &reader->registry, 0, err);
}

static int transfer(struct reader *reader, struct rf_error *err)
{
    int code = rf_link_flush(&reader->link, &reader->session, err);
    if (code < 0) {
        return code;
    }
    code = rf_link_receive(&reader->link, &reader->session);
    if (code < 0) {
        return rf_error_set(err, code, "connection lost: %s", rf_strerror(code));
    }
    while (code == 0 && reader->list == nullptr) {
        struct rf_session_event event;
        code = rf_session_next(&reader->session, rf_clock_ns(), &event, err);
        if (code <= 0) {
            return code;
        }
        code = take_page(reader, &event, err);
    }
    return code;
}

/* A silent registry leaves half of the remaining time to the others. */
static int await_event(struct reader *reader, struct rf_error *err)
{
    const struct rf_request *request = reader->request;
    const uint64_t deadline_ns = (reader->session.received_ns + request->deadline_ns) / 2;
    const uint64_t now_ns = rf_clock_ns();
    if (now_ns >= deadline_ns) {
        return rf_error_set(err, -ETIMEDOUT, "no reply in time");
    }
    if (reader->link.state != RF_LINK_UP || !rf_link_is_ready(&reader->link, &reader->session)) {
        const uint64_t until_ns = rf_earlier(deadline_ns, now_ns + CLOSE_CHECK_MS * RF_MS);
        rf_link_wait(&reader->link, rf_timeout_ms(until_ns, now_ns));
    }
    const int code = rf_client_ref(request->client, err); /* fails if the client is closing */
    if (code == 0) {
        rf_client_unref(request->client);
    }
    return code;
}

int rf_first_update_read(const struct rf_request *request, struct regfast_member_list **ret_list,
                         struct rf_error *err)
{
    const uint64_t timeout_ns = request->client->call_timeout_ns;
    struct reader reader = {.request = request};
    rf_session_init(&reader.session, timeout_ns);
    int code = rf_link_init(&reader.link, &reader.credentials, timeout_ns, err);
    if (code == 0) {
        code = begin(&reader, err);
    }
    while (code == 0 && reader.list == nullptr) {
        code = rf_link_step(&reader.link, rf_clock_ns(), err);
        if (code == 1) {
            code = transfer(&reader, err);
        }
        if (code == 0 && reader.list == nullptr) {
            code = await_event(&reader, err);
        }
    }
    rf_link_fini(&reader.link);
    rf_session_fini(&reader.session);
    rf_credentials_fini(&reader.credentials);
    drop_changes(&reader);
    free(reader.changes);
    if (code == 0) {
        *ret_list = reader.list;
    }
    return code;
}
