/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/hold.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/lease/rules.h"

/* If an expiry is not judged within this time, clients must learn that the group may be old. */
constexpr int UNJUDGED_MS_MAX = 1000;

static_assert(offsetof(struct rf_etcd_kept, lease.member.id) == 0, "an item starts with its key");

/* ---- members ---- */

/* Whether `keys` tell nothing about a member that was listed. A lease that is back counts as
 * missing until it has passed its check again. */
static bool is_missing(const struct rf_etcd_keys *keys, const struct rf_member *member)
{
    const struct rf_etcd_entry *ended = rf_etcd_keys_find(keys, RF_ETCD_ENDED, member->id);
    return !rf_etcd_entry_is_ready(keys, rf_etcd_keys_find(keys, RF_ETCD_MEMBER, member->id)) &&
           rf_etcd_tombstone_find(rf_etcd_ended_of(ended), member->instance) == nullptr;
}

/* ---- time ---- */

static bool is_empty(const struct rf_etcd_hold *hold)
{
    return rf_tree_count(hold->kept) == 0 && hold->unknown_count == 0;
}

static void extend(struct rf_etcd_hold *hold, uint64_t from_ns, uint64_t seconds)
{
    hold->end_ns = MAX(hold->end_ns, from_ns + seconds * RF_S);
}

/* Call it before a member is added to the hold. */
static void start(struct rf_etcd_hold *hold, uint64_t now_ns)
{
    if (is_empty(hold)) {
        hold->started_ns = hold->advanced_ns = now_ns;
        hold->end_ns = hold->unjudged_ns = 0;
        hold->wait_s = 0;
        hold->is_silent = hold->was_silent = false;
    }
}

/* `is_older` means that the lease was written before this registry resumed. It may then have
 * expired only because no registry could renew it. */
static void note_expiry(struct rf_etcd_hold *hold, uint8_t wait_s, bool is_older, uint64_t now_ns)
{
    hold->wait_s = MAX(hold->wait_s, wait_s);
    hold->unjudged_ns = hold->unjudged_ns != 0 ? hold->unjudged_ns : now_ns;
    if (is_older) {
        extend(hold, hold->gaps->resumed_ns, wait_s);
    }
}

enum rf_etcd_hold_state rf_etcd_hold_advance(struct rf_etcd_hold *hold, uint64_t now_ns)
{
    if (hold->is_silent && hold->end_ns > hold->advanced_ns) {
        hold->end_ns += now_ns - hold->advanced_ns;
    }
    if (hold->gaps->resumed_ns > hold->started_ns) {
        extend(hold, hold->gaps->resumed_ns, hold->wait_s);
    }
    hold->advanced_ns = now_ns;
    if (is_empty(hold) || now_ns - hold->started_ns >= RF_LEASE_HOLD_S_MAX * RF_S) {
        return RF_ETCD_RELEASED;
    }
    if (now_ns < hold->end_ns) {
        return RF_ETCD_HELD;
    }
    if (hold->unjudged_ns == 0) {
        return RF_ETCD_RELEASED;
    }
    return now_ns - hold->unjudged_ns < UNJUDGED_MS_MAX * RF_MS ? RF_ETCD_UNJUDGED : RF_ETCD_HELD;
}

void rf_etcd_hold_judge(struct rf_etcd_hold *hold, enum rf_etcd_silence silence, uint64_t now_ns)
{
    (void)rf_etcd_hold_advance(hold, now_ns);
    /* Each member that expires in a silent group gets a whole wait, even during a hold. */
    const bool has_waited = hold->end_ns > hold->started_ns;
    const bool starts_wait =
        silence == RF_ETCD_SILENT || (silence == RF_ETCD_SILENCE_UNKNOWN && !has_waited);
    if (hold->unjudged_ns != 0 && starts_wait) {
        extend(hold, now_ns, hold->wait_s);
    }
    hold->unjudged_ns = 0;
    hold->is_silent = silence == RF_ETCD_SILENT;
    hold->was_silent |= hold->is_silent;
}

/* ---- kept members ---- */

static void free_kept(const struct rf_etcd_kept *kept)
{
    rf_etcd_entry_release(kept->entry);
    free((void *)kept);
}

/* Returns false if out of memory. */
static bool keep(struct rf_etcd_hold *hold, const struct rf_lease *lease,
                 const struct rf_etcd_entry *entry, uint64_t now_ns)
{
    if (rf_etcd_hold_find(hold, lease->member.id) != nullptr) {
        return true;
    }
    struct rf_etcd_kept *kept = malloc(sizeof(*kept) + rf_fields_size(rf_lease_fields, lease));
    if (kept == nullptr) {
        return false;
    }
    *kept = (struct rf_etcd_kept){*lease, entry != nullptr ? rf_etcd_entry_retain(entry) : nullptr};
    char *at = kept->texts;
    rf_fields_put(rf_lease_fields, &kept->lease, &at);
    start(hold, now_ns);
    if (rf_tree_put(&hold->kept, nullptr, kept, 1) < 0) {
        free_kept(kept);
        return false;
    }
    if (lease->member.ttl_s == 0) {
        extend(hold, now_ns, RF_ETCD_RETURN_S);
    } else {
        hold->leases_count++;
        note_expiry(hold, rf_freshness_wait_s(lease->member.ttl_s),
                    entry == nullptr || entry->mod_revision <= hold->gaps->resumed_revision,
                    now_ns);
    }
    hold->changed(hold, kept, true);
    return true;
}

