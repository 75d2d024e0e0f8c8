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
#include "core/lease/rules.h"

/* rf_etcd_table_update handles at most this many records per call, because its caller holds the
 * lease source's lock. The peer thread needs that lock to exchange heartbeats with the other
 * registries, and must not wait long. */
constexpr int UPDATES_PER_CALL_MAX = 256;

struct rf_etcd_check {
    struct rf_etcd_assignment assignment;
    struct rf_lease_check_result own; /* this registry's result; its text is in `output` below */
    char output[RF_OUTPUT_SIZE_MAX + 1];
};

struct revoked_token {
    struct rf_map_key key;
};

/* ---- records ---- */

struct rf_etcd_record *rf_etcd_table_find(const struct rf_etcd_table *table, const char *group,
                                          const char *id)
{
    return rf_map_find(&table->records, id, group);
}

static const struct rf_lease *lease_of(const struct rf_etcd_instance *instance)
{
    return instance->entry != nullptr ? &instance->entry->value->lease : nullptr;
}

struct rf_etcd_instance *rf_etcd_table_instance(const struct rf_etcd_table *table,
                                                const struct rf_lease *lease)
{
    struct rf_etcd_record *record =
        rf_etcd_table_find(table, lease->member.group, lease->member.id);
    for (size_t i = 0; record != nullptr && i < 2; i++) {
        const struct rf_lease *stored = lease_of(&record->instances[i]);
        if (stored != nullptr && stored->member.instance == lease->member.instance) {
            return &record->instances[i];
        }
    }
    return nullptr;
}

static struct rf_etcd_record *record_of(struct rf_list_link *link, enum rf_etcd_queue queue)
{
    return link != nullptr ? RF_CONTAINER(link - queue, struct rf_etcd_record, links[0]) : nullptr;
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
    rf_list_set(&table->queues[queue], &record->links[queue], is_queued);
}

static void release_keys(const struct rf_etcd_record *record)
{
    for (size_t i = 0; i < 2; i++) {
        rf_etcd_entry_release(record->instances[i].entry);
        free(record->instances[i].check);
    }
    rf_etcd_entry_release(record->ended);
}

static void free_record(struct rf_etcd_table *table, struct rf_etcd_record *record)
{
    for (int queue = 0; queue < RF_ETCD_QUEUES_COUNT; queue++) {
        rf_etcd_table_queue(table, record, (enum rf_etcd_queue)queue, false);
    }
    rf_lease_charge_clear(&table->accounts, &record->charges);
    release_keys(record);
    rf_etcd_entry_release(record->kept);
    rf_map_fini(&record->revoked);
    rf_map_delete(&table->records, record);
}

void rf_etcd_table_fini(struct rf_etcd_table *table)
{
    RF_MAP_EACH(record, &table->records, struct rf_etcd_record) {
        free_record(table, record);
    }
    rf_map_fini(&table->records);
    rf_map_fini(&table->defaults);
    rf_map_fini(&table->accounts.by_token);
}

static struct rf_etcd_record *add_record(struct rf_etcd_table *table, const char *group,
                                         const char *id)
{
    struct rf_etcd_record *record =
        rf_map_add(&table->records, offsetof(struct rf_etcd_record, id), id, group);
    if (record == nullptr) {
        table->is_incomplete = true;
        return nullptr;
    }
    record->group = record->key.group;
    return record;
}

static bool is_lease(const struct rf_etcd_entry *entry)
{
    return entry != nullptr && rf_etcd_kind_is_lease(entry->kind) && rf_etcd_entry_is_ours(entry);
}

static void mark_dirty(struct rf_etcd_table *table, const struct rf_etcd_entry *entry)
{
    struct rf_etcd_record *record = rf_etcd_table_find(table, entry->group, entry->id);
    if (record == nullptr && (is_lease(entry) || entry->kind == RF_ETCD_ENDED)) {
        record = add_record(table, entry->group, entry->id);
    }
    if (record != nullptr) {
        rf_etcd_table_queue(table, record, RF_ETCD_DIRTY, true);
    }
}

struct group_default {
    struct rf_map_key key;
    char placement[RF_PLACEMENT_SPEC_TEXT_SIZE];
};

