/* SPDX-License-Identifier: MIT */
#include "gossip/codec/message.h"

#include <stddef.h>

#include "core/base/assert.h"
#include "core/base/countof.h"

const uint8_t rf_vsn_ours[RF_VSN_SIZE] = {1, 5, 2, 2, 5, 4};

bool rf_vsn_is_valid(const uint8_t vsn[RF_VSN_SIZE])
{
    return vsn[RF_VSN_PMIN] > 0 && vsn[RF_VSN_PMAX] > 0 && vsn[RF_VSN_PMIN] <= vsn[RF_VSN_PCUR] &&
           vsn[RF_VSN_PCUR] <= vsn[RF_VSN_PMAX] && vsn[RF_VSN_DMIN] <= vsn[RF_VSN_DCUR] &&
           vsn[RF_VSN_DCUR] <= vsn[RF_VSN_DMAX];
}

/* ---- the tables: wire name, kind, declared position ---- */

#define NAME_SIZE_MAX RF_GOSSIP_NAME_SIZE_MAX

static const struct rf_pack_field ping_fields[] = {
    RF_FIELD(struct rf_ping, age_ms, "Age", U64, 5, .omit_empty = true),
    RF_FIELD(struct rf_ping, node, "Node", STRING, 1, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_ping, seq_no, "SeqNo", U32, 0),
    RF_FIELD(struct rf_ping, source, "SourceAddr", IP, 2, .omit_empty = true),
    RF_FIELD(struct rf_ping, source_node, "SourceNode", STRING, 4, .omit_empty = true,
             .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_ping, source.port, "SourcePort", U16, 3, .omit_empty = true),
    RF_FIELD(struct rf_ping, successor_meta, "Successor", STRING, 6, .omit_empty = true,
             .limit = RF_META_SIZE_MAX),
};

static const struct rf_pack_field indirect_ping_fields[] = {
    RF_FIELD(struct rf_indirect_ping, nack, "Nack", BOOL, 4),
    RF_FIELD(struct rf_indirect_ping, node, "Node", STRING, 3, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_indirect_ping, target.port, "Port", U16, 2),
    RF_FIELD(struct rf_indirect_ping, seq_no, "SeqNo", U32, 0),
    RF_FIELD(struct rf_indirect_ping, source, "SourceAddr", IP, 5, .omit_empty = true),
    RF_FIELD(struct rf_indirect_ping, source_node, "SourceNode", STRING, 7, .omit_empty = true,
             .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_indirect_ping, source.port, "SourcePort", U16, 6, .omit_empty = true),
    RF_FIELD(struct rf_indirect_ping, target, "Target", IP, 1),
};

static const struct rf_pack_field ack_fields[] = {
    RF_FIELD(struct rf_ack, payload, "Payload", BYTES, 1),
    RF_FIELD(struct rf_ack, seq_no, "SeqNo", U32, 0),
};

static const struct rf_pack_field nack_fields[] = {
    RF_FIELD(struct rf_nack, seq_no, "SeqNo", U32, 0),
};

static const struct rf_pack_field suspect_fields[] = {
    RF_FIELD(struct rf_suspect, from, "From", STRING, 2, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_suspect, incarnation, "Incarnation", U32, 0),
    RF_FIELD(struct rf_suspect, node, "Node", STRING, 1, .limit = NAME_SIZE_MAX),
};

static const struct rf_pack_field alive_fields[] = {
    RF_FIELD(struct rf_alive, address, "Addr", IP, 2),
    RF_FIELD(struct rf_alive, incarnation, "Incarnation", U32, 0),
    RF_FIELD(struct rf_alive, meta, "Meta", BYTES, 4, .limit = RF_META_SIZE_MAX),
    RF_FIELD(struct rf_alive, node, "Node", STRING, 1, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_alive, address.port, "Port", U16, 3),
    RF_FIELD(struct rf_alive, vsn, "Vsn", VSN, 5),
};

static const struct rf_pack_field dead_fields[] = {
    RF_FIELD(struct rf_dead, from, "From", STRING, 2, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_dead, incarnation, "Incarnation", U32, 0),
    RF_FIELD(struct rf_dead, node, "Node", STRING, 1, .limit = NAME_SIZE_MAX),
};

static const struct rf_pack_field compress_fields[] = {
    RF_FIELD(struct rf_compress, algo, "Algo", U8, 0),
    RF_FIELD(struct rf_compress, buf, "Buf", BYTES, 1),
};

