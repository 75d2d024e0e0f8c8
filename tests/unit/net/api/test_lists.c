/* SPDX-License-Identifier: MIT
 *
 * Lists that the encoder's thread assembles from the bytes of their previous version.
 */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "net/api/api.h"
#include "tests/support/sample_catalog.h"

#define GRPC "content-type", "application/grpc", "\0\0\0\0\5\12\3web", 10

enum { MEMBERS = 400, ROUNDS = 25 }; /* a worker does not encode that many members itself */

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
    {"/v1/groups/web", "accept", "text/event-stream", NULL, 0},
    {.target = "/members?group=web"},
    {.target = "/v1/sd/prometheus"},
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
static struct rf_watcher watcher;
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
    static const char *const metas[] = {NULL, "zone=a\n", "rack=\"<\xc3\xa4\nzone=b\n"};
    char id[16];
    char addr[200];
    snprintf(id, sizeof(id), "m%u", number);
    snprintf(addr, sizeof(addr), "h%0*u:80", (int)below(150), number);
    struct rf_member member = {.id = id, .group = group, .addr = addr, .state = state};
    member.weight = 1 + below(5);
    member.meta = metas[below(3)];
    member.since_ms = below(1000000);
    assert_true(rf_member_table_put(table, &member, NULL) >= 0);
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
        assert_int_equal(rf_member_table_commit(table, &catalog, NULL), 0);
    }
    context.catalog = catalog;
    rf_publish(&publisher, &catalog->published);
    while (rf_publisher_reclaim(&publisher)) {
    }
}

static int set_up(void **state)
{
    (void)state;
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, NULL), 0);
    rf_publisher_init(&publisher, &sample_commit(table)->published);
    for (unsigned i = 0; i < MEMBERS; i++) {
        put("web", i, RF_MEMBER_ALIVE);
    }
    publish(false);
    rf_watches_init(&watches, &counters);
    wake_fd = eventfd(0, EFD_CLOEXEC);
    assert_int_equal(rf_encoder_start(&publisher, info.instance, 64 << 20, &encoder, NULL), 0);
    rf_encoder_add_client(encoder, &client, wake_fd);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    rf_encoder_remove_client(&client);
    rf_encoder_free(encoder);
    rf_watches_fini(&watches);
    rf_buffer_pool_fini(&pool);
    rf_publisher_fini(&publisher);
    rf_member_table_free(table);
    return close(wake_fd);
}

static void ignore_wake(void *unused, struct rf_watcher *woken)
{
    (void)unused;
    (void)woken;
}

static void await_body(const struct rf_body_wait *wait)
{
    while (wait->client != NULL) {
        eventfd_t count;
        assert_int_equal(eventfd_read(wake_fd, &count), 0);
        rf_encoder_collect(&client, ignore_wake, NULL);
    }
}

/* Without an encoder, the list is encoded afresh. */
static const struct rf_buffer *ask(struct rf_rpc *call, const struct list *list,
                                   struct rf_encoder_client *through)
{
    context.encoder = through;
    rf_rpc_init(call, &watcher, &context);
    call->request.is_http2 = true;
    rf_rpc_set_method(call, rf_slice_text(list->body != NULL ? "POST" : "GET"));
    rf_rpc_set_target(call, rf_slice_text(list->target));
    if (list->header != NULL) {
        rf_rpc_add_header(call, rf_slice_text(list->header), rf_slice_text(list->value));
    }
    rf_rpc_add_body(call, (const uint8_t *)list->body, list->body_size);
    rf_rpc_end_request(call);
    rf_api_answer(call, &context);
    if (rf_rpc_awaits_body(call)) {
        await_body(&call->wait);
        rf_api_answer(call, &context);
    }
    if (call->reply.shared == NULL) {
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

static void a_list_that_reuses_bytes_equals_a_fresh_one_in_each_format(void **state)
{
    (void)state;
    for (unsigned round = 0; round < ROUNDS; round++) {
        if (round == ROUNDS / 2) {
            replace_the_group();
        }
        for (unsigned count = 1 + below(3); count > 0; count--) {
            change_at_random();
        }
        for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
            struct rf_rpc calls[2];
            const struct rf_buffer *reused = ask(&calls[0], &lists[i], &client);
            const struct rf_buffer *fresh = ask(&calls[1], &lists[i], NULL);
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
    for (const struct rf_member *member; (member = rf_group_next(&cursor)) != NULL;) {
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
    rf_encoder_get(&context, &format, &view, &watcher, &wait);
    await_body(&wait);
    rf_body_wait_end(&wait);
    return written_count;
}

static void only_changed_members_are_encoded_again(void **state)
{
    (void)state;
    assert_int_equal(count_encoded_members(), MEMBERS);
    for (unsigned i = 0; i < 3; i++) {
        drop("web", i);
        put("web", 100 + i, RF_MEMBER_DRAINING);
        put("web", MEMBERS + i, RF_MEMBER_ALIVE);
        publish(false);
        assert_int_equal(count_encoded_members(), 2);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_list_that_reuses_bytes_equals_a_fresh_one_in_each_format,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_changed_members_are_encoded_again, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