const char *rf_etcd_table_default_placement(const struct rf_etcd_table *table, const char *group)
{
    const struct group_default *item = rf_map_find(&table->defaults, group, nullptr);
    return item != nullptr ? item->placement : nullptr;
}

/* If memory is short, the group's next seal tries again. */
static void note_seal(struct rf_etcd_table *table, const char *group,
                      const struct rf_etcd_entry *seal)
{
    struct group_default *item = rf_map_get(&table->defaults, sizeof(*item), group, nullptr);
    if (item == nullptr) {
        return;
    }
    if (rf_etcd_entry_is_valid(seal) && seal->value->seal.digest != 0) {
        (void)rf_placement_spec_format(seal->value->seal.placement, item->placement);
    } else {
        rf_map_delete(&table->defaults, item);
    }
}

void rf_etcd_table_note(struct rf_etcd_table *table, const struct rf_etcd_entry *before,
                        const struct rf_etcd_entry *after)
{
    const struct rf_etcd_entry *entry = after != nullptr ? after : before;
    table->keys_counts[entry->kind] += (size_t)(after != nullptr) - (size_t)(before != nullptr);
    table->leases_count += (size_t)is_lease(after) - (size_t)is_lease(before);
    table->has_new_checkers |= entry->kind == RF_ETCD_REGISTRY;
    if (entry->kind == RF_ETCD_SEAL) {
        note_seal(table, entry->group, after);
    }
    mark_dirty(table, entry);
}

void rf_etcd_table_keep(struct rf_etcd_table *table, const struct rf_etcd_entry *entry,
                        bool is_kept)
{
    mark_dirty(table, entry);
    struct rf_etcd_record *record = rf_etcd_table_find(table, entry->group, entry->id);
    if (record != nullptr) {
        rf_etcd_entry_release(record->kept);
        record->kept = is_kept ? rf_etcd_entry_retain(entry) : nullptr;
    }
}

/* ---- following the store ---- */

constexpr int INSTANCE_TOKENS_COUNT = 3;
constexpr int TOKENS_MAX = INSTANCE_TOKENS_COUNT + RF_ETCD_NUMBERS_MAX;

/* Returns the access token at `index`, or NULL. Those of the two instances and of the kept one come
 * first, and those of the tombstones follow. */
static const char *token_at(const struct rf_etcd_record *record, size_t index)
{
    if (index < INSTANCE_TOKENS_COUNT) {
        const struct rf_etcd_entry *entry =
            index < 2 ? record->instances[index].entry : record->kept;
        return entry != nullptr ? entry->value->lease.token : nullptr;
    }
    index -= INSTANCE_TOKENS_COUNT;
    const struct rf_etcd_ended *ended = rf_etcd_ended_of(record->ended);
    return ended != nullptr && index < ended->count ? ended->tombstones[index].token : nullptr;
}

/* A revocation is forgotten once it is done, because the name may return with a new secret. */
static void forget_revocations(struct rf_etcd_record *record)
{
    RF_MAP_EACH(token, &record->revoked, struct revoked_token) {
        bool is_pending = false;
        for (size_t i = 0; i < TOKENS_MAX; i++) {
            is_pending |= rf_text_is_equal(token_at(record, i), token->key.name);
        }
        if (!is_pending) {
            rf_map_delete(&record->revoked, token);
        }
    }
}

/* `after` are the member's new instances. The record still has the old ones. */
static void update_charges(struct rf_etcd_table *table, struct rf_etcd_record *record,
                           const struct rf_etcd_instance after[2], uint64_t now_ns)
{
    const bool is_departed = after[0].entry == nullptr && after[1].entry == nullptr;
    if (is_departed &&
        rf_list_has(&table->queues[RF_ETCD_DEPARTED], &record->links[RF_ETCD_DEPARTED])) {
        return;
    }
    rf_lease_charge_clear(&table->accounts, &record->charges);
    for (size_t i = 0; i < 2; i++) {
        const struct rf_lease *lease = lease_of(is_departed ? &record->instances[i] : &after[i]);
        if (lease != nullptr) {
            rf_lease_charge_add(&table->accounts, &record->charges, lease, is_departed);
        }
    }
    record->departed_ns = now_ns;
    rf_etcd_table_queue(table, record, RF_ETCD_DEPARTED, is_departed && record->charges != nullptr);
}

