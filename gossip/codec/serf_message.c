/* SPDX-License-Identifier: MIT */
#include "gossip/codec/serf_message.h"

#include <stddef.h>

#include "core/base/assert.h"
#include "core/base/countof.h"

/* ---- the tables: wire name, kind, declared position ---- */

#define NAME_SIZE_MAX RF_GOSSIP_NAME_SIZE_MAX

static const struct rf_pack_field leave_fields[] = {
    RF_FIELD(struct rf_serf_leave, ltime, "LTime", U64, 0),
    RF_FIELD(struct rf_serf_leave, node, "Node", STRING, 1, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_serf_leave, prune, "Prune", BOOL, 2),
};

static const struct rf_pack_field join_fields[] = {
    RF_FIELD(struct rf_serf_join, ltime, "LTime", U64, 0),
    RF_FIELD(struct rf_serf_join, node, "Node", STRING, 1, .limit = NAME_SIZE_MAX),
};

static const struct rf_pack_field push_pull_fields[] = {
    RF_FIELD(struct rf_serf_push_pull, event_ltime, "EventLTime", U64, 3),
    RF_FIELD(struct rf_serf_push_pull, events, "Events", ARRAY, 4),
    RF_FIELD(struct rf_serf_push_pull, ltime, "LTime", U64, 0),
    RF_FIELD(struct rf_serf_push_pull, left_members, "LeftMembers", ARRAY, 2),
    RF_FIELD(struct rf_serf_push_pull, query_ltime, "QueryLTime", U64, 5),
    RF_FIELD(struct rf_serf_push_pull, registry, "Registry", STRING, 6, .omit_empty = true),
    RF_FIELD(struct rf_serf_push_pull, status_ltimes, "StatusLTimes", MAP, 1),
};

static const struct rf_pack_field user_event_fields[] = {
    RF_FIELD(struct rf_serf_user_event, cc, "CC", BOOL, 3),
    RF_FIELD(struct rf_serf_user_event, ltime, "LTime", U64, 0),
    RF_FIELD(struct rf_serf_user_event, name, "Name", STRING, 1),
    RF_FIELD(struct rf_serf_user_event, payload, "Payload", BYTES, 2),
};

static const struct rf_pack_field query_fields[] = {
    RF_FIELD(struct rf_serf_query, address, "Addr", IP, 2),
    RF_FIELD(struct rf_serf_query, filters, "Filters", ARRAY, 5),
    RF_FIELD(struct rf_serf_query, flags, "Flags", U32, 6),
    RF_FIELD(struct rf_serf_query, id, "ID", U32, 1),
    RF_FIELD(struct rf_serf_query, ltime, "LTime", U64, 0),
    RF_FIELD(struct rf_serf_query, name, "Name", STRING, 9),
    RF_FIELD(struct rf_serf_query, payload, "Payload", BYTES, 10),
    RF_FIELD(struct rf_serf_query, address.port, "Port", U16, 3),
    RF_FIELD(struct rf_serf_query, relay_factor, "RelayFactor", U8, 7),
    RF_FIELD(struct rf_serf_query, source_node, "SourceNode", STRING, 4, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_serf_query, timeout_ns, "Timeout", I64, 8),
};

static const struct rf_pack_field query_response_fields[] = {
    RF_FIELD(struct rf_serf_query_response, flags, "Flags", U32, 3),
    RF_FIELD(struct rf_serf_query_response, from, "From", STRING, 2, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_serf_query_response, id, "ID", U32, 1),
    RF_FIELD(struct rf_serf_query_response, ltime, "LTime", U64, 0),
    RF_FIELD(struct rf_serf_query_response, payload, "Payload", BYTES, 4),
};

static const struct rf_pack_field member_fields[] = {
    RF_FIELD(struct rf_serf_member, address, "Addr", IP, 1),
    RF_FIELD(struct rf_serf_member, delegate_cur, "DelegateCur", U8, 10),
    RF_FIELD(struct rf_serf_member, delegate_max, "DelegateMax", U8, 9),
    RF_FIELD(struct rf_serf_member, delegate_min, "DelegateMin", U8, 8),
    RF_FIELD(struct rf_serf_member, name, "Name", STRING, 0, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_serf_member, address.port, "Port", U16, 2),
    RF_FIELD(struct rf_serf_member, protocol_cur, "ProtocolCur", U8, 7),
    RF_FIELD(struct rf_serf_member, protocol_max, "ProtocolMax", U8, 6),
    RF_FIELD(struct rf_serf_member, protocol_min, "ProtocolMin", U8, 5),
    RF_FIELD(struct rf_serf_member, status, "Status", I64, 4),
    RF_FIELD(struct rf_serf_member, tags, "Tags", MAP, 3),
};

