/* SPDX-License-Identifier: MIT */
#include "core/reconcile/claims.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/value/handover.h"

struct owner {
    struct rf_map_key key;
    enum rf_member_source source;
};

/* A source with displaced members in a group. The group's name is the name in its key. */
struct rival {
    struct rf_map_key key;
    enum rf_member_source source;      /* external, or RF_CLAIM_NONE */
    size_t counts[RF_STANDINGS_COUNT]; /* of those members */
};

/* A displaced member. */
struct entry {
    struct rf_map_key key;
    struct rival *rival;
    uint8_t index; /* the reconciler's index of the member's source */
    enum rf_member_source source;
    enum rf_standing undrained; /* its standing without a drain mark */
    enum rf_standing standing;
    bool is_duplicate;
};

void rf_claims_fini(struct rf_claims *claims)
{
    rf_map_fini(&claims->owners);
    rf_map_fini(&claims->displaced);
    rf_map_fini(&claims->rivals);
}

/* ---- groups ---- */

enum rf_member_source rf_claims_owner(const struct rf_claims *claims, const char *group)
{
    const struct owner *owner = rf_map_find(&claims->owners, group, nullptr);
    return owner != nullptr ? owner->source : RF_CLAIM_NONE;
}

bool rf_claims_set_owner(struct rf_claims *claims, const char *group, enum rf_member_source owner)
{
    struct owner *item = rf_map_get(&claims->owners, sizeof(*item), group, nullptr);
    if (item == nullptr) {
        return false;
    }
    item->source = owner;
    if (owner == RF_CLAIM_NONE) {
        rf_map_delete(&claims->owners, item);
    }
    return true;
}

enum rf_standing rf_standing_of(const struct rf_member *member, bool is_drained)
{
    if (!rf_member_state_is_running(member->state)) {
        return RF_STANDING_DEPARTED;
    }
    if (is_drained || !rf_member_state_is_active(member->state) ||
        (member->is_unhealthy && member->failure == RF_FAILURE_NEVER_PASSED)) {
        return RF_STANDING_NO_KEYS;
    }
    return member->is_unhealthy ? RF_STANDING_UNHEALTHY : RF_STANDING_HEALTHY;
}

static enum rf_standing standing_of_owner(struct rf_member_table_sums sums,
                                          enum rf_member_source owner)
{
    if (sums.members_count == 0) {
        return owner == RF_CLAIM_NONE ? RF_STANDING_ABSENT : RF_STANDING_HEALTHY;
    }
    if (sums.healthy_count > 0) {
        return RF_STANDING_HEALTHY;
    }
    if (sums.failing_count > 0) {
        return RF_STANDING_UNHEALTHY;
    }
    return sums.is_departed ? RF_STANDING_DEPARTED : RF_STANDING_NO_KEYS;
}

static struct rival *find_rival(const struct rf_claims *claims, const char *group,
                                enum rf_member_source source)
{
    struct rival *rival = rf_map_find(&claims->rivals, group, nullptr);
    while (rival != nullptr && rival->source != source) {
        rival = rf_map_find_next(rival);
    }
    return rival;
}

/* Accepts NULL. */
static enum rf_standing best_of(const struct rival *rival)
{
    enum rf_standing best = rival != nullptr ? RF_STANDING_HEALTHY : RF_STANDING_ABSENT;
    while (best > RF_STANDING_ABSENT && rival->counts[best] == 0) {
        best--;
    }
    return best;
}

bool rf_claims_outranks(const struct rf_claims *claims, const struct rf_member_table *table,
                        const char *group, enum rf_member_source rival, enum rf_standing standing)
{
    const enum rf_member_source owner = rf_claims_owner(claims, group);
    /* The owner's duplicates count too. They would count once it had lost the group, which would
     * then change hands forever. */
    const enum rf_standing listed = standing_of_owner(rf_member_table_sums(table, group), owner);
    const enum rf_standing left_out = best_of(find_rival(claims, group, owner));
    const enum rf_standing to_beat = MAX(listed, left_out);
    if (standing != to_beat) {
        return standing > to_beat;
    }
    return standing > RF_STANDING_DEPARTED &&
           rf_source_kinds[rival].precedence > rf_source_kinds[owner].precedence;
}

void rf_claims_visit_winners(struct rf_claims *claims, const struct rf_member_table *table,
                             void (*visit)(void *context, enum rf_member_source winner),
                             void *context)
{
    RF_MAP_EACH(rival, &claims->rivals, struct rival) {
        if (rf_claims_outranks(claims, table, rival->key.name, rival->source, best_of(rival))) {
            visit(context, rival->source);
        }
    }
}

int rf_claims_admit(const struct rf_claims *claims, const char *group, enum rf_member_source source,
                    struct rf_error *err)
{
    const enum rf_member_source owner = rf_claims_owner(claims, group);
    if (rf_source_kinds[owner].precedence <= rf_source_kinds[source].precedence) {
        return 0;
    }
    return rf_error_set(err, -EEXIST,
                        "group %s has its members from %s; register there, or choose another group",
                        RF_QUOTED(group), rf_source_kinds[owner].server);
}

struct search {
    const struct rf_member *lease;
    const struct rf_member *found;
};

static bool is_spared(void *context, const struct rf_member *member)
{
    struct search *search = context;
    const bool yields = member->source == RF_MEMBER_ETCD_IMPORT &&
                        rf_member_handover_stage(search->lease) != RF_STAGE_PLAIN;
    search->found = member;
    return yields || rf_standing_of(member, false) != RF_STANDING_HEALTHY ||
           strcmp(member->addr, search->lease->addr) == 0;
}

