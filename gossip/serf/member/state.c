/* SPDX-License-Identifier: MIT
 *
 * state.c - Serf's state in a push/pull: ours is written, that of another node merged.
 */
#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "gossip/serf/private.h"

/* ---- our state ---- */

static void pack_events(const struct rf_serf *serf, struct rf_serf_push_pull_writer *writer)
{
    for (size_t i = 0; i < RF_SERF_EVENT_SLOTS && serf->event_slots != NULL; i++) {
        const struct rf_event_slot *slot = &serf->event_slots[i];
        if (slot->first == NULL) {
            continue; /* empty ones need not be sent as nil */
        }
        rf_serf_push_pull_slot(writer, slot->ltime, slot->count);
        for (const struct rf_event *event = slot->first; event != NULL; event = event->next) {
            rf_serf_push_pull_event(writer, rf_slice(event->bytes, event->name_size),
                                    rf_slice(event->bytes + event->name_size, event->payload_size));
        }
    }
}

static uint32_t used_slots(const struct rf_serf *serf)
{
    uint32_t count = 0;
    for (size_t i = 0; i < RF_SERF_EVENT_SLOTS && serf->event_slots != NULL; i++) {
        count += serf->event_slots[i].first != NULL;
    }
    return count;
}

/*
 * Ours, not serf's. Who merges this takes it as the time of a join. Of a member that is leaving it
 * is the time of its leave, and as a join it would make that very leave, still on its way there,
 * look old: the member would then be seen to fail. A leave that takes longer than any can is one
 * that the member has not sent, made of an old tombstone: told as it is, it comes to the member,
 * which then sees that it is outbid.
 */
static uint64_t status_ltime_to_send(const struct rf_serf *serf,
                                     const struct rf_member_entry *member)
{
    uint64_t leave_max_ns =
        2 * serf->config.broadcast_timeout_ns + 2 * serf->config.leave_propagate_ns;
    bool is_leaving = member->status == RF_SERF_LEAVING && member->status_ltime > 0 &&
                      serf->now_ns - member->leaving_ns <= leave_max_ns;
    return member->status_ltime - is_leaving;
}

/*
 * Ours, not serf's: a member that has left and announced a join since is not told as left. It would
 * be taken for a leave after the join, and there the member would be leaving for good.
 */
static int pack_state(const struct rf_serf *serf, struct rf_packer *packer)
{
    struct rf_serf_push_pull_writer writer;
    rf_serf_push_pull_begin(&writer, packer, serf->member_time, serf->event_time, serf->query_time,
                            used_slots(serf));
    pack_events(serf, &writer);
    uint32_t left_count = 0;
    for (size_t i = 0; i < serf->members.table.count; i++) {
        left_count += rf_member_entry_has_left(serf->members_list[i]);
    }
    rf_serf_push_pull_left_members(&writer, left_count);
    for (size_t i = 0; i < serf->members.table.count && left_count > 0; i++) {
        if (rf_member_entry_has_left(serf->members_list[i])) {
            rf_serf_push_pull_left_member(&writer, serf->members_list[i]->link.name);
        }
    }
    rf_serf_push_pull_status_ltimes(&writer, (uint32_t)serf->members.table.count);
    for (size_t i = 0; i < serf->members.table.count; i++) {
        const struct rf_member_entry *member = serf->members_list[i];
        rf_serf_push_pull_status_ltime(&writer, member->link.name,
                                       status_ltime_to_send(serf, member));
    }
    return rf_serf_push_pull_end(&writer);
}

/*
 * The whole push/pull message, in memory of its own. The body's size is counted first, then the
 * whole is written in one piece: nodes, then the body.
 */
