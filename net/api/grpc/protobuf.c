/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/protobuf.h"

#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/encoding/bytes.h"

/* protobuf-c needs up to about 100 bytes per field, and a field can be as short as 2 bytes. The
 * limit allows thousands of fields; millions would stall the worker. */
constexpr int DECODED_SIZE_MIN = 512;
constexpr int DECODED_PER_BYTE = 64;
constexpr int DECODED_FIELDS_SIZE_MAX = 512 * 1024;

/* Uses grpc-go's status and message prefix for an undecodable message. */
static void refuse(struct rf_rpc *call, const char *reason)
{
    rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "grpc: error unmarshalling request: %s", reason);
    call->reply.grpc_code = RF_GRPC_INTERNAL;
}

bool rf_protobuf_find(struct rf_rpc *call, struct rf_slice *ret_bytes)
{
    const uint8_t *body = rf_writer_data(&call->request.body);
    const size_t body_size = rf_writer_size(&call->request.body);
    if (!rf_rpc_is_grpc(call)) {
        *ret_bytes = rf_slice(body, body_size);
        return true;
    }
    const size_t size = body_size < RF_GRPC_PREFIX_SIZE ? 0 : rf_load_be32(body + 1);
    if (body_size > 0 && body[0] != 0) {
        rf_rpc_set_reply_header(call, "grpc-accept-encoding", "identity");
        rf_rpc_fail(call, RF_CODE_UNIMPLEMENTED,
                    "the message is compressed; turn compression off in the client");
    } else if (size > RF_GRPC_MESSAGE_SIZE_MAX) {
        rf_rpc_fail(call, RF_CODE_TOO_LARGE, "grpc: received message larger than max (%zu vs. %d)",
                    size, RF_GRPC_MESSAGE_SIZE_MAX);
    } else if (body_size >= RF_GRPC_PREFIX_SIZE + size) {
        *ret_bytes = rf_slice(body + RF_GRPC_PREFIX_SIZE, size);
        return true;
    } else if (call->request.is_complete) {
        refuse(call, "the message is missing or truncated");
    }
    return false;
}

struct arena {
    uint8_t *next;
    size_t left;
    bool is_full;
};

static void *arena_take(void *context, size_t size)
{
    struct arena *arena = context;
    const size_t gap = -(uintptr_t)arena->next % sizeof(uint64_t);
    if (gap + size > arena->left) {
        arena->is_full = true;
        return nullptr;
    }
    arena->next += gap + size;
    arena->left -= gap + size;
    return arena->next - size;
}

static void arena_keep(void *context, void *)
{
    (void)context; /* the arena is freed at once */
}

const void *rf_protobuf_decode(struct rf_rpc *call, const ProtobufCMessageDescriptor *type,
                               struct rf_slice bytes, struct rf_writer *memory)
{
    const size_t fields_size = DECODED_SIZE_MIN + bytes.size * DECODED_PER_BYTE;
    struct arena arena = {.left = bytes.size + MIN(fields_size, DECODED_FIELDS_SIZE_MAX)};
    const bool is_renewal = call->method == RF_METHOD_REGISTER;
    const bool is_critical = !is_renewal && rf_buffer_pool_is_critical(memory->pool);
    memory->critical_kib = is_renewal ? UINT16_MAX : 0;
    if (is_critical) { /* enough for a lookup, which has few fields */
        arena.left = RF_WRITER_CRITICAL_SIZE_MAX;
    }
    arena.next = rf_writer_extend(memory, arena.left);
    if (arena.next == nullptr) {
        rf_rpc_fail_memory(call);
        return nullptr;
    }
    ProtobufCAllocator allocator = {arena_take, arena_keep, &arena};
    const void *message = protobuf_c_message_unpack(type, &allocator, bytes.size, bytes.data);
    if (message == nullptr && arena.is_full && is_critical) {
        rf_rpc_fail_memory(call);
    } else if (message == nullptr && arena.is_full) {
        rf_rpc_fail(call, RF_CODE_TOO_LARGE, "the message has too many fields; allowed are %d keys",
                    RF_WIRE_KEYS_MAX);
    } else if (message == nullptr) {
        refuse(call, "the request is not a valid protobuf message for this method");
    }
    return message;
}

