/* SPDX-License-Identifier: MIT */
#include "net/protocol/binary/binary.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/ring/inline.h"
#include "net/protocol/binary/lease.h"
#include "net/protocol/binary/operations.h"
#include "net/protocol/binary/watch.h"
#include "net/service/batch.h"
#include "net/service/work.h"

enum {
    KEYS_AT_ONCE = 64,       /* keys per step of MATCH_MANY; their hashes and slots fit in a page */
    INLINE_KEY_MAX = 16,     /* bytes; the code of XXH3 for longer keys needs too many registers */
    TURN_SIZE = 64 * 1024,   /* of work: 30 000 lookups, or two pages */
    REQUEST_WORK_SIZE = 32,  /* of any request but MATCH */
    CACHED_GROUPS_MAX = 256, /* so few groups stay in the CPU cache without prefetching */
};

/* The phase of a peer: what the next input is. */
enum { PREFACE, REQUESTS, NOTHING, REVOKED /* nothing, after the error that is due */ };

static enum answer end_turn(struct run *run)
{
    run->is_turn_over = true;
    return no_space(run, 1);
}

/* Marks the replies from `offset` on as not current. Patching them keeps this off the fast path. */
static void mark_replies(const struct run *run, size_t offset, enum rf_reply_mark mark)
{
    for (uint8_t *frame = run->out + offset; frame < out_at(run);) {
        const struct rf_wire_header header = rf_wire_header_load(frame);
        if (header.status == RF_WIRE_OK) {
            rf_wire_set_status(frame, rf_binary_status_of(mark));
        } else if (header.status == RF_WIRE_NOT_FOUND) { /* a stale registry does not say that */
            rf_wire_set_status(frame, RF_WIRE_NOT_FOUND_ALONE);
        }
        frame += RF_WIRE_HEADER_SIZE + header.payload_size;
    }
}

static void count_requests(const struct run *run, enum rf_method method, enum rf_code code,
                           size_t count)
{
    rf_requests_count(&run->context->counters->requests, RF_VIA_BINARY, method, code, count);
}

/* Compares two names of equal size, faster than a call to memcmp. Both lie within frames, so the 8
 * bytes that end a short name can be loaded safely. */
static inline bool is_same(const uint8_t *a, const uint8_t *b, size_t size)
{
    static_assert(RF_WIRE_HEADER_SIZE >= 8, "8 bytes may be loaded before a name");
    uint64_t differing = rf_load_le64(a + size - 8) ^ rf_load_le64(b + size - 8);
    if (size < 8) {
        return differing >> 8 * (8 - size) == 0;
    }
    for (size_t at = 0; at + 8 < size; at += 8) {
        differing |= rf_load_le64(a + at) ^ rf_load_le64(b + at);
    }
    return differing == 0;
}

static inline bool is_group_of_last(const struct run *run, struct rf_slice name)
{
    return name.size == run->group_name.size && is_same(name.data, run->group_name.data, name.size);
}

/* Finds a group with an owner, once for consecutive lookups in the same group. NULL: the error is
 * in run->found. */
static const struct rf_group *find_group(struct run *run, struct rf_slice name)
{
    if (!is_group_of_last(run, name)) {
        run->group_name = name;
        run->found = rf_service_use(run->context, name, RF_NEED_OWNER);
        struct rf_watcher *watcher = &run->peer->watcher;
        if (RF_UNLIKELY(run->found.unbuilt != NULL) && !watcher->awaits_ring) {
            rf_counter_add(&run->context->counters->ring_misses, 1);
            watcher->ring_since_s = (uint16_t)(run->context->now_ns / RF_S);
        }
        watcher->awaits_ring = run->found.unbuilt != NULL;
    }
    run->mark = rf_reply_mark_of(run->found.state);
    return run->found.group;
}

static struct rf_wire_owner owner_of(const struct rf_member *member)
{
    return (struct rf_wire_owner){.id = rf_slice_text(member->id),
                                  .addr = rf_slice_text(member->addr)};
}

static enum answer reply_no_memory(struct run *run, const struct request *request)
{
    return reply_error(run, &request->header, RF_CODE_UNAVAILABLE,
                       "out of memory; retry on another registry");
}

/* ---- match ---- */

/* Counts `count` consecutive MATCH requests for run->found, the first of which is at `frame`. */
static inline void count_matches(const struct run *run, const uint8_t *frame, size_t count)
{
    const struct rf_service_context *context = run->context;
    const struct rf_group *group = run->found.group;
    rf_service_count(context, group, count);
    for (; group != NULL && count > 0 && !rf_sampler_skip(context->sampler, count, context->now_ns);
         count--) {
        const struct rf_slice payload = rf_slice(frame + RF_WIRE_HEADER_SIZE, rf_load_le32(frame));
        rf_service_sample(context, group, rf_slice_after(payload, 1 + group->name_size));
        frame = payload.data + payload.size;
    }
}

