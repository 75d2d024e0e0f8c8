/* SPDX-License-Identifier: MIT
 *
 * Lists that the encoder's thread assembles from the bytes of their previous version, and the list
 * that a worker sends in parts.
 */
#include <jansson.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/random.h"
#include "net/api/api.h"
#include "tests/support/sample_catalog.h"

#define GRPC "content-type", "application/grpc", "\0\0\0\0\5\12\3web", 10

/* a worker does not encode that many members itself */
constexpr int MEMBERS = 400;
constexpr int ROUNDS = 25;

static const struct list {
    const char *target;
    const char *header, *value;
    const char *body;
    size_t body_size;
} lists[] = {
    {.target = "/v1/groups/web"},
    {.target = "/v1/groups/web?all=true"},
    {.target = "/v1/groups/web?meta=zone=a"},
    {.target = "/v1/groups/web?state=alive,failed"},
    {.target = "/v1/groups/web?delta=true"},
    {"/v1/groups/web", "accept", "text/event-stream", nullptr, 0},
    {.target = "/members?group=web"},
    {.target = "/v1/sd/prometheus?group=web"},
    {"/R/Members", "content-type", "application/json", "{\"group\":\"web\"}", 15},
    {"/R/Members", GRPC},
    {"/regfast.v1.Registry/Members", GRPC},
    {"/regfast.v1.Registry/Watch", GRPC},
};

static struct rf_member_table *table;
static struct rf_publisher publisher;
static struct rf_encoder *encoder;
static struct rf_encoder_client client;
static int wake_fd;
static struct rf_server_counters counters;
static struct rf_watches watches;
static struct rf_client_state client_state;
static struct rf_buffer_pool pool = {.size_max = 64 << 20};
static const struct rf_info_source info = {.instance = 1};
static struct rf_service_context context = {.info = &info,
                                            .counters = &counters,
                                            .watches = &watches,
                                            .pool = &pool,
                                            .now_ns = 3600 * RF_S};
static struct rf_random generator = {.state = 1};

static unsigned below(unsigned end)
{
    return (unsigned)rf_random_below(&generator, end);
}

static void put(const char *group, unsigned number, enum rf_member_state state)
{
    static const char *const metas[] = {nullptr, "zone=a\n", "rack=\"<\xc3\xa4\nzone=b\n"};
    char id[16];
    char addr[200];
    snprintf(id, sizeof(id), "m%u", number);
    snprintf(addr, sizeof(addr), "h%0*u:80", (int)below(150), number);
    struct rf_member member = {.id = id, .group = group, .addr = addr, .state = state};
    member.weight = 1 + below(5);
    member.has_weight = true;
    member.meta = metas[below(3)];
    member.since_ms = below(1000000);
    assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
}

static void drop(const char *group, unsigned number)
{
    char id[16];
    snprintf(id, sizeof(id), "m%u", number);
    rf_member_table_remove(table, group, id);
}

/* Frees the old records, so that new ones get their addresses. */
static void publish(bool has_shares)
{
    struct rf_catalog *catalog;
    if (has_shares) {
        catalog = sample_commit(table);
    } else {
        assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
    }
    context.catalog = catalog;
    rf_publish(&publisher, &catalog->published);
    while (rf_publisher_reclaim(&publisher)) {
    }
}

static int set_up(void **)
{
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    rf_publisher_init(&publisher, &sample_commit(table)->published);
    for (unsigned i = 0; i < MEMBERS; i++) {
        put("web", i, RF_MEMBER_ALIVE);
    }
    publish(false);
    rf_watches_init(&watches, &counters);
    wake_fd = eventfd(0, EFD_CLOEXEC);
    assert_int_equal(rf_encoder_start(&publisher, info.instance, 64 << 20, &encoder, nullptr), 0);
    rf_encoder_add_client(encoder, &client, wake_fd);
    return 0;
}

static int tear_down(void **)
{
    rf_encoder_remove_client(&client);
    rf_encoder_free(encoder);
    rf_watches_fini(&watches);
    rf_buffer_pool_fini(&pool);
    rf_publisher_fini(&publisher);
    rf_member_table_free(table);
    return close(wake_fd);
}

static void ignore_wake(void *, struct rf_client_state *)
{
}

static void await_body(const struct rf_body_wait *wait)
{
    while (wait->client != nullptr) {
        eventfd_t count;
        assert_int_equal(eventfd_read(wake_fd, &count), 0);
        rf_encoder_collect(&client, ignore_wake, nullptr);
    }
}

