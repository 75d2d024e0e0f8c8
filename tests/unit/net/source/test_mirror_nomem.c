/* SPDX-License-Identifier: MIT
 *
 * test_mirror_nomem.c - external sources, from the mirror through the reconciler to the catalog:
 * precedence, fencing tokens, staleness and the saved groups.
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/reconcile/reconciler.h"
#include "core/value/meta.h"
#include "core/value/record.h"
#include "net/service/lookup.h"
#include "net/source/mirror.h"
#include "tests/support/failing_alloc.h"

enum { GOSSIP, ETCD, KUBERNETES, IMPORT, SOURCES_COUNT, MEMBERS_COUNT = 4, STALE_AFTER_MS = 60000 };

static const char *const ids[MEMBERS_COUNT] = {"a", "b", "c", "d"};

static struct rf_reconciler *reconciler;
static struct rf_mirror *mirrors[SOURCES_COUNT];
static struct rf_catalog *catalog;
static unsigned gossiping;             /* a bit for each id */
static struct rf_member gossip_member; /* if set, it replaces the first gossiping member */
static bool is_incomplete[SOURCES_COUNT];
static char directory[32];
static int dir_fd;

static void open_mirror(int index, const char *scope, int fd)
{
    const struct rf_mirror_config config = {.source = RF_MEMBER_ETCD + index - ETCD,
                                            .stale_after_ms = STALE_AFTER_MS,
                                            .scope = scope,
                                            .data_dir_fd = fd};
    rf_mirror_free(mirrors[index]);
    assert_int_equal(rf_mirror_new(&config, &mirrors[index], nullptr), 0);
    struct rf_source *source = rf_mirror_source(mirrors[index]);
    reconciler->sources[index].source = source;
    source->tick(source); /* as in the reconciler's first round */
}

static void clear_table(void)
{
    rf_catalog_free(catalog);
    catalog = nullptr;
    rf_reconciler_fini(reconciler);
    rf_member_table_free(reconciler->table);
    reconciler->default_spec = RF_PLACEMENT_SPEC(RF_PLACEMENT_V2);
    assert_int_equal(rf_member_table_new(reconciler->default_spec, &reconciler->table, nullptr), 0);
}

static int setup(void **)
{
    static struct rf_reconciler storage;
    reconciler = memset(&storage, 0, sizeof(storage));
    gossiping = 0;
    gossip_member.id = nullptr;
    clear_table();
    open_mirror(ETCD, "", -1);
    open_mirror(KUBERNETES, "", -1);
    open_mirror(IMPORT, "", -1);
    rf_mirror_confirm(mirrors[IMPORT], rf_clock_ns(), 0);
    assert_non_null(mkdtemp(strcpy(directory, "/tmp/mirror-XXXXXX")));
    dir_fd = open(directory, O_RDONLY | O_DIRECTORY);
    return 0;
}

static int teardown(void **)
{
    for (int i = ETCD; i < SOURCES_COUNT; i++) {
        rf_mirror_free(mirrors[i]);
        mirrors[i] = nullptr;
    }
    clear_table();
    rf_member_table_free(reconciler->table);
    (void)unlinkat(dir_fd, "etcd.log", 0);
    (void)close(dir_fd);
    return rmdir(directory);
}

static size_t fill(struct rf_member members[MEMBERS_COUNT], unsigned mask)
{
    size_t count = 0;
    for (int i = 0; i < MEMBERS_COUNT; i++) {
        if ((mask >> i & 1) != 0) {
            members[count++] = (struct rf_member){.id = ids[i],
                                                  .group = "web",
                                                  .addr = "10.0.0.1:80",
                                                  .weight = RF_REPLICAS_DEFAULT,
                                                  .meta = "zone=a\n"};
        }
    }
    return count;
}

static void gossip(enum rf_source_event_kind kind, unsigned mask)
{
    struct rf_member members[MEMBERS_COUNT];
    const struct rf_member *records[MEMBERS_COUNT];
    const struct rf_source_event event = {
        .kind = kind, .members = records, .count = fill(members, mask)};
    if (gossip_member.id != nullptr) {
        members[0] = gossip_member;
    }
    gossiping = kind == RF_SOURCE_REMOVE ? gossiping & ~mask : gossiping | mask;
    bool has_records = true;
    for (size_t i = 0; i < event.count; i++) {
        records[i] = rf_record_new(&members[i]);
        has_records &= records[i] != nullptr;
    }
    is_incomplete[GOSSIP] |= !has_records || !rf_reconciler_apply(reconciler, GOSSIP, &event);
    for (size_t i = 0; i < event.count; i++) {
        rf_record_release(records[i]);
    }
}