/* Returns the new state of record->instances[index]. A standby is checked until its first pass. */
static struct rf_etcd_instance read_instance(const struct rf_etcd_table *table,
                                             const struct rf_etcd_record *record,
                                             const struct rf_etcd_store *store, size_t index)
{
    const struct rf_etcd_entry *entry = rf_etcd_store_find(
        store, index == 0 ? RF_ETCD_MEMBER : RF_ETCD_STANDBY, record->group, record->id);
    if (!rf_etcd_entry_is_ours(entry)) {
        return (struct rf_etcd_instance){};
    }
    struct rf_etcd_instance instance = {.entry = rf_etcd_entry_retain(entry)};
    for (const struct rf_etcd_instance *old = record->instances; old < record->instances + 2;
         old++) {
        if (old->entry != nullptr && old->entry->lease == entry->lease &&
            rf_text_is_equal(lease_of(old)->token, entry->value->lease.token)) {
            instance.received_sequence = old->received_sequence;
        }
    }
    const struct rf_lease *lease = &entry->value->lease;
    if (lease->check != nullptr && (index == 0 || lease->awaits_check)) {
        const struct rf_etcd_instance *old = &record->instances[index];
        const struct rf_etcd_assignment assignment =
            rf_etcd_assignment_of(store, entry, table->registry);
        instance.check = rf_alloc(sizeof(*instance.check));
        *instance.check = old->check != nullptr && rf_lease_is_same_target(lease_of(old), lease)
                              ? *old->check
                              : (struct rf_etcd_check){.own = assignment.verdict};
        instance.check->assignment = assignment;
    }
    return instance;
}

static void update_record(struct rf_etcd_table *table, struct rf_etcd_record *record,
                          const struct rf_etcd_store *store, uint64_t now_ns)
{
    const struct rf_etcd_instance after[2] = {read_instance(table, record, store, 0),
                                              read_instance(table, record, store, 1)};
    const struct rf_etcd_entry *ended =
        rf_etcd_store_find(store, RF_ETCD_ENDED, record->group, record->id);
    update_charges(table, record, after, now_ns);
    release_keys(record);
    memcpy(record->instances, after, sizeof(after));
    record->ended = ended != nullptr ? rf_etcd_entry_retain(ended) : nullptr;
    forget_revocations(record);

    const bool is_checked = after[0].check != nullptr || after[1].check != nullptr;
    table->checks_version +=
        is_checked || rf_list_has(&table->queues[RF_ETCD_CHECKED], &record->links[RF_ETCD_CHECKED]);
    rf_etcd_table_queue(table, record, RF_ETCD_CHECKED, is_checked);
    rf_etcd_table_queue(table, record, RF_ETCD_DIRTY, false);
    rf_etcd_table_queue(table, record, RF_ETCD_DUE,
                        is_checked || after[1].entry != nullptr || record->revoked.table.count > 0);
    if (after[0].entry == nullptr && after[1].entry == nullptr && ended == nullptr &&
        record->kept == nullptr && record->charges == nullptr) {
        free_record(table, record);
    }
}

static void mark_all_dirty(struct rf_etcd_table *table, const struct rf_etcd_store *store)
{
    RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(store)) {
        for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
            RF_TREE_EACH(struct rf_etcd_entry, entry, group->keys.trees[kind]) {
                mark_dirty(table, entry);
            }
        }
    }
}

