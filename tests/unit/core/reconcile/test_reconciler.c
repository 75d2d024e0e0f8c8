/* SPDX-License-Identifier: MIT */
#include "core/base/countof.h"
#include "core/reconcile/reconciler.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/value/record.h"
#include "net/source/gossip.h"

constexpr int TRACE_SIZE = 4096;
constexpr int TAGS_MAX = 4;

/* The state, unless the member's health decides whether it is in the ring. */
static const char *condition_of(const struct rf_member *member)
{
    if (member->is_unhealthy && rf_member_state_is_active(member->state)) {
        return rf_member_is_in_ring(member) ? "panic" : "unhealthy";
    }
    return rf_member_state_name(member->state);
}

struct fixture {
    struct rf_reconciler reconciler;
    struct rf_catalog *catalog; /* of the last look */
    char log[TRACE_SIZE];
    unsigned lines_count;
};

static void keep_line(void *context, enum rf_log_level level, const char *line)
{
    struct fixture *fixture = context;
    (void)level; /* what is said counts */
    size_t used = strlen(fixture->log);
    snprintf(fixture->log + used, TRACE_SIZE - used, "%s\n", line);
    fixture->lines_count++;
}

static int setup(void **state)
{
    struct fixture *fixture = aligned_alloc(alignof(struct fixture), sizeof(*fixture));
    assert_non_null(fixture);
    memset(fixture, 0, sizeof(*fixture));
    fixture->reconciler.log =
        (struct rf_log){.level_max = RF_LOG_DEBUG, .write = keep_line, .context = fixture};
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2),
                                         &fixture->reconciler.table, nullptr),
                     0);
    *state = fixture;
    return 0;
}

static void drop_catalog(struct fixture *fixture)
{
    if (fixture->catalog != nullptr) {
        fixture->catalog->published.free(&fixture->catalog->published);
        fixture->catalog = nullptr;
    }
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    drop_catalog(fixture);
    rf_member_table_free(fixture->reconciler.table);
    free(fixture);
    return 0;
}

static void log_groups(struct fixture *fixture, const struct rf_catalog *before,
                       const struct rf_catalog *after)
{
    struct rf_catalog_diff diff = rf_catalog_compare(before, after);
    rf_reconciler_log_groups(&fixture->reconciler, &diff);
    rf_catalog_diff_fini(&diff);
}

static bool apply_nodes(struct fixture *fixture, uint8_t source, enum rf_source_event_kind kind,
                        const struct rf_gossip_members *nodes)
{
    const struct rf_member **members = calloc(nodes->count + 1, sizeof(const void *));
    struct rf_tag_notes *notes = calloc(nodes->count + 1, sizeof(*notes));
    assert_non_null(members);
    assert_non_null(notes);
    for (size_t i = 0; i < nodes->count; i++) {
        const struct rf_member member = rf_gossip_source_member(&nodes->items[i], &notes[i]);
        members[i] = rf_record_new(&member);
    }
    const struct rf_source_event event = {
        .kind = kind, .members = members, .notes = notes, .count = nodes->count};
    const bool is_complete = rf_reconciler_apply(&fixture->reconciler, source, &event);
    for (size_t i = 0; i < nodes->count; i++) {
        rf_record_release(members[i]);
    }
    free((void *)members);
    free(notes);
    return is_complete;
}

/* A node with the tags that are not NULL. With `replicas`, `apply` also gives it weight=1. */
struct node {
    const char *name;
    const char *group;
    const char *addr;
    const char *replicas;
    enum rf_member_state state;
};

static void apply_from(struct fixture *fixture, uint8_t source, enum rf_source_event_kind kind,
                       const struct node *nodes, size_t count)
{
    struct rf_gossip_member *items = calloc(count + 1, sizeof(*items));
    struct rf_gossip_tag(*tags)[TAGS_MAX] = calloc(count + 1, sizeof(*tags));
    assert_non_null(items);
    assert_non_null(tags);
    for (size_t i = 0; i < count; i++) {
        const char *const names[TAGS_MAX] = {"group", "addr", "replicas", "weight"};
        const char *const node_values[TAGS_MAX] = {nodes[i].group, nodes[i].addr, nodes[i].replicas,
                                                   nodes[i].replicas != nullptr ? "1" : nullptr};
        items[i] = (struct rf_gossip_member){
            .name = nodes[i].name, .state = nodes[i].state, .tags = tags[i]};
        for (int t = 0; t < TAGS_MAX; t++) {
            if (node_values[t] != nullptr) {
                tags[i][items[i].tags_count++] = (struct rf_gossip_tag){names[t], node_values[t]};
            }
        }
    }
    const struct rf_gossip_members members = {.count = count, .items = items};
    assert_true(apply_nodes(fixture, source, kind, &members));
    free(items);
    free(tags);
}

static void apply(struct fixture *fixture, enum rf_source_event_kind kind, const struct node *nodes,
                  size_t count)
{
    apply_from(fixture, 0, kind, nodes, count);
}

static void see(struct fixture *fixture, struct node node)
{
    apply(fixture, RF_SOURCE_UPSERT, &node, 1);
}

