/* SPDX-License-Identifier: MIT
 *
 * test_binary.c - what the server's protocol machine answers to each request, good or bad, however
 * its bytes arrive.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/base/random.h"
#include "net/protocol/binary/binary.h"
#include "net/protocol/detect.h"
#include "net/service/pipeline.h"
#include "tests/support/requests.h"
#include "tests/support/sample_catalog.h"

constexpr int STREAM_SIZE = 256 * 1024;
constexpr int REPLIES_SIZE = 4 * 1024 * 1024;
constexpr int SMALL_ROOM = 16 * 1024; /* for tests of thousands of conversations */

static struct rf_catalog *catalog;
static struct rf_server_counters counters;
static struct rf_sampler sampler;
static struct rf_balancers balancers;
static const struct rf_server_counters *const counters_of_workers[] = {&counters};
static struct rf_histogram latency;
static const struct rf_histogram *const latencies_of_workers[] = {&latency};
static const struct rf_info_source info = {
    .program_version = "1.2.3",
    .node_id = "node-1",
    .engine = "epoll",
    .engine_reason = "asked for",
    .started_ns = 1000000000,
    .connections_max = 10,
    .workers_count = 1,
    .counters = counters_of_workers,
    .latencies = latencies_of_workers,
};

/* A growing stream of requests. */
struct stream {
    uint8_t data[STREAM_SIZE];
    size_t size;
    uint32_t requests_count;
};

/* What a connection has replied, all of it. */
struct replies {
    uint8_t data[REPLIES_SIZE];
    size_t size;
    size_t read;                    /* by next_reply */
    enum rf_protocol_status status; /* of the last feed */
};

static struct stream stream;
static struct replies replies;
static struct replies other_replies;

/* The connection of the last conversation. */
static struct rf_watches watches;
static struct rf_peer peer;
static uint32_t watch_id; /* of the last WATCH that was added */

static struct rf_slice bytes(const char *text)
{
    return rf_slice_text(text);
}

static void stream_start(void)
{
    memset(&stream, 0, sizeof(stream));
    memcpy(stream.data, rf_wire_preface, RF_WIRE_PREFACE_SIZE);
    stream.size = RF_WIRE_PREFACE_SIZE;
}

static uint8_t *stream_at(void)
{
    return stream.data + stream.size;
}

static size_t stream_room(void)
{
    return sizeof(stream.data) - stream.size;
}

static void stream_added(size_t size)
{
    assert_true(size > 0);
    stream.size += size;
    stream.requests_count++;
}

static void add_match(const char *group, const char *key)
{
    stream_added(rf_wire_match_request_encode(stream_at(), stream_room(), stream.requests_count,
                                              bytes(group), bytes(key)));
}

static void add_match_many(const char *group, size_t count)
{
    static char texts[RF_WIRE_KEYS_MAX][16];
    struct rf_slice keys[RF_WIRE_KEYS_MAX];
    for (size_t i = 0; i < count; i++) {
        snprintf(texts[i], sizeof(texts[i]), "key-%zu", i);
        keys[i] = bytes(texts[i]);
    }
    stream_added(rf_wire_match_many_request_encode(
        stream_at(), stream_room(), stream.requests_count, bytes(group), keys, count));
}

static void add_owners(const char *group, const char *key, size_t count)
{
    stream_added(rf_wire_owners_request_encode(stream_at(), stream_room(), RF_WIRE_OWNERS,
                                               stream.requests_count, bytes(group), bytes(key),
                                               count));
}

static void add_members(const char *group, const char *after)
{
    stream_added(rf_wire_members_request_encode(stream_at(), stream_room(), stream.requests_count,
                                                bytes(group), bytes(after)));
}

static void add_groups(const char *after)
{
    stream_added(rf_wire_groups_request_encode(stream_at(), stream_room(), stream.requests_count,
                                               bytes(after)));
}

static void add_info(void)
{
    stream_added(rf_wire_info_request_encode(stream_at(), stream_room(), stream.requests_count));
}

static void add_frame(uint8_t op, const char *payload)
{
    stream_added(rf_wire_frame_encode(stream_at(), stream_room(), (enum rf_wire_op)op, RF_WIRE_OK,
                                      stream.requests_count, bytes(payload)));
}

static void add_watch(const char *group, uint64_t instance, uint64_t version)
{
    const struct rf_wire_watch_request request = {bytes(group), instance, version};
    watch_id = stream.requests_count;
    stream_added(
        rf_wire_watch_request_encode(stream_at(), stream_room(), stream.requests_count, &request));
}

/* One request of each kind, of each outcome that goes on. */
static void add_everything(void)
{
    add_match("web", "alice");
    add_match("web", "");
    add_match("nobody", "alice");
    add_match("gone", "alice");
    add_match_many("web", 100);
    add_match_many("gone", 2);
    add_match_many("big", 300);
    add_owners("web", "alice", 2);
    add_owners("web", "alice", 50);
    add_owners("nobody", "alice", 50);
    add_members("web", "");
    add_members("web", "web-1");
    add_members("gone", "");
    add_members("nobody", "");
    add_members("big", "");
    add_groups("");
    add_groups("gone");
    add_groups("zzz");
    add_watch("web", 17, 42);
    add_frame(RF_WIRE_PING, "hello");
    add_frame(RF_WIRE_PING, "");
    add_frame(77, "what is this");
    add_info();
    for (int i = 0; i < 100; i++) {
        char key[16];
        snprintf(key, sizeof(key), "user-%d", i);
        add_match(i % 10 == 9 ? "big" : "web", key);
    }
}

