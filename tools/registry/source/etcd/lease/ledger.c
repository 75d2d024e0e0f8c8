/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/etcd/lease/ledger.h"

#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "core/base/clock.h"
#include "core/base/text.h"

enum { UPDATES_PER_CALL_MAX = 256 }; /* the caller holds a lock that heartbeats need */

struct rf_etcd_check {
    struct rf_lease_request lease; /* only what the check thread reads */
    struct rf_etcd_duty duty;
    struct rf_lease_check_result own; /* without its output */
    char output[RF_OUTPUT_SIZE_MAX + 1];
    char texts[];
};

/* ---- records ---- */

uint64_t rf_etcd_ledger_hash(const struct rf_etcd_ledger *ledger, const char *group, const char *id)
{
    return XXH3_64bits_withSeed(
        id, strlen(id), XXH3_64bits_withSeed(group, strlen(group), ledger->accounts.hash_seed));
}

struct rf_etcd_record *rf_etcd_ledger_find(const struct rf_etcd_ledger *ledger, const char *group,
                                           const char *id)
{
    struct rf_hash_table_link *link =
        rf_hash_table_find(&ledger->records, rf_etcd_ledger_hash(ledger, group, id));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct rf_etcd_record *record = RF_CONTAINER(link, struct rf_etcd_record, by_name);
        if (strcmp(record->id, id) == 0 && strcmp(record->group, group) == 0) {
            return record;
        }
    }
    return NULL;
}

static struct rf_etcd_record *record_of(struct rf_list_link *link, enum rf_etcd_queue queue)
{
    return link != NULL ? RF_CONTAINER(link - queue, struct rf_etcd_record, links[0]) : NULL;
}

struct rf_etcd_record *rf_etcd_ledger_first(const struct rf_etcd_ledger *ledger,
                                            enum rf_etcd_queue queue)
{
    return record_of(ledger->queues[queue].first, queue);
}

static struct rf_etcd_record *next_checked(const struct rf_etcd_record *record)
{
    return record_of(record->links[RF_ETCD_CHECKED].next, RF_ETCD_CHECKED);
}

void rf_etcd_ledger_queue(struct rf_etcd_ledger *ledger, struct rf_etcd_record *record,
                          enum rf_etcd_queue queue, bool is_queued)
{
    if (is_queued && !record->is_queued[queue]) {
        rf_list_append(&ledger->queues[queue], &record->links[queue]);
    } else if (!is_queued && record->is_queued[queue]) {
        rf_list_remove(&ledger->queues[queue], &record->links[queue]);
    }
    record->is_queued[queue] = is_queued;
}

static void free_record(struct rf_hash_table_link *link, void *context)
{
    struct rf_etcd_ledger *ledger = context;
    struct rf_etcd_record *record = RF_CONTAINER(link, struct rf_etcd_record, by_name);
    for (int queue = 0; queue < RF_ETCD_QUEUES_COUNT; queue++) {
        rf_etcd_ledger_queue(ledger, record, (enum rf_etcd_queue)queue, false);
    }
    rf_lease_charge_set(&ledger->accounts, &record->charge, NULL, 0, false);
    rf_hash_table_remove(&ledger->records, link);
    free(record->instances[0].token);
    free(record->instances[1].token);
    free(record->check);
    free(record);
}

void rf_etcd_ledger_fini(struct rf_etcd_ledger *ledger)
{
    rf_hash_table_visit(&ledger->records, free_record, ledger);
    rf_hash_table_fini(&ledger->records);
    rf_hash_table_fini(&ledger->accounts.by_token);
}

static struct rf_etcd_record *add_record(struct rf_etcd_ledger *ledger, const char *group,
                                         const char *id)
{
    struct rf_etcd_record *record =
        rf_hash_table_reserve(&ledger->records)
            ? calloc(1, sizeof(*record) + rf_text_size(group) + rf_text_size(id))
            : NULL;
    if (record == NULL) {
        ledger->is_incomplete = true;
        return NULL;
    }
    char *at = record->group;
    (void)rf_text_put(&at, group);
    record->id = rf_text_put(&at, id);
    rf_hash_table_insert(&ledger->records, &record->by_name,
                         rf_etcd_ledger_hash(ledger, group, id));
    return record;
}