static uint64_t put(int source, bool is_claimed, unsigned mask, uint64_t token)
{
    struct rf_member members[MEMBERS_COUNT];
    const size_t count = fill(members, mask);
    return rf_mirror_put(mirrors[source], &(struct rf_source_group){.name = "web",
                                                                    .is_claimed = is_claimed,
                                                                    .members = members,
                                                                    .count = count,
                                                                    .fencing_token = token});
}

static void take_events(void)
{
    for (uint8_t i = ETCD; i < SOURCES_COUNT; i++) {
        struct rf_source *source = rf_mirror_source(mirrors[i]);
        for (struct rf_source_event event; source->next(source, &event) == 1;) {
            is_incomplete[i] |= !rf_reconciler_apply(reconciler, i, &event);
        }
    }
}

static const struct rf_group *commit(void)
{
    struct rf_freshness freshness = rf_freshness_of(RF_CLUSTER_CURRENT);
    for (int i = ETCD; i < SOURCES_COUNT; i++) {
        const struct rf_source *source = rf_mirror_source(mirrors[i]);
        freshness = rf_freshness_worst(freshness, source->freshness(source));
    }
    (void)rf_member_table_set_freshness(reconciler->table, freshness);
    struct rf_catalog *next;
    assert_true(rf_reconciler_prepare_commit(reconciler));
    assert_int_equal(rf_member_table_commit(reconciler->table, &next, nullptr), 0);
    if (next != nullptr) {
        rf_catalog_free(catalog);
        catalog = next;
    }
    for (int i = ETCD; i < SOURCES_COUNT; i++) {
        struct rf_source *source = rf_mirror_source(mirrors[i]);
        (void)source->published(source, catalog, true);
    }
    return rf_catalog_group(catalog, "web", 3);
}

/* Returns whether any source was asked. */
static bool take_snapshots(void)
{
    bool has_asked = false;
    for (uint8_t i = 0; i < SOURCES_COUNT; i++) {
        struct rf_source *source = reconciler->sources[i].source;
        struct rf_source_event event;
        if (!reconciler->sources[i].needs_snapshot && !is_incomplete[i]) {
            continue;
        }
        has_asked = true;
        is_incomplete[i] = false;
        if (i == GOSSIP) {
            gossip(RF_SOURCE_SNAPSHOT, gossiping);
        } else {
            assert_int_equal(source->snapshot(source, &event), 0);
            assert_true(rf_reconciler_apply(reconciler, i, &event));
        }
    }
    take_events();
    return has_asked;
}

/* Does what the reconciler thread does, and returns the group "web". */
static const struct rf_group *publish(void)
{
    take_events();
    rf_reconciler_review_owners(reconciler);
    /* If the import's snapshot takes a group, the gossiping members follow in a second round. */
    if (take_snapshots()) {
        (void)take_snapshots();
    }
    return commit();
}

static void assert_group(const struct rf_group *group, enum rf_member_source source, unsigned mask,
                         uint64_t token)
{
    assert_int_equal(group != nullptr ? group->members_count : 0, __builtin_popcount(mask));
    for (int i = 0; i < MEMBERS_COUNT; i++) {
        if ((mask >> i & 1) != 0) {
            assert_int_equal(rf_group_member(group, rf_slice_text(ids[i]))->source, source);
            assert_int_equal(group->source, source);
            assert_int_equal(group->fencing_token, token);
        }
    }
}

static uint64_t count_displaced(enum rf_member_source owner)
{
    struct rf_external_status status = {};
    rf_claims_describe(&reconciler->claims, owner, &status);
    return status.displaced_count;
}