static struct rf_service_context context_now(void)
{
    return (struct rf_service_context){.catalog = catalog,
                                       .info = &info,
                                       .counters = &counters,
                                       .sampler = &sampler,
                                       .balancers = &balancers,
                                       .watches = &watches,
                                       .now_ns = 3500000000};
}

static void hang_up(void)
{
    rf_watches_end(&watches, &peer.client_state);
    peer = (struct rf_peer){};
}

/*
 * Plays a connection: input in pieces of `piece` bytes, kept by the caller as the contract says,
 * output in a buffer of `room` bytes, or as large as asked for. Stops when the machine closes.
 */
static void converse(struct replies *out, const uint8_t *data, size_t size, size_t piece,
                     size_t room)
{
    const struct rf_service_context context = context_now();
    hang_up();
    memset(&counters, 0, sizeof(counters));
    out->size = 0;
    out->read = 0;
    out->status = RF_PROTOCOL_NEED_INPUT;
    size_t begin = 0;
    size_t end = 0;
    while (end < size && out->status != RF_PROTOCOL_CLOSE) {
        end = size - end < piece ? size : end + piece;
        size_t room_now = room;
        do {
            struct rf_protocol_result result;
            /* Exactly as large as said, so that the sanitizer sees a byte too far. */
            uint8_t *in = malloc(end - begin + 1);
            uint8_t *reply = malloc(room_now);
            assert_non_null(in);
            assert_non_null(reply);
            memcpy(in, data + begin, end - begin);
            out->status =
                rf_binary_protocol.feed(&peer, &context, in, end - begin, reply, room_now, &result);
            assert_true(result.consumed <= end - begin && result.written <= room_now);
            assert_true(out->size + result.written <= sizeof(out->data));
            memcpy(out->data + out->size, reply, result.written);
            out->size += result.written;
            begin += result.consumed;
            free(in);
            free(reply);
            if (out->status == RF_PROTOCOL_NEED_OUTPUT) {
                assert_true(result.need <= RF_BINARY_OUTPUT_MAX);
                room_now = result.need;
            } else if (out->status == RF_PROTOCOL_NEED_INPUT) {
                assert_true(result.need > end - begin && result.need <= RF_BINARY_NEED_MAX);
            }
        } while (out->status == RF_PROTOCOL_NEED_OUTPUT);
    }
}

static void converse_whole(void)
{
    converse(&replies, stream.data, stream.size, stream.size, REPLIES_SIZE);
}

/* The replies one by one: the payload of the next. */
static struct rf_slice next_reply(struct rf_wire_header *ret_header)
{
    assert_true(replies.size - replies.read >= RF_WIRE_HEADER_SIZE);
    *ret_header = rf_wire_header_load(replies.data + replies.read);
    const uint8_t *payload = replies.data + replies.read + RF_WIRE_HEADER_SIZE;
    replies.read += RF_WIRE_HEADER_SIZE + ret_header->payload_size;
    assert_true(replies.read <= replies.size);
    return rf_slice(payload, ret_header->payload_size);
}

static struct rf_slice expect_reply(uint8_t op, enum rf_wire_status status, uint32_t request_id)
{
    struct rf_wire_header header;
    const struct rf_slice payload = next_reply(&header);
    assert_int_equal(header.op, op);
    assert_int_equal(header.status, status);
    assert_int_equal(header.request_id, request_id);
    return payload;
}

static void expect_no_more(void)
{
    assert_int_equal(replies.read, replies.size);
}

/* The only reply, of the given status. */
static struct rf_slice only_reply(enum rf_wire_status status)
{
    struct rf_wire_header header;
    const struct rf_slice payload = next_reply(&header);
    expect_no_more();
    assert_int_equal(header.status, status);
    return payload;
}

static void assert_text(struct rf_slice text, const char *expected)
{
    assert_int_equal(text.size, strlen(expected));
    assert_memory_equal(text.data, expected, text.size);
}

static const struct rf_group *group_named(const char *name)
{
    return rf_catalog_group(catalog, name, strlen(name));
}

static const struct rf_member *owner_named(const char *group, const char *key)
{
    return rf_group_owner(group_named(group),
                          rf_placement_spec_hash(catalog->default_spec, key, strlen(key)));
}

static void assert_owner(const struct rf_wire_owner *owner, const struct rf_member *member)
{
    assert_text(owner->id, member->id);
    assert_text(owner->addr, member->addr);
}

static void binary_match_names_the_owner_and_the_group_version(void **)
{
    stream_start();
    add_match("web", "alice");
    converse_whole();
    struct rf_wire_match_reply reply;
    const struct rf_slice payload = only_reply(RF_WIRE_OK);
    assert_int_equal(rf_wire_match_reply_decode(payload.data, payload.size, &reply, nullptr), 0);
    assert_int_equal(reply.version, group_named("web")->version);
    assert_owner(&reply.owner, owner_named("web", "alice"));
    assert_int_equal(requests_of_method(&counters.requests, RF_METHOD_MATCH), 1);
    assert_int_equal(rf_counter_get(&counters.keys_matched), 1);
}

