/* SPDX-License-Identifier: MIT */
#include "net/protocol/binary/lookups.h"

#include <stdlib.h>

#include "core/ring/inline.h"
#include "net/protocol/binary/lease.h"
#include "net/service/batch.h"
#include "net/service/pipeline.h"

/* keys per step of MATCH_MANY; their hashes and slots fit in a page */
constexpr int KEYS_AT_ONCE = 64;

/* Compares two names of equal size, faster than a call to memcmp. Both lie within frames, so the 8
 * bytes that end a short name can be loaded safely. */
static inline bool is_same(const uint8_t *a, const uint8_t *b, size_t size)
{
    static_assert(RF_WIRE_HEADER_SIZE >= 8, "8 bytes may be loaded before a name");
    if (size >= 8) {
        return rf_words_equal(a, b, size);
    }
    const uint64_t differing = rf_load_le64(a + size - 8) ^ rf_load_le64(b + size - 8);
    return differing >> 8 * (8 - size) == 0;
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
        struct rf_client_state *client_state = &run->peer->client_state;
        if (RF_UNLIKELY(run->found.unbuilt != nullptr) && !client_state->awaits_ring) {
            rf_counter_add(&run->context->counters->ring_misses, 1);
            client_state->ring_since_s = (uint16_t)(run->context->now_ns / RF_S);
        }
        client_state->awaits_ring = run->found.unbuilt != nullptr;
    }
    run->mark = rf_reply_mark_of(run->found.state);
    return run->found.group;
}

/* The end of the input that one batch may take. No frame that ends by then is too large. */
static const uint8_t *batch_end(const struct run *run)
{
    return run->in + rf_size_min(run->in_size, run->consumed + RF_WIRE_REQUEST_SIZE_MAX);
}

static inline bool may_read(const struct run *run, struct rf_slice group)
{
    return RF_LIKELY(run->context->authorizer == nullptr) ||
           rf_authorize(run->context, run->peer->token, RF_ACCESS_READ, group, nullptr) == 0;
}

/* Records lookups that were authorized and answered without answer_one (binary.c). */
static void count_answered(struct run *run, size_t count)
{
    run->answered += count;
    if (RF_UNLIKELY(run->context->authorizer != nullptr) && count > 0) {
        rf_note_access(&run->peer->client_state, run->peer->token, RF_ACCESS_READ);
        rf_count_insecure(run->context, run->peer->token, RF_ACCESS_READ, count);
    }
}

/* ---- replies ---- */

/* It prefers the pre-encoded owner, which saves three dependent cache misses. */
static struct rf_wire_owner owner_in(const struct rf_group *group, uint16_t slot)
{
    const struct rf_wire_owner_short *encoded = rf_wire_short_at(group->owners, slot);
    if (RF_LIKELY(encoded->size > 0)) {
        return rf_wire_owner_of_short(encoded);
    }
    const struct rf_member *member = rf_group_slot(group, slot);
    return (struct rf_wire_owner){.id = rf_slice_text(member->id),
                                  .addr = rf_slice_text(member->addr)};
}

static enum answer reply_no_memory(struct run *run, const struct request *request)
{
    return reply_error(run, &request->header, RF_CODE_UNAVAILABLE,
                       "out of memory; retry on another registry");
}

static enum answer reply_owner(struct run *run, uint32_t request_id, const struct rf_group *group,
                               uint16_t slot)
{
    const uint64_t version = rf_group_wire_version(group);
    const struct rf_wire_owner owner = owner_in(group, slot);
    const size_t size =
        rf_wire_match_reply_encode(out_at(run), out_space(run), request_id, version, &owner);
    return wrote(run, size, RF_WIRE_MATCH_REPLY_SIZE_MAX);
}

/* Appends the members in `slots` to an owners reply. False: the output is full. */
static bool add_owners(struct rf_wire_list *list, const struct rf_group *group,
                       const uint16_t *slots, size_t count)
{
    for (size_t done = 0;; done++) {
        done += rf_wire_owners_reply_add_short(list, group->owners, slots + done, count - done);
        if (done == count) {
            return true;
        }
        /* The member is not pre-encoded, or the output is nearly full. */
        struct rf_wire_owner owner = owner_in(group, slots[done]);
        if (rf_wire_owners_reply_add(list, &owner) < 0) {
            return false;
        }
    }
}