static void a_group_has_the_members_of_its_best_source_after_any_history(void **)
{
    unsigned seed = 1;
    bool claims[SOURCES_COUNT] = {};
    unsigned masks[SOURCES_COUNT] = {};
    uint64_t token = 0;
    for (int step = 0; step < 20000; step++) {
        const int source = rand_r(&seed) % SOURCES_COUNT;
        const unsigned mask = (unsigned)rand_r(&seed) % (1 << MEMBERS_COUNT);
        if (source == GOSSIP) {
            gossip(rand_r(&seed) % 2 == 0 ? RF_SOURCE_UPSERT : RF_SOURCE_REMOVE, mask);
        } else {
            claims[source] = rand_r(&seed) % 2 == 0;
            masks[source] = claims[source] ? mask : 0;
            token += source == ETCD;
            assert_true(put(source, claims[source], masks[source], source == ETCD ? token : 0) > 0);
        }
        if (rand_r(&seed) % 2 == 0) {
            continue;
        }
        masks[GOSSIP] = gossiping;
        const int best = claims[KUBERNETES] ? KUBERNETES : claims[ETCD] ? ETCD : GOSSIP;
        const enum rf_member_source owner =
            best == GOSSIP ? RF_MEMBER_GOSSIP : RF_MEMBER_ETCD + best - ETCD;
        /* All members have one address, so a gossiping one hides each imported one. */
        const bool is_imported = best == GOSSIP && gossiping == 0;
        assert_group(publish(), is_imported ? RF_MEMBER_ETCD_IMPORT : owner,
                     masks[is_imported ? IMPORT : best], best == ETCD ? token : 0);
        int displaced_count = best == GOSSIP ? 0 : __builtin_popcount(masks[IMPORT]);
        for (int i = 0; i < best; i++) {
            displaced_count += __builtin_popcount(masks[i]);
        }
        assert_int_equal(count_displaced(RF_MEMBER_ETCD) + count_displaced(RF_MEMBER_KUBERNETES) +
                             count_displaced(RF_MEMBER_ETCD_IMPORT),
                         displaced_count);
        assert_int_equal(rf_claims_admit(&reconciler->claims, "web", RF_MEMBER_LEASE, nullptr),
                         best == GOSSIP ? 0 : -EEXIST);
        assert_int_equal(rf_claims_admit(&reconciler->claims, "web", RF_MEMBER_ETCD, nullptr),
                         best == KUBERNETES ? -EEXIST : 0);
    }
}

enum condition { GONE, DRAINING, DRAINED, UNCHECKED, UNHEALTHY, HEALTHY, CONDITIONS_COUNT };

static const char *imported_addr, *gossip_meta;

/* Each source has one member, with an id of its own. */
static void report(int source, enum condition condition)
{
    struct rf_member members[MEMBERS_COUNT];
    (void)fill(members, 1U << source);
    struct rf_member member = members[0];
    member.addr = source == IMPORT ? imported_addr : member.addr;
    member.meta = source == GOSSIP ? gossip_meta : member.meta;
    member.weight = condition == DRAINING ? 0 : member.weight;
    member.is_unhealthy = condition == UNCHECKED || condition == UNHEALTHY;
    member.failure = condition == UNCHECKED ? RF_FAILURE_NEVER_PASSED : RF_FAILURE_ERROR;
    const struct rf_source_event mark = {
        .kind = RF_SOURCE_MARK,
        .mark = {.group = "web", .id = member.id, .is_lifted = condition != DRAINED}};
    const struct rf_source_group group = {.name = "web",
                                          .is_claimed = condition != GONE,
                                          .members = &member,
                                          .count = condition != GONE,
                                          .marks = &mark.mark,
                                          .marks_count = source == ETCD && condition == DRAINED};
    if (source == GOSSIP) {
        gossip_member = member;
        gossip(condition == GONE ? RF_SOURCE_REMOVE : RF_SOURCE_UPSERT, 1);
    } else {
        assert_true(rf_mirror_put(mirrors[source], &group) > 0);
    }
    assert_true(rf_reconciler_apply(reconciler, GOSSIP, &mark));
}

