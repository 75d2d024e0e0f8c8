/* SPDX-License-Identifier: MIT
 *
 * fuzz_auth.c - binary requests to a registry with tokens, and reloads between them.
 *
 * The input is a list of steps: one byte for the operation, one for the size, and the payload. The
 * operation 0 swaps the tokens file. A model, which knows the two tokens by their text, says what
 * each request may get. Consecutive lookups are then sent again as one pipeline, and must get the
 * same statuses.
 */
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/wire/member.h"
#include "net/protocol/binary/binary.h"
#include "net/protocol/binary/lookups.h"
#include "tests/support/sample_catalog.h"
#include "tests/support/sample_writes.h"

/* The hashes of "a" and "b". */
#define A "a sha256:ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb"
#define B "b sha256:3e23e8160039594a33894f6564e1b1348bbd7a0088d42c4acb73eeaed59c009d"

constexpr int LOOKUPS_MAX = 150;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const files[2] = {A " read:web read:new register:web\n" B " monitor",
                                     A " monitor"};
static struct rf_tokens *tokens[2];
static struct rf_authorizer authorizer;
static struct rf_server_counters counters;
static struct rf_sampler sampler;
static struct rf_ring_waits ring_waits;
static struct rf_balancers balancers;
static const struct rf_server_counters *const all_counters[] = {&counters};
static struct rf_histogram latency;
static const struct rf_histogram *const latencies[] = {&latency};
static struct rf_write_queue queue = {.wake_fd = -1};
static const struct rf_info_source info = {.writes = &queue,
                                           .program_version = "1",
                                           .node_id = "n",
                                           .engine = "epoll",
                                           .engine_reason = "asked for",
                                           .workers_count = 1,
                                           .counters = all_counters,
                                           .latencies = latencies};
static const struct rf_log no_log;
static struct rf_catalog *catalog;
static struct rf_watches watches;
static uint8_t out[RF_BINARY_OUTPUT_MAX];

struct model {
    int file;
    char token; /* 'a', 'b', or 0 for none or an invalid one */
};

/* The lookups since the last other step, and the status that each got when it was sent alone. */
static struct {
    uint8_t frames[LOOKUPS_MAX * (RF_WIRE_HEADER_SIZE + UINT8_MAX)];
    size_t size;
    uint8_t statuses[LOOKUPS_MAX];
    size_t count;
} pipeline;

static bool is_granted(const struct model *model, uint8_t op, struct rf_slice payload)
{
    const bool has_web = model->token == 'a' && model->file == 0;
    const bool is_web = payload.size >= 4 && memcmp(payload.data, "\3web", 4) == 0;
    const bool is_new = payload.size >= 4 && memcmp(payload.data, "\3new", 4) == 0; /* unknown */
    const bool is_registries =
        payload.size >= 15 && memcmp(payload.data, "\16" RF_REGISTRY_GROUP, 15) == 0;
    switch (op) {
    case RF_WIRE_PING:
    case RF_WIRE_GOSSIP:
        return true;
    case RF_WIRE_AUTH:
    case RF_WIRE_GROUPS:
    case RF_WIRE_REGISTRIES:
        return model->token != 0;
    case RF_WIRE_INFO:
        return model->token != 0 && !has_web;
    case RF_WIRE_REGISTER:
    case RF_WIRE_DEREGISTER:
    case RF_WIRE_DEREGISTER_CRASHED:
        return has_web && is_web;
    default:
        return (has_web && (is_web || is_new)) || (model->token != 0 && is_registries);
    }
}

/* Returns whether the connection stays open. */
static bool ask(struct rf_peer *peer, const struct rf_service_context *context, struct model *model,
                uint8_t op, struct rf_slice payload)
{
    uint8_t frame[RF_WIRE_HEADER_SIZE + UINT8_MAX];
    const size_t size = rf_wire_frame_encode(frame, sizeof(frame), op, RF_WIRE_OK, 1, payload);
    if (op == RF_WIRE_AUTH) {
        model->token = rf_slice_equal_text(payload, "a")                       ? 'a'
                       : rf_slice_equal_text(payload, "b") && model->file == 0 ? 'b'
                                                                               : 0;
    }
    const size_t watches_count = watches.count;
    const void *last_write = context->writes->staged.last;
    struct rf_protocol_result result;
    const enum rf_protocol_status status =
        rf_binary_protocol.feed(peer, context, frame, size, out, sizeof(out), &result);
    const uint8_t reply = result.written > 0 ? rf_wire_header_load(out).status : RF_WIRE_OK;
    const bool is_refused = reply == RF_WIRE_UNAUTHENTICATED || reply == RF_WIRE_DENIED;
    if (is_granted(model, op, payload)) {
        RF_ASSERT(!is_refused);
    } else {
        RF_ASSERT(is_refused || reply == RF_WIRE_MALFORMED);
        RF_ASSERT(watches.count == watches_count && context->writes->staged.last == last_write);
    }
    RF_ASSERT(op != RF_WIRE_GROUPS || memmem(out, result.written, "big", 3) == nullptr);
    RF_ASSERT(op != RF_WIRE_AUTH || payload.size < 32 ||
              memmem(out, result.written, payload.data, payload.size) == nullptr ||
              memchr(payload.data, ' ', payload.size) != nullptr);
    if (rf_binary_is_lookup(op) && status == RF_PROTOCOL_NEED_INPUT &&
        pipeline.count < LOOKUPS_MAX) {
        rf_wire_header_store(frame, op, RF_WIRE_OK, (uint32_t)pipeline.count,
                             (uint32_t)payload.size);
        memcpy(pipeline.frames + pipeline.size, frame, size);
        pipeline.size += size;
        pipeline.statuses[pipeline.count++] = reply;
    }
    return status == RF_PROTOCOL_NEED_INPUT;
}