/* "GROUP: ID ADDR REPLICAS STATE; ..." of all groups, as the next catalog has them. */
static const char *member_table_text(struct fixture *fixture)
{
    static char text[TRACE_SIZE];
    struct rf_catalog *next = nullptr;
    size_t used = 0;
    assert_int_equal(rf_member_table_commit(fixture->reconciler.table, &next, nullptr), 0);
    if (next != nullptr) {
        drop_catalog(fixture);
        fixture->catalog = next;
    }
    text[0] = '\0';
    for (size_t g = 0; g < fixture->catalog->groups_count; g++) {
        const struct rf_group *group = rf_catalog_group_at(fixture->catalog, g);
        for (size_t m = 0; m < group->members_count; m++) {
            const struct rf_member *member = rf_group_member_at(group, m);
            used +=
                (size_t)snprintf(text + used, TRACE_SIZE - used, "%s: %s %s %u %s; ", group->name,
                                 member->id, member->addr, member->weight, condition_of(member));
        }
    }
    return text;
}

static void bad_tags_of_a_placement_count_as_absent_and_are_logged_once(void **state)
{
    struct fixture *fixture = *state;
    static const char *const cases[][5] = {
        /* placement, weight, hash key; the effective weight; the log */
        {"eu-west", "3", "p", "1000", "placement 'eu-west'"},
        {"nginx", "0.5", "p", "1", "weight '0.5': allowed 1..65535"},
        {"nginx", "0", "p", "1", "replicas=0 drains"},
        {"nginx", "3", "", "3", "hash_key of 0 bytes"},
        {"haproxy", "300", "1", "300", "member_capped id='a' weight=300 points=4096"},
    };
    for (size_t i = 0; i < 2 * RF_COUNTOF(cases); i++) {
        const char *const *row = cases[i / 2];
        const struct rf_gossip_tag tags[] = {{"group", "web"},
                                             {"addr", "h:1"},
                                             {"placement", row[0]},
                                             {"weight", row[1]},
                                             {"hash-key", row[2]}};
        struct rf_gossip_member node = {.name = "a", .tags = tags, .tags_count = 5};
        const struct rf_gossip_members members = {.count = 1, .items = &node};
        char wanted[64];
        fixture->log[0] = '\0';
        assert_true(apply_nodes(fixture, 0, RF_SOURCE_UPSERT, &members));
        snprintf(wanted, sizeof(wanted), "web: a h:1 %s alive; ", row[3]);
        assert_string_equal(member_table_text(fixture), wanted);
        assert_int_equal(strstr(fixture->log, row[4]) != nullptr, i % 2 == 0);
    }
}

/* Announces the member "a" with the tags that are not NULL, and returns its listed weight. */
static uint32_t weight_with(struct fixture *fixture, const char *group, const char *placement,
                            const char *replicas, const char *weight)
{
    struct rf_gossip_tag tags[5] = {{"group", group}, {"addr", "h:1"}, {"placement", placement}};
    struct rf_gossip_member node = {.name = "a", .tags = tags, .tags_count = 3};
    if (replicas != nullptr) {
        tags[node.tags_count++] = (struct rf_gossip_tag){"replicas", replicas};
    }
    if (weight != nullptr) {
        tags[node.tags_count++] = (struct rf_gossip_tag){"weight", weight};
    }
    const struct rf_gossip_members members = {.count = 1, .items = &node};
    assert_true(apply_nodes(fixture, 0, RF_SOURCE_UPSERT, &members));
    (void)member_table_text(fixture);
    return rf_group_member_at(rf_catalog_group(fixture->catalog, group, strlen(group)), 0)->weight;
}

static void the_tags_and_the_placement_decide_the_weight(void **state)
{
    static const struct {
        const char *group, *replicas, *weight;
        uint32_t in_v2, in_crc32, in_nginx;
    } cases[] = {
        {"web", nullptr, nullptr, 1000, 10000, 1},
        {"web", "1000", nullptr, 1000, 1000, 1},
        {"web", "10000", nullptr, 1000, 10000, 1},
        {"web", "70", nullptr, 1000, 70, 1},
        {"web", "70", "invalid", 1000, 70, 1},
        {"web", "70", "3", 70, 70, 3},
        {"web", "10000", "3", 10000, 10000, 3},
        {"web", nullptr, "3", 1000, 1000, 3},
        {"web", "0", nullptr, 0, 0, 0},
        {"web", "0", "3", 0, 0, 0},
        {RF_REGISTRY_GROUP, "10000", nullptr, 10000, 10000, 1},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        const char *group = cases[i].group;
        const char *replicas = cases[i].replicas;
        const char *weight = cases[i].weight;
        assert_int_equal(weight_with(*state, group, "v2", replicas, weight), cases[i].in_v2);
        assert_int_equal(weight_with(*state, group, "crc32", replicas, weight), cases[i].in_crc32);
        assert_int_equal(weight_with(*state, group, "nginx", replicas, weight), cases[i].in_nginx);
    }
}

