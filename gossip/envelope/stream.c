/* SPDX-License-Identifier: MIT */
#include "gossip/envelope/stream.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "gossip/envelope/compress.h"

/* One buffer holds the received bytes. When a layer is complete, its decoded content replaces the
 * buffer and no more input is expected. Each state parses from `offset`, and either advances or
 * waits. */
enum state {
    STATE_LABEL,
    STATE_FIRST_BYTE, /* encrypted or not? */
    STATE_FRAME,
    STATE_TYPE, /* compressed or not? */
    STATE_COMPRESS_OPEN,
    STATE_COMPRESS_FIELDS,
    STATE_INFLATE,
    STATE_HEADER,
    STATE_NODES,
    STATE_TAIL, /* user state, or user message */
    STATE_DONE,
    STATE_REFUSED,
};

constexpr int FRAME_HEADER_SIZE = RF_STREAM_FRAME_HEADER_SIZE;
constexpr int LAYERS_SIZE_MAX = RF_LABEL_OVERHEAD + RF_LABEL_SIZE_MAX + FRAME_HEADER_SIZE +
                                RF_COMPRESS_OVERHEAD_MAX +
                                RF_MSGPACK_FIELDS_MAX * RF_STREAM_FIELD_MAX;
constexpr int CAPACITY_MIN = 512;

void rf_stream_parser_init(struct rf_stream_parser *parser, const struct rf_envelope *envelope,
                           enum rf_stream_role role)
{
    *parser = (struct rf_stream_parser){
        .envelope = envelope, .role = role, .state = STATE_LABEL, .memory_max = SIZE_MAX};
}

void rf_stream_parser_fini(struct rf_stream_parser *parser)
{
    free(parser->bytes);
    parser->bytes = nullptr;
    parser->bytes_size = 0;
    parser->bytes_capacity = 0;
}

static int refuse(struct rf_stream_parser *parser, enum rf_stream_refusal refusal, int code)
{
    RF_ASSERT(code < 0 && parser->state != STATE_REFUSED);
    parser->state = STATE_REFUSED;
    parser->refusal = refusal;
    parser->code = code;
    return code;
}

/* Allocates `size` bytes within the memory limit. On failure sets RF_ELIMIT or -ENOMEM in
 * *ret_code. */
static uint8_t *allocate(struct rf_stream_parser *parser, size_t size, int *ret_code)
{
    size_t held_size = parser->bytes_capacity + size;
    if (held_size > parser->memory_max) {
        *ret_code = RF_ELIMIT;
        return nullptr;
    }
    parser->memory_peak = MAX(held_size, parser->memory_peak);
    uint8_t *bytes = malloc(size);
    *ret_code = bytes == nullptr ? -ENOMEM : 0;
    return bytes;
}

/* Not the peer's fault, so there is no error reply. */
static int refuse_for_memory(struct rf_stream_parser *parser, int code)
{
    return refuse(parser, RF_STREAM_REFUSAL_SILENT, code);
}

static int malformed(struct rf_stream_parser *parser, int code)
{
    return refuse(parser, code == -ENOMEM ? RF_STREAM_REFUSAL_SILENT : RF_STREAM_REFUSAL_MALFORMED,
                  code);
}

/* The part of the message received so far. */
static struct rf_slice message_bytes(const struct rf_stream_parser *parser)
{
    return rf_slice(parser->bytes + parser->start, parser->bytes_size - parser->start);
}

/* A value is incomplete. Waits, unless no more input can come or it already exceeds the field
 * limit. */
static int wait_for_field(struct rf_stream_parser *parser)
{
    size_t left = message_bytes(parser).size - parser->offset;
    if (parser->is_complete || left > RF_STREAM_FIELD_MAX) {
        return malformed(parser, RF_EMALFORMED);
    }
    return 0;
}

/* Advances past a value unless it exceeds the field limit, so that the result does not depend on
 * how the input was split. */