static void binary_match_without_an_owner_is_not_found(void **)
{
    const char *const groups[] = {"nobody", "gone", "we", "webb"};
    for (size_t i = 0; i < RF_COUNTOF(groups); i++) {
        stream_start();
        add_match(groups[i], "alice");
        converse_whole();
        (void)only_reply(RF_WIRE_NOT_FOUND);
        assert_int_equal(replies.status, RF_PROTOCOL_NEED_INPUT);
        assert_int_equal(requests_with_code(&counters.requests, RF_CODE_NOT_FOUND), 1);
    }
}

/* What add_everything asks, of a registry that does not hear the others. */
static void binary_answers_say_how_well_the_registry_hears_the_others(void **)
{
    static const enum rf_cluster_state cluster_states[] = {RF_CLUSTER_ALONE, RF_CLUSTER_STALE,
                                                           RF_CLUSTER_UNAVAILABLE};
    stream_start();
    add_everything();
    converse(&other_replies, stream.data, stream.size, stream.size, REPLIES_SIZE);
    for (size_t i = 0; i < RF_COUNTOF(cluster_states); i++) {
        const enum rf_cluster_state cluster_state = cluster_states[i];
        catalog->freshness = rf_freshness_of(cluster_state);
        converse_whole();
        catalog->freshness = rf_freshness_of(RF_CLUSTER_CURRENT);
        for (size_t good_at = 0; good_at < other_replies.size;) {
            const struct rf_wire_header good = rf_wire_header_load(other_replies.data + good_at);
            uint8_t status = good.status;
            const bool is_alone = cluster_state == RF_CLUSTER_ALONE;
            if (good.status == RF_WIRE_NOT_FOUND) {
                status = is_alone ? RF_WIRE_NOT_FOUND_ALONE : RF_WIRE_UNAVAILABLE;
            } else if (good.status == RF_WIRE_OK && good.op != RF_WIRE_INFO) {
                const bool is_refused =
                    cluster_state == RF_CLUSTER_UNAVAILABLE && good.op != RF_WIRE_PING;
                status = is_refused ? RF_WIRE_UNAVAILABLE
                         : is_alone ? RF_WIRE_ALONE
                                    : RF_WIRE_STALE;
            }
            const struct rf_slice payload = expect_reply(good.op, status, good.request_id);
            struct rf_wire_groups_reply groups;
            struct rf_wire_group group;
            if (rf_wire_is_answer(status) && good.op == RF_WIRE_GROUPS) {
                assert_int_equal(payload.size, good.payload_size);
                assert_int_equal(
                    rf_wire_groups_reply_decode(payload.data, payload.size, &groups, nullptr), 0);
                while (rf_wire_groups_next(&groups.groups, &group)) {
                    assert_int_equal(group.state, cluster_state);
                }
            } else if (rf_wire_is_answer(status) && good.op != RF_WIRE_INFO) {
                assert_int_equal(payload.size, good.payload_size);
                assert_memory_equal(payload.data,
                                    other_replies.data + good_at + RF_WIRE_HEADER_SIZE,
                                    good.payload_size);
            }
            good_at += RF_WIRE_HEADER_SIZE + good.payload_size;
        }
        expect_no_more();
    }
}

/* Runs of equal names, of all sizes: short owners and long ones, groups that share a beginning,
 * more than are answered at once. */
static void binary_runs_of_matches_answer_each_from_its_group(void **)
{
    static const char *const groups[] = {"web", "big", "web", "wex", "gone"};
    constexpr int COUNT = 1000;
    const char *names[COUNT];
    char keys[COUNT][16];
    struct rf_random random = {7};
    stream_start();
    for (size_t i = 0; i < COUNT;) {
        const char *name = groups[rf_random_below(&random, RF_COUNTOF(groups))];
        size_t run = 1 + rf_random_below(&random, 2 * RF_PIPELINE_MAX + 10);
        for (; run > 0 && i < COUNT; run--, i++) {
            names[i] = name;
            snprintf(keys[i], sizeof(keys[i]), "key-%zu", i);
            add_match(name, keys[i]);
        }
    }
    converse_whole();
    for (uint32_t i = 0; i < COUNT; i++) {
        struct rf_wire_match_reply reply;
        const struct rf_group *group = group_named(names[i]);
        if (group == nullptr || group->ring == nullptr) {
            (void)expect_reply(RF_WIRE_MATCH, RF_WIRE_NOT_FOUND, i);
            continue;
        }
        const struct rf_slice payload = expect_reply(RF_WIRE_MATCH, RF_WIRE_OK, i);
        assert_int_equal(rf_wire_match_reply_decode(payload.data, payload.size, &reply, nullptr),
                         0);
        assert_owner(&reply.owner, owner_named(names[i], keys[i]));
    }
    expect_no_more();
    assert_int_equal(requests_of_method(&counters.requests, RF_METHOD_MATCH), COUNT);
}

static void binary_match_many_answers_keys_in_their_order(void **)
{
    stream_start();
    add_match_many("web", RF_WIRE_KEYS_MAX);
    converse_whole();
    struct rf_wire_owners_reply reply;
    const struct rf_slice payload = only_reply(RF_WIRE_OK);
    assert_int_equal(rf_wire_owners_reply_decode(payload.data, payload.size, &reply, nullptr), 0);
    assert_int_equal(reply.count, RF_WIRE_KEYS_MAX);
    for (int i = 0; i < RF_WIRE_KEYS_MAX; i++) {
        char key[16];
        struct rf_wire_owner owner;
        snprintf(key, sizeof(key), "key-%d", i);
        assert_true(rf_wire_owners_next(&reply.owners, &owner));
        assert_owner(&owner, owner_named("web", key));
    }
    assert_int_equal(rf_counter_get(&counters.keys_matched), RF_WIRE_KEYS_MAX);
}