static const struct rf_pack_field err_fields[] = {
    RF_FIELD(struct rf_err, error, "Error", STRING, 0),
};

static const struct rf_pack_field push_pull_header_fields[] = {
    RF_FIELD(struct rf_push_pull_header, join, "Join", BOOL, 2),
    RF_FIELD(struct rf_push_pull_header, nodes_count, "Nodes", I64, 0),
    RF_FIELD(struct rf_push_pull_header, user_state_size, "UserStateLen", I64, 1),
};

static const struct rf_pack_field push_node_state_fields[] = {
    RF_FIELD(struct rf_push_node_state, address, "Addr", IP, 1),
    RF_FIELD(struct rf_push_node_state, incarnation, "Incarnation", U32, 4),
    RF_FIELD(struct rf_push_node_state, meta, "Meta", BYTES, 3, .limit = RF_META_SIZE_MAX),
    RF_FIELD(struct rf_push_node_state, name, "Name", STRING, 0, .limit = NAME_SIZE_MAX),
    RF_FIELD(struct rf_push_node_state, address.port, "Port", U16, 2),
    RF_FIELD(struct rf_push_node_state, state, "State", U32, 5),
    RF_FIELD(struct rf_push_node_state, vsn, "Vsn", VSN, 6),
};

static const struct rf_pack_field user_msg_header_fields[] = {
    RF_FIELD(struct rf_user_msg_header, size, "UserMsgLen", I64, 0),
};

static const struct rf_pack_fields message_fields[] = {
    [RF_MESSAGE_PING] = RF_FIELDS(ping_fields, struct rf_ping),
    [RF_MESSAGE_INDIRECT_PING] = RF_FIELDS(indirect_ping_fields, struct rf_indirect_ping),
    [RF_MESSAGE_ACK] = RF_FIELDS(ack_fields, struct rf_ack),
    [RF_MESSAGE_SUSPECT] = RF_FIELDS(suspect_fields, struct rf_suspect),
    [RF_MESSAGE_ALIVE] = RF_FIELDS(alive_fields, struct rf_alive),
    [RF_MESSAGE_DEAD] = RF_FIELDS(dead_fields, struct rf_dead),
    [RF_MESSAGE_COMPRESS] = RF_FIELDS(compress_fields, struct rf_compress),
    [RF_MESSAGE_NACK] = RF_FIELDS(nack_fields, struct rf_nack),
    [RF_MESSAGE_ERR] = RF_FIELDS(err_fields, struct rf_err),
};
static const struct rf_pack_fields push_pull_header_table =
    RF_FIELDS(push_pull_header_fields, struct rf_push_pull_header);
static const struct rf_pack_fields push_node_state_table =
    RF_FIELDS(push_node_state_fields, struct rf_push_node_state);
static const struct rf_pack_fields user_msg_header_table =
    RF_FIELDS(user_msg_header_fields, struct rf_user_msg_header);

/* Returns the field table of a type; NULL if it is not a struct, or has its own functions. */
static const struct rf_pack_fields *fields_of(uint8_t type)
{
    if (type >= RF_COUNTOF(message_fields) || message_fields[type].fields == nullptr) {
        return nullptr;
    }
    return &message_fields[type];
}

/* ---- messages ---- */

/* Checks constraints beyond the field types. */
static int check_message(const struct rf_message *message)
{
    if (message->type == RF_MESSAGE_ALIVE) {
        const struct rf_alive *alive = &message->alive;
        if (alive->node.size == 0 || alive->address.ip_size == 0 || !rf_vsn_is_valid(alive->vsn)) {
            return RF_ELIMIT;
        }
    }
    return 0;
}

int rf_message_decode(struct rf_slice bytes, struct rf_message *ret_message)
{
    if (bytes.size == 0) {
        return RF_EMALFORMED;
    }
    ret_message->type = bytes.data[0];
    struct rf_unpacker unpacker = rf_unpacker(rf_slice_after(bytes, 1));
    if (ret_message->type == RF_MESSAGE_USER) {
        ret_message->user = rf_slice_after(bytes, 1);
        return 0;
    }
    const struct rf_pack_fields *fields = fields_of(bytes.data[0]);
    if (fields == nullptr) {
        return RF_EUNSUPPORTED;
    }
    if (rf_unpack_is_nil(&unpacker)) {
        return RF_EMALFORMED; /* an all-zero message is invalid */
    }
    /* All union members start at the same address. */
    int rc = rf_unpack_struct(&unpacker, fields, &ret_message->ping);
    if (rc == RF_EMORE) {
        return RF_EMALFORMED; /* a packet cannot be continued */
    }
    if (rc < 0) {
        return rc;
    }
    return check_message(ret_message);
}

