/* SPDX-License-Identifier: MIT
 *
 * state.c - encodes and merges Serf's state in a push/pull.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "gossip/serf/private.h"

/* Deviation from Serf, which sends every member that it remembers. After a day of churn most of
 * them are old, and all peers know their end. So each push/pull carries the next so many. */
constexpr int OLD_MEMBERS_MAX = 128;

constexpr int STATE_OVERHEAD_MAX = 512; /* besides the lists: keys, clocks and this node's name */

/* ---- local state ---- */

static uint32_t used_slots(const struct rf_serf *serf)
{
    uint32_t count = 0;
    for (size_t i = 0; i < RF_SERF_EVENT_SLOTS && serf->event_slots != nullptr; i++) {
        count += serf->event_slots[i].first != nullptr;
    }
    return count;
}

static void pack_events(const struct rf_serf *serf, struct rf_packer *packer)
{
    rf_pack_array(packer, used_slots(serf));
    for (size_t i = 0; i < RF_SERF_EVENT_SLOTS && serf->event_slots != nullptr; i++) {
        const struct rf_event_slot *slot = &serf->event_slots[i];
        if (slot->first == nullptr) {
            continue; /* empty slots need not be sent as nil */
        }
        rf_serf_pack_slot_begin(packer, slot->count);
        for (const struct rf_event *event = slot->first; event != nullptr; event = event->next) {
            rf_serf_pack_event(packer, rf_slice(event->bytes, event->name_size),
                               rf_slice(event->bytes + event->name_size, event->payload_size));
        }
        rf_serf_pack_slot_end(packer, slot->ltime);
    }
}

/*
 * Deviation from Serf. The receiver treats this value as the time of a join. For a leaving member
 * it is the time of the leave, which would make the leave intent, still in flight, look stale; the
 * member would then appear to fail. So send one less. A leave that lasts longer than a real one can
 * was derived from an old tombstone: send its time unchanged, so that the member sees and refutes
 * it.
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

/* Iterates over the members of the next push/pull. Start with a zeroed cursor. */
struct sent_cursor {
    const struct rf_list_link *link;
    size_t count;
};

static size_t old_sent_count(const struct rf_serf *serf)
{
    return MIN(serf->old_count, OLD_MEMBERS_MAX);
}

static const struct rf_member_entry *next_sent(const struct rf_serf *serf,
                                               struct sent_cursor *cursor)
{
    const size_t old_count = old_sent_count(serf);
    if (cursor->count == old_count) {
        cursor->link = serf->recent_members.first;
    } else {
        cursor->link = cursor->count == 0 ? serf->old_members.first : cursor->link->next;
    }
    cursor->count++;
    return RF_LIST_ITEM(cursor->link, const struct rf_member_entry, by_age);
}

static void rotate_old_members(struct rf_serf *serf)
{
    for (size_t i = old_sent_count(serf); i > 0; i--) {
        struct rf_list_link *link = serf->old_members.first;
        rf_list_remove(&serf->old_members, link);
        rf_list_append(&serf->old_members, link);
    }
}

/* Deviation from Serf: a left member that has since sent a join intent is not listed as left. The
 * receiver would infer a leave after the join, and keep the member in status leaving for good. */
static void pack_left_members(const struct rf_serf *serf, struct rf_packer *packer)
{
    const struct rf_member_entry *member;
    uint32_t count = 0;
    for (struct sent_cursor cursor = {}; (member = next_sent(serf, &cursor)) != nullptr;) {
        count += rf_member_entry_has_left(member);
    }
    rf_pack_array(packer, count);
    for (struct sent_cursor cursor = {}; (member = next_sent(serf, &cursor)) != nullptr;) {
        if (rf_member_entry_has_left(member)) {
            rf_pack_raw(packer, member->link.name);
        }
    }
}

static void pack_status_ltimes(const struct rf_serf *serf, struct rf_packer *packer)
{
    const size_t recent_count = serf->members.table.count - serf->old_count;
    rf_pack_map(packer, (uint32_t)(old_sent_count(serf) + recent_count));
    const struct rf_member_entry *member;
    for (struct sent_cursor cursor = {}; (member = next_sent(serf, &cursor)) != nullptr;) {
        rf_pack_raw(packer, member->link.name);
        rf_pack_uint(packer, status_ltime_to_send(serf, member));
    }
}