/* Whether the key has an etcd lease that may have expired by no fault of its member. */
static bool may_keep(const struct rf_etcd_hold *hold, const struct rf_etcd_entry *entry,
                     uint64_t now_ns)
{
    if (!rf_etcd_entry_is_ready(&hold->keys, entry)) {
        return false;
    }
    return entry->value->lease.member.ttl_s != 0 ||
           (entry->lease != 0 && rf_etcd_may_return(hold->gaps->outage_ns, now_ns));
}

static bool keep_expired(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys,
                         uint64_t now_ns)
{
    struct rf_tree_diff diff =
        rf_tree_compare(hold->keys.trees[RF_ETCD_MEMBER], keys->trees[RF_ETCD_MEMBER]);
    while (rf_tree_diff_next(&diff)) {
        const struct rf_etcd_entry *before = diff.before;
        const struct rf_etcd_entry *after = diff.after;
        if (!may_keep(hold, before, now_ns) ||
            (after != nullptr && after->create_revision == before->create_revision)) {
            continue;
        }
        struct rf_lease lease = before->value->lease;
        lease.member = rf_etcd_member_of(&hold->keys, before);
        if (is_missing(keys, &lease.member) && !keep(hold, &lease, before, now_ns)) {
            return false;
        }
    }
    return true;
}

/* Reviews the kept members whose key of this kind has changed. */
static bool drop_found(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys,
                       enum rf_etcd_kind kind)
{
    struct rf_tree_diff diff = rf_tree_compare(hold->keys.trees[kind], keys->trees[kind]);
    while (rf_tree_count(hold->kept) > 0 && rf_tree_diff_next(&diff)) {
        const struct rf_etcd_entry *entry = diff.after;
        const struct rf_etcd_kept *kept =
            entry != nullptr ? rf_etcd_hold_find(hold, entry->id) : nullptr;
        if (kept == nullptr || is_missing(keys, &kept->lease.member)) {
            continue;
        }
        if (rf_tree_remove(&hold->kept, nullptr, entry->id) < 0) {
            return false;
        }
        hold->leases_count -= kept->lease.member.ttl_s != 0;
        hold->changed(hold, kept, false);
        free_kept(kept);
    }
    return true;
}

static void count_unknown(struct rf_etcd_hold *hold, uint64_t now_ns)
{
    const size_t known_count = hold->keys.ready_count + hold->leases_count;
    const size_t count = hold->expected_count - MIN(hold->expected_count, known_count);
    if (count > hold->unknown_count) {
        start(hold, now_ns);
        note_expiry(hold, hold->expected_wait_s, true, now_ns);
    }
    hold->unknown_count = count;
}

static void set_keys(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys)
{
    const struct rf_etcd_keys copy = rf_etcd_keys_retain(keys);
    rf_etcd_keys_release(&hold->keys);
    hold->keys = copy;
}

bool rf_etcd_hold_update(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys,
                         uint64_t now_ns)
{
    if (!keep_expired(hold, keys, now_ns) || !drop_found(hold, keys, RF_ETCD_MEMBER) ||
        !drop_found(hold, keys, RF_ETCD_CHECK) || !drop_found(hold, keys, RF_ETCD_ENDED)) {
        return false;
    }
    set_keys(hold, keys);
    if (hold->expected_count > 0) {
        count_unknown(hold, now_ns);
    }
    return true;
}

bool rf_etcd_hold_restore(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys,
                          const struct rf_group_state *saved, const struct rf_etcd_seal *seal,
                          uint64_t now_ns)
{
    RF_TREE_EACH(struct rf_member, member, saved != nullptr ? saved->members : nullptr) {
        if (member->ttl_s != 0 && rf_member_state_is_running(member->state) &&
            rf_etcd_member_is_ready(member) && is_missing(keys, member) &&
            !keep(hold, &(struct rf_lease){.member = *member}, nullptr, now_ns)) {
            return false;
        }
    }
    if (seal != nullptr && (saved == nullptr || saved->fencing_token != seal->token)) {
        hold->expected_count = seal->leases_count;
        hold->expected_wait_s = rf_freshness_wait_s(seal->ttl_s);
    }
    return true;
}

void rf_etcd_hold_reset(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys)
{
    RF_TREE_EACH(struct rf_etcd_kept, kept, hold->kept) {
        hold->changed(hold, kept, false);
        free_kept(kept);
    }
    rf_tree_release(hold->kept, nullptr);
    hold->kept = nullptr;
    hold->leases_count = hold->unknown_count = hold->expected_count = 0;
    set_keys(hold, keys);
}
