/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/rules/ticket.h"

#include "core/base/text.h"
#include "core/encoding/bytes.h"

enum {
    IS_LEAVING = 1,
    HAS_ENDED = 2,
    IS_FOR_ANYONE = 4,
    WANTS_SAMPLE = 8,
    IS_ACCEPTED = 16,
    IS_STANDBY = 32,
};

struct rf_ticket rf_ticket_copy(struct rf_heap *heap, const struct rf_ticket *ticket)
{
    struct rf_ticket copy = *ticket;
    copy.keys.ranges = rf_set_copy(heap, ticket->keys.ranges);
    copy.labels = rf_labels_copy(heap, ticket->labels);
    copy.asked = rf_set_copy(heap, ticket->asked);
    copy.claimed = rf_set_copy(heap, ticket->claimed);
    copy.awaited = rf_set_copy(heap, ticket->awaited);
    return copy;
}

void rf_ticket_mark(const struct rf_ticket *ticket)
{
    rf_heap_mark(ticket->keys.ranges);
    rf_heap_mark(ticket->labels);
    rf_heap_mark(ticket->asked);
    rf_heap_mark(ticket->claimed);
    rf_heap_mark(ticket->awaited);
}

/* ---- encoding ---- */

struct encoder {
    uint8_t *bytes; /* NULL: it only counts */
    size_t size;
};

static void put(struct encoder *out, const void *data, size_t size)
{
    if (out->bytes != NULL) {
        memcpy(out->bytes + out->size, data, size);
    }
    out->size += size;
}

static void put_number(struct encoder *out, uint64_t number, size_t size)
{
    uint8_t bytes[8];
    rf_store_le64(bytes, number);
    put(out, bytes, size);
}

static void put_name(struct encoder *out, const char *name)
{
    put_number(out, strlen(name), 1);
    put(out, name, strlen(name));
}

static void put_range(struct encoder *out, struct rf_range range)
{
    put_number(out, range.first, 8);
    put_number(out, range.last, 8);
}

static void put_set(struct encoder *out, const struct rf_set *set)
{
    put_number(out, rf_set_count(set), 4);
    for (size_t i = 0; i < rf_set_count(set); i++) {
        put_range(out, set->ranges[i]);
    }
}

static void put_labels(struct encoder *out, const struct rf_labels *labels)
{
    put_number(out, rf_labels_count(labels), 4);
    for (size_t i = 0; i < rf_labels_count(labels); i++) {
        const struct rf_span *span = &labels->spans[i];
        put_range(out, span->range);
        put_number(out, span->label.born, 8);
        put_number(out, span->label.cut, 8);
        put_number(out, span->label.is_held, 1);
    }
}

static unsigned flags_of(const struct rf_ticket *ticket)
{
    return (ticket->is_leaving ? IS_LEAVING : 0) | (ticket->has_ended ? HAS_ENDED : 0) |
           (ticket->is_for_anyone ? IS_FOR_ANYONE : 0) | (ticket->wants_sample ? WANTS_SAMPLE : 0) |
           (ticket->is_accepted ? IS_ACCEPTED : 0) | (ticket->is_standby ? IS_STANDBY : 0);
}

size_t rf_ticket_encode_header(const struct rf_ticket *ticket, uint8_t *ret_bytes)
{
    struct encoder out = {.bytes = ret_bytes};
    put_number(&out, RF_HANDOVER_V2, 1);
    put_number(&out, ticket->kind, 1);
    put_number(&out, ticket->keys.placement == RF_PLACEMENT_CRC32, 1);
    put_name(&out, ticket->group);
    put_name(&out, ticket->sender.id);
    put_number(&out, ticket->sender.instance, 8);
    put_name(&out, ticket->receiver.id);
    put_number(&out, ticket->receiver.instance, 8);
    put_number(&out, ticket->number, 8);
    put_name(&out, ticket->addr);
    put_number(&out, ticket->nonce, 8);
    put_number(&out, ticket->echo, 8);
    put_number(&out, ticket->time, 8);
    put_number(&out, flags_of(ticket), 1);
    return out.size;
}

size_t rf_ticket_encode_body(const struct rf_ticket *ticket, uint8_t *ret_bytes)
{
    struct encoder out = {.bytes = ret_bytes};
    if (ticket->kind == RF_MESSAGE_OFFER) {
        put_number(&out, ticket->transfer, 8);
        put_set(&out, ticket->keys.ranges);
        put_set(&out, ticket->asked);
    } else if (ticket->kind == RF_MESSAGE_ANSWER) {
        put_number(&out, ticket->transfer, 8);
        put_number(&out, ticket->arriving, 8);
        put_number(&out, ticket->coverage_ms, 8);
        put_set(&out, ticket->keys.ranges);
        put_set(&out, ticket->claimed);
        put_set(&out, ticket->awaited);
    } else if (ticket->kind == RF_MESSAGE_TRANSFER) {
        put_number(&out, ticket->copy, 8);
        put_labels(&out, ticket->labels);
    } else {
        put_set(&out, ticket->keys.ranges);
    }
    return out.size;
}

/* ---- decoding ---- */

/* It returns zeros once its input has proved malformed. */
struct decoder {
    struct rf_slice *rest;
    struct rf_heap *heap;
    bool is_malformed;
};