/* Appends one list, and returns its bytes. */
static struct rf_slice pack_list(const struct rf_serf *serf, struct rf_packer *packer,
                                 void (*pack)(const struct rf_serf *serf, struct rf_packer *packer))
{
    const size_t start = packer->size;
    pack(serf, packer);
    return rf_slice_after(rf_packer_slice(packer), start);
}

/* Appends the three lists, and then the state that contains them. Returns the state's bytes. */
static struct rf_slice pack_state(const struct rf_serf *serf, struct rf_packer *packer)
{
    const struct rf_node *self = rf_swim_self(serf->swim);
    struct rf_serf_message message = {
        .type = RF_SERF_PUSH_PULL,
        .push_pull = {.ltime = serf->member_time,
                      .event_ltime = serf->event_time,
                      .query_ltime = serf->query_time,
                      .registry = rf_node_is_peer(self) ? self->link.name : rf_slice(nullptr, 0)}};
    message.push_pull.events = pack_list(serf, packer, pack_events);
    message.push_pull.left_members = pack_list(serf, packer, pack_left_members);
    message.push_pull.status_ltimes = pack_list(serf, packer, pack_status_ltimes);
    const size_t start = packer->size;
    const int size = rf_serf_message_encode(&message, packer);
    RF_ASSERT(size > 0);
    return rf_slice_after(rf_packer_slice(packer), start);
}

/* Each part is encoded twice: once to measure it, then into a buffer of that size. */
int rf_serf_make_push_pull(struct rf_serf *serf, bool join, uint8_t **ret_bytes, size_t *ret_size)
{
    struct rf_packer counter = rf_packer_counting();
    pack_events(serf, &counter);
    pack_left_members(serf, &counter);
    pack_status_ltimes(serf, &counter);
    const size_t state_size_max = counter.size + STATE_OVERHEAD_MAX;
    if (state_size_max > RF_USER_STATE_SIZE_MAX) {
        serf->stats.serf_dropped_limit++;
        return RF_ELIMIT;
    }
    uint8_t *buffer = malloc(counter.size + state_size_max);
    if (buffer == nullptr) {
        goto fail;
    }
    struct rf_packer packer = rf_packer(buffer, counter.size + state_size_max);
    const struct rf_slice state = pack_state(serf, &packer);

    counter = rf_packer_counting();
    const int code = rf_swim_state_encode(serf->swim, join, state, &counter);
    RF_ASSERT(code > 0);
    uint8_t *bytes = malloc((size_t)code);
    if (bytes == nullptr) {
        goto fail;
    }
    struct rf_packer message = rf_packer(bytes, (size_t)code);
    int size = rf_swim_state_encode(serf->swim, join, state, &message);
    RF_ASSERT(size == code);
    free(buffer);
    rotate_old_members(serf);
    *ret_bytes = bytes;
    *ret_size = (size_t)size;
    return 0;
fail:
    free(buffer);
    serf->stats.serf_dropped_memory++;
    return -ENOMEM;
}

/* ---- remote state ---- */

struct left_name {
    struct rf_name_link link; /* must be first */
    uint64_t ltime;
};

/* Indexes the peer's list of left members, which is consulted for each entry of its time table;
 * both may be long. Returns false if out of memory. The caller frees *ret_names in either case. */
static bool collect_left(struct rf_slice left_members, struct rf_name_table *table,
                         struct left_name **ret_names, size_t *ret_count)
{
    struct rf_cursor cursor = rf_cursor_array(left_members);
    struct left_name *names = cursor.left == 0 ? nullptr : calloc(cursor.left, sizeof(*names));
    bool is_complete = names != nullptr || cursor.left == 0;
    size_t count = 0;
    struct rf_slice name;
    while (names != nullptr && is_complete && rf_cursor_next_raw(&cursor, &name)) {
        names[count].link.name = name;
        if (rf_name_table_find(table, name) == nullptr) {
            is_complete = rf_name_table_insert(table, &names[count].link);
            count++;
        }
    }
    *ret_names = names;
    *ret_count = count;
    return is_complete;
}

/* Applies a leave intent one tick after the reported time. Members that have already left here are
 * skipped: their times would grow with each push/pull, until a returning node could not exceed
 * them. */
