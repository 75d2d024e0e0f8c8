/* SPDX-License-Identifier: MIT
 *
 * seals.c - matches the versions of each group with its seals. A "version" is the state of a
 * group's etcd keys at one revision, and its "digest" is a hash of its members, marks and
 * check results. A "seal" is an etcd key that binds a fencing token to one digest. A "candidate" is
 * a recent version that the next seal may match. See seals.h.
 */
#include "net/source/etcd/seals.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/grow.h"
#include "core/base/list.h"
#include "core/base/map.h"
#include "core/base/text.h"

constexpr int CANDIDATES_MAX = 64;
/* At most this many departed members are listed, in all groups together. */
constexpr int DEPARTED_MAX = 100 * 1000;
constexpr int SWEEP_MS = 1000;
/* A held group is published at most this often, because no seal paces its changes. */
constexpr int HELD_INTERVAL_MS = 100;

struct version {
    struct rf_etcd_keys keys;
    int64_t revision;
};

/* A member whose etcd key was deleted or has expired. It stays listed for RF_ETCD_DEPARTED_S. */
struct departed {
    const char *id;
    const struct rf_etcd_entry *entry; /* the member's etcd key as it was last published */
    struct rf_etcd_time since;
    enum rf_member_reason reason;
    bool is_revoked;
};

struct group {
    const char *name;
    struct version latest;
    int64_t seal_revision; /* the mod_revision of the group's seal, or 0 if there is no seal */

    /* Up to CANDIDATES_MAX versions seen since the current seal was written, oldest first. They are
     * kept because the next seal may match one of them instead of `latest`. */
    struct version *candidates;
    size_t candidates_count;
    size_t candidates_capacity;

    /* The version chosen for publication. `is_due` is set until it has been published. */
    struct version chosen;
    uint64_t token;
    struct rf_placement_spec placement;
    bool is_chosen;
    bool is_due;
    /* The group was saved, or was present when all keys were last read from etcd, and is still
     * waiting to be published with the keys from that read. */
    bool is_listed;
    bool was_published; /* since this registry has started */

    struct rf_etcd_seals *seals;
    struct rf_etcd_hold hold;
    enum rf_etcd_hold_state hold_state; /* nothing is sealed or chosen unless it is released */
    bool is_hold_behind;                /* `hold` has not seen `latest` yet */
    /* The group has been held since `chosen` was set. So `latest` and the kept members are
     * published instead, or nothing if the registry has no earlier version of the group. */
    bool is_stale;
    uint64_t held_publication_ns;

    uint64_t highest_token;
    /* The digest in the seal that had `highest_token`. It is valid only if `is_highest_known`. */
    rf_etcd_digest highest_digest;
    struct rf_placement_spec highest_placement;
    bool is_highest_known;

    struct rf_etcd_keys published;
    struct rf_map changed;    /* the ids of the members that may differ from the last report */
    bool is_changed_complete; /* otherwise the whole group must be published */
    bool was_stale;           /* in the last report */
    struct rf_placement_spec published_placement;
    struct rf_tree *departed; /* the tree does not own its items; free_group frees them */

    /* If no matching seal arrives by this time, `latest` is published without a fencing token. The
     * value is 0 if no publication is waiting for a seal. */
    uint64_t deadline_ns;
    uint64_t retry_ns;
    struct rf_list_link link;
    char text[];
};

struct rf_etcd_seals {
    struct rf_etcd_seals_config config;
    struct rf_tree *groups; /* the tree does not own its items; rf_etcd_seals_free frees them */
    struct rf_list active;  /* the groups that need a publication or a seal */
    bool is_listing;
    bool is_settled;
    size_t departed_count;
    uint64_t sweep_ns;
    int64_t highest_revision;
    struct rf_etcd_time now; /* of the last rf_etcd_seals_run */
    struct rf_etcd_gaps gaps;
    struct rf_etcd_seals_status status;
};

/* ---- versions ---- */

static void set_version(struct version *version, const struct rf_etcd_keys *keys, int64_t revision)
{
    const struct rf_etcd_keys copy = rf_etcd_keys_retain(keys);
    rf_etcd_keys_release(&version->keys);
    *version = (struct version){copy, revision};
}