static void check_any_history(bool is_duplicate, bool is_exclusive)
{
    static const int by_precedence[SOURCES_COUNT] = {IMPORT, GOSSIP, ETCD, KUBERNETES};
    static const int ranks[CONDITIONS_COUNT] = {0, 1, 1, 1, 2, 3};
    enum condition conditions[SOURCES_COUNT] = {GONE};
    imported_addr = is_duplicate ? "10.0.0.1:80" : "10.0.0.2:80";
    gossip_meta = is_exclusive ? RF_HANDOVER_KEY "=" RF_HANDOVER_EMPTY "\n" : nullptr;
    unsigned seed = 1;
    for (int step = 0; step < 20000; step++) {
        const int source = rand_r(&seed) % SOURCES_COUNT;
        conditions[source] = (enum condition)(rand_r(&seed) % CONDITIONS_COUNT);
        report(source, conditions[source]);
        if (rand_r(&seed) % 3 == 0) {
            continue;
        }
        int best = IMPORT;
        unsigned present = 0;
        for (int i = 0; i < SOURCES_COUNT; i++) {
            const int next = by_precedence[i];
            best = ranks[conditions[next]] >= ranks[conditions[best]] ? next : best;
            present |= (unsigned)(conditions[next] != GONE) << next;
        }
        const bool is_shared = best == GOSSIP || best == IMPORT;
        unsigned listed = present & (is_shared ? 1U << GOSSIP | 1U << IMPORT : 1U << best);
        if ((listed & 1U << GOSSIP) != 0 && (is_duplicate || (is_exclusive && best == GOSSIP))) {
            listed = 1U << GOSSIP;
        }
        const struct rf_group *group = publish();
        if (listed == (1U << GOSSIP | 1U << IMPORT)) {
            assert_int_equal(group->members_count, 2);
            assert_true(group->has_imports && group->source == RF_MEMBER_GOSSIP);
        } else {
            const int only = listed != 0 ? __builtin_ctz(listed) : GOSSIP;
            assert_group(group, only == GOSSIP ? RF_MEMBER_GOSSIP : RF_MEMBER_ETCD + only - ETCD,
                         listed, 0);
            assert_true(group == nullptr || !group->has_imports);
        }
        assert_int_equal(reconciler->claims.displaced.table.count,
                         __builtin_popcount(present & ~listed));
    }
}

static void a_member_without_keys_displaces_no_other_source_after_any_history(void **)
{
    check_any_history(false, false);
}

static void an_imported_duplicate_is_hidden_after_any_history(void **)
{
    check_any_history(true, false);
}

static void an_exclusive_member_displaces_the_import_after_any_history(void **)
{
    check_any_history(false, true);
}

static void a_shared_group_is_complete_after_a_failed_allocation(void **)
{
    imported_addr = "10.0.0.2:80";
    gossip_meta = nullptr;
    for (size_t count = 1; count < 40; count++) {
        gossip_member.id = nullptr;
        gossip(RF_SOURCE_UPSERT, 1);
        assert_true(put(IMPORT, true, 6, 0) > 0);
        assert_group(publish(), RF_MEMBER_GOSSIP, 1, 0);
        report(IMPORT, HEALTHY);
        failing_alloc_in = count;
        take_events();
        (void)rf_reconciler_prepare_commit(reconciler);
        failing_alloc_in = 0;
        assert_int_equal(publish()->members_count, 2);
        gossip(RF_SOURCE_REMOVE, 1);
        assert_group(publish(), RF_MEMBER_ETCD_IMPORT, 1U << IMPORT, 0);
    }
}

static void departed_members_keep_nobody_out(void **)
{
    struct rf_member members[MEMBERS_COUNT];
    const struct rf_source_group departed = {
        .name = "web", .is_claimed = true, .members = members, .count = fill(members, 1)};
    members[0].state = RF_MEMBER_LEFT;
    for (int is_gossip_first = 0; is_gossip_first < 2; is_gossip_first++) {
        gossip(is_gossip_first ? RF_SOURCE_UPSERT : RF_SOURCE_REMOVE, 6);
        assert_true(put(ETCD, true, 1, 5) > 0);
        assert_group(publish(), RF_MEMBER_ETCD, 1, 5);
        assert_true(rf_mirror_put(mirrors[ETCD], &departed) > 0);
        if (!is_gossip_first) {
            assert_group(publish(), RF_MEMBER_ETCD, 1, 0);
            gossip(RF_SOURCE_UPSERT, 6);
            (void)publish();
        }
        assert_group(publish(), RF_MEMBER_GOSSIP, 6, 0);
        assert_true(rf_mirror_put(mirrors[ETCD], &departed) > 0);
        assert_group(publish(), RF_MEMBER_GOSSIP, 6, 0);
    }
}