static int accept_field(struct rf_stream_parser *parser, const struct rf_unpacker *unpacker)
{
    RF_ASSERT(unpacker->offset >= parser->offset);
    if (unpacker->offset - parser->offset > RF_STREAM_FIELD_MAX) {
        return RF_EMALFORMED;
    }
    parser->offset = unpacker->offset;
    return 0;
}

/* Replaces the buffer by `inside`, and takes ownership of it. */
static void replace_bytes(struct rf_stream_parser *parser, uint8_t *inside, size_t size)
{
    free(parser->bytes);
    parser->bytes = inside;
    parser->bytes_size = size;
    parser->bytes_capacity = size;
    parser->start = 0;
    parser->offset = 0;
    parser->is_complete = true;
}

/* ---- layers: each step returns 1 to continue, 0 to wait, or an error ---- */

static int step_label(struct rf_stream_parser *parser)
{
    const uint8_t *bytes = parser->bytes;
    size_t size = 0;
    if (bytes[0] == RF_MESSAGE_HAS_LABEL) {
        if (parser->bytes_size < RF_LABEL_OVERHEAD) {
            return 0;
        }
        size = bytes[1];
        if (size == 0 || parser->role != RF_STREAM_REQUEST) {
            return refuse(parser, RF_STREAM_REFUSAL_SILENT, RF_EMALFORMED);
        }
        if (parser->bytes_size < RF_LABEL_OVERHEAD + size) {
            return 0;
        }
        parser->has_label = true;
        parser->start = RF_LABEL_OVERHEAD + size;
    }
    const struct rf_envelope *envelope = parser->envelope;
    bool is_expected = parser->role == RF_STREAM_REQUEST && !envelope->skip_label_check;
    struct rf_slice expected = is_expected ? envelope->label : rf_slice(nullptr, 0);
    if (!rf_slice_equal(rf_slice(bytes + parser->start - size, size), expected)) {
        return refuse(parser, RF_STREAM_REFUSAL_SILENT, RF_EAUTH);
    }
    parser->state = STATE_FIRST_BYTE;
    return 1;
}

static int step_first_byte(struct rf_stream_parser *parser)
{
    struct rf_slice bytes = message_bytes(parser);
    if (bytes.size == 0) {
        return 0;
    }
    struct rf_keyring *keyring = parser->envelope->keyring;
    if (bytes.data[0] == RF_MESSAGE_ENCRYPT) {
        if (rf_keyring_count(keyring) == 0) {
            return refuse(parser, RF_STREAM_REFUSAL_NO_KEYS, RF_EAUTH);
        }
        parser->state = STATE_FRAME;
        return 1;
    }
    if (rf_keyring_verifies_incoming(keyring)) {
        return refuse(parser, RF_STREAM_REFUSAL_NOT_ENCRYPTED, RF_EAUTH);
    }
    parser->state = STATE_TYPE;
    return 1;
}

static int step_frame(struct rf_stream_parser *parser)
{
    RF_ASSERT(!parser->is_complete); /* encryption is the outer layer */
    struct rf_slice bytes = message_bytes(parser);
    if (bytes.size < FRAME_HEADER_SIZE) {
        return 0;
    }
    const uint8_t *size = bytes.data + 1;
    uint32_t frame_size =
        (uint32_t)size[0] << 24 | (uint32_t)size[1] << 16 | (uint32_t)size[2] << 8 | size[3];
    if (frame_size > RF_STREAM_FRAME_MAX) {
        return malformed(parser, RF_ELIMIT);
    }
    parser->bytes_wanted = parser->start + FRAME_HEADER_SIZE + frame_size;
    if (bytes.size < FRAME_HEADER_SIZE + frame_size) {
        return 0;
    }
    if (frame_size == 0) {
        return malformed(parser, RF_EMALFORMED);
    }
    int code;
    uint8_t *plain = allocate(parser, frame_size, &code);
    if (plain == nullptr) {
        return refuse_for_memory(parser, code);
    }
    struct rf_slice blob = rf_slice(bytes.data + FRAME_HEADER_SIZE, frame_size);
    struct rf_crypt_data data = {.first = rf_slice(bytes.data, FRAME_HEADER_SIZE),
                                 .second = parser->envelope->label};
    int rc = rf_crypt_open(parser->envelope->keyring, blob, data, plain);
    if (rc <= 0) {
        free(plain);
        return rc == RF_EAUTH ? refuse(parser, RF_STREAM_REFUSAL_WRONG_KEY, rc)
                              : malformed(parser, rc == 0 ? RF_EMALFORMED : rc);
    }
    parser->is_encrypted = true;
    parser->frame_size = frame_size;
    parser->crypt_version = blob.data[0];
    memcpy(parser->nonce, blob.data + 1, RF_NONCE_SIZE);
    parser->plain_size = (size_t)rc;
    replace_bytes(parser, plain, (size_t)rc);
    parser->state = STATE_TYPE;
    return 1;
}

