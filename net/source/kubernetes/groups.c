/* SPDX-License-Identifier: MIT */
#include "net/source/kubernetes/groups.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"

struct rf_kubernetes_group {
    struct rf_map_key key;
    struct rf_list_link in_changed;
    struct rf_list_link in_holding;
    uint64_t hold_end_ns; /* 0: not holding */
    struct rf_list slices;
    char name[];
};

#define EACH_SLICE(slice, group) \
    RF_LIST_EACH(slice, &(group)->slices, struct rf_endpoint_slice, link)

static struct rf_endpoint_slice *find_slice(const struct rf_kubernetes_groups *groups,
                                            const char *key)
{
    struct rf_hash_table_link *link =
        rf_hash_table_find(&groups->slices, rf_map_hash(groups->context->seed, key, NULL));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct rf_endpoint_slice *slice = RF_CONTAINER(link, struct rf_endpoint_slice, by_key);
        if (strcmp(slice->key, key) == 0) {
            return slice;
        }
    }
    return NULL;
}

static void end_hold(struct rf_kubernetes_groups *groups, struct rf_kubernetes_group *group)
{
    if (group->hold_end_ns != 0) {
        group->hold_end_ns = 0;
        rf_list_remove(&groups->holding, &group->in_holding);
    }
}

static void restart_hold(struct rf_kubernetes_groups *groups, struct rf_kubernetes_group *group,
                         uint64_t now_ns)
{
    end_hold(groups, group);
    group->hold_end_ns = now_ns + RF_KUBERNETES_HOLD_MS * RF_MS;
    rf_list_append(&groups->holding, &group->in_holding);
}

static void drop(struct rf_kubernetes_groups *groups, struct rf_endpoint_slice *slice)
{
    rf_list_remove(&slice->owner->slices, &slice->link);
    rf_endpoint_slice_free(groups->context, slice);
}

/* `next` is the slice's new version, or NULL if it is deleted. */
static void retire(struct rf_kubernetes_groups *groups, struct rf_endpoint_slice *slice,
                   const struct rf_endpoint_slice *next, uint64_t now_ns)
{
    rf_hash_table_remove(&groups->slices, &slice->by_key);
    rf_list_set(&groups->changed, &slice->owner->in_changed, true);
    if (next != NULL && next->owner == slice->owner && next->ports == slice->ports) {
        drop(groups, slice);
    } else {
        slice->is_held = true;
        restart_hold(groups, slice->owner, now_ns);
    }
}

int rf_kubernetes_groups_put(struct rf_kubernetes_groups *groups, struct rf_endpoint_slice *slice,
                             uint64_t now_ns, struct rf_error *err)
{
    struct rf_endpoint_slice *before = find_slice(groups, slice->key);
    const bool is_malformed = slice->group == NULL;
    if (is_malformed || !rf_hash_table_reserve(&groups->slices) ||
        (slice->owner = rf_map_get(&groups->groups, offsetof(struct rf_kubernetes_group, name),
                                   slice->group, NULL)) == NULL) {
        if (before != NULL) {
            before->generation = groups->generation;
        }
        rf_endpoint_slice_free(groups->context, slice);
        return is_malformed ? 0 : rf_error_set(err, -ENOMEM, "out of memory");
    }
    if (before != NULL) {
        retire(groups, before, slice, now_ns);
    } else if (slice->is_other_family) {
        restart_hold(groups, slice->owner, now_ns); /* its end checks the families */
    }
    slice->generation = groups->generation;
    rf_hash_table_insert(&groups->slices, &slice->by_key,
                         rf_map_hash(groups->context->seed, slice->key, NULL));
    rf_list_append(&slice->owner->slices, &slice->link);
    rf_list_set(&groups->changed, &slice->owner->in_changed, true);
    return 0;
}

void rf_kubernetes_groups_remove(struct rf_kubernetes_groups *groups, const char *key,
                                 uint64_t now_ns)
{
    struct rf_endpoint_slice *slice = find_slice(groups, key);
    if (slice != NULL) {
        retire(groups, slice, NULL, now_ns);
    }
}

void rf_kubernetes_groups_mark(struct rf_kubernetes_groups *groups)
{
    groups->generation++;
}

void rf_kubernetes_groups_sweep(struct rf_kubernetes_groups *groups, uint64_t now_ns)
{
    RF_HASH_TABLE_EACH(slice, &groups->slices, struct rf_endpoint_slice, by_key) {
        if (slice->generation != groups->generation) {
            retire(groups, slice, NULL, now_ns);
        }
    }
}

/* Only after a delay, because the slices of a dual-stack Service appear one after the other. */
static void check_families(struct rf_kubernetes_context *context,
                           const struct rf_kubernetes_group *group)
{
    EACH_SLICE(slice, group)
    {
        if (!slice->is_other_family) {
            return;
        }
    }
    if (group->slices.first != NULL) {
        context->skip(context, group->name,
                      context->is_ipv6
                          ? "its Service has no IPv6 addresses: see -kubernetes-family"
                          : "its Service has no IPv4 addresses: see -kubernetes-family");
    }
}

static void drop_slices(struct rf_kubernetes_groups *groups, struct rf_kubernetes_group *group,
                        bool only_held)
{
    struct rf_endpoint_slice *next = RF_LIST_FIRST(&group->slices, struct rf_endpoint_slice, link);
    while (next != NULL) {
        struct rf_endpoint_slice *slice = next;
        next = RF_LIST_NEXT(slice, struct rf_endpoint_slice, link);
        if (slice->is_held || !only_held) {
            drop(groups, slice);
        }
    }
}