static void ignored_replicas_are_logged_once_unless_they_are_a_default(void **state)
{
    struct fixture *fixture = *state;
    (void)weight_with(fixture, "web", "v2", nullptr, nullptr);
    (void)weight_with(fixture, "web", "v2", "0", nullptr);
    (void)weight_with(fixture, "web", "v2", "1000", nullptr);
    (void)weight_with(fixture, "web", "v2", "10000", nullptr);
    (void)weight_with(fixture, "web", "v2", "70", "70");
    (void)weight_with(fixture, "web", "crc32", "70", nullptr);
    (void)weight_with(fixture, "web", "nginx", "70", nullptr);
    assert_string_equal(fixture->log, "");
    (void)weight_with(fixture, "web", "v2", "70", nullptr);
    (void)weight_with(fixture, "web", "v2", "80", nullptr);
    assert_int_equal(fixture->lines_count, 1);
    assert_non_null(strstr(fixture->log, "replicas_ignored id='a' group='web' replicas=70 "));
}

/* Announces a member with one more tag, and returns what is logged for the next catalog. */
static char *notes_after(struct fixture *fixture, struct node node, const char *tag,
                         const char *value)
{
    const struct rf_gossip_tag tags[] = {
        {"group", node.group}, {"addr", node.addr}, {"replicas", node.replicas}, {tag, value}};
    struct rf_gossip_member item = {
        .name = node.name, .state = node.state, .tags = tags, .tags_count = 4};
    const struct rf_gossip_members members = {.count = 1, .items = &item};
    member_table_text(fixture);
    struct rf_catalog *before = fixture->catalog;
    assert_true(apply_nodes(fixture, 0, RF_SOURCE_UPSERT, &members));
    assert_int_equal(rf_member_table_commit(fixture->reconciler.table, &fixture->catalog, nullptr),
                     0);
    fixture->log[0] = '\0';
    log_groups(fixture, before, fixture->catalog);
    rf_catalog_free(before);
    return fixture->log;
}

static void light_members_and_placements_beside_go_are_logged_once(void **state)
{
    static const struct {
        struct node node;
        const char *tag, *value;
        const char *log; /* up to its text */
    } steps[] = {
        {{"a", "web", "a:1", "1000", 0}, "x", "", ""},
        {{"b", "web", "b:1", "0", 0}, "x", "", ""},
        {{"b", "web", "b:1", "2", 0},
         "weight",
         "2",
         "member_light id='b' group='web' placement=v2 weight=2"},
        {{"c", "web", "c:1", "2", 0}, "weight", "2", ""},
        {{"d", "one", "d:1", "1", 0}, "placement", "nginx", ""},
        {{"e", "one", "e:1", "1", 0}, "placement", "nginx", ""},
        {{"e", "one", "d:1", "1", 0},
         "placement",
         "nginx",
         "member_light id='e' group='one' placement=nginx weight=1"},
        {{"go", RF_REGISTRY_GROUP, "g:1", "10000", 0},
         "x",
         "",
         "placement_differs id='go' group='one' theirs='crc32' ours=nginx"},
        {{"f", "one", "f:1", "1", 0}, "placement", "nginx", ""},
        {{"g", "two", "g:1", "1", 0}, "placement", "crc32", ""},
        {{"h", "three", "h:1", "1", 0},
         "placement",
         "ketama",
         "placement_differs id='go' group='three' theirs='crc32' ours=ketama"},
        {{"go", RF_REGISTRY_GROUP, "g:1", "10000", RF_MEMBER_LEFT}, "x", "", ""},
        {{"i", "four", "i:1", "1", 0}, "placement", "nginx", ""},
        {{"go", RF_REGISTRY_GROUP, "g:1", "10000", 0}, RF_PLACEMENT_TAG, "v2", ""},
    };
    struct fixture *fixture = *state;
    for (size_t i = 0; i < RF_COUNTOF(steps); i++) {
        char *log = notes_after(fixture, steps[i].node, steps[i].tag, steps[i].value);
        assert_ptr_equal(strchr(log, '\n'), strrchr(log, '\n'));
        char *text = strstr(log, " text=");
        if (text != nullptr) {
            *text = '\0';
        }
        assert_string_equal(log, steps[i].log);
    }
}

/* A member of "web", by a letter: alive, leaving, draining or failed. A capital: its check fails.
 */
static void see_checked(struct fixture *fixture, const char *id, char kind)
{
    const struct rf_gossip_tag tags[] = {{"group", "web"},
                                         {"addr", "h:1"},
                                         {"replicas", strchr("dD", kind) != nullptr ? "0" : "5"},
                                         {"weight", "5"},
                                         {"check", kind < 'a' ? "failed" : "other"}};
    struct rf_gossip_member node = {.name = id, .tags = tags, .tags_count = 5};
    node.state = strchr("lL", kind) != nullptr ? RF_MEMBER_LEAVING : node.state;
    node.state = strchr("fF", kind) != nullptr ? RF_MEMBER_FAILED : node.state;
    const struct rf_gossip_members members = {.count = 1, .items = &node};
    assert_true(apply_nodes(fixture, 0, RF_SOURCE_UPSERT, &members));
    rf_reconciler_prepare_commit(&fixture->reconciler);
}