static void clear_candidates(struct group *group)
{
    for (size_t i = 0; i < group->candidates_count; i++) {
        rf_etcd_keys_release(&group->candidates[i].keys);
    }
    free(group->candidates);
    group->candidates = nullptr;
    group->candidates_count = group->candidates_capacity = 0;
}

/* Adds `latest` to the candidates. `is_proposed` means that this registry is writing a seal for
 * `latest`.
 *
 * If the array is full, a proposed version replaces the newest candidate, and any other version is
 * dropped. The oldest candidates are kept because the next seal most likely matches one of them:
 * registries write a seal as soon as they see a change. If a seal matches a dropped version,
 * publication merely waits for the following seal. */
static void add_candidate(struct group *group, bool is_proposed)
{
    size_t count = group->candidates_count;
    if (count > 0 && (group->candidates[count - 1].keys.digest == group->latest.keys.digest ||
                      (count == CANDIDATES_MAX && is_proposed))) {
        count--;
    } else if (count < CANDIDATES_MAX &&
               RF_GROW(group->candidates, count, group->candidates_capacity)) {
        group->candidates[group->candidates_count++] = (struct version){};
    } else {
        return;
    }
    set_version(&group->candidates[count], &group->latest.keys, group->latest.revision);
}

/* Returns NULL if the seal is missing or malformed. */
static const struct rf_etcd_seal *seal_of(const struct group *group)
{
    const struct rf_etcd_entry *entry = rf_etcd_keys_find(&group->latest.keys, RF_ETCD_SEAL, "");
    return rf_etcd_entry_is_valid(entry) ? &entry->value->seal : nullptr;
}

/* Returns false if the seal is NULL, if its fencing token is below the highest one published, or if
 * it reuses that highest fencing token with a different digest or placement. The last two cases can
 * occur after etcd is restored from a backup. */
static bool is_acceptable(const struct group *group, const struct rf_etcd_seal *seal)
{
    if (seal == nullptr || seal->token != group->highest_token) {
        return seal != nullptr && seal->token > group->highest_token;
    }
    return !group->is_highest_known ||
           (seal->digest == group->highest_digest &&
            rf_placement_spec_compare(seal->placement, group->highest_placement) == 0);
}

static void choose(struct group *group, const struct version *version, uint64_t token,
                   struct rf_placement_spec placement)
{
    group->is_due |= !group->is_chosen || group->is_stale || group->token != token ||
                     group->chosen.keys.digest != version->keys.digest ||
                     group->chosen.keys.trees[RF_ETCD_LOAD] != version->keys.trees[RF_ETCD_LOAD];
    set_version(&group->chosen, &version->keys, version->revision);
    group->token = token;
    group->placement = placement;
    group->is_chosen = true;
    group->is_stale = false;
    group->deadline_ns = 0;
}

static void follow_seal(struct group *group, bool is_new)
{
    const struct rf_etcd_seal *seal = seal_of(group);
    if (!is_acceptable(group, seal)) {
        return;
    }
    const struct version *sealed =
        seal->digest == group->latest.keys.digest ? &group->latest : nullptr;
    for (size_t i = is_new ? group->candidates_count : 0; sealed == nullptr && i-- > 0;) {
        sealed = seal->digest == group->candidates[i].keys.digest ? &group->candidates[i] : nullptr;
    }
    if (sealed != nullptr) {
        choose(group, sealed, seal->token, seal->placement);
        group->highest_token = seal->token;
        group->highest_digest = seal->digest;
        group->highest_placement = seal->placement;
        group->is_highest_known = true;
    }
}

static bool is_sealed(const struct group *group)
{
    const struct rf_etcd_seal *seal = seal_of(group);
    return is_acceptable(group, seal) && seal->digest == group->latest.keys.digest;
}

static bool is_behind(const struct group *group)
{
    return !group->is_chosen || group->chosen.keys.digest != group->latest.keys.digest;
}

/* Returns the default placement for the group's next seal. A group keeps its placement until it
 * becomes empty, even if the registry that writes the seal has a different default. */