int rf_serf_make_push_pull(struct rf_serf *serf, bool join, uint8_t **ret_bytes, size_t *ret_size)
{
    struct rf_packer counter = rf_packer_counting();
    int state_size = pack_state(serf, &counter);
    if (state_size < 0 || state_size > RF_USER_STATE_SIZE_MAX) {
        serf->stats.serf_dropped_limit++;
        return RF_ELIMIT;
    }
    uint8_t *state = malloc((size_t)state_size);
    if (state == NULL) {
        goto fail;
    }
    struct rf_packer packer = rf_packer(state, (size_t)state_size);
    int code = pack_state(serf, &packer);
    RF_ASSERT(code == state_size);

    counter = rf_packer_counting();
    code = rf_swim_state_encode(serf->swim, join, rf_packer_slice(&packer), &counter);
    RF_ASSERT(code > 0);
    uint8_t *bytes = malloc((size_t)code);
    if (bytes == NULL) {
        goto fail;
    }
    struct rf_packer message = rf_packer(bytes, (size_t)code);
    int size = rf_swim_state_encode(serf->swim, join, rf_packer_slice(&packer), &message);
    RF_ASSERT(size == code);
    free(state);
    *ret_bytes = bytes;
    *ret_size = (size_t)size;
    return 0;
fail:
    free(state);
    serf->stats.serf_dropped_memory++;
    return -ENOMEM;
}

/* ---- the state of another ---- */

struct left_name {
    struct rf_name_link link; /* first */
    uint64_t ltime;
};

/*
 * Collects the names on the other's left list, for they are looked up for every entry of its time
 * table, and neither list can be trusted to be short. False: out of memory. `ret_names` is to be
 * freed in any case.
 */
static bool collect_left(struct rf_slice left_members, struct rf_name_table *table,
                         struct left_name **ret_names, size_t *ret_count)
{
    struct rf_cursor cursor = rf_cursor_array(left_members);
    struct left_name *names = cursor.left == 0 ? NULL : calloc(cursor.left, sizeof(*names));
    bool is_complete = names != NULL || cursor.left == 0;
    size_t count = 0;
    struct rf_slice name;
    while (names != NULL && is_complete && rf_cursor_next_raw(&cursor, &name)) {
        names[count].link.name = name;
        if (rf_name_table_find(table, name) == NULL) {
            is_complete = rf_name_table_insert(table, &names[count].link);
            count++;
        }
    }
    *ret_names = names;
    *ret_count = count;
    return is_complete;
}

/*
 * Makes a leave intent of it, one later than the time that was told. Not for members that have left
 * here too: their times would grow by one with every push/pull, up to where a node that returns
 * cannot outbid them.
 */
static void merge_left(struct rf_serf *serf, const struct left_name *left)
{
    const struct rf_member_entry *member = rf_serf_member(serf, left->link.name);
    if (member == NULL || member->status != RF_SERF_LEFT) {
        uint64_t after = left->ltime == UINT64_MAX ? UINT64_MAX : left->ltime + 1;
        (void)rf_serf_leave_intent(serf, after, left->link.name, false);
        /* nothing is rebroadcast as the result of a merge */
    }
}

/*
 * Ours, not serf's: the other knows of a time of ours that is later than our last join intent, so
 * somewhere a leave of ours counts that was made of an old tombstone, and nobody else would ever
 * contradict it.
 */
static bool is_outbid(const struct rf_serf *serf, struct rf_slice name, uint64_t ltime)
{
    const struct rf_member_entry *self = rf_serf_member(serf, rf_swim_self(serf->swim)->link.name);
    return serf->leave_step == RF_LEAVE_NOT && rf_slice_equal(name, self->link.name) &&
           ltime > self->status_ltime && !rf_ltime_is_out_of_range(serf->member_time, ltime);
}

static void merge_intents(struct rf_serf *serf, struct rf_slice status_ltimes,
                          const struct rf_name_table *left_table, const struct left_name *left,
                          size_t left_count)
{
    struct rf_slice name;
    uint64_t ltime;
    struct rf_cursor cursor = rf_cursor_map(status_ltimes);
    while (left_count > 0 && rf_cursor_next_uint(&cursor, &name, &ltime)) {
        struct left_name *entry = (struct left_name *)rf_name_table_find(left_table, name);
        if (entry != NULL) {
            entry->ltime = ltime;
        }
    }
    for (size_t i = 0; i < left_count; i++) {
        merge_left(serf, &left[i]);
    }
    bool has_been_outbid = false;
    cursor = rf_cursor_map(status_ltimes);
    while (rf_cursor_next_uint(&cursor, &name, &ltime)) {
        if (rf_name_table_find(left_table, name) == NULL) {
            has_been_outbid = has_been_outbid || is_outbid(serf, name, ltime);
            (void)rf_serf_join_intent(serf, ltime, name); /* not rebroadcast, as above */
        }
    }
    if (has_been_outbid) {
        serf->stats.refuted_leaves++; /* a push/pull may bring the leave before gossip does */
        rf_serf_announce_join(serf);
    }
}

