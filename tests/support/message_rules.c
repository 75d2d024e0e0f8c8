/* SPDX-License-Identifier: MIT */
#include "tests/support/message_rules.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/base/countof.h"
#include "core/base/error.h"
#include "gossip/codec/message.h"
#include "gossip/codec/msgpack.h"
#include "gossip/codec/serf_message.h"
#include "gossip/table/names.h"

constexpr int META_MAX = 512;
constexpr int PARTS_MAX = 127;
constexpr int NEST_MAX = 4;
constexpr int FIELDS_MAX = 16;

#define INCARNATION_MAX (UINT32_MAX - (1u << 20))

/* ---- one struct: a map of named values, which is how we write each ---- */

struct record {
    struct rf_slice bytes;
    size_t end; /* of the map in the bytes */
    uint32_t count;
    struct rf_slice keys[FIELDS_MAX]; /* in the bytes; the value follows its key */
};

static bool record_open(struct rf_slice bytes, struct record *ret)
{
    struct rf_unpacker unpacker = rf_unpacker(bytes);
    struct rf_unpacker entire = unpacker; /* the limit of nesting counts this map too */
    if (rf_unpack_skip(&entire) != 0 || rf_unpack_map(&unpacker, &ret->count) != 0 ||
        ret->count > FIELDS_MAX) {
        return false;
    }
    for (struct rf_slice *key = ret->keys, *end = key + ret->count; key < end; key++) {
        if (rf_unpack_raw(&unpacker, 64, key) != 0 || rf_unpack_skip(&unpacker) != 0) {
            return false;
        }
    }
    ret->bytes = bytes;
    ret->end = unpacker.offset;
    return true;
}

/* A reader that stands at the value of `name`; false: there is no such field. */
static bool field(const struct record *record, const char *name, struct rf_unpacker *ret)
{
    size_t size = strlen(name);
    for (const struct rf_slice *key = record->keys, *end = key + record->count; key < end; key++) {
        if (key->size == size && key->data[0] == name[0] && memcmp(key->data, name, size) == 0) {
            *ret = rf_unpacker(record->bytes);
            ret->offset = (size_t)(key->data + size - record->bytes.data);
            return true;
        }
    }
    return false;
}

static bool field_raw(const struct record *record, const char *name, struct rf_slice *ret)
{
    struct rf_unpacker unpacker;
    return field(record, name, &unpacker) && rf_unpack_raw(&unpacker, SIZE_MAX, ret) == 0;
}

static bool field_uint(const struct record *record, const char *name, uint64_t *ret)
{
    struct rf_unpacker unpacker;
    return field(record, name, &unpacker) && rf_unpack_uint(&unpacker, UINT64_MAX, ret) == 0;
}

/* ---- memberlist ---- */

static const char *check_vsn(const struct record *record)
{
    struct rf_slice vsn;
    if (!field_raw(record, "Vsn", &vsn) || vsn.size == 0) {
        return "a node has a version vector";
    }
    if (vsn.size != RF_VSN_SIZE) {
        return "the version vector has six bytes";
    }
    const uint8_t *v = vsn.data;
    if (v[0] == 0 || v[0] > v[2] || v[2] > v[1] || v[3] > v[5] || v[5] > v[4]) {
        return "versions are in order: minimum, current, maximum";
    }
    const uint8_t *ours = rf_vsn_ours;
    if (v[0] > ours[2] || ours[2] > v[1] || v[3] > ours[5] || ours[5] > v[4]) {
        return "versions are compatible with ours";
    }
    return nullptr;
}

static const char *check_incarnation(const struct record *record)
{
    uint64_t incarnation;
    if (!field_uint(record, "Incarnation", &incarnation) || incarnation > UINT32_MAX) {
        return "the incarnation has 32 bits";
    }
    return incarnation > INCARNATION_MAX ? "the incarnation is within its limit" : nullptr;
}

