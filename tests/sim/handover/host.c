/* SPDX-License-Identifier: MIT */
#include "tests/sim/handover/host.h"

#include "core/base/grow.h"
#include "tests/sim/handover/ring.h"

/* ---- numbered objects ---- */

void table_add(struct table *table, void *object)
{
    while (!RF_GROW(table->objects, table->count, table->capacity)) {
        rf_wait_for_memory();
    }
    table->objects[table->count] = object;
    table->count++;
}

void *table_get(const struct table *table, size_t number)
{
    if (number >= table->count || table->objects[number] == nullptr) {
        fail("the recording uses object %zu, which has ended or has never existed", number);
    }
    return table->objects[number];
}

void *table_take(struct table *table, size_t number)
{
    void *object = table_get(table, number);
    table->objects[number] = nullptr;
    return object;
}

static size_t table_find(const struct table *table, const void *object)
{
    for (size_t number = 0; number < table->count; number++) {
        if (table->objects[number] == object) {
            return number;
        }
    }
    fail("the machine uses an object that has ended");
}

/* ---- the machine's questions ---- */

static struct answers *answers_of(void *context)
{
    struct host *host = context;
    return &host->answers;
}

static uint64_t read_clock(void *context)
{
    return answers_of(context)->clock;
}

static const struct rf_set *busy(void *context, struct rf_heap *heap)
{
    return rf_set_copy(heap, answers_of(context)->busy);
}

static const struct rf_set *awaited(void *context, struct rf_heap *heap)
{
    return rf_set_copy(heap, answers_of(context)->awaited);
}

static const struct rf_set *used(void *context, struct rf_heap *heap)
{
    const struct rf_set *positions = rf_set_copy(heap, answers_of(context)->used);
    answers_of(context)->used = nullptr;
    return positions;
}

static bool stored(void *context, struct rf_entries_size *ret_size)
{
    *ret_size = answers_of(context)->size;
    return answers_of(context)->is_size_known;
}

/* ---- the machine's effects ---- */

static void admit(void *context, struct rf_keys keys)
{
    struct host *host = context;
    host->served = keys;
}

static void delay(void *context, const struct rf_set *keys)
{
    struct host *host = context;
    host->delayed = keys;
}

static void track(void *context, const struct rf_set *keys)
{
    struct host *host = context;
    host->tracked = keys;
}

static void send_message(void *context, struct rf_outgoing *message)
{
    struct host *host = context;
    table_add(&host->messages, message);
    write_word(&host->results, "send");
    write_quoted(&host->results, message->to);
    write_envelope(&host->results, &message->envelope);
}

static void abort_message(void *context, struct rf_outgoing *message)
{
    struct host *host = context;
    write_word(&host->results, "abort");
    write_number(&host->results, table_find(&host->messages, message));
}

static void clear(void *context, struct rf_cleanup *cleanup)
{
    struct host *host = context;
    table_add(&host->cleanups, cleanup);
    write_word(&host->results, "clear");
    write_keys(&host->results, cleanup->keys);
    write_quoted(&host->results, rf_reset_reason_name(cleanup->reason));
}

static void log_event(void *context, enum rf_keys_event event, const struct rf_listed *peer,
                      const struct rf_set *keys)
{
    struct host *host = context;
    write_word(&host->results, "log");
    write_quoted(&host->results, rf_keys_event_text(event));
    write_quoted(&host->results, peer != nullptr ? peer->name.id : "");
    write_set(&host->results, keys);
}

const struct rf_machine_host host_functions = {
    .admit = admit,
    .delay = delay,
    .busy = busy,
    .awaited = awaited,
    .stored_size = stored,
    .track = track,
    .take_used = used,
    .send = send_message,
    .abort = abort_message,
    .clear = clear,
    .log = log_event,
    .clock = read_clock,
};

/* ---- the life of a host ---- */

void host_init(struct host *host)
{
    *host = (struct host){
        .served.placement = RF_PLACEMENT_V2,
        .written_served.placement = RF_PLACEMENT_V2,
    };
}

void host_fini(struct host *host)
{
    rf_machine_fini(&host->machine);
    host_set_view(host, &(struct rf_group_view){});
    free(host->messages.objects);
    free(host->cleanups.objects);
    free(host->arrivals.objects);
    free(host->results.text);
    rf_heap_sweep(&host->heap);
}

void host_begin_call(struct host *host, struct reader *in)
{
    host->now_ns = read_number(in);
    host->answers.clock = read_number(in);
    host->answers.busy = read_set(in, &host->heap);
    host->answers.awaited = read_set(in, &host->heap);
    host->answers.used = read_set(in, &host->heap);
    host->answers.is_size_known = read_bool(in);
    host->answers.size.count = read_number(in);
    host->answers.size.bytes = read_number(in);
    host->results.size = 0;
}

void host_end_call(struct host *host)
{
    const bool serves_same_keys = host->served.placement == host->written_served.placement &&
                                  rf_set_equal(host->served.ranges, host->written_served.ranges);
    if (!serves_same_keys) {
        write_word(&host->results, "served");
        write_keys(&host->results, host->served);
        host->written_served.placement = host->served.placement;
        host->written_served.ranges = rf_set_copy(&host->heap, host->served.ranges);
    }
    if (!rf_set_equal(host->tracked, host->written_tracked)) {
        write_word(&host->results, "tracked");
        write_set(&host->results, host->tracked);
        host->written_tracked = rf_set_copy(&host->heap, host->tracked);
    }
    rf_heap_mark(host->written_served.ranges);
    rf_heap_mark(host->written_tracked);
    rf_heap_sweep(&host->heap);
}

void host_set_view(struct host *host, const struct rf_group_view *view)
{
    free((void *)host->view.members);
    if (host->view.ring != view->ring) {
        free_ring(host->view.ring);
    }
    host->view = *view;
}
