/* SPDX-License-Identifier: MIT */
#include "core/reconcile/claims.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"

/* An entry is either a claim or a displaced member. A claim says that an external source wants to
 * own a group, and has an empty member id in its key. A displaced member is a member that was left
 * out of the catalog because another source owns its group. */
struct entry {
    struct rf_map_key key;
    /* In a claim, this is the enum rf_member_source of the claiming source. In a displaced member,
     * it is the reconciler's index of the member's source. */
    uint8_t origin;
    enum rf_member_source source;
};

static struct entry *find(const struct rf_map *map, uint8_t origin, const char *group,
                          const char *id)
{
    struct entry *entry = rf_map_find(map, id, group);
    while (entry != NULL && entry->origin != origin) {
        entry = rf_map_find_next(entry);
    }
    return entry;
}

/* Returns false if out of memory. */
static bool add(struct rf_map *map, uint8_t origin, const struct rf_member *member)
{
    if (find(map, origin, member->group, member->id) != NULL) {
        return true;
    }
    struct entry *entry = rf_map_add(map, sizeof(*entry), member->id, member->group);
    if (entry != NULL) {
        entry->origin = origin;
        entry->source = member->source;
    }
    return entry != NULL;
}

static bool remove_named(struct rf_map *map, uint8_t origin, const char *group, const char *id)
{
    struct entry *entry = find(map, origin, group, id);
    if (entry != NULL) {
        rf_map_delete(map, entry);
    }
    return entry != NULL;
}

void rf_claims_fini(struct rf_claims *claims)
{
    rf_map_fini(&claims->groups);
    rf_map_fini(&claims->displaced);
}

/* ---- groups ---- */

bool rf_claims_set(struct rf_claims *claims, const char *group, enum rf_member_source source,
                   bool is_claimed)
{
    if (!is_claimed) {
        (void)remove_named(&claims->groups, (uint8_t)source, group, "");
        return true;
    }
    return add(&claims->groups, (uint8_t)source,
               &(struct rf_member){.group = group, .id = "", .source = source});
}

enum rf_member_source rf_claims_owner(const struct rf_claims *claims, const char *group)
{
    enum rf_member_source owner = RF_CLAIM_NONE;
    for (enum rf_member_source source = 0; source < RF_MEMBER_SOURCES_COUNT; source++) {
        if (rf_source_kinds[source].precedence > rf_source_kinds[owner].precedence &&
            find(&claims->groups, (uint8_t)source, group, "") != NULL) {
            owner = source;
        }
    }
    return owner;
}

int rf_claims_admit(const struct rf_claims *claims, const char *group, enum rf_member_source source,
                    struct rf_error *err)
{
    const enum rf_member_source owner = rf_claims_owner(claims, group);
    if (rf_source_yields(owner) ||
        rf_source_kinds[owner].precedence <= rf_source_kinds[source].precedence) {
        return 0;
    }
    return rf_error_set(err, -EEXIST,
                        "group %s has its members from %s; register there, or choose another group",
                        RF_QUOTED(group), rf_source_kinds[owner].server);
}

/* ---- displaced members ---- */

bool rf_claims_displace(struct rf_claims *claims, uint8_t index, const struct rf_member *member)
{
    return add(&claims->displaced, index, member);
}

bool rf_claims_displaces(struct rf_claims *claims, const char *group)
{
    RF_MAP_EACH(entry, &claims->displaced, struct entry) {
        if (strcmp(entry->key.group, group) == 0) {
            return true;
        }
    }
    return false;
}

void rf_claims_visit_yielded(struct rf_claims *claims,
                             void (*visit)(void *context, uint8_t index, const char *group),
                             void *context)
{
    RF_MAP_EACH(entry, &claims->displaced, struct entry) {
        if (rf_source_yields(entry->source)) {
            visit(context, entry->origin, entry->key.group);
        }
    }
}

bool rf_claims_forget(struct rf_claims *claims, uint8_t index, const char *group, const char *id)
{
    struct rf_map *map = &claims->displaced;
    if (id != NULL) {
        return remove_named(map, index, group, id);
    }
    const size_t count = map->table.count;
    RF_MAP_EACH(entry, map, struct entry) {
        if (entry->origin == index && (group == NULL || strcmp(entry->key.group, group) == 0)) {
            rf_map_delete(map, entry);
        }
    }
    return map->table.count < count;
}

void rf_claims_describe(struct rf_claims *claims, enum rf_member_source source,
                        struct rf_external_status *status)
{
    const struct entry *first = NULL; /* the example to report: the lowest group and id */
    status->displaced_count = 0;
    RF_MAP_EACH(entry, &claims->displaced, struct entry) {
        const enum rf_member_source owner = rf_claims_owner(claims, entry->key.group);
        if ((owner != RF_CLAIM_NONE ? owner : entry->source) != source) {
            continue;
        }
        status->displaced_count++;
        const int order = first == NULL ? -1 : strcmp(entry->key.group, first->key.group);
        if (order < 0 || (order == 0 && strcmp(entry->key.name, first->key.name) < 0)) {
            first = entry;
        }
    }
    if (first != NULL) {
        (void)snprintf(status->displaced, sizeof(status->displaced), "%s in %s, from %s",
                       RF_QUOTED(first->key.name), RF_QUOTED(first->key.group),
                       rf_member_source_name(first->source));
    }
}