static bool is_lease(const struct rf_etcd_entry *entry)
{
    return rf_etcd_entry_is_ours(entry) &&
           (entry->kind == RF_ETCD_MEMBER || entry->kind == RF_ETCD_STANDBY);
}

static void mark_dirty(struct rf_etcd_ledger *ledger, const struct rf_etcd_entry *entry)
{
    struct rf_etcd_record *record = rf_etcd_ledger_find(ledger, entry->group, entry->id);
    if (record == NULL && is_lease(entry)) {
        record = add_record(ledger, entry->group, entry->id);
    }
    if (record != NULL) {
        rf_etcd_ledger_queue(ledger, record, RF_ETCD_DIRTY, true);
    }
}

void rf_etcd_ledger_note(struct rf_etcd_ledger *ledger, const struct rf_etcd_entry *before,
                         const struct rf_etcd_entry *after)
{
    const struct rf_etcd_entry *entry = after != NULL ? after : before;
    ledger->keys_counts[entry->kind] += (size_t)(after != NULL) - (size_t)(before != NULL);
    ledger->leases_count += (size_t)is_lease(after) - (size_t)is_lease(before);
    ledger->has_new_checkers |= entry->kind == RF_ETCD_REGISTRY;
    mark_dirty(ledger, entry);
}

/* ---- following the store ---- */

/* As with embedded leases: the token that wrote last, and the most points of any instance. */
static void update_charge(struct rf_etcd_ledger *ledger, struct rf_etcd_record *record,
                          const struct rf_etcd_entry *const entries[2], uint64_t now_ns)
{
    const struct rf_etcd_entry *last = NULL;
    uint32_t points = 0;
    for (size_t i = 0; i < 2; i++) {
        if (entries[i] != NULL && entries[i]->value->fields.token != NULL) {
            const uint32_t own = entries[i]->value->fields.points;
            last =
                last == NULL || entries[i]->mod_revision > last->mod_revision ? entries[i] : last;
            points = own > points ? own : points;
        }
    }
    const bool is_departed = entries[0] == NULL && entries[1] == NULL;
    if (!is_departed) {
        rf_lease_charge_set(&ledger->accounts, &record->charge,
                            last != NULL ? last->value->fields.token : NULL, points, false);
    } else if (!record->is_queued[RF_ETCD_DEPARTED]) {
        rf_lease_charge_set(&ledger->accounts, &record->charge, record->instances[0].token, 0,
                            true);
        record->departed_ns = now_ns;
    }
    rf_etcd_ledger_queue(ledger, record, RF_ETCD_DEPARTED, is_departed);
}

/* A revocation follows a lease between the member's key and the standby's. */
static void update_instances(struct rf_etcd_ledger *ledger, struct rf_etcd_record *record,
                             const struct rf_etcd_entry *const entries[2])
{
    struct rf_etcd_instance instances[2] = {0};
    for (size_t i = 0; i < 2; i++) {
        const char *token = entries[i] != NULL ? entries[i]->value->fields.token : NULL;
        if (token == NULL) {
            continue;
        }
        instances[i] = (struct rf_etcd_instance){strdup(token), entries[i]->lease, false};
        ledger->is_incomplete |= instances[i].token == NULL;
        for (size_t old = 0; old < 2; old++) {
            instances[i].is_revoked |= record->instances[old].is_revoked &&
                                       record->instances[old].lease == instances[i].lease &&
                                       strcmp(record->instances[old].token, token) == 0;
        }
    }
    for (size_t i = 0; i < 2; i++) {
        free(record->instances[i].token);
        record->instances[i] = instances[i];
    }
}

static bool is_about(const struct rf_etcd_check *check, const struct rf_lease_request *lease)
{
    return check != NULL && check->lease.instance == lease->instance &&
           strcmp(check->lease.addr, lease->addr) == 0;
}

