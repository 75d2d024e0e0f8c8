/* SPDX-License-Identifier: MIT
 *
 * records.c - stores the lease tables, their records and the records' deadlines.
 *
 * Each registry process writes one lease table, and copies the tables of the others. A record is a
 * lease, a tombstone (a deletion) or a health check result. "Merging" a member recomputes its
 * listed state from its records in all tables. private.h has the data structures.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lease/private.h"
#include "core/lease/rules.h"

/* A table that is not fully copied yet is retained for this time after a peer mentioned it.
 * Dropping the table would lose its `cursors`, which record how much of the table each peer has. An
 * empty table is retained for this time after its registry's last heartbeat has timed out. */
constexpr int TABLE_KEEP_S = 10;

/* Instances share the slots of refusals, so a dead one can profit from those of another. */
constexpr int DEFERRED_S_MAX = 15 * 60;

uint64_t rf_lease_stamp(struct rf_leases *leases)
{
    leases->stamp = leases->time.wall_us > leases->stamp ? leases->time.wall_us : leases->stamp + 1;
    return leases->stamp;
}

/* ---- groups and members ---- */

struct rf_lease_member *rf_lease_member_find(const struct rf_leases *leases, const char *group,
                                             const char *id)
{
    const uint64_t hash = rf_map_hash(leases->members_seed, id, group);
    for (struct rf_hash_table_link *link = rf_hash_table_find(&leases->members, hash);
         link != nullptr; link = rf_hash_table_next(link)) {
        struct rf_lease_member *member = RF_CONTAINER(link, struct rf_lease_member, link);
        if (strcmp(member->id, id) == 0 && strcmp(member->group->name, group) == 0) {
            return member;
        }
    }
    return nullptr;
}

static struct rf_lease_member *add_member(struct rf_leases *leases, const char *group,
                                          const char *id)
{
    if (!rf_hash_table_reserve(&leases->members)) {
        return nullptr;
    }
    struct rf_lease_member *member = calloc(1, sizeof(*member) + rf_text_size(id));
    if (member == nullptr) {
        return nullptr;
    }
    member->group =
        rf_map_get(&leases->groups, offsetof(struct rf_lease_group, name), group, nullptr);
    if (member->group == nullptr) {
        free(member);
        return nullptr;
    }
    memcpy(member->id, id, rf_text_size(id));
    rf_hash_table_insert(&leases->members, &member->link,
                         rf_map_hash(leases->members_seed, id, group));
    member->group->members_count++;
    return member;
}

struct rf_lease_member *rf_lease_member_get(struct rf_leases *leases, const char *group,
                                            const char *id)
{
    struct rf_lease_member *member = rf_lease_member_find(leases, group, id);
    member = member != nullptr ? member : add_member(leases, group, id);
    if (member != nullptr) {
        rf_list_set(&leases->dirty, &member->dirty, true);
    }
    return member;
}

void rf_lease_member_free_if_unused(struct rf_leases *leases, struct rf_lease_member *member)
{
    if (member->records != nullptr || member->listed != nullptr ||
        rf_list_has(&leases->dirty, &member->dirty) ||
        rf_list_has(&leases->changed, &member->changed)) {
        return;
    }
    if (--member->group->members_count == 0) {
        rf_lease_end_hold(leases, member->group);
        free((void *)member->group->probed.members);
        rf_map_delete(&leases->groups, member->group);
    }
    rf_hash_table_remove(&leases->members, &member->link);
    free(member);
}

/* ---- the log of a table ---- */

static void compact_log(struct rf_lease_table *table)
{
    size_t count = 0;
    for (size_t i = 0; i < table->log_count; i++) {
        if (table->log[i].record != nullptr) {
            table->log[i].record->log_index = (uint32_t)count;
            table->log[count++] = table->log[i];
        }
    }
    table->log_count = count;
}

static bool reserve_log(struct rf_lease_table *table)
{
    const size_t needed = 2 * (table->records_count + 1);
    if (table->log_capacity >= needed) {
        return true;
    }
    const size_t capacity = needed + needed / 2;
    struct rf_lease_log_entry *log = realloc(table->log, capacity * sizeof(*log));
    if (log == nullptr) {
        return false;
    }
    table->log = log;
    table->log_capacity = capacity;
    return true;
}

