/* SPDX-License-Identifier: MIT
 *
 * table.c - keeps a "record" for each member that a registry has put into etcd (table.h). A member
 * has up to two "instances": the listed one, and a "standby" that takes over when the listed one
 * ends. Arrays of two elements hold them in that order.
 */
#include "net/source/etcd/lease/table.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/text.h"

/* rf_etcd_table_update handles at most this many records per call, because its caller holds the
 * lease source's lock. The peer thread needs that lock to exchange heartbeats with the other
 * registries, and must not wait long. */
enum { UPDATES_PER_CALL_MAX = 256 };

struct rf_etcd_check {
    struct rf_lease lease; /* only the fields that the check thread reads are set */
    struct rf_etcd_assignment assignment;
    struct rf_lease_check_result own; /* this registry's result; its text is in `output` below */
    char output[RF_OUTPUT_SIZE_MAX + 1];
    char texts[];
};

/* ---- records ---- */

uint64_t rf_etcd_table_hash(const struct rf_etcd_table *table, const char *group, const char *id)
{
    return rf_map_hash(table->hash_seed, id, group);
}

struct rf_etcd_record *rf_etcd_table_find(const struct rf_etcd_table *table, const char *group,
                                          const char *id)
{
    return rf_map_find(&table->records, id, group);
}

static struct rf_etcd_record *record_of(struct rf_list_link *link, enum rf_etcd_queue queue)
{
    return link != NULL ? RF_CONTAINER(link - queue, struct rf_etcd_record, links[0]) : NULL;
}

struct rf_etcd_record *rf_etcd_table_first(const struct rf_etcd_table *table,
                                           enum rf_etcd_queue queue)
{
    return record_of(table->queues[queue].first, queue);
}

static struct rf_etcd_record *next_checked(const struct rf_etcd_record *record)
{
    return record_of(record->links[RF_ETCD_CHECKED].next, RF_ETCD_CHECKED);
}

void rf_etcd_table_queue(struct rf_etcd_table *table, struct rf_etcd_record *record,
                         enum rf_etcd_queue queue, bool is_queued)
{
    if (is_queued && !record->is_queued[queue]) {
        rf_list_append(&table->queues[queue], &record->links[queue]);
    } else if (!is_queued && record->is_queued[queue]) {
        rf_list_remove(&table->queues[queue], &record->links[queue]);
    }
    record->is_queued[queue] = is_queued;
}

static void free_record(struct rf_etcd_table *table, struct rf_etcd_record *record)
{
    for (int queue = 0; queue < RF_ETCD_QUEUES_COUNT; queue++) {
        rf_etcd_table_queue(table, record, (enum rf_etcd_queue)queue, false);
    }
    rf_lease_charge_set(&table->accounts, &record->charge, NULL, 0, false);
    free(record->instances[0].token);
    free(record->instances[1].token);
    free(record->check);
    rf_map_delete(&table->records, record);
}

void rf_etcd_table_fini(struct rf_etcd_table *table)
{
    RF_MAP_EACH(record, &table->records, struct rf_etcd_record) {
        free_record(table, record);
    }
    rf_map_fini(&table->records);
    rf_map_fini(&table->accounts.by_token);
}

static struct rf_etcd_record *add_record(struct rf_etcd_table *table, const char *group,
                                         const char *id)
{
    struct rf_etcd_record *record =
        rf_map_add(&table->records, offsetof(struct rf_etcd_record, id), id, group);
    if (record == NULL) {
        table->is_incomplete = true;
        return NULL;
    }
    record->group = record->key.group;
    return record;
}

static bool is_lease(const struct rf_etcd_entry *entry)
{
    return rf_etcd_entry_is_ours(entry) &&
           (entry->kind == RF_ETCD_MEMBER || entry->kind == RF_ETCD_STANDBY);
}

static void mark_dirty(struct rf_etcd_table *table, const struct rf_etcd_entry *entry)
{
    struct rf_etcd_record *record = rf_etcd_table_find(table, entry->group, entry->id);
    if (record == NULL && is_lease(entry)) {
        record = add_record(table, entry->group, entry->id);
    }
    if (record != NULL) {
        rf_etcd_table_queue(table, record, RF_ETCD_DIRTY, true);
    }
}

void rf_etcd_table_note(struct rf_etcd_table *table, const struct rf_etcd_entry *before,
                        const struct rf_etcd_entry *after)
{
    const struct rf_etcd_entry *entry = after != NULL ? after : before;
    table->keys_counts[entry->kind] += (size_t)(after != NULL) - (size_t)(before != NULL);
    table->leases_count += (size_t)is_lease(after) - (size_t)is_lease(before);
    table->has_new_checkers |= entry->kind == RF_ETCD_REGISTRY;
    mark_dirty(table, entry);
}

/* ---- following the store ---- */

