/* SPDX-License-Identifier: MIT */
#include "tools/registry/publish/failures.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/base/list.h"
#include "core/base/random.h"
#include "core/base/table.h"
#include "core/catalog/catalog.h"

struct failure {
    struct rf_list_link by_time;
    struct member *member;
    uint64_t at_ns;
};

struct member {
    struct rf_table_link by_id;
    struct failure last[RF_FAILURES_MANY]; /* a ring */
    unsigned next;                         /* place in it for the next failure */
    unsigned count;                        /* within the window */
    char id[];
};

struct rf_failures {
    struct rf_table members;
    struct rf_list by_time; /* the oldest failure first */
    uint64_t hash_seed;
};

struct rf_failures *rf_failures_new(void)
{
    struct rf_failures *failures = calloc(1, sizeof(*failures));
    if (failures != NULL) {
        /* Ids come from others, who shall not know which of them share a bucket. */
        failures->hash_seed = rf_random_seed();
    }
    return failures;
}

static void free_member(struct rf_table_link *link, void *context)
{
    (void)context; /* the table is freed after that */
    free(RF_CONTAINER(link, struct member, by_id));
}

void rf_failures_free(struct rf_failures *failures)
{
    if (failures != NULL) {
        rf_table_visit(&failures->members, free_member, NULL);
        rf_table_fini(&failures->members);
        free(failures);
    }
}

static uint64_t hash_of(const struct rf_failures *failures, const char *id)
{
    return XXH3_64bits_withSeed(id, strlen(id), failures->hash_seed);
}

static struct member *find_member(const struct rf_failures *failures, const char *id)
{
    struct rf_table_link *link = rf_table_find(&failures->members, hash_of(failures, id));
    while (link != NULL && strcmp(RF_CONTAINER(link, struct member, by_id)->id, id) != 0) {
        link = rf_table_next(link);
    }
    return link == NULL ? NULL : RF_CONTAINER(link, struct member, by_id);
}

/* Returns NULL if there is no room for one more. */
static struct member *add_member(struct rf_failures *failures, const char *id)
{
    const size_t id_size = strlen(id) + 1;
    struct member *member = NULL;
    if (failures->members.count < RF_MEMBERS_MAX && rf_table_reserve(&failures->members)) {
        member = calloc(1, sizeof(*member) + id_size);
    }
    if (member != NULL) {
        memcpy(member->id, id, id_size);
        rf_table_insert(&failures->members, &member->by_id, hash_of(failures, id));
    }
    return member;
}

bool rf_failures_add(struct rf_failures *failures, uint64_t now_ns, const char *id)
{
    struct member *member = find_member(failures, id);
    if (member == NULL) {
        member = add_member(failures, id);
    }
    if (member == NULL) {
        return false;
    }
    RF_ASSERT(member->count <= RF_FAILURES_MANY);
    struct failure *failure = &member->last[member->next];
    const bool was_unstable = member->count == RF_FAILURES_MANY;
    if (was_unstable) { /* the new failure takes the place of the oldest one */
        rf_list_remove(&failures->by_time, &failure->by_time);
    } else {
        member->count++;
    }
    *failure = (struct failure){.member = member, .at_ns = now_ns};
    rf_list_append(&failures->by_time, &failure->by_time);
    member->next = (member->next + 1) % RF_FAILURES_MANY;
    return !was_unstable && member->count == RF_FAILURES_MANY;
}

bool rf_failures_is_unstable(const struct rf_failures *failures, const char *id)
{
    const struct member *member = find_member(failures, id);
    return member != NULL && member->count == RF_FAILURES_MANY;
}

const char *rf_failures_next_stable(struct rf_failures *failures, uint64_t now_ns)
{
    struct failure *oldest = RF_LIST_FIRST(&failures->by_time, struct failure, by_time);
    while (oldest != NULL && now_ns - oldest->at_ns >= RF_FAILURES_WINDOW_NS) {
        struct member *member = oldest->member;
        RF_ASSERT(member->count > 0);
        RF_ASSERT(
            oldest ==
            &member->last[(member->next + RF_FAILURES_MANY - member->count) % RF_FAILURES_MANY]);
        rf_list_remove(&failures->by_time, &oldest->by_time);
        member->count--;
        if (member->count == RF_FAILURES_MANY - 1) {
            return member->id;
        }
        if (member->count == 0) {
            rf_table_remove(&failures->members, &member->by_id);
            rf_table_shrink(&failures->members);
            free(member);
        }
        oldest = RF_LIST_FIRST(&failures->by_time, struct failure, by_time);
    }
    RF_ASSERT((oldest == NULL) == (failures->members.count == 0));
    return NULL;
}
