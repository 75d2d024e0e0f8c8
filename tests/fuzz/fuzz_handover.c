/* SPDX-License-Identifier: MIT
 *
 * fuzz_handover.c - the input as a message of the exclusive handover. It is given a valid proof,
 * which the fuzzer could not find.
 */
#include <openssl/hmac.h>
#include <stdlib.h>

#include "client/c/member/exclusive/message.h"
#include "client/c/member/exclusive/segments.h"
#include "core/base/assert.h"
#include "core/encoding/bytes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PROOF_SIZE = 32 };

static const char secret[] = "sixteen bytes or more";

/* A ticket is encoded as it was, and its ranges select exactly themselves. */
static void check_ticket(const struct rf_ticket *ticket, const uint8_t *message)
{
    size_t size = 0;
    uint8_t *encoded = rf_ticket_encode(ticket, secret, &size);
    RF_ASSERT(encoded != NULL && memcmp(encoded + 4, message + 4, size - 4 - PROOF_SIZE) == 0);
    free(encoded);

    struct rf_segments segments;
    const struct regfast_keys *keys = &ticket->keys;
    const bool has_memory =
        rf_segments_init(&segments) &&
        rf_segments_split(&segments, &(struct rf_range){5, UINT64_MAX / 2}, 1) &&
        rf_segments_split(&segments, keys->ranges, keys->count);
    RF_ASSERT(has_memory);
    const struct regfast_keys selected = rf_segments_selected(&segments, keys->placement);
    RF_ASSERT(selected.count == keys->count &&
              memcmp(selected.ranges, keys->ranges, keys->count * sizeof(keys->ranges[0])) == 0);
    rf_segments_fini(&segments);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *message = malloc(size + 1);
    RF_ASSERT(message != NULL);
    memcpy(message, data, size);
    const size_t ticket_size = size < 4 ? 0 : rf_load_le32(message);
    if (4 + ticket_size + PROOF_SIZE <= size) {
        (void)HMAC(EVP_sha256(), secret, sizeof(secret) - 1, message + 4, ticket_size,
                   message + 4 + ticket_size, NULL);
    }
    struct rf_parser parser = {.secrets = {secret}};
    struct rf_slice input = rf_slice(message, size);
    for (int event; (event = rf_parser_next(&parser, &input)) > RF_PARSED_NOTHING;) {
        if (event == RF_PARSED_TICKET) {
            check_ticket(&parser.ticket, message);
        } else if (event == RF_PARSED_ENTRY) {
            RF_ASSERT(
                memcmp(parser.value.data, input.data - parser.value.size, parser.value.size) == 0);
        }
    }
    RF_ASSERT(parser.capacity <= 2 * size);
    rf_parser_fini(&parser);
    free(message);
    return 0;
}