static void merge_members(struct rf_serf *serf, const struct rf_serf_push_pull *state)
{
    /* Else what the other says would take ten times its size, and seconds. */
    if (rf_cursor_array(state->left_members).left > serf->config.members_max) {
        serf->stats.serf_dropped_limit++;
        return;
    }
    struct rf_name_table table;
    rf_name_table_init(&table, serf->members.seed);
    struct left_name *left = NULL;
    size_t left_count = 0;
    if (collect_left(state->left_members, &table, &left, &left_count)) {
        merge_intents(serf, state->status_ltimes, &table, left, left_count);
    } else { /* half a list, and the others' leaves would count as joins */
        serf->stats.serf_dropped_memory++;
    }
    rf_name_table_fini(&table);
    free(left);
}

static void merge_clock(struct rf_serf *serf, uint64_t *clock, uint64_t ltime)
{
    if (ltime == 0) {
        return;
    }
    if (rf_ltime_is_out_of_range(*clock, ltime - 1)) {
        serf->stats.serf_dropped_out_of_range++;
        return;
    }
    rf_clock_witness(clock, ltime - 1);
}

/* No more than the buffer holds: each is compared with those of its time. */
static void merge_events(struct rf_serf *serf, struct rf_slice encoded)
{
    uint32_t events_left = RF_SERF_EVENT_SLOTS * RF_SERF_SLOT_EVENTS_MAX;
    struct rf_cursor slots = rf_cursor_array(encoded);
    struct rf_serf_event_slot slot;
    while (rf_serf_next_event_slot(&slots, &slot, NULL)) {
        struct rf_cursor events = rf_cursor_array(slot.events);
        struct rf_slice name;
        struct rf_slice payload;
        while (rf_serf_next_event(&events, &name, &payload)) {
            if (events_left == 0) {
                serf->stats.serf_dropped_limit++;
                return;
            }
            events_left--;
            (void)rf_serf_event_new(serf, slot.ltime, name, payload);
        }
    }
}

void rf_serf_merge_state(struct rf_serf *serf, struct rf_slice user_state)
{
    if (user_state.size == 0) {
        return; /* a peer without Serf's state is tolerated */
    }
    struct rf_serf_message message;
    int code = rf_serf_message_decode(user_state, &message);
    if (code < 0 || message.type != RF_SERF_PUSH_PULL) {
        rf_serf_dropped(serf, code < 0 ? code : RF_EUNSUPPORTED);
        return;
    }
    const struct rf_serf_push_pull *state = &message.push_pull;
    merge_clock(serf, &serf->member_time, state->ltime);
    merge_clock(serf, &serf->event_time, state->event_ltime);
    merge_clock(serf, &serf->query_time, state->query_ltime);
    merge_members(serf, state);
    merge_events(serf, state->events);
}

static void put_exchange(struct rf_serf *serf, const struct rf_swim_event *due,
                         struct rf_slice message)
{
    const struct rf_output output = {.type = RF_OUTPUT_EXCHANGE,
                                     .address = due->address,
                                     .bytes = message.data,
                                     .bytes_size = message.size,
                                     .exchange_id = due->exchange_id,
                                     .deadline_ns = due->deadline_ns,
                                     .expect = RF_EXPECT_PUSH_PULL};
    (void)rf_output_put(&serf->out, &output); /* lost: it runs into its deadline */
}

/* A push/pull without nodes and without state. */
static void open_preview(struct rf_serf *serf, const struct rf_swim_event *due)
{
    uint8_t bytes[64];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    int size = rf_push_pull_header_encode(&(struct rf_push_pull_header){0}, &packer);
    RF_ASSERT(size > 0);
    serf->last_preview_id = due->exchange_id;
    put_exchange(serf, due, rf_packer_slice(&packer));
}

void rf_serf_open_push_pull(struct rf_serf *serf, const struct rf_swim_event *due)
{
    if (serf->is_hidden) {
        open_preview(serf, due);
        return;
    }
    uint8_t *bytes = NULL;
    size_t size = 0;
    if (rf_serf_make_push_pull(serf, due->is_join, &bytes, &size) < 0) {
        return; /* it runs into its deadline and is reported then */
    }
    put_exchange(serf, due, rf_slice(bytes, size));
    free(bytes);
}