static struct rf_placement_spec next_placement(const struct rf_etcd_seals *seals,
                                               const struct group *group)
{
    const struct rf_etcd_seal *seal = seal_of(group);
    if (seal != nullptr && seal->digest != 0) {
        return seal->placement;
    }
    return group->chosen.keys.digest != 0 ? group->placement : seals->config.placement;
}

/* ---- groups ---- */

static struct group *find_group(const struct rf_etcd_seals *seals, const char *name)
{
    return (struct group *)rf_tree_find(seals->groups, rf_slice_text(name), nullptr);
}

static void note_change(struct group *group, const char *id)
{
    if (rf_map_get(&group->changed, sizeof(struct rf_map_key), id, nullptr) == nullptr) {
        group->is_changed_complete = false;
    }
}

static void on_kept(struct rf_etcd_hold *hold, const struct rf_etcd_kept *kept, bool is_kept);

static struct group *add_group(struct rf_etcd_seals *seals, const char *name)
{
    struct group *group = calloc(1, sizeof(*group) + rf_text_size(name));
    if (group == nullptr) {
        return nullptr;
    }
    group->name = strcpy(group->text, name);
    group->seals = seals;
    group->hold =
        (struct rf_etcd_hold){.group = group->name, .changed = on_kept, .gaps = &seals->gaps};
    group->highest_token = seals->config.highest_token(seals->config.context, name);
    if (rf_tree_put(&seals->groups, nullptr, group, 1) < 0) {
        free(group);
        return nullptr;
    }
    return group;
}

static void free_departed(struct departed *departed)
{
    rf_etcd_entry_release(departed->entry);
    free(departed);
}

static void free_group(struct group *group)
{
    rf_etcd_hold_reset(&group->hold, &(struct rf_etcd_keys){});
    RF_TREE_EACH(struct departed, departed, group->departed) {
        free_departed((struct departed *)departed);
    }
    rf_tree_release(group->departed, nullptr);
    clear_candidates(group);
    rf_etcd_keys_release(&group->latest.keys);
    rf_etcd_keys_release(&group->chosen.keys);
    rf_etcd_keys_release(&group->published);
    rf_map_fini(&group->changed);
    free(group);
}

/* Whether the keys describe an empty group that needs no new seal. An empty group has no members,
 * marks or check results, so its digest is 0. Its last seal stays in etcd. */
static bool is_blank(const struct rf_etcd_keys *keys)
{
    const struct rf_etcd_entry *seal = rf_etcd_keys_find(keys, RF_ETCD_SEAL, "");
    return keys->digest == 0 && (!rf_etcd_entry_is_valid(seal) || seal->value->seal.digest == 0);
}

struct rf_etcd_seals *rf_etcd_seals_new(const struct rf_etcd_seals_config *config)
{
    struct rf_etcd_seals *seals = calloc(1, sizeof(*seals));
    if (seals != nullptr) {
        seals->config = *config;
    }
    return seals;
}

void rf_etcd_seals_free(struct rf_etcd_seals *seals)
{
    if (seals != nullptr) {
        seals->config.kept = nullptr;
        RF_TREE_EACH(struct group, group, seals->groups) {
            free_group((struct group *)group);
        }
        rf_tree_release(seals->groups, nullptr);
        free(seals);
    }
}

int rf_etcd_seals_add_saved(struct rf_etcd_seals *seals, const char *name)
{
    struct group *group = add_group(seals, name);
    if (group == nullptr) {
        return -ENOMEM;
    }
    group->is_listed = true;
    group->is_hold_behind = true;
    rf_list_set(&seals->active, &group->link, true);
    return 0;
}

void rf_etcd_seals_begin_list(struct rf_etcd_seals *seals)
{
    RF_TREE_EACH(struct group, item, seals->groups) {
        struct group *group = (struct group *)item;
        clear_candidates(group);
        group->chosen.revision = 0;
        group->deadline_ns = group->retry_ns = 0;
    }
    seals->is_listing = true;
    seals->is_settled = false;
}

/* Sets the reason why a member has departed, and returns whether it has changed. etcd's events do
 * not distinguish an expiry from a deletion. So a registry that ends a member writes the reason to
 * the member's "ended" key. `ended` is that key, or NULL. */
