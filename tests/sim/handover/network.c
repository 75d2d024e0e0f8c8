/* SPDX-License-Identifier: MIT
 *
 * network.c - carries the messages of the simulation.
 */
#include "tests/sim/handover/world.h"

/* A message on its way. Its ticket is sent before its entries are packed. */
struct stream {
    struct rf_outgoing *message; /* NULL after its reply */
    struct rf_ticket ticket;
    struct member *sender, *receiver;
    uint64_t duration_ns; /* of its entries */
    struct write *entries[KEYS_COUNT];
    int huge_key;
    int breaks_at; /* the key in whose place it breaks off; the end mark counts as KEYS_COUNT */
    bool is_packed, is_aborted;
};

/* A stream may arrive twice. */
struct delivery {
    struct stream *stream;
    struct rf_arrival *arrival;
};

static bool has_trouble(struct world *world)
{
    return world_below(world, 100) < world->scenario.trouble;
}

static bool is_connected(const struct stream *stream)
{
    const struct member *from = stream->sender;
    const struct member *to = stream->receiver;
    const uint64_t now_ns = from->world->now_ns;
    return !to->watcher.is_dead && now_ns >= MAX(from->isolated_end_ns, to->isolated_end_ns) &&
           now_ns >= from->link_ends_ns[to->index];
}

static void take_reply(struct world *world, struct event event)
{
    struct stream *stream = event.object;
    if (stream->message != NULL) {
        rf_machine_replied(&stream->sender->machine, world->now_ns, stream->message, event.number);
        stream->message = NULL;
        member_step(stream->sender);
    }
}

static void send_reply(struct stream *stream, enum rf_reply reply, uint64_t wait_ns)
{
    struct world *world = stream->sender->world;
    AFTER(world, wait_ns, take_reply, &stream->sender->watcher, .object = stream,
          .number = has_trouble(world) ? RF_REPLY_NONE : reply);
}

static void pack(struct world *world, struct event event)
{
    struct stream *stream = event.object;
    struct member *member = stream->sender;
    if (stream->message == NULL) {
        stream->is_packed = true;
        stream->breaks_at = 0;
        return;
    }
    struct rf_packing result = {.has_failed = has_trouble(world)};
    for (int key = 0; key < KEYS_COUNT; key++) {
        uint64_t position = position_of(key);
        if (member->entries[key] == NULL ||
            !rf_keys_have(&stream->message->ticket.keys, position)) {
            continue;
        }
        stream->entries[key] = member->entries[key];
        result.size.count++;
        if (key == world->huge_key) {
            stream->huge_key = key;
            result.oversized = rf_set_of(&member->machine.heap, &position, 1);
        }
    }
    stream->is_packed = true;
    if (!rf_machine_packed(&member->machine, stream->message, result)) {
        stream->breaks_at = world_below(world, KEYS_COUNT + 1);
    }
}

static void install_entry(struct world *world, const struct delivery *delivery, int key)
{
    const struct stream *stream = delivery->stream;
    struct member *member = stream->receiver;
    if (key == stream->huge_key) {
        rf_machine_skip(&member->machine, delivery->arrival, position_of(key));
        return;
    }
    if (stream->entries[key] == NULL || !rf_arrival_wants(delivery->arrival, position_of(key))) {
        return;
    }
    oracle_check(world, member->entries[key] == NULL, "an entry is installed beside an old one");
    const bool is_stored = !member->is_broken && key != world->bad_key &&
                           world_below(world, 100) >= world->scenario.install_errors;
    rf_machine_installed(&member->machine, world->now_ns, delivery->arrival, position_of(key),
                         is_stored);
    if (is_stored) {
        member->entries[key] = stream->entries[key];
    }
}

static void install(struct world *world, struct event event)
{
    const struct delivery *delivery = event.object;
    struct stream *stream = delivery->stream;
    const int key = event.number;
    if (!stream->is_packed && !delivery->arrival->is_canceled) {
        world_poll(world, event);
        return;
    }
    /* A short message is in the receiver's buffer already. */
    const bool is_long = stream->duration_ns > 0;
    if (is_long && !is_connected(stream)) {
        return; /* it stalls */
    }
    const bool is_broken = key == stream->breaks_at ||
                           (is_long && (stream->sender->watcher.is_dead || stream->is_aborted));
    if (is_broken || key == KEYS_COUNT) {
        const enum rf_reply reply = rf_machine_end(&stream->receiver->machine, world->now_ns,
                                                   delivery->arrival, !is_broken);
        member_step(stream->receiver);
        world->copies_used += reply == RF_REPLY_OK && stream->ticket.copy != 0;
        send_reply(stream, reply, world_delay(world));
        return;
    }
    install_entry(world, delivery, key);
    rf_arrival_reading(delivery->arrival, world->now_ns, true);
    event.number++;
    world_after(world, (stream->duration_ns + world_delay(world)) / KEYS_COUNT, event);
}