static const struct rf_pack_field key_request_fields[] = {
    RF_FIELD(struct rf_serf_key_request, key, "Key", BYTES, 0),
};

static const struct rf_pack_field key_response_fields[] = {
    RF_FIELD(struct rf_serf_key_response, keys, "Keys", ARRAY, 2),
    RF_FIELD(struct rf_serf_key_response, message, "Message", STRING, 1),
    RF_FIELD(struct rf_serf_key_response, primary_key, "PrimaryKey", STRING, 3),
    RF_FIELD(struct rf_serf_key_response, result, "Result", BOOL, 0),
};

/* The nested address is a view of struct rf_serf_relay, and uses its offsets. */
static const struct rf_pack_field relay_address_fields[] = {
    RF_FIELD(struct rf_serf_relay, dest, "IP", IP, 0),
    RF_FIELD(struct rf_serf_relay, dest.port, "Port", U16, 1),
    RF_FIELD(struct rf_serf_relay, zone, "Zone", STRING, 2),
};
static_assert(offsetof(struct rf_serf_relay, dest) == 0 &&
                  offsetof(struct rf_serf_relay, zone) < offsetof(struct rf_serf_relay, dest_name),
              "reading the nested address zeroes the fields up to dest_name, and no others");
static const struct rf_pack_fields relay_address_table = {
    relay_address_fields, 3, offsetof(struct rf_serf_relay, dest_name)};

static const struct rf_pack_field relay_fields[] = {
    RF_FIELD(struct rf_serf_relay, dest, "DestAddr", STRUCT, 0, .nested = &relay_address_table),
    RF_FIELD(struct rf_serf_relay, dest_name, "DestName", STRING, 1, .limit = NAME_SIZE_MAX),
};

static const struct rf_pack_field slot_fields[] = {
    RF_FIELD(struct rf_serf_event_slot, events, "Events", ARRAY, 1),
    RF_FIELD(struct rf_serf_event_slot, ltime, "LTime", U64, 0),
};
static const struct rf_pack_fields slot_table = RF_FIELDS(slot_fields, struct rf_serf_event_slot);

struct event {
    struct rf_slice name;
    struct rf_slice payload;
};
static const struct rf_pack_field event_fields[] = {
    RF_FIELD(struct event, name, "Name", STRING, 0),
    RF_FIELD(struct event, payload, "Payload", BYTES, 1),
};
static const struct rf_pack_fields event_table = RF_FIELDS(event_fields, struct event);

static const struct rf_pack_field filter_tag_fields[] = {
    RF_FIELD(struct rf_serf_filter, expr, "Expr", STRING, 1),
    RF_FIELD(struct rf_serf_filter, tag, "Tag", STRING, 0),
};
static const struct rf_pack_fields filter_tag_table =
    RF_FIELDS(filter_tag_fields, struct rf_serf_filter);

static const struct rf_pack_fields message_fields[] = {
    [RF_SERF_LEAVE] = RF_FIELDS(leave_fields, struct rf_serf_leave),
    [RF_SERF_JOIN] = RF_FIELDS(join_fields, struct rf_serf_join),
    [RF_SERF_PUSH_PULL] = RF_FIELDS(push_pull_fields, struct rf_serf_push_pull),
    [RF_SERF_USER_EVENT] = RF_FIELDS(user_event_fields, struct rf_serf_user_event),
    [RF_SERF_QUERY] = RF_FIELDS(query_fields, struct rf_serf_query),
    [RF_SERF_QUERY_RESPONSE] = RF_FIELDS(query_response_fields, struct rf_serf_query_response),
    [RF_SERF_CONFLICT_RESPONSE] = RF_FIELDS(member_fields, struct rf_serf_member),
    [RF_SERF_KEY_REQUEST] = RF_FIELDS(key_request_fields, struct rf_serf_key_request),
    [RF_SERF_KEY_RESPONSE] = RF_FIELDS(key_response_fields, struct rf_serf_key_response),
    [RF_SERF_RELAY] = RF_FIELDS(relay_fields, struct rf_serf_relay),
};