static void unhealthy_members_have_keys_only_without_a_healthy_one_whatever_was_before(void **)
{
    static const char *const cases[][3] = {
        {"aa", "alive", "alive"},    {"Aa", "unhealthy", "alive"}, {"aA", "alive", "unhealthy"},
        {"AA", "panic", "panic"},    {"Ad", "panic", "draining"},  {"Al", "unhealthy", "leaving"},
        {"AD", "panic", "draining"}, {"Af", "panic", "failed"},    {"aL", "alive", "unhealthy"},
        {"FD", "failed", "draining"}};
    const size_t count = RF_COUNTOF(cases);
    for (size_t pair = 0; pair < count * count; pair++) {
        void *fresh;
        setup(&fresh);
        struct fixture *fixture = fresh;
        for (int step = 0; step < 2; step++) {
            const char *const *now = cases[step == 0 ? pair / count : pair % count];
            see_checked(fixture, "a", now[0][0]);
            see_checked(fixture, "b", now[0][1]);
            member_table_text(fixture);
            rf_catalog_check(fixture->catalog);
            const struct rf_group *group = rf_catalog_group_at(fixture->catalog, 0);
            assert_string_equal(condition_of(rf_group_member_at(group, 0)), now[1]);
            assert_string_equal(condition_of(rf_group_member_at(group, 1)), now[2]);
        }
        teardown(&fresh);
    }
}

static void a_group_enters_panic_once_when_its_healthy_member_is_removed(void **state)
{
    struct fixture *fixture = *state;
    see_checked(fixture, "a", 'a');
    see_checked(fixture, "b", 'A');
    member_table_text(fixture);
    assert_string_equal(fixture->log, "");
    apply(fixture, RF_SOURCE_REMOVE, &(struct node){.name = "a", .group = "web"}, 1);
    for (int i = 0; i < 2; i++) {
        see_checked(fixture, "b", 'A');
        assert_string_equal(member_table_text(fixture), "web: b h:1 5 panic; ");
        assert_int_equal(fixture->catalog->version, 2);
        assert_int_equal(fixture->lines_count, 1);
    }
    assert_non_null(strstr(fixture->log, "group_panic group='web'"));
    see_checked(fixture, "b", 'a');
    assert_non_null(strstr(fixture->log, "group_panic_ended group='web'"));
}

static void a_member_without_weight_drains_until_it_has_left(void **state)
{
    struct fixture *fixture = *state;
    struct node a = {"a", "web", "10.0.0.1:80", "10", RF_MEMBER_ALIVE};
    struct node b = {"b", "web", "10.0.0.2:80", "10", RF_MEMBER_ALIVE};
    see(fixture, a);
    see(fixture, b);
    a.replicas = "0";
    see(fixture, a);
    assert_string_equal(member_table_text(fixture),
                        "web: a 10.0.0.1:80 0 draining; web: b 10.0.0.2:80 10 alive; ");
    assert_int_equal(fixture->catalog->in_ring_count, 1);
    a.state = RF_MEMBER_LEAVING;
    see(fixture, a);
    a.state = RF_MEMBER_LEFT;
    see(fixture, a);
    assert_string_equal(member_table_text(fixture),
                        "web: a 10.0.0.1:80 0 left; web: b 10.0.0.2:80 10 alive; ");
    a.state = RF_MEMBER_ALIVE;
    a.replicas = "7";
    see(fixture, a);
    assert_string_equal(member_table_text(fixture),
                        "web: a 10.0.0.1:80 7 alive; web: b 10.0.0.2:80 10 alive; ");
    assert_int_equal(fixture->lines_count, 0);
}

static void a_member_keeps_its_place_through_failures(void **state)
{
    struct fixture *fixture = *state;
    struct node a = {"a", "web", "10.0.0.1:80", "10", RF_MEMBER_ALIVE};
    see(fixture, a);
    (void)member_table_text(fixture);
    const uint64_t digest = fixture->catalog->digest;
    for (int i = 1; i <= 5; i++) {
        a.state = RF_MEMBER_FAILED;
        see(fixture, a);
        assert_string_equal(member_table_text(fixture), "web: a 10.0.0.1:80 10 failed; ");
        a.state = RF_MEMBER_ALIVE;
        apply(fixture, RF_SOURCE_SNAPSHOT, &a, 1);
        assert_string_equal(member_table_text(fixture), "web: a 10.0.0.1:80 10 alive; ");
        assert_true(fixture->catalog->digest == digest);
    }
    assert_int_equal(fixture->lines_count, 0);
}

