/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/message.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <stdlib.h>

#include "client/c/regfast.h"
#include "core/base/thread.h"
#include "core/encoding/bytes.h"

enum {
    VERSION = 1,
    PROOF_SIZE = 32,
    RANGE_SIZE = 16,
    FIXED_SIZE_MAX = 3 + 3 * (1 + RF_NAME_SIZE_MAX) + 4 * 8 + 4, /* of a ticket, up to its ranges */
};

static const struct {
    const char *word;
    int http_status;
} replies[] = {
    [RF_REPLY_OK] = {"ok", 200},           [RF_REPLY_RETRY] = {"retry", 503},
    [RF_REPLY_GONE] = {"gone", 410},       [RF_REPLY_DENIED] = {"denied", 403},
    [RF_REPLY_INVALID] = {"invalid", 400},
};

const char *rf_reply_word(enum rf_reply reply)
{
    return replies[reply].word;
}

int rf_reply_http_status(enum rf_reply reply)
{
    return replies[reply].http_status;
}

bool rf_reply_parse(const char *text, enum rf_reply *ret_reply)
{
    for (size_t i = 0; i < sizeof(replies) / sizeof(replies[0]); i++) {
        if (strcmp(text, replies[i].word) == 0) {
            *ret_reply = (enum rf_reply)i;
            return true;
        }
    }
    return false;
}

/* Returns false if out of memory. */
static bool prove(const char *secret, const uint8_t *ticket, size_t size, uint8_t *ret_proof)
{
    rf_fork_block();
    const bool is_ok =
        HMAC(EVP_sha256(), secret, (int)strlen(secret), ticket, size, ret_proof, NULL) != NULL;
    rf_fork_unblock();
    return is_ok;
}

/* ---- encoding ---- */

static uint8_t *put_name(uint8_t *at, const char *name)
{
    *at = (uint8_t)strlen(name);
    return mempcpy(at + 1, name, *at);
}

static uint8_t *put_u64(uint8_t *at, uint64_t value)
{
    rf_store_le64(at, value);
    return at + 8;
}

uint8_t *rf_ticket_encode(const struct rf_ticket *ticket, const char *secret, size_t *ret_size)
{
    const struct regfast_keys *keys = &ticket->keys;
    uint8_t *bytes =
        malloc(4 + FIXED_SIZE_MAX + keys->count * RANGE_SIZE + RF_BITMAP_SIZE + PROOF_SIZE);
    if (bytes == NULL) {
        return NULL;
    }
    uint8_t *at = bytes + 4;
    *at++ = VERSION;
    *at++ = (uint8_t)ticket->kind;
    *at++ = keys->placement == RF_PLACEMENT_CRC32;
    at = put_name(at, ticket->group);
    at = put_u64(put_name(at, ticket->sender.id), ticket->sender.instance);
    at = put_u64(put_name(at, ticket->receiver.id), ticket->receiver.instance);
    at = put_u64(put_u64(at, ticket->number), ticket->copy);
    rf_store_le32(at, (uint32_t)keys->count);
    at += 4;
    for (size_t i = 0; i < keys->count; i++) {
        at = put_u64(put_u64(at, keys->ranges[i].first), keys->ranges[i].last);
    }
    if (ticket->copy != 0) {
        at = mempcpy(at, keys->bitmap, RF_BITMAP_SIZE);
    }
    const size_t size = (size_t)(at - bytes) - 4;
    rf_store_le32(bytes, (uint32_t)size);
    if (!prove(secret, bytes + 4, size, at)) {
        free(bytes);
        return NULL;
    }
    *ret_size = 4 + size + PROOF_SIZE;
    return bytes;
}

/* ---- decoding a ticket; each take_ function returns false if its field is cut off or invalid ----
 */

static bool take(struct rf_slice *rest, size_t size, const uint8_t **ret_bytes)
{
    if (rest->size < size) {
        return false;
    }
    *ret_bytes = rest->data;
    *rest = rf_slice_after(*rest, size);
    return true;
}

static bool take_name(struct rf_slice *rest, char ret_name[RF_NAME_SIZE_MAX + 1])
{
    const uint8_t *size;
    const uint8_t *name;
    if (!take(rest, 1, &size) || *size == 0 || !take(rest, *size, &name)) {
        return false;
    }
    *(char *)mempcpy(ret_name, name, *size) = '\0';
    return strlen(ret_name) == *size;
}

static bool take_u64(struct rf_slice *rest, uint64_t *ret_value)
{
    const uint8_t *bytes;
    if (!take(rest, 8, &bytes)) {
        return false;
    }
    *ret_value = rf_load_le64(bytes);
    return true;
}

static bool take_process(struct rf_slice *rest, struct rf_process *ret_process)
{
    return take_name(rest, ret_process->id) && take_u64(rest, &ret_process->instance);
}

static bool take_ranges(struct rf_slice *rest, size_t count, struct rf_range *ret_ranges)
{
    for (size_t i = 0; i < count; i++) {
        struct rf_range *range = &ret_ranges[i];
        if (!take_u64(rest, &range->first) || !take_u64(rest, &range->last) ||
            range->first > range->last ||
            (i > 0 && (range->first == 0 || range->first - 1 <= range[-1].last))) {
            return false;
        }
    }
    return true;
}