static const char *check_address(struct message_rules_view *view, struct rf_slice name,
                                 const struct rf_address *address)
{
    if (view == nullptr) {
        return nullptr;
    }
    uint64_t hash = rf_name_hash(1, name);
    size_t i = 0;
    while (i < view->count && view->names[i] != hash) {
        i++;
    }
    if (i < view->count) {
        struct rf_address before = rf_address_unmapped(&view->addresses[i]);
        struct rf_address now = rf_address_unmapped(address);
        if (rf_address_equal(&before, &now) && view->addresses[i].ip_size != address->ip_size) {
            return "an address keeps its form, IPv4 or IPv6";
        }
    } else if (view->count < MESSAGE_RULES_NAMES_MAX) {
        view->names[view->count++] = hash;
    } else {
        return nullptr;
    }
    view->addresses[i] = *address;
    return nullptr;
}

/* An alive message, or a node of a push/pull: `name_field` is what it calls the name. */
static const char *check_node(struct message_rules_view *view, const struct record *record,
                              const char *name_field)
{
    struct rf_slice name;
    struct rf_slice ip;
    struct rf_slice meta = {};
    uint64_t port;
    if (!field_raw(record, name_field, &name) || name.size == 0) {
        return "a node has a name";
    }
    if (!field_raw(record, "Addr", &ip) || (ip.size != 4 && ip.size != 16) ||
        !field_uint(record, "Port", &port) || port > UINT16_MAX) {
        return "a node has an address";
    }
    if (!field_raw(record, "Meta", &meta) || meta.size > META_MAX) {
        return "metadata has at most 512 bytes";
    }
    struct rf_address address = {.ip_size = (uint8_t)ip.size, .port = (uint16_t)port};
    for (size_t i = 0; i < ip.size; i++) {
        address.ip[i] = ip.data[i];
    }
    const char *reason = check_vsn(record);
    reason = reason == nullptr ? check_incarnation(record) : reason;
    return reason == nullptr ? check_address(view, name, &address) : reason;
}

static const char *check_accusation(const struct record *record)
{
    struct rf_slice name;
    if (!field_raw(record, "Node", &name) || name.size == 0 || !field_raw(record, "From", &name)) {
        return "suspect and dead messages name both nodes";
    }
    return check_incarnation(record);
}

/* ---- serf ---- */

static const char *check_query(const struct rf_serf_query *query)
{
    static const char *const changes[] = {"_serf_install-key", "_serf_use-key", "_serf_remove-key"};
    struct rf_cursor cursor = rf_cursor_array(query->filters);
    struct rf_slice filter;
    while (rf_cursor_next_raw(&cursor, &filter)) {
        if (filter.size == 0) {
            return "each filter of a query has a type";
        }
    }
    for (size_t i = 0; i < RF_COUNTOF(changes); i++) {
        if (rf_slice_equal_text(query->name, changes[i]) && query->payload.size == 0) {
            return "a change of keys has a payload";
        }
    }
    return nullptr;
}

static const char *check_serf(struct rf_slice bytes)
{
    struct rf_serf_message message;
    if (rf_serf_message_decode(bytes, &message) < 0) {
        return "a Serf message can be decoded";
    }
    switch (message.type) {
    case RF_SERF_LEAVE:
    case RF_SERF_JOIN:
    case RF_SERF_USER_EVENT:
    case RF_SERF_QUERY_RESPONSE:
        return nullptr;
    case RF_SERF_QUERY:
        return check_query(&message.query);
    case RF_SERF_RELAY:
        return check_serf(message.relay.message);
    default:
        return "a Serf message has a type for gossip";
    }
}

/* ---- packets ---- */

static const char *check_part(struct message_rules_view *view, struct rf_slice message, int depth);

static const char *check_compound(struct message_rules_view *view, struct rf_slice message,
                                  int depth)
{
    if (message.size < 2 || message.data[1] == 0 || message.data[1] > PARTS_MAX) {
        return "a compound has 1 to 127 parts";
    }
    size_t count = message.data[1];
    size_t at = 2 + 2 * count;
    for (size_t i = 0; i < count; i++) {
        size_t size =
            at <= message.size ? (size_t)message.data[2 + 2 * i] << 8 | message.data[3 + 2 * i] : 0;
        if (size == 0 || size > message.size - at) {
            return "each part of a compound is present";
        }
        const char *reason = check_part(view, rf_slice(message.data + at, size), depth + 1);
        if (reason != nullptr) {
            return reason;
        }
        at += size;
    }
    return at == message.size ? nullptr : "a compound ends with its last part";
}