static bool take_reason(struct departed *departed, const struct rf_etcd_entry *ended)
{
    const struct rf_etcd_tombstone *tombstone = rf_etcd_tombstone_find(
        rf_etcd_ended_of(ended), departed->entry->value->lease.member.instance);
    const enum rf_member_reason before = departed->reason;
    if (tombstone != nullptr) {
        const enum rf_member_reason reason = tombstone->reason;
        departed->is_revoked = reason == RF_REASON_EXPIRED;
        departed->reason =
            departed->is_revoked || reason == RF_REASON_CRASHED ? reason : RF_REASON_STOPPED;
    }
    return departed->reason != before;
}

/* Corrects the reason of departed members. A client that stops may close its connection before its
 * DELETE arrives, so the member is first listed as crashed. The DELETE then writes the reason
 * "stopped" to the member's "ended" key in etcd, and this function applies that reason. */
static void revise_departed(struct group *group, const struct rf_etcd_keys *next)
{
    struct rf_tree_diff diff =
        rf_tree_compare(group->latest.keys.trees[RF_ETCD_ENDED], next->trees[RF_ETCD_ENDED]);
    while (group->departed != nullptr && rf_tree_diff_next(&diff)) {
        const struct rf_etcd_entry *ended = diff.after;
        const void *departed =
            ended != nullptr ? rf_tree_find(group->departed, rf_slice_text(ended->id), nullptr)
                             : nullptr;
        if (departed != nullptr && take_reason((struct departed *)departed, ended)) {
            note_change(group, ended->id);
            group->is_due = true;
        }
    }
}

int rf_etcd_seals_update(struct rf_etcd_seals *seals, const struct rf_etcd_group *update,
                         int64_t revision)
{
    struct group *group = find_group(seals, update->name);
    if (group == nullptr && is_blank(&update->keys)) {
        return 0;
    }
    group = group != nullptr ? group : add_group(seals, update->name);
    if (group == nullptr) {
        return -ENOMEM;
    }
    seals->highest_revision = MAX(seals->highest_revision, revision);
    revise_departed(group, &update->keys);
    set_version(&group->latest, &update->keys, revision);
    const struct rf_etcd_entry *seal = rf_etcd_keys_find(&update->keys, RF_ETCD_SEAL, "");
    const int64_t seal_revision = seal != nullptr ? seal->mod_revision : 0;
    const bool is_new = seal_revision != group->seal_revision;
    follow_seal(group, is_new);
    if (is_new) {
        group->seal_revision = seal_revision;
        group->retry_ns = 0;
        clear_candidates(group);
    }
    if (!is_sealed(group)) {
        add_candidate(group, false);
    }
    group->is_listed |= seals->is_listing;
    group->is_hold_behind = true;
    rf_list_set(&seals->active, &group->link, true);
    return 0;
}

/* ---- departed members ---- */

static void forget_departed(struct rf_etcd_seals *seals, struct group *group, const char *id)
{
    const struct departed *departed = rf_tree_find(group->departed, rf_slice_text(id), nullptr);
    if (departed != nullptr && rf_tree_remove(&group->departed, nullptr, id) == 0) {
        free_departed((struct departed *)departed);
        seals->departed_count--;
    }
}

static void add_departed(struct rf_etcd_seals *seals, struct group *group,
                         const struct rf_etcd_entry *member, struct rf_etcd_time now)
{
    struct departed *departed =
        seals->departed_count < DEPARTED_MAX ? malloc(sizeof(*departed)) : nullptr;
    if (departed == nullptr) {
        return;
    }
    *departed =
        (struct departed){.id = member->id, .entry = rf_etcd_entry_retain(member), .since = now};
    departed->reason =
        member->value->lease.member.instance != 0 ? RF_REASON_EXPIRED : RF_REASON_STOPPED;
    (void)take_reason(departed, rf_etcd_keys_find(&group->latest.keys, RF_ETCD_ENDED, member->id));
    if (rf_tree_put(&group->departed, nullptr, departed, 1) < 0) {
        free_departed(departed);
        return;
    }
    seals->departed_count++;
}