/* Returns NULL if out of memory. */
static struct rf_etcd_check *new_check(const struct rf_etcd_record *record,
                                       const struct rf_lease_request *lease,
                                       struct rf_etcd_duty duty)
{
    struct rf_etcd_check *check =
        malloc(sizeof(*check) + rf_text_size(lease->addr) + rf_text_size(lease->check));
    if (check == NULL) {
        return NULL;
    }
    *check = is_about(record->check, lease) ? *record->check
                                            : (struct rf_etcd_check){.own = duty.verdict};
    check->duty = duty;
    check->lease = (struct rf_lease_request){.group = record->group,
                                             .id = record->id,
                                             .instance = lease->instance,
                                             .check_settings = lease->check_settings,
                                             .allows_local = lease->allows_local};
    char *at = check->texts;
    check->lease.addr = rf_text_put(&at, lease->addr);
    check->lease.check = rf_text_put(&at, lease->check);
    return check;
}

static void update_check(struct rf_etcd_ledger *ledger, struct rf_etcd_record *record,
                         const struct rf_etcd_store *store, const struct rf_etcd_entry *member)
{
    struct rf_etcd_check *check = NULL;
    if (member != NULL && member->value->fields.check != NULL) {
        check = new_check(record, &member->value->fields,
                          rf_etcd_duty_of(store, member, ledger->registry));
        ledger->is_incomplete |= check == NULL;
    }
    ledger->checks_version += check != NULL || record->check != NULL;
    free(record->check);
    record->check = check;
    rf_etcd_ledger_queue(ledger, record, RF_ETCD_CHECKED, check != NULL);
}

static void update_record(struct rf_etcd_ledger *ledger, struct rf_etcd_record *record,
                          const struct rf_etcd_store *store, uint64_t now_ns)
{
    const struct rf_etcd_entry *entries[] = {
        rf_etcd_store_find(store, RF_ETCD_MEMBER, record->group, record->id),
        rf_etcd_store_find(store, RF_ETCD_STANDBY, record->group, record->id),
    };
    for (size_t i = 0; i < 2; i++) {
        entries[i] = rf_etcd_entry_is_ours(entries[i]) ? entries[i] : NULL;
    }
    update_charge(ledger, record, entries, now_ns);
    update_instances(ledger, record, entries);
    update_check(ledger, record, store, entries[0]);
    rf_etcd_ledger_queue(ledger, record, RF_ETCD_DIRTY, false);
    rf_etcd_ledger_queue(ledger, record, RF_ETCD_DUE,
                         record->check != NULL || entries[1] != NULL ||
                             record->instances[0].is_revoked);
    if (record->is_queued[RF_ETCD_DEPARTED] && record->charge.account == NULL) {
        free_record(&record->by_name, ledger);
    }
}

static void mark_all_dirty(struct rf_etcd_ledger *ledger, const struct rf_etcd_store *store)
{
    RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(store)) {
        RF_TREE_EACH(struct rf_etcd_entry, member, group->keys.trees[RF_ETCD_MEMBER]) {
            mark_dirty(ledger, member);
        }
        RF_TREE_EACH(struct rf_etcd_entry, standby, group->keys.trees[RF_ETCD_STANDBY]) {
            mark_dirty(ledger, standby);
        }
    }
}

bool rf_etcd_ledger_update(struct rf_etcd_ledger *ledger, const struct rf_etcd_store *store,
                           uint64_t now_ns)
{
    struct rf_etcd_record *record = rf_etcd_ledger_first(ledger, RF_ETCD_CHECKED);
    for (; ledger->has_new_checkers && record != NULL; record = next_checked(record)) {
        rf_etcd_ledger_queue(ledger, record, RF_ETCD_DIRTY, true);
    }
    ledger->has_new_checkers = false;
    for (int i = 0; i < UPDATES_PER_CALL_MAX; i++) {
        const struct rf_etcd_record *oldest = rf_etcd_ledger_first(ledger, RF_ETCD_DEPARTED);
        if ((record = rf_etcd_ledger_first(ledger, RF_ETCD_DIRTY)) != NULL) {
            update_record(ledger, record, store, now_ns);
        } else if (oldest != NULL && now_ns - oldest->departed_ns >= RF_LEASES_DEPARTED_S * RF_S) {
            free_record(&rf_etcd_ledger_first(ledger, RF_ETCD_DEPARTED)->by_name, ledger);
        } else {
            if (ledger->is_incomplete) { /* for the next call */
                ledger->is_incomplete = false;
                mark_all_dirty(ledger, store);
            }
            return false;
        }
    }
    return true;
}