static void repeat_as_pipeline(struct rf_peer *peer, const struct rf_service_context *context)
{
    size_t replies_count = 0;
    for (size_t consumed = 0; consumed < pipeline.size;) {
        struct rf_protocol_result result;
        (void)rf_binary_protocol.feed(peer, context, pipeline.frames + consumed,
                                      pipeline.size - consumed, out, sizeof(out), &result);
        RF_ASSERT(result.consumed > 0);
        consumed += result.consumed;
        for (size_t at = 0; at < result.written; replies_count++) {
            const struct rf_wire_header header = rf_wire_header_load(out + at);
            RF_ASSERT(header.request_id == replies_count);
            RF_ASSERT(header.status == pipeline.statuses[replies_count]);
            at += RF_WIRE_HEADER_SIZE + header.payload_size;
        }
    }
    RF_ASSERT(replies_count == pipeline.count);
    pipeline.size = 0;
    pipeline.count = 0;
}

static bool reload(struct rf_peer *peer, const struct rf_service_context *context,
                   struct model *model)
{
    model->file = 1 - model->file;
    authorizer.tokens = tokens[model->file];
    if (!rf_binary_protocol.reauthorize(peer, context)) {
        RF_ASSERT(model->token != 'b');
        RF_ASSERT(model->file == 0 || context->writes->staged.first == nullptr);
        return true;
    }
    struct rf_protocol_result result;
    RF_ASSERT(watches.count == 0 && context->writes->staged.first == nullptr);
    RF_ASSERT(rf_binary_protocol.feed(peer, context, out, 0, out, sizeof(out), &result) ==
              RF_PROTOCOL_CLOSE);
    RF_ASSERT(rf_wire_header_load(out).op == RF_WIRE_NONE);
    return false;
}

static void set_up(void)
{
    for (int i = 0; i < 2; i++) {
        const int code = rf_tokens_parse(rf_slice_text(files[i]), &tokens[i], nullptr);
        RF_ASSERT(code == 0);
    }
    authorizer = (struct rf_authorizer){.hasher = rf_token_hasher_new(), .log = &no_log};
    catalog = sample_catalog();
    rf_watches_init(&watches, &counters);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (catalog == nullptr) {
        set_up();
    }
    authorizer.tokens = tokens[0];
    pipeline.size = 0;
    pipeline.count = 0;
    struct rf_writes writes = {};
    struct rf_buffer_pool pool = {.size_max = 8 << 20};
    const struct rf_service_context context = {.catalog = catalog,
                                               .info = &info,
                                               .counters = &counters,
                                               .sampler = &sampler,
                                               .ring_waits = &ring_waits,
                                               .balancers = &balancers,
                                               .watches = &watches,
                                               .writes = &writes,
                                               .pool = &pool,
                                               .authorizer = &authorizer,
                                               .principal.is_tls = true};
    struct rf_peer peer = {};
    struct model model = {};
    struct rf_protocol_result result;
    bool is_open = rf_binary_protocol.feed(&peer, &context, rf_wire_preface, RF_WIRE_PREFACE_SIZE,
                                           out, sizeof(out), &result) == RF_PROTOCOL_NEED_INPUT;
    for (struct rf_slice rest = rf_slice(data, size); is_open && rest.size >= 2;) {
        const uint8_t op = rest.data[0] % RF_BINARY_OPERATIONS_COUNT;
        const struct rf_slice payload =
            rf_slice(rest.data + 2, rf_size_min(rest.data[1], rest.size - 2));
        rest = rf_slice_after(rest, 2 + payload.size);
        if (!rf_binary_is_lookup(op)) {
            repeat_as_pipeline(&peer, &context);
        }
        is_open =
            op == 0 ? reload(&peer, &context, &model) : ask(&peer, &context, &model, op, payload);
    }
    if (is_open) {
        repeat_as_pipeline(&peer, &context);
    }
    rf_binary_protocol.end(&peer);
    rf_writes_end_held(&peer.client_state, false);
    rf_watches_end(&watches, &peer.client_state);
    return 0;
}