/* The same for the validated keys of a MATCH_MANY. */
static void count_keys(const struct run *run, struct rf_wire_cursor keys)
{
    const struct rf_service_context *context = run->context;
    struct rf_slice key;
    rf_service_count(context, run->found.group, keys.left);
    while (!rf_sampler_skip(context->sampler, keys.left, context->now_ns) &&
           rf_wire_keys_next(&keys, &key)) {
        rf_service_sample(context, run->found.group, key);
    }
}

/* Callers need the attribute `flatten`, or XXH3 is not inlined. */
static inline uint64_t hash_key(const struct rf_placement_spec *spec, const uint8_t *key,
                                size_t size)
{
    return RF_LIKELY(size <= INLINE_KEY_MAX && spec->placement == RF_PLACEMENT_V2)
               ? rf_placement_hash_inline(RF_PLACEMENT_V2, key, size)
               : rf_placement_spec_hash(*spec, key, size);
}

/* Consecutive MATCH requests for one group, run->found. */
struct matches {
    size_t count;
    uint64_t hashes[RF_BINARY_MATCHES_MAX];
    const uint8_t *frames[RF_BINARY_MATCHES_MAX + 1]; /* in the input; then the end of the last */
};

static inline uint32_t request_id_of(const struct matches *matches, size_t i)
{
    return rf_load_le32(matches->frames[i] + 8);
}

/*
 * Parses a batch, hashes its keys and prefetches their lines. The frame at `at` is a valid MATCH
 * for `group`, and the batch ends before the first frame that is incomplete or starts differently.
 */
__attribute__((noinline, flatten)) static void parse_matches(const struct rf_group *group,
                                                             const uint8_t *at, const uint8_t *end,
                                                             struct matches *restrict matches)
{
    const struct rf_ring *ring = group->ring;
    const uint8_t *name = at + RF_WIRE_HEADER_SIZE; /* with its length byte */
    const size_t name_size = 1 + (size_t)name[0];
    const size_t key_offset = RF_WIRE_HEADER_SIZE + name_size;
    size_t count = 0;
    for (; count < RF_BINARY_MATCHES_MAX && (size_t)(end - at) >= key_offset; count++) {
        /* Size, operation, status and reserved bits at once: the last two must be 0. */
        const uint64_t key_size = rf_load_le64(at) - ((uint64_t)RF_WIRE_MATCH << 32 | name_size);
        const uint8_t *key = at + key_offset;
        if (key_size > (size_t)(end - key) || !is_same(at + RF_WIRE_HEADER_SIZE, name, name_size)) {
            break;
        }
        const uint64_t hash = hash_key(&group->spec, key, key_size);
        rf_ring_prefetch(ring, hash);
        matches->hashes[count] = hash;
        matches->frames[count] = at;
        at = key + key_size;
    }
    matches->frames[count] = at;
    matches->count = count;
}

/*
 * Answers from request `i` on, and returns the first one that needs the slow path: its owner is
 * not pre-encoded, or the output is nearly full.
 */
__attribute__((noinline)) static size_t reply_short_owners(struct run *run,
                                                           const struct matches *matches, size_t i)
{
    const struct rf_ring *ring = run->found.group->ring;
    const struct rf_wire_owner_short *const *owners = run->found.group->owners;
    const uint64_t version = rf_group_wire_version(run->found.group);
    const size_t fitting =
        rf_ring_has_table(ring) ? out_space(run) / RF_WIRE_MATCH_REPLY_SHORT_CAPACITY : 0;
    const size_t end = matches->count - i < fitting ? matches->count : i + fitting;
    uint8_t *restrict out = out_at(run);
    for (; i < end; i++) {
        const uint16_t slot = rf_ring_owner_inline(ring, matches->hashes[i]);
        const struct rf_wire_owner_short *owner = rf_wire_short_at(owners, slot);
        if (RF_UNLIKELY(owner->size == 0)) {
            break;
        }
        out += rf_wire_match_reply_short(out, request_id_of(matches, i), version, owner);
    }
    run->written = (size_t)(out - run->out);
    return i;
}

