/* SPDX-License-Identifier: MIT
 *
 * test_cluster_state.c - clients of registries that are not current: they ask a better one, and
 * take what they get if there is none.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "client/c/regfast.h"
#include "core/base/countof.h"
#include "tests/support/served_io.h"

constexpr int CALLS_COUNT = 100;
constexpr int CALL_TIMEOUT_MS = 2 * TIMEOUT_MS;
constexpr int HEARTBEAT_MS = 100;

static struct served first, second; /* both know web; only the second one knows db */
static struct regfast_client *client;
static char error[REGFAST_ERROR_SIZE];

static void set_cluster_state(struct served *served, enum rf_cluster_state cluster_state)
{
    (void)rf_member_table_set_freshness(served->table, rf_freshness_of(cluster_state));
    served_publish(served);
}

static void open_client(const char *registries)
{
    const struct regfast_options options = {.size = sizeof(options),
                                            .in_order = 1,
                                            .call_timeout_ms = CALL_TIMEOUT_MS,
                                            .heartbeat_ms = HEARTBEAT_MS};
    assert_int_equal(regfast_open(registries, &options, &client, error, sizeof(error)), 0);
}

static void begin(enum rf_cluster_state cluster_state, enum rf_cluster_state other)
{
    char registries[80];
    served_begin(&first, nullptr);
    served_begin(&second, nullptr);
    served_put(&second, "db", "db-1", "10.0.2.1:80", 100, RF_MEMBER_ALIVE);
    set_cluster_state(&first, cluster_state);
    set_cluster_state(&second, other);
    snprintf(registries, sizeof(registries), "%s,%s", first.addr, second.addr);
    open_client(registries);
}

static void end(void)
{
    regfast_close(client);
    served_stop(&first);
    served_stop(&second);
}

static int ask(const char *group)
{
    struct regfast_owner owner;
    return regfast_match(client, group, "k", 1, &owner, error, sizeof(error));
}

static void answered_by(const char *group, const struct served *served)
{
    if (ask(group) < 0) {
        fail_msg("%s", error);
    }
    assert_string_equal(regfast_last_registry(client), served->addr);
}

static uint64_t connections_count(const struct served *served)
{
    return rf_counter_get(&rf_server_info(served->server)->counters[0]->connections_accepted);
}

static void isolated_registry_is_left_for_a_better_one(void **)
{
    begin(RF_CLUSTER_STALE, RF_CLUSTER_CURRENT);
    answered_by("web", &second);
    end();
    begin(RF_CLUSTER_UNAVAILABLE, RF_CLUSTER_CURRENT);
    answered_by("web", &second);
    end();
    begin(RF_CLUSTER_ALONE, RF_CLUSTER_CURRENT);
    answered_by("web", &second);
    assert_int_equal(regfast_last_cluster_state(client), REGFAST_CLUSTER_CURRENT);
    end();
    begin(RF_CLUSTER_ALONE, RF_CLUSTER_CURRENT);
    answered_by("db", &second); /* which the first one denies */
    end();
}

static void registry_that_is_alone_is_preferred_to_a_stale_one(void **)
{
    for (int i = 0; i < 2; i++) {
        struct served *alone = i == 0 ? &first : &second;
        struct served *stale = i == 0 ? &second : &first;
        begin(i == 0 ? RF_CLUSTER_ALONE : RF_CLUSTER_STALE,
              i == 0 ? RF_CLUSTER_STALE : RF_CLUSTER_ALONE);
        for (int call = 0; call < CALLS_COUNT; call++) {
            answered_by("web", alone);
            assert_int_equal(regfast_last_cluster_state(client), REGFAST_CLUSTER_ALONE);
        }
        assert_int_equal(ask("nobody"), REGFAST_ENOTFOUND);
        assert_true(connections_count(&first) + connections_count(&second) <= 4);
        served_stop(alone);
        answered_by("web", stale);
        assert_int_equal(regfast_last_cluster_state(client), REGFAST_CLUSTER_STALE);
        served_begin(alone, nullptr);
        end();
    }
}

static void stale_answers_are_taken_if_nobody_has_better_ones(void **)
{
    begin(RF_CLUSTER_STALE, RF_CLUSTER_STALE);
    for (int i = 0; i < CALLS_COUNT; i++) {
        assert_int_equal(ask("web"), 0);
    }
    assert_true(connections_count(&first) + connections_count(&second) <= 3);
    served_stop(&second); /* nobody is there */
    assert_int_equal(ask("web"), 0);
    regfast_close(client);
    open_client(second.addr);
    assert_int_equal(ask("web"), REGFAST_EUNAVAILABLE);
    served_begin(&second, second.addr);
    end();
}

static void list_of_a_registry_that_is_isolated_is_complete(void **)
{
    struct regfast_member_list *list;
    begin(RF_CLUSTER_STALE, RF_CLUSTER_STALE);
    assert_int_equal(regfast_members(client, "web", &list, error, sizeof(error)), 0);
    assert_int_equal(list->count, 4);
    regfast_member_list_free(list);
    end();
}

static void group_is_unavailable_where_it_cannot_be_known(void **)
{
    static const enum rf_cluster_state cluster_states[] = {RF_CLUSTER_STALE,
                                                           RF_CLUSTER_UNAVAILABLE};
    for (size_t i = 0; i < RF_COUNTOF(cluster_states); i++) {
        begin(cluster_states[i], cluster_states[i]);
        assert_int_equal(ask("nobody"), REGFAST_EUNAVAILABLE);
        assert_int_equal(ask("nobody"), REGFAST_EUNAVAILABLE);
        assert_int_equal(ask("web"),
                         cluster_states[i] == RF_CLUSTER_UNAVAILABLE ? REGFAST_EUNAVAILABLE : 0);
        set_cluster_state(&first, RF_CLUSTER_CURRENT);
        set_cluster_state(&second, RF_CLUSTER_CURRENT);
        assert_int_equal(ask("nobody"), REGFAST_ENOTFOUND);
        end();
    }
}