int rf_claims_admit_first(const struct rf_claims *claims, const struct rf_member_table *table,
                          const struct rf_member *lease, struct rf_error *err)
{
    struct search search = {.lease = lease};
    if (rf_claims_owner(claims, lease->group) != RF_CLAIM_NONE ||
        rf_member_table_visit_running(table, lease->group, is_spared, &search)) {
        return 0;
    }
    return rf_error_set(err, -EEXIST,
                        "group %s has healthy %s members, which a lease in etcd would displace; to "
                        "migrate, drain or stop them all, or register in a new group and move the "
                        "clients",
                        RF_QUOTED(lease->group),
                        search.found->source == RF_MEMBER_ETCD_IMPORT ? "imported" : "gossiping");
}

/* ---- displaced members ---- */

static struct entry *find(const struct rf_claims *claims, uint8_t index, const char *group,
                          const char *id)
{
    struct entry *entry = rf_map_find(&claims->displaced, id, group);
    while (entry != nullptr && entry->index != index) {
        entry = rf_map_find_next(entry);
    }
    return entry;
}

/* Finds or adds the member's source. Returns NULL if out of memory. */
static struct rival *get_rival(struct rf_claims *claims, const struct rf_member *member)
{
    const enum rf_member_source source = rf_claim_of(member->source);
    struct rival *rival = find_rival(claims, member->group, source);
    if (rival == nullptr &&
        (rival = rf_map_add(&claims->rivals, sizeof(*rival), member->group, nullptr)) != nullptr) {
        rival->source = source;
    }
    return rival;
}

/* An entry that is not counted, because it is new or will be removed, has RF_STANDING_ABSENT. */
static void set_standing(struct entry *entry, enum rf_standing standing)
{
    entry->rival->counts[entry->standing] -= entry->standing != RF_STANDING_ABSENT;
    entry->rival->counts[standing] += standing != RF_STANDING_ABSENT;
    entry->standing = standing;
}

static void remove_entry(struct rf_claims *claims, struct entry *entry)
{
    set_standing(entry, RF_STANDING_ABSENT);
    if (best_of(entry->rival) == RF_STANDING_ABSENT) {
        rf_map_delete(&claims->rivals, entry->rival);
    }
    rf_map_delete(&claims->displaced, entry);
}

bool rf_claims_displace(struct rf_claims *claims, uint8_t index, const struct rf_member *member,
                        bool is_drained, bool is_duplicate)
{
    struct entry *entry = find(claims, index, member->group, member->id);
    if (entry == nullptr) {
        entry = rf_map_add(&claims->displaced, sizeof(*entry), member->id, member->group);
        if (entry == nullptr) {
            return false;
        }
        entry->rival = get_rival(claims, member);
        if (entry->rival == nullptr) {
            rf_map_delete(&claims->displaced, entry);
            return false;
        }
    }
    entry->index = index;
    entry->source = member->source;
    entry->is_duplicate = is_duplicate;
    entry->undrained = rf_standing_of(member, false);
    set_standing(entry, rf_standing_of(member, is_drained));
    return true;
}

void rf_claims_note_mark(struct rf_claims *claims, const struct rf_mark *mark)
{
    if (mark->kind != RF_MARK_DRAIN) {
        return;
    }
    for (struct entry *entry = rf_map_find(&claims->displaced, mark->id, mark->group);
         entry != nullptr; entry = rf_map_find_next(entry)) {
        if (!rf_source_kinds[entry->source].has_fencing_tokens) {
            set_standing(entry, mark->is_lifted ? entry->undrained : RF_STANDING_NO_KEYS);
        }
    }
}

bool rf_claims_forget(struct rf_claims *claims, uint8_t index, const char *group, const char *id)
{
    struct rf_map *map = &claims->displaced;
    const size_t count = map->table.count;
    struct entry *named = id != nullptr ? find(claims, index, group, id) : nullptr;
    if (named != nullptr) {
        remove_entry(claims, named);
    }
    if (id != nullptr) {
        return named != nullptr;
    }
    RF_MAP_EACH(entry, map, struct entry) {
        if (entry->index == index && (group == nullptr || strcmp(entry->key.group, group) == 0)) {
            remove_entry(claims, entry);
        }
    }
    return map->table.count < count;
}

void rf_claims_describe(struct rf_claims *claims, enum rf_member_source source,
                        struct rf_external_status *status)
{
    const struct entry *first = nullptr; /* the example to report: the lowest group and id */
    status->displaced_count = 0;
    RF_MAP_EACH(entry, &claims->displaced, struct entry) {
        const enum rf_member_source owner = rf_claims_owner(claims, entry->key.group);
        if ((owner != RF_CLAIM_NONE ? owner : entry->source) != source ||
            entry->key.name[0] == '\0' || (entry->is_duplicate && owner == RF_CLAIM_NONE)) {
            continue;
        }
        status->displaced_count++;
        const int order = first == nullptr ? -1 : strcmp(entry->key.group, first->key.group);
        if (order < 0 || (order == 0 && strcmp(entry->key.name, first->key.name) < 0)) {
            first = entry;
        }
    }
    if (first != nullptr) {
        snprintf(status->displaced, sizeof(status->displaced), "%s in %s, from %s",
                 RF_QUOTED(first->key.name), RF_QUOTED(first->key.group),
                 rf_member_source_name(first->source));
    }
}
