/* SPDX-License-Identifier: MIT
 *
 * lists.c - the public calls that return lists. A list is read page by page, and returned in one
 * allocation.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/calls/first_update.h"
#include "client/c/calls/request.h"
#include "client/c/replica/member_list.h"
#include "core/base/cancellation.h"
#include "core/base/text.h"
#include "core/catalog/catalog.h"

constexpr int RESTARTS_MAX = 8; /* bounds the retries after failed connections */

/* Why the next page does not continue a list. */
enum { NEW_CONNECTION = 1, NEW_VERSION };

/* The concatenated entries of all pages, in wire format. */
struct pages {
    uint8_t *data;
    size_t size;
    size_t capacity;
    uint32_t count;
    uint64_t version;
    uint64_t digest;
    char placement[RF_NAME_SIZE_MAX + 1]; /* member lists only */
    char registry[RF_REGISTRY_TEXT_SIZE]; /* at which the list last changed */
};

/* The fields common to pages of members and of groups. */
struct page {
    uint64_t version;
    uint64_t digest;
    bool more;
    uint16_t count;
    struct rf_wire_cursor entries;
    struct rf_slice first; /* name in the first entry */
    struct rf_slice last;
    struct rf_slice placement; /* empty in a page of groups */
};

/* Describes a list type. */
struct kind {
    int (*decode)(struct rf_slice payload, struct page *ret_page, struct rf_error *err);
    void *(*make)(const struct pages *pages); /* the public list, or NULL if out of memory */
    const char *name;                         /* of the entries */
};

static int append(struct pages *pages, const void *data, size_t size)
{
    if (size > pages->capacity - pages->size) {
        size_t capacity = 2 * (pages->size + size);
        uint8_t *grown = realloc(pages->data, capacity);
        if (grown == nullptr) {
            return -ENOMEM;
        }
        pages->data = grown;
        pages->capacity = capacity;
    }
    if (size > 0) {
        memcpy(pages->data + pages->size, data, size);
    }
    pages->size += size;
    return 0;
}

/* A request for one page. */
struct page_call {
    struct rf_call call;
    const struct kind *kind;
    const struct regfast_client *client;
    struct pages *pages;
    uint64_t serial;             /* of the connection that the pages came from; 0: none yet */
    int interruption;            /* 0, NEW_CONNECTION or NEW_VERSION */
    bool mixes_versions;         /* a new version is no interruption */
    bool more;                   /* another page follows */
    char last[RF_NAME_SIZE_MAX]; /* pagination cursor */
    size_t last_size;
};

/* Appends a page. */
static int take_page(struct rf_call *call, const uint8_t *payload, size_t size,
                     struct rf_error *err)
{
    struct page_call *page_call = (struct page_call *)call;
    struct pages *pages = page_call->pages;
    struct page page;
    int code = page_call->kind->decode(rf_slice(payload, size), &page, err);
    if (code < 0) {
        return code;
    }
    /* Versions are comparable only within one connection. */
    const bool is_first = page_call->serial == 0;
    const bool is_changed = !is_first && page.version != pages->version;
    if (!is_first && page_call->serial != page_call->client->serial) {
        page_call->interruption = NEW_CONNECTION;
    } else if (is_changed && !page_call->mixes_versions) {
        page_call->interruption = NEW_VERSION;
    }
    if (page_call->interruption != 0) {
        memcpy(pages->registry, page_call->client->server, sizeof(pages->registry));
        return 0;
    }
    page_call->serial = page_call->client->serial;
    if (page.count > 0 &&
        rf_slice_compare(page.first, rf_slice(page_call->last, page_call->last_size)) <= 0) {
        return rf_error_set(err, RF_EMALFORMED, "a page of the list overlaps the previous one");
    }
    /* The registry's own limit bounds the memory if the peer misbehaves. */
    if (page.count > (uint32_t)RF_MEMBERS_MAX - pages->count) {
        return rf_error_set(err, RF_EMALFORMED, "more than %u entries", (unsigned)RF_MEMBERS_MAX);
    }
    const size_t entries_size = (size_t)(payload + size - page.entries.at);
    if (pages->size + entries_size > page_call->client->max_copy_memory) {
        return rf_error_set(
            err, RF_ELIMIT,
            "the list of %s takes at least %zu bytes, allowed %llu; raise max_copy_memory",
            page_call->kind->name, pages->size + entries_size,
            (unsigned long long)page_call->client->max_copy_memory);
    }
    code = append(pages, page.entries.at, entries_size);
    if (code < 0) {
        return rf_error_set(err, code, "no memory for a list of %zu bytes", pages->size);
    }
    if (page.count > 0) {
        memcpy(page_call->last, page.last.data, page.last.size);
        page_call->last_size = page.last.size;
    }
    page_call->more = page.more;
    pages->count += page.count;
    pages->version = is_changed ? 0 : page.version; /* so all later pages count as changed */
    pages->digest = is_changed ? 0 : page.digest;
    memcpy(pages->placement, page.placement.data, page.placement.size);
    pages->placement[page.placement.size] = '\0';
    return 0;
}