static void binary_owners_are_distinct_and_begin_with_the_owner(void **)
{
    stream_start();
    add_owners("web", "alice", 50);
    converse_whole();
    struct rf_wire_owners_reply reply;
    struct rf_wire_owner owners[SAMPLE_WEB_COUNT];
    const struct rf_slice payload = only_reply(RF_WIRE_OK);
    assert_int_equal(rf_wire_owners_reply_decode(payload.data, payload.size, &reply, nullptr), 0);
    assert_int_equal(reply.count, SAMPLE_WEB_COUNT); /* all there are */
    for (int i = 0; i < SAMPLE_WEB_COUNT; i++) {
        assert_true(rf_wire_owners_next(&reply.owners, &owners[i]));
        for (int j = 0; j < i; j++) {
            assert_int_not_equal(rf_slice_compare(owners[i].id, owners[j].id), 0);
        }
    }
    assert_owner(&owners[0], owner_named("web", "alice"));
}

static void binary_members_come_in_pages_and_all_of_them(void **)
{
    const struct rf_group *group = group_named("big");
    char after[SAMPLE_BIG_NAME_SIZE + 1] = "";
    size_t seen = 0;
    unsigned pages_count = 0;
    bool more = true;
    while (more) {
        stream_start();
        add_members("big", after);
        converse_whole();
        struct rf_wire_members_reply reply;
        struct rf_wire_member member;
        const struct rf_slice payload = only_reply(RF_WIRE_OK);
        assert_true(payload.size + RF_WIRE_HEADER_SIZE <= RF_WIRE_PAGE_SIZE_MAX);
        assert_int_equal(rf_wire_members_reply_decode(payload.data, payload.size, &reply, nullptr),
                         0);
        assert_int_equal(reply.version, group->version);
        assert_int_equal(reply.digest, group->digest);
        while (rf_wire_members_next(&reply.members, &member)) {
            const struct rf_wire_owner owner = {rf_slice_text(member.member.id),
                                                rf_slice_text(member.member.addr)};
            assert_owner(&owner, rf_group_member_at(group, seen));
            assert_int_equal(member.member.weight, rf_group_member_at(group, seen)->weight);
            assert_int_equal(member.member.state, rf_group_member_at(group, seen)->state);
            seen++;
        }
        assert_true(seen > 0);
        strcpy(after, rf_group_member_at(group, seen - 1)->id);
        more = reply.more;
        pages_count++;
    }
    assert_int_equal(seen, SAMPLE_BIG_COUNT);
    assert_int_equal(pages_count, 3);
}

static void binary_groups_say_what_each_holds(void **)
{
    stream_start();
    add_groups("");
    converse_whole();
    struct rf_wire_groups_reply reply;
    struct rf_wire_group group;
    const struct rf_slice payload = only_reply(RF_WIRE_OK);
    assert_int_equal(rf_wire_groups_reply_decode(payload.data, payload.size, &reply, nullptr), 0);
    assert_int_equal(reply.version, catalog->version);
    assert_int_equal(reply.digest, catalog->digest);
    assert_int_equal(reply.count, 3);
    assert_false(reply.more);
    for (size_t i = 0; i < 3; i++) {
        assert_true(rf_wire_groups_next(&reply.groups, &group));
        assert_text(group.name, rf_catalog_group_at(catalog, i)->name);
        assert_int_equal(group.members_count, rf_catalog_group_at(catalog, i)->members_count);
        assert_int_equal(group.in_ring_count, rf_catalog_group_at(catalog, i)->in_ring_count);
        assert_int_equal(group.digest, rf_catalog_group_at(catalog, i)->digest);
    }
}

static bool find_info(struct rf_wire_cursor entries, const char *name, struct rf_wire_info *ret)
{
    while (rf_wire_info_next(&entries, ret)) {
        if (ret->name.size == strlen(name) && memcmp(ret->name.data, name, strlen(name)) == 0) {
            return true;
        }
    }
    return false;
}

static void binary_info_has_facts_and_counters(void **)
{
    rf_histogram_add(&latency, 1500, 3); /* before: nothing of this test's own is counted yet */
    stream_start();
    add_match("web", "alice");
    add_info();
    converse_whole();
    (void)expect_reply(RF_WIRE_MATCH, RF_WIRE_OK, 0);
    const struct rf_slice payload = expect_reply(RF_WIRE_INFO, RF_WIRE_OK, 1);
    struct rf_wire_info_reply reply;
    struct rf_wire_info entry;
    char digest[17];
    snprintf(digest, sizeof(digest), "%016llx", (unsigned long long)catalog->digest);
    assert_int_equal(rf_wire_info_reply_decode(payload.data, payload.size, &reply, nullptr), 0);
    const char *const texts[][2] = {{"program_version", "1.2.3"}, {"digest", digest},
                                    {"engine", "epoll"},          {"engine_reason", "asked for"},
                                    {"placement", "v2"},          {"node", "node-1"}};
    for (size_t i = 0; i < RF_COUNTOF(texts); i++) {
        assert_true(find_info(reply.entries, texts[i][0], &entry));
        assert_int_equal(entry.type, RF_WIRE_INFO_TEXT);
        assert_text(entry.value, texts[i][1]);
    }
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {{"version", catalog->version},
                   {"groups", 3},
                   {"members", 404},
                   {"in_ring", 403},
                   {"workers", 1},
                   {"uptime_ms", 2500},
                   {"requests_match", 1},
                   {"requests_info", 0},
                   {"latency_count", 3}};
    for (size_t i = 0; i < RF_COUNTOF(numbers); i++) {
        assert_true(find_info(reply.entries, numbers[i].name, &entry));
        assert_int_equal(entry.type, RF_WIRE_INFO_U64);
        assert_int_equal(rf_load_le64(entry.value.data), numbers[i].value);
    }
    rf_histogram_clear(&latency);
}

