/* SPDX-License-Identifier: MIT
 *
 * common.c - the small functions that several rules need.
 */
#include "client/c/member/exclusive/rules/private.h"
#include "core/base/text.h"

enum { FIRST_PAUSE_MS = 2 };

bool rf_machine_is_due(struct rf_machine *machine, uint64_t at_ns)
{
    if (at_ns > machine->now_ns) {
        machine->wake_ns = MIN(machine->wake_ns, at_ns);
    }
    return at_ns <= machine->now_ns;
}

uint64_t rf_machine_tick(struct rf_machine *machine)
{
    const uint64_t wall = machine->host->clock(machine->context);
    machine->clock = MAX(wall, machine->clock + 1);
    return machine->clock;
}

struct rf_label rf_machine_new_label(struct rf_machine *machine)
{
    return (struct rf_label){
        .born = rf_machine_tick(machine), .cut = RF_CUT_INFINITE, .is_held = true};
}

/* ---- peers ---- */

const char *rf_machine_addr(const struct rf_machine *machine)
{
    const struct rf_listed *self = rf_group_view_find(&machine->view, &machine->options.self);
    return self->state == RF_LISTED_RUNNING ? self->addr : machine->view.own_addr;
}

bool rf_machine_is_elsewhere(const struct rf_machine *machine, const struct rf_counterpart *peer)
{
    return strcmp(peer->member.addr, rf_machine_addr(machine)) != 0;
}

static uint64_t hash_of(const struct rf_process *name)
{
    return rf_placement_hash(RF_PLACEMENT_V2, name->id, strlen(name->id));
}

struct rf_counterpart *rf_machine_find_peer(const struct rf_machine *machine,
                                            const struct rf_process *name)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&machine->by_name, hash_of(name));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct rf_counterpart *peer = RF_CONTAINER(link, struct rf_counterpart, by_name);
        if (rf_process_equal(&peer->member.name, name)) {
            return peer;
        }
    }
    return NULL;
}

struct rf_counterpart *rf_machine_peer(struct rf_machine *machine, const struct rf_process *name)
{
    struct rf_counterpart *peer = rf_machine_find_peer(machine, name);
    if (peer != NULL) {
        return peer;
    }
    peer = rf_calloc_waiting(sizeof(*peer));
    peer->member.name = *name;
    peer->member.state = rf_group_view_find(&machine->view, name)->state;
    peer->own_nonce = ++machine->nonce;
    peer->seen_ns = peer->out.silent_since_ns = peer->out.stuck_since_ns = machine->now_ns;
    while (!rf_hash_table_reserve(&machine->by_name)) {
        rf_wait_for_memory();
    }
    rf_hash_table_insert(&machine->by_name, &peer->by_name, hash_of(name));
    rf_list_append(&machine->peers, &peer->link);
    return peer;
}

bool rf_machine_has_peer(const struct rf_machine *machine,
                         bool (*matches)(const struct rf_counterpart *))
{
    RF_PEERS_EACH(peer, machine) {
        if (matches(peer)) {
            return true;
        }
    }
    return false;
}

/* ---- keys on their way ---- */

const struct rf_set *rf_machine_sending(const struct rf_machine *machine)
{
    struct rf_set_merger keys = {0};
    RF_PEERS_EACH(peer, machine) {
        rf_set_merge(&keys, peer->out.transfer.keys);
    }
    return rf_set_merged(&keys);
}

const struct rf_set *rf_machine_expected(const struct rf_machine *machine)
{
    struct rf_set_merger keys = {0};
    RF_PEERS_EACH(peer, machine) {
        rf_set_merge(&keys, peer->in.expected);
    }
    return rf_set_merged(&keys);
}

const struct rf_set *rf_machine_arriving(const struct rf_machine *machine)
{
    struct rf_set_merger keys = {0};
    RF_LIST_EACH(arrival, &machine->arrivals, struct rf_arrival, link) {
        if (arrival->kind == RF_MESSAGE_TRANSFER) {
            rf_set_merge(&keys, arrival->keys);
        }
    }
    return rf_set_merged(&keys);
}

const struct rf_set *rf_machine_clearing(const struct rf_machine *machine)
{
    struct rf_set_merger keys = {0};
    RF_LIST_EACH(cleanup, &machine->cleanups, struct rf_cleanup, link) {
        rf_set_merge(&keys, cleanup->keys.ranges);
    }
    return rf_set_merged(&keys);
}

const struct rf_set *rf_machine_busy_keys(struct rf_machine *machine, const struct rf_set *keys)
{
    if (keys == NULL) {
        return NULL;
    }
    return rf_set_intersect(machine->host->busy(machine->context, &machine->heap), keys);
}