/* A kept member departs when it is given up, not when its key has expired. */
static void on_kept(struct rf_etcd_hold *hold, const struct rf_etcd_kept *kept, bool is_kept)
{
    struct group *group = RF_CONTAINER(hold, struct group, hold);
    struct rf_etcd_seals *seals = group->seals;
    note_change(group, kept->lease.member.id);
    if (kept->entry == nullptr) {
        return;
    }
    if (seals->config.kept != nullptr) {
        seals->config.kept(seals->config.context, kept->entry, is_kept);
    }
    if (!is_kept && !rf_etcd_entry_is_valid(
                        rf_etcd_keys_find(&group->latest.keys, RF_ETCD_MEMBER, kept->entry->id))) {
        forget_departed(seals, group, kept->entry->id);
        add_departed(seals, group, kept->entry, seals->now);
    }
}

static void follow_departures(struct rf_etcd_seals *seals, struct group *group,
                              const struct rf_etcd_keys *keys, struct rf_etcd_time now)
{
    struct rf_tree_diff diff =
        rf_tree_compare(group->published.trees[RF_ETCD_MEMBER], keys->trees[RF_ETCD_MEMBER]);
    while (rf_tree_diff_next(&diff)) {
        const struct rf_etcd_entry *member = diff.before != nullptr ? diff.before : diff.after;
        if (rf_etcd_entry_is_valid(diff.before) || rf_etcd_entry_is_valid(diff.after)) {
            forget_departed(seals, group, member->id);
        }
        if (rf_etcd_entry_is_valid(diff.before) && !rf_etcd_entry_is_valid(diff.after)) {
            add_departed(seals, group, member, now);
        }
    }
}

static void sweep_departed(struct rf_etcd_seals *seals, uint64_t now_ns)
{
    RF_TREE_EACH(struct group, item, seals->departed_count > 0 ? seals->groups : nullptr) {
        struct group *group = (struct group *)item;
        for (size_t i = rf_tree_count(group->departed); i-- > 0;) {
            const struct departed *departed = rf_tree_at(group->departed, i);
            if (now_ns - departed->since.ns >= RF_ETCD_DEPARTED_S * RF_S) {
                note_change(group, departed->id);
                forget_departed(seals, group, departed->id);
                group->is_due = true;
                rf_list_set(&seals->active, &group->link, true);
            }
        }
    }
}

/* ---- publishing ---- */

static void describe_departed(const struct departed *departed, struct rf_member *member)
{
    member->state = departed->reason == RF_REASON_STOPPED ? RF_MEMBER_LEFT : RF_MEMBER_FAILED;
    member->reason = departed->reason;
    member->is_unhealthy = false;
    member->failure = RF_FAILURE_ERROR;
    member->output = departed->is_revoked ? RF_LEASE_REVOKED_TEXT : nullptr;
    member->since_ms = departed->since.unix_ms;
}

/* Adds a member to the report, or its removal. A member that requests no placement gets
 * `placement`, which is from the group's seal, because the registries' own defaults may differ. */
static void report_member(const struct group *group, const char *id, const char *placement,
                          struct rf_group_builder *report)
{
    const struct rf_etcd_kept *kept = rf_etcd_hold_find(&group->hold, id);
    const struct rf_etcd_entry *entry = rf_etcd_keys_find(&group->published, RF_ETCD_MEMBER, id);
    const struct departed *departed = rf_tree_find(group->departed, rf_slice_text(id), nullptr);
    struct rf_member member;
    if (kept != nullptr) {
        member = kept->lease.member;
        member.is_kept = true;
    } else if (rf_etcd_entry_is_valid(entry)) {
        member = rf_etcd_member_of(&group->published, entry);
        member.is_kept = group->is_stale;
    } else if (departed != nullptr) {
        member = departed->entry->value->lease.member;
        describe_departed(departed, &member);
    } else {
        rf_group_builder_remove(report, id);
        return;
    }
    member.placement = member.placement != nullptr ? member.placement : placement;
    rf_group_builder_put(report, &member);
}