static void a_token_never_comes_with_part_of_its_members(void **)
{
    for (size_t count = 1; count < 40; count++) {
        gossip(RF_SOURCE_UPSERT, 9);
        assert_true(put(ETCD, false, 0, 0) > 0);
        assert_group(publish(), RF_MEMBER_GOSSIP, 9, 0);
        assert_true(put(ETCD, true, 7, 5) > 0);
        failing_alloc_in = count;
        take_events();
        failing_alloc_in = 0;
        const struct rf_group *group = commit();
        if (group != nullptr && group->fencing_token != 0) {
            assert_group(group, RF_MEMBER_ETCD, 7, 5);
        }
        assert_group(publish(), RF_MEMBER_ETCD, 7, 5);
    }
}

/* Changes the members of etcd's group from those in `before` to those in `after`. */
static void put_difference(unsigned before, unsigned after, uint64_t token)
{
    struct rf_member members[MEMBERS_COUNT];
    const char *removed[MEMBERS_COUNT];
    struct rf_source_group group = {.name = "web",
                                    .is_difference = true,
                                    .members = members,
                                    .count = fill(members, after & ~before),
                                    .removed = removed,
                                    .fencing_token = token};
    for (int i = 0; i < MEMBERS_COUNT; i++) {
        if (((before & ~after) >> i & 1) != 0) {
            removed[group.removed_count++] = ids[i];
        }
    }
    while (rf_mirror_put(mirrors[ETCD], &group) == 0) {
    }
}

/* The token encodes the members. After a lost event, further ones arrive before the snapshot. */
static void a_token_never_comes_with_part_of_a_difference(void **)
{
    constexpr int MASKS_COUNT = 1 << MEMBERS_COUNT;
    unsigned seed = 1;
    unsigned mask = 0;
    size_t losses_count = 0;
    for (uint64_t step = 1; step < 20000; step++) {
        const unsigned before = mask;
        mask = (unsigned)rand_r(&seed) % MASKS_COUNT;
        failing_alloc_in = (size_t)rand_r(&seed) % 24;
        put_difference(before, mask, step * MASKS_COUNT + mask);
        if (rand_r(&seed) % 3 != 0) {
            take_events();
        }
        failing_alloc_in = 0;
        losses_count += is_incomplete[ETCD];
        const struct rf_group *group = commit();
        if (group != nullptr && group->fencing_token != 0) {
            assert_group(group, RF_MEMBER_ETCD, group->fencing_token % MASKS_COUNT,
                         group->fencing_token);
        }
        if (rand_r(&seed) % 5 == 0) {
            assert_group(publish(), RF_MEMBER_ETCD, mask, step * MASKS_COUNT + mask);
        }
    }
    assert_true(losses_count > 100);
    (void)publish();
}

static void an_event_names_only_what_has_changed(void **)
{
    assert_true(put(ETCD, true, 7, 5) > 0);
    (void)publish();
    put_difference(7, 15, 6);
    put_difference(15, 6, 7);
    struct rf_source *source = rf_mirror_source(mirrors[ETCD]);
    struct rf_source_event event;
    assert_int_equal(source->next(source, &event), 1);
    assert_false(event.group->is_whole);
    assert_int_equal(event.group->changed_count, 1);
    assert_string_equal(event.group->changed[0], "a");
    assert_true(rf_reconciler_apply(reconciler, ETCD, &event));
    assert_group(publish(), RF_MEMBER_ETCD, 6, 7);

    struct rf_mark mark = {.id = "b"};
    for (int i = 0; i < 2; i++, mark.is_lifted = true) {
        const struct rf_source_group group = {
            .name = "web", .is_difference = true, .marks = &mark, .marks_count = 1};
        assert_true(rf_mirror_put(mirrors[ETCD], &group) > 0);
        assert_int_equal(publish()->in_ring_count, mark.is_lifted ? 2 : 1);
    }
}

static void a_new_token_alone_is_a_new_version(void **)
{
    assert_true(put(ETCD, true, 3, 5) > 0);
    const uint64_t version = publish()->version;
    assert_true(put(ETCD, true, 3, 5) > 0);
    assert_int_equal(publish()->version, version);
    const uint64_t sequence = put(ETCD, true, 3, 6);
    assert_false(rf_mirror_shows(mirrors[ETCD], "web", sequence));
    assert_true(publish()->version > version);
    assert_true(rf_mirror_shows(mirrors[ETCD], "web", sequence));
}

