/* SPDX-License-Identifier: MIT
 *
 * stores.h - three registries on a virtual clock, with embedded leases or leases in etcd.
 *
 * Both adapters run the real rules, and replicate each change before the next request. They replace
 * the threads and the I/O, so they do not cover concurrent writes. Include cmocka.h first.
 */
#pragma once

#include <stdlib.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "net/source/etcd/client.h"
#include "net/source/etcd/lease/table.h"
#include "net/source/etcd/seals.h"

enum { A, B, C, REGISTRIES_COUNT };

/* `at` is the registry that gets the call. All members are in the group "web". */
struct store {
    void (*open)(void);
    void (*close)(void);
    void (*settle)(void); /* does all that is due at `now` */
    int (*write)(int at, const struct rf_lease_request *request, bool *ret_is_changed);
    void (*revoke)(int at, const char *token);
    void (*visit_checks)(int at, rf_leases_visit_check *visit, void *context);
    void (*report)(int at, const struct rf_lease *lease,
                   const struct rf_lease_check_result *result);
    struct rf_member (*find)(int at, const char *id); /* zeroed if the member is not listed */
};

static const char *const names[REGISTRIES_COUNT] = {"A", "B", "C"};
static const struct rf_quota quota = {.members = 2, .points = 100};
static struct rf_lease_time now;
static int running_count; /* the registries from this index on have crashed */
static struct rf_error err;

static uint64_t skews_us[REGISTRIES_COUNT]; /* how far each wall clock is ahead */

static bool has_token(void *wanted, const char *token, const char *)
{
    return strcmp(wanted, token) == 0;
}

/* ---- embedded leases ---- */

static struct rf_leases *embedded[REGISTRIES_COUNT];
static int streams[REGISTRIES_COUNT][REGISTRIES_COUNT];

static void embedded_open(void)
{
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        const struct rf_leases_config config = {.name = names[at], .run = (uint64_t)at + 1};
        embedded[at] = RF_MUST(rf_leases_new(&config, now));
        rf_leases_set_gossip(embedded[at], &(struct rf_leases_gossip){.has_exchanged = true});
        for (int to = 0; to < REGISTRIES_COUNT; to++) {
            streams[at][to] =
                to != at ? rf_leases_open(embedded[at], names[to], (uint64_t)to + 1, &err) : -1;
        }
    }
}

static void embedded_close(void)
{
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        rf_leases_free(embedded[at]);
    }
}

static bool deliver(int from, int to)
{
    static uint8_t buffer[RF_LEASES_MESSAGE_SIZE_MAX];
    const size_t size = from != to ? rf_leases_send(embedded[from], streams[from][to], buffer) : 0;
    if (size > 0) {
        assert_int_equal(
            rf_leases_receive(embedded[to], streams[to][from], rf_slice(buffer, size), &err), 0);
    }
    return size > 0;
}

static void embedded_settle(void)
{
    for (int at = 0; at < running_count; at++) {
        rf_leases_tick(embedded[at],
                       (struct rf_lease_time){now.now_ns, now.wall_us + skews_us[at]});
    }
    for (bool is_busy = true; is_busy;) {
        is_busy = false;
        for (int pair = 0; pair < running_count * running_count; pair++) {
            is_busy |= deliver(pair / running_count, pair % running_count);
        }
    }
    for (int at = 0; at < running_count; at++) {
        for (struct rf_lease_view view; rf_leases_peek_change(embedded[at], &view);) {
            rf_leases_consume_change(embedded[at]);
        }
    }
}

/* Follows execute_lease in net/reconcile/writes.c. */
static int embedded_write(int at, const struct rf_lease_request *request, bool *ret_is_changed)
{
    if (request->op == RF_LEASE_CLOSED) {
        rf_leases_refused(embedded[at], request);
        return 0;
    }
    if (request->op == RF_LEASE_PUT && request->lease.token != nullptr) {
        const struct rf_lease_usage usage = rf_leases_usage(embedded[at], request);
        if (rf_lease_check_quota(&usage, request->lease.token, quota, &err) < 0) {
            return err.code;
        }
    }
    struct rf_lease_result result;
    uint64_t version;
    const int code =
        rf_leases_write(embedded[at], request, nullptr, nullptr, &result, &version, &err);
    *ret_is_changed = result.is_changed;
    return code;
}

