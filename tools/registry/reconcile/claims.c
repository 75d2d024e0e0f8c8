/* SPDX-License-Identifier: MIT */
#include "tools/registry/reconcile/claims.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/random.h"
#include "core/base/text.h"

/* A claim on a group, with an empty id, or a displaced member. */
struct entry {
    struct rf_hash_table_link by_name;
    uint8_t key; /* the source of a claim, or the index of a member's source */
    enum rf_member_source source;
    const char *id;
    char group[];
};

static uint64_t hash_of(const struct rf_claims *claims, const char *group, const char *id)
{
    return XXH3_64bits_withSeed(id, strlen(id),
                                XXH3_64bits_withSeed(group, strlen(group), claims->hash_seed));
}

static struct entry *find(const struct rf_claims *claims, const struct rf_hash_table *table,
                          uint8_t key, const char *group, const char *id)
{
    struct rf_hash_table_link *link =
        table->count > 0 ? rf_hash_table_find(table, hash_of(claims, group, id)) : NULL;
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct entry *entry = RF_CONTAINER(link, struct entry, by_name);
        if (entry->key == key && strcmp(entry->id, id) == 0 && strcmp(entry->group, group) == 0) {
            return entry;
        }
    }
    return NULL;
}

/* Returns false if out of memory. */
static bool add(struct rf_claims *claims, struct rf_hash_table *table, uint8_t key,
                const struct rf_member *member)
{
    if (find(claims, table, key, member->group, member->id) != NULL) {
        return true;
    }
    const size_t size =
        sizeof(struct entry) + rf_text_size(member->group) + rf_text_size(member->id);
    struct entry *entry = rf_hash_table_reserve(table) ? malloc(size) : NULL;
    if (entry == NULL) {
        return false;
    }
    if (claims->hash_seed == 0) {
        claims->hash_seed = rf_random_seed() | 1; /* no output depends on it */
    }
    char *at = entry->group;
    (void)rf_text_put(&at, member->group);
    entry->id = rf_text_put(&at, member->id);
    entry->key = key;
    entry->source = member->source;
    rf_hash_table_insert(table, &entry->by_name, hash_of(claims, member->group, member->id));
    return true;
}

static void remove_entry(struct rf_hash_table_link *link, void *table)
{
    rf_hash_table_remove(table, link);
    free(RF_CONTAINER(link, struct entry, by_name));
}

static bool remove_named(const struct rf_claims *claims, struct rf_hash_table *table, uint8_t key,
                         const char *group, const char *id)
{
    struct entry *entry = find(claims, table, key, group, id);
    if (entry == NULL) {
        return false;
    }
    remove_entry(&entry->by_name, table);
    return true;
}

void rf_claims_fini(struct rf_claims *claims)
{
    struct rf_hash_table *tables[] = {&claims->groups, &claims->displaced};
    for (size_t i = 0; i < 2; i++) {
        rf_hash_table_visit(tables[i], remove_entry, tables[i]);
        rf_hash_table_fini(tables[i]);
    }
}

/* ---- groups ---- */

bool rf_claims_set(struct rf_claims *claims, const char *group, enum rf_member_source source,
                   bool is_claimed)
{
    if (!is_claimed) {
        (void)remove_named(claims, &claims->groups, (uint8_t)source, group, "");
        return true;
    }
    return add(claims, &claims->groups, (uint8_t)source,
               &(struct rf_member){.group = group, .id = "", .source = source});
}

enum rf_member_source rf_claims_owner(const struct rf_claims *claims, const char *group)
{
    for (int i = RF_EXTERNAL_SOURCES_COUNT - 1; i >= 0; i--) {
        if (find(claims, &claims->groups, (uint8_t)rf_external_source(i), group, "") != NULL) {
            return rf_external_source(i);
        }
    }
    return RF_CLAIM_NONE;
}

int rf_claims_admit(const struct rf_claims *claims, const char *group, enum rf_member_source source,
                    struct rf_error *err)
{
    const enum rf_member_source owner = rf_claims_owner(claims, group);
    if (owner <= source) {
        return 0;
    }
    return rf_error_set(err, -EEXIST,
                        "group %s has its members from %s; register there, or choose another group",
                        RF_QUOTED(group), owner == RF_MEMBER_ETCD ? "etcd" : "Kubernetes");
}

/* ---- displaced members ---- */

bool rf_claims_displace(struct rf_claims *claims, uint8_t index, const struct rf_member *member)
{
    return add(claims, &claims->displaced, index, member);
}

static void clear_if_equal(struct rf_hash_table_link *link, void *context)
{
    const char **group = context;
    if (*group != NULL && strcmp(RF_CONTAINER(link, struct entry, by_name)->group, *group) == 0) {
        *group = NULL;
    }
}

bool rf_claims_displaces(struct rf_claims *claims, const char *group)
{
    rf_hash_table_visit(&claims->displaced, clear_if_equal, (void *)&group);
    return group == NULL;
}

struct selection {
    struct rf_hash_table *table;
    uint8_t key;
    const char *group; /* NULL: all */
};

static void remove_selected(struct rf_hash_table_link *link, void *context)
{
    const struct selection *selection = context;
    const struct entry *entry = RF_CONTAINER(link, struct entry, by_name);
    if (entry->key == selection->key &&
        (selection->group == NULL || strcmp(entry->group, selection->group) == 0)) {
        remove_entry(link, selection->table);
    }
}

bool rf_claims_forget(struct rf_claims *claims, uint8_t index, const char *group, const char *id)
{
    struct rf_hash_table *table = &claims->displaced;
    const size_t count = table->count;
    if (id != NULL) {
        return remove_named(claims, table, index, group, id);
    }
    if (count > 0) {
        rf_hash_table_visit(table, remove_selected, &(struct selection){table, index, group});
    }
    return table->count < count;
}

struct census {
    const struct rf_claims *claims;
    enum rf_member_source owner;
    uint64_t count;
    const struct entry *first; /* by group and id */
};

static void count_entry(struct rf_hash_table_link *link, void *context)
{
    struct census *census = context;
    const struct entry *entry = RF_CONTAINER(link, struct entry, by_name);
    if (rf_claims_owner(census->claims, entry->group) != census->owner) {
        return;
    }
    const int order = census->count++ == 0 ? -1 : strcmp(entry->group, census->first->group);
    if (order < 0 || (order == 0 && strcmp(entry->id, census->first->id) < 0)) {
        census->first = entry;
    }
}

void rf_claims_describe(struct rf_claims *claims, enum rf_member_source source,
                        struct rf_external_status *status)
{
    struct census census = {.claims = claims, .owner = source};
    rf_hash_table_visit(&claims->displaced, count_entry, &census);
    status->displaced_count = census.count;
    if (census.first != NULL) {
        (void)snprintf(status->displaced, sizeof(status->displaced), "%s in %s, from %s",
                       RF_QUOTED(census.first->id), RF_QUOTED(census.first->group),
                       rf_member_source_name(census.first->source));
    }
}