static void a_put_does_not_wait_for_a_deferred_group(void **)
{
    rf_member_table_cache_rings(reconciler->table,
                                &(struct rf_ring_cache_config){
                                    .size_max = 1 << 20, .large_points = 1 << 20, .wake_fd = -1});
    struct rf_member member = {.id = "a",
                               .group = "go",
                               .addr = "h:1",
                               .weight = 100,
                               .has_weight = true,
                               .placement = "crc32"};
    const struct rf_source_group group = {
        .name = "go", .is_claimed = true, .members = &member, .count = 1};
    assert_true(rf_mirror_put(mirrors[ETCD], &group) > 0);
    (void)publish();
    rf_group_request(rf_catalog_group(catalog, "go", 2));
    rf_member_table_begin_round(reconciler->table, 1, 0);
    assert_true(rf_member_table_update_rings(reconciler->table, 1).is_changed); /* uses it up */
    member.weight = 200;
    assert_true(rf_mirror_put(mirrors[ETCD], &group) > 0);
    const uint64_t sequence = put(ETCD, true, 3, 5);
    (void)publish();
    assert_true(rf_mirror_shows(mirrors[ETCD], "web", sequence));
    assert_false(rf_mirror_shows(mirrors[ETCD], "go", sequence));
    rf_member_table_begin_round(reconciler->table, 1, 0);
    (void)publish();
    assert_true(rf_mirror_shows(mirrors[ETCD], "go", sequence));
}

static void a_failed_commit_publishes_no_put(void **)
{
    (void)publish();
    const uint64_t sequence = put(ETCD, true, 3, 5);
    struct rf_source *source = rf_mirror_source(mirrors[ETCD]);
    struct rf_source_event event;
    assert_int_equal(source->next(source, &event), 1);
    assert_true(rf_reconciler_apply(reconciler, ETCD, &event));
    (void)source->published(source, catalog, false);
    assert_false(rf_mirror_shows(mirrors[ETCD], "web", sequence));
    assert_non_null(publish());
    assert_true(rf_mirror_shows(mirrors[ETCD], "web", sequence));
}

static void settings_of_the_registries_change_no_owner_in_etcd(void **)
{
    struct rf_member members[MEMBERS_COUNT];
    struct rf_source_group group = {
        .name = "web", .is_claimed = true, .members = members, .count = fill(members, 7)};
    members[0].is_unhealthy = true;
    members[0].failure = RF_FAILURE_TIMEOUT;
    assert_true(rf_member_table_set_panic_threshold(reconciler->table, 100));
    const struct rf_source_event mark = {.kind = RF_SOURCE_MARK,
                                         .mark = {.group = "web", .id = "b"}};
    for (int i = 0; i < 2; i++) { /* before and after the member */
        assert_true(rf_reconciler_apply(reconciler, GOSSIP, &mark));
        assert_true(rf_mirror_put(mirrors[ETCD], &group) > 0);
        assert_int_equal(publish()->in_ring_count, 2);
        assert_false(publish()->is_panic);
    }
    group.marks = &(struct rf_mark){.id = "c", .reason = "disk"};
    group.marks_count = 1;
    assert_true(rf_mirror_put(mirrors[ETCD], &group) > 0);
    assert_string_equal(rf_group_member(publish(), rf_slice_text("c"))->output, "disk");
    assert_int_equal(publish()->in_ring_count, 1);

    group.marks_count = 0; /* in Kubernetes both apply */
    assert_true(rf_mirror_put(mirrors[KUBERNETES], &group) > 0);
    assert_true(publish()->is_panic);
    assert_int_equal(rf_group_member(publish(), rf_slice_text("b"))->reason, RF_REASON_DRAINED);
}

static void a_ring_over_the_budget_is_not_served_in_part(void **)
{
    rf_member_table_free(reconciler->table); /* the budget does not limit v2 */
    assert_int_equal(
        rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_CRC32), &reconciler->table, nullptr), 0);
    rf_member_table_cache_rings(reconciler->table,
                                &(struct rf_ring_cache_config){.size_max = 30000, .wake_fd = -1});
    assert_true(put(ETCD, true, 15, 5) > 0);
    assert_int_equal(publish()->fencing_token, 0);
    const struct rf_result result = rf_service_find(catalog, rf_slice_text("web"), RF_NEED_MEMBERS);
    assert_int_equal(result.code, RF_CODE_UNAVAILABLE);
    assert_non_null(strstr(result.message, "-max-ring-memory"));
    assert_true(put(ETCD, true, 3, 6) > 0);
    assert_group(publish(), RF_MEMBER_ETCD, 3, 6);
}