static void embedded_revoke(int at, const char *token)
{
    (void)rf_leases_revoke(embedded[at], &(size_t){}, has_token, (char *)token);
}

static void embedded_visit_checks(int at, rf_leases_visit_check *visit, void *context)
{
    rf_leases_visit_checks(embedded[at], visit, context);
}

static void embedded_report(int at, const struct rf_lease *lease,
                            const struct rf_lease_check_result *result)
{
    assert_int_equal(rf_leases_report_check(embedded[at], lease, result), 0);
}

static struct rf_member embedded_find(int at, const char *id)
{
    struct rf_lease_view view;
    return rf_leases_find(embedded[at], "web", id, &view) ? view.member : (struct rf_member){};
}

static const struct store embedded_store = {embedded_open,   embedded_close,  embedded_settle,
                                            embedded_write,  embedded_revoke, embedded_visit_checks,
                                            embedded_report, embedded_find};

/* ---- leases in etcd ---- */

constexpr int ETCD_LEASES_MAX = 4096;
constexpr int PRESENCE_TTL_S = 5;

static struct {
    struct rf_etcd_store *keys; /* stands for etcd itself, and for each registry's copy */
    struct rf_etcd_table tables[REGISTRIES_COUNT];
    struct rf_etcd_seals *seals;
    struct rf_group_state published;
    struct etcd_lease {
        uint64_t renewed_ns;
        uint32_t ttl_s; /* 0: revoked */
    } leases[ETCD_LEASES_MAX];
    int64_t leases_count;
} etcd;

static struct etcd_lease *etcd_lease(int64_t id)
{
    assert_uint_in_range(id - RF_ETCD_LEASE_ID(0), 0, ETCD_LEASES_MAX - 1);
    return &etcd.leases[id - RF_ETCD_LEASE_ID(0)];
}

static void on_changed(void *, const struct rf_etcd_entry *before,
                       const struct rf_etcd_entry *after)
{
    for (int at = 0; at < running_count; at++) {
        rf_etcd_table_note(&etcd.tables[at], before, after);
    }
}

static int on_committed(void *, const struct rf_etcd_group *group, int64_t revision)
{
    return rf_etcd_seals_update(etcd.seals, group, revision);
}

static void on_skipped(void *context, struct rf_slice key, const char *reason)
{
    (void)context, (void)key;
    if (reason != nullptr) {
        fail_msg("a registry has written an invalid key: %s", reason);
    }
}

static bool on_published(void *, const struct rf_source_group *group)
{
    return rf_group_state_apply(&etcd.published, group, RF_MEMBER_ETCD);
}

static uint64_t no_fencing_token(void *context, const char *group)
{
    (void)context, (void)group;
    return 0;
}

static void etcd_open(void)
{
    memset(&etcd, 0, sizeof(etcd));
    etcd.keys = rf_etcd_store_new(&(struct rf_etcd_store_config){
        "regfast/", SIZE_MAX, nullptr, on_changed, on_committed, .skipped = on_skipped});
    etcd.seals = rf_etcd_seals_new(
        &(struct rf_etcd_seals_config){.publish = on_published, .highest_token = no_fencing_token});
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        etcd.tables[at].registry = names[at];
    }
}

static void etcd_close(void)
{
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        rf_etcd_table_fini(&etcd.tables[at]);
    }
    rf_etcd_seals_free(etcd.seals);
    rf_etcd_store_free(etcd.keys);
    rf_group_state_release(&etcd.published);
}

static struct rf_etcd_plan new_plan(const char *group, const char *id)
{
    return (struct rf_etcd_plan){
        .store = etcd.keys, .group = group, .id = id, .now_ms = now.wall_us / 1000};
}