bool rf_etcd_table_update(struct rf_etcd_table *table, const struct rf_etcd_store *store,
                          uint64_t now_ns)
{
    struct rf_etcd_record *record = rf_etcd_table_first(table, RF_ETCD_CHECKED);
    for (; table->has_new_checkers && record != nullptr; record = next_checked(record)) {
        rf_etcd_table_queue(table, record, RF_ETCD_DIRTY, true);
    }
    table->has_new_checkers = false;
    for (int i = 0; i < UPDATES_PER_CALL_MAX; i++) {
        struct rf_etcd_record *oldest = rf_etcd_table_first(table, RF_ETCD_DEPARTED);
        if ((record = rf_etcd_table_first(table, RF_ETCD_DIRTY)) != nullptr) {
            update_record(table, record, store, now_ns);
        } else if (oldest != nullptr &&
                   now_ns - oldest->departed_ns >= RF_LEASES_DEPARTED_S * RF_S) {
            rf_etcd_table_queue(table, oldest, RF_ETCD_DEPARTED, false);
            update_record(table, oldest, store, now_ns);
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
    const struct rf_etcd_check *check = record->instances[0].check;
    const struct rf_etcd_check *standby = record->instances[1].check;
    const bool has_passed = standby != nullptr && standby->own.has_passed &&
                            standby->own.state == RF_LEASE_CHECK_PASSES;
    rf_etcd_plan_tidy(plan, &record->revoked,
                      has_passed ? lease_of(&record->instances[1]) : nullptr);
    if (check != nullptr && !rf_etcd_plan_writes(plan)) {
        struct rf_lease_check_result own = own_result(check);
        own.output = check->output[0] != '\0' ? strcpy(output, check->output) : nullptr;
        rf_etcd_plan_vote(plan, lease_of(&record->instances[0]), table->registry, &own);
    }
}

/* ---- for other threads ---- */

bool rf_etcd_record_revoke(struct rf_etcd_table *table, struct rf_etcd_record *record,
                           rf_leases_is_revoked *is_revoked, void *context)
{
    bool is_affected = false;
    for (size_t i = 0; i < TOKENS_MAX; i++) {
        const char *token = token_at(record, i);
        if (token != nullptr && is_revoked(context, token, record->group)) {
            (void)RF_MUST(
                rf_map_get(&record->revoked, sizeof(struct revoked_token), token, nullptr));
            is_affected |= i < INSTANCE_TOKENS_COUNT;
            rf_etcd_table_queue(table, record, RF_ETCD_DUE, true);
        }
    }
    return is_affected;
}

struct revocation {
    struct rf_etcd_table *table;
    rf_leases_is_revoked *is_revoked;
    void *context;
    size_t count; /* of the members that lose an instance */
};

static void revoke_record(void *context, struct rf_hash_table_link *link)
{
    struct revocation *revocation = context;
    struct rf_etcd_record *record = RF_CONTAINER(link, struct rf_etcd_record, key.link);
    revocation->count += rf_etcd_record_revoke(revocation->table, record, revocation->is_revoked,
                                               revocation->context);
}

size_t rf_etcd_table_revoke(struct rf_etcd_table *table, size_t *cursor,
                            rf_leases_is_revoked *is_revoked, void *context)
{
    struct revocation revocation = {table, is_revoked, context, 0};
    *cursor = rf_hash_table_scan(&table->records.table, *cursor, RF_REVOKE_SLICE_COUNT,
                                 revoke_record, &revocation);
    return revocation.count;
}

void rf_etcd_table_visit_checks(const struct rf_etcd_table *table, rf_leases_visit_check *visit,
                                void *context)
{
    for (const struct rf_etcd_record *record = rf_etcd_table_first(table, RF_ETCD_CHECKED);
         record != nullptr; record = next_checked(record)) {
        for (size_t i = 0; i < 2; i++) {
            const struct rf_etcd_check *check = record->instances[i].check;
            if (check != nullptr &&
                (check->assignment.is_assigned || check->own.state != RF_LEASE_CHECK_PASSES)) {
                const struct rf_lease_check_result own = own_result(check);
                struct rf_lease lease = record->instances[i].entry->value->lease;
                lease.member.group = record->group;
                lease.member.id = record->id;
                visit(context, &lease, &own, check->assignment.is_suspect);
            }
        }
    }
}

void rf_etcd_table_report(struct rf_etcd_table *table, const struct rf_lease *lease,
                          const struct rf_lease_check_result *result)
{
    struct rf_etcd_record *record =
        rf_etcd_table_find(table, lease->member.group, lease->member.id);
    const struct rf_etcd_instance *instance = rf_etcd_table_instance(table, lease);
    struct rf_etcd_check *check = instance != nullptr ? instance->check : nullptr;
    if (check != nullptr && rf_lease_is_same_target(lease_of(instance), lease)) {
        check->own = *result;
        check->own.output = nullptr;
        snprintf(check->output, sizeof(check->output), "%s",
                 result->output != nullptr ? result->output : "");
        rf_etcd_table_queue(table, record, RF_ETCD_DUE, true);
    }
}