static void assert_answers(enum rf_cluster_state state, enum rf_code unknown)
{
    (void)publish();
    const struct rf_result found = rf_service_find(catalog, rf_slice_text("web"), RF_NEED_OWNER);
    assert_int_equal(found.code, RF_CODE_OK);
    assert_int_equal(found.state, state);
    assert_int_equal(rf_service_find(catalog, rf_slice_text("db"), RF_NEED_OWNER).code, unknown);
    assert_int_equal(rf_service_list(catalog).state,
                     unknown == RF_CODE_NOT_FOUND ? RF_CLUSTER_CURRENT : RF_CLUSTER_STALE);
}

static void only_the_groups_of_a_source_that_is_away_are_stale(void **)
{
    gossip(RF_SOURCE_UPSERT, 1);
    assert_answers(RF_CLUSTER_CURRENT, RF_CODE_UNAVAILABLE);
    assert_true(put(ETCD, true, 3, 5) > 0);
    assert_answers(RF_CLUSTER_STALE, RF_CODE_UNAVAILABLE);
    rf_mirror_confirm(mirrors[ETCD], rf_clock_ns() - STALE_AFTER_MS * RF_MS, 1);
    assert_answers(RF_CLUSTER_STALE, RF_CODE_UNAVAILABLE);
    rf_mirror_confirm(mirrors[ETCD], rf_clock_ns(), 1);
    assert_answers(RF_CLUSTER_CURRENT, RF_CODE_UNAVAILABLE);
    assert_non_null(rf_service_warm_up_reason(catalog));
    rf_mirror_confirm(mirrors[KUBERNETES], rf_clock_ns(), 1);
    assert_answers(RF_CLUSTER_CURRENT, RF_CODE_NOT_FOUND);
    assert_null(rf_service_warm_up_reason(catalog));
}

static void restart(const char *scope)
{
    clear_table();
    open_mirror(ETCD, scope, dir_fd);
}

static void saved_groups_are_stale_until_a_list_replaces_them(void **)
{
    restart("one");
    assert_true(put(ETCD, true, 3, 5) > 0);
    restart("one"); /* no list was complete */
    assert_group(publish(), RF_MEMBER_ETCD, 3, 5);
    assert_int_equal(catalog->freshness.external_states[RF_MEMBER_ETCD], RF_CLUSTER_UNAVAILABLE);
    assert_true(put(ETCD, true, 7, 0) > 0);
    rf_mirror_confirm(mirrors[ETCD], rf_clock_ns() - 5 * RF_S, 77);
    for (int i = 0; i < 2; i++) {
        restart("one");
        assert_group(publish(), RF_MEMBER_ETCD, 7, 0);
        assert_string_equal(rf_group_member_at(publish(), 0)->meta, "zone=a\n");
        assert_int_equal(catalog->freshness.external_states[RF_MEMBER_ETCD], RF_CLUSTER_STALE);
        assert_int_equal(rf_mirror_token(mirrors[ETCD], "web"), 5);
        struct rf_external_status status;
        struct rf_source *source = rf_mirror_source(mirrors[ETCD]);
        source->describe(source, &status);
        assert_uint_in_range(status.age_ms, 4990, STALE_AFTER_MS);
        assert_int_equal(status.version, 77);
    }
    rf_mirror_begin_list(mirrors[ETCD]);
    rf_mirror_keep(mirrors[ETCD], "web");
    rf_mirror_end_list(mirrors[ETCD]);
    assert_non_null(publish());
    rf_mirror_begin_list(mirrors[ETCD]);
    rf_mirror_end_list(mirrors[ETCD]);
    for (int i = 0; i < 3; i++) {
        assert_null(publish());
        assert_int_equal(rf_mirror_token(mirrors[ETCD], "web"), 5);
        restart("one");
    }
    assert_true(put(ETCD, true, 3, 6) > 0);
    restart("another");
    assert_null(publish());
    assert_int_equal(catalog->freshness.external_states[RF_MEMBER_ETCD], RF_CLUSTER_UNAVAILABLE);
}