static void reconciler_follows_a_member_through_its_states(void **state)
{
    struct fixture *fixture = *state;
    struct node a = {"a", "web", "10.0.0.1:80", "10", RF_MEMBER_ALIVE};
    see(fixture, a);
    assert_string_equal(member_table_text(fixture), "web: a 10.0.0.1:80 10 alive; ");
    a.state = RF_MEMBER_FAILED;
    see(fixture, a);
    assert_string_equal(member_table_text(fixture), "web: a 10.0.0.1:80 10 failed; ");
    a.state = RF_MEMBER_ALIVE;
    a.addr = "10.0.0.1:81";
    a.replicas = nullptr;
    see(fixture, a);
    assert_string_equal(member_table_text(fixture), "web: a 10.0.0.1:81 1000 alive; ");
    apply(fixture, RF_SOURCE_REMOVE, &a, 1);
    assert_string_equal(member_table_text(fixture), "");
    assert_string_equal(fixture->log, "");
}

static void reconciler_leaves_ordinary_nodes_alone(void **state)
{
    struct fixture *fixture = *state;
    see(fixture, (struct node){.name = "plain"});
    assert_string_equal(member_table_text(fixture), "");
    assert_int_equal(rf_counter_get(&fixture->reconciler.counters.members_refused), 0);
    assert_string_equal(fixture->log, "");
}

static void reconciler_refuses_invalid_members_and_keeps_the_others(void **state)
{
    struct fixture *fixture = *state;
    static char long_addr[500];
    memset(long_addr, 'x', sizeof(long_addr) - 1);
    const struct node out_of_range[] = {
        {"zero", "web", "h:1", "-0", RF_MEMBER_ALIVE},
        {"negative", "web", "h:1", "-1", RF_MEMBER_ALIVE},
        {"letters", "web", "h:1", "abc", RF_MEMBER_ALIVE},
        {"empty", "web", "h:1", "", RF_MEMBER_ALIVE},
        {"no-addr", "web", nullptr, nullptr, RF_MEMBER_ALIVE},
        {"no-group-name", "", "h:1", nullptr, RF_MEMBER_ALIVE},
        {"long", "web", long_addr, nullptr, RF_MEMBER_ALIVE},
        {"bell\a", "web", "h:1", nullptr, RF_MEMBER_ALIVE},
        {"line", "web\nforged line", "h:1", nullptr, RF_MEMBER_ALIVE},
    };
    const size_t count = RF_COUNTOF(out_of_range);
    see(fixture, (struct node){"good", "web", "10.0.0.1:80", "5", RF_MEMBER_ALIVE});
    apply(fixture, RF_SOURCE_UPSERT, out_of_range, count);
    assert_string_equal(member_table_text(fixture), "web: good 10.0.0.1:80 5 alive; ");
    assert_int_equal(rf_counter_get(&fixture->reconciler.counters.members_refused), count);
    assert_int_equal(fixture->lines_count, count);
    assert_null(strchr(fixture->log, '\a'));
    assert_null(strstr(fixture->log, "\nforged"));
    assert_non_null(strstr(fixture->log, "abc"));
}

static void reconciler_tells_a_reason_once_and_a_new_one_again(void **state)
{
    struct fixture *fixture = *state;
    struct node a = {"a", "web", "10.0.0.1:80", "-1", RF_MEMBER_ALIVE};
    for (int i = 0; i < 100; i++) {
        see(fixture, a);
    }
    assert_int_equal(fixture->lines_count, 1);
    assert_int_equal(rf_counter_get(&fixture->reconciler.counters.members_refused), 100);
    a.replicas = "none";
    see(fixture, a);
    assert_int_equal(fixture->lines_count, 2);
    a.name = "b";
    see(fixture, a);
    assert_int_equal(fixture->lines_count, 3);
}

static void reconciler_does_not_let_others_fill_the_log(void **state)
{
    struct fixture *fixture = *state;
    char replicas[16];
    for (int i = 0; i < 1000; i++) {
        snprintf(replicas, sizeof(replicas), "x%d", i);
        see(fixture, (struct node){"a", "web", "10.0.0.1:80", replicas, RF_MEMBER_ALIVE});
    }
    assert_uint_in_range(fixture->lines_count, 1,
                         2 * RF_RECONCILER_LINES_MAX); /* a minute may pass */
    assert_int_equal(rf_counter_get(&fixture->reconciler.counters.members_refused), 1000);
}

static void reconciler_drops_a_member_whose_tags_become_invalid(void **state)
{
    struct fixture *fixture = *state;
    struct node a = {"a", "web", "10.0.0.1:80", "7", RF_MEMBER_ALIVE};
    see(fixture, a);
    a.replicas = "seven";
    see(fixture, a);
    assert_string_equal(member_table_text(fixture), "");
    assert_non_null(
        strstr(fixture->log, "member 'a': replicas 'seven': expected a number from 0 to 65535"));
    a.replicas = "7";
    see(fixture, a);
    assert_string_equal(member_table_text(fixture), "web: a 10.0.0.1:80 7 alive; ");
}

static void reconciler_caps_replicas_and_tells_it_once(void **state)
{
    struct fixture *fixture = *state;
    const struct node a = {"a", "web", "10.0.0.1:80", "99999999", RF_MEMBER_ALIVE};
    see(fixture, a);
    see(fixture, a);
    assert_string_equal(member_table_text(fixture), "web: a 10.0.0.1:80 65535 alive; ");
    assert_int_equal(rf_counter_get(&fixture->reconciler.counters.members_capped), 2);
    assert_int_equal(fixture->lines_count, 1);
    assert_non_null(strstr(fixture->log, "99999999"));
    assert_non_null(strstr(fixture->log, "65535"));
}

