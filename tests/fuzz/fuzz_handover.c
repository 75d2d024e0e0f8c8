/* SPDX-License-Identifier: MIT
 *
 * fuzz_handover.c - the input as a message of the exclusive handover. It is given valid proofs,
 * which the fuzzer could not find.
 */
#include <stdlib.h>

#include "client/c/member/exclusive/codec/message.h"
#include "core/base/assert.h"
#include "core/encoding/bytes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char secret[] = "sixteen bytes or more";

/* RF_MAC_SIZE zeros precede the message. */
static void prove_frames(uint8_t *message, size_t size)
{
    uint8_t key[RF_MAC_SIZE];
    (void)rf_frame_key(secret, key);
    memset(message, 0, 4);
    for (size_t at = 4; at + 4 <= size;) {
        const size_t data_size = rf_load_le32(message + at);
        const size_t end = at + 4 + data_size + RF_MAC_SIZE;
        if (end <= size) {
            (void)rf_frame_seal(key, message + at - RF_MAC_SIZE, data_size);
        }
        at = end;
    }
    memcpy(message, "RFH2", 4);
}

/* The operations on sets and labels rely on their order. */
static void check_set(struct rf_heap *heap, const struct rf_set *set)
{
    const struct rf_set *all = rf_set_all(heap);
    const struct rf_set *rest = rf_set_minus(all, set);
    RF_ASSERT(!rf_set_overlaps(set, rest) && rf_set_equal(rf_set_union(rest, set), all));
    RF_ASSERT(rf_set_equal(rf_set_minus(all, rest), set));
}

static struct rf_slice encode(const struct rf_handover_envelope *envelope)
{
    const size_t size =
        rf_envelope_encode_header(envelope, nullptr) + rf_envelope_encode_body(envelope, nullptr);
    uint8_t *bytes = rf_calloc_waiting(size);
    (void)rf_envelope_encode_body(envelope, bytes + rf_envelope_encode_header(envelope, bytes));
    return rf_slice(bytes, size);
}

/* The decoder ignores some bytes and merges labels, so this compares two encodings of its own. */
static void check_envelope(const struct rf_handover_envelope *envelope)
{
    struct rf_heap heap = {};
    const struct rf_slice encoded = encode(envelope);
    struct rf_handover_envelope copy = {};
    struct rf_slice input = encoded;
    const bool is_valid =
        rf_envelope_decode_header(&copy, &input) && rf_envelope_decode_body(&copy, &input, &heap);
    RF_ASSERT(is_valid && input.size == 0);
    const struct rf_slice again = encode(&copy);
    RF_ASSERT(rf_slice_equal(encoded, again));
    check_set(&heap, copy.keys.ranges);
    check_set(&heap, copy.asked_keys);
    check_set(&heap, copy.claimed_keys);
    check_set(&heap, copy.awaited_keys);
    RF_ASSERT(rf_labels_without(copy.labels, copy.keys.ranges) == nullptr);
    free((void *)encoded.data);
    free((void *)again.data);
    rf_heap_sweep(&heap);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *buffer = rf_calloc_waiting(RF_MAC_SIZE + size);
    uint8_t *message = memcpy(buffer + RF_MAC_SIZE, data, size);
    if (size >= 4 && memcmp(message, "RFH2", 4) == 0) {
        prove_frames(message, size);
    }
    struct rf_parser parser = {.secrets = {secret}};
    struct rf_slice input = rf_slice(message, size);
    int event;
    while ((event = rf_parser_next(&parser, &input)) > RF_PARSED_NOTHING) {
        if (event == RF_PARSED_ENVELOPE) {
            check_envelope(&parser.envelope);
        }
    }
    RF_ASSERT(event != RF_EDENIED);
    RF_ASSERT(parser.part.capacity <= 2 * size &&
              parser.frames.frame.capacity <= 2 * (RF_MAC_SIZE + size));
    rf_parser_fini(&parser);
    free(buffer);
    return 0;
}