static void a_truncated_file_restores_no_part_of_a_group(void **)
{
    restart("");
    assert_true(put(ETCD, true, 15, 5) > 0);
    open_mirror(ETCD, "", -1);
    char bytes[4096];
    int fd = openat(dir_fd, "etcd.log", O_RDONLY);
    const ssize_t size = read(fd, bytes, sizeof(bytes));
    (void)close(fd);
    for (ssize_t cut = size; cut > 0; cut -= 23) {
        fd = openat(dir_fd, "etcd.log", O_WRONLY | O_TRUNC);
        assert_int_equal(write(fd, bytes, (size_t)cut), cut);
        (void)close(fd);
        restart("");
        const struct rf_group *group = publish();
        assert_group(group, RF_MEMBER_ETCD, group != nullptr || cut == size ? 15 : 0, 5);
        open_mirror(ETCD, "", -1);
    }
}

static ssize_t read_file(char *bytes, size_t size)
{
    const int fd = openat(dir_fd, "etcd.log", O_RDONLY);
    const ssize_t count = read(fd, bytes, size);
    (void)close(fd);
    return count;
}

/* Adds a group with this name after the last put, and waits until the file has it. */
static void await_save(const char *name)
{
    assert_true(rf_mirror_put(mirrors[ETCD],
                              &(struct rf_source_group){.name = name, .is_claimed = true}) > 0);
    struct rf_source *source = rf_mirror_source(mirrors[ETCD]);
    source->tick(source);
    char bytes[4096];
    for (ssize_t size = 0; size <= 0 || memmem(bytes, (size_t)size, name, strlen(name)) == nullptr;
         size = read_file(bytes, sizeof(bytes))) {
        rf_clock_sleep(RF_MS);
    }
}

static void a_crash_leaves_whole_differences_in_the_file(void **)
{
    static const unsigned masks[] = {0, 7, 14, 9};
    static const char *const markers[] = {"", "first", "second", "third"};
    restart("");
    for (uint64_t token = 1; token < 4; token++) {
        put_difference(masks[token - 1], masks[token], token);
        await_save(markers[token]);
    }
    char bytes[4096];
    const ssize_t size = read_file(bytes, sizeof(bytes));
    uint64_t highest = 3;
    for (ssize_t cut = size; cut > 0; cut -= 29) {
        open_mirror(ETCD, "", -1);
        const int fd = openat(dir_fd, "etcd.log", O_WRONLY | O_TRUNC);
        assert_int_equal(write(fd, bytes, (size_t)cut), cut);
        (void)close(fd);
        restart("");
        const struct rf_group *group = publish();
        const uint64_t token = group != nullptr ? group->fencing_token : 0;
        assert_uint_in_range(token, cut == size ? highest : highest - (highest > 0), highest);
        assert_group(group, RF_MEMBER_ETCD, masks[token], token);
        highest = token;
    }
}

static void a_malformed_object_counts_once(void **)
{
    for (int i = 0; i < 3; i++) {
        rf_mirror_skip(mirrors[ETCD], "", "key\n1", "no JSON");
    }
    struct rf_external_status status;
    struct rf_source *source = rf_mirror_source(mirrors[ETCD]);
    source->describe(source, &status);
    assert_int_equal(status.skipped_total, 1);
    assert_string_equal(status.skipped, "key?1: no JSON");
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_group_has_the_members_of_its_best_source_after_any_history),
        TEST(a_member_without_keys_displaces_no_other_source_after_any_history),
        TEST(an_imported_duplicate_is_hidden_after_any_history),
        TEST(an_exclusive_member_displaces_the_import_after_any_history),
        TEST(a_shared_group_is_complete_after_a_failed_allocation),
        TEST(departed_members_keep_nobody_out),
        TEST(a_token_never_comes_with_part_of_its_members),
        TEST(a_token_never_comes_with_part_of_a_difference),
        TEST(an_event_names_only_what_has_changed),
        TEST(a_new_token_alone_is_a_new_version),
        TEST(a_put_does_not_wait_for_a_deferred_group),
        TEST(a_failed_commit_publishes_no_put),
        TEST(settings_of_the_registries_change_no_owner_in_etcd),
        TEST(a_ring_over_the_budget_is_not_served_in_part),
        TEST(only_the_groups_of_a_source_that_is_away_are_stale),
        TEST(saved_groups_are_stale_until_a_list_replaces_them),
        TEST(a_truncated_file_restores_no_part_of_a_group),
        TEST(a_crash_leaves_whole_differences_in_the_file),
        TEST(a_malformed_object_counts_once),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