/* Updates the member's share of an access token's quota. The member counts against the access token
 * that wrote it last. If the member has two instances, the share is the larger of their numbers of
 * ring points. The lease tables in core/lease follow the same rule. */
static void update_charge(struct rf_etcd_table *table, struct rf_etcd_record *record,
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
        rf_lease_charge_set(&table->accounts, &record->charge,
                            last != NULL ? last->value->fields.token : NULL, points, false);
    } else if (!record->is_queued[RF_ETCD_DEPARTED]) {
        rf_lease_charge_set(&table->accounts, &record->charge, record->instances[0].token, 0, true);
        record->departed_ns = now_ns;
    }
    rf_etcd_table_queue(table, record, RF_ETCD_DEPARTED, is_departed);
}

/* Copies the access token's name and the etcd lease of each instance that has an access token into
 * the record. An instance keeps its `is_revoked` flag even if it has changed from standby to
 * listed, or the reverse. */
static void update_instances(struct rf_etcd_record *record,
                             const struct rf_etcd_entry *const entries[2])
{
    struct rf_etcd_instance instances[2] = {0};
    for (size_t i = 0; i < 2; i++) {
        const char *token = entries[i] != NULL ? entries[i]->value->fields.token : NULL;
        if (token == NULL) {
            continue;
        }
        instances[i] = (struct rf_etcd_instance){rf_strdup(token), entries[i]->lease, false};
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

static bool is_about(const struct rf_etcd_check *check, const struct rf_lease *lease)
{
    return check != NULL && check->lease.member.instance == lease->member.instance &&
           strcmp(check->lease.member.addr, lease->member.addr) == 0;
}

static struct rf_etcd_check *new_check(const struct rf_etcd_record *record,
                                       const struct rf_lease *lease,
                                       struct rf_etcd_assignment assignment)
{
    struct rf_etcd_check *check =
        rf_alloc(sizeof(*check) + rf_text_size(lease->member.addr) + rf_text_size(lease->check));
    *check = is_about(record->check, lease) ? *record->check
                                            : (struct rf_etcd_check){.own = assignment.verdict};
    check->assignment = assignment;
    check->lease = (struct rf_lease){
        .member = {.group = record->group, .id = record->id, .instance = lease->member.instance},
        .check_settings = lease->check_settings,
        .allows_local = lease->allows_local};
    char *at = check->texts;
    check->lease.member.addr = rf_text_put(&at, lease->member.addr);
    check->lease.check = rf_text_put(&at, lease->check);
    return check;
}

static void update_check(struct rf_etcd_table *table, struct rf_etcd_record *record,
                         const struct rf_etcd_store *store, const struct rf_etcd_entry *member)
{
    struct rf_etcd_check *check = NULL;
    if (member != NULL && member->value->fields.check != NULL) {
        check = new_check(record, &member->value->fields,
                          rf_etcd_assignment_of(store, member, table->registry));
    }
    table->checks_version += check != NULL || record->check != NULL;
    free(record->check);
    record->check = check;
    rf_etcd_table_queue(table, record, RF_ETCD_CHECKED, check != NULL);
}

static void update_record(struct rf_etcd_table *table, struct rf_etcd_record *record,
                          const struct rf_etcd_store *store, uint64_t now_ns)
{
    const struct rf_etcd_entry *entries[] = {
        rf_etcd_store_find(store, RF_ETCD_MEMBER, record->group, record->id),
        rf_etcd_store_find(store, RF_ETCD_STANDBY, record->group, record->id),
    };
    for (size_t i = 0; i < 2; i++) {
        entries[i] = rf_etcd_entry_is_ours(entries[i]) ? entries[i] : NULL;
    }
    update_charge(table, record, entries, now_ns);
    update_instances(record, entries);
    update_check(table, record, store, entries[0]);
    rf_etcd_table_queue(table, record, RF_ETCD_DIRTY, false);
    rf_etcd_table_queue(table, record, RF_ETCD_DUE,
                        record->check != NULL || entries[1] != NULL ||
                            record->instances[0].is_revoked);
    if (record->is_queued[RF_ETCD_DEPARTED] && record->charge.account == NULL) {
        free_record(table, record);
    }
}

static void mark_all_dirty(struct rf_etcd_table *table, const struct rf_etcd_store *store)
{
    RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(store)) {
        RF_TREE_EACH(struct rf_etcd_entry, member, group->keys.trees[RF_ETCD_MEMBER]) {
            mark_dirty(table, member);
        }
        RF_TREE_EACH(struct rf_etcd_entry, standby, group->keys.trees[RF_ETCD_STANDBY]) {
            mark_dirty(table, standby);
        }
    }
}

bool rf_etcd_table_update(struct rf_etcd_table *table, const struct rf_etcd_store *store,
                          uint64_t now_ns)
{
    struct rf_etcd_record *record = rf_etcd_table_first(table, RF_ETCD_CHECKED);
    for (; table->has_new_checkers && record != NULL; record = next_checked(record)) {
        rf_etcd_table_queue(table, record, RF_ETCD_DIRTY, true);
    }
    table->has_new_checkers = false;
    for (int i = 0; i < UPDATES_PER_CALL_MAX; i++) {
        const struct rf_etcd_record *oldest = rf_etcd_table_first(table, RF_ETCD_DEPARTED);
        if ((record = rf_etcd_table_first(table, RF_ETCD_DIRTY)) != NULL) {
            update_record(table, record, store, now_ns);
        } else if (oldest != NULL && now_ns - oldest->departed_ns >= RF_LEASES_DEPARTED_S * RF_S) {
            free_record(table, rf_etcd_table_first(table, RF_ETCD_DEPARTED));
        } else {
            /* If a record could not be allocated earlier, queue all members again, which adds the
             * missing records. The next call updates them. */
            if (table->is_incomplete) {
                table->is_incomplete = false;
                mark_all_dirty(table, store);
            }
            return false;
        }
    }
    return true;
}

/* Returns this registry's result of the check. `has_passed` is set if the check has ever passed at
 * any registry. `check->own.has_passed` can miss that: once the check has passed at another
 * registry, the check thread does not report its own first pass. */
static struct rf_lease_check_result own_result(const struct rf_etcd_check *check)
{
    struct rf_lease_check_result own = check->own;
    own.has_passed |= check->assignment.verdict.has_passed;
    return own;
}

void rf_etcd_record_plan(const struct rf_etcd_table *table, const struct rf_etcd_record *record,
                         struct rf_etcd_plan *plan, char output[RF_OUTPUT_SIZE_MAX + 1])
{
    const struct rf_etcd_check *check = record->check;
    rf_etcd_plan_tidy(plan, record->instances[0].is_revoked, record->instances[1].is_revoked);
    if (check != NULL && !rf_etcd_plan_writes(plan)) {
        struct rf_lease_check_result own = own_result(check);
        own.output = check->output[0] != '\0' ? strcpy(output, check->output) : NULL;
        rf_etcd_plan_vote(plan, &check->lease, table->registry, &own);
    }
}

/* ---- for other threads ---- */

/* Flags each instance for which `is_revoked` returns true, and queues the record so that the etcd
 * thread ends those instances. Returns whether there was such an instance. */
static bool revoke_record(struct rf_etcd_table *table, struct rf_etcd_record *record,
                          bool (*is_revoked)(void *context, const struct rf_lease *lease),
                          void *context)
{
    bool is_affected = false;
    for (size_t i = 0; i < 2; i++) {
        struct rf_etcd_instance *instance = &record->instances[i];
        const struct rf_lease lease = {.member.group = record->group, .token = instance->token};
        if (instance->token != NULL && is_revoked(context, &lease)) {
            instance->is_revoked = is_affected = true;
            rf_etcd_table_queue(table, record, RF_ETCD_DUE, true);
        }
    }
    return is_affected;
}

size_t rf_etcd_table_revoke(struct rf_etcd_table *table, struct rf_etcd_record *only,
                            bool (*is_revoked)(void *context, const struct rf_lease *lease),
                            void *context)
{
    if (only != NULL) {
        return revoke_record(table, only, is_revoked, context);
    }
    size_t count = 0;
    RF_MAP_EACH(record, &table->records, struct rf_etcd_record) {
        count += revoke_record(table, record, is_revoked, context);
    }
    return count;
}

void rf_etcd_table_visit_checks(const struct rf_etcd_table *table, rf_leases_visit_check *visit,
                                void *context)
{
    for (const struct rf_etcd_record *record = rf_etcd_table_first(table, RF_ETCD_CHECKED);
         record != NULL; record = next_checked(record)) {
        const struct rf_etcd_check *check = record->check;
        const struct rf_lease_check_result own = own_result(check);
        if (check->assignment.is_assigned || own.state != RF_LEASE_CHECK_PASSES) {
            visit(context, &check->lease, &own, check->assignment.is_suspect);
        }
    }
}

void rf_etcd_table_report(struct rf_etcd_table *table, const struct rf_lease *lease,
                          const struct rf_lease_check_result *result)
{
    struct rf_etcd_record *record =
        rf_etcd_table_find(table, lease->member.group, lease->member.id);
    if (record != NULL && is_about(record->check, lease)) {
        struct rf_etcd_check *check = record->check;
        check->own = *result;
        check->own.output = NULL;
        (void)snprintf(check->output, sizeof(check->output), "%s",
                       result->output != NULL ? result->output : "");
        rf_etcd_table_queue(table, record, RF_ETCD_DUE, true);
    }
}