/* Reads all pages. Returns 0, NEW_CONNECTION, or for members NEW_VERSION. */
static int read_once(struct rf_request *request, const struct kind *kind, struct pages *pages,
                     struct rf_error *err)
{
    struct page_call page_call = {.kind = kind,
                                  .client = request->client,
                                  .pages = pages,
                                  .mixes_versions = request->op == RF_WIRE_GROUPS,
                                  .more = true};
    pages->size = 0;
    pages->count = 0;
    while (page_call.more) {
        page_call.call = (struct rf_call){.take = take_page};
        request->key = rf_slice(page_call.last, page_call.last_size);
        int code = rf_request_send(request, &page_call.call, err);
        if (code < 0 || page_call.interruption != 0) {
            return code < 0 ? code : page_call.interruption;
        }
    }
    return 0;
}

/* If a watch fails, the next request for a page fails over, or finds the reason. */
static int read_with_restarts(struct rf_request *request, const struct kind *kind,
                              struct pages *pages, void **ret_list, struct rf_error *err)
{
    struct rf_error why = {.text = "the connection was replaced"};
    for (int i = 0; i < RESTARTS_MAX; i++) {
        const int code = read_once(request, kind, pages, err);
        if (code < 0) {
            return code;
        }
        if (code == 0) {
            *ret_list = kind->make(pages);
            return *ret_list != nullptr ? 0
                                        : rf_error_set(err, -ENOMEM, "no memory for %u %s",
                                                       pages->count, kind->name);
        }
        struct regfast_member_list *members = nullptr;
        if (code == NEW_VERSION && rf_first_update_read(request, &members, &why) == 0) {
            *ret_list = members;
            return 0;
        }
        if (why.code == RF_ELIMIT || rf_dial_is_local(why.code)) {
            return rf_error_set(err, why.code, "%s: %s", pages->registry, why.text);
        }
    }
    return rf_error_set(
        err, REGFAST_ERETRY,
        "%s: the list changed %d times, and could not be read on another connection: %s",
        pages->registry, RESTARTS_MAX, why.text);
}

