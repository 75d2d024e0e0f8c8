/* SPDX-License-Identifier: MIT */
#include "net/protocol/gossip/gossip.h"

#include <stdio.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/countof.h"

/* Prefixes of memberlist streams; the types are in gossip/codec/message.h. Only the bits in `mask`
 * are compared. */
static const struct {
    enum rf_gossip_first kind;
    size_t size;
    uint8_t bytes[RF_GOSSIP_FIRST_SIZE_MAX];
    uint8_t mask[RF_GOSSIP_FIRST_SIZE_MAX];
} prefixes[] = {
    /* pushPull, a map of three with a short name first */
    {RF_GOSSIP_FIRST_PLAIN, 3, {0x06, 0x83, 0xa0}, {0xff, 0xff, 0xf0}},
    /* compress, a map of two: "Algo" */
    {RF_GOSSIP_FIRST_PLAIN,
     7,
     {0x09, 0x82, 0xa4, 'A', 'l', 'g', 'o'},
     {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}},
    /* encrypt, a big-endian size below 16 MiB, version 0 or 1 */
    {RF_GOSSIP_FIRST_ENCRYPTED, 6, {0x0a, 0, 0, 0, 0, 0}, {0xff, 0xff, 0, 0, 0, 0xfe}},
    /* hasLabel, its size, a label in ASCII */
    {RF_GOSSIP_FIRST_ENCRYPTED, 3, {0xf4, 0, 0}, {0xff, 0, 0x80}},
};

enum rf_gossip_first rf_gossip_first(const uint8_t *data, size_t size)
{
    for (size_t i = 0; i < RF_COUNTOF(prefixes); i++) {
        size_t right = 0;
        while (right < size && right < prefixes[i].size &&
               (data[right] & prefixes[i].mask[right]) == prefixes[i].bytes[right]) {
            right++;
        }
        if (right == prefixes[i].size) {
            return prefixes[i].kind;
        }
        if (right == size) {
            return RF_GOSSIP_FIRST_MORE;
        }
    }
    return RF_GOSSIP_FIRST_OTHER;
}

size_t rf_gossip_refusal_encode(uint8_t out[RF_GOSSIP_REFUSAL_SIZE_MAX], const char *address)
{
    /* err, a map of one: "Error", a string with a size of 16 bits, which all versions read */
    static const uint8_t head[] = {0x0d, 0x81, 0xa5, 'E', 'r', 'r', 'o', 'r', 0xda};
    char text[RF_GOSSIP_REFUSAL_SIZE_MAX - sizeof(head) - 2];
    int size = snprintf(text, sizeof(text),
                        "this is the address for clients of a registry; its gossip address is %s",
                        address != nullptr ? address : "that of its option -bind");
    RF_ASSERT(size > 0 && (size_t)size < sizeof(text));
    memcpy(out, head, sizeof(head));
    out[sizeof(head)] = (uint8_t)(size >> 8);
    out[sizeof(head) + 1] = (uint8_t)size;
    memcpy(out + sizeof(head) + 2, text, (size_t)size);
    return sizeof(head) + 2 + (size_t)size;
}

static enum rf_protocol_status feed(struct rf_peer *, const struct rf_service_context *context,
                                    const uint8_t *in, size_t in_size, uint8_t *out,
                                    size_t out_size, struct rf_protocol_result *ret_result)
{
    const enum rf_gossip_first first = rf_gossip_first(in, in_size);
    *ret_result = (struct rf_protocol_result){};
    if (first == RF_GOSSIP_FIRST_MORE) {
        ret_result->need = in_size + 1;
        return RF_PROTOCOL_NEED_INPUT;
    }
    if (first == RF_GOSSIP_FIRST_PLAIN) {
        if (out_size < RF_GOSSIP_REFUSAL_SIZE_MAX) {
            ret_result->need = RF_GOSSIP_REFUSAL_SIZE_MAX;
            return RF_PROTOCOL_NEED_OUTPUT;
        }
        const char *address = atomic_load_explicit(&context->info->gossip, memory_order_acquire);
        ret_result->written = rf_gossip_refusal_encode(out, address);
    }
    ret_result->consumed = in_size;
    rf_counter_add(&context->counters->connections_closed_unknown, 1);
    return RF_PROTOCOL_CLOSE;
}

const struct rf_protocol rf_gossip_protocol = {.feed = feed};