static void apply_step(const struct rf_etcd_plan *plan, enum rf_etcd_kind kind, int64_t lease)
{
    const struct rf_etcd_step *step = &plan->steps[kind];
    char key[RF_ETCD_KEY_SIZE];
    char *text = step->action == RF_ETCD_PUT ? rf_etcd_value_format(kind, &step->value) : nullptr;
    Etcd__KeyValue pair = ETCD__KEY_VALUE__INIT;
    pair.key = rf_etcd_bytes(rf_etcd_key_format("regfast/", kind, plan->group, plan->id, key));
    pair.value = rf_etcd_bytes(rf_slice_text(text != nullptr ? text : ""));
    pair.lease = lease;
    pair.mod_revision = rf_etcd_store_revision(etcd.keys) + 1;
    pair.create_revision =
        step->before != nullptr ? step->before->create_revision : pair.mod_revision;
    assert_int_equal(rf_etcd_store_apply(etcd.keys, &pair, text == nullptr, &err), 0);
    free(text);
}

/* Does the work of jobs.c and of etcd. Returns whether a key has changed. */
static bool execute(const struct rf_etcd_plan *plan)
{
    if (plan->renewal != 0) {
        etcd_lease(plan->renewal)->renewed_ns = now.now_ns;
    }
    if (!rf_etcd_plan_writes(plan)) {
        return false;
    }
    int64_t unused[RF_ETCD_KINDS_COUNT];
    for (size_t i = rf_etcd_plan_unused_leases(plan, unused); i-- > 0;) {
        etcd_lease(unused[i])->ttl_s = 0;
    }
    const int64_t first_granted = RF_ETCD_LEASE_ID(0) + etcd.leases_count;
    for (int grant = 0; grant < RF_ETCD_GRANTS_COUNT; grant++, etcd.leases_count++) {
        *etcd_lease(first_granted + grant) = (struct etcd_lease){now.now_ns, plan->grants_s[grant]};
    }
    /* The plan borrows from the keys that it replaces. */
    const struct rf_etcd_group *group = rf_etcd_store_group(etcd.keys, plan->group);
    struct rf_etcd_keys old =
        rf_etcd_keys_retain(group != nullptr ? &group->keys : &(struct rf_etcd_keys){});
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        const int64_t lease = plan->steps[kind].lease;
        if (plan->steps[kind].action >= RF_ETCD_PUT) {
            apply_step(plan, (enum rf_etcd_kind)kind,
                       lease < 0 ? first_granted + RF_ETCD_NEW_LEASE(0) - lease : lease);
        }
    }
    rf_etcd_keys_release(&old);
    assert_int_equal(rf_etcd_store_commit(etcd.keys, rf_etcd_store_revision(etcd.keys) + 1, &err),
                     0);
    return true;
}

/* Deletes one key whose etcd lease has ended. Returns false if there is none. */
static bool expire_key(void)
{
    RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(etcd.keys)) {
        for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
            RF_TREE_EACH(struct rf_etcd_entry, key, group->keys.trees[kind]) {
                const struct etcd_lease *lease = key->lease != 0 ? etcd_lease(key->lease) : nullptr;
                if (lease != nullptr && now.now_ns >= lease->renewed_ns + lease->ttl_s * RF_S) {
                    struct rf_etcd_plan plan = new_plan(key->group, key->id);
                    rf_etcd_plan_set(&plan, key->kind, nullptr, 0);
                    return execute(&plan);
                }
            }
        }
    }
    return false;
}

/* Follows add_own_jobs in net/source/etcd/lease/leases.c. Returns whether a key has changed. */
static bool run_registry(struct rf_etcd_table *table)
{
    assert_false(rf_etcd_table_update(table, etcd.keys, now.now_ns));
    struct rf_etcd_plan plan = new_plan(RF_ETCD_CHECKERS, table->registry);
    rf_etcd_plan_keep_alive(&plan, RF_ETCD_REGISTRY, PRESENCE_TTL_S);
    bool is_changed = execute(&plan);
    for (struct rf_etcd_record *due; (due = rf_etcd_table_first(table, RF_ETCD_DUE)) != nullptr;) {
        char output[RF_OUTPUT_SIZE_MAX + 1];
        rf_etcd_table_queue(table, due, RF_ETCD_DUE, false);
        plan = new_plan(due->group, due->id);
        rf_etcd_record_plan(table, due, &plan, output);
        is_changed |= execute(&plan);
    }
    return is_changed;
}

