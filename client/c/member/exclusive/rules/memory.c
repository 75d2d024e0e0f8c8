/* SPDX-License-Identifier: MIT
 *
 * memory.c - frees what a machine no longer needs. See heap.h.
 */
#include "client/c/member/exclusive/rules/private.h"
#include "core/base/grow.h"

void rf_batches_insert(struct rf_batches *batches, size_t index, struct rf_batch batch)
{
    while (!RF_GROW(batches->items, batches->count, batches->capacity)) {
        rf_wait_for_memory();
    }
    struct rf_batch *at = &batches->items[index];
    memmove(at + 1, at, (batches->count - index) * sizeof(batch));
    *at = batch;
    batches->count++;
}

void rf_batches_append(struct rf_batches *batches, struct rf_batch batch)
{
    rf_batches_insert(batches, batches->count, batch);
}

void rf_batches_remove_empty(struct rf_batches *batches)
{
    size_t count = 0;
    for (size_t i = 0; i < batches->count; i++) {
        if (batches->items[i].keys != NULL) {
            batches->items[count++] = batches->items[i];
        }
    }
    batches->count = count;
}

void rf_inbound_forget_offer(struct rf_inbound *in)
{
    free(in->offer);
    in->offer = NULL;
}

void rf_machine_free_peer(struct rf_machine *machine, struct rf_counterpart *peer)
{
    rf_list_remove(&machine->peers, &peer->link);
    rf_hash_table_remove(&machine->by_name, &peer->by_name);
    free(peer->out.retries.items);
    free(peer->in.offer);
    free(peer);
}

static void mark_batches(const struct rf_batches *batches)
{
    for (size_t i = 0; i < batches->count; i++) {
        rf_heap_mark(batches->items[i].keys);
    }
}

static void mark_peer(const struct rf_counterpart *peer)
{
    rf_heap_mark(peer->out.offered);
    rf_heap_mark(peer->out.awaited);
    rf_heap_mark(peer->out.owed);
    rf_heap_mark(peer->out.keys);
    rf_heap_mark(peer->out.stopped);
    mark_batches(&peer->out.retries);
    rf_heap_mark(peer->out.transfer.keys);
    rf_heap_mark(peer->in.expected);
    rf_heap_mark(peer->in.stopped);
    rf_heap_mark(peer->in.taken);
    if (peer->in.offer != NULL) {
        rf_ticket_mark(peer->in.offer);
    }
}

void rf_machine_sweep(struct rf_machine *machine)
{
    rf_heap_mark(machine->owned);
    rf_heap_mark(machine->labels);
    rf_heap_mark(machine->kept);
    rf_heap_mark(machine->held);
    rf_heap_mark(machine->admitted.ranges);
    rf_heap_mark(machine->delayed);
    rf_heap_mark(machine->tracked);
    mark_batches(&machine->missing);
    mark_batches(&machine->given);
    rf_heap_mark(machine->round_keys);
    rf_heap_mark(machine->asked);
    RF_PEERS_EACH(peer, machine) {
        mark_peer(peer);
    }
    RF_LIST_EACH(cleanup, &machine->cleanups, struct rf_cleanup, link) {
        rf_heap_mark(cleanup->keys.ranges);
    }
    RF_LIST_EACH(arrival, &machine->arrivals, struct rf_arrival, link) {
        rf_heap_mark(arrival->keys);
        rf_heap_mark(arrival->labels);
        rf_heap_mark(arrival->beaten);
        rf_heap_mark(arrival->conflicts);
        rf_heap_mark(arrival->failed);
    }
    RF_LIST_EACH(message, &machine->messages, struct rf_outgoing, link) {
        rf_ticket_mark(&message->ticket);
    }
    rf_heap_sweep(&machine->heap);
}

static void free_items(struct rf_list *list, size_t link_offset)
{
    while (list->first != NULL) {
        free((char *)rf_list_pop(list) - link_offset);
    }
}

void rf_machine_fini(struct rf_machine *machine)
{
    while (machine->peers.first != NULL) {
        rf_machine_free_peer(machine, RF_LIST_FIRST(&machine->peers, struct rf_counterpart, link));
    }
    rf_hash_table_fini(&machine->by_name);
    free_items(&machine->cleanups, offsetof(struct rf_cleanup, link));
    free_items(&machine->arrivals, offsetof(struct rf_arrival, link));
    free_items(&machine->finished, offsetof(struct rf_arrival, link));
    free_items(&machine->messages, offsetof(struct rf_outgoing, link));
    free(machine->missing.items);
    free(machine->given.items);
    rf_heap_sweep(&machine->heap);
}