static void reconciler_resync_removes_who_is_not_on_the_list(void **state)
{
    struct fixture *fixture = *state;
    const struct node before[] = {
        {"a", "web", "10.0.0.1:80", "1", RF_MEMBER_ALIVE},
        {"b", "web", "10.0.0.2:80", "1", RF_MEMBER_ALIVE},
        {"c", "db", "10.0.0.3:80", "1", RF_MEMBER_ALIVE},
    };
    const struct node now[] = {
        {"d", "db", "10.0.0.4:80", "1", RF_MEMBER_ALIVE},
        {"b", "web", "10.0.0.2:80", "1", RF_MEMBER_LEFT},
        {"bad", "web", "10.0.0.5:80", "-1", RF_MEMBER_ALIVE},
    };
    apply(fixture, RF_SOURCE_UPSERT, before, 3);
    apply(fixture, RF_SOURCE_SNAPSHOT, now, 3);
    assert_string_equal(member_table_text(fixture), "db: d 10.0.0.4:80 1 alive; "
                                                    "web: b 10.0.0.2:80 1 left; ");
    apply(fixture, RF_SOURCE_SNAPSHOT, now, 0);
    assert_string_equal(member_table_text(fixture), "");
}

static const struct rf_group *commit_web(struct fixture *fixture)
{
    struct rf_catalog *next = nullptr;
    assert_int_equal(rf_member_table_commit(fixture->reconciler.table, &next, nullptr), 0);
    if (fixture->catalog != nullptr) {
        log_groups(fixture, fixture->catalog, next);
    }
    drop_catalog(fixture);
    fixture->catalog = next;
    return rf_catalog_group(next, "web", 3);
}

static void a_member_beyond_a_limit_is_listed_as_soon_as_there_is_room(void **state)
{
    struct fixture *fixture = *state;
    rf_member_table_free(fixture->reconciler.table); /* the budget does not limit v2 */
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_CRC32),
                                         &fixture->reconciler.table, nullptr),
                     0);
    rf_member_table_cache_rings(fixture->reconciler.table,
                                &(struct rf_ring_cache_config){.size_max = 1 << 20, .wake_fd = -1});
    assert_null(commit_web(fixture));
    see(fixture, (struct node){"b", "web", "b:1", "65535", RF_MEMBER_ALIVE});
    see(fixture, (struct node){"a", "web", "a:1", "65535", RF_MEMBER_ALIVE});
    assert_null(rf_group_member(commit_web(fixture), rf_slice_text("b")));
    assert_int_equal(rf_counter_get(&fixture->reconciler.counters.members_refused), 1);
    assert_non_null(strstr(fixture->log, "group_too_large group='web' omitted_count=1 "));
    const struct rf_member heavy = {
        .id = "x", .group = "web", .addr = "h:1", .weight = 65535, .has_weight = true};
    assert_int_equal(rf_reconciler_admit(&fixture->reconciler, &heavy, nullptr), RF_ELIMIT);
    see(fixture, (struct node){"a", "web", "a:1", "65535", RF_MEMBER_LEFT});
    assert_non_null(rf_group_member(commit_web(fixture), rf_slice_text("b")));
    assert_non_null(strstr(fixture->log, "group_fits group='web'"));
    assert_false(fixture->reconciler.sources[0].wants_snapshot);
}

static void a_source_removes_only_its_own_members(void **state)
{
    struct fixture *fixture = *state;
    const struct node a = {"a", "web", "a:1", "1", RF_MEMBER_ALIVE};
    const struct node b = {"b", "web", "b:1", "1", RF_MEMBER_ALIVE};
    apply_from(fixture, 0, RF_SOURCE_SNAPSHOT, &a, 1);
    apply_from(fixture, 1, RF_SOURCE_SNAPSHOT, &b, 1);
    apply_from(fixture, 0, RF_SOURCE_SNAPSHOT, &a, 1);
    apply_from(fixture, 0, RF_SOURCE_REMOVE, &b, 1);
    apply_from(fixture, 1, RF_SOURCE_REMOVE, &a, 1);
    see(fixture, (struct node){.name = "b"});
    see(fixture, (struct node){"b", "web", "b:2", "invalid", RF_MEMBER_ALIVE});
    assert_string_equal(member_table_text(fixture), "web: a a:1 1 alive; web: b b:1 1 alive; ");

    apply_from(fixture, 0, RF_SOURCE_SNAPSHOT, nullptr, 0);
    assert_string_equal(member_table_text(fixture), "web: b b:1 1 alive; ");
    apply_from(fixture, 1, RF_SOURCE_SNAPSHOT, nullptr, 0);
    assert_string_equal(member_table_text(fixture), "");
}