static void binary_ping_comes_back(void **)
{
    stream_start();
    add_frame(RF_WIRE_PING, "hello");
    converse_whole();
    assert_text(only_reply(RF_WIRE_OK), "hello");
}

/* What a watcher is told first. */
static struct rf_wire_watch_reply first_page(void)
{
    static uint8_t page[RF_WIRE_PAGE_SIZE_MAX];
    const struct rf_service_context context = context_now();
    struct rf_protocol_result result;
    assert_int_equal(rf_binary_protocol.notify(&peer, &context, page, 1, &result),
                     RF_PROTOCOL_NEED_OUTPUT);
    assert_int_equal(result.written, 0);
    assert_true(result.need <= sizeof(page));
    assert_int_equal(rf_binary_protocol.notify(&peer, &context, page, result.need, &result),
                     RF_PROTOCOL_NEED_INPUT);
    const struct rf_wire_header header = rf_wire_header_load(page);
    struct rf_wire_watch_reply reply;
    assert_int_equal(result.written, RF_WIRE_HEADER_SIZE + header.payload_size);
    assert_int_equal(header.op, RF_WIRE_WATCH);
    assert_int_equal(header.request_id, watch_id);
    assert_int_equal(rf_wire_watch_reply_decode(page + RF_WIRE_HEADER_SIZE, header.payload_size,
                                                &reply, nullptr),
                     0);
    return reply;
}

static void binary_watch_begins_once_and_is_told_later(void **)
{
    const struct rf_group *web = rf_catalog_group(catalog, "web", 3);
    const uint64_t instances[] = {info.instance + 1, info.instance};
    for (int i = 0; i < 2; i++) {
        stream_start();
        add_watch("web", instances[i], web->version);
        add_frame(RF_WIRE_PING, "");
        for (size_t room = 1; room < 600; room += 13) { /* without room it may not begin twice */
            converse(&replies, stream.data, stream.size, stream.size, room);
            (void)only_reply(RF_WIRE_OK); /* the PING's */
            assert_int_equal(watches.count, 1);
        }
        assert_int_equal(requests_of_method(&counters.requests, RF_METHOD_WATCH), 1);
        assert_false(rf_binary_protocol.finish(&peer, false));
        assert_true(rf_binary_protocol.finish(&peer, true));
        /* The version counts if it is of this instance. */
        const struct rf_wire_watch_reply reply = first_page();
        assert_true(reply.head.digest == web->digest);
        assert_int_equal(reply.head.is_snapshot, i == 0);
        assert_int_equal(reply.count, i == 0 ? SAMPLE_WEB_COUNT : 0);
        assert_true(rf_binary_protocol.finish(&peer, false));
    }
}

static void binary_watch_that_is_refused_says_why_and_the_connection_goes_on(void **)
{
    stream_start();
    for (int i = 0; i <= RF_WATCHES_CONNECTION_MAX; i++) {
        add_watch("web", 0, 0);
    }
    add_frame(RF_WIRE_PING, "");
    converse(&replies, stream.data, stream.size, stream.size, 1);
    assert_int_equal(watches.count, RF_WATCHES_CONNECTION_MAX);
    assert_int_equal(requests_with_code(&counters.requests, RF_CODE_RESOURCE_EXHAUSTED), 1);
    assert_text(expect_reply(RF_WIRE_WATCH, RF_WIRE_TOO_LARGE, RF_WATCHES_CONNECTION_MAX),
                "this connection has reached its limit of 256 watches");
    (void)expect_reply(RF_WIRE_PING, RF_WIRE_OK, RF_WATCHES_CONNECTION_MAX + 1);
    assert_int_equal(replies.status, RF_PROTOCOL_NEED_INPUT);
}

static void binary_watch_that_is_malformed_does_not_begin_and_closes(void **)
{
    stream_start();
    add_frame(RF_WIRE_WATCH, "\003web and not the right size");
    add_watch("web", 0, 0);
    converse_whole();
    (void)only_reply(RF_WIRE_MALFORMED);
    assert_int_equal(watches.count, 0);
    assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
}

static void binary_unknown_operation_is_answered_and_the_connection_goes_on(void **)
{
    stream_start();
    add_frame(200, "?");
    add_frame(255, "");
    add_frame(RF_WIRE_PING, "");
    converse_whole();
    (void)expect_reply(200, RF_WIRE_UNSUPPORTED, 0);
    (void)expect_reply(255, RF_WIRE_UNSUPPORTED, 1);
    (void)expect_reply(RF_WIRE_PING, RF_WIRE_OK, 2);
    assert_int_equal(requests_with_code(&counters.requests, RF_CODE_UNIMPLEMENTED), 2);
}