static bool require(struct decoder *in, bool condition)
{
    in->is_malformed |= !condition;
    return !in->is_malformed;
}

static void take(struct decoder *in, void *ret_bytes, size_t size)
{
    if (!require(in, size <= in->rest->size)) {
        memset(ret_bytes, 0, size);
        return;
    }
    memcpy(ret_bytes, in->rest->data, size);
    *in->rest = rf_slice_after(*in->rest, size);
}

static uint64_t take_number(struct decoder *in, size_t size)
{
    uint8_t bytes[8] = {0};
    take(in, bytes, size);
    return rf_load_le64(bytes);
}

/* An application's transport may put a name into a request, so it has no control characters. */
static void take_name(struct decoder *in, char ret_name[RF_NAME_SIZE_MAX + 1])
{
    const size_t size = (uint8_t)take_number(in, 1);
    take(in, ret_name, size);
    ret_name[size] = '\0';
    require(in, strlen(ret_name) == size && rf_text_is_clean(ret_name));
}

static struct rf_range take_range(struct decoder *in)
{
    const uint64_t first = take_number(in, 8);
    const uint64_t last = take_number(in, 8);
    require(in, first <= last);
    return (struct rf_range){first, last};
}

static const struct rf_set *take_set(struct decoder *in)
{
    struct rf_set_builder result = {0};
    const size_t count = take_number(in, 4);
    for (size_t i = 0; i < count && !in->is_malformed; i++) {
        rf_set_add(&result, take_range(in));
        require(in, rf_set_count(result.set) == i + 1); /* it has not been merged */
    }
    return rf_set_finish(&result, in->heap);
}

static const struct rf_labels *take_labels(struct decoder *in)
{
    struct rf_labels_builder result = {0};
    const size_t count = take_number(in, 4);
    uint64_t last = 0;
    for (size_t i = 0; i < count && !in->is_malformed; i++) {
        struct rf_span span = {.range = take_range(in)};
        span.label.born = take_number(in, 8);
        span.label.cut = take_number(in, 8);
        span.label.is_held = (take_number(in, 1) & 1) != 0;
        if (require(in, i == 0 || last < span.range.first)) {
            rf_labels_add(&result, span);
        }
        last = span.range.last;
    }
    return rf_labels_finish(&result, in->heap);
}

static void take_flags(struct decoder *in, struct rf_ticket *ticket)
{
    const uint64_t flags = take_number(in, 1);
    ticket->is_leaving = (flags & IS_LEAVING) != 0;
    ticket->has_ended = (flags & HAS_ENDED) != 0;
    ticket->is_for_anyone = (flags & IS_FOR_ANYONE) != 0;
    ticket->wants_sample = (flags & WANTS_SAMPLE) != 0;
    ticket->is_accepted = (flags & IS_ACCEPTED) != 0;
    ticket->is_standby = (flags & IS_STANDBY) != 0;
}

bool rf_ticket_decode_header(struct rf_ticket *ticket, struct rf_slice *input)
{
    struct decoder in = {.rest = input};
    const uint64_t version = take_number(&in, 1);
    ticket->kind = take_number(&in, 1);
    const uint64_t placement = take_number(&in, 1);
    ticket->keys.placement = placement == 1 ? RF_PLACEMENT_CRC32 : RF_PLACEMENT_V2;
    take_name(&in, ticket->group);
    take_name(&in, ticket->sender.id);
    ticket->sender.instance = take_number(&in, 8);
    take_name(&in, ticket->receiver.id);
    ticket->receiver.instance = take_number(&in, 8);
    ticket->number = take_number(&in, 8);
    take_name(&in, ticket->addr);
    ticket->nonce = take_number(&in, 8);
    ticket->echo = take_number(&in, 8);
    ticket->time = take_number(&in, 8);
    require(&in, ticket->time <= INT64_MAX / 2); /* so that the clock cannot overflow */
    take_flags(&in, ticket);
    return require(&in, version == RF_HANDOVER_V2 && ticket->kind >= RF_MESSAGE_OFFER &&
                            ticket->kind <= RF_MESSAGE_SAMPLE && placement <= 1 &&
                            ticket->number > 0);
}

bool rf_ticket_decode_body(struct rf_ticket *ticket, struct rf_slice *input, struct rf_heap *heap)
{
    struct decoder in = {.rest = input, .heap = heap};
    if (ticket->kind == RF_MESSAGE_OFFER) {
        ticket->transfer = take_number(&in, 8);
        ticket->keys.ranges = take_set(&in);
        ticket->asked = take_set(&in);
    } else if (ticket->kind == RF_MESSAGE_ANSWER) {
        ticket->transfer = take_number(&in, 8);
        ticket->arriving = take_number(&in, 8);
        ticket->coverage_ms = take_number(&in, 8);
        ticket->keys.ranges = take_set(&in);
        ticket->claimed = take_set(&in);
        ticket->awaited = take_set(&in);
    } else if (ticket->kind == RF_MESSAGE_TRANSFER) {
        ticket->copy = take_number(&in, 8);
        ticket->labels = take_labels(&in);
        ticket->keys.ranges = rf_labels_keys(ticket->labels);
    } else {
        ticket->keys.ranges = take_set(&in);
    }
    return !in.is_malformed;
}