static enum answer reply_owner(struct run *run, uint32_t request_id, const struct rf_member *member)
{
    const struct rf_group *group = run->found.group;
    struct rf_wire_owner owner = owner_of(member);
    size_t size = rf_wire_match_reply_encode(out_at(run), out_space(run), request_id,
                                             rf_group_wire_version(group), &owner);
    return wrote(run, size, RF_WIRE_MATCH_REPLY_SIZE_MAX);
}

/* Answers a MATCH for run->found, together with those that follow it for the same group. */
static enum answer reply_owners(struct run *run, size_t *ret_answered)
{
    const struct rf_group *group = run->found.group;
    struct matches matches;
    const uint8_t *at = run->in + run->consumed;
    /* No frame that ends within this size is too large. */
    const size_t size = rf_size_min(run->in_size - run->consumed, RF_WIRE_REQUEST_SIZE_MAX);
    parse_matches(group, at, at + size, &matches);
    RF_ASSERT(matches.count > 0);
    const size_t parsed_size = (size_t)(matches.frames[matches.count] - at);
    run->work_size += rf_work_of_keys(group, matches.count, parsed_size);
    size_t i = reply_short_owners(run, &matches, 0);
    while (i < matches.count &&
           reply_owner(run, request_id_of(&matches, i),
                       rf_group_slot(group, rf_ring_owner(group->ring, matches.hashes[i]))) ==
               ANSWERED) {
        i = reply_short_owners(run, &matches, i + 1);
    }
    run->consumed = (size_t)(matches.frames[i] - run->in);
    *ret_answered = i;
    count_matches(run, at, i);
    return i == matches.count ? ANSWERED : NO_SPACE;
}

/* Answers a MATCH with a known owner, or if that is NULL with the error in run->found. */
static enum answer reply_one(struct run *run, const struct request *request,
                             const struct rf_member *owner, size_t *ret_answered)
{
    run->work_size += REQUEST_WORK_SIZE;
    const enum answer answer = owner != NULL ? reply_owner(run, request->header.request_id, owner)
                                             : reply_result(run, &request->header, &run->found);
    *ret_answered = answer == ANSWERED;
    count_matches(run, run->in + run->consumed, *ret_answered);
    run->consumed += *ret_answered * (RF_WIRE_HEADER_SIZE + request->header.payload_size);
    return answer;
}

/* Decodes an invalid request again to get the message, like refuse_match_many. */
static enum answer refuse_match(struct run *run, const struct request *request)
{
    struct rf_error err = {0};
    struct rf_wire_match_request match;
    int code =
        rf_wire_match_request_decode(request->payload, request->header.payload_size, &match, &err);
    RF_ASSERT(code == RF_EMALFORMED); /* this closes the connection, so it is not read again */
    const enum answer answer = reply_refused(run, &request->header, code, &err);
    count_requests(run, RF_METHOD_MATCH, run->code, answer != NO_SPACE);
    return answer;
}

/* The MATCH requests that have been looked up ahead, in the order of the input. */
struct ahead {
    size_t next, count;
    struct rf_catalog_match matches[RF_CATALOG_AHEAD_MAX];
};

__attribute__((noinline)) static void look_ahead(const struct run *run, struct ahead *ahead)
{
    size_t at = run->consumed;
    ahead->next = ahead->count = 0;
    while (ahead->count < RF_CATALOG_AHEAD_MAX && run->in_size - at >= RF_WIRE_HEADER_SIZE) {
        const struct rf_wire_header header = rf_wire_header_load(run->in + at);
        struct rf_wire_match_request match;
        at += RF_WIRE_HEADER_SIZE;
        if (header.op != RF_WIRE_MATCH || header.payload_size > run->in_size - at ||
            rf_wire_match_request_decode(run->in + at, header.payload_size, &match, NULL) < 0) {
            break;
        }
        ahead->matches[ahead->count++] =
            (struct rf_catalog_match){.name = match.group, .key = match.key};
        at += header.payload_size;
    }
    rf_catalog_match_ahead(run->context->catalog, ahead->matches, ahead->count);
}

/* The result for the request with this group name, or NULL. Looks ahead if the groups vary. */
static const struct rf_catalog_match *find_ahead(const struct run *run, struct ahead *ahead,
                                                 struct rf_slice name)
{
    while (ahead->next < ahead->count && ahead->matches[ahead->next].name.data != name.data) {
        ahead->next++;
    }
    if (ahead->next == ahead->count && run->context->catalog->groups_count > CACHED_GROUPS_MAX &&
        run->group_name.size > 0 && !is_group_of_last(run, name)) {
        look_ahead(run, ahead);
    }
    return ahead->next < ahead->count ? &ahead->matches[ahead->next] : NULL;
}