/* The request is answered with MALFORMED after the replies before it; nothing after it counts. */
static void binary_malformed_request_is_answered_and_closes(void **)
{
    stream_start();
    add_match("web", "alice");
    add_frame(RF_WIRE_INFO, "INFO has no payload");
    add_match("web", "bob");
    converse_whole();
    assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
    (void)expect_reply(RF_WIRE_MATCH, RF_WIRE_OK, 0);
    (void)expect_reply(RF_WIRE_INFO, RF_WIRE_MALFORMED, 1);
    expect_no_more();
    assert_int_equal(requests_with_code(&counters.requests, RF_CODE_INVALID_ARGUMENT), 1);
}

/* Else the reply would say that it answers no request. */
static void binary_request_of_operation_none_is_malformed_and_closes(void **)
{
    stream_start();
    add_frame(RF_WIRE_NONE, "");
    add_match("web", "bob");
    converse_whole();
    assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
    (void)expect_reply(RF_WIRE_NONE, RF_WIRE_MALFORMED, 0);
    expect_no_more();
}

static void binary_malformed_match_among_good_ones_closes_in_its_turn(void **)
{
    stream_start();
    for (int i = 0; i < 5; i++) {
        add_match("web", "alice");
    }
    add_frame(RF_WIRE_MATCH, ""); /* no group */
    converse_whole();
    assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
    for (uint32_t i = 0; i < 6; i++) {
        (void)expect_reply(RF_WIRE_MATCH, i < 5 ? RF_WIRE_OK : RF_WIRE_MALFORMED, i);
    }
    expect_no_more();
}

/* The frame starts like the one before it, but ends within the name, or is too large. */
static void binary_match_of_a_wrong_size_does_not_join_a_batch(void **)
{
    static const uint32_t sizes[] = {3, RF_WIRE_REQUEST_SIZE_MAX - RF_WIRE_HEADER_SIZE + 1};
    for (size_t i = 0; i < 2; i++) {
        stream_start();
        add_match("web", "alice");
        uint8_t *frame = stream_at();
        add_match("web", "bob");
        rf_wire_header_store(frame, RF_WIRE_MATCH, RF_WIRE_OK, 1, sizes[i]);
        memset(stream_at(), 'k', sizes[i]);
        stream.size += sizes[i];
        converse_whole();
        assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
        (void)expect_reply(RF_WIRE_MATCH, RF_WIRE_OK, 0);
        (void)expect_reply(RF_WIRE_MATCH, i == 0 ? RF_WIRE_MALFORMED : RF_WIRE_TOO_LARGE, 1);
        expect_no_more();
    }
}

/* Keys are answered by and by: what the good ones got must not show. */
static void binary_malformed_key_behind_many_good_ones_gets_one_reply(void **)
{
    const size_t count = 200;
    for (int wrong = 0; wrong < 2; wrong++) {
        for (int group = 0; group < 3; group++) {
            static const char *const names[] = {"web", "big", "nobody"};
            stream_start();
            add_match_many(names[group], count);
            uint8_t *count_at =
                stream.data + RF_WIRE_PREFACE_SIZE + RF_WIRE_HEADER_SIZE + 1 + strlen(names[group]);
            /* One key more than there are; or one less, so that bytes follow the last. */
            rf_store_le16(count_at, (uint16_t)(wrong == 0 ? count + 1 : count - 1));
            converse_whole();
            assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
            assert_text(only_reply(RF_WIRE_MALFORMED),
                        wrong == 0 ? "key 200 of 201 is truncated" : "9 bytes after the last key");
            assert_int_equal(rf_counter_get(&counters.keys_matched), 0);
        }
    }
}

static void binary_frame_too_large_is_refused_by_its_header_alone(void **)
{
    stream_start();
    rf_wire_header_store(stream_at(), RF_WIRE_MATCH, RF_WIRE_OK, 9, RF_WIRE_REQUEST_SIZE_MAX);
    stream.size += RF_WIRE_HEADER_SIZE;
    converse_whole();
    assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
    (void)only_reply(RF_WIRE_TOO_LARGE);
    assert_int_equal(requests_with_code(&counters.requests, RF_CODE_TOO_LARGE), 1);
}

static void binary_count_over_its_limit_is_refused_and_the_connection_goes_on(void **)
{
    /* A right request whose count is made wrong, wherever the layout has it. */
    stream_start();
    add_owners("web", "k", 1);
    uint8_t *payload = stream.data + RF_WIRE_PREFACE_SIZE + RF_WIRE_HEADER_SIZE;
    size_t size = stream.size - RF_WIRE_PREFACE_SIZE - RF_WIRE_HEADER_SIZE;
    struct rf_wire_owners_request request;
    unsigned changed_count = 0;
    for (size_t i = 0; i + 1 < size && changed_count == 0; i++) {
        uint16_t before = rf_load_le16(payload + i);
        rf_store_le16(payload + i, RF_WIRE_OWNERS_MAX + 1);
        if (rf_wire_owners_request_decode(payload, size, &request, nullptr) == RF_ELIMIT) {
            changed_count++;
        } else {
            rf_store_le16(payload + i, before);
        }
    }
    assert_int_equal(changed_count, 1);
    add_frame(RF_WIRE_PING, "");
    converse_whole();
    (void)expect_reply(RF_WIRE_OWNERS, RF_WIRE_TOO_LARGE, 0);
    (void)expect_reply(RF_WIRE_PING, RF_WIRE_OK, 1);
    assert_int_equal(replies.status, RF_PROTOCOL_NEED_INPUT);
}