uint64_t rf_kubernetes_groups_expire(struct rf_kubernetes_groups *groups, uint64_t now_ns)
{
    while (groups->holding.first != NULL) {
        struct rf_kubernetes_group *group =
            RF_CONTAINER(groups->holding.first, struct rf_kubernetes_group, in_holding);
        if (group->hold_end_ns > now_ns) {
            return group->hold_end_ns;
        }
        end_hold(groups, group);
        drop_slices(groups, group, true);
        check_families(groups->context, group);
        rf_list_set(&groups->changed, &group->in_changed, true);
    }
    return UINT64_MAX;
}

/* ---- joining ---- */

struct candidate {
    struct rf_endpoint *endpoint;
    const struct rf_endpoint_slice *slice;
};

/*
 * By id, and then the winner first. Between Services the name decides, not the version: otherwise a
 * pod that two of them select would alternate between their weights.
 */
static int compare(const void *left, const void *right)
{
    const struct candidate *a = left;
    const struct candidate *b = right;
    int order = strcmp(a->endpoint->id, b->endpoint->id);
    if (order == 0) {
        order = a->slice->is_held - b->slice->is_held;
    }
    if (order == 0) {
        order = strcmp(a->slice->service, b->slice->service);
    }
    if (order == 0) {
        order = (a->slice->version < b->slice->version) - (a->slice->version > b->slice->version);
    }
    return order != 0 ? order : strcmp(a->endpoint->addr, b->endpoint->addr);
}

/*
 * A slice does not say whether a pod has ever been ready, and what one registry remembers, a
 * restarted one would not. So no pod counts as RF_FAILURE_NEVER_PASSED.
 */
static struct rf_member describe(const struct candidate *candidate)
{
    const struct rf_endpoint *endpoint = candidate->endpoint;
    const uint32_t weight = endpoint->is_terminating ? 0 : candidate->slice->weight;
    return (struct rf_member){
        .id = endpoint->id,
        .addr = endpoint->addr,
        .meta = endpoint->meta,
        .state = weight == 0 ? RF_MEMBER_DRAINING : RF_MEMBER_ALIVE,
        /* A pod that shuts down as planned is no failure. */
        .is_unhealthy = endpoint->is_unhealthy && !endpoint->is_terminating,
        .failure = RF_FAILURE_ERROR,
        .output = "the pod is not ready",
        .weight = weight,
        .has_weight = weight > 0 && candidate->slice->has_weight,
        .placement = candidate->slice->placement,
    };
}

/* Both arrays have room for all endpoints. Returns the number of members. */
static size_t join(struct rf_kubernetes_group *group, struct candidate *candidates,
                   struct rf_member *members)
{
    size_t candidates_count = 0;
    EACH_SLICE(slice, group)
    {
        for (size_t i = 0; i < slice->count; i++) {
            if (slice->endpoints[i].id != NULL) {
                candidates[candidates_count++] = (struct candidate){&slice->endpoints[i], slice};
            }
        }
    }
    qsort(candidates, candidates_count, sizeof(candidates[0]), compare);
    size_t count = 0;
    for (size_t i = 0; i < candidates_count; i++) {
        if (count == 0 || strcmp(members[count - 1].id, candidates[i].endpoint->id) != 0) {
            members[count++] = describe(&candidates[i]);
        } else if (candidates[i].slice->is_held) {
            /* The pod has reappeared. If it ends during the hold, this copy must not revive it. */
            candidates[i].endpoint->id = NULL;
        }
    }
    return count;
}

static bool put_group(struct rf_kubernetes_context *context, struct rf_kubernetes_group *group)
{
    size_t capacity = 1;
    EACH_SLICE(slice, group)
    {
        capacity += slice->count;
    }
    struct candidate *candidates = malloc(capacity * sizeof(*candidates));
    struct rf_member *members = malloc(capacity * sizeof(*members));
    bool is_put = false;
    if (candidates != NULL && members != NULL) {
        const struct rf_source_group joined = {.name = group->name,
                                               .is_claimed = group->slices.first != NULL,
                                               .members = members,
                                               .count = join(group, candidates, members)};
        is_put = context->put(context, &joined);
    }
    free(candidates);
    free(members);
    return is_put;
}

int rf_kubernetes_groups_flush(struct rf_kubernetes_groups *groups, struct rf_error *err)
{
    while (groups->changed.first != NULL) {
        struct rf_kubernetes_group *group =
            RF_CONTAINER(groups->changed.first, struct rf_kubernetes_group, in_changed);
        if (!put_group(groups->context, group)) {
            return rf_error_set(err, -ENOMEM, "out of memory");
        }
        rf_list_remove(&groups->changed, &group->in_changed);
        if (group->slices.first == NULL) {
            end_hold(groups, group);
            rf_map_delete(&groups->groups, group);
        }
    }
    return 0;
}

void rf_kubernetes_groups_fini(struct rf_kubernetes_groups *groups)
{
    RF_MAP_EACH(group, &groups->groups, struct rf_kubernetes_group) {
        drop_slices(groups, group, false);
    }
    rf_map_fini(&groups->groups);
    rf_hash_table_fini(&groups->slices);
}