static void await_cleanup(struct world *world, struct event event)
{
    struct delivery *delivery = event.object;
    if (!rf_arrival_is_ready(delivery->arrival)) {
        world_poll(world, event);
        return;
    }
    rf_arrival_reading(delivery->arrival, world->now_ns, true);
    AFTER(world, 0, install, event.actor, .object = delivery);
}

static void arrive(struct world *world, struct event event)
{
    struct stream *stream = event.object;
    if (!rf_ticket_has_entries(&stream->ticket) && stream->breaks_at <= KEYS_COUNT) {
        send_reply(stream, RF_REPLY_NONE, world_delay(world));
        return;
    }
    struct rf_arrival *arrival;
    const enum rf_reply reply =
        rf_machine_begin(&stream->receiver->machine, world->now_ns, &stream->ticket, &arrival);
    member_step(stream->receiver);
    if (arrival == NULL) {
        send_reply(stream, reply, world_delay(world));
        return;
    }
    struct delivery *delivery = world_allocate(world, sizeof(*delivery));
    *delivery = (struct delivery){stream, arrival};
    AFTER(world, 0, await_cleanup, event.actor, .object = delivery);
}

/* The receiver gets only what the encoding of the ticket's version has. */
static void transcode(struct world *world, const struct rf_ticket *ticket,
                      struct rf_ticket *ret_ticket)
{
    const size_t size = rf_ticket_encode_header(ticket, NULL) + rf_ticket_encode_body(ticket, NULL);
    uint8_t *bytes = rf_calloc_waiting(size);
    (void)rf_ticket_encode_body(ticket, bytes + rf_ticket_encode_header(ticket, bytes));
    struct rf_slice input = rf_slice(bytes, size);
    oracle_check(world,
                 rf_ticket_decode_header(ret_ticket, &input, ticket->version) &&
                     rf_ticket_decode_body(ret_ticket, &input, &world->heap),
                 "a ticket is malformed");
    free(bytes);
}

static struct stream *open_stream(struct member *sender, struct rf_outgoing *message)
{
    struct world *world = sender->world;
    int index = world->members_count - 1;
    while (strcmp(world->members[index]->self.addr, message->to) != 0) {
        index--;
    }
    struct stream *stream = world_allocate(world, sizeof(*stream));
    *stream = (struct stream){
        .message = message,
        .sender = sender,
        .receiver = world->members[index],
        .huge_key = NO_KEY,
        .breaks_at = has_trouble(world) ? world_below(world, KEYS_COUNT + 1) : KEYS_COUNT + 1,
    };
    transcode(world, &message->ticket, &stream->ticket);
    message->context = stream;
    return stream;
}

/* It may deliver a message late, twice or in part. The call may fail although that arrives. */
void network_send(void *context, struct rf_outgoing *message)
{
    struct stream *stream = open_stream(context, message);
    struct world *world = stream->sender->world;
    oracle_check(
        world, !message->ticket.is_accepted || world->now_ns >= stream->sender->machine.receive_ns,
        "an answer invites a transfer that would be refused");
    if (rf_ticket_has_entries(&message->ticket)) {
        stream->duration_ns = world->transfer_ns + (has_trouble(world) ? DRAIN_NS * 3 / 2 : 0);
        AFTER(world, world_delay(world), pack, &stream->sender->watcher, .object = stream);
    }
    uint64_t latency_ns = world_delay(world);
    if (message->ticket.asked != NULL && world_below(world, 2) == 0) {
        latency_ns += world->question_delay_ns;
    }
    if (has_trouble(world)) {
        latency_ns += world_between(world, 0, 60 * HOP_NS);
        send_reply(stream, RF_REPLY_NONE, 10 * HOP_NS);
    }
    if (!is_connected(stream)) {
        if (world_below(world, 2) == 0) { /* otherwise the call hangs */
            send_reply(stream, RF_REPLY_NONE, world_delay(world));
        }
        return;
    }
    AFTER(world, latency_ns, arrive, &stream->receiver->watcher, .object = stream);
    if (has_trouble(world)) {
        AFTER(world, latency_ns + world_between(world, 0, 2 * LIMIT_NS), arrive,
              &stream->receiver->watcher, .object = stream);
    }
}

void network_abort(void *context, struct rf_outgoing *message)
{
    (void)context;
    struct stream *stream = message->context;
    stream->is_aborted = true;
    send_reply(stream, RF_REPLY_NONE, RF_S);
}
