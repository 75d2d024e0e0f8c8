/* SPDX-License-Identifier: MIT */
#include "net/source/kubernetes/groups.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"

/* The endpoints that have one id. While pods move between slices, there can be several. */
struct rf_kubernetes_pod {
    struct rf_map_key key;
    struct rf_list_link in_changed;
    struct rf_list endpoints;
    bool is_ready; /* counted in `ready_count` */
};

struct rf_kubernetes_group {
    struct rf_map_key key;
    struct rf_list_link in_changed;
    struct rf_list_link in_holding;
    uint64_t hold_end_ns; /* 0: not holding */
    bool is_settled;      /* its hold has just ended */
    struct rf_list slices;
    struct rf_map pods;
    struct rf_list changed_pods; /* since the last put */
    size_t ready_count;
    enum rf_member_reason last_exit; /* why a pod has last ceased to be ready: see exit_of */
    bool is_put;                     /* at least once */
    bool had_ready;                  /* at the last put */
    char name[];
};

#define EACH_SLICE(slice, group) \
    RF_LIST_EACH(slice, &(group)->slices, struct rf_endpoint_slice, link)

static struct rf_endpoint_slice *find_slice(const struct rf_kubernetes_groups *groups,
                                            enum rf_kubernetes_kind kind, const char *key)
{
    struct rf_hash_table_link *link =
        rf_hash_table_find(&groups->slices, rf_map_hash(groups->context->seed, key, nullptr));
    for (; link != nullptr; link = rf_hash_table_next(link)) {
        struct rf_endpoint_slice *slice = RF_CONTAINER(link, struct rf_endpoint_slice, by_key);
        if (slice->kind == kind && strcmp(slice->key, key) == 0) {
            return slice;
        }
    }
    return nullptr;
}