static void the_first_source_wins_a_shared_id_in_either_order(void **state)
{
    struct fixture *fixture = *state;
    const struct node nodes[] = {{"a", "web", "first:1", "1", RF_MEMBER_ALIVE},
                                 {"a", "web", "second:1", "1", RF_MEMBER_ALIVE}};
    for (uint8_t early = 0; early < 2; early++) {
        const uint8_t late = early == 0 ? 1 : 0;
        apply_from(fixture, early, RF_SOURCE_UPSERT, &nodes[early], 1);
        apply_from(fixture, late, RF_SOURCE_UPSERT, &nodes[late], 1);
        assert_string_equal(member_table_text(fixture), "web: a first:1 1 alive; ");
        assert_false(fixture->reconciler.sources[1].wants_snapshot);

        apply_from(fixture, 0, RF_SOURCE_REMOVE, &nodes[0], 1);
        assert_true(fixture->reconciler.sources[1].wants_snapshot);
        apply_from(fixture, 1, RF_SOURCE_SNAPSHOT, &nodes[1], 1);
        assert_string_equal(member_table_text(fixture), "web: a second:1 1 alive; ");
        assert_false(fixture->reconciler.sources[1].wants_snapshot);
        apply_from(fixture, 1, RF_SOURCE_REMOVE, &nodes[1], 1);
    }
}

static struct rf_member report(struct fixture *fixture, uint8_t source,
                               enum rf_source_event_kind kind, struct rf_member reported)
{
    reported.id = "a";
    reported.group = "web";
    if (reported.weight == 0 && reported.state != RF_MEMBER_DRAINING) {
        reported.weight = RF_REPLICAS_DEFAULT;
    }
    const struct rf_member *record = rf_record_new(&reported);
    const struct rf_source_event event = {
        .kind = kind, .members = &record, .count = kind == RF_SOURCE_SNAPSHOT ? 0 : 1};
    assert_true(rf_reconciler_apply(&fixture->reconciler, source, &event));
    rf_record_release(record);
    const struct rf_member *listed = rf_member_table_find(fixture->reconciler.table, "web", "a");
    return listed != nullptr ? *listed : (struct rf_member){.addr = "none"};
}

/* Applies an upsert, and returns how many of its records the catalog does not share. */
static size_t count_derived(struct fixture *fixture, const struct rf_member *const *records,
                            size_t count)
{
    const struct rf_source_event event = {
        .kind = RF_SOURCE_UPSERT, .members = records, .count = count};
    assert_true(rf_reconciler_apply(&fixture->reconciler, 0, &event));
    assert_true(rf_reconciler_prepare_commit(&fixture->reconciler));
    struct rf_catalog *catalog = nullptr;
    assert_int_equal(rf_member_table_commit(fixture->reconciler.table, &catalog, nullptr), 0);
    const struct rf_group *group = rf_catalog_group(catalog, "web", 3);
    assert_int_equal(group->spec.placement, RF_PLACEMENT_V2);
    size_t derived_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct rf_member *listed = rf_group_member(group, rf_slice_text(records[i]->id));
        assert_ptr_equal(listed->addr, records[i]->addr); /* even a derived one shares strings */
        derived_count += listed != records[i];
    }
    rf_catalog_free(catalog);
    return derived_count;
}

static void the_catalog_shares_the_records_that_nothing_changes(void **state)
{
    struct fixture *fixture = *state;
    rf_member_table_free(fixture->reconciler.table);
    fixture->reconciler.default_spec = RF_PLACEMENT_SPEC(RF_PLACEMENT_V2);
    assert_int_equal(
        rf_member_table_new(fixture->reconciler.default_spec, &fixture->reconciler.table, nullptr),
        0);
    struct rf_member members[] = {{.id = "a"},
                                  {.id = "b", .has_weight = true, .meta = "zone=a\n"},
                                  {.id = "c", .is_unhealthy = true, .output = "refused"}};
    const struct rf_member *records[3];
    for (size_t i = 0; i < 3; i++) {
        members[i].group = "web";
        members[i].addr = "10.0.0.1:80";
        members[i].weight = RF_REPLICAS_DEFAULT;
        members[i].source = RF_MEMBER_LEASE;
        members[i].since_ms = 7;
        records[i] = rf_record_new(&members[i]);
    }
    assert_int_equal(count_derived(fixture, records, 3), 0);
    struct rf_mark mark = {.group = "web", .id = "a", .reason = "repair", .since_ms = 9};
    assert_true(rf_member_table_put_mark(fixture->reconciler.table, &mark));
    assert_int_equal(count_derived(fixture, records, 3), 1);
    mark.is_lifted = true;
    assert_true(rf_member_table_put_mark(fixture->reconciler.table, &mark));
    assert_int_equal(count_derived(fixture, records, 3), 0);
    for (size_t i = 0; i < 3; i++) {
        rf_record_release(records[i]);
    }
}