static enum answer answer_matches(struct run *run, const struct request *first, struct ahead *ahead)
{
    struct rf_wire_match_request match = {0};
    if (rf_wire_match_request_decode(first->payload, first->header.payload_size, &match, NULL) <
        0) {
        return refuse_match(run, first);
    }
    const struct rf_catalog_match *known = find_ahead(run, ahead, match.group);
    const struct rf_group *group = find_group(run, match.group);
    const struct rf_member *owner = known != NULL && known->group == group ? known->owner : NULL;
    const size_t offset = run->written;
    size_t answered = 0;
    const enum answer answer = group != NULL && owner == NULL
                                   ? reply_owners(run, &answered)
                                   : reply_one(run, first, owner, &answered);
    if (RF_UNLIKELY(run->mark != RF_REPLY_MARK_NONE)) {
        mark_replies(run, offset, run->mark);
    }
    run->answered += answered;
    count_requests(run, RF_METHOD_MATCH, run->found.code, answered);
    if (RF_UNLIKELY(run->context->authorizer != NULL)) {
        rf_count_insecure(run->context, run->peer->token, RF_ACCESS_READ, answered);
    }
    return answer;
}

/* Appends the members in `slots` to an owners reply. False: the output is full. */
static bool add_owners(struct rf_wire_list *list, const struct rf_group *group,
                       const uint16_t *slots, size_t count)
{
    for (size_t done = 0;; done++) {
        done += rf_wire_owners_reply_add_short(list, group->entries, slots + done, count - done);
        if (done == count) {
            return true;
        }
        /* The member is not pre-encoded, or the output is nearly full. */
        struct rf_wire_owner owner = owner_of(rf_group_slot(group, slots[done]));
        if (rf_wire_owners_reply_add(list, &owner) < 0) {
            return false;
        }
    }
}

/* Replies with `count` members of run->found. */
static enum answer reply_slots(struct run *run, const struct request *request,
                               const uint16_t *slots, size_t count)
{
    const struct rf_group *group = run->found.group;
    const size_t need = RF_WIRE_OWNERS_REPLY_SIZE_MAX(count);
    struct rf_wire_list list;
    const int code =
        rf_wire_owners_reply_begin(&list, out_at(run), out_space(run), request->header.op,
                                   request->header.request_id, rf_group_wire_version(group));
    if (code < 0 || !add_owners(&list, group, slots, count)) {
        return no_space(run, need);
    }
    return wrote(run, rf_wire_list_end(&list, false), need);
}

/* Hashes up to KEYS_AT_ONCE keys, and returns their number. Stops at a truncated key. */
__attribute__((noinline, flatten)) static size_t hash_keys(const struct rf_placement_spec *spec,
                                                           struct rf_wire_cursor *keys,
                                                           const uint8_t *end,
                                                           uint64_t hashes[KEYS_AT_ONCE])
{
    struct rf_wire_cursor cursor = *keys; /* a local copy stays in registers */
    struct rf_slice key;
    size_t count = 0;
    while (count < KEYS_AT_ONCE && cursor.left > 0 && rf_wire_keys_take(&cursor, end, &key)) {
        hashes[count++] = hash_key(spec, key.data, key.size);
    }
    *keys = cursor;
    return count;
}

/* Decodes an invalid request again to get the message. The fast path has no rf_error, because
 * clearing one costs more than several lookups. */
static enum answer refuse_match_many(struct run *run, const struct request *request)
{
    struct rf_wire_match_many_request many;
    struct rf_error err = {0};
    int code = rf_wire_match_many_request_decode(request->payload, request->header.payload_size,
                                                 &many, &err);
    RF_ASSERT(code < 0);
    return reply_refused(run, &request->header, code, &err);
}

/* Answers a MATCH_MANY that may take several turns. */
__attribute__((noinline)) static enum answer answer_in_turns(struct run *run,
                                                             const struct request *request,
                                                             struct rf_wire_match_many_request many)
{
    const struct rf_group *group = run->found.group;
    const struct rf_wire_cursor keys = many.keys;
    uint64_t hashes[RF_WIRE_KEYS_MAX];
    for (size_t i = 0; i < many.count; i += KEYS_AT_ONCE) {
        (void)hash_keys(&group->spec, &many.keys, many.keys_end, &hashes[i]);
    }
    if (many.keys.left > 0 || many.keys.at != many.keys_end) {
        return refuse_match_many(run, request);
    }
    struct rf_binary_state *state = rf_binary_state_of(run->peer, run->context);
    if (state == NULL ||
        (state->batch == NULL && (state->batch = calloc(1, sizeof(*state->batch))) == NULL)) {
        return reply_no_memory(run, request);
    }
    struct rf_batch *batch = state->batch;
    if (!rf_batch_continue(batch, &(struct rf_without){.group = group}, hashes, many.count,
                           &run->work_size)) {
        return end_turn(run);
    }
    const enum answer answer = reply_slots(run, request, batch->slots, many.count);
    if (answer == ANSWERED) {
        count_keys(run, keys);
    }
    return answer;
}