/* Replies with `count` members of the group. */
static enum answer reply_slots(struct run *run, const struct request *request,
                               const struct rf_group *group, const uint16_t *slots, size_t count)
{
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

/* ---- consecutive MATCH requests for one group that has a table ---- */

/* Counts `count` consecutive MATCH requests for run->found, the first of which is at `frame`. */
static inline void count_matches(const struct run *run, const uint8_t *frame, size_t count)
{
    const struct rf_service_context *context = run->context;
    const struct rf_group *group = run->found.group;
    rf_service_count(context, group, count);
    for (; count > 0 && !rf_sampler_skip(context->sampler, count, context->now_ns); count--) {
        const struct rf_slice payload = rf_slice(frame + RF_WIRE_HEADER_SIZE, rf_load_le32(frame));
        rf_service_sample(context, group, rf_slice_after(payload, 1 + group->name_size));
        frame = payload.data + payload.size;
    }
}

/* Consecutive MATCH requests for one group, run->found. */
struct matches {
    size_t count;
    uint64_t hashes[RF_PIPELINE_MAX];
    const uint8_t *frames[RF_PIPELINE_MAX + 1]; /* in the input; then the end of the last */
};

static inline uint32_t request_id_of(const struct matches *matches, size_t i)
{
    return rf_load_le32(matches->frames[i] + 8); /* see rf_wire_header_load */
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
    for (; count < RF_PIPELINE_MAX && (size_t)(end - at) >= key_offset; count++) {
        /* One load covers the payload size, operation, status and reserved bits. Unless this is a
         * MATCH with 0 in the last two, the difference is so large that the check below fails. */
        const uint64_t key_size = rf_load_le64(at) - ((uint64_t)RF_WIRE_MATCH << 32 | name_size);
        const uint8_t *key = at + key_offset;
        if (key_size > (size_t)(end - key) || !is_same(at + RF_WIRE_HEADER_SIZE, name, name_size)) {
            break;
        }
        const uint64_t hash = rf_placement_spec_hash_short(&group->spec, key, key_size);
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
    const size_t fitting = out_space(run) / RF_WIRE_MATCH_REPLY_SHORT_CAPACITY;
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

/* Answers a MATCH for run->found, together with those that follow it for the same group. */
static enum answer answer_by_table(struct run *run)
{
    const struct rf_group *group = run->found.group;
    struct matches matches;
    const uint8_t *at = run->in + run->consumed;
    const size_t offset = run->written;
    parse_matches(group, at, batch_end(run), &matches);
    RF_ASSERT(matches.count > 0);
    const size_t parsed_size = (size_t)(matches.frames[matches.count] - at);
    run->work += rf_work_of_keys(group, matches.count, parsed_size);
    size_t i = reply_short_owners(run, &matches, 0);
    while (i < matches.count &&
           reply_owner(run, request_id_of(&matches, i), group,
                       rf_ring_owner(group->ring, matches.hashes[i])) == ANSWERED) {
        i = reply_short_owners(run, &matches, i + 1);
    }
    run->consumed = (size_t)(matches.frames[i] - run->in);
    if (RF_UNLIKELY(run->mark != RF_REPLY_MARK_NONE)) {
        mark_replies(run, offset, run->mark);
    }
    count_answered(run, i);
    count_requests(run, RF_METHOD_MATCH, RF_CODE_OK, i);
    count_matches(run, at, i);
    return i == matches.count ? ANSWERED : NO_SPACE;
}

/*
 * Returns whether `first` is a valid and authorized MATCH for a group with a table, and no other
 * group follows it directly. If so, that group is in run->found.
 */
static bool find_group_with_table(struct run *run, const struct request *first)
{
    struct rf_wire_match_request match = {};
    if (first->header.op != RF_WIRE_MATCH ||
        rf_wire_match_request_decode(first->payload, first->header.payload_size, &match, nullptr) <
            0) {
        return false;
    }
    const uint8_t *next = first->payload + first->header.payload_size;
    const size_t name_size = 1 + match.group.size; /* with its length byte */
    const bool has_next =
        (size_t)(run->in + run->in_size - next) >= RF_WIRE_HEADER_SIZE + name_size;
    if (has_next && !is_same(next + RF_WIRE_HEADER_SIZE, first->payload, name_size)) {
        return false;
    }
    const struct rf_group *group =
        may_read(run, match.group) ? find_group(run, match.group) : nullptr;
    return group != nullptr && rf_ring_has_table_inline(group->ring);
}

/* ---- single keys in any groups ---- */

/* The parts of a lookup's request that only its reply needs. */
struct lookup_request {
    struct request frame;
    struct rf_match_options options; /* only for MATCH_WITH */
    size_t owners_count;
};

/* Decodes request->frame. Errors: those of the operation's decoder; `err` may be NULL. */
__attribute__((always_inline)) static inline int decode_lookup(struct lookup_request *request,
                                                               struct rf_slice *ret_group,
                                                               struct rf_lookup *ret_lookup,
                                                               struct rf_error *err)
{
    const uint8_t op = request->frame.header.op;
    const uint8_t *payload = request->frame.payload;
    const size_t size = request->frame.header.payload_size;
    request->owners_count = 1;
    ret_lookup->is_in_zone = false;
    if (RF_LIKELY(op == RF_WIRE_MATCH)) {
        struct rf_wire_match_request match = {};
        const int code = rf_wire_match_request_decode(payload, size, &match, err);
        *ret_group = match.group;
        ret_lookup->key = match.key;
        ret_lookup->slots_count = 1;
        return code;
    }
    if (op == RF_WIRE_MATCH_WITH) {
        struct rf_wire_match_with_request match = {};
        const int code = rf_wire_match_with_request_decode(payload, size, &match, err);
        request->options = match.options;
        *ret_group = match.group;
        ret_lookup->key = match.key;
        ret_lookup->slots_count = 0;
        ret_lookup->is_in_zone = match.options.zone.size > 0;
        return code;
    }
    struct rf_wire_owners_request owners = {};
    const int code = rf_wire_owners_request_decode(payload, size, &owners, err);
    const bool is_simple = op == RF_WIRE_OWNERS && owners.count <= RF_PIPELINE_OWNERS_MAX;
    request->owners_count = owners.count;
    *ret_group = owners.group;
    ret_lookup->key = owners.key;
    ret_lookup->slots_count = is_simple ? owners.count : 0;
    return code;
}

/*
 * Fills the pipeline with the complete lookups that are next in the input, as far as the output
 * probably has room and a busy worker answers them. An invalid or forbidden lookup gets an empty
 * name, so nothing of its group is read.
 */
__attribute__((noinline)) static void parse_lookups(const struct run *run,
                                                    struct lookup_request requests[RF_PIPELINE_MAX],
                                                    struct rf_pipeline *pipeline)
{
    const uint8_t *at = run->in + run->consumed;
    const uint8_t *end = batch_end(run);
    const bool is_busy = run->context->is_busy;
    const size_t count_max =
        rf_size_min(RF_PIPELINE_MAX, 1 + out_space(run) / RF_WIRE_MATCH_REPLY_SHORT_CAPACITY);
    size_t count = 0;
    for (; count < count_max && end - at >= RF_WIRE_HEADER_SIZE; count++) {
        struct lookup_request *request = &requests[count];
        const struct rf_wire_header *header = &request->frame.header;
        request->frame = (struct request){rf_wire_header_load(at), at + RF_WIRE_HEADER_SIZE};
        at += RF_WIRE_HEADER_SIZE;
        if (!rf_binary_is_lookup(header->op) || header->payload_size > (size_t)(end - at) ||
            rf_wire_request_header_check(header, nullptr) < 0) {
            break;
        }
        at += header->payload_size;
        struct rf_slice *name = &pipeline->names[count];
        const int code = decode_lookup(request, name, &pipeline->lookups[count], nullptr);
        if (RF_UNLIKELY(is_busy) &&
            (!is_light(header) || request->owners_count > RF_LIGHT_OWNERS_MAX)) {
            break;
        }
        if (RF_UNLIKELY(code < 0 || !may_read(run, *name))) {
            *name = rf_slice("", 0);
        }
    }
    pipeline->count = count;
}

enum answer rf_binary_fail_lookup(struct run *run, const struct request *request)
{
    struct lookup_request decoded = {.frame = *request};
    struct rf_slice name;
    struct rf_lookup lookup;
    struct rf_error err; /* not cleared, which would cost more than a lookup */
    const int code = decode_lookup(&decoded, &name, &lookup, &err);
    if (code < 0) {
        return reply_refused(run, &request->header, code, &err);
    }
    const struct rf_group *group = find_group(run, name);
    RF_ASSERT(group == nullptr);
    const enum answer answer = reply_result(run, &request->header, &run->found);
    if (answer == ANSWERED && request->header.op == RF_WIRE_MATCH) {
        rf_service_count(run->context, nullptr, 1);
    }
    return answer;
}

static enum answer reply_owners(struct run *run, const struct lookup_request *request,
                                const struct rf_group *group, const struct rf_lookup *lookup)
{
    if (lookup->slots_count > 0) {
        return reply_slots(run, &request->frame, group, lookup->slots, lookup->slots_count);
    }
    uint16_t slots[RF_WIRE_OWNERS_MAX];
    const bool is_across = request->frame.header.op == RF_WIRE_OWNERS_ACROSS_ZONES;
    const size_t count = rf_service_owners(run->context, group, lookup->hash, request->owners_count,
                                           is_across, slots, &run->work);
    return count > 0 ? reply_slots(run, &request->frame, group, slots, count)
                     : reply_no_memory(run, &request->frame);
}

static enum answer reply_choice(struct run *run, const struct lookup_request *request,
                                const struct rf_group *group, uint64_t hash)
{
    if (out_space(run) < RF_WIRE_CHOICE_SIZE_MAX) { /* a lookup must be counted only once */
        return no_space(run, RF_WIRE_CHOICE_SIZE_MAX);
    }
    struct rf_choice choice;
    if (!rf_service_choose(run->context, group, hash, &request->options, &choice, &run->work)) {
        return reply_no_memory(run, &request->frame);
    }
    const uint64_t version = rf_group_wire_version(group);
    const struct rf_wire_choice reply = {
        rf_match_options_are_plain(&request->options) ? version : rf_wire_version_number(version),
        owner_in(group, choice.slot), rf_slice_text(choice.zone), choice.is_owner};
    const size_t size = rf_wire_choice_encode(out_at(run), out_space(run),
                                              request->frame.header.request_id, &reply);
    return wrote(run, size, RF_WIRE_CHOICE_SIZE_MAX);
}

/* Answers, counts and consumes a lookup for which the pipeline has found a group. */
static enum answer answer_found(struct run *run, const struct lookup_request *request,
                                const struct rf_group *group, const struct rf_lookup *lookup)
{
    const struct rf_wire_header *header = &request->frame.header;
    const size_t offset = run->written;
    enum answer answer;
    if (header->op == RF_WIRE_MATCH) {
        answer = reply_owner(run, header->request_id, group, lookup->slots[0]);
        count_requests(run, RF_METHOD_MATCH, RF_CODE_OK, answer == ANSWERED);
    } else {
        const bool is_choice = header->op == RF_WIRE_MATCH_WITH;
        run->code = RF_CODE_OK;
        answer = is_choice ? reply_choice(run, request, group, lookup->hash)
                           : reply_owners(run, request, group, lookup);
        run->work += REQUEST_WORK_SIZE + (run->written - offset) / 32;
        count_requests(run, is_choice ? RF_METHOD_MATCH : RF_METHOD_OWNERS, run->code,
                       answer == ANSWERED);
    }
    if (RF_UNLIKELY(answer != ANSWERED)) {
        return answer;
    }
    if (RF_UNLIKELY(lookup->mark != RF_REPLY_MARK_NONE)) {
        mark_replies(run, offset, lookup->mark);
    }
    if (RF_UNLIKELY(run->peer->client_state.awaits_ring)) {
        /* The next lookup without a ring starts a new wait. */
        run->peer->client_state.awaits_ring = false;
        run->group_name = (struct rf_slice){};
    }
    run->consumed += RF_WIRE_HEADER_SIZE + header->payload_size;
    rf_service_count(run->context, group, 1);
    rf_service_sample(run->context, group, lookup->key);
    return ANSWERED;
}

/*
 * Does the work of answer_found for the usual lookups from `first` on, with its state in registers.
 * Those are MATCH requests in a current group whose owner is pre-encoded. Returns their number.
 */
__attribute__((noinline)) static size_t answer_usual(struct run *run,
                                                     const struct lookup_request *requests,
                                                     const struct rf_pipeline *pipeline,
                                                     size_t first)
{
    const struct rf_service_context *context = run->context;
    const size_t end =
        rf_size_min(pipeline->count, first + out_space(run) / RF_WIRE_MATCH_REPLY_SHORT_CAPACITY);
    const size_t work_max = turn_size(run);
    /* `sequence + i` is the count of keys matched up to lookup i, by which lookups are sampled. */
    const uint64_t sequence = rf_counter_get(&context->counters->keys_matched) - first + 1;
    size_t work = run->work;
    uint8_t *out = out_at(run);
    size_t i = first;
    for (; i < end && work < work_max; i++) {
        const struct rf_wire_header *header = &requests[i].frame.header;
        const struct rf_group *group = pipeline->groups[i];
        const struct rf_lookup *lookup = &pipeline->lookups[i];
        if (RF_UNLIKELY(group == nullptr || header->op != RF_WIRE_MATCH ||
                        lookup->mark != RF_REPLY_MARK_NONE || lookup->owner->size == 0)) {
            break;
        }
        out += rf_wire_match_reply_short(out, header->request_id, rf_group_wire_version(group),
                                         lookup->owner);
        work += lookup->work;
        rf_group_count_lookups(group, 1, sequence + i, context->now_ns);
        rf_service_sample(context, group, lookup->key);
    }
    if (i > first) {
        const struct request *last = &requests[i - 1].frame;
        run->consumed = (size_t)(last->payload + last->header.payload_size - run->in);
        run->written = (size_t)(out - run->out);
        run->work = work;
        rf_counter_add(&context->counters->keys_matched, i - first);
        count_requests(run, RF_METHOD_MATCH, RF_CODE_OK, i - first);
    }
    return i - first;
}

__attribute__((noinline)) static enum answer answer_by_pipeline(struct run *run,
                                                                rf_binary_handler *dispatch)
{
    struct lookup_request requests[RF_PIPELINE_MAX];
    struct rf_pipeline pipeline; /* too large to clear */
    parse_lookups(run, requests, &pipeline);
    if (pipeline.count == 0) { /* The first lookup is too costly for a busy worker. */
        return end_turn(run);
    }
    const size_t work_max = turn_size(run);
    rf_pipeline_run(&pipeline, run->context, work_max - run->work);
    enum answer answer = ANSWERED;
    size_t found_count = 0;
    size_t i = 0;
    while (i < pipeline.count && answer == ANSWERED && run->work < work_max) {
        const bool may_be_usual =
            requests[i].frame.header.op == RF_WIRE_MATCH && !run->peer->client_state.awaits_ring;
        const size_t usual_count = may_be_usual ? answer_usual(run, requests, &pipeline, i) : 0;
        if (usual_count > 0) {
            found_count += usual_count;
            i += usual_count;
            continue;
        }
        run->work += pipeline.lookups[i].work;
        if (RF_LIKELY(pipeline.groups[i] != nullptr)) {
            answer = answer_found(run, &requests[i], pipeline.groups[i], &pipeline.lookups[i]);
            found_count += answer == ANSWERED;
        } else {
            answer = dispatch(run, &requests[i].frame);
        }
        i++;
    }
    for (; i < pipeline.count; i++) { /* These got no reply, but their work has been done. */
        run->work += pipeline.lookups[i].work;
    }
    count_answered(run, found_count);
    return answer;
}

enum answer rf_binary_answer_lookups(struct run *run, const struct request *first,
                                     rf_binary_handler *dispatch)
{
    return find_group_with_table(run, first) ? answer_by_table(run)
                                             : answer_by_pipeline(run, dispatch);
}

/* ---- MATCH_MANY ---- */

/* Counts the validated keys of a request for run->found. */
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
        hashes[count++] = rf_placement_spec_hash_short(spec, key.data, key.size);
    }
    *keys = cursor;
    return count;
}

/* Decodes an invalid request again to get the message. The fast path has no rf_error, because
 * clearing one costs more than several lookups. */
static enum answer refuse_match_many(struct run *run, const struct request *request)
{
    struct rf_wire_match_many_request many;
    struct rf_error err = {};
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
    if (state == nullptr ||
        (state->batch == nullptr && (state->batch = calloc(1, sizeof(*state->batch))) == nullptr)) {
        return reply_no_memory(run, request);
    }
    struct rf_batch *batch = state->batch;
    if (!rf_batch_continue(batch, &(struct rf_without){.group = group}, hashes, many.count,
                           &run->work)) {
        return end_turn(run);
    }
    const enum answer answer = reply_slots(run, request, group, batch->slots, many.count);
    if (answer == ANSWERED) {
        count_keys(run, keys);
    }
    return answer;
}

/* Keys are validated, hashed and answered in batches, to hide memory latency. A malformed key
 * discards the output so far. */
enum answer rf_binary_answer_match_many(struct run *run, const struct request *request)
{
    const uint8_t *payload = request->payload;
    const size_t payload_size = request->header.payload_size;
    struct rf_wire_match_many_request many;
    if (rf_wire_match_many_head_decode(payload, payload_size, &many, nullptr) < 0) {
        return refuse_match_many(run, request);
    }
    const struct rf_group *group = find_group(run, many.group);
    if (group == nullptr) {
        return rf_wire_match_many_request_decode(payload, payload_size, &many, nullptr) < 0
                   ? refuse_match_many(run, request)
                   : reply_result(run, &request->header, &run->found);
    }
    const size_t work = rf_work_of_keys(group, many.count, payload_size);
    if (RF_UNLIKELY(work > RF_BATCH_WORK_SIZE)) {
        return answer_in_turns(run, request, many);
    }
    run->work += work;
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
