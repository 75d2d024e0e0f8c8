/* SPDX-License-Identifier: MIT */
#include "net/api/v1/handlers.h"

#include <errno.h>
#include <stdio.h>

#include "core/base/random.h"
#include "core/encoding/address.h"
#include "core/encoding/digits.h"
#include "core/encoding/percent.h"
#include "net/api/find.h"
#include "net/api/v1/forwarded.h"
#include "net/base/scan.h"
#include "net/service/member_list.h"

constexpr int ESCAPED_NAME_SIZE = 3 * RF_NAME_SIZE_MAX + 1;
constexpr char UNRESERVED[] = "-._~"; /* of RFC 3986, besides letters and digits */
constexpr int HEADER_NAME_SIZE_MAX = 255;
/* Traefik reads the reply as YAML, which limits a key's size */
constexpr int TRAEFIK_NAME_SIZE_MAX = 200;

/* A member that gossips may have any text as its address. Proxies get only HOST:PORT, which needs
 * no escaping in a header, a URL or a rule. */
static bool is_routable(const struct rf_member *member)
{
    struct rf_host_port parsed;
    return rf_host_port_parse(member->addr, 0, &parsed, nullptr) == 0 &&
           (rf_host_is_ip(parsed.host) || rf_host_is_name(parsed.host));
}

/* ---- the key ---- */

enum place { QUERY, HEADER, COOKIE, SEGMENT, PLACES_COUNT };

static const char *const place_names[PLACES_COUNT] = {"query", "header", "cookie", "segment"};

/* Where the key is, as the settings say. */
struct selector {
    enum place place;
    struct rf_slice name;
    uint64_t number; /* of the segment */
};

static int read_selector(const struct rf_request *request, struct selector *ret,
                         struct rf_error *err)
{
    size_t count = 0;
    struct rf_slice name;
    for (enum place place = 0; place < PLACES_COUNT; place++) {
        if (rf_request_next_query(request, place_names[place], &(size_t){}, &name)) {
            *ret = (struct selector){.place = place, .name = name};
            count++;
        }
    }
    if (count != 1 || ret->name.size == 0) {
        return rf_error_set(err, -EINVAL,
                            "say where the key is, with exactly one of query=NAME, header=NAME, "
                            "cookie=NAME and segment=NUMBER");
    }
    name = ret->name;
    if (ret->place == SEGMENT &&
        (!rf_scan_number(&name, 10, &ret->number) || name.size > 0 || ret->number == 0)) {
        return rf_error_set(err, -EINVAL, "segment %s: expected a number; the first segment is 1",
                            RF_SCAN_QUOTED(ret->name));
    }
    if (ret->place == HEADER && rf_scan_is_nocase(name, "authorization")) {
        return rf_error_set(err, -EINVAL,
                            "header %s: it has the proxy's token; copy the key to another header",
                            RF_SCAN_QUOTED(name));
    }
    if (ret->place == HEADER && rf_scan_is_nocase(name, "host")) {
        return rf_error_set(err, -EINVAL,
                            "header %s: it names the registry; copy the key to another header",
                            RF_SCAN_QUOTED(name));
    }
    return 0;
}

/* The value is empty if the header is absent. */
static int read_header(const struct rf_rpc *call, struct rf_slice name, struct rf_slice *ret_value,
                       struct rf_error *err)
{
    char text[HEADER_NAME_SIZE_MAX + 1];
    if (name.size > HEADER_NAME_SIZE_MAX || rf_scan_has_control(name)) {
        return rf_error_set(err, -EINVAL,
                            "header %s: expected a header's name, of at most %d bytes",
                            RF_SCAN_QUOTED(name), HEADER_NAME_SIZE_MAX);
    }
    *(char *)mempcpy(text, name.data, name.size) = '\0';
    size_t offset = 0;
    const struct rf_slice value = rf_rpc_next_header(call, text, &offset);
    *ret_value = value.size > 0 ? rf_scan_trim(value) : value; /* HTTP/2 has not done that */
    if (rf_rpc_next_header(call, text, &offset).data != nullptr) {
        return rf_error_set(err, -EINVAL, "the header %s is repeated; send it once",
                            RF_SCAN_QUOTED(name));
    }
    return 0;
}