static int step_type(struct rf_stream_parser *parser)
{
    if (message_bytes(parser).data[0] == RF_MESSAGE_COMPRESS) {
        parser->offset = 1;
        parser->state = STATE_COMPRESS_OPEN;
    } else {
        parser->state = STATE_HEADER;
    }
    return 1;
}

/* Returns a reader positioned at `offset`. */
static struct rf_unpacker unpacker_at_offset(const struct rf_stream_parser *parser)
{
    struct rf_unpacker unpacker = rf_unpacker(message_bytes(parser));
    unpacker.offset = parser->offset;
    return unpacker;
}

/* The compress message is parsed field by field, since Buf holds the entire payload and may precede
 * Algo. */
static int step_compress_open(struct rf_stream_parser *parser)
{
    struct rf_unpacker unpacker = unpacker_at_offset(parser);
    parser->fields_are_named = true;
    int rc = rf_unpack_map(&unpacker, &parser->fields_left);
    if (rc == RF_EMALFORMED) {
        parser->fields_are_named = false;
        rc = rf_unpack_array(&unpacker, &parser->fields_left);
    }
    if (rc == RF_EMORE) {
        return wait_for_field(parser);
    }
    if (rc < 0 || parser->fields_left > RF_MSGPACK_FIELDS_MAX) {
        return malformed(parser, RF_EMALFORMED);
    }
    if (!parser->fields_are_named && parser->fields_left != 2) {
        return malformed(parser, RF_EMALFORMED);
    }
    parser->offset = unpacker.offset;
    parser->state = STATE_COMPRESS_FIELDS;
    return 1;
}

static int read_compress_field(struct rf_stream_parser *parser, struct rf_unpacker *unpacker)
{
    /* As an array: Algo, Buf. */
    struct rf_slice name = rf_slice_text(parser->fields_left == 2 ? "Algo" : "Buf");
    if (parser->fields_are_named) {
        int rc = rf_unpack_raw(unpacker, RF_STREAM_FIELD_MAX, &name);
        if (rc < 0) {
            return rc;
        }
    }
    if (rf_slice_equal_text(name, "Algo")) {
        return rf_unpack_uint(unpacker, UINT8_MAX, &parser->algo);
    }
    if (!rf_slice_equal_text(name, "Buf")) {
        return rf_unpack_skip(unpacker);
    }
    struct rf_slice buf;
    int rc = rf_unpack_raw(unpacker, RF_STREAM_PLAIN_MAX, &buf);
    if (rc == 0) {
        parser->buf_size = buf.size;
        parser->buf_offset = unpacker->offset - buf.size;
    } else if (rc == RF_EMORE && !parser->is_complete) {
        return 1; /* the only field exempt from the field limit */
    }
    if (rc == 0) {
        parser->offset = unpacker->offset;
    }
    return rc;
}