static void report_all_members(const struct group *group, const char *placement,
                               struct rf_group_builder *report)
{
    RF_TREE_EACH(struct rf_etcd_entry, entry, group->published.trees[RF_ETCD_MEMBER]) {
        report_member(group, entry->id, placement, report);
    }
    RF_TREE_EACH(struct departed, departed, group->departed) {
        report_member(group, departed->id, placement, report);
    }
    RF_TREE_EACH(struct rf_etcd_kept, kept, group->hold.kept) {
        report_member(group, kept->lease.member.id, placement, report);
    }
}

/* `before` is NULL for a report of the whole group. */
static void report_marks(const struct rf_etcd_keys *before, const struct rf_etcd_keys *after,
                         struct rf_group_builder *report)
{
    for (int kind = RF_ETCD_DRAIN; kind < RF_ETCD_DRAIN + RF_MARK_KINDS_COUNT; kind++) {
        struct rf_tree_diff diff =
            rf_tree_compare(before != nullptr ? before->trees[kind] : nullptr, after->trees[kind]);
        while (rf_tree_diff_next(&diff)) {
            struct rf_mark mark = rf_etcd_mark_of(diff.after != nullptr ? diff.after : diff.before);
            mark.is_lifted |= diff.after == nullptr;
            rf_group_builder_mark(report, &mark);
        }
    }
}

static void note_changed_keys(struct group *group, const struct rf_etcd_keys *keys,
                              enum rf_etcd_kind kind)
{
    struct rf_tree_diff diff = rf_tree_compare(group->published.trees[kind], keys->trees[kind]);
    while (group->is_changed_complete && rf_tree_diff_next(&diff)) {
        const struct rf_etcd_entry *entry = diff.after != nullptr ? diff.after : diff.before;
        note_change(group, entry->id);
    }
}

/* Reports the difference between `before` and `published`. Returns false if out of memory. */
static bool send_report(struct group *group, const struct rf_etcd_keys *before)
{
    const struct rf_etcd_seals_config *config = &group->seals->config;
    const struct rf_placement_spec spec =
        group->is_stale ? next_placement(group->seals, group) : group->placement;
    char placement[RF_PLACEMENT_SPEC_TEXT_SIZE];
    (void)rf_placement_spec_format(spec, placement);
    /* A new default placement changes all members, and so do the start and the end of a hold. */
    const bool is_difference = group->is_changed_complete && group->is_stale == group->was_stale &&
                               rf_placement_spec_compare(spec, group->published_placement) == 0;
    /* No seal covers the list of a held group, so it can only keep the token that it has. */
    struct rf_group_builder report = {.group = {.name = group->name,
                                                .is_difference = is_difference,
                                                .fencing_token = group->token,
                                                .keeps_token = group->is_stale}};
    if (is_difference) {
        RF_HASH_TABLE_EACH(id, &group->changed.table, struct rf_map_key, link) {
            report_member(group, id->name, placement, &report);
        }
    } else {
        report_all_members(group, placement, &report);
    }
    report_marks(is_difference ? before : nullptr, &group->published, &report);
    const bool is_sent = !report.has_failed && config->publish(config->context, &report.group);
    rf_group_builder_fini(&report);
    rf_map_fini(&group->changed);
    group->is_changed_complete = is_sent;
    group->was_stale = group->is_stale;
    group->published_placement = spec;
    return is_sent;
}

static const struct rf_group_state *find_published(const struct group *group)
{
    const struct rf_etcd_seals_config *config = &group->seals->config;
    return config->find_published != nullptr ? config->find_published(config->context, group->name)
                                             : nullptr;
}

/* Returns false if out of memory. */
static bool publish(struct rf_etcd_seals *seals, struct group *group, struct rf_etcd_time now)
{
    const struct rf_etcd_keys *keys = group->is_stale ? &group->latest.keys : &group->chosen.keys;
    if (!group->is_stale) {
        rf_etcd_hold_reset(&group->hold, keys);
        group->is_hold_behind = true;
    }
    follow_departures(seals, group, keys, now);
    note_changed_keys(group, keys, RF_ETCD_MEMBER);
    note_changed_keys(group, keys, RF_ETCD_CHECK);
    note_changed_keys(group, keys, RF_ETCD_LOAD);
    struct rf_etcd_keys before = group->published;
    group->published = rf_etcd_keys_retain(keys);
    const bool is_published = send_report(group, &before);
    rf_etcd_keys_release(&before);
    group->is_due = !is_published;
    group->was_published |= is_published;
    return is_published;
}