static void end_batch(struct rf_peer *peer)
{
    struct rf_binary_state *state = peer->state;
    if (state != NULL) {
        free(state->batch);
        state->batch = NULL;
    }
}

/* Keys are validated, hashed and answered in batches, to hide memory latency. A malformed key
 * discards the output so far. */
static enum answer answer_match_many(struct run *run, const struct request *request)
{
    const uint8_t *payload = request->payload;
    const size_t payload_size = request->header.payload_size;
    struct rf_wire_match_many_request many;
    if (rf_wire_match_many_head_decode(payload, payload_size, &many, NULL) < 0) {
        return refuse_match_many(run, request);
    }
    const struct rf_group *group = find_group(run, many.group);
    if (group == NULL) {
        return rf_wire_match_many_request_decode(payload, payload_size, &many, NULL) < 0
                   ? refuse_match_many(run, request)
                   : reply_result(run, &request->header, &run->found);
    }
    const size_t work_size = rf_work_of_keys(group, many.count, payload_size);
    if (RF_UNLIKELY(work_size > RF_BATCH_WORK_SIZE)) {
        return answer_in_turns(run, request, many);
    }
    run->work_size += work_size;
    const struct rf_wire_cursor keys = many.keys;
    struct rf_wire_list list;
    bool has_space =
        rf_wire_owners_reply_begin(&list, out_at(run), out_space(run), RF_WIRE_MATCH_MANY,
                                   request->header.request_id, rf_group_wire_version(group)) == 0;
    while (many.keys.left > 0) {
        uint64_t hashes[KEYS_AT_ONCE];
        uint16_t slots[KEYS_AT_ONCE];
        size_t count = hash_keys(&group->spec, &many.keys, many.keys_end, hashes);
        if (count == 0) {
            return refuse_match_many(run, request);
        }
        if (has_space) {
            rf_ring_owner_batch(group->ring, hashes, count, slots);
            has_space = add_owners(&list, group, slots, count);
        }
    }
    if (many.keys.at != many.keys_end) {
        return refuse_match_many(run, request);
    }
    size_t need = RF_WIRE_OWNERS_REPLY_SIZE_MAX(many.count);
    if (!has_space) {
        return no_space(run, need);
    }
    count_keys(run, keys);
    return wrote(run, rf_wire_list_end(&list, false), need);
}

static enum answer answer_owners(struct run *run, const struct request *request)
{
    struct rf_wire_owners_request owners;
    struct rf_error err = {0};
    int code = rf_wire_owners_request_decode(request->payload, request->header.payload_size,
                                             &owners, &err);
    if (code < 0) {
        return reply_refused(run, &request->header, code, &err);
    }
    if (run->context->is_busy && owners.count > RF_LIGHT_OWNERS_MAX) {
        return end_turn(run);
    }
    const struct rf_group *group = find_group(run, owners.group);
    if (group == NULL) {
        return reply_result(run, &request->header, &run->found);
    }
    uint16_t slots[RF_WIRE_OWNERS_MAX];
    uint64_t hash = rf_placement_spec_hash(group->spec, owners.key.data, owners.key.size);
    const bool is_across = request->header.op == RF_WIRE_OWNERS_ACROSS_ZONES;
    const size_t count = rf_service_owners(run->context, group, hash, owners.count, is_across,
                                           slots, &run->work_size);
    run->work_size += rf_work_of_keys(group, 1, owners.key.size);
    const enum answer answer =
        count > 0 ? reply_slots(run, request, slots, count) : reply_no_memory(run, request);
    if (answer == ANSWERED) {
        rf_service_count(run->context, group, 1);
        rf_service_sample(run->context, group, owners.key);
    }
    return answer;
}