static int step_compress_fields(struct rf_stream_parser *parser)
{
    while (parser->fields_left > 0) {
        struct rf_unpacker unpacker = unpacker_at_offset(parser);
        int rc = read_compress_field(parser, &unpacker);
        if (rc == 1) {
            return 0;
        }
        if (rc == RF_EMORE) {
            return wait_for_field(parser);
        }
        if (rc < 0) {
            return malformed(parser, rc);
        }
        rc = accept_field(parser, &unpacker);
        if (rc < 0) {
            return malformed(parser, rc);
        }
        parser->fields_left--;
    }
    parser->state = STATE_INFLATE;
    return 1;
}

/* Keeps the work proportional to the bytes received. */
static size_t inflated_max(size_t packed_size)
{
    size_t size_max = packed_size * RF_STREAM_RATIO_MAX;
    size_max = MAX(size_max, RF_STREAM_RATIO_FREE_SIZE);
    return MIN(size_max, RF_STREAM_PLAIN_MAX);
}

static int step_inflate(struct rf_stream_parser *parser)
{
    struct rf_slice bytes = message_bytes(parser);
    RF_ASSERT(!parser->is_compressed);
    RF_ASSERT(parser->buf_offset + parser->buf_size <= bytes.size);
    struct rf_compress compress = {
        .algo = (uint8_t)parser->algo,
        .buf = rf_slice(bytes.data + parser->buf_offset, parser->buf_size),
    };
    int size = rf_compress_inflate(&compress, nullptr, inflated_max(parser->buf_size));
    if (size < 0) {
        return malformed(parser, size);
    }
    int code;
    uint8_t *inflated = allocate(parser, (size_t)size, &code);
    if (inflated == nullptr) {
        return refuse_for_memory(parser, code);
    }
    int inflated_size = rf_compress_inflate(&compress, inflated, (size_t)size);
    RF_ASSERT(inflated_size == size);
    if (!parser->is_encrypted) {
        parser->plain_size = parser->offset;
    }
    parser->is_compressed = true;
    parser->compressed_size = parser->buf_size;
    parser->inflated_size = (size_t)size;
    replace_bytes(parser, inflated, (size_t)size);
    parser->state = STATE_HEADER;
    return 1;
}

/* ---- the message ---- */

static bool is_expected_type(enum rf_stream_role role, uint8_t type)
{
    switch (role) {
    case RF_STREAM_REQUEST:
        return type == RF_MESSAGE_PUSH_PULL || type == RF_MESSAGE_USER || type == RF_MESSAGE_PING;
    case RF_STREAM_REPLY_PUSH_PULL:
        return type == RF_MESSAGE_PUSH_PULL || type == RF_MESSAGE_ERR;
    case RF_STREAM_REPLY_PING:
        return type == RF_MESSAGE_ACK;
    }
    return false;
}

/* Returns true if the sizes in a header can fit the message. */
static bool is_plausible(const struct rf_stream_parser *parser, uint64_t nodes_count,
                         uint64_t tail_size)
{
    size_t available = parser->is_complete ? message_bytes(parser).size - parser->offset
                                           : (size_t)RF_STREAM_PLAIN_MAX;
    return nodes_count * RF_STREAM_NODE_SIZE_MIN + tail_size <= available;
}

static int read_push_pull_header(struct rf_stream_parser *parser, struct rf_unpacker *unpacker)
{
    struct rf_push_pull_header *header = &parser->message.push_pull.header;
    int rc = rf_push_pull_header_decode(unpacker, header);
    if (rc < 0) {
        return rc;
    }
    rc = accept_field(parser, unpacker);
    if (rc < 0) {
        return rc;
    }
    parser->nodes_offset = unpacker->offset;
    parser->nodes_left = (uint32_t)header->nodes_count;
    parser->state = STATE_NODES;
    return is_plausible(parser, header->nodes_count, header->user_state_size) ? 0 : RF_EMALFORMED;
}