static void reasons_are_derived_from_changes_unless_the_source_has_them(void **state)
{
    static const struct {
        struct rf_member reported;
        const char *reason;
    } steps[] = {
        {{.addr = "h:1"}, "registered"},
        {{.addr = "h:1", .is_unhealthy = true}, "check_failed"},
        {{.addr = "h:1"}, "recovered"},
        {{.addr = "h:1", .meta = "a=1\n", .weight = 5}, "recovered"},
        {{.addr = "h:2"}, "replaced"},
        {{.addr = "h:2", .state = RF_MEMBER_FAILED}, "crashed"},
        {{.addr = "h:2"}, "registered"},
        {{.addr = "h:2", .reason = RF_REASON_REPLACED}, "replaced"},
        {{.addr = "h:2", .state = RF_MEMBER_DRAINING}, "draining"},
        {{.addr = "h:2", .state = RF_MEMBER_LEFT}, "stopped"},
        {{.addr = "h:2", .state = RF_MEMBER_FAILED, .reason = RF_REASON_EXPIRED, .since_ms = 7},
         "expired"},
        {{.addr = "h:2", .state = RF_MEMBER_FAILED}, "expired"},
    };
    for (size_t i = 0; i < RF_COUNTOF(steps); i++) {
        const struct rf_member listed = report(*state, 0, RF_SOURCE_UPSERT, steps[i].reported);
        assert_string_equal(rf_member_reason_name(listed.reason), steps[i].reason);
        assert_true(listed.reason == RF_REASON_EXPIRED ? listed.since_ms == 7
                                                       : listed.since_ms > 7);
    }
}

static const struct rf_member *hidden_lease;

static const struct rf_member *find_lease(struct rf_source *, const char *group, const char *id)
{
    assert_string_equal(group, hidden_lease->group);
    assert_string_equal(id, hidden_lease->id);
    return hidden_lease;
}

static void a_hidden_member_appears_as_soon_as_the_winner_stops_running(void **state)
{
    struct fixture *fixture = *state;
    static struct rf_source leases = {.find = find_lease};
    fixture->reconciler.sources[1].source = &leases;
    hidden_lease = rf_record_new(
        &(struct rf_member){.id = "a", .group = "web", .addr = "lease:1", .weight = 1});
    const struct rf_member running = {.addr = "gossip:1"};
    const struct rf_member failed = {.addr = "gossip:1", .state = RF_MEMBER_FAILED};
    for (enum rf_source_event_kind kind = RF_SOURCE_UPSERT; kind <= RF_SOURCE_SNAPSHOT; kind++) {
        assert_string_equal(report(fixture, 0, RF_SOURCE_UPSERT, running).addr, "gossip:1");
        assert_string_equal(
            report(fixture, 1, RF_SOURCE_UPSERT, (struct rf_member){.addr = "lease:1"}).addr,
            "gossip:1");
        assert_string_equal(report(fixture, 0, kind, failed).addr, "lease:1");
        assert_string_equal(report(fixture, 0, RF_SOURCE_UPSERT, failed).addr, "lease:1");
        assert_false(fixture->reconciler.sources[1].wants_snapshot);
    }
    rf_record_release(hidden_lease);
}

static void admission_changes_nothing(void **state)
{
    struct fixture *fixture = *state;
    struct rf_member reported = {.id = "a", .group = "web", .addr = "h:1", .placement = "unknown"};
    assert_int_equal(rf_reconciler_admit(&fixture->reconciler, &reported, nullptr), 0);
    reported.meta = "not canonical";
    assert_int_equal(rf_reconciler_admit(&fixture->reconciler, &reported, nullptr), -EINVAL);
    assert_int_equal(rf_member_table_members_count(fixture->reconciler.table), 0);
    assert_string_equal(fixture->log, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(reasons_are_derived_from_changes_unless_the_source_has_them,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(the_catalog_shares_the_records_that_nothing_changes, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_hidden_member_appears_as_soon_as_the_winner_stops_running,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(admission_changes_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(the_tags_and_the_placement_decide_the_weight, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(ignored_replicas_are_logged_once_unless_they_are_a_default,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_source_removes_only_its_own_members, setup, teardown),
        cmocka_unit_test_setup_teardown(the_first_source_wins_a_shared_id_in_either_order, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(bad_tags_of_a_placement_count_as_absent_and_are_logged_once,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(light_members_and_placements_beside_go_are_logged_once,
                                        setup, teardown),
        cmocka_unit_test(
            unhealthy_members_have_keys_only_without_a_healthy_one_whatever_was_before),
        cmocka_unit_test_setup_teardown(
            a_group_enters_panic_once_when_its_healthy_member_is_removed, setup, teardown),
        cmocka_unit_test_setup_teardown(a_member_without_weight_drains_until_it_has_left, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_member_keeps_its_place_through_failures, setup, teardown),
        cmocka_unit_test_setup_teardown(reconciler_follows_a_member_through_its_states, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(reconciler_leaves_ordinary_nodes_alone, setup, teardown),
        cmocka_unit_test_setup_teardown(reconciler_refuses_invalid_members_and_keeps_the_others,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(reconciler_tells_a_reason_once_and_a_new_one_again, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(reconciler_does_not_let_others_fill_the_log, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(reconciler_drops_a_member_whose_tags_become_invalid, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_member_beyond_a_limit_is_listed_as_soon_as_there_is_room,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(reconciler_caps_replicas_and_tells_it_once, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(reconciler_resync_removes_who_is_not_on_the_list, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