static enum answer answer_match_with(struct run *run, const struct request *request)
{
    struct rf_wire_match_with_request match;
    struct rf_error err;
    const int code = rf_wire_match_with_request_decode(request->payload,
                                                       request->header.payload_size, &match, &err);
    if (code < 0) {
        return reply_refused(run, &request->header, code, &err);
    }
    const struct rf_group *group = find_group(run, match.group);
    if (group == NULL) {
        return reply_result(run, &request->header, &run->found);
    }
    if (out_space(run) < RF_WIRE_CHOICE_SIZE_MAX) { /* a lookup must be counted only once */
        return no_space(run, RF_WIRE_CHOICE_SIZE_MAX);
    }
    struct rf_choice choice;
    run->work_size += rf_work_of_keys(group, 1, match.key.size);
    if (!rf_service_choose(run->context, group, rf_service_hash(run->context, group, match.key),
                           &match.options, &choice, &run->work_size)) {
        return reply_no_memory(run, request);
    }
    const uint64_t version = rf_group_wire_version(group);
    const struct rf_wire_choice reply = {
        rf_match_options_are_plain(&match.options) ? version : rf_wire_version_number(version),
        owner_of(rf_group_slot(group, choice.slot)), rf_slice_text(choice.zone), choice.is_owner};
    return wrote(
        run, rf_wire_choice_encode(out_at(run), out_space(run), request->header.request_id, &reply),
        RF_WIRE_CHOICE_SIZE_MAX);
}

/* The payload of each operation with RF_ACCESS_READ begins with its group. */
static const struct operation {
    rf_binary_handler *answer;
    enum rf_method method;
    enum rf_access access;
} operations[RF_BINARY_OPERATIONS_COUNT] = {
    [RF_WIRE_NONE] = {rf_binary_answer_unknown, RF_METHOD_UNKNOWN, RF_ACCESS_HEALTH},
    [RF_WIRE_MATCH] = {NULL, RF_METHOD_MATCH, RF_ACCESS_READ}, /* answer_matches takes batches */
    [RF_WIRE_MATCH_MANY] = {answer_match_many, RF_METHOD_MATCH_MANY, RF_ACCESS_READ},
    [RF_WIRE_OWNERS] = {answer_owners, RF_METHOD_OWNERS, RF_ACCESS_READ},
    [RF_WIRE_MEMBERS] = {rf_binary_answer_members, RF_METHOD_MEMBERS, RF_ACCESS_READ},
    [RF_WIRE_GROUPS] = {rf_binary_answer_groups, RF_METHOD_GROUPS, RF_ACCESS_LIST},
    [RF_WIRE_INFO] = {rf_binary_answer_info, RF_METHOD_INFO, RF_ACCESS_MONITOR},
    [RF_WIRE_PING] = {rf_binary_answer_ping, RF_METHOD_PING, RF_ACCESS_HEALTH},
    [RF_WIRE_WATCH] = {rf_binary_answer_watch, RF_METHOD_WATCH, RF_ACCESS_READ},
    [RF_WIRE_REGISTER] = {rf_binary_answer_lease, RF_METHOD_REGISTER, RF_ACCESS_REGISTER},
    [RF_WIRE_DEREGISTER] = {rf_binary_answer_lease, RF_METHOD_DEREGISTER, RF_ACCESS_REGISTER},
    [RF_WIRE_AUTH] = {rf_binary_answer_auth, RF_METHOD_AUTH,
                      RF_ACCESS_HEALTH}, /* it judges the new token */
    [RF_WIRE_GOSSIP] = {rf_binary_answer_gossip, RF_METHOD_GOSSIP, RF_ACCESS_HEALTH},
    [RF_WIRE_REGISTRIES] = {rf_binary_answer_watch, RF_METHOD_WATCH, RF_ACCESS_LIST},
    [RF_WIRE_DEREGISTER_CRASHED] = {rf_binary_answer_lease, RF_METHOD_DEREGISTER,
                                    RF_ACCESS_REGISTER},
    [RF_WIRE_MATCH_WITH] = {answer_match_with, RF_METHOD_MATCH, RF_ACCESS_READ},
    [RF_WIRE_OWNERS_ACROSS_ZONES] = {answer_owners, RF_METHOD_OWNERS, RF_ACCESS_READ},
};

enum rf_access rf_binary_access(enum rf_wire_op op)
{
    return operations[op].access;
}

/* Whether a busy worker answers it at once. */
static bool is_light(const struct rf_wire_header *header)
{
    const uint8_t op = header->op;
    return op == RF_WIRE_REGISTER ||
           (op != RF_WIRE_MEMBERS && op != RF_WIRE_GROUPS && op != RF_WIRE_INFO &&
            header->payload_size <= RF_LIGHT_KEYS_SIZE_MAX);
}