static void append_to_log(struct rf_lease_record *record, uint64_t version)
{
    struct rf_lease_table *table = record->table;
    RF_ASSERT(version > table->version);
    if (table->log_count == table->log_capacity) {
        compact_log(table);
    }
    table->version = version;
    record->log_index = (uint32_t)table->log_count++;
    table->log[record->log_index] = (struct rf_lease_log_entry){version, record};
}

/* ---- records ---- */

/* Returns a reference to a member record that equals `lease`, or NULL. It is as the view lists a
 * healthy member, so that the catalog can use it unchanged. A member that reconnects states the
 * listed lease again. The catalog keeps its record then, so a new one would be a second copy. */
static const struct rf_lease *share_lease(const struct rf_lease_member *member,
                                          struct rf_lease lease)
{
    /* Only rf_leases_restore adds members without a TTL. */
    lease.member.source = lease.member.ttl_s != 0 ? RF_MEMBER_LEASE : RF_MEMBER_GOSSIP;
    const struct rf_lease *listed =
        member->listed != nullptr ? member->listed->value.lease : nullptr;
    if (listed != nullptr && rf_fields_are_equal(rf_lease_fields, 0, listed, &lease)) {
        return (const struct rf_lease *)rf_record_retain(&listed->member);
    }
    return (const struct rf_lease *)rf_record_new_of(rf_lease_fields, &lease, sizeof(lease));
}

static struct rf_lease_record *allocate_lease(const struct rf_lease_member *member,
                                              const struct rf_lease_value *value)
{
    struct rf_lease_record *record = calloc(1, sizeof(*record));
    if (record == nullptr) {
        return nullptr;
    }
    record->value = *value;
    record->value.lease = share_lease(member, *value->lease);
    if (record->value.lease == nullptr) {
        free(record);
        return nullptr;
    }
    record->awaits_first_pass = value->lease->awaits_check;
    return record;
}

static struct rf_lease_record *allocate_check(const struct rf_lease_value *value)
{
    const struct rf_lease_check *from = value->check;
    struct rf_lease_record *record =
        calloc(1, sizeof(*record) + sizeof(*from) + rf_text_size(from->addr) +
                      rf_text_size(from->result.output));
    if (record == nullptr) {
        return nullptr;
    }
    struct rf_lease_check *check = (struct rf_lease_check *)(record + 1);
    char *at = (char *)(check + 1);
    *check = *from;
    check->addr = rf_text_put(&at, from->addr);
    check->result.output = rf_text_put(&at, from->result.output);
    record->value = *value;
    record->value.check = check;
    return record;
}

static struct rf_lease_record *allocate_tombstone(const struct rf_lease_value *value)
{
    const struct rf_lease_tombstone *from = value->tombstone;
    struct rf_lease_record *record = calloc(
        1, sizeof(*record) + sizeof(*from) + rf_text_size(from->addr) + rf_text_size(from->token));
    if (record == nullptr) {
        return nullptr;
    }
    struct rf_lease_tombstone *tombstone = (struct rf_lease_tombstone *)(record + 1);
    char *at = (char *)(tombstone + 1);
    *tombstone = *from;
    tombstone->addr = rf_text_put(&at, from->addr);
    tombstone->token = rf_text_put(&at, from->token);
    record->value = *value;
    record->value.tombstone = tombstone;
    return record;
}

static struct rf_lease_record *allocate(const struct rf_lease_member *member,
                                        const struct rf_lease_value *value)
{
    switch (value->kind) {
    case RF_RECORD_LEASE:
        return allocate_lease(member, value);
    case RF_RECORD_CHECK:
        return allocate_check(value);
    default:
        return allocate_tombstone(value);
    }
}

struct rf_lease_record *rf_lease_record_new(struct rf_lease_member *member,
                                            const struct rf_lease_value *value)
{
    struct rf_lease_record *record = allocate(member, value);
    if (record == nullptr) {
        return nullptr;
    }
    record->member = member;
    record->refs = 1;
    member->group->ttl_s = MAX(member->group->ttl_s, rf_lease_ttl_s(value));
    return record;
}

void rf_lease_record_unref(struct rf_lease_record *record)
{
    if (record == nullptr || --record->refs > 0) {
        return;
    }
    if (record->value.kind == RF_RECORD_LEASE) {
        rf_record_release(&record->value.lease->member);
    }
    free(record);
}