/* Without an encoder, the list is encoded afresh. */
static const struct rf_buffer *ask(struct rf_rpc *call, const struct list *list,
                                   struct rf_encoder_client *through)
{
    context.encoder = through;
    rf_rpc_init(call, &client_state, &context);
    call->request.is_http2 = true;
    rf_rpc_set_method(call, rf_slice_text(list->body != nullptr ? "POST" : "GET"));
    rf_rpc_set_target(call, rf_slice_text(list->target));
    if (list->header != nullptr) {
        rf_rpc_add_header(call, rf_slice_text(list->header), rf_slice_text(list->value));
    }
    rf_rpc_add_body(call, (const uint8_t *)list->body, list->body_size);
    rf_rpc_end_request(call);
    rf_api_answer(call, &context);
    if (rf_rpc_awaits_body(call)) {
        await_body(&call->wait);
        rf_api_answer(call, &context);
    }
    if (call->reply.shared == nullptr) {
        fail_msg("%s: %.*s", list->target, (int)rf_writer_size(&call->reply.body),
                 rf_writer_data(&call->reply.body));
    }
    return call->reply.shared->buffer;
}

static void change_at_random(void)
{
    static const char *const groups[] = {"api", "web", "web", "web", "zoo"};
    for (unsigned count = below(40); count > 0; count--) {
        const char *group = groups[below(5)];
        const unsigned number = below(MEMBERS + 50);
        if (below(6) == 0) {
            drop(group, number);
        } else {
            put(group, number, (enum rf_member_state)below(RF_MEMBER_STATES_COUNT));
        }
    }
    put("web", below(MEMBERS), RF_MEMBER_ALIVE);
    publish(below(2) == 0);
}

/* The new records tend to have the addresses of the old ones. */
static void replace_the_group(void)
{
    for (unsigned i = 0; i < MEMBERS + 50; i++) {
        drop("web", i);
    }
    publish(false);
    for (unsigned i = 0; i < MEMBERS; i++) {
        put("web", i, i % 2 == 0 ? RF_MEMBER_ALIVE : RF_MEMBER_FAILED);
    }
}

static void a_list_that_reuses_bytes_equals_a_fresh_one_in_each_format(void **)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        if (round == ROUNDS / 2) {
            replace_the_group();
        }
        for (unsigned count = 1 + below(3); count > 0; count--) {
            change_at_random();
        }
        for (size_t i = 0; i < RF_COUNTOF(lists); i++) {
            struct rf_rpc calls[2];
            const struct rf_buffer *reused = ask(&calls[0], &lists[i], &client);
            const struct rf_buffer *fresh = ask(&calls[1], &lists[i], nullptr);
            assert_true(rf_body_encoding_size(calls[0].reply.shared) > reused->end);
            assert_int_equal(reused->end, fresh->end);
            assert_memory_equal(reused->data, fresh->data, fresh->end);
            rf_rpc_fini(&calls[0]);
            rf_rpc_fini(&calls[1]);
        }
    }
}

static unsigned written_count;

static void write_id(struct rf_writer *out, const struct rf_member *member)
{
    written_count++;
    rf_write(out, member->id);
}

static void encode_ids(struct rf_writer *out, const struct rf_body_view *view)
{
    struct rf_tree_cursor cursor = rf_group_members(view->group, rf_slice_text(""), 0);
    for (const struct rf_member *member; (member = rf_group_next(&cursor)) != nullptr;) {
        rf_body_write_member(out, view, member, cursor.value, write_id);
    }
}

static unsigned count_encoded_members(void)
{
    static const struct rf_body_format format = {.encode = encode_ids};
    const struct rf_body_view view = {.catalog = context.catalog,
                                      .group = rf_catalog_group(context.catalog, "web", 3)};
    struct rf_body_wait wait;
    written_count = 0;
    context.encoder = &client;
    rf_encoder_get(&context, &format, &view, &client_state, &wait);
    await_body(&wait);
    rf_body_wait_end(&wait);
    return written_count;
}

static void only_changed_members_are_encoded_again(void **)
{
    assert_int_equal(count_encoded_members(), MEMBERS);
    for (unsigned i = 0; i < 3; i++) {
        drop("web", i);
        put("web", 100 + i, RF_MEMBER_DRAINING);
        put("web", MEMBERS + i, RF_MEMBER_ALIVE);
        publish(false);
        assert_int_equal(count_encoded_members(), 2);
    }
}

static void begin_targets(struct rf_rpc *call)
{
    rf_rpc_init(call, &client_state, &context);
    rf_rpc_set_method(call, rf_slice_text("GET"));
    rf_rpc_set_target(call, rf_slice_text("/v1/sd/prometheus"));
    rf_rpc_end_request(call);
}

/* Appends the next part of the reply to `text`. */
static void take_part(struct rf_rpc *call, struct rf_writer *text)
{
    constexpr int PART_SIZE_MAX = 20 * 1024;
    assert_uint_in_range(rf_api_answer(call, &context), 0, PART_SIZE_MAX);
    rf_write_bytes(text, rf_writer_data(&call->reply.body), rf_writer_size(&call->reply.body));
    rf_rpc_discard_unsent(call);
}

/* Checks that the targets are in strictly ascending order, and counts those whose id ends in 999.
 */
