/* SPDX-License-Identifier: MIT
 *
 * fuzz_binary.c - events into the server's side of a binary connection.
 *
 * The first two bytes say how the rest arrives: in pieces of which size, with how much buffer space
 * for replies. Whatever comes, replies must be complete frames, and the same as when all arrives at
 * once.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/protocol/binary/binary.h"
#include "net/protocol/binary/lease.h"
#include "tests/support/sample_catalog.h"
#include "tests/support/sample_writes.h"

constexpr int REPLIES_SIZE = 1024 * 1024;
constexpr int WATCHES_MAX = 2; /* the next one is refused */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct rf_catalog *catalog;
static struct rf_server_counters counters;
static struct rf_sampler sampler;
static struct rf_ring_waits ring_waits;
static struct rf_balancers balancers;
static const struct rf_server_counters *const counters_of_workers[] = {&counters};
static struct rf_histogram latency;
static const struct rf_histogram *const latencies_of_workers[] = {&latency};
static struct rf_write_queue queue = {.wake_fd = -1};
static const struct rf_info_source info = {
    .writes = &queue,
    .program_version = "1",
    .node_id = "n",
    .engine = "epoll",
    .engine_reason = "asked for",
    .workers_count = 1,
    .counters = counters_of_workers,
    .latencies = latencies_of_workers,
};

struct replies {
    uint8_t data[REPLIES_SIZE];
    size_t size;
    enum rf_protocol_status status;
    bool is_full; /* a few bytes can ask for megabytes: then it stops */
};

static struct rf_watches watches;

static struct replies at_once;
static struct replies in_pieces;

/* Sends a client all pending watch updates, in pages that are complete frames. */
static void send_all(struct rf_peer *peer, const struct rf_service_context *context,
                     size_t capacity)
{
    static uint8_t page[RF_WIRE_PAGE_SIZE_MAX];
    while (rf_watch_first_due(&peer->client_state) != nullptr) {
        struct rf_protocol_result result;
        if (rf_binary_protocol.notify(peer, context, page, capacity, &result) ==
            RF_PROTOCOL_NEED_OUTPUT) {
            RF_ASSERT(result.written == 0 && result.need > capacity && result.need <= sizeof(page));
            capacity = result.need;
            continue;
        }
        const struct rf_wire_header header = rf_wire_header_load(page);
        RF_ASSERT((header.op == RF_WIRE_WATCH || header.op == RF_WIRE_REGISTRIES) &&
                  result.written == RF_WIRE_HEADER_SIZE + header.payload_size);
    }
    RF_ASSERT(rf_binary_protocol.finish(peer, false));
}

static void ignore_wake(void *, struct rf_client_state *)
{
}

/* Executes the writes, and closes the connection. */
static void finish_writes(struct rf_peer *peer, struct rf_service_context *context)
{
    sample_run_writes(context, ignore_wake, nullptr);
    uint8_t out[RF_WIRE_LEASE_REPLY_SIZE_MAX];
    bool is_done = peer->state == nullptr;
    while (!is_done) {
        size_t size = 0;
        is_done = rf_binary_leases_step(peer, context, out, sizeof(out), &size);
        RF_ASSERT(size == 0 ? is_done : size == RF_WIRE_HEADER_SIZE + rf_load_le32(out));
    }
    peer->client_state.is_closed_by_client = true;
    rf_binary_protocol.end(peer);
    rf_writes_end_held(&peer->client_state, false);
    sample_run_writes(context, ignore_wake, nullptr);
    rf_write_inbox_close(context->writes->inbox);
    RF_ASSERT(atomic_load(&queue.pending_size) == 0);
}

static void converse(struct replies *out, const uint8_t *data, size_t size, size_t piece,
                     size_t capacity)
{
    struct rf_peer peer = {};
    struct rf_writes writes = {.inbox = rf_write_inbox_new(-1)};
    struct rf_buffer_pool pool = {.size_max = 8 << 20};
    struct rf_service_context context = {.writes = &writes,
                                         .pool = &pool,
                                         .catalog = catalog,
                                         .info = &info,
                                         .counters = &counters,
                                         .sampler = &sampler,
                                         .ring_waits = &ring_waits,
                                         .balancers = &balancers,
                                         .watches = &watches};
    rf_balancers_fini(&balancers);
    memset(&counters, 0, sizeof(counters));
    out->size = 0;
    out->status = RF_PROTOCOL_NEED_INPUT;
    out->is_full = false;
    size_t begin = 0;
    size_t end = 0;
    while (end < size && out->status != RF_PROTOCOL_CLOSE && !out->is_full) {
        end = size - end < piece ? size : end + piece;
        size_t capacity_now = capacity;
        do {
            if (REPLIES_SIZE - out->size < capacity_now) {
                out->is_full = true;
                break;
            }
            struct rf_protocol_result result;
            uint8_t *in = malloc(end - begin + 1); /* the sanitizer sees a byte too far */
            uint8_t *reply = malloc(capacity_now);
            RF_ASSERT(in != nullptr && reply != nullptr);
            memcpy(in, data + begin, end - begin);
            out->status = rf_binary_protocol.feed(&peer, &context, in, end - begin, reply,
                                                  capacity_now, &result);
            memcpy(out->data + out->size, reply, result.written);
            free(in);
            free(reply);
            out->size += result.written;
            begin += result.consumed;
            RF_ASSERT(begin <= end);
            if (out->status == RF_PROTOCOL_NEED_INPUT) {
                RF_ASSERT(result.need > end - begin && result.need <= RF_BINARY_NEED_MAX);
            } else if (out->status == RF_PROTOCOL_NEED_OUTPUT) {
                RF_ASSERT(result.need <= RF_BINARY_OUTPUT_MAX);
                capacity_now = result.need;
            }
        } while (out->status == RF_PROTOCOL_NEED_OUTPUT);
    }
    send_all(&peer, &context, MIN(capacity, RF_WIRE_PAGE_SIZE_MAX));
    finish_writes(&peer, &context);
    rf_watches_end(&watches, &peer.client_state);
}

static void check_frames(const struct replies *replies)
{
    size_t at = 0;
    while (at < replies->size) {
        RF_ASSERT(replies->size - at >= RF_WIRE_HEADER_SIZE);
        struct rf_wire_header header = rf_wire_header_load(replies->data + at);
        RF_ASSERT(header.status <= RF_WIRE_INTERNAL && header.reserved == 0);
        RF_ASSERT(header.payload_size <= replies->size - at - RF_WIRE_HEADER_SIZE);
        at += RF_WIRE_HEADER_SIZE + header.payload_size;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (catalog == nullptr) {
        catalog = sample_catalog();
        rf_watches_init(&watches, &counters);
        watches.count = RF_WATCHES_WORKER_MAX - WATCHES_MAX; /* of others */
    }
    if (size < 2) {
        return 0;
    }
    size_t piece = (size_t)data[0] + 1;
    size_t capacity = ((size_t)data[1] + 1) * 16;
    data += 2;
    size -= 2;
    converse(&in_pieces, data, size, piece, capacity);
    check_frames(&in_pieces);
    converse(&at_once, data, size, size, RF_BINARY_OUTPUT_MAX / 2);
    check_frames(&at_once);
    size_t common = MIN(at_once.size, in_pieces.size);
    RF_ASSERT(memcmp(at_once.data, in_pieces.data, common) == 0);
    if (!at_once.is_full && !in_pieces.is_full) {
        RF_ASSERT(at_once.size == in_pieces.size && at_once.status == in_pieces.status);
    }
    return 0;
}