static int read_user_header(struct rf_stream_parser *parser, struct rf_unpacker *unpacker)
{
    int rc = rf_user_msg_header_decode(unpacker, &parser->user_header);
    if (rc < 0) {
        return rc;
    }
    rc = accept_field(parser, unpacker);
    if (rc < 0) {
        return rc;
    }
    parser->state = STATE_TAIL;
    return is_plausible(parser, 0, parser->user_header.size) ? 0 : RF_EMALFORMED;
}

/* Ping, ack, err: a type and one struct. */
static int read_small_message(struct rf_stream_parser *parser, struct rf_unpacker *unpacker)
{
    int rc = rf_unpack_skip(unpacker);
    if (rc < 0) {
        return rc;
    }
    rc = accept_field(parser, unpacker);
    if (rc < 0) {
        return rc;
    }
    struct rf_message message;
    rc = rf_message_decode(rf_slice(unpacker->data, unpacker->offset), &message);
    if (rc < 0) {
        return rc;
    }
    if (message.type == RF_MESSAGE_PING) {
        parser->message.ping = message.ping;
    } else if (message.type == RF_MESSAGE_ACK) {
        parser->message.ack = message.ack;
    } else {
        parser->message.err = message.err;
    }
    parser->state = STATE_DONE;
    return 0;
}

static int step_header(struct rf_stream_parser *parser)
{
    uint8_t type = message_bytes(parser).data[0];
    if (!is_expected_type(parser->role, type)) {
        return refuse(parser, RF_STREAM_REFUSAL_SILENT, RF_EUNSUPPORTED);
    }
    parser->message.type = type;
    parser->offset = 1;
    struct rf_unpacker unpacker = unpacker_at_offset(parser);
    int rc;
    if (type == RF_MESSAGE_PUSH_PULL) {
        rc = read_push_pull_header(parser, &unpacker);
    } else if (type == RF_MESSAGE_USER) {
        rc = read_user_header(parser, &unpacker);
    } else {
        rc = read_small_message(parser, &unpacker);
    }
    if (rc == RF_EMORE) {
        return wait_for_field(parser);
    }
    return rc < 0 ? malformed(parser, rc) : 1;
}

static int step_nodes(struct rf_stream_parser *parser)
{
    while (parser->nodes_left > 0) {
        struct rf_unpacker unpacker = unpacker_at_offset(parser);
        struct rf_push_node_state state;
        int rc = rf_push_node_state_decode(&unpacker, &state);
        if (rc == RF_EMORE) {
            return wait_for_field(parser);
        }
        /* RF_ELIMIT: rf_stream_next_node will skip it. */
        if (rc == 0 || rc == RF_ELIMIT) {
            rc = accept_field(parser, &unpacker);
        }
        if (rc < 0) {
            return malformed(parser, rc);
        }
        parser->nodes_left--;
    }
    parser->state = STATE_TAIL;
    return 1;
}

static int step_tail(struct rf_stream_parser *parser)
{
    struct rf_stream_message *message = &parser->message;
    bool is_user = message->type == RF_MESSAGE_USER;
    size_t size = is_user ? parser->user_header.size : message->push_pull.header.user_state_size;
    struct rf_slice bytes = message_bytes(parser);
    RF_ASSERT(parser->nodes_left == 0 && parser->offset <= bytes.size);
    if (bytes.size - parser->offset < size) {
        return parser->is_complete ? malformed(parser, RF_EMALFORMED) : 0;
    }
    struct rf_slice tail = rf_slice(bytes.data + parser->offset, size);
    if (is_user) {
        message->user = tail;
    } else {
        message->push_pull.nodes =
            rf_slice(bytes.data + parser->nodes_offset, parser->offset - parser->nodes_offset);
        message->push_pull.user_state = tail;
    }
    parser->offset += size;
    parser->state = STATE_DONE;
    return 1;
}