static bool has_same_key(const struct rf_lease_value *a, const struct rf_lease_value *b)
{
    if (a->kind != b->kind) {
        return false;
    }
    switch (a->kind) {
    case RF_RECORD_LEASE:
        return a->lease->member.instance == b->lease->member.instance;
    case RF_RECORD_CHECK:
        return a->check->instance == b->check->instance;
    default:
        return a->tombstone->instance == b->tombstone->instance &&
               rf_text_is_equal(a->tombstone->addr, b->tombstone->addr) &&
               rf_text_is_equal(a->tombstone->token, b->tombstone->token);
    }
}

struct rf_lease_record *rf_lease_record_find(const struct rf_lease_member *member,
                                             const struct rf_lease_table *table,
                                             const struct rf_lease_value *value)
{
    struct rf_lease_record *record = member != nullptr ? member->records : nullptr;
    while (record != nullptr && !(record->table == table && has_same_key(&record->value, value))) {
        record = record->next;
    }
    return record;
}

struct rf_lease_record *rf_lease_find_in(const struct rf_lease_member *member,
                                         const struct rf_lease_table *table, uint64_t instance)
{
    const struct rf_lease lease = {.member.instance = instance};
    return rf_lease_record_find(member, table, &(struct rf_lease_value){.lease = &lease});
}

static bool is_own_lease(const struct rf_leases *leases, const struct rf_lease_record *record)
{
    return record->table == leases->own && record->value.kind == RF_RECORD_LEASE &&
           !record->value.is_ended;
}

static bool is_own_tombstone(const struct rf_leases *leases, const struct rf_lease_record *record)
{
    return record->table == leases->own && rf_lease_is_tombstone(&record->value);
}

/* Returns when the record's timer is due: at its deadline, or earlier for a lease that turns late.
 */
static uint64_t due_ns(const struct rf_leases *leases, const struct rf_lease_record *record)
{
    if (!is_own_lease(leases, record) || record->value.is_late) {
        return record->deadline_ns;
    }
    const uint64_t half_ttl_ns = record->value.lease->member.ttl_s * RF_S / 2;
    return record->deadline_ns - rf_earlier(record->deadline_ns, half_ttl_ns);
}

void rf_lease_record_set_deadline(struct rf_leases *leases, struct rf_lease_record *record,
                                  uint64_t deadline_ns)
{
    if (record->deadline_ns != 0) {
        rf_list_remove(&leases->timers[record->timer_slot], &record->timer);
    }
    record->deadline_ns = deadline_ns;
    if (deadline_ns != 0) {
        RF_ASSERT(deadline_ns >= leases->time.now_ns);
        const uint64_t timer_ns = MAX(due_ns(leases, record), leases->time.now_ns);
        const uint64_t step = timer_ns / (RF_LEASES_TICK_MS * RF_MS) + 1;
        record->timer_slot = step % RF_LEASE_TIMER_SLOTS;
        rf_list_append(&leases->timers[record->timer_slot], &record->timer);
    }
}

static void apply_renewal(struct rf_leases *leases, struct rf_lease_record *record,
                          struct rf_renewal last)
{
    const uint64_t deadline_ns = last.time_ns + record->value.lease->member.ttl_s * RF_S;
    record->received_sequence = last.sequence;
    if (deadline_ns > MAX(record->deadline_ns, leases->time.now_ns)) {
        rf_lease_record_set_deadline(leases, record, deadline_ns);
    }
}

/* Applies the renewals that a worker has answered. */
static void collect(struct rf_leases *leases, struct rf_lease_record *record)
{
    if (record->delegation != nullptr) {
        apply_renewal(leases, record, rf_delegation_last(record->delegation));
    }
}

void rf_lease_record_recall(struct rf_leases *leases, struct rf_lease_record *record)
{
    if (record->delegation != nullptr) {
        apply_renewal(leases, record, rf_delegation_recall(record->delegation));
        rf_delegation_release(record->delegation);
        record->delegation = nullptr;
    }
}

