/* SPDX-License-Identifier: MIT
 *
 * test_seals_nomem.c - stores and seals of several registries, which follow one history of keys at
 * their own pace, on a virtual clock.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "net/source/etcd/seals.h"
#include "tests/support/failing_alloc.h"

constexpr int REGISTRIES = 3;
constexpr int MEMBERS = 6;
constexpr int SEAL = MEMBERS;
constexpr int REVISIONS_MAX = 4000;
constexpr int NOT_PUBLISHED = -1;

/* The state of etcd at each revision, for the one group. Each revision changes one key. */
static struct revision {
    int changed;
    int64_t created[MEMBERS]; /* 0: absent */
    int64_t sealed;
    char seal[128];
} history[REVISIONS_MAX];
static int64_t head;
static struct rf_etcd_time now;

static struct registry {
    struct rf_etcd_store *store;
    struct rf_etcd_seals *seals;
    int64_t revision; /* 0: it must list */
    struct rf_etcd_proposal proposal;
    bool is_proposing;
    struct rf_group_state published;
    size_t reported_count; /* the members and removed ids of the last report */
    int running;           /* as published: a bit for each member */
    size_t listed_count;
    uint64_t token, highest_token;
} registries[REGISTRIES];

static struct {
    uint64_t token;
    int running;
} sealed[REVISIONS_MAX];
static size_t sealed_count;

static bool publish(void *context, const struct rf_source_group *report)
{
    struct registry *registry = context;
    const struct rf_group_state *group = &registry->published;
    if (!rf_group_state_apply(&registry->published, report, RF_MEMBER_ETCD)) {
        return false;
    }
    registry->running = 0;
    registry->reported_count = report->count + report->removed_count;
    RF_TREE_EACH(struct rf_member, member, group->members) {
        registry->running |= rf_member_state_is_running(member->state) << (member->id[0] - 'a');
        assert_non_null(member->placement);
    }
    registry->listed_count = rf_tree_count(group->members);
    registry->token = group->fencing_token;
    if (registry->token == 0) {
        return true;
    }
    assert_true(registry->token >= registry->highest_token);
    registry->highest_token = registry->token;
    size_t i = 0;
    while (i < sealed_count && sealed[i].token != registry->token) {
        i++;
    }
    if (i == sealed_count) {
        sealed[sealed_count].token = registry->token;
        sealed[sealed_count++].running = registry->running;
    }
    assert_int_equal(sealed[i].running, registry->running);
    return true;
}

static uint64_t highest_token(void *context, const char *)
{
    return ((struct registry *)context)->highest_token;
}

static void on_changed(void *, const struct rf_etcd_entry *before,
                       const struct rf_etcd_entry *after)
{
    assert_ptr_not_equal(before, after);
}

static int on_committed(void *context, const struct rf_etcd_group *group, int64_t revision)
{
    return rf_etcd_seals_update(((struct registry *)context)->seals, group, revision);
}

static void on_skipped(void *, struct rf_slice, const char *reason)
{
    if (reason != nullptr) {
        fail_msg("%s", reason);
    }
}

/* Also a restart, which keeps what the data directory keeps. */
static void start(struct registry *registry, size_t size_max)
{
    rf_etcd_seals_free(registry->seals);
    rf_etcd_store_free(registry->store);
    rf_group_state_release(&registry->published);
    *registry = (struct registry){
        .store = rf_etcd_store_new(&(struct rf_etcd_store_config){
            "p", size_max, registry, on_changed, on_committed, .skipped = on_skipped}),
        .seals = rf_etcd_seals_new(&(struct rf_etcd_seals_config){
            .context = registry, .publish = publish, .highest_token = highest_token}),
        .running = NOT_PUBLISHED,
        .highest_token = registry->highest_token,
    };
}

static int set_up(void **)
{
    head = 1;
    sealed_count = 0;
    now = (struct rf_etcd_time){RF_S, 1000};
    for (int i = 0; i < REGISTRIES; i++) {
        registries[i].highest_token = 0;
        start(&registries[i], SIZE_MAX);
    }
    return 0;
}

static void advance(uint64_t ms)
{
    now.ns += ms * RF_MS;
    now.unix_ms += ms;
}

static struct revision *append(int changed)
{
    assert_true(++head < REVISIONS_MAX);
    history[head] = history[head - 1];
    history[head].changed = changed;
    return &history[head];
}

static void toggle(int member)
{
    struct revision *revision = append(member);
    revision->created[member] = revision->created[member] != 0 ? 0 : head;
}

static int running_in_etcd(void)
{
    int running = 0;
    for (int i = 0; i < MEMBERS; i++) {
        running |= (history[head].created[i] != 0) << i;
    }
    return running;
}