/* ---- decoding ---- */

/* Checks that every entry is readable: one raw in an array, two in a map. */
static int check_raws(struct rf_cursor cursor, uint64_t raws_per_entry)
{
    struct rf_slice raw;
    for (uint64_t left = cursor.left * raws_per_entry; left > 0; left--) {
        if (rf_unpack_raw(&cursor.unpacker, SIZE_MAX, &raw) < 0) {
            return RF_EMALFORMED;
        }
    }
    return 0;
}

/* Oversized names are skipped later, not rejected here: Go peers do not limit them, and one such
 * member would invalidate their entire state. */
static int check_status_ltimes(struct rf_slice encoded)
{
    struct rf_cursor cursor = rf_cursor_map(encoded);
    uint32_t count = cursor.left;
    struct rf_slice name;
    uint64_t ltime;
    while (rf_cursor_next_uint(&cursor, &name, &ltime)) {
        count--;
    }
    return count == 0 ? 0 : RF_EMALFORMED;
}

static int check_event_slots(struct rf_slice encoded)
{
    struct rf_cursor slots = rf_cursor_array(encoded);
    while (slots.left > 0) {
        struct rf_serf_event_slot slot;
        slots.left--;
        int rc = rf_unpack_struct(&slots.unpacker, &slot_table, &slot);
        if (rc < 0) {
            return rc;
        }
        struct rf_cursor events = rf_cursor_array(slot.events);
        while (events.left > 0) {
            struct event event;
            events.left--;
            rc = rf_unpack_struct(&events.unpacker, &event_table, &event);
            if (rc < 0) {
                return rc;
            }
        }
    }
    return 0;
}

/* Checks constraints beyond the field types. */
static int check_message(const struct rf_serf_message *message)
{
    int rc = 0;
    switch (message->type) {
    case RF_SERF_PUSH_PULL:
        rc = check_status_ltimes(message->push_pull.status_ltimes);
        if (rc < 0) {
            return rc;
        }
        rc = check_raws(rf_cursor_array(message->push_pull.left_members), 1);
        if (rc < 0) {
            return rc;
        }
        return check_event_slots(message->push_pull.events);
    case RF_SERF_QUERY:
        return check_raws(rf_cursor_array(message->query.filters), 1);
    case RF_SERF_CONFLICT_RESPONSE:
        return check_raws(rf_cursor_map(message->member.tags), 2);
    case RF_SERF_KEY_RESPONSE:
        return check_raws(rf_cursor_array(message->key_response.keys), 1);
    case RF_SERF_LEAVE:
    case RF_SERF_JOIN:
    case RF_SERF_USER_EVENT:
    case RF_SERF_QUERY_RESPONSE:
    case RF_SERF_KEY_REQUEST:
    case RF_SERF_RELAY:
        break;
    }
    return rc;
}

int rf_serf_message_decode(struct rf_slice bytes, struct rf_serf_message *ret_message)
{
    if (bytes.size == 0) {
        return RF_EMALFORMED;
    }
    uint8_t type = bytes.data[0];
    if (type >= RF_COUNTOF(message_fields)) {
        return RF_EUNSUPPORTED;
    }
    ret_message->type = type;
    struct rf_unpacker unpacker = rf_unpacker(rf_slice_after(bytes, 1));
    bool is_nil = rf_unpack_is_nil(&unpacker);
    if (is_nil && type != RF_SERF_CONFLICT_RESPONSE) {
        return RF_EMALFORMED; /* an all-zero message is invalid */
    }
    /* All union members start at the same address. */
    int rc = rf_unpack_struct(&unpacker, &message_fields[type], &ret_message->leave);
    if (rc == 0) {
        rc = check_message(ret_message);
    }
    if (rc < 0) {
        return rc == RF_EMORE ? RF_EMALFORMED : rc;
    }
    if (type == RF_SERF_CONFLICT_RESPONSE) {
        ret_message->member.is_nil = is_nil;
    } else if (type == RF_SERF_RELAY) {
        ret_message->relay.message = rf_slice_after(bytes, 1 + unpacker.offset);
    }
    return 0;
}