/* ---- watches ---- */

static void eventually(struct regfast_watch *watch, enum regfast_watch_state state,
                       const char *server)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    for (uint64_t end_ms = served_now_ms() + TIMEOUT_MS; served_now_ms() < end_ms;) {
        assert_int_equal(regfast_watch_status(watch, &status), 0);
        if (status.state == (uint32_t)state && strcmp(status.registry, server) == 0) {
            return;
        }
        (void)regfast_watch_wait(watch, status.updates, 10, error, sizeof(error));
    }
    fail_msg("state %u of '%s', expected %d of '%s'", status.state, status.registry, (int)state,
             server);
}

static void copy_is_stale_while_its_registry_is_isolated(void **)
{
    struct regfast_watch *watch;
    begin(RF_CLUSTER_CURRENT, RF_CLUSTER_CURRENT);
    assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
    eventually(watch, REGFAST_WATCH_LIVE, first.addr);
    set_cluster_state(&first, RF_CLUSTER_STALE);
    eventually(watch, REGFAST_WATCH_LIVE, second.addr);
    set_cluster_state(&second, RF_CLUSTER_STALE);
    eventually(watch, REGFAST_WATCH_STALE, second.addr);
    set_cluster_state(&first, RF_CLUSTER_CURRENT);
    set_cluster_state(&second, RF_CLUSTER_CURRENT);
    for (uint64_t end_ms = served_now_ms() + TIMEOUT_MS;;) {
        struct regfast_watch_status status = {.size = sizeof(status)};
        assert_int_equal(regfast_watch_status(watch, &status), 0);
        if (status.state == REGFAST_WATCH_LIVE) {
            break;
        }
        assert_true(served_now_ms() < end_ms);
        (void)regfast_watch_wait(watch, status.updates, 10, error, sizeof(error));
    }
    end();
}

static void copy_follows_a_registry_that_is_alone_if_none_is_current(void **)
{
    struct regfast_watch *watch;
    struct regfast_watch_status status = {.size = sizeof(status)};
    struct regfast_member_list *list;
    begin(RF_CLUSTER_STALE, RF_CLUSTER_ALONE);
    assert_int_equal(regfast_watch(client, "db", &watch, error, sizeof(error)), 0);
    eventually(watch, REGFAST_WATCH_ALONE, second.addr);
    assert_int_equal(regfast_watch_status(watch, &status), 0);
    struct rf_member member = *rf_member_table_find(second.table, "db", "db-1");
    member.meta = "rack=b\n";
    assert_int_equal(rf_member_table_put(second.table, &member, nullptr), 1);
    served_publish(&second);
    assert_int_equal(regfast_watch_wait(watch, status.updates, TIMEOUT_MS, error, sizeof(error)),
                     0);
    assert_int_equal(regfast_watch_members(watch, &list, error, sizeof(error)), 0);
    assert_int_equal(list->digest, status.digest);
    assert_int_equal(list->members[0]->meta_count, 1);
    assert_string_equal(list->members[0]->meta[0].value, "b");
    regfast_member_list_free(list);
    set_cluster_state(&second, RF_CLUSTER_CURRENT);
    eventually(watch, REGFAST_WATCH_LIVE, second.addr);
    end();
}

static void copy_of_a_group_that_cannot_be_known_stays_empty(void **)
{
    struct regfast_watch *watch;
    struct regfast_watch_status status = {.size = sizeof(status)};
    begin(RF_CLUSTER_UNAVAILABLE, RF_CLUSTER_UNAVAILABLE);
    assert_int_equal(regfast_watch(client, "nobody", &watch, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch_wait(watch, 0, 5 * HEARTBEAT_MS, error, sizeof(error)),
                     -ETIMEDOUT);
    assert_int_equal(regfast_watch_status(watch, &status), 0);
    assert_int_equal(status.state, REGFAST_WATCH_EMPTY);
    set_cluster_state(&first, RF_CLUSTER_CURRENT);
    set_cluster_state(&second, RF_CLUSTER_CURRENT);
    if (regfast_watch_wait(watch, 0, TIMEOUT_MS, error, sizeof(error)) < 0) {
        fail_msg("%s", error);
    }
    assert_int_equal(regfast_watch_status(watch, &status), 0);
    assert_int_equal(status.state, REGFAST_WATCH_LIVE);
    assert_int_equal(status.members_count, 0);
    end();
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(isolated_registry_is_left_for_a_better_one),
        cmocka_unit_test(registry_that_is_alone_is_preferred_to_a_stale_one),
        cmocka_unit_test(copy_follows_a_registry_that_is_alone_if_none_is_current),
        cmocka_unit_test(stale_answers_are_taken_if_nobody_has_better_ones),
        cmocka_unit_test(list_of_a_registry_that_is_isolated_is_complete),
        cmocka_unit_test(group_is_unavailable_where_it_cannot_be_known),
        cmocka_unit_test(copy_is_stale_while_its_registry_is_isolated),
        cmocka_unit_test(copy_of_a_group_that_cannot_be_known_stays_empty),
    };
    served_choose_io(argc, argv);
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