void rf_lease_record_remove(struct rf_leases *leases, struct rf_lease_record *record)
{
    rf_lease_record_recall(leases, record);
    struct rf_lease_record **link = &record->member->records;
    while (*link != record) {
        link = &(*link)->next;
    }
    *link = record->next;
    leases->own_leases_count -= is_own_lease(leases, record);
    leases->own_tombstones_count -= is_own_tombstone(leases, record);
    record->table->log[record->log_index].record = nullptr;
    record->table->records_count--;
    record->table = nullptr;
    rf_lease_record_set_deadline(leases, record, 0);
    rf_list_set(&leases->dirty, &record->member->dirty, true);
    rf_lease_record_unref(record);
}

struct rf_lease_record *rf_lease_record_put(struct rf_leases *leases, struct rf_lease_table *table,
                                            struct rf_lease_member *member,
                                            const struct rf_lease_value *value, uint64_t version,
                                            uint64_t deadline_ns)
{
    struct rf_lease_record *record =
        reserve_log(table) ? rf_lease_record_new(member, value) : nullptr;
    if (record == nullptr) {
        return nullptr;
    }
    /* The old record is removed only now, because `value` may borrow from it. */
    struct rf_lease_record *old = rf_lease_record_find(member, table, &record->value);
    if (old != nullptr) {
        record->revocation_number =
            old->value.stamp == record->value.stamp ? old->revocation_number : 0;
        rf_lease_record_remove(leases, old);
    }
    rf_list_set(&leases->dirty, &member->dirty, true);
    record->table = table;
    record->next = member->records;
    member->records = record;
    table->records_count++;
    append_to_log(record, version);
    rf_lease_record_set_deadline(leases, record, deadline_ns);
    leases->own_leases_count += is_own_lease(leases, record);
    leases->own_tombstones_count += is_own_tombstone(leases, record);
    const uint32_t ttl_s = rf_lease_ttl_s(&record->value);
    table->ttl_max_s = MAX(ttl_s, table->ttl_max_s);
    table->ttl_bits[ttl_s / 64] |= UINT64_C(1) << ttl_s % 64;
    table->keep_until_ns = MAX(deadline_ns, table->keep_until_ns);
    return record;
}

/* Gives a new version to a local record that was changed in place, so that peers copy it again. */
static void republish(struct rf_leases *leases, struct rf_lease_record *record)
{
    leases->own->log[record->log_index].record = nullptr;
    append_to_log(record, leases->own->version + 1);
}

void rf_lease_record_set_passed(struct rf_leases *leases, struct rf_lease_record *record)
{
    struct rf_lease passed = *record->value.lease;
    passed.awaits_check = false;
    const struct rf_lease *lease = share_lease(record->member, passed);
    if (lease != nullptr) {
        rf_record_release(&record->value.lease->member);
        record->value.lease = lease;
        republish(leases, record);
    }
}

void rf_lease_record_set_late(struct rf_leases *leases, struct rf_lease_record *record,
                              bool is_late)
{
    if (record->value.is_late == is_late) {
        return;
    }
    record->value.is_late = is_late;
    republish(leases, record);
    rf_lease_record_set_deadline(leases, record, record->deadline_ns);
    rf_list_set(&leases->dirty, &record->member->dirty, true);
}

/* An ended lease is retained to list its member as departed, and to keep a predecessor displaced
 * for as long as the predecessor's lease can last without a renewal. */
static uint32_t retention_s(const struct rf_lease_record *record)
{
    uint32_t seconds = RF_LEASES_DEPARTED_S;
    RF_LEASE_RECORD_EACH(at, record->member) {
        if (at->is_newest && record->value.kind == RF_RECORD_LEASE &&
            rf_lease_supersedes(record->value.lease, at->value.lease)) {
            const uint32_t lease_s = at->value.lease->member.ttl_s + RF_LEASES_SILENCE_MS / 1000;
            seconds = MAX(seconds, lease_s);
        }
    }
    return seconds;
}

void rf_lease_record_end(struct rf_leases *leases, struct rf_lease_record *record,
                         enum rf_member_reason reason, uint64_t since_ms)
{
    RF_ASSERT(record->table == leases->own && !record->value.is_ended);
    rf_lease_record_recall(leases, record);
    leases->own_leases_count -= is_own_lease(leases, record);
    record->value.is_ended = true;
    record->value.reason = reason;
    record->value.departed_ms = since_ms;
    republish(leases, record);
    rf_lease_record_set_deadline(leases, record, leases->time.now_ns + retention_s(record) * RF_S);
    rf_list_set(&leases->dirty, &record->member->dirty, true);
}