static int read_key_header(const struct rf_rpc *call, struct rf_slice name,
                           struct rf_slice *ret_key, struct rf_error *err)
{
    size_t offset = 0;
    struct rf_slice found;
    struct rf_slice value;
    while (rf_rpc_next_field(call, &offset, &found, &value)) {
        if (!rf_forwarded_is_spelling(found, name)) {
            continue;
        }
        if (found.size != name.size ||
            strncasecmp((const char *)found.data, (const char *)name.data, name.size) != 0) {
            return rf_forwarded_refuse_spelling("header", name, err);
        }
    }
    return read_header(call, name, ret_key, err);
}

/* HTTP/2 may send each cookie in a header of its own. */
static int read_cookie(const struct rf_rpc *call, struct rf_slice name, struct rf_slice *ret_key,
                       struct rf_error *err)
{
    size_t offset = 0;
    struct rf_slice cookies;
    *ret_key = (struct rf_slice){};
    while ((cookies = rf_rpc_next_header(call, "cookie", &offset)).data != nullptr) {
        const int code = rf_forwarded_cookie(cookies, name, ret_key, err);
        if (code < 0) {
            return code;
        }
    }
    return 0;
}

static int read_uri(const struct rf_request *request, const struct selector *selector,
                    struct rf_writer *memory, struct rf_slice *ret_key, struct rf_error *err)
{
    struct rf_slice uri = request->appended_uri;
    const bool is_appended = uri.data != nullptr;
    if (!is_appended &&
        read_header(request->call, rf_slice_text("X-Forwarded-Uri"), &uri, err) < 0) {
        return -EINVAL;
    }
    if (uri.size == 0 || uri.data[0] != '/') {
        return rf_error_set(err, -EINVAL,
                            "%s is missing or does not begin with /; set it to the path and query "
                            "of the client's request",
                            is_appended ? "the text after /uri" : "the header X-Forwarded-Uri");
    }
    if (memchr(uri.data, '#', uri.size) != nullptr) { /* for some members the URI ends there */
        return rf_error_set(err, -EINVAL, "the URI is not percent-encoded: write # as %%23");
    }
    uint8_t *buffer = rf_writer_extend(memory, uri.size);
    if (buffer == nullptr) {
        return rf_error_set(err, -ENOMEM, RF_LOW_BUFFERS_TEXT);
    }
    return selector->place == QUERY
               ? rf_forwarded_query(uri, selector->name, buffer, ret_key, err)
               : rf_forwarded_segment(uri, selector->number, buffer, ret_key, err);
}

/* The key may be in `memory`. It is empty only if it `is_optional` and the request has none. */
static int read_key(const struct rf_request *request, bool is_optional, struct rf_writer *memory,
                    struct rf_slice *ret_key, struct rf_error *err)
{
    struct selector selector = {};
    int code = read_selector(request, &selector, err);
    if (code < 0) {
        return code;
    }
    if (selector.place == COOKIE) {
        code = read_cookie(request->call, selector.name, ret_key, err);
    } else if (selector.place == HEADER) {
        code = read_key_header(request->call, selector.name, ret_key, err);
    } else {
        code = read_uri(request, &selector, memory, ret_key, err);
    }
    if (code == 0 && ret_key->size == 0 && !is_optional) {
        return rf_error_set(err, -EINVAL, "the request has no key: the %s %s is missing or empty",
                            selector.place == QUERY ? "query parameter"
                                                    : place_names[selector.place],
                            RF_SCAN_QUOTED(selector.name));
    }
    return code;
}

/* ---- the owner ---- */

/* Proxies pass the status on to their clients, for whom 404 would mean that the page is gone. There
 * is no ETag: the request's conditions are meant for the member. */
static const struct rf_group *find_group(const struct rf_request *request, bool allows_stale)
{
    struct rf_rpc *call = request->call;
    const struct rf_slice name = rf_request_param(request, "group");
    const struct rf_result result = rf_service_find(request->context->catalog, name, RF_NEED_OWNER);
    const bool is_refused = !allows_stale && result.code == RF_CODE_OK &&
                            rf_reply_mark_of(result.state) != RF_REPLY_MARK_NONE;
    if (result.code != RF_CODE_NOT_FOUND && !is_refused) {
        return rf_api_find(call, request->context, name, RF_NEED_OWNER);
    }
    call->reply.state = result.state;
    if (is_refused) {
        rf_rpc_fail(call, RF_CODE_UNAVAILABLE,
                    "the group %s is %s at this registry, which may name a wrong owner; retry on "
                    "another registry, or with allow=stale",
                    RF_SCAN_QUOTED(name), rf_cluster_state_name(result.state));
    } else {
        rf_rpc_fail(call, RF_CODE_UNAVAILABLE,
                    "the group %s has no member in its ring; start one, or check the group's name",
                    RF_SCAN_QUOTED(name));
    }
    return nullptr;
}

