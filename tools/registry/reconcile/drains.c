/* SPDX-License-Identifier: MIT */
#include "tools/registry/reconcile/drains.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/random.h"
#include "core/base/text.h"

/* The fields of a member that a mark replaces. */
struct reported {
    enum rf_member_state state;
    enum rf_member_reason reason;
    uint32_t replicas;
    uint32_t weight;
    uint64_t since_ms;
    char output[RF_OUTPUT_SIZE_MAX + 1];
};

struct mark {
    struct rf_hash_table_link by_name;
    struct rf_drain drain;
    struct reported reported;
    char texts[];
};

static uint64_t hash_of(const struct rf_drains *drains, const char *group, const char *id)
{
    return XXH3_64bits_withSeed(id, strlen(id),
                                XXH3_64bits_withSeed(group, strlen(group), drains->hash_seed));
}

static struct mark *find(const struct rf_drains *drains, const char *group, const char *id)
{
    struct rf_hash_table_link *link =
        drains->by_name.count > 0 ? rf_hash_table_find(&drains->by_name, hash_of(drains, group, id))
                                  : NULL;
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct mark *mark = RF_CONTAINER(link, struct mark, by_name);
        if (strcmp(mark->drain.id, id) == 0 && strcmp(mark->drain.group, group) == 0) {
            return mark;
        }
    }
    return NULL;
}

static void remove_mark(struct rf_hash_table_link *link, void *context)
{
    struct rf_drains *drains = context;
    rf_hash_table_remove(&drains->by_name, link);
    free(RF_CONTAINER(link, struct mark, by_name));
    drains->is_changed = true;
}

void rf_drains_fini(struct rf_drains *drains)
{
    rf_hash_table_visit(&drains->by_name, remove_mark, drains);
    rf_hash_table_fini(&drains->by_name);
}

bool rf_drains_put(struct rf_drains *drains, const struct rf_drain *drain)
{
    struct mark *old = find(drains, drain->group, drain->id);
    if (!drain->is_lifted) {
        const size_t size =
            rf_text_size(drain->group) + rf_text_size(drain->id) + rf_text_size(drain->reason);
        struct mark *mark =
            rf_hash_table_reserve(&drains->by_name) ? calloc(1, sizeof(*mark) + size) : NULL;
        if (mark == NULL) {
            return false;
        }
        char *at = mark->texts;
        mark->drain.group = rf_text_put(&at, drain->group);
        mark->drain.id = rf_text_put(&at, drain->id);
        mark->drain.reason = rf_text_put(&at, drain->reason);
        mark->drain.since_ms = drain->since_ms;
        if (drains->by_name.count == 0) {
            drains->hash_seed = rf_random_seed(); /* no output depends on it */
        }
        rf_hash_table_insert(&drains->by_name, &mark->by_name,
                             hash_of(drains, drain->group, drain->id));
        drains->is_changed = true;
    }
    if (old != NULL) {
        remove_mark(&old->by_name, drains);
    }
    return true;
}

struct lifting {
    struct rf_drains *drains;
    const char *group;
};

static void lift_in_group(struct rf_hash_table_link *link, void *context)
{
    const struct lifting *lifting = context;
    if (strcmp(RF_CONTAINER(link, struct mark, by_name)->drain.group, lifting->group) == 0) {
        remove_mark(link, lifting->drains);
    }
}

bool rf_drains_put_group(struct rf_drains *drains, const char *group, const struct rf_drain *marks,
                         size_t count)
{
    rf_hash_table_visit(&drains->by_name, lift_in_group, &(struct lifting){drains, group});
    bool is_complete = true;
    for (size_t i = 0; i < count; i++) {
        is_complete = rf_drains_put(drains, &marks[i]) && is_complete;
    }
    return is_complete;
}

void rf_drains_apply(struct rf_drains *drains, struct rf_member *member)
{
    struct mark *mark = find(drains, member->group, member->id);
    if (mark == NULL || !rf_member_state_is_running(member->state)) {
        return;
    }
    mark->reported = (struct reported){.state = member->state,
                                       .reason = member->reason,
                                       .replicas = member->replicas,
                                       .weight = member->weight,
                                       .since_ms = member->since_ms};
    (void)snprintf(mark->reported.output, sizeof(mark->reported.output), "%s",
                   member->output != NULL ? member->output : "");
    member->state = RF_MEMBER_DRAINING;
    member->reason = RF_REASON_DRAINED;
    member->replicas = member->weight = 0;
    member->in_panic = false;
    member->since_ms = mark->drain.since_ms;
    member->output = mark->drain.reason;
}

void rf_drains_revert(const struct rf_drains *drains, struct rf_member *member,
                      char output[RF_OUTPUT_SIZE_MAX + 1])
{
    const struct mark *mark =
        member->reason == RF_REASON_DRAINED ? find(drains, member->group, member->id) : NULL;
    if (mark == NULL || !rf_member_state_is_running(member->state)) {
        return;
    }
    const struct reported *reported = &mark->reported;
    member->state = reported->state;
    member->reason = reported->reason;
    member->replicas = reported->replicas;
    member->weight = reported->weight;
    member->since_ms = reported->since_ms;
    member->output = reported->output[0] != '\0' ? strcpy(output, reported->output) : NULL;
}

static void collect(struct rf_hash_table_link *link, void *context)
{
    struct rf_drain **at = context;
    *(*at)++ = RF_CONTAINER(link, struct mark, by_name)->drain;
}

static int compare(const void *left, const void *right)
{
    const struct rf_drain *a = left;
    const struct rf_drain *b = right;
    const int order = strcmp(a->group, b->group);
    return order != 0 ? order : strcmp(a->id, b->id);
}

void rf_drains_publish(struct rf_drains *drains, struct rf_drains *others,
                       struct rf_status_snapshot *status)
{
    const size_t count = drains->by_name.count + others->by_name.count;
    struct rf_drain *list =
        drains->is_changed || others->is_changed ? calloc(count + 1, sizeof(*list)) : NULL;
    if (list == NULL) {
        return;
    }
    struct rf_drain *at = list;
    rf_hash_table_visit(&drains->by_name, collect, &at);
    rf_hash_table_visit(&others->by_name, collect, &at);
    qsort(list, count, sizeof(*list), compare);
    drains->is_changed = others->is_changed = !rf_status_snapshot_set_drains(status, list, count);
    free(list);
}