/* Whether the group is held, and this registry does not know its earlier members. A list of the
 * remaining ones would move keys, so the group is unavailable instead. */
static bool is_withheld(const struct group *group)
{
    return group->is_stale && !group->was_published && find_published(group) == nullptr;
}

/* Brings `hold_state` and `is_stale` up to date. Returns false if out of memory. */
static bool run_hold(struct group *group, uint64_t now_ns)
{
    const struct rf_etcd_keys *keys = &group->latest.keys;
    const bool is_changed = group->is_hold_behind;
    if (is_changed && !group->is_chosen && !group->was_published &&
        !rf_etcd_hold_restore(&group->hold, keys, find_published(group), seal_of(group), now_ns)) {
        return false;
    }
    if (is_changed && !rf_etcd_hold_update(&group->hold, keys, now_ns)) {
        return false;
    }
    group->is_hold_behind = false;
    group->hold_state = rf_etcd_hold_advance(&group->hold, now_ns);
    if (group->is_stale ? is_changed : group->hold_state == RF_ETCD_HELD) {
        group->is_stale = true;
        group->is_due = !is_withheld(group);
    }
    if (group->hold_state != RF_ETCD_RELEASED) {
        group->deadline_ns = 0;
    }
    return true;
}

/* Publishes the group if a publication is due. Frees the group once it is blank (is_blank) and
 * lists no departed members. Returns the time by which this function must be called again. */
static uint64_t run_group(struct rf_etcd_seals *seals, struct group *group, struct rf_etcd_time now)
{
    /* A newly chosen version is published first, because a hold starts from it. */
    if ((group->is_due && !group->is_stale && !publish(seals, group, now)) ||
        !run_hold(group, now.ns)) {
        group->retry_ns = now.ns + RF_ETCD_SEAL_RETRY_MS * RF_MS;
        return group->retry_ns;
    }
    if (is_behind(group) && group->deadline_ns != 0 && now.ns >= group->deadline_ns) {
        choose(group, &group->latest, 0, next_placement(seals, group));
        clear_candidates(group); /* a late seal must not bring back an older version */
        add_candidate(group, false);
    }
    if (!is_behind(group)) {
        group->deadline_ns = 0;
    } else if (group->deadline_ns == 0) {
        group->deadline_ns = now.ns + RF_ETCD_SEAL_WAIT_MS * RF_MS;
    }
    if (group->is_due && group->is_stale) {
        if (now.ns < group->held_publication_ns) {
            return group->held_publication_ns;
        }
        group->held_publication_ns = now.ns + HELD_INTERVAL_MS * RF_MS;
    }
    if (group->is_due && !publish(seals, group, now)) {
        return now.ns + RF_ETCD_SEAL_RETRY_MS * RF_MS;
    }
    group->is_listed &= group->chosen.revision == 0 && is_behind(group) && !group->is_stale;
    if (!is_behind(group) && is_blank(&group->latest.keys) && rf_tree_count(group->departed) == 0 &&
        rf_tree_remove(&seals->groups, nullptr, group->name) == 0) {
        rf_list_set(&seals->active, &group->link, false);
        free_group(group);
        return UINT64_MAX;
    }
    if (is_sealed(group)) {
        rf_list_set(&seals->active, &group->link, false);
        return UINT64_MAX;
    }
    return rf_earlier(is_behind(group) ? group->deadline_ns : UINT64_MAX,
                      group->retry_ns > now.ns ? group->retry_ns
                                               : now.ns + RF_ETCD_SEAL_RETRY_MS * RF_MS);
}