static void etcd_settle(void)
{
    for (bool is_busy = true; is_busy;) {
        is_busy = expire_key();
        for (int at = 0; !is_busy && at < running_count; at++) {
            is_busy = run_registry(&etcd.tables[at]);
        }
    }
    const struct rf_etcd_time seal_time = {now.now_ns, now.wall_us / 1000};
    for (struct rf_etcd_proposal next; rf_etcd_seals_propose(etcd.seals, seal_time, &next);) {
        struct rf_etcd_plan plan = new_plan(next.group, "");
        rf_etcd_plan_set(&plan, RF_ETCD_SEAL, &(union rf_etcd_value){.seal = next.seal}, 0);
        (void)execute(&plan);
    }
    (void)rf_etcd_seals_run(etcd.seals, seal_time);
}

/* Follows plan_order in net/source/etcd/lease/leases.c. */
static int etcd_write(int at, const struct rf_lease_request *request, bool *ret_is_changed)
{
    struct rf_etcd_plan plan = new_plan("web", request->lease.member.id);
    plan.now_ms += skews_us[at] / 1000;
    struct rf_etcd_instance *instance = rf_etcd_table_instance(&etcd.tables[at], &request->lease);
    const uint64_t received = instance != nullptr ? instance->received_sequence : 0;
    int code = 0;
    if (request->op == RF_LEASE_DELETE) {
        rf_etcd_plan_delete(&plan, request);
    } else if (request->op == RF_LEASE_CLOSED) {
        rf_etcd_plan_refused(&plan, request, received);
    } else {
        code = rf_etcd_plan_put(&plan, request, received, &err);
    }
    if (request->op == RF_LEASE_PUT && request->lease.token != nullptr &&
        rf_etcd_plan_writes(&plan)) {
        const struct rf_etcd_record *record = rf_etcd_table_find(&etcd.tables[at], "web", plan.id);
        const struct rf_lease_usage usage = rf_lease_usage_of(
            &etcd.tables[at].accounts, record != nullptr ? record->charges : nullptr, plan.known,
            &request->lease);
        if (rf_lease_check_quota(&usage, request->lease.token, quota, &err) < 0) {
            return err.code;
        }
    }
    *ret_is_changed = (code == 0 || plan.result.instance != 0) && execute(&plan);
    assert_false(rf_etcd_table_update(&etcd.tables[at], etcd.keys, now.now_ns));
    instance = rf_etcd_table_instance(&etcd.tables[at], &request->lease);
    if (instance != nullptr && plan.result.instance != 0) {
        instance->received_sequence = request->sequence;
    }
    return code;
}

static void etcd_revoke(int at, const char *token)
{
    (void)rf_etcd_table_revoke(&etcd.tables[at], &(size_t){}, has_token, (char *)token);
}

static void etcd_visit_checks(int at, rf_leases_visit_check *visit, void *context)
{
    rf_etcd_table_visit_checks(&etcd.tables[at], visit, context);
}

static void etcd_report(int at, const struct rf_lease *lease,
                        const struct rf_lease_check_result *result)
{
    rf_etcd_table_report(&etcd.tables[at], lease, result);
}

static struct rf_member etcd_find(int, const char *id)
{
    RF_TREE_EACH(struct rf_member, member, etcd.published.members) {
        if (strcmp(member->id, id) == 0) {
            return *member;
        }
    }
    return (struct rf_member){};
}

static const struct store etcd_store = {etcd_open,   etcd_close,        etcd_settle, etcd_write,
                                        etcd_revoke, etcd_visit_checks, etcd_report, etcd_find};