/* The reply may be sent after the catalog has been freed. */
struct route_headers {
    char member[2 * ESCAPED_NAME_SIZE];
    char id[ESCAPED_NAME_SIZE];
    char addr[RF_NAME_SIZE_MAX + 1];
    char next_id[ESCAPED_NAME_SIZE];
    char next[RF_NAME_SIZE_MAX + 1];
    char zone[ESCAPED_NAME_SIZE];
};

static_assert(sizeof(struct route_headers) + 128 <= RF_RPC_EXTRA_SIZE_MAX, "with their names");

/* `choice` is NULL for a plain lookup. */
static void reply_route(struct rf_rpc *call, const struct rf_group *group,
                        const struct rf_member *owner, const struct rf_member *next,
                        const struct rf_choice *choice)
{
    if (!is_routable(owner)) {
        rf_rpc_fail(call, RF_CODE_UNAVAILABLE,
                    "the owner %s has the address %s; register it with HOST:PORT",
                    RF_QUOTED(owner->id), RF_QUOTED(owner->addr));
        return;
    }
    struct route_headers *headers = rf_rpc_state(call, sizeof(*headers), nullptr);
    if (headers == nullptr) {
        return;
    }
    if (!is_routable(next)) {
        next = owner;
    }
    char *slash = rf_percent_encode(headers->member, rf_slice_text(group->name), UNRESERVED);
    *slash = '/';
    (void)rf_percent_encode(slash + 1, rf_slice_text(owner->id), UNRESERVED);
    (void)rf_percent_encode(headers->id, rf_slice_text(owner->id), UNRESERVED);
    (void)rf_percent_encode(headers->next_id, rf_slice_text(next->id), UNRESERVED);
    memcpy(headers->addr, owner->addr, strlen(owner->addr) + 1);
    memcpy(headers->next, next->addr, strlen(next->addr) + 1);
    rf_rpc_set_reply_header(call, "Regfast-Id", headers->id);
    rf_rpc_set_reply_header(call, "Regfast-Addr", headers->addr);
    rf_rpc_set_reply_header(call, "Regfast-Next", headers->next);
    rf_rpc_set_reply_header(call, "Regfast-Next-Id", headers->next_id);
    rf_rpc_set_reply_header(call, "Regfast-Member", headers->member);
    if (choice != nullptr) {
        (void)rf_percent_encode(headers->zone, rf_slice_text(choice->zone), UNRESERVED);
        rf_rpc_set_reply_header(call, "Regfast-Zone", headers->zone);
        rf_rpc_set_reply_header(call, "Regfast-Is-Owner", choice->is_owner ? "true" : "false");
    }
    rf_rpc_set_reply_header(call, "Cache-Control", "no-store"); /* the key is not in the URL */
    /* nginx and Caddy do not read a body, and would close the connection if there were one. */
    (void)rf_rpc_reply(call, 200, "text/plain");
}

static void route_key(const struct rf_request *request, const struct rf_group *group,
                      struct rf_slice key, const struct rf_match_options *options, bool is_across)
{
    struct rf_rpc *call = request->call;
    const uint64_t hash = rf_service_hash(request->context, group, key);
    struct rf_choice choice;
    if (rf_match_options_are_plain(options) && !is_across) {
        uint16_t slots[2];
        const size_t count = rf_ring_owners_counted(group->ring, hash, 2, slots, &call->work);
        reply_route(call, group, rf_group_slot(group, slots[0]),
                    rf_group_slot(group, slots[count - 1]), nullptr);
    } else if (rf_api_choose(call, request->context, group, hash, options, &choice)) {
        struct rf_balancer *balancer =
            rf_balancers_use(request->context->balancers, group, request->context->now_ns);
        if (balancer == nullptr) {
            rf_rpc_fail_memory(call);
            return;
        }
        const uint16_t next =
            rf_balancer_backup(balancer, hash, choice.slot, options->zone, is_across);
        call->work += balancer->work;
        reply_route(call, group, rf_group_slot(group, choice.slot), rf_group_slot(group, next),
                    &choice);
    }
}