int rf_message_encode(const struct rf_message *message, struct rf_packer *packer)
{
    size_t start = packer->size;
    rf_pack_byte(packer, (uint8_t)message->type);
    if (message->type == RF_MESSAGE_USER) {
        rf_pack_bytes(packer, message->user);
    } else {
        const struct rf_pack_fields *fields = fields_of((uint8_t)message->type);
        RF_ASSERT(fields != nullptr);
        rf_pack_struct(packer, fields, &message->ping);
    }
    return rf_packer_end(packer, start);
}

/* ---- compound ---- */

int rf_compound_open(struct rf_slice bytes, struct rf_compound *ret_compound)
{
    if (bytes.size < 2 || bytes.data[0] != RF_MESSAGE_COMPOUND) {
        return RF_EMALFORMED;
    }
    size_t sizes_size = 2 * (size_t)bytes.data[1];
    if (sizes_size > bytes.size - 2) {
        return RF_EMALFORMED;
    }
    *ret_compound = (struct rf_compound){
        .sizes = rf_slice(bytes.data + 2, sizes_size),
        .parts = rf_slice_after(bytes, 2 + sizes_size),
        .count = bytes.data[1],
    };
    return 0;
}

bool rf_compound_next(struct rf_compound *compound, struct rf_slice *ret_part)
{
    if (compound->sizes.size == 0) {
        return false;
    }
    size_t size = (size_t)compound->sizes.data[0] << 8 | compound->sizes.data[1];
    if (size > compound->parts.size) {
        return false;
    }
    *ret_part = rf_slice(compound->parts.data, size);
    compound->sizes = rf_slice_after(compound->sizes, 2);
    compound->parts = rf_slice_after(compound->parts, size);
    return true;
}

/* ---- streams ---- */

int rf_push_pull_header_encode(const struct rf_push_pull_header *header, struct rf_packer *packer)
{
    size_t start = packer->size;
    rf_pack_byte(packer, RF_MESSAGE_PUSH_PULL);
    rf_pack_struct(packer, &push_pull_header_table, header);
    return rf_packer_end(packer, start);
}

int rf_push_node_state_encode(const struct rf_push_node_state *state, struct rf_packer *packer)
{
    size_t start = packer->size;
    rf_pack_struct(packer, &push_node_state_table, state);
    return rf_packer_end(packer, start);
}

int rf_user_msg_encode(struct rf_slice body, struct rf_packer *packer)
{
    size_t start = packer->size;
    struct rf_user_msg_header header = {.size = body.size};
    rf_pack_byte(packer, RF_MESSAGE_USER);
    rf_pack_struct(packer, &user_msg_header_table, &header);
    rf_pack_bytes(packer, body);
    return rf_packer_end(packer, start);
}

int rf_push_pull_header_decode(struct rf_unpacker *unpacker, struct rf_push_pull_header *ret_header)
{
    int rc = rf_unpack_struct(unpacker, &push_pull_header_table, ret_header);
    if (rc == 0 && (ret_header->nodes_count > RF_PUSH_PULL_NODES_MAX ||
                    ret_header->user_state_size > RF_USER_STATE_SIZE_MAX)) {
        return RF_ELIMIT;
    }
    return rc;
}

int rf_push_node_state_decode(struct rf_unpacker *unpacker, struct rf_push_node_state *ret_state)
{
    int rc = rf_unpack_struct(unpacker, &push_node_state_table, ret_state);
    if (rc == 0 && (ret_state->name.size == 0 || ret_state->address.ip_size == 0 ||
                    !rf_vsn_is_valid(ret_state->vsn))) {
        return RF_ELIMIT;
    }
    return rc;
}

int rf_user_msg_header_decode(struct rf_unpacker *unpacker, struct rf_user_msg_header *ret_header)
{
    int rc = rf_unpack_struct(unpacker, &user_msg_header_table, ret_header);
    return rc == 0 && ret_header->size > RF_USER_STATE_SIZE_MAX ? RF_ELIMIT : rc;
}