bool rf_lease_put_tombstone(struct rf_leases *leases, struct rf_lease_member *member,
                            struct rf_lease_value tombstone)
{
    tombstone.departed_ms = leases->time.wall_us / 1000;
    const uint64_t deadline_ns =
        leases->time.now_ns + rf_lease_tombstone_s(member->group->ttl_s) * RF_S;
    return rf_lease_record_put(leases, leases->own, member, &tombstone, leases->own->version + 1,
                               deadline_ns) != nullptr;
}

void rf_lease_put_crash(struct rf_leases *leases, const struct rf_lease_record *lease,
                        bool is_host_silent)
{
    const struct rf_lease_tombstone tombstone = {
        .instance = lease->value.lease->member.instance,
        .sequence = MAX(lease->received_sequence, lease->value.sequence),
        .token = lease->value.lease->token,
        .is_host_silent = is_host_silent,
    };
    const struct rf_lease_value crash = {.kind = RF_RECORD_CRASH,
                                         .tombstone = &tombstone,
                                         .reason = RF_REASON_CRASHED,
                                         .stamp = rf_lease_stamp(leases)};
    (void)rf_lease_put_tombstone(leases, lease->member, crash);
}

/* A peer that is still heard this long after a revocation has either applied it, or has reasons
 * not to: it may have had a token's new secret first, and its leases may use that. */
constexpr int REVOCATION_S = 60;

/* Revokes a record, and the earlier ones of its token, by writing a tombstone. Merely ending a
 * lease would not be enough: a stale registry keeps listing members whose lease has expired, and
 * only a tombstone reaches the records in the tables of stopped registries. */
void rf_lease_record_revoke(struct rf_leases *leases, struct rf_lease_record *record)
{
    const struct rf_lease_value tombstone = {
        .kind = RF_RECORD_REVOCATION,
        .tombstone = &(struct rf_lease_tombstone){.token = rf_lease_token(&record->value)},
        .reason = RF_REASON_EXPIRED,
        .stamp = record->value.stamp,
    };
    const struct rf_lease_record *old =
        rf_lease_record_find(record->member, leases->own, &tombstone);
    if ((old == nullptr || old->value.stamp < tombstone.stamp) &&
        !rf_lease_put_tombstone(leases, record->member, tombstone) &&
        record->table == leases->own && record->value.kind == RF_RECORD_LEASE &&
        !record->value.is_ended) {
        rf_lease_record_end(leases, record, RF_REASON_EXPIRED, leases->time.wall_us / 1000);
    }
}

bool rf_lease_has_recent_revocation(const struct rf_leases *leases)
{
    return leases->revoked_ns != 0 &&
           leases->time.now_ns - leases->revoked_ns < REVOCATION_S * RF_S;
}

void rf_lease_finish_revocation(struct rf_leases *leases, const struct rf_lease_table *table)
{
    for (size_t i = 0; rf_lease_has_recent_revocation(leases) && i < table->log_count; i++) {
        struct rf_lease_record *record = table->log[i].record;
        if (record != nullptr && record->revocation_number == leases->revocation_number) {
            rf_lease_record_revoke(leases, record);
        }
    }
}

/* For a local lease whose deadline has passed. Returns true if a refused renewal has moved it. */
static bool defer_expiry(struct rf_leases *leases, struct rf_lease_record *record)
{
    if (leases->renewals == nullptr || record->is_refused || record->deferred_s >= DEFERRED_S_MAX) {
        return false;
    }
    struct rf_member named = record->value.lease->member;
    named.instance = record->value.lease->is_numbered ? named.instance : 0;
    const uint64_t refused_ns = rf_renewals_refused_ns(leases->renewals, &named);
    const uint64_t deadline_ns = refused_ns + named.ttl_s * RF_S;
    if (refused_ns == 0 || deadline_ns <= leases->time.now_ns) {
        return false;
    }
    record->deferred_s += (uint16_t)((deadline_ns - record->deadline_ns + RF_S / 2) / RF_S);
    rf_lease_record_set_deadline(leases, record, deadline_ns);
    return true;
}