const struct rf_endpoint_slice *
rf_kubernetes_groups_find_service(const struct rf_kubernetes_groups *groups, const json_t *object)
{
    const json_t *metadata = json_object_get(object, "metadata");
    const char *namespace = rf_kubernetes_text(metadata, "namespace");
    const char *name =
        rf_kubernetes_text(json_object_get(metadata, "labels"), RF_KUBERNETES_SERVICE_LABEL);
    if (namespace == nullptr || name == nullptr) {
        return nullptr;
    }
    char key[3 * RF_NAME_SIZE_MAX];
    snprintf(key, sizeof(key), RF_KUBERNETES_SERVICE_KEY, namespace, name);
    const struct rf_endpoint_slice *service = find_slice(groups, RF_KUBERNETES_SERVICES, key);
    return service != nullptr && service->problem == nullptr ? service : nullptr;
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

static void touch_pods(const struct rf_endpoint_slice *slice)
{
    for (size_t i = 0; i < slice->count; i++) {
        struct rf_kubernetes_pod *pod = slice->endpoints[i].pod;
        if (pod != nullptr) {
            rf_list_set(&slice->owner->changed_pods, &pod->in_changed, true);
        }
    }
}

static void detach(struct rf_endpoint *endpoint)
{
    if (endpoint->pod != nullptr) {
        rf_list_remove(&endpoint->pod->endpoints, &endpoint->link);
        endpoint->pod = nullptr;
    }
}

static void drop(struct rf_kubernetes_groups *groups, struct rf_endpoint_slice *slice)
{
    touch_pods(slice);
    for (size_t i = 0; i < slice->count; i++) {
        detach(&slice->endpoints[i]);
    }
    rf_list_remove(&slice->owner->slices, &slice->link);
    rf_endpoint_slice_free(groups->context, slice);
}

/* `next` is the slice's new version, or NULL if it is deleted. */
static void retire(struct rf_kubernetes_groups *groups, struct rf_endpoint_slice *slice,
                   const struct rf_endpoint_slice *next, uint64_t now_ns)
{
    rf_hash_table_remove(&groups->slices, &slice->by_key);
    rf_list_set(&groups->changed, &slice->owner->in_changed, true);
    if (next == nullptr) {
        groups->has_new_labels |= slice->kind == RF_KUBERNETES_SERVICES;
        groups->context->skip(groups->context, slice->key, nullptr);
    }
    if (slice->group[0] == '\0' ||
        (next != nullptr && next->owner == slice->owner && next->ports == slice->ports)) {
        drop(groups, slice);
    } else {
        slice->is_held = true;
        touch_pods(slice);
        restart_hold(groups, slice->owner, now_ns);
    }
}

/* Whether check_members reports on this object. */
static bool is_checked_later(const struct rf_endpoint_slice *slice)
{
    return (slice->kind == RF_KUBERNETES_SERVICES || slice->is_other_family || slice->count > 0) &&
           slice->problem == nullptr && !slice->is_held && !slice->is_outdated;
}

int rf_kubernetes_groups_put(struct rf_kubernetes_groups *groups, struct rf_endpoint_slice *slice,
                             uint64_t now_ns, struct rf_error *err)
{
    struct rf_endpoint_slice *before = find_slice(groups, slice->kind, slice->key);
    if (!is_checked_later(slice)) {
        groups->context->skip(groups->context, slice->key, slice->problem);
    }
    const bool is_malformed =
        before != nullptr && slice->group[0] == '\0' && slice->problem != nullptr;
    if (is_malformed || !rf_hash_table_reserve(&groups->slices) ||
        (slice->owner = rf_map_get(&groups->groups, offsetof(struct rf_kubernetes_group, name),
                                   slice->group, nullptr)) == nullptr) {
        if (before != nullptr) {
            before->generation = groups->generation;
            before->is_outdated = is_malformed;
        }
        rf_endpoint_slice_free(groups->context, slice);
        return is_malformed ? 0 : rf_error_set(err, -ENOMEM, "out of memory");
    }
    groups->has_new_labels |=
        !rf_text_is_equal(before != nullptr ? before->labels : nullptr, slice->labels);
    if (before != nullptr) {
        retire(groups, before, slice, now_ns);
    }
    slice->generation = groups->generation;
    rf_hash_table_insert(&groups->slices, &slice->by_key,
                         rf_map_hash(groups->context->seed, slice->key, nullptr));
    rf_list_append(&slice->owner->slices, &slice->link);
    rf_list_set(&groups->changed, &slice->owner->in_changed, true);
    return 0;
}

void rf_kubernetes_groups_remove(struct rf_kubernetes_groups *groups,
                                 const struct rf_endpoint_slice *deleted, uint64_t now_ns)
{
    struct rf_endpoint_slice *slice = find_slice(groups, deleted->kind, deleted->key);
    if (slice != nullptr) {
        retire(groups, slice, nullptr, now_ns);
    }
}

void rf_kubernetes_groups_mark(struct rf_kubernetes_groups *groups)
{
    groups->generation++;
}

void rf_kubernetes_groups_sweep(struct rf_kubernetes_groups *groups, enum rf_kubernetes_kind kind,
                                uint64_t now_ns)
{
    RF_HASH_TABLE_EACH(slice, &groups->slices, struct rf_endpoint_slice, by_key) {
        if (slice->kind == kind && slice->generation != groups->generation) {
            retire(groups, slice, nullptr, now_ns);
        }
    }
}

/*
 * Says why the endpoints of a slice are no members, or returns NULL. `services` has the versions of
 * the group's Services. A slice lists only the ports that its pods have. The controller neither
 * updates nor deletes it once its Service is an ExternalName, even if that loses its label.
 */
static const char *judge(const struct rf_endpoint_slice *slice, const struct rf_list *services)
{
    const char *why_void = slice->needs_service
                               ? "its Service is gone, or lacks the label: delete the slice"
                               : nullptr;
    RF_LIST_EACH(service, services, struct rf_endpoint_slice, in_services) {
        if (strcmp(service->service, slice->service) != 0) {
            continue;
        }
        /* A slice that is written by hand may have another name for the Service's only port. */
        const bool takes_any = !service->has_several_ports && !slice->needs_service;
        if (service->is_external_name) {
            why_void = "its Service has the type ExternalName: delete the slice";
        } else if (slice->assumed_port == 0 || slice->assumed_port == service->ports || takes_any) {
            return nullptr; /* a held version counts too, because slices follow their Service later
                             */
        } else {
            why_void = RF_KUBERNETES_NO_PORT;
        }
    }
    return why_void;
}

static void judge_slices(struct rf_kubernetes_group *group)
{
    struct rf_list services = {};
    EACH_SLICE(slice, group)
    {
        if (slice->kind == RF_KUBERNETES_SERVICES) {
            rf_list_append(&services, &slice->in_services);
        }
    }
    EACH_SLICE(slice, group)
    {
        const char *why_void = slice->count > 0 ? judge(slice, &services) : nullptr;
        if (why_void != slice->why_void) {
            slice->why_void = why_void;
            touch_pods(slice);
        }
    }
}

/* Says why a slice with endpoints, or else the Service of `subject`, has no members. Returns NULL
 * if it has some, or if `subject` is an empty slice for which its Service is reported. */
static const char *explain(const struct rf_endpoint_slice *subject)
{
    if (subject->count > 0 || subject->is_external_name) {
        return subject->count > 0 ? subject->why_void : subject->why_empty;
    }
    const struct rf_endpoint_slice *best = subject;
    EACH_SLICE(slice, subject->owner)
    {
        if (slice == subject || strcmp(slice->service, subject->service) != 0) {
            continue;
        }
        if ((slice->count > 0 && slice->why_void == nullptr) ||
            slice->kind == RF_KUBERNETES_SERVICES) {
            return nullptr;
        }
        best = best == subject || best->is_other_family ? slice : best;
    }
    return best->why_void != nullptr ? best->why_void : best->why_empty;
}

/* Reports the Services and slices without members. That waits for the end of a hold, because a
 * Service and its slices appear one after the other. */
static void check_members(struct rf_kubernetes_groups *groups, struct rf_kubernetes_group *group,
                          uint64_t now_ns)
{
    EACH_SLICE(slice, group)
    {
        if (!is_checked_later(slice)) {
            continue;
        }
        const char *reason = explain(slice);
        if (reason == nullptr || group->is_settled) {
            groups->context->skip(groups->context, slice->key, reason);
        } else if (group->hold_end_ns == 0) {
            restart_hold(groups, group, now_ns);
        }
    }
    group->is_settled = false;
}

static void drop_slices(struct rf_kubernetes_groups *groups, struct rf_kubernetes_group *group,
                        bool only_held)
{
    struct rf_endpoint_slice *next = RF_LIST_FIRST(&group->slices, struct rf_endpoint_slice, link);
    while (next != nullptr) {
        struct rf_endpoint_slice *slice = next;
        next = RF_LIST_NEXT(slice, struct rf_endpoint_slice, link);
        if (slice->is_held || !only_held) {
            drop(groups, slice);
        }
    }
}

uint64_t rf_kubernetes_groups_expire(struct rf_kubernetes_groups *groups, uint64_t now_ns)
{
    while (groups->holding.first != nullptr) {
        struct rf_kubernetes_group *group =
            RF_CONTAINER(groups->holding.first, struct rf_kubernetes_group, in_holding);
        if (group->hold_end_ns > now_ns) {
            return group->hold_end_ns;
        }
        end_hold(groups, group);
        drop_slices(groups, group, true);
        group->is_settled = true;
        rf_list_set(&groups->changed, &group->in_changed, true);
    }
    return UINT64_MAX;
}

/* ---- joining ---- */

/*
 * Orders the endpoints of a pod, the winner first. Between Services the name decides, not the
 * version: otherwise a pod that two of them select would alternate between their weights.
 */
static int compare(const struct rf_endpoint *a, const struct rf_endpoint *b)
{
    int order = a->slice->is_held - b->slice->is_held;
    if (order == 0) {
        order = strcmp(a->slice->service, b->slice->service);
    }
    if (order == 0) {
        order = (a->slice->version < b->slice->version) - (a->slice->version > b->slice->version);
    }
    return order != 0 ? order : strcmp(a->addr, b->addr);
}

/* `before` is the group as it was last put or saved, or NULL. Returns NULL if it lacks the pod. */
static const struct rf_member *find_before(const struct rf_group_state *before,
                                           const struct rf_endpoint *endpoint)
{
    return before != nullptr ? rf_tree_find(before->members, rf_slice_text(endpoint->id), nullptr)
                             : nullptr;
}

/* Whether this registry has seen the pod ready, which a slice does not say. Only such pods keep
 * their keys in panic mode. */
static bool was_ready(const struct rf_group_state *before, const struct rf_endpoint *endpoint)
{
    const struct rf_member *member = find_before(before, endpoint);
    return member != nullptr && member->state == RF_MEMBER_ALIVE &&
           strcmp(member->addr, endpoint->addr) == 0 && member->failure != RF_FAILURE_NEVER_PASSED;
}

/* The reason of a terminating pod in a group without ready ones. It is that for which the last
 * ready pod went, and so tells scaling to zero from the eviction of failed pods. If this registry
 * has not seen that, as after a restart, the pod's previous state decides. */
static enum rf_member_reason drain_reason(const struct rf_kubernetes_group *group,
                                          const struct rf_member *previous)
{
    if (group->last_exit != RF_REASON_REGISTERED || previous == nullptr) {
        return group->last_exit;
    }
    if (previous->state == RF_MEMBER_DRAINING) {
        return previous->reason;
    }
    return previous->is_unhealthy ? RF_REASON_CHECK_FAILED : RF_REASON_STOPPED;
}

/* While the group has no ready pod, those that terminate but still serve keep their keys, as they
 * keep their traffic with kube-proxy (KEP-1669). */
static struct rf_member describe(const struct rf_kubernetes_group *group,
                                 const struct rf_endpoint *endpoint,
                                 const struct rf_group_state *before)
{
    const bool has_ready = group->ready_count > 0;
    /* When the last pod has ended, its slice loses its ports, and so is held. */
    const bool is_drained = endpoint->is_terminating &&
                            (has_ready || !endpoint->is_serving || endpoint->slice->is_held);
    const uint32_t weight = is_drained ? 0 : endpoint->slice->weight;
    const enum rf_member_state state =
        endpoint->is_terminating ? RF_MEMBER_LEAVING : RF_MEMBER_ALIVE;
    return (struct rf_member){
        .id = endpoint->id,
        .addr = endpoint->addr,
        .meta = endpoint->meta,
        .state = weight == 0 ? RF_MEMBER_DRAINING : state,
        .reason = is_drained && !has_ready ? drain_reason(group, find_before(before, endpoint))
                                           : RF_REASON_REGISTERED,
        /* A pod that shuts down as planned is no failure. */
        .is_unhealthy =
            !endpoint->is_serving && !endpoint->is_terminating && !endpoint->slice->keeps_unready,
        .failure = endpoint->is_serving || was_ready(before, endpoint) ? RF_FAILURE_ERROR
                                                                       : RF_FAILURE_NEVER_PASSED,
        .output = "the pod is not ready",
        .weight = weight,
        .has_weight = weight > 0 && endpoint->slice->has_weight,
        .placement = endpoint->slice->placement,
    };
}

/* Adds the endpoints of new slices to their pods. Returns false if out of memory. */
static bool index_slices(struct rf_kubernetes_group *group)
{
    EACH_SLICE(slice, group)
    {
        for (size_t i = 0; !slice->is_indexed && i < slice->count; i++) {
            struct rf_endpoint *endpoint = &slice->endpoints[i];
            if (endpoint->pod != nullptr) {
                continue; /* an earlier call has failed */
            }
            endpoint->slice = slice;
            endpoint->pod = rf_map_get(&group->pods, sizeof(*endpoint->pod), endpoint->id, nullptr);
            if (endpoint->pod == nullptr) {
                return false;
            }
            rf_list_append(&endpoint->pod->endpoints, &endpoint->link);
            rf_list_set(&group->changed_pods, &endpoint->pod->in_changed, true);
        }
        slice->is_indexed = true;
    }
    return true;
}

/* Returns the endpoint that counts, or NULL if the pod has gone. */
static const struct rf_endpoint *find_winner(const struct rf_kubernetes_pod *pod)
{
    const struct rf_endpoint *winner = nullptr;
    RF_LIST_EACH(endpoint, &pod->endpoints, struct rf_endpoint, link) {
        if (endpoint->slice->why_void == nullptr &&
            (winner == nullptr || compare(endpoint, winner) < 0)) {
            winner = endpoint;
        }
    }
    return winner;
}

/* Why a pod is no longer ready. `winner` is NULL if it has gone. That counts as planned, because
 * the slices need not show a pod that terminates quickly. */
static enum rf_member_reason exit_of(const struct rf_endpoint *winner)
{
    if (winner == nullptr || winner->is_terminating) {
        return RF_REASON_STOPPED;
    }
    return winner->is_serving ? RF_REASON_DRAINING : RF_REASON_CHECK_FAILED;
}

static void review_pod(struct rf_kubernetes_group *group, struct rf_kubernetes_pod *pod)
{
    const struct rf_endpoint *winner = find_winner(pod);
    const bool is_counted = pod->is_ready;
    group->ready_count -= pod->is_ready;
    pod->is_ready = winner != nullptr && winner->is_serving && !winner->is_terminating &&
                    winner->slice->weight > 0;
    group->ready_count += pod->is_ready;
    if (is_counted && !pod->is_ready) {
        group->last_exit = exit_of(winner);
    }
    struct rf_endpoint *next = RF_LIST_FIRST(&pod->endpoints, struct rf_endpoint, link);
    for (struct rf_endpoint *endpoint; (endpoint = next) != nullptr;) {
        next = RF_LIST_NEXT(endpoint, struct rf_endpoint, link);
        if (endpoint != winner && endpoint->slice->is_held) {
            /* The pod has reappeared. If it ends during the hold, this copy must not revive it. */
            detach(endpoint);
        }
    }
}

/* Returns false if out of memory. */
static bool report_changes(struct rf_kubernetes_context *context,
                           const struct rf_kubernetes_group *group)
{
    const struct rf_group_state *before = context->find(context, group->name);
    struct rf_group_builder report = {.group = {.name = group->name,
                                                .is_difference = group->is_put,
                                                .is_claimed = group->slices.first != nullptr}};
    RF_LIST_EACH(pod, &group->changed_pods, struct rf_kubernetes_pod, in_changed) {
        const struct rf_endpoint *winner = find_winner(pod);
        if (winner != nullptr) {
            const struct rf_member member = describe(group, winner, before);
            rf_group_builder_put(&report, &member);
        } else {
            rf_group_builder_remove(&report, pod->key.name);
        }
    }
    const bool is_put = !report.has_failed && context->put(context, &report.group);
    rf_group_builder_fini(&report);
    return is_put;
}

/* Returns false if out of memory. */
static bool put_group(struct rf_kubernetes_context *context, struct rf_kubernetes_group *group)
{
    if (!index_slices(group)) {
        return false;
    }
    RF_LIST_EACH(pod, &group->changed_pods, struct rf_kubernetes_pod, in_changed) {
        review_pod(group, pod);
    }
    if ((group->ready_count > 0) != group->had_ready) {
        EACH_SLICE(slice, group)
        {
            touch_pods(slice);
        }
    }
    if (!report_changes(context, group)) {
        return false;
    }
    group->is_put = true;
    group->had_ready = group->ready_count > 0;
    struct rf_kubernetes_pod *pod;
    while ((pod = RF_LIST_POP(&group->changed_pods, struct rf_kubernetes_pod, in_changed)) !=
           nullptr) {
        if (pod->endpoints.first == nullptr) {
            rf_map_delete(&group->pods, pod);
        }
    }
    return true;
}

int rf_kubernetes_groups_flush(struct rf_kubernetes_groups *groups, uint64_t now_ns,
                               struct rf_error *err)
{
    while (groups->changed.first != nullptr) {
        struct rf_kubernetes_group *group =
            RF_CONTAINER(groups->changed.first, struct rf_kubernetes_group, in_changed);
        judge_slices(group);
        check_members(groups, group, now_ns);
        if (group->name[0] != '\0' && !put_group(groups->context, group)) {
            return rf_error_set(err, -ENOMEM, "out of memory");
        }
        rf_list_remove(&groups->changed, &group->in_changed);
        if (group->slices.first == nullptr) {
            end_hold(groups, group);
            rf_map_fini(&group->pods);
            rf_map_delete(&groups->groups, group);
        }
    }
    return 0;
}

void rf_kubernetes_groups_fini(struct rf_kubernetes_groups *groups)
{
    RF_MAP_EACH(group, &groups->groups, struct rf_kubernetes_group) {
        drop_slices(groups, group, false);
        rf_map_fini(&group->pods);
    }
    rf_map_fini(&groups->groups);
    rf_hash_table_fini(&groups->slices);
}