static int read_list(struct rf_request *request, const struct kind *kind, void **ret_list,
                     char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {};
    struct pages pages = {};
    int code = rf_request_begin(request, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    code = read_with_restarts(request, kind, &pages, ret_list, &err);
    rf_client_unref(request->client);
    free(pages.data);
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

static const char *put_string(char **at, struct rf_slice bytes)
{
    char *string = *at;
    if (bytes.size > 0) {
        memcpy(string, bytes.data, bytes.size);
    }
    string[bytes.size] = '\0';
    *at += bytes.size + 1;
    return string;
}

/* ---- members ---- */

static int decode_members(struct rf_slice payload, struct page *ret_page, struct rf_error *err)
{
    struct rf_wire_members_reply reply;
    int code = rf_wire_members_reply_decode(payload.data, payload.size, &reply, err);
    if (code < 0) {
        return code;
    }
    *ret_page = (struct page){reply.version, reply.digest, reply.more,   reply.count,
                              reply.members, {nullptr, 0}, {nullptr, 0}, reply.placement};
    struct rf_wire_member entry;
    for (struct rf_wire_cursor left = reply.members; left.left > 0;
         (void)rf_wire_members_next(&left, &entry)) {
        ret_page->last = rf_wire_name_at(left.at + RF_WIRE_MEMBER_HEAD_SIZE);
        if (ret_page->first.size == 0) {
            ret_page->first = ret_page->last;
        }
    }
    return 0;
}

static void visit_members(const struct pages *pages, struct rf_member_list_builder *builder,
                          void (*visit)(struct rf_member_list_builder *builder,
                                        const struct rf_member *member))
{
    struct rf_wire_cursor left = {pages->data, pages->count};
    struct rf_wire_member entry;
    while (rf_wire_members_next(&left, &entry)) {
        visit(builder, &entry.member);
    }
}

static void *make_members(const struct pages *pages)
{
    struct rf_member_list_builder builder = {};
    visit_members(pages, &builder, rf_member_list_measure);
    struct regfast_member_list *list =
        rf_member_list_allocate(&builder, pages->version, pages->digest, pages->placement);
    if (list != nullptr) {
        visit_members(pages, &builder, rf_member_list_add);
    }
    return list;
}

int regfast_members(struct regfast_client *client, const char *group,
                    struct regfast_member_list **ret_list, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    static const struct kind kind = {decode_members, make_members, "members"};
    struct rf_request request = {
        .op = RF_WIRE_MEMBERS, .client = client, .ret = ret_list, .group = group};
    void *list = nullptr;
    const int code = read_list(&request, &kind, &list, errbuf, errbuf_size);
    if (code == 0) {
        *ret_list = list;
    }
    return code;
}

/* ---- groups ---- */

static int decode_groups(struct rf_slice payload, struct page *ret_page, struct rf_error *err)
{
    struct rf_wire_groups_reply reply;
    int code = rf_wire_groups_reply_decode(payload.data, payload.size, &reply, err);
    if (code < 0) {
        return code;
    }
    *ret_page = (struct page){reply.version, reply.digest, reply.more,   reply.count,
                              reply.groups,  {nullptr, 0}, {nullptr, 0}, RF_SLICE("")};
    struct rf_wire_group group;
    for (struct rf_wire_cursor left = reply.groups; rf_wire_groups_next(&left, &group);) {
        if (ret_page->first.size == 0) {
            ret_page->first = group.name;
        }
        ret_page->last = group.name;
    }
    return 0;
}

static void *make_groups(const struct pages *pages)
{
    struct regfast_group_list *list =
        malloc(sizeof(*list) + pages->count * (sizeof(struct regfast_group) + sizeof(void *)) +
               pages->size);
    if (list == nullptr) {
        return nullptr;
    }
    struct regfast_group *groups = (struct regfast_group *)(list + 1);
    const struct regfast_group **pointers = (void *)(groups + pages->count);
    char *strings = (char *)(pointers + pages->count);
    struct rf_wire_cursor left = {pages->data, pages->count};
    struct rf_wire_group group;
    for (size_t i = 0; rf_wire_groups_next(&left, &group); i++) {
        pointers[i] = &groups[i];
        groups[i].name = put_string(&strings, group.name);
        groups[i].members_count = group.members_count;
        groups[i].in_ring_count = group.in_ring_count;
        groups[i].cluster_state = (enum regfast_cluster_state)group.state;
        groups[i].panic = group.is_panic;
        groups[i].version = rf_wire_version_number(group.version);
        groups[i].fencing_token = rf_wire_fencing_token(group.version);
        groups[i].digest = group.digest;
        groups[i].placement = put_string(&strings, group.placement);
    }
    list->version = pages->version;
    list->digest = pages->digest;
    list->count = pages->count;
    list->groups = pointers;
    return list;
}

int regfast_groups(struct regfast_client *client, struct regfast_group_list **ret_list,
                   char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    static const struct kind kind = {decode_groups, make_groups, "groups"};
    struct rf_request request = {.op = RF_WIRE_GROUPS, .client = client, .ret = ret_list};
    void *list = nullptr;
    const int code = read_list(&request, &kind, &list, errbuf, errbuf_size);
    if (code == 0) {
        *ret_list = list;
    }
    return code;
}

void regfast_group_list_free(struct regfast_group_list *list)
{
    free(list);
}

/* ---- info ---- */

struct info_call {
    struct rf_call call;
    struct regfast_info_list *list;
};

/* Skips entries of unknown types. */
static int take_info(struct rf_call *call, const uint8_t *payload, size_t size,
                     struct rf_error *err)
{
    struct rf_wire_info_reply reply;
    const int code = rf_wire_info_reply_decode(payload, size, &reply, err);
    if (code < 0) {
        return code;
    }
    struct regfast_info_list *list =
        malloc(sizeof(*list) + reply.count * (sizeof(struct regfast_info) + sizeof(void *)) + size);
    if (list == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for %u entries", reply.count);
    }
    struct regfast_info *entries = (struct regfast_info *)(list + 1);
    const struct regfast_info **pointers = (void *)(entries + reply.count);
    char *strings = (char *)(pointers + reply.count);
    struct rf_wire_info info;
    size_t count = 0;
    while (rf_wire_info_next(&reply.entries, &info)) {
        pointers[count] = &entries[count];
        if (info.type == RF_WIRE_INFO_TEXT) {
            const char *name = put_string(&strings, info.name);
            entries[count++] = (struct regfast_info){
                .name = name, .type = REGFAST_INFO_TEXT, .text = put_string(&strings, info.value)};
        } else if (info.type == RF_WIRE_INFO_U64) {
            entries[count++] = (struct regfast_info){.name = put_string(&strings, info.name),
                                                     .type = REGFAST_INFO_U64,
                                                     .number = rf_load_le64(info.value.data)};
        }
    }
    list->count = count;
    list->entries = pointers;
    ((struct info_call *)call)->list = list;
    return 0;
}

int regfast_info(struct regfast_client *client, struct regfast_info_list **ret_list, char *errbuf,
                 size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_request request = {.op = RF_WIRE_INFO, .client = client, .ret = ret_list};
    struct info_call info = {.call.take = take_info};
    int code = rf_request_do(&request, &info.call, errbuf, errbuf_size);
    if (code == 0) {
        *ret_list = info.list;
    }
    return code;
}

void regfast_info_list_free(struct regfast_info_list *list)
{
    free(list);
}