static unsigned count_stable_targets(const struct rf_writer *text)
{
    json_t *targets =
        json_loadb((const char *)rf_writer_data(text), rf_writer_size(text), 0, nullptr);
    assert_non_null(targets);
    char previous[32] = "";
    unsigned count = 0;
    for (size_t i = 0; i < json_array_size(targets); i++) {
        const json_t *labels = json_object_get(json_array_get(targets, i), "labels");
        char name[sizeof(previous)];
        snprintf(name, sizeof(name), "%s %s",
                 json_string_value(json_object_get(labels, "__meta_regfast_group")),
                 json_string_value(json_object_get(labels, "__meta_regfast_id")));
        assert_true(strcmp(previous, name) < 0);
        strcpy(previous, name);
        count += strcmp(name + strlen(name) - 3, "999") == 0;
    }
    json_decref(targets);
    return count;
}

static void a_list_in_parts_has_each_member_that_ran_throughout_once(void **)
{
    constexpr int STABLE_COUNT = 90;
    for (unsigned i = 0; i < STABLE_COUNT; i++) { /* change_at_random has only smaller numbers */
        put(i % 2 == 0 ? "web" : "zoo", 1000 * i + 999, RF_MEMBER_ALIVE);
    }
    for (unsigned i = 0; i < 3000; i++) { /* some parts have no target */
        put("old", i, RF_MEMBER_LEFT);
    }
    publish(false);
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct rf_rpc call;
        struct rf_writer text = {.pool = &pool};
        begin_targets(&call);
        while (!call.reply.is_complete) {
            take_part(&call, &text);
            change_at_random();
            if (below(4) == 0) {
                replace_the_group();
            }
        }
        assert_true(call.reply.has_parts && !call.reply.is_broken);
        assert_int_equal(count_stable_targets(&text), STABLE_COUNT);
        rf_writer_clear(&text);
        rf_rpc_fini(&call);
    }
}

static void a_list_in_parts_breaks_if_its_headers_would_be_untrue(void **)
{
    const struct rf_freshness current = {.current_s = RF_WAIT_S_MAX, .alone_s = RF_WAIT_S_MAX};
    const struct rf_freshness alone = {.alone_s = RF_WAIT_S_MAX};
    const struct {
        struct rf_freshness first, later;
        bool is_broken;
    } cases[] = {
        {current, alone, true},
        {current, {.is_unavailable = false}, true},
        {alone, {.is_unavailable = true}, true},
        {alone, current, false},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        struct rf_rpc call;
        struct rf_writer text = {.pool = &pool};
        begin_targets(&call);
        for (bool is_first = true; !call.reply.is_complete; is_first = false) {
            if (rf_member_table_set_freshness(table, is_first ? cases[i].first : cases[i].later)) {
                publish(false);
            }
            take_part(&call, &text);
        }
        assert_int_equal(call.reply.status, 200);
        assert_int_equal(call.reply.is_broken, cases[i].is_broken);
        rf_writer_clear(&text);
        rf_rpc_fini(&call);
    }
}

static void a_shortage_of_buffers_refuses_a_new_list_and_shrinks_the_parts_of_others(void **)
{
    constexpr int STABLE_COUNT = 90;
    for (unsigned i = 0; i < STABLE_COUNT; i++) {
        put("web", 1000 * i + 999, RF_MEMBER_ALIVE);
    }
    char meta[4000];
    snprintf(meta, sizeof(meta), "pad=%03900d\n", 0);
    const struct rf_member large = {
        .id = "large", .group = "zoo", .addr = "h:80", .weight = 1, .meta = meta};
    assert_true(rf_member_table_put(table, &large, nullptr) >= 0);
    publish(false);
    struct rf_buffer_pool client_pool = {.size_max = UINT32_MAX};
    struct rf_writer text = {.pool = &client_pool};
    struct rf_rpc begun;
    begin_targets(&begun);
    take_part(&begun, &text);
    assert_false(begun.reply.is_complete);
    const size_t taken_size = pool.size_max / 5 * 4;
    assert_true(rf_buffer_pool_charge(&pool, taken_size));

    struct rf_rpc refused;
    begin_targets(&refused);
    (void)rf_api_answer(&refused, &context);
    assert_int_equal(refused.reply.status, 503);
    rf_rpc_fini(&refused);

    while (!begun.reply.is_complete) {
        const size_t size = rf_writer_size(&text);
        take_part(&begun, &text);
        /* Only the last part has the large target. */
        assert_true(begun.reply.is_complete ||
                    rf_writer_size(&text) - size <= RF_WRITER_CRITICAL_SIZE_MAX);
    }
    assert_false(begun.reply.is_broken);
    assert_int_equal(count_stable_targets(&text), STABLE_COUNT);
    rf_rpc_fini(&begun);
    rf_buffer_pool_refund(&pool, taken_size);
    rf_writer_clear(&text);
    rf_buffer_pool_fini(&client_pool);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_list_that_reuses_bytes_equals_a_fresh_one_in_each_format,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_changed_members_are_encoded_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_list_in_parts_has_each_member_that_ran_throughout_once,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_list_in_parts_breaks_if_its_headers_would_be_untrue,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            a_shortage_of_buffers_refuses_a_new_list_and_shrinks_the_parts_of_others, set_up,
            tear_down),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