static void binary_other_version_is_told_and_closed(void **)
{
    stream_start();
    stream.data[4] = RF_WIRE_VERSION + 1;
    add_match("web", "alice");
    converse_whole();
    assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
    (void)only_reply(RF_WIRE_UNSUPPORTED);
}

static void binary_other_protocol_is_closed_without_a_word(void **)
{
    const char *http = "GET / HTTP/1.1\r\n\r\n";
    converse(&replies, (const uint8_t *)http, strlen(http), strlen(http), 1024);
    assert_int_equal(replies.status, RF_PROTOCOL_CLOSE);
    assert_int_equal(replies.size, 0);
}

static void detect_decides_as_soon_as_bytes_allow(void **)
{
    const struct rf_protocol *protocol = nullptr;
    for (size_t size = 0; size < RF_WIRE_PREFACE_SIZE; size++) {
        assert_false(rf_detect(rf_wire_preface, size, &protocol));
    }
    assert_true(rf_detect(rf_wire_preface, RF_WIRE_PREFACE_SIZE, &protocol));
    assert_ptr_equal(protocol, &rf_binary_protocol);
    assert_true(rf_detect((const uint8_t *)"g", 1, &protocol));
    assert_null(protocol);
    uint8_t other[RF_WIRE_PREFACE_SIZE];
    memcpy(other, rf_wire_preface, sizeof(other));
    other[4]++;
    assert_true(rf_detect(other, sizeof(other), &protocol));
    assert_ptr_equal(protocol, &rf_binary_protocol);
}

/* ---- how bytes are cut must not matter ---- */

static void assert_same_replies(void)
{
    assert_int_equal(other_replies.size, replies.size);
    assert_memory_equal(other_replies.data, replies.data, replies.size);
    assert_int_equal(other_replies.status, replies.status);
}

static void binary_byte_by_byte_equals_all_at_once(void **)
{
    stream_start();
    add_everything();
    converse_whole();
    assert_true(replies.size > 150000);
    for (uint32_t i = 0; i < stream.requests_count; i++) {
        if (i == watch_id) { /* it is told later */
            continue;
        }
        struct rf_wire_header header;
        (void)next_reply(&header);
        assert_int_equal(header.request_id, i);
    }
    expect_no_more();
    const size_t room = replies.size + RF_WIRE_REPLY_SIZE_MAX; /* for all replies at once */
    const size_t pieces[] = {1, 2, 7, 12, 13, 100, 1000, 4096};
    for (size_t i = 0; i < RF_COUNTOF(pieces); i++) {
        converse(&other_replies, stream.data, stream.size, pieces[i], room);
        assert_same_replies();
    }
}

static void add_mixed_lookups(size_t count)
{
    static const char *const groups[] = {"web", "big", "nobody", "gone"};
    struct rf_random random = {3};
    for (size_t i = 0; i < count; i++) {
        const char *group = groups[rf_random_below(&random, 4)];
        char key[32];
        snprintf(key, sizeof(key), "key-%zu", i);
        const struct rf_wire_match_with_request with = {
            bytes(group), bytes(key), {.zone = bytes("a")}};
        if (i % 4 < 2) {
            add_match(group, key);
        } else if (i % 4 == 2) {
            add_owners(group, key, 1 + i % 7);
        } else {
            stream_added(rf_wire_match_with_request_encode(stream_at(), stream_room(),
                                                           stream.requests_count, &with));
        }
    }
}

static void binary_mixed_lookups_are_answered_and_counted_like_single_ones(void **)
{
    stream_start();
    add_mixed_lookups(1000);
    converse(&replies, stream.data, stream.size, 1, SMALL_ROOM);
    const uint64_t keys_count = rf_counter_get(&counters.keys_matched);
    const size_t rooms[] = {1, 600, SMALL_ROOM, REPLIES_SIZE};
    for (size_t i = 0; i < RF_COUNTOF(rooms); i++) {
        converse(&other_replies, stream.data, stream.size, stream.size, rooms[i]);
        assert_same_replies();
        assert_int_equal(rf_counter_get(&counters.keys_matched), keys_count);
        assert_int_equal(requests_of_method(&counters.requests, RF_METHOD_MATCH), 750);
        assert_int_equal(requests_of_method(&counters.requests, RF_METHOD_OWNERS), 250);
    }
}

/* Feeds the stream to a busy worker, whose turn must end before the stream does. */
static struct rf_protocol_result take_busy_turn(void)
{
    struct rf_service_context context = context_now();
    struct rf_protocol_result result;
    context.is_busy = true;
    hang_up();
    (void)rf_binary_protocol.feed(&peer, &context, stream.data, stream.size, replies.data,
                                  REPLIES_SIZE, &result);
    assert_true(result.is_turn_over);
    return result;
}