static enum answer answer_one(struct run *run, const struct request *request)
{
    const uint8_t op = request->header.op;
    const struct operation *operation =
        &operations[op < RF_BINARY_OPERATIONS_COUNT ? op : RF_WIRE_NONE];
    const size_t offset = run->written;
    run->code = RF_CODE_OK;
    run->mark = RF_REPLY_MARK_NONE;
    enum answer answer = NO_SPACE;
    if (admit(run, request, operation->access, &answer)) {
        RF_ASSERT(operation->answer != NULL);
        answer = operation->answer(run, request);
        rf_count_insecure(run->context, run->peer->token, operation->access, answer != NO_SPACE);
    }
    run->work_size += REQUEST_WORK_SIZE + (run->written - offset) / 32;
    if (run->mark != RF_REPLY_MARK_NONE) {
        mark_replies(run, offset, run->mark);
    }
    count_requests(run, operation->method, run->code, answer != NO_SPACE && answer != STARTED);
    if (answer == ANSWERED || answer == STARTED) {
        run->answered++;
    }
    if (answer != NO_SPACE) {
        end_batch(run->peer);
        run->consumed += RF_WIRE_HEADER_SIZE + request->header.payload_size;
    }
    return answer == STARTED ? ANSWERED : answer;
}

/* Always closes: after a bad header, the start of the next frame is unknown. */
static enum answer refuse_header(struct run *run, const struct rf_wire_header *header)
{
    struct rf_error err = {0};
    int code = rf_wire_request_header_check(header, &err);
    enum answer answer = reply_refused(run, header, code, &err);
    count_requests(run, RF_METHOD_UNKNOWN, run->code, answer != NO_SPACE);
    return answer == ANSWERED ? CLOSE : answer;
}

static bool must_yield(const struct run *run, const struct rf_wire_header *next)
{
    return run->context->is_busy ? run->work_size >= RF_LIGHT_WORK_SIZE || !is_light(next)
                                 : run->work_size >= TURN_SIZE;
}

/* If not, answer_one refuses the request. */
static bool may_match(const struct run *run, const struct request *request)
{
    struct rf_wire_match_request match;
    return rf_wire_match_request_decode(request->payload, request->header.payload_size, &match,
                                        NULL) < 0 ||
           rf_authorize(run->context, run->peer->token, operations[RF_WIRE_MATCH].access,
                        match.group, NULL) == 0;
}

/* Answers until the input is consumed, the output is full, the turn is over, or the connection must
 * close. */
static enum rf_protocol_status answer_all(struct run *run)
{
    struct ahead ahead; /* too large to clear */
    ahead.next = ahead.count = 0;
    for (;;) {
        size_t left = run->in_size - run->consumed;
        if (left < RF_WIRE_HEADER_SIZE) {
            run->need = RF_WIRE_HEADER_SIZE;
            return RF_PROTOCOL_NEED_INPUT;
        }
        const uint8_t *frame = run->in + run->consumed;
        struct request request = {rf_wire_header_load(frame), frame + RF_WIRE_HEADER_SIZE};
        enum answer answer;
        if (rf_wire_request_header_check(&request.header, NULL) < 0) {
            answer = refuse_header(run, &request.header);
        } else if (left - RF_WIRE_HEADER_SIZE < request.header.payload_size) {
            run->need = RF_WIRE_HEADER_SIZE + request.header.payload_size;
            return RF_PROTOCOL_NEED_INPUT;
        } else if (RF_UNLIKELY(must_yield(run, &request.header))) {
            answer = end_turn(run);
        } else if (request.header.op == RF_WIRE_MATCH &&
                   (RF_LIKELY(run->context->authorizer == NULL) || may_match(run, &request))) {
            answer = answer_matches(run, &request, &ahead);
        } else {
            answer = answer_one(run, &request);
        }
        if (answer != ANSWERED) {
            return answer == CLOSE ? RF_PROTOCOL_CLOSE : RF_PROTOCOL_NEED_OUTPUT;
        }
    }
}

/* Returns whether the preface is complete and valid. */
static bool take_preface(struct run *run, enum rf_protocol_status *ret_status)
{
    struct rf_error err = {0};
    int code = rf_wire_preface_check(run->in, run->in_size, &err);
    if (code == 0) {
        run->peer->watcher.phase = REQUESTS;
        run->consumed = RF_WIRE_PREFACE_SIZE;
        return true;
    }
    if (code == RF_EMORE) {
        run->need = RF_WIRE_PREFACE_SIZE;
        *ret_status = RF_PROTOCOL_NEED_INPUT;
        return false;
    }
    *ret_status = RF_PROTOCOL_CLOSE;
    if (code == RF_EVERSION) {
        const struct rf_wire_header none = {.op = RF_WIRE_NONE};
        if (reply_error(run, &none, RF_CODE_UNIMPLEMENTED, err.text) == NO_SPACE) {
            *ret_status = RF_PROTOCOL_NEED_OUTPUT;
        } else {
            count_requests(run, RF_METHOD_UNKNOWN, run->code, 1);
        }
    }
    return false;
}