static void merge_left(struct rf_serf *serf, const struct left_name *left)
{
    const struct rf_member_entry *member = rf_serf_member(serf, left->link.name);
    if (member == nullptr || member->status != RF_SERF_LEFT) {
        uint64_t after = left->ltime == UINT64_MAX ? UINT64_MAX : left->ltime + 1;
        (void)rf_serf_leave_intent(serf, after, left->link.name, false);
        /* a merge rebroadcasts nothing */
    }
}

/* Not in Serf. Returns true if the peer holds a time for us that is later than our last join
 * intent. Some node then has a leave derived from an old tombstone, which only we can refute. */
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
        if (entry != nullptr) {
            entry->ltime = ltime;
        }
    }
    for (size_t i = 0; i < left_count; i++) {
        merge_left(serf, &left[i]);
    }
    bool has_been_outbid = false;
    cursor = rf_cursor_map(status_ltimes);
    while (rf_cursor_next_uint(&cursor, &name, &ltime)) {
        if (rf_name_table_find(left_table, name) == nullptr) {
            has_been_outbid = has_been_outbid || is_outbid(serf, name, ltime);
            (void)rf_serf_join_intent(serf, ltime, name); /* not rebroadcast */
        }
    }
    if (has_been_outbid) {
        serf->stats.refuted_leaves++; /* a push/pull may deliver the leave before gossip does */
        rf_serf_announce_join(serf);
    }
}

static void merge_members(struct rf_serf *serf, const struct rf_serf_push_pull *state)
{
    /* Bound the memory and time that the index takes. */
    if (rf_cursor_array(state->left_members).left > serf->config.members_max) {
        serf->stats.serf_dropped_limit++;
        return;
    }
    struct rf_name_table table;
    rf_name_table_init(&table, serf->members.seed);
    struct left_name *left = nullptr;
    size_t left_count = 0;
    if (collect_left(state->left_members, &table, &left, &left_count)) {
        merge_intents(serf, state->status_ltimes, &table, left, left_count);
    } else { /* with a partial list, leaves would count as joins */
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

/* Merges no more events than the buffer holds, since each is compared with those in its slot. */
static void merge_events(struct rf_serf *serf, struct rf_slice encoded)
{
    uint32_t events_left = RF_SERF_EVENT_SLOTS * RF_SERF_SLOT_EVENTS_MAX;
    struct rf_cursor slots = rf_cursor_array(encoded);
    struct rf_serf_event_slot slot;
    while (rf_serf_next_event_slot(&slots, &slot, nullptr)) {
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
        return; /* tolerate a peer without Serf state */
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
                                     .expect =
                                         due->name.size > 0 ? RF_EXPECT_ACK : RF_EXPECT_PUSH_PULL};
    (void)rf_output_put(&serf->out, &output); /* if lost, the exchange times out */
}

/* Sends a push/pull without nodes or state. */
static void open_preview(struct rf_serf *serf, const struct rf_swim_event *due)
{
    uint8_t bytes[64];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    int size = rf_push_pull_header_encode(&(struct rf_push_pull_header){}, &packer);
    RF_ASSERT(size > 0);
    put_exchange(serf, due, rf_packer_slice(&packer));
}

/* Sends a ping, which only the expected node acknowledges. */
static void open_name_check(struct rf_serf *serf, const struct rf_swim_event *due)
{
    uint8_t bytes[RF_GOSSIP_NAME_SIZE_MAX + 64];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    const struct rf_message ping = {.type = RF_MESSAGE_PING, .ping = {.node = due->name}};
    int size = rf_message_encode(&ping, &packer);
    RF_ASSERT(size > 0);
    put_exchange(serf, due, rf_packer_slice(&packer));
}

void rf_serf_open_push_pull(struct rf_serf *serf, const struct rf_swim_event *due)
{
    if (due->name.size > 0) {
        open_name_check(serf, due);
        return;
    }
    struct rf_swim_exchange *exchange = rf_swim_exchange_find(serf->swim, due->exchange_id);
    if (exchange != nullptr &&
        (serf->is_hidden || (serf->previews_joins && exchange->purpose == RF_EXCHANGE_JOIN &&
                             !exchange->follows_preview))) {
        exchange->is_preview = true;
        open_preview(serf, due);
        return;
    }
    uint8_t *bytes = nullptr;
    size_t size = 0;
    if (rf_serf_make_push_pull(serf, due->is_join, &bytes, &size) < 0) {
        return; /* the exchange times out, and is reported then */
    }
    put_exchange(serf, due, rf_slice(bytes, size));
    free(bytes);
}