static void binary_turn_ends_within_a_pipeline(void **)
{
    stream_start();
    for (int i = 0; i < RF_PIPELINE_MAX; i++) {
        add_match("big", "alice");
    }
    const struct rf_protocol_result result = take_busy_turn();
    assert_uint_in_range(result.answered, 1, RF_PIPELINE_MAX - 1);
    assert_true(result.work - result.work / result.answered < RF_LIGHT_WORK_SIZE);

    stream_start();
    add_match("web", "alice");
    add_match("nobody", "alice");
    add_owners("web", "alice", RF_LIGHT_OWNERS_MAX + 1);
    add_match("web", "alice");
    assert_int_equal(take_busy_turn().answered, 2);
}

static void binary_output_in_any_room_equals_all_at_once(void **)
{
    stream_start();
    add_everything();
    converse_whole();
    const size_t rooms[] = {1, 16, 100, 531, 5000, 65535, 65536, 100000};
    for (size_t i = 0; i < RF_COUNTOF(rooms); i++) {
        converse(&other_replies, stream.data, stream.size, stream.size, rooms[i]);
        assert_same_replies();
    }
}

static void binary_cut_anywhere_answers_what_was_whole(void **)
{
    stream_start();
    add_everything();
    converse_whole();
    for (size_t size = 0; size < stream.size; size++) {
        if (size > 2000 && size % 17 != 0) {
            continue; /* the keys of a batch look all alike */
        }
        converse(&other_replies, stream.data, size, size, SMALL_ROOM);
        assert_int_equal(other_replies.status, RF_PROTOCOL_NEED_INPUT);
        assert_true(other_replies.size <= replies.size);
        assert_memory_equal(other_replies.data, replies.data, other_replies.size);
    }
}

/* Whatever one wrong byte makes of a stream, replies stay well formed and the machine ends. */
static void binary_one_wrong_byte_anywhere_does_no_harm(void **)
{
    stream_start();
    add_match("web", "alice");
    add_match_many("web", 3);
    add_owners("web", "alice", 2);
    add_members("web", "web-1");
    add_groups("gone");
    add_frame(RF_WIRE_PING, "hello");
    add_info();
    add_match("web", "bob");
    const uint8_t masks[] = {0x01, 0x02, 0x08, 0x10, 0x40, 0x80, 0xff, 0x55};
    for (size_t i = 0; i < stream.size; i++) {
        for (size_t j = 0; j < sizeof(masks); j++) {
            stream.data[i] ^= masks[j];
            converse(&replies, stream.data, stream.size, stream.size, SMALL_ROOM);
            while (replies.read < replies.size) {
                struct rf_wire_header header;
                (void)next_reply(&header);
                assert_true(header.status <= RF_WIRE_INTERNAL ||
                            (header.status == RF_WIRE_DENIED && header.op >= RF_WIRE_REGISTER));
            }
            stream.data[i] ^= masks[j];
        }
    }
}

static int set_up(void **)
{
    catalog = sample_catalog();
    rf_watches_init(&watches, &counters);
    return 0;
}

static int tear_down(void **)
{
    hang_up();
    rf_watches_fini(&watches);
    rf_balancers_fini(&balancers);
    sample_catalog_free(catalog);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(binary_match_names_the_owner_and_the_group_version),
        cmocka_unit_test(binary_match_without_an_owner_is_not_found),
        cmocka_unit_test(binary_answers_say_how_well_the_registry_hears_the_others),
        cmocka_unit_test(binary_runs_of_matches_answer_each_from_its_group),
        cmocka_unit_test(binary_match_many_answers_keys_in_their_order),
        cmocka_unit_test(binary_owners_are_distinct_and_begin_with_the_owner),
        cmocka_unit_test(binary_members_come_in_pages_and_all_of_them),
        cmocka_unit_test(binary_groups_say_what_each_holds),
        cmocka_unit_test(binary_info_has_facts_and_counters),
        cmocka_unit_test(binary_ping_comes_back),
        cmocka_unit_test(binary_watch_begins_once_and_is_told_later),
        cmocka_unit_test(binary_watch_that_is_refused_says_why_and_the_connection_goes_on),
        cmocka_unit_test(binary_watch_that_is_malformed_does_not_begin_and_closes),
        cmocka_unit_test(binary_unknown_operation_is_answered_and_the_connection_goes_on),
        cmocka_unit_test(binary_malformed_request_is_answered_and_closes),
        cmocka_unit_test(binary_request_of_operation_none_is_malformed_and_closes),
        cmocka_unit_test(binary_malformed_match_among_good_ones_closes_in_its_turn),
        cmocka_unit_test(binary_match_of_a_wrong_size_does_not_join_a_batch),
        cmocka_unit_test(binary_malformed_key_behind_many_good_ones_gets_one_reply),
        cmocka_unit_test(binary_frame_too_large_is_refused_by_its_header_alone),
        cmocka_unit_test(binary_count_over_its_limit_is_refused_and_the_connection_goes_on),
        cmocka_unit_test(binary_other_version_is_told_and_closed),
        cmocka_unit_test(binary_other_protocol_is_closed_without_a_word),
        cmocka_unit_test(detect_decides_as_soon_as_bytes_allow),
        cmocka_unit_test(binary_byte_by_byte_equals_all_at_once),
        cmocka_unit_test(binary_mixed_lookups_are_answered_and_counted_like_single_ones),
        cmocka_unit_test(binary_turn_ends_within_a_pipeline),
        cmocka_unit_test(binary_output_in_any_room_equals_all_at_once),
        cmocka_unit_test(binary_cut_anywhere_answers_what_was_whole),
        cmocka_unit_test(binary_one_wrong_byte_anywhere_does_no_harm),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