/* The check thread does not report a first pass that another registry has already seen. */
static struct rf_lease_check_result own_result(const struct rf_etcd_check *check)
{
    struct rf_lease_check_result own = check->own;
    own.has_passed |= check->duty.verdict.has_passed;
    return own;
}

void rf_etcd_record_plan(const struct rf_etcd_ledger *ledger, const struct rf_etcd_record *record,
                         struct rf_etcd_plan *plan, char output[RF_OUTPUT_SIZE_MAX + 1])
{
    const struct rf_etcd_check *check = record->check;
    rf_etcd_plan_tidy(plan, record->instances[0].is_revoked, record->instances[1].is_revoked);
    if (check != NULL && !rf_etcd_plan_writes(plan)) {
        struct rf_lease_check_result own = own_result(check);
        own.output = check->output[0] != '\0' ? strcpy(output, check->output) : NULL;
        rf_etcd_plan_vote(plan, &check->lease, ledger->registry, &own);
    }
}

/* ---- for other threads ---- */

struct revocation {
    struct rf_etcd_ledger *ledger;
    bool (*is_revoked)(void *context, const struct rf_lease_request *lease);
    void *context;
    size_t count;
};

static void revoke_record(struct rf_hash_table_link *link, void *context)
{
    struct revocation *revocation = context;
    struct rf_etcd_record *record = RF_CONTAINER(link, struct rf_etcd_record, by_name);
    bool is_affected = false;
    for (size_t i = 0; i < 2; i++) {
        struct rf_etcd_instance *instance = &record->instances[i];
        const struct rf_lease_request lease = {.group = record->group, .token = instance->token};
        if (instance->token != NULL && revocation->is_revoked(revocation->context, &lease)) {
            instance->is_revoked = is_affected = true;
            rf_etcd_ledger_queue(revocation->ledger, record, RF_ETCD_DUE, true);
        }
    }
    revocation->count += is_affected;
}

size_t rf_etcd_ledger_revoke(struct rf_etcd_ledger *ledger, struct rf_etcd_record *only,
                             bool (*is_revoked)(void *context,
                                                const struct rf_lease_request *lease),
                             void *context)
{
    struct revocation revocation = {ledger, is_revoked, context, 0};
    if (only != NULL) {
        revoke_record(&only->by_name, &revocation);
    } else {
        rf_hash_table_visit(&ledger->records, revoke_record, &revocation);
    }
    return revocation.count;
}

void rf_etcd_ledger_visit_checks(const struct rf_etcd_ledger *ledger, rf_leases_visit_check *visit,
                                 void *context)
{
    for (const struct rf_etcd_record *record = rf_etcd_ledger_first(ledger, RF_ETCD_CHECKED);
         record != NULL; record = next_checked(record)) {
        const struct rf_etcd_check *check = record->check;
        const struct rf_lease_check_result own = own_result(check);
        if (check->duty.is_assigned || own.state != RF_LEASE_CHECK_PASSES) {
            visit(context, &check->lease, &own, check->duty.is_suspect);
        }
    }
}

void rf_etcd_ledger_report(struct rf_etcd_ledger *ledger, const struct rf_lease_request *lease,
                           const struct rf_lease_check_result *result)
{
    struct rf_etcd_record *record = rf_etcd_ledger_find(ledger, lease->group, lease->id);
    if (record != NULL && is_about(record->check, lease)) {
        struct rf_etcd_check *check = record->check;
        check->own = *result;
        check->own.output = NULL;
        (void)snprintf(check->output, sizeof(check->output), "%s",
                       result->output != NULL ? result->output : "");
        rf_etcd_ledger_queue(ledger, record, RF_ETCD_DUE, true);
    }
}