static int decode_ticket(struct rf_parser *parser, struct rf_slice rest)
{
    struct rf_ticket *ticket = &parser->ticket;
    const uint8_t *head;
    const uint8_t *count_bytes;
    if (!take(&rest, 3, &head) || head[0] != VERSION || head[1] < RF_MESSAGE_OFFER ||
        head[1] > RF_MESSAGE_COPY || head[2] > 1 || !take_name(&rest, ticket->group) ||
        !take_process(&rest, &ticket->sender) || !take_process(&rest, &ticket->receiver) ||
        !take_u64(&rest, &ticket->number) || !take_u64(&rest, &ticket->copy) ||
        !take(&rest, 4, &count_bytes)) {
        return RF_EMALFORMED;
    }
    ticket->kind = head[1];
    const size_t count = rf_load_le32(count_bytes);
    if (ticket->number == 0 || (ticket->copy != 0 && ticket->kind != RF_MESSAGE_TRANSFER) ||
        count > rest.size / RANGE_SIZE) {
        return RF_EMALFORMED;
    }
    struct rf_range *ranges = malloc(count * sizeof(*ranges) + RF_BITMAP_SIZE);
    if (ranges == NULL) {
        return -ENOMEM;
    }
    parser->ticket_arrays = ranges;
    const uint8_t *bitmap = NULL;
    if (!take_ranges(&rest, count, ranges) ||
        (ticket->copy != 0 && !take(&rest, RF_BITMAP_SIZE, &bitmap))) {
        return RF_EMALFORMED;
    }
    ticket->keys = (struct regfast_keys){
        .placement = head[2] == 1 ? RF_PLACEMENT_CRC32 : RF_PLACEMENT_V2,
        .ranges = ranges,
        .count = count,
        .bitmap = bitmap == NULL ? NULL : memcpy(ranges + count, bitmap, RF_BITMAP_SIZE)};
    return RF_PARSED_TICKET;
}

static int parse_ticket(struct rf_parser *parser)
{
    const size_t size = parser->wanted_size - PROOF_SIZE;
    for (size_t i = 0; i < 2 && parser->secrets[i] != NULL; i++) {
        uint8_t proof[PROOF_SIZE];
        if (!prove(parser->secrets[i], parser->buffer, size, proof)) {
            return -ENOMEM;
        }
        if (CRYPTO_memcmp(proof, parser->buffer + size, PROOF_SIZE) == 0) {
            return decode_ticket(parser, rf_slice(parser->buffer, size));
        }
    }
    return RF_EDENIED;
}

/* ---- the stream ---- */

/* Moves input to the buffer, up to the end of the present part. Returns false if out of memory. */
static bool fill(struct rf_parser *parser, struct rf_slice *input)
{
    const size_t missing_size = parser->wanted_size - parser->size;
    const size_t size = input->size < missing_size ? input->size : missing_size;
    if (size == 0) {
        return true;
    }
    if (parser->size + size > parser->capacity) {
        const size_t doubled = 2 * (parser->size + size);
        const size_t capacity = doubled < parser->wanted_size ? doubled : parser->wanted_size;
        uint8_t *buffer = realloc(parser->buffer, capacity);
        if (buffer == NULL) {
            return false;
        }
        parser->buffer = buffer;
        parser->capacity = capacity;
    }
    memcpy(parser->buffer + parser->size, input->data, size);
    parser->size += size;
    *input = rf_slice_after(*input, size);
    return true;
}

static int parse_head(struct rf_parser *parser)
{
    const uint32_t key_size = rf_load_le32(parser->buffer);
    const uint32_t value_size = rf_load_le32(parser->buffer + 4);
    if (key_size == RF_END_MARK) {
        parser->at = RF_AT_END;
        return value_size == parser->entries_count ? RF_PARSED_END : RF_EMALFORMED;
    }
    if (key_size > REGFAST_KEY_SIZE_MAX || value_size > REGFAST_VALUE_SIZE_MAX ||
        parser->ticket.kind == RF_MESSAGE_OFFER) {
        return RF_EMALFORMED;
    }
    parser->at = RF_AT_ENTRY;
    parser->key_size = key_size;
    parser->wanted_size = (size_t)key_size + value_size;
    return RF_PARSED_NOTHING;
}

/* Interprets the part in the buffer, and sets up the next one. */
static int parse_part(struct rf_parser *parser)
{
    if (parser->at == RF_AT_SIZE) {
        const size_t size = rf_load_le32(parser->buffer);
        parser->at = RF_AT_TICKET;
        parser->wanted_size = size + PROOF_SIZE;
        return size > RF_TICKET_SIZE_MAX ? RF_EMALFORMED : RF_PARSED_NOTHING;
    }
    if (parser->at == RF_AT_HEAD) {
        return parse_head(parser);
    }
    int event = RF_PARSED_ENTRY;
    if (parser->at == RF_AT_TICKET) {
        event = parse_ticket(parser);
    } else {
        parser->key = rf_slice(parser->buffer, parser->key_size);
        parser->value =
            rf_slice_after(rf_slice(parser->buffer, parser->wanted_size), parser->key_size);
        parser->entries_count++;
    }
    parser->at = RF_AT_HEAD;
    parser->wanted_size = RF_ENTRY_HEAD_SIZE;
    return event;
}

int rf_parser_next(struct rf_parser *parser, struct rf_slice *input)
{
    if (parser->at == RF_AT_END) {
        return input->size > 0 ? RF_EMALFORMED : RF_PARSED_NOTHING;
    }
    if (parser->at == RF_AT_SIZE) {
        parser->wanted_size = 4;
    }
    int event = RF_PARSED_NOTHING;
    while (event == RF_PARSED_NOTHING) {
        if (!fill(parser, input)) {
            return -ENOMEM;
        }
        if (parser->size < parser->wanted_size) {
            break;
        }
        parser->size = 0;
        event = parse_part(parser);
    }
    return event;
}

void rf_parser_fini(struct rf_parser *parser)
{
    free(parser->buffer);
    free(parser->ticket_arrays);
}