static void expire(struct rf_leases *leases, struct rf_lease_record *record)
{
    if (is_own_lease(leases, record)) {
        if (!defer_expiry(leases, record)) {
            rf_lease_record_end(leases, record,
                                record->is_refused ? RF_REASON_CRASHED : RF_REASON_EXPIRED,
                                leases->time.wall_us / 1000);
        }
        return;
    }
    struct rf_lease_table *table = record->table;
    table->purged_version = MAX(table->purged_version, rf_lease_version_of(record));
    rf_lease_record_remove(leases, record);
}

void rf_lease_timers_run(struct rf_leases *leases)
{
    const uint64_t step = leases->time.now_ns / (RF_LEASES_TICK_MS * RF_MS);
    if (step - leases->timers_step > RF_LEASE_TIMER_SLOTS) {
        leases->timers_step = step - RF_LEASE_TIMER_SLOTS;
    }
    while (leases->timers_step < step) {
        struct rf_list *slot = &leases->timers[++leases->timers_step % RF_LEASE_TIMER_SLOTS];
        struct rf_lease_record *next = RF_LIST_FIRST(slot, struct rf_lease_record, timer);
        while (next != nullptr) {
            struct rf_lease_record *record = next;
            next = RF_LIST_NEXT(record, struct rf_lease_record, timer);
            collect(leases, record);
            if (due_ns(leases, record) <= leases->time.now_ns) {
                rf_lease_record_recall(leases, record); /* which may find one more renewal */
            }
            /* A record with a later deadline stays in the slot for a later turn of the wheel. */
            if (record->deadline_ns <= leases->time.now_ns) {
                expire(leases, record);
            } else if (due_ns(leases, record) <= leases->time.now_ns) {
                rf_lease_record_set_late(leases, record, true);
            }
        }
    }
}

/* ---- tables ---- */

struct rf_lease_table *rf_lease_table_find(const struct rf_leases *leases, uint64_t run)
{
    for (size_t i = 0; i < leases->tables_count; i++) {
        if (leases->tables[i]->run == run) {
            return leases->tables[i];
        }
    }
    return nullptr;
}

void rf_lease_table_drop(struct rf_leases *leases, size_t index)
{
    struct rf_lease_table *table = leases->tables[index];
    for (size_t i = 0; i < table->log_count; i++) {
        if (table->log[i].record != nullptr) {
            rf_lease_record_remove(leases, table->log[i].record);
        }
    }
    leases->tables[index] = leases->tables[--leases->tables_count];
    free(table->log);
    free(table);
}

bool rf_lease_table_is_superseded(const struct rf_leases *leases,
                                  const struct rf_lease_table *table)
{
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *other = leases->tables[i];
        const bool is_later = other->heartbeat_ns != table->heartbeat_ns
                                  ? other->heartbeat_ns > table->heartbeat_ns
                                  : other->run > table->run;
        if ((is_later || other == leases->own) && strcmp(other->name, table->name) == 0) {
            return true;
        }
    }
    return false;
}

void rf_lease_table_set_dirty(struct rf_leases *leases, const struct rf_lease_table *table)
{
    for (size_t i = 0; i < table->log_count; i++) {
        if (table->log[i].record != nullptr) {
            rf_list_set(&leases->dirty, &table->log[i].record->member->dirty, true);
        }
    }
}

static bool is_in_use(const struct rf_leases *leases, const struct rf_lease_table *table)
{
    return table == leases->own || table->streams_count > 0;
}

/* Drops the table whose last heartbeat is the oldest. The local table and the tables of peers with
 * an open stream are never dropped. A table that has had no heartbeat counts as the oldest, but is
 * skipped if `must_have_age` is true. */
static void drop_oldest_table(struct rf_leases *leases, bool must_have_age)
{
    static_assert((int)RF_LEASES_RUNS_MAX > RF_LEASES_STREAMS_MAX + 1, "one is not in use");
    const struct rf_lease_table *oldest = nullptr;
    size_t index = 0;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (!is_in_use(leases, table) && (table->heartbeat != 0 || !must_have_age) &&
            (oldest == nullptr || table->heartbeat_ns < oldest->heartbeat_ns ||
             (table->heartbeat_ns == oldest->heartbeat_ns && table->run < oldest->run))) {
            oldest = table;
            index = i;
        }
    }
    rf_lease_table_drop(leases, index);
}