void rf_protobuf_write(struct rf_writer *out, const ProtobufCMessage *part)
{
    rf_protobuf_write_sized(out, part, protobuf_c_message_get_packed_size(part));
}

void rf_protobuf_write_sized(struct rf_writer *out, const ProtobufCMessage *part, size_t size)
{
    uint8_t *space = size == 0 ? nullptr : rf_writer_extend(out, size);
    if (space != nullptr) {
        (void)protobuf_c_message_pack(part, space);
    }
}

static void write_byte(struct rf_writer *out, uint8_t byte)
{
    rf_write_bytes(out, &byte, 1);
}

void rf_protobuf_write_length(struct rf_writer *out, unsigned field, size_t size)
{
    write_byte(out, (uint8_t)(field << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED));
    for (; size >= 0x80; size >>= 7) {
        write_byte(out, (uint8_t)(size | 0x80));
    }
    write_byte(out, (uint8_t)size);
}

void rf_protobuf_write_double(struct rf_writer *out, unsigned field, double value)
{
    uint8_t bytes[RF_PROTOBUF_DOUBLE_SIZE] = {(uint8_t)(field << 3 | PROTOBUF_C_WIRE_TYPE_64BIT)};
    uint64_t bits;
    memcpy(&bits, &value, sizeof(bits));
    rf_store_le64(bytes + 1, bits);
    rf_write_bytes(out, bytes, sizeof(bytes));
}

size_t rf_protobuf_begin(struct rf_writer *out)
{
    const size_t start = rf_writer_size(out);
    rf_write_bytes(out, (uint8_t[RF_GRPC_PREFIX_SIZE]){}, RF_GRPC_PREFIX_SIZE);
    return start;
}

void rf_protobuf_end(struct rf_writer *out, size_t start)
{
    if (!out->has_failed) {
        rf_store_be32(out->buffer->data + out->buffer->begin + start + 1,
                      (uint32_t)(rf_writer_size(out) - start - RF_GRPC_PREFIX_SIZE));
    }
}

static struct rf_writer *begin_message(struct rf_rpc *call)
{
    const bool is_grpc = rf_rpc_is_grpc(call);
    struct rf_writer *out =
        rf_rpc_reply(call, 200, is_grpc ? "application/grpc" : "application/proto");
    if (is_grpc && rf_writer_size(out) == 0) {
        (void)rf_protobuf_begin(out);
    }
    return out;
}

static void update_prefix(struct rf_rpc *call)
{
    const struct rf_writer *out = &call->reply.body;
    if (rf_rpc_is_grpc(call) && !out->has_failed) {
        rf_store_be32(out->buffer->data + out->buffer->begin + 1,
                      (uint32_t)(rf_rpc_unsent_size(call) - RF_GRPC_PREFIX_SIZE));
    }
}

void rf_protobuf_add(struct rf_rpc *call, const ProtobufCMessage *part)
{
    rf_protobuf_write(begin_message(call), part);
    update_prefix(call);
}

void rf_protobuf_reply(struct rf_rpc *call, const struct rf_body *body)
{
    if (body != nullptr) {
        (void)begin_message(call);
        update_prefix(call);
    }
}

ProtobufCBinaryData rf_protobuf_name(const char *name, struct rf_protobuf_name *space)
{
    static const uint8_t replacement[] = {0xef, 0xbf, 0xbd};
    size_t ascii_size = 0;
    while ((signed char)name[ascii_size] > 0) {
        ascii_size++;
    }
    if (name[ascii_size] == '\0') {
        return (ProtobufCBinaryData){ascii_size, (uint8_t *)name};
    }
    RF_ASSERT(strlen(name) <= RF_NAME_SIZE_MAX);
    uint8_t *out = space->bytes;
    while (*name != '\0') {
        uint32_t character;
        size_t size = rf_text_character(name, &character);
        if (size == 0) {
            out = mempcpy(out, replacement, sizeof(replacement));
            name++;
        }
        for (; size > 0; size--) {
            *out++ = (uint8_t)*name++;
        }
    }
    return (ProtobufCBinaryData){(size_t)(out - space->bytes), space->bytes};
}