/* Ends a connection in the phase REVOKED. */
static enum rf_protocol_status announce_revocation(struct run *run)
{
    const struct rf_wire_header none = {.op = RF_WIRE_NONE};
    struct rf_error err = {0};
    if (rf_authorize(run->context, run->peer->token, RF_ACCESS_LIST, (struct rf_slice){0}, &err) ==
        0) {
        (void)rf_error_set(&err, -EACCES,
                           "the token has lost a grant that a watch or held lease needs; restore "
                           "it in the tokens file of the registries, and send them SIGHUP");
    }
    if (reply_error(run, &none, rf_code_of_error(err.code), err.text) == NO_SPACE) {
        return RF_PROTOCOL_NEED_OUTPUT;
    }
    run->peer->watcher.phase = NOTHING;
    return RF_PROTOCOL_CLOSE;
}

static bool reauthorize(struct rf_peer *peer, const struct rf_service_context *context)
{
    const bool was_valid = rf_token_is_valid(peer->token);
    peer->token = rf_token_after_reload(context, peer->token);
    if (was_valid == rf_token_is_valid(peer->token) &&
        rf_binary_watches_are_authorized(peer, context) &&
        rf_binary_leases_are_authorized(peer, context)) {
        return false;
    }
    rf_watches_end(context->watches, &peer->watcher);
    rf_binary_leases_end(peer);
    peer->watcher.phase = REVOKED;
    return true;
}

static enum rf_protocol_status feed(struct rf_peer *peer, const struct rf_service_context *context,
                                    const uint8_t *in, size_t in_size, uint8_t *out,
                                    size_t out_size, struct rf_protocol_result *ret_result)
{
    struct run run = {.peer = peer,
                      .context = context,
                      .in = in,
                      .in_size = in_size,
                      .out = out,
                      .out_size = out_size};
    enum rf_protocol_status status = RF_PROTOCOL_CLOSE;
    size_t written = 0;
    const bool has_space =
        peer->state == NULL || rf_binary_leases_step(peer, context, out, out_size, &written);
    run.written = written;
    if (!has_space) {
        run.need = RF_WIRE_LEASE_REPLY_SIZE_MAX;
        status = RF_PROTOCOL_NEED_OUTPUT;
    } else if (peer->watcher.phase == REQUESTS ||
               (peer->watcher.phase == PREFACE && take_preface(&run, &status))) {
        status = answer_all(&run);
    } else if (peer->watcher.phase == REVOKED) {
        status = announce_revocation(&run);
    }
    if (status == RF_PROTOCOL_CLOSE) {
        rf_counter_add(&context->counters->connections_closed_malformed,
                       peer->watcher.phase != NOTHING);
        peer->watcher.phase = NOTHING;
        run.consumed = in_size; /* discard the rest */
        run.need = 0;
    }
    RF_ASSERT(run.consumed <= in_size && run.written <= out_size);
    RF_ASSERT(status != RF_PROTOCOL_NEED_OUTPUT || run.is_turn_over || run.awaits_ring ||
              run.need > out_size - run.written); /* guarantees progress */
    *ret_result = (struct rf_protocol_result){.consumed = run.consumed,
                                              .written = run.written,
                                              .answered = run.answered,
                                              .need = run.need,
                                              .work_size = run.work_size,
                                              .is_turn_over = run.is_turn_over};
    if (RF_UNLIKELY(peer->state != NULL) && status != RF_PROTOCOL_CLOSE && !run.is_turn_over) {
        ret_result->deadline_ns = rf_binary_leases_deadline_ns(peer, context->now_ns);
    }
    if (RF_UNLIKELY(run.awaits_ring)) {
        ret_result->is_turn_over = true;
        const uint64_t lease_ns = ret_result->deadline_ns;
        ret_result->deadline_ns =
            rf_earlier(context->now_ns + RF_S, lease_ns != 0 ? lease_ns : UINT64_MAX);
    }
    return status;
}

const struct rf_protocol rf_binary_protocol = {.feed = feed,
                                               .notify = rf_binary_notify,
                                               .finish = rf_binary_finish,
                                               .reauthorize = reauthorize,
                                               .end = rf_binary_leases_end,
                                               .wants_bulk = true};