static int (*const steps[STATE_DONE])(struct rf_stream_parser *parser) = {
    [STATE_LABEL] = step_label,
    [STATE_FIRST_BYTE] = step_first_byte,
    [STATE_FRAME] = step_frame,
    [STATE_TYPE] = step_type,
    [STATE_COMPRESS_OPEN] = step_compress_open,
    [STATE_COMPRESS_FIELDS] = step_compress_fields,
    [STATE_INFLATE] = step_inflate,
    [STATE_HEADER] = step_header,
    [STATE_NODES] = step_nodes,
    [STATE_TAIL] = step_tail,
};

static int append(struct rf_stream_parser *parser, const uint8_t *data, size_t size)
{
    RF_ASSERT(!parser->is_complete); /* a complete message is accepted or rejected at once */
    if (size > parser->bytes_capacity - parser->bytes_size) {
        /* At most double, so that memory stays proportional to the bytes received. */
        size_t capacity = 2 * parser->bytes_capacity;
        size_t needed = parser->bytes_size + size;
        if (parser->bytes_wanted != 0 && capacity > parser->bytes_wanted) {
            capacity = parser->bytes_wanted;
        }
        capacity = MAX(needed, capacity);
        capacity = MAX(CAPACITY_MIN, capacity);
        int code;
        uint8_t *bytes = allocate(parser, capacity, &code);
        if (bytes == nullptr) {
            return code;
        }
        if (parser->bytes_size > 0) {
            memcpy(bytes, parser->bytes, parser->bytes_size);
        }
        free(parser->bytes);
        parser->bytes = bytes;
        parser->bytes_capacity = capacity;
    }
    memcpy(parser->bytes + parser->bytes_size, data, size);
    parser->bytes_size += size;
    return 0;
}

int rf_stream_parser_feed(struct rf_stream_parser *parser, const uint8_t *data, size_t size)
{
    if (parser->state == STATE_REFUSED) {
        return parser->code;
    }
    if (parser->state == STATE_DONE) {
        return 1;
    }
    if (size == 0) {
        return 0;
    }
    int rc = append(parser, data, size);
    if (rc < 0) {
        return refuse_for_memory(parser, rc);
    }
    do {
        RF_ASSERT(parser->state < STATE_DONE);
        rc = steps[parser->state](parser);
    } while (rc == 1 && parser->state != STATE_DONE);
    if (rc == 0 && parser->bytes_size > RF_STREAM_PLAIN_MAX + LAYERS_SIZE_MAX) {
        return malformed(parser, RF_ELIMIT);
    }
    return rc;
}

const struct rf_stream_message *rf_stream_parser_message(const struct rf_stream_parser *parser)
{
    RF_ASSERT(parser->state == STATE_DONE);
    return &parser->message;
}

const char *rf_stream_refusal_text(enum rf_stream_refusal refusal)
{
    switch (refusal) {
    case RF_STREAM_REFUSAL_NONE:
    case RF_STREAM_REFUSAL_SILENT:
        return nullptr;
    case RF_STREAM_REFUSAL_NOT_ENCRYPTED:
        return "Encryption is configured but remote state is not encrypted";
    case RF_STREAM_REFUSAL_NO_KEYS:
        return "Remote state is encrypted and encryption is not configured";
    case RF_STREAM_REFUSAL_WRONG_KEY:
        return "No installed keys could decrypt the message";
    case RF_STREAM_REFUSAL_MALFORMED:
        return "Malformed message, or above a limit";
    }
    return nullptr;
}

bool rf_stream_next_node(struct rf_unpacker *nodes, struct rf_push_node_state *ret_node,
                         uint32_t *ret_dropped)
{
    while (rf_unpacker_left(nodes) > 0) {
        struct rf_push_node_state node;
        int rc = rf_push_node_state_decode(nodes, &node);
        if (rc == 0) {
            *ret_node = node;
            return true;
        }
        if (rc != RF_ELIMIT) {
            return false;
        }
        if (ret_dropped != nullptr) {
            (*ret_dropped)++;
        }
    }
    return false;
}