static int apply(struct registry *registry, const struct revision *revision, int index)
{
    char key[RF_ETCD_KEY_SIZE];
    const int64_t written = index == SEAL ? revision->sealed : revision->created[index];
    const char *value = index == SEAL ? revision->seal : "{\"Addr\":\"10.0.0.1:80\"}";
    (void)rf_etcd_key_format("p", index == SEAL ? RF_ETCD_SEAL : RF_ETCD_MEMBER, "web",
                             (char[]){(char)('a' + index), '\0'}, key);
    const Etcd__KeyValue pair = {
        .key = {strlen(key), (uint8_t *)key},
        .value = {strlen(value), (uint8_t *)value},
        .create_revision = written,
        .mod_revision = written,
    };
    return rf_etcd_store_apply(registry->store, &pair, written == 0, nullptr);
}

static int list(struct registry *registry)
{
    int code = 0;
    rf_etcd_store_begin_list(registry->store);
    for (int i = 0; code == 0 && i <= SEAL; i++) {
        code = apply(registry, &history[head], i);
    }
    if (code == 0) {
        rf_etcd_seals_begin_list(registry->seals);
        code = rf_etcd_store_commit(registry->store, head, nullptr);
    }
    registry->revision = code == 0 ? head : 0;
    return code;
}

/* A turn of the registry's thread, in which it receives up to `count` revisions. */
static void turn(struct registry *registry, uint64_t count)
{
    if (registry->revision == 0) {
        (void)list(registry);
    }
    for (; count > 0 && registry->revision != 0 && registry->revision < head; count--) {
        const struct revision *next = &history[++registry->revision];
        if (apply(registry, next, next->changed) < 0 ||
            rf_etcd_store_commit(registry->store, registry->revision, nullptr) < 0) {
            registry->revision = 0;
        }
    }
    if (registry->revision != 0) {
        (void)rf_etcd_seals_run(registry->seals, now);
        registry->is_proposing = registry->is_proposing ||
                                 rf_etcd_seals_propose(registry->seals, now, &registry->proposal);
    }
}

/* The registry's transaction reaches etcd. */
static void write_seal(struct registry *registry)
{
    if (registry->is_proposing && registry->proposal.mod_revision == history[head].sealed) {
        char *text = rf_etcd_value_format(RF_ETCD_SEAL,
                                          &(union rf_etcd_value){.seal = registry->proposal.seal});
        struct revision *revision = append(SEAL);
        revision->sealed = head;
        strcpy(revision->seal, text);
        free(text);
        advance(1);
    }
    registry->is_proposing = false;
}

static void settle(void)
{
    for (int round = 0; round < 5; round++) {
        advance(RF_ETCD_SEAL_RETRY_MS);
        for (int i = 0; i < REGISTRIES; i++) {
            turn(&registries[i], REVISIONS_MAX);
            write_seal(&registries[i]);
        }
    }
    for (int i = 0; i < REGISTRIES; i++) {
        assert_int_equal(registries[i].running, running_in_etcd());
        assert_int_equal(registries[i].token, registries[0].token);
        assert_false(rf_etcd_seals_propose(registries[i].seals, now, &registries[i].proposal));
    }
    assert_int_not_equal(registries[0].token, 0);
}

static void test_a_change_waits_for_its_seal(void **)
{
    struct registry *registry = &registries[0];
    toggle(0);
    turn(registry, 1);
    assert_int_equal(registry->running, NOT_PUBLISHED);
    assert_false(rf_etcd_seals_is_settled(registry->seals));
    assert_false(rf_etcd_seals_is_published(registry->seals, "web", 2));
    write_seal(registry);
    turn(registry, 1);
    assert_int_equal(registry->running, 1);
    assert_int_equal(registry->token, 1000);
    assert_true(rf_etcd_seals_is_settled(registry->seals));
    assert_true(rf_etcd_seals_is_published(registry->seals, "web", 2));
}

static void test_only_the_changed_member_is_reported(void **)
{
    for (int i = 0; i < 2 * MEMBERS - 1; i++) {
        toggle(i % MEMBERS);
        settle();
        assert_int_equal(registries[0].reported_count, 1);
    }
}

static void test_no_seal_is_starved_by_changes_that_overtake_each(void **)
{
    toggle(0);
    settle();
    for (int round = 0; round < 10; round++) {
        const uint64_t before = registries[1].token;
        toggle(1);
        turn(&registries[0], REVISIONS_MAX);
        const int proposed = running_in_etcd();
        const int64_t revision = head;
        for (int i = 0; i < 101; i++) {
            toggle(2 + i % 3);
        }
        write_seal(&registries[0]);
        advance(300);
        turn(&registries[1], REVISIONS_MAX);
        assert_true(registries[1].token > before);
        assert_int_equal(registries[1].running, proposed);
        assert_true(rf_etcd_seals_is_published(registries[1].seals, "web", revision));
        assert_false(rf_etcd_seals_is_published(registries[1].seals, "web", head - 1));
    }
}