/* ---- encoding ---- */

int rf_serf_message_encode(const struct rf_serf_message *message, struct rf_packer *packer)
{
    RF_ASSERT((size_t)message->type < RF_COUNTOF(message_fields));
    size_t start = packer->size;
    rf_pack_byte(packer, (uint8_t)message->type);
    if (message->type == RF_SERF_CONFLICT_RESPONSE && message->member.is_nil) {
        rf_pack_nil(packer);
    } else {
        rf_pack_struct(packer, &message_fields[message->type], &message->leave);
    }
    if (message->type == RF_SERF_RELAY) {
        rf_pack_bytes(packer, message->relay.message);
    }
    return rf_packer_end(packer, start);
}

/* ---- filters ---- */

int rf_serf_filter_decode(struct rf_slice bytes, struct rf_serf_filter *ret_filter)
{
    if (bytes.size == 0) {
        return RF_EMALFORMED;
    }
    if (bytes.data[0] != RF_SERF_FILTER_NODE && bytes.data[0] != RF_SERF_FILTER_TAG) {
        return RF_EUNSUPPORTED;
    }
    struct rf_slice body = rf_slice_after(bytes, 1);
    struct rf_unpacker unpacker = rf_unpacker(body);
    struct rf_serf_filter filter = {};
    int rc;
    if (bytes.data[0] == RF_SERF_FILTER_TAG) {
        rc = rf_unpack_struct(&unpacker, &filter_tag_table, &filter);
    } else {
        uint32_t count;
        filter.nodes = body;
        rc = rf_unpack_array(&unpacker, &count);
        if (rc < 0) {
            return RF_EMALFORMED;
        }
        rc = check_raws(rf_cursor_array(body), 1);
    }
    if (rc < 0) {
        return RF_EMALFORMED;
    }
    filter.type = bytes.data[0];
    *ret_filter = filter;
    return 0;
}

int rf_serf_filter_encode(const struct rf_serf_filter *filter, struct rf_packer *packer)
{
    size_t start = packer->size;
    rf_pack_byte(packer, (uint8_t)filter->type);
    if (filter->type == RF_SERF_FILTER_TAG) {
        rf_pack_struct(packer, &filter_tag_table, filter);
    } else {
        rf_pack_bytes(packer, filter->nodes);
    }
    return rf_packer_end(packer, start);
}

/* ---- push/pull ---- */

bool rf_serf_next_event_slot(struct rf_cursor *cursor, struct rf_serf_event_slot *ret_slot,
                             uint32_t *ret_index)
{
    struct rf_unpacker *unpacker = &cursor->unpacker;
    while (cursor->left > 0) {
        uint32_t index = cursor->count - cursor->left;
        bool is_nil = rf_unpack_is_nil(unpacker);
        struct rf_serf_event_slot slot;
        if (rf_unpack_struct(unpacker, &slot_table, &slot) < 0) {
            cursor->left = 0;
            return false;
        }
        cursor->left--;
        if (is_nil) {
            continue;
        }
        *ret_slot = slot;
        if (ret_index != nullptr) {
            *ret_index = index;
        }
        return true;
    }
    return false;
}

bool rf_serf_next_event(struct rf_cursor *cursor, struct rf_slice *ret_name,
                        struct rf_slice *ret_payload)
{
    struct event event;
    if (cursor->left == 0 || rf_unpack_struct(&cursor->unpacker, &event_table, &event) < 0) {
        cursor->left = 0;
        return false;
    }
    cursor->left--;
    *ret_name = event.name;
    *ret_payload = event.payload;
    return true;
}

void rf_serf_pack_slot_begin(struct rf_packer *packer, uint32_t events_count)
{
    rf_pack_map(packer, 2);
    rf_pack_raw(packer, rf_slice_text("Events"));
    rf_pack_array(packer, events_count);
}

void rf_serf_pack_event(struct rf_packer *packer, struct rf_slice name, struct rf_slice payload)
{
    const struct event event = {.name = name, .payload = payload};
    rf_pack_struct(packer, &event_table, &event);
}

void rf_serf_pack_slot_end(struct rf_packer *packer, uint64_t ltime)
{
    rf_pack_raw(packer, rf_slice_text("LTime"));
    rf_pack_uint(packer, ltime);
}