void rf_v1_route(const struct rf_request *request)
{
    bool allows_stale;
    bool is_key_optional;
    bool is_across;
    struct rf_match_options options;
    if (!rf_api_get_flag(request, "allow", "stale", &allows_stale) ||
        !rf_api_get_flag(request, "missing", "any", &is_key_optional) ||
        !rf_api_get_flag(request, "across", "zones", &is_across) ||
        !rf_api_get_options(request, false, &options)) {
        return;
    }
    struct rf_rpc *call = request->call;
    struct rf_writer memory = {.pool = request->context->pool};
    struct rf_slice key = {};
    struct rf_error err;
    const struct rf_group *group = nullptr;
    if (read_key(request, is_key_optional, &memory, &key, &err) < 0) {
        rf_rpc_fail_error(call, &err);
    } else {
        group = find_group(request, allows_stale);
    }
    if (group != nullptr) {
        uint64_t random_key;
        if (key.size == 0) { /* each member gets these requests in proportion to its share */
            random_key = rf_random_seed();
            key = rf_slice(&random_key, sizeof(random_key));
        }
        route_key(request, group, key, &options, is_across);
    }
    rf_writer_clear(&memory);
}

/* ---- Traefik ---- */

struct section {
    struct rf_writer *out;
    const char *head; /* before the first entry: Traefik refuses an empty section */
    void (*write_value)(struct rf_writer *out, const char *name, const char *addr);
    size_t count;
};

/* The rule matches the address, not the id. So a member that has moved has no router until the next
 * poll, instead of one that leads to its former address. */
static void write_router(struct rf_writer *out, const char *name, const char *addr)
{
    rf_write_format(out, "{\"rule\":\"Header(`Regfast-Addr`,`%s`)\"", addr);
    rf_write_format(out, ",\"service\":\"%s\",\"parentRefs\":[\"regfast@file\"]}", name);
}

static void write_service(struct rf_writer *out, const char *, const char *addr)
{
    rf_write_format(out, "{\"loadBalancer\":{\"servers\":[{\"url\":\"http://%s\"}]}}", addr);
}

/* Members outside the ring are listed too, so that their routers exist before they get keys. */
static void write_entries(struct section *section, const struct rf_group *group)
{
    static const struct rf_member_filter everyone = {};
    struct rf_member_list list;
    rf_member_list_init(&list, group, &everyone);
    const struct rf_member *member;
    while (!section->out->has_failed && (member = rf_member_list_next(&list)) != nullptr) {
        if (!is_routable(member)) {
            continue;
        }
        char name[2 * ESCAPED_NAME_SIZE];
        char *end = rf_percent_encode(name, rf_slice_text(group->name), UNRESERVED);
        *end++ = ':';
        if (rf_percent_encode(end, rf_slice_text(member->id), UNRESERVED) - name >
            TRAEFIK_NAME_SIZE_MAX) {
            snprintf(name + TRAEFIK_NAME_SIZE_MAX, RF_DECIMAL_SIZE + 1, "+%zu", section->count);
        }
        rf_write_format(section->out, "%s\"%s\":", section->count++ == 0 ? section->head : ",",
                        name);
        section->write_value(section->out, name, member->addr);
    }
}

static void write_section(struct section *section, const struct rf_body_view *view)
{
    if (view->group != nullptr) {
        write_entries(section, view->group);
        return;
    }
    struct rf_group_list list = rf_group_list(view->catalog, view->readable, rf_slice_text(""));
    const struct rf_group *group;
    while (!section->out->has_failed && (group = rf_group_list_next(&list)) != nullptr) {
        if (strcmp(group->name, RF_REGISTRY_GROUP) != 0) {
            write_entries(section, group);
        }
    }
}

static void encode_traefik(struct rf_writer *out, const struct rf_body_view *view)
{
    struct section routers = {out, "{\"http\":{\"routers\":{", write_router, 0};
    struct section services = {out, "},\"services\":{", write_service, 0};
    write_section(&routers, view);
    write_section(&services, view);
    rf_write(out, routers.count > 0 ? "}}}\n" : "{}\n");
}

void rf_v1_traefik(const struct rf_request *request)
{
    static const struct rf_body_format format = {.encode = encode_traefik};
    rf_api_reply_discovery(request, &format, "{}\n");
}