static void test_without_a_seal_a_change_has_no_token_and_is_not_undone(void **)
{
    struct registry *registry = &registries[0];
    toggle(0);
    settle();
    toggle(1);
    turn(registry, 1);
    toggle(2);
    advance(RF_ETCD_SEAL_WAIT_MS - 1);
    turn(registry, 1);
    assert_int_equal(registry->running, 1);
    advance(1);
    turn(registry, 0);
    assert_int_equal(registry->running, 7);
    assert_int_equal(registry->token, 0);
    write_seal(registry); /* of the version before */
    turn(registry, 1);
    assert_int_equal(registry->running, 7);
    assert_int_equal(registry->token, 0);
    settle();
}

static void count_group(void *count, const char *)
{
    ++*(int *)count;
}

static void test_a_departed_member_is_listed_for_a_minute(void **)
{
    struct registry *registry = &registries[0];
    toggle(0);
    toggle(1);
    settle();
    for (int member = 0; member < 2; member++) {
        toggle(member);
        settle();
        const uint64_t token = registry->token;
        advance((RF_ETCD_DEPARTED_S - 2) * UINT64_C(1000));
        turn(registry, 0);
        assert_int_equal(registry->listed_count, 2 - member);
        advance(2000);
        turn(registry, 0);
        assert_int_equal(registry->listed_count, 1 - member);
        assert_int_equal(registry->token, member == 0 ? token : 0);
    }
    int count = 0;
    rf_etcd_seals_visit(registry->seals, count_group, &count);
    assert_int_equal(count, 0);
}

static void test_a_token_rises_although_the_clock_has_gone_back(void **)
{
    toggle(0);
    settle();
    const int64_t snapshot = head;
    toggle(1);
    settle();
    const uint64_t token = registries[0].token;
    head = snapshot;
    now.unix_ms = 1;
    for (int i = 0; i < REGISTRIES; i++) {
        start(&registries[i], SIZE_MAX);
    }
    settle();
    assert_true(registries[0].token > token);
}

static void test_the_store_has_a_limit(void **)
{
    start(&registries[0], 2048);
    toggle(0);
    assert_int_equal(list(&registries[0]), 0);
    for (int i = 0; i < 200; i++) {
        toggle(1);
        turn(&registries[0], 1);
        assert_int_equal(registries[0].revision, head);
    }
    for (int i = 1; i < MEMBERS; i++) {
        toggle(i);
    }
    assert_int_equal(list(&registries[0]), RF_ELIMIT);
}

static void random_step(struct rf_random *random)
{
    struct registry *registry = &registries[rf_random_below(random, REGISTRIES)];
    const uint64_t choice = rf_random_below(random, 1000);
    advance(choice < 5 ? RF_ETCD_SEAL_WAIT_MS : rf_random_below(random, 20));
    if (choice < 200) {
        toggle(1 + (int)rf_random_below(random, MEMBERS - 1));
    } else if (choice < 700) {
        failing_alloc_in = choice < 230 ? 1 + rf_random_below(random, 12) : 0;
        turn(registry, rf_random_below(random, 8));
        failing_alloc_in = 0;
    } else if (choice < 970) {
        write_seal(registry);
    } else if (choice < 980) {
        registry->is_proposing = false;
    } else if (choice < 990) {
        registry->revision = 0;
    } else if (choice < 997) {
        start(registry, SIZE_MAX);
    } else { /* a restore; transactions that are on their way still arrive */
        head = 2 + (int64_t)rf_random_below(random, (uint64_t)head - 1);
        for (int i = 0; i < REGISTRIES; i++) {
            registries[i].revision = 0;
        }
    }
}

/* `publish` checks the tokens. */
static void test_random_faults(void **state)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct rf_random random = {seed};
        set_up(state);
        toggle(0);
        for (int step = 0; step < 3000; step++) {
            random_step(&random);
        }
        settle();
        assert_true(sealed_count > 50);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_a_change_waits_for_its_seal, set_up),
        cmocka_unit_test_setup(test_only_the_changed_member_is_reported, set_up),
        cmocka_unit_test_setup(test_no_seal_is_starved_by_changes_that_overtake_each, set_up),
        cmocka_unit_test_setup(test_without_a_seal_a_change_has_no_token_and_is_not_undone, set_up),
        cmocka_unit_test_setup(test_a_departed_member_is_listed_for_a_minute, set_up),
        cmocka_unit_test_setup(test_a_token_rises_although_the_clock_has_gone_back, set_up),
        cmocka_unit_test_setup(test_the_store_has_a_limit, set_up),
        cmocka_unit_test(test_random_faults),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