bool rf_machine_is_busy(const struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        const struct rf_inbound *in = &peer->in;
        /* Without the outcome, its keys would become spares. */
        const bool is_needed =
            machine->now_ns < in->needed_until_ns && !rf_counterpart_has_departed(peer);
        const bool is_arriving = in->arrival != NULL && in->arrival->kind == RF_MESSAGE_TRANSFER;
        if (is_needed || in->expected != NULL || is_arriving || peer->out.transfer.is_open) {
            return true;
        }
    }
    return false;
}

bool rf_machine_must_withdraw(const struct rf_machine *machine, const struct rf_counterpart *peer)
{
    return machine->now_ns < peer->out.expects_until_ns && !rf_counterpart_has_departed(peer);
}

/* ---- messages ---- */

struct rf_outgoing *rf_machine_send(struct rf_machine *machine, const struct rf_counterpart *peer,
                                    const char *addr, const struct rf_ticket *ticket,
                                    uint64_t timeout_ns)
{
    struct rf_outgoing *message = rf_calloc_waiting(sizeof(*message));
    message->ticket = *ticket;
    message->ticket.keys.placement = machine->placement;
    strcpy(message->ticket.group, machine->options.group);
    message->ticket.sender = machine->options.self;
    message->ticket.receiver = peer->member.name;
    strcpy(message->ticket.addr, rf_machine_addr(machine));
    message->ticket.nonce = peer->own_nonce;
    message->ticket.time = rf_machine_tick(machine);
    message->ticket.is_leaving = machine->is_leaving;
    strcpy(message->to, addr);
    message->deadline_ns = machine->now_ns + timeout_ns;
    (void)rf_machine_is_due(machine, message->deadline_ns);
    rf_list_append(&machine->messages, &message->link);
    machine->host->send(machine->context, message);
    return message;
}

void rf_machine_send_entries(struct rf_machine *machine, struct rf_counterpart *peer,
                             struct rf_ticket *ticket)
{
    ticket->echo = peer->out.nonce;
    peer->out.message =
        rf_machine_send(machine, peer, peer->member.addr, ticket, machine->options.limit_ns);
    peer->out.is_proven = false;
}

void rf_machine_abort(struct rf_machine *machine, struct rf_outgoing **message)
{
    if (*message != NULL) {
        machine->host->abort(machine->context, *message);
        *message = NULL;
    }
}

/* It doubles with each failure. */
static uint64_t pause_ns(unsigned failures, uint64_t longest_ns)
{
    return MIN((FIRST_PAUSE_MS * RF_MS) << MIN(failures, 16), longest_ns);
}

/* The pause is short, because requests for the keys wait meanwhile. */
void rf_machine_offer_soon(struct rf_machine *machine, struct rf_counterpart *peer)
{
    const uint64_t at_ns =
        machine->now_ns + pause_ns(peer->out.refusals++, machine->interval_ns / 4);
    peer->out.offer_ns = MIN(peer->out.offer_ns, at_ns);
}

void rf_machine_resume_later(struct rf_machine *machine, struct rf_counterpart *peer)
{
    peer->out.resume_ns = machine->now_ns + pause_ns(peer->out.failures++, machine->window_ns);
}

/* ---- problems ---- */

void rf_machine_lose(struct rf_machine *machine, const struct rf_set *keys,
                     enum rf_keys_event event, const struct rf_listed *peer)
{
    /* A member without entries fails too if its work goes on beside that of the next owner. */
    const bool abandons_work = machine->is_leaving && rf_machine_busy_keys(machine, keys) != NULL;
    if (keys != NULL && (!machine->options.is_stateless || abandons_work)) {
        machine->loss = event;
        machine->stats.failed++;
        machine->host->log(machine->context, event, peer, keys);
    }
}

static bool is_utf8_continuation(char byte)
{
    return ((uint8_t)byte & 0xc0) == 0x80;
}

struct rf_problem rf_problem_with(enum rf_cause cause, const struct rf_counterpart *peer)
{
    struct rf_problem problem = {.cause = cause};
    const char *id = peer->member.name.id;
    size_t size = strnlen(id, sizeof(problem.peer) - 1);
    while (size > 0 && is_utf8_continuation(id[size])) {
        size--;
    }
    memcpy(problem.peer, id, size);
    rf_text_clean(problem.peer); /* metadata must be valid UTF-8 */
    return problem;
}

enum rf_cause rf_outbound_why_silent(const struct rf_outbound *out)
{
    switch (out->reply) {
    case RF_REPLY_OK:
        return RF_CAUSE_UNANSWERED;
    case RF_REPLY_DENIED:
        return RF_CAUSE_WRONG_SECRET;
    case RF_REPLY_RETRY:
        return RF_CAUSE_DECLINED;
    default:
        return RF_CAUSE_UNREACHABLE;
    }
}
