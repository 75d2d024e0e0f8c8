/* SPDX-License-Identifier: MIT
 *
 * groups.h - joins EndpointSlices into groups.
 *
 * When a Service's ports change, Kubernetes redistributes its pods slice by slice, and meanwhile
 * some are in no slice. So if a slice is deleted or changes its ports, the members that vanish are
 * held until RF_KUBERNETES_HOLD_MS after the group's last such change. All else applies at once.
 *
 * Apart from that hold, a group depends only on the current objects, so all registries agree.
 * The exception is a group in which no pod serves: see was_ready and exit_of in groups.c.
 */
#pragma once

#include "core/base/map.h"
#include "net/source/kubernetes/slice.h"

constexpr int RF_KUBERNETES_HOLD_MS = 2000;

/* Zero it, and set `context`. */
struct rf_kubernetes_groups {
    struct rf_kubernetes_context *context;
    struct rf_hash_table slices; /* without the held ones */
    struct rf_map groups;
    struct rf_list changed; /* groups that need a put */
    struct rf_list holding; /* groups, by the end of their hold */
    uint64_t generation;
    bool has_new_labels; /* a Service has appeared, gone or changed its labels; the caller resets it
                          */
};

void rf_kubernetes_groups_fini(struct rf_kubernetes_groups *groups);

/*
 * Adds or replaces a slice, and takes ownership of it. A malformed one leaves its previous version
 * in place. Errors: -ENOMEM, with the same effect.
 */
[[nodiscard]] int rf_kubernetes_groups_put(struct rf_kubernetes_groups *groups,
                                           struct rf_endpoint_slice *slice, uint64_t now_ns,
                                           struct rf_error *err);

void rf_kubernetes_groups_remove(struct rf_kubernetes_groups *groups,
                                 const struct rf_endpoint_slice *deleted, uint64_t now_ns);

/* Returns the labelled Service that the JSON object of a slice names, or NULL. */
const struct rf_endpoint_slice *
rf_kubernetes_groups_find_service(const struct rf_kubernetes_groups *groups, const json_t *object);

/* For a list: the sweep removes the objects of its kind that have not been put since the mark. */
void rf_kubernetes_groups_mark(struct rf_kubernetes_groups *groups);
void rf_kubernetes_groups_sweep(struct rf_kubernetes_groups *groups, enum rf_kubernetes_kind kind,
                                uint64_t now_ns);

/* Ends the holds that are due. Returns when the next one is, or UINT64_MAX. */
uint64_t rf_kubernetes_groups_expire(struct rf_kubernetes_groups *groups, uint64_t now_ns);

/*
 * Passes the members that the calls above have touched to context->put.
 * Errors: -ENOMEM; the next call repeats the rest. Cost: O(slices * Services) of each changed
 * group, plus O(1) for each endpoint of a changed slice. If a group gains its first or loses its
 * last ready pod, all its members change.
 */
[[nodiscard]] int rf_kubernetes_groups_flush(struct rf_kubernetes_groups *groups, uint64_t now_ns,
                                             struct rf_error *err);