static const char *check_part(struct message_rules_view *view, struct rf_slice message, int depth)
{
    struct record record;
    if (message.size == 0 || depth > NEST_MAX) {
        return "a message has a type, and at most four levels";
    }
    uint8_t type = message.data[0];
    if (type == RF_MESSAGE_COMPOUND) {
        return check_compound(view, message, depth);
    }
    if (type == RF_MESSAGE_USER) {
        return check_serf(rf_slice_after(message, 1));
    }
    if (!record_open(rf_slice_after(message, 1), &record)) {
        return "a message is a map";
    }
    switch (type) {
    case RF_MESSAGE_PING:
    case RF_MESSAGE_INDIRECT_PING:
    case RF_MESSAGE_ACK:
    case RF_MESSAGE_NACK:
        return nullptr;
    case RF_MESSAGE_SUSPECT:
    case RF_MESSAGE_DEAD:
        return check_accusation(&record);
    case RF_MESSAGE_ALIVE:
        return check_node(view, &record, "Node");
    default:
        return "a packet has a type for packets";
    }
}

const char *message_rules_check_packet(struct message_rules_view *view, struct rf_slice message)
{
    return check_part(view, message, 0);
}

/* ---- streams ---- */

static const char *check_user_state(struct rf_slice state)
{
    struct record record;
    if (state.size == 0) {
        return nullptr;
    }
    if (state.data[0] != RF_SERF_PUSH_PULL || !record_open(rf_slice_after(state, 1), &record) ||
        1 + record.end != state.size) {
        return "the user state is Serf's";
    }
    return nullptr;
}

static const char *check_push_pull(struct message_rules_view *view, struct rf_slice message)
{
    struct record header;
    uint64_t nodes_count;
    uint64_t state_size;
    struct rf_slice rest = rf_slice_after(message, 1);
    if (!record_open(rest, &header) || !field_uint(&header, "Nodes", &nodes_count) ||
        !field_uint(&header, "UserStateLen", &state_size)) {
        return "a push/pull header has both counts";
    }
    rest = rf_slice_after(rest, header.end);
    for (uint64_t i = 0; i < nodes_count; i++) {
        struct record node;
        uint64_t state;
        if (!record_open(rest, &node)) {
            return "a push/pull has as many nodes as its header says";
        }
        const char *reason = check_node(view, &node, "Name");
        if (reason != nullptr) {
            return reason;
        }
        if (!field_uint(&node, "State", &state) || state > RF_NODE_LEFT) {
            return "a node has a known state";
        }
        rest = rf_slice_after(rest, node.end);
    }
    return rest.size == state_size ? check_user_state(rest)
                                   : "the user state has the size that the header says";
}

const char *message_rules_check_stream(struct message_rules_view *view, struct rf_slice message)
{
    struct record record;
    if (message.size == 0) {
        return "a message has a type";
    }
    switch (message.data[0]) {
    case RF_MESSAGE_PUSH_PULL:
        return check_push_pull(view, message);
    case RF_MESSAGE_PING:
    case RF_MESSAGE_ACK:
    case RF_MESSAGE_ERR:
        return record_open(rf_slice_after(message, 1), &record) ? nullptr : "a message is a map";
    default:
        return "a stream has a type for streams";
    }
}

/* ---- for fuzzers and simulations ---- */

static void abort_if_broken(const char *reason, const uint8_t *bytes, size_t size)
{
    if (reason == nullptr) {
        return;
    }
    fprintf(stderr, "a message breaks the rule \"%s\":", reason);
    for (size_t i = 0; i < size; i++) {
        fprintf(stderr, " %02x", bytes[i]);
    }
    fprintf(stderr, "\n");
    abort();
}

void message_rules_assert_packet(struct message_rules_view *view, const uint8_t *bytes, size_t size)
{
    abort_if_broken(message_rules_check_packet(view, rf_slice(bytes, size)), bytes, size);
}

void message_rules_assert_stream(struct message_rules_view *view, const uint8_t *bytes, size_t size)
{
    abort_if_broken(message_rules_check_stream(view, rf_slice(bytes, size)), bytes, size);
}