uint64_t rf_etcd_seals_run(struct rf_etcd_seals *seals, struct rf_etcd_time now)
{
    seals->now = now;
    if (now.ns >= seals->sweep_ns) {
        seals->sweep_ns = now.ns + SWEEP_MS * RF_MS;
        sweep_departed(seals, now.ns);
    }
    uint64_t next_ns = UINT64_MAX;
    struct group *next;
    for (struct group *group = RF_LIST_FIRST(&seals->active, struct group, link); group != nullptr;
         group = next) {
        next = RF_LIST_NEXT(group, struct group, link);
        next_ns = rf_earlier(next_ns, run_group(seals, group, now));
    }
    seals->is_listing = false;
    seals->is_settled = true;
    seals->status = (struct rf_etcd_seals_status){};
    RF_LIST_EACH(group, &seals->active, struct group, link) {
        seals->is_settled &= !group->is_listed;
        seals->status.held_count += group->hold_state == RF_ETCD_HELD;
        seals->status.unjudged_count += group->hold_state == RF_ETCD_UNJUDGED;
        seals->status.silent_count += group->hold_state == RF_ETCD_HELD && group->hold.was_silent;
        seals->status.lacks_groups |= is_withheld(group);
    }
    return seals->departed_count > 0 ? rf_earlier(next_ns, seals->sweep_ns) : next_ns;
}

bool rf_etcd_seals_propose(struct rf_etcd_seals *seals, struct rf_etcd_time now,
                           struct rf_etcd_proposal *ret_proposal)
{
    RF_LIST_EACH(group, &seals->active, struct group, link) {
        if (now.ns < group->retry_ns || group->hold_state != RF_ETCD_RELEASED || is_sealed(group)) {
            continue;
        }
        const struct rf_etcd_seal *seal = seal_of(group);
        const uint64_t token =
            MAX(MAX(seal != nullptr ? seal->token : 0, group->highest_token) + 1, now.unix_ms);
        if (token > RF_FENCING_TOKEN_MAX) {
            continue;
        }
        *ret_proposal = (struct rf_etcd_proposal){
            .group = group->name,
            .mod_revision = group->seal_revision,
            .seal = {.token = token,
                     .digest = group->latest.keys.digest,
                     .leases_count = group->latest.keys.ready_count,
                     .ttl_s = rf_etcd_keys_longest_ttl_s(&group->latest.keys),
                     .placement = next_placement(seals, group)},
        };
        add_candidate(group, true);
        group->retry_ns = now.ns + RF_ETCD_SEAL_RETRY_MS * RF_MS;
        /* Move the group to the end of `active`, so that the next calls propose seals for the other
         * groups first. */
        rf_list_set(&seals->active, &group->link, false);
        rf_list_set(&seals->active, &group->link, true);
        return true;
    }
    return false;
}

void rf_etcd_seals_visit(const struct rf_etcd_seals *seals,
                         void (*visit)(void *context, const char *group), void *context)
{
    RF_TREE_EACH(struct group, group, seals->groups) {
        visit(context, group->name);
    }
}

void rf_etcd_seals_resume(struct rf_etcd_seals *seals, uint64_t now_ns)
{
    seals->gaps.resumed_ns = now_ns;
    seals->gaps.resumed_revision = seals->highest_revision;
}

void rf_etcd_seals_set_outage(struct rf_etcd_seals *seals, uint64_t outage_ns)
{
    seals->gaps.outage_ns = outage_ns;
}

struct rf_etcd_seals_status rf_etcd_seals_status(const struct rf_etcd_seals *seals)
{
    return seals->status;
}

struct rf_etcd_hold *rf_etcd_seals_hold(const struct rf_etcd_seals *seals, const char *name)
{
    struct group *group = find_group(seals, name);
    return group != nullptr ? &group->hold : nullptr;
}

struct rf_etcd_hold *rf_etcd_seals_next_hold(const struct rf_etcd_seals *seals, const char *after)
{
    struct rf_tree_cursor cursor = rf_tree_select(seals->groups, rf_slice_text(after), 0);
    for (struct group *group; (group = (struct group *)rf_tree_next(&cursor)) != nullptr;) {
        if (group->hold_state != RF_ETCD_RELEASED) {
            return &group->hold;
        }
    }
    return nullptr;
}

bool rf_etcd_seals_is_settled(const struct rf_etcd_seals *seals)
{
    return seals->is_settled;
}

bool rf_etcd_seals_is_published(const struct rf_etcd_seals *seals, const char *name,
                                int64_t revision)
{
    const struct group *group = find_group(seals, name);
    return group == nullptr || (!group->is_due && (group->is_stale || !is_behind(group) ||
                                                   group->chosen.revision >= revision));
}