struct rf_lease_table *rf_lease_table_get(struct rf_leases *leases, uint64_t run)
{
    struct rf_lease_table *table = rf_lease_table_find(leases, run);
    if (table == nullptr) {
        table = calloc(1, sizeof(*table));
        if (table == nullptr) {
            return nullptr;
        }
        if (leases->tables_count == RF_LEASE_TABLES_MAX) {
            drop_oldest_table(leases, false);
        }
        table->run = run;
        /* Until the first heartbeat arrives, all leases in the table count as expired, because
         * nothing shows that the table's registry is alive. */
        table->heartbeat_ns = INT64_MIN / 2;
        table->lapsed_s = UINT32_MAX;
        leases->tables[leases->tables_count++] = table;
    }
    const uint64_t keep_ns = leases->time.now_ns + TABLE_KEEP_S * RF_S;
    if (!table->is_complete && keep_ns > table->keep_until_ns) {
        table->keep_until_ns = keep_ns;
    }
    return table;
}

/* Whether the table has ever held a lease whose TTL is above `low` and at most `high`. */
static bool has_ttl(const struct rf_lease_table *table, int64_t low, int64_t high)
{
    for (int64_t ttl_s = low < 0 ? 1 : low + 1; ttl_s <= high && ttl_s <= table->ttl_max_s;
         ttl_s++) {
        if ((table->ttl_bits[ttl_s / 64] >> ttl_s % 64 & 1) != 0) {
            return true;
        }
    }
    return false;
}

/* Sets `table->lapsed_s`, the number of seconds for which the table's registry has been silent,
 * minus 3 s. A lease expires when `lapsed_s` reaches its TTL. It stays listed for another
 * RF_LEASES_DEPARTED_S seconds. If the new value changes whether a lease is expired or listed, the
 * lease's member is queued for merging. */
static void set_lapsed(struct rf_leases *leases, struct rf_lease_table *table, uint32_t lapsed_s)
{
    const uint32_t low = MIN(lapsed_s, table->lapsed_s);
    const uint32_t high = MAX(table->lapsed_s, lapsed_s);
    table->lapsed_s = lapsed_s;
    if (!has_ttl(table, low, high) && !has_ttl(table, (int64_t)low - RF_LEASES_DEPARTED_S,
                                               (int64_t)high - RF_LEASES_DEPARTED_S)) {
        return;
    }
    for (size_t i = 0; i < table->log_count; i++) {
        const struct rf_lease_record *record = table->log[i].record;
        const uint32_t ttl_s = record != nullptr ? rf_lease_ttl_s(&record->value) : 0;
        const uint32_t listed_s = ttl_s + RF_LEASES_DEPARTED_S;
        if (ttl_s != 0 &&
            ((low < ttl_s && ttl_s <= high) || (low < listed_s && listed_s <= high))) {
            rf_list_set(&leases->dirty, &record->member->dirty, true);
        }
    }
}

void rf_lease_tables_age(struct rf_leases *leases)
{
    const uint64_t now_ns = leases->time.now_ns;
    leases->own->heartbeat_ns = (int64_t)now_ns;
    size_t aged_count = 0;
    for (size_t i = leases->tables_count; i-- > 0;) {
        struct rf_lease_table *table = leases->tables[i];
        const uint64_t silence_ns = (uint64_t)((int64_t)now_ns - table->heartbeat_ns);
        const uint64_t lapsed_s =
            silence_ns < RF_LEASES_SILENCE_NS ? 0 : (silence_ns - RF_LEASES_SILENCE_NS) / RF_S;
        set_lapsed(leases, table, (uint32_t)rf_earlier(lapsed_s, UINT32_MAX));
        const uint32_t needed_s =
            table->records_count == 0 ? TABLE_KEEP_S : table->ttl_max_s + RF_LEASES_DEPARTED_S;
        if (lapsed_s >= needed_s && now_ns >= table->keep_until_ns && !is_in_use(leases, table)) {
            rf_lease_table_drop(leases, i);
        } else {
            aged_count += table->heartbeat != 0;
        }
    }
    for (; aged_count > RF_LEASES_RUNS_MAX; aged_count--) {
        drop_oldest_table(leases, true);
    }
}
